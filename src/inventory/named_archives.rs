//! Finds the archives that a user names at a destination: by id, by file name, as `latest`, or by their collection.
//!
//! `catalog/naming.rs` says which archive a word means. This module adds the warnings and errors that need the listing,
//! such as that the store refuses an archive which the word may mean.

use std::path::{Path, PathBuf};

use crate::archive::short_name;
use crate::catalog::{self, Choice, Expected, Gap, split_collection_from_archive_name};
use crate::error::{Error, Kind, Remedy, Result};
use crate::inventory::archived::Archived;
use crate::inventory::expected::as_loss_of_last_archive;
use crate::inventory::freshness::is_awaiting_running_backup;
use crate::inventory::listing::{no_archives_error, unknown_collection_error};
use crate::inventory::newer_archives::skipped_newer_archive_warnings;
use crate::inventory::stand_ins::{OlderCopy, StandIns};
use crate::inventory::stock::DestinationContents;
use crate::model::{CollectionName, Selector, closest, is_meant};
use crate::session::Session;

impl DestinationContents {
    /// Finds the archive that a user names by id, by file name or as `latest`. Warns if `latest` passes over a newer
    /// archive.
    pub(super) fn find_named_archive(&self, session: &Session, wanted: &str) -> Result<&Archived> {
        self.find_and_judge_named_archive(session, wanted, &mut StandIns::default())
    }

    /// Like [`DestinationContents::find_named_archive`], and adds the archive to `stand_ins` if `latest` has found one.
    fn find_and_judge_named_archive(
        &self,
        session: &Session,
        wanted: &str,
        stand_ins: &mut StandIns,
    ) -> Result<&Archived> {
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
                let older = self.older_copy(&choice, chosen, place, None);
                let missing = older.as_ref().and_then(OlderCopy::missing_archive_warning);
                for warning in missing.into_iter().chain(skipped_newer_archive_warnings(
                    &choice,
                    chosen,
                    place,
                    |_| false,
                )) {
                    session.warn(&warning);
                }

                let path = self.storage.path(&entry.file);
                let shared = self.shared_name(&choice, chosen, &entry.file);
                stand_ins
                    .older_copies
                    .extend(older.map(|it| (path.clone(), it)));
                stand_ins.shared_names.extend(shared.map(|it| (path, it)));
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
        let error = self.listing.mention_hidden_aliases(error);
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
/// Also returns the stand-ins among the archives that `latest` has found.
pub(crate) fn find_archives_and_stand_ins(
    session: &Session,
    from: &Path,
    wanted: &[String],
) -> Result<(Vec<PathBuf>, StandIns)> {
    let mut stock = DestinationContents::read_for_choice(session, from)?;
    let latest = wanted.iter().filter_map(|it| it.strip_prefix("latest:"));
    stock.load_aliases_for_unknown_names(None, latest)?;
    stock.listing.warn_of_unusable_archives(session);
    let explain = |it| stock.listing.hint_at_unlisted(&*stock.storage, it);
    stock
        .listing
        .check_has_archives(&*stock.storage)
        .map_err(explain)?;

    let mut paths = Vec::new();
    let mut stand_ins = StandIns::default();
    for word in wanted {
        let found = stock.find_and_judge_named_archive(session, word, &mut stand_ins)?;
        paths.push(stock.storage.path(&found.entry.file));
    }
    Ok((paths, stand_ins))
}

/// Returns the path of the archive at a destination whose id or file name is exactly `word`, or that `latest` means.
/// Returns `None` if there is no such archive, because `word` may then be the name of a collection.
/// Also returns the archive as a stand-in if `latest` has found one.
pub(crate) fn find_exactly_with_stand_ins(
    session: &Session,
    from: &Path,
    word: &str,
) -> Result<(Option<PathBuf>, StandIns)> {
    let mut stock = DestinationContents::read_for_choice(session, from)?;
    stock.load_aliases_for_unknown_names(None, word.strip_prefix("latest:"))?;
    let mut stand_ins = StandIns::default();
    let is_latest = word == "latest" || word.starts_with("latest:");
    let is_named = |it: &Archived| it.entry.id == word || it.entry.file == word;
    if !is_latest && !stock.listing.archives.iter().any(is_named) {
        return Ok((None, stand_ins));
    }
    let found = stock.find_and_judge_named_archive(session, word, &mut stand_ins)?;
    Ok((Some(stock.storage.path(&found.entry.file)), stand_ins))
}

/// Finds the archive that a user names by id, by file name or as `latest`, and returns it with its path.
pub fn show_archive(session: &Session, from: &Path, wanted: &str) -> Result<(Archived, PathBuf)> {
    let mut stock = DestinationContents::read(session, from)?;
    stock.load_aliases_for_unknown_names(None, wanted.strip_prefix("latest:"))?;
    stock.listing.warn_of_unusable_archives(session);
    let found = stock.find_named_archive(session, wanted)?;
    Ok((found.clone(), stock.storage.path(&found.entry.file)))
}

/// The newest archive of each collection at a destination.
#[derive(Default)]
pub(crate) struct NewestArchives {
    pub paths: Vec<PathBuf>,
    pub stand_ins: StandIns,
    /// The collections of which no archive can be taken, each with the reason.
    pub failures: Vec<(String, Error)>,
}

/// Finds the archive that `latest:COLLECTION` means for each collection at a destination. Where that word means none,
/// because no archive is complete or several clusters have the collection, the last archive of each cluster is taken.
pub(crate) fn find_newest_archives(session: &Session, from: &Path) -> Result<NewestArchives> {
    let stock = DestinationContents::read_for_choice(session, from)?;
    stock.listing.warn_of_unusable_archives(session);
    let mut newest = NewestArchives::default();
    let choices = catalog::choose_archives_for_each_server(&stock.holdings);
    let everything = Selector {
        all: true,
        ..Selector::default()
    };
    let all = choices.iter().flat_map(|choice| {
        let expected = choice.expected_collections(&everything);
        expected.into_iter().map(move |it| (choice, it))
    });
    for (choice, Expected { chosen, gap, .. }) in all {
        let name = chosen.collection.to_owned();
        if let Some(gap) = gap
            && gap != Gap::Unusable
            && !is_awaiting_running_backup(session, choice, gap)
            && !choice.is_taken_over(&name, gap)
        {
            let error = stock.gap_error(choice, &name, gap, None);
            newest.failures.push((name, error));
            continue;
        }
        let Some(last) = chosen.archives.last() else {
            continue;
        };
        let last = &stock.holdings.archives[*last];
        let word = format!("latest:{name}");
        let entry = match stock.find_and_judge_named_archive(session, &word, &mut newest.stand_ins)
        {
            Ok(found) if found.entry.collection == name => &found.entry,
            // The name has become an alias of another collection.
            Ok(_) => &last.entry,
            Err(error)
                if matches!(error.kind(), Kind::NotFound | Kind::Usage)
                    && last.could_be_opened() =>
            {
                if let Some(place) = chosen.newest
                    && let Some(older) = stock.older_copy(choice, chosen, place, None)
                {
                    let entry = stock.holdings.entry_of_archive(place);
                    let path = stock.storage.path(&entry.file);
                    newest.stand_ins.older_copies.insert(path, older);
                    entry
                } else {
                    &last.entry
                }
            }
            Err(error) => {
                let names = std::slice::from_ref(&name);
                let error = as_loss_of_last_archive(session, from, names, error);
                newest.failures.push((name, error));
                continue;
            }
        };
        let path = stock.storage.path(&entry.file);
        if !newest.paths.contains(&path) {
            newest.paths.push(path);
        }
    }
    if newest.paths.is_empty() && newest.failures.is_empty() {
        let error = no_archives_error(&*stock.storage);
        return Err(stock.listing.hint_at_unlisted(&*stock.storage, error));
    }
    Ok(newest)
}

/// Returns the `names`, with the collection in the place of each alias that the archives at a destination record. An
/// alias by which a backup was made stays, because it selects those archives.
pub(crate) fn resolve_archived_aliases(
    session: &Session,
    from: &Path,
    names: &[String],
) -> Result<Vec<String>> {
    let mut stock = DestinationContents::read(session, from)?;
    stock.load_aliases_and_references(None, |_| true)?;
    let choices = catalog::choose_archives_for_each_server(&stock.holdings);
    let owner = |word: &String| {
        let name = CollectionName::parse(word).ok()?;
        let is_label = |it: &Archived| it.entry.alias_used_for_backup() == Some(name.as_str());
        if stock.listing.archives.iter().any(is_label) {
            return None;
        }
        let mut owners = choices.iter();
        let owner = owners.find_map(|it| it.collection_by_name_or_alias(name.as_str()))?;
        Some(owner.collection.to_owned())
    };
    let resolved = names
        .iter()
        .map(|it| owner(it).unwrap_or_else(|| it.clone()));
    Ok(resolved.collect())
}
