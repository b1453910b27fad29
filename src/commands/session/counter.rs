//! Shows an activity with the number of objects that it has done.

use crate::commands::session::Session;
use crate::event::{Notice, Reporter};

/// The progress of one activity.
pub(in crate::commands) struct Counter<'a> {
    reporter: &'a dyn Reporter,
    done: u64,
    total: u64,
}

impl<'a> Counter<'a> {
    /// Starts the activity, unless it has no objects. `doing` is in the imperative.
    pub fn start(session: &'a Session, doing: &str, total: usize) -> Self {
        let mut counter = Counter {
            reporter: &*session.reporter,
            done: 0,
            total: total as u64,
        };
        if total > 0 {
            counter.reporter.notice(Notice::Activity(doing));
            counter.add(0);
        }
        counter
    }

    pub fn add(&mut self, objects: usize) {
        self.done += objects as u64;
        self.reporter
            .notice(Notice::Counted(self.done, Some(self.total)));
    }
}
