//! Stops an attempt early: no new work starts, the batches in progress finish, and then the attempt ends.

use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

use crate::error::{Error, Kind, Result};
use crate::retry::Policy;

/// The request to stop an attempt early, as after Ctrl-C. It is cheap to clone, and all clones share one state.
#[derive(Clone)]
pub struct Stop {
    token: CancellationToken,
    asked_at: Arc<OnceLock<Instant>>,
    grace: Duration,
}

impl Stop {
    /// Creates a stop signal that is not triggered yet. Once it is triggered, batches in progress get `grace` to
    /// finish.
    pub fn new(grace: Duration) -> Self {
        Stop {
            token: CancellationToken::new(),
            asked_at: Arc::default(),
            grace,
        }
    }

    /// Asks the attempt to stop. Asking again changes nothing.
    pub fn ask(&self) {
        self.asked_at.get_or_init(Instant::now);
        self.token.cancel();
    }

    /// True once a stop was requested.
    pub fn is_asked(&self) -> bool {
        self.token.is_cancelled()
    }

    /// Waits until a stop is requested.
    pub async fn asked(&self) {
        self.token.cancelled().await;
    }

    /// Runs `work` and returns its result. If a stop is requested first, drops `work` and fails with
    /// [`Kind::Interrupted`].
    pub async fn cuts_short<T>(&self, work: impl Future<Output = Result<T>>) -> Result<T> {
        tokio::select! {
            outcome = work => outcome,
            () = self.asked() => Err(interrupted_error()),
        }
    }

    /// Runs an `operation` that completes what has begun, and retries it by `policy` even after a stop. Fails with
    /// [`Kind::Interrupted`] at the end of the grace period.
    pub(crate) async fn retry_within_grace<T, F: Future<Output = Result<T>>>(
        &self,
        policy: &Policy,
        doing: &str,
        operation: impl FnMut() -> F,
    ) -> Result<T> {
        let policy = Policy {
            stop: CancellationToken::new(),
            // A longer delay could outlast the grace period.
            longest_delay: policy.longest_delay.min(Duration::from_secs(2)),
            ..policy.clone()
        };
        tokio::select! {
            outcome = policy.run(doing, operation) => outcome,
            () = self.grace_ended() => Err(interrupted_error()),
        }
    }

    /// Waits until a stop was requested and its grace period is over.
    pub(crate) async fn grace_ended(&self) {
        self.asked().await;
        let used = self.asked_at.get().map_or(Duration::ZERO, Instant::elapsed);
        tokio::time::sleep(self.grace.saturating_sub(used)).await;
    }

    /// How long batches in progress may take after a stop was requested.
    pub fn grace(&self) -> Duration {
        self.grace
    }

    /// Fails with [`Kind::Interrupted`] if a stop was requested.
    pub fn check(&self) -> Result<()> {
        if self.is_asked() {
            Err(interrupted_error())
        } else {
            Ok(())
        }
    }

    /// Returns the token that is cancelled when a stop is requested.
    pub(super) fn cancellation_token(&self) -> CancellationToken {
        self.token.clone()
    }
}

pub(super) fn interrupted_error() -> Error {
    Error::new(Kind::Interrupted, "interrupted")
}
