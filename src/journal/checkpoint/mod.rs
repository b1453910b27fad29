//! `--checkpoint`: keeps jobs at a destination that outlives the machine.
//!
//! The checkpoint is the only record of its jobs. A process makes their folders in a scratch state directory, works on them
//! as on any others, and writes a record whenever a file or the journal has changed. Only finished batches wait, for a few
//! seconds at most. An intent, an obligation and a definition are therefore at the destination before their effect, and
//! every record is a state that a crash could have left on a disk. So a job needs no other way to resume.
//!
//! To *claim* something is to become the only process that works on it, which is called its *holder*, as with a lock. A
//! process owns a log for a limited time, its *lease*, and *holds* the log by writing records. In a *takeover*, another
//! process becomes the owner. *Scratch* is said of any temporary folder, file or collection.

mod cipher;
mod fenced;
#[cfg(test)]
mod fuzz_tests;
mod hold;
mod local;
mod log;
mod packs;
mod record;
mod scratch;
mod shares;
mod shelf;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use super::folder::{read_obligations, read_state};
use super::{Entry, Holder, Process, Store};
use crate::error::{Error, Kind, Result};
use crate::job::JobId;
use crate::retry::Policy;
use crate::storage::{self, Storage};
use crate::sync::Mutex;
pub(crate) use cipher::{Cipher, KeyName, Keys};
use fenced::FencedStorage;
pub(crate) use hold::LogOwnership;
use hold::OnFenced;
use log::{Log, SharedLogState};
use record::{History, Writer};
use scratch::Scratch;
pub(crate) use shares::{JobSnapshot, ShareRecord};
use shelf::{CheckpointStore, JOBS};

/// The place that `--checkpoint` names, with the logs and the local copies of jobs that this process has read from it.
pub(crate) struct Checkpoint {
    common: Arc<SharedLogState>,
    scratch: Scratch,
    /// The path of the user's own state directory, as opposed to the scratch one.
    home: PathBuf,
    logs: Mutex<BTreeMap<String, Arc<Log>>>,
    /// The logs that this process has taken. It may have released some of them since.
    taken: Mutex<Vec<Arc<Log>>>,
    /// The log that stores each local folder, by the folder's path.
    homes: Mutex<BTreeMap<PathBuf, Arc<Log>>>,
    /// The name of the log of each unfinished job, by the job's key. It can differ from the key, because earlier
    /// releases left the label of the cluster out of a log's name.
    unfinished: Mutex<BTreeMap<String, String>>,
    /// The name of the one log that this process is restricted to, if any. Every new job then goes into that log.
    focus: Mutex<Option<String>>,
    /// For the folder of each partitioned job, a process that works on one of its shares.
    sharers: Mutex<BTreeMap<PathBuf, Holder>>,
    on_fenced: Mutex<Option<OnFenced>>,
    /// True if new jobs and runs may be stored only in encrypted logs.
    needs_encryption: AtomicBool,
}

impl Checkpoint {
    /// Opens the checkpoint at `place`, and creates a scratch state directory in `scratch`. `home` is the user's own
    /// state directory. It sends no request.
    pub fn open(place: &Path, home: &Path, scratch: &Path) -> Result<Arc<Self>> {
        let shelf = CheckpointStore::open(place)?;
        let scratch = Scratch::create(scratch)?;
        let common = SharedLogState {
            shelf,
            root: scratch.path.clone(),
            writer: Writer {
                nonce: uuid::Uuid::new_v4().as_u128(),
                holder: Holder::this(),
                process: Process::current(),
            },
            write_timeout: Mutex::default(),
            successor: OnceLock::new(),
            outage: OnceLock::new(),
        };
        Ok(Arc::new(Checkpoint {
            common: Arc::new(common),
            scratch,
            home: home.to_owned(),
            logs: Mutex::default(),
            taken: Mutex::default(),
            homes: Mutex::default(),
            unfinished: Mutex::default(),
            focus: Mutex::default(),
            sharers: Mutex::default(),
            on_fenced: Mutex::default(),
            needs_encryption: AtomicBool::new(false),
        }))
    }

    /// The path or URL of the checkpoint.
    pub fn path_or_url(&self) -> &Path {
        &self.common.shelf.place
    }

    /// The path of the scratch state directory, which has the local copies of the checkpoint's jobs.
    pub fn scratch_dir_path(&self) -> &Path {
        &self.scratch.path
    }

    pub(super) fn user_state_dir(&self) -> &Path {
        &self.home
    }

    /// Keeps the scratch state directory for a week, instead of deleting it at the end, if it contains one of the
    /// `files`.
    pub fn keep_scratch_if_containing(&self, mut files: impl Iterator<Item = PathBuf>) {
        if files.any(|file| file.starts_with(self.scratch_dir_path())) {
            self.scratch.mark_as_kept();
        }
    }

    /// Deletes the scratch state directory, unless it was marked to be kept because a message names a file in it.
    pub fn delete_scratch_dir(&self) {
        self.scratch.delete_unless_kept();
    }

    /// The storage that holds the checkpoint's records and blobs.
    pub fn storage(&self) -> Arc<dyn Storage> {
        self.common.shelf.storage()
    }

    /// Sets the encryption keys for all that is read from the checkpoint and written to it from now on.
    pub fn set_encryption_keys(&self, keys: Keys) {
        *self.common.shelf.keys.lock() = Some(keys);
    }

    /// True if this process has an encryption key of its own for the checkpoint.
    pub fn has_own_encryption_key(&self) -> bool {
        self.common.shelf.own_key().is_some()
    }

    /// Leaves out the finished jobs that only the secret of their archive opens, unless this process has that secret.
    pub fn ignore_finished_jobs_with_wrapped_keys(&self) {
        let shelf = &self.common.shelf;
        shelf.ignores_wrapped_keys.store(true, Ordering::Relaxed);
    }

    /// Encrypts with `key` the logs that would otherwise be plain. Only the first call counts.
    pub fn encrypt_plain_logs_with(&self, key: KeyName) {
        self.common.shelf.fallback_key.get_or_init(|| key);
    }

    /// Keeps new jobs and runs out of the logs that are not encrypted. They then exist only in the scratch state
    /// directory, and end with this process.
    pub fn keep_new_jobs_out_of_plain_logs(&self) {
        self.needs_encryption.store(true, Ordering::Relaxed);
    }

    /// The log that stores a new job or run with this key; `None` if it must not be stored.
    fn log_for_new_folder(&self, key: &str) -> Option<Arc<Log>> {
        let name = self.log_name(key);
        let is_allowed = !self.needs_encryption.load(Ordering::Relaxed)
            || self.common.shelf.key_of_log(&name).is_some();
        is_allowed.then(|| self.get_or_create_log(&name))
    }

    /// Makes the checkpoint append-only for this process, if it lies in the append-only folder `destination` or in the
    /// same bucket.
    pub fn set_append_only_if_within(&self, destination: &Path) {
        let parts = if storage::is_remote(destination) {
            2
        } else {
            usize::MAX
        };
        let protected: PathBuf = destination.components().take(parts).collect();
        if self.path_or_url().starts_with(protected) {
            self.common
                .shelf
                .is_append_only
                .store(true, Ordering::Relaxed);
        }
    }

    /// Deletes a file or a folder of the checkpoint that is no longer needed. It does nothing if the checkpoint is
    /// append-only.
    pub fn delete_unless_append_only(&self, key: &str) -> Result<()> {
        self.common.shelf.delete_unless_append_only(key)
    }

    /// Sets the retry policy for the requests to its store before a job runs.
    pub(crate) fn set_retry_policy(&self, policy: &Policy) -> Result<()> {
        self.common.shelf.set_retry_policy(policy)
    }

    /// Prepares the checkpoint for running jobs. It sets the retry policy for its store, the longest time that a write
    /// to a server may take, and the callback for a takeover. Only the first call sets the policy.
    pub fn set_retries_and_takeover_callback(
        &self,
        policy: &Policy,
        write_timeout: Duration,
        on_fenced: OnFenced,
    ) -> Result<()> {
        *self.common.write_timeout.lock() = write_timeout;
        let is_first = self.on_fenced.lock().replace(on_fenced).is_none();
        if is_first {
            self.common.shelf.set_retry_policy(policy)
        } else {
            Ok(())
        }
    }

    /// Returns the name of the log that stores the jobs or the runs with this key.
    pub fn log_name(&self, key: &str) -> String {
        let focus = self.focus.lock().clone();
        let known = focus.or_else(|| self.unfinished.lock().get(key).cloned());
        known.unwrap_or_else(|| format!("{JOBS}/{key}"))
    }

    /// Returns the name of the log that stores this job; `None` if no fetched log has it.
    pub fn log_name_of_job(&self, id: &JobId) -> Option<String> {
        let log = self.log_of_folder(&self.job_folder_path(id))?;
        Some(log.name.clone())
    }

    /// True if the checkpoint has recorded the job as finished, so that no later copy of its folder has work left. That
    /// is never so for a partitioned job, whose finished shares have the same id.
    pub(super) fn has_final_record_of(&self, id: &JobId) -> bool {
        let log = self.log_of_folder(&self.job_folder_path(id));
        log.is_some_and(|it| {
            it.name.starts_with(JOBS) && it.has_finished_folder(&format!("jobs/{id}"))
        })
    }

    /// The names of the logs of all jobs and runs that are not partitioned.
    pub fn list_unpartitioned_logs(&self) -> Result<Vec<String>> {
        let names = self.common.shelf.list_names(JOBS)?.into_iter();
        let names = names.filter(|name| record::is_safe_file_name(name));
        Ok(names.map(|name| format!("{JOBS}/{name}")).collect())
    }

    fn job_folder_path(&self, id: &JobId) -> PathBuf {
        self.scratch_dir_path().join("jobs").join(id.as_str())
    }

    fn get_or_create_log(&self, name: &str) -> Arc<Log> {
        let new = || Arc::new(Log::new(name, &self.common));
        let mut logs = self.logs.lock();
        logs.entry(name.to_owned()).or_insert_with(new).clone()
    }

    fn loaded_logs(&self) -> Vec<Arc<Log>> {
        self.logs.lock().values().cloned().collect()
    }

    /// The logs that this process holds. They are few, although a run loads one log for each collection.
    fn held_logs(&self) -> Vec<Arc<Log>> {
        let mut taken = self.taken.lock();
        taken.retain(|log| log.is_held_by_us());
        taken.clone()
    }

    fn log_of_folder(&self, folder: &Path) -> Option<Arc<Log>> {
        self.homes.lock().get(folder).cloned()
    }

    /// Updates the map from local folders to their logs. Call it after the folders of `log` may have changed.
    fn update_folder_map(&self, log: &Arc<Log>) {
        let names = log.recorded_folder_paths();
        let mut homes = self.homes.lock();
        homes.retain(|_, other| other.name != log.name);
        homes.extend(
            names
                .iter()
                .map(|it| (self.scratch_dir_path().join(it), log.clone())),
        );
    }

    /// Reads a log, and copies its jobs into the scratch state directory. It does nothing if this process holds the
    /// log.
    pub fn fetch_log(&self, name: &str) -> Result<()> {
        let log = self.get_or_create_log(name);
        if !log.is_held_by_us() {
            log.fetch_and_unpack_files()?;
            self.update_folder_map(&log);
            let ids = log
                .recorded_folder_paths()
                .into_iter()
                .filter_map(|it| id_of_folder(&it));
            let jobs = ids.filter_map(|id| read_state(&self.job_folder_path(&id), &id).ok());
            for job in jobs.filter(|job| !job.is_done && name.starts_with(JOBS)) {
                self.unfinished
                    .lock()
                    .insert(job.spec.identity.key(), name.to_owned());
            }
        }
        Ok(())
    }

    /// Restricts this process to one log: the scratch state directory then has only the jobs of that log, and new jobs
    /// go into it. The process must hold no other log.
    pub fn switch_to_single_log(&self, name: &str) -> Result<()> {
        *self.focus.lock() = Some(name.to_owned());
        for log in self.loaded_logs().iter().filter(|log| log.name != name) {
            log.delete_local_folders()?;
            self.logs.lock().remove(&log.name);
        }
        self.homes.lock().retain(|_, log| log.name == name);
        self.sharers.lock().clear();
        self.fetch_log(name)
    }

    /// True if this process holds the log.
    pub fn holds_log(&self, name: &str) -> bool {
        self.get_or_create_log(name).is_held_by_us()
    }

    /// True if the last owner of the fetched log `name` has not released that log, because that process is still alive
    /// or was killed.
    pub fn is_log_unreleased(&self, name: &str) -> bool {
        self.get_or_create_log(name).last_record_head().is_held
    }

    /// Returns the other process that works on a fetched log, if its last record is recent by the clocks of both
    /// machines.
    pub fn active_holder(&self, name: &str) -> Option<Holder> {
        self.get_or_create_log(name).recently_active_holder()
    }

    /// Takes a log over from whoever holds it, and rebuilds the local folders of its jobs. None of those folders may be
    /// open.
    pub fn take_over_log(&self, name: &str) -> Result<LogOwnership> {
        let log = self.get_or_create_log(name);
        log.take_over()?;
        self.start_heartbeat_for_log(log)
    }

    /// Takes a log like [`Checkpoint::take_over_log`], but only if the log is unchanged since it was fetched and no
    /// other process seems to work on it. Otherwise returns an inner `Err` with the other process, if that is known.
    pub fn take_log_if_free(&self, name: &str) -> Result<Result<LogOwnership, Option<Holder>>> {
        let log = self.get_or_create_log(name);
        match log.other_live_holder() {
            None if log.try_take_over()? => self.start_heartbeat_for_log(log).map(Ok),
            holder => Ok(Err(holder)),
        }
    }

    /// Maps the local folders to a `log` that this process has just taken, and starts the heartbeat of that log.
    fn start_heartbeat_for_log(&self, log: Arc<Log>) -> Result<LogOwnership> {
        self.update_folder_map(&log);
        let mut taken = self.taken.lock();
        taken.retain(|other| other.is_held_by_us() && other.name != log.name);
        taken.push(log.clone());
        drop(taken);
        LogOwnership::start_heartbeat(log, self.on_fenced.lock().clone())
    }

    /// Fails with [`Kind::Locked`] if this process already knows that another process has taken its job over. Fails
    /// with the store's error if this process has given up on the checkpoint's store. Sends no request.
    pub fn check_no_takeover_known(&self) -> Result<()> {
        self.common.check_no_takeover_known()
    }

    /// Like [`Checkpoint::check_no_takeover_known`], but first asks the store about each log whose lease has run out.
    /// With `always`, it asks about every log that this process holds.
    pub fn check_leases(&self, always: bool) -> Result<()> {
        self.check_no_takeover_known()?;
        let logs = self.held_logs();
        logs.iter().try_for_each(|log| log.check_lease(always))
    }

    /// Writes a record into each log that this process holds.
    pub fn upload_held_logs(&self) -> Result<()> {
        let logs = self.held_logs();
        logs.iter().try_for_each(|it| it.upload_local_changes())
    }

    /// Wraps the destination of a backup, so that this process changes it only while it owns the job.
    pub fn wrap_with_ownership_check(
        self: &Arc<Self>,
        inner: Arc<dyn Storage>,
    ) -> Arc<dyn Storage> {
        let checkpoint = self.clone();
        Arc::new(FencedStorage { inner, checkpoint })
    }

    /// Notes which process works on a share of a partitioned job, so that listings show the job as running. `None`
    /// removes the note.
    pub fn record_process_running_share(&self, id: &JobId, holder: Option<Holder>) {
        let mut all = self.sharers.lock();
        let folder = self.job_folder_path(id);
        all.remove(&folder);
        all.extend(holder.map(|holder| (folder, holder)));
    }

    /// Returns the names of the fetched logs that have no job and no run any more, and that no process works on.
    pub fn names_of_empty_logs(&self) -> Vec<String> {
        let is_empty = |log: &Arc<Log>| {
            let has_records = log.last_record_head().number > 0;
            has_records
                && log.recorded_folder_paths().is_empty()
                && log.recently_active_holder().is_none()
        };
        let logs = self.loaded_logs().into_iter().filter(is_empty);
        logs.map(|log| log.name.clone()).collect()
    }
}

/// The calls by which the state directory reports its changes to the checkpoint. A folder that is in no log is ignored.
impl Checkpoint {
    /// Writes a record into the log of the `folder` in which the file at the path `file` has changed.
    pub(super) fn record_file_change(&self, folder: &Path, file: &Path) -> Result<()> {
        self.log_of_folder(folder)
            .map_or(Ok(()), |log| log.upload_changed_file(file))
    }

    /// Adds a new job to its log, and removes the finished jobs from that log, except the latest one and those that
    /// have something to undo.
    pub(super) fn add_job(&self, key: &str, id: &JobId) -> Result<()> {
        let Some(log) = self.log_for_new_folder(key) else {
            return Ok(());
        };
        let finished = |name: String| {
            let id = id_of_folder(&name)?;
            let folder = self.job_folder_path(&id);
            let state = read_state(&folder, &id).ok()?;
            let is_over = state.is_done && read_obligations(&folder).ok()?.is_empty();
            is_over.then_some((state.started, name))
        };
        let mut finished: Vec<_> = log
            .recorded_folder_paths()
            .into_iter()
            .filter_map(finished)
            .collect();
        finished.sort();
        finished.pop();
        let finished: Vec<String> = finished.into_iter().map(|(_, name)| name).collect();
        let added = log.add_folder(&format!("jobs/{id}"), Some(History::default()), &finished);
        self.update_folder_map(&log);
        added
    }

    pub(super) fn add_run(&self, key: &str, id: &JobId) -> Result<()> {
        let Some(log) = self.log_for_new_folder(key) else {
            return Ok(());
        };
        let added = log.add_folder(&format!("runs/{id}"), None, &[]);
        self.update_folder_map(&log);
        added
    }

    /// Removes a job's or a run's folder from its log. Call it before the local folder is deleted.
    pub(super) fn remove_folder_from_log(&self, folder: &Path) -> Result<()> {
        let log = self.homes.lock().remove(folder);
        log.map_or(Ok(()), |log| {
            log.remove_folder(&self.relative_folder_name(folder))
        })
    }

    /// Removes a job's history from its log. Call it before the local journal is deleted.
    pub(super) fn remove_history(&self, folder: &Path) -> Result<()> {
        let log = self.log_of_folder(folder);
        log.map_or(Ok(()), |log| {
            log.remove_history(&self.relative_folder_name(folder))
        })
    }

    /// Rebuilds a job's local journal from its log. Call it before the journal is opened.
    pub(super) fn rebuild_local_journal(&self, folder: &Path) -> Result<()> {
        self.log_of_folder(folder)
            .map_or(Ok(()), |log| log.unpack_files_and_journals())
    }

    /// Wraps the journal of the job in `folder`, so that each commit also goes into the job's log.
    pub(super) fn wrap_journal_with_mirror(
        &self,
        folder: &Path,
        store: Box<dyn Store>,
    ) -> Box<dyn Store> {
        match self.log_of_folder(folder) {
            Some(log) => Box::new(MirroredStore {
                folder: self.relative_folder_name(folder),
                store,
                log,
            }),
            None => store,
        }
    }

    /// Returns the other process that works on the job or the run in `folder`, as far as the checkpoint shows one.
    pub(super) fn active_holder_of_folder(&self, folder: &Path) -> Option<Holder> {
        let holder = self.log_of_folder(folder)?.recently_active_holder();
        holder.or_else(|| self.sharers.lock().get(folder).cloned())
    }

    fn relative_folder_name(&self, folder: &Path) -> String {
        let name = folder
            .strip_prefix(self.scratch_dir_path())
            .unwrap_or(folder);
        name.to_string_lossy().into_owned()
    }
}

/// True for an error that makes only one log of a checkpoint unusable, so that the others can still be read.
pub(crate) fn is_single_log_error(error: &Error) -> bool {
    // `Unauthorised` here means a missing encryption key. Wrong credentials would have failed the listing of the logs
    // already.
    matches!(
        error.kind(),
        Kind::JournalDamaged | Kind::Incompatible | Kind::Unauthorised
    )
}

fn id_of_folder(folder: &str) -> Option<JobId> {
    JobId::parse(folder.split_once('/')?.1).ok()
}

struct MirroredStore {
    store: Box<dyn Store>,
    log: Arc<Log>,
    folder: String,
}

impl Store for MirroredStore {
    fn append(&mut self, entries: &[Entry]) -> Result<()> {
        self.store.append(entries)?;
        self.log.append_journal_entries(&self.folder, entries)
    }

    fn last_number(&self) -> u64 {
        self.store.last_number()
    }
}
