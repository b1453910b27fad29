//! The deletion mark: the hidden file `.ARCHIVE.deleted`, which says that the deletion of an archive has begun.
//!
//! A prune writes the mark before it deletes any file of the archive, and removes the mark last. So a later prune can
//! find and finish a deletion that was postponed or interrupted. `removal.rs` has the steps of the deletion.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use super::hidden_file::{HiddenFile, HiddenRecord, IfDamaged};
use crate::error::Result;
use crate::storage::small_file::MAX_SMALL_FILE_BYTES;
use crate::storage::{MANIFEST, Storage};

/// The time within which a prune deletes an archive after it has announced the deletion. An older announcement, or an
/// older deletion mark beside an intact archive, is left over from a prune that was killed.
pub(super) const DELETION_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

/// The mark of an archive whose deletion has begun.
pub(super) const DELETED: HiddenRecord<DeletionMark> = HiddenRecord {
    file: HiddenFile { suffix: "deleted" },
    max_bytes: MAX_SMALL_FILE_BYTES,
    is_known_version: |it| it.version == 1,
    if_damaged: IfDamaged::Ignore,
};

/// The content of the file `.ARCHIVE.deleted`, which records when the deletion of an archive began.
#[derive(Serialize, Deserialize)]
pub(super) struct DeletionMark {
    version: u32,
    time: Timestamp,
}

impl DeletionMark {
    pub fn with_start_time(time: Timestamp) -> Self {
        DeletionMark { version: 1, time }
    }

    /// The time between the start of the deletion and `now`. The value is absolute, so that a mark which a wrong clock
    /// has dated in the future does not last for ever.
    pub fn age(&self, now: Timestamp) -> SignedDuration {
        now.duration_since(self.time).abs()
    }
}

/// The name of the deletion mark of `archive`.
pub(crate) fn deletion_mark_name(archive: &str) -> String {
    DELETED.file.name(archive)
}

/// True if `archive` exists at the destination as something that can be opened: a single file, or a folder with a
/// manifest.
pub(crate) fn archive_exists(storage: &dyn Storage, archive: &str) -> Result<bool> {
    if storage.is_folder(archive)? {
        storage.exists(&format!("{archive}/{MANIFEST}"))
    } else {
        storage.exists(archive)
    }
}

/// The names of the archives whose deletion has begun and not finished. They are recognised by their deletion marks
/// among `names`, the file names at a destination.
pub fn leftovers<'a>(names: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let archives = names.into_iter().filter_map(|it| DELETED.file.stem_of(it));
    // No archive has a hidden name; an empty one or `..` would be another folder.
    let is_name = |name: &&str| !name.is_empty() && !name.starts_with('.');
    archives.filter(is_name).map(str::to_owned).collect()
}
