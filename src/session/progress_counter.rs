//! Reports the progress of an activity that works through a known number of objects outside the engine's passes.
//!
//! The module only sends notices to the session's reporter. How they are displayed is left to `cli`.

use crate::event::{Notice, Reporter};
use crate::session::Session;

/// Counts the objects that one activity has handled, and reports that progress to the user's display.
pub(crate) struct ProgressCounter<'a> {
    reporter: &'a dyn Reporter,
    done: u64,
    total: u64,
}

impl<'a> ProgressCounter<'a> {
    /// Announces an activity over `total` objects, and returns its progress counter. An activity without objects is not
    /// announced. `doing` names the activity in the imperative.
    pub fn start(session: &'a Session, doing: &str, total: usize) -> Self {
        let mut counter = ProgressCounter {
            reporter: &*session.reporter,
            done: 0,
            total: total as u64,
        };
        if total > 0 {
            counter.reporter.notice(Notice::Activity(doing));
            counter.add_done(0);
        }
        counter
    }

    /// Counts further objects as done, and reports the new progress.
    pub fn add_done(&mut self, objects: usize) {
        self.done += objects as u64;
        self.reporter
            .notice(Notice::Counted(self.done, Some(self.total)));
    }
}
