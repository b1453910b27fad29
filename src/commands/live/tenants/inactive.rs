//! The tenants that a job writes or refers to and that end inactive. It has either *created* them, or it *borrows* them
//! because they exist. They are active only a few at a time, because each active tenant costs the server memory and open files.
//!
//! Only objects in active tenants can identify the collection. So no inactive tenant is created before the job has a
//! witness, and the tenants of its first witnesses stay active to the end. No call retries, and each may be repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::commands::live::identity::Guard;
use crate::commands::live::obligations::definition::active;
use crate::commands::live::tenants::change::{self, states};
use crate::commands::live::tenants::presence::visible_tenants;
use crate::commands::live::tenants::record::TenantRecord;
use crate::commands::live::tenants::writes::OwnWrites;
use crate::commands::live::tenants::{WINDOW, borrowed, owed};
use crate::commands::session::shares::{PLANNED, SHARE, SHARES};
use crate::error::{Error, Kind, Result};
use crate::journal::JobFolder;
use crate::model::{CollectionName, Key, Tenant};
use crate::sync::Mutex;
use crate::weaviate::{Client, TenantState, TenantStatus};

/// The maximum number of tenants that one request creates.
pub(crate) const CREATED_AT_ONCE: usize = 1_000;

/// Activates and deactivates these tenants of one collection for all lanes and stages. It ignores all other tenants.
pub(crate) struct InactiveTenants {
    client: Arc<Client>,
    pub name: CollectionName,
    /// `None` for a collection that the job only refers to.
    guard: Option<Arc<Guard>>,
    folder: Arc<JobFolder>,
    record: Mutex<TenantRecord>,
    existing: Mutex<Existing>,
    /// A merge records its writes here, so that those of applications can be told apart.
    pub own_writes: Option<OwnWrites>,
    /// True if other processes write to the collection, too. They may be using a tenant that is idle here.
    is_share: bool,
    /// One permit for each tenant in use.
    room: Arc<Semaphore>,
    /// `None` until the server was asked what an earlier run has left active.
    activated: tokio::sync::Mutex<Option<Activations>>,
}

/// The tenants that the job has not created.
#[derive(Default)]
struct Existing {
    /// These are borrowed when they are needed.
    inactive: BTreeSet<Tenant>,
    /// The job writes objects to these, so its later stages visit them.
    filled: BTreeSet<Tenant>,
    /// These stay active for the rest of the attempt.
    pinned: BTreeSet<Tenant>,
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
        name: &CollectionName,
        folder: Arc<JobFolder>,
        guard: Option<Arc<Guard>>,
        own_writes: Option<OwnWrites>,
    ) -> Result<Arc<Self>> {
        Ok(Arc::new(InactiveTenants {
            record: Mutex::new(TenantRecord::read(&folder, name)?),
            existing: Mutex::default(),
            is_share: SHARE.is_in(&folder.state()?),
            room: Arc::new(Semaphore::new(WINDOW)),
            activated: tokio::sync::Mutex::default(),
            name: name.clone(),
            client,
            guard,
            folder,
            own_writes,
        }))
    }

    /// Learns which existing tenants are inactive, and returns them. The job writes objects to the `filled` ones.
    pub async fn look(&self, filled: BTreeSet<Tenant>) -> Result<BTreeSet<Tenant>> {
        if self.is_share {
            return Ok(BTreeSet::new());
        }
        let own = borrowed::active(&self.folder, &self.name)?;
        let mut listed = visible_tenants(&self.client, &self.name).await?;
        listed.retain(|it| it.status == TenantStatus::Cold || own.contains_key(&it.name));
        let mut inactive = BTreeSet::from_iter(listed.iter().map(|it| Tenant::named(&it.name)));
        inactive.retain(|it| !self.has_created(it));
        let state = self.folder.state()?;
        if SHARES.is_in(&state) && !PLANNED.is_in(&state) {
            // All processes of a partitioned job must know them, and only this record reaches them all.
            self.change(|record| record.tenants.extend(&inactive & &filled))?;
        }
        let mut existing = self.existing.lock();
        (existing.inactive, existing.filled) = (inactive.clone(), filled);
        Ok(inactive)
    }

    pub fn is_empty(&self) -> bool {
        self.creates_none() && self.existing.lock().inactive.is_empty()
    }

    fn creates_none(&self) -> bool {
        self.record.lock().tenants.is_empty()
    }

    pub fn has(&self, tenant: &Tenant) -> bool {
        self.has_created(tenant) || self.borrows(tenant)
    }

    pub fn has_created(&self, tenant: &Tenant) -> bool {
        self.record.lock().tenants.contains(tenant)
    }

    pub fn borrows(&self, tenant: &Tenant) -> bool {
        !self.has_created(tenant) && self.existing.lock().inactive.contains(tenant)
    }

    /// The inactive tenants that the job does not write to.
    pub fn untouched(&self) -> BTreeSet<Tenant> {
        let existing = self.existing.lock();
        &existing.inactive - &existing.filled
    }

    /// Records that the job is about to write these objects, so that their new times keep no tenant active.
    pub fn intend(&self, keys: &[Key]) -> Result<()> {
        let keys = keys.iter().filter(|it| self.borrows(&it.tenant)).cloned();
        self.own_writes
            .as_ref()
            .map_or(Ok(()), |own| own.intend(&Vec::from_iter(keys)))
    }

    pub fn is_share(&self) -> bool {
        self.is_share
    }

    /// Takes charge of those of these tenants that the job creates. A few may stay active to the end instead, unless the
    /// collection `is_in_use`: there a cancellation or a restart must know them.
    pub async fn adopt(&self, mut tenants: BTreeSet<Tenant>, is_in_use: bool) -> Result<()> {
        if self.creates_none() && tenants.len() <= if is_in_use { 0 } else { WINDOW } {
            return Ok(());
        }
        for existing in self.client.tenants(&self.name).await? {
            let existing = Tenant::named(&existing.name);
            if !self.has_created(&existing) {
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
        self.existing.lock().pinned.extend(own.iter().cloned());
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
        self.check_identity().await?;
        if activated.is_none() {
            *activated = Some(self.activations(&self.client.tenants(&self.name).await?)?);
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
        // A borrowed tenant is looked up each time, because applications and the end of a stage may deactivate it.
        wanted.retain(|tenant| {
            self.borrows(tenant) || activated.get(tenant).is_none_or(|it| !it.is_certain)
        });
        if !self.witness_tenants().is_empty() {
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

    /// Between two stages: deactivates what any run has left active. Returns the inactive tenants that the job fills.
    pub async fn deactivate_all(&self) -> Result<BTreeSet<Tenant>> {
        if self.is_empty() {
            return Ok(BTreeSet::new());
        }
        self.check_identity().await?;
        self.create_all().await?;
        let mut activated = self.activated.lock().await;
        let listed = self.client.tenants(&self.name).await?;
        let activated = activated.insert(self.activations(&listed)?);
        self.deactivate_idle(activated, &active(&listed)).await?;
        let existing = listed.iter().map(|state| Tenant::named(&state.name));
        let inactive =
            existing.filter(|tenant| self.has(tenant) && !activated.contains_key(tenant));
        Ok(&BTreeSet::from_iter(inactive) - &self.untouched())
    }

    /// Creates the missing tenants as inactive, once in a job.
    pub async fn create_all(&self) -> Result<()> {
        if self.creates_none() || self.are_created() {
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
        idle.retain(|tenant| !self.existing.lock().pinned.contains(tenant));
        // In this order, because a tenant can get a witness until it is idle.
        for tenant in self.witness_tenants() {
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

    fn activations(&self, listed: &[TenantState]) -> Result<Activations> {
        let borrowed = borrowed::active(&self.folder, &self.name)?;
        let mut own = self.among(&active(listed));
        own.retain(|it| self.has_created(it) || borrowed.contains_key(it.as_str()));
        Ok(own
            .into_iter()
            .map(|tenant| (tenant, Activation::default()))
            .collect())
    }

    async fn check_identity(&self) -> Result<()> {
        match &self.guard {
            Some(guard) => guard.check_if_stale().await,
            None => Ok(()),
        }
    }

    fn witness_tenants(&self) -> Vec<Tenant> {
        self.guard
            .iter()
            .flat_map(|it| it.witness_tenants())
            .collect()
    }

    fn distrust(&self) {
        self.guard.iter().for_each(|it| it.distrust());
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
            changed.save(&self.folder, &self.name)?;
            *record = changed;
        }
        Ok(())
    }

    async fn create(&self, tenants: &BTreeSet<Tenant>, status: TenantStatus) -> Result<()> {
        let own = states(tenants.iter().filter(|it| self.has_created(it)), status);
        for some in own.chunks(CREATED_AT_ONCE) {
            let created = self.client.create_tenants(&self.name, some).await;
            created.inspect_err(|_| self.distrust())?;
        }
        Ok(())
    }

    async fn set(&self, tenants: &BTreeSet<Tenant>, status: TenantStatus) -> Result<()> {
        let (folder, client, name) = (&self.folder, &self.client, &self.name);
        let (created, existing): (Vec<String>, Vec<String>) = tenants
            .iter()
            .map(Tenant::to_string)
            .partition(|it| self.has_created(&Tenant::named(it)));
        let set = async {
            change::set(client, name, &states(&created, status)).await?;
            match status {
                _ if existing.is_empty() => Ok(()),
                TenantStatus::Hot => owed::activate(folder, client, name, &existing).await,
                _ => {
                    borrowed::give_back(folder, client, name, &existing, self.own_writes.as_ref())
                        .await
                }
            }
        };
        Box::pin(set).await.inspect_err(|_| self.distrust())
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
