//! The summary of a restore point: its holders and its totals, without a line for each tenant.
//!
//! Retention, `status` and the `backups` commands decide on summaries, so that their memory does not grow with the
//! number of tenants times the number of archives.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::record::{ArchiveRef, CountingMark, LastCopy, PointRecord, VERSION};
use super::schema_shape::SchemaShape;
use crate::catalog::entry::Entry;
use crate::catalog::tenant_hash::TenantHash;

/// What a summary says about the backup that made it, beyond what follows from the record.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct BackupContext {
    /// The address at which the backup reached the server.
    pub address: String,
    pub schema: SchemaShape,
    /// The value of `--activate-every` in seconds, if the backup had that flag.
    pub activate_every: Option<u64>,
    /// True if the backup had `--skip-inactive`, also if no tenant was inactive.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub skips_inactive: bool,
    /// The ids of the earlier holders of whose objects this backup found half or more gone.
    pub halved: Vec<String>,
    /// With `--activate-every`: the ids of the earlier holders of the tenants that this backup has found smaller, or of
    /// all that it has read if the archive hides its counts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub shrunk: Vec<String>,
}

/// What one holder supplies to a restore point.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct HolderShare {
    pub archive: ArchiveRef,
    /// The number of tenants that come from this holder.
    pub tenants: u64,
    /// How many of these tenants were offloaded.
    pub offloaded: u64,
    /// The number of objects in these tenants, if it is known.
    pub objects: Option<u64>,
}

/// The holders and the totals of one restore point.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct PointSummary {
    version: u32,
    pub backup: BackupContext,
    /// The number of tenants that the collection had, whether the backup has read them or not.
    pub tenants: u64,
    /// The number of tenants that the backup has read.
    pub read: u64,
    /// The checksum of the set of tenants that the backup has read.
    pub read_checksum: TenantHash,
    /// The older archives that the record names, oldest first.
    pub holders: Vec<HolderShare>,
    /// The archives that may hold the tenants whose holder is unknown.
    pub candidates: Vec<ArchiveRef>,
    /// The ids of the marks that existed when the backup started.
    pub seen_marks: Vec<String>,
    /// The marks that still count for some tenant, because no complete backup has read it since.
    pub counting_marks: Vec<CountingMark>,
}

impl PointSummary {
    /// Sums up the `record` of a new archive.
    pub fn of(record: &PointRecord, backup: BackupContext) -> Self {
        let mut holders: BTreeMap<&ArchiveRef, HolderShare> = BTreeMap::new();
        for line in record.tenants.values() {
            let Some(holder) = line.holder() else {
                continue;
            };
            let share = holders.entry(holder).or_insert_with(|| HolderShare {
                archive: (**holder).clone(),
                tenants: 0,
                offloaded: 0,
                objects: Some(0),
            });
            share.tenants += 1;
            share.offloaded += u64::from(line.is_offloaded);
            let both = share.objects.zip(line.objects);
            share.objects = both.map(|(sum, more)| sum.saturating_add(more));
        }
        for share in holders.values_mut() {
            // Even an encrypted holder shows its total.
            if share.archive.tenants == Some(share.tenants) || share.archive.objects == 0 {
                share.objects.get_or_insert(share.archive.objects);
            }
        }
        let read = Vec::from_iter(record.tenants_where(|it| it.copy == LastCopy::Own));
        let marks = BTreeSet::from_iter(record.tenants.values().flat_map(|it| &it.marks));
        PointSummary {
            version: VERSION,
            backup,
            tenants: record.tenants.len() as u64,
            read: read.len() as u64,
            read_checksum: TenantHash::checksum(read),
            holders: holders.into_values().collect(),
            candidates: record.candidates.clone(),
            seen_marks: record.seen_marks.clone(),
            counting_marks: marks.into_iter().cloned().collect(),
        }
    }

    /// Parses the stored form of a summary. Returns `None` if it is malformed, or of a later release.
    pub fn parse(text: &str) -> Option<Self> {
        let summary: PointSummary = serde_json::from_str(text).ok()?;
        summary.is_known_version().then_some(summary)
    }

    /// False for a summary that a later release has written in another form.
    pub fn is_known_version(&self) -> bool {
        self.version == VERSION
    }

    /// True if the backup has left out a tenant for which its record names no holder.
    pub fn has_tenants_without_holder(&self) -> bool {
        let held = self.holders.iter().map(|it| it.tenants);
        held.fold(self.read, u64::saturating_add) < self.tenants
    }

    /// The older archives that a restore of this point reads, or may have to read.
    pub fn named_archives(&self) -> impl Iterator<Item = &ArchiveRef> {
        let holders = self.holders.iter().map(|it| &it.archive);
        holders.chain(&self.candidates)
    }

    /// The number of objects that this point takes from the archive `earlier` and from the holders after it, if that is
    /// known. The tenants that `earlier` has read can be in no other holder.
    pub fn objects_held_since(&self, earlier: &Entry) -> Option<u64> {
        let is_since = |it: &ArchiveRef| it.names(earlier) || it.is_newer_than(earlier);
        if self.candidates.iter().any(is_since) {
            return None;
        }
        let mut since = self.holders.iter().filter(|it| is_since(&it.archive));
        since.try_fold(0_u64, |sum, it| Some(sum.saturating_add(it.objects?)))
    }
}
