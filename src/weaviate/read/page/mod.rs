//! Selects the protocols for reading a collection without losing information, and reads its pages.
//!
//! gRPC is much faster for vectors, but it does not return all types exactly: raw beacons, blobs that were not
//! requested by name, nulls within objects, and objects that look like coordinates. If a collection has such a
//! property, properties come from REST and vectors from gRPC. They are joined by id and time of the last update. If
//! the times of an object differ, it was written in between, and is read again over REST.

mod by_ids;
mod replicated;

use std::fmt;

use crate::error::{Reaction, Result};
use crate::model::{DataType, Definition, Key, PropertyType, TOO_DEEP};
use crate::pipe::{Reject, Visit, Walk};
use crate::sync::erased;
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::client::Client;
use crate::weaviate::grpc::{CallBounds, CallSize, GrpcClient, Method};
use crate::weaviate::http::connection::TimeoutKind;
use crate::weaviate::http::requests::{ANY_REPLY_BYTES, MAX_SAMPLE_BYTES};
use crate::weaviate::read::list_page::RestPage;
use crate::weaviate::read::read_ahead::{NextPageRequest, ReadAhead};
use crate::weaviate::read::search_page::{GrpcSearchPage, PropertyBuffers, RequestedParts};

/// The most keys that a search may ask for as a small call.
const MAX_KEYS_OF_SMALL_CALL: u32 = 1_024;

/// The requested parts of each object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Wanted {
    /// Properties and vectors.
    Everything,
    /// Only the id and the times.
    Keys,
}

/// Which parts of the objects are read, and whether over REST or gRPC.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadPlan {
    /// Everything over gRPC.
    Grpc,
    /// Ids, order and properties over REST, vectors over gRPC.
    Joined,
    /// Everything over REST.
    Rest,
    /// Properties over REST, without vectors.
    PropertiesOverRest,
    /// Ids and times over REST; other parts of the reply are ignored.
    KeysOverRest,
    /// Ids and times over gRPC.
    KeysOverGrpc,
}

impl ReadPlan {
    /// The fastest plan that is exact for this definition and that the client supports.
    pub fn choose(client: &Client, definition: &Definition, wanted: Wanted) -> Result<Self> {
        let has_grpc = client.confirmed_grpc_for(&definition.name()?).is_some();
        Self::choose_for(has_grpc, definition, wanted)
    }

    pub(in crate::weaviate) fn choose_for(
        has_grpc: bool,
        definition: &Definition,
        wanted: Wanted,
    ) -> Result<Self> {
        // gRPC does not return expired objects, but REST still lists them.
        let has_ttl = definition.has_ttl()?;
        Ok(match wanted {
            Wanted::Keys if has_grpc && !has_ttl => ReadPlan::KeysOverGrpc,
            Wanted::Keys => ReadPlan::KeysOverRest,
            Wanted::Everything if !has_grpc => ReadPlan::Rest,
            Wanted::Everything
                if has_ttl || !definition.properties()?.iter().all(is_exact_over_grpc) =>
            {
                ReadPlan::Joined
            }
            Wanted::Everything => ReadPlan::Grpc,
        })
    }

    /// True if all properties are read exactly.
    pub(in crate::weaviate) fn has_properties(self) -> bool {
        self.has_vectors() || self == ReadPlan::PropertiesOverRest
    }

    /// True if vectors are read.
    pub(in crate::weaviate) fn has_vectors(self) -> bool {
        matches!(self, ReadPlan::Grpc | ReadPlan::Joined | ReadPlan::Rest)
    }
}

impl fmt::Display for ReadPlan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ReadPlan::Grpc | ReadPlan::KeysOverGrpc => "gRPC",
            ReadPlan::Joined => "REST for properties, gRPC for vectors",
            ReadPlan::Rest | ReadPlan::PropertiesOverRest | ReadPlan::KeysOverRest => "REST",
        })
    }
}

/// True if gRPC returns every value of this type exactly.
fn is_exact_over_grpc(property: &PropertyType) -> bool {
    matches!(
        property.data_type,
        DataType::Text
            | DataType::Int
            | DataType::Number
            | DataType::Boolean
            | DataType::Date
            | DataType::Uuid
    )
}

/// The size of the call that searches for these `parts` of a page.
fn size_of_search(request: &PageRequest<'_>, parts: RequestedParts) -> CallSize {
    if parts == RequestedParts::Keys && request.limit <= MAX_KEYS_OF_SMALL_CALL {
        CallSize::Small
    } else {
        CallSize::Any
    }
}

impl Client {
    /// Reads a page according to the plan. It fails as too large if a reply has more than `max_bytes`.
    pub(in crate::weaviate) async fn read_page(
        &self,
        plan: ReadPlan,
        request: &PageRequest<'_>,
        read_ahead: &mut ReadAhead,
        max_bytes: usize,
    ) -> Result<ReadPage> {
        let list = |with_vectors| self.list_page_up_to(request, with_vectors, max_bytes);
        let search = |grpc, parts, read_ahead| {
            self.search_with_read_ahead(grpc, request, parts, read_ahead, max_bytes)
        };
        let mut no_read_ahead = ReadAhead::default();
        let page = match (plan, self.confirmed_grpc_for(request.collection)) {
            (ReadPlan::Grpc, Some(grpc)) => {
                ReadPage::from_grpc_page(search(grpc, RequestedParts::All, read_ahead).await?)
            }
            (ReadPlan::KeysOverGrpc, Some(grpc)) => {
                ReadPage::from_grpc_page(search(grpc, RequestedParts::Keys, read_ahead).await?)
            }
            (ReadPlan::Joined, Some(grpc)) => {
                let vectors = erased(search(grpc, RequestedParts::Vectors, &mut no_read_ahead));
                let (listed, searched) = tokio::join!(list(false), vectors);
                ReadPage::join_rest_and_grpc(listed?, searched?)
            }
            (ReadPlan::PropertiesOverRest, _) => ReadPage::from_rest_page(list(false).await?),
            (ReadPlan::KeysOverGrpc | ReadPlan::KeysOverRest, _) => {
                return Ok(ReadPage::from_rest_page(list(false).await?));
            }
            _ => ReadPage::from_rest_page(list(true).await?),
        };
        self.reread_inexact(page, request)
            .await
            .map(ReadPage::mark_too_deep_unreadable)
    }

    pub(in crate::weaviate) async fn search_page_over_grpc(
        &self,
        grpc: &GrpcClient,
        request: &PageRequest<'_>,
        parts: RequestedParts,
    ) -> Result<GrpcSearchPage> {
        let reply = self
            .call(grpc, Method::Search, request.encode_grpc_search(parts))
            .await?;
        GrpcSearchPage::parse(reply, request.tenant)
    }

    /// Returns the page that was requested ahead if it matches, and requests the following one.
    async fn search_with_read_ahead(
        &self,
        grpc: &GrpcClient,
        request: &PageRequest<'_>,
        parts: RequestedParts,
        read_ahead: &mut ReadAhead,
        max_bytes: usize,
    ) -> Result<GrpcSearchPage> {
        let (before, follow) = read_ahead.take_prefetched_and_plan_next(request, parts);
        let next = follow.clone().map(NextPageRequest::into_request_builder);
        let message = request.encode_grpc_search(parts);
        let bounds = CallBounds {
            size: size_of_search(request, parts),
            max_reply_bytes: max_bytes,
        };
        let turn = self.call_with_read_ahead(grpc, message, before, next, bounds);
        let (reply, behind) = turn.await?;
        let page = GrpcSearchPage::parse(reply, request.tenant)?;
        read_ahead.store_prefetched(follow, &page, behind);
        Ok(page)
    }

    pub(in crate::weaviate) async fn list_page(
        &self,
        request: &PageRequest<'_>,
        with_vectors: bool,
    ) -> Result<RestPage> {
        self.list_page_up_to(request, with_vectors, ANY_REPLY_BYTES)
            .await
    }

    /// Lists a page over REST. It fails as too large if the reply has more than `max_bytes`.
    pub(in crate::weaviate) async fn list_page_up_to(
        &self,
        request: &PageRequest<'_>,
        with_vectors: bool,
        max_bytes: usize,
    ) -> Result<RestPage> {
        let patience = TimeoutKind::ReadUpTo(max_bytes);
        let body = self
            .fetch_raw_page_with_timeout(patience, request, with_vectors)
            .await?;
        let page = RestPage::parse(body, request.tenant)?;
        self.note_object_sizes(page.len(), page.bytes());
        Ok(page)
    }

    /// The start of a page, without vectors. REST cannot leave out properties, so the limit of `request` is lowered until
    /// the reply is small or has one object.
    pub(in crate::weaviate) async fn list_small_rest_page(
        &self,
        request: &mut PageRequest<'_>,
    ) -> Result<RestPage> {
        let fitting = MAX_SAMPLE_BYTES / self.typical_object_bytes().max(1);
        request.limit = request.limit.min(fitting as u32).max(1);
        while request.limit > 1 {
            match self.list_page_up_to(request, false, MAX_SAMPLE_BYTES).await {
                Err(error) if error.reaction() == Reaction::TooLarge => {
                    request.limit = request.limit.div_ceil(4)
                }
                page => return page,
            }
        }
        self.list_page(request, false).await
    }

    /// Reads objects again one by one if the page could not return them exactly. Objects that no longer exist are
    /// left out.
    async fn reread_inexact(
        &self,
        mut page: ReadPage,
        request: &PageRequest<'_>,
    ) -> Result<ReadPage> {
        for index in 0..page.objects.len() {
            if !matches!(page.objects[index].1, ObjectDataLocation::Unknown) {
                continue;
            }
            let key = page.objects[index].0.clone();
            page.objects[index].1 = match self
                .fetch_object_with_vectors(request.collection, &key)
                .await?
            {
                Some(body) => ObjectDataLocation::Alone(Box::new(RestPage::parse_single_object(
                    body,
                    request.tenant,
                )?)),
                None => ObjectDataLocation::Gone,
            };
        }
        page.objects
            .retain(|(_, place)| !matches!(place, ObjectDataLocation::Gone));
        Ok(page)
    }
}

/// Objects of one tenant, ordered by id, from either protocol.
pub(in crate::weaviate) struct ReadPage {
    objects: Vec<(Key, ObjectDataLocation)>,
    listed: Option<RestPage>,
    searched: Option<GrpcSearchPage>,
    /// The number of objects that the server returned, including those left out.
    returned: usize,
    /// The key of the last object that the server returned.
    last_returned: Option<Key>,
}

/// Where the data of one object of a page is: in the REST reply, the gRPC reply, both, a reply of its own, or nowhere.
enum ObjectDataLocation {
    Listed(usize),
    Searched(usize),
    /// Properties from REST, vectors from gRPC.
    Both {
        listed: usize,
        searched: usize,
    },
    Alone(Box<RestPage>),
    /// The object must be read again separately.
    Unknown,
    Gone,
    /// Nested too deeply: reported as unreadable and not visited.
    TooDeep,
}

impl ReadPage {
    fn empty() -> Self {
        ReadPage {
            objects: Vec::new(),
            listed: None,
            searched: None,
            returned: 0,
            last_returned: None,
        }
    }

    fn from_rest_page(listed: RestPage) -> Self {
        ReadPage {
            objects: listed
                .keys()
                .enumerate()
                .map(|(index, key)| (key.clone(), ObjectDataLocation::Listed(index)))
                .collect(),
            returned: listed.len(),
            last_returned: listed.keys().last().cloned(),
            listed: Some(listed),
            searched: None,
        }
    }

    fn from_grpc_page(searched: GrpcSearchPage) -> Self {
        let place = |index| {
            if searched.may_be_inexact(index) {
                ObjectDataLocation::Unknown
            } else {
                ObjectDataLocation::Searched(index)
            }
        };
        ReadPage {
            objects: searched
                .keys()
                .enumerate()
                .map(|(index, key)| (key.clone(), place(index)))
                .collect(),
            returned: searched.len(),
            last_returned: searched.keys().last().cloned(),
            listed: None,
            searched: Some(searched),
        }
    }

    /// Combines the properties in a REST page with the vectors in a gRPC page. An object that the gRPC page lacks, or
    /// has in another version, is marked to be read again.
    fn join_rest_and_grpc(listed: RestPage, searched: GrpcSearchPage) -> Self {
        let mut partners = (0..searched.len()).peekable();
        let mut objects = Vec::with_capacity(listed.len());
        for (index, key) in listed.keys().enumerate() {
            while partners
                .next_if(|partner| searched.key(*partner) < key)
                .is_some()
            {}
            let is_same = |partner: &usize| {
                searched.key(*partner) == key
                    && searched.times(*partner).updated == listed.times(index).updated
            };
            let place = match partners.next_if(is_same) {
                Some(partner) => ObjectDataLocation::Both {
                    listed: index,
                    searched: partner,
                },
                None => ObjectDataLocation::Unknown,
            };
            objects.push((key.clone(), place));
        }
        ReadPage {
            objects,
            returned: listed.len(),
            last_returned: listed.keys().last().cloned(),
            listed: Some(listed),
            searched: Some(searched),
        }
    }

    /// Marks objects that are nested too deeply. They could not be written, and visiting them could overflow the
    /// stack.
    fn mark_too_deep_unreadable(mut self) -> Self {
        let is_too_deep = |place: &ObjectDataLocation| match (place, &self.listed) {
            (ObjectDataLocation::Alone(page), _) => {
                (0..page.len()).any(|index| page.is_too_deep(index))
            }
            (
                ObjectDataLocation::Listed(index) | ObjectDataLocation::Both { listed: index, .. },
                Some(listed),
            ) => listed.is_too_deep(*index),
            _ => false,
        };
        for (_, place) in &mut self.objects {
            if is_too_deep(place) {
                *place = ObjectDataLocation::TooDeep;
            }
        }
        self
    }

    /// All keys, including those of unreadable objects.
    pub fn keys(&self) -> impl Iterator<Item = &Key> {
        self.objects.iter().map(|(key, _)| key)
    }

    /// The keys of the page, without those of objects that are nested too deeply to be read.
    pub fn readable_keys(&self) -> impl Iterator<Item = &Key> {
        let shown =
            |(_, place): &&(Key, ObjectDataLocation)| !matches!(place, ObjectDataLocation::TooDeep);
        self.objects.iter().filter(shown).map(|(key, _)| key)
    }

    /// The objects of the page that are nested too deeply to be read, each with the reason.
    pub fn unreadable(&self) -> impl Iterator<Item = Reject> {
        let hidden =
            |(_, place): &&(Key, ObjectDataLocation)| matches!(place, ObjectDataLocation::TooDeep);
        self.objects.iter().filter(hidden).map(|(key, _)| Reject {
            key: key.clone(),
            reason: format!("a value of it {TOO_DEEP}"),
        })
    }

    pub fn len(&self) -> usize {
        self.objects.len()
    }

    /// The number of objects that the server returned. It is larger than [`ReadPage::len`] if some were deleted in
    /// the meantime.
    pub fn returned_count(&self) -> usize {
        self.returned
    }

    /// The last object that the server returned, even if it was deleted in the meantime. The next page starts after
    /// it.
    pub fn last_returned(&self) -> Option<&Key> {
        self.last_returned.as_ref()
    }

    pub fn bytes(&self) -> usize {
        let alone = |place: &ObjectDataLocation| match place {
            ObjectDataLocation::Alone(page) => page.bytes(),
            _ => 0,
        };
        self.listed.as_ref().map_or(0, RestPage::bytes)
            + self.searched.as_ref().map_or(0, GrpcSearchPage::bytes)
            + self
                .objects
                .iter()
                .map(|(_, place)| size_of::<(Key, ObjectDataLocation)>() + alone(place))
                .sum::<usize>()
    }

    /// Keeps the first `count` objects.
    pub fn truncate(&mut self, count: usize) {
        self.objects.truncate(count);
    }

    fn walk_object<'a>(
        &'a self,
        key: &'a Key,
        place: &'a ObjectDataLocation,
        scratch: &mut PropertyBuffers<'a>,
        visit: &mut dyn Visit,
    ) -> Result<()> {
        match (place, &self.listed, &self.searched) {
            (ObjectDataLocation::Alone(page), ..) => page.walk(visit),
            (ObjectDataLocation::Listed(index), Some(listed), _) => listed.walk_one(*index, visit),
            (ObjectDataLocation::Searched(index), _, Some(searched)) => {
                visit.object(key, searched.times(*index))?;
                searched.walk_properties(*index, scratch, visit)?;
                searched.walk_vectors(*index, visit)?;
                visit.end()
            }
            (
                ObjectDataLocation::Both {
                    listed: index,
                    searched: partner,
                },
                Some(listed),
                Some(searched),
            ) => {
                visit.object(key, listed.times(*index))?;
                listed.walk_properties(*index, visit)?;
                searched.walk_vectors(*partner, visit)?;
                visit.end()
            }
            _ => Ok(()),
        }
    }
}

impl Walk for ReadPage {
    fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
        let mut scratch = PropertyBuffers::default();
        self.objects
            .iter()
            .try_for_each(|(key, place)| self.walk_object(key, place, &mut scratch, visit))
    }
}

/// Several consecutive replies, because a page may contain objects of several tenants.
pub(in crate::weaviate) struct ReadPages(pub Vec<ReadPage>);

impl Walk for ReadPages {
    fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
        self.0.iter().try_for_each(|page| page.walk(visit))
    }
}

#[cfg(test)]
mod tests;
