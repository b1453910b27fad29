//! The history of a job: its attempts with their progress, memory, stages and outages.
//!
//! `history.json` in the folder of the job keeps it, and everything that tells a user what has happened reads it. No job
//! depends on it. Every list is bounded, however long the job takes and however often it is resumed. Times are Unix
//! milliseconds. The stored names call an attempt a run.
//!
//! Jobs that the library runs have no history, and the shares of a partitioned job add only their retries.

mod attempt;
mod file;
mod totals;

use serde::{Deserialize, Serialize};

use crate::job::Verdict;
pub use attempt::{AttemptEnd, AttemptRecord, Outage, Sample};
use attempt::{halve_samples, merge_closest_outages};

/// The version of `history.json`.
const VERSION: u8 = 1;
/// The most attempts that a history lists. The next four constants are also limits for the whole job; they are large
/// enough for each attempt to keep at least two samples and one outage.
const MAX_RUNS: usize = 100;
const MAX_SAMPLES: usize = 600;
const MAX_OUTAGES: usize = 200;
const MAX_WARNINGS: usize = 20;
const MAX_PLANS: usize = 10;
/// The most stages that the history lists for one attempt.
const MAX_STAGES: usize = 20;
/// The name under which the history lists the objects pass as a stage.
pub const MOVING: &str = "move objects";
/// The most characters that the history keeps of a message, a warning or a line of a plan.
const LONGEST: usize = 500;

/// The longest gap, in milliseconds, between the end of an outage and a retry that still counts as part of that outage.
pub const CLOSE: i64 = 2_000;

/// The attempts of a job with their progress, stages and outages, and the plans and warnings that the user has seen.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct History {
    version: u8,
    /// The plans that were shown before the job started.
    pub plans: Vec<ShownPlan>,
    /// The attempts of the job, oldest first.
    pub runs: Vec<AttemptRecord>,
    /// The number of earlier attempts that were dropped from the list to keep it short.
    pub dropped_runs: u64,
    /// The job's warnings without repetitions, at most [`MAX_WARNINGS`].
    pub warnings: Vec<String>,
    /// The number of retries in the attempts that were dropped from the list.
    #[serde(default)]
    dropped_retries: u64,
    #[serde(default)]
    dropped_millis: i64,
    /// The worst result that `--verify` had for any collection of the job.
    #[serde(default)]
    pub verification: Option<Verdict>,
    /// The number of objects that a finished differential backup has left in its base.
    #[serde(default)]
    pub unchanged: u64,
}

/// The plan of a job, as it was shown to the user and is kept in the job's history.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShownPlan {
    /// The title of the plan, such as "back up `Article`".
    pub title: String,
    /// The lines of the plan, each with its name and its value.
    pub fields: Vec<(String, String)>,
}

impl ShownPlan {
    /// Adds a shortened copy of a plan to the list, unless the list has [`MAX_PLANS`] already.
    pub fn append_unless_full(
        plans: &mut Vec<ShownPlan>,
        title: &str,
        fields: &[(String, String)],
    ) {
        if plans.len() < MAX_PLANS {
            let fields = fields
                .iter()
                .map(|(name, value)| (truncate_text(name), truncate_text(value)));
            plans.push(ShownPlan {
                title: truncate_text(title),
                fields: fields.collect(),
            });
        }
    }
}

impl History {
    /// Parses the content of `history.json`. Returns `None` if the content is damaged or of another version, because a
    /// report can do without the history.
    pub fn parse(bytes: &[u8]) -> Option<Self> {
        let history: History = serde_json::from_slice(bytes).ok()?;
        (history.version == VERSION && history.has_plausible_numbers()).then_some(history)
    }

    /// True if the history's times and counts are so small that no sum and no difference of them can overflow.
    fn has_plausible_numbers(&self) -> bool {
        let is_time = |millis: i64| jiff::Timestamp::from_millisecond(millis).is_ok();
        let is_count = |count: u64| u32::try_from(count).is_ok();
        let is_outage = |it: &Outage| is_time(it.from) && is_time(it.to) && is_count(it.retries);
        let is_run = |run: &AttemptRecord| {
            let stages = run.stages.iter().map(|(at, _)| *at);
            let stages = stages.chain(run.spent.iter().map(|(_, millis)| *millis));
            run.spent.len() <= MAX_STAGES
                && stages.chain([run.started, run.last]).all(is_time)
                && run.outages.iter().all(is_outage)
                && is_count(run.limit_retries)
        };
        is_count(self.dropped_runs)
            && is_count(self.dropped_retries)
            && is_count(self.unchanged)
            && is_time(self.dropped_millis)
            && self.runs.len() <= MAX_RUNS
            && self.runs.iter().all(is_run)
    }

    /// Encodes the history as the content of `history.json`.
    pub fn to_json(&self) -> Result<Vec<u8>, serde_json::Error> {
        let versioned = History {
            version: VERSION,
            ..self.clone()
        };
        serde_json::to_vec(&versioned)
    }

    /// Adds a warning to the history, unless it has the same one or [`MAX_WARNINGS`] already.
    pub fn add_warning(&mut self, text: &str) {
        let text = truncate_text(text);
        if self.warnings.len() < MAX_WARNINGS && !self.warnings.contains(&text) {
            self.warnings.push(text);
        }
    }

    /// Returns a copy of the history with one more attempt at its end. Old attempts, samples and outages are dropped or
    /// merged to stay within the limits.
    pub fn with_attempt_added(&self, run: &AttemptRecord) -> Self {
        let mut history = self.clone();
        if let Some(last) = history.runs.last_mut() {
            // A killed attempt may have finished more objects than it could record here.
            last.done = last.done.max(run.kept);
        }
        history.runs.push(run.clone());
        let excess = history.runs.len().saturating_sub(MAX_RUNS);
        for dropped in history.runs.drain(..excess) {
            history.dropped_retries += dropped.retry_count();
            history.dropped_millis += dropped.duration_millis();
        }
        history.dropped_runs += excess as u64;
        let runs = &mut history.runs;
        shorten_longest_lists(runs, MAX_SAMPLES, |run| &mut run.samples, halve_samples);
        shorten_longest_lists(
            runs,
            MAX_OUTAGES,
            |run| &mut run.outages,
            merge_closest_outages,
        );
        history
    }
}

/// Calls `shorten` on the longest `list` of any attempt, until the lists of all attempts together have at most `max`
/// items.
fn shorten_longest_lists<T>(
    runs: &mut [AttemptRecord],
    max: usize,
    list: impl Fn(&mut AttemptRecord) -> &mut Vec<T>,
    shorten: impl Fn(&mut Vec<T>),
) {
    while runs.iter_mut().map(|run| list(run).len()).sum::<usize>() > max {
        let longest = runs.iter_mut().map(&list).max_by_key(|list| list.len());
        longest.into_iter().for_each(&shorten);
    }
}

/// Cuts a text to [`LONGEST`] characters, and marks the cut with an ellipsis.
fn truncate_text(text: &str) -> String {
    match text.char_indices().nth(LONGEST) {
        Some((end, _)) => format!("{}…", &text[..end]),
        None => text.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// An attempt of ten seconds with `retries` outages.
    fn run(number: i64, retries: i64) -> AttemptRecord {
        let start = number * 100_000;
        let mut run = AttemptRecord::starting_at(start);
        run.set_objects_done_earlier(0);
        for second in 0..10 {
            run.raise_done_count_to(second * 100);
            run.add_sample_if_due(start + second as i64 * 1_000, false, || Some(second));
        }
        for retry in 0..retries {
            run.record_retry(start + retry * 5_000, 10, "read", "refused");
            run.record_retry_success(start + retry * 5_000 + 100, 0);
        }
        run
    }

    #[test]
    fn an_outage_begins_with_the_silence_before_it_but_not_before_the_last_one_has_ended() {
        let mut run = AttemptRecord::starting_at(0);
        for now in [60_000, 90_000] {
            run.record_retry(now, 0, "read", "timed out");
            run.date_new_outage(45_000, 0);
            run.record_retry_success(now + 1_000, 0);
        }
        let spans = Vec::from_iter(run.outages.iter().map(|it| (it.from, it.to)));
        assert_eq!(spans, [(15_000, 61_000), (61_000, 91_000)]);
    }

    #[test]
    fn a_job_that_is_resumed_for_weeks_keeps_a_small_history() {
        let mut history = History::default();
        for number in 0..1_000 {
            history = history.with_attempt_added(&run(number, 50));
        }
        assert_eq!((history.runs.len(), history.dropped_runs), (MAX_RUNS, 900));
        let samples: usize = history.runs.iter().map(|run| run.samples.len()).sum();
        let outages: usize = history.runs.iter().map(|run| run.outages.len()).sum();
        assert!(samples <= MAX_SAMPLES && outages <= MAX_OUTAGES);
        let retries =
            |run: &AttemptRecord| run.outages.iter().map(|outage| outage.retries).sum::<u64>();
        assert!(history.runs.iter().all(|run| retries(run) == 50));
        assert_eq!(
            (history.attempt_count(), history.retry_count()),
            (1_000, 50_000)
        );
        assert!(history.to_json().unwrap().len() < 200_000);
    }

    #[test]
    fn a_long_run_keeps_its_first_and_last_sample_and_its_highest_memory() {
        let mut run = AttemptRecord::starting_at(0);
        for at in 0..1_000_000 {
            run.raise_done_count_to(at);
            let memory = if at == 777 { 9_000 } else { 10 };
            run.add_sample_if_due(at as i64 * 100, at == 999_999, || Some(memory));
        }
        let samples = &run.samples;
        assert!(samples.len() <= MAX_SAMPLES, "{}", samples.len());
        assert_eq!(samples.first(), Some(&Sample(0, 0, Some(10))));
        assert_eq!(samples.last().map(|last| last.1), Some(999_999));
        let mut samples: Vec<Sample> = (0..9).map(|at| Sample(at, 0, Some(at as u64))).collect();
        samples[3].2 = Some(99);
        halve_samples(&mut samples);
        assert_eq!(
            samples.iter().map(|sample| sample.0).collect::<Vec<_>>(),
            [0, 2, 4, 6, 8]
        );
        assert_eq!(samples[2].2, Some(99));
    }

    #[test]
    fn retries_without_a_success_between_them_are_one_outage() {
        let mut run = AttemptRecord::starting_at(0);
        for second in [1, 3, 60] {
            run.record_retry(second * 1_000, 500, "read a page", "connection refused");
        }
        run.record_retry_success(61_000, 0);
        run.record_retry_success(99_000, 0);
        run.record_retry(62_000, 500, "read a page", "connection reset");
        run.record_retry_success(63_000, 0);
        run.record_retry(90_000, 500, "read a page", "connection reset");
        let outages: Vec<_> = run
            .outages
            .iter()
            .map(|one| (one.from, one.to, one.retries))
            .collect();
        assert_eq!(outages, [(1_000, 63_000, 4), (90_000, 90_500, 1)]);
    }

    #[test]
    fn a_history_of_another_version_is_not_read() {
        let history = History::default().with_attempt_added(&run(1, 1));
        let text = String::from_utf8(history.to_json().unwrap()).unwrap();
        let read = History::parse(text.as_bytes()).unwrap();
        assert_eq!(read.runs, history.runs);
        let other = text.replace("\"version\":1", "\"version\":2");
        assert_ne!(other, text);
        assert_eq!(History::parse(other.as_bytes()), None);
        assert_eq!(History::parse(b"{"), None);
    }

    #[test]
    fn texts_are_bounded() {
        let mut history = History::default();
        for number in 0..100 {
            history.add_warning(&format!("{number}{}", "é".repeat(10_000)));
            history.add_warning("again");
            ShownPlan::append_unless_full(&mut history.plans, "title", &[]);
        }
        assert_eq!(
            (history.warnings.len(), history.plans.len()),
            (MAX_WARNINGS, MAX_PLANS)
        );
        assert_eq!(history.warnings[0].chars().count(), LONGEST + 1);
    }

    #[test]
    fn a_history_with_impossible_numbers_is_ignored() {
        let changes: [fn(&mut History); 8] = [
            |it| it.runs[0].limit_retries = u64::MAX,
            |it| it.dropped_runs = u64::MAX,
            |it| it.runs[0].started = i64::MIN,
            |it| it.runs[0].last = i64::MAX,
            |it| it.runs[0].stages.push((i64::MIN, String::new())),
            |it| it.runs[0].outages[0].from = i64::MIN,
            |it| it.runs[0].outages[0].to = i64::MAX,
            |it| it.runs[0].outages[0].retries = u64::MAX,
        ];
        for (number, change) in changes.into_iter().enumerate() {
            let mut history = History::default().with_attempt_added(&run(1, 1));
            assert!(History::parse(&history.to_json().unwrap()).is_some());
            change(&mut history);
            assert_eq!(
                History::parse(&history.to_json().unwrap()),
                None,
                "{number}"
            );
        }
    }

    #[test]
    fn the_times_of_any_number_of_stages_add_up() {
        let mut run = AttemptRecord::starting_at(0);
        for number in 0..500 {
            run.record_stage_start(number * 100, &format!("wait {number}"));
            run.record_stage_start(number * 100 + 90, &format!("check `C{number}`"));
        }
        run.advance_clock_to(50_000);
        assert_eq!(
            (run.stages.len(), run.spent.len()),
            (MAX_STAGES, MAX_STAGES)
        );
        let stages = History::default()
            .with_attempt_added(&run)
            .millis_by_stage();
        assert_eq!(stages[0], ("wait".to_owned(), 45_000));
        assert_eq!(stages.iter().map(|(_, millis)| millis).sum::<i64>(), 50_000);
    }

    #[test]
    fn an_outage_lasts_until_its_last_retry_is_answered() {
        for (silence_from, end) in [(0, 45_000), (30_500, 45_000), (34_000, 30_200)] {
            let mut run = AttemptRecord::starting_at(0);
            run.record_retry(30_000, 200, "read", "silent");
            run.record_retry_success(46_000, 15_800);
            run.extend_outage_through_silence(silence_from, 45_000);
            assert_eq!(run.outages[0].to, end, "{silence_from}");
        }
    }

    #[test]
    fn neither_earlier_work_nor_a_repeated_stage_ends_an_outage() {
        let mut run = AttemptRecord::starting_at(0);
        run.record_stage_start(0, "verify");
        run.record_stage_start(1, "compare");
        run.record_retry(1_000, 5_000, "finish", "refused");
        run.end_outage_on_progress(1_100);
        run.record_stage_start(6_000, "verify");
        assert!(run.current_outage().is_some());
        run.end_outage_on_progress(9_000);
        assert_eq!((run.current_outage(), run.outages[0].to), (None, 6_000));
    }
}
