//! The layouts of an archive, behind one trait. No code outside of this module depends on the layout.
//!
//! A [`Layout`] writes the header, opens the archive for [`UnitWriter`]s, seals it and reads it back. Objects are
//! stored in units: the frames of a document or the parts of a folder. An [`Encoder`] turns objects into the stored
//! bytes of one unit, in the task of the lane. A [`UnitWriter`] writes these bytes to the archive. [`ArchiveUnits`] reads
//! them: each unit is checked as a whole before a [`UnitReader`] returns any object.
//!
//! | layout | on storage | written | read |
//! |---|---|---|---|
//! | [`document`] | one JSON document | yes | yes |
//! | [`folder`] | a folder of parts; what is in a part is a [`folder::part_format::PartFormat`] | yes | yes |
//! | [`folder::version_2`] | the same in an envelope, also encrypted, or as the difference to a base | yes | yes |
//! | [`foreign`] | a document that another program wrote | no | yes |

pub(super) mod differential;
pub(super) mod document;
mod encrypted;
pub(super) mod folder;
pub(super) mod foreign;
pub(super) mod jsonl;
pub(super) mod lines;
pub(super) mod parquet;
pub(super) mod sealed_units;

pub(in crate::archive) use lines::page_from_lines;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use crate::archive::header::Header;
use crate::archive::index::ObjectIndexEntry;
use crate::archive::trailer::{Ending, Trailer};
use crate::error::{Error, Kind, Result};
use crate::format::Codec;
use crate::job::{Cursor, LaneId, Place, Receipt};
use crate::model::{HiddenObjects, Key, Tenant};
use crate::pipe::{Budget, Page, Reject, Selection, Visit, Walk};
use crate::storage::Storage;

/// The disk space that a backup leaves free.
const DISK_HEADROOM_BYTES: u64 = 64 << 20;

/// The location of an archive: a key in a storage.
#[derive(Clone)]
pub(crate) struct Location {
    pub storage: Arc<dyn Storage>,
    pub key: String,
}

impl Location {
    pub fn new(storage: &Arc<dyn Storage>, key: impl Into<String>) -> Self {
        Location {
            storage: storage.clone(),
            key: key.into(),
        }
    }

    /// The key of a file within the archive.
    pub fn key_of_file(&self, path: &str) -> String {
        format!("{}/{path}", self.key)
    }

    /// The path as a user would type it.
    pub fn path(&self) -> PathBuf {
        self.storage.path(&self.key)
    }

    /// Refuses to start a write of `bytes` that would fill the disk.
    pub fn check_space(&self, bytes: u64) -> Result<()> {
        let free = self.storage.free_bytes()?;
        if free < bytes.saturating_add(DISK_HEADROOM_BYTES) {
            Err(Error::new(
                Kind::Exhausted,
                format!(
                    "the disk is almost full: `{}` has {} MB left, and a backup leaves {} MB free",
                    self.storage.path("").display(),
                    free >> 20,
                    DISK_HEADROOM_BYTES >> 20
                ),
            )
            .with_hint("free disk space, then resume"))
        } else {
            Ok(())
        }
    }
}

/// One way to lay out an archive. A value knows its compression, but no particular archive.
///
/// Every call may be repeated after a crash at any point, even after the call has succeeded.
pub(crate) trait Layout: Send + Sync {
    /// The layout's name on the command line and in the header.
    fn name(&self) -> &'static str;

    /// The compression of its units.
    fn codec(&self) -> Codec;

    /// The file extension of an archive, with its dot; empty for a folder.
    fn extension(&self) -> String;

    /// True if the archive holds only what differs from a base.
    fn is_differential(&self) -> bool {
        false
    }

    /// The hash of the header as it is stored.
    fn header_hash(&self, header: &Header) -> String {
        header.hash()
    }

    /// Writes the header, durably, and opens the archive for its first units.
    fn begin(&self, at: &Location, header: &Header) -> Result<Box<dyn UnitWriter>>;

    /// True if [`Layout::begin`] has written enough to tell whose archive this is. False if a crash interrupted it
    /// before that.
    fn is_begun(&self, at: &Location) -> Result<bool>;

    /// Opens the archive for further units after those of `receipts`. Other units are removed or overwritten. A missing
    /// unit is an error of kind `Mismatch`.
    fn reopen(
        &self,
        at: &Location,
        header: &Header,
        receipts: &[&Receipt],
    ) -> Result<Box<dyn UnitWriter>>;

    /// Writes the end of the archive and the final `header`. Units without a receipt are removed. The whole archive is
    /// durable on return.
    fn seal(&self, at: &Location, header: &Header, end: &SealInputs<'_>) -> Result<Sealed>;

    /// Opens a complete archive of this layout and checks its header and table of contents. Units are checked when they
    /// are read.
    fn open(&self, at: &Location) -> Result<ArchiveContents>;
}

/// What a layout needs to write the end of an archive.
pub(crate) struct SealInputs<'a> {
    /// The receipts of the objects pass.
    pub receipts: &'a [&'a Receipt],
    pub ending: &'a Ending,
    pub has_digest: bool,
}

/// The result of sealing an archive: its seal, its number of objects and its size. The archive does not have its final
/// name yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sealed {
    /// The seal, hexadecimal.
    pub seal: String,
    /// The number of objects.
    pub object_count: u64,
    /// The archive's size on storage, in bytes.
    pub bytes: u64,
}

/// Writes units to an unfinished archive. Lanes use it in parallel.
pub(crate) trait UnitWriter: Send + Sync {
    /// An encoder for the units of this archive, which can be reused. `part_bytes` is the size at which a unit in its
    /// own file is full.
    fn encoder(&self, part_bytes: u64) -> Result<Box<dyn Encoder>>;

    /// Writes the stored bytes of one unit; empty for a batch without objects. A repetition writes to the same place.
    /// Durable only after [`UnitWriter::sync`].
    fn place(&self, lane: LaneId, seq: u64, stored: &[u8]) -> Result<UnitPlacement>;

    /// The writer's interface for uploads; `None` unless units are uploaded.
    fn uploader(&self) -> Option<&dyn UnitUploader> {
        None
    }

    /// True if [`UnitWriter::index`] is to be called for each unit with objects.
    fn wants_index(&self) -> bool {
        false
    }

    /// Records the objects of a unit. A repetition replaces them. Durable only after [`UnitWriter::sync`].
    fn index(&self, _: LaneId, _seq: u64, _: &[ObjectIndexEntry]) -> Result<()> {
        Ok(())
    }

    /// The offset at which the next unit will be written, if receipts have offsets and must be committed in that order;
    /// otherwise `None`.
    fn next_offset(&self) -> Option<u64> {
        None
    }

    /// Makes all written units durable.
    fn sync(&self) -> Result<()>;
}

/// Uploads units to an object store in such a way that the caller can divide a unit whose upload fails.
pub(crate) trait UnitUploader {
    /// Like [`UnitWriter::place`], but an upload that is cut or times out is not repeated.
    fn try_upload(&self, lane: LaneId, seq: u64, stored: &[u8]) -> Result<UnitPlacement>;

    /// Creates a reader for the objects that `encoder` holds, so that they can be divided into smaller units.
    fn read_back(&self, encoder: &mut dyn Encoder) -> Result<Box<dyn UnitReader>>;
}

/// Where a unit was written.
pub(crate) struct UnitPlacement {
    pub place: Option<Place>,
    pub length: u64,
    /// blake3 of the stored bytes.
    pub hash: [u8; 32],
}

/// Encodes objects as the stored bytes of a unit.
///
/// It holds the bytes of at most one unit. Encoding and compression happen in these calls, in the task of the lane.
pub(crate) trait Encoder: Visit + Send {
    /// True if the unit has reached its maximum size.
    fn is_full(&self) -> bool;

    /// Completes the unit, with or without objects, and returns its stored bytes.
    fn finish(&mut self) -> Result<&[u8]>;

    /// Like [`Encoder::finish`], without encryption.
    fn finish_unencrypted(&mut self) -> Result<&[u8]> {
        self.finish()
    }

    /// Starts a new unit and keeps the memory.
    fn restart(&mut self);
}

/// What opening an archive yields in any layout: its header, its table of contents, and access to its units.
pub(crate) struct ArchiveContents {
    pub header: Header,
    /// `None` for documents of other programs.
    pub trailer: Option<Arc<Trailer>>,
    /// Identifies the exact content; hexadecimal.
    pub hash: String,
    pub object_count: u64,
    /// The archive's size on storage, in bytes.
    pub bytes: u64,
    /// Why the archive may be incomplete.
    pub doubt: Option<String>,
    /// What a document of another program says and lacks.
    pub foreign: Option<foreign::Foreign>,
    pub units: Box<dyn ArchiveUnits>,
}

/// The units of an archive that is read.
pub(crate) trait ArchiveUnits: Send + Sync {
    /// The number of units.
    fn count(&self) -> u64;

    /// The number of objects in unit `index`, if it exists.
    fn objects(&self, index: u64) -> Option<u64>;

    /// Compares the stored bytes of a unit with its checksum.
    fn check(&self, index: u64) -> Result<()>;

    /// Reinterprets a file of another program with the definitions and names of these options, without reading it
    /// again. `None` for our own archives.
    fn reinterpret(&self, _: &foreign::ForeignFileOptions) -> Option<Result<ArchiveContents>> {
        None
    }

    /// What becomes of each column of a file of another program.
    fn columns(&self) -> Option<&foreign::ColumnPlan> {
        None
    }

    /// True for a file of another program whose collection has its name only from a list such as `points`.
    fn is_named_after_plain_list(&self) -> bool {
        false
    }

    /// Why the tenants or aliases of another program's file may be restored incompletely. This also applies to a
    /// restore without objects.
    fn tenants_or_aliases_warning(&self) -> Option<&str> {
        None
    }

    /// The tenants that a unit of a restore point supplies; `None` if all its objects count.
    fn tenants_supplied_by_unit(&self, _index: u64) -> Option<&Arc<Selection>> {
        None
    }

    /// The expired objects that the source hid when each archive of a restore point began, with the tenants that this
    /// archive supplies. `None` if this is no restore point.
    fn hidden_objects_by_tenants(&self) -> Option<Vec<(HiddenObjects, BTreeSet<Tenant>)>> {
        None
    }

    /// The names of the older archives in a restore point.
    fn older_archive_names(&self) -> Vec<&str> {
        Vec::new()
    }

    /// The names of those older archives in which a read has found damage.
    fn damaged_older_archive_names(&self) -> Vec<String> {
        Vec::new()
    }

    /// The [`LockedArchive`](folder::version_2::LockedArchive) that these units belong to; `None` before version 2.0.
    fn envelope(&self) -> Option<&Arc<folder::version_2::LockedArchive>> {
        None
    }

    /// True if the objects can be read. False if only the parts of the archive that need no key and no base were
    /// opened.
    fn is_readable(&self) -> bool {
        true
    }

    /// Reads a unit. Returns an error before any object if it is damaged.
    fn read(&self, index: u64) -> Result<Box<dyn UnitReader>>;
}

/// Reads the objects of a unit in order.
pub(crate) trait UnitReader: Send {
    /// The next objects: as many as the budget allows, but at least one; none at the end of the unit.
    fn take(&mut self, budget: Budget) -> Result<UnitPage>;

    /// Skips the next `count` objects.
    fn skip(&mut self, count: u64) -> Result<()>;
}

/// The objects that one read of a unit returns, with their keys.
pub(crate) struct UnitPage {
    pub keys: Vec<Key>,
    /// The objects of `keys`.
    pub objects: Arc<dyn Walk>,
    /// The memory that the objects use, in bytes.
    pub bytes: usize,
    /// Objects of this page that cannot be returned.
    pub unreadable: Vec<Reject>,
}

impl UnitPage {
    /// The number of objects, including unreadable ones.
    pub fn len(&self) -> u64 {
        (self.keys.len() + self.unreadable.len()) as u64
    }

    /// The objects as a page that ends at `end`.
    pub fn into_page(self, end: Cursor, is_last: bool) -> Page {
        Page {
            keys: self.keys,
            bytes: self.bytes,
            objects: self.objects,
            unreadable: self.unreadable,
            unselected: Vec::new(),
            end,
            is_last,
        }
    }
}
