//! Carries the records that describe the server from an unfinished job to the job that replaces it.
//!
//! A job that starts over forgets its progress, but the tenants that it has created as inactive and the writes with an
//! unknown outcome are still on the server. This module names every record that is declared as `OnRestart::Inherited`;
//! a test in `tests/project` checks that.

use crate::earlier::{Earlier, Fate};
use crate::error::Result;
use crate::journal::{InheritedFile, StageProgress};
use crate::live::indexes::DOUBTS;
use crate::live::tenants::record::INACTIVE_TENANTS;
use crate::recorded::ExactKind;

/// Reads the files that a new job inherits from the unfinished job that it replaces.
pub(super) fn read_inherited_files(earlier: &Earlier) -> Result<Vec<InheritedFile>> {
    let folder = &earlier.folder;
    let mut files = Vec::from_iter(
        INACTIVE_TENANTS
            .in_folder(folder)
            .read_for_replacing_job()?,
    );
    let identity = &earlier.state.spec.identity;
    if ExactKind::of(identity).writes_objects() {
        for target in identity.targets() {
            files.extend(DOUBTS.in_folder(folder, target).read_for_replacing_job()?);
            // A merge that is interrupted during the check of its archive knows no target yet, so it is replaced.
            if earlier.fate == Fate::Replaced(None) {
                files.extend(StageProgress::read_archive_progress_files(folder, target)?);
            }
        }
    }
    Ok(files)
}
