//! Caches the entries of all archives at a destination in `.backup_catalog.json`, so that a listing need not open each
//! archive.
//!
//! The file is only a cache. Any number of runs may write it at once, and the change of any of them may be lost: a
//! missing entry is read from its archive again, and a cache that cannot be read counts as empty.
//!
//! Other programs use the same file name. A catalogue with their entries is never changed, so there is then no cache.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::entry::Entry;
use crate::error::{Kind, Result};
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
    match read_bytes(storage, FILE, MAX_FILE_BYTES) {
        Err(error) if !error.is_inconclusive() => Ok(Vec::new()),
        bytes => Ok(parse_cached_entries(&bytes?.unwrap_or_default())),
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

/// True if these bytes, from which no entry could be read, have the entries of another program.
fn is_foreign(bytes: &[u8]) -> bool {
    let text = String::from_utf8_lossy(bytes);
    let is_filled = |value: &Value| {
        value.as_array().is_some_and(|it| !it.is_empty())
            || value.as_object().is_some_and(|it| !it.is_empty())
    };
    let has_entries = match serde_json::Deserializer::from_str(&text)
        .into_iter::<Value>()
        .next()
    {
        Some(Ok(Value::Object(members))) => {
            members.values().any(is_filled) || members.contains_key("collection")
        }
        _ => text.trim_start().starts_with('[') && text.contains('"'),
    };
    // Each of our entries has both members, so one of them outlasts a damaged byte.
    has_entries && !text.contains("\"seal\"") && !text.contains("\"is_complete\"")
}

/// Applies `change` to the cached archive entries of a destination, and writes the cache file if its content differs.
/// If another run writes at the same time, `change` is applied again to the new content; on storage without conditional
/// writes, the last writer wins.
pub fn remember(storage: &dyn Storage, change: impl Fn(&mut Vec<Entry>)) -> Result<()> {
    for _ in 0..MAX_UPDATE_TRIES {
        let present = match read_bytes(storage, FILE, MAX_FILE_BYTES) {
            Ok(bytes) => bytes,
            Err(error) if error.is_inconclusive() => return Err(error),
            // The system keeps us from reading the file, which may be another program's.
            Err(error) if error.kind() == Kind::Failed => return Ok(()),
            // A store refuses to return it, for example from cold storage.
            Err(_) => Some(Vec::new()),
        };
        let mut archives = parse_cached_entries(present.as_deref().unwrap_or_default());
        if archives.is_empty() && present.as_deref().is_some_and(is_foreign) {
            return Ok(());
        }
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
    fn only_a_catalogue_with_the_entries_of_another_program_is_foreign() {
        for text in [
            r#"[{"file": "a.json"}]"#,
            r#"[{"size": NaN}]"#,
            r#"{"backups": {"A": ["a.json"]}}"#,
            r#"{"version": 1, "archives": [{"file": "a.json"}]}"#,
        ] {
            assert!(is_foreign(text.as_bytes()), "{text}");
        }
        let archives = vec![entry("A", "x", 1)];
        let ours = to_bytes(&CacheFile {
            version: 1,
            archives,
        })
        .unwrap();
        for at in 0..ours.len() {
            let mut damaged = ours.clone();
            damaged[at] ^= 0x20;
            assert!(!is_foreign(&damaged) && !is_foreign(&ours[..at]), "{at}");
        }
    }

    #[test]
    fn a_catalogue_that_the_system_cannot_open_stays() {
        let folder = tempfile::tempdir().unwrap();
        let storage = Local::at(folder.path());
        let path = folder.path().join(FILE);
        std::os::unix::fs::symlink(FILE, &path).unwrap();
        remember(&storage, |entries| entries.push(entry("A", "x", 1))).unwrap();
        assert!(path.is_symlink());
        assert_eq!(cached(&storage).unwrap(), []);
    }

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
