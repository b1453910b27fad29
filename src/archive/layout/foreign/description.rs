//! The files that describe a backup folder of the Python elysiactl.
//!
//! Such a folder has its objects in `objects.parquet`, and its schema in `metadata.json`, in `schema.json` or in both.

use serde_json::Value;

use super::outline::DocumentStructure;
use super::reading::Reading;
use super::source::{ForeignSource, SourceKind};
use crate::archive::header::is_foreign_schema_only;
use crate::archive::layout::Location;
use crate::error::Result;
use crate::model::Definition;

const METADATA_FILE: &str = "metadata.json";
const SCHEMA_FILE: &str = "schema.json";
/// The maximum size of `metadata.json` or `schema.json`. A longer file is not read as a description.
const MAX_DESCRIPTION_FILE_BYTES: u64 = 16 << 20;

/// Puts the schema and the metadata of a backup folder into its `outline`. The user's own schema wins. A file that has no
/// schema, or contradicts the other one, stays among the files that are reported as left out.
pub(super) fn load_folder_schema_and_metadata(
    at: &Location,
    source: &mut ForeignSource,
    outline: &mut DocumentStructure,
    reading: &Reading,
) -> Result<()> {
    let mut tables = source.files.all.iter();
    let is_backup = tables.all(|it| it.name().starts_with("objects."));
    if !is_backup {
        return Ok(());
    }
    let SourceKind::Folder(others) = &mut source.kind else {
        return Ok(());
    };
    let mut schema = None;
    for name in [METADATA_FILE, SCHEMA_FILE] {
        let file = read_json_or_null(at, name)?;
        let found = file.get("schema").unwrap_or(&file);
        let is_schema = found["class"].is_string() && Definition::parse(found.to_string()).is_ok();
        let is_taken = is_schema && *schema.get_or_insert_with(|| found.clone()) == *found;
        let metadata = file.get("metadata").unwrap_or(&file);
        let is_metadata = name == METADATA_FILE && metadata["collection"].is_string();
        if is_metadata {
            outline.metadata = Some(metadata.to_string());
        }
        if is_taken || is_metadata {
            others.retain(|it| it != name);
        }
    }
    if reading.definitions.is_empty() {
        outline.schema = schema.map(|it| it.to_string());
    }
    Ok(())
}

/// The location of `metadata.json`, to be read as a document, if another program saved this folder without objects.
/// `None` for any other folder.
pub(in crate::archive) fn locate_schema_only_metadata(at: &Location) -> Result<Option<Location>> {
    let entries = at.storage.list(&at.key)?;
    let is_bare = entries
        .iter()
        .all(|(name, _)| name == METADATA_FILE || name == SCHEMA_FILE);
    let is_whole =
        is_bare && is_foreign_schema_only(&read_json_or_null(at, METADATA_FILE)?["metadata"]);
    Ok(is_whole.then(|| Location::new(&at.storage, at.key_of_file(METADATA_FILE))))
}

/// The JSON of a file in the folder; null if the file is missing, too long or not JSON.
fn read_json_or_null(at: &Location, name: &str) -> Result<Value> {
    let key = at.key_of_file(name);
    if !at.storage.exists(&key)? || at.storage.read(&key)?.length()? > MAX_DESCRIPTION_FILE_BYTES {
        return Ok(Value::Null);
    }
    Ok(
        serde_json::from_slice(&at.storage.read_whole(&key, MAX_DESCRIPTION_FILE_BYTES)?)
            .unwrap_or_default(),
    )
}
