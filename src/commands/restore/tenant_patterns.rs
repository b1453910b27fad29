//! Divides the values of `--tenant`, here called words, among the archives of one restore.
//!
//! Each name or pattern must fit at least one collection, and each request keeps the words that fit its own. A
//! collection with tenants that none fits is taken out of the restore, because a request without words would restore
//! all its tenants. If an older archive of a collection has a tenant that the chosen one lacks, the tenant's data may
//! not be back whole, so the restore fails for it. The same holds if the chosen archive is much older than that of a
//! linked collection which has the tenant.

use std::collections::BTreeSet;

use jiff::SignedDuration;

use super::opening::OpenedArchives;
use crate::archive::Archive;
use crate::catalog::{CatalogArchive, TenantHash};
use crate::commands::request::{LeftOut, RestoreOptions};
use crate::commands::restore::archive_pages::archive_pages;
use crate::count::some_of;
use crate::error::{Error, Kind, Result};
use crate::inventory::points::TenantRestore;
use crate::inventory::{DestinationContents, format_to_minute};
use crate::model::{closest, matches_glob, selected_by};
use crate::printed::{self, Flag};
use crate::session::{Session, run_on_blocking_thread};

/// The difference in start times beyond which an archive counts as much older than another. It then cannot show which
/// tenants existed at the time of the newer archive.
const MUCH_OLDER: SignedDuration = SignedDuration::from_hours(12);

/// A collection with tenants, and the values of `--tenant` that match no tenant in its archive.
struct UnmatchedPatterns {
    /// The index of the collection's request among the opened archives.
    place: usize,
    request: RestoreOptions,
    archive: Archive,
    words: Vec<String>,
}

impl OpenedArchives {
    /// Gives each request the values of `--tenant` that match tenants in its archive, and refuses a value that matches
    /// none. `is_continued` is true if these are the archives of an unfinished job, whose first attempt has checked the
    /// values.
    pub async fn match_tenant_patterns(
        &mut self,
        session: &Session,
        is_continued: bool,
    ) -> Result<()> {
        let mut misfits = Vec::new();
        let mut fitting = BTreeSet::new();
        for (place, request) in self.requests.iter().enumerate() {
            if request.tenants.is_empty() {
                continue;
            }
            let Some(archive) = &request.opened else {
                continue;
            };
            // A single file of another program is judged when it is read.
            if !archive.is_ours() && self.requests.len() == 1 {
                return Ok(());
            }
            let Some(names) = tenants_of_archive(session, request, archive).await? else {
                continue;
            };

            let fits =
                |word: &String| !selected_by(word, names.iter().map(String::as_str)).is_empty();
            let (own, words): (Vec<_>, Vec<_>) = request.tenants.iter().cloned().partition(fits);
            fitting.extend(own);
            if !words.is_empty() {
                let request = request.clone();
                let archive = archive.clone();
                misfits.push(UnmatchedPatterns {
                    place,
                    request,
                    archive,
                    words,
                });
            }
        }

        if !is_continued && !misfits.is_empty() {
            let own = session.clone();
            let search = move || Ok((find_in_older_archives(&own, &misfits)?, misfits));
            let (older, searched) = run_on_blocking_thread(search).await?;
            misfits = searched;
            let mut words = misfits.iter().flat_map(|it| &it.words);
            if let Some(word) = words.find(|it| !fitting.contains(*it)) {
                let error = match older.iter().find(|it| it.word == *word) {
                    Some(found) => found.tenant_not_found_error(&older),
                    None => unmatched_pattern_error(word, &misfits),
                };
                return Err(error.with_nothing_written());
            }

            let part = |it: &MatchInOlderArchive| {
                let subject = format!("{}/{}", it.restore.collection, it.word);
                LeftOut::from_error(&subject, &it.tenant_not_found_error(&older))
            };
            self.left_out.extend(older.iter().map(part));
            for misfit in &misfits {
                let name = misfit.archive.header().collection.as_str();
                if older.iter().all(|it| it.restore.collection != name) {
                    self.left_out
                        .extend(self.failure_if_archive_predates_tenant(misfit)?);
                }
            }
        }

        self.drop_unmatched_patterns(session, &misfits);
        Ok(())
    }

    /// The failure for a collection whose archive lacks a tenant that a much newer archive of a linked collection has.
    /// The tenant was probably created in both, and the archive that had it for this collection is gone. `None` if
    /// there is no such tenant.
    fn failure_if_archive_predates_tenant(
        &self,
        misfit: &UnmatchedPatterns,
    ) -> Result<Option<LeftOut>> {
        let own = misfit.archive.header();
        let refers = |from: &Archive, to: &Archive| {
            let targets = from.last_definition().referred_collections()?;
            Ok::<_, Error>(targets.contains(&to.header().collection))
        };
        for newer in self.requests.iter().filter_map(|it| it.opened.as_ref()) {
            let theirs = newer.header();
            let has = |word: &&String| newer.tenants().iter().any(|it| it.name == **word);
            if misfit.archive.is_ours()
                && newer.is_ours()
                && theirs.started.duration_since(own.started) > MUCH_OLDER
                && let Some(word) = misfit.words.iter().find(has)
                && (refers(&misfit.archive, newer)? || refers(newer, &misfit.archive)?)
            {
                let message = format!(
                    "the archive of `{}` from {} lacks tenant `{word}`, which that of `{}` from {} has",
                    own.collection,
                    format_to_minute(own.started),
                    theirs.collection,
                    format_to_minute(theirs.started)
                );
                let hint = format!(
                    "choose a time at which both were saved; `{}` lists the archives",
                    printed::backups_ls()
                );
                let error = Error::new(Kind::NotFound, message).with_hint(hint);
                return Ok(Some(LeftOut::from_error(
                    &format!("{}/{word}", own.collection),
                    &error,
                )));
            }
        }
        Ok(None)
    }

    fn drop_unmatched_patterns(&mut self, session: &Session, misfits: &[UnmatchedPatterns]) {
        let mut places = BTreeSet::new();
        let mut untouched = Vec::new();
        for misfit in misfits {
            let words = &mut self.requests[misfit.place].tenants;
            if words.iter().all(|it| misfit.words.contains(it)) {
                let name = &misfit.archive.header().collection;
                let note = format!(
                    "the archive of `{name}` has none of these tenants, so it stays as it is"
                );
                session.emit_note(&note);
                places.insert(misfit.place);
                untouched.push(name.to_string());
            } else {
                words.retain(|it| !misfit.words.contains(it));
            }
        }
        self.remove_requests_at(&places);
        if let Some(first) = self.requests.iter_mut().find(|it| !it.tenants.is_empty()) {
            first.untouched = untouched;
        }
    }
}

/// The tenants that an archive has or lists; `None` for a collection without tenants.
async fn tenants_of_archive(
    session: &Session,
    request: &RestoreOptions,
    archive: &Archive,
) -> Result<Option<BTreeSet<String>>> {
    let mut names = BTreeSet::from_iter(archive.tenants().iter().map(|it| it.name.clone()));
    if !archive.is_ours() {
        let source = archive.source();
        let policy = session.context().policy;
        let mut pages = archive_pages(&policy, &source);
        while let Some(page) = pages.next().await? {
            session.stop.check()?;
            let keys = page
                .keys
                .iter()
                .chain(page.unreadable.iter().map(|it| &it.key));
            names.extend(keys.filter_map(|it| it.tenant.name()).map(str::to_owned));
        }
    }
    let schema = request
        .reshape
        .schema
        .as_ref()
        .unwrap_or(archive.last_definition());
    Ok((!names.is_empty() || schema.has_tenants()?).then_some(names))
}

/// A value of `--tenant` that matches tenants only in an older archive of a collection.
struct MatchInOlderArchive {
    word: String,
    message: String,
    /// The restore that brings the matching tenants back from the older archive.
    restore: TenantRestore,
    /// The flags that the printed restore takes over from the request.
    flags: Vec<Flag>,
}

impl MatchInOlderArchive {
    /// The error for this value of `--tenant`. The commands in its hint restore the matching tenants in `all`
    /// collections that had them, because these may refer to each other.
    fn tenant_not_found_error(&self, all: &[MatchInOlderArchive]) -> Error {
        let same = all.iter().filter(|it| it.word == self.word);
        let restores = Vec::from_iter(same.map(|it| it.restore.clone()));
        let commands = TenantRestore::printed_commands(&restores, &self.flags).into_iter();
        let names = Vec::from_iter(restores.iter().map(|it| it.collection.as_str()));
        let hint = format!(
            "to restore it from there, run {}, or choose an earlier backup with --at; to do without it, leave `{}` out of the command",
            Vec::from_iter(commands.map(|(_, command)| command)).join(" and "),
            names.join("`, `")
        );
        Error::new(Kind::NotFound, &self.message).with_hint(hint)
    }
}

/// Finds the values of `--tenant` that match tenants in an archive older than the chosen one. It does blocking I/O.
fn find_in_older_archives(
    session: &Session,
    misfits: &[UnmatchedPatterns],
) -> Result<Vec<MatchInOlderArchive>> {
    let chosen = misfits
        .iter()
        .filter(|it| it.request.is_restore_point && it.archive.is_ours());
    let mut found = Vec::new();
    if chosen.clone().next().is_none() {
        return Ok(found);
    }

    let stock = DestinationContents::read_for_restore_points(
        session,
        chosen.clone().map(|it| &it.archive),
    )?;
    for misfit in chosen {
        let earlier = stock
            .index_of_archive(&misfit.archive)
            .map(|at| stock.holdings.holder_candidates(at));
        let mut words = misfit.words.clone();
        for holding in earlier
            .iter()
            .flatten()
            .map(|at| &stock.holdings.archives[*at])
        {
            session.stop.check()?;
            if words.iter().all(|it| certainly_lacks_tenant(holding, it)) {
                continue;
            }

            let read = match stock.open_archive(&holding.entry) {
                Ok(older) => Some(backed_up_tenant_names(&older)),
                Err(error) if matches!(error.kind(), Kind::Exhausted | Kind::Interrupted) => {
                    return Err(error);
                }
                Err(_) => None,
            };
            let has_it = |word: &mut String| match &read {
                Some(names) => names.iter().any(|it| matches_glob(word, it)),
                None => holding
                    .tenants
                    .held
                    .as_ref()
                    .is_some_and(|it| it.contains_key(&TenantHash::from_name(word))),
            };
            found.extend(
                words
                    .extract_if(.., has_it)
                    .map(|word| misfit.suggest_older_archive_restore(holding, word)),
            );
        }
    }
    Ok(found)
}

fn certainly_lacks_tenant(holding: &CatalogArchive, word: &str) -> bool {
    !word.contains(['*', '?'])
        && !holding
            .tenants
            .may_hold_tenant(&TenantHash::from_name(word))
}

fn backed_up_tenant_names(archive: &Archive) -> Vec<String> {
    let skipped = archive.skipped_tenants();
    let names = archive.tenants().iter().map(|it| it.name.clone());
    names.filter(|it| !skipped.contains(it)).collect()
}

impl UnmatchedPatterns {
    /// Builds the message and the suggested restore for `word`, a value of `--tenant` that matches a tenant only in the
    /// `older` archive.
    fn suggest_older_archive_restore(
        &self,
        older: &CatalogArchive,
        word: String,
    ) -> MatchInOlderArchive {
        let name = self.archive.header().collection.as_str();
        let file = &older.entry.file;
        let message = format!(
            "the archive `{}` has no tenant `{word}`, but the older `{file}` of {} has it",
            self.archive.place().1,
            format_to_minute(older.entry.timestamp)
        );
        let restore = TenantRestore {
            collection: name.to_owned(),
            archive: self.request.archive.with_file_name(file),
            new_name: self.request.name.as_ref().map(ToString::to_string),
            tenants: BTreeSet::from([word.clone()]),
            // Collections that lack the same tenants share a command, whatever they refer to.
            ..TenantRestore::default()
        };
        MatchInOlderArchive {
            word,
            message,
            restore,
            flags: self.request.flags_for_same_work(&self.archive),
        }
    }
}

fn unmatched_pattern_error(word: &str, misfits: &[UnmatchedPatterns]) -> Error {
    let names = Vec::from_iter(
        misfits
            .iter()
            .map(|it| it.archive.header().collection.as_str()),
    );
    let message = match &names[..] {
        [name] => format!("the archive of collection `{name}` has no tenant `{word}`"),
        _ => format!(
            "none of the archives has a tenant `{word}`: {}",
            some_of(&names)
        ),
    };
    // A command that deletes must not be led to another tenant.
    let harmless = misfits.iter().filter(|it| !it.request.replace);
    let tenants = harmless.flat_map(|it| it.archive.tenants());
    let start = match closest(word, tenants.map(|it| it.name.as_str())) {
        Some(meant) => format!("did you mean `{meant}`? If"),
        None => "check the name; if".to_owned(),
    };
    Error::new(Kind::NotFound, message).with_hint(format!(
        "{start} the tenant was deleted before this backup, choose an earlier one with --from and --at"
    ))
}
