//! The last line of a run with several jobs.

use std::time::Duration;

use crate::cli::listeners::RunState;
use crate::cli::numbers;
use crate::cli::render::size_text_if_backup;
use crate::count::counted;
use crate::event::Event;
use crate::job::{JobKind, Verdict};

/// The sum of the jobs that have reached their end.
#[derive(Default)]
pub(super) struct FinishedJobTotals {
    done: u64,
    not_done: u64,
    objects: u64,
    bytes: u64,
    /// The kinds of the started jobs. Objects are added up only over jobs of one kind. A clear and its backup count
    /// the same ones.
    kinds: Vec<JobKind>,
}

impl FinishedJobTotals {
    /// Adds an event of the job whose state is `run`.
    pub fn update(&mut self, event: &Event<'_>, run: &RunState) {
        if let Event::Started { kind, .. } = event
            && !self.kinds.contains(kind)
        {
            self.kinds.push(*kind);
        }
        if let Event::Finished { summary, .. } = event {
            match summary.verdict {
                Verdict::Complete => self.done += 1,
                Verdict::Incomplete | Verdict::Different => self.not_done += 1,
            }
            self.objects += summary.tally.accepted + run.unchanged;
            self.bytes += summary.tally.bytes;
        }
    }

    /// The line with the total of all jobs; `None` for a single job, whose own line says the same.
    pub fn line(&self, took: Duration) -> Option<String> {
        let mut parts = vec![format!("{} done", counted(self.done, "job"))];
        if self.not_done > 0 {
            parts.push(format!("{} incomplete or different", self.not_done));
        }
        if let [kind] = self.kinds[..] {
            parts.push(counted(self.objects, "object"));
            parts.extend(size_text_if_backup(kind, self.bytes));
        }
        parts.push(numbers::duration(took));
        (self.done + self.not_done > 1).then(|| format!("total: {}", parts.join(", ")))
    }
}
