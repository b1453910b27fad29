//! What merges have written, with a folder `merges/<collection>/<run>/` for each run. It outlasts their jobs. `commands`
//! knows what the files mean.

use std::path::PathBuf;
use std::{fs, io};

use super::{StateDir, durable};
use crate::error::{IoContext, Result};
use crate::model::CollectionName;

/// The number of runs that are kept for each collection.
const KEPT: usize = 16;

/// The folder of one collection. It may not exist yet.
pub(crate) struct MergeFolder(PathBuf);

impl StateDir {
    pub(crate) fn merges(&self, collection: &CollectionName) -> MergeFolder {
        MergeFolder(self.lasting_path().join("merges").join(collection.as_str()))
    }
}

impl MergeFolder {
    /// The folders of the runs, oldest first.
    pub fn runs(&self) -> Result<Vec<PathBuf>> {
        let listed = fs::read_dir(&self.0).and_then(|all| all.map(|it| Ok(it?.path())).collect());
        let mut runs: Vec<PathBuf> = match listed {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            listed => listed.doing(|| format!("cannot list `{}`", self.0.display()))?,
        };
        runs.sort();
        Ok(runs)
    }

    /// Creates the folder of a new run, and deletes the oldest ones.
    pub fn add_run(&self) -> Result<PathBuf> {
        for old in self.runs()?.iter().rev().skip(KEPT - 1) {
            // Another process may have been faster.
            let _ = durable::delete_folder(old);
        }
        let path = self.0.join(uuid::Uuid::now_v7().to_string());
        durable::create_folder(&path).map(|()| path)
    }
}
