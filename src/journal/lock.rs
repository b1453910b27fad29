//! The lock of a job. The operating system releases it when the process ends, even if the process is killed.
//!
//! The content of the lock file tells users who holds the lock. The file lies in the folder that it protects, and network
//! shares restrict such a folder: SMB does not rename it while a file in it is open, and NFS does not delete it. So this
//! module renames and deletes the folders of jobs and runs.
//!
//! No other module renames or removes the folder of a job or a run. Others only sweep up abandoned temporary folders.

use std::fs::{self, File, TryLockError};
use std::io::Read;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::disk;
use crate::error::{Error, IoContext, Kind, Result, from_io};
use crate::journal::{durable, stamp};
use crate::printed;

/// The number of tries to take a lock. One try is not enough, because listing jobs takes each lock for a moment.
const TRIES: u32 = 5;
const PAUSE: Duration = Duration::from_millis(10);

/// The retries of a rename, which take about a second. A share may close files late, and a listing of the jobs opens
/// them for a moment.
const RENAME_RETRIES: u32 = 7;

/// The start of the hidden name of a folder that is being deleted.
pub(super) const REMOVED: &str = ".removed-";

const USE_A_LOCAL_FOLDER: &str = "use a folder on a local file system with `--state-dir`";

/// The process that holds a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// The process id.
    pub pid: u32,
    /// The name of the process's host, if known.
    pub host: Option<String>,
    /// When the process took the lock, in RFC 3339.
    pub since: String,
}

impl Holder {
    /// Describes this process as the holder of a lock that it takes now.
    pub fn this() -> Self {
        Holder {
            pid: std::process::id(),
            host: stamp::host_name(),
            since: stamp::now_as_rfc3339(),
        }
    }
}

impl std::fmt::Display for Holder {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "process {}", self.pid)?;
        if let Some(host) = &self.host {
            write!(f, " on {host}")?;
        }
        write!(f, " since {}", self.since)
    }
}

/// A lock that this process holds. Dropping it releases the lock.
#[derive(Debug)]
pub(super) struct Lock {
    file: File,
    /// This process, as the lock file names it.
    holder: Holder,
}

impl Drop for Lock {
    fn drop(&mut self) {
        release(&self.file);
    }
}

fn release(file: &File) {
    // A child process that is just starting shares the file, so closing it may not release the lock.
    let _ = file.unlock();
}

impl Lock {
    /// Takes the lock and writes the holder into its file. `what` names the locked thing in the error.
    pub(super) fn take(path: &Path, what: &str) -> Result<Lock> {
        Lock::take_after(None, path, what)
    }

    /// Takes the lock like [`Lock::take`]. Fails with [`Kind::Locked`] if a `previous` holder is given, and another
    /// process has held the lock since.
    fn take_after(previous: Option<&Holder>, path: &Path, what: &str) -> Result<Lock> {
        let file = disk::open_private(path);
        let mut file = file.doing(|| format!("cannot open `{}`", path.display()))?;
        if !lock_with_retries(&file).map_err(|cause| lock_failure_error(cause, path))? {
            return Err(lock_in_use_error(&mut file, what));
        }
        // The lock file may have been deleted or replaced while this process waited for the lock.
        if !disk::is_at(&file, path) {
            return Err(Error::new(
                Kind::NotFound,
                format!("{what} was just deleted"),
            ));
        }
        let holder = Holder::this();
        let mut lock = Lock { file, holder };
        if previous.is_some() && read_holder(&mut lock.file).as_ref() != previous {
            let message = format!("{what} was just used by another process");
            return Err(Error::new(Kind::Locked, message).with_hint("run the command again"));
        }
        let written = write_holder(&lock.file, &lock.holder);
        written.doing(|| format!("cannot write `{}`", path.display()))?;
        Ok(lock)
    }

    /// Renames the folder that holds this lock, and returns the lock at its new place. The caller syncs the parent
    /// folder. Fails if the lock had to be closed for the rename, and another process has taken it meanwhile.
    pub(super) fn rename_folder(self, from: &Path, to: &Path, what: &str) -> Result<Lock> {
        if fs::rename(from, to).is_ok() {
            return Ok(self);
        }
        let holder = self.holder.clone();
        drop(self);
        let mut renamed = fs::rename(from, to);
        for doublings in 0..RENAME_RETRIES {
            renamed = renamed.or_else(|_| {
                std::thread::sleep(PAUSE * (1 << doublings));
                fs::rename(from, to)
            });
        }
        let doing = || format!("cannot rename `{}` to `{}`", from.display(), to.display());
        renamed.doing(doing).map_err(|error| match error.kind() {
            Kind::Failed => error.with_further_hint(USE_A_LOCAL_FOLDER),
            _ => error,
        })?;
        Lock::take_after(Some(&holder), &to.join("lock"), what)
    }

    /// Deletes the `folder` that holds this lock. The folder is hidden first, so that a crash leaves no incomplete job
    /// or run; that step is durable on return.
    pub(super) fn delete_folder(self, folder: &Path, what: &str) -> Result<()> {
        let name = folder.file_name().unwrap_or_default().display();
        let hidden = folder.with_file_name(format!("{REMOVED}{name}"));
        durable::delete_folder_without_sync(&hidden)?;
        match self.rename_folder(folder, &hidden, what) {
            Ok(lock) => drop(lock),
            // The process that has taken the lock keeps its job.
            Err(error) if error.kind() == Kind::Locked => {
                return durable::rename(&hidden, folder).and(Err(error));
            }
            // Another process has found the hidden folder unlocked, and is deleting it.
            Err(error) if error.kind() == Kind::NotFound && !folder.exists() => {}
            Err(error) => return Err(error),
        }
        durable::sync_parent(folder)?;
        // What a share still keeps is deleted by the next process that opens the state directory.
        durable::delete_folder(&hidden)
    }
}

/// Returns whether any process holds the lock at `path`, together with that process if it has already written its name
/// into the lock file.
pub(super) fn read_lock_status(path: &Path) -> Result<(bool, Option<Holder>)> {
    let mut file = match File::open(path) {
        Ok(file) => file,
        Err(cause) if cause.kind() == std::io::ErrorKind::NotFound => return Ok((false, None)),
        Err(cause) => return Err(cause).doing(|| format!("cannot open `{}`", path.display())),
    };
    match file.try_lock_shared() {
        Ok(()) => {
            release(&file);
            Ok((false, None))
        }
        Err(TryLockError::WouldBlock) => Ok((true, read_holder(&mut file))),
        Err(TryLockError::Error(cause)) => Err(lock_failure_error(cause, path)),
    }
}

/// Checks that this file system supports locks. Without them, two processes could work on the same job.
pub(super) fn check_lock_support(file: &File, path: &Path) -> Result<()> {
    match lock_with_retries(file) {
        Ok(_) => Ok(()),
        Err(cause) => Err(lock_failure_error(cause, path)),
    }
}

fn lock_failure_error(cause: std::io::Error, path: &Path) -> Error {
    if disk::is_unsupported(&cause) {
        return Error::new(
            Kind::Failed,
            format!(
                "the file system of `{}` does not support file locks",
                path.display()
            ),
        )
        .with_cause(cause)
        .with_hint(USE_A_LOCAL_FOLDER);
    }
    from_io(cause, &format!("cannot lock `{}`", path.display()))
}

fn lock_with_retries(file: &File) -> std::io::Result<bool> {
    for left in (0..TRIES).rev() {
        match file.try_lock() {
            Ok(()) => return Ok(true),
            Err(TryLockError::WouldBlock) if left > 0 => std::thread::sleep(PAUSE),
            Err(TryLockError::WouldBlock) => {}
            Err(TryLockError::Error(cause)) => return Err(cause),
        }
    }
    Ok(false)
}

fn lock_in_use_error(file: &mut File, what: &str) -> Error {
    let by =
        read_holder(file).map_or_else(|| "another process".to_owned(), |holder| holder.to_string());
    Error::new(Kind::Locked, format!("{what} is in use by {by}"))
        .with_hint(printed::hint_for_running_job("stop it"))
}

fn write_holder(file: &File, holder: &Holder) -> std::io::Result<()> {
    let text = serde_json::to_vec(holder)?;
    file.set_len(0)?;
    file.write_all_at(&text, 0)
}

/// Reads the process that the lock file names as its holder; `None` if no holder has been written yet.
fn read_holder(file: &mut File) -> Option<Holder> {
    let mut text = String::new();
    file.read_to_string(&mut text).ok()?;
    serde_json::from_str(&text).ok()
}

/// An exclusive claim on a piece of work, which one process of this state directory holds at a time. Dropping it
/// deletes its file.
#[derive(Debug)]
pub struct Claim {
    path: PathBuf,
    _lock: Lock,
}

impl Claim {
    /// Takes the claim whose file is at `path`. Fails with [`Kind::Locked`] if another process holds it.
    pub(super) fn take(path: &Path, what: &str) -> Result<Claim> {
        // Remove an unreadable claim, so that a killed process of another user does not block this work for ever. That
        // user's job is ignored, too.
        if File::open(path).is_err_and(|it| it.kind() == std::io::ErrorKind::PermissionDenied) {
            let _ = fs::remove_file(path);
        }
        let mut tries = TRIES;
        loop {
            match Lock::take(path, what) {
                // The previous holder deleted the file after we opened it and before we locked it. Try again.
                Err(error) if error.kind() == Kind::NotFound && tries > 0 => tries -= 1,
                taken => {
                    return Ok(Claim {
                        path: path.to_owned(),
                        _lock: taken?,
                    });
                }
            }
        }
    }
}

impl Drop for Claim {
    fn drop(&mut self) {
        // A leftover file does no harm, because only the lock counts.
        let _ = fs::remove_file(&self.path);
    }
}

pub(super) fn is_folder_locked(folder: &Path) -> bool {
    // If in doubt, treat the folder as in use and keep it.
    read_lock_status(&folder.join("lock")).map_or(true, |(is_held, _)| is_held)
}

pub(super) fn is_older_than(path: &Path, age: Duration) -> bool {
    let modified = fs::metadata(path).and_then(|metadata| metadata.modified());
    modified
        .ok()
        .and_then(|time| SystemTime::now().duration_since(time).ok())
        .is_some_and(|passed| passed > age)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lock_is_released_although_a_child_still_has_its_file() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("lock");
        let lock = Lock::take(&path, "the job").unwrap();
        let _inherited = lock.file.try_clone().unwrap();
        drop(lock);
        Lock::take(&path, "the job").unwrap();
    }

    #[test]
    fn a_closed_lock_is_taken_again_only_if_no_other_process_has_held_it() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("lock");
        let take_after = |holder: &Holder| Lock::take_after(Some(holder), &path, "the job");
        let first = Lock::take(&path, "the job").unwrap().holder.clone();
        let lock = take_after(&first).unwrap();
        let own = lock.holder.clone();
        assert_eq!(take_after(&own).unwrap_err().kind(), Kind::Locked);
        let other = Holder {
            pid: own.pid + 1,
            ..own.clone()
        };
        write_holder(&lock.file, &other).unwrap();
        drop(lock);
        assert_eq!(take_after(&own).unwrap_err().kind(), Kind::Locked);
        assert_eq!(read_lock_status(&path).unwrap(), (false, None));
    }

    #[test]
    fn a_file_system_without_locks_is_refused_with_a_hint() {
        use rustix::io::Errno;
        for errno in [Errno::NOLCK, Errno::NOSYS, Errno::OPNOTSUPP] {
            let error = lock_failure_error(errno.into(), Path::new("/nfs/state"));
            assert_eq!(
                error.message(),
                "the file system of `/nfs/state` does not support file locks"
            );
            assert!(error.hint().unwrap().contains("--state-dir"), "{errno:?}");
        }
        let error = lock_failure_error(Errno::IO.into(), Path::new("/nfs/state"));
        assert!(error.message().starts_with("cannot lock `/nfs/state`"));
    }
}
