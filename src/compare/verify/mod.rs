//! Checks archives for damage, and runs `--verify` as a stage of a job.

pub(crate) mod archive;
pub(crate) mod stage;
