//! The options of a backup.

use std::num::NonZeroU32;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::archive::Format;
use crate::catalog::Policy;
use crate::error::{Error, Kind, Result};
use crate::format::Codec;
use crate::live::source::Inactive;
use crate::model::CollectionName;
use crate::session::pipes::Delivery;
use crate::session::subset::Subset;

/// The options for the backup of one collection.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct BackupOptions {
    /// The name of the collection.
    pub collection: CollectionName,
    /// All collections that the same command backs up, including `collection`. Each has a job of its own.
    #[serde(skip)]
    pub(crate) group: Vec<CollectionName>,
    /// The folder for the archive; created if missing.
    pub destination: PathBuf,
    /// The format of the archive, which decides whether it is one file or a folder.
    pub format: Format,
    /// The compression of the archived objects.
    pub codec: Codec,
    /// True to back up only the schema, without objects.
    pub schema_only: bool,
    /// True to check the finished archive for damage and compare it with the collection.
    pub verify: bool,
    /// True to leave vectors out.
    pub skip_vectors: bool,
    /// The selected tenants; empty means all.
    pub tenants: Vec<String>,
    /// What happens to selected tenants that are inactive.
    pub inactive: Inactive,
    /// True to leave offloaded tenants out although inactive ones are activated.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) skips_offloaded: bool,
    /// The interval of `--activate-every`. If it is set, [`Inactive::Activate`] reads an inactive tenant only when the
    /// tenant is due, which is at the latest this long after a backup last read it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) activate_every: Option<Duration>,
    /// The selected objects and properties.
    pub subset: Subset,
    /// True to let the Unix group of the archive's files read them.
    pub is_group_readable: bool,
    /// True to create each object at the destination once, and to replace and delete none. Needs a folder format.
    #[serde(default)]
    pub is_append_only: bool,
    /// The tags, the note and the cluster label that are stored in the archive.
    pub labels: Labels,
    /// If set, writes to the collection are blocked while it is read. The value says until when.
    pub block_writes: Option<BlockedUntil>,
    /// The pipe that gets the archive as a stream. The destination is then only a folder for working files.
    #[serde(skip)]
    pub(crate) delivery: Option<Delivery>,
    /// The number of runs whose archives are kept. Older archives are deleted after a verified backup.
    pub keep_last: Option<NonZeroU32>,
    /// The tags whose archives `keep_last` never deletes.
    #[serde(default)]
    pub keep_tags: Vec<String>,
    /// The calendar rules by which archives are kept in addition to `keep_last`.
    #[serde(default)]
    pub(crate) keep_periods: KeptPeriods,
    /// If set, the archive stores only what differs from its base, the last full archive. Needs a folder format.
    #[serde(default)]
    pub differential: Option<Differential>,
    /// The keys to which the archive is encrypted; `None` for no encryption. Needs a folder format.
    #[serde(default)]
    pub(crate) encrypt_to: Option<EncryptTo>,
}

/// The calendar rules of a retention [`Policy`]: how many daily, weekly, monthly and yearly archives are kept, and for
/// how long before the newest archive all are kept.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct KeptPeriods {
    pub daily: u32,
    pub weekly: u32,
    pub monthly: u32,
    pub yearly: u32,
    pub within: Duration,
}

/// The options of a differential backup, which stores only the changes since a full archive, its base.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Differential {
    /// The age at which a base is replaced by a new one.
    pub full_every: Duration,
    /// True to read every object, and not only those whose update time differs from that in the base.
    pub compares_content: bool,
}

impl Default for Differential {
    fn default() -> Self {
        Differential {
            full_every: Duration::from_hours(7 * 24),
            compares_content: false,
        }
    }
}

/// The public keys to which new archives are encrypted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct EncryptTo {
    /// The public keys of the recipients, sorted. An empty list stands for the passphrase of the keyring.
    pub keys: Vec<String>,
    pub index_key: Option<String>,
}

impl BackupOptions {
    /// The options that back up everything in `collection`, as a folder of JSON lines with zstd.
    pub fn new(collection: CollectionName, destination: impl Into<PathBuf>) -> Self {
        BackupOptions {
            collection,
            group: Vec::new(),
            destination: destination.into(),
            format: Format::Jsonl,
            codec: Codec::Zstd,
            schema_only: false,
            verify: false,
            skip_vectors: false,
            tenants: Vec::new(),
            inactive: Inactive::Refuse,
            skips_offloaded: false,
            activate_every: None,
            subset: Subset::default(),
            is_group_readable: false,
            is_append_only: false,
            labels: Labels::default(),
            block_writes: None,
            delivery: None,
            keep_last: None,
            keep_tags: Vec::new(),
            keep_periods: KeptPeriods::default(),
            differential: None,
            encrypt_to: None,
        }
    }

    /// The retention policy that is applied after the backup; `None` if nothing is deleted.
    pub(crate) fn retention_policy(&self) -> Option<Policy> {
        let KeptPeriods {
            daily,
            weekly,
            monthly,
            yearly,
            within,
        } = self.keep_periods;
        let has_rule = self.keep_last.is_some() || self.keep_periods != KeptPeriods::default();
        has_rule.then(|| Policy {
            last: self.keep_last.map_or(0, NonZeroU32::get),
            daily,
            weekly,
            monthly,
            yearly,
            within,
            tags: self.keep_tags.clone(),
        })
    }

    /// True if these options leave out a part of the collection: objects, vectors, tenants or properties.
    pub(crate) fn omits_part_of_collection(&self) -> bool {
        self.schema_only
            || self.skip_vectors
            || !self.tenants.is_empty()
            || self.subset.selects_objects()
            || !self.subset.properties.is_empty()
    }

    /// With `--append-only`, refuses the options that need to replace or delete something at the destination.
    pub(crate) fn refuse_append_only_conflicts(&self) -> Result<()> {
        let (what, hint) = match self.format {
            _ if !self.is_append_only => return Ok(()),
            _ if self.delivery.is_some() => ("`-o -`", "pass a destination with --output"),
            Format::Json => (
                "format json, which is one growing file",
                "leave --format out, or pass --format jsonl",
            ),
            _ if self.keep_last.is_some() => (
                "--keep-last, which deletes archives",
                "run `elysiactl backups prune` on another machine, with credentials that may delete",
            ),
            _ => return Ok(()),
        };
        let message = format!("--append-only, or `append_only` in the profile, excludes {what}");
        Err(Error::new(Kind::Usage, message)
            .with_kept("nothing was changed")
            .with_hint(hint))
    }
}

/// Until when a backup blocks writes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BlockedUntil {
    /// Writes are blocked until the collection is read, and at most for this time in each attempt.
    Read(Option<Duration>),
    /// Writes are blocked until the collection is cleared after the backup.
    Cleared,
}

/// The tags, the note and the cluster label of an archive. The archive's header keeps them, so they are a part of the
/// job's identity.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Labels {
    /// The tags of the archive, by which it can be selected later.
    pub tags: Vec<String>,
    /// A free text that describes the archive.
    pub note: String,
    /// The name of the cluster; empty to use its address.
    pub cluster: String,
}
