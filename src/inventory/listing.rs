//! Lists the archives at a destination.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use crate::archive::encryption::keyring;
use crate::archive::{FeatureOutline, short_name};
use crate::catalog::{self, DrillMark, Entry, HiddenFile, SUMMARY, Verification};
use crate::count::some_of;
use crate::error::{Error, Kind, Result};
use crate::inventory::archived::Archived;
use crate::inventory::description::{Description, Origin};
use crate::inventory::{Scope, open_existing_destination};
use crate::model::is_meant;
use crate::printed;
use crate::retry::pause_before_second_reading;
use crate::session::Session;
use crate::storage::{MANIFEST, Staging, Storage};

/// The number of archives that are opened at the same time in a folder.
const IN_FOLDER: usize = 8;

/// The number of archives that are opened at the same time in an object store, whose answers take longer than a
/// folder's.
const IN_STORE: usize = 32;

/// The archives at a destination, by collection and time.
#[derive(Default)]
pub struct Listing {
    /// The archives that could be opened.
    pub archives: Vec<Archived>,
    /// The names of the files that look like archives and cannot be opened, each with the error.
    pub unreadable: Vec<(String, Error)>,
    /// The names of all files and folders at the destination, with their lengths.
    pub(super) names: BTreeMap<String, u64>,
    /// The records of the drills at the destination, oldest first. Only [`list_archives`] reads them.
    pub(crate) drills: Vec<DrillMark>,
    /// The outlines of the archives of version 2.0, also of those that were removed from `archives` afterwards.
    pub(super) outlines: Outlines,
    /// The differentials whose bases are missing or damaged, each with the name of its base.
    orphans: BTreeMap<String, String>,
    /// The visible files and folders that are no finished archives of elysiactl.
    pub(super) others: Vec<String>,
    /// What is known about each opened archive beyond its catalogue entry, by the archive's name.
    pub(super) origins: BTreeMap<String, Origin>,
}

/// The outlines of the archives of version 2.0, by their names.
pub(super) type Outlines = BTreeMap<String, FeatureOutline>;

impl Listing {
    /// Opens every archive at the destination.
    pub(super) fn read(storage: &Arc<dyn Storage>) -> Result<Self> {
        Listing::read_matching_archives(storage, &[], |_| true)
    }

    /// Lists the archives of one collection, which are recognised by the names that backups give them. Opens all except
    /// those with a `known` catalogue entry.
    pub(crate) fn read_for_collection(
        storage: &Arc<dyn Storage>,
        collection: &str,
        known: &[Entry],
    ) -> Result<Self> {
        let start = short_name(collection);
        let is_wanted = |name: &str| {
            let rest = name.strip_prefix(&start).unwrap_or_default();
            rest.starts_with("_full_") || rest.starts_with("_diff_")
        };
        let mut names = BTreeMap::from_iter(storage.list_starting(&format!("{start}_"))?);
        names.extend(storage.list_starting(&catalog::hidden_prefix(&start))?);
        let mut listing = Listing::read_from_listed_names(storage, names, known, is_wanted)?;
        listing
            .archives
            .retain(|it| it.entry.collection == collection);
        Ok(listing)
    }

    /// Lists the archives whose names satisfy `is_wanted`. Opens all except those with a `known` catalogue entry.
    pub(super) fn read_matching_archives(
        storage: &Arc<dyn Storage>,
        known: &[Entry],
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Self> {
        Listing::read_from_listed_names(
            storage,
            storage.list("")?.into_iter().collect(),
            known,
            is_wanted,
        )
    }

    /// Like [`Listing::read_matching_archives`], but takes the `names` and lengths of the files instead of
    /// listing them.
    pub(super) fn read_from_listed_names(
        storage: &Arc<dyn Storage>,
        names: BTreeMap<String, u64>,
        known: &[Entry],
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Self> {
        let shown: Vec<(&str, u64)> = names
            .iter()
            .filter(|(name, _)| !name.starts_with('.') && is_wanted(name))
            .map(|(name, length)| (name.as_str(), *length))
            .collect();
        let reader = ArchiveReader {
            storage,
            names: &names,
            known: known.iter().map(|it| (it.file.as_str(), it)).collect(),
            deleted: BTreeSet::from_iter(catalog::leftovers(names.keys().map(String::as_str))),
        };

        let mut listing = Listing::default();
        for (name, outcome) in reader.read_all_and_confirm_faults(&shown) {
            match outcome {
                Ok(None) if reader.deleted.contains(name) => {}
                Ok(None) => listing.others.push(name.to_owned()),
                Ok(Some((archived, outline, origin))) => {
                    listing
                        .origins
                        .extend(origin.map(|it| (name.to_owned(), it)));
                    if outline != FeatureOutline::default() {
                        listing.outlines.insert(name.to_owned(), outline);
                    }
                    listing.archives.push(archived);
                }
                Err(error) => match error.kind() {
                    // It was deleted meanwhile.
                    Kind::NotFound => {}
                    // The storage cannot be reached, so nothing is known about any archive.
                    _ if error.is_inconclusive() => return Err(error),
                    _ => listing.unreadable.push((name.to_owned(), error)),
                },
            }
        }

        listing
            .archives
            .sort_by_cached_key(|Archived { entry, .. }| {
                let as_full = if catalog::is_differential_archive_name(&entry.file) {
                    catalog::swap_full_and_diff(&entry.file)
                } else {
                    entry.file.clone()
                };
                (entry.collection.clone(), entry.timestamp, as_full)
            });

        listing.names = names;
        listing.set_aside_differentials_of_unread_bases();
        listing.mark_differentials_without_base();
        Ok(listing)
    }

    /// True if the listing shows a hidden file of this kind beside `archive`.
    pub(super) fn has_hidden_file(&self, file: HiddenFile, archive: &str) -> bool {
        self.names.contains_key(&file.name(archive))
    }

    /// True if the listing shows the report of `archive`, plain or encrypted, which its backup writes at its end.
    pub(super) fn has_report(&self, archive: &str) -> bool {
        let plain = catalog::REPORT.name(archive);
        self.names.contains_key(&plain)
            || self
                .names
                .contains_key(&(plain + catalog::ENCRYPTED_ENDING))
    }

    /// True if the archive `file` is encrypted, and the command has no key.
    pub(super) fn lacks_key_for(&self, file: &str) -> bool {
        let outline = self.outlines.get(file);
        outline.is_some_and(|it| it.features.encryption.is_some()) && !keyring::has_user_secrets()
    }

    /// True if `error`, from opening the archive `file`, says that it is encrypted for another key.
    pub(super) fn is_wrong_key(&self, file: &str, error: &Error) -> bool {
        let outline = self.outlines.get(file);
        outline.is_some_and(|it| it.features.encryption.is_some())
            && error.kind() == Kind::Unauthorised
    }

    /// Adds to the `error` about a name without archives that it may be an alias, if a missing key hides aliases.
    pub(super) fn mention_hidden_aliases(&self, error: Error) -> Error {
        if error.kind() != Kind::NotFound || !self.outlines.keys().any(|it| self.lacks_key_for(it))
        {
            return error;
        }
        error.with_further_hint(
            "if that is an alias, pass --decrypt-with or --passphrase-file, because encrypted archives hide their aliases",
        )
    }

    /// True if the archive `file` is a differential whose base is missing or damaged.
    pub(super) fn lacks_base(&self, file: &str) -> bool {
        self.orphans.contains_key(file)
    }

    /// The error with which the archive `file` could not be opened, if there is one.
    pub(super) fn opening_error(&self, file: &str) -> Option<&Error> {
        let mut all = self.unreadable.iter();
        all.find(|(name, _)| name == file).map(|(_, error)| error)
    }

    /// Fails if the system or the store has failed to read the archive `file`, which may be intact.
    pub(super) fn check_was_read(&self, file: &str) -> Result<()> {
        match self.opening_error(file).filter(|it| it.is_failed_read()) {
            Some(error) => Err(Error::new(error.kind(), error.message()).with_hint(
                "run the command again; if the archive stays unreadable, move it out of its folder",
            )),
            None => Ok(()),
        }
    }

    /// Counts each differential as unread whose base could not be read. It would otherwise pass for incomplete.
    fn set_aside_differentials_of_unread_bases(&mut self) {
        for archived in std::mem::take(&mut self.archives) {
            let outline = self.outlines.get(&archived.entry.file);
            let base = outline.and_then(|it| it.features.base.as_ref());
            match base.map_or(Ok(()), |base| self.check_was_read(&base.name)) {
                Ok(()) => self.archives.push(archived),
                Err(error) => self.unreadable.push((archived.entry.file, error)),
            }
        }
    }

    /// The features and files that a listed archive shows without a key; empty if the listing has no outline of it.
    pub(crate) fn outline_of_archive(&self, archived: &Archived) -> FeatureOutline {
        let outline = self.outlines.get(&archived.entry.file);
        outline.cloned().unwrap_or_default()
    }

    /// The shard names and hashes that identify the source collection of an archive; empty if it has none.
    pub(crate) fn source_shard_names(&self, entry: &Entry) -> &[String] {
        self.origins.get(&entry.file).map_or(&[], |it| &it.traits)
    }

    /// Renames the collection in the entries of the archives of `col backup ALIAS` to that alias, so that those
    /// archives form one group, whichever collections the alias has pointed to. An entry stays unchanged if the user's
    /// `names` mean only the collection itself. The changed entries must not be stored.
    pub(super) fn relabel_alias_backups(&mut self, names: &[String]) {
        let is_named = |name: &str| names.iter().any(|it| is_meant(it, name));
        for entry in self.archives.iter_mut().map(|it| &mut it.entry) {
            let alias = entry.alias_used_for_backup();
            if let Some(alias) = alias.filter(|it| is_named(it) || !is_named(&entry.collection)) {
                entry.collection = alias.to_owned();
            }
        }
        self.archives
            .sort_by_cached_key(|it| (it.entry.collection.clone(), it.entry.timestamp));
    }

    /// Marks each differential whose base is missing or damaged as incomplete, and records a warning for it.
    fn mark_differentials_without_base(&mut self) {
        let sound = self
            .archives
            .iter()
            .filter(|it| !it.has_failed_verification());
        let sound = sound.map(|it| (it.entry.file.clone(), it.entry.seal.clone()));
        let sound: BTreeMap<String, String> = sound.collect();
        for Archived { entry, .. } in &mut self.archives {
            let outline = self.outlines.get(&entry.file);
            if let Some(base) = outline.and_then(|it| it.features.base.as_ref())
                && sound.get(&base.name) != Some(&base.seal)
            {
                entry.is_complete = false;
                self.orphans.insert(entry.file.clone(), base.name.clone());
            }
        }
    }

    /// Keeps only the archives that are in `scope`. A name without an archive is an error.
    pub(super) fn retain_archives_in_scope(&mut self, scope: &Scope) -> Result<()> {
        self.archives.retain(|archived| {
            let cluster = scope.cluster.as_ref();
            cluster.is_none_or(|cluster| archived.entry.cluster == *cluster)
        });
        let chosen = self.selected_collections(&scope.collections)?;
        self.archives
            .retain(|archived| chosen.contains(&archived.entry.collection));
        Ok(())
    }

    /// Fails if the listing has archives, but none of the cluster with this label or address.
    pub(super) fn check_cluster_has_archives(&self, cluster: Option<&str>) -> Result<()> {
        let all = self.archives.iter().map(|it| it.entry.cluster.as_str());
        let all: BTreeSet<&str> = all.collect();
        let Some(cluster) = cluster.filter(|it| !all.is_empty() && !all.contains(it)) else {
            return Ok(());
        };
        let message = format!("there is no archive of cluster `{cluster}`");
        let hint = format!("there are archives of {}", some_of(&Vec::from_iter(all)));
        Err(Error::new(Kind::NotFound, message).with_hint(hint))
    }

    /// The collections that the names or `patterns` select, or all collections if there are none.
    fn selected_collections(&self, patterns: &[String]) -> Result<BTreeSet<String>> {
        let all = self.archives.iter().map(|it| it.entry.collection.as_str());
        let all: BTreeSet<&str> = all.collect();
        let mut chosen = BTreeSet::new();
        for pattern in patterns {
            let found = Vec::from_iter(all.iter().copied().filter(|it| is_meant(pattern, it)));
            if found.is_empty() {
                return Err(self.mention_hidden_aliases(unknown_collection_error(pattern)));
            }
            chosen.extend(found.into_iter().map(str::to_owned));
        }
        if patterns.is_empty() {
            Ok(all.into_iter().map(str::to_owned).collect())
        } else {
            Ok(chosen)
        }
    }

    /// Warns about the archives that cannot be opened, and about differentials without a base.
    pub(super) fn warn_of_unusable_archives(&self, session: &Session) {
        for (_, error) in &self.unreadable {
            session.warn(&format!("an archive is ignored: {error}"));
        }
        for (file, base) in &self.orphans {
            session.warn(&format!(
                "`{file}` cannot be restored: its base `{base}` is missing or damaged"
            ));
        }
    }

    /// Fails if the listing has no archives: with the store's reason if it has refused one, which may be intact.
    pub(super) fn check_has_archives(&self, storage: &dyn Storage) -> Result<()> {
        if !self.archives.is_empty() {
            return Ok(());
        }
        Err(self
            .refusal_among(|_| true)
            .unwrap_or_else(|| no_archives_error(storage)))
    }

    /// The error with which the store has refused, or failed to read, the last archive whose name satisfies `is_wanted`.
    pub(super) fn refusal_among(&self, is_wanted: impl Fn(&str) -> bool) -> Option<Error> {
        let (_, error) = self.unreadable.iter().rfind(|(name, error)| {
            let is_refused = matches!(error.kind(), Kind::SourceRefused | Kind::Unauthorised);
            (is_refused || error.is_failed_read()) && is_wanted(name)
        })?;
        Some(Error::new(error.kind(), error.message()).with_hint_of(error))
    }

    /// Warns if the destination has no archives, because the user may have named the wrong destination.
    pub(super) fn warn_if_empty(&self, session: &Session, storage: &dyn Storage) {
        if self.archives.is_empty() {
            session.warn(no_archives_error(storage).message());
        }
    }
}

/// What a listing learns about one name: the archive, its outline, and its origin unless the catalogue file had it.
/// `None` stands for anything that is no finished archive of ours.
type Listed = Option<(Archived, FeatureOutline, Option<Origin>)>;

/// Reads the archives of one listing.
struct ArchiveReader<'a> {
    storage: &'a Arc<dyn Storage>,
    /// All names at the destination, with their lengths.
    names: &'a BTreeMap<String, u64>,
    /// The entries of the archives that need not be opened, by their names.
    known: BTreeMap<&'a str, &'a Entry>,
    /// The names of the archives whose deletion has begun.
    deleted: BTreeSet<String>,
}

impl ArchiveReader<'_> {
    /// Like [`ArchiveReader::read_all`], but an archive counts as damaged or missing only if a second reading agrees.
    fn read_all_and_confirm_faults<'n>(
        &self,
        shown: &[(&'n str, u64)],
    ) -> BTreeMap<&'n str, Result<Listed>> {
        let mut all = self.read_all(shown);
        let mut faulty = shown.to_vec();
        faulty.retain(|(name, _)| {
            let error = all.get(name).and_then(|it| it.as_ref().err());
            error.is_some_and(|it| matches!(it.kind(), Kind::Difference | Kind::NotFound))
                && !self.deleted.contains(*name)
        });
        if !faulty.is_empty() {
            pause_before_second_reading();
            all.extend(self.read_all(&faulty));
        }
        all
    }

    /// Reads the archives with these names and lengths, and returns the results sorted by name. The last archive of each
    /// collection comes first, and then the oldest, because the last may be a small differential. If either is large, the
    /// others are opened one by one.
    fn read_all<'n>(&self, shown: &[(&'n str, u64)]) -> BTreeMap<&'n str, Result<Listed>> {
        let split = catalog::split_collection_from_archive_name;
        let stamps = BTreeSet::from_iter(shown.iter().filter_map(|&(name, _)| split(name)));
        let last = BTreeMap::from_iter(stamps.iter().copied());
        let is_older = |name| {
            split(name).is_some_and(|(collection, stamp)| last.get(collection) != Some(&stamp))
        };
        let (older, first): (Vec<(&str, u64)>, Vec<_>) =
            shown.iter().partition(|(name, _)| is_older(name));

        let read_together = |some: &[(&'n str, u64)], stays_open: bool| {
            let read = |(name, length): (&'n str, u64)| {
                (
                    name,
                    self.read_archive_and_verification(name, length, stays_open),
                )
            };
            Vec::from_iter(
                map_on_threads(&**self.storage, some, read)
                    .into_iter()
                    .map(|(_, listed)| listed),
            )
        };
        let mut all = BTreeMap::from_iter(read_together(&first, !self.storage.can_rename()));

        let oldest = BTreeMap::from_iter(stamps.iter().rev().copied());
        let is_oldest = |name| {
            split(name).is_some_and(|(collection, stamp)| oldest.get(collection) == Some(&stamp))
        };
        let (oldest_ones, others): (Vec<(&str, u64)>, Vec<_>) =
            older.iter().partition(|(name, _)| is_oldest(name));
        for round in [oldest_ones, others] {
            let mut large = BTreeSet::new();
            let mut with_many_parts = BTreeSet::new();
            for (&name, listed) in &all {
                if let (Some((collection, _)), Ok(Some((_, _, Some(origin))))) =
                    (split(name), listed)
                {
                    large.extend(origin.is_large.then_some(collection));
                    with_many_parts.extend(origin.parts.are_many.then_some(collection));
                }
            }

            // A summary file saves the table of contents, but the parts are still listed.
            let is_costly = |name| {
                let costly = if self.has_summary_file(name) {
                    &with_many_parts
                } else {
                    &large
                };
                split(name).is_some_and(|(collection, _)| costly.contains(collection))
            };
            let (costly, cheap): (Vec<(&str, u64)>, Vec<_>) =
                round.iter().partition(|(name, _)| is_costly(name));

            all.extend(read_together(&cheap, false));
            for one in costly.chunks(1) {
                all.extend(read_together(one, false));
            }
        }
        all
    }

    fn has_summary_file(&self, name: &str) -> bool {
        self.names.contains_key(&SUMMARY.name(name)) && !self.deleted.contains(name)
    }

    /// Reads one archive and the result of its last verification.
    fn read_archive_and_verification(
        &self,
        name: &str,
        length: u64,
        stays_open: bool,
    ) -> Result<Listed> {
        let storage = self.storage;
        let is_deleted = self.deleted.contains(name);
        let known = self
            .known
            .get(name)
            .filter(|it| entry_fits_file_length(it, length) && !is_deleted);
        let found = match known {
            Some(entry) => Some(((*entry).clone(), FeatureOutline::default(), None)),
            None => Description::read(storage, name, self.has_summary_file(name))?.map(|mut it| {
                it.origin.opened.take_if(|_| !stays_open);
                (it.entry, it.outline, Some(it.origin))
            }),
        };
        let Some((entry, outline, origin)) = found else {
            let reports = Staging::of(&**storage, name).report_file_keys();
            let was_finished = reports.iter().any(|key| self.names.contains_key(key));
            if !is_deleted
                && (was_finished || is_partially_copied_archive(&**storage, name, length)?)
            {
                return Err(missing_header_error(&storage.path(name), was_finished));
            }
            return Ok(None);
        };
        let mut verification = None;
        if self.names.contains_key(&Verification::key(name)) {
            verification = Verification::of(&**storage, name, &entry.seal)?;
        }
        let archived = Archived {
            entry,
            verification,
        };
        Ok(Some((archived, outline, origin)))
    }
}

/// True if `name` is what an interrupted copy has left of an archive. An unfinished backup looks different: it has a
/// hidden name or a marker file, except at an append-only destination.
fn is_partially_copied_archive(storage: &dyn Storage, name: &str, length: u64) -> Result<bool> {
    if storage.is_append_only()
        || !Entry::from_archive_name(name).is_some_and(|it| it.has_given_name())
    {
        return Ok(false);
    }
    if !storage.is_folder(name)? {
        return Ok(length == 0 && name.contains(".json"));
    }
    // The marker is checked before the manifest, because a running backup writes its manifest before it removes the
    // marker.
    if name.contains('.') || Staging::of(storage, name).has_unfinished_marker()? {
        return Ok(false);
    }
    let has = |file: &str| storage.has_file(&format!("{name}/{file}"));
    Ok(!(has(MANIFEST)? && has("metadata.json")?))
}

/// The error for an archive that does not look like one. Unless it `was_finished`, it may be a copy or an append-only
/// backup that has not ended. In both cases, the kind of the error keeps `--replace` from taking an older archive.
fn missing_header_error(path: &Path, was_finished: bool) -> Error {
    let or_unfinished = if was_finished { "" } else { " or unfinished" };
    let message = format!(
        "`{}` is damaged{or_unfinished}: its header or its manifest is missing",
        path.display()
    );
    Error::new(Kind::Difference, message)
}

/// True if the cached `entry` may still describe an archive of this `length`. A single file that was written again has
/// another length; the length of a folder says nothing.
fn entry_fits_file_length(entry: &Entry, length: u64) -> bool {
    entry.format != "json" || entry.size == length
}

/// Calls `look` with each of the `items`, on as many threads as suit the `storage`. Returns the results with the
/// indexes of their items, in order.
pub(crate) fn map_on_threads<T: Copy + Sync, R: Send>(
    storage: &dyn Storage,
    items: &[T],
    look: impl Fn(T) -> R + Sync,
) -> Vec<(usize, R)> {
    let next = AtomicUsize::new(0);
    let work = || {
        let mut found = Vec::new();
        loop {
            let at = next.fetch_add(1, Ordering::Relaxed);
            match items.get(at) {
                Some(item) => found.push((at, look(*item))),
                None => return found,
            }
        }
    };
    let mut found = std::thread::scope(|scope| {
        let most = if storage.can_rename() {
            IN_FOLDER
        } else {
            IN_STORE
        };
        let threads = most.min(items.len().saturating_sub(1));
        let threads: Vec<_> = (0..threads).map(|_| scope.spawn(work)).collect();
        let mut found = work();
        for thread in threads {
            // A panic is reported by the thread itself and continues here.
            found.extend(
                thread
                    .join()
                    .unwrap_or_else(|cause| std::panic::resume_unwind(cause)),
            );
        }
        found
    });
    found.sort_by_key(|(at, _)| *at);
    found
}

/// Carries out `backups ls`: lists the archives at a destination. Reads the catalogue file, opens all folder archives
/// and the single-file archives that the catalogue lacks, and then updates the catalogue file.
pub fn list_archives(session: &Session, from: &Path, scope: &Scope) -> Result<Listing> {
    let storage = open_existing_destination(from, &session.context().policy)?;
    let mut known = catalog::cached(&*storage)?;
    // Folder archives are always opened, because only that shows whether one has lost a file. An archive that has
    // left out tenants is opened for the size of its restore point.
    known.retain(|entry| entry.format == "json" && !entry.has_left_out_tenants());
    let mut listing = Listing::read_matching_archives(&storage, &known, |_| true)?;
    let mut entries: Vec<Entry> = listing.archives.iter().map(|it| it.entry.clone()).collect();
    // Archives of version 2.0 are not cached, because an entry cannot express their features.
    entries.retain(|entry| !listing.outlines.contains_key(&entry.file));
    // Others may have added archives since then; these are found by the next list.
    let updated = catalog::remember(&*storage, |present| present.clone_from(&entries));
    if let Err(error) = updated {
        session.warn(&format!("the catalogue is not updated: {error}"));
    }
    listing.warn_of_unusable_archives(session);
    listing.drills = DrillMark::read_marks_among_file_names(
        &*storage,
        listing.names.keys().map(String::as_str),
    )?;
    listing.warn_if_empty(session, &*storage);
    listing.mention_unlisted(session, &*storage);
    if !scope.collections.is_empty() {
        listing.relabel_alias_backups(&scope.collections);
    }
    listing.retain_archives_in_scope(scope)?;
    Ok(listing)
}

/// The drills at a destination, oldest first.
pub(crate) fn list_drills(session: &Session, from: &Path) -> Result<Vec<DrillMark>> {
    DrillMark::read_all(&*open_existing_destination(
        from,
        &session.context().policy,
    )?)
}

/// The error for a destination without archives.
pub(super) fn no_archives_error(storage: &dyn Storage) -> Error {
    let path = storage.path("");
    let message = format!("there are no archives in `{}`", path.display());
    Error::new(Kind::NotFound, message).with_hint("check the destination that --from names")
}

/// The error for a name or a pattern that matches no archive.
pub(super) fn unknown_collection_error(pattern: &str) -> Error {
    if pattern.contains('/') {
        let message = format!("`{pattern}` is not the name of a collection");
        return Error::new(Kind::Usage, message).with_hint("pass a destination with --from");
    }
    Error::new(
        Kind::NotFound,
        format!("there is no archive of `{pattern}`"),
    )
    .with_hint(format!(
        "run `{}` for a list of archives",
        printed::backups_ls()
    ))
}
