//! Creates a job, and hands it what it inherits from the unfinished job that it replaces.

use std::sync::Arc;

use super::{Driver, Operation, inheritance, unwrap_job_folder_arc};
use crate::commands::earlier::{Earlier, Fate};
use crate::commands::request::Work;
use crate::commands::session::ClaimedJob;
use crate::commands::session::notes::{LOCAL_START_TIME, REPLACED_JOB, REPLACES_A_JOB};
use crate::commands::session::shares::{PLANNED, RUN_ID, SHARES};
use crate::error::Result;
use crate::job::{Identity, JobKind, Spec};
use crate::journal::{InheritedFile, JobFolder, Obligation, State};

impl Driver<'_> {
    /// Creates a new job. An earlier, unfinished job is undone and deleted. The new job inherits its doubts, its record
    /// of inactive tenants, and those of its obligations that the operation takes over. Fails if the earlier job is
    /// partitioned and its shares are planned.
    pub(super) async fn create_job_replacing_earlier<O: Operation>(
        &self,
        operation: &O,
        plan: &mut O::Plan,
        mut earlier: Option<Earlier>,
    ) -> Result<ClaimedJob> {
        if let Some(earlier) = earlier.as_ref().filter(|it| PLANNED.is_in(&it.state)) {
            return Err(earlier.partitioned_restart_error());
        }
        if let Some(Fate::Replaced(Some(why))) = earlier.as_ref().map(|it| &it.fate) {
            self.session.warn(why);
        }
        let taken_over = operation
            .prepare_for_new_job(plan, earlier.as_ref())
            .await?;
        let inherited = earlier
            .as_ref()
            .map(inheritance::read_inherited_files)
            .transpose()?;
        let discard = |earlier: Earlier| {
            for owed in earlier.folder.obligations()? {
                if earlier.fate == Fate::Restarts || taken_over.contains(&owed) {
                    earlier.folder.discharge(&owed)?;
                }
            }
            operation.delete_earlier_job(unwrap_job_folder_arc(earlier.folder)?, &earlier.state)
        };
        // What the new job inherits must be recorded in one of the two jobs at all times, so a job with such records is
        // deleted only after the new one exists. Any other job is deleted first, because its files may fill the disk.
        let writes = matches!(
            operation.unfinished_job_lookup_key().kind,
            JobKind::Restore | JobKind::Copy
        );
        let is_undone = |it: &Earlier| {
            it.fate == Fate::Restarts
                || it
                    .folder
                    .obligations()
                    .is_ok_and(|owed| owed.iter().all(Obligation::may_stay))
        };
        if let Some(earlier) =
            earlier.take_if(|it| taken_over.is_empty() && !(writes && is_undone(it)))
        {
            discard(earlier)?;
        }
        let new = NewJob {
            taken_over: &taken_over,
            replaced: earlier.as_ref().map(|it| it.state.job.to_string()),
            inherited,
            ..self.new_job_spec(operation.options_to_record())
        };
        let claimed = operation.create_job(plan, new).await?;
        earlier.map_or(Ok(()), discard)?;
        Ok(claimed)
    }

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
    work: Work,
    /// The obligations of the replaced job that the new job takes over.
    taken_over: &'a [Obligation],
    /// The id of the unfinished job that the new job replaces, if that job is not deleted yet.
    replaced: Option<String>,
    /// The records that the new job inherits from the replaced job; `None` if it replaces no job.
    inherited: Option<Vec<InheritedFile>>,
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
