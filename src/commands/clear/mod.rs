//! `col clear`: deletes the objects of a collection, or the collection itself.
//!
//! Deleting and re-creating a collection is exact, and about a hundred times faster than deleting its objects. Between
//! the two calls the collection exists only in the job folder. So the schema, the tenants and the shard names are
//! written to plain files with fsync before the first call, and a scratch collection shows that this server re-creates
//! the schema exactly. Objects are deleted by id if only some tenants are selected, or if that check fails.

mod archived_copy;
mod backup_first;
mod cancellation;
mod collection_identity;
mod compression;
mod facts;
mod method;
mod plan;
mod recreate;
mod scratch_check;
mod searchable;
mod selected_count;
mod unfinished_job;
mod unloaded;
mod verb;

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use super::backup::safety_archive::{SafetyCheck, release_safety_archives};
use super::backup::safety_backup::SafetyBackup;
use super::driver::{Driver, NewJob, Operation};
use super::request::{ClearInactive, ClearMethod, ClearOptions, Work};
use crate::earlier::{Earlier, Fate};
use crate::error::{Error, Kind, Remedy, Result};
use crate::job::{Identity, JobKind};
use crate::journal::{JobFolder, Obligation, State};
use crate::live::identity::{IdentityGuard, check_server_address_unchanged};
use crate::live::indexes::undo_nudges;
use crate::live::obligations::blocked_writes::{self, open_still_blocking_backups};
use crate::live::obligations::definition::SavedSchema;
use crate::model::CollectionName;
use crate::printed;
use crate::recorded::RecordedJob;
use crate::recorded::notes::{DELETE_UNTIL, SERVER_START_TIME};
use crate::recorded::setting_names::{INACTIVE_TENANTS, METHOD, NEW_OBJECTS, SCHEMA, WRITES};
use crate::session::cancel::delete_job_and_notify;
use crate::session::question::{Question, Risk};
use crate::session::server::Server;
use crate::session::{ClaimedJob, OperationFuture, Outcome, Session, describe_job_progress};
use crate::weaviate::{Client, Role, TenantStatus};
use archived_copy::ArchivedCopy;
pub(super) use cancellation::cancel_unfinished_clear;
pub use plan::ClearPlan;
pub(super) use plan::plan_clear;
use recreate::{ConfirmedDeletion, Recreation};
use verb::Clear;

/// Builds the error for a collection that has changed since the user confirmed its plan.
fn changed_since_plan_error(name: &CollectionName, what: &str, delete_schema: bool) -> Error {
    let hint = if delete_schema {
        "run the command again to see and confirm the new plan; if applications write to the \
             collection all the time, pass --with-new to delete new objects, too"
    } else {
        "run the command again to see and confirm the new plan; if applications write to the \
             collection all the time, pass --method by-id, which keeps new objects"
    };
    let message = format!("collection `{name}` changed since the plan was made: {what}");
    Error::new(Kind::Difference, message)
        .with_nothing_deleted()
        .with_hint(hint)
}

impl ClearInactive {
    /// Returns the name and value that record this choice in a job's identity; `None` for the default.
    fn to_job_identity_setting(self) -> Option<(String, String)> {
        let word = match self {
            ClearInactive::Refuse => return None,
            ClearInactive::Activate => "activated",
            ClearInactive::Skip => "left as they are",
            ClearInactive::Delete => "deleted uncounted",
        };
        Some((INACTIVE_TENANTS.to_owned(), word.to_owned()))
    }
}

/// Builds the identity of a clear: the options that a later attempt must match to resume the job.
pub(super) fn job_identity_of_clear(request: &ClearOptions, method: ClearMethod) -> Identity {
    // Every option is named, so that a new one does not compile until it is decided here.
    let ClearOptions {
        collection,
        delete_schema,
        tenants,
        subset,
        inactive,
        with_new,
        block_writes,
        // The caller passes the method that was chosen, which may differ from the requested one.
        method: _,
        // The backup before a clear is a job of its own.
        backup_to: _,
        is_append_only: _,
        encrypt_to: _,
        // `col rm` continues the same job as a clear that deletes the schema.
        is_removal: _,
    } = request;
    let mut settings = Vec::new();
    if *delete_schema {
        settings.push((SCHEMA.to_owned(), "deleted".to_owned()));
    } else if method != ClearMethod::Auto {
        settings.push((METHOD.to_owned(), method.name().to_owned()));
    }
    settings.extend(inactive.to_job_identity_setting());
    if *with_new {
        settings.push((NEW_OBJECTS.to_owned(), "deleted".to_owned()));
    }
    if *block_writes {
        settings.push((WRITES.to_owned(), "blocked".to_owned()));
    }
    subset.add_to_job_identity(Identity {
        tenants: tenants.clone(),
        settings,
        ..Identity::of(JobKind::Clear, collection.as_str(), "")
    })
}

/// Clears one collection as a job.
pub(super) fn clear<'a>(
    driver: &'a Driver<'a>,
    server: &'a Server,
    request: &'a ClearOptions,
) -> OperationFuture<'a, Outcome> {
    Box::pin(async move {
        let mut operation = ClearOperation {
            session: driver.session,
            server,
            request,
            client: server.new_client(Role::Target)?,
            key: job_identity_of_clear(request, ClearMethod::Auto),
            is_unloaded: false,
        };
        if request.is_removal {
            operation.client.stop_waiting_for_shards();
        }
        driver.plan_and_run(&mut operation).await
    })
}

struct ClearOperation<'a> {
    session: &'a Session,
    server: &'a Server,
    request: &'a ClearOptions,
    client: Arc<Client>,
    key: Identity,
    /// True if the plan removes a collection that the server has not loaded.
    is_unloaded: bool,
}

impl Operation for ClearOperation<'_> {
    type Plan = ClearPlan;

    fn unfinished_job_lookup_key(&self) -> &Identity {
        &self.key
    }

    fn check_same_servers(&self, job: &State) -> Result<()> {
        check_server_address_unchanged(self.session, job, &self.client)
    }

    /// Refuses to take over a clear that deletes the collection while its process may be alive. That process could
    /// still delete the re-created collection, with all that was written to it since.
    fn check_takeover_allowed(&self, job: &State) -> Result<()> {
        if RecordedJob::of(job).settings().clears_by_id() {
            return Ok(());
        }
        let id = &job.job;
        let name = job.collection();
        let message =
            format!("job {id} deletes collection `{name}`, and its process may still be alive");
        Err(Error::new(Kind::Mismatch, message)
            .with_kept("nothing was changed by this command")
            .with_hint(format!(
                "make sure that the process has ended, then run `{}`",
                printed::jobs_resume(&id)
            )))
    }

    async fn check_source_and_undo_changes(&self, earlier: &mut Earlier) -> Result<()> {
        Box::pin(undo_nudges(self.session, &self.client, &earlier.folder)).await?;
        if !earlier.will_be_resumed() {
            return Ok(());
        }
        unfinished_job::undo_activation_for_count(
            self.session,
            &self.client,
            &self.request.collection,
            &earlier.folder,
            &earlier.state,
        )
        .await
    }

    async fn plan(&mut self, earlier: Option<&Earlier>) -> Result<ClearPlan> {
        let mut plan = match plan_clear(self.session, &self.client, self.request, earlier).await {
            Err(error) if self.request.is_removal && error.unloaded().is_some() => {
                self.is_unloaded = true;
                let plan = unloaded::plan_unloaded_collection_removal(
                    self.session,
                    &self.client,
                    self.request,
                    &error,
                );
                Box::pin(plan).await?
            }
            plan => plan.map_err(|error| {
                let error = mention_earlier_deletions(error, earlier);
                SafetyBackup::with_way_to_end_unfinished(
                    error,
                    self.session,
                    self.request.collection.as_str(),
                    self.request.backup_to.as_deref(),
                )
            })?,
        };

        self.session.show_plan(&plan.plan);
        if plan.clears_inactive_tenants {
            self.session.warn(&format!(
                "backups with --skip-inactive do not see deletions in inactive tenants of \
                         `{}`, so a restore brings their objects back until a backup with \
                         --activate-tenants has read them",
                self.request.collection
            ));
        }
        if plan.method == ClearMethod::Recreate
            && !self.request.delete_schema
            && plan.found.is_there
            && let Some(warning) =
                Box::pin(compression::lost_compression_warning(&plan.live)).await?
        {
            self.session.warn(&warning);
        }

        // A resumed job uses the archive that it made before it started to delete, whatever this attempt asks for.
        if let Some(earlier) = earlier.filter(|it| it.will_be_resumed()) {
            let activates = self.request.inactive == ClearInactive::Activate;
            plan.archived = ArchivedCopy::from_job_state(&earlier.state, activates, &plan.live)?;
        }
        Ok(plan)
    }

    fn identity_of_planned_job(&self, plan: &ClearPlan) -> Identity {
        job_identity_of_clear(self.request, plan.method)
    }

    async fn dry_run(&self, _: &ClearPlan, _: Option<&Earlier>) -> Result<()> {
        SafetyBackup::check_destination_permissions(
            self.session,
            self.request.backup_to.as_deref(),
            "clear",
        )
    }

    async fn questions_to_confirm(
        &self,
        plan: &ClearPlan,
        _: Option<&Earlier>,
    ) -> Result<Vec<Question>> {
        let risk = Risk::DataLoss(self.request.collection.clone());
        Ok(Vec::from_iter(
            (!plan.is_resumed).then(|| risk.into_question(plan.plan.clone())),
        ))
    }

    async fn show_and_check_plan(
        &mut self,
        plan: &ClearPlan,
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        let lacks_backup = self.request.backup_to.is_some() && plan.archived.is_none();
        match earlier.filter(|it| it.will_be_resumed() && lacks_backup) {
            Some(earlier) => Err(backup_first::late_backup_request_error(
                self.request,
                &earlier.state,
            )),
            None => Ok(()),
        }
    }

    async fn decide_fate_of_earlier_job(
        &self,
        plan: &ClearPlan,
        earlier: &Earlier,
    ) -> Result<Fate> {
        if self.is_unloaded {
            // The user has confirmed a new plan.
            return Ok(Fate::Replaced(None));
        }
        unfinished_job::decide_earlier_job_fate(self.session, self.request, plan, earlier).await
    }

    async fn prepare_for_new_job(
        &self,
        plan: &mut ClearPlan,
        earlier: Option<&Earlier>,
    ) -> Result<Vec<Obligation>> {
        if let Some(earlier) = earlier.filter(|it| it.fate == Fate::Restarts) {
            plan.undone = Some(
                unfinished_job::undo_unfinished_clear(
                    self.session,
                    self.request,
                    &self.client,
                    earlier,
                )
                .await?,
            );
        }
        Ok(Vec::new())
    }

    /// Deletes an earlier job that a new clear replaces. The job's folder stays if the job was marked as finished
    /// because it has the only copy of a deleted collection's schema.
    fn delete_earlier_job(&self, folder: JobFolder, state: &State) -> Result<()> {
        release_safety_archives(state);
        if folder.state()?.is_done {
            return Ok(());
        }
        delete_job_and_notify(self.session, folder, state)
    }

    fn options_to_record(&self) -> Work {
        Work::Clear(vec![self.request.clone()])
    }

    async fn create_job(&self, plan: &mut ClearPlan, new: NewJob<'_>) -> Result<ClaimedJob> {
        if plan.undone.is_some() {
            *plan =
                unfinished_job::replan_within_confirmed_limits(self.session, self.request, plan)
                    .await?;
        }
        match self.back_up_and_create_job(plan, new).await {
            Ok(claimed) => Ok(claimed),
            Err(error) => Err(backup_first::unblock_writes_after_failure(
                self.session,
                self.request,
                plan,
                error,
            )
            .await),
        }
    }

    async fn run_job(&mut self, plan: ClearPlan, claimed: ClaimedJob) -> Result<Outcome> {
        let session = self.session;
        let request = self.request;
        if request.block_writes {
            let left = open_still_blocking_backups(session, &plan.client, &request.collection)?;
            blocked_writes::take_over_backup_blocks(&claimed.folder, &left)?;
        }
        let made = plan.archived.as_ref().and_then(|it| it.made.clone());
        // This value outlives the verb, so that it frees the archive of a job that is discarded below.
        let safety = SafetyCheck::new(session, &claimed.state, 0, made)?;
        let mut verb = build_clear_verb(session, request, plan, &claimed, safety.clone())?;
        verb.is_unloaded = self.is_unloaded;
        let outcome = session
            .run_job(&verb, claimed, request.collection.as_str())
            .await;
        let put_back = verb.undo_temporary_changes(&outcome).await;
        let folder = verb.folder.clone();
        drop(verb);
        let summary = outcome
            .map_err(|error| discard_job_unless_resumable(session, folder, request, error))?;
        put_back?;
        Ok(summary.into())
    }
}

impl ClearOperation<'_> {
    async fn back_up_and_create_job(
        &self,
        plan: &mut ClearPlan,
        new: NewJob<'_>,
    ) -> Result<ClaimedJob> {
        let session = self.session;
        let request = self.request;
        unfinished_job::check_plan_fits_new_job(request, plan)?;

        if let (None, Some(destination)) = (&plan.archived, &request.backup_to) {
            // The backup is a job of its own. It records the clear's options, so that resuming the backup also runs the
            // clear.
            let driver = Driver {
                enclosing_work: Some(self.options_to_record()),
                ..new.driver.clone()
            };
            let saved = backup_first::back_up_before_clear(
                &driver,
                self.server,
                request,
                plan,
                destination,
            );
            let archived = saved.await?;
            plan.archived = Some(archived);
        }

        if !self.is_unloaded {
            unfinished_job::check_unchanged_since_plan(session, request, plan).await?;
        }

        let kept =
            SavedSchema::new(plan.found.definition.clone(), plan.tenants.clone()).to_json()?;
        let fill = |folder: &JobFolder| {
            plan.marks.save(folder)?;
            folder.save_definition(&kept)
        };
        new.create(self.identity_of_planned_job(plan), fill, |state| {
            state.incarnation = Some(plan.marks.shards.clone());
            state.total = Some(plan.objects_to_delete_count());
            state.address = Some(plan.client.address().to_owned());
            if let Some(archived) = &plan.archived {
                archived.record_in_state(state);
            }
            if let Some(time) = plan.server_time {
                SERVER_START_TIME.set(state, &time);
                // The server tells its time in whole seconds, rounded down.
                DELETE_UNTIL.set(state, &(time + 999));
            }
        })
    }
}

/// Keeps the refusal of a plan from denying what the `earlier`, unfinished clear has deleted.
fn mention_earlier_deletions(error: Error, earlier: Option<&Earlier>) -> Error {
    match earlier {
        Some(it) if error.denies_deletions() => error.with_kept(describe_job_progress(
            &it.folder,
            &it.state,
            &it.state.tally,
        )),
        _ => error,
    }
}

/// Deletes a failed job if it cannot be resumed, and returns the error to report. That is so if the collection has
/// changed since the plan, if the server refused before anything was deleted, or if the collection is deleted for good.
fn discard_job_unless_resumable(
    session: &Session,
    folder: Arc<JobFolder>,
    request: &ClearOptions,
    error: Error,
) -> Error {
    let may_have_deleted = recreate::may_have_deleted_collection(&folder).unwrap_or(true);
    let is_over = if may_have_deleted {
        request.delete_schema && error.kind() == Kind::TargetRefused
    } else {
        error.kind() == Kind::Difference
            && folder.state().is_ok_and(|state| state.tally.batches == 0)
            && folder.obligations().is_ok_and(|owed| owed.is_empty())
    };
    if !is_over {
        return if may_have_deleted {
            error
        } else {
            session.discard_refused_job(folder, error, |folder, _| folder.remove())
        };
    }
    match Arc::into_inner(folder).map(JobFolder::remove) {
        Some(Ok(())) if error.remedy() == Some(&Remedy::PutArchiveBack) => {
            error.with_hint("the job is deleted; run the clear again, which makes a new backup")
        }
        Some(Ok(())) => error,
        // The folder of the job remains, so the job looks unfinished until `--restart` discards it.
        _ => error.with_hint("run the command again, with --restart"),
    }
}

fn build_clear_verb<'a>(
    session: &'a Session,
    request: &ClearOptions,
    plan: ClearPlan,
    claimed: &ClaimedJob,
    safety: Arc<SafetyCheck>,
) -> Result<Clear<'a>> {
    let chosen = unfinished_job::tenants_to_clear(request, &plan, claimed)?;
    let guard = IdentityGuard::new(
        plan.client.clone(),
        request.collection.clone(),
        claimed.folder.clone(),
        &claimed.state,
    )?;
    let recreation = Recreation {
        client: plan.client.clone(),
        name: request.collection.clone(),
        folder: claimed.folder.clone(),
        planned: Some(ConfirmedDeletion {
            counts: plan.counts.clone(),
            tenants: plan.tenants.clone(),
            archive: plan.archived.clone(),
            safety,
            with_new: request.with_new,
            is_blocked: request.block_writes,
            delete_schema: request.delete_schema,
            stop: session.stop.clone(),
            is_sent: AtomicBool::new(false),
        }),
        is_vouched_for: session.is_moved,
    };
    Ok(Clear {
        session,
        request: request.clone(),
        folder: claimed.folder.clone(),
        state: claimed.state.clone(),
        client: plan.client.clone(),
        version: plan.found.version.clone(),
        method: plan.method,
        chosen,
        selection: plan.selected.selection,
        to_activate: plan.to_activate,
        activated: Default::default(),
        has_inactive: plan
            .tenants
            .iter()
            .any(|tenant| tenant.status != TenantStatus::Hot),
        live: plan.live,
        counts: plan.counts,
        updated_until: match &plan.archived {
            Some(copy) => Some(copy.last_update),
            None => DELETE_UNTIL.of(&claimed.state)?,
        },
        guard: Arc::new(guard),
        is_unloaded: false,
        recreation,
    })
}
