//! What a client remembers about its server: which calls it does not support, and which replicas were missing.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU8, Ordering};
use std::time::{Duration, Instant};

use bytes::Bytes;

/// The server's replies that the next client need not request again, unless a request has failed: the server may have
/// been restarted.
#[derive(Default)]
pub(in crate::weaviate) struct CachedServerInfo {
    /// The reply about the server's version and its limits.
    pub meta: OnceLock<Bytes>,
    pub has_no_roles: AtomicBool,
    pub are_doubted: AtomicBool,
}

/// Which methods of counting objects have proved unavailable, and whether objects had to be listed instead.
#[derive(Default)]
pub(in crate::weaviate) struct CountMethodAvailability {
    pub has_no_aggregate: AtomicBool,
    pub has_no_graphql: AtomicBool,
    pub listing_fallback_state: AtomicU8,
}

/// No objects had to be listed in order to count them. The later states are [`COUNT_BY_LISTING_USED`] and
/// [`COUNT_BY_LISTING_REPORTED`].
pub(in crate::weaviate) const COUNT_BY_LISTING_UNUSED: u8 = 0;
/// Objects had to be listed in order to count them, and this was not reported yet.
pub(in crate::weaviate) const COUNT_BY_LISTING_USED: u8 = 1;
/// It was reported that objects had to be listed in order to count them.
pub(in crate::weaviate) const COUNT_BY_LISTING_REPORTED: u8 = 2;

impl CountMethodAvailability {
    /// Changes the state of counting by listing to `to` if it is `from`. True if it has changed.
    pub fn advance_listing_fallback_state(&self, from: u8, to: u8) -> bool {
        let order = Ordering::Relaxed;
        let stepped = self
            .listing_fallback_state
            .compare_exchange(from, to, order, order);
        stepped.is_ok()
    }
}

/// What a client knows about the missing replicas that it may continue without, and whether it has reported them.
#[derive(Default)]
pub(in crate::weaviate) struct MissingReplicas {
    pub lacking: OnceLock<String>,
    pub is_reported: AtomicBool,
    /// True if a missing replica is on a node that is up and refuses requests.
    pub is_refusing: AtomicBool,
    pub is_in_maintenance: AtomicBool,
    /// True if the nodes were asked about maintenance since the last failure.
    pub are_asked: AtomicBool,
}

/// Decides when gRPC is tried again after it was unreachable, mainly by the bytes moved over REST since then. The cost
/// of the attempts stays a small share of the job.
#[derive(Clone, Copy)]
pub(in crate::weaviate) struct GrpcRetrySchedule {
    /// The maximum message size that the server reported.
    pub limit: Option<u64>,
    /// The bytes of objects over REST so far, and their number at the next attempt.
    moved: usize,
    due: usize,
    not_before: Instant,
}

impl GrpcRetrySchedule {
    const MIN_BYTES_BETWEEN_ATTEMPTS: usize = 512 << 10;
    const MAX_BYTES_BETWEEN_ATTEMPTS: usize = 64 << 20;

    pub fn new(limit: Option<u64>) -> Self {
        GrpcRetrySchedule {
            limit,
            moved: 0,
            due: 0,
            not_before: Instant::now(),
        }
    }

    /// Schedules the next attempt after one that has failed. It is due when the bytes moved over REST have doubled, but
    /// after at least 512 KiB and at most 64 MiB more. If the failed attempt `took` more than 4 seconds, as at a silent
    /// port, the next one also waits 20 times the excess.
    pub fn rescheduled_after_failure(self, took: Duration) -> Self {
        GrpcRetrySchedule {
            due: self.moved.saturating_add(self.moved.clamp(
                Self::MIN_BYTES_BETWEEN_ATTEMPTS,
                Self::MAX_BYTES_BETWEEN_ATTEMPTS,
            )),
            not_before: Instant::now() + took.saturating_sub(Duration::from_secs(4)) * 20,
            ..self
        }
    }

    /// Counts bytes that went over REST. True if gRPC should now be tried again.
    pub fn add_bytes_and_check_due(&mut self, bytes: usize) -> bool {
        self.moved = self.moved.saturating_add(bytes);
        self.moved >= self.due && Instant::now() >= self.not_before
    }
}
