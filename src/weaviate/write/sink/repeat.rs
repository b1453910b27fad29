//! Repeats a write that is in doubt, so that its objects are indexed.
//!
//! The stored objects are displaced first: by a batch with a nudge in each, or, where that is allowed, by a deletion. If
//! the true batch then fails, both are repeated. The reindexer takes, one by one, the objects for which this does not work.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use crate::error::{Reaction, Result};
use crate::model::Key;
use crate::pipe::{Masked, Walk};
use crate::weaviate::index::points::{EmbeddingReplacer, ObjectEmbeddings};
use crate::weaviate::index::reindexer::Reindexer;
use crate::weaviate::write::outcomes::ObjectWriteOutcome;
use crate::weaviate::write::sink::batch::SelectionFilter;
use crate::weaviate::write::sink::{Batch, CollectionSink};

/// What a sink needs to have objects indexed again when it repeats a write whose outcome is unknown.
pub(super) struct ReindexOnRetry {
    pub reindexer: Arc<Reindexer>,
    /// Whether objects may be deleted in order to index them again. True if the job has created the collection and has
    /// not handed it over.
    pub may_delete: bool,
}

impl CollectionSink {
    /// Changes one bit of the objects in this range that may be missing from an index, or else deletes them if that is
    /// allowed. The server then indexes them again at the next write. Returns those for which that has worked.
    pub(super) async fn alter_or_delete_for_reindex(
        &self,
        batch: &Batch,
        range: &Range<usize>,
    ) -> Result<BTreeSet<Key>> {
        if batch.displacements == 0 {
            return Ok(BTreeSet::new());
        }
        let mut doubted = batch.keys_to_reindex_in(range);
        let (
            Some(ReindexOnRetry {
                reindexer,
                may_delete,
            }),
            Some(first),
        ) = (&self.repeats, doubted.first())
        else {
            return Ok(BTreeSet::new());
        };
        self.client
            .indexes()
            .expect_all_replicas_up(&self.name, &first.tenant)
            .await?;
        let mut nudged = self.batch_with_flipped_bits(reindexer, batch, &doubted)?;
        let mut displaced = BTreeSet::new();
        for range in nudged.unsettled_ranges() {
            let outcomes = self.store(&mut nudged.request, &range).await?;
            let accepted = range
                .zip(outcomes)
                .filter(|(_, outcome)| *outcome == ObjectWriteOutcome::Accepted);
            displaced.extend(accepted.map(|(at, _)| nudged.request.key(at).clone()));
        }
        for key in nudged.request.keys() {
            doubted.remove(key);
        }
        // An earlier object with the key of a refused one stays. After a deletion, a module would compute vectors again.
        doubted.retain(|key| !batch.refused.contains(key));
        if *may_delete
            && !doubted.is_empty()
            && !reindexer.has_vectorizer()
            && self.delete_if_allowed(&doubted).await?
        {
            displaced.append(&mut doubted);
        }
        Ok(displaced)
    }

    /// A batch with those of these objects that can be nudged, which changes one bit of a vector or of coordinates. The
    /// nudges are durable on return.
    fn batch_with_flipped_bits(
        &self,
        reindexer: &Reindexer,
        batch: &Batch,
        keys: &BTreeSet<Key>,
    ) -> Result<Batch> {
        let indexes = reindexer.indexes();
        let mut values = BTreeMap::new();
        let mut nudges = Vec::new();
        for page in &batch.pages {
            for mut points in
                ObjectEmbeddings::of(&Masked(page.clone(), SelectionFilter(keys)), &indexes.geo)?
            {
                if let Some((index, nudge)) = points.flip_bit_to_force_reindex(&indexes)
                    && let Some(value) = points.values.remove_entry(&index)
                {
                    nudges.push((points.key.clone(), nudge));
                    values.insert(points.key, value);
                }
            }
        }
        let mut nudged = Batch::new(
            self.empty_batch_request(batch.request.protocol()),
            batch.lane,
            batch.seq,
        );
        if values.is_empty() {
            return Ok(nudged);
        }
        let keys = values.keys().cloned().collect();
        for page in &batch.pages {
            self.encode_into_batch(&mut nudged, |writer| {
                Masked(page.clone(), SelectionFilter(&keys))
                    .walk(&mut EmbeddingReplacer::new(&values, writer))
            })?;
        }
        reindexer.record_planned_nudges(nudges)?;
        Ok(nudged)
    }

    /// Calls [`Reindexer::replace_deleted_entry_points`] for each index of each tenant in the batch.
    pub(super) async fn replace_deleted_entry_points(&self, batch: &Batch) -> Result<()> {
        let Some(ReindexOnRetry { reindexer, .. }) = &self.repeats else {
            return Ok(());
        };
        let mut seen = BTreeSet::new();
        for page in &batch.pages {
            for mut points in ObjectEmbeddings::of(&**page, &reindexer.indexes().geo)? {
                points
                    .values
                    .retain(|index, _| seen.insert((points.key.tenant.clone(), index.clone())));
                reindexer.replace_deleted_entry_points(&points).await;
            }
        }
        Ok(())
    }

    /// Deletes these objects, so that the next write indexes them. False if the key may not delete, or if applications
    /// may use the collection.
    async fn delete_if_allowed(&self, keys: &BTreeSet<Key>) -> Result<bool> {
        if self.client.aliases().may_lead_to(&self.name).await? {
            return Ok(false);
        }
        let keys = Vec::from_iter(keys.iter().cloned());
        for of_tenant in keys.chunk_by(|one, two| one.tenant == two.tenant) {
            loop {
                match self
                    .client
                    .indexes()
                    .batch_delete_by_ids(&self.name, of_tenant)
                    .await
                {
                    Ok(true) => {}
                    Ok(false) => break,
                    Err(error) if error.reaction() == Reaction::Forbidden => return Ok(false),
                    Err(error) => return Err(error),
                }
            }
        }
        Ok(true)
    }

    /// Updates which objects may be missing from the indexes, after the server has answered the write of their true
    /// values. One that it refuses may be stored all the same.
    pub(super) fn update_possibly_unindexed(
        &self,
        batch: &Batch,
        range: Range<usize>,
        displaced: &BTreeSet<Key>,
    ) -> Result<()> {
        let mut doubted = batch.doubted.lock();
        let mut indexed = Vec::new();
        for at in range {
            let key = batch.request.key(at);
            match &batch.settled[at] {
                Some(ObjectWriteOutcome::Rejected(_)) => doubted.extend([key.clone()]),
                Some(_) if displaced.contains(key) && doubted.remove(key) => indexed.push(key),
                _ => {}
            }
        }
        self.repeats
            .as_ref()
            .map_or(Ok(()), |it| it.reindexer.mark_indexed(indexed))
    }

    /// Makes the server index those stored objects of the batch again that may still be missing from an index. Call it
    /// after every object has its result.
    pub(super) async fn reindex_possibly_unindexed(&self, batch: &mut Batch) -> Result<()> {
        let Some(ReindexOnRetry { reindexer, .. }) = &self.repeats else {
            return Ok(());
        };
        let rest = Vec::from_iter(&*batch.doubted.lock() - &batch.rejected_keys());
        for some in rest.chunks(Reindexer::OBJECTS_PER_CALL) {
            reindexer.add_not_reindexed_count(reindexer.reindex_objects(some).await?.len())?;
            batch
                .doubted
                .lock()
                .retain(|key| some.binary_search(key).is_err());
            batch.mended.extend_from_slice(some);
        }
        Ok(())
    }
}
