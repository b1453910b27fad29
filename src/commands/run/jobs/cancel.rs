//! Cancels a job or a run: undoes its temporary changes, and removes its records.

use super::damaged::DamagedJob;
use super::{JobOrRun, state_of_job, take_over_job};
use crate::commands::backup::safety_archive::release_safety_archives;
use crate::commands::run::missing_archives::archives_read_by_job;
use crate::commands::{backup, check, clear, copy, restore};
use crate::count::some_of;
use crate::earlier::first_release;
use crate::error::{Error, Kind, Result};
use crate::job::JobId;
use crate::journal::State;
use crate::printed;
use crate::recorded::{ExactKind, JobList, RecordedJob, RunState, RunStatus};
use crate::session::server::Servers;
use crate::session::{OperationFuture, Session};

/// Carries out `jobs cancel` for the job or the run whose id starts with `id`. Before each job is cancelled, `connect`
/// returns its servers, and has the user confirm `remove_target`.
pub(crate) async fn cancel_by_id(
    session: &Session,
    id: &str,
    remove_target: bool,
    connect: impl AsyncFn(&State) -> Result<Servers>,
) -> Result<()> {
    let jobs = &session.state;
    let is_damaged = |id: &JobId| {
        state_of_job(jobs, id).is_err_and(|error| error.kind() == Kind::JournalDamaged)
    };
    match JobOrRun::find(jobs, id)? {
        JobOrRun::Job(id) if is_damaged(&id) => {
            cancel_damaged_job(session, &id, remove_target, &connect).await
        }
        JobOrRun::Job(id) => {
            // A damaged run must not keep the job from being cancelled.
            let run = RunState::of_job(jobs, &state_of_job(jobs, &id)?)
                .ok()
                .flatten();
            connect_and_cancel(session, &id, remove_target, &connect).await?;
            run.map_or(Ok(()), |run| cancel_run(session, &run))
        }
        JobOrRun::Run(run) => {
            let lock = jobs.open_run(&run.id)?;
            let all = JobList::all(jobs)?;
            if run.status(&all) == RunStatus::Done {
                let message = format!("run {} is finished; there is nothing to cancel", run.id);
                return Err(Error::new(Kind::Usage, message));
            }
            for job in run.members(&all) {
                if !job.is_done || !jobs.obligations_of(&job.job)?.is_empty() {
                    connect_and_cancel(session, &job.job, remove_target, &connect).await?;
                }
            }
            drop(lock);
            cancel_run(session, &run)
        }
    }
}

async fn cancel_damaged_job(
    session: &Session,
    id: &JobId,
    remove_target: bool,
    connect: &impl AsyncFn(&State) -> Result<Servers>,
) -> Result<()> {
    if remove_target {
        let message =
            format!("job {id} is damaged, so it cannot prove which collections it has created");
        return Err(
            Error::new(Kind::JournalDamaged, message).with_hint("leave --remove-target out")
        );
    }
    let Some(damaged) = DamagedJob::replace_state_or_delete(session, id)? else {
        return Ok(());
    };
    let cancelled = connect_and_cancel(session, id, false, connect).await;
    if cancelled.is_err() {
        damaged.put_damaged_state_back(session)?;
    }
    cancelled
}

async fn connect_and_cancel(
    session: &Session,
    id: &JobId,
    remove_target: bool,
    connect: &impl AsyncFn(&State) -> Result<Servers>,
) -> Result<()> {
    let job = state_of_job(&session.state, id)?;
    if remove_target && RecordedJob::of(&job).kind() == ExactKind::Repair {
        let message = format!("job {id} is a repair and has created no collection");
        return Err(Error::new(Kind::Usage, message).with_hint("leave --remove-target out"));
    }
    let servers = connect(&job).await?;
    cancel_and_undo_job(session, &servers, id, remove_target).await
}

/// Cancels a job: undoes its temporary changes, then deletes its unfinished archive and its folder. Collections are
/// kept, unless `remove_target` is set and the job created the collection. A collection that cannot be identified as
/// the job's is not changed; then the job and its obligations are kept.
pub(crate) fn cancel_and_undo_job<'a>(
    session: &'a Session,
    servers: &'a Servers,
    id: &'a JobId,
    remove_target: bool,
) -> OperationFuture<'a, ()> {
    Box::pin(async move {
        let _hold = take_over_job(session, &servers.main, id).await?;
        let folder = session.state.open_job(id)?;
        let server = &servers.main;
        let state = first_release::convert_first_release_job(&folder)?;
        if state.is_done && folder.obligations()?.is_empty() {
            let message = format!("job {id} is finished; there is nothing to cancel");
            return Err(Error::new(Kind::Usage, message));
        }
        let cancelled = match RecordedJob::of(&state).kind() {
            ExactKind::Backup => backup::cancel_unfinished_backup(session, server, folder).await,
            ExactKind::Repair => check::cancel_repair(session, server, folder).await,
            ExactKind::Drill => {
                let archives = archives_read_by_job(&session.state, &state);
                return restore::drill::cancel_drill(session, server, folder, &archives).await;
            }
            ExactKind::Restore => {
                let archives = archives_read_by_job(&session.state, &state);
                restore::cancel_restore(session, server, folder, &archives, remove_target).await
            }
            ExactKind::Clear | ExactKind::Deletion => {
                clear::cancel_unfinished_clear(session, server, folder).await
            }
            ExactKind::Copy | ExactKind::Sync => {
                copy::cancel(
                    session,
                    servers.source_of_copy()?,
                    server,
                    folder,
                    remove_target,
                )
                .await
            }
        };
        cancelled.map(|()| release_safety_archives(&state))
    })
}

/// Removes the record of a run after its jobs were cancelled. A run that still has an unfinished job, or that is done,
/// is kept.
fn cancel_run(session: &Session, run: &RunState) -> Result<()> {
    let id = &run.id;
    let listed = JobList::all(&session.state)?;
    if run.members(&listed).any(|job| !job.is_done) {
        session.emit_note(&format!(
            "run {id} has other unfinished jobs; `{}` cancels all of them",
            printed::jobs_cancel(&id)
        ));
    } else if run.status(&listed) != RunStatus::Done {
        session.state.open_run(id)?.remove()?;
        let left = run
            .collections
            .iter()
            .filter(|name| run.job_for_collection(&listed, name).is_none());
        let left: Vec<&str> = left.map(String::as_str).collect();
        let mut note = format!("run {id} is cancelled");
        if !left.is_empty() {
            note += &format!("; not done: {}", some_of(&left));
        }
        session.emit_note(&note);
    }
    Ok(())
}
