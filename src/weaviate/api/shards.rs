//! The shards of a collection, and whether they accept writes. With tenants, each tenant is a shard.
//!
//! A read-only shard refuses every write and deletion, and answers reads as before. The server sets a shard ready whenever
//! it loads it: after a restart, and when a tenant is activated (1.40).

use std::collections::{BTreeMap, BTreeSet};
use std::sync::OnceLock;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use futures_util::{StreamExt, TryStreamExt, stream};
use serde::Deserialize;
use serde_json::{Value, json};

use crate::error::Result;
use crate::model::{CollectionName, Tenant};
use crate::weaviate::api::calls::{TenantState, TenantStatus};
use crate::weaviate::api::tenants::run_tenant_requests_concurrently;
use crate::weaviate::capabilities::Capability;
use crate::weaviate::checks::replicas::UNAVAILABLE;
use crate::weaviate::client::Client;

pub(super) const READ_ONLY: &str = "READONLY";
const INDEXING: &str = "INDEXING";
/// The number of shards that are changed or asked for in parallel.
const PARALLEL_SHARD_REQUESTS: usize = 8;
/// The time after which a request for the list of shards counts as slow. The server may then be waiting for inactive
/// tenants.
pub(super) const SLOW_LISTING_THRESHOLD: Duration = Duration::from_secs(2);
/// The most active tenants whose shards are asked for one by one before the list of all shards has proved slow.
const MAX_SINGLE_SHARD_REQUESTS: usize = 500;

/// True if servers of this version report every object of a batch that a read-only shard refuses. Older ones report only
/// the first one as failed, and the others as stored although they are not (1.27, 1.32).
pub fn reports_refused_batches(version: &str) -> bool {
    Capability::RefusedBatches.is_in(version)
}

/// What a shard does with writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ShardStatus {
    /// Every node accepts writes.
    Ready,
    /// Some nodes accept writes, and others refuse them.
    Mixed,
    /// Every node refuses writes.
    ReadOnly,
    /// The shard is not loaded, because its tenant is inactive.
    Inactive,
}

impl ShardStatus {
    /// True if a write may succeed.
    pub fn accepts_writes(self) -> bool {
        matches!(self, ShardStatus::Ready | ShardStatus::Mixed)
    }
}

/// A shard with its status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardState {
    /// The name of the shard. A tenant's shard has the name of the tenant.
    pub name: String,
    /// Whether the shard accepts writes.
    pub status: ShardStatus,
}

/// A shard as the server lists it. Servers before 1.40 do not report its nodes.
#[derive(Deserialize)]
struct ListedShard {
    name: String,
    #[serde(default)]
    status: Option<String>,
    #[serde(default)]
    per_node_status: Option<BTreeMap<String, String>>,
}

impl From<ListedShard> for ShardState {
    fn from(listed: ListedShard) -> Self {
        let nodes = listed.per_node_status.unwrap_or_default();
        let all = nodes.values().chain(&listed.status);
        let told: Vec<&String> = all
            .filter(|it| !it.is_empty() && *it != UNAVAILABLE)
            .collect();
        let read_only = told.iter().filter(|status| **status == READ_ONLY).count();
        let status = match read_only {
            _ if told.is_empty() => ShardStatus::Inactive,
            // A shard whose vectors are still indexed accepts writes, too.
            0 => ShardStatus::Ready,
            count if count == told.len() => ShardStatus::ReadOnly,
            _ => ShardStatus::Mixed,
        };
        ShardState {
            name: listed.name,
            status,
        }
    }
}

/// The calls that read and set whether shards accept writes.
#[derive(Clone, Copy)]
pub struct ShardCalls<'a> {
    pub(in crate::weaviate) client: &'a Client,
}

impl ShardCalls<'_> {
    /// The shards of a collection, sorted by name. No tenant is activated.
    pub async fn states(self, name: &CollectionName) -> Result<Vec<ShardState>> {
        let listed = self.list_shards_or_ask_per_tenant(name).await?;
        let mut shards: Vec<ShardState> = listed.into_iter().map(ShardState::from).collect();
        shards.sort_by(|one, two| one.name.cmp(&two.name));
        Ok(shards)
    }

    /// True while a replica has vectors that are not in its index yet. In a collection with many tenants, only the
    /// shards of these active `tenants` are asked for.
    pub(crate) async fn is_indexing(
        self,
        name: &CollectionName,
        tenants: &BTreeSet<Tenant>,
    ) -> Result<bool> {
        let listed = if self
            .client
            .tenants()
            .is_request_per_tenant_cheaper(name, tenants.len())
        {
            let path = |tenant: &Tenant| format!("schema/{name}/shards?tenant={tenant}");
            let lists = run_tenant_requests_concurrently(
                tenants.iter().map(|it| self.list_shards(path(it))),
            )
            .await;
            let lists: Vec<Vec<ListedShard>> = lists.into_iter().collect::<Result<_>>()?;
            lists.into_iter().flatten().collect()
        } else {
            self.list_shards_or_ask_per_tenant(name).await?
        };
        Ok(listed.iter().any(|shard| {
            let nodes = shard.per_node_status.iter().flat_map(BTreeMap::values);
            nodes.chain(&shard.status).any(|status| status == INDEXING)
        }))
    }

    /// True if every node says that it indexes each batch at once, so that no shard has an indexing queue.
    pub(crate) async fn all_nodes_index_synchronously(self) -> Result<bool> {
        let reply = match self.client.get("nodes").await {
            Ok(reply) if reply.status.is_success() => reply,
            Err(error) if error.is_transient() => return Err(error),
            _ => return Ok(false),
        };
        let reply: Value = self.client.parse("list nodes", &reply)?;
        // This is the queue of the workers that index at once.
        let indexes_at_once = |node: &Value| node["batchStats"]["queueLength"].is_number();
        let nodes = reply["nodes"].as_array().filter(|all| !all.is_empty());
        Ok(nodes.is_some_and(|all| all.iter().all(indexes_at_once)))
    }

    /// Tells the client that a collection has inactive tenants beside this many `active` ones. If the active ones are
    /// few, it then avoids the list of all shards, during which the server activates and deactivates no tenant of that
    /// collection (1.39).
    pub(crate) fn prefer_requests_per_tenant(self, active: usize) {
        self.client
            .lists_shards_late
            .fetch_or(active <= MAX_SINGLE_SHARD_REQUESTS, Ordering::Relaxed);
    }

    /// Lists the shards of a collection. A node asks the others for the shard of each inactive tenant, and gives up
    /// after 7 seconds for each of them (1.40). So if the list is late, only the active tenants are asked for, one by
    /// one. With 1.39 the list then fails, and those requests wait for it.
    async fn list_shards_or_ask_per_tenant(
        self,
        name: &CollectionName,
    ) -> Result<Vec<ListedShard>> {
        let of_tenants = || {
            Box::pin(async move {
                let listed = match self.list_shards_tenant_by_tenant(name).await {
                    Ok(listed) => listed?,
                    // A tenant may have been deactivated between the two requests.
                    Err(_) => self.list_shards_tenant_by_tenant(name).await.ok()??,
                };
                self.client.lists_shards_late.store(true, Ordering::Relaxed);
                Some(listed)
            })
        };
        if self.client.lists_shards_late.load(Ordering::Relaxed)
            && let Some(listed) = of_tenants().await
        {
            return Ok(listed);
        }
        let began = Instant::now();
        let if_late = async {
            tokio::time::sleep(SLOW_LISTING_THRESHOLD).await;
            of_tenants().await
        };
        let all = tokio::select! {
            biased;
            all = self.list_shards(format!("schema/{name}/shards")) => all,
            Some(listed) = if_late => Ok(listed),
        };
        match all {
            Err(error) if began.elapsed() >= SLOW_LISTING_THRESHOLD => {
                of_tenants().await.ok_or(error)
            }
            all => all,
        }
    }

    /// Asks for the shard of each active tenant separately, and adds those of inactive tenants without a status. `None`
    /// if all tenants are active.
    async fn list_shards_tenant_by_tenant(
        self,
        name: &CollectionName,
    ) -> Result<Option<Vec<ListedShard>>> {
        let tenants = self.client.tenants().list(name).await?.into_iter();
        let (active, inactive): (Vec<_>, Vec<_>) =
            tenants.partition(|tenant| tenant.status == TenantStatus::Hot);
        if inactive.is_empty() {
            return Ok(None);
        }
        let path = |tenant: TenantState| format!("schema/{name}/shards?tenant={}", tenant.name);
        let lists = stream::iter(active).map(|tenant| self.list_shards(path(tenant)));
        let mut listed = lists
            .buffer_unordered(PARALLEL_SHARD_REQUESTS)
            .try_concat()
            .await?;
        listed.extend(inactive.into_iter().map(|tenant| ListedShard {
            name: tenant.name,
            status: None,
            per_node_status: None,
        }));
        Ok(Some(listed))
    }

    async fn list_shards(self, path: String) -> Result<Vec<ListedShard>> {
        self.client
            .parse("list shards", &self.client.get(&path).await?)
    }

    /// Makes shards read-only, or ready again. Ignores shards that were deleted in the meantime.
    pub async fn set_statuses(
        self,
        name: &CollectionName,
        shards: &[String],
        is_read_only: bool,
    ) -> Result<()> {
        self.set_statuses_while(name, shards, is_read_only, &|| true)
            .await
    }

    /// Like [`ShardCalls::set_statuses`], but leaves the remaining shards out once `has_time` is false. Every request
    /// that was sent is awaited, also after an error, because it could otherwise block its shard later.
    pub(crate) async fn set_statuses_while(
        self,
        name: &CollectionName,
        shards: &[String],
        is_read_only: bool,
        has_time: &(dyn Fn() -> bool + Sync),
    ) -> Result<()> {
        if let Some(collection) = self.client.replicated.get(name)
            && !shards.is_empty()
        {
            let mut block = collection.block.lock();
            block.is_on = false;
            block.unlisted.clear();
        }
        let status = if is_read_only { READ_ONLY } else { "READY" };
        let failure = OnceLock::new();
        let set = Vec::from_iter(shards.iter().map(|shard| async {
            if failure.get().is_none()
                && has_time()
                && let Err(error) = self.set_status(name, shard, status).await
            {
                let _ = failure.set(error);
            }
        }));
        stream::iter(set)
            .buffer_unordered(PARALLEL_SHARD_REQUESTS)
            .count()
            .await;
        failure.into_inner().map_or(Ok(()), Err)
    }

    async fn set_status(self, name: &CollectionName, shard: &str, status: &str) -> Result<()> {
        let path = format!("schema/{name}/shards/{shard}");
        let reply = self.client.put(&path, &json!({"status": status})).await?;
        if reply.server_message().contains("shard not found") {
            Ok(())
        } else {
            self.client.expect_json("set the status of a shard", &reply)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shard_is_read_only_if_every_node_says_so() {
        for (listed, expected) in [
            (r#"{"name":"s","status":"READONLY"}"#, ShardStatus::ReadOnly),
            (r#"{"name":"s","status":"READY"}"#, ShardStatus::Ready),
            (r#"{"name":"s","status":"INDEXING"}"#, ShardStatus::Ready),
            (
                r#"{"name":"s","status":"READONLY","per_node_status":{"a":"READONLY","b":"READY"}}"#,
                ShardStatus::Mixed,
            ),
            (
                r#"{"name":"s","status":"READONLY","per_node_status":{"a":"READONLY","b":"READONLY"}}"#,
                ShardStatus::ReadOnly,
            ),
            (r#"{"name":"s","vectorQueueSize":0}"#, ShardStatus::Inactive),
            (
                r#"{"name":"s","status":"UNAVAILABLE","per_node_status":{"a":"UNAVAILABLE"}}"#,
                ShardStatus::Inactive,
            ),
            (
                r#"{"name":"s","status":"READONLY","per_node_status":{"a":"READONLY","b":"UNAVAILABLE"}}"#,
                ShardStatus::ReadOnly,
            ),
        ] {
            let shard: ListedShard = serde_json::from_str(listed).unwrap();
            assert_eq!(ShardState::from(shard).status, expected, "{listed}");
        }
    }
}
