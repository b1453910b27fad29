//! Finds the stored objects of a live collection that no search finds, and mends them: has the server index them again.
//!
//! A job calls this for the objects that it has written, and `col check` for all objects. Keys are handled in portions,
//! so memory does not depend on their number. Every request is retried on its own. `training` and `training_sink` train
//! the vector compression of a target.

mod confirmation;
mod duplicates;
mod examine;
mod flush;
mod graph;
mod hidden_queue;
mod interrupted;
mod islands;
mod last_objects;
mod queue;
mod queue_wait;
mod rewritten;
mod searches;
mod training;
mod training_sink;
mod traps;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use tokio::sync::Semaphore;

use crate::count::{counted, grouped};
use crate::engine::Permit;
use crate::error::{Error, Result};
use crate::event::{Event, Notice};
use crate::listing::key_merge::KeyStream;
use crate::live::handle::CollectionHandle;
use crate::model::{CollectionName, Definition, Key, Tenant};
use crate::session::Session;
use crate::session::progress_counter::ProgressCounter;
use crate::sync::{Mutex, erased};
use crate::weaviate::{Client, CollectionIndexSettings, Embedding, FlushIds, Index, Reindexer};
pub(crate) use confirmation::OtherWriters;
use hidden_queue::HiddenQueue;
pub(crate) use hidden_queue::SearchWaitEnd;
pub(crate) use interrupted::{
    DOUBTS, has_nudges_to_undo, read_recorded_doubts, reindexer_with_recorded_doubts, undo_nudges,
    warn_of_unindexed_objects,
};
pub(crate) use islands::GraphDoubt;
pub(crate) use queue::NoQueueAnswerCache;
pub(crate) use queue_wait::QueueWait;
pub(crate) use rewritten::RewrittenObjects;
pub(crate) use training::{CompressionTrainer, FillProgress};
pub(crate) use training_sink::{SourceTraining, TrainingDuringWrites, TrainingSink};

/// The maximum number of ids in the filter of one search.
const IDS_PER_SEARCH: usize = crate::weaviate::VectorIndex::IDS_PER_SEARCH;
/// The server's default limit for the results of a search.
const MAX_RESULTS: usize = 10_000;
/// The number of keys that the index check takes from its input and sorts together, before it divides them into pages.
const KEYS_SORTED_AT_ONCE: usize = 4 * IDS_PER_SEARCH;
/// The number of findings at which the index check stops and returns them as one portion, which bounds its memory.
const FINDINGS_PER_PORTION: usize = 10_000;
/// The number of small requests that the index check sends at the same time.
const CONCURRENT_REQUESTS: usize = 8;
/// The number of tenants that are flushed or searched at the same time, if nearly all of them are known to be small.
const SMALL_TENANTS_AT_ONCE: usize = 32;
/// How often an object that searches miss is indexed again before it is reported as a finding.
pub(crate) const MAX_MENDS: usize = 3;
/// The number of consecutive rounds of checking and mending without progress after which the repair of an index gives
/// up. A round makes progress if it has to mend fewer objects than every round before it.
const MAX_ROUNDS_WITHOUT_PROGRESS: usize = 8;
/// The message for an index whose repair was given up, because each round of mending made searches miss other objects.
pub(crate) const UNSTABLE_INDEX_MESSAGE: &str =
    "searches miss other objects after each repair; copy the collection to a new name";

/// The words with which jobs, drills and `col check` report a stored object that an index lacks. This finding counts as
/// damage.
pub(crate) const MISSING_FROM_INDEX: &str = "missing from the index";
/// The words with which jobs, drills and `col check` report an object that an index has, but that its graph does not
/// lead to. This finding does not count as damage.
pub(crate) const UNREACHED_BY_SEARCH: &str = "indexed, but not reached by a search";

/// A message that names duplicate vectors as the reason why searches do not reach some objects. `count` is the number
/// of objects with the same vector.
pub(crate) fn duplicate_vectors_message(count: usize) -> String {
    format!(
        "{} have the same vector, and such duplicates cut other objects off in an HNSW index, \
         whoever writes them; remove the duplicates, or use a flat index",
        counted(count as u64, "object")
    )
}

/// Counts the rounds of checking and mending an index, to decide when to give up.
///
/// Several rounds are needed because each mend may cost another object its place in the index: a graph can cut that
/// object off, and before Weaviate 1.38.2 the update of a multi-vector removes a row of an older one.
#[derive(Default)]
pub(crate) struct RepairRounds {
    /// The lowest number of objects that any round has had to mend.
    fewest: Option<u64>,
    /// The number of rounds since one had to mend fewer objects than all before it.
    idle: usize,
    /// The number of rounds that have ended.
    ended: usize,
}

impl RepairRounds {
    /// Tells a user with `-v` that a round has ended, how many objects it has `mended`, and how many are `left` that searches
    /// still miss. A first round that finds every object is the usual case, and is not shown.
    pub fn show(&mut self, session: &Session, name: &CollectionName, mended: u64, left: u64) {
        self.ended += 1;
        let found = match mended + left {
            0 if self.ended == 1 => return,
            0 => "no object missed".to_owned(),
            missed => format!(
                "{} missed, {} still missed after the repair",
                counted(missed, "object"),
                grouped(left)
            ),
        };
        let text = format!("round {} of the search in `{name}`: {found}", self.ended);
        session.reporter.notice(Notice::Detail(&text));
    }

    /// Records a round that has mended this many objects, and returns true if another round of checking and mending is
    /// worthwhile.
    pub fn record_round_and_should_continue(&mut self, mended: u64) -> bool {
        self.idle += 1;
        if self.fewest.is_none_or(|fewest| mended < fewest) {
            self.fewest = Some(mended);
            self.idle = 0;
        }
        self.idle < MAX_ROUNDS_WITHOUT_PROGRESS
    }
}

/// A stored object that a search does not find.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Miss {
    pub key: Key,
    pub index: Index,
    /// True if the index has the object, but its graph does not lead to it. False if the object is missing from the
    /// index.
    pub is_cut_off: bool,
    /// For an object that its graph does not lead to, the size of a large group of equal vectors in that graph, which
    /// is the likely cause. Otherwise, or without such a group, 0.
    pub duplicates: usize,
    /// The update time of the object, in Unix milliseconds by the server's clock.
    updated: i64,
}

impl Miss {
    /// True if it is worthwhile to write the missed object more than once. The first rewrite repairs what a crash has
    /// left, but in a graph with many duplicates a further one would only cut off this or another object.
    pub fn is_worth_rewriting_again(&self) -> bool {
        self.duplicates == 0
    }
}

/// The keys of the objects that searches have missed, sorted and without repeats.
pub(crate) fn keys_of_misses(misses: &[Miss]) -> Vec<Key> {
    Vec::from_iter(BTreeSet::from_iter(misses.iter().map(|it| it.key.clone())))
}

/// What the index check has found in one portion of the objects: those that searches miss, and those that are not
/// stored.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// The objects that a search has missed once. A second search has not confirmed them yet.
    pub misses: Vec<Miss>,
    /// The keys that were to be checked, but for which the collection stores no object.
    pub absent: Vec<Key>,
    /// The keys of all objects that share a page with an object that searches miss. They were probably written together
    /// with it.
    pub around: Vec<Key>,
    /// The vector indexes, each with a number of objects that have no such vector. An index may occur several times.
    without_vector: Vec<(Index, u64)>,
}

/// A callback that receives each sorted group of keys whose objects were all found by searches. Once a group has a
/// missed or absent object, the callback is not called again until the next portion of findings begins. Once a graph is
/// seen to be split, it is never called again.
pub(crate) type OnFound<'a> = &'a mut (dyn FnMut(&[Key]) -> Result<()> + Send);

/// What an index check was unable to verify, as sentences for the user.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct CheckGaps {
    /// Sentences about what was not checked because of limits of the method, of the API key's permissions, or of the
    /// known node addresses.
    pub notes: BTreeSet<String>,
    /// Sentences about searches that the server refuses for this API key or over this protocol.
    pub refusals: BTreeSet<String>,
    /// Sentences about searches that keep failing, as they would for an application.
    pub failures: BTreeSet<String>,
}

impl CheckGaps {
    pub fn merge(&mut self, other: CheckGaps) {
        self.notes.extend(other.notes);
        self.refusals.extend(other.refusals);
        self.failures.extend(other.failures);
    }
}

/// Why the index check flushes and searches more tenants at a time than usual.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SmallTenants {
    /// They are a window (a group of activated tenants) that has more tenants than usual.
    Activated,
    /// Their server has a long round trip. Few objects may still be large, so no more tenants than usual are read at a
    /// time.
    Remote,
}

/// Checks that searches find the stored objects of one collection, and has missed objects indexed again. The tenants of
/// all checked objects must be active.
pub(crate) struct IndexCheck<'a> {
    session: &'a Session,
    pub live: CollectionHandle,
    indexes: CollectionIndexSettings,
    /// The most results that a search may ask for. It is lowered when the server refuses a search as too large.
    limit: AtomicUsize,
    /// For each of the tenants that were examined last and each index, a vector to search it with (a probe).
    probes: Mutex<BTreeMap<(Tenant, Index), Embedding>>,
    /// For each of the tenants that were examined last, what its graph indexes lead to.
    reached: Mutex<BTreeMap<Tenant, graph::Reached>>,
    /// The tenants with a small graph that leads to different objects from different vectors.
    split: Mutex<BTreeSet<Tenant>>,
    pub graph_doubt: GraphDoubt,
    /// True if a job has flushed the indexes after each batch, so that a graph needs no check for islands.
    pub are_batches_flushed: bool,
    /// The written ids by which a flush reaches the shards of each tenant.
    pub flush_ids: Arc<FlushIds>,
    /// The tenants whose last flush was refused.
    unflushed: Mutex<BTreeSet<Tenant>>,
    /// The tenants in which objects were indexed again.
    repaired: Mutex<BTreeSet<Tenant>>,
    /// Counts the objects that the check has indexed again, if a job reports them.
    pub rewritten: Option<Arc<RewrittenObjects>>,
    /// For each vector index, the number of checked objects that have no such vector.
    without_vector: Mutex<BTreeMap<Index, u64>>,
    /// The cached answer to whether the server has no indexing queue. Several checks of one collection may share the
    /// cache, so that only the first asks the server.
    pub no_queue: NoQueueAnswerCache,
    pub hidden_queue: HiddenQueue,
    /// Set while nearly all tenants that the check works on are known to be small, so that it takes more at a time.
    pub small_tenants: Option<SmallTenants>,
    /// The turns to read whole objects, for [`SmallTenants::Remote`].
    object_reads: Semaphore,
    /// The pairs of server address and index for which searches are refused or keep failing, and are no longer tried.
    given_up: Mutex<BTreeSet<(String, Index)>>,
    /// For each tenant and index, the cached size of its largest group of equal vectors; 0 if that group is harmless.
    duplicates: Mutex<BTreeMap<(Tenant, Index), usize>>,
    gaps: Mutex<CheckGaps>,
    /// The graphs that get no check for islands, by the reason.
    unchecked_graphs: Mutex<BTreeMap<String, BTreeSet<Index>>>,
    checked: AtomicU64,
    /// The number of objects that the progress display shows as checked, and their total if it is known.
    shown: Mutex<(u64, Option<u64>)>,
    /// True while the index check is the last stage that was announced to the user, so that it need not be announced
    /// again.
    is_announced: AtomicBool,
    /// True while the display shows the progress of another stage, which runs at the same time.
    is_hidden: AtomicBool,
    /// True if objects were written since the last search, so that the next search must wait for the indexes to settle.
    is_unsettled: AtomicBool,
}

impl<'a> IndexCheck<'a> {
    /// Prepares the check of a collection's indexes. `definition` must be the schema that the server has now.
    pub fn new(session: &'a Session, client: Arc<Client>, definition: Definition) -> Result<Self> {
        let mut live = CollectionHandle::new(session, &client, &definition.name()?, &definition);
        live.policy = live.policy.apart();
        Ok(IndexCheck {
            indexes: CollectionIndexSettings::of(&definition)?,
            limit: AtomicUsize::new(MAX_RESULTS),
            reached: Mutex::default(),
            split: Mutex::default(),
            graph_doubt: GraphDoubt::Unknown,
            are_batches_flushed: false,
            flush_ids: Arc::default(),
            unflushed: Mutex::default(),
            repaired: Mutex::default(),
            rewritten: None,
            without_vector: Mutex::default(),
            probes: Mutex::default(),
            no_queue: NoQueueAnswerCache::default(),
            hidden_queue: HiddenQueue::default(),
            small_tenants: None,
            object_reads: Semaphore::new(CONCURRENT_REQUESTS),
            given_up: Mutex::default(),
            gaps: Mutex::default(),
            unchecked_graphs: Mutex::default(),
            duplicates: Mutex::default(),
            checked: AtomicU64::new(0),
            shown: Mutex::default(),
            is_announced: AtomicBool::new(false),
            is_hidden: AtomicBool::new(false),
            is_unsettled: AtomicBool::new(false),
            session,
            live,
        })
    }

    /// The number of keys that the index check has taken from its input so far.
    pub fn checked_key_count(&self) -> u64 {
        self.checked.load(Ordering::Relaxed)
    }

    /// For each vector index, the number of objects without such a vector that were checked since the last call.
    pub fn take_counts_without_vector(&self) -> BTreeMap<Index, u64> {
        std::mem::take(&mut self.without_vector.lock())
    }

    /// The tenants in which objects were indexed again since the last call.
    pub fn take_repaired_tenants(&self) -> BTreeSet<Tenant> {
        std::mem::take(&mut self.repaired.lock())
    }

    /// Makes the progress display of the index check continue from `done` of `total` objects.
    pub fn set_displayed_progress(&self, done: u64, total: Option<u64>) {
        *self.shown.lock() = (done, total);
    }

    /// Stops or resumes the display of the index check's progress.
    pub fn set_progress_hidden(&self, is_hidden: bool) {
        self.is_hidden.store(is_hidden, Ordering::Relaxed);
    }

    /// What the index check has been unable to verify so far, as sentences for the user.
    pub fn describe_unchecked_parts(&self) -> CheckGaps {
        let mut gaps = self.gaps.lock().clone();
        gaps.notes.extend(self.describe_unchecked_graphs());
        gaps.notes.extend(self.describe_refused_flushes());
        if self.checked_key_count() > 0 && self.has_unchecked_replicas() {
            let note = "the indexes of the replicas were not checked one by one; \
                `elysiactl col check` does that with a --node-url for each node";
            gaps.notes.insert(note.to_owned());
        }
        gaps
    }

    /// True if the collection has more replicas than the check has node addresses. The index of a replica may then lack
    /// objects without any search of this check showing it.
    pub fn has_unchecked_replicas(&self) -> bool {
        self.live
            .client
            .indexes()
            .has_unsearchable_replicas(&self.live.name)
    }

    /// The clients through which each search is sent, so that it reaches as many replicas as possible.
    fn search_clients(&self) -> Vec<&Client> {
        let indexes = self.live.client.indexes();
        indexes.replica_search_clients(&self.live.name)
    }

    /// Adds a sentence for the user about something that the index check could not verify.
    pub fn record_unchecked_part(&self, sentence: String) {
        self.gaps.lock().notes.insert(sentence);
    }

    /// Makes the index check announce itself again when it continues. Call this after another stage was announced to
    /// the user.
    pub fn mark_stage_as_unannounced(&self) {
        self.is_announced.store(false, Ordering::Relaxed);
    }

    /// Announces to the user what is being done now, as a new stage.
    pub fn announce_stage(&self, doing: &str) {
        self.mark_stage_as_unannounced();
        self.session.reporter.event(&Event::Stage { doing });
    }

    /// Starts the progress counter of an activity with `total` items that interrupts the index check. The check
    /// announces itself again afterwards.
    fn start_progress_counter(&self, doing: &str, total: usize) -> ProgressCounter<'a> {
        if total > 0 {
            self.mark_stage_as_unannounced();
        }
        ProgressCounter::start(self.session, doing, total)
    }

    /// Takes keys from the stream `keys`, in any order, and searches for their objects until enough missed or absent
    /// objects are found to fill one portion, or the stream ends. Returns those findings, or `None` once the stream has
    /// ended and nothing was found.
    pub async fn find_next_missed_objects(
        &self,
        keys: &mut impl KeyStream<Error = Error>,
        on_found: OnFound<'_>,
    ) -> Result<Option<Findings>> {
        let mut found = Findings::default();
        while found.around.len().max(found.misses.len()) + found.absent.len() < FINDINGS_PER_PORTION
        {
            let mut some = BTreeSet::new();
            while some.len() < KEYS_SORTED_AT_ONCE
                && let Some((key, _)) = keys.next().await?
            {
                some.insert(key);
            }
            if some.is_empty() {
                let is_clean = found.misses.is_empty() && found.absent.is_empty();
                return Ok((!is_clean).then_some(found));
            }

            self.checked.fetch_add(some.len() as u64, Ordering::Relaxed);
            let is_shown = !self.is_hidden.load(Ordering::Relaxed);
            if is_shown && !self.is_announced.load(Ordering::Relaxed) {
                self.announce_stage(&format!(
                    "check that searches find the objects of `{}`",
                    self.live.name
                ));
                self.is_announced.store(true, Ordering::Relaxed);
                let (done, total) = *self.shown.lock();
                self.session.reporter.notice(Notice::Counted(done, total));
            }

            let some = Vec::from_iter(some);
            let before = (found.misses.len(), found.absent.len(), found.around.len());
            let split = self.split_tenant_count();
            self.collect_search_misses(&some, false, &mut found).await?;
            // Only in a graph that is known to be split is every object searched for by its own vector.
            if self.split_tenant_count() > split {
                found.misses.truncate(before.0);
                found.absent.truncate(before.1);
                found.around.truncate(before.2);
                found.without_vector.clear();
                self.collect_search_misses(&some, false, &mut found).await?;
            }

            for (index, count) in found.without_vector.drain(..) {
                *self.without_vector.lock().entry(index).or_default() += count;
            }
            // A later attempt would not know that a graph is split, so it must not skip these objects.
            if found.misses.is_empty() && found.absent.is_empty() && self.split_tenant_count() == 0
            {
                on_found(&some)?;
            }

            let (objects, total) = {
                let mut shown = self.shown.lock();
                shown.0 += some.len() as u64;
                *shown
            };
            if is_shown {
                self.session
                    .reporter
                    .event(&Event::Compared { objects, total });
            }
        }
        Ok(Some(found))
    }

    /// Has the objects of confirmed misses indexed again, several times if necessary, and returns those that searches
    /// still miss. `is_first` is true unless an earlier round has mended the tenant.
    pub async fn reindex_until_found(
        &self,
        reindexer: &Reindexer,
        mut misses: Vec<Miss>,
        is_first: bool,
    ) -> Result<Vec<Miss>> {
        let mut left = Vec::new();
        for attempt in 0..MAX_MENDS {
            if attempt > 0 || !is_first {
                left.extend(misses.extract_if(.., |it| !it.is_worth_rewriting_again()));
            }
            let keys = keys_of_misses(&misses);
            if self
                .reindex_objects_without_checking(reindexer, &keys)
                .await?
                == 0
            {
                break;
            }
            misses = self.search_again_after_indexing(&keys).await?;
        }
        misses.append(&mut left);
        misses.sort();
        misses.dedup_by(|one, two| (&one.key, &one.index) == (&two.key, &two.index));
        Ok(misses)
    }

    /// Has the server index these objects again, without checking whether searches then find them. Returns the number
    /// of objects for which that was possible.
    pub async fn reindex_objects_without_checking(
        &self,
        reindexer: &Reindexer,
        keys: &[Key],
    ) -> Result<usize> {
        let mut done = Vec::new();
        let retries = self.live.policy.progress.retries();
        let outcome = self.reindex_in_batches(reindexer, keys, &mut done).await;
        self.hidden_queue.remember_reindexed(&done, retries);
        self.flush_ids.remember(&done, self.indexes.shards);
        self.repaired
            .lock()
            .extend(done.iter().map(|key| key.tenant.clone()));
        if let Some(rewritten) = self.rewritten.as_ref()
            && !done.is_empty()
        {
            rewritten.add(&self.session.state, &done)?;
        }
        outcome.map(|()| done.len())
    }

    /// Adds each object that the server has indexed again to `done`, also if a later batch fails.
    async fn reindex_in_batches(
        &self,
        reindexer: &Reindexer,
        keys: &[Key],
        done: &mut Vec<Key>,
    ) -> Result<()> {
        let doing = format!("index objects of `{}` again", self.live.name);
        if !keys.is_empty() {
            self.delay_next_search();
            self.announce_stage(&doing);
        }
        let mut counter = self.start_progress_counter(&doing, keys.len());
        for some in keys.chunks(self.reindex_batch_size()) {
            self.session.stop.check()?;
            let _permit = self.wait_for_write_permit(some).await?;
            let stuck = self.live.policy.run("index objects again", || {
                Box::pin(reindexer.reindex_objects(some))
            });
            let stuck = stuck.await?;
            done.extend(some.iter().filter(|key| !stuck.contains(key)).cloned());
            counter.add_done(some.len());
        }
        Ok(())
    }

    /// Has the server index again the objects with these keys, whose writes were interrupted. Afterwards those writes
    /// are no longer doubts (writes with an unknown outcome).
    pub async fn repair_interrupted_writes(
        &self,
        reindexer: &Reindexer,
        keys: &[Key],
    ) -> Result<()> {
        let mut counter = self.start_progress_counter("repair interrupted writes", keys.len());
        for some in keys.chunks(self.reindex_batch_size()) {
            self.session.stop.check()?;
            let _permit = self.wait_for_write_permit(some).await?;
            self.live
                .policy
                .run("index objects again", || {
                    reindexer.repair_interrupted_writes(some)
                })
                .await?;
            counter.add_done(some.len());
        }
        Ok(())
    }

    /// The number of objects that are indexed again in one step, within the limit of `--rate`.
    fn reindex_batch_size(&self) -> usize {
        Reindexer::OBJECTS_PER_CALL.min(self.live.rate.max_objects_per_request())
    }

    /// Waits until `--rate` allows these objects to be written again, and returns the permit for the write.
    async fn wait_for_write_permit(&self, keys: &[Key]) -> Result<Permit<'_>> {
        let rate = &self.live.rate;
        rate.acquire_write_permit(
            rate.estimate_size_of_objects(keys.len()),
            &self.live.policy.stop,
        )
        .await
    }

    /// Notes that objects were written, so that the next search waits until the indexes show the lasting effect of the
    /// writes.
    pub fn delay_next_search(&self) {
        self.is_unsettled.store(true, Ordering::Relaxed);
    }

    /// Waits until the indexes show the lasting effect of the writes, if objects were written since the last search.
    async fn wait_after_recent_writes(&self) -> Result<()> {
        let time = self.indexes.stale_geo_results_duration(&self.live.client);
        if self.is_unsettled.swap(false, Ordering::Relaxed) && !time.is_zero() {
            self.sleep_unless_stopped(time).await?;
        }
        Ok(())
    }

    /// The number of tenants that the index check flushes or searches at the same time. It is higher if the tenants are
    /// known to be small.
    fn max_concurrent_tenants(&self) -> usize {
        if self.small_tenants.is_some() {
            SMALL_TENANTS_AT_ONCE
        } else {
            CONCURRENT_REQUESTS
        }
    }

    /// Like [`map_with_concurrency_limit`], with an item for each tenant. More calls than usual to a remote server are a
    /// group, which gives way if it meets trouble.
    fn map_tenants_concurrently<'i, T, R, F>(
        &'i self,
        most: usize,
        items: impl IntoIterator<Item = &'i T>,
        call: impl Fn(&'i T) -> F + Send + Sync + 'i,
    ) -> BoxFuture<'i, Result<Vec<R>>>
    where
        T: Sync + 'i,
        R: Send + 'i,
        F: Future<Output = Result<R>> + Send + 'i,
    {
        if self.small_tenants == Some(SmallTenants::Remote) {
            let client = &self.live.client;
            client.run_as_group(CONCURRENT_REQUESTS, most, items, call)
        } else {
            erased(map_with_concurrency_limit(most, items, call))
        }
    }

    /// Sleeps for `time`. Fails if the job is stopped first.
    pub async fn sleep_unless_stopped(&self, time: Duration) -> Result<()> {
        self.session.sleep_unless_stopped(time).await
    }
}

/// Runs `call` for each item, a few calls at the same time, and returns the results in the order of the items.
fn map_concurrently<'i, T: 'i, R, F: Future<Output = Result<R>>>(
    items: impl IntoIterator<Item = &'i T>,
    call: impl Fn(&'i T) -> F,
) -> ConcurrentCalls<F, R> {
    map_with_concurrency_limit(CONCURRENT_REQUESTS, items, call)
}

/// Like [`map_concurrently`], with at most `most` calls at the same time.
fn map_with_concurrency_limit<'i, T: 'i, R, F: Future<Output = Result<R>>>(
    most: usize,
    items: impl IntoIterator<Item = &'i T>,
    call: impl Fn(&'i T) -> F,
) -> ConcurrentCalls<F, R> {
    use futures_util::{StreamExt, TryStreamExt, stream};
    let calls: Vec<F> = items.into_iter().map(call).collect();
    stream::iter(calls).buffered(most).try_collect()
}

/// A future that runs several calls concurrently, and collects their results in order.
type ConcurrentCalls<F, R> = futures_util::stream::TryCollect<
    futures_util::stream::Buffered<futures_util::stream::Iter<std::vec::IntoIter<F>>>,
    Vec<R>,
>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_go_on_while_fewer_objects_need_mending() {
        let mut rounds = RepairRounds::default();
        assert!(
            (5..50)
                .rev()
                .all(|mended| rounds.record_round_and_should_continue(mended))
        );
        let idle = (0..100)
            .take_while(|_| rounds.record_round_and_should_continue(5))
            .count();
        assert_eq!(idle, MAX_ROUNDS_WITHOUT_PROGRESS - 1);
    }
}
