//! What applications have done to the tenants of a collection while a job reads it.
//!
//! After a refused request, the server is asked for the states of the tenants; the text of the refusal decides nothing.
//! A tenant counts as deleted only if the server says so for its name. One that could not be read stays absent for the
//! rest of the run, so that all passes over the collection agree.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use crate::commands::live::handle::Handle;
use crate::error::{Error, Reaction, Result};
use crate::model::{CollectionName, Tenant};
use crate::sync::Mutex;
use crate::weaviate::{Client, Collection, TenantState, TenantStatus};

/// How often a refused request is repeated although no tenant is seen to have changed. One may have been inactive for a
/// moment, and a node learns of an activation later than the leader.
const REPEATS: u32 = 4;
const PAUSE: Duration = Duration::from_millis(40);

/// A change of one of these tenants makes all of them be counted again.
const COUNTED_AT_ONCE: usize = 900;

/// Those of these tenants that the server says are deleted, while their collection exists. A tenant that the key may not
/// see is an error. Does not retry.
pub(crate) async fn deleted(
    client: &Client,
    name: &CollectionName,
    tenants: &[Tenant],
) -> Result<BTreeSet<Tenant>> {
    let names = Vec::from_iter(tenants.iter().filter_map(Tenant::name).map(str::to_owned));
    let mut missing = BTreeSet::from_iter(names.iter().map(|it| Tenant::named(it)));
    for state in client.states_of(name, &names).await? {
        missing.remove(&Tenant::named(&state.name));
    }
    if missing.is_empty() || matches!(client.collection(name).await?, Collection::Found(_)) {
        return Ok(missing);
    }
    let message = format!("collection `{name}` no longer exists");
    Err(Error::new(client.role().refused(), message))
}

/// The outcome of a request about one tenant; `None` if it has failed because the tenant is deleted.
pub(crate) async fn unless_deleted<T>(
    live: &Handle,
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
    let found = Box::pin(deleted(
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

/// Those of these tenants that have this status now.
pub(crate) async fn with_status(
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
    status: TenantStatus,
) -> Result<Vec<String>> {
    let states = client.states_of(name, tenants).await?.into_iter();
    Ok(states
        .filter(|it| it.status == status)
        .map(|it| it.name)
        .collect())
}

/// The tenants of a collection. There are none if it has no tenants, does not exist, or is hidden from the key.
pub(crate) async fn visible_tenants(
    client: &Client,
    name: &CollectionName,
) -> Result<Vec<TenantState>> {
    let listed = match client.collection(name).await {
        Ok(Collection::Found(found)) if found.has_tenants()? => client.tenants(name).await,
        other => other.map(|_| Vec::new()),
    };
    match listed {
        Err(error) if error.reaction() == Reaction::Forbidden => Ok(Vec::new()),
        listed => listed,
    }
}

/// Why a tenant cannot be read as it is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// It was seen inactive, and the job may activate it.
    Inactive,
    /// It has this status, and the job may not change that.
    Unreadable(TenantStatus),
    Deleted,
}

/// The tenants that a job reads, as they were last seen. All its lanes and stages share it.
pub(crate) struct Presence {
    pub live: Handle,
    pub may_activate: bool,
    known: Mutex<Known>,
}

struct Known {
    /// Empty for a collection without tenants.
    tenants: BTreeSet<Tenant>,
    obstacles: BTreeMap<Tenant, Obstacle>,
    changes: u64,
}

impl Presence {
    /// All `tenants` are active, except those that are `inactive`.
    pub fn new(
        live: &Handle,
        tenants: &[Tenant],
        inactive: &BTreeSet<Tenant>,
        may_activate: bool,
    ) -> Arc<Self> {
        let known = Known {
            tenants: BTreeSet::new(),
            obstacles: inactive
                .iter()
                .map(|it| (it.clone(), Obstacle::Inactive))
                .collect(),
            changes: 0,
        };
        let presence = Presence {
            live: live.clone(),
            may_activate,
            known: Mutex::new(known),
        };
        presence.include(tenants);
        Arc::new(presence)
    }

    /// Adds active tenants.
    pub fn include(&self, tenants: &[Tenant]) {
        let named = tenants.iter().filter(|it| it.name().is_some());
        self.known.lock().tenants.extend(named.cloned());
    }

    pub fn tenants(&self) -> Vec<Tenant> {
        self.known.lock().tenants.iter().cloned().collect()
    }

    /// The number of changes that were seen.
    pub fn changes(&self) -> u64 {
        self.known.lock().changes
    }

    pub fn obstacle(&self, tenant: &Tenant) -> Option<Obstacle> {
        self.known.lock().obstacles.get(tenant).copied()
    }

    /// The first tenant from this one on whose obstacle `matters`. That must not call this value.
    pub fn next_obstacle(
        &self,
        from: &Tenant,
        matters: impl Fn(&Tenant, Obstacle) -> bool,
    ) -> Option<Tenant> {
        let known = self.known.lock();
        let found = known
            .obstacles
            .range(from.clone()..)
            .find(|(tenant, it)| matters(tenant, **it));
        found.map(|(tenant, _)| tenant.clone())
    }

    pub fn is_active(&self, tenant: &Tenant) -> bool {
        self.obstacle(tenant).is_none()
    }

    pub fn is_deleted(&self, tenant: &Tenant) -> bool {
        self.obstacle(tenant) == Some(Obstacle::Deleted)
    }

    /// True if the job cannot read the tenant.
    pub fn is_absent(&self, tenant: &Tenant) -> bool {
        self.obstacle(tenant)
            .is_some_and(|it| it != Obstacle::Inactive)
    }

    pub fn activates_any(&self) -> bool {
        self.known
            .lock()
            .obstacles
            .values()
            .any(|it| *it == Obstacle::Inactive)
    }

    /// Learns which tenants were deactivated or deleted. Returns those that are active.
    pub async fn refresh(&self) -> Result<Vec<Tenant>> {
        let (Handle { client, name, .. }, mut unlisted) = (&self.live, self.tenants());
        if unlisted.is_empty() {
            return Ok(Vec::new());
        }
        let listed = client.tenants(name).await?.into_iter();
        let listed = BTreeMap::from_iter(listed.map(|it| (Tenant::named(&it.name), it.status)));
        unlisted.retain(|it| !listed.contains_key(it) && !self.is_deleted(it));
        for tenant in deleted(client, name, &unlisted).await? {
            self.set(&tenant, Some(Obstacle::Deleted));
        }
        let mut active = Vec::new();
        for (tenant, status) in listed.into_iter().filter(|it| !self.is_absent(&it.0)) {
            match status {
                TenantStatus::Hot => active.push(tenant),
                TenantStatus::Cold if self.may_activate => {
                    self.set(&tenant, Some(Obstacle::Inactive))
                }
                status => self.set(&tenant, Some(Obstacle::Unreadable(status))),
            }
        }
        Ok(active)
    }

    /// Between two passes: also learns which tenants were activated, except for the job's `own`.
    pub async fn refresh_all(&self, own: &[String]) -> Result<()> {
        for tenant in self.refresh().await? {
            if own.iter().all(|it| it != tenant.as_str()) {
                self.set(&tenant, None);
            }
        }
        Ok(())
    }

    fn set(&self, tenant: &Tenant, obstacle: Option<Obstacle>) {
        let mut known = self.known.lock();
        if known.tenants.contains(tenant) {
            let before = match obstacle {
                Some(obstacle) => known.obstacles.insert(tenant.clone(), obstacle),
                None => known.obstacles.remove(tenant),
            };
            known.changes += u64::from(before != obstacle);
        }
    }

    /// True if a request for an inactive tenant activates it for good, so that the job must look before it reads.
    pub fn is_activated_by_reads(&self) -> bool {
        let flag = "/multiTenancyConfig/autoTenantActivation";
        self.live
            .definition
            .value()
            .is_ok_and(|it| it.pointer(flag).is_some_and(|on| *on == true))
    }

    /// Repeats a request for as long as changes of tenants may be why it fails.
    pub async fn despite_changes<T, F: Future<Output = Result<T>>>(
        &self,
        request: impl Fn() -> F,
    ) -> Result<T> {
        let mut repeats = 0;
        loop {
            let changes = self.changes();
            let error = match request().await {
                Err(error) if !self.known.lock().tenants.is_empty() => error,
                done => return done,
            };
            let is_refused = self.is_refusal(&error);
            if !is_refused && error.reaction() != Reaction::Suspect {
                return Err(error);
            }
            match Box::pin(self.refresh()).await {
                Err(other) if !self.is_refusal(&other) => return Err(other),
                Ok(_) if self.changes() != changes => {}
                Ok(_) if is_refused && repeats < REPEATS => {
                    tokio::time::sleep(PAUSE * repeats * repeats).await;
                    repeats += 1;
                }
                _ => return Err(error),
            }
        }
    }

    pub fn is_refusal(&self, error: &Error) -> bool {
        error.kind() == self.live.client.role().refused() && error.reaction() == Reaction::Permanent
    }

    /// The number of objects in each of these tenants that is active.
    pub async fn counted(&self, tenants: &[Tenant]) -> Result<Vec<(Tenant, u64)>> {
        let mut counts = Vec::new();
        if self.is_activated_by_reads() {
            self.refresh().await?;
        }
        for some in tenants.chunks(COUNTED_AT_ONCE) {
            counts.extend(self.despite_changes(|| self.count_active(some)).await?);
        }
        Ok(counts)
    }

    /// Like [`Presence::counted`], with `None` for each of the others.
    pub async fn counts(&self, tenants: &[Tenant]) -> Result<Vec<Option<u64>>> {
        let counts = BTreeMap::from_iter(self.counted(tenants).await?);
        Ok(tenants.iter().map(|it| counts.get(it).copied()).collect())
    }

    async fn count_active(&self, tenants: &[Tenant]) -> Result<Vec<(Tenant, u64)>> {
        let active = Vec::from_iter(tenants.iter().filter(|it| self.is_active(it)).cloned());
        let counts = self.live.client.counts_of(&self.live.name, &active).await?;
        Ok(active.into_iter().zip(counts).collect())
    }
}
