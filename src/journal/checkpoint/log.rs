//! One log: the numbered records of the jobs that have the same verb, source and target.
//!
//! A process writes record n + 1 only if it knows record n, and each number is created once. So whoever takes the next
//! number owns the jobs, and the process before it notices that at its next record or at the next check of its lease.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, MutexGuard, OnceLock};
use std::time::{Duration, Instant};

use jiff::Timestamp;

use super::local::LocalFolder;
use super::record::{Content, Folder, Folders, Head, History, Writer};
use super::shelf::{self, Shelf};
use crate::error::{Error, Kind, Result};
use crate::job::Step;
use crate::journal::{Entry, Holder};
use crate::sync::Mutex;

/// How long a process may write to a server after it has seen that the log is its own.
const LEASE: Duration = Duration::from_secs(5);

/// A holder that has written no record for this long is taken for dead.
const SILENCE: Duration = Duration::from_secs(30);

/// By how much the clocks of two machines may differ.
const CLOCK_ERROR: Duration = Duration::from_mins(10);

/// How often a record is looked for while its writer adds others.
const TRIES: u32 = 100;

/// What all logs of a process share.
pub(super) struct Common {
    pub shelf: Shelf,
    /// The state directory with the local folders.
    pub root: PathBuf,
    pub writer: Writer,
    pub write_timeout: Mutex<Duration>,
    /// The process that has taken a log from this one. From then on, nothing is written to any log.
    pub successor: OnceLock<String>,
    /// Why a record could not be written in all the time that was allowed. No further one is tried.
    pub outage: OnceLock<(Kind, String)>,
}

impl Common {
    pub fn check_not_fenced(&self) -> Result<()> {
        if let Some((kind, message)) = self.outage.get() {
            return Err(Error::new(*kind, message.clone()));
        }
        let Some(successor) = self.successor.get() else {
            return Ok(());
        };
        let message = format!("{successor} has taken the job over");
        Err(Error::new(Kind::Locked, message)
            .with_kept("this process has stopped; the other one continues from the checkpoint")
            .with_hint("run `elysiactl jobs ls` to see how far it has come"))
    }

    fn fence(&self, by: Option<Writer>) -> Result<()> {
        let name = || by.map_or("another process".to_owned(), |it| it.holder.to_string());
        self.successor.get_or_init(name);
        self.check_not_fenced()
    }
}

pub(super) struct Log {
    pub name: String,
    common: Arc<Common>,
    known: Mutex<Known>,
    /// While this process holds the log: its last number, and when it was last seen to be the last one.
    lease: Mutex<Option<(u64, Instant)>>,
    /// Set once the store has refused to delete a record.
    keeps_all: AtomicBool,
}

/// The last record that this process has read or written, with the changes since.
struct Known {
    head: Head,
    folders: Folders,
    /// When its number was first seen.
    since: Instant,
    local: BTreeMap<String, LocalFolder>,
    /// False while the local folders are those of an earlier record.
    is_unpacked: bool,
    /// Records that nobody needs.
    obsolete: Vec<u64>,
}

impl Log {
    /// A log of which nothing is known yet.
    pub fn new(name: &str, common: &Arc<Common>) -> Self {
        Log {
            name: name.to_owned(),
            common: common.clone(),
            known: Mutex::new(Known {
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

    fn known(&self) -> MutexGuard<'_, Known> {
        self.known.lock()
    }

    pub fn is_held(&self) -> bool {
        self.lease.lock().is_some()
    }

    pub fn head(&self) -> Head {
        self.known().head.clone()
    }

    pub fn folders(&self) -> Folders {
        self.known().folders.clone()
    }

    pub fn folder_names(&self) -> Vec<String> {
        self.known().folders.keys().cloned().collect()
    }

    /// Reads the last record, and leaves the local folders as they are.
    pub fn read(&self) -> Result<()> {
        let (shelf, mut known) = (&self.common.shelf, self.known());
        for _ in 0..TRIES {
            let numbers = shelf.numbers(&self.name)?;
            let record = match numbers.last().copied().unwrap_or(0) {
                last if last == known.head.number => return Ok(()),
                0 => Some(Default::default()),
                last => shelf.read(&self.name, last)?,
            };
            if let Some(record) = record {
                (known.head, known.folders) = record;
                (known.since, known.is_unpacked) = (Instant::now(), false);
                return Ok(());
            }
        }
        Err(self.too_busy())
    }

    fn too_busy(&self) -> Error {
        let path = self.common.shelf.storage().path(&self.name);
        let message = format!("another process keeps writing `{}`", path.display());
        Error::new(Kind::Locked, message).with_hint("wait until that process ends, or stop it")
    }

    /// Reads the last record and makes the local folders from it, without their histories.
    pub fn fetch(&self) -> Result<()> {
        self.read()?;
        let unpacked = self.unpack_files(&mut self.known());
        unpacked.or_else(|_| {
            // A holder that has just ended deletes the blobs of its earlier records.
            self.read()?;
            self.unpack_files(&mut self.known())
        })
    }

    fn unpack_files(&self, known: &mut Known) -> Result<()> {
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

    /// Makes the local folders whole.
    pub fn unpack(&self) -> Result<()> {
        let known = &mut *self.known();
        self.unpack_files(known)?;
        for (local, folder) in known.local.values_mut().zip(known.folders.values()) {
            local.unpack_history(&self.common.shelf, &self.name, folder)?;
        }
        Ok(())
    }

    /// Deletes the local folders.
    pub fn forget(&self) -> Result<()> {
        let mut known = self.known();
        known.local.values_mut().try_for_each(LocalFolder::remove)
    }

    /// Puts folders in the place of those of a log that this process holds, and records them as `prepare` changes them.
    pub fn replace(&self, folders: Folders, prepare: impl FnOnce() -> Result<()>) -> Result<()> {
        let mut known = self.known();
        (known.folders, known.is_unpacked) = (folders, false);
        let prepared = self.unpack_files(&mut known).and_then(|()| prepare());
        if prepared.is_err() {
            known.folders.clear();
            known.local.clear();
        }
        // The log that they come from may delete its blobs.
        known.folders.values_mut().for_each(|it| it.files.clear());
        prepared.and_then(|()| self.push_as(&mut known, true))
    }

    /// The other process that holds the log and has written a record of late, by the clocks of both.
    pub fn active_holder(&self) -> Option<Holder> {
        let head = self.head();
        let rival = head.rival(&self.common.writer);
        let active = rival.filter(|_| head.age() <= SILENCE);
        active.map(|it| it.holder.clone())
    }

    /// The other process that holds the log, unless this one has watched it stay silent.
    pub fn awaited_holder(&self) -> Option<Holder> {
        let known = self.known();
        let is_silent = known.since.elapsed() > SILENCE || known.head.age() > CLOCK_ERROR;
        let rival = known.head.rival(&self.common.writer);
        rival.filter(|_| !is_silent).map(|it| it.holder.clone())
    }

    /// Takes the log, whoever holds it.
    pub fn take(&self) -> Result<()> {
        for _ in 0..TRIES {
            self.read()?;
            if self.try_take()? {
                return Ok(());
            }
        }
        Err(self.too_busy())
    }

    /// Takes the log unless it has a record that was not read yet.
    pub fn try_take(&self) -> Result<bool> {
        self.common.shelf.check_conditions()?;
        // Damage is found before anything is changed. A holder that is alive would be faster every time.
        if self.active_holder().is_none() {
            self.unpack()?;
        }
        if !self.write_record(&mut self.known(), true)? {
            return Ok(false);
        }
        self.unpack().map(|()| true)
    }

    /// How long a process that was taken over may still write to a server; `None` if there is none.
    pub fn contest(&self) -> Option<Duration> {
        let head = self.head();
        head.is_contested
            .then(|| LEASE.saturating_add(head.write_timeout))
    }

    /// The next record says that no earlier process can write any more.
    pub fn end_contest(&self) {
        self.known().head.is_contested = false;
    }

    /// Creates the next record. False if another process was faster.
    fn write_record(&self, known: &mut Known, is_held: bool) -> Result<bool> {
        let (shelf, own) = (&self.common.shelf, &self.common.writer);
        self.common.check_not_fenced()?;
        let (began, last) = (Instant::now(), &known.head);
        let has_rival = last.rival(own).is_some();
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
        head.fences.extend(has_rival.then_some(head.number));
        while !shelf.create(&head, &known.folders)? {
            // An earlier try may have arrived without its reply.
            let there = shelf.read(&self.name, head.number)?;
            if there.is_none_or(|(there, _)| there.writer.as_ref() != Some(own)) {
                return Ok(false);
            }
            head.number += 1;
        }
        if self.is_held() {
            known.obsolete.extend(known.head.number..head.number);
        } else {
            // The number may have been free because a faster process has deleted its old records.
            let numbers = shelf.numbers(&self.name)?;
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

    /// Records the local folders as they are; durable on return.
    pub fn push(&self) -> Result<()> {
        self.push_as(&mut self.known(), self.is_held())
    }

    fn push_as(&self, known: &mut Known, is_held: bool) -> Result<()> {
        let shelf = &self.common.shelf;
        self.common.check_not_fenced()?;
        let mut folders = known.local.values_mut().zip(known.folders.values_mut());
        let files = folders.try_for_each(|(local, it)| local.record_files(shelf, &self.name, it));
        let written = files.and_then(|()| self.write_record(known, is_held));
        if let Err(error) = &written
            && matches!(error.kind(), Kind::Exhausted | Kind::Interrupted)
        {
            let outage = || (error.kind(), error.to_string());
            self.common.outage.get_or_init(outage);
        }
        if written? {
            return Ok(());
        }
        let taken = shelf.glance(&self.name, known.head.number + 1);
        self.common
            .fence(taken.ok().flatten().and_then(|it| it.writer))
    }

    /// Adds a new local folder, in the place of the `finished` ones.
    pub fn add(&self, name: &str, history: Option<History>, finished: &[String]) -> Result<()> {
        let mut known = self.known();
        for name in finished {
            known.folders.remove(name);
            known.local.remove(name);
        }
        let files = BTreeMap::new();
        let local = LocalFolder::new(&self.common.root, name)?;
        known.folders.insert(name.into(), Folder { files, history });
        known.local.insert(name.into(), local);
        self.push_as(&mut known, self.is_held())
    }

    /// Records that a folder was deleted.
    pub fn remove(&self, name: &str) -> Result<()> {
        let mut known = self.known();
        known.folders.remove(name);
        known.local.remove(name);
        self.push_as(&mut known, self.is_held())
    }

    /// Records that the journal of a job was deleted.
    pub fn remove_history(&self, name: &str) -> Result<()> {
        let mut known = self.known();
        if let Some(folder) = known.folders.get_mut(name) {
            folder.history = None;
        }
        self.push_as(&mut known, self.is_held())
    }

    /// Records commits of a journal. Finished batches wait for the next record, because they may be done again.
    pub fn append(&self, name: &str, entries: &[Entry]) -> Result<()> {
        let known = &mut *self.known();
        let history = known
            .folders
            .get_mut(name)
            .and_then(|it| it.history.as_mut());
        if let Some((local, history)) = known.local.get(name).zip(history) {
            local.record_steps(history, entries)?;
        }
        let may_wait = |entry: &Entry| {
            matches!(
                entry.step,
                Step::Committed(..) | Step::Split { .. } | Step::Drained(_)
            )
        };
        match entries.iter().all(may_wait) {
            true => self.common.check_not_fenced(),
            false => self.push_as(known, self.is_held()),
        }
    }

    /// Fails if another process has taken the log. Asks the store if the lease has run out, or `always`.
    pub fn check_lease(&self, always: bool) -> Result<()> {
        self.common.check_not_fenced()?;
        let lease = *self.lease.lock();
        let Some((number, _)) = lease.filter(|(_, at)| always || at.elapsed() >= LEASE) else {
            return Ok(());
        };
        let began = Instant::now();
        if let Some(next) = self.common.shelf.glance(&self.name, number + 1)?
            && next.writer.as_ref() != Some(&self.common.writer)
        {
            return self.common.fence(next.writer);
        }
        if let Some((_, at)) = self.lease.lock().as_mut().filter(|it| it.0 == number) {
            *at = began;
        }
        Ok(())
    }

    /// Deletes old records, as far as the store allows it.
    pub fn tidy(&self) {
        let obsolete = std::mem::take(&mut self.known().obsolete);
        let remove = |number| self.common.shelf.remove(&self.name, number);
        if !self.keeps_all.load(Ordering::Relaxed) {
            let is_refused = obsolete.into_iter().try_for_each(remove).is_err();
            self.keeps_all.store(is_refused, Ordering::Relaxed);
        }
    }

    /// Writes a last record, after which anybody may take the log at once, and deletes the blobs that it does not need.
    pub fn release(&self) -> Result<()> {
        let (shelf, data) = (&self.common.shelf, shelf::data(&self.name));
        // Listed first: a blob that appears later may be that of a successor.
        let listed = self
            .common
            .check_not_fenced()
            .and_then(|()| shelf.names(&data));
        let mut known = self.known();
        let pushed = listed.and_then(|blobs| self.push_as(&mut known, false).map(|()| blobs));
        *self.lease.lock() = None;
        let mut blobs = pushed?;
        for (local, folder) in known.local.values().zip(known.folders.values()) {
            let is_file = |name: &str| {
                let mut files = folder.files.values();
                files.any(|it| matches!(it, Content::Blob(blob) if blob.key.ends_with(name)))
            };
            let history = folder.history.as_ref().map(|_| local.history_blobs());
            let is_history = |name: &str| history.as_ref().is_some_and(|it| name.starts_with(it));
            blobs.retain(|name| !is_file(name) && !is_history(name));
        }
        drop(known);
        self.tidy();
        let remove = |name: &String| shelf.discard(&format!("{data}/{name}"));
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
            .create(&head, &Folders::new())
            .unwrap();
        let log = checkpoint.log(&head.log);
        log.take().unwrap();
        assert_eq!(log.contest(), Some(Duration::MAX));
    }
}
