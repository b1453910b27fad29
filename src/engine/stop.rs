//! Stops an attempt early: no new work starts, the batches in progress finish, and then the attempt ends.

use std::time::Duration;

use tokio_util::sync::CancellationToken;

use crate::error::{Error, Kind, Result};

/// The request to stop an attempt early, as after Ctrl-C. It is cheap to clone, and all clones share one state.
#[derive(Clone)]
pub struct Stop {
    token: CancellationToken,
    grace: Duration,
}

impl Stop {
    /// Creates a stop signal that is not triggered yet. Once it is triggered, batches in progress get `grace` to
    /// finish.
    pub fn new(grace: Duration) -> Self {
        Stop {
            token: CancellationToken::new(),
            grace,
        }
    }

    /// Asks the attempt to stop. Asking again changes nothing.
    pub fn ask(&self) {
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

    /// How long batches in progress may take after a stop was requested.
    pub fn grace(&self) -> Duration {
        self.grace
    }

    /// Fails with [`Kind::Interrupted`] if a stop was requested.
    pub fn check(&self) -> Result<()> {
        match self.is_asked() {
            true => Err(interrupted_error()),
            false => Ok(()),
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
