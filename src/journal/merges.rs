//! The folders `merges/<collection>/<run>/`, in which each merge records what it has written. They outlast the merge's
//! job. `receiver/conflicts/original_times.rs` defines their files.

use std::path::PathBuf;
use std::{fs, io};

use super::{StateDir, durable};
use crate::error::{IoContext, Result};
use crate::model::CollectionName;

/// The number of merges whose folders are kept for each collection.
const KEPT: usize = 16;

/// The folder with the records of all merges into one collection. It may not exist yet.
pub(crate) struct MergeFolder(PathBuf);

impl StateDir {
    /// Returns the folder for the records of the merges into `collection`, without creating that folder.
    pub(crate) fn merge_records_folder(&self, collection: &CollectionName) -> MergeFolder {
        MergeFolder(
            self.persistent_dir_path()
                .join("merges")
                .join(collection.as_str()),
        )
    }
}

impl MergeFolder {
    /// Returns the folders of the recorded merges, oldest first.
    pub fn list_merge_folders(&self) -> Result<Vec<PathBuf>> {
        let listed = fs::read_dir(&self.0).and_then(|all| all.map(|it| Ok(it?.path())).collect());
        let mut runs: Vec<PathBuf> = match listed {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            listed => listed.doing(|| format!("cannot list `{}`", self.0.display()))?,
        };
        runs.sort();
        Ok(runs)
    }

    /// Creates the folder for a new merge and returns its path. It deletes the oldest folders, so that [`KEPT`] remain.
    pub fn create_folder_for_merge(&self) -> Result<PathBuf> {
        for old in self.list_merge_folders()?.iter().rev().skip(KEPT - 1) {
            // A failure is ignored, because another process may have deleted the folder first.
            let _ = durable::delete_folder(old);
        }
        let path = self.0.join(uuid::Uuid::now_v7().to_string());
        durable::create_folder(&path).map(|()| path)
    }
}
