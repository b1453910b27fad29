//! Verifies archives, and compares both sides after a job.

pub(crate) mod archive;
pub(crate) mod stage;
