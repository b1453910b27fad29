//! Reads and writes `history.json`.

use std::path::Path;

use super::{AttemptEnd, History};
use crate::job::{JobId, JobKind, Verdict};
use crate::journal::folder::read_state;
use crate::journal::{State, StateDir, VERIFY, durable};

const FILE: &str = "history.json";

impl History {
    /// Reads the history in a job's folder, and completes it from the job's `state`. The state may know more, because a
    /// process can be killed between the two writes, and because earlier releases, other programs and other shares
    /// write no history here.
    pub fn read(folder: &Path, state: &State) -> Self {
        let bytes = durable::read(&folder.join(FILE)).ok().flatten();
        let mut history = bytes.and_then(|it| History::parse(&it)).unwrap_or_default();
        let retries = state.retries.min(u32::MAX.into());
        history.dropped_retries += retries.saturating_sub(history.retry_count());
        for run in &mut history.runs {
            for outage in run.outages.iter_mut().filter(|it| !it.is_over) {
                outage.to = run.last.max(outage.from);
            }
        }
        if let Some(last) = history.runs.last_mut().filter(|it| it.ending.is_none()) {
            last.raise_done_count_to(state.tally.accepted.saturating_add(state.tally.rejected));
            last.ending = AttemptEnd::from_job_state(state, last.started);
        }
        // A backup without its encryption key, and a restore that is verified after its end, report no result of
        // `--verify`. Their exit code 0 shows that it has passed.
        let identity = &state.spec.identity;
        let compares = identity.kind == JobKind::Backup
            || identity.kind == JobKind::Restore && identity.with_data;
        if state.exit_code == Some(0)
            && (history.verification.is_some() || compares && VERIFY.is_in(state))
        {
            history.verification = Some(Verdict::Complete);
        }
        history
    }
}

impl AttemptEnd {
    /// Returns how the attempt that `started` at this time has ended according to the job's state; `None` if the state
    /// has no end for it.
    pub fn from_job_state(state: &State, started: i64) -> Option<AttemptEnd> {
        if let Some(code) = state.exit_code {
            return Some(AttemptEnd::new(code, None));
        }
        let stopped = state.stopped.as_ref()?;
        let at = stopped.at.parse::<jiff::Timestamp>().ok()?;
        (at.as_millisecond() >= started)
            .then(|| AttemptEnd::new(stopped.exit_code, Some(&stopped.message)))
    }
}

impl StateDir {
    /// The history of a job; empty if it cannot be read.
    pub(crate) fn read_history(&self, id: &JobId) -> History {
        let folder = self.folder(id);
        read_state(&folder, id)
            .map(|state| History::read(&folder, &state))
            .unwrap_or_default()
    }

    /// Replaces the history of a job. A failure is ignored, because the job does not need it.
    pub(crate) fn write_history(&self, id: &JobId, history: &History) {
        if let Ok(bytes) = history.to_json() {
            let _ = durable::write_without_sync(&self.folder(id).join(FILE), &bytes);
        }
    }
}
