//! Decides whether an unfinished backup continues, before the collection is inspected.

use std::sync::atomic::Ordering;

use crate::archive::short_name;
use crate::catalog::{DroppedBackup, is_differential_archive_name};
use crate::commands::backup::base_and_keys::{Lineage, open_base};
use crate::commands::backup::blocked_writes::{is_still_blocked, resume_needs_write_block};
use crate::commands::backup::discard::{DISCARDED, only_copy_of_job};
use crate::commands::backup::tenants::TenantRoster;
use crate::commands::backup::{BackupOperation, destination, lease, second_attempt};
use crate::earlier::{Earlier, Fate};
use crate::error::{Error, Result};
use crate::inventory::salvage_advice;
use crate::journal::State;
use crate::live::identity::{
    self, CollectionAge, IdentityDoubt, IdentityMarks, IsSameCollection, Resumption,
    decide_whether_job_resumes, identify_collection, identify_collection_activating_tenants,
    moved_flag_vouches, record_moved_server_address, user_vouches_at_job_address,
};
use crate::live::obligations;
use crate::live::obligations::blocked_writes::mark_blocks_as_temporary;
use crate::live::source::Inactive;
use crate::model::Definition;
use crate::recorded::RecordedJob;
use crate::recorded::notes::{ARCHIVE, JOURNAL_LOST, time_since};
use crate::session::shares::PLANNED;
use crate::session::{Session, has_published_archive};
use crate::storage::{Staging, Storage};

impl BackupOperation<'_> {
    /// Decides whether the `earlier` job continues or is replaced, and undoes its temporary changes unless it still
    /// needs them.
    pub(super) async fn decide_resume_and_undo_changes(&self, earlier: &mut Earlier) -> Result<()> {
        destination::check_destination_of_job(
            self.session,
            &earlier.state,
            !self.is_resumed_by_id,
        )?;
        if earlier.will_be_resumed()
            && let Some(why) = self.reason_to_start_over(earlier)?
        {
            earlier.fate = Fate::Replaced(Some(why));
        }
        earlier.refuse_changed_settings(self.session, &self.identity)?;

        let session = self.session;
        let request = self.request;
        let client = &self.client;
        let name = &request.collection;
        let policy = session.context().policy;
        let folder = &earlier.folder;
        let state = &earlier.state;

        let marks = IdentityMarks::read(folder, state, name)?;
        let same = match request.inactive {
            Inactive::Activate => {
                identify_collection_activating_tenants(&policy, client, name, &marks, folder)
                    .await?
            }
            _ => identify_collection(&policy, client, name, &marks).await?,
        };
        self.is_earlier_identified
            .store(same.is_proven(), Ordering::Relaxed);
        if self.starts_over_unidentified(earlier, &same)? {
            let why = same.reason_unproven();
            earlier.fate = Fate::Replaced(Some(format!("{why}; the backup starts over")));
        }

        if earlier.will_be_resumed() && !has_published_archive(state) {
            let job = &state.job;
            let replaced = |why: String| Fate::Replaced(Some(why));
            let next = match &same {
                // No active tenant had an object when the shares were planned.
                IsSameCollection::Unknown(IdentityDoubt::NoMarks(_)) if PLANNED.is_in(state) => {
                    Resumption::AsItIs
                }
                IsSameCollection::Unknown(_)
                    if !PLANNED.is_in(state) && !earlier.may_have_committed_batch()? =>
                {
                    Resumption::PlanAgain
                }
                same => decide_whether_job_resumes(session, state, client, same, true)
                    .map_err(|error| mention_only_copy(session, error, earlier))?,
            };

            if next == Resumption::PlanAgain {
                earlier.fate = replaced(format!(
                    "job {job} has read nothing yet; the backup starts over"
                ));
            } else if resume_needs_write_block(request, state) {
                if is_still_blocked(session, request, client, folder).await? {
                    return record_moved_server_address(
                        session, folder, state, client, name, &same,
                    )
                    .await;
                }
                earlier.fate = replaced(format!(
                    "writes to `{name}` were accepted after job {job} was interrupted; the backup starts over"
                ));
            }
        }

        self.undo_earlier_temporary_changes(earlier, &same).await?;

        let is_known =
            same.is_proven() || user_vouches_at_job_address(session, &earlier.state, client, &same);
        let starts_anew = !earlier.will_be_resumed() || has_published_archive(&earlier.state);
        if self.is_confirmed_step && starts_anew && !is_known {
            let may_activate = request.inactive == Inactive::Activate;
            let look = || {
                Box::pin(identity::compare_age_with_job(
                    client,
                    name,
                    &earlier.folder,
                    may_activate,
                ))
            };
            let has_no_marks = matches!(same, IsSameCollection::Unknown(IdentityDoubt::NoMarks(_)));
            if !has_no_marks
                || policy.run("check the collection", look).await? != CollectionAge::OlderThanJob
            {
                return Err(earlier.needs_confirmation_error());
            }
        }
        Ok(())
    }

    /// True if the `earlier` job cannot identify its collection, and that need not stop the command, because the job would
    /// not stand for a new backup anyway. A job that the user has named by its id is not discarded for a restore.
    fn starts_over_unidentified(&self, earlier: &Earlier, same: &IsSameCollection) -> Result<bool> {
        let (folder, state) = earlier.folder_and_state();
        if !earlier.will_be_resumed()
            || has_published_archive(state)
            || PLANNED.is_in(state)
            || self.session.is_moved
        {
            return Ok(false);
        }
        let is_spared = self.is_named_by_user && self.may_follow_restore();
        let is_outdated = || Ok::<_, Error>(!is_spared && self.was_restored_since(folder)?);
        Ok(match same {
            IsSameCollection::Yes(_) => false,
            IsSameCollection::No(_) => self.may_follow_restore() && is_outdated()?,
            IsSameCollection::Unknown(_) => {
                self.follow.is_due(self.session, state)? || is_outdated()?
            }
        })
    }

    /// The reason why this backup replaces the stopped `job`, if the two differ only in how they treat inactive
    /// tenants. A nightly and a weekly backup would otherwise block each other.
    pub(super) fn describe_inactive_tenant_mismatch(&self, job: &State) -> Option<String> {
        let is_only = RecordedJob::of(job)
            .settings()
            .differs_only_in_inactive_tenants(&self.identity);
        (is_only && !self.is_before_clear).then(|| {
            format!(
                "job {} treats inactive tenants in another way; this backup replaces it, and the \
                 tenants that it has activated are deactivated again",
                job.job
            )
        })
    }

    /// The handle to the file at the destination which tells `status` that an unfinished backup of this collection was
    /// discarded although it was to activate tenants. `None` if this backup saves only a part of the collection, or
    /// goes to a pipe.
    pub(super) fn dropped_backup_file_handle(&self) -> Option<DroppedBackup> {
        let request = self.request;
        let cluster = request
            .labels
            .cluster_label_or_address(self.client.address());
        let is_whole = !request.schema_only
            && request.delivery.is_none()
            && request.selection_text_for_catalogue().is_empty();
        is_whole.then(|| DroppedBackup::of(&short_name(request.collection.as_str()), cluster))
    }

    /// Writes a file at the destination that tells `status` that the `earlier` job was discarded. It does so only if
    /// that job was to activate tenants, and this backup activates none.
    pub(super) fn record_dropped_tenant_activation(&self, earlier: &Earlier) -> Result<()> {
        let is_dropped = earlier.fate != Fate::Restarts
            && RecordedJob::of(&earlier.state)
                .settings()
                .activates_tenants()
            && self.request.inactive != Inactive::Activate;
        match self.dropped_backup_file_handle() {
            Some(dropped) if is_dropped => dropped.save(&*self.storage, earlier.state.job.as_str()),
            _ => Ok(()),
        }
    }

    fn reason_to_start_over(&self, earlier: &Earlier) -> Result<Option<String>> {
        let state = &earlier.state;
        if self.is_too_old_to_resume(state)? {
            return Ok(Some(format!(
                "job {} is too old to be resumed (--resume-within); the backup starts over; \
                 if it needs several days, raise --resume-within",
                state.job
            )));
        }

        if DISCARDED.is_in(state) && !has_published_archive(state) {
            return Ok(Some(format!(
                "job {} was interrupted while it was cancelled; the backup starts over",
                state.job
            )));
        }

        if JOURNAL_LOST.is_in(state) {
            return Ok(Some(format!(
                "the journal of job {} is from an earlier release; the backup starts over",
                state.job
            )));
        }

        if let Some(base) = Lineage::load_from_job(&earlier.folder)?.base
            && !has_published_archive(state)
            && ARCHIVE
                .of(state)?
                .is_some_and(|name| is_differential_archive_name(&name))
            && let Err(why) = open_base(&self.storage, &base)?
        {
            return Ok(Some(format!("{why}; the backup starts over")));
        }

        if self.request.inactive == Inactive::Skip
            && !has_published_archive(state)
            && !PLANNED.is_in(state)
            && TenantRoster::load_from_job(&earlier.folder)?.is_none()
            && let Some(text) = earlier.folder.definition()?
            && Definition::parse(text)?.has_tenants()?
        {
            return Ok(Some(format!(
                "job {} is from an earlier release and has not recorded its tenants; the backup starts over",
                state.job
            )));
        }

        Ok(second_attempt::reason_to_repeat(state)?
            .map(|why| format!("{why}; all objects are read again")))
    }

    fn is_too_old_to_resume(&self, state: &State) -> Result<bool> {
        Ok(time_since(state.started_at()?) > self.session.resume_within)
    }

    /// True if the `earlier` job is replaced because its archive does not hold what it should.
    pub(super) fn earlier_job_requests_repeat(&self, earlier: &Earlier) -> Result<bool> {
        let state = &earlier.state;
        Ok(earlier.fate != Fate::Restarts
            && second_attempt::reason_to_repeat(state)?.is_some()
            && !self.is_too_old_to_resume(state)?)
    }

    /// Allows the writes that the `earlier` job has blocked, and deactivates the tenants that it has activated. If the
    /// collection cannot be identified, the job that runs next deactivates them, because it is planned for the
    /// collection that is there now.
    async fn undo_earlier_temporary_changes(
        &self,
        earlier: &Earlier,
        same: &IsSameCollection,
    ) -> Result<()> {
        let session = self.session;
        let client = &self.client;
        let name = &self.request.collection;
        let (folder, state) = earlier.folder_and_state();
        if !earlier.will_be_resumed() {
            mark_blocks_as_temporary(folder)?;
        }
        obligations::release_temporary_write_blocks(session, folder, client).await?;
        let owes = !folder.obligations()?.is_empty();
        if owes && !same.is_proven() && !identity::is_at_job_address(state, client) {
            // At another address, only proof shows that this is the collection in which tenants were activated.
            let why = "the job belongs to another server";
            return Err(obligations::cannot_undo_error(state, folder, why));
        }
        if moved_flag_vouches(session, state, client, same)
            || obligations::identity_allows_undoing_changes(
                session, folder, state, client, name, same,
            )
            .await?
        {
            obligations::undo_changes_without_identity_check(session, folder, client, name).await?;
            return record_moved_server_address(session, folder, state, client, name, same).await;
        }
        match same {
            IsSameCollection::No(why)
                if owes && !(earlier.will_be_resumed() && has_published_archive(state)) =>
            {
                Err(obligations::cannot_undo_error(state, folder, why))
            }
            _ => Ok(()),
        }
    }
}

/// Adds to the `error` of a job that has lost its collection that its archive, which a cancel deletes, is the only copy.
fn mention_only_copy(session: &Session, error: Error, earlier: &Earlier) -> Error {
    match only_copy_of_job(
        &session.with_short_retries(),
        &earlier.folder,
        &earlier.state,
    ) {
        Ok(Some(path)) => error.with_further_hint(&format!(
            "the unfinished archive may be the only copy; {} first",
            salvage_advice(&path)
        )),
        _ => error,
    }
}

/// True if the job's unfinished archive was deleted together with its lease, by another backup or with the whole
/// folder.
pub(super) fn was_archive_deleted(storage: &dyn Storage, state: &State) -> Result<bool> {
    let Some(archive) = ARCHIVE.of(state)? else {
        return Ok(false);
    };
    if has_published_archive(state) {
        return Ok(false);
    }
    let lease = lease::job_lease_file_name(&state.spec.identity.source, &state.job);
    // An append-only archive stays until a prune deletes it.
    let is_kept = !storage.is_append_only() && Staging::of(storage, &archive).is_unfinished()?;
    Ok(!is_kept && !storage.exists(&lease)?)
}
