//! Hints for words that are right in other programs, or in another command of this one.

use clap::Command;

use super::suggestions::is_safe_to_suggest;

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
        "-o" | "--output" => "for output as JSON, pass --json",
        "--host" | "--port" => "pass the whole address, such as --url http://localhost:8080",
        "--as" | "--rename" if command.ends_with(" restore") => {
            "--name sets the collection to restore into"
        }
        "--target" if command.ends_with(" restore") => {
            "--name sets the collection to restore into, and --url its server"
        }
        "--target" if command.ends_with(" backup") => {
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
            "`elysiactl col verify latest` reads a whole archive, and `elysiactl backups drill` also restores it"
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
