//! The life cycle of one backup job: how it is planned, created or resumed, run, and recorded when it has ended.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};

use super::base_and_keys::{BaseRequirements, Lineage};
use super::discard::{self, discard_unfinished_backup};
use super::header::IS_REFERRED_TO;
use super::job::{Backup, FinishedBackup, SEALED_STATE};
use super::lease::{Lease, LeaseRequest};
use super::next_backup;
use super::plan::{self, add_size_estimate, build_backup_plan};
use super::point::EarlierArchives;
use super::point_start::PointStart;
use super::second_attempt::{self, READ_AGAIN};
use super::tenants::TenantRoster;
use super::{
    BASE, BackupOperation, BackupPlan, CLUSTER, FILLER, RepeatReason, SERVER_VERSION,
    blocked_writes, destination, differential, header, job_settings, map_destination_error,
    recorded_archive_name, source_fingerprint, unfinished_job, unrestorable_parts,
};
use crate::commands::backup::unmeasured::counts_as_complete_backup;
use crate::commands::driver::{NewJob, Operation};
use crate::commands::request::{BackupOptions, Work};
use crate::compare::verify::stage;
use crate::earlier::{Earlier, Fate};
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::inventory::new_archives::NewArchives;
use crate::inventory::read_marks::ArchivesInUse;
use crate::job::{Bounds, Identity, Summary};
use crate::journal::{JobFolder, Obligation, State};
use crate::live::identity::{
    IdentityGuard, check_server_address_unchanged, unfinished_jobs_writing_to,
    warn_of_unfinished_writers,
};
use crate::live::lookup::{self, LiveCollection};
use crate::live::source::{Inactive, InspectedSource, ReadScope, add_aliases_to_plan};
use crate::model::{HiddenObjects, matches_glob};
use crate::recorded::notes::{ARCHIVE, RESUME_COUNT, SERVER_START_TIME};
use crate::recorded::{ExactKind, JobSettings, RecordedJob};
use crate::session::shares::{PartOfPartitionedJob, SHARE};
use crate::session::{ClaimedJob, Outcome, Session, has_published_archive};
use crate::storage::Storage;
use crate::sync::Mutex;

impl BackupOperation<'_> {
    /// Builds the plan that both a backup and its dry run show. `selected` is the number of objects that match the
    /// selection, if they were counted.
    async fn build_displayed_plan(
        &self,
        planned: &BackupPlan,
        selected: Option<u64>,
    ) -> Result<Plan> {
        let session = self.session;
        let request = self.request;
        let client = &self.client;
        let BackupPlan { found, seen, .. } = planned;
        let mut plan = build_backup_plan(request, client, found, seen, selected);
        planned.lineage.add_to_plan(&mut plan);
        blocked_writes::check_and_plan_write_block(
            session,
            request,
            client,
            &found.version,
            seen,
            &mut plan,
        )
        .await?;
        Ok(plan)
    }

    /// True if the user has selected tenants for the backup, and every unfinished job that writes to the collection is
    /// a restore of other tenants only.
    async fn writers_avoid_selected_tenants(&self, seen: &InspectedSource) -> Result<bool> {
        let Some(selected) = &seen.selected else {
            return Ok(false);
        };
        let writers =
            unfinished_jobs_writing_to(self.session, &self.client, &self.request.collection, None)
                .await?;
        let is_selected =
            |pattern: &String| selected.iter().any(|name| matches_glob(pattern, name));
        Ok(writers.iter().map(|it| &it.spec.identity).all(|job| {
            ExactKind::of(job).reads_archives()
                && !JobSettings::of(job).moves_tenant()
                && !job.tenants.is_empty()
                && !job.tenants.iter().any(is_selected)
        }))
    }

    /// The handle that reads the collection's earlier archives at the destination. Creating the handle reads nothing.
    fn earlier_archives_reader(&self) -> EarlierArchives<'_> {
        EarlierArchives {
            session: self.session,
            request: self.request,
            storage: &self.storage,
            address: self.client.address(),
            shared: self.new_archives,
        }
    }

    /// Inspects the collection of a job that continues with the tenants in its `roster`. Also returns the start of the
    /// restore point that the roster has recorded.
    async fn inspect_source_for_resume(
        &self,
        found: &LiveCollection,
        mut reads: ReadScope<'_>,
        activated: &BTreeSet<String>,
        roster: TenantRoster,
    ) -> Result<(InspectedSource, Option<PointStart>)> {
        if roster.skips_inactive && reads.inactive == Inactive::Activate {
            reads.inactive = Inactive::Skip;
        }
        let session = self.session;
        let client = &self.client;
        let at_start = Some(roster.tenants);
        let seen = InspectedSource::inspect_with_recorded_tenants(
            session, client, found, reads, activated, at_start,
        );
        Ok((seen.await?, roster.point))
    }

    /// True if the job would have to activate tenants, and the server is in read-only mode, in which it activates none.
    async fn server_refuses_tenant_activation(&self, seen: &InspectedSource) -> Result<bool> {
        let server = self.session.server_handle(&self.client);
        Ok(!seen.to_activate.is_empty()
            && !self.request.schema_only
            && server.is_in_read_only_mode().await?)
    }

    /// Chooses the base and the recipients of a new archive, or reads the earlier choice from the job that is
    /// `continued`.
    fn choose_or_load_lineage(
        &self,
        continued: Option<&Earlier>,
        seen: &InspectedSource,
        reads_again: bool,
    ) -> Result<Lineage> {
        if let Some(earlier) = continued {
            return Lineage::load_from_job(&earlier.folder);
        }
        let origin = BaseRequirements {
            cluster: self
                .request
                .labels
                .cluster_label_or_address(self.client.address()),
            shards: &seen.incarnation.shards,
            reads_again,
        };
        let own = NewArchives::default();
        let shared = self.new_archives.unwrap_or(&own);
        Lineage::choose_base_and_keys(self.session, self.request, &self.storage, &origin, shared)
    }

    /// The guard that stops the `claimed` job if its collection is replaced. The plan has just checked the collection.
    fn new_identity_guard(&self, claimed: &ClaimedJob) -> Result<IdentityGuard> {
        let client = self.client.clone();
        let name = self.request.collection.clone();
        let guard = IdentityGuard::new(client, name, claimed.folder.clone(), &claimed.state)?;
        let renewal = second_attempt::choose_witness_renewal_rule(
            self.request,
            &claimed.state,
            self.is_before_clear,
        );
        let guard = guard.with_witness_renewal(renewal);
        guard.mark_as_just_checked()?;
        Ok(guard)
    }

    /// Writes the report, the catalogue entry and the files beside the archive of the finished `backup`.
    fn write_finished_backup_records(&self, backup: &Backup<'_>, summary: &Summary) -> Result<()> {
        let finished = FinishedBackup {
            session: self.session,
            storage: &self.storage,
            folder: &backup.folder,
            stream: backup.stream.get(),
            opened: backup.published.get(),
            new_archives: self.new_archives,
            is_catalogued_by_run: self.is_catalogued_by_run,
        };
        finished.write_report_and_catalogue(summary)
    }

    /// Decides which backup follows the job that has finished `archive`, and tells the user. `before` is the job's state
    /// at the start of this attempt, and the phrase `restore` names a restore since the job began.
    fn decide_sequel(
        &self,
        before: &State,
        archive: &Path,
        restore: Option<String>,
        is_followed: bool,
    ) -> Option<RepeatReason> {
        let session = self.session;
        if let Some(why) = restore {
            if !is_followed && !self.may_follow_restore() {
                next_backup::warn_of_outdated_archive(session, self.new_archives, archive, &why);
                return None;
            }
            session.emit_note(&format!("{why}; now a new backup starts"));
            return Some(RepeatReason::NewBackup);
        }

        let note = next_backup::note_on_earlier_job(before, is_followed)?;
        if is_followed && !self.is_before_clear {
            return Some(RepeatReason::TooOld(note));
        }
        session.emit_note(&note);
        is_followed.then_some(RepeatReason::NewBackup)
    }

    /// Removes the records that a finished job no longer needs, from its folder and from the destination. A failure
    /// does not fail the backup: it costs only space, or causes a false alarm whose message says how to clear it.
    fn remove_obsolete_records(&self, folder: &JobFolder, is_complete: bool, had_marks: bool) {
        let _ = TenantRoster::clear_stored_record(folder);
        let _ = SEALED_STATE.in_folder(folder).clear();
        if had_marks
            && let Err(error) = self
                .earlier_archives_reader()
                .remove_obsolete_restore_marks()
        {
            self.session
                .warn(&format!("the marks of old restores are kept: {error}"));
        }
        if is_complete
            && self.request.inactive == Inactive::Activate
            && let Some(dropped) = self.dropped_backup_file_handle()
            && let Err(error) = dropped.clear(&*self.storage)
        {
            self.session
                .warn(&format!("cannot remove `{}`: {error}", dropped.file_name()));
        }
    }
}

impl Operation for BackupOperation<'_> {
    type Plan = BackupPlan;

    fn unfinished_job_lookup_key(&self) -> &Identity {
        &self.identity
    }

    fn check_same_servers(&self, job: &State) -> Result<()> {
        check_server_address_unchanged(self.session, job, &self.client)
    }

    fn reason_to_replace_job(&self, job: &State) -> Option<String> {
        self.describe_inactive_tenant_mismatch(job)
    }

    async fn check_source_and_undo_changes(&self, earlier: &mut Earlier) -> Result<()> {
        self.decide_resume_and_undo_changes(earlier).await
    }

    async fn plan(&mut self, earlier: Option<&Earlier>) -> Result<BackupPlan> {
        let session = self.session;
        let request = self.request;
        let client = &self.client;
        let found =
            lookup::find_collection_and_connect_grpc(session, client, &request.collection).await?;
        let filler = warn_of_unfinished_writers(session, client, &request.collection).await?;
        let selection = request.subset.to_checked_selection(&found.definition)?;

        let mut activated = BTreeSet::new();
        let mut reads_again = self.is_repeated;
        let mut roster = None;
        if let Some(earlier) = earlier.filter(|it| !it.blocks_new_command() && !session.is_dry_run)
        {
            activated = earlier.tenants_left_active(&request.collection)?;
            reads_again |= self.earlier_job_requests_repeat(earlier)?;
            if earlier.will_be_resumed()
                && found.definition.has_tenants()?
                && !unfinished_job::was_archive_deleted(&*self.storage, &earlier.state)?
            {
                roster = TenantRoster::load_from_job(&earlier.folder)?;
            }
        }

        let ranges = earlier.map(key_ranges_of_share).transpose()?.flatten();
        let reads = request.to_read_scope(ranges.as_deref());
        let continued = earlier.filter(|it| it.will_be_resumed() && !session.is_dry_run);
        let definition =
            (request.subset).schema_with_selected_properties(found.definition.clone())?;

        let is_first_look = roster.is_none();
        let mut marks = None;
        if is_first_look && request.records_restore_point(&definition)? {
            let read = self.earlier_archives_reader().read_restore_marks();
            marks = Some(map_destination_error(read, self.destination_flag)?);
        }

        let inspect = |reads| {
            Box::pin(InspectedSource::inspect(
                session, client, &found, reads, &activated,
            ))
        };
        let (mut seen, mut point) = match roster {
            Some(roster) => {
                Box::pin(self.inspect_source_for_resume(&found, reads, &activated, roster)).await?
            }
            None => (inspect(reads).await?, None),
        };

        let lineage = self.choose_or_load_lineage(continued, &seen, reads_again)?;
        if let Some(marks) = &marks {
            point = Some(
                self.earlier_archives_reader()
                    .find_holders_and_due_tenants(&seen, marks, &lineage, &definition)?,
            );
        }
        if let Some(due) = point.as_ref().and_then(|it| it.due.as_ref()) {
            seen.skip_inactive_tenants_except(due);
        }

        // If the server refuses to activate tenants, a new job archives the active ones, and ends incomplete.
        if is_first_look && self.server_refuses_tenant_activation(&seen).await? {
            let inactive = Inactive::Skip;
            seen = inspect(ReadScope { inactive, ..reads }).await?;
        }

        let is_spared =
            filler.is_some() && Box::pin(self.writers_avoid_selected_tenants(&seen)).await?;
        Ok(BackupPlan {
            seen,
            lineage,
            point,
            found: LiveCollection {
                definition,
                ..found
            },
            selection,
            reads_again,
            // The backup before a `--replace` is a step of the very restore that would be named as the unfinished
            // writer.
            filler: if self.is_before_clear || request.schema_only || is_spared {
                None
            } else {
                filler
            },
        })
    }

    async fn dry_run(&self, planned: &BackupPlan, _: Option<&Earlier>) -> Result<()> {
        let session = self.session;
        let request = self.request;
        let client = &self.client;
        let BackupPlan {
            found,
            seen,
            selection,
            ..
        } = planned;
        plan::check_reference_targets(session, client, self.command, &found.definition).await?;
        let mut selected = None;
        if !request.schema_only {
            selected = seen.count_matching_objects(session, selection).await?;
        }
        let mut plan = self.build_displayed_plan(planned, selected).await?;
        let name = &request.collection;
        let fate = "named in the archive";
        add_aliases_to_plan(session, client, name, fate, &mut plan).await?;
        let stored = differential::add_changes_to_plan(self, planned, &mut plan).await?;
        add_size_estimate(
            session,
            request,
            seen,
            stored.or(selected),
            selection.of_each_object(),
            &mut plan,
        )
        .await;
        session.show_plan(&plan);
        map_destination_error(self.storage.check_permitted(), self.destination_flag)?;
        self.check_encryption_is_kept(seen)
    }

    async fn show_and_check_plan(
        &mut self,
        planned: &BackupPlan,
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        // A share checks nothing, because the task that has planned the partitioned job has checked all this.
        if earlier.is_some_and(|it| SHARE.is_in(&it.state)) {
            return Ok(());
        }
        let session = self.session;
        let request = self.request;
        let client = &self.client;
        plan::check_reference_targets(session, client, self.command, &planned.found.definition)
            .await?;
        session.show_plan(&self.build_displayed_plan(planned, None).await?);
        let writable = self.storage.check_writable();
        if let Some(warning) = map_destination_error(writable, self.destination_flag)? {
            session.warn(&warning);
        }
        map_destination_error(
            destination::check_folder_supports_format(request),
            self.destination_flag,
        )?;
        if !earlier.is_some_and(Earlier::will_be_resumed) {
            self.check_encryption_is_kept(&planned.seen)?;
        }
        let lease = LeaseRequest {
            session,
            storage: &self.storage,
            collection: &request.collection,
            label: &request.labels.cluster,
            traits: &[],
        };
        lease.wait_until_no_rival(&planned.seen).await
    }

    async fn decide_fate_of_earlier_job(
        &self,
        plan: &BackupPlan,
        earlier: &Earlier,
    ) -> Result<Fate> {
        let state = &earlier.state;
        if unfinished_job::was_archive_deleted(&*self.storage, state)? {
            return Ok(Fate::Replaced(Some(format!(
                "the unfinished archive of job {} was deleted; the backup starts over",
                state.job
            ))));
        }
        header::check_passphrase_unchanged(&earlier.folder)?;
        if !has_published_archive(state) {
            plan.seen.check_tenant_selection_unchanged(state)?;
        }
        let note = |state: &mut State| job_settings::record_options_for_resume(self.request, state);
        earlier.folder.update_state(note)?;
        Ok(Fate::Continues)
    }

    /// Returns the obligations of the `earlier` job, which the new job takes over. They could not be undone because the
    /// collection was not identified.
    async fn prepare_for_new_job(
        &self,
        _: &mut BackupPlan,
        earlier: Option<&Earlier>,
    ) -> Result<Vec<Obligation>> {
        let Some(earlier) = earlier else {
            return Ok(Vec::new());
        };
        self.record_dropped_tenant_activation(earlier)?;
        earlier.folder.obligations()
    }

    fn delete_earlier_job(&self, folder: JobFolder, state: &State) -> Result<()> {
        if self.is_earlier_identified.load(Ordering::Relaxed) {
            return discard::discard_backup_and_notify(self.session, folder, state);
        }
        discard::discard_backup_of_lost_collection(self.session, folder, state)
    }

    fn options_to_record(&self) -> Work {
        Work::Backup(vec![self.request.clone()])
    }

    async fn create_job(&self, plan: &mut BackupPlan, new: NewJob<'_>) -> Result<ClaimedJob> {
        let request = self.request;
        let client = &self.client;
        let BackupPlan {
            found,
            seen,
            reads_again,
            lineage,
            ..
        } = &*plan;

        let marks = seen.collect_identity_marks().await?;
        let mut is_referred_to = false;
        if HiddenObjects::are_possible_in(&found.definition)? {
            let server = self.session.server_handle(client);
            is_referred_to = server
                .visible_reference_targets()
                .await?
                .contains(&request.collection);
        }
        let fill = |folder: &JobFolder| {
            marks.save(folder)?;
            lineage.save_unless_default(folder)?;
            TenantRoster::save(seen, plan.point.as_ref(), folder)?;
            // The schema is recorded because every attempt must create the same header, even if the server's answers
            // change.
            folder.save_definition(found.definition.text())
        };

        new.create(self.identity.clone(), fill, |state| {
            state.incarnation = Some(seen.incarnation.shards.clone());
            source_fingerprint::record_source_fingerprint(
                state,
                self.session,
                client.address(),
                seen,
                &marks,
            );
            unrestorable_parts::init_undeclared_members_note(state);
            seen.record_tenant_selection(state);
            job_settings::record_options_for_resume(request, state);

            if let Some(job) = &plan.filler {
                FILLER.set(state, &job.to_string());
            }
            if is_referred_to {
                IS_REFERRED_TO.set(state);
            }
            if *reads_again {
                READ_AGAIN.set(state);
            }
            if let Some(base) = &lineage.base {
                BASE.set(state, &base.name);
            }

            let total = if request.schema_only { 0 } else { seen.count };
            // The number of selected objects and of those in inactive tenants is unknown.
            let is_known = seen.to_activate.is_empty() && !request.subset.selects_objects();
            state.total = is_known.then_some(total);

            state.address = Some(client.address().to_owned());
            CLUSTER.set(state, &client.address().to_owned());
            SERVER_VERSION.set(state, &found.version);
            if let Some(time) = seen.server_time {
                SERVER_START_TIME.set(state, &time);
            }
        })
    }

    async fn run_job(&mut self, plan: BackupPlan, claimed: ClaimedJob) -> Result<Outcome> {
        let session = self.session;
        let request = self.request;
        let storage = &self.storage;
        let before = claimed.state.clone();
        let is_followed = claimed.is_resumed && self.follow.is_due(session, &before)?;
        let (claimed, lease) = take_lease(session, storage, request, claimed).await?;
        let guard = self.new_identity_guard(&claimed)?;
        let base = plan.lineage.base.iter().map(|base| base.name.as_str());
        let mut in_use = ArchivesInUse::mark_bases_for_backup(&self.identity, storage, base);

        let seen_marks = plan.point.as_ref().map(|it| it.seen_marks.clone());
        let had_marks = seen_marks.as_ref().is_some_and(|it| !it.is_empty());
        plan.seen.probe_id_spelling(&claimed.folder, 0)?;
        let verb = Backup {
            due: plan.point.and_then(|it| it.due),
            lineage: plan.lineage,
            guard: Arc::new(guard.with_tenant_tracker(&plan.seen.presence)),
            is_before_clear: self.is_before_clear,
            storage: storage.clone(),
            lease,
            folder: claimed.folder.clone(),
            state: claimed.state.clone(),
            resumed: RESUME_COUNT.of(&claimed.state)?.unwrap_or(0),
            request: request.clone(),
            client: self.client.clone(),
            seen: plan.seen,
            selection: plan.selection,
            unselected: Arc::default(),
            stream: OnceLock::new(),
            version: plan.found.version,
            held: OnceLock::new(),
            published: OnceLock::new(),
            checked: Mutex::default(),
            new_archives: self.new_archives,
            session,
        };

        let outcome = session
            .run_job_or_share(&verb, claimed, RecordedJob::of(&before).requested_name())
            .await;
        let is_done = matches!(outcome, Ok(Some(_)));
        in_use.is_kept = !is_done;

        let put_back = verb.undo_temporary_changes(&outcome).await;
        if let Ok(Some(summary)) = &outcome {
            self.write_finished_backup_records(&verb, summary)?;
        }

        let Backup {
            lease,
            folder,
            guard,
            ..
        } = verb;
        // If the witnesses were renewed, the archive may be the last one of a collection that was deleted, so it is
        // kept.
        let is_replaceable = guard.witness_renewal_count() == 0;
        // The guard holds a reference to the folder.
        drop(guard);

        let outcome = outcome.map_err(|error| match &lease {
            Some(lease) if lease.is_lost() => lease.lost_lease_error(),
            _ => error,
        });
        // If the attempt failed, its error is returned instead of a failure to end the lease.
        let ended = lease.map_or(Ok(()), |lease| lease.release(is_done));
        put_back?;

        let summary = match outcome {
            Ok(Some(summary)) => summary,
            Ok(None) => return ended.map(|()| Outcome::default()),
            Err(error) if error_requests_repeat_backup(&folder, &error)? => {
                let archive = (is_replaceable && has_published_archive(&folder.state()?))
                    .then(|| recorded_archive_name(&folder));
                self.sequel = Some(RepeatReason::ReadAgain(archive.transpose()?));
                return Err(error);
            }
            Err(error) if request.delivery.is_some() => {
                return Err(close_failed_pipe_job(&folder, error)?);
            }
            Err(error) => {
                return Err(session.discard_refused_job(folder, error, |folder, state| {
                    discard_unfinished_backup(&session.with_short_retries(), folder, state)
                }));
            }
        };
        ended?;

        let is_complete = counts_as_complete_backup(&folder.state()?);
        self.remove_obsolete_records(&folder, is_complete, had_marks);
        let archive = storage.path(&recorded_archive_name(&folder)?);
        if let Some(new) = self.new_archives
            && is_complete
        {
            new.note_complete(&archive);
        }
        let restore = self.restore_since_start(&folder, seen_marks.as_deref())?;
        let sequel = self.decide_sequel(&before, &archive, restore, is_followed);
        let outcome = Outcome {
            archive: Some(archive),
            unarchived: stage::count_objects_newer_than_archive(&folder)?,
            ..Outcome::from(summary)
        };
        self.sequel = sequel;
        Ok(outcome)
    }
}

fn error_requests_repeat_backup(folder: &JobFolder, error: &Error) -> Result<bool> {
    Ok(error.kind() == Kind::Exhausted
        && second_attempt::reason_to_repeat(&folder.state()?)?.is_some())
}

/// Marks a backup to a pipe as finished with `error`, and deletes its journal: the reader of the pipe is gone, so
/// nobody can resume the job. Returns the error with a hint.
fn close_failed_pipe_job(folder: &JobFolder, error: Error) -> Result<Error> {
    folder.close_after_failure(error.kind())?;
    Ok(error
        .with_kept("nothing; the reader got at most a part of the archive")
        .with_hint("run the command again, or write to a folder with --output"))
}

/// The ranges of keys that the `earlier` job reads if it is a share of a partitioned job; otherwise `None`.
fn key_ranges_of_share(earlier: &Earlier) -> Result<Option<Vec<Bounds>>> {
    let Some(share @ PartOfPartitionedJob::Share { .. }) =
        PartOfPartitionedJob::from_job_state(&earlier.state)?
    else {
        return Ok(None);
    };
    let lanes = earlier.folder.open_store()?.job.lanes.into_iter();
    let own = lanes.filter(|lane| share.owns_lane(lane.id));
    Ok(Some(own.map(|lane| lane.bounds).collect()))
}

/// Takes the lease at the destination for the `claimed` job. A new job that must yield to another host is deleted. A
/// share gets no lease, because it writes under that of its partitioned job.
async fn take_lease(
    session: &Session,
    storage: &Arc<dyn Storage>,
    request: &BackupOptions,
    claimed: ClaimedJob,
) -> Result<(ClaimedJob, Option<Lease>)> {
    let state = &claimed.state;
    if SHARE.is_in(state) {
        return Ok((claimed, None));
    }
    let archive = ARCHIVE.of(state)?;
    match Lease::acquire(session, storage, request, &state.job, archive.as_ref()).await {
        Ok(lease) => Ok((claimed, Some(lease))),
        Err(error) => {
            if let Some(folder) = Arc::into_inner(claimed.folder)
                && !claimed.is_resumed
            {
                discard_unfinished_backup(&session.with_short_retries(), folder, state)?;
            }
            Err(error)
        }
    }
}
