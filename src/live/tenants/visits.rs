//! Lets a stage work on the tenants that a reader has just activated, before the reader reads them. So two checks share
//! one activation of each tenant.
//!
//! The reader runs in a task of its own, so it announces each window over a channel and waits until the stage is done.

use std::sync::Arc;

use tokio::sync::{mpsc, oneshot};

use crate::error::{Error, Kind, Result};
use crate::live::tenants::window_size::WindowSize;
use crate::model::Tenant;

/// Lets a reader hand each window of activated tenants to a stage, and wait until the stage has checked them.
#[derive(Clone)]
pub(crate) struct WindowVisitor {
    visits: mpsc::Sender<Visit>,
    /// The rule for how many tenants the reader may activate together, which knows the tenants that the stage has found
    /// to be small.
    pub(super) size: Arc<WindowSize>,
}

/// One window of activated tenants that a reader has handed to a stage. The reader keeps the tenants active and waits
/// until [`Visit::end`] is called.
pub(crate) struct Visit {
    /// The tenants of the window, sorted.
    pub tenants: Vec<Tenant>,
    ended: oneshot::Sender<()>,
}

impl WindowVisitor {
    /// Creates a visitor for the reader, and the channel on which the stage receives each window of tenants. The
    /// channel closes when the reader is dropped.
    pub fn new(size: Arc<WindowSize>) -> (Self, mpsc::Receiver<Visit>) {
        let (visits, receiver) = mpsc::channel(1);
        (WindowVisitor { visits, size }, receiver)
    }

    /// Hands these active tenants to the stage, and waits until the stage has finished its work on them. Fails if the
    /// stage has stopped.
    pub(super) async fn send_and_await_check(&self, tenants: Vec<Tenant>) -> Result<()> {
        let (ended, end) = oneshot::channel();
        if self.visits.send(Visit { tenants, ended }).await.is_ok() && end.await.is_ok() {
            return Ok(());
        }
        Err(Error::new(
            Kind::Failed,
            "the check of the activated tenants has stopped",
        ))
    }
}

impl Visit {
    /// Tells the waiting reader that the stage has finished with the tenants of this window, so that the reader
    /// continues.
    pub fn end(self) {
        // A reader that has failed meanwhile reports its own error.
        let _ = self.ended.send(());
    }
}
