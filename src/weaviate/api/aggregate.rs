//! The request and the reply of gRPC's Aggregate, which is used only to count objects.

use bytes::Bytes;

use crate::error::Result;
use crate::model::{CollectionName, ObjectId, Tenant};
use crate::weaviate::wire::protobuf::{ProtobufFields, WireValue, WriteProtobufFields, malformed};

/// The objects of one tenant to be counted.
pub(in crate::weaviate) struct CountRequest<'a> {
    pub collection: &'a CollectionName,
    pub tenant: &'a Tenant,
    /// The range of ids to count; `None` counts all objects.
    pub ids: Option<CountedIdRange>,
    pub replicas: CountedReplicas,
}

/// Whose objects a count without a filter has, on a server that can count those of the majority.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(in crate::weaviate) enum CountedReplicas {
    Majority,
    /// The replica that answers. A `limit` asks for this, and changes nothing else about a count (1.38, 1.39).
    Answering,
}

/// The range of ids to which a count is limited.
#[derive(Clone, Copy)]
pub(in crate::weaviate) struct CountedIdRange {
    /// The exclusive start of the range; `None` starts at the first possible id.
    pub after: Option<ObjectId>,
    /// The inclusive end of the range.
    pub until: ObjectId,
}

impl<'a> CountRequest<'a> {
    /// A request to count all objects of the tenant.
    pub fn all(collection: &'a CollectionName, tenant: &'a Tenant) -> Self {
        CountRequest {
            collection,
            tenant,
            ids: None,
            replicas: CountedReplicas::Majority,
        }
    }

    /// Encodes an AggregateRequest.
    pub fn to_grpc_message(&self) -> Bytes {
        let mut message = Vec::with_capacity(96);
        message.add_bytes(1, self.collection.as_str().as_bytes());
        if let Some(tenant) = self.tenant.name() {
            message.add_bytes(10, tenant.as_bytes());
        }
        // Without this field, the reply is 0 without an error.
        message.add_bool(20, true);
        if self.replicas == CountedReplicas::Answering {
            message.add_number(32, 1);
        }
        if let Some(ids) = &self.ids {
            message.add_message(40, |filters| ids.encode_as_filters(filters));
        }
        message.into()
    }
}

impl CountedIdRange {
    /// Encodes the range as a gRPC `Filters` message on the id; each bound is an operand.
    fn encode_as_filters(&self, filters: &mut Vec<u8>) {
        const GREATER_THAN: u64 = 3;
        const LESS_THAN_EQUAL: u64 = 6;
        const AND: u64 = 7;
        filters.add_number(1, AND);
        let bounds = [
            (LESS_THAN_EQUAL, Some(self.until)),
            (GREATER_THAN, self.after),
        ];
        for (operator, id) in bounds {
            let Some(id) = id else { continue };
            filters.add_message(3, |bound| {
                bound.add_number(1, operator);
                bound.add_bytes(4, id.to_string().as_bytes());
                bound.add_message(20, |target| target.add_bytes(1, b"_id"));
            });
        }
    }
}

/// True if a count is plausible: false for more objects than any collection has. This prevents overflows when the
/// counts of many tenants are added.
pub(in crate::weaviate) fn is_plausible_count(count: u64) -> bool {
    count < 1 << 44
}

/// The count in an AggregateReply. A missing count is an error, never 0.
pub(in crate::weaviate) fn read_count(reply: &[u8]) -> Result<u64> {
    const SINGLE: u64 = 2;
    const OBJECTS: u64 = 1;
    let mut count = None;
    for field in ProtobufFields::of(reply) {
        let (SINGLE, WireValue::Bytes(single)) = field? else {
            continue;
        };
        for field in ProtobufFields::of(single) {
            if let (OBJECTS, WireValue::Varint(number)) = field? {
                count = Some(number);
            }
        }
    }
    let count = count.ok_or_else(|| malformed("a count is missing"))?;
    // The count is an int64, so negative numbers have the highest bit set.
    i64::try_from(count).map_err(|_| malformed("a count is below zero"))?;
    if is_plausible_count(count) {
        Ok(count)
    } else {
        Err(malformed("a count is larger than any collection"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(single: &[u8]) -> Vec<u8> {
        let mut reply = Vec::new();
        // `took` comes first.
        reply.extend_from_slice(&[0x0d, 0, 0, 0, 0]);
        reply.add_bytes(2, single);
        reply
    }

    #[test]
    fn a_count_is_read_as_it_was_recorded() {
        // Recorded on 1.40: zero, five, and a number with several bytes.
        for (single, count) in [
            (&[8, 0][..], 0),
            (&[8, 5], 5),
            (&[8, 0xac, 2], 300),
            (&[8, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 2], 1 << 43),
        ] {
            assert_eq!(read_count(&reply(single)).unwrap(), count);
        }
    }

    #[test]
    fn a_reply_without_a_count_is_broken_and_not_zero() {
        let below_zero = [8, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1];
        let grouped = [0x1a, 2, 8, 5];
        for broken in [
            Vec::new(),
            vec![0x0d, 0, 0, 0, 0],
            reply(&[]),
            // A different field of the single result, and one with a different wire type.
            reply(&[16, 5]),
            reply(&[10, 1, 5]),
            reply(&[9, 5, 0, 0, 0, 0, 0, 0, 0]),
            reply(&below_zero),
            reply(&[8]),
            reply(&[8, 0x80]),
            grouped.to_vec(),
            // The single result is a number.
            vec![16, 5],
            // Truncated.
            vec![0x12, 2, 8],
            b"<html>".to_vec(),
        ] {
            let error = read_count(&broken).unwrap_err();
            assert!(error.is_transient(), "{broken:?}: {error}");
        }
    }

    #[test]
    fn a_count_larger_than_any_collection_is_an_error() {
        let count = |number: u64| {
            let mut reply = Vec::new();
            reply.add_message(2, |single| single.add_number(1, number));
            read_count(&reply)
        };
        assert_eq!(count(1 << 40).unwrap(), 1 << 40);
        assert!(count(1 << 44).is_err() && count(i64::MAX as u64).is_err());
    }
}
