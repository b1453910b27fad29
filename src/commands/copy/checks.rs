//! The stages that check one collection of a copy and write nothing: conflicts and selected ids before the copy, the
//! differences between both ends after it.

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use crate::commands::copy::changes::{Changes, Comparison};
use crate::commands::copy::collection_copy::{CollectionCopy, Definitions};
use crate::commands::copy::facts::MemberFacts;
use crate::commands::copy::inactive_tenants::MAX_TENANT_ROUNDS;
use crate::commands::copy::job_settings::{recorded_write_block_settings, switches_aliases};
use crate::commands::copy::never_copied::NeverCopied;
use crate::commands::copy::tenants::SourceTenants;
use crate::compare::diff::{self, CopiedPart, UndoneWrites, has_seen_source_change, verify_copy};
use crate::compare::verify::stage;
use crate::error::{Kind, Result};
use crate::event::Event;
use crate::job::{Job, Verdict};
use crate::journal::StageProgress;
use crate::listing::reconcile;
use crate::listing::versions::Version;
use crate::live::assurance::StaleReplicaCheck;
use crate::live::handle::Fields;
use crate::live::tenants::activation::TenantsToActivate;
use crate::live::tenants::inactive::group_tenants_into_windows;
use crate::live::tenants::scope::TenantScope;
use crate::model::{Key, Tenant, Times};
use crate::pipe::Selection;
use crate::receiver::{MergeOutcomeCounts, Supplier, TargetFacts, conflict_error};
use crate::recorded::notes::CATCH_UP;
use crate::session::OperationFuture;
use crate::sync::erased;
use crate::weaviate::MAX_CLOCK_SKEW_MS;

/// The maximum number of rejected objects that are looked up in the source.
const MAX_LOOKED_UP: usize = 1_000;
const NOT_COMPARED: &str = "source and target were not compared";

/// The result of comparing the contents of a copy's source and target.
pub(super) struct ComparedContents {
    pub found: diff::Comparison,
    /// The sentence about the objects that a cut-over has missed, if there are any.
    pub never_copied: Option<String>,
    /// True if the comparison has activated inactive tenants that the job was watching for the switch of an alias, so
    /// that the earlier checks of these tenants no longer count.
    pub has_ended_watch: bool,
}

impl CollectionCopy<'_> {
    /// True if `--ids` selects objects in a source with tenants, where several tenants may have the same id.
    pub fn selects_ids_across_tenants(&self) -> bool {
        self.request.subset.ids_that_must_exist().is_some() && !self.seen.tenants.is_empty()
    }

    /// Counts the ids of `--ids` that exist in at least one copied tenant.
    pub async fn count_existing_selected_ids(&self, facts: &MemberFacts) -> Result<u64> {
        let tenants = self.copied_tenants(facts)?;
        let progress = self.open_stage_progress("find ids", facts).await?;
        let progress = progress.with_basis(&tenants)?;
        let source = self
            .open_source(&tenants, Fields::KeysOverRest)
            .without_count_checks();
        reconcile::count_distinct_ids(&self.session.context().policy, &source, &progress).await
    }

    /// Fails if an object exists in the target and differs from the source. `--on-conflict fail` runs this check before
    /// anything is written.
    pub async fn refuse_conflicts(&self, facts: &MemberFacts) -> Result<()> {
        let now = self.read_both_schemas().await?;
        let made = facts.result_of_create_stage()?;
        let mut tenants = self.copied_tenants(facts)?;
        let existing = &made.active | &made.inactive;
        tenants.retain(|it| existing.contains(&self.request.tenant_in_target(it)));

        let comparison = |tenants: &[Tenant]| {
            let mut comparison = self.build_comparison(&now, tenants)?;
            comparison
                .hidden
                .extend(self.target.target_only_properties(made)?);
            // Every object is compared, whatever its time.
            comparison.began = 0;
            Ok(comparison)
        };

        let progress = self.open_stage_progress("check conflicts", facts).await?;
        let live = &self.seen.live;
        let mut count = self.load_difference_count_progress(&progress, &tenants)?;
        let scope = TenantScope::new(&live.policy, &self.target.folder, &live.client, &live.name);
        let is_inactive = |it: &Tenant| self.seen.to_activate.contains(it);
        for window in group_tenants_into_windows(tenants.iter(), is_inactive) {
            if !self.has_uncounted_tenants(&count, &window) {
                continue;
            }
            let inactive = Vec::from_iter(
                window
                    .iter()
                    .filter(|it| is_inactive(it))
                    .map(Tenant::to_string),
            );
            let counted =
                Box::pin(self.count_differences_by_window(&mut count, &window, &comparison));
            scope.with_tenants_active(&inactive, counted).await?;
        }

        match count.changes.changed {
            0 => Ok(()),
            count => {
                self.target.forget_all_stage_progress()?;
                let name = &self.target.name;
                let words = self.target.rules.words;
                Err(conflict_error(name, words, count, None).with_nothing_written())
            }
        }
    }

    /// Opens the recorded progress of the named stage. Progress from before a catch-up or a cut-over is not used after
    /// it, because those change the target.
    pub(super) fn open_stage_progress<'s>(
        &'s self,
        stage: &'s str,
        facts: &'s MemberFacts,
    ) -> OperationFuture<'s, StageProgress> {
        Box::pin(async move {
            let objects = self.source_object_count().unwrap_or(u64::MAX);
            let tenants = self.seen.chosen.len();
            let progress = self
                .target
                .open_stage_progress(stage, objects, tenants)
                .await?;
            progress.with_basis(&(
                facts.catch_up_result().is_some(),
                facts.cut_over_result().is_some(),
            ))
        })
    }

    /// Compares source and target after the copy, and returns the numbers of objects, tenants and properties that still
    /// differ.
    pub async fn count_remaining_differences(
        &self,
        job: &Job,
        facts: &MemberFacts,
    ) -> Result<Changes> {
        self.session.reporter.event(&Event::Stage {
            doing: &format!("compare the ids of `{}` with its source", self.target.name),
        });
        self.require_same_ends().await?;
        self.record_missing_replicas()?;

        let (mut changes, tenants, now) = erased(self.compare_all_tenants(facts)).await?;
        let copied_earlier = facts.changes.map_or(0, |it| it.copied_late);
        changes.copied_late = changes.copied_late.max(copied_earlier);

        let seen = &self.seen;
        let verifies = self.is_to_be_verified()?;
        changes.has_unread_tenants =
            tenants
                .closed
                .iter()
                .map(|name| Tenant::named(name))
                .any(|tenant| {
                    let is_left_out = seen.chosen.binary_search(&tenant).is_err()
                        || seen.presence.is_deleted_or_unreadable(&tenant);
                    is_left_out || verifies && !seen.presence.may_activate
                });
        changes.has_unread_tenants |= self.may_have_objects(&tenants.new).await?;
        changes.new_properties = self
            .properties_missing_in_target(facts, &now)?
            .names()
            .len() as u64;

        self.target.count_objects_and_record().await?;
        if !self.job_created_target(facts)? && !CATCH_UP.is_in(&self.target.folder.state()?) {
            // The target of a merge may hold other objects, unless `--catch-up` is meant to make it equal to the
            // source.
            changes.others = std::mem::take(&mut changes.removed);
        }

        // The comparison has left out the kept objects that are listed. The others have lost their versions too, so it
        // has counted them.
        let mut unlisted = MergeOutcomeCounts::from_receipts(job, self.number).kept;
        if let Some(listed) = self.target.open_kept_objects_file()? {
            unlisted = unlisted.saturating_sub(listed.count().await?);
        }
        changes.changed = changes.changed.saturating_sub(unlisted);

        if facts.catch_up_result().is_none() {
            changes.uncounted = self.count_tenants_changed_while_read()?;
        }
        if self.source_guard.witness_renewal_count() > 0 {
            // Inactive tenants are not compared, and may have been read from another collection.
            let settled = tenants.active.len() + tenants.deleted.len();
            let inactive = self.copied_tenants(facts)?.len().saturating_sub(settled);
            changes.uncounted = changes.uncounted.max(inactive as u64);
        }
        tenants.store_changed_tenant_counts(&mut changes);

        if facts.catch_up_result().is_none() {
            changes.gone = self
                .count_rejects_since_deleted(&self.rejected_keys(facts)?, &tenants)
                .await?;
        }
        Ok(changes)
    }

    /// Counts the differing objects in the inactive and the active tenants. A live migration repeats that while others
    /// activate or deactivate tenants. Also returns the tenants and the schemas for which the count holds.
    async fn compare_all_tenants(
        &self,
        facts: &MemberFacts,
    ) -> Result<(Changes, SourceTenants, Definitions)> {
        let followed = facts.followed_tenant_changes();
        let mut rounds = 0;
        loop {
            // The active tenants come last, because applications may write to them at any moment.
            erased(self.compare_inactive_tenants(facts)).await?;
            let mut tenants = self.compare_and_activate_tenants(facts, &followed).await?;
            let now = self.read_both_schemas().await?;

            let mut repeats = 0;
            let mut changes = loop {
                let error = match self
                    .copy_missed_then_count_differences(facts, &now, &tenants.active)
                    .await
                {
                    Err(error) if error.kind() == Kind::SourceRefused => error,
                    counted => break counted?,
                };
                let compared = tenants.active;
                tenants = self.compare_and_activate_tenants(facts, &followed).await?;
                if !tenants.may_explain(&error, &compared, repeats) {
                    return Err(error);
                }
                if self.is_live_migration()? {
                    tenants.postpone_activated_since(&compared);
                }
                repeats += u64::from(tenants.active == compared);
            };

            changes.add_object_counts(self.watch.differences_in(&tenants.inactive));
            if !self.is_live_migration()? {
                return Ok((changes, tenants, now));
            }

            let mut later = self.compare_tenants(facts, &followed).await?;
            let mut due = self.due_tenants(facts, &later.inactive);
            due.extend(
                later
                    .active
                    .iter()
                    .filter(|it| tenants.active.binary_search(it).is_err())
                    .cloned(),
            );
            rounds += 1;

            if due.is_empty() || rounds == MAX_TENANT_ROUNDS {
                later.closed.extend(due.iter().map(Tenant::to_string));
                self.record_uncompared_tenants(&later)?;
                return Ok((changes, later, now));
            }
        }
    }

    /// Returns a function that builds the comparison of some tenants of the source with what the job has copied of them.
    pub(super) fn comparison_with_copied_versions<'s>(
        &'s self,
        facts: &'s MemberFacts,
        now: &'s Definitions,
    ) -> Result<impl Fn(&[Tenant]) -> Result<Comparison> + Sync + 's> {
        let versions = Arc::new(self.open_source_versions_file()?);
        if now.source_vector_names_changed(&self.source_definition)? {
            versions.clear()?;
        }
        let kept = self.target.open_kept_objects_file()?.map(Arc::new);
        let is_in_use = !self.job_created_target(facts)?
            || self.target.has_foreign_objects()? && !self.is_live_migration()?;
        let rereads_from = if self.verifies_before_block()? && facts.cut_over_result().is_none() {
            i64::MIN
        } else if facts.saw_source_change {
            // `--verify` has not judged the contents of these objects.
            self.began - MAX_CLOCK_SKEW_MS
        } else {
            i64::MAX
        };
        Ok(move |tenants: &[Tenant]| {
            let mut comparison = self.build_comparison(now, tenants)?;
            comparison.hidden.extend(
                self.target
                    .target_only_properties(facts.result_of_create_stage()?)?,
            );
            Ok(Comparison {
                rejected: self.rejected_keys(facts)?,
                copied: Some(versions.clone()),
                kept: kept.clone(),
                rereads_from,
                rereads_target_from: facts.written_until.unwrap_or(i64::MAX),
                vanished: is_in_use
                    .then(|| self.target.open_missing_keys_file())
                    .transpose()?,
                ..comparison
            })
        })
    }

    /// True if all contents are compared before writes are blocked, so that no alias leads to a copy that `--verify`
    /// would reject.
    pub(super) fn verifies_before_block(&self) -> Result<bool> {
        Ok(self.is_to_be_verified()?
            && recorded_write_block_settings(&self.target.folder.state()?)?.is_some())
    }

    /// Counts the objects that differ between source and target in these tenants, and counts again while a replica of
    /// the source is stale. The count starts again in each attempt, because the source may have changed. Objects that a
    /// cluster had left out of its listing are copied first, but only once in a job.
    async fn copy_missed_then_count_differences(
        &self,
        facts: &MemberFacts,
        now: &Definitions,
        tenants: &[Tenant],
    ) -> Result<Changes> {
        let comparison = self.comparison_with_copied_versions(facts, now)?;
        let mut tenants = tenants.to_vec();
        tenants.retain(|tenant| {
            !facts
                .shared
                .deleted_tenants
                .contains(&self.request.tenant_in_target(tenant))
        });
        let name = &self.request.collection;
        let policy = self.session.context().policy.apart();

        let stage = self.open_stage_progress("compare", facts).await?;
        let mut late = self
            .resume_copying_missing_objects(&stage, now, &tenants, &comparison)
            .await?;

        let progress = StageProgress::unrecorded();
        let mut check =
            StaleReplicaCheck::new(self.session, &policy, &self.source, name, tenants.to_vec());
        if !self.source.counts_by_replica_majority(name) {
            check.await_replica_repair_round().await?;
        }

        loop {
            check.record_counts_before_read().await?;
            let mut count = self.load_difference_count_progress(&progress, &tenants)?;
            self.count_differences_by_window(&mut count, &tenants, &comparison)
                .await?;
            let ControlFlow::Break(assurance) = check.decide_whether_to_reread().await? else {
                continue;
            };

            let changes = count.changes;
            if changes.added + changes.lost == 0
                || late.is_some()
                || facts.cut_over_result().is_some()
                || !self.may_copy_missing_objects().await?
            {
                self.source_assurance_recorder().record(assurance)?;
                return Ok(Changes {
                    copied_late: late.unwrap_or(0),
                    ..changes
                });
            }
            late = Some(
                self.copy_missing_objects(&stage, now, &tenants, &comparison)
                    .await?,
            );
        }
    }

    /// Counts the rejected objects that the source has deleted since. Only the first [`MAX_LOOKED_UP`] are looked up.
    async fn count_rejects_since_deleted(
        &self,
        rejected: &BTreeSet<Key>,
        tenants: &SourceTenants,
    ) -> Result<u64> {
        let mut gone = 0;
        for key in rejected.iter().take(MAX_LOOKED_UP) {
            let key = &key.in_tenant(self.request.tenant_in_source(&key.tenant));
            let there = self.source.has_object(&self.request.collection, key);
            // A request for an object of an inactive tenant would fail, or activate it.
            let is_active = tenants.active.binary_search(&key.tenant).is_ok();
            gone += u64::from(
                tenants.deleted.iter().any(|it| it == key.tenant.as_str())
                    || is_active && !there.await?,
            );
        }
        Ok(gone)
    }

    /// True if any attempt of the job was given `--verify`.
    pub fn is_to_be_verified(&self) -> Result<bool> {
        Ok(stage::WANTED.is_in(&self.target.folder.state()?))
    }

    /// Runs `--verify`: compares the contents of every copied object with the source, and stores the result in `facts`.
    pub async fn verify_contents(&self, facts: &mut MemberFacts) -> Result<()> {
        let compared = erased(self.compare_contents(facts, "verify", None)).await?;
        let saw_change = has_seen_source_change(&compared.found);
        let found = std::future::ready(Ok(compared.found));
        let made = stage::run_verification(self.session, &self.target.folder, found).await;
        let mut made = made.map_err(|error| error.within(NOT_COMPARED))?;

        made.findings.extend(compared.never_copied);
        facts.shared.verification = Some(made);
        facts.saw_source_change |= saw_change;
        if saw_change || compared.has_ended_watch {
            facts.caught_up_by = None;
            facts.shared.checked_by = None;
        }
        Ok(())
    }

    /// Compares the contents of every copied object with the source, from where an earlier attempt of the named stage has
    /// stopped. With `undone`, contents differ only if a power cut has undone their write.
    pub async fn compare_contents(
        &self,
        facts: &MemberFacts,
        stage: &str,
        undone: Option<&UndoneWrites>,
    ) -> Result<ComparedContents> {
        let presence = &self.seen.presence;
        let mut copied = self.copied_tenants(facts)?;
        presence.track_tenants(&copied);
        presence.refresh_deactivations_and_deletions().await?;
        copied.retain(|it| !presence.is_deleted(it) && !facts.shared.deleted_tenants.contains(it));
        let has_tenants = self.source_definition.has_tenants()?;

        // The comparison activates the inactive tenants, and does not tell who else uses them meanwhile.
        let has_watched = self.watch.reset();
        let to_activate_in_target = self.target.deactivate_and_plan_reactivation().await?;
        let presence_in_target = self.track_target_tenants(&copied).await?;
        let is_target_followed = presence_in_target.is_some();

        let missed = NeverCopied::open(self, facts)?;
        let was_never_copied = |key: &Key, times: Times| {
            missed
                .as_ref()
                .is_some_and(|it| it.check_object(key, times))
        };
        let tenants = has_tenants.then(|| copied.into_iter().collect());
        let mut skipped = self
            .target
            .target_only_properties(facts.result_of_create_stage()?)?;
        if self.request.skip_references {
            skipped.extend(self.source_definition.reference_names()?);
        }

        let mut excused = self.rejected_keys(facts)?;
        if facts.compare_stage_result().is_ok_and(|it| it.vanished > 0) {
            self.target.add_missing_keys_to(&mut excused).await?;
        }
        let kept = self.target.kept_objects()?;

        let part = CopiedPart {
            source: &self.source,
            source_name: &self.request.collection,
            target: &self.target.client,
            target_name: &self.request.name,
            selection: Selection {
                tenants,
                without_vectors: self.request.skip_vectors,
                left_out_properties: skipped,
                ..self.selection.clone()
            },
            renames: self.target.renames.clone(),
            moved: self.request.moved.clone(),
            conversion: self.conversion.clone(),
            rejected: excused,
            merged: !self.job_created_target(facts)?,
            protected: self.request.protected_parts(
                &self.source_definition,
                &facts.result_of_create_stage()?.definition,
                &self.selection.left_out,
            )?,
            is_kept: &|key, times, in_source| kept.contains(key, times, in_source),
            began: self.began,
            is_source_left_in_use: self.is_source_left_in_use()?,
            progress: self.open_stage_progress(stage, facts).await?,
            undone,
            presence: Some(presence).filter(|it| has_tenants && it.may_activate),
            cut_over: facts
                .cut_over_result()
                .map(|done| (done.target_time, done.source_time)),
            was_never_copied: &was_never_copied,
            to_activate_in_target,
            presence_in_target,
            to_activate: TenantsToActivate {
                tenants: self.seen.to_activate.clone(),
                folder: self.target.folder.clone(),
                visitor: None,
            },
        };

        let comparison = async {
            let is_following = part.presence.is_some();
            let found = verify_copy(self.session, part).await?;
            kept.check_lookups()?;
            if is_following {
                self.source_guard.require_same_collection().await?;
            }
            if is_target_followed {
                self.target.guard.require_same_collection().await?;
            }
            Ok(found)
        };
        let found: Result<diff::Comparison> = self.session.stop.cuts_short(comparison).await;
        let found = found.map_err(|error| error.within(NOT_COMPARED))?;

        let never_copied = missed.as_ref().map(NeverCopied::take_finding).transpose()?;
        Ok(ComparedContents {
            found,
            never_copied: never_copied.flatten(),
            has_ended_watch: has_watched && switches_aliases(&self.target.folder.state()?),
        })
    }

    /// Looks whether the target's server has restarted, and records what that has done to the copied objects. Returns
    /// true if it has compared both ends for that. Does nothing once applications may have moved to the target.
    /// `will_catch_up` is true if a catch-up follows.
    pub async fn check_for_restart(
        &self,
        job: &Job,
        facts: &mut MemberFacts,
        will_catch_up: bool,
    ) -> Result<bool> {
        let target = &self.target;
        if facts.cut_over_result().is_some() || facts.is_alias_switched().is_some() {
            return Ok(false);
        }
        let Some(search) = target.check_for_restart(job, None).await? else {
            return Ok(false);
        };

        loop {
            let undone = Some(&search.writes);
            let compared = erased(self.compare_contents(facts, "undone", undone)).await?;
            if compared.has_ended_watch {
                facts.caught_up_by = None;
            }
            if !UndoneWrites::lacks_earlier_findings(&compared.found) {
                break;
            }
            target.forget_all_stage_progress()?;
        }

        let mut found = search.writes.take_findings();
        if will_catch_up {
            // An interrupted catch-up also leaves objects without their references, and copies them again.
            let keys = Vec::from_iter(found.undone.iter().cloned());
            let versions = self.open_source_versions_file()?;
            let mut versions = versions.reader_for_keys(&keys);
            for key in &keys {
                if versions.version_of_key(key)? == Some(Version::Uncertain) {
                    found.undone.remove(key);
                }
            }
        }
        if self.request.sync.is_some() {
            // A sync refuses a standby that a merge has changed. Its last stage copies these objects again.
            let keys = Vec::from_iter(&found.undone | &found.doubtful);
            let versions = self.open_source_versions_file()?;
            versions.set_version_of_keys(&keys, Version::Uncertain)?;
            versions.make_durable()?;
        } else {
            let made = facts.result_of_create_stage()?;
            let command = |tenant: &Tenant| self.merge_command_for_hint(tenant);
            target.record_undone_objects(found, made, &command).await?;
        }
        target.finish_search_for_undone_writes(search)?;
        Ok(true)
    }

    /// The verdict on what the copy has read, and on its comparisons with the source.
    pub fn verdict_on_comparisons(&self, job: &Job, facts: &MemberFacts) -> Result<Verdict> {
        let changes = facts.compare_stage_result()?;
        if !changes.is_empty()
            || self.rejected_keys(facts)?.len() as u64 > changes.gone
            || self.target.has_outdated_objects()?
            || !self.describe_uncopyable_parts(job, facts)?.is_empty()
        {
            return Ok(Verdict::Incomplete);
        }
        let verified = facts
            .shared
            .judge_deleted_tenants_and_verification(self.is_to_be_verified()?, &mut Vec::new())?;
        let read = self.source_assurance_recorder();
        Ok(verified.max(read.verdict_on_read_completeness()?))
    }
}
