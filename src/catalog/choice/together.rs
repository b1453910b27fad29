//! Keeps the references between collections consistent when archives are chosen for a restore.
//!
//! Collections that refer to each other are restored together, and from one backup run if that means going back by at
//! most one archive of each. Going back further would lose more than it keeps consistent, so the newest archives are
//! then taken and the group is reported as mixed.

use std::collections::{BTreeSet, HashMap};

use super::{Choice, CollectionChoice, MAX_FALLBACK_SECONDS};
use crate::catalog::holdings::Holdings;
use crate::model::ReferenceGraph;

impl<'a> Choice<'a> {
    /// The references among the collections that have a chosen archive and for which `is_meant` is true, according to
    /// those archives.
    fn references_among(
        &self,
        is_meant: fn(&CollectionChoice<'a>) -> bool,
    ) -> ReferenceGraph<&'a str> {
        let archives = &self.holdings.archives;
        let archive_of = |name: &str| {
            self.collections
                .get(name)
                .filter(|it| is_meant(it))?
                .archive
        };
        let mut references = Vec::new();
        for &name in self.collections.keys() {
            let targets = archive_of(name)
                .into_iter()
                .flat_map(|at| archives[at].references());
            let targets = targets.filter(|it| archive_of(it).is_some());
            references.extend(targets.map(|target| (name, target)));
        }
        ReferenceGraph::from_iter(references)
    }

    /// Includes in the restore each deleted or replaced collection that a restored collection refers to, directly or
    /// through others. The server refuses a schema that refers to a missing collection.
    pub(super) fn include_referenced_collections(&mut self) {
        let restored = self
            .collections
            .values()
            .filter(|it| it.is_included_in_restore());
        let restored = Vec::from_iter(restored.map(|it| it.collection));
        for it in self.references_among(|_| true).needs_depth_first(&restored) {
            self.get_or_add_collection(it.collection).needed_by = Some(it.cause);
        }
    }

    /// Chooses archives from one backup run for each group of collections that refer to each other, and lists the
    /// groups for which that is impossible in `mixed`. Also notes which other archives a prune must keep so that this
    /// choice stays the same.
    pub(super) fn choose_run_per_group(&mut self) {
        for group in self.groups_linked_by_references() {
            let members = Vec::from_iter(group.iter().map(|name| &self.collections[name]));
            match self.archives_from_one_run(&members) {
                Some(archives) => {
                    for (name, archive) in group.into_iter().zip(archives) {
                        self.get_or_add_collection(name).archive = Some(archive);
                    }
                }
                None => self.mixed.push(group),
            }
        }
        self.include_referenced_collections();
        self.possible.extend(self.fallbacks_for_hidden_references());
        let mixed = self.mixed.iter().flatten();
        let barriers =
            mixed.filter_map(|name| self.archive_blocking_fallback(&self.collections[name]));
        self.possible.extend(Vec::from_iter(barriers));
    }

    /// The groups of collections that are tied by references, directly or through others. Deleted and replaced
    /// collections belong to no group, because no later run has saved them.
    fn groups_linked_by_references(&self) -> Vec<Vec<&'a str>> {
        let references = self.references_among(|it| it.absence.is_none());
        let mut groups = references.groups(self.collections.keys().copied());
        groups.retain(|it| it.len() > 1);
        groups
    }

    /// The collection's usable archives that precede its newest one by at most [`MAX_FALLBACK_SECONDS`], oldest first.
    fn recent_archives_before_newest(&self, chosen: &CollectionChoice<'_>) -> Vec<usize> {
        let holdings = self.holdings;
        let Some(newest) = chosen.newest else {
            return Vec::new();
        };
        let is_near = |at: &usize| {
            holdings.archives[*at].is_usable_for_restore()
                && holdings
                    .timeline
                    .seconds_between_archive_starts(*at, newest)
                    <= MAX_FALLBACK_SECONDS
        };
        let all = chosen.archives.iter().copied();
        all.take_while(|at| *at != newest).filter(is_near).collect()
    }

    /// The usable archive just before the collection's newest one, if it is recent enough to be restored instead for
    /// the sake of consistent references.
    fn second_newest_archive_if_recent(&self, chosen: &CollectionChoice<'_>) -> Option<usize> {
        let newest = chosen.newest?;
        let previous = self.recent_archives_before_newest(chosen).pop()?;
        (!self.corrects_restore_point(newest, previous)).then_some(previous)
    }

    /// True if the restore point of the archive `newer` must not be given up for that of the `older` one, even for the
    /// sake of references. That holds if it knows of a restore that has changed tenants, or if a backup of its own has
    /// made it to read inactive tenants.
    fn corrects_restore_point(&self, newer: usize, older: usize) -> bool {
        let Holdings {
            archives, timeline, ..
        } = self.holdings;
        let older = &archives[older];
        archives[newer].summary.as_ref().is_some_and(|summary| {
            let was_due =
                summary.backup.activate_every.is_some() || older.entry.has_left_out_tenants();
            summary.seen_marks.iter().any(|it| !older.has_seen_mark(it))
                || was_due && timeline.run_that_made_archive(newer).is_none()
        })
    }

    /// The usable archive just before the collection's newest one, if deleting it would let the choice fall back to the
    /// archive of a still older run. A prune keeps it, so that pruning does not change what is restored.
    fn archive_blocking_fallback(&self, chosen: &CollectionChoice<'_>) -> Option<usize> {
        let timeline = &self.holdings.timeline;
        let mut earlier = self.recent_archives_before_newest(chosen);
        let previous = earlier.pop()?;
        let has_run = earlier
            .iter()
            .any(|at| timeline.run_that_made_archive(*at).is_some());
        has_run.then_some(previous)
    }

    /// One archive for each of `members`, all from the last backup run that has saved every member. Only the newest
    /// archive of a member and its recent predecessor are considered. Returns `None` if there is no such run, or if a
    /// later run was told to leave a member out.
    fn archives_from_one_run(&self, members: &[&CollectionChoice<'_>]) -> Option<Vec<usize>> {
        let timeline = &self.holdings.timeline;
        let options = Vec::from_iter(
            members
                .iter()
                .map(|it| [it.newest, self.second_newest_archive_if_recent(it)]),
        );
        let of_run = |run: usize, own: &[Option<usize>; 2]| {
            let mut own = own.iter().flatten().copied();
            own.find(|at| timeline.run_that_made_archive(*at) == Some(run))
        };
        let first = options.first()?.iter().flatten();
        let archives: Vec<usize> = first
            .filter_map(|at| timeline.run_that_made_archive(*at))
            .find_map(|run| options.iter().map(|own| of_run(run, own)).collect())?;
        // A later run that was told to leave a member out is the state that the user wants.
        let passed = members.iter().zip(&archives);
        let passed = passed.filter_map(|(it, at)| it.newest.filter(|it| it != at));
        let later = BTreeSet::from_iter(passed.filter_map(|at| timeline.run_that_made_archive(at)));
        let has_meant_all = |run: &usize| members.iter().all(|it| it.meant_by.contains(run));
        later.iter().all(has_meant_all).then_some(archives)
    }

    /// The second-newest archives that might be chosen if the references of all collections were known. An encrypted
    /// archive does not show its references without its key, so any collections of a run might belong together.
    ///
    /// A run's archives are needed if its collections do not all have their newest archives from one and the same run.
    fn fallbacks_for_hidden_references(&self) -> Vec<usize> {
        let holdings = self.holdings;
        let timeline = &self.holdings.timeline;
        let present = || self.collections.values().filter(|it| it.absence.is_none());
        let is_locked = |at: usize| holdings.archives[at].links.is_none();
        if !present().filter_map(|it| it.newest).any(is_locked) {
            return Vec::new();
        }
        let mut states: HashMap<usize, BTreeSet<Option<usize>>> = HashMap::new();
        for chosen in present() {
            let own = [chosen.newest, self.second_newest_archive_if_recent(chosen)]
                .into_iter()
                .flatten();
            for run in own.filter_map(|at| timeline.run_that_made_archive(at)) {
                let state = chosen
                    .newest
                    .and_then(|at| timeline.run_that_made_archive(at));
                states.entry(run).or_default().insert(state);
            }
        }
        let is_needed = |at: &usize| {
            let states = timeline
                .run_that_made_archive(*at)
                .and_then(|run| states.get(&run));
            states.is_some_and(|it| it.len() > 1 || it.contains(&None))
        };
        let steps = present().filter_map(|it| self.second_newest_archive_if_recent(it));
        steps.filter(is_needed).collect()
    }
}
