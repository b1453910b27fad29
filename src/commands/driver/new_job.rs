//! Creates a job in the state directory, together with its request and what it inherits.

use std::sync::Arc;

use super::Driver;
use crate::commands::request::Work;
use crate::error::Result;
use crate::job::{Identity, Spec};
use crate::journal::{InheritedFile, JobFolder, Obligation, State};
use crate::recorded::notes::{LOCAL_START_TIME, REPLACED_JOB, REPLACES_A_JOB, RUN_ID};
use crate::session::ClaimedJob;
use crate::session::shares::SHARES;

impl Driver<'_> {
    /// Describes a job that is about to be created with the options `work`, and that inherits nothing from an earlier
    /// job.
    pub fn new_job_spec(&self, work: Work) -> NewJob<'_> {
        NewJob {
            driver: self,
            work,
            taken_over: &[],
            replaced: None,
            inherited: None,
        }
    }
}

/// A job that is about to be created, with what it inherits from the unfinished job that it replaces.
pub(in crate::commands) struct NewJob<'a> {
    pub driver: &'a Driver<'a>,
    /// The options that the new job records in its request.
    pub(super) work: Work,
    /// The obligations of the replaced job that the new job takes over.
    pub(super) taken_over: &'a [Obligation],
    /// The id of the unfinished job that the new job replaces, if that job is not deleted yet.
    pub(super) replaced: Option<String>,
    /// The records that the new job inherits from the replaced job; `None` if it replaces no job.
    pub(super) inherited: Option<Vec<InheritedFile>>,
}

impl NewJob<'_> {
    /// Creates the job with an empty journal, and opens it. `fill` writes further files into the job's folder, and
    /// `note` adds to the job's state. Both appear atomically with the job and its request, because the job cannot be
    /// resumed without them.
    pub fn create(
        self,
        identity: Identity,
        fill: impl FnOnce(&JobFolder) -> Result<()>,
        note: impl FnOnce(&mut State),
    ) -> Result<ClaimedJob> {
        let session = self.driver.session;
        let spec = Spec {
            identity,
            tuning: session.tuning.clone(),
        };
        let note = |state: &mut State| {
            state.reached.clone_from(&session.reached);
            LOCAL_START_TIME.set(state, &jiff::Timestamp::now().as_millisecond());
            self.driver.note_run_and_wait_flag(state);
            if let Some(partition) = &self.driver.request.partition {
                RUN_ID.set(state, &partition.run_id);
                SHARES.set(state, &partition.count);
            }
            if self.inherited.is_some() {
                REPLACES_A_JOB.set(state);
            }
            if let Some(job) = &self.replaced {
                REPLACED_JOB.set(state, job);
            }
            note(state);
        };
        let folder = session
            .state
            .create_job_with_notes(&spec, session.store, note, |folder| {
                self.driver.save_request(self.work, folder)?;
                for owed in self.taken_over {
                    folder.save_obligation(owed)?;
                }
                for file in self.inherited.iter().flatten() {
                    file.save_in(folder)?;
                }
                fill(folder)
            })?;
        Ok(ClaimedJob {
            opened: folder.open_store()?,
            state: folder.state()?,
            folder: Arc::new(folder),
            is_resumed: false,
        })
    }
}
