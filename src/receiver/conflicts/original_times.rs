//! Remembers the original update times of merged objects, for `--on-conflict newer`.
//!
//! The server stamps a restored object with the time of the restore, so the object looks newer than every archive. Each
//! such merge therefore records, in the state directory, the update times that its objects had in the source. A
//! recorded time counts as long as the object still has the contents that were written.

use std::path::{Path, PathBuf};

use crate::error::Result;
use crate::journal::{MergeFolder, StateDir};
use crate::listing::versions::{Version, Versions};
use crate::model::{CollectionName, Key};
use crate::receiver::conflicts::content_hashes::HashedContent;
use crate::sync::Mutex;

/// The update times that objects had in their sources, as recorded by the merges into collections of one name.
pub(super) struct OriginalUpdateTimes {
    folder: MergeFolder,
    /// The records of the merges that ran before this one was opened.
    earlier: Vec<OriginalTimesOfOneMerge>,
    /// The record of the current merge; `None` until that merge records its first objects.
    own: Mutex<Option<OriginalTimesOfOneMerge>>,
}

/// What one attempt of a merge has recorded about the objects that it wrote.
struct OriginalTimesOfOneMerge {
    /// The update time that each object had in the source.
    times: Versions,
    /// For each object, a checksum of its contents and its original update time, which shows whether the object has
    /// changed since.
    checksums: Versions,
}

impl OriginalTimesOfOneMerge {
    fn open(folder: &Path) -> Result<Self> {
        Ok(OriginalTimesOfOneMerge {
            times: Versions::open(&folder.join("times"))?,
            checksums: Versions::open(&folder.join("checksums"))?,
        })
    }
}

impl OriginalUpdateTimes {
    /// Opens the records that earlier merges into collections named `name` have made in the state directory.
    pub fn open(state: &StateDir, name: &CollectionName) -> Result<Self> {
        let folder = state.merge_records_folder(name);
        let runs: Vec<PathBuf> = folder.list_merge_folders()?;
        Ok(OriginalUpdateTimes {
            // Another process may just be deleting an old record. Without a record, the existing object is kept.
            earlier: runs
                .iter()
                .flat_map(|run| OriginalTimesOfOneMerge::open(run))
                .collect(),
            own: Mutex::default(),
            folder,
        })
    }

    /// Returns for each existing object the update time that it had in its source, if an earlier merge has written
    /// exactly these contents. `objects` must be sorted by key.
    pub fn source_times_if_unchanged(
        &self,
        objects: &[(&Key, &HashedContent)],
    ) -> Result<Vec<Option<i64>>> {
        let keys = Vec::from_iter(objects.iter().map(|(key, _)| (*key).clone()));
        let mut found = vec![None; keys.len()];
        for run in &self.earlier {
            let mut times = run.times.reader_for_keys(&keys);
            let mut checksums = run.checksums.reader_for_keys(&keys);
            for ((key, content), found) in objects.iter().zip(&mut found) {
                if let Some(Version::Updated(time)) = times.version_of_key(key)?
                    && checksums.version_of_key(key)?
                        == Some(Version::Updated(content.content_and_time_checksum(time)))
                {
                    *found = Some(time).max(*found);
                }
            }
        }
        Ok(found)
    }

    /// Durably records the source's update times and the checksums of objects that the merge is about to write.
    pub fn record_times_and_checksums(&self, objects: &[(&Key, &HashedContent)]) -> Result<()> {
        if objects.is_empty() {
            return Ok(());
        }
        let mut own = self.own.lock();
        let own = match &mut *own {
            Some(own) => own,
            none => none.insert(OriginalTimesOfOneMerge::open(
                &self.folder.create_folder_for_merge()?,
            )?),
        };
        let add = |file: &Versions, number: fn(&HashedContent) -> i64| {
            file.add(
                objects
                    .iter()
                    .map(|(key, it)| ((*key).clone(), Version::Updated(number(it)))),
            )?;
            file.make_durable()
        };
        add(&own.times, |it| it.times.updated)?;
        add(&own.checksums, |it| {
            it.content_and_time_checksum(it.times.updated)
        })
    }
}
