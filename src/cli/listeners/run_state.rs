//! The state of a run, computed from its events, and its speed.

use std::collections::VecDeque;
use std::time::Duration;

use crate::cli::listeners::activity::to_ing_form;
use crate::cli::report::News;
use crate::count::counted;
use crate::event::{Event, Load, Notice};
use crate::job::{JobId, JobKind, Summary, Tally};
use crate::recorded::ExactKind;
use crate::retry::NOTABLE_SILENCE;

/// The maximum number of rejected objects that are printed; `rejects.jsonl` has all.
pub const SHOWN_REJECTS: u64 = 10;

/// The time that the speed is averaged over: long enough to be stable, short enough to follow a server that gets
/// slower.
const SPEED_WINDOW: Duration = Duration::from_secs(30);
/// The shortest averaging window. At first the speed changes quickly, so the window is a third of the time so far.
const INITIAL_SPEED_WINDOW: Duration = Duration::from_secs(10);
/// The largest factor by which the estimate of the remaining time expects a write to slow down.
const MAX_SLOWDOWN_FACTOR: f64 = 1.4;
/// The minimum time that the samples must cover before a speed is shown.
const MIN_SPEED_WINDOW: Duration = Duration::from_millis(500);
/// The minimum time between two speed samples. Closer samples replace each other.
const MIN_SAMPLE_INTERVAL: Duration = Duration::from_millis(250);
/// The shortest standstill with a retry that counts as a wait. Without a retry, it is [`NOTABLE_SILENCE`].
const MIN_WAIT_WITH_RETRY: Duration = Duration::from_secs(1);
/// How long the count must have moved after a wait before a standstill without a retry counts as another one. Otherwise
/// a job whose batches are all slow would never get a speed.
const MIN_WORK_BETWEEN_WAITS: Duration = Duration::from_secs(2);

/// The speed of a counter over the last half minute.
#[derive(Clone, Debug, Default)]
pub struct Speed {
    samples: VecDeque<(Duration, u64)>,
    first: Option<(Duration, u64)>,
    /// True if the samples begin at the end of a wait.
    follows_wait: bool,
    /// True if a request has failed since the counter has last grown.
    has_retried: bool,
    /// True if a wait has ended since the counter has last grown, so that the samples no longer count.
    is_outdated: bool,
}

impl Speed {
    /// Records `value` at the time `now`.
    pub fn record(&mut self, now: Duration, value: u64) {
        let is_crowded = self.samples.len() > 1
            && self
                .samples
                .iter()
                .nth_back(1)
                .is_some_and(|(then, _)| now.saturating_sub(*then) < MIN_SAMPLE_INTERVAL);
        if is_crowded {
            self.samples.pop_back();
        }
        self.samples.push_back((now, value));
        let (began, _) = *self.first.get_or_insert((now, value));
        let window = (now.saturating_sub(began) / 3).clamp(INITIAL_SPEED_WINDOW, SPEED_WINDOW);
        // Keeps one sample that is older than the window: the window starts there.
        while self
            .samples
            .get(1)
            .is_some_and(|(then, _)| now.saturating_sub(*then) >= window)
        {
            self.samples.pop_front();
        }
    }

    /// Like [`Self::record`], but starts over if the growth to `value` ends a wait, because the samples before a wait say
    /// nothing about the speed after it.
    fn record_progress(&mut self, now: Duration, value: u64) {
        if self.samples.back().is_some_and(|(_, last)| *last < value) {
            if self.is_outdated || self.has_waited(now) {
                *self = Speed {
                    follows_wait: true,
                    ..Speed::default()
                };
            }
            self.has_retried = false;
        }
        self.record(now, value);
    }

    /// True if the counter has stood still until `now` for long, and for much longer than between any two samples.
    fn has_waited(&self, now: Duration) -> bool {
        let (Some((began, _)), Some((_, last))) = (self.samples.front(), self.samples.back())
        else {
            return false;
        };
        let reached = self.samples.iter().find(|(_, value)| value == last);
        let moved = reached.map_or(*began, |(time, _)| *time);
        let standstill = now.saturating_sub(moved);
        let worked = moved.saturating_sub(*began);
        let is_long = if self.has_retried {
            standstill >= MIN_WAIT_WITH_RETRY
        } else if self.follows_wait {
            standstill >= NOTABLE_SILENCE && worked >= MIN_WORK_BETWEEN_WAITS
        } else {
            standstill >= NOTABLE_SILENCE && !worked.is_zero()
        };

        let mut pairs = self.samples.iter().zip(self.samples.iter().skip(1));
        is_long
            && pairs.all(|((before, _), (after, _))| after.saturating_sub(*before) < standstill / 2)
    }

    pub(super) fn last_time(&self) -> Option<Duration> {
        self.samples.back().map(|(time, _)| *time)
    }

    /// How much slower than now the way to `total` will be on average.
    ///
    /// In a graph index, object number n costs a + b ln n. Then b is the present cost less the average cost so far, which
    /// is zero at a steady speed.
    fn expected_slowdown_factor(&self, total: u64) -> Option<f64> {
        let (began, first) = self.first?;
        let (now, done) = *self.samples.back()?;
        let average = done.checked_sub(first)? as f64 / now.saturating_sub(began).as_secs_f64();
        let growth = 1.0 - self.per_second(now)? / average;
        let share = done as f64 / total as f64;
        let slowdown = 1.0 + growth * (-share.ln() / (1.0 - share) - 1.0);
        slowdown
            .is_finite()
            .then(|| slowdown.clamp(1.0, MAX_SLOWDOWN_FACTOR))
    }

    /// The growth per second up to `now`, which falls if nothing happens. `None` if there are too few samples.
    pub fn per_second(&self, now: Duration) -> Option<f64> {
        let (began, first) = self.samples.front()?;
        let (_, last) = self.samples.back()?;
        let span = now.saturating_sub(*began);
        (self.samples.len() > 1 && span >= MIN_SPEED_WINDOW && !self.is_outdated)
            .then(|| (last.saturating_sub(*first)) as f64 / span.as_secs_f64())
    }
}

/// The state of the current job.
#[derive(Clone, Debug, Default)]
pub struct RunState {
    /// The id of the job, once it started.
    pub job: Option<JobId>,
    /// The kind of the job.
    pub kind: Option<JobKind>,
    /// The name of the collection.
    pub subject: String,
    /// The expected number of objects.
    pub total: Option<u64>,
    /// The objects that earlier runs committed.
    pub kept: Tally,
    /// The committed objects, including earlier runs.
    pub tally: Tally,
    /// True if an earlier run did part of the job.
    pub is_resumed: bool,
    /// The current stage, if no objects are being moved.
    pub doing: Option<String>,
    /// True after a signal: no new batches are started.
    pub is_stopping: bool,
    /// The number of objects that were rejected in this run.
    pub rejects: u64,
    /// The number of retries in this run.
    pub retries: u64,
    /// The reason for the last retry.
    pub last_error: Option<String>,
    /// The workers, batch size and memory that the run uses, once objects are moved.
    pub load: Option<Load>,
    /// The result of the job.
    pub summary: Option<Summary>,
    /// True if the last plan of a clear deletes the collection itself.
    deletes_collection: bool,
    /// True if the job handles only the schema.
    pub(super) is_schema_only: bool,
    /// The number of inactive tenants whose objects a clear has deleted without counting them.
    pub(super) uncounted_tenants: u64,
    /// The number of objects that a differential backup has left in its base.
    pub(super) unchanged: u64,
    /// The number of collections, if the subject does not name them all.
    group_size: Option<u64>,
    /// The `group_size` of the job that is about to start.
    next_group_size: Option<u64>,
    /// The word for the job in messages, if its plan is that of a drill or a repair.
    own_noun: Option<&'static str>,
    /// The rejected objects that were printed, in the words of the summary.
    shown_rejects: Vec<String>,
    /// The progress of the current stage of a job, if that counts objects itself.
    stage: Option<Box<RunState>>,
    /// The accepted objects together with those in files that are still being filled, while the job moves objects.
    gathered: u64,
    began: Duration,
    /// When the current stage began.
    pub(super) stage_began: Duration,
    /// When the current outage began.
    waits_since: Option<Duration>,
    /// True if the last retry has succeeded. The end of the outage is announced only some seconds later.
    has_recovered: bool,
    /// When a transfer that is under way has last moved a byte, if that is long ago.
    silent_since: Option<Duration>,
    /// The running time of all attempts and the remarks about them, once the job is done.
    pub(super) account: Option<(Duration, Vec<String>)>,
    speed: Speed,
}

impl RunState {
    /// Updates the state with an event at the time `now`.
    pub fn update(&mut self, event: &Event<'_>, now: Duration) {
        match event {
            Event::Started {
                job,
                kind,
                subject,
                total,
                kept,
                is_resumed,
            } => {
                *self = RunState {
                    job: Some((*job).clone()),
                    kind: Some(*kind),
                    subject: (*subject).to_owned(),
                    total: *total,
                    kept: *kept,
                    tally: *kept,
                    is_resumed: *is_resumed,
                    deletes_collection: self.deletes_collection,
                    own_noun: self.own_noun,
                    group_size: self.next_group_size,
                    began: now,
                    ..RunState::default()
                };
                self.speed.record(now, self.done());
            }
            Event::Planned(plan) => {
                if plan.members.contains_key("scratch_collections") {
                    self.own_noun = Some(ExactKind::Drill.noun());
                } else if plan.members.contains_key("is_repair") {
                    self.own_noun = Some(ExactKind::Repair.noun());
                }
                if let Some(deletes) = plan.members.get("deletes_collection") {
                    self.deletes_collection = *deletes == true;
                }
            }
            Event::Stage { doing } => self.apply_notice(Notice::Activity(doing), now),
            Event::Committed { tally, .. } => self.record_committed_tally(*tally, now),
            // A job counts its own objects.
            Event::Compared { objects, total } if self.job.is_none() => {
                self.tally.accepted = self.tally.accepted.max(*objects);
                self.total = *total;
                self.stage = None;
                self.speed.record_progress(now, self.done());
            }
            Event::Compared { .. } => self.stage.get_or_insert_default().update(event, now),
            Event::Reject { key, reason } => {
                self.rejects += 1;
                if self.rejects <= SHOWN_REJECTS {
                    let id = key.split_once('/').map_or(*key, |(id, _)| id);
                    self.shown_rejects.push(format!("object {id}: {reason}"));
                }
            }
            Event::Retry { error, .. } => {
                self.retries += 1;
                self.has_recovered = false;
                self.stage_or_job_state_mut().speed.has_retried = true;
                self.last_error = Some(error.message().to_owned());
            }
            Event::Load(load) => self.load = Some(*load),
            Event::Stopping => self.is_stopping = true,
            Event::Finished { summary, .. } => {
                self.tally = summary.tally;
                self.gathered = 0;
                self.doing = None;
                self.stage = None;
                self.summary = Some((*summary).clone());
            }
            _ => {}
        }
    }

    /// Updates the state with a notice.
    pub(crate) fn apply_notice(&mut self, notice: Notice<'_>, now: Duration) {
        match notice {
            Notice::Activity(doing) => {
                (self.doing, self.stage, self.stage_began) = (Some(doing.to_owned()), None, now)
            }
            Notice::Counted(objects, total) => self
                .stage
                .get_or_insert_default()
                .update(&Event::Compared { objects, total }, now),
            Notice::Moving => {
                // The stages before the pass say nothing about its speed.
                self.doing = None;
                self.stage = None;
                self.restart_speed(now);
            }
            Notice::Gathered(objects) => {
                self.gathered = objects;
                self.speed.record_progress(now, self.done());
            }
            Notice::Silence(time) => {
                let was_silent = self.silent_since.is_some();
                self.silent_since = (time >= NOTABLE_SILENCE).then(|| now.saturating_sub(time));
                if was_silent && self.silent_since.is_none() && self.waits_since.is_none() {
                    self.end_wait(now);
                }
            }
            Notice::Recovered(_) if self.waits_since.is_some() => {
                self.has_recovered = true;
                self.end_wait(now);
            }
            Notice::SchemaOnly => self.is_schema_only = true,
            Notice::UncountedTenants(count) => self.uncounted_tenants = count,
            Notice::Unchanged(count) => self.unchanged = count,
            // What was not committed is read again.
            Notice::Left(..) => self.gathered = 0,
            _ => {}
        }
    }

    /// Updates the state with news from the history.
    pub(super) fn apply_news(&mut self, news: &News, now: Duration) {
        match news {
            News::Outage { .. } => self.set_waiting_for_server(true, now),
            News::Recovery { .. } => self.set_waiting_for_server(false, now),
            News::LargeGroup { collections } => self.next_group_size = Some(*collections),
            News::Done { millis, remarks } => {
                self.account = Some((
                    Duration::from_millis(millis.unsigned_abs()),
                    remarks.clone(),
                ))
            }
        }
    }

    /// Records that the job has started or stopped waiting for the server because requests fail.
    pub(crate) fn set_waiting_for_server(&mut self, is_waiting: bool, now: Duration) {
        if is_waiting {
            self.waits_since
                .get_or_insert(self.silent_since.unwrap_or(now));
            self.stage_or_job_state_mut().speed.has_retried = true;
        } else if self.waits_since.take().is_some() {
            self.end_wait(now);
        }
    }

    /// Forgets the speed from before a wait, unless progress has already ended that wait.
    fn end_wait(&mut self, now: Duration) {
        let speed = &mut self.stage_or_job_state_mut().speed;
        speed.is_outdated |= speed.has_waited(now);
    }

    fn restart_speed(&mut self, now: Duration) {
        self.speed = Speed::default();
        self.speed.record(now, self.done());
    }

    /// True during a stage that counts nothing. The speed of the job says nothing about its end.
    pub(crate) fn is_in_stage_without_counts(&self) -> bool {
        self.doing.is_some()
            && self.stage.is_none()
            && self
                .speed
                .last_time()
                .is_none_or(|it| it < self.stage_began)
    }

    // Events of several threads may arrive in the wrong order; the number of committed objects never decreases.
    fn record_committed_tally(&mut self, tally: Tally, now: Duration) {
        if tally.batches > self.tally.batches {
            self.tally = tally;
            self.doing = None;
            self.stage = None;
            self.speed.record_progress(now, self.done());
        }
    }

    /// How long the job has waited for a server that fails or is silent, counted from its last progress at the
    /// earliest. `None` if it does not wait, or only briefly.
    pub(super) fn outage_wait_time(&self, now: Duration) -> Option<Duration> {
        let moved = self
            .stage_or_job_state()
            .speed
            .last_time()
            .unwrap_or_default();
        let waited = |since: Duration| now.saturating_sub(since.max(moved));
        let outage = if self.has_recovered {
            None
        } else {
            self.waits_since.map(waited).filter(|it| it.as_secs() > 0)
        };
        let silence = self.silent_since.map(waited);
        outage.max(silence.filter(|it| *it >= NOTABLE_SILENCE))
    }

    /// The numbers that belong to the heading: those of the current stage if it has any, otherwise those of the job.
    pub(super) fn stage_or_job_state(&self) -> &RunState {
        self.stage.as_deref().unwrap_or(self)
    }

    /// The number of objects at which the current step is complete, if it counts objects and that number is known.
    pub(super) fn total_of_step(&self) -> Option<u64> {
        if self.is_in_stage_without_counts() {
            return None;
        }
        self.stage_or_job_state().total
    }

    fn stage_or_job_state_mut(&mut self) -> &mut RunState {
        match self.stage {
            Some(ref mut stage) => stage,
            None => self,
        }
    }

    /// The number of finished objects: accepted or rejected. While a backup fills a file, its objects count too.
    pub fn done(&self) -> u64 {
        self.gathered.max(self.tally.accepted) + self.tally.rejected
    }

    /// The percentage, rounded down, so that 100 means complete.
    pub fn percent(&self) -> Option<u64> {
        match self.total? {
            0 => None,
            total => Some((u128::from(self.done()) * 100 / u128::from(total)).min(100) as u64),
        }
    }

    /// The current number of objects per second.
    pub fn rate(&self, now: Duration) -> Option<f64> {
        self.speed.per_second(now)
    }

    /// The remaining time of the current step. `None` if unknown or more than a year.
    pub fn left(&self, now: Duration) -> Option<Duration> {
        const A_YEAR: f64 = 365.0 * 86400.0;
        let rest = self
            .total?
            .checked_sub(self.done())
            .filter(|rest| *rest > 0)?;
        let seconds = rest as f64 / self.rate(now).filter(|rate| *rate > 0.0)?;
        let is_indexed = matches!(self.kind, Some(JobKind::Restore | JobKind::Copy));
        let total = self.total?;
        let seconds = if is_indexed {
            seconds * self.speed.expected_slowdown_factor(total).unwrap_or(1.0)
        } else {
            seconds
        };
        (seconds < A_YEAR).then(|| Duration::from_secs(seconds.ceil() as u64))
    }

    /// The duration of this run of the job.
    pub fn took(&self, now: Duration) -> Duration {
        now.saturating_sub(self.began)
    }

    /// The current activity: the stage, or for example "backup of `Article`".
    pub fn heading(&self) -> String {
        match (&self.doing, self.kind) {
            (Some(doing), _) => to_ing_form(&crate::cli::render::clean(doing)),
            (None, Some(kind)) => {
                format!("{} of {}", self.job_noun(kind), self.collections_label())
            }
            (None, None) => String::new(),
        }
    }

    /// The name of the step that the progress is about. Writing the objects is only the first long step of a restore or
    /// a copy, so it does not get the name of the whole job.
    pub(crate) fn current_step_label(&self) -> String {
        let writes = matches!(self.kind, Some(JobKind::Restore | JobKind::Copy));
        if writes && self.doing.is_none() {
            format!("writing objects of {}", self.collections_label())
        } else {
            self.heading()
        }
    }

    /// The collections of the job for people: their names in backticks, or their number.
    pub(super) fn collections_label(&self) -> String {
        match self.group_size {
            Some(count) => counted(count, "collection"),
            None => format!("`{}`", self.subject),
        }
    }

    /// The noun for the job in messages. It may differ from `kind`: the deletion of a collection has the kind `clear`,
    /// and drills and repairs have the kind `restore`.
    pub(super) fn job_noun(&self, kind: JobKind) -> String {
        if kind == JobKind::Clear && self.deletes_collection {
            "deletion".to_owned()
        } else if let Some(noun) = self.own_noun {
            noun.to_owned()
        } else {
            kind.to_string()
        }
    }

    /// The summary without the rejected objects that were printed already. Their hints stay.
    pub(super) fn summary_without_shown_rejects(&self) -> Option<Summary> {
        let mut summary = self.summary.clone()?;
        for note in &mut summary.notes {
            let mut shown = self.shown_rejects.iter();
            if let Some(hint) = shown.find_map(|said| note.strip_prefix(said)) {
                let hint = hint.trim().trim_matches(['(', ')']);
                *note = hint.trim_start_matches("hint: ").to_owned();
            }
        }
        summary.notes.retain(|note| !note.is_empty());
        Some(summary)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::listeners::testing::*;

    fn run(total: Option<u64>, kept: u64) -> RunState {
        let mut run = RunState::default();
        let event = Event::Started {
            job: &job(),
            kind: JobKind::Backup,
            subject: "Article",
            total,
            kept: tally(kept),
            is_resumed: kept > 0,
        };
        run.update(&event, Duration::ZERO);
        run
    }

    fn commit_at(run: &mut RunState, second: u64, accepted: u64) {
        let event = Event::Committed {
            lane: 0,
            seq: 0,
            tally: tally(accepted),
        };
        run.update(&event, Duration::from_secs(second));
    }

    #[test]
    fn the_work_of_earlier_runs_counts_as_progress_but_not_as_speed() {
        let mut run = run(Some(10_000), 5_000);
        assert_eq!((run.done(), run.percent()), (5_000, Some(50)));
        commit_at(&mut run, 1, 6_000);
        let now = Duration::from_secs(1);
        assert_eq!(run.rate(now), Some(1000.0));
        assert_eq!(run.left(now), Some(Duration::from_secs(4)));
    }

    #[test]
    fn the_objects_of_an_unfinished_file_count_until_the_attempt_ends() {
        let mut run = run(Some(1_000), 100);
        run.apply_notice(Notice::Gathered(400), Duration::from_secs(1));
        commit_at(&mut run, 2, 300);
        assert_eq!(run.done(), 400);
        run.apply_notice(Notice::Left(&job(), None), Duration::from_secs(3));
        assert_eq!(run.done(), 300);
    }

    #[test]
    fn only_commits_change_the_count_and_it_never_decreases() {
        let mut run = run(Some(1_000), 0);
        for event in [
            Event::Fetched {
                lane: 0,
                objects: 500,
            },
            Event::Intended { lane: 0, seq: 0 },
            Event::Applied {
                lane: 0,
                seq: 0,
                took: Duration::ZERO,
            },
        ] {
            run.update(&event, Duration::from_secs(1));
        }
        assert_eq!(run.done(), 0);
        commit_at(&mut run, 2, 500);
        commit_at(&mut run, 2, 400);
        assert_eq!(run.done(), 500);
    }

    #[test]
    fn the_rate_falls_when_progress_stops() {
        let mut run = run(Some(1_000_000), 0);
        for second in 1..=60 {
            commit_at(&mut run, second, second * 10_000);
        }
        assert_eq!(run.rate(Duration::from_secs(60)), Some(10_000.0));
        let stalled = run.rate(Duration::from_secs(90)).unwrap();
        assert!((3_900.0..4_100.0).contains(&stalled), "{stalled}");
        for second in 91..=130 {
            commit_at(&mut run, second, 600_000 + (second - 90) * 100);
        }
        assert_eq!(run.rate(Duration::from_secs(130)), Some(100.0));
    }

    #[test]
    fn after_a_wait_the_estimate_forgets_the_old_speed() {
        let error = &crate::error::Error::transient("refused");
        let retry = Event::Retry {
            doing: "read",
            error,
            tries: 1,
            delay: Duration::ZERO,
        };
        for (wait, has_retry) in [(4, true), (75, true), (12, false)] {
            let mut run = run(Some(2_000), 0);
            for second in 1..=3 {
                commit_at(&mut run, second, second * 100);
            }
            if has_retry {
                run.update(&retry, Duration::from_secs(4));
            }
            commit_at(&mut run, 3 + wait, 400);
            assert_eq!(run.left(Duration::from_secs(3 + wait)), None, "{wait}");
            commit_at(&mut run, 4 + wait, 600);
            let left = run.left(Duration::from_secs(4 + wait));
            assert_eq!(left, Some(Duration::from_secs(7)), "{wait}");
        }
    }

    #[test]
    fn a_stage_forgets_its_speed_when_the_wait_ends_before_the_next_count() {
        let mut run = run(Some(2_000), 0);
        run.apply_notice(Notice::Activity("verify"), Duration::ZERO);
        for second in 0..3 {
            let counted = Notice::Counted(second * 100, Some(2_000));
            run.apply_notice(counted, Duration::from_secs(second));
        }
        run.set_waiting_for_server(true, Duration::from_secs(3));
        let now = Duration::from_secs(9);
        run.set_waiting_for_server(false, now);
        assert_eq!(run.stage_or_job_state().left(now), None);
    }

    #[test]
    fn the_wait_ends_with_the_successful_retry_and_not_with_its_announcement() {
        let mut run = run(Some(2_000), 0);
        commit_at(&mut run, 1, 100);
        run.set_waiting_for_server(true, Duration::from_secs(2));
        let now = Duration::from_secs(9);
        assert_eq!(run.outage_wait_time(now), Some(Duration::from_secs(7)));
        run.apply_notice(Notice::Recovered(Duration::ZERO), now);
        assert_eq!((run.outage_wait_time(now), run.left(now)), (None, None));
    }

    #[test]
    fn batches_that_are_all_slow_have_a_speed() {
        let mut run = run(Some(100_000), 0);
        commit_at(&mut run, 1, 100);
        for batch in 1..=6 {
            commit_at(&mut run, 1 + batch * 20, 100 + batch * 100);
            let rate = run.rate(Duration::from_secs(1 + batch * 20));
            assert_eq!(rate, (batch > 1).then_some(5.0), "{batch}");
        }
    }

    #[test]
    fn progress_never_exceeds_the_total() {
        let mut run = run(Some(100), 0);
        commit_at(&mut run, 1, 200);
        assert_eq!(
            (run.percent(), run.left(Duration::from_secs(1))),
            (Some(100), None)
        );
        assert_eq!(self::run(Some(0), 0).percent(), None);
        assert_eq!(self::run(None, 0).percent(), None);
    }

    #[test]
    fn many_commits_keep_few_samples() {
        let mut speed = Speed::default();
        for milli in 0..100_000 {
            speed.record(Duration::from_millis(milli), milli);
        }
        assert!(speed.samples.len() < 200, "{}", speed.samples.len());
        let rate = speed.per_second(Duration::from_secs(100)).unwrap();
        assert!((990.0..1010.0).contains(&rate), "{rate}");
    }

    #[test]
    fn the_estimate_of_a_restore_expects_an_index_to_get_slower_only_if_it_has() {
        for growth in [0.0, 1.0] {
            let mut run = run(Some(100_000), 0);
            run.kind = Some(JobKind::Restore);
            let time = |batches: u64| {
                (1..=batches)
                    .map(|it| 1.0 + growth * (it as f64).ln())
                    .sum::<f64>()
            };
            for batch in 1..=200 {
                run.record_committed_tally(
                    tally(batch * 100),
                    Duration::from_secs_f64(time(batch)),
                );
            }
            let left = run.left(Duration::from_secs_f64(time(200))).unwrap();
            let ratio = left.as_secs_f64() / (time(1_000) - time(200));
            assert!((0.98..1.02).contains(&ratio), "{growth}: {ratio}");
        }
    }
}
