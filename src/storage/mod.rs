//! Stores objects under keys at a destination. Objects are written whole; local folders also have files that can
//! grow.
//!
//! Keys are relative paths with `/`. Each method documents what is durable on return. Nothing is locked.
//! [`Destination::parse`] parses the location that a user typed, and [`open`] returns its storage: a local folder
//! ([`Local`]) or a bucket of an object store. [`Staging`] manages an archive until it is published. [`Hooked`] wraps
//! any storage, reports every change before it happens, and can make it fail.
//!
//! At a destination that a backup with `--append-only` has marked, [`open`] keeps hidden files as revisions that are
//! created once.
//!
//! [`Storage`] is a trait of its own, and `object_store` is used only behind it. A document is one file that grows, is
//! truncated on resume, and gets its final header at the end, but `object_store` writes only whole objects. Local archives
//! also need modes for files and folders, and must not be written through symbolic links; its local store has neither.

mod append_only;
mod destination;
mod hooked;
mod local;
mod remote;
mod revisions;
pub(crate) mod small_file;
mod staging;

pub use destination::{Destination, hurried, is_remote, open, open_for_group};
pub(crate) use destination::{
    OpenStorageCache, StorageWriteOptions, open_revision_pruner, open_with_write_options,
    open_without_append_only_guard,
};
pub use hooked::{Call, Hooked};
pub use local::Local;
pub(crate) use remote::meaning::{is_cold_storage_error, is_object_lock_error};
pub(crate) use staging::MANIFEST;
pub use staging::Staging;

use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::error::{Error, Kind, Result};

/// Stores the files of archives under keys, in a local folder or in an object store. Keys are relative paths with `/`.
pub trait Storage: Send + Sync {
    /// Creates the folder `key` and its parents. The empty key is the destination itself.
    fn make_folder(&self, key: &str) -> Result<()>;

    /// Writes a whole object and replaces an existing one. If the call is interrupted, the object has either its old
    /// or its new content. Content and name are durable on return.
    fn put(&self, key: &str, bytes: &[u8]) -> Result<()>;

    /// Writes a whole object, unless one with this key exists. Returns true if the object now has these bytes, so the
    /// call may be repeated.
    fn create(&self, key: &str, bytes: &[u8]) -> Result<bool> {
        match self.read_whole(key, bytes.len() as u64) {
            Err(error) if error.kind() == Kind::NotFound => self.put(key, bytes).map(|()| true),
            Err(error) if error.kind() == Kind::Difference => Ok(false),
            present => Ok(present? == bytes),
        }
    }

    /// True if the files of archives can be neither removed nor written again with other bytes.
    fn is_append_only(&self) -> bool {
        false
    }

    /// True if a process whose job was taken over may still write here. A key must then never be reused for other
    /// content.
    fn has_late_writers(&self) -> bool {
        false
    }

    /// Writes `to` as the object `key` only if its present content is `from`, or if it is missing and `from` is `None`.
    /// Of several runs that change the same value at once, exactly one succeeds. May be repeated: if the content is
    /// already `to`, the result is `Swapped::Yes`.
    ///
    /// Local folders have no conditional writes: network file systems do not keep such a promise.
    fn swap(&self, key: &str, from: Option<&[u8]>, to: &[u8]) -> Result<Swapped> {
        let _ = (key, from, to);
        Ok(Swapped::Unsupported)
    }

    /// Writes a whole object. Its content is durable after [`Written::sync`], and its name after
    /// [`Storage::sync_folder`]. A crash before that may leave a part of the object.
    fn write(&self, key: &str, bytes: &[u8]) -> Result<Box<dyn Written>>;

    /// Returns a copy of this storage whose [`Storage::write`] does not retry an upload that is cut or times out, but
    /// returns the error. This suits a caller that can make its objects smaller. `None` if the storage uploads nothing.
    fn impatient(&self) -> Option<Arc<dyn Storage>> {
        None
    }

    /// Opens a file that can be changed in place, and creates it if it is missing. Its name is durable after
    /// [`Storage::sync_folder`]. Object stores do not support this.
    fn append_file(&self, key: &str) -> Result<Box<dyn AppendFile>>;

    /// Opens an object for reading.
    fn read(&self, key: &str) -> Result<Box<dyn Handle>>;

    /// Gives a remote storage an empty file in which to cache the downloads of its handles, as far as there is room.
    fn keep_downloads(&self, file: std::fs::File) {
        drop(file);
    }

    /// Reads a whole object. One that is longer than `limit` bytes is an error of kind `Difference`.
    fn read_whole(&self, key: &str, limit: u64) -> Result<Vec<u8>> {
        let object = self.read(key)?;
        let length = object.length()?;
        if length > limit {
            return Err(file_too_long_error(&self.path(key), length));
        }
        let mut bytes = vec![0; length as usize];
        object.read_exact_at(&mut bytes, 0)?;
        Ok(bytes)
    }

    /// True if a file or folder with this name exists.
    fn exists(&self, key: &str) -> Result<bool>;

    /// True if the file exists. Saves a request over [`Storage::exists`], but `key` must not name a folder.
    fn has_file(&self, key: &str) -> Result<bool> {
        self.exists(key)
    }

    /// True if a folder with this name exists.
    fn is_folder(&self, key: &str) -> Result<bool>;

    /// The entries of a folder, sorted by name, with their lengths in bytes; empty if the folder does not exist.
    fn list(&self, folder: &str) -> Result<Vec<(String, u64)>>;

    /// Lists the top-level entries of the destination whose names start with `start`, with their lengths in bytes.
    fn list_starting(&self, start: &str) -> Result<Vec<(String, u64)>> {
        let mut entries = self.list("")?;
        entries.retain(|(name, _)| name.starts_with(start));
        Ok(entries)
    }

    /// False if the store does not support [`Storage::rename`] and [`Storage::replace`].
    fn can_rename(&self) -> bool {
        true
    }

    /// Renames a file or folder. Fails with `Mismatch` if the new name exists. The new name is durable on return.
    fn rename(&self, from: &str, to: &str) -> Result<()>;

    /// Atomically replaces a file by another one. The new name is durable on return. Only for editing an archive.
    fn replace(&self, from: &str, to: &str) -> Result<()>;

    /// Removes a file, or a folder with its content. A missing one is not an error.
    fn remove(&self, key: &str) -> Result<()>;

    /// Removes a file. Saves a request over [`Storage::remove`], but `key` must not name a folder.
    fn remove_file(&self, key: &str) -> Result<()> {
        self.remove(key)
    }

    /// The time until which the store locks an object against deletion, if it reports one. For a legal hold this is the
    /// last possible time.
    fn locked_until(&self, key: &str) -> Result<Option<jiff::Timestamp>> {
        let _ = key;
        Ok(None)
    }

    /// Removes a folder if it is empty. Object stores have no empty folders.
    fn remove_empty(&self, folder: &str) -> Result<()>;

    /// Makes the names in a folder durable.
    fn sync_folder(&self, key: &str) -> Result<()>;

    /// Checks that objects can be written, and removes its test file again. Returns a warning about the destination,
    /// if there is one.
    fn check_writable(&self) -> Result<Option<String>>;

    /// Checks access to the destination without writing anything, unlike [`Storage::check_writable`]. A local folder
    /// must permit writing, and a bucket must permit a listing.
    fn check_permitted(&self) -> Result<()>;

    /// The number of bytes that can still be written; `u64::MAX` without a limit.
    fn free_bytes(&self) -> Result<u64>;

    /// The path of a key, as a user would type it.
    fn path(&self, key: &str) -> PathBuf;
}

fn file_too_long_error(path: &Path, length: u64) -> Error {
    let message = format!(
        "`{}` has {length} bytes, more than any archive needs",
        path.display()
    );
    Error::new(Kind::Difference, message)
}

/// The outcome of a conditional write with [`Storage::swap`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Swapped {
    /// The object has the new value.
    Yes,
    /// Nothing was written: the object has this value, or there is none.
    No(Option<Vec<u8>>),
    /// Nothing was written: this storage has no conditional writes.
    Unsupported,
}

/// A stored object that is open for reading at any offset. Offsets count from the start of the object.
pub trait Handle: Send + Sync {
    /// Fills `buffer` with the bytes at `offset`. If the object ends before that, the error has the kind
    /// `Difference`.
    fn read_exact_at(&self, buffer: &mut [u8], offset: u64) -> Result<()>;

    /// Reads at most the length of `buffer` from `offset`; returns 0 at the end.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize>;

    /// The length of the object, in bytes.
    fn length(&self) -> Result<u64>;

    /// A text that changes when the object is written, such as its length and its time; `None` if the storage has none.
    /// A local file reports its present state, and an object of a store its state when it was opened.
    fn version(&self) -> Result<Option<String>> {
        Ok(None)
    }
}

/// A file that can grow and whose content can be overwritten.
pub trait AppendFile: Handle {
    /// Writes all of `bytes` at `offset`.
    fn write_at(&self, bytes: &[u8], offset: u64) -> Result<()>;

    /// Truncates the file to `length` bytes.
    fn truncate(&self, length: u64) -> Result<()>;

    /// Makes the content durable.
    fn sync(&self) -> Result<()>;
}

/// An object that was written but may not be durable yet.
pub trait Written: Send {
    /// Makes the content durable.
    fn sync(&self) -> Result<()>;
}

/// The [`Written`] result of a write that is already durable, so its `sync` does nothing.
struct AlreadyDurable;

impl Written for AlreadyDurable {
    fn sync(&self) -> Result<()> {
        Ok(())
    }
}

/// The maximum size of a text file that is read into memory, in bytes.
const MAX_TEXT_FILE_BYTES: u64 = 64 << 20;

/// Reads a local file that the user named into memory. Fails if it is longer than 64 MiB, so that an endless file such
/// as a device cannot fill the memory.
pub fn read_small(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path)?;
    file.take(MAX_TEXT_FILE_BYTES + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > MAX_TEXT_FILE_BYTES {
        Err(io::Error::new(
            io::ErrorKind::InvalidData,
            format!("it is longer than {MAX_TEXT_FILE_BYTES} bytes"),
        ))
    } else {
        Ok(bytes)
    }
}

/// Like [`read_small`], for text as editors save it: UTF-8, or UTF-16 with a byte order mark. The result has no such
/// mark, and its lines end with a line feed.
pub fn read_small_text(path: &Path) -> io::Result<String> {
    decode_text(&read_small(path)?)
        .ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "it is not UTF-8"))
}

/// Opens a text file of any length and returns its lines. UTF-16, and lines that end with a carriage return alone, are
/// supported only in a file smaller than [`MAX_TEXT_FILE_BYTES`].
pub(crate) fn text_lines(path: &Path) -> io::Result<io::Lines<impl io::BufRead + use<>>> {
    let mut file = std::fs::File::open(path)?;
    let mut start = Vec::new();
    let is_whole = file
        .by_ref()
        .take(MAX_TEXT_FILE_BYTES)
        .read_to_end(&mut start)?
        < MAX_TEXT_FILE_BYTES as usize;
    if is_whole && let Some(text) = decode_text(&start) {
        start = text.into_bytes();
    } else if start.starts_with("\u{feff}".as_bytes()) {
        start.drain(..3);
    }
    let rest = file.take(if is_whole { 0 } else { u64::MAX });
    let text = io::BufReader::new(io::Cursor::new(start).chain(rest));
    Ok(io::BufRead::lines(text))
}

/// Decodes the bytes of a text file as [`read_small_text`] does; `None` unless they are UTF-8, or UTF-16 with a byte
/// order mark.
///
/// `encoding_rs_io` would replace damaged UTF-16 silently, so that a damaged passphrase file gave another passphrase.
pub(crate) fn decode_text(bytes: &[u8]) -> Option<String> {
    let wide = |unit: fn([u8; 2]) -> u16| {
        let (pairs, rest) = bytes.as_chunks();
        if !rest.is_empty() {
            return None;
        }
        let units: Vec<u16> = pairs.iter().copied().map(unit).collect();
        String::from_utf16(&units).ok()
    };
    let text = match bytes {
        [0xff, 0xfe, ..] => wide(u16::from_le_bytes)?,
        [0xfe, 0xff, ..] => wide(u16::from_be_bytes)?,
        // UTF-16 without a mark would pass for UTF-8.
        [1..=255, 0, 1..=255, 0, ..] | [0, 1..=255, 0, 1..=255, ..] => return None,
        _ => std::str::from_utf8(bytes).ok()?.to_owned(),
    };
    let text = text
        .trim_start_matches('\u{feff}')
        .trim_end_matches('\u{1a}');
    Some(text.replace("\r\n", "\n").replace('\r', "\n"))
}

/// Reads a [`Handle`] as a stream from its start.
pub struct Stream {
    handle: Arc<dyn Handle>,
    offset: u64,
}

impl Stream {
    /// A stream over `handle`.
    pub fn new(handle: Box<dyn Handle>) -> Self {
        Stream::shared(handle.into())
    }

    /// A stream over a `handle` that others read, too.
    pub(crate) fn shared(handle: Arc<dyn Handle>) -> Self {
        Stream { handle, offset: 0 }
    }
}

impl io::Read for Stream {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.handle.read_at(buffer, self.offset)?;
        self.offset += count as u64;
        Ok(count)
    }
}

/// Converts the error "not found" to `None`.
pub(crate) fn none_if_not_found<T>(outcome: Result<T>) -> Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == Kind::NotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_endless_file_is_refused() {
        let error = read_small(Path::new("/dev/zero")).unwrap_err();
        assert!(error.to_string().contains("longer than"), "{error}");
        assert!(read_small(Path::new("/dev/null")).unwrap().is_empty());
    }

    /// Passphrase files are decoded in this way, and another passphrase would lock an archive.
    #[test]
    fn a_text_is_the_same_however_an_editor_has_saved_it() {
        for saved in [
            &b"pw\n"[..],
            b"pw\r",
            b"pw\r\n\x1a",
            b"\xef\xbb\xbfpw\r\n",
            b"\xff\xfep\0w\0\r\0\n\0",
            b"\xfe\xff\0p\0w\0\r\0\n",
        ] {
            assert_eq!(decode_text(saved).as_deref(), Some("pw\n"), "{saved:?}");
        }
    }

    #[test]
    fn damaged_or_unmarked_utf_16_is_refused() {
        for saved in [&b"\xff\xfep\0w"[..], b"\xff\xfep\0\0\xd8", b"p\0w\0"] {
            assert_eq!(decode_text(saved), None, "{saved:?}");
        }
    }
}
