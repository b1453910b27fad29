//! The rules for all archives at a destination: which archive is restored, which are kept, and how one is deleted
//! safely. This module also owns the small hidden files beside the archives, in whose names `NAME` stands for an
//! archive:
//!
//! | file | content |
//! |---|---|
//! | `.backup_catalog.json` | the entries of all archives; only a cache |
//! | `.NAME.verified.json` | when an archive was verified, and the result |
//! | `.NAME.drilled.json` | when an archive was drilled (restored as a test), and the result |
//! | `.NAME.accepted` | that somebody has accepted the loss of what only this archive holds |
//! | `.NAME.awaited` | which tenants a restore of this archive has left missing |
//! | `.readers/NAME/READER` | that a run reads an archive, which must not be deleted |
//! | `.readers/NAME/prune-…` | that a prune is about to delete an archive, which must not be read |
//! | `.runs/…` | which collections a run was to save, and its archives |
//! | `.NAME.deleted` | that an archive is being deleted |
//!
//! At an append-only destination, a listing still shows such a file after it was removed; it then reads as missing.
//!
//! One function, `choose`, decides which archive is restored for each collection. No decision relies on the cache. This
//! module opens no archives: `commands::inventory` does that, and describes them in a `Holdings`.

mod awaited;
mod cache;
mod choice;
mod drill;
mod entry;
#[cfg(test)]
mod fuzz_tests;
mod holdings;
mod losses;
mod mark;
mod naming;
mod readers;
mod removal;
mod restore_point;
mod retention;
mod runs;
mod sources;
mod tenants;
mod timeline;
mod verification;

pub(crate) use awaited::AwaitedMark;
pub use cache::{FILE, cached, remember};
pub(crate) use choice::{
    Absence, Choice, Chosen, MOST_SECONDS_BACK, Obstacle, choose, choose_each,
};
pub(crate) use drill::DrillMark;
pub(crate) use entry::{
    ALIAS_TAG, HALF_FILLED_TAG, is_differential, is_in_future, split_name, twin_of, without_tenants,
};
pub use entry::{Entry, Group};
pub(crate) use holdings::histories::TenantCounts;
pub(crate) use holdings::{Condition, Holding, Holdings, Links};
pub(crate) use losses::{OpenLoss, is_loss};
pub(crate) use mark::is_there;
pub use mark::leftovers;
pub use naming::select;
pub(crate) use naming::{find, latest};
pub use readers::{Reading, reader_of, used};
pub(crate) use removal::{REPEATED, abandon, accepted_key, locked_until};
pub use removal::{Removal, remove, remove_rest};
pub(crate) use restore_point::PointRole;
pub use retention::{Candidate, Policy, Reason};
pub(crate) use runs::{RunEnd, RunFiles, RunMember, RunRecord, current};
pub(crate) use sources::Sources;
pub(crate) use tenants::{TenantHash, TenantSearch, Tenants};
pub use verification::Verification;
