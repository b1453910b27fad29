//! Tells `--verify` which differing objects a merge with `--on-conflict skip` or `newer` was right to leave as they are.
//!
//! Such a merge keeps existing objects, and what applications change during the job. But an object whose last write is
//! the job's own must equal the source. So the job records for each object by when it has written it. The server tells
//! its time in whole seconds, so a change that closely follows that write may count as the job's.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::commands::listing::versions::{Version, VersionReader, Versions};
use crate::commands::receiver::{Target, TargetPlan};
use crate::commands::session::notes::job_start_millis;
use crate::error::Result;
use crate::job::ConflictPolicy;
use crate::journal::JobFolder;
use crate::model::{Key, Times};
use crate::sync::Mutex;
use crate::weaviate::Client;

/// The record of an object that the job has not written.
const NEVER: Version = Version::Updated(0);

/// The job's file with the latest update time that its own writes can have given each object. That time is negated
/// if the last write was an update, which keeps the creation time, whereas a batch sets both times.
/// After a power failure, on another machine, and in jobs of earlier releases, the file may lack objects.
pub(in crate::commands) struct LastWrites {
    file: Versions,
    client: Arc<Client>,
}

impl LastWrites {
    /// Opens or creates the file; `None` if the job keeps no objects.
    pub fn open(folder: &JobFolder, plan: &TargetPlan) -> Result<Option<Arc<Self>>> {
        if !plan.rules.may_keep_existing() {
            return Ok(None);
        }
        let path = folder.prepare_versions_file_path(plan.member)?;
        let file = Versions::open(&path.with_extension("last-writes"))?;
        let client = plan.client.clone();
        Ok(Some(Arc::new(LastWrites { file, client })))
    }

    /// Records which objects of a finished batch were written, and which were not.
    pub fn record_batch(&self, keys: &[Key], is_written: impl Fn(&Key) -> bool) -> Result<()> {
        let now = self.client.latest_possible_time();
        let now = now.map_or(Version::Uncertain, Version::Updated);
        let record = |key: &Key| (key.clone(), if is_written(key) { now } else { NEVER });
        self.file.add(keys.iter().map(record))
    }

    /// Records that the job has just added references to these objects, or has indexed them again.
    pub fn record_updates(&self, keys: &[Key]) -> Result<()> {
        let now = self.client.latest_possible_time();
        let now = now.map_or(Version::Uncertain, |it| Version::Updated(-it));
        self.file.set_version_of_keys(keys, now)
    }

    /// Records that a repair writes these objects again, at a time that is not known. A kept object stays a kept one.
    pub fn record_repair(&self, keys: &[Key]) -> Result<()> {
        let (mut keys, mut own) = (keys.to_vec(), Vec::new());
        keys.sort();
        let mut recorded = self.file.reader_for_keys(&keys);
        for key in keys {
            own.extend((recorded.version_of_key(&key)? != Some(NEVER)).then_some(key));
        }
        self.file.set_version_of_keys(&own, Version::Uncertain)
    }
}

/// Looks up the differing objects of one comparison.
pub(in crate::commands) struct KeptObjects<'a> {
    file: Option<&'a Versions>,
    began: i64,
    has_references: bool,
    overwrites_older: bool,
    /// Readers by the last key that each has looked up. A reader only moves forward, and a comparison walks several
    /// ranges at once.
    readers: Mutex<BTreeMap<Key, VersionReader<'a>>>,
    outcome: Mutex<Result<()>>,
}

impl Target<'_> {
    pub(in crate::commands) fn kept_objects(&self) -> Result<KeptObjects<'_>> {
        Ok(KeptObjects {
            file: self.last_writes.as_ref().map(|it| &it.file),
            began: job_start_millis(&self.folder.state()?)?,
            has_references: self.has_references(),
            overwrites_older: self.rules.on_conflict == ConflictPolicy::Newer,
            readers: Mutex::default(),
            outcome: Mutex::new(Ok(())),
        })
    }
}

impl KeptObjects<'_> {
    /// True if the merge keeps objects, and others have written this one last. `times` are those in the target.
    pub fn contains(&self, key: &Key, times: Times, in_source: Times) -> bool {
        let Some(file) = self.file else {
            return false;
        };
        let mut readers = self.readers.lock();
        let nearest = readers.range(..=key).next_back().map(|it| it.0.clone());
        let reader = nearest.and_then(|it| readers.remove(&it));
        let mut reader = reader.unwrap_or_else(|| file.reader_for_range(None, None));
        let recorded = reader.version_of_key(key);
        readers.insert(key.clone(), reader);
        let recorded = recorded.map_err(|error| *self.outcome.lock() = Err(error));
        recorded.is_ok_and(|it| self.is_written_by_others(it, times, in_source))
    }

    fn is_written_by_others(
        &self,
        recorded: Option<Version>,
        times: Times,
        in_source: Times,
    ) -> bool {
        let is_updated_since_batch = (self.began..times.updated).contains(&times.created);
        match recorded {
            Some(Version::Updated(negated @ ..0)) => times.updated > -negated,
            Some(Version::Updated(until)) => times.updated > until || is_updated_since_batch,
            Some(_) => false,
            None if self.overwrites_older && times.updated < in_source.updated => false,
            None => times.created < self.began || is_updated_since_batch && !self.has_references,
        }
    }

    /// Fails if a lookup has failed, so that the comparison proves nothing.
    pub fn check_lookups(&self) -> Result<()> {
        std::mem::replace(&mut *self.outcome.lock(), Ok(()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::model::ObjectId;

    #[test]
    fn an_object_is_kept_unless_its_last_write_may_be_that_of_the_job() {
        let key = |id| Key::of(ObjectId::from_u128(id));
        let [left, written, patched, repaired, unknown] = [1, 2, 3, 4, 5];
        let path = tempfile::NamedTempFile::new().unwrap();
        let file = Versions::open(path.path()).unwrap();
        let records = [
            NEVER,
            Version::Updated(200),
            Version::Updated(-200),
            Version::Uncertain,
        ];
        file.add((left..).map(key).zip(records)).unwrap();
        let [plain, linked] = [false, true].map(|has_references| KeptObjects {
            file: Some(&file),
            began: 100,
            has_references,
            overwrites_older: true,
            readers: Mutex::default(),
            outcome: Mutex::new(Ok(())),
        });
        let in_source = Times {
            created: 5,
            updated: 5,
        };
        for (case, kept, id, created, updated, expected) in [
            ("older than the job", &plain, unknown, 10, 10, true),
            ("only updated since", &linked, unknown, 10, 150, true),
            ("older than the source", &plain, unknown, 4, 4, false),
            ("perhaps from the job", &plain, unknown, 150, 150, false),
            ("as written", &plain, written, 150, 150, false),
            ("a lost overwrite", &plain, written, 10, 20, false),
            ("replaced later", &plain, written, 201, 201, true),
            ("updated at once", &plain, written, 150, 151, true),
            ("given its references", &linked, patched, 150, 151, false),
            ("perhaps given them", &linked, unknown, 150, 151, false),
            ("updated later", &linked, patched, 150, 201, true),
            ("repaired", &plain, repaired, 150, 900, false),
            ("kept", &plain, left, 10, 20, true),
            ("equal, then changed", &plain, left, 150, 150, true),
        ] {
            let found = kept.contains(&key(id), Times { created, updated }, in_source);
            assert_eq!(found, expected, "{case}");
        }
    }
}
