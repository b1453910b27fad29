//! Finds out cheaply which of some keys exist in a collection that probably has none of them.
//!
//! Consecutive ids need one request for each tenant: a listing that starts right before them, and shows nothing up to the
//! last one. Scattered ids lie between many others, so a filter asks for them. Unlike a listing, the filter misses an id
//! with a rare spelling. Both ask only one replica. If both fail, each object is requested by itself. That costs too much
//! for a whole job, so the check skips the keys if the server refuses the filter for good.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::error::{Kind, Reaction, Result};
use crate::model::{Key, ObjectId, Tenant};
use crate::sync::erased;
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::read::page::ReadPlan;
use crate::weaviate::read::source::CollectionSource;

/// The ways to ask for consecutive ids, in the order in which they are tried. The first page is small, because the
/// server fills a page with the objects that follow the ids.
const WAYS_FOR_SORTED_IDS: &[Way] = &[
    Way::Listing(1),
    Way::Listing(32),
    Way::Listing(256),
    Way::Listing(1_024),
    Way::Filter,
];
/// The ways to ask for scattered ids. The listing answers for all of them while the tenant is empty.
const WAYS_FOR_SCATTERED_IDS: &[Way] = &[Way::Filter, Way::Listing(1)];
/// The number of a tenant's ids from which it is no chance that they are in order.
const IDS_PROVING_ORDER: usize = 8;
/// The maximum number of ids in one filter.
const IDS_PER_FILTER: usize = 1_000;
/// The number of tenants of a remote server that are asked at the same time. It is high, because nearly all replies are
/// empty, and the write of a batch waits for them.
const REMOTE_TENANTS_AT_ONCE: usize = 64;
/// The number of requests at the same time, for the tenants of a local server and for single objects.
const FEW_AT_ONCE: usize = 8;

/// The question which of some keys exist, with the answers so far. A retry asks only for the other keys.
pub(crate) struct ExistenceCheck {
    open: Vec<TenantCheck>,
    found: BTreeSet<Key>,
    keys: usize,
    has_skipped_keys: bool,
    /// The maximum number of tenants that are asked at the same time. It starts again at one after a failure, so that a
    /// narrow link makes progress.
    at_once: usize,
}

/// The part of an [`ExistenceCheck`] that concerns one tenant.
struct TenantCheck {
    tenant: Tenant,
    /// Sorted, and without repetitions.
    unanswered: Vec<Key>,
    found: Vec<Key>,
    /// The ways that are left, beginning with that of the next request.
    ways: &'static [Way],
    /// True if no later batch could use a filter either.
    is_filter_refused: bool,
    has_skipped_keys: bool,
}

/// How a request of a [`TenantCheck`] asks for many ids.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Way {
    /// By one page of the listing, with this size.
    Listing(u32),
    Filter,
}

/// What a filter over GraphQL has answered.
enum FilterReply {
    Found(Vec<Key>),
    /// This query has failed.
    Failed,
    /// GraphQL is not available to the client.
    Refused,
}

impl TenantCheck {
    fn take_next_way(&mut self) {
        self.ways = self.ways.get(1..).unwrap_or_default();
    }

    fn skip_unanswered_keys(&mut self) {
        self.unanswered.clear();
        self.has_skipped_keys = true;
    }
}

impl ExistenceCheck {
    /// Starts the check of these keys, which must be in the order of their source.
    pub fn of<'k>(keys: impl IntoIterator<Item = &'k Key>) -> Self {
        let mut by_tenant: BTreeMap<&Tenant, Vec<Key>> = BTreeMap::new();
        for key in keys {
            by_tenant.entry(&key.tenant).or_default().push(key.clone());
        }
        let are_all_sorted = by_tenant.values().all(|keys| keys.is_sorted());
        let mut open = Vec::new();
        for (tenant, mut unanswered) in by_tenant {
            let is_sorted =
                are_all_sorted || unanswered.len() >= IDS_PROVING_ORDER && unanswered.is_sorted();
            let ways = if is_sorted {
                WAYS_FOR_SORTED_IDS
            } else {
                WAYS_FOR_SCATTERED_IDS
            };
            unanswered.sort();
            unanswered.dedup();
            open.push(TenantCheck {
                tenant: tenant.clone(),
                unanswered,
                found: Vec::new(),
                ways,
                is_filter_refused: false,
                has_skipped_keys: false,
            });
        }
        ExistenceCheck {
            keys: open.iter().map(|it| it.unanswered.len()).sum(),
            open,
            found: BTreeSet::new(),
            has_skipped_keys: false,
            at_once: REMOTE_TENANTS_AT_ONCE,
        }
    }

    /// The number of keys that have their answer.
    pub fn answered_count(&self) -> usize {
        let unanswered: usize = self.open.iter().map(|it| it.unanswered.len()).sum();
        self.keys - unanswered
    }

    /// The keys that were found so far.
    pub fn found_keys(&self) -> &BTreeSet<Key> {
        &self.found
    }

    /// True if some keys have got no answer, because the server refuses the requests for them.
    pub fn has_skipped_keys(&self) -> bool {
        self.has_skipped_keys
    }
}

impl CollectionSource {
    /// Answers the rest of `check`. The source must read only keys, and the tenants must be active.
    pub(crate) async fn find_existing_keys(&self, check: &mut ExistenceCheck) -> Result<()> {
        let is_remote = self.client.has_high_latency();
        let most = if is_remote {
            REMOTE_TENANTS_AT_ONCE
        } else {
            FEW_AT_ONCE
        };
        while !check.open.is_empty() {
            let usual = if is_remote { 1 } else { FEW_AT_ONCE };
            let at_once = self.client.group_size(usual, most).min(check.at_once);
            let is_group = at_once.min(check.open.len()) > usual;
            let _group = is_group.then(|| self.client.http.shared.group_pause.open_group());

            let mut requests = Vec::new();
            for of_tenant in check.open.iter_mut().take(at_once) {
                requests.push(erased(self.find_existing_in_tenant(of_tenant)));
            }
            // Each request runs to its end, because an abandoned one may activate its tenant later.
            let outcome: Result<()> = join_all(requests).await.into_iter().collect();

            for done in check.open.extract_if(.., |it| it.unanswered.is_empty()) {
                check.found.extend(done.found);
                check.has_skipped_keys |= done.has_skipped_keys;
            }
            check.at_once = if outcome.is_ok() {
                most.min(check.at_once * 2)
            } else {
                1
            };
            outcome?;
        }
        Ok(())
    }

    async fn find_existing_in_tenant(&self, check: &mut TenantCheck) -> Result<()> {
        while !check.unanswered.is_empty() {
            let Some(way) = check.ways.first() else {
                return self.answer_singly_or_skip(check).await;
            };
            let outcome = match *way {
                Way::Listing(size) => self.answer_by_listing(check, size).await,
                Way::Filter => self.answer_by_filter(check).await,
            };
            let Err(error) = outcome else {
                continue;
            };
            let is_key_refused =
                error.kind() == Kind::Unauthorised && error.reaction() != Reaction::Forbidden;
            if error.is_unavailable() || is_key_refused {
                return Err(error);
            }

            // The cause may be another object, or a missing tenant, on which only the write must decide.
            check.take_next_way();
            while matches!((way, check.ways), (Way::Listing(_), [Way::Listing(_), ..])) {
                check.take_next_way();
            }
            if error.is_transient() {
                return Err(error);
            }
        }
        Ok(())
    }

    /// Lists one page from the first unanswered id on. It answers for all ids up to its last one, and an empty page for
    /// all.
    async fn answer_by_listing(&self, check: &mut TenantCheck, limit: u32) -> Result<()> {
        let first = check.unanswered.first().map(|it| it.id.to_u128());
        let after = first.and_then(|it| it.checked_sub(1).map(ObjectId::from_u128));
        let tenant = &check.tenant;
        let listed: BTreeSet<Key> = if self.plan == ReadPlan::KeysOverGrpc {
            let page = self.list_from_any_replica(tenant, after, limit, self.plan);
            page.await?.keys().cloned().collect()
        } else {
            let mut request = PageRequest {
                collection: &self.name,
                tenant,
                after,
                limit,
            };
            let page = self.client.list_small_rest_page(&mut request).await?;
            page.keys().cloned().collect()
        };

        let is_answered = |key: &Key| listed.last().is_none_or(|last| key <= last);
        let count = check.unanswered.partition_point(is_answered);
        let answered = check.unanswered.drain(..count);
        check
            .found
            .extend(answered.filter(|key| listed.contains(key)));
        check.take_next_way();
        Ok(())
    }

    async fn answer_by_filter(&self, check: &mut TenantCheck) -> Result<()> {
        let count = check.unanswered.len().min(IDS_PER_FILTER);
        let asked = &check.unanswered[..count];
        let reply = if self.client.confirmed_grpc_for(&self.name).is_some() {
            FilterReply::Found(self.keys_possibly_in_id_index(asked).await?)
        } else {
            self.filter_ids_over_graphql(&check.tenant, asked).await?
        };
        match reply {
            FilterReply::Found(found) => {
                check.found.extend(found);
                check.unanswered.drain(..count);
            }
            FilterReply::Failed => check.take_next_way(),
            FilterReply::Refused => {
                check.is_filter_refused = !self.may_soon_filter_over_grpc();
                check.take_next_way();
            }
        }
        Ok(())
    }

    /// True if gRPC only waits for the first objects of the collection to confirm it.
    fn may_soon_filter_over_grpc(&self) -> bool {
        let evidence = self.client.confirmations.evidence_from(&self.name);
        self.client.reaches_grpc() && evidence.is_some()
    }

    /// Asks which of the `keys` a filter finds in any common spelling.
    async fn filter_ids_over_graphql(&self, tenant: &Tenant, keys: &[Key]) -> Result<FilterReply> {
        let name = &self.name;
        let limit = keys.len();
        let ids = Value::from_iter(keys.iter().flat_map(|key| key.id.spellings()));
        let tenant = tenant.name().map(|it| format!("tenant:{},", json!(it)));
        let tenant = tenant.unwrap_or_default();
        let filter = format!(r#"where:{{path:["id"],operator:ContainsAny,valueText:{ids}}}"#);
        let query =
            format!("{{Get{{{name}({tenant}limit:{limit},{filter}){{_additional{{id}}}}}}}}");
        let query = json!({"query": query});
        let Some(reply) = self.client.graphql_unless_refused(&query).await? else {
            return Ok(FilterReply::Refused);
        };
        let reply: Value = self.client.parse("find objects", &reply)?;

        let id_of = |hit: &Value| ObjectId::parse(hit["_additional"]["id"].as_str()?).ok();
        let hits = reply["data"]["Get"][name.as_str()].as_array();
        let hits: Option<BTreeSet<ObjectId>> = hits.and_then(|it| it.iter().map(id_of).collect());
        let (Some(hits), None) = (hits, reply.pointer("/errors/0")) else {
            return Ok(FilterReply::Failed);
        };
        let found = keys.iter().filter(|key| hits.contains(&key.id));
        Ok(FilterReply::Found(found.cloned().collect()))
    }

    /// Requests each unanswered object by itself. Skips them if every batch would need that, or if the API key may not
    /// read them.
    async fn answer_singly_or_skip(&self, check: &mut TenantCheck) -> Result<()> {
        if check.is_filter_refused {
            check.skip_unanswered_keys();
        }
        while !check.unanswered.is_empty() {
            match self.answer_singly(check).await {
                Err(error) if error.reaction() == Reaction::Forbidden => {
                    check.skip_unanswered_keys();
                }
                outcome => outcome?,
            }
        }
        Ok(())
    }

    async fn answer_singly(&self, check: &mut TenantCheck) -> Result<()> {
        let mut requests = Vec::new();
        for key in check.unanswered.iter().take(FEW_AT_ONCE) {
            requests.push(erased(self.client.times(&self.name, key)));
        }
        let replies = join_all(requests).await;
        for times in replies {
            let exists = times?.is_some();
            let key = check.unanswered.remove(0);
            check.found.extend(exists.then_some(key));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The first way for each tenant of a batch with these ids.
    fn first_ways(ids_by_tenant: &[&[u128]]) -> Vec<Way> {
        let mut keys = Vec::new();
        for (number, ids) in ids_by_tenant.iter().enumerate() {
            let tenant = Tenant::named(&format!("t{number}"));
            let key_of = |id: &u128| Key::of(ObjectId::from_u128(*id)).in_tenant(&tenant);
            keys.extend(ids.iter().map(key_of));
        }
        let check = ExistenceCheck::of(&keys);
        check.open.iter().map(|it| it.ways[0]).collect()
    }

    #[test]
    fn only_ids_in_no_order_go_straight_to_the_filter() {
        let listing = Way::Listing(1);
        assert_eq!(first_ways(&[&[5, 9], &[1]]), [listing, listing]);
        assert_eq!(
            first_ways(&[&[9, 5], &[1, 2], &[1, 2, 3, 4, 5, 6, 7, 8]]),
            [Way::Filter, Way::Filter, listing]
        );
    }
}
