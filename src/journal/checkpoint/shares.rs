//! The logs of a partitioned job: one for the whole job, and one for each share.
//!
//! A share begins as a copy of the whole job, and commits the batches of some of its lanes. These commits are added to
//! the journal of the whole job at the end, which then goes through its last stages as any other job does.

use std::sync::Arc;
use std::time::Duration;

use super::local::{
    append_reject_lines, check_subfolder_path, read_history_changes, write_unsynced_file,
};
use super::log::Log;
use super::packs::Packs;
use super::record::{Change, Folder, Folders};
use super::{Checkpoint, id_of_folder};
use crate::error::{Error, Kind, Result};
use crate::job::{Job, Step};
use crate::journal::folder::identity_file_name;
use crate::journal::{Entry, Holder, JobFolder, State, Store};

/// A snapshot of a whole partitioned job, from which each of its shares starts.
#[derive(Clone)]
pub(crate) struct JobSnapshot(Folders);

/// The last record in the log of a share, read from the checkpoint without making a local copy of its folder.
pub(crate) struct ShareRecord<'a> {
    checkpoint: &'a Checkpoint,
    log: Arc<Log>,
    folder: Folder,
    packs: Packs,
    pub state: State,
}

impl Checkpoint {
    /// Takes the snapshot from which the shares of the fetched job start. The shares do not unpack the files whose
    /// paths begin with one of the `skipped` prefixes.
    pub fn snapshot_job_for_shares(&self, skipped: &[String]) -> JobSnapshot {
        let logs = self.loaded_logs();
        let mut folders: Folders = logs
            .iter()
            .flat_map(|log| log.folders_in_last_record())
            .collect();
        for history in folders.values_mut().flat_map(|it| &mut it.history) {
            history.last.changes.push(Change::Branched);
            history.skipped = skipped.to_vec();
        }
        JobSnapshot(folders)
    }

    /// Starts a share in the log `name`, which this process must hold: copies the job from the snapshot, lets `prepare`
    /// change its local folder, and records the result.
    pub fn start_share(
        &self,
        name: &str,
        JobSnapshot(folders): &JobSnapshot,
        prepare: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let log = self.get_or_create_log(name);
        log.replace_folders_and_upload(folders.clone(), prepare)?;
        self.update_folder_map(&log);
        log.unpack_files_and_journals()
    }

    /// Reads the last record in the log of a share; `None` if the share has not begun.
    pub fn read_share_record(&self, name: &str) -> Result<Option<ShareRecord<'_>>> {
        let log = Arc::new(Log::new(name, &self.common));
        log.read_last_record()?;
        let Some((id, folder)) = log.folders_in_last_record().pop_first() else {
            return Ok(None);
        };
        let shelf = &self.common.shelf;
        let packs = shelf.read_packs(name, &folder)?;
        let file = packs.file(&folder, "state.json");
        let (id, file) = id_of_folder(&id)
            .zip(file)
            .ok_or_else(|| incomplete_share_error(name, "state"))?;
        Ok(Some(ShareRecord {
            state: State::parse(&shelf.read_inline_or_blob(name, file)?, &id)?,
            checkpoint: self,
            log,
            folder,
            packs,
        }))
    }
}

impl ShareRecord<'_> {
    /// Returns the process that works on the share, if the share's last record is recent. That depends on the clocks of
    /// both machines.
    pub fn active_holder(&self) -> Option<Holder> {
        self.log.recently_active_holder()
    }

    /// Returns the process that has written the share's last record, if that record is at most `age` old.
    pub fn last_writer_if_recent(&self, age: Duration) -> Option<Holder> {
        let head = self.log.last_record_head();
        if head.age() > age {
            return None;
        }
        head.writer.map(|it| it.holder)
    }

    /// Reads what the share has recorded to identify a collection, like [`JobFolder::identity`].
    pub fn read_collection_identity(&self, collection: Option<&str>) -> Result<Option<String>> {
        let file = self
            .packs
            .file(&self.folder, &identity_file_name(collection));
        let shelf = &self.checkpoint.common.shelf;
        let bytes = file
            .map(|it| shelf.read_inline_or_blob(&self.log.name, it))
            .transpose()?;
        Ok(bytes.map(|bytes| String::from_utf8_lossy(&bytes).into_owned()))
    }

    /// Adds the batches of the share to the journal of the whole job in one commit, with their rejects and their files,
    /// and returns the job's new state. Fails if the batches do not continue the job's lanes exactly.
    pub fn merge_into_whole_job(
        &self,
        folder: &JobFolder,
        store: &mut dyn Store,
        mut job: Job,
    ) -> Result<Job> {
        let shelf = &self.checkpoint.common.shelf;
        let name = &self.log.name;
        let history = self.folder.history.as_ref();
        let history = history.ok_or_else(|| incomplete_share_error(name, "batches"))?;
        let mut rejects = folder.rejects()?;
        let mut entries = Vec::new();
        rejects.truncate(job.rejects_length)?;
        for change in read_history_changes(shelf, name, history, true)? {
            match change {
                Change::Rejects(lines) => drop(append_reject_lines(&mut rejects, &lines)?),
                Change::File(file, content) => {
                    let path = folder.path().join(check_subfolder_path(&file)?);
                    write_unsynced_file(&path, &shelf.read_inline_or_blob(name, &content)?)?;
                }
                Change::Step(Step::Committed(lane, mut receipt, cursor)) => {
                    receipt.rejects_length = rejects.length();
                    entries.push(Entry::from(Step::Committed(lane, receipt, cursor)));
                }
                Change::Step(step @ Step::Drained(_)) => entries.push(step.into()),
                Change::Step(_) | Change::Branched => {}
            }
        }
        for entry in &entries {
            let next = job.next(entry.step.clone());
            job = next.map_err(|cause| {
                incomplete_share_error(name, "place in the job").with_cause(cause)
            })?;
        }
        store.append(&entries).map(|()| job)
    }
}

fn incomplete_share_error(log: &str, what: &str) -> Error {
    let message = format!("`{log}` in the checkpoint has no {what}");
    Error::new(Kind::JournalDamaged, message)
}
