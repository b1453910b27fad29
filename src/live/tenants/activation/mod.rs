//! Reads the tenants of a collection in order. It activates inactive tenants a few at a time, and skips deleted ones.
//!
//! A window is the small group of inactive tenants that one lane keeps active while it reads them. A lane is read in
//! parts. A part ends before the next tenant that cannot be read in its present state, or with the last tenant of the
//! window. A lane with inactive tenants is not split. `temporary_activation` records and undoes the activations, and
//! `read_counts` checks that each activated tenant was read whole.

mod read_counts;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::error::Result;
use crate::job::{Bounds, Cursor, Intent, Lane, LaneId};
use crate::journal::{Flag, JobFolder, NoteName};
use crate::live::handle::CollectionHandle;
use crate::live::identity::IdentityGuard;
use crate::live::tenants::presence::{TenantObstacle, TenantStateTracker};
use crate::live::tenants::visits::WindowVisitor;
use crate::live::tenants::window::TenantWindow;
use crate::live::tenants::window_size::MAX_WINDOW_TENANTS;
use crate::model::{Key, ObjectId, Tenant};
use crate::pipe::{Budget, Page, Selection, Source};
use crate::sync::Mutex;
use crate::weaviate::CollectionSource;
use read_counts::{TenantReadCounts, key_counts_by_tenant};

/// The number of tenants that the server can list at a lower cost than one page of objects. The reader uses this number
/// to decide how many pages it reads between two requests for the states of all tenants.
const TENANTS_LISTED_PER_PAGE: u64 = 500;

/// A flag in the job's state: the job has left out a deactivated tenant, although it may have read some of its objects.
pub(crate) const TENANT_CUT_SHORT: Flag = Flag::new(NoteName::TENANT_CUT_SHORT);

/// The inactive tenants that a job may activate while it reads them, with the folder of that job, which records the
/// activations so that they are undone.
pub(crate) struct TenantsToActivate {
    pub tenants: BTreeSet<Tenant>,
    pub folder: Arc<JobFolder>,
    /// The link to a stage that works on each window of activated tenants before the window is read; `None` without
    /// such a stage.
    pub visitor: Option<WindowVisitor>,
}

/// What a reader does when it reaches a tenant that has been deactivated and that the job may not activate.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum IfUnreadable {
    /// Request the tenant anyway, so that the server's refusal fails the read.
    Fail,
    /// Skip the tenant, and set the flag `TENANT_CUT_SHORT` if some of its objects may have been read.
    LeaveOut,
    /// Skip the tenant and record nothing. This suits a pass that only checks what an earlier pass has read.
    Ignore,
}

/// A source that reads a live collection. Its pages may name objects and tenants differently from the server, so it can
/// translate those names back.
pub(crate) trait CollectionBackedSource: Source {
    /// Returns a page of this source with the keys under which the server stores the objects, undoing any renaming.
    fn page_with_key_renaming_undone<'p>(&self, page: &'p Page) -> Cow<'p, Page> {
        Cow::Borrowed(page)
    }

    /// Translates a tenant name in a page of this source into the name that the tenant has on the server.
    fn tenant_name_on_server<'t>(&'t self, tenant: &'t Tenant) -> &'t Tenant {
        tenant
    }

    /// Reads the next page like [`Source::fetch`], and may use the known numbers of objects in the tenants that were
    /// just activated.
    fn fetch_page_using_known_counts(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        budget: Budget,
        _counts: &BTreeMap<Tenant, u64>,
    ) -> impl Future<Output = Result<Page>> + Send {
        self.fetch(lane, cursor, budget)
    }
}

impl CollectionBackedSource for CollectionSource {
    fn page_with_key_renaming_undone<'p>(&self, page: &'p Page) -> Cow<'p, Page> {
        CollectionSource::with_original_tenant(self, page)
    }

    fn tenant_name_on_server<'t>(&'t self, tenant: &'t Tenant) -> &'t Tenant {
        CollectionSource::tenant_on_server(self, tenant)
    }

    fn fetch_page_using_known_counts(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        budget: Budget,
        counts: &BTreeMap<Tenant, u64>,
    ) -> impl Future<Output = Result<Page>> + Send {
        CollectionSource::fetch_with_counts(self, lane, cursor, budget, counts)
    }
}

/// A source that wraps the reader of a collection. It activates inactive tenants while they are read, and deactivates
/// them afterwards.
pub(crate) struct ActivatingSource<S = CollectionSource> {
    source: S,
    live: CollectionHandle,
    folder: Arc<JobFolder>,
    /// All tenants to read, sorted.
    tenants: Vec<Tenant>,
    presence: Arc<TenantStateTracker>,
    /// True if the source adapts when applications delete or deactivate tenants. Otherwise such a change is an error.
    is_following: bool,
    if_unreadable: IfUnreadable,
    /// The number of pages requested so far. It is `Some` only if a read would activate an inactive tenant, so that the
    /// states of the tenants must be requested again between pages.
    pages: Option<AtomicU64>,
    /// For each lane, the inactive tenants that it has activated and is reading.
    windows: tokio::sync::Mutex<HashMap<LaneId, TenantWindow>>,
    visitor: Option<WindowVisitor>,
    /// The guard that checks before each page that the collection was not replaced, and collects witnesses from the
    /// pages.
    guard: Option<Arc<IdentityGuard>>,
    /// True if the objects read in each activated tenant are compared with the server's count. False if the source
    /// reads only some objects of its tenants.
    is_counting: bool,
    numbers: Mutex<TenantReadCounts>,
    /// The filter of the job, if it selects only some objects. It is needed to list a tenant again, because the journal
    /// does not count the unselected objects that an earlier attempt has read.
    selection: Option<Selection>,
    /// The number of objects that were read but not selected by the job's filter, in tenants that needed no activation.
    unselected: Arc<AtomicU64>,
}

/// The next stretch of a lane that can be read without activating or skipping another tenant.
struct LanePart {
    lane: Lane,
    cursor: Cursor,
    /// The last key of this part of the lane; `None` if the part reaches to the end of the lane.
    end: Option<Key>,
}

impl<S: CollectionBackedSource> ActivatingSource<S> {
    /// Wraps `source`, which reads `tenants`, so that the tenants in `to_activate` are active while they are read.
    pub fn new(
        source: S,
        live: &CollectionHandle,
        folder: &Arc<JobFolder>,
        tenants: &[Tenant],
        to_activate: &BTreeSet<Tenant>,
    ) -> Self {
        let mut tenants = tenants.to_vec();
        tenants.sort();
        ActivatingSource {
            source,
            live: live.clone(),
            folder: folder.clone(),
            tenants,
            // With an empty list of tenants, `TenantStateTracker` tracks no changes.
            presence: TenantStateTracker::new(live, &[], to_activate, false),
            is_following: false,
            if_unreadable: IfUnreadable::Fail,
            pages: None,
            windows: tokio::sync::Mutex::default(),
            visitor: None,
            guard: None,
            is_counting: true,
            numbers: Mutex::default(),
            selection: None,
            unselected: Arc::default(),
        }
    }

    /// Makes the source adapt when applications delete or deactivate tenants, which `presence` tracks.
    pub fn with_tenant_tracker(self, presence: &Arc<TenantStateTracker>) -> Self {
        ActivatingSource {
            presence: presence.clone(),
            is_following: true,
            pages: presence
                .has_auto_tenant_activation()
                .then(AtomicU64::default),
            ..self
        }
    }

    /// Sets what the source does at a deactivated tenant that it may not activate. By default, the read fails.
    pub fn with_unreadable_tenant_handling(self, if_unreadable: IfUnreadable) -> Self {
        ActivatingSource {
            if_unreadable,
            ..self
        }
    }

    /// Makes the source add to `unselected` the number of objects that it reads and the job's filter does not select.
    /// Objects in tenants that the source activates are not added.
    pub fn with_unselected_object_counter(self, unselected: Arc<AtomicU64>) -> Self {
        ActivatingSource { unselected, ..self }
    }

    /// Makes the source check with `guard`, before it reads, that the collection was not replaced by another of the
    /// same name.
    pub fn with_identity_guard(self, guard: Option<Arc<IdentityGuard>>) -> Self {
        ActivatingSource { guard, ..self }
    }

    /// Makes the source hand each window of activated tenants to `visitor` before it reads those tenants.
    pub fn with_window_visitor(self, visitor: Option<WindowVisitor>) -> Self {
        ActivatingSource { visitor, ..self }
    }

    /// Turns off the comparison of the objects read in each activated tenant with the server's count. This suits a pass
    /// after the one that has compared them.
    pub fn without_count_checks(self) -> Self {
        ActivatingSource {
            is_counting: false,
            ..self
        }
    }

    /// The tenants that a lane has yet to read, wholly or in part, if it stands at the key `from` and ends at `until`.
    fn remaining_lane_tenants(&self, from: Option<&Key>, until: Option<&Key>) -> &[Tenant] {
        let is_read = |it: &Tenant| from.is_some_and(|from| Key::last_in(it) <= *from);
        let rest = &self.tenants[self.tenants.partition_point(is_read)..];
        &rest[..rest.partition_point(|it| until.is_none_or(|until| *it <= until.tenant))]
    }

    /// True if the source skips a tenant that is in this state: always if the tenant is deleted, never if the job may
    /// activate it, and otherwise as `if_unreadable` says.
    fn skips_tenant_with_obstacle(&self, obstacle: TenantObstacle) -> bool {
        match obstacle {
            TenantObstacle::Inactive => false,
            TenantObstacle::Unreadable(_) => self.if_unreadable != IfUnreadable::Fail,
            TenantObstacle::Deleted => true,
        }
    }

    /// True if the tenant was last seen inactive, and the job may activate it.
    fn needs_activation(&self, tenant: &Tenant) -> bool {
        self.presence.obstacle_to_reading_tenant(tenant) == Some(TenantObstacle::Inactive)
    }

    /// Chooses the next window of inactive tenants from the tenants `ahead`. `page` is the number of objects in a page.
    ///
    /// If applications may use the tenants, the window covers only as many tenants as fill about one page. While the
    /// job keeps a tenant active, nobody can tell that an application has activated it too.
    fn choose_next_window(&self, ahead: &[Tenant], page: u32) -> TenantWindow {
        let reach = if self.is_following {
            let numbers = self.numbers.lock();
            (u64::from(page) * numbers.read.len() as u64 / numbers.total.max(1)).max(1) as usize
        } else {
            usize::MAX
        };
        let reached = ahead
            .iter()
            .take(reach)
            .take_while(|it| !self.presence.is_deleted_or_unreadable(it));
        let inactive = reached.filter(|it| self.needs_activation(it));
        let tenants = Vec::from_iter(inactive.take(MAX_WINDOW_TENANTS).cloned());
        let enough_objects = if self.is_following {
            u64::from(page)
        } else {
            u64::MAX
        };
        let size = match &self.visitor {
            Some(visitor) => visitor.size.clone_for_tenant_subset(&tenants),
            None => self
                .presence
                .with_locked_window_size(|it| it.clone_for_tenant_subset(&tenants)),
        };
        TenantWindow::new_growable(tenants, size, enough_objects)
    }

    /// Finds the next stretch of a lane that can be read without activating or skipping a further tenant, and activates
    /// the inactive tenants in that stretch. `page` is the number of objects in a page.
    async fn activate_next_lane_part(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        page: u32,
    ) -> Result<LanePart> {
        let mut part = LanePart {
            lane: lane.clone(),
            cursor: cursor.clone(),
            end: None,
        };
        let (from, until) = match (&lane.bounds, cursor) {
            (Bounds::Keys { until, .. }, Cursor::After(key)) => (Some(key), until.as_ref()),
            (Bounds::Keys { after, until }, _) => (after.as_ref(), until.as_ref()),
            _ => return Ok(part),
        };

        let mut ahead = self.remaining_lane_tenants(from, until);
        while let [first, rest @ ..] = ahead
            && let Some(obstacle) = self.presence.obstacle_to_reading_tenant(first)
            && self.skips_tenant_with_obstacle(obstacle)
        {
            let is_inside = |key: &Key| key.tenant == *first && key.id != ObjectId::MAX;
            let is_cut =
                !self.is_counting || from.is_some_and(is_inside) || until.is_some_and(is_inside);
            if is_cut
                && obstacle != TenantObstacle::Deleted
                && self.if_unreadable == IfUnreadable::LeaveOut
            {
                self.folder
                    .update_state(|state| TENANT_CUT_SHORT.set(state))?;
            }
            part.cursor = Cursor::After(Key::last_in(first));
            ahead = rest;
        }
        let Some(first) = ahead.first() else {
            return Ok(part);
        };

        let fits = |open: &[Tenant]| {
            open.contains(first) || !self.needs_activation(first) && open.last() > Some(first)
        };
        let next = || {
            if self.needs_activation(first) {
                self.choose_next_window(ahead, page)
            } else {
                TenantWindow::new(Vec::new())
            }
        };
        let open = Box::pin(self.keep_or_replace_window(lane, fits, next)).await?;

        let is_in_the_way = |tenant: &Tenant, obstacle| {
            let is_closed = obstacle == TenantObstacle::Inactive && !open.contains(tenant);
            (is_closed || self.skips_tenant_with_obstacle(obstacle))
                && tenant > first
                && self.tenants.binary_search(tenant).is_ok()
        };
        let stop = self
            .presence
            .next_tenant_with_obstacle(first, is_in_the_way);
        let is_within = |it: &Tenant| {
            stop.as_ref().is_none_or(|stop| it < stop) && open.last().is_none_or(|last| it <= last)
        };
        if let ([.., last], [_, ..]) = ahead.split_at(ahead.partition_point(is_within))
            && let Bounds::Keys { until, .. } = &mut part.lane.bounds
        {
            part.end = Some(Key::last_in(last));
            until.clone_from(&part.end);
        }
        Ok(part)
    }

    /// Keeps the lane's window of activated tenants if it `fits`, and otherwise replaces it by the one that `next`
    /// returns. Makes sure that the tenants of the window are active, and returns them.
    async fn keep_or_replace_window(
        &self,
        lane: &Lane,
        fits: impl FnOnce(&[Tenant]) -> bool,
        next: impl FnOnce() -> TenantWindow,
    ) -> Result<Vec<Tenant>> {
        let is_whole = |it: &TenantWindow| {
            !it.tenants
                .iter()
                .any(|it| self.presence.is_deleted_or_unreadable(it))
        };
        let is_kept = self
            .windows
            .lock()
            .await
            .get(&lane.id)
            .is_some_and(|it| is_whole(it) && fits(&it.tenants));
        if !is_kept {
            self.check_and_deactivate_window(lane, None).await?;
            let window = next();
            if !window.tenants.is_empty() {
                self.windows.lock().await.insert(lane.id, window);
            }
        }
        let mut windows = self.windows.lock().await;
        let Some(window) = windows.get_mut(&lane.id) else {
            return Ok(Vec::new());
        };
        window
            .activate_and_check_replicas(&self.live, &self.folder, self.visitor.as_ref())
            .await?;
        self.presence
            .with_locked_window_size(|it| it.mark_small_tenants(&window.counts));
        Ok(window.tenants.clone())
    }

    /// Ends the lane's window of activated tenants: compares their counts with the objects read, and deactivates them.
    /// `last` is a page whose objects are not yet in the numbers of objects read.
    async fn check_and_deactivate_window(&self, lane: &Lane, last: Option<&Page>) -> Result<()> {
        let mut windows = self.windows.lock().await;
        let Some(window) = windows.get_mut(&lane.id) else {
            return Ok(());
        };
        window
            .tenants
            .iter()
            .for_each(|tenant| self.add_read_count(tenant, 0));
        if self.is_counting && window.is_active {
            let mut tenants = window.tenants.clone();
            tenants.retain(|it| {
                lane.bounds.may_contain_tenant(it) && !self.presence.is_deleted_or_unreadable(it)
            });
            Box::pin(self.record_count_mismatches(lane, &tenants, last)).await?;
        }
        Box::pin(window.deactivate(&self.live, &self.folder)).await?;
        windows.remove(&lane.id);
        Ok(())
    }

    /// Runs the request `read` after checking that the collection is still the same one, and repeats it if a change of
    /// tenants has made it fail. After a failure, the identity of the collection and the lane's activated tenants are
    /// checked again.
    async fn read_with_identity_check<T, F: Future<Output = Result<T>>>(
        &self,
        lane: &Lane,
        read: impl Fn() -> F,
    ) -> Result<T> {
        let read = &read;
        let once = || async move {
            if let Some(guard) = &self.guard {
                Box::pin(guard.check_identity_if_due()).await?;
            }
            let outcome = Box::pin(read()).await;
            if outcome.is_err() {
                self.guard
                    .iter()
                    .for_each(|guard| guard.invalidate_last_check());
                self.windows
                    .lock()
                    .await
                    .entry(lane.id)
                    .and_modify(|it| it.is_active = false);
            }
            outcome
        };
        self.presence.retry_if_tenants_changed(once).await
    }

    /// Reads the next page of a lane, after activating the tenants that it needs, and shows the page to the identity
    /// guard.
    async fn activate_and_fetch_page(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        budget: Budget,
    ) -> Result<Page> {
        let every = 1 + self.tenants.len() as u64 / TENANTS_LISTED_PER_PAGE;
        if let Some(pages) = &self.pages
            && pages.fetch_add(1, Ordering::Relaxed).is_multiple_of(every)
        {
            self.presence.refresh_deactivations_and_deletions().await?;
        }
        let part = self
            .activate_next_lane_part(lane, cursor, budget.objects)
            .await?;
        let counts = (self.windows.lock().await.get(&lane.id)).map(|it| it.counts.clone());
        let counts = counts.unwrap_or_default();
        let page = (self.source)
            .fetch_page_using_known_counts(&part.lane, &part.cursor, budget, &counts)
            .await?;
        if let Some(guard) = self.guard.as_ref()
            && !page.keys.is_empty()
        {
            let is_first = |window: &mut TenantWindow| std::mem::take(&mut window.is_unseen);
            if self
                .windows
                .lock()
                .await
                .get_mut(&lane.id)
                .is_some_and(is_first)
            {
                Box::pin(guard.save_activated_tenant_witnesses(
                    &self.source.page_with_key_renaming_undone(&page),
                ))
                .await?;
            } else {
                guard.add_candidate_witnesses_from_page(
                    &self.source.page_with_key_renaming_undone(&page),
                )?;
            }
        }
        self.convert_to_lane_page(part, page).await
    }

    /// Turns a page that was read from a part of a lane into a page of the whole lane, and counts its objects. At the
    /// end of the part, the activated tenants are deactivated first, because after an error the page is requested
    /// again.
    async fn convert_to_lane_page(&self, part: LanePart, mut page: Page) -> Result<Page> {
        if page.is_last {
            self.check_and_deactivate_window(&part.lane, Some(&page))
                .await?;
            if let Some(end) = part.end {
                page.is_last = false;
                page.end = Cursor::After(end);
            } else if let (
                Bounds::Keys {
                    until: Some(until), ..
                },
                Cursor::After(end),
            ) = (part.lane.bounds, &mut page.end)
            {
                // The lane may end inside a tenant that was passed over.
                *end = until.min(end.clone());
            }
        }
        self.count_page_as_read(&page);
        Ok(page)
    }

    /// Reads the objects of an interrupted batch again, with their inactive tenants activated. Leaves out the objects
    /// of deleted tenants.
    async fn activate_and_reread_batch(
        &self,
        lane: &Lane,
        intent: &Intent,
        keys: &[Key],
    ) -> Result<Page> {
        let keys = Vec::from_iter(
            keys.iter()
                .filter(|key| {
                    !self
                        .presence
                        .is_deleted(self.source.tenant_name_on_server(&key.tenant))
                })
                .cloned(),
        );
        let mut inactive = BTreeSet::from_iter(
            key_counts_by_tenant(&keys)
                .map(|(tenant, _)| self.source.tenant_name_on_server(tenant).clone()),
        );
        inactive.retain(|it| self.needs_activation(it));
        let inactive = Vec::from_iter(inactive);
        self.keep_or_replace_window(
            lane,
            |open| open == inactive,
            || TenantWindow::new(inactive.clone()),
        )
        .await?;
        let page = self.source.again(lane, intent, &keys).await?;
        key_counts_by_tenant(&page.keys)
            .for_each(|(tenant, count)| self.add_read_count(tenant, count));
        Ok(page)
    }

    /// Skips an object that the server cannot return, in the part of the lane that can be read now.
    async fn activate_and_skip_object(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        reason: &str,
    ) -> Result<Option<Page>> {
        let part = self.activate_next_lane_part(lane, cursor, 1).await?;
        match self
            .source
            .skip_unreadable(&part.lane, &part.cursor, reason)
            .await?
        {
            Some(page) => self.convert_to_lane_page(part, page).await.map(Some),
            None => Ok(None),
        }
    }
}

impl<S: CollectionBackedSource> Source for ActivatingSource<S> {
    const SIZE_UNKNOWN: bool = S::SIZE_UNKNOWN;

    fn lanes(&self) -> Vec<Bounds> {
        self.source.lanes()
    }

    async fn fetch(&self, lane: &Lane, cursor: &Cursor, budget: Budget) -> Result<Page> {
        self.read_with_identity_check(lane, || self.activate_and_fetch_page(lane, cursor, budget))
            .await
    }

    async fn again(&self, lane: &Lane, intent: &Intent, keys: &[Key]) -> Result<Page> {
        self.read_with_identity_check(lane, || self.activate_and_reread_batch(lane, intent, keys))
            .await
    }

    async fn split_point(&self, lane: &Lane, page: &Page) -> Result<Option<Cursor>> {
        if self.presence.has_tenants_to_activate() {
            return Ok(None);
        }
        match self.source.split_point(lane, page).await {
            // The request for the next page finds out why the server refuses.
            Err(error) if self.presence.is_permanent_refusal(&error) => Ok(None),
            point => point,
        }
    }

    async fn skip_unreadable(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        reason: &str,
    ) -> Result<Option<Page>> {
        self.read_with_identity_check(lane, || self.activate_and_skip_object(lane, cursor, reason))
            .await
    }
}
