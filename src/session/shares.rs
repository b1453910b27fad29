//! What the state of a job with `--partition` records, and which of the job's lanes one process works on.
//!
//! The first process plans the job: it runs the stages that come before the objects, and opens the lanes of all shares.
//! Lane n belongs to share n modulo the number of shares. Each share is a copy of the job that reads and writes only
//! its own lanes. When all shares are done, their batches are added to the whole job.
//!
//! How the shares are stored at the checkpoint is left to `driver/partitioned.rs`.

use crate::error::Result;
use crate::job::{LaneId, Tuning};
use crate::journal::{Flag, Note, NoteName, State};

/// The note in a partitioned job's state that holds the number of shares into which the job is divided.
pub(crate) const SHARES: Note<u32> = Note::new(NoteName::SHARES);
/// Set in a partitioned job's state once the lanes of all shares are open. Shares may have begun since then, so the job
/// can never start over.
pub(crate) const PLANNED: Flag = Flag::new(NoteName::PLANNED);
/// The note that marks a copy of a partitioned job as one share, and holds the number of that share.
pub(crate) const SHARE: Note<u32> = Note::new(NoteName::SHARE);
/// Set in the state of one share of a partitioned job once all lanes of that share are finished.
pub(crate) const SHARE_DONE: Flag = Flag::new(NoteName::SHARE_DONE);
/// Set in a partitioned job's state once the batches of all its shares were added to the whole job.
pub(crate) const JOINED: Flag = Flag::new(NoteName::JOINED);

/// The smallest number of objects for which a share of a partitioned job gets a further lane. A lane with fewer objects
/// costs more requests than it saves time.
const MIN_OBJECTS_PER_LANE: u64 = 25_000;

/// The greatest number of lanes in one share of a partitioned job, unless the user chooses the number of workers.
const DEFAULT_LANES_PER_SHARE: u32 = 4;

/// The part of a partitioned job that one run of the engine carries out: the planning, or one share.
#[derive(Clone, Copy)]
pub(crate) enum PartOfPartitionedJob {
    /// Runs the stages before the objects and opens the lanes of all shares, but moves no objects.
    Plan,
    /// Moves the objects in the lanes of share number `index`, out of `count` shares.
    Share { index: u32, count: u32 },
}

impl PartOfPartitionedJob {
    /// The part of a partitioned job that is to be run, according to the job's state. `None` if the job runs as a
    /// whole, because it is not partitioned or because its shares have already joined.
    pub fn from_job_state(state: &State) -> Result<Option<Self>> {
        Ok(match (SHARES.of(state)?, SHARE.of(state)?) {
            (Some(count), Some(index)) => Some(PartOfPartitionedJob::Share { index, count }),
            (Some(_), None) if !JOINED.is_in(state) => Some(PartOfPartitionedJob::Plan),
            _ => None,
        })
    }

    /// True if this part of a partitioned job moves the objects of `lane`. The planning has no lanes.
    pub fn owns_lane(self, lane: LaneId) -> bool {
        match self {
            PartOfPartitionedJob::Plan => false,
            PartOfPartitionedJob::Share { index, count } => lane.checked_rem(count) == Some(index),
        }
    }

    /// Records in the job's state that this part of the partitioned job (the planning or a share) is done.
    pub fn mark_done(self, state: &mut State) {
        match self {
            PartOfPartitionedJob::Plan => PLANNED.set(state),
            PartOfPartitionedJob::Share { .. } => SHARE_DONE.set(state),
        }
    }
}

/// For a partitioned job that is being planned, returns the total number of lanes for its `objects`, and the number of
/// shares. `None` if the job is not partitioned or is already planned.
pub(crate) fn choose_lane_and_share_counts(
    state: &State,
    tuning: &Tuning,
    objects: u64,
) -> Result<Option<(u32, u32)>> {
    let shares = SHARES.of(state)?;
    if PLANNED.is_in(state) {
        return Ok(None);
    }
    Ok(shares.map(|shares| {
        let most = tuning.workers.unwrap_or(DEFAULT_LANES_PER_SHARE).max(1);
        let worthwhile = objects / u64::from(shares.max(1)) / MIN_OBJECTS_PER_LANE;
        let each = worthwhile.clamp(1, most.into()) as u32;
        (shares.saturating_mul(each), shares)
    }))
}
