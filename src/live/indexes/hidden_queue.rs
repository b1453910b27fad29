//! Waits for an indexing queue that the API key may not see, by searching for the objects that may be in it.
//!
//! A search cannot tell a queued object from one that the index has lost. So a wait is patient only for objects that
//! cannot be lost. For the others it lasts while searches find more of them. Their repair then queues them again, and
//! the wait after a repair is patient. No wait is endless for a few objects, because an index may refuse them.

use std::collections::{BTreeSet, VecDeque};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::error::Result;
use crate::listing::versions::Versions;
use crate::live::indexes::examine::split_into_search_pages;
use crate::live::indexes::{FINDINGS_PER_PORTION, IndexCheck, QueueWait};
use crate::model::{Key, Tenant};
use crate::sync::Mutex;
use crate::weaviate::{Index, Reindexer, VectorIndex};

/// How long searches may find no further object, before a wait for objects that may be lost or unreachable ends.
const STANDSTILL: Duration = Duration::from_secs(10);
/// The greatest number of missed objects of one page for which a patient wait may give up.
const MAX_REFUSED_BY_INDEX: usize = 16;
/// How long a patient wait lasts for so few objects if `--retry-for` sets no limit.
const WAIT_FOR_FEW: Duration = Duration::from_mins(15);
/// How often an object is indexed again to see whether the server queues it. On a slow connection, the queue may be
/// faster than the search.
const MAX_QUEUE_PROBES: usize = 3;

/// What an index check knows about an indexing queue that the API key may not see.
#[derive(Default)]
pub(crate) struct HiddenQueue {
    /// True if the user does not want to wait for the queue.
    pub is_ignored: bool,
    /// True if the server has refused the last question about its queues.
    pub(super) is_hidden: AtomicBool,
    /// True once the server was seen to index objects after it had acknowledged them.
    pub(super) was_noticed: AtomicBool,
    /// True once a patient wait has given up on a few objects. Later waits for so few are short.
    has_given_up: AtomicBool,
    /// The last objects that were indexed again and not awaited yet, each with the job's number of retries before that.
    reindexed: Mutex<VecDeque<(Key, u64)>>,
}

impl HiddenQueue {
    /// True if only searches can show when the queue has passed, and the job waits for that.
    pub fn needs_searches(&self) -> bool {
        !self.is_ignored && self.is_hidden.load(Ordering::Relaxed)
    }

    /// True if a wait has given up on objects that no interruption can have taken out of an index.
    pub fn has_given_up(&self) -> bool {
        self.has_given_up.load(Ordering::Relaxed)
    }

    /// Remembers objects that were indexed again, for the next wait. The job had made this many `retries` before.
    pub(super) fn remember_reindexed(&self, keys: &[Key], retries: u64) {
        let mut all = self.reindexed.lock();
        all.extend(keys.iter().map(|key| (key.clone(), retries)));
        let excess = all.len().saturating_sub(FINDINGS_PER_PORTION);
        all.drain(..excess);
    }
}

/// The objects that a wait searches for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Awaited {
    /// Objects that the job has written, and that nothing can have taken out of an index.
    Written,
    /// Objects that were indexed again, perhaps because a graph does not lead to them.
    Reindexed,
    /// Objects that an index may have lost.
    Doubtful,
}

/// What one poll has missed of the objects that it has searched for.
#[derive(Clone, Copy)]
struct Poll {
    searched: usize,
    missed: usize,
    /// True if an index lacks an object for certain. The searches of some indexes also miss unreachable objects.
    is_certain: bool,
}

impl Awaited {
    /// True if only a queue explains what a `poll` has missed in a tenant with this many `shards`.
    fn must_be_queued(self, poll: Poll, shards: usize) -> bool {
        // The queue of a single shard holds back all of its share.
        let are_many = poll.missed.saturating_mul(4).saturating_mul(shards) > poll.searched;
        match self {
            Awaited::Written => poll.is_certain || are_many,
            Awaited::Reindexed => poll.is_certain,
            Awaited::Doubtful => false,
        }
    }
}

/// How a wait by searches has ended.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum SearchWaitEnd {
    FoundAtOnce,
    FoundLater,
    /// Searches still miss objects, which may be lost or unreachable.
    Standstill,
}

impl IndexCheck<'_> {
    /// Waits until searches find the last `written` objects of these tenants. `may_have_gaps` is true if an index may
    /// have lost some of them. Fails if the queue stalls.
    pub async fn wait_for_last_objects(
        &self,
        written: &Versions,
        tenants: &BTreeSet<Tenant>,
        may_have_gaps: bool,
    ) -> Result<SearchWaitEnd> {
        let retries = self.live.policy.progress.retries();
        let keys = Box::pin(self.find_last_objects(written, tenants)).await?;
        let awaited = if may_have_gaps {
            Awaited::Doubtful
        } else {
            Awaited::Written
        };
        Box::pin(self.wait_by_searches(&keys, awaited, retries)).await
    }

    /// Waits while searches find more of the objects with these sorted `keys`, if the queue is hidden.
    pub async fn wait_for_doubtful_objects(&self, keys: &[Key]) -> Result<()> {
        if self.hidden_queue.needs_searches() {
            Box::pin(self.wait_by_searches(keys, Awaited::Doubtful, 0)).await?;
        }
        Ok(())
    }

    /// Waits until searches find the objects of these tenants that were indexed again, if the queue is hidden. Returns
    /// true if it had to wait.
    pub(super) async fn wait_for_reindexed_objects(
        &self,
        tenants: &BTreeSet<Tenant>,
    ) -> Result<bool> {
        let mut keys = BTreeSet::new();
        let mut retries = u64::MAX;
        self.hidden_queue.reindexed.lock().retain(|(key, before)| {
            let is_awaited = tenants.contains(&key.tenant);
            if is_awaited {
                keys.insert(key.clone());
                retries = retries.min(*before);
            }
            !is_awaited
        });
        if !self.hidden_queue.needs_searches() {
            return Ok(false);
        }
        let keys = Vec::from_iter(keys);
        let end = Box::pin(self.wait_by_searches(&keys, Awaited::Reindexed, retries)).await?;
        Ok(end != SearchWaitEnd::FoundAtOnce)
    }

    /// True if a wait has shown that the server has an indexing queue.
    pub fn has_noticed_queue(&self) -> bool {
        self.hidden_queue.was_noticed.load(Ordering::Relaxed)
    }

    /// Has one object indexed again, and returns true if a search misses it right afterwards. Only a server with an
    /// indexing queue does that.
    pub async fn probe_for_queue(&self, reindexer: &Reindexer, key: &Key) -> Result<bool> {
        let keys = std::slice::from_ref(key);
        for _ in 0..MAX_QUEUE_PROBES {
            if self
                .reindex_objects_without_checking(reindexer, keys)
                .await?
                == 0
            {
                break;
            }
            if !self.find_unindexed_objects(keys).await?.is_empty() {
                self.hidden_queue.was_noticed.store(true, Ordering::Relaxed);
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Searches for the objects with these sorted `keys` until all are found, or those that need not be queued stand
    /// still. They are doubtful once the job has made more than this many `retries`, because the server may have crashed.
    async fn wait_by_searches(
        &self,
        keys: &[Key],
        awaited: Awaited,
        retries: u64,
    ) -> Result<SearchWaitEnd> {
        let policy = &self.live.policy;
        let standstill = policy.patience.map_or(STANDSTILL, |it| it.min(STANDSTILL));
        let shards = self.indexes.shards.max(1) as usize;
        let tenants = BTreeSet::new();
        let mut wait = QueueWait::new(self, &tenants);
        let mut end = SearchWaitEnd::FoundAtOnce;

        for page in split_into_search_pages(keys) {
            let mut open = page.to_vec();
            let mut missed_before = None;
            loop {
                let began = Instant::now();
                let misses = self.find_unindexed_objects(&open).await?;
                if missed_before.is_some_and(|it| misses.len() < it) {
                    self.hidden_queue.was_noticed.store(true, Ordering::Relaxed);
                }
                if missed_before.replace(misses.len()) != Some(misses.len()) {
                    wait.note_progress();
                }
                open.retain(|key| misses.iter().any(|(missed, _)| missed == key));
                if open.is_empty() {
                    break;
                }

                let poll = Poll {
                    searched: page.len(),
                    missed: open.len(),
                    is_certain: misses.iter().any(|(_, it)| self.looks_up_ids(it)),
                };
                let is_queued =
                    policy.progress.retries() <= retries && awaited.must_be_queued(poll, shards);
                // The searches must leave the server time for its queue.
                self.sleep_unless_stopped(began.elapsed()).await?;

                let queue = &self.hidden_queue;
                let are_few = poll.missed <= MAX_REFUSED_BY_INDEX;
                let waited = wait.time_without_progress();
                if (!is_queued || are_few && queue.has_given_up()) && waited >= standstill {
                    return Ok(SearchWaitEnd::Standstill);
                }
                if is_queued && are_few && waited >= policy.patience.unwrap_or(WAIT_FOR_FEW) {
                    queue.has_given_up.store(true, Ordering::Relaxed);
                    return Ok(SearchWaitEnd::Standstill);
                }
                end = SearchWaitEnd::FoundLater;
                wait.pause().await?;
            }
        }
        Ok(end)
    }

    /// True if the searches of this index find every object that it has, even one that its graph does not lead to.
    fn looks_up_ids(&self, index: &Index) -> bool {
        let is_named = |it: &&VectorIndex| matches!(index, Index::Vector(name) if *name == it.name);
        let mut vectors = self.indexes.vectors.iter().filter(is_named);
        vectors.any(VectorIndex::one_search_checks_page)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wait_is_patient_only_for_objects_that_can_be_neither_lost_nor_unreachable() {
        for (awaited, missed, is_certain, shards, is_patient) in [
            (Awaited::Written, 1, true, 1, true),
            (Awaited::Written, 25, false, 1, false),
            (Awaited::Written, 26, false, 1, true),
            (Awaited::Written, 12, false, 8, true),
            (Awaited::Reindexed, 1, true, 1, true),
            (Awaited::Reindexed, 100, false, 1, false),
            (Awaited::Doubtful, 100, true, 1, false),
        ] {
            let poll = Poll {
                searched: 100,
                missed,
                is_certain,
            };
            let found = awaited.must_be_queued(poll, shards);
            assert_eq!(found, is_patient, "{awaited:?} {missed} {shards}");
        }
    }
}
