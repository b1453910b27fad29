//! Ends an unfinished clear that is cancelled or started over.

use std::sync::Arc;

use crate::commands::clear::recreate::{Recreation, UndoOutcome};
use crate::error::{Kind, Result};
use crate::journal::{JobFolder, State};
use crate::live::identity::check_server_address_unchanged;
use crate::live::indexes::{has_nudges_to_undo, undo_nudges};
use crate::live::obligations;
use crate::model::CollectionName;
use crate::printed::{PrintedCommand, Verb};
use crate::session::Session;
use crate::session::cancel::{delete_job_and_notify, drop_obligations_and_delete_job};
use crate::session::server::Server;
use crate::weaviate::{Client, Role};

/// Undoes what an unfinished clear has left on the server: deletes its scratch collection, and re-creates a collection
/// that it has deleted, because only the job has that schema.
pub(super) async fn delete_scratch_and_recreate_collection(
    session: &Session,
    folder: &Arc<JobFolder>,
    state: &State,
    client: &Arc<Client>,
) -> Result<UndoOutcome> {
    let name = CollectionName::parse(&state.spec.identity.source)?;
    let recreation = Recreation {
        client: client.clone(),
        name: name.clone(),
        folder: folder.clone(),
        planned: None,
        is_vouched_for: session.is_moved,
    };
    let undone = recreation
        .fulfil_all_obligations(&session.first_contact_retry_policy())
        .await?;
    if undone == UndoOutcome::Deletion {
        session.emit_note(&format!(
            "the deleted collection `{name}` is re-created without objects"
        ));
    }
    Ok(undone)
}

/// Marks a job as finished instead of deleting it, because its folder has the only copy of a deleted collection's
/// schema. The folder then stays until `jobs prune`.
pub(super) fn close_job_keeping_schema(session: &Session, folder: &JobFolder) -> Result<()> {
    folder.close_after_failure(Kind::TargetRefused)?;
    session.emit_note(&format!(
        "job {} is closed; the schema of the deleted collection stays in `{}` until `{}`",
        folder.id(),
        folder.path().join("definition.json").display(),
        PrintedCommand::new(Verb::PruneJobs)
    ));
    Ok(())
}

/// Cancels an unfinished clear. A collection that it has deleted is re-created first.
pub(in crate::commands) async fn cancel_unfinished_clear(
    session: &Session,
    server: &Server,
    folder: JobFolder,
) -> Result<()> {
    let state = &folder.state()?;
    let folder = Arc::new(folder);
    if !folder.obligations()?.is_empty() || has_nudges_to_undo(&folder)? {
        let client = server.new_client(Role::Target)?;
        check_server_address_unchanged(session, state, &client)?;
        Box::pin(undo_nudges(session, &client, &folder)).await?;
        let undone =
            delete_scratch_and_recreate_collection(session, &folder, state, &client).await?;
        obligations::undo_cancelled_job_changes(session, &folder, state, &client).await?;
        if undone == UndoOutcome::Replaced {
            close_job_keeping_schema(session, &folder)?;
        }
    }
    let state = &folder.state()?;
    drop_obligations_and_delete_job(folder, state, |folder| {
        delete_job_and_notify(session, folder, state)
    })
}
