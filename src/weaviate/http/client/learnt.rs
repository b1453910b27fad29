//! What a client remembers about its server: which calls it does not support, and which replicas were missing.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::time::Instant;

/// What the clients of one command share about their server.
#[derive(Default)]
pub(crate) struct SharedFacts {
    /// When the first of them was created.
    pub(in crate::weaviate) began: OnceLock<Instant>,
    pub(in crate::weaviate) may_be_cluster: OnceLock<bool>,
}

/// The known state of the methods of counting.
#[derive(Default)]
pub(in crate::weaviate) struct CountMethods {
    pub has_no_aggregate: AtomicBool,
    pub has_no_graphql: AtomicBool,
    pub listing: AtomicU8,
}

/// Whether objects had to be listed in order to count them, and whether this was reported.
pub(in crate::weaviate) const NOT_LISTED: u8 = 0;
pub(in crate::weaviate) const LISTED: u8 = 1;
pub(in crate::weaviate) const REPORTED: u8 = 2;

impl CountMethods {
    /// Changes the state; true if it was `from`.
    pub fn step(&self, from: u8, to: u8) -> bool {
        let order = Ordering::Relaxed;
        let stepped = self.listing.compare_exchange(from, to, order, order);
        stepped.is_ok()
    }
}

/// Whether replicas were missing and this was allowed, and whether it was reported.
#[derive(Default)]
pub(in crate::weaviate) struct MissingReplicas {
    pub lacking: OnceLock<String>,
    pub is_reported: AtomicBool,
}
