//! `col verify FILE`: checks an archive for damage.

use std::path::Path;

use crate::archive::{self, Archive, Salvaged, Sealed, Verdict};
use crate::error::{Kind, Result};
use crate::inventory::read_marks::ArchivesInUse;
use crate::inventory::{record, runs};
use crate::proof::IntactArchive;
use crate::storage::hurried;

/// Reads every byte of an archive and compares it with the checksums. Any damage is an error of the kind
/// [`crate::error::Kind::Difference`].
///
/// The result is recorded beside the archive. The call blocks while it reads, so make it from a thread that may block.
pub fn verify(path: &Path) -> Result<Verdict> {
    let archive = Archive::open_for_verification(path, &hurried()).inspect_err(|error| {
        if error.kind() == Kind::Difference {
            record::remove_from_catalogue(path);
        }
    })?;
    let mut in_use = ArchivesInUse::mark_for_comparison([&archive])?;
    let checked = IntactArchive::by_decoding(&archive);
    let is_decrypted = archive.is_encrypted() && archive.is_readable();
    let recorded = match &checked {
        Ok((proof, _)) => record::mark_verified(&archive, proof, is_decrypted),
        Err(error) if error.kind() == Kind::Difference => record::mark_damaged(&archive),
        Err(_) => Ok(()),
    };
    let (_, mut verdict) = checked?;
    let recorded = match recorded {
        Err(error) if error.kind() == Kind::Difference => return Err(error),
        recorded => recorded,
    };
    runs::check_stored_roles_intact(&archive)
        .map_err(|error| error.with_kept("the archive itself is intact"))?;
    // If the mark of a reader could not be written beside the archive, the record of the verification cannot be either,
    // so one warning is enough.
    let is_writable = in_use.warnings.is_empty();
    verdict.warnings.append(&mut in_use.warnings);
    if let Err(error) = recorded
        && is_writable
    {
        let why = format!("the verification is not recorded beside the archive: {error}");
        verdict.warnings.push(why);
    }
    Ok(verdict)
}

/// Copies the intact objects of a damaged or unfinished archive into a new archive in the folder `into`.
pub async fn salvage(path: &Path, into: &Path) -> Result<Salvaged> {
    archive::salvage(path, into).await
}

/// Writes new checksums into an archive that was edited by hand, so that the edits no longer count as damage.
pub async fn reseal(path: &Path) -> Result<Sealed> {
    archive::reseal(path).await
}
