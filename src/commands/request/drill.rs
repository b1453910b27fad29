//! The options of a drill.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::model::CollectionName;

/// The drill of one group of collections that refer to each other.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DrillOptions {
    /// The first collection of the group, which names the job.
    pub collection: CollectionName,
    pub destination: PathBuf,
    /// One for each collection.
    pub archives: Vec<PathBuf>,
    pub settings: DrillSettings,
}

/// What is the same for every group.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct DrillSettings {
    /// A lower recall@10 counts as a difference.
    pub min_recall: Option<f64>,
    /// True to allow the cluster that the archives come from.
    pub same_cluster: bool,
    pub skip_references: bool,
    pub force_schema: bool,
    pub replication_factor: Option<u32>,
}
