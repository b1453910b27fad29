//! Runs the program of a hook: without a shell, without secrets, and for a limited time.

use std::collections::VecDeque;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use rustix::process::{Signal, kill_process_group};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWriteExt};
use tokio::process::{Child, Command};

use super::super::signals;
use crate::cli::flags::env_file;
use crate::cli::flags::job_commands::ResumeWithoutNames;
use crate::cli::numbers;
use crate::cli::render::clean;
use crate::error::{Error, Kind, Result};

/// How much of the output of a hook that failed is shown.
const MAX_SHOWN_OUTPUT_BYTES: usize = 1000;
/// How long the output of a hook is read after its end. A process in the background may keep it open.
const OUTPUT_DRAIN_TIMEOUT: Duration = Duration::from_millis(100);

/// Parts of the names of variables with secrets.
const SECRET_NAME_FRAGMENTS: [&str; 6] = [
    "KEY",
    "TOKEN",
    "SECRET",
    "PASSW",
    "CREDENTIAL",
    "AUTHORIZATION",
];
/// Variables for the flags of this run that a hook must not see: they may contain secrets, or would start hooks again.
const VARIABLES_HIDDEN_FROM_HOOKS: [&str; 9] = [
    env_file::USED_PATH_VARIABLE,
    ResumeWithoutNames::VARIABLE,
    "ELYSIACTL_HEADER",
    "ELYSIACTL_PING_URL",
    "ELYSIACTL_ON_SUCCESS",
    "ELYSIACTL_ON_FAILURE",
    "ELYSIACTL_HOOK_TIMEOUT",
    "ELYSIACTL_METRICS_FILE",
    "ELYSIACTL_METRICS_LISTEN",
];

/// The program of `--on-success` or `--on-failure`, with its arguments and its time limit.
#[derive(Debug)]
pub(super) struct Hook {
    words: Vec<String>,
    time_limit: Duration,
}

impl Hook {
    /// Parses the command of a hook. It splits the words as a shell does, and expands nothing.
    pub fn parse(command: &str, time_limit: Duration) -> Result<Self> {
        let words = shlex::split(command).unwrap_or_default();
        if words.is_empty() {
            // The command is not shown, because it may contain a secret.
            Err(Error::new(
                Kind::Usage,
                "a hook is empty, or has a quote without its end",
            )
            .with_kept("no job was started")
            .with_hint("write --on-failure 'PROGRAM ARGUMENT…'; a script needs `sh -c '…'`"))
        } else {
            Ok(Hook { words, time_limit })
        }
    }

    /// The name of the program.
    pub fn program(&self) -> &str {
        self.words.first().map_or("", String::as_str)
    }

    /// Runs the program to its end, or kills it with all its children after the time limit or at a signal. The error
    /// completes a sentence: "the hook …".
    pub async fn run(
        &self,
        input: String,
        directory: Option<&Path>,
        variables: &[(&'static str, String)],
    ) -> std::result::Result<(), String> {
        let mut command = std::process::Command::new(self.program());
        command
            .args(&self.words[1..])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            // A group of its own can be killed as a whole.
            .process_group(0);
        if let Some(directory) = directory.filter(|directory| directory.is_dir()) {
            command.current_dir(directory);
        }
        for (name, value) in std::env::vars_os() {
            if is_secret(&name.to_string_lossy(), &value.to_string_lossy()) {
                command.env_remove(name);
            }
        }
        command.envs(variables.iter().map(|(name, value)| (name, value)));
        let mut command = Command::from(command);
        let mut child = signals::spawn_hook(&mut command)
            .map_err(|cause| format!("cannot be started: {cause}"))?;
        let ended = tokio::select! {
            ended = feed_input_and_wait(&mut child, input) => ended,
            () = tokio::time::sleep(self.time_limit) => {
                let limit = numbers::duration(self.time_limit);
                Err(format!("did not end within {limit} and was killed"))
            }
            () = signals::wait_for_interrupt() => Err("was killed, because a signal arrived".to_owned()),
        };
        if let Some(group) = signals::untrack_running_hook()
            && ended.is_err()
        {
            // It may have just ended.
            let _ = kill_process_group(group, Signal::KILL);
            let _ = child.wait().await;
        }
        ended
    }
}

/// Passes the input to a program, reads its output, and waits for its end. The end of the output completes the error.
async fn feed_input_and_wait(child: &mut Child, input: String) -> std::result::Result<(), String> {
    let stdin = child.stdin.take();
    let stdout = child.stdout.take();
    let stderr = child.stderr.take();
    let feeding = async {
        if let Some(mut stdin) = stdin {
            // A program may ignore its input.
            let _ = stdin.write_all(input.as_bytes()).await;
        }
    };
    let mut out = VecDeque::new();
    let mut err = VecDeque::new();
    let mut talking = Box::pin(async {
        tokio::join!(
            feeding,
            keep_tail(stdout, &mut out),
            keep_tail(stderr, &mut err)
        );
    });
    let mut has_talked = false;
    let status = loop {
        tokio::select! {
            status = child.wait() => break status,
            () = &mut talking, if !has_talked => has_talked = true,
        }
    };
    if !has_talked {
        let _ = tokio::time::timeout(OUTPUT_DRAIN_TIMEOUT, &mut talking).await;
    }
    drop(talking);
    out.extend(err);
    match status {
        Ok(status) if status.success() => Ok(()),
        Ok(status) => Err(with_hook_output(&format!("failed: {status}"), out)),
        Err(cause) => Err(format!("cannot be observed: {cause}")),
    }
}

async fn keep_tail(stream: Option<impl AsyncRead + Unpin>, end: &mut VecDeque<u8>) {
    let Some(mut stream) = stream else {
        return;
    };
    let mut buffer = [0; 8192];
    while let Ok(length @ 1..) = stream.read(&mut buffer).await {
        end.extend(&buffer[..length]);
        end.drain(..end.len().saturating_sub(MAX_SHOWN_OUTPUT_BYTES));
    }
}

fn with_hook_output(why: &str, output: VecDeque<u8>) -> String {
    let output: Vec<u8> = output.into();
    let output = String::from_utf8_lossy(&output);
    let lines: Vec<String> = output.trim().lines().map(clean).collect();
    if lines.is_empty() {
        why.to_owned()
    } else {
        format!("{why}; its output ends with: {}", lines.join(" / "))
    }
}

/// True for a variable that may contain a secret, by its name, or because its value is an address with a password.
fn is_secret(name: &str, value: &str) -> bool {
    let upper = name.to_ascii_uppercase();
    let credentials = value.split_once("://").and_then(|(_, rest)| {
        let authority = rest.split('/').next()?;
        authority.rsplit_once('@')
    });
    VARIABLES_HIDDEN_FROM_HOOKS.contains(&name)
        || SECRET_NAME_FRAGMENTS
            .iter()
            .any(|part| upper.contains(part))
        || credentials.is_some_and(|(user, _)| user.contains(':'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn words_are_split_without_a_shell_and_nothing_is_expanded() {
        let parse = |text: &str| Hook::parse(text, Duration::from_secs(1));
        let hook = parse("mail -s 'it failed' $USER a\\ b").unwrap();
        assert_eq!(hook.words, ["mail", "-s", "it failed", "$USER", "a b"]);
        for text in ["", "  ", "mail 's3cret"] {
            let error = parse(text).unwrap_err();
            assert_eq!(error.kind(), Kind::Usage);
            assert!(!format!("{error:?}").contains("s3cret"));
        }
    }

    #[test]
    fn variables_with_secrets_are_recognised() {
        for (name, value) in [
            ("WEAVIATE_API_KEY", "x"),
            ("WCD_API_KEY", "x"),
            ("OPENAI_APIKEY", "x"),
            ("AWS_SECRET_ACCESS_KEY", "x"),
            ("aws_session_token", "x"),
            ("PGPASSWORD", "x"),
            ("ELYSIACTL_HEADER", "X-A=b"),
            ("ELYSIACTL_PING_URL", "https://hc-ping.com/uuid"),
            ("HTTPS_PROXY", "http://me:s3cret@proxy:3128"),
        ] {
            assert!(is_secret(name, value), "{name}");
        }
        for (name, value) in [
            ("PATH", "/bin:/usr/bin"),
            ("WEAVIATE_URL", "http://localhost:8080"),
            ("HTTPS_PROXY", "http://proxy:3128/a@b:c"),
            ("ELYSIACTL_STATE_DIR", "/var/lib/elysiactl"),
        ] {
            assert!(!is_secret(name, value), "{name}");
        }
    }
}
