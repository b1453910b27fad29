//! Finds the unfinished backups of earlier releases, which gave the backups of a profile no cluster label. They can be
//! continued only without one.

use crate::commands::request::{Request, Work};
use crate::error::Result;
use crate::journal::StateDir;
use crate::recorded::{JobList, RunState, RunStatus};

/// True if a backup of this server without a label is unfinished.
pub(crate) fn has_unfinished_unlabelled_backup(jobs: &StateDir, address: &str) -> Result<bool> {
    let listed = JobList::with_work_left(jobs)?;
    let has_job = listed.has_unfinished_unlabelled_backup(address);
    let is_unlabelled = |run: &RunState| {
        let request = Request::load(&jobs.run_folder_path(&run.id), |name| {
            jobs.read_run_file(&run.id, name)
        });
        matches!(request, Ok(Some(Request { work: Work::Backup(all), .. })) if all.iter().all(|it| it.labels.cluster.is_empty()))
    };
    let is_open =
        |run: &&RunState| run.address == address && run.status(&listed) == RunStatus::Unfinished;
    Ok(has_job
        || RunState::all(jobs)?
            .iter()
            .filter(is_open)
            .any(is_unlabelled))
}
