//! Finds ids that occur more than once in a document of another program. The server keeps only the last object of each.
//!
//! Memory is limited: the keys of a large document are divided into parts, and all but one wait in scratch files.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::fs::File;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::io::{self, BufRead as _, BufReader, BufWriter, Read as _, Seek as _, Write as _};
use std::sync::Arc;

use crate::error::{IoContext as _, Result};
use crate::format::{Digester, Shape};
use crate::journal::StateDir;
use crate::model::{Key, ObjectId, Tenant, Times};
use crate::pipe::{Vector, Visit};

/// The number of keys that are held in memory together, as one part. Parts are larger only if there would otherwise be
/// more than [`MAX_PARTS`].
const AT_ONCE: u64 = 1 << 20;
/// The greatest number of repeated ids whose objects are compared. With more, the objects count as different.
const MAX_COMPARED: usize = 1 << 20;
/// The maximum number of parts into which the keys are divided. It is limited because each part is an open file.
const MAX_PARTS: u64 = 200;

/// The counts of the ids that occur more than once in one tenant of an archive.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::commands::restore) struct RepeatedIds {
    /// The number of repeated ids.
    pub ids: u64,
    /// The number of objects that are overwritten: all except the last one of each id.
    pub objects: u64,
    /// One of the repeated ids, as an example for messages.
    pub such_as: Option<Key>,
}

/// Finds the object keys that occur more than once among the keys that are added to it.
pub(in crate::commands::restore) struct RepeatFinder {
    /// The scratch files with the keys of all parts but one, which are examined later.
    waiting: Vec<BufWriter<File>>,
    seen: HashSet<u64>,
    /// How often each key was repeated.
    again: HashMap<u64, u64>,
    found: BTreeMap<Tenant, RepeatedIds>,
    /// The hashes of the repeated keys of all parts, up to one more than [`MAX_COMPARED`].
    repeated_keys: HashSet<u64>,
}

/// A visitor that finds out whether the objects with a repeated id are all equal to the first one with that id.
pub(super) struct RepeatEqualityCheck {
    /// The digest of the first object with each repeated key, by the hash of the key.
    firsts: HashMap<u64, Option<[u8; 32]>>,
    digester: Digester,
    /// The hash of the current object's key, if that is repeated.
    current: Option<u64>,
    pub are_equal: bool,
}

impl RepeatEqualityCheck {
    /// Creates the check for the objects whose keys have the hashes in `repeated_keys`. Returns `None` if no key is
    /// repeated, or if too many are to compare their objects.
    pub fn for_repeated_keys(repeated_keys: HashSet<u64>, shape: Arc<Shape>) -> Option<Self> {
        (1..=MAX_COMPARED)
            .contains(&repeated_keys.len())
            .then(|| RepeatEqualityCheck {
                firsts: repeated_keys.into_iter().map(|it| (it, None)).collect(),
                digester: Digester::new(shape),
                current: None,
                are_equal: true,
            })
    }
}

impl Visit for RepeatEqualityCheck {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.current = Some(hash_key(key)).filter(|it| self.firsts.contains_key(it));
        self.current
            .map_or(Ok(()), |_| self.digester.object(key, times))
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        self.current
            .map_or(Ok(()), |_| self.digester.property(name, json))
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        self.current
            .map_or(Ok(()), |_| self.digester.vector(name, vector))
    }

    fn end(&mut self) -> Result<()> {
        if let Some(first) = self.current.and_then(|it| self.firsts.get_mut(&it)) {
            self.digester.end()?;
            let digest = self.digester.last();
            self.are_equal &= *first.get_or_insert(digest) == digest;
        }
        Ok(())
    }
}

fn hash_key(key: &Key) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one(key)
}

impl RepeatFinder {
    /// Starts the search for repeated ids, with as many parts as this number of `objects` needs.
    pub(super) fn for_object_count(objects: u64, state: &StateDir) -> Result<Self> {
        RepeatFinder::with_key_partition_count(objects.div_ceil(AT_ONCE).min(MAX_PARTS), state)
    }

    /// Creates a finder that divides the keys into this many `parts`: one in memory, and the others in scratch files.
    fn with_key_partition_count(parts: u64, state: &StateDir) -> Result<Self> {
        let waiting = (1..parts).map(|_| state.scratch_file().map(BufWriter::new));
        Ok(RepeatFinder {
            waiting: waiting.collect::<Result<_>>()?,
            seen: HashSet::new(),
            again: HashMap::new(),
            found: BTreeMap::new(),
            repeated_keys: HashSet::new(),
        })
    }

    pub(super) fn add_key(&mut self, key: &Key) -> Result<()> {
        let hash = hash_key(key);
        let part = hash % (self.waiting.len() as u64 + 1);
        match self.waiting.get_mut(part as usize) {
            Some(file) => return write_key(file, key).doing(scratch_failure_message),
            None if self.seen.insert(hash) => return Ok(()),
            None => {}
        }
        if self.repeated_keys.len() <= MAX_COMPARED {
            self.repeated_keys.insert(hash);
        }
        let repeated = self.found.entry(key.tenant.clone()).or_default();
        let again = self.again.entry(hash).or_default();
        *again += 1;
        repeated.ids += u64::from(*again == 1);
        repeated.objects += 1;
        repeated.such_as.get_or_insert_with(|| key.clone());
        Ok(())
    }

    /// Ends the search after every key was added. Returns the repeated ids of each tenant, and the hashes of the
    /// repeated keys for a [`RepeatEqualityCheck`].
    pub(super) fn into_repeated_ids(
        mut self,
        mut stop: impl FnMut() -> Result<()>,
    ) -> Result<(BTreeMap<Tenant, RepeatedIds>, HashSet<u64>)> {
        for file in std::mem::take(&mut self.waiting) {
            stop()?;
            self.seen.clear();
            self.again.clear();
            let mut file = file
                .into_inner()
                .map_err(io::Error::from)
                .doing(scratch_failure_message)?;
            file.rewind().doing(scratch_failure_message)?;
            let mut file = BufReader::new(file);
            while !file.fill_buf().doing(scratch_failure_message)?.is_empty() {
                self.add_key(&read_key(&mut file).doing(scratch_failure_message)?)?;
            }
        }
        Ok((self.found, self.repeated_keys))
    }
}

/// The message for an I/O error in the scratch files that hold the keys.
fn scratch_failure_message() -> String {
    "cannot keep the ids in the state directory".to_owned()
}

fn write_key(file: &mut BufWriter<File>, key: &Key) -> io::Result<()> {
    let tenant = key.tenant.as_str().as_bytes();
    file.write_all(&key.id.0)?;
    file.write_all(&(tenant.len() as u32).to_le_bytes())?;
    file.write_all(tenant)
}

fn read_key(file: &mut BufReader<File>) -> io::Result<Key> {
    let mut id = [0; 16];
    let mut length = [0; 4];
    let mut tenant = String::new();
    file.read_exact(&mut id)?;
    file.read_exact(&mut length)?;
    file.take(u32::from_le_bytes(length).into())
        .read_to_string(&mut tenant)?;
    Ok(Key {
        tenant: Tenant::named(&tenant),
        id: ObjectId(id),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(tenant: &str, number: u128) -> Key {
        Key {
            tenant: Tenant::named(tenant),
            id: ObjectId::from_u128(number),
        }
    }

    #[test]
    fn ids_are_counted_once_and_objects_each_time_with_any_number_of_parts() {
        let keys: Vec<Key> = (0..100)
            .map(|number| key("a", number))
            .chain([key("a", 3), key("b", 3), key("a", 3), key("a", 4)])
            .collect();
        for parts in [1, 2, 7] {
            let folder = tempfile::tempdir().unwrap();
            let mut repeats =
                RepeatFinder::with_key_partition_count(parts, &StateDir::look(folder.path()))
                    .unwrap();
            keys.iter().for_each(|key| repeats.add_key(key).unwrap());
            let (found, _) = repeats.into_repeated_ids(|| Ok(())).unwrap();
            assert_eq!(found.len(), 1, "{parts}");
            let found = &found[&Tenant::named("a")];
            assert_eq!((found.ids, found.objects), (2, 3), "{parts}");
        }
    }
}
