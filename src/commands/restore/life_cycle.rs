//! The steps of a restore that `commands::driver` calls: it plans the restore, asks the user, decides about an earlier
//! job, creates the job and runs it.
//!
//! The driver owns the order of these steps. The stages of the running job are in `verb`.

use std::sync::Arc;

use tokio::sync::OnceCell;

use super::ambiguous_files::{check_ambiguous_file, refuse_ambiguous_file};
use super::archive_plan::is_small_archive;
use super::collection_restore::CollectionRestore;
use super::expired::leave_out_expired_objects;
use super::facts::{MemberFacts, RestoreFacts};
use super::plan::plan;
use super::replace::start::ReplaceStart;
use super::retry::InheritedRejects;
use super::verb::Restore;
use super::{
    ArchivePlan, RestoreOperation, already_done, dry_run, plans_with_anything_to_restore,
    provisional, questions, target_plans, unfinished_job,
};
use crate::commands::access::{Transfer, WithAccess};
use crate::commands::backup::safety_archive::release_safety_archives;
use crate::commands::driver::{Driver, NewJob, Operation};
use crate::commands::request::Work;
use crate::compare::verify::stage;
use crate::count::join_names_for_display;
use crate::earlier::{Earlier, Fate};
use crate::engine::decode_facts;
use crate::error::{Restart, Result};
use crate::inventory::read_marks::ArchivesInUse;
use crate::job::Identity;
use crate::journal::{JobFolder, Obligation, State};
use crate::live::identity::check_server_address_unchanged;
use crate::receiver::{self, Receiver, Target, VectorModelChange, check_reference_properties};
use crate::recorded::notes::IMPORT;
use crate::recorded::past;
use crate::session::question::{Question, Risk};
use crate::session::shares::SHARE;
use crate::session::side_by_side::for_each_collection;
use crate::session::{ClaimedJob, Outcome, Session, Unfinished};
use crate::storage::OpenStorageCache;
use crate::sync::{Mutex, erased};

impl RestoreOperation<'_> {
    /// False if this restore runs again even after its job has finished. Rejects may be sent any number of times, and
    /// `--replace` may be needed again with the same archive. `--all` has already left out the collections that are done.
    fn may_repeat_result(&self) -> bool {
        let mut requests = self.requests.iter();
        !self.is_retrying_rejects() && !requests.any(|it| it.replace || it.everything.is_some())
    }

    /// True if the command is about a job that exists: the `earlier` one, or a finished one whose result it may repeat.
    /// `outcome_if_already_done` decides about the latter.
    fn has_job(&self, earlier: Option<&Earlier>) -> Result<bool> {
        if let Some(earlier) = earlier {
            return Ok(earlier.will_be_resumed() || earlier.blocks_new_command());
        }
        let resumes = self
            .driver
            .is_some_and(|it| it.unfinished == Unfinished::Resume);
        Ok(resumes
            && self.may_repeat_result()
            && past::reusable_job(&self.session.state, &self.group.identity)?.is_some())
    }

    /// Compares each collection that `--replace` changes with its archive, unless the `earlier` job has done so and the
    /// user has confirmed the result.
    async fn compare_targets_to_replace(
        &self,
        group: &mut [ArchivePlan],
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        let mut is_confirmed = true;
        for planned in group.iter().filter(|it| it.request.replace) {
            is_confirmed = is_confirmed
                && planned
                    .target
                    .is_merge_already_confirmed(self.session, earlier)
                    .await?;
        }
        if is_confirmed || earlier.is_some_and(Earlier::blocks_new_command) {
            return Ok(());
        }
        let new_job = || {
            Some((
                self.driver?.new_job_spec(self.options_to_record()),
                self.unfinished_job_lookup_key().clone(),
            ))
        };
        for planned in group.iter_mut().filter(|it| it.request.replace) {
            let taken =
                Box::pin(planned.compare_target_before_replace(self.session, earlier, new_job()))
                    .await;
            taken.map_err(|error| error.of_member(planned.target.member))?;
        }
        Ok(())
    }
}

impl Operation for RestoreOperation<'_> {
    type Plan = Vec<ArchivePlan>;

    fn unfinished_job_lookup_key(&self) -> &Identity {
        &self.group.identity
    }

    fn check_same_servers(&self, job: &State) -> Result<()> {
        check_server_address_unchanged(self.session, job, &self.client)
    }

    async fn are_written_targets_gone(&self, job: &State) -> Result<bool> {
        Ok(!self.is_retrying_rejects()
            && receiver::are_all_written_targets_gone(self.session, &self.client, job).await?)
    }

    async fn questions_before_restart(&self, earlier: &Earlier) -> Result<Vec<Question>> {
        self.refuse_restart_by_retry(earlier)?;
        receiver::restart_confirmation_questions(self.session, &self.client, earlier).await
    }

    async fn check_source_and_undo_changes(&self, earlier: &mut Earlier) -> Result<()> {
        provisional::undo_provisional_job(self.session, &self.client, earlier).await?;
        receiver::undo_earlier_nudges_and_activations(self.session, &self.client, earlier).await
    }

    async fn plan(&mut self, earlier: Option<&Earlier>) -> Result<Vec<ArchivePlan>> {
        Box::pin(self.add_holders_to_archives(earlier)).await?;
        let mut group = self.plan_targets().await?;
        Box::pin(leave_out_expired_objects(self.session, &mut group, earlier)).await?;
        for warning in group.iter().flat_map(|planned| planned.archive.warnings()) {
            self.session.warn(&warning);
        }
        let places = OpenStorageCache::default();
        for planned in &mut group {
            planned.warn_of_recorded_difference(self.session, &places);
            check_ambiguous_file(self.session, planned, || self.has_job(earlier))?;
        }
        group
            .iter()
            .try_for_each(questions::refuse_missing_properties_key)?;
        if !earlier.is_some_and(|it| it.will_be_resumed() || it.blocks_new_command()) {
            let access = self.driver.and_then(|it| it.access);
            let added = access.map(Transfer::wanted_rules);
            for planned in &mut group {
                Box::pin(planned.add_cautions(self.session)).await?;
                Box::pin(planned.plan_alias_switch(self.session)).await?;
                Box::pin(planned.target.find_locked_out_roles(self.session, added)).await?;
                planned.target.filled = Box::pin(planned.tenants_to_write(self.session)).await?;
            }
            let targets = group.iter_mut().map(|it| &mut it.target).collect();
            Box::pin(receiver::plan_all_tenant_activations(self.session, targets)).await?;
        }
        self.compare_targets_to_replace(&mut group, earlier).await?;
        Ok(group)
    }

    async fn outcome_if_already_done(
        &self,
        group: &Vec<ArchivePlan>,
        finished: &State,
    ) -> Result<Option<Outcome>> {
        if !self.may_repeat_result() {
            return Ok(None);
        }
        let outcome =
            already_done::earlier_outcome_if_unchanged(self.session, group, finished).await?;
        if outcome.is_none() {
            // A new job begins, and the plan has only warned.
            group.iter().try_for_each(refuse_ambiguous_file)?;
        }
        Ok(outcome)
    }

    fn note_repeated_overwrite(&self, group: &Vec<ArchivePlan>) -> Result<()> {
        already_done::note_repeated_overwrite(self.session, &self.group.identity, group)
    }

    async fn dry_run(&self, group: &Vec<ArchivePlan>, earlier: Option<&Earlier>) -> Result<()> {
        refuse_locking_out_roles(group)?;
        receiver::refuse_targets_used_through_alias(self.session, &self.client, earlier).await?;
        for planned in plans_with_anything_to_restore(group) {
            let shown = dry_run::dry_run(
                self.session,
                self.unfinished_job_lookup_key(),
                planned,
                earlier,
            )
            .await;
            shown.map_err(|error| error.of_member(planned.target.member))?;
        }
        check_reference_properties(self.session, &target_plans(group)).await
    }

    async fn questions_to_confirm(
        &self,
        group: &Vec<ArchivePlan>,
        earlier: Option<&Earlier>,
    ) -> Result<Vec<Question>> {
        // Sending rejects again overwrites nothing that was changed since, so it needs no confirmation.
        if self.is_retrying_rejects() {
            return Ok(Vec::new());
        }
        refuse_locking_out_roles(group)?;
        let mut all = Vec::from_iter(questions::empty_archives_question(group, earlier));
        all.extend(
            questions::overwrite_confirmation_questions(self.session, group, earlier).await?,
        );
        all.extend(questions::alias_switch_questions(group, earlier));
        all.extend(questions::vector_cost_questions(self.session, group, earlier).await?);
        Ok(all)
    }

    fn adjust_plan_to_accepted_risk(&mut self, group: &mut Vec<ArchivePlan>, risk: &Risk) {
        let planned = group.iter_mut().map(|planned| &mut planned.request);
        for request in planned.chain(&mut self.requests) {
            request.revectorize |= matches!(risk, Risk::Cost(_));
        }
        if matches!(risk, Risk::Cost(_)) {
            for planned in group.iter_mut() {
                // The question about the cost has already covered the vectors of an old model, so their caution is
                // dropped.
                planned
                    .target
                    .cautions
                    .retain(|it| it.topic != VectorModelChange::TOPIC);
            }
        }
    }

    async fn show_and_check_plan(
        &mut self,
        group: &Vec<ArchivePlan>,
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        let session = self.session;
        refuse_locking_out_roles(group)?;
        let archives = group.iter().map(|planned| &planned.archive);
        let in_use = self.in_use.insert(ArchivesInUse::mark_for_restore(
            &self.group.identity,
            archives,
        )?);
        in_use.warnings.iter().for_each(|why| session.warn(why));
        receiver::refuse_targets_used_through_alias(session, &self.client, earlier).await?;
        for_each_collection(
            session,
            vec![&*self.client],
            plans_with_anything_to_restore(group),
            |planned| is_small_archive(&planned.archive),
            |planned| {
                erased(async move {
                    session.show_plan(&plan(planned));
                    planned
                        .check_permissions_and_vector_cost(session, earlier)
                        .await
                })
            },
        )
        .await?;
        check_reference_properties(session, &target_plans(group)).await
    }

    async fn decide_fate_of_earlier_job(
        &self,
        group: &Vec<ArchivePlan>,
        earlier: &Earlier,
    ) -> Result<Fate> {
        let mut fate = Fate::Continues;
        for planned in plans_with_anything_to_restore(group) {
            if let replaced @ Fate::Replaced(_) =
                unfinished_job::decide_whether_job_continues(self.session, planned, earlier).await?
            {
                fate = replaced;
            }
        }
        if fate == Fate::Continues && self.requests.iter().any(|request| request.verify) {
            earlier
                .folder
                .update_state(|state| stage::WANTED.set(state))?;
        }
        Ok(fate)
    }

    async fn prepare_for_new_job(
        &self,
        group: &mut Vec<ArchivePlan>,
        earlier: Option<&Earlier>,
    ) -> Result<Vec<Obligation>> {
        if let Some(earlier) = earlier.filter(|it| it.fate == Fate::Restarts) {
            self.refuse_restart_by_retry(earlier)?;
            // The objects may have been compared with a collection that is deleted now.
            group
                .iter_mut()
                .for_each(|planned| drop(planned.contents.take()));
        }
        let lacks_survey = |it: &ArchivePlan| {
            it.request.replace && it.survey.is_none() && it.target.collection_exists()
        };
        if let Some(earlier) = earlier
            && group.iter().any(lacks_survey)
        {
            return Err(earlier
                .needs_confirmation_error()
                .with_restart_hint(Restart::pass_to("see and confirm the plan")));
        }
        let open = group
            .iter_mut()
            .filter(|it| it.request.has_anything_to_restore());
        let mut targets = Vec::from_iter(open.map(|it| &mut it.target));
        let deletion = receiver::delete_created_targets_on_restart(
            self.session,
            &self.client,
            &mut targets,
            earlier,
        );
        if let Some(inherited) = deletion.await? {
            return Ok(inherited);
        }
        receiver::check_targets_new_or_mergeable(self.session, &targets, earlier).await?;
        Ok(Vec::new())
    }

    fn delete_earlier_job(&self, folder: JobFolder, state: &State) -> Result<()> {
        release_safety_archives(state);
        folder.remove()
    }

    fn options_to_record(&self) -> Work {
        Work::Restore(self.requests.clone())
    }

    async fn create_job(
        &self,
        group: &mut Vec<ArchivePlan>,
        new: NewJob<'_>,
    ) -> Result<ClaimedJob> {
        let requests = &self.requests;
        let copied = InheritedRejects::read_from_earlier_job(
            self.session,
            self.unfinished_job_lookup_key(),
            group,
        )
        .await?;
        // The backup of `--backup-to` is a job of its own. It records the restore as its request, so that its resume
        // continues with the restore.
        let driver = Driver {
            enclosing_work: Some(self.options_to_record()),
            access: None,
            ..new.driver.clone()
        };
        let mut starts = Vec::new();
        for planned in &*group {
            starts.extend(
                Box::pin(ReplaceStart::back_up_and_identify_target(
                    &driver,
                    &self.server,
                    self.unfinished_job_lookup_key(),
                    planned,
                ))
                .await?,
            );
        }
        ReplaceStart::announce_undo(self.session, &starts);
        let note_targets =
            receiver::job_state_initializer(self.session, target_plans(group)).await?;
        group.iter().for_each(ArchivePlan::mark_tenants_as_awaited);
        let fill = |folder: &JobFolder| {
            starts
                .iter()
                .try_for_each(|start| start.save_lists_and_identity(folder))?;
            group.iter().try_for_each(|it| it.save_holders(folder))?;
            copied.iter().try_for_each(|copied| copied.save(folder))
        };
        let claimed = new.create(self.unfinished_job_lookup_key().clone(), fill, |state| {
            if requests.iter().any(|request| request.verify) {
                stage::WANTED.set(state);
            }
            if group.iter().all(|it| it.archive.is_undated_foreign_file()) {
                IMPORT.set(state);
            }
            let is_known = !requests
                .iter()
                .any(|request| request.subset.selects_objects());
            state.total =
                is_known.then(|| group.iter().map(ArchivePlan::expected_object_count).sum());
            note_targets(state);
            group.iter().for_each(|it| it.record_holder_paths(state));
            group.iter().for_each(|it| it.record_expiry(state));
            let archives = requests.iter().map(|request| request.archive.display());
            state.archives = archives.map(|archive| archive.to_string()).collect();
            starts.iter().for_each(|start| start.record_in_state(state));

            if let Some(copied) = &copied {
                copied.record_server_start_time(state);
            }
        })?;
        let made = Vec::from_iter(starts.into_iter().map(ReplaceStart::into_safety_archive));
        for (member, archive) in made {
            group[member as usize].safety_archive = archive;
        }
        match copied {
            Some(copied) => {
                Box::pin(copied.identify_targets_or_delete_job(self.session, group, claimed)).await
            }
            None => Ok(claimed),
        }
    }

    async fn run_job(&mut self, group: Vec<ArchivePlan>, claimed: ClaimedJob) -> Result<Outcome> {
        let session = self.session;
        let names: Vec<&str> = plans_with_anything_to_restore(&group)
            .map(|planned| planned.target.name.as_str())
            .collect();
        let subject = join_names_for_display(&names);
        let verb = build_restore_verb(session, group, &claimed)?;
        // In a partitioned job, the task that has planned it has already marked the tenants, so a share does not.
        if !SHARE.is_in(&claimed.state) {
            let facts: RestoreFacts = decode_facts(&claimed.folder, &claimed.opened.job)?;
            for (at, member) in verb.receiver.members.iter().enumerate() {
                // A settled collection has its final mark, which a first one must not replace.
                if !facts.members.get(at).is_some_and(MemberFacts::is_settled) {
                    Box::pin(member.mark_tenants_before_writing(!claimed.is_resumed)).await;
                }
            }
        }
        let job = WithAccess {
            verb: &verb,
            access: self.driver.and_then(|it| it.access),
        };
        let error = match session.run_job_or_share(&job, claimed, &subject).await {
            Ok(None) => return Ok(Outcome::default()),
            Ok(Some(summary)) => {
                return verb
                    .add_results_to_report(&summary)
                    .map(|()| summary.into());
            }
            Err(error) => error,
        };
        self.damaged.clone_from(&verb.damaged.lock());
        self.has_complete = !verb.receiver.finished.lock().is_empty();
        if self.has_complete
            && let Err(failed) = verb.write_failure_report(&error)
        {
            session.warn(&format!("the report is missing: {failed}"));
        }
        // These values outlive the collections, so that they free the safety archives of a job that is discarded.
        let _checks = Vec::from_iter(verb.receiver.members.iter().map(|it| it.safety.clone()));
        Err(verb.receiver.clean_up_and_annotate_error(error).await)
    }
}

/// Fails if the switch of an alias would lock a role out. Only the plan of a new job looks for such roles.
fn refuse_locking_out_roles(group: &[ArchivePlan]) -> Result<()> {
    group
        .iter()
        .try_for_each(|it| it.target.refuse_locking_out_roles())
}

/// Opens the targets of the `claimed` job, and returns the verb that runs its stages.
pub(super) fn build_restore_verb<'a>(
    session: &'a Session,
    mut group: Vec<ArchivePlan>,
    claimed: &ClaimedJob,
) -> Result<Restore<'a>> {
    group.retain(|planned| planned.request.has_anything_to_restore());
    for planned in &mut group {
        planned.select_like_job(&claimed.state)?;
    }
    // A resumed job may have searched for holders again, because it had not used them yet. So they are saved again.
    for planned in &group {
        if claimed.is_resumed && planned.request.tenant_sources.is_some() {
            planned.save_holders(&claimed.folder)?;
            claimed
                .folder
                .update_state(|state| planned.record_holder_paths(state))?;
        }
    }
    let targets = Target::open_all(session, &target_plans(&group), claimed)?;
    let checks = group
        .iter()
        .map(|it| it.open_safety_check(session, claimed));
    let checks = checks.collect::<Result<Vec<_>>>()?;
    let members = group.into_iter().zip(targets.into_iter().zip(checks)).map(
        |(planned, (target, safety))| CollectionRestore {
            session,
            safety,
            request: planned.request,
            archive: Arc::new(planned.archive),
            recorded_difference: planned.recorded_difference,
            contents: planned.contents,
            selection: planned.selection,
            number: target.member,
            target,
        },
    );
    Ok(Restore {
        receiver: Receiver::new(session, claimed.folder.clone(), members.collect()),
        judged: Mutex::default(),
        damaged: Mutex::default(),
        has_made_room: OnceCell::new(),
    })
}
