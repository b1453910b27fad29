//! Merges sorted runs into the last version of each key.

use std::cmp::Ordering;
use std::collections::binary_heap::PeekMut;
use std::collections::{BinaryHeap, VecDeque};
use std::path::Path;

use super::Version;
use super::runs::SortedRun;
use crate::error::{Error, Kind, Result};
use crate::listing::key_merge::{KeyStream, Next};
use crate::model::Key;

/// Reads the last recorded version of each object that is not deleted, in the order of keys. Only the sorted runs that
/// overlap the current key are in memory.
pub(crate) struct VersionReader<'a> {
    path: &'a Path,
    after: Option<Key>,
    until: Option<Key>,
    /// The runs that were not read yet. The run with the smallest first key is at the end.
    waiting: Vec<SortedRun>,
    open: BinaryHeap<OpenRun>,
    /// The entry that [`VersionReader::version_of_key`] has read beyond the key that it was asked for.
    peeked: Option<(Key, Version)>,
}

/// Looks up the keys for which it was made. It cannot be walked, because it lacks the runs between those keys.
pub(crate) struct KeyLookup<'a>(pub(super) VersionReader<'a>);

impl KeyLookup<'_> {
    /// Like [`VersionReader::version_of_key`].
    pub fn version_of_key(&mut self, key: &Key) -> Result<Option<Version>> {
        self.0.version_of_key(key)
    }
}

/// The unread entries of a run, of which there is at least one. The smallest key with the lowest rank is on top of the
/// heap.
#[derive(PartialEq, Eq)]
struct OpenRun {
    entries: VecDeque<(Key, Version)>,
    rank: u64,
}

impl OpenRun {
    fn key(&self) -> &Key {
        #[cfg(test)]
        super::tests::count_step();
        &self.entries[0].0
    }
}

impl Ord for OpenRun {
    fn cmp(&self, other: &Self) -> Ordering {
        (other.key(), other.rank).cmp(&(self.key(), self.rank))
    }
}

impl PartialOrd for OpenRun {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl<'a> VersionReader<'a> {
    /// A reader of the keys in `runs` that are greater than `after` and up to `until`. Errors name `path`.
    pub(super) fn new(
        path: &'a Path,
        mut runs: Vec<SortedRun>,
        after: Option<Key>,
        until: Option<Key>,
    ) -> Self {
        runs.sort_by(|one, two| two.first.cmp(&one.first));
        VersionReader {
            path,
            after,
            until,
            waiting: runs,
            open: BinaryHeap::new(),
            peeked: None,
        }
    }

    /// Returns the recorded version of the object with this `key`, if it has one. Keys must be asked for in ascending
    /// order.
    pub fn version_of_key(&mut self, key: &Key) -> Result<Option<Version>> {
        if self.peeked.as_ref().is_none_or(|(peeked, _)| peeked < key) {
            self.peeked = None;
            self.skip_to(key)?;
            self.peeked = self.next_key_and_version()?;
        }
        Ok(self
            .peeked
            .as_ref()
            .filter(|(peeked, _)| peeked == key)
            .map(|(_, version)| *version))
    }

    /// Returns the next key in the reader's range with its last recorded version. Deleted objects are skipped.
    pub(super) fn next_key_and_version(&mut self) -> Next<Version, Error> {
        if self.peeked.is_some() {
            return Ok(self.peeked.take());
        }
        while let Some((key, version)) = self.next_entry()? {
            if self.until.as_ref().is_some_and(|until| key > *until) {
                break;
            }
            if version != Version::Deleted && self.after.as_ref().is_none_or(|after| key > *after) {
                return Ok(Some((key, version)));
            }
        }
        Ok(None)
    }

    /// Returns the next key of the runs with its last version, even if that is a deletion.
    pub(super) fn next_entry(&mut self) -> Next<Version, Error> {
        while let Some(run) = self
            .waiting
            .pop_if(|run| self.open.peek().is_none_or(|it| run.first <= *it.key()))
        {
            self.open_run(&run)?;
        }
        let mut last: Option<(Key, Version)> = None;
        while let Some(mut run) = self.open.peek_mut()
            && last.as_ref().is_none_or(|(key, _)| key == run.key())
        {
            last = run.entries.pop_front();
            if run.entries.is_empty() {
                PeekMut::pop(run);
            }
        }
        Ok(last)
    }

    /// Drops the entries before `key`, without reading the runs that end before it.
    fn skip_to(&mut self, key: &Key) -> Result<()> {
        while let Some(run) = self.waiting.pop_if(|run| run.first < *key) {
            if run.last >= *key {
                self.open_run(&run)?;
            }
        }
        while let Some(mut run) = self.open.peek_mut().filter(|it| it.key() < key) {
            if let Some(skipped) = run.entries.iter().position(|(listed, _)| listed >= key) {
                run.entries.drain(..skipped);
            } else {
                PeekMut::pop(run);
            }
        }
        Ok(())
    }

    fn open_run(&mut self, run: &SortedRun) -> Result<()> {
        let Some(entries) = run.read().filter(|it| !it.is_empty()) else {
            let message = format!("`{}` is damaged", self.path.display());
            return Err(
                Error::new(Kind::Failed, message).with_hint("run the command again with --resume")
            );
        };
        self.open.push(OpenRun {
            entries: entries.into(),
            rank: run.rank,
        });
        Ok(())
    }
}

impl KeyStream for VersionReader<'_> {
    type Value = Version;
    type Error = Error;

    async fn next(&mut self) -> Next<Version, Error> {
        self.next_key_and_version()
    }
}
