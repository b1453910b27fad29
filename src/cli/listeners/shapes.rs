//! The members of the JSON lines, which programs rely on. New members may be added, but none is removed.

use std::time::Duration;

use serde::Serialize;
use serde_json::{Value, json};

use crate::cli::exit::ExitCode;
use crate::cli::listeners::RunState;
use crate::cli::render::causes;
use crate::commands::run::CollectionResult;
use crate::error::Error;

#[derive(Serialize)]
pub(super) struct LineEnvelope<'a, Body> {
    pub(super) schema: u32,
    #[serde(rename = "type")]
    pub(super) kind: &'a str,
    pub(super) time: String,
    pub(super) job: Option<&'a str>,
    #[serde(flatten)]
    pub(super) body: Body,
}

#[derive(Serialize)]
pub(super) struct PlanBody<'a> {
    pub(super) title: &'a str,
    /// The plan as text.
    pub(super) fields: Vec<PlanField<'a>>,
    #[serde(flatten)]
    pub(super) members: &'a serde_json::Map<String, serde_json::Value>,
}

#[derive(Serialize)]
pub(super) struct PlanField<'a> {
    pub(super) name: &'a str,
    pub(super) value: &'a str,
}

#[derive(Serialize)]
pub(crate) struct StatusBody<'a> {
    kind: Option<String>,
    subject: &'a str,
    doing: Option<&'a str>,
    resumed: bool,
    stopping: bool,
    objects_done: u64,
    objects_rejected: u64,
    objects_total: Option<u64>,
    bytes: u64,
    batches: u64,
    percent: Option<u64>,
    objects_per_second: Option<f64>,
    seconds_left_estimate: Option<u64>,
    retries: u64,
    last_error: Option<&'a str>,
    workers: Option<u64>,
    batch_size: Option<u64>,
    memory_bytes: Option<u64>,
}

#[derive(Serialize)]
pub(super) struct RetryBody<'a> {
    pub(super) doing: &'a str,
    pub(super) error: &'a str,
    pub(super) tries: u32,
    pub(super) delay_seconds: f64,
}

#[derive(Serialize)]
pub(super) struct RejectBody<'a> {
    pub(super) key: &'a str,
    pub(super) reason: &'a str,
}

#[derive(Serialize)]
pub(super) struct ErrorBody<'a> {
    exit_code: u8,
    message: &'a str,
    kept: Option<&'a str>,
    hint: Option<&'a str>,
    causes: Vec<String>,
    /// The settings in which a resume differs from its job; empty for other errors.
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    differences: &'a [DifferenceBody],
}

impl<'a> ErrorBody<'a> {
    pub(super) fn of(error: &'a Error, differences: &'a [DifferenceBody]) -> Self {
        ErrorBody {
            exit_code: ExitCode::from(error).0,
            message: error.message(),
            kept: error.kept(),
            hint: error.hint(),
            causes: causes(error),
            differences,
        }
    }
}

/// One collection of the command, in the summary.
pub(super) fn collection_summary(result: &CollectionResult) -> Value {
    json!({
        "collection": result.collection,
        "exit_code": result.exit_code,
        "error": result.error.as_ref().map(|it| ErrorBody::of(it, &[])),
        "archive": result.archive,
        "is_verified": result.is_verified,
        "job": result.job,
    })
}

/// A setting whose value in this run differs from that of the unfinished job, as the JSON output shows it.
#[derive(Serialize)]
pub(super) struct DifferenceBody {
    name: String,
    then: String,
    now: String,
}

impl DifferenceBody {
    pub(super) fn new(name: &str, then: &str, now: &str) -> Self {
        DifferenceBody {
            name: name.to_owned(),
            then: then.to_owned(),
            now: now.to_owned(),
        }
    }
}

#[derive(Serialize)]
pub(super) struct SummaryBody<'a> {
    pub(super) exit_code: u8,
    pub(super) meaning: &'a str,
    pub(super) can_be_resumed: bool,
    pub(super) error: Option<&'a ErrorBody<'a>>,
    pub(super) archives: &'a [String],
    pub(super) rejects_files: &'a [String],
    pub(super) report_files: &'a [String],
    pub(super) run: Option<&'a str>,
    pub(super) collections: &'a [Value],
    pub(super) jobs: &'a [JobReport],
    pub(super) objects_rejected: u64,
    pub(super) warnings: &'a [String],
    pub(super) seconds: f64,
}

/// One job of the run, in the summary. `exit_code` is null if the job is not finished.
#[derive(Serialize)]
pub(super) struct JobReport {
    job: Option<String>,
    kind: Option<String>,
    subject: String,
    exit_code: Option<u8>,
    resumed: bool,
    objects_done: u64,
    objects_rejected: u64,
    objects_total: Option<u64>,
    bytes: u64,
    batches: u64,
    notes: Vec<String>,
}

impl JobReport {
    pub(super) fn of(run: &RunState) -> Self {
        let summary = run.summary.as_ref();
        JobReport {
            job: run.job.as_ref().map(|job| job.as_str().to_owned()),
            kind: run.kind.map(|kind| kind.to_string()),
            subject: run.subject.clone(),
            exit_code: summary.map(|summary| summary.verdict.exit_code()),
            resumed: run.is_resumed,
            objects_done: run.done(),
            objects_rejected: run.tally.rejected,
            objects_total: run.total,
            bytes: run.tally.bytes,
            batches: run.tally.batches,
            notes: summary
                .map(|summary| summary.notes.clone())
                .unwrap_or_default(),
        }
    }
}

pub(crate) fn build_status_body(run: &RunState, now: Duration) -> StatusBody<'_> {
    StatusBody {
        kind: run.kind.map(|kind| kind.to_string()),
        subject: &run.subject,
        doing: run.doing.as_deref(),
        resumed: run.is_resumed,
        stopping: run.is_stopping,
        objects_done: run.done(),
        objects_rejected: run.tally.rejected,
        objects_total: run.total,
        bytes: run.tally.bytes,
        batches: run.tally.batches,
        percent: run.percent(),
        objects_per_second: run.rate(now).map(round_to_tenths),
        seconds_left_estimate: run.left(now).map(|left| left.as_secs()),
        retries: run.retries,
        last_error: run.last_error.as_deref(),
        workers: run.load.map(|load| load.workers),
        batch_size: run.load.map(|load| load.batch_size),
        memory_bytes: run.load.and_then(|load| load.memory_bytes),
    }
}

fn round_to_tenths(value: f64) -> f64 {
    (value * 10.0).round() / 10.0
}

pub(super) fn seconds(time: Duration) -> f64 {
    time.as_millis() as f64 / 1000.0
}
