//! The result of the last drill of an archive, in a hidden file beside it.
//!
//! A prune leaves the file, because drills are rarer than backups: the archive of the last drill is often gone before
//! the next drill. That one removes it.

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use crate::error::Result;
use crate::storage::Storage;
use crate::storage::small_file::{read, rfc3339, to_bytes};

const ENDING: &str = ".drilled.json";

/// When an archive was drilled, and with what result.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct DrillMark {
    pub version: u32,
    pub collection: String,
    /// The label or the address of the cluster that the archive comes from.
    pub cluster: String,
    /// The name of the archive at the destination.
    pub archive: String,
    /// Identifies the content that was drilled.
    pub seal: String,
    #[serde(with = "rfc3339")]
    pub time: Timestamp,
    pub exit_code: u8,
    /// The time until the collection and the rest of its group could be searched; `None` if the restore failed.
    pub restore_seconds: Option<f64>,
    /// The lowest recall@10 among its vectors; `None` if nothing was searched.
    pub recall: Option<f64>,
}

impl DrillMark {
    pub const VERSION: u32 = 1;

    pub fn is_passed(&self) -> bool {
        self.exit_code == 0
    }

    /// The marks among the `names` at a destination, oldest first.
    pub fn among<'a>(
        storage: &dyn Storage,
        names: impl IntoIterator<Item = &'a str>,
    ) -> Result<Vec<Self>> {
        let mut marks = Vec::new();
        for name in names {
            if name.starts_with('.') && name.ends_with(ENDING) {
                let found: Option<DrillMark> = read(storage, name)?;
                marks.extend(found.filter(|it| it.version == Self::VERSION && it.key() == name));
            }
        }
        marks.sort_by_key(|mark| mark.time);
        Ok(marks)
    }

    /// All marks at a destination, oldest first.
    pub fn all(storage: &dyn Storage) -> Result<Vec<Self>> {
        let names = storage.list("")?;
        DrillMark::among(storage, names.iter().map(|(name, _)| name.as_str()))
    }

    pub fn save(&self, storage: &dyn Storage) -> Result<()> {
        storage.put(&self.key(), &to_bytes(self)?)
    }

    /// Removes the marks of the same collection whose archives are gone.
    pub fn remove_outdated(&self, storage: &dyn Storage) -> Result<()> {
        for other in DrillMark::all(storage)? {
            let is_earlier = other.collection == self.collection
                && other.cluster == self.cluster
                && other.archive != self.archive;
            if is_earlier && !storage.exists(&other.archive)? {
                storage.remove(&other.key())?;
            }
        }
        Ok(())
    }

    fn key(&self) -> String {
        format!(".{}{ENDING}", self.archive)
    }
}
