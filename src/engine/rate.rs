//! Keeps reads and writes below `--rate`, in every window of ten seconds and not only on average.
//!
//! Each request has a cost: the time that its objects and bytes may take at the allowed rate. Three rules work
//! together. A request costs at most half a second. A request starts only when the cost of the previous one has passed.
//! And a request starts only if its cost fits into the window, together with the requests that are still running or
//! have ended within it. The last rule prevents a burst after an outage, after a stall, or when many workers start at
//! once.
//!
//! A single object, or the interrupted batch of an attempt with a higher rate, is sent whole even if it costs more than
//! ten seconds. The searches that check the indexes are not counted, because they return only ids.

use std::collections::VecDeque;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

use crate::engine::stop;
use crate::error::Result;
use crate::job::Tuning;
use crate::pipe::{Budget, Page};
use crate::retry::Policy;
use crate::sync::Mutex;

/// The length of the sliding window in which the requests must stay below the rate.
const WINDOW: Duration = Duration::from_secs(10);
/// The largest size of one request under `--rate`, as the time that its objects and bytes take at the allowed rate. Up
/// to this much of each window of the rate stays unused.
const MOST_COST: Duration = Duration::from_millis(500);
/// How long a request that does not fit into the rate window waits before it checks again.
const LOOK_AGAIN: Duration = Duration::from_millis(20);

/// The objects and bytes that one request reads or writes, as they count against `--rate`.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Amount {
    pub objects: usize,
    pub bytes: usize,
}

impl From<&Page> for Amount {
    fn from(page: &Page) -> Self {
        Amount {
            objects: page.objects_read(),
            bytes: page.bytes,
        }
    }
}

/// Keeps the requests of all lanes to one source or one sink below `--rate`.
pub(crate) struct RateLimiter {
    objects_per_second: Option<f64>,
    bytes_per_second: Option<f64>,
    is_lifted: AtomicBool,
    ledger: Mutex<RateWindow>,
}

/// The record of the running and recent requests of a [`RateLimiter`]. The cost of a request is the time that it may
/// take at the allowed rate.
#[derive(Default)]
struct RateWindow {
    /// The time at which the costs of all requests so far have passed, so that the next request may start.
    paid_at: Option<Instant>,
    /// The requests that have ended within the window, oldest first, each with its end and its cost.
    ended: VecDeque<(Instant, Duration)>,
    /// The sum of the costs of the running requests and of those that have ended within the window.
    used: Duration,
    /// The average size of an object in the last page, in bytes.
    bytes_per_object: Option<usize>,
    waited: Duration,
}

impl RateWindow {
    /// Counts a request as running and returns true, if its cost fits into the rate window. A request that costs more
    /// than the whole window is admitted when the window is empty.
    fn try_admit_request(&mut self, now: Instant, cost: Duration) -> bool {
        let is_old =
            |(ended, _): &(Instant, Duration)| now.saturating_duration_since(*ended) > WINDOW;
        while self.ended.front().is_some_and(is_old)
            && let Some((_, old)) = self.ended.pop_front()
        {
            self.used = self.used.saturating_sub(old);
        }
        let fits = self.used.is_zero() || self.used.saturating_add(cost) <= WINDOW;
        if fits {
            self.used = self.used.saturating_add(cost);
        }
        fits
    }

    /// Ends a running request, and replaces its expected cost by the actual one. The request stays in the window from
    /// its end on, because the server may have done all its work at the last moment.
    fn end_request(&mut self, now: Instant, expected: Duration, actual: Duration) {
        self.used = self.used.saturating_sub(expected).saturating_add(actual);
        self.ended.push_back((now, actual));
    }

    /// Queues a request's cost behind the earlier ones, and returns the time at which that request may start. Idle time
    /// before `since` gives no credit.
    fn reserve_start_time(&mut self, since: Instant, cost: Duration) -> Instant {
        let turn = self.paid_at.map_or(since, |it| it.max(since));
        self.paid_at = turn.checked_add(cost);
        turn
    }
}

impl RateLimiter {
    pub fn new(tuning: &Tuning) -> Self {
        RateLimiter {
            objects_per_second: tuning.objects_per_second,
            bytes_per_second: tuning.bytes_per_second,
            is_lifted: AtomicBool::new(false),
            ledger: Mutex::default(),
        }
    }

    /// True if there is no rate limit.
    pub fn is_unlimited(&self) -> bool {
        self.objects_per_second.or(self.bytes_per_second).is_none()
            || self.is_lifted.load(Ordering::Relaxed)
    }

    /// Turns the rate limits off for all later requests.
    pub fn remove_limits(&self) {
        self.is_lifted.store(true, Ordering::Relaxed);
    }

    /// Returns how long requests have waited for the rate since the last call, and resets that sum.
    pub fn take_total_time_waited(&self) -> Duration {
        std::mem::take(&mut self.ledger.lock().waited)
    }

    /// Returns the most objects that one request may ask for under the rate. With a limit in bytes, that is one object
    /// until the size of the objects is known.
    pub fn max_objects_per_request(&self) -> usize {
        if self.is_unlimited() {
            return usize::MAX;
        }
        let share = |rate: f64| (rate * MOST_COST.as_secs_f64()) as usize;
        let size = self.ledger.lock().bytes_per_object;
        let by_bytes = |rate| size.map_or(1, |size| share(rate) / size.max(1));
        let limits = [
            self.objects_per_second.map(share),
            self.bytes_per_second.map(by_bytes),
        ];
        limits.into_iter().flatten().min().unwrap_or(1).max(1)
    }

    /// Reduces the budget of a page to what one request may ask for under the rate. It also forbids requesting the next
    /// page ahead, because that request would not be counted.
    pub fn limit_page_budget(&self, budget: Budget) -> Budget {
        if self.is_unlimited() {
            return budget;
        }
        let most = u32::try_from(self.max_objects_per_request()).unwrap_or(u32::MAX);
        Budget {
            objects: budget.objects.min(most),
            prefetch_next: false,
            ..budget
        }
    }

    /// Waits until the rate allows a read of at most this many objects. After the read, call
    /// [`Permit::finish_read_and_throttle`], which waits for the actual size of the page.
    pub async fn acquire_read_permit(
        &self,
        objects: usize,
        stop: &CancellationToken,
    ) -> Result<Permit<'_>> {
        self.wait_for_permit(
            self.duration_at_allowed_rate(self.estimate_size_of_objects(objects)),
            stop,
        )
        .await
    }

    /// Estimates the size of this many objects from the size of those that were read last.
    pub fn estimate_size_of_objects(&self, objects: usize) -> Amount {
        let size = self.ledger.lock().bytes_per_object.unwrap_or(0);
        let bytes = objects.saturating_mul(size);
        Amount { objects, bytes }
    }

    /// Waits until the rate allows a write of this `amount`. Each retry needs a new permit, because the server may have
    /// carried out a write that seemed to fail.
    pub async fn acquire_write_permit(
        &self,
        amount: Amount,
        stop: &CancellationToken,
    ) -> Result<Permit<'_>> {
        let cost = self.duration_at_allowed_rate(amount);
        if !cost.is_zero() {
            let turn = self.ledger.lock().reserve_start_time(Instant::now(), cost);
            self.sleep_until(turn, stop).await?;
        }
        self.wait_for_permit(cost, stop).await
    }

    /// Counts a page that was read without a permit against the rate, and waits for the time that the page costs.
    pub async fn throttle_after_read(&self, page: &Page, policy: &Policy) -> Result<()> {
        let permit = self
            .wait_for_permit(self.duration_at_allowed_rate(page.into()), &policy.stop)
            .await?;
        permit.finish_read_and_throttle(page, &policy.stop).await
    }

    fn duration_at_allowed_rate(&self, amount: Amount) -> Duration {
        if self.is_unlimited() {
            return Duration::ZERO;
        }
        let seconds = [
            self.objects_per_second
                .map(|rate| amount.objects as f64 / rate),
            self.bytes_per_second.map(|rate| amount.bytes as f64 / rate),
        ];
        Duration::try_from_secs_f64(seconds.into_iter().flatten().fold(0.0, f64::max))
            .unwrap_or_default()
    }

    async fn wait_for_permit(
        &self,
        cost: Duration,
        stop: &CancellationToken,
    ) -> Result<Permit<'_>> {
        loop {
            let began = Instant::now();
            if self.is_unlimited() || self.ledger.lock().try_admit_request(began, cost) {
                return Ok(Permit {
                    limiter: self,
                    began,
                    expected: cost,
                    actual: cost,
                });
            }
            self.sleep_until(began + LOOK_AGAIN, stop).await?;
        }
    }

    async fn sleep_until(&self, time: Instant, stop: &CancellationToken) -> Result<()> {
        let left = time.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Ok(());
        }
        self.ledger.lock().waited += left;
        let slept = stop.run_until_cancelled(tokio::time::sleep(left)).await;
        slept.ok_or_else(stop::interrupted_error)
    }
}

/// The permission for one running request under `--rate`. Dropping it records the end of the request.
pub(crate) struct Permit<'a> {
    limiter: &'a RateLimiter,
    began: Instant,
    expected: Duration,
    actual: Duration,
}

impl Permit<'_> {
    /// Ends a read that has returned `page`, and waits for the rest of the time that the page costs at the allowed
    /// rate.
    pub async fn finish_read_and_throttle(
        mut self,
        page: &Page,
        stop: &CancellationToken,
    ) -> Result<()> {
        let limiter = self.limiter;
        if limiter.is_unlimited() {
            return Ok(());
        }
        let amount = Amount::from(page);
        self.actual = limiter.duration_at_allowed_rate(amount);
        let paid_at = {
            let mut ledger = limiter.ledger.lock();
            let size = amount.bytes.checked_div(amount.objects);
            ledger.bytes_per_object = size.or(ledger.bytes_per_object);
            ledger.reserve_start_time(self.began, self.actual);
            ledger.paid_at.unwrap_or(self.began)
        };
        drop(self);
        limiter.sleep_until(paid_at, stop).await
    }
}

impl Drop for Permit<'_> {
    fn drop(&mut self) {
        if !self.limiter.is_unlimited() {
            let mut ledger = self.limiter.ledger.lock();
            ledger.end_request(Instant::now(), self.expected, self.actual);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    fn limiter(objects_per_second: Option<f64>, bytes_per_second: Option<f64>) -> RateLimiter {
        RateLimiter::new(&Tuning {
            objects_per_second,
            bytes_per_second,
            ..Tuning::default()
        })
    }

    #[test]
    fn a_request_asks_for_half_a_second_and_at_least_one_object() {
        assert_eq!(limiter(Some(100.0), None).max_objects_per_request(), 50);
        assert_eq!(limiter(Some(0.1), None).max_objects_per_request(), 1);
        assert_eq!(limiter(None, None).max_objects_per_request(), usize::MAX);
        let both = limiter(Some(100.0), Some(20_000.0));
        assert_eq!(both.max_objects_per_request(), 1);
        both.ledger.lock().bytes_per_object = Some(1_000);
        assert_eq!(both.max_objects_per_request(), 10);
    }

    #[test]
    fn an_outage_saves_up_no_time_for_a_burst() {
        let mut ledger = RateWindow::default();
        let start = Instant::now();
        ledger.reserve_start_time(start, SECOND);
        let back = start + 60 * SECOND;
        let turns = [(); 3].map(|()| ledger.reserve_start_time(back, SECOND) - back);
        assert_eq!(turns, [Duration::ZERO, SECOND, 2 * SECOND]);
    }

    #[test]
    fn requests_that_a_server_has_held_count_from_their_end() {
        let mut ledger = RateWindow::default();
        let start = Instant::now();
        assert!((0..10).all(|_| ledger.try_admit_request(start, SECOND)));
        let back = start + 60 * SECOND;
        assert!(!ledger.try_admit_request(back, SECOND));
        (0..10).for_each(|_| ledger.end_request(back, SECOND, SECOND));
        assert!(!ledger.try_admit_request(back + WINDOW, SECOND));
        assert!(ledger.try_admit_request(back + WINDOW + SECOND, SECOND));
    }

    #[test]
    fn a_short_page_leaves_its_room_to_others_and_a_huge_one_is_not_stuck() {
        let mut ledger = RateWindow::default();
        let now = Instant::now();
        assert!(
            ledger.try_admit_request(now, 3 * WINDOW) && !ledger.try_admit_request(now, SECOND)
        );
        ledger.end_request(now, 3 * WINDOW, SECOND);
        assert!(ledger.try_admit_request(now, 9 * SECOND));
    }
}
