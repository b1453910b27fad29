//! Decides which jobs a monitor's address hears of.
//!
//! A monitor waits for the success of a scheduled job, so the success of any other job hides a missed night. The more
//! commands share the place that has the address, the fewer jobs report to it.

use secrecy::SecretString;

use crate::cli::flags::backup::BackupArgs;
use crate::cli::flags::backups::BackupsCommand;
use crate::cli::flags::collections::ColCommand;
use crate::cli::flags::job_commands::JobsCommand;
use crate::cli::flags::{Command, CommandLine, Environment, env_file, variable_name_for_flag};
use crate::commands::request::Work;

const PING_FLAG: &str = "ping-url";

/// What a job is to a monitor.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MonitoredJob {
    /// A backup with all objects, vectors, tenants and properties of its collections.
    WholeBackup,
    /// Another job that runs on a schedule: a drill or a sync.
    Scheduled,
    Other,
}

impl MonitoredJob {
    pub fn of_work(work: &Work) -> Self {
        match work {
            Work::Backup(all) if !all.iter().any(|it| it.omits_part_of_collection()) => {
                Self::WholeBackup
            }
            Work::Drill(_) => Self::Scheduled,
            Work::Copy(all) if all.iter().any(|it| it.sync.is_some()) => Self::Scheduled,
            _ => Self::Other,
        }
    }

    /// The job of a `command` that continues no recorded request, or cannot read it.
    pub fn of_command(command: &Command) -> Self {
        match command {
            Command::Col(ColCommand::Backup(args)) if !has_selection(args) => Self::WholeBackup,
            Command::Col(ColCommand::Copy(args)) if args.changes.sync => Self::Scheduled,
            // A `jobs finish` that finds no job is the failure of a scheduled one.
            Command::Backups(BackupsCommand::Drill(_)) | Command::Jobs(JobsCommand::Finish(_)) => {
                Self::Scheduled
            }
            _ => Self::Other,
        }
    }

    /// The address that hears of this job: that of the flag or its variable, or else that `of_profile`.
    pub fn ping_address(
        self,
        line: &CommandLine,
        environment: &Environment,
        of_profile: Option<SecretString>,
    ) -> Option<SecretString> {
        let given = line.command.monitoring()?.ping_url;
        let is_typed = given.is_some() && !line.globals.variables.contains_key(PING_FLAG);
        let variable = variable_name_for_flag(PING_FLAG);
        let is_of_shell = env_file::variable_from_shell(environment, &variable).is_some();
        match self {
            Self::WholeBackup => given.or(of_profile),
            Self::Scheduled if is_typed || is_of_shell => given,
            Self::Other if is_typed => given,
            Self::Scheduled | Self::Other => None,
        }
    }
}

fn has_selection(args: &BackupArgs) -> bool {
    let selection = &args.selection;
    let subset = selection.subset.subset();
    args.schema_only
        || selection.skip_vectors
        || !selection.tenants.is_empty()
        || subset.selects_objects()
        || !subset.properties.is_empty()
}

#[cfg(test)]
mod tests {
    use std::ffi::OsString;

    use super::*;

    #[test]
    fn a_typed_address_hears_of_every_job_and_a_variable_of_scheduled_ones() {
        for (words, expected) in [
            ("col backup --all --skip-inactive", [true; 4]),
            ("col backup A", [true; 4]),
            ("backups drill", [true, true, false, false]),
            ("col copy A B --sync", [true, true, false, false]),
            ("col backup A --schema-only", [true, false, false, false]),
            ("col backup A --tenant a", [true, false, false, false]),
            ("col backup A --where a=1", [true, false, false, false]),
            ("col backup A --property a", [true, false, false, false]),
            ("col backup A --skip-vectors", [true, false, false, false]),
            ("col restore f", [true, false, false, false]),
            ("col copy A B", [true, false, false, false]),
            ("col clear A", [true, false, false, false]),
        ] {
            let hears = |flag: &str, variables: &[(&str, &str)], of_profile: Option<&str>| {
                let environment = Environment::of(variables.iter().copied());
                let all = format!("elysiactl {words} {flag}");
                let all = all.split_whitespace().map(OsString::from);
                let line = CommandLine::parse(all, &environment).unwrap();
                let job = MonitoredJob::of_command(&line.command);
                job.ping_address(&line, &environment, of_profile.map(SecretString::from))
                    .is_some()
            };
            let of_file = [
                ("ELYSIACTL_PING_URL", "address"),
                ("ELYSIACTL_ENV_FILE_USED", "/env"),
                ("ELYSIACTL_ENV_FILE_NAMES", "ELYSIACTL_PING_URL"),
            ];
            let found = [
                hears("--ping-url address", &[], None),
                hears("", &of_file[..1], None),
                hears("", &of_file, None),
                hears("", &[], Some("address")),
            ];
            assert_eq!(found, expected, "{words}");
        }
    }
}
