//! What the user must confirm before a restore: each question comes with its plan.

pub(super) mod foreign;
pub(super) mod merge;
pub(super) mod restart;
pub(super) mod vectorizers;
