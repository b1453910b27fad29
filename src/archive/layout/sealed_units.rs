//! The units of an archive with a table of contents, which has the offset, length and hash of each unit.

use std::sync::Arc;

use super::{ArchiveUnits, Location, UnitReader};
use crate::archive::trailer::{Frame, Trailer};
use crate::error::{Error, Kind, Result};
use crate::format::damaged;
use crate::pipe::{Buffer, Buffers};

/// The maximum size of a unit, in bytes. A unit is read as a whole. This program writes no larger one, so a larger one
/// is refused.
const MAX_UNIT_BYTES: u64 = 1 << 30;

/// Creates a reader for the stored bytes of unit `index`, whose hash was checked.
pub(super) type OpenUnitReader =
    Box<dyn Fn(u64, Buffer, &Buffers) -> Result<Box<dyn UnitReader>> + Send + Sync>;

pub(super) struct ChecksummedUnits {
    at: Location,
    trailer: Arc<Trailer>,
    decode: OpenUnitReader,
    buffers: Buffers,
}

impl ChecksummedUnits {
    pub fn new(at: &Location, trailer: &Arc<Trailer>, decode: OpenUnitReader) -> Self {
        ChecksummedUnits {
            at: at.clone(),
            trailer: trailer.clone(),
            decode,
            buffers: Buffers::default(),
        }
    }

    fn frame(&self, index: u64) -> Result<&Frame> {
        let frames = &self.trailer.integrity.frames;
        frames.get(index as usize).ok_or_else(|| {
            Error::new(
                Kind::JournalDamaged,
                format!("the archive has no frame {index}"),
            )
        })
    }

    /// Reads the stored bytes of unit `index`. Fails if their hash differs from the table of contents.
    fn read_verified_unit(&self, index: u64) -> Result<Buffer> {
        let frame = self.frame(index)?;
        let stored = self.read_stored_bytes(frame)?;
        let hash = blake3::hash(stored.as_slice());
        if *hash.as_bytes() == frame.blake3.0 {
            Ok(stored)
        } else {
            Err(wrong_hash_error(&hash, frame))
        }
    }

    fn read_stored_bytes(&self, frame: &Frame) -> Result<Buffer> {
        let (key, offset) = match frame.path.as_str() {
            "" => (self.at.key.clone(), frame.offset),
            path => (self.at.key_of_file(path), 0),
        };
        let handle = self.at.storage.read(&key)?;
        if offset.saturating_add(frame.length) > handle.length()? {
            return Err(damaged("the file is truncated"));
        }
        if frame.length > MAX_UNIT_BYTES {
            return Err(damaged(format!(
                "it has {} bytes, more than any frame has",
                frame.length
            )));
        }
        let mut bytes = self.buffers.take_filled(frame.length as usize);
        handle.read_exact_at(&mut bytes, offset)?;
        Ok(bytes)
    }
}

fn wrong_hash_error(hash: &blake3::Hash, frame: &Frame) -> Error {
    let said = blake3::Hash::from_bytes(frame.blake3.0).to_hex();
    damaged(format!(
        "its checksum is {}.., expected {}..",
        &hash.to_hex()[..6],
        &said[..6]
    ))
}

impl ArchiveUnits for ChecksummedUnits {
    fn count(&self) -> u64 {
        self.trailer.integrity.frames.len() as u64
    }

    fn objects(&self, index: u64) -> Option<u64> {
        self.frame(index).ok().map(|frame| frame.count)
    }

    fn check(&self, index: u64) -> Result<()> {
        self.read_verified_unit(index).map(drop)
    }

    fn read(&self, index: u64) -> Result<Box<dyn UnitReader>> {
        (self.decode)(index, self.read_verified_unit(index)?, &self.buffers)
    }
}
