//! The stages of a copy, and the source and sink of each pass.

use std::collections::BTreeSet;
use std::sync::OnceLock;

use futures_util::future::select_all;
use serde_json::json;

use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::{CopyFacts, MemberFacts};
use crate::commands::copy::job_settings::{recorded_write_block_settings, switches_aliases};
use crate::commands::copy::migration::{self, Participant};
use crate::commands::copy::report::{CollectionOutcome, record_if_only_unmeasured};
use crate::commands::copy::sync;
use crate::compare::verify::stage;
use crate::engine::{Ends, SourceMemoryNeeds, Stage as _, Verb};
use crate::error::Result;
use crate::job::{self, Job, Pass, Summary, Tally, Verdict};
use crate::live::tenants::change::pair_tenants_with_status;
use crate::model::Tenant;
use crate::pipe::Group;
use crate::printed::{self, Flag, PrintedCommand};
use crate::receiver::{
    FinishedTarget, Receiver, Stage, Supplier, Target, TargetFacts, build_source_and_sink,
    create_or_check_targets,
};
use crate::recorded::notes::CATCH_UP;
use crate::session::rejects::{self, RejectGroup};
use crate::session::{OperationFuture, add_to_report};
use crate::sync::erased;
use crate::weaviate::{Client, TenantState, TenantStatus};

/// A running copy of one or more collections, as the engine's verb.
pub(super) struct Copy<'a> {
    pub receiver: Receiver<'a, CollectionCopy<'a>>,
    /// True if no collection may be finished without the others. That holds for a sync, and for a copy whose
    /// applications switch to the targets at the end.
    pub moves_together: bool,
    /// The final outcome of each collection, which is kept for the job's report.
    pub judged: OnceLock<Vec<CollectionOutcome>>,
}

impl Copy<'_> {
    pub fn is_sync(&self) -> bool {
        self.receiver
            .members
            .iter()
            .any(|it| it.request.sync.is_some())
    }

    /// Awaits `run`, and meanwhile watches the inactive tenants that the job has compared.
    pub async fn run_while_watching_tenants<T>(&self, run: impl Future<Output = T>) -> T {
        let mut watches = vec![erased(std::future::pending())];
        for member in &self.receiver.members {
            if member.seen.presence.may_activate {
                watches.push(erased(
                    member
                        .watch
                        .keep_looking(&member.source, &member.request.collection),
                ));
            }
        }
        tokio::select! {
            outcome = run => outcome,
            (never, ..) = select_all(watches) => match never {},
        }
    }

    /// Repeats a finished `--catch-up` that an earlier attempt has made, or after which the source may have changed.
    /// A catch-up undoes the applications' writes to the target, and only a job that has yet to switch an alias knows
    /// that there are none. Any other job just compares.
    async fn repeat_outdated_catch_up(&self, group: &mut [Participant<'_>]) -> Result<()> {
        let is_outdated = group.iter().any(|(member, facts)| {
            facts.catch_up_result().is_some() && facts.caught_up_by != Some(member.target.attempt)
        });
        let is_decided = group.iter().any(|(_, facts)| {
            facts.cut_over_result().is_some() || facts.is_alias_switched().is_some()
        });
        if !is_outdated || is_decided || !switches_aliases(&self.receiver.folder.state()?) {
            return Ok(());
        }
        let in_use = self.receiver.find_switched_targets(group).await?;
        let mut due: Vec<Participant<'_>> = Vec::new();
        for ((member, facts), is_in_use) in group.iter_mut().zip(in_use) {
            if !is_in_use {
                due.push((*member, &mut **facts));
            }
        }
        migration::catch_up(&mut due).await
    }

    async fn run_stage(&self, stage: Stage, job: &Job, facts: &mut CopyFacts) -> Result<()> {
        let mut group = self
            .receiver
            .prepare_collections_for_stage(stage, job, &mut facts.members)
            .await?;
        group.retain(|(_, facts)| !facts.is_source_deleted);
        if matches!(
            stage,
            Stage::Compare | Stage::Settle | Stage::SwitchAlias | Stage::Release
        ) {
            erased(self.repeat_outdated_catch_up(&mut group)).await?;
        }
        if matches!(
            stage,
            Stage::CatchUp | Stage::CutOver | Stage::MakeSearchable
        ) {
            for (member, facts) in &mut group {
                let will_catch_up = !matches!(stage, Stage::MakeSearchable);
                let checked = erased(member.check_for_restart(job, facts, will_catch_up)).await;
                checked.map_err(|error| error.of_member(member.number))?;
            }
        }

        match stage {
            Stage::Create => create_or_check_target_collections(group).await?,
            Stage::CheckStandbys => sync::check_standbys_syncable(&group).await?,
            Stage::Sync => {
                sync::sync_standbys(&mut group).await?;
                self.receiver.deactivate_borrowed_tenants().await?;
            }
            Stage::CatchUp => {
                // The long wait for the indexes comes first, so that little changes after the last pass.
                for (member, facts) in &group {
                    let outcome = member.make_searchable(job, facts).await;
                    outcome.map_err(|error| error.of_member(member.number))?;
                }
                migration::catch_up(&mut group).await?;
            }
            Stage::CutOver => {
                migration::cut_over(job, &mut group).await?;
                for (member, facts) in group {
                    if facts.is_alias_switched() != Some(true) {
                        self.receiver.record_deleted_tenants(member, facts).await?;
                    }
                }
            }
            Stage::SwitchAlias => {
                Box::pin(self.receiver.switch_aliases(job, &mut group)).await?;
                self.receiver.deactivate_borrowed_tenants().await?;
            }
            Stage::CheckConflicts
            | Stage::CreateTenants
            | Stage::FindIds
            | Stage::Delete
            | Stage::CheckReplicas
            | Stage::MakeSearchable
            | Stage::Count
            | Stage::Compare
            | Stage::Verify
            | Stage::RecordStandby
            | Stage::Settle
            | Stage::Release
            | Stage::Switch => {
                self.receiver
                    .run_stage_per_collection(stage, job, group)
                    .await?
            }
        }
        Ok(())
    }

    /// Returns the outcome of each collection that the job has finished and handed over to the user.
    fn judge_finished_collections(
        &self,
        job: &Job,
        facts: &CopyFacts,
    ) -> Result<Vec<CollectionOutcome>> {
        let mut finished = Vec::new();
        let mut all = Vec::new();
        for (member, facts) in self.receiver.members.iter().zip(&facts.members) {
            if facts.shared.is_released {
                let judged = member.collection_outcome(job, facts)?;
                finished.push(FinishedTarget {
                    name: member.target.name.clone(),
                    verdict: judged.summary.verdict,
                    notes: judged.summary.notes.clone(),
                });
                all.push(judged);
            }
        }
        *self.receiver.finished.lock() = finished;
        Ok(all)
    }

    fn stages_around_passes(&self, facts: &CopyFacts) -> Result<(Vec<Stage>, Vec<Stage>)> {
        let state = self.receiver.folder.state()?;
        let is_sync = self.is_sync();
        let any = |is: fn(&CollectionCopy<'_>) -> bool| self.receiver.members.iter().any(is);
        // Once an alias was switched, applications write to the target, and nothing may be copied any more.
        let may_block = |facts: &MemberFacts| {
            facts.is_alias_switched().is_none() || facts.cut_over_result().is_some()
        };
        let is_blocking =
            recorded_write_block_settings(&state)?.is_some() && facts.members.iter().all(may_block);
        let is_switched = facts
            .members
            .iter()
            .any(|it| it.is_alias_switched() == Some(true));
        let is_growing = any(|it| it.is_standby) && any(|it| !it.is_standby);
        let catches_up = CATCH_UP.is_in(&state) && !is_blocking && !is_switched;
        Ok(self.receiver.stages_around_passes(&[
            (Stage::CheckStandbys, is_growing),
            (Stage::FindIds, any(|it| it.selects_ids_across_tenants())),
            (Stage::CheckReplicas, any(|it| it.target.has_replicas())),
            (Stage::CatchUp, catches_up),
            (Stage::CutOver, is_blocking),
            (Stage::Compare, !is_blocking && !is_sync),
            (Stage::Verify, stage::WANTED.is_in(&state) && !is_sync),
            (Stage::RecordStandby, is_sync),
            (Stage::SwitchAlias, switches_aliases(&state) && !is_blocking),
            (Stage::Sync, is_sync),
        ]))
    }

    /// Adds to the job's report the result of each collection, the rejected objects by reason, and the result of
    /// `--verify`.
    pub fn add_results_to_report(&self) -> Result<()> {
        let folder = &self.receiver.folder;
        if let Some(judged) = self.judged.get() {
            let mut file = folder.rejects()?;
            // Objects that a later pass has copied are no longer rejected.
            file.truncate(0)?;
            for (member, judged) in (0..).zip(judged) {
                file.append(judged.rejects.iter().map(|reject| reject.line(member)))?;
            }
            file.sync()?;
            let reports = judged.iter().map(|judged| judged.report.clone());
            add_to_report(folder, "collections", Vec::from_iter(reports))?;
        }
        if self.receiver.members.len() == 1 {
            stage::add_verification_to_report(folder)?;
        }
        let reasons = rejects::read_grouped_by_reason(folder, None)?;
        let reasons: Vec<_> = reasons.iter().map(RejectGroup::to_report_json).collect();
        add_to_report(folder, "rejects", json!({"by_reason": reasons}))
    }
}

impl Verb for Copy<'_> {
    type Stage = Stage;
    type Facts = CopyFacts;

    fn before(&self, facts: &CopyFacts) -> Result<Vec<Stage>> {
        Ok(self.stages_around_passes(facts)?.0)
    }

    fn after(&self, facts: &CopyFacts) -> Result<Vec<Stage>> {
        Ok(self.stages_around_passes(facts)?.1)
    }

    fn passes(&self) -> Vec<Pass> {
        self.receiver.passes_that_job_needs()
    }

    fn members(&self) -> u32 {
        self.receiver.members.len() as u32
    }

    fn dependents(&self, member: job::Member) -> Vec<job::Member> {
        if self.moves_together {
            return (0..self.members()).filter(|it| *it != member).collect();
        }
        self.receiver.transitively_referring_collections(member)
    }

    async fn run(&self, stage: Stage, job: &Job, mut facts: CopyFacts) -> Result<CopyFacts> {
        facts
            .members
            .resize_with(self.receiver.members.len(), MemberFacts::default);
        while let Err(error) = Box::pin(self.run_stage(stage, job, &mut facts)).await {
            let mut has_lost = false;
            for (member, facts) in self.receiver.members.iter().zip(&mut facts.members) {
                if !facts.is_source_deleted
                    && member
                        .build_source_deletion_detector()?
                        .is_source_deletion_error(&error)
                        .await
                {
                    member.abandon_after_source_deletion(facts).await?;
                    has_lost = true;
                }
            }
            if !has_lost {
                return Err(error);
            }
        }
        if matches!(stage, Stage::Release) && !self.is_sync() {
            self.judge_finished_collections(job, &facts)?;
        }
        Ok(facts)
    }

    async fn ends(&self, pass: Pass, job: &Job, facts: &CopyFacts) -> Result<Ends> {
        let open = self
            .receiver
            .prepare_collections_for_pass(pass, job, &facts.members)
            .await?;
        if pass == Pass::Objects {
            let ends = self
                .receiver
                .read_each_collection(job, open.clone(), |member, facts| {
                    erased(async move {
                        let opened = member.open_objects_pass(job, facts).await;
                        let (source, sink) =
                            opened.map_err(|error| error.of_member(member.number))?;
                        let sink = member.wrap_in_training_sink(sink, job, facts)?;
                        let made = facts.result_of_create_stage()?;
                        let target = &member.target;
                        let objects = member.seen.count;
                        erased(target.record_uptime_before_writes(job, made, objects)).await?;
                        Ok((member.number, (source, sink)))
                    })
                })
                .await?;
            self.receiver.discount_retries_before_writes(job);
            let (sources, sinks) = Group::of(ends).unzip();
            let expected = open
                .iter()
                .map(|(member, _)| member.source_object_count())
                .sum();
            let is_far = open
                .iter()
                .any(|(member, _)| member.target.client.has_high_latency());
            return Ok(Ends::new(sources, sinks)
                .expecting(expected)
                .with_vectorizer(self.receiver.targets().any(|it| it.has_vectorizer()))
                .with_serial_collections(self.receiver.announce_serial_collections()?)
                .with_awaited_collections(self.receiver.awaited_collections())
                .with_distant_sink(is_far, SourceMemoryNeeds::PAGES));
        }
        sync::sync_referenced_standbys(&self.receiver.members).await?;
        let mut all = Vec::new();
        for (member, facts) in open {
            let made = facts.result_of_create_stage()?;
            member
                .target
                .record_start_of_references(made, member.seen.count)
                .await?;
            all.push(member.open_references_pass(facts)?);
        }
        build_source_and_sink(all).await
    }

    fn summary(&self, job: &Job, facts: &CopyFacts) -> Result<Summary> {
        let all = self.judge_finished_collections(job, facts)?;
        let tally = Tally {
            accepted: all.iter().map(|it| it.summary.tally.accepted).sum(),
            rejected: all.iter().map(|it| it.summary.tally.rejected).sum(),
            ..job.tally
        };
        record_if_only_unmeasured(&self.receiver.folder, &all)?;
        // A second result is dropped, because it is the same each time.
        let _ = self.judged.set(all);
        Ok(self.receiver.summarize_finished_collections(tally))
    }
}

/// Runs [`Stage::Create`]: creates the target collections or checks those to merge into, and stores each result in
/// the facts. Existing standbys and targets that already have a result are skipped.
async fn create_or_check_target_collections(mut group: Vec<Participant<'_>>) -> Result<()> {
    for (member, facts) in &mut group {
        facts.shared.is_released = member.is_standby;
    }
    group.retain(|(_, facts)| {
        !facts.shared.is_released && facts.full_create_stage_result().is_err()
    });
    let mut targets = Vec::new();
    for (member, _) in &group {
        let recorded = Box::pin(member.record_source_training_states()).await;
        recorded.map_err(|error| error.of_member(member.number))?;
        targets.push((
            &member.target,
            member.request.tenants_in_target(&member.seen.chosen),
        ));
    }
    let all = create_or_check_targets(targets).await?;
    for ((member, facts), made) in group.into_iter().zip(all) {
        facts.created = Some(member.build_create_stage_result(made)?);
    }
    Ok(())
}

impl Supplier for CollectionCopy<'_> {
    type Facts = MemberFacts;
    const LAST_CHECK: Stage = Stage::Compare;

    fn target(&self) -> &Target<'_> {
        &self.target
    }

    fn has_objects(&self) -> bool {
        !self.is_standby
    }

    fn has_small_source(&self) -> bool {
        self.seen.is_small()
    }

    fn source_client(&self) -> Option<&Client> {
        Some(&self.source)
    }

    fn tenants_to_create(&self, facts: &MemberFacts) -> Result<Vec<TenantState>> {
        let mut tenants = facts.full_create_stage_result()?.tenants.clone();
        let followed = facts.followed_tenant_changes();
        tenants.retain(|tenant| followed.target_has_tenant(&tenant.name, true));
        tenants.retain(|tenant| !followed.created.contains(&tenant.name));
        tenants.extend(pair_tenants_with_status(
            &followed.created,
            TenantStatus::Hot,
        ));
        Ok(tenants)
    }

    fn decide_final_tenant_states<'s>(
        &'s self,
        facts: &'s MemberFacts,
    ) -> OperationFuture<'s, Vec<TenantState>> {
        Box::pin(self.remaining_tenant_states(facts))
    }

    fn tenants_with_objects(&self, facts: &MemberFacts) -> Result<BTreeSet<Tenant>> {
        Ok(self.request.tenants_in_target(&self.copied_tenants(facts)?))
    }

    fn merge_command_for_hint(&self, tenant: &Tenant) -> PrintedCommand {
        let request = &self.request;
        let from = self.source.address();
        let to = self.target.client.address();
        let in_source = request.tenant_in_source(tenant);
        let tenant = in_source
            .name()
            .map(|it| [Flag::Tenants(vec![it.to_owned()]), Flag::ActivateTenants]);
        let for_all = request.tenant_for_all.iter();
        let patch = request.reshape.patch.iter();
        PrintedCommand::of(printed::Verb::Copy, &request.collection)
            .operands([&request.name])
            .on_server(from)
            .with((from != to).then(|| Flag::TargetUrl(to.to_owned())))
            .with(tenant.into_iter().flatten())
            .with(for_all.map(|it| Flag::TenantForAll(it.to_string())))
            .with(patch.map(|_| Flag::AsTyped("schema-patch", "FILE")))
            .with([Flag::Merge])
    }

    fn has_last_check(&self) -> bool {
        self.request.sync.is_none()
    }

    fn run_last_check<'s>(
        &'s self,
        job: &'s Job,
        facts: &'s mut MemberFacts,
    ) -> OperationFuture<'s, ()> {
        Box::pin(async move {
            if facts.cut_over_result().is_some() {
                self.renew_lasting_block().await?;
            }
            facts.changes = Some(erased(self.count_remaining_differences(job, facts)).await?);
            if erased(self.check_for_restart(job, facts, false)).await? {
                // The source may have changed during that long comparison.
                facts.changes = Some(erased(self.count_remaining_differences(job, facts)).await?);
            }
            // Check the indexes again, because the comparison may have copied objects that a stale replica had not
            // listed.
            self.make_searchable(job, facts).await
        })
    }

    fn check_right_before_switch<'s>(
        &'s self,
        job: &'s Job,
        facts: &'s mut MemberFacts,
    ) -> OperationFuture<'s, ()> {
        Box::pin(async move {
            if self.target.definition.has_tenants()? {
                // The tenants have their final states, and the source may have activated an inactive one since.
                let inactive = &self.target.inactive;
                let filled = self.tenants_with_objects(facts)?;
                inactive.load_existing_inactive_tenants(filled).await?;
                self.target.deactivate_and_list_inactive_tenants().await?;
            }
            self.run_last_check(job, facts).await?;
            erased(self.leave_tenants_to_applications(facts)).await
        })
    }

    fn verdict_on_checks(&self, job: &Job, facts: &MemberFacts, _: &[Self]) -> Result<Verdict> {
        self.verdict_on_comparisons(job, facts)
    }

    fn run_stage_work_needing_source<'s>(
        &'s self,
        stage: Stage,
        job: &'s Job,
        facts: &'s mut MemberFacts,
        group: &'s [Self],
    ) -> OperationFuture<'s, ()> {
        Box::pin(async move {
            // Only a sync may change a standby that has its record.
            let has_record = job
                .stages
                .iter()
                .any(|it| it == Stage::RecordStandby.name());
            match stage {
                Stage::CheckConflicts => self.refuse_conflicts(facts).await?,
                Stage::FindIds if self.selects_ids_across_tenants() => {
                    facts.distinct_ids = Some(self.count_existing_selected_ids(facts).await?);
                }
                Stage::CheckReplicas if self.target.has_replicas() => {
                    self.replicate_copied_objects(job, facts).await?;
                }
                Stage::MakeSearchable if !has_record => {
                    if facts.written_until.is_none()
                        && switches_aliases(&self.target.folder.state()?)
                    {
                        facts.written_until = self.target.client.server_time().await?;
                    }
                    self.make_searchable(job, facts).await?
                }
                Stage::Compare => {
                    self.run_last_check(job, facts).await?;
                    facts.dangling =
                        Box::pin(self.find_dangling_reference_rejects(facts, group)).await?;
                }
                Stage::Verify => self.verify_contents(facts).await?,
                Stage::RecordStandby => sync::create_standby_record(self, job, facts).await?,
                Stage::Settle => {
                    facts.settled = Some(self.create_aliases_and_count_expired(facts).await?)
                }
                Stage::Release => erased(self.check_lasting_block(facts)).await?,
                Stage::CheckStandbys
                | Stage::Create
                | Stage::CreateTenants
                | Stage::FindIds
                | Stage::Delete
                | Stage::CheckReplicas
                | Stage::CatchUp
                | Stage::CutOver
                | Stage::MakeSearchable
                | Stage::Count
                | Stage::SwitchAlias
                | Stage::Switch
                | Stage::Sync => {}
            }
            Ok(())
        })
    }
}
