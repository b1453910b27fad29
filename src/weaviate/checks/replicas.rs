//! Detects shards that are missing because a node of the cluster is down.
//!
//! The other nodes do not report this (1.40). If a shard has no available replica, its objects are missing in pages
//! and counts; a job never continues in this case. If a shard has fewer replicas than configured, the others answer.
//! Writes and deletions then reach only those, and objects that only the lost replica has are not seen.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::time::Duration;

use serde::Deserialize;
use serde_json::Value;

use crate::error::{Error, Remedy, Result};
use crate::model::CollectionName;
use crate::weaviate::client::Client;

const START_NODE_HINT: &str = "start the node, or pass --allow-degraded to continue without it";

/// The status of a replica that does not answer. Other servers leave such a replica out.
pub(in crate::weaviate) const UNAVAILABLE: &str = "UNAVAILABLE";

/// True if the error reports a missing replica, as those of [`Client::fail_unless_degraded_allowed`] do.
pub(in crate::weaviate) fn is_replica_down(error: &Error) -> bool {
    error.remedy() == Some(&Remedy::StartNode)
}

/// A shard as the server lists it. Older servers do not report its nodes.
#[derive(Deserialize)]
pub(in crate::weaviate) struct Shard {
    pub name: String,
    status: Option<String>,
    per_node_status: Option<serde_json::Map<String, Value>>,
}

impl Shard {
    /// The nodes that have answered for this shard.
    pub fn nodes(&self) -> impl Iterator<Item = &String> {
        let all = self.per_node_status.iter().flatten();
        all.filter(|(_, status)| status.as_str() != Some(UNAVAILABLE))
            .map(|(node, _)| node)
    }

    fn is_down(&self) -> bool {
        let status = self.status.as_deref().unwrap_or_default();
        status.is_empty() || status == UNAVAILABLE && self.nodes().next().is_none()
    }

    /// The number of nodes with the shard, if it is lower than configured.
    fn replica_count_if_below(&self, replicas: usize) -> Option<usize> {
        let nodes = self.nodes().count();
        (self.per_node_status.is_some() && nodes < replicas).then_some(nodes)
    }
}

impl Client {
    /// A description of the missing replicas, if they were detected and are allowed.
    pub fn degraded(&self) -> Option<&str> {
        self.missing.lacking.get().map(String::as_str)
    }

    /// Like [`Client::degraded`], but returns the description of the missing replicas only once, so that it is reported
    /// once.
    pub fn news_of_replicas(&self) -> Option<&str> {
        let news = self.degraded()?;
        let is_reported = self.missing.is_reported.swap(true, Ordering::Relaxed);
        (!is_reported).then_some(news)
    }

    /// Refuses a collection if a shard is unavailable, or if it lacks replicas and that is not allowed.
    pub(in crate::weaviate) async fn require_shard_replicas_available(
        &self,
        name: &CollectionName,
        shards: &[Shard],
        replicas: usize,
    ) -> Result<()> {
        if let Some(away) = shards.iter().find(|shard| shard.is_down()) {
            let message = format!(
                "shard `{}` of `{name}` is not on any node that {} can reach{}, so its objects are missing",
                away.name,
                self.address(),
                self.describe_down_nodes().await
            );
            return Err(Error::transient(message).with_hint("start the node that holds it"));
        }
        if shards.iter().any(|shard| shard.per_node_status.is_none()) {
            return self
                .require_nodes_up_if_replicated(name, replicas)
                .await
                .map(drop);
        }
        let lacking =
            |shard: &Shard| Some((shard.name.clone(), shard.replica_count_if_below(replicas)?));
        match shards.iter().find_map(lacking) {
            None => Ok(()),
            Some((shard, nodes)) => {
                let who = self.describe_down_nodes().await;
                self.fail_unless_degraded_allowed(format!(
                    "shard `{shard}` of `{name}` is on {nodes} of {replicas} nodes{who}"
                ))
            }
        }
    }

    /// Like [`Client::require_shard_replicas_available`], if the shards do not name their nodes or are too many to list. No node may be down.
    /// Tenants with one replica need no check, because every request for them fails while their node is down. False if
    /// the key may not see the nodes.
    pub(in crate::weaviate) async fn require_nodes_up_if_replicated(
        &self,
        name: &CollectionName,
        replicas: usize,
    ) -> Result<bool> {
        if replicas < 2 {
            return Ok(true);
        }
        let members = self.members().await?;
        let away = members.down_node_names();
        if !away.is_empty() {
            self.fail_unless_degraded_allowed(format!(
                "each shard of `{name}` should be on {replicas} nodes; {}",
                down_nodes_text(&away)
            ))?;
        }
        Ok(!members.statistics.is_empty())
    }

    /// Fails with a transient error until every node has applied every change of the schema and of shards.
    pub(in crate::weaviate) async fn check_schema_applied(&self) -> Result<()> {
        // Healthy nodes need a moment.
        let mut pauses = [20, 40, 80, 160, 320].into_iter();
        while let Some(node) = self.members().await?.lagging_node() {
            let Some(pause) = pauses.next() else {
                return Err(Error::transient(format!(
                    "`{node}` has not applied the status of the shards yet"
                )));
            };
            tokio::time::sleep(Duration::from_millis(pause)).await;
        }
        Ok(())
    }

    /// The names of all members of the cluster; empty if the key may not read them.
    pub(in crate::weaviate) async fn cluster_member_names(&self) -> Result<BTreeSet<String>> {
        let members = self.members().await?;
        let names = members
            .statistics
            .iter()
            .flat_map(|it| it.field_of_known_members("id").chain(it.name.as_deref()));
        Ok(names.map(str::to_owned).collect())
    }

    /// Fails with a transient error about a missing replica, unless the client may continue without it.
    pub(in crate::weaviate) fn fail_unless_degraded_allowed(&self, what: String) -> Result<()> {
        if self.allows_degraded() {
            self.missing.lacking.get_or_init(|| what);
            return Ok(());
        }
        Err(Error::transient(what).with_remedy(Remedy::StartNode, START_NODE_HINT))
    }

    async fn describe_down_nodes(&self) -> String {
        match self.down_nodes().await.unwrap_or_default().as_slice() {
            [] => String::new(),
            away => format!(" ({})", down_nodes_text(away)),
        }
    }

    /// The members of the cluster that do not respond; empty if the key may not read this.
    async fn down_nodes(&self) -> Result<Vec<String>> {
        Ok(self.members().await?.down_node_names())
    }

    /// Every node of the cluster with its status, sorted by name. The server stops listing a node some seconds after it
    /// has died; such a node gets the status `MISSING`, unless the key may not read the members of the cluster.
    pub(crate) async fn node_states(&self) -> Result<Vec<(String, String)>> {
        let (listed, away) = tokio::try_join!(self.nodes(), self.down_nodes())?;
        let missing = away.into_iter().map(|name| (name, "MISSING".to_owned()));
        let mut states = BTreeMap::from_iter(missing);
        states.extend(listed);
        Ok(states.into_iter().collect())
    }

    /// True if the server is a single node. False for a cluster, and if the key may not read the members.
    pub(crate) async fn is_single_node(&self) -> Result<bool> {
        Ok(self.members().await?.is_single())
    }

    /// The addresses under which the nodes of the cluster know each other; empty if the key may not read them.
    pub(crate) async fn node_addresses(&self) -> Result<BTreeSet<String>> {
        let members = self.members().await?;
        let addresses = members
            .statistics
            .iter()
            .flat_map(|it| it.field_of_known_members("address"));
        Ok(addresses.map(str::to_owned).collect())
    }

    pub(in crate::weaviate) async fn members(&self) -> Result<Members> {
        let reply = match self.get("cluster/statistics").await {
            Err(error) if error.is_transient() => return Err(error),
            Err(_) => return Ok(Members::default()),
            Ok(reply) => reply,
        };
        Ok(serde_json::from_slice(&reply.body).unwrap_or_default())
    }
}

fn down_nodes_text(nodes: &[String]) -> String {
    let names: Vec<String> = nodes.iter().map(|node| format!("`{node}`")).collect();
    let verb = if names.len() == 1 { "is" } else { "are" };
    format!("{} {verb} down", names.join(", "))
}

#[derive(Default, Deserialize)]
pub(in crate::weaviate) struct Members {
    #[serde(default)]
    statistics: Vec<RaftNodeStatistics>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
struct RaftNodeStatistics {
    name: Option<String>,
    status: Option<String>,
    raft: Value,
    initial_last_applied_index: u64,
    db_loaded: bool,
    ready: bool,
}

impl RaftNodeStatistics {
    fn is_up(&self) -> bool {
        !matches!(self.status.as_deref(), Some("UNAVAILABLE" | "TIMEOUT"))
    }

    /// A number of this node's Raft state, which the server writes as text.
    fn raft_number(&self, field: &str) -> Option<u64> {
        self.raft.get(field)?.as_str()?.parse().ok()
    }

    /// One field of each member that this node knows, including itself.
    fn field_of_known_members(&self, field: &'static str) -> impl Iterator<Item = &str> {
        let all = self
            .raft
            .get("latestConfiguration")
            .and_then(Value::as_array);
        let members = all.into_iter().flatten();
        members.filter_map(move |member| member.get(field)?.as_str())
    }
}

impl Members {
    pub fn is_single(&self) -> bool {
        self.statistics.len() == 1 && self.down_node_names().is_empty()
    }

    /// True if every member of the cluster is up. False if the key may not see the members.
    pub fn are_all_up(&self) -> bool {
        !self.statistics.is_empty() && self.down_node_names().is_empty()
    }

    /// A node that answers and has not loaded its collections yet.
    pub fn starting_node_name(&self) -> Option<&str> {
        let mut there = self.statistics.iter().filter(|it| it.is_up());
        there.find(|it| !it.db_loaded && !it.ready)?.name.as_deref()
    }

    /// For each node that answers, the last change of the schema before its start, as a place in the cluster's log.
    pub fn log_indexes_at_startup(&self) -> Vec<(String, u64)> {
        let there = self.statistics.iter().filter(|it| it.is_up());
        there
            .filter_map(|it| Some((it.name.clone()?, it.initial_last_applied_index)))
            .collect()
    }

    /// The number of Raft elections so far.
    pub fn raft_term(&self) -> Option<u64> {
        self.statistics
            .iter()
            .filter_map(|it| it.raft_number("term"))
            .max()
    }

    /// The length of the cluster's Raft log.
    pub fn raft_commit_index(&self) -> Option<u64> {
        self.statistics
            .iter()
            .filter_map(|it| it.raft_number("commitIndex"))
            .max()
    }

    /// A node that has not applied all of the cluster's Raft log.
    fn lagging_node(&self) -> Option<&str> {
        let newest = self.raft_commit_index();
        let is_behind = |it: &&RaftNodeStatistics| {
            it.raft_number("appliedIndex") < newest || it.raft_number("fsmPending") > Some(0)
        };
        let member = self
            .statistics
            .iter()
            .filter(|it| it.is_up())
            .find(is_behind)?;
        Some(member.name.as_deref().unwrap_or("a node"))
    }

    /// The names of the members that are down, sorted. A node that is down for some time is not listed any more, but
    /// the other nodes still know that it should exist.
    fn down_node_names(&self) -> Vec<String> {
        let there = || self.statistics.iter().filter(|member| member.is_up());
        let is_up = |name: &str| there().any(|member| member.name.as_deref() == Some(name));
        let listed = self.statistics.iter().filter_map(|one| one.name.as_deref());
        let known = self
            .statistics
            .iter()
            .flat_map(|it| it.field_of_known_members("id"))
            .chain(listed);
        let mut away: Vec<String> = known
            .filter(|name| !is_up(name))
            .map(str::to_owned)
            .collect();
        away.sort();
        away.dedup();
        away
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn away(statistics: &str) -> Vec<String> {
        let text = format!(r#"{{"statistics":[{statistics}]}}"#);
        serde_json::from_str::<Members>(&text)
            .unwrap()
            .down_node_names()
    }

    #[test]
    fn a_known_member_that_does_not_respond_is_down() {
        let a = r#"{"name":"a","status":"HEALTHY","raft":{"latestConfiguration":[{"id":"a"},{"id":"b"}]}}"#;
        let lost = r#"{"name":"b","status":"UNAVAILABLE"}"#;
        let slow = r#"{"name":"b","status":"TIMEOUT"}"#;
        let there = r#"{"name":"b","status":"UNHEALTHY","raft":{"latestConfiguration":null}}"#;
        assert_eq!(away(a), ["b"]);
        assert_eq!(away(&format!("{a},{lost}")), ["b"]);
        assert_eq!(away(&format!("{a},{slow}")), ["b"]);
        assert_eq!(away(&format!("{a},{there}")), [""; 0]);
        assert_eq!(away(r#"{"name":"a","status":"HEALTHY"}"#), [""; 0]);
    }

    #[test]
    fn a_shard_lacks_replicas_only_if_its_nodes_are_reported() {
        let shard = |text: &str| serde_json::from_str::<Shard>(text).unwrap();
        let told = shard(r#"{"name":"s","status":"READY","per_node_status":{"a":"READY"}}"#);
        assert_eq!(
            (
                told.replica_count_if_below(1),
                told.replica_count_if_below(2)
            ),
            (None, Some(1))
        );
        let older = shard(r#"{"name":"s","status":"READY"}"#);
        assert_eq!(
            (older.replica_count_if_below(2), older.is_down()),
            (None, false)
        );
        assert!(shard(r#"{"name":"s","per_node_status":{}}"#).is_down());
        let silent = shard(
            r#"{"name":"s","status":"UNAVAILABLE","per_node_status":{"a":"READY","b":"UNAVAILABLE"}}"#,
        );
        assert_eq!(
            (silent.replica_count_if_below(2), silent.is_down()),
            (Some(1), false)
        );
        assert!(
            shard(r#"{"name":"s","status":"UNAVAILABLE","per_node_status":{"b":"UNAVAILABLE"}}"#)
                .is_down()
        );
    }
}
