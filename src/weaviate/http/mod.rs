//! The transport to one server: addresses, keys, TLS, requests, and the evaluation of replies.
//!
//! [`Http`] sends a request and turns its status into an error. It has no reference to the client, so it cannot ask
//! whether the server is ready or a shard is loaded. `client/send.rs` adds those checks.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};

use crate::error::{Kind, Result};
use crate::proxy::Proxy;
use crate::retry::Policy;
use crate::sync::Mutex;

pub(super) mod abandoned;
pub(super) mod activation_pace;
pub(super) mod certificates;
pub(super) mod connection;
mod errors;
pub(super) mod group_pause;
mod key;
mod key_hints;
pub(super) mod loading;
mod pem;
mod repeats;
pub(in crate::weaviate) mod reply;
pub(super) mod requests;
pub(super) mod secret;
pub(super) mod shared;
pub(super) mod text;
pub(super) mod throttle;
pub(in crate::weaviate) mod tls;
pub(super) mod transfer;
pub(super) mod trust;
pub(crate) mod web_page;

use certificates::ClientCertificateFingerprint;
use connection::Connection;
use key::RenewableKey;
use shared::SharedServerState;

/// The role of the server in a job. It determines the kind of error for a refusal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Role {
    /// The server is read.
    Source,
    /// The server is written.
    Target,
}

impl Role {
    /// The kind of error for a permanent refusal by a server in this role.
    pub const fn refused(self) -> Kind {
        match self {
            Role::Source => Kind::SourceRefused,
            Role::Target => Kind::TargetRefused,
        }
    }
}

/// The transport of one client: its address, its key and its connections, and what the replies have shown about the link.
///
/// `requests` sends a request over REST, and `grpc/calls.rs` a call over gRPC.
pub(super) struct Http {
    pub base: reqwest::Url,
    role: Role,
    pub connection: Connection,
    sender: Mutex<reqwest::Client>,
    certificate: Mutex<ClientCertificateFingerprint>,
    /// The proxy that is used, for display.
    proxy: Option<String>,
    pub key: Arc<RenewableKey>,
    /// True after a successful call: this address belongs to a Weaviate server.
    has_answered: AtomicBool,
    /// The server's time in its first reply.
    first_reply: OnceLock<SystemTime>,
    /// The server's time in its last reply.
    pub last_reply: Mutex<Option<SystemTime>>,
    /// True after an answer that only a near server gives so quickly.
    is_near: AtomicBool,
    pub shared: Arc<SharedServerState>,
    /// The size of the last reply plus a reserve, in bytes.
    usual_reply: AtomicUsize,
    /// The retry policy for requests that a rate limit refuses. Until it is set, they are not repeated.
    pub policy: OnceLock<Policy>,
}

impl Http {
    /// Creates a transport without sending anything. It takes over the connections and the key of an `earlier` one with
    /// the same settings.
    pub fn reusing_earlier(
        earlier: Option<&Http>,
        connection: &Connection,
        role: Role,
    ) -> Result<Self> {
        let certificate = earlier.map_or_else(
            || ClientCertificateFingerprint::of(connection),
            |it| *it.certificate.lock(),
        );
        let sender = earlier.map_or_else(
            || connection.build_http_client(),
            |it| Ok(it.sender.lock().clone()),
        )?;

        Ok(Http {
            base: connection.checked_base_url()?,
            role,
            sender: Mutex::new(sender),
            certificate: Mutex::new(certificate),
            last_reply: Mutex::default(),
            proxy: Proxy::on_the_way_to(&connection.url)?.map(|proxy| proxy.name()),
            key: earlier.map_or_else(|| RenewableKey::of(connection), |it| it.key.clone()),
            first_reply: OnceLock::new(),
            is_near: AtomicBool::new(earlier.is_some_and(|it| !it.has_high_latency())),
            shared: Arc::default(),
            has_answered: AtomicBool::new(earlier.is_some()),
            usual_reply: AtomicUsize::new(0),
            connection: connection.clone(),
            policy: OnceLock::new(),
        })
    }

    /// The address, for display.
    pub fn address(&self) -> &str {
        self.base.as_str().trim_end_matches('/')
    }

    /// The role of the server in the job.
    pub fn role(&self) -> Role {
        self.role
    }

    /// True if every answer so far has shown a long round trip.
    pub fn has_high_latency(&self) -> bool {
        self.has_answered.load(Ordering::Relaxed) && !self.is_near.load(Ordering::Relaxed)
    }

    /// Makes later requests over REST use the connections of `other`, which has the same settings.
    pub fn use_connections_of(&self, other: &Http) {
        let sender = other.sender();
        *self.sender.lock() = sender;
    }

    /// Makes later requests over REST use new connections.
    pub fn reconnect(&self) -> Result<()> {
        *self.sender.lock() = self.connection.build_http_client()?;
        Ok(())
    }

    /// The socket addresses of the server, each with the path; none if its name is unknown here, or if other servers
    /// may have them too: a proxy resolves names itself, and a gateway on port 80 or 443 tells servers apart by their names.
    pub async fn resolve_direct_socket_addresses(&self) -> BTreeSet<(SocketAddr, String)> {
        let base = self.base.clone();
        let found = tokio::task::spawn_blocking(move || base.socket_addrs(|| None)).await;
        let found = found.into_iter().flatten().flatten();
        let is_direct = |it: &SocketAddr| self.proxy.is_none() && ![80, 443].contains(&it.port());
        let with_path = |it| (it, self.base.path().to_owned());
        found.filter(is_direct).map(with_path).collect()
    }

    /// The HTTP client for the next request, with the client certificate that the files have now.
    fn sender(&self) -> reqwest::Client {
        let mut certificate = self.certificate.lock();
        if let Some(sender) = certificate.rebuild_client_if_changed(&self.connection, || {
            self.connection.build_http_client().ok()
        }) {
            *self.sender.lock() = sender;
        }
        self.sender.lock().clone()
    }

    /// True if a write with this stamp, in Unix milliseconds, had time to reach every replica before the first request.
    pub fn had_time_to_replicate(&self, stamp: i64) -> bool {
        const MAX_REPLICATION_DELAY: Duration = Duration::from_secs(2);
        let stamp = Duration::from_millis(stamp.try_into().unwrap_or(0));
        let first = self
            .first_reply
            .get()
            .and_then(|it| it.duration_since(SystemTime::UNIX_EPOCH).ok());
        first.is_some_and(|first| stamp + MAX_REPLICATION_DELAY < first)
    }
}
