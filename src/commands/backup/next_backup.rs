//! Decides whether a new backup follows when a command has finished the archive of an earlier one.
//!
//! If that archive is old, for example from last night, it lacks what was written since, so a new backup starts. If it
//! is recent, for example because a script retries in a loop, no backup follows, unless a restore has come in between.

use std::path::Path;
use std::time::Duration;

use crate::commands::driver::Driver;
use crate::commands::inventory::new_archives::NewArchives;
use crate::commands::recorded::notes::time_since;
use crate::commands::session::{Outcome, Session, has_published_archive};
use crate::error::Result;
use crate::journal::State;

/// Whether a new backup starts after an earlier job was finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::commands) enum FollowUpBackup {
    /// No backup follows, not even after a restore.
    Never,
    /// A new backup follows only after a restore, whatever the age of the finished archive.
    AfterRestore,
    /// A new backup follows unless the finished archive is recent, as [`is_recent_enough_to_reuse`] decides.
    IfOld,
    /// A new backup follows if only the verification of the archive was left, because later changes must be archived,
    /// too.
    Always,
}

impl FollowUpBackup {
    /// The choice for a backup that the command of `driver` starts or continues.
    pub fn of_command(driver: &Driver<'_>) -> Self {
        if driver.request.partition.is_some() {
            FollowUpBackup::Never
        } else if driver.is_resumed_by_id && driver.run.is_none() {
            FollowUpBackup::AfterRestore
        } else {
            FollowUpBackup::IfOld
        }
    }

    /// True if a new backup starts after this job, even without a restore.
    pub fn is_due(self, session: &Session, state: &State) -> Result<bool> {
        Ok(match self {
            FollowUpBackup::Never | FollowUpBackup::AfterRestore => false,
            FollowUpBackup::IfOld => {
                !is_recent_enough_to_reuse(session, time_since(state.started_at()?))
            }
            FollowUpBackup::Always => has_published_archive(state),
        })
    }
}

/// The greatest age at which the archive of a resumed job can stand for the backup that is asked for now.
const MAX_AGE: Duration = Duration::from_hours(12);

/// True if a job or run of this `age` is recent enough to count as the backup that is asked for now, and not as that of
/// an earlier night.
pub(in crate::commands) fn is_recent_enough_to_reuse(session: &Session, age: Duration) -> bool {
    age <= MAX_AGE.min(session.resume_within / 2)
}

/// Tells the user that an earlier job was only completed, and whether a new backup follows.
pub(super) fn announce_earlier_job_completed(session: &Session, state: &State, is_followed: bool) {
    if !has_published_archive(state) {
        if is_followed {
            let note = format!(
                "job {} began too long ago to stand for this backup; now a new backup starts",
                state.job
            );
            session.emit_note(&note);
        }
        return;
    }
    let archive = state.archives.first().map_or("", String::as_str);
    let next = if is_followed {
        "now a new backup starts"
    } else {
        "no new backup was made"
    };
    session.emit_note(&format!(
        "an earlier attempt finished the archive `{archive}`, and only its verification was left for this attempt; {next}"
    ));
}

/// Warns that no new backup follows the `archive`, although the phrase `why` names a later restore, and keeps the command
/// from pruning for it.
pub(super) fn warn_of_outdated_archive(
    session: &Session,
    new: Option<&NewArchives>,
    archive: &Path,
    why: &str,
) {
    if let Some(new) = new {
        new.note_outdated(archive);
    }
    session.alert(&format!(
        "{why}, so its archive may hold what that restore has undone; no older archive is deleted; make a new backup"
    ));
}

impl Outcome {
    /// This outcome combined with that of the backup `before` it: the worse exit code, and the notes of both.
    pub(super) fn combined_with(mut self, before: Outcome) -> Outcome {
        // Of the exit codes 0, 3 and 13, the largest is the worst.
        self.exit_code = self.exit_code.max(before.exit_code);
        self.notes.splice(0..0, before.notes);
        self
    }
}
