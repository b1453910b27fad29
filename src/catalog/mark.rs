//! The mark of an archive that is being deleted: `.ARCHIVE.deleted`.

use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::storage::small_file::{read, rfc3339, to_bytes};
use crate::storage::{MANIFEST, Storage};

/// A prune deletes an archive within this time after it has announced it. An older mark is left over from a killed one.
pub(super) const STALE: SignedDuration = SignedDuration::from_mins(10);

const ENDING: &str = ".deleted";

/// When the deletion of an archive began.
#[derive(Serialize, Deserialize)]
pub(super) struct Mark {
    version: u32,
    #[serde(with = "rfc3339")]
    time: Timestamp,
}

impl Mark {
    pub fn at(time: Timestamp) -> Self {
        Mark { version: 1, time }
    }

    /// The name of the file.
    pub fn key(archive: &str) -> String {
        format!(".{archive}{ENDING}")
    }

    pub fn of(storage: &dyn Storage, archive: &str) -> Result<Option<Self>> {
        let mark: Option<Mark> = read(storage, &Mark::key(archive))?;
        Ok(mark.filter(|mark| mark.version == 1))
    }

    pub fn save(&self, storage: &dyn Storage, archive: &str) -> Result<()> {
        storage.put(&Mark::key(archive), &to_bytes(self)?)
    }

    /// Because of the absolute value, a clock that was wrong does not make a mark last for ever.
    pub fn age(&self, now: Timestamp) -> SignedDuration {
        now.duration_since(self.time).abs()
    }
}

/// True if the archive can be opened.
pub(crate) fn is_there(storage: &dyn Storage, archive: &str) -> Result<bool> {
    match storage.is_folder(archive)? {
        true => storage.exists(&format!("{archive}/{MANIFEST}")),
        false => storage.exists(archive),
    }
}

/// The archives whose deletion has begun, among the `names` at the destination.
pub fn leftovers<'a>(names: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    let archive = |name: &'a str| name.strip_prefix('.')?.strip_suffix(ENDING);
    // No archive has a hidden name; an empty one or `..` would be another folder.
    let is_name = |name: &&str| !name.is_empty() && !name.starts_with('.');
    let found = names.into_iter().filter_map(archive).filter(is_name);
    found.map(str::to_owned).collect()
}
