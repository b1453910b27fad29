//! `--quiet`: prints nothing if the exit code is 0, otherwise all warnings and errors.

use std::collections::VecDeque;

use crate::cli::exit::ExitCode;
use crate::cli::listeners::{Detail, Ending, Listener, RunState, Slots};
use crate::cli::output::{Clock, Out};
use crate::cli::report::News;
use crate::count::counted;
use crate::error::Result;
use crate::event::{Event, Notice, Reporter};
use crate::sync::Mutex;

/// The maximum number of lines that are kept, the latest ones, because a run may produce warnings for hours.
const MAX_HELD_LINES: usize = 200;

/// A listener that keeps its lines and prints them at the end, unless the exit code is 0.
pub struct Quiet {
    out: Out,
    clock: Clock,
    detail: Detail,
    held: Mutex<HeldOutput>,
}

#[derive(Default)]
struct HeldOutput {
    runs: Slots<RunState>,
    lines: VecDeque<String>,
    dropped: u64,
}

impl HeldOutput {
    fn keep(&mut self, line: String) {
        if self.lines.len() == MAX_HELD_LINES {
            self.lines.pop_front();
            self.dropped += 1;
        }
        self.lines.push_back(line);
    }
}

impl Quiet {
    /// Creates a listener that holds its lines back, and writes them to `out` if the run fails.
    pub fn new(out: Out, clock: Clock) -> Self {
        let detail = Detail {
            verbosity: 0,
            paint: out.paint(),
        };
        Quiet {
            out,
            clock,
            detail,
            held: Mutex::default(),
        }
    }
}

impl Reporter for Quiet {
    fn event(&self, event: &Event<'_>) {
        let now = self.clock.elapsed();
        let mut held = self.held.lock();
        let run = held.runs.of(event);
        run.update(event, now);
        for line in self.detail.lines_for_event(event, run, now) {
            held.keep(line);
        }
    }

    fn notice(&self, notice: Notice<'_>) {
        let mut held = self.held.lock();
        held.runs
            .current_mut()
            .apply_notice(notice, self.clock.elapsed());
    }
}

impl Listener for Quiet {
    fn news(&self, news: &News) {
        let mut held = self.held.lock();
        held.runs
            .current_mut()
            .apply_news(news, self.clock.elapsed());
        if let Some(line) = self.detail.outage_text(news) {
            held.keep(self.out.with_time_prefix(&line, &self.clock));
        }
    }

    fn end(&self, ending: &Ending<'_>) -> Result<()> {
        let mut held = self.held.lock();
        let lines = std::mem::take(&mut held.lines);
        if ending.code == ExitCode::DONE {
            return Ok(());
        }
        if held.dropped > 0 {
            self.out
                .line(&format!("… {} before these", counted(held.dropped, "line")));
        }
        for line in lines
            .into_iter()
            .chain(self.detail.final_lines(ending, held.runs.current()))
        {
            self.out.line(&line);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::listeners::testing::*;
    use crate::cli::output::testing::{CapturedOutput, ManualClock};
    use crate::error::{Error, Kind};

    fn quiet() -> (Quiet, CapturedOutput) {
        let captured = CapturedOutput::default();
        (
            Quiet::new(captured.out(), ManualClock::default().clock()),
            captured,
        )
    }

    #[test]
    fn a_successful_run_prints_nothing() {
        let (quiet, captured) = quiet();
        start(&quiet, Some(100), 0);
        quiet.event(&Event::Warning("careful"));
        retry(&quiet);
        finish(&quiet, 0, 100);
        quiet.end(&Ending::with_code(ExitCode::DONE, &[])).unwrap();
        assert_eq!(captured.text(), "");
    }

    #[test]
    fn any_other_exit_code_prints_the_warnings() {
        let (quiet, captured) = quiet();
        start(&quiet, Some(100), 0);
        quiet.event(&Event::Warning("careful"));
        finish(&quiet, 3, 100);
        assert_eq!(captured.text(), "");
        quiet
            .end(&Ending::with_code(ExitCode::INCOMPLETE, &[]))
            .unwrap();
        assert_eq!(
            captured.text(),
            "warning: careful\nincomplete: backup of `Article`: 100 objects, 1.0 MB, 0ms\n"
        );
    }

    #[test]
    fn only_the_latest_warnings_are_kept() {
        let (quiet, captured) = quiet();
        for number in 0..1_250 {
            quiet.event(&Event::Warning(&format!("number {number}")));
        }
        quiet
            .end(&Ending::of(&Error::new(Kind::Exhausted, "gave up")))
            .unwrap();
        let text = captured.text();
        assert!(
            text.starts_with("… 1,050 lines before these\nwarning: number 1050\n"),
            "{text}"
        );
        assert!(text.ends_with("warning: number 1249\nerror: gave up\n"));
    }
}
