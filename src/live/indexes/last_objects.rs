//! Chooses the objects that stand last in the server's indexing queues: the last that a job has written to each shard
//! with each vector.
//!
//! A client does not know the shard of an object, nor in which order the server has queued concurrent batches. So it
//! takes enough objects for every shard from the ends of several batches.

use std::collections::{BTreeMap, BTreeSet};

use crate::error::Result;
use crate::listing::key_merge::KeyStream;
use crate::listing::versions::Versions;
use crate::live::indexes::IndexCheck;
use crate::model::{Key, Tenant};
use crate::weaviate::Index;

/// The number of batches whose order in a queue counts as unknown.
const LAST_BATCHES: usize = 16;
/// How many objects are taken for each shard. A shard then gets none of them once in a million times.
const OBJECTS_PER_SHARD: usize = 14;

/// The last objects of one tenant that were chosen so far.
#[derive(Default)]
struct TenantChoice {
    /// The number of batches that were looked at.
    batches: usize,
    /// For each index, the number of chosen objects in each batch that has any.
    chosen: BTreeMap<Index, Vec<usize>>,
}

impl TenantChoice {
    /// True if `index` needs objects of further batches, so that it has `enough` from the last ones.
    fn lacks_objects_for(&self, index: &Index, enough: usize) -> bool {
        self.chosen
            .get(index)
            .is_none_or(|it| it.len() < LAST_BATCHES || it.iter().sum::<usize>() < enough)
    }
}

impl IndexCheck<'_> {
    /// Returns the sorted keys of the last objects of these tenants, among those with a vector or coordinates. `written`
    /// has the keys of each batch as one group.
    pub async fn find_last_objects(
        &self,
        written: &Versions,
        tenants: &BTreeSet<Tenant>,
    ) -> Result<Vec<Key>> {
        let enough = OBJECTS_PER_SHARD.saturating_mul(self.indexes.shards.max(1) as usize);
        let mut indexes = Vec::new();
        for vector in &self.indexes.vectors {
            indexes.push(Index::Vector(vector.name.clone()));
        }
        indexes.extend(self.indexes.geo.iter().cloned().map(Index::Geo));

        let mut open = BTreeMap::new();
        for tenant in tenants {
            open.insert(tenant.clone(), TenantChoice::default());
        }
        let mut last = BTreeSet::new();
        for mut group in written.groups_from_last_to_first() {
            let mut batch = BTreeMap::<Tenant, Vec<Key>>::new();
            while let Some((key, _)) = group.next().await? {
                batch.entry(key.tenant.clone()).or_default().push(key);
            }
            for (tenant, keys) in batch {
                let Some(choice) = open.get_mut(&tenant) else {
                    continue;
                };
                let mut wanted = indexes.clone();
                wanted.retain(|it| choice.lacks_objects_for(it, enough));
                if wanted.is_empty() {
                    open.remove(&tenant);
                    continue;
                }

                let end = &keys[keys.len().saturating_sub(enough)..];
                let mut found = self.read_keys_by_index(end, &wanted).await?;
                // A vector that is too rare for the ends of the earlier batches has a short queue.
                if found.len() < wanted.len()
                    && keys.len() > enough
                    && choice.batches < LAST_BATCHES
                {
                    found = self.read_keys_by_index(&keys, &wanted).await?;
                }
                choice.batches += 1;
                for (index, keys) in found {
                    let counts = choice.chosen.entry(index).or_default();
                    counts.push(keys.len().min(enough));
                    last.extend(keys.into_iter().rev().take(enough));
                }
            }
            if open.is_empty() {
                break;
            }
        }
        Ok(Vec::from_iter(last))
    }

    /// Reads these objects of one tenant, and returns for each `wanted` index those that belong in it, if there are any.
    async fn read_keys_by_index(
        &self,
        keys: &[Key],
        wanted: &[Index],
    ) -> Result<BTreeMap<Index, BTreeSet<Key>>> {
        let mut found = BTreeMap::<Index, BTreeSet<Key>>::new();
        let mut stored = self.new_stored_object_reader(keys.iter().cloned().collect());
        while let Some(objects) = stored.next().await? {
            for object in objects {
                for index in object.values.into_keys().filter(|it| wanted.contains(it)) {
                    found.entry(index).or_default().insert(object.key.clone());
                }
            }
        }
        Ok(found)
    }
}
