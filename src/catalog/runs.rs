//! `.runs/START_ID.N.KIND`: what a backup of several collections was to save, and what it has saved.
//!
//! A run writes a `start.json` before its first job and an `end.json` after its last one. Each holds the whole record. No
//! file is written twice: a resumed run adds files with higher numbers, and the last one counts.
//!
//! A record names no tenant and no property, and quotes no server, because it is readable beside encrypted archives.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::entry::{Entry, is_in_future, split_name};
use crate::error::{Error, Kind, Result};
use crate::model::Selector;
use crate::storage::Storage;
use crate::storage::small_file::{read_bytes, rfc3339, to_bytes};

const FOLDER: &str = ".runs";
const START: &str = "start.json";
const END: &str = "end.json";
const VERSION: u32 = 1;

/// Enough for 100,000 collections.
const LONGEST: u64 = 64 << 20;

/// A run as its destination knows it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RunRecord {
    version: u32,
    /// The same as in the state directory.
    pub id: String,
    #[serde(with = "rfc3339")]
    pub started: Timestamp,
    /// Its start in Unix microseconds, or more if a run before it had a later start by its clock.
    #[serde(default)]
    order: Option<i64>,
    /// The label or the address of the cluster.
    pub cluster: String,
    pub selector: Selector,
    /// True if it saves only some tenants, objects or properties, no vectors, or only definitions.
    pub is_partial: bool,
    /// The collections that are meant.
    pub collections: Vec<RunMember>,
    /// `None` while the run works, and after a kill.
    pub end: Option<RunEnd>,
    /// Further files of the run, by their kinds.
    #[serde(default)]
    attachments: BTreeMap<String, Attachment>,
}

/// One collection of a run.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RunMember {
    pub name: String,
    /// How its job has ended; `None` if it has not started or not ended.
    pub exit_code: Option<u8>,
    pub archive: Option<SavedArchive>,
}

/// The archive that a run has made of a collection.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct SavedArchive {
    pub file: String,
    /// Identifies the exact content.
    pub seal: String,
    pub objects: u64,
    /// True if inactive or offloaded tenants are not among these objects.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub lacks_tenants: bool,
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct RunEnd {
    #[serde(with = "rfc3339")]
    pub time: Timestamp,
    pub exit_code: u8,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
struct Attachment {
    file: String,
    blake3: String,
}

impl RunMember {
    /// False if the server had no such collection.
    pub fn existed(&self) -> bool {
        self.exit_code != Some(Kind::NotFound.exit_code())
    }

    /// Its name as it was typed, and that of the collection that was saved. They differ for an alias.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        let saved = self.archive.as_ref().and_then(|it| split_name(&it.file));
        let saved = saved.map(|it| it.0).filter(|it| *it != self.name);
        [self.name.as_str()].into_iter().chain(saved)
    }
}

impl From<Entry> for SavedArchive {
    fn from(entry: Entry) -> Self {
        SavedArchive {
            lacks_tenants: entry.lacks_tenants(),
            file: entry.file,
            seal: entry.seal,
            objects: entry.object_count,
        }
    }
}

impl RunRecord {
    /// A run without collections that has not ended.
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
        }
    }

    pub fn member(&self, collection: &str) -> Option<&RunMember> {
        self.collections.iter().find(|it| it.name == collection)
    }

    /// True if the run has made the archive with this seal.
    pub fn has(&self, seal: &str) -> bool {
        let mut saved = self.collections.iter().flat_map(|it| &it.archive);
        saved.any(|it| it.seal == seal)
    }

    /// True if it was to save all `is_wanted` collections of `other`, under whichever name, or has found them gone.
    pub fn covers(&self, other: &RunRecord, is_wanted: impl Fn(&RunMember) -> bool) -> bool {
        let own: HashSet<&str> = self.collections.iter().flat_map(RunMember::names).collect();
        let is_later = self.order() > other.order();
        let is_meant = |name: &str| own.contains(name) || is_later && self.selector.selects(name);
        let mut wanted = other.collections.iter();
        wanted.all(|it| !it.existed() || it.names().any(is_meant) || !is_wanted(it))
    }

    /// Sorts runs as they followed each other, also if a clock was wrong.
    pub fn order(&self) -> (i64, Timestamp) {
        let order = match self.order {
            Some(order) => order,
            None if is_in_future(self.started, Timestamp::now()) => 0,
            None => self.started.as_microsecond(),
        };
        (order, self.started)
    }

    /// A resumed run keeps its place. A new one follows the run with the latest start.
    fn new_order(&self, storage: &dyn Storage) -> Result<i64> {
        let all = RunFiles::all(storage)?;
        let known = all
            .iter()
            .max_by_key(|it| (it.id == self.id, it.files.first().map(|file| &file.name)));
        let own = self.started.as_microsecond();
        match known.map_or(Ok(None), |it| it.read(storage, |_| ())) {
            Ok(Some(run)) if run.id == self.id => Ok(run.order().0),
            Ok(Some(run)) => Ok(own.max(run.order().0.saturating_add(1))),
            Err(error) if matches!(error.kind(), Kind::Exhausted | Kind::Interrupted) => Err(error),
            // No command uses a record that it cannot read.
            _ => Ok(own),
        }
    }

    /// Writes the record as a new file: the commit mark if it has an end.
    pub fn save(&mut self, storage: &dyn Storage) -> Result<()> {
        if self.order.is_none() {
            self.order = Some(self.new_order(storage)?);
        }
        let kind = self.end.map_or(START, |_| END);
        self.add_file(storage, kind, &to_bytes(self)?).map(drop)
    }

    /// Writes a further file of the run, and reads it back. It counts once the record is saved.
    pub fn attach(&mut self, storage: &dyn Storage, kind: &str, bytes: &[u8]) -> Result<()> {
        let attachment = Attachment {
            file: self.add_file(storage, kind, bytes)?,
            blake3: blake3::hash(bytes).to_hex().to_string(),
        };
        self.attachments.insert(kind.to_owned(), attachment);
        self.check_attachments(storage)
    }

    /// Compares its further files with their checksums.
    pub fn check_attachments(&self, storage: &dyn Storage) -> Result<()> {
        let mut kinds = self.attachments.keys();
        let checked = kinds.try_for_each(|kind| self.attachment(storage, kind).map(drop));
        checked
            .map_err(|error| error.within(format_args!("the roles and users of run {}", self.id)))
    }

    /// The content of a further file; `None` if the run has none of this kind.
    pub fn attachment(&self, storage: &dyn Storage, kind: &str) -> Result<Option<Vec<u8>>> {
        let Some(Attachment { file, blake3: hash }) = self.attachments.get(kind) else {
            return Ok(None);
        };
        let key = key(file);
        let bytes = if file.contains('/') {
            None
        } else {
            read_bytes(storage, &key, LONGEST)?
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

    /// Returns the name of the file.
    fn add_file(&self, storage: &dyn Storage, kind: &str, bytes: &[u8]) -> Result<String> {
        let own = RunFiles::all(storage)?.into_iter();
        let own = own
            .filter(|run| run.id == self.id)
            .flat_map(|run| run.files);
        let number = own.map(|file| file.number).max().unwrap_or(0);
        let start = self.started.strftime("%Y%m%d_%H%M%S");
        let name = format!("{start}_{}.{}.{kind}", self.id, number.saturating_add(1));
        storage.make_folder(FOLDER)?;
        storage.put(&key(&name), bytes)?;
        Ok(name)
    }
}

/// The runs whose place no later one has taken, in the order of `newest_first`. An ended run takes the place of earlier
/// ones of its cluster with the same selection, and of those that it covers.
pub(crate) fn current<'a>(
    newest_first: impl Iterator<Item = &'a RunRecord>,
    is_wanted: impl Fn(&RunMember) -> bool,
) -> Vec<&'a RunRecord> {
    let (mut found, mut ended) = (Vec::<&RunRecord>::new(), BTreeSet::new());
    for run in newest_first {
        let covers = |later: &&RunRecord| {
            later.end.is_some() && later.cluster == run.cluster && later.covers(run, &is_wanted)
        };
        let group = (&run.cluster, &run.selector);
        if !ended.contains(&group) && !found.iter().any(covers) {
            found.push(run);
        }
        ended.extend(run.end.map(|_| group));
    }
    found
}

fn key(file: &str) -> String {
    format!("{FOLDER}/{file}")
}

/// The files of one run, oldest first.
pub(crate) struct RunFiles {
    id: String,
    files: Vec<RunFile>,
}

struct RunFile {
    number: u32,
    name: String,
    is_record: bool,
}

impl RunFiles {
    /// Those of all runs at a destination. Other files in their folder are ignored.
    pub fn all(storage: &dyn Storage) -> Result<Vec<RunFiles>> {
        let parse = |name: &str| {
            let (stem, rest) = name.split_once('.')?;
            let (number, kind) = rest.split_once('.')?;
            let file = RunFile {
                number: number.parse().ok()?,
                name: name.to_owned(),
                is_record: [START, END].contains(&kind),
            };
            Some((stem.rsplit_once('_')?.1.to_owned(), file))
        };
        let mut by_id: BTreeMap<String, Vec<RunFile>> = BTreeMap::new();
        for (id, file) in storage.list(FOLDER)?.iter().filter_map(|it| parse(&it.0)) {
            by_id.entry(id).or_default().push(file);
        }
        let sorted = |(id, mut files): (String, Vec<RunFile>)| {
            files.sort_by_key(|file| file.number);
            RunFiles { id, files }
        };
        Ok(by_id.into_iter().map(sorted).collect())
    }

    /// False if the run has only written a start and an end.
    pub fn may_have_attachments(&self) -> bool {
        self.files
            .iter()
            .any(|file| !file.is_record || file.number > 2)
    }

    /// The last record that can be read. `ignore` gets the key of each later one.
    pub fn read(&self, storage: &dyn Storage, ignore: impl Fn(&str)) -> Result<Option<RunRecord>> {
        for file in self.files.iter().rev().filter(|file| file.is_record) {
            let key = key(&file.name);
            let Some(bytes) = read_bytes(storage, &key, LONGEST)? else {
                continue;
            };
            match serde_json::from_slice::<RunRecord>(&bytes) {
                Ok(record) if record.version == VERSION && record.id == self.id => {
                    return Ok(Some(record));
                }
                _ => ignore(&key),
            }
        }
        Ok(None)
    }

    /// Deletes the files of the runs with these ids. The last file of a run goes last, so that a crash changes no record.
    pub fn remove(storage: &dyn Storage, ids: &[&str]) -> Result<()> {
        let all = RunFiles::all(storage)?;
        let chosen = all.iter().filter(|run| ids.contains(&run.id.as_str()));
        let mut files = chosen.flat_map(|run| &run.files);
        files.try_for_each(|file| storage.remove(&key(&file.name)))
    }
}
