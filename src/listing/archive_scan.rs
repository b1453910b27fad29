//! Reads the pages of an archive in order, from the unit at which an earlier attempt has stopped.
//!
//! The caller collects what it finds, and hands that over whenever a step is due. The next attempt gets those
//! findings back in place of their pages. The progress must be based on the archive, and on everything else that the
//! findings depend on.

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::archive::ArchiveSource;
use crate::error::Result;
use crate::job::{Bounds, Cursor};
use crate::journal::{StageProgress, UnitWalk};
use crate::listing::pages::Pages;
use crate::pipe::{Budget, Page, Source};
use crate::retry::Policy;

const PAGE: Budget = Budget::of(1_000, 4 << 20);

/// A read of all selected objects of an archive that records its progress, so that a later attempt can continue it.
pub(crate) struct ArchiveScan<'a> {
    pages: Pages<&'a ArchiveSource>,
    walk: UnitWalk,
    /// The number of the archive's next unit (frame or part), if the last page has ended exactly at the end of a unit.
    boundary: Option<u64>,
    passed: u64,
}

impl<'a> ArchiveScan<'a> {
    /// Continues the read that `progress` has recorded. `add` gets the findings of each earlier step.
    pub fn resume<T: DeserializeOwned>(
        policy: &Policy,
        source: &'a ArchiveSource,
        progress: &StageProgress,
        mut add: impl FnMut(T),
    ) -> Result<Self> {
        let count = match source.lanes().last() {
            Some(Bounds::Frames { to, .. }) => *to,
            _ => 0,
        };
        let mut passed = 0;
        let walk = progress.resume_unit_walk(count, |(objects, found): (u64, T)| {
            passed = objects;
            add(found);
        })?;
        let from = walk.remaining_units().start;
        let lanes = Vec::from_iter((from < count).then_some(Bounds::Frames { from, to: count }));
        Ok(ArchiveScan {
            pages: Pages::new(policy, "read the archive", source, lanes, PAGE),
            walk,
            boundary: None,
            passed,
        })
    }

    /// Starts a read of the archive from its beginning that records no progress.
    pub fn without_recording_progress(policy: &Policy, source: &'a ArchiveSource) -> Result<Self> {
        ArchiveScan::resume(policy, source, &StageProgress::unrecorded(), |(): ()| {})
    }

    /// The next page, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Page>> {
        // A page of an archive is always ready, so other tasks would have to wait for the whole read.
        tokio::task::yield_now().await;
        let page = self.pages.next().await;
        let page = self.walk.reset_progress_if_damaged(page)?;
        self.passed += page.as_ref().map_or(0, Page::objects_read) as u64;
        self.boundary = match page.as_ref().map(|it| &it.end) {
            Some(Cursor::At { frame, ordinal: 0 }) => Some(*frame),
            _ => None,
        };
        Ok(page)
    }

    /// The number of objects that all attempts have read, selected or not.
    pub fn objects_read(&self) -> u64 {
        self.passed
    }

    /// True if [`ArchiveScan::record_step`] is to be called before the next page, as always after the last one.
    pub fn is_step_due(&self) -> bool {
        self.boundary
            .is_some_and(|next| self.walk.is_step_due(next))
    }

    /// Saves how far the scan has got, with what the caller has `found` since the last save. Call it when `is_step_due`
    /// is true.
    pub fn record_step(&mut self, found: &impl Serialize) -> Result<()> {
        match self.boundary.take() {
            Some(next) => self
                .walk
                .record_units_done_before(next, &(self.passed, found)),
            None => Ok(()),
        }
    }
}
