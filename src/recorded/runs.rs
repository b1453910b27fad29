//! `run.json`: what is known about a run. Which of its collections are done follows from the jobs that name the run.

use std::time::Duration;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::job::RecordedJob;
use super::list::JobList;
use super::notes::{RUN, time_since};
use crate::error::{Error, Kind, Result};
use crate::job::{JobId, JobKind, Verdict};
use crate::journal::{Listed, Reached, RunFolder, State, StateDir};
use crate::model::address::Address;

const FILE: &str = "run.json";

/// The time within which a command that follows a failed one counts as its restart. A later command is the next backup
/// of a schedule.
const RESTARTS_WITHIN: Duration = Duration::from_mins(30);

/// The content of `run.json`, the record of a run: a command that starts one job for each of several collections.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RunState {
    pub id: JobId,
    pub kind: JobKind,
    pub started: Timestamp,
    /// A hash that is the same for every run with the same verb, server, selection and destination.
    pub key: String,
    /// A hash of the run's other options. Only a command with the same ones continues the run.
    pub options: String,
    pub collections: Vec<String>,
    /// The address of the server.
    pub address: String,
    pub reached: Option<Reached>,
    /// The exit code of the run's last process; `None` while that process works, and after it was killed.
    pub exit_code: Option<u8>,
    /// True for a backup whose last process has exited with 3 only because replicas could not be measured.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_only_unmeasured: bool,
    /// The time from the start of the run to the end of its last process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lasted: Option<Duration>,
    /// Set if the run is a restart of an earlier one that failed: the time since the start of the first run of that
    /// restart loop.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub repeats_after: Option<Duration>,
    /// The collection from which the run goes round its list; `None` for the first of the list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub begins_with: Option<String>,
}

impl RunState {
    /// The run with this id; `None` if there is none, or if a crash has kept it from starting.
    pub fn read(jobs: &StateDir, id: &JobId) -> Result<Option<Self>> {
        let bytes = jobs.read_run_file(id, FILE)?;
        bytes
            .map(|it| jobs.parse_run_file(id, FILE, &it))
            .transpose()
    }

    /// The run that a job belongs to, unless it was cancelled or pruned.
    pub fn of_job(jobs: &StateDir, job: &State) -> Result<Option<Self>> {
        match RUN.of(job)? {
            Some(id) => Ok(RunState::read(jobs, &JobId::parse(&id)?)?.filter(|run| run.has(job))),
            None => Ok(None),
        }
    }

    /// Reads all runs, oldest first. A damaged run is left out, because it must not stop the next scheduled command.
    pub fn all(jobs: &StateDir) -> Result<Vec<Self>> {
        let ids = jobs.run_ids()?;
        let mut all: Vec<Self> = ids
            .iter()
            .filter_map(|id| RunState::read(jobs, id).ok()?)
            .collect();
        all.sort_by_key(|run| run.started);
        Ok(all)
    }

    /// The runs of this `kind`, or of any, that were interrupted between two of their jobs, so that no unfinished job
    /// stands for them.
    pub fn between_jobs(
        jobs: &StateDir,
        listed: &JobList,
        kind: Option<JobKind>,
    ) -> Result<Vec<Self>> {
        // A restore is one job. The runs of its kind are drills and repairs.
        if kind == Some(JobKind::Restore) {
            return Ok(Vec::new());
        }
        let mut runs = RunState::all(jobs)?;
        runs.retain(|run| {
            kind.is_none_or(|kind| run.kind == kind)
                && run.status(listed) == RunStatus::Unfinished
                && run.members(listed).all(|job| job.is_done)
        });
        Ok(runs)
    }

    pub fn write(&self, folder: &RunFolder) -> Result<()> {
        let text = serde_json::to_vec_pretty(self)
            .map_err(|cause| Error::new(Kind::Failed, "cannot record the run").with_cause(cause))?;
        folder.save(FILE, &text)
    }

    /// True if the run's server has the host and the port of `server`.
    pub fn is_at_host_and_port(&self, server: &Address) -> bool {
        Address::parse(&self.address).is_ok_and(|address| address.is_same_server(server))
    }

    /// True if the job belongs to this run.
    pub fn has(&self, job: &State) -> bool {
        let own = RecordedJob::of(job).requested_name();
        self.has_started_job(job) && self.collections.iter().any(|name| name == own)
    }

    /// True if this run has started the job, even if its pattern no longer matches the job's collection.
    fn has_started_job(&self, job: &State) -> bool {
        RUN.of(job)
            .is_ok_and(|id| id.as_deref() == Some(self.id.as_str()))
    }

    /// The jobs of this run among `jobs`, in their order.
    pub fn members<'a>(&'a self, jobs: &'a JobList) -> impl Iterator<Item = &'a State> {
        jobs.states().filter(|job| self.has(job))
    }

    /// The unfinished `jobs` that this run has started for collections which its pattern no longer matches.
    pub fn deselected_jobs<'a>(&'a self, jobs: &'a JobList) -> impl Iterator<Item = &'a State> {
        jobs.states()
            .filter(|job| !job.is_done && self.has_started_job(job) && !self.has(job))
    }

    /// The `jobs` that belong to none of these `runs`, including those that cannot be read.
    pub fn jobs_outside(runs: &[Self], jobs: JobList) -> Vec<Listed> {
        let is_in_a_run = |job: &State| runs.iter().any(|run| run.has(job));
        jobs.into_entries()
            .filter(|job| !job.state.as_ref().is_ok_and(is_in_a_run))
            .collect()
    }

    /// The job that is to do the work for a collection: the unfinished one, or else the last one.
    pub fn job_for_collection<'a>(
        &'a self,
        jobs: &'a JobList,
        collection: &str,
    ) -> Option<&'a State> {
        let is_for = |job: &&State| {
            job.spec.identity.kind == self.kind
                && RecordedJob::of(job).requested_name() == collection
        };
        // The name is compared first, because `has` walks through all collections of the run.
        jobs.states()
            .filter(is_for)
            .filter(|job| self.has(job))
            .max_by_key(|job| !job.is_done)
    }

    /// True if the run has done all its work, so that no later command continues it.
    pub fn has_succeeded(&self) -> bool {
        self.exit_code == Some(0) || self.is_only_unmeasured
    }

    /// True for a backup run that has ended with a failure that no resume repairs, and that started more than
    /// [`RESTARTS_WITHIN`] ago. Such a run is not continued: the cause may last, and must not keep the next backup from
    /// saving the other collections.
    pub fn is_old_failed_backup(&self) -> bool {
        self.kind == JobKind::Backup
            && !self.has_succeeded()
            && self
                .exit_code
                .is_some_and(|code| !is_resumable_exit_code(code))
            && time_since(self.started) > RESTARTS_WITHIN
    }

    /// The time since the start of the first run of a restart loop, if a command that starts now counts as a restart of
    /// this outdated run. A restart loop is a series of runs that a scheduler starts again after each failure.
    pub fn age_of_restart_loop(&self) -> Option<Duration> {
        let age = time_since(self.started);
        let is_restart =
            self.is_old_failed_backup() && age.saturating_sub(self.lasted?) <= RESTARTS_WITHIN;
        is_restart.then(|| age.saturating_add(self.repeats_after.unwrap_or_default()))
    }

    /// How far the run has come according to its `jobs`. It assumes that no process works on the run.
    pub fn status(&self, jobs: &JobList) -> RunStatus {
        match self.exit_code {
            _ if self.members(jobs).any(|job| !job.is_done) => RunStatus::Unfinished,
            Some(code) if is_verdict_exit_code(code) => RunStatus::Done,
            Some(code) if !is_resumable_exit_code(code) => RunStatus::Failed,
            _ => RunStatus::Unfinished,
        }
    }
}

/// How far a run has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RunStatus {
    Unfinished,
    /// Every job of the run has reached its end.
    Done,
    /// The run has ended, but some of its collections have failed with an error that no resume repairs.
    Failed,
}

/// True for the exit code of a job that has reached its end with a verdict: complete, incomplete or different.
pub(crate) fn is_verdict_exit_code(code: u8) -> bool {
    let verdicts = [Verdict::Complete, Verdict::Incomplete, Verdict::Different];
    verdicts.iter().any(|verdict| verdict.exit_code() == code)
}

/// True for the exit codes of a command that was interrupted or has run out of retries or resources, so that a resume
/// can continue it.
pub(crate) fn is_resumable_exit_code(code: u8) -> bool {
    code == Kind::Interrupted.exit_code() || code == Kind::Exhausted.exit_code()
}
