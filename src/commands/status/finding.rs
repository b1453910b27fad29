//! The findings that make up the answer of `status` and `config init`.
//!
//! A finding is a good fact, a neutral note or a problem, and every problem has a remedy. This module also shortens the
//! lists of names and the durations in their messages. `cli` prints the findings as text or JSON.

use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use crate::count::grouped;
use crate::error::Error;
use crate::printed::PrintedCommand;

/// The greatest number of names that a message lists before it says "and N more".
const MAX_LISTED_NAMES: usize = 3;

/// One result of `status` or `config init`: a good fact, a neutral note, or a problem with its remedy. Commands in its
/// texts are enclosed in backticks.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Finding {
    /// The area that the finding is about, such as `server`, `backups` or `jobs`.
    pub topic: &'static str,
    /// True if the finding reports something that the user must fix.
    pub is_problem: bool,
    /// True if the finding is only information: neither a problem nor good news.
    #[serde(skip)]
    pub is_note: bool,
    /// True for a note that is shown however many other findings its topic has.
    #[serde(skip)]
    pub is_always_shown: bool,
    /// True if the remedy ends a job, and so fails if it is run again. The screen shows such a remedy only once.
    #[serde(skip)]
    pub ends_job: bool,
    /// True if the remedy is for a later occasion, and so is no fix for this finding.
    #[serde(skip)]
    pub is_remedy_for_later: bool,
    /// True for a loss whose repair has no command, so that no remedy of another loss may lead to a backup.
    #[serde(skip)]
    pub postpones_backups: bool,
    pub message: String,
    /// The names of the collections or aliases that the finding is about.
    pub collections: Vec<String>,
    /// What the user should do about the finding, usually a command. Every problem has a remedy, and other findings may
    /// have one.
    pub remedy: Option<String>,
    /// An alternative to a `remedy` that ends with a backup, worded without the backup command. It replaces `remedy` if
    /// a later finding shows that command.
    #[serde(skip)]
    pub remedy_without_backup: Option<String>,
}

impl Finding {
    /// Creates a finding that reports good news, which is printed as "ok".
    pub fn good_news(topic: &'static str, message: impl Into<String>) -> Self {
        Finding {
            topic,
            is_problem: false,
            is_note: false,
            is_always_shown: false,
            ends_job: false,
            is_remedy_for_later: false,
            postpones_backups: false,
            message: message.into(),
            collections: Vec::new(),
            remedy: None,
            remedy_without_backup: None,
        }
    }

    /// Creates a finding that is only information: neither a problem nor good news.
    pub fn neutral_note(topic: &'static str, message: impl Into<String>) -> Self {
        Finding {
            is_note: true,
            ..Finding::good_news(topic, message)
        }
    }

    /// Creates a finding that reports a problem, with the remedy that the user should apply.
    pub fn problem(
        topic: &'static str,
        message: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        Finding {
            is_problem: true,
            remedy: Some(remedy.into()),
            ..Finding::good_news(topic, message)
        }
    }

    /// Creates a problem that `command` solves by ending a job or a run. One job may cause several such problems.
    pub(super) fn problem_of_job(
        topic: &'static str,
        message: String,
        command: &PrintedCommand,
    ) -> Self {
        Finding {
            ends_job: true,
            ..Finding::problem(topic, message, format!("`{command}`"))
        }
    }

    /// Creates a problem from an error. Its remedy is the error's hint, or `remedy` if the error has none.
    pub fn problem_from_error(topic: &'static str, error: &Error, remedy: &str) -> Self {
        Finding::problem(topic, error.to_string(), error.hint().unwrap_or(remedy))
    }

    /// What kind of finding this is: `ok`, `note` or `problem`.
    pub fn level(&self) -> &'static str {
        if self.is_problem {
            "problem"
        } else if self.is_note {
            "note"
        } else {
            "ok"
        }
    }

    /// Sets the remedy of a finding that is no problem.
    pub(super) fn with_remedy(mut self, remedy: impl Into<String>) -> Self {
        self.remedy = Some(remedy.into());
        self
    }

    /// Ends the remedy with the `explanation` of one of its commands, if there is one.
    pub(super) fn with_explanation(mut self, explanation: Option<String>) -> Self {
        if let (Some(remedy), Some(explanation)) = (&mut self.remedy, explanation) {
            *remedy += &format!("; {explanation}");
        }
        self
    }

    /// Makes a note appear however many other findings its topic has.
    pub(super) fn always_shown(mut self) -> Self {
        self.is_always_shown = true;
        self
    }

    /// Sets the names of the collections that the finding is about.
    pub(super) fn with_collections(mut self, collections: &[&str]) -> Self {
        self.collections = collections.iter().map(|it| (*it).to_owned()).collect();
        self
    }
}

/// Joins names for a message, and shortens a long list to the first few: "A, B, C and 997 more".
pub(super) fn join_first_few_names(names: &[&str]) -> String {
    match names.split_at_checked(MAX_LISTED_NAMES) {
        Some((first, rest @ [_, ..])) => format!(
            "{} and {} more",
            first.join(", "),
            grouped(rest.len() as u64)
        ),
        _ => names.join(", "),
    }
}

/// The time that has passed since `time`, or zero if `time` is in the future.
pub(super) fn time_since(time: Timestamp) -> Duration {
    Timestamp::now()
        .duration_since(time)
        .try_into()
        .unwrap_or_default()
}

/// Formats a duration for a message, rounded down to its largest useful unit, such as `90s`, `26h` or `4d`.
pub(super) fn format_rough_duration(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..120 => format!("{seconds}s"),
        seconds @ 120..7_200 => format!("{}m", seconds / 60),
        seconds @ 7_200..259_200 => format!("{}h", seconds / 3_600),
        seconds => format!("{}d", seconds / 86_400),
    }
}
