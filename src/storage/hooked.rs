//! A storage that reports every change to a listener before it happens. The listener can make the change fail.
//!
//! Tests use it to check the order of calls, to simulate a full disk at the n-th write, and to stop at every step.

use std::path::PathBuf;
use std::sync::Arc;

use super::{AppendFile, Handle, Storage, Swapped, Written};
use crate::error::Result;

/// A storage operation that [`Hooked`] reports to its listener before it happens.
#[derive(Clone, Debug, PartialEq, Eq)]
#[allow(missing_docs)]
pub enum Call {
    MakeFolder(String),
    Put(String),
    Open(String),
    Write {
        key: String,
        offset: u64,
        length: usize,
    },
    Truncate {
        key: String,
        length: u64,
    },
    Sync(String),
    Rename {
        from: String,
        to: String,
    },
    Replace {
        from: String,
        to: String,
    },
    Remove(String),
    SyncFolder(String),
    /// A query for the free space, which changes nothing. An error here simulates a full disk.
    FreeBytes,
}

type Listener = Arc<dyn Fn(&Call) -> Result<()> + Send + Sync>;

/// A storage wrapper that reports each change to a listener first. The listener can make the change fail.
#[derive(Clone)]
pub struct Hooked {
    inner: Arc<dyn Storage>,
    listener: Listener,
    can_rename: bool,
}

impl Hooked {
    /// Wraps `inner`. `listener` is called before every change; if it returns an error, the call fails with it.
    pub fn new(
        inner: Arc<dyn Storage>,
        listener: impl Fn(&Call) -> Result<()> + Send + Sync + 'static,
    ) -> Self {
        Hooked {
            can_rename: inner.can_rename(),
            inner,
            listener: Arc::new(listener),
        }
    }

    /// Makes this storage report that it cannot rename, as an object store does.
    #[must_use]
    pub fn without_rename(self) -> Self {
        Hooked {
            can_rename: false,
            ..self
        }
    }

    fn notify(&self, call: Call) -> Result<&dyn Storage> {
        (self.listener)(&call)?;
        Ok(&*self.inner)
    }

    fn wrap_file<T>(&self, key: &str, inner: T) -> HookedFile<T> {
        HookedFile {
            inner,
            key: key.to_owned(),
            listener: self.listener.clone(),
        }
    }
}

impl Storage for Hooked {
    fn make_folder(&self, key: &str) -> Result<()> {
        self.notify(Call::MakeFolder(key.into()))?.make_folder(key)
    }

    fn put(&self, key: &str, bytes: &[u8]) -> Result<()> {
        self.notify(Call::Put(key.into()))?.put(key, bytes)
    }

    fn create(&self, key: &str, bytes: &[u8]) -> Result<bool> {
        self.notify(Call::Put(key.into()))?.create(key, bytes)
    }

    fn is_append_only(&self) -> bool {
        self.inner.is_append_only()
    }

    fn swap(&self, key: &str, from: Option<&[u8]>, to: &[u8]) -> Result<Swapped> {
        self.notify(Call::Put(key.into()))?.swap(key, from, to)
    }

    fn write(&self, key: &str, bytes: &[u8]) -> Result<Box<dyn Written>> {
        let call = Call::Write {
            key: key.into(),
            offset: 0,
            length: bytes.len(),
        };
        let written = self.notify(call)?.write(key, bytes)?;
        Ok(Box::new(self.wrap_file(key, written)))
    }

    fn append_file(&self, key: &str) -> Result<Box<dyn AppendFile>> {
        let inner = self.notify(Call::Open(key.into()))?.append_file(key)?;
        Ok(Box::new(self.wrap_file(key, inner)))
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

    fn is_folder(&self, key: &str) -> Result<bool> {
        self.inner.is_folder(key)
    }

    fn list(&self, folder: &str) -> Result<Vec<(String, u64)>> {
        self.inner.list(folder)
    }

    fn locked_until(&self, key: &str) -> Result<Option<jiff::Timestamp>> {
        self.inner.locked_until(key)
    }

    fn can_rename(&self) -> bool {
        self.can_rename
    }

    fn rename(&self, from: &str, to: &str) -> Result<()> {
        self.notify(Call::Rename {
            from: from.into(),
            to: to.into(),
        })?
        .rename(from, to)
    }

    fn replace(&self, from: &str, to: &str) -> Result<()> {
        let call = Call::Replace {
            from: from.into(),
            to: to.into(),
        };
        self.notify(call)?.replace(from, to)
    }

    fn remove(&self, key: &str) -> Result<()> {
        self.notify(Call::Remove(key.into()))?.remove(key)
    }

    fn remove_empty(&self, folder: &str) -> Result<()> {
        self.notify(Call::Remove(folder.into()))?
            .remove_empty(folder)
    }

    fn sync_folder(&self, key: &str) -> Result<()> {
        self.notify(Call::SyncFolder(key.into()))?.sync_folder(key)
    }

    fn check_writable(&self) -> Result<Option<String>> {
        self.inner.check_writable()
    }

    fn check_permitted(&self) -> Result<()> {
        self.inner.check_permitted()
    }

    fn free_bytes(&self) -> Result<u64> {
        self.notify(Call::FreeBytes)?.free_bytes()
    }

    fn path(&self, key: &str) -> PathBuf {
        self.inner.path(key)
    }
}

struct HookedFile<T> {
    inner: T,
    key: String,
    listener: Listener,
}

impl Handle for HookedFile<Box<dyn AppendFile>> {
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> Result<()> {
        self.inner.read_exact_at(buffer, offset)
    }

    fn read_at(&self, buffer: &mut [u8], offset: u64) -> std::io::Result<usize> {
        self.inner.read_at(buffer, offset)
    }

    fn length(&self) -> Result<u64> {
        self.inner.length()
    }
}

impl AppendFile for HookedFile<Box<dyn AppendFile>> {
    fn write_at(&self, bytes: &[u8], offset: u64) -> Result<()> {
        (self.listener)(&Call::Write {
            key: self.key.clone(),
            offset,
            length: bytes.len(),
        })?;
        self.inner.write_at(bytes, offset)
    }

    fn truncate(&self, length: u64) -> Result<()> {
        (self.listener)(&Call::Truncate {
            key: self.key.clone(),
            length,
        })?;
        self.inner.truncate(length)
    }

    fn sync(&self) -> Result<()> {
        (self.listener)(&Call::Sync(self.key.clone()))?;
        self.inner.sync()
    }
}

impl Written for HookedFile<Box<dyn Written>> {
    fn sync(&self) -> Result<()> {
        (self.listener)(&Call::Sync(self.key.clone()))?;
        self.inner.sync()
    }
}
