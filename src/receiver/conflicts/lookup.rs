//! Finds and reads the objects of a target collection that have the same keys as a batch from the source.
//!
//! The objects are read as a range of ids where that is cheap, and by their ids where the target has many other objects
//! in the range. The results are hashed contents or update times. A deleted tenant counts as empty, and an object that
//! cannot be read as different. What happens to the objects is decided in `decision`.
//! With an `id_listing`, a new id needs no requests of its own.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

use futures_util::future::BoxFuture;

use crate::error::Result;
use crate::format::Shape;
use crate::job::{Bounds, Cursor, Lane};
use crate::listing::versions::{Version, Versions};
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::tenants::presence::none_if_tenant_deleted;
use crate::model::{CollectionName, Key, ObjectId, Tenant, Times};
use crate::pipe::reject_reasons::WOULD_LOSE_UNSTATED;
use crate::pipe::{Budget, Page, Source};
use crate::receiver::conflicts::content_hashes::{
    ContentHasher, ContentMatch, Contents, HashedContent,
};
use crate::receiver::conflicts::crowded_ranges::CrowdedRanges;
use crate::receiver::conflicts::id_listing::IdListing;
use crate::receiver::vector_names;
use crate::sync::{Mutex, erased};
use crate::weaviate::{CollectionSource, ReadPlan, Reindexer};

/// The maximum number of objects and bytes in one page of existing objects that is read from the target.
const MAX_PAGE: Budget = Budget::of(2_000, 16 << 20);
/// The factor by which the target's objects in the id range of a batch may outnumber the batch. Beyond it, the existing
/// objects are requested by their ids and not as a range.
const MAX_DENSITY: usize = 4;
/// How many more objects a page requests than its id range is expected to hold, so that the reply shows where the range
/// ends.
const EXTRA_OBJECTS_PER_PAGE: usize = 64;
/// The number of tenants of a remote server that are looked up at the same time. It is low, because each lookup may
/// read [`EXTRA_OBJECTS_PER_PAGE`] objects of unknown size.
const REMOTE_TENANTS_AT_ONCE: usize = 8;

/// The number of objects that an id range should hold.
#[derive(Clone, Copy)]
enum RangeSize {
    Estimated(usize),
    /// The ids of the range were listed a moment ago, so one further object shows where it ends.
    Listed(usize),
}

/// The size of the next page of an id range that should hold `expected` objects, of which `read` were read. The size
/// matters because the server knows no end of a range, and fills every page.
fn next_page_budget(expected: RangeSize, read: usize) -> Budget {
    let wanted = match expected {
        RangeSize::Estimated(count) => count
            .checked_sub(read)
            .map_or(usize::MAX, |rest| rest + EXTRA_OBJECTS_PER_PAGE),
        // If the range has grown since its listing, each page doubles what was read.
        RangeSize::Listed(count) => count.checked_sub(read).map_or(read, |rest| rest + 1),
    };
    Budget {
        objects: wanted.min(MAX_PAGE.objects as usize) as u32,
        ..MAX_PAGE
    }
}

/// Reads the objects of a target collection by their keys, and hashes them and the source's objects so that both can be
/// compared.
pub(crate) struct TargetObjectReader {
    live: CollectionHandle,
    /// The job's record of nudges (temporary changes to one bit of a vector), which the comparison must ignore. `None`
    /// before the job has begun, when no object has a nudge.
    reindexer: Option<Arc<Reindexer>>,
    /// The target's tenants that a lookup has found to be deleted.
    pub(super) deleted: Mutex<BTreeSet<Tenant>>,
    pub(super) name: CollectionName,
    fields: Fields,
    /// Hashes the source's objects, which the job is to write.
    ours: ContentHasher,
    /// Hashes the objects that exist in the target.
    theirs: ContentHasher,
    /// If set, the file that records each requested key which a reply of the target contains. A key is recorded at
    /// once, so also if a later request of the same lookup fails.
    seen: Option<Arc<Versions>>,
    crowded: CrowdedRanges,
    /// Without it, each scattered id that is new needs requests of its own.
    pub(super) listing: Option<IdListing>,
}

impl TargetObjectReader {
    /// Creates a reader for the existing objects of the collection `live`. `ours` hashes the source's objects; the
    /// target's objects are hashed by the same rules, with the target's schema.
    pub fn new(
        live: CollectionHandle,
        mut ours: ContentHasher,
        with_vectors: bool,
        reindexer: Option<Arc<Reindexer>>,
    ) -> Result<Self> {
        let stored = Shape::of(&live.definition)?.with_numeric_types_aligned(&ours.shape);
        ours.shape = ours.shape.with_numeric_types_aligned(&stored);
        Ok(TargetObjectReader {
            name: live.name.clone(),
            fields: Fields::properties_and_optional_vectors(with_vectors),
            theirs: ContentHasher {
                shape: stored,
                ..ours.clone()
            },
            deleted: Mutex::default(),
            seen: None,
            crowded: CrowdedRanges::default(),
            listing: None,
            live,
            reindexer,
            ours,
        })
    }

    /// Makes the reader see the vectors that the job must not erase, although the source has none. They are not
    /// compared then.
    pub fn reading_protected_vectors(mut self) -> Result<Self> {
        if matches!(self.fields, Fields::Properties) && self.theirs.protected.has_vectors() {
            self.fields = Fields::All;
            let all = vector_names(&self.live.definition)?;
            self.theirs.hidden_vectors.extend(all);
        }
        Ok(self)
    }

    /// Returns the pages that were `read` from the tenant of `keys`. If the read has failed because the tenant was
    /// deleted, remembers the tenant and returns no pages.
    async fn pages_or_note_deleted_tenant(
        &self,
        keys: &[Key],
        read: Result<Vec<Page>>,
    ) -> Result<Vec<Page>> {
        let pages = none_if_tenant_deleted(&self.live, &keys[0].tenant, read).await?;
        self.deleted
            .lock()
            .extend(pages.is_none().then(|| keys[0].tenant.clone()));
        Ok(pages.unwrap_or_default())
    }

    /// Makes every lookup add the requested keys that it finds in the target to the file `seen`.
    pub(super) fn recording_found_keys_in(self, seen: Option<Arc<Versions>>) -> Self {
        TargetObjectReader { seen, ..self }
    }

    /// Lets lookups of scattered ids list the ids of the target, where that saves requests.
    pub(in crate::receiver) fn with_listing(self, listing: IdListing) -> Self {
        let listing = Some(listing);
        TargetObjectReader { listing, ..self }
    }

    /// Tells the listing, if there is one, that the job has seen these objects or sends them now.
    pub(super) fn remember_keys<'k>(&self, keys: impl IntoIterator<Item = &'k Key>) -> Result<()> {
        self.listing.as_ref().map_or(Ok(()), |it| it.remember(keys))
    }

    /// True if a filter can answer for many ids at once. It needs gRPC, hides expired objects, and asks only one replica.
    fn can_filter_ids(&self) -> Result<bool> {
        Ok(
            self.live.choose_read_plan(Fields::Keys) == ReadPlan::KeysOverGrpc
                && self.live.definition.replicas()? <= 1,
        )
    }

    /// Adds the `wanted` keys that the page contains to the file of seen objects, if there is one. Returns the page
    /// unchanged.
    fn record_found_keys(&self, wanted: &[Key], page: Page) -> Result<Page> {
        if let Some(seen) = &self.seen {
            let shown = page
                .keys
                .iter()
                .chain(page.unreadable.iter().map(|it| &it.key));
            let shown = shown.filter(|key| wanted.binary_search(key).is_ok());
            seen.add(shown.map(|key| (key.clone(), Version::Uncertain)))?;
        }
        Ok(page)
    }

    /// Returns the keys of those objects of a source page that the target has, but without some of their references.
    pub async fn keys_lacking_references(&self, page: &Page) -> Result<HashSet<Key>> {
        let (ours, mut stored) = self.hash_source_and_target(page).await?;
        stored.retain(|key, theirs| {
            ours[key].compare_with_existing(theirs) == ContentMatch::LacksReferences
        });
        Ok(stored.into_keys().collect())
    }

    /// Returns the hashed contents of a source page's objects, and those of the target's objects with the same keys.
    pub async fn hash_source_and_target(&self, page: &Page) -> Result<(Contents, Contents)> {
        let ours = self.hash_source_objects(std::slice::from_ref(page))?;
        let stored = self
            .read_and_hash_objects(&Vec::from_iter(ours.keys().cloned()))
            .await?;
        Ok((ours.into_iter().collect(), stored.into_iter().collect()))
    }

    /// Hashes the source's objects in these pages, and returns their contents by key.
    pub(in crate::receiver) fn hash_source_objects(
        &self,
        pages: &[Page],
    ) -> Result<BTreeMap<Key, HashedContent>> {
        let mut ours = BTreeMap::new();
        for page in pages {
            ours.extend(self.ours.hash_objects(&*page.objects)?);
        }
        Ok(ours)
    }

    /// Reads the target's objects with these keys, and returns the hashed contents of those that exist. `keys` must be
    /// sorted.
    pub async fn read_and_hash_objects(
        &self,
        keys: &[Key],
    ) -> Result<BTreeMap<Key, HashedContent>> {
        self.read_and_hash_scattered(keys, 0, &BTreeMap::new())
            .await
    }

    /// Reads the target's objects with these sorted keys, and returns the hashed contents of those that exist. `others`
    /// is the number of other objects that are known to lie between the keys; if there are many, the objects are
    /// requested by their ids. Each object is also judged by what it would lose to its `incoming` one.
    pub(in crate::receiver) async fn read_and_hash_scattered(
        &self,
        keys: &[Key],
        others: usize,
        incoming: &BTreeMap<Key, HashedContent>,
    ) -> Result<BTreeMap<Key, HashedContent>> {
        let is_scattered = others > keys.len() * MAX_DENSITY;
        let look_up =
            |of_tenant| erased(self.read_and_hash_in_tenant(of_tenant, is_scattered, incoming));
        let stored = self.look_up_each_tenant(keys, look_up).await?;
        Ok(stored.into_iter().collect())
    }

    /// Reads and hashes the target's objects with these sorted keys of one tenant; by their ids if `is_scattered`.
    async fn read_and_hash_in_tenant(
        &self,
        keys: &[Key],
        is_scattered: bool,
        incoming: &BTreeMap<Key, HashedContent>,
    ) -> Result<Vec<(Key, HashedContent)>> {
        let read = if is_scattered {
            self.fetch_by_ids(self.fields, keys).await
        } else {
            self.fetch_by_range_or_ids(keys).await
        };
        let mut stored = Vec::new();
        for mut page in self.pages_or_note_deleted_tenant(keys, read).await? {
            if let Some(reindexer) = &self.reindexer {
                page.objects = reindexer.with_bit_flips_undone(page.objects)?;
            }
            let readable = self
                .theirs
                .hash_existing_objects(&*page.objects, |key| incoming.get(key))?;
            // An object that cannot be read cannot be compared, so it counts as different.
            let unreadable = page.unreadable.into_iter();
            let unreadable = unreadable.map(|reject| (reject.key, HashedContent::default()));
            let all = readable.into_iter().chain(unreadable);
            stored.extend(all.filter(|(key, _)| keys.binary_search(key).is_ok()));
        }
        Ok(stored)
    }

    /// Runs `look_up` with the sorted `keys` of each tenant, and returns all results in the order of the tenants, or
    /// the first error in that order. A remote server gets the requests of several tenants as a group.
    async fn look_up_each_tenant<'a, T: Send>(
        &self,
        keys: &'a [Key],
        look_up: impl Fn(&'a [Key]) -> BoxFuture<'a, Result<Vec<T>>> + Sync,
    ) -> Result<Vec<T>> {
        let client = &self.live.client;
        let tenants = keys.chunk_by(|one, two| one.tenant == two.tenant);
        let lookups = client.run_as_group(1, REMOTE_TENANTS_AT_ONCE, tenants, &look_up);
        Ok(lookups.await?.into_iter().flatten().collect())
    }

    /// Finds which of these sorted keys exist in the target, without reading properties or vectors. The content that is
    /// returned for each object holds only its update time.
    pub(super) async fn read_update_times_only(
        &self,
        keys: &[Key],
    ) -> Result<BTreeMap<Key, HashedContent>> {
        let times = self.read_update_times(keys).await?;
        let unread = |key: &Key| {
            let mut content = HashedContent::default();
            content.times.updated = *times.get(key)?;
            Some((key.clone(), content))
        };
        Ok(keys.iter().filter_map(unread).collect())
    }

    /// Like [`Self::read_times`], without the creation times.
    pub(super) async fn read_update_times(&self, keys: &[Key]) -> Result<HashMap<Key, i64>> {
        let times = self.read_times(keys).await?.into_iter();
        Ok(times.map(|(key, it)| (key, it.updated)).collect())
    }

    /// Reads the times of the target's objects with these sorted keys. The result may include other objects of
    /// the same id range, and has the time 0 for an object that cannot be read.
    pub(super) async fn read_times(&self, keys: &[Key]) -> Result<HashMap<Key, Times>> {
        let look_up = |of_tenant| erased(self.read_times_in_tenant(of_tenant));
        let times = self.look_up_each_tenant(keys, look_up).await?;
        Ok(times.into_iter().collect())
    }

    /// Like [`Self::read_times`], for the keys of one tenant.
    async fn read_times_in_tenant(&self, keys: &[Key]) -> Result<Vec<(Key, Times)>> {
        let ids = self
            .live
            .new_object_source(Fields::Keys, [keys[0].tenant.clone()]);
        let most = (keys.len() * MAX_DENSITY).max(MAX_PAGE.objects as usize);
        let read = async {
            let Some(mut pages) = self.list_unless_crowded(&ids, keys, most).await? else {
                return self.fetch_by_ids(Fields::Keys, keys).await;
            };
            pages.extend(self.fetch_unlisted_by_id(&ids, keys, &pages).await?);
            Ok(pages)
        };
        let mut times = Vec::new();
        for page in self.pages_or_note_deleted_tenant(keys, read.await).await? {
            times.extend(page.times()?);
            let unreadable = page.unreadable.into_iter();
            times.extend(unreadable.map(|it| (it.key, Times::default())));
        }
        Ok(times)
    }

    /// Requests `fields` of the target's objects with these keys by their ids. The keys must be sorted and of one tenant.
    async fn fetch_by_ids(&self, fields: Fields, keys: &[Key]) -> Result<Vec<Page>> {
        let tenant = keys.first().map(|it| it.tenant.clone());
        let source = self.live.new_object_source(fields, tenant);
        let unknown = match &self.listing {
            Some(listing) if self.can_filter_ids()? => {
                erased(listing.unknown_keys(&self.live, keys)).await?
            }
            _ => Vec::new(),
        };
        let mut known = keys.to_vec();
        known.retain(|key| unknown.binary_search(key).is_err());
        let mut pages = vec![self.record_found_keys(keys, source.these(&known).await?)?];
        // The filter comes last, so that its answer is fresh when the new objects are written.
        let created = erased(source.keys_possibly_in_id_index(&unknown)).await?;
        self.remember_keys(&created)?;
        pages.push(self.record_found_keys(keys, source.these(&created).await?)?);
        Ok(pages)
    }

    /// Lists the `ids` of the target from the first to the last of `keys`; `None` if there are more than about `most`.
    async fn list_unless_crowded(
        &self,
        ids: &CollectionSource,
        keys: &[Key],
        most: usize,
    ) -> Result<Option<Vec<Page>>> {
        if self.crowded.is_crowded(keys, most) && self.can_filter_ids()? {
            // One small page is still read, because requests for single objects do not show that a tenant is deleted.
            let expected = RangeSize::Estimated(0);
            return self.fetch_range_within_limit(ids, keys, expected, 0).await;
        }
        let expected = RangeSize::Estimated(keys.len() + keys.len() / 16);
        let pages = self
            .fetch_range_within_limit(ids, keys, expected, most)
            .await?;
        if pages.is_none() {
            self.crowded.note(keys, most + 1);
        }
        Ok(pages)
    }

    /// Fetches the target's objects with these keys, as an id range or by their ids, whichever is cheaper. The keys
    /// must be sorted and of one tenant. The pages may hold other objects, too.
    async fn fetch_by_range_or_ids(&self, keys: &[Key]) -> Result<Vec<Page>> {
        let [first, ..] = keys else {
            return Ok(Vec::new());
        };
        let objects = self
            .live
            .new_object_source(self.fields, [first.tenant.clone()]);
        let most = keys.len() * MAX_DENSITY + 100;
        let ids = self
            .live
            .new_object_source(Fields::Keys, [first.tenant.clone()]);
        let Some(listed) = self.list_unless_crowded(&ids, keys, most).await? else {
            return self.fetch_by_ids(self.fields, keys).await;
        };
        let there: HashSet<&Key> = listed.iter().flat_map(|page| &page.keys).collect();
        let both: Vec<Key> = keys
            .iter()
            .filter(|key| there.contains(key))
            .cloned()
            .collect();
        let mut pages = match both.len() {
            0 => Vec::new(),
            // A range is one request; single objects may be one request each.
            count if there.len() <= 2 * count => self
                .fetch_range_within_limit(
                    &objects,
                    keys,
                    RangeSize::Listed(there.len()),
                    usize::MAX,
                )
                .await?
                .unwrap_or_default(),
            _ => vec![objects.these(&both).await?],
        };
        pages.extend(self.fetch_unlisted_by_id(&objects, keys, &listed).await?);
        Ok(pages)
    }

    /// Requests by their ids those `keys` that the pages in `listed` lack, because a replica does not list an object
    /// that was created while it was down. `None` if no key is lacking, if replicas are not checked, or if the job
    /// knows that there was no outage.
    async fn fetch_unlisted_by_id(
        &self,
        source: &CollectionSource,
        keys: &[Key],
        listed: &[Page],
    ) -> Result<Option<Page>> {
        let outages = self
            .reindexer
            .as_ref()
            .and_then(|it| it.replica_outage_count());
        if !self.live.client.checks_replicas(&self.name) || outages == Some(0) {
            return Ok(None);
        }
        let there: HashSet<&Key> = listed.iter().flat_map(|page| &page.keys).collect();
        let others = Vec::from_iter(keys.iter().filter(|key| !there.contains(key)).cloned());
        if others.is_empty() {
            return Ok(None);
        }
        let page = Box::pin(source.these(&others)).await?;
        self.record_found_keys(keys, page).map(Some)
    }

    /// Fetches all objects of the target from the first to the last of `keys`; `None` if there are more than `most`.
    /// The `expected` number of objects sets the size of the pages.
    async fn fetch_range_within_limit(
        &self,
        source: &CollectionSource,
        keys: &[Key],
        expected: RangeSize,
        most: usize,
    ) -> Result<Option<Vec<Page>>> {
        let before = |key: &Key| {
            let id = key.id.to_u128().checked_sub(1)?;
            Some(Key {
                tenant: key.tenant.clone(),
                id: ObjectId::from_u128(id),
            })
        };
        let mut lane = Lane::alone(Bounds::Keys {
            after: keys.first().and_then(before),
            until: keys.last().cloned(),
        });
        let mut pages = Vec::new();
        let mut count = 0;
        loop {
            let page = self.record_found_keys(
                keys,
                source
                    .fetch(&lane, &lane.cursor, next_page_budget(expected, count))
                    .await?,
            )?;
            self.remember_keys(page.keys.iter().filter(|it| keys.binary_search(it).is_ok()))?;
            count += page.keys.len();
            let is_last = page.is_last;
            if let Cursor::After(_) = &page.end {
                lane.cursor = page.end.clone();
            }
            pages.push(page);
            match (is_last, count > most) {
                (_, true) => return Ok(None),
                (true, _) => return Ok(Some(pages)),
                _ => {}
            }
        }
    }

    /// Finds the target's objects that would lose a protected part if the source's `page` overwrote them. Each comes
    /// with the reason for rejecting the source's object, or with `None` if both are equal in everything else.
    pub async fn find_objects_to_spare(
        &self,
        page: &Page,
    ) -> Result<BTreeMap<Key, Option<&'static str>>> {
        let mut ours = self.hash_source_objects(std::slice::from_ref(page))?;
        ours.retain(|_, content| content.is_partial());
        let keys = Vec::from_iter(ours.keys().cloned());
        let mut spared = BTreeMap::new();
        for (key, theirs) in self.read_and_hash_scattered(&keys, 0, &ours).await? {
            let ours = &ours[&key];
            if ours.would_erase_protected_parts(&theirs) {
                let differs = !ours.equals_existing_object(&theirs);
                spared.insert(key, differs.then_some(WOULD_LOSE_UNSTATED));
            }
        }
        Ok(spared)
    }
}

#[cfg(test)]
mod tests {
    use super::{RangeSize, next_page_budget};

    #[test]
    fn a_page_reaches_little_beyond_the_expected_end_of_its_range() {
        for (expected, read, objects) in [
            (100, 0, 164),
            (2_010, 0, 2_000),
            (2_010, 2_000, 74),
            (100, 164, 2_000),
        ] {
            let expected = RangeSize::Estimated(expected);
            assert_eq!(next_page_budget(expected, read).objects, objects);
        }
    }

    #[test]
    fn a_page_reaches_one_object_beyond_a_listed_range_unless_that_has_grown() {
        for (listed, read, objects) in [
            (1, 0, 2),
            (1, 1, 1),
            (1, 2, 2),
            (1, 4, 4),
            (2_010, 2_000, 11),
        ] {
            let expected = RangeSize::Listed(listed);
            assert_eq!(next_page_budget(expected, read).objects, objects);
        }
    }
}
