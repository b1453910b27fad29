//! Reads a page of a replicated collection: first the stamps of the replicas, then the objects. An object that any of them
//! shows in another version, or not at all, is read by its id.

use std::collections::BTreeSet;

use futures_util::{StreamExt, TryStreamExt, stream};

use crate::error::Result;
use crate::model::{Key, ObjectId};
use crate::weaviate::api::calls::{ObjectRequest, PageRequest};
use crate::weaviate::client::Client;
use crate::weaviate::read::list_page::RestPage;
use crate::weaviate::read::page::{ObjectDataLocation, ReadPage, ReadPlan};
use crate::weaviate::read::read_ahead::ReadAhead;
use crate::weaviate::replicas::stamps::UpdateTimesById;
use crate::weaviate::replicas::state::{ReplicatedCollection, tenant_ids_in_range};
use crate::weaviate::replicas::unlisted::prefix_aligned_end;

/// The number of objects that are requested one by one at the same time.
const PARALLEL_OBJECT_READS: usize = 8;
/// The number of objects in a page that the server may call inconsistent before the nodes are checked. With more, the
/// cause may be a node that has just gone down.
const MAX_EXPECTED_INCONSISTENT: usize = 32;

/// The id up to which a page searches for objects that no listing shows. If the `longest` listing has reached the
/// `limit`, that is a round id shortly before `last`; otherwise the search covers all remaining ids.
fn end_of_unlisted_search(
    ids: &BTreeSet<ObjectId>,
    last: Option<ObjectId>,
    longest: usize,
    limit: u32,
) -> ObjectId {
    match last {
        Some(last) if longest >= limit as usize => {
            let near_last = ids.range(..=last).nth_back(longest / 16).copied();
            prefix_aligned_end(near_last.unwrap_or(last)..=last)
        }
        _ => ObjectId::MAX,
    }
}

impl Client {
    /// Like [`Client::read_page`], with the true version of each object that any listing shows.
    pub(in crate::weaviate) async fn read_page_comparing_replicas(
        &self,
        collection: &ReplicatedCollection,
        plan: ReadPlan,
        request: &PageRequest<'_>,
        max_bytes: usize,
    ) -> Result<ReadPage> {
        let Some(first) = request
            .after
            .map_or(Some(0), |id| id.to_u128().checked_add(1))
        else {
            return Ok(ReadPage::empty());
        };
        let first = ObjectId::from_u128(first);
        let settings = collection.settings();

        let lists = self
            .list_replica_update_times(collection, request, max_bytes)
            .await?;
        let mut page = self
            .read_page(plan, request, &mut ReadAhead::default(), max_bytes)
            .await?;
        let mut ids: BTreeSet<ObjectId> = page.keys().map(|key| key.id).collect();
        ids.extend(lists.iter().flat_map(UpdateTimesById::keys));
        let longest = lists
            .iter()
            .map(UpdateTimesById::len)
            .fold(page.returned, usize::max);

        let mut last = self
            .last_comparable_id(&lists, &page, request)
            .or(ids.last().copied());
        let mut has_all_ids = self.has_node_urls() && self.degraded().is_none();
        if !has_all_ids && collection.are_writes_blocked() {
            let end = end_of_unlisted_search(&ids, last, longest, request.limit);
            let range = first..=end.max(first);
            let listed = ids.range(range.clone()).copied().collect();
            if let Some(unlisted) = self
                .find_unlisted_ids(collection, request.tenant, &range, listed)
                .await?
            {
                ids.extend(unlisted);
                last = Some(end);
                has_all_ids = true;
            }
        }
        let range = first..=last.unwrap_or(ObjectId::MAX).max(first);
        let disputed =
            tenant_ids_in_range(&collection.block.lock().disputed, request.tenant, &range);
        ids.extend(&disputed);
        let has_more = ids.last().is_some_and(|id| id > range.end());
        ids.retain(|id| id <= range.end());

        let was_stale = self.keep_where_replicas_agree(&mut page, &lists);
        page.objects
            .retain(|(key, _)| ids.contains(&key.id) && disputed.binary_search(&key.id).is_err());

        let mut listed = UpdateTimesById::new();
        if lists.is_empty()
            && settings.deletes_on_conflict
            && self
                .node_names(collection, request.tenant)
                .await?
                .is_empty()
        {
            collection.evidence.lock().is_unchecked = true;
        } else if lists.is_empty() {
            let objects = std::mem::take(&mut page.objects);
            listed.extend(
                objects
                    .iter()
                    .map(|(key, place)| (key.id, page.update_time_at(place))),
            );
        }

        let last = last.or(ids.last().copied());
        page.keys().for_each(|key| _ = ids.remove(&key.id));
        let asked = ids.len();
        let read = self
            .fetch_and_add_by_id(collection, &mut page, request, ids, plan)
            .await?;

        let was_missed = |(id, updated): (&ObjectId, &Option<i64>)| {
            listed.get(id) != Some(updated)
                && updated.is_some_and(|it| self.http.had_time_to_replicate(it))
        };
        {
            let mut evidence = collection.evidence.lock();
            evidence.needs_count |= !has_all_ids;
            if self.has_node_urls() && self.counts_by_replica_majority(&collection.name) {
                *evidence.deleted.get_or_insert(0) += (asked - read.len()) as u64;
            }
            let has_missed = read.iter().any(was_missed);
            evidence.was_ever_stale |= was_stale || has_missed;
            // With `DeleteOnConflict` no read repairs a replica, so this sign would never go away.
            evidence.was_stale |= was_stale || has_missed && !settings.deletes_on_conflict;
        }

        // A page that ends before one of its listings must not pass for the whole tenant.
        let given = if has_more {
            request.limit as usize
        } else {
            longest
        };
        page.returned = given
            .max(page.objects.len())
            .max(usize::from(last.is_some()));
        page.last_returned = last.map(|id| Key {
            tenant: request.tenant.clone(),
            id,
        });
        Ok(page.mark_too_deep_unreadable())
    }

    /// The last id that the `page` and all of the replicas' `lists` reach. They cannot be compared beyond it.
    fn last_comparable_id(
        &self,
        lists: &[UpdateTimesById],
        page: &ReadPage,
        request: &PageRequest<'_>,
    ) -> Option<ObjectId> {
        // A short listing at a level may only lack expired objects, but one of a node may have more.
        let limits =
            |list: &&UpdateTimesById| self.has_node_urls() || list.len() >= request.limit as usize;
        let ends = lists
            .iter()
            .filter(limits)
            .filter_map(|list| list.keys().last().copied());
        ends.chain(page.last_returned.as_ref().map(|key| key.id))
            .min()
    }

    /// Lists the ids and update times that the replicas have for a page: one list for each node, or one for all at the
    /// highest level, or none if the server must not or cannot be asked.
    async fn list_replica_update_times(
        &self,
        collection: &ReplicatedCollection,
        request: &PageRequest<'_>,
        max_bytes: usize,
    ) -> Result<Vec<UpdateTimesById>> {
        if self.has_node_urls() {
            return self.update_times_per_node(request, max_bytes).await;
        }
        self.detect_node_in_maintenance(&collection.name, request.tenant)
            .await?;
        let stamps = self
            .update_times_at_level(self.highest_consistency_level(), request, &[])
            .await?;
        let inconsistent = stamps
            .iter()
            .flat_map(UpdateTimesById::values)
            .filter(|it| it.is_none());
        if inconsistent.count() > MAX_EXPECTED_INCONSISTENT {
            self.check_replica_nodes_up(collection, request.tenant)
                .await?;
        }
        Ok(Vec::from_iter(stamps))
    }

    /// Removes the objects from the page that one of the replicas' `lists` lacks or has in another version. True if
    /// that shows a stale replica: one that has missed a write from before this run.
    pub(super) fn keep_where_replicas_agree(
        &self,
        page: &mut ReadPage,
        lists: &[UpdateTimesById],
    ) -> bool {
        let mut was_stale = false;
        for (key, place) in std::mem::take(&mut page.objects) {
            let updated = page.update_time_at(&place);
            let stamp = |list: &UpdateTimesById| list.get(&key.id).copied().flatten();
            if lists
                .iter()
                .all(|list| updated.is_some() && stamp(list) == updated)
            {
                page.objects.push((key, place));
            } else {
                let newest = lists.iter().filter_map(stamp).max();
                was_stale |= newest.is_some()
                    && newest
                        .max(updated)
                        .is_some_and(|it| self.http.had_time_to_replicate(it));
            }
        }
        was_stale
    }

    /// Reads the objects with these ids one by one, each checked against its replicas, and adds those that exist to the
    /// page. Returns their update times.
    async fn fetch_and_add_by_id(
        &self,
        collection: &ReplicatedCollection,
        page: &mut ReadPage,
        request: &PageRequest<'_>,
        ids: BTreeSet<ObjectId>,
        plan: ReadPlan,
    ) -> Result<UpdateTimesById> {
        let read = |id| async move {
            let tenant = request.tenant.clone();
            let key = Key { tenant, id };
            let wanted = ObjectRequest {
                with_vectors: plan.has_vectors(),
                ..ObjectRequest::including_vectors(request.collection, &key)
            };
            let body = self
                .read_authoritative_version(collection, wanted, self.highest_consistency_level())
                .await?;
            let alone = body.map(|body| RestPage::parse_single_object(body, request.tenant));
            Ok::<_, crate::error::Error>(alone.transpose()?.map(|alone| (key, alone)))
        };
        let mut objects = stream::iter(ids)
            .map(read)
            .buffer_unordered(PARALLEL_OBJECT_READS);
        let mut stamps = UpdateTimesById::new();
        while let Some(object) = objects.try_next().await? {
            if let Some((key, alone)) = object {
                stamps.insert(key.id, Some(alone.times(0).updated));
                page.objects
                    .push((key, ObjectDataLocation::Alone(Box::new(alone))));
            }
        }
        page.objects.sort_by(|one, two| one.0.cmp(&two.0));
        Ok(stamps)
    }
}

impl ReadPage {
    /// The update time of an object of this page.
    fn update_time_at(&self, place: &ObjectDataLocation) -> Option<i64> {
        let times = match place {
            ObjectDataLocation::Listed(at) | ObjectDataLocation::Both { listed: at, .. } => {
                self.listed.as_ref()?.times(*at)
            }
            ObjectDataLocation::Searched(at) => self.searched.as_ref()?.times(*at),
            ObjectDataLocation::Alone(page) => page.times(0),
            ObjectDataLocation::Unknown
            | ObjectDataLocation::Gone
            | ObjectDataLocation::TooDeep => return None,
        };
        Some(times.updated)
    }
}
