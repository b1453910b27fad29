//! The objects of an archive in the second pass of a restore, which writes references.
//!
//! The second pass writes references only for objects that this job has written. The receipts of the first pass have
//! one bit per object in the order of its lanes, so both passes must use the same lanes.

use crate::archive::ArchiveSource;
use crate::commands::restore::archive_pages::archive_pages_within;
use crate::commands::restore::collection_restore::CollectionRestore;
use crate::commands::restore::facts::MemberFacts;
use crate::error::Result;
use crate::job::{Bounds, Cursor, Intent, Job, Lane, Pass, Receipt, Written};
use crate::model::Key;
use crate::pipe::{Budget, Page, Source};
use crate::receiver::{FirstPassOutcome, SecondPassMember};

/// A source that reads the objects of an archive for the references pass, in the same lanes as the first pass.
pub(super) struct ReferenceSource {
    source: ArchiveSource,
    lanes: Vec<Bounds>,
}

impl CollectionRestore<'_> {
    pub(super) fn build_second_pass_inputs<'s>(
        &'s self,
        job: &Job,
        facts: &'s MemberFacts,
    ) -> Result<SecondPassMember<'s, ReferenceSource>> {
        let is_own = |lane: &&Lane| lane.pass == Pass::Objects && lane.member == self.number;
        let lanes = job.lanes.iter().filter(is_own);
        let lanes = Vec::from_iter(lanes.map(|lane| WrittenLane::from_receipts(job, lane)));
        let rejected = self.rejected_keys()?;
        Ok(SecondPassMember {
            sinks: self.sink_factory(facts)?,
            source: ReferenceSource {
                source: self.archive.source().only(self.archive_selection(facts)?),
                lanes: lanes.iter().map(|it| it.bounds.clone()).collect(),
            },
            first_pass: Box::new(move |lane, page| {
                let written = lanes.iter().find(|it| it.bounds == lane.bounds);
                let outcome = |(at, key)| {
                    FirstPassOutcome::from_written_or_rejected(
                        written.is_some_and(|it| it.has_written_position(at)),
                        rejected.contains(key),
                    )
                };
                Ok((lane.objects..).zip(&page.keys).map(outcome).collect())
            }),
            overwrites: self.target.rules.may_overwrite_existing(),
        })
    }

    /// Lists the foreign objects that the first pass has kept again, from its receipts, so that `--verify` excuses them.
    /// A checkpoint has the receipts of other processes, but not their lists.
    pub(super) async fn recover_kept_keys(&self, job: &Job, facts: &MemberFacts) -> Result<()> {
        let may_be_lost = self.target.is_resumed && self.session.state.checkpoint().is_some();
        if !(may_be_lost && self.target.has_foreign_objects()? && self.is_to_be_verified()?) {
            return Ok(());
        }
        let policy = self.session.context().policy;
        let source = self.archive.source().only(self.archive_selection(facts)?);
        for lane in &job.lanes {
            let has_kept = |it: &Receipt| it.lane == lane.id && it.conflicts.kept > 0;
            if lane.member != self.number || !job.receipts.iter().any(has_kept) {
                continue;
            }
            let written = WrittenLane::from_receipts(job, lane);
            let mut pages = archive_pages_within(&policy, &source, vec![lane.bounds.clone()]);
            let mut position = 0;
            while let Some(page) = pages.next().await? {
                self.session.stop.check()?;
                let mut left = Vec::new();
                for key in page.keys {
                    left.extend((!written.has_written_position(position)).then_some(key));
                    position += 1;
                }
                self.target.record_left_unwritten(&left)?;
            }
        }
        Ok(())
    }
}

impl Source for ReferenceSource {
    const SIZE_UNKNOWN: bool = ArchiveSource::SIZE_UNKNOWN;

    fn lanes(&self) -> Vec<Bounds> {
        self.lanes.clone()
    }

    async fn fetch(&self, lane: &Lane, cursor: &Cursor, budget: Budget) -> Result<Page> {
        self.source.fetch(lane, cursor, budget).await
    }

    async fn again(&self, lane: &Lane, intent: &Intent, keys: &[Key]) -> Result<Page> {
        self.source.again(lane, intent, keys).await
    }

    /// Never splits a lane, because the second pass must use the lanes of the first.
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

/// The objects that a lane of the first pass has written, by their position.
struct WrittenLane {
    bounds: Bounds,
    /// The batches, each with the position of its first object.
    batches: Vec<(u64, Written)>,
}

impl WrittenLane {
    fn from_receipts(job: &Job, lane: &Lane) -> Self {
        let mut at = 0;
        let mut batches = Vec::new();
        // A lane commits its batches in order.
        for receipt in job.receipts.iter().filter(|it| it.lane == lane.id) {
            batches.push((at, receipt.written.clone()));
            at += u64::from(receipt.written.count());
        }
        let bounds = lane.bounds.clone();
        WrittenLane { bounds, batches }
    }

    fn has_written_position(&self, at: u64) -> bool {
        let next = self.batches.partition_point(|(first, _)| *first <= at);
        let batch = next
            .checked_sub(1)
            .and_then(|index| self.batches.get(index));
        batch.is_some_and(|(first, written)| written.has(at - first))
    }
}
