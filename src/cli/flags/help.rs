//! The layout of the help: examples first, and only the usual flags in the `-h` of a long command.

use clap::{Arg, Command};

/// The part of the help template that follows the description and the examples.
const USAGE_AND_FLAGS_TEMPLATE: &str = "{before-help}{usage-heading} {usage}\n\n{all-args}";

/// The commands with too many flags for `-h`.
const COMMANDS_WITH_MANY_FLAGS: [&str; 4] = ["backup", "restore", "copy", "clear"];

/// The flags that `-h` shows for the [`COMMANDS_WITH_MANY_FLAGS`].
const SHORT_HELP_FLAGS: &str = "dry-run force verify resume from latest run at all tenant output format keep-last to name merge backup-to \
    replace delete-schema activate-tenants target-url schema-only compress skip-data batch-size retry-for";

/// Short texts for `-h`, for flags whose whole description would take several lines.
const SHORT_FLAG_DESCRIPTIONS: [(&str, &str); 13] = [
    (
        "files",
        "Archives, or `-` for a pipe; with --latest or --at: collections",
    ),
    (
        "from",
        "Folder or bucket of the archives [default: ./backups]",
    ),
    ("at", "Use the backups from before this time, such as 3d"),
    ("on-conflict", "For objects that differ"),
    ("force", "Do not ask for confirmation"),
    (
        "resume",
        "Continue the unfinished job, or start one if there is none",
    ),
    ("replace", "Make it equal to the archive; deletes objects"),
    ("name", "Give the new collection another name"),
    (
        "keep-last",
        "After --verify, delete all but the last N archives",
    ),
    ("compress", "Compress the archive"),
    (
        "activate-tenants",
        "Activate inactive tenants, a few at a time",
    ),
    (
        "batch-size",
        "Maximum objects per batch [default: automatic]",
    ),
    ("retry-for", "Retry this long without progress"),
];

/// The flags of [`SHORT_HELP_FLAGS`] that the `-h` of a restore hides for lack of room.
const HIDDEN_IN_RESTORE_SHORT_HELP: [&str; 3] = ["backup-to", "run", "activate-tenants"];

/// The flags that only the `-h` of a restore shows.
const ONLY_IN_RESTORE_SHORT_HELP: [&str; 1] = ["on-conflict"];

/// Applies the layout to a command and to all commands below it.
pub(super) fn apply_help_layout(command: Command) -> Command {
    let command = with_unbroken_examples(command).mut_subcommands(apply_help_layout);
    if !COMMANDS_WITH_MANY_FLAGS.contains(&command.get_name()) {
        return command;
    }
    let is_restore = command.get_name() == "restore";
    command.mut_args(|flag| {
        let is_rare = |long: &str| {
            if ONLY_IN_RESTORE_SHORT_HELP.contains(&long) {
                return !is_restore;
            }
            !SHORT_HELP_FLAGS.split(' ').any(|name| name == long)
                || is_restore && HIDDEN_IN_RESTORE_SHORT_HELP.contains(&long)
        };
        let is_hidden = flag.get_long().is_some_and(is_rare);
        with_short_description(flag).hide_short_help(is_hidden)
    })
}

/// Gives a flag its text from [`SHORT_FLAG_DESCRIPTIONS`] in `-h`; `--help` keeps the whole description.
fn with_short_description(flag: Arg) -> Arg {
    let name = flag.get_long().unwrap_or(flag.get_id().as_str());
    let summary = SHORT_FLAG_DESCRIPTIONS
        .iter()
        .find(|(known, _)| *known == name);
    match summary.zip(flag.get_long_help().or(flag.get_help()).cloned()) {
        Some(((_, summary), whole)) => flag.help(*summary).long_help(whole),
        None => flag,
    }
}

/// Copies the examples, the first paragraph of `after_help`, into the template. clap wraps every other text to the width
/// of the terminal, and an example with a line break could not be pasted.
fn with_unbroken_examples(command: Command) -> Command {
    let Some(text) = command.get_after_help().map(ToString::to_string) else {
        return command.help_template(format!("{{about}}\n\n{USAGE_AND_FLAGS_TEMPLATE}"));
    };
    let (examples, command) = match text.split_once("\n\n") {
        Some((examples, remark)) => (examples, command.before_help(remark.to_owned())),
        None => (text.as_str(), command),
    };
    command.help_template(format!(
        "{{about}}\n\n{examples}\n\n{USAGE_AND_FLAGS_TEMPLATE}"
    ))
}
