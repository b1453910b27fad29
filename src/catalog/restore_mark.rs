//! The marks by which a restore tells later backups that it has changed tenants: the hidden files
//! `.COLLECTION_ID.restored`.
//!
//! A backup cannot see that an inactive tenant has changed. So a restore marks each tenant that may now differ from its
//! newest holder. A mark is written once and never changed. The next backup takes it over into the record of its
//! archive, where it counts until a complete backup has read the tenant or has found it deleted. No clocks are
//! compared: each summary lists the marks that its backup saw.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::hidden_file::{HiddenFile, HiddenRecord, IfDamaged, hidden_prefix};
use super::history_key::HistoryKey;
use super::holdings::{CatalogArchive, Condition, Holdings};
use super::point::{ArchiveRef, PointSummary};
use super::tenant_hash::TenantHash;
use crate::error::Result;
use crate::storage::Storage;

/// The mark of a restore. Its stem is `COLLECTION_ID`. The largest size is enough for two million tenants.
const RESTORED: HiddenRecord<RestoreMark> = HiddenRecord {
    file: HiddenFile { suffix: "restored" },
    max_bytes: 64 << 20,
    is_known_version: |_| true,
    if_damaged: IfDamaged::Assume(|| RestoreMark {
        is_damaged: true,
        ..RestoreMark::default()
    }),
};

/// The tenants of one collection that one restore writes to, and that may then differ from their newest holders.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct RestoreMark {
    /// The id of the restore job, a hyphen and a random word. It is a part of the file name.
    #[serde(skip)]
    pub id: String,
    /// The collection as the names of its archives spell it. It is a part of the file name.
    #[serde(skip)]
    pub short_name: String,
    /// True if the file cannot be decoded. The mark then stands for every tenant at every address.
    #[serde(skip)]
    pub is_damaged: bool,
    /// The address of the server that the restore writes to.
    pub address: String,
    /// The label or the address of the cluster whose archive is restored.
    pub cluster: String,
    /// True if the restore has ended, and has written all objects of the tenants as they were archived.
    pub is_whole: bool,
    /// True if the restore reads a file that is no backup. Marks of earlier releases do not say so.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_import: bool,
    pub tenants: Vec<TenantsFromArchive>,
}

/// The marked tenants that come from one archive.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct TenantsFromArchive {
    /// `None` for a file of another program, and for an archive of another collection or tenant.
    pub source: Option<ArchiveRef>,
    /// The tenants that existed before the restore.
    pub changed: BTreeSet<TenantHash>,
    /// The tenants that the restore creates, each with its number of objects unless the source is encrypted.
    pub created: BTreeMap<TenantHash, Option<u64>>,
}

impl RestoreMark {
    /// A new id for a mark of the restore `job`.
    pub fn new_id(job: &str) -> String {
        format!("{job}-{}", &uuid::Uuid::new_v4().simple().to_string()[..8])
    }

    /// The part of the file name that identifies this mark.
    fn stem(&self) -> String {
        format!("{}_{}", self.short_name, self.id)
    }

    /// Reads the marks among the files with these `names`, for the collections whose short names `is_wanted` accepts.
    pub fn read_among<'a>(
        storage: &dyn Storage,
        names: impl IntoIterator<Item = &'a str>,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Vec<Self>> {
        let mut marks = Vec::new();
        for stem in names.into_iter().filter_map(|it| RESTORED.file.stem_of(it)) {
            if let Some((short_name, id)) = stem.rsplit_once('_')
                && is_wanted(short_name)
                && let Some(mark) = RESTORED.read(storage, stem)?
            {
                marks.push(RestoreMark {
                    id: id.to_owned(),
                    short_name: short_name.to_owned(),
                    ..mark
                });
            }
        }
        Ok(marks)
    }

    /// Reads all marks of the collection with this short name.
    pub fn read_all(storage: &dyn Storage, short_name: &str) -> Result<Vec<Self>> {
        let names = storage.list_starting(&hidden_prefix(short_name))?;
        let names = names.iter().map(|(name, _)| name.as_str());
        RestoreMark::read_among(storage, names, |it| it == short_name)
    }

    pub fn save(&self, storage: &dyn Storage) -> Result<()> {
        RESTORED.save(storage, &self.stem(), self)
    }

    pub fn remove(&self, storage: &dyn Storage) -> Result<()> {
        storage.remove_file(&RESTORED.file.name(&self.stem()))
    }

    /// The id of the restore job that has set the mark.
    pub fn job(&self) -> &str {
        self.id.split('-').next().unwrap_or_default()
    }

    /// True if one of these `ids` belongs to another mark of the same job.
    pub fn is_of_job_among(&self, ids: &[String]) -> bool {
        ids.iter()
            .any(|it| it.split('-').next() == Some(self.job()))
    }

    pub fn is_at(&self, address: &str) -> bool {
        self.is_damaged || self.address == address
    }

    pub fn covers(&self, tenant: &TenantHash) -> bool {
        self.is_damaged || self.origin_group_of(tenant).is_some()
    }

    /// True if the restore has created this tenant.
    pub fn has_created_tenant(&self, tenant: &TenantHash) -> bool {
        self.tenants
            .iter()
            .any(|it| it.created.contains_key(tenant))
    }

    fn origin_group_of(&self, tenant: &TenantHash) -> Option<&TenantsFromArchive> {
        let mut groups = self.tenants.iter();
        groups.find(|it| it.changed.contains(tenant) || it.created.contains_key(tenant))
    }

    /// The archive from which this tenant was restored.
    pub fn source_of(&self, tenant: &TenantHash) -> Option<&ArchiveRef> {
        self.origin_group_of(tenant)?.source.as_ref()
    }

    /// The archives from which the marked tenants were restored.
    pub fn sources(&self) -> impl Iterator<Item = &ArchiveRef> {
        self.tenants.iter().filter_map(|it| it.source.as_ref())
    }

    /// The archive whose copy of `tenant` equals the tenant on the server, with the number of its objects. There is one
    /// if a whole restore has created the tenant, and all other `marks` name the same source.
    pub fn archive_equal_to_tenant<'a>(
        marks: &[&'a RestoreMark],
        tenant: &TenantHash,
    ) -> Option<(&'a ArchiveRef, Option<u64>)> {
        let creator = marks
            .iter()
            .find(|it| it.is_whole && it.has_created_tenant(tenant))?;
        let group = creator.origin_group_of(tenant)?;
        let source = group.source.as_ref()?;
        let is_sole = marks.iter().all(|it| it.source_of(tenant) == Some(source));
        is_sole.then(|| (source, group.created.get(tenant).copied().flatten()))
    }
}

/// True if the backup that has recorded this `cluster` and `summary` in its archive reached its server at `address`.
pub(crate) fn was_backup_made_at(
    cluster: &str,
    summary: Option<&PointSummary>,
    address: &str,
) -> bool {
    cluster == address || summary.is_some_and(|it| it.backup.address == address)
}

impl CatalogArchive {
    /// True if the backup that made this archive reached its server at `address`.
    pub fn was_made_at(&self, address: &str) -> bool {
        was_backup_made_at(&self.entry.cluster, self.summary.as_deref(), address)
    }

    /// True if the mark with this id existed when the backup of this archive started.
    pub fn has_seen_mark(&self, id: &str) -> bool {
        let mut seen = self.summary.iter().flat_map(|it| &it.seen_marks);
        seen.any(|it| it == id)
    }
}

impl Holdings {
    /// The index of the newest good archive in each history: for each collection, cluster and selection.
    pub fn newest_of_histories(&self) -> Vec<usize> {
        let mut places = Vec::from_iter(0..self.archives.len());
        places.retain(|at| {
            let archive = &self.archives[*at];
            archive.condition == Condition::Good && archive.entry.has_objects()
        });
        self.timeline.sort_oldest_first(&mut places);
        let keyed = places
            .into_iter()
            .map(|at| (HistoryKey::of(self.entry_of_archive(at)), at));
        BTreeMap::from_iter(keyed).into_values().collect()
    }

    /// Picks from `newest`, the newest archives of one collection's histories, those whose next backups a restore
    /// concerns. The restore writes an archive of `cluster` to the server at `address`. Backups of the whole collection
    /// go before those of a selection.
    pub fn histories_affected_by_restore(
        &self,
        newest: &[usize],
        cluster: &str,
        address: &str,
    ) -> Vec<usize> {
        let whole = self.narrowed(newest, CatalogArchive::is_unfiltered_backup);
        self.narrowed(&whole, |it| {
            it.entry.cluster == cluster || it.was_made_at(address)
        })
    }

    /// True if retention must keep the sources of `mark`, because the backups of its server have not taken it over yet.
    /// `newest` has the newest archives of the histories of its collection.
    pub fn is_mark_unseen(&self, mark: &RestoreMark, newest: &[usize]) -> bool {
        let concerned = self.histories_affected_by_restore(newest, &mark.cluster, &mark.address);
        let deciding = self.narrowed(&concerned, |it| it.was_made_at(&mark.address));
        let mut deciding = deciding.into_iter().map(|at| &self.archives[at]);
        deciding.any(|it| !it.has_seen_mark(&mark.id))
    }

    /// True if the file of `mark` is no longer needed: each concerned history has read its tenants, or has found them
    /// deleted. `newest` has the newest archives of the histories of its collection.
    pub fn is_mark_spent(&self, mark: &RestoreMark, newest: &[usize]) -> bool {
        let concerned = self.histories_affected_by_restore(newest, &mark.cluster, &mark.address);
        concerned.into_iter().all(|at| {
            let archive = &self.archives[at];
            let mut counting = archive.summary.iter().flat_map(|it| &it.counting_marks);
            archive.has_seen_mark(&mark.id) && counting.all(|it| it.mark != mark.id)
        })
    }

    /// Those of the archives at `places` that `is_preferred` accepts, or all of them if it accepts none.
    fn narrowed(
        &self,
        places: &[usize],
        is_preferred: impl Fn(&CatalogArchive) -> bool,
    ) -> Vec<usize> {
        let mut preferred = places.to_vec();
        preferred.retain(|at| is_preferred(&self.archives[*at]));
        if preferred.is_empty() {
            places.to_vec()
        } else {
            preferred
        }
    }
}
