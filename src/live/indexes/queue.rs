//! Waits for the indexing work that a server still does after it has acknowledged a batch.
//!
//! With `ASYNC_INDEXING`, vectors wait in a queue before searches can find them. And the logs of the indexes must be
//! flushed before their content survives a crash of the server. `queue_wait` decides when a wait ends, and
//! `hidden_queue` does that for an API key that sees no queue.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use crate::error::{Reaction, Result};
use crate::live::indexes::{IndexCheck, map_concurrently};
use crate::model::Tenant;
use crate::sync::Mutex;
use crate::weaviate::ShardIndexes;

/// The delay before the server is polled again, in a wait that started at `began`. It grows with the wait, and is short
/// at first because a migration may be blocking writes.
pub(super) fn poll_interval(began: Instant) -> Duration {
    (began.elapsed() / 4).clamp(Duration::from_millis(20), Duration::from_secs(2))
}

/// Caches whether a server has said that it has no indexing queue, together with the job's number of retries at that
/// time. The answer holds until the next retry, which may follow a restart of the server with other settings. Clones
/// share the cache.
#[derive(Clone, Default)]
pub(crate) struct NoQueueAnswerCache(Arc<Mutex<Option<(bool, u64)>>>);

impl IndexCheck<'_> {
    /// The state of the indexes in each replica of the shards of these tenants; `None` if the API key may not see that.
    /// The list is empty if the server is known to have no indexing queue.
    pub(super) async fn fetch_shard_index_status(
        &self,
        tenants: &BTreeSet<Tenant>,
    ) -> Result<Option<Vec<ShardIndexes>>> {
        if self.server_confirms_no_queue().await? {
            return Ok(Some(Vec::new()));
        }
        let server = self.live.server_handle();
        server.shard_index_states_of(&self.live.name, tenants).await
    }

    /// True if the server says that it has no indexing queue; the answer is cached. The server is asked only for a
    /// collection with many tenants, where each request for the queue lengths would make it walk all tenants. For any
    /// other collection the result is false.
    pub async fn server_confirms_no_queue(&self) -> Result<bool> {
        if !self.live.client.tenants().are_many(&self.live.name) {
            return Ok(false);
        }
        self.indexes_synchronously().await
    }

    /// True if the server says that it indexes each batch at once; the answer is cached.
    pub async fn indexes_synchronously(&self) -> Result<bool> {
        let retries = self.live.policy.progress.retries();
        let known = self
            .no_queue
            .0
            .lock()
            .filter(|(_, retries_then)| *retries_then == retries);
        if let Some((answer, _)) = known {
            return Ok(answer);
        }
        let answer = self
            .live
            .server_handle()
            .all_nodes_index_synchronously()
            .await?;
        *self.no_queue.0.lock() = Some((answer, retries));
        Ok(answer)
    }

    /// True if the server says that it is still indexing the collection. This is the fallback for an API key that may
    /// not see the lengths of the queues. If the key may not ask this either, the queue is hidden and the answer is false.
    pub(super) async fn is_server_still_indexing(
        &self,
        tenants: &BTreeSet<Tenant>,
    ) -> Result<bool> {
        let server = self.live.server_handle();
        let answer = match server.is_indexing(&self.live.name, tenants).await {
            Err(error) if error.reaction() == Reaction::Forbidden => None,
            answer => Some(answer?),
        };
        let queue = &self.hidden_queue;
        let is_indexing = answer == Some(true);
        queue.is_hidden.store(answer.is_none(), Ordering::Relaxed);
        queue.was_noticed.fetch_or(is_indexing, Ordering::Relaxed);
        Ok(is_indexing)
    }

    /// Tells the user if the queue is hidden. Call this where no searches wait for it instead.
    pub(super) fn note_if_queue_is_hidden(&self) {
        if self.hidden_queue.is_hidden.load(Ordering::Relaxed) {
            let note = "not checked whether the server still builds the index: the key lacks \
                the permission read_nodes";
            self.record_unchecked_part(note.to_owned());
        }
    }

    /// How many vectors of these tenants wait in the server's indexing queues: `None` if none do, and `Some(0)` if some
    /// do but their number is unknown.
    pub async fn queued_vector_count(&self, tenants: &BTreeSet<Tenant>) -> Result<Option<u64>> {
        let Some(shards) = self.fetch_shard_index_status(tenants).await? else {
            let is_indexing = self.is_server_still_indexing(tenants).await?;
            self.note_if_queue_is_hidden();
            return Ok(is_indexing.then_some(0));
        };
        let left = shards.iter().map(|it| it.vector_queue_length).sum();
        Ok((left > 0).then_some(left))
    }

    /// Flushes the indexes of these tenants, waits for the server's indexing queue, and flushes again if there is a
    /// queue: the server does not flush what the queue adds to a flat index. Returns false if the server does not allow
    /// the flush.
    pub async fn await_queue_and_flush(&self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        let is_flushed = self.flush_indexes(tenants).await?;
        if self.wait_for_indexing_queue(tenants).await? {
            return self.flush_indexes(tenants).await;
        }
        Ok(is_flushed)
    }

    /// Makes the server load the shards of these tenants, by listing one key of each.
    pub(super) async fn make_server_load_shards(&self, tenants: &BTreeSet<Tenant>) -> Result<()> {
        let list = |tenant| {
            self.live
                .server_handle()
                .first_keys(&self.live.name, tenant, 1)
        };
        map_concurrently(tenants, list).await.map(drop)
    }

    /// True if a crash of the server can lose vectors that its indexing queue has added to an index, although their
    /// batch was flushed.
    pub async fn can_crash_lose_queued_vectors(&self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        if self
            .indexes
            .are_durable_once_queue_empties(&self.live.client)
        {
            return Ok(false);
        }
        let shards = self.fetch_shard_index_status(tenants).await?;
        Ok(shards.is_none_or(|all| all.iter().any(|it| it.has_queue)))
    }
}
