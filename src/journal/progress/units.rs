//! The progress of a stage that goes through the units of an archive in order, which are its frames or parts.

use std::ops::Range;
use std::time::Instant;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::{FLUSH_EVERY, STEPS_PER_DOUBLING, StageProgress};
use crate::error::{Kind, Result};
use crate::job::Bounds;

/// Tracks a stage that goes through the units (frames or parts) of one archive in order, and records its steps. A step
/// consists of whole units.
pub(crate) struct UnitWalk {
    progress: StageProgress,
    /// The numbers of the archive's units that no recorded step covers yet.
    rest: Range<u64>,
    /// The unit with which this attempt has begun.
    first: u64,
    recorded_at: Instant,
}

impl StageProgress {
    /// Returns a walk through `count` units that continues where earlier attempts have stopped. `add` gets the findings
    /// of each earlier step. A step counts only if no gap lies before it.
    pub fn resume_unit_walk<T: DeserializeOwned>(
        &self,
        count: u64,
        mut add: impl FnMut(T),
    ) -> Result<UnitWalk> {
        let mut next = 0;
        self.for_each_valid_step(|units, found| {
            if let Bounds::Frames { from, to } = units
                && from == next
                && to <= count
            {
                next = to;
                add(found);
            }
        })?;
        Ok(UnitWalk {
            progress: self.clone(),
            rest: next..count,
            first: next,
            recorded_at: Instant::now(),
        })
    }
}

impl UnitWalk {
    /// Returns the numbers of the archive's units that the stage has still to go through.
    pub fn remaining_units(&self) -> Range<u64> {
        self.rest.clone()
    }

    /// True if a step should end before the unit `next`. After the last unit that is always so, even if the walk is not
    /// recorded.
    pub fn is_step_due(&self, next: u64) -> bool {
        let earlier = self.rest.start - self.first;
        let is_enough = next > self.rest.start + earlier / STEPS_PER_DOUBLING
            || self.recorded_at.elapsed() >= FLUSH_EVERY;
        next >= self.rest.end || self.progress.is_recorded() && is_enough
    }

    /// Records a step: all units before `next` are done. `found` is what the stage has found since the previous step.
    pub fn record_units_done_before(&mut self, next: u64, found: &impl Serialize) -> Result<()> {
        let from = std::mem::replace(&mut self.rest.start, next);
        self.recorded_at = Instant::now();
        self.progress
            .record_step(&Bounds::Frames { from, to: next }, found)
    }

    /// Returns `read`, the result of reading a unit, unchanged. If that result reports damage, all steps of the stage
    /// are invalidated first: the user may retry with another copy of the archive, which has the same seal and may be
    /// damaged elsewhere.
    pub fn reset_progress_if_damaged<T>(&self, read: Result<T>) -> Result<T> {
        if read.as_ref().is_err_and(|it| it.kind() == Kind::Difference) {
            self.progress.start_over()?;
        }
        read
    }
}
