//! The client for one server: its settings, its connections over REST and gRPC, and what it has learnt about the server.
//!
//! [`Http`] carries its requests. `send` and `grpc_calls` add the checks that precede a request or explain its failure.
//! The calls themselves are in the other modules of `weaviate`, as methods of [`Client`] or of one of its `parts`.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use bytes::Bytes;

use crate::error::{Error, Kind, Result};
use crate::model::CollectionName;
use crate::retry::Policy;
use crate::sync::{Mutex, turns};
use crate::weaviate::capabilities::Release;
use crate::weaviate::grpc::{GrpcClient, Method as GrpcMethod};
use crate::weaviate::http::connection::{Connection, Transport};
use crate::weaviate::http::loading::CollectionLoadTracker;
use crate::weaviate::http::shared::SharedServerState;
use crate::weaviate::http::{Http, Role};
use crate::weaviate::replicas::options::Replicas;
use crate::weaviate::replicas::state::ReplicatedCollections;
use crate::weaviate::tenant_memory::TenantListCache;

mod absence;
pub(in crate::weaviate) mod confirmations;
pub(in crate::weaviate) mod contact;
pub(in crate::weaviate) mod groups;
mod grpc_calls;
pub(in crate::weaviate) mod id_spellings;
mod parts;
mod round_trips;
mod send;
pub(in crate::weaviate) mod server_facts;

use confirmations::{GrpcConfirmations, SameServerEvidence};
use contact::ContactSlot;
use id_spellings::IdSpellings;
use server_facts::{CachedServerInfo, CountMethodAvailability, GrpcRetrySchedule, MissingReplicas};

/// A check that the client calls before each write. Fails with [`Kind::Locked`] if this process may not write any more.
pub(crate) type PreWriteCheck = Arc<dyn Fn() -> Result<()> + Send + Sync>;

/// A client for one server; cheap to share.
pub struct Client {
    pub(in crate::weaviate) http: Http,
    pub(in crate::weaviate) grpc: OnceLock<Arc<GrpcClient>>,
    /// The gRPC connection that an earlier client has used. This client must confirm it again.
    earlier_grpc: Option<Arc<GrpcClient>>,
    pub(in crate::weaviate) answers: Arc<CachedServerInfo>,
    /// True if this client has taken over from an earlier client.
    pub(in crate::weaviate) is_successor: bool,
    /// True after the first attempt to connect to gRPC, whatever its result.
    is_grpc_tried: AtomicBool,
    pub(in crate::weaviate) next_grpc_attempt: Mutex<Option<GrpcRetrySchedule>>,
    pub(in crate::weaviate) confirmations: GrpcConfirmations,
    pub(in crate::weaviate) count_methods: CountMethodAvailability,
    pub(in crate::weaviate) missing: MissingReplicas,
    /// True once the server has kept a list of shards waiting for inactive tenants.
    pub(in crate::weaviate) lists_shards_late: AtomicBool,
    /// Whether the first list of a collection's nodes was late, although no node had timed out.
    pub(in crate::weaviate) lists_nodes_late: OnceLock<bool>,
    pub(in crate::weaviate) tenant_lists: Arc<TenantListCache>,
    pub(in crate::weaviate) loading: CollectionLoadTracker,
    pub(in crate::weaviate) id_spellings: IdSpellings,
    replicas: Replicas,
    /// A client for the address of each node, if they were given.
    pub(in crate::weaviate) nodes: Vec<Client>,
    pub(in crate::weaviate) replicated: ReplicatedCollections,
    /// The server's version, once it was asked for.
    pub(in crate::weaviate) version: Mutex<Release>,
    created: Instant,
    /// When [`Client::reopen_connections_for_checks`] has last opened connections.
    connections_opened: Mutex<Instant>,
    /// True while the server is known to be ready. False at the start and after each transient failure.
    pub(in crate::weaviate) is_known_ready: AtomicBool,
    /// The average size of the objects listed last over REST, in bytes; 0 before the first listing.
    usual_object: AtomicUsize,
    gate: Option<PreWriteCheck>,
    contact: ContactSlot,
}

impl Client {
    /// Creates a client for this connection without sending anything.
    pub fn new(connection: &Connection, role: Role) -> Result<Self> {
        Client::reusing_earlier_client(None, connection, role)
    }

    /// A client that takes over the connections of an `earlier` one with the same settings, and what that knows about the
    /// server. It knows nothing about any collection.
    pub(crate) fn reusing_earlier_client(
        earlier: Option<&Client>,
        connection: &Connection,
        role: Role,
    ) -> Result<Self> {
        let is_sound = |it: &&Client| {
            it.is_known_ready.load(Ordering::Relaxed)
                && !it.answers.are_doubted.load(Ordering::Relaxed)
        };
        let earlier = earlier.filter(is_sound);

        Ok(Client {
            http: Http::reusing_earlier(earlier.map(|it| &it.http), connection, role)?,
            earlier_grpc: earlier
                .filter(|it| it.has_grpc())
                .and_then(|it| it.grpc.get().cloned()),
            answers: earlier.map(|it| it.answers.clone()).unwrap_or_default(),
            is_successor: earlier.is_some(),
            grpc: OnceLock::new(),
            is_grpc_tried: AtomicBool::new(false),
            next_grpc_attempt: Mutex::default(),
            count_methods: CountMethodAvailability::default(),
            missing: MissingReplicas::default(),
            lists_shards_late: AtomicBool::new(false),
            lists_nodes_late: OnceLock::new(),
            tenant_lists: Arc::default(),
            loading: CollectionLoadTracker::default(),
            id_spellings: IdSpellings::default(),
            replicas: Replicas::default(),
            nodes: Vec::new(),
            replicated: ReplicatedCollections::default(),
            version: Mutex::default(),
            created: Instant::now(),
            connections_opened: Mutex::new(Instant::now()),
            confirmations: GrpcConfirmations::default(),
            is_known_ready: AtomicBool::new(earlier.is_some()),
            usual_object: AtomicUsize::new(0),
            gate: None,
            contact: ContactSlot::default(),
        })
    }

    pub(crate) fn with_shared_state(mut self, shared: Arc<SharedServerState>) -> Self {
        shared.began.get_or_init(|| self.created);
        self.http.shared = shared;
        self
    }

    pub(crate) fn with_pre_write_check(self, gate: Option<PreWriteCheck>) -> Self {
        Client { gate, ..self }
    }

    /// From now on, a request that a limit refuses is repeated with the delays of this policy.
    pub(crate) fn set_rate_limit_retry_policy(&self, policy: Policy) {
        self.http.policy.get_or_init(|| policy);
    }

    /// Makes other collections give way to a write, runs the [`PreWriteCheck`], and fails if that forbids the write. If the
    /// check itself fails, only the change of a setting (`is_setting`) may proceed, because a write block must end whatever
    /// else fails.
    pub(in crate::weaviate) async fn run_pre_write_check(&self, is_setting: bool) -> Result<()> {
        turns::run_alone_to_write().await;
        match self.gate.as_ref().map(|gate| gate()) {
            Some(Err(error)) if error.kind() == Kind::Locked || !is_setting => Err(error),
            _ => Ok(()),
        }
    }

    /// The same client with these options for replicated collections. Refuses an invalid address of a node.
    pub(crate) fn with_replicas(self, replicas: &Replicas) -> Result<Self> {
        let mut nodes: Vec<Client> = Vec::new();
        for url in &replicas.node_urls {
            let connection = Connection {
                url: url.clone(),
                grpc_url: None,
                ..self.http.connection.clone()
            };
            let mut node = Client::new(&connection, self.role())?;
            node.http.key = self.http.key.clone();
            if nodes.iter().all(|other| other.http.base != node.http.base) {
                nodes.push(node);
            }
        }
        Ok(Client {
            replicas: replicas.clone(),
            nodes,
            ..self
        })
    }

    /// A new client for the same server that may continue while replicas are missing. It shares what this one knows
    /// about replicated collections and about the lists of tenants, and takes over from `earlier`.
    fn new_allowing_degraded(&self, earlier: Option<&Client>) -> Result<Self> {
        let connection = Connection {
            allow_degraded: true,
            ..self.http.connection.clone()
        };
        let mut client = Client::reusing_earlier_client(earlier, &connection, self.role())?
            .with_replicas(&self.replicas)?;
        client.replicated = self.replicated.clone();
        client.tenant_lists = self.tenant_lists.clone();
        client.gate = self.gate.clone();
        client.http.policy = self.http.policy.clone();
        client.http.shared = self.http.shared.clone();
        Ok(client)
    }

    /// Makes later reads use new connections, which a balancer may lead to another node.
    pub(crate) fn reconnect(&self) -> Result<()> {
        self.http.reconnect()?;
        self.grpc.get().inspect(|grpc| grpc.reconnect());
        Ok(())
    }

    /// The time since the client was created.
    pub(crate) fn age(&self) -> Duration {
        self.created.elapsed()
    }

    /// The time since the command created its first client for this server.
    pub(crate) fn time_since_first_client(&self) -> Duration {
        self.http
            .shared
            .began
            .get()
            .unwrap_or(&self.created)
            .elapsed()
    }

    pub(in crate::weaviate) fn version(&self) -> Release {
        *self.version.lock()
    }

    /// The options for replicated collections.
    pub(crate) fn replicas(&self) -> &Replicas {
        &self.replicas
    }

    /// The address, for display.
    pub fn address(&self) -> &str {
        self.http.address()
    }

    /// True if the client may continue while replicas are missing.
    pub(in crate::weaviate) fn allows_degraded(&self) -> bool {
        self.http.connection.allow_degraded
    }

    /// The role of the server in the job.
    pub fn role(&self) -> Role {
        self.http.role()
    }

    /// Connects to gRPC, if the connection settings have an address and allow it, and checks its health. `limit` is
    /// the maximum message size that the server reported. An error tells why gRPC cannot be used. No objects are
    /// transferred before a collection has confirmed the address (`checks/endpoint_check.rs`).
    pub async fn reach_grpc(&self, limit: Option<u64>) -> Result<()> {
        self.is_grpc_tried.store(true, Ordering::Relaxed);
        let address = match (
            &self.http.connection.grpc_url,
            self.http.connection.transport,
        ) {
            (Some(address), Transport::Auto | Transport::Grpc) if self.grpc.get().is_none() => {
                address
            }
            _ => return Ok(()),
        };
        if let Some(grpc) = &self.earlier_grpc {
            self.grpc.get_or_init(|| grpc.clone());
            return Ok(());
        }
        let grpc = self.http.new_grpc(address, limit)?;
        let began = Instant::now();
        let mut checked = self.check_grpc(&grpc).await;
        // With `Auto` the caller does not retry. A port that stays silent is waited for only once.
        for _ in 0..2 {
            let is_quick = began.elapsed() < self.http.connection.connect_timeout / 2;
            let may_pass = |error: &Error| error.is_unavailable() && !error.is_time_out();
            if self.transport() == Transport::Auto
                && is_quick
                && checked.as_ref().is_err_and(may_pass)
            {
                checked = self.check_grpc(&grpc).await;
            }
        }
        let may_return = checked.as_ref().is_err_and(Error::is_unavailable);
        *self.next_grpc_attempt.lock() = may_return
            .then(|| GrpcRetrySchedule::new(limit).rescheduled_after_failure(began.elapsed()));
        checked?;
        // If another caller was faster, its client is equivalent.
        let _ = self.grpc.set(Arc::new(grpc));
        Ok(())
    }

    /// Keeps the client from connecting to gRPC on its own. An existing gRPC connection stays in use.
    pub fn avoid_grpc(&self) {
        self.is_grpc_tried.store(true, Ordering::Relaxed);
    }

    pub(in crate::weaviate) fn note_object_sizes(&self, count: usize, bytes: usize) {
        if let Some(each) = bytes.checked_div(count) {
            self.usual_object.store(each, Ordering::Relaxed);
        }
    }

    /// The approximate size of an object in a REST listing, in bytes; 0 before the first listing.
    pub(in crate::weaviate) fn typical_object_bytes(&self) -> usize {
        self.usual_object.load(Ordering::Relaxed)
    }

    /// True if no caller has tried to connect to gRPC yet.
    pub(in crate::weaviate) fn is_grpc_untried(&self) -> bool {
        !self.is_grpc_tried.load(Ordering::Relaxed)
    }

    /// Sends an encoded gRPC message and returns the reply without evaluating it. Benchmarks use this for comparison.
    pub async fn call_raw(&self, method: GrpcMethod, message: Bytes) -> Result<Bytes> {
        match self.grpc.get() {
            Some(grpc) => self.call(grpc, method, message).await,
            None => Err(Error::new(Kind::Usage, "gRPC was not reached")),
        }
    }

    /// The protocols that may be used.
    pub fn transport(&self) -> Transport {
        self.http.connection.transport
    }

    /// True if gRPC is connected, confirmed or not.
    pub fn reaches_grpc(&self) -> bool {
        self.grpc.get().is_some()
    }

    /// True if at least one collection has confirmed that gRPC reaches the same server as REST. The objects of such a
    /// collection are transferred over gRPC where that is exact.
    pub fn has_grpc(&self) -> bool {
        self.grpc_if_confirmed().is_some()
    }

    /// The gRPC client, if any collection has confirmed it. Do not transfer objects with it: they need the
    /// confirmation of their own collection.
    pub(in crate::weaviate) fn grpc_if_confirmed(&self) -> Option<&GrpcClient> {
        let grpc = self.grpc.get()?;
        self.confirmations.has_any().then_some(grpc.as_ref())
    }

    /// The gRPC client, if the objects of this collection have shown that gRPC reaches the same server as REST.
    pub(in crate::weaviate) fn confirmed_grpc_for(
        &self,
        name: &CollectionName,
    ) -> Option<&GrpcClient> {
        if self.confirmations.evidence_from(name) != Some(SameServerEvidence::Objects) {
            return None;
        }
        self.grpc.get().map(Arc::as_ref)
    }
}
