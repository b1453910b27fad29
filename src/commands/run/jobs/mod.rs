//! `jobs ls|show|resume|cancel|prune`: the jobs and runs in a state directory. Listing them opens no journal.

pub(in crate::commands) mod cancel;
pub(in crate::commands) mod damaged;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serde_json::json;

use super::recorded_request::RecordedCommand;
use crate::commands::driver::checkpoint::{take_over_log, with_lease_check};
use crate::commands::driver::partitioned::PartitionedJobShares;
use crate::commands::request::{RestoreOptions, Work};
use crate::commands::{backup, restore};
use crate::count::counted_of;
use crate::error::{Error, Kind, Result};
use crate::event::Plan;
use crate::job::{JobId, Member, Pass};
use crate::journal::checkpoint::LogOwnership;
use crate::journal::{Checkpoint, Listed, State, StateDir};
use crate::printed;
use crate::recorded::named::find_job;
use crate::recorded::notes::{RUN_ID, time_since};
use crate::recorded::{JobList, RecordedJob, RunState, RunStatus, is_verdict_exit_code};
use crate::session::Session;
use crate::session::server::Server;
use crate::session::shares::SHARES;

/// The job or the run that an id names.
pub(crate) enum JobOrRun {
    Job(JobId),
    Run(Box<RunState>),
}

impl JobOrRun {
    /// The job whose id starts with `id`, or else the run.
    pub fn find(jobs: &StateDir, id: &str) -> Result<Self> {
        let error = match find_job(jobs, id) {
            Err(error) if error.kind() == Kind::NotFound => error,
            found => return found.map(JobOrRun::Job),
        };
        let mut runs = jobs.run_ids()?;
        runs.retain(|run| !id.is_empty() && run.as_str().starts_with(id));
        let [run] = &runs[..] else {
            return Err(error);
        };
        let found = RunState::read(jobs, run)?.ok_or(error)?;
        Ok(JobOrRun::Run(Box::new(found)))
    }

    /// Loads the recorded request that a resume of this job or run continues. Fails if the job or run is done, or if
    /// another process works on it.
    pub fn command_to_resume(&self, jobs: &StateDir) -> Result<RecordedCommand> {
        match self {
            JobOrRun::Job(id) => RecordedCommand::load_for_resume(jobs, &state_of_job(jobs, id)?),
            JobOrRun::Run(run) => RecordedCommand::load_from_run(jobs, RunState::clone(run)),
        }
    }
}

/// Returns the status of a run as one word: `running`, `unfinished`, `done` or `failed`.
pub(crate) fn status_of_run(
    jobs: &StateDir,
    run: &RunState,
    listed: &JobList,
) -> Result<&'static str> {
    Ok(match run.status(listed) {
        _ if jobs.is_run_locked(&run.id)? => "running",
        RunStatus::Unfinished => "unfinished",
        RunStatus::Done => "done",
        RunStatus::Failed => "failed",
    })
}

/// Describes a run and its collections.
pub(crate) fn describe_run(jobs: &StateDir, run: &RunState, listed: &JobList) -> Result<Plan> {
    let mut plan = Plan::new(format!("run {}", run.id));
    plan.field("run", &run.id)
        .field("kind", run.kind)
        .field("status", status_of_run(jobs, run, listed)?)
        .field("started", run.started)
        .field("server", &run.address)
        .member("exit_code", run.exit_code);
    if let Some(code) = run.exit_code {
        plan.words("exit code", code);
    }
    let mut members = Vec::new();
    for name in &run.collections {
        let job = run.job_for_collection(listed, name);
        let found = job.and_then(|job| listed.get(&job.job));
        let status = found.map_or("not started", status);
        let code = job.and_then(State::last_exit_code);
        let mut words = job.map_or(status.to_owned(), |job| {
            format!("{status}, job {}", job.job)
        });
        words.extend(code.map(|code| format!(", exit code {code}")));
        plan.words(format!("`{name}`"), words);
        let job = job.map(|job| &job.job);
        members.push(json!({"collection": name, "job": job, "status": status, "exit_code": code}));
    }
    plan.member("members", members)
        .field("folder", run_storage_path(jobs, run).display());
    Ok(plan)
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

    if let Some(run) = RecordedJob::of(state).run_id() {
        plan.field("run", run);
    }
    if let Some((run_id, shares)) = RUN_ID.of(state)?.zip(SHARES.of(state)?) {
        plan.field("run id", run_id).number("shares", shares.into());
    }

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
        let unfinished = backup::unfinished_archive_path(state);
        let words = unfinished.map(|it| format!("{} (unfinished)", it.display()));
        plan.typed(
            "archive",
            words.as_ref().unwrap_or(archive),
            archive.as_str(),
        );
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
    plan.field("folder", job_storage_path(jobs, &state.job).display());
    Ok(plan)
}

/// Says for each collection of an unfinished restore or copy of several how many of its objects are written. Also
/// returns their sum, which is ahead of the job's state after a kill.
pub(crate) fn describe_progress_by_collection(
    jobs: &StateDir,
    state: &State,
) -> Result<(Vec<String>, u64)> {
    let identity = &state.spec.identity;
    let names = Vec::from_iter(identity.targets());
    if state.is_done || !identity.is_group() || names.is_empty() {
        return Ok((Vec::new(), 0));
    }
    jobs.read_copy_of_job(&state.job, |folder| {
        let job = folder.open_store()?.job;
        let totals = if RecordedJob::of(state).kind().reads_archives() {
            restore::expected_object_counts(folder, &job)?
        } else {
            vec![None; names.len()]
        };
        // The journal numbers only the collections of which the job restores anything.
        if totals.len() != names.len() {
            return Ok((Vec::new(), 0));
        }
        let mut written = BTreeMap::new();
        for receipt in &job.receipts {
            let lane = job.lanes.get(receipt.lane as usize);
            if let Some(lane) = lane.filter(|it| it.pass == Pass::Objects) {
                *written.entry(lane.member).or_insert(0) += u64::from(receipt.accepted);
            }
        }
        let describe = |(member, (name, total)): (Member, (&&str, Option<u64>))| {
            let count = written.get(&member).copied().unwrap_or(0);
            format!("`{name}`: {}", counted_of(count, total, "object"))
        };
        let lines = (0..).zip(names.iter().zip(totals)).map(describe);
        Ok((lines.collect(), written.values().sum()))
    })
}

/// Returns the status of a job as one word: `running`, `unfinished`, `done`, `failed` or `unreadable`.
pub fn status(listed: &Listed) -> &'static str {
    match &listed.state {
        Err(_) => "unreadable",
        Ok(state) if state.is_done && has_job_failed(state) => "failed",
        Ok(state) if state.is_done => "done",
        Ok(_) if listed.is_running => "running",
        Ok(_) => "unfinished",
    }
}

/// True if the job has ended with an exit code that belongs to no verdict, which means that the job was given up.
fn has_job_failed(state: &State) -> bool {
    state
        .exit_code
        .is_some_and(|code| !is_verdict_exit_code(code))
}

/// The options that send the rejected objects of a finished restore again. With `force_schema`, differences of the
/// definition are accepted.
pub(crate) fn options_to_resend_rejects(
    session: &Session,
    id: &JobId,
    force_schema: bool,
) -> Result<Vec<RestoreOptions>> {
    let job = state_of_job(&session.state, id)?;
    let mut all = match RecordedCommand::load_from_job(&session.state, &job)?
        .request
        .work
    {
        Work::Restore(all) => all,
        _ => Vec::new(),
    };
    restore::change_options_for_retry(session, id, &mut all)?;
    all.iter_mut()
        .for_each(|it| it.force_schema |= force_schema);
    Ok(all)
}

/// The state of a job. Takes its lock for a moment.
pub fn state_of_job(state: &StateDir, id: &JobId) -> Result<State> {
    state.open_job(id)?.state()
}

/// With `--checkpoint`, takes a job over from the processes that may still work on it or on its shares. Returns `None`
/// if no takeover is needed.
async fn take_over_job(
    session: &Session,
    server: &Server,
    id: &JobId,
) -> Result<Option<LogOwnership>> {
    let checkpoint = session.state.checkpoint();
    let Some((checkpoint, log)) = checkpoint.and_then(|it| Some((it, it.log_name_of_job(id)?)))
    else {
        return Ok(None);
    };
    let server = with_lease_check(session, server)?;
    let job = state_of_job(&session.state, id)?;
    if job.is_done && session.state.obligations_of(id)?.is_empty() {
        return Ok(None);
    }
    if let Some(shares) = PartitionedJobShares::of_job(checkpoint, &job)? {
        shares.cancel_unfinished_shares(session, &server).await?;
    }
    take_over_log(session, checkpoint, &log).await
}

/// The result of `jobs prune`.
#[derive(Debug, Default)]
pub struct Pruned {
    /// The jobs that were removed, or would be.
    pub removed: Vec<JobId>,
    /// The jobs that could not be read or removed, with the reasons.
    pub refused: Vec<(JobId, Error)>,
}

/// Removes finished jobs and runs that are older than `older_than`, never unfinished ones. The jobs of an unfinished run
/// stay, because they tell what it has done. Continues after a job that cannot be read or removed.
pub fn prune_jobs(state: &StateDir, older_than: Duration, is_dry_run: bool) -> Result<Pruned> {
    let mut pruned = Pruned::default();
    let all = JobList::all(state)?;
    let mut kept_runs = Vec::new();
    for run in RunState::all(state)? {
        let is_open = run.status(&all) == RunStatus::Unfinished || state.is_run_locked(&run.id)?;
        if is_open || time_since(run.started) < older_than {
            kept_runs.push(run);
        } else if !is_dry_run {
            state.open_run(&run.id)?.remove()?;
        }
    }
    for listed in RunState::jobs_outside(&kept_runs, all) {
        let id = listed.id.clone();
        match prune_job_if_old(state, listed, older_than, is_dry_run) {
            Ok(true) => pruned.removed.push(id),
            Ok(false) => {}
            // A job with obligations, for example, cannot be removed.
            Err(error) => pruned.refused.push((id, error)),
        }
    }
    Ok(pruned)
}

fn prune_job_if_old(
    state: &StateDir,
    listed: Listed,
    older_than: Duration,
    is_dry_run: bool,
) -> Result<bool> {
    let job = listed.state?;
    if !job.is_done || listed.is_running || time_since(job.started_at()?) < older_than {
        return Ok(false);
    }
    let id = &listed.id;
    if let Some(block) = state.obligations_of(id)?.iter().find(|it| it.may_stay()) {
        return Err(Error::new(
            Kind::Mismatch,
            format!("{block}; `{}` allows them again", printed::jobs_cancel(&id)),
        ));
    }
    if !is_dry_run {
        state.open_job(id)?.remove()?;
    }
    Ok(true)
}

/// The path at which a job is kept: its folder, or its log in the checkpoint.
fn job_storage_path(jobs: &StateDir, id: &JobId) -> PathBuf {
    let in_checkpoint = |it: &Arc<Checkpoint>| Some(it.storage().path(&it.log_name_of_job(id)?));
    let log = jobs.checkpoint().and_then(in_checkpoint);
    log.unwrap_or_else(|| jobs.folder(id))
}

/// The path at which a run is kept: its folder, or its log in the checkpoint.
fn run_storage_path(jobs: &StateDir, run: &RunState) -> PathBuf {
    match jobs.checkpoint() {
        Some(checkpoint) => checkpoint.storage().path(&checkpoint.log_name(&run.key)),
        None => jobs.run_folder_path(&run.id),
    }
}
