//! Has objects indexed again after a write of references with an unknown outcome, or an append that outdates indexes.
//!
//! A cut connection does no harm. After a crash of the server, references may be stored that no filter finds, and writing
//! the same list again does not change that (1.39).
//!
//! The server overlooks a stored empty list when it updates its index of reference counts. So a list is removed, not
//! emptied, and an empty list is absent while its object is indexed again.

use crate::error::Result;
use crate::model::Key;
use crate::weaviate::index::reindexer::Reindexer;
use crate::weaviate::references::batch::{
    ObjectWriteProgress, ReferenceBatch, ReferenceWriteState,
};
use crate::weaviate::references::calls::StoredVectors;
use crate::weaviate::references::links::ReferenceList;
use crate::weaviate::references::sink::{ReferenceSink, must_skip};
use crate::weaviate::write::lookout::ConcurrentWriteLookout;

impl ReferenceSink {
    /// Makes the server index those objects again whose write had an unknown outcome, or has outdated their indexes.
    /// Their references must be complete. After an unknown outcome, a new object without a vector has its references
    /// cleared instead. True if the references of some objects must be written or read back again.
    pub(super) async fn reindex_where_needed(&self, batch: &mut ReferenceBatch) -> Result<bool> {
        let Some(reindexer) = &self.reindexer else {
            return Ok(false);
        };
        let lookout = batch.lookout.as_deref();
        let is_in_doubt = |it: &ObjectWriteProgress| it.is_doubted && it.links.faults.is_empty();
        let all = batch.objects.iter_mut();
        let mut due = Vec::from_iter(all.filter(|it| is_in_doubt(it) || it.awaits_reindexing));

        for some in due.chunks_mut(Reindexer::OBJECTS_PER_CALL) {
            for object in &*some {
                self.remove_empty_lists(object, lookout).await?;
            }
            let keys: Vec<Key> = some.iter().map(|it| it.links.key.clone()).collect();
            let stuck = Box::pin(reindexer.reindex_objects(&keys)).await?;

            let mut unmended = 0;
            for object in some {
                let is_stuck = is_in_doubt(object) && stuck.contains(&object.links.key);
                // Only once, because a bad link would never let it end.
                if is_stuck && self.are_new && object.emptied < object.links.lists.len() {
                    self.clear_reference_lists(object).await?;
                    object.state = ReferenceWriteState::Replacing(0);
                } else {
                    self.put_back_empty_lists(object, lookout).await?;
                    unmended += usize::from(is_stuck);
                }
                object.is_doubted = false;
                object.awaits_reindexing = false;
            }
            reindexer.add_not_reindexed_count(unmended)?;
        }
        Ok(batch.has_open_objects())
    }

    async fn remove_empty_lists(
        &self,
        object: &ObjectWriteProgress,
        lookout: Option<&dyn ConcurrentWriteLookout>,
    ) -> Result<()> {
        let key = &object.links.key;
        for list in empty_lists(object) {
            if !must_skip(lookout, key).await? {
                self.clear_list(key, list).await?;
            }
        }
        Ok(())
    }

    async fn put_back_empty_lists(
        &self,
        object: &mut ObjectWriteProgress,
        lookout: Option<&dyn ConcurrentWriteLookout>,
    ) -> Result<()> {
        let key = &object.links.key;
        let mut has_written = false;
        for list in empty_lists(object) {
            if must_skip(lookout, key).await? {
                return Ok(());
            }
            self.client
                .replace_references(&self.name, key, list)
                .await?;
            has_written = true;
        }
        if has_written {
            object.state = ReferenceWriteState::Unproven;
        }
        Ok(())
    }

    async fn clear_reference_lists(&self, object: &mut ObjectWriteProgress) -> Result<()> {
        while let Some(list) = object.links.lists.get(object.emptied) {
            self.clear_list(&object.links.key, list).await?;
            object.emptied += 1;
        }
        Ok(())
    }

    /// Removes the property of a list. With a vectorizer, which a removal can call, only empties the list.
    async fn clear_list(&self, key: &Key, list: &ReferenceList) -> Result<()> {
        let client = &self.client;
        if self.has_vectorizer {
            let empty = ReferenceList {
                property: list.property.clone(),
                targets: Vec::new(),
            };
            client.replace_references(&self.name, key, &empty).await?;
        } else {
            let kept = StoredVectors::default();
            client
                .remove_references(&self.name, key, &list.property, kept)
                .await?;
        }
        Ok(())
    }
}

/// The empty lists of an object. One that was given up has none, because it may have references that must be kept.
fn empty_lists(object: &ObjectWriteProgress) -> Vec<&ReferenceList> {
    if object.is_given_up {
        return Vec::new();
    }
    let lists = object.links.lists.iter();
    lists.filter(|list| list.targets.is_empty()).collect()
}
