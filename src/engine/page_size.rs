//! Chooses how many objects a lane requests in one page, from the size of the objects that it has seen so far.

use std::time::Duration;

use crate::job::Tuning;
use crate::pipe::{Budget, Page, Portion};

/// The most bytes that all pages in memory may have together, with the default `--max-memory`.
const BYTES_IN_FLIGHT: usize = 48 << 20;
/// The usual upper limit of a page, in bytes. Larger pages are not read faster, and use more memory and CPU cache on
/// both sides.
pub(super) const PAGE_BYTES: usize = 4 << 20;
/// The most workers that write to a distant server. Their requests together have five times the bytes that 100 Mbit/s
/// carry in 250 ms, because each worker also waits for the server's flow control and for the server's work.
const FAR_WORKERS: u64 = 8;
/// The memory that all workers may use together when they write to a distant server. It is half of the lowest
/// `--max-memory` at which such workers are added.
const FAR_MEMORY: u64 = 2 * BYTES_IN_FLIGHT as u64;
/// The intended size of one write request to a distant server, in bytes.
const FAR_REQUEST_BYTES: usize = 2 << 20;
/// The largest page, in bytes, that is read to fill one write request to a distant server. A page that holds vectors as
/// decimal text needs about this size to yield a request of [`FAR_REQUEST_BYTES`].
const FAR_PAGE_BYTES: usize = 5 << 20;
/// A page counts as the remainder of an archive's frame if it has fewer objects than the requested number divided by
/// this.
const REST: usize = 8;
/// The number of pages that each lane is assumed to hold in memory when the page size is estimated for a job's plan.
const USUAL_PAGES_PER_LANE: usize = 4;
/// The most memory that a lane needs, as a multiple of the size of its page. A lane needs so much when it turns binary
/// vectors into decimal text.
const MOST_PAGES_PER_LANE: usize = 11;
/// The maximum number of objects in the first page of a lane. Their ids fit into one journal record.
const FIRST_PAGE: u32 = 1_000;
/// The number of objects in the first page of a source that cannot limit its pages in bytes. That page shows how large
/// the objects are; a thousand of them might take a gigabyte.
const FIRST_LOOK: u32 = 32;
/// The largest factor by which a page may grow from one request to the next. After a page that was too large, the
/// factor is 2.
const GROWTH: u32 = 8;
/// A page should arrive within this time, because a lost connection loses all of it.
const PAGE_TIME: Duration = Duration::from_secs(4);
/// A slow connection never shrinks pages below this number of bytes, because a smaller page would hardly be quicker.
const SMALL_PAGE_BYTES: usize = 128 << 10;

/// Returns the most bytes that all pages in memory may have together, under the `--max-memory` in `tuning`.
pub(super) fn max_bytes_in_flight(tuning: &Tuning) -> usize {
    BYTES_IN_FLIGHT.min((tuning.max_memory / 4) as usize) + memory_limit_above_default(tuning) / 4
}

/// Returns the number of bytes by which `--max-memory` exceeds its default, or 0.
fn memory_limit_above_default(tuning: &Tuning) -> usize {
    tuning
        .max_memory
        .saturating_sub(Tuning::default().max_memory) as usize
}

/// True if `--max-memory` is so low that pages are smaller than usual.
pub(super) fn is_limited_by_memory(tuning: &Tuning) -> bool {
    max_bytes_in_flight(tuning) < BYTES_IN_FLIGHT
}

/// The memory needs of a source, from which a pass that writes to a distant server chooses its workers and its page
/// size.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SourceMemoryNeeds {
    /// The bytes of memory that the source needs for each lane.
    pub bytes_per_lane: u64,
    /// True if the source's pages hold vectors as decimal text, and so are much larger than the write requests made
    /// from them.
    pub is_decimal: bool,
}

impl SourceMemoryNeeds {
    /// A source that needs memory for one page in each lane and for nothing else, such as a live collection.
    pub const PAGES: SourceMemoryNeeds = SourceMemoryNeeds {
        bytes_per_lane: PAGE_BYTES as u64,
        is_decimal: false,
    };

    /// Returns the number of workers that fit into [`FAR_MEMORY`]. Each holds one write request, and at least one page
    /// in the source.
    pub(super) fn max_workers(self) -> usize {
        let each = self
            .bytes_per_lane
            .max(PAGE_BYTES as u64)
            .saturating_add(FAR_REQUEST_BYTES as u64);
        (FAR_MEMORY / each).min(FAR_WORKERS) as usize
    }
}

/// The size of the next page of one lane.
#[derive(Clone, Debug)]
pub(super) struct PageSize {
    /// The number of pages of a lane that are read ahead while others are written.
    pub ahead: usize,
    bytes: usize,
    /// The most objects that a page may have, however small the objects are.
    max_objects: u32,
    min_objects: u32,
    objects: u32,
    growth: u32,
    bytes_per_object: Option<usize>,
    /// True if the page size has stopped changing, so that the page after the next will have about the same size.
    pub is_settled: bool,
    /// The upper limit on the objects in a page that the lane has learned from time-outs.
    portion: Portion,
    /// The bytes that arrive within [`PAGE_TIME`]; `None` if the speed does not limit pages.
    timely_bytes: Option<usize>,
    /// True once a page had far fewer objects than requested, because it held only the remainder of an archive's frame.
    has_rests: bool,
    /// The most objects that a page may have, so that the sink can write the selected ones among them in time.
    writable: u32,
    /// The number of selected objects in the last page, and the number of all its objects.
    selected: (usize, usize),
}

impl PageSize {
    /// Chooses the first page size for `workers` parallel lanes that hold `footprint` pages each, in a pass over about
    /// `total` objects. A page has at most `max_objects` objects, unless the user chose a batch size.
    pub fn new(
        tuning: &Tuning,
        workers: usize,
        footprint: usize,
        max_objects: u32,
        total: Option<u64>,
    ) -> Self {
        // Reading and writing take about the same time on average, but not for every page. A single lane evens that
        // out by reading three pages ahead; several lanes even each other out.
        let ahead = if workers <= 1 { 3 } else { 1 };
        let pages = workers.max(1) * (footprint + ahead - 1);
        let bytes = max_bytes_in_flight(tuning).min(BYTES_IN_FLIGHT) / pages;
        let bytes = bytes.clamp(64 << 10, PAGE_BYTES)
            + memory_limit_above_default(tuning)
                / (workers.max(1) * (MOST_PAGES_PER_LANE + ahead - 1));
        let bytes = if tuning.batch_size.is_some() {
            bytes
        } else {
            bytes.min(PAGE_BYTES)
        };
        let min_objects = default_batch_size(total);
        let max_objects = tuning
            .batch_size
            .unwrap_or(max_objects.max(min_objects))
            .max(1);
        PageSize {
            ahead,
            bytes,
            max_objects,
            min_objects: min_objects.min(max_objects),
            objects: FIRST_PAGE.min(max_objects),
            growth: GROWTH,
            bytes_per_object: None,
            is_settled: false,
            portion: Portion::default(),
            timely_bytes: None,
            has_rests: false,
            writable: u32::MAX,
            selected: (1, 1),
        }
    }

    /// Makes the first page small, to learn the size of the objects and the speed of the source. It changes nothing if
    /// the user chose a batch size.
    pub fn with_small_first_page(mut self, tuning: &Tuning) -> Self {
        if tuning.batch_size.is_none() {
            self.objects = self.objects.min(FIRST_LOOK);
            self.timely_bytes = Some(usize::MAX);
        }
        self
    }

    /// Adapts the page size to a distant server as the sink. No page is read ahead, because the memory is better spent
    /// on more requests in flight.
    pub fn for_distant_sink(self, source: SourceMemoryNeeds) -> Self {
        PageSize {
            ahead: 0,
            min_objects: 1,
            bytes: if source.is_decimal {
                FAR_PAGE_BYTES
            } else {
                FAR_REQUEST_BYTES
            },
            ..self
        }
    }

    /// Sizes the next page so that it fills one write request to a distant server. `multiple` is the size of a page
    /// divided by the size of the request made from it.
    pub fn fit_to_write_request(&mut self, multiple: f64) {
        self.bytes = ((FAR_REQUEST_BYTES as f64 * multiple) as usize)
            .clamp(FAR_REQUEST_BYTES, FAR_PAGE_BYTES);
        if self.has_rests {
            // Leave room for the remainder of a frame, which would otherwise cost a round trip of its own.
            self.bytes += self.bytes / (REST - 2);
        }
        if let Some(average) = self.bytes_per_object {
            self.adapt_to_object_size(average);
        }
    }

    /// Limits the size of the next page, so that it holds about `most` objects that the user's selection matches.
    pub fn limit_matches_per_page(&mut self, most: usize) {
        let (selected, all) = self.selected;
        // A page without a selected object counts as if it had half of one, so that pages grow until they find some.
        self.writable =
            u32::try_from(most.saturating_mul(2 * all) / (2 * selected).max(1)).unwrap_or(u32::MAX);
        self.is_settled &= self.objects <= self.writable;
    }

    pub fn next_page_budget(&self) -> Budget {
        let max_objects = u32::try_from(self.portion.most()).unwrap_or(u32::MAX);
        Budget {
            is_bounded: self.is_limited_by_timeouts(),
            ..Budget::of(self.objects.min(max_objects).min(self.writable), self.bytes)
        }
    }

    fn is_limited_by_timeouts(&self) -> bool {
        self.portion.is_below(self.max_objects as usize)
    }

    /// Records that a page with this many `objects` has timed out repeatedly, and halves the limit for later pages.
    pub fn record_time_out(&mut self, objects: u32, took: Duration) {
        self.portion.halve(objects as usize, took);
        self.is_settled = false;
    }

    /// Records how long the read of a page took, so that later pages shrink on a slow connection.
    pub fn record_read_time(&mut self, page: &Page, took: Duration) {
        self.portion.page_went_well(page, took);
        if let Some(timely) = &mut self.timely_bytes {
            let measured = (page.bytes as f64 * PAGE_TIME.div_duration_f64(took)) as usize;
            // The time of a small page is mostly latency, so a quick one proves no limit.
            let is_quick = took < PAGE_TIME / 8;
            *timely = if is_quick {
                usize::MAX
            } else {
                measured.max(SMALL_PAGE_BYTES)
            };
        }
    }

    /// Adapts the size of the next page to the size of the objects in the page that was just read.
    pub fn adapt_to_page(&mut self, page: &Page) {
        self.has_rests |=
            (1..self.objects.min(self.writable) as usize / REST).contains(&page.objects_read());
        match page.objects_read() {
            0 => {}
            objects => {
                self.selected = (page.keys.len(), objects);
                self.adapt_to_object_size(page.bytes / objects);
            }
        }
    }

    fn adapt_to_object_size(&mut self, seen: usize) {
        // The size of objects is averaged, but larger objects count at once: a page that is too large costs memory, and
        // one that is too small costs little.
        let average = self
            .bytes_per_object
            .map_or(seen, |old| seen.max((old * 3 + seen) / 4));
        self.bytes_per_object = Some(average);
        let fitting = (self.bytes / average.max(1)).clamp(1, self.max_objects as usize) as u32;
        let floor =
            if self.min_objects as usize * average <= self.bytes + self.bytes.min(PAGE_BYTES) {
                self.min_objects
            } else {
                1
            };
        // A page that shrank after an error grows back in steps.
        let wanted = fitting.max(floor).min(self.max_objects);
        self.objects = wanted.min(self.objects.saturating_mul(self.growth));
        let timely = self.timely_bytes.unwrap_or(usize::MAX) / average.max(1);
        self.objects = timely.min(self.objects as usize).max(1) as u32;
        // A page that is requested ahead does not show how long it takes. So no page is requested ahead while time-outs
        // limit the size.
        self.is_settled = self.objects == wanted && !self.is_limited_by_timeouts();
    }

    /// The expected size of the next page in bytes; 0 before the first page.
    pub fn expected_next_page_bytes(&self) -> usize {
        let objects = (self.objects as usize).min(self.portion.most());
        objects * self.bytes_per_object.unwrap_or(0)
    }

    /// Halves the number of objects in the next page. Returns false if the page had only one object already.
    pub fn try_halve_object_count(&mut self) -> bool {
        let was = self.objects;
        self.growth = 2;
        self.is_settled = false;
        self.objects = (self.objects / 2).max(1);
        was > 1
    }
}

/// Returns the default batch size for small objects, which grows with the `total` number of objects in the pass.
fn default_batch_size(total: Option<u64>) -> u32 {
    match total {
        Some(total) if total < 1_000 => 100,
        Some(total) if total < 100_000 => 500,
        _ => 1_000,
    }
}

/// The number of objects in a batch of small objects: the size that the user chose, or the default for this total.
/// For callers that must record the batch size before the first batch.
pub fn usual_batch(tuning: &Tuning, total: Option<u64>) -> u32 {
    tuning
        .batch_size
        .unwrap_or_else(|| default_batch_size(total))
}

/// Estimates the number of objects in a page, for a plan.
pub fn usual_page(tuning: &Tuning, max_objects: u32, total: u64, bytes_per_object: u64) -> u64 {
    let workers = tuning.workers.unwrap_or(1) as usize;
    let mut size = PageSize::new(
        tuning,
        workers,
        USUAL_PAGES_PER_LANE,
        max_objects,
        Some(total),
    );
    // Two rounds, because the size takes two steps to grow from the first page to the largest.
    for _ in 0..2 {
        size.adapt_to_object_size(bytes_per_object as usize);
    }
    u64::from(size.objects.max(1))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::Cursor;
    use crate::model::{Key, ObjectId};
    use crate::pipe::Nothing;
    use std::sync::Arc;

    fn page(objects: usize, bytes: usize) -> Page {
        Page {
            keys: vec![Key::of(ObjectId::NIL); objects],
            objects: Arc::new(Nothing),
            unreadable: Vec::new(),
            unselected: Vec::new(),
            end: Cursor::Start,
            bytes,
            is_last: false,
        }
    }

    #[test]
    fn pages_for_a_far_sink_grow_to_take_the_small_rest_of_a_frame() {
        let mut size = PageSize::new(&Tuning::default(), 8, 4, 2_000, None)
            .for_distant_sink(SourceMemoryNeeds::PAGES);
        let mut next_after = |objects| {
            size.adapt_to_page(&page(objects, objects * 4_096));
            size.fit_to_write_request(2.0);
            size.next_page_budget().objects
        };
        assert_eq!(next_after(512), 1_024);
        assert_eq!(next_after(500), 1_024);
        assert!((1_124..1_200).contains(&next_after(100)));
    }

    #[test]
    fn the_first_page_of_decimal_text_for_a_far_sink_fills_a_request() {
        let source = SourceMemoryNeeds {
            bytes_per_lane: 7 << 20,
            is_decimal: true,
        };
        let size = PageSize::new(&Tuning::default(), 8, 4, 2_000, None).for_distant_sink(source);
        assert_eq!(
            (source.max_workers(), size.next_page_budget().bytes),
            (8, 5 << 20)
        );
    }

    #[test]
    fn pages_shrink_for_large_objects_and_a_given_size_is_the_upper_bound() {
        let mut size = PageSize::new(&Tuning::default(), 4, 4, 2_000, Some(1_000_000));
        size.adapt_to_page(&page(1_000, 1_000 * 1_000_000));
        assert!(
            size.next_page_budget().objects <= 8,
            "{:?}",
            size.next_page_budget()
        );
        let mut given = PageSize::new(
            &Tuning {
                batch_size: Some(7),
                ..Tuning::default()
            },
            4,
            4,
            2_000,
            None,
        );
        given.adapt_to_page(&page(7, 70));
        assert_eq!(given.next_page_budget().objects, 7);
    }

    #[test]
    fn pages_of_small_objects_have_at_least_the_default_batch_size() {
        for (total, min_objects) in [(500, 100), (50_000, 500), (5_000_000, 1_000)] {
            let mut size = PageSize::new(&Tuning::default(), 4, 4, 2_000, Some(total));
            size.adapt_to_page(&page(1_000, 1_000 * 4_000));
            assert!(
                size.next_page_budget().objects >= min_objects,
                "{total}: {:?}",
                size.next_page_budget()
            );
        }
    }

    #[test]
    fn a_first_page_that_was_too_large_does_not_reduce_the_number_of_lanes() {
        let mut size = PageSize::new(&Tuning::default(), 4, 4, 2_000, Some(20_000));
        size.adapt_to_page(&page(1_000, 1_000 * 12_500));
        let best = size.next_page_budget().bytes;
        assert!((best / 2..2 * best).contains(&size.expected_next_page_bytes()));
    }

    #[test]
    fn the_first_page_is_small_and_the_next_ones_fit_the_size_of_the_objects() {
        let tuning = Tuning::default();
        let look =
            || PageSize::new(&tuning, 4, 4, 2_000, Some(200_000)).with_small_first_page(&tuning);
        let mut small = look();
        let mut huge = look();
        assert!(small.next_page_budget().objects <= 64);
        for _ in 0..2 {
            small.adapt_to_page(&page(32, 32 * 2_000));
            huge.adapt_to_page(&page(32, 32 * 1_000_000));
        }
        assert!(
            small.next_page_budget().objects >= 1_000,
            "{:?}",
            small.next_page_budget()
        );
        assert!(
            huge.next_page_budget().objects <= 4,
            "{:?}",
            huge.next_page_budget()
        );
        let chosen = Tuning {
            batch_size: Some(500),
            ..tuning
        };
        let size = PageSize::new(&chosen, 4, 4, 2_000, None).with_small_first_page(&chosen);
        assert_eq!(size.next_page_budget().objects, 500);
    }

    #[test]
    fn pages_follow_the_speed_of_a_slow_link() {
        let tuning = Tuning::default();
        let mut size = PageSize::new(&tuning, 4, 4, 2_000, None).with_small_first_page(&tuning);
        for (millis, objects) in [(1_000, 128), (60_000, 32), (1, 256)] {
            size.record_read_time(&page(32, 32 << 12), Duration::from_millis(millis));
            size.adapt_to_page(&page(32, 32 << 12));
            assert_eq!(size.next_page_budget().objects, objects);
        }
    }

    #[test]
    fn after_halving_pages_grow_back() {
        let mut size = PageSize::new(&Tuning::default(), 1, 4, 2_000, None);
        while size.try_halve_object_count() {}
        assert_eq!(size.next_page_budget().objects, 1);
        for _ in 0..12 {
            size.adapt_to_page(&page(1, 10));
        }
        assert!(size.next_page_budget().objects >= 1_000);
    }

    #[test]
    fn a_page_that_timed_out_stays_half_as_large_while_pages_are_slow() {
        let mut size = PageSize::new(&Tuning::default(), 1, 4, 2_000, None);
        let cut = Duration::from_secs(30);
        size.record_time_out(size.next_page_budget().objects, cut);
        assert_eq!(size.next_page_budget().objects, 500);
        for _ in 0..12 {
            size.adapt_to_page(&page(500, 5_000));
            size.record_read_time(&page(500, 5_000), cut / 3);
        }
        assert_eq!(
            (size.next_page_budget().objects, size.is_settled),
            (500, false)
        );
        assert!(size.next_page_budget().is_bounded);
        for _ in 0..12 {
            let objects = size.next_page_budget().objects as usize;
            size.adapt_to_page(&page(objects, 5_000));
            size.record_read_time(&page(objects, 5_000), cut / 300);
        }
        assert!(size.next_page_budget().objects >= 1_000 && !size.next_page_budget().is_bounded);
    }

    #[test]
    fn more_memory_than_the_default_makes_room_for_the_chosen_batches() {
        let objects = |batch_size, max_memory| {
            let tuning = Tuning {
                batch_size,
                max_memory,
                ..Tuning::default()
            };
            let mut size = PageSize::new(&tuning, 16, 8, 2_000, None);
            size.adapt_to_object_size(20_000);
            size.next_page_budget().objects
        };
        assert_eq!(objects(Some(1_000), Tuning::default().max_memory), 19);
        assert_eq!(objects(Some(1_000), 4_000_000_000), 1_000);
        assert_eq!(objects(None, 4_000_000_000) as usize, PAGE_BYTES / 20_000);
    }

    #[test]
    fn the_limit_of_writes_counts_only_selected_objects() {
        let mut size = PageSize::new(&Tuning::default(), 1, 8, 2_000, None);
        for (selected, objects) in [(100, 50), (10, 500), (0, 1_000)] {
            size.selected = (selected, 100);
            size.limit_matches_per_page(50);
            assert_eq!(size.next_page_budget().objects, objects);
        }
    }
}
