//! One reading of the jobs in a state directory, for a command that asks several questions of it.

use super::job::RecordedJob;
use super::kind::ExactKind;
use crate::error::Result;
use crate::job::JobId;
use crate::journal::{Listed, State, StateDir};

/// All jobs, oldest first. Opens no journal.
pub fn list_jobs(state: &StateDir) -> Result<Vec<Listed>> {
    state.jobs()
}

/// The states of those `jobs` that can be read, in their order.
pub(super) fn readable(jobs: Vec<Listed>) -> impl DoubleEndedIterator<Item = State> {
    jobs.into_iter().filter_map(|job| job.state.ok())
}

/// Jobs of a state directory, oldest first. Those that cannot be read come last.
pub(crate) struct JobList(Vec<Listed>);

impl JobList {
    /// Reads every job.
    pub fn all(jobs: &StateDir) -> Result<Self> {
        jobs.jobs().map(JobList)
    }

    /// Reads the jobs that are unfinished or have something to undo. Old jobs cost nothing.
    pub fn with_work_left(jobs: &StateDir) -> Result<Self> {
        jobs.jobs_with_work_left().map(JobList)
    }

    /// Reads the jobs with work left, and the finished jobs of this run.
    pub fn for_run(jobs: &StateDir, run: &JobId) -> Result<Self> {
        jobs.candidate_jobs_for_run(run).map(JobList)
    }

    /// Gives the unfinished jobs the counts of their histories. The state of a job that runs or was killed may lack its
    /// last batches.
    pub fn with_latest_counts(mut self, jobs: &StateDir) -> Self {
        let states = self.0.iter_mut().flat_map(|job| &mut job.state);
        for job in states.filter(|job| !job.is_done) {
            if let Some(last) = jobs.read_history(&job.job).runs.last()
                && !last.is_part
            {
                let accepted = last.done.saturating_sub(job.tally.rejected);
                job.tally.accepted = job.tally.accepted.max(accepted);
            }
        }
        self
    }

    /// The job with this id, even if it cannot be read.
    pub fn get(&self, id: &JobId) -> Option<&Listed> {
        self.0.iter().find(|job| job.id == *id)
    }

    pub(super) fn into_entries(self) -> impl Iterator<Item = Listed> {
        self.0.into_iter()
    }

    pub(super) fn states(&self) -> impl DoubleEndedIterator<Item = &State> {
        self.0.iter().flat_map(|job| &job.state)
    }

    /// The jobs that are not known to be done, including those that cannot be read.
    pub(super) fn not_done(&self) -> impl Iterator<Item = &Listed> {
        self.shown(true)
    }

    /// The jobs that a listing shows, including those that cannot be read.
    pub fn shown(&self, only_unfinished: bool) -> impl DoubleEndedIterator<Item = &Listed> {
        self.0.iter().filter(move |job| {
            !only_unfinished || !job.state.as_ref().is_ok_and(|state| state.is_done)
        })
    }

    /// The jobs that `status` reports for the server at `address`: those that [concern](RecordedJob::concerns) it, and
    /// those that cannot be read and do not run.
    pub fn concerning(&self, address: &str) -> Vec<&Listed> {
        let is_reported = |job: &&Listed| match &job.state {
            Ok(state) => RecordedJob::of(state).concerns(address),
            Err(_) => !job.is_running,
        };
        self.0.iter().filter(is_reported).collect()
    }

    /// The unfinished jobs that [concern](RecordedJob::concerns) the server at `address`, and that no process runs.
    pub fn stopped_concerning(&self, address: &str) -> Vec<&State> {
        let stopped = self
            .concerning(address)
            .into_iter()
            .filter(|job| !job.is_running);
        stopped
            .flat_map(|job| &job.state)
            .filter(|job| !job.is_done)
            .collect()
    }

    /// True if a backup without a cluster label is unfinished at exactly this address.
    pub fn has_unfinished_unlabelled_backup(&self, address: &str) -> bool {
        self.states()
            .filter(|job| !job.is_done)
            .map(RecordedJob::of)
            .any(|job| {
                job.kind() == ExactKind::Backup
                    && job.is_at(address)
                    && job.settings().cluster_label().is_none()
            })
    }
}
