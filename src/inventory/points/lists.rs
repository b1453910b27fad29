//! Reads the tenants of single archives at a destination, and finds where each tenant was last saved.
//!
//! The holdings have only the summaries of archives with a record. Whoever needs a line for each tenant asks here, for
//! one archive at a time.

use std::sync::Arc;

use crate::archive::Archive;
use crate::catalog::{
    HistoryKey, LastCopy, Outdated, PointRecord, PointSize, RunRecord, TenantHash, TenantsOfArchive,
};
use crate::error::Result;
use crate::inventory::archived::Archived;
use crate::inventory::listing::Listing;
use crate::inventory::stock::DestinationContents;
use crate::inventory::tenants::tenants_of_archive;

impl DestinationContents {
    /// The tenants of the archive at index `place`, as far as it shows them without a key. They are unknown if the
    /// archive can no longer be opened.
    pub fn read_archive_tenants(&self, place: usize) -> Result<Arc<TenantsOfArchive>> {
        let holding = &self.holdings.archives[place];
        if holding.summary.is_none() {
            return Ok(holding.tenants.clone());
        }
        let origin = self.listing.origins.get(&holding.entry.file);
        let opened = match origin.and_then(|it| it.opened.clone()) {
            Some(archive) => Some(archive),
            None => none_if_unreadable(Archive::find_ours(&self.storage, &holding.entry.file))?
                .flatten(),
        };
        Ok(opened.map_or_else(
            || holding.tenants.clone(),
            |it| Arc::new(tenants_of_archive(&it)),
        ))
    }

    /// Like [`DestinationContents::read_archive_tenants`], but opens an archive of version 2.0 fully if its key is at
    /// hand. That shows the names and the counts of its tenants.
    pub fn read_tenants_with_key(&self, place: usize) -> Result<Arc<TenantsOfArchive>> {
        let entry = self.holdings.entry_of_archive(place);
        if self.listing.outlines.contains_key(&entry.file)
            && let Some(archive) = none_if_unreadable(self.open_archive(entry))?
        {
            return Ok(Arc::new(tenants_of_archive(&archive)));
        }
        self.read_archive_tenants(place)
    }

    /// Finds the archive in which each of the `wanted` tenants of a collection was last saved. A tenant is marked as
    /// outdated if a missing or unreadable archive may have read it since.
    ///
    /// `runs` are the complete records of the runs in the holdings. If one of them has found the collection deleted
    /// after its last archive, today's tenants belong to a new collection, and have no holders.
    pub fn find_holders_of_tenants(
        &self,
        key: HistoryKey<'_>,
        runs: &[RunRecord],
        wanted: impl IntoIterator<Item = TenantHash>,
    ) -> Result<PointRecord> {
        let holdings = &self.holdings;
        let history = holdings.archives_of_history(key);
        let lists = |at: usize| match holdings.archives[at].summary {
            Some(_) => self.read_archive_tenants(at),
            None => self.read_tenants_with_key(at),
        };
        let mut point = holdings.last_saved_tenants(&history, wanted, &lists)?;
        let last = history.iter().copied().find(|at| {
            let entry = holdings.entry_of_archive(*at);
            entry.job_still_filling_collection().is_none()
        });
        let is_deleted_after = |at: usize| {
            runs.iter().enumerate().any(|(rank, run)| {
                holdings.timeline.is_archive_older_than_run(at, rank)
                    && run.has_found_deleted(key.cluster, holdings.entry_of_archive(at))
            })
        };
        if last.is_some_and(is_deleted_after) {
            point.forget_holders();
        }
        let unseen = self.unusable_archives_after(key, last.map(|at| &holdings.archives[at]))?;
        // For a tenant whose holder is unknown, the restore looks for lost archives itself.
        for (tenant, line) in point
            .tenants
            .iter_mut()
            .filter(|(_, line)| line.copy != LastCopy::Unknown)
        {
            let holder = line.holder().map(|it| it.file.as_str());
            let lost = unseen
                .iter()
                .find(|it| it.may_have_newer_copy(tenant, holder));
            if let Some(lost) = lost {
                line.outdated
                    .get_or_insert_with(|| Outdated::Lost(lost.why.clone()));
            }
        }
        Ok(point)
    }
}

impl Listing {
    /// The number of objects in the restore point of an archive, or `None` if the archive does not show it.
    pub(crate) fn objects_in_restore_point(&self, archived: &Archived) -> Option<u64> {
        let entry = &archived.entry;
        if !entry.has_left_out_tenants() {
            return Some(entry.object_count);
        }
        let summary = self.origins.get(&entry.file)?.summary.as_ref()?;
        PointSize::of_summary(entry, summary).exact()
    }
}

/// Turns the failure to open one archive into `None`. An interruption or a failed read stays an error.
fn none_if_unreadable<T>(opened: Result<T>) -> Result<Option<T>> {
    match opened {
        Err(error) if error.is_failed_read() => Err(error),
        opened => Ok(opened.ok()),
    }
}
