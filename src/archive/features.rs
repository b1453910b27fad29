//! The features of an archive of version 2.0: whether it is encrypted, a base or a differential. Anybody can read this,
//! without a key.
//!
//! The *outline* is what a finished archive shows without a key, besides its header.

use serde::{Deserialize, Serialize};

use super::encryption::Encryption;

/// The member `features` of `metadata.json`. An unknown feature is refused, because it may change the meaning of the rest.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct Features {
    /// Identifies a series of backups. It is equal for bases and differentials that were made with the same flags;
    /// `None` for other archives.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub series: Option<String>,
    /// The archive that a differential builds on; `None` for other archives.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub base: Option<Base>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub encryption: Option<Encryption>,
}

impl Features {
    /// True for a full archive with an index, on which differentials can build.
    pub fn is_base(&self) -> bool {
        self.series.is_some() && self.base.is_none()
    }
}

/// The archive that a differential builds on. Both are at the same destination.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Base {
    pub name: String,
    pub seal: String,
    pub objects: u64,
    pub bytes: u64,
    /// The number of files in the base.
    pub files: u64,
}

/// The numbers of objects that a differential stores, deletes and takes from its base.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Changes {
    /// The objects that are new or have changed.
    pub stored: u64,
    /// The objects of the base that are gone.
    pub deleted: u64,
    /// The objects that are taken from the base.
    pub unchanged: u64,
}

impl Base {
    /// Estimates the bytes that a differential with these changes saves by not storing unchanged objects again, from
    /// the average size of an object in the base.
    pub fn saved_bytes(&self, changes: &Changes) -> u64 {
        let share = changes.unchanged as f64 / self.objects.max(1) as f64;
        (self.bytes as f64 * share) as u64
    }

    /// Describes a differential with this base and these changes as a JSON object, for reports and JSON output.
    pub fn differential_as_json(&self, changes: &Changes) -> serde_json::Value {
        serde_json::json!({
            "base": self.name,
            "stored": changes.stored,
            "deleted": changes.deleted,
            "unchanged": changes.unchanged,
            "saved_bytes": self.saved_bytes(changes),
        })
    }
}

/// What a finished archive shows about its features without a key: its base, its changes, its encryption and its key
/// files. The default describes version 1.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FeatureOutline {
    pub features: Features,
    /// How a differential differs from its base; `None` for other archives.
    pub changes: Option<Changes>,
    /// The files that hold the archive's private key.
    pub key_files: Vec<String>,
}
