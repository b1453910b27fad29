//! Words the commands that restore a restore point, or only some of its tenants.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::archive::Archive;
use crate::commands::inventory::tenants::left_out;
use crate::commands::inventory::{folder_of, quoted, quoted_path};

/// The number of tenants after one `--tenant`. Linux limits the length of an argument.
const IN_ONE_FLAG: usize = 1_000;

/// The words after `col restore` that name the restore points of these archives, each with its collection. They lie in one
/// folder. An archive that is named by its path alone would be restored without its holders.
pub(in crate::commands) fn point_words(archives: &[(&str, &Path)]) -> String {
    let Some((_, first)) = archives.first() else {
        return String::new();
    };
    let folder = Some(folder_of(first)).filter(|it| !it.as_os_str().is_empty());
    let mut words = "--latest".to_owned();
    words.extend(archives.iter().map(|it| format!(" {}", it.0)));
    words += &format!(" --from {}", quoted_path(folder.unwrap_or(Path::new("."))));
    for (_, path) in archives {
        let file = path.file_name().unwrap_or_default().to_string_lossy();
        words += &format!(" --use-archive {}", quoted(&file));
    }
    words
}

/// The words after `col restore` for all that this archive at `path` stands for.
pub(in crate::commands) fn archive_words(archive: &Archive, path: &Path) -> String {
    if !archive.is_ours() || left_out(archive).is_empty() && archive.holder_names().is_empty() {
        return quoted(&path.to_string_lossy());
    }
    point_words(&[(archive.header().collection.as_str(), path)])
}

/// One collection in a command that restores some tenants.
#[derive(Clone, Debug)]
pub(in crate::commands) struct TenantRestore {
    pub collection: String,
    pub archive: PathBuf,
    /// The name of the target, if that is another one.
    pub new_name: Option<String>,
    /// Empty for a collection that only takes part because it refers to another one.
    pub tenants: BTreeSet<String>,
    /// The collections that it refers to.
    pub references: Vec<String>,
}

impl TenantRestore {
    /// The mode of a command that adds tenants and changes no object.
    pub const ADDING: &'static str = " --merge --on-conflict skip --force-schema --verify";

    /// The fewest commands for `all`, each with the collections that get tenants. `flags` end each command.
    ///
    /// Collections that refer to each other must get a tenant together. Others share a command only if they lack the same
    /// tenants, because a merge into a tenant that is there would bring back its deleted objects.
    pub fn commands(all: &[TenantRestore], flags: &str) -> Vec<(Vec<String>, String)> {
        let mut groups: Vec<Vec<&TenantRestore>> = Vec::new();
        for next in all {
            let is_joined = |group: &mut Vec<&TenantRestore>| group.iter().any(|it| it.joins(next));
            let mut group = Vec::from_iter(groups.extract_if(.., is_joined).flatten());
            if group.iter().any(|it| it.collection == next.collection) {
                groups.push(std::mem::take(&mut group));
            }
            group.push(next);
            groups.push(group);
        }
        let each = groups.iter().filter_map(|group| {
            let lacking = group.iter().filter(|it| !it.tenants.is_empty());
            let names = Vec::from_iter(lacking.map(|it| it.collection.clone()));
            (!names.is_empty()).then(|| (names, command(group, flags)))
        });
        each.collect()
    }

    fn joins(&self, other: &TenantRestore) -> bool {
        let needs = |one: &Self, two: &Self| {
            !two.tenants.is_empty() && one.references.contains(&two.collection)
        };
        let lack_the_same = !self.tenants.is_empty() && self.tenants == other.tenants;
        folder_of(&self.archive) == folder_of(&other.archive)
            && self.collection != other.collection
            && (lack_the_same || needs(self, other) || needs(other, self))
    }
}

/// The command between backticks.
fn command(group: &[&TenantRestore], flags: &str) -> String {
    let archives = group
        .iter()
        .map(|it| (it.collection.as_str(), it.archive.as_path()));
    let mut words = point_words(&Vec::from_iter(archives));
    for it in group {
        let renamed = it.new_name.iter();
        words.extend(renamed.map(|name| format!(" --name {}={name}", it.collection)));
    }
    let tenants = group.iter().flat_map(|it| &it.tenants);
    let tenants = Vec::from_iter(BTreeSet::from_iter(tenants.map(String::as_str)));
    for some in tenants.chunks(IN_ONE_FLAG) {
        // A name may begin with a hyphen.
        let separator = if some[0].starts_with('-') { '=' } else { ' ' };
        words += &format!(" --tenant{separator}{}", quoted(&some.join(",")));
    }
    format!("`elysiactl col restore {words}{flags}`")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lacking(collection: &str, tenants: &str, references: &str) -> TenantRestore {
        TenantRestore {
            collection: collection.to_owned(),
            archive: format!("/vault/{collection}_1").into(),
            new_name: None,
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
        let commands = TenantRestore::commands(&all, " --merge");
        assert_eq!(
            Vec::from_iter(commands.iter().map(|it| it.1.as_str())),
            [
                "`elysiactl col restore --latest A B --from /vault --use-archive A_1 --use-archive B_1 --tenant 'x,y' --merge`",
                "`elysiactl col restore --latest C D --from /vault --use-archive C_1 --use-archive D_1 --tenant z --merge`",
            ]
        );
    }
}
