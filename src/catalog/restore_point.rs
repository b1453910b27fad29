//! Finds the older archives that restore points need, so that retention keeps them.
//!
//! An archive with a summary names its holders. They are searched for only if the archive has no summary, or if a named
//! holder may have to be replaced. The search takes the newest earlier good archive of the same collection, cluster and
//! selection that has read the tenant. It ends at an archive that does not list the tenant, because older archives can
//! only have a deleted tenant of that name.

use std::collections::{BTreeMap, BTreeSet};

use super::entry::Entry;
use super::history_key::HistoryKey;
use super::holdings::histories::{
    History, histories_with_left_out_tenants, is_candidate_for_tenant_holder,
};
use super::holdings::{CatalogArchive, Condition, Holdings};
use super::point::is_half_or_more_lost;
use super::point::{ArchiveRef, LastCopy};
use super::sources::ArchivesBySource;
use super::tenant_hash::TenantHash;
use super::tenants::{TenantLists, TenantSearch};
use crate::error::Result;

/// Says whether an archive counts as a holder in one of the searches of retention.
type HolderRule = fn(&CatalogArchive) -> bool;

/// A renamed holder may be deleted as a mere copy, and an unverified one may be damaged. So retention also keeps the
/// holder that would take the place of each.
const HOLDER_RULES: [HolderRule; 3] = [
    |_| true,
    |it| it.entry.has_given_name(),
    |it| it.entry.has_given_name() && it.is_verified,
];

/// Tenants whose search begins below the holder that a record names for them.
type DeferredSearch = (ArchiveRef, Vec<TenantHash>);

/// The reason why the restore point of a kept archive needs an older archive, which retention must therefore keep too.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum RestorePointRole {
    /// The archive does not list a left-out tenant, and so shows that the tenant of that name in a still older archive
    /// was deleted.
    EndsSearch,
    /// The archive has read a tenant that the kept archive has left out. Even a damaged holder is needed, because it
    /// shows that older copies of the tenant are outdated.
    Holder,
    /// The archive has the last copy of a tenant that seemed deleted, and the server has an unread tenant of that name.
    /// That may be the same tenant, as after a volume was attached again. No restore takes this copy unasked.
    EndedHolder,
}

impl Holdings {
    /// The indexes of the earlier archives in which the holders of the archive `place` are searched, newest first.
    pub fn holder_candidates(&self, place: usize) -> Vec<usize> {
        let order = |at: usize| self.timeline.chronological_sort_key_of_archive(at);
        let mut all = self.history_of_archive(place);
        all.retain(|at| {
            is_candidate_for_tenant_holder(&self.archives[*at]) && order(*at) < order(place)
        });
        all
    }

    /// The indexes of the archives with objects that may hold tenants for the history `key`, newest first.
    pub fn archives_of_history(&self, key: HistoryKey<'_>) -> Vec<usize> {
        let mut all = Vec::from_iter(0..self.archives.len());
        all.retain(|at| {
            let archive = &self.archives[*at];
            archive.could_be_opened()
                && key.may_take_tenants_from(&archive.entry)
                && archive.entry.has_objects()
        });
        self.timeline.sort_newest_first(&mut all);
        all
    }

    /// Like [`Holdings::archives_of_history`], for the history of the archive `place`. Later archives are included.
    pub fn history_of_archive(&self, place: usize) -> Vec<usize> {
        self.archives_of_history(HistoryKey::of(self.entry_of_archive(place)))
    }

    /// The history of the archive `place` from that archive back, newest first.
    pub fn history_until(&self, place: usize) -> Vec<usize> {
        let all = self.history_of_archive(place);
        all.into_iter().skip_while(|at| *at != place).collect()
    }

    /// The older archives that the restore points of the `kept` archives need, each with the reason. Tenants that a
    /// holder has left out itself are not followed up. `lists` is asked only where a search is necessary.
    pub fn archives_needed_by_restore_points(
        &self,
        kept: &BTreeSet<usize>,
        lists: TenantLists<'_>,
    ) -> Result<BTreeMap<usize, RestorePointRole>> {
        let summaries = kept.iter().flat_map(|at| &self.archives[*at].summary);
        let named = BTreeSet::from_iter(summaries.flat_map(|it| it.named_archives()));
        let named = named.into_iter().filter_map(|it| self.find_named(it));
        let mut parts = BTreeMap::from_iter(named.map(|at| (at, RestorePointRole::Holder)));
        for (history, is_one_source) in self.per_source_histories_lacking_tenants() {
            let mut unnamed = BTreeMap::new();
            // The record of such an archive may follow one of the other cluster, and so name the wrong holders.
            for &place in history
                .iter()
                .filter(|at| is_one_source && kept.contains(at))
            {
                unnamed.insert(place, lists(place)?.left_out.clone().unwrap_or_default());
            }
            for counts in HOLDER_RULES {
                for (place, role) in self.search_history(&history, kept, &unnamed, counts, lists)? {
                    let known = parts.entry(place).or_insert(role);
                    *known = role.max(*known);
                }
            }
        }
        for newest in self.newest_of_histories() {
            let summary = self.archives[newest].summary.as_ref();
            if kept.contains(&newest) && summary.is_some_and(|it| it.has_tenants_without_holder()) {
                let stays = |at: &usize| kept.contains(at) || parts.contains_key(at);
                for place in self.ended_holders(newest, stays, lists)? {
                    parts.entry(place).or_insert(RestorePointRole::EndedHolder);
                }
            }
        }
        Ok(parts)
    }

    /// The last archives that have read a tenant for which the archive `newest` knows no copy. A tenant is followed only
    /// if it is in an archive for which `stays` is false, so that most prunes read few records.
    fn ended_holders(
        &self,
        newest: usize,
        stays: impl Fn(&usize) -> bool,
        lists: TenantLists<'_>,
    ) -> Result<Vec<usize>> {
        let unread = match &lists(newest)?.record {
            Some(record) => Vec::from_iter(record.tenants_where(|it| it.copy == LastCopy::None)),
            None => Vec::new(),
        };
        let earlier = self.holder_candidates(newest);
        let mut endangered = BTreeSet::new();
        for &place in earlier.iter().filter(|at| !stays(at)) {
            let shown = lists(place)?;
            endangered.extend(
                unread
                    .iter()
                    .copied()
                    .filter(|it| shown.may_hold_tenant(it)),
            );
        }
        let mut searches = HOLDER_RULES.map(|counts| (counts, endangered.clone()));
        let mut found = Vec::new();
        for place in earlier {
            if searches.iter().all(|(_, wanted)| wanted.is_empty()) {
                break;
            }
            let archive = &self.archives[place];
            let shown = lists(place)?;
            // An archive that hides its tenants does not count for those that a later one lacks: they are probably new.
            let holds = |it: &TenantHash| {
                shown.may_hold_tenant(it) && (shown.held.is_some() || endangered.contains(it))
            };
            for (_, wanted) in searches.iter_mut().filter(|(counts, _)| counts(archive)) {
                found.extend(wanted.iter().any(holds).then_some(place));
                if archive.condition == Condition::Good && shown.left_out.is_some() {
                    wanted.retain(|it| !holds(it));
                }
            }
            endangered.retain(|it| shown.may_hold_tenant(it) || shown.has_left_out_tenant(it));
        }
        Ok(found)
    }

    /// Searches one history for the holders that its `kept` archives do not name, and for those that would replace
    /// named ones. All tenants are searched in one walk from newest to oldest. Only archives that `counts` accepts can
    /// be returned. `unnamed` has further tenants to search for some of the kept archives.
    fn search_history(
        &self,
        history: &[usize],
        kept: &BTreeSet<usize>,
        unnamed: &BTreeMap<usize, BTreeSet<TenantHash>>,
        counts: HolderRule,
        lists: TenantLists<'_>,
    ) -> Result<Vec<(usize, RestorePointRole)>> {
        let mut parts = Vec::new();
        let mut search = TenantSearch::default();
        let mut deferred: BTreeMap<ArchiveRef, BTreeSet<TenantHash>> = BTreeMap::new();
        let mut ended_by: BTreeMap<TenantHash, Vec<usize>> = BTreeMap::new();

        let may_hold = |at: &usize| {
            is_candidate_for_tenant_holder(&self.archives[*at]) && counts(&self.archives[*at])
        };
        let possible = Vec::from_iter(history.iter().copied().filter(may_hold));
        let possible = Vec::from_iter(possible.iter().map(|at| self.entry_of_archive(*at)));

        for &place in history {
            let archive = &self.archives[place];
            for (_, tenants) in deferred.extract_if(.., |it, _| it.is_newer_than(&archive.entry)) {
                search.add_wanted_tenants(tenants);
            }

            if may_hold(&place) && !(search.is_over() && ended_by.is_empty()) {
                let shown = lists(place)?;
                let shadowed = ended_by.extract_if(.., |it, _| shown.may_hold_tenant(it));
                let ends = shadowed.flat_map(|(_, ends)| ends);
                parts.extend(ends.map(|end| (end, RestorePointRole::EndsSearch)));
                let met = search.search_next_archive(&shown, &archive.restored);
                for tenant in met.unlisted {
                    ended_by.entry(tenant).or_default().push(place);
                }
                parts.extend((!met.held.is_empty()).then_some((place, RestorePointRole::Holder)));
                if archive.condition == Condition::Good && shown.left_out.is_some() {
                    search.stop_searching_for(&met.held);
                }
            }

            if !kept.contains(&place) {
                continue;
            }
            let left_out = archive.tenants.left_out.as_ref().or(unnamed.get(&place));
            search.add_wanted_tenants(left_out.into_iter().flatten().copied());
            match self.searches_behind_holders(place, &possible, counts, lists)? {
                Some(searches) => {
                    for (holder, tenants) in searches {
                        deferred.entry(holder).or_default().extend(tenants);
                    }
                }
                // A record that cannot be read never means that there are no holders.
                None => {
                    let older = history.iter().skip_while(|at| **at != place).skip(1);
                    parts.extend(older.map(|at| (*at, RestorePointRole::Holder)));
                }
            }
        }

        Ok(parts)
    }

    /// The tenants of the archive `place` whose named holders are missing, are not good, or fail the rule `counts`,
    /// if one of the `possible` archives could replace them. Returns `None` if the tenants cannot be read.
    fn searches_behind_holders(
        &self,
        place: usize,
        possible: &[&Entry],
        counts: HolderRule,
        lists: TenantLists<'_>,
    ) -> Result<Option<Vec<DeferredSearch>>> {
        let is_sure = |named: &ArchiveRef| {
            let found = self.find_named(named).map(|at| &self.archives[at]);
            found.is_some_and(|it| it.condition == Condition::Good && counts(it))
        };
        let named = self.archives[place]
            .summary
            .iter()
            .flat_map(|it| it.named_archives());
        let mut doubtful = Vec::from_iter(named.filter(|it| !is_sure(it)));
        doubtful.retain(|named| possible.iter().any(|it| named.is_newer_than(it)));
        if doubtful.is_empty() {
            return Ok(Some(Vec::new()));
        }
        let shown = lists(place)?;
        let search_below = |named: &ArchiveRef| {
            let tenants = match &shown.record {
                Some(record) => Vec::from_iter(record.tenants_where(|line| match &line.copy {
                    LastCopy::In(holder) => **holder == *named,
                    LastCopy::Unknown => record.candidates.contains(named),
                    LastCopy::Own | LastCopy::None => false,
                })),
                None => shown.left_out.as_ref()?.iter().copied().collect(),
            };
            Some((named.clone(), tenants))
        };
        Ok(doubtful.into_iter().map(search_below).collect())
    }

    /// The archives after which half of the objects that they have read, or of their restore points, are gone or may be.
    /// Either the restore point as a whole shows no loss, or nobody can tell without the counts of the tenants.
    /// The archives of the onset of an open loss count, too. Retention keeps all these, but they cause no alarm.
    pub fn archives_before_possible_losses(&self) -> BTreeSet<usize> {
        let possible = self.possible_losses.iter();
        let possible = possible.flat_map(|it| it.losses_protected_from_prune());
        let mut kept = BTreeSet::from_iter(possible.map(|it| it.before));
        let open = self.losses.losses_protected_from_prune().into_iter();
        let onsets = open.filter_map(|it| self.onset_of_loss_after(it.before));
        kept.extend(onsets.flat_map(|it| [it.archives, it.before_halving].concat()));
        for history in self.per_source_histories_lacking_tenants().into_keys() {
            let archives = history.iter().map(|at| (*at, &self.archives[*at]));
            let mut archives = archives.filter(|(_, archive)| is_good_and_not_renamed(archive));
            let Some((_, mut later)) = archives.next() else {
                continue;
            };
            for (place, it) in archives {
                if is_half_or_more_lost(it.entry.object_count, later.entry.object_count) {
                    let is_unknown = later.left_out_objects_of(it).is_none();
                    kept.extend((is_unknown && !it.is_accepted).then_some(place));
                    later = it;
                }
            }
        }
        kept
    }

    /// The histories in which some archive has left tenants out. If two clusters seem to share a name, the archives of
    /// each cluster form a further history, which comes with true.
    fn per_source_histories_lacking_tenants(&self) -> BTreeMap<History, bool> {
        let mut histories = BTreeMap::new();
        for whole in histories_with_left_out_tenants(&self.archives, &self.timeline) {
            let mut regular = Vec::from_iter(whole.iter().rev().copied());
            regular.retain(|at| is_good_and_not_renamed(&self.archives[*at]));
            let traits = regular.iter().map(|at| &self.archives[*at].traits[..]);
            let sources = ArchivesBySource::group_by_shared_shard_names(traits.enumerate())
                .lists_of_interchangeable_archives(|_| None);
            if sources.len() > 1 {
                for own in &sources {
                    histories.insert(
                        Vec::from_iter(own.iter().rev().map(|nth| regular[*nth])),
                        true,
                    );
                }
            }
            histories.insert(whole, false);
        }
        histories
    }
}

/// True if the archive is in good condition and still has the name that its backup gave it.
fn is_good_and_not_renamed(archive: &CatalogArchive) -> bool {
    archive.condition == Condition::Good && archive.entry.has_given_name()
}
