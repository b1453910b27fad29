//! One file per verb: each makes the plan, creates source and sink, and runs the engine.

mod backup;
mod backups;
mod clear;
mod collections;
mod copy;
mod demo;
mod diff;
mod facts;
#[cfg(test)]
mod fuzz_tests;
mod health;
mod identity;
mod jobs;
mod key_merge;
mod lookup;
mod obligations;
mod pages;
pub mod pipes;
mod reconcile;
mod restore;
mod session;
mod source;
mod subset;
mod target;
mod tenants;
mod verify;

pub use backup::{
    BackupRequest, BlockedUntil, Labels, backup, backup_into, kept_after, put_beside_archive,
};
pub use backups::{
    Archived, Fate, Freshness, Listing, PrunePlan, PruneRequest, PrunedArchives, Scope, Status,
    Verdict, check_fresh, find_archives, find_exactly, latest_archives, list_archives, plan_prune,
    prune, show_archive,
};
pub use clear::{ClearInactive, ClearMethod, ClearPlan, ClearRequest, clear, plan_clear};
pub(crate) use collections::{CollectionDetails, create_defined, list_details, summarise};
pub use collections::{
    CollectionRow, add_referenced, create_collection, definitions, definitions_in,
    list_collections, show_collection,
};
pub use copy::{
    BlockWrites, CopyAnswer, CopyRequest, cancel_copy, copy, copy_group, copy_questions,
    resume_copy,
};
pub use demo::demo;
pub use diff::{
    Change, Comparison, Counts, DiffRequest, Difference, End, EndTally, MAX_LISTED_PARTS, diff,
    verify_live,
};
pub use health::health;
pub use identity::as_source as state_at_source;
pub use jobs::{
    Pruned, cancel_job, describe_job, find_job, list_jobs, prune_jobs, resume_job, state_of_job,
    status,
};
pub use lookup::hint_for;
pub use restore::{
    Reshape, RestoreRequest, Retry, flat_questions, merge_questions, put_in_order,
    restart_questions, restore, restore_group, retry_rejects, vectorize_questions, without_targets,
};
pub use session::{FIRST_LOOK, Outcome, Session, Unfinished};
pub use source::Inactive;
pub use subset::Subset;
pub use verify::archive::{reseal, salvage, verify};
