//! A journal in a sled database. Only this module names sled.
//!
//! Measured facts about sled 0.34.7 explain the code. `flush` does not fsync on Linux, so we sync sled's file through
//! our own handle. An incomplete `*.generating` snapshot, left by a full disk, makes every later `open` fail, so we
//! delete it first; this is safe because we hold the lock of the job. The same goes for `conf`, which sled never syncs,
//! and writes again from our settings. sled may panic on damaged data, in `open` and later, so we turn panics into
//! errors. Background flushing is off: only a commit writes.

use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::path::{Path, PathBuf};
use std::sync::mpsc::channel;
use std::thread;
use std::time::Duration;

use crate::disk;
use crate::disk::SyncFile as _;
use crate::error::{Error, IoContext, Kind, Result};
use crate::job::{Job, JobId};
use crate::journal::store::ledger::{Changes, Ledger, Medium, RecordReceiver};
use crate::journal::store::record::damaged_journal_error;
use crate::journal::{KeptIds, Store};

const CACHE_BYTES: u64 = 16 << 20;
const FLUSH_PATIENCE: Duration = Duration::from_secs(1);
const CLOSING_TRIES: u32 = 2_000;
const CLOSING_PAUSE: Duration = Duration::from_millis(1);

/// Opens and reads the database in `dir`, or creates it. The caller must hold the lock of the job.
pub(in crate::journal) fn open(dir: &Path, id: &JobId) -> Result<(Box<dyn Store>, Job, KeptIds)> {
    delete_conf_and_partial_snapshots(dir)?;
    let dir = dir.to_owned();
    let id = id.clone();
    // Open the database on a separate thread, because sled must not run in an async task and a panic must not end the
    // caller's thread.
    let opening = thread::Builder::new()
        .name("journal-open".into())
        .spawn(move || -> Result<(Box<dyn Store>, Job, KeptIds)> {
            let (ledger, job, ids) = Ledger::open(SledMedium::open(&dir)?, &id)?;
            make_contents_private(&dir)?;
            Ok((Box::new(ledger), job, ids))
        })
        .doing(|| "cannot start a thread to open the journal".into())?;
    match opening.join() {
        Ok(opened) => opened,
        Err(panic) => Err(panic_to_error(panic)),
    }
}

/// Makes the files of a sled database accessible only to their owner. sled creates them readable by everybody; the
/// folder protects them, but would not protect a copy of them.
fn make_contents_private(dir: &Path) -> Result<()> {
    let doing = || format!("cannot set the permissions of `{}`", dir.display());
    for entry in fs::read_dir(dir).doing(doing)? {
        let path = entry.doing(doing)?.path();
        if path.is_symlink() {
            continue;
        }
        disk::owner::hand_over(&path, None);
        let mode = if path.is_dir() { 0o700 } else { 0o600 };
        disk::set_mode_at(&path, mode).doing(doing)?;
    }
    Ok(())
}

fn delete_conf_and_partial_snapshots(dir: &Path) -> Result<()> {
    let listing = || format!("cannot list `{}`", dir.display());
    for entry in fs::read_dir(dir).doing(listing)? {
        let path = entry.doing(listing)?.path();
        if path.ends_with("conf") || path.extension().is_some_and(|it| it == "generating") {
            fs::remove_file(&path).doing(|| format!("cannot delete `{}`", path.display()))?;
        }
    }
    Ok(())
}

/// The sled database of a journal, with a separate handle of the database's file for syncing it.
pub(in crate::journal) struct SledMedium {
    /// The open database; `None` only while this value is dropped.
    db: Option<sled::Db>,
    file: File,
    dir: PathBuf,
    synced_blobs: BTreeSet<PathBuf>,
}

impl SledMedium {
    pub(in crate::journal) fn open(dir: &Path) -> Result<Self> {
        let db = sled::Config::new()
            .path(dir)
            .mode(sled::Mode::LowSpace)
            .cache_capacity(CACHE_BYTES)
            .flush_every_ms(None)
            .open()
            .map_err(|error| convert_sled_error(error, dir))?;
        let path = dir.join("db");
        let file = File::open(&path).doing(|| format!("cannot open `{}`", path.display()))?;
        Ok(SledMedium {
            db: Some(db),
            file,
            dir: dir.to_owned(),
            synced_blobs: BTreeSet::new(),
        })
    }

    /// Syncs the new files in sled's `blobs` folder. sled writes each large page once into such a file, and never syncs
    /// it.
    fn sync_blobs(&mut self) -> std::io::Result<()> {
        let folder = self.dir.join("blobs");
        let blobs = fs::read_dir(&folder)?.map(|entry| entry.map(|it| it.path()));
        let blobs: BTreeSet<PathBuf> = blobs.collect::<std::io::Result<_>>()?;
        for new in blobs.difference(&self.synced_blobs) {
            disk::owner::hand_over(new, None);
            match File::open(new) {
                // sled has deleted the file, because a later page has replaced it.
                Err(cause) if cause.kind() == std::io::ErrorKind::NotFound => {}
                file => file?.sync_contents()?,
            }
        }
        if !blobs.is_subset(&self.synced_blobs) {
            disk::sync_folder(&folder)?;
        }
        self.synced_blobs = blobs;
        Ok(())
    }

    /// Runs an operation of sled and turns a panic into an error.
    fn call_sled_catching_panics<T>(
        &self,
        work: impl FnOnce(&sled::Db) -> sled::Result<T>,
    ) -> Result<T> {
        let Some(db) = &self.db else {
            return Err(Error::new(Kind::Failed, "the journal is closed"));
        };
        match catch_unwind(AssertUnwindSafe(|| work(db))) {
            Ok(outcome) => outcome.map_err(|error| convert_sled_error(error, &self.dir)),
            Err(panic) => Err(panic_to_error(panic)),
        }
    }
}

impl Medium for SledMedium {
    fn load(&mut self, take: &mut RecordReceiver<'_>) -> Result<()> {
        let mut records = self.call_sled_catching_panics(|db| Ok(db.iter()))?;
        while let Some((address, value)) =
            self.call_sled_catching_panics(|_| records.next().transpose())?
        {
            take(&address, Some(&value))?;
        }
        Ok(())
    }

    fn write(&mut self, changes: &Changes) -> Result<()> {
        let mut batch = sled::Batch::default();
        for (address, value) in changes {
            match value {
                Some(value) => batch.insert(address.to_bytes(), value.as_slice()),
                None => batch.remove(address.to_bytes()),
            }
        }
        self.call_sled_catching_panics(|db| db.apply_batch(batch))
    }

    fn flush(&mut self) -> Result<()> {
        flush_retrying_on_hang(FLUSH_PATIENCE, || {
            self.call_sled_catching_panics(|db| db.flush()).map(drop)
        })
    }

    fn sync_data(&mut self) -> Result<()> {
        self.sync_blobs()
            .and_then(|()| self.file.sync_contents())
            .doing(|| format!("cannot sync the journal in `{}`", self.dir.display()))
    }
}

/// Calls `flush` on a thread, and returns its first result. While no call has returned, it starts another at growing
/// intervals. That is needed because sled does not always wake a flush when a background write fails; a later flush
/// sees the error and wakes it.
fn flush_retrying_on_hang(
    mut patience: Duration,
    flush: impl Fn() -> Result<()> + Sync,
) -> Result<()> {
    let (sender, results) = channel();
    let flush = || drop(sender.send(flush()));
    thread::scope(|scope| {
        let mut threads = Vec::new();
        let result = loop {
            let thread = thread::Builder::new().name("journal-flush".into());
            let started = thread.spawn_scoped(scope, flush);
            threads.push(started.doing(|| "cannot start a thread to write the journal".into())?);
            if let Ok(result) = results.recv_timeout(patience) {
                break result;
            }
            patience = patience.saturating_mul(2);
        };
        // Detaching a thread that is about to end can crash the process; see `sync/runtime.rs`.
        for thread in threads {
            thread.join().unwrap_or_else(|panic| resume_unwind(panic));
        }
        result
    })
}

impl Drop for SledMedium {
    fn drop(&mut self) {
        let db = self.db.take();
        // sled flushes when it is dropped, and may panic again because of an earlier failed write.
        let _ = catch_unwind(AssertUnwindSafe(|| drop(db)));
        self.wait_until_closed();
    }
}

impl SledMedium {
    /// Waits until sled's threads have released the file. The caller must be able to open the journal again at once,
    /// and nothing may write to it after the lock of the job is released.
    fn wait_until_closed(&self) {
        for _ in 0..CLOSING_TRIES {
            match self.file.try_lock() {
                Err(TryLockError::WouldBlock) => thread::sleep(CLOSING_PAUSE),
                _ => break,
            }
        }
        let _ = self.file.unlock();
    }
}

fn convert_sled_error(error: sled::Error, dir: &Path) -> Error {
    match error {
        sled::Error::Io(cause) if cause.to_string().contains("could not acquire lock") => {
            Error::new(
                Kind::Locked,
                format!("the journal in `{}` is open already", dir.display()),
            )
        }
        sled::Error::Io(cause) if is_system_error(&cause) => system_failure_error(cause, dir),
        error => damaged_journal_error(&error).with_cause(error),
    }
}

fn system_failure_error(cause: std::io::Error, dir: &Path) -> Error {
    let outcome: std::io::Result<Error> = Err(parse_os_error(&cause).unwrap_or(cause));
    outcome
        .doing(|| format!("cannot use the journal in `{}`", dir.display()))
        .unwrap_or_else(|error| error)
}

/// Recovers the operating system's error from sled's copy of it, which has only a debug text that is not meant for
/// people.
fn parse_os_error(copy: &std::io::Error) -> Option<std::io::Error> {
    let text = copy.to_string();
    let (code, _) = text.split_once("Os { code: ")?.1.split_once(',')?;
    Some(std::io::Error::from_raw_os_error(code.parse().ok()?))
}

/// True if the operating system failed; false if the data that sled read is invalid.
fn is_system_error(cause: &std::io::Error) -> bool {
    use std::io::ErrorKind::{InvalidData, InvalidInput, Other, UnexpectedEof};
    // sled copies errors, and a copy has no error number.
    cause.raw_os_error().is_some()
        || !matches!(
            cause.kind(),
            InvalidData | InvalidInput | Other | UnexpectedEof
        )
}

fn panic_to_error(panic: Box<dyn std::any::Any + Send>) -> Error {
    let words = panic
        .downcast_ref::<String>()
        .cloned()
        .or_else(|| panic.downcast_ref::<&str>().map(|text| (*text).to_owned()));
    damaged_journal_error(words.unwrap_or_else(|| "sled stopped without a message".into()))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;
    use std::sync::atomic::{AtomicUsize, Ordering};

    use super::*;
    use crate::job::Step;

    #[test]
    fn every_commit_syncs_the_file_of_the_database() {
        let dir = tempfile::tempdir().unwrap();
        let mut medium = SledMedium::open(dir.path()).unwrap();
        let inode = |file: &File| file.metadata().unwrap().ino();
        assert_eq!(
            inode(&medium.file),
            inode(&File::open(dir.path().join("db")).unwrap())
        );
        // A device that cannot be synced: the commit fails if it tries to sync.
        medium.file = File::open("/dev/null").unwrap();
        let (mut ledger, ..) = Ledger::open(medium, &JobId::random()).unwrap();
        assert!(ledger.append(&[Step::Planned.into()]).is_err());
    }

    #[test]
    fn a_commit_syncs_the_files_of_large_pages() {
        let dir = tempfile::tempdir().unwrap();
        let mut medium = SledMedium::open(dir.path()).unwrap();
        medium.sync_data().unwrap();
        std::os::unix::fs::symlink("/dev/null", dir.path().join("blobs/7")).unwrap();
        assert!(medium.sync_data().is_err());
    }

    #[test]
    fn a_flush_that_only_a_second_one_wakes_returns_its_error() {
        let both = std::sync::Barrier::new(2);
        let calls = AtomicUsize::new(0);
        let flush = || {
            if calls.fetch_add(1, Ordering::SeqCst) < 2 {
                both.wait();
            }
            Err(Error::new(Kind::Exhausted, "the disk is full"))
        };
        let error = flush_retrying_on_hang(Duration::from_millis(1), flush).unwrap_err();
        assert_eq!(error.kind(), Kind::Exhausted);
    }

    #[test]
    fn a_panic_in_sled_becomes_an_error() {
        let dir = tempfile::tempdir().unwrap();
        let medium = SledMedium::open(dir.path()).unwrap();
        let error = medium.call_sled_catching_panics::<()>(|_| panic!("page 3 is gone"));
        let error = error.unwrap_err();
        assert_eq!(error.kind(), Kind::JournalDamaged);
        assert!(error.message().contains("page 3 is gone"), "{error}");
    }

    #[test]
    fn a_dropped_journal_is_closed_and_can_be_opened_again() {
        let dir = tempfile::tempdir().unwrap();
        let id = JobId::random();
        for commit in crate::journal::tests::fixture::small_job_commits(40) {
            let (mut store, ..) = open(dir.path(), &id).unwrap();
            store.append(&commit).unwrap();
            drop(store);
            let file = File::open(dir.path().join("db")).unwrap();
            assert!(file.try_lock().is_ok(), "sled still holds its file");
        }
    }

    #[test]
    fn a_copied_error_reads_like_its_original() {
        let error = || sled::Error::Io(rustix::io::Errno::FBIG.into());
        let message = |error| convert_sled_error(error, Path::new("/j")).to_string();
        assert_eq!(message(error().clone().clone()), message(error()));
    }

    #[test]
    fn a_full_disk_is_not_damage_and_a_short_file_is() {
        use std::io::ErrorKind::{StorageFull, UnexpectedEof};
        let kind = |kind: std::io::ErrorKind| {
            // sled's copy of an error has no error number.
            let error = std::io::Error::new(kind, "copied");
            convert_sled_error(sled::Error::Io(error), Path::new("/j")).kind()
        };
        assert_eq!(kind(StorageFull), Kind::Exhausted);
        assert_eq!(kind(UnexpectedEof), Kind::JournalDamaged);
    }
}
