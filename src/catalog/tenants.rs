//! Describes which tenants an archive has read or left out, and searches older archives for the left-out ones.
//!
//! Tenants are identified by hashes of their names, so that retention can follow them through encrypted archives
//! without a key. The search opens no archives: its caller shows it one archive after the other, and decides which can
//! be a holder.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::point::{LastCopy, PointRecord};
use super::tenant_hash::TenantHash;
use crate::error::Result;

/// Which tenants an archive has read, and which its backup has left out, as far as the archive shows that. In the
/// default value, both are unknown.
#[derive(Clone, Debug, Default)]
pub(crate) struct TenantsOfArchive {
    /// The tenants that existed, but that the backup has not read. It is `None` for encrypted archives of earlier
    /// releases, which hide them.
    pub left_out: Option<BTreeSet<TenantHash>>,
    /// The tenants that the backup has read, with their numbers of objects. An archive of format version 2.0 may hide
    /// both the tenants and the numbers (`None`) until it is opened with its key.
    pub held: Option<BTreeMap<TenantHash, Option<u64>>>,
    /// True if the archive lacks offloaded tenants that its backup was not told to skip.
    pub lacks_offloaded: bool,
    /// The record of the archive's restore point. It is `None` if the archive has none, or none that can be read.
    pub record: Option<PointRecord>,
}

/// Reads the tenants of the archive with this index in `Holdings::archives`. The holdings do not keep the tenants of an
/// archive that has a summary, so a rule that needs them asks for one archive at a time.
pub(crate) type TenantLists<'a> = &'a dyn Fn(usize) -> Result<Arc<TenantsOfArchive>>;

impl TenantsOfArchive {
    /// The tenants of an archive as its `record` shows them to a reader without the key.
    pub fn of_record(record: PointRecord) -> Self {
        let own = record
            .tenants
            .iter()
            .filter(|(_, line)| line.copy == LastCopy::Own);
        TenantsOfArchive {
            left_out: Some(
                record
                    .tenants_where(|it| it.copy != LastCopy::Own)
                    .collect(),
            ),
            held: Some(own.map(|(tenant, it)| (*tenant, it.objects)).collect()),
            lacks_offloaded: false,
            record: Some(record),
        }
    }

    /// The number of objects that the archive has read of this tenant, if it shows that.
    pub fn objects_of(&self, tenant: &TenantHash) -> Option<u64> {
        *self.held.as_ref()?.get(tenant)?
    }

    /// The tenants that are known to have existed at the time of the archive.
    pub fn listed(&self) -> impl Iterator<Item = TenantHash> {
        let held = self.held.iter().flat_map(BTreeMap::keys);
        held.chain(self.left_out.iter().flatten()).copied()
    }

    /// True if the archive has read this tenant, or may have. False only if it is known not to have read it.
    pub fn may_hold_tenant(&self, tenant: &TenantHash) -> bool {
        match &self.held {
            Some(held) => held.contains_key(tenant),
            None => !self.has_left_out_tenant(tenant),
        }
    }

    /// True if the archive is known to list this tenant without having read it.
    pub fn has_left_out_tenant(&self, tenant: &TenantHash) -> bool {
        self.left_out.as_ref().is_some_and(|it| it.contains(tenant))
    }

    /// The number of objects by which the tenants of this archive have shrunk in the `later` archive, if that is known.
    /// The growth of one tenant does not make up for the loss in another, and tenants that `later` has left out do not
    /// count.
    pub fn objects_lost_in_later_archive(&self, later: &TenantsOfArchive) -> Option<u64> {
        let now = later.held.as_ref()?;
        let left_out = later.left_out.as_ref()?;
        let held = self.held.as_ref().filter(|it| !it.is_empty())?;
        held.iter()
            .filter(|&(tenant, _)| !left_out.contains(tenant))
            .try_fold(0_u64, |sum, (tenant, before)| {
                let after = now.get(tenant).copied().unwrap_or(Some(0))?;
                Some(sum.saturating_add((*before)?.saturating_sub(after)))
            })
    }

    /// The number of objects that this archive has in the tenants which the `later` archive has left out, if that is
    /// known. Tenants that both archives have left out do not count.
    pub(super) fn objects_left_out_later(&self, later: &TenantsOfArchive) -> Option<u64> {
        let mut newly = later.left_out.as_ref()?.difference(self.left_out.as_ref()?);
        newly.try_fold(0_u64, |sum, tenant| {
            let count = self.held.as_ref()?.get(tenant).copied();
            Some(sum.saturating_add(count.unwrap_or(Some(0))?))
        })
    }
}

/// A search for the older archives (holders) that have read some left-out tenants. It holds the tenants that are still
/// wanted, and its caller shows it the earlier archives, newest first.
#[derive(Default)]
pub(crate) struct TenantSearch(BTreeSet<TenantHash>);

/// The result of looking for wanted tenants in one archive: those that the archive has not left out, divided by whether
/// it may have read them.
pub(crate) struct TenantSearchResult {
    /// The wanted tenants that the archive may have read. The caller decides whether the archive can be their holder.
    pub held: Vec<TenantHash>,
    /// The wanted tenants that did not exist at the time of the archive, so that the search for them is over.
    pub unlisted: Vec<TenantHash>,
}

impl TenantSearch {
    /// Adds tenants whose holders are to be searched.
    pub fn add_wanted_tenants(&mut self, tenants: impl IntoIterator<Item = TenantHash>) {
        self.0.extend(tenants);
    }

    /// The tenants that are still wanted.
    pub fn wanted(&self) -> impl Iterator<Item = TenantHash> {
        self.0.iter().copied()
    }

    pub fn is_over(&self) -> bool {
        self.0.is_empty()
    }

    /// True if the search can skip this archive, because it is known to have left out every tenant that is still
    /// wanted.
    pub fn can_skip_archive(&self, archive: &TenantsOfArchive) -> bool {
        self.0.iter().all(|it| archive.has_left_out_tenant(it))
    }

    /// Looks for the wanted tenants in the next older archive, and stops searching for those that did not exist at its
    /// time. The search continues for the tenants in `restored`, which a restore brought back after that archive.
    pub fn search_next_archive(
        &mut self,
        archive: &TenantsOfArchive,
        restored: &BTreeSet<TenantHash>,
    ) -> TenantSearchResult {
        let met = self.0.difference(restored);
        let met = met.filter(|it| !archive.has_left_out_tenant(it));
        let (held, unlisted): (Vec<_>, Vec<_>) =
            met.copied().partition(|it| archive.may_hold_tenant(it));
        self.stop_searching_for(&unlisted);
        TenantSearchResult { held, unlisted }
    }

    /// Ends the search for these tenants.
    pub fn stop_searching_for(&mut self, tenants: &[TenantHash]) {
        for tenant in tenants {
            self.0.remove(tenant);
        }
    }
}
