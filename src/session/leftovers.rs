//! Derives from the recorded obligations which writes are left blocked and which tenants are left active, and words that
//! together with the command that ends it. Nothing is changed here, and no server is asked.

use std::collections::BTreeSet;

use crate::error::{Error, Kind, Result};
use crate::job::JobId;
use crate::journal::{Obligation, State, StateDir};
use crate::printed::{self, Flag};
use crate::recorded::{RecordedJob, unfinished};
use crate::session::Session;

/// A change to one collection that a job has not undone, and that applications notice.
pub(crate) struct Leftover {
    pub job: JobId,
    /// What is left, and the command that ends it.
    text: String,
    /// True for the block of a finished copy with `--leave-blocked`.
    pub is_wanted: bool,
    is_block: bool,
    /// True if this process has locked the job.
    is_running: bool,
}

impl Leftover {
    /// The sentence for a command that ends with this `error`, if any. The error may know more than the records: that
    /// the collection is gone, or that only a cancellation with `--moved` ends the job.
    pub fn sentence(&self, error: Option<&Error>) -> String {
        let hint = error.and_then(Error::hint).unwrap_or_default();
        let cancel = || printed::jobs_cancel(&self.job);
        let has_other_way = hint.contains(&cancel().with([Flag::Moved]).to_string());
        let is_advised = has_other_way || hint.contains(&cancel().to_string());
        let text = match self.text.split_once("; ") {
            Some((fact, _command)) if is_advised => format!("{fact}; the cancellation ends that"),
            _ => self.text.clone(),
        };
        if has_other_way || error.is_some_and(|it| it.kind() == Kind::NotFound) {
            return format!("unless the collection is gone, {text}");
        }
        text
    }
}

/// Finds the leftovers of all jobs that no other process works on. `further` returns the changes that a job records
/// outside of its obligations. A job with damaged records does not hide the others.
pub(crate) fn find_leftovers(
    jobs: &StateDir,
    further: impl Fn(&State) -> Vec<Obligation>,
) -> Result<Vec<Leftover>> {
    let mut found = Vec::new();
    for listed in unfinished::not_run_elsewhere(jobs)? {
        let state = listed.state.ok();
        let mut owed = jobs.obligations_of(&listed.id).unwrap_or_default();
        owed.extend(state.iter().flat_map(&further));
        // The lasting block of a finished backup only waits for the clear that should have followed.
        let is_done =
            state.is_some_and(|it| it.is_done && RecordedJob::of(&it).kind().has_source_server());
        let mut said = BTreeSet::new();
        for owed in &owed {
            let is_wanted = is_done && owed.may_stay();
            let text = describe(owed, &listed.id, is_wanted).filter(|it| said.insert(it.clone()));
            found.extend(text.map(|text| Leftover {
                job: listed.id.clone(),
                text,
                is_wanted,
                is_block: matches!(owed, Obligation::BlockedWrites { .. }),
                is_running: listed.is_running,
            }));
        }
    }
    Ok(found)
}

fn describe(owed: &Obligation, job: &JobId, is_wanted: bool) -> Option<String> {
    let (url, name) = owed.place()?;
    let cancel = printed::jobs_cancel(job);
    let why = if is_wanted {
        "has --leave-blocked"
    } else {
        "was interrupted"
    };
    match owed {
        Obligation::BlockedWrites { .. } => Some(format!(
            "writes to `{name}` at {url} are still blocked, because job {job} {why}; `{cancel}` allows them again"
        )),
        Obligation::WokenTenants { tenants, .. } if !tenants.is_empty() => Some(format!(
            "tenants of `{name}` at {url} that job {job} has activated are still active; `{cancel}` deactivates them"
        )),
        _ => None,
    }
}

impl Session {
    /// Warns about each collection whose writes an interrupted job has left blocked.
    pub(super) fn warn_of_blocked_writes(&self) -> Result<()> {
        for left in find_leftovers(&self.state, |_| Vec::new())? {
            if left.is_block && !left.is_running && !left.is_wanted {
                self.warn(&left.text);
            }
        }
        Ok(())
    }
}
