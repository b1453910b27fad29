//! The encoded ids of a batch: at most 4,000 ids and 64 KB in a record, with the tenant stored once for consecutive
//! objects that share it.
//!
//! The body of a record is `packed ‖ running`, where `running = blake3(previous running ‖ packed)` continues over all
//! records of a lane. So a record that is missing, outdated or from another lane breaks the chain, even if the record
//! itself is intact.

use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::job::{Cursor, JobId, LaneId};
use crate::journal::store::record::{
    Bytes, RECORD_BYTES, RunningHash, damaged_journal_error, decode, encode, extend_hash,
};
use crate::model::{Key, ObjectId, Tenant};

/// The maximum number of ids in one journal record.
const RECORD_IDS: usize = 4_000;

/// The bytes that a journal record with ids reserves for its checksum, numbers and running hash. The tenant in the
/// cursor needs additional space.
const OVERHEAD_BYTES: usize = 256;

#[derive(Serialize, Deserialize)]
struct Packed<'a> {
    lane: LaneId,
    seq: u64,
    part: u16,
    cursor: Cursor,
    count: u32,
    runs: Vec<(Tenant, u32)>,
    #[serde(borrow)]
    ids: Bytes<'a>,
}

/// One decoded journal record with ids: its keys, and the lane and the batch that they belong to.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::journal) struct Part {
    pub(in crate::journal) lane: LaneId,
    pub(in crate::journal) seq: u64,
    pub(in crate::journal) part: u16,
    pub(in crate::journal) cursor: Cursor,
    pub(in crate::journal) keys: Vec<Key>,
}

/// Returns the running hash with which a lane starts, before its first batch.
pub(in crate::journal) fn initial_lane_hash(job: &JobId, lane: LaneId) -> RunningHash {
    extend_hash(
        blake3::hash(job.as_str().as_bytes()).as_bytes(),
        &lane.to_be_bytes(),
    )
}

/// Encodes the ids of a batch as the bodies of one or more journal records, and returns them with the new running hash
/// of the lane.
pub(in crate::journal) fn pack_ids(
    lane: LaneId,
    seq: u64,
    cursor: &Cursor,
    keys: &[Key],
    before: RunningHash,
) -> Result<(Vec<Vec<u8>>, RunningHash)> {
    let mut bodies = Vec::new();
    let mut running = before;
    for (part, keys) in split_into_records(keys, cursor).into_iter().enumerate() {
        let ids: Vec<u8> = keys.iter().flat_map(|key| key.id.0).collect();
        let mut body = encode(&Packed {
            lane,
            seq,
            part: crate::journal::store::record::checked_part_number(part)?,
            cursor: cursor.clone(),
            count: keys.len() as u32, // at most RECORD_IDS
            runs: run_length_encode_tenants(keys),
            ids: Bytes(&ids),
        })?;
        running = extend_hash(&running, &body);
        body.extend_from_slice(&running);
        bodies.push(body);
    }
    Ok((bodies, running))
}

fn split_into_records<'a>(keys: &'a [Key], cursor: &Cursor) -> Vec<&'a [Key]> {
    let named = match cursor {
        Cursor::After(key) => key.tenant.as_str().len(),
        _ => 0,
    };
    let room = RECORD_BYTES.saturating_sub(OVERHEAD_BYTES + named);
    let mut parts = Vec::new();
    let mut start = 0;
    let mut size = 0;
    for at in 0..keys.len() {
        let mut cost = encoded_key_size(keys, start, at);
        if at > start && (at - start == RECORD_IDS || size + cost > room) {
            parts.push(&keys[start..at]);
            start = at;
            size = 0;
            cost = self::encoded_key_size(keys, start, at);
        }
        size += cost;
    }
    parts.push(&keys[start..]);
    parts
}

/// The number of bytes that the key at `at` adds to a part that starts at `start`.
fn encoded_key_size(keys: &[Key], start: usize, at: usize) -> usize {
    let begins_run = at == start || keys[at].tenant != keys[at - 1].tenant;
    // Each change of tenant stores the name, its length and a count. The two numbers take at most 3 bytes each below 64
    // KB.
    16 + if begins_run {
        keys[at].tenant.as_str().len() + 6
    } else {
        0
    }
}

fn run_length_encode_tenants(keys: &[Key]) -> Vec<(Tenant, u32)> {
    keys.chunk_by(|one, other| one.tenant == other.tenant)
        .map(|run| (run[0].tenant.clone(), run.len() as u32)) // chunks are never empty
        .collect()
}

/// Returns the running hash at the end of a record's `body`. Fails if it does not continue the chain after `before`.
pub(in crate::journal) fn checked_running_hash(
    before: &RunningHash,
    body: &[u8],
) -> Result<RunningHash> {
    let (packed, running) = split_off_hash(body)?;
    if extend_hash(before, packed) == *running {
        Ok(*running)
    } else {
        Err(damaged_journal_error(
            "the ids of a worker are incomplete or out of order",
        ))
    }
}

/// Decodes the body of a journal record with ids, and checks that its counts agree.
pub(in crate::journal) fn unpack_ids(body: &[u8]) -> Result<Part> {
    let packed: Packed<'_> = decode(split_off_hash(body)?.0)?;
    let in_runs: u64 = packed.runs.iter().map(|run| u64::from(run.1)).sum();
    let (ids, rest) = packed.ids.0.as_chunks::<16>();
    if !rest.is_empty() || in_runs != ids.len() as u64 || in_runs != u64::from(packed.count) {
        return Err(damaged_journal_error("a record of ids is inconsistent"));
    }
    let tenants = packed
        .runs
        .iter()
        .flat_map(|(tenant, count)| std::iter::repeat_n(tenant, *count as usize));
    let keys = tenants.zip(ids).map(|(tenant, id)| Key {
        tenant: tenant.clone(),
        id: ObjectId(*id),
    });
    Ok(Part {
        lane: packed.lane,
        seq: packed.seq,
        part: packed.part,
        keys: keys.collect(),
        cursor: packed.cursor,
    })
}

fn split_off_hash(body: &[u8]) -> Result<(&[u8], &RunningHash)> {
    body.split_last_chunk()
        .ok_or_else(|| damaged_journal_error("a record of ids is truncated"))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::FileFailurePersistence;

    use super::*;

    const START: RunningHash = [0; 32];

    fn round_trip(keys: &[Key]) -> Vec<Vec<u8>> {
        let cursor = keys.last().cloned().map_or(Cursor::Start, Cursor::After);
        let (bodies, end) = pack_ids(3, 9, &cursor, keys, START).unwrap();
        let mut running = START;
        let mut found = Vec::new();
        for (number, body) in bodies.iter().enumerate() {
            assert!(body.len() + 5 <= RECORD_BYTES, "{}", body.len());
            running = checked_running_hash(&running, body).unwrap();
            let part = unpack_ids(body).unwrap();
            assert!(part.keys.len() <= RECORD_IDS);
            assert_eq!(
                (part.lane, part.seq, part.part as usize, &part.cursor),
                (3, 9, number, &cursor)
            );
            found.extend(part.keys);
        }
        assert_eq!((found, running), (keys.to_vec(), end));
        bodies
    }

    fn keys(count: u128, tenant: impl Fn(u128) -> String) -> Vec<Key> {
        (0..count)
            .map(|number| Key {
                tenant: Tenant::named(&tenant(number)),
                id: ObjectId::from_u128(number),
            })
            .collect()
    }

    #[test]
    fn an_empty_batch_has_a_record_too() {
        assert_eq!(round_trip(&[]).len(), 1);
    }

    #[test]
    fn more_than_four_thousand_ids_need_another_record() {
        assert_eq!(round_trip(&keys(4_000, |_| String::new())).len(), 1);
        assert_eq!(round_trip(&keys(4_001, |_| String::new())).len(), 2);
    }

    #[test]
    fn ten_thousand_tenants_of_long_names_stay_in_small_records() {
        round_trip(&keys(10_000, |number| format!("{number:0>64}")));
        // Names of 130 bytes: their lengths take two bytes.
        round_trip(&keys(3_000, |number| format!("{number:0>130}")));
    }

    #[test]
    fn a_record_from_another_position_breaks_the_chain() {
        let cursor = Cursor::Start;
        let (one, running) = pack_ids(0, 0, &cursor, &keys(3, |_| "a".into()), START).unwrap();
        let (two, _) = pack_ids(0, 1, &cursor, &keys(3, |_| "a".into()), running).unwrap();
        assert!(checked_running_hash(&running, &two[0]).is_ok());
        assert!(checked_running_hash(&START, &two[0]).is_err());
        assert!(checked_running_hash(&running, &one[0]).is_err());
    }

    proptest! {
        #![proptest_config(ProptestConfig {
            cases: 200,
            failure_persistence: Some(Box::new(FileFailurePersistence::Direct("proptest-regressions/journal.txt"))),
            ..ProptestConfig::default()
        })]

        #[test]
        #[ignore = "thorough"]
        fn packed_ids_can_be_read_back_in_order(
            runs in prop::collection::vec(("[a-zA-Z0-9_é-]{0,80}", prop::collection::vec(any::<u128>(), 0..600)), 0..40)
        ) {
            let keys: Vec<Key> = runs.iter().flat_map(|(tenant, ids)| {
                let tenant = Tenant::named(tenant);
                ids.iter().map(move |id| Key { tenant: tenant.clone(), id: ObjectId::from_u128(*id) })
            }).collect();
            round_trip(&keys);
        }
    }
}
