//! Acts on the limits that cannot be read: stops the command, or lets a backup save without deleting anything.
//!
//! `flags::limits` finds them. This module tells it what the profile and a resumed job add to the command.

use std::ffi::OsString;

use super::from_profile::ProfileAdditions;
use super::keys::key_settings_with_profile;
use super::{CommandContext, CommandOutcome};
use crate::api::Request;
use crate::cli::config::backups::{RETENTION_KEYS, flag_name_for_key};
use crate::cli::config::find_named_or_default_profile;
use crate::cli::exit::ExitCode;
use crate::cli::flags::limits::{Circumstances, Effect, UnreadableLimit, find_unreadable_limits};
use crate::cli::flags::{CommandLine, Environment};
use crate::commands::request::{KeptPeriods, Work};
use crate::error::Result;

/// The unreadable limits of the command `line`, which the profile has completed from the `typed` words.
pub(super) fn unreadable_limits_of_command(
    typed: &[OsString],
    line: &CommandLine,
    environment: &Environment,
    from_profile: &ProfileAdditions,
) -> Vec<UnreadableLimit> {
    let mut effect = Effect::of(&line.command);
    if effect == Effect::Reads {
        return Vec::new();
    }
    let mut borrowed_flags = Vec::new();
    if let Effect::Saves { prunes } = &mut effect {
        *prunes |= from_profile.periods != KeptPeriods::default();
        if *prunes && from_profile.table.is_some() {
            let keys = RETENTION_KEYS.split(' ').filter(|it| *it != "keep_last");
            let of_jobs = from_profile.keep_jobs.map(|_| "keep_jobs");
            borrowed_flags.extend(keys.chain(of_jobs).map(flag_name_for_key));
        }
    }

    // The command reports a mistake in the profile when it needs the profile.
    let name = line.globals.connection.profile.as_deref();
    let named = name.and_then(|_| find_named_or_default_profile(name, environment).ok()?);
    let keys = key_settings_with_profile(line, environment).unwrap_or_default();
    let circumstances = Circumstances {
        effect,
        has_profile_address: named.is_some_and(|it| it.url.is_some()),
        is_encrypted: !keys.encrypt_to.is_empty() || keys.passphrase_file.is_some(),
        borrowed_flags,
    };
    find_unreadable_limits(typed, line, environment, &circumstances)
}

/// The unreadable limits of a `jobs resume` or a `jobs finish`, whose job has this `effect`.
pub(super) fn unreadable_limits_of_resume(
    line: &CommandLine,
    environment: &Environment,
    effect: Effect,
) -> Vec<UnreadableLimit> {
    let circumstances = Circumstances {
        effect,
        has_profile_address: false,
        is_encrypted: false,
        borrowed_flags: Vec::new(),
    };
    find_unreadable_limits(&line.words, line, environment, &circumstances)
}

impl CommandContext {
    /// Fails if a limit cannot be read that the command must not do without.
    pub(super) fn refuse_unreadable_limits(&self) -> Result<()> {
        let stopping = self.unreadable_limits.iter().find(|it| it.stops);
        stopping.map_or(Ok(()), |limit| Err(limit.to_error()))
    }

    /// Keeps a backup with an unreadable limit from deleting archives. The request records that for a resume.
    pub(super) fn forbid_pruning_if_limit_unreadable(&self, request: &mut Request) {
        let (Some(limit), Work::Backup(all)) = (self.unreadable_limits.first(), &mut request.work)
        else {
            return;
        };
        request.unreadable_limit = Some(format!("{}; {}", limit.message, limit.hint));
        if self.is_dry_run() {
            // The plan would announce the prune. A real backup keeps its options, because they identify its run.
            for options in all {
                options.keep_last = None;
                options.keep_periods = KeptPeriods::default();
            }
        }
    }

    /// Makes the result of a backup with an unreadable limit incomplete, and says why.
    pub(super) fn report_unreadable_limit(&self, request: &Request, done: &mut CommandOutcome) {
        let Some(why) = &request.unreadable_limit else {
            return;
        };
        self.screen.warn(&format!(
            "this backup deletes no old archives, because {why}"
        ));
        if done.code == ExitCode::DONE && !done.is_step {
            done.code = ExitCode::INCOMPLETE;
        }
    }
}
