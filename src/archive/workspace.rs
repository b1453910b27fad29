//! The local files of the job that writes an archive of version 2.0.
//!
//! The writer may have no key to read its own archive, and it may not change what it has written there. So it keeps here
//! what it needs again: how the archive began, and the index of its objects.

use std::path::{Path, PathBuf};

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::features::Changes;
use super::index::{self, Index, IndexFile, IndexWriter, ObjectIndexEntry, SortedIndexEntries};
use super::trailer::{KeyText, MAX_TRAILER_BYTES, Trailer};
use crate::error::{Error, Kind, Restart, Result};
use crate::job::{LaneId, Receipt};
use crate::storage::small_file::{read_bytes, to_bytes};
use crate::storage::{Local, Storage as _, Written};

/// The lists that a differential makes before it reads objects.
#[derive(Clone, Copy)]
pub(crate) enum DifferentialListKind {
    /// The index entries of the base whose objects have not changed.
    Unchanged,
    /// The index entries of the base that are no longer valid.
    Outdated,
    /// The objects to read.
    Wanted,
}

impl DifferentialListKind {
    fn name(self) -> &'static str {
        match self {
            DifferentialListKind::Unchanged => "unchanged",
            DifferentialListKind::Outdated => "outdated",
            DifferentialListKind::Wanted => "wanted",
        }
    }
}

/// The folder for a readable copy of the index of an encrypted base.
const INDEX_COPY_FOLDER: &str = "index";

const SEALED_STATE_FILE: &str = "state";
const SEALED_CHANGES_FILE: &str = "changes";

/// The local folder in which a job keeps what it needs to finish an archive of version 2.0.
#[derive(Clone)]
pub(crate) struct Workspace(Local);

impl Workspace {
    /// The workspace at `path`. Does not create the folder.
    pub fn at(path: &Path) -> Self {
        Workspace(Local::at(path))
    }

    /// The name prefixes of the files that a job reads only at its end.
    pub fn file_prefixes_read_at_end() -> [&'static str; 2] {
        [
            DifferentialListKind::Unchanged.name(),
            DifferentialListKind::Outdated.name(),
        ]
    }

    /// Writes a file durably.
    pub fn save(&self, name: &str, value: &impl Serialize) -> Result<()> {
        self.0.make_folder("")?;
        self.0.put(name, &to_bytes(value)?)
    }

    pub fn load<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>> {
        let bytes = read_bytes(&self.0, name, MAX_TRAILER_BYTES as u64)?;
        let value = bytes.map(|bytes| serde_json::from_slice(&bytes));
        value.transpose().map_err(|_| self.damaged_file_error(name))
    }

    /// Like [`Workspace::load`], but a missing file is an error.
    pub fn load_required<T: DeserializeOwned>(&self, name: &str) -> Result<T> {
        self.load(name)?
            .ok_or_else(|| self.damaged_file_error(name))
    }

    fn damaged_file_error(&self, name: &str) -> Error {
        let message = format!("`{}` is missing or damaged", self.0.path(name).display());
        Error::new(Kind::JournalDamaged, message).with_restart_hint(Restart::pass_to("start over"))
    }

    /// A writer for a list. The list exists after [`Workspace::finish_and_save_list`].
    pub fn writer(&self, list: DifferentialListKind) -> Result<IndexWriter<'_>> {
        self.0.make_folder("")?;
        Ok(IndexWriter::new(move |number, bytes| {
            let name = format!("{}-{number}", list.name());
            self.0.put(&name, bytes).map(|()| name)
        }))
    }

    pub fn finish_and_save_list(
        &self,
        list: DifferentialListKind,
        writer: IndexWriter<'_>,
    ) -> Result<()> {
        self.save(list.name(), &writer.finish()?)
    }

    pub fn load_list(&self, list: DifferentialListKind) -> Result<Index> {
        Ok(self.index(self.load_required(list.name())?))
    }

    fn index(&self, files: Vec<IndexFile>) -> Index {
        let workspace = self.clone();
        Index::new(files, move |name| {
            let bytes = read_bytes(&workspace.0, name, MAX_TRAILER_BYTES as u64)?;
            bytes.ok_or_else(|| workspace.damaged_file_error(name))
        })
    }

    /// Writes the entries of a batch. They are durable after [`Written::sync`] and [`Workspace::sync`].
    pub(super) fn write_batch(
        &self,
        lane: LaneId,
        seq: u64,
        entries: &[ObjectIndexEntry],
    ) -> Result<Box<dyn Written>> {
        self.0
            .write(&batch_file_name(lane, seq), &index::encode(entries)?)
    }

    pub(super) fn sync(&self) -> Result<()> {
        self.0.sync_folder("")
    }

    /// The index entries of the batches with these receipts, sorted by key. Sorting the batches is enough, because the
    /// lanes of a backup do not overlap.
    pub(super) fn stored_index_entries(&self, receipts: &[&Receipt]) -> SortedIndexEntries {
        let file = |receipt: &&Receipt| {
            let (_, last) = receipt.span.clone()?;
            Some(IndexFile {
                name: batch_file_name(receipt.lane, receipt.seq),
                last: KeyText(last),
            })
        };
        let mut files: Vec<IndexFile> = receipts.iter().filter_map(file).collect();
        files.sort_by(|one, two| one.last.0.cmp(&two.last.0));
        self.index(files).after(None)
    }

    /// The entries of all objects that the archive restores.
    pub fn all_index_entries(
        &self,
        receipts: &[&Receipt],
        is_differential: bool,
    ) -> Result<SortedIndexEntries> {
        let stored = self.stored_index_entries(receipts);
        if !is_differential {
            return Ok(stored);
        }
        let unchanged = self.load_list(DifferentialListKind::Unchanged)?.after(None);
        Ok(index::merged(stored, unchanged))
    }

    pub(super) fn save_trailer_and_changes(
        &self,
        state: &Trailer,
        changes: Option<Changes>,
    ) -> Result<()> {
        changes.map_or(Ok(()), |changes| self.save(SEALED_CHANGES_FILE, &changes))?;
        self.save(SEALED_STATE_FILE, state)
    }

    /// The numbers of stored, deleted and unchanged objects of the sealed differential.
    pub fn sealed_changes(&self) -> Result<Changes> {
        self.load_required(SEALED_CHANGES_FILE)
    }

    /// The table of contents of the sealed archive.
    pub fn load_sealed_trailer(&self) -> Result<Trailer> {
        self.load_required(SEALED_STATE_FILE)
    }

    /// The path of the unencrypted copy of the index of an encrypted base. It is there once the archive is sealed.
    pub fn index_copy_path(&self) -> PathBuf {
        self.0.path(INDEX_COPY_FOLDER)
    }
}

fn batch_file_name(lane: LaneId, seq: u64) -> String {
    format!("batch-{lane}-{seq}")
}
