//! Describes the history of a job in words. All views use this module, so that they say the same.

use std::time::Duration;

use jiff::Timestamp;

use crate::cli::exit::ExitCode;
use crate::cli::listeners::to_ing_form;
use crate::cli::numbers;
use crate::cli::render::clean;
use crate::count::{counted, retries};
use crate::event::Plan;
use crate::job::{JobKind, Verdict};
use crate::journal::history::{AttemptEnd, History};

/// A stage is listed if it has taken this many milliseconds, or a hundredth of the job.
const NOTABLE_STAGE_MILLIS: i64 = 1_000;

pub fn duration_text(millis: i64) -> String {
    numbers::duration(Duration::from_millis(millis.max(0).unsigned_abs()))
}

pub fn timestamp_text(millis: i64) -> String {
    Timestamp::from_millisecond(millis).map_or_else(|_| "-".to_owned(), numbers::format_utc_time)
}

pub fn attempt_end_text(ending: Option<&AttemptEnd>) -> String {
    let Some(ending) = ending else {
        return "killed, or the machine stopped".to_owned();
    };
    let code = ExitCode(ending.exit_code);
    format!(
        "exit code {code}: {}",
        clean(ending.error.as_deref().unwrap_or(code.meaning()))
    )
}

pub fn verification_result_text(history: &History) -> &'static str {
    match history.final_verify_verdict() {
        Some(Verdict::Complete) => "verified, no differences",
        Some(Verdict::Incomplete) => "not everything could be compared",
        Some(Verdict::Different) => "differences found",
        None => "none",
    }
}

/// The names and times of the notable stages.
pub fn notable_stage_durations(history: &History) -> Vec<[String; 2]> {
    let least = NOTABLE_STAGE_MILLIS
        .min(history.running_time_millis() / 100)
        .max(1);
    let notable = history
        .millis_by_stage()
        .into_iter()
        .filter(|(_, millis)| *millis >= least);
    notable
        .map(|(name, millis)| [to_ing_form(&clean(&name)), duration_text(millis)])
        .collect()
}

/// The remarks for the summary line of a job, such as "3 attempts", "1 outage", "10 retries" and "verified".
///
/// A comparison excuses the objects that its job has reported, so a target is "verified" only if the job is complete.
/// For a backup, the word is the mark of its archive.
pub fn summary_line_remarks(history: &History, kind: Option<JobKind>) -> Vec<String> {
    let ending = history.runs.last().and_then(|it| it.ending.as_ref());
    let is_verified = history.final_verify_verdict() == Some(Verdict::Complete)
        && (kind == Some(JobKind::Backup) || ending.is_some_and(|it| it.exit_code == 0));
    let attempts = history.attempt_count();
    let outages = history.outages().count() as u64;
    let all = [
        (attempts > 1).then(|| counted(attempts, "attempt")),
        (outages > 0).then(|| counted(outages, "outage")),
        (history.retry_count() > 0).then(|| retries(history.retry_count())),
        is_verified.then(|| "verified".to_owned()),
    ];
    all.into_iter().flatten().collect()
}

/// Adds the attempts, outages and stages to the description of their job.
pub fn add_history_fields(plan: &mut Plan, history: &History, is_running: bool) {
    for (name, value) in history.json_members_for_report(is_running) {
        plan.member(name, value);
    }
    let mut number = history.dropped_runs;
    for (at, run) in (1..).zip(&history.runs) {
        number += u64::from(!run.is_part);
        let name = if run.is_part {
            "step".to_owned()
        } else {
            format!("attempt {number}")
        };
        let end = match &run.ending {
            None if is_running && at == history.runs.len() => "running".to_owned(),
            ending => attempt_end_text(ending.as_ref()),
        };
        let objects = counted(run.done.saturating_sub(run.kept), "object");
        plan.words(
            name,
            format!(
                "{}, {}, {objects}; {end}",
                timestamp_text(run.started),
                duration_text(run.duration_millis())
            ),
        );
        for it in &run.outages {
            plan.words(
                "outage",
                format!(
                    "{}, {}, {}; {}",
                    timestamp_text(it.time_of_day()),
                    duration_text(it.to - it.from),
                    retries(it.retries),
                    it.describe_cause()
                ),
            );
        }
    }
    for [name, took] in notable_stage_durations(history) {
        plan.words("stage", format!("{name}: {took}"));
    }
}
