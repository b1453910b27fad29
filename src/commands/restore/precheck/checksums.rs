//! Verifies the checksums of an archive whose objects the check need not read.
//!
//! A unit that an earlier attempt has found intact is not read again. Should it be damaged since, the restore still
//! sends nothing of it, because each unit is also checked when its objects are read.

use crate::archive::{Archive, Selection};
use crate::error::Result;
use crate::journal::StageProgress;

/// Compares the selected units of the archive with their checksums, continuing from the recorded `progress`. `stop`
/// gets the number of objects checked so far, and may end the check early.
pub(super) async fn verify_unit_checksums(
    archive: &Archive,
    selection: &Selection,
    progress: &StageProgress,
    mut stop: impl FnMut(u64) -> Result<()>,
) -> Result<()> {
    let mut passed: u64 = 0;
    let progress = progress.with_basis(&("checksums", selection))?;
    let mut walk = progress.resume_unit_walk(archive.unit_count(), |objects| passed = objects)?;
    for index in walk.remaining_units() {
        stop(passed)?;
        let objects =
            walk.reset_progress_if_damaged(archive.verify_unit_if_selected(index, selection))?;
        passed = passed.saturating_add(objects);
        if walk.is_step_due(index + 1) {
            walk.record_units_done_before(index + 1, &passed)?;
        }
        tokio::task::yield_now().await;
    }
    Ok(())
}
