//! Output on a terminal: one live line with a spinner, a bar and the progress; all other lines are printed above it.

use std::sync::Arc;
use std::time::Duration;

use indicatif::{MultiProgress, ProgressBar, ProgressDrawTarget, ProgressState, ProgressStyle};

use crate::cli::listeners::bar_layout::{BarLabels, BarLine};
use crate::cli::listeners::total::FinishedJobTotals;
use crate::cli::listeners::{Detail, Ending, Listener, RunState};
use crate::cli::output::{Clock, Out};
use crate::cli::report::News;
use crate::error::Result;
use crate::event::{Event, Notice, Reporter};
use crate::sync::Mutex;

/// The interval of the spinner.
const SPINNER_INTERVAL: Duration = Duration::from_millis(100);

/// The width of a terminal that does not tell its own.
const DEFAULT_WIDTH: usize = 80;

/// A listener that draws a progress bar.
pub struct Terminal {
    screen: MultiProgress,
    out: Out,
    bar: Mutex<Option<ProgressBar>>,
    // The bar reads it while it draws, so it must not be locked while a method of the bar is called.
    run: Arc<Mutex<RunState>>,
    total: Mutex<FinishedJobTotals>,
    clock: Clock,
    detail: Detail,
    drawing: Drawing,
}

/// How the progress bar is drawn.
#[derive(Clone, Copy, Debug, Default)]
pub struct Drawing {
    /// True if the spinner moves by itself; false in tests.
    pub turns: bool,
    /// True if the terminal supports Unicode.
    pub is_unicode: bool,
}

impl Terminal {
    /// Draws on `target`, and writes lines to `out`, which is the same terminal.
    pub fn new(
        target: ProgressDrawTarget,
        out: Out,
        clock: Clock,
        verbosity: u8,
        drawing: Drawing,
    ) -> Self {
        let detail = Detail {
            verbosity,
            paint: out.paint(),
        };
        Terminal {
            screen: MultiProgress::with_draw_target(target),
            out,
            bar: Mutex::default(),
            run: Arc::default(),
            total: Mutex::default(),
            clock,
            detail,
            drawing,
        }
    }

    // The lines are no part of a picture of the bar, because a picture may be skipped.
    fn print(&self, lines: &[String]) {
        if !lines.is_empty() {
            self.screen
                .suspend(|| lines.iter().for_each(|it| self.out.line(it)));
        }
    }

    fn start_bar(&self, total: Option<u64>) {
        let mut drawn = self.bar.lock();
        self.remove(drawn.take());
        let bar = match total {
            Some(total) => ProgressBar::new(total),
            None => ProgressBar::no_length(),
        };
        let bar = self.screen.add(bar.with_style(self.style(total.is_some())));
        if self.drawing.turns {
            bar.enable_steady_tick(SPINNER_INTERVAL);
        }
        bar.tick();
        *drawn = Some(bar);
    }

    /// Updates the length and the position of the progress bar. If there is no bar yet, as before a job starts, it
    /// creates one only with `is_work`.
    fn update_bar(&self, is_work: bool) {
        let (done, total) = {
            let run = self.run.lock();
            (run.stage_or_job_state().done(), run.total_of_step())
        };
        let drawn = self.bar.lock().as_ref().map(ProgressBar::length);
        if drawn.map_or(is_work, |length| length != total) {
            self.start_bar(total);
        }
        if let Some(bar) = &*self.bar.lock() {
            bar.set_position(done);
        }
    }

    fn clear(&self) {
        self.remove(self.bar.lock().take());
    }

    fn remove(&self, bar: Option<ProgressBar>) {
        if let Some(bar) = bar {
            bar.finish_and_clear();
            self.screen.remove(&bar);
        }
    }

    fn style(&self, has_total: bool) -> ProgressStyle {
        let paint = self.detail.paint;
        let (bar, spinner) = if self.drawing.is_unicode {
            ("━╸─", "⠋⠙⠹⠸⠼⠴⠦⠧⠇⠏ ")
        } else {
            ("=> ", "|/-\\ ")
        };
        let drawn_bar = if self.drawing.is_unicode {
            paint.description("{wide_bar}")
        } else {
            "[{wide_bar}]".to_owned()
        };
        let template = if has_total {
            format!("{{spinner}} {{heading}} {drawn_bar} {{standing}}")
        } else {
            "{spinner} {heading}  {standing}".to_owned()
        };
        let run = self.run.clone();
        let clock = self.clock.clone();
        let line = BarLine {
            width: self.out.width().unwrap_or(DEFAULT_WIDTH),
            brackets: if self.drawing.is_unicode {
                0
            } else {
                "[]".len()
            },
            wants_load: self.detail.verbosity > 0,
        };
        let labels = Arc::new(Mutex::new(BarLabels::default()));
        let same_labels = labels.clone();

        ProgressStyle::with_template(&template)
            .unwrap_or_else(|_| ProgressStyle::default_bar())
            .progress_chars(bar)
            .tick_chars(spinner)
            .with_key(
                "heading",
                move |_: &ProgressState, text: &mut dyn std::fmt::Write| {
                    let run = run.lock();
                    let mut labels = labels.lock();
                    // A step of the other form is about to get its own bar. Until then, the last picture stays.
                    if run.total_of_step().is_some() == has_total {
                        *labels = line.labels(&run, clock.elapsed());
                    }
                    let _ = text.write_str(&paint.description(&labels.step));
                },
            )
            .with_key(
                "standing",
                move |_: &ProgressState, text: &mut dyn std::fmt::Write| {
                    let _ = text.write_str(&same_labels.lock().progress);
                },
            )
    }
}

impl Reporter for Terminal {
    fn event(&self, event: &Event<'_>) {
        let now = self.clock.elapsed();
        let lines = {
            let mut run = self.run.lock();
            run.update(event, now);
            self.total.lock().update(event, &run);
            self.detail.lines_for_event(event, &run, now)
        };
        if matches!(event, Event::Finished { .. }) {
            self.clear();
        }
        self.update_bar(matches!(
            event,
            Event::Started { .. } | Event::Stage { .. } | Event::Compared { .. }
        ));
        self.print(&lines);
    }

    fn notice(&self, notice: Notice<'_>) {
        self.run.lock().apply_notice(notice, self.clock.elapsed());
        self.update_bar(matches!(notice, Notice::Activity(_) | Notice::Moving));
    }
}

impl Listener for Terminal {
    fn news(&self, news: &News) {
        self.run.lock().apply_news(news, self.clock.elapsed());
        self.print(self.detail.outage_text(news).as_slice());
    }

    fn clear(&self) {
        Terminal::clear(self);
    }

    fn end(&self, ending: &Ending<'_>) -> Result<()> {
        self.clear();
        self.print(self.total.lock().line(self.clock.elapsed()).as_slice());
        let final_lines = self.detail.final_lines(ending, &self.run.lock());
        self.print(&final_lines);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use indicatif::{InMemoryTerm, TermLike};

    use super::*;
    use crate::cli::exit::ExitCode;
    use crate::cli::listeners::testing::*;
    use crate::cli::output::testing::ManualClock;
    use crate::error::{Error, Kind};

    /// Plain output to the same terminal.
    struct Plain(InMemoryTerm);

    impl std::io::Write for Plain {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0
                .write_str(&String::from_utf8_lossy(bytes).replace('\n', "\r\n"))?;
            Ok(bytes.len())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            self.0.flush()
        }
    }

    fn terminal(width: u16) -> (Terminal, InMemoryTerm, ManualClock) {
        let screen = InMemoryTerm::new(20, width);
        let hands = ManualClock::default();
        let target = ProgressDrawTarget::term_like(Box::new(screen.clone()));
        let out = Out::of_terminal(Arc::new(Mutex::new(Plain(screen.clone()))), width.into());
        (
            Terminal::new(target, out, hands.clock(), 0, Drawing::default()),
            screen,
            hands,
        )
    }

    fn drawn(terminal: &Terminal, screen: &InMemoryTerm) -> String {
        if let Some(bar) = &*terminal.bar.lock() {
            bar.force_draw();
        }
        screen.contents()
    }

    #[test]
    fn the_progress_bar_shows_committed_objects() {
        let (terminal, screen, hands) = terminal(100);
        start(&terminal, Some(120_000), 0);
        terminal.event(&Event::Fetched {
            lane: 0,
            objects: 1_000,
        });
        let line = drawn(&terminal, &screen);
        let expected = format!(" backup of `Article` [{}] 0%  0/120,000", " ".repeat(11));
        assert_eq!(line.trim_start_matches(['|', '/', '-', '\\']), expected);
        hands.forward(Duration::from_secs(10));
        commit(&terminal, 60_000);
        let line = drawn(&terminal, &screen);
        assert!(line.contains("backup of `Article` [=====>     ]"), "{line}");
        assert!(
            line.ends_with("] 50%  60,000/120,000  6,000/s  about 10s left in this step"),
            "{line}"
        );
    }

    #[test]
    fn outages_and_warnings_are_lines_above_the_bar_which_shows_the_wait() {
        let (terminal, screen, hands) = terminal(100);
        terminal.event(&Event::Warning("before the job"));
        start(&terminal, Some(100), 0);
        outage(&terminal);
        hands.forward(Duration::from_secs(7));
        let text = drawn(&terminal, &screen);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(
            lines[..2],
            [
                "warning: before the job",
                "outage: refused; retrying until 2026-02-01 10:45:00 UTC"
            ]
        );
        assert!(
            lines[2][1..].starts_with(" backup of `Article` ["),
            "{text}"
        );
        assert!(text.ends_with("0/100  stalled for 7s"), "{text}");
        assert_eq!(lines.len(), 3);
    }

    #[test]
    fn a_silent_transfer_replaces_the_speed_and_the_estimate_by_the_wait() {
        let (terminal, screen, hands) = terminal(100);
        start(&terminal, Some(1_000), 0);
        let after = |seconds, silence| {
            hands.forward(Duration::from_secs(seconds));
            terminal.notice(Notice::Silence(Duration::from_secs(silence)));
            drawn(&terminal, &screen)
        };
        after(1, 0);
        commit(&terminal, 100);
        // The count stands still for longer than the link.
        assert!(after(20, 9).ends_with(" left in this step"));
        assert!(after(1, 10).ends_with("100/1,000  stalled for 10s"));
        outage(&terminal);
        assert!(after(5, 15).ends_with("100/1,000  stalled for 15s"));
        commit(&terminal, 200);
        assert!(after(0, 15).ends_with("200/1,000"));
        hands.forward(Duration::from_secs(1));
        commit(&terminal, 300);
        assert!(after(0, 0).ends_with("100/s  about 7s left in this step"));
    }

    #[test]
    fn without_a_total_there_is_no_bar_and_the_stage_is_the_heading() {
        let (terminal, screen, hands) = terminal(80);
        start(&terminal, None, 0);
        hands.forward(Duration::from_secs(2));
        commit(&terminal, 5_000);
        assert!(drawn(&terminal, &screen).ends_with("backup of `Article`  5,000 objects  2,500/s"));
        hands.forward(Duration::from_secs(1));
        terminal.event(&Event::Stage {
            doing: "seal the archive",
        });
        hands.forward(Duration::from_secs(3));
        assert!(drawn(&terminal, &screen).contains("sealing the archive  for 3s"));
    }

    #[test]
    fn the_bar_is_removed_at_the_end_and_each_job_has_its_own() {
        let (terminal, screen, hands) = terminal(80);
        start(&terminal, Some(100), 0);
        hands.forward(Duration::from_secs(3));
        finish(&terminal, 0, 100);
        start(&terminal, Some(200), 0);
        commit(&terminal, 100);
        let error =
            Error::new(Kind::Exhausted, "cannot reach Weaviate").with_hint("start the server");
        terminal
            .end(&Ending {
                code: ExitCode::EXHAUSTED,
                error: Some(&error),
                archives: &[],
                rejects: &[],
                reports: &[],
            })
            .unwrap();
        assert_eq!(
            screen.contents(),
            "done: backup of `Article`: 100 objects, 1.0 MB, 3s\n\
             error: cannot reach Weaviate\n  hint: start the server"
        );
    }

    #[test]
    fn the_bar_fits_into_a_narrow_terminal() {
        let (terminal, screen, _) = terminal(20);
        start(&terminal, Some(120_000), 0);
        commit(&terminal, 60_000);
        assert!(drawn(&terminal, &screen).contains("backup of"));
    }
}
