//! The three sorted streams of a differential, each read only as far as a range of keys needs it.

use std::collections::VecDeque;
use std::sync::Arc;

use super::interleaved::{CopiedObject, InterleavedPage};
use super::{BaseAndDifferentialFiles, Range};
use crate::archive::layout::{ArchiveUnits, UnitPage, UnitReader};
use crate::archive::trailer::Frame;
use crate::error::{Error, Kind, Result};
use crate::model::Key;
use crate::pipe::Budget;

/// How many changed objects are copied at a time.
const CHANGED_OBJECTS_BUDGET: Budget = Budget::of(200, 1 << 20);

pub(super) fn key_range_of(frame: &Frame) -> Option<(&Key, &Key)> {
    Some((&frame.first.as_ref()?.0, &frame.last.as_ref()?.0))
}

/// The indexes of the sorted files that may have keys of the range.
pub(super) fn files_overlapping_range(files: &[Frame], range: &Range) -> std::ops::Range<usize> {
    let is_before = |file: &Frame| key_range_of(file).is_none_or(|(_, last)| last < range.start());
    let has_begun = |file: &Frame| key_range_of(file).is_none_or(|(first, _)| first <= range.end());
    let first = files.partition_point(is_before);
    first..files.partition_point(has_begun).max(first)
}

/// Reads what is left of a damaged part, in the order of its keys.
pub(in crate::archive) type DamagedPartRescuer =
    Box<dyn Fn(&Frame) -> Result<Box<dyn UnitReader>> + Send + Sync>;

/// The parts of an archive in the order of their keys.
pub(in crate::archive) struct SortedParts {
    /// The name of the archive.
    name: String,
    units: Box<dyn ArchiveUnits>,
    pub(super) frames: Vec<Frame>,
    /// The unit of each frame.
    indexes: Vec<u64>,
    /// Reads what is left of a damaged part; `None` if damage is an error.
    pub rescue: Option<DamagedPartRescuer>,
}

impl SortedParts {
    /// Sorts the parts of the archive `name` by key, and leaves out empty ones. `frames` describes the `units`.
    pub fn new(name: &str, frames: &[Frame], units: Box<dyn ArchiveUnits>) -> Self {
        let mut sorted: Vec<(&Frame, u64)> = frames.iter().zip(0..).collect();
        sorted.retain(|(frame, _)| frame.count > 0);
        sorted.sort_by(|(one, _), (two, _)| key_range_of(one).cmp(&key_range_of(two)));
        SortedParts {
            name: name.to_owned(),
            units,
            frames: sorted.iter().map(|(frame, _)| (*frame).clone()).collect(),
            indexes: sorted.iter().map(|(_, index)| *index).collect(),
            rescue: None,
        }
    }

    pub(super) fn check(&self, at: usize) -> Result<()> {
        let checked = self.units.check(self.indexes[at]);
        checked.map_err(|error| self.name_part_in_error(error, at))
    }

    fn read(&self, at: usize) -> Result<Box<dyn UnitReader>> {
        let reader = self.units.read(self.indexes[at]);
        match (
            reader.map_err(|error| self.name_part_in_error(error, at)),
            &self.rescue,
        ) {
            (Err(error), Some(rescue)) if error.kind() == Kind::Difference => {
                rescue(&self.frames[at])
            }
            (reader, _) => reader,
        }
    }

    fn name_part_in_error(&self, error: Error, at: usize) -> Error {
        let error = match error.kind() {
            Kind::NotFound => error.with_kind(Kind::Difference),
            _ => error,
        };
        error.within(format_args!("`{}/{}`", self.name, self.frames[at].path))
    }
}

/// A read position in [`SortedParts`].
#[derive(Default)]
struct PartCursor {
    /// The number of parts that were opened or passed.
    next: usize,
    reader: Option<Box<dyn UnitReader>>,
}

impl PartCursor {
    /// The next objects; `None` if no further part has keys of the range.
    fn take(
        &mut self,
        parts: &SortedParts,
        range: &Range,
        most: Budget,
    ) -> Result<Option<UnitPage>> {
        loop {
            if let Some(reader) = &mut self.reader {
                let taken = reader.take(most);
                let taken =
                    taken.map_err(|error| parts.name_part_in_error(error, self.next - 1))?;
                if !taken.keys.is_empty() {
                    return Ok(Some(taken));
                }
                self.reader = None;
            }
            let touched = files_overlapping_range(&parts.frames, range);
            let at = self.next.max(touched.start);
            if at >= touched.end {
                return Ok(None);
            }
            self.reader = Some(parts.read(at)?);
            self.next = at + 1;
        }
    }
}

/// Reads the objects of a differential's base, in the order of their keys.
#[derive(Default)]
pub(super) struct BaseObjectStream {
    parts: PartCursor,
    page: Option<Arc<UnitPage>>,
    /// The place of the next object in the page.
    at: usize,
}

impl BaseObjectStream {
    fn key(&self) -> Option<&Key> {
        self.page.as_ref()?.keys.get(self.at)
    }

    pub fn is_at_end_of_page(&self) -> bool {
        self.key().is_none()
    }

    /// Returns the key of the next base object in `range` without consuming it; `None` at the end of the range.
    pub fn peek(
        &mut self,
        base: &SortedParts,
        range: &Range,
        most: Budget,
    ) -> Result<Option<&Key>> {
        loop {
            match self.key() {
                Some(key) if key < range.start() => self.advance(),
                Some(_) => break,
                None => {
                    self.page = self.parts.take(base, range, most)?.map(Arc::new);
                    self.at = 0;
                    if self.page.is_none() {
                        break;
                    }
                }
            }
        }
        Ok(self.key().filter(|key| *key <= range.end()))
    }

    pub fn add_current_to_page(&self, page: &mut InterleavedPage) {
        if let Some(base) = &self.page {
            page.add_base_object(base, self.at);
        }
    }

    pub fn advance(&mut self) {
        self.at += 1;
    }
}

/// Reads the new and changed objects that a differential stores, in the order of their keys.
#[derive(Default)]
pub(super) struct ChangedObjectStream {
    parts: PartCursor,
    objects: VecDeque<CopiedObject>,
}

impl ChangedObjectStream {
    /// Returns the key of the next changed object in `range` without consuming it; `None` at the end of the range.
    pub fn peek(&mut self, parts: &SortedParts, range: &Range) -> Result<Option<&Key>> {
        loop {
            match self.objects.front() {
                Some(object) if object.key < *range.start() => drop(self.objects.pop_front()),
                Some(_) => break,
                None => match self.parts.take(parts, range, CHANGED_OBJECTS_BUDGET)? {
                    Some(taken) => {
                        self.objects = CopiedObject::copy_all_from(&*taken.objects)?.into()
                    }
                    None => break,
                },
            }
        }
        let key = self.objects.front().map(|object| &object.key);
        Ok(key.filter(|key| *key <= range.end()))
    }

    pub fn move_next_to_page(&mut self, page: &mut InterleavedPage) {
        if let Some(object) = self.objects.pop_front() {
            page.add_changed_object(object);
        }
    }
}

/// Tells whether an object of the base was deleted, by reading the differential's files of deleted keys one at a time.
#[derive(Default)]
pub(super) struct DeletedKeyStream {
    /// The file that `keys` are from.
    file: Option<usize>,
    keys: Vec<Key>,
}

impl DeletedKeyStream {
    pub fn contains_key(&mut self, sources: &BaseAndDifferentialFiles, key: &Key) -> Result<bool> {
        let Some(at) =
            files_overlapping_range(&sources.deleted, &(key.clone()..=key.clone())).next()
        else {
            return Ok(false);
        };
        if self.file != Some(at) {
            self.keys = (sources.read_keys)(&sources.deleted[at])?;
            self.file = Some(at);
        }
        Ok(self.keys.binary_search(key).is_ok())
    }
}
