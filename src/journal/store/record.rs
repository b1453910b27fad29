//! The format of records in both stores: an address and a sealed value.
//!
//! A value is `version ‖ body ‖ CRC32(address ‖ version ‖ body)`, so a value at the wrong address is detected like a
//! flipped bit. The checksum is checked before the version. An unknown version with a correct checksum was written by
//! another release, not by a failing disk.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::error::{Error, Kind, Restart, Result};
use crate::job::{JobId, LaneId, Step};

/// The version of the record format.
const VERSION: u8 = 4;

/// The version of the record format that the first release wrote. Its steps cannot be converted to the current ones.
const FIRST_RELEASE: u8 = 2;

/// Maximum size of a record. sled moves values of a few hundred KB to separate files, which our sync does not reach.
pub(in crate::journal) const RECORD_BYTES: usize = 64 << 10;

/// The most bytes of an encoded step in one record. A longer step is split into several records.
const CHUNK_BYTES: usize = 60_000;

/// A blake3 hash over a sequence of records, which each further record extends.
pub(in crate::journal) type RunningHash = [u8; 32];

/// The key under which a journal record is stored. Addresses sort like their encoded bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::journal) enum Address {
    /// The address of one part of the ids of a lane's pending intent.
    Intended { lane: LaneId, part: u16 },
    /// The address of one part of the ids of a committed batch.
    Kept { lane: LaneId, seq: u64, part: u16 },
    /// The address of the head record, which holds the length of the journal.
    Head,
    /// The address of one part of an encoded step.
    Step { number: u64, part: u16 },
}

impl Address {
    /// Encodes the address.
    pub(in crate::journal) fn to_bytes(self) -> Vec<u8> {
        match self {
            Address::Intended { lane, part } => {
                [b"i", &lane.to_be_bytes()[..], &part.to_be_bytes()].concat()
            }
            Address::Kept { lane, seq, part } => [
                b"k",
                &lane.to_be_bytes()[..],
                &seq.to_be_bytes(),
                &part.to_be_bytes(),
            ]
            .concat(),
            Address::Head => b"n".to_vec(),
            Address::Step { number, part } => {
                [b"s", &number.to_be_bytes()[..], &part.to_be_bytes()].concat()
            }
        }
    }

    /// Decodes an address.
    pub(in crate::journal) fn parse(bytes: &[u8]) -> Result<Address> {
        Self::try_parse(bytes)
            .ok_or_else(|| damaged_journal_error("a record has an unknown address"))
    }

    fn try_parse(bytes: &[u8]) -> Option<Address> {
        let (&sort, rest) = bytes.split_first()?;
        match (sort, rest.len()) {
            (b'i', 6) => Some(Address::Intended {
                lane: u32::from_be_bytes(rest[..4].try_into().ok()?),
                part: u16::from_be_bytes(rest[4..].try_into().ok()?),
            }),
            (b'k', 14) => Some(Address::Kept {
                lane: u32::from_be_bytes(rest[..4].try_into().ok()?),
                seq: u64::from_be_bytes(rest[4..12].try_into().ok()?),
                part: u16::from_be_bytes(rest[12..].try_into().ok()?),
            }),
            (b'n', 0) => Some(Address::Head),
            (b's', 10) => Some(Address::Step {
                number: u64::from_be_bytes(rest[..8].try_into().ok()?),
                part: u16::from_be_bytes(rest[8..].try_into().ok()?),
            }),
            _ => None,
        }
    }
}

/// Returns the stored value of a record: the format version, `body`, and a checksum that also covers the `address`.
pub(in crate::journal) fn add_version_and_checksum(address: Address, body: &[u8]) -> Vec<u8> {
    let mut value = Vec::with_capacity(body.len() + 5);
    value.push(VERSION);
    value.extend_from_slice(body);
    let sum = checksum(address, &value);
    value.extend_from_slice(&sum.to_le_bytes());
    value
}

/// Checks the checksum and the version of the value that is stored at `address`, and returns its body.
pub(in crate::journal) fn check_and_extract_body(address: Address, value: &[u8]) -> Result<&[u8]> {
    let Some((sealed, sum)) = value.split_last_chunk::<4>() else {
        return Err(damaged_journal_error("a record is truncated"));
    };
    if checksum(address, sealed) != u32::from_le_bytes(*sum) {
        return Err(damaged_journal_error(
            "a record does not match its checksum",
        ));
    }
    match sealed.split_first() {
        Some((&VERSION, body)) => Ok(body),
        Some((&version, _)) => {
            let error = other_version_error("journal records", version.into(), VERSION)
                .with_restart_hint(
                    Restart::pass_to("start over")
                        .preceded_by("use the release of elysiactl that started the job, or "),
                );
            if version == FIRST_RELEASE {
                return Err(error.with_cause(FirstRelease));
            }
            Err(error)
        }
        None => Err(damaged_journal_error("a record is empty")),
    }
}

/// The cause of the error for a record of the first release.
#[derive(Debug)]
pub(in crate::journal) struct FirstRelease;

impl std::fmt::Display for FirstRelease {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("the first release of elysiactl wrote them")
    }
}

impl std::error::Error for FirstRelease {}

fn checksum(address: Address, sealed: &[u8]) -> u32 {
    let mut hasher = crc32fast::Hasher::new();
    hasher.update(&address.to_bytes());
    hasher.update(sealed);
    hasher.finalize()
}

/// The head record of a journal, with the journal's length and running hash. Every commit replaces this record.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::journal) struct Head {
    /// The job that the journal belongs to.
    pub(in crate::journal) job: JobId,
    /// The number of commits.
    pub(in crate::journal) number: u64,
    /// The number of steps that the journal holds.
    pub(in crate::journal) steps: u64,
    /// The running hash over all steps.
    pub(in crate::journal) chain: RunningHash,
}

/// What a journal step records about the ids of its batch: how many records hold them, and the lane's running hash
/// after them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::journal) struct IdsMark {
    /// The number of records that hold the batch's ids.
    pub(in crate::journal) parts: u16,
    /// The running hash of the lane after the batch's ids.
    pub(in crate::journal) running: RunningHash,
}

/// Returns the running hash that results from appending `bytes` to the chain that ends in `before`.
pub(in crate::journal) fn extend_hash(before: &RunningHash, bytes: &[u8]) -> RunningHash {
    *blake3::Hasher::new()
        .update(before)
        .update(bytes)
        .finalize()
        .as_bytes()
}

/// Encodes a step.
pub(in crate::journal) fn encode_step(step: &Step, mark: Option<IdsMark>) -> Result<Vec<u8>> {
    encode(&(step, mark))
}

/// Decodes a step.
pub(in crate::journal) fn decode_step(bytes: &[u8]) -> Result<(Step, Option<IdsMark>)> {
    decode(bytes)
}

/// Splits the encoded step with this `number` into records, and returns each with its address.
pub(in crate::journal) fn split_step_into_records(
    number: u64,
    bytes: &[u8],
) -> Result<Vec<(Address, Vec<u8>)>> {
    let parts = checked_part_number(bytes.len().div_ceil(CHUNK_BYTES))?;
    let chunks = bytes.chunks(CHUNK_BYTES).zip(0..parts);
    Ok(chunks
        .map(|(chunk, part)| {
            let address = Address::Step { number, part };
            let body = [&parts.to_le_bytes(), chunk].concat();
            (address, add_version_and_checksum(address, &body))
        })
        .collect())
}

/// Splits the body of a step's record into the number of records that the step has, and this record's bytes of the
/// step.
pub(in crate::journal) fn split_step_record(body: &[u8]) -> Result<(u16, &[u8])> {
    body.split_first_chunk::<2>()
        .map(|(parts, chunk)| (u16::from_le_bytes(*parts), chunk))
        .ok_or_else(|| damaged_journal_error("an entry is truncated"))
}

/// Converts a number of records to the 16 bits that an address has for it. Fails if the batch needs more.
pub(in crate::journal) fn checked_part_number(parts: usize) -> Result<u16> {
    u16::try_from(parts)
        .map_err(|_| Error::new(Kind::Failed, "a batch is too large for the journal"))
}

pub(in crate::journal) fn encode<T: Serialize>(value: &T) -> Result<Vec<u8>> {
    postcard::to_stdvec(value).map_err(|cause| {
        Error::new(Kind::Failed, "cannot encode a journal record").with_cause(cause)
    })
}

pub(in crate::journal) fn decode<'a, T: Deserialize<'a>>(bytes: &'a [u8]) -> Result<T> {
    decode_start(bytes).map(|(value, _)| value)
}

/// Decodes the value at the start of `bytes`, and returns it with the bytes that follow it.
pub(in crate::journal) fn decode_start<'a, T: Deserialize<'a>>(
    bytes: &'a [u8],
) -> Result<(T, &'a [u8])> {
    postcard::take_from_bytes(bytes)
        .map_err(|cause| damaged_journal_error("a record cannot be decoded").with_cause(cause))
}

/// The error for a journal whose content has changed.
pub(in crate::journal) fn damaged_journal_error(why: impl std::fmt::Display) -> Error {
    Error::new(
        Kind::JournalDamaged,
        format!("the journal is damaged: {why}"),
    )
}

/// The error for data in the format of another release.
pub(in crate::journal) fn other_version_error(what: &str, theirs: u64, ours: u8) -> Error {
    Error::new(
        Kind::Incompatible,
        format!("{what} have version {theirs}; this program reads version {ours}"),
    )
    .with_hint("use the release of elysiactl that started the job")
}

/// A byte slice that serde encodes as one block, instead of byte by byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::journal) struct Bytes<'a>(pub(in crate::journal) &'a [u8]);

impl Serialize for Bytes<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_bytes(self.0)
    }
}

impl<'de: 'a, 'a> Deserialize<'de> for Bytes<'a> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        <&[u8]>::deserialize(deserializer).map(Bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_accepted_only_unchanged_and_at_its_own_address() {
        let here = Address::Head;
        let there = Address::Intended { lane: 256, part: 1 };
        let value = add_version_and_checksum(here, b"body");
        assert_eq!(check_and_extract_body(here, &value).unwrap(), b"body");
        assert_eq!(
            check_and_extract_body(there, &value).unwrap_err().kind(),
            Kind::JournalDamaged
        );
        for bit in 0..value.len() * 8 {
            let mut flipped = value.clone();
            flipped[bit / 8] ^= 1 << (bit % 8);
            assert_eq!(
                check_and_extract_body(here, &flipped).unwrap_err().kind(),
                Kind::JournalDamaged,
                "bit {bit}"
            );
        }
    }

    #[test]
    fn a_record_of_a_newer_release_is_refused_by_its_version() {
        let mut value = vec![VERSION + 1];
        value.extend_from_slice(&checksum(Address::Head, &value).to_le_bytes());
        let error = check_and_extract_body(Address::Head, &value).unwrap_err();
        assert_eq!(error.kind(), Kind::Incompatible);
        assert!(error.message().contains("version 5"), "{error}");
    }

    #[test]
    fn addresses_can_be_read_back_and_sort_like_their_bytes() {
        let addresses = [
            Address::Intended { lane: 256, part: 1 },
            Address::Kept {
                lane: 1,
                seq: 255,
                part: 9,
            },
            Address::Kept {
                lane: 1,
                seq: 256,
                part: 0,
            },
            Address::Head,
            Address::Step { number: 7, part: 0 },
            Address::Step { number: 7, part: 1 },
        ];
        assert!(addresses.is_sorted());
        assert!(addresses.map(Address::to_bytes).is_sorted());
        for address in addresses {
            assert_eq!(Address::parse(&address.to_bytes()).unwrap(), address);
        }
        assert!(Address::parse(b"sxx").is_err() && Address::parse(b"").is_err());
    }

    #[test]
    fn a_long_step_is_spread_over_records_that_stay_small() {
        let records = split_step_into_records(3, &[7; 150_000]).unwrap();
        assert_eq!(records.len(), 3);
        assert!(records.iter().all(|(_, value)| value.len() <= RECORD_BYTES));
    }
}
