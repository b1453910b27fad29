//! `--checkpoint`: keeps jobs at a destination that outlives the machine.
//!
//! The checkpoint is the only record of its jobs. A process makes their folders in a scratch state directory, works on them
//! as on any others, and writes a record whenever a file or the journal has changed. Only finished batches wait, for a few
//! seconds at most. An intent, an obligation and a definition are therefore at the destination before their effect, and
//! every record is a state that a crash could have left on a disk. So a job needs no other way to resume.

mod cipher;
mod fenced;
#[cfg(test)]
mod fuzz_tests;
mod hold;
mod local;
mod log;
mod record;
mod scratch;
mod shares;
mod shelf;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::atomic::Ordering;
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
use fenced::Fenced;
pub(crate) use hold::Hold;
use hold::OnFenced;
use log::{Common, Log};
use record::{History, Writer};
use scratch::Scratch;
pub(crate) use shares::{Seed, ShareRecord};
use shelf::{JOBS, Shelf};

/// A checkpoint as one process sees it.
pub(crate) struct Checkpoint {
    common: Arc<Common>,
    scratch: Scratch,
    /// The state directory of the user.
    home: PathBuf,
    logs: Mutex<BTreeMap<String, Arc<Log>>>,
    /// The log of each local folder.
    homes: Mutex<BTreeMap<PathBuf, Arc<Log>>>,
    /// The logs of unfinished jobs by their keys. Earlier releases left the label of the cluster out of a log's name.
    unfinished: Mutex<BTreeMap<String, String>>,
    /// If set, the only log, which takes every job.
    focus: Mutex<Option<String>>,
    /// The processes that work on shares of these jobs.
    sharers: Mutex<BTreeMap<PathBuf, Holder>>,
    on_fenced: Mutex<Option<OnFenced>>,
}

impl Checkpoint {
    /// Makes the scratch state directory in `scratch`. Sends no request.
    pub fn open(place: &Path, home: &Path, scratch: &Path) -> Result<Arc<Self>> {
        let (shelf, scratch) = (Shelf::open(place)?, Scratch::create(scratch)?);
        let common = Common {
            shelf,
            root: scratch.path.clone(),
            writer: Writer {
                nonce: uuid::Uuid::new_v4().as_u128(),
                holder: Holder::this(),
                process: Process::this(),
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
            homes: Mutex::default(),
            unfinished: Mutex::default(),
            focus: Mutex::default(),
            sharers: Mutex::default(),
            on_fenced: Mutex::default(),
        }))
    }

    /// Where the checkpoint is.
    pub fn place(&self) -> &Path {
        &self.common.shelf.place
    }

    /// The scratch state directory.
    pub fn path(&self) -> &Path {
        &self.scratch.path
    }

    pub(super) fn home(&self) -> &Path {
        &self.home
    }

    /// Keeps the scratch state directory for a week if one of these files is in it.
    pub fn keep_for(&self, mut files: impl Iterator<Item = PathBuf>) {
        if files.any(|file| file.starts_with(self.path())) {
            self.scratch.keep();
        }
    }

    /// Deletes the scratch state directory, unless it is kept.
    pub fn close(&self) {
        self.scratch.close();
    }

    /// The objects of the checkpoint.
    pub fn storage(&self) -> Arc<dyn Storage> {
        self.common.shelf.storage()
    }

    /// Sets the keys for all that is read and written from now on.
    pub fn use_keys(&self, keys: Keys) {
        *self.common.shelf.keys.lock() = Some(keys);
    }

    /// True if this process has a key for the checkpoint.
    pub fn has_key(&self) -> bool {
        self.common.shelf.has_key()
    }

    /// From now on nothing is deleted or replaced, if the checkpoint lies in this folder or in its bucket.
    pub fn append_only_at(&self, destination: &Path) {
        let parts = if storage::is_remote(destination) {
            2
        } else {
            usize::MAX
        };
        let protected: PathBuf = destination.components().take(parts).collect();
        if self.place().starts_with(protected) {
            self.common
                .shelf
                .is_append_only
                .store(true, Ordering::Relaxed);
        }
    }

    /// Deletes an object or a folder that nobody needs, unless the place is append-only.
    pub fn discard(&self, key: &str) -> Result<()> {
        self.common.shelf.discard(key)
    }

    /// Sets how patient it is from now on, and how long this process's writes to a server may take.
    pub fn serve(
        &self,
        policy: &Policy,
        write_timeout: Duration,
        on_fenced: OnFenced,
    ) -> Result<()> {
        *self.common.write_timeout.lock() = write_timeout;
        let is_first = self.on_fenced.lock().replace(on_fenced).is_none();
        match is_first {
            true => self.common.shelf.retry_as(policy),
            false => Ok(()),
        }
    }

    /// The name of the log for the jobs or the runs with this key.
    pub fn log_of(&self, key: &str) -> String {
        let focus = self.focus.lock().clone();
        let known = focus.or_else(|| self.unfinished.lock().get(key).cloned());
        known.unwrap_or_else(|| format!("{JOBS}/{key}"))
    }

    /// The name of the log with this job.
    pub fn log_of_job(&self, id: &JobId) -> Option<String> {
        let log = self.home_of(&self.folder_of(id))?;
        Some(log.name.clone())
    }

    /// The names of the logs of all jobs and runs that are not partitioned.
    pub fn plain_logs(&self) -> Result<Vec<String>> {
        let names = self.common.shelf.names(JOBS)?.into_iter();
        let names = names.filter(|name| record::is_plain(name));
        Ok(names.map(|name| format!("{JOBS}/{name}")).collect())
    }

    fn folder_of(&self, id: &JobId) -> PathBuf {
        self.path().join("jobs").join(id.as_str())
    }

    fn log(&self, name: &str) -> Arc<Log> {
        let new = || Arc::new(Log::new(name, &self.common));
        let mut logs = self.logs.lock();
        logs.entry(name.to_owned()).or_insert_with(new).clone()
    }

    fn all_logs(&self) -> Vec<Arc<Log>> {
        self.logs.lock().values().cloned().collect()
    }

    fn home_of(&self, folder: &Path) -> Option<Arc<Log>> {
        self.homes.lock().get(folder).cloned()
    }

    /// Call it after the folders of a log may have changed.
    fn note_folders(&self, log: &Arc<Log>) {
        let names = log.folder_names();
        let mut homes = self.homes.lock();
        homes.retain(|_, other| other.name != log.name);
        homes.extend(names.iter().map(|it| (self.path().join(it), log.clone())));
    }

    /// Brings the jobs of a log into the scratch state directory, unless this process holds it.
    pub fn fetch(&self, name: &str) -> Result<()> {
        let log = self.log(name);
        if !log.is_held() {
            log.fetch()?;
            self.note_folders(&log);
            let ids = log.folder_names().into_iter().filter_map(|it| id_of(&it));
            let jobs = ids.filter_map(|id| read_state(&self.folder_of(&id), &id).ok());
            for job in jobs.filter(|job| !job.is_done && name.starts_with(JOBS)) {
                self.unfinished
                    .lock()
                    .insert(job.spec.identity.key(), name.to_owned());
            }
        }
        Ok(())
    }

    /// From now on the scratch state directory has only the jobs of this log, and new jobs go into it. No other log may
    /// be held.
    pub fn focus(&self, name: &str) -> Result<()> {
        *self.focus.lock() = Some(name.to_owned());
        for log in self.all_logs().iter().filter(|log| log.name != name) {
            log.forget()?;
            self.logs.lock().remove(&log.name);
        }
        self.homes.lock().retain(|_, log| log.name == name);
        self.sharers.lock().clear();
        self.fetch(name)
    }

    /// True if this process holds the log.
    pub fn holds(&self, name: &str) -> bool {
        self.log(name).is_held()
    }

    /// True if the last process of a fetched log has not released it: it is alive, or it was killed.
    pub fn is_unreleased(&self, name: &str) -> bool {
        self.log(name).head().is_held
    }

    /// The other process that works on a fetched log, as far as clocks can tell.
    pub fn active_holder(&self, name: &str) -> Option<Holder> {
        self.log(name).active_holder()
    }

    /// Takes a log from whoever holds it, and makes its folders whole. None of them may be open.
    pub fn hold(&self, name: &str) -> Result<Hold> {
        let log = self.log(name);
        log.take()?;
        self.keep(log)
    }

    /// Like [`Checkpoint::hold`], only if the log is as it was fetched and no process is seen to work on it. Otherwise
    /// returns that process, if it is known.
    pub fn hold_if_free(&self, name: &str) -> Result<Result<Hold, Option<Holder>>> {
        let log = self.log(name);
        match log.awaited_holder() {
            None if log.try_take()? => self.keep(log).map(Ok),
            holder => Ok(Err(holder)),
        }
    }

    fn keep(&self, log: Arc<Log>) -> Result<Hold> {
        self.note_folders(&log);
        Hold::keep(log, self.on_fenced.lock().clone())
    }

    /// Fails with [`Kind::Locked`] once this process knows that another one has taken over, and with the error of
    /// the store once it has given up on that.
    pub fn check_not_fenced(&self) -> Result<()> {
        self.common.check_not_fenced()
    }

    /// Like [`Checkpoint::check_not_fenced`]; asks the store if a lease has run out, or `always`.
    pub fn check_leases(&self, always: bool) -> Result<()> {
        let logs = self.all_logs();
        logs.iter().try_for_each(|log| log.check_lease(always))
    }

    /// Writes a record into each log that this process holds.
    pub fn push_held(&self) -> Result<()> {
        let logs = self.all_logs().into_iter();
        logs.filter(|log| log.is_held())
            .try_for_each(|it| it.push())
    }

    /// The destination of a backup, which this process changes only while it owns the job.
    pub fn fence(self: &Arc<Self>, inner: Arc<dyn Storage>) -> Arc<dyn Storage> {
        let checkpoint = self.clone();
        Arc::new(Fenced { inner, checkpoint })
    }

    /// Shows a job as running while this process works on one of its shares.
    pub fn note_sharer(&self, id: &JobId, holder: Option<Holder>) {
        let (mut all, folder) = (self.sharers.lock(), self.folder_of(id));
        all.remove(&folder);
        all.extend(holder.map(|holder| (folder, holder)));
    }

    /// The fetched logs that have no job and no run any more, and that nobody works on.
    pub fn empty_logs(&self) -> Vec<String> {
        let is_empty = |log: &Arc<Log>| {
            let has_records = log.head().number > 0;
            has_records && log.folder_names().is_empty() && log.active_holder().is_none()
        };
        let logs = self.all_logs().into_iter().filter(is_empty);
        logs.map(|log| log.name.clone()).collect()
    }
}

/// What the state directory tells its checkpoint. A folder that is in no log is ignored.
impl Checkpoint {
    /// A file in the folder has changed.
    pub(super) fn changed(&self, folder: &Path) -> Result<()> {
        self.home_of(folder).map_or(Ok(()), |log| log.push())
    }

    /// A job was created. It takes the place of the finished jobs in its log, except the last one and those that have
    /// something to undo.
    pub(super) fn add_job(&self, key: &str, id: &JobId) -> Result<()> {
        let log = self.log(&self.log_of(key));
        let finished = |name: String| {
            let id = id_of(&name)?;
            let folder = self.folder_of(&id);
            let state = read_state(&folder, &id).ok()?;
            let is_over = state.is_done && read_obligations(&folder).ok()?.is_empty();
            is_over.then_some((state.started, name))
        };
        let mut finished: Vec<_> = log
            .folder_names()
            .into_iter()
            .filter_map(finished)
            .collect();
        finished.sort();
        finished.pop();
        let finished: Vec<String> = finished.into_iter().map(|(_, name)| name).collect();
        let added = log.add(&format!("jobs/{id}"), Some(History::default()), &finished);
        self.note_folders(&log);
        added
    }

    pub(super) fn add_run(&self, key: &str, id: &JobId) -> Result<()> {
        let log = self.log(&self.log_of(key));
        let added = log.add(&format!("runs/{id}"), None, &[]);
        self.note_folders(&log);
        added
    }

    /// The folder is about to be deleted.
    pub(super) fn remove(&self, folder: &Path) -> Result<()> {
        let log = self.homes.lock().remove(folder);
        log.map_or(Ok(()), |log| log.remove(&self.name_of(folder)))
    }

    /// The journal of the job is about to be deleted.
    pub(super) fn remove_history(&self, folder: &Path) -> Result<()> {
        let log = self.home_of(folder);
        log.map_or(Ok(()), |log| log.remove_history(&self.name_of(folder)))
    }

    /// The journal of the job is about to be opened.
    pub(super) fn unpack(&self, folder: &Path) -> Result<()> {
        self.home_of(folder).map_or(Ok(()), |log| log.unpack())
    }

    /// The journal of the job, with its commits in the log, too.
    pub(super) fn mirror(&self, folder: &Path, store: Box<dyn Store>) -> Box<dyn Store> {
        match self.home_of(folder) {
            Some(log) => Box::new(Mirrored {
                folder: self.name_of(folder),
                store,
                log,
            }),
            None => store,
        }
    }

    /// The process elsewhere that works on the job or the run.
    pub(super) fn holder(&self, folder: &Path) -> Option<Holder> {
        let holder = self.home_of(folder)?.active_holder();
        holder.or_else(|| self.sharers.lock().get(folder).cloned())
    }

    fn name_of(&self, folder: &Path) -> String {
        let name = folder.strip_prefix(self.path()).unwrap_or(folder);
        name.to_string_lossy().into_owned()
    }
}

/// True for an error that concerns one log only.
pub(crate) fn is_of_one_log(error: &Error) -> bool {
    // A store that refuses the credentials has refused the list of the logs already.
    matches!(
        error.kind(),
        Kind::JournalDamaged | Kind::Incompatible | Kind::Unauthorised
    )
}

fn id_of(folder: &str) -> Option<JobId> {
    JobId::parse(folder.split_once('/')?.1).ok()
}

struct Mirrored {
    store: Box<dyn Store>,
    log: Arc<Log>,
    folder: String,
}

impl Store for Mirrored {
    fn append(&mut self, entries: &[Entry]) -> Result<()> {
        self.store.append(entries)?;
        self.log.append(&self.folder, entries)
    }

    fn last_number(&self) -> u64 {
        self.store.last_number()
    }
}
