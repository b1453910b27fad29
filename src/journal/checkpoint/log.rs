//! One log of a checkpoint: the numbered records of the jobs that have the same verb, source and target.
//!
//! A process writes record n + 1 only if it knows record n, and each number is created once. So whoever takes the next
//! number owns the jobs. The previous owner notices that at its next record or at the next check of its lease.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

use jiff::Timestamp;

use super::local::{LocalFolder, Needed};
use super::record::{Folder, Folders, Head, History, Writer};
use super::shelf::{self, CheckpointStore};
use crate::error::{Error, Kind, Result};
use crate::job::Step;
use crate::journal::{Entry, Holder};
use crate::printed;
use crate::sync::Mutex;

/// How long a process may write to a server after it has last seen that it still owns the log.
const LEASE: Duration = Duration::from_secs(5);

/// The time without a new record after which the process that holds a log is presumed dead.
const SILENCE: Duration = Duration::from_secs(30);

/// By how much the clocks of two machines may differ.
const CLOCK_ERROR: Duration = Duration::from_mins(10);

/// The maximum number of tries to read or take over a log while another process keeps adding records to that log.
const TRIES: u32 = 100;

/// The state that all logs of a checkpoint share within one process.
pub(super) struct SharedLogState {
    pub shelf: CheckpointStore,
    /// The path of the scratch state directory, which has the local copies of the checkpoint's jobs and runs.
    pub root: PathBuf,
    pub writer: Writer,
    pub write_timeout: Mutex<Duration>,
    /// The name of the process that has taken a log over from this one. Once it is set, this process writes to no log
    /// any more.
    pub successor: OnceLock<String>,
    /// The error with which the write of a checkpoint record has run out of retries or was interrupted. Once this field
    /// is set, no further record is tried.
    pub outage: OnceLock<(Kind, String)>,
}

impl SharedLogState {
    pub fn check_no_takeover_known(&self) -> Result<()> {
        if let Some((kind, message)) = self.outage.get() {
            return Err(Error::new(*kind, message.clone()));
        }
        let Some(successor) = self.successor.get() else {
            return Ok(());
        };
        let message = format!("{successor} has taken the job over");
        Err(Error::new(Kind::Locked, message)
            .with_kept("this process has stopped; the other one continues from the checkpoint")
            .with_hint(format!(
                "run `{}` to see how far it has come",
                printed::jobs_ls()
            )))
    }

    fn record_takeover_and_fail(&self, by: Option<Writer>) -> Result<()> {
        let name = || by.map_or("another process".to_owned(), |it| it.holder.to_string());
        self.successor.get_or_init(name);
        self.check_no_takeover_known()
    }
}

pub(super) struct Log {
    pub name: String,
    common: Arc<SharedLogState>,
    known: Mutex<CachedRecord>,
    /// The number of this process's last record in the log, and the time at which it last saw that no other record
    /// follows. `None` unless this process holds the log.
    lease: Mutex<Option<(u64, Instant)>>,
    /// True once the store has refused to delete an old record of the log. No further deletion is tried.
    keeps_all: AtomicBool,
}

/// The last record of a log that this process has read or written, with the changes that go into the next record.
struct CachedRecord {
    head: Head,
    folders: Folders,
    /// When this process first saw the cached record of the log.
    since: Instant,
    local: BTreeMap<String, LocalFolder>,
    /// True if the local folders match the cached record; false while they are those of an earlier record.
    is_unpacked: bool,
    /// The numbers of the old records that may be deleted.
    obsolete: Vec<u64>,
}

impl Log {
    /// Creates the handle of a log without reading any of its records.
    pub fn new(name: &str, common: &Arc<SharedLogState>) -> Self {
        Log {
            name: name.to_owned(),
            common: common.clone(),
            known: Mutex::new(CachedRecord {
                head: Head::default(),
                folders: Folders::new(),
                since: Instant::now(),
                local: BTreeMap::new(),
                is_unpacked: true,
                obsolete: Vec::new(),
            }),
            lease: Mutex::default(),
            keeps_all: AtomicBool::new(false),
        }
    }

    fn lock_cached_record(&self) -> MutexGuard<'_, CachedRecord> {
        self.known.lock()
    }

    pub fn is_held_by_us(&self) -> bool {
        self.lease.lock().is_some()
    }

    pub fn last_record_head(&self) -> Head {
        self.lock_cached_record().head.clone()
    }

    /// Returns a copy of the job and run folders in the cached record of the log.
    pub fn folders_in_last_record(&self) -> Folders {
        self.lock_cached_record().folders.clone()
    }

    /// True if the job in the folder `name` is recorded as finished, with nothing to undo.
    pub fn has_finished_folder(&self, name: &str) -> bool {
        let known = self.lock_cached_record();
        known
            .folders
            .get(name)
            .is_some_and(Folder::is_finished_without_obligations)
    }

    pub fn recorded_folder_paths(&self) -> Vec<String> {
        self.lock_cached_record().folders.keys().cloned().collect()
    }

    /// Reads the last record of the log into memory, and leaves the local folders as they are.
    pub fn read_last_record(&self) -> Result<()> {
        let shelf = &self.common.shelf;
        let mut known = self.lock_cached_record();
        for _ in 0..TRIES {
            let numbers = shelf.list_record_numbers(&self.name)?;
            let record = match numbers.last().copied().unwrap_or(0) {
                last if last == known.head.number => return Ok(()),
                0 => Some(Default::default()),
                last => shelf.read_record(&self.name, last)?,
            };
            if let Some(record) = record {
                (known.head, known.folders) = record;
                known.since = Instant::now();
                known.is_unpacked = false;
                return Ok(());
            }
        }
        Err(self.busy_log_error())
    }

    fn busy_log_error(&self) -> Error {
        let path = self.common.shelf.storage().path(&self.name);
        let message = format!("another process keeps writing `{}`", path.display());
        Error::new(Kind::Locked, message).with_hint("wait until that process ends, or stop it")
    }

    /// Reads the last record of the log, and creates the local folders with their top-level files. Their journals are
    /// not rebuilt yet.
    pub fn fetch_and_unpack_files(&self) -> Result<()> {
        self.read_last_record()?;
        let unpacked = self.unpack_files(&mut self.lock_cached_record());
        unpacked.or_else(|_| {
            // Try once more, because a process that has just released the log deletes the blobs of its earlier records.
            self.read_last_record()?;
            self.unpack_files(&mut self.lock_cached_record())
        })
    }

    fn unpack_files(&self, known: &mut CachedRecord) -> Result<()> {
        if known.is_unpacked {
            return Ok(());
        }
        known.local.values_mut().try_for_each(LocalFolder::remove)?;
        known.local.clear();
        for (name, folder) in &known.folders {
            let mut local = LocalFolder::new(&self.common.root, name)?;
            let unpacked = local.unpack_files(&self.common.shelf, &self.name, folder);
            unpacked.or_else(|error| local.remove().and(Err(error)))?;
            known.local.insert(name.clone(), local);
        }
        known.is_unpacked = true;
        Ok(())
    }

    /// Completes the local folders of the log's jobs with their journals, rejects and subfolders.
    pub fn unpack_files_and_journals(&self) -> Result<()> {
        let known = &mut *self.lock_cached_record();
        self.unpack_files(known)?;
        for (local, folder) in known.local.values_mut().zip(known.folders.values()) {
            local.unpack_history(&self.common.shelf, &self.name, folder)?;
        }
        Ok(())
    }

    /// Deletes the local copies of the log's folders. The checkpoint is not changed.
    pub fn delete_local_folders(&self) -> Result<()> {
        let mut known = self.lock_cached_record();
        known.local.values_mut().try_for_each(LocalFolder::remove)
    }

    /// Replaces the folders of a log that this process holds. It unpacks the new `folders`, lets `prepare` change the
    /// local copies, and records the result.
    pub fn replace_folders_and_upload(
        &self,
        folders: Folders,
        prepare: impl FnOnce() -> Result<()>,
    ) -> Result<()> {
        let mut known = self.lock_cached_record();
        known.folders = folders;
        known.is_unpacked = false;
        let prepared = self.unpack_files(&mut known).and_then(|()| prepare());
        if prepared.is_err() {
            known.folders.clear();
            known.local.clear();
        }
        // Record the files again, because the log that the folders come from may delete its blobs.
        let CachedRecord { local, folders, .. } = &mut *known;
        for (local, folder) in local.values_mut().zip(folders.values_mut()) {
            local.forget_recorded_files(folder);
        }
        prepared.and_then(|()| self.upload_changes_locked(&mut known, true))
    }

    /// Returns the other process that holds the log, if its last record is at most [`SILENCE`] old. That age depends on
    /// the clocks of both machines.
    pub fn recently_active_holder(&self) -> Option<Holder> {
        let head = self.last_record_head();
        let rival = head.other_process_holding_log(&self.common.writer)?;
        (head.age() <= SILENCE).then(|| rival.holder.clone())
    }

    /// Returns the other process that holds the log, unless that process is presumed dead. It is presumed dead after
    /// [`SILENCE`] without a record by this process's own clock, or if its last record is older than [`CLOCK_ERROR`].
    pub fn other_live_holder(&self) -> Option<Holder> {
        let known = self.lock_cached_record();
        let is_silent = known.since.elapsed() > SILENCE || known.head.age() > CLOCK_ERROR;
        let rival = known.head.other_process_holding_log(&self.common.writer)?;
        (!is_silent).then(|| rival.holder.clone())
    }

    /// Makes this process the owner of the log, even if another process holds it.
    pub fn take_over(&self) -> Result<()> {
        for _ in 0..TRIES {
            self.read_last_record()?;
            if self.try_take_over()? {
                return Ok(());
            }
        }
        Err(self.busy_log_error())
    }

    /// Tries to make this process the owner of the log. Returns false if another process has added a record since the
    /// last read.
    pub fn try_take_over(&self) -> Result<bool> {
        self.common.shelf.check_conditional_writes_work()?;
        // Unpack first, to find damage before anything is changed. That is skipped while the holder is alive, because
        // it would always add its next record meanwhile.
        if self.recently_active_holder().is_none() {
            self.unpack_files_and_journals()?;
        }
        if !self.try_create_next_record(&mut self.lock_cached_record(), true)? {
            return Ok(false);
        }
        self.unpack_files_and_journals().map(|()| true)
    }

    /// Returns how long the previous owner of the log may still write to a server; `None` if no such process can be
    /// writing.
    pub fn previous_owner_grace_period(&self) -> Option<Duration> {
        let head = self.last_record_head();
        head.is_contested
            .then(|| LEASE.saturating_add(head.write_timeout))
    }

    /// Notes for the next record that no previous owner of the log can write to a server any more.
    pub fn mark_previous_owner_stopped(&self) {
        self.lock_cached_record().head.is_contested = false;
    }

    /// Creates the next record of the log. Returns false if another process has created it first.
    fn try_create_next_record(&self, known: &mut CachedRecord, is_held: bool) -> Result<bool> {
        let shelf = &self.common.shelf;
        let own = &self.common.writer;
        self.common.check_no_takeover_known()?;
        let began = Instant::now();

        let last = &known.head;
        let has_rival = last.other_process_holding_log(own).is_some();
        let is_recent = last.age() < last.write_timeout.saturating_add(LEASE + CLOCK_ERROR);
        let is_contested = (has_rival || last.is_contested) && is_recent;

        let mut head = Head {
            log: self.name.clone(),
            number: last.number + 1,
            writer: Some(own.clone()),
            is_held,
            is_contested,
            written: Timestamp::now().as_second(),
            write_timeout: *self.common.write_timeout.lock(),
            fences: last.fences.clone(),
        };
        if is_contested {
            head.write_timeout = head.write_timeout.max(last.write_timeout);
        }
        // The record of a takeover is never deleted, so that the previous owner notices it.
        head.fences.extend(has_rival.then_some(head.number));

        while !shelf.try_create_record(&head, &known.folders)? {
            // The number may be taken by an earlier try of this process whose reply was lost.
            let there = shelf.read_record(&self.name, head.number)?;
            if there.is_none_or(|(there, _)| there.writer.as_ref() != Some(own)) {
                return Ok(false);
            }
            head.number += 1;
        }

        if self.is_held_by_us() {
            known.obsolete.extend(known.head.number..head.number);
        } else {
            // The number may have been free because a faster process has deleted its old records.
            let numbers = shelf.list_record_numbers(&self.name)?;
            if numbers.iter().any(|number| *number > head.number) {
                return Ok(false);
            }
            known.obsolete = numbers;
        }
        let is_obsolete = |number: &u64| *number < head.number && !head.fences.contains(number);
        known.obsolete.retain(is_obsolete);

        *self.lease.lock() = is_held.then_some((head.number, began));
        known.head = head;
        Ok(true)
    }

    /// Writes a record with the current content of the local folders to the log at the checkpoint. The record is
    /// durable on return.
    pub fn upload_local_changes(&self) -> Result<()> {
        self.upload_changes_locked(&mut self.lock_cached_record(), self.is_held_by_us())
    }

    /// Writes a record that has the current content of the local `file`. The record is durable on return.
    pub fn upload_changed_file(&self, file: &Path) -> Result<()> {
        let known = &mut self.lock_cached_record();
        self.upload_needed_changes(known, self.is_held_by_us(), Needed::File(file))
    }

    fn upload_changes_locked(&self, known: &mut CachedRecord, is_held: bool) -> Result<()> {
        self.upload_needed_changes(known, is_held, Needed::Everything)
    }

    fn upload_needed_changes(
        &self,
        known: &mut CachedRecord,
        is_held: bool,
        needed: Needed<'_>,
    ) -> Result<()> {
        let shelf = &self.common.shelf;
        self.common.check_no_takeover_known()?;
        let mut folders = known.local.values_mut().zip(known.folders.values_mut());
        let files = folders
            .try_for_each(|(local, it)| local.record_changed_files(shelf, &self.name, it, needed));
        let written = files.and_then(|()| self.try_create_next_record(known, is_held));
        if let Err(error) = &written
            && error.is_inconclusive()
        {
            let outage = || (error.kind(), error.to_string());
            self.common.outage.get_or_init(outage);
        }
        if written? {
            return Ok(());
        }
        let taken = shelf.read_record_head(&self.name, known.head.number + 1);
        self.common
            .record_takeover_and_fail(taken.ok().flatten().and_then(|it| it.writer))
    }

    /// Adds the new local folder `name` to the log, removes the `finished` ones from it, and writes a record.
    pub fn add_folder(
        &self,
        name: &str,
        history: Option<History>,
        finished: &[String],
    ) -> Result<()> {
        let mut known = self.lock_cached_record();
        for name in finished {
            known.folders.remove(name);
            known.local.remove(name);
        }
        let local = LocalFolder::new(&self.common.root, name)?;
        known.folders.insert(
            name.into(),
            Folder {
                history,
                ..Folder::default()
            },
        );
        known.local.insert(name.into(), local);
        self.upload_changes_locked(&mut known, self.is_held_by_us())
    }

    /// Removes a job's or a run's folder from the log, and writes a record.
    pub fn remove_folder(&self, name: &str) -> Result<()> {
        let mut known = self.lock_cached_record();
        known.folders.remove(name);
        known.local.remove(name);
        self.upload_changes_locked(&mut known, self.is_held_by_us())
    }

    /// Removes from the log the history of the job in the folder `name`, whose journal is being deleted, and writes a
    /// record.
    pub fn remove_history(&self, name: &str) -> Result<()> {
        let mut known = self.lock_cached_record();
        if let Some(folder) = known.folders.get_mut(name) {
            folder.history = None;
        }
        self.upload_changes_locked(&mut known, self.is_held_by_us())
    }

    /// Adds journal entries to the history of the job in the folder `name`, and writes a record. Receipts, splits and
    /// finished lanes wait for the next record, because their work is safe to repeat.
    pub fn append_journal_entries(&self, name: &str, entries: &[Entry]) -> Result<()> {
        let known = &mut *self.lock_cached_record();
        let history = known
            .folders
            .get_mut(name)
            .and_then(|it| it.history.as_mut());
        if let Some((local, history)) = known.local.get(name).zip(history) {
            local.add_steps_to_history(history, entries)?;
        }
        let may_wait = |entry: &Entry| {
            matches!(
                entry.step,
                Step::Committed(..) | Step::Split { .. } | Step::Drained(_)
            )
        };
        if entries.iter().all(may_wait) {
            return self.common.check_no_takeover_known();
        }
        let is_of_batch = |it: &Entry| may_wait(it) || matches!(it.step, Step::Intended(..));
        let needed = if entries.iter().all(is_of_batch) {
            Needed::Batches
        } else {
            Needed::Everything
        };
        self.upload_needed_changes(known, self.is_held_by_us(), needed)
    }

    /// Fails if another process has taken the log over. It asks the store only if the lease has run out, or if `always`
    /// is set.
    pub fn check_lease(&self, always: bool) -> Result<()> {
        self.common.check_no_takeover_known()?;
        let lease = *self.lease.lock();
        let Some((number, _)) = lease.filter(|(_, at)| always || at.elapsed() >= LEASE) else {
            return Ok(());
        };
        let began = Instant::now();
        if let Some(next) = self.common.shelf.read_record_head(&self.name, number + 1)?
            && next.writer.as_ref() != Some(&self.common.writer)
        {
            return self.common.record_takeover_and_fail(next.writer);
        }
        if let Some((leased, at)) = self.lease.lock().as_mut()
            && *leased == number
        {
            *at = began;
        }
        Ok(())
    }

    /// Deletes the log's old records. After the store has refused one deletion, no other is tried.
    pub fn delete_old_records(&self) {
        let obsolete = std::mem::take(&mut self.lock_cached_record().obsolete);
        let remove = |number| self.common.shelf.delete_record(&self.name, number);
        if !self.keeps_all.load(Ordering::Relaxed) {
            let is_refused = obsolete.into_iter().try_for_each(remove).is_err();
            self.keeps_all.store(is_refused, Ordering::Relaxed);
        }
    }

    /// Gives the log up: writes a last record, after which any process may take it at once, and deletes the blobs that
    /// this record does not need.
    pub fn release(&self) -> Result<()> {
        let shelf = &self.common.shelf;
        let data = shelf::blob_folder(&self.name);
        // List the blobs before the release, because a blob that appears later may belong to the next owner.
        let listed = self
            .common
            .check_no_takeover_known()
            .and_then(|()| shelf.list_names(&data));
        let mut known = self.lock_cached_record();
        let pushed = listed.and_then(|blobs| {
            self.upload_changes_locked(&mut known, false)
                .map(|()| blobs)
        });
        *self.lease.lock() = None;
        let mut blobs = pushed?;
        for (local, folder) in known.local.values().zip(known.folders.values()) {
            let keys = local.file_blob_keys(folder);
            let files = BTreeSet::from_iter(keys.filter_map(|it| it.rsplit('/').next()));
            let history = folder
                .history
                .as_ref()
                .map(|_| local.history_blob_name_prefix());
            let is_history = |name: &str| history.as_ref().is_some_and(|it| name.starts_with(it));
            blobs.retain(|name| !files.contains(name.as_str()) && !is_history(name));
        }
        drop(known);
        self.delete_old_records();
        let remove = |name: &String| shelf.delete_unless_append_only(&format!("{data}/{name}"));
        blobs.iter().try_for_each(remove)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::journal::Checkpoint;

    #[test]
    fn a_log_is_taken_from_a_process_with_the_longest_time_out() {
        let temp = tempfile::tempdir().unwrap();
        let checkpoint = Checkpoint::open(temp.path(), temp.path(), temp.path()).unwrap();
        let head = Head {
            log: "jobs/a".to_owned(),
            number: 1,
            is_contested: true,
            write_timeout: Duration::MAX,
            ..Head::default()
        };
        checkpoint
            .common
            .shelf
            .try_create_record(&head, &Folders::new())
            .unwrap();
        let log = checkpoint.get_or_create_log(&head.log);
        log.take_over().unwrap();
        assert_eq!(log.previous_owner_grace_period(), Some(Duration::MAX));
    }
}
