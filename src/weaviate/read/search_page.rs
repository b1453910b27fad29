//! A page of objects from gRPC's Search. It is parsed once into positions, and visited directly in the bytes of the
//! message.

use std::ops::Range;

use bytes::Bytes;

use crate::error::Result;
use crate::model::{Key, ObjectId, Tenant, Times};
use crate::pipe::{Vector, Visit};
use crate::weaviate::api::calls::PageRequest;
use crate::weaviate::replicas::options::ConsistencyLevel;
use crate::weaviate::wire::protobuf::{ProtobufFields, WireValue, WriteProtobufFields, malformed};
use crate::weaviate::wire::values::{
    has_possibly_clamped_int, is_too_deep, may_be_too_deep, may_hold_clamped_int, write_value,
};

/// The requested parts of each object, in addition to its id and times.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::weaviate) enum RequestedParts {
    /// Properties and vectors.
    All,
    Vectors,
    /// No other parts.
    Keys,
    /// Whether the replicas of this level agree on the object.
    KeysAt(ConsistencyLevel),
}

impl PageRequest<'_> {
    /// Encodes a SearchRequest.
    pub fn encode_grpc_search(&self, parts: RequestedParts) -> Bytes {
        let mut message = Vec::with_capacity(160);
        message.add_bytes(1, self.collection.as_str().as_bytes());
        if let Some(tenant) = self.tenant.name() {
            message.add_bytes(10, tenant.as_bytes());
        }
        if let RequestedParts::KeysAt(level) = parts {
            message.add_number(11, level as u64);
        }
        if parts != RequestedParts::All {
            // An empty field requests no properties. Without the field, the server returns all that gRPC supports.
            message.add_message(20, |_| ());
        }
        message.add_message(21, |metadata| {
            let with_vectors = matches!(parts, RequestedParts::All | RequestedParts::Vectors);
            // uuid, creation_time_unix, last_update_time_unix
            for field in [1, 3, 4] {
                metadata.add_bool(field, true);
            }
            metadata.add_bool(2, with_vectors);
            if matches!(parts, RequestedParts::KeysAt(_)) {
                metadata.add_bool(9, true);
            }
        });
        message.add_number(30, u64::from(self.limit));
        if let Some(after) = self.after {
            message.add_bytes(33, after.to_string().as_bytes());
        }
        // Without these fields, older servers do not return the types of the values.
        (100..=102).for_each(|field| message.add_bool(field, true));
        message.into()
    }
}

/// Adds a filter on the ids of `keys` to an encoded SearchRequest.
pub(in crate::weaviate) fn with_id_filter(search: &[u8], keys: &[Key]) -> Bytes {
    let mut message = search.to_vec();
    add_id_filter(&mut message, keys.iter().map(|key| key.id.to_string()));
    message.into()
}

/// Adds a filter on these ids, which may have any spelling, to an encoded SearchRequest.
pub(in crate::weaviate) fn add_id_filter(
    message: &mut Vec<u8>,
    ids: impl IntoIterator<Item: AsRef<str>>,
) {
    const CONTAINS_ANY: u64 = 12;
    message.add_message(40, |filter| {
        filter.add_number(1, CONTAINS_ANY);
        filter.add_message(9, |texts| {
            for id in ids {
                texts.add_bytes(1, id.as_ref().as_bytes());
            }
        });
        filter.add_message(20, |target| target.add_bytes(1, b"_id"));
    });
}

/// The first and last id of a page and its size, which determine where the next page starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::weaviate) struct PageExtent {
    pub first: ObjectId,
    pub last: ObjectId,
    pub count: usize,
}

/// A reply with objects of one tenant.
pub(in crate::weaviate) struct GrpcSearchPage {
    message: Bytes,
    objects: Vec<SearchObject>,
}

struct SearchObject {
    key: Key,
    times: Times,
    properties: Range<usize>,
    metadata: Range<usize>,
    is_doubtful: bool,
}

impl GrpcSearchPage {
    /// Parses a SearchReply.
    pub fn parse(message: Bytes, tenant: &Tenant) -> Result<Self> {
        let mut objects = Vec::new();
        for field in ProtobufFields::of(&message) {
            if let (2, WireValue::Bytes(result)) = field? {
                objects.push(SearchObject::parse(&message, result, tenant)?);
            }
        }
        Ok(GrpcSearchPage { message, objects })
    }

    /// The range of the page; `None` if it has no objects.
    pub fn extent(&self) -> Option<PageExtent> {
        let (first, last) = self.objects.first().zip(self.objects.last())?;
        Some(PageExtent {
            first: first.key.id,
            last: last.key.id,
            count: self.objects.len(),
        })
    }

    /// The extent of an encoded reply; `None` if it has no objects or cannot be parsed.
    pub fn extent_of(message: &[u8]) -> Option<PageExtent> {
        let results = ProtobufFields::of(message).filter_map(|field| match field {
            Ok((2, WireValue::Bytes(result))) => Some(result),
            _ => None,
        });
        let mut ends = None;
        let mut count = 0;
        for result in results {
            ends = Some((ends.map_or(result, |(first, _)| first), result));
            count += 1;
        }
        let (first, last) = ends?;
        Some(PageExtent {
            first: id_of_search_result(first).ok()?,
            last: id_of_search_result(last).ok()?,
            count,
        })
    }

    pub fn keys(&self) -> impl Iterator<Item = &Key> {
        self.objects.iter().map(|object| &object.key)
    }

    pub fn len(&self) -> usize {
        self.objects.len()
    }

    pub fn bytes(&self) -> usize {
        self.message.len() + self.objects.len() * size_of::<SearchObject>()
    }

    pub fn key(&self, index: usize) -> &Key {
        &self.objects[index].key
    }

    pub fn times(&self, index: usize) -> Times {
        self.objects[index].times
    }

    /// True if gRPC may not return a value of the object exactly. An `int` of 2^63 looks like -2^63, and deeply
    /// nested values are not visited.
    pub fn may_be_inexact(&self, index: usize) -> bool {
        self.objects[index].is_doubtful
    }

    /// True if the server says that its replicas agree on the object.
    pub fn is_consistent(&self, index: usize) -> bool {
        const IS_CONSISTENT: u64 = 15;
        let mut fields = ProtobufFields::of(&self.message[self.objects[index].metadata.clone()]);
        fields.any(|field| matches!(field, Ok((IS_CONSISTENT, WireValue::Varint(1)))))
    }

    /// The distance to the vector of the search; 0 unless it was requested.
    pub fn distance(&self, index: usize) -> f32 {
        const DISTANCE: u64 = 7;
        let fields = ProtobufFields::of(&self.message[self.objects[index].metadata.clone()]);
        let found = fields.flatten().find(|(field, _)| *field == DISTANCE);
        found.map_or(0.0, |(_, value)| value.float())
    }

    /// Visits the properties of an object in the order of their names.
    pub fn walk_properties<'a>(
        &'a self,
        index: usize,
        scratch: &mut PropertyBuffers<'a>,
        visit: &mut dyn Visit,
    ) -> Result<()> {
        scratch.members.clear();
        collect_plain_properties(
            &self.message[self.objects[index].properties.clone()],
            &mut scratch.members,
        )?;
        // Names usually differ in their first bytes, so a loop is faster than a call of memcmp.
        scratch
            .members
            .sort_unstable_by(|(one, _), (two, _)| one.bytes().cmp(two.bytes()));
        for (name, value) in &scratch.members {
            if !visit.needs_property(name) {
                continue;
            }
            scratch.json.clear();
            if write_value(value, &mut scratch.json)? {
                visit.property(name, &scratch.json)?;
            }
        }
        Ok(())
    }

    /// Visits the vectors of an object: first the unnamed one, then the others in the order of their names.
    pub fn walk_vectors(&self, index: usize, visit: &mut dyn Visit) -> Result<()> {
        const FLOATS: u64 = 2;
        const BYTES: u64 = 19;
        const NAMED: u64 = 23;
        let mut legacy = &[][..];
        let mut floats = &[][..];
        let mut named = Vec::new();
        for field in ProtobufFields::of(&self.message[self.objects[index].metadata.clone()]) {
            match field? {
                (FLOATS, WireValue::Bytes(packed)) => floats = packed,
                (BYTES, WireValue::Bytes(bytes)) => legacy = bytes,
                (NAMED, WireValue::Bytes(vector)) => named.push(NamedVector::parse(vector)?),
                _ => {}
            }
        }
        // The vector is sent in two fields; packed floats have the same bytes.
        let legacy = if legacy.is_empty() { floats } else { legacy };
        if !legacy.is_empty() {
            visit.vector(None, vector_from_bytes(legacy)?)?;
        }
        named.sort_unstable_by_key(|vector| vector.name);
        for vector in named.iter().filter(|vector| !vector.bytes.is_empty()) {
            visit.vector(Some(vector.name), vector.value()?)?;
        }
        Ok(())
    }
}

/// Buffers for decoding the properties of an object. They are reused for each object.
#[derive(Default)]
pub(in crate::weaviate) struct PropertyBuffers<'a> {
    members: Vec<(&'a str, &'a [u8])>,
    json: String,
}

/// The properties and the metadata of a SearchResult.
fn properties_and_metadata(result: &[u8]) -> Result<(&[u8], &[u8])> {
    let mut properties = &[][..];
    let mut metadata = &[][..];
    for field in ProtobufFields::of(result) {
        match field? {
            (1, WireValue::Bytes(bytes)) => properties = bytes,
            (2, WireValue::Bytes(bytes)) => metadata = bytes,
            _ => {}
        }
    }
    Ok((properties, metadata))
}

fn id_of_search_result(result: &[u8]) -> Result<ObjectId> {
    let (_, metadata) = properties_and_metadata(result)?;
    read_metadata(metadata).map(|(id, _)| id)
}

impl SearchObject {
    fn parse(message: &Bytes, result: &[u8], tenant: &Tenant) -> Result<Self> {
        let (properties, metadata) = properties_and_metadata(result)?;
        let (id, times) = read_metadata(metadata)?;
        Ok(SearchObject {
            key: Key {
                tenant: tenant.clone(),
                id,
            },
            times,
            is_doubtful: may_have_inexact_values(properties)?,
            properties: byte_range_within(message, properties),
            metadata: byte_range_within(message, metadata),
        })
    }
}

fn may_have_inexact_values(properties: &[u8]) -> Result<bool> {
    let ints = may_hold_clamped_int(properties);
    let depth = may_be_too_deep(properties);
    let mut is_doubtful = false;
    if ints || depth {
        each_member(properties, |_, value| {
            is_doubtful |= ints && has_possibly_clamped_int(value)? || depth && is_too_deep(value)?;
            Ok(())
        })?;
    }
    Ok(is_doubtful)
}

/// Parses a MetadataResult: id, creation time and update time.
fn read_metadata(metadata: &[u8]) -> Result<(ObjectId, Times)> {
    let mut id = None;
    let mut times = Times::default();
    for field in ProtobufFields::of(metadata) {
        match field? {
            // `id_as_bytes` is not used, because up to 1.37 it lacks leading zeros.
            (1, value) => {
                id = Some(
                    ObjectId::parse(value.text()?).map_err(|error| malformed(error.message()))?,
                )
            }
            (3, value) => times.created = value.number() as i64,
            (5, value) => times.updated = value.number() as i64,
            _ => {}
        }
    }
    Ok((id.ok_or_else(|| malformed("an object has no id"))?, times))
}

/// Collects names and values of the plain properties in a PropertiesResult.
fn collect_plain_properties<'a>(
    properties: &'a [u8],
    into: &mut Vec<(&'a str, &'a [u8])>,
) -> Result<()> {
    each_member(properties, |name, value| {
        into.push((name, value));
        Ok(())
    })
}

fn each_member<'a>(
    properties: &'a [u8],
    mut take: impl FnMut(&'a str, &'a [u8]) -> Result<()>,
) -> Result<()> {
    const PLAIN: u64 = 11;
    for field in ProtobufFields::of(properties) {
        if let (PLAIN, WireValue::Bytes(plain)) = field? {
            crate::weaviate::wire::values::for_each_property(plain, &mut take)?;
        }
    }
    Ok(())
}

/// The position of a slice within the message.
fn byte_range_within(message: &Bytes, part: &[u8]) -> Range<usize> {
    if part.is_empty() {
        return 0..0;
    }
    let start = part.as_ptr() as usize - message.as_ptr() as usize;
    start..start + part.len()
}

/// One entry in the `vectors` field of a gRPC search result: a vector's name and its undecoded bytes.
struct NamedVector<'a> {
    name: &'a str,
    bytes: &'a [u8],
    is_multi: bool,
}

impl<'a> NamedVector<'a> {
    fn parse(message: &'a [u8]) -> Result<Self> {
        const MULTI_FP32: u64 = 2;
        let mut vector = NamedVector {
            name: "",
            bytes: &[],
            is_multi: false,
        };
        for field in ProtobufFields::of(message) {
            match field? {
                (1, value) => vector.name = value.text()?,
                (3, value) => vector.bytes = value.bytes(),
                (4, value) => vector.is_multi = value.number() == MULTI_FP32,
                _ => {}
            }
        }
        Ok(vector)
    }

    fn value(&self) -> Result<Vector<'a>> {
        if !self.is_multi {
            return vector_from_bytes(self.bytes);
        }
        let (dimensions, rows) = self
            .bytes
            .split_first_chunk()
            .ok_or_else(|| malformed("a multi-vector has no dimension"))?;
        let dimensions = usize::from(u16::from_le_bytes(*dimensions));
        if dimensions == 0 || rows.len() % (dimensions * 4) != 0 {
            return Err(malformed("a multi-vector has rows of different lengths"));
        }
        Ok(Vector::Multi { dimensions, rows })
    }
}

fn vector_from_bytes(bytes: &[u8]) -> Result<Vector<'_>> {
    match bytes.len() % 4 {
        0 => Ok(Vector::Single(bytes)),
        _ => Err(malformed("a vector ends within a number")),
    }
}
