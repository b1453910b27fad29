//! The steps of a job, its phases, and its counts.
//!
//! A *tally* has the counts of what was read or committed. Some tallies in other modules also have a digest.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::lane::{Bounds, Cursor, Intent, LaneId, Member, Pass, Receipt};

/// The phase of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Phase {
    /// The job is recorded, and has changed nothing yet.
    Planned,
    /// The stages before the first pass are running.
    Preparing,
    /// The lanes of this pass are moving batches.
    Moving(Pass),
    /// The stages after the last pass are running.
    Finishing,
    /// The job is finished, with this outcome.
    Done(Summary),
}

/// The results of the stages, as the verb encoded them. Only the verb can decode them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Facts {
    /// There are no results, because no stage has finished yet.
    #[default]
    Nothing,
    /// The encoded results, which are short enough for the journal itself.
    Inline(Vec<u8>),
    /// The results are in a file in the job's folder. The value is the BLAKE3 hash of the file's content, after which
    /// the file is named.
    File([u8; 32]),
}

/// One durable change of a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// The job is planned, and its first stages may start.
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
    /// A lane gives the rest of its range to a new lane. One record covers both lanes, and it is durable before either
    /// continues. A batch whose intent is recorded stays with the old lane.
    Split {
        /// The lane that is split.
        parent: LaneId,
        /// The new end of the lane that is split.
        end: Cursor,
        /// The number of the new lane.
        child: LaneId,
    },
    /// A lane is about to write a batch to the sink.
    Intended(LaneId, Intent),
    /// A lane's batch is durable at the sink, and the lane continues at this cursor.
    Committed(LaneId, Box<Receipt>, Cursor),
    /// A lane is finished.
    Drained(LaneId),
    /// One collection of the job has failed, and this attempt continues with the others.
    SetAside {
        /// The index of the failed collection among those of the job.
        member: Member,
        /// The message of the error with which the collection has failed.
        message: String,
    },
    /// A later attempt retries the collections that had failed. The stages run again, but objects that were moved are
    /// not moved again.
    Reopened,
    /// The job is finished.
    Done(Summary),
}

/// The numbers of objects, bytes and batches that a job has committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tally {
    /// The number of objects that are at the sink.
    pub accepted: u64,
    /// The number of objects that were refused or could not be read.
    pub rejected: u64,
    /// The number of bytes that the committed batches have moved.
    pub bytes: u64,
    /// The number of committed batches.
    pub batches: u64,
}

impl Tally {
    pub(super) fn add_receipt(&mut self, receipt: &Receipt) {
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
    /// The job has moved every selected object, and no check has found a problem.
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

/// The result of a finished job: its verdict, its counts, and the notes for its report.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Summary {
    /// Whether the job is complete, incomplete, or has found differences.
    pub verdict: Verdict,
    /// The numbers of objects, bytes and batches that the job has committed.
    pub tally: Tally,
    /// Findings for the report, one sentence each.
    pub notes: Vec<String>,
}

/// The error for a step that is not allowed in the job's current state.
#[derive(Debug, PartialEq, Eq)]
pub struct IllegalStep {
    /// Why the step is not allowed.
    pub why: String,
}

impl fmt::Display for IllegalStep {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "invalid entry: {}", self.why)
    }
}

impl std::error::Error for IllegalStep {}

/// Returns the error for a step that the job's state does not allow, with the reason `why`.
pub(super) fn illegal_step_error<T>(why: impl Into<String>) -> Result<T, IllegalStep> {
    Err(IllegalStep { why: why.into() })
}
