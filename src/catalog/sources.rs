//! Tells apart different collections whose archives are in one retention group, such as those of two clusters that are
//! both reached at `localhost:8080`. Each such collection is a *source*.
//!
//! Archives that share a *trait*, such as the name of a shard, have the same source. Sources that follow each other may
//! be one collection that was created again, so their archives can replace each other. Sources whose archives alternate
//! exist at the same time, and are judged separately.

use std::collections::{BTreeMap, BTreeSet};

/// The archives of one retention group, divided by the actual collection (the source) that each was made of. Each
/// source has the rising indexes of its archives, and the source that began first comes first.
pub(crate) struct ArchivesBySource(Vec<Vec<usize>>);

impl ArchivesBySource {
    /// Divides archives into sources: archives that share a trait have the same source. A trait is a shard name, or a
    /// hash for a collection with tenants. `archives` yields rising indexes, each with the traits of that archive. An
    /// archive without traits joins the source of the previous archive, or the first source if it has no predecessor.
    pub fn group_by_shared_shard_names<'a>(
        archives: impl Iterator<Item = (usize, &'a [String])>,
    ) -> Self {
        let mut sources = vec![Vec::new()];
        let mut last = 0;
        let mut source_of: BTreeMap<&String, usize> = BTreeMap::new();
        for (place, traits) in archives {
            let known = traits.iter().filter_map(|it| source_of.get(it).copied());
            let known: Vec<usize> = known.collect();
            if let Some(first) = known.iter().min() {
                last = *first;
            } else if !traits.is_empty() && !source_of.is_empty() {
                last = sources.len();
                sources.push(Vec::new());
            }
            for same in known.into_iter().filter(|it| *it != last) {
                let places = std::mem::take(&mut sources[same]);
                sources[last].extend(places);
                source_of
                    .values_mut()
                    .filter(|it| **it == same)
                    .for_each(|it| *it = last);
            }
            source_of.extend(traits.iter().map(|it| (it, last)));
            sources[last].push(place);
        }
        sources.retain(|places| !places.is_empty());
        sources.iter_mut().for_each(|places| places.sort_unstable());
        ArchivesBySource(sources)
    }

    /// True if there are several sources because an alias has moved between collections, perhaps back and forth.
    /// `by_alias` gives the collection of an archive that was saved by an alias, and `None` for other archives.
    pub fn has_alias_moved_between_sources<'a>(
        &self,
        by_alias: impl Fn(usize) -> Option<&'a str>,
    ) -> bool {
        let ends = self.newest_archive_of_each_source();
        let names = BTreeSet::from_iter(ends.iter().filter_map(|at| by_alias(*at)));
        ends.len() > 1 && names.len() == ends.len()
    }

    /// Lists the archives that can replace each other, oldest first: one list for each of the sources that exist at the
    /// same time. Sources between which an alias has moved share one list. `by_alias` gives the collection of an
    /// archive that was saved by an alias.
    pub fn lists_of_interchangeable_archives<'a>(
        &self,
        by_alias: impl Fn(usize) -> Option<&'a str>,
    ) -> Vec<Vec<usize>> {
        if self.has_alias_moved_between_sources(by_alias) {
            return vec![Vec::from_iter(BTreeSet::from_iter(self.0.concat()))];
        }
        self.join_archives_of_successive_sources()
    }

    /// Joins the archives of sources that follow each other in time. Sources that overlap in time stay in separate
    /// lists.
    fn join_archives_of_successive_sources(&self) -> Vec<Vec<usize>> {
        let mut histories: Vec<Vec<usize>> = Vec::new();
        for source in &self.0 {
            let ended = histories.iter_mut().filter(|it| it.last() < source.first());
            match ended.max_by_key(|it| it.last().copied()) {
                Some(history) => history.extend(source),
                None => histories.push(source.clone()),
            }
        }
        histories
    }

    /// The archives that retention must keep to show that two sources existed at the same time. For each history that
    /// ends while another source continues, these are that source's last archive before the end, and its newest one.
    pub fn archives_proving_sources_coexisted(&self) -> Vec<usize> {
        let around = |history: &Vec<usize>| {
            let end = history.last()?;
            self.0.iter().find_map(|other| {
                let after = other.last().filter(|it| *it > end)?;
                Some([*other.iter().rfind(|it| *it < end)?, *after])
            })
        };
        self.join_archives_of_successive_sources()
            .iter()
            .filter_map(around)
            .flatten()
            .collect()
    }

    /// The index of the newest archive of each source, newest first.
    pub fn newest_archive_of_each_source(&self) -> Vec<usize> {
        let mut ends: Vec<usize> = self.0.iter().filter_map(|it| it.last().copied()).collect();
        ends.sort_unstable_by_key(|end| std::cmp::Reverse(*end));
        ends
    }

    /// The indexes of the archives of each source.
    pub fn into_lists(self) -> Vec<Vec<usize>> {
        self.0
    }

    /// The indexes of all archives that have the same source as the archive `place`, including that archive.
    pub fn archives_with_same_source(&self, place: usize) -> &[usize] {
        let source = self.0.iter().find(|it| it.contains(&place));
        source.map_or(&[], Vec::as_slice)
    }
}
