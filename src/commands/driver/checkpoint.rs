//! What a job with `--checkpoint` does besides its work, so that a process on another machine can safely resume it.
//!
//! The job fetches its earlier attempts from the checkpoint, takes over from the process that had it before, and writes
//! to a server only while it still owns the job. `checkpoint_keys` decides how it is encrypted. How the logs are
//! stored and leased is left to `journal::checkpoint`.

use std::sync::Arc;

use super::Driver;
use super::checkpoint_keys::hide_job_of_encrypted_archives;
use crate::commands::request::Work;
use crate::compare::verify::stage;
use crate::error::{Error, Kind, Result};
use crate::journal::checkpoint::{LogOwnership, is_single_log_error};
use crate::journal::{Checkpoint, Holder};
use crate::live::lookup;
use crate::printed;
use crate::recorded::{RecordedJob, unfinished};
use crate::session::Session;
use crate::session::server::Server;
use crate::session::shares::{PLANNED, SHARES};

/// Gives the checkpoint the protection that the request asks for its archives. The checkpoint becomes append-only if it
/// lies at an append-only destination, and shows nothing that encrypted archives hide.
pub(in crate::commands) fn protect_checkpoint_like_archives(driver: &Driver<'_>) -> Result<()> {
    let Some(checkpoint) = driver.session.state.checkpoint() else {
        return Ok(());
    };
    let append_only = match &driver.request.work {
        Work::Backup(all) => all
            .iter()
            .find(|it| it.is_append_only)
            .map(|it| &it.destination),
        Work::Clear(all) => all
            .iter()
            .find(|it| it.is_append_only)
            .and_then(|it| it.backup_to.as_ref()),
        _ => None,
    };
    if let Some(destination) = append_only {
        checkpoint.set_append_only_if_within(lookup::absolute_path(destination)?.as_ref());
    }
    hide_job_of_encrypted_archives(driver, checkpoint)
}

/// Downloads the jobs of the named checkpoint logs into the scratch state directory. Returns the errors of the logs
/// that cannot be read, instead of failing: a damaged log must not stop the others, and the command of its own job
/// meets the error again.
pub(crate) fn fetch_checkpoint_logs(
    checkpoint: &Checkpoint,
    logs: &[String],
) -> Result<Vec<Error>> {
    let mut unreadable = Vec::new();
    for log in logs {
        match checkpoint.fetch_log(log) {
            Err(error) if is_single_log_error(&error) => unreadable.push(error),
            fetched => fetched?,
        }
    }
    Ok(unreadable)
}

/// Returns `server` with a check before each write that this process still holds its leases at the checkpoint. Also
/// gives the checkpoint this process's retry policy, its write timeout and a way to stop it. Without a checkpoint, the
/// server is returned unchanged.
pub(crate) fn with_lease_check(session: &Session, server: &Server) -> Result<Server> {
    let Some(checkpoint) = session.state.checkpoint().cloned() else {
        return Ok(server.clone());
    };
    // A job that is being cancelled has no request, so its identity must tell whether its destination is append-only.
    for destination in unfinished::append_only_destinations(&session.state)? {
        checkpoint.set_append_only_if_within(destination.as_ref());
    }
    let stop = session.stop.clone();
    let timeout = server.connection.write_timeout;
    let policy = session.context().policy.apart();
    checkpoint.set_retries_and_takeover_callback(&policy, timeout, Arc::new(move || stop.ask()))?;
    let gate = move || match checkpoint.check_leases(false) {
        Err(error) if error.kind() == Kind::Exhausted => Err(Error::transient(error.message())),
        checked => checked,
    };
    Ok(server.with_write_gate(Arc::new(gate)))
}

/// Takes ownership of a checkpoint log from whichever process holds it, and waits until that process can no longer
/// write to a server. Returns `None` if this process already holds the log.
pub(crate) async fn take_over_log(
    session: &Session,
    checkpoint: &Checkpoint,
    log: &str,
) -> Result<Option<LogOwnership>> {
    if checkpoint.holds_log(log) {
        return Ok(None);
    }
    if let Some(holder) = checkpoint.active_holder(log) {
        session.warn(&format!("taking the job over from {holder}"));
    }
    let hold = checkpoint.take_over_log(log)?;
    wait_for_previous_owner(session, &hold).await?;
    Ok(Some(hold))
}

/// After a takeover, waits until the previous owner of the jobs can no longer write to a server, because a server has
/// no conditional write that would stop that process. There is no wait if the previous owner had nothing to write. An
/// unfinished restore that may have written objects is also marked to be verified.
pub(crate) async fn wait_for_previous_owner(session: &Session, hold: &LogOwnership) -> Result<()> {
    let Some(time) = hold.previous_owner_grace_period() else {
        return Ok(());
    };
    let mut may_write = false;
    for id in hold.job_and_run_ids() {
        let Some(state) = session.state.job(&id).and_then(|it| it.state.ok()) else {
            continue;
        };
        let kind = RecordedJob::of(&state).kind();
        may_write |=
            !state.is_done && !kind.only_reads() || !session.state.obligations_of(&id)?.is_empty();
        // A process that was frozen between its lease check and its write may still write at any time, so the restore
        // is verified.
        let has_lanes = PLANNED.is_in(&state) || !SHARES.is_in(&state);
        if kind.is_stored_as_restore() && !state.is_done && has_lanes {
            let folder = session.state.open_job(&id)?;
            folder.update_state(|state| stage::WANTED.set(state))?;
        }
    }
    if may_write {
        session.emit_note(&format!(
            "waiting {} for the last requests of the process that had the job before",
            humantime::format_duration(time)
        ));
        session.sleep_unless_stopped(time).await?;
    }
    hold.mark_previous_owner_stopped();
    Ok(())
}

/// The error for a job that another process, on this or another machine, is working on. `what` names the job.
pub(crate) fn job_in_use_error(what: &str, holder: &Holder) -> Error {
    Error::new(Kind::Locked, format!("{what} is in use by {holder}")).with_hint(
        printed::hint_for_running_job("pass --resume to take it over"),
    )
}

/// Replaces `error` by its real cause, if another process has taken the job over or the checkpoint's store is lost.
/// Both show up as other errors, such as an interruption. Any other error is returned unchanged.
pub(crate) fn prefer_lost_ownership_error(session: &Session, error: Error) -> Error {
    // A process that was suspended may fail on its successor's changes before it notices the takeover, so the store is
    // asked.
    let is_stop = matches!(error.kind(), Kind::Interrupted | Kind::Exhausted);
    if !is_stop && let Some(checkpoint) = session.state.checkpoint() {
        let _ = checkpoint.check_leases(true);
    }
    match lost_ownership_error(session) {
        Some(cause) if cause.hint().is_none() => cause.with_hint_of(&error),
        cause => cause.unwrap_or(error),
    }
}

/// The error which says that another process has taken this process's job over, or that its checkpoint is lost. `None`
/// if neither is known to have happened.
pub(crate) fn lost_ownership_error(session: &Session) -> Option<Error> {
    session.state.checkpoint()?.check_no_takeover_known().err()
}
