//! Puts the archives of one collection, cluster and selection in a row, and counts the objects of their restore points.

use std::collections::{BTreeMap, BTreeSet};

use super::{Condition, Holding};
use crate::catalog::tenants::TenantHash;
use crate::catalog::timeline::Timeline;

/// The number of objects in each of some tenants.
pub type TenantCounts = BTreeMap<TenantHash, u64>;

/// The archives of one collection, cluster and selection, newest first.
pub type History = Vec<usize>;

/// False for an archive that says nothing about the tenants of its time. A restore that was still filling the collection had
/// neither created all of them nor completed any.
pub fn is_searched(archive: &Holding) -> bool {
    let entry = &archive.entry;
    archive.is_opened() && entry.contents == "full" && entry.half_filled_by().is_none()
}

/// The histories in which some archive has left tenants out. Archives of early versions name no cluster, and count for each.
pub fn histories_with_gaps(archives: &[Holding], timeline: &Timeline) -> Vec<History> {
    let mut groups: BTreeMap<[&str; 2], History> = BTreeMap::new();
    for (place, it) in archives.iter().enumerate() {
        if it.is_opened() && it.entry.contents == "full" {
            let key = [&it.entry.collection, it.entry.chosen_part()];
            groups.entry(key).or_default().push(place);
        }
    }
    let mut histories = Vec::new();
    for mut group in groups.into_values() {
        group.sort_by_key(|at| std::cmp::Reverse(timeline.order(*at)));
        let entries = group.iter().map(|at| &archives[*at].entry);
        let with_gaps = entries.filter(|it| it.lacks_tenants());
        for cluster in BTreeSet::from_iter(with_gaps.map(|it| it.cluster.as_str())) {
            let is_own = |at: &usize| ["", cluster].contains(&&*archives[*at].entry.cluster);
            histories.push(Vec::from_iter(group.iter().copied().filter(is_own)));
        }
    }
    histories
}

/// The number of objects in the restore point of each archive; `None` where a holder hides its counts.
pub fn objects_in_points(archives: &[Holding], timeline: &Timeline) -> Vec<Option<u64>> {
    let own = |it: &Holding| (!it.entry.lacks_tenants()).then_some(it.entry.object_count);
    let mut objects = Vec::from_iter(archives.iter().map(own));
    for history in histories_with_gaps(archives, timeline) {
        let mut counter = HolderCounter::default();
        for place in history.into_iter().rev() {
            let archive = &archives[place];
            let older = counter.left_out_by(archive).map(BTreeMap::into_values);
            objects[place] =
                older.map(|it| it.fold(archive.entry.object_count, u64::saturating_add));
            counter.pass(archive);
        }
    }
    objects
}

/// Follows a history from its oldest archive on, and remembers what the holder of each tenant has counted.
#[derive(Default)]
pub struct HolderCounter {
    /// `None` for a tenant whose holder hides its counts.
    last: BTreeMap<TenantHash, Option<u64>>,
    /// True once an archive has hidden which tenants it holds.
    has_hidden_holder: bool,
}

impl HolderCounter {
    pub fn pass(&mut self, archive: &Holding) {
        if !is_searched(archive) || archive.condition != Condition::Good {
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

    /// The counts of the tenants that the next archive has left out. A tenant without a holder has none.
    pub fn left_out_by(&self, archive: &Holding) -> Option<TenantCounts> {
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
