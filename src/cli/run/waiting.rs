//! Decides how long a command waits for an object store or a server before its job has begun.
//!
//! A command that runs a job uses the job's retry limit from its first request. A dry run, and a command that will ask
//! at a terminal, give up soon, because somebody waits for them and may have typed a wrong address.

use std::io::IsTerminal as _;

use super::CommandContext;
use crate::cli::flags::collections::ColCommand;
use crate::cli::flags::job::TuningArgs;
use crate::cli::flags::{Command, CommandLine};
use crate::error::Result;
use crate::session::{FIRST_LOOK, Session};

/// True if the command will ask for a confirmation at a terminal.
fn will_prompt(line: &CommandLine) -> bool {
    let Command::Col(command) = &line.command else {
        return false;
    };
    let needs_answer = match command {
        ColCommand::Restore(it) => {
            it.may_change_existing_collection() && !it.force && !it.resume.resume
        }
        ColCommand::Copy(it) => it.write.merge && !it.force && !it.resume.resume,
        ColCommand::Clear(it) => !it.force && !it.resume.resume,
        ColCommand::Check(it) => it.repair && !it.force && !it.resume,
        ColCommand::Rm(it) => !it.force,
        _ => false,
    };
    needs_answer && !line.output.no_input && std::io::stdin().is_terminal()
}

/// The tuning flags of the command, if they apply from its first request on. `None` for a dry run, and for a command
/// that will ask for confirmation.
pub(super) fn tuning_if_unattended(line: &CommandLine) -> Option<&TuningArgs> {
    let is_watched = line.command.is_dry_run() || will_prompt(line);
    if is_watched {
        None
    } else {
        line.command.tuning()
    }
}

impl CommandContext {
    /// A session for listing and choosing the archives of the command; a signal stops it at once.
    pub(super) fn session_for_archive_selection(&self) -> Result<Session> {
        let mut session = self.read_only_session()?;
        if let Some(tuning) = tuning_if_unattended(&self.line) {
            session.policy.patience = tuning.patience();
        }
        Ok(session)
    }

    /// If the command will ask for confirmation, makes `session` give up on an unreachable server within seconds.
    pub(super) fn fail_fast_if_interactive(&self, session: &mut Session) {
        if will_prompt(&self.line) {
            session.policy.first_contact = Some(FIRST_LOOK);
        }
    }
}
