//! Reads the part of a destination that the restore points of some archives may consist of.
//!
//! A restore is one job, and lists the whole destination once. A drill has a job for each collection. Those jobs share
//! what concerns all collections, and each lists only the names of its own.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use crate::archive::{Archive, short_name};
use crate::catalog::{RunRecord, hidden_prefix, split_collection_from_archive_name};
use crate::error::{Error, Kind, Result};
use crate::inventory::listing::Listing;
use crate::inventory::runs::Runs;
use crate::inventory::stock::DestinationContents;
use crate::session::Session;
use crate::storage::{Storage, is_remote};
use crate::sync::Mutex;

/// The archives whose restore points are wanted. They lie at one destination.
struct WantedRestorePoints<'a> {
    storage: Arc<dyn Storage>,
    files: BTreeSet<&'a str>,
    /// The collections of the archives, as the names of archives spell them.
    collections: BTreeSet<String>,
}

impl<'a> WantedRestorePoints<'a> {
    /// Collects the names and collections of the `archives`. Fails if there is no archive.
    fn from_archives(archives: impl Iterator<Item = &'a Archive> + Clone) -> Result<Self> {
        let Some(storage) = archives.clone().next().map(|it| it.place().0.clone()) else {
            return Err(Error::new(Kind::Usage, "no archive was named"));
        };
        let collection = |it: &Archive| short_name(it.header().collection.as_str());
        Ok(WantedRestorePoints {
            storage,
            files: archives.clone().map(|it| it.place().1).collect(),
            collections: archives.map(collection).collect(),
        })
    }

    /// True if the archive with this name may belong to the restore points, or if its name shows no collection.
    fn may_include_archive(&self, name: &str) -> bool {
        self.files.contains(name)
            || split_collection_from_archive_name(name)
                .is_none_or(|(collection, _)| self.collections.contains(collection))
    }

    /// The collections that the names of the related archives show. A renamed archive may show another one than its own.
    fn collections_in_names(&self) -> BTreeSet<&str> {
        let files = self.files.iter();
        let shown = files.filter_map(|it| Some(split_collection_from_archive_name(it)?.0));
        shown
            .chain(self.collections.iter().map(String::as_str))
            .collect()
    }
}

impl DestinationContents {
    /// Reads only the archives that may belong to the restore points of `archives`, which lie at one destination.
    pub fn read_for_restore_points<'a>(
        session: &Session,
        archives: impl Iterator<Item = &'a Archive> + Clone,
    ) -> Result<Self> {
        let wanted = WantedRestorePoints::from_archives(archives)?;
        let Runs(runs) = Runs::read(session, &*wanted.storage, None)?;
        let listing = Listing::read_matching_archives(&wanted.storage, &[], |it| {
            wanted.may_include_archive(it)
        })?;
        DestinationContents::from_listing(wanted.storage, listing, runs)
    }
}

/// What the jobs of one command share about each destination, by its path. Clones share their content.
#[derive(Clone, Default)]
pub(crate) struct SharedDestinations(Arc<Mutex<BTreeMap<PathBuf, Arc<CommonContents>>>>);

/// What concerns all collections at a destination, as the first job that needed it has read it.
struct CommonContents {
    /// The storage of a local folder, which remembers its names from one listing to the next.
    folder: Option<Arc<dyn Storage>>,
    /// The runs, oldest first.
    runs: Vec<RunRecord>,
    /// The names that show no collection and those of their hidden files, with their lengths.
    unassigned: BTreeMap<String, u64>,
}

impl SharedDestinations {
    /// Like [`DestinationContents::read_for_restore_points`], but only the first call reads the runs and lists all
    /// names.
    pub(crate) fn read_for_restore_points<'a>(
        &self,
        session: &Session,
        archives: impl Iterator<Item = &'a Archive> + Clone,
    ) -> Result<DestinationContents> {
        let wanted = WantedRestorePoints::from_archives(archives)?;
        let common = self.cached_runs_and_unassigned_names(session, &wanted.storage)?;
        let listed = common.folder.as_ref().unwrap_or(&wanted.storage);
        let mut names = common.unassigned.clone();
        for collection in wanted.collections_in_names() {
            names.extend(listed.list_starting(&format!("{collection}_"))?);
            names.extend(listed.list_starting(&hidden_prefix(collection))?);
        }
        let is_related = |name: &str| wanted.may_include_archive(name);
        let listing = Listing::read_from_listed_names(&wanted.storage, names, &[], is_related)?;
        let runs = common.runs.iter();
        let runs = Vec::from_iter(runs.map(|it| it.reduced_to_archives(is_related)));
        DestinationContents::from_listing(wanted.storage, listing, runs)
    }

    /// Returns the runs at a destination and the file names that show no collection. Only the first call reads them.
    fn cached_runs_and_unassigned_names(
        &self,
        session: &Session,
        storage: &Arc<dyn Storage>,
    ) -> Result<Arc<CommonContents>> {
        // The lock is held during the read, so that jobs which run at the same time read only once.
        let mut all = self.0.lock();
        let place = storage.path("");
        if let Some(known) = all.get(&place) {
            return Ok(known.clone());
        }
        let common = Arc::new(CommonContents {
            folder: (!is_remote(&place)).then(|| storage.clone()),
            runs: Runs::read(session, &**storage, None)?.0,
            unassigned: file_names_without_collection(&storage.list("")?.into_iter().collect()),
        });
        all.insert(place, common.clone());
        Ok(common)
    }
}

/// The file names in `all` that show no collection, such as those of renamed archives, with their hidden files.
fn file_names_without_collection(all: &BTreeMap<String, u64>) -> BTreeMap<String, u64> {
    let mut found = BTreeMap::new();
    for (name, length) in all {
        if !name.starts_with('.') && split_collection_from_archive_name(name).is_none() {
            let start = format!(".{name}");
            let later = all.range(start.clone()..);
            let hidden = later.take_while(|(file, _)| file.starts_with(&start));
            found.extend(hidden.map(|(name, length)| (name.clone(), *length)));
            found.insert(name.clone(), *length);
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renamed_archive_keeps_its_hidden_files() {
        let renamed = [".old.json.verified.json", "old.json"];
        let others = [
            ".A_full_20260201_103000.json.verified.json",
            ".runs",
            "A_full_20260201_103000.json",
        ];
        let all = renamed.iter().chain(&others).map(|it| (it.to_string(), 1));
        let found = file_names_without_collection(&all.collect());
        assert_eq!(Vec::from_iter(found.keys()), renamed);
    }
}
