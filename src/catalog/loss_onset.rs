//! Finds the tenants that have shrunk around a loss, and whose objects the last restore point before it lacks.
//!
//! That point is the last one with twice the objects. It may be too new, because it has read the first damaged tenants
//! already. It may also be too old, if the collection had become smaller before the accident.
//!
//! An accepted loss covers only what backups had found when it showed. An accepted archive still has the last good copy
//! of each tenant that rested on it then.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::holdings::histories::is_candidate_for_tenant_holder;
use super::holdings::{Condition, Holdings};
use super::point::LONGEST_LOSS_ONSET;
use super::tenant_hash::TenantHash;
use super::tenants::TenantLists;
use crate::error::Result;

/// Tenants by the index of the archive from which they can be restored.
pub(crate) type TenantsByArchive = BTreeMap<usize, BTreeSet<TenantHash>>;

/// The time before a loss in which backups with `--activate-every` may have read the first tenants that the same
/// accident has damaged.
pub(crate) struct LossOnset {
    /// How long before the last archive before the loss this time begins.
    pub length: Duration,
    /// The archives that may show these tenants before and after their damage, newest first.
    pub archives: Vec<usize>,
    /// The archives that follow the last one before the loss, newest first.
    later: Vec<usize>,
    /// Those of the `later` archives that precede the first one which shows the loss.
    pub before_halving: Vec<usize>,
}

impl Holdings {
    /// The onset of a loss that follows the archive `place`. There is none unless that archive or a later one was made
    /// with `--activate-every`. It has no earlier archives if that loss is accepted.
    pub fn onset_of_loss_after(&self, place: usize) -> Option<LossOnset> {
        let history = self.history_of_archive(place);
        let nth = history.iter().position(|at| *at == place)?;
        let mut since = history[..=nth].iter().rev();
        let every =
            since.find_map(|at| self.archives[*at].summary.as_ref()?.backup.activate_every)?;
        let length = Duration::from_secs(every).min(LONGEST_LOSS_ONSET);
        let is_sound = |at: &usize| {
            let archive = &self.archives[*at];
            archive.condition == Condition::Good && is_candidate_for_tenant_holder(archive)
        };
        let mut archives = Vec::new();
        let mut named = BTreeSet::new();
        let is_open = !self.archives[place].is_accepted;
        let earlier = if is_open { &history[nth..] } else { &[] };
        for &at in earlier {
            let archive = &self.archives[at];
            let age = self.time_between(at, place);
            // The copy that a backup replaces is older by the interval, and by the wait for the next backup.
            let is_near = age <= 3 * length || named.contains(archive.entry.id.as_str());
            if age <= length {
                let holders = archive.summary.iter().flat_map(|it| it.named_archives());
                named.extend(holders.map(|it| it.id.as_str()));
            }
            archives.extend((is_near && is_sound(&at)).then_some(at));
        }
        let later = Vec::from_iter(history[..nth].iter().copied().filter(is_sound));
        let is_large = |at: &usize| {
            self.point_size(place)
                .halving(&self.point_size(*at))
                .is_none()
        };
        let before_halving = later.iter().rev().copied().take_while(is_large).collect();
        Some(LossOnset {
            length,
            archives,
            later,
            before_halving,
        })
    }

    /// Finds the tenants that have shrunk during an `onset`, by the archive that has each of them before it shrank. Only
    /// the `wanted` tenants are followed. Returns `None` if the archives hide their counts.
    pub fn tenants_shrunk_during(
        &self,
        onset: &LossOnset,
        wanted: impl Iterator<Item = TenantHash> + Clone,
        lists: TenantLists<'_>,
    ) -> Result<Option<TenantsByArchive>> {
        let mut later = Some(TenantsByArchive::new());
        if !onset.before_halving.is_empty() {
            later = self.tenants_shrunk_in(&onset.later, Duration::MAX, wanted.clone(), lists)?;
        }
        let earlier = self.tenants_shrunk_in(&onset.archives, onset.length, wanted, lists)?;
        Ok(earlier.zip(later).map(|(mut all, later)| {
            all.extend(
                later
                    .into_iter()
                    .filter(|(at, _)| onset.before_halving.contains(at)),
            );
            all
        }))
    }

    /// Finds the `wanted` tenants that have grown after the last point before the loss, and that no backup has read since
    /// the loss showed, by the archive with their last copy. The loss may include them, and its merge lacks their growth.
    pub fn unread_tenants_grown_during(
        onset: &LossOnset,
        wanted: impl Iterator<Item = TenantHash>,
        lists: TenantLists<'_>,
    ) -> Result<TenantsByArchive> {
        let mut last = newest_copies(&onset.later, wanted.collect(), lists)?;
        last.retain(|_, (at, _)| onset.before_halving.contains(at) && !onset.archives.is_empty());
        let merged = newest_copies(&onset.archives, last.keys().copied().collect(), lists)?;
        let mut grown = TenantsByArchive::new();
        for (tenant, (at, count)) in last {
            if count > merged.get(&tenant).map_or(0, |(_, objects)| *objects) {
                grown.entry(at).or_default().insert(tenant);
            }
        }
        Ok(grown)
    }

    /// Like [`Holdings::tenants_shrunk_during`], for these `archives`, newest first. A tenant counts if its smaller copy is
    /// at most `length` older than the first archive.
    fn tenants_shrunk_in(
        &self,
        archives: &[usize],
        length: Duration,
        wanted: impl Iterator<Item = TenantHash>,
        lists: TenantLists<'_>,
    ) -> Result<Option<TenantsByArchive>> {
        // Each tenant has the number of objects in its next later copy, once the walk has met one.
        let mut later = BTreeMap::from_iter(wanted.map(|it| (it, None::<u64>)));
        let mut shrunk = TenantsByArchive::new();
        for (nth, &at) in archives.iter().enumerate() {
            let is_within = self.time_between(at, archives[0]) <= length;
            later.retain(|_, count| is_within || count.is_some());
            if later.is_empty() {
                break;
            }
            let is_accepted = self.is_shrinkage_accepted(&archives[nth + 1..]);
            let shown = lists(at)?;
            let is_counted = |it: &&BTreeMap<_, Option<u64>>| it.values().all(Option::is_some);
            let Some(held) = shown.held.as_ref().filter(is_counted) else {
                return Ok(None);
            };
            later.retain(|tenant, count| {
                let Some(own) = held.get(tenant) else {
                    return shown.has_left_out_tenant(tenant);
                };
                if count.is_some() && *own > *count {
                    shrunk.entry(at).or_default().insert(*tenant);
                }
                *count = *own;
                is_within && !is_accepted
            });
        }
        Ok(Some(shrunk))
    }

    /// True if the user has accepted the shrinkage that a backup has found, which holds if the last good archive before
    /// that backup is accepted. `earlier` has the archives before it, newest first.
    pub(super) fn is_shrinkage_accepted(&self, earlier: &[usize]) -> bool {
        let mut archives = earlier.iter().map(|at| &self.archives[*at]);
        let last = archives.find(|it| it.condition == Condition::Good);
        last.is_some_and(|it| it.is_accepted)
    }

    /// The time from the start of the archive `earlier` to that of the archive `later`.
    fn time_between(&self, earlier: usize, later: usize) -> Duration {
        let seconds = self.timeline.seconds_between_archive_starts(earlier, later);
        Duration::from_secs(u64::try_from(seconds).unwrap_or(0))
    }
}

/// For each `wanted` tenant, the first of these `archives` that holds it, and its number of objects there, if that is shown.
fn newest_copies(
    archives: &[usize],
    mut wanted: BTreeSet<TenantHash>,
    lists: TenantLists<'_>,
) -> Result<BTreeMap<TenantHash, (usize, u64)>> {
    let mut found = BTreeMap::new();
    for &at in archives {
        if wanted.is_empty() {
            break;
        }
        let shown = lists(at)?;
        for (tenant, count) in shown.held.iter().flatten() {
            if wanted.remove(tenant) {
                found.extend(count.map(|count| (*tenant, (at, count))));
            }
        }
        wanted.retain(|it| shown.has_left_out_tenant(it));
    }
    Ok(found)
}
