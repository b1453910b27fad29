//! Sends the appends of lists with missing targets one at a time, where the server's lookups are slow.

use tokio::sync::{Mutex, MutexGuard};

/// Lets the objects whose lists are replaced together take turns with their appends.
#[derive(Default)]
pub(super) struct AppendQueue {
    /// True once an append was lost. The server may still work on it, so no other may follow.
    has_lost_append: Mutex<bool>,
}

impl AppendQueue {
    /// Waits until the appends of the other objects have ended. The turn lasts as long as the returned flag, which its
    /// holder sets if it loses its append. `None` if an earlier append was lost.
    pub async fn next_turn(&self) -> Option<MutexGuard<'_, bool>> {
        let has_lost_append = self.has_lost_append.lock().await;
        (!*has_lost_append).then_some(has_lost_append)
    }
}
