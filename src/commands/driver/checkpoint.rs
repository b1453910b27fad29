//! What a job with `--checkpoint` does besides its work: it finds its earlier runs, takes over from another process, and
//! writes to a server only while it owns the job.

use std::sync::Arc;

use crate::commands::compare::verify::stage;
use crate::commands::session::Session;
use crate::commands::session::server::Server;
use crate::commands::session::shares::{PLANNED, SHARES};
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::job::JobKind;
use crate::journal::checkpoint::{Hold, is_of_one_log};
use crate::journal::{Checkpoint, Holder};

/// Brings the jobs of these logs into the scratch state directory. Returns why some of them cannot be read: a damaged one
/// must not stop the others, and its own command meets the error again.
pub(crate) fn fetch(checkpoint: &Checkpoint, logs: &[String]) -> Result<Vec<Error>> {
    let mut unreadable = Vec::new();
    for log in logs {
        match checkpoint.fetch(log) {
            Err(error) if is_of_one_log(&error) => unreadable.push(error),
            fetched => fetched?,
        }
    }
    Ok(unreadable)
}

/// The server with a check of the lease before each write. Tells the checkpoint how this process works.
pub(crate) fn guarded(session: &Session, server: &Server) -> Result<Server> {
    let Some(checkpoint) = session.state.checkpoint().cloned() else {
        return Ok(server.clone());
    };
    let (stop, timeout) = (session.stop.clone(), server.connection.write_timeout);
    let policy = session.context().policy.apart();
    checkpoint.serve(&policy, timeout, Arc::new(move || stop.ask()))?;
    let gate = move || match checkpoint.check_leases(false) {
        Err(error) if error.kind() == Kind::Exhausted => Err(Error::transient(error.message())),
        checked => checked,
    };
    Ok(server.with_gate(Arc::new(gate)))
}

/// Takes a log from whoever holds it. `None` if this process holds it already.
pub(crate) async fn take_over(
    session: &Session,
    checkpoint: &Checkpoint,
    log: &str,
) -> Result<Option<Hold>> {
    if checkpoint.holds(log) {
        return Ok(None);
    }
    if let Some(holder) = checkpoint.active_holder(log) {
        session.warn(&format!("taking the job over from {holder}"));
    }
    let hold = checkpoint.hold(log)?;
    outwait(session, &hold).await?;
    Ok(Some(hold))
}

/// Waits until a process that was taken over cannot write to a server any more, if it may have wanted to. A server has no
/// conditional write that would stop it.
pub(crate) async fn outwait(session: &Session, hold: &Hold) -> Result<()> {
    let Some(time) = hold.contest() else {
        return Ok(());
    };
    let mut may_write = false;
    for id in hold.ids() {
        let Some(state) = session.state.job(&id).and_then(|it| it.state.ok()) else {
            continue;
        };
        let kind = state.spec.identity.kind;
        may_write |= !state.is_done && kind != JobKind::Backup
            || !session.state.obligations_of(&id)?.is_empty();
        // A process that was frozen between its check and its write may still do it, at any time.
        let has_lanes = PLANNED.is_in(&state) || !SHARES.is_in(&state);
        if kind == JobKind::Restore && !state.is_done && has_lanes {
            let folder = session.state.open_job(&id)?;
            folder.update_state(|state| stage::WANTED.set(state))?;
        }
    }
    if may_write {
        let note = format!(
            "waiting {} for the last requests of the process that had the job before",
            humantime::format_duration(time)
        );
        session.reporter.event(&Event::Note(&note));
        let wait = async {
            tokio::time::sleep(time).await;
            Ok(())
        };
        session.stop.cuts_short(wait).await?;
    }
    hold.end_contest();
    Ok(())
}

/// The error for work that a process on any machine is doing.
pub(crate) fn in_use(what: &str, holder: &Holder) -> Error {
    Error::new(Kind::Locked, format!("{what} is in use by {holder}"))
        .with_hint("wait until that run ends, or pass --resume to take it over")
}

/// Replaces an error that follows from a takeover or from the loss of the store, such as the interruption that both cause.
pub(crate) fn explain(session: &Session, error: Error) -> Error {
    // A process that was suspended may have stumbled over the work of its successor before it has noticed it.
    let is_stop = matches!(error.kind(), Kind::Interrupted | Kind::Exhausted);
    if let Some(checkpoint) = session.state.checkpoint().filter(|_| !is_stop) {
        let _ = checkpoint.check_leases(true);
    }
    match (fenced(session), error.hint()) {
        (Some(cause), Some(hint)) if cause.hint().is_none() => cause.with_hint(hint),
        (cause, _) => cause.unwrap_or(error),
    }
}

/// The error of a process that another one has taken over, or that has lost its checkpoint.
pub(crate) fn fenced(session: &Session) -> Option<Error> {
    session.state.checkpoint()?.check_not_fenced().err()
}
