//! Resumes and cancels a copy by its id.

use std::sync::Arc;

use crate::commands::copy::plan::alias;
use crate::commands::copy::request::requests;
use crate::commands::copy::{copy_as, copy_questions};
use crate::commands::identity::{as_source, check_address};
use crate::commands::obligations;
use crate::commands::session::cancel::{forget, must_be_asked, remove};
use crate::commands::session::{Outcome, Session};
use crate::commands::target::cancel_targets;
use crate::error::{Error, Kind, Result};
use crate::job::JobId;
use crate::model::CollectionName;
use crate::weaviate::{Client, Connection, Role};

/// Continues an unfinished copy with its recorded settings. A merge that the user has not confirmed is refused.
pub async fn resume_copy(
    session: &Session,
    id: &JobId,
    (source, target): (&Connection, &Connection),
) -> Result<Outcome> {
    let folder = session.state.open_job(id)?;
    let state = folder.state()?;
    // The job is locked again when it is claimed.
    drop(folder);
    if state.is_done {
        return Err(Error::new(
            Kind::Usage,
            format!("job {id} is done; there is nothing to resume"),
        ));
    }
    let requests = requests(session, &state, source, target)?;
    if state.spec.identity.merge && !copy_questions(session, &requests).await?.is_empty() {
        return Err(must_be_asked(&state, "elysiactl col copy --merge"));
    }
    copy_as(session, &requests, state.spec.identity).await
}

/// Cancels an unfinished copy: deactivates tenants of the source and restores settings of the target. The target is kept,
/// unless `remove_target` is set and the job created it.
pub async fn cancel_copy(
    session: &Session,
    id: &JobId,
    (source, target): (&Connection, &Connection),
    remove_target: bool,
) -> Result<()> {
    let folder = session.state.open_job(id)?;
    let state = folder.state()?;
    if state.is_done && folder.obligations()?.is_empty() {
        return Err(Error::new(
            Kind::Usage,
            format!("job {id} is finished; there is nothing to cancel"),
        ));
    }
    if !folder.obligations()?.is_empty() {
        let source = Client::new(source, Role::Source)?;
        let target = Client::new(target, Role::Target)?;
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
        cancel_targets(session, &target, (&folder, &state), (remove_target, kept)).await?;
    }
    forget(Arc::new(folder), &state, |folder| {
        remove(session, folder, &state)
    })
}
