//! The HTTP/2 connections that all calls share, and their replacement after a failure.
//!
//! A lost packet slows down its whole connection, so calls that run at the same time are spread over several.
//! Small calls gain nothing from that, and share the open ones. Behind a limit on connections, further ones would fail
//! or keep a write out, and a single retry makes a restore search for every object that it has written.
//!
//! A connection can break without any signal, for example if a router drops it or a machine is moved. The only
//! symptom is a missing reply, and HTTP/2 would send all later calls over the same broken connection. So after a call
//! that timed out, the next one uses a new connection. Calls in progress keep the old one.

use std::path::{Path, PathBuf};
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use crate::error::Result;
use crate::sync::Mutex;
use crate::weaviate::http::certificates::ClientCertificateFingerprint;
use crate::weaviate::http::connection::Connection;

/// The maximum number of HTTP/2 connections: as many as a job has workers by default for a far server.
const MAX_CONNECTIONS: usize = 8;
/// The number of calls that one connection carries before a small call opens another. Gateways allow at least so many at
/// a time, and let further ones wait.
const CALLS_PER_SHARED_CONNECTION: usize = 100;

/// How much a call transfers, which decides when it gets another connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::weaviate) enum CallSize {
    /// It transfers only a few ids.
    Small,
    Any,
}

/// The HTTP/2 connections to one gRPC address, with the settings that are needed to open new ones.
pub(super) struct ConnectionPool {
    connection: Connection,
    address: String,
    pub patience: Duration,
    /// The local socket to connect to instead, for a tunnel through a proxy.
    socket: Option<PathBuf>,
    current: Mutex<CurrentConnections>,
}

struct CurrentConnections {
    /// One client for each connection; never empty. Each call holds the one that it uses.
    http: Vec<Arc<reqwest::Client>>,
    number: u64,
    certificate: ClientCertificateFingerprint,
}

impl ConnectionPool {
    /// Creates the pool, which connects with the first request. `patience` is the longest time without any data.
    pub fn new(
        connection: &Connection,
        address: &str,
        patience: Duration,
        socket: Option<&Path>,
    ) -> Result<Self> {
        let certificate = ClientCertificateFingerprint::of(connection);
        let http = vec![Arc::new(connection.http2_client(address, socket)?)];
        Ok(ConnectionPool {
            socket: socket.map(Path::to_owned),
            connection: connection.clone(),
            address: address.to_owned(),
            patience,
            current: Mutex::new(CurrentConnections {
                http,
                number: 0,
                certificate,
            }),
        })
    }

    /// The least busy connection, and the number for [`ConnectionPool::reconnect_unless_already_replaced`]. It is a new
    /// one if all are too busy for a call of this `size`.
    pub fn least_busy_connection(&self, size: CallSize) -> (Arc<reqwest::Client>, u64) {
        let mut current = self.current();
        if let Some(http) = current
            .certificate
            .rebuild_client_if_changed(&self.connection, || self.open().ok())
        {
            current.http = vec![http];
        }
        let busy_calls = match size {
            CallSize::Small => CALLS_PER_SHARED_CONNECTION,
            CallSize::Any => 1,
        };
        let are_busy = (current.http.iter()).all(|it| Arc::strong_count(it) > busy_calls);
        if are_busy && current.http.len() < MAX_CONNECTIONS {
            current.http.extend(self.open().ok());
        }
        let idlest = current.http.iter().min_by_key(|it| Arc::strong_count(it));
        (idlest.unwrap_or(&current.http[0]).clone(), current.number)
    }

    fn open(&self) -> Result<Arc<reqwest::Client>> {
        self.connection
            .http2_client(&self.address, self.socket.as_deref())
            .map(Arc::new)
    }

    /// Makes later calls use new connections. `number` identifies the connections that the caller has used; if they
    /// were replaced already, nothing changes.
    pub fn reconnect_unless_already_replaced(&self, number: u64) {
        let mut current = self.current();
        if current.number != number {
            return;
        }
        // The same settings worked before. If they fail now, for example because a certificate file was removed, the
        // old connection is kept.
        if let Ok(http) = self.open() {
            current.http = vec![http];
            current.number += 1;
        }
    }

    /// Gives up all connections but the first. Calls in progress keep theirs, and later calls open as many as they need.
    pub fn keep_only_first_connection(&self) {
        self.current().http.truncate(1);
    }

    fn current(&self) -> MutexGuard<'_, CurrentConnections> {
        self.current.lock()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The number of connections that this many calls at the same time use.
    fn connections_for(calls: usize, size: CallSize) -> usize {
        let address = "http://localhost:1";
        let pool = ConnectionPool::new(&Connection::to(address), address, Duration::ZERO, None);
        let pool = pool.unwrap();
        let _held = Vec::from_iter((0..calls).map(|_| pool.least_busy_connection(size)));
        pool.current().http.len()
    }

    #[test]
    fn small_calls_open_another_connection_only_beyond_what_a_gateway_allows() {
        assert_eq!(connections_for(100, CallSize::Small), 1);
        assert_eq!(connections_for(101, CallSize::Small), 2);
        assert_eq!(connections_for(3, CallSize::Any), 3);
        assert_eq!(connections_for(100, CallSize::Any), MAX_CONNECTIONS);
    }
}
