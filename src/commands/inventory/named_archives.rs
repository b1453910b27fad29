//! Finds the archives that a user names at a destination: by id, by file name, as `latest`, or by their collection.
//!
//! `catalog/naming.rs` says which archive a word means. This module adds the warnings and errors that need the listing,
//! such as that the store refuses an archive which the word may mean.

use std::path::{Path, PathBuf};

use crate::archive::short_name;
use crate::catalog::{self, Choice, split_collection_from_archive_name};
use crate::commands::inventory::archived::Archived;
use crate::commands::inventory::chooser::ChosenArchives;
use crate::commands::inventory::listing::unknown_collection_error;
use crate::commands::inventory::newer_archives::skipped_newer_archive_warnings;
use crate::commands::inventory::stock::DestinationContents;
use crate::commands::session::Session;
use crate::error::{Error, Kind, Remedy, Result};
use crate::model::{Selector, closest, is_meant};

impl DestinationContents {
    /// Finds the archive that a user names by id, by file name or as `latest`. Warns if `latest` passes over a newer
    /// archive.
    pub(super) fn find_named_archive(&self, session: &Session, wanted: &str) -> Result<&Archived> {
        let place =
            catalog::find_archive_named_by_user(&self.holdings, wanted).map_err(|mut error| {
                if let Some(name) = wanted.strip_prefix("latest:") {
                    error = self.with_similar_name(error, name);
                }
                let refusal = self
                    .listing
                    .refusal_among(|file| may_be_named(file, wanted));
                match refusal {
                    Some(refusal) if error.kind() == Kind::NotFound => refusal,
                    _ => self.listing.hint_at_unlisted(&*self.storage, error),
                }
            })?;
        let entry = self.holdings.entry_of_archive(place);
        if wanted.starts_with("latest") && wanted != entry.file {
            let choice = catalog::choose_archives_to_restore(&self.holdings, &entry.cluster);
            if let Some(chosen) = choice.collections.get(entry.collection.as_str()) {
                self.refuse_unreadable_newer_archive(&choice, chosen, place)?;
                let missing = self.missing_newer_archive_warning(&choice, chosen, place);
                for warning in missing.into_iter().chain(skipped_newer_archive_warnings(
                    &choice,
                    chosen,
                    place,
                    |_| false,
                )) {
                    session.warn(&warning);
                }
            }
        }
        Ok(&self.listing.archives[place])
    }

    /// Refuses a name or a pattern that matches no archive.
    pub(super) fn refuse_unmatched_patterns(
        &self,
        choices: &[Choice<'_>],
        names: &[String],
    ) -> Result<()> {
        let has_archives = |choice: &Choice<'_>, name: &String| {
            let selector = Selector {
                names: vec![name.clone()],
                ..Selector::default()
            };
            choice
                .collection_by_name_or_alias(name)
                .is_some_and(|it| !it.archives.is_empty())
                || choice
                    .selected_collections(&selector)
                    .iter()
                    .any(|(_, chosen)| !chosen.archives.is_empty())
        };
        let unknown = names
            .iter()
            .find(|name| !choices.iter().any(|it| has_archives(it, name)));
        unknown.map_or(Ok(()), |name| {
            Err(self.with_similar_name(unknown_collection_error(name), name))
        })
    }

    /// Records in the `error` about a collection without archives which one the user may have meant. The command
    /// decides whether to suggest it.
    fn with_similar_name(&self, error: Error, typed: &str) -> Error {
        let files = self.listing.names.keys().filter(|it| !it.starts_with('.'));
        let collections = files
            .filter_map(|it| split_collection_from_archive_name(it))
            .map(|(collection, _)| collection);
        let similar = closest(typed, collections);
        if error.kind() != Kind::NotFound || similar.is_some_and(|it| is_meant(typed, it)) {
            return error;
        }
        let remedy = Remedy::CorrectName {
            typed: typed.to_owned(),
            similar: similar.map(str::to_owned),
        };
        match error.hint().map(str::to_owned) {
            Some(hint) => error.with_remedy(remedy, hint),
            None => error,
        }
    }
}

/// True if the user's word `wanted` may mean the archive `file`, of which only that name is known.
fn may_be_named(file: &str, wanted: &str) -> bool {
    let split = split_collection_from_archive_name;
    match wanted.strip_prefix("latest:") {
        Some(name) => {
            split(file).is_some_and(|(collection, _)| is_meant(&short_name(name), collection))
        }
        // An id, or a plain `latest`, may mean any archive.
        None => file == wanted || split(wanted).is_none(),
    }
}

/// The paths of the archives that a user names at a destination: by id, by file name, `latest` or `latest:COLLECTION`.
pub fn find_archives(session: &Session, from: &Path, wanted: &[String]) -> Result<Vec<PathBuf>> {
    let stock = DestinationContents::read(session, from)?;
    stock.listing.warn_of_unusable_archives(session);
    let explain = |it| stock.listing.hint_at_unlisted(&*stock.storage, it);
    stock
        .listing
        .check_has_archives(&*stock.storage)
        .map_err(explain)?;
    let find = |wanted: &String| {
        Ok(stock
            .storage
            .path(&stock.find_named_archive(session, wanted)?.entry.file))
    };
    wanted.iter().map(find).collect()
}

impl ChosenArchives {
    /// Notes which of the `latest` archives, which that word has found at `from`, stand in for lost ones.
    pub fn note_older_copies(
        &mut self,
        session: &Session,
        from: &Path,
        latest: &[PathBuf],
    ) -> Result<()> {
        let stock = DestinationContents::read(session, from)?;
        for (place, archive) in stock.holdings.archives.iter().enumerate() {
            let path = stock.storage.path(&archive.entry.file);
            if latest.contains(&path) {
                let choice =
                    catalog::choose_archives_to_restore(&stock.holdings, &archive.entry.cluster);
                let older = stock.older_copy(&choice, place, None);
                self.older_copies.extend(older.map(|it| (path, it)));
            }
        }
        Ok(())
    }
}

/// Returns the path of the archive at a destination whose id or file name is exactly `word`, or that `latest` means.
/// Returns `None` if there is no such archive, because `word` may then be the name of a collection.
pub fn find_exactly(session: &Session, from: &Path, word: &str) -> Result<Option<PathBuf>> {
    let stock = DestinationContents::read(session, from)?;
    let is_latest = word == "latest" || word.starts_with("latest:");
    let is_named = |it: &Archived| it.entry.id == word || it.entry.file == word;
    if !is_latest && !stock.listing.archives.iter().any(is_named) {
        return Ok(None);
    }
    let found = stock.find_named_archive(session, word)?;
    Ok(Some(stock.storage.path(&found.entry.file)))
}

/// Finds the archive that a user names by id, by file name or as `latest`, and returns it with its path.
pub fn show_archive(session: &Session, from: &Path, wanted: &str) -> Result<(Archived, PathBuf)> {
    let stock = DestinationContents::read(session, from)?;
    stock.listing.warn_of_unusable_archives(session);
    let found = stock.find_named_archive(session, wanted)?;
    Ok((found.clone(), stock.storage.path(&found.entry.file)))
}
