//! Decides which collection a name stands for, when aliases have moved between the backups at a destination.
//!
//! Each name belongs to the collection whose archive had it last, as an alias or as its own name. A collection counts
//! as replaced if it was only ever saved by an alias that has moved on, or if its own name has become an alias.

use std::collections::BTreeMap;

use super::{Absence, Choice, CollectionChoice};

impl<'a> Choice<'a> {
    /// Fills `aliases` from the chosen archives: each name goes to the collection whose archive is the newest one to
    /// have that name.
    pub(super) fn assign_alias_owners(&mut self) {
        let holdings = self.holdings;
        let mut claims = Vec::new();
        for chosen in self.collections.values() {
            let own = chosen.collection;
            if let Some(place) = chosen.archive {
                let names = holdings.archives[place].aliases().chain([own]);
                let order = holdings.timeline.sort_key_across_collections(place);
                claims.extend(names.map(|name| (order, name, own)));
            }
        }
        claims.sort_unstable();
        self.aliases = BTreeMap::new();
        self.aliases
            .extend(claims.iter().map(|&(_, name, owner)| (name, owner)));
        self.aliases.retain(|name, owner| name != owner);
    }

    /// The decision for the collection that a user means by `name`, which may be an alias. An alias hides an earlier
    /// collection of the same name only if backups were made by that alias.
    pub fn collection_by_name_or_alias(&self, name: &str) -> Option<&CollectionChoice<'a>> {
        if self.series.contains_key(name) {
            return self.last_owner_of_name(name);
        }
        let own = self.collections.get(name).filter(|it| it.archive.is_some());
        own.or_else(|| self.last_owner_of_name(name))
    }

    /// The indexes of the archives of the collection that `name` means, and of those that were saved by an alias of
    /// that name, oldest first.
    pub fn archives_by_name_or_alias(&self, name: &str) -> Vec<usize> {
        let own = self
            .collection_by_name_or_alias(name)
            .into_iter()
            .flat_map(|it| &it.archives);
        let mut all = Vec::from_iter(
            own.chain(self.series.get(name).into_iter().flatten())
                .copied(),
        );
        self.holdings.timeline.sort_oldest_first(&mut all);
        all
    }

    /// The decision for the collection that had `name` last, as an alias or as its own name.
    fn last_owner_of_name(&self, name: &str) -> Option<&CollectionChoice<'a>> {
        if let Some(owner) = self.aliases.get(name) {
            return self.collections.get(owner);
        }
        let own = self.collections.get(name);
        let series = self.series.get(name).map_or(&[][..], Vec::as_slice);
        let mut series = series.iter().map(|at| &self.holdings.archives[*at]);
        let last = series
            .clone()
            .rfind(|it| it.is_usable_for_restore())
            .or(series.next_back());
        let behind = last.and_then(|it| self.collections.get(it.entry.collection.as_str()));
        own.filter(|it| it.archive.is_some()).or(behind).or(own)
    }

    /// Marks the collections that another collection has replaced, and those that have lost an alias. The switch of an
    /// alias does not replace a collection that was ever saved under its own name, because somebody has asked for that
    /// collection itself.
    pub(super) fn mark_replaced_collections(&mut self) {
        let holdings = self.holdings;
        let mut found = Vec::new();
        for chosen in self.collections.values() {
            let own = chosen.collection;
            let other_owner = |name: &str| {
                Some(self.last_owner_of_name(name)?.collection).filter(|it| *it != own)
            };
            let newest = chosen.newest.map(|at| &holdings.archives[at]);
            let mut aliases = newest.into_iter().flat_map(|it| it.aliases());
            let has_lost_alias = aliases.any(|it| other_owner(it).is_some());
            let mut successors = chosen.archives.iter().map(|at| {
                let alias = holdings.entry_of_archive(*at).alias_used_for_backup();
                alias.and_then(other_owner)
            });
            let is_switched = newest.is_some() && successors.clone().all(|it| it.is_some());
            let by = if is_switched {
                successors.next_back().flatten()
            } else {
                None
            };
            found.push((has_lost_alias, self.aliases.get(own).copied().or(by)));
        }
        for (chosen, (has_lost_alias, by)) in self.collections.values_mut().zip(found) {
            chosen.has_lost_alias = has_lost_alias;
            chosen.absence = by.map(|by| Absence::Replaced { by }).or(chosen.absence);
        }
    }

    /// True if the last backup of this collection named it by an alias that now points to another collection, or if its
    /// own name now means another collection.
    pub fn has_name_moved(&self, chosen: &CollectionChoice<'_>) -> bool {
        let alias = self.alias_of_last_backup(chosen);
        let mut names = alias.into_iter().chain([chosen.collection]);
        names.any(|name| {
            self.collection_by_name_or_alias(name)
                .is_some_and(|it| it.collection != chosen.collection)
        })
    }

    /// The aliases in the archive with the index `place` that belong to another collection by now, each with the name
    /// of that collection.
    pub fn aliases_moved_since_archive(&self, place: usize) -> Vec<(&'a str, &'a str)> {
        let holding = &self.holdings.archives[place];
        let with_owner = |alias: &'a str| {
            let own = self
                .collections
                .get(alias)
                .filter(|it| it.archive.is_some());
            let owner = self.aliases.get(alias).copied();
            Some((alias, owner.or(own.map(|it| it.collection))?))
        };
        let all = holding.aliases().filter_map(with_owner);
        all.filter(|(_, owner)| *owner != holding.entry.collection)
            .collect()
    }
}
