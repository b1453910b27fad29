//! Destinations where objects are created once, and neither replaced nor deleted.
//!
//! The first backup with `--append-only` marks its destination. From then on every run, with or without the flag, keeps the
//! hidden files beside the archives as [`FileRevisions`]. Leases, readers and marks therefore work as anywhere else, except that a
//! listing still shows a removed file. The files of archives are protected only in a run with the flag, because a prune must
//! delete them.

use std::path::PathBuf;
use std::sync::Arc;

use jiff::Timestamp;

use super::revisions::FileRevisions;
use super::staging::{APPEND_ONLY_MARKER_FILE as MARK, is_key_of_unfinished_archive};
use super::{AlreadyDurable, AppendFile, Handle, Storage, Swapped, Written};
use crate::error::{Error, Kind, Restart, Result};
use crate::sync::Mutex;

const MARKER_TEXT: &[u8] =
    b"Backups only create objects here. Later contents of the hidden files are in .revisions.\n";

/// A storage wrapper that enforces `--append-only`, and keeps hidden files as revisions at a marked destination.
pub(super) struct AppendOnlyGuard {
    inner: Arc<dyn Storage>,
    /// True if this run may only create objects.
    is_append_only: bool,
    /// Whether the destination has the marker file `.append-only`, once that is known.
    is_marked: Mutex<Option<bool>>,
}

impl AppendOnlyGuard {
    pub fn new(inner: Arc<dyn Storage>, is_append_only: bool) -> Self {
        AppendOnlyGuard {
            inner,
            is_append_only,
            is_marked: Mutex::new(is_append_only.then_some(true)),
        }
    }

    /// The revisions of the hidden file `key`; `None` if `key` is stored as a plain object.
    fn revisions<'a>(&'a self, key: &'a str) -> Result<Option<FileRevisions<'a>>> {
        if !key.starts_with('.') || is_key_of_unfinished_archive(key) {
            return Ok(None);
        }
        let storage = &*self.inner;
        let known = *self.is_marked.lock();
        let is_marked = known.map_or_else(|| storage.has_file(MARK), Ok)?;
        *self.is_marked.lock() = Some(is_marked);
        Ok(is_marked.then_some(FileRevisions { storage, key }))
    }

    fn read_current_revision<T>(&self, key: &str, read: impl Fn(&str) -> Result<T>) -> Result<T> {
        let Some(revisions) = self.revisions(key)? else {
            return read(key);
        };
        revisions.read_current(read)?.1.ok_or_else(|| {
            let message = format!("cannot read `{}`: not found", self.path(key).display());
            Error::new(Kind::NotFound, message)
        })
    }

    /// Returns the inner storage in order to replace or delete `key`. Fails in a run with `--append-only`.
    fn inner_for_destructive_change(&self, key: &str) -> Result<&dyn Storage> {
        if self.is_append_only {
            return Err(self.append_only_error(key));
        }
        Ok(&*self.inner)
    }

    fn append_only_error(&self, key: &str) -> Error {
        let message = format!(
            "`{}` already exists, and --append-only neither replaces nor deletes it",
            self.path(key).display()
        );
        Error::new(Kind::Mismatch, message).with_restart_hint(Restart::start_over())
    }
}

impl Storage for AppendOnlyGuard {
    fn is_append_only(&self) -> bool {
        self.is_append_only
    }

    fn make_folder(&self, key: &str) -> Result<()> {
        self.inner.make_folder(key)
    }

    fn put(&self, key: &str, bytes: &[u8]) -> Result<()> {
        if let Some(revisions) = self.revisions(key)? {
            return revisions
                .write_or_remove_if(Some(bytes), |_| true)
                .map(drop);
        }
        if !self.is_append_only {
            return self.inner.put(key, bytes);
        }
        // Looks first, because some stores ignore the condition of a write.
        let is_stored = match self.inner.read_whole(key, bytes.len() as u64) {
            Err(error) if error.kind() == Kind::NotFound => self.inner.create(key, bytes)?,
            Err(error) if error.kind() == Kind::Difference => false,
            present => present? == bytes,
        };
        is_stored
            .then_some(())
            .ok_or_else(|| self.append_only_error(key))
    }

    fn create(&self, key: &str, bytes: &[u8]) -> Result<bool> {
        match self.revisions(key)? {
            Some(_) => Ok(self.swap(key, None, bytes)? == Swapped::Yes),
            None => self.inner.create(key, bytes),
        }
    }

    fn swap(&self, key: &str, from: Option<&[u8]>, to: &[u8]) -> Result<Swapped> {
        match self.revisions(key)? {
            Some(revisions) => revisions.write_or_remove_if(Some(to), |present| present == from),
            None => self.inner_for_destructive_change(key)?.swap(key, from, to),
        }
    }

    fn write(&self, key: &str, bytes: &[u8]) -> Result<Box<dyn Written>> {
        if self.is_append_only || self.revisions(key)?.is_some() {
            self.put(key, bytes)?;
            return Ok(Box::new(AlreadyDurable));
        }
        self.inner.write(key, bytes)
    }

    fn impatient(&self) -> Option<Arc<dyn Storage>> {
        Some(Arc::new(AppendOnlyGuard::new(
            self.inner.impatient()?,
            self.is_append_only,
        )))
    }

    fn append_file(&self, key: &str) -> Result<Box<dyn AppendFile>> {
        self.inner_for_destructive_change(key)?.append_file(key)
    }

    fn read(&self, key: &str) -> Result<Box<dyn Handle>> {
        self.read_current_revision(key, |key| self.inner.read(key))
    }

    fn keep_downloads(&self, file: std::fs::File) {
        self.inner.keep_downloads(file);
    }

    fn read_whole(&self, key: &str, limit: u64) -> Result<Vec<u8>> {
        self.read_current_revision(key, |key| self.inner.read_whole(key, limit))
    }

    fn exists(&self, key: &str) -> Result<bool> {
        match self.revisions(key)? {
            Some(revisions) => revisions.exists(),
            None => self.inner.exists(key),
        }
    }

    fn has_file(&self, key: &str) -> Result<bool> {
        match self.revisions(key)? {
            Some(revisions) => revisions.exists(),
            None => self.inner.has_file(key),
        }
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
        !self.is_append_only && self.inner.can_rename()
    }

    fn rename(&self, from: &str, to: &str) -> Result<()> {
        self.inner_for_destructive_change(from)?.rename(from, to)
    }

    fn replace(&self, from: &str, to: &str) -> Result<()> {
        self.inner_for_destructive_change(to)?.replace(from, to)
    }

    fn remove(&self, key: &str) -> Result<()> {
        let Some(revisions) = self.revisions(key)? else {
            return self.inner_for_destructive_change(key)?.remove(key);
        };
        if self.inner.is_folder(key)? {
            for (name, _) in self.inner.list(key)? {
                self.remove(&format!("{key}/{name}"))?;
            }
        } else if revisions.exists()? {
            revisions.write_or_remove_if(None, |_| true)?;
        }
        Ok(())
    }

    fn remove_file(&self, key: &str) -> Result<()> {
        match self.revisions(key)? {
            Some(_) => self.remove(key),
            None => self.inner_for_destructive_change(key)?.remove_file(key),
        }
    }

    fn locked_until(&self, key: &str) -> Result<Option<Timestamp>> {
        self.inner.locked_until(key)
    }

    fn remove_empty(&self, folder: &str) -> Result<()> {
        if self.is_append_only {
            return Ok(());
        }
        self.inner.remove_empty(folder)
    }

    fn sync_folder(&self, key: &str) -> Result<()> {
        self.inner.sync_folder(key)
    }

    /// Checks that objects can be written. A run with `--append-only` could not remove a test file, so it writes the
    /// destination's marker file instead.
    fn check_writable(&self) -> Result<Option<String>> {
        if !self.is_append_only {
            return self.inner.check_writable();
        }
        self.inner.check_permitted()?;
        if !self.inner.exists(MARK)? {
            self.inner.make_folder("")?;
            self.inner.create(MARK, MARKER_TEXT)?;
        }
        Ok(None)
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
