//! The versions of objects that a job has read, on disk: each key with its update time.
//!
//! An object has changed if its update time differs from the recorded one, whatever any clock says: the server stamps an
//! object before it vectorizes it, so a write may appear minutes after its stamp.
//!
//! The file is a sequence of runs, each sorted and with a checksum; of a repeated key the last run counts. Memory holds
//! the first and last key of each run. The file is synced only on request: an object without a version is compared by its contents.

use std::collections::{BTreeSet, VecDeque};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::commands::listing::key_merge::{KeyStream, Next};
use crate::disk::SyncFile as _;
use crate::error::{Error, IoContext, Kind, Result};
use crate::format::PackedKeys;
use crate::journal::StateDir;
use crate::model::{Key, Tenant};
use crate::sync::Mutex;

/// The size, in bytes, of the length and the checksum before each sorted run in the file.
const HEAD: usize = 4 + 8;
/// The maximum number of versions in one sorted run of the file.
const MAX_RUN: usize = 2_000;

/// The version of an object that a job has read, as given by the object's update time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Version {
    /// The job has the version with this update time.
    Updated(i64),
    /// The job may have any version of the object, or none.
    Uncertain,
    Deleted,
}

impl Version {
    /// Returns the version of an object with the update time `updated`, for a read that began at `started` by the
    /// source's clock. The version is uncertain if the update was not before that start, because the object may be
    /// updated once more within the same millisecond.
    pub fn from_update_time(updated: i64, started: i64) -> Self {
        if updated < started {
            Version::Updated(updated)
        } else {
            Version::Uncertain
        }
    }

    fn to_stored_number(self) -> i64 {
        match self {
            Version::Updated(time) => time,
            Version::Uncertain => i64::MAX,
            Version::Deleted => i64::MIN,
        }
    }

    fn from_stored_number(number: i64) -> Self {
        match number {
            i64::MAX => Version::Uncertain,
            i64::MIN => Version::Deleted,
            time => Version::Updated(time),
        }
    }
}

/// Returns a key shortly before all keys of `tenant`, after which a reader of its versions can start; `None` without
/// tenants.
pub(crate) fn key_before_tenant(tenant: &Tenant) -> Option<Key> {
    // The name without its last letter sorts shortly before the name.
    let mut letters = tenant.name()?.chars();
    letters.next_back();
    Some(Key::last_in(&Tenant::named(letters.as_str())))
}

/// A file that stores the version of each object by its key.
pub(crate) struct Versions {
    path: PathBuf,
    file: File,
    runs: Mutex<Vec<SortedRun>>,
}

#[derive(Clone)]
struct SortedRun {
    first: Key,
    last: Key,
    offset: u64,
    /// The offset in the file at which this sorted run ends and the next one begins.
    end: u64,
}

impl Versions {
    /// Opens or creates a file of versions, and cuts off a damaged end.
    pub fn open(path: &Path) -> Result<Self> {
        let file = crate::disk::open_private(path);
        let versions = Versions {
            path: path.to_owned(),
            file: file.doing(|| format!("cannot open `{}`", path.display()))?,
            runs: Mutex::default(),
        };
        let mut offset = 0;
        while let Some((entries, end)) = versions.read_sorted_run(offset)
            && let Some(run) = SortedRun::from_entries(&entries, offset, end)
        {
            versions.runs.lock().push(run);
            offset = end;
        }
        versions
            .file
            .set_len(offset)
            .doing(|| versions.write_failure_message())?;
        Ok(versions)
    }

    /// Creates an empty, temporary file of versions that is gone when the process ends.
    pub fn temporary(state: &StateDir) -> Result<Self> {
        Ok(Versions {
            file: state.scratch_file()?,
            path: state.path().to_owned(),
            runs: Mutex::default(),
        })
    }

    /// Writes the same versions to a new file. Its content is durable on return.
    pub fn copy_to(&self, path: &Path) -> Result<()> {
        let copy = Versions::open(path)?;
        copy.add_versions_from_file(self)?;
        copy.make_durable()
    }

    /// Records all versions of the `other` file. They replace earlier versions of the same objects.
    pub fn add_versions_from_file(&self, other: &Versions) -> Result<()> {
        let (mut reader, mut run) = (other.reader_for_range(None, None), Vec::new());
        while let Some(entry) = reader.next_key_and_version()? {
            run.push(entry);
            if run.len() == MAX_RUN {
                self.add(run.drain(..))?;
            }
        }
        self.add(run)
    }

    fn write_failure_message(&self) -> String {
        format!("cannot write `{}`", self.path.display())
    }

    /// Records the given versions of objects. They replace earlier versions of the same objects.
    pub fn add(&self, versions: impl IntoIterator<Item = (Key, Version)>) -> Result<()> {
        let mut versions: Vec<(Key, Version)> = versions.into_iter().collect();
        versions.sort_by(|one, two| one.0.cmp(&two.0));
        for entries in versions.chunks(MAX_RUN) {
            let bytes = encode_versions(entries)?;
            let mut runs = self.runs.lock();
            let offset = runs.last().map_or(0, |run| run.end);
            self.file
                .write_all_at(&bytes, offset)
                .doing(|| self.write_failure_message())?;
            runs.extend(SortedRun::from_entries(
                entries,
                offset,
                offset + bytes.len() as u64,
            ));
        }
        Ok(())
    }

    /// Records the same version for all these objects.
    pub fn set_version_of_keys(&self, keys: &[Key], version: Version) -> Result<()> {
        self.add(keys.iter().map(|key| (key.clone(), version)))
    }

    /// The number of objects that have a version. Reads the whole file.
    pub async fn count(&self) -> Result<u64> {
        let (mut recorded, mut count) = (self.reader_for_range(None, None), 0);
        while recorded.next().await?.is_some() {
            count += 1;
        }
        Ok(count)
    }

    /// The size of the intact part of the file, which grows with each recorded version.
    pub fn size_bytes(&self) -> u64 {
        self.runs.lock().last().map_or(0, |run| run.end)
    }

    /// Makes the recorded versions durable.
    pub fn make_durable(&self) -> Result<()> {
        self.file
            .sync_contents()
            .doing(|| self.write_failure_message())
    }

    /// Forgets all versions. No reader may be in use.
    pub fn clear(&self) -> Result<()> {
        self.runs.lock().clear();
        self.file.set_len(0).doing(|| self.write_failure_message())
    }

    /// Returns a reader of the versions that are recorded now, for the keys greater than `after` and up to `until`.
    pub fn reader_for_range(&self, after: Option<Key>, until: Option<Key>) -> VersionReader<'_> {
        self.reader_for_selected_runs(after, until, |_| true)
    }

    /// Returns a reader for the keys greater than `after` and up to `until`, which opens only the sorted runs of the
    /// file for which `is_wanted` is true.
    fn reader_for_selected_runs(
        &self,
        after: Option<Key>,
        until: Option<Key>,
        is_wanted: impl Fn(&SortedRun) -> bool,
    ) -> VersionReader<'_> {
        let is_within = |run: &&SortedRun| {
            after.as_ref().is_none_or(|after| run.last > *after)
                && until.as_ref().is_none_or(|until| run.first <= *until)
                && is_wanted(run)
        };
        let mut waiting = Vec::from_iter(self.runs.lock().iter().filter(is_within).cloned());
        waiting.sort_by(|one, two| two.first.cmp(&one.first));
        VersionReader {
            versions: self,
            after,
            until,
            waiting,
            open: Vec::new(),
            peeked: None,
        }
    }

    /// Returns a reader with which the versions of these `keys` can be looked up. The keys must be sorted.
    pub fn reader_for_keys(&self, keys: &[Key]) -> VersionReader<'_> {
        let is_wanted = |run: &SortedRun| keys.first().is_some_and(|first| run.last >= *first);
        self.reader_for_selected_runs(None, keys.last().cloned(), is_wanted)
    }

    /// Returns those of the `keys` that have a recorded version. The keys may be given in any order.
    pub fn keys_with_version<'k>(
        &self,
        keys: impl IntoIterator<Item = &'k Key>,
    ) -> Result<BTreeSet<Key>> {
        let sorted = Vec::from_iter(BTreeSet::from_iter(keys.into_iter().cloned()));
        let (mut recorded, mut found) = (self.reader_for_keys(&sorted), BTreeSet::new());
        for key in sorted {
            found.extend(recorded.version_of_key(&key)?.map(|_| key));
        }
        Ok(found)
    }

    /// Reads the sorted run of versions at `offset` in the file, and returns it with the offset of the next run; `None`
    /// if the run is missing or damaged.
    fn read_sorted_run(&self, offset: u64) -> Option<(Vec<(Key, Version)>, u64)> {
        let mut head = [0; HEAD];
        self.file.read_exact_at(&mut head, offset).ok()?;
        let (length, checksum) = head.split_first_chunk()?;
        let length = u32::from_le_bytes(*length) as usize;
        let mut body = vec![0; length.min(MAX_RUN * 300)];
        self.file
            .read_exact_at(&mut body, offset + HEAD as u64)
            .ok()?;
        let entries = blake3::hash(&body)
            .as_bytes()
            .starts_with(checksum)
            .then(|| decode_versions(&body))??;
        Some((entries, offset + (HEAD + length) as u64))
    }
}

impl SortedRun {
    fn from_entries(entries: &[(Key, Version)], offset: u64, end: u64) -> Option<Self> {
        Some(SortedRun {
            first: entries.first()?.0.clone(),
            last: entries.last()?.0.clone(),
            offset,
            end,
        })
    }
}

fn encode_versions(entries: &[(Key, Version)]) -> Result<Vec<u8>> {
    let (mut body, mut keys) = (Vec::with_capacity(entries.len() * 25), PackedKeys::new());
    for (key, version) in entries {
        keys.write(key, &mut body)?;
        body.extend(version.to_stored_number().to_le_bytes());
    }
    let (length, checksum) = ((body.len() as u32).to_le_bytes(), blake3::hash(&body));
    let checksum = &checksum.as_bytes()[..HEAD - length.len()];
    Ok([&length[..], checksum, &body].concat())
}

fn decode_versions(mut body: &[u8]) -> Option<Vec<(Key, Version)>> {
    let (mut entries, mut keys) = (Vec::new(), PackedKeys::new());
    while !body.is_empty() {
        let (key, rest) = keys.read(body)?;
        let (version, rest) = rest.split_first_chunk()?;
        entries.push((
            key,
            Version::from_stored_number(i64::from_le_bytes(*version)),
        ));
        body = rest;
    }
    Some(entries)
}

/// Reads the last recorded version of each object that is not deleted, in the order of keys. Only the sorted runs of
/// the file that overlap the current key are in memory.
pub(crate) struct VersionReader<'a> {
    versions: &'a Versions,
    after: Option<Key>,
    until: Option<Key>,
    /// The sorted runs of the file that were not read yet. The run with the smallest first key is at the end.
    waiting: Vec<SortedRun>,
    /// The unread entries of each sorted run that is being read, with the run's offset in the file.
    open: Vec<(u64, VecDeque<(Key, Version)>)>,
    /// The entry that [`VersionReader::version_of_key`] has read beyond the key that it was asked for.
    peeked: Option<(Key, Version)>,
}

impl VersionReader<'_> {
    /// Returns the recorded version of the object with this `key`, if it has one. Keys must be asked for in ascending
    /// order.
    pub fn version_of_key(&mut self, key: &Key) -> Result<Option<Version>> {
        while let Some((next, version)) = self.next_key_and_version()? {
            if next >= *key {
                let found = (next == *key).then_some(version);
                self.peeked = Some((next, version));
                return Ok(found);
            }
        }
        Ok(None)
    }

    /// Returns the next key in the reader's range with its last recorded version. Deleted objects are skipped.
    fn next_key_and_version(&mut self) -> Next<Version, Error> {
        if self.peeked.is_some() {
            return Ok(self.peeked.take());
        }
        while let Some(key) = self.peek_smallest_unread_key()? {
            if self.until.as_ref().is_some_and(|until| key > *until) {
                break;
            }
            let mut last = (0, Version::Deleted);
            for (offset, entries) in &mut self.open {
                while let Some((_, version)) = entries.front().filter(|(next, _)| *next == key) {
                    if *offset >= last.0 {
                        last = (*offset, *version);
                    }
                    entries.pop_front();
                }
            }
            self.open.retain(|(_, entries)| !entries.is_empty());
            if last.1 != Version::Deleted && self.after.as_ref().is_none_or(|after| key > *after) {
                return Ok(Some((key, last.1)));
            }
        }
        Ok(None)
    }

    /// Returns the smallest unread key, after opening every sorted run of the file that may contain it.
    fn peek_smallest_unread_key(&mut self) -> Result<Option<Key>> {
        loop {
            let heads = self.open.iter().filter_map(|(_, entries)| entries.front());
            let smallest = heads.map(|(key, _)| key).min();
            let Some(run) = self
                .waiting
                .pop_if(|run| smallest.is_none_or(|key| run.first <= *key))
            else {
                return Ok(smallest.cloned());
            };
            let Some((entries, _)) = self.versions.read_sorted_run(run.offset) else {
                let message = format!("`{}` is damaged", self.versions.path.display());
                return Err(Error::new(Kind::Failed, message)
                    .with_hint("run the command again with --resume"));
            };
            self.open.push((run.offset, entries.into()));
        }
    }
}

impl KeyStream for VersionReader<'_> {
    type Value = Version;
    type Error = Error;

    async fn next(&mut self) -> Next<Version, Error> {
        self.next_key_and_version()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::model::ObjectId;

    fn all(mut reader: VersionReader<'_>) -> Vec<(Key, Version)> {
        std::iter::from_fn(|| reader.next_key_and_version().unwrap()).collect()
    }

    fn key(tenant: &str, id: u128) -> Key {
        let (tenant, id) = (Tenant::named(tenant), ObjectId::from_u128(id));
        Key { tenant, id }
    }

    #[test]
    fn the_last_version_of_each_object_is_read_in_order() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("versions");
        let (versions, mut expected) = (Versions::open(&path).unwrap(), BTreeMap::new());
        let mut random = fastrand::Rng::with_seed(7);
        for time in 0..60 {
            let version =
                [Version::Updated(time), Version::Uncertain, Version::Deleted][random.usize(..3)];
            let mut any = |_| key(["", "a", "b"][random.usize(..3)], random.u128(..300));
            let keys: Vec<Key> = (0..40).map(&mut any).collect();
            versions.set_version_of_keys(&keys, version).unwrap();
            expected.extend(keys.into_iter().map(|key| (key, version)));
        }
        expected.retain(|_, version| *version != Version::Deleted);
        let versions = Versions::open(&path).unwrap();
        assert_eq!(
            all(versions.reader_for_range(None, None)),
            Vec::from_iter(expected.clone())
        );
        let (after, until) = (key("a", 100), key("b", 20));
        let part = expected
            .iter()
            .filter(|(key, _)| **key > after && **key <= until);
        let part: Vec<_> = part.map(|(key, version)| (key.clone(), *version)).collect();
        assert_eq!(
            all(versions.reader_for_range(Some(after), Some(until))),
            part
        );
        let mut reader = versions.reader_for_range(None, None);
        for key in (0..300).map(|id| key("a", id)) {
            assert_eq!(
                reader.version_of_key(&key).unwrap(),
                expected.get(&key).copied()
            );
        }
    }

    #[test]
    fn a_damaged_end_is_dropped() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("versions");
        let versions = Versions::open(&path).unwrap();
        versions
            .set_version_of_keys(&[key("", 1)], Version::Updated(5))
            .unwrap();
        versions
            .set_version_of_keys(&[key("", 2)], Version::Updated(6))
            .unwrap();
        let mut bytes = std::fs::read(&path).unwrap();
        *bytes.last_mut().unwrap() ^= 1;
        std::fs::write(&path, bytes).unwrap();
        let versions = Versions::open(&path).unwrap();
        assert_eq!(
            all(versions.reader_for_range(None, None)),
            [(key("", 1), Version::Updated(5))]
        );
    }

    fn bodies() -> [Vec<u8>; 1] {
        let entries = [("", 1), ("a", 1), ("a", 2)]
            .map(|(tenant, id)| (key(tenant, id), Version::Updated(5)));
        [encode_versions(&entries).unwrap().split_off(HEAD)]
    }

    /// Reads a file with the input as two runs with correct checksums, and as a torn end.
    fn reader() -> impl FnMut(&[u8]) -> bool {
        let file = tempfile::NamedTempFile::new().unwrap();
        move |body: &[u8]| {
            let (length, checksum) = ((body.len() as u32).to_le_bytes(), blake3::hash(body));
            let run = [&length[..], &checksum.as_bytes()[..8], body].concat();
            std::fs::write(file.path(), [&run[..], &run, body].concat()).unwrap();
            if let Some(entries) = decode_versions(body) {
                assert_eq!(
                    decode_versions(&encode_versions(&entries).unwrap()[HEAD..]),
                    Some(entries)
                );
            }
            !all(Versions::open(file.path())
                .unwrap()
                .reader_for_range(None, None))
            .is_empty()
        }
    }

    crate::fuzz::fuzz!(versions_of_objects, bodies(), reader());
}
