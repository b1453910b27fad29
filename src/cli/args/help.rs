//! The layout of the help: examples first, then the flags in groups by purpose.
//!
//! The commands that run jobs have many flags. `-h` shows those that most people need, and `--help` shows all. Both tables
//! name flags without their dashes; a flag that is in no group keeps the heading of its struct.

use std::collections::HashMap;
use std::sync::LazyLock;

use clap::{Arg, Command};

const TEMPLATE: &str = "{about}{after-help}\n\n{usage-heading} {usage}\n\n{all-args}";

/// The commands below `col` whose flags are grouped.
const JOBS: [&str; 4] = ["backup", "restore", "copy", "clear"];

/// Headings with their flags, in the order of the help.
const GROUPS: [(&str, &str); 18] = [
    (
        "Selection",
        "from latest run at use-archive all exclude with-references tenant where ids property include-data schema-only skip-data \
         include-vectors skip-vectors skip-references",
    ),
    (
        "Archive",
        "output format compress compression keep-last tag note cluster-label part-size group-readable append-only",
    ),
    ("Differential archives", "differential full-every compare"),
    (
        "Encryption",
        "encrypt-to passphrase-file decrypt-with index-key",
    ),
    (
        "Target",
        "to name name-suffix tenant-for-all merge on-conflict retry-rejects no-wait-for-index",
    ),
    (
        "Deletion",
        "backup-to keep-schema delete-schema method with-new",
    ),
    (
        "Definition",
        "schema schema-patch replication-factor shards vectorizer revectorize force-schema",
    ),
    (
        "Inactive tenants",
        "activate-tenants skip-inactive with-inactive",
    ),
    (
        "While applications write",
        "catch-up block-writes block-writes-at-most switch-alias drain leave-blocked sync max-deletes",
    ),
    (
        "Server of the target",
        "target-url target-grpc-url target-api-key-file target-token-file target-client-cert target-client-key",
    ),
    (
        "Files of other programs",
        "flat derive-ids coerce-dates id-column vector-column column properties-from vector-type",
    ),
    ("Roles and users", "with-access new-keys-to"),
    ("Several collections", "parallel-collections fail-fast"),
    ("Resume", "resume restart resume-within moved"),
    ("Many machines", "checkpoint partition run-id"),
    (
        "Tuning",
        "batch-size workers rate max-memory retry-for grace",
    ),
    (
        "Clusters",
        "node-url target-node-url consistency allow-degraded",
    ),
    (
        "Monitoring",
        "report metrics-listen metrics-file on-success on-failure hook-timeout ping-url",
    ),
];

/// The flags that `-h` shows.
const COMMON: &str = "dry-run force verify resume from latest run at all tenant output format keep-last to name merge backup-to \
    delete-schema activate-tenants target-url";

/// Applies the layout to a command and to all commands below it.
pub(super) fn arrange(command: Command) -> Command {
    let command = command.help_template(TEMPLATE).mut_subcommands(arrange);
    if JOBS.contains(&command.get_name()) {
        group(command)
    } else {
        command
    }
}

fn group(command: Command) -> Command {
    let mut flags: Vec<Arg> = command.get_arguments().cloned().collect();
    flags.retain(|flag| !flag.is_positional());
    flags.sort_by_key(|flag| position(flag).map(|(index, _)| index));
    // `mut_arg` moves a flag to the end, and clap prints headings in the order of their first flags.
    flags.iter().fold(command, |command, flag| {
        command.mut_arg(flag.get_id(), |flag| {
            let is_common = COMMON.split(' ').any(|name| flag.get_long() == Some(name));
            let flag = flag.hide_short_help(!is_common);
            match position(&flag) {
                Some((index, heading)) => flag.help_heading(heading).display_order(index),
                None => flag,
            }
        })
    })
}

/// The index of a flag among all grouped ones, and its heading.
fn position(flag: &Arg) -> Option<(usize, &'static str)> {
    static POSITIONS: LazyLock<HashMap<&str, (usize, &str)>> = LazyLock::new(|| {
        let flags = GROUPS
            .iter()
            .flat_map(|(heading, names)| names.split(' ').map(move |name| (name, *heading)));
        let numbered = flags.enumerate();
        numbered
            .map(|(index, (name, heading))| (name, (index, heading)))
            .collect()
    });
    POSITIONS.get(flag.get_long()?).copied()
}
