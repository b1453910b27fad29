//! Caches the entries of all archives at a destination in `.backup_catalog.json`, so that a listing need not open each
//! archive.
//!
//! The file is only a cache. Any number of runs may write it at once, and the change of any of them may be lost: a
//! missing entry is read from its archive again, and a cache that cannot be read counts as empty.

use serde::{Deserialize, Serialize};

use super::entry::Entry;
use crate::error::Result;
use crate::storage::small_file::{read_bytes, to_bytes};
use crate::storage::{Storage, Swapped};

/// The name of the file at a destination that caches the entries of all its archives.
pub const FILE: &str = ".backup_catalog.json";

/// The largest size, in bytes, of a cache file that is read. It is enough for many archives, each with a long note.
const MAX_FILE_BYTES: u64 = 256 << 20;

/// How often an update of the cache file is tried while other runs keep changing that file.
const MAX_UPDATE_TRIES: u32 = 5;

/// The JSON content of the cache file.
#[derive(Serialize, Deserialize)]
struct CacheFile {
    version: u32,
    archives: Vec<Entry>,
}

/// Reads the archive entries from the cache file of a destination. The list is empty if there is no file, or none that
/// this release can read.
pub fn cached(storage: &dyn Storage) -> Result<Vec<Entry>> {
    Ok(parse_cached_entries(
        &read_cache_bytes(storage)?.unwrap_or_default(),
    ))
}

/// Reads the bytes of the cache file, or `None` if it does not exist. A file that cannot be read, for example in cold
/// storage, counts as empty. Fails only if the retries are used up or the read is interrupted.
fn read_cache_bytes(storage: &dyn Storage) -> Result<Option<Vec<u8>>> {
    match read_bytes(storage, FILE, MAX_FILE_BYTES) {
        Err(error) if !error.is_inconclusive() => Ok(Some(Vec::new())),
        bytes => bytes,
    }
}

/// The archive entries in the bytes of a cache file. There are none if the bytes are damaged or of another version.
fn parse_cached_entries(bytes: &[u8]) -> Vec<Entry> {
    match serde_json::from_slice(bytes) {
        Ok(CacheFile {
            version: 1,
            archives,
        }) => archives,
        _ => Vec::new(),
    }
}

/// Applies `change` to the cached archive entries of a destination, and writes the cache file if its content differs.
/// If another run writes at the same time, `change` is applied again to the new content; on storage without conditional
/// writes, the last writer wins.
pub fn remember(storage: &dyn Storage, change: impl Fn(&mut Vec<Entry>)) -> Result<()> {
    for _ in 0..MAX_UPDATE_TRIES {
        let present = read_cache_bytes(storage)?;
        let mut archives = parse_cached_entries(present.as_deref().unwrap_or_default());
        change(&mut archives);
        let key = |entry: &Entry| {
            (
                entry.collection.clone(),
                entry.timestamp,
                entry.file.clone(),
            )
        };
        archives.sort_by_cached_key(key);
        let wanted = to_bytes(&CacheFile {
            version: 1,
            archives,
        })?;
        if present.as_ref() == Some(&wanted) {
            return Ok(());
        }
        if present.as_ref().is_some_and(Vec::is_empty) {
            return storage.put(FILE, &wanted);
        }
        match storage.swap(FILE, present.as_deref(), &wanted)? {
            Swapped::Yes => return Ok(()),
            Swapped::No(_) => {}
            Swapped::Unsupported => return storage.put(FILE, &wanted),
        }
    }
    // Too many runs change the cache at the same time. The next listing reads the missing entries from the archives.
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::super::entry::tests::entry;
    use super::*;
    use crate::storage::Local;

    #[test]
    fn an_unreadable_catalogue_is_empty_and_is_replaced() {
        let folder = tempfile::tempdir().unwrap();
        let storage = Local::at(folder.path());
        assert_eq!(cached(&storage).unwrap(), []);
        let one = entry("A", "x", 1);
        for damaged in ["", "{", "[]", r#"{"version":2,"archives":[]}"#, "\0\u{ff}"] {
            storage.put(FILE, damaged.as_bytes()).unwrap();
            assert_eq!(cached(&storage).unwrap(), [], "{damaged}");
            remember(&storage, |entries| entries.push(one.clone())).unwrap();
            assert_eq!(
                cached(&storage).unwrap(),
                std::slice::from_ref(&one),
                "{damaged}"
            );
        }
    }
}
