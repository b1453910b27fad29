//! Builds the commands that hints, notes and `status` print for the user to run.
//!
//! A [`PrintedCommand`] is a verb with operands and typed flags. It becomes text only when it is displayed, and then gets the
//! flags with which it reaches the same profile, server, keys, jobs and archives as the running command. `origin` has those
//! flags, and `verb` says which of them each subcommand needs.
//!
//! A printed command is never edited as text, and only `verb` chooses those flags. `commands/request/printed_flags.rs`
//! says which options of a restore its hints repeat. A message may spell out only the name of a command;
//! `tests/project/printed_commands.rs` checks this.

mod common;
mod flag;
mod origin;
mod verb;

use std::fmt;

pub(crate) use common::{
    backups_ls, col_ls, hint_for_moved_archive, hint_for_running_job, hint_to_join_files,
    jobs_cancel, jobs_ls, jobs_resume, jobs_show, jobs_watch, shell_words, verify_reseal,
    verify_salvage,
};
pub(crate) use flag::{Flag, absolute, quoted};
use origin::Origin;
pub(crate) use origin::{
    PlaceFlags, ServerFlags, set_place_flags, set_server_address, set_server_flags, set_typed_words,
};
pub(crate) use verb::Verb;

/// A command for the user to run. It is displayed without backticks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PrintedCommand {
    verb: Verb,
    /// The words before the flags, quoted for a shell.
    words: Vec<String>,
    flags: Vec<Flag>,
    /// The address of the server, if the command is not necessarily for that of the running command.
    server: Option<String>,
}

impl PrintedCommand {
    /// The subcommand alone.
    pub fn new(verb: Verb) -> Self {
        PrintedCommand {
            verb,
            words: Vec::new(),
            flags: Vec::new(),
            server: None,
        }
    }

    /// The subcommand with one operand, such as a collection or an archive.
    pub fn of(verb: Verb, operand: impl fmt::Display) -> Self {
        PrintedCommand::new(verb).operands([operand])
    }

    /// The running command as it was typed.
    pub fn same() -> Self {
        let mut words = origin::current().typed.clone();
        if words.is_empty() {
            words.push("…".to_owned());
        }
        PrintedCommand {
            words,
            ..PrintedCommand::new(Verb::Same)
        }
    }

    /// Adds operands.
    pub fn operands(mut self, all: impl IntoIterator<Item: fmt::Display>) -> Self {
        let words = all.into_iter().map(|it| quoted(&it.to_string()));
        self.words.extend(words);
        self
    }

    /// Puts the operands `new` in the place of `old`, if those follow the subcommand `verb` in the typed words.
    pub fn narrowed(mut self, verb: &str, old: &[String], new: &[String]) -> Self {
        let old = Vec::from_iter(old.iter().map(|it| quoted(it)));
        let first = self.words.iter().position(|it| it == verb).map(|at| at + 1);
        if let Some(first) = first.filter(|at| self.words[*at..].starts_with(&old)) {
            let new = new.iter().map(|it| quoted(it));
            self.words.splice(first..first + old.len(), new);
        }
        self
    }

    /// Adds flags. A flag that the command has already is not repeated.
    pub fn with(mut self, flags: impl IntoIterator<Item = Flag>) -> Self {
        for flag in flags {
            if !self.flags.contains(&flag) {
                self.flags.push(flag);
            }
        }
        self
    }

    /// Adds `--resume`, unless the command says already what becomes of an unfinished job.
    pub fn resuming(self) -> Self {
        let is_decided = |word: &String| ["--resume", "--restart"].contains(&word.as_str());
        let flag = (!self.words.iter().any(is_decided)).then_some(Flag::Resume);
        self.with(flag)
    }

    /// Removes a flag that was added.
    pub fn without(mut self, flag: &Flag) -> Self {
        self.flags.retain(|it| it != flag);
        self
    }

    /// Sends the command to the server at `url`. It gets the profile and the API key of the running command only if those
    /// are known to be for this server.
    pub fn on_server(mut self, url: &str) -> Self {
        self.server = Some(url.trim_end_matches('/').to_owned());
        self.with([Flag::Url(url.to_owned())])
    }

    fn write(&self, f: &mut impl fmt::Write, origin: &Origin) -> fmt::Result {
        write!(f, "elysiactl{}", self.verb.words())?;
        self.words.iter().try_for_each(|it| write!(f, " {it}"))?;
        let mut all = Vec::from_iter(self.flags.iter().map(|it| origin.with_typed_value(it)));
        if self.server.is_none() || self.server == origin.address {
            for flag in self.verb.needed_flags(origin).into_iter().flatten() {
                if !all.contains(&flag) && !self.flags.iter().any(|own| own.overrules(flag)) {
                    all.push(flag);
                }
            }
        }
        all.iter().try_for_each(|flag| write!(f, "{flag}"))
    }
}

impl fmt::Display for PrintedCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, &origin::current())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(command: PrintedCommand) -> String {
        let repeated = |name: &str, value: &str| vec![Flag::Repeated(name.into(), value.into())];
        let origin = Origin {
            typed: Vec::new(),
            server: ServerFlags {
                profile: repeated("profile", "prod"),
                connection: repeated("url", "http://a"),
                target: Vec::new(),
                keys: repeated("decrypt-with", "/my key"),
            },
            address: Some("http://a".to_owned()),
            places: PlaceFlags {
                jobs: vec![Flag::StateDir("/my `jobs`".to_owned())],
                new_jobs: Vec::new(),
                archives: vec![Flag::From("vault".to_owned())],
                label: Vec::new(),
                inputs: repeated("schema", "/s.json"),
            },
        };
        let mut text = String::new();
        command.write(&mut text, &origin).unwrap();
        text
    }

    #[test]
    fn each_verb_gets_the_flags_that_it_needs_once() {
        let tenants = Flag::Tenants(vec!["-x".to_owned()]);
        let restore = PrintedCommand::of(Verb::Restore, "a b").with([tenants]);
        assert_eq!(
            shown(restore.with([Flag::Url("http://b".to_owned())])),
            "elysiactl col restore 'a b' --tenant=-x --url http://b --profile prod --decrypt-with '/my key'"
        );
        let backup = PrintedCommand::new(Verb::Backup).with([Flag::Resume, Flag::All, Flag::All]);
        assert_eq!(
            shown(backup.without(&Flag::Resume)),
            "elysiactl col backup --all --profile prod --url http://a"
        );
        assert_eq!(
            shown(PrintedCommand::of(Verb::Remove, "A").on_server("http://b")),
            "elysiactl col rm A --url http://b"
        );
        assert_eq!(
            shown(PrintedCommand::of(Verb::Check, "A").on_server("http://a")),
            "elysiactl col check A --url http://a --profile prod"
        );
    }

    #[test]
    fn a_typed_value_is_repeated_and_an_unknown_one_is_left_open() {
        let flags = ["schema", "schema-patch"].map(|name| Flag::AsTyped(name, "FILE"));
        let command = shown(PrintedCommand::of(Verb::Restore, "a").with(flags));
        assert!(
            command.contains(" a --schema /s.json --schema-patch <FILE> "),
            "{command}"
        );
    }

    #[test]
    fn a_command_finds_the_jobs_and_archives_of_the_running_one_unless_it_names_others() {
        assert_eq!(
            shown(jobs_cancel(&"7f").with([Flag::Moved])),
            "elysiactl jobs cancel 7f --moved --state-dir '/my `jobs`'"
        );
        assert_eq!(
            shown(jobs_resume(&"7f").with([Flag::Checkpoint("/shared".to_owned())])),
            "elysiactl jobs resume 7f --checkpoint /shared"
        );
        assert_eq!(
            shown(backups_ls().with([Flag::Runs])),
            "elysiactl backups ls --runs --from vault --profile prod"
        );
        assert_eq!(
            shown(verify_reseal()),
            "elysiactl col verify <ARCHIVE> --reseal --profile prod --decrypt-with '/my key'"
        );
    }
}
