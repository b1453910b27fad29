//! Decides how long requests wait for new credentials in the AWS profile, after the store has refused the current ones.
//!
//! Another program renews that file, and may do so a little late. The time counts from the first refusal, and starts
//! again only when other credentials have worked. So a store that refuses only some requests cannot keep a job waiting.

use std::time::{Duration, Instant};

use crate::sync::Mutex;

/// How long credentials that have worked may be refused before that is final.
const GRACE_PERIOD: Duration = Duration::from_mins(2);

/// The wait for new credentials. Credentials are given by their hash.
pub(super) struct RenewalWait {
    /// The credentials that were refused first, and when.
    first_refusal: Mutex<Option<(blake3::Hash, Instant)>>,
}

impl RenewalWait {
    pub const fn new() -> Self {
        RenewalWait {
            first_refusal: Mutex::new(None),
        }
    }

    /// Records that the store has accepted these `credentials`.
    pub fn note_accepted(&self, credentials: blake3::Hash) {
        let mut first = self.first_refusal.lock();
        first.take_if(|(refused, _)| *refused != credentials);
    }

    /// Records that the store has refused these `credentials`. True if new ones are still worth waiting for.
    pub fn note_refusal_and_check_pending(&self, credentials: blake3::Hash, now: Instant) -> bool {
        let (_, since) = *self.first_refusal.lock().get_or_insert((credentials, now));
        now.saturating_duration_since(since) < GRACE_PERIOD
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_wait_ends_after_two_minutes_unless_other_credentials_have_worked() {
        let old = blake3::hash(b"old");
        let new = blake3::hash(b"new");
        let start = Instant::now();
        let wait = RenewalWait::new();
        let is_pending = |credentials, seconds| {
            wait.note_refusal_and_check_pending(credentials, start + Duration::from_secs(seconds))
        };

        assert!(is_pending(old, 0) && is_pending(old, 119));
        wait.note_accepted(old);
        assert!(!is_pending(old, 120) && !is_pending(new, 121));

        wait.note_accepted(new);
        assert!(is_pending(new, 3_600) && !is_pending(new, 3_720));
    }
}
