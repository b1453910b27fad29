//! The servers that a job works with.

use std::sync::Arc;

use crate::error::{Error, Kind, Result};
use crate::journal::Reached;
use crate::weaviate::{Client, Connection, Replicas, Role};

/// A server and how to talk to it.
#[derive(Clone, Debug)]
pub(crate) struct Server {
    pub connection: Connection,
    pub replicas: Replicas,
    /// Where the settings of the connection come from; a job records it.
    pub reached: Option<Reached>,
}

impl Server {
    /// A server whose settings a job cannot find again by itself.
    pub fn at(connection: &Connection) -> Self {
        Server {
            connection: connection.clone(),
            replicas: Replicas::default(),
            reached: None,
        }
    }

    /// A new client for it.
    pub fn client(&self, role: Role) -> Result<Arc<Client>> {
        Client::new(&self.connection, role)?
            .with_replicas(&self.replicas)
            .map(Arc::new)
    }
}

/// The servers of a command.
#[derive(Clone, Debug)]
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
