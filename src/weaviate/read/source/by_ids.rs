//! Reads chosen objects of a collection instead of a range.

use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures_util::future::BoxFuture;

use crate::error::{Reaction, Result};
use crate::job::Cursor;
use crate::model::{IdSet, Key, Tenant};
use crate::pipe::{Budget, Mask, Masked, Page, Reject};
use crate::sync::erased;
use crate::weaviate::read::page::{ReadPage, ReadPlan};
use crate::weaviate::read::source::{CollectionSource, combine_pages};

/// The maximum number of ids in one request.
const MAX_IDS_PER_REQUEST: usize = 1_000;
/// The intended maximum size of the objects in one request by ids, in bytes. After a larger reply, fewer ids are
/// requested.
const OBJECT_BYTES_PER_REQUEST: usize = 16 << 20;
/// The number of tenants of a remote server whose objects are requested at the same time. It is low, because each tenant
/// may need several requests at once.
const REMOTE_TENANTS_AT_ONCE: usize = 8;

/// The whole collection is read instead of single ids if it has fewer than this many objects for each wanted id.
const FULL_SCAN_OBJECTS_PER_ID: u64 = 50;

/// The reason that is reported for an object that was to be read again and no longer exists.
const DELETED_FROM_SOURCE_REASON: &str = "it was deleted from the source in the meantime";

impl CollectionSource {
    /// The selected objects with these keys, which must be sorted and of active tenants. Missing objects are left out.
    pub async fn these(&self, keys: &[Key]) -> Result<Page> {
        let page = self.fetch_by_keys(&self.keys_on_server(keys)).await?;
        Ok(self.to_output_page(self.selection.of(page)?))
    }

    /// Returns `keys`, sorted, without those that a filter on the id does not find in any common spelling. That alone
    /// does not prove an object missing. The keys must be of one active tenant.
    pub(crate) async fn keys_possibly_in_id_index(&self, keys: &[Key]) -> Result<Vec<Key>> {
        let mut unanswered = keys.to_vec();
        let mut found = Vec::new();
        let mut at_once = MAX_IDS_PER_REQUEST;
        while let Some(grpc) = self.client.confirmed_grpc_for(&self.name)
            && let Some(Key { tenant, .. }) = unanswered.first()
        {
            let count = unanswered.len().min(at_once);
            let asked = &unanswered[..count];
            let hits = match self
                .client
                .find_ids_in_any_spelling(grpc, &self.name, tenant, asked)
                .await
            {
                Err(error) if error.reaction() == Reaction::TooLarge && count > 1 => {
                    at_once = count / 2;
                    continue;
                }
                hits => hits?,
            };
            // A reply may be cut short, so only an empty one answers for the ids that it lacks.
            if hits.is_empty() {
                unanswered.drain(..count);
            } else if asked.iter().any(|key| hits.contains(key)) {
                found.extend(unanswered.extract_if(.., |key| hits.contains(key)));
            } else {
                break;
            }
        }
        found.append(&mut unanswered);
        found.sort();
        Ok(found)
    }

    /// True if reading all of this many `objects` is faster than requesting this many `ids` among them.
    pub(crate) fn is_worth_reading_all(ids: u64, objects: u64) -> bool {
        ids > objects / FULL_SCAN_OBJECTS_PER_ID
    }

    /// The ids to read, if it is faster to request each of them than to read the whole collection.
    pub(super) fn ids_to_read_directly(&self) -> Option<&IdSet> {
        if self.tenants != [Tenant::NONE] {
            return None;
        }
        let is_faster = |ids: &&IdSet| !Self::is_worth_reading_all(ids.len() as u64, self.total);
        self.selection.ids.as_ref().filter(is_faster)
    }

    /// Reads the next page of the objects with these `ids`, between the keys `from` and `until`.
    pub(super) async fn page_of_ids(
        &self,
        ids: &IdSet,
        from: Option<&Key>,
        until: Option<&Key>,
        budget: Budget,
    ) -> Result<Page> {
        let ids = ids.between(from.map(|key| key.id), until.map(|key| key.id));
        let count = ids
            .len()
            .min((budget.objects as usize).clamp(1, MAX_IDS_PER_REQUEST));
        let keys: Vec<Key> = ids[..count].iter().copied().map(Key::of).collect();
        let page = self.these(&keys).await?;
        Ok(Page {
            end: match keys.last() {
                Some(last) => Cursor::After(last.clone()),
                None => until.or(from).cloned().map_or(Cursor::Start, Cursor::After),
            },
            is_last: count == ids.len(),
            ..page
        })
    }

    /// Returns a page that reports the next of these ids as unreadable and continues after it; `None` if no id is left.
    /// Call it if that object makes every request fail.
    pub(super) fn skip_unreadable_id(
        &self,
        ids: &IdSet,
        from: Option<&Key>,
        until: Option<&Key>,
        reason: &str,
    ) -> Option<Page> {
        let ids = ids.between(from.map(|key| key.id), until.map(|key| key.id));
        let key = Key::of(*ids.first()?);
        let mut page = combine_pages(Vec::new(), Some(key.clone()), 0, ids.len() == 1);
        let reason = reason.to_owned();
        page.unreadable.push(Reject { key, reason });
        Some(page)
    }

    /// The number of objects to ask for together, so that they fit into memory and into one reply.
    pub(crate) fn ids_per_request(&self) -> usize {
        let fitting = OBJECT_BYTES_PER_REQUEST / self.client.typical_object_bytes().max(1);
        fitting
            .min(self.most_ids.load(Ordering::Relaxed) as usize)
            .clamp(1, MAX_IDS_PER_REQUEST)
    }

    async fn fetch_by_keys(&self, keys: &[Key]) -> Result<Page> {
        erased(async move {
            let of_tenants = self.fetch_in_each_tenant(keys).await?;
            let pages: Vec<ReadPage> = of_tenants.into_iter().flatten().collect();
            let bytes = pages.iter().map(|page| page.bytes()).sum();
            let page = combine_pages(pages, keys.last().cloned(), bytes, false);
            Ok(if self.plan.has_vectors() {
                page
            } else {
                Page {
                    objects: Arc::new(Masked(page.objects, WithoutVectors)),
                    ..page
                }
            })
        })
        .await
    }

    /// Reads the objects with these sorted keys, and returns the replies for each tenant. Only a source that was given
    /// the sizes of its tenants reads them as a group.
    fn fetch_in_each_tenant<'a>(
        &'a self,
        keys: &'a [Key],
    ) -> BoxFuture<'a, Result<Vec<Vec<ReadPage>>>> {
        let most = if self.sizes.is_empty() {
            1
        } else {
            REMOTE_TENANTS_AT_ONCE
        };
        let tenants = keys.chunk_by(|one, two| one.tenant == two.tenant);
        let fetch = move |of_tenant: &'a [Key]| erased(self.fetch_in_tenant(of_tenant));
        self.client.run_as_group(1, most, tenants, fetch)
    }

    async fn fetch_in_tenant(&self, keys: &[Key]) -> Result<Vec<ReadPage>> {
        let mut pages = Vec::new();
        let mut rest = keys;
        while let Some(Key { tenant, .. }) = rest.first() {
            let some = &rest[..rest.len().min(self.ids_per_request())];
            let read = |plan| Box::pin(self.client.read_by_keys(plan, &self.name, tenant, some));
            let page = match read(self.plan).await {
                Err(error) if error.reaction() != Reaction::TooLarge => return Err(error),
                Err(_) if some.len() > 1 => {
                    self.most_ids
                        .fetch_min(some.len() as u32 / 2, Ordering::Relaxed);
                    continue;
                }
                // If gRPC cannot return a single object, REST may be able to.
                Err(_) => read(ReadPlan::Rest).await?,
                Ok(page) => page,
            };
            if page.bytes() > OBJECT_BYTES_PER_REQUEST {
                let fitting = page.len() * OBJECT_BYTES_PER_REQUEST / page.bytes();
                self.most_ids.fetch_min(fitting as u32, Ordering::Relaxed);
            }
            pages.push(page);
            rest = &rest[some.len()..];
        }
        Ok(pages)
    }

    /// The objects of a batch that was read before. Those that were deleted since then are reported as unreadable, and
    /// new ones are left out.
    pub(super) async fn reread_batch(&self, keys: &[Key]) -> Result<Page> {
        let mut sorted = keys.to_vec();
        sorted.sort();
        // They were selected when they were read first.
        let mut page = self.parts.of(self.fetch_by_keys(&sorted).await?)?;
        let unreadable = page.unreadable.iter().map(|reject| &reject.key);
        let known: HashSet<&Key> = page.keys.iter().chain(unreadable).collect();
        let deleted = sorted.iter().filter(|key| !known.contains(key));
        let deleted: Vec<Reject> = deleted
            .map(|key| Reject {
                key: key.clone(),
                reason: DELETED_FROM_SOURCE_REASON.to_owned(),
            })
            .collect();
        page.unreadable.extend(deleted);
        Ok(page)
    }
}

/// Hides the vectors of objects that were read with them although none are wanted.
struct WithoutVectors;

impl Mask for WithoutVectors {
    fn shows_vector(&self, _: usize, _: &str) -> bool {
        false
    }
}
