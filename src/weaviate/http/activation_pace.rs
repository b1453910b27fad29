//! Slows down the activations of tenants once the server has refused one for lack of memory or memory mappings.
//!
//! Each activation reserves mappings for a minute, even if the tenant is deactivated again (1.39). Applications need the
//! same mappings, and the server does not show its limit. So nothing waits before the first refusal. After it, a command
//! activates half as many tenants in a minute as it did in the minute before. The pace eases with time, because others
//! may have caused the refusal.
//!
//! Only this module decides how long an activation waits.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};

use crate::sync::Mutex;

/// How long the server reserves memory mappings after it has activated a tenant.
const MEMORY_MAP_RESERVATION_TIME: Duration = Duration::from_secs(62);
/// The longest pause for each activated tenant. A command that activates tenants this slowly is not the cause of a
/// refusal.
const MAX_PAUSE_PER_TENANT: Duration = Duration::from_secs(2);
/// The time without a refusal in which the pause halves.
const PAUSE_HALF_LIFE: Duration = Duration::from_mins(15);

/// Slows down the activations of tenants by one command, once the server has refused one for lack of memory or memory
/// mappings.
#[derive(Default)]
pub(in crate::weaviate) struct TenantActivationThrottle(Mutex<ActivationThrottleState>);

#[derive(Default)]
struct ActivationThrottleState {
    /// The times of the accepted requests whose mappings may still be reserved, with their numbers of tenants.
    recent: VecDeque<(Instant, u32)>,
    /// The time of the last refusal, and the pause for each tenant from then on.
    refusal: Option<(Instant, Duration)>,
    next_start: Option<Instant>,
}

impl TenantActivationThrottle {
    /// Waits until this number of `tenants` may be activated.
    pub async fn wait_for_turn(&self, tenants: u32) {
        loop {
            let Some(start) = self.0.lock().take_turn(Instant::now(), tenants) else {
                return;
            };
            sleep_until(start).await;
        }
    }

    pub fn note_accepted(&self, tenants: u32) {
        self.0.lock().record_accepted(Instant::now(), tenants);
    }

    pub fn note_refused(&self) {
        self.0.lock().record_refusal(Instant::now());
    }
}

impl ActivationThrottleState {
    /// Lets the activation of `tenants` start `now`, or returns the time at which to ask again.
    fn take_turn(&mut self, now: Instant, tenants: u32) -> Option<Instant> {
        if self.next_start.is_some_and(|start| start > now) {
            return self.next_start;
        }
        if let Some((refused, gap)) = self.refusal {
            let gap = gap.mul_f64(0.5_f64.powf((now - refused).div_duration_f64(PAUSE_HALF_LIFE)));
            self.next_start = Some(now + (gap * tenants).min(MEMORY_MAP_RESERVATION_TIME));
        }
        None
    }

    fn record_accepted(&mut self, now: Instant, tenants: u32) {
        self.forget_expired(now);
        self.recent.push_back((now, tenants));
    }

    fn record_refusal(&mut self, now: Instant) {
        self.forget_expired(now);
        let reserved: u32 = self.recent.iter().map(|(_, tenants)| *tenants).sum();
        let gap = (MEMORY_MAP_RESERVATION_TIME * 2 / reserved.max(1)).min(MAX_PAUSE_PER_TENANT);
        // The refused request waits as any retry does.
        self.refusal = Some((now, gap));
        self.next_start = None;
    }

    fn forget_expired(&mut self, now: Instant) {
        let expired = self
            .recent
            .partition_point(|&(accepted, _)| now - accepted > MEMORY_MAP_RESERVATION_TIME);
        self.recent.drain(..expired);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The tenants that a job activates in the minute from `start` on, if it asks for ten every 10 ms.
    fn activated_in_a_minute(state: &mut ActivationThrottleState, start: Instant) -> u32 {
        let mut activated = 0;
        for now in (0..6_200).map(|step| start + Duration::from_millis(10) * step) {
            if state.take_turn(now, 10).is_none() {
                state.record_accepted(now, 10);
                activated += 10;
            }
        }
        activated
    }

    #[test]
    fn a_refusal_halves_the_pace_for_a_while() {
        let mut state = ActivationThrottleState::default();
        let start = Instant::now();
        assert_eq!(activated_in_a_minute(&mut state, start), 62_000);
        let refused = start + MEMORY_MAP_RESERVATION_TIME * 3;
        state.record_accepted(refused, 1_000);
        state.record_refusal(refused);
        let slowed = activated_in_a_minute(&mut state, refused);
        assert!((490..=530).contains(&slowed), "{slowed}");
        let eased = activated_in_a_minute(&mut state, refused + PAUSE_HALF_LIFE);
        assert!((980..=1_060).contains(&eased), "{eased}");
    }

    #[test]
    fn a_refusal_that_others_have_caused_does_not_stall_the_job() {
        let mut state = ActivationThrottleState::default();
        let now = Instant::now();
        state.record_refusal(now);
        assert_eq!(activated_in_a_minute(&mut state, now), 40);
    }
}
