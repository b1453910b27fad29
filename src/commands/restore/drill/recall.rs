//! Measures recall@10: the share of the true nearest neighbours that the searches of a restored collection find.
//!
//! Two builds of an index differ, so the truth is computed from the archive. A first pass samples the vectors to search
//! with, then the server searches, and one more pass finds the exact neighbours of all searches. Memory depends only on
//! the number of searches.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::commands::listing::pages::Pages;
use crate::commands::receiver::Target;
use crate::commands::restore::drill::neighbours::{Distance, NEIGHBOURS, Search};
use crate::commands::session::Session;
use crate::error::Result;
use crate::journal::StageProgress;
use crate::model::{Definition, Key, ObjectId};
use crate::pipe::{Budget, Source};
use crate::weaviate::{self, Embedding, Indexes, Points, Query};

/// The number of searches for each vector.
const SEARCHES: usize = 100;
/// The number of searches for each multi-vector, whose distances cost hundreds of times as much as those of a plain
/// vector.
const MULTI_SEARCHES: usize = 20;
/// A search with a multi-vector uses at most this many of its rows, as the query of a late-interaction model does.
const MULTI_ROWS: usize = 32;

const PAGE: Budget = Budget::of(1_000, 4 << 20);

/// The recall of one vector index.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Recall {
    /// The name of the vector; empty for the vector without a name.
    pub vector: String,
    pub distance: String,
    /// The share of the true neighbours that the searches have found, from 0 to 1.
    pub recall: f64,
    /// The objects whose vectors were searched with, as `ID` or `ID/TENANT`.
    pub searched: Vec<String>,
}

impl fmt::Display for Recall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.vector.as_str() {
            "" => write!(f, "recall@10 is {:.3}", self.recall),
            name => write!(f, "recall@10 of vector `{name}` is {:.3}", self.recall),
        }
    }
}

/// The sample and the searches with which the recall of one vector index is measured.
struct Index {
    distance: Distance,
    distance_name: String,
    /// The objects with the smallest hashes of their keys: a uniform sample that changes little from week to week.
    sample: BTreeMap<[u8; 32], (Key, Embedding)>,
    searches: Vec<Search>,
}

impl Index {
    fn offer_to_sample(&mut self, key: &Key, vector: &Embedding) {
        let (most, length) = match vector.row_length {
            None => (SEARCHES, vector.numbers.len()),
            Some(row) => (MULTI_SEARCHES, vector.numbers.len().min(row * MULTI_ROWS)),
        };
        let mut hasher = blake3::Hasher::new();
        hasher.update(&key.id.0);
        hasher.update(key.tenant.as_str().as_bytes());
        let hash: [u8; 32] = hasher.finalize().into();
        let last = self.sample.last_key_value();
        let is_wanted = self.sample.len() < most || last.is_some_and(|(last, _)| hash < *last);
        if is_wanted && vector.numbers.iter().all(|number| number.is_finite()) {
            let mut query = vector.clone();
            query.numbers.truncate(length);
            self.sample.insert(hash, (key.clone(), query));
            if self.sample.len() > most {
                self.sample.pop_last();
            }
        }
    }

    /// The recall of this index, whose name is `vector`, or `None` if no sampled object has a neighbour.
    fn recall(self, vector: String) -> Option<Recall> {
        let expected: usize = self.searches.iter().map(Search::true_neighbour_count).sum();
        let hits: usize = self.searches.iter().map(Search::hits).sum();
        (expected > 0).then(|| Recall {
            vector,
            distance: self.distance_name,
            recall: hits as f64 / expected as f64,
            searched: self.searches.iter().map(|it| it.key.to_string()).collect(),
        })
    }
}

/// The recall of each vector index of the collection with this definition, which holds the objects of `source`.
/// The searches that earlier attempts have recorded in `progress` are not sent again.
pub(super) async fn measure(
    session: &Session,
    target: &Target<'_>,
    definition: &Definition,
    source: &impl Source,
    progress: &StageProgress,
) -> Result<Vec<Recall>> {
    let (collection, policy) = (definition.name()?, session.context().policy);
    let mut indexes = BTreeMap::new();
    for index in Indexes::of(definition)?.vectors {
        let (vector, distance_name) = (index.name, index.distance);
        let Some(distance) = Distance::named(&distance_name) else {
            session.warn(&format!(
                "recall is not measured for the unknown distance `{distance_name}`"
            ));
            continue;
        };
        let index = Index {
            distance,
            distance_name,
            sample: BTreeMap::new(),
            searches: Vec::new(),
        };
        indexes.insert(vector, index);
    }
    let sample = |index: &mut Index, key: &Key, it: &mut Embedding| index.offer_to_sample(key, it);
    for_each_vector(session, source, &mut indexes, sample).await?;
    indexes.retain(|_, index| !index.sample.is_empty());
    let mut earlier = BTreeMap::<(String, Key), Vec<ObjectId>>::new();
    progress.replay(|_, (search, found)| drop(earlier.insert(search, found)))?;
    for (vector, index) in &mut indexes {
        for (key, mut query) in std::mem::take(&mut index.sample).into_values() {
            session.stop.check()?;
            index.distance.normalise_query(&mut query);
            let request = Query {
                collection: &collection,
                tenant: &key.tenant,
                index: &weaviate::Index::Vector(vector.clone()),
                near: &query,
                among: &[],
                with_distances: false,
                limit: NEIGHBOURS as u32 + 1,
            };
            let found = match earlier.remove(&(vector.clone(), key.clone())) {
                Some(found) => found,
                None => {
                    let search = policy.run("search", || target.client.hits(request));
                    let tenant = std::slice::from_ref(&key.tenant);
                    let hits = target.with_tenants_active(tenant, search).await?;
                    let found = Vec::from_iter(hits.iter().map(|hit| hit.id));
                    progress.record_tenants(tenant, &((vector, &key), &found))?;
                    found
                }
            };
            let search = Search::new(key, query, index.distance, &found);
            index.searches.push(search);
        }
    }
    let offer = |index: &mut Index, key: &Key, vector: &mut Embedding| {
        index.distance.normalise_stored(vector);
        for search in &mut index.searches {
            search.offer(key, vector);
        }
    };
    for_each_vector(session, source, &mut indexes, offer).await?;
    let recalls = indexes.into_iter().filter_map(|(name, it)| it.recall(name));
    Ok(recalls.collect())
}

/// Calls `take` with every vector of `source` and the entry of `indexes` that it belongs to.
async fn for_each_vector(
    session: &Session,
    source: &impl Source,
    indexes: &mut BTreeMap<String, Index>,
    take: fn(&mut Index, &Key, &mut Embedding),
) -> Result<()> {
    if indexes.is_empty() {
        return Ok(());
    }
    let policy = session.context().policy;
    let mut pages = Pages::of(&policy, "read the vectors", source, source.lanes(), PAGE);
    while let Some(page) = pages.next().await? {
        session.stop.check()?;
        for Points { key, values, .. } in Points::of(&*page.objects, &[])? {
            for (of, mut vector) in values {
                if let weaviate::Index::Vector(name) = of
                    && let Some(index) = indexes.get_mut(&name)
                {
                    take(index, &key, &mut vector);
                }
            }
        }
    }
    Ok(())
}
