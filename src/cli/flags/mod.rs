//! The command line as one tree of structs. This module does not know what a command does.
//!
//! Flags with one purpose are a struct with a heading, flattened into the commands that have them. A flag that follows
//! such a struct stands under the same heading, unless it names another. [`CommandLine::parse`] adds flags from the
//! environment (`ELYSIACTL_<FLAG>`) and expands lists. Every mistake is a usage error.

pub mod backup;
pub mod backups;
pub mod check;
pub mod clear;
pub mod collections;
pub mod compare;
pub mod copy;
pub mod draft;
mod elysia;
pub mod env_file;
mod environment;
#[cfg(test)]
mod fuzz_tests;
pub mod globals;
pub(super) mod guesses;
mod help;
pub mod job;
pub mod job_commands;
pub mod keys;
pub(super) mod limits;
pub mod machines;
pub mod pages;
pub mod receiver;
mod requirements;
pub mod restore;
pub(crate) mod retention_time;
pub mod servers;
pub mod setup;
pub mod subset;
pub mod suggestions;
pub mod tools;
pub mod tree;
pub mod values;

use std::collections::BTreeMap;
use std::ffi::OsString;

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::parser::ValueSource;
use clap::{ArgMatches, CommandFactory, FromArgMatches};

use super::exit::ExitCode;
use crate::error::{Error, Kind};
use crate::model::closest;
pub use environment::Environment;
pub(crate) use environment::variable_name_for_flag;
use globals::{ConnectionArgs, OutputArgs};
use tree::Cli;
pub(crate) use tree::Command;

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

/// The clap definition of the program with all its commands.
pub fn command() -> clap::Command {
    help::apply_help_layout(globals::shorten_global_options(Cli::command()))
}

/// A valid command line.
#[derive(Clone, Debug)]
pub struct CommandLine {
    pub(crate) command: Command,
    pub(crate) globals: GlobalConnectionFlags,
    pub(crate) output: OutputArgs,
    pub(crate) matches: ArgMatches,
    /// The parsed words, without those that variables have added.
    pub(crate) words: Vec<OsString>,
    /// The clap definition of the chosen command, with the global flags.
    definition: clap::Command,
}

/// The flags about the server and the state directory, with their origins.
#[derive(Clone, Debug)]
pub(crate) struct GlobalConnectionFlags {
    pub connection: ConnectionArgs,
    /// The variable of each flag that was set by the environment, by the flag's name (`api-key-file`).
    pub variables: BTreeMap<String, String>,
    /// True if a variable may name another server than `--profile` or `--env-file`. A drill takes only the archives from
    /// those settings, and `config show` explains them.
    pub allows_two_addresses: bool,
}

impl CommandLine {
    /// Parses the words, the name of the program first.
    pub fn parse(
        words: impl IntoIterator<Item = OsString>,
        environment: &Environment,
    ) -> Result<Self, Refusal> {
        let words = Vec::from_iter(words);
        let layered = environment::parse_with_environment(&command(), words.clone(), environment)
            .map_err(|refusal| with_guessed_hint(refusal, &words, environment))?;
        let mut cli = Cli::from_arg_matches(&layered.matches)
            .map_err(|error| refusal_from_clap_error(&error))?;
        match &mut cli.command {
            Command::Col(command) => command.expand_lists_and_check().map_err(Refusal::Usage)?,
            Command::Backups(command) => {
                command.expand_lists_and_check().map_err(Refusal::Usage)?
            }
            Command::Status(args) => args
                .scope
                .expand_lists_and_check()
                .map_err(Refusal::Usage)?,
            _ => {}
        }
        let allows_two_addresses = matches!(
            cli.command,
            Command::Backups(backups::BackupsCommand::Drill(_))
                | Command::Config(setup::ConfigCommand::Show)
        );
        let (definition, _) = environment::innermost_subcommand(&layered.program, &layered.matches);
        Ok(CommandLine {
            definition: definition.clone(),
            words,
            command: cli.command,
            globals: GlobalConnectionFlags {
                connection: cli.connection,
                variables: layered.variables,
                allows_two_addresses,
            },
            output: cli.output,
            matches: layered.matches,
        })
    }

    /// The raw values of a flag that was typed or set by its variable; `id` is the name of its struct field
    /// (`max_memory`). A job records these values, because the parsed structs cannot tell them from a default.
    pub fn given_flag_values(&self, id: &str) -> Option<Vec<OsString>> {
        let matches = self.innermost_matches();
        let values = matches.try_get_raw(id).ok()??;
        let is_given = matches.value_source(id) == Some(ValueSource::CommandLine);
        is_given.then(|| values.map(OsString::from).collect())
    }

    fn innermost_matches(&self) -> &ArgMatches {
        let mut matches = &self.matches;
        while let Some((_, below)) = matches.subcommand() {
            matches = below;
        }
        matches
    }

    /// The name of the command, such as `col backup`.
    fn path(&self) -> String {
        let below = std::iter::successors(self.matches.subcommand(), |(_, it)| it.subcommand());
        Vec::from_iter(below.map(|(name, _)| name)).join(" ")
    }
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

/// Gives the `refusal` of these `words` a better hint, if they show what the user has meant.
fn with_guessed_hint(refusal: Refusal, words: &[OsString], environment: &Environment) -> Refusal {
    let Refusal::Usage(error) = refusal else {
        return refusal;
    };
    Refusal::Usage(match guesses::hint_for_misplaced_name(words, environment) {
        Some(hint) => error.with_hint(hint),
        None => error,
    })
}

/// Turns clap's error into the help or version text to print, or into a usage error with a hint.
fn refusal_from_clap_error(error: &clap::Error) -> Refusal {
    match error.kind() {
        ErrorKind::DisplayHelp | ErrorKind::DisplayVersion => Refusal::Text {
            text: error.to_string(),
            code: ExitCode::DONE,
        },
        ErrorKind::DisplayHelpOnMissingArgumentOrSubcommand => Refusal::Text {
            text: error.to_string(),
            code: ExitCode::USAGE,
        },
        _ => Refusal::Usage(usage_error(error)),
    }
}

fn usage_error(error: &clap::Error) -> Error {
    let (message, hint) = match error.kind() {
        ErrorKind::MissingRequiredArgument => missing_argument_message_and_hint(error),
        ErrorKind::InvalidSubcommand => unknown_command_message_and_hint(error),
        ErrorKind::UnknownArgument => unknown_argument_message_and_hint(error),
        _ => message_and_hint(error),
    };
    let hint = hint.unwrap_or_else(|| format!("run `{} --help`", command_path_of_error(error)));
    // clap puts names between the quotes that a pattern needs for the shell.
    let hint = hint.replace('\'', "`").replace("`*`", "'*'");
    Error::new(Kind::Usage, message.replace('\'', "`")).with_hint(hint)
}

/// clap's own message, and the hint of a value's parser.
fn message_and_hint(error: &clap::Error) -> (String, Option<String>) {
    let text = error.to_string();
    let first = text.split("\n\n").next().unwrap_or(&text).trim();
    let lines = first.trim_start_matches("error: ").lines();
    let first = lines.map(str::trim).collect::<Vec<_>>().join(" ");
    if let Some((message, hint)) = first.split_once(values::HINT_SEPARATOR) {
        return (message.to_owned(), Some(hint.to_owned()));
    }
    let meant = error_context_text(error, ContextKind::SuggestedValue);
    let hint = (!meant.is_empty()).then(|| format!("did you mean `{meant}`?"));
    (first, hint)
}

/// The message and the hint for a missing argument. The hint is the usage line, unless that hides why the argument is
/// needed or what can take its place.
fn missing_argument_message_and_hint(error: &clap::Error) -> (String, Option<String>) {
    let missing = error_context_text(error, ContextKind::InvalidArg);
    let hint = hint_for_missing_argument(error).map_or_else(|| usage_line(error), str::to_owned);
    (format!("missing argument: {missing}"), Some(hint))
}

/// A specific hint for the missing argument that `error` is about; `None` if there is none for this command and
/// argument.
fn hint_for_missing_argument(error: &clap::Error) -> Option<&'static str> {
    let command = command_path_of_error(error);
    let missing = error_context_text(error, ContextKind::InvalidArg);
    match (command.trim_start_matches("elysiactl "), missing.as_str()) {
        ("col backup", "<NAME>...") => Some("name the collections to back up, or pass --all"),
        ("col backup", "--verify") => {
            Some("add --verify: --keep-last deletes archives only after the new one was verified")
        }
        ("col restore", "<FILE>...") => Some(
            "name an archive, or pass --latest <COLLECTION> or --all; --resume alone continues an unfinished restore",
        ),
        ("backups prune", "<COLLECTION>...") => Some("name the collections that are to be retired"),
        (_, "--from <DEST>") => Some("add --from with the folder or the address of the archives"),
        _ => None,
    }
}

fn unknown_argument_message_and_hint(error: &clap::Error) -> (String, Option<String>) {
    let typed = error_context_text(error, ContextKind::InvalidArg);
    let meant = error_context_text(error, ContextKind::SuggestedArg);
    let what = if typed.starts_with('-') {
        "flag"
    } else {
        "argument"
    };
    // clap also suggests flags that are not much like the typed one, and its opposite.
    let is_alike = meant.starts_with(&typed) || closest(&typed, [meant.as_str()]).is_some();
    let is_opposite = typed.starts_with("--no-") != meant.starts_with("--no-");
    // The rules of retention look alike and accept each other's values, but delete different archives.
    let is_slip = strsim::osa_distance(&typed, &meant) <= 1;
    let guessed = if is_slip {
        None
    } else {
        guesses::hint_for_unknown_flag(&command_path_of_error(error), &typed)
    };
    let hint = match meant.as_str() {
        _ if guessed.is_some() => guessed,
        meant if meant.starts_with("--keep-") && !is_slip => None,
        meant if meant.is_empty() || !suggestions::is_safe_to_suggest(meant) => {
            Some(usage_line(error))
        }
        meant => (is_alike && !is_opposite).then(|| format!("did you mean `{meant}`?")),
    };
    (format!("unknown {what} `{typed}`"), hint)
}

/// The message and the hint for an unknown command. Suggests `elysiactl col backup` for `elysiactl backup`.
fn unknown_command_message_and_hint(error: &clap::Error) -> (String, Option<String>) {
    let typed = error_context_text(error, ContextKind::InvalidSubcommand);
    let command = command();
    let groups = command.get_subcommands();
    let mut groups = groups.filter(|group| group.find_subcommand(&typed).is_some());
    let meant = error_context_text(error, ContextKind::SuggestedSubcommand);
    let hint = match (groups.next(), meant.as_str()) {
        _ if !suggestions::is_safe_to_suggest(&typed) => None,
        (Some(group), _) => Some(format!("elysiactl {} {typed}", group.get_name())),
        (None, meant) if meant.is_empty() || !suggestions::is_safe_to_suggest(meant) => None,
        (None, meant) => Some(format!("{} {meant}", command_path_of_error(error))),
    };
    let hint = hint.map(|meant| format!("did you mean `{meant}`?"));
    let hint = guesses::hint_for_unknown_command(&command_path_of_error(error), &typed).or(hint);
    // A word that is like a command which deletes must not lead there.
    let may_list = suggestions::is_safe_to_suggest(&typed)
        && error.get(ContextKind::SuggestedSubcommand).is_none();
    let hint = if hint.is_none() && may_list {
        hint_listing_commands(&command, &command_path_of_error(error))
    } else {
        hint
    };
    (format!("unknown command `{typed}`"), hint)
}

/// The hint that lists the commands of `group`, such as `elysiactl jobs`.
fn hint_listing_commands(program: &clap::Command, group: &str) -> Option<String> {
    let mut path = group.split(' ').skip(1);
    let found = path.try_fold(program, |command, name| command.find_subcommand(name))?;
    let shown = found.get_subcommands().filter(|it| !it.is_hide_set());
    let names = Vec::from_iter(shown.map(clap::Command::get_name));
    Some(format!(
        "the commands of `{group}` are: {}",
        names.join(", ")
    ))
}

fn error_context_text(error: &clap::Error, kind: ContextKind) -> String {
    match error.get(kind) {
        Some(ContextValue::String(text)) => text.clone(),
        // If the most similar one, which is the last, deletes, the others are not what was meant.
        Some(ContextValue::Strings(texts)) if kind == ContextKind::SuggestedSubcommand => {
            let nearest = texts
                .last()
                .filter(|it| suggestions::is_safe_to_suggest(it));
            nearest.and(texts.first()).cloned().unwrap_or_default()
        }
        Some(ContextValue::Strings(texts)) => texts.join(" "),
        Some(ContextValue::StyledStr(text)) => text.to_string(),
        _ => String::new(),
    }
}

/// The usage line for a hint, such as `usage: elysiactl col show [OPTIONS] <NAME>...`.
fn usage_line(error: &clap::Error) -> String {
    let usage = error_context_text(error, ContextKind::Usage);
    // clap adds the flag that it would suggest.
    let is_shown = |word: &&str| !word.starts_with("--") || suggestions::is_safe_to_suggest(word);
    let words = usage.split_whitespace().skip(1).filter(is_shown);
    let line = words.collect::<Vec<_>>().join(" ");
    // Such a flag takes the argument behind it for its value.
    match line
        .split_once(" [<")
        .and_then(|(before, _)| before.rsplit(' ').next())
    {
        Some(flag) if flag.starts_with("--") => {
            format!("usage: {line}; put {flag} after the arguments")
        }
        _ => format!("usage: {line}"),
    }
}

/// The command that was typed, such as "elysiactl col backup".
fn command_path_of_error(error: &clap::Error) -> String {
    let usage = error_context_text(error, ContextKind::Usage);
    let words = usage.split_whitespace().skip(1);
    let command: Vec<&str> = words
        .take_while(|word| word.starts_with(|first: char| first.is_ascii_lowercase()))
        .collect();
    if command.is_empty() {
        "elysiactl".to_owned()
    } else {
        command.join(" ")
    }
}

#[cfg(test)]
mod tests;
#[cfg(test)]
mod tests_of_flags;
#[cfg(test)]
mod tests_of_limits;
