//! The local copy of a job's or a run's folder that a checkpoint stores. It is created from a record of the checkpoint,
//! and its changes go into the next record.

use std::collections::{BTreeMap, HashMap};
use std::fs;
use std::io::{ErrorKind, Write as _};
use std::os::unix::fs::{FileExt as _, MetadataExt as _};
use std::path::{Path, PathBuf};

use super::packs::Packs;
use super::record::{Change, Content, Folder, History, Segment, is_safe_file_name};
use super::shelf::CheckpointStore;
use crate::disk;
use crate::error::{Error, IoContext as _, Kind, Result};
use crate::job::{JobId, Step};
use crate::journal::folder::{open_journal, read_state};
use crate::journal::store::record::encode;
use crate::journal::{Entry, Rejects, durable};

/// The subfolders of a job that a checkpoint stores. `versions/` is left out, because a copy that lacks it compares the
/// contents of objects instead.
const SUBFOLDERS: [&str; 2] = ["facts", ARCHIVE];

/// The subfolder with the files to which the receipts of a backup refer.
const ARCHIVE: &str = "archive";

const REJECTS: &str = "rejects.jsonl";

/// The size limit, in bytes, up to which a file directly in the job's folder is read again for every checkpoint record.
/// A longer or packed file is read only if its length or modification time has changed.
const ALWAYS_READ: u64 = 1 << 20;

/// The size, in bytes, at which the latest changes of a job's history move from the checkpoint record into a blob (a
/// separate file at the checkpoint).
const FULL_SEGMENT: usize = 64 << 10;

/// The length of a file and the time of its last change.
type FileStamp = (u64, i64, i64);

/// The changes of the local files that a record must have.
///
/// A folder with packs has too many files to list them for each step of a collection. Its files that were written
/// without a promise of durability then wait for the end of the stage or for the next heartbeat.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Needed<'a> {
    Everything,
    /// The file at this path, which was just saved, and those to which batches refer.
    File(&'a Path),
    /// The files to which batches refer.
    Batches,
}

pub(super) struct LocalFolder {
    path: PathBuf,
    id: JobId,
    /// The length and modification time that each file had when it was last recorded or unpacked.
    stamps: HashMap<String, FileStamp>,
    packs: Packs,
    has_history: bool,
}

impl LocalFolder {
    /// Starts to track a local folder of which no file is recorded yet. `name` is its path below `root`.
    pub fn new(root: &Path, name: &str) -> Result<Self> {
        Ok(LocalFolder {
            path: root.join(name),
            id: JobId::parse(name.rsplit('/').next().unwrap_or(name))?,
            stamps: HashMap::new(),
            packs: Packs::default(),
            has_history: true,
        })
    }

    /// Returns the prefix of the names of the blobs that hold this folder's history.
    pub fn history_blob_name_prefix(&self) -> String {
        format!("{}-history-", self.id)
    }

    /// Empties the local folder, and writes into it the top-level files of the recorded `folder`.
    pub fn unpack_files(
        &mut self,
        shelf: &CheckpointStore,
        log: &str,
        folder: &Folder,
    ) -> Result<()> {
        self.remove()?;
        let packs = shelf.read_packs(log, folder)?;
        for (name, content) in packs.all_files(folder) {
            self.write_unpacked_file(name, &shelf.read_inline_or_blob(log, content)?)?;
        }
        self.packs = packs;
        self.has_history = folder.history.is_none();
        if self.has_history {
            return Ok(());
        }
        // The journal is rebuilt from the history, and numbers its commits from the start.
        let mut state = read_state(&self.path, &self.id)?;
        state.commit_number = 0;
        self.write_unpacked_file("state.json", &state.to_json()?)
    }

    /// Rebuilds the job's journal, rejects and subfolders from the recorded history, unless that was done already.
    pub fn unpack_history(
        &mut self,
        shelf: &CheckpointStore,
        log: &str,
        folder: &Folder,
    ) -> Result<()> {
        if self.has_history {
            return Ok(());
        }
        let Some(history) = &folder.history else {
            return Ok(());
        };
        let mut entries = Vec::new();
        let mut files = BTreeMap::new();
        let mut rejects = Rejects::open(&self.path.join(REJECTS))?;
        rejects.truncate(0)?;
        for change in read_history_changes(shelf, log, history, false)? {
            match change {
                Change::Step(step) => entries.push(Entry::from(step)),
                Change::Rejects(lines) => drop(append_reject_lines(&mut rejects, &lines)?),
                Change::File(name, content) => drop(files.insert(name, content)),
                Change::Branched => {}
            }
        }
        files.retain(|name, _| !history.skipped.iter().any(|it| name.starts_with(it)));
        for (name, content) in &files {
            self.write_unpacked_file(
                check_subfolder_path(name)?,
                &shelf.read_inline_or_blob(log, content)?,
            )?;
        }
        let mut intended = history.intended.clone();
        for entry in entries.iter_mut().rev() {
            if let Step::Intended(lane, _) = &entry.step {
                entry.keys = intended.remove(lane).unwrap_or_default();
            }
        }
        let kind = read_state(&self.path, &self.id)?.store;
        durable::delete_folder(&self.path.join("journal"))?;
        let (mut store, ..) = open_journal(&self.path, kind, &self.id)?;
        entries.chunks(1_000).try_for_each(|it| store.append(it))?;
        self.has_history = true;
        Ok(())
    }

    /// Writes a file from the checkpoint into the local folder, and notes it as recorded. The folder is only a copy, so
    /// nothing is synced.
    fn write_unpacked_file(&mut self, name: &str, bytes: &[u8]) -> Result<()> {
        let about = write_unsynced_file(&self.path.join(name), bytes)?;
        self.stamps
            .insert(name.to_owned(), length_and_mtime(&about));
        Ok(())
    }

    pub fn remove(&mut self) -> Result<()> {
        self.stamps.clear();
        if self.path.exists() {
            durable::delete_folder(&self.path)
        } else {
            Ok(())
        }
    }

    /// Adds journal entries to the job's history for the checkpoint, with the lines of `rejects.jsonl` that their
    /// receipts cover.
    pub fn add_steps_to_history(&self, history: &mut History, entries: &[Entry]) -> Result<()> {
        for Entry { step, keys } in entries {
            match step {
                Step::Intended(lane, _) => drop(history.intended.insert(*lane, keys.clone())),
                Step::Committed(lane, receipt, _) => {
                    history.intended.remove(lane);
                    self.add_rejects_to_history(history, receipt.rejects_length)?;
                }
                _ => {}
            }
            history.last.changes.push(Change::Step(step.clone()));
        }
        Ok(())
    }

    fn add_rejects_to_history(&self, history: &mut History, length: u64) -> Result<()> {
        let path = self.path.join(REJECTS);
        let from = history.rejects_length;
        if length > from {
            let mut lines = vec![0; (length - from) as usize];
            let read = fs::File::open(&path).and_then(|it| it.read_exact_at(&mut lines, from));
            read.doing(|| format!("cannot read `{}`", path.display()))?;
            history.last.changes.push(Change::Rejects(lines));
            history.rejects_length = length;
        }
        Ok(())
    }

    /// Removes the top-level files from the recorded `folder`, so that the next record uploads all of them again.
    pub fn forget_recorded_files(&mut self, folder: &mut Folder) {
        folder.files.clear();
        folder.packs.clear();
        self.packs = Packs::default();
    }

    /// The keys of the blobs that hold the top-level files of the recorded `folder`.
    pub fn file_blob_keys<'a>(&'a self, folder: &'a Folder) -> impl Iterator<Item = &'a str> {
        let files = self.packs.all_files(folder).into_values();
        let blobs = files.filter_map(|content| match content {
            Content::Blob(blob) => Some(blob),
            Content::Inline(_) => None,
        });
        blobs.chain(&folder.packs).map(|it| it.key.as_str())
    }

    /// Lists the local files that may have `needed` changes, by their paths in the folder.
    fn list_needed_files(&self, needed: Needed<'_>) -> Result<Vec<(String, FileStamp)>> {
        let mut files = Vec::new();
        if needed == Needed::Everything {
            files = list_file_stamps(&self.path)?;
        } else if let Needed::File(path) = needed
            && let Ok(name) = path.strip_prefix(&self.path)
        {
            let about = fs::metadata(path).doing(|| format!("cannot read `{}`", path.display()))?;
            files.push((
                name.to_string_lossy().into_owned(),
                length_and_mtime(&about),
            ));
        }
        for subfolder in SUBFOLDERS {
            if needed == Needed::Everything || subfolder == ARCHIVE {
                let listed = list_file_stamps(&self.path.join(subfolder))?.into_iter();
                files.extend(listed.map(|(name, now)| (format!("{subfolder}/{name}"), now)));
            }
        }
        Ok(files)
    }

    /// Updates the recorded `folder` with the local files that have changed, and uploads the large ones as blobs.
    pub fn record_changed_files(
        &mut self,
        shelf: &CheckpointStore,
        log: &str,
        folder: &mut Folder,
        needed: Needed<'_>,
    ) -> Result<()> {
        let needed = if folder.packs.is_empty() {
            Needed::Everything
        } else {
            needed
        };

        let files = self.list_needed_files(needed)?.into_iter();
        let (in_subfolders, on_top): (Vec<_>, Vec<_>) =
            files.partition(|(name, _)| name.contains('/'));

        let of_file = format!("{}-file-", self.id);
        for (name, now) in on_top {
            let is_own = name == "lock" || name == REJECTS && folder.history.is_some();
            let known = self.packs.file(folder, &name);
            let is_same = self.stamps.get(&name) == Some(&now) && known.is_some();
            let trusts_stamp = needed == Needed::Everything
                && (now.0 > ALWAYS_READ || !folder.files.contains_key(&name));
            if !(is_own || is_same && trusts_stamp)
                && let Some(bytes) = durable::read(&self.path.join(&name))?
            {
                let content = shelf.store_inline_or_as_blob(log, &of_file, bytes, known)?;
                if known != Some(&content) {
                    folder.files.insert(name.clone(), content);
                }
                self.stamps.insert(name, now);
            }
        }

        self.packs.pack_if_due(folder, |files| {
            shelf.put_blob(log, &of_file, &encode(files)?)
        })?;

        let Some(History { last, .. }) = &mut folder.history else {
            return Ok(());
        };
        let of_history = self.history_blob_name_prefix();
        for (name, now) in in_subfolders {
            if self.stamps.get(&name) != Some(&now)
                && check_subfolder_path(&name).is_ok()
                && let Some(bytes) = durable::read(&self.path.join(&name))?
            {
                let content = shelf.store_inline_or_as_blob(log, &of_history, bytes, None)?;
                last.changes.push(Change::File(name.clone(), content));
                self.stamps.insert(name, now);
            }
        }

        let segment = encode(last)?;
        if segment.len() >= FULL_SEGMENT {
            *last = Segment {
                before: Some(shelf.put_blob(log, &of_history, &segment)?),
                changes: Vec::new(),
            };
        }
        Ok(())
    }
}

/// Returns the changes in a job's history, oldest first. With `since_branch`, returns only those that a share has made
/// itself.
pub(super) fn read_history_changes(
    shelf: &CheckpointStore,
    log: &str,
    history: &History,
    since_branch: bool,
) -> Result<Vec<Change>> {
    let mut backwards = Vec::new();
    let mut next = Some(history.last.clone());
    'segments: while let Some(Segment { before, changes }) = next {
        for change in changes.into_iter().rev() {
            if since_branch && matches!(change, Change::Branched) {
                break 'segments;
            }
            backwards.push(change);
        }
        next = before
            .map(|it| shelf.read_history_segment(log, &it))
            .transpose()?;
    }
    backwards.reverse();
    Ok(backwards)
}

/// Appends lines to `rejects.jsonl`, and returns the new length of the file.
pub(super) fn append_reject_lines(rejects: &mut Rejects, lines: &[u8]) -> Result<u64> {
    rejects.append(String::from_utf8_lossy(lines).lines())
}

/// Returns a file's path from a recorded history if it lies directly in one of [`SUBFOLDERS`], and fails otherwise.
pub(super) fn check_subfolder_path(name: &str) -> Result<&str> {
    match name.split_once('/') {
        Some((folder, file)) if SUBFOLDERS.contains(&folder) && is_safe_file_name(file) => Ok(name),
        _ => Err(Error::new(
            Kind::JournalDamaged,
            "the checkpoint names a file outside of its job",
        )),
    }
}

pub(super) fn write_unsynced_file(path: &Path, bytes: &[u8]) -> Result<fs::Metadata> {
    let write = || {
        path.parent().map_or(Ok(()), disk::make_folders)?;
        let mut file = disk::new_temporary(path)?;
        file.write_all(bytes)?;
        file.metadata()
    };
    write().doing(|| format!("cannot write `{}`", path.display()))
}

fn length_and_mtime(about: &fs::Metadata) -> FileStamp {
    (about.len(), about.mtime(), about.mtime_nsec())
}

/// Lists the files of a folder with their lengths and modification times, without temporary files. A missing folder has
/// none.
fn list_file_stamps(folder: &Path) -> Result<Vec<(String, FileStamp)>> {
    let list = || {
        let mut files = Vec::new();
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let name = entry.file_name().to_string_lossy().into_owned();
            match entry.metadata() {
                Ok(about)
                    if about.is_file() && is_safe_file_name(&name) && !name.ends_with(".tmp") =>
                {
                    files.push((name, length_and_mtime(&about)));
                }
                Err(cause) if cause.kind() != ErrorKind::NotFound => return Err(cause),
                _ => {}
            }
        }
        Ok(files)
    };
    match list() {
        Err(cause) if cause.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        files => files.doing(|| format!("cannot list `{}`", folder.display())),
    }
}
