//! Compares collections and archives with each other, and checks an archive for damage.

pub(crate) mod diff;
pub(crate) mod verify;
