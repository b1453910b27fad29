//! `jobs.index` and `runs.index` list the settled folders: those of jobs and runs that are finished and have nothing to
//! undo. So a command need not open the folders of all earlier backups.
//!
//! The file is only a cache, and is never synced. The names in the directory say what exists, so earlier releases,
//! which do not know the file, may add and remove folders at any time. A folder without a valid line is opened. A line
//! also has the inode of its folder, so it does not count for a copy of the folder.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File};
use std::io::{self, BufRead as _, BufReader, ErrorKind, Seek as _, SeekFrom, Write as _};
use std::os::unix::fs::{DirEntryExt as _, MetadataExt as _};
use std::path::PathBuf;

use jiff::Timestamp;

use crate::disk::{self, Watch};
use crate::error::{IoContext as _, Result};
use crate::job::JobId;
use crate::sync::Mutex;

/// The minimum number of finished job or run folders for which the index file is written.
const FEWEST: usize = 16;

/// The index's entry for a finished job or run: its start time, and two search terms by which it is found. A year may
/// have 400,000 entries, so the terms are kept as hashes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct IndexEntry {
    /// When the job or the run started, in Unix microseconds.
    started: u64,
    terms: [u32; 2],
}

impl IndexEntry {
    pub fn new(started: Timestamp, terms: [&str; 2]) -> Self {
        IndexEntry {
            started: started.as_microsecond().try_into().unwrap_or(0),
            terms: terms.map(short_hash),
        }
    }
}

fn short_hash(text: &str) -> u32 {
    let [a, b, c, d, ..] = *blake3::hash(text.as_bytes()).as_bytes();
    u32::from_le_bytes([a, b, c, d])
}

/// Parses the name of a job's or a run's folder as a hexadecimal number; `None` if the name is not an id.
fn parse_folder_number(name: &str) -> Option<u32> {
    u32::from_str_radix(JobId::parse(name).ok()?.as_str(), 16).ok()
}

fn job_id_from_number(number: u32) -> Result<JobId> {
    JobId::parse(&format!("{number:08x}"))
}

#[derive(Clone, Copy, Debug)]
struct Line {
    inode: u64,
    settled: IndexEntry,
    /// True if the current listing of the directory has found this line's folder.
    is_listed: bool,
}

impl Line {
    fn to_text(self, number: u32) -> String {
        let IndexEntry {
            started,
            terms: [one, two],
        } = self.settled;
        let inode = self.inode;
        let text = format!("{number:08x} {inode:x} {started:x} {one:x} {two:x}");
        format!("{text} {:x}\n", short_hash(&text))
    }

    fn parse(bytes: &[u8]) -> Option<(u32, Line)> {
        let (text, sum) = std::str::from_utf8(bytes).ok()?.rsplit_once(' ')?;
        let mut words = text.split(' ');
        let mut next = || u64::from_str_radix(words.next()?, 16).ok();
        let number = next()? as u32;
        let inode = next()?;
        let started = next()?;
        let terms = [next()? as u32, next()? as u32];
        let line = Line {
            inode,
            settled: IndexEntry { started, terms },
            is_listed: false,
        };
        (u32::from_str_radix(sum, 16) == Ok(short_hash(text))).then_some((number, line))
    }
}

/// An index of the folders in `jobs/` or `runs/`. It remembers which jobs or runs are finished and have nothing to
/// undo, so that their folders need not be opened.
#[derive(Debug)]
pub(crate) struct Index {
    folder: PathBuf,
    may_write: bool,
    known: Mutex<Option<IndexContent>>,
}

#[derive(Debug, Default)]
struct IndexContent {
    watch: Watch,
    settled: BTreeMap<u32, Line>,
    unsettled: BTreeSet<u32>,
    unwritten: String,
    lines_in_file: usize,
}

impl Index {
    pub(super) fn new(folder: PathBuf, may_write: bool) -> Self {
        Index {
            folder,
            may_write,
            known: Mutex::default(),
        }
    }

    fn file_path(&self) -> PathBuf {
        self.folder.with_extension("index")
    }

    /// Calls `look` for each folder that the index does not know as finished. If `look` returns a value, the folder is
    /// indexed with it and not visited again.
    pub fn visit_unindexed_folders(
        &self,
        mut look: impl FnMut(&JobId) -> Option<IndexEntry>,
    ) -> Result<()> {
        let mut known = self.known.lock();
        let known = known.get_or_insert_with(|| self.read_index_file());
        match known.watch.new_names(&self.folder) {
            Some(names) => known
                .unsettled
                .extend(names.iter().filter_map(|it| parse_folder_number(it))),
            None => self
                .rescan_directory(known)
                .doing(|| format!("cannot list `{}`", self.folder.display()))?,
        }
        for number in known.unsettled.clone() {
            let id = job_id_from_number(number)?;
            known.settled.remove(&number);
            match (
                fs::symlink_metadata(self.folder.join(id.as_str())),
                look(&id),
            ) {
                (Ok(about), Some(settled)) => {
                    let line = Line {
                        inode: about.ino(),
                        settled,
                        is_listed: false,
                    };
                    known.unwritten += &line.to_text(number);
                    known.settled.insert(number, line);
                }
                (Err(cause), _) if cause.kind() == ErrorKind::NotFound => {}
                _ => continue,
            }
            known.unsettled.remove(&number);
        }
        if self.may_write && known.settled.len() >= FEWEST && !known.unwritten.is_empty() {
            // A failure is ignored, because a folder without its line is only opened once more.
            let _ = self.write_index_file(known);
        }
        Ok(())
    }

    /// Returns the ids of the indexed folders that have this search term, newest first. Terms are compared by their
    /// hashes, so the result may rarely include another folder.
    pub fn finished_ids_with_term(&self, term: &str) -> Result<Vec<JobId>> {
        let term = short_hash(term);
        self.finished_ids(|it| it.terms.contains(&term))
    }

    /// Returns the ids of the indexed folders whose jobs or runs started at `time` or later, newest first.
    pub fn finished_ids_since(&self, time: Timestamp) -> Result<Vec<JobId>> {
        let first = u64::try_from(time.as_microsecond()).unwrap_or(0);
        self.finished_ids(|it| it.started >= first)
    }

    fn finished_ids(&self, is_wanted: impl Fn(&IndexEntry) -> bool) -> Result<Vec<JobId>> {
        let known = self.known.lock();
        let lines = known.iter().flat_map(|it| &it.settled);
        let lines = lines.filter(|(_, line)| is_wanted(&line.settled));
        let found = BTreeSet::from_iter(lines.map(|(number, it)| (it.settled.started, *number)));
        found
            .into_iter()
            .rev()
            .map(|(_, number)| job_id_from_number(number))
            .collect()
    }

    fn rescan_directory(&self, known: &mut IndexContent) -> io::Result<()> {
        let entries = match fs::read_dir(&self.folder) {
            Err(cause) if cause.kind() == ErrorKind::NotFound => None,
            entries => Some(entries?),
        };
        for entry in entries.into_iter().flatten() {
            let entry = entry?;
            let Some(number) = entry.file_name().to_str().and_then(parse_folder_number) else {
                continue;
            };
            // Some file systems list another inode number than the file really has.
            let has = |inode: u64| {
                entry.ino() == inode || entry.metadata().is_ok_and(|it| it.ino() == inode)
            };
            if let Some(line) = known.settled.get_mut(&number).filter(|it| has(it.inode)) {
                line.is_listed = true;
            } else {
                known.unsettled.insert(number);
            }
        }
        known
            .settled
            .retain(|_, line| std::mem::take(&mut line.is_listed));
        known
            .watch
            .note_listing(known.settled.len() + known.unsettled.len());
        Ok(())
    }

    fn read_index_file(&self) -> IndexContent {
        let mut known = IndexContent::default();
        let lines = |file: File| BufReader::new(file).split(b'\n').map_while(io::Result::ok);
        for line in disk::open_regular(&self.file_path())
            .into_iter()
            .flat_map(lines)
        {
            known.lines_in_file += 1;
            known.settled.extend(Line::parse(&line));
        }
        known
    }

    /// Appends the new lines to the index file, or rewrites the file if most of it is outdated. Processes that write at
    /// the same time may damage each other's lines, which their checksums reveal.
    fn write_index_file(&self, known: &mut IndexContent) -> io::Result<()> {
        let mut text = std::mem::take(&mut known.unwritten);
        let mut file = disk::open_private(&self.file_path())?;
        if known.lines_in_file > 2 * known.settled.len() {
            file.set_len(0)?;
            known.lines_in_file = 0;
            text = known
                .settled
                .iter()
                .map(|(number, line)| line.to_text(*number))
                .collect();
        }
        known.lines_in_file += text.lines().count();
        file.seek(SeekFrom::End(0))?;
        file.write_all(text.as_bytes())
    }
}
