//! The export that a Weaviate server writes itself: a folder of Parquet files with several collections.
//!
//! It has neither definitions nor the states of tenants. The status files say how many objects each shard has.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::sync::Arc;

use serde::Deserialize;

use super::files::{HashedInputFiles, InputFile};
use super::reading::ForeignFileOptions;
use crate::archive::layout::Location;
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::format::parquet::ForeignReader;
use crate::format::{damaged, unreadable_text_error};
use crate::storage::{Storage, Stream, none_if_not_found};

pub(in crate::archive) const EXPORT_METADATA_FILE: &str = "export_metadata.json";
/// The maximum size of a status file, in bytes.
const MAX_STATUS_FILE_BYTES: u64 = 256 << 20;

/// One collection of an export.
#[derive(Clone, Debug, Default)]
pub(in crate::archive) struct ExportedCollection {
    pub collection: String,
    /// The keys of the collection's files, in order.
    pub files: Vec<String>,
    /// The collection's shards, which are its tenants if it has tenants.
    pub shards: Vec<String>,
    /// Why the export may lack objects, one sentence each.
    pub doubts: Vec<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    #[serde(default)]
    classes: Vec<String>,
    #[serde(default, alias = "shardStatus")]
    shard_progress: ShardsByCollection,
    /// The status of the export. For a whole export, it stays `STARTED` when all nodes have succeeded.
    #[serde(default)]
    status: String,
    /// The shards that each node was to export, by collection.
    #[serde(default)]
    node_assignments: BTreeMap<String, BTreeMap<String, Vec<String>>>,
}

/// The shards of each collection.
type ShardsByCollection = BTreeMap<String, BTreeMap<String, Shard>>;

#[derive(Clone, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Shard {
    #[serde(default)]
    status: String,
    #[serde(default)]
    objects_exported: u64,
    #[serde(default)]
    skip_reason: String,
}

/// The names of the collections in the export `key`; `None` if it is something else.
pub(in crate::archive) fn collections(
    storage: &dyn Storage,
    key: &str,
) -> Result<Option<Vec<String>>> {
    let metadata =
        read_json_if_exists::<Metadata>(storage, &format!("{key}/{EXPORT_METADATA_FILE}"))?;
    Ok(metadata.map(|metadata| metadata.classes))
}

impl ExportedCollection {
    /// Finds the exported collection at `at`. `FOLDER/COLLECTION` is one collection of an export, `FOLDER` the only
    /// one. `None` if there is no export.
    pub fn find(at: &Location) -> Result<Option<Self>> {
        let storage = &*at.storage;
        if storage.exists(&at.key)? {
            if !storage.is_folder(&at.key)? {
                return Ok(None);
            }
            return match collections(storage, &at.key)?.as_deref() {
                None => Ok(None),
                Some([only]) => {
                    ExportedCollection::read(&at.storage, &format!("{}/", at.key), only).map(Some)
                }
                Some(several) => Err(choose_collection_error(
                    several,
                    &format!("{}/", at.path().display()),
                )),
            };
        }
        let Some(metadata) = read_json_if_exists::<Metadata>(storage, EXPORT_METADATA_FILE)? else {
            return Ok(None);
        };
        if metadata.classes.contains(&at.key) {
            ExportedCollection::read(&at.storage, "", &at.key).map(Some)
        } else {
            Err(choose_collection_error(&metadata.classes, ""))
        }
    }

    fn read(storage: &Arc<dyn Storage>, folder: &str, collection: &str) -> Result<Self> {
        let mut export = ExportedCollection {
            collection: collection.to_owned(),
            ..ExportedCollection::default()
        };
        let mut shards = BTreeMap::new();
        let mut assigned = Vec::new();
        let mut exported = 0;

        for (name, _) in storage.list(folder.trim_end_matches('/'))? {
            let key = format!("{folder}{name}");
            if name == EXPORT_METADATA_FILE
                || name.starts_with("node_") && name.ends_with("_status.json")
            {
                let Some(mut metadata) = read_json_if_exists::<Metadata>(&**storage, &key)? else {
                    continue;
                };
                if let status @ ("FAILED" | "CANCELED" | "CANCELLED") = metadata.status.as_str() {
                    export
                        .doubts
                        .push(format!("the export has the status `{status}` in `{name}`"));
                }
                shards.extend(
                    metadata
                        .shard_progress
                        .remove(collection)
                        .unwrap_or_default(),
                );
                for (node, mut all) in metadata.node_assignments {
                    let own = all.remove(collection).into_iter().flatten();
                    assigned.extend(own.map(|shard| (node.clone(), shard)));
                }
            }

            if !name.starts_with(&format!("{collection}_")) || !name.ends_with(".parquet") {
                continue;
            }
            // `A_b_0000.parquet` may belong to collection `A` or `A_b`: the file itself tells.
            let file = InputFile::of(Location::new(storage, &key), &ForeignFileOptions::default())
                .and_then(|file| ForeignReader::open(HashedInputFiles::new(vec![file]).open(0)?))
                .map_err(|error| {
                    error.within(format_args!("`{}`", storage.path(&key).display()))
                })?;
            if file.collection() == Some(collection) {
                exported = file.count().saturating_add(exported);
                export.files.push(key);
            }
        }
        export.files.sort();

        assigned.retain(|(_, shard)| !shards.contains_key(shard));
        if let Some((node, shard)) = assigned.first() {
            let count = counted(assigned.len() as u64, "shard");
            export.doubts.push(format!(
                "the export lacks {count}, such as `{shard}` of node `{node}`"
            ));
        }

        export.check_against_status_files(&shards, exported);
        export.shards = shards.into_keys().collect();
        Ok(export)
    }

    /// Compares the status files with the exported objects, and records differences as doubts.
    fn check_against_status_files(&mut self, shards: &BTreeMap<String, Shard>, exported: u64) {
        if shards.is_empty() {
            let doubt = "the export does not say how many objects it has";
            self.doubts.push(doubt.to_owned());
            return;
        }
        for (name, shard) in shards {
            let is_complete = shard.status == "SUCCESS"
                || shard.status == "SKIPPED" && shard.skip_reason == "no data";
            if !is_complete {
                let status = &shard.status;
                let reason = &shard.skip_reason;
                self.doubts.push(
                    format!("the export of shard `{name}` has the status `{status}` {reason}")
                        .trim()
                        .to_owned(),
                );
            }
        }
        let counts = shards.values().map(|shard| shard.objects_exported);
        let expected = counts.fold(0, u64::saturating_add);
        if expected != exported {
            self.doubts.push(format!(
                "the export holds {} of `{}`, but says that it has {expected}",
                counted(exported, "object"),
                self.collection
            ));
        }
    }
}

fn choose_collection_error(collections: &[String], folder: &str) -> Error {
    let names: Vec<String> = collections
        .iter()
        .map(|name| format!("`{folder}{name}`"))
        .collect();
    Error::new(Kind::Incompatible, "the export has several collections")
        .with_hint(format!("name those to restore: {}", names.join(", ")))
}

fn read_json_if_exists<T: serde::de::DeserializeOwned>(
    storage: &dyn Storage,
    key: &str,
) -> Result<Option<T>> {
    let Some(handle) = none_if_not_found(storage.read(key))? else {
        return Ok(None);
    };
    let parsed = serde_json::from_reader(std::io::BufReader::new(
        Stream::new(handle).take(MAX_STATUS_FILE_BYTES),
    ));
    parsed.map(Some).map_err(|cause| {
        let path = storage.path(key);
        if cause.is_io() {
            return unreadable_text_error(cause.into(), 0)
                .within(format_args!("`{}`", path.display()));
        }
        damaged(format!("`{}` is damaged: {cause}", path.display())).with_cause(cause)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_whose_sum_overflows_leave_a_doubt() {
        let shards = r#"{"a":{"status":"SUCCESS","objectsExported":18446744073709551615},"b":{"status":"SUCCESS","objectsExported":2}}"#;
        let mut export = ExportedCollection::default();
        export.check_against_status_files(&serde_json::from_str(shards).unwrap(), 1);
        assert_eq!(export.doubts.len(), 1);
    }
}
