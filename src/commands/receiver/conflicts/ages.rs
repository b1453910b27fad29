//! The true ages of merged objects, for `--on-conflict newer`.
//!
//! The server stamps a restored object with the time of the restore, so it looks newer than every archive. Each run therefore
//! records the original update times of what it writes. They count as long as an object has the contents that were written.

use std::path::{Path, PathBuf};

use crate::commands::listing::versions::{Version, Versions};
use crate::commands::receiver::contents::Content;
use crate::error::Result;
use crate::journal::{MergeFolder, StateDir};
use crate::model::{CollectionName, Key};
use crate::sync::Mutex;

/// What the merges into collections of one name have written.
pub(super) struct Ages {
    folder: MergeFolder,
    earlier: Vec<Written>,
    /// `None` until this run writes.
    own: Mutex<Option<Written>>,
}

/// The objects of one run.
struct Written {
    times: Versions,
    /// The checksum of each object with its time.
    checksums: Versions,
}

impl Written {
    fn open(folder: &Path) -> Result<Self> {
        Ok(Written {
            times: Versions::open(&folder.join("times"))?,
            checksums: Versions::open(&folder.join("checksums"))?,
        })
    }
}

impl Ages {
    pub fn open(state: &StateDir, name: &CollectionName) -> Result<Self> {
        let folder = state.merges(name);
        let runs: Vec<PathBuf> = folder.runs()?;
        Ok(Ages {
            // Another process may just be deleting an old one. Without a record, the existing object is kept.
            earlier: runs.iter().flat_map(|run| Written::open(run)).collect(),
            own: Mutex::default(),
            folder,
        })
    }

    /// For existing objects, which must be sorted: the original update time, if a merge has written these contents.
    pub fn of(&self, objects: &[(&Key, &Content)]) -> Result<Vec<Option<i64>>> {
        let keys = Vec::from_iter(objects.iter().map(|(key, _)| (*key).clone()));
        let mut found = vec![None; keys.len()];
        for run in &self.earlier {
            let (mut times, mut checksums) = (run.times.around(&keys), run.checksums.around(&keys));
            for ((key, content), found) in objects.iter().zip(&mut found) {
                if let Some(Version::Updated(time)) = times.of(key)?
                    && checksums.of(key)? == Some(Version::Updated(content.checksum(time)))
                {
                    *found = Some(time).max(*found);
                }
            }
        }
        Ok(found)
    }

    /// Records objects before they are written.
    pub fn record(&self, objects: &[(&Key, &Content)]) -> Result<()> {
        if objects.is_empty() {
            return Ok(());
        }
        let mut own = self.own.lock();
        let own = match &mut *own {
            Some(own) => own,
            none => none.insert(Written::open(&self.folder.add_run()?)?),
        };
        let add = |file: &Versions, number: fn(&Content) -> i64| {
            file.add(
                objects
                    .iter()
                    .map(|(key, it)| ((*key).clone(), Version::Updated(number(it)))),
            )?;
            file.make_durable()
        };
        add(&own.times, |it| it.times.updated)?;
        add(&own.checksums, |it| it.checksum(it.times.updated))
    }
}
