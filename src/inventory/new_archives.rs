//! The archives that the backups of one command have made, and their destinations.
//!
//! The command opens none of them again for its own records. It reads and writes each catalogue once for all
//! collections.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::archive::Archive;
use crate::catalog::{self, Entry, RunRecord};
use crate::error::Result;
use crate::inventory::Listing;
use crate::inventory::archived::{entry_from_archive, read_catalog_entry_at};
use crate::inventory::related::SharedDestinations;
use crate::inventory::runs::Runs;
use crate::job::Verdict;
use crate::proof::IntactArchive;
use crate::session::{Outcome, Session};
use crate::storage::{MANIFEST, OpenStorageCache, Storage};
use crate::sync::Mutex;

#[derive(Default)]
pub(crate) struct NewArchives {
    pub places: OpenStorageCache,
    /// What the drills of the command share about their destination.
    pub destinations: SharedDestinations,
    /// The entries of the new archives, by their paths. Archives of version 2.0 are missing, because an entry cannot
    /// describe them.
    entries: Mutex<BTreeMap<PathBuf, Entry>>,
    /// The proofs of the archives that this attempt has verified, by their paths.
    proofs: Mutex<BTreeMap<PathBuf, IntactArchive>>,
    /// The paths of the archives that the command has finished and that count as complete.
    complete: Mutex<BTreeSet<PathBuf>>,
    /// The paths of the archives whose backups began before a restore into their collections.
    outdated: Mutex<BTreeSet<PathBuf>>,
    /// True once an archive was refused because it would not be encrypted.
    lacks_encryption: AtomicBool,
    /// The records of the runs at each destination, as the first job that needed them has read them.
    runs: Mutex<BTreeMap<PathBuf, Arc<Vec<RunRecord>>>>,
    /// The catalogue of each destination, as the first job that needed it has read it.
    catalogues: Mutex<BTreeMap<PathBuf, EntriesByCollection>>,
}

/// The entries of a catalogue by the names of their collections.
type EntriesByCollection = BTreeMap<String, Vec<Entry>>;

impl NewArchives {
    /// Remembers the catalogue entry of a new archive. Does nothing for an archive of version 2.0.
    pub fn remember_catalog_entry(&self, archive: &Archive) {
        if archive.locked_archive().is_none() {
            self.entries
                .lock()
                .insert(archive.path(), entry_from_archive(archive));
        }
    }

    pub(crate) fn keep_proof(&self, proof: IntactArchive) {
        self.proofs.lock().insert(proof.path().to_owned(), proof);
    }

    /// The proof of the archive at `path`; `None` unless this attempt has verified that archive.
    pub(crate) fn take_proof(&self, path: &Path) -> Option<IntactArchive> {
        self.proofs.lock().remove(path)
    }

    pub fn note_complete(&self, path: &Path) {
        self.complete.lock().insert(path.to_owned());
    }

    /// True if the command has finished the archive at `path`, and it counts as complete whatever its job's exit code.
    pub fn is_complete(&self, path: &Path) -> bool {
        self.complete.lock().contains(path)
    }

    /// True if the job with this `outcome` has succeeded, or is incomplete although its archive counts as complete.
    pub fn counts_as_success(&self, outcome: &Outcome) -> bool {
        let archive = outcome.archive.as_ref();
        outcome.exit_code == 0
            || outcome.exit_code == Verdict::Incomplete.exit_code()
                && archive.is_some_and(|it| self.is_complete(it))
    }

    pub fn note_outdated(&self, path: &Path) {
        self.outdated.lock().insert(path.to_owned());
    }

    /// True if the archive at `path` may hold what a restore has undone, so that it must not push older ones out.
    pub fn is_outdated(&self, path: &Path) -> bool {
        self.outdated.lock().contains(path)
    }

    pub fn note_missing_encryption(&self) {
        self.lacks_encryption.store(true, Ordering::Relaxed);
    }

    /// True if an archive of the command was refused because it would not be encrypted.
    pub fn lacks_encryption(&self) -> bool {
        self.lacks_encryption.load(Ordering::Relaxed)
    }

    /// The records of all runs at a destination, oldest first. They are read once for all collections of the command.
    pub fn runs_at_destination(
        &self,
        session: &Session,
        storage: &dyn Storage,
    ) -> Result<Arc<Vec<RunRecord>>> {
        if let Some(known) = self.runs.lock().get(&storage.path("")) {
            return Ok(known.clone());
        }
        let runs = Arc::new(Runs::read_every_record(session, storage)?.0);
        self.runs.lock().insert(storage.path(""), runs.clone());
        Ok(runs)
    }

    /// Lists the archives of one collection, which are recognised by the names that backups give them. Opens only those
    /// that were not in the catalogue when the command first read it.
    pub(crate) fn list_archives_of_collection(
        &self,
        storage: &Arc<dyn Storage>,
        collection: &str,
    ) -> Result<Listing> {
        let place = storage.path("");
        if !self.catalogues.lock().contains_key(&place) {
            let mut all = EntriesByCollection::new();
            for entry in catalog::cached(&**storage)? {
                all.entry(entry.collection.clone()).or_default().push(entry);
            }
            self.catalogues.lock().insert(place.clone(), all);
        }
        let known = (self.catalogues.lock().get(&place)).and_then(|it| it.get(collection).cloned());
        Listing::read_for_collection(storage, collection, &known.unwrap_or_default())
    }

    pub fn cached_entry(&self, path: &Path) -> Option<Entry> {
        self.entries.lock().get(path).cloned()
    }

    /// The catalogue entry of the archive at `path`, which lies in the root of `storage`. Fails if the archive is gone.
    pub fn get_or_read_entry(&self, storage: &Arc<dyn Storage>, path: &Path) -> Result<Entry> {
        match self.cached_entry(path) {
            Some(entry)
                if !storage.can_rename()
                    && storage.has_file(&format!("{}/{MANIFEST}", entry.file))? =>
            {
                Ok(entry)
            }
            _ => read_catalog_entry_at(storage, path),
        }
    }

    /// Adds the new archives that are in `storage` to its catalogue file.
    pub fn write_to_catalogue(&self, storage: &dyn Storage) -> Result<()> {
        let all = self.entries.lock().clone().into_iter();
        let here = all.filter(|(path, it)| *path == storage.path(&it.file));
        let new: BTreeMap<String, Entry> = here.map(|(_, it)| (it.file.clone(), it)).collect();
        // At an append-only destination, each backup would add a copy of the whole file. The next `backups ls` adds the
        // archives.
        if new.is_empty() || storage.is_append_only() {
            return Ok(());
        }
        catalog::remember(storage, |entries| {
            entries.retain(|entry| !new.contains_key(&entry.file));
            entries.extend(new.values().cloned());
        })
    }
}
