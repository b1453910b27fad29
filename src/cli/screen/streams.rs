//! The output settings, and the streams of the process.

use std::io::IsTerminal;
use std::path::PathBuf;

use indicatif::ProgressDrawTarget;

use super::Screen;
use crate::cli::listeners::LogFormat;
use crate::cli::output::{Clock, ColorChoice, Out, Paint};
use crate::cli::render::clean;
use crate::event::{Event, Reporter as _};

/// The output settings from the flags.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Settings {
    /// `--json`: JSON lines on stdout.
    pub json: bool,
    /// `--quiet`: nothing on stderr if the run ends with 0.
    pub quiet: bool,
    /// The number of `-v`.
    pub verbosity: u8,
    /// `--color`.
    pub color: ColorChoice,
    /// `--log-file`.
    pub log_file: Option<PathBuf>,
    /// `--log-format`.
    pub log_format: LogFormat,
    /// `--dry-run`: the plan is the result of the run.
    pub prints_plan: bool,
}

/// The streams of a run.
pub struct Streams {
    /// The stream for data.
    pub stdout: Out,
    /// The stream for human text.
    pub stderr: Out,
    /// Where the progress bar is drawn, if stderr is a terminal that supports it.
    pub terminal: Option<ProgressDrawTarget>,
    /// True if the terminal of stderr can show Unicode.
    pub is_unicode: bool,
    /// The clock.
    pub clock: Clock,
}

impl Streams {
    /// The streams of this process. Colours depend on `color`, `NO_COLOR` and the terminals.
    pub fn of_process(color: ColorChoice) -> Self {
        let is_set = |name: &str| std::env::var_os(name).is_some_and(|value| !value.is_empty());
        let is_dumb = std::env::var_os("TERM").is_some_and(|term| term == "dumb");
        let paint = |is_terminal| Paint::decide(color, is_set("NO_COLOR"), is_terminal && !is_dumb);
        let draws = std::io::stderr().is_terminal() && !is_dumb;
        // The first of them that is set counts, as in the C library.
        let locale = ["LC_ALL", "LC_CTYPE", "LANG"]
            .into_iter()
            .find(|name| is_set(name))
            .and_then(std::env::var_os);
        Streams {
            stdout: Out::stdout(paint(std::io::stdout().is_terminal())),
            stderr: Out::stderr(paint(std::io::stderr().is_terminal())),
            terminal: draws.then(super::canvas::stderr_draw_target),
            is_unicode: locale.is_some_and(|locale| is_utf8(&locale.to_string_lossy())),
            clock: Clock::system(),
        }
    }
}

fn is_utf8(locale: &str) -> bool {
    let locale = locale.to_ascii_lowercase();
    locale.ends_with("utf-8") || locale.ends_with("utf8")
}

impl Screen {
    /// Sends a note to the listeners.
    pub(crate) fn note(&self, text: &str) {
        self.event(&Event::Note(text));
    }

    /// Sends a warning to the listeners. With `--quiet`, people see it only if the command fails.
    pub(crate) fn warn(&self, text: &str) {
        self.event(&Event::Warning(text));
    }

    /// Prints a warning that `--quiet` does not hide, because the command has had to guess what the user means.
    pub(crate) fn warn_despite_quiet(&self, text: &str) {
        if !self.settings.quiet {
            return self.warn(text);
        }
        let label = self.stderr.paint().doubtful("warning:");
        self.stderr.line(&format!("{label} {}", clean(text)));
        self.send_to_machine_listeners(&Event::Warning(text));
    }
}
