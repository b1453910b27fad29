//! Cancels an unfinished copy.

use crate::error::Result;
use crate::journal::JobFolder;
use crate::live::identity::{check_server_address_unchanged, state_with_source_as_target};
use crate::live::obligations;
use crate::receiver;
use crate::session::Session;
use crate::session::server::Server;
use crate::weaviate::Role;

/// Cancels an unfinished copy: deactivates tenants of the source and restores settings of the target. The target is kept,
/// unless `remove_target` is set and the job created it.
pub(in crate::commands) async fn cancel(
    session: &Session,
    source: &Server,
    target: &Server,
    folder: JobFolder,
    remove_target: bool,
) -> Result<()> {
    let state = folder.state()?;
    // Undo the changes in the source first, so that its applications need not wait for the repair of the target.
    if !folder.obligations()?.is_empty() {
        let source = source.new_client(Role::Source)?;
        check_server_address_unchanged(session, &state_with_source_as_target(&state)?, &source)?;
        receiver::check_cancellable_and_create_client(session, target, &folder, remove_target)
            .await?;
        obligations::undo_cancelled_job_changes(session, &folder, &state, &source).await?;
    }
    receiver::cancel_restore_or_copy(session, target, folder, remove_target).await
}
