//! Finds the replicas that replica movement has added to shards. The factor in the definition does not count them.

use reqwest::StatusCode;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::error::Result;
use crate::model::{CollectionName, Definition};
use crate::weaviate::capabilities::Capability;
use crate::weaviate::checks::replicas::{Members, Shard};
use crate::weaviate::client::Client;
use crate::weaviate::replicas::state::ReplicaCounts;

/// The reply of either of the two routes that tell on which nodes the shards are.
#[derive(Default, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Placement {
    sharding_state: Option<PlacedShards>,
    nodes: Option<Vec<PlacedShards>>,
}

#[derive(Deserialize)]
struct PlacedShards {
    shards: Option<Vec<PlacedShard>>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct PlacedShard {
    #[serde(alias = "shard")]
    name: String,
    replicas: Option<Vec<String>>,
    number_of_replicas: Option<usize>,
}

impl Placement {
    fn counts(self) -> ReplicaCounts {
        let lists = self.nodes.into_iter().flatten().chain(self.sharding_state);
        let count = |it: PlacedShard| {
            Some((
                it.name,
                it.replicas.map(|all| all.len()).or(it.number_of_replicas)?,
            ))
        };
        lists
            .filter_map(|it| it.shards)
            .flatten()
            .filter_map(count)
            .collect()
    }
}

impl Client {
    /// Learns how many replicas the shards really have. `shards` is empty if they were not listed. The first answer
    /// holds for this client, so that all pages of a read are checked in the same way.
    pub(in crate::weaviate) async fn find_added_replicas(
        &self,
        name: &CollectionName,
        definition: &Definition,
        shards: &[Shard],
    ) -> Result<()> {
        if !Capability::ReplicaMovement.is_in(self.version())
            || self.replicated.has_replica_counts(name)
        {
            return Ok(());
        }
        let counts = if !shards.is_empty() && Capability::ReplicaStatus.is_in(self.version()) {
            shards
                .iter()
                .map(|it| (it.name.clone(), it.nodes().count()))
                .collect()
        } else if self.may_be_cluster().await? {
            self.replica_counts(name).await?
        } else {
            ReplicaCounts::new()
        };
        self.replicated
            .record_extra_replicas(name, definition, counts)
    }

    /// False if the server is known to be a single node.
    pub(crate) async fn may_be_cluster(&self) -> Result<bool> {
        if let Some(known) = self.http.shared.may_be_cluster.get() {
            return Ok(*known);
        }
        let members: Members = self.get_json_or_default("cluster/statistics").await?;
        Ok(*self
            .http
            .shared
            .may_be_cluster
            .get_or_init(|| !members.is_single()))
    }

    /// The number of replicas of each shard. Empty if the key has neither `read_replicate` nor `read_nodes`.
    async fn replica_counts(&self, name: &CollectionName) -> Result<ReplicaCounts> {
        let state = format!("replication/sharding-state?collection={name}");
        let counts = self
            .get_json_or_default::<Placement>(&state)
            .await?
            .counts();
        if !counts.is_empty() {
            return Ok(counts);
        }
        // The replicas stay when movement is turned off again, and with it that route.
        let nodes = format!("nodes/{name}?output=verbose");
        self.get_json_or_default(&nodes)
            .await
            .map(Placement::counts)
    }

    /// The parsed reply to a GET of `path`; the default if the server refuses the request, or if a gateway does not
    /// pass the route on.
    pub(in crate::weaviate) async fn get_json_or_default<T: Default + DeserializeOwned>(
        &self,
        path: &str,
    ) -> Result<T> {
        let ask = || self.http.get_unchecked(path);
        let mut answer = ask().await;
        if answer
            .as_ref()
            .is_ok_and(|it| it.is_unexplained_not_found())
        {
            answer = ask().await;
        }
        let reply = match answer {
            Ok(reply) if reply.status == StatusCode::NOT_FOUND => {
                return self.check_and_cache_ready().await.map(|()| T::default());
            }
            Ok(reply) if reply.status == StatusCode::UNAUTHORIZED => self.get(path).await,
            reply => reply.and_then(|reply| self.http.check_status(reply)),
        };
        match reply {
            Ok(reply) => Ok(serde_json::from_slice(&reply.body).unwrap_or_default()),
            Err(error) if error.is_unavailable() => {
                Err(self.reclassify_error_by_server_state(error).await)
            }
            Err(_) => Ok(T::default()),
        }
    }
}
