//! The life cycle that every backup, restore, copy and clear goes through, from its plan to its outcome.
//!
//! [`Driver`] locks a job, asks the user for confirmation, decides whether the unfinished job that `recorded` finds is
//! refused, resumed or started over, and records the request. So all kinds of job treat `--resume`, `--restart` and
//! `--dry-run` alike.
//!
//! Each kind of job (a verb) implements [`Operation`]: it knows its collections, and what an unfinished job has done to
//! them. `checkpoint` and `partitioned` add what jobs with `--checkpoint` and `--partition` need.

pub(super) mod checkpoint;
pub(super) mod checkpoint_keys;
mod inheritance;
pub(super) mod log_names;
mod new_job;
mod operation;
pub(super) mod partitioned;
mod replacement;

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::commands::access::Transfer;
use crate::commands::request::{Request, Work};
use crate::earlier::{Earlier, Fate};
use crate::error::{Error, Kind, Remedy, Result};
use crate::event::Notice;
use crate::inventory::new_archives::NewArchives;
use crate::job::{Identity, JobId};
use crate::journal::checkpoint::LogOwnership;
use crate::journal::{JobFolder, State};
use crate::printed;
use crate::recorded::notes::{JOURNAL_LOST, RESUME_COUNT, RUN, SKIPS_INDEX_WAIT};
use crate::recorded::{ExactKind, continued, past};
use crate::session::cancel::drop_obligations_and_delete_job;
use crate::session::question::{Confirm, Question};
use crate::session::{ClaimedJob, Outcome, Session, Unfinished, describe_source_and_target};
pub(super) use new_job::NewJob;
pub(super) use operation::Operation;

/// Takes the operations of one request through the life cycle of a job: lock, plan, confirm, start or resume, and run.
#[derive(Clone)]
pub(super) struct Driver<'a> {
    pub session: &'a Session,
    /// What the user has asked for. Each job records the request, so that it can be resumed by its id.
    pub request: &'a Request,
    /// Whether an unfinished job with the same source and target is refused, resumed or started over.
    pub unfinished: Unfinished,
    /// Asks the user to confirm risky plans.
    pub confirm: &'a dyn Confirm,
    /// The id of the run (one command over several collections) that the jobs belong to, if there is one.
    pub run: Option<&'a JobId>,
    /// True if the user resumes a job or a run by its id, and so has not seen the plan again.
    pub is_resumed_by_id: bool,
    /// Set if the job is one step of a larger operation, such as the backup before a clear. The job then records the
    /// options of that larger operation instead of its own, so that a resume continues with the whole operation.
    pub enclosing_work: Option<Work>,
    /// The roles and users that are added to the target server before the objects are written.
    pub access: Option<&'a Transfer<'a>>,
    /// Collects the archives that backups create. At its end, the run adds those archives to the catalogues of their
    /// destinations.
    pub new_archives: Option<&'a NewArchives>,
}

impl<'a> Driver<'a> {
    /// Creates a driver for a single job that belongs to no run.
    pub fn new(session: &'a Session, request: &'a Request, confirm: &'a dyn Confirm) -> Self {
        Driver {
            session,
            request,
            unfinished: session.unfinished,
            confirm,
            run: None,
            is_resumed_by_id: false,
            enclosing_work: None,
            access: None,
            new_archives: None,
        }
    }

    /// Locks and plans the operation, and then runs it as a new job or resumes its unfinished job.
    pub async fn plan_and_run<O: Operation>(&self, operation: &mut O) -> Result<Outcome> {
        let _claim = self
            .session
            .lock_source_and_target(operation.unfinished_job_lookup_key())?;
        let _hold = self.claim_checkpoint_log(operation).await?;
        let earlier = self.lock_unfinished_job(operation);
        let unfinished = earlier
            .iter()
            .flatten()
            .find(|it| it.is_resumed_restore_or_copy());
        let unfinished = unfinished.map(|it| it.state.job.clone());
        let taken_up = earlier.iter().flatten().find(|it| !it.blocks_new_command());
        let taken_up = taken_up.map(|it| it.state.job.clone());
        let mut attempted = Vec::new();
        let outcome =
            async { Box::pin(self.plan_and_run_locked(operation, earlier?, &mut attempted)).await }
                .await;
        outcome.map_err(|error| {
            for job in &attempted {
                self.session
                    .reporter
                    .notice(Notice::Left(job, Some(&error)));
            }
            let error = match unfinished {
                Some(job) if error.denies_writes() => {
                    error.with_kept(format!("what job {job} has written so far"))
                }
                _ => error,
            };
            let job = attempted.last().or(taken_up.as_ref());
            let error = match job.filter(|it| self.is_left_unfinished(it)) {
                Some(job) => with_way_to_end(error, job),
                None => error,
            };
            checkpoint::prefer_lost_ownership_error(self.session, error)
        })
    }

    /// True if the `job` still exists after a failed attempt, and the user must end it. A partitioned job is left to the
    /// scheduler, which repeats its tasks.
    fn is_left_unfinished(&self, job: &JobId) -> bool {
        let listed = self.session.state.job(job);
        self.request.partition.is_none()
            && !self.session.is_dry_run
            && listed.is_some_and(|listed| listed.state.is_ok_and(|state| !state.is_done))
    }

    /// With `--checkpoint`, takes ownership of the job's log at the checkpoint, from another process if necessary. A
    /// command that would be refused anyway fails first, so that it takes the job from nobody.
    ///
    /// Returns `None` without a checkpoint, in a dry run, and if this process already holds the log.
    async fn claim_checkpoint_log<O: Operation>(
        &self,
        operation: &mut O,
    ) -> Result<Option<LogOwnership>> {
        let session = self.session;
        let key = operation.unfinished_job_lookup_key();
        if session.is_dry_run {
            return Ok(None);
        }
        let Some(checkpoint) = session.state.checkpoint() else {
            return Ok(None);
        };
        let log = checkpoint.log_name(&key.key());
        if checkpoint.holds_log(&log) {
            return Ok(None);
        }
        checkpoint.fetch_log(&log)?;
        let holder = checkpoint.active_holder(&log);
        if let (Some(holder), Unfinished::Refuse) = (&holder, self.unfinished) {
            let what = format!(
                "the {} of {}",
                ExactKind::of(key).noun(),
                describe_source_and_target(key)
            );
            return Err(checkpoint::job_in_use_error(&what, holder));
        }
        if let Some(earlier) = Earlier::find_and_lock(session, key, self.unfinished)? {
            if earlier.blocks_new_command() {
                return Err(earlier.unfinished_job_error(session));
            }
            operation.check_same_servers(&earlier.state)?;
            if holder.is_some() && !ExactKind::of(key).only_deletes() {
                earlier.refuse_changed_settings(session, key)?;
            }
            if !self.is_resumed_by_id && checkpoint.is_log_unreleased(&log) {
                operation.check_takeover_allowed(&earlier.state)?;
            }
        }
        checkpoint::take_over_log(session, checkpoint, &log).await
    }

    /// Plans, confirms and runs the operation once this process has locked its source and target. Adds the id of each
    /// job that it works on to `attempted`, so that the caller can report an error for those jobs.
    async fn plan_and_run_locked<O: Operation>(
        &self,
        operation: &mut O,
        mut earlier: Option<Earlier>,
        attempted: &mut Vec<JobId>,
    ) -> Result<Outcome> {
        let session = self.session;
        if let Some(earlier) = earlier.as_mut().filter(|it| !it.blocks_new_command()) {
            operation.check_same_servers(&earlier.state)?;
            if earlier.will_be_resumed()
                && let Some(why) = operation.reason_to_replace_job(&earlier.state)
            {
                earlier.fate = Fate::Replaced(Some(why));
            }
            if earlier.will_be_resumed()
                && !self.is_resumed_by_id
                && Box::pin(operation.are_written_targets_gone(&earlier.state)).await?
            {
                session.emit_note(&starting_over_message(&earlier.state));
                earlier.fate = Fate::Restarts;
            }
            if !session.is_dry_run {
                if earlier.will_be_resumed() {
                    let attempts = RESUME_COUNT
                        .of(&earlier.state)?
                        .unwrap_or(0)
                        .saturating_add(1);
                    session
                        .reporter
                        .notice(Notice::Resuming(&earlier.state.job, attempts));
                    attempted.push(earlier.state.job.clone());
                }
                if earlier.fate == Fate::Restarts {
                    let questions = Box::pin(operation.questions_before_restart(earlier)).await?;
                    self.ask_for_confirmation(&questions).await?;
                }
                Box::pin(operation.check_source_and_undo_changes(earlier)).await?;
                earlier.state = earlier.folder.state()?;
            }
            if earlier.will_be_resumed() {
                earlier.replace_guessed_grpc(session, operation.source_reached())?;
            }
        }

        let mut plan = Box::pin(operation.plan(earlier.as_ref())).await?;
        let identity = operation.identity_of_planned_job(&plan);
        if earlier.is_none()
            && self.unfinished == Unfinished::Resume
            && let Some(finished) = past::reusable_job(&session.state, &identity)?
            && let Some(outcome) =
                Box::pin(operation.outcome_if_already_done(&plan, &finished)).await?
        {
            return self.add_missing_access().await.map(|()| outcome);
        }
        if self.unfinished == Unfinished::Resume
            && !earlier.as_ref().is_some_and(Earlier::will_be_resumed)
        {
            operation.note_repeated_overwrite(&plan)?;
        }
        if session.is_dry_run {
            Box::pin(operation.dry_run(&plan, earlier.as_ref())).await?;
            return self
                .refuse_conflicting_earlier_job(earlier.as_ref(), &identity)
                .map(|()| Outcome::default());
        }
        self.refuse_conflicting_earlier_job(earlier.as_ref(), &identity)?;
        self.confirm_plan(operation, &mut plan, earlier.as_ref())
            .await?;
        Box::pin(operation.show_and_check_plan(&plan, earlier.as_ref())).await?;

        if let Some(earlier) = earlier.as_mut().filter(|it| it.will_be_resumed()) {
            earlier.fate = Box::pin(operation.decide_fate_of_earlier_job(&plan, earlier)).await?;
        }
        let claimed = match earlier {
            Some(earlier) if earlier.will_be_resumed() => {
                self.reopen_unfinished_job(operation.options_to_record(), earlier)?
            }
            earlier => {
                Box::pin(self.create_job_replacing_earlier(operation, &mut plan, earlier)).await?
            }
        };
        attempted.push(claimed.state.job.clone());
        match (
            Box::pin(operation.run_job(plan, claimed)).await,
            self.access,
        ) {
            (Err(error), Some(access)) => Err(access.mention_additions_in_error(error)),
            (Err(error), None) => Err(error),
            // Most jobs have already added the roles and users before their first object.
            (Ok(outcome), _) => self.add_missing_access().await.map(|()| outcome),
        }
    }

    /// Finds and locks the unfinished job with the operation's source and target. If a restart was interrupted after it
    /// had created its new job, two such jobs exist, and the replaced one is deleted first.
    fn lock_unfinished_job(&self, operation: &impl Operation) -> Result<Option<Earlier>> {
        let session = self.session;
        let key = operation.unfinished_job_lookup_key();
        let found = Earlier::find_and_lock(session, key, self.unfinished)?;
        if found.is_none() || session.is_dry_run {
            return Ok(found);
        }
        let Some(old) = &continued::replaced_by_restart(&session.state, key)? else {
            return Ok(found);
        };
        drop(found);
        let folder = Arc::new(session.state.open_job(&old.job)?);
        drop_obligations_and_delete_job(folder, old, |folder| {
            operation.delete_earlier_job(folder, old)
        })?;
        Earlier::find_and_lock(session, key, self.unfinished)
    }

    /// Adds the requested roles and users to the target server. Does nothing in a dry run.
    async fn add_missing_access(&self) -> Result<()> {
        match self.access {
            Some(access) if !self.session.is_dry_run => access.add_missing_items_once().await,
            _ => Ok(()),
        }
    }

    /// Fails if there is an unfinished job that this command may neither resume nor replace: the user has passed
    /// neither `--resume` nor `--restart`, or wants to resume the job with different settings.
    fn refuse_conflicting_earlier_job(
        &self,
        earlier: Option<&Earlier>,
        identity: &Identity,
    ) -> Result<()> {
        match earlier {
            Some(earlier) if earlier.blocks_new_command() => {
                Err(earlier.unfinished_job_error(self.session))
            }
            Some(earlier) => earlier.refuse_changed_settings(self.session, identity),
            None => Ok(()),
        }
    }

    /// Has the user confirm the risks of the plan, and tells the operation of each accepted risk. A job that is resumed
    /// by its id fails instead if its plan needs a new confirmation.
    async fn confirm_plan<O: Operation>(
        &self,
        operation: &mut O,
        plan: &mut O::Plan,
        earlier: Option<&Earlier>,
    ) -> Result<()> {
        let resumed = earlier.filter(|it| self.is_resumed_by_id && it.will_be_resumed());
        let questions = Box::pin(operation.questions_to_confirm(plan, earlier)).await?;
        if let Some(earlier) = resumed
            && !questions.is_empty()
        {
            return Err(earlier.needs_confirmation_error());
        }
        self.ask_for_confirmation(&questions).await?;
        for question in &questions {
            operation.adjust_plan_to_accepted_risk(plan, &question.risk);
        }
        Ok(())
    }

    /// Asks the user each question, and fails unless every answer is yes. If nobody is there to answer, all questions
    /// are still shown, and the error combines the hints of all refusals.
    pub async fn ask_for_confirmation(&self, questions: &[Question]) -> Result<()> {
        let mut refusal = None;
        let mut hints = BTreeSet::new();
        for question in questions {
            match self.confirm.confirm(question).await {
                Err(error) if error.kind() == Kind::Declined && !self.confirm.can_ask() => {
                    hints.extend(error.hint().map(str::to_owned));
                    refusal.get_or_insert(error);
                }
                answer => answer?,
            }
        }
        match refusal {
            Some(error) if hints.len() > 1 => {
                Err(error.with_hint(Vec::from_iter(hints).join("; ")))
            }
            refusal => refusal.map_or(Ok(()), Err),
        }
    }

    /// Opens the journal of the unfinished job, and counts the resume in the job's state. The request of the current
    /// command replaces the one that the job had recorded.
    fn reopen_unfinished_job(&self, work: Work, earlier: Earlier) -> Result<ClaimedJob> {
        let folder = earlier.folder;
        let opened = folder.open_store()?;
        self.save_request(work, &folder)?;
        if JOURNAL_LOST.is_in(&earlier.state) && opened.store.last_number() == 0 {
            self.session.warn(&format!(
                "the journal of job {} is from an earlier release; its work is repeated",
                folder.id()
            ));
        }
        let runs = RESUME_COUNT
            .of(&folder.state()?)?
            .unwrap_or(0)
            .saturating_add(1);
        let state = folder.update_state(|state| {
            RESUME_COUNT.set(state, &runs);
            self.note_run_and_wait_flag(state);
        })?;
        Ok(ClaimedJob {
            folder,
            opened,
            state,
            is_resumed: true,
        })
    }

    /// Saves the request in the job's folder, with `work` as its options. A job that is a step of a larger operation
    /// saves the options of that operation instead.
    fn save_request(&self, work: Work, folder: &JobFolder) -> Result<()> {
        let work = self.enclosing_work.clone().unwrap_or(work);
        self.request
            .save(work, |name, bytes| folder.save_file(name, bytes))
    }

    /// Records in a job's state which run the job belongs to, and whether the current command has
    /// `--no-wait-for-index`.
    fn note_run_and_wait_flag(&self, state: &mut State) {
        SKIPS_INDEX_WAIT.remove(state);
        if self.request.limits.skips_index_wait && self.request.work.may_skip_index_wait() {
            SKIPS_INDEX_WAIT.set(state, &true);
        }
        if let Some(run) = self.run {
            RUN.set(state, &run.to_string());
        }
    }
}

/// Adds to the `error` of an unfinished `job` how to end that job, unless it already names a way on. Otherwise the job
/// would refuse the next command with the same source and target, and its temporary changes would stay.
fn with_way_to_end(error: Error, job: &JobId) -> Error {
    // The hints of these kinds say how to repeat the attempt or the job.
    let has_way_on = matches!(
        error.kind(),
        Kind::Interrupted | Kind::Exhausted | Kind::Locked | Kind::Declined | Kind::JournalDamaged
    );
    let cancel = printed::jobs_cancel(job);
    match error.hint() {
        Some(hint) if has_way_on || hint.contains(&job.to_string()) => error,
        Some(_) if matches!(error.remedy(), Some(Remedy::Restart(_))) => error,
        Some(_) => error.with_further_hint(&format!("to give the job up, run `{cancel}`")),
        None => error.with_hint(format!(
            "correct the cause and run `{}`; to give the job up, run `{cancel}`",
            printed::jobs_resume(job)
        )),
    }
}

/// The message which tells the user that a new job starts, because the target of the unfinished `job` no longer exists.
pub(crate) fn starting_over_message(job: &State) -> String {
    let id = &job.job;
    let target = &job.spec.identity.target;
    format!("job {id} is not continued, because `{target}` no longer exists; a new job starts")
}

/// Takes a job's folder out of its `Arc`, so that the job can be deleted. Fails if another part of this process still
/// uses the folder.
pub(super) fn unwrap_job_folder_arc(folder: Arc<JobFolder>) -> Result<JobFolder> {
    Arc::try_unwrap(folder)
        .map_err(|folder| Error::new(Kind::Locked, format!("job {} is still in use", folder.id())))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::{JobKind, Spec, Tuning};
    use crate::journal::{Obligation, StateDir, StoreKind};
    use crate::model::CollectionName;

    /// Creates an unfinished backup job in the state directory `state`, as one that a command is going to resume.
    fn unfinished_backup_job(state: &tempfile::TempDir) -> Earlier {
        let spec = Spec {
            identity: Identity::of(JobKind::Backup, "Article", "/a"),
            tuning: Tuning::default(),
        };
        let jobs = StateDir::open(state.path()).unwrap();
        let folder = jobs.create(&spec, StoreKind::File).unwrap();
        Earlier {
            state: folder.state().unwrap(),
            folder: Arc::new(folder),
            fate: Fate::Continues,
        }
    }

    #[test]
    fn the_error_of_an_unfinished_job_names_one_way_to_end_it() {
        let job = JobId::parse("0123abcd").unwrap();
        let resume = printed::jobs_resume(&job);
        let cancel = printed::jobs_cancel(&job);
        let hint = |error| with_way_to_end(error, &job).hint().unwrap().to_owned();
        let refusal = || Error::new(Kind::TargetRefused, "x");
        let give_up = format!("to give the job up, run `{cancel}`");
        assert_eq!(
            hint(refusal()),
            format!("correct the cause and run `{resume}`; {give_up}")
        );
        assert_eq!(
            hint(refusal().with_hint("wait")),
            format!("wait; {give_up}")
        );
        for error in [
            refusal().with_hint(format!("run `{resume}`")),
            refusal().with_restart_hint(crate::error::Restart::pass()),
            Error::transient("x").with_hint("run the same command again"),
        ] {
            let before = error.hint().unwrap().to_owned();
            assert_eq!(hint(error), before);
        }
    }

    #[test]
    fn a_job_whose_journal_is_lost_may_have_committed() {
        let state = tempfile::tempdir().unwrap();
        let mut earlier = unfinished_backup_job(&state);
        assert!(!earlier.may_have_committed_batch().unwrap());
        JOURNAL_LOST.set(&mut earlier.state);
        assert!(earlier.may_have_committed_batch().unwrap());
    }

    #[test]
    fn activated_tenants_are_known_for_each_collection() {
        let state = tempfile::tempdir().unwrap();
        let earlier = unfinished_backup_job(&state);
        for (collection, tenant) in [("Article", "a"), ("Author", "b"), ("Article", "c")] {
            let owed = Obligation::WokenTenants {
                url: "http://localhost:8080".into(),
                collection: collection.into(),
                tenants: vec![tenant.into()],
            };
            earlier.folder.save_obligation(&owed).unwrap();
        }
        let activated = earlier.tenants_left_active(&CollectionName::parse("Article").unwrap());
        assert_eq!(Vec::from_iter(activated.unwrap()), ["a", "c"]);
    }
}
