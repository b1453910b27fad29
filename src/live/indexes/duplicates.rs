//! Recognises the two ways in which duplicate vectors keep a search from reaching objects, although the index has them.
//!
//! In an HNSW graph, many equal vectors use up the connections of their neighbours, and so cut other objects off,
//! whoever writes them. An HFresh index chooses a fixed number of candidates by one bit for each dimension, whatever
//! the limit of the search (before Weaviate 1.40). Near-duplicates have the same bits, so the wanted object need not be
//! among the candidates.

use std::collections::BTreeSet;

use crate::error::Result;
use crate::live::indexes::IndexCheck;
use crate::model::Key;
use crate::weaviate::{Client, Embedding, Hit, Index, IndexQuery};

/// The number of objects with the same vector from which even a healthy HNSW graph may fail to lead to every object.
pub(super) const HARMFUL_DUPLICATE_COUNT: usize = 32;
/// The cosine distance within which an HFresh index may confuse two vectors. Weaviate 1.39 was seen to do so up to
/// 0.014.
const NEAR_DUPLICATE_DISTANCE: f32 = 0.05;

/// The largest group of search results that have the same distance. `hits` must be sorted by distance.
fn largest_equidistant_group(hits: &[Hit]) -> &[Hit] {
    let ties = hits.chunk_by(|one, two| one.distance == two.distance);
    ties.max_by_key(|it| it.len()).unwrap_or_default()
}

impl IndexCheck<'_> {
    /// True if near-duplicates of `vector` have taken the place of nearly every candidate in a search of an HFresh
    /// index, whose results are `hits`. `own` is the distance that the server reports for the wanted object itself.
    /// False for other indexes.
    pub(super) fn duplicates_fill_results(
        &self,
        index: &Index,
        vector: &Embedding,
        own: f32,
        hits: &[Hit],
    ) -> bool {
        let mut all = self.indexes.vectors.iter();
        let index = all.find(|it| Index::Vector(it.name.clone()) == *index);
        let Some((index, candidates)) = index.and_then(|it| Some((it, it.candidates?))) else {
            return false;
        };
        let scale = match index.distance.as_str() {
            "l2-squared" => 2.0 * vector.numbers.iter().map(|it| it * it).sum::<f32>(),
            _ => 1.0,
        };
        let near = hits
            .iter()
            .filter(|it| it.distance - own <= NEAR_DUPLICATE_DISTANCE * scale);
        // A few candidates may be other vectors, or deleted.
        near.count() * 10 >= candidates.clamp(HARMFUL_DUPLICATE_COUNT, super::IDS_PER_SEARCH) * 9
    }

    /// The size of the largest group of equal vectors that one search with the highest limit finds in the tenant of
    /// `key`; 0 if the group is too small to harm the graph. The answer is cached for each tenant and index.
    pub(super) async fn count_largest_duplicate_group(
        &self,
        node: &Client,
        key: &Key,
        index: &Index,
        near: &Embedding,
    ) -> Result<usize> {
        let place = (key.tenant.clone(), index.clone());
        let known = self.duplicates.lock().get(&place).copied();
        if let Some(count) = known {
            return Ok(count);
        }
        let wide = IndexQuery {
            with_distances: true,
            ..self.build_unfiltered_search_query(key, index, near)
        };
        let hits = self
            .send_search_to_node(node, wide)
            .await?
            .unwrap_or_default();
        let tie = largest_equidistant_group(&hits);
        let mut count = 0;
        if tie.len() >= HARMFUL_DUPLICATE_COUNT {
            // Different vectors can have the same distance, above all with `hamming`.
            let some = tie[..2]
                .iter()
                .map(|it| Key::of(it.id).in_tenant(&key.tenant));
            let mut stored = self.new_stored_object_reader(BTreeSet::from_iter(some));
            let mut values = Vec::new();
            while let Some(objects) = stored.next().await? {
                values.extend(
                    objects
                        .into_iter()
                        .filter_map(|mut it| it.values.remove(index)),
                );
            }
            if matches!(&values[..], [one, two] if one.numbers == two.numbers) {
                count = tie.len();
            }
        }
        self.duplicates.lock().insert(place, count);
        Ok(count)
    }
}
