//! One line of the answer of `status` or `config init`.

use std::time::Duration;

use jiff::Timestamp;
use serde::Serialize;

use crate::count::grouped;
use crate::error::Error;

/// The number of names in a message.
const MOST_NAMED: usize = 3;

/// A fact or a problem. Commands in its texts stand between backticks.
#[derive(Clone, Debug, Serialize)]
pub(crate) struct Finding {
    pub topic: &'static str,
    pub is_problem: bool,
    /// True for what is neither a problem nor good news.
    #[serde(skip)]
    pub is_note: bool,
    pub message: String,
    pub collections: Vec<String>,
    /// Every problem has one.
    pub remedy: Option<String>,
}

impl Finding {
    pub fn fact(topic: &'static str, message: impl Into<String>) -> Self {
        Finding {
            topic,
            is_problem: false,
            is_note: false,
            message: message.into(),
            collections: Vec::new(),
            remedy: None,
        }
    }

    pub fn note(topic: &'static str, message: impl Into<String>) -> Self {
        Finding {
            is_note: true,
            ..Finding::fact(topic, message)
        }
    }

    pub fn problem(
        topic: &'static str,
        message: impl Into<String>,
        remedy: impl Into<String>,
    ) -> Self {
        Finding {
            is_problem: true,
            remedy: Some(remedy.into()),
            ..Finding::fact(topic, message)
        }
    }

    /// `remedy` is for an error without a hint.
    pub fn failure(topic: &'static str, error: &Error, remedy: &str) -> Self {
        Finding::problem(topic, error.to_string(), error.hint().unwrap_or(remedy))
    }

    pub(super) fn about(mut self, collections: &[&str]) -> Self {
        self.collections = collections.iter().map(|it| (*it).to_owned()).collect();
        self
    }
}

/// "A, B, C and 997 more"
pub(super) fn few(names: &[&str]) -> String {
    match names.split_at_checked(MOST_NAMED) {
        Some((first, rest @ [_, ..])) => format!(
            "{} and {} more",
            first.join(", "),
            grouped(rest.len() as u64)
        ),
        _ => names.join(", "),
    }
}

/// The time since then; zero for the future.
pub(super) fn since(time: Timestamp) -> Duration {
    Timestamp::now()
        .duration_since(time)
        .try_into()
        .unwrap_or_default()
}

/// A time in its largest useful unit, such as `26h`.
pub(super) fn roughly(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..120 => format!("{seconds}s"),
        seconds @ 120..7_200 => format!("{}m", seconds / 60),
        seconds @ 7_200..259_200 => format!("{}h", seconds / 3_600),
        seconds => format!("{}d", seconds / 86_400),
    }
}
