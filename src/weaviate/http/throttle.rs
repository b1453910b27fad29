//! Slows down the requests to a server whose gateway limits their rate or their number, over REST and gRPC together.
//!
//! No refusal says which limit was reached. If other requests are in flight, fewer are sent at once; if the refused one was
//! alone, requests get a gap between them. Both limits ease again with each answer. Before the first refusal nothing waits.

use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout};

use crate::sync::Mutex;

const INITIAL_REQUEST_GAP: Duration = Duration::from_millis(10);
const MIN_REQUEST_GAP: Duration = Duration::from_millis(1);
const MAX_REQUEST_GAP: Duration = Duration::from_secs(2);
/// Each answer shortens the gap between requests by the gap divided by this number.
const GAP_DECAY_DIVISOR: u32 = 32;
/// The initial number of replies after which the throttle allows one more parallel request. The number doubles each
/// time the additional request proves too much.
const MIN_REPLIES_TO_RAISE_CONCURRENCY: u32 = 8;
const MAX_REPLIES_TO_RAISE_CONCURRENCY: u32 = 256;
/// The number of allowed parallel requests at which the throttle stops limiting them.
const UNTHROTTLED_CONCURRENCY: usize = 64;
/// The longest time that a request waits for a free slot, so that a request that hangs does not block the others.
const MAX_WAIT_FOR_SLOT: Duration = Duration::from_secs(10);

/// The server's whole text for a query beyond `MAXIMUM_CONCURRENT_GET_REQUESTS`, which has no status of its own (1.30 to
/// 1.39). The errors of a vectorizer may contain the same words.
pub(in crate::weaviate) const TOO_MANY_QUERIES: &str = "429 Too many requests";

/// How a reply shows that a limit has refused the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::weaviate) enum RateLimitSignal {
    /// Status 429 or its equivalent in gRPC. The request has had no effect.
    Stated,
    /// A gateway's own status 503, which nginx uses for its limits by default. It may also mean that the server is down, or
    /// has failed during the request.
    Suspected,
}

/// Limits how many requests a command sends to one server at once, and how quickly they follow each other.
#[derive(Default)]
pub(in crate::weaviate) struct Throttle {
    state: Mutex<ThrottleState>,
    /// Keeps waiting requests in order.
    queue: tokio::sync::Mutex<()>,
    freed: Notify,
}

#[derive(Debug, Default)]
struct ThrottleState {
    in_flight: usize,
    /// The most requests at once; `None` without a limit.
    max_in_flight: Option<usize>,
    /// The number of answers since `max_in_flight` has changed.
    answers: u32,
    /// The number of answers that make `max_in_flight` grow.
    answers_to_widen: u32,
    /// True if the last change of `max_in_flight` was an increase.
    is_widened: bool,
    /// The time between the starts of two requests.
    gap: Duration,
    /// True if a request was answered since the gap has grown. So an outage lengthens it only once.
    is_answered: bool,
    next_start: Option<Instant>,
}

/// The throttle's permission to send one request. The request counts as in flight until the permit is dropped.
pub(in crate::weaviate) struct RequestPermit(Arc<Throttle>);

impl Throttle {
    /// Waits until a request may start.
    pub async fn enter(self: &Arc<Self>) -> RequestPermit {
        {
            let mut state = self.state.lock();
            if state.max_in_flight.is_none() && state.gap.is_zero() {
                state.in_flight += 1;
                return RequestPermit(self.clone());
            }
        }
        Box::pin(self.wait_in_turn()).await
    }

    async fn wait_in_turn(self: &Arc<Self>) -> RequestPermit {
        let _turn = self.queue.lock().await;
        loop {
            let freed = pin!(self.freed.notified());
            if self.state.lock().has_room() || timeout(MAX_WAIT_FOR_SLOT, freed).await.is_err() {
                break;
            }
        }
        let next_start = self.state.lock().next_start;
        if let Some(start) = next_start.filter(|it| *it > Instant::now()) {
            sleep_until(start).await;
        }
        let mut state = self.state.lock();
        state.in_flight += 1;
        state.next_start = Some(Instant::now() + state.gap);
        RequestPermit(self.clone())
    }
}

impl RequestPermit {
    /// Releases the permit of a request that has got a reply. The throttle slows down if the reply shows a rate
    /// `limit`, and speeds up otherwise.
    pub fn release_and_adjust_throttle(self, limit: Option<RateLimitSignal>) {
        let mut state = self.0.state.lock();
        match limit {
            Some(_) => state.slow_down(),
            None => state.speed_up(),
        }
    }
}

impl Drop for RequestPermit {
    fn drop(&mut self) {
        self.0.state.lock().in_flight -= 1;
        self.0.freed.notify_waiters();
    }
}

impl ThrottleState {
    fn has_room(&self) -> bool {
        self.max_in_flight
            .is_none_or(|max_in_flight| self.in_flight < max_in_flight)
    }

    /// Reacts to a refusal: allows fewer requests at once, or lengthens the gap if the request was alone. The refused
    /// request is still counted as in flight.
    fn slow_down(&mut self) {
        let others = self.in_flight - 1;
        if others == 0 {
            if std::mem::take(&mut self.is_answered) {
                self.gap = (self.gap * 3 / 2).clamp(INITIAL_REQUEST_GAP, MAX_REQUEST_GAP);
            }
        } else {
            let factor = 1 + u32::from(std::mem::take(&mut self.is_widened));
            self.answers_to_widen = (self.answers_to_widen * factor).clamp(
                MIN_REPLIES_TO_RAISE_CONCURRENCY,
                MAX_REPLIES_TO_RAISE_CONCURRENCY,
            );
            self.max_in_flight = Some(
                self.max_in_flight
                    .map_or(others, |max_in_flight| max_in_flight.min(others)),
            );
            self.answers = 0;
        }
    }

    fn speed_up(&mut self) {
        self.is_answered = true;
        self.gap -= self.gap / GAP_DECAY_DIVISOR;
        if self.gap < MIN_REQUEST_GAP {
            self.gap = Duration::ZERO;
        }
        let Some(max_in_flight) = self.max_in_flight else {
            return;
        };
        self.answers += 1;
        if self.answers >= self.answers_to_widen {
            if self.is_widened {
                self.answers_to_widen =
                    MIN_REPLIES_TO_RAISE_CONCURRENCY.max(self.answers_to_widen / 2);
            }
            self.answers = 0;
            self.is_widened = true;
            self.max_in_flight = Some(max_in_flight + 1).filter(|it| *it < UNTHROTTLED_CONCURRENCY);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn alone() -> ThrottleState {
        ThrottleState {
            in_flight: 1,
            ..ThrottleState::default()
        }
    }

    #[test]
    fn the_gap_settles_near_the_limit_with_few_refusals() {
        for per_second in [1, 10, 200] {
            let mut state = alone();
            let allowed = Duration::from_secs(1) / per_second;
            let mut time = Duration::ZERO;
            let mut refusals = 0;
            for _ in 0..1_000 {
                state.speed_up();
                time += state.gap.max(allowed);
                if state.gap < allowed {
                    refusals += 1;
                    state.slow_down();
                }
            }
            assert!(refusals < 100, "{per_second}: {refusals}");
            assert!(time < allowed * 1_500, "{per_second}: {time:?}");
        }
    }

    #[test]
    fn an_outage_slows_down_once_and_is_forgotten() {
        let mut state = ThrottleState::default();
        state.speed_up();
        for in_flight in (1..=8).rev().chain([1; 100]) {
            state.in_flight = in_flight;
            state.slow_down();
        }
        assert_eq!(
            (state.max_in_flight, state.gap),
            (Some(1), INITIAL_REQUEST_GAP)
        );
        (0..UNTHROTTLED_CONCURRENCY as u32 * MIN_REPLIES_TO_RAISE_CONCURRENCY)
            .for_each(|_| state.speed_up());
        assert_eq!((state.max_in_flight, state.gap), (None, Duration::ZERO));
    }

    #[test]
    fn a_limit_on_connections_is_tried_ever_more_rarely() {
        let mut state = ThrottleState::default();
        let mut refusals = 0;
        for _ in 0..1_000 {
            if state.max_in_flight != Some(3) {
                state.in_flight = 4;
                state.slow_down();
                refusals += 1;
            }
            state.speed_up();
        }
        assert_eq!((refusals, state.gap), (8, Duration::ZERO));
    }

    #[tokio::test]
    async fn a_request_waits_until_another_one_has_ended() {
        let throttle = Arc::<Throttle>::default();
        let first = throttle.enter().await;
        throttle
            .enter()
            .await
            .release_and_adjust_throttle(Some(RateLimitSignal::Stated));
        let mut second = pin!(throttle.enter());
        assert!(second.as_mut().now_or_never().is_none());
        drop(first);
        assert!(second.now_or_never().is_some());
    }
}
