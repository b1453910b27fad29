//! Finds objects that an HNSW graph contains but does not lead to. Only a search with a filter returns such objects.
//!
//! A crash of the server leaves a few of them. So does replacing nearly all vectors of a graph at once, which the
//! repetition of a shard's first batch does (Weaviate 1.39). In a small graph, one search with the highest limit lists
//! every object that the graph leads to. In a large one, each object needs a search of its own, so only suspect objects
//! get one. `islands` explains why a graph may lead to an object from some vectors and not from others.

use std::collections::{BTreeSet, HashSet};

use crate::count::grouped;
use crate::error::Result;
use crate::live::indexes::{GraphDoubt, IndexCheck, MAX_RESULTS};
use crate::model::{Key, ObjectId};
use crate::weaviate::{Client, Embedding, Index};

/// What the graph indexes of one tenant have led to from one vector each.
#[derive(Default)]
pub(super) struct Reached {
    /// The ids for each small graph and server address. A graph is small if one search returns all that it leads to.
    small: Vec<(Index, HashSet<ObjectId>)>,
    has_large: bool,
}

/// The size from which a graph is large, if a search may ask for `limit` results.
fn large_size_at_limit(limit: usize) -> usize {
    limit / 10 * 9
}

impl IndexCheck<'_> {
    /// The graph indexes that must lead to every object, so that it is a fault if a search for an object's own vector
    /// does not find it.
    pub(super) fn lossless_graph_indexes(&self) -> Vec<Index> {
        let graphs = self
            .indexes
            .vectors
            .iter()
            .filter(|it| it.is_graph && it.why_inexact.is_none());
        graphs.map(|it| Index::Vector(it.name.clone())).collect()
    }

    /// Notes that the graph of `index` gets no check for islands, unless there is no reason to expect any.
    pub(super) fn note_unchecked_graph(&self, index: &Index, why: &str) {
        if self.graph_doubt != GraphDoubt::None && !self.are_batches_flushed {
            let mut unchecked = self.unchecked_graphs.lock();
            let indexes = unchecked.entry(why.to_owned()).or_default();
            indexes.insert(index.clone());
        }
    }

    /// One sentence for each reason why graphs have had no check for islands.
    pub(super) fn describe_unchecked_graphs(&self) -> Vec<String> {
        let describe = |(why, indexes): (&String, &BTreeSet<Index>)| {
            let names = indexes.iter().map(|index| match index {
                Index::Vector(name) if !name.is_empty() => format!("`{name}`"),
                other => other.to_string(),
            });
            format!(
                "searches by {} were only partly checked: an index is not checked for islands if {why}; only \
                 if the server has crashed during a write, restore the collection again or copy it to a new name",
                Vec::from_iter(names).join(" and ")
            )
        };
        self.unchecked_graphs.lock().iter().map(describe).collect()
    }

    /// Notes that a large graph gets no check for islands, if that is so. With several shards, the other shards fill
    /// the results of a search that ends on an island, so that the island cannot be told from the rest.
    fn note_large_graph(&self, index: &Index) {
        let size = grouped(self.large_graph_size() as u64);
        if self.indexes.shards > 1 {
            self.note_unchecked_graph(
                index,
                &format!("it has {size} objects or more in several shards"),
            );
        } else if self.graph_doubt.step_in_large_graph().is_none() {
            self.note_unchecked_graph(index, &format!("it has {size} objects or more"));
        }
    }

    /// Forgets which objects the small graphs were seen to lead to. Call this before the same objects are checked
    /// again.
    pub fn forget_reachable_ids(&self) {
        self.reached.lock().clear();
    }

    /// The number of tenants whose small graphs the check has seen to be split. When it grows, the objects that were
    /// checked before in such a tenant must be checked again.
    pub fn split_tenant_count(&self) -> usize {
        self.split.lock().len()
    }

    /// The number of results from which a search with the highest limit may not have listed the whole graph. An answer
    /// that reaches the limit may be a little shorter than that, because it lacks the objects that applications have
    /// changed during the search.
    pub(super) fn large_graph_size(&self) -> usize {
        large_size_at_limit(self.max_search_results())
    }

    /// True if one search cannot list a graph of this many objects on a server with the default limit.
    pub fn is_large_by_default(objects: u64) -> bool {
        objects >= large_size_at_limit(MAX_RESULTS) as u64
    }

    /// The keys of a page that need a search for their own vectors: those that a small graph did not lead to when the
    /// check first searched their tenant, and those that an island may hide. The page must have been examined, which
    /// provides the vectors to search with.
    pub(super) async fn suspects_in_page(&self, page: &[Key]) -> Result<BTreeSet<Key>> {
        let tenant = &page[0].tenant;
        if self.split.lock().contains(tenant) {
            return Ok(page.iter().cloned().collect());
        }
        let known = self.reached.lock().remove(tenant);
        let reached = match known {
            Some(reached) => reached,
            None => self.reachable_ids_per_graph(&page[0]).await?,
        };
        let is_outside = |key: &&Key| reached.small.iter().any(|(_, ids)| !ids.contains(&key.id));
        let mut suspects = BTreeSet::from_iter(page.iter().filter(is_outside).cloned());
        if reached.has_large
            && let Some(step) = self.graph_doubt.step_in_large_graph()
        {
            suspects.extend(page.iter().step_by(step).cloned());
        }
        self.reached.lock().insert(tenant.clone(), reached);
        Ok(suspects)
    }

    /// Takes note that a search for its own vector has found the object with this `key` in `index`. If a small graph
    /// did not lead to that object from another vector, the graph is split.
    pub(super) fn note_found_by_own_vector(&self, key: &Key, index: &Index) {
        let lacks =
            |(graph, ids): &(Index, HashSet<ObjectId>)| graph == index && !ids.contains(&key.id);
        let reached = self.reached.lock();
        let is_outside = reached
            .get(&key.tenant)
            .is_some_and(|it| it.small.iter().any(lacks));
        if is_outside && self.graph_doubt != GraphDoubt::None {
            self.split.lock().insert(key.tenant.clone());
        }
    }

    /// The ids that one search with the highest limit returns in the tenant of `key`; `None` if the node cannot search.
    pub(super) async fn ids_reached(
        &self,
        node: &Client,
        key: &Key,
        index: &Index,
        near: &Embedding,
    ) -> Result<Option<HashSet<ObjectId>>> {
        let query = self.build_unfiltered_search_query(key, index, near);
        let hits = self.send_search_to_node(node, query).await?;
        Ok(hits.map(|hits| hits.iter().map(|it| it.id).collect()))
    }

    /// Searches each graph index in the tenant of `key` for all that it leads to, at each server address.
    async fn reachable_ids_per_graph(&self, key: &Key) -> Result<Reached> {
        let mut reached = Reached::default();
        for index in self.lossless_graph_indexes() {
            let Some(probe) = self.last_search_vector(&key.tenant, &index) else {
                continue;
            };
            for node in self.search_clients() {
                match self.ids_reached(node, key, &index, &probe).await? {
                    Some(ids) if ids.len() >= self.large_graph_size() => {
                        reached.has_large = true;
                        self.note_large_graph(&index);
                    }
                    Some(ids) => reached.small.push((index.clone(), ids)),
                    None => {}
                }
            }
        }
        Ok(reached)
    }
}
