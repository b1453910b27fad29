//! Finds the tables in a folder. A data set has them in subfolders, beside a file that describes it.

use super::export::EXPORT_METADATA_FILE;
use super::files::{TABLE_EXTENSIONS, is_server_backup_file, server_backup_error};
use super::table::extension_without_compression;
use crate::archive::layout::Location;
use crate::error::{Error, Kind, Result};
use crate::format::values::json::list_first_names_for_message;
use crate::printed;

/// The maximum depth of subfolders that are searched. A link to a folder may lead in a circle.
const MAX_DEPTH: usize = 4;

/// The names of entries that a server has in its `PERSISTENCE_DATA_PATH`, and in the folder of a shard.
const SERVER_DATA_NAMES: [&str; 5] = [
    "schema.db",
    "classifications.db",
    "modules.db",
    "raft.db",
    "indexcount",
];

/// Names that mark a folder whose tables only the program that wrote them can read correctly, such as a Delta Lake
/// table. Its files may hold deleted rows, or lack rows.
const MANAGED_TABLE_MARKERS: [&str; 6] = [
    "objects",
    "objects.parquet",
    EXPORT_METADATA_FILE,
    "_delta_log",
    ".hoodie",
    "version-hint.text",
];

/// The entries of one folder, with their paths from the folder that the user has named.
#[derive(Default)]
struct FolderEntries {
    tables: Vec<String>,
    others: Vec<String>,
    folders: Vec<String>,
    is_managed: bool,
}

impl FolderEntries {
    /// Lists the subfolder `prefix` of `at`. `prefix` is empty, or ends with a slash.
    fn of(at: &Location, prefix: &str) -> Result<Self> {
        let mut found = FolderEntries::default();
        let mut is_of_server = false;
        for (name, _) in at
            .storage
            .list(at.key_of_file(prefix).trim_end_matches('/'))?
        {
            let path = format!("{prefix}{name}");
            is_of_server |= SERVER_DATA_NAMES.contains(&name.as_str());
            found.is_managed |= MANAGED_TABLE_MARKERS.contains(&name.as_str())
                || path.starts_with("metadata/") && name.ends_with(".metadata.json");
            match extension_without_compression(&name).as_str() {
                extension if is_sidecar_file(&name, extension) => {}
                _ if at.storage.is_folder(&at.key_of_file(&path))? => found.folders.push(path),
                _ if name.starts_with('.') => found.others.push(path),
                extension if TABLE_EXTENSIONS.contains(&extension) => found.tables.push(path),
                _ => found.others.push(path),
            }
        }

        if !found.tables.is_empty() {
            return Ok(found);
        }

        if is_of_server {
            return Err(incompatible_folder_error(
                "this is the data folder of a Weaviate server, which only a server can read",
            )
            .with_hint(
                "start a server of the same version on a copy of it (PERSISTENCE_DATA_PATH, with \
                 the same CLUSTER_HOSTNAME), then run `col backup` or `col copy`",
            ));
        }
        if found.others.iter().any(|name| is_server_backup_file(name)) {
            return Err(server_backup_error("the folder is"));
        }
        if found.folders.iter().any(|name| name.contains('=')) {
            let message = format!(
                "the folder is a partitioned table: {}",
                list_first_names_for_message(found.folders.iter())
            );
            return Err(incompatible_folder_error(&message).with_hint(
                "export the table without partitions; or with the partition columns in its \
                 files, and put all files into one folder",
            ));
        }

        Ok(found)
    }

    /// Replaces the folders by what is in them.
    fn expand_folders(&mut self, at: &Location) -> Result<()> {
        while !self.is_managed
            && let Some(folder) = self
                .folders
                .pop_if(|it| it.matches('/').count() < MAX_DEPTH && !it.contains('='))
        {
            let below = FolderEntries::of(at, &format!("{folder}/"))?;
            self.tables.extend(below.tables);
            self.others.extend(below.others);
            self.folders.extend(below.folders);
            self.is_managed = below.is_managed;
        }
        if self.is_managed {
            self.tables.clear();
        }
        Ok(())
    }
}

/// True for what programs put beside their tables, such as `_SUCCESS`, `.a.csv.crc` and `._a.csv`.
fn is_sidecar_file(name: &str, extension: &str) -> bool {
    name.starts_with("._")
        || name.starts_with('.') && !TABLE_EXTENSIONS.contains(&extension)
        || name.starts_with('_') && extension.is_empty()
}

/// The keys of the tables in order, and the paths of the other files.
pub(super) fn list_tables_and_other_files(at: &Location) -> Result<(Vec<String>, Vec<String>)> {
    let mut found = FolderEntries::of(at, "")?;
    let is_metadata = |name: &String| {
        matches!(
            extension_without_compression(name).as_str(),
            "json" | "yaml" | "yml" | "toml" | "md"
        )
    };
    if found.tables.is_empty() && found.others.iter().any(is_metadata) {
        found.expand_folders(at)?;
    }
    if found.tables.is_empty() {
        let error =
            incompatible_folder_error("the folder is not an archive: it has no `metadata.json`");
        return Err(error.with_hint(hint_without_tables(at, &found)));
    }
    if !found.folders.is_empty() {
        let message = format!(
            "the folder has tables and other folders: {}",
            list_first_names_for_message(found.folders.iter())
        );
        return Err(incompatible_folder_error(&message)
            .with_hint("put the tables into a folder of their own"));
    }
    found.tables.sort();
    Ok((
        found.tables.iter().map(|it| at.key_of_file(it)).collect(),
        found.others,
    ))
}

/// The hint for a folder without tables, which may hold documents of another program, or archives.
fn hint_without_tables(at: &Location, found: &FolderEntries) -> String {
    let is_archive = |name: &String| name.contains("_full_") || name.contains("_diff_");
    let is_document = |name: &String| !name.contains('/') && name.ends_with(".json");
    if found.others.iter().any(is_document) && !found.others.iter().any(is_archive) {
        let pattern = printed::quoted(&at.path().display().to_string()) + "/*.json";
        let pass = format!("pass `{pattern}` in the place of the folder");
        if found.others.iter().filter(|it| is_document(it)).count() == 1 {
            return format!(
                "to restore the document in it, {pass}; name a backup in a subfolder by its own path"
            );
        }
        let join = printed::hint_to_join_files(&pattern);
        return format!(
            "if the files are backups, name one of them; {join}; only if each file has another collection, {pass}"
        );
    }
    "if it holds archives, name one of them, or restore from it with --from and --latest <NAME> or --all".to_owned()
}

/// True if a folder whose `metadata.json` is not ours has tables, and is no damaged archive.
pub(in crate::archive) fn is_folder_of_foreign_tables(at: &Location) -> Result<bool> {
    match list_tables_and_other_files(at) {
        Ok(_) => Ok(!at.storage.exists(&at.key_of_file("manifest.json"))?),
        Err(error) if error.kind() == Kind::Incompatible => Ok(false),
        Err(error) => Err(error),
    }
}

fn incompatible_folder_error(message: &str) -> Error {
    Error::new(Kind::Incompatible, message)
}
