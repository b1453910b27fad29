//! Writes and reads the sorted runs of which a file of versions and its index consist.

use std::fs::File;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

use super::{MAX_RUN, Version};
use crate::error::{IoContext, Result};
use crate::format::KeySequenceCodec;
use crate::model::Key;

/// The size, in bytes, of the length and the checksum before each sorted run in the file.
pub(super) const HEAD: usize = 4 + 8;
/// No intact run has more bytes.
const MAX_BYTES: u64 = MAX_RUN as u64 * 300;

/// The place of a sorted run, and the range of its keys.
#[derive(Clone)]
pub(super) struct SortedRun {
    pub first: Key,
    pub last: Key,
    pub file: Arc<File>,
    pub offset: u64,
    /// The offset in the file at which this sorted run ends and the next one begins.
    pub end: u64,
    /// Of the runs that have a key, the one with the highest rank counts. It is an offset in the file of versions.
    pub rank: u64,
}

impl SortedRun {
    /// The run at `offset` in the file; `None` if it is missing or damaged.
    pub fn find(file: &Arc<File>, offset: u64) -> Option<Self> {
        let mut length = [0; 4];
        file.read_exact_at(&mut length, offset).ok()?;
        let end = offset + HEAD as u64 + u64::from(u32::from_le_bytes(length));
        Self::from_entries(&read_entries(file, offset, end)?, file, offset, end)
    }

    /// Writes the sorted `entries` as a run at `offset`; `None` if there are none.
    pub fn write(
        entries: &[(Key, Version)],
        file: &Arc<File>,
        offset: u64,
        failure: impl FnOnce() -> String,
    ) -> Result<Option<Self>> {
        let bytes = encode_versions(entries)?;
        file.write_all_at(&bytes, offset).doing(failure)?;
        Ok(Self::from_entries(
            entries,
            file,
            offset,
            offset + bytes.len() as u64,
        ))
    }

    fn from_entries(
        entries: &[(Key, Version)],
        file: &Arc<File>,
        offset: u64,
        end: u64,
    ) -> Option<Self> {
        Some(SortedRun {
            first: entries.first()?.0.clone(),
            last: entries.last()?.0.clone(),
            file: file.clone(),
            offset,
            end,
            rank: offset,
        })
    }

    /// The entries of the run; `None` if it is damaged.
    pub fn read(&self) -> Option<Vec<(Key, Version)>> {
        read_entries(&self.file, self.offset, self.end)
    }

    pub fn size_bytes(&self) -> u64 {
        self.end - self.offset
    }
}

fn read_entries(file: &File, offset: u64, end: u64) -> Option<Vec<(Key, Version)>> {
    let mut bytes = vec![0; Some(end - offset).filter(|it| *it <= MAX_BYTES)? as usize];
    file.read_exact_at(&mut bytes, offset).ok()?;
    let (head, body) = bytes.split_at_checked(HEAD)?;
    let is_intact = blake3::hash(body).as_bytes().starts_with(&head[4..]);
    is_intact.then(|| decode_versions(body))?
}

pub(super) fn encode_versions(entries: &[(Key, Version)]) -> Result<Vec<u8>> {
    let mut body = Vec::with_capacity(entries.len() * 25);
    let mut keys = KeySequenceCodec::new();
    for (key, version) in entries {
        keys.write(key, &mut body)?;
        body.extend(version.to_stored_number().to_le_bytes());
    }
    let length = (body.len() as u32).to_le_bytes();
    let checksum = blake3::hash(&body);
    let checksum = &checksum.as_bytes()[..HEAD - length.len()];
    Ok([&length[..], checksum, &body].concat())
}

pub(super) fn decode_versions(mut body: &[u8]) -> Option<Vec<(Key, Version)>> {
    let mut entries = Vec::with_capacity(body.len() / 25);
    let mut keys = KeySequenceCodec::new();
    while !body.is_empty() {
        let (key, rest) = keys.read(body)?;
        let (version, rest) = rest.split_first_chunk()?;
        entries.push((
            key,
            Version::from_stored_number(i64::from_le_bytes(*version)),
        ));
        body = rest;
    }
    Some(entries)
}
