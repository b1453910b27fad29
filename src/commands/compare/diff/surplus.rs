//! Records objects of the collection that `--replace` compares, with their update times.

use crate::commands::listing::versions::{Version, Versions};
use crate::error::{Error, Result};
use crate::journal::StateDir;
use crate::model::Key;

/// The number of objects that are written together.
const AT_ONCE: usize = 2_000;

/// The objects of a collection, as a comparison with an archive has found them.
pub(crate) struct Surveyed {
    /// Those that the archive lacks.
    pub surplus: Versions,
    /// Those that the archive has, too.
    pub common: Versions,
    /// Those of the common ones that equal the archived ones.
    pub equal: Versions,
}

/// Takes the keys of several ranges that are compared at the same time. Each range is written apart from the others,
/// because a reader of the file holds in memory what overlaps.
///
/// A comparison may read the collection several times. The first version of an object counts, so that a write between two
/// readings is a change after the comparison.
pub(super) struct KeyWriter<'a> {
    file: &'a Versions,
    /// What the earlier readings have found.
    earlier: Versions,
    /// Each is sorted and never empty.
    ranges: Vec<Vec<(Key, Version)>>,
    failure: Option<Error>,
}

impl<'a> KeyWriter<'a> {
    pub fn into_file(file: &'a Versions, state: &StateDir) -> Result<Self> {
        Ok(KeyWriter {
            file,
            earlier: Versions::temporary(state)?,
            ranges: Vec::new(),
            failure: None,
        })
    }

    /// Call it before each reading.
    pub fn start(&mut self) {
        let set_aside = |writer: &mut Self| {
            writer.finish()?;
            writer.earlier.clear()?;
            writer.earlier.add_all(writer.file)?;
            writer.file.clear()
        };
        self.failure = set_aside(self).err();
    }

    pub fn add(&mut self, key: &Key, version: Version) {
        let last = |range: &[(Key, Version)]| range.last().map(|it| it.0.clone());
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

    pub fn finish(&mut self) -> Result<()> {
        self.failure.take().map_or(Ok(()), Err)?;
        self.ranges
            .drain(..)
            .try_for_each(|range| self.file.add(range))?;
        self.file.add_all(&self.earlier)
    }
}
