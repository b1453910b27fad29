//! The stages of a restore, and the source and sink of each pass.

use std::collections::BTreeSet;

use serde_json::{Value, json};
use tokio::sync::OnceCell;

use crate::archive::Contents;
use crate::commands::request::RestoreOptions;
use crate::commands::restore::archive_plan::is_small_archive;
use crate::commands::restore::collection_restore::CollectionRestore;
use crate::commands::restore::dangling_references::record_lacking_references;
use crate::commands::restore::facts::{MemberFacts, RestoreFacts};
use crate::commands::restore::precheck::selection::is_offloaded;
use crate::commands::restore::precheck::tenants::{
    foreign_file_tenant_states, parse_tenant_status,
};
use crate::commands::restore::replace::deletion::delete_objects_archive_lacks;
use crate::commands::restore::scratch::is_scratch_collection;
use crate::compare::verify::stage;
use crate::engine::{Ends, SourceMemoryNeeds, Verb};
use crate::error::{Error, Result};
use crate::event::Notice;
use crate::inventory::points::restore_command_for_archive;
use crate::job::{self, Job, Pass, Summary, Verdict};
use crate::model::Tenant;
use crate::pipe::Group;
use crate::printed::{Flag, PrintedCommand};
use crate::receiver::{
    FinishedTarget, Receiver, Stage, Supplier, Target, TargetFacts, build_source_and_sink,
    create_or_check_targets,
};
use crate::recorded::notes::{DAMAGED, DELETED_OBJECTS, REPLACING_OBJECTS, SERVER_START_TIME};
use crate::session::report::{self, TIMES_NOT_RESTORED};
use crate::session::shares::choose_lane_and_share_counts;
use crate::session::{OperationFuture, add_to_report};
use crate::sync::{Mutex, erased};
use crate::weaviate::{TenantState, TenantStatus};

/// A restore job as the engine runs it, with all collections that it restores.
pub(super) struct Restore<'a> {
    pub receiver: Receiver<'a, CollectionRestore<'a>>,
    /// The entry of each collection for `report.json`, once the collections have their verdicts.
    pub judged: Mutex<Vec<Value>>,

    /// The collections whose archives have failed their check in this attempt.
    pub damaged: Mutex<Vec<job::Member>>,
    /// Set once this attempt of `--replace` has deleted the objects that the archive lacks ahead of their stage, to
    /// make room. True if there were any.
    pub has_made_room: OnceCell<bool>,
}

impl Restore<'_> {
    /// Returns the stages of this restore that run before its passes, and those that run after them.
    fn stages_around_passes(&self) -> Result<(Vec<Stage>, Vec<Stage>)> {
        let any = |is: fn(&RestoreOptions) -> bool| {
            self.receiver.members.iter().any(|it| is(&it.request))
        };
        let verifies = stage::WANTED.is_in(&self.receiver.folder.state()?);
        Ok(self.receiver.stages_around_passes(&[
            (Stage::Delete, any(|it| it.replace)),
            (Stage::Count, true),
            (Stage::Verify, verifies && any(|it| !it.skip_data)),
            (Stage::Switch, any(|it| it.switch_alias.is_some())),
        ]))
    }

    /// Runs the stage `Create`: checks every archive, and only then creates or checks the target collections.
    async fn run_create_stage(&self, job: &Job, facts: &mut RestoreFacts) -> Result<()> {
        self.record_merge_start_time().await?;
        let mut all = Vec::new();
        let mut targets = Vec::new();
        let mut expected = 0;
        for (member, facts) in self.receiver.members.iter().zip(&mut facts.members) {
            if facts.result_of_create_stage().is_ok() {
                expected += facts.selected_archive_part()?.expected;
            } else if !job.set_aside.contains_key(&member.number) {
                let taken = member.check_archive_and_select().await;
                self.record_archive_damage_status(member, taken.as_ref().err())?;
                let taken = taken.map_err(|error| error.of_member(member.number))?;
                expected += taken.expected;
                targets.push((&member.target, member.tenants_to_change(&taken)?));
                all.push((facts, taken));
            }
        }
        self.receiver.folder.update_state(|state| {
            state.total = Some(expected);
            for member in &self.receiver.members {
                if !member.archive.is_undated_foreign_file() {
                    let archive_time = member.archive.header().started;
                    member.target.note_start_of_restore(state, archive_time);
                }
            }
        })?;
        for ((facts, taken), made) in all.into_iter().zip(create_or_check_targets(targets).await?) {
            facts.created = Some((taken, made));
        }
        Ok(())
    }

    /// Records in the job's state whether the check of the archive of `member` has found damage. If it has, the job may
    /// continue with another archive.
    fn record_archive_damage_status(
        &self,
        member: &CollectionRestore<'_>,
        error: Option<&Error>,
    ) -> Result<()> {
        let note = DAMAGED.of_member(member.number);
        let is_damaged = error.is_some_and(Error::can_be_salvaged);
        if is_damaged {
            self.damaged.lock().push(member.number);
        }
        if is_damaged || error.is_none() && note.is_in(&self.receiver.folder.state()?) {
            self.receiver
                .folder
                .update_state(|state| note.set(state, &is_damaged))?;
        }
        Ok(())
    }

    /// Records the server's time before a merge. If the rejects of the merge are sent again, that time tells which
    /// objects were changed since.
    async fn record_merge_start_time(&self) -> Result<()> {
        let Some(member) = self
            .receiver
            .members
            .first()
            .filter(|member| member.request.merge)
        else {
            return Ok(());
        };
        if !SERVER_START_TIME.is_in(&self.receiver.folder.state()?)
            && let Some(time) = member.target.client.server_time().await?
        {
            self.receiver
                .folder
                .update_state(|state| SERVER_START_TIME.set(state, &time))?;
        }
        Ok(())
    }

    /// Gives a verdict to each collection that was not set aside after a failure, and stores the report entries of all
    /// collections.
    fn record_verdicts(&self, job: &Job, facts: &RestoreFacts) -> Result<()> {
        let mut finished = Vec::new();
        let mut judged = Vec::new();
        let group = &self.receiver.members;
        let all_facts = &facts.members;
        for (member, facts) in group.iter().zip(all_facts) {
            let name = member.target.name.clone();
            let tally = job.tally_of(member.number);
            let references = job
                .references
                .get(&member.number)
                .copied()
                .unwrap_or_default();
            let error = if facts.shared.is_released {
                None
            } else {
                job.set_aside.get(&member.number)
            };
            let mut notes = Vec::from_iter(error.cloned());
            let verdict = error
                .is_none()
                .then(|| member.verdict_with_notes(job, facts, group, &mut notes))
                .transpose()?;
            notes.extend(member.shrunken_tenants_advice(group, all_facts)?);

            judged.push(json!({
                "collection": name.as_str(),
                "archive": member.request.archive.display().to_string(),
                "seal": member.archive.hash(),
                "exit_code": verdict.map(Verdict::exit_code),
                "accepted": tally.accepted,
                "rejected": tally.rejected,
                "references_rejected": references.rejected,
                "digests": facts.shared.source_and_target_digests(),
                "notes": notes,
            }));
            finished.extend(verdict.map(|verdict| FinishedTarget {
                name,
                verdict,
                notes,
            }));
        }

        *self.receiver.finished.lock() = finished;
        *self.judged.lock() = judged;
        Ok(())
    }

    /// Moves all aliases of `--switch-alias` if every collection is complete, and otherwise none. A collection that has
    /// failed leaves the decision to a later attempt.
    async fn switch_aliases(&self, job: &Job, facts: &mut RestoreFacts) -> Result<()> {
        if !job.set_aside.is_empty() {
            return Ok(());
        }
        // Until the aliases have moved, no error may call a collection complete.
        self.receiver.finished.lock().clear();
        let mut group = Vec::from_iter(self.receiver.members.iter().zip(&mut facts.members));
        self.receiver.switch_aliases(job, &mut group).await
    }

    /// Writes the report of an attempt that has ended with `error` after it finished some of the collections.
    pub fn write_failure_report(&self, error: &Error) -> Result<()> {
        let mut judged = self.judged.lock().clone();
        for failed in judged.iter_mut().filter(|it| it["exit_code"].is_null()) {
            failed["exit_code"] = error.kind().exit_code().into();
        }
        report::write_provisional_report(&self.receiver.folder, error, judged.into())
    }

    /// Adds the results for the archives and their collections to the report.
    pub fn add_results_to_report(&self, summary: &Summary) -> Result<()> {
        if let [member] = &self.receiver.members[..] {
            return member.add_details_to_report(&summary.notes);
        }
        let judged = self.judged.lock().clone();
        add_to_report(
            &self.receiver.folder,
            "not_restored",
            json!([TIMES_NOT_RESTORED]),
        )?;
        add_to_report(&self.receiver.folder, "collections", judged)
    }
}

impl Verb for Restore<'_> {
    type Stage = Stage;
    type Facts = RestoreFacts;

    fn before(&self, _: &RestoreFacts) -> Result<Vec<Stage>> {
        Ok(self.stages_around_passes()?.0)
    }

    fn after(&self, _: &RestoreFacts) -> Result<Vec<Stage>> {
        Ok(self.stages_around_passes()?.1)
    }

    fn passes(&self) -> Vec<Pass> {
        self.receiver.passes_that_job_needs()
    }

    fn members(&self) -> u32 {
        self.receiver.members.len() as u32
    }

    fn dependents(&self, member: job::Member) -> Vec<job::Member> {
        self.receiver.transitively_referring_collections(member)
    }

    async fn run(&self, stage: Stage, job: &Job, mut facts: RestoreFacts) -> Result<RestoreFacts> {
        let receiver = &self.receiver;
        let all = &mut facts.members;
        all.resize_with(receiver.members.len(), MemberFacts::default);
        let due = receiver
            .prepare_collections_for_stage(stage, job, all)
            .await?;
        match stage {
            Stage::Create => self.run_create_stage(job, &mut facts).await?,
            Stage::Switch => Box::pin(self.switch_aliases(job, &mut facts)).await?,
            Stage::CheckStandbys
            | Stage::CheckConflicts
            | Stage::CreateTenants
            | Stage::FindIds
            | Stage::Delete
            | Stage::CheckReplicas
            | Stage::CatchUp
            | Stage::CutOver
            | Stage::MakeSearchable
            | Stage::Count
            | Stage::Compare
            | Stage::Verify
            | Stage::RecordStandby
            | Stage::Settle
            | Stage::SwitchAlias
            | Stage::Release
            | Stage::Sync => receiver.run_stage_per_collection(stage, job, due).await?,
        }
        if stage == Stage::Settle
            && let Some(member) = receiver.members.first()
        {
            member.target.record_end_of_restore()?;
        }
        if stage == Stage::Release {
            self.record_verdicts(job, &facts)?;
        }
        Ok(facts)
    }

    async fn ends(&self, pass: Pass, job: &Job, facts: &RestoreFacts) -> Result<Ends> {
        let mut open = self
            .receiver
            .prepare_collections_for_pass(pass, job, &facts.members)
            .await?;
        if open
            .iter()
            .all(|(member, _)| member.request.everything.is_some())
        {
            // After a disaster, small collections should not wait for a large one.
            open.sort_by_key(|(member, _)| member.archive.object_count());
        }

        let mut expected = 0;
        let mut sources = Vec::new();
        let mut sinks = Vec::new();
        if pass == Pass::References {
            let mut all = Vec::new();
            for (member, facts) in open {
                let objects = facts.selected_archive_part()?.expected;
                let made = facts.result_of_create_stage()?;
                member
                    .target
                    .record_start_of_references(made, objects)
                    .await?;
                expected += objects;
                all.push(member.build_second_pass_inputs(job, facts)?);
            }
            return Ok(build_source_and_sink(all).await?.expecting(Some(expected)));
        }

        let state = self.receiver.folder.state()?;
        let mut of_shares = None::<Vec<_>>;
        let opened = self
            .receiver
            .read_each_collection(job, open, |member, facts| {
                erased(async move {
                    let source = member.open_archive_source(facts).await;
                    let source = source.map_err(|it| it.of_member(member.number))?;
                    let objects = facts.selected_archive_part()?.expected;
                    let sink = member.open_first_pass_sink(job, facts)?;
                    if member.has_objects() {
                        let made = facts.result_of_create_stage()?;
                        let target = &member.target;
                        erased(target.record_uptime_before_writes(job, made, objects)).await?;
                    }
                    Ok((member.number, objects, source, sink))
                })
            });
        for (number, objects, source, sink) in opened.await? {
            let tuning = &self.receiver.session.tuning;
            if let Some((lanes, _)) = choose_lane_and_share_counts(&state, tuning, objects)? {
                let lanes = source.split_into_even_ranges(lanes).into_iter();
                let lanes = lanes.map(|range| (number, range));
                of_shares.get_or_insert_default().extend(lanes);
            }
            sources.push((number, source));
            sinks.push((number, sink));
            expected += objects;
        }
        self.receiver.discount_retries_before_writes(job);

        let ends = Ends::new(Group::of(sources), Group::of(sinks));
        let is_far = self
            .receiver
            .members
            .iter()
            .any(|it| it.target.client.has_high_latency());
        let units = self
            .receiver
            .members
            .iter()
            .map(|it| it.archive.memory_bytes_per_lane());
        let ends = ends.with_distant_sink(
            is_far,
            SourceMemoryNeeds {
                bytes_per_lane: units.max().unwrap_or(0),
                is_decimal: self
                    .receiver
                    .members
                    .iter()
                    .all(|it| it.archive.is_own_document_with_vectors()),
            },
        );
        let ends = ends.with_serial_collections(self.receiver.announce_serial_collections()?);
        let ends = ends.with_awaited_collections(self.receiver.awaited_collections());
        let ends = ends.with_vectorizer(self.receiver.targets().any(|it| it.has_vectorizer()));
        Ok(ends.expecting(Some(expected)).with_lanes(of_shares))
    }

    async fn make_room(&self, job: &Job, facts: &RestoreFacts) -> Result<bool> {
        let delete = Box::pin(async {
            let mut gone = 0;
            for (member, facts) in self
                .receiver
                .collections_still_being_written(job, &facts.members)
            {
                if member.request.replace {
                    let made = &facts.result_of_create_stage()?.definition;
                    gone += delete_objects_archive_lacks(&member.target, made, &member.safety)
                        .await?
                        .gone;
                }
            }
            Ok::<_, Error>(gone > 0)
        });
        self.has_made_room.get_or_try_init(|| delete).await.copied()
    }

    fn summary(&self, job: &Job, facts: &RestoreFacts) -> Result<Summary> {
        self.record_verdicts(job, facts)?;
        if !self.receiver.members.iter().any(Supplier::has_objects) {
            self.receiver.session.reporter.notice(Notice::SchemaOnly);
        }
        Ok(self.receiver.summarize_finished_collections(job.tally))
    }
}

impl Supplier for CollectionRestore<'_> {
    type Facts = MemberFacts;
    const LAST_CHECK: Stage = Stage::Count;

    fn target(&self) -> &Target<'_> {
        &self.target
    }

    fn has_scratch_target(&self) -> bool {
        is_scratch_collection(&self.target.name)
    }

    fn has_objects(&self) -> bool {
        !self.request.skip_data && self.archive.header().contents != Contents::SchemaOnly
    }

    fn has_small_source(&self) -> bool {
        is_small_archive(&self.archive)
    }

    fn tenants_to_create(&self, facts: &MemberFacts) -> Result<Vec<TenantState>> {
        if !self.target.definition.has_tenants()? || self.request.retry.is_some() {
            return Ok(Vec::new());
        }
        let selection = &facts.selected_archive_part()?.selection;
        if !self.archive.is_ours() {
            return foreign_file_tenant_states(&self.archive, selection);
        }
        let skipped = self.archive.skipped_tenants();
        let mut tenants = Vec::new();
        for tenant in self
            .archive
            .tenants()
            .iter()
            .filter(|it| !skipped.contains(&it.name))
        {
            let is_chosen = selection
                .tenants
                .as_ref()
                .is_none_or(|chosen| chosen.contains(&Tenant::named(&tenant.name)));
            let mut status = parse_tenant_status(&tenant.status)?;
            if is_chosen && !is_offloaded(status) {
                if self
                    .target
                    .inactive
                    .is_created_by_job(&Tenant::named(&tenant.name))
                {
                    status = TenantStatus::Cold;
                }
                tenants.push(TenantState {
                    name: tenant.name.clone(),
                    status,
                });
            }
        }
        Ok(tenants)
    }

    fn tenants_with_objects(&self, facts: &MemberFacts) -> Result<BTreeSet<Tenant>> {
        self.tenants_to_change(facts.selected_archive_part()?)
    }

    fn merge_command_for_hint(&self, tenant: &Tenant) -> PrintedCommand {
        let request = &self.request;
        let moved = self
            .archive
            .tenant_move()
            .filter(|it| it.from != Tenant::NONE);
        let tenants = match moved {
            Some(moved) => vec![moved.from.to_string()],
            None if *tenant != Tenant::NONE => vec![tenant.to_string()],
            None => request.tenants.clone(),
        };
        let for_all = request.reading.tenant_for_all.iter();
        let url = self.target.client.address().to_owned();
        restore_command_for_archive(&self.archive, &request.archive)
            .with([
                Flag::Name(self.target.name.to_string()),
                Flag::Tenants(tenants),
            ])
            .with(for_all.map(|it| Flag::TenantForAll(it.to_string())))
            .with([Flag::Url(url)])
            .with(request.flags_to_repeat(&self.archive, &[Flag::Merge]))
    }

    fn run_last_check<'s>(
        &'s self,
        job: &'s Job,
        facts: &'s mut MemberFacts,
    ) -> OperationFuture<'s, ()> {
        Box::pin(async move {
            self.record_object_counts(facts).await?;
            Box::pin(self.find_and_record_missing_objects(job, facts)).await?;
            erased(self.check_for_restart(job, facts)).await
        })
    }

    fn verdict_on_checks(&self, job: &Job, facts: &MemberFacts, group: &[Self]) -> Result<Verdict> {
        self.verdict_with_notes(job, facts, group, &mut Vec::new())
    }

    fn prepare_for_applications(&self) -> OperationFuture<'_, ()> {
        Box::pin(async {
            self.target.guard.require_same_collection().await?;
            self.activate_tenants_like_old_collection().await
        })
    }

    fn run_stage_work_needing_source<'s>(
        &'s self,
        stage: Stage,
        job: &'s Job,
        facts: &'s mut MemberFacts,
        group: &'s [Self],
    ) -> OperationFuture<'s, ()> {
        Box::pin(async move {
            let request = &self.request;
            let target = &self.target;
            match stage {
                Stage::CheckConflicts => self.refuse_conflicts(facts).await?,
                Stage::Delete if request.replace => {
                    let made = &facts.result_of_create_stage()?.definition;
                    facts.deleted =
                        Box::pin(delete_objects_archive_lacks(target, made, &self.safety)).await?;
                    target.folder.update_state(|state| {
                        DELETED_OBJECTS
                            .of_member(self.number)
                            .set(state, &facts.deleted.gone);
                        REPLACING_OBJECTS
                            .of_member(self.number)
                            .set(state, &self.archive.object_count());
                    })?;
                }
                Stage::MakeSearchable => {
                    if !target.has_run_search_stage() {
                        erased(self.check_for_restart(job, facts)).await?;
                    }
                    Box::pin(self.make_searchable(job, facts)).await?
                }
                Stage::Count => {
                    Box::pin(record_lacking_references(self, job, facts, group)).await?;
                    self.run_last_check(job, facts).await?;
                }
                Stage::Verify if self.is_to_be_verified()? => {
                    facts.shared.verification = Some(self.verify_against_archive(facts).await?);
                }
                Stage::Settle => {
                    Box::pin(self.mark_tenants_after_writing(job, facts)).await;
                    facts.dwindled = Box::pin(self.update_awaited_tenants(job, facts)).await?;
                    let aliases = request.aliases_to_create(&self.archive);
                    facts.aliases = Some(target.create_missing_aliases(&aliases).await?);
                }
                Stage::CheckStandbys
                | Stage::Create
                | Stage::CreateTenants
                | Stage::FindIds
                | Stage::Delete
                | Stage::CheckReplicas
                | Stage::CatchUp
                | Stage::CutOver
                | Stage::Compare
                | Stage::Verify
                | Stage::RecordStandby
                | Stage::SwitchAlias
                | Stage::Release
                | Stage::Switch
                | Stage::Sync => {}
            }
            Ok(())
        })
    }
}
