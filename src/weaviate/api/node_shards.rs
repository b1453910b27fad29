//! Whether shards accept writes, according to the list of nodes.
//!
//! That list waits for no lock. The list of a collection's shards takes 8 seconds for a tenant that has just been
//! deactivated, and meanwhile the server changes no tenant and no shard of that collection (1.38, 1.39).

use std::collections::BTreeMap;
use std::time::Instant;

use serde::Deserialize;

use crate::count::some_of;
use crate::error::{Remedy, Result};
use crate::model::CollectionName;
use crate::weaviate::api::calls::{TenantState, TenantStatus};
use crate::weaviate::api::shards::ShardCalls;
use crate::weaviate::api::shards::{READ_ONLY, SLOW_LISTING_THRESHOLD, ShardState, ShardStatus};
use crate::weaviate::checks::mode::{END_READ_ONLY_MODE_HINT, READ_ONLY_MODES};
use crate::weaviate::checks::replicas::UNAVAILABLE;

#[derive(Default, Deserialize)]
struct Nodes {
    nodes: Vec<Node>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Node {
    name: String,
    status: String,
    operational_mode: String,
    shards: Option<Vec<Replica>>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct Replica {
    class: String,
    name: String,
    vector_indexing_status: String,
    number_of_replicas: usize,
}

impl ShardCalls<'_> {
    /// The collection and the name of each read-only replica; `None` if the nodes show this key no shards. Fails if a whole
    /// node refuses writes: it calls its shards ready, and none can be set ready through it.
    pub(crate) async fn read_only_on_nodes(self) -> Result<Option<Vec<(String, String)>>> {
        let mut nodes = Vec::new();
        // The second list needs fewer permissions, and has no shards.
        for path in ["nodes?output=verbose", "nodes"] {
            match self.client.get(path).await {
                Ok(reply) if reply.status.is_success() => {
                    nodes = self.client.parse::<Nodes>("list nodes", &reply)?.nodes;
                    break;
                }
                Err(error) if error.is_transient() => return Err(error),
                _ => {}
            }
        }
        for mode in READ_ONLY_MODES {
            let in_mode = nodes.iter().filter(|it| it.operational_mode == mode);
            let names = Vec::from_iter(in_mode.map(|it| it.name.as_str()));
            if !names.is_empty() {
                let names = some_of(&names);
                let message = format!("OPERATIONAL_MODE={mode} refuses all writes on {names}");
                return Err(self
                    .client
                    .http
                    .refusal_error(message)
                    .with_remedy(Remedy::EndReadOnlyMode, END_READ_ONLY_MODE_HINT));
            }
        }
        let mut all = Vec::from_iter(nodes.into_iter().filter_map(|it| it.shards).flatten());
        let is_told = all.iter().any(|it| !it.vector_indexing_status.is_empty());
        all.retain(|it| it.vector_indexing_status == READ_ONLY);
        Ok(is_told.then(|| all.into_iter().map(|it| (it.class, it.name)).collect()))
    }

    /// The shards of a collection with tenants, sorted by name; `None` if the list of nodes is not to be had. A key
    /// may lack the permission, and a gateway may not pass it on, or only slowly; neither must prolong a block.
    /// A shard with a replica that the list leaves out is [`ShardStatus::Mixed`]: it may accept or refuse writes.
    pub(crate) async fn tenant_shards_on_nodes(
        self,
        name: &CollectionName,
    ) -> Result<Option<Vec<ShardState>>> {
        if self.client.lists_nodes_late.get() == Some(&true) {
            return Ok(None);
        }
        let path = format!("nodes/{name}?output=verbose");
        let began = Instant::now();
        let Nodes { nodes } = self
            .client
            .get_json_or_default(&path)
            .await
            .unwrap_or_default();
        // Only the first list decides, which precedes the block. A later one may wait for a node that must not be missed.
        let is_late = began.elapsed() >= SLOW_LISTING_THRESHOLD;
        self.client
            .lists_nodes_late
            .get_or_init(|| is_late && !nodes.iter().any(is_unresponsive));
        if nodes.is_empty() {
            return Ok(None);
        }
        // The tenants come second, so that one which wakes between the two requests counts as writable.
        let tenants = self.client.tenants().list_all(name).await?;
        let factor = self.client.replication(name).map_or(1, |it| it.factor);
        Ok(Some(shard_states_from_nodes(&nodes, &tenants, factor)))
    }
}

fn is_unresponsive(node: &Node) -> bool {
    node.status == "TIMEOUT" || node.status == UNAVAILABLE
}

fn shard_states_from_nodes(
    nodes: &[Node],
    tenants: &[TenantState],
    factor: usize,
) -> Vec<ShardState> {
    let may_lack_replicas = nodes.iter().any(is_unresponsive);
    // Whether each tenant is active, and its listed replicas.
    let mut shards: BTreeMap<&str, (bool, Vec<&Replica>)> = BTreeMap::new();
    for tenant in tenants {
        let is_active = tenant.status == TenantStatus::Hot;
        shards.insert(&tenant.name, (is_active, Vec::new()));
    }
    for replica in nodes.iter().flat_map(|it| &it.shards).flatten() {
        let shard = shards.entry(&replica.name).or_insert((true, Vec::new()));
        shard.1.push(replica);
    }
    let mut states = Vec::new();
    for (name, (is_active, listed)) in shards {
        let numbers = listed.iter().map(|it| it.number_of_replicas);
        let is_unknown =
            listed.is_empty() || may_lack_replicas && listed.len() < numbers.fold(factor, Ord::max);
        let is_read_only = |it: &&&Replica| it.vector_indexing_status == READ_ONLY;
        let status = match listed.iter().filter(is_read_only).count() {
            0 if !is_active => ShardStatus::Inactive,
            // A request that sets the status of an inactive tenant loads its shard, and the status outlasts an activation.
            _ if !is_active => ShardStatus::ReadOnly,
            _ if is_unknown => ShardStatus::Mixed,
            0 => ShardStatus::Ready,
            count if count == listed.len() => ShardStatus::ReadOnly,
            _ => ShardStatus::Mixed,
        };
        let name = name.to_owned();
        states.push(ShardState { name, status });
    }
    states
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::ShardStatus::{Inactive, Mixed, ReadOnly, Ready};
    use super::TenantStatus::{Cold, Hot};
    use super::*;

    #[test]
    fn a_shard_is_blocked_or_writable_only_if_every_replica_is_listed_so() {
        // Each word is one node: the status of its replica, `-` without a replica, or its own status.
        for (words, status, factor, expected) in [
            ("READONLY", Hot, 1, ReadOnly),
            ("READY", Hot, 1, Ready),
            ("LAZY_LOADING", Hot, 1, Ready),
            ("-", Hot, 1, Mixed),
            ("-", Cold, 1, Inactive),
            ("READY", Cold, 1, Inactive),
            ("READONLY READY", Cold, 2, ReadOnly),
            ("READONLY READONLY -", Hot, 2, ReadOnly),
            ("READONLY READY READONLY", Hot, 3, Mixed),
            ("READONLY READONLY TIMEOUT", Hot, 3, Mixed),
            ("READY READY UNAVAILABLE", Hot, 3, Mixed),
            ("READONLY - TIMEOUT", Hot, 1, ReadOnly),
            ("- - TIMEOUT", Hot, 1, Mixed),
        ] {
            let node = |word| match word {
                "-" => json!({"status": "HEALTHY", "shards": null}),
                "TIMEOUT" | "UNAVAILABLE" => json!({"status": word}),
                _ => json!({"shards": [{"name": "t", "vectorIndexingStatus": word}]}),
            };
            let nodes: Vec<Node> =
                serde_json::from_value(words.split(' ').map(node).collect()).unwrap();
            let name = "t".to_owned();
            let shards = shard_states_from_nodes(&nodes, &[TenantState { name, status }], factor);
            assert_eq!(shards[0].status, expected, "{words} {status:?} {factor}");
        }
    }
}
