//! The reading state of a lane: the average distance between its ids, and the page that was requested ahead, before
//! the previous one was evaluated.

use bytes::Bytes;

use crate::model::{CollectionName, ObjectId, Tenant};
use crate::pipe::Page;
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::grpc::{NextRequestBuilder, PendingCall};
use crate::weaviate::read::search_page::{GrpcSearchPage, PageExtent, RequestedParts};

/// What a lane keeps in order to request its next page in advance: the pending request, its limits, and the distance
/// between ids.
#[derive(Default)]
pub(in crate::weaviate) struct ReadAhead {
    /// The average distance between the ids of the last page.
    spacing: Option<u128>,
    ahead: Option<PrefetchedPage>,
    /// The limits for requesting the following page ahead; `None` if it must not be requested.
    next_limits: Option<NextPageLimits>,
}

/// A page that was requested ahead.
struct PrefetchedPage {
    tenant: Tenant,
    place: PagePosition,
    reply: PendingCall,
}

/// The id after which a page starts, and its maximum number of objects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct PagePosition {
    after: ObjectId,
    limit: u32,
}

#[derive(Clone, Copy)]
struct NextPageLimits {
    until: Option<ObjectId>,
    most: u32,
}

impl ReadAhead {
    /// The number of objects to request after an id, at most `most`. If the page was requested ahead, it is the same
    /// number as then; otherwise about as many as are left in the range.
    pub fn next_page_size(
        &self,
        tenant: &Tenant,
        after: Option<ObjectId>,
        until: Option<ObjectId>,
        most: u32,
    ) -> u32 {
        let ahead = self.ahead.as_ref();
        match ahead.filter(|ahead| ahead.is_after(tenant, after)) {
            Some(ahead) => ahead.place.limit,
            None => estimate_objects_in_range(after, until, self.spacing).min(most),
        }
    }

    /// Allows another page of `most` objects, up to `until`, to be requested after the next one if that is full.
    pub fn allow_prefetch(&mut self, until: Option<ObjectId>, most: u32) {
        self.next_limits = Some(NextPageLimits { until, most });
    }

    /// The page for this search if it was requested ahead, and the parameters for requesting the following one.
    pub fn take_prefetched_and_plan_next(
        &mut self,
        request: &PageRequest<'_>,
        parts: RequestedParts,
    ) -> (Option<PendingCall>, Option<NextPageRequest>) {
        let ahead = self.ahead.take();
        let ahead = ahead.filter(|ahead| ahead.is_after(request.tenant, request.after));
        let follow = self.next_limits.take().map(|next_limits| NextPageRequest {
            collection: request.collection.clone(),
            tenant: request.tenant.clone(),
            parts,
            asked: ahead
                .as_ref()
                .map_or(request.limit, |ahead| ahead.place.limit),
            next_limits,
        });
        (ahead.map(|ahead| ahead.reply), follow)
    }

    /// Stores the pending call for the page that follows `page`, so that the next read can use it.
    pub fn store_prefetched(
        &mut self,
        follow: Option<NextPageRequest>,
        page: &GrpcSearchPage,
        reply: Option<PendingCall>,
    ) {
        let place = follow
            .as_ref()
            .zip(page.extent())
            .and_then(|(follow, extent)| follow.next_page_position(&extent));
        self.ahead = follow
            .zip(place.zip(reply))
            .map(|(follow, asked)| PrefetchedPage {
                tenant: follow.tenant,
                place: asked.0,
                reply: asked.1,
            });
    }

    /// Learns the distance between ids from a page with a single tenant.
    pub fn learn_id_spacing(&mut self, page: &Page) {
        let ends = page.keys.first().zip(page.keys.last());
        let ends = ends.filter(|(first, last)| first.tenant == last.tenant);
        let spacing = ends.and_then(|(first, last)| {
            let extent = PageExtent {
                first: first.id,
                last: last.id,
                count: page.keys.len(),
            };
            average_id_distance(&extent)
        });
        self.spacing = spacing.or(self.spacing);
    }
}

impl PrefetchedPage {
    fn is_after(&self, tenant: &Tenant, after: Option<ObjectId>) -> bool {
        self.tenant == *tenant && after == Some(self.place.after)
    }
}

/// The parameters for requesting the page after another one.
#[derive(Clone)]
pub(in crate::weaviate) struct NextPageRequest {
    collection: CollectionName,
    tenant: Tenant,
    parts: RequestedParts,
    /// The number of objects that the previous page requested.
    asked: u32,
    next_limits: NextPageLimits,
}

impl NextPageRequest {
    /// Returns a function that builds the next page's request from a reply, as soon as that has arrived.
    pub fn into_request_builder(self) -> NextRequestBuilder {
        Box::new(move |reply| {
            let place = self.next_page_position(&GrpcSearchPage::extent_of(reply)?)?;
            Some(self.encode_request_at(place))
        })
    }

    /// The position of the following page. `None` after a page that is not full, because it may be the last, and at the
    /// end of the range.
    fn next_page_position(&self, extent: &PageExtent) -> Option<PagePosition> {
        let NextPageLimits { until, most } = self.next_limits;
        let is_full = extent.count >= self.asked as usize;
        if !is_full || until.is_some_and(|until| extent.last >= until) {
            return None;
        }
        let after = extent.last;
        let limit =
            estimate_objects_in_range(Some(after), until, average_id_distance(extent)).min(most);
        Some(PagePosition { after, limit })
    }

    fn encode_request_at(&self, place: PagePosition) -> Bytes {
        let request = PageRequest {
            collection: &self.collection,
            tenant: &self.tenant,
            after: Some(place.after),
            limit: place.limit,
        };
        request.encode_grpc_search(self.parts)
    }
}

/// The average distance between the ids of a page.
fn average_id_distance(extent: &PageExtent) -> Option<u128> {
    let gaps = (extent.count as u128).checked_sub(1)?;
    let span = extent.last.to_u128().checked_sub(extent.first.to_u128())?;
    span.checked_div(gaps)
}

/// An estimate of the number of objects in a range, with a reserve that avoids an additional page for a few objects.
/// Objects beyond the end of a lane are read in vain.
fn estimate_objects_in_range(
    after: Option<ObjectId>,
    until: Option<ObjectId>,
    spacing: Option<u128>,
) -> u32 {
    let (Some(after), Some(until), Some(spacing)) = (after, until, spacing) else {
        return u32::MAX;
    };
    let left = until.to_u128().saturating_sub(after.to_u128()) / spacing.max(1);
    u32::try_from(left.saturating_add(left / 32).saturating_add(16)).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_last_page_of_a_lane_is_requested_with_its_estimated_size() {
        let id = |number: u128| Some(ObjectId::from_u128(number));
        assert_eq!(
            estimate_objects_in_range(id(1_000), id(101_000), Some(100)),
            1_000 + 31 + 16
        );
        assert_eq!(estimate_objects_in_range(id(5), id(5), Some(100)), 16);
        for unknown in [
            estimate_objects_in_range(None, id(9), Some(1)),
            estimate_objects_in_range(id(1), None, Some(1)),
            estimate_objects_in_range(id(1), id(9), None),
            estimate_objects_in_range(id(0), Some(ObjectId::MAX), Some(0)),
        ] {
            assert_eq!(unknown, u32::MAX);
        }
    }

    #[test]
    fn the_following_page_starts_after_the_last_id_and_ends_with_the_range() {
        let follow = |until: Option<u128>| NextPageRequest {
            collection: CollectionName::parse("Article").unwrap(),
            tenant: Tenant::NONE,
            parts: RequestedParts::All,
            asked: 10,
            next_limits: NextPageLimits {
                until: until.map(ObjectId::from_u128),
                most: 500,
            },
        };
        let extent = |count| PageExtent {
            first: ObjectId::from_u128(100),
            last: ObjectId::from_u128(1_000),
            count,
        };
        let place = |until, count| {
            let place = follow(until).next_page_position(&extent(count));
            place.map(|place| (place.after.to_u128(), place.limit))
        };
        assert_eq!(place(None, 10), Some((1_000, 500)));
        // The distance between the ids is 100.
        assert_eq!(place(Some(5_000), 10), Some((1_000, 40 + 1 + 16)));
        assert_eq!(place(Some(u128::MAX), 10), Some((1_000, 500)));
        for (until, count) in [(None, 9), (None, 0), (Some(1_000), 10), (Some(999), 10)] {
            assert_eq!(place(until, count), None, "{until:?} {count}");
        }
    }
}
