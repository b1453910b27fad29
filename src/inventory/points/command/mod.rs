//! Builds the printed commands that restore a restore point, or only some of its tenants.

mod grouping;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::archive::Archive;
use crate::inventory::parent_folder;
use crate::inventory::tenants::left_out_tenant_names;
use crate::printed::{self, Flag, PrintedCommand, Verb};

/// The greatest number of tenants that a printed command names, if it also works without their names.
pub(crate) const MAX_PRINTED_TENANTS: usize = 20;

/// Returns the command that restores these `archives` together with their holders. Each archive is given with its
/// collection, and all must lie in one folder. The command does not name them by path alone, because that would leave
/// out the holders.
pub(crate) fn restore_command_for_points(archives: &[(&str, &Path)]) -> PrintedCommand {
    let folder = archives.first().map(|&(_, path)| parent_folder(path));
    let folder = folder.filter(|it| !it.as_os_str().is_empty());
    let files = archives.iter().flat_map(|(_, path)| path.file_name());
    PrintedCommand::new(Verb::Restore)
        .with([
            Flag::Latest(archives.iter().map(|&(name, _)| name.to_owned()).collect()),
            Flag::From(printed::absolute(folder.unwrap_or(Path::new(".")))),
        ])
        .with(files.map(|it| Flag::UseArchive(it.to_string_lossy().into_owned())))
}

/// The command that restores the `archive` at `path`, together with its holders if it has any.
pub(crate) fn restore_command_for_archive(archive: &Archive, path: &Path) -> PrintedCommand {
    if !archive.is_ours()
        || left_out_tenant_names(archive).is_empty() && archive.older_archive_names().is_empty()
    {
        return PrintedCommand::of(Verb::Restore, path.display());
    }
    restore_command_for_points(&[(archive.header().collection.as_str(), path)])
}

/// The part that one collection has in a printed command that restores some of its tenants.
#[derive(Clone, Debug, Default)]
pub(crate) struct TenantRestore {
    pub collection: String,
    pub archive: PathBuf,
    /// The name of the target, if it differs from that of the archived collection.
    pub new_name: Option<String>,
    /// The tenants to restore. The set is empty for a collection that is in the command only because it refers to
    /// another restored collection.
    pub tenants: BTreeSet<String>,
    /// Further tenants that the archive holds, and that a command may take from it because other collections get them.
    pub shared_tenants: BTreeSet<String>,
    /// The names of the collections that this collection has references to.
    pub references: Vec<String>,
}

impl TenantRestore {
    /// The flags of a restore that adds tenants and changes no existing object.
    pub fn flags_for_merging_restore() -> Vec<Flag> {
        let skip = Flag::on_conflict("skip");
        vec![Flag::Merge, skip, Flag::ForceSchema, Flag::Verify]
    }

    /// Returns the printed commands that carry out `all` these restores, each with the collections that get
    /// tenants from it. `flags` are appended to each command.
    pub fn printed_commands(all: &[TenantRestore], flags: &[Flag]) -> Vec<(Vec<String>, String)> {
        TenantRestore::printed_commands_naming_up_to(MAX_PRINTED_TENANTS, all, flags)
    }

    /// Like [`TenantRestore::printed_commands`], with commands that name up to `max_named` tenants.
    pub fn printed_commands_naming_up_to(
        max_named: usize,
        all: &[TenantRestore],
        flags: &[Flag],
    ) -> Vec<(Vec<String>, String)> {
        let mut commands = Vec::new();
        for group in grouping::group_into_commands(all) {
            let members: Vec<&TenantRestore> = group.members.iter().map(|at| &all[*at]).collect();
            let names = members
                .iter()
                .filter(|it| group.tenants.iter().any(|name| it.tenants.contains(*name)))
                .map(|it| it.collection.clone())
                .collect();
            let text = tenant_restore_command_text(&members, &group.tenants, flags, max_named);
            commands.push((names, text));
        }
        commands
    }
}

/// The command that restores these `tenants` of `group`, between backticks. For more than `max_named` tenants it names
/// none, and merges the whole restore points.
fn tenant_restore_command_text(
    group: &[&TenantRestore],
    tenants: &BTreeSet<&str>,
    flags: &[Flag],
    max_named: usize,
) -> String {
    let archives = group
        .iter()
        .map(|it| (it.collection.as_str(), it.archive.as_path()));
    let names = group.iter().filter_map(|member| {
        let name = member.new_name.as_ref()?;
        Some(Flag::Name(format!("{}={name}", member.collection)))
    });
    let command = restore_command_for_points(&Vec::from_iter(archives)).with(names);
    if tenants.len() > max_named {
        let command = command.with(flags.to_vec());
        return format!(
            "`{command}` (which also adds the objects that the other tenants have lost since)"
        );
    }
    let command = command.with([Flag::Tenants(
        tenants.iter().map(ToString::to_string).collect(),
    )]);
    format!("`{}`", command.with(flags.to_vec()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lacking(collection: &str, tenants: &str, references: &str) -> TenantRestore {
        TenantRestore {
            collection: collection.to_owned(),
            archive: format!("/vault/{collection}_1").into(),
            new_name: None,
            shared_tenants: ["x", "y", "z"].map(str::to_owned).into(),
            tenants: tenants.split_whitespace().map(str::to_owned).collect(),
            references: references.split_whitespace().map(str::to_owned).collect(),
        }
    }

    #[test]
    fn collections_share_a_command_if_they_are_linked_or_lack_the_same_tenants() {
        let all = [
            lacking("A", "x y", ""),
            lacking("B", "y x", ""),
            lacking("C", "z", ""),
            lacking("D", "", "C"),
            lacking("E", "", "D"),
        ];
        let commands = TenantRestore::printed_commands(&all, &[Flag::Merge]);
        assert_eq!(
            Vec::from_iter(commands.iter().map(|(_, command)| command.as_str())),
            [
                "`elysiactl col restore --latest A B --from /vault --use-archive A_1 --use-archive B_1 --tenant 'x,y' --merge`",
                "`elysiactl col restore --latest C D --from /vault --use-archive C_1 --use-archive D_1 --tenant z --merge`",
            ]
        );
    }
}
