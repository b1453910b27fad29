//! `col copy`: copies collections to other names or another server, without an archive in between.

mod already_done;
mod cancel;
mod change_count;
mod changes;
mod checks;
mod collection_copy;
mod collection_plan;
mod conversion;
mod dangling_references;
mod facts;
mod first_sync_writes;
mod inactive_tenants;
mod job_settings;
mod migration;
mod never_copied;
mod opening;
mod own_objects;
mod plan;
mod replicas;
mod report;
mod searchable;
mod second_pass;
mod source;
mod sync;
mod tenant_move;
mod tenant_states;
mod tenant_watch;
mod tenants;
mod training;
mod unfinished_job;
mod unloaded;
mod verb;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use super::access::{Transfer, WithAccess};
use super::driver::{Driver, NewJob, Operation};
use super::request::{BlockWrites, CopyOptions, Work};
use crate::count::join_names_for_display;
use crate::earlier::{Earlier, Fate};
use crate::error::{Error, Kind, Result};
use crate::format::ProtectedParts;
use crate::job::{ConflictPolicy, Identity};
use crate::journal::{JobFolder, Obligation, Reached, State};
use crate::live::identity::{
    check_server_address_unchanged, record_source_address, state_with_source_as_target,
};
use crate::live::indexes::undo_nudges;
use crate::live::source::ReadScope;
use crate::model::{CollectionName, Definition, matches_glob};
use crate::receiver::{
    self, COPY_SWITCH_ALIAS, CreatedCollection, RestoreOrCopyWording, TargetPlan, TargetRules,
};
use crate::recorded::notes::SERVER_START_TIME;
use crate::recorded::{ExactKind, RecordedJob};
use crate::session::question::{Question, Risk};
use crate::session::server::Server;
use crate::session::side_by_side::for_each_collection;
use crate::session::{ClaimedJob, Outcome, Session, Unfinished};
use crate::sync::erased;
pub(super) use cancel::cancel;
use collection_plan::{CollectionPlan, Ends};
pub(super) use job_settings::apply_recorded_options;
use job_settings::first_entry_or_error;
use migration::target_in_use;
use plan::build_displayed_plan;
pub(super) use sync::index_repair::RepairedStandby;
pub(super) use sync::lag::StandbyLag;
pub(super) use unfinished_job::decode_definitions;
pub(super) use unloaded::copy_loaded_collections;

impl CopyOptions {
    /// Returns what the copy reads from its source: the collection, the tenants, and whether vectors are included.
    fn source_read_scope(&self) -> ReadScope<'_> {
        ReadScope {
            within: None,
            collection: &self.collection,
            tenants: &self.tenants,
            inactive: self.inactive,
            is_blocked: false,
            with_data: true,
            with_vectors: !self.skip_vectors,
        }
    }

    fn selects_tenant(&self, name: &str) -> bool {
        let mut patterns = self.tenants.iter();
        self.tenants.is_empty() || patterns.any(|pattern| matches_glob(pattern, name))
    }

    /// True if the named collection is neither the source nor the target of this copy.
    fn is_third_collection(&self, name: &CollectionName) -> bool {
        *name != self.collection && *name != self.name
    }

    /// Returns the rules that the copy's options set for the target collection, such as whether it may be merged into.
    fn rules_for_writing_target(&self) -> TargetRules {
        TargetRules {
            words: RestoreOrCopyWording::COPY,
            merge: self.merge,
            on_conflict: self.on_conflict,
            force_schema: self.force_schema,
            skip_references: self.skip_references,
            retried_since: None,
            with_vectors: !self.skip_vectors,
            is_selection: self.subset.selects_objects(),
            is_narrowed: !self.subset.properties.is_empty(),
        }
    }

    /// The parts of existing objects that this copy erases only if its source says that they are empty. `source` and
    /// `target` are the schemas of both ends, and `absent_vectors` are those that the job leaves out of all objects.
    fn protected_parts(
        &self,
        source: &Definition,
        target: &Definition,
        absent_vectors: &BTreeSet<String>,
    ) -> Result<Arc<ProtectedParts>> {
        let rules = self.rules_for_writing_target();
        if self.sync.is_some() || !rules.may_overwrite_existing() {
            return Ok(Arc::default());
        }
        let source = self.reshape.schema_with_renames_applied(source)?;
        rules.protected_parts(target, Some(&source), self.skip_vectors, absent_vectors)
    }
}

/// Copies collections as one job: first all schemas, then all objects, then all references, at last tenant states and
/// aliases. The requests may differ only in their names and aliases. Their order is part of the job's identity.
///
/// Returns the outcome with a flag. The flag is true if the caller may try again with
/// only some of the collections, because no unfinished job holds the targets.
async fn copy_and_tell_if_retryable(
    driver: &Driver<'_>,
    source: &Server,
    target: &Server,
    requests: &[CopyOptions],
) -> (Result<Outcome>, bool) {
    let is_bound = AtomicBool::new(false);
    let outcome = Box::pin(async {
        let mut operation =
            CopyOperation::connect(driver.session, source, target, requests).await?;
        operation.access = driver.access;
        let identity = &operation.identity;
        let ends = operation.source_and_target_clients()?;
        Box::pin(sync::stopped_job::cancel_reverse_sync(
            driver.session,
            identity,
            [source, target],
            ends,
        ))
        .await?;
        let mut driver = driver.clone();
        // A sync resumes its unfinished job without `--resume`, because a scheduler repeats the same command.
        if first_entry_or_error(requests)?.sync.is_some() && driver.unfinished == Unfinished::Refuse
        {
            driver.unfinished = Unfinished::Resume;
        }
        let outcome = driver.plan_and_run(&mut operation).await;
        let holds_targets = operation.holds_targets.load(Ordering::Relaxed);
        is_bound.store(holds_targets, Ordering::Relaxed);
        outcome
    })
    .await;
    (outcome, !is_bound.into_inner())
}

pub(super) struct CopyOperation<'a> {
    session: &'a Session,
    source: &'a Server,
    requests: Vec<CopyOptions>,
    identity: Identity,
    /// The servers and the source collection of each request, in the same order.
    ends: Vec<Ends>,
    access: Option<&'a Transfer<'a>>,
    /// True once a job exists that may have filled its targets in part. Only that job can finish them.
    holds_targets: AtomicBool,
}

impl<'a> CopyOperation<'a> {
    /// Connects to the source's and the target's server, finds each source collection, and returns the operation that
    /// copies them.
    pub async fn connect(
        session: &'a Session,
        source: &'a Server,
        target: &'a Server,
        requests: &[CopyOptions],
    ) -> Result<Self> {
        let follows = |it: &&CopyOptions| it.catch_up || it.block_writes.is_some();
        if requests
            .iter()
            .filter(follows)
            .any(|it| it.on_conflict != ConflictPolicy::Overwrite)
        {
            return Err(Error::new(
                Kind::Usage,
                "--catch-up and --block-writes replace what was changed, so they can be used only with --on-conflict overwrite",
            ));
        }
        let identity = job_settings::job_identity_of_copy(requests)?;
        Ok(CopyOperation {
            ends: Ends::connect(session, source, target, requests).await?,
            identity,
            requests: requests.to_vec(),
            access: None,
            holds_targets: AtomicBool::new(false),
            session,
            source,
        })
    }

    /// True if this sync simply replaces the unfinished `earlier` one, which it does if that job has created no
    /// standby. The standbys' records show the new job what is left to do.
    fn may_replace_unfinished_sync(&self, earlier: &Earlier) -> Result<bool> {
        let are_syncs = first_entry_or_error(&self.requests)?.sync.is_some()
            && RecordedJob::of(&earlier.state).kind() == ExactKind::Sync;
        Ok(are_syncs && CreatedCollection::all_of_job(&earlier.folder, &earlier.state)?.is_empty())
    }

    /// Returns the clients of the source's and the target's server, which all collections share.
    fn source_and_target_clients(&self) -> Result<&Ends> {
        first_entry_or_error(&self.ends)
    }

    /// Refuses to continue a sync or a live migration whose targets others have written to, and then undoes its nudges.
    /// A job that is replaced needs no check.
    async fn check_targets_and_undo_nudges(
        &self,
        group: &[CollectionPlan],
        earlier: &Earlier,
        fate: &Fate,
    ) -> Result<()> {
        let target = &self.source_and_target_clients()?.target;
        if *fate != Fate::Continues {
            return undo_nudges(self.session, target, &earlier.folder).await;
        }
        target_in_use::check_targets_unused(self.session, group, earlier).await?;
        target_in_use::undo_nudges_after_check(self.session, target, &earlier.folder).await
    }

    /// Fails if a target refers to a collection that will not exist, or if applications already use a target.
    async fn refuse_used_or_dangling_targets(
        &self,
        group: &[CollectionPlan],
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        receiver::refuse_targets_used_through_alias(
            self.session,
            &self.source_and_target_clients()?.target,
            earlier,
        )
        .await?;
        if earlier.is_some_and(|it| it.fate == Fate::Restarts) {
            group
                .iter()
                .try_for_each(CollectionPlan::refuse_already_switched_alias)?;
        }
        receiver::check_reference_properties(self.session, &target_plans(group)).await
    }
}

/// Fails if the switch of an alias would lock a role out. A resumed job that has already named the alias goes on,
/// because it may have blocked writes or moved other aliases.
fn refuse_locking_out_roles(group: &[CollectionPlan], earlier: Option<&Earlier>) -> Result<()> {
    let resumed = earlier.filter(|it| it.will_be_resumed());
    for planned in group {
        let alias = COPY_SWITCH_ALIAS.of_member(planned.target.member);
        if !resumed.is_some_and(|it| alias.is_in(&it.state)) {
            planned.target.refuse_locking_out_roles()?;
        }
    }
    Ok(())
}

impl Operation for CopyOperation<'_> {
    type Plan = Vec<CollectionPlan>;

    fn unfinished_job_lookup_key(&self) -> &Identity {
        &self.identity
    }

    fn source_reached(&self) -> Option<&Reached> {
        self.source.reached.as_ref()
    }

    fn check_same_servers(&self, job: &State) -> Result<()> {
        let ends = self.source_and_target_clients()?;
        check_server_address_unchanged(self.session, job, &ends.target)?;
        check_server_address_unchanged(
            self.session,
            &state_with_source_as_target(job)?,
            &ends.source,
        )
    }

    async fn are_written_targets_gone(&self, job: &State) -> Result<bool> {
        // A sync and a live migration have changed more than their targets, so only the user may discard such a job.
        let request = first_entry_or_error(&self.requests)?;
        Ok(request.sync.is_none()
            && request.block_writes.is_none()
            && receiver::are_all_written_targets_gone(
                self.session,
                &self.source_and_target_clients()?.target,
                job,
            )
            .await?)
    }

    async fn questions_before_restart(&self, earlier: &Earlier) -> Result<Vec<Question>> {
        receiver::restart_confirmation_questions(
            self.session,
            &self.source_and_target_clients()?.target,
            earlier,
        )
        .await
    }

    async fn check_source_and_undo_changes(&self, earlier: &mut Earlier) -> Result<()> {
        if self.may_replace_unfinished_sync(earlier)? {
            earlier.fate = Fate::Replaced(None);
        } else {
            self.holds_targets.store(true, Ordering::Relaxed);
        }
        earlier.refuse_changed_settings(self.session, &self.identity)?;
        for (member, (request, ends)) in (0..).zip(self.requests.iter().zip(&self.ends)) {
            self.check_source_and_undo_obligations(member, request, ends, earlier)
                .await?;
        }
        let target = &self.source_and_target_clients()?.target;
        if target_in_use::awaits_check(earlier)? {
            return receiver::undo_earlier_activations(self.session, target, earlier).await;
        }
        receiver::undo_earlier_nudges_and_activations(self.session, target, earlier).await
    }

    async fn plan(&mut self, earlier: Option<&Earlier>) -> Result<Vec<CollectionPlan>> {
        let known = match earlier.filter(|it| !it.blocks_new_command()) {
            Some(earlier) => unfinished_job::read_recorded_ends(earlier, &self.requests)?,
            None => Vec::new(),
        };
        let continued = earlier.filter(|it| it.will_be_resumed());
        let mut group =
            CollectionPlan::plan_each_collection(self.session, &self.requests, &self.ends, known)
                .await
                .map_err(|error| match continued {
                    Some(_) => unfinished_job::advise_restart_for_other_flags(error),
                    None => error,
                })?;

        let added = self.access.map(Transfer::wanted_rules);
        for (member, planned) in (0..).zip(&mut group) {
            Box::pin(planned.target.find_locked_out_roles(self.session, added)).await?;
            let recorded =
                continued.map(|it| job_settings::recorded_skipped_vectors(&it.state, member));
            let lacking = planned.choose_omitted_vectors(recorded.transpose()?)?;
            planned
                .add_overwrite_cautions(self.session, lacking)
                .await?;
            planned.add_dropped_vector_notes()?;
            if continued.is_none() {
                planned.add_expired_objects_caution(self.session).await?;
                Box::pin(planned.check_objects_fit_schema(self.session)).await?;
            }
        }

        if continued.is_none() {
            let targets = group.iter_mut().map(|it| &mut it.target).collect();
            Box::pin(receiver::plan_all_tenant_activations(self.session, targets)).await?;
        }
        plan::blocked_writes::set_estimated_block_time(self.session, &mut group).await?;
        Ok(group)
    }

    async fn outcome_if_already_done(
        &self,
        group: &Vec<CollectionPlan>,
        finished: &State,
    ) -> Result<Option<Outcome>> {
        if RecordedJob::of(finished).kind() == ExactKind::Sync {
            return Ok(None);
        }
        already_done::earlier_outcome_if_still_equal(self.session, group, finished).await
    }

    async fn dry_run(&self, group: &Vec<CollectionPlan>, earlier: Option<&Earlier>) -> Result<()> {
        refuse_locking_out_roles(group, earlier)?;
        let earlier = match earlier {
            Some(earlier) if self.may_replace_unfinished_sync(earlier)? => None,
            earlier => earlier,
        };
        for planned in group {
            plan::dry_run::dry_run(self.session, planned, group, earlier).await?;
        }
        self.refuse_used_or_dangling_targets(group, earlier).await?;
        match earlier.filter(|it| !it.blocks_new_command()) {
            Some(earlier) => {
                unfinished_job::check_dry_run_resumable(self.session, group, earlier).await
            }
            None => Ok(()),
        }
    }

    async fn questions_to_confirm(
        &self,
        group: &Vec<CollectionPlan>,
        earlier: Option<&Earlier>,
    ) -> Result<Vec<Question>> {
        refuse_locking_out_roles(group, earlier)?;
        plan::questions::questions_before_copy(self.session, group, earlier).await
    }

    fn adjust_plan_to_accepted_risk(&mut self, group: &mut Vec<CollectionPlan>, risk: &Risk) {
        let planned = group.iter_mut().map(|planned| &mut planned.request);
        for request in planned.chain(&mut self.requests) {
            request.revectorize |= matches!(risk, Risk::Cost(_));
        }
    }

    async fn show_and_check_plan(
        &mut self,
        group: &Vec<CollectionPlan>,
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        let session = self.session;
        refuse_locking_out_roles(group, earlier)?;
        let ends = self.source_and_target_clients()?;
        for_each_collection(
            session,
            ends.clients(),
            group,
            |planned| planned.seen.is_small(),
            |planned| {
                erased(async move {
                    session.show_plan(&build_displayed_plan(planned));
                    planned
                        .run_checks_before_copy(session, group, earlier)
                        .await
                })
            },
        )
        .await?;
        self.refuse_used_or_dangling_targets(group, earlier).await?;
        // Name both servers, because either address may come from the environment.
        let source = ends.source.address();
        let target = ends.target.address();
        if source != target {
            let note = format!("the copy reads from {source} and writes to {target}");
            session.emit_note(&note);
        }
        Ok(())
    }

    async fn decide_fate_of_earlier_job(
        &self,
        group: &Vec<CollectionPlan>,
        earlier: &Earlier,
    ) -> Result<Fate> {
        let fate = unfinished_job::decide_earlier_job_fate(self.session, group, earlier).await?;
        if target_in_use::awaits_check(earlier)? {
            Box::pin(self.check_targets_and_undo_nudges(group, earlier, &fate)).await?;
        }
        if fate == Fate::Continues {
            if RecordedJob::of(&earlier.state).kind() == ExactKind::Sync {
                Box::pin(sync::refuse_foreign_written_targets(
                    self.session,
                    group,
                    &earlier.folder,
                ))
                .await?;
            }
            earlier
                .folder
                .update_state(|state| record_group_options(group, state))?;
        }
        Ok(fate)
    }

    async fn prepare_for_new_job(
        &self,
        group: &mut Vec<CollectionPlan>,
        earlier: Option<&Earlier>,
    ) -> Result<Vec<Obligation>> {
        let new = group.iter_mut().filter(|planned| !planned.is_standby);
        let mut targets = Vec::from_iter(new.map(|planned| &mut planned.target));
        let deletion = receiver::delete_created_targets_on_restart(
            self.session,
            &self.source_and_target_clients()?.target,
            &mut targets,
            earlier,
        );
        if let Some(inherited) = deletion.await? {
            return Ok(inherited);
        }
        receiver::check_targets_new_or_mergeable(self.session, &targets, earlier).await?;
        Ok(Vec::new())
    }

    fn options_to_record(&self) -> Work {
        Work::Copy(self.requests.clone())
    }

    async fn create_job(
        &self,
        group: &mut Vec<CollectionPlan>,
        new: NewJob<'_>,
    ) -> Result<ClaimedJob> {
        let group = &*group;
        let ends = self.source_and_target_clients()?;
        let mut marks = Vec::new();
        for planned in group {
            let name = &planned.request.collection;
            let found = planned.seen.collect_identity_marks().await?;
            marks.push(found.with_source_storage_key(&self.identity, name));
        }
        let fill = |folder: &JobFolder| {
            marks.iter().try_for_each(|marks| marks.save(folder))?;
            folder.save_definition(&unfinished_job::encode_definitions(
                group.iter().map(|it| &it.target.wanted.definition),
            ))
        };
        // The number of selected objects and of those in inactive tenants is unknown.
        let is_known = |it: &CollectionPlan| {
            !it.is_standby && it.seen.to_activate.is_empty() && !it.request.subset.selects_objects()
        };
        let note_targets =
            receiver::job_state_initializer(self.session, target_plans(group)).await?;
        let server_time = first_entry_or_error(group)?.seen.server_time;
        new.create(self.identity.clone(), fill, |state| {
            let total = || group.iter().map(|it| it.seen.count).sum();
            state.total = group.iter().all(is_known).then(total);
            note_targets(state);
            record_source_address(state, &ends.source, self.source.reached.as_ref());
            record_group_options(group, state);
            if RecordedJob::of(state).kind() == ExactKind::Sync {
                first_sync_writes::RECORDS_SENT.set(state);
            }
            for (member, planned) in (0..).zip(group) {
                job_settings::record_skipped_vectors(&planned.selection.left_out, member, state);
            }
            if let Some(time) = server_time {
                SERVER_START_TIME.set(state, &time);
            }
        })
    }

    async fn run_job(
        &mut self,
        group: Vec<CollectionPlan>,
        claimed: ClaimedJob,
    ) -> Result<Outcome> {
        let subject = join_names_for_display(&self.identity.targets().collect::<Vec<&str>>());
        let verb = opening::build_copy_verb(self.session, group, &claimed)?;
        // The last stage may still refuse the sync of standbys, so they get roles and users after the job.
        let only_syncs = verb.receiver.members.iter().all(|it| it.is_standby);
        self.holds_targets.fetch_or(!only_syncs, Ordering::Relaxed);
        let job = WithAccess {
            verb: &verb,
            access: if only_syncs { None } else { self.access },
        };
        let run = Box::pin(self.session.run_job(&job, claimed, &subject));
        let run = verb.run_while_watching_tenants(run);
        let outcome = target_in_use::run_while_recording_heartbeat(
            first_entry_or_error(&verb.receiver.members)?,
            run,
        )
        .await;
        for member in &verb.receiver.members {
            member.undo_temporary_changes(&outcome).await?;
        }
        match outcome {
            Ok(summary) => verb.add_results_to_report().map(|()| summary.into()),
            Err(error) if verb.is_sync() => {
                verb.receiver.clean_up_after_failure(&error).await;
                // A failure is ignored, because the next sync replaces a job that stays unfinished.
                let _ = sync::stopped_job::close_early_refused_job(&verb.receiver.folder, &error);
                Err(error)
            }
            Err(error) => Err(verb.receiver.clean_up_and_annotate_error(error).await),
        }
    }
}

fn record_group_options(group: &[CollectionPlan], state: &mut State) {
    for (member, planned) in (0..).zip(group) {
        job_settings::record_options_in_state(&planned.request, member, state);
    }
}

fn target_plans(group: &[CollectionPlan]) -> Vec<&TargetPlan> {
    group.iter().map(|planned| &planned.target).collect()
}
