//! The layout of the help: examples first, and only the usual flags in the `-h` of a long command.

use clap::Command;

const TEMPLATE: &str = "{about}{after-help}\n\n{usage-heading} {usage}\n\n{all-args}";

/// The commands with too many flags for `-h`.
const LONG: [&str; 4] = ["backup", "restore", "copy", "clear"];

/// The flags that their `-h` shows.
const COMMON: &str = "dry-run force verify resume from latest run at all tenant output format keep-last to name merge backup-to \
    replace delete-schema activate-tenants target-url";

/// Those of them for which the `-h` of a restore has no room.
const RARE_IN_RESTORE: [&str; 4] = ["backup-to", "run", "at", "activate-tenants"];

/// Applies the layout to a command and to all commands below it.
pub(super) fn arrange(command: Command) -> Command {
    let command = command.help_template(TEMPLATE).mut_subcommands(arrange);
    if !LONG.contains(&command.get_name()) {
        return command;
    }
    let is_restore = command.get_name() == "restore";
    command.mut_args(|flag| {
        let is_rare = |long: &str| {
            !COMMON.split(' ').any(|name| name == long)
                || is_restore && RARE_IN_RESTORE.contains(&long)
        };
        let is_hidden = flag.get_long().is_some_and(is_rare);
        flag.hide_short_help(is_hidden)
    })
}
