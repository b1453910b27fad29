//! Wraps the destination of a backup, so that a process stops changing it once another process has taken the job over.
//!
//! Every change checks the lease first, but a process may be frozen between the check and the request. So the name of a
//! part follows from its bytes, and a part that was written too late is deleted again. The files that describe an
//! archive are replaced only if they are still what they were before the check.

use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;

use super::Checkpoint;
use crate::error::{Error, Kind, Result};
use crate::storage::small_file::read_bytes;
use crate::storage::{AppendFile, Handle, MANIFEST, Storage, Swapped, Written};

const METADATA: &str = "metadata.json";

/// The most bytes that are read of a manifest or of `metadata.json`.
const LONGEST: u64 = 1 << 30;

pub(super) struct FencedStorage {
    pub inner: Arc<dyn Storage>,
    pub checkpoint: Arc<Checkpoint>,
}

impl FencedStorage {
    /// Fails if another process has taken the job over. With `always`, asks the checkpoint even if the lease is still
    /// valid. Other errors are ignored here, because they stop the job at its next step.
    fn check_still_owner(&self, always: bool) -> Result<()> {
        match self.checkpoint.check_leases(always) {
            Err(error) if error.kind() == Kind::Locked => Err(error),
            _ => Ok(()),
        }
    }

    /// Returns the storage for a change, after the checkpoint has confirmed that this process still owns the job.
    fn storage_if_still_owner(&self) -> Result<&dyn Storage> {
        self.check_still_owner(true).map(|()| &*self.inner)
    }

    /// Deletes a part that this process has written after another one took the job over. The part stays if the finished
    /// archive lists it, if the archive is still being written, or if the destination is append-only.
    fn remove_part_after_takeover(&self, key: &str) -> Result<()> {
        let (Some((archive, _)), Some((_, name))) = (key.split_once('/'), key.rsplit_once('/'))
        else {
            return Ok(());
        };
        let is_kept = match read_bytes(&*self.inner, &format!("{archive}/{MANIFEST}"), LONGEST)? {
            Some(manifest) => memchr::memmem::find(&manifest, name.as_bytes()).is_some(),
            None => self.inner.exists(&format!("{archive}/{METADATA}"))?,
        };
        if is_kept || self.inner.is_append_only() {
            Ok(())
        } else {
            self.inner.remove(key)
        }
    }
}

impl Storage for FencedStorage {
    fn put(&self, key: &str, bytes: &[u8]) -> Result<()> {
        if !matches!(key.rsplit_once('/'), Some((_, MANIFEST | METADATA))) {
            return self.storage_if_still_owner()?.put(key, bytes);
        }
        let before = read_bytes(&*self.inner, key, LONGEST)?;
        // A process that takes over and finds this file also needs the job's files that were made for it, so record
        // those first.
        self.checkpoint.upload_held_logs()?;
        if self.inner.is_append_only() {
            return self.inner.put(key, bytes);
        }
        match self.inner.swap(key, before.as_deref(), bytes)? {
            Swapped::Yes => Ok(()),
            Swapped::Unsupported => self.inner.put(key, bytes),
            Swapped::No(_) => {
                self.check_still_owner(true)?;
                let path = self.path(key);
                let message = format!("another process has just written `{}`", path.display());
                Err(Error::transient(message))
            }
        }
    }

    fn write(&self, key: &str, bytes: &[u8]) -> Result<Box<dyn Written>> {
        self.check_still_owner(false)?;
        let written = self.inner.write(key, bytes);
        self.check_still_owner(true)
            .or_else(|fenced| self.remove_part_after_takeover(key).and(Err(fenced)))?;
        written
    }

    fn impatient(&self) -> Option<Arc<dyn Storage>> {
        Some(Arc::new(FencedStorage {
            inner: self.inner.impatient()?,
            checkpoint: self.checkpoint.clone(),
        }))
    }

    fn has_late_writers(&self) -> bool {
        true
    }

    fn make_folder(&self, key: &str) -> Result<()> {
        self.check_still_owner(false)?;
        self.inner.make_folder(key)
    }

    fn create(&self, key: &str, bytes: &[u8]) -> Result<bool> {
        self.storage_if_still_owner()?.create(key, bytes)
    }

    fn swap(&self, key: &str, from: Option<&[u8]>, to: &[u8]) -> Result<Swapped> {
        self.storage_if_still_owner()?.swap(key, from, to)
    }

    fn append_file(&self, key: &str) -> Result<Box<dyn AppendFile>> {
        self.storage_if_still_owner()?.append_file(key)
    }

    fn rename(&self, from: &str, to: &str) -> Result<()> {
        self.storage_if_still_owner()?.rename(from, to)
    }

    fn replace(&self, from: &str, to: &str) -> Result<()> {
        self.storage_if_still_owner()?.replace(from, to)
    }

    fn remove(&self, key: &str) -> Result<()> {
        self.storage_if_still_owner()?.remove(key)
    }

    fn remove_file(&self, key: &str) -> Result<()> {
        self.storage_if_still_owner()?.remove_file(key)
    }

    fn remove_empty(&self, folder: &str) -> Result<()> {
        self.inner.remove_empty(folder)
    }

    fn is_append_only(&self) -> bool {
        self.inner.is_append_only()
    }

    fn read(&self, key: &str) -> Result<Box<dyn Handle>> {
        self.inner.read(key)
    }

    fn read_whole(&self, key: &str, limit: u64) -> Result<Vec<u8>> {
        self.inner.read_whole(key, limit)
    }

    fn exists(&self, key: &str) -> Result<bool> {
        self.inner.exists(key)
    }

    fn has_file(&self, key: &str) -> Result<bool> {
        self.inner.has_file(key)
    }

    fn is_folder(&self, key: &str) -> Result<bool> {
        self.inner.is_folder(key)
    }

    fn list(&self, folder: &str) -> Result<Vec<(String, u64)>> {
        self.inner.list(folder)
    }

    fn list_starting(&self, start: &str) -> Result<Vec<(String, u64)>> {
        self.inner.list_starting(start)
    }

    fn can_rename(&self) -> bool {
        self.inner.can_rename()
    }

    fn locked_until(&self, key: &str) -> Result<Option<Timestamp>> {
        self.inner.locked_until(key)
    }

    fn sync_folder(&self, key: &str) -> Result<()> {
        self.inner.sync_folder(key)
    }

    fn check_writable(&self) -> Result<Option<String>> {
        self.inner.check_writable()
    }

    fn check_permitted(&self) -> Result<()> {
        self.inner.check_permitted()
    }

    fn free_bytes(&self) -> Result<u64> {
        self.inner.free_bytes()
    }

    fn path(&self, key: &str) -> PathBuf {
        self.inner.path(key)
    }
}
