//! Writes the files at a destination that the `backups` commands read later: the result of an archive's verification,
//! and the catalogue entry of a new archive.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;

use crate::archive::Archive;
use crate::catalog::{self, Entry, Verification};
use crate::commands::inventory::archived::entry_from_archive;
use crate::error::{Kind, Result};
use crate::storage::{self, Storage, hurried};

/// Records the result of a verification beside one of our archives.
pub(in crate::commands) fn save_verification(archive: &Archive, is_good: bool) -> Result<()> {
    save_verification_with_decrypted_flag(
        archive,
        is_good,
        archive.is_encrypted() && archive.is_readable(),
    )
}

/// Records the result of a verification like [`save_verification`], but is told whether the archive `is_decrypted`.
/// That is needed for an archive that was opened again without its key.
pub(in crate::commands) fn save_verification_with_decrypted_flag(
    archive: &Archive,
    is_good: bool,
    is_decrypted: bool,
) -> Result<()> {
    if !archive.is_ours() {
        return Ok(());
    }
    if is_good {
        unmark_repaired_base(archive)?;
    } else {
        mark_damaged_base(archive)?;
    }
    let earlier = last_verification(archive)?;
    let differs = earlier.as_ref().is_some_and(|it| it.differs_from_source);
    let is_decrypted = is_decrypted || earlier.is_some_and(|it| it.is_decrypted());
    write_verification_file(
        archive,
        &new_verification(archive, is_good, differs).with_decrypted(is_decrypted),
    )
}

/// Records that a new archive has failed its verification: it is damaged, or differs from its collection.
pub(in crate::commands) fn mark_failed_verification(archive: &Archive) -> Result<()> {
    if verification_finds_damage(archive) {
        return save_verification(archive, false);
    }
    write_verification_file(archive, &new_verification(archive, true, true))
}

/// Clears the recorded difference of an intact archive that once differed from its collection, and is now found equal
/// to it.
pub(in crate::commands) fn clear_recorded_difference(archive: &Archive) -> Result<()> {
    match last_verification(archive)?.filter(|it| it.is_intact) {
        Some(earlier) => write_verification_file(
            archive,
            &new_verification(archive, true, false).with_decrypted(earlier.is_decrypted()),
        ),
        None => Ok(()),
    }
}

fn last_verification(archive: &Archive) -> Result<Option<Verification>> {
    let (storage, name) = archive.place();
    Verification::of(&**storage, name, archive.hash())
}

fn new_verification(archive: &Archive, is_intact: bool, differs: bool) -> Verification {
    let mut found = Verification::new(archive.hash(), is_intact && !differs, Timestamp::now());
    (found.differs_from_source, found.is_intact) = (differs, is_intact && differs);
    found
}

fn write_verification_file(archive: &Archive, found: &Verification) -> Result<()> {
    found.save(
        &*storage_with_archive_permissions(archive)?,
        archive.place().1,
    )
}

/// Returns the storage of an archive's destination. If the Unix group may read the archive, the storage lets that group
/// read new files, too.
pub(in crate::commands) fn storage_with_archive_permissions(
    archive: &Archive,
) -> Result<Arc<dyn Storage>> {
    let (storage, _) = archive.place();
    match std::fs::metadata(archive.path()) {
        Ok(about) if about.mode() & 0o040 != 0 => {
            storage::open_for_group(&storage.path(""), &hurried())
        }
        _ => Ok(storage.clone()),
    }
}

fn verification_finds_damage(archive: &Archive) -> bool {
    archive
        .verify()
        .is_err_and(|it| it.kind() == Kind::Difference)
}

/// If the base of this differential is recorded as damaged but now passes verification, records the base as good.
fn unmark_repaired_base(archive: &Archive) -> Result<()> {
    match archive.base()? {
        Some(base)
            if last_verification(&base)?.is_some_and(|it| !it.is_good) && base.verify().is_ok() =>
        {
            save_verification(&base, true)
        }
        _ => Ok(()),
    }
}

/// Verifies the base of a damaged differential, and returns the base if it is damaged itself. No other differential of
/// that base could then be restored either.
pub(in crate::commands) fn find_damaged_base(archive: &Archive) -> Option<Archive> {
    archive
        .base()
        .ok()
        .flatten()
        .filter(verification_finds_damage)
}

fn mark_damaged_base(archive: &Archive) -> Result<()> {
    find_damaged_base(archive).map_or(Ok(()), |base| save_verification(&base, false))
}

/// Adds a new archive to the catalogue file at its destination. An archive of version 2.0 is not added, because an
/// entry cannot express its features.
pub(in crate::commands) fn add_to_catalogue(archive: &Archive) -> Result<()> {
    if archive.envelope().is_some() {
        return Ok(());
    }
    let (new, (storage, _)) = (entry_from_archive(archive), archive.place());
    // At an append-only destination, each backup would add a copy of the whole file. The next `backups ls` adds the
    // archive.
    if storage.is_append_only() {
        return Ok(());
    }
    catalog::remember(&**storage, |entries: &mut Vec<Entry>| {
        entries.retain(|entry| entry.file != new.file);
        entries.push(new.clone());
    })
}

/// Removes an archive that cannot be opened from the catalogue file, so that `backups ls` no longer shows it as good.
pub(in crate::commands) fn remove_from_catalogue(archive: &Path) {
    let is_it = |entry: &Entry| archive.file_name() == Some(entry.file.as_ref());
    let forget = || -> Result<()> {
        let storage = storage::open(archive.parent().unwrap_or(Path::new("")), &hurried())?;
        if !catalog::cached(&*storage)?.iter().any(is_it) {
            return Ok(());
        }
        catalog::remember(&*storage, |entries| entries.retain(|entry| !is_it(entry)))
    };
    // A failure is ignored, because the catalogue file is only a cache, and a reader needs no permission to write.
    let _ = forget();
}
