//! Ends a batch only when a crash of any replica can no longer take its objects out of the indexes.
//!
//! A write at level ALL fails if a replica fails during it, and is then in doubt like any other. A flush follows, and then
//! a look at the nodes. If there was an outage since the batch began, all of it is in doubt.

use futures_util::future::try_join_all;

use crate::error::{Error, Result};
use crate::model::Key;
use crate::weaviate::index::reindexer::Reindexer;
use crate::weaviate::write::sink::{Batch, CollectionSink};

/// The number of tenants that are flushed at the same time.
const PARALLEL_TENANT_FLUSHES: usize = 8;

impl CollectionSink {
    /// The sink's [`Reindexer`], if it has one; `None` if the batch is empty or replicas are not checked.
    fn reindexer_if_replicated(&self, batch: &Batch) -> Option<&Reindexer> {
        if batch.request.len() == 0 || !self.client.checks_replicas(&self.name) {
            return None;
        }
        self.repeats.as_ref().map(|it| &*it.reindexer)
    }

    /// Marks the accepted objects to be sent again if a replica had an outage since the last attempt. Called before
    /// each attempt. After a failed one, it waits for a replica that is down.
    pub(super) async fn mark_for_resend_after_outage(&self, batch: &mut Batch) -> Result<()> {
        let Some(reindexer) = self.reindexer_if_replicated(batch) else {
            return Ok(());
        };
        let outages = match reindexer.replica_outage_count() {
            Some(known) if batch.outages.is_none() => known,
            _ => {
                reindexer
                    .check_for_outages(&batch.request.key(0).tenant)
                    .await?
            }
        };
        if batch
            .outages
            .replace(outages)
            .is_some_and(|before| before != outages)
        {
            batch.mark_accepted_for_resend();
        }
        Ok(())
    }

    /// Flushes the indexes of all replicas, as far as the server allows it. Fails with a transient error if a node may
    /// have restarted during the batch. Called when every object has its result.
    pub(super) async fn flush_replica_indexes(&self, batch: &mut Batch) -> Result<()> {
        let Some(reindexer) = self.reindexer_if_replicated(batch) else {
            return Ok(());
        };
        let is_flushed = self.flush(reindexer, batch).await?;
        let tenant = &batch.request.key(0).tenant;
        // An outage may be what has made the flush fail, so a refusal counts only after this look.
        if Some(reindexer.check_for_outages(tenant).await?) != batch.outages {
            return Err(Error::transient(format!(
                "a node may have restarted and lost the batch from its indexes of `{}`",
                self.name
            )));
        }
        if !is_flushed {
            self.record_refused_flush(batch)?;
        }
        Ok(())
    }

    /// Flushes the indexes of each tenant in the batch. False if the server refuses that.
    pub(super) async fn flush(&self, reindexer: &Reindexer, batch: &mut Batch) -> Result<bool> {
        let indexes = reindexer.indexes();
        let mut keys = batch.accepted_keys();
        keys.sort();
        keys.dedup();
        let tenants: Vec<&[Key]> = keys.chunk_by(|one, two| one.tenant == two.tenant).collect();
        // It begins with one, so that a bad link makes progress.
        let mut at_once = 1;
        while !indexes.is_empty() && batch.flushed < tenants.len() {
            let some = tenants[batch.flushed..].iter().take(at_once);
            let flushes: Vec<_> = some
                .map(|keys| self.flush_shards_of(keys, indexes.shards))
                .collect();
            let flushed = try_join_all(flushes).await?;
            if flushed.contains(&false) {
                // The last stage of the job makes up for it.
                return Ok(false);
            }
            batch.flushed += flushed.len();
            at_once = PARALLEL_TENANT_FLUSHES.min(at_once * 2);
        }
        Ok(true)
    }

    /// Flushes the shards that hold these objects of one tenant. There must be at least one key.
    async fn flush_shards_of(&self, keys: &[Key], shards: u32) -> Result<bool> {
        let ids = Vec::from_iter(keys.iter().map(|key| key.id));
        self.client
            .indexes()
            .flush_logs(&self.name, &keys[0].tenant, shards, &ids)
            .await
    }
}
