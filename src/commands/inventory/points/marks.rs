//! Says which archives the marks of restores protect, and removes the marks that are no longer needed.
//!
//! `catalog/restore_mark.rs` has the rules. A mark that no backup has seen protects the archives from which its tenants
//! were restored. Afterwards the summary of the newest archive names them, for as long as the mark counts.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;

use crate::archive::{Archive, short_name};
use crate::catalog::{RestoreMark, is_far_in_future, split_collection_from_archive_name};
use crate::commands::inventory::archived::{describe_backup_filters, timestamp_in_archive_name};
use crate::commands::inventory::listing::Listing;
use crate::commands::inventory::stock::DestinationContents;
use crate::commands::inventory::tenants::restore_point_summary;
use crate::error::Result;
use crate::storage::Storage;

impl DestinationContents {
    /// Reads the marks that restores have left at the destination, for all collections.
    pub fn read_restore_marks(&self) -> Result<Vec<RestoreMark>> {
        let names = self.listing.names.keys().map(String::as_str);
        RestoreMark::read_among(&*self.storage, names, |_| true)
    }

    /// Returns the indexes of the newest good archive of each history (collection, cluster and selection), by the short
    /// name of the collection.
    pub fn newest_archives_by_collection(&self) -> BTreeMap<String, Vec<usize>> {
        let mut all: BTreeMap<String, Vec<usize>> = BTreeMap::new();
        for place in self.holdings.newest_of_histories() {
            let collection = &self.holdings.entry_of_archive(place).collection;
            all.entry(short_name(collection)).or_default().push(place);
        }
        all
    }

    /// The archives from which tenants were restored that no complete backup has read since.
    pub(in crate::commands::inventory) fn archives_protected_by_marks(
        &self,
    ) -> Result<BTreeSet<usize>> {
        let (holdings, newest) = (&self.holdings, self.newest_archives_by_collection());
        let summaries = newest
            .values()
            .flatten()
            .flat_map(|at| &holdings.archives[*at].summary);
        let counting = summaries.flat_map(|it| &it.counting_marks);
        let mut ids = BTreeSet::from_iter(counting.map(|it| it.source.clone()));
        let mut whole_collections = BTreeSet::new();
        for mark in self.read_restore_marks()? {
            if newest
                .get(&mark.short_name)
                .is_some_and(|it| holdings.is_mark_unseen(&mark, it))
            {
                ids.extend(mark.sources().map(|it| it.id.clone()));
                whole_collections.extend(mark.is_damaged.then_some(mark.short_name));
            }
        }
        let is_source = |at: &usize| {
            let entry = holdings.entry_of_archive(*at);
            !entry.id.is_empty() && ids.contains(&entry.id)
                || whole_collections.contains(&short_name(&entry.collection))
        };
        Ok((0..holdings.archives.len()).filter(is_source).collect())
    }

    /// Deletes from the destination each of these restore `marks` whose tenants a backup has since read or found
    /// deleted.
    pub fn remove_obsolete_marks(&self, marks: &[RestoreMark]) -> Result<()> {
        let newest = self.newest_archives_by_collection();
        for mark in marks {
            let own = newest.get(&mark.short_name).map_or(&[][..], Vec::as_slice);
            // An archive that cannot be opened now may be the only one that needs the mark.
            let is_unclear = own.is_empty() && !self.listing.unreadable.is_empty();
            if !is_unclear && self.holdings.is_mark_spent(mark, own) {
                mark.remove(&*self.storage)?;
            }
        }
        Ok(())
    }
}

/// Removes the marks at a destination that are no longer needed. Opens archives only if there are marks.
pub(in crate::commands::inventory) fn remove_obsolete_restore_marks(
    storage: &Arc<dyn Storage>,
) -> Result<()> {
    let names = BTreeMap::from_iter(storage.list("")?);
    let marks = RestoreMark::read_among(&**storage, names.keys().map(String::as_str), |_| true)?;
    if marks.is_empty() {
        return Ok(());
    }
    let is_marked = |name: &str| {
        let collection = split_collection_from_archive_name(name).map(|it| it.0);
        marks
            .iter()
            .any(|it| Some(it.short_name.as_str()) == collection)
    };
    let listing = Listing::read_from_listed_names(storage, names, &[], is_marked)?;
    DestinationContents::from_listing(storage.clone(), listing, Vec::new())?
        .remove_obsolete_marks(&marks)
}

/// True if `archive` is the last backup of its whole collection at this destination, and was made of the server at
/// `address`. Restoring such an archive writes only what the newest holders have anyway. No other archive is opened.
pub(in crate::commands) fn is_newest_backup_of_server(
    storage: &dyn Storage,
    archive: &Archive,
    address: &str,
) -> Result<bool> {
    let (header, file) = (archive.header(), archive.place().1);
    let collection = header.collection.as_str();
    let is_own_server = header.options.cluster == address
        || restore_point_summary(archive).is_some_and(|it| it.backup.address == address);
    if !is_own_server
        || !describe_backup_filters(&header.options).is_empty()
        || is_far_in_future(header.started, Timestamp::now())
        || storage.path(file) != archive.path()
    {
        return Ok(false);
    }
    let names = storage.list_starting(&format!("{}_", short_name(collection)))?;
    let last = names
        .iter()
        .filter_map(|it| timestamp_in_archive_name(&it.0, collection))
        .max();
    Ok(last.is_some() && last == timestamp_in_archive_name(file, collection))
}
