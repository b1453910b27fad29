//! The listeners: they print a run's events for people, scripts and the log file.
//!
//! Every listener keeps its own [`RunState`]. Only committed objects are shown as done, and those in a file that a
//! backup takes seconds to fill. A run ends with exactly one [`Ending`], even if it fails before a job starts.

mod activity;
mod bar_layout;
mod json;
mod lines;
mod log;
mod metrics;
mod progress_file;
mod quiet;
mod run_state;
mod shapes;
mod slots;
mod terminal;
mod total;
mod words;

pub(crate) use activity::to_ing_form;
pub use json::JsonLines;
pub use lines::Lines;
pub use log::{Log, LogFormat};
pub use metrics::Metrics;
pub use progress_file::ProgressFile;
pub use quiet::Quiet;
pub use run_state::{RunState, SHOWN_REJECTS};
pub(crate) use shapes::build_status_body;
pub use slots::Slots;
pub use terminal::{Drawing, Terminal};
pub use words::{Detail, load_of, progress_of};

use crate::cli::exit::ExitCode;
use crate::cli::report::News;
use crate::commands::run::CollectionResult;
use crate::error::{Error, Result};
use crate::event::Reporter;
use crate::job::JobId;

/// The result of a run.
#[derive(Clone, Copy, Debug)]
pub struct Ending<'a> {
    /// The exit code of the process.
    pub code: ExitCode,
    /// The error, if the run failed.
    pub error: Option<&'a Error>,
    /// The paths of the complete archives, as `restore` accepts them.
    pub archives: &'a [String],
    /// The files with the rejected objects.
    pub rejects: &'a [String],
    /// The reports for people.
    pub reports: &'a [String],
}

impl<'a> Ending<'a> {
    /// The end of a run that failed with `error`.
    pub fn of(error: &'a Error) -> Self {
        Ending {
            code: error.into(),
            error: Some(error),
            archives: &[],
            rejects: &[],
            reports: &[],
        }
    }

    /// The end of a run without an error: 0, 3 or 13.
    #[cfg(test)]
    pub fn with_code(code: ExitCode, archives: &'a [String]) -> Self {
        Ending {
            code,
            error: None,
            archives,
            rejects: &[],
            reports: &[],
        }
    }
}

/// A reporter that also prints the end of the run.
pub trait Listener: Reporter {
    /// Clears the progress bar, so that other text can be printed.
    fn clear(&self) {}

    /// Tells the listener that a server outage has begun or ended, that the next job has many collections, or how long
    /// a finished job took in all its attempts.
    fn news(&self, _: &News) {}

    /// Receives the result of each collection of the command, and the id of its run.
    fn results(&self, _: Option<&JobId>, _: &[CollectionResult]) {}

    /// Called at the end of the run, after the last event. Fails only if data could not be written.
    fn end(&self, ending: &Ending<'_>) -> Result<()>;
}

#[cfg(test)]
mod testing {
    use std::time::Duration;

    use crate::event::{Event, Reporter};
    use crate::job::{JobId, JobKind, Summary, Tally, Verdict};

    pub(super) fn job() -> JobId {
        JobId::parse("7f3c9a1b").unwrap()
    }

    pub(super) fn tally(accepted: u64) -> Tally {
        Tally {
            accepted,
            rejected: 0,
            bytes: accepted * 10_000,
            batches: accepted / 100,
        }
    }

    pub(super) fn start(to: &impl Reporter, total: Option<u64>, kept: u64) {
        to.event(&Event::Started {
            job: &job(),
            kind: JobKind::Backup,
            subject: "Article",
            total,
            kept: tally(kept),
            is_resumed: kept > 0,
        });
    }

    pub(super) fn commit(to: &impl Reporter, accepted: u64) {
        to.event(&Event::Committed {
            lane: 0,
            seq: 1,
            tally: tally(accepted),
        });
    }

    pub(super) fn retry(to: &impl Reporter) {
        let error = crate::error::Error::transient("cannot reach Weaviate: connection refused");
        let delay = Duration::from_secs(2);
        to.event(&Event::Retry {
            doing: "read a page",
            error: &error,
            tries: 2,
            delay,
        });
    }

    pub(super) fn outage(to: &impl super::Listener) {
        to.news(&super::News::Outage {
            cause: "refused".to_owned(),
            hint: None,
            gives_up: Some(1_769_942_700_000),
        });
        retry(to);
    }

    pub(super) fn reject(to: &impl Reporter, count: usize) {
        for number in 0..count {
            let key = format!("id-{number}");
            to.event(&Event::Reject {
                key: &key,
                reason: "vector lengths don't match",
            });
        }
    }

    pub(super) fn finish(to: &impl Reporter, exit_code: u8, accepted: u64) {
        let summary = Summary {
            verdict: match exit_code {
                0 => Verdict::Complete,
                _ => Verdict::Incomplete,
            },
            tally: tally(accepted),
            notes: vec![],
        };
        to.event(&Event::Finished {
            job: &job(),
            summary: &summary,
        });
    }
}
