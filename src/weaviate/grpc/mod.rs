//! The gRPC client. It uses reqwest like the REST client, so certificates, proxies, headers and time-outs work in the
//! same way. Messages are passed as bytes, and the memory of received ones is reused.
//!
//! `calls` says which calls are repeated here. All other failures are left to the caller.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use bytes::Bytes;
use tonic::{Code, Status};

use crate::error::{Error, Kind, Result};
use crate::pipe::Buffers;
use crate::proxy::Proxy;
use crate::weaviate::http::abandoned::AbandonedRequests;
use crate::weaviate::http::connection::{Connection, TimeoutKind};
use crate::weaviate::http::throttle::Throttle;

mod calls;
mod compression;
mod connection;
mod exchange;
mod network;
mod pending;
mod refusal;
pub(super) mod status;
mod tunnel;

use compression::AdaptiveCompression;
pub(super) use connection::CallSize;
use connection::ConnectionPool;
use exchange::GrpcCallSettings;
#[cfg(test)]
pub(super) use exchange::status_from_proxy_reply;
use network::NetworkThread;
pub(super) use pending::{NextRequestBuilder, PendingCall};
use tunnel::Tunnel;

/// The server's default limit on the size of a message, for servers that do not report theirs.
const DEFAULT_MESSAGE_LIMIT: u64 = 104_858_000;
/// The maximum size of a message that is read, whatever limit the server reports. Replies over REST have the same
/// limit.
const MAX_MESSAGE_BYTES: u64 = 256 << 20;
/// Every server supports at least messages of this size, whatever limit it reports.
const MIN_MESSAGE_LIMIT: u64 = 4 << 20;

/// The maximum size of a received message, for the limit that the server reported.
fn max_reply_size(limit: Option<u64>) -> usize {
    let limit = limit.unwrap_or(DEFAULT_MESSAGE_LIMIT);
    limit.clamp(MIN_MESSAGE_LIMIT, MAX_MESSAGE_BYTES) as usize
}

/// A client for the server's gRPC port, with separate connections for reads and for writes.
pub(super) struct GrpcClient {
    pub address: String,
    reads: ConnectionPool,
    writes: ConnectionPool,
    limit: usize,
    buffers: Buffers,
    link: AdaptiveCompression,
    throttle: Arc<Throttle>,
    abandoned: Arc<AbandonedRequests>,
    network: NetworkThread,
    /// The proxy that is used, for display.
    proxy: Option<String>,
    /// The tunnel through the proxy, for cases that reqwest does not support.
    tunnel: Option<Tunnel>,
    /// True from a call that has got no answer to the next one that succeeds.
    pub is_failing: AtomicBool,
}

/// The gRPC methods that are used.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    /// `grpc.health.v1.Health/Check`
    Health,
    /// Reads a page of objects.
    Search,
    /// Counts objects. Version 1.27 does not have it.
    Aggregate,
    /// Returns the states of tenants.
    TenantsGet,
    /// Stores a batch of objects.
    BatchObjects,
    /// Deletes the objects that match a filter. Only tests and benchmarks use it, because the program deletes over
    /// REST.
    BatchDelete,
}

impl Method {
    const fn path(self) -> &'static str {
        match self {
            Method::Health => "/grpc.health.v1.Health/Check",
            Method::Search => "/weaviate.v1.Weaviate/Search",
            Method::Aggregate => "/weaviate.v1.Weaviate/Aggregate",
            Method::TenantsGet => "/weaviate.v1.Weaviate/TenantsGet",
            Method::BatchObjects => "/weaviate.v1.Weaviate/BatchObjects",
            Method::BatchDelete => "/weaviate.v1.Weaviate/BatchDelete",
        }
    }

    pub(super) const fn timeout_kind(self) -> TimeoutKind {
        match self {
            Method::Health | Method::Search | Method::Aggregate | Method::TenantsGet => {
                TimeoutKind::Read
            }
            Method::BatchObjects | Method::BatchDelete => TimeoutKind::Write,
        }
    }
}

/// What a caller knows about the size of its call. It also holds for each repetition.
#[derive(Clone, Copy)]
pub(super) struct CallBounds {
    pub size: CallSize,
    /// The call fails as too large if its reply has more bytes.
    pub max_reply_bytes: usize,
}

impl CallBounds {
    /// The bounds of a call of this size whose reply only the server limits.
    fn of(size: CallSize) -> Self {
        CallBounds {
            size,
            max_reply_bytes: usize::MAX,
        }
    }
}

impl GrpcClient {
    /// Creates the client without sending anything. `limit` is the maximum message size of the server, in bytes.
    pub fn new(connection: &Connection, address: &str, limit: Option<u64>) -> Result<Self> {
        let unusable = |cause: String| {
            Error::new(
                Kind::Usage,
                format!("`{address}` is not a gRPC address: {cause}"),
            )
            .with_hint(
                "use an address such as http://localhost:50051 or https://grpc.example.com:443",
            )
        };

        let origin: http::Uri = address
            .trim_end_matches('/')
            .parse()
            .map_err(|cause: http::uri::InvalidUri| unusable(cause.to_string()))?;
        if origin.scheme().is_none() || origin.authority().is_none() {
            return Err(unusable(
                "it needs http:// or https:// and a host".to_owned(),
            ));
        }

        let network = NetworkThread::start()?;
        let proxy = Proxy::on_the_way_to(address)?;
        let tunnel =
            match (&proxy, origin.authority()) {
                (Some(proxy), Some(authority)) if address.starts_with("http://") => Some(
                    Tunnel::open(network.thread(), proxy, &authority_with_port(authority))?,
                ),
                _ => None,
            };
        let socket = tunnel.as_ref().map(Tunnel::socket);

        Ok(GrpcClient {
            address: address.trim_end_matches('/').to_owned(),
            reads: ConnectionPool::new(connection, address, connection.read_timeout, socket)?,
            writes: ConnectionPool::new(connection, address, connection.write_timeout, socket)?,
            limit: max_reply_size(limit),
            buffers: Buffers::default(),
            link: AdaptiveCompression::default(),
            throttle: Arc::default(),
            abandoned: Arc::default(),
            network,
            proxy: proxy.map(|proxy| proxy.name()),
            tunnel,
            is_failing: AtomicBool::new(false),
        })
    }

    /// The part of an error message that names the proxy, with the reason if the tunnel has failed; empty without a
    /// proxy.
    fn proxy_error_suffix(&self) -> String {
        let Some(proxy) = &self.proxy else {
            return String::new();
        };
        match self.tunnel.as_ref().and_then(Tunnel::last_connect_error) {
            Some(trouble) => format!(" through {proxy}: {trouble}"),
            None => format!(" through {proxy}"),
        }
    }

    /// The address, for display.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Makes later reads use a new connection.
    pub fn reconnect(&self) {
        let (_, line) = self.reads.least_busy_connection(CallSize::Any);
        self.reads.reconnect_unless_already_replaced(line);
    }

    /// Closes all connections for reads but one, each as soon as its calls have ended.
    pub fn close_spare_connections(&self) {
        self.reads.keep_only_first_connection();
    }

    fn start_call(&self, method: Method, message: Bytes, key: Option<String>) -> PendingCall {
        self.start_call_within(method, message, key, CallBounds::of(CallSize::Any))
    }

    pub fn start_call_within(
        &self,
        method: Method,
        message: Bytes,
        key: Option<String>,
        bounds: CallBounds,
    ) -> PendingCall {
        let over = self.connection_for(method);
        let (http, line) = over.least_busy_connection(bounds.size);
        let call = GrpcCallSettings {
            http,
            line,
            size: bounds.size,
            patience: over.patience,
            url: format!("{}{}", self.address, method.path()),
            key,
            limit: self.limit.min(bounds.max_reply_bytes),
            buffers: self.buffers.clone(),
            link: self.link.clone(),
            throttle: self.throttle.clone(),
            abandoned: self.abandoned.clone(),
        };
        PendingCall::start(self.network.thread(), Arc::new(call), message)
    }

    async fn await_reply(
        &self,
        method: Method,
        pending: PendingCall,
        next: Option<NextRequestBuilder>,
    ) -> Result<(Bytes, Option<PendingCall>), Status> {
        let line = pending.call().line;
        let answer = pending.reply(self.network.thread(), next).await;
        answer.inspect_err(|status| {
            if status.code() == Code::DeadlineExceeded {
                self.connection_for(method)
                    .reconnect_unless_already_replaced(line);
            }
        })
    }

    fn connection_for(&self, method: Method) -> &ConnectionPool {
        match method.timeout_kind() {
            TimeoutKind::Read | TimeoutKind::ReadUpTo(_) => &self.reads,
            TimeoutKind::Write => &self.writes,
        }
    }
}

fn authority_with_port(authority: &http::uri::Authority) -> String {
    match authority.port() {
        Some(_) => authority.to_string(),
        None => format!("{authority}:80"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::weaviate::{Client, Role};

    #[test]
    fn the_limit_reported_by_a_server_is_accepted_within_bounds() {
        for (told, limit) in [
            (None, 104_858_000),
            (Some(104_858_000), 104_858_000),
            (Some(0), 4 << 20),
            (Some(200 << 20), 200 << 20),
            (Some(4_800_000_000), 256 << 20),
            (Some(u64::MAX), 256 << 20),
        ] {
            assert_eq!(max_reply_size(told), limit, "{told:?}");
        }
    }

    #[tokio::test]
    async fn calls_that_are_refused_together_all_use_the_new_key() {
        use crate::sandbox::{Sandbox, Settings};
        use futures_util::future::join_all;
        let settings = Settings {
            api_key: Some("new".to_owned()),
            ..Settings::default()
        };
        let sandbox = Sandbox::start(settings).await.unwrap();
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("key");
        std::fs::write(&path, "new\n").unwrap();
        let connection = Connection {
            api_key: Some("old".to_owned().into()),
            key_file: Some(path.clone()),
            ..sandbox.connection()
        };
        let client = Client::new(&connection, Role::Source).unwrap();
        let grpc = GrpcClient::new(&connection, &sandbox.grpc_url(), None).unwrap();
        let calls = join_all((0..8).map(|_| client.check_grpc(&grpc))).await;
        assert!(calls.iter().all(Result::is_ok), "{calls:?}");
        let client = Client::new(&connection, Role::Source).unwrap();
        let calls = join_all((0..8).map(|_| client.get("meta"))).await;
        assert!(calls.iter().all(Result::is_ok));
        std::fs::write(&path, "").unwrap();
        assert!(client.http.key.renew(Some("old")).await);
        assert_eq!(client.http.key().as_deref(), Some("new"));
        assert!(!client.http.key.renew(Some("new")).await);
    }

    #[tokio::test]
    async fn after_a_refusal_the_key_file_is_read_again_once() {
        use crate::sandbox::{Sandbox, Settings};
        let settings = Settings {
            api_key: Some("new".to_owned()),
            ..Settings::default()
        };
        let sandbox = Sandbox::start(settings).await.unwrap();
        sandbox.store().fill("Article", 3, 2, 1);
        let folder = tempfile::tempdir().unwrap();
        for (in_file, calls, is_accepted) in
            [("new\n", 2, true), ("worse", 2, false), ("old", 1, false)]
        {
            let connection = Connection {
                api_key: Some("old".to_owned().into()),
                key_file: Some(folder.path().join("key")),
                ..sandbox.connection()
            };
            std::fs::write(folder.path().join("key"), in_file).unwrap();
            let client = Client::new(&connection, Role::Source).unwrap();
            let grpc = GrpcClient::new(&connection, &sandbox.grpc_url(), None).unwrap();
            let mut message = Vec::new();
            crate::weaviate::wire::protobuf::WriteProtobufFields::add_bytes(
                &mut message,
                1,
                b"Article",
            );
            let before = sandbox.count_calls("Search");
            let found = client.call(&grpc, Method::Search, message.into()).await;
            assert_eq!(sandbox.count_calls("Search") - before, calls, "{in_file}");
            match found {
                Ok(_) => assert!(is_accepted),
                Err(error) => assert_eq!((error.kind(), is_accepted), (Kind::Unauthorised, false)),
            }
        }
    }

    #[tokio::test]
    async fn the_longest_message_is_bounded_whatever_the_server_says() {
        let connection = Connection::to("http://localhost:1");
        for (told, limit) in [
            (None, DEFAULT_MESSAGE_LIMIT),
            (Some(1_000), MIN_MESSAGE_LIMIT),
            (Some(u64::MAX), MAX_MESSAGE_BYTES),
        ] {
            let grpc = GrpcClient::new(&connection, "http://localhost:1", told).unwrap();
            assert_eq!(grpc.limit as u64, limit, "{told:?}");
        }
    }
}
