//! Finds the stored objects that an index lacks, one page of keys at a time.
//!
//! Most indexes can be checked for a whole page at once, by one search with any vector (a probe) that is filtered to
//! the ids of the page. Only the objects that this search does not return are read: they may not be stored, or have no
//! such vector. The other indexes need one search for each object, with the object's own vector or coordinates.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::SemaphorePermit;

use crate::error::{Reaction, Result};
use crate::job::Bounds;
use crate::listing::pages::Pages;
use crate::live::handle::Fields;
use crate::live::indexes::{
    CONCURRENT_REQUESTS, Findings, IDS_PER_SEARCH, IndexCheck, Miss, SmallTenants, map_concurrently,
};
use crate::model::{Key, ObjectId, Tenant};
use crate::pipe::{Budget, Page, Suspicion};
use crate::sync::erased;
use crate::weaviate::{Client, CollectionSource, Embedding, Index, ObjectEmbeddings, VectorIndex};

/// The size of a page when the index check reads a range of objects with their vectors.
const READ_BUDGET: Budget = Budget::of(IDS_PER_SEARCH as u32, 4 << 20);
/// The maximum number of objects that the index check reads by their ids at once.
const OBJECTS_READ_BY_ID_AT_ONCE: usize = 32;
/// The number of objects between two updates of the progress, while each object needs a search of its own.
const OBJECTS_PER_PROGRESS_STEP: usize = 200;
/// The limit for a scan of a range of ids: the index check reads at most this many objects for each object that it is
/// looking for, and then reads the remaining ones by id.
const MAX_SCANNED_PER_WANTED_OBJECT: usize = 8;

/// Divides sorted keys into pages that each belong to one tenant and fit into one search.
pub(super) fn split_into_search_pages(keys: &[Key]) -> Vec<&[Key]> {
    let tenants = keys.chunk_by(|one, two| one.tenant == two.tenant);
    tenants
        .flat_map(|of_tenant| of_tenant.chunks(IDS_PER_SEARCH))
        .collect()
}

/// Groups consecutive pages of keys that together have no more ids than one search may have. The pages of a group
/// belong to different tenants, and are checked at the same time.
fn group_small_pages(pages: Vec<&[Key]>) -> Vec<Vec<&[Key]>> {
    let mut groups: Vec<Vec<&[Key]>> = Vec::new();
    let mut keys = 0;
    for page in pages {
        keys += page.len();
        match groups.last_mut() {
            Some(group) if keys <= IDS_PER_SEARCH => group.push(page),
            _ => {
                groups.push(vec![page]);
                keys = page.len();
            }
        }
    }
    groups
}

/// The objects that have a finite vector or coordinates for this index, each with that value. Only such objects can be
/// searched for.
fn objects_with_searchable_values<'p>(
    objects: &'p [ObjectEmbeddings],
    index: &Index,
) -> Vec<(&'p ObjectEmbeddings, &'p Embedding)> {
    let values = objects
        .iter()
        .filter_map(|it| Some((it, it.values.get(index)?)));
    values.filter(|(_, value)| value.is_finite()).collect()
}

/// Builds a [`Miss`] in `index` for each of `objects` whose key is among `keys`, which must be sorted.
fn build_misses_for_keys(objects: &[ObjectEmbeddings], index: &Index, keys: &[Key]) -> Vec<Miss> {
    let missed = objects
        .iter()
        .filter(|it| keys.binary_search(&it.key).is_ok());
    let miss = |it: &ObjectEmbeddings| Miss {
        key: it.key.clone(),
        index: index.clone(),
        is_cut_off: false,
        duplicates: 0,
        updated: it.updated,
    };
    missed.map(miss).collect()
}

impl IndexCheck<'_> {
    /// Checks the objects with these sorted `keys`, and adds to `found` those that searches miss or that are not
    /// stored. If `are_suspects` is true, each object is also searched for by its own vector, in the graph indexes that
    /// must lead to every object.
    ///
    /// In a collection with a time to live, the graphs get no such searches, and objects that are not stored are not
    /// reported.
    pub(super) async fn collect_search_misses(
        &self,
        keys: &[Key],
        are_suspects: bool,
        found: &mut Findings,
    ) -> Result<()> {
        self.wait_after_recent_writes().await?;
        let searches_each_object = are_suspects
            || !self.indexes.geo.is_empty()
            || !self
                .indexes
                .vectors
                .iter()
                .all(VectorIndex::one_search_checks_page);
        // The searches for single objects already run several at a time in each tenant.
        let most = if searches_each_object {
            CONCURRENT_REQUESTS
        } else {
            self.max_concurrent_tenants()
        };
        for pages in group_small_pages(split_into_search_pages(keys)) {
            let is_examined = |tenant: &Tenant| pages.iter().any(|it| it[0].tenant == *tenant);
            self.probes.lock().retain(|key, _| is_examined(&key.0));
            self.reached.lock().retain(|tenant, _| is_examined(tenant));
            let examined = self.map_tenants_concurrently(most, &pages, |page| {
                erased(self.find_misses_in_page(page, are_suspects))
            });
            for mut of_page in examined.await? {
                found.misses.append(&mut of_page.misses);
                found.absent.append(&mut of_page.absent);
                found.around.append(&mut of_page.around);
                found.without_vector.append(&mut of_page.without_vector);
            }
        }
        Ok(())
    }

    /// Finds those objects of a page of one tenant that searches miss or that are not stored.
    async fn find_misses_in_page(&self, page: &[Key], are_suspects: bool) -> Result<Findings> {
        let expires = self.live.definition.has_ttl()?;
        let mut found = Findings::default();
        let unconfirmed = self.keys_unconfirmed_by_probes(page).await?;
        let mut stored = self.stored_object_reader_in_turn(unconfirmed).await;
        while let Some(objects) = stored.next().await? {
            let mut misses = BTreeSet::new();
            for node in self.search_clients() {
                misses.extend(self.find_misses_on_node(node, &objects, expires).await?);
            }
            found.misses.extend(misses);

            for vector in &self.indexes.vectors {
                let index = Index::Vector(vector.name.clone());
                let lacking = objects
                    .iter()
                    .filter(|it| !it.values.contains_key(&index))
                    .count();
                if lacking < objects.len()
                    && let Some(why) = vector.why_graph_is_unchecked(expires)
                {
                    self.note_unchecked_graph(&index, why);
                }
                found
                    .without_vector
                    .extend((lacking > 0).then_some((index, lacking as u64)));
            }
        }
        if !found.misses.is_empty() {
            found.around.extend_from_slice(page);
        }

        if expires {
            return Ok(found);
        }

        let mut suspects = if are_suspects {
            page.iter().cloned().collect()
        } else {
            Box::pin(self.suspects_in_page(page)).await?
        };
        for key in found.misses.iter().map(|it| &it.key).chain(&stored.absent) {
            suspects.remove(key);
        }
        let graphs = self.lossless_graph_indexes();
        // A repeated search follows writes, after which the listing of a small graph is outdated.
        let unreachable =
            Box::pin(self.find_unreachable_in_tenant(suspects, &graphs, !are_suspects));
        found.misses.extend(unreachable.await?);

        found.absent = stored.absent;
        Ok(found)
    }

    /// Searches once for these objects of one tenant, and returns each with every vector or geo index that misses it.
    pub(super) async fn find_unindexed_objects(&self, keys: &[Key]) -> Result<Vec<(Key, Index)>> {
        let expires = self.live.definition.has_ttl()?;
        let mut misses = BTreeSet::new();
        let mut stored = self.new_stored_object_reader(keys.iter().cloned().collect());
        while let Some(objects) = stored.next().await? {
            for node in self.search_clients() {
                let found = Box::pin(self.find_misses_on_node(node, &objects, expires)).await?;
                misses.extend(found.into_iter().map(|it| (it.key, it.index)));
            }
        }
        misses.retain(|(_, index)| *index != Index::Ids);
        Ok(Vec::from_iter(misses))
    }

    /// The vector with which the check has last searched this index of the tenant; `None` unless the tenant is among
    /// those that were examined most recently.
    pub(super) fn last_search_vector(&self, tenant: &Tenant, index: &Index) -> Option<Embedding> {
        let key = (tenant.clone(), index.clone());
        self.probes.lock().get(&key).cloned()
    }

    /// The keys of a page that need a closer check, because searches with the remembered probe vectors do not show them
    /// to be in every index. Returns all keys if a probe is missing or the collection has a geo index.
    async fn keys_unconfirmed_by_probes(&self, page: &[Key]) -> Result<BTreeSet<Key>> {
        let probe = |it: &VectorIndex| {
            let index = Index::Vector(it.name.clone());
            let probe = self.last_search_vector(&page[0].tenant, &index)?;
            Some((index, probe))
        };
        let probes: Option<Vec<_>> = self.indexes.vectors.iter().map(probe).collect();
        let Some(mut probes) = probes else {
            return Ok(page.iter().cloned().collect());
        };
        if !self.indexes.geo.is_empty() {
            return Ok(page.iter().cloned().collect());
        }
        if probes.is_empty() {
            probes.push((Index::Ids, Embedding::default()));
        }
        let mut open = BTreeSet::new();
        for node in self.search_clients() {
            for (index, probe) in &probes {
                open.extend(
                    self.keys_missed_by_id_filter(node, index, probe, page.to_vec())
                        .await?,
                );
            }
        }
        Ok(open)
    }

    /// Finds which of `objects`, all of one tenant, the indexes of one node lack. `expires` is true if the collection
    /// has a time to live.
    async fn find_misses_on_node(
        &self,
        node: &Client,
        objects: &[ObjectEmbeddings],
        expires: bool,
    ) -> Result<Vec<Miss>> {
        let mut lacked = Vec::new();
        let no_value = Embedding::default();
        let mut not_by_id: BTreeSet<Key> = objects.iter().map(|it| it.key.clone()).collect();

        for vector in &self.indexes.vectors {
            let index = Index::Vector(vector.name.clone());
            let values = objects_with_searchable_values(objects, &index);
            let keys = match values.first() {
                Some((first, probe)) if vector.one_search_checks_page() => {
                    let place = (first.key.tenant.clone(), index.clone());
                    self.probes.lock().insert(place, (*probe).clone());
                    let keys: Vec<Key> = values
                        .iter()
                        .map(|(object, _)| object.key.clone())
                        .collect();
                    not_by_id.retain(|key| keys.binary_search(key).is_err());
                    self.keys_missed_by_id_filter(node, &index, probe, keys)
                        .await?
                }
                _ => {
                    let trusts_ids = vector.looks_up_below.is_some();
                    self.keys_missed_by_own_vector(node, &index, objects, trusts_ids)
                        .await?
                }
            };
            lacked.push((index, keys));
        }

        for property in &self.indexes.geo {
            let index = Index::Geo(property.clone());
            let keys = self
                .keys_missed_by_own_vector(node, &index, objects, false)
                .await?;
            lacked.push((index, keys));
        }

        if expires {
            not_by_id = lacked.iter().flat_map(|(_, keys)| keys.clone()).collect();
        }
        let hidden =
            self.keys_missed_by_id_filter(node, &Index::Ids, &no_value, Vec::from_iter(not_by_id));
        let hidden = hidden.await?;
        if expires {
            // Every search leaves out an object that has expired.
            for (_, keys) in &mut lacked {
                keys.retain(|key| hidden.binary_search(key).is_err());
            }
        } else {
            lacked.push((Index::Ids, hidden));
        }

        Ok(lacked
            .iter()
            .flat_map(|(index, keys)| build_misses_for_keys(objects, index, keys))
            .collect())
    }

    /// The keys of those `objects` that a search for the object's own vector or coordinates does not find in `index`.
    /// With `trusts_ids`, an object also counts as found if a search that is filtered to its id returns it.
    async fn keys_missed_by_own_vector(
        &self,
        node: &Client,
        index: &Index,
        objects: &[ObjectEmbeddings],
        trusts_ids: bool,
    ) -> Result<Vec<Key>> {
        let values = objects_with_searchable_values(objects, index);
        let finds = map_concurrently(&values, |(it, value)| {
            self.own_vector_finds_object(node, &it.key, index, value, trusts_ids)
        });
        let finds = finds.await?;
        let missed = values.iter().zip(finds).filter(|(_, is_found)| !is_found);
        Ok(missed.map(|((it, _), _)| it.key.clone()).collect())
    }

    /// Searches for each object with its own vector, and returns those that a graph index does not lead to. `keys` must
    /// be sorted. A quantized graph may have some such objects even if it is healthy.
    pub async fn find_unreachable_objects(&self, keys: &[Key]) -> Result<Vec<Miss>> {
        let graphs = self.indexes.vectors.iter().filter(|it| it.is_metric_graph);
        let graphs: Vec<Index> = graphs.map(|it| Index::Vector(it.name.clone())).collect();
        let mut found = BTreeSet::new();
        let keys = if graphs.is_empty() { &[] } else { keys };
        let mut counter =
            self.start_progress_counter("check that searches reach each object", keys.len());
        for page in split_into_search_pages(keys)
            .into_iter()
            .flat_map(|it| it.chunks(OBJECTS_PER_PROGRESS_STEP))
            .collect::<Vec<_>>()
        {
            let misses = Box::pin(self.find_unreachable_in_tenant(
                page.iter().cloned().collect(),
                &graphs,
                false,
            ))
            .await?;
            counter.add_done(page.len());
            found.extend(misses);
        }
        Ok(Vec::from_iter(found))
    }

    /// Searches for each of these objects of one tenant with its own vector, and returns those that one of `graphs`
    /// does not lead to. With `notes_splits`, the found ones are compared with the listings of small graphs.
    async fn find_unreachable_in_tenant(
        &self,
        mut keys: BTreeSet<Key>,
        graphs: &[Index],
        notes_splits: bool,
    ) -> Result<BTreeSet<Miss>> {
        keys.retain(|_| !graphs.is_empty());
        let mut stored = self.stored_object_reader_in_turn(keys).await;
        let mut misses = BTreeSet::new();
        while let Some(objects) = stored.next().await? {
            for node in self.search_clients() {
                for index in graphs {
                    let keys = self
                        .keys_missed_by_own_vector(node, index, &objects, false)
                        .await?;
                    let (missed, found): (Vec<_>, Vec<_>) =
                        objects_with_searchable_values(&objects, index)
                            .into_iter()
                            .partition(|(object, _)| keys.binary_search(&object.key).is_ok());
                    if notes_splits {
                        for (object, _) in found {
                            self.note_found_by_own_vector(&object.key, index);
                        }
                    }
                    let Some(&(first, value)) = missed.first() else {
                        continue;
                    };
                    let duplicates = Box::pin(
                        self.count_largest_duplicate_group(node, &first.key, index, value),
                    )
                    .await?;
                    misses.extend(
                        build_misses_for_keys(&objects, index, &keys)
                            .into_iter()
                            .map(|miss| Miss {
                                is_cut_off: true,
                                duplicates,
                                ..miss
                            }),
                    );
                }
            }
        }
        Ok(misses)
    }

    /// Returns those of the sorted `keys` whose objects were updated at or after `time`, by the server's clock.
    pub async fn fetch_keys_updated_since(&self, keys: &[Key], time: i64) -> Result<Vec<Key>> {
        let mut found = BTreeSet::new();
        for page in split_into_search_pages(keys) {
            let mut stored = self.new_stored_object_reader(page.iter().cloned().collect());
            while let Some(objects) = stored.next().await? {
                found.extend(
                    objects
                        .into_iter()
                        .filter(|it| it.updated >= time)
                        .map(|it| it.key),
                );
            }
        }
        Ok(Vec::from_iter(found))
    }

    /// Like [`IndexCheck::new_stored_object_reader`], for one of the tenants that are examined together. It may have to
    /// wait until another of them is read, so the caller must not have such a reader with objects left.
    async fn stored_object_reader_in_turn(&self, wanted: BTreeSet<Key>) -> StoredObjectReader<'_> {
        let mut turn = None;
        if self.small_tenants == Some(SmallTenants::Remote) && !wanted.is_empty() {
            turn = self.object_reads.acquire().await.ok();
        }
        StoredObjectReader {
            turn,
            ..self.new_stored_object_reader(wanted)
        }
    }

    /// Returns a reader for the vectors and coordinates of the `wanted` objects, which must belong to one tenant.
    pub(super) fn new_stored_object_reader(&self, wanted: BTreeSet<Key>) -> StoredObjectReader<'_> {
        let tenant = wanted.first().map(|key| key.tenant.clone());
        let source = Arc::new(self.live.new_object_source(Fields::All, tenant));
        let before = |key: &Key| {
            let id = ObjectId::from_u128(key.id.to_u128().checked_sub(1)?);
            Some(Key::of(id).in_tenant(&key.tenant))
        };
        let after = wanted.first().and_then(before);
        let until = wanted.last().cloned();
        let range = vec![Bounds::Keys { after, until }];
        StoredObjectReader {
            check: self,
            range: self
                .live
                .page_reader_for_ranges(source.clone(), range, READ_BUDGET),
            allowance: if wanted.len() > MAX_SCANNED_PER_WANTED_OBJECT {
                wanted.len() * MAX_SCANNED_PER_WANTED_OBJECT
            } else {
                0
            },
            by_id: OBJECTS_READ_BY_ID_AT_ONCE,
            source,
            wanted,
            absent: Vec::new(),
            turn: None,
        }
    }
}

/// Reads chosen objects of one tenant, page by page. It scans their range of ids while enough of the objects there are
/// wanted, and reads the rest by id.
pub(super) struct StoredObjectReader<'a> {
    check: &'a IndexCheck<'a>,
    source: Arc<CollectionSource>,
    range: Pages<Arc<CollectionSource>>,
    /// How many more objects may be read by scanning the range of ids, before the remaining ones are read by id.
    allowance: usize,
    /// How many objects are read by their ids at once. Each object may need a request, and one failure spoils the whole
    /// group, so the number is halved after a transient error.
    by_id: usize,
    /// The keys of the objects that have not been read yet.
    wanted: BTreeSet<Key>,
    /// The keys of the wanted objects that turned out not to be stored.
    absent: Vec<Key>,
    /// Makes other tenants wait until all wanted objects have been read.
    turn: Option<SemaphorePermit<'a>>,
}

impl StoredObjectReader<'_> {
    /// Reads the next group of wanted objects, sorted by key; `None` once all have been read. A group may be empty.
    pub async fn next(&mut self) -> Result<Option<Vec<ObjectEmbeddings>>> {
        let objects = self.read_next_group().await;
        if self.wanted.is_empty() {
            self.turn = None;
        }
        objects
    }

    async fn read_next_group(&mut self) -> Result<Option<Vec<ObjectEmbeddings>>> {
        self.check.session.stop.check()?;
        if self.wanted.is_empty() {
            return Ok(None);
        }
        if self.allowance > 0
            && let Some(page) = self.range.next().await?
        {
            self.allowance = self.allowance.saturating_sub(page.objects_read());
            return self.take_wanted_vectors(&page).map(Some);
        }

        let most = self
            .by_id
            .min(self.check.live.rate.max_objects_per_request());
        let mut keys: Vec<Key> = self.wanted.iter().take(most).cloned().collect();
        let mut tries = self.check.live.policy.tries("read objects");
        let mut suspicion = Suspicion::default();
        let page = loop {
            let error = match self.source.these(&keys).await {
                Ok(page) => break page,
                Err(error) => error,
            };
            if keys.len() > 1 && error.is_transient() {
                self.by_id = keys.len() / 2;
                keys.truncate(self.by_id);
            } else if suspicion.grows_certain(&error) && error.reaction() == Reaction::Suspect {
                self.skip_unreadable_object(&keys[0]);
                return Ok(Some(Vec::new()));
            } else {
                tries.pause(error).await?;
            }
        };

        self.check
            .live
            .rate
            .throttle_after_read(&page, &self.check.live.policy)
            .await?;
        let objects = self.take_wanted_vectors(&page)?;
        self.absent
            .extend(keys.iter().filter_map(|key| self.wanted.take(key)));
        Ok(Some(objects))
    }

    /// Returns the vectors and coordinates of the wanted objects in a page, and marks those objects as read.
    fn take_wanted_vectors(&mut self, page: &Page) -> Result<Vec<ObjectEmbeddings>> {
        page.unreadable
            .iter()
            .for_each(|it| self.skip_unreadable_object(&it.key));
        let mut objects = ObjectEmbeddings::of(&*page.objects, &self.check.indexes.geo)?;
        objects.retain(|it| self.wanted.remove(&it.key));
        Ok(objects)
    }

    /// Gives up on an object that the server cannot return, and notes that the check has left out such objects.
    fn skip_unreadable_object(&mut self, key: &Key) {
        if self.wanted.remove(key) {
            self.check.record_unchecked_part(
                "objects that the server cannot return were not searched for".to_owned(),
            );
        }
    }
}
