//! A collection as the source of a job.
//!
//! A lane is a range of keys, and a page may contain several tenants. Only an empty page proves the end of a tenant.
//! A short page proves it only if it has as many objects as were counted before.

mod by_ids;
mod existing;
mod ranges;
mod small_tenants;
mod split_point;
mod unreadable;

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::sync::atomic::{AtomicU32, Ordering};
use std::sync::{Arc, MutexGuard};

use crate::error::{Error, Kind, Reaction, Result};
use crate::job::{Bounds, Cursor, Intent, Lane, LaneId};
use crate::model::{CollectionName, Definition, Key, ObjectId, Tenant};
use crate::pipe::{Budget, Convert, Page, Selection, Source, StrayStamps, TenantMove};
use crate::sync::{Mutex, erased};
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::api::tenants::run_tenant_requests_concurrently;
use crate::weaviate::client::Client;
use crate::weaviate::http::requests::ANY_REPLY_BYTES;
use crate::weaviate::read::page::{ReadPage, ReadPages, ReadPlan, Wanted};
use crate::weaviate::read::read_ahead::ReadAhead;
pub(crate) use existing::ExistenceCheck;
use small_tenants::PrefetchedTenantReplies;

/// A source that reads the objects of one collection from a server, page by page.
pub struct CollectionSource {
    client: Arc<Client>,
    name: CollectionName,
    /// The tenants to read, sorted; a single [`Tenant::NONE`] for a collection without tenants.
    tenants: Vec<Tenant>,
    plan: ReadPlan,
    /// The plan of pages once gRPC, which was unreachable or unconfirmed, works.
    later_plan: Option<ReadPlan>,
    /// The number of objects in tenants that were counted a moment ago.
    counted: HashMap<Tenant, u64>,
    /// The expected number of objects in tenants, which only chooses those that are read together.
    sizes: HashMap<Tenant, u64>,
    /// The sum of the counts of all counted tenants.
    total: u64,
    selection: Arc<Selection>,
    /// The selected parts of each object.
    parts: Arc<Selection>,
    /// Set if the objects of the source's only tenant are returned under the name of another tenant.
    moved: Option<TenantMove>,
    stamps: StrayStamps,
    /// The conversion that is applied to the selected objects.
    conversion: Option<Arc<dyn Convert>>,
    /// The maximum page size of the server, as far as it is known.
    cap: AtomicU32,
    /// The maximum number of objects in one request by ids, as far as it is known.
    most_ids: AtomicU32,
    read_aheads: Mutex<HashMap<LaneId, ReadAhead>>,
}

/// Whether a listing only looks for a place among the ids, or reads a page for the job.
enum ListingPurpose<'a> {
    /// To find a place among the ids, for which any replica will do.
    Probe(ReadPlan),
    /// To return the objects as a page of the job.
    Page(&'a mut ReadAhead),
    /// Like `Page`, for one tenant of a group. A reply of more than `max_bytes` fails as too large.
    Group { max_bytes: usize },
}

impl CollectionSource {
    /// Reads these tenants of the collection, which must all be active; only [`Tenant::NONE`] for a collection
    /// without tenants.
    pub fn new(
        client: Arc<Client>,
        name: CollectionName,
        mut tenants: Vec<Tenant>,
        plan: ReadPlan,
    ) -> Self {
        tenants.sort();
        CollectionSource {
            client,
            name,
            tenants,
            plan,
            later_plan: None,
            counted: HashMap::new(),
            sizes: HashMap::new(),
            total: 0,
            selection: Arc::default(),
            parts: Arc::default(),
            moved: None,
            stamps: StrayStamps::default(),
            conversion: None,
            cap: AtomicU32::new(u32::MAX),
            most_ids: AtomicU32::new(u32::MAX),
            read_aheads: Mutex::default(),
        }
    }

    /// Sets the number of objects that some tenants had a moment ago. A page with this number of objects needs no
    /// further request to prove the end of the tenant. With small tenants, this saves half of the requests.
    pub fn counted(mut self, counts: impl IntoIterator<Item = (Tenant, u64)>) -> Self {
        self.counted = counts.into_iter().collect();
        self.total = self.counted.values().sum();
        self.counted.remove(&Tenant::NONE);
        self
    }

    /// Sets the expected number of objects in each tenant for which `size_of` has one, so that small tenants of a remote
    /// server are read together. Unlike [`CollectionSource::counted`] it proves no end of a tenant, so it suits a
    /// listing that checks another read.
    pub(crate) fn with_tenant_sizes(self, size_of: impl Fn(&Tenant) -> Option<u64>) -> Self {
        if !self.client.has_high_latency() {
            return self;
        }
        let with_size = |tenant: &Tenant| Some((tenant.clone(), size_of(tenant)?));
        let sizes = self.tenants.iter().filter_map(with_size).collect();
        CollectionSource { sizes, ..self }
    }

    /// Tells the source the definition of its collection. It then hides stray time stamps, and changes from REST to gRPC as
    /// soon as that is reachable and confirmed.
    pub(crate) fn with_definition(mut self, definition: &Definition) -> Self {
        self.stamps = StrayStamps::of(definition);
        if self.plan == ReadPlan::Rest {
            self.later_plan = ReadPlan::choose_for(true, definition, Wanted::Everything).ok();
        }
        self
    }

    /// Reads only the selected objects and parts. Filters are evaluated here, with exact values, and need whole
    /// properties.
    pub fn only(mut self, selection: Selection) -> Self {
        if !selection.filters.is_empty() && !self.plan.has_properties() {
            self.plan = ReadPlan::PropertiesOverRest;
        }
        self.parts = Arc::new(selection.of_each_object());
        self.selection = Arc::new(selection);
        self
    }

    /// Returns the objects of the source's only tenant under the name of another tenant. Bounds and cursors keep the
    /// tenant that the server knows.
    pub(crate) fn with_tenant_renamed(self, moved: Option<TenantMove>) -> Self {
        CollectionSource { moved, ..self }
    }

    /// Makes the source apply `conversion`, if given, to the selected objects of each page before it returns them.
    pub(crate) fn converted(self, conversion: Option<Arc<impl Convert + 'static>>) -> Self {
        let conversion = conversion.map(|it| it as Arc<dyn Convert>);
        CollectionSource { conversion, ..self }
    }

    fn to_output_page(&self, page: Page) -> Page {
        let mut page = self.stamps.hide_in(page);
        if let Some(conversion) = &self.conversion {
            page = conversion.clone().page(page);
        }
        match &self.moved {
            Some(moved) => page.in_tenant(&moved.to),
            None => page,
        }
    }

    /// A page of this source with the keys that the server knows, which differ if the tenant is renamed.
    pub(crate) fn with_original_tenant<'p>(&self, page: &'p Page) -> Cow<'p, Page> {
        match &self.moved {
            Some(moved) => Cow::Owned(page.clone().in_tenant(&moved.from)),
            None => Cow::Borrowed(page),
        }
    }

    /// The name by which the server knows the tenant of one of its objects.
    pub(crate) fn tenant_on_server<'t>(&'t self, tenant: &'t Tenant) -> &'t Tenant {
        self.moved.as_ref().map_or(tenant, |moved| &moved.from)
    }

    /// The keys by which the server knows these objects.
    fn keys_on_server<'k>(&self, keys: &'k [Key]) -> Cow<'k, [Key]> {
        match &self.moved {
            Some(moved) => keys.iter().map(|key| key.in_tenant(&moved.from)).collect(),
            None => Cow::Borrowed(keys),
        }
    }

    /// True if filters select the objects by their contents.
    pub fn has_filters(&self) -> bool {
        !self.selection.filters.is_empty()
    }

    /// The maximum number of keys in a page if only keys are read, because large pages are cheap then. The server
    /// still loads the objects into its memory, so the limit depends on their size.
    pub fn keys_at_once(&self) -> Option<u32> {
        const MAX_KEYS: usize = 10_000;
        const MIN_KEYS: usize = 100;
        const MAX_LOADED_OBJECT_BYTES: usize = 64 << 20;
        let is_cheap = self.plan == ReadPlan::KeysOverGrpc
            && self.client.confirmed_grpc_for(&self.name).is_some();
        let fitting = MAX_LOADED_OBJECT_BYTES / self.client.typical_object_bytes().max(1);
        is_cheap.then_some(fitting.clamp(MIN_KEYS, MAX_KEYS) as u32)
    }

    /// The number of objects that a tenant had a moment ago. `recent` has counts that are newer than those of the
    /// source.
    fn recent_count_of(&self, tenant: &Tenant, recent: &BTreeMap<Tenant, u64>) -> Option<u64> {
        recent.get(tenant).or(self.counted.get(tenant)).copied()
    }

    /// True if a page from the start of a tenant proves its end: it is short and has the counted number of objects.
    fn page_holds_whole_tenant(
        &self,
        tenant: &Tenant,
        asked: u32,
        returned: usize,
        recent: &BTreeMap<Tenant, u64>,
    ) -> bool {
        let asked = asked.min(self.cap.load(Ordering::Relaxed));
        // Only the ids of all replicas show what lies beyond the page, unless the count is that of their majority.
        let client = &self.client;
        let is_credible = client
            .collection_if_replicas_checked(&self.name)
            .is_none_or(|collection| {
                client.counts_by_replica_majority(&self.name)
                    && !client.has_node_urls()
                    && !collection.are_writes_blocked()
            });
        is_credible
            && returned < asked as usize
            && self.recent_count_of(tenant, recent) == Some(returned as u64)
    }

    async fn list_from_any_replica(
        &self,
        tenant: &Tenant,
        after: Option<ObjectId>,
        limit: u32,
        plan: ReadPlan,
    ) -> Result<ReadPage> {
        self.list_with_fallbacks(tenant, after, limit, ListingPurpose::Probe(plan))
            .await
    }

    async fn list_with_fallbacks(
        &self,
        tenant: &Tenant,
        after: Option<ObjectId>,
        limit: u32,
        mut purpose: ListingPurpose<'_>,
    ) -> Result<ReadPage> {
        erased(async move {
            let plan = match purpose {
                ListingPurpose::Probe(plan) => plan,
                ListingPurpose::Page(_) | ListingPurpose::Group { .. } => match self.later_plan {
                    Some(later) if self.client.confirmed_grpc_for(&self.name).is_some() => later,
                    _ => self.plan,
                },
            };
            loop {
                let request = PageRequest {
                    collection: &self.name,
                    tenant,
                    after,
                    limit: limit.min(self.cap.load(Ordering::Relaxed)),
                };
                match self.read(plan, &request, &mut purpose).await {
                    // The server does not publish its maximum page size, so the size is halved until it is accepted. A
                    // page that is smaller for this reason does not prove the end.
                    Err(error)
                        if error.reaction() == Reaction::TooLarge
                            && is_result_limit_exceeded(&error)
                            && request.limit > 1 =>
                    {
                        self.cap.fetch_min(request.limit / 2, Ordering::Relaxed);
                    }
                    // If gRPC cannot return a single object, REST may be able to.
                    Err(error)
                        if may_mean_unreadable_object(&error)
                            && request.limit == 1
                            && plan.has_vectors() =>
                    {
                        let other = self.read(ReadPlan::Rest, &request, &mut purpose).await;
                        return other.map_err(|_| error);
                    }
                    page => return page,
                }
            }
        })
        .await
    }

    async fn read(
        &self,
        plan: ReadPlan,
        request: &PageRequest<'_>,
        purpose: &mut ListingPurpose<'_>,
    ) -> Result<ReadPage> {
        let client = &self.client;
        let replicated = client.collection_if_replicas_checked(&self.name);
        let mut no_read_ahead = ReadAhead::default();
        let (replicated, read_ahead, max_bytes) = match purpose {
            ListingPurpose::Probe(_) => (None, &mut no_read_ahead, ANY_REPLY_BYTES),
            ListingPurpose::Page(read_ahead) => (replicated, &mut **read_ahead, ANY_REPLY_BYTES),
            ListingPurpose::Group { max_bytes } => (replicated, &mut no_read_ahead, *max_bytes),
        };
        match replicated {
            None => client.read_page(plan, request, read_ahead, max_bytes).await,
            Some(collection) => {
                Box::pin(client.read_page_comparing_replicas(&collection, plan, request, max_bytes))
                    .await
            }
        }
    }

    /// Adds the counts, ids and creation times of a page to the collection's evidence, which later shows whether the
    /// replica that answered lacks objects.
    fn add_to_replica_evidence(&self, page: &Page) -> Result<()> {
        let Some(collection) = self.client.collection_if_replicas_checked(&self.name) else {
            return Ok(());
        };
        let created = page.times()?.into_iter().map(|(_, times)| times.created);
        let mut evidence = collection.evidence.lock();
        evidence.newest = created.fold(evidence.newest, i64::max);
        let unreadable = page.unreadable.iter().map(|it| &it.key);
        for key in page.keys.iter().chain(unreadable) {
            *evidence.listed.entry(key.tenant.clone()).or_default() += 1;
            evidence.ids += key.id.to_u128();
        }
        Ok(())
    }

    /// Reads the ids of all its tenants, and fails with a transient error if the replica that answers lacks objects.
    pub(crate) async fn check_replica_is_complete(&self) -> Result<()> {
        let client = &self.client;
        let name = &self.name;
        if client.collection_if_replicas_checked(name).is_none() || client.has_node_urls() {
            return Ok(());
        }
        let checks = self
            .tenants
            .iter()
            .map(|it| self.check_tenant_listing_matches_count(it));
        run_tenant_requests_concurrently(checks)
            .await
            .into_iter()
            .collect()
    }

    async fn check_tenant_listing_matches_count(&self, tenant: &Tenant) -> Result<()> {
        let name = &self.name;
        let Some(listed) = self.count_by_listing(tenant).await? else {
            // The read itself finds the object that is the cause.
            return Ok(());
        };
        let count = self.client.counts().of(name, tenant).await?;
        if count != listed {
            return Err(Error::transient(format!(
                "a replica of `{name}` is stale: it lists {listed} of {count} objects in tenant `{tenant}`"
            ))
            .with_hint("pass the address of each node with --node-url"));
        }
        Ok(())
    }

    /// The number of objects that a listing of a tenant has; `None` if one cannot be read.
    pub(crate) async fn count_by_listing(&self, tenant: &Tenant) -> Result<Option<u64>> {
        let mut after = None;
        let mut listed = 0;
        loop {
            let read_ahead = &mut ReadAhead::default();
            let purpose = ListingPurpose::Page(read_ahead);
            let page = match self
                .list_with_fallbacks(tenant, after, 1_000, purpose)
                .await
            {
                Err(error) if may_mean_unreadable_object(&error) => return Ok(None),
                page => page?,
            };
            let tenant = tenant.clone();
            check_page_follows_cursor(&page, after.map(|id| Key { tenant, id }).as_ref())?;
            listed += page.len() as u64;
            match page.last_returned() {
                Some(last) => after = Some(last.id),
                None => return Ok(Some(listed)),
            }
        }
    }

    fn read_aheads(&self) -> MutexGuard<'_, HashMap<LaneId, ReadAhead>> {
        self.read_aheads.lock()
    }

    /// The tenants in a range, starting with the one to continue. A tenant that was read up to the largest possible
    /// id is skipped, and need not be active any more.
    fn tenants_from(&self, from: Option<&Key>, until: Option<&Key>) -> &[Tenant] {
        let is_read = |tenant: &Tenant| {
            from.is_some_and(|from| {
                *tenant < from.tenant || *tenant == from.tenant && from.id == ObjectId::MAX
            })
        };
        let rest = &self.tenants[self.tenants.partition_point(is_read)..];
        &rest[..rest.partition_point(|it| until.is_none_or(|until| *it <= until.tenant))]
    }

    /// Like [`Source::fetch`], with the `counts` of tenants that were just activated. If there are any, the small
    /// tenants of the page are read at the same time, also from a local server.
    pub(crate) async fn fetch_with_counts(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        budget: Budget,
        counts: &BTreeMap<Tenant, u64>,
    ) -> Result<Page> {
        let (from, until) = remaining_key_range(lane, cursor)?;
        if let Some(ids) = self.ids_to_read_directly() {
            let page = self.page_of_ids(ids, from, until, budget).await?;
            let keys = self.keys_on_server(&page.keys);
            erased(self.client.run_due_spelling_probe(&self.name, &keys)).await?;
            return Ok(page);
        }
        let mut read_ahead = self.read_aheads().remove(&lane.id).unwrap_or_default();
        let objects = budget.objects.max(1);
        let budget = Budget { objects, ..budget };
        let mut early = PrefetchedTenantReplies::new(self.group_rule(counts), budget);
        let page = self
            .page_after(from, until, budget, &mut read_ahead, &mut early, counts)
            .await;
        self.drop_unused_replies(early);
        if let Ok(page) = &page {
            erased(self.client.run_due_spelling_probe(&self.name, &page.keys)).await?;
            if self.later_plan.is_some()
                && let Some(key) = page.keys.last()
            {
                self.client
                    .grpc_check()
                    .retry_connection_if_due(&self.name, &key.tenant, page.bytes)
                    .await?;
            }
            self.add_to_replica_evidence(page)?;
            read_ahead.learn_id_spacing(page);
        }
        self.read_aheads().insert(lane.id, read_ahead);
        Ok(self.to_output_page(self.selection.of(page?)?))
    }

    async fn page_after(
        &self,
        from: Option<&Key>,
        until: Option<&Key>,
        budget: Budget,
        read_ahead: &mut ReadAhead,
        early: &mut PrefetchedTenantReplies,
        counts: &BTreeMap<Tenant, u64>,
    ) -> Result<Page> {
        let mut pages = Vec::new();
        let mut position = from.cloned();
        let mut objects = 0;
        let mut bytes = 0;
        let tenants = self.tenants_from(from, until);

        for (at, tenant) in tenants.iter().enumerate() {
            loop {
                let after = position
                    .as_ref()
                    .filter(|key| key.tenant == *tenant)
                    .map(|key| key.id);
                let end = until
                    .filter(|until| until.tenant == *tenant)
                    .map(|until| until.id);
                let room = budget.objects.saturating_sub(objects).max(1);

                if after.is_none() {
                    if objects > 0 && self.ends_page_before(tenant, early, objects) {
                        return Ok(combine_pages(pages, position, bytes, false));
                    }
                    if early.is_empty() {
                        let ahead = &tenants[at..];
                        erased(self.prefetch_small_tenants(early, ahead, counts, until, room))
                            .await;
                    }
                }
                let (limit, listed) = if let Some(reply) = early.take(tenant, after) {
                    (reply.limit, reply.page)
                } else {
                    let limit = read_ahead.next_page_size(tenant, after, end, room);
                    if budget.prefetch_next {
                        let most = budget.objects.min(self.cap.load(Ordering::Relaxed));
                        read_ahead.allow_prefetch(end, most);
                    }
                    let purpose = ListingPurpose::Page(&mut *read_ahead);
                    (
                        limit,
                        self.list_with_fallbacks(tenant, after, limit, purpose)
                            .await,
                    )
                };

                let mut page = match listed {
                    Ok(page) => page,
                    // Keep what was read. If the error is permanent, the next page reports it.
                    Err(error) if error.is_transient() && position.as_ref() != from => {
                        return Ok(combine_pages(pages, position, bytes, false));
                    }
                    Err(error) => return Err(error),
                };

                let read = page.returned_count();
                check_page_follows_cursor(&page, position.as_ref())?;
                let within = page
                    .keys()
                    .take_while(|key| until.is_none_or(|until| *key <= until))
                    .count();
                let is_whole =
                    after.is_none() && self.page_holds_whole_tenant(tenant, limit, read, counts);
                let last = page.last_returned().cloned();
                let is_range_read = last
                    .as_ref()
                    .zip(until)
                    .is_some_and(|(last, until)| last >= until);
                let is_tenant_read = read == 0 || is_range_read || is_whole;
                // Objects beyond the range do not count for the size of the page.
                let size = page.bytes() / page.len().max(1) * within;
                page.truncate(within);

                // All objects of a page may have been deleted in the meantime. The next page starts after them
                // nevertheless.
                if last.is_some() {
                    position = last;
                }
                if page.len() > 0 {
                    objects += page.len() as u32;
                    bytes += size;
                    pages.push(page);
                }

                if is_tenant_read {
                    position = Some(cursor_after_tenant(tenant, until));
                    break;
                }
                let is_full = objects >= budget.objects || bytes >= budget.bytes;
                // The end of this tenant is probably near, and the replies for later ones would be lost.
                let keeps_group = !early.is_empty()
                    && read < limit.min(self.cap.load(Ordering::Relaxed)) as usize;
                if (is_full && !keeps_group) || self.tenants.len() == 1 {
                    // A single page needs no further request; the next one proves the end.
                    return Ok(combine_pages(pages, position, bytes, false));
                }
            }

            let is_full = objects >= budget.objects || bytes >= budget.bytes;
            // Replies that have arrived are kept, although their objects may be larger than expected.
            let next = tenants.get(at + 1);
            if is_full && next.is_some_and(|next| !early.begins_with(next)) {
                return Ok(combine_pages(pages, position, bytes, false));
            }
        }

        Ok(combine_pages(pages, position, bytes, true))
    }
}

/// True if one unreadable object may be the cause of this error: it makes its page fail, or exceeds the maximum size of
/// a message.
fn may_mean_unreadable_object(error: &Error) -> bool {
    matches!(error.reaction(), Reaction::Suspect | Reaction::TooLarge)
}

fn is_result_limit_exceeded(error: &Error) -> bool {
    error.message().contains("query maximum results exceeded")
}

/// The cursor after a tenant was read to its end, within the range.
fn cursor_after_tenant(tenant: &Tenant, until: Option<&Key>) -> Key {
    let end = Key {
        tenant: tenant.clone(),
        id: ObjectId::MAX,
    };
    match until {
        Some(until) if *until < end => until.clone(),
        _ => end,
    }
}

/// Fails if the page does not lie after the cursor, because such replies would be read forever.
fn check_page_follows_cursor(page: &ReadPage, after: Option<&Key>) -> Result<()> {
    let mut last = after;
    let out_of_order = |key: &Key| {
        Error::new(
            Kind::SourceRefused,
            format!("the server lists object {key} out of order"),
        )
    };
    for key in page.keys() {
        if last.is_some_and(|last| key <= last) {
            return Err(out_of_order(key));
        }
        last = Some(key);
    }
    // The last returned object may have been deleted in the meantime and be missing in the page.
    match page.last_returned() {
        Some(key)
            if last.is_some_and(|last| key < last) || after.is_some_and(|after| key <= after) =>
        {
            Err(out_of_order(key))
        }
        _ => Ok(()),
    }
}

fn combine_pages(pages: Vec<ReadPage>, position: Option<Key>, bytes: usize, is_last: bool) -> Page {
    Page {
        keys: pages
            .iter()
            .flat_map(ReadPage::readable_keys)
            .cloned()
            .collect(),
        unreadable: pages.iter().flat_map(ReadPage::unreadable).collect(),
        unselected: Vec::new(),
        objects: Arc::new(ReadPages(pages)),
        end: position.map_or(Cursor::Start, Cursor::After),
        bytes,
        is_last,
    }
}

fn remaining_key_range<'a>(
    lane: &'a Lane,
    cursor: &'a Cursor,
) -> Result<(Option<&'a Key>, Option<&'a Key>)> {
    match (&lane.bounds, cursor) {
        (Bounds::Keys { until, .. }, Cursor::After(key)) => Ok((Some(key), until.as_ref())),
        (Bounds::Keys { after, until }, Cursor::Start) => Ok((after.as_ref(), until.as_ref())),
        _ => Err(Error::new(
            Kind::JournalDamaged,
            "the journal describes an archive as the source, not a collection",
        )),
    }
}

impl Source for CollectionSource {
    const SIZE_UNKNOWN: bool = true;

    fn lanes(&self) -> Vec<Bounds> {
        vec![Bounds::ALL_KEYS]
    }

    async fn fetch(&self, lane: &Lane, cursor: &Cursor, budget: Budget) -> Result<Page> {
        self.fetch_with_counts(lane, cursor, budget, &BTreeMap::new())
            .await
    }

    async fn again(&self, _: &Lane, _: &Intent, keys: &[Key]) -> Result<Page> {
        Ok(self.to_output_page(self.reread_batch(&self.keys_on_server(keys)).await?))
    }

    async fn split_point(&self, lane: &Lane, page: &Page) -> Result<Option<Cursor>> {
        match self.ids_to_read_directly() {
            Some(_) => Ok(None),
            None => {
                self.split_point_beyond(lane, &self.with_original_tenant(page))
                    .await
            }
        }
    }

    async fn skip_unreadable(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        reason: &str,
    ) -> Result<Option<Page>> {
        if let Some(ids) = self.ids_to_read_directly() {
            let (from, until) = remaining_key_range(lane, cursor)?;
            let page = self.skip_unreadable_id(ids, from, until, reason);
            return Ok(page.map(|page| self.to_output_page(page)));
        }
        let page = self
            .skip_next_unreadable_object(lane, cursor, reason)
            .await?;
        page.iter()
            .try_for_each(|page| self.add_to_replica_evidence(page))?;
        let page = page.map(|page| self.selection.of(page)).transpose()?;
        Ok(page.map(|page| self.to_output_page(page)))
    }
}

#[cfg(test)]
mod tests;
