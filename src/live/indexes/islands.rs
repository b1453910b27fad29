//! Finds and repairs the *islands* of an HNSW graph: groups of objects that are linked only to each other.
//!
//! The server links a new object from its top layer down. A crash or a cancelled request can leave one with links in an
//! upper layer, and none in the lowest. A search that descends to that object ends there, and so does the insertion of
//! later objects, which then form an island (Weaviate 1.38 and 1.39). Their own vectors find them. But a search for any
//! other object that descends to the island misses that object, whenever it was written.
//!
//! Writing a missed object again only moves it to the island. So the repair writes the objects of the island again,
//! until none of them is left in an upper layer. [`GraphDoubt`] says how hard a check looks for the missed objects.
//!
//! The repair of a tenant that has lost most of its objects can leave a *trap*: an island that the other objects lead
//! to, and that no search leaves. It shows only once the tenant is loaded again, and all its objects are written again.
//!
//! Only this module decides which objects form an island.

use std::collections::{BTreeSet, HashSet};

use crate::error::Result;
use crate::live::indexes::{IndexCheck, Miss, keys_of_misses};
use crate::model::{Key, ObjectId, Tenant};
use crate::session::OperationFuture;
use crate::weaviate::{Embedding, Reindexer};

/// In a large graph that may have an island, one of this many objects is searched for by its own vector.
const OBJECTS_PER_SAMPLE: usize = 100;
/// The number of objects of a tenant from whose vectors a repair looks for islands at one time.
const STARTS: usize = 8;
/// The number of objects of a tenant from whose vectors a check looks for traps.
const STARTS_FOR_TRAPS: usize = 32;
/// How often a repair writes the objects of islands again. Some return to an island each time, while it still exists.
const MAX_ISLAND_REPAIRS: usize = 8;

/// How much reason a check has to expect islands. With any reason, each object of a small graph is searched for by its
/// own vector once that graph is seen to be split. A large graph cannot be listed, so it shows no such sign.
#[derive(Clone, Copy, PartialEq)]
pub(crate) enum GraphDoubt {
    /// All writes have ended undisturbed.
    None,
    /// The history of the collection is unknown.
    Unknown,
    /// A write may have been interrupted. The job has soon repeated it, which rarely leaves an island. So a sample of
    /// the objects in large graphs is searched for.
    Interrupted,
    /// The graphs have had an island, or have lost acknowledged writes. Each object in large graphs is searched for.
    Damaged,
}

impl GraphDoubt {
    /// The distance between the objects of a large graph that are searched for by their own vectors, if any are.
    pub(super) fn step_in_large_graph(self) -> Option<usize> {
        match self {
            GraphDoubt::None | GraphDoubt::Unknown => None,
            GraphDoubt::Interrupted => Some(OBJECTS_PER_SAMPLE),
            GraphDoubt::Damaged => Some(1),
        }
    }
}

/// A callback that receives the sorted keys of an island's objects before they are indexed again.
pub(crate) type BeforeRewrite<'a, 'f> = &'a (dyn Fn(Vec<Key>) -> OperationFuture<'f, ()> + Sync);

/// Tells the objects to repair from all that each of several searches in one graph has reached, and the number of
/// results from which a search may have been ended by its limit.
type IslandRule = fn(&[HashSet<ObjectId>], usize) -> HashSet<ObjectId>;

/// The [`IslandRule`] for all that the searches with too few results have reached. The search that reaches the most has
/// started outside of the islands. A result may differ a little because applications write.
fn objects_in_traps(reached: &[HashSet<ObjectId>], large: usize) -> HashSet<ObjectId> {
    let most = reached.iter().map(HashSet::len).max().unwrap_or(0);
    let is_trapped = |it: &&HashSet<ObjectId>| it.len() < large && it.len() * 100 < most * 99;
    reached
        .iter()
        .filter(is_trapped)
        .flatten()
        .copied()
        .collect()
}

/// The [`IslandRule`] for what only the searches with too few results have reached. Those results also have the objects
/// of the other shards.
fn objects_on_islands(reached: &[HashSet<ObjectId>], large: usize) -> HashSet<ObjectId> {
    match reached.iter().max_by_key(|it| it.len()) {
        Some(most) => &objects_in_traps(reached, large) - most,
        None => HashSet::new(),
    }
}

impl IndexCheck<'_> {
    /// Has the objects on those islands indexed again in which the searches for the confirmed `misses` end. Returns the
    /// misses that remain. Any object of the same tenants may be written.
    pub async fn repair_islands(
        &self,
        reindexer: &Reindexer,
        mut misses: Vec<Miss>,
        before_rewrite: BeforeRewrite<'_, '_>,
    ) -> Result<Vec<Miss>> {
        let mut keys = Vec::new();
        for _ in 0..MAX_ISLAND_REPAIRS {
            let mut cut_off = misses.clone();
            cut_off.retain(|it| it.is_cut_off && it.is_worth_rewriting_again());
            let mut found = self.find_islands(&keys_of_misses(&cut_off)).await?;
            found.append(&mut self.find_islands(&keys).await?);
            keys = Vec::from_iter(found);
            if keys.is_empty() {
                break;
            }
            before_rewrite(keys.clone()).await?;
            self.reindex_objects_without_checking(reindexer, &keys)
                .await?;
            let tenants = BTreeSet::from_iter(keys.iter().map(|it| it.tenant.clone()));
            self.wait_for_indexing_queue(&tenants).await?;
            let missed = keys_of_misses(&misses);
            misses = self.search_again_after_indexing(&missed).await?;
        }
        Ok(misses)
    }

    /// The objects on the islands in which a search ends for the vector of one of these sorted `keys`. Only some keys
    /// of each tenant are tried.
    async fn find_islands(&self, keys: &[Key]) -> Result<BTreeSet<Key>> {
        self.search_for_islands(keys, STARTS, objects_on_islands)
            .await
    }

    /// The sorted keys of the objects in the traps of these tenants, which were loaded again after their last repair.
    pub async fn find_trapped_objects(&self, tenants: &BTreeSet<Tenant>) -> Result<Vec<Key>> {
        let mut found = Vec::new();
        let limit = STARTS_FOR_TRAPS.min(self.max_search_results());
        for tenant in tenants {
            let server = self.live.server_handle();
            let mut starts = server
                .first_keys(&self.live.name, tenant, limit as u32)
                .await?;
            starts.sort();
            found.extend(
                self.search_for_islands(&starts, limit, objects_in_traps)
                    .await?,
            );
        }
        Ok(found)
    }

    /// Searches for the vectors of at most `most` of these sorted `keys` in each tenant, and applies `rule` to the
    /// results.
    async fn search_for_islands(
        &self,
        keys: &[Key],
        most: usize,
        rule: IslandRule,
    ) -> Result<BTreeSet<Key>> {
        let mut found = BTreeSet::new();
        for keys in keys
            .chunk_by(|one, two| one.tenant == two.tenant)
            .collect::<Vec<_>>()
        {
            let starts = keys.iter().step_by(keys.len().div_ceil(most));
            let mut stored = self.new_stored_object_reader(starts.cloned().collect());
            let mut objects = Vec::new();
            while let Some(mut some) = stored.next().await? {
                objects.append(&mut some);
            }
            for index in self.lossless_graph_indexes() {
                let mut vectors: Vec<Embedding> = objects
                    .iter()
                    .filter_map(|it| it.values.get(&index).cloned())
                    .filter(Embedding::is_finite)
                    .collect();
                // The searches for all of them may end on an island, but hardly one for the opposite vector too.
                let opposite = vectors.first().map(|vector| Embedding {
                    numbers: vector.numbers.iter().map(|number| -number).collect(),
                    row_length: vector.row_length,
                });
                vectors.extend(opposite);
                for node in self.live.client.replica_search_clients(&self.live.name) {
                    let mut reached = Vec::new();
                    for vector in &vectors {
                        reached.extend(self.ids_reached(node, &keys[0], &index, vector).await?);
                    }
                    let ids = rule(&reached, self.large_graph_size());
                    found.extend(
                        ids.into_iter()
                            .map(|id| Key::of(id).in_tenant(&keys[0].tenant)),
                    );
                }
            }
        }
        Ok(found)
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    #[test]
    fn a_trap_is_all_that_a_search_with_few_results_reaches() {
        let ids = |end: u128| HashSet::from_iter((0..end).map(ObjectId::from_u128));
        assert_eq!(objects_in_traps(&[ids(40), ids(14)], 900), ids(14));
        assert_eq!(objects_in_traps(&[ids(40), ids(40)], 900), ids(0));
    }

    #[test]
    fn an_island_is_what_only_a_search_with_few_results_reaches() {
        let ids = |range: &Range<u128>| HashSet::from_iter(range.clone().map(ObjectId::from_u128));
        for (what, reached, island) in [
            ("one graph", [0..500, 0..500], 0..0),
            ("an island", [500..520, 0..500], 500..520),
            ("an island in one shard", [0..500, 250..520], 500..520),
            (
                "an island in a large graph",
                [0..1000, 2000..2020],
                2000..2020,
            ),
            ("two parts of a large graph", [0..1000, 2000..2950], 0..0),
            ("the writes of applications", [0..500, 3..501], 0..0),
        ] {
            let found = objects_on_islands(&reached.each_ref().map(ids), 900);
            assert_eq!(found, ids(&island), "{what}");
        }
    }
}
