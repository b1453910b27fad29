//! Gets the states of tenants without listing all of them again and again.
//!
//! The list of a collection's tenants has no pages, and is 7 MB long at 100,000 tenants. So a client remembers how long
//! each list was, and asks for a few tenants of a long one by their names. A job that works on a few tenants can also
//! *focus* the client on them: the client then reads a long list once, and afterwards asks only for those tenants and
//! the active ones.
//!
//! The nodes show only the shards of active tenants. If those are many, the shards of a few are asked for by name, too.
//!
//! Only this module decides whether tenants and their shards are listed or asked for by name.

use std::collections::BTreeSet;

use crate::error::Result;
use crate::model::{CollectionName, Tenant};
use crate::weaviate::api::calls::TenantState;
use crate::weaviate::api::tenants::TenantCalls;

/// The longest list of tenants that counts as short. A list of at most this many tenants costs the server less than a
/// page of objects.
const MAX_SHORT_TENANT_LIST_LENGTH: usize = 500;
/// Over REST, the request for one tenant costs about as much as this many entries of the list.
const REQUEST_COST_IN_TENANTS: usize = 50;
/// A request for the state of one shard costs about as much as this many shards in the list of all.
const REQUEST_COST_IN_SHARDS: usize = 10;
/// For each request about shards, even for one by its name, a node walks all tenants (1.39). This many of them cost
/// about as much as one shard in the reply.
const SHARD_COST_IN_SCANNED_TENANTS: usize = 200;
/// Up to this number of tenants are asked for by their names while the length of the list is unknown.
const MAX_TENANTS_FETCHED_BY_NAME: usize = 20;

impl TenantCalls<'_> {
    /// Declares that the job works only on these tenants of a collection. If the collection has many others,
    /// [`TenantCalls::list`] then shows its inactive ones as they were when it was first listed.
    pub(crate) fn focus_on(self, name: &CollectionName, tenants: &BTreeSet<Tenant>) {
        let names = tenants.iter().map(Tenant::to_string);
        self.client.tenant_lists.track_tenants(name, names);
    }

    /// The tenants of a collection that the key may see, sorted by name.
    pub async fn list(self, name: &CollectionName) -> Result<Vec<TenantState>> {
        match self.client.tenant_lists.tracked_and_active_tenants(name) {
            Some(watched) if self.is_tenant_lookup_by_name_cheaper(name, watched.len()) => {
                let names = Vec::from_iter(watched.iter().cloned());
                let answer = Box::pin(self.states_of(name, &names)).await?;
                Ok(self.client.tenant_lists.update(name, &watched, answer))
            }
            _ => self.list_all(name).await,
        }
    }

    /// Like [`TenantCalls::list`], but the server lists every tenant now, even if the client has a focus.
    pub(crate) async fn list_all(self, name: &CollectionName) -> Result<Vec<TenantState>> {
        self.client.http.shared.abandoned.wait().await;
        let reply = self.client.get(&format!("schema/{name}/tenants")).await?;
        let mut tenants: Vec<TenantState> = self.client.parse("list tenants", &reply)?;
        tenants.sort_by(|one, two| one.name.cmp(&two.name));
        self.client.tenant_lists.remember(name, &tenants);
        Ok(tenants)
    }

    /// The states of those of these tenants that exist and that the key may see, sorted by name. They are asked for by
    /// their names or taken from the list of all tenants, whichever costs less.
    pub(crate) async fn fetch_selected_states(
        self,
        name: &CollectionName,
        tenants: &BTreeSet<String>,
    ) -> Result<Vec<TenantState>> {
        let may_be_long = !self.client.tenant_lists.was_listed(name)
            && tenants.len() <= MAX_TENANTS_FETCHED_BY_NAME;
        if tenants.is_empty()
            || may_be_long
            || self.is_tenant_lookup_by_name_cheaper(name, tenants.len())
        {
            let names = Vec::from_iter(tenants.iter().cloned());
            return self.states_of(name, &names).await;
        }
        let mut all = self.list_all(name).await?;
        all.retain(|it| tenants.contains(&it.name));
        Ok(all)
    }

    /// The states of the tenants that may be active, sorted by name. `shown` are those whose shards the nodes have just
    /// shown. A node that is down shows none, so the active tenants of the last list are asked for, too.
    pub(crate) async fn states_of_possibly_active(
        self,
        name: &CollectionName,
        shown: BTreeSet<String>,
    ) -> Result<Vec<TenantState>> {
        let mut names = self.client.tenant_lists.last_active(name);
        names.extend(shown);
        if self.is_tenant_lookup_by_name_cheaper(name, names.len()) {
            return self.states_of(name, &Vec::from_iter(names)).await;
        }
        self.list_all(name).await
    }

    /// True if it costs less to ask the nodes for the shards of `count` tenants one by one than for all shards.
    pub(in crate::weaviate) fn is_request_per_shard_cheaper(
        self,
        name: &CollectionName,
        count: usize,
    ) -> bool {
        let lists = &self.client.tenant_lists;
        are_single_shard_requests_cheaper(
            count,
            lists.shards_avoided_by_filter(name),
            lists.tenant_count(name),
        )
    }

    /// True if the collection's list of tenants was long.
    pub(crate) fn are_many(self, name: &CollectionName) -> bool {
        self.client.tenant_lists.tenant_count(name) > MAX_SHORT_TENANT_LIST_LENGTH
    }

    /// True if the collection's list of tenants was so long that one request for each of `count` tenants costs less.
    pub(in crate::weaviate) fn is_request_per_tenant_cheaper(
        self,
        name: &CollectionName,
        count: usize,
    ) -> bool {
        self.client.tenant_lists.tenant_count(name)
            > MAX_SHORT_TENANT_LIST_LENGTH.max(count.saturating_mul(REQUEST_COST_IN_TENANTS))
    }

    /// True if it costs less to ask for the states of `count` tenants by their names than to list all.
    fn is_tenant_lookup_by_name_cheaper(self, name: &CollectionName, count: usize) -> bool {
        // One call over gRPC takes any number of names.
        let is_few = self.client.tenant_lists.tenant_count(name)
            > MAX_SHORT_TENANT_LIST_LENGTH.max(count.saturating_mul(2));
        self.client.has_grpc() && is_few || self.is_request_per_tenant_cheaper(name, count)
    }
}

/// True if one request for each of `wanted` shards costs less than one for all `active` shards, in a collection with
/// this many `tenants`.
fn are_single_shard_requests_cheaper(wanted: usize, active: usize, tenants: usize) -> bool {
    let walk = tenants / SHARD_COST_IN_SCANNED_TENANTS;
    active > MAX_SHORT_TENANT_LIST_LENGTH
        && wanted.saturating_mul(REQUEST_COST_IN_SHARDS + walk) < active + walk
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn shards_are_asked_for_by_name_only_among_many_active_ones() {
        assert!(are_single_shard_requests_cheaper(8, 600, 1_000));
        assert!(are_single_shard_requests_cheaper(64, 5_000, 10_000));
        assert!(are_single_shard_requests_cheaper(8, 5_000, 100_000));
        assert!(!are_single_shard_requests_cheaper(1, 500, 1_000));
        assert!(!are_single_shard_requests_cheaper(64, 66, 100_000));
        assert!(!are_single_shard_requests_cheaper(64, 5_000, 100_000));
    }
}
