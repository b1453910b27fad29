//! Commands with two ends: `col diff` and `col copy`.

pub mod copy;
pub mod diff;

pub use crate::cli::flags::servers::TargetArgs;
