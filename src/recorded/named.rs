//! Finds the job that a `jobs` command means, by its id or without one. These queries read every job.

use super::job::RecordedJob;
use super::list::{JobList, readable};
use super::runs::RunState;
use crate::error::{Error, Kind, Result};
use crate::job::JobId;
use crate::journal::{Listed, State, StateDir};
use crate::printed;

/// The job whose id starts with `id`; a few letters are usually enough. Also finds a job that cannot be read.
pub fn find_job(state: &StateDir, id: &str) -> Result<JobId> {
    let all = state.jobs()?;
    let has_run_id = |job: &State| RecordedJob::of(job).partitioned_run_id().as_deref() == Some(id);
    if let Some(job) = all
        .iter()
        .find(|it| it.state.as_ref().is_ok_and(has_run_id))
    {
        return Ok(job.id.clone());
    }
    let mut found: Vec<JobId> = all
        .into_iter()
        .map(|job| job.id)
        .filter(|job| !id.is_empty() && job.as_str().starts_with(id))
        .collect();
    match (found.pop(), found.is_empty()) {
        (Some(job), true) => Ok(job),
        (Some(_), false) => Err(
            Error::new(Kind::Usage, format!("several jobs begin with `{id}`"))
                .with_hint("type more characters of the id"),
        ),
        (None, _) => Err(
            Error::new(Kind::NotFound, format!("there is no job `{id}`"))
                .with_hint(format!("run `{}` for a list of jobs", printed::jobs_ls())),
        ),
    }
}

/// The job with this id, or all jobs without one.
pub(crate) fn one_or_all(jobs: &StateDir, id: Option<&JobId>) -> Result<Vec<State>> {
    Ok(readable(jobs.jobs()?)
        .filter(|job| id.is_none_or(|id| *id == job.job))
        .collect())
}

/// The job that has started last. A job that cannot be read counts as later than all others.
pub(crate) fn newest(jobs: &StateDir) -> Result<Option<Listed>> {
    Ok(jobs.jobs()?.pop())
}

/// The jobs that a process works on, even if they cannot be read.
pub(crate) fn running(jobs: &StateDir) -> Result<Vec<Listed>> {
    let mut all = jobs.jobs()?;
    all.retain(|job| job.is_running);
    Ok(all)
}

/// What `jobs show` shows without an id: the only unfinished job or run, or the last job if none is unfinished. A job
/// that cannot be read counts as unfinished.
pub(crate) fn job_to_show(jobs: &StateDir) -> Result<Option<JobId>> {
    let all = JobList::all(jobs)?;
    let unfinished: Vec<&Listed> = all.not_done().collect();
    let runs = RunState::between_jobs(jobs, &all, None)?;
    Ok(match (&unfinished[..], &runs[..]) {
        ([], []) => last_ended(jobs, &all),
        ([only], []) => Some(only.id.clone()),
        ([], [only]) => Some(only.id.clone()),
        _ => None,
    })
}

/// The job that has ended last. The state has its time in seconds, so the history decides between quick jobs.
fn last_ended(jobs: &StateDir, all: &JobList) -> Option<JobId> {
    let time = all.states().map(|job| &job.updated).max()?;
    all.states()
        .filter(|job| job.updated == *time)
        .max_by_key(|job| jobs.read_history(&job.job).runs.last().map(|run| run.last))
        .map(|job| job.job.clone())
}
