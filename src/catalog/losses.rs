//! Finds losses in the archives of a collection: drops to half of its objects or less from one backup to a later one.
//!
//! A loss is *open* until somebody accepts it. Until then retention keeps the last archive before it, and a restore of
//! all collections asks for a decision. No file records a loss. It is found again for as long as two archives stay: the
//! one before it, and one after it.
//!
//! Losses are found within a *history*: the archives of one collection, cluster and selection, in the order of time.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::catalog_archive::{CatalogArchive, Condition};
use super::history_key::HistoryKey;
use super::point::{PointSize, is_half_or_more_lost};
use super::sources::ArchivesBySource;

/// The facts about one archive that the search for losses of objects needs.
#[derive(Clone, Copy)]
pub(super) struct ArchiveInHistory<'a> {
    /// The index of the archive in `Holdings::archives`.
    pub place: usize,
    pub archive: &'a CatalogArchive,
    /// The size by which the archive is compared with others.
    pub size: PointSize,
}

/// Says whether a loss lies between an archive and a later one.
type LossRule<'a> = fn(&ArchiveInHistory<'a>, &ArchiveInHistory<'a>) -> bool;

impl ArchiveInHistory<'_> {
    /// True if the restore point of the `later` archive has lost half of this archive's restore point, or more.
    pub fn is_point_halved(&self, later: &Self) -> bool {
        self.size.halving(&later.size).is_some()
    }

    /// True if the restore point of the `later` archive is probably half as large as this archive's, or smaller, although
    /// encryption hides the counts that would prove it.
    pub fn is_estimate_halved(&self, later: &Self) -> bool {
        [self, later].iter().all(|it| it.archive.summary.is_some())
            && is_half_or_more_lost(self.size.estimate, later.size.estimate)
            && !self.is_point_halved(later)
    }

    /// True if half of the objects that this archive has read itself are gone in the restore point of the `later` one.
    pub fn is_read_halved(&self, later: &Self) -> bool {
        let entry = &self.archive.entry;
        let later = later.archive;
        let is_gone = |left_out: u64| {
            let left = later.entry.object_count.saturating_add(left_out);
            is_half_or_more_lost(entry.object_count, left)
        };
        let mut noticed = later.summary.iter().flat_map(|it| &it.backup.halved);
        noticed.any(|it| *it == entry.id)
            || is_gone(0)
                && (!later.entry.has_left_out_tenants()
                    || entry.has_same_selection(&later.entry)
                    || later.left_out_objects_of(self.archive).is_some_and(is_gone))
    }
}

impl CatalogArchive {
    /// At most how many of the objects that the `earlier` archive has read are in tenants that this archive has left
    /// out. Returns `None` if the archives hide that.
    pub(super) fn left_out_objects_of(&self, earlier: &CatalogArchive) -> Option<u64> {
        match &self.summary {
            Some(summary) => summary.objects_held_since(&earlier.entry),
            None => earlier.tenants.objects_left_out_later(&self.tenants),
        }
    }
}

/// A loss of at least half of a collection's objects that nobody has accepted, given as indexes into
/// `Holdings::archives`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct OpenLoss {
    /// The index of the last archive before the loss.
    pub before: usize,
    /// The index of an archive after the loss, which retention must keep so that the loss can be found again.
    pub proof: usize,
}

/// The good archives of one collection that can replace each other, oldest first, and the unaccepted losses between
/// them.
struct LossHistory {
    /// The index of each archive in `Holdings::archives`.
    places: Vec<usize>,
    /// The size of each archive.
    sizes: Vec<PointSize>,
    /// The losses that nobody has accepted, oldest first.
    open: Vec<Loss>,
}

impl LossHistory {
    /// Finds the unaccepted losses among these archives of one collection, which must be oldest first. Archives that
    /// are not in good condition are ignored.
    fn from_archives<'a>(steps: &[ArchiveInHistory<'a>], is_loss: LossRule<'a>) -> Self {
        let good = Vec::from_iter(
            steps
                .iter()
                .filter(|it| it.archive.condition == Condition::Good),
        );
        // An accepted archive can still be the one that shows an earlier loss.
        let mut open = find_losses(good.len(), |before, after| {
            is_loss(good[before], good[after])
        });
        open.retain(|it| !good[it.before].archive.is_accepted);
        LossHistory {
            places: good.iter().map(|it| it.place).collect(),
            sizes: good.iter().map(|it| it.size).collect(),
            open,
        }
    }

    /// Picks from the losses in `open` those for which archives are kept: the first one, the one that began with the
    /// most objects, and the last one. Keeping all would be too much, since a collection may be emptied every other
    /// day.
    fn first_largest_and_last_loss(&self, open: &[Loss]) -> Vec<OpenLoss> {
        let largest = open.iter().max_by_key(|it| self.sizes[it.before].estimate);
        let mut all = Vec::from_iter([open.first(), largest, open.last()].into_iter().flatten());
        all.dedup();
        let named = |it: &Loss| OpenLoss {
            before: self.places[it.before],
            proof: self.places[it.proof],
        };
        all.into_iter().map(named).collect()
    }

    /// The unaccepted losses of this history that had happened by the time of the archive `place`.
    fn unaccepted_losses_up_to_archive(&self, place: usize) -> &[Loss] {
        let at = self.places.iter().position(|it| *it == place);
        &self.open[..self.open.partition_point(|it| Some(it.after) <= at)]
    }
}

/// The losses of at least half of a collection's objects that the archives at a destination show, and that nobody has
/// accepted.
#[derive(Default)]
pub(crate) struct Losses {
    /// The histories of archives that have at least one unaccepted loss.
    histories: Vec<LossHistory>,
    /// For each archive, the indexes of the histories that contain it: that of its collection, and that of the alias by
    /// which it was saved.
    of_archive: HashMap<usize, Vec<usize>>,
}

impl Losses {
    /// Finds the unaccepted losses among the archives of a destination, which `steps` must yield oldest first. Renamed
    /// and schema-only archives are ignored.
    pub(super) fn find_in_archives<'a>(
        steps: impl Iterator<Item = ArchiveInHistory<'a>>,
        is_loss: LossRule<'a>,
    ) -> Self {
        let mut groups: BTreeMap<HistoryKey<'a>, Vec<ArchiveInHistory<'a>>> = BTreeMap::new();
        for step in steps {
            let entry = &step.archive.entry;
            if !entry.has_objects() || !entry.has_given_name() {
                continue;
            }
            for collection in entry.collection_and_alias() {
                let key = HistoryKey {
                    collection,
                    ..HistoryKey::of(entry)
                };
                groups.entry(key).or_default().push(step);
            }
        }
        let mut found = Losses::default();
        for steps in groups.values() {
            let sources = ArchivesBySource::group_by_shared_shard_names(
                steps.iter().enumerate().map(|(at, it)| {
                    let traits = if it.archive.is_accepted {
                        &[]
                    } else {
                        &it.archive.traits[..]
                    };
                    (at, traits)
                }),
            );
            let by_alias = |at: usize| {
                let entry = &steps[at].archive.entry;
                entry
                    .alias_used_for_backup()
                    .map(|_| entry.collection.as_str())
            };
            for own in sources.lists_of_interchangeable_archives(by_alias) {
                let own = Vec::from_iter(own.iter().map(|at| steps[*at]));
                found.add_history_with_loss(LossHistory::from_archives(&own, is_loss));
            }
        }
        found
    }

    /// Stores a history of archives if it has an unaccepted loss.
    fn add_history_with_loss(&mut self, history: LossHistory) {
        if !history.open.is_empty() {
            for place in &history.places {
                let own = self.of_archive.entry(*place).or_default();
                own.push(self.histories.len());
            }
            self.histories.push(history);
        }
    }

    /// The histories with unaccepted losses that contain the archive `place`.
    fn histories_containing_archive(&self, place: usize) -> impl Iterator<Item = &LossHistory> {
        let own = self.of_archive.get(&place).into_iter().flatten();
        own.map(|at| &self.histories[*at])
    }

    /// The unaccepted losses for which retention keeps archives: the first, the largest and the last one of each
    /// history. One loss may appear twice, with two different archives as its proof.
    pub fn losses_protected_from_prune(&self) -> BTreeSet<OpenLoss> {
        let each = self
            .histories
            .iter()
            .map(|it| it.first_largest_and_last_loss(&it.open));
        each.flatten().collect()
    }

    /// The unaccepted losses that had happened by the time of the archive `place`: the first, the largest and the last
    /// one of each history that contains it.
    pub fn main_losses_until(&self, place: usize) -> Vec<OpenLoss> {
        let each = self
            .histories_containing_archive(place)
            .map(|it| it.first_largest_and_last_loss(it.unaccepted_losses_up_to_archive(place)));
        let mut all = Vec::from_iter(each.flatten());
        all.sort_unstable();
        all.dedup_by_key(|it| it.before);
        all
    }

    /// If the archive `place` follows an unaccepted loss: the archive to restore instead. That is the last one before
    /// the loss, or before its first step if the objects were lost in several steps.
    pub fn last_archive_before_loss(&self, place: usize) -> Option<usize> {
        let intact = |history: &LossHistory| {
            let mut earlier = history
                .unaccepted_losses_up_to_archive(place)
                .iter()
                .rev()
                .map(|it| it.before);
            let mut last = earlier.next()?;
            for before in earlier {
                if history.sizes[before]
                    .halving(&history.sizes[last])
                    .is_none()
                {
                    break;
                }
                last = before;
            }
            Some((history.sizes[last].estimate, history.places[last]))
        };
        self.histories_containing_archive(place)
            .filter_map(intact)
            .max()
            .map(|(_, place)| place)
    }

    /// If the archive `place` is the last one before an unaccepted loss: the archives since the previous loss,
    /// including `place`. Retention would keep one of the others instead if only `place` were accepted.
    pub fn archives_to_mark_accepted(&self, place: usize) -> Vec<usize> {
        let of = |history: &LossHistory| {
            let mut open = history.open.iter();
            let loss = open.find(|it| history.places[it.before] == place)?;
            Some(history.places[loss.since..loss.after].to_vec())
        };
        self.histories_containing_archive(place)
            .filter_map(of)
            .flatten()
            .collect()
    }
}

/// A drop to half of a collection's objects or less, given as positions of archives in one history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Loss {
    /// The position of the archive that first showed the previous loss, or 0. The search for `before` goes back no
    /// further.
    since: usize,
    /// The position of the last archive before the loss, which has at least twice the objects of the archive `after`.
    before: usize,
    /// The position of the first archive that shows the loss.
    after: usize,
    /// The position of the archive that must stay so that the loss can be found again. Until the collection has grown
    /// again, this is usually the newest archive.
    proof: usize,
}

/// Finds the losses in a history of `length` archives, oldest first. `is_loss` is given the positions of an earlier and
/// a later archive, and says whether half of the objects are gone between them.
fn find_losses(length: usize, is_loss: impl Fn(usize, usize) -> bool) -> Vec<Loss> {
    let mut found: Vec<Loss> = Vec::new();
    for after in 0..length {
        let since = found.last().map_or(0, |last| last.after);
        if let Some(before) = (since..after).rfind(|before| is_loss(*before, after)) {
            found.push(Loss {
                since,
                before,
                after,
                proof: after,
            });
        } else if let Some(last) = found.last_mut()
            // After a loss in several steps, a later archive could be compared with one of the steps.
            && last.before + 1 == last.after
            && last.proof + 1 == after
            && is_loss(last.before, after)
        {
            last.proof = after;
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn losses(counts: &[u64]) -> Vec<Loss> {
        super::find_losses(counts.len(), |before, after| {
            is_half_or_more_lost(counts[before], counts[after])
        })
    }

    proptest! {
        #[test]
        fn the_first_loss_is_found_again_whatever_else_is_deleted(
            history in proptest::collection::vec((0..40u64, any::<bool>()), 0..12),
        ) {
            let counts: Vec<u64> = history.iter().map(|(count, _)| *count).collect();
            if let Some(first) = losses(&counts).first() {
                let stays = |at: &usize| history[*at].1 || [first.before, first.proof].contains(at);
                let left: Vec<usize> = (0..counts.len()).filter(stays).collect();
                let again = losses(&left.iter().map(|at| counts[*at]).collect::<Vec<_>>());
                prop_assert_eq!(left[again[0].before], first.before);
            }
        }
    }
}
