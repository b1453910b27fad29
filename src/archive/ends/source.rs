//! The source of a restore. Lanes are ranges of units (frames or parts), and a cursor is (unit, ordinal).
//!
//! A unit is read completely in its stored form, and its hash is checked before any object is returned. Then it is
//! decoded only as far as the budget allows, and kept for the lane's next page.

use std::collections::HashMap;
use std::sync::Arc;

use crate::archive::ends::unit::UnitReadCursor;
use crate::archive::layout::UnitPage;
use crate::archive::open::{Archive, SharedArchiveState};
use crate::archive::trailer::Frame;
use crate::archive::view::RestoreView;
use crate::error::{Error, Kind, Result};
use crate::format::Codec;
use crate::job::{Bounds, Cursor, Intent, Lane, LaneId};
use crate::model::Key;
use crate::pipe::{Budget, Nothing, Page, Selection, Source, StrayStamps, Visit, Walk};
use crate::sync::Mutex;

/// The number of lanes at the start of a job, if there are enough units.
const INITIAL_LANES: u64 = 4;

/// The objects of an archive as a source.
pub struct ArchiveSource {
    archive: Arc<SharedArchiveState>,
    view: RestoreView,
    stamps: StrayStamps,
    open: Mutex<HashMap<LaneId, UnitReadCursor>>,
    has_objects: bool,
    selection: Arc<Selection>,
}

impl Archive {
    /// About the memory that a lane needs for the unit that it is reading, and for a page of it.
    pub(crate) fn memory_bytes_per_lane(&self) -> u64 {
        /// The bytes that are assumed for a unit of unknown size. A differential has several parts open, and a file of
        /// another program has no table of contents.
        const ASSUMED_UNIT_BYTES: u64 = 6 << 20;
        const DECODED_PAGE_BYTES: u64 = 4 << 20;
        if self.feature_summary().features.base.is_some() {
            return ASSUMED_UNIT_BYTES + DECODED_PAGE_BYTES;
        }
        let trailer = self.trailer();
        let frames = trailer.into_iter().flat_map(|it| &it.integrity.frames);
        let is_shared = |it: &Frame| {
            it.path.is_empty() && self.header().options.compression == Codec::None.name()
        };
        let with_page = |it: &Frame| {
            it.length
                .saturating_add(if is_shared(it) { 0 } else { DECODED_PAGE_BYTES })
        };
        frames
            .map(with_page)
            .max()
            .unwrap_or(ASSUMED_UNIT_BYTES + DECODED_PAGE_BYTES)
    }

    /// True for a document of this program that holds vectors.
    pub(crate) fn is_own_document_with_vectors(&self) -> bool {
        let first = self.0.frame(0);
        self.header().options.vectors && first.is_some_and(|it| it.path.is_empty())
    }

    /// Creates a source that reads the objects of the archive. Each source has its own read positions.
    pub fn source(&self) -> ArchiveSource {
        let stamps = match self.foreign() {
            // Each column of such a file is meant to be a property.
            Some(foreign) if foreign.lacks_definition => StrayStamps::default(),
            _ => StrayStamps::of(self.last_definition()),
        };
        ArchiveSource {
            stamps,
            archive: self.0.clone(),
            view: self.1.clone(),
            open: Mutex::default(),
            has_objects: true,
            selection: Arc::default(),
        }
    }
}

impl ArchiveSource {
    /// The same archive as if it held only its definition.
    pub fn without_objects(self) -> Self {
        ArchiveSource {
            has_objects: false,
            ..self
        }
    }

    /// Only the selected part of the archive. The cursors are the same as for the whole archive.
    pub fn only(self, selection: Selection) -> Self {
        ArchiveSource {
            selection: Arc::new(selection),
            ..self
        }
    }
}

impl ArchiveSource {
    /// At most `lanes` ranges of whole units, with about the same number of wanted objects.
    pub(crate) fn split_into_even_ranges(&self, lanes: u32) -> Vec<Bounds> {
        if !self.has_objects {
            return Vec::new();
        }
        let units = &self.archive.units;
        let lanes = u128::from(lanes);
        let weight = |at: u64| match units.objects(at) {
            Some(objects) if self.is_unit_selected(at) => u128::from(objects),
            _ => 0,
        };
        let total: u128 = (0..units.count()).map(weight).sum();
        let mut starts = vec![0];
        let mut before = 0;
        let mut lane = 0;
        for at in 0..units.count() {
            // A unit goes to the lane that its middle lies in.
            let own = (2 * before + weight(at)) * lanes / (2 * total).max(1);
            if own > lane && own < lanes && before > 0 && weight(at) > 0 {
                starts.push(at);
            }
            lane = if weight(at) > 0 { own } else { lane };
            before += weight(at);
        }
        let ends = starts.iter().skip(1).copied().chain([units.count()]);
        let range = |(from, to): (&u64, u64)| Bounds::Frames { from: *from, to };
        starts.iter().zip(ends).map(range).collect()
    }

    fn reuse_or_open_unit(&self, lane: LaneId, index: u64, ordinal: u64) -> Result<UnitReadCursor> {
        let kept = self.open.lock().remove(&lane);
        match kept.filter(|kept| kept.position() == (index, ordinal)) {
            Some(kept) => Ok(kept),
            None => UnitReadCursor::open(&*self.archive.units, index, ordinal),
        }
    }

    fn read(&self, lane: &Lane, cursor: &Cursor, budget: Budget) -> Result<Page> {
        let Bounds::Frames { from, to } = lane.bounds else {
            return Err(Error::new(
                Kind::JournalDamaged,
                "the journal describes a collection as the source, not an archive",
            ));
        };
        let (index, ordinal) = match cursor {
            Cursor::At { frame, ordinal } => (*frame, *ordinal),
            _ => (from, 0),
        };
        if index >= to {
            return Ok(empty_page(index, true));
        }
        if ordinal == 0 && !self.is_unit_selected(index) {
            return Ok(empty_page(index + 1, index + 1 >= to));
        }

        let mut unit = self.reuse_or_open_unit(lane.id, index, ordinal)?;
        let taken = unit.take(budget)?;
        let (next_index, next_ordinal) = if unit.is_fully_read() {
            (index + 1, 0)
        } else {
            unit.position()
        };

        if !unit.is_fully_read() {
            self.open.lock().insert(lane.id, unit);
        } else if let Some(frame) = self.archive.frame(index)
            && unit.check_first_and_last_key(frame).is_ok()
        {
            self.archive.read_whole.lock().insert(index);
        }

        let end = Cursor::At {
            frame: next_index,
            ordinal: next_ordinal,
        };
        let mut page = taken.into_page(end, next_index >= to);
        if let Some(shown) = self.archive.units.tenants_supplied_by_unit(index) {
            page = shown.of(page)?;
            page.unselected.clear();
        }
        self.view
            .filter_and_convert_page(self.stamps.hide_in(page), &self.selection)
    }

    /// False if the table of contents shows that nothing in the unit is selected; then the unit is not read.
    fn is_unit_selected(&self, index: u64) -> bool {
        let frame = self.archive.frame(index);
        self.view
            .unit_may_contain_selected(index, frame, &self.selection)
    }

    fn read_naming_damaged_unit(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        budget: Budget,
    ) -> Result<Page> {
        self.read(lane, cursor, budget)
            .map_err(|error| match cursor {
                Cursor::At { frame, .. } => self.archive.record_and_explain_damage(error, *frame),
                _ => match lane.bounds {
                    Bounds::Frames { from, .. } => {
                        self.archive.record_and_explain_damage(error, from)
                    }
                    _ => error,
                },
            })
    }
}

/// A page without objects, whose cursor points to the start of the unit `next`.
fn empty_page(next: u64, is_last: bool) -> Page {
    let nothing = UnitPage {
        keys: Vec::new(),
        objects: Arc::new(Nothing),
        bytes: 0,
        unreadable: Vec::new(),
    };
    let end = Cursor::At {
        frame: next,
        ordinal: 0,
    };
    nothing.into_page(end, is_last)
}

/// Several pages, joined into one.
struct JoinedPages(Vec<Arc<dyn Walk>>);

impl Walk for JoinedPages {
    fn walk(&self, visit: &mut dyn Visit) -> Result<()> {
        self.0.iter().try_for_each(|page| page.walk(visit))
    }
}

impl Source for ArchiveSource {
    fn lanes(&self) -> Vec<Bounds> {
        if !self.has_objects {
            return Vec::new();
        }
        let end = self.archive.units.count();
        let count = (end / 4).clamp(1, INITIAL_LANES);
        let start_of = |lane: u64| end * lane / count;
        (0..count)
            .map(|lane| Bounds::Frames {
                from: start_of(lane),
                to: start_of(lane + 1),
            })
            .collect()
    }

    async fn fetch(&self, lane: &Lane, cursor: &Cursor, budget: Budget) -> Result<Page> {
        self.read_naming_damaged_unit(lane, cursor, budget)
    }

    async fn again(&self, lane: &Lane, intent: &Intent, keys: &[Key]) -> Result<Page> {
        let mut cursor = lane.cursor.clone();
        let mut all = Vec::new();
        let mut parts = Vec::new();
        let mut bytes = 0;
        let mut is_last = false;
        let mut unreadable = Vec::new();

        while cursor != intent.end && !is_last {
            let found = all.len() + unreadable.len();
            // Never more than in the batch: objects that are not selected are read one by one.
            let missing = (intent.count as usize).saturating_sub(found).max(1);
            let budget = Budget::of(missing as u32, usize::MAX);
            let page = self.read_naming_damaged_unit(lane, &cursor, budget)?;
            all.extend(page.keys);
            unreadable.extend(page.unreadable);
            parts.push(page.objects);
            bytes += page.bytes;
            cursor = page.end;
            is_last = page.is_last;
        }

        let (read, passed) = keys.split_at(keys.len().min(all.len()));
        let is_same = all == read && passed.iter().eq(unreadable.iter().map(|one| &one.key));
        if cursor != intent.end
            || all.len() + unreadable.len() != intent.count as usize
            || !(keys.is_empty() || is_same)
        {
            return Err(Error::new(
                Kind::Mismatch,
                "the archive was replaced after the start of the job",
            )
            .with_hint("restore the archive of the first attempt"));
        }

        Ok(Page {
            keys: all,
            objects: Arc::new(JoinedPages(parts)),
            unreadable,
            unselected: Vec::new(),
            end: cursor,
            bytes,
            is_last,
        })
    }

    async fn split_point(&self, lane: &Lane, page: &Page) -> Result<Option<Cursor>> {
        let (Bounds::Frames { to, .. }, Cursor::At { frame, ordinal }) = (&lane.bounds, &page.end)
        else {
            return Ok(None);
        };
        let first = frame + u64::from(*ordinal > 0);
        let left = to.saturating_sub(first);
        // The page is work for this lane, too, so it can give its last unit away.
        Ok((left > 0).then(|| Cursor::At {
            frame: first + left / 2,
            ordinal: 0,
        }))
    }

    async fn skip_unreadable(&self, _: &Lane, _: &Cursor, _: &str) -> Result<Option<Page>> {
        // A frame is either undamaged or damaged as a whole, so there is no single object to skip.
        Ok(None)
    }
}
