//! `backups ls|show|check|prune`, and the archives that a user names by id.
//!
//! Every decision lists the destination and opens the header and the table of contents of each archive, or reads the
//! summary file of a large one. Only `ls` uses the catalogue file instead.

mod archived;
mod archives_of_run;
mod choice;
mod chooser;
mod cold_storage;
pub(crate) mod description;
mod details;
pub(crate) mod encryption;
mod expected;
mod freshness;
pub(crate) mod listing;
mod loss;
mod named_archives;
pub(crate) mod new_archives;
mod new_cluster;
mod newer_archives;
mod older_archives;
mod overview;
pub(crate) mod points;
mod protected;
mod prune;
pub(crate) mod read_marks;
pub(crate) mod record;
mod rekey;
pub(crate) mod related;
mod replacement;
mod restore_remarks;
mod retirement;
pub(crate) mod runs;
mod source_history;
mod stand_ins;
mod state_before_loss;
mod stock;
mod tenants;
mod unlisted;
mod whole_server_choice;

use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;

use crate::catalog::{Entry, RunRecord};
use crate::error::{Error, Kind, Result};
pub(crate) use crate::printed::quoted;
use crate::printed::{self, Flag, PrintedCommand, Verb};
use crate::retry::Policy;
use crate::storage::{self, Storage};

pub(crate) use archived::describe_backup_filters;
pub use archived::{Archived, Status};
pub(crate) use choice::choose_archives;
pub(crate) use chooser::{ArchiveChoice, ChosenArchives, WantedState};
pub(crate) use details::{
    is_pruned_archive, read_aliases_and_tenants, read_archive_details, read_archive_outline,
};
pub(crate) use expected::{as_loss_of_last_archive, retire_command};
pub(crate) use freshness::is_within_max_age;
pub(crate) use freshness::{CheckedScope, Freshness, check_fresh};
pub(crate) use listing::list_drills;
pub use listing::{Listing, list_archives};
pub(crate) use loss::{Shrinkage, accept_losses, warn_of_earlier_unaccepted_losses};
pub use named_archives::show_archive;
pub(crate) use named_archives::{
    find_archives_and_stand_ins, find_exactly_with_stand_ins, find_newest_archives,
    resolve_archived_aliases,
};
pub(crate) use new_cluster::warn_if_first_of_address;
pub(crate) use older_archives::{OlderArchive, next_older_archive, warn_if_shrunk};
pub(crate) use overview::Overview;
pub use prune::{Fate, PrunePlan, PruneRequest, PrunedArchives, Verdict, plan_prune, prune};
pub(crate) use prune::{plan_deleted_collections_prune, plan_single_archive_removal};
pub(crate) use rekey::rekey;
pub(crate) use replacement::substitute_user_chosen_archives;
pub(crate) use retirement::Retirement;
pub(crate) use runs::{ArchiveFate, ListedRun, list_runs};
pub(crate) use stand_ins::{OlderCopy, SharedName, StandIns};
pub(crate) use stock::DestinationContents;
pub(crate) use tenants::{
    encode_omitted_tenants_note, encode_restore_point_notes, has_readable_tenant_names,
    left_out_tenant_names, restore_point_summary, unread_tenant_names,
};
pub(crate) use unlisted::salvage_advice;

/// Selects archives at a destination by their collections and their cluster.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    /// Names or patterns of collections; empty means all.
    pub collections: Vec<String>,
    /// The label or the address of the cluster whose archives are selected; `None` selects all clusters.
    pub cluster: Option<String>,
}

/// Opens the storage of a destination. Fails if a local folder does not exist, because a misspelled path would
/// otherwise look like a destination without archives.
pub(crate) fn open_existing_destination(from: &Path, policy: &Policy) -> Result<Arc<dyn Storage>> {
    let storage = storage::open(from, policy)?;
    if !storage::is_remote(from) && !storage.is_folder("")? {
        let path = storage.path("");
        return Err(Error::new(
            Kind::NotFound,
            format!("there is no folder `{}`", path.display()),
        )
        .with_hint("pass the folder of the archives with --from"));
    }
    Ok(storage)
}

/// Returns the `backups prune --accept-loss` command with which the user allows these archives to be deleted.
pub(crate) fn accept_loss_command<'a>(
    storage: &dyn Storage,
    entries: impl IntoIterator<Item = &'a Entry>,
) -> PrintedCommand {
    let files = entries.into_iter().map(|it| it.file.clone());
    PrintedCommand::new(Verb::Prune)
        .with([Flag::From(printed::absolute(&storage.path("")))])
        .with(files.map(Flag::AcceptLoss))
}

/// A run as messages name it, such as "run 7f3c9a01 of 2026-02-01 02:30 UTC".
pub(crate) fn describe_run_briefly(run: &RunRecord) -> String {
    format!("run {} of {}", run.id, format_to_minute(run.started))
}

/// Formats a time in UTC without seconds, such as "2026-02-01 10:30 UTC".
pub(crate) fn format_to_minute(time: Timestamp) -> String {
    time.strftime("%Y-%m-%d %H:%M UTC").to_string()
}

fn parent_folder(archive: &Path) -> &Path {
    archive.parent().unwrap_or(Path::new(""))
}
