//! The record of one attempt of a job: its samples, stages and outages, and how it has ended.
//!
//! A record keeps its own lists within the limits while the attempt runs. `History` applies the limits to all attempts
//! together.

use serde::{Deserialize, Serialize};

use super::{CLOSE, MAX_OUTAGES, MAX_SAMPLES, MAX_STAGES, truncate_text};

/// The name under which the shortest stages are summed up if an attempt has too many.
const OTHER_STAGES: &str = "other stages";
/// The divisor that spaces an attempt's samples: the time between two samples is the attempt's age divided by this
/// number, and at least [`SPACING`] milliseconds.
const SAMPLES_OF_RUN: i64 = 200;
const SPACING: i64 = 100;

/// One attempt of a job, from its first plan or request until it ended or was killed.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct AttemptRecord {
    /// When the attempt started, in Unix milliseconds.
    pub started: i64,
    /// The time of the attempt's last event, in Unix milliseconds.
    pub last: i64,
    /// The number of objects that earlier attempts had finished.
    pub kept: u64,
    /// The number of accepted and rejected objects at the attempt's end, including those of earlier attempts.
    pub done: u64,
    /// The measurements of the attempt's progress and memory over time.
    pub samples: Vec<Sample>,
    /// The periods of the attempt in which requests failed and were retried.
    pub outages: Vec<Outage>,
    /// The number of retries that belong to no outage, because only a limit had refused their requests.
    #[serde(default)]
    pub(crate) limit_retries: u64,
    /// The stages of the attempt, each with its start time. A stage lasts until the next one starts.
    pub stages: Vec<(i64, String)>,
    /// How the attempt ended; `None` if it was killed or is still running.
    pub ending: Option<AttemptEnd>,
    /// The total milliseconds that the attempt has spent in each stage, by the stage's name.
    #[serde(default)]
    pub(super) spent: Vec<(String, i64)>,
    /// The number of objects that the attempt's last stage has handled, and their total if known; `None` unless that
    /// stage counts objects itself.
    #[serde(default)]
    pub counted: Option<(u64, Option<u64>)>,
    /// True if this process has only planned a partitioned job or run one share of it, and has succeeded. Such a
    /// process does not count as an attempt.
    #[serde(default)]
    pub is_part: bool,
}

/// One measurement of an attempt: the milliseconds since its start, the number of finished objects, and the bytes of
/// memory, if known.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample(pub i64, pub u64, pub Option<u64>);

/// A period in which requests failed and were retried.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Outage {
    /// When the first request of the outage failed, or the long silence before that began, in Unix milliseconds.
    pub from: i64,
    /// When the outage ended because a request succeeded again, or else the time of its last known retry, in Unix
    /// milliseconds.
    pub to: i64,
    /// The number of retries during the outage.
    pub retries: u64,
    /// A description of what the last failed request of the outage was meant to do.
    pub doing: String,
    /// The error of the last failed request.
    pub error: String,
    pub is_over: bool,
    /// The error message of the first failed request of the outage.
    #[serde(default)]
    first_error: Option<String>,
    /// When the end of the outage was noticed, in Unix milliseconds.
    #[serde(default)]
    pub noticed: i64,
    /// How many milliseconds the system's clock was ahead of these times, which follow a monotonic clock.
    #[serde(default)]
    clock_jump: i64,
}

/// How an attempt has ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct AttemptEnd {
    /// The exit code of the attempt.
    pub exit_code: u8,
    /// The error message of the attempt, if it failed.
    pub error: Option<String>,
    /// The hint that came with the error, if any.
    pub hint: Option<String>,
}

impl Outage {
    /// The time of day at which the outage began, in Unix milliseconds.
    pub fn time_of_day(&self) -> i64 {
        self.from.saturating_add(self.clock_jump)
    }

    /// Describes the cause of the outage: its first error, followed by the last one if that differs.
    pub fn describe_cause(&self) -> String {
        match self.first_error.as_ref().filter(|it| **it != self.error) {
            Some(first) => format!("{first}; then: {}", self.error),
            None => self.error.clone(),
        }
    }
}

impl AttemptEnd {
    pub fn new(exit_code: u8, error: Option<&str>) -> Self {
        AttemptEnd {
            exit_code,
            error: error.map(truncate_text),
            hint: None,
        }
    }
}

/// Removes every second sample, but neither the first nor the last. Of two samples, the higher memory is kept.
pub(super) fn halve_samples(samples: &mut Vec<Sample>) {
    let last = samples.len().saturating_sub(1);
    let mut kept = Vec::new();
    let mut memory = None;
    for (at, Sample(time, done, used)) in samples.drain(..).enumerate() {
        memory = memory.max(used);
        if at % 2 == 0 || at == last {
            kept.push(Sample(time, done, memory.take()));
        }
    }
    *samples = kept;
}

/// Replaces the two outages with the shortest time between them by one.
pub(super) fn merge_closest_outages(outages: &mut Vec<Outage>) {
    let gaps = outages.windows(2).map(|two| two[1].from - two[0].to);
    let Some((at, _)) = gaps.enumerate().min_by_key(|(_, gap)| *gap) else {
        return;
    };
    let later = outages.remove(at + 1);
    let joined = &mut outages[at];
    *joined = Outage {
        from: joined.from,
        clock_jump: joined.clock_jump,
        first_error: joined.first_error.take(),
        retries: joined.retries + later.retries,
        ..later
    };
}

impl AttemptRecord {
    /// Creates the record of an attempt that starts at `now`.
    pub fn starting_at(now: i64) -> Self {
        AttemptRecord {
            started: now,
            last: now,
            ..AttemptRecord::default()
        }
    }

    /// How long the attempt took, in milliseconds; at least one.
    pub fn duration_millis(&self) -> i64 {
        (self.last - self.started).max(1)
    }

    /// Records how many objects earlier attempts have finished. Call this once the attempt has found its job.
    pub fn set_objects_done_earlier(&mut self, kept: u64) {
        self.kept = kept;
        self.done = kept;
        self.samples.iter_mut().for_each(|sample| sample.1 = kept);
    }

    /// Raises the attempt's number of finished objects to `done`. The number never falls, because events of several
    /// threads may arrive in the wrong order.
    pub fn raise_done_count_to(&mut self, done: u64) {
        self.done = self.done.max(done);
    }

    /// Records that the stage `doing` starts at `now`, unless it is the current stage.
    pub fn record_stage_start(&mut self, now: i64, doing: &str) {
        self.advance_clock_to(now);
        self.counted = None;
        let doing = truncate_text(doing);
        if self.latest_stage() == Some(&doing) {
            return;
        }
        let name = stage_name_without_numbers(&doing);
        if self.spent.iter().all(|(stage, _)| *stage != name) {
            // A stage with a new name shows that an outage is over, because a retried stage only repeats its names.
            self.end_outage_on_progress(now);
            while self.spent.len() >= MAX_STAGES {
                let named = (0..self.spent.len()).filter(|at| self.spent[*at].0 != OTHER_STAGES);
                let shortest = named.min_by_key(|at| self.spent[*at].1).unwrap_or(0);
                let (_, millis) = self.spent.remove(shortest);
                add_stage_time(&mut self.spent, OTHER_STAGES, millis);
            }
            self.spent.push((name, 0));
        }
        self.stages.push((now, doing));
        if self.stages.len() > MAX_STAGES {
            let shortest =
                (0..MAX_STAGES).min_by_key(|at| self.stages[at + 1].0 - self.stages[*at].0);
            self.stages.remove(shortest.unwrap_or(0));
        }
    }

    /// The name of the attempt's latest stage, if it had any.
    pub fn latest_stage(&self) -> Option<&String> {
        self.stages.last().map(|(_, stage)| stage)
    }

    /// Records that the attempt is still alive at `now`, and adds the elapsed time to its current stage.
    pub fn advance_clock_to(&mut self, now: i64) {
        let passed = (now - self.last).max(0);
        self.last += passed;
        if let Some((_, doing)) = self.stages.last() {
            add_stage_time(&mut self.spent, &stage_name_without_numbers(doing), passed);
        }
    }

    pub fn retry_count(&self) -> u64 {
        self.limit_retries + self.outages.iter().map(|it| it.retries).sum::<u64>()
    }

    /// The outage that is not over, if any.
    pub fn current_outage(&self) -> Option<&Outage> {
        self.outages.last().filter(|it| !it.is_over)
    }

    /// Thins the samples out until at most `most` are left. The first and the last one always stay.
    pub fn thin_samples_to(&mut self, most: usize) {
        while self.samples.len() > most.max(2) {
            halve_samples(&mut self.samples);
        }
    }

    /// Records that a request has failed and is retried after `delay` milliseconds. That starts an outage or extends
    /// the last one.
    pub fn record_retry(&mut self, now: i64, delay: i64, doing: &str, error: &str) {
        let doing = truncate_text(doing);
        let error = truncate_text(error);
        let until = now + delay;
        if let Some(last) = self.outages.last_mut()
            && (!last.is_over || now - last.noticed < CLOSE)
        {
            last.retries += 1;
            last.to = until;
            last.is_over = false;
            last.doing = doing;
            last.error = error;
            return;
        }
        self.outages.push(Outage {
            from: now,
            to: until,
            retries: 1,
            first_error: Some(error.clone()),
            noticed: now,
            clock_jump: 0,
            doing,
            error,
            is_over: false,
        });
        if self.outages.len() > MAX_OUTAGES {
            merge_closest_outages(&mut self.outages);
        }
    }

    /// Dates an outage that its first retry has just started: it began with the `silence` before that retry, and the
    /// system's clock has jumped by `clock_jump` during the attempt. Both are in milliseconds.
    pub fn date_new_outage(&mut self, silence: i64, clock_jump: i64) {
        let before = self.outages.iter().nth_back(1);
        let earliest = before.map_or(self.started, |it| it.to);
        if let Some(new) = self.outages.last_mut().filter(|it| it.retries == 1) {
            new.from = (new.from - silence).max(earliest).min(new.from);
            new.clock_jump = clock_jump;
        }
    }

    /// Ends the current outage, because a retry that began `ago` milliseconds ago has succeeded.
    pub fn record_retry_success(&mut self, now: i64, ago: i64) {
        if let Some(last) = self.outages.last_mut().filter(|last| !last.is_over) {
            last.to = (now - ago).max(last.from);
            last.noticed = now;
            last.is_over = true;
        }
    }

    /// Lets the last outage, which is over, last to the end of a silence in which its last retry has waited for the answer.
    /// The silence lasted from `from` to `to`, in Unix milliseconds.
    pub(crate) fn extend_outage_through_silence(&mut self, from: i64, to: i64) {
        if let Some(last) = self.outages.last_mut()
            && last.is_over
            && from < last.to + CLOSE
            && from < last.noticed
        {
            last.to = last.to.max(to.min(last.noticed));
        }
    }

    /// Ends the current outage because the job has made progress. Progress before the last retry has begun does not
    /// count, because it may come from pages that were read ahead.
    pub fn end_outage_on_progress(&mut self, now: i64) {
        if let Some(retried) = self
            .current_outage()
            .map(|it| it.to)
            .filter(|it| *it <= now)
        {
            self.record_retry_success(now, now - retried);
        }
    }

    /// Adds a sample of progress and memory, if enough time has passed since the last one or if `is_due` is set.
    pub fn add_sample_if_due(
        &mut self,
        now: i64,
        is_due: bool,
        memory: impl FnOnce() -> Option<u64>,
    ) {
        self.advance_clock_to(now);
        let at = self.last - self.started;
        let spacing = SPACING.max(at / SAMPLES_OF_RUN);
        let is_time = self
            .samples
            .last()
            .is_none_or(|Sample(last, ..)| at - last >= spacing);
        if !is_time && !is_due {
            return;
        }
        self.samples.push(Sample(at, self.done, memory()));
        if self.samples.len() > MAX_SAMPLES {
            halve_samples(&mut self.samples);
        }
    }
}

/// Removes the numbers from the name of a stage, so that a wait for 900 vectors and one for 800 count as the same
/// stage.
fn stage_name_without_numbers(stage: &str) -> String {
    let words = stage
        .split(' ')
        .filter(|it| !it.starts_with(|first: char| first.is_ascii_digit()));
    Vec::from_iter(words).join(" ")
}

/// Adds milliseconds to the total of a stage in `spent`, or appends the stage if it is new.
pub(super) fn add_stage_time(spent: &mut Vec<(String, i64)>, stage: &str, millis: i64) {
    match spent.iter_mut().find(|(name, _)| name == stage) {
        Some((_, sum)) => *sum += millis,
        None => spent.push((stage.to_owned(), millis)),
    }
}
