//! Counts the objects that an [`ActivatingSource`] reads in each tenant, and compares them with the server's counts.
//!
//! A tenant that the job has activated cannot be counted once it is inactive again, so it is compared before its window
//! ends. If the numbers differ, a second listing of the ids may explain that. A backup or a copy counts each tenant that
//! stays unexplained in its state.

use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::Ordering;

use super::{ActivatingSource, CollectionBackedSource};
use crate::error::Result;
use crate::job::{JobKind, Lane, Member, Receipt};
use crate::listing::pages::Pages;
use crate::live::handle::{CollectionHandle, Fields};
use crate::model::{Key, Tenant};
use crate::pipe::{Budget, Page, Selection, Source};
use crate::recorded::notes::UNCOUNTED_TENANTS;

/// The size of a page when the ids of a tenant are listed a second time, to explain a count that differs.
const RELISTING_BUDGET: Budget = Budget::of(1_000, 4 << 20);

/// The numbers of objects that an `ActivatingSource` has read, and the server's counts with which it compares them.
#[derive(Default)]
pub(super) struct TenantReadCounts {
    /// The number of objects that were read in each tenant.
    pub read: HashMap<Tenant, u64>,
    /// The number of objects that were read in all tenants together.
    pub total: u64,
    /// The server's count of the objects in each activated tenant, taken after the tenant was read.
    counted: BTreeMap<Tenant, u64>,
    /// For each tenant, the number of objects that this attempt has read and that the job's filter has not selected.
    passed_over: HashMap<Tenant, u64>,
}

impl<S: CollectionBackedSource> ActivatingSource<S> {
    /// Adds the objects in the `receipts` of earlier attempts to the source's numbers of objects read. `selection` is
    /// the filter with which those attempts have read.
    pub fn with_counts_from_receipts(
        mut self,
        receipts: &[&Receipt],
        selection: &Selection,
    ) -> Self {
        for tally in receipts.iter().flat_map(|receipt| &receipt.tenants) {
            self.add_read_count(&tally.tenant, tally.count);
        }
        self.selection = selection.selects_objects().then(|| selection.clone());
        self
    }

    /// Adds the `counts` of objects that earlier attempts have read in each tenant to the source's numbers of objects
    /// read.
    pub fn with_earlier_read_counts(self, counts: &BTreeMap<Tenant, u64>) -> Self {
        for (tenant, count) in counts {
            self.add_read_count(tenant, *count);
        }
        self
    }

    /// The number of objects that were read in a tenant, whether or not the job's filter has selected them.
    pub fn objects_read_in_tenant(&self, tenant: &Tenant) -> u64 {
        self.numbers.lock().read.get(tenant).copied().unwrap_or(0)
    }

    /// The server's count of the objects in each tenant that this source has activated, taken after the tenant was
    /// read. Each count is returned once.
    pub fn take_server_counts(&self) -> BTreeMap<Tenant, u64> {
        std::mem::take(&mut self.numbers.lock().counted)
    }

    /// Adds `count` to the number of objects that were read in a tenant, and to the total.
    pub(super) fn add_read_count(&self, tenant: &Tenant, count: u64) {
        let tenant = self.source.tenant_name_on_server(tenant);
        let mut numbers = self.numbers.lock();
        *numbers.read.entry(tenant.clone()).or_default() += count;
        numbers.total += count;
    }

    /// Adds the objects of a page to the numbers of read and of unselected objects.
    pub(super) fn count_page_as_read(&self, page: &Page) {
        object_counts_by_tenant(page)
            .for_each(|(tenant, count)| self.add_read_count(tenant, count));
        for (tenant, count) in key_counts_by_tenant(&page.unselected) {
            let tenant = self.source.tenant_name_on_server(tenant).clone();
            *self.numbers.lock().passed_over.entry(tenant).or_default() += count;
        }
        let unselected = key_counts_by_tenant(&page.unselected)
            .filter(|&(tenant, _)| self.presence.is_active(tenant));
        self.unselected
            .fetch_add(unselected.map(|(_, count)| count).sum(), Ordering::Relaxed);
    }

    /// Compares the server's count of each tenant with the number of objects read, including those of the page `last`.
    /// Tells the client if any differs, and records how many do.
    pub(super) async fn record_count_mismatches(
        &self,
        lane: &Lane,
        tenants: &[Tenant],
        last: Option<&Page>,
    ) -> Result<()> {
        let CollectionHandle { client, name, .. } = &self.live;
        let mut uncounted = 0;
        for (tenant, count) in tenants
            .iter()
            .zip(client.counts().of_tenants(name, tenants).await?)
        {
            let in_last: u64 = last
                .into_iter()
                .flat_map(object_counts_by_tenant)
                .filter(|&(read, _)| self.source.tenant_name_on_server(read) == tenant)
                .map(|(_, objects)| objects)
                .sum();
            self.numbers.lock().counted.insert(tenant.clone(), count);
            let read = self.objects_read_in_tenant(tenant) + in_last;
            let is_whole = self.has_read_whole_tenant(tenant, read, count).await?
                || Box::pin(self.has_read_whole_selection(
                    tenant,
                    read - self.unselected_object_count(tenant, last),
                    count,
                ))
                .await?;
            uncounted += u64::from(!is_whole);
        }
        if uncounted > 0 {
            let why = "an activated tenant has another count than the objects that it lists";
            client.note_replica_lacks_objects(name, why.to_owned());
            self.add_uncounted_tenants(lane.member, uncounted)?;
        }
        Ok(())
    }

    /// Adds `count` to [`UNCOUNTED_TENANTS`] in a backup or a copy. No other job asks for this number, and a clear gives
    /// the note another meaning.
    fn add_uncounted_tenants(&self, member: Member, count: u64) -> Result<()> {
        let state = self.folder.state()?;
        if matches!(state.spec.identity.kind, JobKind::Backup | JobKind::Copy) {
            let note = UNCOUNTED_TENANTS.of_member(member);
            let total = note.of(&state)?.unwrap_or(0) + count;
            self.folder.update_state(|state| note.set(state, &total))?;
        }
        Ok(())
    }

    /// True if `read` objects are all that a tenant holds, given that the server counts `count`.
    ///
    /// Replicas count the objects whose deletion they have missed, some for ever. So if the two numbers differ, a
    /// listing of the ids on each node decides, provided that the client can reach each node.
    async fn has_read_whole_tenant(&self, tenant: &Tenant, read: u64, count: u64) -> Result<bool> {
        let CollectionHandle { client, name, .. } = &self.live;
        if count == read || !client.checks_replicas(name) || !client.has_node_urls() {
            return Ok(count == read);
        }
        let keys = self
            .live
            .new_object_source(Fields::KeysOverRest, [tenant.clone()]);
        let listed = Box::pin(keys.count_by_listing(tenant)).await?;
        Ok(listed == Some(read)
            && !client
                .replica_evidence(name)
                .count_reveals_omitted_node(read, count))
    }

    /// The number of objects in a tenant that this attempt has read and the job's filter has not selected, including
    /// those of the page `last`.
    fn unselected_object_count(&self, tenant: &Tenant, last: Option<&Page>) -> u64 {
        let keys = last.into_iter().flat_map(|it| &it.unselected);
        let in_last = keys.filter(|it| self.source.tenant_name_on_server(&it.tenant) == tenant);
        in_last.count() as u64 + self.numbers.lock().passed_over.get(tenant).unwrap_or(&0)
    }

    /// True if the job has read all objects of a tenant that its filter selects. Lists the tenant again: the listing
    /// must agree with the server's `count`, and have `read` selected objects. False if the job has no filter.
    async fn has_read_whole_selection(
        &self,
        tenant: &Tenant,
        read: u64,
        count: u64,
    ) -> Result<bool> {
        let Some(selection) = self.selection.clone() else {
            return Ok(false);
        };
        let source = self
            .live
            .new_object_source(Fields::KeysOverRest, [tenant.clone()])
            .only(selection);
        let mut pages = Pages::new(
            &self.live.policy,
            "list ids",
            &source,
            source.lanes(),
            RELISTING_BUDGET,
        );
        let mut selected = 0;
        let mut others = 0;
        while let Some(page) = pages.next().await? {
            selected += (page.keys.len() + page.unreadable.len()) as u64;
            others += page.unselected.len() as u64;
        }
        Ok(selected == read
            && self
                .has_read_whole_tenant(tenant, selected + others, count)
                .await?)
    }
}

/// For each run of consecutive keys with the same tenant, that tenant and the number of keys.
pub(super) fn key_counts_by_tenant(keys: &[Key]) -> impl Iterator<Item = (&Tenant, u64)> {
    let runs = keys.chunk_by(|one, two| one.tenant == two.tenant);
    runs.map(|run| (&run[0].tenant, run.len() as u64))
}

/// The numbers of objects that a page covers, by tenant, including unselected and unreadable objects. A tenant may
/// appear several times.
fn object_counts_by_tenant(page: &Page) -> impl Iterator<Item = (&Tenant, u64)> {
    let unreadable = page.unreadable.iter().map(|it| (&it.key.tenant, 1));
    key_counts_by_tenant(&page.keys)
        .chain(key_counts_by_tenant(&page.unselected))
        .chain(unreadable)
}
