//! An external merge sort of objects by key.
//!
//! Sorted runs of about 16 MB are written to unnamed files in the state directory and merged, as many at a time as can
//! be read together. This takes the memory of one run and a small buffer for each file. It takes the disk space of all
//! objects as lines, twice while runs are merged. Objects with the same key keep their order.

use std::cmp::Reverse;
use std::collections::BinaryHeap;
use std::fs::File;
use std::io::{BufReader, BufWriter, Read, Seek, Write};
use std::ops::Deref;
use std::sync::Arc;

use super::PAGE;
use crate::error::{Error, IoContext, Kind, Result};
use crate::format::{Framing, LineWriter, Lines, MAX_LINE, Vectors};
use crate::journal::StateDir;
use crate::listing::pages::Pages;
use crate::model::{Key, ObjectId, Tenant, Times};
use crate::pipe::{Page, Source, Vector, Visit};

/// The bytes of JSON lines that are sorted in memory and written to one temporary file, which this module calls a run.
const RUN_BYTES: usize = 16 << 20;
/// The most sorted files that are merged at a time.
const MAX_MERGED_RUNS: usize = 64;
/// The size of the read buffer for each sorted file, in bytes.
const BUFFER: usize = 64 << 10;

/// Reads all pages and returns their objects sorted by key.
pub(super) async fn sort_by_key<S: Source, R: Deref<Target = S> + Send + Sync>(
    mut pages: Pages<R>,
    state: &StateDir,
) -> Result<Sorted> {
    let mut sorter = Sorter::new(state.clone(), RUN_BYTES, MAX_MERGED_RUNS);
    while let Some(page) = pages.next().await? {
        page.objects.walk(&mut sorter.run)?;
        if sorter.run.writer.text().len() >= sorter.run_bytes {
            sorter.spill_sorted_buffer()?;
        }
    }
    sorter.into_sorted_objects()
}

struct Sorter {
    state: StateDir,
    run_bytes: usize,
    fan: usize,
    run: SortBuffer,
    /// The sorted temporary files, grouped by how often their objects were merged. Within a group, the oldest file
    /// comes first.
    levels: Vec<Vec<File>>,
}

/// The objects that are gathered for the next sorted file: their JSON lines, and the position of each key's line.
struct SortBuffer {
    writer: LineWriter,
    places: Vec<(Key, usize, usize)>,
}

impl SortBuffer {
    fn new() -> Self {
        SortBuffer {
            writer: LineWriter::new("", Vectors::Base64, Framing::Lines),
            places: Vec::new(),
        }
    }
}

impl Visit for SortBuffer {
    fn object(&mut self, key: &Key, times: Times) -> Result<()> {
        self.places.push((key.clone(), self.writer.text().len(), 0));
        self.writer.object(key, times)
    }

    fn property(&mut self, name: &str, json: &str) -> Result<()> {
        self.writer.property(name, json)
    }

    fn vector(&mut self, name: Option<&str>, vector: Vector<'_>) -> Result<()> {
        self.writer.vector(name, vector)
    }

    fn end(&mut self) -> Result<()> {
        self.writer.end()?;
        if let Some((_, _, end)) = self.places.last_mut() {
            *end = self.writer.text().len();
        }
        Ok(())
    }
}

impl Sorter {
    fn new(state: StateDir, run_bytes: usize, fan: usize) -> Self {
        Sorter {
            state,
            run_bytes,
            fan,
            run: SortBuffer::new(),
            levels: Vec::new(),
        }
    }

    fn spill_sorted_buffer(&mut self) -> Result<()> {
        if self.run.places.is_empty() {
            return Ok(());
        }
        // A stable sort: objects with the same key keep their order.
        self.run.places.sort_by(|(one, ..), (two, ..)| one.cmp(two));
        let mut out = self.create_scratch_file()?;
        for (key, start, end) in &self.run.places {
            write_key_and_line(&mut out, key, &self.run.writer.text()[*start..*end])?;
        }
        let file = flush_and_rewind(out)?;
        self.run = SortBuffer::new();
        self.add_and_merge_levels(0, file)
    }

    /// Adds a sorted file to a level. If that fills the level, merges its files into one file of the next level.
    fn add_and_merge_levels(&mut self, level: usize, file: File) -> Result<()> {
        if self.levels.len() == level {
            self.levels.push(Vec::new());
        }
        self.levels[level].push(file);
        if self.levels[level].len() < self.fan {
            return Ok(());
        }
        let runs = std::mem::take(&mut self.levels[level]);
        let mut out = self.create_scratch_file()?;
        let mut merge = Merge::from_sorted_files(runs)?;
        while let Some((key, line)) = merge.next()? {
            write_key_and_line(&mut out, &key, line.as_bytes())?;
        }
        let merged = flush_and_rewind(out)?;
        self.add_and_merge_levels(level + 1, merged)
    }

    fn create_scratch_file(&self) -> Result<BufWriter<File>> {
        Ok(BufWriter::with_capacity(
            1 << 20,
            self.state.scratch_file()?,
        ))
    }

    fn into_sorted_objects(mut self) -> Result<Sorted> {
        self.spill_sorted_buffer()?;
        // Runs that were merged more often are older.
        let runs = self.levels.into_iter().rev().flatten().collect();
        Merge::from_sorted_files(runs).map(Sorted)
    }
}

const WRITING: &str = "cannot write into the state directory";
const READING: &str = "cannot read back from the state directory";

fn write_key_and_line(out: &mut impl Write, key: &Key, line: &[u8]) -> Result<()> {
    let tenant = key.tenant.as_str().as_bytes();
    let lengths =
        u32::try_from(tenant.len()).and_then(|tenant| Ok((tenant, u32::try_from(line.len())?)));
    let (tenant_length, line_length) = lengths.map_err(|cause| {
        Error::new(Kind::Difference, format!("object {key} is too large")).with_cause(cause)
    })?;
    [
        &tenant_length.to_le_bytes()[..],
        &line_length.to_le_bytes(),
        &key.id.0,
        tenant,
        line,
    ]
    .into_iter()
    .try_for_each(|piece| out.write_all(piece))
    .doing(|| WRITING.to_owned())
}

fn flush_and_rewind(out: BufWriter<File>) -> Result<File> {
    let mut file = out
        .into_inner()
        .map_err(|error| error.into_error())
        .doing(|| WRITING.to_owned())?;
    file.rewind().doing(|| READING.to_owned())?;
    Ok(file)
}

/// Reads several sorted files as one sequence in key order.
struct Merge {
    runs: Vec<BufReader<File>>,
    /// The next key of each file that is not exhausted, with the index of that file.
    heads: BinaryHeap<Reverse<(Key, usize)>>,
    /// For each file, the length of the line that belongs to its next key.
    lengths: Vec<usize>,
}

impl Merge {
    fn from_sorted_files(files: Vec<File>) -> Result<Self> {
        let runs: Vec<BufReader<File>> = files
            .into_iter()
            .map(|file| BufReader::with_capacity(BUFFER, file))
            .collect();
        let mut merge = Merge {
            lengths: vec![0; runs.len()],
            heads: BinaryHeap::new(),
            runs,
        };
        (0..merge.runs.len()).try_for_each(|run| merge.read_next_key(run))?;
        Ok(merge)
    }

    fn read_next_key(&mut self, run: usize) -> Result<()> {
        let reader = &mut self.runs[run];
        let mut head = [0; 24];
        let is_over =
            read_exact_returning_is_eof(reader, &mut head).doing(|| READING.to_owned())?;
        if is_over {
            return Ok(());
        }
        let length = |at: usize| {
            u32::from_le_bytes([head[at], head[at + 1], head[at + 2], head[at + 3]]) as usize
        };
        let mut id = [0; 16];
        id.copy_from_slice(&head[8..]);
        let tenant = read_string_of_length(reader, length(0))?;
        let key = Key {
            tenant: Tenant::named(&tenant),
            id: ObjectId(id),
        };
        self.lengths[run] = length(4);
        self.heads.push(Reverse((key, run)));
        Ok(())
    }

    /// Returns the key and the JSON line of the next object. For equal keys, the object of the older file comes first.
    fn next(&mut self) -> Result<Option<(Key, String)>> {
        let Some(Reverse((key, run))) = self.heads.pop() else {
            return Ok(None);
        };
        let line = read_string_of_length(&mut self.runs[run], self.lengths[run])?;
        self.read_next_key(run)?;
        Ok(Some((key, line)))
    }
}

/// Fills `buffer` from `reader`, and returns false. Returns true instead if the reader was already at the end of its
/// file.
fn read_exact_returning_is_eof(reader: &mut impl Read, buffer: &mut [u8]) -> std::io::Result<bool> {
    match reader.read(&mut buffer[..1])? {
        0 => Ok(true),
        _ => reader.read_exact(&mut buffer[1..]).map(|()| false),
    }
}

fn read_string_of_length(reader: &mut impl Read, length: usize) -> Result<String> {
    if length > MAX_LINE * 2 {
        return Err(Error::new(Kind::Failed, READING));
    }
    let mut bytes = vec![0; length];
    reader.read_exact(&mut bytes).doing(|| READING.to_owned())?;
    String::from_utf8(bytes).map_err(|cause| Error::new(Kind::Failed, READING).with_cause(cause))
}

/// The result of a sort, which returns its objects page by page in the order of their keys.
pub(super) struct Sorted(Merge);

impl Sorted {
    /// Builds a sorted result of objects that have these keys and no contents, for tests.
    #[cfg(test)]
    pub fn of_keys(state: &StateDir, keys: &[Key]) -> Result<Self> {
        let mut sorter = Sorter::new(state.clone(), RUN_BYTES, MAX_MERGED_RUNS);
        for key in keys {
            sorter.run.object(key, Times::default())?;
            sorter.run.end()?;
        }
        sorter.into_sorted_objects()
    }

    pub fn next_page(&mut self) -> Result<Option<Page>> {
        let mut lines = Lines::default();
        let mut previous = None;
        while let Some((key, line)) = self.0.next()? {
            lines.push(&line)?;
            // A page must not end with the first of several equal keys, because a comparison that is resumed after it
            // would miss the repetition.
            let next = self.0.heads.peek().map(|Reverse((next, _))| next);
            let is_repeat_unseen = next == Some(&key) && previous.as_ref() != Some(&key);
            previous = Some(key);
            let is_full = lines.len() >= PAGE.objects as usize || lines.bytes() >= PAGE.bytes;
            if is_full && !is_repeat_unseen {
                break;
            }
        }
        if lines.is_empty() {
            return Ok(None);
        }
        Ok(Some(Page {
            keys: lines.keys(),
            bytes: lines.bytes(),
            objects: Arc::new(lines),
            unreadable: Vec::new(),
            unselected: Vec::new(),
            end: crate::job::Cursor::Start,
            is_last: false,
        }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(tenant: &str, id: u128) -> Key {
        Key {
            tenant: Tenant::named(tenant),
            id: ObjectId::from_u128(id),
        }
    }

    #[test]
    fn keys_are_sorted_with_any_number_of_merges() {
        let folder = tempfile::tempdir().unwrap();
        let state = StateDir::open(folder.path()).unwrap();
        let mut random = fastrand::Rng::with_seed(1);
        let mut keys: Vec<(Key, u32)> = (0..500)
            .map(|at| (key(["", "a", "b"][at % 3], random.u128(..200)), at as u32))
            .collect();
        random.shuffle(&mut keys);
        let mut sorter = Sorter::new(state, 600, 3);
        for (key, value) in &keys {
            sorter.run.object(key, Times::default()).unwrap();
            sorter.run.property("n", &value.to_string()).unwrap();
            sorter.run.end().unwrap();
            if sorter.run.writer.text().len() >= sorter.run_bytes {
                sorter.spill_sorted_buffer().unwrap();
            }
        }
        assert!(sorter.levels.len() > 3);
        let mut sorted = sorter.into_sorted_objects().unwrap();
        let mut found = Values(Vec::new());
        while let Some(page) = sorted.next_page().unwrap() {
            page.objects.walk(&mut found).unwrap();
        }
        keys.sort_by(|one, two| one.0.cmp(&two.0));
        assert!(found.0 == keys);
        // No file remains.
        let left = std::fs::read_dir(folder.path().join("jobs")).unwrap();
        assert_eq!(left.count(), 0);
    }

    struct Values(Vec<(Key, u32)>);

    impl Visit for Values {
        fn object(&mut self, key: &Key, _: Times) -> Result<()> {
            self.0.push((key.clone(), 0));
            Ok(())
        }
        fn property(&mut self, _: &str, json: &str) -> Result<()> {
            self.0.last_mut().unwrap().1 = json.parse().unwrap();
            Ok(())
        }
        fn vector(&mut self, _: Option<&str>, _: Vector<'_>) -> Result<()> {
            Ok(())
        }
        fn end(&mut self) -> Result<()> {
            Ok(())
        }
    }
}
