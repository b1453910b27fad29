//! Removes a backup job together with its unfinished archive.

use std::path::PathBuf;
use std::sync::Arc;

use crate::catalog::{self, Reading};
use crate::commands::backup::destination::is_destination_gone;
use crate::commands::backup::job_settings::{backup_job_identity, open_job_destination};
use crate::commands::backup::{BASE, lease, only_copy};
use crate::commands::driver::checkpoint::take_over_log;
use crate::commands::request::BackupOptions;
use crate::error::{Kind, Result};
use crate::journal::{JobFolder, State};
use crate::live::identity::{check_server_address_unchanged, is_at_job_address};
use crate::live::obligations;
use crate::model::CollectionName;
use crate::recorded::notes::{ARCHIVE, JOURNAL_LOST};
use crate::recorded::{RecordedJob, unfinished};
use crate::session::cancel::drop_obligations_and_delete_job;
use crate::session::server::Server;
use crate::session::{Session, has_published_archive};
use crate::storage::Staging;
use crate::weaviate::Role;

pub(super) use crate::recorded::notes::DISCARDED;

/// Removes an unfinished backup: its hidden archive, its lease and its folder.
pub(super) fn discard_unfinished_backup(
    session: &Session,
    folder: JobFolder,
    state: &State,
) -> Result<()> {
    let identity = &state.spec.identity;
    let storage = open_job_destination(identity, &session.policy_before_job())?;
    // The state of a job whose own was damaged does not name the archive.
    let name = match ARCHIVE.of(state)? {
        None if DISCARDED.is_in(state) => {
            lease::archive_name_in_lease(&*storage, &identity.source, &state.job)?
        }
        name => name,
    };
    if let Some(name) = name {
        match folder.update_state(|state| DISCARDED.set(state)) {
            Err(error) if error.kind() == Kind::Locked => return Err(error),
            // Any other failure to set the flag is ignored, because a full disk must not prevent the deletion that
            // frees it.
            _ => {}
        }
        Staging::of(&*storage, &name).discard()?;
        if storage.is_append_only() {
            catalog::mark_unfinished_archive_for_deletion(&*storage, &name)?;
        }
    }
    if let Some(base) = BASE.of(state)? {
        Reading::forget(&*storage, &base, &identity.key())?;
    }
    lease::remove_lease_files(&storage, &identity.source, &state.job)?;
    folder.remove()
}

/// Removes an unfinished backup with [`discard_unfinished_backup`], and tells the user what has become of its archive.
pub(super) fn discard_backup_and_notify(
    session: &Session,
    folder: JobFolder,
    state: &State,
) -> Result<()> {
    let is_gone = !RecordedJob::of(state).settings().is_piped()
        && is_destination_gone(state.spec.identity.target.as_ref());
    discard_unfinished_backup(session, folder, state)?;
    let what = if !ARCHIVE.is_in(state) {
        " is removed"
    } else if has_published_archive(state) {
        " is deleted; its finished archive is kept"
    } else if RecordedJob::of(state).settings().is_append_only() {
        " is deleted; `backups prune` deletes its unfinished archive"
    } else if is_gone {
        " is deleted; its unfinished archive is not, because its folder is gone"
    } else {
        " and its unfinished archive are deleted"
    };
    let note = format!("job {}{what}", state.job);
    session.emit_note(&note);
    Ok(())
}

/// The path of the unfinished archive of a job whose collection may be lost, if that archive is its only copy.
pub(super) fn only_copy_of_job(
    session: &Session,
    folder: &JobFolder,
    state: &State,
) -> Result<Option<PathBuf>> {
    let is_needless = has_published_archive(state)
        || DISCARDED.is_in(state)
        || RecordedJob::of(state).settings().is_piped();
    let Some(name) = ARCHIVE.of(state)? else {
        return Ok(None);
    };
    if is_needless {
        return Ok(None);
    }
    let storage = open_job_destination(&state.spec.identity, &session.policy_before_job())?;
    let staging = Staging::of(&*storage, &name);
    // After a kill, the tally in the state is behind that in the journal.
    let is_empty = state.tally.accepted == 0
        && !JOURNAL_LOST.is_in(state)
        && folder
            .open_store()
            .is_ok_and(|it| it.job.tally.accepted == 0);
    let is_only_copy = !is_empty
        && staging.is_unfinished()?
        && only_copy::is_only_copy(&storage, &staging.key(), &[])?;
    Ok(is_only_copy.then(|| storage.path(&staging.key())))
}

/// Like [`discard_backup_and_notify`], for a job whose collection may be lost. Its archive stays if it is the only copy.
pub(super) fn discard_backup_of_lost_collection(
    session: &Session,
    folder: JobFolder,
    state: &State,
) -> Result<()> {
    let Some(path) = only_copy_of_job(session, &folder, state)? else {
        return discard_backup_and_notify(session, folder, state);
    };
    only_copy::announce_kept(session, state.collection(), &path);
    let mut without_archive = state.clone();
    ARCHIVE.remove(&mut without_archive);
    discard_backup_and_notify(session, folder, &without_archive)
}

/// Cancels an unfinished backup: deactivates tenants and deletes the unfinished archive.
pub(in crate::commands) async fn cancel_unfinished_backup(
    session: &Session,
    server: &Server,
    folder: JobFolder,
) -> Result<()> {
    let state = &folder.state()?;
    if !folder.obligations()?.is_empty() {
        let client = server.new_client(Role::Target)?;
        check_server_address_unchanged(session, state, &client)?;
        obligations::undo_cancelled_job_changes(session, &folder, state, &client).await?;
    }
    drop_obligations_and_delete_job(Arc::new(folder), state, |folder| {
        discard_backup_and_notify(session, folder, state)
    })
}

/// Removes the unfinished backup of a collection that the server says is deleted. The job's obligations are dropped,
/// because a deleted collection has nothing left to undo.
pub(in crate::commands) async fn discard_backup_of_deleted_collection(
    session: &Session,
    server: &Server,
    request: &BackupOptions,
) -> Result<()> {
    if session.is_dry_run {
        return Ok(());
    }
    let client = server.new_client(Role::Source)?;
    let identity = backup_job_identity(request)?;
    let _hold = match session.state.checkpoint() {
        Some(it) => take_over_log(session, it, &it.log_name(&identity.key())).await?,
        None => None,
    };
    let job = session.lock_unfinished_job(&identity)?;
    let Some((folder, state)) = job.filter(|(_, state)| is_at_job_address(state, &client)) else {
        return Ok(());
    };
    folder
        .obligations()?
        .iter()
        .try_for_each(|owed| folder.discharge(owed))?;
    discard_backup_of_lost_collection(session, folder, &state)
}

/// Cancels the killed jobs that were backing up this collection to a pipe. Such jobs cannot be resumed, and may still
/// block writes.
pub(super) async fn cancel_killed_piped_backups(
    session: &Session,
    server: &Server,
    name: &CollectionName,
) -> Result<()> {
    let client = server.new_client(Role::Source)?;
    for state in unfinished::stopped_piped_backups(&session.state, name.as_str(), client.address())?
    {
        let cancelled = async {
            cancel_unfinished_backup(session, server, session.state.open_job(&state.job)?).await
        };
        if let Err(error) = cancelled.await {
            session.warn(&format!("job {} is kept: {error}", state.job));
        }
    }
    Ok(())
}
