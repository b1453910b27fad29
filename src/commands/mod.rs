//! What each command does, and the layers that the commands share.
//!
//! The *verbs* are `backup`, `restore`, `copy`, `clear` and `check`. Each is an operation that makes a plan, creates
//! source and sink, and runs the engine. `request` holds what the user has asked for, `run` carries it out, and `driver`
//! is the life cycle of each job in it. The modules below `request` are shared: they know the recorded jobs, live
//! collections, backup destinations, comparisons and the targets of writes.
//!
//! A module imports only from the modules before it: `recorded`, `session`, `listing`, `live`, `earlier`, `proof`,
//! `inventory`, `compare`, `receiver`, `request`, `access`, `driver`, the verbs, `run`, and `status`.

mod access;
mod backup;
mod check;
mod clear;
mod collections;
mod compare;
mod copy;
mod demo;
mod driver;
mod earlier;
#[cfg(test)]
mod fuzz_tests;
mod inventory;
mod listing;
mod live;
mod proof;
mod receiver;
pub(crate) mod recorded;
pub(crate) mod request;
mod restore;
pub(crate) mod run;
pub(crate) mod session;
mod status;

pub(crate) use access::alone::{SavedAccess, restore_access_only};
pub(crate) use access::losses::command_adding_omitted_access;
pub(crate) use access::{AccessDifferences, can_read_access};
pub use backup::put_beside_archive;
pub(crate) use backup::{
    check_destination_not_vanished, check_destination_of_profile, mark_as_backup_destination,
};
pub(crate) use check::{CheckReport, check_indexes};
pub use collections::{
    CollectionRow, add_referenced, create_collection, definitions, definitions_in,
    list_collections, show_collection,
};
pub(crate) use collections::{
    create_from_schema, names_alias, show_collection_or_alias, summarise_schema,
};
pub use compare::diff::{
    Change, Comparison, DiffRequest, Difference, End, EndTally, diff, verify_live,
};
pub use compare::verify::archive::{reseal, salvage, verify};
pub use demo::demo;
pub(crate) use driver::checkpoint::fetch_checkpoint_logs;
pub(crate) use driver::checkpoint_keys::set_checkpoint_encryption_key;
pub(crate) use driver::log_names::whole_job_log_name;
pub(crate) use driver::partitioned::{
    delete_jobless_logs, list_partitioned_job_logs, sum_up_share_progress,
};
pub(crate) use inventory::{
    ArchiveChoice, ArchiveFate, CheckedScope, ChosenArchives, Freshness, ListedRun, OlderCopy,
    StandIns, WantedState, check_fresh, choose_archives, find_archives_and_stand_ins,
    find_exactly_with_stand_ins, format_to_minute, list_drills, list_runs,
    plan_deleted_collections_prune, quoted, substitute_user_chosen_archives,
};
pub use inventory::{
    Archived, Fate, Listing, PrunePlan, PruneRequest, PrunedArchives, Scope, Verdict,
    list_archives, plan_prune, prune, show_archive,
};
pub(crate) use inventory::{
    accept_losses, as_loss_of_last_archive, find_newest_archives, is_pruned_archive,
    plan_single_archive_removal, read_aliases_and_tenants, read_archive_details,
    read_archive_outline, rekey, resolve_archived_aliases,
};
pub use live::health::health;
pub use live::identity::state_with_source_as_target as state_at_source;
pub(crate) use live::indexes::Miss;
pub use live::lookup::hint_for;
pub(crate) use live::lookup::{absolute_path, sort_by_absolute_path};
pub use live::source::Inactive;
pub(crate) use live::tenants::borrowed::find_all_leftovers;
pub use receiver::Reshape;
pub use recorded::list_jobs;
pub use recorded::named::find_job;
pub use request::{BlockWrites, BlockedUntil, ClearInactive, ClearMethod, Labels};
pub(crate) use restore::RestoreOperation;
pub(crate) use restore::drill::{DrillResult, group_archives_by_references};
pub(crate) use restore::earlier_options::EarlierRestore;
pub(crate) use restore::opening::{CommonRestoreOptions, OpenedArchives};
pub(crate) use restore::triage::{Triage, Triaged};
pub(crate) use restore::{any_job_awaits_other_archive, apply_use_archive_flag};
pub(crate) use run::jobs::cancel::{cancel_and_undo_job, cancel_by_id};
pub(crate) use run::jobs::{
    JobOrRun, describe_progress_by_collection, describe_run, options_to_resend_rejects,
    status_of_run,
};
pub use run::jobs::{describe_job, prune_jobs, state_of_job, status};
pub(crate) use run::missing_archives::{mention_job_without_archive, mention_stopped_drill};
pub(crate) use run::missing_collections::FruitlessBackup;
pub(crate) use run::recorded_request::{Endpoint, RecordedCommand, read_first_command};
pub(crate) use run::released_runs::has_unfinished_unlabelled_backup;
pub(crate) use run::repeated_restore::{
    RepeatedRestore, find_restore_by_selection, hand_over_to_restart,
};
pub use session::pipes;
pub(crate) use session::server::{Server, Servers};
pub use session::subset::Subset;
pub use session::{FIRST_LOOK, Outcome, Session, Unfinished};
pub(crate) use session::{OperationFuture, run_on_blocking_thread};
pub(crate) use status::{
    BackupTrial, Finding, RemedyFlags, StatusRequest, collect_status_findings,
};
