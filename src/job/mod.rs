//! A job as pure state: the request, the position of every lane, and the rules for changing them.
//!
//! A `Job` is the result of applying its `Step`s in order. The committer uses `Job::next` while the job runs,
//! and recovery uses it to replay the journal. So both see the same states, and a step that is illegal in one is
//! illegal in the other. There is no failed state, because a killed process cannot record one: a job is done, or it
//! can be resumed. This module does no I/O.

pub(crate) mod lane;
pub(crate) mod spec;
pub(crate) mod step;
mod transition;
#[cfg(test)]
mod transition_tests;

pub use lane::LaneId;
pub(crate) use lane::{
    Bounds, Conflicts, Cursor, Intent, Lane, Member, Pass, Place, Receipt, TenantTally,
    VectorTally, Written,
};
pub use spec::{ConflictPolicy, JobId, JobKind, Tuning};
pub(crate) use spec::{Identity, Spec};
pub(crate) use step::{Facts, IllegalStep, Phase, Step};
pub use step::{Summary, Tally, Verdict};
pub(crate) use transition::Job;
