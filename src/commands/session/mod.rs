//! What all jobs share: their settings and services, the run of the engine, and the explanation of errors.

pub(super) mod cancel;
pub(super) mod counter;
pub(super) mod estimate;
pub(super) mod facts;
pub(super) mod notes;
pub mod pipes;
pub(crate) mod question;
pub(super) mod rejects;
pub(super) mod report;
pub(super) mod server;
pub(super) mod shares;
pub(super) mod subset;
mod unfinished;

use std::sync::Arc;
use std::time::Duration;

use crate::count::counted_of;
use crate::engine::{self, Context, Stop, Verb};
use crate::error::{Error, Kind, Reaction, Result};
use crate::event::{Event, Notice, Plan, Reporter};
use crate::job::{Identity, JobId, JobKind, Summary, Tally, Tuning};
use crate::journal::{Claim, JobFolder, Opened, Reached, State, StateDir, StoreKind};
use crate::retry::Policy;
use notes::PUBLISHED;
pub(super) use report::add_to_report;
use shares::{PLANNED, Part, SHARE};
pub(super) use unfinished::earlier_outcome;

/// What to do if an unfinished job with the same source and target exists.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Unfinished {
    /// Refuse to run.
    #[default]
    Refuse,
    /// Continue it; start one if there is none.
    Resume,
    /// Undo its changes, delete it and start over.
    Restart,
}

/// The settings and services that every verb uses.
#[derive(Clone)]
pub struct Session {
    /// The state directory, which holds the jobs.
    pub state: StateDir,
    /// The journal format of new jobs.
    pub store: StoreKind,
    /// What to do with an unfinished job.
    pub unfinished: Unfinished,
    /// An unfinished backup that is older than this is started over.
    pub resume_within: Duration,
    /// A job that holds the lease of a destination and has not renewed it for this long is considered dead.
    pub silence: Duration,
    /// `--moved`: the user vouches that the collection is the same although it cannot be identified or has a new
    /// address.
    pub is_moved: bool,
    /// True to print the plan and change nothing.
    pub is_dry_run: bool,
    /// Receives the events.
    pub reporter: Arc<dyn Reporter>,
    /// The retry policy.
    pub policy: Policy,
    /// Stops the run early.
    pub stop: Stop,
    /// Settings that may change between runs of a job.
    pub tuning: Tuning,
    /// How this run reaches its server; a new job records it.
    pub reached: Option<Reached>,
}

/// A verb at work. As a plain `async fn`, it would be compiled again in each crate that awaits it.
pub type Running<'a, T> = futures_util::future::BoxFuture<'a, Result<T>>;

/// The result of a verb.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Outcome {
    /// 0, 3 or 13.
    pub exit_code: u8,
    /// The committed objects.
    pub tally: Tally,
    /// One sentence each.
    pub notes: Vec<String>,
    /// The archive that was written.
    pub archive: Option<std::path::PathBuf>,
    /// Objects that were added or changed while the archive was written, if it was compared. The archive lacks them or
    /// holds an earlier version.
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

/// A job that this process has locked and opened.
pub(super) struct Claimed {
    pub folder: Arc<JobFolder>,
    pub opened: Opened,
    pub state: State,
    pub is_resumed: bool,
}

/// How long a command that changes nothing waits for a server that does not answer.
pub const FIRST_LOOK: Duration = Duration::from_secs(4);

/// The default of `--resume-within`.
pub(super) const RESUME_WITHIN: Duration = Duration::from_hours(24);

/// The lease timeout: ten times the interval of renewals.
const SILENCE: Duration = Duration::from_mins(5);

impl Session {
    /// A session with the default settings.
    pub(crate) fn new(state: StateDir, reporter: Arc<dyn Reporter>, stop: Stop) -> Self {
        Session {
            state,
            store: StoreKind::default(),
            unfinished: Unfinished::Refuse,
            resume_within: RESUME_WITHIN,
            silence: SILENCE,
            is_moved: false,
            is_dry_run: false,
            reporter,
            policy: Policy::default(),
            stop,
            tuning: Tuning::default(),
            reached: None,
        }
    }

    /// The context of one run of the engine.
    pub fn context(&self) -> Context {
        Context::new(
            self.reporter.clone(),
            self.policy.clone(),
            self.stop.clone(),
            self.tuning.clone(),
        )
    }

    /// The same session, which gives up on an object store soon.
    pub(super) fn hurried(&self) -> Session {
        let mut session = self.clone();
        let limits = [self.policy.patience, crate::storage::hurried().patience];
        session.policy.patience = limits.into_iter().flatten().min();
        session
    }

    /// The retry policy for the first contact with a server. Commands that change nothing wait only briefly, because
    /// the address may be wrong; `--wait-for-server` overrides that.
    pub(super) fn first_contact(&self) -> Policy {
        let policy = &self.policy;
        let patience = match (policy.wait_for_server, self.look()) {
            (Some(asked), _) => (!asked.is_zero()).then_some(asked),
            (None, Some(look)) => Some(policy.patience.map_or(look, |patience| patience.min(look))),
            (None, None) => policy.patience,
        };
        Policy {
            patience,
            ..self.context().policy
        }
    }

    /// Prevents other runs for the same source and target while the claim is held. A dry run needs no claim.
    pub(super) fn claim(&self, identity: &Identity) -> Result<Option<Claim>> {
        if self.is_dry_run {
            return Ok(None);
        }
        let what = format!("the {} of {}", identity.noun(), describe(identity));
        let claim = self.state.claim(&identity.key(), &what);
        claim.map(Some)
    }

    /// The time limit of the first contact for commands that change nothing, unless `--wait-for-server` is given.
    pub(super) fn look(&self) -> Option<Duration> {
        let policy = &self.policy;
        let look = policy
            .first_contact
            .or(self.is_dry_run.then_some(FIRST_LOOK));
        look.filter(|_| policy.wait_for_server.is_none())
    }

    pub(super) fn show_plan(&self, plan: &Plan) {
        self.reporter.event(&Event::Planned(plan));
    }

    pub(super) fn warn(&self, message: &str) {
        self.reporter.event(&Event::Warning(message));
    }

    /// The unfinished job with the same source and target, if any: locked, its journal not yet opened.
    pub(super) fn unfinished(&self, identity: &Identity) -> Result<Option<(JobFolder, State)>> {
        for listed in self.state.unsettled_jobs()? {
            let Some(state) = self.readable(listed.state, &listed.id)? else {
                continue;
            };
            if state.is_done || !state.spec.identity.is_about_the_same(identity) {
                continue;
            }
            let folder = self.state.open_job(&state.job)?;
            // It may have finished before we got the lock.
            let state = folder.state()?;
            if !state.is_done {
                return Ok(Some((folder, state)));
            }
        }
        Ok(None)
    }

    /// Ignores a job whose state cannot be read, with a warning, because nobody can tell what it is about. A lack of open files
    /// says nothing about the job, so it is an error.
    fn readable(&self, state: Result<State>, id: &JobId) -> Result<Option<State>> {
        match state {
            Err(error) if error.kind() != Kind::Exhausted => {
                self.warn(&format!("job {id} cannot be read and is ignored: {error}"));
                Ok(None)
            }
            state => state.map(Some),
        }
    }

    /// Runs a claimed job and removes its journal. Errors say what is kept and how to continue. A run that does a part
    /// of a partitioned job ends like one that is interrupted, with a flag in its state.
    pub(super) async fn run<V: Verb>(
        &self,
        verb: &V,
        claimed: Claimed,
        subject: &str,
    ) -> Result<Summary> {
        let summary = self.run_part(verb, claimed, subject).await?;
        summary.ok_or_else(|| Error::new(Kind::JournalDamaged, "this kind of job has no shares"))
    }

    /// Like [`Session::run`]; `None` if the plan or a share of a partitioned job is done, and the job is not.
    pub(super) async fn run_part<V: Verb>(
        &self,
        verb: &V,
        claimed: Claimed,
        subject: &str,
    ) -> Result<Option<Summary>> {
        let Claimed {
            folder,
            opened,
            state,
            is_resumed,
        } = claimed;
        self.warn_of_blocked_writes()?;
        let part = Part::of(&state)?;
        // A share is a copy of a job, and begins like a resumed one.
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
        // On the heap, because the future is too large for a thread's stack.
        let context = self.context();
        let is_own = part.map(|part| move |lane| part.has(lane));
        let own = is_own.as_ref().map(|it| it as _);
        let outcome = Box::pin(engine::run_part(
            verb,
            (folder.clone(), opened),
            &context,
            own,
        ))
        .await;
        match outcome {
            Ok(None) => {
                self.reporter.notice(Notice::Left(folder.id(), None));
                folder.update_state(|state| part.iter().for_each(|part| part.end(state)))?;
                Ok(None)
            }
            Ok(Some(summary)) => {
                self.reporter.notice(Notice::Judged(folder.id(), &summary));
                let kept = "the work is done, but the report of the job may be missing";
                report::conclude(&folder, &summary).map_err(|error| error.with_kept(kept))?;
                self.reporter.event(&Event::Finished {
                    job: folder.id(),
                    summary: &summary,
                });
                Ok(Some(summary))
            }
            Err(error) => Err(self.explain(error, &folder)),
        }
    }

    /// Removes a job that was refused before it changed anything, by `discard`; keeps it if it still has obligations.
    pub(super) fn forget_refused(
        &self,
        folder: Arc<JobFolder>,
        error: Error,
        discard: impl FnOnce(JobFolder, &State) -> Result<()>,
    ) -> Error {
        let (Ok(state), Ok(owed)) = (folder.state(), folder.obligations()) else {
            return error;
        };
        // Batches in which every object was rejected have changed nothing.
        let has_changed = match state.spec.identity.kind {
            JobKind::Restore | JobKind::Copy => {
                state.tally.accepted > 0 || notes::STORED.is_in(&state)
            }
            _ => state.tally.batches > 0,
        };
        let is_needed = has_changed || !owed.is_empty() || PLANNED.is_in(&state);
        if !is_refusal(&error) && !is_forbidden(&error) || is_needed {
            return error;
        }
        let done = match state.spec.identity.kind {
            JobKind::Clear => "deleted",
            _ => "written",
        };
        let gone = Arc::into_inner(folder).map(|folder| discard(folder, &state));
        match gone {
            Some(Ok(())) => error.with_kept(format!("nothing was {done}, and the job is deleted")),
            // The job stays listed and can be cancelled.
            _ => error,
        }
    }

    fn explain(&self, error: Error, folder: &JobFolder) -> Error {
        let Ok(state) = folder.state() else {
            return error;
        };
        // Keeps a more specific text, such as the path of a definition.
        let error = match error.kept() {
            Some(_) if !denies_writes(&error) || state.tally.accepted == 0 => error,
            _ => error.with_kept(kept(&state, &state.tally)),
        };
        match error.kind() {
            Kind::Interrupted | Kind::Exhausted if SHARE.is_in(&state) => {
                let own = error.hint().map(|hint| format!("{hint}; "));
                error.with_hint(own.unwrap_or_default() + "to continue, run the same command again")
            }
            Kind::Interrupted | Kind::Exhausted | Kind::Locked => {
                with_resume_hint(error, folder.id())
            }
            _ => error,
        }
    }
}

/// Adds the command that continues a job or a run.
pub(super) fn with_resume_hint(error: Error, id: &JobId) -> Error {
    let resume = format!("to continue, run `elysiactl jobs resume {id}`");
    let hint = match error.hint() {
        Some(hint) => format!("{hint}; {resume}"),
        None => resume,
    };
    error.with_hint(hint)
}

/// True once the finished archive of a backup has its final name.
pub(super) fn is_published(state: &State) -> bool {
    PUBLISHED.is_in(state)
}

/// True if the server refused permanently: a later run would fail in the same way.
pub(super) fn is_refusal(error: &Error) -> bool {
    matches!(
        error.kind(),
        Kind::SourceRefused | Kind::TargetRefused | Kind::Incompatible
    )
}

/// True if the error says that nothing was written. A check says so without knowing of earlier writes.
pub(super) fn denies_writes(error: &Error) -> bool {
    matches!(
        error.kept(),
        Some("nothing was written" | "no object was written")
    )
}

/// The key may not do this: a later run with it would end in the same way.
pub(super) fn is_forbidden(error: &Error) -> bool {
    error.reaction() == Reaction::Forbidden
}

pub(super) fn describe(identity: &Identity) -> String {
    match identity.kind {
        JobKind::Clear => format!("`{}`", identity.source),
        _ if identity.is_repair() => format!("`{}`", identity.target),
        _ if identity.is_drill() => format!("`{}` from `{}`", identity.target, identity.source),
        _ => format!("`{}` into `{}`", identity.source, identity.target),
    }
}

pub(super) fn kept(state: &State, tally: &Tally) -> String {
    if is_published(state) {
        let archive = state.archives.first().map_or("", String::as_str);
        return format!("the archive `{archive}` is finished");
    }
    let done = counted_of(tally.accepted, state.total, "object");
    match state.spec.identity.kind {
        _ if state.spec.identity.is_repair() => "what was repaired so far".to_owned(),
        JobKind::Backup => format!("{done} in the unfinished archive"),
        // The first pass of a merge counts the existing objects that only the second one overwrites.
        JobKind::Restore | JobKind::Copy
            if state.stage == State::MOVING_REFERENCES
                || state.stage == State::MOVING_OBJECTS && state.spec.identity.merge =>
        {
            format!(
                "{done} in the target collection; some may still have their old contents or lack their references"
            )
        }
        JobKind::Restore | JobKind::Copy => {
            format!("{done} in the target collection")
        }
        JobKind::Clear => format!("{done} deleted so far"),
    }
}

/// Runs `work`, which may wait for a slow disk or store, on a thread of its own: a signal can then end the run.
pub(crate) async fn apart<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let done = tokio::task::spawn_blocking(work).await;
    done.map_err(|cause| Error::new(Kind::Failed, "a thread has failed").with_cause(cause))?
}
