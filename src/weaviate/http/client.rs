//! Sends a request and reads its reply up to a maximum size.
//!
//! A request is repeated only if a limit has refused it, once after status 401 if there is a new key, and once to
//! confirm a 404 that may be from a gateway.
//! Replies have a maximum size, so that an endless one cannot exhaust the memory. Redirects are refused,
//! because they could send the key to another host.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant, SystemTime};

use bytes::{Bytes, BytesMut};
use reqwest::{Method, StatusCode, header};

use crate::error::{Error, Kind, Reaction, Result};
use crate::model::CollectionName;
use crate::retry::Policy;
use crate::sync::{Mutex, erased};
use crate::weaviate::capabilities::Release;
use crate::weaviate::grpc::{Grpc, Method as GrpcMethod};
use crate::weaviate::http::connection::{Connection, Patience, Transport};
use crate::weaviate::http::key::RenewableKey;
use crate::weaviate::http::loading::Loading;
use crate::weaviate::http::proxy::Proxy;
use crate::weaviate::http::reply::{Reply, SMALL_REPLY, parse_http_date, parse_retry_after};
use crate::weaviate::http::transfer::Transfer;
use crate::weaviate::replicas::options::Replicas;
use crate::weaviate::replicas::state::ReplicatedCollections;
use crate::weaviate::tenant_memory::TenantLists;

mod absence;
pub(in crate::weaviate) mod confirmations;
mod far;
pub(in crate::weaviate) mod learnt;
mod repeats;

use confirmations::{Confirmations, Shown};
use far::FAR;
use learnt::{Answers, CountMethods, MissingReplicas, NextGrpcAttempt, SharedFacts};

/// The role of the server in a job. It determines the kind of error for a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The server is read.
    Source,
    /// The server is written.
    Target,
}

impl Role {
    /// The kind of error for a permanent refusal by this end.
    pub const fn refused(self) -> Kind {
        match self {
            Role::Source => Kind::SourceRefused,
            Role::Target => Kind::TargetRefused,
        }
    }
}

/// The maximum size of replies with a single object, which may be very large, or with a list of all tenants. Larger
/// replies are reported as too large.
const LONGEST_REPLY: usize = 256 << 20;
/// The maximum size of a page with several objects. If it is exceeded, a page of half the size is requested.
const LONGEST_PAGE: usize = 64 << 20;
/// The maximum size of all other replies: definitions, counts, names.
const LONGEST_WORD: usize = 32 << 20;
/// The maximum size of a sample of several objects.
pub(in crate::weaviate) const LONGEST_PROBE: usize = 256 << 10;
/// The maximum size of a refusal. Only its text matters, which is at the start.
const REFUSAL_LIMIT: usize = 64 << 10;

/// Asked before each write. Fails with [`Kind::Locked`] if this process may not write any more.
pub(crate) type Gate = Arc<dyn Fn() -> Result<()> + Send + Sync>;

/// A client for one server; cheap to share.
pub struct Client {
    base: reqwest::Url,
    role: Role,
    pub(in crate::weaviate) connection: Connection,
    http: Mutex<reqwest::Client>,
    /// The proxy that is used, for display.
    pub(super) proxy: Option<String>,
    pub(in crate::weaviate) key: Arc<RenewableKey>,
    pub(in crate::weaviate) grpc: OnceLock<Arc<Grpc>>,
    /// The connection that an earlier client has used. This one must confirm it again.
    earlier_grpc: Option<Arc<Grpc>>,
    pub(in crate::weaviate) answers: Arc<Answers>,
    /// True if it has taken over from an earlier client.
    pub(in crate::weaviate) is_successor: bool,
    /// True after the first attempt to connect to gRPC, whatever its result.
    is_grpc_tried: AtomicBool,
    pub(in crate::weaviate) next_grpc_attempt: Mutex<Option<NextGrpcAttempt>>,
    pub(in crate::weaviate) confirmations: Confirmations,
    /// True after a successful call: this address belongs to a Weaviate server.
    pub(super) is_met: AtomicBool,
    pub(in crate::weaviate) count_methods: CountMethods,
    pub(in crate::weaviate) missing: MissingReplicas,
    /// True once the server has kept a list of shards waiting for inactive tenants.
    pub(in crate::weaviate) lists_shards_late: AtomicBool,
    pub(in crate::weaviate) tenant_lists: Arc<TenantLists>,
    pub(in crate::weaviate) loading: Loading,
    replicas: Replicas,
    /// A client for the address of each node, if they were given.
    pub(in crate::weaviate) nodes: Vec<Client>,
    pub(in crate::weaviate) replicated: ReplicatedCollections,
    /// The server's version, once it was asked for.
    pub(in crate::weaviate) version: Mutex<Release>,
    /// The server's time in its first reply.
    first_reply: OnceLock<SystemTime>,
    /// The server's time in its last reply.
    pub(in crate::weaviate) last_reply: Mutex<Option<SystemTime>>,
    created: Instant,
    /// True after an answer that only a near server gives so quickly.
    is_near: AtomicBool,
    /// When [`Client::expect_checks`] has last opened connections.
    connections_opened: Mutex<Instant>,
    pub(in crate::weaviate) shared: Arc<SharedFacts>,
    /// False at the start and after each transient failure.
    pub(in crate::weaviate) is_known_ready: AtomicBool,
    /// The size of the last reply plus a reserve, in bytes.
    usual_reply: AtomicUsize,
    /// The average size of the objects listed last over REST, in bytes; 0 before the first listing.
    usual_object: AtomicUsize,
    gate: Option<Gate>,
    /// Set once requests that a limit refuses are repeated.
    policy: OnceLock<Policy>,
}

/// The maximum size of a reply, which depends on the request.
fn longest_reply(path: &str) -> usize {
    let is_of_several = path.starts_with("objects?") && !path.contains("&limit=1&");
    let is_of_any_size = ["objects", "batch/objects"]
        .iter()
        .any(|of| path.starts_with(of));
    match (is_of_several, is_of_any_size || path.ends_with("/tenants")) {
        (true, _) => LONGEST_PAGE,
        (false, true) => LONGEST_REPLY,
        (false, false) => LONGEST_WORD,
    }
}

impl Client {
    /// Creates a client for this connection without sending anything.
    pub fn new(connection: &Connection, role: Role) -> Result<Self> {
        Client::after(None, connection, role)
    }

    /// A client that takes over the connections of an `earlier` one with the same settings, and what that knows about the
    /// server. It knows nothing about any collection.
    pub(crate) fn after(
        earlier: Option<&Client>,
        connection: &Connection,
        role: Role,
    ) -> Result<Self> {
        let is_sound = |it: &&Client| {
            it.is_known_ready.load(Ordering::Relaxed)
                && !it.answers.are_doubted.load(Ordering::Relaxed)
        };
        let earlier = earlier.filter(is_sound);
        let http = earlier.map_or_else(|| connection.http(), |it| Ok(it.http.lock().clone()))?;
        Ok(Client {
            base: connection.base()?,
            role,
            http: Mutex::new(http),
            earlier_grpc: earlier
                .filter(|it| it.has_grpc())
                .and_then(|it| it.grpc.get().cloned()),
            answers: earlier.map(|it| it.answers.clone()).unwrap_or_default(),
            is_successor: earlier.is_some(),
            last_reply: Mutex::default(),
            proxy: Proxy::on_the_way_to(&connection.url)?.map(|proxy| proxy.name()),
            key: earlier.map_or_else(|| RenewableKey::of(connection), |it| it.key.clone()),
            grpc: OnceLock::new(),
            is_grpc_tried: AtomicBool::new(false),
            next_grpc_attempt: Mutex::default(),
            count_methods: CountMethods::default(),
            missing: MissingReplicas::default(),
            lists_shards_late: AtomicBool::new(false),
            tenant_lists: Arc::default(),
            loading: Loading::default(),
            replicas: Replicas::default(),
            nodes: Vec::new(),
            replicated: ReplicatedCollections::default(),
            version: Mutex::default(),
            first_reply: OnceLock::new(),
            created: Instant::now(),
            connections_opened: Mutex::new(Instant::now()),
            is_near: AtomicBool::new(earlier.is_some_and(|it| !it.is_far())),
            shared: Arc::default(),
            confirmations: Confirmations::default(),
            is_met: AtomicBool::new(earlier.is_some()),
            is_known_ready: AtomicBool::new(earlier.is_some()),
            usual_reply: AtomicUsize::new(0),
            usual_object: AtomicUsize::new(0),
            connection: connection.clone(),
            gate: None,
            policy: OnceLock::new(),
        })
    }

    pub(crate) fn sharing(self, shared: Arc<SharedFacts>) -> Self {
        shared.began.get_or_init(|| self.created);
        Client { shared, ..self }
    }

    pub(crate) fn with_gate(self, gate: Option<Gate>) -> Self {
        Client { gate, ..self }
    }

    /// A setting is changed even if the gate cannot tell, because a block must end whatever else fails.
    pub(in crate::weaviate) fn may_write(&self, is_setting: bool) -> Result<()> {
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
                ..self.connection.clone()
            };
            let node = Client {
                key: self.key.clone(),
                ..Client::new(&connection, self.role)?
            };
            if nodes.iter().all(|other| other.base != node.base) {
                nodes.push(node);
            }
        }
        Ok(Client {
            replicas: replicas.clone(),
            nodes,
            ..self
        })
    }

    /// The socket addresses of the server, each with the path; none if its name is unknown here, or if other servers
    /// may have them too: a proxy resolves names itself, and a gateway on port 80 or 443 tells servers apart by their names.
    pub(in crate::weaviate) async fn sockets(&self) -> BTreeSet<(SocketAddr, String)> {
        let base = self.base.clone();
        let found = tokio::task::spawn_blocking(move || base.socket_addrs(|| None)).await;
        let found = found.into_iter().flatten().flatten();
        let is_direct = |it: &SocketAddr| self.proxy.is_none() && ![80, 443].contains(&it.port());
        let with_path = |it| (it, self.base.path().to_owned());
        found.filter(is_direct).map(with_path).collect()
    }

    /// A new client for the same server that may continue while replicas are missing. It shares what this one knows
    /// about replicated collections and about the lists of tenants.
    pub(crate) fn allowing_degraded(&self) -> Result<Self> {
        let connection = Connection {
            allow_degraded: true,
            ..self.connection.clone()
        };
        Ok(Client {
            replicated: self.replicated.clone(),
            tenant_lists: self.tenant_lists.clone(),
            gate: self.gate.clone(),
            policy: self.policy.clone(),
            shared: self.shared.clone(),
            ..Client::after(self.is_successor.then_some(self), &connection, self.role)?
                .with_replicas(&self.replicas)?
        })
    }

    /// Makes later reads use new connections, which a balancer may lead to another node.
    pub(crate) fn reconnect(&self) -> Result<()> {
        *self.http.lock() = self.connection.http()?;
        self.grpc.get().inspect(|grpc| grpc.reconnect());
        Ok(())
    }

    /// The time since the client was created.
    pub(crate) fn age(&self) -> Duration {
        self.created.elapsed()
    }

    /// The time since the command created its first client for this server.
    pub(crate) fn age_of_command(&self) -> Duration {
        self.shared.began.get().unwrap_or(&self.created).elapsed()
    }

    pub(in crate::weaviate) fn version(&self) -> Release {
        *self.version.lock()
    }

    /// True if a write with this stamp, in Unix milliseconds, had time to reach every replica before the first request.
    pub(in crate::weaviate) fn is_before_run(&self, stamp: i64) -> bool {
        const IN_FLIGHT: Duration = Duration::from_secs(2);
        let stamp = Duration::from_millis(stamp.try_into().unwrap_or(0));
        let first = self
            .first_reply
            .get()
            .and_then(|it| it.duration_since(SystemTime::UNIX_EPOCH).ok());
        first.is_some_and(|first| stamp + IN_FLIGHT < first)
    }

    /// The options for replicated collections.
    pub(crate) fn replicas(&self) -> &Replicas {
        &self.replicas
    }

    /// The address, for display.
    pub fn address(&self) -> &str {
        self.base.as_str().trim_end_matches('/')
    }

    /// True if the client may continue while replicas are missing.
    pub(in crate::weaviate) fn allows_degraded(&self) -> bool {
        self.connection.allow_degraded
    }

    /// The role of the server in the job.
    pub fn role(&self) -> Role {
        self.role
    }

    /// Connects to gRPC, if the connection settings have an address and allow it, and checks its health. `limit` is
    /// the maximum message size that the server reported. An error tells why gRPC cannot be used. No objects are
    /// transferred before [`Client::confirm_grpc`].
    pub async fn reach_grpc(&self, limit: Option<u64>) -> Result<()> {
        self.is_grpc_tried.store(true, Ordering::Relaxed);
        let address = match (&self.connection.grpc_url, self.connection.transport) {
            (Some(address), Transport::Auto | Transport::Grpc) if self.grpc.get().is_none() => {
                address
            }
            _ => return Ok(()),
        };
        if let Some(grpc) = &self.earlier_grpc {
            self.grpc.get_or_init(|| grpc.clone());
            return Ok(());
        }
        let grpc = self.new_grpc(address, limit)?;
        let (began, mut checked) = (Instant::now(), self.check_grpc(&grpc).await);
        // With `Auto` the caller does not retry. A port that stays silent is waited for only once.
        for _ in 0..2 {
            let is_quick = began.elapsed() < self.connection.connect_timeout / 2;
            let may_pass = |error: &Error| error.is_unavailable() && !error.is_time_out();
            if self.transport() == Transport::Auto
                && is_quick
                && checked.as_ref().is_err_and(may_pass)
            {
                checked = self.check_grpc(&grpc).await;
            }
        }
        let may_return = checked.as_ref().is_err_and(Error::is_unavailable);
        *self.next_grpc_attempt.lock() =
            may_return.then(|| NextGrpcAttempt::new(limit).after(began.elapsed()));
        checked?;
        // If another caller was faster, its client is equivalent.
        let _ = self.grpc.set(Arc::new(grpc));
        Ok(())
    }

    /// Uses only REST from now on.
    pub fn avoid_grpc(&self) {
        self.is_grpc_tried.store(true, Ordering::Relaxed);
    }

    pub(in crate::weaviate) fn saw_objects(&self, count: usize, bytes: usize) {
        if let Some(each) = bytes.checked_div(count) {
            self.usual_object.store(each, Ordering::Relaxed);
        }
    }

    /// The approximate size of an object in a REST listing, in bytes; 0 before the first listing.
    pub(in crate::weaviate) fn usual_object(&self) -> usize {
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
        self.connection.transport
    }

    /// True if gRPC is connected, confirmed or not.
    pub fn reaches_grpc(&self) -> bool {
        self.grpc.get().is_some()
    }

    /// True if the objects of any collection are transferred over gRPC where it is exact.
    pub fn has_grpc(&self) -> bool {
        self.grpc().is_some()
    }

    /// The gRPC client, if any collection has confirmed it. It is not for objects.
    pub(in crate::weaviate) fn grpc(&self) -> Option<&Grpc> {
        let grpc = self.grpc.get().filter(|_| self.confirmations.has_any());
        grpc.map(Arc::as_ref)
    }

    /// The gRPC client, if the objects of this collection have confirmed it.
    pub(in crate::weaviate) fn grpc_for(&self, name: &CollectionName) -> Option<&Grpc> {
        let is_confirmed = self.confirmations.shown_by(name) == Some(Shown::Objects);
        self.grpc.get().filter(|_| is_confirmed).map(Arc::as_ref)
    }

    pub(in crate::weaviate) async fn get(&self, path: &str) -> Result<Reply> {
        self.send(Method::GET, path, None, Patience::Read).await
    }

    /// Sends a request and reads the whole reply. A missing reply is an error, and so are the statuses 401, 403, 3xx,
    /// 413, 429 and 5xx. The caller evaluates all other statuses, which come from a server that is ready.
    pub(in crate::weaviate) async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<Bytes>,
        patience: Patience,
    ) -> Result<Reply> {
        erased(async move {
            let is_of_schema = path.starts_with("schema") || path.starts_with("aliases");
            // After a failure, the server may have been restarted.
            if is_of_schema && !self.is_known_ready.load(Ordering::Relaxed) {
                self.expect_ready().await?;
            }
            if patience == Patience::Write {
                self.may_write(method == Method::PUT && path.starts_with("schema/"))?;
                self.shared
                    .schema_changes
                    .fetch_add(is_of_schema.into(), Ordering::Relaxed);
            }
            let send = || self.send_at_once(method.clone(), path, body.clone(), patience);
            let mut answer = send().await;
            if let Ok(reply) = &answer
                && reply.status.is_client_error()
            {
                // Each node has its own objects and shards, but asks the leader for the schema.
                let is_of_node = ["objects", "batch", "graphql"]
                    .iter()
                    .any(|it| path.starts_with(it))
                    || path.contains("/shards");
                if is_of_node {
                    self.expect_all_ready(&reply.words()).await?;
                } else {
                    self.expect_ready().await?;
                }
                if reply.is_unconfirmed_absence() {
                    match absence::written_object(path, patience) {
                        Some(object) => erased(self.expect_absent(&object)).await?,
                        None => answer = erased(send()).await,
                    }
                }
            }
            let answer = match answer {
                Ok(reply) if reply.status.is_success() => return Ok(reply),
                Ok(reply) => Ok(reply),
                Err(error) => Err(self.believe(error).await),
            };
            erased(self.explain_reply(path, answer)).await
        })
        .await
    }

    async fn send_at_once(
        &self,
        method: Method,
        path: &str,
        body: Option<Bytes>,
        patience: Patience,
    ) -> Result<Reply> {
        let key = self.key();
        let reply = self.exchange(&method, path, body.clone(), patience).await?;
        if reply.status == StatusCode::UNAUTHORIZED
            && Box::pin(self.key.renew(key.as_deref())).await
        {
            return self.judge(self.exchange(&method, path, body, patience).await?);
        }
        self.judge(reply)
    }

    /// Sends a request at the pace that the server allows, and returns its reply with any status.
    pub(in crate::weaviate) async fn exchange(
        &self,
        method: &Method,
        path: &str,
        body: Option<Bytes>,
        patience: Patience,
    ) -> Result<Reply> {
        // On the heap, because every call of the server has this future within its own.
        erased(async move {
            let mut repeats = None;
            loop {
                let pass = self.shared.throttle.enter().await;
                let reply = self.exchange_once(method, path, body.clone(), patience);
                let reply = reply.await?;
                let limit = reply.limit();
                pass.end(limit);
                let Some(limit) = limit else {
                    return Ok(reply);
                };
                let repeats = repeats.get_or_insert_with(|| self.repeats(patience));
                if !repeats.wait(limit, self.unavailable(&reply)).await {
                    return Ok(reply);
                }
            }
        })
        .await
    }

    async fn exchange_once(
        &self,
        method: &Method,
        path: &str,
        body: Option<Bytes>,
        patience: Patience,
    ) -> Result<Reply> {
        let silence = if patience == Patience::Write {
            self.connection.write_timeout
        } else {
            self.connection.read_timeout
        };
        let url = format!("{}/v1/{path}", self.address());
        let mut request = self.http.lock().request(method.clone(), url);
        if let Some(key) = self.key() {
            request = request.bearer_auth(key);
        }
        if body.is_some() {
            request = request.header(header::CONTENT_TYPE, "application/json");
        }
        let longest = if patience == Patience::Probe {
            LONGEST_PROBE
        } else {
            longest_reply(path)
        };
        let mut transfer = Transfer::new(silence);
        let began = Instant::now();
        let send = erased(async move { (transfer.send(request, body.as_slice()).await, transfer) });
        let (response, transfer) = self.shared.abandoned.track(send).await;
        let response = response.map_err(|why| self.lost(why))?;
        self.is_near
            .fetch_or(began.elapsed() < FAR, Ordering::Relaxed);
        self.read(transfer, response, longest).await
    }

    async fn read(
        &self,
        mut transfer: Transfer,
        mut response: http::Response<reqwest::Body>,
        longest: usize,
    ) -> Result<Reply> {
        let text = |name| {
            response
                .headers()
                .get(name)
                .and_then(|value: &header::HeaderValue| value.to_str().ok())
        };
        let server_time = text(header::DATE).and_then(parse_http_date);
        let retry_after =
            text(header::RETRY_AFTER).and_then(|asked| parse_retry_after(asked, server_time));
        *self.last_reply.lock() = server_time;
        if let Some(time) = server_time {
            self.first_reply.get_or_init(|| time);
        }
        let status = response.status();
        let mut body = BytesMut::new();
        while let Some(frame) = transfer
            .receive(response.body_mut())
            .await
            .map_err(|why| self.lost(why))?
        {
            let chunk = frame.into_data().unwrap_or_default();
            if !status.is_success() && body.len() >= REFUSAL_LIMIT {
                break;
            }
            if body.len() + chunk.len() > longest {
                let mebibytes = longest >> 20;
                return Err(Error::new(
                    self.role.refused(),
                    format!(
                        "the reply of {} is larger than {mebibytes} MiB",
                        self.address()
                    ),
                )
                .with_reaction(Reaction::TooLarge));
            }
            if body.len() <= SMALL_REPLY && body.len() + chunk.len() > SMALL_REPLY {
                // Reserves the size of the last reply at once, because growing by doubling could use twice as much
                // memory.
                body.reserve(self.usual_reply.load(Ordering::Relaxed));
            }
            body.extend_from_slice(&chunk);
        }
        if body.len() > SMALL_REPLY {
            let usual = (body.len() + body.len() / 8).min(16 << 20);
            self.usual_reply.store(usual, Ordering::Relaxed);
        }
        Ok(Reply {
            status,
            body: body.freeze(),
            server_time,
            retry_after,
        })
    }

    pub(in crate::weaviate) fn key(&self) -> Option<String> {
        self.key.current()
    }

    /// Makes the refusal of a key transient while a new key may arrive. It stays final if it concerns only some requests.
    pub(in crate::weaviate) async fn unless_key_expired(&self, refusal: Error) -> Error {
        if !self.key.may_be_renewed() {
            return refusal;
        }
        let meta = self
            .exchange(&Method::GET, "meta", None, Patience::Read)
            .await;
        if !meta.is_ok_and(|reply| reply.status.is_success()) {
            self.key.note_expired();
        }
        if !self.key.has_just_expired() {
            return refusal;
        }
        Error::transient(format!("{refusal}; waiting for a new key")).with_cause(refusal)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_maximum_size_of_a_reply_depends_on_the_request() {
        let limits = [
            ("objects?class=A&limit=1&after=", LONGEST_REPLY),
            (
                "objects/A/00000000-0000-0000-0000-000000000000?include=vector",
                LONGEST_REPLY,
            ),
            ("batch/objects", LONGEST_REPLY),
            ("schema/A/tenants", LONGEST_REPLY),
            ("objects?class=A&limit=100&after=", LONGEST_PAGE),
            ("schema", LONGEST_WORD),
            ("schema/A/shards", LONGEST_WORD),
            ("graphql", LONGEST_WORD),
        ];
        for (path, limit) in limits {
            assert_eq!(longest_reply(path), limit, "{path}");
        }
    }
}
