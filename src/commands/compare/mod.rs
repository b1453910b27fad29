//! Compares collections and archives with each other, and checks an archive for damage.

pub(super) mod diff;
pub(super) mod verify;
