//! `state.json`: a small summary of a job that can be read without opening the journal, and is replaced atomically.
//!
//! Its commit number is written after the commit that it names. So it reveals a journal that has lost commits.

use std::collections::BTreeMap;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::{Reached, StoreKind, reached, stamp};
use crate::error::{Error, Kind, Result};
use crate::job::{JobId, JobKind, Spec, Tally};
use crate::journal::store::record::other_version_error;

const VERSION: u8 = 1;
/// A larger count is damage: no job reaches it, and sums of such counts could overflow.
const MAX_COUNT: u64 = 1 << 48;

/// The content of a job's `state.json`: a summary of the job that can be read without opening its journal.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct State {
    version: u8,
    /// The id of the job.
    pub job: JobId,
    /// What the job was asked to do.
    pub spec: Spec,
    /// The storage format of the job's journal.
    pub store: StoreKind,
    /// The job's current phase, as text for the user.
    pub stage: String,
    /// True if the job is finished; otherwise it can be resumed.
    pub is_done: bool,
    /// The exit code of a finished job.
    pub exit_code: Option<u8>,
    /// The counts of the objects, bytes and batches that the job has committed.
    pub tally: Tally,
    /// The number of the last durable commit when this file was written.
    pub commit_number: u64,
    /// When the job was created, RFC 3339.
    pub started: String,
    /// When this file was written, RFC 3339; set by `JobFolder::write_state`.
    pub updated: String,
    /// The shard names of the job's collection, which distinguish it from another collection with the same name.
    pub incarnation: Option<Vec<String>>,
    /// The total number of objects, if known.
    pub total: Option<u64>,
    /// When and why the last attempt stopped early.
    pub stopped: Option<Stopped>,
    /// The archives that the job reads or writes.
    pub archives: Vec<String>,
    /// The number of retries in all attempts.
    pub retries: u64,
    /// The number of batches that were written again after an interruption.
    pub repeats: u64,
    /// The host of the last attempt, if known.
    pub host: Option<String>,
    /// The process id of the last attempt.
    pub pid: u32,
    /// The address of the server for display, without secrets.
    pub address: Option<String>,
    /// The connection settings; `None` for jobs of earlier releases.
    #[serde(default)]
    pub reached: Option<Reached>,
    /// The connection settings of a copy's source.
    #[serde(default)]
    pub source_reached: Option<Reached>,
    /// The notes and flags that the verbs have stored, by name; see [`Note`](super::Note).
    pub(super) extra: BTreeMap<String, String>,
}

/// Why an attempt stopped before the end of its job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stopped {
    /// When the attempt stopped, in RFC 3339.
    pub at: String,
    /// The exit code of the attempt.
    pub exit_code: u8,
    /// The error message of the attempt.
    pub message: String,
}

impl Stopped {
    /// Describes an attempt that stops now with this error.
    pub fn now(error: &Error) -> Self {
        Stopped {
            at: stamp::now_as_rfc3339(),
            exit_code: error.kind().exit_code(),
            message: error.message().to_owned(),
        }
    }
}

impl State {
    /// The value of [`State::stage`] during the objects pass.
    pub(crate) const MOVING_OBJECTS: &str = "moving objects";
    pub(crate) const MOVING_REFERENCES: &str = "moving references";

    /// The state of a new job.
    pub fn new(job: JobId, spec: Spec, store: StoreKind) -> Self {
        State {
            version: VERSION,
            job,
            spec,
            store,
            stage: "planned".into(),
            is_done: false,
            exit_code: None,
            tally: Tally::default(),
            commit_number: 0,
            started: stamp::now_as_rfc3339(),
            updated: stamp::now_as_rfc3339(),
            incarnation: None,
            total: None,
            stopped: None,
            archives: Vec::new(),
            retries: 0,
            repeats: 0,
            host: stamp::host_name(),
            pid: std::process::id(),
            address: None,
            reached: None,
            source_reached: None,
            extra: BTreeMap::new(),
        }
    }

    /// The name of the job's collection.
    pub fn collection(&self) -> &str {
        let identity = &self.spec.identity;
        match identity.kind {
            JobKind::Backup | JobKind::Clear => &identity.source,
            JobKind::Restore | JobKind::Copy => &identity.target,
        }
    }

    /// The exit code of the finished job, or of the last attempt that stopped early.
    pub fn last_exit_code(&self) -> Option<u8> {
        let stopped = self.stopped.as_ref().map(|stopped| stopped.exit_code);
        self.exit_code.or(stopped)
    }

    /// When the job was created.
    pub fn started_at(&self) -> Result<Timestamp> {
        self.started.parse().map_err(|cause: jiff::Error| {
            Error::new(
                Kind::Failed,
                format!("job {} has no start time: `{}`", self.job, self.started),
            )
            .with_cause(cause)
        })
    }

    pub(super) fn parse(bytes: &[u8], of: &JobId) -> Result<State> {
        check_version(bytes, "state.json")?;
        check_connection_settings_version(bytes)?;
        let state: State = serde_json::from_slice(bytes).map_err(damaged_file_error)?;
        let counts = [
            state.tally.accepted,
            state.tally.rejected,
            state.retries,
            state.repeats,
        ];
        if counts.iter().any(|it| *it > MAX_COUNT) {
            let cause = serde::de::Error::custom("a count is too large");
            return Err(damaged_file_error(cause));
        }
        if state.job == *of {
            Ok(state)
        } else {
            Err(Error::new(
                Kind::JournalDamaged,
                format!("`state.json` of job {of} is of job {}", state.job),
            ))
        }
    }

    pub(super) fn to_json(&self) -> Result<Vec<u8>> {
        to_json(self)
    }
}

/// Refuses a file of another version before its fields are parsed.
pub(super) fn check_version(bytes: &[u8], name: &str) -> Result<()> {
    #[derive(Deserialize)]
    struct Versioned {
        version: u64,
    }
    let versioned: Versioned = serde_json::from_slice(bytes).map_err(damaged_file_error)?;
    if versioned.version == u64::from(VERSION) {
        Ok(())
    } else {
        Err(other_version_error(
            &format!("files `{name}`"),
            versioned.version,
            VERSION,
        ))
    }
}

fn check_connection_settings_version(bytes: &[u8]) -> Result<()> {
    #[derive(Deserialize)]
    struct Outer {
        reached: Option<Inner>,
        source_reached: Option<Inner>,
    }
    #[derive(Deserialize)]
    struct Inner {
        version: u64,
    }
    let outer: Outer = serde_json::from_slice(bytes).map_err(damaged_file_error)?;
    let mut all = outer.reached.iter().chain(&outer.source_reached);
    all.try_for_each(|inner| reached::check_version(inner.version))
}

fn damaged_file_error(cause: serde_json::Error) -> Error {
    Error::new(Kind::JournalDamaged, "the file is damaged").with_cause(cause)
}

pub(super) fn to_json<T: Serialize>(value: &T) -> Result<Vec<u8>> {
    let mut text = serde_json::to_vec_pretty(value)
        .map_err(|cause| Error::new(Kind::Failed, "cannot encode a file").with_cause(cause))?;
    text.push(b'\n');
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state() -> serde_json::Value {
        let text = include_str!("state_of_earlier_build.json");
        serde_json::from_str(text).unwrap()
    }

    fn parse(state: &serde_json::Value) -> Result<State> {
        let job: JobId = serde_json::from_value(state["job"].clone()).unwrap();
        State::parse(state.to_string().as_bytes(), &job)
    }

    #[test]
    fn a_state_of_an_earlier_release_has_no_connection() {
        assert_eq!(parse(&state()).unwrap().reached, None);
    }

    #[test]
    fn a_count_that_no_job_reaches_is_damage() {
        for member in ["/tally/accepted", "/tally/rejected", "/retries", "/repeats"] {
            let mut state = state();
            *state.pointer_mut(member).unwrap() = u64::MAX.into();
            assert_eq!(parse(&state).unwrap_err().kind(), Kind::JournalDamaged);
        }
    }

    #[test]
    fn a_connection_can_be_read_back_and_another_version_is_refused() {
        let mut state = state();
        let reached = Reached::at("http://a:1", "flag --url");
        state["reached"] = serde_json::to_value(&reached).unwrap();
        assert_eq!(parse(&state).unwrap().reached, Some(reached));
        state["reached"] = serde_json::json!({"version": 2, "other": true});
        let error = parse(&state).unwrap_err();
        assert_eq!(error.kind(), Kind::Incompatible);
        assert_eq!(
            error.message(),
            "connections of jobs have version 2; this program reads version 1"
        );
    }
}
