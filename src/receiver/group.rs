//! Takes the target collections of one restore or copy through the job's stages and passes.
//!
//! A job may write several collections, which are called its members. If one member fails, only those that refer to it
//! are stopped with it. [`Receiver`] does the work that is the same for a restore and a copy, and cleans up after a
//! failure. Whatever needs the source is left to each member's [`Supplier`].

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::count::some_of;
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::job::{ConflictPolicy, Job, Member, Pass, Summary, Tally, Verdict};
use crate::journal::JobFolder;
use crate::live::tenants::undo;
use crate::model::{CollectionName, ReferenceGraph, Tenant};
use crate::printed::{self, PrintedCommand};
use crate::receiver::aliases::switch::AliasSwitch;
use crate::receiver::stage::{Stage, TargetFacts};
use crate::receiver::target_setup::creation::PreparedCollection;
use crate::receiver::{Target, TargetRules};
use crate::recorded::RecordedJob;
use crate::recorded::notes::CATCH_UP;
use crate::session::{OperationFuture, Session, is_missing_permission_error, is_permanent_refusal};
use crate::sync::Mutex;
use crate::weaviate::{Client, TenantState, TenantStatus};

/// One collection of a restore or a copy: its target, and the work of the stages that needs its source. Restore and
/// copy each implement this trait.
pub(crate) trait Supplier: Send + Sync + Sized {
    /// The results of the stages that the journal keeps for this collection.
    type Facts: TargetFacts;
    /// The stage whose check exit code 0 needs from the attempt that ends the job.
    const LAST_CHECK: Stage;

    fn target(&self) -> &Target<'_>;

    /// False if the passes of the job write no objects to this collection.
    fn has_objects(&self) -> bool;

    /// True if the source of this collection is small enough to be read beside others, and needs no write for that.
    fn has_small_source(&self) -> bool;

    /// The client of the source's server, if the source is a collection.
    fn source_client(&self) -> Option<&Client> {
        None
    }

    /// The tenants to create in the target, each with the state that it should have when the job ends.
    fn tenants_to_create(&self, facts: &Self::Facts) -> Result<Vec<TenantState>>;

    /// The states that the job gives the tenants of the target at its end.
    fn decide_final_tenant_states<'s>(
        &'s self,
        facts: &'s Self::Facts,
    ) -> OperationFuture<'s, Vec<TenantState>> {
        Box::pin(async move { self.tenants_to_create(facts) })
    }

    /// The tenants of the target that the job writes objects to.
    fn tenants_with_objects(&self, facts: &Self::Facts) -> Result<BTreeSet<Tenant>>;

    /// The command line that merges the same source into the target again, for one tenant or for all. Hints show it to
    /// the user.
    fn merge_command_for_hint(&self, tenant: &Tenant) -> PrintedCommand;

    /// Does the part of a stage that needs the source, for this collection. `group` has all collections of the job.
    fn run_stage_work_needing_source<'s>(
        &'s self,
        stage: Stage,
        job: &'s Job,
        facts: &'s mut Self::Facts,
        group: &'s [Self],
    ) -> OperationFuture<'s, ()>;

    /// False if the job does not run the stage [`Supplier::LAST_CHECK`] or anything in its place, as in a sync.
    fn has_last_check(&self) -> bool {
        true
    }

    /// Makes the check of the stage [`Supplier::LAST_CHECK`], also after that stage, and stores its result in `facts`.
    fn run_last_check<'s>(
        &'s self,
        job: &'s Job,
        facts: &'s mut Self::Facts,
    ) -> OperationFuture<'s, ()>;

    /// Makes the check that must come right before this collection's alias moves, if there is one.
    fn check_right_before_switch<'s>(
        &'s self,
        _: &'s Job,
        _: &'s mut Self::Facts,
    ) -> OperationFuture<'s, ()> {
        Box::pin(async { Ok(()) })
    }

    /// The verdict on the finished checks of this collection, as far as it decides whether aliases may move.
    fn verdict_on_checks(&self, job: &Job, facts: &Self::Facts, group: &[Self]) -> Result<Verdict>;

    /// Makes a complete target ready for the applications that its alias is about to bring.
    fn prepare_for_applications(&self) -> OperationFuture<'_, ()> {
        Box::pin(async { Ok(()) })
    }

    /// True if the job deletes the target again, so that no application ever queries it.
    fn has_scratch_target(&self) -> bool {
        false
    }

    /// True if this collection needs a second pass, which writes its references after all objects exist.
    fn has_references(&self) -> bool {
        self.has_objects() && self.target().has_references()
    }
}

/// A target collection that the job has finished, with its verdict and the notes for the summary.
pub(crate) struct FinishedTarget {
    pub name: CollectionName,
    pub verdict: Verdict,
    pub notes: Vec<String>,
}

/// Runs the stages and passes that restore and copy share, for all collections that one job writes.
pub(crate) struct Receiver<'a, M> {
    pub session: &'a Session,
    pub folder: Arc<JobFolder>,
    pub members: Vec<M>,
    /// The target collections that are finished and handed over to the user.
    pub finished: Mutex<Vec<FinishedTarget>>,
    /// True once this attempt has looked up which tenants of its targets are inactive.
    knows_tenants: AtomicBool,
    /// True once this attempt has said which check needs one whole attempt.
    pub(super) has_announced_restart: AtomicBool,
}

impl<'a, M: Supplier> Receiver<'a, M> {
    pub fn new(session: &'a Session, folder: Arc<JobFolder>, members: Vec<M>) -> Self {
        Receiver {
            session,
            folder,
            members,
            finished: Mutex::default(),
            knows_tenants: AtomicBool::new(false),
            has_announced_restart: AtomicBool::new(false),
        }
    }

    pub fn targets(&self) -> impl Iterator<Item = &Target<'_>> {
        self.members.iter().map(M::target)
    }

    /// Lists the stages that the job runs before its passes, and those that it runs after them. `own` has the stages
    /// that are special to the restore or the copy, each with whether the job needs it.
    pub fn stages_around_passes(&self, own: &[(Stage, bool)]) -> (Vec<Stage>, Vec<Stage>) {
        let fails = |it: TargetRules| it.merge && it.on_conflict == ConflictPolicy::Fail;
        let checks = self.targets().any(|it| fails(it.rules));
        let mut all = BTreeSet::from([Stage::Create, Stage::CreateTenants]);
        all.extend([Stage::MakeSearchable, Stage::Settle, Stage::Release]);
        all.extend(checks.then_some(Stage::CheckConflicts));
        all.extend(
            own.iter()
                .filter(|(_, is_needed)| *is_needed)
                .map(|(stage, _)| *stage),
        );
        all.into_iter().partition(|it| *it <= Stage::FindIds)
    }

    /// The passes that the job needs: one for the objects, and a second one if any collection has references.
    pub fn passes_that_job_needs(&self) -> Vec<Pass> {
        let has_references = self.members.iter().any(M::has_references);
        let second = has_references.then_some(Pass::References);
        [Pass::Objects].into_iter().chain(second).collect()
    }

    /// For each collection, the others whose objects must be written before its own.
    pub fn awaited_collections(&self) -> BTreeMap<Member, Vec<Member>> {
        let awaited_by = |target: &Target<'_>| {
            let referred = &target.early_references.collections;
            let awaited = self.targets().filter(|it| referred.contains(&it.name));
            Vec::from_iter(awaited.map(|it| it.member))
        };
        let all = self.targets().map(|it| (it.member, awaited_by(it)));
        all.collect()
    }

    /// The collections of the job that refer to the collection `member`, directly or through others.
    pub fn transitively_referring_collections(&self, member: Member) -> Vec<Member> {
        let mut references = Vec::new();
        for from in self.targets() {
            let referred = from.definition.referred_collections().unwrap_or_default();
            let targets = self.targets().filter(|it| referred.contains(&it.name));
            references.extend(targets.map(|it| (from.member, it.member)));
        }
        let dependents = ReferenceGraph::from_iter(references).dependents(&[member]);
        dependents.iter().map(|it| it.collection).collect()
    }

    /// The collections that this attempt still writes to, each with its facts: those that have not failed and are not
    /// yet handed over to the user.
    pub fn collections_still_being_written<'s>(
        &'s self,
        job: &Job,
        facts: &'s [M::Facts],
    ) -> Vec<(&'s M, &'s M::Facts)> {
        let mut all = Vec::from_iter(self.members.iter().zip(facts));
        all.retain(|(it, facts)| {
            !facts.common_facts().is_released && !it.target().is_set_aside(job)
        });
        all
    }

    /// Looks up the inactive tenants that the job must activate for a while, in its targets and in the collections that
    /// the targets refer to.
    async fn load_needed_inactive_tenants(&self, job: &Job, facts: &[M::Facts]) -> Result<()> {
        let mut known = BTreeSet::from_iter(self.targets().map(|it| &it.name));
        for (member, facts) in self.members.iter().zip(facts) {
            let target = member.target();
            if facts.result_of_create_stage().is_ok()
                && !target.is_set_aside(job)
                && target.may_borrow_tenants()?
            {
                let found = target
                    .inactive
                    .load_existing_inactive_tenants(member.tenants_with_objects(facts)?)
                    .await;
                found.map_err(|error| error.of_member(target.member))?;
            }
            for other in &target.referred {
                if known.insert(&other.name) {
                    other
                        .load_existing_inactive_tenants(BTreeSet::new())
                        .await?;
                }
            }
        }
        self.knows_tenants.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Prepares a pass by looking up inactive tenants and the server's uptime. Returns the collections that take part
    /// in the pass, each with its facts.
    pub async fn prepare_collections_for_pass<'s>(
        &'s self,
        pass: Pass,
        job: &Job,
        facts: &'s [M::Facts],
    ) -> Result<Vec<(&'s M, &'s M::Facts)>> {
        Box::pin(self.load_needed_inactive_tenants(job, facts)).await?;
        let mut open = self.collections_still_being_written(job, facts);
        for (member, _) in &open {
            member.target().remember_server_uptime().await?;
        }
        if pass == Pass::References {
            let doing = "write the references";
            self.session.reporter.event(&Event::Stage { doing });
            open.retain(|(member, _)| member.has_references());
        }
        Ok(open)
    }

    /// Prepares a stage, for which inactive tenants may have to be looked up. Returns the collections that have not
    /// failed and still need the stage, each with its facts.
    pub async fn prepare_collections_for_stage<'s>(
        &'s self,
        stage: Stage,
        job: &Job,
        facts: &'s mut [M::Facts],
    ) -> Result<Vec<(&'s M, &'s mut M::Facts)>> {
        if stage > Stage::Create && !self.knows_tenants.load(Ordering::Relaxed) {
            Box::pin(self.load_needed_inactive_tenants(job, facts)).await?;
        }
        let mut due = Vec::from_iter(self.members.iter().zip(facts));
        due.retain(|(it, facts)| {
            facts.common_facts().target_still_needs_stage(stage) && !it.target().is_set_aside(job)
        });
        Ok(due)
    }

    /// Runs a stage for each collection in `due`; the stage must not make them depend on each other. The stages that end
    /// the job first repeat outdated checks. From the stage `Verify` on, borrowed tenants are deactivated afterwards.
    pub async fn run_stage_per_collection(
        &self,
        stage: Stage,
        job: &Job,
        mut due: Vec<(&M, &mut M::Facts)>,
    ) -> Result<()> {
        if matches!(stage, Stage::Settle | Stage::Release) {
            Box::pin(self.repeat_outdated_checks(job, &mut due)).await?;
        }
        self.run_stage_in_order(stage, job, due).await?;
        if stage >= Stage::Verify {
            self.deactivate_borrowed_tenants().await?;
        }
        Ok(())
    }

    /// Runs a stage for one collection: first the work that restore and copy share, then the part that needs the
    /// source.
    pub(super) async fn run_collection_stage(
        &self,
        stage: Stage,
        job: &Job,
        member: &M,
        facts: &mut M::Facts,
    ) -> Result<()> {
        let target = member.target();
        let group = &self.members[..];

        if facts.is_alias_switched().is_none() {
            self.announce_restarting_check(stage, target)?;
        }
        if matches!(stage, Stage::Count | Stage::Compare | Stage::Verify) {
            self.record_deleted_tenants(member, facts).await?;
        }

        match stage {
            // After a failure of another collection, this one may already have objects of the job.
            Stage::CheckConflicts if target.may_have_received_batches(job) => return Ok(()),
            Stage::CreateTenants => {
                let tenants = member.tenants_to_create(facts)?;
                target
                    .create_or_defer_tenants(facts.result_of_create_stage()?, tenants)
                    .await?;
            }
            Stage::Verify => {
                member
                    .run_stage_work_needing_source(Stage::MakeSearchable, job, facts, group)
                    .await?
            }
            Stage::Settle if facts.common_facts().is_released => {
                target.guard.require_same_collection().await?;
                self.set_final_tenant_states(member, facts).await?;
                facts.common_facts_mut().is_kept_active = false;
                return target.hand_over_to_user().await;
            }
            Stage::Settle => {
                let command = |tenant: &Tenant| member.merge_command_for_hint(tenant);
                let made = facts.result_of_create_stage()?;
                target.warn_of_missing_references(made, &command).await?;
                Box::pin(target.list_kept_restored_objects(made, &command)).await?;
                self.set_final_tenant_states(member, facts).await?;
            }
            Stage::Release => {
                target.hand_over_to_user().await?;
                facts.common_facts_mut().is_released = true;
            }
            Stage::CheckStandbys
            | Stage::Create
            | Stage::CheckConflicts
            | Stage::FindIds
            | Stage::Delete
            | Stage::CheckReplicas
            | Stage::CatchUp
            | Stage::CutOver
            | Stage::MakeSearchable
            | Stage::Count
            | Stage::Compare
            | Stage::RecordStandby
            | Stage::SwitchAlias
            | Stage::Switch
            | Stage::Sync => {}
        }

        member
            .run_stage_work_needing_source(stage, job, facts, group)
            .await?;
        if stage == M::LAST_CHECK {
            facts.common_facts_mut().checked_by = Some(target.attempt);
        } else if stage == Stage::Verify {
            facts.common_facts_mut().verified_by = Some(target.attempt);
        }
        Ok(())
    }

    /// Stores in `facts` which of the job's tenants others have deleted. A job that neither switches an alias nor
    /// catches up looks only if they have had the opportunity.
    pub async fn record_deleted_tenants(&self, member: &M, facts: &mut M::Facts) -> Result<()> {
        let target = member.target();
        if target.may_borrow_tenants()?
            || CATCH_UP.is_in(&*self.folder.cached_state()?)
            || AliasSwitch::job_switches_any_alias(&*self.folder.cached_state()?)
        {
            let mut tenants = member.tenants_to_create(facts)?;
            // In a restore's own collection, the count reports a missing active tenant as a difference.
            let are_active_counted = M::LAST_CHECK == Stage::Count && !target.rules.merge;
            tenants.retain(|it| !are_active_counted || it.status == TenantStatus::Cold);
            facts.common_facts_mut().deleted_tenants = target.find_deleted_tenants(tenants).await?;
        }
        Ok(())
    }

    /// Gives the tenants of a target their final states, except for those that others have deleted.
    pub(super) async fn set_final_tenant_states(&self, member: &M, facts: &M::Facts) -> Result<()> {
        let mut tenants = member.decide_final_tenant_states(facts).await?;
        let deleted = &facts.common_facts().deleted_tenants;
        tenants.retain(|it| !deleted.contains(&Tenant::named(&it.name)));
        let made = facts.result_of_create_stage()?;
        member.target().set_final_tenant_states(made, tenants).await
    }

    /// Deactivates the existing tenants that were inactive, and that the job has activated for a while.
    pub async fn deactivate_borrowed_tenants(&self) -> Result<()> {
        let Some(client) = self.members.first().map(|it| &it.target().client) else {
            return Ok(());
        };
        Box::pin(undo::deactivate_borrowed_tenants(
            self.session,
            client,
            &self.folder,
        ))
        .await
    }

    /// Combines the verdicts and notes of the [finished](Receiver::finished) collections into the result of the job.
    /// The worst verdict counts.
    pub fn summarize_finished_collections(&self, tally: Tally) -> Summary {
        let mut verdict = Verdict::Complete;
        let mut notes = Vec::new();
        for one in &*self.finished.lock() {
            verdict = verdict.max(one.verdict);
            let target = self.targets().find(|it| it.name == one.name);
            let change =
                target.and_then(|it| it.guard.current_identity_marks().changed_schema_note());
            notes.extend(
                one.notes
                    .iter()
                    .chain(&change)
                    .map(|note| match self.members.len() {
                        1 => note.clone(),
                        _ => format!("`{}`: {note}", one.name),
                    }),
            );
        }
        Summary {
            verdict,
            tally,
            notes,
        }
    }

    /// Cleans up after a failed attempt: deactivates the borrowed tenants, unless the error is about a lock. If the job
    /// was refused before any collection was finished, also deletes the created collections that are still empty, and
    /// undoes the temporary changes to those that it merges into. A failure here is only a warning, because the API key
    /// may be allowed to create a collection and not to delete it.
    pub async fn clean_up_after_failure(&self, error: &Error) {
        if error.kind() != Kind::Locked
            && let Err(failed) = self.deactivate_borrowed_tenants().await
        {
            self.session.warn(&format!(
                "tenants stay active until the job is resumed or cancelled: {failed}"
            ));
        }
        if (is_permanent_refusal(error) || is_missing_permission_error(error))
            && self.finished.lock().is_empty()
        {
            for member in &self.members {
                if let Err(failed) = member.target().undo_setup_after_refusal(error).await {
                    let why = format!("the cleanup after the refusal is incomplete: {failed}");
                    self.session.warn(&why);
                }
            }
        }
    }

    /// Cleans up after a failed attempt, and returns the error to report. If some collections are finished, the error
    /// says which are complete and how to resume the others. A job that was refused and has changed nothing is deleted.
    pub async fn clean_up_and_annotate_error(self, error: Error) -> Error {
        self.clean_up_after_failure(&error).await;
        let finished = std::mem::take(&mut *self.finished.lock());
        let all = self.members.len();
        if finished.is_empty() {
            drop(self.members);
            return self
                .session
                .discard_refused_job(self.folder, error, |folder, _| folder.remove());
        }
        // A job that is done cannot be resumed.
        let Some(state) = self.folder.state().ok().filter(|it| !it.is_done) else {
            return error;
        };
        let verb = RecordedJob::of(&state).kind().noun();
        let job = &state.job;
        let (complete, others): (Vec<_>, Vec<_>) = finished
            .iter()
            .partition(|it| it.verdict == Verdict::Complete);
        let names: Vec<&str> = complete.iter().map(|it| it.name.as_str()).collect();
        let mut kept = format!("{} of {all} collections are complete", names.len());
        if !names.is_empty() {
            kept += &format!(": {}", some_of(&names));
        }
        for FinishedTarget { name, notes, .. } in others {
            kept += &format!("; `{name}` is incomplete ({})", notes.join("; "));
        }
        if finished.len() == all {
            return error.with_kept(kept);
        }
        let mut hint = error
            .hint()
            .map_or_else(String::new, |it| format!("{it}; "));
        hint += &format!(
            "to {verb} the others, correct the cause and run `{}`",
            printed::jobs_resume(&job)
        );
        error.with_kept(kept).with_hint(hint)
    }
}

/// Creates the target collections of a job, or checks the existing ones that it merges into. `all` pairs each target
/// with the tenants that get objects. Collections that refer to each other are created in two steps. The results have
/// the order of the targets.
pub(crate) async fn create_or_check_targets(
    mut all: Vec<(&Target<'_>, BTreeSet<Tenant>)>,
) -> Result<Vec<PreparedCollection>> {
    for (target, _) in &all {
        let made = target.create_without_unresolved_references().await;
        made.map_err(|error| error.of_member(target.member))?;
    }
    // Targets without references come first: the others exist by now, and the properties that they still lack may refer
    // to these.
    all.sort_by_key(|(target, _)| target.has_references());
    let mut results = BTreeMap::new();
    for (target, filled) in all {
        target.session.stop.check()?;
        let made = target.create_or_adopt_collection(filled).await;
        results.insert(
            target.member,
            made.map_err(|it| it.of_member(target.member))?,
        );
    }
    Ok(results.into_values().collect())
}
