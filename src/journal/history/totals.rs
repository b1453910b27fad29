//! The sums over all attempts of a job, and the history in the form of the JSON output.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::attempt::add_stage_time;
use super::{AttemptRecord, History, Outage};
use crate::job::Verdict;

impl History {
    /// Returns the number of the job's attempts. The successful plan and shares of a partitioned job do not count.
    pub fn attempt_count(&self) -> u64 {
        self.dropped_runs + self.runs.iter().filter(|it| !it.is_part).count() as u64
    }

    pub fn retry_count(&self) -> u64 {
        self.dropped_retries
            + self
                .runs
                .iter()
                .map(AttemptRecord::retry_count)
                .sum::<u64>()
    }

    /// Returns the job's running time in milliseconds, without the time between its attempts.
    pub fn running_time_millis(&self) -> i64 {
        self.dropped_millis
            + self
                .runs
                .iter()
                .map(AttemptRecord::duration_millis)
                .sum::<i64>()
    }

    /// Returns the outages of all listed attempts, oldest first.
    pub fn outages(&self) -> impl DoubleEndedIterator<Item = &Outage> {
        self.runs.iter().flat_map(|it| &it.outages)
    }

    /// Returns the total milliseconds that all attempts have spent in each stage, in the order in which the stages
    /// first began.
    pub fn millis_by_stage(&self) -> Vec<(String, i64)> {
        let mut all = Vec::new();
        for (stage, millis) in self.runs.iter().flat_map(|it| &it.spent) {
            add_stage_time(&mut all, stage, *millis);
        }
        all
    }

    /// Returns the result of `--verify` once the job is done, and `None` before, because other collections may still
    /// differ.
    pub fn final_verify_verdict(&self) -> Option<Verdict> {
        let is_done =
            |run: &AttemptRecord| run.ending.as_ref().is_some_and(|it| it.error.is_none());
        if self.runs.last().is_none_or(is_done) {
            self.verification
        } else {
            None
        }
    }

    /// Returns the JSON members that the history adds to `report.json` and to `jobs show --json`.
    pub fn json_members_for_report(&self, is_running: bool) -> [(&'static str, Value); 5] {
        let time = |millis| {
            Timestamp::from_millisecond(millis)
                .ok()
                .map(|it| it.to_string())
        };
        let seconds = |millis: i64| millis as f64 / 1000.0;
        let attempt = |(number, run): (usize, &AttemptRecord)| {
            let ending = run.ending.as_ref();
            json!({
                "started": time(run.started),
                "seconds": seconds(run.duration_millis()),
                "objects": run.done.saturating_sub(run.kept),
                "exit_code": ending.map(|it| it.exit_code),
                "error": ending.and_then(|it| it.error.as_ref()),
                "is_killed": ending.is_none() && !(is_running && number == self.runs.len()),
            })
        };
        let outage = |it: &Outage| json!({"started": time(it.time_of_day()), "seconds": seconds(it.to - it.from), "retries": it.retries, "cause": it.describe_cause()});
        let stage = |(name, millis)| json!({"stage": name, "seconds": seconds(millis)});
        [
            ("retries", self.retry_count().into()),
            ("attempts", (1..).zip(&self.runs).map(attempt).collect()),
            ("outages", self.outages().map(outage).collect()),
            (
                "stages",
                self.millis_by_stage().into_iter().map(stage).collect(),
            ),
            (
                "is_verified",
                self.final_verify_verdict()
                    .map(|it| it == Verdict::Complete)
                    .into(),
            ),
        ]
    }
}
