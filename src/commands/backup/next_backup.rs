//! Decides whether a new backup follows when a command has finished the archive of an earlier one.
//!
//! If that archive is old, for example from last night, it lacks what was written since, so a new backup starts. If it
//! is recent, for example because a script retries in a loop, no backup follows, unless a restore has come in between.

use std::path::Path;
use std::time::Duration;

use crate::commands::driver::Driver;
use crate::error::Result;
use crate::inventory::new_archives::NewArchives;
use crate::journal::State;
use crate::recorded::notes::time_since;
use crate::session::{Outcome, Session, Unfinished, has_published_archive};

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

/// The note which tells the user that an earlier job was only completed, and whether a new backup follows. `None` if the
/// job stands for this backup as any other would.
pub(super) fn note_on_earlier_job(state: &State, is_followed: bool) -> Option<String> {
    if !has_published_archive(state) {
        return is_followed.then(|| {
            format!(
                "job {} began too long ago to stand for this backup; now a new backup starts",
                state.job
            )
        });
    }
    let archive = state.archives.first().map_or("", String::as_str);
    let next = if is_followed {
        "now a new backup starts"
    } else {
        "no new backup was made"
    };
    Some(format!(
        "an earlier attempt finished the archive `{archive}`, and only its verification was left for this attempt; {next}"
    ))
}

/// How the turn of a collection has ended.
pub(in crate::commands) enum TurnEnd {
    Done(Outcome),
    /// An old job was finished, and the caller must make the backup that follows it.
    FollowUpDue(OldBackup),
}

/// A finished job that began too long ago to stand for the backup that is asked for. Its outcome counts only together with
/// that of the new backup.
pub(in crate::commands) struct OldBackup {
    pub(super) outcome: Outcome,
    /// What the user is told when the new backup starts.
    pub(super) note: String,
}

impl OldBackup {
    pub fn has_succeeded(&self, new: &NewArchives) -> bool {
        new.counts_as_success(&self.outcome)
    }

    /// Announces the new backup, and returns the driver for it.
    pub fn begin_follow_up<'a>(&self, driver: &Driver<'a>) -> Driver<'a> {
        driver.session.emit_note(&self.note);
        Driver {
            unfinished: Unfinished::Resume,
            ..driver.clone()
        }
    }

    /// The result of the collection, once the new backup has ended as `new`.
    pub fn followed_by(self, new: TurnEnd) -> Outcome {
        let (TurnEnd::Done(outcome) | TurnEnd::FollowUpDue(OldBackup { outcome, .. })) = new;
        outcome.combined_with(self.outcome)
    }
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
