//! The record of a restore point: for each tenant of a collection, which archive has its last saved state.
//!
//! Tenants appear as hashes, so that an encrypted archive can show its record to a backup that has no key. In the
//! stored form, tenants that differ only in their number of objects share one group.

use std::collections::BTreeMap;
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use jiff::Timestamp;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::catalog::entry::{Entry, split_collection_from_archive_name};
use crate::catalog::tenant_hash::TenantHash;

/// The version of the stored form of a record and of a summary.
pub(super) const VERSION: u32 = 1;

/// Names an archive from another archive or from a mark. The id and the start identify the archive, because they stay
/// the same when it is renamed or resealed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct ArchiveRef {
    pub started: Timestamp,
    /// The id of the backup job that made the archive.
    pub id: String,
    /// The name that the archive had when the reference was made.
    pub file: String,
    /// The number of objects in the archive itself.
    pub objects: u64,
    /// The number of tenants that the archive has read, if it shows that number.
    pub tenants: Option<u64>,
}

impl ArchiveRef {
    /// A reference to the archive `entry`, which has read this number of `tenants`.
    pub fn to(entry: &Entry, tenants: Option<u64>) -> Self {
        ArchiveRef {
            started: entry.timestamp,
            id: entry.id.clone(),
            file: entry.file.clone(),
            objects: entry.object_count,
            tenants,
        }
    }

    /// True if `entry` is the named archive, or a copy of it.
    pub fn names(&self, entry: &Entry) -> bool {
        self.id == entry.id && self.started == entry.timestamp
    }

    /// True if the named archive is dated after `entry`. Within one second, the numbers in the file names decide.
    pub fn is_newer_than(&self, entry: &Entry) -> bool {
        let stamp = |file| {
            split_collection_from_archive_name(file)?
                .1
                .split('.')
                .next()
        };
        (self.started, stamp(&self.file)) > (entry.timestamp, stamp(&entry.file))
    }
}

/// Which archive has the last saved state of a tenant.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum LastCopy {
    /// The archive that has the record has read the tenant itself.
    Own,
    /// This older archive is the holder.
    In(Arc<ArchiveRef>),
    /// No backup has read the tenant since it was created.
    #[default]
    None,
    /// One of the record's `candidates` may be the holder, but only its key would show that.
    Unknown,
}

/// Why the holder of a tenant is known not to have the tenant's last state.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Outdated {
    /// A restore has changed the tenant since.
    Restored,
    /// A later archive may have read the tenant, and is lost. The text names that archive and says what became of it.
    Lost(String),
}

/// A mark that a restore has set on a tenant, and that counts until a complete backup has read the tenant.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct CountingMark {
    /// The id of the mark.
    pub mark: String,
    /// The id of the archive from which the tenant was restored, which retention keeps. It is empty if that is no
    /// archive of ours.
    pub source: String,
}

/// What a restore point says about one tenant. The default describes a tenant that no backup has read.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RecordedTenant {
    pub copy: LastCopy,
    pub outdated: Option<Outdated>,
    /// True if the holder found the tenant inactive and left it so, and no backup has seen the tenant active since.
    pub is_resting: bool,
    /// True if the tenant was offloaded when the record was made, so that no backup could read it.
    pub is_offloaded: bool,
    pub marks: Vec<CountingMark>,
    /// The number of the tenant's objects in its holder. An encrypted archive does not record it.
    pub objects: Option<u64>,
}

impl RecordedTenant {
    /// The older archive that holds the tenant, if the record names one.
    pub fn holder(&self) -> Option<&Arc<ArchiveRef>> {
        match &self.copy {
            LastCopy::In(holder) => Some(holder),
            _ => None,
        }
    }

    /// The number of objects that a restore of the tenant writes, if that is known.
    pub fn restored_objects(&self) -> Option<u64> {
        self.objects.or((self.copy == LastCopy::None).then_some(0))
    }
}

/// A tenant that a backup has just read.
pub(crate) struct ReadTenant {
    pub objects: u64,
    /// True if the backup found the tenant inactive and left it so.
    pub is_resting: bool,
}

/// The record of a restore point, with a line for each tenant that existed at the time of its backup.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct PointRecord {
    pub tenants: BTreeMap<TenantHash, RecordedTenant>,
    /// The archives that may hold the tenants whose holder is unknown.
    pub candidates: Vec<ArchiveRef>,
    /// The ids of the marks that existed when the backup started. The record has taken over what they say.
    pub seen_marks: Vec<String>,
}

impl PointRecord {
    /// The tenants whose lines `is_meant` accepts.
    pub fn tenants_where(
        &self,
        is_meant: impl Fn(&RecordedTenant) -> bool,
    ) -> impl Iterator<Item = TenantHash> {
        let meant = self.tenants.iter().filter(move |(_, line)| is_meant(line));
        meant.map(|(tenant, _)| *tenant)
    }

    /// Forgets the number of objects in each tenant, which an encrypted archive must not show.
    pub fn hide_counts(&mut self) {
        self.tenants.values_mut().for_each(|it| it.objects = None);
    }
}

/// The stored form of a [`PointRecord`].
#[derive(Serialize, Deserialize)]
struct StoredRecord {
    version: u32,
    groups: Vec<StoredGroup>,
    candidates: Vec<ArchiveRef>,
    seen_marks: Vec<String>,
}

/// The stored form of a [`LastCopy`].
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum StoredCopy {
    Own,
    Holder(ArchiveRef),
    None,
    Unknown,
}

/// The stored form of the tenants whose lines differ only in their numbers of objects.
#[derive(Serialize, Deserialize)]
struct StoredGroup {
    copy: StoredCopy,
    outdated: Option<Outdated>,
    resting: bool,
    offloaded: bool,
    marks: Vec<CountingMark>,
    /// Eight bytes for the hash of each tenant, in base64.
    tenants: String,
    /// The number of objects in each of these tenants; empty if the numbers are unknown.
    objects: Vec<u64>,
}

impl StoredGroup {
    /// Describes the tenants with these `hashes` and counts, which share the rest of their `line`.
    fn new(line: RecordedTenant, hashes: &[u8], objects: Vec<u64>) -> Self {
        StoredGroup {
            copy: match line.copy {
                LastCopy::Own => StoredCopy::Own,
                LastCopy::In(holder) => StoredCopy::Holder((*holder).clone()),
                LastCopy::None => StoredCopy::None,
                LastCopy::Unknown => StoredCopy::Unknown,
            },
            outdated: line.outdated,
            resting: line.is_resting,
            offloaded: line.is_offloaded,
            marks: line.marks,
            tenants: STANDARD.encode(hashes),
            objects,
        }
    }

    /// Adds a line for each tenant of the group to `tenants`. Returns `None` if the group is malformed.
    fn add_to(self, tenants: &mut BTreeMap<TenantHash, RecordedTenant>) -> Option<()> {
        let bytes = STANDARD.decode(&self.tenants).ok()?;
        let (hashes, rest) = bytes.as_chunks::<8>();
        if !rest.is_empty() || ![0, hashes.len()].contains(&self.objects.len()) {
            return None;
        }
        let line = RecordedTenant {
            copy: match self.copy {
                StoredCopy::Own => LastCopy::Own,
                StoredCopy::Holder(holder) => LastCopy::In(Arc::new(holder)),
                StoredCopy::None => LastCopy::None,
                StoredCopy::Unknown => LastCopy::Unknown,
            },
            outdated: self.outdated,
            is_resting: self.resting,
            is_offloaded: self.offloaded,
            marks: self.marks,
            objects: None,
        };
        for (nth, hash) in hashes.iter().enumerate() {
            let line = RecordedTenant {
                objects: self.objects.get(nth).copied(),
                ..line.clone()
            };
            tenants.insert(TenantHash::from_bytes(*hash), line);
        }
        Some(())
    }
}

impl Serialize for PointRecord {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut groups: BTreeMap<RecordedTenant, (Vec<u8>, Vec<u64>)> = BTreeMap::new();
        for (tenant, line) in &self.tenants {
            let shared = RecordedTenant {
                objects: line.objects.map(|_| 0),
                ..line.clone()
            };
            let (hashes, objects) = groups.entry(shared).or_default();
            hashes.extend(tenant.to_bytes());
            objects.extend(line.objects);
        }
        let groups = groups.into_iter();
        let groups =
            groups.map(|(line, (hashes, objects))| StoredGroup::new(line, &hashes, objects));
        let stored = StoredRecord {
            version: VERSION,
            groups: groups.collect(),
            candidates: self.candidates.clone(),
            seen_marks: self.seen_marks.clone(),
        };
        stored.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for PointRecord {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let stored = StoredRecord::deserialize(deserializer)?;
        if stored.version != VERSION {
            return Err(D::Error::custom("the record has an unknown version"));
        }
        let mut tenants = BTreeMap::new();
        for group in stored.groups {
            let added = group.add_to(&mut tenants);
            added.ok_or_else(|| D::Error::custom("a group of tenants is malformed"))?;
        }
        Ok(PointRecord {
            tenants,
            candidates: stored.candidates,
            seen_marks: stored.seen_marks,
        })
    }
}
