//! Decides the fate of the unfinished job of a restore that chooses its own archives, such as `--latest` or `--all`.
//!
//! A repeated command continues that job, although its words may mean other archives by now. That would be wrong for a
//! job whose collections are gone, and may be wrong for one that has rested for long.

use std::path::PathBuf;
use std::sync::Arc;

use serde_json::Value;

use super::jobs::cancel::cancel_and_undo_job;
use super::missing_archives::refuse_missing_archive;
use super::recorded_request::RecordedCommand;
use crate::commands::driver::starting_over_message;
use crate::commands::restore::apply_use_archive_flag;
use crate::commands::restore::earlier_options::EarlierRestore;
use crate::error::{Error, Kind, Result};
use crate::event::Silent;
use crate::journal::{State, StateDir};
use crate::model::address::Address;
use crate::printed;
use crate::recorded::{RecordedJob, continued};
use crate::session::server::Servers;
use crate::session::{Session, Unfinished};

/// The unfinished restore to `server` that has this `selection`. `selection_in` takes the selection out of what the
/// caller has recorded in a request.
pub(crate) fn find_restore_by_selection(
    jobs: &StateDir,
    selection: &str,
    server: &Address,
    selection_in: fn(Value) -> Option<String>,
) -> Result<Option<EarlierRestore>> {
    let read = |job: &State| {
        let request = RecordedCommand::load_from_job(jobs, job).ok()?.request;
        Some((selection_in(request.caller.clone())?, request))
    };
    let found = continued::by_selection(jobs, selection, server, read)?;
    Ok(found.and_then(|(job, request)| EarlierRestore::from_request(job, request)))
}

/// A restore with `--resume` that has found its unfinished job.
pub(crate) struct RepeatedRestore<'a> {
    pub earlier: &'a EarlierRestore,
    /// True if the command has `--use-archive`, so that the job can do without an archive that is gone.
    pub has_replacements: bool,
    pub connect: &'a dyn Fn() -> Servers,
    /// Shows a note to the user.
    pub note: &'a dyn Fn(&str),
}

impl RepeatedRestore<'_> {
    /// True if the job is continued. Otherwise the `session` is set to restart it, which suits `--all`: its new job
    /// takes the place of the old one, whatever its archives are.
    pub async fn continue_or_restart(&self, session: &mut Session) -> Result<bool> {
        let is_continued = self.can_continue(session).await?;
        if !is_continued {
            session.unfinished = Unfinished::Restart;
        }
        Ok(is_continued)
    }

    /// True if the job is continued. Otherwise it is cancelled, because a new job with other archives would not take
    /// its place.
    pub async fn continue_or_cancel(&self, session: &Session) -> Result<bool> {
        let is_continued = self.can_continue(session).await?;
        if !is_continued && !session.is_dry_run {
            let quiet = Session {
                reporter: Arc::new(Silent),
                ..session.clone()
            };
            cancel_and_undo_job(&quiet, &(self.connect)(), &self.earlier.job.job, true).await?;
        }
        Ok(is_continued)
    }

    /// False if a new job must start. Refuses to guess about an old job, and fails if an archive of the job is gone.
    async fn can_continue(&self, session: &Session) -> Result<bool> {
        let state = &self.earlier.job;
        let job = RecordedJob::of(state);
        if self
            .earlier
            .are_all_targets_gone(session, &(self.connect)().main)
            .await?
        {
            (self.note)(&starting_over_message(state));
            return Ok(false);
        }
        if !job.is_recent() {
            return Err(old_job_error(state));
        }
        // An archive that was found damaged is chosen again.
        if !job.awaits_other_archive() && !self.has_replacements {
            refuse_missing_archive(session, state)?;
        }
        Ok(true)
    }
}

fn old_job_error(job: &State) -> Error {
    let id = &job.job;
    let target = &job.spec.identity.target;
    let message = format!(
        "job {id} is unfinished and restores `{target}`, but was last active over a week ago"
    );
    let hint = format!(
        "to finish it with the archives of that time, run `{}`{}; to start over with today's, \
         pass --restart in the place of --resume",
        printed::jobs_resume(id),
        RecordedJob::of(job).loss_remark()
    );
    Error::new(Kind::Mismatch, message)
        .with_kept("nothing was changed")
        .with_hint(hint)
}

/// Gives the `earlier` job the archives that are `chosen` today, so that `--restart` finds and replaces it.
pub(crate) fn hand_over_to_restart(
    session: &Session,
    earlier: &EarlierRestore,
    chosen: &[PathBuf],
) -> Result<()> {
    let is_known = |path: &PathBuf| {
        earlier
            .archives()
            .any(|archive| archive.path.file_name() == path.file_name())
    };
    if session.is_dry_run || chosen.len() != earlier.options.len() || chosen.iter().all(is_known) {
        return Ok(());
    }
    let mut request = RecordedCommand::load_from_job(&session.state, &earlier.job)?.request;
    apply_use_archive_flag(session, &earlier.job.job, &mut request, chosen)
}
