//! The folders `standbys/<collection>.<job>/`, in which `col copy --sync` keeps the record of each standby beyond the
//! end of its jobs.
//!
//! A folder counts only once it has its `record.json`. `commands/copy/sync/record.rs` defines the files.

use std::fs;
use std::path::{Path, PathBuf};

use super::{Claim, JobFolder, StateDir, durable};
use crate::error::{IoContext, Result};
use crate::job::JobId;
use crate::model::CollectionName;

const RECORD: &str = "record.json";

/// The folder of one standby. It may not exist yet.
#[derive(Clone, Debug)]
pub(crate) struct StandbyFolder {
    name: String,
    path: PathBuf,
}

impl StateDir {
    /// Returns the folder for the record of a standby that `job` creates. The folder is not created yet.
    pub(crate) fn folder_for_new_standby(
        &self,
        collection: &CollectionName,
        job: &JobId,
    ) -> StandbyFolder {
        self.standby_folder(format!("{collection}.{job}"))
    }

    /// Returns a new folder for an existing collection that `--adopt` turns into a standby.
    pub(crate) fn folder_for_adopted_standby(&self, collection: &CollectionName) -> StandbyFolder {
        self.folder_for_new_standby(collection, &self.unused_id())
    }

    /// The folders of the standbys with this name, at any server.
    pub(crate) fn standby_folders_of_collection(
        &self,
        collection: &CollectionName,
    ) -> Result<Vec<StandbyFolder>> {
        let mut all = self.all_standbys()?;
        all.retain(|it| it.collection() == collection.as_str());
        Ok(all)
    }

    pub(crate) fn all_standbys(&self) -> Result<Vec<StandbyFolder>> {
        let path = self.path().join("standbys");
        let listing = || format!("cannot list `{}`", path.display());
        let entries = match fs::read_dir(&path) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.doing(listing)?,
        };
        let mut folders = Vec::new();
        for entry in entries {
            let name = entry.doing(listing)?.file_name().into_string().ok();
            let name = name.filter(|name| !name.starts_with('.'));
            folders.extend(name.map(|name| self.standby_folder(name)));
        }
        Ok(folders)
    }

    fn standby_folder(&self, name: String) -> StandbyFolder {
        let path = self.path().join("standbys").join(&name);
        StandbyFolder { name, path }
    }
}

impl JobFolder {
    /// Syncs the folder that contains `file`, so that the names of new files in it survive a crash.
    pub(crate) fn sync_parent_folder(file: &Path) -> Result<()> {
        durable::sync_parent(file)
    }
}

impl StandbyFolder {
    /// The name of the standby's collection.
    pub fn collection(&self) -> &str {
        self.name.rsplit_once('.').map_or("", |(name, _)| name)
    }

    /// Keeps other processes from using this standby's record until the returned claim is dropped.
    pub fn lock_record(&self, state: &StateDir) -> Result<Claim> {
        state.claim(&self.name, &format!("the standby `{}`", self.name))
    }

    /// The path of the named file in the standby's folder.
    pub fn file_path(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Reads the standby's `record.json`; `None` if there is none.
    pub fn read_record(&self) -> Result<Option<Vec<u8>>> {
        durable::read(&self.file_path(RECORD))
    }

    /// Replaces the standby's `record.json`. It is durable on return.
    pub fn save_record(&self, text: &[u8]) -> Result<()> {
        durable::write(&self.file_path(RECORD), text)
    }

    /// Renames a file in the standby's folder, and replaces any file with the new name. It is durable on return.
    pub fn rename_file(&self, from: &str, to: &str) -> Result<()> {
        durable::rename(&self.file_path(from), &self.file_path(to))
    }

    /// Creates the standby's folder, and deletes any files that it had before.
    pub fn create_empty(&self) -> Result<()> {
        self.remove()?;
        durable::create_folder(&self.path)
    }

    /// Deletes the folder, if it exists.
    pub fn remove(&self) -> Result<()> {
        if !self.path.exists() {
            return Ok(());
        }
        durable::delete_folder(&self.path)
    }
}
