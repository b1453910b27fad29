//! What a job records about its command line besides its request, and how `jobs resume` and `jobs cancel` get it back.
//!
//! A recorded flag is added to the command line unless it is typed there, and a recorded variable to the environment
//! unless it is set there. Secrets are not recorded. What could start a
//! program is used only if nobody else could have written the record.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::PathBuf;

use clap::Args as _;
use serde::{Deserialize, Serialize};

use crate::cli::config::places;
use crate::cli::flags::backups::destination;
use crate::cli::flags::collections::ColCommand;
use crate::cli::flags::job::TuningArgs;
use crate::cli::flags::job_commands::JobsCommand;
use crate::cli::flags::limits::Effect;
use crate::cli::flags::restore::is_latest;
use crate::cli::flags::{Command, CommandLine, Environment, Refusal, env_file};
use crate::cli::run::checkpoint::JobStateLocation;
use crate::cli::run::ping_audience::MonitoredJob;
use crate::commands::request::{Access, Work};
use crate::commands::{JobOrRun, RecordedCommand};
use crate::error::Result;
use crate::journal::StateDir;
use crate::live::lookup::absolute_path;

/// The connection flags that a job records with its command line, by the names of their struct fields. The job's state
/// has the other connection settings.
const CONNECTION_FLAGS: [&str; 4] = ["timeout", "transport", "wait_for_server", INSECURE_FLAG];
const INSECURE_FLAG: &str = "insecure_skip_verify";
const LOG_FLAGS: [&str; 2] = ["log_file", "log_format"];
/// The flags that name files with secrets. Only the paths are recorded.
const KEY_FILE_FLAGS: [&str; 3] = ["decrypt_with", "passphrase_file", "index_key"];
const PATH_FLAGS: [&str; 2] = ["log_file", "metrics_file"];
const HOOK_FLAGS: [&str; 2] = ["on_success", "on_failure"];
/// The flags that a job records in a checkpoint, besides the paths of key files. The limits of the job are in its
/// request.
const FLAGS_RECORDED_IN_CHECKPOINT: [&str; 5] =
    ["timeout", "transport", "wait_for_server", "grace", "report"];
/// The flag `--ping-url`, whose value is not recorded, because the path of the URL is a secret.
const PING_FLAG: &str = "ping_url";

/// What a job records about its invocation besides the request, so that `jobs resume` runs the same way: the flags for
/// tuning, monitoring, the log, the connection and key files, the working directory, and the env file.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct RecordedInvocation {
    /// The values of each flag that was typed or set by its variable.
    flags: BTreeMap<String, Vec<String>>,
    /// The variable of each flag that was set by one.
    variables: BTreeMap<String, String>,
    /// Where hooks run.
    directory: Option<PathBuf>,
    env_file: Option<PathBuf>,
    /// The folder above that of `config.toml`.
    config_home: Option<PathBuf>,
    has_ping: bool,
    /// How a restore has chosen its archives.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selection: Option<String>,
}

/// The settings that a command takes over from the job that it names. Empty if the command names no job.
#[derive(Debug, Default)]
pub(super) struct ResumedJobSettings {
    pub profile: Option<String>,
    /// Where the recorded hooks run.
    pub directory: Option<PathBuf>,
    pub has_ping: bool,
    pub selection: Option<String>,
    /// True if several jobs may run at the same time.
    pub is_parallel: bool,
    /// The most that the job can change, if this command continues it.
    pub effect: Option<Effect>,
    monitored_as: Option<MonitoredJob>,
    pub warnings: Vec<String>,
}

impl ResumedJobSettings {
    /// What the job of `command` is to a monitor. A resumed job counts as what it is.
    pub fn monitored_job(&self, command: &Command) -> MonitoredJob {
        self.monitored_as
            .unwrap_or_else(|| MonitoredJob::of_command(command))
    }

    /// True if a flag or a variable of the command `line` gives an address that hears of its job.
    fn has_given_ping(&self, line: &CommandLine, environment: &Environment) -> bool {
        let job = self.monitored_job(&line.command);
        job.ping_address(line, environment, None).is_some()
    }
}

impl RecordedInvocation {
    pub fn of(line: &CommandLine, environment: &Environment, resumed: &ResumedJobSettings) -> Self {
        let tuning = TuningArgs::augment_args(clap::Command::new(""));
        let of_tuning = tuning.get_arguments().map(|arg| arg.get_id().as_str());
        let ids = of_tuning
            .chain(CONNECTION_FLAGS)
            .chain(LOG_FLAGS)
            .chain(KEY_FILE_FLAGS)
            .filter(|id| *id != PING_FLAG);

        let values = |id: &str| {
            let text = |value: OsString| {
                let absolute = (PATH_FLAGS.contains(&id) || KEY_FILE_FLAGS.contains(&id))
                    .then(|| std::path::absolute(&value).ok());
                absolute
                    .flatten()
                    .map_or(value, OsString::from)
                    .into_string()
                    .ok()
            };
            Some((
                id.to_owned(),
                line.given_flag_values(id)?
                    .into_iter()
                    .map(text)
                    .collect::<Option<_>>()?,
            ))
        };

        let config = places::config_file(environment);
        let is_text = |path: &PathBuf| path.to_str().is_some();
        let flags: BTreeMap<String, Vec<String>> = ids.filter_map(values).collect();
        let variable = |id: &String| {
            Some((
                id.clone(),
                line.globals.variables.get(&flag_name_from_id(id))?.clone(),
            ))
        };

        RecordedInvocation {
            variables: flags.keys().filter_map(variable).collect(),
            flags,
            directory: resumed
                .directory
                .clone()
                .or(std::env::current_dir().ok())
                .filter(is_text),
            env_file: environment
                .get(env_file::USED_PATH_VARIABLE)
                .map(PathBuf::from),
            config_home: config.and_then(|file| Some(file.parent()?.parent()?.to_owned())),
            has_ping: resumed.has_ping || resumed.has_given_ping(line, environment),
            selection: restore_selection_hash(line).or(resumed.selection.clone()),
        }
    }

    /// Keeps only the settings that may be recorded at `place` and trusted when read back. Nothing in a checkpoint
    /// starts a program or chooses a file to write.
    pub fn retain_settings_trusted_at(mut self, place: &JobStateLocation) -> Self {
        if place.0.is_none() {
            return self;
        }
        let is_harmless =
            |id: &str| FLAGS_RECORDED_IN_CHECKPOINT.contains(&id) || KEY_FILE_FLAGS.contains(&id);
        self.flags.retain(|id, _| is_harmless(id));
        RecordedInvocation {
            flags: self.flags,
            has_ping: self.has_ping,
            selection: self.selection,
            ..RecordedInvocation::default()
        }
    }
}

/// Adds to the command line and the environment the settings that the named job has recorded. Starts the program again
/// if the job has recorded an `--env-file`. If the job cannot be read, nothing is added, and the command itself reports
/// that.
pub(super) fn apply_recorded_flags_and_environment(
    words: &[OsString],
    line: CommandLine,
    place: &JobStateLocation,
    environment: &mut Environment,
) -> Result<(CommandLine, ResumedJobSettings), Refusal> {
    let is_resume = line.command.resume_or_finish_flags().is_some();
    let Ok(Some(recorded)) = recorded_command_of_named_job(&line, place, environment) else {
        return Ok((line, ResumedJobSettings::default()));
    };

    let mut resumed = ResumedJobSettings {
        effect: is_resume.then(|| effect_of_job(&recorded)),
        monitored_as: Some(MonitoredJob::of_work(&recorded.request.work)),
        profile: recorded.main.reached.and_then(|reached| reached.profile),
        is_parallel: recorded.request.limits.parallel_collections.get() > 1,
        ..ResumedJobSettings::default()
    };
    let Ok(found) = serde_json::from_value::<RecordedInvocation>(recorded.request.caller) else {
        return Ok((line, resumed));
    };

    let id = &recorded.main.id;
    let found = found.retain_settings_trusted_at(place);
    resumed.selection.clone_from(&found.selection);

    // Recorded settings can start a program, so they count only if nobody else could have written them.
    if !recorded.is_trusted {
        resumed.warnings.push(format!(
            "the folder of job {id} belongs to another user, or others may write to it; its recorded hooks, metrics, log and --env-file are not used" ));
        for hook in HOOK_FLAGS.into_iter().filter(|it| {
            is_resume && found.flags.contains_key(*it) && line.given_flag_values(it).is_none()
        }) {
            resumed.warnings.push(format!(
                "the hook --{} of job {id} is skipped; pass it again to run it",
                flag_name_from_id(hook)
            ));
        }
        return Ok((line, resumed));
    }

    let with_flags = |words: &[OsString], flags: Vec<String>| {
        // After `--` everything is a name.
        let (before, names) = words.split_at(
            words
                .iter()
                .position(|word| word == "--")
                .unwrap_or(words.len()),
        );
        [
            before,
            &flags.into_iter().map(OsString::from).collect::<Vec<_>>(),
            names,
        ]
        .concat()
    };

    let unread_file = if environment.get(env_file::USED_PATH_VARIABLE).is_none() {
        found.env_file
    } else {
        None
    };
    match unread_file {
        Some(path) if path.exists() => {
            let words = with_flags(words, vec![format!("--env-file={}", path.display())]);
            let bare = line.command.resume_without_names().to_variable();
            env_file::restart_with_env_file(&words, environment, bare).map_err(Refusal::Usage)?;
        }
        Some(path) => resumed.warnings.push(format!(
            "job {id} was started with --env-file `{}`, which is missing",
            path.display()
        )),
        None => {}
    }

    let has_config = |home: &PathBuf| home.join("elysiactl/config.toml").exists();
    if let Some(home) = found.config_home.filter(has_config) {
        *environment = environment
            .clone()
            .with("XDG_CONFIG_HOME", &home.to_string_lossy());
    }

    let is_typed = |id: &str| {
        line.given_flag_values(id).is_some()
            && !line.globals.variables.contains_key(&flag_name_from_id(id))
    };
    let mut flags = Vec::new();
    for (id, values) in &found.flags {
        let applies = is_resume || CONNECTION_FLAGS.contains(&id.as_str());
        // The certificate of another server is verified.
        if !applies || is_typed(id) || id == INSECURE_FLAG && is_typed("url") {
            continue;
        }
        if let Some(name) = found.variables.get(id) {
            if environment.get(name).is_none() {
                *environment = environment.clone().with(name, &values.join(","));
            }
            continue;
        }
        flags.extend(values.iter().map(|value| match value.as_str() {
            "true" if !HOOK_FLAGS.contains(&id.as_str()) => format!("--{}", flag_name_from_id(id)),
            value => format!("--{}={value}", flag_name_from_id(id)),
        }));
    }

    resumed.directory = if HOOK_FLAGS.into_iter().any(is_typed) {
        None
    } else {
        found.directory
    };
    resumed.has_ping = found.has_ping;
    if is_resume && found.has_ping && !resumed.has_given_ping(&line, environment) {
        resumed.warnings.push(format!(
            "job {id} was started with --ping-url, whose address is not stored; pass it again, or no ping is sent"
        ));
    }

    let mut completed = CommandLine::parse(with_flags(words, flags), environment)?;
    completed
        .command
        .set_resume_without_names(line.command.resume_without_names());
    Ok((completed, resumed))
}

fn effect_of_job(recorded: &RecordedCommand) -> Effect {
    match &recorded.request.work {
        Work::Backup(all) => Effect::Saves {
            prunes: all.iter().any(|it| it.retention_policy().is_some()),
        },
        _ if recorded.needs.main == Access::Destroy => Effect::Destroys,
        _ => Effect::Adds,
    }
}

fn flag_name_from_id(id: &str) -> String {
    id.replace('_', "-")
}

/// The request of the job that `jobs resume`, `jobs finish` or `jobs cancel` names.
fn recorded_command_of_named_job(
    line: &CommandLine,
    place: &JobStateLocation,
    environment: &Environment,
) -> Result<Option<RecordedCommand>> {
    let jobs = || {
        place.fetch_jobs_before_screen_opens(line)?;
        place
            .path(line, environment)
            .map(|path| StateDir::look(&path))
    };
    let to_resume = |id: &str| {
        let jobs = jobs()?;
        JobOrRun::find(&jobs, id)?
            .command_to_resume(&jobs)
            .map(Some)
    };
    match &line.command {
        Command::Jobs(JobsCommand::Resume(args)) => args.id.as_deref().map_or(Ok(None), to_resume),
        Command::Jobs(JobsCommand::Finish(args)) => to_resume(&args.run_id),
        Command::Jobs(JobsCommand::Cancel(args)) => {
            let jobs = jobs()?;
            match JobOrRun::find(&jobs, &args.id)? {
                JobOrRun::Job(id) => RecordedCommand::load_from_job(
                    &jobs,
                    &crate::commands::state_of_job(&jobs, &id)?,
                )
                .map(Some),
                run => run.command_to_resume(&jobs).map(Some),
            }
        }
        _ => Ok(None),
    }
}

/// A hash of the words that choose the archives and the targets of a restore; `None` if they name fixed archives.
pub(super) fn restore_selection_hash(line: &CommandLine) -> Option<String> {
    let Command::Col(ColCommand::Restore(args)) = &line.command else {
        return None;
    };
    let choice = &args.choice;
    if !choice.selects_by_collection_name() && !args.files.iter().any(|it| is_latest(it)) {
        return None;
    }
    let place = absolute_path(&destination(choice.from.as_ref()?).ok()?).ok()?;
    let mut lists = [
        &args.files,
        &args.names,
        &choice.exclude,
        &choice.use_archive,
    ]
    .map(Vec::clone);
    lists.iter_mut().for_each(|it| it.sort());
    // The time counts as it was typed, because an age means another one in each attempt.
    let point = (
        choice.all,
        choice.latest,
        &choice.run,
        line.given_flag_values("at"),
    );
    let all = serde_json::json!([
        place.trim_end_matches('/'),
        lists,
        point,
        choice.cluster_label,
        args.name_suffix
    ]);
    Some(blake3::hash(all.to_string().as_bytes()).to_string())
}
