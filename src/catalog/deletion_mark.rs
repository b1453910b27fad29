//! The deletion mark: the hidden file `.ARCHIVE.deleted`, which says that the deletion of an archive has begun.
//!
//! A prune writes the mark before it deletes any file of the archive, and removes the mark last. So a later prune can
//! find and finish a deletion that was postponed or interrupted. `removal.rs` has the steps of the deletion.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::storage::small_file::{read, rfc3339, to_bytes};
use crate::storage::{MANIFEST, Storage};

/// The time within which a prune deletes an archive after it has announced the deletion. An older announcement, or an
/// older deletion mark beside an intact archive, is left over from a prune that was killed.
pub(super) const DELETION_TIMEOUT: SignedDuration = SignedDuration::from_mins(10);

/// The suffix of the file name of a deletion mark.
const ENDING: &str = ".deleted";

/// The content of the file `.ARCHIVE.deleted`, which records when the deletion of an archive began.
#[derive(Serialize, Deserialize)]
pub(super) struct DeletionMark {
    version: u32,
    #[serde(with = "rfc3339")]
    time: Timestamp,
}

impl DeletionMark {
    pub fn with_start_time(time: Timestamp) -> Self {
        DeletionMark { version: 1, time }
    }

    /// The name of the file that holds the deletion mark of `archive`.
    pub fn file_name(archive: &str) -> String {
        format!(".{archive}{ENDING}")
    }

    /// Reads the deletion mark of `archive`. Returns `None` if there is no mark that this release understands.
    pub fn read(storage: &dyn Storage, archive: &str) -> Result<Option<Self>> {
        let mark: Option<DeletionMark> = read(storage, &DeletionMark::file_name(archive))?;
        Ok(mark.filter(|mark| mark.version == 1))
    }

    pub fn save(&self, storage: &dyn Storage, archive: &str) -> Result<()> {
        storage.put(&DeletionMark::file_name(archive), &to_bytes(self)?)
    }

    /// The time between the start of the deletion and `now`. The value is absolute, so that a mark which a wrong clock
    /// has dated in the future does not last for ever.
    pub fn age(&self, now: Timestamp) -> SignedDuration {
        now.duration_since(self.time).abs()
    }
}

/// True if `archive` exists at the destination as something that can be opened: a single file, or a folder with a
/// manifest.
pub(crate) fn archive_exists(storage: &dyn Storage, archive: &str) -> Result<bool> {
    match storage.is_folder(archive)? {
        true => storage.exists(&format!("{archive}/{MANIFEST}")),
        false => storage.exists(archive),
    }
}

/// The names of the archives whose deletion has begun and not finished. They are recognised by their deletion marks
/// among `names`, the file names at a destination.
pub fn leftovers<'a>(names: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let archive = |name: &'a str| name.strip_prefix('.')?.strip_suffix(ENDING);
    // No archive has a hidden name; an empty one or `..` would be another folder.
    let is_name = |name: &&str| !name.is_empty() && !name.starts_with('.');
    let found = names.into_iter().filter_map(archive).filter(is_name);
    found.map(str::to_owned).collect()
}
