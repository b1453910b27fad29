//! Finds out cheaply which of some keys exist in a collection that probably has none of them.
//!
//! Consecutive ids need one request for each tenant: a listing that starts right before them, and shows nothing up to the
//! last one. Scattered ids lie between many others, so a filter asks for them. Unlike a listing, the filter misses an id
//! with a rare spelling. Both ask only one replica. If the server answers neither, each object is requested by itself.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use serde_json::{Value, json};

use crate::error::{Reaction, Result};
use crate::model::{Key, ObjectId, Tenant};
use crate::sync::erased;
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::read::page::ReadPlan;
use crate::weaviate::read::source::CollectionSource;

/// The sizes of the pages that are listed for consecutive ids, before a filter asks for the rest. The first is small,
/// because the server fills a page with the objects that follow the ids.
const PAGE_SIZES: &[u32] = &[1, 32, 256, 1_024];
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
    way: Way,
}

/// How the next request of a [`TenantCheck`] asks.
#[derive(Clone, Copy)]
enum Way {
    /// By a page of the listing. The sizes of this page and of the next ones follow.
    Listing(&'static [u32]),
    Filter,
    Singly,
}

impl ExistenceCheck {
    /// Starts the check of these keys, which must be in the order of their source.
    pub fn of<'k>(keys: impl IntoIterator<Item = &'k Key>) -> Self {
        let mut by_tenant: BTreeMap<&Tenant, Vec<Key>> = BTreeMap::new();
        for key in keys {
            by_tenant.entry(&key.tenant).or_default().push(key.clone());
        }
        let mut open = Vec::new();
        for (tenant, mut unanswered) in by_tenant {
            let pages = if unanswered.is_sorted() {
                PAGE_SIZES
            } else {
                &PAGE_SIZES[..1]
            };
            unanswered.sort();
            unanswered.dedup();
            open.push(TenantCheck {
                tenant: tenant.clone(),
                unanswered,
                found: Vec::new(),
                way: Way::Listing(pages),
            });
        }
        ExistenceCheck {
            keys: open.iter().map(|it| it.unanswered.len()).sum(),
            open,
            found: BTreeSet::new(),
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
}

impl CollectionSource {
    /// Answers the rest of `check`. The source must read only keys, and the tenants must be active. An API key that may
    /// not read the objects finds none.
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
            let _group = is_group.then(|| self.client.shared.group_pause.open_group());

            let mut requests = Vec::new();
            for of_tenant in check.open.iter_mut().take(at_once) {
                requests.push(erased(self.find_existing_in_tenant(of_tenant)));
            }
            // Each request runs to its end, because an abandoned one may activate its tenant later.
            let outcome: Result<()> = join_all(requests).await.into_iter().collect();

            for done in check.open.extract_if(.., |it| it.unanswered.is_empty()) {
                check.found.extend(done.found);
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
            let way = check.way;
            let outcome = match way {
                Way::Listing([]) => {
                    check.way = Way::Filter;
                    continue;
                }
                Way::Listing([size, later @ ..]) => {
                    let listed = self.answer_by_listing(check, *size).await;
                    listed.map(|()| check.way = Way::Listing(later))
                }
                Way::Filter => self.answer_by_filter(check).await,
                Way::Singly => self.answer_singly(check).await,
            };
            let Err(error) = outcome else {
                continue;
            };

            // The cause may be another object, or a missing tenant, on which only the write must decide.
            match way {
                _ if error.is_unavailable() => return Err(error),
                Way::Listing(_) => check.way = Way::Filter,
                Way::Filter => check.way = Way::Singly,
                Way::Singly if error.reaction() == Reaction::Forbidden => check.unanswered.clear(),
                Way::Singly => return Err(error),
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
        Ok(())
    }

    async fn answer_by_filter(&self, check: &mut TenantCheck) -> Result<()> {
        let count = check.unanswered.len().min(IDS_PER_FILTER);
        let asked = &check.unanswered[..count];
        let found = if self.client.confirmed_grpc_for(&self.name).is_some() {
            Some(self.keys_possibly_in_id_index(asked).await?)
        } else {
            self.filter_ids_over_graphql(&check.tenant, asked).await?
        };
        match found {
            Some(found) => {
                check.found.extend(found);
                check.unanswered.drain(..count);
            }
            None => check.way = Way::Singly,
        }
        Ok(())
    }

    /// Those of the `keys` that a filter finds in any common spelling; `None` if GraphQL has refused the query.
    async fn filter_ids_over_graphql(
        &self,
        tenant: &Tenant,
        keys: &[Key],
    ) -> Result<Option<Vec<Key>>> {
        let name = &self.name;
        let limit = keys.len();
        let ids = Value::from_iter(keys.iter().flat_map(|key| key.id.spellings()));
        let tenant = tenant.name().map(|it| format!("tenant:{},", json!(it)));
        let tenant = tenant.unwrap_or_default();
        let filter = format!(r#"where:{{path:["id"],operator:ContainsAny,valueText:{ids}}}"#);
        let query =
            format!("{{Get{{{name}({tenant}limit:{limit},{filter}){{_additional{{id}}}}}}}}");
        let reply = self.client.graphql(&json!({"query": query})).await?;
        let reply: Value = self.client.parse("find objects", &reply)?;

        let id_of = |hit: &Value| ObjectId::parse(hit["_additional"]["id"].as_str()?).ok();
        let hits = reply["data"]["Get"][name.as_str()].as_array();
        let hits: Option<BTreeSet<ObjectId>> = hits.and_then(|it| it.iter().map(id_of).collect());
        let (Some(hits), None) = (hits, reply.pointer("/errors/0")) else {
            return Ok(None);
        };
        let found = keys.iter().filter(|key| hits.contains(&key.id));
        Ok(Some(found.cloned().collect()))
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
