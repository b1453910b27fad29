//! Copies and deletes given objects directly, without the engine's lanes, for a catch-up, a sync or a repair.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::commands::copy::changes::{ALTERED, Comparison};
use crate::commands::copy::collection_copy::{CollectionCopy, Definitions};
use crate::commands::receiver::{IncompleteObjects, write_page_with_retries};
use crate::error::Result;
use crate::job::Cursor;
use crate::model::Key;
use crate::pipe::{Nothing, Page, Reject};
use crate::weaviate::{CollectionEraser, CollectionSink, ObjectChangeKind, ReferenceSink};

/// Copies and deletes given objects in the target outside of the engine's passes, using the current schemas of source
/// and target.
pub(in crate::commands::copy) struct Copier {
    pub comparison: Comparison,
    objects: CollectionSink,
    references: Option<ReferenceSink>,
    /// The sink for references whose targets may come later; `None` if `references` serves for those too.
    early_references: Option<ReferenceSink>,
    /// True if each written object is read back at once, for `--verify`. A later check could not tell a difference from
    /// a change by an application.
    verifies: bool,
    has_ttl: bool,
}

/// Whether the job has written the objects to which a page refers.
#[derive(Clone, Copy)]
pub(in crate::commands::copy) enum ReferredObjects {
    /// An object that is missing now stays missing.
    AreWritten,
    /// Later pages may have them. An object is then reported as unlinked if an append would outdate its indexes.
    MayFollow,
}

/// What became of the objects in one batch that a [`Copier`] has written.
pub(in crate::commands::copy) struct BatchOutcome {
    /// The objects that are complete in the target, with their update times in the source.
    pub written: Vec<(Key, i64)>,
    /// The objects that the target refused or altered.
    pub refused: Vec<Reject>,
    /// The objects that were written without some of their references.
    pub unlinked: Vec<Reject>,
}

impl Copier {
    pub fn new(
        member: &CollectionCopy<'_>,
        now: &Definitions,
        comparison: Comparison,
    ) -> Result<Self> {
        let has_references =
            !member.request.skip_references && !now.target.references()?.is_empty();
        let sinks = member.build_sink_factory(&now.source, &now.target)?;
        let references = has_references.then(|| sinks.reference_sink());
        let early = has_references.then(|| sinks.reference_sink()).transpose()?;
        Ok(Copier {
            early_references: early.and_then(ReferenceSink::postponing_missing_targets),
            comparison,
            objects: sinks.object_sink_without_references()?,
            references: references.transpose()?,
            verifies: member.request.verify || member.is_to_be_verified()?,
            has_ttl: now.target.has_ttl()?,
        })
    }

    pub fn writes_references(&self) -> bool {
        self.references.is_some()
    }

    /// True if [`ReferredObjects::MayFollow`] leaves objects without references that must be written again.
    pub fn postpones_references(&self) -> bool {
        self.early_references.is_some()
    }

    /// Reads the objects with these sorted keys from the source, and writes them to the target.
    pub async fn copy_objects(
        &self,
        member: &CollectionCopy<'_>,
        keys: &[Key],
    ) -> Result<BatchOutcome> {
        self.write_page(member, self.comparison.source.read_objects(keys).await?)
            .await
    }

    /// Writes a page of the source's objects to the target, with their references, and returns which of them arrived
    /// whole.
    pub async fn write_page(
        &self,
        member: &CollectionCopy<'_>,
        page: Page,
    ) -> Result<BatchOutcome> {
        self.write_page_referring_to(member, page, ReferredObjects::AreWritten)
            .await
    }

    /// Like [`Copier::write_page`], for a page whose references may lead to objects that are written later.
    pub async fn write_page_referring_to(
        &self,
        member: &CollectionCopy<'_>,
        page: Page,
        referred: ReferredObjects,
    ) -> Result<BatchOutcome> {
        let references = match (referred, &self.early_references) {
            (ReferredObjects::MayFollow, Some(early)) => Some(early),
            _ => self.references.as_ref(),
        };
        let policy = &self.comparison.policy;
        let mut written = page.times()?;
        let IncompleteObjects {
            mut refused,
            unlinked,
        } = member
            .target
            .write_objects_and_references(policy, &self.objects, references, &page)
            .await?;
        let rejected: BTreeSet<&Key> = refused.iter().chain(&unlinked).map(|it| &it.key).collect();
        written.retain(|(key, _)| !rejected.contains(key));
        if self.verifies && !written.is_empty() {
            let mut keys: Vec<Key> = written.iter().map(|(key, _)| key.clone()).collect();
            keys.sort();
            let altered = self
                .comparison
                .find_mismatches_after_write(&page, &keys, self.has_ttl)
                .await?;
            written.retain(|(key, _)| altered.binary_search(key).is_err());
            refused.extend(altered.into_iter().map(|key| Reject {
                key,
                reason: ALTERED.to_owned(),
            }));
        }
        let written = written.into_iter().map(|(key, times)| (key, times.updated));
        Ok(BatchOutcome {
            written: written.collect(),
            refused,
            unlinked,
        })
    }

    /// Writes a page of the source's objects without their references, and returns those that the target refuses.
    pub async fn write_without_references(
        &self,
        member: &CollectionCopy<'_>,
        page: &Page,
    ) -> Result<Vec<Reject>> {
        let policy = &self.comparison.policy;
        let incomplete = member
            .target
            .write_objects_and_references(policy, &self.objects, None, page)
            .await?;
        Ok(incomplete.refused)
    }

    /// Deletes from the target those of these objects that the source no longer has, or that no longer match the
    /// filter. Returns the keys of the deleted ones.
    pub async fn delete_if_gone_from_source(
        &self,
        member: &CollectionCopy<'_>,
        keys: &[Key],
    ) -> Result<Vec<Key>> {
        let target = &member.target;
        let there = self.comparison.source.read_objects(keys).await?;
        // Check the source's identity, because every object would look deleted if the source were gone or replaced.
        member.require_same_ends().await?;
        // An object that cannot be read still exists.
        let unreadable = there.unreadable.iter().map(|object| &object.key);
        let there: BTreeSet<&Key> = there.keys.iter().chain(unreadable).collect();
        let gone = keys.iter().filter(|key| !there.contains(key));
        let mut page = Page {
            keys: gone.cloned().collect(),
            unreadable: Vec::new(),
            unselected: Vec::new(),
            objects: Arc::new(Nothing),
            end: Cursor::Start,
            bytes: 0,
            is_last: true,
        };
        if !page.keys.is_empty() {
            let client = target.client.clone();
            let name = target.name.clone();
            let eraser = CollectionEraser::new(client, name, target.guard.clone())
                .with_single_delete_fallback();
            let stuck = write_page_with_retries(&self.comparison.policy, &eraser, &page).await?;
            page.keys
                .retain(|key| stuck.iter().all(|it| it.key != *key));
            target
                .ensure_replicas_agree(page.keys.clone(), ObjectChangeKind::Deleted)
                .await?;
        }
        Ok(page.keys)
    }
}
