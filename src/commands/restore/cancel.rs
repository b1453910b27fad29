//! Cancels an unfinished restore.

use std::path::PathBuf;
use std::sync::Arc;

use crate::commands::inventory::reading;
use crate::commands::live::identity::check_address;
use crate::commands::live::indexes;
use crate::commands::live::tenants::record::TenantRecord;
use crate::commands::receiver::{cancel_targets, tidy};
use crate::commands::session::Session;
use crate::commands::session::cancel::{forget, remove};
use crate::commands::session::server::Server;
use crate::error::Result;
use crate::journal::JobFolder;
use crate::model::CollectionName;
use crate::weaviate::Role;

/// The collections are kept, unless `remove_target` is set and the job created them. `archives` are those of the job.
pub(in crate::commands) async fn cancel(
    session: &Session,
    server: &Server,
    folder: JobFolder,
    archives: &[PathBuf],
    remove_target: bool,
) -> Result<()> {
    let (state, folder) = (&folder.state()?, Arc::new(folder));
    if !remove_target {
        tidy(session, server, &folder).await?;
    }
    let mut missing = Vec::new();
    if indexes::has_nudges(&folder)?
        || !folder.obligations()?.is_empty()
        || !TenantRecord::all(&folder)?.is_empty()
    {
        let client = server.client(Role::Target)?;
        check_address(session, state, &client)?;
        let kept = |name: &CollectionName| {
            format!(
                "the partly restored collection `{name}` is kept; to add the objects that it lacks, restore the same archive into it with --merge --on-conflict skip"
            )
        };
        indexes::put_back(session, &client, &folder).await?;
        missing = cancel_targets(session, &client, (&folder, state), (remove_target, kept)).await?;
    }
    if !remove_target {
        indexes::warn_of_holes(session, &folder, &missing)?;
        let settings = &state.spec.identity.settings;
        if settings.iter().any(|(name, _)| name == "replace") {
            session.warn("what the job has replaced stays, so the collection may differ from the archive and from its earlier state; to make it equal to the archive, repeat the restore");
        }
    }
    forget(folder, state, |folder| remove(session, folder, state))?;
    if let Err(error) = reading::forget(&state.spec.identity, archives.iter().map(PathBuf::as_path))
    {
        session.warn(&format!(
            "`backups prune` will keep the archives of this job for another week: {error}"
        ));
    }
    Ok(())
}
