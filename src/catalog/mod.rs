//! The archives at a destination: their entries, which of them are kept, and the small files beside them.
//!
//! | file | says |
//! |---|---|
//! | `.backup_catalog.json` | the entries of all archives; only a cache |
//! | `.NAME.verified.json` | when an archive was verified, and the result |
//! | `.NAME.drilled.json` | when an archive was drilled, and the result |
//! | `.NAME.accepted` | that somebody has accepted the loss of what only this archive holds |
//! | `.readers/NAME/READER` | that a run reads an archive, which must not be deleted |
//! | `.readers/NAME/prune-…` | that a prune is about to delete an archive, which must not be read |
//! | `.runs/…` | which collections a run was to save, and its archives |
//! | `.NAME.deleted` | that an archive is being deleted |
//!
//! At an append-only destination, a listing still shows such a file after it was removed; it then reads as missing.
//!
//! This module opens no archives. Nothing here decides by the cache.

mod cache;
mod drill;
mod entry;
#[cfg(test)]
mod fuzz_tests;
mod losses;
mod mark;
mod readers;
mod removal;
mod retention;
mod runs;
mod sources;
mod verification;

pub use cache::{FILE, cached, remember};
pub(crate) use drill::DrillMark;
pub use entry::{Entry, Group, select};
pub(crate) use entry::{is_differential, is_in_future, twin_of};
pub(crate) use losses::{Loss, losses};
pub(crate) use mark::is_there;
pub use mark::leftovers;
pub use readers::{Reading, reader_of, used};
pub(crate) use removal::{REPEATED, abandon, accepted_key, locked_until};
pub use removal::{Removal, remove, remove_rest};
pub use retention::{Candidate, Policy, Reason};
pub(crate) use runs::{RunEnd, RunFiles, RunMember, RunRecord};
pub(crate) use sources::Sources;
pub use verification::Verification;
