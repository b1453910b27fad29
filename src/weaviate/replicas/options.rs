//! What the user says about the replicas of a cluster.

use serde::{Deserialize, Serialize};

/// How a client treats collections with more than one replica.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Replicas {
    /// The REST address of each node. They get the same key, headers and certificates as the server's address.
    pub node_urls: Vec<String>,
    pub consistency: Consistency,
}

/// What a read of a replicated collection must show.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Consistency {
    /// Nothing: the replica that answers is believed.
    One,
    /// Every write that a quorum acknowledged. A result without a proof is marked.
    #[default]
    Quorum,
    /// Like `Quorum`, but a result without a proof is incomplete.
    All,
}
