//! Keeps a log of a checkpoint owned by this process: writes a record every few seconds, and releases the log at the
//! end.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use super::log::Log;
use crate::error::{IoContext as _, Kind, Result};
use crate::sync::Heartbeat;

/// The time between the checkpoint records that a process writes to show that it is alive and to save its finished
/// batches.
const EVERY: Duration = Duration::from_secs(4);

/// A callback that is called when this process notices that another process has taken its job over, or when it gives up
/// on the checkpoint's store.
pub(crate) type OnFenced = Arc<dyn Fn() + Send + Sync>;

/// This process's ownership of one log of a checkpoint. Dropping the value releases the log.
pub(crate) struct LogOwnership {
    log: Arc<Log>,
    heart: Option<Heartbeat>,
}

impl LogOwnership {
    /// Starts the thread that writes a record every few seconds into a log that this process has just taken.
    pub(super) fn start_heartbeat(log: Arc<Log>, on_fenced: Option<OnFenced>) -> Result<Self> {
        let own = log.clone();
        let beat = move || {
            match own.upload_local_changes() {
                Ok(()) => own.delete_old_records(),
                Err(error) if matches!(error.kind(), Kind::Locked | Kind::Exhausted) => {
                    on_fenced.iter().for_each(|tell| tell());
                    return ControlFlow::Break(());
                }
                // Any other error is left to the job, which meets it at its next step.
                Err(_) => {}
            }
            ControlFlow::Continue(())
        };
        let heart = Heartbeat::start("checkpoint", EVERY, beat);
        let heart = heart.doing(|| "cannot start the thread of the checkpoint".to_owned())?;
        Ok(LogOwnership {
            log,
            heart: Some(heart),
        })
    }

    /// Returns how long the previous owner of the log may still write to a server; `None` if no such process can be
    /// writing.
    pub fn previous_owner_grace_period(&self) -> Option<Duration> {
        self.log.previous_owner_grace_period()
    }

    /// Notes that the previous owner of the log can no longer write to a server, or that its writes do not matter.
    pub fn mark_previous_owner_stopped(&self) {
        self.log.mark_previous_owner_stopped();
    }

    /// The ids of the jobs or runs in the log.
    pub fn job_and_run_ids(&self) -> Vec<crate::job::JobId> {
        let names = self.log.recorded_folder_paths();
        names
            .iter()
            .filter_map(|name| super::id_of_folder(name))
            .collect()
    }
}

impl Drop for LogOwnership {
    fn drop(&mut self) {
        self.heart = None;
        // If the release fails, this process looks as if it was killed, which every job survives.
        let _ = self.log.release();
    }
}
