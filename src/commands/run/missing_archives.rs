//! Finds the archives that unfinished jobs need and that are gone, so that errors and `status` can name a way on.

use std::path::{Path, PathBuf};

use super::recorded_request::RecordedCommand;
use crate::archive::Archive;
use crate::commands::backup::safety_archive::safety_archive_paths;
use crate::commands::request::Work;
use crate::error::{Error, Kind, Remedy, Result};
use crate::journal::{State, StateDir};
use crate::printed;
use crate::recorded::{ExactKind, RecordedJob, unfinished};
use crate::retry::Policy;
use crate::session::Session;
use crate::storage::hurried;

/// The archives that a restore or a drill reads; none for other jobs, and if the job's request is damaged.
pub(super) fn archives_read_by_job(jobs: &StateDir, job: &State) -> Vec<PathBuf> {
    if !RecordedJob::of(job).kind().reads_archives() {
        return Vec::new();
    }
    match RecordedCommand::load_from_job(jobs, job).map(|it| it.request.work) {
        Ok(Work::Restore(all)) => all.into_iter().map(|it| it.archive).collect(),
        Ok(Work::Drill(all)) => all.into_iter().flat_map(|it| it.archives).collect(),
        _ => Vec::new(),
    }
}

/// The first of the `archives` that is gone. A refusal of the storage is left to the reader of the archive.
fn first_gone(archives: Vec<PathBuf>, policy: &Policy) -> Result<Option<PathBuf>> {
    for archive in archives {
        match Archive::exists_at(&archive, policy) {
            Ok(false) => return Ok(Some(archive)),
            Err(error) if error.is_inconclusive() => return Err(error),
            _ => {}
        }
    }
    Ok(None)
}

/// The first archive that the unfinished `job` reads, or has made with `--backup-to`, and that is gone.
pub(in crate::commands) fn find_missing_archive(jobs: &StateDir, job: &State) -> Option<PathBuf> {
    let mut all = archives_read_by_job(jobs, job);
    all.extend(safety_archive_paths(job));
    first_gone(all, &hurried()).ok()?
}

/// Fails if an archive that the unfinished restore `job` reads is gone.
pub(crate) fn refuse_missing_archive(session: &Session, job: &State) -> Result<()> {
    let all = archives_read_by_job(&session.state, job);
    let gone = first_gone(all, &session.policy_before_job())?;
    gone.map_or(Ok(()), |path| Err(missing_archive_error(job, &path)))
}

fn missing_archive_error(job: &State, path: &Path) -> Error {
    let id = &job.job;
    let path = path.display();
    let mut hint = format!(
        "job {id} is unfinished and needs `{path}`: put it back and run `{}`{}, or end the job with `{}`",
        printed::jobs_resume(id),
        RecordedJob::of(job).loss_remark(),
        printed::jobs_cancel(id)
    );
    if RecordedJob::of(job).kind() != ExactKind::Drill {
        hint = format!("{hint}; {}", printed::hint_for_moved_archive(id));
    }
    let error = Error::new(Kind::NotFound, format!("there is no archive `{path}`"));
    error.with_remedy(Remedy::PutArchiveBack, hint)
}

/// True if `error` says that something was not found, and knows no better cause than a mistyped name.
fn is_unexplained_absence(error: &Error) -> bool {
    error.kind() == Kind::NotFound
        && matches!(error.remedy(), None | Some(Remedy::CorrectName { .. }))
}

/// If a restore or a drill has not found something, adds to its `error` the way on for a stopped job whose archive is
/// gone.
pub(crate) fn mention_job_without_archive(jobs: &StateDir, error: Error) -> Error {
    if !is_unexplained_absence(&error) {
        return error;
    }
    let refusal = |job: State| {
        let path = first_gone(archives_read_by_job(jobs, &job), &hurried()).ok()??;
        Some(missing_archive_error(&job, &path))
    };
    match unfinished::stopped_archive_readers(jobs)
        .into_iter()
        .find_map(refusal)
    {
        Some(refusal) => {
            let hints = Vec::from_iter(refusal.hint().into_iter().chain(error.hint()));
            let hint = hints.join("; ");
            error.with_remedy(Remedy::PutArchiveBack, hint)
        }
        None => error,
    }
}

/// If a drill has found no usable archive, adds to its `error` how to end a stopped drill, which the same command can no
/// longer continue.
pub(crate) fn mention_stopped_drill(jobs: &StateDir, error: Error) -> Error {
    let is_damage =
        error.kind() == Kind::Difference && error.remedy() != Some(&Remedy::PutArchiveBack);
    if !is_damage && !is_unexplained_absence(&error) {
        return error;
    }
    match unfinished::stopped_drill(jobs) {
        Some(State { job, .. }) => error.with_further_hint(&format!(
            "job {job} is an unfinished drill; to end it, run `{}`",
            printed::jobs_cancel(&job)
        )),
        None => error,
    }
}
