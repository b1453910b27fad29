//! Replaces an unfinished job by a new one, so that what the old job owes is recorded in one of them at all times.

use super::{Driver, NewJob, Operation, inheritance, unwrap_job_folder_arc};
use crate::earlier::{Earlier, Fate};
use crate::error::Result;
use crate::journal::Obligation;
use crate::recorded::ExactKind;
use crate::session::ClaimedJob;
use crate::session::shares::PLANNED;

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
        let writes = ExactKind::of(operation.unfinished_job_lookup_key()).writes_objects();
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
}
