//! The rules for all archives at a destination: which archive is restored, which are kept, and how one is deleted
//! safely. This module also owns the small hidden files beside the archives, in whose names `NAME` stands for an
//! archive:
//!
//! | file | content |
//! |---|---|
//! | `.backup_catalog.json` | the entries of all archives; only a cache |
//! | `.NAME.report.json`, `.NAME.report.html`, `.NAME.rejects.jsonl` | the reports and rejected objects of a backup |
//! | `.NAME.verified.json` | when an archive was verified, and the result |
//! | `.NAME.drilled.json` | when an archive was drilled (restored as a test), and the result |
//! | `.NAME.accepted` | that somebody has accepted the loss of what only this archive holds |
//! | `.NAME.released` | that an archive does not take the place of a later one whose loss is accepted |
//! | `.NAME.spared` | that an archive stays only as a last copy, and so shows no loss of objects |
//! | `.NAME.repeated` | that the run of an archive, or a failed backup just before it, had saved the same collection |
//! | `.NAME.awaited` | which tenants a restore of this archive has left missing |
//! | `.NAME.summary.json` | what a listing needs of an archive with many tenants; only a cache |
//! | `.COLLECTION_ID.restored` | which tenants a restore has changed |
//! | `.COLLECTION_CLUSTER.dropped` | that a backup which was to activate tenants was replaced |
//! | `.readers/NAME/READER` | that a run reads an archive, which must not be deleted |
//! | `.readers/NAME/prune-…` | that a prune is about to delete an archive, which must not be read |
//! | `.runs/…` | which collections a run was to save, and its archives |
//! | `.NAME.deleted` | that an archive is being deleted |
//!
//! Each file about one archive or collection is declared once, as `hidden_file.rs` describes. At an append-only
//! destination, a listing still shows a hidden file after it was removed; it then reads as missing.
//!
//! One function, `choose_archives_to_restore`, decides which archive is restored for each collection. No decision
//! relies on the cache. This module opens no archives: `inventory` does that, and describes them in a
//! `Holdings`.

mod access_summary;
mod awaited;
mod cache;
mod catalog_archive;
mod choice;
mod deletion_mark;
mod drill;
mod dropped_backup;
mod entry;
#[cfg(test)]
mod fuzz_tests;
mod hidden_file;
mod history_key;
mod holdings;
mod last_copies;
mod loss_onset;
mod losses;
mod naming;
mod point;
mod readers;
mod removal;
mod restore_mark;
mod restore_point;
mod retention;
pub(crate) mod retries;
mod runs;
mod saved_access;
mod sources;
mod tenant_hash;
mod tenants;
mod timeline;
mod verification;

pub(crate) use access_summary::AccessSummary;
pub(crate) use awaited::{AWAITED, AwaitedTenantsMark};
pub use cache::{cached, remember};
pub(crate) use choice::{
    Absence, Choice, CollectionChoice, Expected, Gap, LossCause, Lost, MAX_FALLBACK_SECONDS,
    Obstacle, Traces, choose_archives_for_each_server, choose_archives_to_restore,
    order_in_archive_name,
};
pub use deletion_mark::leftovers;
pub(crate) use deletion_mark::{archive_exists, deletion_mark_name};
pub(crate) use drill::DrillMark;
pub(crate) use dropped_backup::DroppedBackup;
pub(crate) use entry::{
    ALIAS_TAG, HALF_FILLED_TAG, describe_left_out_tenants, is_differential_archive_name,
    is_far_in_future, split_collection_from_archive_name, swap_full_and_diff,
};
pub use entry::{Entry, Group};
pub(crate) use hidden_file::{
    ACCEPTED, ENCRYPTED_ENDING, HiddenFile, LEASE, REJECTS, REPEATED, REPORT, SUMMARY,
    hidden_file_name, hidden_prefix,
};
pub(crate) use hidden_file::{RELEASED, SPARED};
pub(crate) use history_key::{HistoryKey, counts_for_cluster, noun_for_clusters};
pub(crate) use holdings::{AliasesAndReferences, CatalogArchive, Condition, Holdings};
pub(crate) use loss_onset::TenantsByArchive;
pub(crate) use losses::OpenLoss;
pub(crate) use naming::{find_archive_named_by_user, find_latest_archive};
pub(crate) use point::is_half_or_more_lost;
pub(crate) use point::{
    ArchiveRef, BackupContext, Halving, LastCopy, Outdated, PointRecord, PointSize, PointSummary,
    ReadTenant, RecordedTenant, SchemaShape,
};
pub use readers::{Reading, reader_of, used};
pub use removal::{Removal, remove, remove_rest};
pub(crate) use removal::{archive_object_lock_expiry, mark_unfinished_archive_for_deletion};
pub(crate) use restore_mark::{RestoreMark, TenantsFromArchive, was_backup_made_at};
pub(crate) use restore_point::RestorePointRole;
pub use retention::{Candidate, Policy, Reason};
pub(crate) use runs::{RunEnd, RunFiles, RunMember, RunRecord, runs_not_superseded};
pub(crate) use saved_access::{archives_of_vanished_access, last_run_with_access};
pub(crate) use sources::ArchivesBySource;
pub(crate) use tenant_hash::TenantHash;
pub(crate) use tenants::{TenantSearch, TenantsOfArchive};
pub(crate) use verification::VERIFIED;
pub use verification::Verification;
