//! Records in files the keys and update times of the collection's objects that `--replace` compares with the archive.

use crate::error::{Error, Result};
use crate::journal::StateDir;
use crate::listing::versions::{Version, Versions};
use crate::model::Key;

/// The number of keys that a [`KeyWriter`] collects for one range before it writes them to its file.
const AT_ONCE: usize = 2_000;

/// The files that list a collection's objects by how they compare with an archive, for `--replace`.
pub(crate) struct SurveyFiles {
    /// The file that lists the objects which only the collection has.
    pub surplus: Versions,
    /// The file that lists the objects which both the collection and the archive have.
    pub common: Versions,
    /// The file that lists the objects which are equal in the collection and in the archive.
    pub equal: Versions,
}

/// Writes the keys of several ranges that are compared at the same time into one file of versions. The keys of each
/// range are written separately, because a reader of the file must hold overlapping groups of keys in memory.
///
/// A comparison may read the collection several times. The first version of an object counts, so that a write between
/// two reads is a change after the comparison.
pub(super) struct KeyWriter<'a> {
    file: &'a Versions,
    /// The versions that earlier reads of the collection have found.
    earlier: Versions,
    /// The keys that are not written yet, in one list for each range. Each list is sorted and never empty.
    ranges: Vec<Vec<(Key, Version)>>,
    failure: Option<Error>,
}

impl<'a> KeyWriter<'a> {
    pub fn new(file: &'a Versions, state: &StateDir) -> Result<Self> {
        Ok(KeyWriter {
            file,
            earlier: Versions::temporary(state)?,
            ranges: Vec::new(),
            failure: None,
        })
    }

    /// Moves the keys that the previous read has written from the file to a temporary one, from which they are added
    /// again at the end. Call this before each read of the collection.
    pub fn stash_previous_keys(&mut self) {
        let set_aside = |writer: &mut Self| {
            writer.write_remaining_keys()?;
            writer.earlier.clear()?;
            writer.earlier.add_versions_from_file(writer.file)?;
            writer.file.clear()
        };
        self.failure = set_aside(self).err();
    }

    pub fn add_key(&mut self, key: &Key, version: Version) {
        let last = |range: &[(Key, Version)]| range.last().map(|(key, _)| key.clone());
        let entry = (key.clone(), version);
        let before = self
            .ranges
            .iter_mut()
            .filter(|it| last(it).as_ref() < Some(key));
        let Some(range) = before.max_by_key(|it| last(it)) else {
            return self.ranges.push(vec![entry]);
        };
        if range.len() == AT_ONCE
            && let Err(error) = self.file.add(range.drain(..))
        {
            self.failure = Some(error);
        }
        range.push(entry);
    }

    pub fn write_remaining_keys(&mut self) -> Result<()> {
        self.failure.take().map_or(Ok(()), Err)?;
        self.ranges
            .drain(..)
            .try_for_each(|range| self.file.add(range))?;
        self.file.add_versions_from_file(&self.earlier)
    }
}
