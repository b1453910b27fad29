//! Removes a cancelled or replaced job from the state directory.
//!
//! This is the last step of a cancellation, and the same for every kind of job. Nothing here talks to a server: the
//! caller must already have undone the job's temporary changes.

use std::sync::Arc;

use crate::error::{Error, Kind, Result};
use crate::journal::{JobFolder, State};
use crate::session::Session;

/// Marks all obligations of a job as settled without carrying them out, and then deletes the job with `discard`. A
/// finished job is not deleted, so that its report is kept.
pub(crate) fn drop_obligations_and_delete_job(
    folder: Arc<JobFolder>,
    state: &State,
    discard: impl FnOnce(JobFolder) -> Result<()>,
) -> Result<()> {
    for owed in &folder.obligations()? {
        folder.discharge(owed)?;
    }
    if state.is_done {
        return Ok(());
    }
    match Arc::into_inner(folder) {
        Some(folder) => discard(folder),
        None => Err(Error::new(
            Kind::Locked,
            format!("job {} is still in use", state.job),
        )),
    }
}

/// Deletes the folder of a job, and tells the user that the job is deleted.
pub(crate) fn delete_job_and_notify(
    session: &Session,
    folder: JobFolder,
    state: &State,
) -> Result<()> {
    folder.remove()?;
    session.emit_note(&format!("job {} is deleted", state.job));
    Ok(())
}
