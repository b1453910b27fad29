//! A command line that may still lack what it requires, so that a profile can complete it.

use std::ffi::OsString;

use clap::parser::ValueSource;
use clap::{Arg, ArgAction, ArgMatches, Command};

use super::Environment;
use super::environment::{
    flags_conflict, ignores_variable, innermost_subcommand, is_true, variable_name_for_flag,
};

/// A command line that a profile can still complete. Its methods name flags without their hyphens.
pub(crate) struct DraftCommandLine<'a> {
    /// The command, such as `col backup`.
    pub path: String,
    clap_definition: Command,
    typed: ArgMatches,
    environment: &'a Environment,
    flags: Vec<OsString>,
    /// `--` and the words after it.
    rest: Vec<OsString>,
}

impl<'a> DraftCommandLine<'a> {
    /// Parses a command line that may be incomplete; `None` if it asks for help or the version.
    pub fn of(words: &[OsString], environment: &'a Environment) -> Option<Self> {
        let mut program = super::command().ignore_errors(true);
        program.build();
        let matches = program.try_get_matches_from_mut(words).ok()?;
        let below = std::iter::successors(matches.subcommand(), |(_, below)| below.subcommand());
        let (command, typed) = innermost_subcommand(&program, &matches);
        let end = words.iter().position(|word| word == "--");
        let (flags, rest) = words.split_at(end.unwrap_or(words.len()));
        Some(DraftCommandLine {
            path: Vec::from_iter(below.map(|(name, _)| name)).join(" "),
            clap_definition: command.clone(),
            typed: typed.clone(),
            environment,
            flags: flags.to_vec(),
            rest: rest.to_vec(),
        })
    }

    fn find_flag_definition(&self, flag: &str) -> Option<&Arg> {
        self.clap_definition
            .get_arguments()
            .find(|it| it.get_long() == Some(flag))
    }

    fn typed_values(&self, arg: &Arg) -> Vec<String> {
        let id = arg.get_id().as_str();
        if self.typed.value_source(id) != Some(ValueSource::CommandLine) {
            return Vec::new();
        }
        let values = self.typed.get_raw(id).into_iter().flatten();
        values.map(|it| it.to_string_lossy().into_owned()).collect()
    }

    /// The positional arguments that the user typed.
    pub fn positional_arguments(&self) -> Vec<String> {
        self.clap_definition
            .get_positionals()
            .flat_map(|it| self.typed_values(it))
            .collect()
    }

    pub fn is_on_command_line(&self, flag: &str) -> bool {
        self.find_flag_definition(flag)
            .is_some_and(|it| !self.typed_values(it).is_empty())
    }

    /// The value of `flag` on the command line, or else that of its environment variable.
    pub fn typed_or_environment_value(&self, flag: &str) -> Option<String> {
        let variable = if ignores_variable(&self.path, flag) {
            None
        } else {
            self.environment.get(&variable_name_for_flag(flag))
        };
        self.typed_values(self.find_flag_definition(flag)?)
            .pop()
            .or(variable.map(str::to_owned))
    }

    /// True if the flag is typed, set by its variable, or added.
    pub fn is_flag_set(&self, flag: &str) -> bool {
        let takes_values = self
            .find_flag_definition(flag)
            .is_some_and(|it| it.get_action().takes_values());
        self.flags.contains(&format!("--{flag}").into())
            || self
                .typed_or_environment_value(flag)
                .is_some_and(|it| takes_values || is_true(&it))
    }

    /// Adds a flag of this command, unless it or one that excludes it is given. A switch takes `true` or `false`.
    pub fn add_flag_unless_overridden(&mut self, flag: &str, values: &[String]) {
        let Some(arg) = self.find_flag_definition(flag) else {
            return;
        };
        if self.is_on_command_line(flag) || self.conflicts_with_given_flag(arg) {
            return;
        }
        let variable = self.typed_or_environment_value(flag);
        if arg.get_action().takes_values() {
            if variable.is_none() {
                self.flags
                    .extend(values.iter().map(|it| format!("--{flag}={it}").into()));
            }
        } else if variable
            .as_ref()
            .or(values.first())
            .is_some_and(|it| is_true(it))
        {
            // Also for its variable, because another added flag may require it.
            self.flags.push(format!("--{flag}").into());
        }
    }

    /// Adds the profile's `values` for a list flag such as `--keep-tag`, and keeps the typed values and that of the
    /// flag's variable. It is for flags whose every value protects more data.
    pub fn append_flag_values(&mut self, flag: &str, values: &[String]) {
        let Some(arg) = self
            .find_flag_definition(flag)
            .filter(|it| !self.conflicts_with_given_flag(it))
        else {
            return;
        };
        if values.is_empty() {
            return;
        }
        let typed = self.typed_values(arg);
        let variable = self.environment.get(&variable_name_for_flag(flag));
        let all = values.iter().map(String::as_str).chain(variable);
        let new = all.filter(|value| !typed.iter().any(|it| it == value));
        self.flags
            .extend(new.map(|it| format!("--{flag}={it}").into()));
    }

    /// True if a flag is given that conflicts with this one.
    fn conflicts_with_given_flag(&self, arg: &Arg) -> bool {
        self.clap_definition.get_arguments().any(|other| {
            other.get_long().is_some_and(|it| self.is_flag_set(it))
                && flags_conflict(&self.clap_definition, arg, other)
        })
    }

    pub fn add_positional_arguments(&mut self, names: &[String]) {
        if self.rest.is_empty() {
            self.rest.push("--".into());
        }
        self.rest.extend(names.iter().map(OsString::from));
    }

    /// The typed flags without `left_out`, as words for another command.
    pub fn typed_flags_except(&self, left_out: &[&str]) -> Vec<OsString> {
        let mut words = Vec::new();
        for arg in self.clap_definition.get_arguments() {
            let Some(flag) = arg
                .get_long()
                .filter(|it| !left_out.contains(it) && self.is_on_command_line(it))
            else {
                continue;
            };
            let id = arg.get_id().as_str();
            let flag = OsString::from(format!("--{flag}"));
            match arg.get_action() {
                ArgAction::Count => words.extend(vec![flag; self.typed.get_count(id).into()]),
                action if action.takes_values() => {
                    let values = self.typed.get_raw(id).into_iter().flatten();
                    words.extend(
                        values.map(|it| OsString::from_iter([flag.as_os_str(), "=".as_ref(), it])),
                    );
                }
                _ => words.push(flag),
            }
        }
        words
    }

    pub fn into_words(self) -> Vec<OsString> {
        [self.flags, self.rest].concat()
    }
}
