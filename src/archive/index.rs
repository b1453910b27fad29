//! An index: the key, the update time and the hash of objects, sorted by key, in files of a limited size.
//!
//! A file is a sequence of entries and ends with their BLAKE3 hash. An entry has a [packed key](KeySequenceCodec), the time and
//! the hash: 57 bytes in most cases.

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use super::trailer::KeyText;
use crate::error::Result;
use crate::format::{Digester, KeySequenceCodec, damaged};
use crate::model::{Key, Times};
use crate::pipe::{Vector, Visit};

/// The maximum number of entries in one index file.
const ENTRIES_PER_FILE: usize = 20_000;

/// The key, update time and hash of one object, as the index of an archive records them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ObjectIndexEntry {
    pub key: Key,
    /// The object's update time in Unix milliseconds.
    pub updated: i64,
    /// The object's hash, which is its share of the archive's digest.
    pub hash: [u8; 32],
}

/// Adds each visited object to a digest and to a list of entries.
pub(crate) struct DigestAndIndexVisitor<'a>(
    pub &'a mut Digester,
    pub &'a mut Vec<ObjectIndexEntry>,
);

impl Visit for DigestAndIndexVisitor<'_> {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.1.push(ObjectIndexEntry {
            key: key.clone(),
            updated: times.updated,
            hash: [0; 32],
        });
        self.0.object(key, times)
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        self.0.property(name, json)
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        self.0.vector(name, vector)
    }

    fn end(&mut self) -> Result<()> {
        self.0.end()?;
        if let Some(entry) = self.1.last_mut() {
            entry.hash = self.0.last();
        }
        Ok(())
    }
}

/// The name of one file of an index, and the last key in that file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct IndexFile {
    pub name: String,
    pub last: KeyText,
}

/// Returns the content of the index file with the given name.
type LoadFile = Arc<dyn Fn(&str) -> Result<Vec<u8>> + Send + Sync>;

/// The keys, update times and hashes of objects, in files that are sorted by key. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Index {
    files: Arc<[IndexFile]>,
    load: LoadFile,
}

impl Index {
    pub(super) fn new(
        files: Vec<IndexFile>,
        load: impl Fn(&str) -> Result<Vec<u8>> + Send + Sync + 'static,
    ) -> Self {
        Index {
            files: files.into(),
            load: Arc::new(load),
        }
    }

    /// The last key of each file.
    pub fn last_key_of_each_file(&self) -> impl Iterator<Item = &Key> {
        self.files.iter().map(|file| &file.last.0)
    }

    /// The index entries whose keys come after `key`, or all entries for `None`. Holds one file in memory.
    pub fn after(&self, key: Option<&Key>) -> SortedIndexEntries {
        let is_before = |last: &Key| key.is_some_and(|key| last <= key);
        let first = self.files.partition_point(|file| is_before(&file.last.0));
        let index = self.clone();
        let after = key.cloned();
        let of_file = move |at: usize| {
            let name = &index.files[at].name;
            let entries = (index.load)(name).and_then(|bytes| {
                decode(&bytes).ok_or_else(|| damaged(format!("`{name}` is damaged")))
            });
            match entries {
                Ok(entries) => entries.into_iter().map(Ok).collect(),
                Err(error) => vec![Err(error)],
            }
        };
        let is_passed = move |entry: &Result<ObjectIndexEntry>| matches!((entry, &after), (Ok(entry), Some(after)) if entry.key <= *after);
        let all = (first..self.files.len()).flat_map(of_file);
        SortedIndexEntries(Box::new(all.skip_while(is_passed)))
    }
}

/// Entries in the order of their keys.
pub(crate) struct SortedIndexEntries(Box<dyn Iterator<Item = Result<ObjectIndexEntry>> + Send>);

impl Iterator for SortedIndexEntries {
    type Item = Result<ObjectIndexEntry>;

    fn next(&mut self) -> Option<Self::Item> {
        self.0.next()
    }
}

/// Merges the entries of two indexes that share no key into one sequence, sorted by key.
pub(super) fn merged(one: SortedIndexEntries, two: SortedIndexEntries) -> SortedIndexEntries {
    let mut one = one.peekable();
    let mut two = two.peekable();
    let next = move || match (one.peek(), two.peek()) {
        (Some(Ok(first)), Some(Ok(second))) if second.key < first.key => two.next(),
        (None, _) | (_, Some(Err(_))) => two.next(),
        _ => one.next(),
    };
    SortedIndexEntries(Box::new(std::iter::from_fn(next)))
}

/// Stores the index file with the given number and content, and returns its name.
type SaveFile<'a> = dyn FnMut(usize, &[u8]) -> Result<String> + Send + 'a;

/// Cuts entries, which must come in order, into files.
pub(crate) struct IndexWriter<'a> {
    save: Box<SaveFile<'a>>,
    entries: Vec<ObjectIndexEntry>,
    files: Vec<IndexFile>,
}

impl<'a> IndexWriter<'a> {
    pub(super) fn new(save: impl FnMut(usize, &[u8]) -> Result<String> + Send + 'a) -> Self {
        IndexWriter {
            save: Box::new(save),
            entries: Vec::new(),
            files: Vec::new(),
        }
    }

    pub fn add(&mut self, entry: ObjectIndexEntry) -> Result<()> {
        self.entries.push(entry);
        if self.entries.len() == ENTRIES_PER_FILE {
            self.end_file()?;
        }
        Ok(())
    }

    fn end_file(&mut self) -> Result<()> {
        if let Some(last) = self.entries.last() {
            let last = KeyText(last.key.clone());
            let name = (self.save)(self.files.len(), &encode(&self.entries)?)?;
            self.files.push(IndexFile { name, last });
            self.entries.clear();
        }
        Ok(())
    }

    pub fn finish(mut self) -> Result<Vec<IndexFile>> {
        self.end_file()?;
        Ok(self.files)
    }
}

pub(super) fn encode(entries: &[ObjectIndexEntry]) -> Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(entries.len() * 57 + 32);
    let mut keys = KeySequenceCodec::new();
    for entry in entries {
        keys.write(&entry.key, &mut bytes)?;
        bytes.extend_from_slice(&entry.updated.to_le_bytes());
        bytes.extend_from_slice(&entry.hash);
    }
    let checksum = blake3::hash(&bytes);
    bytes.extend_from_slice(checksum.as_bytes());
    Ok(bytes)
}

fn decode(bytes: &[u8]) -> Option<Vec<ObjectIndexEntry>> {
    let (mut body, checksum) = bytes.split_last_chunk::<32>()?;
    if blake3::hash(body).as_bytes() != checksum {
        return None;
    }
    let mut entries = Vec::with_capacity(body.len() / 57);
    let mut keys = KeySequenceCodec::new();
    while !body.is_empty() {
        let (key, rest) = keys.read(body)?;
        let (updated, rest) = rest.split_first_chunk()?;
        let (hash, rest) = rest.split_first_chunk()?;
        entries.push(ObjectIndexEntry {
            key,
            updated: i64::from_le_bytes(*updated),
            hash: *hash,
        });
        body = rest;
    }
    Some(entries)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Kind;
    use crate::model::{ObjectId, Tenant};

    #[test]
    fn entries_are_read_as_written_from_any_key_and_damage_is_found() {
        let entry = |number: u128| ObjectIndexEntry {
            key: Key {
                tenant: Tenant::named(["", "a", "b"][number as usize / 15_000]),
                id: ObjectId::from_u128(number),
            },
            updated: number as i64 - 5,
            hash: [number as u8; 32],
        };
        let all: Vec<ObjectIndexEntry> = (0..45_000).map(entry).collect();
        let mut stored = Vec::new();
        let mut writer = IndexWriter::new(|number, bytes| {
            stored.push(bytes.to_vec());
            Ok(number.to_string())
        });
        all.iter().for_each(|it| writer.add(it.clone()).unwrap());
        let files = writer.finish().unwrap();
        let index = |stored: Vec<Vec<u8>>| {
            let load = move |name: &str| Ok(stored[name.parse::<usize>().unwrap()].clone());
            Index::new(files.clone(), load)
        };
        for first in [0, 1, 19_999, 20_000, 20_001, 45_000_usize] {
            let after = first.checked_sub(1).map(|at| &all[at].key);
            let read: Result<Vec<_>> = index(stored.clone()).after(after).collect();
            assert!(read.unwrap() == all[first..], "{first}");
        }
        stored[1][100] ^= 1;
        let read: Result<Vec<_>> = index(stored).after(None).collect();
        assert_eq!(read.unwrap_err().kind(), Kind::Difference);
    }

    fn with_checksum(body: &[u8]) -> Vec<u8> {
        [body, blake3::hash(body).as_bytes()].concat()
    }

    fn bodies() -> [Vec<u8>; 1] {
        let entry = |tenant: &str| ObjectIndexEntry {
            key: Key::of(ObjectId::from_u128(7)).in_tenant(&Tenant::named(tenant)),
            updated: 5,
            hash: [1; 32],
        };
        let bytes = encode(&["", "a", "a", "é"].map(entry)).unwrap();
        [bytes[..bytes.len() - 32].to_vec()]
    }

    fn read_index(body: &[u8]) -> bool {
        let Some(entries) = decode(&with_checksum(body)) else {
            return false;
        };
        assert_eq!(decode(&encode(&entries).unwrap()), Some(entries));
        true
    }

    crate::fuzz::fuzz!(indexes, bodies(), read_index);
}
