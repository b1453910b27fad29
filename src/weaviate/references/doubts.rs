//! Has references indexed again after a write with an unknown outcome.
//!
//! A cut connection does no harm. After a crash of the server, references may be stored that no filter finds, and writing
//! the same list again does not change that (1.39).

use crate::error::Result;
use crate::model::Key;
use crate::weaviate::index::reindexer::Reindexer;
use crate::weaviate::references::batch::{ObjectWriteProgress, ReferenceWriteState};
use crate::weaviate::references::links::ReferenceList;
use crate::weaviate::references::sink::ReferenceSink;

impl ReferenceSink {
    /// Makes the server index those objects again whose write had an unknown outcome. Their references must be
    /// complete. A new object without a vector has its references cleared instead. True if the references of some
    /// objects must be written again.
    pub(super) async fn reindex_after_uncertain_writes(
        &self,
        objects: &mut [ObjectWriteProgress],
    ) -> Result<bool> {
        let Some(reindexer) = &self.reindexer else {
            return Ok(false);
        };
        let mut is_open = false;
        let doubted = objects
            .iter_mut()
            .filter(|it| it.is_doubted && it.links.faults.is_empty());
        let mut doubted: Vec<&mut ObjectWriteProgress> = doubted.collect();
        for some in doubted.chunks_mut(Reindexer::OBJECTS_PER_CALL) {
            let keys: Vec<Key> = some.iter().map(|it| it.links.key.clone()).collect();
            let stuck = Box::pin(reindexer.reindex_objects(&keys)).await?;
            let mut unmended = 0;
            for object in some {
                let is_stuck = stuck.contains(&object.links.key);
                // Only once, because a bad link would never let it end.
                if is_stuck && self.are_new && object.emptied < object.links.lists.len() {
                    self.clear_reference_lists(object).await?;
                    object.state = ReferenceWriteState::Replacing(0);
                    is_open = true;
                } else {
                    unmended += usize::from(is_stuck);
                }
                object.is_doubted = false;
            }
            reindexer.add_not_reindexed_count(unmended)?;
        }
        Ok(is_open)
    }

    async fn clear_reference_lists(&self, object: &mut ObjectWriteProgress) -> Result<()> {
        while let Some(list) = object.links.lists.get(object.emptied) {
            let empty = ReferenceList {
                property: list.property.clone(),
                targets: Vec::new(),
            };
            self.client
                .replace_references(&self.name, &object.links.key, &empty)
                .await?;
            object.emptied += 1;
        }
        Ok(())
    }
}
