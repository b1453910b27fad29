//! Says which archives the marks of restores protect, and removes the marks that are no longer needed.
//!
//! `catalog/restore_mark.rs` has the rules. A mark that no backup has seen protects the archives from which its tenants
//! were restored. Afterwards the summary of the newest archive names them, for as long as the mark counts.
//!
//! The functions at the end tell a restore, without opening other archives, whether it may need a mark.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use jiff::Timestamp;

use crate::archive::{Archive, short_name};
use crate::catalog::{
    RestoreMark, RunFiles, is_far_in_future, split_collection_from_archive_name, was_backup_made_at,
};
use crate::error::Result;
use crate::inventory::archived::{
    archive_name_timestamp, describe_backup_filters, entry_from_archive, timestamp_in_archive_name,
};
use crate::inventory::listing::Listing;
use crate::inventory::stock::DestinationContents;
use crate::inventory::tenants::restore_point_summary;
use crate::storage::{Staging, Storage};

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
    pub(in crate::inventory) fn archives_protected_by_marks(&self) -> Result<BTreeSet<usize>> {
        let holdings = &self.holdings;
        let newest = self.newest_archives_by_collection();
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
///
/// The marks of a collection stay while a backup of it is unfinished, because that backup may have read their tenants too
/// early. The finished archives are listed afterwards, so that one which is published meanwhile is among them.
pub(in crate::inventory) fn remove_obsolete_restore_marks(
    storage: &Arc<dyn Storage>,
) -> Result<()> {
    let hidden = storage.list_starting(".")?;
    let mut marks = RestoreMark::read_among(
        &**storage,
        hidden.iter().map(|(name, _)| name.as_str()),
        |_| true,
    )?;
    for collection in BTreeSet::from_iter(marks.iter().map(|it| it.short_name.clone())) {
        if has_unfinished_archive(&**storage, &collection)? {
            marks.retain(|it| it.short_name != collection);
        }
    }
    if marks.is_empty() {
        return Ok(());
    }
    let names = BTreeMap::from_iter(storage.list("")?);
    let is_marked = |name: &str| {
        let collection = split_collection_from_archive_name(name).map(|(collection, _)| collection);
        marks
            .iter()
            .any(|it| Some(it.short_name.as_str()) == collection)
    };
    let listing = Listing::read_from_listed_names(storage, names, &[], is_marked)?;
    DestinationContents::from_listing(storage.clone(), listing, Vec::new())?
        .remove_obsolete_marks(&marks)
}

/// True if a backup of the objects of `collection` is running or stopped at this destination.
pub(crate) fn has_unfinished_archive(storage: &dyn Storage, collection: &str) -> Result<bool> {
    let is_own = |name: &str| {
        split_collection_from_archive_name(name).is_some()
            && timestamp_in_archive_name(name, collection).is_some()
    };
    let start = format!("{}_", short_name(collection));
    let hidden = BTreeMap::from_iter(storage.list_starting(&format!(".{start}"))?);
    let mut staged = hidden
        .keys()
        .filter_map(|it| it.strip_prefix('.')?.strip_suffix(".partial"));
    if storage.can_rename() && staged.any(is_own) {
        return Ok(true);
    }
    for (name, _) in storage.list_starting(&start)? {
        let staging = Staging::of(storage, &name);
        let has_report = staging
            .report_file_keys()
            .iter()
            .any(|it| hidden.contains_key(it));
        if is_own(&name)
            && !has_report
            && (staging.is_unfinished()? || staging.is_unfinished_append_only_backup()?)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// True if a run at this destination has found the collection of `archive` deleted since that archive was made. Reads
/// only the records of later runs.
pub(crate) fn was_found_deleted_since(storage: &dyn Storage, archive: &Archive) -> Result<bool> {
    let entry = entry_from_archive(archive);
    let stamp = archive_name_timestamp(entry.timestamp);
    for files in RunFiles::list_all(storage)? {
        if files.has_started_since(&stamp)
            && let Some(run) = files.read_newest_record(storage, |_| ())?
            && run.has_found_deleted(&entry.cluster, &entry)
        {
            return Ok(true);
        }
    }
    Ok(false)
}

/// True if `archive` is the last backup of its whole collection at this destination, and was made of the server at
/// `address`. Restoring such an archive writes only what the newest holders have anyway. No other archive is opened.
pub(crate) fn is_newest_backup_of_server(
    storage: &dyn Storage,
    archive: &Archive,
    address: &str,
) -> Result<bool> {
    let header = archive.header();
    let file = archive.place().1;
    let collection = header.collection.as_str();
    let summary = restore_point_summary(archive);
    if !was_backup_made_at(&header.options.cluster, summary.as_ref(), address)
        || !describe_backup_filters(&header.options).is_empty()
        || is_far_in_future(header.started, Timestamp::now())
        || storage.path(file) != archive.path()
    {
        return Ok(false);
    }
    let names = storage.list_starting(&format!("{}_", short_name(collection)))?;
    let last = names
        .iter()
        .filter_map(|(name, _)| timestamp_in_archive_name(name, collection))
        .max();
    Ok(last.is_some() && last == timestamp_in_archive_name(file, collection))
}
