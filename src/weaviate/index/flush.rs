//! Makes the shards of a tenant write the logs of their indexes to their files.
//!
//! A batch does that before its own vectors are indexed, so a crash of the server would lose the last ones. The dry run
//! of a deletion is the only request that flushes them and changes nothing. It reaches only the shards in which its
//! filter matches. So a flush names stored ids for every shard, and counts only if the reply shows that all matched.

use std::collections::BTreeMap;

use crate::error::{Reaction, Result};
use crate::model::{CollectionName, Key, ObjectId, Tenant};
use crate::sync::Mutex;
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::client::Client;
use crate::weaviate::delete::eraser::is_closed;
use crate::weaviate::http::text::is_read_only;
use crate::weaviate::index::IndexCalls;

/// How many ids a request needs for each of several shards, so that every shard gets at least one of them. A shard is
/// then missed once in a million times.
const IDS_TO_REACH_EACH_SHARD: usize = 14;

/// The number of stored ids that reach all shards of a tenant.
fn ids_to_reach(shards: u32) -> usize {
    if shards > 1 {
        (shards as usize).saturating_mul(IDS_TO_REACH_EACH_SHARD)
    } else {
        1
    }
}

/// Remembers as many written ids of each tenant as its flush needs, which spares the flush a listing.
#[derive(Default)]
pub(crate) struct FlushIds(Mutex<BTreeMap<Tenant, Vec<ObjectId>>>);

impl FlushIds {
    /// Remembers those of these written objects that are needed, in tenants with this many `shards`.
    pub fn remember<'k>(&self, keys: impl IntoIterator<Item = &'k Key>, shards: u32) {
        let enough = ids_to_reach(shards);
        let mut tenants = self.0.lock();
        for key in keys {
            match tenants.get_mut(&key.tenant) {
                Some(ids) if ids.len() >= enough || ids.contains(&key.id) => {}
                Some(ids) => ids.push(key.id),
                None => _ = tenants.insert(key.tenant.clone(), vec![key.id]),
            }
        }
    }

    /// The remembered ids of a tenant; `None` unless they reach all its `shards`.
    pub fn reaching_all_shards(&self, tenant: &Tenant, shards: u32) -> Option<Vec<ObjectId>> {
        let tenants = self.0.lock();
        let ids = tenants.get(tenant)?;
        (ids.len() >= ids_to_reach(shards)).then(|| ids.clone())
    }
}

/// The flush of one tenant.
struct Flush<'a> {
    client: &'a Client,
    name: &'a CollectionName,
    tenant: &'a Tenant,
    /// The number of ids that reach all shards of the tenant.
    enough: usize,
}

impl IndexCalls<'_> {
    /// Flushes the shards of a tenant that hold the `known` objects. If none are known, or the server does not match
    /// them all, it lists other objects once and flushes every shard. False if those do not match either, or if the key
    /// or the state of a shard does not allow a flush.
    pub(crate) async fn flush_logs(
        self,
        name: &CollectionName,
        tenant: &Tenant,
        shards: u32,
        known: &[ObjectId],
    ) -> Result<bool> {
        let flush = Flush {
            client: self.client,
            name,
            tenant,
            enough: ids_to_reach(shards),
        };
        match flush.run(&known[..known.len().min(flush.enough)]).await {
            Err(error) if error.reaction() == Reaction::Forbidden => Ok(false),
            Err(error) if is_read_only(error.message()) => Ok(false),
            // A tenant is flushed when it is deactivated.
            Err(error) if is_closed(&error) || error.message().contains("tenant not found") => {
                Ok(true)
            }
            // A proxy may refuse the method.
            Err(error) if error.kind() == self.client.role().refused() => Ok(false),
            flushed => flushed,
        }
    }
}

impl Flush<'_> {
    async fn run(&self, known: &[ObjectId]) -> Result<bool> {
        if !known.is_empty() && self.dry_run_matches_all(known).await? {
            return Ok(true);
        }

        let keys = self.list(self.enough.saturating_add(known.len())).await?;
        let mut ids = Vec::from_iter(keys.iter().map(|key| key.id));
        // The known ids have just failed, so they come last.
        ids.sort_by_cached_key(|id| known.contains(id));
        ids.truncate(self.enough);
        self.dry_run_matches_all(&ids).await
    }

    /// Lists at least the `wanted` number of keys, or all of a smaller tenant.
    async fn list(&self, wanted: usize) -> Result<Vec<Key>> {
        let limit = u32::try_from(wanted).unwrap_or(u32::MAX);
        match self
            .client
            .indexes()
            .first_keys(self.name, self.tenant, limit)
            .await
        {
            Err(error) if error.reaction() == Reaction::TooLarge => {}
            listed => return listed,
        }

        let mut request = PageRequest {
            collection: self.name,
            tenant: self.tenant,
            after: None,
            limit: limit.div_ceil(2),
        };
        let mut keys = Vec::new();
        while keys.len() < wanted {
            let page = match self.client.list_page(&request, false).await {
                Err(error) if error.reaction() == Reaction::TooLarge && request.limit > 1 => {
                    request.limit /= 2;
                    continue;
                }
                page => page?,
            };
            keys.extend(page.keys().cloned());
            if page.len() < request.limit as usize {
                break;
            }
            request.after = keys.last().map(|key| key.id);
        }
        Ok(keys)
    }

    /// Sends the dry run of a deletion of these different ids. True if they all match, and no shard refuses.
    async fn dry_run_matches_all(&self, mut ids: &[ObjectId]) -> Result<bool> {
        let mut most = ids.len();
        while !ids.is_empty() {
            let (some, rest) = ids.split_at(most.min(ids.len()));
            let spellings = some.iter().flat_map(|id| id.spellings()).collect();
            let results = self
                .client
                .indexes()
                .send_deletion_by_ids(self.name, self.tenant, spellings, true)
                .await?;
            if (1..some.len()).contains(&results.limit) {
                // Matches beyond the server's limit reach no shard.
                most = results.limit;
            } else if results.matches.min(results.answered) < some.len() {
                return Ok(false);
            } else {
                ids = rest;
            }
        }
        Ok(true)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn several_shards_need_many_different_ids_and_one_shard_needs_one() {
        let keys = Vec::from_iter((0..50).map(|at| Key::of(ObjectId::from_u128(at))));
        let count = |ids: &FlushIds, shards| {
            let known = ids.reaching_all_shards(&Tenant::NONE, shards);
            known.map(|it| it.len())
        };

        let ids = FlushIds::default();
        ids.remember(keys[..41].iter().chain(&keys[..41]), 3);
        assert_eq!(count(&ids, 3), None);
        ids.remember(&keys, 3);
        assert_eq!(count(&ids, 3), Some(42));

        let ids = FlushIds::default();
        ids.remember(&keys, 1);
        assert_eq!(count(&ids, 1), Some(1));
        assert_eq!(ids.reaching_all_shards(&Tenant::named("other"), 1), None);
    }
}
