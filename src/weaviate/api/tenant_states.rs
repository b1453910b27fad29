//! The request and the reply of gRPC's TenantsGet, which returns the states of tenants by name. It activates no
//! tenant.

use bytes::Bytes;

use crate::error::Result;
use crate::model::CollectionName;
use crate::weaviate::api::calls::{TenantState, TenantStatus};
use crate::weaviate::wire::protobuf::{ProtobufFields, WireValue, WriteProtobufFields, malformed};

/// Encodes a TenantsGetRequest. It needs at least one name; otherwise the server refuses it (1.40).
pub(in crate::weaviate) fn encode_tenants_request(
    name: &CollectionName,
    tenants: &[String],
) -> Bytes {
    let mut message = Vec::with_capacity(64);
    message.add_bytes(1, name.as_str().as_bytes());
    message.add_message(2, |names| {
        for tenant in tenants {
            names.add_bytes(1, tenant.as_bytes());
        }
    });
    message.into()
}

/// The tenants in a TenantsGetReply with a known state. The reply omits tenants that no longer exist, and without an
/// error also those that the key may not see (1.40).
pub(in crate::weaviate) fn decode_tenants_reply(reply: &[u8]) -> Result<Vec<TenantState>> {
    const TENANTS: u64 = 2;
    let mut states = Vec::new();
    for field in ProtobufFields::of(reply) {
        if let (TENANTS, WireValue::Bytes(tenant)) = field? {
            states.extend(read_tenant(tenant)?);
        }
    }
    Ok(states)
}

fn read_tenant(tenant: &[u8]) -> Result<Option<TenantState>> {
    let mut name = "";
    let mut status = None;
    for field in ProtobufFields::of(tenant) {
        match field? {
            (1, value) => name = value.text()?,
            (2, WireValue::Varint(number)) => status = tenant_status_from_grpc(number),
            _ => {}
        }
    }
    if name.is_empty() {
        return Err(malformed("a tenant has no name"));
    }
    Ok(status.map(|status| TenantState {
        name: name.to_owned(),
        status,
    }))
}

/// Converts a number of gRPC's enum `TenantActivityStatus`, which has current and older values for each status. `None`
/// for an unknown number.
fn tenant_status_from_grpc(number: u64) -> Option<TenantStatus> {
    Some(match number {
        1 | 7 => TenantStatus::Hot,
        2 | 8 => TenantStatus::Cold,
        4 | 9 => TenantStatus::Frozen,
        5 | 11 => TenantStatus::Unfreezing,
        6 | 10 => TenantStatus::Freezing,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reply(tenants: &[(&str, u64)]) -> Vec<u8> {
        let mut reply = Vec::new();
        for (name, status) in tenants {
            reply.add_message(2, |tenant| {
                tenant.add_bytes(1, name.as_bytes());
                tenant.add_number(2, *status);
            });
        }
        reply
    }

    #[test]
    fn states_have_the_same_meaning_as_over_rest() {
        let words = [
            (1, "HOT"),
            (2, "COLD"),
            (4, "FROZEN"),
            (5, "UNFREEZING"),
            (6, "FREEZING"),
            (7, "ACTIVE"),
            (8, "INACTIVE"),
            (9, "OFFLOADED"),
            (10, "OFFLOADING"),
            (11, "ONLOADING"),
        ];
        for (number, word) in words {
            let status: TenantStatus = serde_json::from_value(word.into()).unwrap();
            let states = decode_tenants_reply(&reply(&[("a", number)])).unwrap();
            assert_eq!(
                states,
                [TenantState {
                    name: "a".to_owned(),
                    status
                }],
                "{word}"
            );
        }
    }

    #[test]
    fn tenants_with_an_unknown_state_are_left_out() {
        let mut states = reply(&[("a", 0), ("b", 3), ("c", 12), ("d", 1)]);
        // A tenant without a state.
        states.add_message(2, |tenant| tenant.add_bytes(1, b"e"));
        let names: Vec<String> = decode_tenants_reply(&states)
            .unwrap()
            .into_iter()
            .map(|it| it.name)
            .collect();
        assert_eq!(names, ["d"]);
        assert_eq!(decode_tenants_reply(&[]).unwrap(), []);
    }

    #[test]
    fn a_reply_that_cannot_be_read_is_an_error() {
        let mut nameless = Vec::new();
        nameless.add_message(2, |tenant| tenant.add_number(2, 1));
        for broken in [
            nameless,
            reply(&[("a", 1)])[..4].to_vec(),
            vec![0x12, 3, 0x0a, 1, 0xff],
            b"<html>".to_vec(),
        ] {
            let error = decode_tenants_reply(&broken).unwrap_err();
            assert!(error.is_transient(), "{broken:?}: {error}");
        }
    }
}
