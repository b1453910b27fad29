//! Waits for the work that a server does after it has acknowledged the objects: its queue and its logs.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use crate::commands::live::indexes::{IndexCheck, for_each};
use crate::count::counted;
use crate::error::{Error, Kind, Reaction, Result};
use crate::model::Tenant;
use crate::weaviate::ShardIndexes;

/// The time between two lines of progress.
const PROGRESS: Duration = Duration::from_secs(10);
/// A queue of unknown length counts as stalled only after this many times the duration of the run so far.
const BLIND_PATIENCE: u32 = 100;

/// The time until the next question: short at first, for a move that has blocked writes.
pub(super) fn interval(began: Instant) -> Duration {
    (began.elapsed() / 4).clamp(Duration::from_millis(20), Duration::from_secs(2))
}

/// What is left of the vectors that some queues held at the start. Applications may keep a queue from ever being empty,
/// but it is worked off in order, by at least as much as it shrinks.
#[derive(Default)]
struct Backlog(BTreeMap<(String, String), Queue>);

#[derive(Clone, Copy)]
struct Queue {
    length: u64,
    ours: u64,
}

impl Backlog {
    fn left_after(&mut self, shards: Vec<ShardIndexes>) -> u64 {
        let mut left = 0;
        for shard in shards {
            let length = shard.vector_queue_length;
            let queue = self.0.entry((shard.node, shard.name));
            let queue = queue.or_insert(Queue {
                length,
                ours: length,
            });
            let ours = queue
                .ours
                .saturating_sub(queue.length.saturating_sub(length));
            *queue = Queue { length, ours };
            left += ours;
        }
        left
    }
}

impl IndexCheck<'_> {
    /// The replicas of the shards of these tenants; `None` if the key may not see them.
    async fn shards(&self, tenants: &BTreeSet<Tenant>) -> Result<Option<Vec<ShardIndexes>>> {
        let shards = self.live.server().shard_indexes(&self.live.name).await?;
        let is_wanted = |it: &ShardIndexes| {
            tenants.contains(&Tenant::NONE) || tenants.contains(&Tenant::named(&it.name))
        };
        Ok(shards.map(|all| all.into_iter().filter(is_wanted).collect()))
    }

    /// For a key that may not see the length of a queue.
    async fn is_indexing(&self) -> Result<bool> {
        match self.live.server().is_indexing(&self.live.name).await {
            Err(error) if error.reaction() == Reaction::Forbidden => {
                let note = "not checked whether the server still builds the index: the key lacks the permission read_nodes";
                self.note(note.to_owned());
                Ok(false)
            }
            answer => answer,
        }
    }

    /// How many vectors of these tenants wait for their index: `None` if none do, and 0 if their number is unknown.
    pub async fn queued(&self, tenants: &BTreeSet<Tenant>) -> Result<Option<u64>> {
        let Some(shards) = self.shards(tenants).await? else {
            return Ok(self.is_indexing().await?.then_some(0));
        };
        let left = Backlog::default().left_after(shards);
        Ok((left > 0).then_some(left))
    }

    /// Returns once the vectors that are queued now are in their indexes. Fails with [`Kind::Exhausted`] if a queue stalls.
    /// True if the server was seen to have a queue.
    pub async fn wait_for_queue(&self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        if self.indexes.is_empty() || tenants.is_empty() {
            return Ok(false);
        }
        let (began, name, mut backlog) = (Instant::now(), &self.live.name, Backlog::default());
        let worked = self.live.client.age();
        let (mut before, mut moved, mut said) = (None, began, None::<Instant>);
        loop {
            let retries = self.live.policy.progress.retries();
            let shards = self.shards(tenants).await?;
            let has_queue = shards.iter().flatten().any(|it| it.has_queue);
            let left = shards.map(|it| backlog.left_after(it));
            if self.live.policy.progress.retries() > retries {
                // After a restart, a shard reports an empty queue until a request has loaded it.
                self.load(tenants).await?;
                backlog = Backlog::default();
                continue;
            }
            if left == Some(0) || left.is_none() && !self.is_indexing().await? {
                return Ok(has_queue || said.is_some());
            }
            if std::mem::replace(&mut before, left) != left {
                moved = Instant::now();
            }
            let vectors = left.map_or("some vectors".to_owned(), |it| counted(it, "vector"));
            if said.is_none_or(|at| at.elapsed() > PROGRESS) {
                self.say(&format!(
                    "wait until the server has indexed {vectors} of `{name}`"
                ));
                said = Some(Instant::now());
            }
            if self.is_overdue(moved)
                && (left.is_some() || began.elapsed() > worked * BLIND_PATIENCE)
            {
                let message = format!(
                    "the server does not finish the index of `{name}`: it still has {vectors} in its queue"
                );
                return Err(Error::new(Kind::Exhausted, message).with_hint(
                    "look at the server's log and memory, or pass a longer --retry-for",
                ));
            }
            self.pause(interval(began)).await?;
        }
    }

    /// Like [`IndexCheck::flush`], before and after the queue: the server does not flush what that adds to a flat index.
    pub async fn drain_queue(&self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        let is_flushed = self.flush(tenants).await?;
        if self.wait_for_queue(tenants).await? {
            return self.flush(tenants).await;
        }
        Ok(is_flushed)
    }

    fn is_overdue(&self, since: Instant) -> bool {
        self.live
            .policy
            .patience
            .is_some_and(|patience| since.elapsed() > patience)
    }

    async fn load(&self, tenants: &BTreeSet<Tenant>) -> Result<()> {
        let list = |tenant| self.live.server().first_keys(&self.live.name, tenant, 1);
        for_each(tenants, list).await.map(drop)
    }

    /// Makes what the indexes of these tenants have survive a crash of the server. False if the server does not allow it.
    pub async fn flush(&self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        if self.indexes.is_empty() {
            return Ok(true);
        }
        let shards = self.indexes.shards;
        let flush = |tenant| {
            let flush = move || Box::pin(self.live.client.flush(&self.live.name, tenant, shards));
            self.live.policy.run("flush the indexes", flush)
        };
        let is_refused = for_each(tenants, flush).await?.contains(&false);
        if is_refused {
            self.note(format!(
                "the indexes were not flushed, which needs writable shards and the permission delete_data; if the server crashes before the next write, run `elysiactl col check {}`",
                self.live.name
            ));
        }
        Ok(!is_refused)
    }

    /// True if a crash can take vectors out of an index although their batch was flushed.
    pub async fn has_unsafe_queue(&self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        if self.indexes.are_flushed_by_queue(&self.live.client) {
            return Ok(false);
        }
        let shards = self.shards(tenants).await?;
        Ok(shards.is_none_or(|all| all.iter().any(|it| it.has_queue)))
    }
}
