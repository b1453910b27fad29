//! `.backup_catalog.json`: the entries of all archives at a destination, so that a list needs not open each of them.
//!
//! The file is only a cache. Any number of runs may write it at once, and each of them may lose: what is missing is read
//! from the archives again, and what cannot be read counts as missing.

use serde::{Deserialize, Serialize};

use super::entry::Entry;
use crate::error::{Kind, Result};
use crate::storage::small_file::{read_bytes, to_bytes};
use crate::storage::{Storage, Swapped};

/// The name of the file.
pub const FILE: &str = ".backup_catalog.json";

/// Many archives, each with a long note.
const LONGEST: u64 = 256 << 20;

/// How often an entry is added again because another run has changed the file.
const TRIES: u32 = 5;

#[derive(Serialize, Deserialize)]
struct Catalog {
    version: u32,
    archives: Vec<Entry>,
}

/// The entries in the file; none if there is no file, or none that this version can read.
pub fn cached(storage: &dyn Storage) -> Result<Vec<Entry>> {
    Ok(parse(&read(storage)?.unwrap_or_default()))
}

/// The bytes of the file, if it exists. One that cannot be read, for example in cold storage, counts as empty.
fn read(storage: &dyn Storage) -> Result<Option<Vec<u8>>> {
    match read_bytes(storage, FILE, LONGEST) {
        Err(error) if !matches!(error.kind(), Kind::Exhausted | Kind::Interrupted) => {
            Ok(Some(Vec::new()))
        }
        bytes => bytes,
    }
}

fn parse(bytes: &[u8]) -> Vec<Entry> {
    match serde_json::from_slice(bytes) {
        Ok(Catalog {
            version: 1,
            archives,
        }) => archives,
        _ => Vec::new(),
    }
}

/// Changes the entries by `change`, and writes the file if they differ. If other runs do the same, the last one wins on
/// storage without conditional writes.
pub fn remember(storage: &dyn Storage, change: impl Fn(&mut Vec<Entry>)) -> Result<()> {
    for _ in 0..TRIES {
        let present = read(storage)?;
        let mut archives = parse(present.as_deref().unwrap_or_default());
        change(&mut archives);
        let key = |entry: &Entry| {
            (
                entry.collection.clone(),
                entry.timestamp,
                entry.file.clone(),
            )
        };
        archives.sort_by_cached_key(key);
        let wanted = to_bytes(&Catalog {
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
    // Too many runs change it at the same time. The next list finds what is missing.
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
