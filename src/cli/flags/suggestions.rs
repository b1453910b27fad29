//! What a user may have meant by an unknown word. A suggestion gets pasted, so none leads to something that deletes.

use std::collections::BTreeSet;

use clap::{Arg, Command};

use super::Environment;
use super::environment::{COMMAND_LINE_ONLY_FLAGS, variable_name_for_flag};

/// The commands, aliases and flags that are never suggested, because they can delete something.
const DESTRUCTIVE_WORDS: &str =
    "rm remove delete clear prune cancel force retire replace restart remove-target delete-schema";

const VARIABLE_PREFIX: &str = "ELYSIACTL_";

/// The variables that set no flag: the program's own, and those that a hook gets.
const NON_FLAG_VARIABLES: &str = "JOURNAL_STORE COMPLETE COMPLETION_LIMIT COMMIT ENV_FILE_USED ENV_FILE_OVERRIDDEN HOOK \
    ENV_FILE_UNFOLLOWED ARCHIVE COLLECTION ERROR EXIT_CODE JOB JOBS KIND MEANING OBJECTS_DONE OBJECTS_REJECTED TEST_RETRY_DELAY \
    TEST_SHORT_LIMIT ENV_FILE_BARE_RESUME";

/// True if this command or flag may be suggested.
pub(super) fn is_safe_to_suggest(word: &str) -> bool {
    let name = word.trim_start_matches('-');
    !DESTRUCTIVE_WORDS.split(' ').any(|it| it == name)
}

/// The known setting that `typed` probably means, as a misspelling or as the first words of its name.
pub(crate) fn nearest_name<'a>(
    typed: &str,
    known: impl IntoIterator<Item = &'a str>,
) -> Option<&'a str> {
    let most = if typed.len() < 8 { 1 } else { 2 };
    let start = format!("{typed}_");
    let all = known
        .into_iter()
        .map(|it| (strsim::osa_distance(typed, it), it));
    let near = all.filter(|(distance, name)| *distance <= most || name.starts_with(&start));
    near.min().map(|(_, name)| name)
}

/// A warning for each variable that nothing reads, and whose name is near a known one.
pub(crate) fn misspelt_variable_warnings(environment: &Environment) -> Vec<String> {
    let set = environment
        .names()
        .filter_map(|it| it.strip_prefix(VARIABLE_PREFIX));
    let set =
        Vec::from_iter(set.filter(|name| !NON_FLAG_VARIABLES.split(' ').any(|it| it == *name)));
    if set.is_empty() {
        return Vec::new();
    }
    let program = super::command();
    let mut flags = BTreeSet::new();
    let mut open: Vec<&Command> = vec![&program];
    while let Some(command) = open.pop() {
        flags.extend(command.get_arguments().filter_map(Arg::get_long));
        open.extend(command.get_subcommands());
    }
    let name_of = |flag: &&str| variable_name_for_flag(flag).split_off(VARIABLE_PREFIX.len());
    let known: BTreeSet<String> = flags.iter().map(name_of).collect();
    flags.retain(|flag| is_safe_to_suggest(flag) && !COMMAND_LINE_ONLY_FLAGS.contains(flag));
    let offered: Vec<String> = flags.iter().map(name_of).collect();
    let warning = |name: &str| {
        let meant = nearest_name(
            &name.to_ascii_uppercase(),
            offered.iter().map(String::as_str),
        )?;
        Some(format!(
            "`{VARIABLE_PREFIX}{name}` is unknown and has no effect; did you mean `{VARIABLE_PREFIX}{meant}`?"
        ))
    };
    set.into_iter()
        .filter(|name| !known.contains(*name))
        .filter_map(warning)
        .collect()
}
