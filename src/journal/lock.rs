//! The lock of a job. The operating system releases it when the process ends, even if the process is killed.
//!
//! The content of the lock file only tells users who holds the lock.

use std::fs::{self, File, TryLockError};
use std::io::{Read, Write};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};

use crate::disk;
use crate::error::{Error, IoContext, Kind, Result};
use crate::journal::stamp;

/// The number of tries to take a lock. One try is not enough, because listing jobs takes each lock for a moment.
const TRIES: u32 = 5;
const PAUSE: Duration = Duration::from_millis(10);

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
}

impl Drop for Lock {
    fn drop(&mut self) {
        // A child process that is just starting shares the file, so closing it may not release the lock.
        let _ = self.file.unlock();
    }
}

impl Lock {
    /// Takes the lock and writes the holder into its file. `what` names the locked thing in the error.
    pub(super) fn take(path: &Path, what: &str) -> Result<Lock> {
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
        write_holder(&mut file).doing(|| format!("cannot write `{}`", path.display()))?;
        Ok(Lock { file })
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
            drop(Lock { file });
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
        .with_hint("use a folder on a local file system with `--state-dir`");
    }
    let outcome: std::io::Result<()> = Err(cause);
    match outcome.doing(|| format!("cannot lock `{}`", path.display())) {
        Err(error) => error,
        Ok(()) => Error::new(Kind::Failed, "cannot lock a file"),
    }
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
        .with_hint("wait until that process ends, or stop it")
}

fn write_holder(file: &mut File) -> std::io::Result<()> {
    let text = serde_json::to_vec(&Holder::this())?;
    file.set_len(0)?;
    file.write_all(&text)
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
