//! Sends the searches of an index check. They answer two questions: which objects of a page an index has, and whether a
//! search for one object's own vector or coordinates finds that object.
//!
//! Where an answer proves nothing, the object counts as found, and the `CheckGaps` of the check say what was not
//! verified.

use std::collections::HashSet;
use std::sync::atomic::Ordering;

use crate::error::{Kind, Reaction, Result};
use crate::live::indexes::duplicates::HARMFUL_DUPLICATE_COUNT;
use crate::live::indexes::{IDS_PER_SEARCH, IndexCheck};
use crate::model::{Key, ObjectId};
use crate::weaviate::{Client, Embedding, Hit, Index, IndexQuery, is_search_length_mismatch};

/// The number of results that the first search for an object's own vector asks for. The object is almost always among
/// them.
const FIRST_SEARCH_LIMIT: u32 = 10;
/// How often a search that fails while the server is up is retried, before the failure is reported.
const MAX_SEARCH_FAILURES: u32 = 8;

impl IndexCheck<'_> {
    /// The most results that a search may ask for at this server, as far as the check has learnt.
    pub(super) fn max_search_results(&self) -> usize {
        self.limit.load(Ordering::Relaxed)
    }

    /// Builds a search of `index` for the value `near` in the tenant of `key`, without a filter and for as many results
    /// as possible.
    pub(super) fn build_unfiltered_search_query<'q>(
        &'q self,
        key: &'q Key,
        index: &'q Index,
        near: &'q Embedding,
    ) -> IndexQuery<'q> {
        IndexQuery {
            collection: &self.live.name,
            tenant: &key.tenant,
            index,
            near,
            among: &[],
            limit: u32::MAX,
            with_distances: false,
        }
    }

    /// Returns those of `keys`, all of one tenant, that a search filtered to their ids does not return, in their
    /// original order. The list is empty if this node cannot search the index.
    pub(super) async fn keys_missed_by_id_filter(
        &self,
        node: &Client,
        index: &Index,
        near: &Embedding,
        mut keys: Vec<Key>,
    ) -> Result<Vec<Key>> {
        let mut is_first = true;
        while let Some(key) = keys.first() {
            // Most ids have the usual spelling, so only the missed ones are asked for in all.
            let among: Vec<String> = if is_first {
                keys.iter().map(|key| key.id.to_string()).collect()
            } else {
                keys.iter().flat_map(|key| key.id.spellings()).collect()
            };
            let limit = keys.len() as u32;
            let query = IndexQuery {
                among: &among,
                limit,
                ..self.build_unfiltered_search_query(key, index, near)
            };
            let Some(hits) = self.send_search_to_node(node, query).await? else {
                return Ok(Vec::new());
            };
            let found = HashSet::<ObjectId>::from_iter(hits.iter().map(|it| it.id));
            let before = keys.len();
            keys.retain(|key| !found.contains(&key.id));
            if !std::mem::take(&mut is_first) && keys.len() == before {
                break;
            }
        }
        Ok(keys)
    }

    /// True if a search for an object's own vector or coordinates finds the object, or if the results prove nothing
    /// because near-duplicates fill them. `trusts_ids` says that a search filtered to one id asks the index, so that a
    /// hit there is enough. Also true if this node cannot search the index, which is recorded as a gap of the check.
    pub(super) async fn own_vector_finds_object(
        &self,
        node: &Client,
        key: &Key,
        index: &Index,
        near: &Embedding,
        trusts_ids: bool,
    ) -> Result<bool> {
        let is_vector = matches!(index, Index::Vector(_));
        let without_it =
            |hits: Option<Vec<Hit>>| hits.filter(|all| all.iter().all(|it| it.id != key.id));
        let few = IndexQuery {
            limit: FIRST_SEARCH_LIMIT,
            ..self.build_unfiltered_search_query(key, index, near)
        };
        if is_vector && without_it(self.send_search_to_node(node, few).await?).is_none() {
            return Ok(true);
        }

        let many = IndexQuery {
            limit: IDS_PER_SEARCH as u32,
            with_distances: is_vector,
            ..self.build_unfiltered_search_query(key, index, near)
        };
        let Some(others) = without_it(self.send_search_to_node(node, many).await?) else {
            return Ok(true);
        };

        let mut own = 0.0;
        if is_vector {
            let among = &key.id.spellings();
            match self
                .send_search_to_node(
                    node,
                    IndexQuery {
                        among,
                        limit: 1,
                        ..many
                    },
                )
                .await?
                .as_deref()
            {
                Some([]) => return Ok(false),
                Some([hit, ..]) if has_no_indexed_vector(hit) => return Ok(false),
                Some([hit, ..]) if !trusts_ids => own = hit.distance,
                _ => return Ok(true),
            }
        }

        let tolerance = 1e-6 * f32::max(own.abs(), 1.0);
        let nearer = others.iter().filter(|it| it.distance <= own + tolerance);
        let twins = nearer.clone().filter(|it| it.distance >= own - tolerance);
        let is_hidden = twins.count() >= HARMFUL_DUPLICATE_COUNT
            || nearer.count() >= self.max_search_results().min(IDS_PER_SEARCH)
            || self.duplicates_fill_results(index, near, own, &others);
        if is_hidden {
            self.record_unchecked_part(format!(
                "some objects could not be checked, because near-duplicates fill the results of \
                 searches by {index}"
            ));
        }
        Ok(is_hidden)
    }

    /// Sends one search to `node`, with retries, and lowers the limit if the server finds it too large. Returns `None`
    /// if this node refuses or keeps failing to search the index, and records that as a gap of the check.
    pub(super) async fn send_search_to_node(
        &self,
        node: &Client,
        query: IndexQuery<'_>,
    ) -> Result<Option<Vec<Hit>>> {
        let place = (node.address().to_owned(), query.index.clone());
        let mut tries = self.live.policy.tries("search");
        let mut failures = 0;
        loop {
            self.session.stop.check()?;
            if self.given_up.lock().contains(&place) {
                return Ok(None);
            }
            let limit = query.limit.min(self.max_search_results() as u32);
            let error = match Box::pin(
                self.live
                    .client
                    .indexes()
                    .search_at_node(node, IndexQuery { limit, ..query }),
            )
            .await
            {
                Ok(hits) => return Ok(hits),
                Err(error) => error,
            };
            let is_forbidden = error.reaction() == Reaction::Forbidden;
            let is_lasting = is_forbidden || is_search_length_mismatch(error.message());
            if error.reaction() == Reaction::TooLarge && limit > 1 {
                self.limit.fetch_min(limit as usize / 2, Ordering::Relaxed);
            } else if error.is_unavailable() || error.kind() == Kind::Unauthorised && !is_forbidden
            {
                tries.pause(error).await?;
            } else if !is_lasting && failures < MAX_SEARCH_FAILURES {
                failures += 1;
                tries.pause(error.with_reaction(Reaction::Suspect)).await?;
            } else if self.given_up.lock().insert(place.clone()) {
                let mut gaps = self.gaps.lock();
                if is_forbidden {
                    gaps.refusals.insert(format!(
                        "not checked whether searches find the objects: {error}"
                    ));
                } else {
                    gaps.failures
                        .insert(format!("searches by {} fail: {error}", query.index));
                }
            }
        }
    }
}

/// True if the distance of a hit shows that the index has no vector of its object. A multi-vector search that is
/// filtered to an id returns such an object anyway, and adds the largest number to its distance for each row of the
/// query. Every other result is nearer than that, which must not pass for a crowd of near-duplicates.
fn has_no_indexed_vector(hit: &Hit) -> bool {
    hit.distance >= f32::MAX
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_largest_distances_show_that_the_index_lacks_a_multi_vector() {
        let id = ObjectId::MAX;
        let lacks = |distance| has_no_indexed_vector(&Hit { id, distance });
        assert!(lacks(f32::MAX), "a query of one row");
        assert!(lacks(f32::MAX + f32::MAX), "a query of two rows");
        for distance in [0.0, -2.0, 1e30, f32::NEG_INFINITY, f32::NAN] {
            assert!(!lacks(distance), "{distance}");
        }
    }
}
