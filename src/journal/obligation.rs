//! Changes that must be undone or completed whatever happens. Each is recorded before it is made.

use std::fmt;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::state::{check_version, to_json};
use crate::error::{Error, Kind, Result};

/// A temporary change on a server or in a file system that this job must undo or complete.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum Obligation {
    /// Tenants that were inactive and must be deactivated again.
    WokenTenants {
        /// The address of the server.
        url: String,
        /// The collection of the tenants.
        collection: String,
        /// The names of the tenants that the job has activated.
        tenants: Vec<String>,
    },
    /// Settings of a collection that must get their previous values back.
    PinnedFlags {
        /// The address of the server.
        url: String,
        /// The collection whose settings the job has changed.
        collection: String,
        /// The name and the previous value of each setting.
        flags: Vec<(String, bool)>,
    },
    /// Shards that were set read-only and must accept writes again.
    BlockedWrites {
        /// The address of the server.
        url: String,
        /// The collection whose shards are read-only.
        collection: String,
        /// The names of the shards that accepted writes before.
        shards: Vec<String>,
        /// The name and the previous value of each setting that was changed together with the shards.
        flags: Vec<(String, bool)>,
        /// True if the shards stay read-only after the job, as the user asked. Only `jobs cancel` undoes that.
        stays: bool,
    },
    /// A temporary collection that must be deleted.
    ScratchCollection {
        /// The address of the server.
        url: String,
        /// The name of the collection.
        name: String,
        /// The names of the temporary collection's shards. A collection with the same name but other shards was not
        /// created by this job.
        shards: Vec<String>,
    },
    /// A collection that this job created. A restart may delete only such a collection.
    CreatedCollection {
        /// The address of the server.
        url: String,
        /// The name of the collection.
        name: String,
        /// The names of the created collection's shards. A collection with the same name but other shards was not
        /// created by this job.
        shards: Vec<String>,
    },
    /// A collection that was deleted and must be re-created from `definition.json`.
    DroppedCollection {
        /// The address of the server.
        url: String,
        /// The name of the collection.
        name: String,
        /// The names of the shards that the deleted collection had. They distinguish it from another collection with
        /// the same name.
        shards: Vec<String>,
    },
    /// An incomplete file that must be completed or deleted.
    PartialFile {
        /// The absolute path or the URL of the file.
        path: String,
    },
}

impl Obligation {
    /// Returns the address of the server and the name of the collection that the obligation is about; `None` for an
    /// obligation about a file.
    pub fn place(&self) -> Option<(&str, &str)> {
        match self {
            Obligation::WokenTenants {
                url, collection, ..
            }
            | Obligation::PinnedFlags {
                url, collection, ..
            }
            | Obligation::BlockedWrites {
                url, collection, ..
            } => Some((url, collection)),
            Obligation::ScratchCollection { url, name, .. }
            | Obligation::CreatedCollection { url, name, .. }
            | Obligation::DroppedCollection { url, name, .. } => Some((url, name)),
            Obligation::PartialFile { .. } => None,
        }
    }

    /// True if the obligation's change may remain after the end of the job. That holds only for blocked writes that the
    /// user has asked to keep.
    pub fn may_stay(&self) -> bool {
        matches!(self, Obligation::BlockedWrites { stays: true, .. })
    }
}

impl fmt::Display for Obligation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Obligation::WokenTenants {
                collection,
                tenants,
                ..
            } => write!(
                f,
                "inactive tenants of `{collection}` were activated: {}",
                tenants.join(", ")
            ),
            Obligation::PinnedFlags { collection, .. } => {
                write!(
                    f,
                    "the automatic tenant settings of `{collection}` were changed"
                )
            }
            Obligation::BlockedWrites { collection, .. } => {
                write!(f, "writes to `{collection}` are blocked")
            }
            Obligation::ScratchCollection { name, .. } => {
                write!(f, "the temporary collection `{name}` was created")
            }
            Obligation::CreatedCollection { name, .. } => {
                write!(f, "collection `{name}` was created and is not complete")
            }
            Obligation::DroppedCollection { name, .. } => {
                write!(f, "collection `{name}` was deleted and must be re-created")
            }
            Obligation::PartialFile { path } => write!(f, "`{path}` is not complete"),
        }
    }
}

const KINDS: [&str; 7] = [
    "woken_tenants",
    "pinned_flags",
    "blocked_writes",
    "scratch_collection",
    "created_collection",
    "dropped_collection",
    "partial_file",
];

#[derive(Serialize, Deserialize)]
struct Document<T> {
    version: u8,
    obligations: Vec<T>,
}

pub(super) fn encode(obligations: &[Obligation]) -> Result<Vec<u8>> {
    to_json(&Document {
        version: 1,
        obligations: Vec::from_iter(obligations),
    })
}

pub(super) fn decode(bytes: &[u8]) -> Result<Vec<Obligation>> {
    check_version(bytes, "obligations.json")?;
    let document: Document<Value> = serde_json::from_slice(bytes).map_err(damaged_file_error)?;
    document
        .obligations
        .into_iter()
        .map(parse_obligation)
        .collect()
}

fn parse_obligation(value: Value) -> Result<Obligation> {
    let kind = value.get("kind").and_then(Value::as_str).unwrap_or("");
    if !KINDS.contains(&kind) {
        return Err(Error::new(
            Kind::Incompatible,
            format!("the job has a temporary change of the unknown kind `{kind}`"),
        )
        .with_hint("use the release of elysiactl that ran the job last"));
    }
    serde_json::from_value(value).map_err(damaged_file_error)
}

fn damaged_file_error(cause: serde_json::Error) -> Error {
    Error::new(Kind::Failed, "the list of temporary changes is damaged").with_cause(cause)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_kind_is_refused_by_its_name() {
        let text = br#"{"version":1,"obligations":[{"kind":"paid_bill","amount":3}]}"#;
        let error = decode(text).unwrap_err();
        assert_eq!(error.kind(), Kind::Incompatible);
        assert!(error.message().contains("`paid_bill`"), "{error}");
    }

    #[test]
    fn every_kind_can_be_read_back() {
        let url = "http://h".to_owned();
        let name = "A".to_owned();
        let shards = vec!["s".to_owned()];
        let all = vec![
            Obligation::WokenTenants {
                url: url.clone(),
                collection: name.clone(),
                tenants: shards.clone(),
            },
            Obligation::PinnedFlags {
                url: url.clone(),
                collection: name.clone(),
                flags: vec![("autoTenantCreation".into(), true)],
            },
            Obligation::BlockedWrites {
                url: url.clone(),
                collection: name.clone(),
                shards: shards.clone(),
                flags: vec![("autoTenantCreation".into(), true)],
                stays: false,
            },
            Obligation::ScratchCollection {
                url: url.clone(),
                name: name.clone(),
                shards: shards.clone(),
            },
            Obligation::CreatedCollection {
                url: url.clone(),
                name: name.clone(),
                shards: shards.clone(),
            },
            Obligation::DroppedCollection { url, name, shards },
            Obligation::PartialFile {
                path: "/b/x".into(),
            },
        ];
        assert_eq!(all.len(), KINDS.len());
        assert_eq!(decode(&encode(&all).unwrap()).unwrap(), all);
    }
}
