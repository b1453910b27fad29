//! Finds the archives that may have been holders, and that are gone or cannot be opened.
//!
//! Without them, an older copy of a tenant would pass for the last one. A prune deletes the report of an archive with
//! it, so a report without its archive shows that something else has removed it. So does the record of a run that names
//! a newer archive than all that are left, because no prune deletes the newest one.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;

use crate::catalog::{self, ArchiveRef, CatalogArchive, HistoryKey, TenantHash};
use crate::error::Result;
use crate::inventory::archived::timestamp_in_archive_name;
use crate::inventory::stock::DestinationContents;
use crate::storage::Staging;
use crate::storage::small_file::read_bytes;

/// The maximum size, in bytes, of a report that is read. A report has about 200 bytes for each tenant.
const LONGEST_REPORT: u64 = 256 << 20;

const IS_MISSING: &str = "is missing";

/// An archive that is missing or cannot be opened, so that at most its name and its report are known.
pub(super) struct LostArchive {
    /// The start of the archive's backup, as its name spells it.
    stamp: String,
    /// The tenants that the archive has read; `None` if its report is missing or encrypted.
    read: Option<BTreeSet<TenantHash>>,
    /// A phrase that names the archive and says what has happened to it.
    pub why: String,
}

/// Returns the backup's start time as the name of an archive with objects spells it, such as `20260201_103000_2`.
fn backup_start_in_name(file: &str) -> Option<&str> {
    let (_, rest) = catalog::split_collection_from_archive_name(file)?;
    rest.split('.').next()
}

impl LostArchive {
    /// Describes an archive that a record names, and that is not at the destination.
    pub fn for_missing_archive(archive: &ArchiveRef) -> Self {
        LostArchive {
            stamp: backup_start_in_name(&archive.file)
                .unwrap_or("~")
                .to_owned(),
            read: None,
            why: format!("`{}` {IS_MISSING}", archive.file),
        }
    }

    /// True if this lost archive may have had a later copy of the tenant than the archive named `holder`. A tenant
    /// without a holder may never have been saved, so the result is then true only if the lost archive's report lists
    /// the tenant.
    pub fn may_have_newer_copy(&self, tenant: &TenantHash, holder: Option<&str>) -> bool {
        let has_read = self.read.as_ref().map(|it| it.contains(tenant));
        let Some(holder) = holder else {
            return has_read == Some(true);
        };
        has_read != Some(false)
            && backup_start_in_name(holder).is_none_or(|it| it < self.stamp.as_str())
    }
}

impl DestinationContents {
    /// The missing or unreadable archives of the same collection and cluster that are older than the one at index
    /// `place`, newest first.
    pub(super) fn unusable_archives_before(&self, place: usize) -> Result<Vec<LostArchive>> {
        let entry = self.holdings.entry_of_archive(place);
        let Some(own) = timestamp_in_archive_name(&entry.file, &entry.collection) else {
            return Ok(Vec::new());
        };
        let mut lost = self.missing_or_unreadable_archives(&entry.collection, &entry.cluster);
        lost.retain(|file, _| backup_start_in_name(file) < Some(own));
        lost.keys()
            .try_for_each(|file| self.listing.check_was_read(file))?;
        self.read_lost_archive_details(lost)
    }

    /// Returns the missing or unreadable archives of a history that are newer than its `last` archive, newest first. If
    /// `last` has no record of its holders, the older ones are returned too.
    pub(super) fn unusable_archives_after(
        &self,
        key: HistoryKey<'_>,
        last: Option<&CatalogArchive>,
    ) -> Result<Vec<LostArchive>> {
        let mut lost = self.missing_or_unreadable_archives(key.collection, key.cluster);
        let last_stamp = last.and_then(|it| backup_start_in_name(&it.entry.file));
        if last.is_some_and(|it| it.summary.is_some()) {
            lost.retain(|file, _| backup_start_in_name(file) > last_stamp);
        }
        let runs = self.holdings.runs.iter();
        let runs = runs.filter(|it| it.cluster == key.cluster && !it.is_partial);
        for saved in runs.flat_map(|it| it.archives()) {
            let mut present = self.holdings.archives.iter().map(|it| &it.entry);
            if key.selection.is_empty()
                && last_stamp.is_some()
                && timestamp_in_archive_name(&saved.file, key.collection) > last_stamp
                && !present.any(|it| it.seal == saved.seal || it.file == saved.file)
            {
                lost.entry(&saved.file).or_insert(IS_MISSING);
            }
        }
        self.read_lost_archive_details(lost)
    }

    /// Returns the names of a collection's archives that cannot be opened, or of which only the report is left, each
    /// with a phrase that says which of the two applies.
    fn missing_or_unreadable_archives(
        &self,
        collection: &str,
        cluster: &str,
    ) -> BTreeMap<&str, &'static str> {
        let pruned = catalog::leftovers(self.listing.names.keys().map(String::as_str));
        // The report stays behind if somebody renames an archive.
        let is_renamed = |file: &str| {
            let mut present = self.holdings.archives.iter().map(|it| &it.entry);
            let start = catalog::Entry::from_archive_name(file).map(|it| it.timestamp);
            present.any(|it| {
                Some(it.timestamp) == start && it.collection == collection && !it.has_given_name()
            })
        };
        let missing = self.report_only_archives(collection);
        let missing =
            missing.filter(|file| pruned.iter().all(|it| it != file) && !is_renamed(file));
        let unreadable = self.listing.unreadable.iter();
        let all = (missing.map(|file| (file, IS_MISSING)))
            .chain(unreadable.map(|(file, _)| (file.as_str(), "cannot be opened")));
        let own = all.filter(|(file, _)| {
            timestamp_in_archive_name(file, collection).is_some()
                && backup_start_in_name(file).is_some()
                && self.may_be_of_cluster(file, cluster)
        });
        own.collect()
    }

    fn read_lost_archive_details(&self, lost: BTreeMap<&str, &str>) -> Result<Vec<LostArchive>> {
        let mut found = Vec::new();
        for (file, fate) in lost {
            found.push(LostArchive {
                stamp: backup_start_in_name(file).unwrap_or_default().to_owned(),
                read: self.saved_tenants_from_report(file)?,
                why: format!("`{file}` {fate}"),
            });
        }
        found.sort_by(|one, two| two.stamp.cmp(&one.stamp));
        Ok(found)
    }

    /// True if the archive `file` may have been made of `cluster`. False only if the record of a run shows that it is
    /// of another cluster.
    fn may_be_of_cluster(&self, file: &str, cluster: &str) -> bool {
        let mut others = self.holdings.runs.iter().filter(|it| it.cluster != cluster);
        !others.any(|run| run.archives().any(|it| it.file == file))
    }

    /// Returns the tenants that an archive's backup has read, according to the report beside the archive. Returns
    /// `None` if the report is missing or cannot be parsed.
    fn saved_tenants_from_report(&self, file: &str) -> Result<Option<BTreeSet<TenantHash>>> {
        #[derive(Deserialize)]
        struct Report {
            tenants: Option<Vec<ReportedTenant>>,
            /// The number of tenants that the backup has left out. Earlier releases did not report that, so in a report
            /// without this number an empty inactive tenant counts as left out.
            tenants_left_out: Option<u64>,
        }
        #[derive(Deserialize)]
        struct ReportedTenant {
            tenant: String,
            status: String,
            objects: u64,
            #[serde(default)]
            left_out: bool,
        }
        let [key, _] = Staging::of(&*self.storage, file).report_file_keys();
        let bytes = read_bytes(&*self.storage, &key, LONGEST_REPORT)?;
        let report = bytes.and_then(|it| serde_json::from_slice::<Report>(&it).ok());
        Ok(report.map(|report| {
            let all = report.tenants.into_iter().flatten();
            let is_told = report.tenants_left_out.is_some();
            let read =
                all.filter(|it| is_told && !it.left_out || it.objects > 0 || it.status == "HOT");
            read.map(|it| TenantHash::from_name(&it.tenant)).collect()
        }))
    }
}
