//! Detects a server whose `OPERATIONAL_MODE` refuses all writes. It still calls itself and its shards ready (1.39).

use std::sync::atomic::Ordering;

use serde::Deserialize;

use crate::error::{Error, Remedy, Result};
use crate::weaviate::client::Client;

/// The values of `OPERATIONAL_MODE` under which a node refuses every write.
pub(in crate::weaviate) const READ_ONLY_MODES: [&str; 2] = ["ReadOnly", "ScaleOut"];

pub(in crate::weaviate) const END_READ_ONLY_MODE_HINT: &str =
    "set OPERATIONAL_MODE=ReadWrite on the server when it is to accept writes again";

/// True for the error that names the nodes in a read-only operational mode.
pub(crate) fn is_read_only_mode_error(error: &Error) -> bool {
    error.remedy() == Some(&Remedy::EndReadOnlyMode)
}

impl Client {
    /// True if the operational mode of every node refuses writes, so that no tenant can be activated.
    pub(crate) async fn is_in_read_only_mode(&self) -> Result<bool> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Node {
            operational_mode: Option<String>,
        }
        #[derive(Deserialize)]
        struct Nodes {
            nodes: Vec<Node>,
        }
        let has_refused = self.http.shared.has_refused_health.load(Ordering::Relaxed);
        // From 1.38.24 and 1.39.14 on, gRPC is healthy in every mode. A gateway that hides the nodes must not stop a job
        // that has no other sign of the mode.
        let has_no_sign = self.reaches_grpc() && !has_refused;
        let Nodes { nodes } = match self.get("nodes").await {
            Ok(reply) if reply.status.is_success() => self.parse("list nodes", &reply)?,
            Err(error) if error.is_transient() && !has_no_sign => return Err(error),
            // The key may not see the nodes.
            _ => return Ok(has_refused),
        };
        let modes = Vec::from_iter(nodes.into_iter().filter_map(|it| it.operational_mode));
        let is_read_only = |mode: &String| READ_ONLY_MODES.contains(&mode.as_str());
        Ok(!modes.is_empty() && modes.iter().all(is_read_only))
    }
}
