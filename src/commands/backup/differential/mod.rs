//! `--differential`: finds out what differs from the base, before the archive is created.
//!
//! This comparison, the *survey*, lists the keys and update times of the collection and merges them with the index of
//! the base. An object has changed if its update time differs from that in the base, whatever any clock says. The
//! result is three lists in the workspace: unchanged, outdated and wanted objects. The objects pass then reads the
//! wanted objects by their ids. An object of the base that is outdated and not read again counts as deleted.

mod lists;
mod preview;
mod read_by_ids;
mod sample;

use std::collections::HashMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::archive::{Base, DifferentialListKind, ObjectIndexEntry};
use crate::commands::backup::base_and_keys::archive_workspace_of_job;
use crate::commands::backup::job::Backup;
use crate::commands::backup::versions::{LiveVersion, hash_objects};
use crate::count::{counted, grouped};
use crate::error::{Kind, Result};
use crate::event::Event;
use crate::format::Shape;
use crate::job::Job;
use crate::journal::StageProgress;
use crate::listing::key_merge::{KeyMerge, Pair};
use crate::model::{Definition, Key};
use crate::pipe::StrayStamps;

use lists::{BaseComparisonStep, DifferentialLists};
pub(super) use preview::add_changes_to_plan;
use sample::Sample;

const FILE: &str = "survey";

/// The number of objects that a differential classifies together. Objects whose update times do not show whether they
/// have changed must be read, and a group needs few requests for that.
const GROUP: usize = 1_000;

/// The numbers of objects that the comparison of a collection with the base of a differential has found.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(super) struct DifferentialCounts {
    /// The number of objects in the tenants that were active before the job, selected or not.
    pub listed: u64,
    pub unchanged: u64,
    pub wanted: u64,
}

/// The result of the comparison with the base, or the reason why the archive is a full one.
pub(super) type BaseComparison = Result<DifferentialCounts, String>;

/// Whether and how an object of the collection has changed since the base of a differential was written.
enum ChangeSinceBase {
    Unchanged(ObjectIndexEntry),
    /// The object has the same update time as in the base, but may have been written again within that millisecond.
    Doubtful(ObjectIndexEntry),
    Changed(ObjectIndexEntry),
    New(Key),
    Missing(ObjectIndexEntry),
}

impl ChangeSinceBase {
    fn classify(key: Key, pair: Pair<ObjectIndexEntry, LiveVersion>, read_after: i64) -> Self {
        match pair {
            Pair::First(old) => ChangeSinceBase::Missing(old),
            Pair::Second(_) => ChangeSinceBase::New(key),
            Pair::Both(old, now) => match now.hash {
                _ if now.times.updated != old.updated => ChangeSinceBase::Changed(old),
                Some(hash) if hash != old.hash => ChangeSinceBase::Changed(old),
                None if old.updated >= read_after || old.updated == 0 => {
                    ChangeSinceBase::Doubtful(old)
                }
                _ => ChangeSinceBase::Unchanged(old),
            },
        }
    }

    fn is_certain_change(&self) -> bool {
        !matches!(
            self,
            ChangeSinceBase::Unchanged(_) | ChangeSinceBase::Doubtful(_)
        )
    }
}

impl Backup<'_> {
    /// Reads the stored result of [`Backup::compare_with_base_once`], or the reason why there is no base. Returns
    /// `None` without `--differential`, and before the comparison has finished.
    pub(super) fn stored_base_comparison(&self) -> Result<Option<BaseComparison>> {
        match (&self.lineage.base, &self.lineage.why_full) {
            (Some(_), _) => archive_workspace_of_job(&self.folder).load(FILE),
            (None, why) => Ok(why.clone().map(Err)),
        }
    }

    /// The result of the comparison with the base if the archive is a differential; `None` for a full archive.
    pub(super) fn change_counts_if_differential(&self) -> Result<Option<DifferentialCounts>> {
        Ok(self.stored_base_comparison()?.and_then(Result::ok))
    }

    /// A sentence for the report on what the differential stores, or on why the archive is a full one; `None` without
    /// `--differential`.
    pub(super) fn describe_differential_outcome(&self, job: &Job) -> Result<Option<String>> {
        let (survey, base) = match (self.stored_base_comparison()?, &self.lineage.base) {
            (Some(Ok(survey)), Some(base)) => (survey, base),
            (Some(Err(why)), _) => {
                return Ok(Some(format!("a full backup and a new base, because {why}")));
            }
            _ => return Ok(None),
        };
        let gone = archive_workspace_of_job(&self.folder)
            .sealed_changes()?
            .deleted;
        Ok(Some(format!(
            "a differential on `{}`: {} stored, {} deleted, {} unchanged",
            base.name,
            counted(job.tally.accepted, "object"),
            grouped(gone),
            grouped(survey.unchanged)
        )))
    }

    /// Compares the collection with the base and stores the lists of unchanged, outdated and wanted objects, unless an
    /// earlier attempt has done so. The name of the archive depends on the result.
    pub(super) async fn compare_with_base_once(&self) -> Result<()> {
        let (Some(base), None) = (&self.lineage.base, self.stored_base_comparison()?) else {
            return Ok(());
        };
        let doing = &format!("compare `{}` with its base", self.request.collection);
        self.session.reporter.event(&Event::Stage { doing });
        let surveyed = match self
            .session
            .stop
            .cuts_short(self.build_differential_lists(base))
            .await
        {
            Err(error) if error.kind() == Kind::Difference => Err(format!(
                "the index of `{}` cannot be read: {error}",
                base.name
            )),
            surveyed => surveyed?,
        };
        archive_workspace_of_job(&self.folder).save(FILE, &surveyed)
    }

    async fn build_differential_lists(&self, base: &Base) -> Result<BaseComparison> {
        let index = match self
            .lineage
            .read_base_index(self.session, &self.storage, base)?
        {
            Ok(index) => index,
            Err(why) => return Ok(Err(why)),
        };

        let definition = self.definition_at_start()?;
        let shape = Shape::of(&definition)?;
        let by_content = self
            .request
            .differential
            .is_some_and(|it| it.compares_content)
            || !schema_only_grew(index.definition.as_ref(), &definition)?
            // If the base may hold the server's stray time stamps among its properties, the objects that have them are
            // stored again, so that all hashes are those of the collection.
            || !index.omits_stamps && StrayStamps::can_occur(&definition);

        let workspace = archive_workspace_of_job(&self.folder);
        let mut lists = DifferentialLists {
            unchanged: workspace.writer(DifferentialListKind::Unchanged)?,
            outdated: workspace.writer(DifferentialListKind::Outdated)?,
            wanted: workspace.writer(DifferentialListKind::Wanted)?,
            survey: DifferentialCounts::default(),
            step: BaseComparisonStep::default(),
        };

        let mut sample = Sample::default();
        let mut offer = |old: &ObjectIndexEntry| {
            if !by_content && self.is_tenant_independently_active(&old.key) {
                sample.maybe_add_at_random(old);
            }
        };

        let progress = self.open_base_comparison_progress(base, by_content)?;
        let (mut walk, mut sums) =
            lists.refill_from_earlier_steps(&progress, index.entries.after(None), &mut offer)?;
        self.reset_stale_replica_tracking(!walk.is_resumed())?;

        let live =
            self.stream_live_versions(by_content.then(|| shape.clone()), &walk, &sums.listed)?;
        let mut pairs = KeyMerge::new(index.entries.after(walk.cursor()), live);
        let mut group = Vec::with_capacity(GROUP);

        while walk.remaining_keys().is_some() {
            let mut last = None;
            if let Some((key, pair)) = pairs.next().await? {
                walk.count_key_as_work(&key);
                let ends_step = pair.is_in_second_stream() && walk.is_step_due();
                let state = ChangeSinceBase::classify(key.clone(), pair, index.read_after);
                lists.step.changes += u64::from(state.is_certain_change());
                if let Some(why) =
                    describe_too_many_changes(sums.changes + lists.step.changes, base)
                {
                    return Ok(Err(why));
                }
                if let ChangeSinceBase::Unchanged(old) = &state {
                    offer(old);
                }
                group.push(state);
                if !ends_step && group.len() < GROUP {
                    continue;
                }
                last = Some((key, ends_step));
            }

            self.sort_changes_into_lists(std::mem::take(&mut group), &shape, &mut lists)
                .await?;
            if walk.is_recorded() && matches!(last, Some((_, false))) {
                continue;
            }
            let mut step = std::mem::take(&mut lists.step);
            step.listed = pairs.streams_mut().1.take_tenant_object_counts();
            walk.record_keys_done_through(last.as_ref().map(|(key, _)| key), &step)?;
            sums.changes += step.changes;
            sums.listed.merge_later_listing(step.listed);
        }

        // Such a change makes this backup a new base. On the old one, every later differential would have to find the
        // same changes by chance.
        if self
            .has_sample_changed_without_timestamp(sample, &shape)
            .await?
        {
            return Ok(Err(
                "objects have changed without a new update time".to_owned()
            ));
        }

        workspace.finish_and_save_list(DifferentialListKind::Unchanged, lists.unchanged)?;
        workspace.finish_and_save_list(DifferentialListKind::Outdated, lists.outdated)?;
        workspace.finish_and_save_list(DifferentialListKind::Wanted, lists.wanted)?;
        let mut counts = sums.listed.counts;
        counts.retain(|tenant, _| !self.seen.to_activate.contains(tenant));
        Ok(Ok(DifferentialCounts {
            listed: counts.values().sum(),
            ..lists.survey
        }))
    }

    /// Opens the recorded progress of the comparison with the base. With blocked writes nothing is recorded, so the
    /// comparison starts again in each attempt, because the block may have ended in between.
    fn open_base_comparison_progress(
        &self,
        base: &Base,
        by_content: bool,
    ) -> Result<StageProgress> {
        if self.request.block_writes.is_some() {
            return Ok(StageProgress::unrecorded());
        }
        let progress = self
            .open_stage_progress("survey")
            .with_basis(&(base, by_content))?;
        progress.record_tenants_of_attempt(&self.seen.chosen.iter().cloned().collect())?;
        Ok(progress)
    }

    /// True if the tenant of `key` is active without the help of this job. A tenant that the job has activated may be
    /// inactive again by now.
    fn is_tenant_independently_active(&self, key: &Key) -> bool {
        self.seen.presence.is_active(&key.tenant)
    }

    /// The current update times and hashes of the objects with these `keys`. Objects that cannot be read now, such as
    /// those of inactive tenants, are left out.
    async fn fetch_current_object_hashes(
        &self,
        mut keys: Vec<Key>,
        shape: &Arc<Shape>,
    ) -> Result<HashMap<Key, ObjectIndexEntry>> {
        keys.retain(|key| self.is_tenant_independently_active(key));
        let mut now: HashMap<Key, ObjectIndexEntry> = HashMap::new();
        let source = self.selected_objects_source(Vec::new(), self.seen.fields);
        let most = self.seen.live.rate.max_objects_per_request().min(100);
        for keys in keys.chunks(source.ids_per_request().min(most)) {
            let page = match self
                .seen
                .live
                .read_by_keys_listing_unreadable(&source, keys)
                .await
            {
                // A tenant may have been deleted or deactivated a moment ago.
                Err(error) if error.kind() == Kind::SourceRefused => continue,
                page => page?,
            };
            now.extend(
                hash_objects(&page, shape)?
                    .into_iter()
                    .map(|it| (it.key.clone(), it)),
            );
        }
        Ok(now)
    }

    /// True if an object of the sample has the same update time as in the base, but other contents.
    async fn has_sample_changed_without_timestamp(
        &self,
        sample: Sample,
        shape: &Arc<Shape>,
    ) -> Result<bool> {
        let sample = sample.into_sorted();
        let keys = sample.iter().map(|it| it.key.clone()).collect();
        let now = self.fetch_current_object_hashes(keys, shape).await?;
        Ok(sample.iter().any(|old| {
            now.get(&old.key)
                .is_some_and(|it| it.updated == old.updated && it.hash != old.hash)
        }))
    }

    /// Adds each object of `group` to the differential's lists of unchanged, outdated and wanted objects. An object
    /// whose update time leaves a change open is read and hashed first.
    async fn sort_changes_into_lists(
        &self,
        group: Vec<ChangeSinceBase>,
        shape: &Arc<Shape>,
        lists: &mut DifferentialLists<'_>,
    ) -> Result<()> {
        let doubtful = group.iter().filter_map(|state| match state {
            ChangeSinceBase::Doubtful(old) => Some(old.key.clone()),
            _ => None,
        });
        let now = self
            .fetch_current_object_hashes(doubtful.collect(), shape)
            .await?;
        // One replica may lack an object that the others have. A read by id asks them.
        let is_replicated = self.client.checks_replicas(&self.request.collection);
        for state in group {
            let (old, is_wanted) = match state {
                ChangeSinceBase::New(key) => {
                    lists.add_key_to_read(key)?;
                    continue;
                }
                ChangeSinceBase::Doubtful(old) if now.get(&old.key) != Some(&old) => (old, true),
                ChangeSinceBase::Unchanged(old) | ChangeSinceBase::Doubtful(old) => {
                    lists.add_unchanged_base_entry(old)?;
                    continue;
                }
                ChangeSinceBase::Changed(old) => (old, true),
                ChangeSinceBase::Missing(old) => {
                    let is_read = self.seen.chosen.binary_search(&old.key.tenant).is_ok();
                    (old, is_replicated && is_read)
                }
            };
            if is_wanted {
                lists.add_key_to_read(old.key.clone())?;
            }
            lists.add_outdated_base_entry(old)?;
        }
        Ok(())
    }
}

/// True if more than a quarter of the objects of the `base` have changed, so that a full backup is the better archive.
fn warrants_full_backup(changes: u64, base: &Base) -> bool {
    changes > base.objects / 4
}

/// The reason to make a full backup because of this number of `changes`; `None` if they are few enough for a
/// differential.
fn describe_too_many_changes(changes: u64, base: &Base) -> Option<String> {
    warrants_full_backup(changes, base).then(|| {
        let objects = grouped(base.objects);
        let name = &base.name;
        format!("more than a quarter of the {objects} objects in `{name}` have changed")
    })
}

/// True if the schema `now` differs from that of the base (`then`) at most by new properties. Otherwise objects may
/// differ without a new update time.
fn schema_only_grew(then: Option<&Definition>, now: &Definition) -> Result<bool> {
    let Some(then) = then else { return Ok(false) };
    let properties = now.properties()?;
    let has_all = then.properties()?.iter().all(|it| properties.contains(it));
    Ok(has_all
        && then.vectors()? == now.vectors()?
        && then.named_vectors()? == now.named_vectors()?)
}
