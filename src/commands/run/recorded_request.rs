//! Finds what the user has asked for from the id of a job or a run. It knows no verb's options.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;

use super::NamedBy;
use crate::commands::request::{self, Limits, Request, RequiredAccess, Work};
use crate::commands::run::released_jobs::rebuild_job_options;
use crate::commands::{backup, copy, restore};
use crate::error::{Error, Kind, Result};
use crate::job::JobId;
use crate::journal::{Reached, State, StateDir};
use crate::live::identity;
use crate::printed;
use crate::recorded::continued::FirstCommand;
use crate::recorded::notes::time_since;
use crate::recorded::{JobList, RecordedJob, RunState, RunStatus};

/// The recorded address and connection settings with which a job or a run has reached one of its servers.
pub(crate) struct Endpoint {
    pub id: JobId,
    /// The URL, the profile and the origin of the address with which the server was reached; `None` for a job of a
    /// program that does not record them.
    pub reached: Option<Reached>,
    pub address: Option<String>,
}

impl Endpoint {
    /// Returns the endpoint of a job's only server or, for a copy, of its target.
    pub fn from_job_state(job: &State) -> Self {
        Endpoint {
            id: job.job.clone(),
            reached: job.reached.clone(),
            address: job.address.clone(),
        }
    }

    /// Returns the endpoint of a copy's source server; `None` for other jobs.
    pub fn of_copy_source(job: &State) -> Result<Option<Self>> {
        let is_copy = RecordedJob::of(job).kind().has_source_server();
        let state = is_copy
            .then(|| identity::state_with_source_as_target(job))
            .transpose()?;
        Ok(state.as_ref().map(Endpoint::from_job_state))
    }
}

/// The recorded request of a job or a run, with the servers on which it was carried out.
pub(crate) struct RecordedCommand {
    pub request: Request,
    pub main: Endpoint,
    pub source: Option<Endpoint>,
    pub needs: RequiredAccess,
    /// True if only this user can have written the recorded request. If false, nothing in the request may start a
    /// program.
    pub is_trusted: bool,
    run: Option<RunState>,
}

impl RecordedCommand {
    /// The request that a resume of `job` continues: that of the whole run, if the job belongs to one. Refuses what
    /// cannot be resumed now.
    pub fn load_for_resume(jobs: &StateDir, job: &State) -> Result<Self> {
        let id = &job.job;
        if let Some(run) = RunState::of_job(jobs, job)?
            && run.status(&JobList::with_work_left(jobs)?) != RunStatus::Done
        {
            let mut recorded = RecordedCommand::load_from_run(jobs, run)?;
            recorded.is_trusted &= is_private_to_user(&jobs.folder(id));
            return Ok(recorded);
        }
        check_resumable(job)?;
        RecordedCommand::load_from_job(jobs, job)
    }

    /// Loads the recorded request of a run. Fails if the run is done, or if another process works on it.
    pub fn load_from_run(jobs: &StateDir, run: RunState) -> Result<Self> {
        let id = &run.id;
        // Refuses a run that another process works on.
        let _locked = jobs.open_run(id)?;
        if run.status(&JobList::with_work_left(jobs)?) == RunStatus::Done {
            let message = format!("run {id} is done; there is nothing to resume");
            return Err(Error::new(Kind::Usage, message));
        }
        let folder = jobs.run_folder_path(id);
        let request = Request::load(&folder, |name| jobs.read_run_file(id, name))?;
        let mut request = request.ok_or_else(|| {
            Error::new(
                Kind::JournalDamaged,
                format!("the request of run {id} is missing"),
            )
            .with_hint("run the first command again with --resume")
        })?;
        // A confirmation in advance does not hold for what the collections contain days later.
        request.is_forced &= time_since(run.started) <= request.limits.resume_within;
        Ok(RecordedCommand {
            needs: request.work.required_access(),
            request,
            main: Endpoint {
                id: id.clone(),
                reached: run.reached.clone(),
                address: Some(run.address.clone()),
            },
            source: None,
            is_trusted: is_private_to_user(&folder),
            run: Some(run),
        })
    }

    /// The request of a single job, finished or not, with the options that any of its attempts has added.
    pub fn load_from_job(jobs: &StateDir, job: &State) -> Result<Self> {
        let folder = jobs.folder(&job.job);
        let mut request = match Request::load(&folder, |name| jobs.read_about(&job.job, name))? {
            Some(request) => request,
            None => {
                let limits = Limits {
                    tuning: job.spec.tuning.clone(),
                    ..Limits::default()
                };
                Request::new(rebuild_job_options(jobs, job)?, limits)
            }
        };

        match &mut request.work {
            Work::Backup(all) => all
                .iter_mut()
                .try_for_each(|it| backup::apply_recorded_options(it, job))?,
            Work::Restore(all) => {
                all.iter_mut()
                    .for_each(|it| restore::inherit_verify_flag(it, job));
                restore::restrict_to_stored_rejects(jobs, job, all)?;
                if all.iter().any(|it| it.replace) {
                    request.is_forced &=
                        time_since(job.started_at()?) <= request.limits.resume_within;
                }
            }
            Work::Copy(all) => (0..)
                .zip(all)
                .try_for_each(|(member, it)| copy::apply_recorded_options(it, member, job))?,
            Work::Drill(_) | Work::Repair(_) => {}
            Work::Clear(_) => {
                request.is_forced &= time_since(job.started_at()?) <= request.limits.resume_within
            }
        }

        let mut needs = request.work.required_access();
        let identity = &job.spec.identity;
        if identity.merge {
            // The destroyed collections are taken from the job's identity, because the archives of a restore, which may
            // name them, are not open yet.
            needs.destroyed = identity.targets().map(str::to_owned).collect();
        }
        Ok(RecordedCommand {
            needs,
            request,
            main: Endpoint::from_job_state(job),
            source: Endpoint::of_copy_source(job)?,
            is_trusted: is_private_to_user(&folder),
            run: None,
        })
    }

    /// Returns whether the user has named the recorded work as a single job or as a run.
    pub fn named_as_job_or_run(&self) -> NamedBy<'_> {
        self.run.as_ref().map_or(NamedBy::Job, NamedBy::Run)
    }
}

/// Reads which command has started a job. If its request is damaged, the job stands for itself and is not trusted.
pub(crate) fn read_first_command(jobs: &StateDir, job: &State) -> FirstCommand {
    match RecordedCommand::load_from_job(jobs, job) {
        Ok(command) => FirstCommand {
            kind: command.request.work.kind(),
            is_trusted: command.is_trusted,
        },
        Err(_) => FirstCommand {
            kind: job.spec.identity.kind,
            is_trusted: false,
        },
    }
}

/// Refuses to resume a job that is done, or one that wrote to a pipe, whose reader is gone.
pub(crate) fn check_resumable(job: &State) -> Result<()> {
    let id = &job.job;
    if job.is_done {
        let message = format!("job {id} is done; there is nothing to resume");
        return Err(Error::new(Kind::Usage, message));
    }
    if RecordedJob::of(job).settings().is_piped() {
        let message = format!("job {id} wrote to standard output and cannot be resumed");
        let hint = format!(
            "run `{}`, then start the backup again",
            printed::jobs_cancel(&id)
        );
        return Err(Error::new(Kind::Usage, message).with_hint(hint));
    }
    Ok(())
}

/// True if the folder and the request in it belong to this user, and nobody else may write to them.
fn is_private_to_user(folder: &Path) -> bool {
    let user = rustix::process::geteuid().as_raw();
    [folder, &folder.join(request::FILE)].iter().all(|path| {
        fs::metadata(path).is_ok_and(|found| found.uid() == user && found.mode() & 0o022 == 0)
    })
}
