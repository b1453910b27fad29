//! Lists the archives at a destination.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use jiff::Timestamp;

use crate::archive::{Archive, Outline, short_name};
use crate::catalog::{
    self, AliasesAndReferences, DrillMark, Entry, TenantsOfArchive, Verification,
};
use crate::commands::inventory::archived::{Archived, entry, links};
use crate::commands::inventory::tenants::tenants;
use crate::commands::inventory::{Scope, open};
use crate::commands::session::Session;
use crate::count::some_of;
use crate::error::{Error, Kind, Result};
use crate::model::is_meant;
use crate::storage::{MANIFEST, Staging, Storage};

/// The number of archives that are opened at the same time in a folder.
const IN_FOLDER: usize = 8;

/// The same in an object store, whose answers take longer.
const IN_STORE: usize = 32;

/// The archives at a destination, by collection and time.
#[derive(Default)]
pub struct Listing {
    /// The archives that could be opened.
    pub archives: Vec<Archived>,
    /// The names of the others that look like archives, with the reasons.
    pub unreadable: Vec<(String, Error)>,
    /// All names at the destination.
    pub(super) names: BTreeMap<String, u64>,
    /// The drills, oldest first. Only [`list_archives`] reads them.
    pub(crate) drills: Vec<DrillMark>,
    /// Also those of archives that were narrowed out.
    pub(super) outlines: Outlines,
    /// The differentials whose base is missing or damaged, each with a warning.
    orphans: Vec<String>,
    /// By the names of the archives that were opened.
    pub(super) origins: BTreeMap<String, Origin>,
}

/// What the header of an archive says beyond its entry.
pub(super) struct Origin {
    /// Its own collection, also after it was filed under an alias.
    pub collection: String,
    pub traits: Vec<String>,
    pub largest_part: Option<String>,
    pub finished: Option<Timestamp>,
    pub tenants: Arc<TenantsOfArchive>,
    /// True if it was made together with those of other collections.
    pub is_of_run: bool,
    pub links: Option<AliasesAndReferences>,
    /// The last archive of each collection in a store stays open, because that saves several requests.
    pub opened: Option<Archive>,
}

impl Origin {
    fn of(archive: &Archive, stays_open: bool) -> Self {
        Origin {
            opened: stays_open.then(|| archive.clone()),
            traits: archive.header().options.incarnation.clone(),
            largest_part: largest_part(archive),
            finished: archive.header().finished,
            collection: archive.header().collection.to_string(),
            tenants: Arc::new(tenants(archive)),
            is_of_run: !archive.header().options.group.is_empty(),
            links: links(archive),
        }
    }
}

/// The outlines of the archives of version 2.0, by their names.
pub(super) type Outlines = BTreeMap<String, Outline>;

impl Listing {
    /// Opens every archive at the destination.
    pub(super) fn read(storage: &Arc<dyn Storage>) -> Result<Self> {
        Listing::with(storage, &[], |_| true)
    }

    /// Opens the archives that have the names which backups of this collection give.
    pub(in crate::commands) fn of_collection(
        storage: &Arc<dyn Storage>,
        collection: &str,
    ) -> Result<Self> {
        let start = short_name(collection);
        let is_wanted = |name: &str| {
            let rest = name.strip_prefix(&start).unwrap_or_default();
            rest.starts_with("_full_") || rest.starts_with("_diff_")
        };
        let mut names = BTreeMap::from_iter(storage.list_starting(&format!("{start}_"))?);
        names.extend(storage.list_starting(&format!(".{start}_"))?);
        let mut listing = Listing::among(storage, names, &catalog::cached(&**storage)?, is_wanted)?;
        listing
            .archives
            .retain(|it| it.entry.collection == collection);
        Ok(listing)
    }

    /// Opens the archives with wanted names that are not among the `known` ones.
    pub(super) fn with(
        storage: &Arc<dyn Storage>,
        known: &[Entry],
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<Self> {
        Listing::among(
            storage,
            storage.list("")?.into_iter().collect(),
            known,
            is_wanted,
        )
    }

    pub(super) fn among(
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
        let known: BTreeMap<&str, &Entry> = known.iter().map(|it| (it.file.as_str(), it)).collect();
        let is_deleted: BTreeSet<String> = catalog::leftovers(names.keys().map(String::as_str))
            .into_iter()
            .collect();
        let stamps = BTreeSet::from_iter(
            shown
                .iter()
                .filter_map(|it| catalog::split_collection_from_archive_name(it.0)),
        );
        let (last, is_store) = (BTreeMap::from_iter(stamps), !storage.can_rename());
        let stays_open = |name: &str| {
            is_store
                && catalog::split_collection_from_archive_name(name)
                    .is_some_and(|it| last.get(it.0) == Some(&it.1))
        };
        let look =
            |(name, length): (&str, u64)| -> Result<Option<(Archived, Outline, Option<Origin>)>> {
                let known = known.get(name).filter(|entry| is_as_known(entry, length));
                let entry = match known.filter(|_| !is_deleted.contains(name)) {
                    Some(entry) => Some(((*entry).clone(), Outline::default(), None)),
                    None => Archive::find_ours(storage, name)?.map(|it| {
                        (
                            entry(&it),
                            it.outline(),
                            Some(Origin::of(&it, stays_open(name))),
                        )
                    }),
                };
                let Some((entry, outline, origin)) = entry else {
                    let reports = Staging::of(&**storage, name).reports();
                    let was_finished = reports.iter().any(|key| names.contains_key(key));
                    return match !is_deleted.contains(name)
                        && (was_finished || is_cut_short(&**storage, name, length)?)
                    {
                        true => Err(unrecognisable(&storage.path(name))),
                        false => Ok(None),
                    };
                };
                let is_verified = names.contains_key(&Verification::key(name));
                let verification = match is_verified {
                    true => Verification::of(&**storage, name, &entry.seal)?,
                    false => None,
                };
                let archived = Archived {
                    entry,
                    verification,
                };
                Ok(Some((archived, outline, origin)))
            };
        let mut listing = Listing::default();
        for (place, outcome) in in_parallel(&**storage, &shown, look) {
            match outcome {
                Ok(None) => {}
                Ok(Some((archived, outline, origin))) => {
                    let file = &archived.entry.file;
                    listing.origins.extend(origin.map(|it| (file.clone(), it)));
                    if outline != Outline::default() {
                        listing
                            .outlines
                            .insert(archived.entry.file.clone(), outline);
                    }
                    listing.archives.push(archived);
                }
                Err(error) => match error.kind() {
                    // It was deleted meanwhile.
                    Kind::NotFound => {}
                    // The storage cannot be reached, so nothing is known about any archive.
                    Kind::Exhausted | Kind::Interrupted => return Err(error),
                    _ => listing.unreadable.push((shown[place].0.to_owned(), error)),
                },
            }
        }
        listing
            .archives
            .sort_by_cached_key(|Archived { entry, .. }| {
                let as_full = match catalog::is_differential_archive_name(&entry.file) {
                    true => catalog::swap_full_and_diff_in_name(&entry.file),
                    false => entry.file.clone(),
                };
                (entry.collection.clone(), entry.timestamp, as_full)
            });
        listing.names = names;
        listing.find_orphans();
        Ok(listing)
    }

    pub(crate) fn outline(&self, archived: &Archived) -> Outline {
        let outline = self.outlines.get(&archived.entry.file);
        outline.cloned().unwrap_or_default()
    }

    /// What identifies the source of an archive; empty if nothing does.
    pub(super) fn traits(&self, entry: &Entry) -> &[String] {
        self.origins.get(&entry.file).map_or(&[], |it| &it.traits)
    }

    /// The archives of `col backup ALIAS` form one group under the name of the alias, whichever collections it has led
    /// to. Gives them the alias as their collection, unless the user's names and patterns mean only the collection itself.
    /// Such entries must not be stored.
    pub(super) fn file_under_aliases(&mut self, names: &[String]) {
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

    /// A differential without a sound base lacks objects.
    fn find_orphans(&mut self) {
        let sound = self.archives.iter().filter(|it| !it.has_failed());
        let sound = sound.map(|it| (it.entry.file.clone(), it.entry.seal.clone()));
        let sound: BTreeMap<String, String> = sound.collect();
        for Archived { entry, .. } in &mut self.archives {
            let outline = self.outlines.get(&entry.file);
            if let Some(base) = outline.and_then(|it| it.features.base.as_ref())
                && sound.get(&base.name) != Some(&base.seal)
            {
                entry.is_complete = false;
                self.orphans.push(format!(
                    "`{}` cannot be restored: its base `{}` is missing or damaged",
                    entry.file, base.name
                ));
            }
        }
    }

    /// Keeps only the archives that are meant. A name without an archive is an error.
    pub(super) fn narrow(&mut self, scope: &Scope) -> Result<()> {
        self.archives.retain(|archived| {
            let cluster = scope.cluster.as_ref();
            cluster.is_none_or(|cluster| archived.entry.cluster == *cluster)
        });
        let chosen = self.choose(&scope.collections)?;
        self.archives
            .retain(|archived| chosen.contains(&archived.entry.collection));
        Ok(())
    }

    /// Refuses a label or an address that no archive has.
    pub(super) fn check_cluster(&self, cluster: Option<&str>) -> Result<()> {
        let all = self.archives.iter().map(|it| it.entry.cluster.as_str());
        let all: BTreeSet<&str> = all.collect();
        let Some(cluster) = cluster.filter(|it| !all.is_empty() && !all.contains(it)) else {
            return Ok(());
        };
        let message = format!("there is no archive of cluster `{cluster}`");
        let hint = format!("there are archives of {}", some_of(&Vec::from_iter(all)));
        Err(Error::new(Kind::NotFound, message).with_hint(hint))
    }

    /// The collections that names or patterns select; all without any.
    fn choose(&self, patterns: &[String]) -> Result<BTreeSet<String>> {
        let all = self.archives.iter().map(|it| it.entry.collection.as_str());
        let all: BTreeSet<&str> = all.collect();
        let mut chosen = BTreeSet::new();
        for pattern in patterns {
            let found = Vec::from_iter(all.iter().copied().filter(|it| is_meant(pattern, it)));
            if found.is_empty() {
                return Err(no_archive_of(pattern));
            }
            chosen.extend(found.into_iter().map(str::to_owned));
        }
        match patterns.is_empty() {
            true => Ok(all.into_iter().map(str::to_owned).collect()),
            false => Ok(chosen),
        }
    }

    /// Warns about files that look like archives and count for nothing.
    pub(super) fn warn(&self, session: &Session) {
        for (_, error) in &self.unreadable {
            session.warn(&format!("an archive is ignored: {error}"));
        }
        self.orphans.iter().for_each(|it| session.warn(it));
    }

    /// Warns about a destination that may be the wrong one.
    pub(super) fn warn_if_empty(&self, session: &Session, storage: &dyn Storage) {
        if self.archives.is_empty() {
            session.warn(none_at(storage).message());
        }
    }
}

/// True for what a copy leaves of an archive if it stops. A backup that is unfinished has a hidden name or a marker file,
/// except at an append-only destination.
fn is_cut_short(storage: &dyn Storage, name: &str, length: u64) -> Result<bool> {
    if storage.is_append_only()
        || !Entry::from_archive_name(name).is_some_and(|it| it.has_given_name())
    {
        return Ok(false);
    }
    if !storage.is_folder(name)? {
        return Ok(length == 0 && name.contains(".json"));
    }
    // In this order: a running backup writes its manifest before it removes the marker.
    if name.contains('.') || Staging::of(storage, name).is_marked()? {
        return Ok(false);
    }
    let has = |file: &str| storage.has_file(&format!("{name}/{file}"));
    Ok(!(has(MANIFEST)? && has("metadata.json")?))
}

/// The error for an archive that was finished once, and no longer looks like one.
fn unrecognisable(path: &Path) -> Error {
    let message = format!(
        "`{}` is damaged: its header or its manifest is missing",
        path.display()
    );
    Error::new(Kind::Difference, message)
}

/// A document that was written again has another length. The length of a folder says nothing.
fn is_as_known(entry: &Entry, length: u64) -> bool {
    entry.format != "json" || entry.size == length
}

/// The path of the largest file in a folder archive.
fn largest_part(archive: &Archive) -> Option<String> {
    let files = match archive.envelope() {
        Some(envelope) => envelope.files(),
        None => &archive.trailer()?.integrity.frames,
    };
    let largest = files.iter().max_by_key(|it| (it.count > 0, it.length))?;
    Some(largest.path.clone()).filter(|it| !it.is_empty())
}

/// Applies `look` to all items by several threads; returns the results with the places of their items, in order.
pub(in crate::commands) fn in_parallel<T: Copy + Sync, R: Send>(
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

/// `backups ls`: the archives at a destination. Reads the catalogue file, opens the folders and the documents that it
/// lacks, and corrects it.
pub fn list_archives(session: &Session, from: &Path, scope: &Scope) -> Result<Listing> {
    let storage = open(from, &session.context().policy)?;
    let mut known = catalog::cached(&*storage)?;
    // Only a look into a folder shows whether it has lost a file.
    known.retain(|entry| entry.format == "json");
    let mut listing = Listing::with(&storage, &known, |_| true)?;
    let mut entries: Vec<Entry> = listing.archives.iter().map(|it| it.entry.clone()).collect();
    // An entry cannot express their features.
    entries.retain(|entry| !listing.outlines.contains_key(&entry.file));
    // Others may have added archives since then; these are found by the next list.
    let updated = catalog::remember(&*storage, |present| present.clone_from(&entries));
    if let Err(error) = updated {
        session.warn(&format!("the catalogue is not updated: {error}"));
    }
    listing.warn(session);
    listing.drills = DrillMark::read_marks_among_file_names(
        &*storage,
        listing.names.keys().map(String::as_str),
    )?;
    listing.warn_if_empty(session, &*storage);
    if !scope.collections.is_empty() {
        listing.file_under_aliases(&scope.collections);
    }
    listing.narrow(scope)?;
    Ok(listing)
}

/// The drills at a destination, oldest first.
pub(crate) fn list_drills(session: &Session, from: &Path) -> Result<Vec<DrillMark>> {
    DrillMark::read_all(&*open(from, &session.context().policy)?)
}

/// The error for a destination without archives.
pub(super) fn none_at(storage: &dyn Storage) -> Error {
    let path = storage.path("");
    let message = format!("there are no archives in `{}`", path.display());
    Error::new(Kind::NotFound, message).with_hint("check the destination that --from names")
}

/// The error for a name or a pattern that matches no archive.
pub(super) fn no_archive_of(pattern: &str) -> Error {
    if pattern.contains('/') {
        let message = format!("`{pattern}` is not the name of a collection");
        return Error::new(Kind::Usage, message).with_hint("pass a destination with --from");
    }
    Error::new(
        Kind::NotFound,
        format!("there is no archive of `{pattern}`"),
    )
    .with_hint("run `elysiactl backups ls` for a list of archives")
}
