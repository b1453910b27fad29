//! The servers that a job works with.

use std::sync::Arc;

use crate::error::{Error, Kind, Result};
use crate::journal::Reached;
use crate::sync::Mutex;
use crate::weaviate::{Client, Connection, Gate, Replicas, Role, SharedFacts};

/// A server and how to talk to it.
#[derive(Clone)]
pub(crate) struct Server {
    pub connection: Connection,
    pub replicas: Replicas,
    /// Where the settings of the connection come from; a job records it.
    pub reached: Option<Reached>,
    pub gate: Option<Gate>,
    pub shared: Arc<SharedFacts>,
    /// Set if each client takes over the connections of the one before.
    pub last_client: Option<Arc<Mutex<Option<Arc<Client>>>>>,
}

impl Server {
    /// A server whose settings a job cannot find again by itself.
    pub fn at(connection: &Connection) -> Self {
        Server {
            connection: connection.clone(),
            replicas: Replicas::default(),
            reached: None,
            gate: None,
            shared: Arc::default(),
            last_client: None,
        }
    }

    /// The same server, whose clients ask `gate` before each write.
    pub fn with_gate(&self, gate: Gate) -> Self {
        Server {
            gate: Some(gate),
            ..self.clone()
        }
    }

    /// The same server, for jobs that run one after another.
    pub fn for_jobs_in_turn(&self) -> Self {
        Server {
            last_client: Some(Arc::default()),
            ..self.clone()
        }
    }

    /// A new client for it.
    pub fn client(&self, role: Role) -> Result<Arc<Client>> {
        let mut last = self.last_client.as_ref().map(|it| it.lock());
        let client = Client::after(
            last.as_ref().and_then(|it| it.as_deref()),
            &self.connection,
            role,
        )?
        .sharing(self.shared.clone())
        .with_gate(self.gate.clone())
        .with_replicas(&self.replicas)
        .map(Arc::new)?;
        if let Some(last) = &mut last {
            **last = Some(client.clone());
        }
        Ok(client)
    }
}

/// The servers of a command.
#[derive(Clone)]
pub(crate) struct Servers {
    /// The only server, or the target of a copy.
    pub main: Server,
    /// The source of a copy.
    pub source: Option<Server>,
}

impl Servers {
    /// The source of a copy.
    pub fn source(&self) -> Result<&Server> {
        let missing = || Error::new(Kind::Usage, "a copy needs the server of its source");
        self.source.as_ref().ok_or_else(missing)
    }
}
