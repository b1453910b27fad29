//! Measures restore points, including the tenants that a backup has left out.
//!
//! An archive with a summary gives its own totals. For older archives, this module sorts the archives of one
//! collection, cluster and selection by time, which gives a *history*, and follows each tenant through it.
//! `restore_point.rs` uses the same histories to decide which holders retention must keep.

use std::collections::{BTreeMap, BTreeSet};

use super::{CatalogArchive, Condition};
use crate::catalog::history_key::HistoryKey;
use crate::catalog::point::PointSize;
use crate::catalog::tenant_hash::TenantHash;
use crate::catalog::timeline::Timeline;

/// A map from the hash of a tenant's name to the number of objects in that tenant.
type TenantCounts = BTreeMap<TenantHash, u64>;

/// The indexes of the archives of one collection, cluster and selection, newest first.
pub type History = Vec<usize>;

/// True if the search for the holders of left-out tenants considers this archive. It skips archives that say nothing
/// about the tenants of their time: those that cannot be opened, have no objects, or were made while a restore was
/// still filling the collection. Such a restore had neither created all tenants nor completed any.
pub fn is_candidate_for_tenant_holder(archive: &CatalogArchive) -> bool {
    let entry = &archive.entry;
    archive.could_be_opened()
        && entry.has_objects()
        && entry.job_still_filling_collection().is_none()
}

/// The histories in which some archive has left tenants out, each with all archives that may hold tenants for it.
pub fn histories_with_left_out_tenants(
    archives: &[CatalogArchive],
    timeline: &Timeline,
) -> Vec<History> {
    let mut groups: BTreeMap<HistoryKey<'_>, History> = BTreeMap::new();
    for (place, it) in archives.iter().enumerate() {
        if it.could_be_opened() && it.entry.has_objects() {
            let of_any_cluster = HistoryKey {
                cluster: "",
                ..HistoryKey::of(&it.entry)
            };
            groups.entry(of_any_cluster).or_default().push(place);
        }
    }
    let mut histories = Vec::new();
    for mut group in groups.into_values() {
        timeline.sort_newest_first(&mut group);
        let entries = group.iter().map(|at| &archives[*at].entry);
        let with_gaps = entries.filter(|it| it.has_left_out_tenants());
        for key in BTreeSet::from_iter(with_gaps.map(HistoryKey::of)) {
            let may_hold = |at: &usize| key.may_take_tenants_from(&archives[*at].entry);
            histories.push(Vec::from_iter(group.iter().copied().filter(may_hold)));
        }
    }
    histories
}

/// The size of each archive's restore point: its own objects, and those that its holders have of the tenants which it
/// has left out.
pub fn measure_restore_points(archives: &[CatalogArchive], timeline: &Timeline) -> Vec<PointSize> {
    let mut sizes = Vec::from_iter(archives.iter().map(size_shown_by_archive));
    for history in histories_with_left_out_tenants(archives, timeline) {
        let mut counter = TenantObjectCounter::default();
        for place in history.into_iter().rev() {
            let archive = &archives[place];
            if let Some(older) = counter.counts_of_left_out_tenants(archive) {
                let own = archive.entry.object_count;
                let objects = older.into_values().fold(own, u64::saturating_add);
                sizes[place] = PointSize {
                    tenants: sizes[place].tenants,
                    counted: sizes[place].counted,
                    ..PointSize::exactly(objects)
                };
            }
            counter.take_tenant_counts_from_archive(archive);
        }
    }
    sizes
}

/// What one archive shows by itself about the size of its restore point.
fn size_shown_by_archive(archive: &CatalogArchive) -> PointSize {
    let entry = &archive.entry;
    let tenants = &archive.tenants;
    if let Some(summary) = &archive.summary {
        return PointSize::of_summary(entry, summary);
    }
    let read = match &tenants.held {
        Some(held) => TenantHash::checksum(held.keys().copied()),
        // Two archives that hide their tenants count as having read the same ones if they have left the same ones out.
        None => TenantHash::from_name(entry.selection_and_left_out()),
    };
    let mut size = PointSize {
        tenants: tenants
            .held
            .as_ref()
            .map(|_| tenants.listed().count() as u64),
        counted: Some((read, entry.object_count)),
        ..PointSize::exactly(entry.object_count)
    };
    if entry.has_left_out_tenants() {
        size.at_most = u64::MAX;
    }
    size
}

/// Tracks how many objects each tenant had in the last archive that has read it. The archives of one history are fed to
/// the counter oldest first.
#[derive(Default)]
struct TenantObjectCounter {
    /// For each tenant, its number of objects in the last archive that has read it, or `None` if that archive hides its
    /// counts.
    last: BTreeMap<TenantHash, Option<u64>>,
    /// True once the counter was given an archive that hides which tenants it has read.
    has_hidden_holder: bool,
}

impl TenantObjectCounter {
    /// Takes the counts of the tenants that the next archive of the history has read, and forgets the tenants that were
    /// deleted before it. An archive that cannot be a holder, or is not in good condition, changes nothing.
    fn take_tenant_counts_from_archive(&mut self, archive: &CatalogArchive) {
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
    fn counts_of_left_out_tenants(&self, archive: &CatalogArchive) -> Option<TenantCounts> {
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
