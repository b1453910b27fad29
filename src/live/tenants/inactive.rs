//! Manages the tenants that a job writes to or refers to, and that must be inactive when it ends. The job has either
//! *created* such a tenant, or *borrows* it because it existed before. Only a few are active at a time, because each
//! active tenant costs the server memory and open files.
//!
//! Only objects in active tenants can identify the collection. So no inactive tenant is created before the job has a
//! witness, and the tenants of its first witnesses stay active to the end. No call retries, and each may be repeated.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::error::{Error, Kind, Result};
use crate::journal::JobFolder;
use crate::live::identity::IdentityGuard;
use crate::live::obligations::definition::active_tenants_among;
use crate::live::tenants::change::{self, pair_tenants_with_status};
use crate::live::tenants::presence::fetch_visible_tenants;
use crate::live::tenants::record::CreatedTenantsRecord;
use crate::live::tenants::window_size::{MAX_WINDOW_TENANTS, WindowSize};
use crate::live::tenants::writes::OwnWritesFile;
use crate::live::tenants::{TENANTS_PER_WINDOW, borrowed, temporary_activation};
use crate::model::{CollectionName, Key, Tenant};
use crate::session::shares::{PLANNED, SHARE, SHARES};
use crate::sync::Mutex;
use crate::weaviate::{Client, TenantState, TenantStatus};

/// The maximum number of tenants that one request creates.
pub(crate) const TENANTS_CREATED_AT_ONCE: usize = 1_000;

/// Manages the tenants of one collection that must be inactive when the job ends. It activates a few at a time for all
/// lanes and stages, deactivates them after use, and ignores all other tenants.
pub(crate) struct InactiveTenants {
    client: Arc<Client>,
    pub name: CollectionName,
    /// The guard that checks the identity of the collection; `None` for a collection that the job only refers to.
    guard: Option<Arc<IdentityGuard>>,
    folder: Arc<JobFolder>,
    record: Mutex<CreatedTenantsRecord>,
    existing: Mutex<ExistingTenants>,
    /// The record in which a merge lists the objects that it writes, so that the writes of applications can be told
    /// apart from its own.
    pub own_writes: Option<OwnWritesFile>,
    /// True if this process does one share of a partitioned job. Other processes then write to the collection too, and
    /// may be using a tenant that is idle here.
    is_share: bool,
    /// The rule for how many tenants may be active together, which knows which of the created tenants are small.
    size: Mutex<Arc<WindowSize>>,
    /// Limits how many tenants that may be large are activated at once: each one in use takes a permit.
    room: Arc<Semaphore>,
    /// Limits how many tenants of any size are activated at once. The tenants of one full window together take all
    /// permits.
    shares_of_window: Arc<Semaphore>,
    /// The managed tenants that may be active now. `None` until the server was asked which ones an earlier attempt has
    /// left active.
    activated: tokio::sync::Mutex<Option<ActivatedTenants>>,
}

/// What a job knows about those tenants of a collection that it has not created itself.
#[derive(Default)]
struct ExistingTenants {
    /// The existing tenants that are inactive. The job borrows (activates) each one when it needs it.
    inactive: BTreeSet<Tenant>,
    /// The tenants to which the job writes objects, and which its later stages therefore visit.
    filled: BTreeSet<Tenant>,
    /// The tenants that stay active for the rest of the attempt, even when they are idle.
    pinned: BTreeSet<Tenant>,
    /// The tenants that an earlier attempt has created and that others have deleted. They cannot be activated.
    deleted: BTreeSet<Tenant>,
}

/// The tenants that the job may have activated and not yet deactivated, each with its current users.
type ActivatedTenants = BTreeMap<Tenant, ActivatedTenant>;

/// What is known about one tenant that the job may have activated: whether it surely is active, and whether it is in
/// use.
#[derive(Default)]
struct ActivatedTenant {
    /// True if the job's last request about the tenant has activated it. Otherwise the tenant may be active or
    /// inactive.
    is_certain: bool,
    /// Counts the users of the tenant: each [`TenantsInUse`] holds a clone, so a single reference means that the tenant
    /// is idle.
    users: Arc<()>,
}

/// A guard that keeps activated tenants from being deactivated until it is dropped.
pub(crate) struct TenantsInUse {
    _uses: Vec<Arc<()>>,
    _room: [OwnedSemaphorePermit; 2],
}

impl InactiveTenants {
    /// Starts to manage the inactive tenants of a collection, from the record in the job's folder. Sends no request.
    pub fn open(
        client: Arc<Client>,
        name: &CollectionName,
        folder: Arc<JobFolder>,
        guard: Option<Arc<IdentityGuard>>,
        own_writes: Option<OwnWritesFile>,
    ) -> Result<Arc<Self>> {
        Ok(Arc::new(InactiveTenants {
            record: Mutex::new(CreatedTenantsRecord::read(&folder, name)?),
            existing: Mutex::default(),
            is_share: SHARE.is_in(&*folder.cached_state()?),
            size: Mutex::default(),
            room: Arc::new(Semaphore::new(TENANTS_PER_WINDOW)),
            shares_of_window: Arc::new(Semaphore::new(MAX_WINDOW_TENANTS)),
            activated: tokio::sync::Mutex::default(),
            name: name.clone(),
            client,
            guard,
            folder,
            own_writes,
        }))
    }

    /// Asks the server which existing tenants are inactive or borrowed by the job, and remembers and returns them.
    /// `filled` are the tenants to which the job writes objects. A share of a partitioned job asks nothing and returns
    /// none.
    pub async fn load_existing_inactive_tenants(
        &self,
        filled: BTreeSet<Tenant>,
    ) -> Result<BTreeSet<Tenant>> {
        if self.is_share {
            return Ok(BTreeSet::new());
        }
        let own = borrowed::borrowed_tenants_to_deactivate(&self.folder, &self.name)?;
        let mut listed = fetch_visible_tenants(&self.client, &self.name).await?;
        let mut deleted = BTreeSet::new();
        if self.are_all_tenants_created() {
            deleted.clone_from(&self.record.lock().tenants);
            (listed.iter()).for_each(|it| _ = deleted.remove(&Tenant::named(&it.name)));
        }
        listed.retain(|it| it.status == TenantStatus::Cold || own.contains_key(&it.name));
        let mut inactive = BTreeSet::from_iter(listed.iter().map(|it| Tenant::named(&it.name)));
        inactive.retain(|it| !self.is_created_by_job(it));
        let state = self.folder.cached_state()?;
        if SHARES.is_in(&state) && !PLANNED.is_in(&state) {
            // All processes of a partitioned job must know these tenants, and only this record reaches them all.
            self.update_created_tenants_record(|record| {
                record.tenants.extend(&inactive & &filled)
            })?;
        }
        let mut existing = self.existing.lock();
        existing.inactive = inactive.clone();
        existing.filled = filled;
        existing.deleted = deleted;
        Ok(inactive)
    }

    /// True if there are no inactive tenants to manage: the job creates none and borrows none.
    pub fn manages_no_tenants(&self) -> bool {
        self.creates_no_inactive_tenants() && self.existing.lock().inactive.is_empty()
    }

    /// True if the record of the inactive tenants that the job creates is empty.
    fn creates_no_inactive_tenants(&self) -> bool {
        self.record.lock().tenants.is_empty()
    }

    /// True if the job activates this tenant only while it needs it, because it creates the tenant as inactive or
    /// borrows it.
    pub fn manages_tenant(&self, tenant: &Tenant) -> bool {
        self.is_created_by_job(tenant) || self.is_borrowed_tenant(tenant)
    }

    /// True if the tenant is recorded as one that the job creates and keeps inactive. It need not exist yet.
    pub fn is_created_by_job(&self, tenant: &Tenant) -> bool {
        self.record.lock().tenants.contains(tenant)
    }

    /// True if the tenant existed before the job and was inactive, so that the job activates it only for a while.
    pub fn is_borrowed_tenant(&self, tenant: &Tenant) -> bool {
        !self.is_created_by_job(tenant) && self.existing.lock().inactive.contains(tenant)
    }

    /// The existing inactive tenants to which the job writes no objects.
    pub fn tenants_receiving_no_objects(&self) -> BTreeSet<Tenant> {
        let existing = self.existing.lock();
        &existing.inactive - &existing.filled
    }

    /// Records that the job is about to write these objects, as far as they are in borrowed tenants. Their new update
    /// times then do not count as writes of applications, which would keep the tenants active.
    pub fn record_intended_writes(&self, keys: &[Key]) -> Result<()> {
        let keys = keys
            .iter()
            .filter(|it| self.is_borrowed_tenant(&it.tenant))
            .cloned();
        self.own_writes
            .as_ref()
            .map_or(Ok(()), |own| own.record_write_start(&Vec::from_iter(keys)))
    }

    /// True if this process does one share of a partitioned job, so that other processes write to the collection too.
    pub fn is_job_share(&self) -> bool {
        self.is_share
    }

    /// Records those of `tenants` that the job itself creates, so that it keeps them inactive except while it uses
    /// them.
    ///
    /// If they fit into one window, nothing is recorded and they stay active to the end. That shortcut is not taken if
    /// applications use the collection (`is_in_use`), because a cancellation or a restart must then know the tenants.
    pub async fn record_tenants_to_create(
        &self,
        mut tenants: BTreeSet<Tenant>,
        is_in_use: bool,
    ) -> Result<()> {
        if self.creates_no_inactive_tenants()
            && tenants.len() <= if is_in_use { 0 } else { TENANTS_PER_WINDOW }
        {
            return Ok(());
        }
        for existing in self.client.tenants().list(&self.name).await? {
            let existing = Tenant::named(&existing.name);
            if !self.is_created_by_job(&existing) {
                tenants.remove(&existing);
            }
        }
        self.update_created_tenants_record(|record| {
            record.tenants = tenants;
            record.are_created = false;
        })
    }

    /// Records tenants that the job has created and kept active so far, so that it deactivates them from now on when they
    /// are idle.
    pub fn record_created_tenants_to_deactivate(
        &self,
        mut tenants: BTreeSet<Tenant>,
    ) -> Result<()> {
        self.existing
            .lock()
            .pinned
            .retain(|it| !tenants.contains(it));
        tenants.retain(|it| !self.manages_tenant(it));
        self.update_created_tenants_record(|record| {
            record.are_created |= record.tenants.is_empty() && !tenants.is_empty();
            record.tenants.extend(tenants);
        })
    }

    /// Empties the record of the inactive tenants that the job has created. Call this once they have their final
    /// states.
    pub fn clear_created_tenants_record(&self) -> Result<()> {
        self.update_created_tenants_record(|record| *record = CreatedTenantsRecord::default())
    }

    /// Activates those of `tenants` that the job creates as inactive or borrows, and stops deactivating them when they
    /// are idle. It first creates all recorded tenants that are missing.
    pub async fn activate_until_job_ends(&self, tenants: &[Tenant]) -> Result<()> {
        self.create_missing_tenants().await?;
        let own = self.managed_tenants_among(tenants);
        self.activate_or_deactivate_tenants(&own, TenantStatus::Hot)
            .await?;
        self.existing.lock().pinned.extend(own.iter().cloned());
        self.update_created_tenants_record(|record| {
            record.tenants.retain(|tenant| !own.contains(tenant))
        })
    }

    /// Activates the managed tenants among `tenants` and stops managing them, so that they stay active after the job.
    pub async fn activate_for_good(&self, tenants: &[Tenant]) -> Result<()> {
        let own = self.managed_tenants_among(tenants);
        if own.is_empty() {
            return Ok(());
        }
        self.activate_until_job_ends(tenants).await?;
        self.existing.lock().inactive.retain(|it| !own.contains(it));
        borrowed::update_borrowed_tenants_record(&self.folder, &self.name, |entry| {
            entry
                .active
                .retain(|it, _| !own.contains(&Tenant::named(it)))
        })
    }

    /// Treats the created tenants like existing ones from now on, because applications are about to use the collection.
    /// The job then undoes only its own activations. The tenants that it still keeps active count as borrowed just now.
    /// `filled` are the tenants to which it has written objects.
    pub async fn treat_created_as_existing(&self, filled: BTreeSet<Tenant>) -> Result<()> {
        if self.manages_no_tenants() {
            return Ok(());
        }
        let active =
            self.tenants_job_left_active(&self.client.tenants().list(&self.name).await?)?;
        let active = Vec::from_iter(active.keys().map(Tenant::to_string));
        let now = Timestamp::now().as_millisecond();
        borrowed::record_tenants_as_borrowed(&self.folder, &self.name, &active, now)?;
        let created = self.record.lock().tenants.clone();
        self.clear_created_tenants_record()?;
        let mut existing = self.existing.lock();
        existing.inactive.extend(created);
        existing.filled = filled;
        Ok(())
    }

    /// Activates the managed tenants among `tenants`, and keeps them active until the result is dropped; `None` if
    /// there are none. Waits while too many tenants are in use, and deactivates idle ones to make room.
    pub async fn activate_and_hold_tenants(
        &self,
        tenants: &[Tenant],
    ) -> Result<Option<TenantsInUse>> {
        let mut wanted = self.managed_tenants_among(tenants);
        if wanted.is_empty() {
            return Ok(None);
        }

        let size = self.window_size();
        let room = self.acquire_activation_permits(&wanted, &size).await?;
        let mut activated = self.activated.lock().await;
        self.check_identity_if_due().await?;

        if activated.is_none() {
            *activated =
                Some(self.tenants_job_left_active(&self.client.tenants().list(&self.name).await?)?);
        }
        let activated = activated.get_or_insert_default();
        let uses: Vec<Arc<()>> = wanted
            .iter()
            .map(|tenant| activated.entry(tenant.clone()).or_default().users.clone())
            .collect();
        if size.count_fitting_tenants(activated.keys()) < activated.len() && !self.is_share {
            let all: Vec<Tenant> = activated.keys().cloned().collect();
            self.deactivate_idle_under_lock(activated, &all).await?;
        }

        // A borrowed tenant is looked up each time, because applications and the end of a stage may deactivate it.
        wanted.retain(|tenant| {
            self.is_borrowed_tenant(tenant) || activated.get(tenant).is_none_or(|it| !it.is_certain)
        });
        if !self.tenants_holding_identity_witnesses().is_empty() {
            self.create_missing_tenants().await?;
        }
        if !self.are_all_tenants_created() {
            self.create_recorded_tenants_with_status(&wanted, TenantStatus::Hot)
                .await?;
        }
        self.activate_or_deactivate_tenants(&wanted, TenantStatus::Hot)
            .await?;
        for tenant in wanted {
            activated.entry(tenant).or_default().is_certain = true;
        }
        Ok(Some(TenantsInUse {
            _uses: uses,
            _room: room,
        }))
    }

    /// Waits until the tenants in use leave room for the `wanted` ones, and returns the permits for that room.
    async fn acquire_activation_permits(
        &self,
        wanted: &BTreeSet<Tenant>,
        size: &WindowSize,
    ) -> Result<[OwnedSemaphorePermit; 2]> {
        let large = wanted.iter().filter(|it| !size.is_small_tenant(it)).count();
        let shares = (wanted.len() * MAX_WINDOW_TENANTS).div_ceil(size.max_tenants());
        let acquire =
            |from: &Arc<Semaphore>, permits: usize| from.clone().acquire_many_owned(permits as u32);
        let failed = |cause| Error::new(Kind::Failed, "cannot activate tenants").with_cause(cause);
        let room = acquire(&self.room, large.min(TENANTS_PER_WINDOW));
        let room = room.await.map_err(failed)?;
        let shares = acquire(&self.shares_of_window, shares.min(MAX_WINDOW_TENANTS));
        Ok([room, shares.await.map_err(failed)?])
    }

    /// Tells the rule for the window size how many objects the job writes to each tenant. For a tenant that the job
    /// creates, this number is its whole size, so that more tenants may be active together if they are small.
    pub fn set_expected_object_counts(&self, counts: &[(Tenant, u64)]) {
        // In a partitioned job and in a merge, the recorded tenants may hold other objects too.
        if self.is_share || self.own_writes.is_some() {
            return;
        }
        let record = self.record.lock();
        let mut size = WindowSize::from_inactive_tenant_count(record.tenants.len());
        let created = counts
            .iter()
            .filter(|(tenant, _)| record.tenants.contains(tenant));
        size.mark_small_tenants(created.map(|(tenant, count)| (tenant, count)));
        *self.size.lock() = Arc::new(size);
    }

    /// The rule for how many of the managed tenants may be active together.
    pub fn window_size(&self) -> Arc<WindowSize> {
        self.size.lock().clone()
    }

    /// Keeps all lanes from activating or deactivating a tenant until the returned guard is dropped.
    pub async fn lock_tenant_activation(&self) -> impl Send + '_ {
        self.activated.lock().await
    }

    /// Deactivates those of `tenants` that the job has activated and that no lane uses any more. Pinned tenants and
    /// those with a witness stay active.
    pub async fn deactivate_idle_tenants_among(&self, tenants: &[Tenant]) -> Result<()> {
        let mut activated = self.activated.lock().await;
        match activated.as_mut() {
            Some(activated) => self.deactivate_idle_under_lock(activated, tenants).await,
            None => Ok(()),
        }
    }

    /// Deactivates and activates a managed tenant that is idle and stays active only for its witness, so that the server
    /// loads it again. Does nothing for any other tenant, or if an application has written to this one.
    pub async fn reload_if_kept_for_witness(&self, tenant: &Tenant) -> Result<()> {
        let activated = self.activated.lock().await;
        let activation = activated.as_ref().and_then(|it| it.get(tenant));
        let is_idle = activation.is_some_and(|it| Arc::strong_count(&it.users) == 1);
        let has_witness = self.tenants_holding_identity_witnesses().contains(tenant);
        if !is_idle || !has_witness || !self.manages_tenant(tenant) {
            return Ok(());
        }
        self.reload_under_lock(tenant).await
    }

    /// Deactivates and activates a managed tenant that the job has activated and not pinned, so that the server loads
    /// it again. The caller must be its only user. Returns false for any other tenant. A tenant to which an
    /// application has written stays loaded.
    pub async fn reload_if_activated(&self, tenant: &Tenant) -> Result<bool> {
        let activated = self.activated.lock().await;
        let is_activated = activated.as_ref().is_some_and(|it| it.contains_key(tenant));
        let is_pinned = self.existing.lock().pinned.contains(tenant);
        if !is_activated || is_pinned || !self.manages_tenant(tenant) {
            return Ok(false);
        }
        self.reload_under_lock(tenant).await?;
        Ok(true)
    }

    async fn reload_under_lock(&self, tenant: &Tenant) -> Result<()> {
        let tenants = BTreeSet::from([tenant.clone()]);
        for status in [TenantStatus::Cold, TenantStatus::Hot] {
            self.activate_or_deactivate_tenants(&tenants, status)
                .await?;
        }
        Ok(())
    }

    /// Creates the recorded tenants that are missing, and deactivates the idle tenants that this or an earlier attempt
    /// has left active. Call this between two stages. Returns the managed tenants that are now inactive, without the
    /// existing ones to which the job writes no objects.
    pub async fn deactivate_all_idle_tenants(&self) -> Result<BTreeSet<Tenant>> {
        if self.manages_no_tenants() {
            return Ok(BTreeSet::new());
        }
        self.check_identity_if_due().await?;
        self.create_missing_tenants().await?;
        let mut activated = self.activated.lock().await;
        let listed = self.client.tenants().list(&self.name).await?;
        let activated = activated.insert(self.tenants_job_left_active(&listed)?);
        self.deactivate_idle_under_lock(activated, &active_tenants_among(&listed))
            .await?;
        let existing = listed.iter().map(|state| Tenant::named(&state.name));
        let unfilled = self.tenants_receiving_no_objects();
        let inactive = existing.filter(|tenant| {
            self.manages_tenant(tenant)
                && !activated.contains_key(tenant)
                && !unfilled.contains(tenant)
        });
        Ok(inactive.collect())
    }

    /// Creates all recorded tenants that are still missing, in the inactive state. After one success in a job, it does
    /// nothing.
    pub async fn create_missing_tenants(&self) -> Result<()> {
        if self.creates_no_inactive_tenants() || self.are_all_tenants_created() {
            return Ok(());
        }
        let all = self.record.lock().tenants.clone();
        self.create_recorded_tenants_with_status(&all, TenantStatus::Cold)
            .await?;
        self.update_created_tenants_record(|record| record.are_created = true)
    }

    /// Deactivates those of `tenants` that are in `activated` and have no user. Pinned tenants and those with a witness
    /// stay active.
    async fn deactivate_idle_under_lock(
        &self,
        activated: &mut ActivatedTenants,
        tenants: &[Tenant],
    ) -> Result<()> {
        let mut idle = self.managed_tenants_among(tenants);
        idle.retain(|tenant| {
            let activation = activated.get(tenant);
            activation.is_some_and(|it| Arc::strong_count(&it.users) == 1)
        });
        idle.retain(|tenant| !self.existing.lock().pinned.contains(tenant));
        // The witnesses are looked up last, because a tenant can get a witness until it is idle.
        for tenant in self.tenants_holding_identity_witnesses() {
            idle.remove(&tenant);
        }
        for tenant in &idle {
            activated.insert(tenant.clone(), ActivatedTenant::default());
        }
        if !self.are_all_tenants_created() {
            // The request that was to create them may have failed.
            self.create_recorded_tenants_with_status(&idle, TenantStatus::Cold)
                .await?;
        }
        self.activate_or_deactivate_tenants(&idle, TenantStatus::Cold)
            .await?;
        activated.retain(|tenant, _| !idle.contains(tenant));
        Ok(())
    }

    /// The tenants that are active in the server's list `listed`, and that the job has created or recorded as borrowed.
    fn tenants_job_left_active(&self, listed: &[TenantState]) -> Result<ActivatedTenants> {
        let borrowed = borrowed::borrowed_tenants_to_deactivate(&self.folder, &self.name)?;
        let mut own = self.managed_tenants_among(&active_tenants_among(listed));
        own.retain(|it| self.is_created_by_job(it) || borrowed.contains_key(it.as_str()));
        Ok(own
            .into_iter()
            .map(|tenant| (tenant, ActivatedTenant::default()))
            .collect())
    }

    /// Checks that the collection is still the same one, unless the last check still holds. Does nothing for a
    /// collection that the job only refers to.
    async fn check_identity_if_due(&self) -> Result<()> {
        match &self.guard {
            Some(guard) => guard.check_identity_if_due().await,
            None => Ok(()),
        }
    }

    /// The tenants that hold the witnesses by which the job recognises the collection. They must stay active.
    fn tenants_holding_identity_witnesses(&self) -> Vec<Tenant> {
        self.guard
            .iter()
            .flat_map(|it| it.witness_tenants_kept_active())
            .collect()
    }

    /// Makes the next identity check of the collection ask the server, instead of relying on the last result.
    fn invalidate_identity_check(&self) {
        self.guard.iter().for_each(|it| it.invalidate_last_check());
    }

    /// Returns those of `tenants` that the job creates as inactive or borrows, without the deleted ones.
    fn managed_tenants_among(&self, tenants: &[Tenant]) -> BTreeSet<Tenant> {
        tenants
            .iter()
            .filter(|it| self.manages_tenant(it) && !self.existing.lock().deleted.contains(it))
            .cloned()
            .collect()
    }

    /// True once all recorded tenants have been created on the server.
    fn are_all_tenants_created(&self) -> bool {
        self.record.lock().are_created
    }

    /// Applies `change` to the record of the created tenants, and saves the record if that has changed it.
    fn update_created_tenants_record(
        &self,
        change: impl FnOnce(&mut CreatedTenantsRecord),
    ) -> Result<()> {
        let mut record = self.record.lock();
        let mut changed = record.clone();
        change(&mut changed);
        if changed != *record {
            changed.save(&self.folder, &self.name)?;
            *record = changed;
        }
        Ok(())
    }

    /// Creates those of `tenants` that are recorded as the job's own on the server, with this status.
    async fn create_recorded_tenants_with_status(
        &self,
        tenants: &BTreeSet<Tenant>,
        status: TenantStatus,
    ) -> Result<()> {
        let own = pair_tenants_with_status(
            tenants.iter().filter(|it| self.is_created_by_job(it)),
            status,
        );
        for some in own.chunks(TENANTS_CREATED_AT_ONCE) {
            let created = self.client.tenants().create(&self.name, some).await;
            created.inspect_err(|_| self.invalidate_identity_check())?;
        }
        Ok(())
    }

    /// Activates or deactivates managed tenants. A borrowed tenant is recorded before its activation, and stays active
    /// if an application has written to it.
    async fn activate_or_deactivate_tenants(
        &self,
        tenants: &BTreeSet<Tenant>,
        status: TenantStatus,
    ) -> Result<()> {
        let folder = &self.folder;
        let client = &self.client;
        let name = &self.name;
        let (created, existing): (Vec<String>, Vec<String>) = tenants
            .iter()
            .map(Tenant::to_string)
            .partition(|it| self.is_created_by_job(&Tenant::named(it)));
        let set = async {
            change::set_tenant_states(client, name, &pair_tenants_with_status(&created, status))
                .await?;
            match status {
                _ if existing.is_empty() => Ok(()),
                TenantStatus::Hot => {
                    temporary_activation::record_and_activate_tenants(
                        folder, client, name, &existing,
                    )
                    .await
                }
                _ => {
                    borrowed::deactivate_borrowed_unless_written(
                        folder,
                        client,
                        name,
                        &existing,
                        self.own_writes.as_ref(),
                    )
                    .await
                }
            }
        };
        Box::pin(set)
            .await
            .inspect_err(|_| self.invalidate_identity_check())
    }
}

/// Sorts the distinct `tenants` and divides them into windows: groups that each have no more inactive tenants than may
/// be activated at once. Returns at least one window, which may be empty.
pub(crate) fn group_tenants_into_windows<'t>(
    tenants: impl Iterator<Item = &'t Tenant>,
    is_inactive: impl Fn(&Tenant) -> bool,
) -> Vec<Vec<Tenant>> {
    WindowSize::default().divide_into_windows(tenants, is_inactive)
}
