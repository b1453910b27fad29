//! Walks the references between collections: what a collection needs, what depends on it, and what is linked with it.
//!
//! A collection *needs* those that it refers to, directly or through others, and they have it as a *dependent*. Two
//! collections are *linked* if a chain of references joins them, whichever way each reference points. Cycles and self
//! references are allowed. No walk returns a collection twice, or one at which it has started.
//!
//! Messages name collections in the order of a walk, so each walk promises its order. The caller decides which
//! references count, such as those of an archive or those on a server.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// The references between some collections. `T` identifies a collection, by its name or by its index in a list.
pub(crate) struct ReferenceGraph<T> {
    /// Each reference as the referring collection and its target, in the order in which they were given.
    references: Vec<(T, T)>,
}

/// A collection that a walk has reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Reached<T> {
    pub collection: T,
    /// The collection from which one reference has led the walk to this one.
    pub cause: T,
}

impl<T> FromIterator<(T, T)> for ReferenceGraph<T> {
    /// Collects pairs of a referring collection and its target. A target need not exist.
    fn from_iter<I: IntoIterator<Item = (T, T)>>(references: I) -> Self {
        let references = Vec::from_iter(references);
        ReferenceGraph { references }
    }
}

impl ReferenceGraph<usize> {
    /// The references among these `collections`, each given with its name and the names of its targets. The graph
    /// identifies a collection by its index in the list, and ignores a target that is not in the list.
    pub fn among<N: Ord>(collections: &[(&N, BTreeSet<N>)]) -> Self {
        let mut places: BTreeMap<&N, Vec<usize>> = BTreeMap::new();
        for (place, (name, _)) in collections.iter().enumerate() {
            places.entry(name).or_default().push(place);
        }
        let mut references = Vec::new();
        for (place, (_, targets)) in collections.iter().enumerate() {
            let targets = targets.iter().filter_map(|it| places.get(it)).flatten();
            references.extend(targets.map(|target| (place, *target)));
        }
        ReferenceGraph { references }
    }
}

impl<T: Copy + Ord> ReferenceGraph<T> {
    /// True if the collection `from` itself has a reference to `target`.
    pub fn refers_to(&self, from: T, target: T) -> bool {
        self.references.contains(&(from, target))
    }

    /// The collections that those in `start` need, the nearest first.
    pub fn needs(&self, start: &[T]) -> Vec<Reached<T>> {
        let targets = neighbours(self.references.iter().copied());
        walk(start, VecDeque::pop_front, targets)
    }

    /// The same collections as [`Self::needs`], but the walk always continues at the collection that it has met last.
    pub fn needs_depth_first(&self, start: &[T]) -> Vec<Reached<T>> {
        let targets = neighbours(self.references.iter().copied());
        walk(start, VecDeque::pop_back, targets)
    }

    /// The collections that need one in `start`. Each step follows the first reference that leads to a further one.
    pub fn dependents(&self, start: &[T]) -> Vec<Reached<T>> {
        spread(start, self.references.iter().map(|&(from, to)| (to, from)))
    }

    /// The collections that are linked with one in `start`. Each step follows the first reference that leads to a
    /// further one.
    pub fn linked(&self, start: &[T]) -> Vec<Reached<T>> {
        spread(start, self.in_both_directions())
    }

    /// The collection `own` and those that are linked with it, sorted.
    pub fn group_of(&self, own: T) -> Vec<T> {
        self.groups([own]).concat()
    }

    /// The groups of linked collections to which `all` these belong, in the order in which `all` meets them. Each group
    /// is sorted. A collection that is linked with no other is a group of its own.
    pub fn groups(&self, all: impl IntoIterator<Item = T>) -> Vec<Vec<T>> {
        let mut next = neighbours(self.in_both_directions());
        let mut groups = Vec::new();
        let mut known = BTreeSet::new();
        for first in all {
            if !known.contains(&first) {
                let mut group = reachable_from(first, &mut next);
                group.sort_unstable();
                known.extend(group.iter().copied());
                groups.push(group);
            }
        }
        groups
    }

    fn in_both_directions(&self) -> impl Iterator<Item = (T, T)> + Clone {
        self.references
            .iter()
            .flat_map(|&(from, to)| [(from, to), (to, from)])
    }
}

/// Returns `first`, followed by the collections to which `next` leads from it, the nearest first. This suits a caller
/// for which it costs too much to list all references in advance.
pub(crate) fn reachable_from<T: Copy + Ord>(first: T, next: impl FnMut(T) -> Vec<T>) -> Vec<T> {
    let others = walk(&[first], VecDeque::pop_front, next).into_iter();
    let others = others.map(|it| it.collection);
    [first].into_iter().chain(others).collect()
}

/// Returns a function that gives the collections to which one of these `steps` leads from a collection.
fn neighbours<T: Copy + Ord>(steps: impl Iterator<Item = (T, T)>) -> impl FnMut(T) -> Vec<T> {
    let mut all: BTreeMap<T, Vec<T>> = BTreeMap::new();
    for (from, to) in steps {
        all.entry(from).or_default().push(to);
    }
    move |from| all.get(&from).cloned().unwrap_or_default()
}

/// Visits one collection after another, and reaches all that `next` returns for it. `take` picks the one to visit.
fn walk<T: Copy + Ord>(
    start: &[T],
    take: fn(&mut VecDeque<T>) -> Option<T>,
    mut next: impl FnMut(T) -> Vec<T>,
) -> Vec<Reached<T>> {
    let mut waiting = VecDeque::from(start.to_vec());
    let mut known = BTreeSet::from_iter(start.to_vec());
    let mut reached = Vec::new();
    while let Some(cause) = take(&mut waiting) {
        for collection in next(cause).into_iter().filter(|it| known.insert(*it)) {
            waiting.push_back(collection);
            reached.push(Reached { collection, cause });
        }
    }
    reached
}

/// Takes, again and again, the first of the `steps` that leads from a known collection to a further one.
fn spread<T: Copy + Ord>(
    start: &[T],
    steps: impl Iterator<Item = (T, T)> + Clone,
) -> Vec<Reached<T>> {
    let mut known = BTreeSet::from_iter(start.to_vec());
    let mut reached = Vec::new();
    while let Some((cause, collection)) = steps
        .clone()
        .find(|(from, to)| known.contains(from) && !known.contains(to))
    {
        known.insert(collection);
        reached.push(Reached { collection, cause });
    }
    reached
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A graph from words such as `AB`, which says that `A` refers to `B`.
    fn graph(references: &str) -> ReferenceGraph<char> {
        let letters = Vec::from_iter(references.chars().filter(|it| *it != ' '));
        letters.chunks(2).map(|it| (it[0], it[1])).collect()
    }

    /// The steps of a walk as words such as `AB`, which says that the walk has reached `B` from `A`.
    fn steps(reached: Vec<Reached<char>>) -> String {
        let words = reached.iter().map(|it| [it.cause, it.collection]);
        Vec::from_iter(words.map(String::from_iter)).join(" ")
    }

    #[test]
    fn each_question_follows_references_in_its_own_direction() {
        let graph = graph("AB BC DC EF");
        assert_eq!(steps(graph.needs(&['A'])), "AB BC");
        assert_eq!(steps(graph.needs(&['C'])), "");
        assert_eq!(steps(graph.dependents(&['C'])), "CB BA CD");
        assert_eq!(steps(graph.dependents(&['A'])), "");
        assert_eq!(steps(graph.linked(&['A'])), "AB BC CD");
        assert!(graph.refers_to('A', 'B'));
        assert!(!graph.refers_to('B', 'A') && !graph.refers_to('A', 'C'));
    }

    #[test]
    fn a_cycle_yields_each_other_collection_once() {
        let graph = graph("AB BC CA AB");
        assert_eq!(steps(graph.needs(&['A'])), "AB BC");
        assert_eq!(steps(graph.needs_depth_first(&['A'])), "AB BC");
        assert_eq!(steps(graph.dependents(&['A'])), "AC CB");
        assert_eq!(steps(graph.linked(&['A'])), "AB BC");
        assert_eq!(graph.group_of('C'), ['A', 'B', 'C']);
    }

    #[test]
    fn a_self_reference_leads_nowhere() {
        let graph = graph("AA");
        assert_eq!(steps(graph.needs(&['A'])), "");
        assert_eq!(steps(graph.dependents(&['A'])), "");
        assert_eq!(steps(graph.linked(&['A'])), "");
        assert_eq!(graph.group_of('A'), ['A']);
    }

    #[test]
    fn the_order_of_a_walk_decides_which_cause_it_names() {
        let graph = graph("AD AC BE EC");
        assert_eq!(steps(graph.needs(&['A', 'B'])), "AD AC BE");
        assert_eq!(steps(graph.needs_depth_first(&['A', 'B'])), "BE EC AD");
    }

    #[test]
    fn a_missing_target_links_nothing_among_listed_collections() {
        let graph = ReferenceGraph::among(&[
            (&'A', ['X'].into()),
            (&'B', ['C', 'X'].into()),
            (&'C', BTreeSet::new()),
        ]);
        assert!(graph.needs(&[0]).is_empty());
        assert_eq!(graph.groups(0..3), [vec![0], vec![1, 2]]);
    }

    #[test]
    fn groups_are_sorted_and_include_single_collections() {
        let groups = graph("DA BE").groups("EDCBA".chars());
        assert_eq!(groups, [vec!['B', 'E'], vec!['A', 'D'], vec!['C']]);
    }

    #[test]
    fn a_walk_ends_even_if_the_caller_repeats_its_answer() {
        assert_eq!(reachable_from(1, |_| vec![2, 1, 0]), [1, 2, 0]);
    }
}
