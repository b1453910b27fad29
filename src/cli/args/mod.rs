//! The command line as plain structs. This module does not know what a command does.
//!
//! [`parse`] parses the words, adds flags from the environment (`ELYSIACTL_<FLAG>`) and expands lists. Every mistake is a
//! usage error.

pub(crate) mod added;
pub(crate) mod added_commands;
pub mod backup;
pub mod backups;
pub(crate) mod check;
pub mod collections;
pub mod ends;
pub mod env_file;
mod environment;
#[cfg(test)]
mod fuzz_tests;
pub mod globals;
mod help;
pub mod job;
pub(crate) mod keys;
pub(crate) mod machines;
pub mod pages;
pub mod restore;
pub mod subset;
pub mod tools;
pub mod values;

use std::collections::BTreeMap;
use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{ArgMatches, CommandFactory, FromArgMatches, Parser, Subcommand};

pub use environment::Environment;

use super::exit::ExitCode;
use crate::error::{Error, Kind};

use added_commands::AddedCommand;
use backups::BackupsCommand;
use collections::ColCommand;
use globals::{ConnectionArgs, OutputArgs};
use job::MonitoringArgs;
use tools::{CompletionsArgs, ConfigCommand, DemoArgs, JobsCommand, ManArgs, SandboxArgs};

/// What `--version` prints; `-V` prints only the number.
const VERSION: &str = concat!(
    env!("CARGO_PKG_VERSION"),
    "\ncommit: ",
    env!("BUILD_COMMIT"),
    "\ntarget: ",
    env!("BUILD_TARGET"),
    "\nfeatures: json, jsonl, parquet; gzip, zstd, lz4; s3, gs, az",
);

/// Back up, restore, copy, clear, compare and verify collections of a Weaviate vector database
///
/// A job can be killed at any time and continues from its last checkpoint when the same command runs again with --resume.
/// Exit code 0 means complete; 3 means finished, but incomplete; 4 and 5 mean that the job can be resumed.
#[derive(Parser, Clone, Debug)]
#[command(
    name = "elysiactl",
    bin_name = "elysiactl",
    version,
    long_version = VERSION,
    max_term_width = 100,
    after_help = "Example:\n  elysiactl col backup Article -o ./backups --resume\n\n\
                  Most flags may also be set in the environment as ELYSIACTL_<FLAG>, such as ELYSIACTL_WORKERS=4."
)]
pub struct Cli {
    /// The command.
    #[command(subcommand)]
    pub command: Command,
    /// How the server is reached.
    #[command(flatten)]
    pub connection: ConnectionArgs,
    /// What is printed.
    #[command(flatten)]
    pub output: OutputArgs,
}

/// What to do.
#[derive(Subcommand, Clone, Debug)]
pub enum Command {
    /// Back up, restore, copy, clear, compare and list collections
    #[command(subcommand, aliases = ["collection", "collections"], after_help = "Example:\n  elysiactl col ls")]
    Col(ColCommand),
    /// List, check, drill and delete archives
    #[command(
        subcommand,
        after_help = "Example:\n  elysiactl backups ls --from ./backups"
    )]
    Backups(BackupsCommand),
    /// List, resume and discard jobs
    #[command(
        subcommand,
        alias = "job",
        after_help = "Example:\n  elysiactl jobs ls"
    )]
    Jobs(JobsCommand),
    /// Show whether the server is ready, its version and its nodes
    #[command(after_help = "Example:\n  elysiactl health --url http://localhost:8080")]
    Health,
    /// Show the settings
    #[command(subcommand, after_help = "Example:\n  elysiactl config show")]
    Config(ConfigCommand),
    /// Print a completion script for a shell
    #[command(
        after_help = "Example:\n  elysiactl completions bash > /etc/bash_completion.d/elysiactl"
    )]
    Completions(CompletionsArgs),
    /// Print a manual page
    #[command(after_help = "Example:\n  elysiactl man col backup | man -l -")]
    Man(ManArgs),
    /// Run a small Weaviate-compatible server with its data in memory
    #[command(after_help = "Example:\n  elysiactl sandbox --port 0 --objects 1000")]
    Sandbox(SandboxArgs),
    /// Show a backup that is killed, resumed, restored and compared; needs no server
    #[command(after_help = "Example:\n  elysiactl demo")]
    Demo(DemoArgs),
}

/// A valid command line.
#[derive(Clone, Debug)]
pub struct Invocation {
    /// The parsed words.
    pub cli: Cli,
    /// The variable of each flag that was set by the environment, by the flag's name (`api-key-file`).
    pub variables: BTreeMap<String, String>,
}

impl Invocation {
    /// True if the run prints its plan and changes nothing.
    pub fn is_dry_run(&self) -> bool {
        match &self.cli.command {
            Command::Col(command) => command.is_dry_run(),
            Command::Backups(command) => command.is_dry_run(),
            _ => false,
        }
    }

    /// The flags about monitoring, if the command runs a job.
    pub fn monitoring(&self) -> Option<&MonitoringArgs> {
        let tuning = match &self.cli.command {
            _ if self.is_dry_run() => None,
            Command::Col(command) => command.tuning(),
            Command::Jobs(JobsCommand::Resume(args)) => Some(&args.tuning),
            _ => None,
        };
        tuning.map(|tuning| &tuning.monitoring)
    }
}

/// Why there is no command to run.
#[derive(Debug)]
pub enum Refusal {
    /// Help or the version (0, to stdout), or the help for a missing command (2, to stderr).
    Text {
        /// The text to print, with line ends.
        text: String,
        /// The exit code.
        code: ExitCode,
    },
    /// The command line is wrong.
    Usage(Error),
}

/// The complete command.
pub fn command() -> clap::Command {
    let program = added::augment(added_commands::augment(Cli::command()));
    help::arrange(globals::shorten(program))
}

/// Parses the words (the name of the program first) and adds flags from the environment. Refuses a command that
/// [`Command`] cannot express.
pub fn parse(
    words: impl IntoIterator<Item = OsString>,
    environment: &Environment,
) -> Result<Invocation, Refusal> {
    let line = CommandLine::parse(words, environment)?;
    if line.added_command.is_some() {
        let message = "only the program itself runs this command";
        return Err(Refusal::Usage(Error::new(Kind::Usage, message)));
    }
    Ok(line.invocation)
}

/// A valid command line with all its flags, also the [`added`] ones.
#[derive(Clone, Debug)]
pub(crate) struct CommandLine {
    pub invocation: Invocation,
    /// If this is set, the command of the invocation is only its stand-in.
    pub added_command: Option<AddedCommand>,
    /// The flags of the innermost command.
    matches: ArgMatches,
}

impl CommandLine {
    pub fn parse(
        words: impl IntoIterator<Item = OsString>,
        environment: &Environment,
    ) -> Result<Self, Refusal> {
        let words: Vec<OsString> = words.into_iter().collect();
        let layered = environment::parse(&command(), words, environment)?;
        let (mut cli, mut added_command) =
            structs_of(&layered.matches).map_err(|error| refusal(&error))?;
        let mut matches = layered.matches;
        while let Some((_, below)) = matches.remove_subcommand() {
            matches = below;
        }
        if let (None, Command::Col(ColCommand::Restore(args))) = (&added_command, &mut cli.command)
        {
            // With these flags, too, the names are those of collections.
            args.latest |= matches.contains_id("run") || matches.contains_id("at");
        }
        match (&mut added_command, &mut cli.command) {
            (Some(command), _) => command.expand().map_err(Refusal::Usage)?,
            (_, Command::Col(command)) => command.expand().map_err(Refusal::Usage)?,
            (_, Command::Backups(command)) => command.expand().map_err(Refusal::Usage)?,
            _ => {}
        }
        let variables = layered.variables;
        Ok(CommandLine {
            invocation: Invocation { cli, variables },
            added_command,
            matches,
        })
    }

    /// A group of [`added`] flags that this command has.
    pub fn added<T: FromArgMatches>(&self) -> Result<T, Error> {
        T::from_arg_matches(&self.matches).map_err(|error| usage(&error))
    }

    /// The values of a flag that was typed or set by its variable, by the name of its member (`max_memory`).
    pub fn given(&self, id: &str) -> Option<Vec<OsString>> {
        let values = self.matches.try_get_raw(id).ok()??;
        let is_given = self.matches.value_source(id) == Some(ValueSource::CommandLine);
        is_given.then(|| values.map(OsString::from).collect())
    }
}

fn structs_of(matches: &ArgMatches) -> Result<(Cli, Option<AddedCommand>), clap::Error> {
    let Some(added) = AddedCommand::of(matches)? else {
        return Ok((Cli::from_arg_matches(matches)?, None));
    };
    let cli = Cli {
        command: added.stand_in()?,
        connection: ConnectionArgs::from_arg_matches(matches)?,
        output: OutputArgs::from_arg_matches(matches)?,
    };
    Ok((cli, Some(added)))
}

/// True if the words ask for JSON output, to report an invalid command line in the same way.
pub fn wants_json(words: &[OsString], environment: &Environment) -> bool {
    let is_typed = words
        .iter()
        .take_while(|word| *word != "--")
        .any(|word| word == "--json");
    is_typed
        || environment
            .get("ELYSIACTL_JSON")
            .is_some_and(environment::is_true)
}

/// Turns clap's error into a message and a hint.
fn refusal(error: &clap::Error) -> Refusal {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => Refusal::Text {
            text: error.to_string(),
            code: ExitCode::DONE,
        },
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => Refusal::Text {
            text: error.to_string(),
            code: ExitCode::USAGE,
        },
        _ => Refusal::Usage(usage(error)),
    }
}

fn usage(error: &clap::Error) -> Error {
    let (message, hint) = match error.kind() {
        ErrorKind::MissingRequiredArgument => (
            format!(
                "missing argument: {}",
                context(error, ContextKind::InvalidArg)
            ),
            Some(usage_line(error)),
        ),
        ErrorKind::InvalidSubcommand => unknown_command(error),
        ErrorKind::UnknownArgument => unknown_argument(error),
        _ => words_of(error),
    };
    let hint = hint.unwrap_or_else(|| format!("run `{} --help`", asked_command(error)));
    Error::new(Kind::Usage, message.replace('\'', "`")).with_hint(hint.replace('\'', "`"))
}

/// clap's own message, and the hint of a value's parser.
fn words_of(error: &clap::Error) -> (String, Option<String>) {
    let text = error.to_string();
    let first = text.split("\n\n").next().unwrap_or(&text).trim();
    let lines = first.trim_start_matches("error: ").lines();
    let first = lines.map(str::trim).collect::<Vec<_>>().join(" ");
    if let Some((message, hint)) = first.split_once(values::HINT) {
        return (message.to_owned(), Some(hint.to_owned()));
    }
    let meant = context(error, ContextKind::SuggestedValue);
    let hint = (!meant.is_empty()).then(|| format!("did you mean `{meant}`?"));
    (first, hint)
}

fn unknown_argument(error: &clap::Error) -> (String, Option<String>) {
    let typed = context(error, ContextKind::InvalidArg);
    let meant = context(error, ContextKind::SuggestedArg);
    let what = if typed.starts_with('-') {
        "flag"
    } else {
        "argument"
    };
    let hint = match meant.as_str() {
        "" => usage_line(error),
        meant => format!("did you mean `{meant}`?"),
    };
    (format!("unknown {what} `{typed}`"), Some(hint))
}

/// Suggests `elysiactl col backup` for `elysiactl backup`.
fn unknown_command(error: &clap::Error) -> (String, Option<String>) {
    let typed = context(error, ContextKind::InvalidSubcommand);
    let command = command();
    let groups = command.get_subcommands();
    let mut groups = groups.filter(|group| group.find_subcommand(&typed).is_some());
    let meant = context(error, ContextKind::SuggestedSubcommand);
    let hint = match (groups.next(), meant.as_str()) {
        (Some(group), _) => Some(format!("elysiactl {} {typed}", group.get_name())),
        (None, "") => None,
        (None, meant) => Some(format!("{} {meant}", asked_command(error))),
    };
    let hint = hint.map(|meant| format!("did you mean `{meant}`?"));
    (format!("unknown command `{typed}`"), hint)
}

fn context(error: &clap::Error, kind: ContextKind) -> String {
    match error.get(kind) {
        Some(ContextValue::String(text)) => text.clone(),
        // The first suggestion is the most similar.
        Some(ContextValue::Strings(texts)) if kind == ContextKind::SuggestedSubcommand => {
            texts.first().cloned().unwrap_or_default()
        }
        Some(ContextValue::Strings(texts)) => texts.join(" "),
        Some(ContextValue::StyledStr(text)) => text.to_string(),
        _ => String::new(),
    }
}

/// "usage: elysiactl col show [OPTIONS] <NAME>..."
fn usage_line(error: &clap::Error) -> String {
    let usage = context(error, ContextKind::Usage);
    let words = usage.split_whitespace().skip(1);
    format!("usage: {}", words.collect::<Vec<_>>().join(" "))
}

/// The command that was typed, such as "elysiactl col backup".
fn asked_command(error: &clap::Error) -> String {
    let usage = context(error, ContextKind::Usage);
    let words = usage.split_whitespace().skip(1);
    let command: Vec<&str> = words
        .take_while(|word| word.starts_with(|first: char| first.is_ascii_lowercase()))
        .collect();
    match command.is_empty() {
        true => "elysiactl".to_owned(),
        false => command.join(" "),
    }
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod tests_of_flags;
