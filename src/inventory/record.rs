//! Writes the files at a destination that the `backups` commands read later: the result of an archive's verification,
//! and the catalogue entry of a new archive.
//!
//! Whoever finds damage has the archive marked here. A read that fails is no damage. The mark "verified" takes a proof,
//! and replaces a mark of damage only after the stored bytes were read again.
//!
//! Only this module marks an archive as verified or damaged.

use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;

use jiff::Timestamp;

use crate::archive::Archive;
use crate::catalog::{self, Entry, VERIFIED, Verification};
use crate::error::{Error, Kind, Result};
use crate::inventory::archived::entry_from_archive;
use crate::proof::IntactArchive;
use crate::session::Session;
use crate::storage::{self, Storage, hurried};

/// Marks one of our archives as verified. `is_decrypted` is true if a check has decrypted it.
///
/// Another process may have found damage after the check that has made the `proof`. So an archive that is marked as
/// damaged is read again, and the error is of the kind [`Kind::Difference`] if it is still damaged.
pub(crate) fn mark_verified(
    archive: &Archive,
    proof: &IntactArchive,
    is_decrypted: bool,
) -> Result<()> {
    if !archive.is_ours() {
        return Ok(());
    }
    let earlier = last_verification(archive)?;
    if proof.seal() != archive.hash() || earlier.as_ref().is_some_and(says_damaged) {
        let (storage, name) = archive.place();
        check_stored_bytes(&open_for_check(storage, name)?, || Ok(()))?;
    }
    if let Some(base) = archive.open_base_archive()?
        && let Some(earlier) = last_verification(&base)?.filter(|it| !it.is_good)
        && IntactArchive::by_decoding(&base).is_ok()
    {
        write_verification_file(&base, &updated(&base, Some(earlier), true, false))?;
    }
    write_verification_file(archive, &updated(archive, earlier, true, is_decrypted))
}

/// Like [`mark_verified`], for a job. It fails only if the archive is damaged, because a destination may be read-only or
/// take each file only once.
pub(crate) fn mark_verified_or_warn(
    session: &Session,
    archive: &Archive,
    proof: &IntactArchive,
    is_decrypted: bool,
) -> Result<()> {
    mark_verified(archive, proof, is_decrypted).or_else(|error| {
        if error.kind() == Kind::Difference {
            return Err(error);
        }
        let name = archive.place().1;
        session.warn(&format!(
            "the verification is not recorded beside `{name}`: {error}"
        ));
        Ok(())
    })
}

/// Checks the stored bytes of the archive `name` and marks it, unless it has a mark. This serves a verified backup that
/// was killed before it wrote its mark, which releases up to 0.1.6 do after the end of the job.
pub(crate) fn check_if_unmarked(
    session: &Session,
    storage: &Arc<dyn Storage>,
    name: &str,
) -> Result<()> {
    if storage.has_file(&Verification::key(name))? {
        return Ok(());
    }
    let archive = open_for_check(storage, name)?;
    let proof = check_stored_bytes(&archive, || session.stop.check())?;
    mark_verified_or_warn(session, &archive, &proof, false)
}

/// Marks one of our archives as damaged, and its base if the damage is there.
pub(crate) fn mark_damaged(archive: &Archive) -> Result<()> {
    if !archive.is_ours() {
        return Ok(());
    }
    find_damaged_base(archive).map_or(Ok(()), |base| mark_damaged(&base))?;
    let is_decrypted = archive.is_encrypted() && archive.is_readable();
    let found = updated(archive, last_verification(archive)?, false, is_decrypted);
    write_verification_file(archive, &found)
}

/// Marks `archive`, its base or its holders, if reads have found damage in them that nobody has marked yet.
pub(crate) fn mark_damage_found_by_reads(archive: &Archive) -> Result<()> {
    let storage = archive.place().0;
    for name in archive.damaged_archive_names() {
        if !is_marked_damaged(&**storage, &name)? {
            let damaged = open_for_check(storage, &name)?;
            mark_damaged(&find_damaged_base(&damaged).unwrap_or(damaged))?;
        }
    }
    Ok(())
}

/// True if the last verification of the archive `name` has found damage. The archive is not opened.
pub(crate) fn is_marked_damaged(storage: &dyn Storage, name: &str) -> Result<bool> {
    let found = VERIFIED.read_any_version(storage, name)?;
    Ok(found.as_ref().is_some_and(says_damaged))
}

fn says_damaged(found: &Verification) -> bool {
    !found.is_good && !found.is_intact
}

/// Opens an archive that a backup has finished, for [`check_stored_bytes`]. That needs no key. Marks the archive if it
/// is too damaged to be opened.
pub(crate) fn open_for_check(storage: &Arc<dyn Storage>, name: &str) -> Result<Archive> {
    let path = storage.path(name);
    if !storage.exists(name)? {
        let message = format!("there is no archive `{}`", path.display());
        return Err(Error::new(Kind::NotFound, message));
    }
    let error = match Archive::find_ours(storage, name) {
        Ok(Some(archive)) => return Ok(archive),
        Ok(None) => {
            let message = format!("`{}` is no longer a whole archive", path.display());
            Error::new(Kind::Difference, message)
        }
        Err(error) if matches!(error.kind(), Kind::Difference | Kind::Incompatible) => error,
        Err(error) => return Err(error),
    };
    remove_from_catalogue(&path);
    // Only the earlier mark still has the seal. A failure is ignored, because the error itself reports the damage.
    let earlier = VERIFIED.read_any_version(&**storage, name);
    if let Ok(Some(mut mark)) = earlier {
        mark.is_good = false;
        mark.is_intact = false;
        mark.time = Timestamp::now();
        let _ = mark.save(&**storage, name);
    }
    Err(error.with_kind(Kind::Difference))
}

/// Proves that an archive is intact like [`IntactArchive::by_stored_bytes`], and marks it if it is damaged.
pub(crate) fn check_stored_bytes(
    archive: &Archive,
    stop: impl Fn() -> Result<()>,
) -> Result<IntactArchive> {
    IntactArchive::by_stored_bytes(archive, stop).inspect_err(|error| {
        if error.kind() == Kind::Difference {
            // A failure is ignored, because the error itself reports the damage.
            let _ = mark_damaged(archive);
        }
    })
}

/// Records that a new archive has failed its verification: it is damaged, or differs from its collection.
pub(crate) fn mark_failed_verification(archive: &Archive) -> Result<()> {
    let is_intact = match IntactArchive::by_decoding(archive) {
        Ok(_) => true,
        Err(error) if error.kind() == Kind::Difference => return mark_damaged(archive),
        // A read that has failed neither sets a mark of damage nor lifts one.
        Err(_) => !last_verification(archive)?.is_some_and(|it| says_damaged(&it)),
    };
    write_verification_file(archive, &new_verification(archive, is_intact, true))
}

/// Clears the recorded difference of an intact archive that once differed from its collection, and is now found equal
/// to it. For a symbolic link, that includes the record beside the linked archive.
pub(crate) fn clear_recorded_difference(archive: &Archive) -> Result<()> {
    let clear = |storage: &Arc<dyn Storage>, name: &str| match Verification::of(
        &**storage,
        name,
        archive.hash(),
    )?
    .filter(|it| it.is_intact)
    {
        Some(earlier) => new_verification(archive, true, false)
            .with_decrypted(earlier.is_decrypted())
            .save(&*with_permissions_of(storage, name)?, name),
        None => Ok(()),
    };
    let (storage, name) = archive.place();
    clear(storage, name)?;
    linked_place(archive).map_or(Ok(()), |(storage, name)| clear(&storage, &name))
}

/// True if `archive` is recorded as different from its collection, either in the `storage` of its folder or, for a
/// symbolic link, beside the linked archive. Only the first of those records must be readable.
pub(crate) fn has_recorded_difference(archive: &Archive, storage: &dyn Storage) -> Result<bool> {
    let is_recorded = |storage: &dyn Storage, name: &str| {
        Verification::of(storage, name, archive.hash())
            .map(|found| found.is_some_and(|it| it.differs_from_source))
    };
    let is_recorded_beside_linked = linked_place(archive)
        .is_some_and(|(storage, name)| is_recorded(&*storage, &name).unwrap_or(false));
    Ok(is_recorded_beside_linked || is_recorded(storage, archive.place().1)?)
}

/// The folder and the name that `archive` leads to; `None` unless it is a symbolic link.
fn linked_place(archive: &Archive) -> Option<(Arc<dyn Storage>, String)> {
    let link = Some(archive.path()).filter(|it| it.is_symlink())?;
    let path = link.canonicalize().ok()?;
    let folder = storage::open(path.parent()?, &hurried()).ok()?;
    Some((folder, path.file_name()?.to_str()?.to_owned()))
}

fn last_verification(archive: &Archive) -> Result<Option<Verification>> {
    let (storage, name) = archive.place();
    Verification::of(&**storage, name, archive.hash())
}

fn new_verification(archive: &Archive, is_intact: bool, differs: bool) -> Verification {
    let mut found = Verification::new(archive.hash(), is_intact && !differs, Timestamp::now());
    found.differs_from_source = differs;
    found.is_intact = is_intact && differs;
    found
}

/// The result of a new check, with what only the `earlier` one could find out.
fn updated(
    archive: &Archive,
    earlier: Option<Verification>,
    is_intact: bool,
    is_decrypted: bool,
) -> Verification {
    let differs = earlier.as_ref().is_some_and(|it| it.differs_from_source);
    let is_decrypted = is_decrypted || earlier.is_some_and(|it| it.is_decrypted());
    new_verification(archive, is_intact, differs).with_decrypted(is_decrypted)
}

fn write_verification_file(archive: &Archive, found: &Verification) -> Result<()> {
    found.save(
        &*storage_with_archive_permissions(archive)?,
        archive.place().1,
    )
}

/// Returns the storage of an archive's destination. If the Unix group may read the archive, the storage lets that group
/// read new files, too.
pub(crate) fn storage_with_archive_permissions(archive: &Archive) -> Result<Arc<dyn Storage>> {
    let (storage, name) = archive.place();
    with_permissions_of(storage, name)
}

fn with_permissions_of(storage: &Arc<dyn Storage>, name: &str) -> Result<Arc<dyn Storage>> {
    match std::fs::metadata(storage.path(name)) {
        Ok(about) if about.mode() & 0o040 != 0 => {
            storage::open_for_group(&storage.path(""), &hurried())
        }
        _ => Ok(storage.clone()),
    }
}

/// Verifies the base of a damaged differential, and returns the base if it is damaged itself. No other differential of
/// that base could then be restored either.
pub(crate) fn find_damaged_base(archive: &Archive) -> Option<Archive> {
    let is_damaged = |it: &Archive| it.verify().is_err_and(|it| it.kind() == Kind::Difference);
    archive
        .open_base_archive()
        .ok()
        .flatten()
        .filter(is_damaged)
}

/// Adds a new archive to the catalogue file at its destination. An archive of version 2.0 is not added, because an
/// entry cannot express its features.
pub(crate) fn add_to_catalogue(archive: &Archive) -> Result<()> {
    if archive.locked_archive().is_some() {
        return Ok(());
    }
    let new = entry_from_archive(archive);
    let (storage, _) = archive.place();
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

/// Calls [`remove_from_catalogue`] if `error` says that the archive is too damaged to be opened, except in a dry run.
pub(crate) fn forget_if_damaged(session: &Session, archive: &Path, error: &Error) {
    if error.kind() == Kind::Difference && !session.is_dry_run {
        remove_from_catalogue(archive);
    }
}

/// Removes an archive that cannot be opened from the catalogue file, so that `backups ls` no longer shows it as good.
pub(crate) fn remove_from_catalogue(archive: &Path) {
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
