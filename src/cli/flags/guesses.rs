//! Hints for words that are right in other programs, or in another command of this one.

use std::ffi::OsString;

use clap::Command;
use clap::error::{ContextKind, ErrorKind};

use super::draft::DraftCommandLine;
use super::suggestions::is_safe_to_suggest;
use super::values::parse_time_or_age;
use super::{Environment, error_context_text};
use crate::printed::quoted;

/// Command names that users know from other programs, each with the command or flag that does the same in elysiactl.
const UNKNOWN_COMMAND_HINTS: [(&str, &str); 8] = [
    ("completion", "completions"),
    ("snapshots snapshot archives", "backups ls"),
    ("version", "--version"),
    ("logs log history events", "jobs show <ID>"),
    ("ps", "jobs ls"),
    ("count", "col ls"),
    ("tenants tenant", "col show <NAME>"),
    ("forget", "backups prune --dry-run"),
];

/// The maximum number of commands that a hint names for a misplaced flag. A flag that more commands have is too general
/// to tell which one was meant.
const MAX_SUGGESTED_COMMANDS: usize = 3;

/// The hint for a word that is no command of `group`, such as `elysiactl col`.
pub(super) fn hint_for_unknown_command(group: &str, typed: &str) -> Option<String> {
    let meant = match typed {
        "rename" | "mv" => {
            let advice = "Weaviate cannot rename a collection; `elysiactl col copy <OLD> <NEW> --verify` copies it under a new name";
            return Some(advice.to_owned());
        }
        // As in `kubectl get pods`. `col get` would need a name.
        "get" if group == "elysiactl" => "col ls",
        "get" | "view" | "list" if group == "elysiactl config" => "config show",
        _ => {
            let is_typed = |words: &str| words.split(' ').any(|word| word == typed);
            let &(_, command) = UNKNOWN_COMMAND_HINTS
                .iter()
                .find(|(words, _)| is_typed(words))?;
            command
        }
    };
    Some(format!("did you mean `elysiactl {meant}`?"))
}

/// The hint for a flag that `command`, such as `elysiactl col backup`, does not have.
pub(super) fn hint_for_unknown_flag(command: &str, typed: &str) -> Option<String> {
    let has = |flag| commands_with_flag(flag).iter().any(|it| it == command);
    let advice = match typed {
        "-y" | "--yes" | "--assume-yes" if has("--force") => {
            "--force answers the questions of this command in advance"
        }
        "-y" | "--yes" | "--assume-yes" => "leave it out; this command has no such confirmation",
        "--overwrite" if has("--replace") => {
            "--merge overwrites the objects with the same ids, and --replace also deletes all others; see the effect with --dry-run first"
        }
        "--overwrite" if has("--merge") => {
            "--merge overwrites the objects with the same ids; see the effect with --dry-run first"
        }
        "--overwrite" if command.ends_with(" backup") => {
            "leave it out; each backup makes a new archive"
        }
        "--all" if command.ends_with(" copy") => {
            "write '*' in its place, which selects all collections"
        }
        "-o" | "--output" if command.ends_with(" restore") => {
            "--from names the folder or the bucket with the archives"
        }
        "-o" | "--output" if has("--from") => {
            "--from names the folder or the bucket with the archives; for output as JSON, pass --json"
        }
        "--tenant" | "--where" | "--ids" if command.ends_with(" col rm") => {
            "this command deletes whole collections; `elysiactl col clear` deletes selected objects"
        }
        "--backup-to" if command.ends_with(" col rm") => {
            "to back a collection up and then delete it, run `elysiactl col clear --delete-schema --backup-to <DEST> <NAME>`"
        }
        "-o" | "--output" => "for output as JSON, pass --json",
        "--host" | "--port" => "pass the whole address, such as --url http://localhost:8080",
        "--as" | "--rename" if command.ends_with(" restore") => {
            "--name sets the collection to restore into"
        }
        "--target" | "--to" if command.ends_with(" restore") => {
            "--name sets the collection to restore into, and --url its server"
        }
        "--target" | "--to" if command.ends_with(" backup") => {
            "--output sets the folder or the bucket for the archives"
        }
        "--target" if has("--target-url") => {
            "name the second collection after the first; --target-url sets its server"
        }
        "--incremental" if has("--differential") => {
            "--differential stores only what has changed since the last full backup"
        }
        "--read-data" if command.ends_with(" verify") => {
            "leave it out; this command always reads the whole archive"
        }
        "--read-data" => {
            "`elysiactl col verify` reads the newest archive of each collection, and `elysiactl backups drill` also restores it"
        }
        _ if typed.starts_with("--keep")
            && has("--keep-last")
            && !commands_with_flag(typed)
                .iter()
                .any(|it| it.ends_with(" prune")) =>
        {
            "--keep-last N deletes all but the last N archives; `elysiactl backups prune --help` has the rules by age"
        }
        _ => {
            let places = commands_with_flag(typed);
            let is_clear =
                is_safe_to_suggest(typed) && (1..=MAX_SUGGESTED_COMMANDS).contains(&places.len());
            return is_clear.then(|| {
                format!(
                    "{typed} is a flag of `{}`; for those of this command, run `{command} --help`",
                    places.join("` and `")
                )
            });
        }
    };
    Some(advice.to_owned())
}

/// The hint for refused `words` whose names and flags are each known, but do not go together like this.
pub(super) fn hint_for_misplaced_name(
    words: &[OsString],
    environment: &Environment,
) -> Option<String> {
    let error = super::command().try_get_matches_from(words).err()?;
    let is_about = |argument: &str| {
        [ContextKind::InvalidArg, ContextKind::PriorArg]
            .iter()
            .any(|kind| error_context_text(&error, *kind).contains(argument))
    };
    let line = DraftCommandLine::of(words, environment)?;
    match error.kind() {
        ErrorKind::ArgumentConflict
            if is_about("--latest") && (is_about("--at ") || is_about("--run ")) =>
        {
            Some("leave out --latest; --at and --run also take the names of collections".to_owned())
        }
        ErrorKind::ArgumentConflict if is_about("[FILE]") => hint_for_argument_beside_all(&line),
        ErrorKind::MissingRequiredArgument if is_about("--to ") => hint_for_named_copy(&line),
        _ => None,
    }
}

/// The hint for `col restore WORD --all`; `None` for any other command line.
fn hint_for_argument_beside_all(line: &DraftCommandLine<'_>) -> Option<String> {
    if line.path != "col restore" || !line.is_on_command_line("all") {
        return None;
    }
    let words = line.positional_arguments();
    let date = line.typed_or_environment_value("at");
    if let Some(hint) = date.and_then(|it| hint_for_unquoted_time(&it, &words)) {
        return Some(hint);
    }
    let word = quoted(words.first()?);
    Some(format!(
        "if that is the folder or the bucket with the archives, write --from {word}; \
         to restore only some collections, write --latest in the place of --all"
    ))
}

/// The hint for `--at DATE` if one of the other `words` is a time of day, which the shell has split from that `date`.
pub(in crate::cli) fn hint_for_unquoted_time(date: &str, words: &[String]) -> Option<String> {
    let mut wholes = words
        .iter()
        .filter(|it| it.contains(':'))
        .map(|time| format!("{date} {time}"));
    let whole = wholes.find(|it| parse_time_or_age(it).is_ok())?;
    Some(format!("put the time in quotes: --at \"{whole}\""))
}

/// The hint for `col copy OLD --name NEW` without `--to`; `None` for any other command line.
fn hint_for_named_copy(line: &DraftCommandLine<'_>) -> Option<String> {
    if line.path != "col copy" || !line.is_on_command_line("name") {
        return None;
    }
    let [source] = &line.positional_arguments()[..] else {
        return None;
    };
    let name = line.typed_or_environment_value("name")?;
    let new = name.split_once('=').map_or(name.as_str(), |(_, new)| new);
    // The copy stays on the server of its source.
    let profile = source.rfind(':').map_or("", |colon| &source[..=colon]);
    Some(format!(
        "name the copy after its source, as in `elysiactl col copy {} {}`; for another server, add --to <SERVER>",
        quoted(source),
        quoted(&format!("{profile}{new}"))
    ))
}

/// The commands that have this flag.
fn commands_with_flag(flag: &str) -> Vec<String> {
    let program = super::command();
    let mut found = Vec::new();
    let mut open = vec![(program.get_name().to_owned(), &program)];
    while let Some((path, command)) = open.pop() {
        open.extend(
            command
                .get_subcommands()
                .map(|it: &Command| (format!("{path} {}", it.get_name()), it)),
        );
        let mut flags = command.get_arguments().filter_map(|it| it.get_long());
        found.extend(
            flags
                .any(|it| flag.strip_prefix("--") == Some(it))
                .then_some(path),
        );
    }
    found.sort();
    found
}
