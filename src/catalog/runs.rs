//! Records at the destination what a backup of several collections (a run) was to save, and what it has saved. The
//! files are named `.runs/START_ID.N.KIND`.
//!
//! A run writes a `start.json` before its first job and an `end.json` after its last one. Each holds the whole record.
//! No file is written twice: a resumed run adds files with higher numbers, and the last one counts.
//!
//! A record names no tenant and no property, and quotes no reply of a server, because it is readable beside encrypted
//! archives.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::access_summary::AccessSummary;
use super::entry::{Entry, is_far_in_future, split_collection_from_archive_name};
use crate::error::{Error, Kind, Result};
use crate::model::Selector;
use crate::storage::Storage;
use crate::storage::small_file::{read_bytes, to_bytes};

const FOLDER: &str = ".runs";
const START: &str = "start.json";
const END: &str = "end.json";
const VERSION: u32 = 1;

/// The largest size, in bytes, of a run's file that is read. It is enough for a record of 100,000 collections.
const MAX_FILE_BYTES: u64 = 64 << 20;

/// The record of a backup run that is stored at the destination: which collections the run was to save, which archives
/// it made, and how it ended.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RunRecord {
    version: u32,
    /// The id of the run, which is the same as in the state directory.
    pub id: String,
    pub started: Timestamp,
    /// The number by which runs are sorted: the run's start in Unix microseconds, or more if an earlier run had a later
    /// start by its own clock. It is set when the record is first saved.
    #[serde(default)]
    order: Option<i64>,
    /// The label or the address of the cluster that the run backs up.
    pub cluster: String,
    /// The names, patterns and exclusions by which the user has selected the collections.
    pub selector: Selector,
    /// True if the run saves only some tenants, objects or properties, no vectors, or only schemas.
    pub is_partial: bool,
    /// The collections that the run is to save, each with its result so far.
    pub collections: Vec<RunMember>,
    /// When and how the run ended. It is `None` while the run works, and after it was killed.
    pub end: Option<RunEnd>,
    /// The further files that the run has stored beside its record, such as roles and users, by their kind.
    #[serde(default)]
    attachments: BTreeMap<String, Attachment>,
    /// The summary of the attached roles and users. `None` without them, and in the records of earlier releases.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub access: Option<AccessSummary>,
    /// The kinds of all files that the run had when the record was read. Later commands add some as marks.
    #[serde(skip)]
    file_kinds: BTreeSet<String>,
}

/// One collection that a backup run is to save, with the result of its job.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RunMember {
    /// The name by which the run has selected the collection. It may be an alias.
    pub name: String,
    /// The exit code of the collection's backup job, or `None` if the job has not started or not ended.
    pub exit_code: Option<u8>,
    pub archive: Option<SavedArchive>,
}

/// What the record of a run says about the archive that the run has made of one collection.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SavedArchive {
    pub file: String,
    /// The checksum over the whole archive, which identifies it even after it was renamed.
    pub seal: String,
    pub objects: u64,
    /// True if the backup has left out inactive or offloaded tenants, so that `objects` does not count them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_tenants: bool,
}

/// The time at which a backup run ended, and its exit code.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct RunEnd {
    pub time: Timestamp,
    pub exit_code: u8,
}

/// The name and the checksum of a further file that a run has stored beside its record, such as its roles and users.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Attachment {
    file: String,
    blake3: String,
}

impl RunMember {
    /// False if the backup job found that the server had no such collection. True otherwise, also if the job has not
    /// ended.
    pub fn existed_on_server(&self) -> bool {
        self.exit_code != Some(Kind::NotFound.exit_code())
    }

    /// The name by which the run selected this collection, followed by the name of the collection that was saved if
    /// that differs, as it does for an alias.
    pub fn requested_and_saved_names(&self) -> impl Iterator<Item = &str> {
        let saved = self
            .archive
            .as_ref()
            .and_then(|it| split_collection_from_archive_name(&it.file));
        let saved = saved
            .map(|(collection, _)| collection)
            .filter(|it| *it != self.name);
        [self.name.as_str()].into_iter().chain(saved)
    }
}

impl SavedArchive {
    /// The kind of the run's mark which says that this archive was deleted on purpose.
    fn deletion_mark_kind(&self) -> String {
        format!(
            "deleted-{:.16}",
            blake3::hash(self.file.as_bytes()).to_hex().as_str()
        )
    }
}

impl From<Entry> for SavedArchive {
    fn from(entry: Entry) -> Self {
        SavedArchive {
            lacks_tenants: entry.has_left_out_tenants(),
            file: entry.file,
            seal: entry.seal,
            objects: entry.object_count,
        }
    }
}

impl RunRecord {
    /// Creates the record of a run that has no collections yet and has not ended. Nothing is written.
    pub fn new(id: &str, started: Timestamp, cluster: &str, mut selector: Selector) -> Self {
        // The order of the names is no part of the selection.
        selector.names.sort();
        selector.exclude.sort();
        RunRecord {
            version: VERSION,
            id: id.to_owned(),
            started,
            order: None,
            cluster: cluster.to_owned(),
            selector,
            is_partial: false,
            collections: Vec::new(),
            end: None,
            attachments: BTreeMap::new(),
            access: None,
            file_kinds: BTreeSet::new(),
        }
    }

    /// A copy of the record without its selection and its files, and with only those collections whose archives have names that `is_kept` accepts.
    pub fn reduced_to_archives(&self, is_kept: impl Fn(&str) -> bool) -> Self {
        let all = self.collections.iter();
        let kept = all.filter(|member| member.archive.as_ref().is_some_and(|it| is_kept(&it.file)));
        RunRecord {
            order: self.order,
            is_partial: self.is_partial,
            collections: kept.cloned().collect(),
            end: self.end,
            ..RunRecord::new(&self.id, self.started, &self.cluster, Selector::default())
        }
    }

    /// The run's entry for the collection or alias that it selected by this name.
    pub fn find_collection(&self, collection: &str) -> Option<&RunMember> {
        self.collections.iter().find(|it| it.name == collection)
    }

    /// True if this is a run of `cluster` that would have saved the whole collection of the archive `entry`, and has
    /// found that the server lacks it.
    pub fn has_found_deleted(&self, cluster: &str, entry: &Entry) -> bool {
        let is_own =
            |name: &str| name == entry.collection || Some(name) == entry.alias_used_for_backup();
        let mut members = self.collections.iter();
        let is_gone = match members.find(|it| it.requested_and_saved_names().any(is_own)) {
            Some(member) => {
                member.name == entry.collection
                    && !member.existed_on_server()
                    && member.archive.is_none()
            }
            None => {
                (self.selector.has_pattern() || self.has_found_nothing())
                    && self.selector.selects(&entry.collection)
            }
        };
        is_gone && !self.is_partial && self.cluster == cluster
    }

    /// True for the record of a backup that has found none of its collections on the server. It only ends their holders.
    pub fn has_found_nothing(&self) -> bool {
        let exit_code = self.end.map(|it| it.exit_code);
        self.collections.is_empty() && exit_code == Some(Kind::NotFound.exit_code())
    }

    /// True if the run has made the archive with this seal.
    pub fn has_archive_with_seal(&self, seal: &str) -> bool {
        self.archives().any(|it| it.seal == seal)
    }

    /// The archives that this run has made.
    pub fn archives(&self) -> impl Iterator<Item = &SavedArchive> {
        self.collections.iter().flat_map(|it| &it.archive)
    }

    /// True if this run makes the run `other` unnecessary: it was to save each collection of `other` that `is_wanted`
    /// accepts, under whichever name, or has found that collection gone. Collections that did not exist for `other` are
    /// ignored.
    pub fn covers_collections_of_other_run(
        &self,
        other: &RunRecord,
        is_wanted: impl Fn(&RunMember) -> bool,
    ) -> bool {
        let own: HashSet<&str> = self
            .collections
            .iter()
            .flat_map(RunMember::requested_and_saved_names)
            .collect();
        let is_later = self.chronological_sort_key() > other.chronological_sort_key();
        let is_meant = |name: &str| own.contains(name) || is_later && self.selector.selects(name);
        let mut wanted = other.collections.iter();
        wanted.all(|member| {
            !member.existed_on_server()
                || member.requested_and_saved_names().any(is_meant)
                || !is_wanted(member)
        })
    }

    /// A key that sorts runs in the order in which they followed each other, even if a clock was wrong.
    pub fn chronological_sort_key(&self) -> (i64, Timestamp) {
        let order = match self.order {
            Some(order) => order,
            None if is_far_in_future(self.started, Timestamp::now()) => 0,
            None => self.started.as_microsecond(),
        };
        (order, self.started)
    }

    /// Computes the number by which this run is sorted, from the records at the destination. A resumed run keeps its
    /// number. A new run gets a higher one than the run with the latest start.
    fn compute_order_among_stored_runs(&self, storage: &dyn Storage) -> Result<i64> {
        let all = RunFiles::list_all(storage)?;
        let known = all
            .iter()
            .max_by_key(|it| (it.id == self.id, it.files.first().map(|file| &file.name)));
        let own = self.started.as_microsecond();
        match known.map_or(Ok(None), |it| it.read_newest_record(storage, |_| ())) {
            Ok(Some(run)) if run.id == self.id => Ok(run.chronological_sort_key().0),
            Ok(Some(run)) => Ok(own.max(run.chronological_sort_key().0.saturating_add(1))),
            Err(error) if error.is_inconclusive() => Err(error),
            // No command uses a record that it cannot read.
            _ => Ok(own),
        }
    }

    /// Writes the record to the destination as a new file: an `end.json`, which marks the run as finished, if the
    /// record has an end, and otherwise a `start.json`.
    pub fn save(&mut self, storage: &dyn Storage) -> Result<()> {
        if self.order.is_none() {
            self.order = Some(self.compute_order_among_stored_runs(storage)?);
        }
        let kind = self.end.map_or(START, |_| END);
        self.write_next_numbered_run_file(storage, kind, &to_bytes(self)?)
            .map(drop)
    }

    /// Stores `bytes` as a further file of the run, such as its roles and users, and reads the file back to check it.
    /// The file belongs to the run only once the record is saved.
    pub fn write_attachment(
        &mut self,
        storage: &dyn Storage,
        kind: &str,
        bytes: &[u8],
    ) -> Result<()> {
        let attachment = Attachment {
            file: self.write_next_numbered_run_file(storage, kind, bytes)?,
            blake3: blake3::hash(bytes).to_hex().to_string(),
        };
        self.attachments.insert(kind.to_owned(), attachment);
        self.check_attachments(storage)
    }

    /// True if the run has stored further files beside its record.
    pub fn has_attachments(&self) -> bool {
        !self.attachments.is_empty()
    }

    /// True if the run had a mark of this kind when its record was read.
    pub(super) fn has_mark(&self, kind: &str) -> bool {
        self.file_kinds.contains(kind)
    }

    /// Adds a mark of this kind to the files of the run. It is deleted with them.
    pub(super) fn write_mark(&self, storage: &dyn Storage, kind: &str) -> Result<()> {
        let time = format!("{}\n", Timestamp::now());
        self.write_next_numbered_run_file(storage, kind, time.as_bytes())
            .map(drop)
    }

    /// True if a prune or `backups rm` has marked this archive of the run as one that it deletes.
    pub fn is_deleted_on_purpose(&self, saved: &SavedArchive) -> bool {
        self.has_mark(&saved.deletion_mark_kind())
    }

    /// Records that a prune or `backups rm` deletes this archive of the run, so that it does not count as lost.
    pub fn mark_deleted_on_purpose(
        &self,
        storage: &dyn Storage,
        saved: &SavedArchive,
    ) -> Result<()> {
        self.write_mark(storage, &saved.deletion_mark_kind())
    }

    /// Reads all further files that the run has attached to its record, and fails if one is missing or does not match
    /// its checksum.
    pub fn check_attachments(&self, storage: &dyn Storage) -> Result<()> {
        let mut kinds = self.attachments.keys();
        let checked = kinds.try_for_each(|kind| self.read_attachment(storage, kind).map(drop));
        checked
            .map_err(|error| error.within(format_args!("the roles and users of run {}", self.id)))
    }

    /// Reads the file of this kind that the run has attached to its record, or returns `None` if it has none. A missing
    /// or damaged file is an error of kind `Difference`.
    pub fn read_attachment(&self, storage: &dyn Storage, kind: &str) -> Result<Option<Vec<u8>>> {
        let Some(Attachment { file, blake3: hash }) = self.attachments.get(kind) else {
            return Ok(None);
        };
        let key = storage_key_in_runs_folder(file);
        let bytes = if file.contains('/') {
            None
        } else {
            read_bytes(storage, &key, MAX_FILE_BYTES)?
        };
        match bytes {
            Some(bytes) if blake3::hash(&bytes).to_hex().as_str() == hash => Ok(Some(bytes)),
            _ => {
                let path = storage.path(&key);
                let message = format!("`{}` is damaged or missing", path.display());
                Err(Error::new(Kind::Difference, message))
            }
        }
    }

    /// Writes `bytes` as a new file of this run, with the next free number. Returns the name of the file.
    fn write_next_numbered_run_file(
        &self,
        storage: &dyn Storage,
        kind: &str,
        bytes: &[u8],
    ) -> Result<String> {
        let own = RunFiles::list_all(storage)?.into_iter();
        let own = own
            .filter(|run| run.id == self.id)
            .flat_map(|run| run.files);
        let number = own.map(|file| file.number).max().unwrap_or(0);
        let start = self.started.strftime("%Y%m%d_%H%M%S");
        let name = format!("{start}_{}.{}.{kind}", self.id, number.saturating_add(1));
        storage.make_folder(FOLDER)?;
        storage.put(&storage_key_in_runs_folder(&name), bytes)?;
        Ok(name)
    }
}

/// The backup runs that no later run has superseded, in the order of `newest_first`. An ended run supersedes the
/// earlier runs of its cluster that have the same selection, and those whose `is_wanted` collections it covers.
pub(crate) fn runs_not_superseded<'a>(
    newest_first: impl Iterator<Item = &'a RunRecord>,
    is_wanted: impl Fn(&RunMember) -> bool,
) -> Vec<&'a RunRecord> {
    let mut found = Vec::<&RunRecord>::new();
    let mut ended = BTreeSet::new();
    for run in newest_first {
        let covers = |later: &&RunRecord| {
            later.end.is_some()
                && later.cluster == run.cluster
                && later.covers_collections_of_other_run(run, &is_wanted)
        };
        let group = (&run.cluster, &run.selector);
        if !ended.contains(&group) && !found.iter().any(covers) {
            found.push(run);
        }
        ended.extend(run.end.map(|_| group));
    }
    found
}

/// The storage key of a file in the `.runs` folder.
fn storage_key_in_runs_folder(file: &str) -> String {
    format!("{FOLDER}/{file}")
}

/// The names of the files that one run has in the `.runs` folder of a destination, oldest first.
pub(crate) struct RunFiles {
    id: String,
    files: Vec<RunFile>,
}

/// One file of a run in the `.runs` folder.
struct RunFile {
    number: u32,
    name: String,
    kind: String,
    /// True for a `start.json` or an `end.json`, and false for an attached file.
    is_record: bool,
}

impl RunFiles {
    /// Lists the files of all runs at a destination, grouped by run. Other files in the `.runs` folder are ignored.
    pub fn list_all(storage: &dyn Storage) -> Result<Vec<RunFiles>> {
        let parse = |name: &str| {
            let (stem, rest) = name.split_once('.')?;
            let (number, kind) = rest.split_once('.')?;
            let file = RunFile {
                number: number.parse().ok()?,
                name: name.to_owned(),
                kind: kind.to_owned(),
                is_record: [START, END].contains(&kind),
            };
            Some((stem.rsplit_once('_')?.1.to_owned(), file))
        };
        let mut by_id: BTreeMap<String, Vec<RunFile>> = BTreeMap::new();
        for (id, file) in storage
            .list(FOLDER)?
            .iter()
            .filter_map(|(name, _)| parse(name))
        {
            by_id.entry(id).or_default().push(file);
        }
        let sorted = |(id, mut files): (String, Vec<RunFile>)| {
            files.sort_by_key(|file| file.number);
            RunFiles { id, files }
        };
        Ok(by_id.into_iter().map(sorted).collect())
    }

    /// True if the names of the run's files date its start at `stamp`, such as `20260201_103000`, or later.
    pub fn has_started_since(&self, stamp: &str) -> bool {
        self.files.iter().any(|it| it.name.as_str() >= stamp)
    }

    /// True if the run's file names suggest attached files, such as roles and users. False if the run has only written
    /// a start record and an end record.
    pub fn may_have_attachments(&self) -> bool {
        self.files
            .iter()
            .any(|file| !file.is_record || file.number > 2)
    }

    /// Reads the newest valid record of the run. `ignore` is called with the key of each newer record that is skipped
    /// because it is damaged or of another version.
    pub fn read_newest_record(
        &self,
        storage: &dyn Storage,
        ignore: impl Fn(&str),
    ) -> Result<Option<RunRecord>> {
        for file in self.files.iter().rev().filter(|file| file.is_record) {
            let key = storage_key_in_runs_folder(&file.name);
            // One wrong answer of a store must not make the run look unfinished, because an older one would be restored.
            let read = || read_bytes(storage, &key, MAX_FILE_BYTES);
            let Some(bytes) = read()?.map_or_else(read, |it| Ok(Some(it)))? else {
                continue;
            };
            match serde_json::from_slice::<RunRecord>(&bytes) {
                Ok(mut record) if record.version == VERSION && record.id == self.id => {
                    record.file_kinds = self.files.iter().map(|it| it.kind.clone()).collect();
                    return Ok(Some(record));
                }
                _ => ignore(&key),
            }
        }
        Ok(None)
    }

    /// Deletes all files of the runs with these ids. The last file of a run is deleted last, so that a crash cannot
    /// bring back an older version of its record.
    pub fn delete_files_of_runs(storage: &dyn Storage, ids: &[&str]) -> Result<()> {
        let all = RunFiles::list_all(storage)?;
        let chosen = all.iter().filter(|run| ids.contains(&run.id.as_str()));
        let mut files = chosen.flat_map(|run| &run.files);
        files.try_for_each(|file| storage.remove(&storage_key_in_runs_folder(&file.name)))
    }
}
