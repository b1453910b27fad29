//! Keeps a log for this process: writes a record every few seconds, and releases the log at the end.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use super::log::Log;
use crate::error::{IoContext as _, Kind, Result};
use crate::sync::Heartbeat;

/// The time between two records of a process that only makes progress.
const EVERY: Duration = Duration::from_secs(4);

/// Called when the process notices that another one has taken over, or gives up on the store.
pub(crate) type OnFenced = Arc<dyn Fn() + Send + Sync>;

/// A log that this process holds. Dropping it releases the log.
pub(crate) struct Hold {
    log: Arc<Log>,
    heart: Option<Heartbeat>,
}

impl Hold {
    /// For a log that was just taken.
    pub(super) fn keep(log: Arc<Log>, on_fenced: Option<OnFenced>) -> Result<Self> {
        let own = log.clone();
        let beat = move || {
            match own.push() {
                Ok(()) => own.tidy(),
                Err(error) if matches!(error.kind(), Kind::Locked | Kind::Exhausted) => {
                    on_fenced.iter().for_each(|tell| tell());
                    return ControlFlow::Break(());
                }
                // The job meets the same error with its next step.
                Err(_) => {}
            }
            ControlFlow::Continue(())
        };
        let heart = Heartbeat::start("checkpoint", EVERY, beat);
        let heart = heart.doing(|| "cannot start the thread of the checkpoint".to_owned())?;
        Ok(Hold {
            log,
            heart: Some(heart),
        })
    }

    /// How long a process that was taken over may still write to a server; `None` if there is none.
    pub fn contest(&self) -> Option<Duration> {
        self.log.contest()
    }

    /// Records that this time is over, or does not matter.
    pub fn end_contest(&self) {
        self.log.end_contest();
    }

    /// The ids of the jobs or runs in the log.
    pub fn ids(&self) -> Vec<crate::job::JobId> {
        let names = self.log.folder_names();
        names.iter().filter_map(|name| super::id_of(name)).collect()
    }
}

impl Drop for Hold {
    fn drop(&mut self) {
        self.heart = None;
        // Without this record, the process looks as if it was killed, which every job survives.
        let _ = self.log.release();
    }
}
