//! What the state of a partitioned job says, and which of its lanes a run walks.
//!
//! The first task plans the job: it runs the stages before the data and opens the lanes of all shares. Lane n belongs to
//! share n modulo their number. Each share is a copy of the job that walks its own lanes. When all are done, their batches
//! join the whole job.

use crate::error::Result;
use crate::job::{LaneId, Tuning};
use crate::journal::{Flag, Note, State};

/// The value of `--run-id`.
pub(in crate::commands) const RUN_ID: Note<String> = Note::named("run id");
/// The number of shares.
pub(in crate::commands) const SHARES: Note<u32> = Note::named("shares");
/// The lanes are open, and shares may have begun. The job can never start over.
pub(in crate::commands) const PLANNED: Flag = Flag::named("planned");
/// The number of the share that this copy of the job does.
pub(in crate::commands) const SHARE: Note<u32> = Note::named("share");
/// All lanes of the share are finished.
pub(in crate::commands) const SHARE_DONE: Flag = Flag::named("share done");
/// The whole job has the batches of all shares.
pub(in crate::commands) const JOINED: Flag = Flag::named("joined");

/// A lane with fewer objects costs more requests than it saves time.
const LANE_OBJECTS: u64 = 25_000;

/// The lanes of a share, unless the user chooses the number of workers.
const LANES: u32 = 4;

/// The work of one run, if it is not the whole job.
#[derive(Clone, Copy)]
pub(in crate::commands) enum Part {
    Plan,
    Share { index: u32, count: u32 },
}

impl Part {
    pub fn of(state: &State) -> Result<Option<Self>> {
        Ok(match (SHARES.of(state)?, SHARE.of(state)?) {
            (Some(count), Some(index)) => Some(Part::Share { index, count }),
            (Some(_), None) if !JOINED.is_in(state) => Some(Part::Plan),
            _ => None,
        })
    }

    pub fn has(self, lane: LaneId) -> bool {
        match self {
            Part::Plan => false,
            Part::Share { index, count } => lane.checked_rem(count) == Some(index),
        }
    }

    /// Records that the run has done it.
    pub fn end(self, state: &mut State) {
        match self {
            Part::Plan => PLANNED.set(state),
            Part::Share { .. } => SHARE_DONE.set(state),
        }
    }
}

/// For a job that is being planned: the number of lanes for these objects, and the number of shares.
pub(in crate::commands) fn lanes_to_plan(
    state: &State,
    tuning: &Tuning,
    objects: u64,
) -> Result<Option<(u32, u32)>> {
    let shares = SHARES.of(state)?.filter(|_| !PLANNED.is_in(state));
    Ok(shares.map(|shares| {
        let most = tuning.workers.unwrap_or(LANES).max(1);
        let worthwhile = objects / u64::from(shares.max(1)) / LANE_OBJECTS;
        let each = worthwhile.clamp(1, most.into()) as u32;
        (shares.saturating_mul(each), shares)
    }))
}
