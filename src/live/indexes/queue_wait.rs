//! Decides when the server has indexed the vectors that were in its queues at the start of a wait.
//!
//! A shard takes vectors from its queue only once they fill a file of 10 MiB, or after a tenth of a second without a
//! write (Weaviate 1.39). So the queue of a healthy server can stand still for a long time while applications write. A
//! wait fails if it stands still for longer than `--retry-for`.
//!
//! Only this module decides that an indexing queue has stalled, and that one which the API key sees has passed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::live::indexes::IndexCheck;
use crate::live::indexes::queue::poll_interval;
use crate::model::Tenant;
use crate::weaviate::ShardIndexes;

/// The time between two progress messages while the job waits for the server's indexing queue.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// The factor that delays giving up on an indexing queue whose length the API key may not see. Such a queue counts as
/// stalled only once the wait has lasted this many times as long as the attempt had run before the wait.
const UNSEEN_QUEUE_PATIENCE_FACTOR: u32 = 100;
/// The time without progress after which an indexing queue counts as standing still.
const STANDSTILL: Duration = Duration::from_secs(3);
/// The time after which the user is told about a queue that only grows.
const ADVICE_AFTER: Duration = Duration::from_secs(30);
const PAUSE_WRITERS: &str = "the server postpones its indexing queue while writes keep arriving, so \
    pause the writing applications for a few seconds while the command waits";

/// Tracks how many of the vectors that were in the server's indexing queues at the start are still waiting, by node and
/// shard. Applications may keep a queue from ever being empty, but the server works it off in order, by at least as
/// much as it shrinks.
#[derive(Default)]
struct IndexingQueueBacklog {
    queues: BTreeMap<(String, String), ShardQueue>,
    /// True once a queue was longer than at the poll before, which shows that somebody writes.
    has_grown: bool,
}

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
            let queue = self.queues.entry((shard.node, shard.name));
            let queue = queue.or_insert(ShardQueue {
                length,
                ours: length,
            });
            let ours = queue
                .ours
                .saturating_sub(queue.length.saturating_sub(length));
            self.has_grown |= length > queue.length;
            *queue = ShardQueue { length, ours };
            left += ours;
        }
        left
    }
}

impl IndexCheck<'_> {
    /// Waits until the server has indexed the vectors of these tenants that are queued now. Returns true if the server
    /// was seen to have an indexing queue. Fails if a queue stalls. Of a hidden queue, it awaits only the objects that
    /// this check has had indexed again.
    pub async fn wait_for_indexing_queue(&self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        let has_queue = QueueWait::new(self, tenants).until_indexed().await?;
        Ok(self.wait_for_reindexed_objects(tenants).await? || has_queue)
    }
}

/// One wait for the vectors of some tenants that are in the server's indexing queues at its first poll.
pub(crate) struct QueueWait<'a> {
    check: &'a IndexCheck<'a>,
    tenants: &'a BTreeSet<Tenant>,
    backlog: IndexingQueueBacklog,
    began: Instant,
    /// How long the attempt had run before the wait.
    worked: Duration,
    /// The number of vectors that may still be waiting; `None` if the API key may not see that.
    left: Option<u64>,
    /// When `left` last changed.
    moved: Instant,
    /// When the user was last told about the wait.
    announced: Option<Instant>,
    was_last_poll_retried: bool,
    has_seen_queue: bool,
    has_advised: bool,
}

impl<'a> QueueWait<'a> {
    pub fn new(check: &'a IndexCheck<'a>, tenants: &'a BTreeSet<Tenant>) -> Self {
        QueueWait {
            backlog: IndexingQueueBacklog::default(),
            began: Instant::now(),
            worked: check.live.client.age(),
            left: None,
            moved: Instant::now(),
            announced: None,
            was_last_poll_retried: false,
            has_seen_queue: false,
            has_advised: false,
            check,
            tenants,
        }
    }

    /// Waits until the vectors are indexed. Returns true if the server was seen to have an indexing queue.
    async fn until_indexed(mut self) -> Result<bool> {
        while !self.poll().await? {
            self.pause().await?;
        }
        Ok(self.has_seen_queue || self.announced.is_some())
    }

    /// Waits while the queue makes progress. Returns true once the vectors are indexed, and false if the queue stands
    /// still. A further call continues the wait, and is more patient the longer the wait has lasted.
    pub async fn while_queue_moves(&mut self) -> Result<bool> {
        let called = Instant::now();
        let patience = STANDSTILL.max(self.began.elapsed() / 8);
        while !self.poll().await? {
            if self.moved.max(called).elapsed() > patience {
                return Ok(false);
            }
            self.pause().await?;
        }
        self.check.note_if_queue_is_hidden();
        Ok(true)
    }

    /// Records that searches have shown the queue to move.
    pub(super) fn note_progress(&mut self) {
        self.moved = Instant::now();
    }

    pub(super) fn time_without_progress(&self) -> Duration {
        self.moved.elapsed()
    }

    /// Asks the server about its queues. Returns true if the vectors are indexed.
    async fn poll(&mut self) -> Result<bool> {
        let check = self.check;
        if check.indexes.is_empty() || self.tenants.is_empty() {
            return Ok(true);
        }
        loop {
            let retries = check.live.policy.progress.retries();
            let shards = check.fetch_shard_index_status(self.tenants).await?;
            self.has_seen_queue = shards.iter().flatten().any(|it| it.has_queue);
            let are_loaded = shards.iter().flatten().all(ShardIndexes::is_loaded);
            let is_retried = check.live.policy.progress.retries() > retries;
            let was_retried = std::mem::replace(&mut self.was_last_poll_retried, is_retried);
            // After a restart, a shard reports an empty queue until a request has loaded it. If every request needs a
            // retry, the shards must say themselves that they are loaded.
            if is_retried && !(was_retried && are_loaded) {
                check.make_server_load_shards(self.tenants).await?;
                self.backlog = IndexingQueueBacklog::default();
                if was_retried {
                    let lengths = shards.iter().flatten().map(|it| it.vector_queue_length);
                    self.left.get_or_insert(lengths.sum());
                    return Ok(false);
                }
                continue;
            }
            let left = shards.map(|it| self.backlog.update_and_count_waiting_vectors(it));
            if std::mem::replace(&mut self.left, left) != left {
                self.moved = Instant::now();
            }
            return match left {
                Some(left) => Ok(left == 0),
                None => Ok(!check.is_server_still_indexing(self.tenants).await?),
            };
        }
    }

    /// Tells the user about the wait, and sleeps until the next poll. Fails with [`Kind::Exhausted`] if the queue has
    /// stalled.
    pub(super) async fn pause(&mut self) -> Result<()> {
        let check = self.check;
        let name = &check.live.name;
        let vectors = self
            .left
            .map_or("some vectors".to_owned(), |it| counted(it, "vector"));
        if self
            .announced
            .is_none_or(|at| at.elapsed() > PROGRESS_INTERVAL)
        {
            check.announce_stage(&format!(
                "wait until the server has indexed {vectors} of `{name}`"
            ));
            self.announced = Some(Instant::now());
        }
        if self.backlog.has_grown && self.moved.elapsed() > ADVICE_AFTER && !self.has_advised {
            check.session.emit_note(PAUSE_WRITERS);
            self.has_advised = true;
        }
        if !self.has_stalled() {
            return check.sleep_unless_stopped(poll_interval(self.began)).await;
        }
        let message = format!(
            "the server does not finish the index of `{name}`: it still has {vectors} in its queue"
        );
        let mut hint =
            "look at the server's log and memory, or pass a longer --retry-for".to_owned();
        if self.backlog.has_grown {
            hint = format!("{PAUSE_WRITERS}; if that does not help, {hint}");
        }
        Err(Error::new(Kind::Exhausted, message).with_hint(hint))
    }

    /// True if the queue has stood still for longer than `--retry-for` allows.
    fn has_stalled(&self) -> bool {
        let patience = self.check.live.policy.patience;
        patience.is_some_and(|it| self.moved.elapsed() > it)
            && (self.left.is_some()
                || self.began.elapsed() > self.worked * UNSEEN_QUEUE_PATIENCE_FACTOR)
    }
}
