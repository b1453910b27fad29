//! Finds the read-only shards of a server.
//!
//! A server whose shards refuse writes, for example because its disk is full, still calls itself ready and healthy. So
//! the states of the shards must be asked for separately. This module changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};

use crate::error::Result;
use crate::model::Definition;
use crate::weaviate::{Client, ShardStatus, TenantStatus};

/// The number of collections whose shard states are requested at the same time.
const CONCURRENT_COLLECTIONS: usize = 8;

/// The names of the shards that have a read-only replica, grouped by the name of their collection.
pub(crate) type ReadOnlyShards = BTreeMap<String, BTreeSet<String>>;

/// Lists the shards with a read-only replica in all collections of a server. That takes one request, or one for each
/// collection if the API key may not read the details of the nodes.
pub(crate) async fn list_read_only_shards(client: &Client) -> Result<ReadOnlyShards> {
    let found = match client.shards().read_only_on_nodes().await? {
        Some(found) => found,
        None => {
            let all = client.collections().await?;
            let looks =
                Vec::from_iter(all.iter().map(|it| collection_read_only_shards(client, it)));
            stream::iter(looks)
                .buffer_unordered(CONCURRENT_COLLECTIONS)
                .try_concat()
                .await?
        }
    };
    let mut all = ReadOnlyShards::new();
    for (collection, shard) in found {
        all.entry(collection).or_default().insert(shard);
    }
    Ok(all)
}

/// Lists the shards of one collection that have a read-only replica, as pairs of collection name and shard name. A
/// collection that the server has not loaded has none.
async fn collection_read_only_shards(
    client: &Client,
    definition: &Definition,
) -> Result<Vec<(String, String)>> {
    let name = definition.name()?;
    // The server takes seconds to list the shards of inactive tenants, and none of these can be read-only.
    if definition.has_tenants()?
        && let Ok(tenants) = client.tenants().list(&name).await
        && tenants.iter().all(|it| it.status != TenantStatus::Hot)
    {
        return Ok(Vec::new());
    }
    let mut shards = match client.shards().states(&name).await {
        Err(error) if error.unloaded().is_some() => Vec::new(),
        shards => shards?,
    };
    shards.retain(|it| matches!(it.status, ShardStatus::ReadOnly | ShardStatus::Mixed));
    Ok(shards
        .into_iter()
        .map(|it| (name.to_string(), it.name))
        .collect())
}
