//! Finds the archives that together hold the state of one backup.
//!
//! A backup leaves out offloaded tenants, and with `--skip-inactive` all inactive ones. The *holder* of such a tenant is the
//! newest earlier good archive of the same collection, cluster and selection that has read it. An archive and its holders
//! are a *restore point*.
//!
//! The search for a holder ends at an archive that does not list the tenant, because older archives can only have a deleted
//! tenant of that name. It continues if a restore has brought that tenant back.

use std::collections::{BTreeMap, BTreeSet};

use super::holdings::histories::{
    History, HolderCounter, TenantCounts, histories_with_gaps, is_searched,
};
use super::holdings::{Condition, Holding, Holdings};
use super::losses::is_loss;
use super::sources::Sources;
use super::tenants::{TenantHash, TenantSearch};

/// Why the restore point of a kept archive needs an older archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum PointRole {
    /// It shows that a tenant of a still older archive was deleted.
    EndsSearch,
    /// It has read a tenant that the kept archive has left out. A damaged one shows that older copies are outdated.
    Holder,
}

impl Holdings {
    /// The archives in which the holders of this one are searched, newest first.
    pub fn searched_before(&self, place: usize) -> Vec<usize> {
        let mut all = Vec::from_iter(0..self.archives.len());
        all.retain(|at| is_searched(&self.archives[*at]) && self.precedes(*at, place));
        all.sort_by_key(|at| std::cmp::Reverse(self.timeline.order(*at)));
        all
    }

    /// The archives that a search for a holder may visit before it reaches this one, oldest first.
    pub fn searched_after(&self, place: usize) -> Vec<usize> {
        let mut all = Vec::from_iter(0..self.archives.len());
        all.retain(|at| is_searched(&self.archives[*at]) && self.precedes(place, *at));
        all.sort_by_key(|at| self.timeline.order(*at));
        all
    }

    /// True if the first archive is an earlier one of the same collection, cluster and selection.
    fn precedes(&self, earlier: usize, later: usize) -> bool {
        let (one, two) = (self.entry(earlier), self.entry(later));
        one.collection == two.collection
            && one.chosen_part() == two.chosen_part()
            && ["", &two.cluster].contains(&one.cluster.as_str())
            && self.timeline.order(earlier) < self.timeline.order(later)
    }

    /// The archives that the restore points of the `kept` ones need. What a holder has left out itself does not count.
    ///
    /// A renamed holder may be deleted as a mere copy, and an unverified one may be damaged. So the holder that would take
    /// the place of each is needed, too.
    pub fn parts_of_points(&self, kept: &BTreeSet<usize>) -> BTreeMap<usize, PointRole> {
        let filters: [fn(&Holding) -> bool; 3] = [
            |_| true,
            |it| it.entry.has_given_name(),
            |it| it.entry.has_given_name() && it.is_verified,
        ];
        let mut parts = BTreeMap::new();
        for history in self.histories_of_each_source() {
            for counts in filters {
                for (place, role) in self.parts_in(&history, kept, counts) {
                    let known = parts.entry(place).or_insert(role);
                    *known = role.max(*known);
                }
            }
        }
        parts
    }

    /// Searches for the tenants of all `kept` archives in one walk. Only the archives that `counts` accepts can be parts.
    fn parts_in(
        &self,
        history: &[usize],
        kept: &BTreeSet<usize>,
        counts: fn(&Holding) -> bool,
    ) -> Vec<(usize, PointRole)> {
        let mut parts = Vec::new();
        let mut search = TenantSearch::default();
        let mut ended_by: BTreeMap<TenantHash, Vec<usize>> = BTreeMap::new();
        for &place in history {
            let archive = &self.archives[place];
            if is_searched(archive) && counts(archive) {
                let shadowed = ended_by.extract_if(.., |it, _| archive.tenants.may_hold(it));
                let ends = shadowed.flat_map(|it| it.1);
                parts.extend(ends.map(|end| (end, PointRole::EndsSearch)));
                let met = search.visit(&archive.tenants, &archive.restored);
                for tenant in met.unlisted {
                    ended_by.entry(tenant).or_default().push(place);
                }
                parts.extend((!met.held.is_empty()).then_some((place, PointRole::Holder)));
                if archive.condition == Condition::Good && archive.tenants.left_out.is_some() {
                    search.end_for(&met.held);
                }
            }
            if kept.contains(&place) {
                search.add(archive.tenants.left_out.iter().flatten().copied());
            }
        }
        parts
    }

    /// The objects that the holders of this archive add to it; `None` if a holder hides its counts.
    pub fn counts_in_holders(&self, place: usize) -> Option<TenantCounts> {
        let mut counter = HolderCounter::default();
        for earlier in self.searched_before(place).into_iter().rev() {
            counter.pass(&self.archives[earlier]);
        }
        counter.left_out_by(&self.archives[place])
    }

    /// The archives after which half of the objects that they have read are gone, or may be. The restore point is no loss
    /// then, or nobody can tell without the counts of the tenants. These archives are kept, and cause no alarm.
    pub fn before_possible_losses(&self) -> BTreeSet<usize> {
        let of_read_tenants = self.losses_in_read_tenants.all().into_iter();
        let mut kept = BTreeSet::from_iter(of_read_tenants.map(|it| it.before));
        for history in self.histories_of_each_source() {
            let archives = history.iter().map(|at| (*at, &self.archives[*at]));
            let mut archives = archives.filter(|it| is_regular(it.1));
            let Some((_, mut later)) = archives.next() else {
                continue;
            };
            for (place, it) in archives {
                if is_loss(it.entry.object_count, later.entry.object_count) {
                    let is_unknown = it.tenants.objects_left_out_by(&later.tenants).is_none();
                    kept.extend((is_unknown && !it.is_accepted).then_some(place));
                    later = it;
                }
            }
        }
        kept
    }

    /// The histories with left-out tenants. If two clusters seem to share a name, the archives of each are a further one.
    fn histories_of_each_source(&self) -> BTreeSet<History> {
        let mut histories = BTreeSet::new();
        for whole in histories_with_gaps(&self.archives, &self.timeline) {
            let mut regular = Vec::from_iter(whole.iter().rev().copied());
            regular.retain(|at| is_regular(&self.archives[*at]));
            let traits = regular.iter().map(|at| &self.archives[*at].traits[..]);
            let sources = Sources::of(traits.enumerate()).histories(|_| None);
            for own in sources.iter().filter(|_| sources.len() > 1) {
                histories.insert(Vec::from_iter(own.iter().rev().map(|nth| regular[*nth])));
            }
            histories.insert(whole);
        }
        histories
    }
}

fn is_regular(archive: &Holding) -> bool {
    archive.condition == Condition::Good && archive.entry.has_given_name()
}
