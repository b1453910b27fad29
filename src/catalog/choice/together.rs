//! Collections that refer to each other are restored together, and from one run if that costs at most one backup of
//! each. Going back further would lose more than it keeps consistent.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use super::{Choice, Chosen, MOST_SECONDS_BACK};

impl<'a> Choice<'a> {
    fn references(&self, name: &str) -> Vec<&'a str> {
        let archive = self.collections.get(name).and_then(|it| it.archive);
        let holding = archive.map(|at| &self.holdings.archives[at]);
        let all = holding.into_iter().flat_map(|it| it.references());
        all.filter(|it| *it != name).collect()
    }

    /// The server refuses a definition that refers to a missing collection, so even a deleted one is needed.
    pub(super) fn follow_references(&mut self) {
        let restored = self.collections.values().filter(|it| it.is_restored());
        let mut waiting = Vec::from_iter(restored.map(|it| it.collection));
        while let Some(name) = waiting.pop() {
            for target in self.references(name) {
                if let Some(it) = self.collections.get_mut(target)
                    && it.archive.is_some()
                    && !it.is_restored()
                {
                    it.needed_by = Some(name);
                    waiting.push(it.collection);
                }
            }
        }
    }

    pub(super) fn keep_together(&mut self) {
        for group in self.groups() {
            let members = Vec::from_iter(group.iter().map(|name| &self.collections[name]));
            match self.of_one_run(&members) {
                Some(archives) => {
                    for (name, archive) in group.into_iter().zip(archives) {
                        self.add(name).archive = Some(archive);
                    }
                }
                None => self.mixed.push(group),
            }
        }
        self.follow_references();
        self.possible.extend(self.possible_steps());
        let mixed = self.mixed.iter().flatten();
        let barriers = mixed.filter_map(|name| self.barrier(&self.collections[name]));
        self.possible.extend(Vec::from_iter(barriers));
    }

    /// The collections that are tied by references, directly or through others. One that is deleted has no later run.
    fn groups(&self) -> Vec<Vec<&'a str>> {
        let is_present = |name: &&str| {
            let chosen = self.collections.get(name);
            chosen.is_some_and(|it| it.archive.is_some() && it.absence.is_none())
        };
        let mut neighbours: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for name in self.collections.keys().copied().filter(is_present) {
            for target in self.references(name).into_iter().filter(is_present) {
                neighbours.entry(name).or_default().push(target);
                neighbours.entry(target).or_default().push(name);
            }
        }
        let mut groups = Vec::new();
        while let Some((first, mut waiting)) = neighbours.pop_first() {
            let mut group = vec![first];
            while let Some(name) = waiting.pop() {
                if let Some(more) = neighbours.remove(name) {
                    group.push(name);
                    waiting.extend(more);
                }
            }
            group.sort_unstable();
            groups.push(group);
        }
        groups
    }

    /// The usable archives that are not much older than the newest one, oldest first.
    fn within_reach(&self, chosen: &Chosen<'_>) -> Vec<usize> {
        let (holdings, Some(newest)) = (self.holdings, chosen.newest) else {
            return Vec::new();
        };
        let is_near = |at: &usize| {
            holdings.archives[*at].is_usable()
                && holdings.timeline.seconds_between(*at, newest) <= MOST_SECONDS_BACK
        };
        let all = chosen.archives.iter().copied();
        all.take_while(|at| *at != newest).filter(is_near).collect()
    }

    /// The archive before the newest one, if it may take its place.
    fn step_back(&self, chosen: &Chosen<'_>) -> Option<usize> {
        self.within_reach(chosen).pop()
    }

    /// The archive before the newest one, if the choice could go back to an older run once that is deleted.
    fn barrier(&self, chosen: &Chosen<'_>) -> Option<usize> {
        let timeline = &self.holdings.timeline;
        let mut earlier = self.within_reach(chosen);
        let previous = earlier.pop()?;
        let has_run = earlier.iter().any(|at| timeline.run_of(*at).is_some());
        has_run.then_some(previous)
    }

    /// The archive of each member from the last run that has all of them.
    fn of_one_run(&self, members: &[&Chosen<'_>]) -> Option<Vec<usize>> {
        let timeline = &self.holdings.timeline;
        let options = Vec::from_iter(members.iter().map(|it| [it.newest, self.step_back(it)]));
        let of_run = |run: usize, own: &[Option<usize>; 2]| {
            let mut own = own.iter().flatten().copied();
            own.find(|at| timeline.run_of(*at) == Some(run))
        };
        let first = options.first()?.iter().flatten();
        let archives: Vec<usize> = first
            .filter_map(|at| timeline.run_of(*at))
            .find_map(|run| options.iter().map(|own| of_run(run, own)).collect())?;
        // A later run that was told to leave a member out is the state that the user wants.
        let passed = members.iter().zip(&archives);
        let passed = passed.filter_map(|(it, at)| it.newest.filter(|it| it != at));
        let later = BTreeSet::from_iter(passed.filter_map(|at| timeline.run_of(at)));
        let has_meant_all = |run: &usize| members.iter().all(|it| it.meant_by.contains(run));
        later.iter().all(has_meant_all).then_some(archives)
    }

    /// Without its key, an archive does not show its references. Any run that has more than one state is then needed.
    fn possible_steps(&self) -> Vec<usize> {
        let (holdings, timeline) = (self.holdings, &self.holdings.timeline);
        let present = || self.collections.values().filter(|it| it.absence.is_none());
        let is_locked = |at: usize| holdings.archives[at].links.is_none();
        if !present().filter_map(|it| it.newest).any(is_locked) {
            return Vec::new();
        }
        let mut states: HashMap<usize, BTreeSet<Option<usize>>> = HashMap::new();
        for chosen in present() {
            let own = [chosen.newest, self.step_back(chosen)]
                .into_iter()
                .flatten();
            for run in own.filter_map(|at| timeline.run_of(at)) {
                let state = chosen.newest.and_then(|at| timeline.run_of(at));
                states.entry(run).or_default().insert(state);
            }
        }
        let is_needed = |at: &usize| {
            let states = timeline.run_of(*at).and_then(|run| states.get(&run));
            states.is_some_and(|it| it.len() > 1 || it.contains(&None))
        };
        let steps = present().filter_map(|it| self.step_back(it));
        steps.filter(is_needed).collect()
    }
}
