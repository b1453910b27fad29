//! Tells `--verify` which differing objects a merge with `--on-conflict skip` or `newer` was right to leave as they are.
//!
//! Such a merge keeps existing objects, and what applications change during the job. But an object whose last write is
//! the job's own must equal the source. So after each batch, the job reads which times the server has given its writes,
//! and an object with a later update time was changed by others. A gateway may set the `Date` of replies, so that is no
//! substitute. A job in a new collection does the same once it has kept an application's object.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use super::lookup::TargetObjectReader;
use crate::error::Result;
use crate::job::{ConflictPolicy, Member};
use crate::journal::JobFolder;
use crate::listing::versions::{Version, VersionReader, Versions};
use crate::model::{Key, Times};
use crate::receiver::Target;
use crate::receiver::keys_file::LazyKeysFile;
use crate::recorded::notes::job_start_millis;
use crate::sync::Mutex;

/// The end of the advice after `--verify` has found differences in such a merge.
pub(crate) const REWRITE_BY_IDS: &str = "only these objects with --ids, --merge and \
    --on-conflict overwrite, because the same command would keep them";

/// The record of an object that the job has not written.
const NEVER: Version = Version::Updated(0);
/// By how many milliseconds replicas may differ in the time of one update. In older versions, each sets its own.
const REPLICA_SPREAD_MS: i64 = 1_000;

/// The job's file with the update time that its last write has given each object.
/// After a power failure, on another machine, and in jobs of earlier releases, the file may lack objects.
pub(crate) struct LastWrites {
    file: LazyKeysFile,
}

impl LastWrites {
    /// Names the file of the job's collection `member`. Only a job that keeps objects creates it.
    pub fn new(folder: &Arc<JobFolder>, member: Member) -> Arc<Self> {
        let file = LazyKeysFile::new(folder, member, "last-writes");
        Arc::new(LastWrites { file })
    }

    /// Records that the job does not write these objects. The record is durable on return.
    pub fn record_left_unwritten<'k>(&self, keys: impl Iterator<Item = &'k Key>) -> Result<()> {
        let file = self.file.open()?;
        file.add(keys.map(|key| (key.clone(), NEVER)))?;
        file.make_durable()
    }

    /// Those of the `keys` whose objects the job has left as they were.
    pub fn keys_left_unwritten(&self, mut keys: Vec<Key>) -> Result<BTreeSet<Key>> {
        keys.sort();
        keys.dedup();
        let mut recorded = self.file.open()?.reader_for_keys(&keys);
        let mut left = BTreeSet::new();
        for key in keys {
            left.extend((recorded.version_of_key(&key)? == Some(NEVER)).then_some(key));
        }
        Ok(left)
    }

    /// Records that a repair writes these objects again, at a time that is not known. A kept object stays a kept one.
    pub fn record_repair(&self, keys: &[Key]) -> Result<()> {
        let left = self.keys_left_unwritten(keys.to_vec())?;
        let mut own = keys.to_vec();
        own.retain(|key| !left.contains(key));
        self.file
            .open()?
            .set_version_of_keys(&own, Version::Uncertain)
    }
}

/// An object that a batch of the job may have written.
pub(super) struct OwnWrite {
    pub key: Key,
    /// The number of its request within the batch, if only one request can have written it.
    pub request: Option<usize>,
    /// The update time of the object that it was to overwrite. If that time stays, the write is lost.
    pub overwritten: Option<i64>,
}

/// Fills [`LastWrites`] during one pass.
pub(in crate::receiver) struct WriteRecorder {
    pub writes: Arc<LastWrites>,
    pub target: TargetObjectReader,
    pub has_replicas: bool,
}

impl WriteRecorder {
    /// Records that the job repeats the write of these objects, and so may update them in order to index them.
    pub(super) fn record_repetition(&self, keys: &[Key]) -> Result<()> {
        self.writes
            .file
            .open()?
            .set_version_of_keys(keys, Version::Uncertain)
    }

    /// Those `keys` of an unfinished batch that an interrupted attempt may have updated after writing them.
    pub(super) fn perhaps_updated(&self, keys: &BTreeSet<Key>) -> Result<BTreeSet<Key>> {
        self.writes.file.open()?.keys_with_version(keys)
    }

    /// Records the objects that a finished batch has `written`, which are sorted, and those that it has `left`.
    pub(super) async fn record_batch(&self, written: &[OwnWrite], left: Vec<Key>) -> Result<()> {
        let keys = Vec::from_iter(written.iter().map(|it| it.key.clone()));
        let times = times_of_own_writes(written, &self.read_times(&keys).await?);
        let times = times
            .into_iter()
            .map(|it| it.map_or(Version::Deleted, Version::Updated));
        // An earlier batch may have written the same id.
        let known = self.writes.file.open()?.keys_with_version(&left)?;
        let left = left.into_iter().filter(|key| !known.contains(key));
        let left = left.map(|key| (key, NEVER));
        self.writes
            .file
            .open()?
            .add(keys.into_iter().zip(times).chain(left))
    }

    /// Records that the job has just added references to these objects, or has indexed them again. Neither changes the
    /// creation time, so an object that was created after the job's last write is not the job's.
    pub async fn record_updates(&self, mut keys: Vec<Key>) -> Result<()> {
        keys.sort();
        keys.dedup();
        let stored = self.read_times(&keys).await?;
        let spread = if self.has_replicas {
            REPLICA_SPREAD_MS
        } else {
            0
        };
        let mut recorded = self.writes.file.open()?.reader_for_keys(&keys);
        let mut own = Vec::new();
        for key in keys {
            let version = match (recorded.version_of_key(&key)?, stored.get(&key)) {
                (Some(Version::Updated(last)), Some(now)) if now.created > last => continue,
                (_, Some(now)) => Version::Updated(now.updated.saturating_add(spread)),
                (_, None) => Version::Uncertain,
            };
            own.push((key, version));
        }
        self.writes.file.open()?.add(own)
    }

    /// The writes have succeeded, so a final refusal, as of a tenant that is now inactive, only leaves their times unknown.
    async fn read_times(&self, keys: &[Key]) -> Result<HashMap<Key, Times>> {
        let mut times = match Box::pin(self.target.read_times(keys)).await {
            Err(error) if !error.is_transient() => HashMap::new(),
            read => read?,
        };
        times.retain(|_, it| it.updated != 0);
        Ok(times)
    }
}

/// The time of each write, if it follows from the times that are `stored` afterwards.
///
/// The server gives all objects of one request the same creation time, also those that existed. So the time that most
/// of them have is that of the request, even if an application has already replaced some.
fn times_of_own_writes(written: &[OwnWrite], stored: &HashMap<Key, Times>) -> Vec<Option<i64>> {
    let created = |it: &OwnWrite| Some(stored.get(&it.key)?.created);
    let mut of_requests: HashMap<usize, Vec<Option<i64>>> = HashMap::new();
    for (request, write) in written.iter().filter_map(|it| Some((it.request?, it))) {
        // A lost overwrite says nothing about the request.
        let time = created(write).filter(|it| Some(*it) > write.overwritten);
        of_requests.entry(request).or_default().push(time);
    }
    let majority = |(request, mut times): (usize, Vec<Option<i64>>)| {
        times.sort();
        let mut groups = times.chunk_by(PartialEq::eq);
        Some((request, groups.find(|it| 2 * it.len() > times.len())?[0]?))
    };
    let of_requests: HashMap<_, _> = of_requests.into_iter().filter_map(majority).collect();
    let time = |it: &OwnWrite| {
        let of_request = it.request.and_then(|it| of_requests.get(&it).copied());
        Some(of_request.or(created(it))?).max(it.overwritten)
    };
    written.iter().map(time).collect()
}

/// Looks up the differing objects of one comparison.
pub(crate) struct KeptObjects<'a> {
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
    /// Records that the job has not written the objects with these keys.
    pub(crate) fn record_left_unwritten(&self, keys: &[Key]) -> Result<()> {
        if keys.is_empty() {
            return Ok(());
        }
        self.last_writes.record_left_unwritten(keys.iter())
    }

    pub(crate) fn kept_objects(&self) -> Result<KeptObjects<'_>> {
        let keeps = self.may_keep_objects()?;
        // Nothing in a new collection is older than the job, whatever the clocks say.
        let began = if self.rules.merge {
            job_start_millis(&self.folder.state()?)?
        } else {
            i64::MIN
        };
        Ok(KeptObjects {
            file: keeps.then(|| self.last_writes.file.open()).transpose()?,
            began,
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
        let nearest = readers
            .range(..=key)
            .next_back()
            .map(|(position, _)| position.clone());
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
            Some(Version::Updated(own)) => times.updated > own,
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
    fn the_time_of_a_request_is_the_one_that_most_of_its_objects_have() {
        // A time of 0 stands for none.
        for (case, request, overwritten, created, expected) in [
            ("one is replaced", Some(1), None, [7, 9, 7], [7, 7, 7]),
            ("one is deleted", Some(1), None, [7, 0, 7], [7, 7, 7]),
            ("no majority", Some(1), None, [7, 9, 0], [7, 9, 0]),
            ("unknown requests", None, None, [7, 9, 7], [7, 9, 7]),
            ("lost overwrites", Some(1), Some(3), [2, 2, 7], [3, 3, 7]),
        ] {
            let keys = [1, 2, 3].map(|id| Key::of(ObjectId::from_u128(id)));
            let written = keys.clone().map(|key| OwnWrite {
                key,
                request,
                overwritten,
            });
            let times = created.map(|created| Times {
                created,
                updated: 10,
            });
            let stored = keys
                .into_iter()
                .zip(times)
                .filter(|(_, times)| times.created > 0);
            let found = times_of_own_writes(&written, &stored.collect());
            assert_eq!(found, expected.map(|it| (it > 0).then_some(it)), "{case}");
        }
    }

    #[test]
    fn an_object_is_kept_unless_its_last_write_may_be_that_of_the_job() {
        let key = |id| Key::of(ObjectId::from_u128(id));
        let [left, written, patched, repaired, unknown] = [1, 2, 3, 4, 5];
        let path = tempfile::NamedTempFile::new().unwrap();
        let file = Versions::open(path.path()).unwrap();
        let records = [
            NEVER,
            Version::Updated(150),
            Version::Updated(200),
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
            ("replaced at once", &plain, written, 151, 151, true),
            ("updated at once", &plain, written, 150, 151, true),
            ("given its references", &linked, patched, 150, 200, false),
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
