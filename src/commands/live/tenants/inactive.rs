//! The tenants that a job creates in a target and that end inactive. They are active only a few at a time, because each
//! active tenant costs the server memory and open files.
//!
//! Only objects in active tenants can identify the collection. So no inactive tenant is created before the job has a
//! witness, and the tenants of its first witnesses stay active to the end. No call retries, and each may be repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::commands::live::identity::Guard;
use crate::commands::live::obligations::definition::active;
use crate::commands::live::tenants::WINDOW;
use crate::commands::live::tenants::change::{self, states};
use crate::commands::live::tenants::record::TenantRecord;
use crate::commands::session::shares::SHARE;
use crate::error::{Error, Kind, Result};
use crate::journal::JobFolder;
use crate::model::Tenant;
use crate::sync::Mutex;
use crate::weaviate::{Client, TenantState, TenantStatus};

/// The maximum number of tenants that one request creates.
pub(crate) const CREATED_AT_ONCE: usize = 1_000;

/// Activates and deactivates these tenants of one collection for all lanes and stages. It ignores all other tenants.
pub(crate) struct InactiveTenants {
    client: Arc<Client>,
    guard: Arc<Guard>,
    folder: Arc<JobFolder>,
    record: Mutex<TenantRecord>,
    /// True if other processes write to the collection, too. They may be using a tenant that is idle here.
    is_share: bool,
    /// One permit for each tenant in use.
    room: Arc<Semaphore>,
    /// `None` until the server was asked what an earlier run has left active.
    activated: tokio::sync::Mutex<Option<Activations>>,
}

/// The tenants that may be active.
type Activations = BTreeMap<Tenant, Activation>;

#[derive(Default)]
struct Activation {
    /// False unless the last request about the tenant has activated it.
    is_certain: bool,
    /// Each [`TenantsInUse`] has a clone.
    users: Arc<()>,
}

/// Keeps tenants active until it is dropped.
pub(crate) struct TenantsInUse {
    _uses: Vec<Arc<()>>,
    _room: OwnedSemaphorePermit,
}

impl InactiveTenants {
    pub fn open(
        client: Arc<Client>,
        guard: Arc<Guard>,
        folder: Arc<JobFolder>,
    ) -> Result<Arc<Self>> {
        Ok(Arc::new(InactiveTenants {
            record: Mutex::new(TenantRecord::read(&folder, guard.name())?),
            is_share: SHARE.is_in(&folder.state()?),
            room: Arc::new(Semaphore::new(WINDOW)),
            activated: tokio::sync::Mutex::default(),
            client,
            guard,
            folder,
        }))
    }

    pub fn is_empty(&self) -> bool {
        self.record.lock().tenants.is_empty()
    }

    pub fn has(&self, tenant: &Tenant) -> bool {
        self.record.lock().tenants.contains(tenant)
    }

    pub fn is_share(&self) -> bool {
        self.is_share
    }

    /// Takes charge of those of these tenants that the job creates. A few may stay active to the end instead, unless the
    /// collection `is_in_use`: there a cancellation or a restart must know them.
    pub async fn adopt(&self, mut tenants: BTreeSet<Tenant>, is_in_use: bool) -> Result<()> {
        if self.is_empty() && tenants.len() <= if is_in_use { 0 } else { WINDOW } {
            return Ok(());
        }
        for existing in self.client.tenants(self.guard.name()).await? {
            let existing = Tenant::named(&existing.name);
            if !self.has(&existing) {
                tenants.remove(&existing);
            }
        }
        self.change(|record| (record.tenants, record.are_created) = (tenants, false))
    }

    /// Takes charge of tenants that the job has created as active, before applications begin to use the collection.
    pub fn adopt_created(&self, tenants: BTreeSet<Tenant>) -> Result<()> {
        self.change(|record| {
            record.are_created |= record.tenants.is_empty() && !tenants.is_empty();
            record.tenants.extend(tenants);
        })
    }

    /// Ends the charge of all tenants, once they have their final states.
    pub fn forget(&self) -> Result<()> {
        self.change(|record| *record = TenantRecord::default())
    }

    /// Activates tenants for the rest of the job.
    pub async fn keep_active(&self, tenants: &[Tenant]) -> Result<()> {
        self.create_all().await?;
        let own = self.among(tenants);
        self.set(&own, TenantStatus::Hot).await?;
        self.change(|record| record.tenants.retain(|tenant| !own.contains(tenant)))
    }

    /// Activates tenants. Waits while too many are in use, and deactivates idle ones to make room.
    pub async fn activate(&self, tenants: &[Tenant]) -> Result<Option<TenantsInUse>> {
        let mut wanted = self.among(tenants);
        if wanted.is_empty() {
            return Ok(None);
        }
        let permits = wanted.len().min(WINDOW) as u32;
        let room = self.room.clone().acquire_many_owned(permits).await;
        let room = room.map_err(|cause| {
            Error::new(Kind::Failed, "cannot activate tenants").with_cause(cause)
        })?;
        let mut activated = self.activated.lock().await;
        self.guard.check_if_stale().await?;
        if activated.is_none() {
            *activated = Some(self.activations(&self.client.tenants(self.guard.name()).await?));
        }
        let activated = activated.get_or_insert_default();
        let uses: Vec<Arc<()>> = wanted
            .iter()
            .map(|tenant| activated.entry(tenant.clone()).or_default().users.clone())
            .collect();
        if activated.len() > WINDOW && !self.is_share {
            let all: Vec<Tenant> = activated.keys().cloned().collect();
            self.deactivate_idle(activated, &all).await?;
        }
        wanted.retain(|tenant| activated.get(tenant).is_none_or(|it| !it.is_certain));
        if !self.guard.witness_tenants().is_empty() {
            self.create_all().await?;
        }
        if !self.are_created() {
            self.create(&wanted, TenantStatus::Hot).await?;
        }
        self.set(&wanted, TenantStatus::Hot).await?;
        for tenant in wanted {
            activated.entry(tenant).or_default().is_certain = true;
        }
        Ok(Some(TenantsInUse {
            _uses: uses,
            _room: room,
        }))
    }

    /// No lane activates or deactivates a tenant until the result is dropped.
    pub async fn freeze(&self) -> impl Send + '_ {
        self.activated.lock().await
    }

    /// Deactivates those of these tenants that are no longer in use.
    pub async fn deactivate(&self, tenants: &[Tenant]) -> Result<()> {
        let mut activated = self.activated.lock().await;
        match activated.as_mut() {
            Some(activated) => self.deactivate_idle(activated, tenants).await,
            None => Ok(()),
        }
    }

    /// Between two stages: deactivates what any run has left active. Returns the tenants that exist and are inactive.
    pub async fn deactivate_all(&self) -> Result<BTreeSet<Tenant>> {
        if self.is_empty() {
            return Ok(BTreeSet::new());
        }
        self.guard.check_if_stale().await?;
        self.create_all().await?;
        let mut activated = self.activated.lock().await;
        let listed = self.client.tenants(self.guard.name()).await?;
        let activated = activated.insert(self.activations(&listed));
        self.deactivate_idle(activated, &active(&listed)).await?;
        let existing = listed.iter().map(|state| Tenant::named(&state.name));
        Ok(existing
            .filter(|tenant| self.has(tenant) && !activated.contains_key(tenant))
            .collect())
    }

    /// Creates the missing tenants as inactive, once in a job.
    pub async fn create_all(&self) -> Result<()> {
        if self.is_empty() || self.are_created() {
            return Ok(());
        }
        let all = self.record.lock().tenants.clone();
        self.create(&all, TenantStatus::Cold).await?;
        self.change(|record| record.are_created = true)
    }

    async fn deactivate_idle(&self, activated: &mut Activations, tenants: &[Tenant]) -> Result<()> {
        let mut idle = self.among(tenants);
        idle.retain(|tenant| {
            let activation = activated.get(tenant);
            activation.is_some_and(|it| Arc::strong_count(&it.users) == 1)
        });
        // In this order, because a tenant can get a witness until it is idle.
        for tenant in self.guard.witness_tenants() {
            idle.remove(&tenant);
        }
        for tenant in &idle {
            activated.insert(tenant.clone(), Activation::default());
        }
        if !self.are_created() {
            // The request that was to create them may have failed.
            self.create(&idle, TenantStatus::Cold).await?;
        }
        self.set(&idle, TenantStatus::Cold).await?;
        activated.retain(|tenant, _| !idle.contains(tenant));
        Ok(())
    }

    fn activations(&self, listed: &[TenantState]) -> Activations {
        let own = self.among(&active(listed)).into_iter();
        own.map(|tenant| (tenant, Activation::default())).collect()
    }

    fn among(&self, tenants: &[Tenant]) -> BTreeSet<Tenant> {
        tenants.iter().filter(|it| self.has(it)).cloned().collect()
    }

    fn are_created(&self) -> bool {
        self.record.lock().are_created
    }

    fn change(&self, change: impl FnOnce(&mut TenantRecord)) -> Result<()> {
        let mut record = self.record.lock();
        let mut changed = record.clone();
        change(&mut changed);
        if changed != *record {
            changed.save(&self.folder, self.guard.name())?;
            *record = changed;
        }
        Ok(())
    }

    async fn create(&self, tenants: &BTreeSet<Tenant>, status: TenantStatus) -> Result<()> {
        for some in states(tenants, status).chunks(CREATED_AT_ONCE) {
            let created = self.client.create_tenants(self.guard.name(), some).await;
            created.inspect_err(|_| self.guard.distrust())?;
        }
        Ok(())
    }

    async fn set(&self, tenants: &BTreeSet<Tenant>, status: TenantStatus) -> Result<()> {
        let states = states(tenants, status);
        let set = change::set(&self.client, self.guard.name(), &states).await;
        set.inspect_err(|_| self.guard.distrust())
    }
}

/// Divides the tenants of some objects into sorted windows, each with few inactive ones. There is at least one.
pub(crate) fn divide<'t>(
    tenants: impl Iterator<Item = &'t Tenant>,
    is_inactive: impl Fn(&Tenant) -> bool,
) -> Vec<Vec<Tenant>> {
    let (mut windows, mut window, mut inactive) = (Vec::new(), Vec::new(), 0);
    for tenant in tenants.collect::<BTreeSet<_>>() {
        inactive += usize::from(is_inactive(tenant));
        if inactive > WINDOW {
            windows.push(std::mem::take(&mut window));
            inactive = 1;
        }
        window.push(tenant.clone());
    }
    windows.push(window);
    windows
}
