//! The objects of a differential, merged into those of its base: one stream in the order of keys.
//!
//! The table of contents of a differential cuts the whole state into ranges of keys, and these are its units. A unit takes
//! its objects from three sorted streams: the base, the changed objects, and the deleted keys. Their files do not end where
//! ranges end, so a reader leaves its place in the streams to the reader of the next unit.

mod interleaved;
mod streams;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use interleaved::InterleavedPage;
use streams::{BaseObjectStream, ChangedObjectStream, DeletedKeyStream};
pub(in crate::archive) use streams::{DamagedPartRescuer, SortedParts};

use super::{ArchiveUnits, UnitPage, UnitReader};
use crate::archive::trailer::{Frame, Trailer};
use crate::error::{Error, Result};
use crate::format::damaged;
use crate::model::Key;
use crate::pipe::Budget;
use crate::sync::Mutex;

/// The maximum number of stream positions that are kept for the readers of later units. Each holds two parts in memory.
const MAX_CACHED_STREAM_POSITIONS: usize = 6;

/// Returns the keys in a file of deleted keys.
pub(in crate::archive) type ReadDeletedKeys = Box<dyn Fn(&Frame) -> Result<Vec<Key>> + Send + Sync>;

/// The files of a differential and its base.
pub(in crate::archive) struct BaseAndDifferentialFiles {
    pub base: SortedParts,
    pub changed: SortedParts,
    /// The files with deleted keys, in the order of their keys.
    pub deleted: Vec<Frame>,
    pub read_keys: ReadDeletedKeys,
}

/// A differential merged with its base. Its units are ranges of keys that together cover all objects.
pub(in crate::archive) struct MergedDifferential(Arc<SharedMergeState>);

struct SharedMergeState {
    sources: BaseAndDifferentialFiles,
    state: Arc<Trailer>,
    /// Places in the streams, each with the unit that starts there.
    waiting: Mutex<VecDeque<(u64, MergeCursor)>>,
    /// The files whose stored bytes were checked, by their checksums.
    checked: Mutex<BTreeSet<[u8; 32]>>,
}

#[derive(Default)]
struct MergeCursor {
    kept: BaseObjectStream,
    changed: ChangedObjectStream,
    deleted: DeletedKeyStream,
}

/// The first and the last key of a unit.
type Range = std::ops::RangeInclusive<Key>;

impl MergedDifferential {
    pub fn new(state: Arc<Trailer>, sources: BaseAndDifferentialFiles) -> Self {
        MergedDifferential(Arc::new(SharedMergeState {
            sources,
            state,
            waiting: Mutex::default(),
            checked: Mutex::default(),
        }))
    }

    fn frame(&self, index: u64) -> Option<&Frame> {
        self.0.state.integrity.frames.get(index as usize)
    }

    fn range(&self, index: u64) -> Result<Range> {
        let range = self.frame(index).and_then(streams::key_range_of);
        let range = range.map(|(first, last)| first.clone()..=last.clone());
        range.ok_or_else(|| damaged("the table of contents lacks its keys"))
    }
}

impl ArchiveUnits for MergedDifferential {
    fn count(&self) -> u64 {
        self.0.state.integrity.frames.len() as u64
    }

    fn objects(&self, index: u64) -> Option<u64> {
        self.frame(index).map(|frame| frame.count)
    }

    fn check(&self, index: u64) -> Result<()> {
        let range = self.range(index)?;
        let sources = &self.0.sources;
        let once = |file: &Frame, check: &dyn Fn() -> Result<()>| {
            if !self.0.checked.lock().contains(&file.blake3.0) {
                check()?;
                self.0.checked.lock().insert(file.blake3.0);
            }
            Ok::<_, Error>(())
        };
        for parts in [&sources.base, &sources.changed] {
            for at in streams::files_overlapping_range(&parts.frames, &range) {
                once(&parts.frames[at], &|| parts.check(at))?;
            }
        }
        let mut deleted =
            sources.deleted[streams::files_overlapping_range(&sources.deleted, &range)].iter();
        deleted.try_for_each(|file| once(file, &|| (sources.read_keys)(file).map(drop)))
    }

    fn read(&self, index: u64) -> Result<Box<dyn UnitReader>> {
        let mut waiting = self.0.waiting.lock();
        let found = waiting.iter().position(|(unit, _)| *unit == index);
        let place = found.and_then(|at| waiting.remove(at));
        Ok(Box::new(RangeReader {
            shared: self.0.clone(),
            index,
            range: self.range(index)?,
            place: Some(place.map(|(_, place)| place).unwrap_or_default()),
        }))
    }
}

struct RangeReader {
    shared: Arc<SharedMergeState>,
    index: u64,
    range: Range,
    /// The reader's position in the three streams; `None` after the end of the range.
    place: Option<MergeCursor>,
}

impl MergeCursor {
    /// The next objects in the range, with at most one page of the base; none at its end.
    fn read_merged_page(
        &mut self,
        sources: &BaseAndDifferentialFiles,
        range: &Range,
        budget: Budget,
    ) -> Result<InterleavedPage> {
        let mut page = InterleavedPage::default();
        while page.has_room(budget) {
            if self.kept.is_at_end_of_page() && page.has_base_objects() {
                break;
            }
            // Smaller than the budget, so that it usually fits together with the changed objects.
            let share = Budget::of(budget.objects - budget.objects / 4, budget.bytes);
            let kept = self.kept.peek(&sources.base, range, share)?.cloned();
            let changed = self.changed.peek(&sources.changed, range)?.cloned();
            match (kept, changed) {
                (None, None) => break,
                (Some(kept), changed) if changed.as_ref().is_none_or(|it| kept <= *it) => {
                    let is_outdated = changed.as_ref() == Some(&kept)
                        || self.deleted.contains_key(sources, &kept)?;
                    if !is_outdated {
                        self.kept.add_current_to_page(&mut page);
                    }
                    self.kept.advance();
                }
                _ => self.changed.move_next_to_page(&mut page),
            }
        }
        Ok(page)
    }
}

impl UnitReader for RangeReader {
    fn take(&mut self, budget: Budget) -> Result<UnitPage> {
        let Some(mut place) = self.place.take() else {
            return Ok(InterleavedPage::default().into_page());
        };
        let taken = place.read_merged_page(&self.shared.sources, &self.range, budget)?;
        let taken = taken.into_page();
        let next = self.index + 1;
        if !taken.keys.is_empty() {
            self.place = Some(place);
        } else if next < self.shared.state.integrity.frames.len() as u64 {
            let mut waiting = self.shared.waiting.lock();
            waiting.truncate(MAX_CACHED_STREAM_POSITIONS - 1);
            waiting.push_front((next, place));
        }
        Ok(taken)
    }

    fn skip(&mut self, mut count: u64) -> Result<()> {
        while count > 0 {
            let most = Budget::of(count.min(1_000) as u32, 2 << 20);
            match self.take(most)?.len() {
                0 => break,
                taken => count -= taken,
            }
        }
        Ok(())
    }
}
