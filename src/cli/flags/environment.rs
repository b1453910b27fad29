//! Reads flags from the environment: every flag that was not typed is looked up as `ELYSIACTL_<FLAG>`.
//!
//! The words are parsed once to find out which flags the command has and which were typed. Then the values from the
//! environment are added like typed words, and everything is parsed again. A typed flag takes precedence over a
//! variable that conflicts with it. A variable is ignored if its flag needs another one that the command lacks, because
//! it was set for other commands. Tests need no real environment.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use clap::error::{ContextKind, ErrorKind};
use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command};

use super::elysia;
use super::requirements::{missing_arguments, missing_prerequisite_flag_error};
use super::{Refusal, error_context_text, refusal_from_clap_error};
use crate::cli::usage::usage_error_nothing_changed;
use crate::error::{Error, Kind};
use crate::storage::read_small_text;
use crate::sync::Mutex;

/// The flags that no environment variable can set. They confirm a question or override a refusal, and a forgotten
/// variable in a shell must not do that.
pub(super) const COMMAND_LINE_ONLY_FLAGS: &[&str] = &[
    "force",
    "repair",
    "replace",
    "retire",
    "accept-loss",
    "same-cluster",
    "restart",
    "moved",
    "adopt",
    "remove-target",
    "revectorize",
    "insecure-skip-verify",
    "activate-tenants",
    "with-inactive",
    "with-new",
    "block-writes",
    "leave-blocked",
    // It turns the target of a copy into a source.
    "to",
];

/// Flags whose variables a command ignores, because they are set for another one: `ELYSIACTL_EXCLUDE`, set for backups,
/// must not leave collections out of a restore. A variable that protects or reports is never ignored.
pub(super) const IGNORED_VARIABLES_BY_COMMAND: &[(&str, &str)] = &[
    ("col create", "replication-factor shards vectorizer"),
    ("col restore", "all exclude switch-alias"),
    ("col copy", "tenant-for-all coerce-dates"),
    ("col check", "tenant skip-inactive resume"),
    ("backups check", "exclude"),
    ("backups drill", "from exclude resume skip-references"),
    ("backups drill", "replication-factor force-schema"),
    ("backups drill", TUNING_FLAGS),
    ("backups rekey", "from"),
    ("jobs resume", "resume-within"),
    ("jobs finish", "resume-within"),
    ("jobs finish", TUNING_FLAGS),
];
const TUNING_FLAGS: &str = "batch-size workers rate max-memory retry-for grace allow-degraded";

pub(super) fn ignores_variable(command: &str, flag: &str) -> bool {
    let mut own = IGNORED_VARIABLES_BY_COMMAND
        .iter()
        .filter(|(name, _)| *name == command);
    own.any(|(_, flags)| flags.split(' ').any(|it| it == flag))
}

/// If a variable sets one of these flags and a flag that it requires is missing, the command fails instead of ignoring
/// the variable. Each is a part of one setting, and without that setting the command would do the work of all tasks, or
/// use another server.
pub(super) const FLAGS_FAILING_WITHOUT_PREREQUISITES: &[&str] = &[
    "partition",
    "run-id",
    "target-grpc-url",
    "target-client-cert",
    "target-client-key",
];

/// The prefixes of the variables that this program reads.
const READ_VARIABLE_PREFIXES: [&str; 5] = ["ELYSIACTL_", "WEAVIATE_", "WCD_", "XDG_", "HOME"];

/// The environment variables of a run. `Debug` shows only their names, because some contain keys.
#[derive(Clone, Default)]
pub struct Environment {
    variables: BTreeMap<String, String>,
    /// The names of variables that this program reads and whose values are not UTF-8.
    unreadable: Vec<String>,
    /// A cache of the settings files, if each is to be read only once. Clones share it.
    files: Option<Arc<Mutex<BTreeMap<PathBuf, String>>>>,
}

impl Environment {
    /// The environment of this process. The parser refuses variables that it reads and that are not UTF-8.
    pub fn of_process() -> Self {
        Environment::of_raw(std::env::vars_os())
    }

    fn of_raw(variables: impl IntoIterator<Item = (OsString, OsString)>) -> Self {
        let mut environment = Environment::default();
        for (name, value) in variables {
            let Ok(name) = name.into_string() else {
                continue;
            };
            match value.into_string() {
                Ok(value) => {
                    environment.variables.insert(name, value);
                }
                Err(_)
                    if READ_VARIABLE_PREFIXES
                        .iter()
                        .any(|prefix| name.starts_with(prefix)) =>
                {
                    environment.unreadable.push(name);
                }
                Err(_) => {}
            }
        }
        elysia::translate_elysia_variables(&mut environment.variables);
        environment
    }

    /// Refuses variables that are not UTF-8, and variables for flags that must be typed.
    fn refuse_unusable_variables(&self) -> Result<(), Error> {
        if let Some(name) = self.unreadable.first() {
            return Err(usage_error_nothing_changed(format!(
                "the value of `{name}` in the environment is not UTF-8"
            ))
            .with_hint("set a value in UTF-8, or unset the variable"));
        }
        for flag in COMMAND_LINE_ONLY_FLAGS {
            let variable = variable_name_for_flag(flag);
            // A variable may turn such a flag off, for example against a profile.
            if self.get(&variable).is_some_and(|it| !is_false(it)) {
                return Err(usage_error_nothing_changed(format!(
                    "`{variable}` is set, but --{flag} is accepted on the command line only"
                ))
                .with_hint(format!(
                    "unset `{variable}` and pass --{flag} to the command that needs it"
                )));
            }
        }
        Ok(())
    }

    /// An environment with these variables.
    pub fn of<'a>(variables: impl IntoIterator<Item = (&'a str, &'a str)>) -> Self {
        let owned = |(name, value): (&str, &str)| (name.to_owned(), value.to_owned());
        let mut variables = variables.into_iter().map(owned).collect();
        elysia::translate_elysia_variables(&mut variables);
        Environment {
            variables,
            ..Environment::default()
        }
    }

    /// This environment without the variables for a server and its key: they are about one server, and a comparison has
    /// two.
    pub fn without_server(&self) -> Self {
        let is_about_server =
            |name: &str| name.starts_with("WEAVIATE_") || name.starts_with("WCD_");
        self.without(is_about_server)
    }

    /// This environment without the variables for which `should_remove` returns true.
    pub fn without(&self, should_remove: impl Fn(&str) -> bool) -> Self {
        let mut environment = self.clone();
        environment.variables.retain(|name, _| !should_remove(name));
        environment
    }

    /// This environment with the variable `name` set to `value`.
    pub(crate) fn with(mut self, name: &str, value: &str) -> Self {
        self.variables.insert(name.to_owned(), value.to_owned());
        self
    }

    /// This environment with a file cache: the `known` files have the given texts, and any other file is read once.
    pub(crate) fn with_file_cache(
        mut self,
        known: impl IntoIterator<Item = (PathBuf, String)>,
    ) -> Self {
        self.files = Some(Arc::new(Mutex::new(known.into_iter().collect())));
        self
    }

    /// The text of a file with settings.
    pub(crate) fn read_settings_file(&self, path: &Path) -> std::io::Result<String> {
        let Some(files) = &self.files else {
            return read_small_text(path);
        };
        let mut files = files.lock();
        let text = files
            .get(path)
            .cloned()
            .map_or_else(|| read_small_text(path), Ok)?;
        files.insert(path.to_owned(), text.clone());
        Ok(text)
    }

    /// The names of the variables that are set, also to the empty text.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.variables.keys().map(String::as_str)
    }

    /// True if `name` is set to the empty text, which [`Environment::get`] does not show.
    pub(crate) fn is_set_and_empty(&self, name: &str) -> bool {
        self.variables.get(name).is_some_and(String::is_empty)
    }

    /// The value of `name`; an empty value counts as not set.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.variables
            .get(name)
            .map(String::as_str)
            .filter(|value| !value.is_empty())
    }
}

impl std::fmt::Debug for Environment {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_set().entries(self.variables.keys()).finish()
    }
}

/// The result of parsing words and environment.
pub(super) struct MatchesWithVariables {
    /// The command that has parsed `matches`.
    pub(super) program: Command,
    pub(super) matches: ArgMatches,
    pub(super) variables: BTreeMap<String, String>,
}

pub(super) fn parse_with_environment(
    command: &Command,
    words: Vec<OsString>,
    environment: &Environment,
) -> Result<MatchesWithVariables, Refusal> {
    // Parsing builds only the chosen command. `Command::build` would build all of them, which costs more than a small job.
    let mut built = command.clone();
    let typed = built.try_get_matches_from_mut(&words).map_err(|error| {
        match missing_prerequisite_flag_error(command, &words) {
            Some(error) => Refusal::Usage(error),
            None => {
                refusal_from_clap_error(&negative_value_error(command, &words).unwrap_or(error))
            }
        }
    })?;

    environment
        .refuse_unusable_variables()
        .map_err(Refusal::Usage)?;
    let mut added = flags_from_variables(&built, &typed, environment).map_err(Refusal::Usage)?;
    if added.is_empty() {
        return Ok(MatchesWithVariables {
            program: built,
            matches: typed,
            variables: BTreeMap::new(),
        });
    }

    // After `--` everything is a name.
    let end = words
        .iter()
        .position(|word| word == "--")
        .unwrap_or(words.len());
    let (flags, names) = words.split_at(end);
    let mut parse_with =
        |more: &[OsString]| built.try_get_matches_from_mut([flags, more, names].concat());
    let all_words =
        |added: &ArgumentsFromVariables| Vec::from_iter(added.values().flatten().cloned());
    let mut parsed = parse_with(&all_words(&added));

    let missing = missing_arguments(&parsed);
    if !missing.is_empty() {
        added.retain(|flag, own| {
            FLAGS_FAILING_WITHOUT_PREREQUISITES.contains(&flag.as_str())
                || missing_arguments(&parse_with(own))
                    .iter()
                    .all(|it| !missing.contains(it))
        });
        parsed = parse_with(&all_words(&added));
    }

    let variables = BTreeMap::from_iter(
        added
            .keys()
            .map(|flag| (flag.clone(), variable_name_for_flag(flag))),
    );
    let matches = parsed.map_err(|error| refusal_naming_variables(&error, &variables))?;
    Ok(MatchesWithVariables {
        program: built,
        matches,
        variables,
    })
}

/// The error about a negative value among the `words`, such as `-1d`, which clap would report as an unknown flag.
fn negative_value_error(command: &Command, words: &[OsString]) -> Option<clap::Error> {
    let is_negative = |word: &OsString| matches!(word.as_encoded_bytes(), [b'-', b'0'..=b'9', ..]);
    let is_flag = |word: &OsString| {
        word.to_str()
            .is_some_and(|it| it.starts_with("--") && !it.contains('='))
    };
    let at = words
        .windows(2)
        .position(|pair| is_flag(&pair[0]) && is_negative(&pair[1]))?;
    let mut joined = words.to_vec();
    let value = joined.remove(at + 1);
    joined[at].push("=");
    joined[at].push(value);
    let error = command.clone().try_get_matches_from(joined).err()?;
    (error.kind() == ErrorKind::ValueValidation).then_some(error)
}

/// Turns clap's error into a refusal. If a variable has set the flag that the error is about, the hint names that
/// variable.
fn refusal_naming_variables(error: &clap::Error, variables: &BTreeMap<String, String>) -> Refusal {
    let about = [ContextKind::InvalidArg, ContextKind::PriorArg]
        .map(|kind| error_context_text(error, kind));
    let mut flags = about.iter().flat_map(|args| args.split(' '));
    let named = flags.find_map(|flag| variables.get_key_value(flag.strip_prefix("--")?));
    match (refusal_from_clap_error(error), named) {
        (Refusal::Usage(error), Some((flag, variable))) => {
            let hint = format!("--{flag} is set by `{variable}` in the environment");
            Refusal::Usage(error.with_hint(hint))
        }
        (refusal, _) => refusal,
    }
}

/// The words that the variables add, by the name of their flag.
type ArgumentsFromVariables = BTreeMap<String, Vec<OsString>>;

/// The arguments that environment variables add for the flags that were not typed. `command` must have parsed `typed`,
/// because only then does the chosen command have the global flags.
fn flags_from_variables(
    command: &Command,
    typed: &ArgMatches,
    environment: &Environment,
) -> Result<ArgumentsFromVariables, Error> {
    let (leaf, matches) = innermost_subcommand(command, typed);
    let below = std::iter::successors(typed.subcommand(), |(_, below)| below.subcommand());
    let path: Vec<&str> = below.map(|(name, _)| name).collect();
    let is_typed =
        |arg: &Arg| matches.value_source(arg.get_id().as_str()) == Some(ValueSource::CommandLine);
    let mut all = ArgumentsFromVariables::new();
    for arg in leaf.get_arguments() {
        let Some((flag, variable, value)) = find_variable_for_flag(arg, environment) else {
            continue;
        };
        if is_typed(arg)
            || ignores_variable(&path.join(" "), flag)
            || leaf
                .get_arguments()
                .any(|other| is_typed(other) && flags_conflict(leaf, arg, other))
        {
            continue;
        }
        let added = arguments_from_variable(arg, flag, &variable, value)?;
        if !added.is_empty() {
            all.insert(flag.to_owned(), added);
        }
    }
    Ok(all)
}

// clap records a conflict on one of the two sides only.
pub(super) fn flags_conflict(command: &Command, one: &Arg, other: &Arg) -> bool {
    let names = |arg: &Arg, id: &clap::Id| {
        command
            .get_arg_conflicts_with(arg)
            .iter()
            .any(|found| found.get_id() == id)
    };
    names(one, other.get_id()) || names(other, one.get_id())
}

pub(super) fn innermost_subcommand<'a>(
    command: &'a Command,
    matches: &'a ArgMatches,
) -> (&'a Command, &'a ArgMatches) {
    let mut at = (command, matches);
    while let Some((name, below)) = at.1.subcommand() {
        match at.0.find_subcommand(name) {
            Some(command) => at = (command, below),
            None => break,
        }
    }
    at
}

fn find_variable_for_flag<'a>(
    arg: &'a Arg,
    environment: &'a Environment,
) -> Option<(&'a str, String, &'a str)> {
    let flag = arg
        .get_long()
        .filter(|it| !COMMAND_LINE_ONLY_FLAGS.contains(it))?;
    let variable = variable_name_for_flag(flag);
    let value = environment.get(&variable)?;
    Some((flag, variable, value))
}

fn arguments_from_variable(
    arg: &Arg,
    flag: &str,
    variable: &str,
    value: &str,
) -> Result<Vec<OsString>, Error> {
    let wrong = |hint: &str| {
        Error::new(
            Kind::Usage,
            format!("`{variable}` has the invalid value `{value}`"),
        )
        .with_hint(hint)
    };
    let alone = OsString::from(format!("--{flag}"));
    Ok(match arg.get_action() {
        ArgAction::Set | ArgAction::Append => vec![format!("--{flag}={value}").into()],
        ArgAction::SetTrue if is_true(value) => vec![alone],
        ArgAction::SetTrue if is_false(value) => vec![],
        ArgAction::SetTrue => return Err(wrong("use 1 or 0")),
        ArgAction::Count => {
            let count: u8 = value.parse().map_err(|_| wrong("use a number"))?;
            vec![alone; usize::from(count)]
        }
        _ => vec![],
    })
}

pub(super) fn is_true(value: &str) -> bool {
    ["1", "true", "yes", "on"].contains(&value.to_ascii_lowercase().as_str())
}

fn is_false(value: &str) -> bool {
    ["0", "false", "no", "off"].contains(&value.to_ascii_lowercase().as_str())
}

pub(crate) fn variable_name_for_flag(flag: &str) -> String {
    format!("ELYSIACTL_{}", flag.replace('-', "_").to_ascii_uppercase())
}

#[cfg(test)]
mod tests {
    use std::os::unix::ffi::OsStringExt;

    use super::*;

    #[test]
    fn a_value_that_is_not_utf8_is_refused_if_the_command_uses_it() {
        let check = |name: &str| {
            let value = OsString::from_vec(b"/srv/\xff".to_vec());
            Environment::of_raw([(OsString::from(name), value)]).refuse_unusable_variables()
        };
        for name in ["ELYSIACTL_OUTPUT", "WEAVIATE_API_KEY", "WCD_URL", "HOME"] {
            let error = check(name).unwrap_err();
            assert_eq!(
                error.message(),
                format!("the value of `{name}` in the environment is not UTF-8")
            );
        }
        assert!(check("LS_COLORS").is_ok());
    }
}
