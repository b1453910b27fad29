//! Copies and deletes given objects directly, without the engine's lanes, for a catch-up, a sync or a repair.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::commands::copy::changes::Comparison;
use crate::commands::copy::collection_copy::{CollectionCopy, Definitions};
use crate::error::Result;
use crate::job::Cursor;
use crate::model::Key;
use crate::pipe::reject_reasons::ALTERED;
use crate::pipe::{Nothing, Page, Reject};
use crate::receiver::{IncompleteObjects, write_page_with_retries};
use crate::weaviate::{
    CollectionEraser, CollectionSink, ObjectChangeKind, ReferenceSink, is_inactive_tenant_message,
};

/// Copies and deletes given objects in the target outside of the engine's passes, using the current schemas of source
/// and target.
pub(in crate::commands::copy) struct Copier {
    pub comparison: Comparison,
    objects: CollectionSink,
    /// `None` if the job writes no references to this target.
    references: Option<ReferenceSinks>,
    /// True if each written object is read back at once, for `--verify`. A later check could not tell a difference from
    /// a change by an application.
    verifies: bool,
    has_ttl: bool,
}

/// The sinks with which a [`Copier`] writes references.
struct ReferenceSinks {
    /// Writes the lists of stored objects, whatever is missing.
    lists: ReferenceSink,
    /// Writes the lists of stored objects, unless a target is missing.
    early_lists: ReferenceSink,
    /// Writes objects together with their references.
    whole: CollectionSink,
}

/// Whether the job has written the objects to which a page refers.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::commands::copy) enum ReferredObjects {
    /// An object that is missing now stays missing.
    AreWritten,
    /// Later pages may have them. An object with a missing target is then reported, and must be written again.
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
        let mut references = None;
        if has_references {
            references = Some(ReferenceSinks {
                lists: sinks.reference_sink()?,
                early_lists: sinks.reference_sink()?.postponing_missing_targets(),
                whole: sinks.object_sink_with_references()?,
            });
        }
        Ok(Copier {
            comparison,
            objects: sinks.object_sink_without_references()?,
            references,
            verifies: member.request.verify || member.is_to_be_verified()?,
            has_ttl: now.target.has_ttl()?,
        })
    }

    pub fn writes_references(&self) -> bool {
        self.references.is_some()
    }

    /// True if the target computes vectors from those of the objects to which an object refers.
    pub fn has_centroid_vectors(&self) -> bool {
        !self.comparison.target.shape.centroids.vectors.is_empty()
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
        let incomplete = self
            .write_objects_then_lists(member, &page, ReferredObjects::AreWritten)
            .await?;
        self.verify_written_page(&page, incomplete).await
    }

    /// Like [`Copier::write_page`], but the `existing` objects are never without their references, because each is
    /// overwritten together with them. Only if the target refuses that, and no target may follow, is the object
    /// written before its lists.
    pub async fn write_page_keeping_references(
        &self,
        member: &CollectionCopy<'_>,
        page: Page,
        existing: &BTreeSet<Key>,
        referred: ReferredObjects,
    ) -> Result<BatchOutcome> {
        let mut settled = BTreeSet::new();
        let mut refused = Vec::new();
        let whole = page.only(|key| existing.contains(key));
        if let Some(sinks) = &self.references
            && !whole.keys.is_empty()
        {
            let policy = &self.comparison.policy;
            let target = &member.target;
            let write =
                target.write_objects_with_references(policy, &sinks.whole, &sinks.lists, &whole);
            let stored = Box::pin(write).await?;
            // The failed request may have stored a centroid without indexing it. The server indexes only a changed
            // vector, and a centroid changes only with the references.
            if !(stored.was_repeated && self.has_centroid_vectors()) {
                settled.extend(whole.keys);
            }
            for reject in stored.refused {
                // No call of the server writes a reference into an inactive tenant.
                if referred == ReferredObjects::MayFollow
                    || is_inactive_tenant_message(&reject.reason)
                {
                    settled.insert(reject.key.clone());
                    refused.push(reject);
                } else {
                    settled.remove(&reject.key);
                }
            }
        }

        let rest = page.only(|key| !settled.contains(key));
        let mut incomplete = IncompleteObjects::default();
        if !rest.keys.is_empty() {
            incomplete = self
                .write_objects_then_lists(member, &rest, referred)
                .await?;
        }
        incomplete.refused.extend(refused);
        self.verify_written_page(&page, incomplete).await
    }

    /// Writes the objects of a page without their references, and then their lists.
    async fn write_objects_then_lists(
        &self,
        member: &CollectionCopy<'_>,
        page: &Page,
        referred: ReferredObjects,
    ) -> Result<IncompleteObjects> {
        let lists = self.references.as_ref().map(|sinks| match referred {
            ReferredObjects::AreWritten => &sinks.lists,
            ReferredObjects::MayFollow => &sinks.early_lists,
        });
        let policy = &self.comparison.policy;
        member
            .target
            .write_objects_and_references(policy, &self.objects, lists, page)
            .await
    }

    /// Returns what became of the objects of a written page. With `--verify`, it reads the complete ones back.
    async fn verify_written_page(
        &self,
        page: &Page,
        incomplete: IncompleteObjects,
    ) -> Result<BatchOutcome> {
        let IncompleteObjects {
            mut refused,
            unlinked,
        } = incomplete;
        let mut written = page.times()?;
        let rejected: BTreeSet<&Key> = refused.iter().chain(&unlinked).map(|it| &it.key).collect();
        written.retain(|(key, _)| !rejected.contains(key));
        if self.verifies && !written.is_empty() {
            let mut keys: Vec<Key> = written.iter().map(|(key, _)| key.clone()).collect();
            keys.sort();
            let altered = self
                .comparison
                .find_mismatches_after_write(page, &keys, self.has_ttl)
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
