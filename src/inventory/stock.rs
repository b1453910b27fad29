//! Reads a destination into the holdings that the catalogue decides on.
//!
//! The *stock* is the destination as it was read, together with its holdings (`DestinationContents`).

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;

use crate::archive::encryption::Recipients;
use crate::archive::{Archive, short_name};
use crate::catalog::{
    self, ACCEPTED, AWAITED, AwaitedTenantsMark, CatalogArchive, CollectionChoice, Condition,
    ENCRYPTED_ENDING, Entry, Holdings, REPORT, RunRecord, hidden_prefix,
    split_collection_from_archive_name,
};
use crate::count::some_of;
use crate::error::{Error, Kind, Result};
use crate::inventory::archived::{
    Archived, Status, aliases_and_references, timestamp_in_archive_name,
};
use crate::inventory::listing::{Listing, map_on_threads};
use crate::inventory::runs::{Runs, with_clusters_from_runs};
use crate::inventory::tenants::tenants_of_archive;
use crate::inventory::{open_existing_destination, quoted};
use crate::model::is_meant;
use crate::session::Session;
use crate::storage::Storage;

/// Everything that was read from a destination. The archives of the listing have the same indexes in the holdings; the
/// unreadable ones follow.
pub(crate) struct DestinationContents {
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
    /// which requires opening them. An archive that needs a key which was not passed is skipped, and marked as such.
    pub fn load_aliases_and_references(
        &mut self,
        until: Option<Timestamp>,
        is_wanted: impl Fn(&Entry) -> bool,
    ) -> Result<()> {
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
                links.is_none()
                    && files.contains(&entry.file)
                    && is_wanted(entry)
                    && !self.listing.lacks_key_for(&entry.file)
                    && tried.insert(*at)
            });
            if places.is_empty() {
                break;
            }

            let look = |at: usize| {
                let archive =
                    Archive::open_in(self.storage.clone(), &holdings.entry_of_archive(at).file);
                let has_summary = holdings.archives[at].summary.is_some();
                let listed =
                    |it: &Archive| (!has_summary).then(|| Arc::new(tenants_of_archive(it)));
                archive.map(|it| (aliases_and_references(&it), listed(&it)))
            };
            for (nth, found) in map_on_threads(&*self.storage, &places, look) {
                let holding = &mut self.holdings.archives[places[nth]];
                match found {
                    Ok((links, tenants)) => {
                        holding.links = links;
                        holding.tenants = tenants.unwrap_or(holding.tenants.clone());
                    }
                    Err(error) if error.is_failed_read() => return Err(error),
                    Err(error) => {
                        holding.lacks_key |= self.listing.is_wrong_key(&holding.entry.file, &error)
                    }
                }
            }
        }
        Ok(())
    }

    /// Loads the aliases of all collections if one of these `names` or patterns means no archived collection, and so may
    /// be an alias.
    pub fn load_aliases_for_unknown_names<'n>(
        &mut self,
        until: Option<Timestamp>,
        names: impl IntoIterator<Item = &'n str>,
    ) -> Result<()> {
        let is_known = |name: &str| {
            self.holdings.archives.iter().any(|archive| {
                let alias = archive.entry.alias_used_for_backup();
                is_meant(name, &archive.entry.collection)
                    || alias.is_some_and(|it| is_meant(name, it))
            })
        };
        if names.into_iter().all(is_known) {
            return Ok(());
        }
        self.load_aliases_and_references(until, |_| true)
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
        let is_locked = self.listing.lacks_key_for(&entry.file);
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

    /// Like [`DestinationContents::open_archive`], for a command that works without a key: also reads only the
    /// unencrypted part of an archive that the passed key does not open.
    pub fn open_as_far_as_key_allows(&self, entry: &Entry) -> Result<Archive> {
        match self.open_archive(entry) {
            Err(error) if self.listing.is_wrong_key(&entry.file, &error) => {
                Archive::find_ours(&self.storage, &entry.file)?.ok_or(error)
            }
            opened => opened,
        }
    }

    /// The names of the archives with objects of which only the report is left, among those that begin with the name of
    /// this `collection`.
    pub(super) fn report_only_archives(
        &self,
        collection: &str,
    ) -> impl Iterator<Item = &str> + use<'_> {
        let reported = self.reported_archives(collection);
        reported.filter(|it| !self.listing.names.contains_key(*it))
    }

    /// The names of the archives with objects that have a report, among those that begin with the name of this
    /// `collection`.
    pub(super) fn reported_archives(
        &self,
        collection: &str,
    ) -> impl Iterator<Item = &str> + use<'_> {
        let names = &self.listing.names;
        let start = hidden_prefix(&short_name(collection));
        let hidden = names
            .range(start.clone()..)
            .map(|(name, _)| name)
            .take_while(move |it| it.starts_with(&start));
        let reported =
            hidden.filter_map(|it| REPORT.stem_of(it.trim_end_matches(ENCRYPTED_ENDING)));
        reported.filter(|it| split_collection_from_archive_name(it).is_some())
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
        let others = Vec::from_iter(others);
        Some(format!(
            "the archives from other {} are neither counted nor deleted: {}; if this server \
             has taken the place of one, adopt its archives with `--cluster-label {first}`, or \
             with `cluster_label` in the profile",
            catalog::noun_for_clusters(&others),
            some_of(&others)
        ))
    }

    /// The error with which the archive of this `entry` could not be opened, if there is one.
    pub fn error_from_opening_archive(&self, entry: &Entry) -> Option<&Error> {
        self.listing.opening_error(&entry.file)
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
        all.clone()
            .try_for_each(|it| self.listing.check_was_read(&it.entry.file))?;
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

fn to_catalog_archive(listing: &Listing, archived: &Archived) -> CatalogArchive {
    let condition = match archived.status() {
        Status::Verified | Status::Complete => Condition::Good,
        Status::Incomplete => Condition::Incomplete,
        Status::Bad => Condition::Damaged,
    };
    let mut holding = CatalogArchive::new(archived.entry.clone(), condition);
    holding.lacks_key = listing.lacks_key_for(&archived.entry.file);
    holding.is_verified = archived.status() == Status::Verified;
    holding.is_accepted = listing.has_hidden_file(ACCEPTED, &holding.entry.file);
    holding.is_released = listing.has_hidden_file(catalog::RELEASED, &holding.entry.file);
    holding.is_spared = listing.has_hidden_file(catalog::SPARED, &holding.entry.file);
    if let Some(origin) = listing.origins.get(&holding.entry.file) {
        holding.finished = origin.finished.unwrap_or(holding.finished);
        holding.traits.clone_from(&origin.traits);
        holding.vectors.clone_from(&origin.vectors);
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
    if !listing.unreadable.is_empty() {
        for entry in entries {
            let own = (entry.collection.as_str(), entry.cluster.as_str());
            let found = known.entry(short_name(&entry.collection)).or_insert(own);
            if found.1 != own.1 {
                found.1 = "";
            }
        }
    }
    let holding = |(file, error): &(String, Error)| {
        let mut entry = Entry::from_archive_name(file)?;
        if let Some((collection, cluster)) = known.get(&entry.collection) {
            entry.collection = (*collection).to_owned();
            entry.cluster = (*cluster).to_owned();
        }
        Some(match error.kind() {
            Kind::Difference => CatalogArchive::new(entry, Condition::Unreadable),
            _ => CatalogArchive::new(entry, Condition::Refused),
        })
    };
    listing.unreadable.iter().filter_map(holding).collect()
}
