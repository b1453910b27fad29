//! Reads a destination into the holdings that the catalogue decides on, and finds the archives that a user names.
//!
//! The *stock* is the destination as it was read, together with its holdings (`DestinationContents`).

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use jiff::Timestamp;

use crate::archive::encryption::{Recipients, keyring};
use crate::archive::{Archive, short_name};
use crate::catalog::{
    self, ACCEPTED, AWAITED, AwaitedTenantsMark, CatalogArchive, Choice, CollectionChoice,
    Condition, Entry, Holdings, RunRecord, split_collection_from_archive_name,
};
use crate::commands::inventory::archived::{
    Archived, Status, aliases_and_references, timestamp_in_archive_name,
};
use crate::commands::inventory::listing::{Listing, map_on_threads, unknown_collection_error};
use crate::commands::inventory::runs::{Runs, with_clusters_from_runs};
use crate::commands::inventory::tenants::tenants_of_archive;
use crate::commands::inventory::{accept_loss_command, open_existing_destination, quoted};
use crate::commands::session::Session;
use crate::count::some_of;
use crate::error::{Error, Kind, Result};
use crate::model::{Selector, is_meant};
use crate::storage::Storage;

/// Everything that was read from a destination. The archives of the listing have the same indexes in the holdings; the
/// unreadable ones follow.
pub(in crate::commands) struct DestinationContents {
    pub storage: Arc<dyn Storage>,
    pub listing: Listing,
    pub holdings: Holdings,
}

impl DestinationContents {
    pub fn read(session: &Session, from: &Path) -> Result<Self> {
        let storage = open_existing_destination(from, &session.context().policy)?;
        // The records are read before the archives, because an archive is there before a record names it.
        let Runs(runs) = Runs::read(session, &*storage, None)?;
        let listing = Listing::read(&storage)?;
        DestinationContents::from_listing(storage, listing, runs)
    }

    /// Reads only the archives and the hidden files of one collection. `runs` are those of the destination, oldest first.
    pub fn read_for_collection(
        storage: &Arc<dyn Storage>,
        collection: &str,
        runs: &[RunRecord],
    ) -> Result<Self> {
        let listing = Listing::read_for_collection(storage, collection, &[])?;
        let is_own = |file: &str| timestamp_in_archive_name(file, collection).is_some();
        let runs = runs.iter().map(|run| run.reduced_to_archives(is_own));
        DestinationContents::from_listing(storage.clone(), listing, runs.collect())
    }

    /// Takes the listing out and leaves an empty one, for a caller that filters it. The holdings stay, and the tenants
    /// of their archives can still be read.
    pub(super) fn take_listing(&mut self) -> Listing {
        std::mem::take(&mut self.listing)
    }

    /// The index of an archive in the holdings, if it lies at this destination.
    pub fn index_of_archive(&self, archive: &Archive) -> Option<usize> {
        let mut all = self.holdings.archives.iter();
        all.position(|it| it.entry.file == archive.place().1 && it.entry.seal == archive.hash())
    }

    pub(super) fn from_listing(
        storage: Arc<dyn Storage>,
        listing: Listing,
        runs: Vec<RunRecord>,
    ) -> Result<Self> {
        let mut archives = Vec::from_iter(
            listing
                .archives
                .iter()
                .map(|it| to_catalog_archive(&listing, it)),
        );
        for holding in &mut archives {
            let file = &holding.entry.file;
            if listing.has_hidden_file(AWAITED.file, file) {
                holding.restored = match AwaitedTenantsMark::read(&*storage, file) {
                    Err(error) if error.kind() == Kind::Difference => BTreeSet::new(),
                    mark => mark?.restored,
                };
            }
        }
        archives.extend(with_clusters_from_runs(
            unreadable_archives(&listing),
            &runs,
        ));
        Ok(DestinationContents {
            holdings: Holdings::new(archives, runs, Timestamp::now()),
            storage,
            listing,
        })
    }

    /// Adds to the holdings the aliases and references of the archives of version 2.0 that may be chosen for a restore,
    /// which requires opening them. An archive that needs a key which was not passed is skipped.
    pub fn load_aliases_and_references(
        &mut self,
        until: Option<Timestamp>,
        is_wanted: impl Fn(&Entry) -> bool,
    ) {
        let mut tried = BTreeSet::new();
        // There are two rounds, because references can lead the choice to another archive.
        for _ in 0..2 {
            let then = until.map(|time| self.holdings.snapshot_at_earlier_time(time));
            let choices =
                catalog::choose_archives_for_each_server(then.as_ref().unwrap_or(&self.holdings));
            let mut files = BTreeSet::new();
            for choice in &choices {
                let chosen = choice.collections.values().filter_map(|it| it.archive);
                files.extend(chosen.map(|at| &choice.holdings.entry_of_archive(at).file));
            }
            let holdings = &self.holdings;
            let mut places = Vec::from_iter(0..holdings.archives.len());
            places.retain(|at| {
                let CatalogArchive { entry, links, .. } = &holdings.archives[*at];
                let outline = self.listing.outlines.get(&entry.file);
                let is_encrypted = outline.is_some_and(|it| it.features.encryption.is_some());
                links.is_none()
                    && files.contains(&entry.file)
                    && is_wanted(entry)
                    && (!is_encrypted || keyring::has_secrets())
                    && tried.insert(*at)
            });
            if places.is_empty() {
                return;
            }
            let look = |at: usize| {
                let archive =
                    Archive::open_in(self.storage.clone(), &holdings.entry_of_archive(at).file);
                let has_summary = holdings.archives[at].summary.is_some();
                let listed =
                    |it: &Archive| (!has_summary).then(|| Arc::new(tenants_of_archive(it)));
                archive
                    .ok()
                    .map(|it| (aliases_and_references(&it), listed(&it)))
            };
            for (nth, found) in map_on_threads(&*self.storage, &places, look) {
                let holding = &mut self.holdings.archives[places[nth]];
                if let Some((links, tenants)) = found {
                    holding.links = links;
                    holding.tenants = tenants.unwrap_or(holding.tenants.clone());
                }
            }
        }
    }

    /// Returns the recipients for whom an archive is encrypted; `None` if it is not encrypted.
    pub fn encryption_recipients(&self, entry: &Entry) -> Option<&Recipients> {
        let features = &self.listing.outlines.get(&entry.file)?.features;
        features.encryption.as_ref().map(|it| &it.recipients)
    }

    /// Opens the archive of `entry`. If the archive is encrypted and no key was passed, only its unencrypted part is
    /// read.
    pub fn open_archive(&self, entry: &Entry) -> Result<Archive> {
        let outline = self.listing.outlines.get(&entry.file);
        let is_locked = self.encryption_recipients(entry).is_some() && !keyring::has_secrets();
        let mut found = self
            .listing
            .origins
            .get(&entry.file)
            .and_then(|it| it.opened.clone());
        if found.is_none() && (is_locked || outline.is_none()) {
            found = Archive::find_ours(&self.storage, &entry.file)?;
        }
        if let Some(found) = found.filter(|it| is_locked || it.is_readable()) {
            return Ok(found);
        }
        Archive::open_in(self.storage.clone(), &entry.file)
    }

    /// The warning for an archive that is `taken` because a newer one is not at the destination.
    pub(super) fn missing_newer_archive_warning(
        &self,
        choice: &Choice<'_>,
        chosen: &CollectionChoice<'_>,
        taken: usize,
    ) -> Option<String> {
        let missing = self.missing_newer_archive(choice, chosen)?;
        let file = &choice.holdings.entry_of_archive(taken).file;
        Some(format!(
            "`{file}` is used, because the newer `{missing}` is missing"
        ))
    }

    /// The name of an archive that is known to be newer than the newest usable one, and is not at the destination.
    fn missing_newer_archive<'a>(
        &'a self,
        choice: &Choice<'a>,
        chosen: &CollectionChoice<'_>,
    ) -> Option<&'a str> {
        let recorded = choice
            .newer_archive_recorded_but_missing(chosen)
            .filter(|it| !self.listing.names.contains_key(*it));
        recorded.or_else(|| {
            self.later_missing_archive_name(choice.holdings.entry_of_archive(chosen.newest?))
        })
    }

    /// Returns a phrase that says which later archive is damaged or missing, if the newest usable archive of a
    /// collection was made with `--activate-every`. Such backups promise to recover all that the last backup has seen,
    /// so a restore of the older archive is incomplete.
    pub fn describe_lost_later_archive(
        &self,
        choice: &Choice<'_>,
        chosen: &CollectionChoice<'_>,
    ) -> Option<String> {
        let archives = &choice.holdings.archives;
        archives[chosen.newest?]
            .summary
            .as_ref()?
            .backup
            .activate_every?;
        let newer = choice
            .newer_archives_passed_over(chosen, chosen.newest)
            .into_iter();
        let damaged = newer.map(|at| &archives[at]).find(|it| {
            matches!(it.condition, Condition::Damaged | Condition::Unreadable)
                && it.is_unfiltered_backup()
        });
        let damaged = damaged.map(|it| format!("`{}` is damaged", it.entry.file));
        damaged.or_else(|| {
            Some(format!(
                "`{}` is missing",
                self.missing_newer_archive(choice, chosen)?
            ))
        })
    }

    /// The name of the last archive after `entry` of which only the report is left. A backup of one collection leaves
    /// no other trace.
    fn later_missing_archive_name(&self, entry: &Entry) -> Option<&str> {
        let own = timestamp_in_archive_name(&entry.file, &entry.collection)?;
        let (stamp, file) = self
            .report_only_archives(&entry.collection)
            .filter_map(|it| Some((timestamp_in_archive_name(it, &entry.collection)?, it)))
            .max()?;
        // A report does not show its server, so it counts only if the destination has archives of a single one.
        (stamp > own && self.holdings.servers().len() == 1).then_some(file)
    }

    /// The names of the archives with objects of which only the report is left, among those that begin with the name of
    /// this `collection`.
    pub(super) fn report_only_archives(
        &self,
        collection: &str,
    ) -> impl Iterator<Item = &str> + use<'_> {
        let names = &self.listing.names;
        let start = format!(".{}_", short_name(collection));
        let hidden = names
            .range(start.clone()..)
            .map(|it| it.0)
            .take_while(move |it| it.starts_with(&start));
        let reported = hidden.filter_map(|it| {
            it[1..]
                .trim_end_matches(".age")
                .strip_suffix(".report.json")
        });
        reported.filter(|it| {
            !names.contains_key(*it) && split_collection_from_archive_name(it).is_some()
        })
    }

    /// Returns the names of the archives that a prune must keep, each with the reason: those that a restore would take,
    /// those that show a loss, and those with tenants that a server still awaits or has just got back. Their holders
    /// are not included.
    pub(super) fn archives_to_keep(&self, session: &Session) -> Result<BTreeMap<String, String>> {
        let (holdings, mut needed) = (&self.holdings, BTreeMap::new());
        let file = |at: usize| holdings.entry_of_archive(at).file.clone();
        for choice in catalog::choose_archives_for_each_server(holdings) {
            let why = "a restore needs it";
            needed.extend(
                choice
                    .archives_that_prune_must_keep()
                    .map(|at| (file(at), why.to_owned())),
            );
        }
        let until_accepted = |at: usize, why: &str| {
            let accept = accept_loss_command(&*self.storage, [holdings.entry_of_archive(at)]);
            (file(at), format!("{why}; to let it go, run `{accept}`"))
        };
        let why =
            "newer archives lack tenants, and may have lost half of the objects that it has read";
        let before_losses = holdings.archives_before_possible_losses().into_iter();
        needed.extend(before_losses.map(|at| until_accepted(at, why)));
        for awaited in self.awaited_tenants(&session.state)? {
            let why = "a restore has left some of its tenants missing";
            needed.extend([until_accepted(awaited.place, why)]);
        }
        let why = "tenants were restored from it, and no backup has read them since";
        needed.extend(
            self.archives_protected_by_marks()?
                .into_iter()
                .map(|at| (file(at), why.to_owned())),
        );
        let losses = holdings.losses.losses_protected_from_prune();
        for loss in &losses {
            let why = format!("it shows the loss since `{}`", file(loss.before));
            needed.insert(file(loss.proof), why);
        }
        let why = "half of its objects or more were lost after it";
        needed.extend(losses.iter().map(|it| until_accepted(it.before, why)));
        Ok(needed)
    }

    /// A note that names the servers besides `own` that have archives at this destination, if there are any.
    pub fn other_clusters_message(&self, own: &str) -> Option<String> {
        let clusters = self
            .holdings
            .archives
            .iter()
            .map(|it| it.entry.cluster.as_str());
        let others =
            BTreeSet::from_iter(clusters.filter(|it| !catalog::counts_for_cluster(it, own)));
        let first = quoted(others.first()?);
        Some(format!(
            "the archives of other clusters are neither counted nor deleted: {}; if this server \
             has taken the place of one, adopt its archives with `--cluster-label {first}`, or \
             with `cluster_label` in the profile",
            some_of(&Vec::from_iter(others))
        ))
    }

    /// Finds the archive that a user names by id, by file name or as `latest`. Warns if `latest` passes over a newer
    /// archive.
    pub(super) fn find_named_archive(&self, session: &Session, wanted: &str) -> Result<&Archived> {
        let place =
            catalog::find_archive_named_by_user(&self.holdings, wanted).map_err(|error| {
                let refusal = self
                    .listing
                    .refusal_among(|file| may_be_named(file, wanted));
                refusal
                    .filter(|_| error.kind() == Kind::NotFound)
                    .unwrap_or(error)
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

    /// Fails if using the archive at index `taken` would pass over a newer archive that may be intact, because only
    /// this process cannot read that archive.
    pub(super) fn refuse_unreadable_newer_archive(
        &self,
        choice: &Choice<'_>,
        chosen: &CollectionChoice<'_>,
        taken: usize,
    ) -> Result<()> {
        let (holdings, mut newer) = (
            choice.holdings,
            choice
                .newer_archives_passed_over(chosen, Some(taken))
                .into_iter(),
        );
        let refused = newer.find(|at| holdings.archives[*at].condition == Condition::Refused);
        let Some(error) =
            refused.and_then(|at| self.error_from_opening_archive(holdings.entry_of_archive(at)))
        else {
            return Ok(());
        };
        let Entry { file, id, .. } = holdings.entry_of_archive(taken);
        let older = format!(
            "to use the older `{file}`, name its id {id}, or pass --use-archive {id} with --latest or --all"
        );
        let hints: Vec<&str> = error.hint().into_iter().chain([older.as_str()]).collect();
        Err(Error::new(error.kind(), error.message()).with_hint(hints.join("; ")))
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
                    .any(|it| !it.1.archives.is_empty())
        };
        let unknown = names
            .iter()
            .find(|name| !choices.iter().any(|it| has_archives(it, name)));
        unknown.map_or(Ok(()), |name| Err(unknown_collection_error(name)))
    }

    /// The error with which the archive of this `entry` could not be opened, if there is one.
    pub fn error_from_opening_archive(&self, entry: &Entry) -> Option<&Error> {
        let mut all = self.listing.unreadable.iter();
        all.find(|it| it.0 == entry.file).map(|it| &it.1)
    }

    /// Fails if no archive of the `chosen` collection can be opened, because the collection would otherwise be left out
    /// without an error.
    pub(super) fn check_any_archive_readable(
        &self,
        holdings: &Holdings,
        chosen: &CollectionChoice<'_>,
    ) -> Result<()> {
        let mut all = chosen.archives.iter().map(|at| &holdings.archives[*at]);
        if all.clone().any(CatalogArchive::could_be_opened) {
            return Ok(());
        }
        let Some(error) = all
            .next_back()
            .and_then(|it| self.error_from_opening_archive(&it.entry))
        else {
            return Ok(());
        };
        let message = format!("no archive of `{}` can be read", chosen.collection);
        Err(match (error.kind(), error.hint()) {
            // The store refuses an archive that may be intact.
            (kind @ (Kind::SourceRefused | Kind::Unauthorised), Some(hint)) => {
                Error::new(kind, format!("{message}: {error}")).with_hint(hint)
            }
            _ => Error::new(Kind::Difference, message)
                .with_hint("back the collection up again, or name the other collections"),
        })
    }
}

/// True if the user's word `wanted` may mean the archive `file`, of which only that name is known.
fn may_be_named(file: &str, wanted: &str) -> bool {
    let split = split_collection_from_archive_name;
    match wanted.strip_prefix("latest:") {
        Some(name) => split(file).is_some_and(|it| is_meant(&short_name(name), it.0)),
        // An id, or a plain `latest`, may mean any archive.
        None => file == wanted || split(wanted).is_none(),
    }
}

fn to_catalog_archive(listing: &Listing, archived: &Archived) -> CatalogArchive {
    let condition = match archived.status() {
        Status::Verified | Status::Complete => Condition::Good,
        Status::Incomplete => Condition::Incomplete,
        Status::Bad => Condition::Damaged,
    };
    let mut holding = CatalogArchive::new(archived.entry.clone(), condition);
    let outline = listing.outlines.get(&archived.entry.file);
    holding.lacks_key =
        outline.is_some_and(|it| it.features.encryption.is_some()) && !keyring::has_secrets();
    holding.is_verified = archived.status() == Status::Verified;
    holding.is_accepted = listing.has_hidden_file(ACCEPTED, &holding.entry.file);
    if let Some(origin) = listing.origins.get(&holding.entry.file) {
        holding.finished = origin.finished.unwrap_or(holding.finished);
        holding.traits.clone_from(&origin.traits);
        holding.tenants = origin.tenants.clone();
        holding.summary.clone_from(&origin.summary);
        holding.links.clone_from(&origin.links);
    }
    holding
}

/// The archives that cannot be opened. Each is assigned to a collection by its file name, and to a server if all readable
/// archives of that collection come from one.
fn unreadable_archives(listing: &Listing) -> Vec<CatalogArchive> {
    let mut known: BTreeMap<String, (&str, &str)> = BTreeMap::new();
    let entries = listing.archives.iter().map(|it| &it.entry);
    for entry in entries.filter(|_| !listing.unreadable.is_empty()) {
        let own = (entry.collection.as_str(), entry.cluster.as_str());
        let found = known.entry(short_name(&entry.collection)).or_insert(own);
        if found.1 != own.1 {
            found.1 = "";
        }
    }
    let holding = |(file, error): &(String, Error)| {
        let mut entry = Entry::from_archive_name(file)?;
        if let Some((collection, cluster)) = known.get(&entry.collection) {
            (entry.collection, entry.cluster) = ((*collection).to_owned(), (*cluster).to_owned());
        }
        Some(match error.kind() {
            Kind::Difference => CatalogArchive::new(entry, Condition::Unreadable),
            _ => CatalogArchive::new(entry, Condition::Refused),
        })
    };
    listing.unreadable.iter().filter_map(holding).collect()
}

/// Returns the warnings for a restore that uses the archive at index `taken` although a newer archive exists, of the
/// whole collection or of a part. Newer archives of another collection behind the same alias cause no warning if
/// `is_restored` is true for that collection.
pub(super) fn skipped_newer_archive_warnings(
    choice: &Choice<'_>,
    chosen: &CollectionChoice<'_>,
    taken: usize,
    is_restored: impl Fn(&str) -> bool,
) -> Vec<String> {
    let (holdings, mut all) = (
        choice.holdings,
        choice.newer_archives_passed_over(chosen, Some(taken)),
    );
    all.retain(|at| {
        let collection = &holdings.entry_of_archive(*at).collection;
        collection == chosen.collection || !is_restored(collection)
    });
    let (whole, parts): (Vec<usize>, Vec<usize>) = all
        .iter()
        .partition(|at| holdings.archives[**at].is_unfiltered_backup());
    let is_sound = |at: &&usize| {
        holdings.archives[**at].is_usable_for_restore()
            && !holdings.timeline.is_dated_in_future(**at)
    };
    let named = [whole.iter().find(is_sound).or(whole.first()), parts.first()];
    named
        .into_iter()
        .flatten()
        .map(|at| skipped_newer_archive_message(holdings, taken, *at))
        .collect()
}

fn skipped_newer_archive_message(holdings: &Holdings, taken: usize, place: usize) -> String {
    let (file, newer) = (
        &holdings.entry_of_archive(taken).file,
        &holdings.archives[place],
    );
    let why = match (newer.condition, newer.entry.job_still_filling_collection()) {
        (Condition::Damaged | Condition::Unreadable, _) => "is damaged".to_owned(),
        (Condition::Refused, _) => "cannot be read".to_owned(),
        (_, Some(job)) => format!("was made while job {job} was still filling the collection"),
        (Condition::Incomplete, _) => "is incomplete".to_owned(),
        _ if holdings.timeline.is_dated_in_future(place) => {
            "is dated in the future; a clock is wrong".to_owned()
        }
        _ if !newer.is_unfiltered_backup() => {
            format!("holds only a part: {}", newer.entry.selection)
        }
        _ => {
            return format!("`{file}` is used, although `{}` is newer", newer.entry.file);
        }
    };
    format!(
        "`{file}` is used, because the newer `{}` {why}",
        newer.entry.file
    )
}

/// The paths of the archives that a user names at a destination: by id, by file name, `latest` or `latest:COLLECTION`.
pub fn find_archives(session: &Session, from: &Path, wanted: &[String]) -> Result<Vec<PathBuf>> {
    let stock = DestinationContents::read(session, from)?;
    stock.listing.warn_of_unusable_archives(session);
    stock.listing.check_has_archives(&*stock.storage)?;
    let find = |wanted: &String| {
        Ok(stock
            .storage
            .path(&stock.find_named_archive(session, wanted)?.entry.file))
    };
    wanted.iter().map(find).collect()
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
