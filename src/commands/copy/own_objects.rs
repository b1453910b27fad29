//! Tells which objects in the target of a merging copy are the job's own, because it has added or overwritten them.
//!
//! Such an object holds only what came from the source, so it follows the source in everything, and also loses a vector
//! that the source removes. The record is the file of planned writes. It may lack objects after a power failure or on
//! another machine; these objects are then protected like those that the target had before.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::OnceLock;

use crate::error::Result;
use crate::listing::versions::{Version, Versions};
use crate::model::Key;

/// The objects that a merging copy has written. The file is opened at its first use, when the passes have ended.
pub(super) struct OwnObjects {
    path: PathBuf,
    file: OnceLock<Versions>,
}

impl OwnObjects {
    pub fn recorded_in(path: PathBuf) -> Self {
        let file = OnceLock::new();
        OwnObjects { path, file }
    }

    fn file(&self) -> Result<&Versions> {
        if let Some(file) = self.file.get() {
            return Ok(file);
        }
        let file = Versions::open(&self.path)?;
        Ok(self.file.get_or_init(|| file))
    }

    /// Those of the `keys` whose objects the job has written.
    pub fn among(&self, keys: &[Key]) -> Result<BTreeSet<Key>> {
        if keys.is_empty() {
            return Ok(BTreeSet::new());
        }
        self.file()?.keys_with_version(keys)
    }

    /// Records that the job is about to write these objects.
    pub fn add(&self, keys: &[Key]) -> Result<()> {
        self.file()?.set_version_of_keys(keys, Version::Uncertain)
    }
}
