//! Plain lines for a pipe or a file: a line for each job, problems, a total, and the progress of whatever takes long.
//!
//! Progress, outages, results and the error that ends a job begin with the time.

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use crate::cli::listeners::total::FinishedJobTotals;
use crate::cli::listeners::{Detail, Ending, Listener, RunState, Slots};
use crate::cli::output::{Clock, Out};
use crate::cli::render::render_error;
use crate::cli::report::News;
use crate::count::counted;
use crate::error::Result;
use crate::event::{Event, Notice, Reporter};
use crate::sync::{Heartbeat, Mutex};

/// The minimum time between two progress lines. Without `-v`, a job or a stage that ends sooner is not announced.
const MIN_STATUS_INTERVAL: Duration = Duration::from_secs(10);

/// A listener that writes plain lines.
pub struct Lines {
    out: Out,
    clock: Clock,
    detail: Detail,
    shows_progress: bool,
    state: Arc<Mutex<Slots<ProgressLineState>>>,
    total: Mutex<FinishedJobTotals>,
    /// Announces what takes long without an event, such as a wait.
    ticks: Mutex<Option<Heartbeat>>,
}

#[derive(Default)]
struct ProgressLineState {
    run: RunState,
    last_status: Duration,
    /// The line about the current job or stage and the time of its start, while nothing about it was printed.
    unannounced: Option<(String, Duration)>,
}

impl Lines {
    /// Writes to `out`. Without `shows_progress`, only problems and the end: another listener shows the progress.
    pub fn new(out: Out, clock: Clock, verbosity: u8, shows_progress: bool) -> Self {
        let detail = Detail {
            verbosity,
            paint: out.paint(),
        };
        Lines {
            out,
            clock,
            detail,
            shows_progress,
            state: Arc::default(),
            total: Mutex::default(),
            ticks: Mutex::default(),
        }
    }

    fn progress_line_for_event(
        &self,
        event: &Event<'_>,
        state: &mut ProgressLineState,
        now: Duration,
    ) -> Option<String> {
        let run = &state.run;
        let begun = match event {
            Event::Started { .. } => {
                state.last_status = now;
                (!run.is_resumed).then(|| start_line(run))
            }
            Event::Stage { .. } => Some(run.heading()),
            Event::Committed { .. } | Event::Compared { .. } => {
                return self.status_if_due(state, now);
            }
            Event::Finished { .. } => None,
            _ => return None,
        };
        if self.detail.verbosity > 0 {
            state.unannounced = None;
            return begun;
        }
        state.unannounced = begun.map(|line| (line, now));
        None
    }

    fn status_if_due(&self, state: &mut ProgressLineState, now: Duration) -> Option<String> {
        if now.saturating_sub(state.last_status) < MIN_STATUS_INTERVAL {
            // The next count may be far away.
            if state.run.doing.is_none() {
                state.unannounced = None;
            } else if let Some((_, since)) = &mut state.unannounced {
                *since = now;
            }
            return None;
        }
        state.last_status = now;
        state.unannounced = None;
        Some(format!(
            "{}: {}",
            state.run.current_step_label(),
            self.detail.progress(&state.run, now)
        ))
    }

    fn print_dated(&self, line: Option<String>) {
        if let Some(line) = line {
            self.out
                .line(&self.out.with_time_prefix(&line, &self.clock));
        }
    }

    fn start_long_stage_announcer(&self) {
        let mut ticks = self.ticks.lock();
        if ticks.is_none() {
            let out = self.out.clone();
            let clock = self.clock.clone();
            let state = self.state.clone();
            let tick = move || {
                announce_long_stages(&out, &state, &clock);
                ControlFlow::Continue(())
            };
            // Without a thread, only these announcements are missing.
            *ticks = Heartbeat::start("lines", MIN_STATUS_INTERVAL / 10, tick).ok();
        }
    }
}

fn announce_long_stages(out: &Out, state: &Mutex<Slots<ProgressLineState>>, clock: &Clock) {
    let now = clock.elapsed();
    for slot in state.lock().all() {
        let is_long =
            |(_, since): &mut (String, Duration)| now.saturating_sub(*since) >= MIN_STATUS_INTERVAL;
        if let Some((line, _)) = slot.unannounced.take_if(is_long) {
            out.line(&out.with_time_prefix(&line, clock));
        }
    }
}

fn start_line(run: &RunState) -> String {
    let total = run
        .total
        .map(|total| format!(", {}", counted(total, "object")));
    format!("started: {}{}", run.heading(), total.unwrap_or_default())
}

impl Reporter for Lines {
    fn event(&self, event: &Event<'_>) {
        let now = self.clock.elapsed();
        if self.shows_progress && matches!(event, Event::Started { .. } | Event::Stage { .. }) {
            self.start_long_stage_announcer();
        }
        let mut slots = self.state.lock();
        let state = slots.of(event);
        state.run.update(event, now);
        self.total.lock().update(event, &state.run);
        if self.shows_progress {
            self.print_dated(self.progress_line_for_event(event, state, now));
        }
        let mut lines = self.detail.lines_for_event(event, &state.run, now);
        let result = lines.pop_if(|_| matches!(event, Event::Finished { .. }));
        lines.iter().for_each(|it| self.out.line(it));
        self.print_dated(result);
    }

    fn notice(&self, notice: Notice<'_>) {
        if !self.shows_progress {
            // The last line depends on notices, too.
            self.state
                .lock()
                .current_mut()
                .run
                .apply_notice(notice, self.clock.elapsed());
            return;
        }
        self.start_long_stage_announcer();
        let now = self.clock.elapsed();
        let mut slots = self.state.lock();
        let state = slots.current_mut();
        state.run.apply_notice(notice, now);
        match notice {
            Notice::Activity(_) => state.unannounced = Some((state.run.heading(), now)),
            Notice::Moving => state.unannounced = Some((start_line(&state.run), now)),
            Notice::Counted(..) | Notice::Gathered(_) => {
                self.print_dated(self.status_if_due(state, now))
            }
            Notice::Left(..) => state.unannounced = None,
            _ => {}
        }
    }
}

impl Listener for Lines {
    fn news(&self, news: &News) {
        let mut slots = self.state.lock();
        // The end of an outage may be noticed while another of several parallel jobs is the current one.
        if slots.all().len() == 1 || matches!(news, News::Done { .. }) {
            slots
                .current_mut()
                .run
                .apply_news(news, self.clock.elapsed());
        }
        self.print_dated(self.detail.outage_text(news));
    }

    fn end(&self, ending: &Ending<'_>) -> Result<()> {
        drop(self.ticks.lock().take());
        self.print_dated(self.total.lock().line(self.clock.elapsed()));
        let mut state = self.state.lock();
        // A command that is refused at once writes no log.
        let has_worked = |it: &ProgressLineState| it.run.job.is_some() || it.run.retries > 0;
        let is_log = state.all().iter().any(has_worked);
        let error = ending.error.map(|it| render_error(it, self.detail.paint));
        for line in self.detail.final_lines(ending, &state.current().run) {
            if is_log && error.as_ref() == Some(&line) {
                self.print_dated(Some(line));
            } else {
                self.out.line(&line);
            }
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

    fn lines(verbosity: u8) -> (Lines, CapturedOutput, ManualClock) {
        let captured = CapturedOutput::default();
        let hands = ManualClock::default();
        (
            Lines::new(captured.out(), hands.clock(), verbosity, true),
            captured,
            hands,
        )
    }

    #[test]
    fn a_comparison_prints_its_progress_regularly() {
        let (lines, captured, hands) = lines(0);
        lines.event(&Event::Stage {
            doing: "compare objects",
        });
        for step in 1..=12 {
            hands.forward(Duration::from_secs(1));
            lines.event(&Event::Compared {
                objects: step * 1_000,
                total: Some(100_000),
            });
        }
        assert_eq!(
            captured.text(),
            "2026-02-01T10:30:10Z comparing objects: 10%  10,000/100,000  1,000/s  about 1m 30s left in this step\n"
        );
    }

    #[test]
    fn each_long_stage_of_a_job_prints_its_own_progress() {
        let (lines, captured, hands) = lines(0);
        start(&lines, Some(100_000), 0);
        commit(&lines, 100_000);
        for (doing, total) in [("search", None), ("compare", Some(100_000))] {
            lines.event(&Event::Stage { doing });
            for step in 1..=10 {
                hands.forward(Duration::from_secs(1));
                let objects = step * 1_000;
                lines.event(&Event::Compared { objects, total });
            }
        }
        let expected = "searching: 10,000 objects  1,000/s\n2026-02-01T10:30:20Z comparing: 10%  10,000/100,000  1,000/s  about 1m 30s left in this step\n";
        assert!(captured.text().ends_with(expected), "{}", captured.text());
    }

    #[test]
    fn the_output_of_a_run_in_a_pipe_is_plain_lines() {
        let (lines, captured, hands) = lines(0);
        start(&lines, Some(120_000), 0);
        lines.event(&Event::Stage {
            doing: "read the definition",
        });
        for _ in 0..24 {
            hands.forward(Duration::from_secs(1));
            commit(&lines, hands.clock().elapsed().as_secs() * 5_000);
        }
        outage(&lines);
        lines.event(&Event::Warning(
            "gRPC is not reachable at localhost:50051; REST is used",
        ));
        lines.event(&Event::Note("2 objects were added meanwhile"));
        finish(&lines, 0, 120_000);
        lines
            .end(&Ending::with_code(crate::cli::exit::ExitCode::DONE, &[]))
            .unwrap();
        assert_eq!(
            captured.text(),
            "2026-02-01T10:30:10Z backup of `Article`: 41%  50,000/120,000  5,000/s  about 14s left in this step\n\
             2026-02-01T10:30:20Z backup of `Article`: 83%  100,000/120,000  5,000/s  about 4s left in this step\n\
             2026-02-01T10:30:24Z outage: refused; retrying until 2026-02-01 10:45:00 UTC\n\
             warning: gRPC is not reachable at localhost:50051; REST is used\n\
             note: 2 objects were added meanwhile\n\
             2026-02-01T10:30:24Z done: backup of `Article`: 120,000 objects, 1.2 GB, 24s\n"
        );
    }

    #[test]
    fn only_a_stage_that_takes_long_is_announced_and_several_jobs_have_a_total() {
        let (lines, captured, hands) = lines(0);
        for (seconds, code) in [(9, 0), (10, 3)] {
            start(&lines, Some(100), 0);
            let doing = "wait for the index";
            lines.event(&Event::Stage { doing });
            hands.forward(Duration::from_secs(seconds));
            announce_long_stages(&lines.out, &lines.state, &hands.clock());
            finish(&lines, code, 100);
        }
        let ending = Ending::with_code(crate::cli::exit::ExitCode(3), &[]);
        lines.end(&ending).unwrap();
        assert_eq!(
            captured.text(),
            "2026-02-01T10:30:09Z done: backup of `Article`: 100 objects, 1.0 MB, 9s\n\
             2026-02-01T10:30:19Z waiting for the index\n\
             2026-02-01T10:30:19Z incomplete: backup of `Article`: 100 objects, 1.0 MB, 10s\n\
             2026-02-01T10:30:19Z total: 1 job done, 1 incomplete or different, 200 objects, 2.0 MB, 19s\n"
        );
    }

    #[test]
    fn a_resumed_run_shows_its_progress_and_ends_with_its_error() {
        let (lines, captured, _) = lines(0);
        start(&lines, Some(120_000), 41_300);
        lines.event(&Event::Stopping);
        let error = Error::new(Kind::Interrupted, "stopped by SIGINT")
            .with_kept("41,300 of 120,000 objects of `Article` are in the archive")
            .with_hint("to continue, run `elysiactl jobs resume 7f3c9a1b`");
        lines.end(&Ending::of(&error)).unwrap();
        assert_eq!(
            captured.text(),
            "resumed: backup of `Article`, 41,300 of 120,000 objects done\n\
             stopping: waiting for running requests; a second signal exits at once\n\
             2026-02-01T10:30:00Z error: stopped by SIGINT\n  kept: 41,300 of 120,000 objects of `Article` are in the archive\n  \
             hint: to continue, run `elysiactl jobs resume 7f3c9a1b`\n"
        );
    }

    #[test]
    fn ten_rejects_are_shown_and_the_others_counted() {
        let (lines, captured, _) = lines(0);
        start(&lines, None, 0);
        reject(&lines, 1_000);
        finish(&lines, 3, 5_000);
        let text = captured.text();
        assert_eq!(text.matches("rejected: id-").count(), 10);
        assert!(text.contains(
            "rejected: id-9: vector lengths don't match\n… and 990 more in rejects.jsonl\n"
        ));
    }

    #[test]
    fn rejects_of_a_run_that_failed_are_counted_too() {
        let (lines, captured, _) = lines(0);
        start(&lines, None, 0);
        reject(&lines, 12);
        lines
            .end(&Ending::of(&Error::new(Kind::Failed, "x")))
            .unwrap();
        assert!(
            captured
                .text()
                .ends_with("… and 2 more in rejects.jsonl\n2026-02-01T10:30:00Z error: x\n")
        );
    }

    #[test]
    fn batches_are_printed_only_with_vv() {
        for (verbosity, expected) in [(0, 0), (1, 1), (2, 5)] {
            let (lines, captured, _) = lines(verbosity);
            lines.event(&Event::Split {
                parent: 0,
                child: 1,
            });
            lines.event(&Event::Fetched {
                lane: 1,
                objects: 100,
            });
            lines.event(&Event::Intended { lane: 1, seq: 0 });
            lines.event(&Event::Applied {
                lane: 1,
                seq: 0,
                took: Duration::ZERO,
            });
            commit(&lines, 100);
            assert_eq!(
                captured
                    .text()
                    .lines()
                    .filter(|line| line.starts_with("worker"))
                    .count(),
                expected
            );
        }
    }

    #[test]
    fn without_progress_only_problems_are_printed() {
        let captured = CapturedOutput::default();
        let lines = Lines::new(captured.out(), ManualClock::default().clock(), 0, false);
        start(&lines, Some(100), 0);
        lines.event(&Event::Stage {
            doing: "create the collection",
        });
        lines.event(&Event::Warning("careful"));
        assert_eq!(captured.text(), "warning: careful\n");
    }

    #[test]
    fn an_activity_before_the_job_is_counted() {
        let (lines, captured, hands) = lines(0);
        lines.notice(Notice::Activity("repair"));
        for done in [0, 10, 20] {
            lines.notice(Notice::Counted(done, Some(80)));
            hands.forward(Duration::from_secs(5));
        }
        assert_eq!(
            captured.text(),
            "2026-02-01T10:30:10Z repairing: 25%  20/80  2.0/s  about 30s left in this step\n"
        );
    }
}
