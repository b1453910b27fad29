//! Reads inactive tenants: activates a few at a time, reads them, and deactivates them again.
//!
//! Tenants are recorded before they are activated, so that a later run can deactivate them. The activated tenants of a
//! lane form a window; windows follow each other in the order of the tenants, and the lane's cursor shows which one is
//! open. A lane with inactive tenants is not split.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::commands::live::handle::{Fields, Handle};
use crate::commands::live::identity::Guard;
use crate::commands::live::obligations;
use crate::error::Result;
use crate::job::{Bounds, Cursor, Intent, Lane, LaneId, Member, Receipt};
use crate::journal::{JobFolder, Note, Obligation};
use crate::model::{Key, ObjectId, Tenant};
use crate::pipe::{Budget, Page, Source};
use crate::weaviate::CollectionSource;

/// The maximum number of inactive tenants that are activated at the same time.
pub(crate) const WINDOW: usize = 8;

/// In the job's state: the number of activated tenants whose count differs from the number of objects read.
pub(crate) const UNCOUNTED: Note<u64> = Note::named("uncounted tenants");

/// Inactive tenants that may be activated while they are read, and the job that deactivates them.
pub(crate) struct TenantsToActivate {
    pub tenants: BTreeSet<Tenant>,
    pub folder: Arc<JobFolder>,
}

/// The tenants of a lane that are currently activated.
struct Window {
    member: Member,
    owed: Obligation,
    tenants: Vec<String>,
    /// False once their deactivation was requested. Even if the request failed, they may be inactive.
    is_active: bool,
    /// True once no replica of its tenants is seen to be stale. They are repaired only while they are active.
    is_checked: bool,
    /// True until a page of the window was read.
    is_unseen: bool,
    /// The last key of the window; `None` means the end of the lane.
    end: Option<Key>,
}

/// A source that reads a collection.
pub(crate) trait OfCollection: Source {
    /// One of its pages with the keys that the server knows.
    fn as_stored<'p>(&self, page: &'p Page) -> Cow<'p, Page> {
        Cow::Borrowed(page)
    }
}

impl OfCollection for CollectionSource {
    fn as_stored<'p>(&self, page: &'p Page) -> Cow<'p, Page> {
        CollectionSource::as_stored(self, page)
    }
}

/// A collection whose inactive tenants are activated while they are read.
pub(crate) struct ActivatingSource<S = CollectionSource> {
    source: S,
    live: Handle,
    folder: Arc<JobFolder>,
    /// All tenants to read, in order; true for those that must be activated.
    tenants: BTreeMap<Tenant, bool>,
    windows: tokio::sync::Mutex<HashMap<LaneId, Window>>,
    /// Checks the identity of the collection before each page, and collects witnesses.
    guard: Option<Arc<Guard>>,
    /// False if the objects of activated tenants are not counted.
    is_counting: bool,
    /// The number of objects read in each activated tenant.
    read: crate::sync::Mutex<HashMap<Tenant, u64>>,
    /// The number of objects in the other tenants that were read and are not selected.
    unselected: Arc<AtomicU64>,
}

impl<S: OfCollection> ActivatingSource<S> {
    /// Reads `tenants` and activates those in `asleep` for it.
    pub fn new(
        source: S,
        live: &Handle,
        folder: &Arc<JobFolder>,
        tenants: &[Tenant],
        to_activate: &BTreeSet<Tenant>,
    ) -> Self {
        let with_need = |tenant: &Tenant| (tenant.clone(), to_activate.contains(tenant));
        ActivatingSource {
            source,
            live: live.clone(),
            folder: folder.clone(),
            tenants: tenants.iter().map(with_need).collect(),
            windows: tokio::sync::Mutex::default(),
            guard: None,
            is_counting: true,
            read: crate::sync::Mutex::default(),
            unselected: Arc::default(),
        }
    }

    /// Counts the objects that are read and not selected, except in tenants that it activates.
    pub fn counting_unselected(self, unselected: Arc<AtomicU64>) -> Self {
        ActivatingSource { unselected, ..self }
    }

    /// Counts the objects of a page that is returned.
    fn count_page(&self, page: &Page) {
        let all = page.keys.iter().chain(&page.unselected);
        all.for_each(|key| self.add(&key.tenant, 1));
        let unselected = self.unselected_in(page);
        self.unselected.fetch_add(unselected, Ordering::Relaxed);
    }

    /// Reverts [`ActivatingSource::count_page`].
    fn take_back(&self, page: &Page) {
        let mut read = self.read.lock();
        for key in page.keys.iter().chain(&page.unselected) {
            if let Some(count) = read.get_mut(&key.tenant) {
                *count = count.saturating_sub(1);
            }
        }
        let unselected = self.unselected_in(page);
        self.unselected.fetch_sub(unselected, Ordering::Relaxed);
    }

    /// The objects that are not selected, except in tenants that are activated.
    fn unselected_in(&self, page: &Page) -> u64 {
        let is_other = |key: &&Key| self.tenants.get(&key.tenant) != Some(&true);
        page.unselected.iter().filter(is_other).count() as u64
    }

    /// Checks with `guard` that it is still the same collection.
    pub fn guarded(self, guard: Option<Arc<Guard>>) -> Self {
        ActivatingSource { guard, ..self }
    }

    /// For a pass after the one that has counted them.
    pub fn without_counts(self) -> Self {
        ActivatingSource {
            is_counting: false,
            ..self
        }
    }

    async fn recognise(&self) -> Result<()> {
        match &self.guard {
            Some(guard) => guard.check_if_stale().await,
            None => Ok(()),
        }
    }

    /// Passes a page to the guard for witnesses. After a failure the identity must be checked again.
    async fn tell(&self, fetched: &Result<Page>, is_woken: bool) -> Result<()> {
        match (&self.guard, fetched) {
            (Some(guard), Ok(page)) if is_woken => {
                Box::pin(guard.saw_activated(&self.source.as_stored(page))).await
            }
            (Some(guard), Ok(page)) => guard.saw(&self.source.as_stored(page)),
            (Some(guard), Err(_)) => {
                guard.distrust();
                Ok(())
            }
            (None, _) => Ok(()),
        }
    }

    /// Adds the objects that earlier runs have read.
    pub fn count_read(&self, receipts: &[&Receipt]) {
        for tally in receipts.iter().flat_map(|receipt| &receipt.tenants) {
            self.add(&tally.tenant, tally.count);
        }
    }

    fn add(&self, tenant: &Tenant, count: u64) {
        if self.tenants.get(tenant) == Some(&true) {
            let mut read = self.read.lock();
            *read.entry(tenant.clone()).or_default() += count;
        }
    }

    fn read_of(&self, tenant: &Tenant) -> u64 {
        let read = self.read.lock();
        read.get(tenant).copied().unwrap_or(0)
    }

    fn activates_any(&self) -> bool {
        self.tenants.values().any(|must_activate| *must_activate)
    }

    /// The inactive tenants after the cursor that are activated together, and the last key of their window.
    fn window_at(&self, lane: &Lane, cursor: &Cursor) -> (Vec<String>, Option<Key>) {
        let (from, until) = match (&lane.bounds, cursor) {
            (Bounds::Keys { until, .. }, Cursor::After(key)) => (Some(key), until.as_ref()),
            (Bounds::Keys { after, until }, _) => (after.as_ref(), until.as_ref()),
            _ => (None, None),
        };
        let is_ahead = |tenant: &Tenant| {
            from.is_none_or(|from| {
                *tenant > from.tenant || *tenant == from.tenant && from.id != ObjectId::MAX
            }) && until.is_none_or(|until| *tenant <= until.tenant)
        };
        let (mut to_activate, mut last) = (Vec::new(), None);
        for (tenant, must_activate) in self.tenants.iter().filter(|(tenant, _)| is_ahead(tenant)) {
            if *must_activate && to_activate.len() == WINDOW {
                return (to_activate, last);
            }
            if *must_activate {
                to_activate.push(tenant.to_string());
            }
            last = Some(Key {
                tenant: tenant.clone(),
                id: ObjectId::MAX,
            });
        }
        (to_activate, None)
    }

    /// Activates the tenants at the cursor, if they are not yet active. Returns the last key of their window.
    async fn open(&self, lane: &Lane, cursor: &Cursor) -> Result<Option<Key>> {
        let mut windows = self.windows.lock().await;
        if let Some(window) = windows.get_mut(&lane.id) {
            let is_inside = match (cursor, &window.end) {
                (Cursor::After(key), Some(end)) => key < end,
                _ => true,
            };
            if is_inside {
                if !window.is_active {
                    self.activate(&window.tenants).await?;
                    window.is_active = true;
                }
                self.check_replicas(window).await?;
                return Ok(window.end.clone());
            }
            self.close(window).await?;
            windows.remove(&lane.id);
        }
        let (tenants, end) = self.window_at(lane, cursor);
        let window = Window {
            member: lane.member,
            owed: self.activate(&tenants).await?,
            tenants,
            is_active: true,
            is_checked: false,
            is_unseen: true,
            end: end.clone(),
        };
        let window = windows.entry(lane.id).insert_entry(window).into_mut();
        self.check_replicas(window).await?;
        Ok(end)
    }

    async fn check_replicas(&self, window: &mut Window) -> Result<()> {
        if !window.is_checked {
            let tenants = window.tenants.iter().map(|name| Tenant::named(name));
            Box::pin(self.keys_of(tenants.collect()).check_replica()).await?;
            window.is_checked = true;
        }
        Ok(())
    }

    fn keys_of(&self, tenants: Vec<Tenant>) -> CollectionSource {
        self.live.source(Fields::ListedKeys, tenants)
    }

    async fn activate(&self, tenants: &[String]) -> Result<Obligation> {
        obligations::activate(&self.folder, &self.live.client, &self.live.name, tenants).await
    }

    /// Counts the objects in the window and deactivates its tenants.
    async fn close(&self, window: &mut Window) -> Result<()> {
        if window.is_active && self.is_counting {
            self.count(window.member, &window.tenants).await?;
        }
        window.is_active = false;
        obligations::deactivate(&self.live.client, &self.live.name, &window.tenants).await?;
        self.folder.discharge(&window.owed)
    }

    /// Compares the number of objects in the tenants with the number that was read.
    async fn count(&self, member: Member, tenants: &[String]) -> Result<()> {
        let tenants: Vec<Tenant> = tenants.iter().map(|name| Tenant::named(name)).collect();
        let counts = self
            .live
            .client
            .counts_of(&self.live.name, &tenants)
            .await?;
        let mut uncounted = 0;
        for (tenant, count) in tenants.iter().zip(counts) {
            uncounted += u64::from(!self.has_read_all(tenant, count).await?);
        }
        if uncounted > 0 {
            let why = "an activated tenant has another count than the objects that it lists";
            self.live
                .client
                .note_lacking(&self.live.name, why.to_owned());
            let note = UNCOUNTED.of_member(member);
            let before = note.of(&self.folder.state()?)?.unwrap_or(0);
            self.folder.update_state(|state| {
                note.set(state, &(before + uncounted));
            })?;
        }
        Ok(())
    }

    /// Replicas count the objects whose deletion they have missed, some for ever. So if the count differs, a listing of
    /// each node decides, where there is one.
    async fn has_read_all(&self, tenant: &Tenant, count: u64) -> Result<bool> {
        let (client, name, read) = (&self.live.client, &self.live.name, self.read_of(tenant));
        if count == read || !client.checks_replicas(name) || !client.lists_each_node() {
            return Ok(count == read);
        }
        let listed = Box::pin(self.keys_of(vec![tenant.clone()]).count_by_listing(tenant)).await?;
        Ok(listed == Some(read) && !client.evidence(name).misses_a_node(read, count))
    }

    /// True for the first page of tenants that were just activated.
    async fn is_first_sight(&self, lane: &Lane, fetched: &Result<Page>) -> bool {
        let mut windows = self.windows.lock().await;
        let is_filled = fetched.as_ref().is_ok_and(|page| !page.keys.is_empty());
        match windows.get_mut(&lane.id).filter(|_| is_filled) {
            Some(window) => std::mem::take(&mut window.is_unseen),
            None => false,
        }
    }

    async fn close_lane(&self, lane: LaneId) -> Result<()> {
        let mut windows = self.windows.lock().await;
        if let Some(window) = windows.get_mut(&lane) {
            self.close(window).await?;
            windows.remove(&lane);
        }
        Ok(())
    }
}

/// The part of the lane whose tenants are activated.
fn up_to(lane: &Lane, end: &Option<Key>) -> Lane {
    let mut part = lane.clone();
    if let (Bounds::Keys { until, .. }, Some(end)) = (&mut part.bounds, end)
        && until.as_ref().is_none_or(|until| end < until)
    {
        *until = Some(end.clone());
    }
    part
}

impl<S: OfCollection> Source for ActivatingSource<S> {
    const SIZE_UNKNOWN: bool = S::SIZE_UNKNOWN;

    fn lanes(&self) -> Vec<Bounds> {
        self.source.lanes()
    }

    async fn fetch(&self, lane: &Lane, cursor: &Cursor, budget: Budget) -> Result<Page> {
        self.recognise().await?;
        if !self.activates_any() {
            let fetched = self.source.fetch(lane, cursor, budget).await;
            self.tell(&fetched, false).await?;
            return fetched.inspect(|page| self.count_page(page));
        }
        let end = self.open(lane, cursor).await?;
        let part = up_to(lane, &end);
        let fetched = self.source.fetch(&part, cursor, budget).await;
        let is_woken = self.is_first_sight(lane, &fetched).await;
        self.tell(&fetched, is_woken).await?;
        let mut page = fetched?;
        self.count_page(&page);
        if !page.is_last {
            return Ok(page);
        }
        // Counts and deactivates before it returns the page: after an error the page is requested again.
        let closed = self.close_lane(lane.id).await;
        if closed.is_err() {
            self.take_back(&page);
            closed?;
        }
        if part.bounds != lane.bounds {
            page.is_last = false;
            page.end = end.map_or(page.end, Cursor::After);
        }
        Ok(page)
    }

    async fn again(&self, lane: &Lane, intent: &Intent, keys: &[Key]) -> Result<Page> {
        self.recognise().await?;
        if self.activates_any() {
            self.open(lane, &lane.cursor).await?;
        }
        let page = self.source.again(lane, intent, keys).await?;
        page.keys.iter().for_each(|key| self.add(&key.tenant, 1));
        Ok(page)
    }

    async fn split_point(&self, lane: &Lane, page: &Page) -> Result<Option<Cursor>> {
        match self.activates_any() {
            true => Ok(None),
            false => self.source.split_point(lane, page).await,
        }
    }

    async fn skip_unreadable(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        reason: &str,
    ) -> Result<Option<Page>> {
        if !self.activates_any() {
            return self.source.skip_unreadable(lane, cursor, reason).await;
        }
        let end = self.open(lane, cursor).await?;
        let part = up_to(lane, &end);
        let passed = self.source.skip_unreadable(&part, cursor, reason).await?;
        Ok(passed.map(|mut page| {
            let unreadable = page.unreadable.iter();
            unreadable.for_each(|reject| self.add(&reject.key.tenant, 1));
            // If the window has no more objects, the next one follows.
            page.is_last = page.is_last && part.bounds == lane.bounds;
            page
        }))
    }
}
