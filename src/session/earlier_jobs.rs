//! Tells the user about earlier jobs in the state directory.
//!
//! A command that repeats a finished job gets that job's recorded outcome again.

use crate::error::{Error, Kind, Remedy, Restart, Result};
use crate::journal::State;
use crate::printed;
use crate::session::{Outcome, Session};

/// Rewords a hint that advises other flags for a command that resumes `job`, because a job refuses other settings. A hint
/// with any other remedy stays as it is.
pub(crate) fn advise_cancelling_first(error: Error, job: &State) -> Error {
    let Some(advice) = error.hint() else {
        return error;
    };
    if !matches!(error.remedy(), None | Some(Remedy::MergeOrChooseTarget)) {
        return error;
    }
    let hint = format!(
        "job {} cannot take other flags, so run `{}`; then repeat its command, and {advice}",
        job.job,
        printed::jobs_cancel(&job.job)
    );
    error.with_hint(hint)
}

/// The recorded outcome of a finished job, for a command that asks for the same work again. If the job was no success,
/// warns and repeats the notes of its report.
pub(crate) fn outcome_of_finished_job(session: &Session, state: &State) -> Result<Outcome> {
    let job = &state.job;
    let exit_code = state.exit_code.ok_or_else(|| {
        let what = format!("job {job} has no recorded exit code");
        Error::new(Kind::JournalDamaged, what).with_restart_hint(Restart::start_over())
    })?;
    if exit_code != 0 {
        repeat_report_of_finished_job(session, state, exit_code);
    }
    Ok(Outcome {
        exit_code,
        tally: state.tally,
        ..Outcome::default()
    })
}

/// Warns that a finished job has ended with this `exit_code`, and repeats the notes of its report.
pub(crate) fn repeat_report_of_finished_job(session: &Session, state: &State, exit_code: u8) {
    let job = &state.job;
    session.warn(&format!(
        "the job ended with exit code {exit_code}; `{}` has the details",
        printed::jobs_show(&job)
    ));
    for note in &session.state.read_report_excerpt(job).notes {
        session.emit_note(note);
    }
}
