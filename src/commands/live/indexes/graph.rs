//! Finds objects that an HNSW graph has and does not lead to. Only a search with a filter returns them.
//!
//! A crash of the server leaves a few. So does replacing nearly all vectors of a graph at once, which the repetition of a
//! shard's first batch does (1.39). One wide search lists all that a small graph leads to. In a large one, each object
//! needs a search of its own, so only suspects get one.

use std::collections::{BTreeSet, HashSet};

use crate::commands::live::indexes::IndexCheck;
use crate::error::Result;
use crate::model::{Key, ObjectId};
use crate::weaviate::Index;

impl IndexCheck<'_> {
    /// The graphs in which an object that its own vector does not find is a fault.
    pub(super) fn exact_graphs(&self) -> Vec<Index> {
        let graphs = self
            .indexes
            .vectors
            .iter()
            .filter(|it| it.is_metric_graph && !it.is_lossy);
        graphs.map(|it| Index::Vector(it.name.clone())).collect()
    }

    /// Called before the same objects are checked again.
    pub fn forget_graphs(&self) {
        *self.reached.lock() = None;
    }

    /// The objects of an examined page that a small graph did not lead to when its tenant was first looked at.
    pub(super) async fn outside_of_small_graphs(&self, page: &[Key]) -> Result<BTreeSet<Key>> {
        let tenant = &page[0].tenant;
        let known = self.reached.lock().take().filter(|it| it.0 == *tenant);
        let reached = match known {
            Some((_, reached)) => reached,
            None => self.reached_in_tenant_of(&page[0]).await?,
        };
        let is_outside = |key: &&Key| reached.iter().any(|ids| !ids.contains(&key.id));
        let outside = page.iter().filter(is_outside).cloned().collect();
        *self.reached.lock() = Some((tenant.clone(), reached));
        Ok(outside)
    }

    /// For each small graph at each address, the objects that it leads to.
    async fn reached_in_tenant_of(&self, key: &Key) -> Result<Vec<HashSet<ObjectId>>> {
        let mut all = Vec::new();
        for index in self.exact_graphs() {
            let probe = self.probes.lock().get(&index).cloned();
            let Some((_, probe)) = probe.filter(|it| it.0 == key.tenant) else {
                continue;
            };
            for node in self.live.client.searchers(&self.live.name) {
                let hits = self.search(node, self.query(key, (&index, &probe))).await?;
                // A full answer lacks the objects that applications have changed during the search.
                let whole = hits.filter(|hits| hits.len() < self.limit() / 10 * 9);
                all.extend(whole.map(|hits| hits.iter().map(|it| it.id).collect()));
            }
        }
        Ok(all)
    }
}
