//! Fills the typed command into hints that repeat it with more flags.

use std::path::PathBuf;

use crate::cli::flags::collections::ColCommand;
use crate::cli::flags::{Command, env_file};
use crate::cli::run::Run;
use crate::cli::screen::ServerFlags;
use crate::commands::{SAME_COMMAND, has_waiting_restore, quoted};
use crate::error::Error;
use crate::journal::{KeyFrom, Reached, StateDir};

impl Run {
    /// The command gets --resume if there is a restore that it may finish.
    pub(super) fn with_same_command(&self, error: Error) -> Error {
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
        let command = format!("elysiactl {}", words.join(" "));
        error.map_texts(|text| self.with_same_server(&text.replace(SAME_COMMAND, &command)))
    }

    /// Completes the other commands in a text with the flags that reach the same server.
    pub(super) fn with_same_server(&self, text: &str) -> String {
        let flags = self.typed_server();
        Vec::from_iter(text.split('`').map(|span| flags.complete(span))).join("`")
    }

    /// The flags with which this command reaches its server.
    pub(super) fn typed_server(&self) -> ServerFlags {
        ServerFlags {
            connection: self.profile_flags() + &self.server_flags(),
            keys: self.repeated_paths("decrypt_with passphrase_file"),
        }
    }

    /// The same for a resumed job, which reaches its server as it has recorded, whatever the environment says.
    pub(super) fn recorded_server(&self, reached: &Reached) -> ServerFlags {
        let shown = |path: &PathBuf| path.display().to_string();
        let key = match &reached.key {
            KeyFrom::TokenFile(path) => ("token-file", Some(shown(path))),
            KeyFrom::KeyFile(path) => ("api-key-file", Some(shown(path))),
            _ => ("api-key-file", None),
        };
        let flags = [
            ("profile", reached.profile.clone()),
            (
                "env-file",
                self.environment.get(env_file::USED).map(str::to_owned),
            ),
            ("url", Some(reached.url.clone())),
            ("grpc-url", reached.grpc_url.clone()),
            key,
            ("ca-cert", reached.ca_cert.as_ref().map(shown)),
            ("client-cert", reached.client_cert.as_ref().map(shown)),
            ("client-key", reached.client_key.as_ref().map(shown)),
        ];
        let flags = flags
            .into_iter()
            .filter_map(|(flag, value)| Some(format!(" --{flag} {}", quoted(&value?))));
        ServerFlags {
            connection: flags.collect(),
            ..self.typed_server()
        }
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
