//! Writes a page of objects to a target directly, outside the lanes of the engine.
//!
//! Stages use this module for objects that they write after the passes, for example to repair or to catch up. The
//! journal has no intent for such a batch, so the objects are recorded as doubts until the write has ended. Failed
//! requests are retried, and the objects that the server refuses are returned to the caller.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::error::Result;
use crate::job::{Bounds, Lane};
use crate::live::tenants::inactive::group_tenants_into_windows;
use crate::model::{Key, Tenant};
use crate::pipe::{Masked, Page, PropertiesOf, Reject, Sink};
use crate::receiver::{SinkFactory, Target};
use crate::retry::Policy;
use crate::weaviate::{CollectionSink, ObjectChangeKind, ReferenceRenamer, ReferenceSink};

/// The objects of a batch that were not written completely to the target, each with the reason.
#[derive(Default)]
pub(crate) struct IncompleteObjects {
    /// The objects that were refused, and so were not written at all.
    pub refused: Vec<Reject>,
    /// The objects that were written, but without some of their references.
    pub unlinked: Vec<Reject>,
}

/// The result of one batch, after all its retries.
#[derive(Default)]
pub(crate) struct StoredBatch {
    pub refused: Vec<Reject>,
    /// True if a request has failed, so that the server may have stored objects twice.
    pub was_repeated: bool,
}

impl SinkFactory<'_> {
    /// Builds a sink that writes each object together with its references, or not at all.
    pub fn object_sink_with_references(&self) -> Result<CollectionSink> {
        self.object_sink_with_references_in(&self.made.reference_names()?)
    }

    /// Builds a sink that writes each object together with the references in these `properties`, or not at all. It leaves
    /// out the other references.
    pub(super) fn object_sink_with_references_in(
        &self,
        properties: &BTreeSet<String>,
    ) -> Result<CollectionSink> {
        let renaming = ReferenceRenamer::new(self.made, self.target.renames.clone())?;
        let omitted = &(&self.references | &self.made.reference_names()?) - properties;
        let sink = self.sink_omitting_given_properties(omitted)?;
        Ok(sink.with_references(renaming))
    }
}

impl Target<'_> {
    /// Writes a page of objects and then their references to every replica of the target, with retries. Returns the
    /// objects that were refused or lack references. Until objects and references are written, the job records the
    /// objects as doubts, which may be missing from the indexes.
    pub async fn write_objects_and_references(
        &self,
        policy: &Policy,
        objects: &CollectionSink,
        references: Option<&ReferenceSink>,
        page: &Page,
    ) -> Result<IncompleteObjects> {
        if let Some(sink) = references {
            self.wait_for_earlier_appends(policy, sink, page).await?;
        }

        let batch = batch_from_page(objects, page)?;
        let reindexer = &self.indexing.reindexer;
        self.record_writes_and_invalidate_checks(&page.keys)?;
        batch.mark_for_reindex(reindexer.record_unfinished_writes(&page.keys)?);
        let StoredBatch { refused, .. } = write_batch_with_retries(policy, objects, batch).await?;
        let rejected: BTreeSet<&Key> = refused.iter().map(|it| &it.key).collect();
        let mut unlinked = Vec::new();
        if let Some(sink) = references {
            let stored = page.keys.iter().map(|key| !rejected.contains(key));
            let objects = Arc::new(Masked(page.objects.clone(), PropertiesOf(stored.collect())));
            let stored = Page {
                objects,
                ..page.clone()
            };
            for window in self.windows_for_references(page) {
                let _in_use = self
                    .activate_tenants_in_collections(&self.referred, &window)
                    .await?;
                let part = stored.only(|key| window.binary_search(&key.tenant).is_ok());
                unlinked.extend(write_page_with_retries(policy, sink, &part).await?);
            }
        }
        reindexer.record_finished_writes(&page.keys)?;
        let mut stored = page.keys.clone();
        stored.retain(|key| !rejected.contains(key));
        self.ensure_replicas_agree(stored, ObjectChangeKind::Written)
            .await?;
        Ok(IncompleteObjects { refused, unlinked })
    }

    /// Writes a page of objects with their references inside to every replica of the target, with retries. The server
    /// refuses an object that refers to a missing one, and keeps its stored version. `references` writes nothing; it
    /// only waits for the appends of an earlier attempt.
    pub async fn write_objects_with_references(
        &self,
        policy: &Policy,
        objects: &CollectionSink,
        references: &ReferenceSink,
        page: &Page,
    ) -> Result<StoredBatch> {
        self.wait_for_earlier_appends(policy, references, page)
            .await?;

        let reindexer = &self.indexing.reindexer;
        self.record_writes_and_invalidate_checks(&page.keys)?;
        let doubted = reindexer.record_unfinished_writes(&page.keys)?;
        let mut all = StoredBatch::default();
        for window in self.windows_for_references(page) {
            let _in_use = self
                .activate_tenants_in_collections(&self.referred, &window)
                .await?;
            let is_inside = |key: &Key| window.binary_search(&key.tenant).is_ok();
            let batch = batch_from_page(objects, &page.only(is_inside))?;
            batch.mark_for_reindex(doubted.iter().filter(|key| is_inside(key)).cloned());
            let stored = write_batch_with_retries(policy, objects, batch).await?;
            all.refused.extend(stored.refused);
            all.was_repeated |= stored.was_repeated;
        }

        // A refused object keeps the doubt about its earlier write, so that its next write has it indexed again.
        let refused: BTreeSet<&Key> = all.refused.iter().map(|it| &it.key).collect();
        let mut keys = page.keys.clone();
        keys.retain(|key| !(refused.contains(key) && doubted.contains(key)));
        reindexer.record_finished_writes(&keys)?;
        keys.retain(|key| !refused.contains(key));
        self.ensure_replicas_agree(keys, ObjectChangeKind::Written)
            .await?;
        Ok(all)
    }

    /// Divides the tenants of a page into windows that the job can activate together in the referred collections.
    fn windows_for_references(&self, page: &Page) -> Vec<Vec<Tenant>> {
        let is_inactive =
            |tenant: &Tenant| self.referred.iter().any(|it| it.manages_tenant(tenant));
        group_tenants_into_windows(page.keys.iter().map(|it| &it.tenant), is_inactive)
    }

    /// Waits for an append that an earlier attempt may have sent for objects of the page. Only a list with a missing
    /// target is appended here, but that can take the server minutes.
    async fn wait_for_earlier_appends(
        &self,
        policy: &Policy,
        sink: &ReferenceSink,
        page: &Page,
    ) -> Result<()> {
        let keys = BTreeSet::from_iter(page.keys.iter().cloned());
        let awaited = &keys & &*self.indexing.interrupted.lock();
        if awaited.is_empty() {
            return Ok(());
        }

        let mut batch = batch_from_page(sink, &page.only(|key| awaited.contains(key)))?;
        batch.expect_earlier_append();
        let mut tries = policy.tries("read references");
        while let Err(error) = Box::pin(sink.wait_for_lost_appends(&mut batch)).await {
            tries.pause(error).await?;
        }
        let mut interrupted = self.indexing.interrupted.lock();
        interrupted.retain(|key| !awaited.contains(key));
        Ok(())
    }
}

/// Writes one page of objects to a sink as a single batch, with retries. Returns the rejected objects.
pub(crate) async fn write_page_with_retries<K: Sink>(
    policy: &Policy,
    sink: &K,
    page: &Page,
) -> Result<Vec<Reject>> {
    let stored = write_batch_with_retries(policy, sink, batch_from_page(sink, page)?).await?;
    Ok(stored.refused)
}

fn batch_from_page<K: Sink>(sink: &K, page: &Page) -> Result<K::Batch> {
    let mut batch = sink.begin(&Lane::alone(Bounds::ALL_KEYS));
    sink.append(&mut batch, page)?;
    Ok(batch)
}

/// Writes a prepared batch to a sink, and retries as the retry policy allows.
async fn write_batch_with_retries<K: Sink>(
    policy: &Policy,
    sink: &K,
    mut batch: K::Batch,
) -> Result<StoredBatch> {
    let mut tries = policy.tries("store a batch");
    let mut was_repeated = false;
    let applied = loop {
        match Box::pin(sink.apply(&mut batch)).await {
            Ok(applied) => break applied,
            Err(error) => tries.pause(error).await?,
        }
        was_repeated = true;
    };
    policy.progress.touch();
    Ok(StoredBatch {
        refused: applied.rejects,
        was_repeated,
    })
}
