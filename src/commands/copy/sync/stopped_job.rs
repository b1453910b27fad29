//! Keeps the job of a stopped sync from blocking others. A copy in the other direction has the same names,
//! so it would meet that job.

use crate::commands::copy::cancel::cancel;
use crate::commands::copy::collection_plan::Ends;
use crate::commands::copy::job_settings::CHANGES_STANDBYS;
use crate::error::{Error, Kind, Result};
use crate::job::Identity;
use crate::journal::JobFolder;
use crate::live::identity::state_with_source_as_target;
use crate::receiver::CreatedCollection;
use crate::recorded::notes::{REPLACES_A_JOB, RESUME_COUNT};
use crate::recorded::{RecordedJob, unfinished};
use crate::session::Session;
use crate::session::server::Server;

/// Marks a sync's job as finished if it was refused before its first write. Any other job stays unfinished, because it
/// may have left something for the next sync to check.
pub(in crate::commands::copy) fn close_early_refused_job(
    folder: &JobFolder,
    error: &Error,
) -> Result<()> {
    let state = folder.state()?;
    let is_refused = matches!(
        error.kind(),
        Kind::Mismatch | Kind::Declined | Kind::Incompatible
    );
    let has_written = CHANGES_STANDBYS.is_in(&state)
        || REPLACES_A_JOB.is_in(&state)
        || RESUME_COUNT.is_in(&state);
    if !is_refused || has_written || !folder.obligations()?.is_empty() {
        return Ok(());
    }
    folder.close_after_failure(error.kind())
}

/// Cancels the unfinished sync that writes from the target of this copy to its source, unless it creates a standby.
pub(in crate::commands::copy) async fn cancel_reverse_sync(
    session: &Session,
    identity: &Identity,
    [source, target]: [&Server; 2],
    ends: &Ends,
) -> Result<()> {
    let from = ends.source.address();
    let to = ends.target.address();
    if session.is_dry_run || from == to {
        return Ok(());
    }
    for state in unfinished::syncs_to(&session.state, identity, from)? {
        if RecordedJob::of(&state_with_source_as_target(&state)?).is_at(to) {
            let folder = session.state.open_job(&state.job)?;
            if CreatedCollection::all_of_job(&folder, &state)?.is_empty() {
                session.warn(&format!(
                    "job {}, an unfinished sync in the other direction, is cancelled",
                    state.job
                ));
                cancel(session, target, source, folder, false).await?;
            }
        }
    }
    Ok(())
}
