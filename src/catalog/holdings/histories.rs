//! Counts the objects of restore points, including the tenants that a backup has left out.
//!
//! The objects of such a tenant are in its holder, the last earlier archive that has read it. To find the holders, this
//! module sorts the archives of one collection, cluster and selection by time, which gives a *history*.
//! `restore_point.rs` uses the same histories to decide which holders retention must keep.

use std::collections::{BTreeMap, BTreeSet};

use super::{CatalogArchive, Condition};
use crate::catalog::tenants::TenantHash;
use crate::catalog::timeline::Timeline;

/// A map from the hash of a tenant's name to the number of objects in that tenant.
pub type TenantCounts = BTreeMap<TenantHash, u64>;

/// The indexes of the archives of one collection, cluster and selection, newest first.
pub type History = Vec<usize>;

/// True if the search for the holders of left-out tenants considers this archive. It skips archives that say nothing
/// about the tenants of their time: those that cannot be opened, have no objects, or were made while a restore was
/// still filling the collection. Such a restore had neither created all tenants nor completed any.
pub fn is_candidate_for_tenant_holder(archive: &CatalogArchive) -> bool {
    let entry = &archive.entry;
    archive.could_be_opened()
        && entry.contents == "full"
        && entry.job_still_filling_collection().is_none()
}

/// The histories (archives of one collection, cluster and selection) in which some archive has left tenants out.
/// Archives of early releases name no cluster, and belong to the history of each cluster.
pub fn histories_with_left_out_tenants(
    archives: &[CatalogArchive],
    timeline: &Timeline,
) -> Vec<History> {
    let mut groups: BTreeMap<[&str; 2], History> = BTreeMap::new();
    for (place, it) in archives.iter().enumerate() {
        if it.could_be_opened() && it.entry.contents == "full" {
            let key = [&it.entry.collection, it.entry.selection_by_user()];
            groups.entry(key).or_default().push(place);
        }
    }
    let mut histories = Vec::new();
    for mut group in groups.into_values() {
        group.sort_by_key(|at| std::cmp::Reverse(timeline.chronological_sort_key_of_archive(*at)));
        let entries = group.iter().map(|at| &archives[*at].entry);
        let with_gaps = entries.filter(|it| it.has_left_out_tenants());
        for cluster in BTreeSet::from_iter(with_gaps.map(|it| it.cluster.as_str())) {
            let is_own = |at: &usize| ["", cluster].contains(&&*archives[*at].entry.cluster);
            histories.push(Vec::from_iter(group.iter().copied().filter(is_own)));
        }
    }
    histories
}

/// For each archive, the number of objects in its restore point: its own, and those that its holders have of the
/// tenants which it has left out. The number is `None` where a holder hides its counts.
pub fn count_objects_in_restore_points(
    archives: &[CatalogArchive],
    timeline: &Timeline,
) -> Vec<Option<u64>> {
    let own =
        |it: &CatalogArchive| (!it.entry.has_left_out_tenants()).then_some(it.entry.object_count);
    let mut objects = Vec::from_iter(archives.iter().map(own));
    for history in histories_with_left_out_tenants(archives, timeline) {
        let mut counter = TenantObjectCounter::default();
        for place in history.into_iter().rev() {
            let archive = &archives[place];
            let older = counter
                .counts_of_left_out_tenants(archive)
                .map(BTreeMap::into_values);
            objects[place] =
                older.map(|it| it.fold(archive.entry.object_count, u64::saturating_add));
            counter.take_tenant_counts_from_archive(archive);
        }
    }
    objects
}

/// Tracks how many objects each tenant had in the last archive that has read it. The archives of one history are fed to
/// the counter oldest first.
#[derive(Default)]
pub struct TenantObjectCounter {
    /// For each tenant, its number of objects in the last archive that has read it, or `None` if that archive hides its
    /// counts.
    last: BTreeMap<TenantHash, Option<u64>>,
    /// True once the counter was given an archive that hides which tenants it has read.
    has_hidden_holder: bool,
}

impl TenantObjectCounter {
    /// Takes the counts of the tenants that the next archive of the history has read, and forgets the tenants that were
    /// deleted before it. An archive that cannot be a holder, or is not in good condition, changes nothing.
    pub fn take_tenant_counts_from_archive(&mut self, archive: &CatalogArchive) {
        if !is_candidate_for_tenant_holder(archive) || archive.condition != Condition::Good {
            return;
        }
        let tenants = &archive.tenants;
        let left_out = tenants.left_out.as_ref();
        self.last.retain(|tenant, _| {
            left_out.is_some_and(|it| it.contains(tenant)) || archive.restored.contains(tenant)
        });
        match &tenants.held {
            Some(held) => self.last.extend(held),
            None => self.has_hidden_holder = true,
        }
    }

    /// The object counts, from earlier archives, of the tenants that `archive` has left out. A tenant without a holder
    /// is omitted. Returns `None` if `archive` hides these tenants, or a holder may hide one of the counts.
    pub fn counts_of_left_out_tenants(&self, archive: &CatalogArchive) -> Option<TenantCounts> {
        let mut counts = TenantCounts::new();
        for tenant in archive.tenants.left_out.as_ref()? {
            match self.last.get(tenant) {
                Some(count) => drop(counts.insert(*tenant, (*count)?)),
                None if self.has_hidden_holder => return None,
                None => {}
            }
        }
        Some(counts)
    }
}
