//! The Weaviate servers that a command works with, and the creation of their clients.
//!
//! A [`Server`] holds the settings with which one server is reached. All its clients get those settings, and share what
//! they learn about the server. The requests themselves are left to `weaviate`.

use std::sync::Arc;

use crate::error::{Error, Kind, Result};
use crate::journal::Reached;
use crate::sync::Mutex;
use crate::weaviate::{Client, Connection, PreWriteCheck, Replicas, Role, SharedServerState};

/// A Weaviate server that jobs work with: the settings from which its clients are created.
#[derive(Clone)]
pub(crate) struct Server {
    pub connection: Connection,
    /// How the clients treat collections with more than one replica.
    pub replicas: Replicas,
    /// Where the settings of the connection come from. A job records this, so that a resume by its id finds the server
    /// again.
    pub reached: Option<Reached>,
    /// A check that the clients make before each write, such as whether this process still owns its job.
    pub gate: Option<PreWriteCheck>,
    /// What the clients of one command have learnt about the server.
    pub shared: Arc<SharedServerState>,
    /// The client that was created last. Set only if each new client is to reuse the connections of the one before it.
    pub last_client: Option<Arc<Mutex<Option<Arc<Client>>>>>,
}

impl Server {
    /// Creates a server from bare connection settings. Their origin is unknown, so a job that is resumed by its id
    /// cannot find them again by itself.
    pub fn from_connection(connection: &Connection) -> Self {
        Server {
            connection: connection.clone(),
            replicas: Replicas::default(),
            reached: None,
            gate: None,
            shared: Arc::default(),
            last_client: None,
        }
    }

    /// Returns a copy of the server whose clients ask `gate` for permission before each write.
    pub fn with_write_gate(&self, gate: PreWriteCheck) -> Self {
        Server {
            gate: Some(gate),
            ..self.clone()
        }
    }

    /// Returns a copy of the server for jobs that run one after another: each new client reuses the connections of the
    /// one before it.
    pub fn with_clients_reusing_connections(&self) -> Self {
        Server {
            last_client: Some(Arc::default()),
            ..self.clone()
        }
    }

    /// Creates a client for this server in the given `role`, such as the source or the target of a job.
    pub fn new_client(&self, role: Role) -> Result<Arc<Client>> {
        let mut last = self.last_client.as_ref().map(|it| it.lock());
        let client = Client::reusing_earlier_client(
            last.as_ref().and_then(|it| it.as_deref()),
            &self.connection,
            role,
        )?
        .with_shared_state(self.shared.clone())
        .with_pre_write_check(self.gate.clone())
        .with_replicas(&self.replicas)
        .map(Arc::new)?;
        if let Some(last) = &mut last {
            **last = Some(client.clone());
        }
        Ok(client)
    }
}

/// The Weaviate servers that one command works with: a main server and, for a copy, the server of the source.
#[derive(Clone)]
pub(crate) struct Servers {
    /// The command's only server or, for a copy, the server of the target.
    pub main: Server,
    /// The server of the source collections of a copy; `None` for other commands.
    pub source: Option<Server>,
}

impl Servers {
    /// The server from which a copy reads. Fails if the command has no source server.
    pub fn source_of_copy(&self) -> Result<&Server> {
        let missing = || Error::new(Kind::Usage, "a copy needs the server of its source");
        self.source.as_ref().ok_or_else(missing)
    }
}
