//! Reads and writes collections that have more than one replica.

pub(super) mod options;
