//! The lines for the crontab that `config init` prints.
//!
//! Cron starts a command with almost no variables. So the line carries those that the trial has run with, and a warning
//! names each one that it cannot carry.

use std::path::{Path, PathBuf};

use super::CommandContext;
use crate::cli::config::profile::Profile;
use crate::cli::flags::{Environment, env_file};
use crate::error::{IoContext as _, Result};
use crate::inventory::quoted;
use crate::journal::KeyFrom;
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::storage;

const DIRECTORY_VARIABLES: [&str; 2] = ["XDG_CONFIG_HOME", "XDG_STATE_HOME"];

/// The variables with the paths of trusted certificates. The paths may be relative, and `SSL_CERT_DIR` is a list.
const CERTIFICATE_VARIABLES: [&str; 2] = ["SSL_CERT_FILE", "SSL_CERT_DIR"];

const PROXY_VARIABLES: &str =
    "HTTP_PROXY http_proxy HTTPS_PROXY https_proxy ALL_PROXY all_proxy NO_PROXY no_proxy";

/// The maximum length of a command in a crontab. Vixie cron and its descendants refuse or cut a longer command.
const MAX_COMMAND_LENGTH: usize = 998;

/// The crontab lines for the status check and the backup. Both commands are silent when all is well, so cron sends mail
/// only about problems.
pub(super) struct CrontabLines {
    pub status: String,
    pub backup: String,
}

/// The lines for a backup with this profile every night, and for a check every morning.
pub(super) fn build_crontab_lines(run: &CommandContext, profile: &Profile) -> Result<CrontabLines> {
    let flags = [
        run.profile_flags(),
        run.flags_to_repeat("transport timeout"),
        run.path_flags_to_repeat("state_dir"),
        run.insecure_flag(),
    ]
    .concat();
    let flags = String::from_iter(flags.iter().map(ToString::to_string));
    let variables = variable_assignments(run, profile);
    let program = quoted(&invoked_program_path(&run.environment)?.to_string_lossy());
    // For cron, `%` ends the command.
    let [status, backup] = [
        format!("out=$({variables}{program} status{flags} 2>&1) || echo \"$out\""),
        format!("{variables}{program} col backup{flags} -q > /dev/null"),
    ]
    .map(|it| it.replace('%', "\\%"));
    if status.len() > MAX_COMMAND_LENGTH {
        run.screen.warn(
            "the line is too long for cron; put each of its variables on a line of its own above it",
        );
    }
    Ok(CrontabLines {
        status: format!("30 8 * * * {status}"),
        backup: format!("30 2 * * * {backup}"),
    })
}

/// Warns of the secrets that the trial has taken from the variables of this shell, and that the lines lack: the API `key`,
/// and the credentials for the destination `place`. Call it right after the lines are printed.
pub(super) fn warn_of_shell_dependencies(run: &CommandContext, key: &KeyFrom, place: &Path) {
    let environment = &run.environment;
    let warn = |needed: &str, advice: &str| {
        run.screen.warn(&format!(
            "the scheduled backup needs {needed}, and cron has none of this shell's variables; {advice}"
        ))
    };
    let is_of_shell = |name: &str| env_file::variable_from_shell(environment, name).is_some();

    if let KeyFrom::Variable(key) = key
        && let Some(address) = address_variable(environment)
        && (is_of_shell(key) || is_of_shell(address))
    {
        let file = Flag::Repeated("api-key-file".to_owned(), "FILE".to_owned());
        let init = PrintedCommand::new(Verb::ChangeProfile).with([file]);
        warn(
            &format!("`{key}` and `{address}`"),
            &format!(
                "write the key into a file and run `{init}`, or pass the variables with --env-file"
            ),
        );
    }
    if storage::is_remote(place) && environment.get(env_file::USED_PATH_VARIABLE).is_none() {
        warn(
            "the credentials of the object store",
            "--env-file reads them from a file",
        );
    }
}

/// The name of the variable that is set to the address of the server.
pub(super) fn address_variable(environment: &Environment) -> Option<&'static str> {
    let mut names = env_file::ADDRESSES.iter().copied();
    names.find(|it| environment.get(it).is_some())
}

/// The `NAME=VALUE` assignments that a crontab line needs, each followed by a space.
fn variable_assignments(run: &CommandContext, profile: &Profile) -> String {
    let environment = &run.environment;
    let of_shell = |name| Some((name, env_file::variable_from_shell(environment, name)?));
    let mut all = Vec::new();
    for (name, value) in DIRECTORY_VARIABLES.into_iter().filter_map(of_shell) {
        all.push((name, value.to_owned()));
    }
    for (name, value) in CERTIFICATE_VARIABLES.into_iter().filter_map(of_shell) {
        all.push((name, join_path_list(split_into_absolute_paths(value))));
    }
    for (name, value) in PROXY_VARIABLES.split(' ').filter_map(of_shell) {
        if value.contains('@') {
            run.screen.warn(&format!(
                "`{name}` has credentials, so the line for cron leaves it out; if the backup \
                 needs this proxy, write the variable into a file and pass --env-file"
            ));
        } else {
            all.push((name, value.to_owned()));
        }
    }
    let hooks = &profile.hooks;
    let commands = [
        &profile.api_key_command,
        &hooks.on_success,
        &hooks.on_failure,
    ];
    // Cron sets its own `PATH`, which wins over that of --env-file.
    if let Some(folders) = environment.get("PATH")
        && commands.iter().any(|it| it.is_some())
    {
        all.push(("PATH", join_path_list(split_into_absolute_paths(folders))));
    }
    let assignment = |(name, value): (&str, String)| format!("{name}={} ", quoted(&value));
    all.into_iter().map(assignment).collect()
}

/// Splits a colon-separated list of paths, makes each path absolute, and drops duplicates.
fn split_into_absolute_paths(list: &str) -> Vec<PathBuf> {
    let mut paths = Vec::new();
    for path in list.split(':').flat_map(std::path::absolute) {
        if !paths.contains(&path) {
            paths.push(path);
        }
    }
    paths
}

fn join_path_list(paths: Vec<PathBuf>) -> String {
    Vec::from_iter(paths.iter().map(|it| it.to_string_lossy())).join(":")
}

/// The path by which the user has started this program. Its symbolic links stay, because an upgrade points them at
/// another file and deletes this one.
fn invoked_program_path(environment: &Environment) -> Result<PathBuf> {
    let real = std::env::current_exe()
        .and_then(|it| it.canonicalize())
        .doing(|| "cannot find the path of elysiactl".to_owned())?;
    let typed = PathBuf::from(std::env::args_os().next().unwrap_or_default());
    let folders = if typed.parent() == Some(Path::new("")) {
        split_into_absolute_paths(environment.get("PATH").unwrap_or_default())
    } else {
        // Only the shell knows the links on the way to the working directory.
        Vec::from_iter(
            environment
                .get("PWD")
                .into_iter()
                .chain(["."])
                .map(PathBuf::from),
        )
    };
    let mut candidates = folders
        .iter()
        .flat_map(|it| std::path::absolute(it.join(&typed)));
    let found = candidates.find(|path| path.canonicalize().is_ok_and(|target| target == real));
    Ok(found.unwrap_or(real))
}
