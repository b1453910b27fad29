//! What each kind of job tells the driver: its plan, its questions, and what an unfinished job has done.

use super::NewJob;
use crate::commands::request::Work;
use crate::earlier::{Earlier, Fate};
use crate::error::Result;
use crate::job::Identity;
use crate::journal::{JobFolder, Obligation, Reached, State};
use crate::session::question::{Question, Risk};
use crate::session::{ClaimedJob, Outcome};

/// The steps of the life cycle that differ between backup, restore, copy and clear. The driver calls the methods in
/// about the order in which they are declared.
pub(in crate::commands) trait Operation {
    /// What the operation has learnt about its source and its target before it changes anything.
    type Plan;

    /// The kind of job, its source and its target, by which an unfinished job of the same command is found. Only one
    /// unfinished job may have the same key.
    fn unfinished_job_lookup_key(&self) -> &Identity;

    /// Fails if the unfinished `job` was started against other servers than those that this command connects to.
    fn check_same_servers(&self, job: &State) -> Result<()>;

    /// The settings with which this command reaches the source server of a copy.
    fn source_reached(&self) -> Option<&Reached> {
        None
    }

    /// Fails if a repeated command must not take the unfinished job over from a process that may still be alive. Only
    /// `jobs resume` may then take the job over.
    fn check_takeover_allowed(&self, _: &State) -> Result<()> {
        Ok(())
    }

    /// True if everything that an unfinished job has written is gone, because its target collections no longer exist. A
    /// repeated command then starts over instead of resuming.
    async fn are_written_targets_gone(&self, _: &State) -> Result<bool> {
        Ok(false)
    }

    /// Why a repeated command replaces the stopped `job` although its settings differ; `None` if it must resume or
    /// refuse that job.
    fn reason_to_replace_job(&self, _job: &State) -> Option<String> {
        None
    }

    /// The questions that the user must confirm before `--restart` undoes the earlier, unfinished job.
    async fn questions_before_restart(&self, _: &Earlier) -> Result<Vec<Question>> {
        Ok(Vec::new())
    }

    /// Checks that the source is still that of the earlier, unfinished job, and undoes that job's temporary changes to
    /// the source, so that the plan sees the source as the user left it. May decide that a new job replaces the earlier
    /// one. Not called in a dry run.
    async fn check_source_and_undo_changes(&self, _: &mut Earlier) -> Result<()> {
        Ok(())
    }

    /// Inspects the source and the target, and returns the plan of the job. Changes nothing.
    async fn plan(&mut self, earlier: Option<&Earlier>) -> Result<Self::Plan>;

    /// The full identity of the planned job: its key and the settings that a later command must match to resume the
    /// job.
    fn identity_of_planned_job(&self, _: &Self::Plan) -> Identity {
        self.unfinished_job_lookup_key().clone()
    }

    /// Returns the outcome of the `finished` job with the same identity, if a repeated command has nothing left to do.
    /// `None` means that a new job must run.
    async fn outcome_if_already_done(
        &self,
        _: &Self::Plan,
        _finished: &State,
    ) -> Result<Option<Outcome>> {
        Ok(None)
    }

    /// Tells the user if the new job that `--resume` starts repeats a finished one, and so undoes later changes.
    fn note_repeated_overwrite(&self, _: &Self::Plan) -> Result<()> {
        Ok(())
    }

    /// Carries out `--dry-run`: shows the plan with estimates, and refuses what the real run would refuse before its
    /// first write.
    async fn dry_run(&self, plan: &Self::Plan, earlier: Option<&Earlier>) -> Result<()>;

    /// The questions that the user must confirm before the plan is carried out. Empty if the user has already confirmed
    /// them for the earlier, unfinished job.
    async fn questions_to_confirm(
        &self,
        _: &Self::Plan,
        _: Option<&Earlier>,
    ) -> Result<Vec<Question>> {
        Ok(Vec::new())
    }

    /// Tells the operation that the user has confirmed a risk of the plan, so that the operation can adjust the plan.
    fn adjust_plan_to_accepted_risk(&mut self, _: &mut Self::Plan, _: &Risk) {}

    /// Shows the plan to the user, and fails if the servers, the keys or the destination do not allow the job.
    async fn show_and_check_plan(
        &mut self,
        plan: &Self::Plan,
        earlier: Option<&Earlier>,
    ) -> Result<()>;

    /// Decides whether the earlier, unfinished job can continue with the collections that exist now, or must be
    /// replaced by a new job.
    async fn decide_fate_of_earlier_job(
        &self,
        plan: &Self::Plan,
        earlier: &Earlier,
    ) -> Result<Fate>;

    /// Prepares for a new job: undoes what the earlier, unfinished job has done, and refuses a target that cannot be
    /// used. Returns the obligations of the earlier job that the new job takes over.
    async fn prepare_for_new_job(
        &self,
        plan: &mut Self::Plan,
        earlier: Option<&Earlier>,
    ) -> Result<Vec<Obligation>>;

    /// Deletes the folder of the earlier, unfinished job, which has no obligations left.
    fn delete_earlier_job(&self, folder: JobFolder, _: &State) -> Result<()> {
        folder.remove()
    }

    /// The options of the operation, in the form in which the job records them in its `request.json`.
    fn options_to_record(&self) -> Work;

    /// Creates the new job in the state directory, with the files and notes that its stages need.
    async fn create_job(&self, plan: &mut Self::Plan, new: NewJob<'_>) -> Result<ClaimedJob>;

    /// Runs the new or resumed job, and undoes its temporary changes whether it succeeds or fails.
    async fn run_job(&mut self, plan: Self::Plan, claimed: ClaimedJob) -> Result<Outcome>;
}
