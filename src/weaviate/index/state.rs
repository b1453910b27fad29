//! What the shards of a collection still have to do for their indexes, and writes that must reach every replica.

use std::collections::BTreeSet;

use reqwest::Method;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::error::{Error, Result};
use crate::model::{CollectionName, Key, Tenant};
use crate::weaviate::api::calls::{ObjectRequest, PageRequest};
use crate::weaviate::api::tenants::run_tenant_requests_concurrently;
use crate::weaviate::http::connection::TimeoutKind;
use crate::weaviate::index::IndexCalls;
use crate::weaviate::index::kinds::Index;
use crate::weaviate::index::outages::Uptime;
use crate::weaviate::index::points::Embedding;
use crate::weaviate::index::search::IndexQuery;

/// How often the server is asked for an uptime that a job can do without. There is no pause between the requests.
const MAX_UPTIME_REQUESTS: usize = 3;

/// The state of the indexes in one replica of a shard.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct ShardIndexes {
    /// The name of the shard. A tenant's shard has the name of the tenant.
    pub name: String,
    #[serde(skip)]
    pub node: String,
    /// The vectors and coordinates that wait for their index.
    pub vector_queue_length: u64,
    vector_indexing_status: String,
    /// True if any of its vectors is quantized.
    pub(super) compressed: bool,
    /// Whether the shard is loaded, if the server reports that. Older servers load a shard to answer.
    loaded: Option<bool>,
    /// True if the node has `ASYNC_INDEXING`.
    #[serde(skip)]
    pub has_queue: bool,
}

impl ShardIndexes {
    /// True if the shard is loaded. A shard that no request has loaded tells nothing about its indexes.
    pub fn is_loaded(&self) -> bool {
        self.loaded != Some(false) && self.vector_indexing_status != "LAZY_LOADING"
    }

    /// True if the shard refuses writes. Before 1.40, a shard is read-only while it trains a quantizer.
    pub fn is_read_only(&self) -> bool {
        self.vector_indexing_status == "READONLY"
    }
}

/// The numbers in the reply to a deletion by a filter.
pub(super) struct DeletionCounts {
    pub matches: usize,
    /// The matches of a dry run that their shards have answered for. A shard or replica that refuses a dry run shows
    /// only in this number, and not as a failure.
    pub answered: usize,
    pub successful: usize,
    /// The most objects that one request deletes.
    pub limit: usize,
}

impl IndexCalls<'_> {
    /// The state of the cluster by which a later call detects a restart. `None` if the server does not tell this key,
    /// or if a node is down.
    pub(crate) async fn cluster_restart_state(self) -> Result<Option<Uptime>> {
        let members = self.client.members().await?;
        let term = members.raft_term();
        Ok(members.are_all_up().then(|| Uptime {
            starts: members.log_indexes_at_startup().into_iter().collect(),
            // A single node holds an election whenever it starts, so changes of the schema need not count.
            entries: if term.is_some() && members.is_single() {
                None
            } else {
                members.raft_commit_index()
            },
            term,
        }))
    }

    /// Like [`IndexCalls::cluster_restart_state`], but `None` also if the request keeps failing, as it may behind a gateway
    /// that passes on only some paths.
    pub(crate) async fn uptime_if_shown(self) -> Option<Uptime> {
        for _ in 0..MAX_UPTIME_REQUESTS {
            match self.cluster_restart_state().await {
                Ok(uptime) => return uptime,
                Err(error) if error.is_time_out() => break,
                Err(_) => {}
            }
        }
        None
    }

    /// Every replica of every active shard; `None` if the server does not show them to this API key.
    pub(crate) async fn shard_index_states(
        self,
        name: &CollectionName,
    ) -> Result<Option<Vec<ShardIndexes>>> {
        let all = self.fetch_shard_index_states(name, None).await?;
        let names = BTreeSet::from_iter(all.iter().flatten().map(|it| it.name.as_str()));
        self.client
            .tenant_lists
            .remember_shard_count(name, names.len());
        Ok(all)
    }

    /// Like [`IndexCalls::shard_index_states`], for the shards of these tenants.
    pub(crate) async fn shard_index_states_of(
        self,
        name: &CollectionName,
        tenants: &BTreeSet<Tenant>,
    ) -> Result<Option<Vec<ShardIndexes>>> {
        if tenants.contains(&Tenant::NONE) {
            return self.shard_index_states(name).await;
        }
        if self
            .client
            .tenants()
            .is_request_per_shard_cheaper(name, tenants.len())
            && let Some(shards) = Box::pin(self.shard_index_states_by_name(name, tenants)).await?
        {
            return Ok(Some(shards));
        }
        let mut all = self.shard_index_states(name).await?;
        if let Some(all) = &mut all {
            all.retain(|it| tenants.contains(&Tenant::named(&it.name)));
        }
        Ok(all)
    }

    /// Asks for the shard of each tenant by its name. `None` if one is not shown, or if a node ignores the name (1.30).
    async fn shard_index_states_by_name(
        self,
        name: &CollectionName,
        tenants: &BTreeSet<Tenant>,
    ) -> Result<Option<Vec<ShardIndexes>>> {
        let tenants = Vec::from_iter(tenants.iter().cloned());
        // One request goes ahead, because a node that ignores the name answers each of them with all shards.
        let (first, others) = tenants.split_at(tenants.len().min(1));
        let mut all = Vec::new();
        for some in [first, others] {
            let requests = some
                .iter()
                .map(|it| self.fetch_shard_index_states(name, Some(it)));
            let replies = run_tenant_requests_concurrently(requests).await;
            for (tenant, reply) in some.iter().zip(replies) {
                let Some(shards) = reply? else {
                    return Ok(None);
                };
                if shards.iter().any(|it| it.name != tenant.as_str()) {
                    self.client.tenant_lists.note_shard_filter_ignored(name);
                    return Ok(None);
                }
                all.extend(shards);
            }
        }
        Ok(Some(all))
    }

    /// Asks the nodes for all shards of a collection, or `only` for that of one tenant. `None` if they show none.
    async fn fetch_shard_index_states(
        self,
        name: &CollectionName,
        only: Option<&Tenant>,
    ) -> Result<Option<Vec<ShardIndexes>>> {
        #[derive(Deserialize)]
        #[serde(rename_all = "camelCase")]
        struct Node {
            name: String,
            shards: Option<Vec<ShardIndexes>>,
            #[serde(default)]
            batch_stats: Value,
        }
        #[derive(Deserialize)]
        struct Nodes {
            nodes: Vec<Node>,
        }
        let only = only.map(|it| format!("&shardName={it}"));
        let path = format!("nodes/{name}?output=verbose{}", only.unwrap_or_default());
        let reply = match self.client.get(&path).await {
            Ok(reply) if reply.status.is_success() => reply,
            Err(error) if error.is_transient() => return Err(error),
            _ => return Ok(None),
        };
        let Nodes { nodes } = self.client.parse("list nodes", &reply)?;
        let mut all = Vec::new();
        for node in nodes {
            all.extend(node.shards.into_iter().flatten().map(|shard| ShardIndexes {
                node: node.name.clone(),
                // This is the queue of the workers that index at once.
                has_queue: node.batch_stats.is_object()
                    && node.batch_stats["queueLength"].is_null(),
                ..shard
            }));
        }
        // Some versions leave out what a key may not see.
        Ok((!all.is_empty()).then_some(all))
    }

    /// Lists the keys of the first objects of a tenant. This makes the server load the tenant's shards.
    pub(crate) async fn first_keys(
        self,
        collection: &CollectionName,
        tenant: &Tenant,
        limit: u32,
    ) -> Result<Vec<Key>> {
        if self.client.confirmed_grpc_for(collection).is_none() {
            let page = PageRequest {
                collection,
                tenant,
                after: None,
                limit,
            };
            return Ok(self
                .client
                .list_page(&page, false)
                .await?
                .keys()
                .cloned()
                .collect());
        }
        let index = &Index::Ids;
        let near = &Embedding::default();
        let query = IndexQuery {
            collection,
            tenant,
            index,
            near,
            among: &[],
            limit,
            with_distances: false,
        };
        let hits = self.search(query).await?.into_iter();
        Ok(hits.map(|hit| Key::of(hit.id).in_tenant(tenant)).collect())
    }

    /// Deletes those of these objects of one tenant that the index of ids has. True if the server's limit was reached,
    /// so that some may be left.
    pub(in crate::weaviate) async fn batch_delete_by_ids(
        self,
        name: &CollectionName,
        keys: &[Key],
    ) -> Result<bool> {
        let Some(first) = keys.first() else {
            return Ok(false);
        };
        let ids = self.client.ids_for_filter(name, keys);
        let results = self
            .send_deletion_by_ids(name, &first.tenant, ids, false)
            .await?;
        Ok(results.successful > 0 && results.successful >= results.limit)
    }

    /// Sends a deletion of the objects whose ids are spelled like these; a dry run deletes nothing. Fails with a
    /// transient error if the server reports a failure for any of them.
    pub(super) async fn send_deletion_by_ids(
        self,
        name: &CollectionName,
        tenant: &Tenant,
        ids: Vec<String>,
        is_dry_run: bool,
    ) -> Result<DeletionCounts> {
        let filter = json!({"path": ["id"], "operator": "ContainsAny", "valueTextArray": ids});
        let mut body =
            json!({"dryRun": is_dry_run, "match": {"class": name.as_str(), "where": filter}});
        if is_dry_run {
            body["output"] = "verbose".into();
        }
        let tenant = tenant.name().map(|it| format!("?tenant={it}"));
        let path = self
            .client
            .with_write_consistency(name, format!("batch/objects{}", tenant.unwrap_or_default()));
        let reply = self
            .client
            .send_json(Method::DELETE, &path, &body, TimeoutKind::Write)
            .await?;
        let doing = if is_dry_run {
            "flush the indexes"
        } else {
            "delete objects"
        };
        let reply: Value = self.client.parse(doing, &reply)?;
        let count = |what: &str| reply["results"][what].as_u64().unwrap_or(0) as usize;
        if count("failed") > 0 {
            let why = reply.pointer("/results/objects/0/errors/error/0/message");
            let why = why.and_then(Value::as_str).unwrap_or_default();
            let error = Error::transient(format!("the server cannot {doing} now: {why}"));
            self.client.note_refusing_replica(&error);
            return Err(error);
        }
        let listed = reply["results"]["objects"].as_array().into_iter().flatten();
        Ok(DeletionCounts {
            matches: count("matches"),
            answered: listed.filter(|it| it["id"].is_string()).count(),
            successful: count("successful"),
            limit: count("limit"),
        })
    }

    /// Deletes an object at every replica, even if the index of ids lacks it.
    pub(crate) async fn delete_on_all_replicas(
        self,
        name: &CollectionName,
        key: &Key,
    ) -> Result<()> {
        self.expect_all_replicas_up(name, &key.tenant).await?;
        let path = self
            .client
            .with_write_consistency(name, ObjectRequest::for_timestamps(name, key).path(""));
        self.client.delete_object_if_present(&path).await
    }

    /// Fails with a transient error while a replica is down: it would still lack objects in its indexes afterwards.
    pub(crate) async fn expect_all_replicas_up(
        self,
        name: &CollectionName,
        tenant: &Tenant,
    ) -> Result<()> {
        match self.client.collection_if_replicas_checked(name) {
            Some(collection) => self
                .client
                .check_replica_nodes_up(&collection, tenant)
                .await
                .map(drop),
            None => Ok(()),
        }
    }
}
