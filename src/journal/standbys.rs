//! The lasting records of `col copy --sync`, with a folder `standbys/<collection>.<job>/` for each standby.
//!
//! A folder counts once it has its `record.json`. `commands` knows what the files mean.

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
    /// The folder for the standby that a job creates.
    pub(crate) fn new_standby(&self, collection: &CollectionName, job: &JobId) -> StandbyFolder {
        self.standby(format!("{collection}.{job}"))
    }

    /// The folder for a standby that no job creates.
    pub(crate) fn adopted_standby(&self, collection: &CollectionName) -> StandbyFolder {
        self.new_standby(collection, &self.free_id())
    }

    /// The folders of the standbys with this name, at any server.
    pub(crate) fn standbys(&self, collection: &CollectionName) -> Result<Vec<StandbyFolder>> {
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
            folders.extend(name.map(|name| self.standby(name)));
        }
        Ok(folders)
    }

    fn standby(&self, name: String) -> StandbyFolder {
        let path = self.path().join("standbys").join(&name);
        StandbyFolder { name, path }
    }
}

impl JobFolder {
    /// Makes the names of new files beside this one durable. A first sync has files in its job until the record exists.
    pub(crate) fn sync_names(file: &Path) -> Result<()> {
        durable::sync_parent(file)
    }
}

impl StandbyFolder {
    /// The name of the standby.
    pub fn collection(&self) -> &str {
        self.name.rsplit_once('.').map_or("", |(name, _)| name)
    }

    /// Keeps other runs away until the claim is dropped.
    pub fn claim(&self, state: &StateDir) -> Result<Claim> {
        state.claim(&self.name, &format!("the standby `{}`", self.name))
    }

    /// The path of one of its files.
    pub fn file(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// The text of the record, if there is one.
    pub fn read(&self) -> Result<Option<Vec<u8>>> {
        durable::read(&self.file(RECORD))
    }

    /// Replaces the record; durable on return.
    pub fn save(&self, text: &[u8]) -> Result<()> {
        durable::write(&self.file(RECORD), text)
    }

    /// Replaces a file by another one; durable on return.
    pub fn rename(&self, from: &str, to: &str) -> Result<()> {
        durable::rename(&self.file(from), &self.file(to))
    }

    /// Creates the folder without any files.
    pub fn create(&self) -> Result<()> {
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
