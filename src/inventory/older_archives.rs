//! Finds the archives before a given one: the one to use if it is damaged, and the one against which it has lost
//! objects.
//!
//! Only as many archives are opened as the answer needs, because a destination may have thousands.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::archive::{Archive, short_name};
use crate::catalog::{
    self, Entry, Halving, HistoryKey, PointSize, SUMMARY, Verification, is_half_or_more_lost,
    split_collection_from_archive_name,
};
use crate::error::Result;
use crate::inventory::archived::{Archived, archive_name_timestamp, timestamp_in_archive_name};
use crate::inventory::description::Description;
use crate::inventory::loss::Shrinkage;
use crate::inventory::new_archives::NewArchives;
use crate::inventory::parent_folder;
use crate::session::Session;
use crate::storage::{self, Storage};

/// The maximum number of older archives that are opened to decide on a warning.
const MOST_OPENED: usize = 60;

/// The file names in a folder or a bucket with archives, from which single archives are opened on demand.
struct ArchiveFolder {
    storage: Arc<dyn Storage>,
    names: BTreeSet<String>,
    /// The number of objects of each archive in the catalogue.
    counts: OnceCell<BTreeMap<String, u64>>,
}

impl ArchiveFolder {
    fn read(session: &Session, path: &Path) -> Result<Self> {
        // A warning or a hint is not worth a long wait.
        let storage = storage::open(path, &session.with_short_retries().context().policy)?;
        let names = storage
            .list("")?
            .into_iter()
            .map(|(name, _)| name)
            .collect();
        Ok(ArchiveFolder {
            storage,
            names,
            counts: OnceCell::new(),
        })
    }

    fn file_names_of_collection(
        &self,
        collection: &str,
    ) -> impl Iterator<Item = &String> + use<'_> {
        let start = short_name(collection) + "_";
        self.names
            .range(start.clone()..)
            .take_while(move |it| it.starts_with(&start))
    }

    /// True if older archives must be opened to decide on a warning about `later`. False if the catalogue file has all
    /// other archives of the collection, and none of them is much larger.
    fn warning_needs_older_archives(&self, later: &Entry) -> bool {
        let read = || -> BTreeMap<String, u64> {
            let entries = catalog::cached(&*self.storage)
                .unwrap_or_default()
                .into_iter();
            entries.map(|it| (it.file, it.object_count)).collect()
        };
        let mut others = self
            .file_names_of_collection(&later.collection)
            .filter(|name| {
                **name != later.file && timestamp_in_archive_name(name, &later.collection).is_some()
            });
        others.any(|name| {
            let count = self.counts.get_or_init(read).get(name);
            later.has_left_out_tenants()
                || count.is_none_or(|it| is_half_or_more_lost(*it, later.object_count))
        })
    }

    /// Returns the good archives of a collection whose names have an earlier time than `stamp`, newest first. At most
    /// `most` archives are examined.
    fn good_archives_before(
        &self,
        collection: &str,
        stamp: &str,
        most: usize,
    ) -> impl Iterator<Item = Description> + use<'_> {
        let stamped = self.file_names_of_collection(collection);
        let stamped =
            stamped.filter_map(|name| Some((timestamp_in_archive_name(name, collection)?, name)));
        let mut names: Vec<(&str, &String)> = stamped.filter(|&(other, _)| other < stamp).collect();
        names.sort_unstable();
        names.into_iter().rev().take(most).filter_map(|(_, name)| {
            let archive = self.read_description_if_good(name)?;
            if let Some(base) = &archive.outline.features.base {
                self.read_description_if_good(&base.name)
                    .filter(|it| it.entry.seal == base.seal)?;
            }
            Some(archive)
        })
    }

    /// Describes the archive `name`, unless it is missing or cannot be read.
    fn read_description(&self, name: &str) -> Option<Description> {
        let has_summary_file = self.names.contains(&SUMMARY.name(name));
        Description::read(&self.storage, name, has_summary_file).ok()?
    }

    /// Describes the archive `name` if it is complete, and no damage is known.
    fn read_description_if_good(&self, name: &str) -> Option<Description> {
        let found = self.read_description(name)?;
        let archived = Archived {
            verification: Verification::of(&*self.storage, name, &found.entry.seal).ok()?,
            entry: found.entry.clone(),
        };
        archived.status().is_good().then_some(found)
    }

    /// The good archives before `later` that have its collection, cluster and selection, whichever tenants they have
    /// left out, newest first. Opens at most `most`.
    fn earlier_archives_of_group(
        &self,
        later: &Entry,
        most: usize,
    ) -> impl Iterator<Item = Description> + use<'_> {
        let start = archive_name_timestamp(later.timestamp);
        let later = later.clone();
        let own = timestamp_in_archive_name(&later.file, &later.collection).unwrap_or(&start);
        let earlier = self.good_archives_before(&later.collection, own, most);
        earlier.filter(move |Description { entry, .. }| {
            HistoryKey::of(&later).includes(entry) && entry.contents == later.contents
        })
    }
}

/// Warns about each of the new `archives` that has lost half of the objects of the archive before it. Archives that
/// cannot be read are skipped without a warning.
pub(crate) fn warn_if_shrunk(session: &Session, archives: &[PathBuf], new: &NewArchives) {
    let mut folders: BTreeMap<&Path, Option<ArchiveFolder>> = BTreeMap::new();
    for path in archives {
        let folder = folders.entry(parent_folder(path));
        if let Some(folder) =
            folder.or_insert_with_key(|path| ArchiveFolder::read(session, path).ok())
            && new
                .cached_entry(path)
                .is_none_or(|later| folder.warning_needs_older_archives(&later))
            && let Some(later) = path
                .file_name()
                .and_then(|it| folder.read_description(it.to_str()?))
            && let Some(earlier) = (folder.earlier_archives_of_group(&later.entry, MOST_OPENED))
                .find(|it| object_counts_to_compare(it, &later).is_some())
        {
            let sizes = object_counts_to_compare(&earlier, &later);
            let earlier = earlier.entry;
            let later = later.entry;
            if let Some(halving) = sizes.and_then(|[before, after]| before.halving(&after)) {
                session.warn(
                    &Shrinkage {
                        later,
                        earlier,
                        halving,
                    }
                    .to_string(),
                );
            }
        }
    }
}

/// The sizes by which two archives of one history are compared: those of their restore points, or else their own if
/// both have left out the same tenants. Returns `None` if they cannot be compared.
fn object_counts_to_compare(earlier: &Description, later: &Description) -> Option<[PointSize; 2]> {
    let of_point = |it: &Description| {
        Some(PointSize::of_summary(
            &it.entry,
            it.origin.summary.as_ref()?,
        ))
    };
    let own = [earlier, later].map(|it| PointSize::exactly(it.entry.object_count));
    let points = of_point(earlier)
        .zip(of_point(later))
        .map(<[PointSize; 2]>::from);
    points.or(earlier
        .entry
        .has_same_selection(&later.entry)
        .then_some(own))
}

/// A good archive that can replace a damaged one.
pub(crate) struct OlderArchive {
    pub entry: Entry,
    pub path: PathBuf,
    /// The drop from the size of the damaged archive, if this one is known to have at most half of it.
    pub halving: Option<Halving>,
}

/// The next older good archive that can replace the one at `path`.
pub(crate) fn next_older_archive(session: &Session, path: &Path) -> Option<OlderArchive> {
    let folder = ArchiveFolder::read(session, parent_folder(path)).ok()?;
    let name = path.file_name()?.to_str()?;
    let (entry, sizes) = match folder.read_description(name) {
        Some(later) => {
            let older = folder
                .earlier_archives_of_group(&later.entry, usize::MAX)
                .next()?;
            let sizes = object_counts_to_compare(&older, &later);
            (older.entry, sizes)
        }
        // The archive cannot be opened. Only its name tells what it has held, and perhaps its header where that came
        // from.
        None => {
            let (collection, _) = split_collection_from_archive_name(name)?;
            let earlier = folder.good_archives_before(
                collection,
                timestamp_in_archive_name(name, collection)?,
                usize::MAX,
            );
            let earlier = earlier.map(|it| it.entry);
            let mut earlier =
                earlier.filter(|it| it.has_objects() && it.selection_by_user().is_empty());
            let older = match Archive::cluster_in_damaged_header(&folder.storage, name) {
                Some(cluster) => earlier.find(|it| it.cluster == cluster)?,
                None => {
                    let last = earlier.next()?;
                    let has_label = !last.cluster.is_empty() && !last.cluster.contains("://");
                    let is_alone = earlier
                        .take(MOST_OPENED)
                        .all(|it| it.cluster == last.cluster);
                    (is_alone && !has_label).then_some(last)?
                }
            };
            let catalogue = catalog::cached(&*folder.storage).unwrap_or_default();
            let sizes = catalogue
                .iter()
                .find(|it| it.file == name && it.has_same_selection(&older))
                .map(|later| [older.object_count, later.object_count].map(PointSize::exactly));
            (older, sizes)
        }
    };
    Some(OlderArchive {
        path: folder.storage.path(&entry.file),
        halving: sizes.and_then(|[older, damaged]| damaged.halving(&older)),
        entry,
    })
}
