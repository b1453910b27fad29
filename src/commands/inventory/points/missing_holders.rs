//! Finds the archives that may have been holders, and that are gone or cannot be opened.
//!
//! Without them, a restore would take an older copy of a tenant for the last one. A prune deletes the report of an archive
//! with it, so a report without its archive shows that something else has removed it.

use std::collections::BTreeSet;

use serde::Deserialize;

use crate::catalog::{self, Entry, TenantHash};
use crate::commands::inventory::archived::stamp_of;
use crate::commands::inventory::stock::Stock;
use crate::error::Result;
use crate::storage::Staging;
use crate::storage::small_file::read_bytes;

/// A report has about 200 bytes for each tenant.
const LONGEST_REPORT: u64 = 256 << 20;

/// An archive of which at most the name and the report are left.
pub(super) struct UnseenArchive {
    /// The start of its backup, as its name spells it.
    stamp: String,
    /// The tenants that it has read; `None` if its report is missing or encrypted.
    read: Option<BTreeSet<TenantHash>>,
    /// Names it, and says what has happened to it.
    pub why: String,
}

impl UnseenArchive {
    /// True if it may have had a later copy of the tenant than its `holder`. A tenant without a holder may never have been
    /// saved, so for that one the report must say so.
    pub fn may_have_newer(&self, tenant: &TenantHash, holder: Option<&Entry>) -> bool {
        let has_read = self.read.as_ref().map(|it| it.contains(tenant));
        let Some(holder) = holder else {
            return has_read == Some(true);
        };
        let stamp = stamp_of(&holder.file, &holder.collection);
        has_read != Some(false) && stamp.is_none_or(|it| it < self.stamp.as_str())
    }
}

impl Stock {
    /// The unseen archives of the same collection and cluster that are older than this one, newest first.
    pub(super) fn unseen_before(&self, place: usize) -> Result<Vec<UnseenArchive>> {
        let entry = self.holdings.entry_of_archive(place);
        let Some(own) = stamp_of(&entry.file, &entry.collection) else {
            return Ok(Vec::new());
        };
        let pruned = catalog::leftovers(self.listing.names.keys().map(String::as_str));
        let missing = self.only_reported(&entry.collection);
        let missing = missing.filter(|file| pruned.iter().all(|it| it != file));
        let unreadable = self.listing.unreadable.iter();
        let all = (missing.map(|file| (file, "is missing")))
            .chain(unreadable.map(|it| (it.0.as_str(), "cannot be opened")));
        let mut found = Vec::new();
        for (file, fate) in all {
            if let Some(stamp) = stamp_of(file, &entry.collection).filter(|it| *it < own)
                && catalog::split_collection_from_archive_name(file).is_some()
                && self.may_be_of_cluster(file, &entry.cluster)
            {
                found.push(UnseenArchive {
                    stamp: stamp.to_owned(),
                    read: self.read_by_report(file)?,
                    why: format!("`{file}` {fate}"),
                });
            }
        }
        found.sort_by(|one, two| two.stamp.cmp(&one.stamp));
        Ok(found)
    }

    /// False if the record of a run shows that another cluster has made the archive.
    fn may_be_of_cluster(&self, file: &str, cluster: &str) -> bool {
        let mut others = self.holdings.runs.iter().filter(|it| it.cluster != cluster);
        !others.any(|run| {
            let mut saved = run.collections.iter().flat_map(|it| &it.archive);
            saved.any(|it| it.file == file)
        })
    }

    /// The tenants that the report beside an archive shows as read.
    fn read_by_report(&self, file: &str) -> Result<Option<BTreeSet<TenantHash>>> {
        #[derive(Deserialize)]
        struct Report {
            tenants: Option<Vec<ReportedTenant>>,
        }
        #[derive(Deserialize)]
        struct ReportedTenant {
            tenant: String,
            status: String,
            objects: u64,
        }
        let [key, _] = Staging::of(&*self.storage, file).reports();
        let bytes = read_bytes(&*self.storage, &key, LONGEST_REPORT)?;
        let report = bytes.and_then(|it| serde_json::from_slice::<Report>(&it).ok());
        Ok(report.map(|report| {
            let all = report.tenants.into_iter().flatten();
            let read = all.filter(|it| it.objects > 0 || it.status == "HOT");
            read.map(|it| TenantHash::from_name(&it.tenant)).collect()
        }))
    }
}
