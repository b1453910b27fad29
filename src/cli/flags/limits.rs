//! Finds the limits of a command that cannot be read: an empty value, or a variable with a misspelt name.
//!
//! Every flag is a *limit*, unless [`HARMLESS_FLAGS`] has it, so a new flag is safe by default. A container that gets
//! `ELYSIACTL_TENANT` from a missing value must not clear every tenant. A variable counts only if the command would read
//! it with a proper name and value.

use std::ffi::OsString;

use clap::builder::ValueParser;
use clap::parser::ValueSource;
use clap::{Arg, ArgMatches};

use super::backups::BackupsCommand;
use super::collections::ColCommand;
use super::copy::CopyArgs;
use super::environment::{
    COMMAND_LINE_ONLY_FLAGS, FLAGS_FAILING_WITHOUT_PREREQUISITES, flags_conflict, ignores_variable,
};
use super::job_commands::JobsCommand;
use super::receiver::{OnConflict, WriteFlags};
use super::requirements::missing_arguments;
use super::restore::RestoreArgs;
use super::setup::ConfigCommand;
use super::suggestions::{distance_if_near, is_safe_to_suggest, unknown_variables};
use super::{Command, CommandLine, Environment, env_file, variable_name_for_flag};
use crate::cli::usage::usage_error_nothing_changed;
use crate::error::Error;

/// The flags that never decide what is deleted or overwritten.
pub(super) const HARMLESS_FLAGS: [&str; 3] = [
    // Tuning, and the way to a server that another flag has chosen.
    "batch-size workers rate max-memory retry-for grace allow-degraded parallel-collections part-size format compress \
     compression timeout wait-for-server transport grpc-url target-grpc-url",
    // Reports.
    "help json quiet verbose color log-file log-format report note metrics-listen metrics-file on-success on-failure \
     hook-timeout ping-url",
    // Credentials.
    "api-key-file token-file header ca-cert client-cert client-key target-api-key-file target-token-file target-header \
     target-client-cert target-client-key decrypt-with index-key",
];

/// The limits that choose the server, or the settings that name it.
const ADDRESS_FLAGS: [&str; 3] = ["url", "profile", "env-file"];
/// The limits that encrypt new archives.
const ENCRYPTION_FLAGS: [&str; 2] = ["encrypt-to", "passphrase-file"];

/// The most that a command can change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    /// The command changes nothing, so it has no limits.
    Reads,
    /// The command only adds something. An empty value counts as unset.
    Adds,
    /// The command is a backup, and deletes old archives afterwards if it `prunes`.
    Saves { prunes: bool },
    /// The command deletes or overwrites.
    Destroys,
}

/// What the limits of a command depend on, besides its words and its variables.
#[derive(Clone, Debug)]
pub(crate) struct Circumstances {
    pub effect: Effect,
    /// True if the command names a profile that has an address, which no variable can replace.
    pub has_profile_address: bool,
    /// True if a flag, a variable or the profile encrypts new archives.
    pub is_encrypted: bool,
    /// The flags of other commands whose variables this one reads, as a backup does for the retention of its profile.
    pub borrowed_flags: Vec<String>,
}

/// A limit that the user has tried to set, and that the command does not get.
#[derive(Clone, Debug)]
pub(crate) struct UnreadableLimit {
    /// The variable that is empty or misspelt, or the flag that is typed with an empty value.
    pub name: String,
    /// True if the command must not start. Otherwise it is a backup, which saves and deletes nothing.
    pub stops: bool,
    pub message: String,
    pub hint: String,
}

impl UnreadableLimit {
    pub fn to_error(&self) -> Error {
        usage_error_nothing_changed(&self.message).with_hint(&self.hint)
    }
}

impl Effect {
    /// The effect of `command` by its flags. A dry run counts as the real one. `jobs resume` and `jobs finish` have the
    /// effect of their job, which is not known here.
    pub fn of(command: &Command) -> Effect {
        let destroys = match command {
            Command::Col(ColCommand::Backup(args)) => {
                let prunes = args.archive.keep_last.is_some();
                return Effect::Saves { prunes };
            }
            Command::Col(ColCommand::Clear(_) | ColCommand::Rm(_))
            | Command::Backups(BackupsCommand::Prune(_) | BackupsCommand::Rm(_))
            | Command::Jobs(JobsCommand::Prune(_)) => true,
            Command::Col(ColCommand::Check(args)) if args.repair => true,
            Command::Col(ColCommand::Verify(args)) if args.reseal || args.salvage.is_some() => {
                args.reseal
            }
            Command::Col(ColCommand::Restore(args)) => {
                restore_overwrites(args) || args.resume.restart || args.retry_rejects.is_some()
            }
            Command::Col(ColCommand::Copy(args)) => {
                merge_of_copy_overwrites(args) || args.changes.sync || args.resume.restart
            }
            Command::Jobs(JobsCommand::Cancel(args)) => args.remove_target,
            Command::Config(ConfigCommand::Init(args)) => args.force,
            Command::Col(ColCommand::Create(_))
            | Command::Backups(BackupsCommand::Drill(_) | BackupsCommand::Rekey(_)) => false,
            _ => return Effect::Reads,
        };
        if destroys {
            Effect::Destroys
        } else {
            Effect::Adds
        }
    }

    fn deletes(self) -> bool {
        matches!(self, Effect::Destroys | Effect::Saves { prunes: true })
    }
}

fn merge_overwrites(flags: &WriteFlags) -> bool {
    flags.merge && !matches!(flags.on_conflict, OnConflict::Skip | OnConflict::Fail)
}

/// True if the restore may overwrite or delete existing objects.
pub(crate) fn restore_overwrites(args: &RestoreArgs) -> bool {
    args.replace || merge_overwrites(&args.write)
}

/// True if the copy is a merge that may overwrite or delete existing objects, as every catch-up does.
pub(crate) fn merge_of_copy_overwrites(args: &CopyArgs) -> bool {
    let catches_up = args.changes.catch_up || args.changes.block_writes;
    merge_overwrites(&args.write) || args.write.merge && catches_up
}

pub(super) fn is_harmless(flag: &str) -> bool {
    let mut all = HARMLESS_FLAGS.iter().flat_map(|it| it.split_whitespace());
    all.any(|it| it == flag)
}

/// The limits of `line` that cannot be read. `typed` are its words without those that the profile has added.
pub(crate) fn find_unreadable_limits(
    typed: &[OsString],
    line: &CommandLine,
    environment: &Environment,
    circumstances: &Circumstances,
) -> Vec<UnreadableLimit> {
    if circumstances.effect == Effect::Reads {
        return Vec::new();
    }
    let own = line.definition.get_arguments().filter_map(Arg::get_long);
    let borrowed = circumstances.borrowed_flags.iter().map(String::as_str);
    let (harmless, limits): (Vec<&str>, Vec<&str>) =
        own.chain(borrowed).partition(|flag| is_harmless(flag));
    let search = LimitSearch {
        typed,
        line,
        environment,
        circumstances,
    };

    let mut found = Vec::new();
    for flag in &limits {
        found.extend(search.empty_value(flag));
        found.extend(search.empty_variable(flag));
    }
    for variable in unknown_variables(environment) {
        found.extend(search.misspelt_variable(variable, &limits, &harmless));
    }
    found
}

/// One command line, whose limits are examined one by one.
struct LimitSearch<'a> {
    typed: &'a [OsString],
    line: &'a CommandLine,
    environment: &'a Environment,
    circumstances: &'a Circumstances,
}

impl LimitSearch<'_> {
    /// Finds a value of `flag` that has nothing but blanks and commas, or that is a list of new names without entries.
    fn empty_value(&self, flag: &str) -> Option<UnreadableLimit> {
        let arg = self.arg(flag)?;
        if !self.circumstances.effect.deletes() || !arg.get_action().takes_values() {
            return None;
        }
        let values = self.line.given_flag_values(arg.get_id().as_str())?;
        let is_blank = |value: &OsString| {
            let text = value.to_string_lossy();
            text.chars().all(|it| it == ',' || it.is_whitespace())
        };
        let has_no_entries = match &self.line.command {
            Command::Col(ColCommand::Restore(args)) if flag == "name" => args.names.is_empty(),
            Command::Col(ColCommand::Copy(args)) if flag == "name" => args.names.is_empty(),
            _ => false,
        };
        if !has_no_entries && !values.iter().any(is_blank) {
            return None;
        }
        if let Some(variable) = self.line.globals.variables.get(flag) {
            return Some(self.empty_variable_limit(flag, variable));
        }
        Some(UnreadableLimit {
            name: format!("--{flag}"),
            stops: self.stops(flag),
            message: format!("--{flag} is empty, {}", self.danger(flag)),
            hint: format!("check the variable or the command that gives --{flag} its value"),
        })
    }

    fn empty_variable(&self, flag: &str) -> Option<UnreadableLimit> {
        let Circumstances {
            effect,
            is_encrypted,
            ..
        } = *self.circumstances;
        let matters = if ENCRYPTION_FLAGS.contains(&flag) {
            !is_encrypted
        } else {
            effect.deletes() || effect != Effect::Adds && ADDRESS_FLAGS.contains(&flag)
        };
        let variable = if flag == "url" {
            let mut names = env_file::ADDRESSES.into_iter();
            let is_present = |name: &&str| {
                self.environment.get(name).is_some() || self.environment.is_set_and_empty(name)
            };
            names.find(is_present)?.to_owned()
        } else {
            variable_name_for_flag(flag)
        };
        let is_unreadable = matters
            && self.environment.is_set_and_empty(&variable)
            && self.would_read_variable(flag);
        is_unreadable.then(|| self.empty_variable_limit(flag, &variable))
    }

    fn empty_variable_limit(&self, flag: &str, variable: &str) -> UnreadableLimit {
        UnreadableLimit {
            name: variable.to_owned(),
            stops: self.stops(flag),
            message: format!("`{variable}` is empty, {}", self.danger(flag)),
            hint: format!("give `{variable}` a value, or unset it to do without --{flag}"),
        }
    }

    /// Finds the limit whose variable is nearest to this unknown one, unless that of a harmless flag is nearer.
    fn misspelt_variable(
        &self,
        variable: &str,
        limits: &[&str],
        harmless: &[&str],
    ) -> Option<UnreadableLimit> {
        if self.environment.is_set_and_empty(variable) && !self.circumstances.effect.deletes() {
            return None;
        }
        let distance = |flag: &str| distance_if_near(variable, flag);
        let to_harmless = harmless.iter().filter_map(|flag| distance(flag)).min();
        let near = limits
            .iter()
            .filter_map(|flag| Some((distance(flag)?, *flag)));
        let (_, flag) = near
            .filter(|(to_limit, _)| to_harmless.is_none_or(|it| *to_limit <= it))
            .filter(|(_, flag)| is_safe_to_suggest(flag) && self.would_read_variable(flag))
            .min()?;
        let meant = variable_name_for_flag(flag);
        Some(UnreadableLimit {
            name: variable.to_owned(),
            stops: self.stops(flag),
            message: format!("`{variable}` is unknown, and may be meant to set --{flag}"),
            hint: format!("rename `{variable}` to `{meant}`, or unset it"),
        })
    }

    /// True if the command must not start without this limit. A missed backup is a loss too, so a backup stops only if it
    /// may save another server, or write a plain archive.
    fn stops(&self, flag: &str) -> bool {
        !matches!(self.circumstances.effect, Effect::Saves { .. })
            || ADDRESS_FLAGS.contains(&flag)
            || ENCRYPTION_FLAGS.contains(&flag)
    }

    /// The end of the sentence that says that `flag` is empty.
    fn danger(&self, flag: &str) -> &'static str {
        match self.circumstances.effect {
            _ if ENCRYPTION_FLAGS.contains(&flag) => "so the archive would not be encrypted",
            Effect::Saves { .. } if self.stops(flag) => "so the backup may save another server",
            Effect::Saves { .. } => "and may be meant to limit the backup",
            _ => "and this command deletes or overwrites",
        }
    }

    /// True if a proper variable for `flag` would have an effect on this command.
    fn would_read_variable(&self, flag: &str) -> bool {
        let Some(arg) = self.arg(flag) else {
            // A borrowed flag cannot be typed.
            return true;
        };
        let definition = &self.line.definition;
        let overrules = |other: &Arg| {
            (other.get_id() == arg.get_id() || flags_conflict(definition, arg, other))
                && self.is_typed(other)
        };
        !COMMAND_LINE_ONLY_FLAGS.contains(&flag)
            && !ignores_variable(&self.line.path(), flag)
            && self.uses_setting(flag)
            && !definition.get_arguments().any(overrules)
            && (FLAGS_FAILING_WITHOUT_PREREQUISITES.contains(&flag) || self.has_prerequisites(arg))
    }

    /// False if the command has `flag`, but takes that setting from elsewhere or does not need it.
    fn uses_setting(&self, flag: &str) -> bool {
        let command = &self.line.command;
        match (flag, command) {
            // The job has recorded them.
            (
                "url" | "profile" | "env-file",
                Command::Jobs(
                    JobsCommand::Resume(_) | JobsCommand::Finish(_) | JobsCommand::Cancel(_),
                ),
            ) => false,
            ("url", _) => !self.circumstances.has_profile_address && has_unnamed_server(command),
            ("profile", Command::Col(ColCommand::Copy(_))) => has_unnamed_server(command),
            // The flag is no longer among the words when the file has been read.
            ("env-file", _) => self.environment.get(env_file::USED_PATH_VARIABLE).is_none(),
            ("target-url", Command::Col(ColCommand::Copy(args))) => {
                args.to.is_none() && !names_target_server(args)
            }
            ("backup-to", Command::Col(ColCommand::Restore(args))) => args.replace,
            _ if ENCRYPTION_FLAGS.contains(&flag) => chooses_encryption(command),
            _ => true,
        }
    }

    /// True if the command has all flags that `arg` requires. clap does not tell what a flag requires, so this parses the
    /// given flags together with `arg`, and accepts any values.
    fn has_prerequisites(&self, arg: &Arg) -> bool {
        let definition = &self.line.definition;
        let word = |it: &Arg| match it.get_long() {
            Some(flag) if it.get_action().takes_values() => format!("--{flag}=any"),
            Some(flag) => format!("--{flag}"),
            None => "any".to_owned(),
        };
        let is_used = |it: &&Arg| it.get_id() == arg.get_id() || is_given(self.matches(), it);
        let words = definition.get_arguments().filter(is_used).map(word);
        let tolerant = definition.clone().no_binary_name(true).mut_args(|it| {
            if it.get_action().takes_values() {
                it.value_parser(ValueParser::os_string())
            } else {
                it
            }
        });
        missing_arguments(&tolerant.try_get_matches_from(words)).is_empty()
    }

    /// True if the user has typed `arg`, and neither a variable nor the profile gives it a value.
    fn is_typed(&self, arg: &Arg) -> bool {
        let is_from_elsewhere = |flag: &str| {
            let added = self.line.words.iter().filter(|it| !self.typed.contains(it));
            let mut added = added.filter_map(|it| it.to_str()?.strip_prefix("--"));
            self.line.globals.variables.contains_key(flag)
                || added.any(|it| it.split('=').next() == Some(flag))
        };
        is_given(self.matches(), arg) && !arg.get_long().is_some_and(is_from_elsewhere)
    }

    fn arg(&self, flag: &str) -> Option<&Arg> {
        let mut all = self.line.definition.get_arguments();
        all.find(|it| it.get_long() == Some(flag))
    }

    fn matches(&self) -> &ArgMatches {
        self.line.innermost_matches()
    }
}

fn is_given(matches: &ArgMatches, arg: &Arg) -> bool {
    matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine)
}

/// True if the command works on a server for which it has no profile in front of a name, no `--target-url` and no record.
fn has_unnamed_server(command: &Command) -> bool {
    match command {
        Command::Col(ColCommand::Copy(args)) => {
            let names_source = args.ends.first().is_some_and(|it| it.contains(':'));
            !names_source
                || args.to.is_none()
                    && !names_target_server(args)
                    && args.server.target_url.is_none()
        }
        Command::Col(ColCommand::Restore(args)) => args.retry_rejects.is_none(),
        Command::Col(ColCommand::Verify(args)) => args.live.is_some(),
        Command::Col(_) | Command::Config(_) | Command::Backups(BackupsCommand::Drill(_)) => true,
        _ => false,
    }
}

/// True if the target of a copy without `--to` has a profile in front of its name.
fn names_target_server(args: &CopyArgs) -> bool {
    args.ends.last().is_some_and(|it| it.contains(':'))
}

/// True if the command decides whether new archives are encrypted. A resumed job has recorded that.
fn chooses_encryption(command: &Command) -> bool {
    match command {
        Command::Col(ColCommand::Backup(args)) => !args.names_nothing,
        Command::Col(ColCommand::Clear(args)) => args.backup_to.is_some(),
        Command::Col(ColCommand::Restore(args)) => args.replace && args.backup_to.is_some(),
        Command::Config(ConfigCommand::Init(_)) => true,
        _ => false,
    }
}
