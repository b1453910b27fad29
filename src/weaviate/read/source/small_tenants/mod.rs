//! Reads several small tenants of one page at the same time, as a group.
//!
//! A request reads one tenant, so a page of small tenants would otherwise take one round trip for each of them, or two.
//! A group has only tenants that were counted, and only as many as fit into the page. A count chooses the group and
//! proves nothing new: the replies are used in the order of their keys, as if each had been requested in its turn.
//!
//! `http/group_pause.rs` decides how large the group of a remote server may be after a failed or dropped reply.

use std::collections::{BTreeMap, VecDeque};

use crate::error::{Reaction, Result};
use crate::model::{Key, ObjectId, Tenant};
use crate::pipe::Budget;
use crate::weaviate::api::tenants::{TENANTS_AT_ONCE, run_tenant_requests_concurrently};
use crate::weaviate::http::requests::ANY_REPLY_BYTES;
use crate::weaviate::read::page::ReadPage;
use crate::weaviate::read::source::{CollectionSource, ListingPurpose};

/// The factor by which the objects of a remote group may be larger than their page expects.
const MAX_OVERSIZE: usize = 4;
/// The size that a reply of a remote group may always have, in bytes.
const MIN_REPLY_LIMIT_BYTES: usize = 64 << 10;

/// Why tenants are read as a group, which decides its limits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum GroupRule {
    /// The tenants were just activated and counted. Their window limits their number.
    Activated,
    /// The server has a long round trip. Applications use the tenants, so their counts may be old.
    Remote,
}

impl GroupRule {
    /// The number of objects to request from a tenant with this `count`. It is larger, so that a short page shows the
    /// end of the tenant; for an old count, also after a little growth.
    fn objects_to_request(self, count: u64) -> Option<u32> {
        let reserve = match self {
            GroupRule::Activated => 1,
            GroupRule::Remote => count / 16 + 4,
        };
        u32::try_from(count.checked_add(reserve)?).ok()
    }

    /// The maximum size of a reply with up to `limit` of the objects of a `page`. A count says nothing about their
    /// size, and all replies of a group are in memory together.
    fn max_reply_bytes(self, limit: u32, page: Budget) -> usize {
        match self {
            GroupRule::Activated => ANY_REPLY_BYTES,
            GroupRule::Remote => (page.bytes / page.objects.max(1) as usize)
                .saturating_mul(limit as usize)
                .saturating_mul(MAX_OVERSIZE)
                .max(MIN_REPLY_LIMIT_BYTES),
        }
    }
}

/// The outcome of one request for the objects of a tenant, with its parameters.
pub(super) struct PrefetchedTenantReply {
    tenant: Tenant,
    after: Option<ObjectId>,
    pub limit: u32,
    pub page: Result<ReadPage>,
}

impl PrefetchedTenantReply {
    /// True if the tenant is better read again by itself: the reply is too large for a group, or it has failed for now
    /// and a later one has arrived. The error would end the page, and the later reply would be lost.
    fn is_worth_replacing(&self, has_later_arrived: bool) -> bool {
        self.page.as_ref().is_err_and(|error| {
            error.reaction() == Reaction::TooLarge || (error.is_transient() && has_later_arrived)
        })
    }
}

/// The replies for the next tenants of a page, in the order of their keys.
pub(super) struct PrefetchedTenantReplies {
    replies: VecDeque<PrefetchedTenantReply>,
    /// `None` if the page reads one tenant after the other.
    rule: Option<GroupRule>,
    page: Budget,
}

impl PrefetchedTenantReplies {
    /// Starts without replies, for a `page` whose groups follow `rule`.
    pub fn new(rule: Option<GroupRule>, page: Budget) -> Self {
        PrefetchedTenantReplies {
            replies: VecDeque::new(),
            rule,
            page,
        }
    }

    pub fn is_empty(&self) -> bool {
        self.replies.is_empty()
    }

    /// True if the next reply belongs to `tenant`.
    pub fn begins_with(&self, tenant: &Tenant) -> bool {
        self.replies.front().is_some_and(|it| it.tenant == *tenant)
    }

    /// Takes the reply with the objects of `tenant` that follow the id `after`, if they were requested.
    pub fn take(
        &mut self,
        tenant: &Tenant,
        after: Option<ObjectId>,
    ) -> Option<PrefetchedTenantReply> {
        let is_next = |it: &&PrefetchedTenantReply| it.tenant == *tenant && it.after == after;
        self.replies.front().filter(is_next)?;
        self.replies.pop_front()
    }
}

impl CollectionSource {
    /// The rule for the groups of the next page, given the `counts` of tenants that were just activated; `None` if that
    /// page has no groups.
    pub(super) fn group_rule(&self, counts: &BTreeMap<Tenant, u64>) -> Option<GroupRule> {
        if !counts.is_empty() {
            return Some(GroupRule::Activated);
        }
        self.client.has_high_latency().then_some(GroupRule::Remote)
    }

    /// The number of tenants that a group may have now.
    fn max_tenants(&self, rule: GroupRule) -> usize {
        match rule {
            GroupRule::Activated => usize::MAX,
            GroupRule::Remote => self.client.group_size(1, TENANTS_AT_ONCE),
        }
    }

    /// Drops the replies that a finished page has not used.
    pub(super) fn drop_unused_replies(&self, early: PrefetchedTenantReplies) {
        if early.rule == Some(GroupRule::Remote) && !early.is_empty() {
            self.client.http.shared.group_pause.note_dropped_reply();
        }
    }

    /// The number of objects to request from `tenant` in a group; `None` if its size is unknown.
    fn objects_to_request(
        &self,
        rule: GroupRule,
        tenant: &Tenant,
        counts: &BTreeMap<Tenant, u64>,
    ) -> Option<u32> {
        let size = match rule {
            GroupRule::Activated => None,
            GroupRule::Remote => self.sizes.get(tenant).copied(),
        };
        rule.objects_to_request(self.recent_count_of(tenant, counts).or(size)?)
    }

    /// True if a page from a remote server that has this many `objects` ends before `tenant`, which does not fit.
    pub(super) fn ends_page_before(
        &self,
        tenant: &Tenant,
        early: &PrefetchedTenantReplies,
        objects: u32,
    ) -> bool {
        if early.rule != Some(GroupRule::Remote) {
            return false;
        }
        let room = early.page.objects.saturating_sub(objects);
        match early.replies.front() {
            // An earlier tenant of the group has outgrown its count, and has taken the room.
            Some(reply) => reply.limit > room,
            None if self.max_tenants(GroupRule::Remote) < 2 => false,
            // A small tenant joins the first group of the next page, because two parts would wait alone.
            None => self
                .objects_to_request(GroupRule::Remote, tenant, &BTreeMap::new())
                .is_some_and(|limit| limit > room && limit <= early.page.objects / 2),
        }
    }

    /// Requests the first of `tenants` together, as far as their sizes are known, they end before `until` and fit into
    /// `room` objects, and puts the replies into the empty `early`. Requests nothing unless there are several.
    pub(super) async fn prefetch_small_tenants(
        &self,
        early: &mut PrefetchedTenantReplies,
        tenants: &[Tenant],
        counts: &BTreeMap<Tenant, u64>,
        until: Option<&Key>,
        mut room: u32,
    ) {
        let Some(rule) = early.rule else {
            return;
        };
        let mut small = Vec::new();
        for tenant in tenants.iter().take(self.max_tenants(rule)) {
            let limit = self.objects_to_request(rule, tenant, counts);
            let is_cut = until.is_some_and(|it| it.tenant == *tenant && it.id != ObjectId::MAX);
            let Some(limit) = limit.filter(|it| *it <= room && !is_cut) else {
                break;
            };
            room -= limit;
            small.push((tenant, limit));
        }
        if small.len() < 2 {
            return;
        }

        let page = early.page;
        let reads = small.into_iter().map(|(tenant, limit)| {
            self.prefetch_small_tenant(tenant, limit, rule.max_reply_bytes(limit, page), counts)
        });
        let pause = &self.client.http.shared.group_pause;
        let _group = (rule == GroupRule::Remote).then(|| pause.open_group());
        let replies = run_tenant_requests_concurrently(reads).await;

        let mut has_later_arrived = false;
        for reply in replies.into_iter().flatten().rev() {
            if rule == GroupRule::Remote && reply.is_worth_replacing(has_later_arrived) {
                pause.note_dropped_reply();
                continue;
            }
            has_later_arrived |= reply.page.is_ok();
            early.replies.push_front(reply);
        }
    }

    /// Requests the first `limit` objects of a tenant. If they are fewer and their count does not prove the end of the
    /// tenant, also requests the page that does.
    async fn prefetch_small_tenant(
        &self,
        tenant: &Tenant,
        limit: u32,
        max_bytes: usize,
        counts: &BTreeMap<Tenant, u64>,
    ) -> Vec<PrefetchedTenantReply> {
        let first = self.prefetch_tenant(tenant, None, limit, max_bytes).await;
        let is_open = |page: &&ReadPage| {
            page.returned_count() < limit as usize
                && !self.page_holds_whole_tenant(tenant, limit, page.returned_count(), counts)
        };
        let open = first.page.as_ref().ok().filter(is_open);
        let Some(last) = open.and_then(ReadPage::last_returned).map(|it| it.id) else {
            return vec![first];
        };
        let second = self.prefetch_tenant(tenant, Some(last), 1, max_bytes).await;
        vec![first, second]
    }

    async fn prefetch_tenant(
        &self,
        tenant: &Tenant,
        after: Option<ObjectId>,
        limit: u32,
        max_bytes: usize,
    ) -> PrefetchedTenantReply {
        let purpose = ListingPurpose::Group { max_bytes };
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

#[cfg(test)]
mod tests;
