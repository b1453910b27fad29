//! Finds objects that an HNSW graph contains but does not lead to. Only a search with a filter returns such objects.
//!
//! A crash of the server leaves a few of them. So does replacing nearly all vectors of a graph at once, which the
//! repetition of a shard's first batch does (Weaviate 1.39). In a small graph, one search with the highest limit lists
//! every object that the graph leads to. In a large one, each object needs a search of its own, so only suspect objects
//! get one.

use std::collections::{BTreeSet, HashSet};

use crate::commands::live::indexes::IndexCheck;
use crate::error::Result;
use crate::model::{Key, ObjectId};
use crate::weaviate::Index;

impl IndexCheck<'_> {
    /// The graph indexes that must lead to every object, so that it is a fault if a search for an object's own vector
    /// does not find it.
    pub(super) fn lossless_graph_indexes(&self) -> Vec<Index> {
        let graphs = self
            .indexes
            .vectors
            .iter()
            .filter(|it| it.is_metric_graph && !it.is_lossy);
        graphs.map(|it| Index::Vector(it.name.clone())).collect()
    }

    /// Forgets which objects the small graphs were seen to lead to. Call this before the same objects are checked
    /// again.
    pub fn forget_reachable_ids(&self) {
        self.reached.lock().clear();
    }

    /// The keys of a page that a small graph index did not lead to when the check first searched their tenant. A graph
    /// is small if one search returns all that it leads to. The page must have been examined, which provides the
    /// vectors to search with.
    pub(super) async fn unreachable_in_small_graphs(&self, page: &[Key]) -> Result<BTreeSet<Key>> {
        let tenant = &page[0].tenant;
        let known = self.reached.lock().remove(tenant);
        let reached = match known {
            Some(reached) => reached,
            None => self.reachable_ids_per_graph(&page[0]).await?,
        };
        let is_outside = |key: &&Key| reached.iter().any(|ids| !ids.contains(&key.id));
        let outside = page.iter().filter(is_outside).cloned().collect();
        self.reached.lock().insert(tenant.clone(), reached);
        Ok(outside)
    }

    /// The ids that each graph index leads to in the tenant of `key`, as one set for each graph and server address. A
    /// graph that is too large for one search to list is left out.
    async fn reachable_ids_per_graph(&self, key: &Key) -> Result<Vec<HashSet<ObjectId>>> {
        let mut all = Vec::new();
        for index in self.lossless_graph_indexes() {
            let Some(probe) = self.last_search_vector(&key.tenant, &index) else {
                continue;
            };
            for node in self.live.client.searchers(&self.live.name) {
                let hits = self
                    .send_search_to_node(
                        node,
                        self.build_unfiltered_search_query(key, (&index, &probe)),
                    )
                    .await?;
                // An answer that reaches the limit may be a little shorter than that, because it lacks the objects that
                // applications have changed during the search.
                let whole = hits.filter(|hits| hits.len() < self.max_search_results() / 10 * 9);
                all.extend(whole.map(|hits| hits.iter().map(|it| it.id).collect()));
            }
        }
        Ok(all)
    }
}
