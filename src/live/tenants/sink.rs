//! Writes objects to inactive tenants: activates a few tenants, writes their objects, and deactivates them again.
//!
//! A batch may span hundreds of tenants, so it is divided into windows: groups of tenants that are active together. The
//! inner sink gets one batch for each window, and the engine gets the sum of their receipts. The tenants of a window
//! stay active while its batch is retried.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use crate::error::{Error, Kind, Result};
use crate::job::Lane;
use crate::live::tenants::inactive::{InactiveTenants, TenantsInUse};
use crate::live::tenants::writes::OwnWritesFile;
use crate::model::{Key, Tenant};
use crate::pipe::{Appetite, Applied, Mask, Masked, Page, Sink};
use crate::sync::Mutex;

/// A sink that wraps another one, and activates inactive tenants while their objects are written.
pub(crate) struct ActivatingSink<K> {
    sink: K,
    /// The inactive tenants of the collection to which the sink writes.
    target: Arc<InactiveTenants>,
    /// The inactive tenants of each collection in which an object's tenant must be active for the write: the target,
    /// and the collections that its references lead to.
    collections: Vec<Arc<InactiveTenants>>,
    /// For each tenant, the number of expected objects that this attempt has not written yet.
    unwritten: Mutex<HashMap<Tenant, u64>>,
}

/// A batch of an [`ActivatingSink`], which is written one window (a group of tenants that are active together) at a
/// time.
pub(crate) struct WindowedBatch<B> {
    lane: Lane,
    /// The batch of the inner sink that is being written now.
    current: Option<B>,
    in_use: Vec<TenantsInUse>,
    /// The groups of tenants that are not written yet, each with a page of its objects.
    windows: VecDeque<(Vec<Tenant>, Page)>,
    /// The tenant of the batch's last object. The next batch may have more objects for that tenant.
    last: Option<Tenant>,
    to_deactivate: Vec<Tenant>,
    /// The sum of the outcomes of the windows (groups of tenants) that have been written.
    applied: Option<Applied>,
    /// The progress that the written windows (groups of tenants) have made, for [`Sink::done`].
    done: usize,
}

impl<K: Sink> ActivatingSink<K> {
    /// Wraps `sink`, which writes to the collection of `target`. `referred` are the inactive tenants of the other
    /// collections that the written references lead to.
    pub fn new(sink: K, target: &Arc<InactiveTenants>, referred: &[Arc<InactiveTenants>]) -> Self {
        let mut collections = Vec::from_iter(referred.iter().chain([target]).cloned());
        collections.retain(|inactive| !inactive.manages_no_tenants());
        // All sinks of a job wait for the collections' permits in the same order, so that their lanes cannot block each
        // other.
        collections.sort_by(|one, two| one.name.cmp(&two.name));
        ActivatingSink {
            sink,
            target: target.clone(),
            collections,
            unwritten: Mutex::default(),
        }
    }

    /// Records with `record` the start or the end of a write, for those objects of a page that are in borrowed tenants
    /// and that the merge has decided to write.
    fn record_borrowed_tenant_writes(
        &self,
        page: &Page,
        record: fn(&OwnWritesFile, &[Key]) -> Result<()>,
    ) -> Result<()> {
        let keys = page
            .keys
            .iter()
            .filter(|it| self.target.is_borrowed_tenant(&it.tenant));
        self.target
            .own_writes
            .as_ref()
            .map_or(Ok(()), |own| record(own, &own.keys_written_by_job(keys)?))
    }

    /// Tells the sink how many objects it will get for each tenant. A share of a partitioned job deactivates a tenant
    /// only after it has written all of those objects, because until then another share may be writing to the tenant.
    pub fn with_expected_object_counts(self, counts: &[(Tenant, u64)]) -> Self {
        self.target.set_expected_object_counts(counts);
        self.unwritten.lock().extend(counts.iter().cloned());
        self
    }

    /// Counts the objects of `page` as written, and returns the tenants of its `window` that can now be deactivated.
    /// The tenant `last` stays active if the next batch may have more objects for it. In a share of a partitioned job,
    /// every tenant stays active until all its expected objects are written.
    fn tenants_to_deactivate_after_page(
        &self,
        mut window: Vec<Tenant>,
        page: &Page,
        last: Option<&Tenant>,
    ) -> Vec<Tenant> {
        let mut unwritten = self.unwritten.lock();
        for key in &page.keys {
            if let Some(count) = unwritten.get_mut(&key.tenant) {
                *count = count.saturating_sub(1);
            }
        }
        let is_share = self.collections.iter().any(|it| it.is_job_share());
        window.retain(|it| unwritten.get(it) == Some(&0) || !is_share && Some(it) != last);
        window
    }
}

impl<K: Sink> Sink for ActivatingSink<K> {
    type Batch = WindowedBatch<K::Batch>;
    const NEEDS_INTENT: bool = K::NEEDS_INTENT;
    const WORKERS: u32 = K::WORKERS;
    const MAX_PAGE_OBJECTS: u32 = K::MAX_PAGE_OBJECTS;
    const PAGES_PER_LANE: usize = K::PAGES_PER_LANE;

    fn begin(&self, lane: &Lane) -> Self::Batch {
        WindowedBatch {
            lane: lane.clone(),
            current: self.collections.is_empty().then(|| self.sink.begin(lane)),
            in_use: Vec::new(),
            windows: VecDeque::new(),
            last: None,
            to_deactivate: Vec::new(),
            applied: None,
            done: 0,
        }
    }

    fn append(&self, batch: &mut Self::Batch, page: &Page) -> Result<Appetite> {
        if let Some(whole) = &mut batch.current {
            return self.sink.append(whole, page);
        }
        let unreadable = page.unreadable.iter().map(|reject| &reject.key);
        let tenants = page.keys.iter().chain(unreadable).map(|key| &key.tenant);
        let is_inactive =
            |tenant: &Tenant| self.collections.iter().any(|it| it.manages_tenant(tenant));
        // Nothing is known about the sizes of the tenants in other collections.
        let size = match &self.collections[..] {
            [only] => only.window_size(),
            _ => Arc::default(),
        };
        for window in size.divide_into_windows(tenants, is_inactive) {
            let part = TenantMask(window.clone()).filter_page(page);
            batch.windows.push_back((window, part));
        }
        batch.last = page.keys.last().map(|key| key.tenant.clone());
        Ok(Appetite::Full)
    }

    async fn apply(&self, batch: &mut Self::Batch) -> Result<Applied> {
        loop {
            if let Some(current) = &mut batch.current {
                let applied = self.sink.apply(current).await?;
                batch.done += K::done(current) + 1;
                batch.current = None;
                batch.in_use.clear();
                match &mut batch.applied {
                    Some(sum) => sum.add(applied),
                    None => batch.applied = Some(applied),
                }
                if let Some((window, page)) = batch.windows.pop_front() {
                    self.record_borrowed_tenant_writes(&page, OwnWritesFile::record_write_end)?;
                    batch.to_deactivate =
                        self.tenants_to_deactivate_after_page(window, &page, batch.last.as_ref());
                }
            }
            for inactive in &self.collections {
                inactive
                    .deactivate_idle_tenants_among(&batch.to_deactivate)
                    .await?;
            }
            let Some((window, page)) = batch.windows.front() else {
                let applied = batch.applied.take();
                return applied.ok_or_else(|| Error::new(Kind::Failed, "a batch has no page"));
            };
            let mut in_use = Vec::new();
            for inactive in &self.collections {
                in_use.extend(Box::pin(inactive.activate_and_hold_tenants(window)).await?);
            }
            self.record_borrowed_tenant_writes(page, OwnWritesFile::record_write_start)?;
            let mut next = self.sink.begin(&batch.lane);
            self.sink.append(&mut next, page)?;
            batch.current = Some(next);
            batch.in_use = in_use;
        }
    }

    fn done(batch: &Self::Batch) -> usize {
        batch.done + batch.current.as_ref().map_or(0, K::done)
    }

    fn barrier(&self) -> Result<()> {
        self.sink.barrier()
    }
}

/// A mask that reduces a page to the objects of some tenants. The list of tenants must be sorted.
struct TenantMask(Vec<Tenant>);

impl TenantMask {
    fn includes_key(&self, key: &Key) -> bool {
        self.0.binary_search(&key.tenant).is_ok()
    }

    /// Returns the part of a page that belongs to the tenants of this mask.
    fn filter_page(self, page: &Page) -> Page {
        let unreadable = page.unreadable.iter();
        Page {
            keys: page
                .keys
                .iter()
                .filter(|it| self.includes_key(it))
                .cloned()
                .collect(),
            unreadable: unreadable
                .filter(|it| self.includes_key(&it.key))
                .cloned()
                .collect(),
            unselected: Vec::new(),
            objects: Arc::new(Masked(page.objects.clone(), self)),
            end: page.end.clone(),
            bytes: page.bytes,
            is_last: page.is_last,
        }
    }
}

impl Mask for TenantMask {
    fn shows(&self, _: usize, key: &Key) -> bool {
        self.includes_key(key)
    }
}
