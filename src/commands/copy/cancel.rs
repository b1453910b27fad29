//! Cancels an unfinished copy.

use std::sync::Arc;

use crate::commands::copy::plan::alias;
use crate::commands::live::identity::{as_source, check_address};
use crate::commands::live::indexes;
use crate::commands::live::obligations;
use crate::commands::live::obligations::blocked_writes::is_block;
use crate::commands::live::tenants::undo;
use crate::commands::receiver::{cancel_targets, tidy};
use crate::commands::session::Session;
use crate::commands::session::cancel::{forget, remove};
use crate::commands::session::server::Server;
use crate::error::Result;
use crate::journal::JobFolder;
use crate::model::CollectionName;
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
    let (state, folder) = (folder.state()?, Arc::new(folder));
    if !remove_target {
        // The applications must not wait for the repair of the target.
        if folder.obligations()?.iter().any(is_block) {
            let source = source.client(Role::Source)?;
            check_address(session, &as_source(&state)?, &source)?;
            obligations::release_blocks(session, &folder, &source).await?;
        }
        tidy(session, target, &folder).await?;
    }
    let mut missing = Vec::new();
    if indexes::has_nudges(&folder)?
        || !folder.obligations()?.is_empty()
        || undo::is_due(&folder, &state)?
    {
        let (source, target) = (source.client(Role::Source)?, target.client(Role::Target)?);
        check_address(session, &as_source(&state)?, &source)?;
        check_address(session, &state, &target)?;
        if remove_target {
            alias::check_not_switched(session, &target, &state).await?;
        }
        obligations::put_back(session, (&folder, &state), &source).await?;
        // A job can be cancelled although its target cannot be reached.
        let switched = alias::find_switched(session, &target, &state).await;
        let kept = |name: &CollectionName| match &switched {
            Ok(None) => format!("the partly copied collection `{name}` is kept"),
            Ok(Some((alias, _))) => {
                format!("`{name}` is kept and in use: alias `{alias}` was switched")
            }
            Err(error) => format!("`{name}` is kept and may be in use: {error}"),
        };
        indexes::put_back(session, &target, &folder).await?;
        missing =
            cancel_targets(session, &target, (&folder, &state), (remove_target, kept)).await?;
    }
    if !remove_target {
        indexes::warn_of_holes(session, &folder, &missing)?;
    }
    forget(folder, &state, |folder| remove(session, folder, &state))
}
