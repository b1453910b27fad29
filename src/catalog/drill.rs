//! Stores the result of the last drill (test restore) of an archive in the hidden file `.ARCHIVE.drilled.json` beside
//! it.
//!
//! A prune leaves the file, because drills are rarer than backups: the archive of the last drill is often gone before
//! the next drill. The next drill of the collection then removes the file.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::entry::split_collection_from_archive_name;
use super::hidden_file::{HiddenFile, HiddenRecord, IfDamaged, hidden_prefix};
use crate::error::Result;
use crate::storage::Storage;
use crate::storage::small_file::MAX_SMALL_FILE_BYTES;

/// The result of the last drill of an archive.
const DRILLED: HiddenRecord<DrillMark> = HiddenRecord {
    file: HiddenFile {
        suffix: "drilled.json",
    },
    max_bytes: MAX_SMALL_FILE_BYTES,
    is_known_version: |it| it.version == DrillMark::VERSION,
    if_damaged: IfDamaged::Ignore,
};

/// The stored result of the last drill (test restore) of an archive: when it ran, whether it passed, and what it
/// measured.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct DrillMark {
    pub version: u32,
    pub collection: String,
    /// The label or the address of the cluster that the archive comes from.
    pub cluster: String,
    /// The name of the drilled archive at the destination.
    pub archive: String,
    /// The seal (overall checksum) of the archive that was drilled, which identifies its content.
    pub seal: String,
    pub time: Timestamp,
    pub exit_code: u8,
    /// The seconds until the restored collection, and those that were drilled together with it, could be searched. It
    /// is `None` if the restore failed.
    pub restore_seconds: Option<f64>,
    /// The lowest recall@10 that the drill has measured among the collection's vector indexes, or `None` if nothing was
    /// searched.
    pub recall: Option<f64>,
}

impl DrillMark {
    pub const VERSION: u32 = 1;

    pub fn is_passed(&self) -> bool {
        self.exit_code == 0
    }

    /// Reads the drill results whose files are among `names`, the file names at a destination. Returns them oldest
    /// first, without those that are not valid.
    pub fn read_marks_among_file_names<'a>(
        storage: &dyn Storage,
        names: impl IntoIterator<Item = &'a str>,
    ) -> Result<Vec<Self>> {
        let mut marks = Vec::new();
        for archive in names.into_iter().filter_map(|it| DRILLED.file.stem_of(it)) {
            marks.extend(
                DRILLED
                    .read(storage, archive)?
                    .filter(|it| it.archive == archive),
            );
        }
        marks.sort_by_key(|mark| mark.time);
        Ok(marks)
    }

    /// Lists a destination and reads all its drill results, oldest first.
    pub fn read_all(storage: &dyn Storage) -> Result<Vec<Self>> {
        let names = storage.list("")?;
        DrillMark::read_marks_among_file_names(storage, names.iter().map(|(name, _)| name.as_str()))
    }

    pub fn save(&self, storage: &dyn Storage) -> Result<()> {
        DRILLED.save(storage, &self.archive, self)
    }

    /// Removes the other drill results of the same collection and cluster whose archives no longer exist. If the
    /// name of this archive shows its collection, only the results beside archives of that name are read.
    pub fn remove_marks_of_deleted_archives(&self, storage: &dyn Storage) -> Result<()> {
        let start = split_collection_from_archive_name(&self.archive)
            .map_or(".".to_owned(), |(collection, _)| hidden_prefix(collection));
        let names = storage.list_starting(&start)?;
        let names = names.iter().map(|(name, _)| name.as_str());
        for other in DrillMark::read_marks_among_file_names(storage, names)? {
            let is_earlier = other.collection == self.collection
                && other.cluster == self.cluster
                && other.archive != self.archive;
            if is_earlier && !storage.exists(&other.archive)? {
                storage.remove(&DRILLED.file.name(&other.archive))?;
            }
        }
        Ok(())
    }
}
