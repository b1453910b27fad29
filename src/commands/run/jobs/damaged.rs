//! Lets `jobs cancel` end a job whose `state.json` is damaged.
//!
//! The job's other files still say what it was to do, and what it has changed on its server. A state is made from them that is
//! good enough for a cancellation, and for nothing else. So the damaged file is put back if the cancellation fails.

use crate::commands::request::{ClearMethod, Request, Work};
use crate::commands::restore::RestoreOperation;
use crate::commands::{backup, clear};
use crate::error::{Error, Kind, Result};
use crate::job::{Identity, JobId, Spec};
use crate::journal::{JobFolder, Obligation, State};
use crate::recorded::notes::DISCARDED;
use crate::session::Session;

const STATE: &str = "state.json";

/// A job whose damaged `state.json` was replaced by a makeshift one so that the job can be cancelled. It keeps the
/// damaged bytes, to put them back if the cancellation fails.
pub(crate) struct DamagedJob {
    id: JobId,
    damaged: Vec<u8>,
}

impl DamagedJob {
    /// Replaces the job's damaged state by one with which the job can be cancelled. If no such state can be made from
    /// the job's request, and the job has nothing to undo, deletes the job at once and returns `None`.
    pub fn replace_state_or_delete(session: &Session, id: &JobId) -> Result<Option<Self>> {
        let folder = session.state.open_job(id)?;
        let owed = folder.obligations()?;
        session.warn(&format!(
            "the state of job {id} is damaged, so the job is cancelled by its other records"
        ));
        let Some(identity) = job_identity_from_request(session, id) else {
            return delete_if_nothing_to_undo(session, folder, &owed).map(|()| None);
        };
        let tuning = session.tuning.clone();
        let mut state = State::new(id.clone(), Spec { identity, tuning }, session.store);
        state.address = owed.iter().find_map(|it| Some(it.place()?.0.to_owned()));
        DISCARDED.set(&mut state);
        let text = serde_json::to_vec(&state).map_err(|cause| {
            Error::new(Kind::Failed, "cannot encode the state of a job").with_cause(cause)
        })?;
        let damaged = session.state.read_about(id, STATE)?.unwrap_or_default();
        folder.save_file(STATE, &text)?;
        Ok(Some(DamagedJob {
            id: id.clone(),
            damaged,
        }))
    }

    /// Puts the damaged state back, so that nobody resumes a job whose cancellation has failed.
    pub fn put_damaged_state_back(self, session: &Session) -> Result<()> {
        session
            .state
            .open_job(&self.id)?
            .save_file(STATE, &self.damaged)
    }
}

/// Rebuilds the identity of a job from its `request.json`; `None` if that file is lost too, or if cancelling this kind
/// of job needs more than its identity.
fn job_identity_from_request(session: &Session, id: &JobId) -> Option<Identity> {
    let read = |name: &str| session.state.read_about(id, name);
    match Request::load(&session.state.folder(id), read).ok()??.work {
        Work::Backup(all) if all.len() == 1 => backup::backup_job_identity(&all[0]).ok(),
        Work::Clear(all) if all.len() == 1 => {
            Some(clear::job_identity_of_clear(&all[0], ClearMethod::Auto))
        }
        Work::Restore(all) => RestoreOperation::job_identity_for_archives(session, &all).ok(),
        _ => None,
    }
}

/// Deletes the job unless it has a temporary change to undo. A collection that it has created is kept, as by any cancellation.
fn delete_if_nothing_to_undo(
    session: &Session,
    folder: JobFolder,
    owed: &[Obligation],
) -> Result<()> {
    let id = folder.id().clone();
    let open = owed
        .iter()
        .filter(|it| !matches!(it, Obligation::CreatedCollection { .. }));
    let open = Vec::from_iter(open.map(ToString::to_string));
    if !open.is_empty() {
        let message = format!(
            "job {id} cannot undo its changes without its state: {}",
            open.join("; ")
        );
        let hint = format!(
            "undo them on the server, and then delete the folder `{}`",
            session.state.folder(&id).display()
        );
        return Err(Error::new(Kind::JournalDamaged, message).with_hint(hint));
    }
    owed.iter().try_for_each(|it| folder.discharge(it))?;
    folder.remove()?;
    session.emit_note(&format!(
        "job {id} is deleted; what it has written is kept, and tenants that it has activated stay active"
    ));
    Ok(())
}
