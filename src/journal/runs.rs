//! The folder `runs/<id>/` of a command that starts one job for each of several collections.
//!
//! This module knows neither the files in the folder nor the jobs that belong to a run.

use std::path::PathBuf;

use serde::de::DeserializeOwned;

use super::lock::{self, Lock};
use super::state_dir::list_ids;
use super::{Hooks, StateDir, durable};
use crate::error::{Error, Kind, Result};
use crate::job::JobId;

/// The folder of a run that this process has locked. Dropping it releases the lock.
#[derive(Debug)]
pub(crate) struct RunFolder {
    pub id: JobId,
    path: PathBuf,
    hooks: Hooks,
    lock: Lock,
}

impl RunFolder {
    /// Replaces the named file in the run's folder. It is durable on return.
    pub fn save(&self, name: &str, bytes: &[u8]) -> Result<()> {
        let path = self.path.join(name);
        durable::write(&path, bytes)?;
        self.hooks
            .notify_checkpoint(|it| it.record_file_change(&self.path, &path))
    }

    /// Deletes the folder and its content.
    pub fn remove(self) -> Result<()> {
        self.hooks
            .notify_checkpoint(|it| it.remove_folder_from_log(&self.path))?;
        self.lock
            .delete_folder(&self.path, &format!("run {}", self.id))
    }
}

impl StateDir {
    /// The path of a run's folder, whether it exists or not.
    pub(crate) fn run_folder_path(&self, id: &JobId) -> PathBuf {
        self.path().join("runs").join(id.as_str())
    }

    /// The ids of all runs, in no order.
    pub(crate) fn run_ids(&self) -> Result<Vec<JobId>> {
        list_ids(&self.path().join("runs"))
    }

    /// Reads a file of a run without taking its lock; `None` if there is none.
    pub(crate) fn read_run_file(&self, id: &JobId, name: &str) -> Result<Option<Vec<u8>>> {
        durable::read(&self.run_folder_path(id).join(name))
    }

    /// Parses the `bytes` of the named JSON file of a run. The error says that the file is damaged, and what to do.
    pub(crate) fn parse_run_file<T: DeserializeOwned>(
        &self,
        id: &JobId,
        name: &str,
        bytes: &[u8],
    ) -> Result<T> {
        serde_json::from_slice(bytes).map_err(|cause| {
            let path = self.run_folder_path(id).join(name);
            Error::new(
                Kind::JournalDamaged,
                format!("`{}` is damaged", path.display()),
            )
            .with_cause(cause)
            .with_hint("run the first command again with --resume")
        })
    }

    /// True if a process is working on the run.
    pub(crate) fn is_run_locked(&self, id: &JobId) -> Result<bool> {
        let folder = self.run_folder_path(id);
        let (is_held, _) = lock::read_lock_status(&folder.join("lock"))?;
        Ok(is_held || self.holder_at_checkpoint(&folder).is_some())
    }

    /// Creates and locks the empty folder of a new run, with an id that no job has. `key` is equal for runs of the same
    /// command, and chooses their log at a checkpoint.
    pub(crate) fn create_run(&self, key: &str) -> Result<RunFolder> {
        let id = self.unused_id();
        durable::create_folder(&self.run_folder_path(&id))?;
        self.hooks.notify_checkpoint(|it| it.add_run(key, &id))?;
        self.open_run(&id)
    }

    /// Locks an existing run.
    pub(crate) fn open_run(&self, id: &JobId) -> Result<RunFolder> {
        let path = self.run_folder_path(id);
        Ok(RunFolder {
            lock: Lock::take(&path.join("lock"), &format!("run {id}"))?,
            id: id.clone(),
            hooks: self.hooks.clone(),
            path,
        })
    }
}
