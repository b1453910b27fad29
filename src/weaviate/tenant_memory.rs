//! The states of tenants, and what a client remembers about the lists of them. The calls are in `api::tenant_lists`.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use crate::model::CollectionName;
use crate::sync::Mutex;

/// The activity status of a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, serde::Serialize, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub enum TenantStatus {
    /// The tenant can be read and written.
    #[serde(alias = "ACTIVE")]
    Hot,
    /// The tenant is on disk only; reads, writes and counts are refused.
    #[serde(alias = "INACTIVE")]
    Cold,
    /// Offloaded to cloud storage.
    #[serde(alias = "OFFLOADED")]
    Frozen,
    /// The tenant is being moved to cloud storage.
    #[serde(alias = "OFFLOADING")]
    Freezing,
    /// The tenant is being loaded from cloud storage.
    #[serde(alias = "ONLOADING")]
    Unfreezing,
}

/// A tenant with its status.
#[derive(Clone, Debug, PartialEq, Eq, Hash, serde::Serialize, Deserialize)]
pub struct TenantState {
    /// The name of the tenant.
    pub name: String,
    /// The activity status. Servers before 1.21 do not report it: there, every tenant is active.
    #[serde(rename = "activityStatus", default = "hot")]
    pub status: TenantStatus,
}

fn hot() -> TenantStatus {
    TenantStatus::Hot
}

/// What a client remembers about the lists of tenants, by the names of their collections.
#[derive(Default)]
pub(in crate::weaviate) struct TenantListCache(Mutex<BTreeMap<CollectionName, CachedTenantList>>);

/// What a client remembers about the tenants of one collection.
#[derive(Default)]
struct CachedTenantList {
    /// The number of tenants in the last list that the server has sent; `None` if it has sent none.
    length: Option<usize>,
    /// The tenants that were active in the last list that the server has sent.
    active: BTreeSet<String>,
    /// The number of active shards when the nodes last showed all of them.
    shards: usize,
    /// True if a node has shown all shards although it was asked for one.
    ignores_shard_names: bool,
    focus: Option<TrackedTenants>,
}

/// The tenants of a collection that a job works on, and the last known states of all its tenants.
#[derive(Default)]
struct TrackedTenants {
    tenants: BTreeSet<String>,
    /// The states of all tenants, sorted by name; empty until the server has sent the list.
    states: Vec<TenantState>,
}

impl TenantListCache {
    /// Adds these tenants to those that the job works on. Starts tracking the collection's tenants if they are not
    /// tracked yet; see [`TrackedTenants`].
    pub fn track_tenants(&self, name: &CollectionName, tenants: impl Iterator<Item = String>) {
        let mut lists = self.0.lock();
        let list = lists.entry(name.clone()).or_default();
        list.focus.get_or_insert_default().tenants.extend(tenants);
    }

    /// Adds tenants that the client creates, deletes or changes to the [`TrackedTenants`], if the collection has any.
    pub fn extend_tracked_tenants<'t>(
        &self,
        name: &CollectionName,
        tenants: impl Iterator<Item = &'t String>,
    ) {
        if let Some(focus) = self.0.lock().get_mut(name).and_then(|it| it.focus.as_mut()) {
            focus.tenants.extend(tenants.cloned());
        }
    }

    /// The tenants that the job works on, and those that were last seen active. `None` if the collection's tenants are
    /// not tracked, or were not listed yet.
    pub fn tracked_and_active_tenants(&self, name: &CollectionName) -> Option<BTreeSet<String>> {
        let lists = self.0.lock();
        let focus = lists.get(name)?.focus.as_ref()?;
        let active = (focus.states.iter()).filter(|it| it.status == TenantStatus::Hot);
        let watched = active.map(|it| &it.name).chain(&focus.tenants);
        (!focus.states.is_empty()).then(|| watched.cloned().collect())
    }

    /// Replaces the remembered states of the tenants that were `asked` for by the server's `answer`. Returns the
    /// states of all tenants.
    pub fn update(
        &self,
        name: &CollectionName,
        asked: &BTreeSet<String>,
        answer: Vec<TenantState>,
    ) -> Vec<TenantState> {
        let mut lists = self.0.lock();
        let list = lists.entry(name.clone()).or_default();
        let states = &mut list.focus.get_or_insert_default().states;
        states.retain(|it| !asked.contains(&it.name));
        states.extend(answer);
        states.sort_by(|one, two| one.name.cmp(&two.name));
        states.clone()
    }

    pub fn remember(&self, name: &CollectionName, states: &[TenantState]) {
        let mut lists = self.0.lock();
        let list = lists.entry(name.clone()).or_default();
        let active = states.iter().filter(|it| it.status == TenantStatus::Hot);
        list.length = Some(states.len());
        list.active = active.map(|it| it.name.clone()).collect();
        if let Some(focus) = &mut list.focus {
            focus.states = states.to_vec();
        }
    }

    pub fn tenant_count(&self, name: &CollectionName) -> usize {
        self.0
            .lock()
            .get(name)
            .and_then(|it| it.length)
            .unwrap_or(0)
    }

    /// True if the server has sent the list of the collection's tenants, so that its length is known.
    pub fn was_listed(&self, name: &CollectionName) -> bool {
        self.0
            .lock()
            .get(name)
            .is_some_and(|it| it.length.is_some())
    }

    /// The tenants that were active in the last list that the server has sent.
    pub fn last_active(&self, name: &CollectionName) -> BTreeSet<String> {
        let lists = self.0.lock();
        lists
            .get(name)
            .map(|it| it.active.clone())
            .unwrap_or_default()
    }

    /// Remembers how many active shards the nodes have shown for a collection.
    pub fn remember_shard_count(&self, name: &CollectionName, count: usize) {
        self.0.lock().entry(name.clone()).or_default().shards = count;
    }

    /// Remembers that a node has shown all shards of a collection although it was asked for one.
    pub fn note_shard_filter_ignored(&self, name: &CollectionName) {
        let mut lists = self.0.lock();
        lists.entry(name.clone()).or_default().ignores_shard_names = true;
    }

    /// The number of shards that a request for one shard by its name saves the nodes from listing; 0 if they ignore the
    /// name.
    pub fn shards_avoided_by_filter(&self, name: &CollectionName) -> usize {
        let lists = self.0.lock();
        let list = lists.get(name).filter(|it| !it.ignores_shard_names);
        list.map_or(0, |it| it.shards)
    }
}
