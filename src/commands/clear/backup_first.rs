//! `--backup-to`: backs the collection up and verifies the archive before anything is deleted.

use std::path::Path;

use crate::archive::{Archive, Assurance, Format};
use crate::commands::backup::{Follow, back_up, check_destination};
use crate::commands::clear::archived_copy::{ArchivedCopy, changed_since_backup};
use crate::commands::clear::plan::ClearPlan;
use crate::commands::clear::{ClearInactive, ClearMethod, ClearOptions};
use crate::commands::driver::Driver;
use crate::commands::listing::reconcile;
use crate::commands::live::assurance::check_provable;
use crate::commands::live::obligations;
use crate::commands::live::obligations::blocked_writes::left_for_clear;
use crate::commands::live::source::Inactive;
use crate::commands::request::{BackupOptions, BlockedUntil};
use crate::commands::session::Session;
use crate::commands::session::server::Server;
use crate::commands::session::subset::Subset;
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::journal::State;
use crate::storage;

/// Makes the archive.
pub(super) async fn save(
    driver: &Driver<'_>,
    server: &Server,
    request: &ClearOptions,
    plan: &ClearPlan,
    destination: &Path,
) -> Result<ArchivedCopy> {
    let (session, mut wanted) = (driver.session, backup_request(request, destination)?);
    if session.state.checkpoint().is_some() {
        wanted.format = Format::Jsonl;
    }
    check_provable(session, &plan.client, &request.collection, "--backup-to").await?;
    let storage = wanted.storage(session).map_err(unsaved)?;
    let outcome = back_up(driver, server, &wanted, storage, Follow::Always).await;
    let outcome = outcome.map_err(unsaved)?;
    let (0, Some(archive)) = (outcome.exit_code, &outcome.archive) else {
        let found = outcome
            .notes
            .first()
            .map_or("it is incomplete", String::as_str);
        return Err(unsaved(Error::new(Kind::Difference, found)));
    };
    let path = archive.display().to_string();
    let policy = session.context().policy;
    let opened = Archive::open_by(archive, &policy)?;
    if opened.assurance().is_some_and(|it| it != Assurance::Proven) {
        let error = Error::new(
            Kind::Difference,
            format!("it is not proven that {path} has the objects of all replicas"),
        );
        return Err(unsaved(error.with_hint(
            "stop all writes to the collection, or pass the address of each node with --node-url",
        )));
    }
    let mut last_update = reconcile::last_update(&policy, &opened).await?;
    if outcome.unarchived > 0 {
        // Tenants that were activated for the backup are inactive again, and cannot be compared.
        if plan.method != ClearMethod::ById || request.delete_schema || !plan.to_activate.is_empty()
        {
            return Err(changed_since_backup(outcome.unarchived, &path));
        }
        let live = plan.source(request)?;
        let unarchived = reconcile::unarchived(&policy, &live, &opened).await?;
        // Whatever was updated before the first of them is in the archive as it is.
        let first = unarchived.earliest.unwrap_or(i64::MAX);
        last_update = last_update.min(first - 1);
    }
    session
        .reporter
        .event(&Event::Note(&format!("backed up and verified: {path}")));
    Ok(ArchivedCopy {
        path,
        last_update,
        activates: request.inactive == ClearInactive::Activate,
        live: plan.live.clone(),
    })
}

/// Allows writes again if the backup has blocked them and the clear cannot start because of `error`.
pub(super) async fn unblock(
    session: &Session,
    request: &ClearOptions,
    plan: &ClearPlan,
    error: Error,
) -> Error {
    if !request.block_writes {
        return error;
    }
    let unblock = async || {
        for folder in left_for_clear(session, &plan.client, &request.collection)? {
            let state = folder.state()?;
            obligations::put_back(session, (&folder, &state), &plan.client).await?;
        }
        Ok::<_, Error>(())
    };
    if let Err(why) = unblock().await {
        let name = &request.collection;
        session.warn(&format!("writes to `{name}` are still blocked: {why}"));
    }
    error
}

/// For a dry run: refuses a destination that cannot be written.
pub(super) fn check_permitted(session: &Session, request: &ClearOptions) -> Result<()> {
    let Some(destination) = &request.backup_to else {
        return Ok(());
    };
    let storage = storage::open(destination, &session.context().policy)?;
    check_destination(storage.check_permitted(), "--backup-to").map_err(unsaved)
}

fn backup_request(request: &ClearOptions, destination: &Path) -> Result<BackupOptions> {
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
        // A single document is appended to, which object stores do not support.
        format: if storage::is_remote(destination)
            || request.encrypt_to.is_some()
            || request.is_append_only
        {
            Format::Jsonl
        } else {
            Format::Json
        },
        verify: true,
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

fn unsaved(error: Error) -> Error {
    let is_resumable = matches!(error.kind(), Kind::Interrupted | Kind::Exhausted);
    let error = error
        .within("the backup before the clear failed")
        .with_kept("nothing was deleted");
    if is_resumable {
        return error
            .with_hint("run the same command with --resume to continue the backup and then clear");
    }
    error
}

/// A resumed clear must already have its archive, because the collection is no longer complete.
pub(super) fn started_without_backup(request: &ClearOptions, state: &State) -> Error {
    Error::new(
        Kind::Mismatch,
        format!(
            "job {} started to clear `{}` without a backup; a backup now would be incomplete",
            state.job, request.collection
        ),
    )
    .with_hint("leave --backup-to out to continue, or pass --restart to start over")
}
