//! Objects that the target already has: equal ones are not written again, and the user's policy decides about the others.
//!
//! Before a batch is written, the existing objects with its keys are read. Times do not count. A batch that is repeated
//! after a crash finds its own objects: they are equal, or lack the references that a later pass writes.

mod ages;
mod lookup;

use std::collections::HashSet;
use std::sync::Arc;

use crate::commands::listing::versions::{Version, Versions};
use crate::commands::receiver::contents::Match;
use crate::commands::receiver::{Rules, Target, Wording};
use crate::commands::session::notes;
use crate::count::{counted, grouped};
use crate::error::{Error, Kind, Result};
use crate::job::{ConflictPolicy, Conflicts, Job, Lane, Member, Receipt, TenantTally};
use crate::model::{CollectionName, Key, Tenant};
use crate::pipe::{Appetite, Applied, Mask, Masked, Page, Reject, Sink};
use crate::weaviate::CollectionSink;
use ages::Ages;
pub(in crate::commands) use lookup::ExistingObjects;
use lookup::Pair;

/// The reason for an object that an interrupted job may have left. The policy forbids completing it.
const LACKS_REFERENCES: &str =
    "it exists without some of its references, and --on-conflict does not allow adding them";

/// The target of a job. Without a resolver, which a new collection does not need, it is an ordinary sink.
pub(in crate::commands) struct ConflictSink {
    sink: CollectionSink,
    resolver: Option<Resolver>,
    stored: Option<Versions>,
}

impl ConflictSink {
    /// Overwrites no object that was updated after this time, in Unix milliseconds by the server's clock.
    pub fn sparing_updated_since(mut self, until: Option<i64>) -> Self {
        if let Some(resolver) = &mut self.resolver {
            resolver.updated_until = until;
        }
        self
    }

    /// Adds the keys of the accepted objects to this file.
    pub fn listing_in(self, stored: Versions) -> Self {
        let stored = Some(stored);
        ConflictSink { stored, ..self }
    }
}

/// A batch whose existing objects are looked up before it is written.
pub(in crate::commands) struct ConflictBatch {
    lane: Lane,
    keys: Vec<Key>,
    pages: Vec<Page>,
    /// The objects to write; with a resolver, `None` until the conflicts are known.
    batch: Option<<CollectionSink as Sink>::Batch>,
    found: BatchConflicts,
}

/// What a batch found in the target.
#[derive(Default)]
struct BatchConflicts {
    conflicts: Conflicts,
    /// Objects that are not written.
    unsent: HashSet<Key>,
    /// Those among them whose references are not written either.
    left: Vec<Key>,
    /// Those among them that an interrupted or failed write may have stored without indexing them.
    doubted: Vec<Key>,
    /// Those among them that are reported.
    rejects: Vec<Reject>,
    /// The objects that are not written, for each tenant. A batch may hold a key twice.
    tenants: Vec<TenantTally>,
}

impl Target<'_> {
    /// Adds the policy for existing objects to a sink.
    pub fn resolving(
        &self,
        sink: CollectionSink,
        existing: ExistingObjects,
    ) -> Result<ConflictSink> {
        let rules = self.rules;
        let began = notes::began(&self.folder.state()?)?;
        let is_by_age = rules.merge && rules.on_conflict == ConflictPolicy::Newer;
        let ages = is_by_age.then(|| Ages::open(&self.session.state, &self.name));
        let resolver = rules.merge.then_some(Resolver {
            ages: ages.transpose()?,
            rules,
            existing,
            began,
            updated_until: None,
            failed_since: rules.retried_since.filter(|_| self.has_replicas()),
        });
        Ok(ConflictSink {
            sink,
            resolver,
            stored: None,
        })
    }
}

/// Decides what happens to existing objects.
struct Resolver {
    rules: Rules,
    existing: ExistingObjects,
    /// With `--on-conflict newer`.
    ages: Option<Ages>,
    /// The start of the job in Unix milliseconds. It has not written older objects.
    began: i64,
    /// The start of the job whose rejects are sent again, if it may have left holes in replicas that no check sees.
    failed_since: Option<i64>,
    /// Objects that were updated later are kept.
    updated_until: Option<i64>,
}

/// What happens to an existing object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Decision {
    /// It is equal; nothing is written.
    Leave,
    /// It counts as written by this job; only its references are written.
    Adopt,
    /// It is overwritten, for which only its references must be written.
    Complete,
    Overwrite,
    Keep,
    /// It is kept and reported.
    Reject,
}

impl Resolver {
    async fn resolve(&self, pages: &[Page], is_repeated: bool) -> Result<BatchConflicts> {
        let mut found = BatchConflicts::default();
        let (pairs, new) = self.existing.pairs_and_new(pages).await?;
        let mut written = Vec::from_iter(&new);
        let originals = match &self.ages {
            Some(ages) => ages.of(&Vec::from_iter(
                pairs.iter().map(|it| (&it.key, &it.theirs)),
            ))?,
            None => vec![None; pairs.len()],
        };
        for (pair, original) in pairs.iter().zip(originals) {
            let updated = original.unwrap_or(pair.theirs.times.updated);
            let decision = self.decide(pair, updated, is_repeated)?;
            let is_renewed = decision == Decision::Leave
                && original.is_some_and(|it| it < pair.ours.times.updated);
            if is_renewed || matches!(decision, Decision::Overwrite | Decision::Complete) {
                written.push((&pair.key, &pair.ours));
            }
            let since = self.failed_since.or(is_repeated.then_some(self.began));
            let may_be_ours = since.is_some_and(|since| pair.theirs.times.updated >= since);
            if may_be_ours && matches!(decision, Decision::Leave | Decision::Adopt) {
                found.doubted.push(pair.key.clone());
            }
            found.add(pair.key.clone(), decision);
        }
        if let Some(ages) = &self.ages {
            ages.record(&written)?;
        }
        Ok(found)
    }

    /// An application has last `updated` the existing object at this time.
    fn decide(&self, pair: &Pair, updated: i64, is_repeated: bool) -> Result<Decision> {
        let Pair { key, ours, theirs } = pair;
        let (found, retried_since) = (ours.compare(theirs), self.rules.retried_since);
        let is_lacking = found == Match::LacksReferences;
        if found == Match::Equal {
            return Ok(Decision::Leave);
        }
        // The earlier job may have written a part of a list.
        let is_retried = retried_since.is_some() && ours.equals_without_references(theirs);
        if is_retried || is_lacking && is_repeated {
            return Ok(Decision::Adopt);
        }
        let keeps = match self.rules.on_conflict {
            // Another program has written it since.
            _ if retried_since.is_some_and(|since| theirs.times.updated >= since) => true,
            ConflictPolicy::Overwrite => {
                !is_lacking && self.updated_until.is_some_and(|until| updated > until)
            }
            ConflictPolicy::Skip => true,
            ConflictPolicy::Newer => ours.times.updated <= updated,
            ConflictPolicy::Fail => {
                return Err(refuse_conflict(&self.existing.name, self.rules.words, key));
            }
        };
        Ok(match (keeps, is_lacking) {
            (true, true) => Decision::Reject,
            (true, false) => Decision::Keep,
            (false, true) => Decision::Complete,
            (false, false) => Decision::Overwrite,
        })
    }
}

impl BatchConflicts {
    fn add(&mut self, key: Key, decision: Decision) {
        match decision {
            Decision::Leave | Decision::Adopt => self.conflicts.equal += 1,
            Decision::Complete | Decision::Overwrite => self.conflicts.overwritten += 1,
            Decision::Keep => self.conflicts.kept += 1,
            Decision::Reject => self.rejects.push(Reject {
                key: key.clone(),
                reason: LACKS_REFERENCES.to_owned(),
            }),
        }
        if matches!(decision, Decision::Leave | Decision::Keep) {
            self.left.push(key.clone());
        }
        if decision != Decision::Overwrite {
            self.unsent.insert(key);
        }
    }
}

/// The error for an existing object that differs, with `--on-conflict fail`.
pub(in crate::commands) fn refuse_conflict(
    name: &CollectionName,
    words: Wording,
    key: &Key,
) -> Error {
    Error::new(
        Kind::TargetRefused,
        format!(
            "existing object {key} in collection `{name}` differs from {}",
            words.origin
        ),
    )
    .with_hint("choose with --on-conflict what happens to such objects: overwrite, skip or newer")
}

/// The same error for the number of such objects.
pub(in crate::commands) fn refuse_conflicts(
    name: &CollectionName,
    words: Wording,
    count: u64,
) -> Error {
    Error::new(
        Kind::TargetRefused,
        format!(
            "collection `{name}` and {} differ in {}",
            words.origin,
            counted(count, "existing object")
        ),
    )
    .with_hint("choose with --on-conflict what happens to such objects: overwrite, skip or newer")
}

/// What happens to existing objects, for a plan without a comparison.
pub(in crate::commands) fn conflicts_by(policy: ConflictPolicy) -> &'static str {
    match policy {
        ConflictPolicy::Overwrite => "existing objects with the same id are overwritten",
        ConflictPolicy::Skip => "existing objects are kept",
        ConflictPolicy::Newer => "existing objects are overwritten unless they are newer",
        ConflictPolicy::Fail => "an existing object that differs stops the job",
    }
}

/// What happens to those that differ, for a plan with their number.
pub(in crate::commands) fn fate_of_conflicts(policy: ConflictPolicy) -> &'static str {
    match policy {
        ConflictPolicy::Overwrite => " (overwritten)",
        ConflictPolicy::Skip => " (kept)",
        ConflictPolicy::Newer => " (overwritten unless newer)",
        ConflictPolicy::Fail => "",
    }
}

/// The existing objects that a job found in one of its collections.
#[derive(Clone, Copy, Debug, Default)]
pub(in crate::commands) struct FoundConflicts {
    equal: u64,
    overwritten: u64,
    /// They differ and were not changed.
    pub kept: u64,
}

impl FoundConflicts {
    pub fn of(job: &Job, member: Member) -> Self {
        let is_its = |receipt: &&Receipt| {
            let lane = job.lane(receipt.lane);
            lane.is_some_and(|lane| lane.member == member)
        };
        let mut found = FoundConflicts::default();
        for receipt in job.receipts.iter().filter(is_its) {
            found.equal += u64::from(receipt.conflicts.equal);
            found.overwritten += u64::from(receipt.conflicts.overwritten);
            found.kept += u64::from(receipt.conflicts.kept);
        }
        found
    }

    /// Their numbers; `None` if there were none.
    pub fn sentence(&self) -> Option<String> {
        (self.equal + self.overwritten + self.kept > 0).then(|| {
            format!(
                "existing objects: {} equal (not written again), {} overwritten, {} kept",
                grouped(self.equal),
                grouped(self.overwritten),
                grouped(self.kept)
            )
        })
    }
}

impl Sink for ConflictSink {
    type Batch = ConflictBatch;
    const NEEDS_INTENT: bool = CollectionSink::NEEDS_INTENT;
    const WORKERS: u32 = CollectionSink::WORKERS;
    const MAX_PAGE_OBJECTS: u32 = CollectionSink::MAX_PAGE_OBJECTS;
    const PAGES_PER_LANE: usize = CollectionSink::PAGES_PER_LANE;

    fn begin(&self, lane: &Lane) -> ConflictBatch {
        ConflictBatch {
            lane: lane.clone(),
            keys: Vec::new(),
            pages: Vec::new(),
            batch: self.resolver.is_none().then(|| self.sink.begin(lane)),
            found: BatchConflicts::default(),
        }
    }

    fn append(&self, batch: &mut ConflictBatch, page: &Page) -> Result<Appetite> {
        batch.keys.extend_from_slice(&page.keys);
        match &mut batch.batch {
            Some(batch) => self.sink.append(batch, page),
            None => {
                batch.pages.push(page.clone());
                Ok(Appetite::Full)
            }
        }
    }

    async fn apply(&self, batch: &mut ConflictBatch) -> Result<Applied> {
        if let (Some(resolver), None) = (&self.resolver, &batch.batch) {
            let is_repeated = batch.lane.intent.is_some();
            batch.found = resolver.resolve(&batch.pages, is_repeated).await?;
            let mut sent = self.sink.begin(&batch.lane);
            let unsent = Arc::new(batch.found.unsent.clone());
            let keys = batch.pages.iter().flat_map(|page| &page.keys);
            for key in keys.filter(|key| unsent.contains(key)) {
                count(&mut batch.found.tenants, &key.tenant, 1);
            }
            for page in batch.pages.drain(..) {
                let objects = Arc::new(Masked(page.objects, Without(unsent.clone())));
                self.sink.append(&mut sent, &Page { objects, ..page })?;
            }
            sent.doubt(batch.found.doubted.drain(..));
            batch.batch = Some(sent);
        }
        let Some(sent) = &mut batch.batch else {
            return Err(Error::new(Kind::Failed, "a batch was not prepared"));
        };
        let mut applied = self.sink.apply(sent).await?;
        let unsent = &batch.found.tenants;
        if self.sink.is_counting_tenants() {
            for tally in unsent {
                count(&mut applied.receipt.tenants, &tally.tenant, tally.count);
            }
        }
        let unsent = unsent.iter().map(|tally| tally.count).sum::<u64>() as u32;
        applied.receipt.count += unsent;
        let rejected = batch.found.rejects.len() as u32;
        applied.receipt.accepted += unsent - rejected;
        applied.receipt.rejected += rejected;
        applied.rejects.extend_from_slice(&batch.found.rejects);
        applied.receipt.conflicts = batch.found.conflicts;
        applied.left.clone_from(&batch.found.left);
        if let Some(stored) = &self.stored {
            let rejected: HashSet<&Key> = applied.rejects.iter().map(|it| &it.key).collect();
            batch.keys.retain(|key| !rejected.contains(key));
            stored.set(&batch.keys, Version::Uncertain)?;
        }
        Ok(applied)
    }

    fn done(batch: &ConflictBatch) -> usize {
        batch.batch.as_ref().map_or(0, CollectionSink::done)
    }

    fn barrier(&self) -> Result<()> {
        self.sink.barrier()
    }
}

fn count(tallies: &mut Vec<TenantTally>, tenant: &Tenant, objects: u64) {
    match tallies.iter_mut().find(|tally| tally.tenant == *tenant) {
        Some(tally) => tally.count += objects,
        None => tallies.push(TenantTally {
            tenant: tenant.clone(),
            count: objects,
            digest: [0; 32],
            vectors: None,
        }),
    }
}

/// Hides objects that are not written.
struct Without(Arc<HashSet<Key>>);

impl Mask for Without {
    fn shows(&self, _: usize, key: &Key) -> bool {
        !self.0.contains(key)
    }
}
