//! Finds the unfinished backups of earlier releases, which gave the backups of a profile no cluster label. They can be
//! continued only without one.

use crate::commands::request::{Request, Work};
use crate::commands::run::state::{RunState, RunStatus};
use crate::error::Result;
use crate::job::{Identity, JobKind};
use crate::journal::StateDir;

/// True if a backup of this server without a label is unfinished.
pub(crate) fn has_unfinished_unlabelled_backup(jobs: &StateDir, address: &str) -> Result<bool> {
    let listed = jobs.jobs_with_work_left()?;
    let has_job = listed.iter().flat_map(|it| &it.state).any(|job| {
        let identity = &job.spec.identity;
        !job.is_done
            && identity.kind == JobKind::Backup
            && job.address.as_deref() == Some(address)
            && identity.setting_value(Identity::CLUSTER_LABEL).is_none()
    });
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
