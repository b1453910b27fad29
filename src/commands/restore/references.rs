//! The objects of an archive in the second pass of a restore, which writes references.
//!
//! The second pass writes references only for objects that this job has written. The receipts of the first pass have
//! one bit per object in the order of its lanes, so both passes must use the same lanes.

use std::collections::HashMap;
use std::sync::Arc;

use crate::archive::ArchiveSource;
use crate::error::Result;
use crate::job::{Bounds, Cursor, Intent, Job, Lane, LaneId, Member, Pass, Written};
use crate::model::Key;
use crate::pipe::{Budget, Masked, Page, PropertiesOf, Source};
use crate::sync::Mutex;

/// The objects of an archive. Those that the job has not written appear without properties.
pub(super) struct ReferenceSource {
    source: ArchiveSource,
    written: WrittenObjects,
    shows_all: bool,
}

impl ReferenceSource {
    /// For one collection of `job`.
    pub fn new(source: ArchiveSource, job: &Job, member: Member) -> Self {
        let written = WrittenObjects::of(job, member);
        ReferenceSource {
            source,
            written,
            shows_all: false,
        }
    }

    /// For a sink that tells the written objects from the others itself.
    pub fn showing_all(self) -> Self {
        ReferenceSource {
            shows_all: true,
            ..self
        }
    }

    /// The page starts after `cursor`.
    fn filter(&self, lane: &Lane, cursor: &Cursor, page: Page) -> Page {
        if self.shows_all {
            return page;
        }
        let written = PropertiesOf(self.written.of_page(lane, cursor, &page));
        let objects = Arc::new(Masked(page.objects, written));
        Page { objects, ..page }
    }
}

impl Source for ReferenceSource {
    const SIZE_UNKNOWN: bool = ArchiveSource::SIZE_UNKNOWN;

    fn lanes(&self) -> Vec<Bounds> {
        let lanes = self.written.lanes.iter();
        lanes.map(|lane| lane.bounds.clone()).collect()
    }

    async fn fetch(&self, lane: &Lane, cursor: &Cursor, budget: Budget) -> Result<Page> {
        let page = self.source.fetch(lane, cursor, budget).await?;
        Ok(self.filter(lane, cursor, page))
    }

    async fn again(&self, lane: &Lane, intent: &Intent, keys: &[Key]) -> Result<Page> {
        let page = self.source.again(lane, intent, keys).await?;
        Ok(self.filter(lane, &lane.cursor, page))
    }

    /// The second pass uses the lanes of the first.
    async fn split_point(&self, _: &Lane, _: &Page) -> Result<Option<Cursor>> {
        Ok(None)
    }

    async fn skip_unreadable(
        &self,
        lane: &Lane,
        cursor: &Cursor,
        reason: &str,
    ) -> Result<Option<Page>> {
        self.source.skip_unreadable(lane, cursor, reason).await
    }
}

/// The objects that the first pass has written, by their position in its lanes.
pub(super) struct WrittenObjects {
    lanes: Vec<WrittenLane>,
    /// The number of objects before a cursor, for the cursors that may be requested next.
    places: Mutex<HashMap<LaneId, Vec<(Cursor, u64)>>>,
}

struct WrittenLane {
    bounds: Bounds,
    /// The batches, each with the position of its first object.
    batches: Vec<(u64, Written)>,
}

impl WrittenLane {
    fn has(&self, at: u64) -> bool {
        let next = self.batches.partition_point(|(first, _)| *first <= at);
        let batch = next
            .checked_sub(1)
            .and_then(|index| self.batches.get(index));
        batch.is_some_and(|(first, written)| written.has(at - first))
    }
}

impl WrittenObjects {
    pub fn of(job: &Job, member: Member) -> Self {
        let is_it = |lane: &&Lane| lane.pass == Pass::Objects && lane.member == member;
        let lanes = job.lanes.iter().filter(is_it).map(|lane| {
            let (mut at, mut batches) = (0, Vec::new());
            // A lane commits its batches in order.
            for receipt in job
                .receipts
                .iter()
                .filter(|receipt| receipt.lane == lane.id)
            {
                batches.push((at, receipt.written.clone()));
                at += u64::from(receipt.written.count());
            }
            WrittenLane {
                bounds: lane.bounds.clone(),
                batches,
            }
        });
        WrittenObjects {
            lanes: lanes.collect(),
            places: Mutex::default(),
        }
    }

    /// For each object of the page after `cursor`: whether the job has written it.
    fn of_page(&self, lane: &Lane, cursor: &Cursor, page: &Page) -> Vec<bool> {
        let first = self.place(lane, cursor);
        let end = first + page.keys.len() as u64;
        self.note(lane.id, (cursor.clone(), first), (page.end.clone(), end));
        self.starting_at(lane, first, page)
    }

    /// The same for a page whose first object has this position in its lane.
    pub fn starting_at(&self, lane: &Lane, first: u64, page: &Page) -> Vec<bool> {
        let written = self.lanes.iter().find(|one| one.bounds == lane.bounds);
        (first..first + page.keys.len() as u64)
            .map(|at| written.is_some_and(|written| written.has(at)))
            .collect()
    }

    fn place(&self, lane: &Lane, cursor: &Cursor) -> u64 {
        let places = self.places.lock();
        let known = places.get(&lane.id).into_iter().flatten();
        let mut known = known.filter(|(at, _)| at == cursor);
        // At the start of a run, the journal has the position.
        known.next().map_or(lane.objects, |(_, place)| *place)
    }

    /// The same page may be requested again, or the next one.
    fn note(&self, lane: LaneId, asked: (Cursor, u64), next: (Cursor, u64)) {
        self.places.lock().insert(lane, vec![asked, next]);
    }
}
