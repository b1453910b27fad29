//! Repeats the single request that a limit has refused. If its caller did that, it would repeat all requests of its step,
//! and reach the limit again before the last one.
//!
//! Only the caller can check what may have changed during an outage or a long wait, so it gets those failures.

use std::time::{Duration, Instant};

use super::Http;
use crate::error::{Error, Reaction};
use crate::retry::Tries;
use crate::weaviate::http::connection::TimeoutKind;
use crate::weaviate::http::throttle::RateLimitSignal;

/// The maximum number of repetitions of one request. Some requests only save time, and must not hold up a job for as
/// long as it would retry.
const MAX_RATE_LIMIT_RETRIES: u32 = 10;
/// How long a refused write is repeated. The time is short, because a write relies on checks that came before it.
const WRITE_RETRY_TIME: Duration = Duration::from_secs(10);
/// How long a read is retried if a rate limit is only suspected. No server restarts in this time.
const SUSPECTED_LIMIT_RETRY_TIME: Duration = Duration::from_secs(2);

/// Counts and delays the retries of one request that a rate limit has refused.
pub(in crate::weaviate) struct RateLimitRetries<'a> {
    tries: Option<Tries<'a>>,
    patience: TimeoutKind,
    count: u32,
    began: Instant,
}

impl Http {
    /// Starts counting the repetitions of one request. Call it at the first refusal of a request.
    pub(in crate::weaviate) fn start_rate_limit_retries(
        &self,
        patience: TimeoutKind,
    ) -> RateLimitRetries<'_> {
        RateLimitRetries {
            tries: self.policy.get().map(|it| it.tries("send a request")),
            patience,
            count: 0,
            began: Instant::now(),
        }
    }
}

impl RateLimitRetries<'_> {
    /// Waits until the refused request may be sent again. Returns false if no further retry is allowed.
    pub async fn wait_if_retry_allowed(&mut self, limit: RateLimitSignal, refusal: Error) -> bool {
        let asked = match refusal.reaction() {
            Reaction::Transient { after } => after.unwrap_or_default(),
            _ => return false,
        };
        self.count += 1;
        let is_due = self.count <= MAX_RATE_LIMIT_RETRIES
            && self.began.elapsed() + asked < longest_retry_time(limit, self.patience);
        match self.tries.as_mut() {
            Some(tries) if is_due => tries.pause(refusal).await.is_ok(),
            _ => false,
        }
    }
}

/// How long a request that a rate limit has refused may be retried.
fn longest_retry_time(limit: RateLimitSignal, patience: TimeoutKind) -> Duration {
    match (limit, patience) {
        (RateLimitSignal::Stated, TimeoutKind::Write) => WRITE_RETRY_TIME,
        (RateLimitSignal::Stated, _) => Duration::MAX,
        // It may have had an effect.
        (RateLimitSignal::Suspected, TimeoutKind::Write) => Duration::ZERO,
        (RateLimitSignal::Suspected, _) => SUSPECTED_LIMIT_RETRY_TIME,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::retry::Policy;
    use crate::weaviate::{Client, Connection, Role};

    #[tokio::test]
    async fn a_write_is_repeated_only_soon_and_only_if_it_had_no_effect() {
        let client = Client::new(&Connection::to("http://localhost:1"), Role::Target).unwrap();
        client.set_rate_limit_retry_policy(Policy {
            first_delay: Duration::ZERO,
            patience: Some(Duration::from_millis(200)),
            ..Policy::default()
        });
        let minute = Some(Duration::from_secs(60));
        for (limit, patience, after, is_repeated) in [
            (RateLimitSignal::Stated, TimeoutKind::Write, None, true),
            (RateLimitSignal::Stated, TimeoutKind::Write, minute, false),
            (RateLimitSignal::Suspected, TimeoutKind::Write, None, false),
            (RateLimitSignal::Stated, TimeoutKind::Read, minute, true),
            (RateLimitSignal::Suspected, TimeoutKind::Read, None, true),
            (RateLimitSignal::Suspected, TimeoutKind::Read, minute, false),
        ] {
            let refusal = Error::transient("busy").with_reaction(Reaction::Transient { after });
            let found = client
                .http
                .start_rate_limit_retries(patience)
                .wait_if_retry_allowed(limit, refusal)
                .await;
            assert_eq!(found, is_repeated, "{limit:?}, {after:?}");
        }
    }
}
