//! Repeats a backup once, in the same command, if its archive does not hold what it should. The cause may have passed:
//! a node that was down, a write that was stored late, a tenant that was deactivated halfway, a damaged base, an import
//! of all objects.

use jiff::Timestamp;

use crate::catalog::{self, Removal};
use crate::commands::backup::job::Backup;
use crate::commands::request::BackupOptions;
use crate::count::counted;
use crate::error::{Error, Kind, Result};
use crate::journal::{Flag, Note, NoteName, State};
use crate::live::identity::WitnessRenewalRule;
use crate::session::shares::SHARES;
use crate::session::{Session, has_published_archive};
use crate::storage::Storage;

/// A note with the reason why another job must read all objects again.
const REASON: Note<String> = Note::new(NoteName::REPEAT_BECAUSE);
/// A note with the number of missed objects, which earlier releases have recorded in the place of [`REASON`].
const LACKING: Note<u64> = Note::new(NoteName::LACKING);
/// Set in the job that repeats a backup, so that it is not repeated again.
pub(super) const READ_AGAIN: Flag = Flag::new(NoteName::READ_AGAIN);

/// The recorded reason why the backup job must be replaced by one that reads all objects again; `None` if it need not
/// be.
pub(super) fn reason_to_repeat(state: &State) -> Result<Option<String>> {
    Ok(REASON
        .of(state)?
        .or(LACKING.of(state)?.map(missed_objects_reason)))
}

fn missed_objects_reason(lost: u64) -> String {
    format!(
        "the server did not return {}",
        counted(lost, "existing object")
    )
}

/// True if another job can repeat this backup. A backup to a pipe cannot be repeated, because what was sent cannot be
/// taken back; nor can a partitioned backup, whose tasks have ended.
fn is_repeatable_backup(request: &BackupOptions, state: &State) -> bool {
    request.delivery.is_none() && !SHARES.is_in(state)
}

/// Chooses whether the backup continues after all witnesses of its collection were rewritten. A backup before a clear
/// never does, because a clear is confirmed for one collection only.
pub(super) fn choose_witness_renewal_rule(
    request: &BackupOptions,
    state: &State,
    is_before_clear: bool,
) -> WitnessRenewalRule {
    if is_before_clear || !is_repeatable_backup(request, state) {
        WitnessRenewalRule::Never
    } else if READ_AGAIN.is_in(state) {
        WitnessRenewalRule::IfAllExist
    } else {
        WitnessRenewalRule::IfAnyExists
    }
}

impl Backup<'_> {
    /// True if another job can repeat this backup, and this job is not itself a repetition.
    pub(super) fn is_repeat_still_allowed(&self) -> bool {
        is_repeatable_backup(&self.request, &self.state) && !READ_AGAIN.is_in(&self.state)
    }

    /// Returns an error that ends the job and makes another backup follow, for the reason `why`. Does nothing if this
    /// job may not be repeated.
    pub(super) fn abort_for_repeat_if_allowed(&self, why: String) -> Result<()> {
        if !self.is_repeat_still_allowed() {
            return Ok(());
        }
        let state = self.folder.update_state(|state| REASON.set(state, &why))?;
        let error = Error::new(Kind::Exhausted, why)
            .with_hint("run the command again with --resume; it reads all objects again");
        Err(if has_published_archive(&state) {
            error
        } else {
            error.with_kept("no archive was made")
        })
    }

    /// Ends the job so that another backup follows, if any objects are `lost` and this job may be repeated.
    pub(super) fn repeat_if_objects_lost(&self, lost: u64) -> Result<()> {
        if lost == 0 {
            return Ok(());
        }
        self.abort_for_repeat_if_allowed(missed_objects_reason(lost))
    }
}

/// Deletes the `archive` of a backup that was repeated, once the archive of the repetition is verified.
pub(super) fn delete_superseded_archive(session: &Session, storage: &dyn Storage, archive: &str) {
    if storage.is_append_only() {
        return;
    }
    match catalog::remove(storage, archive, Timestamp::now()) {
        Ok(Removal::Read(_)) => {}
        Ok(_) => session.emit_note(&format!("`{archive}` of the first reading is deleted")),
        Err(error) => session.warn(&format!(
            "`{archive}` of the first reading is kept: {error}"
        )),
    }
}
