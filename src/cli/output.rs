//! Where text is written and how it is coloured. Tests can replace the writers and the clock.
//!
//! Human text is best effort: a closed terminal must not end a job. Data is not: every failure to write it is an error,
//! except a closed pipe or terminal, which means that the reader needs no more.

use std::io::{ErrorKind, Write};
use std::os::fd::AsFd;
use std::sync::Arc;
use std::time::{Duration, Instant};

use jiff::Timestamp;

use crate::cli::spool::{BackgroundOutputQueue, QueuedOutputWriter};
use crate::cli::wrap::wrapped;
use crate::error::{IoContext, Result};
use crate::sync::Mutex;

/// When colours are used.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ColorChoice {
    /// On a terminal, unless `NO_COLOR` is set.
    #[default]
    Auto,
    /// Always, even into a file.
    Always,
    /// Never.
    Never,
}

/// Colours a word, or returns it unchanged.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Paint {
    /// False leaves every text unchanged.
    pub is_on: bool,
}

impl Paint {
    /// No colours.
    pub const OFF: Paint = Paint { is_on: false };

    /// Decides whether to use colours: by the flag, then by `NO_COLOR` (any value but the empty one) and the terminal.
    pub fn decide(choice: ColorChoice, no_color: bool, is_terminal: bool) -> Self {
        let is_on = match choice {
            ColorChoice::Always => true,
            ColorChoice::Never => false,
            ColorChoice::Auto => is_terminal && !no_color,
        };
        Paint { is_on }
    }

    /// Errors: red.
    pub fn bad(self, text: &str) -> String {
        self.with_ansi_code("1;31", text)
    }

    /// Warnings: yellow.
    pub fn doubtful(self, text: &str) -> String {
        self.with_ansi_code("1;33", text)
    }

    /// Success: green.
    pub fn good(self, text: &str) -> String {
        self.with_ansi_code("1;32", text)
    }

    /// Hints: cyan.
    pub fn helpful(self, text: &str) -> String {
        self.with_ansi_code("1;36", text)
    }

    /// The text in front of a progress bar: bold blue.
    pub fn description(self, text: &str) -> String {
        self.with_ansi_code("1;34", text)
    }

    /// Names and headings: bold.
    pub fn strong(self, text: &str) -> String {
        self.with_ansi_code("1", text)
    }

    fn with_ansi_code(self, code: &str, text: &str) -> String {
        if self.is_on {
            format!("\u{1b}[{code}m{text}\u{1b}[0m")
        } else {
            text.to_owned()
        }
    }
}

/// A stream for text; cheap to clone. Writes whole lines only.
#[derive(Clone)]
pub struct Out {
    writer: Arc<Mutex<dyn Write + Send>>,
    paint: Paint,
    /// The width of the terminal, if the stream is one.
    width: Option<usize>,
    spool: Option<&'static BackgroundOutputQueue>,
}

impl Out {
    /// Writes to `writer`; a test may keep a handle to it.
    pub fn new(writer: Arc<Mutex<dyn Write + Send>>, paint: Paint) -> Self {
        Out {
            writer,
            paint,
            width: None,
            spool: None,
        }
    }

    /// Creates a stream for a writer that adds the time to each line itself, and has no limit for the length of a line.
    pub(super) fn without_timestamps_or_wrapping(writer: Arc<Mutex<dyn Write + Send>>) -> Self {
        Out {
            width: Some(usize::MAX),
            ..Out::new(writer, Paint::OFF)
        }
    }

    /// Writes to `writer` as to a terminal of `width` columns.
    #[cfg(test)]
    pub(super) fn of_terminal(writer: Arc<Mutex<dyn Write + Send>>, width: usize) -> Self {
        Out {
            width: Some(width),
            ..Out::new(writer, Paint::OFF)
        }
    }

    /// The process's standard output.
    pub fn stdout(paint: Paint) -> Self {
        Out::from_standard_stream(std::io::stdout(), paint, true)
    }

    /// The process's standard error.
    pub fn stderr(paint: Paint) -> Self {
        Out::from_standard_stream(std::io::stderr(), paint, false)
    }

    fn from_standard_stream(
        stream: impl Write + AsFd + Send + 'static,
        paint: Paint,
        is_data: bool,
    ) -> Self {
        let size = rustix::termios::tcgetwinsize(&stream);
        let spool = BackgroundOutputQueue::of(&stream);
        Out {
            writer: match spool {
                Some(spool) => Arc::new(Mutex::new(QueuedOutputWriter { spool, is_data })),
                None => Arc::new(Mutex::new(stream)),
            },
            paint,
            width: size.ok().map(|it| usize::from(it.ws_col)),
            spool,
        }
    }

    /// True if the reader is so far behind that lines of progress should be skipped.
    pub(super) fn has_large_backlog(&self) -> bool {
        self.spool.is_some_and(|it| it.backlog() > 64 << 10)
    }

    /// Human text as [`Out::line`] writes it: on a terminal, long lines are broken between words.
    pub(super) fn wrap_to_terminal_width(&self, text: &str) -> String {
        self.width
            .map_or_else(|| text.to_owned(), |it| wrapped(text, it))
    }

    /// The width of the terminal in columns; `None` if the stream is no terminal or the width is unknown.
    pub(super) fn width(&self) -> Option<usize> {
        self.width.filter(|it| *it > 0)
    }

    /// The text with the time in front of it, unless somebody sees it on a terminal as it is written.
    pub(super) fn with_time_prefix(&self, text: &str, clock: &Clock) -> String {
        match self.width {
            Some(_) => text.to_owned(),
            None => format!("{:.0} {text}", clock.time()),
        }
    }

    /// The colours of this stream.
    pub fn paint(&self) -> Paint {
        self.paint
    }

    /// Writes a line of human text. Failures are ignored.
    pub fn line(&self, text: &str) {
        let _ = self.write(&(self.wrap_to_terminal_width(text) + "\n"));
    }

    /// Writes human text without a line end, such as a question.
    pub fn text(&self, text: &str) {
        let _ = self.write(text);
    }

    /// Writes a line of data. A closed pipe is not an error; a full disk is.
    pub fn data(&self, text: &str) -> Result<()> {
        match self.write(&format!("{text}\n")) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
            done => done
                .doing(|| "cannot write to standard output".into())
                .map_err(|error| error.with_hint("free disk space, or send the output elsewhere")),
        }
    }

    // One call per line, so that lines of several threads do not mix.
    fn write(&self, text: &str) -> std::io::Result<()> {
        let mut writer = self.writer.lock();
        writer.write_all(text.as_bytes())?;
        writer.flush()
    }
}

/// The clock of the listeners.
#[derive(Clone)]
pub struct Clock {
    elapsed: Arc<dyn Fn() -> Duration + Send + Sync>,
    start: Timestamp,
    /// True if the time of day is that of the system, which can jump.
    is_of_system: bool,
}

impl Clock {
    /// A clock that starts now. The time of day is that of the system, and the elapsed time is monotonic.
    pub fn system() -> Self {
        let began = Instant::now();
        Clock {
            is_of_system: true,
            ..Clock::new(Timestamp::now(), move || began.elapsed())
        }
    }

    /// A clock that started at `start`; `elapsed` returns the time since then.
    pub fn new(start: Timestamp, elapsed: impl Fn() -> Duration + Send + Sync + 'static) -> Self {
        Clock {
            elapsed: Arc::new(elapsed),
            start,
            is_of_system: false,
        }
    }

    /// The time since the clock started.
    pub fn elapsed(&self) -> Duration {
        (self.elapsed)()
    }

    /// The time of day, in UTC, to the millisecond.
    pub fn time(&self) -> Timestamp {
        let now = if self.is_of_system {
            Timestamp::now()
        } else {
            self.steady_time()
        };
        Timestamp::from_millisecond(now.as_millisecond()).unwrap_or(now)
    }

    /// The start plus the elapsed time. It falls behind the time of day while the machine sleeps.
    pub(crate) fn steady_time(&self) -> Timestamp {
        self.start.checked_add(self.elapsed()).unwrap_or(self.start)
    }
}

#[cfg(test)]
pub(crate) mod testing {
    use super::*;
    use std::sync::atomic::{AtomicU64, Ordering};

    /// A system clock for tests that behaves as if the machine had slept for `time`: its time of day is that far ahead
    /// of its steady time.
    pub(crate) fn clock_after_sleep(time: Duration) -> Clock {
        Clock {
            start: Timestamp::now() - time,
            ..Clock::system()
        }
    }

    /// Records everything written to an [`Out`].
    #[derive(Clone, Default)]
    pub(crate) struct CapturedOutput(Arc<Mutex<Vec<u8>>>);

    impl CapturedOutput {
        pub(crate) fn out(&self) -> Out {
            Out::new(self.0.clone(), Paint::OFF)
        }

        pub(crate) fn text(&self) -> String {
            String::from_utf8(self.0.lock().clone()).unwrap()
        }
    }

    impl Write for CapturedOutput {
        fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
            self.0.lock().write(bytes)
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    /// A clock that only moves when told to; it starts at 2026-02-01T10:30:00Z.
    #[derive(Clone, Default)]
    pub(crate) struct ManualClock(Arc<AtomicU64>);

    impl ManualClock {
        pub(crate) fn clock(&self) -> Clock {
            let millis = self.0.clone();
            Clock::new("2026-02-01T10:30:00Z".parse().unwrap(), move || {
                Duration::from_millis(millis.load(Ordering::SeqCst))
            })
        }

        pub(crate) fn forward(&self, by: Duration) {
            self.0.fetch_add(by.as_millis() as u64, Ordering::SeqCst);
        }
    }

    struct FailingWriter(ErrorKind);

    impl Write for FailingWriter {
        fn write(&mut self, _: &[u8]) -> std::io::Result<usize> {
            Err(self.0.into())
        }

        fn flush(&mut self) -> std::io::Result<()> {
            Ok(())
        }
    }

    /// A stream that fails with this error.
    pub(crate) fn failing(kind: ErrorKind) -> Out {
        Out::new(Arc::new(Mutex::new(FailingWriter(kind))), Paint::OFF)
    }
}

#[cfg(test)]
mod tests {
    use super::testing::*;
    use super::*;

    #[test]
    fn a_full_disk_is_an_error_and_a_closed_pipe_is_not() {
        assert!(failing(ErrorKind::BrokenPipe).data("x").is_ok());
        let full = failing(ErrorKind::StorageFull).data("x").unwrap_err();
        assert_eq!(
            full.message(),
            "cannot write to standard output: no storage space"
        );
        failing(ErrorKind::StorageFull).line("human text is best effort");
    }

    #[test]
    fn colours_follow_the_flag_then_no_color_then_the_terminal() {
        let decide = |choice, no_color, terminal| Paint::decide(choice, no_color, terminal).is_on;
        assert!(decide(ColorChoice::Always, true, false));
        assert!(!decide(ColorChoice::Never, false, true));
        assert!(decide(ColorChoice::Auto, false, true));
        assert!(!decide(ColorChoice::Auto, true, true));
        assert!(!decide(ColorChoice::Auto, false, false));
        assert_eq!(Paint { is_on: true }.bad("x"), "\u{1b}[1;31mx\u{1b}[0m");
    }

    #[test]
    fn time_of_day_moves_with_the_monotonic_clock() {
        let hands = ManualClock::default();
        hands.forward(Duration::from_millis(1500));
        assert_eq!(hands.clock().time().to_string(), "2026-02-01T10:30:01.5Z");
    }
}
