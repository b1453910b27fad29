//! The parts of a folder archive: the files with its objects.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::part_format::PartFormat;
use crate::archive::header::Header;
use crate::archive::layout::{
    Encoder, Location, UnitPlacement, UnitReader, UnitUploader, UnitWriter,
};
use crate::archive::trailer::{Frame, hex};
use crate::error::{Error, Kind, Restart, Result};
use crate::job::{LaneId, Receipt};
use crate::pipe::Buffers;
use crate::storage::{Storage, Written};
use crate::sync::Mutex;

/// Writes each unit of an unfinished folder archive as a part file.
pub(super) struct PartFileWriter {
    at: Location,
    impatient: Option<Arc<dyn Storage>>,
    header: Header,
    format: Arc<dyn PartFormat>,
    unsynced: Mutex<Vec<Box<dyn Written>>>,
}

impl PartFileWriter {
    pub fn new(at: &Location, header: &Header, format: &Arc<dyn PartFormat>) -> Self {
        PartFileWriter {
            at: at.clone(),
            impatient: at.storage.impatient(),
            header: header.without_skipped_tenants(),
            format: format.clone(),
            unsynced: Mutex::default(),
        }
    }

    fn write(
        &self,
        storage: &dyn Storage,
        lane: LaneId,
        seq: u64,
        stored: &[u8],
    ) -> Result<UnitPlacement> {
        let length = stored.len() as u64;
        let hash = *blake3::hash(stored).as_bytes();
        if length > 0 {
            self.at.check_space(length)?;
            let key =
                self.at
                    .key_of_file(&part_file_path(&self.at, &*self.format, lane, seq, &hash));
            let written = storage.write(&key, stored)?;
            self.unsynced.lock().push(written);
        }
        Ok(UnitPlacement {
            place: None,
            length,
            hash,
        })
    }
}

impl UnitUploader for PartFileWriter {
    fn try_upload(&self, lane: LaneId, seq: u64, stored: &[u8]) -> Result<UnitPlacement> {
        let storage = self.impatient.as_ref().unwrap_or(&self.at.storage);
        self.write(&**storage, lane, seq, stored)
    }

    fn read_back(&self, encoder: &mut dyn Encoder) -> Result<Box<dyn UnitReader>> {
        let plain = encoder.finish_unencrypted()?;
        let buffers = Buffers::default();
        let mut bytes = buffers.take(plain.len());
        bytes.extend_from_slice(plain);
        let format = self.format.unencrypted_format().unwrap_or(&*self.format);
        format.reader(&self.header, bytes, &buffers)
    }
}

impl UnitWriter for PartFileWriter {
    fn encoder(&self, part_bytes: u64) -> Result<Box<dyn Encoder>> {
        self.format.encoder(&self.header, part_bytes)
    }

    fn place(&self, lane: LaneId, seq: u64, stored: &[u8]) -> Result<UnitPlacement> {
        self.write(&*self.at.storage, lane, seq, stored)
    }

    fn uploader(&self) -> Option<&dyn UnitUploader> {
        self.impatient.is_some().then_some(self)
    }

    fn sync(&self) -> Result<()> {
        let files = std::mem::take(&mut *self.unsynced.lock());
        if files.is_empty() {
            return Ok(());
        }
        files.iter().try_for_each(|file| file.sync())?;
        let folder = self.at.key_of_file(self.format.folder());
        self.at.storage.sync_folder(&folder)
    }
}

/// The path of a part within its archive. In a storage where a repeated batch must not replace its earlier part, the
/// name also has the start of the part's checksum.
fn part_file_path(
    at: &Location,
    format: &dyn PartFormat,
    lane: LaneId,
    seq: u64,
    hash: &[u8; 32],
) -> String {
    let folder = format.folder();
    let extension = format.extension();
    let mut stem = format!("{folder}/part-{lane:05}-{seq:08}");
    if at.storage.is_append_only() || at.storage.has_late_writers() {
        stem = format!("{stem}-{}", &hex(hash)[..16]);
    }
    stem + &extension
}

/// The entries of the table of contents for the `receipts` that have objects, sorted by lane and sequence.
pub(super) fn frames_from_receipts(
    at: &Location,
    receipts: &[&Receipt],
    format: &dyn PartFormat,
) -> Vec<Frame> {
    let has_objects = |receipt: &&&Receipt| receipt.count > 0;
    let mut parts: Vec<&&Receipt> = receipts.iter().filter(has_objects).collect();
    parts.sort_by_key(|receipt| (receipt.lane, receipt.seq));
    let frame = |receipt: &&&Receipt| {
        Frame::of(
            receipt,
            part_file_path(at, format, receipt.lane, receipt.seq, &receipt.hash),
        )
    };
    parts.iter().map(frame).collect()
}

/// Checks that these parts exist and have the recorded lengths.
pub(super) fn check_part_lengths(at: &Location, folder: &str, frames: &[Frame]) -> Result<()> {
    // A share that begins need not list the parts of all others.
    if frames.is_empty() {
        return Ok(());
    }
    let found = list_file_lengths(at, folder)?;
    for frame in frames {
        let path = &frame.path;
        let message = match found.get(path) {
            Some(length) if *length == frame.length => continue,
            Some(_) => format!("`{path}` in the unfinished archive differs from the journal"),
            None => format!("`{path}` is missing in the unfinished archive"),
        };
        return Err(Error::new(Kind::Mismatch, message).with_restart_hint(
            Restart::start_over().preceded_by("restore the original file, or "),
        ));
    }
    Ok(())
}

/// The files of a folder by path, with their lengths.
pub(super) fn list_file_lengths(at: &Location, folder: &str) -> Result<BTreeMap<String, u64>> {
    let files = at.storage.list(&at.key_of_file(folder))?;
    let path = |(name, length)| (format!("{folder}/{name}"), length);
    Ok(files.into_iter().map(path).collect())
}

/// True if the file name looks like that of a part. False for what file managers and copy tools leave in a folder, such
/// as `.DS_Store` and `Thumbs.db`.
pub(super) fn has_part_file_name(path: &str) -> bool {
    let name = path.rsplit('/').next().unwrap_or(path);
    let mut extensions = name.split('.').skip(1);
    let is_data = extensions.any(|extension| matches!(extension, "jsonl" | "parquet"));
    name.starts_with("part-") || is_data && !name.starts_with('.')
}

/// Removes the files in `folder` that `frames` does not list. Does nothing in an append-only storage.
pub(super) fn remove_unlisted(at: &Location, folder: &str, frames: &[Frame]) -> Result<()> {
    if at.storage.is_append_only() {
        return Ok(());
    }
    let mut unlisted = list_file_lengths(at, folder)?;
    for frame in frames {
        unlisted.remove(&frame.path);
    }
    for path in unlisted.keys() {
        at.storage.remove(&at.key_of_file(path))?;
    }
    at.storage.sync_folder(&at.key_of_file(folder))
}

/// Writes a part without objects, so that other programs find a part in every folder.
pub(super) fn put_empty_part(
    at: &Location,
    header: &Header,
    format: &dyn PartFormat,
) -> Result<Frame> {
    let mut encoder = format.encoder(header, 0)?;
    let bytes = encoder.finish()?;
    let mut frame = Frame::of_file(String::new(), bytes);
    frame.path = part_file_path(at, format, 0, 0, &frame.blake3.0);
    at.storage.put(&at.key_of_file(&frame.path), bytes)?;
    Ok(frame)
}
