//! Compares two sides, and verifies an archive.

pub(super) mod diff;
pub(super) mod verify;
