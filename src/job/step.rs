//! The steps of a job, its phases, and its counts.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::lane::{Bounds, Cursor, Intent, LaneId, Member, Pass, Receipt};

/// The phase of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// Recorded; nothing was changed yet.
    Planned,
    /// Before the data: the first stages of the verb run.
    Preparing,
    /// Moving batches.
    Moving(Pass),
    /// After the data: the last stages of the verb run.
    Finishing,
    /// Finished.
    Done(Summary),
}

/// The results of the stages, as the verb encoded them. Only the verb can decode them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Facts {
    /// No stage has finished.
    #[default]
    Nothing,
    /// The encoded results.
    Inline(Vec<u8>),
    /// The results are in a file in the job folder. Its name is the blake3 hash of its content.
    File([u8; 32]),
}

/// One durable change of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// The job starts.
    Planned,
    /// A stage of the verb has finished.
    Staged {
        /// The name of the stage; each stage finishes once.
        stage: String,
        /// The results of this stage and all earlier ones that a resume needs.
        facts: Facts,
    },
    /// A pass begins with these lanes.
    Opened {
        /// The pass that begins.
        pass: Pass,
        /// The range of each lane. Lanes are numbered after the existing ones.
        lanes: Vec<(Member, Bounds)>,
        /// The number of objects to move in this pass, if known.
        expected: Option<u64>,
    },
    /// A lane gives the rest of its range to a new lane. One record covers both, and it is durable before either
    /// continues. The cut lies beyond the intended batch.
    Split {
        /// The lane that is split.
        parent: LaneId,
        /// Its new end.
        end: Cursor,
        /// The number of the new lane.
        child: LaneId,
    },
    /// A batch is about to be applied.
    Intended(LaneId, Intent),
    /// A batch is durable at the sink.
    Committed(LaneId, Box<Receipt>, Cursor),
    /// A lane is finished.
    Drained(LaneId),
    /// One collection of the group cannot continue in this run; the others continue without it.
    SetAside {
        /// The collection.
        member: Member,
        /// Why.
        message: String,
    },
    /// A later run tries the collections again that were set aside. The stages run again, but objects that were moved
    /// are not moved again.
    Reopened,
    /// The job is finished.
    Done(Summary),
}

/// Counts of the committed batches.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// Objects that are at the sink.
    pub accepted: u64,
    /// Objects that were refused or could not be read.
    pub rejected: u64,
    /// Bytes moved.
    pub bytes: u64,
    /// Batches committed.
    pub batches: u64,
}

impl Tally {
    pub(super) fn add(&mut self, receipt: &Receipt) {
        self.accepted += u64::from(receipt.accepted);
        self.rejected += u64::from(receipt.rejected);
        self.bytes = self.bytes.saturating_add(receipt.bytes);
        self.batches += 1;
    }
}

/// The outcome of a finished job. A job that failed or was interrupted has none, because it is not done.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub enum Verdict {
    /// Everything was moved.
    #[default]
    Complete,
    /// Objects were rejected, or completeness could not be confirmed.
    Incomplete,
    /// A comparison found differences.
    Different,
}

impl Verdict {
    /// The exit code for this outcome.
    pub const fn exit_code(self) -> u8 {
        match self {
            Verdict::Complete => 0,
            Verdict::Incomplete => 3,
            Verdict::Different => 13,
        }
    }
}

/// How a job ended.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// The outcome.
    pub verdict: Verdict,
    /// Counts of what was committed.
    pub tally: Tally,
    /// Findings for the report, one sentence each.
    pub notes: Vec<String>,
}

/// A step that is not allowed in the current state.
#[derive(Debug, PartialEq, Eq)]
pub struct IllegalStep {
    /// Why it is not allowed.
    pub why: String,
}

impl fmt::Display for IllegalStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "invalid entry: {}", self.why)
    }
}

impl std::error::Error for IllegalStep {}

pub(super) fn illegal<T>(why: impl Into<String>) -> Result<T, IllegalStep> {
    Err(IllegalStep { why: why.into() })
}
