//! Finds the stored objects of a live collection that no search finds, and mends them.
//!
//! A job calls this for what it has written, and `col check` for everything. Keys are handled in portions, so memory
//! does not depend on their number. Every request is retried on its own.

mod duplicates;
mod examine;
mod graph;
mod interrupted;
mod queue;
mod searches;
mod training;
mod training_sink;

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::commands::listing::key_merge::KeyStream;
use crate::commands::live::handle::Handle;
use crate::commands::session::Session;
use crate::commands::session::counter::Counter;
use crate::count::counted;
use crate::engine::Permit;
use crate::error::{Error, Result};
use crate::event::{Event, Notice};
use crate::model::{Definition, Key, ObjectId, Tenant};
use crate::sync::Mutex;
use crate::weaviate::{Client, Embedding, Index, Indexes, Mender};
pub(crate) use interrupted::{has_nudges, mender_of, put_back, warn_of_holes};
pub(crate) use training::{Filled, Trainer};
pub(crate) use training_sink::{EarlyTraining, SourceTraining, TrainingSink};

/// The maximum number of ids in one search.
const PAGE: usize = 1_000;
/// The server's default limit for the results of a search.
const MAX_RESULTS: usize = 10_000;
/// The number of keys that are sorted into pages together.
const SORTED: usize = 4 * PAGE;
/// A portion ends once it has this many findings.
const PORTION: usize = 10_000;
/// The number of small requests at the same time.
const AT_ONCE: usize = 8;
/// How often an object is mended before it is reported.
pub(crate) const MAX_MENDS: usize = 3;
/// How often all objects are checked again although no fewer are mended than before.
const IDLE_ROUNDS: usize = 8;
/// The finding after these rounds.
pub(crate) const UNSTABLE: &str =
    "searches miss other objects after each repair; copy the collection to a new name";

/// The two findings, as jobs, drills and `col check` call them. Only the first is damage.
pub(crate) const MISSING: &str = "missing from the index";
pub(crate) const UNREACHED: &str = "indexed, but not reached by a search";

/// Names the cause of [`UNREACHED`] objects, of which [`Miss::duplicates`] is `count`.
pub(crate) fn blame_duplicates(count: usize) -> String {
    format!(
        "{} have the same vector, and such duplicates cut other objects off in an HNSW index, whoever writes them; remove the duplicates, or use a flat index",
        counted(count as u64, "object")
    )
}

/// Counts the rounds of checking and mending. Each mend may cost another object its place in the index: a graph can cut
/// it off, and before Weaviate 1.38.2 the update of a multi-vector removes a row of an older one.
#[derive(Default)]
pub(crate) struct Rounds {
    fewest: Option<u64>,
    idle: usize,
}

impl Rounds {
    /// True if another round is worth it after one that has mended this many objects.
    pub fn converge(&mut self, mended: u64) -> bool {
        self.idle += 1;
        if self.fewest.is_none_or(|fewest| mended < fewest) {
            (self.fewest, self.idle) = (Some(mended), 0);
        }
        self.idle < IDLE_ROUNDS
    }
}

/// A stored object that a search does not find.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Miss {
    pub key: Key,
    pub index: Index,
    /// True if it is [`UNREACHED`]: the index has the object, and its graph does not lead to it. Otherwise it is [`MISSING`].
    pub is_cut_off: bool,
    /// If it is cut off: the size of a large group of equal vectors in its graph, or 0.
    pub duplicates: usize,
    /// The update time of the object, in Unix milliseconds by the server's clock.
    updated: i64,
}

impl Miss {
    /// False if another rewrite would only cut off this or another object. The first one repairs what a crash has left.
    pub fn is_worth_repeating(&self) -> bool {
        self.duplicates == 0
    }
}

/// The objects of these misses, sorted, each once.
pub(crate) fn keys_of(misses: &[Miss]) -> Vec<Key> {
    Vec::from_iter(BTreeSet::from_iter(misses.iter().map(|it| it.key.clone())))
}

/// What is wrong with a portion of the objects.
#[derive(Debug, Default)]
pub(crate) struct Findings {
    /// Not confirmed yet.
    pub misses: Vec<Miss>,
    /// The objects that are not stored.
    pub absent: Vec<Key>,
    /// All objects of the pages with a miss. They were probably written together.
    pub around: Vec<Key>,
}

/// Receives the keys, sorted, of a step in which searches have found every object, until the first step that has a finding.
pub(crate) type OnFound<'a> = &'a mut (dyn FnMut(&[Key]) -> Result<()> + Send);

/// What a check could not show, one sentence each.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Gaps {
    /// Limits of the method, of the key or of the addresses.
    pub notes: BTreeSet<String>,
    /// The server answers no searches for this key or over this protocol.
    pub refusals: BTreeSet<String>,
    /// Searches that fail, as they would for an application.
    pub failures: BTreeSet<String>,
}

impl Gaps {
    pub fn add(&mut self, other: Gaps) {
        self.notes.extend(other.notes);
        self.refusals.extend(other.refusals);
        self.failures.extend(other.failures);
    }
}

/// Checks the indexes of one collection. The tenants of all keys must be active.
pub(crate) struct IndexCheck<'a> {
    session: &'a Session,
    pub live: Handle,
    indexes: Indexes,
    /// The most results that a search may ask for.
    limit: AtomicUsize,
    /// For each index, a vector that fits it in the tenant that was examined last.
    probes: Mutex<BTreeMap<Index, (Tenant, Embedding)>>,
    /// What the small graphs of that tenant lead to.
    reached: Mutex<Option<(Tenant, Vec<HashSet<ObjectId>>)>>,
    /// The addresses that cannot search an index.
    given_up: Mutex<BTreeSet<(String, Index)>>,
    /// The results of [`IndexCheck::duplicates`].
    duplicates: Mutex<BTreeMap<(Tenant, Index), usize>>,
    gaps: Mutex<Gaps>,
    checked: AtomicU64,
    /// The objects that the progress shows as done, and as their total.
    shown: Mutex<(u64, Option<u64>)>,
    /// True while the check is the last thing that was announced.
    is_announced: AtomicBool,
    /// True if objects were written since the last search.
    is_unsettled: AtomicBool,
}

impl<'a> IndexCheck<'a> {
    /// `definition` is the one that the server has now.
    pub fn new(session: &'a Session, client: Arc<Client>, definition: Definition) -> Result<Self> {
        let mut live = Handle::new(session, &client, &definition.name()?, &definition);
        live.policy = live.policy.apart();
        Ok(IndexCheck {
            indexes: Indexes::of(&definition)?,
            limit: AtomicUsize::new(MAX_RESULTS),
            reached: Mutex::default(),
            probes: Mutex::default(),
            given_up: Mutex::default(),
            gaps: Mutex::default(),
            duplicates: Mutex::default(),
            checked: AtomicU64::new(0),
            shown: Mutex::default(),
            is_announced: AtomicBool::new(false),
            is_unsettled: AtomicBool::new(false),
            session,
            live,
        })
    }

    /// The number of keys that [`IndexCheck::next`] has taken.
    pub fn checked(&self) -> u64 {
        self.checked.load(Ordering::Relaxed)
    }

    /// Makes the progress continue from `done` of `total` objects.
    pub fn show_from(&self, done: u64, total: Option<u64>) {
        *self.shown.lock() = (done, total);
    }

    pub fn gaps(&self) -> Gaps {
        let mut gaps = self.gaps.lock().clone();
        if self.checked() > 0 && self.has_unseen_replicas() {
            let note = "the indexes of the replicas were not checked one by one; `elysiactl col check` does that with a --node-url for each node";
            gaps.notes.insert(note.to_owned());
        }
        gaps
    }

    /// True if a replica may have holes that no search of this check can see.
    pub fn has_unseen_replicas(&self) -> bool {
        let nodes = self.live.client.searchers(&self.live.name).len() - 1;
        let replication = self.live.client.replication(&self.live.name);
        replication.is_some_and(|it| nodes < it.factor)
    }

    pub fn note(&self, sentence: String) {
        self.gaps.lock().notes.insert(sentence);
    }

    /// Call this after another stage was announced.
    pub fn announce_again(&self) {
        self.is_announced.store(false, Ordering::Relaxed);
    }

    fn say(&self, doing: &str) {
        self.announce_again();
        self.session.reporter.event(&Event::Stage { doing });
    }

    /// Starts an activity that interrupts the check.
    fn count(&self, doing: &str, total: usize) -> Counter<'a> {
        if total > 0 {
            self.announce_again();
        }
        Counter::start(self.session, doing, total)
    }

    /// Examines the next keys, which may come in any order, until it has a portion of findings. `None` at their end.
    pub async fn next(
        &self,
        keys: &mut impl KeyStream<Error = Error>,
        on_found: OnFound<'_>,
    ) -> Result<Option<Findings>> {
        let mut found = Findings::default();
        while found.around.len().max(found.misses.len()) + found.absent.len() < PORTION {
            let mut some = BTreeSet::new();
            while some.len() < SORTED
                && let Some((key, _)) = keys.next().await?
            {
                some.insert(key);
            }
            if some.is_empty() {
                let is_clean = found.misses.is_empty() && found.absent.is_empty();
                return Ok((!is_clean).then_some(found));
            }
            self.checked.fetch_add(some.len() as u64, Ordering::Relaxed);
            if !self.is_announced.load(Ordering::Relaxed) {
                self.say(&format!(
                    "check that searches find the objects of `{}`",
                    self.live.name
                ));
                self.is_announced.store(true, Ordering::Relaxed);
                let (done, total) = *self.shown.lock();
                self.session.reporter.notice(Notice::Counted(done, total));
            }
            let some = Vec::from_iter(some);
            self.examine(&some, false, &mut found).await?;
            if found.misses.is_empty() && found.absent.is_empty() {
                on_found(&some)?;
            }
            let (objects, total) = {
                let mut shown = self.shown.lock();
                shown.0 += some.len() as u64;
                *shown
            };
            self.session
                .reporter
                .event(&Event::Compared { objects, total });
        }
        Ok(Some(found))
    }

    /// Searches for these objects, which must be sorted, after the server has indexed what it had queued.
    pub async fn look_again(&self, keys: &[Key]) -> Result<Vec<Miss>> {
        let (mut found, tenants) = (Findings::default(), keys.iter().map(|it| it.tenant.clone()));
        self.wait_for_queue(&tenants.collect()).await?;
        Box::pin(self.examine(keys, true, &mut found)).await?;
        found.misses.sort();
        Ok(found.misses)
    }

    /// The misses that a second look shows for the same version of the object, sorted. Another program's batch is stored
    /// before it is indexed; so an object counts only once it is older than `grace`, or has been watched for that long.
    pub async fn confirm(&self, mut misses: Vec<Miss>, grace: Duration) -> Result<Vec<Miss>> {
        let (began, mut confirmed) = (Instant::now(), Vec::new());
        while !misses.is_empty() {
            let mut old = i64::MAX;
            let is_last = began.elapsed() >= grace;
            if !is_last {
                let now = self.live.server().server_time();
                old = now.await?.unwrap_or(0) - grace.as_millis() as i64;
            }
            misses.sort();
            let again = self.look_again(&keys_of(&misses)).await?.into_iter();
            let is_sure = |it: &Miss| it.updated < old && misses.binary_search(it).is_ok();
            let (sure, open): (Vec<Miss>, Vec<Miss>) = again.partition(is_sure);
            confirmed.extend(sure);
            misses = if is_last { Vec::new() } else { open };
            if !misses.is_empty() {
                self.pause(began.elapsed().min(grace.saturating_sub(began.elapsed())))
                    .await?;
            }
        }
        confirmed.sort();
        confirmed.dedup();
        Ok(confirmed)
    }

    /// Mends confirmed misses, and returns those that stay. `is_first` unless an earlier round has mended the tenant.
    pub async fn mend(
        &self,
        mender: &Mender,
        mut misses: Vec<Miss>,
        is_first: bool,
    ) -> Result<Vec<Miss>> {
        let mut left = Vec::new();
        for attempt in 0..MAX_MENDS {
            if attempt > 0 || !is_first {
                left.extend(misses.extract_if(.., |it| !it.is_worth_repeating()));
            }
            let keys = keys_of(&misses);
            if self.index_again(mender, &keys).await? == 0 {
                break;
            }
            misses = self.look_again(&keys).await?;
        }
        misses.append(&mut left);
        misses.sort();
        misses.dedup_by(|one, two| (&one.key, &one.index) == (&two.key, &two.index));
        Ok(misses)
    }

    /// Has these objects indexed again, without a look at the result. Returns for how many that was possible.
    pub async fn index_again(&self, mender: &Mender, keys: &[Key]) -> Result<usize> {
        let (mut done, doing) = (0, format!("index objects of `{}` again", self.live.name));
        if !keys.is_empty() {
            self.note_writes();
            self.say(&doing);
        }
        let mut counter = self.count(&doing, keys.len());
        for some in keys.chunks(self.mended_at_once()) {
            self.session.stop.check()?;
            let _permit = self.before_mending(some).await?;
            let stuck = self
                .live
                .policy
                .run("index objects again", || Box::pin(mender.mend(some)));
            done += some.len() - stuck.await?.len();
            counter.add(some.len());
        }
        Ok(done)
    }

    /// Finishes what interrupted writes have left of these objects.
    pub async fn resolve(&self, mender: &Mender, keys: &[Key]) -> Result<()> {
        let mut counter = self.count("repair interrupted writes", keys.len());
        for some in keys.chunks(self.mended_at_once()) {
            self.session.stop.check()?;
            let _permit = self.before_mending(some).await?;
            self.live
                .policy
                .run("index objects again", || mender.resolve(some))
                .await?;
            counter.add(some.len());
        }
        Ok(())
    }

    fn mended_at_once(&self) -> usize {
        Mender::AT_ONCE.min(self.live.rate.most_objects())
    }

    /// Waits until the rate allows to write these objects again.
    async fn before_mending(&self, keys: &[Key]) -> Result<Permit<'_>> {
        let rate = &self.live.rate;
        rate.before_write(rate.estimate(keys.len()), &self.live.policy.stop)
            .await
    }

    /// Makes the next search wait until it shows the lasting effect of the writes so far.
    pub fn note_writes(&self) {
        self.is_unsettled.store(true, Ordering::Relaxed);
    }

    async fn let_settle(&self) -> Result<()> {
        let time = self.indexes.settling_time(&self.live.client);
        if self.is_unsettled.swap(false, Ordering::Relaxed) && !time.is_zero() {
            self.pause(time).await?;
        }
        Ok(())
    }

    async fn pause(&self, time: Duration) -> Result<()> {
        let pause = async {
            tokio::time::sleep(time).await;
            Ok(())
        };
        self.session.stop.cuts_short(pause).await
    }
}

/// The results of a call for each item, in order. A few calls run at the same time.
fn for_each<'i, T: 'i, R, F: Future<Output = Result<R>>>(
    items: impl IntoIterator<Item = &'i T>,
    call: impl Fn(&'i T) -> F,
) -> Calls<F, R> {
    use futures_util::{StreamExt, TryStreamExt, stream};
    let calls: Vec<F> = items.into_iter().map(call).collect();
    stream::iter(calls).buffered(AT_ONCE).try_collect()
}

type Calls<F, R> = futures_util::stream::TryCollect<
    futures_util::stream::Buffered<futures_util::stream::Iter<std::vec::IntoIter<F>>>,
    Vec<R>,
>;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_go_on_while_fewer_objects_need_mending() {
        let mut rounds = Rounds::default();
        assert!((5..50).rev().all(|mended| rounds.converge(mended)));
        let idle = (0..100).take_while(|_| rounds.converge(5)).count();
        assert_eq!(idle, IDLE_ROUNDS - 1);
    }
}
