//! Tells `printed` what the commands in hints take over from the running command.

use std::path::{Path, PathBuf};

use crate::cli::flags::collections::ColCommand;
use crate::cli::flags::{Command, CommandLine, Environment, env_file};
use crate::cli::run::checkpoint::JobStateLocation;
use crate::cli::run::{CommandContext, connect};
use crate::commands::any_job_awaits_other_archive;
use crate::journal::{KeyFrom, Reached, StateDir};
use crate::printed::{self, Flag, PlaceFlags, ServerFlags, quoted};

/// Lets printed commands find the jobs and the archives of the command `line`, whose jobs are at `place`.
pub(super) fn set_printed_command_locations(
    line: &CommandLine,
    environment: &Environment,
    place: &JobStateLocation,
) {
    let shown = |path: &Path| path.to_string_lossy().into_owned();
    let given = |id: &str| {
        let values = line.given_flag_values(id).into_iter().flatten();
        values.map(|it| it.to_string_lossy().into_owned())
    };

    let mut jobs = Vec::new();
    if let Some(checkpoint) = &place.0 {
        // A job records its variables and its keys, but these are needed to read that record.
        let key = line
            .command
            .checkpoint_flags()
            .and_then(|it| it.index_key.as_deref());
        jobs.push(Flag::Checkpoint(shown(checkpoint.path_or_url())));
        jobs.extend(key.map(|it| Flag::Repeated("index-key".to_owned(), printed::absolute(it))));
        jobs.extend(env_file_flag(environment));
    } else if let Some(path) = connect::explicit_state_dir(&line.globals, environment) {
        jobs.push(Flag::StateDir(shown(&path)));
    }

    let is_backup = matches!(line.command, Command::Col(ColCommand::Backup(_)));
    let destination = given(if is_backup { "output" } else { "from" }).find(|it| it != "-");

    let mut inputs =
        Vec::from_iter(given("vector_type").map(|it| Flag::Repeated("vector-type".to_owned(), it)));
    for id in ["schema", "schema_patch"] {
        // A pipe cannot be read a second time.
        let files = given(id).filter(|it| Path::new(it).is_file());
        inputs.extend(
            files.map(|it| Flag::Repeated(id.replace('_', "-"), printed::absolute(it.as_ref()))),
        );
    }

    let new_jobs = match (&line.command, &place.0) {
        (Command::Col(ColCommand::Restore(_)), Some(_)) => jobs.clone(),
        _ => given("state_dir")
            .map(|it| Flag::StateDir(printed::absolute(it.as_ref())))
            .collect(),
    };

    printed::set_place_flags(PlaceFlags {
        jobs,
        new_jobs,
        archives: Vec::from_iter(destination.map(Flag::From)),
        label: given("cluster_label").map(Flag::ClusterLabel).collect(),
        inputs,
    });
}

fn env_file_flag(environment: &Environment) -> Option<Flag> {
    let file = environment.get(env_file::USED_PATH_VARIABLE)?;
    Some(Flag::Repeated("env-file".to_owned(), file.to_owned()))
}

impl CommandContext {
    /// Lets printed commands repeat this one, and reach its server.
    pub(super) fn set_printed_command_line(&self) {
        printed::set_typed_words(self.arguments_to_repeat());
        printed::set_server_flags(self.server_flags_to_repeat());
    }

    /// Lets printed commands reach the server as a resumed job has recorded it, whatever the environment says.
    pub(super) fn set_printed_server_from_job(&self, reached: &Reached) {
        let shown = |path: &PathBuf| path.display().to_string();
        let key = match &reached.key {
            KeyFrom::TokenFile(path) => ("token-file", Some(shown(path))),
            KeyFrom::KeyFile(path) => ("api-key-file", Some(shown(path))),
            _ => ("api-key-file", None),
        };
        let connection = [
            ("url", Some(reached.url.clone())),
            ("grpc-url", reached.grpc_url.clone()),
            key,
            ("ca-cert", reached.ca_cert.as_ref().map(shown)),
            ("client-cert", reached.client_cert.as_ref().map(shown)),
            ("client-key", reached.client_key.as_ref().map(shown)),
        ];
        let flag =
            |(name, value): (&str, Option<String>)| Some(Flag::Repeated(name.into(), value?));
        let profile = flag(("profile", reached.profile.clone())).into_iter();
        printed::set_server_flags(ServerFlags {
            profile: profile.chain(env_file_flag(&self.environment)).collect(),
            connection: Vec::from_iter(
                connection
                    .into_iter()
                    .filter_map(flag)
                    .chain(self.insecure_flag()),
            ),
            ..self.server_flags_to_repeat()
        });
        printed::set_server_address(&reached.url);
    }

    /// The arguments of this process without secrets, for a printed command that repeats it. A restore gets `--resume`
    /// if a job is waiting for another archive.
    fn arguments_to_repeat(&self) -> Vec<String> {
        let typed = std::env::args_os().skip(1);
        let mut words = without_secrets(typed.map(|word| word.to_string_lossy().into_owned()));
        // The program has started itself again without this flag.
        if let Some(path) = self.environment.get(env_file::USED_PATH_VARIABLE) {
            words.push(format!("--env-file {}", quoted(path)));
        }
        if let Command::Col(ColCommand::Restore(args)) = &self.line.command
            && !(args.resume.resume || args.resume.restart)
            && self
                .state_dir()
                .is_ok_and(|path| any_job_awaits_other_archive(&StateDir::look(&path)))
        {
            words.push("--resume".to_owned());
        }
        words
    }

    fn server_flags_to_repeat(&self) -> ServerFlags {
        let files =
            self.path_flags_to_repeat("api_key_file token_file ca_cert client_cert client_key");
        let of_target =
            "target_api_key_file target_token_file target_client_cert target_client_key";
        ServerFlags {
            profile: self.profile_flags(),
            connection: [
                self.flags_to_repeat("url grpc_url"),
                files,
                self.insecure_flag(),
            ]
            .concat(),
            target: [
                self.flags_to_repeat("target_grpc_url"),
                self.path_flags_to_repeat(of_target),
            ]
            .concat(),
            keys: self.path_flags_to_repeat("decrypt_with passphrase_file"),
        }
    }

    /// `--insecure-skip-verify`, if this command has it.
    pub(super) fn insecure_flag(&self) -> Vec<Flag> {
        let is_insecure = self.line.globals.connection.insecure_skip_verify;
        Vec::from_iter(is_insecure.then_some(Flag::InsecureSkipVerify))
    }

    /// `--profile` and `--env-file` as this command has them, so that a printed command gets the same settings.
    pub(super) fn profile_flags(&self) -> Vec<Flag> {
        let profile = self.flags_to_repeat("profile").into_iter();
        profile.chain(env_file_flag(&self.environment)).collect()
    }

    /// The flags among `ids` that this command has, for use in a printed command. `ids` are the names of their struct
    /// fields.
    pub(super) fn flags_to_repeat(&self, ids: &str) -> Vec<Flag> {
        self.flags_to_repeat_as(ids, str::to_owned)
    }

    /// Like [`Self::flags_to_repeat`], for flags whose values are paths.
    pub(super) fn path_flags_to_repeat(&self, ids: &str) -> Vec<Flag> {
        self.flags_to_repeat_as(ids, |path| printed::absolute(path.as_ref()))
    }

    fn flags_to_repeat_as(&self, ids: &str, shown: fn(&str) -> String) -> Vec<Flag> {
        let flags = |id: &str| {
            let name = id.replace('_', "-");
            let values = self.line.given_flag_values(id).into_iter().flatten();
            values.map(move |it| Flag::Repeated(name.clone(), shown(&it.to_string_lossy())))
        };
        ids.split(' ').flat_map(flags).collect()
    }
}

/// The arguments with `<SECRET>` in the place of secrets, quoted for a shell, so that more flags can follow them.
fn without_secrets(words: impl Iterator<Item = String>) -> Vec<String> {
    let is_secret = |flag: &str, value: &str| {
        let has_password = flag.ends_with("-url") && value.contains('@');
        flag == "--ping-url"
            || has_password
            || ["--header", "--target-header"].contains(&flag) && !value.contains("=@")
    };
    let mut shown = Vec::new();
    let mut last = String::new();
    for word in words.filter(|word| word != "--") {
        shown.push(match word.split_once('=') {
            _ if is_secret(&last, &word) => "<SECRET>".to_owned(),
            Some((flag, value)) if is_secret(flag, value) => format!("{flag} <SECRET>"),
            _ => quoted(&word),
        });
        last = if word.starts_with("--") && !word.contains('=') {
            word
        } else {
            String::new()
        };
    }
    shown
}
