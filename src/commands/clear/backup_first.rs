//! `--backup-to`: backs the collection up and verifies the archive before anything is deleted.

use std::path::Path;

use crate::commands::backup::safety_backup::SafetyBackup;
use crate::commands::clear::archived_copy::{ArchivedCopy, changed_since_backup_error};
use crate::commands::clear::plan::ClearPlan;
use crate::commands::clear::unfinished_job::{
    replan_within_confirmed_limits, were_tenants_deactivated_since_plan,
};
use crate::commands::clear::{ClearInactive, ClearMethod, ClearOptions};
use crate::commands::driver::Driver;
use crate::commands::request::{BackupOptions, BlockedUntil};
use crate::error::{Error, Kind, Restart, Result};
use crate::journal::State;
use crate::live::obligations;
use crate::live::obligations::blocked_writes::open_still_blocking_backups;
use crate::live::source::Inactive;
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::session::Session;
use crate::session::server::Server;
use crate::session::subset::Subset;

/// Backs up and verifies what the clear will delete, and returns the archive. Fails if objects have changed since the
/// backup and the clear could not spare them. Renews the `plan` if a resumed backup has deactivated tenants.
pub(super) async fn back_up_before_clear(
    driver: &Driver<'_>,
    server: &Server,
    request: &ClearOptions,
    plan: &mut ClearPlan,
    destination: &Path,
) -> Result<ArchivedCopy> {
    let session = driver.session;
    let wanted = backup_options_for_clear(request, destination)?;
    let mut saved =
        SafetyBackup::create_and_verify(driver, server, &plan.client, wanted, "clear").await?;
    if were_tenants_deactivated_since_plan(session, request, plan).await? {
        *plan = replan_within_confirmed_limits(session, request, plan).await?;
    }
    if saved.unarchived > 0 {
        // Tenants that were activated for the backup are inactive again, and cannot be compared.
        let can_spare = !request.delete_schema && plan.to_activate.is_empty();
        if plan.method != ClearMethod::ById || !can_spare {
            return Err(changed_since_backup_error(
                saved.unarchived,
                &saved.path,
                can_spare,
            ));
        }
        saved
            .lower_cutoff_before_unarchived_changes(session, &plan.deletion_id_source(request)?)
            .await?;
    }
    saved.announce_archive_path(session);
    if let Some(command) =
        restore_command_for_undo(&saved.path, saved.archived_tenants_if_partial().as_deref())
    {
        let note = format!("to undo the clear, run `{command}`");
        session.emit_note(&note);
    }
    Ok(ArchivedCopy {
        path: saved.path,
        made: Some(saved.kept),
        last_update: saved.last_update,
        activates: request.inactive == ClearInactive::Activate,
        live: plan.live.clone(),
    })
}

/// Builds the command that restores these tenants of the archive, or all of it; `None` if there is nothing to restore.
/// The command names the archive's path, because `--latest` would choose another archive if this one holds only the
/// deleted part.
fn restore_command_for_undo(archive: &str, tenants: Option<&[&str]>) -> Option<PrintedCommand> {
    if tenants.is_some_and(<[_]>::is_empty) {
        return None;
    }
    let tenants = tenants.into_iter().flatten().map(|it| (*it).to_owned());
    Some(PrintedCommand::of(Verb::Restore, archive).with([
        Flag::Tenants(tenants.collect()),
        Flag::Merge,
        Flag::on_conflict("newer"),
        Flag::Verify,
    ]))
}

/// Allows the writes again that the backup has blocked, after the clear could not start. Returns the `error` that
/// prevented the start.
pub(super) async fn unblock_writes_after_failure(
    session: &Session,
    request: &ClearOptions,
    plan: &ClearPlan,
    error: Error,
) -> Error {
    if !request.block_writes {
        return error;
    }
    let unblock = async || {
        for folder in open_still_blocking_backups(session, &plan.client, &request.collection)? {
            let state = folder.state()?;
            obligations::undo_cancelled_job_changes(session, &folder, &state, &plan.client).await?;
        }
        Ok::<_, Error>(())
    };
    if let Err(why) = unblock().await {
        let name = &request.collection;
        session.warn(&format!(
            "writes to `{name}` could not be allowed again: {why}"
        ));
    }
    error
}

fn backup_options_for_clear(request: &ClearOptions, destination: &Path) -> Result<BackupOptions> {
    let inactive = match request.inactive {
        ClearInactive::Refuse => Inactive::Refuse,
        ClearInactive::Activate => Inactive::Activate,
        ClearInactive::Skip => Inactive::Skip,
        ClearInactive::Delete => {
            return Err(Error::new(
                Kind::Usage,
                "--backup-to cannot be used with --with-inactive: the archive would not hold the inactive tenants",
            )
            .with_hint("pass --activate-tenants to back up inactive tenants, too, or --skip-inactive to keep them"));
        }
    };
    Ok(BackupOptions {
        encrypt_to: request.encrypt_to.clone(),
        is_append_only: request.is_append_only,
        tenants: request.tenants.clone(),
        subset: Subset {
            // Objects that do not exist need not be deleted.
            may_lack_ids: true,
            ..request.subset.clone()
        },
        inactive,
        block_writes: request.block_writes.then_some(BlockedUntil::Cleared),
        ..BackupOptions::new(request.collection.clone(), destination)
    })
}

/// Builds the error for `--backup-to` on a resumed clear that began without it. A backup would now lack the objects
/// that are already deleted.
pub(super) fn late_backup_request_error(request: &ClearOptions, state: &State) -> Error {
    Error::new(
        Kind::Mismatch,
        format!(
            "job {} started to clear `{}` without a backup; a backup now would be incomplete",
            state.job, request.collection
        ),
    )
    .with_restart_hint(
        Restart::pass_to("start over").preceded_by("leave --backup-to out to continue, or "),
    )
}
