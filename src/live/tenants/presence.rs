//! Tracks which tenants applications delete, deactivate or activate while a job reads their collection.
//!
//! After a refused request, the server is asked for the states of the tenants; the text of the refusal decides nothing.
//! A tenant counts as deleted only if the server says so when asked for it by name. A tenant that could not be read
//! stays absent for the rest of the attempt, so that all passes over the collection agree.
//!
//! An *obstacle* is the reason why a job cannot read a tenant.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::error::{Error, Reaction, Result};
use crate::live::handle::CollectionHandle;
use crate::live::tenants::window_size::WindowSize;
use crate::model::{CollectionName, Tenant};
use crate::sync::Mutex;
use crate::weaviate::{Client, Collection, TenantState, TenantStatus};

/// How often a refused request is repeated although no tenant is seen to have changed. A tenant may have been inactive
/// for a moment, and a node learns of an activation later than the cluster's leader.
const MAX_REPEATS_AFTER_REFUSAL: u32 = 4;
/// The delay before a refused request is repeated, which is multiplied by the square of the number of repeats so far.
const REPEAT_DELAY: Duration = Duration::from_millis(40);

/// The number of tenants whose objects are counted together. If one tenant of such a group changes its state meanwhile,
/// the whole group is counted again.
const TENANTS_COUNTED_AT_ONCE: usize = 900;

/// Returns those of `tenants` that the server says are deleted. Fails if their whole collection is deleted, or if the
/// API key may not see one of the tenants. Does not retry.
pub(crate) async fn find_deleted_tenants(
    client: &Client,
    name: &CollectionName,
    tenants: &[Tenant],
) -> Result<BTreeSet<Tenant>> {
    let names = Vec::from_iter(tenants.iter().filter_map(Tenant::name).map(str::to_owned));
    let mut missing = BTreeSet::from_iter(names.iter().map(|it| Tenant::named(it)));
    for state in client.tenants().states_of(name, &names).await? {
        missing.remove(&Tenant::named(&state.name));
    }
    if missing.is_empty() || matches!(client.collection(name).await?, Collection::Found(_)) {
        return Ok(missing);
    }
    let message = format!("collection `{name}` no longer exists");
    Err(Error::new(client.role().refused(), message))
}

/// Passes on the `outcome` of a request about one tenant, but returns `None` if the request has failed because the
/// tenant is deleted.
pub(crate) async fn none_if_tenant_deleted<T>(
    live: &CollectionHandle,
    tenant: &Tenant,
    outcome: Result<T>,
) -> Result<Option<T>> {
    let error = match outcome {
        Err(error)
            if error.kind() == live.client.role().refused()
                || error.reaction() == Reaction::Suspect =>
        {
            error
        }
        outcome => return outcome.map(Some),
    };
    let found = Box::pin(find_deleted_tenants(
        &live.client,
        &live.name,
        std::slice::from_ref(tenant),
    ))
    .await;
    if found.is_ok_and(|it| !it.is_empty()) {
        Ok(None)
    } else {
        Err(error)
    }
}

/// Asks the server for the states of `tenants`, and returns those that have this status now.
pub(crate) async fn fetch_tenants_with_status(
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
    status: TenantStatus,
) -> Result<Vec<String>> {
    let states = client.tenants().states_of(name, tenants).await?.into_iter();
    Ok(states
        .filter(|it| it.status == status)
        .map(|it| it.name)
        .collect())
}

/// Lists the tenants of a collection. The list is empty if the collection is not multi-tenant, does not exist, or is
/// hidden from the API key.
pub(crate) async fn fetch_visible_tenants(
    client: &Client,
    name: &CollectionName,
) -> Result<Vec<TenantState>> {
    let listed = match client.collection(name).await {
        Ok(Collection::Found(found)) if found.has_tenants()? => client.tenants().list(name).await,
        other => other.map(|_| Vec::new()),
    };
    match listed {
        Err(error) if error.reaction() == Reaction::Forbidden => Ok(Vec::new()),
        listed => listed,
    }
}

/// The reason why a job cannot read a tenant in its present state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TenantObstacle {
    /// The tenant was last seen inactive, and the job may activate it.
    Inactive,
    /// The tenant has this status, in which it cannot be read, and the job may not activate it.
    Unreadable(TenantStatus),
    /// The tenant has been deleted.
    Deleted,
}

/// Tracks whether each tenant that a job reads was last seen active, inactive or deleted. All lanes and stages of the
/// job share one such value.
pub(crate) struct TenantStateTracker {
    pub live: CollectionHandle,
    /// True if the job may activate a tenant that it finds deactivated.
    pub may_activate: bool,
    known: Mutex<KnownTenants>,
}

/// The states of a job's tenants as they were last seen, which [`TenantStateTracker`] keeps behind a lock.
struct KnownTenants {
    /// The tenants whose states are tracked. Empty for a collection without tenants.
    tenants: BTreeSet<Tenant>,
    /// The tenants that cannot be read in their present state, each with the reason.
    obstacles: BTreeMap<Tenant, TenantObstacle>,
    /// How many changes of a tenant's state have been seen.
    changes: u64,
    /// The rule for how many inactive tenants may be activated together; `None` until the rule is first needed.
    window_size: Option<WindowSize>,
}

impl TenantStateTracker {
    /// Starts to track `tenants`. All of them count as active, except those in `inactive`, which the job may activate.
    pub fn new(
        live: &CollectionHandle,
        tenants: &[Tenant],
        inactive: &BTreeSet<Tenant>,
        may_activate: bool,
    ) -> Arc<Self> {
        let known = KnownTenants {
            tenants: BTreeSet::new(),
            obstacles: inactive
                .iter()
                .map(|it| (it.clone(), TenantObstacle::Inactive))
                .collect(),
            changes: 0,
            window_size: None,
        };
        let presence = TenantStateTracker {
            live: live.clone(),
            may_activate,
            known: Mutex::new(known),
        };
        presence.track_tenants(tenants);
        Arc::new(presence)
    }

    /// Starts to track more tenants, which count as active.
    pub fn track_tenants(&self, tenants: &[Tenant]) {
        let named = tenants.iter().filter(|it| it.name().is_some());
        self.known.lock().tenants.extend(named.cloned());
    }

    /// Stops tracking these tenants, because the job does not read them.
    pub fn forget_tenants(&self, tenants: &BTreeSet<Tenant>) {
        let mut known = self.known.lock();
        known.tenants.retain(|it| !tenants.contains(it));
        known.obstacles.retain(|it, _| !tenants.contains(it));
    }

    /// All tracked tenants, whatever their states, sorted.
    pub fn tenants(&self) -> Vec<Tenant> {
        self.known.lock().tenants.iter().cloned().collect()
    }

    /// How many changes of a tenant's state have been seen so far.
    pub fn state_change_count(&self) -> u64 {
        self.known.lock().changes
    }

    /// The reason why a tenant cannot be read in its present state; `None` if it was last seen active.
    pub fn obstacle_to_reading_tenant(&self, tenant: &Tenant) -> Option<TenantObstacle> {
        self.known.lock().obstacles.get(tenant).copied()
    }

    /// The first tenant at or after `from` that has an obstacle for which `matters` returns true. `matters` runs under
    /// the lock of this tracker, so it must not call the tracker's methods.
    pub fn next_tenant_with_obstacle(
        &self,
        from: &Tenant,
        matters: impl Fn(&Tenant, TenantObstacle) -> bool,
    ) -> Option<Tenant> {
        let known = self.known.lock();
        let found = known
            .obstacles
            .range(from.clone()..)
            .find(|(tenant, it)| matters(tenant, **it));
        found.map(|(tenant, _)| tenant.clone())
    }

    /// True unless the tenant was last seen inactive, unreadable or deleted. Sends no request.
    pub fn is_active(&self, tenant: &Tenant) -> bool {
        self.obstacle_to_reading_tenant(tenant).is_none()
    }

    pub fn is_deleted(&self, tenant: &Tenant) -> bool {
        self.obstacle_to_reading_tenant(tenant) == Some(TenantObstacle::Deleted)
    }

    /// True if the job cannot read the tenant at all, because it is deleted, or is not active and may not be activated.
    pub fn is_deleted_or_unreadable(&self, tenant: &Tenant) -> bool {
        self.obstacle_to_reading_tenant(tenant)
            .is_some_and(|it| it != TenantObstacle::Inactive)
    }

    /// Calls `visit` with the rule for how many tenants may be activated together, and returns its result. All passes
    /// of the job share that rule, so a later pass knows which tenants an earlier pass has found to be small.
    pub(super) fn with_locked_window_size<T>(&self, visit: impl FnOnce(&mut WindowSize) -> T) -> T {
        let KnownTenants {
            obstacles,
            window_size,
            ..
        } = &mut *self.known.lock();
        visit(window_size.get_or_insert_with(|| {
            let inactive = obstacles
                .values()
                .filter(|it| **it == TenantObstacle::Inactive);
            WindowSize::from_inactive_tenant_count(inactive.count())
        }))
    }

    /// True if at least one tenant is inactive, so that the job must activate it to read it.
    pub fn has_tenants_to_activate(&self) -> bool {
        self.known
            .lock()
            .obstacles
            .values()
            .any(|it| *it == TenantObstacle::Inactive)
    }

    /// Asks the server which tracked tenants were deactivated or deleted, and remembers that. Returns the tenants that
    /// the server shows as active, except those that were earlier found deleted or unreadable.
    pub async fn refresh_deactivations_and_deletions(&self) -> Result<Vec<Tenant>> {
        let CollectionHandle { client, name, .. } = &self.live;
        let mut unlisted = self.tenants();
        if unlisted.is_empty() {
            return Ok(Vec::new());
        }
        let names = BTreeSet::from_iter(unlisted.iter().map(Tenant::to_string));
        let listed = client
            .tenants()
            .fetch_selected_states(name, &names)
            .await?
            .into_iter();
        let listed = BTreeMap::from_iter(listed.map(|it| (Tenant::named(&it.name), it.status)));
        unlisted.retain(|it| !listed.contains_key(it) && !self.is_deleted(it));
        for tenant in find_deleted_tenants(client, name, &unlisted).await? {
            self.set_read_obstacle(&tenant, Some(TenantObstacle::Deleted));
        }
        let mut active = Vec::new();
        for (tenant, status) in listed
            .into_iter()
            .filter(|(tenant, _)| !self.is_deleted_or_unreadable(tenant))
        {
            match status {
                TenantStatus::Hot => active.push(tenant),
                TenantStatus::Cold if self.may_activate => {
                    self.set_read_obstacle(&tenant, Some(TenantObstacle::Inactive))
                }
                status => self.set_read_obstacle(&tenant, Some(TenantObstacle::Unreadable(status))),
            }
        }
        Ok(active)
    }

    /// Asks the server which tenants were deactivated, deleted or activated, and remembers that. Call this between two
    /// passes. The tenants in `own`, which the job itself has activated, do not count as activated.
    pub async fn refresh_states_including_activations(&self, own: &[String]) -> Result<()> {
        for tenant in self.refresh_deactivations_and_deletions().await? {
            if own.iter().all(|it| it != tenant.as_str()) {
                self.set_read_obstacle(&tenant, None);
            }
        }
        Ok(())
    }

    /// Remembers why a tracked tenant cannot be read, or with `None` that it can. Counts a change of its state if that
    /// differs from what was known.
    fn set_read_obstacle(&self, tenant: &Tenant, obstacle: Option<TenantObstacle>) {
        let mut known = self.known.lock();
        if known.tenants.contains(tenant) {
            let before = match obstacle {
                Some(obstacle) => known.obstacles.insert(tenant.clone(), obstacle),
                None => known.obstacles.remove(tenant),
            };
            known.changes += u64::from(before != obstacle);
        }
    }

    /// True if the collection has `autoTenantActivation`. A request for an inactive tenant then activates it for good,
    /// so the job must check the states of the tenants before it reads.
    pub fn has_auto_tenant_activation(&self) -> bool {
        let flag = "/multiTenancyConfig/autoTenantActivation";
        self.live
            .definition
            .value()
            .is_ok_and(|it| it.pointer(flag).is_some_and(|on| *on == true))
    }

    /// Runs a request, and repeats it for as long as deleted or deactivated tenants may be the reason why it fails. The
    /// states of the tenants are refreshed before each repeat.
    pub async fn retry_if_tenants_changed<T, F: Future<Output = Result<T>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T> {
        let mut repeats = 0;
        loop {
            let changes = self.state_change_count();
            let error = match request().await {
                Err(error) if !self.known.lock().tenants.is_empty() => error,
                done => return done,
            };
            let is_refused = self.is_permanent_refusal(&error);
            if !is_refused && error.reaction() != Reaction::Suspect {
                return Err(error);
            }
            match Box::pin(self.refresh_deactivations_and_deletions()).await {
                Err(other) if !self.is_permanent_refusal(&other) => return Err(other),
                Ok(_) if self.state_change_count() != changes => {}
                Ok(_) if is_refused && repeats < MAX_REPEATS_AFTER_REFUSAL => {
                    tokio::time::sleep(REPEAT_DELAY * repeats * repeats).await;
                    repeats += 1;
                }
                _ => return Err(error),
            }
        }
    }

    /// True if the error is a permanent refusal by the server, such as a request for a deleted or inactive tenant gets.
    pub fn is_permanent_refusal(&self, error: &Error) -> bool {
        error.kind() == self.live.client.role().refused() && error.reaction() == Reaction::Permanent
    }

    /// Counts the objects in each of `tenants` that is active. The result leaves out all other tenants.
    pub async fn active_tenant_object_counts(
        &self,
        tenants: &[Tenant],
    ) -> Result<Vec<(Tenant, u64)>> {
        let mut counts = Vec::new();
        if self.has_auto_tenant_activation() {
            self.refresh_deactivations_and_deletions().await?;
        }
        for some in tenants.chunks(TENANTS_COUNTED_AT_ONCE) {
            counts.extend(
                self.retry_if_tenants_changed(|| self.count_objects_without_retry(some))
                    .await?,
            );
        }
        Ok(counts)
    }

    /// The number of objects in each of `tenants`, in their order, with `None` for a tenant that is not active.
    pub async fn object_counts_if_active(&self, tenants: &[Tenant]) -> Result<Vec<Option<u64>>> {
        let counts = BTreeMap::from_iter(self.active_tenant_object_counts(tenants).await?);
        Ok(tenants.iter().map(|it| counts.get(it).copied()).collect())
    }

    /// Counts the objects in those of `tenants` that were last seen active, without a repeat after a refusal.
    async fn count_objects_without_retry(&self, tenants: &[Tenant]) -> Result<Vec<(Tenant, u64)>> {
        let active = Vec::from_iter(tenants.iter().filter(|it| self.is_active(it)).cloned());
        let counts = self
            .live
            .client
            .counts()
            .of_tenants(&self.live.name, &active)
            .await?;
        Ok(active.into_iter().zip(counts).collect())
    }
}
