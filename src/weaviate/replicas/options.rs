//! What the user says about the replicas of a cluster.

use serde::{Deserialize, Serialize};

/// How a client treats collections with more than one replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Replicas {
    /// The REST address of each node. They get the same key, headers and certificates as the server's address.
    pub node_urls: Vec<String>,
    /// How many replicas must answer.
    pub consistency: Consistency,
}

impl Replicas {
    /// The options for the second server of a command, with `node_urls` as the addresses of its nodes. If none are
    /// given and it is the same server as the first, it gets the addresses of the first.
    pub fn for_second_server(&self, node_urls: &[String], is_same_server: bool) -> Replicas {
        let is_shared = node_urls.is_empty() && is_same_server;
        Replicas {
            node_urls: if is_shared {
                &self.node_urls
            } else {
                node_urls
            }
            .to_vec(),
            consistency: self.consistency,
        }
    }
}

/// How strictly a read of a replicated collection is checked against the other replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Consistency {
    /// Nothing: the replica that answers is believed.
    One,
    /// Every write that a quorum acknowledged. A result without a proof is marked.
    #[default]
    Quorum,
    /// Like `Quorum`, but a result without a proof is incomplete.
    All,
}

/// The number of replicas that the server asks for one request, of those that are up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::weaviate) enum ConsistencyLevel {
    One = 1,
    Quorum = 2,
    All = 3,
}

impl ConsistencyLevel {
    /// The name of the level in REST and GraphQL. gRPC uses its number.
    pub fn name(self) -> &'static str {
        match self {
            ConsistencyLevel::One => "ONE",
            ConsistencyLevel::Quorum => "QUORUM",
            ConsistencyLevel::All => "ALL",
        }
    }
}
