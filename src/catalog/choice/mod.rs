//! Decides what a destination can restore: the archive for each collection of a server, the aliases, and what is passed
//! over. Restore, drill, `status`, `backups check`, prune and `backups rm` all ask [`choose`].
//!
//! It takes the newest complete archive of each collection, with these exceptions:
//!
//! - `deletions`: a collection that a later run has found gone is left out.
//! - `aliases`: each name belongs to the collection that had it last.
//! - `together`: collections that refer to each other come from one run.

mod aliases;
mod deletions;
#[cfg(test)]
mod tenant_tests;
#[cfg(test)]
mod tests;
mod together;

use std::collections::{BTreeMap, BTreeSet};

use super::holdings::{Condition, Holdings};
use super::runs::{RunRecord, current};
use crate::model::{Selector, is_meant};

/// How much older an archive may be that is taken to keep references consistent: one night, even if the next one is late.
pub(crate) const MOST_SECONDS_BACK: i64 = 36 * 3600;

/// What can be restored of one server. Archives and runs are places in the `holdings`.
pub(crate) struct Choice<'a> {
    pub holdings: &'a Holdings,
    pub server: &'a str,
    pub collections: BTreeMap<&'a str, Chosen<'a>>,
    /// Each alias with its collection.
    pub aliases: BTreeMap<&'a str, &'a str>,
    /// Groups of collections that refer to each other, and whose archives are not from one run.
    pub mixed: Vec<Vec<&'a str>>,
    /// The archives that were saved by each alias, oldest first.
    series: BTreeMap<&'a str, Vec<usize>>,
    /// What would be chosen if the references of encrypted archives were known, and what keeps older runs out of reach.
    possible: Vec<usize>,
}

/// One collection.
#[derive(Debug, Default)]
pub(crate) struct Chosen<'a> {
    pub collection: &'a str,
    /// All of its archives, oldest first.
    pub archives: Vec<usize>,
    /// The one that a restore of everything takes.
    pub archive: Option<usize>,
    /// The newest good one. `latest` means it, and a restore of everything takes it if there are no other collections.
    pub newest: Option<usize>,
    /// The runs of whole collections that were to save it, oldest first.
    pub meant_by: Vec<usize>,
    /// Set if it has no archive, although this run, which still counts, was to save it.
    pub expected_by: Option<usize>,
    pub absence: Option<Absence<'a>>,
    /// True if an alias of its newest archive belongs to another collection by now.
    pub has_lost_alias: bool,
    /// A collection that refers to it, so that it is restored despite its absence.
    pub needed_by: Option<&'a str>,
}

/// Why a collection does not belong to the last state of the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Absence<'a> {
    /// This run was the first to find it gone. It `is_loss` if half of the server's objects were gone with it.
    Deleted { run: usize, is_loss: bool },
    /// It was only saved by an alias that has moved on, or its own name has become an alias.
    Replaced { by: &'a str },
}

/// Why a restore of everything stops for a collection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Obstacle {
    NoArchive,
    /// This newer archive may be intact, and cannot be read.
    Refused(usize),
    /// Nobody has accepted the loss between these archives.
    Shrunk {
        intact: usize,
        chosen: usize,
    },
    /// Nobody has accepted its deletion, after this archive.
    Deleted(usize),
}

/// The choice for each server of the destination.
pub(crate) fn choose_each(holdings: &Holdings) -> Vec<Choice<'_>> {
    let servers = holdings.servers().into_iter();
    servers.map(|server| choose(holdings, server)).collect()
}

/// The choice for the server with this label or address. Archives of early versions name none, and count for each.
pub(crate) fn choose<'a>(holdings: &'a Holdings, server: &'a str) -> Choice<'a> {
    let mut choice = Choice {
        holdings,
        server,
        collections: BTreeMap::new(),
        aliases: BTreeMap::new(),
        mixed: Vec::new(),
        series: BTreeMap::new(),
        possible: Vec::new(),
    };
    choice.file_archives();
    choice.assign_aliases();
    choice.file_runs();
    choice.find_deletions();
    choice.find_replaced();
    choice.weigh_deletions();
    choice.follow_references();
    choice.keep_together();
    choice.assign_aliases();
    choice
}

impl Chosen<'_> {
    /// True if it belongs into a restore of everything.
    pub fn is_restored(&self) -> bool {
        self.absence.is_none() || self.needed_by.is_some()
    }
}

impl<'a> Choice<'a> {
    fn file_archives(&mut self) {
        let Holdings {
            archives, timeline, ..
        } = self.holdings;
        let mut places = Vec::from_iter(0..archives.len());
        places.retain(|at| ["", self.server].contains(&archives[*at].entry.cluster.as_str()));
        places.sort_by_key(|at| timeline.order(*at));
        for place in places {
            let entry = &archives[place].entry;
            self.add(&entry.collection).archives.push(place);
            if let Some(alias) = entry.alias() {
                self.series.entry(alias).or_default().push(place);
            }
        }
        for chosen in self.collections.values_mut() {
            let mut own = chosen.archives.iter().copied();
            chosen.newest = own.rfind(|at| archives[*at].is_usable());
            chosen.archive = chosen.newest;
        }
    }

    fn add(&mut self, collection: &'a str) -> &mut Chosen<'a> {
        self.collections.entry(collection).or_insert(Chosen {
            collection,
            ..Chosen::default()
        })
    }

    /// The runs of whole collections of this server, oldest first.
    pub fn runs(&self) -> impl DoubleEndedIterator<Item = (usize, &'a RunRecord)> + use<'a> {
        let (all, server) = (self.holdings.runs.iter().enumerate(), self.server);
        all.filter(move |(_, run)| !run.is_partial && run.cluster == server)
    }

    fn file_runs(&mut self) {
        let counting = current(self.runs().rev().map(|it| it.1), |_| true);
        let counting = BTreeSet::from_iter(counting.iter().map(|run| &run.id));
        for (rank, run) in self.runs().filter(|it| counting.contains(&it.1.id)) {
            for member in &run.collections {
                if self
                    .named(&member.name)
                    .is_none_or(|it| it.archives.is_empty())
                {
                    self.add(&member.name).expected_by = Some(rank);
                }
            }
        }
        for (rank, run) in self.runs() {
            for member in &run.collections {
                let behind = member.archive.is_none().then(|| self.named(&member.name));
                let behind = behind.flatten().map(|it| it.collection);
                for name in member.names().chain(behind) {
                    if let Some(chosen) = self.collections.get_mut(name)
                        && chosen.meant_by.last() != Some(&rank)
                    {
                        chosen.meant_by.push(rank);
                    }
                }
            }
        }
    }

    /// The collections that these names and patterns select, each under the name by which its backups know it.
    pub fn selected(&self, selector: &Selector) -> Vec<(&'a str, &Chosen<'a>)> {
        let is_among = |words: &[String], name: &str| words.iter().any(|it| is_meant(it, name));
        let is_named = |name: &str| is_among(&selector.names, name);
        let mut found = BTreeMap::new();
        for chosen in self.collections.values() {
            let own = chosen.collection;
            let last = chosen.newest.or(chosen.archives.last().copied());
            let alias = last.and_then(|at| self.holdings.entry(at).alias());
            let is_excluded = |name: &str| is_among(&selector.exclude, name);
            if is_excluded(own) || alias.is_some_and(is_excluded) {
                continue;
            }
            let is_own = |name: &&str| self.named(name).is_some_and(|it| it.collection == own);
            let name = match alias.filter(|it| selector.all || is_named(it)) {
                Some(alias) if is_own(&alias) => Some(alias),
                Some(_) if !selector.all && !selector.names.iter().any(|it| it == own) => None,
                _ => Some(own).filter(|it| selector.all || is_named(it) && is_own(it)),
            };
            found.extend(name.map(|name| (own, (name, chosen))));
        }
        // Any other name of an alias, as it is typed.
        for alias in self.aliases.keys().chain(self.series.keys()).copied() {
            let is_typed = |word: &String| !word.contains(['*', '?']) && is_meant(word, alias);
            if selector.names.iter().any(is_typed)
                && !is_among(&selector.exclude, alias)
                && let Some(chosen) = self.named(alias)
                && !is_among(&selector.exclude, chosen.collection)
            {
                found.entry(chosen.collection).or_insert((alias, chosen));
            }
        }
        let mut found = Vec::from_iter(found.into_values());
        found.sort_by_key(|it| it.0);
        found
    }

    /// Why a restore of everything needs a decision about this collection.
    pub fn obstacle(&self, chosen: &Chosen<'_>) -> Option<Obstacle> {
        let Holdings {
            archives, losses, ..
        } = self.holdings;
        let shrunk = |chosen: usize| {
            let intact = losses.last_intact(chosen)?;
            Some(Obstacle::Shrunk { intact, chosen })
        };
        if !chosen.is_restored() {
            let last = chosen.archive.filter(|at| !archives[*at].is_accepted);
            return match chosen.absence {
                Some(Absence::Deleted { is_loss: true, .. }) => last.map(Obstacle::Deleted),
                // A collection that waits for a decision is missing on a restored server, too.
                Some(Absence::Deleted { .. }) => last.and_then(shrunk),
                _ => None,
            };
        }
        let mut newer = self.newer(chosen, chosen.newest).into_iter();
        if let Some(refused) = newer.find(|at| archives[*at].condition == Condition::Refused) {
            return Some(Obstacle::Refused(refused));
        }
        let Some(archive) = chosen.archive else {
            let was_tried = |at: &usize| archives[*at].is_of_collection();
            let is_missed = chosen.archives.iter().any(was_tried) || self.is_awaited(chosen);
            return is_missed.then_some(Obstacle::NoArchive);
        };
        shrunk(archive)
    }

    /// True if the last word of the runs is that this collection without a usable archive should have one.
    fn is_awaited(&self, chosen: &Chosen<'_>) -> bool {
        let (name, runs) = (chosen.collection, &self.holdings.runs);
        let Some(rank) = chosen.meant_by.last().copied() else {
            return false;
        };
        let mut later = self.runs().filter(|it| it.0 > rank && it.1.end.is_some());
        let excludes = |run: &RunRecord| run.selector.exclude.iter().any(|it| is_meant(it, name));
        match runs[rank].member(name) {
            // The archives of an earlier run may have been retired.
            Some(member) if member.archive.is_some() => later.next().is_none(),
            Some(member) => member.existed() && !later.any(|it| excludes(it.1)),
            None => false,
        }
    }

    /// The archives with objects that a restore of `taken` passes over, newest first. Those of its alias count, too.
    pub fn newer(&self, chosen: &Chosen<'_>, taken: Option<usize>) -> Vec<usize> {
        let (holdings, timeline) = (self.holdings, &self.holdings.timeline);
        let alias = taken.and_then(|at| holdings.entry(at).alias());
        let series = alias.and_then(|it| self.series.get(it));
        let is_newer = |at: &usize| {
            let entry = holdings.entry(*at);
            entry.contents == "full"
                && taken.is_none_or(|taken| {
                    let is_copy =
                        !entry.seal.is_empty() && entry.seal == holdings.entry(taken).seal;
                    let is_ahead = timeline.is_misdated(*at) && !timeline.is_misdated(taken);
                    !is_copy && (is_ahead || timeline.order(*at) > timeline.order(taken))
                })
        };
        let all = chosen.archives.iter().chain(series.into_iter().flatten());
        let mut all = Vec::from_iter(all.copied().filter(is_newer));
        all.sort_by_key(|at| std::cmp::Reverse(timeline.order(*at)));
        all.dedup();
        all
    }

    /// The name of the last archive that a run has made after all usable ones, and that is not at the destination.
    pub fn missing(&self, chosen: &Chosen<'_>) -> Option<&'a str> {
        let (holdings, last) = (self.holdings, chosen.newest?);
        let later = chosen
            .meant_by
            .iter()
            .rev()
            .filter(|run| holdings.timeline.is_before(last, **run));
        let members = later.flat_map(|run| &holdings.runs[*run].collections);
        let own = members.filter(|it| it.names().any(|name| name == chosen.collection));
        let missing = own.flat_map(|it| &it.archive).find(|saved| {
            let mut present = holdings.archives.iter().map(|it| &it.entry);
            !present.any(|it| it.seal == saved.seal || it.file == saved.file)
        });
        missing.map(|it| it.file.as_str())
    }

    /// The number of objects that a restore of everything writes.
    pub fn object_count(&self) -> u64 {
        let all = self.collections.values().filter(|it| it.is_restored());
        all.map(|it| self.objects(it)).fold(0, u64::saturating_add)
    }

    /// The newest of the chosen archives.
    pub fn last_archive(&self) -> Option<usize> {
        let all = self.collections.values().filter_map(|it| it.archive);
        all.max_by_key(|at| self.holdings.timeline.order_across(*at))
    }

    /// The archives that some form of restore would take, or that decide what it takes, and the last one of each collection
    /// that needs no holder. A prune keeps them.
    pub fn held(&self) -> impl Iterator<Item = usize> {
        let is_replaced = |it: &&Chosen<'_>| matches!(it.absence, Some(Absence::Replaced { .. }));
        let all = self.collections.values();
        let counting = all.filter(move |it| it.is_restored() || !is_replaced(it));
        let last_whole = |chosen: &Chosen<'_>| {
            let mut own = chosen.archives.iter().copied();
            own.rfind(|at| self.holdings.archives[*at].is_whole())
        };
        let taken = counting.flat_map(move |it| [it.archive, it.newest, last_whole(it)]);
        taken.flatten().chain(self.possible.iter().copied())
    }
}
