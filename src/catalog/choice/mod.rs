//! Decides what a destination can restore: the archive for each collection of a server, the aliases, and what is passed
//! over. Restore, drill, `status`, `backups check`, prune and `backups rm` all ask [`choose_archives_to_restore`],
//! which does no I/O.
//!
//! The choice is the newest complete archive of each collection, with the exceptions that these submodules make:
//!
//! - `deletions`: a collection that a later backup run has found gone is left out.
//! - `aliases`: each name belongs to the collection that had it last.
//! - `together`: collections that refer to each other come from one backup run.
//!
//! `expected` says which collections should have an archive.
//! `stand_ins` says when the chosen archive takes the place of a lost one, or may be that of another cluster.
//! An *obstacle* is the reason why a restore of all collections cannot restore one of them without a decision.

mod aliases;
mod deletions;
mod expected;
mod stand_ins;
#[cfg(test)]
mod tenant_tests;
#[cfg(test)]
mod tests;
mod together;

use std::collections::BTreeMap;

use super::history_key::counts_for_cluster;
use super::holdings::{Condition, Holdings};
use super::runs::RunRecord;
use crate::model::{Selector, is_meant};
pub(crate) use expected::{Expected, Gap};
pub(crate) use stand_ins::{LossCause, Lost, Traces, order_in_archive_name};

/// How many seconds older than a collection's newest archive another archive may be, if it is restored instead to keep
/// references between collections consistent. That allows for one nightly backup, even if the next one is late.
pub(crate) const MAX_FALLBACK_SECONDS: i64 = 36 * 3600;

/// The decision which archives restore the collections of one server, and where its aliases point. Archives and runs
/// are given as indexes into `holdings`.
pub(crate) struct Choice<'a> {
    pub holdings: &'a Holdings,
    /// The label or the address of the server whose backups are considered.
    pub server: &'a str,
    /// The decision for each collection, by its name.
    pub collections: BTreeMap<&'a str, CollectionChoice<'a>>,
    /// A map from each alias to the collection that it pointed to last.
    pub aliases: BTreeMap<&'a str, &'a str>,
    /// The groups of collections that refer to each other, but whose chosen archives are not from one backup run. Their
    /// references may be inconsistent after a restore.
    pub mixed: Vec<Vec<&'a str>>,
    /// For each alias, the indexes of the archives that `col backup ALIAS` has made, oldest first.
    series: BTreeMap<&'a str, Vec<usize>>,
    /// The indexes of archives that are not chosen, but that a prune must keep: those that might be chosen if the
    /// references of encrypted archives were known, and those whose deletion would let the choice fall back to an older
    /// run.
    possible: Vec<usize>,
}

/// The decision for one collection of a server: which of its archives is restored, or why it is not restored.
#[derive(Debug, Default)]
pub(crate) struct CollectionChoice<'a> {
    pub collection: &'a str,
    /// The indexes of all archives of the collection, oldest first.
    pub archives: Vec<usize>,
    /// The index of the archive that a restore of all collections takes for this collection. It may be older than
    /// `newest`, to keep references consistent.
    pub archive: Option<usize>,
    /// The index of the collection's newest usable archive. `latest` means this archive, and a restore of all
    /// collections takes it unless references to other collections require an older one.
    pub newest: Option<usize>,
    /// The indexes of the backup runs that were to save this collection, oldest first. Runs that save only parts of
    /// collections do not count.
    pub meant_by: Vec<usize>,
    /// If the collection has no archive at all: the index of a run that was to save it, and that no later run has
    /// superseded.
    pub expected_by: Option<usize>,
    /// If the collection has no usable archive: the name of its last one, of which only the report is left.
    pub reported_loss: Option<&'a str>,
    /// Why the collection is no longer part of the server, if it was deleted or replaced.
    pub absence: Option<Absence<'a>>,
    /// True if an alias that the collection had in its newest archive belongs to another collection by now.
    pub has_lost_alias: bool,
    /// If this collection was deleted or replaced but is restored anyway: the name of a restored collection that refers
    /// to it.
    pub needed_by: Option<&'a str>,
}

/// Why an archived collection does not belong to the last state of the server that the backups show.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Absence<'a> {
    /// The collection was deleted, and `run` is the index of the first backup run that found it gone. `is_loss` is true
    /// if it had objects, and at least half of the server's objects were gone at that run.
    Deleted { run: usize, is_loss: bool },
    /// The collection `by` has replaced this collection: this one was only saved by an alias that now points to `by`,
    /// or its own name has become an alias of `by`.
    Replaced { by: &'a str },
}

/// Why a restore of all collections stops at one collection, and needs a decision of the user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    /// The collection should have a usable archive, but has none.
    NoArchive,
    /// The archive with this index is newer than any usable one and may be intact, but it cannot be read.
    Refused(usize),
    /// The collection has lost at least half of its objects between the archives `intact` and `chosen`, and nobody has
    /// accepted that loss.
    Shrunk { intact: usize, chosen: usize },
    /// The collection was deleted in a loss that nobody has accepted. The value is the index of its last usable
    /// archive.
    Deleted(usize),
}

/// Decides which archives are restored, separately for each server that has backups at the destination.
pub(crate) fn choose_archives_for_each_server(holdings: &Holdings) -> Vec<Choice<'_>> {
    let servers = holdings.servers().into_iter();
    servers
        .map(|server| choose_archives_to_restore(holdings, server))
        .collect()
}

/// Decides which archive is restored for each collection of the server with this label or address. Archives of early
/// releases name no server, and count for every server.
pub(crate) fn choose_archives_to_restore<'a>(
    holdings: &'a Holdings,
    server: &'a str,
) -> Choice<'a> {
    let mut choice = Choice {
        holdings,
        server,
        collections: BTreeMap::new(),
        aliases: BTreeMap::new(),
        mixed: Vec::new(),
        series: BTreeMap::new(),
        possible: Vec::new(),
    };
    choice.group_archives_by_collection();
    choice.assign_alias_owners();
    choice.note_reported_losses();
    choice.note_expecting_runs();
    choice.mark_deleted_collections();
    choice.mark_replaced_collections();
    choice.mark_large_deletions_as_losses();
    choice.include_referenced_collections();
    choice.choose_run_per_group();
    choice.assign_alias_owners();
    choice
}

impl CollectionChoice<'_> {
    /// True if a restore of all collections includes this collection: it was neither deleted nor replaced, or a
    /// restored collection refers to it.
    pub fn is_included_in_restore(&self) -> bool {
        self.absence.is_none() || self.needed_by.is_some()
    }
}

impl<'a> Choice<'a> {
    /// Groups the server's archives by collection and by the alias that they were saved by. The first choice for each
    /// collection is its newest usable archive.
    fn group_archives_by_collection(&mut self) {
        let Holdings {
            archives, timeline, ..
        } = self.holdings;
        let mut places = Vec::from_iter(0..archives.len());
        places.retain(|at| counts_for_cluster(&archives[*at].entry.cluster, self.server));
        timeline.sort_oldest_first(&mut places);
        for place in places {
            let entry = &archives[place].entry;
            self.get_or_add_collection(&entry.collection)
                .archives
                .push(place);
            if let Some(alias) = entry.alias_used_for_backup() {
                self.series.entry(alias).or_default().push(place);
            }
        }
        for chosen in self.collections.values_mut() {
            let mut own = chosen.archives.iter().copied();
            chosen.newest = own.rfind(|at| archives[*at].is_usable_for_restore());
            chosen.archive = chosen.newest;
        }
    }

    /// The alias by which the newest usable archive of this collection was saved, or else its last archive.
    fn alias_of_last_backup(&self, chosen: &CollectionChoice<'_>) -> Option<&'a str> {
        let last = chosen.newest.or(chosen.archives.last().copied())?;
        self.holdings.entry_of_archive(last).alias_used_for_backup()
    }

    /// The decision for `collection`, which is added as an empty one if there is none yet.
    fn get_or_add_collection(&mut self, collection: &'a str) -> &mut CollectionChoice<'a> {
        self.collections
            .entry(collection)
            .or_insert(CollectionChoice {
                collection,
                ..CollectionChoice::default()
            })
    }

    /// The backup runs of this server with their indexes, oldest first. Runs that save only parts of collections are
    /// left out.
    pub fn unfiltered_backup_runs_of_server(
        &self,
    ) -> impl DoubleEndedIterator<Item = (usize, &'a RunRecord)> + use<'a> {
        let all = self.holdings.runs.iter().enumerate();
        let server = self.server;
        all.filter(move |(_, run)| !run.is_partial && run.cluster == server)
    }

    /// The collections that the names and patterns of `selector` select, sorted by name. Each comes with the name by
    /// which its backups know it, which may be an alias.
    pub fn selected_collections(
        &self,
        selector: &Selector,
    ) -> Vec<(&'a str, &CollectionChoice<'a>)> {
        let is_among = |words: &[String], name: &str| words.iter().any(|it| is_meant(it, name));
        let is_named = |name: &str| is_among(&selector.names, name);
        let mut found = BTreeMap::new();
        for chosen in self.collections.values() {
            let own = chosen.collection;
            let alias = self.alias_of_last_backup(chosen);
            let is_excluded = |name: &str| is_among(&selector.exclude, name);
            if is_excluded(own) || alias.is_some_and(is_excluded) {
                continue;
            }
            let is_own = |name: &&str| {
                self.collection_by_name_or_alias(name)
                    .is_some_and(|it| it.collection == own)
            };
            let name = match alias.filter(|it| selector.all || is_named(it)) {
                Some(alias) if is_own(&alias) => Some(alias),
                Some(_) if !selector.all && !selector.names.iter().any(|it| it == own) => None,
                _ => Some(own).filter(|it| selector.all || is_named(it) && is_own(it)),
            };
            found.extend(name.map(|name| (own, (name, chosen))));
        }
        // An alias that the user has typed without wildcards selects its collection, even if no backup was made by it.
        for alias in self.aliases.keys().chain(self.series.keys()).copied() {
            let is_typed = |word: &String| !word.contains(['*', '?']) && is_meant(word, alias);
            if selector.names.iter().any(is_typed)
                && !is_among(&selector.exclude, alias)
                && let Some(chosen) = self.collection_by_name_or_alias(alias)
                && !is_among(&selector.exclude, chosen.collection)
            {
                found.entry(chosen.collection).or_insert((alias, chosen));
            }
        }
        let mut found = Vec::from_iter(found.into_values());
        found.sort_by_key(|(alias, _)| *alias);
        found
    }

    /// The reason why a restore of all collections needs a decision of the user about this collection, or `None` if it
    /// can go ahead.
    pub fn obstacle_to_restore(&self, chosen: &CollectionChoice<'_>) -> Option<Obstacle> {
        let Holdings {
            archives, losses, ..
        } = self.holdings;
        let shrunk = |chosen: usize| {
            let intact = losses.last_archive_before_loss(chosen)?;
            Some(Obstacle::Shrunk { intact, chosen })
        };
        if !chosen.is_included_in_restore() {
            let last = chosen.archive.filter(|at| !archives[*at].is_accepted);
            return match chosen.absence {
                Some(Absence::Deleted { is_loss: true, .. }) => last.map(Obstacle::Deleted),
                // A shrunken collection that a restore has skipped for want of a decision is missing on the restored
                // server too, and so looks deleted.
                Some(Absence::Deleted { .. }) => last.and_then(shrunk),
                _ => None,
            };
        }
        let mut newer = self
            .newer_archives_passed_over(chosen, chosen.newest)
            .into_iter();
        if let Some(refused) = newer.find(|at| archives[*at].condition == Condition::Refused) {
            return Some(Obstacle::Refused(refused));
        }
        let Some(archive) = chosen.archive else {
            return self.gap_of(chosen).map(|_| Obstacle::NoArchive);
        };
        shrunk(archive)
    }

    /// The archives with objects that a restore of the archive `taken` passes over, newest first: those of the
    /// collection, or of the alias that `taken` was saved by, that are newer or dated in the future. Copies of `taken`
    /// do not count. Without `taken`, all of the collection's archives with objects are returned.
    pub fn newer_archives_passed_over(
        &self,
        chosen: &CollectionChoice<'_>,
        taken: Option<usize>,
    ) -> Vec<usize> {
        let holdings = self.holdings;
        let timeline = &self.holdings.timeline;
        let alias = taken.and_then(|at| holdings.entry_of_archive(at).alias_used_for_backup());
        let series = alias.and_then(|it| self.series.get(it));
        let is_newer = |at: &usize| {
            let entry = holdings.entry_of_archive(*at);
            entry.has_objects()
                && taken.is_none_or(|taken| {
                    let is_copy = !entry.seal.is_empty()
                        && entry.seal == holdings.entry_of_archive(taken).seal;
                    let is_ahead =
                        timeline.is_dated_in_future(*at) && !timeline.is_dated_in_future(taken);
                    !is_copy
                        && (is_ahead
                            || timeline.chronological_sort_key_of_archive(*at)
                                > timeline.chronological_sort_key_of_archive(taken))
                })
        };
        let all = chosen.archives.iter().chain(series.into_iter().flatten());
        let mut all = Vec::from_iter(all.copied().filter(is_newer));
        timeline.sort_newest_first(&mut all);
        all.dedup();
        all
    }

    /// The total number of objects that a restore of all collections of this server writes.
    pub fn total_objects_to_restore(&self) -> u64 {
        let all = self
            .collections
            .values()
            .filter(|it| it.is_included_in_restore());
        all.map(|it| self.chosen_object_count(it))
            .fold(0, u64::saturating_add)
    }

    /// The index of the newest archive among those chosen for the collections of this server.
    pub fn newest_chosen_archive(&self) -> Option<usize> {
        let all = self.collections.values().filter_map(|it| it.archive);
        all.max_by_key(|at| self.holdings.timeline.sort_key_across_collections(*at))
    }

    /// The indexes of the archives that a prune must keep for this server, possibly with repetitions: those that some
    /// form of restore would take, those that decide what it takes, and for each collection the newest good one that
    /// has left out no tenant. A replaced collection counts only if a restored collection refers to it.
    pub fn archives_that_prune_must_keep(&self) -> impl Iterator<Item = usize> {
        let is_replaced =
            |it: &&CollectionChoice<'_>| matches!(it.absence, Some(Absence::Replaced { .. }));
        let all = self.collections.values();
        let counting = all.filter(move |it| it.is_included_in_restore() || !is_replaced(it));
        let last_whole = |chosen: &CollectionChoice<'_>| {
            let mut own = chosen.archives.iter().copied();
            own.rfind(|at| self.holdings.archives[*at].is_good_and_whole())
        };
        let taken = counting.flat_map(move |it| [it.archive, it.newest, last_whole(it)]);
        taken.flatten().chain(self.possible.iter().copied())
    }
}
