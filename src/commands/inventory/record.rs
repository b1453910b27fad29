//! Writes what `backups` reads later: the result of a verification, and the entry of a new archive.

use std::path::Path;

use jiff::Timestamp;

use crate::archive::Archive;
use crate::catalog::{self, Entry, Verification};
use crate::commands::inventory::archived::entry;
use crate::error::{Kind, Result};
use crate::storage::{self, hurried};

/// Records the result of a verification beside one of our archives.
pub(in crate::commands) fn verified(archive: &Archive, is_good: bool) -> Result<()> {
    verified_with(
        archive,
        is_good,
        archive.is_encrypted() && archive.is_readable(),
    )
}

/// Like [`verified`], for an archive that was opened without its key afterwards.
pub(in crate::commands) fn verified_with(
    archive: &Archive,
    is_good: bool,
    is_decrypted: bool,
) -> Result<()> {
    if !archive.is_ours() {
        return Ok(());
    }
    if !is_good {
        blame_base(archive)?;
    }
    let (storage, name) = archive.place();
    let earlier = Verification::of(&**storage, name, archive.hash())?;
    if earlier.as_ref().is_some_and(|it| it.differs_from_source) {
        return Ok(());
    }
    let is_decrypted = is_decrypted || earlier.is_some_and(|it| it.is_decrypted());
    let found = Verification::new(archive.hash(), is_good, Timestamp::now());
    found.decrypted(is_decrypted).save(&**storage, name)
}

/// Records that a new archive differs from its collection.
pub(in crate::commands) fn differs(archive: &Archive) -> Result<()> {
    blame_base(archive)?;
    let (storage, name) = archive.place();
    let mut found = Verification::new(archive.hash(), false, Timestamp::now());
    found.differs_from_source = true;
    found.save(&**storage, name)
}

/// The base of a damaged differential, if the damage is there. No other differential of it would help.
pub(in crate::commands) fn damaged_base(archive: &Archive) -> Option<Archive> {
    let is_damaged = |base: &Archive| base.verify().is_err_and(|it| it.kind() == Kind::Difference);
    archive.base().ok().flatten().filter(is_damaged)
}

fn blame_base(archive: &Archive) -> Result<()> {
    damaged_base(archive).map_or(Ok(()), |base| verified(&base, false))
}

/// Adds a new archive to the catalogue file at its destination, unless it has features, which an entry cannot express.
pub(in crate::commands) fn add(archive: &Archive) -> Result<()> {
    if archive.envelope().is_some() {
        return Ok(());
    }
    let (new, (storage, _)) = (entry(archive), archive.place());
    // Each backup would add a copy of the whole file. The next list adds the archive.
    if storage.is_append_only() {
        return Ok(());
    }
    catalog::remember(&**storage, |entries: &mut Vec<Entry>| {
        entries.retain(|entry| entry.file != new.file);
        entries.push(new.clone());
    })
}

/// Removes an archive that cannot be opened from the catalogue file, so that `backups ls` no longer shows it as good.
pub(in crate::commands) fn unreadable(archive: &Path) {
    let is_it = |entry: &Entry| archive.file_name() == Some(entry.file.as_ref());
    let forget = || -> Result<()> {
        let storage = storage::open(archive.parent().unwrap_or(Path::new("")), &hurried())?;
        if !catalog::cached(&*storage)?.iter().any(is_it) {
            return Ok(());
        }
        catalog::remember(&*storage, |entries| entries.retain(|entry| !is_it(entry)))
    };
    // It is only a cache, and a reader needs no permission to write.
    let _ = forget();
}
