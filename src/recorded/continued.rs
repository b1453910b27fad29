//! Finds the unfinished job that a command continues. There are five finders:
//!
//! | command | finder | the job has | at |
//! |---|---|---|---|
//! | `--resume` and nothing else | [`without_arguments`] | the command's verb, as the only one | the same host and port |
//! | `col restore --latest`, `--run` or `--at` | [`by_selection`] | the same choice of archives, as typed | the same host and port |
//! | `col restore --all` | [`by_destination`] | the same backup destination | any server |
//! | `col restore FILE --schema` | [`by_file_and_target`] | the same file, and the collection that is named after its list | any server |
//! | every command | [`lock_by_ends`] | the same verb, source and target | any server |
//!
//! The first four only give a command the arguments, the archives or the target of its job. The last one then finds that job
//! again and locks it, and the driver compares its server and its settings.
//!
//! Requests belong to a higher layer, so a finder that needs the request of a job takes a function that reads it.

use std::collections::BTreeSet;

use super::job::RecordedJob;
use super::kind::ExactKind;
use super::list::JobList;
use super::notes::REPLACED_JOB;
use super::runs::RunState;
use super::unfinished;
use crate::error::{Error, Kind, Result};
use crate::job::{Identity, JobId, JobKind};
use crate::journal::{JobFolder, Listed, State, StateDir};
use crate::model::address::Address;

/// What the recorded request of a job tells about the command that has started it.
pub(crate) struct FirstCommand {
    /// What a resume of the job carries out. The backup of `--backup-to` continues with its clear or its restore.
    pub kind: JobKind,
    /// True if only this user can have written the request.
    pub is_trusted: bool,
}

/// Reads the [`FirstCommand`] of a job.
pub(crate) type ReadFirstCommand = fn(&StateDir, &State) -> FirstCommand;

/// Why a command without arguments continues no job.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum NotContinued {
    /// No clear or copy is unfinished, at any server.
    NoneAnywhere,
    /// A clear or a copy is unfinished, but such a job is never guessed.
    NeverGuessed,
    NoneAtServer,
    OnlyAtOtherServers,
    /// The only candidate is a run that was interrupted between two of its jobs.
    RunBetweenJobs,
    /// There are this many candidates.
    Several(usize),
    /// Only its id continues the one candidate.
    NeedsId(JobId, NeedsId),
}

/// Why only its id continues a job.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum NeedsId {
    DeletesObjects,
    NotRecent,
    PrecedesDeletion,
    NotTrusted,
}

/// The job that a command of this `kind` continues at `server` if it names nothing, or the reason why there is none.
/// Without a kind, as in `jobs resume`, every job counts.
pub(crate) fn without_arguments(
    jobs: &StateDir,
    kind: Option<JobKind>,
    server: &Address,
    read: ReadFirstCommand,
) -> Result<Result<State, NotContinued>> {
    let listed = JobList::with_work_left(jobs)?;
    let runs = RunState::between_jobs(jobs, &listed, kind)?;
    let (mut found, elsewhere): (Vec<&State>, Vec<&State>) = candidates(jobs, &listed, kind, read)
        .into_iter()
        .flat_map(|job| &job.state)
        .partition(|job| RecordedJob::of(job).is_at_host_and_port(server));
    let has_others = !elsewhere.is_empty() || !runs.is_empty();
    let may_guess = match kind {
        None | Some(JobKind::Backup | JobKind::Restore) => true,
        Some(JobKind::Clear | JobKind::Copy) => false,
    };
    if !may_guess {
        if found.is_empty() && !has_others {
            return Ok(Err(NotContinued::NoneAnywhere));
        }
        return Ok(Err(NotContinued::NeverGuessed));
    }
    // Any job of a run continues all of it.
    let mut seen = BTreeSet::new();
    found.retain(|job| {
        RecordedJob::of(job)
            .run_id()
            .is_none_or(|run| seen.insert(run))
    });
    let is_here = |run: &&RunState| run.is_at_host_and_port(server);
    let count = found.len() + runs.iter().filter(is_here).count();
    Ok(match (found.pop(), count) {
        (_, 0) if has_others => Err(NotContinued::OnlyAtOtherServers),
        (_, 0) => Err(NotContinued::NoneAtServer),
        (None, 1) => Err(NotContinued::RunBetweenJobs),
        (Some(job), 1) => match why_id_is_needed(jobs, job, read) {
            Some(why) => Err(NotContinued::NeedsId(job.job.clone(), why)),
            None => Ok(job.clone()),
        },
        _ => Err(NotContinued::Several(count)),
    })
}

/// The unfinished jobs that a command of this `kind` has started at any server, and the jobs that cannot be read.
pub(crate) fn candidates<'a>(
    jobs: &StateDir,
    listed: &'a JobList,
    kind: Option<JobKind>,
    read: ReadFirstCommand,
) -> Vec<&'a Listed> {
    let is_candidate = |job: &&Listed| match (&job.state, kind) {
        (Ok(state), Some(kind)) => {
            RecordedJob::of(state).kind().has_main_command() && read(jobs, state).kind == kind
        }
        _ => true,
    };
    listed.not_done().filter(is_candidate).collect()
}

fn why_id_is_needed(jobs: &StateDir, state: &State, read: ReadFirstCommand) -> Option<NeedsId> {
    let job = RecordedJob::of(state);
    if job.kind().only_deletes() {
        return Some(NeedsId::DeletesObjects);
    }
    if !job.is_recent() {
        return Some(NeedsId::NotRecent);
    }
    let command = read(jobs, state);
    if command.kind != state.spec.identity.kind {
        return Some(NeedsId::PrecedesDeletion);
    }
    (!command.is_trusted).then_some(NeedsId::NotTrusted)
}

/// The newest unfinished restore to `server` whose archives were chosen by the same words, with its request. `selection`
/// is the hash of those words, and `read` returns the hash and the request of a job. A job with a damaged archive is not
/// found, so that the archive is chosen again.
pub(crate) fn by_selection<R>(
    jobs: &StateDir,
    selection: &str,
    server: &Address,
    read: impl Fn(&State) -> Option<(String, R)>,
) -> Result<Option<(State, R)>> {
    let restores = unfinished::matching(jobs, |state| {
        let job = RecordedJob::of(state);
        job.kind() == ExactKind::Restore
            && job.is_at_host_and_port(server)
            && !job.awaits_other_archive()
    })?;
    Ok(restores.into_iter().rev().find_map(|job| {
        let (recorded, request) = read(&job)?;
        (recorded == selection).then_some((job, request))
    }))
}

/// The oldest unfinished restore of all collections from this backup `destination`. Fetches it from the checkpoint, if
/// there is one.
pub(crate) fn by_destination(jobs: &StateDir, destination: &str) -> Result<Option<State>> {
    let mut identity = Identity::of(JobKind::Restore, "", "");
    identity.add_setting(Identity::EVERYTHING, destination);
    if let Some(checkpoint) = jobs.checkpoint() {
        checkpoint.fetch_log(&checkpoint.log_name(&identity.key()))?;
    }
    Ok(unfinished::with_same_ends(jobs, &identity)?
        .into_iter()
        .next())
}

/// The oldest unfinished restore of the file at `source` into `target`, also together with other files. Fetches the job of
/// that file alone from the checkpoint, if there is one.
pub(crate) fn by_file_and_target(
    jobs: &StateDir,
    source: &str,
    target: &str,
) -> Result<Option<State>> {
    if let Some(checkpoint) = jobs.checkpoint() {
        let identity = Identity::of(JobKind::Restore, source, target);
        checkpoint.fetch_log(&checkpoint.log_name(&identity.key()))?;
    }
    let restores = unfinished::matching(jobs, |state| {
        let job = RecordedJob::of(state);
        // The identity joins the paths, which may have commas themselves.
        let sources = format!(", {}, ", state.spec.identity.source);
        job.kind() == ExactKind::Restore
            && job.has_target(target)
            && sources.contains(&format!(", {source}, "))
    })?;
    Ok(restores.into_iter().next())
}

/// Finds and locks the oldest unfinished job with the verb, the source and the target of `identity`. Its journal is not
/// opened yet.
///
/// A job that cannot be read is passed to `warn` and skipped, because nobody can tell what it is about. A lack of open
/// files says nothing about the job, so that stays an error.
pub(crate) fn lock_by_ends(
    jobs: &StateDir,
    identity: &Identity,
    mut warn: impl FnMut(&JobId, &Error),
) -> Result<Option<(JobFolder, State)>> {
    for listed in jobs.jobs_with_work_left()? {
        let state = match listed.state {
            Ok(state) => state,
            Err(error) if error.kind() == Kind::Exhausted => return Err(error),
            Err(error) => {
                warn(&listed.id, &error);
                continue;
            }
        };
        if state.is_done || !state.spec.identity.is_about_the_same(identity) {
            continue;
        }
        let folder = jobs.open_job(&state.job)?;
        // The job may have finished before this process got the lock.
        let state = folder.state()?;
        if !state.is_done {
            return Ok(Some((folder, state)));
        }
    }
    Ok(None)
}

/// The unfinished job with the ends of `identity` that another one has replaced. Both exist if a restart was interrupted
/// after it had created its new job.
pub(crate) fn replaced_by_restart(jobs: &StateDir, identity: &Identity) -> Result<Option<State>> {
    let all = unfinished::with_same_ends(jobs, identity)?;
    let replaced: Vec<String> = all
        .iter()
        .filter_map(|job| REPLACED_JOB.of(job).ok()?)
        .collect();
    Ok(all
        .into_iter()
        .find(|job| replaced.contains(&job.job.to_string())))
}

/// The `listed` jobs into this destination that a backup of the collections `names` takes up, newest first: their
/// unfinished ones, and all jobs of the `run` that it continues.
pub(crate) fn backups_taken_up<'a>(
    listed: &'a JobList,
    destination: &str,
    names: &[&str],
    run: Option<&RunState>,
) -> Vec<&'a State> {
    let is_taken_up = |job: &&State| {
        let is_resumed = !job.is_done && names.contains(&RecordedJob::of(job).requested_name());
        job.spec.identity.target == destination
            && (is_resumed || run.is_some_and(|run| run.has(job)))
    };
    listed.states().rev().filter(is_taken_up).collect()
}
