//! `--use-archive`: archives that take the place of the chosen ones of their collections.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use crate::catalog::{Entry, split_collection_from_archive_name};
use crate::error::{Error, Kind, Result};
use crate::inventory::archived::{read_catalog_entry_at, timestamp_in_archive_name};
use crate::inventory::parent_folder;
use crate::inventory::stock::DestinationContents;
use crate::live::lookup::absolute_path;
use crate::session::{Session, Unfinished};
use crate::storage;

pub(super) struct Replacement {
    pub entry: Entry,
    pub path: PathBuf,
}

impl Replacement {
    /// Opens the archives of `--use-archive` at these `paths`. Of two archives of a collection, only the later path is
    /// kept.
    pub fn read_from_paths(session: &Session, paths: &[PathBuf]) -> Result<Vec<Self>> {
        let mut all: Vec<Self> = Vec::new();
        for path in paths {
            let entry = read_catalog_entry(session, path)?;
            all.retain(|it| it.entry.collection != entry.collection);
            let path = path.clone();
            all.push(Replacement { entry, path });
        }
        Ok(all)
    }

    /// Opens the archives of `--use-archive` like [`Replacement::read_from_paths`]. An archive that lies at this
    /// destination gets the destination's spelling of its path, however the user has typed it.
    pub fn read_all_at_destination(
        session: &Session,
        stock: &DestinationContents,
        paths: &[PathBuf],
    ) -> Result<Vec<Self>> {
        let mut all = Replacement::read_from_paths(session, paths)?;
        for it in &mut all {
            let there = stock.storage.path(&it.entry.file);
            if absolute_path(&there)? == absolute_path(&it.path)? {
                it.path = there;
            }
        }
        Ok(all)
    }

    /// True if this is an archive of the collection `name`, or was saved by an alias with that name.
    pub fn is_for_collection(&self, name: &str) -> bool {
        self.entry.collection == name || self.entry.alias_used_for_backup() == Some(name)
    }

    pub fn collection_not_selected_error(&self) -> Error {
        let name = &self.entry.collection;
        let message = format!("--use-archive: `{name}` is not among the restored collections");
        Error::new(Kind::Usage, message).with_kept("nothing was changed")
    }
}

fn read_catalog_entry(session: &Session, path: &Path) -> Result<Entry> {
    let storage = storage::open(parent_folder(path), &session.context().policy)?;
    read_catalog_entry_at(&storage, path)
}

/// The path from which a file of a resumed job has moved to `new`, if its name does not tell its collection. The job
/// compares the checksums.
fn former_path(session: &Session, archives: &[&mut PathBuf], new: &Path) -> Option<PathBuf> {
    let mut paths = BTreeSet::from_iter(archives.iter().map(|it| it.as_path()));
    if paths.len() > 1 {
        paths.retain(|it| it.file_name() == new.file_name());
    }
    let old = paths.pop_first()?;
    if !paths.is_empty() {
        return None;
    }
    let is_nameless = split_collection_from_archive_name(old.file_name()?.to_str()?).is_none();
    let is_resumed = session.unfinished == Unfinished::Resume;
    (is_resumed
        && is_nameless
        && read_catalog_entry(session, old).is_err_and(|it| it.kind() == Kind::NotFound))
    .then(|| old.to_owned())
}

/// Replaces each of the `archives` by the archive of the same collection among the `replacements` of `--use-archive`.
/// Fails for a replacement whose collection has no archive in the list.
pub(crate) fn substitute_user_chosen_archives(
    session: &Session,
    mut archives: Vec<&mut PathBuf>,
    replacements: &[PathBuf],
) -> Result<()> {
    let mut others = Vec::new();
    for new in replacements {
        match former_path(session, &archives, new) {
            Some(old) => archives
                .iter_mut()
                .filter(|it| ***it == old)
                .for_each(|it| **it = new.clone()),
            None => others.push(new.clone()),
        }
    }
    for replacement in Replacement::read_from_paths(session, &others)? {
        let collection = &replacement.entry.collection;
        let holds_it = |path: &Path| match read_catalog_entry(session, path) {
            Ok(found) => found.collection == *collection,
            // The archive is damaged or gone, so only its name tells its collection.
            Err(_) => {
                let name = path.file_name().unwrap_or_default().to_string_lossy();
                timestamp_in_archive_name(&name, collection).is_some()
            }
        };
        let place = archives.iter_mut().find(|path| holds_it(path));
        let place = place.ok_or_else(|| replacement.collection_not_selected_error())?;
        **place = replacement.path;
    }
    Ok(())
}
