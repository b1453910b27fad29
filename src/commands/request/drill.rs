//! The options of a drill.

use std::collections::BTreeMap;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::model::CollectionName;

/// The options for the drill of one group of collections that refer to each other.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DrillOptions {
    /// The first collection of the group, which names the job.
    pub collection: CollectionName,
    pub destination: PathBuf,
    /// The archive of each collection of the group.
    pub archives: Vec<PathBuf>,
    pub settings: DrillSettings,
    /// For each collection whose archive stands in for a lost one, a text that says what has become of that one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub superseded: BTreeMap<String, String>,
}

/// The options of a drill that are the same for every group of collections.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct DrillSettings {
    /// The lowest recall@10 that passes. A lower one counts as a difference.
    pub min_recall: Option<f64>,
    /// True to allow a drill on the cluster that the archives come from.
    pub same_cluster: bool,
    pub skip_references: bool,
    pub force_schema: bool,
    pub replication_factor: Option<u32>,
}
