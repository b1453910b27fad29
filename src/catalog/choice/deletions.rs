//! Finds the archived collections that were deleted on the server, so that a restore of all collections leaves them
//! out.
//!
//! A collection counts as deleted only if a later backup run would have saved it and found it gone. An exclusion, a
//! shorter list of names and a run that has not ended say nothing about it. If at least half of the server's objects
//! were gone at that run, the deletion is a loss, which somebody must accept.

use std::collections::{BTreeMap, HashMap, HashSet};

use super::{Absence, Choice, CollectionChoice};
use crate::catalog::point::is_half_or_more_lost;
use crate::model::Selector;

impl Choice<'_> {
    /// Marks each collection as deleted that an ended backup run after its last archive would have saved, by name or by
    /// pattern, but found gone.
    pub(super) fn mark_deleted_collections(&mut self) {
        let mut by_pattern: BTreeMap<&Selector, Vec<usize>> = BTreeMap::new();
        let mut missed: HashSet<(usize, &str)> = HashSet::new();
        for (rank, run) in self
            .unfiltered_backup_runs_of_server()
            .filter(|(_, run)| run.end.is_some())
        {
            if run.selector.has_pattern() {
                by_pattern.entry(&run.selector).or_default().push(rank);
            }
            let all = run.collections.iter();
            let gone = all.filter(|it| !it.existed_on_server() && it.archive.is_none());
            missed.extend(gone.map(|it| (rank, it.name.as_str())));
        }
        let timeline = &self.holdings.timeline;
        for chosen in self.collections.values_mut() {
            let name = chosen.collection;
            let is_gone = |rank: &usize| missed.contains(&(*rank, name));
            let last_seen = chosen.meant_by.iter().rfind(|it| !is_gone(it));
            let (Some(first), Some(last)) = (chosen.archives.first(), chosen.archives.last())
            else {
                continue;
            };
            let is_later = |rank: &usize| {
                Some(rank) > last_seen
                    && timeline.is_archive_older_than_run(*last, *rank)
                    && !timeline.is_dated_in_future(*first)
            };
            let by_name = chosen.meant_by.iter().find(|it| is_later(it));
            let finders = by_pattern.iter().filter_map(|(selector, ranks)| {
                let first = ranks.get(ranks.partition_point(|it| !is_later(it)))?;
                selector.selects(name).then_some(first)
            });
            let finder = finders.chain(by_name).min();
            chosen.absence = finder.map(|&run| Absence::Deleted {
                run,
                is_loss: false,
            });
        }
    }

    /// Decides which deletions of collections are losses. For each run, it compares the objects that the run has found
    /// gone with those that the server still had.
    pub(super) fn mark_large_deletions_as_losses(&mut self) {
        let mut lost: BTreeMap<usize, u64> = BTreeMap::new();
        for chosen in self.collections.values() {
            if let Some(Absence::Deleted { run, .. }) = chosen.absence {
                let sum = lost.entry(run).or_default();
                *sum = sum.saturating_add(self.chosen_object_count(chosen));
            }
        }
        lost.retain(|run, lost| {
            let left = self.objects_on_server_during_run(*run);
            let lost = lost.saturating_add(self.objects_lost_in_surviving_collections(*run));
            is_half_or_more_lost(left.saturating_add(lost), left)
        });
        let holdings = self.holdings;
        for chosen in self.collections.values_mut() {
            let has_objects = chosen
                .archive
                .is_some_and(|at| holdings.point_size(at).estimate > 0);
            if let Some(Absence::Deleted { run, is_loss }) = &mut chosen.absence {
                *is_loss = has_objects && lost.contains_key(run);
            }
        }
    }

    /// The number of objects that the collections which still exist had lost at the time of the run with the index
    /// `rank`. After the loss of a server, an application or a restore may have created these collections again.
    ///
    /// The counts are from the records of this run and of the last one that saved a deleted collection, because no
    /// prune deletes those records. An earlier loss counts as long as nobody has accepted it.
    fn objects_lost_in_surviving_collections(&self, rank: usize) -> u64 {
        let holdings = self.holdings;
        let run = &self.holdings.runs[rank];
        let is_gone = |it: &&CollectionChoice<'_>| match it.absence {
            Some(Absence::Deleted { run, .. }) => run == rank,
            _ => false,
        };
        let gone = self.collections.values().filter(is_gone);
        let before = gone
            .filter_map(|chosen| {
                chosen
                    .meant_by
                    .iter()
                    .rfind(|earlier| **earlier < rank && holdings.runs[**earlier].end.is_some())
            })
            .max();

        let members: HashMap<&str, _> = run
            .collections
            .iter()
            .flat_map(|it| it.requested_and_saved_names().map(move |name| (name, it)))
            .collect();
        let earlier = before
            .into_iter()
            .flat_map(|at| &holdings.runs[*at].collections);

        let lost = earlier.filter_map(|member| {
            let chosen = self
                .collection_by_name_or_alias(&member.name)
                .filter(|it| it.absence.is_none())?;
            let left = match member
                .requested_and_saved_names()
                .find_map(|name| members.get(name))
            {
                Some(now) if now.existed_on_server() => {
                    now.archive.as_ref().filter(|it| !it.lacks_tenants)?.objects
                }
                _ if run.selector.selects(chosen.collection) => 0,
                _ => return None,
            };
            let intact = self
                .last_archive_before_loss(chosen)
                .filter(|at| holdings.timeline.is_archive_older_than_run(*at, rank));
            let saved = member.archive.as_ref().map(|it| it.objects);
            saved
                .max(intact.map(|at| holdings.point_size(at).estimate))?
                .checked_sub(left)
        });

        lost.fold(0, u64::saturating_add)
    }

    /// The index of the collection's last archive before a loss of its objects that nobody has accepted, if there is
    /// such a loss.
    pub fn last_archive_before_loss(&self, chosen: &CollectionChoice<'_>) -> Option<usize> {
        self.holdings
            .losses
            .last_archive_before_loss(chosen.newest?)
    }

    /// The number of objects in the restore point of the archive that is chosen for this collection, or 0 if none is
    /// chosen. It is an estimate if the archives are encrypted.
    pub(super) fn chosen_object_count(&self, chosen: &CollectionChoice<'_>) -> u64 {
        chosen
            .archive
            .map_or(0, |at| self.holdings.point_size(at).estimate)
    }

    /// Estimates the number of objects on the server at the time of the run with the index `rank`: those that the run
    /// has saved, and those of the collections that it has left out or failed to save.
    fn objects_on_server_during_run(&self, rank: usize) -> u64 {
        let run = &self.holdings.runs[rank];
        let saved = run.collections.iter().filter(|it| it.archive.is_some());
        let names: HashSet<&str> = saved
            .clone()
            .flat_map(|it| it.requested_and_saved_names())
            .collect();
        let was_there = |it: &&CollectionChoice<'_>| {
            let is_gone = match it.absence {
                Some(Absence::Deleted { run, .. }) => run <= rank,
                other => other.is_some(),
            };
            !is_gone
                && !names.contains(it.collection)
                && (it.meant_by.contains(&rank) || !run.selector.selects(it.collection))
        };
        let others = self.collections.values().filter(was_there);
        // The record of a run does not count the tenants that it has left out.
        let saved = saved.filter_map(|member| {
            let archive = member.archive.as_ref()?;
            if !archive.lacks_tenants {
                return Some(archive.objects);
            }
            let chosen = self.collection_by_name_or_alias(&member.name);
            Some(
                archive
                    .objects
                    .max(chosen.map_or(0, |it| self.chosen_object_count(it))),
            )
        });
        let all = saved.chain(others.map(|it| self.chosen_object_count(it)));
        all.fold(0, u64::saturating_add)
    }

    /// If the archive `place` is the chosen one of a collection that was deleted in a loss: the chosen archives of all
    /// collections that the same run has found gone, including `place`. Otherwise the list is empty.
    pub fn archives_of_collections_deleted_together(&self, place: usize) -> Vec<usize> {
        let mut all = self.collections.values();
        let own = all.find(|it| it.archive == Some(place));
        let Some(Absence::Deleted { run, is_loss: true }) = own.and_then(|it| it.absence) else {
            return Vec::new();
        };
        let is_same = |it: &&CollectionChoice<'_>| match it.absence {
            Some(Absence::Deleted { run: own, .. }) => own == run,
            _ => false,
        };
        let same = self.collections.values().filter(is_same);
        same.filter_map(|it| it.archive).collect()
    }
}
