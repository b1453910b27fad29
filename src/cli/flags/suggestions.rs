//! What a user may have meant by an unknown word. A suggestion gets pasted, so none leads to something that deletes.

use std::collections::BTreeSet;
use std::sync::LazyLock;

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
    TEST_SHORT_LIMIT ENV_FILE_BARE_RESUME ENV_FILE_NAMES";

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
    let all = known.into_iter();
    let near = all.filter_map(|name| Some((distance_of_names(typed, name)?, name)));
    near.min().map(|(_, name)| name)
}

/// The number of edits that turn `typed` into `name`; `None` if it is neither a misspelling of that name nor its first
/// words.
fn distance_of_names(typed: &str, name: &str) -> Option<usize> {
    let most = if typed.len() < 8 { 1 } else { 2 };
    let distance = strsim::osa_distance(typed, name);
    let is_start = name
        .strip_prefix(typed)
        .is_some_and(|it| it.starts_with('_'));
    (distance <= most || is_start).then_some(distance)
}

/// The number of edits that turn an unknown `variable` into that of `flag`; `None` if it cannot mean that flag.
pub(super) fn distance_if_near(variable: &str, flag: &str) -> Option<usize> {
    let typed = variable.strip_prefix(VARIABLE_PREFIX)?.to_ascii_uppercase();
    let meant = variable_name_for_flag(flag);
    distance_of_names(&typed, meant.strip_prefix(VARIABLE_PREFIX)?)
}

/// The flags of all commands.
static ALL_FLAGS: LazyLock<BTreeSet<String>> = LazyLock::new(|| {
    let program = super::command();
    let mut flags = BTreeSet::new();
    let mut open: Vec<&Command> = vec![&program];
    while let Some(command) = open.pop() {
        let own = command.get_arguments().filter_map(Arg::get_long);
        flags.extend(own.map(str::to_owned));
        open.extend(command.get_subcommands());
    }
    flags
});

/// The variables that have the program's prefix, and that nothing reads.
pub(super) fn unknown_variables(environment: &Environment) -> impl Iterator<Item = &str> {
    environment.names().filter(|variable| {
        variable.strip_prefix(VARIABLE_PREFIX).is_some_and(|name| {
            !NON_FLAG_VARIABLES.split(' ').any(|it| it == name)
                && !ALL_FLAGS
                    .iter()
                    .any(|flag| variable_name_for_flag(flag) == **variable)
        })
    })
}

/// A warning for each variable that nothing reads, and whose name is near a known one.
pub(crate) fn misspelt_variable_warnings(environment: &Environment) -> Vec<String> {
    let warning = |variable: &str| {
        let offered = ALL_FLAGS
            .iter()
            .map(String::as_str)
            .filter(|flag| is_safe_to_suggest(flag) && !COMMAND_LINE_ONLY_FLAGS.contains(flag));
        let near = offered.filter_map(|flag| Some((distance_if_near(variable, flag)?, flag)));
        let (_, flag) = near.min()?;
        let meant = variable_name_for_flag(flag);
        Some(format!(
            "`{variable}` is unknown and has no effect; did you mean `{meant}`?"
        ))
    };
    unknown_variables(environment)
        .filter(|variable| environment.get(variable).is_some())
        .filter_map(warning)
        .collect()
}
