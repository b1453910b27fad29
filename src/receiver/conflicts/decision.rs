//! Decides what a merge does with each object of a batch: once for the whole batch, and again right before each write
//! request, so that concurrent changes of applications are kept.
//!
//! The second lookup reads only update times, and the contents of the objects whose time has changed. An object that
//! the job has seen in the target and that is gone was deleted by an application; only `--on-conflict overwrite` writes
//! it all the same. This module gathers the facts about each object, and `policy` has the rule that is applied to them.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;

use super::id_listing::IdListing;
use super::last_writes::{OwnWrite, WriteRecorder};
use super::original_times::OriginalUpdateTimes;
use super::restored_objects::RestoredObjects;
use crate::error::Result;
use crate::job::ConflictPolicy;
use crate::listing::versions::{Version, Versions};
use crate::live::tenants::inactive::InactiveTenants;
use crate::model::{Key, Tenant};
use crate::pipe::Page;
use crate::pipe::reject_reasons::STAYS_DELETED;
use crate::receiver::conflicts::conflict_error;
use crate::receiver::conflicts::content_hashes::{ContentMatch, HashedContent};
use crate::receiver::conflicts::lookup::TargetObjectReader;
use crate::receiver::conflicts::policy::{self, ConflictDecision, ConflictFacts};
use crate::receiver::{Target, TargetRules};
use crate::recorded::notes::{self, RECORDS_WRITES};
use crate::sync::Mutex;
use crate::weaviate::ConcurrentWriteLookout;

/// The maximum number of objects in one write request once the merge has noticed that another program writes to the
/// target.
const MAX_OBJECTS_UNDER_CONTENTION: usize = 50;
/// How long the first lookup of a batch's existing objects stays valid. If that lookup began less than this long ago,
/// the batch's first write request is sent without another one.
const MAX_LOOKUP_AGE: Duration = Duration::from_secs(1);
/// The resolution of the server's clock in milliseconds: the server reports its time in whole seconds.
const SERVER_CLOCK_STEP_MS: i64 = 1_000;

/// Which objects a pass of a merge writes: all, only those that the target lacks, or only those that it already has.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::receiver) enum PassScope {
    /// The pass writes the missing objects and also decides about the existing ones.
    All,
    /// The pass writes only the objects that the target lacks. This is the first pass of a merge that may overwrite
    /// objects with references.
    Missing,
    /// The pass gets only the objects that already existed in the target during the first pass. This is the second pass
    /// of a merge that may overwrite objects with references.
    Existing,
}

/// Decides for the batches of one merge pass which objects are written, by looking up the existing objects of the
/// target and applying the conflict policy.
pub(in crate::receiver) struct ConflictResolver {
    rules: TargetRules,
    scope: PassScope,
    existing: TargetObjectReader,
    /// The original update times of the objects that earlier merges have written; set only with `--on-conflict newer`.
    ages: Option<OriginalUpdateTimes>,
    /// The other restores whose objects look newer than they are; set only with `--on-conflict newer`.
    restored: Option<RestoredObjects>,
    /// The start of the job in Unix milliseconds. An object with an earlier update time was not written by this job.
    began: i64,
    /// The start of the job whose rejects are sent again, in Unix milliseconds. Set only if the target has replicas,
    /// because that job may have left objects out of a replica's indexes, where no check would see it.
    failed_since: Option<i64>,
    /// If set, existing objects that were updated after this time, in Unix milliseconds, are kept.
    updated_until: Option<i64>,
    /// The update times that the comparison of `--replace` has read from the target. An object that now has another
    /// update time is kept, whether that time is earlier or later.
    compared: Option<Versions>,
    /// The update times of the existing objects that the comparison of `--replace` has found equal to the source. While
    /// an object has the same time, its contents are not read again.
    equal: Option<Versions>,
    /// The keys of the objects that the job has seen in the target, by which it notices deletions. `None` if the job
    /// overwrites whatever applications do.
    seen: Option<Arc<Versions>>,
    /// The objects that the job was about to write, each with the update time that it had then; a new one has none. A
    /// repeated batch finds them equal, and still counts them as written.
    planned: Arc<Versions>,
    /// False if `planned` did not exist before this pass, as on another machine.
    has_earlier_plans: bool,
    /// True once the merge has noticed that another program writes to the target. Write requests are then smaller.
    is_contended: AtomicBool,
    tenants: Arc<InactiveTenants>,
    /// True if the job has recorded its own writes to the target, for all tenants and in all attempts.
    knows_own_writes: bool,
    /// The file that collects the keys of unlinked objects: existing objects that are kept but lack references.
    unlinked: Option<Versions>,
    kept: Option<Versions>,
    recorder: Option<WriteRecorder>,
}

/// What the files of this job and of earlier merges say about one existing object of the target.
#[derive(Clone, Copy)]
struct ObjectHistory {
    /// The update time that the object had in its source, if an earlier merge has written the object.
    original: Option<i64>,
    /// True if the object was written after the comparison of `--replace` had read it.
    is_changed: bool,
}

/// What a merge has decided about the objects of one batch. Before each write request, the decisions are checked
/// against the target again.
pub(super) struct BatchDecisions {
    resolver: Arc<ConflictResolver>,
    /// The contents that the batch's objects have in the source.
    ours: BTreeMap<Key, HashedContent>,

    /// The keys of existing objects that need no write, but that an interrupted or failed write may have stored without
    /// indexing them.
    pub doubted: Vec<Key>,
    /// The objects that an interrupted attempt has written without counting them, each with whether it existed before.
    written_earlier: Vec<(Key, bool)>,
    state: Mutex<DecisionState>,
}

/// The part of a batch's decisions that changes while the batch is being written.
struct DecisionState {
    /// The decision about each object that exists or has existed in the target. New objects have no entry.
    decided: BTreeMap<Key, ConflictDecision>,
    /// The update time of each existing object when it was last looked up.
    updated: HashMap<Key, i64>,
    /// The keys of the objects that a request of this job may already have written.
    sent: HashSet<Key>,
    /// For each object that this attempt has sent, the number of its request; `None` if it was in several.
    requests: HashMap<Key, Option<usize>>,
    /// When the batch's first lookup of existing objects began; `None` once a write request has relied on that lookup.
    first_lookup_start: Option<Instant>,
}

impl ConflictResolver {
    /// Creates the resolver for one pass over `target`, and opens the files from which it learns the history of
    /// existing objects. If `updated_until` is set, objects that were updated after that time are kept.
    pub fn new(
        target: &Target<'_>,
        mut existing: TargetObjectReader,
        updated_until: Option<i64>,
        scope: PassScope,
        recorder: Option<WriteRecorder>,
    ) -> Result<Self> {
        let rules = target.rules;
        let is_by_age = rules.on_conflict == ConflictPolicy::Newer;
        let ages =
            is_by_age.then(|| OriginalUpdateTimes::open(&target.session.state, &target.name));

        let spares = rules.on_conflict != ConflictPolicy::Overwrite
            || rules.retried_since.or(updated_until).is_some();
        let seen = || Versions::open(&super::seen_keys_path(&target.folder, target.member)?);
        let seen = spares.then(seen).transpose()?.map(Arc::new);

        let compared = super::compared_update_times_path(&target.folder, target.member)?;
        let planned = target.planned_writes_path()?;
        let has_earlier_plans = planned.exists();
        let planned = Arc::new(Versions::open(&planned)?);
        if scope != PassScope::Existing {
            existing = existing.with_listing(IdListing::new(target.session, Some(planned.clone())));
        }

        let state = target.folder.state()?;
        Ok(ConflictResolver {
            tenants: target.inactive.clone(),
            knows_own_writes: RECORDS_WRITES.is_in(&state) && target.has_references(),
            unlinked: target.open_unlinked_objects_file()?,
            kept: target.open_kept_objects_file()?,
            recorder,
            compared: compared
                .exists()
                .then(|| Versions::open(&compared))
                .transpose()?,
            equal: None,
            ages: ages.transpose()?,
            restored: is_by_age
                .then(|| RestoredObjects::find(target))
                .transpose()?,
            rules,
            scope,
            existing: existing
                .reading_protected_vectors()?
                .recording_found_keys_in(seen.clone()),
            began: notes::job_start_millis(&state)?,
            updated_until,
            failed_since: if target.has_replicas() {
                rules.retried_since
            } else {
                None
            },
            seen,
            has_earlier_plans,
            planned,
            is_contended: AtomicBool::new(false),
        })
    }

    /// Gives the resolver a file with the update times of existing objects that are known to equal the source's, so
    /// that their contents need not be read.
    pub fn with_known_equal_objects(self, equal: Option<Versions>) -> Self {
        ConflictResolver { equal, ..self }
    }

    /// Announces how many objects the source has for these tenants.
    pub(super) fn expect_objects(&self, counts: impl IntoIterator<Item = (Tenant, u64)>) {
        // After a comparison, only the differing objects are looked up by their ids, and they may be few.
        if self.equal.is_none()
            && let Some(listing) = &self.existing.listing
        {
            listing.expect_ids(counts);
        }
    }

    /// Returns the keys of the batch's objects that an earlier comparison has found equal to the source, and whose
    /// update time in the target has not changed since.
    async fn find_still_equal_keys(&self, pages: &[Page]) -> Result<BTreeSet<Key>> {
        let Some(equal) = &self.equal else {
            return Ok(BTreeSet::new());
        };
        let keys = BTreeSet::from_iter(pages.iter().flat_map(|it| &it.keys).cloned());
        let keys = Vec::from_iter(keys);
        let mut recorded = equal.reader_for_keys(&keys);
        let mut known = BTreeMap::new();
        for key in keys {
            // An object that cannot be read has no time.
            if let Some(Version::Updated(time @ 1..)) = recorded.version_of_key(&key)? {
                known.insert(key, time);
            }
        }
        let keys = Vec::from_iter(known.keys().cloned());
        let now = self.existing.read_update_times(&keys).await?;
        known.retain(|key, time| now.get(key) == Some(time));
        Ok(known.into_keys().collect())
    }

    /// Looks up which objects of a batch exist in the target, decides about each, and records the objects that are
    /// about to be written. `is_repeated` is true if an earlier attempt of the job may have sent the batch.
    pub(super) async fn decide_batch_writes(
        self: &Arc<Self>,
        pages: &[Page],
        is_repeated: bool,
    ) -> Result<BatchDecisions> {
        let equal = self.find_still_equal_keys(pages).await?;
        let ours = self.hash_objects_not_known_equal(pages, &equal)?;
        let keys = Vec::from_iter(ours.keys().cloned());

        let began = Instant::now();
        let is_unread = self.scope == PassScope::Missing && !is_repeated;
        let own_writes = if self.knows_own_writes {
            self.tenants.own_writes.as_ref()
        } else {
            None
        };
        let sent: HashSet<Key> = match own_writes {
            Some(own) if !is_unread => own.keys_written_by_job(keys.iter())?.into_iter().collect(),
            _ if is_repeated => keys.iter().cloned().collect(),
            _ => HashSet::new(),
        };
        let stored = if is_unread {
            self.existing.read_update_times_only(&keys).await?
        } else {
            self.existing
                .read_and_hash_scattered(&keys, equal.len(), &ours)
                .await?
        };

        let mut absent = keys;
        absent.retain(|key| !stored.contains_key(key));
        let mut decided = self.rejections_for_deleted_objects(&absent)?;
        absent.retain(|key| !decided.contains_key(key));

        let mut written = Vec::from_iter(absent.iter().map(|key| (key, &ours[key])));
        let mut doubted = Vec::new();
        let mut present = Vec::new();
        let of_equal = match self.scope {
            PassScope::Missing => ConflictDecision::DeferToSecondPass,
            PassScope::All | PassScope::Existing => ConflictDecision::AlreadyEqual,
        };
        let since = self.failed_since.or(is_repeated.then_some(self.began));
        for ((key, theirs), history) in stored.iter().zip(self.look_up_object_histories(&stored)?) {
            let ours = &ours[key];
            let decision =
                self.decide_existing_object(key, ours, theirs, history, sent.contains(key))?;
            let is_renewed = decision == ConflictDecision::AlreadyEqual
                && history.original.is_some_and(|it| it < ours.times.updated);
            if is_renewed || decision.is_overwrite() {
                written.push((key, ours));
            }

            let may_be_ours = since.is_some_and(|since| theirs.times.updated >= since);
            let is_stored = matches!(
                decision,
                ConflictDecision::AlreadyEqual | ConflictDecision::Adopt
            );
            if may_be_ours && is_stored {
                doubted.push(key.clone());
            }
            present.extend((is_repeated && is_stored).then(|| key.clone()));
            let is_equal = decision == ConflictDecision::AlreadyEqual;
            decided.insert(key.clone(), if is_equal { of_equal } else { decision });
        }

        if is_repeated && !self.has_earlier_plans {
            // A batch sets the creation time, so only these objects can come from the earlier attempt.
            let recent = stored.iter().filter(|(key, it)| {
                decided[*key] == ConflictDecision::Keep && it.times.created >= self.began
            });
            self.planned
                .add(recent.map(|(key, _)| (key.clone(), Version::Uncertain)))?;
        }
        // A repeated batch finds the written objects equal, and needs this record to still count them as written.
        self.record_planned_writes(&absent, &stored, &decided)?;
        self.record_kept_restored_objects(&ours, &stored, &decided)?;
        decided.extend(equal.into_iter().map(|key| (key, of_equal)));

        if let Some(ages) = &self.ages {
            ages.record_times_and_checksums(&written)?;
        }
        let written = Vec::from_iter(written.into_iter().map(|(key, _)| key.clone()));
        match own_writes {
            Some(own) => own.record_write_start(&written)?,
            None => self.tenants.record_intended_writes(&written)?,
        }

        // The sink indexes the doubted objects again, and the adopted ones get references. Both change their update times.
        let adopted = decided
            .iter()
            .filter(|(_, decision)| **decision == ConflictDecision::Adopt);
        let touched = adopted.map(|(key, _)| key).chain(&doubted).cloned();
        self.tenants
            .record_intended_writes(&Vec::from_iter(touched))?;

        let updated = stored.into_iter().map(|(key, it)| (key, it.times.updated));
        Ok(BatchDecisions {
            resolver: self.clone(),
            state: Mutex::new(DecisionState {
                decided,
                updated: updated.collect(),
                sent,
                requests: HashMap::new(),
                first_lookup_start: Some(began),
            }),
            ours,
            doubted,
            written_earlier: self.planned_writes_among(present)?,
        })
    }

    /// Records that the batch will write the `absent` objects, and those of the `stored` ones for which that is `decided`.
    fn record_planned_writes(
        &self,
        absent: &[Key],
        stored: &BTreeMap<Key, HashedContent>,
        decided: &BTreeMap<Key, ConflictDecision>,
    ) -> Result<()> {
        // An object that only gets references keeps its protected parts, so it does not become the job's own.
        let overwritten = stored.iter().filter(|(key, content)| {
            decided[*key].is_overwrite() && content.erased_parts().is_none()
        });
        let overwritten = overwritten
            .map(|(key, content)| (key.clone(), Version::Updated(content.times.updated)));
        let added = absent.iter().map(|key| (key.clone(), Version::Uncertain));
        self.planned.add(overwritten.chain(added))?;
        // A merge that has lost this record would take its own writes for objects to keep.
        if self.rules.may_keep_existing() {
            self.planned.make_durable()?;
        }
        Ok(())
    }

    /// Records the `stored` objects that are kept although an earlier restore may have written them from an archive that
    /// is older than `ours`.
    fn record_kept_restored_objects(
        &self,
        ours: &BTreeMap<Key, HashedContent>,
        stored: &BTreeMap<Key, HashedContent>,
        decided: &BTreeMap<Key, ConflictDecision>,
    ) -> Result<()> {
        let Some(restored) = &self.restored else {
            return Ok(());
        };
        let mut kept = Vec::new();
        for (key, theirs) in stored {
            if decided[key] == ConflictDecision::Keep
                && restored.may_hide_edit(theirs.times.updated, ours[key].times.updated)
            {
                kept.push(key.clone());
            }
        }
        restored.record_kept(&kept)
    }

    /// Those of the sorted `keys` that the job was about to write, each with whether its object existed then.
    fn planned_writes_among(&self, keys: Vec<Key>) -> Result<Vec<(Key, bool)>> {
        let mut planned = self.planned.reader_for_keys(&keys);
        let mut found = Vec::new();
        for key in keys {
            let version = planned.version_of_key(&key)?;
            found.extend(version.map(|it| (key, it != Version::Uncertain)));
        }
        Ok(found)
    }

    /// Hashes the source's objects in these pages, except those that are known to be `equal` in the target.
    fn hash_objects_not_known_equal(
        &self,
        pages: &[Page],
        equal: &BTreeSet<Key>,
    ) -> Result<BTreeMap<Key, HashedContent>> {
        if equal.is_empty() {
            return self.existing.hash_source_objects(pages);
        }
        let others = pages.iter().map(|it| it.only(|key| !equal.contains(key)));
        self.existing.hash_source_objects(&Vec::from_iter(others))
    }

    /// Returns a rejection for each object that is `absent` from the target because an application has deleted it or
    /// its tenant during the job.
    fn rejections_for_deleted_objects(
        &self,
        absent: &[Key],
    ) -> Result<BTreeMap<Key, ConflictDecision>> {
        let mut decided = self.rejections_for_deleted_tenants(absent);
        // The first pass, an earlier attempt or the comparison of `--replace` may have seen the absent objects.
        let were_seen = self.scope == PassScope::Existing;
        if let Some(seen) = &self.seen
            && !absent.is_empty()
        {
            let mut seen = seen.reader_for_keys(absent);
            for key in absent {
                if were_seen || seen.version_of_key(key)?.is_some() {
                    self.is_contended.store(true, Ordering::Relaxed);
                    decided.insert(key.clone(), ConflictDecision::Reject(STAYS_DELETED));
                }
            }
        }
        Ok(decided)
    }

    /// Looks up each existing object in the records of earlier merges and in the comparison of `--replace`. The result
    /// has the order of `stored`.
    fn look_up_object_histories(
        &self,
        stored: &BTreeMap<Key, HashedContent>,
    ) -> Result<Vec<ObjectHistory>> {
        let originals = match &self.ages {
            Some(ages) => ages.source_times_if_unchanged(&Vec::from_iter(stored))?,
            None => vec![None; stored.len()],
        };
        let keys = Vec::from_iter(stored.keys().cloned());
        let mut compared = self.compared.as_ref().map(|it| it.reader_for_keys(&keys));
        let mut all = Vec::new();
        for ((key, content), original) in stored.iter().zip(originals) {
            let updated = content.times.updated;
            let then = compared
                .as_mut()
                .map(|it| it.version_of_key(key))
                .transpose()?;
            all.push(ObjectHistory {
                original,
                // An object that cannot be read has no time.
                is_changed: updated != 0
                    && then.is_some_and(|it| it != Some(Version::Updated(updated))),
            });
        }
        Ok(all)
    }

    /// Returns a rejection for each key whose tenant was found deleted. Such objects are not sent, because a write
    /// would create the tenant again if the collection allows that.
    fn rejections_for_deleted_tenants(&self, keys: &[Key]) -> BTreeMap<Key, ConflictDecision> {
        let deleted = self.existing.deleted.lock();
        let keys = keys.iter().filter(|key| deleted.contains(&key.tenant));
        keys.map(|key| (key.clone(), ConflictDecision::Reject(STAYS_DELETED)))
            .collect()
    }

    /// Decides what happens to one existing object, from its contents in the source (`ours`) and in the target
    /// (`theirs`). `is_sent` is true if this job may have written the existing object. Fails if `--on-conflict fail`
    /// finds a difference.
    fn decide_existing_object(
        &self,
        key: &Key,
        ours: &HashedContent,
        theirs: &HashedContent,
        history: ObjectHistory,
        is_sent: bool,
    ) -> Result<ConflictDecision> {
        if self.scope == PassScope::Missing && !is_sent {
            return Ok(ConflictDecision::DeferToSecondPass);
        }

        let found = ours.compare_with_existing(theirs);
        let retried_since = self.rules.retried_since;
        let stamp = theirs.times.updated;
        let is_lacking = found == ContentMatch::LacksReferences;
        let updated = history.original.unwrap_or(stamp);
        let may_be_stripped = is_sent
            && updated >= self.began
            && ours.has_references()
            && (!theirs.has_references() || ours.references_missing_in_copy(theirs).is_some());
        let past = ConflictFacts {
            // The earlier job may have written a part of a list.
            is_own: is_lacking && is_sent
                || retried_since.is_some() && ours.equals_ignoring_references(theirs),
            is_left_unlinked: may_be_stripped,
            is_protected: retried_since.is_some_and(|since| stamp >= since)
                || self
                    .updated_until
                    .is_some_and(|until| updated > until || history.is_changed),
            is_older: updated < ours.times.updated,
            has_other_values: ours.would_erase_target_only_values(theirs),
        };

        let refusal = || conflict_error(&self.existing.name, self.rules.words, 1, Some(key));
        let decision = policy::apply_conflict_policy(self.rules.on_conflict, found, past)
            .ok_or_else(refusal)?;
        if decision.is_kept_rejected_or_deferred()
            && updated
                > self
                    .updated_until
                    .unwrap_or(self.began + SERVER_CLOCK_STEP_MS)
        {
            self.is_contended.store(true, Ordering::Relaxed);
        }
        Ok(match decision {
            ConflictDecision::AlreadyEqual
            | ConflictDecision::Adopt
            | ConflictDecision::Reject(_) => decision,
            _ if self.scope == PassScope::Missing => ConflictDecision::DeferToSecondPass,
            _ => decision,
        })
    }
}

impl BatchDecisions {
    /// A copy of the decisions as they are now; the check before a write request may still change them. New objects
    /// have no entry unless they are rejected.
    pub fn current_decisions(&self) -> BTreeMap<Key, ConflictDecision> {
        self.state.lock().decided.clone()
    }

    /// Returns the final decisions once the batch is written, and records the objects that were kept, with or without
    /// their references. What an interrupted attempt has written counts as overwritten or new, not as equal.
    pub fn finalize_and_record_kept(&self) -> Result<BTreeMap<Key, ConflictDecision>> {
        let mut decided = self.current_decisions();
        for (key, has_existed) in &self.written_earlier {
            match decided.get(key) {
                Some(ConflictDecision::Keep | ConflictDecision::Reject(_)) => None,
                _ if *has_existed => decided.insert(key.clone(), ConflictDecision::Overwrite),
                _ => decided.remove(key),
            };
        }
        if let Some(file) = &self.resolver.unlinked {
            let unlinked = decided
                .iter()
                .filter(|(_, decision)| decision.is_missing_references_rejection());
            file.add(unlinked.map(|(key, _)| (key.clone(), Version::Uncertain)))?;
        }
        if let Some(file) = &self.resolver.kept {
            let perhaps_own = self.kept_but_perhaps_own()?;
            let kept = self
                .ours
                .iter()
                .filter(|(key, _)| decided.get(*key) == Some(&ConflictDecision::Keep));
            file.add(kept.map(|(key, ours)| {
                if perhaps_own.contains(key) {
                    (key.clone(), Version::Uncertain)
                } else {
                    (key.clone(), Version::Updated(ours.times.updated))
                }
            }))?;
        }
        Ok(decided)
    }

    /// The kept objects whose contents may come from an earlier request of this job, whose reply was lost.
    fn kept_but_perhaps_own(&self) -> Result<BTreeSet<Key>> {
        let state = self.state.lock();
        let is_kept = |key: &&Key| state.decided.get(*key) == Some(&ConflictDecision::Keep);
        let kept = state.sent.iter().filter(is_kept);
        self.resolver.planned.keys_with_version(kept)
    }

    /// Records for `--verify` that the job has written the objects of the batch, except those that it has `left`.
    pub async fn record_last_writes(&self, left: &HashSet<&Key>, mended: &[Key]) -> Result<()> {
        let Some(recorder) = &self.resolver.recorder else {
            return Ok(());
        };
        let perhaps_own = self.kept_but_perhaps_own()?;
        let is_written = |key: &Key| !left.contains(key) || perhaps_own.contains(key);
        let (keys, left): (Vec<Key>, _) = self.ours.keys().cloned().partition(is_written);
        let mut planned = self.resolver.planned.reader_for_keys(&keys);
        let mut written = Vec::new();
        for key in keys {
            written.push(OwnWrite {
                request: self.state.lock().requests.get(&key).copied().flatten(),
                overwritten: match planned.version_of_key(&key)? {
                    Some(Version::Updated(time)) => Some(time),
                    _ => None,
                },
                key,
            });
        }
        let mut updated = mended.to_vec();
        updated.extend(recorder.perhaps_updated(&perhaps_own)?);
        recorder.record_batch(&written, left).await?;
        recorder.record_updates(updated).await
    }

    /// Looks up the objects of the next write request again, and changes the decision about those that another program
    /// has meanwhile changed or deleted. If the job overwrites whatever applications do, it looks only for deleted
    /// tenants. `keys` must be sorted.
    async fn revise_for_concurrent_changes(&self, keys: &[Key]) -> Result<()> {
        let resolver = &self.resolver;
        if resolver.seen.is_none() {
            // Only a deleted tenant matters, and one read in each tenant shows that.
            let mut firsts = keys.to_vec();
            firsts.dedup_by(|one, two| one.tenant == two.tenant);
            firsts.retain(|key| key.tenant.name().is_some());
            resolver.existing.read_update_times(&firsts).await?;
            self.state
                .lock()
                .decided
                .extend(resolver.rejections_for_deleted_tenants(keys));
            return Ok(());
        }

        let now = resolver.existing.read_update_times(keys).await?;
        let mut changed = keys.to_vec();
        changed.retain(|key| self.state.lock().updated.get(key) != now.get(key));
        let stored = resolver
            .existing
            .read_and_hash_scattered(&changed, 0, &self.ours)
            .await?;
        let histories = resolver.look_up_object_histories(&stored)?;

        let mut state = self.state.lock();
        let mut spared = Vec::from_iter(resolver.rejections_for_deleted_tenants(keys));
        for ((key, theirs), history) in stored.iter().zip(histories) {
            let is_sent = state.sent.contains(key);
            let mut decision =
                resolver.decide_existing_object(key, &self.ours[key], theirs, history, is_sent)?;
            // The request would replace the object whole, and so erase a part that it has got in the meantime.
            if theirs.erased_parts().is_some() && !decision.is_kept_rejected_or_deferred() {
                decision = ConflictDecision::Keep;
            }
            // An equal object may come from our own last request, whose outcome is unknown. That request is repeated.
            spared.extend(
                decision
                    .is_kept_rejected_or_deferred()
                    .then(|| (key.clone(), decision)),
            );
            state.updated.insert(key.clone(), theirs.times.updated);
        }
        changed.retain(|key| !stored.contains_key(key));
        spared.extend(
            changed
                .into_iter()
                .map(|key| (key, ConflictDecision::Reject(STAYS_DELETED))),
        );

        resolver
            .is_contended
            .fetch_or(!spared.is_empty(), Ordering::Relaxed);
        state.decided.extend(spared);
        Ok(())
    }
}

impl ConcurrentWriteLookout for BatchDecisions {
    fn keys_to_skip(&self, mut keys: Vec<Key>) -> BoxFuture<'_, Result<Vec<Key>>> {
        Box::pin(async move {
            keys.sort();
            keys.dedup();
            let first_look = self.state.lock().first_lookup_start.take();
            if first_look.is_none_or(|began| began.elapsed() > MAX_LOOKUP_AGE) {
                self.revise_for_concurrent_changes(&keys).await?;
            }
            let mut state = self.state.lock();
            if let Some(recorder) = &self.resolver.recorder {
                let again = keys.iter().filter(|key| state.sent.contains(key));
                recorder.record_repetition(&Vec::from_iter(again.cloned()))?;
            }
            let is_spared = |key: &mut Key| {
                state
                    .decided
                    .get(key)
                    .is_some_and(|it| it.is_kept_rejected_or_deferred())
            };
            let spared = Vec::from_iter(keys.extract_if(.., is_spared));
            if spared.is_empty() {
                // Each request with a new object gets a higher number.
                let number = Some(state.requests.len());
                for key in &keys {
                    let request = state.requests.entry(key.clone());
                    request.and_modify(|it| *it = None).or_insert(number);
                }
                self.resolver.existing.remember_keys(&keys)?;
                state.sent.extend(keys);
            }
            Ok(spared)
        })
    }

    fn max_objects(&self) -> usize {
        if self.resolver.is_contended.load(Ordering::Relaxed) {
            MAX_OBJECTS_UNDER_CONTENTION
        } else {
            usize::MAX
        }
    }
}
