//! Moves the job of an encrypted backup without an index key from the checkpoint to the state directory.
//!
//! The checkpoint could store that job only in plain form. In the state directory, it can at least be resumed on this
//! machine. `commands` keeps such a job out of a checkpoint that the command must use for the sake of other jobs.

use super::checkpoint::JobStateLocation;
use super::connect;
use super::keys::key_settings_with_profile;
use crate::cli::flags::collections::ColCommand;
use crate::cli::flags::{Command, CommandLine, Environment};
use crate::commands::request::Work;
use crate::commands::{JobOrRun, RecordedCommand};
use crate::error::Result;
use crate::journal::StateDir;
use crate::recorded::{JobList, RunState};

/// What a backup says if its job is in the state directory although it has a checkpoint.
pub(super) const NOTE: &str = "without --index-key, an encrypted backup stores its job only in the \
    state directory, so no other machine can continue it";

/// True if the command `line` must use the state directory in the place of the checkpoint at `place`. In any doubt it
/// keeps the checkpoint, and reports the trouble itself.
pub(super) fn goes_without_checkpoint(
    line: &CommandLine,
    environment: &Environment,
    place: &JobStateLocation,
) -> bool {
    if place.0.is_none() {
        return false;
    }
    let decided = match &line.command {
        Command::Col(ColCommand::Backup(args)) if !args.block_writes => {
            is_new_backup_without_index_key(line, environment, place)
        }
        Command::Jobs(command) => match command.id() {
            Some(id) => is_local_encrypted_backup(id, line, environment),
            None => Ok(false),
        },
        _ => Ok(false),
    };
    decided.unwrap_or(false)
}

/// True for an encrypted backup without an index key and without `--partition`, if the checkpoint has nothing that it
/// might have to continue or respect.
fn is_new_backup_without_index_key(
    line: &CommandLine,
    environment: &Environment,
    place: &JobStateLocation,
) -> Result<bool> {
    let keys = key_settings_with_profile(line, environment)?;
    let is_encrypted = !keys.encrypt_to.is_empty()
        || keys.passphrase_file.is_some()
        || resumes_local_encrypted_backup(line, environment)?;
    if !is_encrypted || keys.index_key.is_some() || line.command.partition().is_some() {
        return Ok(false);
    }
    let unreadable = place.fetch_jobs_before_screen_opens(line)?;
    let jobs = StateDir::look(&place.path(line, environment)?);
    let with_work_left = JobList::with_work_left(&jobs)?;
    Ok(unreadable.is_empty()
        && with_work_left.shown(false).next().is_none()
        && RunState::between_jobs(&jobs, &with_work_left, None)?.is_empty())
}

/// True for `col backup --resume` without names, if the state directory has an unfinished encrypted backup. Such a
/// command need not repeat the keys.
fn resumes_local_encrypted_backup(line: &CommandLine, environment: &Environment) -> Result<bool> {
    if !line.command.lacks_job_id() {
        return Ok(false);
    }
    let jobs = StateDir::look(&connect::state_dir(&line.globals, environment)?);
    let with_work_left = JobList::with_work_left(&jobs)?;
    for state in with_work_left.shown(true).flat_map(|job| &job.state) {
        if is_local_encrypted_backup(state.job.as_str(), line, environment)? {
            return Ok(true);
        }
    }
    Ok(false)
}

/// True if the state directory has an encrypted backup with this `id`. Its printed commands must work although a variable
/// names a checkpoint.
fn is_local_encrypted_backup(
    id: &str,
    line: &CommandLine,
    environment: &Environment,
) -> Result<bool> {
    let jobs = StateDir::look(&connect::state_dir(&line.globals, environment)?);
    let recorded = match JobOrRun::find(&jobs, id)? {
        JobOrRun::Job(id) => match jobs.job(&id) {
            Some(listed) => RecordedCommand::load_from_job(&jobs, &listed.state?)?,
            None => return Ok(false),
        },
        run => run.command_to_resume(&jobs)?,
    };
    let Work::Backup(all) = &recorded.request.work else {
        return Ok(false);
    };
    let mut encryption = all.iter().flat_map(|it| &it.encrypt_to);
    Ok(encryption.any(|it| it.index_key.is_none()))
}
