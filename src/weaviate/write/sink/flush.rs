//! Ends a batch only after a flush of the indexes, where no search could find the islands that a crash leaves.
//!
//! A flush that follows a restart proves nothing, so the server's uptime is read after it. A batch is sent and indexed
//! again if the server has restarted since the batch began. `replicas.rs` does that for a collection with replicas.

use crate::error::{Error, Result};
use crate::weaviate::index::outages::Uptime;
use crate::weaviate::index::points::ObjectEmbeddings;
use crate::weaviate::index::reindexer::Reindexer;
use crate::weaviate::write::sink::{Batch, CollectionSink};

/// How often a batch is sent again because a restart cannot be ruled out. A bad link must not repeat it for ever.
const MAX_RESENDS_ON_SUSPICION: u8 = 2;

impl CollectionSink {
    /// The sink's [`Reindexer`], if the batch has objects and a graph of the collection needs a flush after each batch.
    fn reindexer_if_flushing(&self, batch: &Batch) -> Option<&Reindexer> {
        let reindexer = &*self.repeats.as_ref()?.reindexer;
        (batch.request.len() > 0 && reindexer.flushes_each_batch()).then_some(reindexer)
    }

    /// Marks the accepted objects to be sent again if a crash may have taken them out of the indexes. Called before each
    /// attempt.
    pub(super) async fn mark_for_resend_after_crash(&self, batch: &mut Batch) -> Result<()> {
        if self.client.checks_replicas(&self.name) {
            return self.mark_for_resend_after_outage(batch).await;
        }
        let Some(reindexer) = self.reindexer_if_flushing(batch) else {
            return Ok(());
        };
        let flushes = &reindexer.batch_flushes;
        let Some(before) = batch.uptime.clone() else {
            batch.uptime = Some(flushes.last_uptime(&self.client).await);
            return Ok(());
        };

        let now = match before {
            Some(_) => flushes.current_uptime(&self.client).await?,
            None => None,
        };
        // An attempt that has failed among the objects has other causes too, such as a busy vectorizer.
        let has_failed_after_writes = !batch.settled.contains(&None);
        let is_suspected = has_failed_after_writes
            && batch.resends < MAX_RESENDS_ON_SUSPICION
            && !Uptime::rules_out_restart(before.as_ref(), now.as_ref());
        if is_suspected || Uptime::proves_restart(before.as_ref(), now.as_ref()) {
            batch.mark_accepted_for_resend();
            batch.resends = batch.resends.saturating_add(1);
            batch.uptime = Some(now.or(before));
        }
        Ok(())
    }

    /// Flushes the indexes if the collection needs that after each batch. Fails with a transient error if the server has
    /// restarted during the batch. Called when every object has its result.
    pub(super) async fn flush_before_batch_ends(&self, batch: &mut Batch) -> Result<()> {
        self.remember_ids_for_last_flush(batch);
        if self.client.checks_replicas(&self.name) {
            return self.flush_replica_indexes(batch).await;
        }
        let Some(reindexer) = self.reindexer_if_flushing(batch) else {
            return Ok(());
        };
        let is_flushed = self.flush(reindexer, batch).await?;
        // A restart may be why the flush has not matched. Then the batch is written again, and nothing was refused.
        if is_flushed || !reindexer.batch_flushes.has_refusal() {
            self.fail_if_server_restarted(reindexer, batch).await?;
        }
        if !is_flushed {
            self.record_refused_flush(batch)?;
        }
        Ok(())
    }

    async fn fail_if_server_restarted(
        &self,
        reindexer: &Reindexer,
        batch: &mut Batch,
    ) -> Result<()> {
        let Some(before) = batch.uptime.clone().flatten() else {
            return Ok(());
        };
        let now = reindexer.batch_flushes.current_uptime(&self.client).await?;
        if Uptime::proves_restart(Some(&before), now.as_ref()) {
            return Err(Error::transient(format!(
                "the server has restarted, and may have lost the batch from its indexes of `{}`",
                self.name
            )));
        }
        Ok(())
    }

    fn remember_ids_for_last_flush(&self, batch: &Batch) {
        if let Some(repeats) = &self.repeats {
            let reindexer = &repeats.reindexer;
            let shards = reindexer.indexes().shards;
            reindexer.flush_ids.remember(&batch.accepted_keys(), shards);
        }
    }

    /// Records that the batch ends without a flush, if it has added vectors to a graph that needs one.
    pub(super) fn record_refused_flush(&self, batch: &Batch) -> Result<()> {
        let Some(reindexer) = self.reindexer_if_flushing(batch) else {
            return Ok(());
        };
        let flushes = &reindexer.batch_flushes;
        if flushes.has_refusal() {
            return Ok(());
        }
        let mut has_vectors = reindexer.has_vectorizer();
        for page in &batch.pages {
            let objects = ObjectEmbeddings::of(&**page, &[])?;
            has_vectors |= objects.iter().any(|it| !it.values.is_empty());
        }
        if has_vectors {
            flushes.record_refusal()?;
        }
        Ok(())
    }
}
