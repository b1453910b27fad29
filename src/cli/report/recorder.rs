//! Turns the events of the process into the history of each job, and says what people should hear of it at once.

use std::time::Duration;

use crate::cli::listeners::Slots;
use crate::cli::output::Clock;
use crate::cli::report::account;
use crate::count::omits_names;
use crate::engine::Memory;
use crate::error::{Error, Kind, Remedy};
use crate::event::{Event, Notice};
use crate::job::{JobId, JobKind};
use crate::journal::StateDir;
use crate::journal::history::{
    AttemptEnd, AttemptRecord, CLOSE, History, MOVING, Outage, ShownPlan,
};
use crate::retry::{ended_silences, silence_before_failure};

/// The maximum number of samples of an attempt at a checkpoint, where each record carries the whole history.
const MAX_SAMPLES_IN_CHECKPOINT: usize = 60;

/// A first retry within this time is not announced, unless a silence has led to it: one lost connection is routine, and
/// the result counts it.
const SILENT_RETRY_WINDOW: Duration = Duration::from_secs(1);
/// How often a limit may refuse one request before that counts as an outage. A job finds a limit only by such refusals.
const ROUTINE_REFUSALS: u32 = 2;

/// How long the cleanup retries after a job has given up, in milliseconds. So short a wait is not announced as a
/// further outage.
const CLEANUP_RETRY_MILLIS: i64 = 30_000;

/// An event in a job's history that the user is told at once. Times are in milliseconds.
#[derive(Debug, PartialEq, Eq)]
pub enum News {
    /// Requests have begun to fail.
    Outage {
        cause: String,
        hint: Option<String>,
        gives_up: Option<i64>,
    },
    /// Requests succeed again after an outage.
    Recovery { millis: i64, retries: u64 },
    /// The job that starts next has this many collections, which are too many for its subject to name.
    LargeGroup { collections: u64 },
    /// The job is done, after this running time in all of its attempts.
    Done { millis: i64, remarks: Vec<String> },
}

/// Records the history of each job.
pub struct JobHistoryRecorder {
    /// Where histories are stored. If `None`, nothing is written, but outages are still announced.
    pub jobs: Option<StateDir>,
    /// The jobs that have started, in order.
    pub started: Vec<JobId>,
    clock: Clock,
    /// The milliseconds by which the system's clock had jumped when the open attempts began.
    earlier_jump: i64,
    slots: Slots<OpenAttemptStack>,
    news: Vec<News>,
}

/// The attempts that have not ended in one slot, whose jobs run one after the other or inside each other, and the plans
/// of its next job.
#[derive(Default)]
struct OpenAttemptStack {
    /// The attempts that have not ended. Events belong to the last one; an earlier one waits for it, as a clear does
    /// for its backup.
    open: Vec<Attempt>,
    /// The plans of the next job. During a job there are others, such as that of a comparison.
    plans: Vec<ShownPlan>,
}

#[derive(Default)]
struct Attempt {
    /// The id of the job; `None` until the job is created or found.
    job: Option<JobId>,
    /// The kind of the job; `None` until the job has started.
    kind: Option<JobKind>,
    run: AttemptRecord,
    /// The history of the job without this attempt.
    earlier: History,
    gives_up: Option<i64>,
    /// What was announced about the current outage, until its end is announced.
    told: Option<AnnouncedOutage>,
}

/// What the user was last told about an outage.
#[derive(Clone, Copy)]
struct AnnouncedOutage {
    gives_up: Option<i64>,
    is_only_grpc: bool,
}

impl AnnouncedOutage {
    /// True if the outage must be announced again in its `present` state: the announced time limit has passed and the
    /// job still waits, or REST is back while gRPC is not.
    fn needs_new_announcement(self, present: AnnouncedOutage, now: i64) -> bool {
        let has_passed = self.gives_up.is_some_and(|it| it <= now);
        let waits_on = present
            .gives_up
            .is_none_or(|it| it - now > CLEANUP_RETRY_MILLIS);
        has_passed && waits_on || present.is_only_grpc && !self.is_only_grpc
    }
}

impl Attempt {
    fn starting(now: i64) -> Self {
        let mut run = AttemptRecord::starting_at(now);
        run.record_stage_start(now, "prepare");
        Attempt {
            run,
            ..Attempt::default()
        }
    }

    /// Returns the news that an announced outage is over, once no further retry could belong to it. Returns it only
    /// once.
    fn take_outage_recovery_news(&mut self, now: i64) -> Option<News> {
        let last = self
            .run
            .outages
            .last()
            .filter(|it| it.is_over && now - it.noticed >= CLOSE)?;
        self.told.take().map(|_| News::Recovery {
            millis: last.to - last.from,
            retries: last.retries,
        })
    }

    /// Adds to an outage that has just ended the silence in which its last retry has waited.
    fn count_last_silence(&mut self, now: i64) {
        let is_just_over = |outage: &Outage| outage.is_over && now - outage.noticed < CLOSE;
        if self.run.outages.last().is_some_and(is_just_over) {
            for silence in ended_silences() {
                let from = now - millis(silence.start.elapsed());
                let to = now - millis(silence.end.elapsed());
                self.run.extend_outage_through_silence(from, to);
            }
        }
    }

    fn record_progress_count(&mut self, now: i64, done: u64, total: Option<u64>) {
        if self
            .run
            .counted
            .replace((done, total))
            .is_some_and(|(done_before, _)| done_before < done)
        {
            self.run.end_outage_on_progress(now);
        }
    }

    fn sample_and_write_history(&mut self, jobs: Option<&StateDir>, now: i64) {
        let (Some(jobs), Some(job)) = (jobs, &self.job) else {
            return;
        };
        self.run.advance_clock_to(now);
        // A sample between two batches would show a standstill and a burst in the place of their speed.
        let is_moving = self.run.latest_stage().is_some_and(|it| it == MOVING)
            && self.run.current_outage().is_none();
        if !is_moving || self.run.ending.is_some() {
            self.run
                .add_sample_if_due(now, self.run.ending.is_some(), process_memory_bytes);
        }
        let mut run = self.run.clone();
        if jobs.checkpoint().is_some() {
            run.thin_samples_to(MAX_SAMPLES_IN_CHECKPOINT);
        }
        jobs.write_history(job, &self.earlier.with_attempt_added(&run));
    }
}

impl OpenAttemptStack {
    fn current_or_new_attempt(&mut self, now: i64) -> &mut Attempt {
        if self.open.is_empty() {
            self.open.push(Attempt::starting(now));
        }
        let last = self.open.len() - 1;
        &mut self.open[last]
    }

    fn take_attempt_of_job(&mut self, job: Option<&JobId>) -> Option<Attempt> {
        let at = self.open.iter().position(|it| it.job.as_ref() == job)?;
        Some(self.open.remove(at))
    }

    /// Makes the attempt of `job` the current one, and starts it if there is none. The events from before any job was
    /// known become part of a new attempt.
    fn switch_to_job(&mut self, jobs: Option<&StateDir>, job: &JobId, now: i64) -> &mut Attempt {
        let attempt = self.take_attempt_of_job(Some(job)).unwrap_or_else(|| {
            let mut attempt = self
                .take_attempt_of_job(None)
                .unwrap_or_else(|| Attempt::starting(now));
            let mut earlier = jobs.map(|it| it.read_history(job)).unwrap_or_default();
            attempt
                .earlier
                .warnings
                .iter()
                .for_each(|it| earlier.add_warning(it));
            attempt
                .run
                .set_objects_done_earlier(earlier.runs.last().map_or(0, |it| it.done));
            Attempt {
                job: Some(job.clone()),
                earlier,
                ..attempt
            }
        });
        self.open.push(attempt);
        self.current_or_new_attempt(now)
    }
}

impl JobHistoryRecorder {
    pub fn new(clock: Clock) -> Self {
        JobHistoryRecorder {
            jobs: None,
            started: Vec::new(),
            clock,
            earlier_jump: 0,
            slots: Slots::default(),
            news: Vec::new(),
        }
    }

    /// The current time for the history, in milliseconds. It follows jumps of the system clock only while no attempt is
    /// open, because durations are differences of these times.
    fn now(&mut self) -> i64 {
        if self.slots.all().iter().all(|it| it.open.is_empty()) {
            self.earlier_jump += self.clock_jump();
        }
        self.steady_time()
    }

    fn steady_time(&self) -> i64 {
        self.clock.steady_time().as_millisecond() + self.earlier_jump
    }

    /// How far the system's clock is ahead of the time of the history, in milliseconds.
    fn clock_jump(&self) -> i64 {
        self.clock.time().as_millisecond() - self.steady_time()
    }

    /// Removes and returns the [`News`] that were recorded since the last call.
    pub fn take_news(&mut self) -> Vec<News> {
        std::mem::take(&mut self.news)
    }

    pub fn record_event(&mut self, event: &Event<'_>) {
        let now = self.now();
        let jump = self.clock_jump();
        let jobs = self.jobs.as_ref();
        let slot = self.slots.of(event);
        self.news.extend(
            slot.current_or_new_attempt(now)
                .take_outage_recovery_news(now),
        );

        match event {
            Event::Planned(plan) => {
                ShownPlan::append_unless_full(&mut slot.plans, &plan.title, &plan.fields)
            }
            Event::Started {
                job,
                kind,
                kept,
                subject,
                ..
            } => {
                if omits_names(subject)
                    && let Some(listed) = jobs.and_then(|it| it.job(job))
                    && let Ok(state) = listed.state
                {
                    let collections = state.spec.identity.collections.len() as u64;
                    self.news.push(News::LargeGroup { collections });
                }

                let plans = std::mem::take(&mut slot.plans);
                let attempt = slot.switch_to_job(jobs, job, now);
                attempt.kind = Some(*kind);
                if !plans.is_empty() {
                    attempt.earlier.plans = plans;
                }
                attempt
                    .run
                    .set_objects_done_earlier(kept.accepted + kept.rejected);
                attempt.run.record_stage_start(now, "prepare");
                attempt.sample_and_write_history(jobs, now);
                self.started.push((*job).clone());
            }
            Event::Stage { doing } => slot
                .current_or_new_attempt(now)
                .run
                .record_stage_start(now, doing),
            Event::Compared { objects, total } => slot
                .current_or_new_attempt(now)
                .record_progress_count(now, *objects, *total),
            Event::Committed { tally, .. } => {
                let run = &mut slot.current_or_new_attempt(now).run;
                let done = tally.accepted + tally.rejected;
                if done > run.done {
                    run.record_stage_start(now, MOVING);
                }
                run.raise_done_count_to(done);
                run.end_outage_on_progress(now);
                run.add_sample_if_due(now, false, process_memory_bytes);
            }
            Event::Retry {
                error,
                tries,
                delay,
                ..
            } if error.is_request_limit()
                && *tries <= ROUTINE_REFUSALS
                && *delay <= SILENT_RETRY_WINDOW =>
            {
                slot.current_or_new_attempt(now).run.limit_retries += 1;
            }
            Event::Retry {
                doing,
                error,
                tries,
                delay,
            } => {
                let attempt = slot.current_or_new_attempt(now);
                attempt
                    .run
                    .record_retry(now, millis(*delay), doing, error.message());
                let silence = millis(silence_before_failure());
                attempt.run.date_new_outage(silence, jump);
                attempt.sample_and_write_history(jobs, now);
                let is_lasting = *tries > 1 || silence > 0 || *delay >= SILENT_RETRY_WINDOW;
                let present = AnnouncedOutage {
                    gives_up: attempt.gives_up,
                    is_only_grpc: error.remedy() == Some(&Remedy::ResumeOverRest),
                };
                let told = attempt.told;
                if told.map_or(is_lasting, |it| it.needs_new_announcement(present, now)) {
                    attempt.told = Some(present);
                    // Before a job has started, the cause is often a wrong address.
                    let hint = if self.started.is_empty() {
                        error.hint()
                    } else {
                        None
                    };
                    self.news.push(News::Outage {
                        cause: error.message().to_owned(),
                        hint: hint.map(str::to_owned),
                        gives_up: attempt.gives_up.map(|it| it.saturating_add(jump)),
                    });
                }
            }
            Event::Warning(text) => slot.current_or_new_attempt(now).earlier.add_warning(text),
            _ => {}
        }
        slot.current_or_new_attempt(now).count_last_silence(now);
    }

    pub fn record_notice(&mut self, notice: Notice<'_>) {
        let now = self.now();
        let jobs = self.jobs.as_ref();
        let slot = self.slots.current_mut();
        let attempt = slot.current_or_new_attempt(now);

        match notice {
            Notice::Resuming(job, attempts) => {
                let attempt = slot.switch_to_job(jobs, job, now);
                if attempt.earlier.runs.is_empty() {
                    attempt.earlier.dropped_runs = attempts.into();
                }
                attempt.sample_and_write_history(jobs, now);
            }
            Notice::Activity(doing) => attempt.run.record_stage_start(now, doing),
            Notice::Counted(done, total) => attempt.record_progress_count(now, done, total),
            Notice::Moving => attempt.run.record_stage_start(now, MOVING),
            // The history keeps only what a later attempt does not repeat.
            Notice::Gathered(_) => {}
            // The warning itself follows.
            Notice::Alert(_) => {}
            Notice::SchemaOnly
            | Notice::UncountedTenants(_)
            | Notice::Silence(_)
            | Notice::Detail(_) => {}
            Notice::Unchanged(count) => attempt.earlier.unchanged = count,
            Notice::GivesUpIn(left) => {
                attempt.gives_up = left.map(|it| now.saturating_add(millis(it)))
            }
            Notice::Recovered(ago) => {
                attempt.run.record_retry_success(now, millis(ago));
                attempt.count_last_silence(now);
            }
            Notice::Verified(verdict) => {
                attempt.earlier.verification = attempt.earlier.verification.max(Some(verdict));
                attempt.sample_and_write_history(jobs, now);
            }
            Notice::Judged(job, summary) => {
                slot.plans.clear();
                let Some(mut attempt) = slot.take_attempt_of_job(Some(job)) else {
                    return;
                };
                attempt
                    .run
                    .raise_done_count_to(summary.tally.accepted + summary.tally.rejected);
                attempt.run.ending = Some(AttemptEnd::new(summary.verdict.exit_code(), None));
                self.end_and_save_attempt(&mut attempt, None);

                let stored = self.jobs.as_ref().map(|it| it.read_history(job));
                let is_current =
                    |it: &History| it.runs.last().is_some_and(|it| it.last == attempt.run.last);
                let history = stored
                    .filter(is_current)
                    .unwrap_or_else(|| attempt.earlier.with_attempt_added(&attempt.run));
                self.news.push(News::Done {
                    millis: history.running_time_millis(),
                    remarks: account::summary_line_remarks(&history, attempt.kind),
                });
            }
            Notice::Left(job, Some(error))
                if is_command_refusal(error) && !self.started.contains(job) =>
            {
                if let (Some(jobs), Some(refused)) = (jobs, slot.take_attempt_of_job(Some(job))) {
                    jobs.write_history(job, &refused.earlier);
                }
            }
            Notice::Left(job, error) => {
                if let Some(mut attempt) = slot.take_attempt_of_job(Some(job)) {
                    attempt.run.is_part = error.is_none();
                    attempt.run.ending = Some(AttemptEnd::new(0, None));
                    self.end_and_save_attempt(&mut attempt, error);
                }
            }
        }
    }

    fn end_and_save_attempt(&mut self, attempt: &mut Attempt, error: Option<&Error>) {
        let now = self.steady_time();
        match error {
            Some(error) => {
                attempt.run.ending = Some(AttemptEnd::new(
                    error.kind().exit_code(),
                    Some(error.message()),
                ))
            }
            None => attempt.run.record_retry_success(now, 0),
        }
        if attempt.told.is_some() && error.is_some_and(|it| it.kind() == Kind::Exhausted) {
            // The tries that were dropped at the end have not succeeded.
            attempt
                .run
                .outages
                .last_mut()
                .into_iter()
                .for_each(|it| it.is_over = false);
        }
        attempt.count_last_silence(now);
        self.news
            .extend(attempt.take_outage_recovery_news(now + CLOSE));
        attempt.sample_and_write_history(self.jobs.as_ref(), now);
    }

    /// Writes the histories. After a kill, they lack only the time since the last call.
    pub fn save_open_attempts(&mut self) {
        let now = self.now();
        for attempt in self.slots.all().iter_mut().flat_map(|it| &mut it.open) {
            attempt.count_last_silence(now);
            self.news.extend(attempt.take_outage_recovery_news(now));
            attempt.sample_and_write_history(self.jobs.as_ref(), now);
        }
    }

    /// Records that a second signal ends the process with this exit code.
    pub fn record_forced_exit(&mut self, code: u8) {
        for attempt in self.slots.all().iter_mut().flat_map(|it| &mut it.open) {
            attempt.run.ending = Some(AttemptEnd::new(code, Some("ended by a second signal")));
        }
        self.save_open_attempts();
    }

    /// Ends the attempts that are still open, because the process ends.
    pub fn end_open_attempts(&mut self, error: Option<&Error>) {
        let open = Vec::from_iter(self.slots.all().iter_mut().flat_map(|it| it.open.drain(..)));
        for mut attempt in open {
            self.end_and_save_attempt(&mut attempt, error);
        }
    }
}

/// True if the error refuses the command itself: a usage error, a mismatch or a declined question. If that happens
/// before the job has started, the history records no attempt.
fn is_command_refusal(error: &Error) -> bool {
    matches!(error.kind(), Kind::Usage | Kind::Mismatch | Kind::Declined)
}

fn millis(time: Duration) -> i64 {
    i64::try_from(time.as_millis()).unwrap_or(i64::MAX)
}

/// The memory of this process in bytes; `None` if the system does not tell.
fn process_memory_bytes() -> Option<u64> {
    Memory::now().map(|it| it.resident)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::output::testing::{ManualClock, clock_after_sleep};

    const SECOND: Duration = Duration::from_secs(1);

    /// A recorder after 20 seconds with a retry in each, of which the last has not failed.
    fn after_a_cut(hands: &ManualClock) -> JobHistoryRecorder {
        let mut recorder = JobHistoryRecorder::new(hands.clock());
        let error = &Error::transient("refused");
        let gives_up = Some(recorder.now() + 60_000);
        for tries in 0..20 {
            recorder.record_notice(Notice::GivesUpIn(Some(SECOND * (60 - tries))));
            recorder.record_event(&Event::Retry {
                doing: "write",
                error,
                tries,
                delay: SECOND,
            });
            recorder.record_event(&Event::Fetched {
                lane: 0,
                objects: 1,
            });
            hands.forward(SECOND);
            recorder.save_open_attempts();
        }
        hands.forward(SECOND);
        recorder.record_notice(Notice::Recovered(SECOND));
        assert_eq!(
            recorder.take_news(),
            [News::Outage {
                cause: "refused".to_owned(),
                hint: None,
                gives_up
            }]
        );
        recorder
    }

    #[test]
    fn an_outage_is_told_at_its_start_and_at_its_end() {
        let hands = ManualClock::default();
        let mut recorder = after_a_cut(&hands);
        hands.forward(2 * SECOND);
        recorder.save_open_attempts();
        assert_eq!(
            recorder.take_news(),
            [News::Recovery {
                millis: 20_000,
                retries: 20
            }]
        );
        recorder.end_open_attempts(None);
        assert_eq!(recorder.take_news(), []);
    }

    fn retry(
        recorder: &mut JobHistoryRecorder,
        left: Option<Duration>,
        error: &Error,
    ) -> Vec<News> {
        recorder.record_notice(Notice::GivesUpIn(left));
        recorder.record_event(&Event::Retry {
            doing: "read",
            error,
            tries: 2,
            delay: SECOND,
        });
        recorder.take_news()
    }

    #[test]
    fn an_outage_is_told_again_if_its_line_is_no_longer_true() {
        let hands = ManualClock::default();
        let mut recorder = JobHistoryRecorder::new(hands.clock());
        let error = Error::transient("refused");
        let of_grpc = Error::transient("refused").with_remedy(Remedy::ResumeOverRest, "");
        for (left, error, lines) in [
            (Some(30), &error, 1),
            (Some(10), &error, 0),
            (Some(30), &error, 0),
            (None, &error, 1),
            (None, &error, 0),
            (None, &of_grpc, 1),
            (None, &of_grpc, 0),
        ] {
            let news = retry(&mut recorder, left.map(Duration::from_secs), error);
            assert_eq!(news.len(), lines, "{left:?} {news:?}");
            hands.forward(20 * SECOND);
        }
    }

    #[test]
    fn a_sleep_of_the_machine_moves_times_of_day_and_no_duration() {
        let mut recorder = JobHistoryRecorder::new(Clock::system());
        recorder.record_notice(Notice::Moving);
        let hour = 3_600_000;
        // The attempt began an hour before the present time of day.
        recorder.clock = clock_after_sleep(3_600 * SECOND);
        recorder.slots.current_mut().open[0] = Attempt::starting(recorder.steady_time());
        let before = jiff::Timestamp::now().as_millisecond();
        let news = retry(&mut recorder, Some(60 * SECOND), &Error::transient("no"));
        let is_soon = |it: i64| (before - 1_000..before + hour / 2).contains(&it);
        assert!(matches!(news[..], [News::Outage { gives_up: Some(it), .. }] if is_soon(it)));
        let run = &recorder.slots.current_mut().open[0].run;
        assert!(is_soon(run.outages[0].time_of_day()));
        assert!(run.outages[0].to - run.started < hour / 2);
        recorder.end_open_attempts(None);
        assert!(is_soon(recorder.now()));
    }

    #[test]
    fn a_process_that_gives_up_tells_no_recovery() {
        let mut recorder = after_a_cut(&ManualClock::default());
        recorder.end_open_attempts(Some(&Error::new(Kind::Exhausted, "gave up")));
        assert_eq!(recorder.take_news(), []);
    }
}
