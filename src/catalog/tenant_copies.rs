//! The archives that hold the last copy of a tenant, which retention must keep.

use std::collections::{BTreeMap, BTreeSet};

use super::holdings::{Condition, Holdings};
use super::losses::is_loss;
use super::sources::Sources;
use super::tenants::TenantSearch;

impl Holdings {
    /// The archives that no prune deletes, because later ones have left out some of their tenants.
    pub fn last_copies_of_tenants(&self) -> BTreeSet<usize> {
        let before_losses = BTreeSet::from_iter(self.losses.all().iter().map(|it| it.before));
        let is_verified = |at: &usize| self.archives[*at].is_verified;
        let mut kept = BTreeSet::new();
        for history in self.histories_with_gaps() {
            let verified = history.iter().position(is_verified);
            for (nth, place) in history.iter().enumerate() {
                if nth == 0 || Some(nth) == verified || before_losses.contains(place) {
                    let older = history[nth + 1..].iter().copied();
                    kept.extend(self.holders(*place, older.clone()));
                    kept.extend(self.holders(*place, older.filter(is_verified)));
                }
            }
            kept.extend(self.before_unexplained_drops(&history));
        }
        kept
    }

    /// The first of the `older` archives to hold each tenant that this archive has left out.
    pub(super) fn holders(&self, place: usize, older: impl Iterator<Item = usize>) -> Vec<usize> {
        let mut search = TenantSearch::after(&self.archives[place].tenants);
        let holds_any = |at: &usize| !search.visit(&self.archives[*at].tenants).is_empty();
        older.filter(holds_any).collect()
    }

    /// The archives after which half of the objects are gone, if nobody can tell how many were only left out.
    fn before_unexplained_drops(&self, history: &[usize]) -> Vec<usize> {
        let (mut kept, mut all) = (
            Vec::new(),
            history.iter().map(|at| (*at, &self.archives[*at])),
        );
        let Some((_, mut later)) = all.next() else {
            return kept;
        };
        for (place, it) in all {
            if is_loss(it.entry.object_count, later.entry.object_count) {
                let is_unknown = it.tenants.objects_left_out_by(&later.tenants).is_none();
                kept.extend((is_unknown && !it.is_accepted).then_some(place));
                later = it;
            }
        }
        kept
    }

    /// The good archives of each collection and selection of which some have left tenants out, newest first. If two
    /// clusters seem to share a name, the archives of each are a further list.
    fn histories_with_gaps(&self) -> Vec<Vec<usize>> {
        let mut groups: BTreeMap<[&str; 3], Vec<usize>> = BTreeMap::new();
        for (place, it) in self.archives.iter().enumerate() {
            let entry = &it.entry;
            if it.condition == Condition::Good && entry.contents == "full" && entry.has_given_name()
            {
                let group = [&entry.collection, &entry.cluster, entry.chosen_part()];
                groups.entry(group).or_default().push(place);
            }
        }
        groups.retain(|_, all| all.iter().any(|at| self.entry(*at).lacks_tenants()));
        let mut histories = BTreeSet::new();
        for mut all in groups.into_values() {
            all.sort_by_key(|at| self.timeline.order(*at));
            let traits = all.iter().map(|at| self.archives[*at].traits.as_slice());
            for own in Sources::of(traits.enumerate()).histories(|_| None) {
                histories.insert(Vec::from_iter(own.iter().rev().map(|nth| all[*nth])));
            }
            all.reverse();
            histories.insert(all);
        }
        Vec::from_iter(histories)
    }
}
