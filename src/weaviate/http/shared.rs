//! What the clients of one command share about their server: its pace, its routes, and whether it was ready.

use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Instant;

use crate::sync::Mutex;
use crate::weaviate::grpc::Method;
use crate::weaviate::http::abandoned::AbandonedRequests;
use crate::weaviate::http::activation_pace::TenantActivationThrottle;
use crate::weaviate::http::group_pause::GroupPause;
use crate::weaviate::http::throttle::Throttle;

/// What the clients of one command share about their server.
#[derive(Default)]
pub(crate) struct SharedServerState {
    /// When the first client of the command was created.
    pub(in crate::weaviate) began: OnceLock<Instant>,
    pub(in crate::weaviate) may_be_cluster: OnceLock<bool>,
    /// The number of the clients' requests to change definitions, tenants, shards or aliases.
    pub(in crate::weaviate) schema_changes: AtomicU64,
    pub(in crate::weaviate) throttle: Arc<Throttle>,
    pub(in crate::weaviate) group_pause: GroupPause,
    pub(in crate::weaviate) activations: TenantActivationThrottle,
    pub(in crate::weaviate) abandoned: Arc<AbandonedRequests>,
    pub(in crate::weaviate) routes: AnsweredRoutes,
    pub(in crate::weaviate) readiness: ReadinessCache,
    /// True if a node has refused gRPC's check of health because of its operational mode.
    pub(in crate::weaviate) has_refused_health: AtomicBool,
}

/// Remembers when all nodes were last known to be ready, and whether the key may not read the cluster's statistics.
#[derive(Default)]
pub(in crate::weaviate) struct ReadinessCache {
    /// When every node was last known to be ready.
    pub all_ready: Mutex<Option<Instant>>,
    /// True if the key may not read the statistics.
    pub are_statistics_hidden: AtomicBool,
}

/// Remembers whether the server has answered over REST, and for which gRPC methods. A gateway that no longer knows one
/// of these routes has lost the server for a while.
#[derive(Default)]
pub(in crate::weaviate) struct AnsweredRoutes {
    pub has_rest: AtomicBool,
    /// One bit for each method of gRPC.
    methods: AtomicU8,
}

impl AnsweredRoutes {
    pub fn mark_as_routed(&self, method: Method) {
        self.methods.fetch_or(1 << method as u8, Ordering::Relaxed);
    }

    pub fn has(&self, method: Method) -> bool {
        self.methods.load(Ordering::Relaxed) & (1 << method as u8) != 0
    }
}
