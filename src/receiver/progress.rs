//! Decides whether the stages of a restore or a copy may continue where an earlier attempt has stopped.
//!
//! What a stage has found in a target holds only until the server restarts, or until the job writes there again. A job
//! that switches an alias checks everything in each attempt, because applications may have written meanwhile.

use crate::error::Result;
use crate::journal::StageProgress;
use crate::live::progress::{is_not_worth_recording, valid_until_server_restart};
use crate::model::Tenant;
use crate::receiver::Target;
use crate::receiver::aliases::switch::AliasSwitch;
use crate::recorded::notes::REPLACES_A_JOB;

impl Target<'_> {
    /// Opens the record of how far the named stage has come in this target, which has about this many objects and
    /// tenants. Nothing is recorded if the stage is short, if the job switches an alias, or if a restart of the server
    /// could go unnoticed.
    pub async fn open_stage_progress(
        &self,
        stage: &str,
        objects: u64,
        tenants: usize,
    ) -> Result<StageProgress> {
        // The checks of all targets together permit the switch of any alias.
        if self.is_progress_not_worth_recording(objects, tenants)
            || AliasSwitch::job_switches_any_alias(&*self.folder.cached_state()?)
        {
            return Ok(StageProgress::unrecorded());
        }
        let progress = StageProgress::for_collection(&self.folder, self.name.as_str(), stage);
        valid_until_server_restart(self.session, &self.client, progress).await
    }

    /// Opens the record of how far the named stage has come, for a stage that reads only the archive. Unlike with
    /// [`Target::open_stage_progress`], nothing that happens to the target makes the recorded steps void, and a job
    /// that replaces an interrupted one takes them over.
    pub fn open_archive_stage_progress(
        &self,
        stage: &str,
        objects: u64,
        tenants: usize,
    ) -> Result<StageProgress> {
        if self.is_progress_not_worth_recording(objects, tenants)
            && !REPLACES_A_JOB.is_in(&*self.folder.cached_state()?)
        {
            return Ok(StageProgress::unrecorded());
        }
        Ok(StageProgress::for_archive(
            &self.folder,
            self.name.as_str(),
            stage,
        ))
    }

    fn is_progress_not_worth_recording(&self, objects: u64, tenants: usize) -> bool {
        !self.is_resumed && is_not_worth_recording(&self.session.tuning, objects, tenants)
    }

    /// Deletes the recorded progress of all stages in this target, so that each stage starts from its beginning. Call
    /// this before a refusal that the user may answer by changing the target.
    pub fn forget_all_stage_progress(&self) -> Result<()> {
        StageProgress::invalidate_steps_of_collection(&self.folder, self.name.as_str())
    }

    /// Discards the recorded progress of all stages for these tenants, so that each stage works on them again. Call
    /// this before the job writes to them after its passes.
    pub fn forget_progress_of_tenants<'t>(
        &self,
        tenants: impl IntoIterator<Item = &'t Tenant>,
    ) -> Result<()> {
        StageProgress::invalidate_steps_of_tenants(&self.folder, self.name.as_str(), tenants)
    }
}
