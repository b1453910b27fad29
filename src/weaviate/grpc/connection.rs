//! The HTTP/2 connection that all calls share, and its replacement after a failure.
//!
//! A connection can break without any signal, for example if a router drops it or a machine is moved. The only
//! symptom is a missing reply, and HTTP/2 would send all later calls over the same broken connection. So after a call
//! that timed out, the next one uses a new connection. Calls in progress keep the old one.

use std::path::{Path, PathBuf};
use std::sync::MutexGuard;
use std::time::Duration;

use crate::error::Result;
use crate::sync::Mutex;
use crate::weaviate::http::connection::Connection;

/// The target, the settings, and the current connection.
pub(super) struct SharedConnection {
    connection: Connection,
    address: String,
    pub patience: Duration,
    /// The local socket to connect to instead, for a tunnel through a proxy.
    socket: Option<PathBuf>,
    current: Mutex<Current>,
}

#[derive(Clone)]
struct Current {
    http: reqwest::Client,
    number: u64,
}

impl SharedConnection {
    /// Connects with the first request. `patience` is the longest time without any data.
    pub fn new(
        connection: &Connection,
        address: &str,
        patience: Duration,
        socket: Option<&Path>,
    ) -> Result<Self> {
        let http = connection.http2(address, socket)?;
        Ok(SharedConnection {
            socket: socket.map(Path::to_owned),
            connection: connection.clone(),
            address: address.to_owned(),
            patience,
            current: Mutex::new(Current { http, number: 0 }),
        })
    }

    /// The connection for the next call, and its number for [`SharedConnection::replace`].
    pub fn take(&self) -> (reqwest::Client, u64) {
        let current = self.current().clone();
        (current.http, current.number)
    }

    /// Makes later calls use a new connection, unless this one was replaced already.
    pub fn replace(&self, number: u64) {
        let mut current = self.current();
        if current.number != number {
            return;
        }
        // The same settings worked before. If they fail now, for example because a certificate file was removed, the
        // old connection is kept.
        if let Ok(http) = self.connection.http2(&self.address, self.socket.as_deref()) {
            *current = Current {
                http,
                number: number + 1,
            };
        }
    }

    fn current(&self) -> MutexGuard<'_, Current> {
        self.current.lock()
    }
}
