//! Removes cancelled jobs.

use std::sync::Arc;

use crate::commands::session::Session;
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::journal::{JobFolder, State};

/// Discharges the job's obligations and removes it with `discard`. A finished job is kept for its report.
pub(in crate::commands) fn forget(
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

/// Removes the job folder and reports it.
pub(in crate::commands) fn remove(
    session: &Session,
    folder: JobFolder,
    state: &State,
) -> Result<()> {
    folder.remove()?;
    let note = format!("job {} is deleted", state.job);
    session.reporter.event(&Event::Note(&note));
    Ok(())
}
