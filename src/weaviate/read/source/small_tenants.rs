//! Reads several small tenants of one page at the same time.
//!
//! A request reads one tenant, so a page of small tenants would otherwise take one round trip for each of them, or two.
//! Only tenants that were counted a moment ago are read together, and only as many as fit into the page.

use std::collections::{BTreeMap, VecDeque};

use crate::error::Result;
use crate::model::{Key, ObjectId, Tenant};
use crate::weaviate::api::tenants::run_tenant_requests_concurrently;
use crate::weaviate::read::page::ReadPage;
use crate::weaviate::read::read_ahead::ReadAhead;
use crate::weaviate::read::source::{CollectionSource, ListingPurpose};

/// The outcome of one request for the objects of a tenant, with its parameters.
pub(super) struct PrefetchedTenantReply {
    tenant: Tenant,
    after: Option<ObjectId>,
    pub limit: u32,
    pub page: Result<ReadPage>,
}

/// The replies for the next tenants of a page, in the order of their keys.
#[derive(Default)]
pub(super) struct PrefetchedTenantReplies(VecDeque<PrefetchedTenantReply>);

impl PrefetchedTenantReplies {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Takes the reply with the objects of `tenant` that follow the id `after`, if they were requested.
    pub fn take(
        &mut self,
        tenant: &Tenant,
        after: Option<ObjectId>,
    ) -> Option<PrefetchedTenantReply> {
        let is_next = |it: &&PrefetchedTenantReply| it.tenant == *tenant && it.after == after;
        self.0.front().filter(is_next)?;
        self.0.pop_front()
    }
}

impl CollectionSource {
    /// Requests the first of `tenants` together, as far as they have `counts`, end before `until` and fit into `room`
    /// objects. Requests nothing unless there are several.
    pub(super) async fn prefetch_small_tenants(
        &self,
        tenants: &[Tenant],
        counts: &BTreeMap<Tenant, u64>,
        until: Option<&Key>,
        mut room: u32,
    ) -> PrefetchedTenantReplies {
        let mut small = Vec::new();
        for tenant in tenants {
            // One more object is requested, so that a short page shows the end of the tenant.
            let limit = (self.recent_count_of(tenant, counts))
                .and_then(|count| u32::try_from(count).ok()?.checked_add(1));
            let is_cut = until.is_some_and(|it| it.tenant == *tenant && it.id != ObjectId::MAX);
            let Some(limit) = limit.filter(|it| *it <= room && !is_cut) else {
                break;
            };
            room -= limit;
            small.push((tenant, limit));
        }
        if small.len() < 2 {
            return PrefetchedTenantReplies::default();
        }
        let reads =
            (small.into_iter()).map(|(it, limit)| self.prefetch_small_tenant(it, limit, counts));
        let replies = run_tenant_requests_concurrently(reads).await;
        PrefetchedTenantReplies(replies.into_iter().flatten().collect())
    }

    /// Requests the first `limit` objects of a tenant. If they are fewer and their count does not prove the end of the
    /// tenant, also requests the page that does.
    async fn prefetch_small_tenant(
        &self,
        tenant: &Tenant,
        limit: u32,
        counts: &BTreeMap<Tenant, u64>,
    ) -> Vec<PrefetchedTenantReply> {
        let first = self.prefetch_tenant(tenant, None, limit).await;
        let is_open = |page: &&ReadPage| {
            page.returned_count() < limit as usize
                && !self.page_holds_whole_tenant(tenant, limit, page.returned_count(), counts)
        };
        let open = first.page.as_ref().ok().filter(is_open);
        let Some(last) = open.and_then(ReadPage::last_returned).map(|it| it.id) else {
            return vec![first];
        };
        vec![first, self.prefetch_tenant(tenant, Some(last), 1).await]
    }

    async fn prefetch_tenant(
        &self,
        tenant: &Tenant,
        after: Option<ObjectId>,
        limit: u32,
    ) -> PrefetchedTenantReply {
        let read_ahead = &mut ReadAhead::default();
        let purpose = ListingPurpose::Page(read_ahead);
        PrefetchedTenantReply {
            page: self
                .list_with_fallbacks(tenant, after, limit, purpose)
                .await,
            tenant: tenant.clone(),
            after,
            limit,
        }
    }
}
