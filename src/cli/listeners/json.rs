//! JSON lines for programs, one object per line, schema 1. New members may be added, but none is removed.
//!
//! Every line has `schema`, `type`, `time` and `job`; `docs/json.schema.json` describes all types. There is at most one
//! `status` per second. `reject` is written for the first ten objects; `rejects.jsonl` has all. The last line is always
//! `summary` with `exit_code`.

use std::time::Duration;

use serde::Serialize;
use serde_json::Value;

use crate::cli::listeners::shapes::{
    DifferenceBody, ErrorBody, JobReport, LineEnvelope, PlanBody, PlanField, RejectBody, RetryBody,
    SummaryBody, build_status_body, collection_summary, seconds,
};
use crate::cli::listeners::{Ending, Listener, RunState, SHOWN_REJECTS, Slots};
use crate::cli::output::{Clock, Out};
use crate::commands::run::CollectionResult;
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Notice, Plan, Reporter};
use crate::job::JobId;
use crate::sync::Mutex;

/// The version of the line format.
const LINE_FORMAT_VERSION: u32 = 1;
/// The minimum time between two `status` lines.
const MIN_STATUS_INTERVAL: Duration = Duration::from_secs(1);
/// The maximum number of warnings in the summary.
const MAX_WARNINGS_IN_SUMMARY: usize = 100;

/// A listener that writes JSON lines.
pub struct JsonLines {
    out: Out,
    clock: Clock,
    progress: Mutex<JsonOutputState>,
}

#[derive(Default)]
struct JsonOutputState {
    runs: Slots<RunState>,
    last_status: Option<Duration>,
    run: Option<JobId>,
    collections: Vec<Value>,
    jobs: Vec<JobReport>,
    rejects: u64,
    warnings: Vec<String>,
    differences: Vec<DifferenceBody>,
}

impl JsonLines {
    /// Writes to `out`. Nothing else should write there.
    pub fn new(out: Out, clock: Clock) -> Self {
        JsonLines {
            out,
            clock,
            progress: Mutex::default(),
        }
    }

    fn write(&self, kind: &str, run: &RunState, body: impl Serialize) -> Result<()> {
        self.write_for_job(kind, run.job.as_ref().map(|job| job.as_str()), body)
    }

    fn write_for_job(&self, kind: &str, job: Option<&str>, body: impl Serialize) -> Result<()> {
        self.out
            .data(&format_json_line(&self.clock, kind, job, body)?)
    }

    /// Writes one line of data of this type.
    pub fn data(&self, kind: &str, mut members: serde_json::Map<String, Value>) -> Result<()> {
        // If a row is about a job, `job` is that one; a line must not have the same key twice.
        let progress = self.progress.lock();
        let job = members.remove("job");
        let job = match &job {
            Some(job) => job.as_str(),
            None => progress.runs.current().job.as_ref().map(|job| job.as_str()),
        };
        self.write_for_job(kind, job, members)
    }

    fn write_plan_line(&self, run: &RunState, plan: &Plan) -> Result<()> {
        let fields = plan
            .fields
            .iter()
            .map(|(name, value)| PlanField {
                name,
                value: plan.unabridged(name).unwrap_or(value),
            })
            .collect();
        self.write(
            "plan",
            run,
            PlanBody {
                title: &plan.title,
                fields,
                members: &plan.members,
            },
        )
    }

    fn write_status_if_due(&self, progress: &mut JsonOutputState, now: Duration) -> Result<()> {
        let is_due = progress
            .last_status
            .is_none_or(|last| now.saturating_sub(last) >= MIN_STATUS_INTERVAL);
        if !is_due || self.out.has_large_backlog() {
            return Ok(());
        }
        progress.last_status = Some(now);
        let run = progress.runs.current();
        self.write("status", run, build_status_body(run, now))
    }

    fn write_event(
        &self,
        event: &Event<'_>,
        progress: &mut JsonOutputState,
        now: Duration,
    ) -> Result<()> {
        let run = progress.runs.current();
        match event {
            Event::Planned(plan) => self.write_plan_line(run, plan),
            Event::Retry {
                doing,
                error,
                tries,
                delay,
            } => self.write(
                "retry",
                run,
                RetryBody {
                    doing,
                    error: error.message(),
                    tries: *tries,
                    delay_seconds: seconds(*delay),
                },
            ),
            Event::Reject { key, reason } if run.rejects <= SHOWN_REJECTS => {
                self.write("reject", run, RejectBody { key, reason })
            }
            Event::Started { .. }
            | Event::Stage { .. }
            | Event::Committed { .. }
            | Event::Compared { .. }
            | Event::Stopping => self.write_status_if_due(progress, now),
            _ => Ok(()),
        }
    }
}

fn format_json_line(
    clock: &Clock,
    kind: &str,
    job: Option<&str>,
    body: impl Serialize,
) -> Result<String> {
    let failed = |cause| Error::new(Kind::Failed, "cannot write JSON output").with_cause(cause);
    let body = serde_json::to_value(body).map_err(failed)?;
    let line = LineEnvelope {
        schema: LINE_FORMAT_VERSION,
        kind,
        time: clock.time().to_string(),
        job,
        body,
    };
    serde_json::to_string(&line).map_err(failed)
}

/// The JSON `status` line with the progress of a run.
pub(super) fn status_line(run: &RunState, clock: &Clock) -> Result<String> {
    let job = run.job.as_ref().map(|job| job.as_str());
    format_json_line(
        clock,
        "status",
        job,
        build_status_body(run, clock.elapsed()),
    )
}

impl JsonOutputState {
    fn update(&mut self, event: &Event<'_>, now: Duration) {
        let run = self.runs.of(event);
        // A task starts its partitioned job once for each step, and only the last one has an end.
        if matches!(event, Event::Started { job, .. } if run.job.as_ref().is_some_and(|it| it != *job || run.summary.is_some()))
        {
            self.jobs.push(JobReport::of(run));
        }
        run.update(event, now);
        match event {
            Event::Reject { .. } => self.rejects += 1,
            Event::Warning(text) if self.warnings.len() < MAX_WARNINGS_IN_SUMMARY => {
                self.warnings.push((*text).to_owned())
            }
            Event::Differences(differences) => {
                self.differences = differences
                    .iter()
                    .map(|(name, then, now)| DifferenceBody::new(name, then, now))
                    .collect()
            }
            _ => {}
        }
    }

    fn add_remaining_job_reports(&mut self) {
        let started = self.runs.all().iter().filter(|run| run.job.is_some());
        self.jobs.extend(started.map(JobReport::of));
    }
}

impl Reporter for JsonLines {
    fn notice(&self, notice: Notice<'_>) {
        let now = self.clock.elapsed();
        let mut progress = self.progress.lock();
        let run = progress.runs.current_mut();
        if run.job.is_some() && run.summary.is_none() {
            run.apply_notice(notice, now);
            if matches!(
                notice,
                Notice::Activity(_) | Notice::Counted(..) | Notice::Gathered(_)
            ) {
                let _ = self.write_status_if_due(&mut progress, now);
            }
        }
    }

    fn event(&self, event: &Event<'_>) {
        let now = self.clock.elapsed();
        let mut progress = self.progress.lock();
        progress.update(event, now);
        // A reporter cannot fail. If the output is broken, `end` returns the error.
        let _ = self.write_event(event, &mut progress, now);
    }
}

impl Listener for JsonLines {
    fn results(&self, run: Option<&JobId>, results: &[CollectionResult]) {
        let mut progress = self.progress.lock();
        progress.run = run.cloned().or(progress.run.take());
        progress
            .collections
            .extend(results.iter().map(collection_summary));
    }

    fn end(&self, ending: &Ending<'_>) -> Result<()> {
        let mut progress = self.progress.lock();
        progress.add_remaining_job_reports();
        let error = ending
            .error
            .map(|error| ErrorBody::of(error, &progress.differences));
        if let Some(body) = &error {
            self.write("error", progress.runs.current(), body)?;
        }
        let body = SummaryBody {
            exit_code: ending.code.0,
            meaning: ending.code.meaning(),
            can_be_resumed: ending.code.can_be_resumed(),
            error: error.as_ref(),
            archives: ending.archives,
            rejects_files: ending.rejects,
            report_files: ending.reports,
            run: progress.run.as_ref().map(JobId::as_str),
            collections: &progress.collections,
            jobs: &progress.jobs,
            objects_rejected: progress.rejects,
            warnings: &progress.warnings,
            seconds: seconds(self.clock.elapsed()),
        };
        self.write("summary", progress.runs.current(), body)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::cli::exit::ExitCode;
    use crate::cli::listeners::testing::*;
    use crate::cli::output::testing::{CapturedOutput, ManualClock, failing};

    fn machine() -> (JsonLines, CapturedOutput, ManualClock) {
        let captured = CapturedOutput::default();
        let hands = ManualClock::default();
        (
            JsonLines::new(captured.out(), hands.clock()),
            captured,
            hands,
        )
    }

    fn lines(captured: &CapturedOutput) -> Vec<Value> {
        captured
            .text()
            .lines()
            .map(|line| serde_json::from_str(line).unwrap())
            .collect()
    }

    fn types(captured: &CapturedOutput) -> Vec<String> {
        lines(captured)
            .iter()
            .map(|line| line["type"].as_str().unwrap().to_owned())
            .collect()
    }

    #[test]
    fn every_line_has_the_common_members_and_the_plan_comes_before_the_job() {
        let (machine, captured, hands) = machine();
        let mut plan = Plan::new("back up `Article`");
        plan.number("objects", 120_000);
        machine.event(&Event::Planned(&plan));
        start(&machine, Some(120_000), 41_300);
        hands.forward(Duration::from_secs(10));
        commit(&machine, 60_000);
        let head = r#"{"schema":1,"type":"plan","time":"2026-02-01T10:30:00Z","job":null,"#;
        assert!(captured.text().starts_with(head), "{}", captured.text());
        let lines = lines(&captured);
        assert_eq!(types(&captured), ["plan", "status", "status"]);
        assert_eq!(
            lines[0],
            json!({"schema": 1, "type": "plan", "time": "2026-02-01T10:30:00Z", "job": null,
                   "title": "back up `Article`", "fields": [{"name": "objects", "value": "120,000"}], "objects": 120_000})
        );
        assert_eq!(
            (&lines[1]["objects_done"], &lines[1]["objects_per_second"]),
            (&json!(41_300), &json!(null))
        );
        assert_eq!(
            lines[2],
            json!({"schema": 1, "type": "status", "time": "2026-02-01T10:30:10Z", "job": "7f3c9a1b",
                   "kind": "backup", "subject": "Article", "doing": null, "resumed": true, "stopping": false,
                   "objects_done": 60_000, "objects_rejected": 0, "objects_total": 120_000, "bytes": 600_000_000,
                   "batches": 600, "percent": 50, "objects_per_second": 1870.0, "seconds_left_estimate": 33,
                   "retries": 0, "last_error": null, "workers": null, "batch_size": null, "memory_bytes": null})
        );
    }

    #[test]
    fn progress_is_printed_at_most_once_a_second() {
        let (machine, captured, hands) = machine();
        start(&machine, Some(1_000_000), 0);
        machine.event(&Event::Stage {
            doing: "create the collection",
        });
        for step in 1..=500 {
            hands.forward(Duration::from_millis(10));
            commit(&machine, step * 100);
        }
        assert_eq!(types(&captured), ["status"; 6]);
    }

    #[test]
    fn retries_and_the_first_ten_rejects_have_their_own_lines() {
        let (machine, captured, _) = machine();
        start(&machine, None, 0);
        retry(&machine);
        reject(&machine, 1_000);
        let lines = lines(&captured);
        assert_eq!(lines.len(), 12);
        assert_eq!(
            (
                &lines[1]["doing"],
                &lines[1]["error"],
                &lines[1]["tries"],
                &lines[1]["delay_seconds"]
            ),
            (
                &json!("read a page"),
                &json!("cannot reach Weaviate: connection refused"),
                &json!(2),
                &json!(2.0)
            )
        );
        assert_eq!(
            (&lines[11]["type"], &lines[11]["key"]),
            (&json!("reject"), &json!("id-9"))
        );
    }

    #[test]
    fn a_run_that_fails_before_its_job_still_ends_with_a_summary() {
        let (machine, captured, _) = machine();
        let cause = Error::new(Kind::Failed, "connection refused");
        let error = Error::new(Kind::Exhausted, "cannot reach Weaviate")
            .with_hint("start it")
            .with_cause(cause);
        machine.end(&Ending::of(&error)).unwrap();
        let lines = lines(&captured);
        assert_eq!(
            lines[0],
            json!({"schema": 1, "type": "error", "time": "2026-02-01T10:30:00Z", "job": null, "exit_code": 5,
                   "message": "cannot reach Weaviate", "kept": null, "hint": "start it",
                   "causes": ["connection refused"]})
        );
        assert_eq!(
            lines[1],
            json!({"schema": 1, "type": "summary", "time": "2026-02-01T10:30:00Z", "job": null, "exit_code": 5,
                   "meaning": "server unreachable or retries exhausted, can be resumed", "can_be_resumed": true,
                   "error": {"exit_code": 5, "message": "cannot reach Weaviate", "kept": null, "hint": "start it",
                             "causes": ["connection refused"]},
                   "archives": [], "rejects_files": [], "report_files": [], "run": null, "collections": [],
                   "jobs": [], "objects_rejected": 0, "warnings": [], "seconds": 0.0})
        );
    }

    #[test]
    fn the_summary_has_all_jobs_archives_and_warnings() {
        let (machine, captured, hands) = machine();
        machine.event(&Event::Warning("careful"));
        start(&machine, Some(100), 0);
        hands.forward(Duration::from_millis(2_500));
        finish(&machine, 3, 100);
        start(&machine, Some(200), 0);
        commit(&machine, 100);
        let archives = ["./backups/A.json".to_owned()];
        machine
            .end(&Ending {
                code: ExitCode::INTERRUPTED,
                error: None,
                archives: &archives,
                rejects: &[],
                reports: &[],
            })
            .unwrap();
        let summary = lines(&captured).pop().unwrap();
        assert_eq!(summary["type"], "summary");
        assert_eq!(summary["exit_code"], 4);
        assert_eq!(summary["archives"], json!(["./backups/A.json"]));
        assert_eq!(summary["warnings"], json!(["careful"]));
        assert_eq!(summary["jobs"][0]["exit_code"], 3);
        assert_eq!(
            (
                &summary["jobs"][1]["exit_code"],
                &summary["jobs"][1]["objects_done"]
            ),
            (&json!(null), &json!(100))
        );
        assert_eq!(summary["seconds"], 2.5);
    }

    #[test]
    fn a_full_disk_is_a_failure_and_a_closed_pipe_is_not() {
        let ending = Ending::with_code(ExitCode::DONE, &[]);
        let to = |kind| JsonLines::new(failing(kind), ManualClock::default().clock());
        assert!(to(std::io::ErrorKind::BrokenPipe).end(&ending).is_ok());
        assert!(to(std::io::ErrorKind::StorageFull).end(&ending).is_err());
    }
}
