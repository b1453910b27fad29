//! Tells a listener how long an operation will be retried, and when it needs no more retries.

use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio_util::sync::CancellationToken;

/// What a [`Watch`] hears.
pub(crate) enum Turn {
    /// An operation has failed, and is given up after this time, if ever.
    Failed(Option<Duration>),
    /// An operation has not failed again. Its last try began this long ago.
    Recovered(Duration),
}

type Listener = AssertUnwindSafe<Box<dyn Fn(Turn) + Send + Sync>>;

/// A listener, or none.
#[derive(Clone, Default)]
pub(super) struct Watch(Option<Arc<Listener>>);

impl Watch {
    pub fn new(listener: impl Fn(Turn) + Send + Sync + 'static) -> Self {
        Watch(Some(Arc::new(AssertUnwindSafe(Box::new(listener)))))
    }

    pub fn tell(&self, turn: Turn) {
        if let Some(listener) = &self.0 {
            (listener.0)(turn);
        }
    }
}

/// A try after a failure. Callers report only failures, so one that is dropped without a failure has succeeded.
pub(super) struct NextTry {
    pub watch: Watch,
    pub stop: CancellationToken,
    pub began: Instant,
}

impl NextTry {
    pub fn fail(mut self) {
        self.watch = Watch::default();
    }
}

impl Drop for NextTry {
    fn drop(&mut self) {
        if !self.stop.is_cancelled() {
            self.watch.tell(Turn::Recovered(self.began.elapsed()));
        }
    }
}
