//! Finds the archives that together hold the state of one backup, so that retention keeps them and a restore reads
//! them.
//!
//! A backup leaves out offloaded tenants, and with `--skip-inactive` all inactive ones. The *holder* of such a tenant
//! is the newest earlier good archive of the same collection, cluster and selection that has read it. An archive and
//! its holders are a *restore point*.
//!
//! The search for a holder ends at an archive that does not list the tenant, because older archives can only have a
//! deleted tenant of that name. It continues if a restore has brought that tenant back.

use std::collections::{BTreeMap, BTreeSet};

use super::holdings::histories::{
    History, TenantCounts, TenantObjectCounter, histories_with_left_out_tenants,
    is_candidate_for_tenant_holder,
};
use super::holdings::{CatalogArchive, Condition, Holdings};
use super::losses::is_half_or_more_lost;
use super::sources::ArchivesBySource;
use super::tenants::{TenantHash, TenantSearch};

/// The reason why the restore point of a kept archive needs an older archive, which retention must therefore keep too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RestorePointRole {
    /// The archive does not list a left-out tenant, and so shows that the tenant of that name in a still older archive
    /// was deleted.
    EndsSearch,
    /// The archive has read a tenant that the kept archive has left out. Even a damaged holder is needed, because it
    /// shows that older copies of the tenant are outdated.
    Holder,
}

impl Holdings {
    /// The indexes of the earlier archives in which the holders of the archive `place` are searched, newest first.
    pub fn earlier_archives_that_may_hold_tenants(&self, place: usize) -> Vec<usize> {
        let mut all = Vec::from_iter(0..self.archives.len());
        all.retain(|at| {
            is_candidate_for_tenant_holder(&self.archives[*at])
                && self.is_older_archive_of_same_collection(*at, place)
        });
        all.sort_by_key(|at| {
            std::cmp::Reverse(self.timeline.chronological_sort_key_of_archive(*at))
        });
        all
    }

    /// The indexes of the later archives that a search for a holder may visit before it reaches the archive `place`,
    /// oldest first.
    pub fn later_archives_that_may_hold_tenants(&self, place: usize) -> Vec<usize> {
        let mut all = Vec::from_iter(0..self.archives.len());
        all.retain(|at| {
            is_candidate_for_tenant_holder(&self.archives[*at])
                && self.is_older_archive_of_same_collection(place, *at)
        });
        all.sort_by_key(|at| self.timeline.chronological_sort_key_of_archive(*at));
        all
    }

    /// True if the archive `earlier` is older than the archive `later`, and has the same collection, cluster and
    /// selection.
    fn is_older_archive_of_same_collection(&self, earlier: usize, later: usize) -> bool {
        let (one, two) = (self.entry_of_archive(earlier), self.entry_of_archive(later));
        one.collection == two.collection
            && one.selection_by_user() == two.selection_by_user()
            && ["", &two.cluster].contains(&one.cluster.as_str())
            && self.timeline.chronological_sort_key_of_archive(earlier)
                < self.timeline.chronological_sort_key_of_archive(later)
    }

    /// The older archives that the restore points of the `kept` archives need, each with the reason. Tenants that a
    /// holder has left out itself are not followed up.
    ///
    /// A renamed holder may be deleted as a mere copy, and an unverified one may be damaged. So the holder that would
    /// take the place of each is needed, too.
    pub fn archives_needed_by_restore_points(
        &self,
        kept: &BTreeSet<usize>,
    ) -> BTreeMap<usize, RestorePointRole> {
        let filters: [fn(&CatalogArchive) -> bool; 3] = [
            |_| true,
            |it| it.entry.has_given_name(),
            |it| it.entry.has_given_name() && it.is_verified,
        ];
        let mut parts = BTreeMap::new();
        for history in self.per_source_histories_lacking_tenants() {
            for counts in filters {
                for (place, role) in
                    self.archives_needed_for_left_out_tenants(&history, kept, counts)
                {
                    let known = parts.entry(place).or_insert(role);
                    *known = role.max(*known);
                }
            }
        }
        parts
    }

    /// The archives of one history that the restore points of its `kept` archives need. The left-out tenants of all
    /// kept archives are searched in one walk from newest to oldest. Only archives that `counts` accepts can be
    /// returned.
    fn archives_needed_for_left_out_tenants(
        &self,
        history: &[usize],
        kept: &BTreeSet<usize>,
        counts: fn(&CatalogArchive) -> bool,
    ) -> Vec<(usize, RestorePointRole)> {
        let mut parts = Vec::new();
        let mut search = TenantSearch::default();
        let mut ended_by: BTreeMap<TenantHash, Vec<usize>> = BTreeMap::new();
        for &place in history {
            let archive = &self.archives[place];
            if is_candidate_for_tenant_holder(archive) && counts(archive) {
                let shadowed = ended_by.extract_if(.., |it, _| archive.tenants.may_hold_tenant(it));
                let ends = shadowed.flat_map(|it| it.1);
                parts.extend(ends.map(|end| (end, RestorePointRole::EndsSearch)));
                let met =
                    search.look_for_wanted_tenants_in_archive(&archive.tenants, &archive.restored);
                for tenant in met.unlisted {
                    ended_by.entry(tenant).or_default().push(place);
                }
                parts.extend((!met.held.is_empty()).then_some((place, RestorePointRole::Holder)));
                if archive.condition == Condition::Good && archive.tenants.left_out.is_some() {
                    search.stop_searching_for(&met.held);
                }
            }
            if kept.contains(&place) {
                search.add_wanted_tenants(archive.tenants.left_out.iter().flatten().copied());
            }
        }
        parts
    }

    /// For each tenant that the archive `place` has left out, the number of objects in its holder. A tenant without a
    /// holder is omitted. Returns `None` if the archive hides these tenants, or a holder may hide one of the counts.
    pub fn object_counts_of_left_out_tenants(&self, place: usize) -> Option<TenantCounts> {
        let mut counter = TenantObjectCounter::default();
        for earlier in self
            .earlier_archives_that_may_hold_tenants(place)
            .into_iter()
            .rev()
        {
            counter.take_tenant_counts_from_archive(&self.archives[earlier]);
        }
        counter.counts_of_left_out_tenants(&self.archives[place])
    }

    /// The archives after which half of the objects that they have read themselves are gone, or may be. Either the
    /// restore point as a whole shows no loss, or nobody can tell without the counts of the tenants. Retention keeps
    /// these archives, but they cause no alarm.
    pub fn archives_before_possible_losses(&self) -> BTreeSet<usize> {
        let of_read_tenants = self
            .losses_in_read_tenants
            .losses_whose_archives_prune_must_keep()
            .into_iter();
        let mut kept = BTreeSet::from_iter(of_read_tenants.map(|it| it.before));
        for history in self.per_source_histories_lacking_tenants() {
            let archives = history.iter().map(|at| (*at, &self.archives[*at]));
            let mut archives = archives.filter(|it| is_good_and_not_renamed(it.1));
            let Some((_, mut later)) = archives.next() else {
                continue;
            };
            for (place, it) in archives {
                if is_half_or_more_lost(it.entry.object_count, later.entry.object_count) {
                    let is_unknown = it
                        .tenants
                        .objects_in_tenants_left_out_later(&later.tenants)
                        .is_none();
                    kept.extend((is_unknown && !it.is_accepted).then_some(place));
                    later = it;
                }
            }
        }
        kept
    }

    /// The histories in which some archive has left tenants out. If two clusters seem to share a name, the archives of
    /// each cluster form a further history.
    fn per_source_histories_lacking_tenants(&self) -> BTreeSet<History> {
        let mut histories = BTreeSet::new();
        for whole in histories_with_left_out_tenants(&self.archives, &self.timeline) {
            let mut regular = Vec::from_iter(whole.iter().rev().copied());
            regular.retain(|at| is_good_and_not_renamed(&self.archives[*at]));
            let traits = regular.iter().map(|at| &self.archives[*at].traits[..]);
            let sources = ArchivesBySource::group_by_shared_shard_names(traits.enumerate())
                .lists_of_interchangeable_archives(|_| None);
            for own in sources.iter().filter(|_| sources.len() > 1) {
                histories.insert(Vec::from_iter(own.iter().rev().map(|nth| regular[*nth])));
            }
            histories.insert(whole);
        }
        histories
    }
}

/// True if the archive is in good condition and still has the name that its backup gave it.
fn is_good_and_not_renamed(archive: &CatalogArchive) -> bool {
    archive.condition == Condition::Good && archive.entry.has_given_name()
}
