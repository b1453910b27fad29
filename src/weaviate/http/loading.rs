//! What a client remembers about collections that a server lists and has not loaded. `checks/unloaded` keeps it current.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

use crate::model::CollectionName;
use crate::sync::Mutex;

/// Whether a client still waits for collections that the server has not loaded, and when it last saw each collection
/// loaded.
#[derive(Default)]
pub(in crate::weaviate) struct CollectionLoadTracker {
    /// True if a collection that is not loaded gives a permanent error.
    pub is_final: AtomicBool,
    /// The age of the client when each collection last had its index.
    pub last_seen: Mutex<BTreeMap<CollectionName, Duration>>,
}
