//! Provisional jobs, which record activated tenants before a restore may start: while `--replace` compares its target,
//! and while `--retry-rejects` identifies its target.
//!
//! Nothing has allowed such a job to write, so it is never continued after a crash. The next attempt deactivates its
//! tenants and starts over.

use std::sync::Arc;

use crate::earlier::{Earlier, Fate};
use crate::error::Result;
use crate::journal::{Flag, NoteName};
use crate::live::identity::IdentityGuard;
use crate::live::obligations;
use crate::session::Session;
use crate::weaviate::Client;

/// The flag in the state of a provisional job.
pub(super) const PROVISIONAL: Flag = Flag::new(NoteName::PROVISIONAL);

/// If the `earlier` job is a provisional one, deactivates the tenants that it has activated, and marks it to be
/// replaced.
pub(super) async fn undo_provisional_job(
    session: &Session,
    client: &Arc<Client>,
    earlier: &mut Earlier,
) -> Result<()> {
    if !PROVISIONAL.is_in(&earlier.state) {
        return Ok(());
    }
    earlier.fate = Fate::Replaced(None);
    let folder = &earlier.folder;
    for name in obligations::collections_with_temporary_changes(&folder.obligations()?)? {
        let guard = IdentityGuard::new(client.clone(), name, folder.clone(), &earlier.state)?;
        obligations::check_identity_and_undo_changes(session, folder, client, &guard).await?;
    }
    Ok(())
}
