//! Finds the *traps* of an HNSW graph: islands that the other objects lead to, and that no search leaves.
//!
//! The repair of a tenant that has lost most of its objects can leave one, which shows once the tenant is loaded again.
//! Each object is then found by its own vector, but a search that starts in the trap returns nothing else. Writing all
//! objects of the trap again dissolves it.

use std::collections::{BTreeSet, HashSet};

use crate::error::Result;
use crate::live::indexes::IndexCheck;
use crate::model::{Key, ObjectId, Tenant};
use crate::weaviate::{Client, Embedding, Index};

/// The number of objects of a tenant from whose vectors a check looks for traps.
const STARTS: usize = 32;

/// True if a search has missed more than a hundredth of this many objects. Even a healthy graph may differ by less.
fn misses_too_many(missed: usize, objects: usize) -> bool {
    missed * 100 > objects
}

/// True if the search that has `reached` these objects was trapped. Searches from outside have returned `before` and
/// `after` it. Only objects in both count, because applications may add and delete others meanwhile.
fn is_trapped(
    reached: &HashSet<ObjectId>,
    before: &HashSet<ObjectId>,
    after: &HashSet<ObjectId>,
) -> bool {
    let lasting = before & after;
    misses_too_many(lasting.difference(reached).count(), lasting.len())
}

impl IndexCheck<'_> {
    /// The sorted keys of the objects in the traps of these tenants, which were loaded again after their last repair.
    pub async fn find_trapped_objects(&self, tenants: &BTreeSet<Tenant>) -> Result<Vec<Key>> {
        let mut found = BTreeSet::new();
        let limit = STARTS.min(self.max_search_results()) as u32;
        for tenant in tenants {
            let server = self.live.server_handle();
            let starts = server.first_keys(&self.live.name, tenant, limit).await?;
            let starts = BTreeSet::from_iter(starts);
            let Some(first) = starts.first().cloned() else {
                continue;
            };
            for (index, vectors) in self.vectors_to_start_from(starts).await? {
                for node in self.search_clients() {
                    let ids = self
                        .find_traps_in_graph(node, &first, &index, &vectors)
                        .await?;
                    found.extend(ids.into_iter().map(|id| Key::of(id).in_tenant(tenant)));
                }
            }
        }
        Ok(Vec::from_iter(found))
    }

    /// The objects that the trapped searches for these `vectors` reach, in one node's graph of the tenant of `key`.
    async fn find_traps_in_graph(
        &self,
        node: &Client,
        key: &Key,
        index: &Index,
        vectors: &[Embedding],
    ) -> Result<HashSet<ObjectId>> {
        let mut trapped = HashSet::new();
        let mut sizes = Vec::new();
        for vector in vectors {
            let Some(ids) = self.ids_reached(node, key, index, vector).await? else {
                return Ok(trapped);
            };
            sizes.push((vector, ids.len()));
        }
        let Some(&(outside, most)) = sizes.iter().max_by_key(|(_, size)| *size) else {
            return Ok(trapped);
        };
        // A large result may have been ended by the limit of the search.
        sizes.retain(|(_, size)| {
            *size < self.large_graph_size() && misses_too_many(most - size, most)
        });

        for (vector, _) in sizes {
            let before = self.ids_reached(node, key, index, outside).await?;
            let reached = self.ids_reached(node, key, index, vector).await?;
            let after = self.ids_reached(node, key, index, outside).await?;
            if let (Some(before), Some(reached), Some(after)) = (before, reached, after)
                && is_trapped(&reached, &before, &after)
                // Many equal vectors form a trap however often they are written.
                && self.count_largest_duplicate_group(node, key, index, vector).await? == 0
            {
                trapped.extend(reached);
            }
        }
        Ok(trapped)
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    #[test]
    fn a_search_is_trapped_only_if_it_misses_objects_that_were_there_all_the_time() {
        let ids = |range: &Range<u128>| HashSet::from_iter(range.clone().map(ObjectId::from_u128));
        for (what, searches, expected) in [
            ("a trap", [0..40, 0..14, 0..40], true),
            ("a trap among inserts", [0..40, 0..14, 0..45], true),
            ("one graph", [0..40, 0..40, 0..40], false),
            ("inserts", [0..40, 0..42, 0..45], false),
            ("deletions", [0..40, 0..37, 0..35], false),
        ] {
            let [before, reached, after] = searches.each_ref().map(ids);
            assert_eq!(is_trapped(&reached, &before, &after), expected, "{what}");
        }
    }
}
