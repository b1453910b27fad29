//! The source that reads an archive for a restore, and the sink that writes it for a backup.

mod pieces;
pub(super) mod sink;
pub(super) mod source;
pub(super) mod unit;
