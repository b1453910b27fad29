//! The settings and services that all backups, restores, copies and clears share.
//!
//! A [`Session`] holds the state directory, the retry policy, the receiver of events and the stop signal. It runs a job
//! in the engine, writes the job's report, and adds to each error what was kept and how to continue. The submodules are
//! helpers that several commands use, such as selections and estimates.
//!
//! Whether a job is started, resumed or refused is left to `driver`.

pub(crate) mod cancel;
mod earlier_jobs;
pub(crate) mod estimate;
pub(crate) mod facts;
mod kept;
pub(crate) mod leftovers;
pub mod pipes;
pub(crate) mod progress_counter;
pub(crate) mod question;
pub(crate) mod rejects;
pub(crate) mod report;
mod report_members;
pub(crate) mod server;
pub(crate) mod shares;
pub(crate) mod side_by_side;
pub(crate) mod subset;

use std::sync::Arc;
use std::time::Duration;

use crate::engine::{self, Context, Stop, Verb};
use crate::error::{Error, Kind, Reaction, Result};
use crate::event::{Event, Notice, Plan, Reporter};
use crate::job::{Identity, JobId, Summary, Tally, Tuning};
use crate::journal::{Claim, JobFolder, Opened, Reached, State, StateDir, StoreKind};
use crate::printed;
use crate::recorded::notes::{
    MAY_HAVE_STORED_OBJECTS, PROPERTIES_BEING_ADDED, PUBLISHED, RESUME_COUNT,
};
use crate::recorded::{ExactKind, JobSettings, continued};
use crate::retry::Policy;
use crate::storage::Storage;
pub(crate) use earlier_jobs::{
    advise_cancelling_first, outcome_of_finished_job, repeat_report_of_finished_job,
};
pub(crate) use kept::describe_job_progress;
pub(crate) use report::add_to_report;
use shares::{PLANNED, PartOfPartitionedJob, SHARE};

/// What to do if an unfinished job with the same source and target exists.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Unfinished {
    /// Refuse to run, so that the user decides what happens to the unfinished job.
    #[default]
    Refuse,
    /// Continue the unfinished job, or start a new job if there is none.
    Resume,
    /// Undo the changes of the unfinished job, delete it, and start a new job.
    Restart,
}

/// The settings and services that every backup, restore, copy and clear uses, such as the state directory and the retry
/// policy.
#[derive(Clone)]
pub struct Session {
    /// The state directory, which holds the jobs.
    pub state: StateDir,
    /// The journal format of new jobs.
    pub store: StoreKind,
    /// Whether an unfinished job with the same source and target is refused, resumed or started over.
    pub unfinished: Unfinished,
    /// The greatest age at which an unfinished backup, or a run (one command over several collections), is still
    /// resumed. An older one is started over, except that a clear's run is continued at any age when it is named by its
    /// id.
    pub resume_within: Duration,
    /// The timeout of the lease at a backup destination: a job that has not renewed its lease for this long is
    /// considered dead.
    pub silence: Duration,
    /// True with `--moved`: the user vouches that the collection is still that of the unfinished job, although it
    /// cannot be identified or has a new address.
    pub is_moved: bool,
    /// True for a dry run, which shows the plan and changes nothing.
    pub is_dry_run: bool,
    /// Receives the events of the jobs, such as plans, progress and warnings.
    pub reporter: Arc<dyn Reporter>,
    /// Decides how long failed requests are retried.
    pub policy: Policy,
    /// The signal that asks the running jobs to stop early.
    pub stop: Stop,
    /// The performance settings, such as the number of workers, which may change between the attempts of a job.
    pub tuning: Tuning,
    /// The connection settings with which this command reaches its server. A new job records them.
    pub reached: Option<Reached>,
    /// Wraps the storage that a backup writes to, so that a test can watch the order of its writes and syncs.
    pub wrap_destination: Option<WrapStorage>,
}

/// Puts another storage in front of the given one.
type WrapStorage = Arc<dyn Fn(Arc<dyn Storage>) -> Arc<dyn Storage> + Send + Sync>;

/// The boxed future of a running operation, such as a backup. It is boxed because a plain `async fn` would be compiled
/// again in each crate that awaits it.
pub type OperationFuture<'a, T> = futures_util::future::BoxFuture<'a, Result<T>>;

/// The result of a backup, restore, copy or clear that has run to its end.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Outcome {
    /// The exit code for the job's verdict: 0 (complete), 3 (incomplete) or 13 (different).
    pub exit_code: u8,
    /// The counts of the objects, bytes and batches that the job has committed.
    pub tally: Tally,
    /// Remarks on the result for the user, one sentence each.
    pub notes: Vec<String>,
    /// The path of the archive that the job has written, if any.
    pub archive: Option<std::path::PathBuf>,
    /// The number of objects that were added or changed while the archive was written, so that the archive lacks them
    /// or holds an earlier version. They are counted only if the archive was compared with the collection.
    pub unarchived: u64,
}

impl From<Summary> for Outcome {
    fn from(summary: Summary) -> Self {
        Outcome {
            exit_code: summary.verdict.exit_code(),
            tally: summary.tally,
            notes: summary.notes,
            ..Outcome::default()
        }
    }
}

/// A job that this process has locked and whose journal it has opened, so that the engine can run it.
pub(crate) struct ClaimedJob {
    pub folder: Arc<JobFolder>,
    /// The open journal, and the progress of the job that was recovered from it.
    pub opened: Opened,
    pub state: State,
    /// True if an earlier process has created the job, and this process continues it.
    pub is_resumed: bool,
}

/// How long a command that changes nothing waits for a server that does not answer.
pub const FIRST_LOOK: Duration = Duration::from_secs(4);

/// The default of `--resume-within`: the greatest age at which an unfinished backup or run is still resumed.
pub(crate) const DEFAULT_RESUME_WITHIN: Duration = Duration::from_hours(24);

/// The default time after which a lease at a backup destination counts as dead if it was not renewed: ten times the
/// interval of renewals.
const DEFAULT_LEASE_TIMEOUT: Duration = Duration::from_mins(5);

impl Session {
    /// Creates a session with the default settings, which refuses unfinished jobs and is no dry run.
    pub(crate) fn new(state: StateDir, reporter: Arc<dyn Reporter>, stop: Stop) -> Self {
        Session {
            state,
            store: StoreKind::default(),
            unfinished: Unfinished::Refuse,
            resume_within: DEFAULT_RESUME_WITHIN,
            silence: DEFAULT_LEASE_TIMEOUT,
            is_moved: false,
            is_dry_run: false,
            reporter,
            policy: Policy::default(),
            stop,
            tuning: Tuning::default(),
            reached: None,
            wrap_destination: None,
        }
    }

    /// Creates the context for one run of the engine, from the session's reporter, retry policy, stop signal and
    /// tuning.
    pub fn context(&self) -> Context {
        Context::new(
            self.reporter.clone(),
            self.policy.clone(),
            self.stop.clone(),
            self.tuning.clone(),
        )
    }

    /// Returns a copy of the session that retries only briefly, so that it soon gives up on an object store that does
    /// not answer.
    pub(crate) fn with_short_retries(&self) -> Session {
        let mut session = self.clone();
        let limits = [self.policy.patience, crate::storage::hurried().patience];
        session.policy.patience = limits.into_iter().flatten().min();
        session
    }

    /// The retry policy for the requests to an object store that precede a job. It is the job's own, except in a dry run
    /// and before a question, for which somebody waits.
    pub(crate) fn policy_before_job(&self) -> Policy {
        if self.is_dry_run || self.policy.first_contact.is_some() {
            return self.with_short_retries().context().policy;
        }
        self.context().policy
    }

    /// The retry policy for the first contact with a server. Commands that change nothing wait only briefly, because
    /// the address may be wrong; `--wait-for-server` overrides that.
    pub(crate) fn first_contact_retry_policy(&self) -> Policy {
        let policy = &self.policy;
        let patience = match (policy.wait_for_server, self.first_contact_timeout()) {
            (Some(asked), _) => (!asked.is_zero()).then_some(asked),
            (None, Some(look)) => Some(policy.patience.map_or(look, |patience| patience.min(look))),
            (None, None) => policy.patience,
        };
        Policy {
            patience,
            ..self.context().policy
        }
    }

    /// Locks the source and target of `identity` in the state directory, so that no other process runs the same job
    /// while the returned claim is held. A dry run needs no lock and gets `None`.
    pub(crate) fn lock_source_and_target(&self, identity: &Identity) -> Result<Option<Claim>> {
        if self.is_dry_run {
            return Ok(None);
        }
        let what = format!(
            "the {} of {}",
            ExactKind::of(identity).noun(),
            describe_source_and_target(identity)
        );
        let claim = self.state.claim(&identity.key(), &what);
        claim.map(Some)
    }

    /// The short time limit for the first contact with a server, which applies to commands that change nothing. `None`
    /// for other commands, and if `--wait-for-server` is given.
    pub(crate) fn first_contact_timeout(&self) -> Option<Duration> {
        let policy = &self.policy;
        let look = policy
            .first_contact
            .or(self.is_dry_run.then_some(FIRST_LOOK));
        if policy.wait_for_server.is_none() {
            look
        } else {
            None
        }
    }

    /// Sends the plan of a job to the reporter, which shows it to the user.
    pub(crate) fn show_plan(&self, plan: &Plan) {
        self.reporter.event(&Event::Planned(plan));
    }

    /// Sleeps for `time`. Fails if the job is stopped first.
    pub(crate) async fn sleep_unless_stopped(&self, time: Duration) -> Result<()> {
        let pause = async {
            tokio::time::sleep(time).await;
            Ok(())
        };
        self.stop.cuts_short(pause).await
    }

    /// Sends a note for the user to the reporter.
    pub(crate) fn emit_note(&self, text: &str) {
        self.reporter.event(&Event::Note(text));
    }

    /// Sends a warning that `--quiet` does not hide, because data are at risk although the command succeeds.
    pub(crate) fn alert(&self, message: &str) {
        self.reporter.notice(crate::event::Notice::Alert(message));
        self.warn(message);
    }

    /// Sends a warning for the user to the reporter.
    pub(crate) fn warn(&self, message: &str) {
        self.reporter.event(&Event::Warning(message));
    }

    /// Finds and locks the unfinished job with the same source and target as `identity`, if there is one. The job's
    /// journal is not opened yet.
    pub(crate) fn lock_unfinished_job(
        &self,
        identity: &Identity,
    ) -> Result<Option<(JobFolder, State)>> {
        continued::lock_by_ends(&self.state, identity, |id, error| {
            self.warn(&format!("job {id} cannot be read and is ignored: {error}"));
        })
    }

    /// Runs a locked job in the engine to its end, and replaces its journal by its report. An error says what is kept
    /// and how to continue. Fails for a part of a partitioned job, which needs `run_job_or_share`.
    pub(crate) async fn run_job<V: Verb>(
        &self,
        verb: &V,
        claimed: ClaimedJob,
        subject: &str,
    ) -> Result<Summary> {
        let summary = self.run_job_or_share(verb, claimed, subject).await?;
        summary.ok_or_else(|| Error::new(Kind::JournalDamaged, "this kind of job has no shares"))
    }

    /// Runs a locked job in the engine, or only this process's part of it if the job is partitioned. A job that ends
    /// has its journal replaced by its report, and an error says what is kept and how to continue.
    ///
    /// Returns `None` if the part (the planning or one share) is done but the job is not. The job is then left as after
    /// an interruption, with a flag in its state that says that the part is done.
    pub(crate) async fn run_job_or_share<V: Verb>(
        &self,
        verb: &V,
        claimed: ClaimedJob,
        subject: &str,
    ) -> Result<Option<Summary>> {
        let ClaimedJob {
            folder,
            opened,
            state,
            is_resumed,
        } = claimed;
        self.warn_of_blocked_writes()?;

        let part = PartOfPartitionedJob::from_job_state(&state)?;
        // A new share is a copy of an existing job and so looks resumed. It is reported as resumed only if it has
        // batches.
        let is_resumed = is_resumed && (part.is_none() || opened.job.tally.batches > 0);
        self.reporter.event(&Event::Started {
            job: folder.id(),
            kind: state.spec.identity.kind,
            subject,
            total: state.total,
            kept: opened.job.tally,
            is_resumed,
        });
        if state.spec.identity.is_partial() {
            self.reporter.event(&Event::Partial);
        }

        // The engine's future is boxed, because it is too large for a thread's stack.
        let context = self.context();
        let is_own = part.map(|part| move |lane| part.owns_lane(lane));
        let own = is_own.as_ref().map(|it| it as _);
        let outcome = Box::pin(engine::run_job_or_share(
            verb,
            folder.clone(),
            opened,
            &context,
            own,
            RESUME_COUNT.of(&state)?.unwrap_or(0),
        ))
        .await;

        match outcome {
            Ok(None) => {
                self.reporter.notice(Notice::Left(folder.id(), None));
                folder.update_state(|state| part.iter().for_each(|part| part.mark_done(state)))?;
                Ok(None)
            }
            Ok(Some(summary)) => {
                self.reporter.notice(Notice::Judged(folder.id(), &summary));
                let kept = "the work is done, but the report of the job may be missing";
                report::write_report_and_delete_journal(&folder, &summary)
                    .map_err(|error| error.with_kept(kept))?;
                self.reporter.event(&Event::Finished {
                    job: folder.id(),
                    summary: &summary,
                });
                Ok(Some(summary))
            }
            Err(error) => Err(self.add_resume_advice(error, &folder)),
        }
    }

    /// Deletes a job with `discard` if `error` is a permanent refusal or a missing permission, and the job has changed
    /// nothing yet. A job that still has obligations, or whose shares are planned, is kept. Returns the error, which
    /// says so if the job was deleted.
    pub(crate) fn discard_refused_job(
        &self,
        folder: Arc<JobFolder>,
        error: Error,
        discard: impl FnOnce(JobFolder, &State) -> Result<()>,
    ) -> Error {
        let (Ok(state), Ok(owed)) = (folder.state(), folder.obligations()) else {
            return error;
        };
        let kind = ExactKind::of(&state.spec.identity);
        // Batches in which every object was rejected have changed nothing.
        let has_changed = if kind.writes_objects() {
            state.tally.accepted > 0 || MAY_HAVE_STORED_OBJECTS.is_in(&state)
        } else {
            state.tally.batches > 0
        };
        let is_needed = has_changed || !owed.is_empty() || PLANNED.is_in(&state);
        if !is_permanent_refusal(&error) && !is_missing_permission_error(&error) || is_needed {
            return error;
        }
        let done = if kind.only_deletes() {
            "nothing was deleted"
        } else if matches!(PROPERTIES_BEING_ADDED.of(&state), Ok(Some(_))) {
            "no object was written, any added property stays"
        } else {
            "nothing was written"
        };
        let gone = Arc::into_inner(folder).map(|folder| discard(folder, &state));
        match gone {
            Some(Ok(())) => error.with_kept(format!("{done}, and the job is deleted")),
            // The job stays listed and can be cancelled.
            _ => error,
        }
    }

    /// Adds to the error of a stopped job what the job has kept so far and, if a later attempt may succeed, how to
    /// continue it.
    fn add_resume_advice(&self, error: Error, folder: &JobFolder) -> Error {
        let Ok(state) = folder.state() else {
            return error;
        };
        // A more specific text about what is kept, such as the path of a definition, stays unless it wrongly denies
        // writes.
        let error = match error.kept() {
            Some(_) if !error.denies_writes() || state.tally.accepted == 0 => error,
            _ => error.with_kept(describe_job_progress(folder, &state, &state.tally)),
        };
        match error.kind() {
            Kind::Interrupted | Kind::Exhausted if SHARE.is_in(&state) => {
                error.with_further_hint("to continue, run the same command again")
            }
            Kind::Interrupted | Kind::Exhausted | Kind::Locked => {
                with_resume_hint(error, folder.id())
            }
            _ => error,
        }
    }
}

/// Adds to the hint of `error` the `jobs resume` command that continues the job or the run `id`.
pub(crate) fn with_resume_hint(error: Error, id: &JobId) -> Error {
    error.with_further_hint(&format!("to continue, run `{}`", printed::jobs_resume(&id)))
}

/// True if the job is a backup whose finished archive already has its final name.
pub(crate) fn has_published_archive(state: &State) -> bool {
    PUBLISHED.is_in(state)
}

/// True if the error is a permanent refusal by the source or the target, or an incompatibility, so that a later attempt
/// would fail in the same way.
pub(crate) fn is_permanent_refusal(error: &Error) -> bool {
    matches!(
        error.kind(),
        Kind::SourceRefused | Kind::TargetRefused | Kind::Incompatible
    )
}

/// True if the error says that the key lacks a permission, so that a later attempt with the same key would fail in the
/// same way.
pub(crate) fn is_missing_permission_error(error: &Error) -> bool {
    error.reaction() == Reaction::Forbidden
}

/// Names what a job works on for use in a message, usually as "`source` into `target`".
pub(crate) fn describe_source_and_target(identity: &Identity) -> String {
    let settings = JobSettings::of(identity);
    let source = settings.quoted_source();
    let target = settings.quoted_target();
    match ExactKind::of(identity) {
        ExactKind::Clear | ExactKind::Deletion => source,
        ExactKind::Repair => target,
        ExactKind::Drill => format!("{target} from {source}"),
        ExactKind::Backup | ExactKind::Restore | ExactKind::Copy | ExactKind::Sync => {
            format!("{source} into {target}")
        }
    }
}

/// Runs blocking `work`, which may wait for a slow disk or object store, on a thread of its own, so that a signal can
/// still end the command meanwhile.
pub(crate) async fn run_on_blocking_thread<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|cause| Error::new(Kind::Failed, "a thread has failed").with_cause(cause))?
}
