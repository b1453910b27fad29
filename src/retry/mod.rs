//! Retries operations: the only place that decides how long to wait and when to give up.
//!
//! Delays double from 250 ms to 30 s, with full jitter from a seeded generator. The time limit counts only time
//! without progress anywhere in the run, so a slow success elsewhere keeps a job alive. Only transient errors are
//! retried. `backoff` is used only as a sequence of delays, because the time limit of its own retry loop ignores
//! progress, and its jitter cannot be seeded.

mod silence;
mod suspend;
mod watch;

pub(crate) use silence::{
    NOTABLE_SILENCE, Route, UnderWay, ended_silences, silence, silence_before_failure,
};
pub(crate) use suspend::watch_for_suspends;
pub(crate) use watch::Turn;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use backoff::backoff::Backoff as _;
use tokio_util::sync::CancellationToken;

use crate::count::retries;
use crate::error::{Error, Kind, Reaction, Result};
use crate::sync::Mutex;
use watch::{NextTry, Watch};

/// The maximum delay that a server may request; longer ones are shortened.
pub const LONGEST_ASKED: Duration = Duration::from_secs(300);

/// When the run last made progress, and how many retries it needed. Shared by everything that retries.
#[derive(Clone)]
pub struct Progress {
    last: Arc<Mutex<Instant>>,
    retries: Arc<AtomicU64>,
    has_begun: Arc<AtomicBool>,
    watch: Watch,
}

impl Progress {
    /// Records the first contact with the server, so that the wait for it does not count as time without progress.
    /// Later calls do nothing; otherwise a stage that reconnects on each retry could run forever.
    pub fn begin(&self) {
        if !self.has_begun.swap(true, Ordering::Relaxed) {
            self.touch();
        }
    }

    /// Records progress at the current time.
    pub fn touch(&self) {
        *self.last.lock() = Instant::now();
    }

    /// The number of retries so far.
    pub fn retries(&self) -> u64 {
        self.retries.load(Ordering::Relaxed)
    }

    /// Counts a retry that follows its failure without a delay.
    pub(crate) fn count_retry(&self) {
        self.retries.fetch_add(1, Ordering::Relaxed);
    }

    /// The same progress, with a listener for the operations that are retried.
    pub(crate) fn watched_by(self, listener: impl Fn(Turn) + Send + Sync + 'static) -> Self {
        Progress {
            watch: Watch::new(listener),
            ..self
        }
    }

    fn last(&self) -> Instant {
        *self.last.lock()
    }
}

impl Default for Progress {
    fn default() -> Self {
        Progress {
            last: Arc::new(Mutex::new(Instant::now())),
            retries: Arc::default(),
            has_begun: Arc::default(),
            watch: Watch::default(),
        }
    }
}

/// An operation that failed and will be retried.
pub struct Waiting<'a> {
    /// The operation.
    pub doing: &'a str,
    /// Why it failed.
    pub error: &'a Error,
    /// The number of attempts so far.
    pub tries: u32,
    /// The delay before the next attempt.
    pub delay: Duration,
}

/// The retry settings of a run; cheap to clone.
#[derive(Clone)]
pub struct Policy {
    /// The maximum of the first delay.
    pub first_delay: Duration,
    /// The maximum of all delays.
    pub longest_delay: Duration,
    /// How long to retry without any progress; `None` means forever.
    pub patience: Option<Duration>,
    /// How long to retry the first connection to a server; `None` means as long as `patience`. Shorter, because the
    /// user may be waiting at a terminal and may have typed a wrong address.
    pub first_contact: Option<Duration>,
    /// How long to wait for a server that is not running yet, if requested; zero means forever.
    pub wait_for_server: Option<Duration>,
    /// The seed of the jitter, for repeatable delays.
    pub seed: u64,
    /// The progress of the run.
    pub progress: Progress,
    /// Cancelled to stop the run; this ends every wait at once.
    pub stop: CancellationToken,
    /// Called before every wait.
    pub observer: Arc<dyn Fn(&Waiting<'_>) + Send + Sync>,
}

impl Default for Policy {
    fn default() -> Self {
        Policy {
            first_delay: time_of_tests("RETRY_DELAY").unwrap_or(Duration::from_millis(250)),
            longest_delay: Duration::from_secs(30),
            patience: Some(Duration::from_secs(15 * 60)),
            first_contact: None,
            wait_for_server: None,
            seed: fastrand::u64(..),
            progress: Progress::default(),
            stop: CancellationToken::new(),
            observer: Arc::new(|_| ()),
        }
    }
}

/// Waits before a file that seems damaged or missing is read a second time. A store or its proxy may give one wrong
/// answer, but a file that is really gone is not waited for. Blocks the thread.
pub(crate) fn pause_before_second_reading() {
    std::thread::sleep(Policy::default().first_delay);
}

/// The retry limit of this many seconds, for requests that no job depends on.
pub(crate) fn short_limit(seconds: u64) -> Option<Duration> {
    time_of_tests("SHORT_LIMIT").or(Some(Duration::from_secs(seconds)))
}

/// The tests shorten some times of the programs that they start. A release build ignores their variables.
fn time_of_tests(name: &str) -> Option<Duration> {
    if !cfg!(debug_assertions) {
        return None;
    }
    humantime::parse_duration(&std::env::var(format!("ELYSIACTL_TEST_{name}")).ok()?).ok()
}

impl Policy {
    /// The same policy with its own progress. Otherwise successful requests within a stage could keep a failing stage
    /// alive forever. Its retries count for the whole run.
    #[must_use]
    pub fn apart(&self) -> Policy {
        Policy {
            progress: Progress {
                retries: self.progress.retries.clone(),
                watch: self.progress.watch.clone(),
                ..Progress::default()
            },
            ..self.clone()
        }
    }

    /// Starts the attempts of one operation. `doing` names it in events.
    pub fn tries<'a>(&'a self, doing: &'a str) -> Tries<'a> {
        let delays = backoff::ExponentialBackoff {
            initial_interval: self.first_delay,
            current_interval: self.first_delay,
            max_interval: self.longest_delay,
            multiplier: 2.0,
            randomization_factor: 0.0,
            max_elapsed_time: None,
            ..Default::default()
        };
        Tries {
            policy: self,
            doing,
            delays,
            count: 0,
            next: None,
            began: Instant::now(),
        }
    }

    /// Runs `operation` until it succeeds, fails permanently, or makes no progress for too long.
    pub async fn run<T, F: Future<Output = Result<T>>>(
        &self,
        doing: &str,
        mut operation: impl FnMut() -> F,
    ) -> Result<T> {
        let mut tries = self.tries(doing);
        loop {
            match operation().await {
                Ok(value) => return Ok(value),
                Err(error) => tries.pause(error).await?,
            }
        }
    }
}

/// The attempts of one operation, for a caller that handles some errors itself.
pub struct Tries<'a> {
    policy: &'a Policy,
    doing: &'a str,
    delays: backoff::ExponentialBackoff,
    count: u32,
    next: Option<NextTry>,
    began: Instant,
}

impl Tries<'_> {
    /// Waits before the next attempt. Returns an error instead of waiting in three cases: a permanent error at once,
    /// a transient one as [`Kind::Exhausted`] when the time is up, and [`Kind::Interrupted`] if the run must stop.
    pub async fn pause(&mut self, error: Error) -> Result<()> {
        self.count += 1;
        if let Some(next) = self.next.take() {
            next.fail();
        }

        let after = match error.reaction() {
            Reaction::Transient { after } | Reaction::TimedOut { after } => after,
            Reaction::Suspect => None,
            _ => return Err(error),
        };
        if self.policy.stop.is_cancelled() {
            return Err(interrupted(error));
        }

        let stuck_since = self.policy.progress.last().max(self.began);
        let stuck_since = stuck_since.max(suspend::awake_since().unwrap_or(stuck_since));
        let left = match self.policy.patience {
            Some(patience) => patience.saturating_sub(stuck_since.elapsed()),
            None => Duration::MAX,
        };
        if left.is_zero() {
            return Err(exhausted(error, self.count, self.began.elapsed()));
        }

        // Shortens the last delay, so that the last attempt happens when the time is up and not earlier.
        let delay = self.delay(after).min(left);
        let watch = self.policy.progress.watch.clone();
        watch.tell(Turn::Failed(self.policy.patience.map(|_| left)));
        (self.policy.observer)(&Waiting {
            doing: self.doing,
            error: &error,
            tries: self.count,
            delay,
        });

        tokio::select! {
            () = tokio::time::sleep(delay) => {}
            () = self.policy.stop.cancelled() => return Err(interrupted(error)),
        }
        self.next = Some(NextTry {
            watch,
            stop: self.policy.stop.clone(),
            began: Instant::now(),
        });
        Ok(())
    }

    /// Counts a retry and returns its delay.
    fn delay(&mut self, server_asks: Option<Duration>) -> Duration {
        let ceiling = self
            .delays
            .next_backoff()
            .unwrap_or(self.policy.longest_delay);
        // Each retry of the run has its own draw, so that workers that fail together do not return together.
        let number = self.policy.progress.retries.fetch_add(1, Ordering::Relaxed);
        let mut jitter =
            fastrand::Rng::with_seed(self.policy.seed ^ fastrand::Rng::with_seed(number).u64(..));
        let jittered = ceiling.mul_f64(jitter.f64());
        server_asks.map_or(jittered, |asked| asked.min(LONGEST_ASKED).max(jittered))
    }
}

fn interrupted(error: Error) -> Error {
    Error::new(
        Kind::Interrupted,
        "interrupted while waiting for the next retry",
    )
    .with_cause(error)
}

/// Changes "cannot reach X: refused" to "cannot reach X after 8 retries in 2m 5s: refused".
fn exhausted(error: Error, tries: u32, elapsed: Duration) -> Error {
    // A key that was not renewed in time is a refused key.
    let cause = std::error::Error::source(&error).and_then(|it| it.downcast_ref::<Error>());
    let refusal = cause.filter(|it| it.kind() == Kind::Unauthorised);
    let (kind, error) = refusal.map_or((Kind::Exhausted, &error), |it| (it.kind(), it));
    let elapsed = humantime::format_duration(Duration::from_secs(elapsed.as_secs().max(1)));
    let tries = retries(tries.saturating_sub(1).into());
    let message = match error.message().split_once(": ") {
        Some((what, why)) => format!("{what} after {tries} in {elapsed}: {why}"),
        None => format!("{} after {tries} in {elapsed}", error.message()),
    };
    Error::new(kind, message)
        .of_unloaded(error.unloaded().cloned())
        .with_hint_of(error)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fast() -> Policy {
        Policy {
            first_delay: Duration::from_micros(1),
            longest_delay: Duration::from_micros(10),
            seed: 1,
            ..Policy::default()
        }
    }

    #[tokio::test]
    async fn transient_errors_are_retried_and_each_wait_is_reported() {
        let told = Arc::new(Mutex::new(Vec::new()));
        let listener = told.clone();
        let policy = Policy {
            observer: Arc::new(move |waiting| {
                listener
                    .lock()
                    .push((waiting.tries, waiting.error.to_string()))
            }),
            ..fast()
        };
        let left = std::cell::Cell::new(3);
        let done = policy
            .run("try", async || {
                left.set(left.get() - 1);
                if left.get() == 0 {
                    Ok("done")
                } else {
                    Err(Error::transient("busy"))
                }
            })
            .await;
        assert_eq!(done.unwrap(), "done");
        assert_eq!(
            *told.lock(),
            [(1, "busy".to_owned()), (2, "busy".to_owned())]
        );
    }

    #[tokio::test]
    async fn a_permanent_error_is_not_retried() {
        let tries = std::cell::Cell::new(0);
        let policy = fast();
        let failed: Result<()> = policy
            .run("try", async || {
                tries.set(tries.get() + 1);
                Err(Error::new(Kind::Unauthorised, "no"))
            })
            .await;
        assert_eq!(
            (failed.unwrap_err().kind(), tries.get()),
            (Kind::Unauthorised, 1)
        );
    }

    #[tokio::test]
    async fn retries_end_after_too_much_time_without_progress() {
        let policy = Policy {
            patience: Some(Duration::ZERO),
            ..fast()
        };
        let failed: Result<()> = policy
            .run("try", async || {
                Err(Error::transient("cannot reach X: refused"))
            })
            .await;
        let error = failed.unwrap_err();
        assert_eq!(
            (error.kind(), error.message()),
            (
                Kind::Exhausted,
                "cannot reach X after 0 retries in 1s: refused"
            )
        );
    }

    #[tokio::test]
    async fn a_stop_ends_the_wait() {
        let policy = Policy {
            first_delay: Duration::from_secs(3600),
            longest_delay: Duration::from_secs(3600),
            patience: None,
            ..fast()
        };
        policy.stop.cancel();
        let failed: Result<()> = policy
            .run("try", async || Err(Error::transient("busy")))
            .await;
        assert_eq!(failed.unwrap_err().kind(), Kind::Interrupted);
    }

    #[test]
    fn delays_double_up_to_the_maximum_and_repeat_with_the_same_seed() {
        let policy = Policy {
            seed: 7,
            ..Policy::default()
        };
        let delays = |count: usize| -> Vec<Duration> {
            let policy = Policy {
                progress: Progress::default(),
                ..policy.clone()
            };
            let mut tries = policy.tries("x");
            (0..count).map(|_| tries.delay(None)).collect()
        };
        assert_eq!(delays(12), delays(12));
        assert_ne!(policy.tries("x").delay(None), policy.tries("x").delay(None));
        for (index, delay) in delays(12).iter().enumerate() {
            assert!(
                *delay <= Duration::from_millis(250 << index).min(Duration::from_secs(30)),
                "{index}: {delay:?}"
            );
        }
        for (asked, kept) in [(77, 77), (0, 0), (3_000, 300), (u64::MAX, 300)] {
            let delay = policy.tries("x").delay(Some(Duration::from_secs(asked)));
            assert_eq!(delay.as_secs(), kept, "{asked}");
        }
    }

    #[tokio::test]
    async fn the_last_attempt_happens_when_the_time_is_up() {
        for asked in [None, Some(Duration::from_secs(3_600)), Some(Duration::MAX)] {
            let patience = Duration::from_millis(80);
            let policy = Policy {
                patience: Some(patience),
                first_delay: Duration::from_millis(20),
                seed: 3,
                ..Policy::default()
            };
            let mut tries = 0;
            let began = Instant::now();
            let failed: Result<()> = policy
                .run("try", || {
                    tries += 1;
                    let error = Error::transient("busy");
                    let error = error.with_reaction(Reaction::Transient { after: asked });
                    std::future::ready(Err(error))
                })
                .await;
            assert_eq!(failed.unwrap_err().kind(), Kind::Exhausted);
            assert!(began.elapsed() >= patience, "{asked:?}");
            assert!(tries > 1, "{asked:?}: a long delay must not end the tries");
        }
    }

    #[tokio::test]
    async fn only_a_success_after_a_failure_is_a_recovery() {
        let permanent = Err(Error::new(Kind::Failed, "no"));
        for (failures, last, expected) in [
            (0, Ok(()), &[][..]),
            (2, Ok(()), &[false, false, true]),
            (1, permanent, &[false]),
        ] {
            let heard = Arc::new(Mutex::new(Vec::new()));
            let list = heard.clone();
            let progress = Progress::default()
                .watched_by(move |it| list.lock().push(matches!(it, Turn::Recovered(_))));
            let mut results = (0..failures)
                .map(|_| Err(Error::transient("busy")))
                .chain([last]);
            let policy = Policy { progress, ..fast() }.apart();
            let _ = policy
                .run("try", || std::future::ready(results.next().unwrap()))
                .await;
            assert_eq!(*heard.lock(), expected);
        }
    }
}
