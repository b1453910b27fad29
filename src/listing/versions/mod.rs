//! The versions of objects that a job has read, on disk: each key with its update time.
//!
//! An object has changed if its update time differs from the recorded one, whatever any clock says: the server stamps an
//! object before it vectorizes it, so a write may appear minutes after its stamp.
//!
//! The file is a sequence of runs, each sorted and with a checksum; of a repeated key the last run counts. Memory holds
//! the first and last key of each run. The file is synced only on request: an object without a version is compared by its contents.
//! Callers may add and look up keys of any range in each batch; `index` keeps that cheap.

mod id_filter;
mod index;
mod reader;
mod runs;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::disk::SyncFile as _;
use crate::error::{IoContext, Result};
use crate::journal::StateDir;
use crate::listing::key_merge::KeyStream;
use crate::model::{Key, Tenant};
use crate::sync::Mutex;
use index::{Index, Wanted};
use reader::KeyLookup;
pub(crate) use reader::VersionReader;
use runs::SortedRun;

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
    file: Arc<File>,
    index: Mutex<Index>,
}

impl Versions {
    /// Opens or creates a file of versions, and cuts off a damaged end.
    pub fn open(path: &Path) -> Result<Self> {
        let file = crate::disk::open_private(path);
        let file = Arc::new(file.doing(|| format!("cannot open `{}`", path.display()))?);
        let mut index = Index::new(path.parent().unwrap_or(path));
        while let Some(run) = SortedRun::find(&file, index.end) {
            index.push(run);
        }
        let versions = Versions {
            path: path.to_owned(),
            file,
            index: Mutex::new(index),
        };
        versions
            .file
            .set_len(versions.size_bytes())
            .doing(|| versions.write_failure_message())?;
        Ok(versions)
    }

    /// Creates an empty, temporary file of versions that is gone when the process ends.
    pub fn temporary(state: &StateDir) -> Result<Self> {
        Ok(Versions {
            file: Arc::new(state.scratch_file()?),
            path: state.path().to_owned(),
            index: Mutex::new(Index::new(state.path())),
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
        let mut reader = other.reader_for_range(None, None);
        let mut run = Vec::new();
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
            let mut index = self.index.lock();
            let failure = || self.write_failure_message();
            if let Some(run) = SortedRun::write(entries, &self.file, index.end, failure)? {
                index.push(run);
            }
        }
        Ok(())
    }

    /// Records the same version for all these objects.
    pub fn set_version_of_keys(&self, keys: &[Key], version: Version) -> Result<()> {
        self.add(keys.iter().map(|key| (key.clone(), version)))
    }

    /// The number of objects that have a version. Reads the whole file.
    pub async fn count(&self) -> Result<u64> {
        let mut recorded = self.reader_for_range(None, None);
        let mut count = 0;
        while recorded.next().await?.is_some() {
            count += 1;
        }
        Ok(count)
    }

    /// The size of the intact part of the file, which grows with each recorded version.
    pub fn size_bytes(&self) -> u64 {
        self.index.lock().end
    }

    /// Makes the recorded versions durable.
    pub fn make_durable(&self) -> Result<()> {
        self.file
            .sync_contents()
            .doing(|| self.write_failure_message())
    }

    /// Forgets all versions. No reader may be in use.
    pub fn clear(&self) -> Result<()> {
        self.index.lock().clear();
        self.file.set_len(0).doing(|| self.write_failure_message())
    }

    /// Returns a reader of the versions that are recorded now, for the keys greater than `after` and up to `until`.
    pub fn reader_for_range(&self, after: Option<Key>, until: Option<Key>) -> VersionReader<'_> {
        let wanted = Wanted::Range {
            after: after.as_ref(),
            until: until.as_ref(),
        };
        let runs = self.index.lock().runs_for(wanted);
        VersionReader::new(&self.path, runs, after, until)
    }

    /// Returns a reader with which the versions of these `keys` can be looked up. The keys must be sorted.
    pub fn reader_for_keys(&self, keys: &[Key]) -> KeyLookup<'_> {
        let runs = self.index.lock().runs_for(Wanted::Keys(keys));
        KeyLookup(VersionReader::new(
            &self.path,
            runs,
            None,
            keys.last().cloned(),
        ))
    }

    /// Returns a reader for each group of versions that were recorded together, the last group first. A key may be in
    /// several groups. Reads the whole file.
    pub fn groups_from_last_to_first(&self) -> impl Iterator<Item = VersionReader<'_>> + Send {
        let first = SortedRun::find(&self.file, 0);
        let runs = std::iter::successors(first, |run| SortedRun::find(&self.file, run.end));
        let runs = Vec::from_iter(runs).into_iter().rev();
        runs.map(|run| VersionReader::new(&self.path, vec![run], None, None))
    }

    /// Returns those of the `keys` that have a recorded version. The keys may be given in any order.
    pub fn keys_with_version<'k>(
        &self,
        keys: impl IntoIterator<Item = &'k Key>,
    ) -> Result<BTreeSet<Key>> {
        let sorted = Vec::from_iter(BTreeSet::from_iter(keys.into_iter().cloned()));
        let mut recorded = self.reader_for_keys(&sorted);
        let mut found = BTreeSet::new();
        for key in sorted {
            found.extend(recorded.version_of_key(&key)?.map(|_| key));
        }
        Ok(found)
    }
}
