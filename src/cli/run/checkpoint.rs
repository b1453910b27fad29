//! `--checkpoint` and `--partition`: opens the checkpoint of a command line, and fetches the jobs that the command needs.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::archive::encryption::keyring;
use crate::cli::flags::backups::destination;
use crate::cli::flags::job_commands::JobsCommand;
use crate::cli::flags::{Command, CommandLine, Environment};
use crate::cli::run::{CommandContext, connect, keys, signals, waiting};
use crate::cli::screen::{Screen, Streams};
use crate::cli::usage::usage_error_nothing_changed;
use crate::commands::{self, JobOrRun};
use crate::engine::Context;
use crate::error::{Error, Kind, Result};
use crate::job::JobKind;
use crate::journal::{Checkpoint, StateDir};
use crate::retry::Policy;
use crate::sync::Mutex;

/// Where the jobs of a command are: in the state directory, or at a checkpoint.
#[derive(Clone, Default)]
pub(super) struct JobStateLocation(
    pub Option<Arc<Checkpoint>>,
    /// The error with which [`JobStateLocation::fetch_jobs_before_screen_opens`] has stopped waiting. It ends the command.
    Arc<Mutex<Option<Error>>>,
);

impl JobStateLocation {
    /// Opens the checkpoint that the command line names, if any. Sends no request.
    pub fn open(line: &CommandLine, environment: &Environment) -> Result<Self> {
        let home = connect::state_dir(&line.globals, environment);
        let home = home.inspect(|it| StateDir::inherit_directory_owner(it));
        let Some(typed) = line.command.checkpoint_location() else {
            return Ok(JobStateLocation::default());
        };
        let place = crate::live::lookup::absolute_path(&destination(typed)?)?;
        let home = home?;
        let scratch = if line.command.is_dry_run() {
            std::env::temp_dir()
        } else {
            home.join("scratch")
        };
        let opened = Checkpoint::open(place.as_ref(), &home, &scratch);
        let place = JobStateLocation(Some(opened?), Arc::default());
        place.set_checkpoint_key(line, None)?;
        keys::offer_secrets_to_checkpoint(line, environment);
        Ok(place)
    }

    /// Makes the state directory the place of the command's jobs.
    pub fn leave_checkpoint(&mut self) {
        if let Some(checkpoint) = self.0.take() {
            checkpoint.delete_scratch_dir();
        }
    }

    /// Gives the checkpoint the typed index key, or else that of the profile.
    pub fn set_checkpoint_key(&self, line: &CommandLine, of_profile: Option<&Path>) -> Result<()> {
        let Some(checkpoint) = &self.0 else {
            return Ok(());
        };
        let typed = line
            .command
            .checkpoint_flags()
            .and_then(|it| it.index_key.as_deref());
        if matches!(line.command, Command::Status(_)) {
            // The private key of the archives is kept away from the machine that watches them.
            checkpoint.ignore_finished_jobs_with_wrapped_keys();
        }
        let starts_jobs = !matches!(line.command, Command::Jobs(_) | Command::Status(_));
        commands::set_checkpoint_encryption_key(checkpoint, typed.or(of_profile), starts_jobs)
    }

    /// The state directory that has the folders of the jobs.
    pub fn path(&self, line: &CommandLine, environment: &Environment) -> Result<PathBuf> {
        match &self.0 {
            Some(checkpoint) => Ok(checkpoint.scratch_dir_path().to_owned()),
            None => connect::state_dir(&line.globals, environment),
        }
    }

    /// Like [`JobStateLocation::fetch_jobs_from_checkpoint`], with a temporary screen. The command's own screen is not
    /// open yet, because the job may have recorded its settings.
    pub fn fetch_jobs_before_screen_opens(&self, line: &CommandLine) -> Result<Vec<Error>> {
        if self.0.is_none() {
            return Ok(Vec::new());
        }
        let mut settings = line.output.settings(false);
        // This screen closes the log, which the reader of a pipe would take for its end.
        settings.log_file.take_if(|it| it.exists() && !it.is_file());
        let streams = Streams::of_process(settings.color);
        let screen = Arc::new(Screen::open(settings, streams)?);
        let mut fetched = self.fetch_jobs_from_checkpoint(line, &screen);
        if resume_lacks_key(&line.command, &fetched) {
            // The job may take its key from the same pipe as its first attempt.
            keyring::allow_recorded_pipes();
            fetched = self.fetch_jobs_from_checkpoint(line, &screen);
        }
        screen.end_attempts(fetched.as_ref().err());
        fetched.map_err(|error| {
            let copy = Error::new(error.kind(), error.message());
            *self.1.lock() = error.is_inconclusive().then_some(error);
            copy
        })
    }

    /// Fetches the jobs that the command may need from the checkpoint. Returns the errors of unreadable jobs, unless
    /// the command names one of those jobs.
    fn fetch_jobs_from_checkpoint(
        &self,
        line: &CommandLine,
        screen: &Arc<Screen>,
    ) -> Result<Vec<Error>> {
        let Some(checkpoint) = &self.0 else {
            return Ok(Vec::new());
        };
        self.1.lock().take().map_or(Ok(()), Err)?;

        if let Some(tuning) = waiting::tuning_if_unattended(line) {
            let policy = Policy {
                patience: tuning.patience(),
                ..Policy::default()
            };
            let stop = signals::register_stop_handle(None)?;
            let context = Context::new(screen.clone(), policy, stop, tuning.tuning());
            checkpoint.set_retry_policy(&context.policy)?;
        }

        let id = match &line.command {
            Command::Jobs(JobsCommand::Finish(args)) => {
                checkpoint.fetch_log(&commands::whole_job_log_name(&args.run_id))?;
                return Ok(Vec::new());
            }
            Command::Jobs(command) => command.id(),
            // A task knows its logs.
            command if command.partition().is_some() => return Ok(Vec::new()),
            _ => {
                return commands::fetch_checkpoint_logs(
                    checkpoint,
                    &checkpoint.list_unpartitioned_logs()?,
                );
            }
        };

        let logs = [
            checkpoint.list_unpartitioned_logs()?,
            commands::list_partitioned_job_logs(checkpoint)?,
        ];
        let mut unreadable = commands::fetch_checkpoint_logs(checkpoint, &logs.concat())?;
        let is_missing = |id: &String| {
            JobOrRun::find(&StateDir::look(checkpoint.scratch_dir_path()), id).is_err()
        };
        match unreadable.pop_if(|_| id.is_some_and(is_missing)) {
            Some(error) => Err(error),
            None => Ok(unreadable),
        }
    }
}

/// True if the `command` continues a job, and would fail because it has no key for a job that it has `fetched`.
fn resume_lacks_key(command: &Command, fetched: &Result<Vec<Error>>) -> bool {
    let lacks_key = |error: &Error| error.kind() == Kind::Unauthorised;
    match fetched {
        Ok(unreadable) => {
            command.kind_to_resume() == Some(JobKind::Restore) && unreadable.iter().any(lacks_key)
        }
        Err(error) => command.resume_or_finish_flags().is_some() && lacks_key(error),
    }
}

impl CommandContext {
    /// Opens the state directory for reading jobs.
    pub(super) fn read_only_state_dir(&self) -> Result<StateDir> {
        Ok(StateDir::look(&self.state_dir()?).with_checkpoint(self.place.0.clone()))
    }

    /// Opens the state directory for reading. With a checkpoint, it first adds up the progress of the shares of each
    /// partitioned job.
    pub(super) fn state_dir_with_partition_progress(&self) -> Result<StateDir> {
        if let Some(checkpoint) = &self.place.0 {
            commands::sum_up_share_progress(checkpoint, None, Duration::ZERO)?;
        }
        self.read_only_state_dir()
    }

    pub(super) fn fetch_jobs(&self) -> Result<()> {
        for error in self
            .place
            .fetch_jobs_from_checkpoint(&self.line, &self.screen)?
        {
            self.screen.warn(&error.to_string());
        }
        Ok(())
    }

    /// Refuses a piped archive together with a checkpoint, because only this process has that archive.
    pub(super) fn refuse_pipe_with_checkpoint(&self) -> Result<()> {
        if self.place.0.is_none() {
            return Ok(());
        }
        let message =
            "--checkpoint excludes a pipe, because no other process could continue with it";
        Err(usage_error_nothing_changed(message)
            .with_hint("name a folder or a bucket for the archive, or leave --checkpoint out"))
    }
}
