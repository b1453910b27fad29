//! The archives of `col backup ALIAS` form one series under the name of the alias, whichever collections it has led to.

use std::collections::BTreeMap;

use crate::commands::inventory::alias_tag::{alias_of, stored_name};
use crate::commands::inventory::listing::Listing;
use crate::model::is_meant;

impl Listing {
    /// Gives these archives the alias as their collection, unless the user's names and patterns mean only the
    /// collection itself. Such entries must not be stored.
    pub(super) fn file_under_aliases(&mut self, named: &[&[String]]) {
        let is_named = |name: &str| named.iter().copied().flatten().any(|it| is_meant(it, name));
        for entry in self.archives.iter_mut().map(|it| &mut it.entry) {
            if let Some(alias) =
                alias_of(entry).filter(|it| is_named(it) || !is_named(&entry.collection))
            {
                entry.collection = alias.to_owned();
            }
        }
        self.archives
            .sort_by_cached_key(|it| (it.entry.collection.clone(), it.entry.timestamp));
    }

    /// Changes the name of a collection to the alias under which its archives are filed, if there is one.
    pub(super) fn rename_to_alias(&self, name: &mut String) {
        let mut entries = self.archives.iter().map(|it| &it.entry);
        if let Some(entry) =
            entries.rfind(|it| alias_of(it).is_some() && stored_name(it) == name.as_str())
        {
            name.clone_from(&entry.collection);
        }
    }

    /// The names whose collection was backed up later under another name: an alias in the place of its own, or the
    /// other way round. A command for everything leaves them out.
    pub(super) fn superseded(&self) -> Vec<String> {
        let (mut of_name, mut of_collection) = (BTreeMap::new(), BTreeMap::new());
        let mut all = Vec::from_iter(&self.archives);
        all.sort_by_key(|it| it.entry.timestamp);
        for archived in all {
            let entry = &archived.entry;
            of_name.insert((&entry.collection, &entry.cluster), entry);
            if archived.status().is_good() && entry.is_of_everything() {
                of_collection.insert((stored_name(entry), &entry.cluster), entry);
            }
        }
        let mut names = BTreeMap::new();
        for ((name, cluster), last) in of_name {
            let newest = of_collection.get(&(stored_name(last), cluster));
            *names.entry(name).or_insert(true) &= newest.is_some_and(|it| {
                it.collection != *name
                    && alias_of(it) != alias_of(last)
                    && it.timestamp >= last.timestamp
            });
        }
        names
            .into_iter()
            .filter(|it| it.1)
            .map(|it| it.0.clone())
            .collect()
    }
}
