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
//! Only this module decides which objects form an island. `traps` has those that the rest of the graph leads to.

use std::collections::{BTreeSet, HashSet};

use crate::error::Result;
use crate::live::indexes::{IndexCheck, Miss, keys_of_misses};
use crate::model::{Key, ObjectId};
use crate::session::OperationFuture;
use crate::weaviate::{Embedding, Index, Reindexer};

/// In a large graph that may have an island, one of this many objects is searched for by its own vector.
const OBJECTS_PER_SAMPLE: usize = 100;
/// The number of objects of a tenant from whose vectors a repair looks for islands at one time.
const STARTS: usize = 8;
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

/// The objects on islands, given all that each of several searches in one graph has reached. `large` is the number of
/// results from which a search may have been ended by its limit.
///
/// The search that reaches the most has started outside of the islands. A result also has the objects of the other
/// shards, and may differ a little because applications write.
fn objects_on_islands(reached: &[HashSet<ObjectId>], large: usize) -> HashSet<ObjectId> {
    let Some(most) = reached.iter().max_by_key(|it| it.len()) else {
        return HashSet::new();
    };
    let is_trapped = |it: &&HashSet<ObjectId>| it.len() < large && it.len() * 100 < most.len() * 99;
    let trapped = reached.iter().filter(is_trapped);
    trapped.flat_map(|it| it - most).collect()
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
        let mut found = BTreeSet::new();
        for keys in keys
            .chunk_by(|one, two| one.tenant == two.tenant)
            .collect::<Vec<_>>()
        {
            let starts = keys.iter().step_by(keys.len().div_ceil(STARTS));
            for (index, vectors) in self
                .vectors_to_start_from(starts.cloned().collect())
                .await?
            {
                for node in self.search_clients() {
                    let mut reached = Vec::new();
                    for vector in &vectors {
                        reached.extend(self.ids_reached(node, &keys[0], &index, vector).await?);
                    }
                    let ids = objects_on_islands(&reached, self.large_graph_size());
                    found.extend(
                        ids.into_iter()
                            .map(|id| Key::of(id).in_tenant(&keys[0].tenant)),
                    );
                }
            }
        }
        Ok(found)
    }

    /// For each graph that must lead to every object, the vectors of the objects with these `keys` of one tenant,
    /// and one more that is far from them.
    pub(super) async fn vectors_to_start_from(
        &self,
        keys: BTreeSet<Key>,
    ) -> Result<Vec<(Index, Vec<Embedding>)>> {
        let mut stored = self.new_stored_object_reader(keys);
        let mut objects = Vec::new();
        while let Some(mut some) = stored.next().await? {
            objects.append(&mut some);
        }
        let mut starts = Vec::new();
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
            starts.push((index, vectors));
        }
        Ok(starts)
    }
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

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
