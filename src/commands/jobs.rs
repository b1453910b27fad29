//! `jobs ls|show|resume|cancel|prune`: the jobs in a state directory. Reads their states, not their journals.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::json;

use super::session::{Outcome, Session, Unfinished};
use super::{backup, clear, restore};
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::job::{JobId, JobKind, Verdict};
use crate::journal::{JobFolder, Listed, State, StateDir};
use crate::weaviate::Connection;

/// All jobs, oldest first. Opens no journal.
pub fn list_jobs(state: &StateDir) -> Result<Vec<Listed>> {
    state.jobs()
}

/// The job whose id starts with `id`; a few letters are usually enough.
pub fn find_job(state: &StateDir, id: &str) -> Result<JobId> {
    let mut found: Vec<JobId> = state
        .jobs()?
        .into_iter()
        .map(|job| job.id)
        .filter(|job| !id.is_empty() && job.as_str().starts_with(id))
        .collect();
    match (found.pop(), found.is_empty()) {
        (Some(job), true) => Ok(job),
        (Some(_), false) => Err(
            Error::new(Kind::Usage, format!("several jobs begin with `{id}`"))
                .with_hint("type more characters of the id"),
        ),
        (None, _) => Err(
            Error::new(Kind::NotFound, format!("there is no job `{id}`"))
                .with_hint("run `elysiactl jobs ls` for a list of jobs"),
        ),
    }
}

/// Describes the state of a job.
pub fn describe_job(jobs: &StateDir, listed: &Listed) -> Result<Plan> {
    let state = match &listed.state {
        Ok(state) => state,
        Err(error) => return Err(Error::new(error.kind(), error.message().to_owned())),
    };
    let identity = &state.spec.identity;
    let mut plan = Plan::new(format!("job {}", state.job));
    for (name, value) in identity
        .fields()
        .into_iter()
        .filter(|(_, value)| !value.is_empty())
    {
        let name = if name == "job" { "kind" } else { name };
        plan.field(name, value);
    }
    plan.member("data", identity.with_data)
        .member("vectors", identity.with_vectors)
        .member("merge", identity.merge)
        .member("collections", identity.collections.clone())
        .member("tenants", identity.tenants.clone())
        .member("properties", identity.properties.clone());
    plan.field("status", status(listed))
        .field("phase", &state.stage);
    plan.number("objects done", state.tally.accepted)
        .number("objects rejected", state.tally.rejected);
    if let Some(total) = state.total {
        plan.number("objects total", total);
    }
    plan.number("batches", state.tally.batches)
        .number("bytes", state.tally.bytes);
    plan.number("retries", state.retries)
        .number("repeated batches", state.repeats);
    plan.field("started", &state.started)
        .field("last change", &state.updated);
    if let Some(address) = &state.address {
        plan.field("server", address);
    }
    if let Some(reached) = &state.reached {
        plan.field("address from", &reached.origin);
        for (name, value) in [("grpc", &reached.grpc_url), ("profile", &reached.profile)] {
            if let Some(value) = value {
                plan.field(name, value);
            }
        }
    }
    if let Some(stopped) = &state.stopped {
        let words = format!(
            "{} (exit code {}): {}",
            stopped.at, stopped.exit_code, stopped.message
        );
        let members =
            json!({"at": stopped.at, "exit_code": stopped.exit_code, "message": stopped.message});
        plan.typed("stopped", words, members);
    }
    if let Some(code) = state.exit_code {
        plan.number("exit code", code.into());
    }
    for archive in &state.archives {
        plan.field("archive", archive);
    }
    if let Some(last) = backup::kept_after(state)? {
        plan.number("keep last", last.get().into());
    }
    plan.member("archives", state.archives.clone());
    let owed = jobs.obligations_of(&state.job)?;
    let mut owed: Vec<String> = owed.iter().map(ToString::to_string).collect();
    let mut seen = std::collections::HashSet::new();
    owed.retain(|change| seen.insert(change.clone()));
    for change in &owed {
        plan.field("unfinished change", change);
    }
    plan.member("unfinished_changes", owed);
    plan.field("folder", jobs.folder(&state.job).display());
    Ok(plan)
}

/// The status of a job, in one word.
pub fn status(listed: &Listed) -> &'static str {
    match &listed.state {
        Err(_) => "unreadable",
        Ok(state) if state.is_done && has_failed(state) => "failed",
        Ok(state) if state.is_done => "done",
        Ok(_) if listed.is_running => "running",
        Ok(_) => "unfinished",
    }
}

/// True for a job that was given up: no verdict has its exit code.
fn has_failed(state: &State) -> bool {
    let verdicts = [Verdict::Complete, Verdict::Incomplete, Verdict::Different];
    let code = state.exit_code;
    code.is_some_and(|code| verdicts.iter().all(|verdict| verdict.exit_code() != code))
}

/// Continues an unfinished job with its recorded settings and the connection of this run.
pub async fn resume_job(session: &Session, id: &JobId, connection: &Connection) -> Result<Outcome> {
    let folder = session.state.open_job(id)?;
    let (state, definition) = (folder.state()?, folder.definition()?);
    // The verb takes the lock itself.
    drop(folder);
    if state.is_done {
        return Err(Error::new(
            Kind::Usage,
            format!("job {id} is done; there is nothing to resume"),
        ));
    }
    debug_assert_eq!(session.unfinished, Unfinished::Resume);
    match state.spec.identity.kind {
        JobKind::Backup => backup::resume(session, &state, connection).await,
        JobKind::Restore => restore::resume(session, (&state, definition), connection).await,
        JobKind::Clear => clear::resume(session, &state, connection).await,
        JobKind::Copy => Err(two_servers(id)),
    }
}

/// A copy is resumed and cancelled with the connections to both its servers: [`resume_copy`](super::resume_copy).
fn two_servers(id: &JobId) -> Error {
    Error::new(
        Kind::Usage,
        format!("job {id} is a copy and has two servers"),
    )
}

/// The state of a job. Takes its lock for a moment.
pub fn state_of_job(state: &StateDir, id: &JobId) -> Result<State> {
    state.open_job(id)?.state()
}

/// Cancels a job: undoes its temporary changes, then deletes its unfinished archive and its folder. Collections are
/// kept, unless `remove_target` is set and the job created the collection. A collection that cannot be identified as
/// the job's is not changed; then the job and its obligations are kept.
pub async fn cancel_job(
    session: &Session,
    id: &JobId,
    connection: &Connection,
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
    match state.spec.identity.kind {
        JobKind::Backup => backup::cancel(session, folder, &state, connection).await,
        JobKind::Restore => {
            restore::cancel(session, folder, &state, connection, remove_target).await
        }
        JobKind::Clear => clear::cancel(session, folder, &state, connection).await,
        JobKind::Copy => Err(two_servers(id)),
    }
}

/// The result of `jobs prune`.
#[derive(Debug, Default)]
pub struct Pruned {
    /// The jobs that were removed, or would be.
    pub removed: Vec<JobId>,
    /// The jobs that could not be read or removed, with the reasons.
    pub refused: Vec<(JobId, Error)>,
}

/// Removes finished jobs that are older than `older_than`, never unfinished ones. Continues after a job that cannot be
/// read or removed.
pub fn prune_jobs(state: &StateDir, older_than: Duration, is_dry_run: bool) -> Result<Pruned> {
    let mut pruned = Pruned::default();
    for listed in state.jobs()? {
        let id = listed.id.clone();
        match prune_job(state, listed, older_than, is_dry_run) {
            Ok(true) => pruned.removed.push(id),
            Ok(false) => {}
            // For example, a job with obligations.
            Err(error) => pruned.refused.push((id, error)),
        }
    }
    Ok(pruned)
}

fn prune_job(
    state: &StateDir,
    listed: Listed,
    older_than: Duration,
    is_dry_run: bool,
) -> Result<bool> {
    let job = listed.state?;
    let age = Timestamp::now().duration_since(job.started_at()?);
    if !job.is_done || listed.is_running || age.unsigned_abs() < older_than {
        return Ok(false);
    }
    let id = &listed.id;
    if let Some(block) = state.obligations_of(id)?.iter().find(|it| it.may_stay()) {
        return Err(Error::new(
            Kind::Mismatch,
            format!("{block}; `elysiactl jobs cancel {id}` allows them again"),
        ));
    }
    if !is_dry_run {
        forget(state, &listed.id)?;
    }
    Ok(true)
}

fn forget(state: &StateDir, id: &JobId) -> Result<()> {
    let folder: JobFolder = state.open_job(id)?;
    folder.remove()
}
