//! Tells the user about earlier jobs in the state directory.
//!
//! A command that repeats a finished job gets that job's recorded outcome again. Every job that starts warns about
//! collections whose writes an interrupted job has left blocked. Nothing is changed here: `jobs cancel` allows the
//! writes again.

use std::collections::BTreeSet;

use crate::commands::session::{Outcome, Session};
use crate::error::{Error, Kind, Restart, Result};
use crate::job::JobKind;
use crate::journal::{Obligation, State};
use crate::printed;

impl Session {
    /// Warns about each collection whose writes are still blocked because the job that blocked them was killed.
    /// Finished backups are checked too, because a backup may have finished before the clear that it belongs to was
    /// killed.
    pub(super) fn warn_of_blocked_writes(&self) -> Result<()> {
        for listed in self.state.jobs_with_work_left()? {
            let is_backup = |state: &State| state.spec.identity.kind == JobKind::Backup;
            let is_left =
                |state: &State| !listed.is_running && (!state.is_done || is_backup(state));
            if !listed.state.as_ref().is_ok_and(is_left) {
                continue;
            }
            let owed = self.state.obligations_of(&listed.id)?.into_iter();
            let blocked: BTreeSet<(String, String)> = owed
                .filter_map(|owed| match owed {
                    Obligation::BlockedWrites {
                        url, collection, ..
                    } => Some((url, collection)),
                    _ => None,
                })
                .collect();
            for (url, name) in blocked {
                let job = &listed.id;
                self.warn(&format!(
                    "writes to `{name}` at {url} are still blocked, because job {job} was \
                     interrupted; `{}` allows them again",
                    printed::jobs_cancel(&job)
                ));
            }
        }
        Ok(())
    }
}

/// Rewords a hint that advises other flags for a command that resumes `job`, because a job refuses other settings. A hint
/// with a remedy stays as it is.
pub(in crate::commands) fn advise_cancelling_first(error: Error, job: &State) -> Error {
    let Some(advice) = error.hint().filter(|_| error.remedy().is_none()) else {
        return error;
    };
    let hint = format!(
        "job {} cannot take other flags, so run `{}`; then repeat its command, and {advice}",
        job.job,
        printed::jobs_cancel(&job.job)
    );
    error.with_hint(hint)
}

/// The recorded outcome of a finished job, for a command that asks for the same work again. If the job was no success,
/// warns and repeats the notes of its report.
pub(in crate::commands) fn outcome_of_finished_job(
    session: &Session,
    state: &State,
) -> Result<Outcome> {
    let job = &state.job;
    let exit_code = state.exit_code.ok_or_else(|| {
        let what = format!("job {job} has no recorded exit code");
        Error::new(Kind::JournalDamaged, what).with_restart_hint(Restart::start_over())
    })?;
    if exit_code != 0 {
        session.warn(&format!(
            "the job ended with exit code {exit_code}; `{}` has the details",
            printed::jobs_show(&job)
        ));
        for note in &session.state.read_report_excerpt(job).notes {
            session.emit_note(note);
        }
    }
    Ok(Outcome {
        exit_code,
        tally: state.tally,
        ..Outcome::default()
    })
}
