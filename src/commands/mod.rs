//! What each command does.
//!
//! The *verbs* are `backup`, `restore`, `copy`, `clear` and `check`. Each is an operation that makes a plan, creates
//! source and sink, and runs the engine. `request` holds what the user has asked for, `run` carries it out, and `driver`
//! is the life cycle of each job in it.
//!
//! A module imports only from the modules before it: `request`, `access`, `driver`, the verbs, `collections`, `run`,
//! `status` and `demo`.

mod access;
mod backup;
mod check;
mod clear;
mod collections;
mod copy;
mod demo;
mod driver;
#[cfg(test)]
mod fuzz_tests;
pub(crate) mod request;
mod restore;
pub(crate) mod run;
mod status;

pub(crate) use access::alone::{SavedAccess, restore_access_only};
pub(crate) use access::limits::warn_of_left_out_access;
pub(crate) use access::losses::command_adding_omitted_access;
pub(crate) use access::omitted::omitted_access_warning;
pub(crate) use access::{AccessDifferences, ImpliedAccess};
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
pub use demo::demo;
pub(crate) use driver::checkpoint::fetch_checkpoint_logs;
pub(crate) use driver::checkpoint_keys::set_checkpoint_encryption_key;
pub(crate) use driver::log_names::whole_job_log_name;
pub(crate) use driver::partitioned::{
    delete_jobless_logs, list_partitioned_job_logs, sum_up_share_progress,
};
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
pub(crate) use status::{
    BackupTrial, Finding, RemedyFlags, StatusRequest, collect_status_findings,
};
