//! Waits for the indexing work that a server still does after it has acknowledged a batch.
//!
//! With `ASYNC_INDEXING`, vectors wait in a queue before searches can find them. And the logs of the indexes must be
//! flushed before their content survives a crash of the server. A wait fails if a queue stalls for longer than
//! `--retry-for`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use crate::commands::live::indexes::{IndexCheck, map_concurrently, map_with_concurrency_limit};
use crate::count::counted;
use crate::error::{Error, Kind, Reaction, Result};
use crate::model::Tenant;
use crate::printed::{PrintedCommand, Verb};
use crate::sync::Mutex;
use crate::weaviate::ShardIndexes;

/// The time between two progress messages while the job waits for the server's indexing queue.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// The factor that delays giving up on an indexing queue whose length the API key may not see. Such a queue counts as
/// stalled only once the wait has lasted this many times as long as the attempt had run before the wait.
const UNSEEN_QUEUE_PATIENCE_FACTOR: u32 = 100;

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

/// Tracks how many of the vectors that were in the server's indexing queues at the start are still waiting, by node and
/// shard. Applications may keep a queue from ever being empty, but the server works it off in order, by at least as
/// much as it shrinks.
#[derive(Default)]
struct IndexingQueueBacklog(BTreeMap<(String, String), ShardQueue>);

/// The indexing queue of one replica of a shard, as it was last seen.
#[derive(Clone, Copy)]
struct ShardQueue {
    /// The number of vectors in the indexing queue when it was last seen.
    length: u64,
    /// An upper bound on how many of the vectors that were queued at the start of the wait are still in the indexing
    /// queue.
    ours: u64,
}

impl IndexingQueueBacklog {
    /// Takes in the current lengths of the indexing queues, and returns how many of the vectors that were queued at the
    /// start may still be waiting.
    fn update_and_count_waiting_vectors(&mut self, shards: Vec<ShardIndexes>) -> u64 {
        let mut left = 0;
        for shard in shards {
            let length = shard.vector_queue_length;
            let queue = self.0.entry((shard.node, shard.name));
            let queue = queue.or_insert(ShardQueue {
                length,
                ours: length,
            });
            let ours = queue
                .ours
                .saturating_sub(queue.length.saturating_sub(length));
            *queue = ShardQueue { length, ours };
            left += ours;
        }
        left
    }
}

impl IndexCheck<'_> {
    /// The state of the indexes in each replica of the shards of these tenants; `None` if the API key may not see that.
    /// The list is empty if the server is known to have no indexing queue.
    async fn fetch_shard_index_status(
        &self,
        tenants: &BTreeSet<Tenant>,
    ) -> Result<Option<Vec<ShardIndexes>>> {
        if self.server_confirms_no_queue().await? {
            return Ok(Some(Vec::new()));
        }
        let server = self.live.server_handle();
        server.shard_indexes_of(&self.live.name, tenants).await
    }

    /// True if the server says that it has no indexing queue; the answer is cached. The server is asked only for a
    /// collection with many tenants, where each request for the queue lengths would make it walk all tenants. For any
    /// other collection the result is false.
    pub async fn server_confirms_no_queue(&self) -> Result<bool> {
        if !self.live.client.has_many_tenants(&self.live.name) {
            return Ok(false);
        }
        let retries = self.live.policy.progress.retries();
        let known = self.no_queue.0.lock().filter(|it| it.1 == retries);
        if let Some((answer, _)) = known {
            return Ok(answer);
        }
        let answer = self.live.server_handle().rules_out_queues().await?;
        *self.no_queue.0.lock() = Some((answer, retries));
        Ok(answer)
    }

    /// True if the server says that it is still indexing the collection. This is the fallback for an API key that may
    /// not see the lengths of the queues. If the key may not ask this either, the answer is false and a note says so.
    async fn is_server_still_indexing(&self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        match self
            .live
            .server_handle()
            .is_indexing(&self.live.name, tenants)
            .await
        {
            Err(error) if error.reaction() == Reaction::Forbidden => {
                let note = "not checked whether the server still builds the index: the key lacks \
                    the permission read_nodes";
                self.record_unchecked_part(note.to_owned());
                Ok(false)
            }
            answer => answer,
        }
    }

    /// How many vectors of these tenants wait in the server's indexing queues: `None` if none do, and `Some(0)` if some
    /// do but their number is unknown.
    pub async fn queued_vector_count(&self, tenants: &BTreeSet<Tenant>) -> Result<Option<u64>> {
        let Some(shards) = self.fetch_shard_index_status(tenants).await? else {
            return Ok(self.is_server_still_indexing(tenants).await?.then_some(0));
        };
        let left = IndexingQueueBacklog::default().update_and_count_waiting_vectors(shards);
        Ok((left > 0).then_some(left))
    }

    /// Waits until the server has indexed the vectors of these tenants that are queued now. Returns true if the server
    /// was seen to have an indexing queue. Fails with [`Kind::Exhausted`] if a queue stalls.
    pub async fn wait_for_indexing_queue(&self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        if self.indexes.is_empty() || tenants.is_empty() {
            return Ok(false);
        }
        let began = Instant::now();
        let name = &self.live.name;
        let mut backlog = IndexingQueueBacklog::default();
        let worked = self.live.client.age();
        let mut before = None;
        let mut moved = began;
        let mut said = None::<Instant>;
        let mut was_retried = false;
        loop {
            let retries = self.live.policy.progress.retries();
            let shards = self.fetch_shard_index_status(tenants).await?;
            let has_queue = shards.iter().flatten().any(|it| it.has_queue);
            let are_loaded = shards.iter().flatten().all(ShardIndexes::is_loaded);
            let left = shards.map(|it| backlog.update_and_count_waiting_vectors(it));
            let is_retried = self.live.policy.progress.retries() > retries;
            let is_retried_again = std::mem::replace(&mut was_retried, is_retried) && is_retried;
            // After a restart, a shard reports an empty queue until a request has loaded it. If every request needs a
            // retry, the shards must say themselves that they are loaded.
            if is_retried && !(is_retried_again && are_loaded) {
                self.make_server_load_shards(tenants).await?;
                backlog = IndexingQueueBacklog::default();
                if !is_retried_again {
                    continue;
                }
            } else if left == Some(0)
                || left.is_none() && !self.is_server_still_indexing(tenants).await?
            {
                return Ok(has_queue || said.is_some());
            } else if std::mem::replace(&mut before, left) != left {
                moved = Instant::now();
            }
            let vectors = left.map_or("some vectors".to_owned(), |it| counted(it, "vector"));
            if said.is_none_or(|at| at.elapsed() > PROGRESS_INTERVAL) {
                self.announce_stage(&format!(
                    "wait until the server has indexed {vectors} of `{name}`"
                ));
                said = Some(Instant::now());
            }
            if self.is_retry_time_exceeded(moved)
                && (left.is_some() || began.elapsed() > worked * UNSEEN_QUEUE_PATIENCE_FACTOR)
            {
                let message = format!(
                    "the server does not finish the index of `{name}`: it still has {vectors} in \
                     its queue"
                );
                return Err(Error::new(Kind::Exhausted, message).with_hint(
                    "look at the server's log and memory, or pass a longer --retry-for",
                ));
            }
            self.sleep_unless_stopped(poll_interval(began)).await?;
        }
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

    /// True if more time has passed since `since` than `--retry-for` allows.
    fn is_retry_time_exceeded(&self, since: Instant) -> bool {
        self.live
            .policy
            .patience
            .is_some_and(|patience| since.elapsed() > patience)
    }

    /// Makes the server load the shards of these tenants, by listing one key of each.
    async fn make_server_load_shards(&self, tenants: &BTreeSet<Tenant>) -> Result<()> {
        let list = |tenant| {
            self.live
                .server_handle()
                .first_keys(&self.live.name, tenant, 1)
        };
        map_concurrently(tenants, list).await.map(drop)
    }

    /// Has the server write the index logs of these tenants to their files, so that the indexes survive a crash of the
    /// server. Returns false if the server does not allow that.
    pub async fn flush_indexes(&self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        if self.indexes.is_empty() {
            return Ok(true);
        }
        let shards = self.indexes.shards;
        let flush = |tenant| {
            let flush = move || Box::pin(self.live.client.flush(&self.live.name, tenant, shards));
            self.live.policy.run("flush the indexes", flush)
        };
        let is_refused = map_with_concurrency_limit(self.max_concurrent_tenants(), tenants, flush)
            .await?
            .contains(&false);
        if is_refused {
            self.record_unchecked_part(format!(
                "the indexes were not flushed, which needs writable shards and the permission \
                 delete_data; if the server crashes before the next write, run `{}`",
                PrintedCommand::of(Verb::Check, &self.live.name)
                    .on_server(self.live.client.address())
            ));
        }
        Ok(!is_refused)
    }

    /// True if a crash of the server can lose vectors that its indexing queue has added to an index, although their
    /// batch was flushed.
    pub async fn can_crash_lose_queued_vectors(&self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        if self.indexes.are_flushed_by_queue(&self.live.client) {
            return Ok(false);
        }
        let shards = self.fetch_shard_index_status(tenants).await?;
        Ok(shards.is_none_or(|all| all.iter().any(|it| it.has_queue)))
    }
}
