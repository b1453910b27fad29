//! Builds the commands that hints, notes and `status` print for the user to run.
//!
//! A [`PrintedCommand`] is a verb with operands and typed flags. It becomes text only when it is displayed, and then gets the
//! flags with which it reaches the same profile, server and keys as the running command. `cli` says once for the process
//! what those are. A program that uses the library says nothing, and its commands have no such flags.

mod flag;

use std::fmt;
use std::sync::{PoisonError, RwLock};

pub(crate) use flag::{Flag, absolute, quoted};

/// What the running command passes on to the commands that it prints.
static ORIGIN: RwLock<Origin> = RwLock::new(Origin {
    typed: Vec::new(),
    server: ServerFlags {
        profile: Vec::new(),
        connection: Vec::new(),
        keys: Vec::new(),
    },
});

struct Origin {
    /// The arguments of the running command, quoted for a shell and without secrets.
    typed: Vec<String>,
    server: ServerFlags,
}

/// The flags with which the running command reaches its server and opens its archives.
pub(crate) struct ServerFlags {
    /// The flags that select the profile and the file with variables.
    pub profile: Vec<Flag>,
    /// The flags for the address, the API key and the certificates.
    pub connection: Vec<Flag>,
    /// The flags that decrypt archives.
    pub keys: Vec<Flag>,
}

/// Sets the arguments that [`PrintedCommand::same`] repeats. They must be quoted for a shell, and hold no secret.
pub(crate) fn set_typed_words(words: Vec<String>) {
    ORIGIN.write().unwrap_or_else(PoisonError::into_inner).typed = words;
}

/// Sets the flags that printed commands get from now on.
pub(crate) fn set_server_flags(flags: ServerFlags) {
    ORIGIN
        .write()
        .unwrap_or_else(PoisonError::into_inner)
        .server = flags;
}

/// The subcommand of a printed command.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Verb {
    Backup,
    Restore,
    Copy,
    Create,
    Clear,
    Remove,
    List,
    Health,
    Prune,
    Drill,
    ResumeJob,
    /// `jobs cancel` for a job that cannot say which server it has used.
    CancelDamagedJob,
    /// The running command with all its arguments.
    Same,
}

impl Verb {
    fn words(self) -> &'static str {
        match self {
            Verb::Backup => " col backup",
            Verb::Restore => " col restore",
            Verb::Copy => " col copy",
            Verb::Create => " col create",
            Verb::Clear => " col clear",
            Verb::Remove => " col rm",
            Verb::List => " col ls",
            Verb::Health => " health",
            Verb::Prune => " backups prune",
            Verb::Drill => " backups drill",
            Verb::ResumeJob => " jobs resume",
            Verb::CancelDamagedJob => " jobs cancel",
            Verb::Same => "",
        }
    }

    /// Those of the running command's flags that this subcommand needs.
    fn needed_flags(self, server: &ServerFlags) -> Vec<&[Flag]> {
        match self {
            // A job has recorded its server, and the same command has its own flags.
            Verb::ResumeJob | Verb::Same => Vec::new(),
            Verb::Prune => vec![&server.profile],
            // A drill runs on another server.
            Verb::Drill => vec![&server.profile, &server.keys],
            Verb::Restore => vec![&server.profile, &server.connection, &server.keys],
            Verb::Backup
            | Verb::CancelDamagedJob
            | Verb::Create
            | Verb::Copy
            | Verb::Clear
            | Verb::Remove
            | Verb::List
            | Verb::Health => {
                vec![&server.profile, &server.connection]
            }
        }
    }
}

/// A command for the user to run. It is displayed without backticks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct PrintedCommand {
    verb: Verb,
    /// The words before the flags, quoted for a shell.
    words: Vec<String>,
    flags: Vec<Flag>,
    /// True if the command is for another server than the running one, whose profile and key it must not get.
    is_for_other_server: bool,
}

impl PrintedCommand {
    /// The subcommand alone.
    pub fn new(verb: Verb) -> Self {
        PrintedCommand {
            verb,
            words: Vec::new(),
            flags: Vec::new(),
            is_for_other_server: false,
        }
    }

    /// The subcommand with one operand, such as a collection or an archive.
    pub fn of(verb: Verb, operand: impl fmt::Display) -> Self {
        PrintedCommand::new(verb).operands([operand])
    }

    /// The running command as it was typed.
    pub fn same() -> Self {
        let origin = ORIGIN.read().unwrap_or_else(PoisonError::into_inner);
        let mut words = origin.typed.clone();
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

    /// Sends the command to the server at `url`, which is not that of the running command.
    pub fn on_other_server(mut self, url: &str) -> Self {
        self.is_for_other_server = true;
        self.with([Flag::Url(url.to_owned())])
    }

    fn write(&self, f: &mut impl fmt::Write, server: &ServerFlags) -> fmt::Result {
        write!(f, "elysiactl{}", self.verb.words())?;
        self.words.iter().try_for_each(|it| write!(f, " {it}"))?;
        let passed_on = self.verb.needed_flags(server).into_iter().flatten();
        let passed_on = passed_on.filter(|flag| {
            !self.is_for_other_server && self.flags.iter().all(|own| own.name() != flag.name())
        });
        let mut all = self.flags.iter().chain(passed_on);
        all.try_for_each(|flag| write!(f, "{flag}"))
    }
}

impl fmt::Display for PrintedCommand {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let origin = ORIGIN.read().unwrap_or_else(PoisonError::into_inner);
        self.write(f, &origin.server)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shown(command: PrintedCommand) -> String {
        let repeated = |name: &str, value: &str| vec![Flag::Repeated(name.into(), value.into())];
        let server = ServerFlags {
            profile: repeated("profile", "prod"),
            connection: repeated("url", "http://a"),
            keys: repeated("decrypt-with", "/my key"),
        };
        let mut text = String::new();
        command.write(&mut text, &server).unwrap();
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
            shown(PrintedCommand::of(Verb::Remove, "A").on_other_server("http://b")),
            "elysiactl col rm A --url http://b"
        );
    }
}
