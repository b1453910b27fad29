//! Tells `printed` what the commands in hints take over from the running command.

use std::path::PathBuf;

use crate::cli::flags::collections::ColCommand;
use crate::cli::flags::{Command, env_file};
use crate::cli::run::Run;
use crate::cli::screen::ServerFlags;
use crate::commands::has_waiting_restore;
use crate::journal::{KeyFrom, Reached, StateDir};
use crate::printed::{self, Flag, quoted};

impl Run {
    /// Lets printed commands repeat this one, and reach its server.
    pub(super) fn pass_on_command_line(&self) {
        printed::set_typed_words(self.typed_words());
        printed::set_server_flags(self.typed_server());
    }

    /// Lets printed commands reach the server as a resumed job has recorded it, whatever the environment says.
    pub(super) fn pass_on_recorded_server(&self, reached: &Reached) {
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
            profile: profile.chain(self.env_file_flag()).collect(),
            connection: connection.into_iter().filter_map(flag).collect(),
            ..self.typed_server()
        });
    }

    /// The typed arguments. A restore gets --resume if there is a job that it may finish.
    fn typed_words(&self) -> Vec<String> {
        let typed = std::env::args_os().skip(1);
        let mut words = without_secrets(typed.map(|word| word.to_string_lossy().into_owned()));
        // The program has started itself again without this flag.
        if let Some(path) = self.environment.get(env_file::USED) {
            words.push(format!("--env-file {}", quoted(path)));
        }
        if let Command::Col(ColCommand::Restore(args)) = &self.line.command
            && !(args.resume.resume || args.resume.restart)
            && self
                .state_dir()
                .is_ok_and(|path| has_waiting_restore(&StateDir::look(&path)))
        {
            words.push("--resume".to_owned());
        }
        words
    }

    fn typed_server(&self) -> ServerFlags {
        let files = self.repeated_paths("api_key_file token_file ca_cert client_cert client_key");
        ServerFlags {
            profile: self.profile_flags(),
            connection: [self.repeated("url grpc_url"), files].concat(),
            keys: self.repeated_paths("decrypt_with passphrase_file"),
        }
    }

    /// The flags with which a printed command gets the settings of this one.
    pub(super) fn profile_flags(&self) -> Vec<Flag> {
        let profile = self.repeated("profile").into_iter();
        profile.chain(self.env_file_flag()).collect()
    }

    fn env_file_flag(&self) -> Option<Flag> {
        let file = self.environment.get(env_file::USED)?;
        Some(Flag::Repeated("env-file".to_owned(), file.to_owned()))
    }

    /// Those of these flags that are given, for a printed command. They are named as their members.
    pub(super) fn repeated(&self, ids: &str) -> Vec<Flag> {
        self.repeated_as(ids, str::to_owned)
    }

    /// Like [`Self::repeated`], for flags whose values are paths.
    pub(super) fn repeated_paths(&self, ids: &str) -> Vec<Flag> {
        self.repeated_as(ids, |path| printed::absolute(path.as_ref()))
    }

    fn repeated_as(&self, ids: &str, shown: fn(&str) -> String) -> Vec<Flag> {
        let flags = |id: &str| {
            let name = id.replace('_', "-");
            let values = self.line.given(id).into_iter().flatten();
            values.map(move |it| Flag::Repeated(name.clone(), shown(&it.to_string_lossy())))
        };
        ids.split(' ').flat_map(flags).collect()
    }
}

/// The words, quoted for a shell, so that more flags can follow them.
fn without_secrets(words: impl Iterator<Item = String>) -> Vec<String> {
    let is_secret = |flag: &str, value: &str| {
        let has_password = flag.ends_with("-url") && value.contains('@');
        flag == "--ping-url"
            || has_password
            || ["--header", "--target-header"].contains(&flag) && !value.contains("=@")
    };
    let (mut shown, mut last) = (Vec::new(), String::new());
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
