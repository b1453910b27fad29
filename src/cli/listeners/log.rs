//! The log file: events as structured lines, together with the traces of other modules.
//!
//! It also has the lines that standard error would get in a pipe, so that it tells the same story.
//! Events are written as `tracing` events of this crate. Traces of other crates are ignored, because they may contain
//! headers. The file is appended to and is readable only by its owner.

use std::fs::OpenOptions;
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::sync::Arc;

use tracing::{Dispatch, debug, error, info, trace, warn};
use tracing_subscriber::Layer;
use tracing_subscriber::filter::{LevelFilter, Targets};
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::fmt::time::FormatTime;
use tracing_subscriber::layer::SubscriberExt;

use crate::cli::listeners::{Ending, Lines, Listener, RunState, SHOWN_REJECTS, Slots};
use crate::cli::output::{Clock, Out};
use crate::cli::render::{causes, clean};
use crate::cli::report::News;
use crate::cli::spool::{BackgroundOutputQueue, QueuedOutputWriter};
use crate::error::{IoContext, Kind, Result};
use crate::event::{Event, Notice, Reporter};
use crate::sync::Mutex;

/// The format of a log line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogFormat {
    /// Time, level, message, fields.
    #[default]
    Text,
    /// One JSON object a line.
    Json,
}

/// A listener that writes a log.
pub struct Log {
    dispatch: Dispatch,
    clock: Clock,
    run: Mutex<Slots<RunState>>,
    /// Formats progress, outages and results for the log as standard error shows them.
    story: Lines,
}

impl Log {
    /// Opens a log that appends to the file at `path`. The file is created with mode 0600; its folder must exist.
    pub fn open(path: &Path, format: LogFormat, verbosity: u8, clock: Clock) -> Result<Self> {
        // A new file gets the right owner. An existing one may also be a link or a device.
        let _ = crate::disk::new_file(path);
        let file = OpenOptions::new()
            .append(true)
            .create(true)
            .mode(0o600)
            .open(path)
            .doing(|| format!("cannot open the log file `{}`", path.display()))
            // Exit code 10 is for missing collections, not for a missing folder of the log.
            .map_err(|error| error.with_kind(Kind::Failed))?;
        // The path may be `/dev/stderr`.
        if let Some(spool) = BackgroundOutputQueue::of(&file) {
            let is_data = false;
            return Ok(Log::new(
                QueuedOutputWriter { spool, is_data },
                format,
                verbosity,
                clock,
            ));
        }
        Ok(Log::new(file, format, verbosity, clock))
    }

    /// Creates a log that writes to `writer`.
    pub fn new(
        writer: impl Write + Send + 'static,
        format: LogFormat,
        verbosity: u8,
        clock: Clock,
    ) -> Self {
        let level = match verbosity {
            0 => LevelFilter::INFO,
            1 => LevelFilter::DEBUG,
            _ => LevelFilter::TRACE,
        };
        let writer = Arc::new(Mutex::new(writer));
        let layer = tracing_subscriber::fmt::layer()
            .with_writer(move || SharedWriter(writer.clone()))
            .with_timer(LogTimeFormatter(clock.clone()))
            .with_ansi(false)
            .with_target(false)
            .log_internal_errors(false);
        let layer = match format {
            LogFormat::Text => layer.boxed(),
            LogFormat::Json => layer.json().flatten_event(true).boxed(),
        };
        let ours = Targets::new().with_target(env!("CARGO_CRATE_NAME"), level);
        let subscriber = tracing_subscriber::registry().with(layer.with_filter(ours));
        let dispatch = Dispatch::new(subscriber);
        let story = Out::without_timestamps_or_wrapping(Arc::new(Mutex::new(LogLineWriter(
            dispatch.clone(),
        ))));
        Log {
            story: Lines::new(story, clock.clone(), 0, true),
            dispatch,
            clock,
            run: Mutex::default(),
        }
    }

    fn with_subscriber(&self, write: impl FnOnce()) {
        tracing::dispatcher::with_default(&self.dispatch, write);
    }
}

struct SharedWriter<W>(Arc<Mutex<W>>);

impl<W: Write> Write for SharedWriter<W> {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        let mut writer = self.0.lock();
        writer.write_all(bytes)?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.0.lock().flush()
    }
}

/// Turns text for people into entries of the log. Each write consists of whole lines.
struct LogLineWriter(Dispatch);

impl Write for LogLineWriter {
    fn write(&mut self, bytes: &[u8]) -> std::io::Result<usize> {
        tracing::dispatcher::with_default(&self.0, || {
            for line in String::from_utf8_lossy(bytes).lines() {
                info!("{}", clean(line));
            }
        });
        Ok(bytes.len())
    }

    fn flush(&mut self) -> std::io::Result<()> {
        Ok(())
    }
}

struct LogTimeFormatter(Clock);

impl FormatTime for LogTimeFormatter {
    fn format_time(&self, writer: &mut Writer<'_>) -> std::fmt::Result {
        write!(writer, "{:.3}", self.0.time())
    }
}

impl Reporter for Log {
    fn event(&self, event: &Event<'_>) {
        let mut slots = self.run.lock();
        let run = slots.of(event);
        run.update(event, self.clock.elapsed());
        let job = run.job.as_ref().map_or("-", |job| job.as_str());
        self.with_subscriber(|| {
            log_milestone_event(event, run, job);
            log_problem_event(event, run, job);
            log_batch_event(event, job);
        });
        // These have an entry with the same words already.
        if !matches!(
            event,
            Event::Note(_) | Event::Warning(_) | Event::Reject { .. }
        ) {
            self.story.event(event);
        }
    }

    fn notice(&self, notice: Notice<'_>) {
        self.story.notice(notice);
    }
}

fn log_milestone_event(event: &Event<'_>, run: &RunState, job: &str) {
    match event {
        Event::Planned(plan) => {
            let fields: Vec<String> = plan
                .fields
                .iter()
                .map(|(name, value)| format!("{name}: {}", clean(value)))
                .collect();
            info!(
                job,
                plan = clean(&plan.title),
                fields = fields.join("; "),
                "planned"
            );
        }
        Event::Started {
            kind,
            subject,
            total,
            kept,
            is_resumed,
            ..
        } => info!(
            job,
            %kind,
            subject = clean(subject),
            total,
            kept = kept.accepted,
            resumed = is_resumed,
            "started"
        ),
        Event::Stage { doing } => info!(job, doing = clean(doing), "progress"),
        Event::Note(text) => info!(job, "note: {}", clean(text)),
        Event::Stopping => info!(job, "stopping"),
        Event::Finished { summary, .. } => info!(
            job,
            exit_code = summary.verdict.exit_code(),
            accepted = summary.tally.accepted,
            rejected = summary.tally.rejected,
            refused_in_this_run = run.rejects,
            bytes = summary.tally.bytes,
            notes = clean(&summary.notes.join("; ")),
            "finished"
        ),
        _ => {}
    }
}

fn log_problem_event(event: &Event<'_>, run: &RunState, job: &str) {
    match event {
        Event::Retry {
            doing,
            error,
            tries,
            delay,
        } => {
            let causes = causes(error).join("; ");
            let delay_ms = delay.as_millis() as u64;
            let doing = clean(doing);
            let error = clean(error.message());
            warn!(job, doing, tries, delay_ms, causes, "retry: {error}");
        }
        Event::Reject { key, reason } => {
            let key = clean(key);
            let reason = clean(reason);
            if run.rejects <= SHOWN_REJECTS {
                warn!(job, key, reason, "rejected")
            } else {
                debug!(job, key, reason, "rejected")
            }
        }
        Event::Warning(text) => warn!(job, "warning: {}", clean(text)),
        _ => {}
    }
}

fn log_batch_event(event: &Event<'_>, job: &str) {
    match event {
        Event::Split { parent, child } => debug!(job, parent, child, "split"),
        Event::Committed { lane, seq, tally } => {
            debug!(
                job,
                lane,
                seq,
                accepted = tally.accepted,
                rejected = tally.rejected,
                "committed"
            );
        }
        Event::Fetched { lane, objects } => trace!(job, lane, objects, "fetched"),
        Event::Intended { lane, seq } => trace!(job, lane, seq, "intended"),
        Event::Applied { lane, seq, .. } => trace!(job, lane, seq, "applied"),
        _ => {}
    }
}

impl Listener for Log {
    fn news(&self, news: &News) {
        self.story.news(news);
    }

    fn end(&self, ending: &Ending<'_>) -> Result<()> {
        self.story.end(&Ending {
            error: None,
            ..*ending
        })?;
        self.with_subscriber(|| {
            if let Some(error) = ending.error {
                let kept = error.kept().unwrap_or("");
                let hint = error.hint().unwrap_or("");
                let kept = clean(kept);
                let hint = clean(hint);
                let message = clean(error.message());
                error!(
                    kept,
                    hint,
                    causes = causes(error).join("; "),
                    "error: {message}"
                );
            }
            info!(
                exit_code = ending.code.0,
                archives = clean(&ending.archives.join(", ")),
                "ended: {}",
                ending.code.meaning()
            );
        });
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::cli::listeners::testing::*;
    use crate::cli::output::testing::ManualClock;
    use crate::cli::render::is_harmless;
    use crate::error::{Error, Kind};

    fn run(format: LogFormat, verbosity: u8) -> String {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("run.log");
        for _ in 0..2 {
            let log = Log::open(&path, format, verbosity, ManualClock::default().clock()).unwrap();
            start(&log, Some(100), 0);
            retry(&log);
            commit(&log, 100);
            log.end(&Ending::of(
                &Error::new(Kind::Failed, "broke").with_hint("mend it"),
            ))
            .unwrap();
        }
        assert_eq!(
            std::fs::metadata(&path).unwrap().permissions().mode() & 0o777,
            0o600
        );
        std::fs::read_to_string(&path).unwrap()
    }

    #[test]
    fn text_lines_have_time_level_and_fields_and_runs_are_appended() {
        let text = run(LogFormat::Text, 0);
        let lines: Vec<&str> = text.lines().collect();
        assert_eq!(lines.len(), 8, "{text}");
        assert_eq!(
            lines[1],
            "2026-02-01T10:30:00.000Z  WARN retry: cannot reach Weaviate: connection refused job=\"7f3c9a1b\" \
             doing=\"read a page\" tries=2 delay_ms=2000 causes=\"\""
        );
        assert!(
            lines[2].contains("ERROR error: broke kept=\"\" hint=\"mend it\""),
            "{text}"
        );
    }

    #[test]
    fn log_lines_are_valid_json_and_include_batches_at_debug_level() {
        let text = run(LogFormat::Json, 1);
        let lines: Vec<serde_json::Value> = text
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect();
        assert_eq!(lines.len(), 10);
        assert_eq!(lines[2]["message"], "committed");
        assert_eq!(
            (&lines[2]["level"], &lines[2]["accepted"]),
            (&"DEBUG".into(), &100.into())
        );
        assert_eq!(lines[2]["timestamp"], "2026-02-01T10:30:00.000Z");
    }

    #[test]
    fn events_of_other_crates_are_not_logged() {
        let captured = crate::cli::output::testing::CapturedOutput::default();
        let log = Log::new(
            captured.clone(),
            LogFormat::Text,
            2,
            ManualClock::default().clock(),
        );
        log.with_subscriber(|| {
            tracing::warn!(target: "hyper", authorization = "Bearer secret", "request");
            tracing::warn!(target: "elysiactl::weaviate", "ours");
        });
        assert!(captured.text().contains("ours") && !captured.text().contains("secret"));
    }

    #[test]
    fn texts_of_a_server_cannot_add_lines_or_control_characters_to_the_log() {
        let evil = "no\n2026-02-01T10:30:00.000Z ERROR forged\u{1b}[2J\u{9b}H\u{202e}\u{2028}\rend";
        for format in [LogFormat::Text, LogFormat::Json] {
            let captured = crate::cli::output::testing::CapturedOutput::default();
            let log = Log::new(captured.clone(), format, 0, ManualClock::default().clock());
            let error = Error::new(Kind::Failed, evil)
                .with_hint(evil)
                .with_kept(evil);
            for event in [
                Event::Reject {
                    key: evil,
                    reason: evil,
                },
                Event::Warning(evil),
                Event::Note(evil),
                Event::Stage { doing: evil },
            ] {
                log.event(&event);
            }
            log.end(&Ending::of(&error)).unwrap();
            let text = captured.text();
            assert_eq!(text.lines().count(), 6, "{text}");
            let is_bad = |letter: char| letter != '\n' && !is_harmless(letter);
            assert!(!text.contains(is_bad), "{text:?}");
            for spelled in ["\\n", "\\u", "\\r", "\\x"] {
                assert!(!text.contains(spelled), "{text}");
            }
        }
    }

    #[test]
    fn a_log_file_that_cannot_be_opened_is_an_error() {
        let path = Path::new("/nonexistent/run.log");
        let error = Log::open(path, LogFormat::Text, 0, Clock::system())
            .map(|_| ())
            .unwrap_err();
        assert_eq!(
            error.message(),
            "cannot open the log file `/nonexistent/run.log`: no such file or directory"
        );
    }
}
