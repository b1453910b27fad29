//! Decides which finished checks a restore or a copy repeats before its end, and switches the aliases after them.
//!
//! The engine never repeats a finished stage, but source and target can change between two attempts. So each result of
//! a check names the attempt that has found it, and the stages that end a job repeat the checks of earlier attempts:
//!
//! - Exit code 0 needs a count (restore) or a comparison of the ids (copy) from this attempt. An inactive tenant may
//!   rest on an earlier attempt, unless the job has [found it active](super::found_active).
//! - A pending switch needs every check from this attempt, for every tenant.
//! - Nothing is repeated for a target that applications may have changed: one to which the job has switched an alias,
//!   or that it has handed over with no switch pending.

use std::sync::atomic::Ordering;

use crate::count::counted;
use crate::engine::Stage as _;
use crate::error::{Kind, Result};
use crate::job::{Job, Verdict};
use crate::proof::ReadyForSwitch;
use crate::receiver::aliases::switch::AliasSwitch;
use crate::receiver::group::{Receiver, Supplier};
use crate::receiver::{Stage, Target, TargetFacts};

impl<M: Supplier> Receiver<'_, M> {
    /// Repeats the checks of these collections that an earlier attempt has finished, as far as the end of the job needs
    /// them from this attempt.
    pub(super) async fn repeat_outdated_checks(
        &self,
        job: &Job,
        group: &mut [(&M, &mut M::Facts)],
    ) -> Result<()> {
        let is_decided = group
            .iter()
            .any(|(_, facts)| facts.is_alias_switched().is_some());
        let switches = AliasSwitch::job_switches_any_alias(&*self.folder.cached_state()?);
        if is_decided
            || !group
                .iter()
                .any(|(member, facts)| is_outdated(*member, facts, switches))
        {
            return Ok(());
        }
        let in_use = self.find_switched_targets(group).await?;
        for ((member, facts), is_in_use) in group.iter_mut().zip(in_use) {
            if !is_outdated(*member, facts, switches) {
                continue;
            }
            if is_in_use {
                member.target().note_unchecked_use();
            } else {
                let checked = Box::pin(self.check_collection_again(job, member, facts, switches));
                let number = member.target().member;
                checked.await.map_err(|error| error.of_member(number))?;
            }
        }
        self.deactivate_borrowed_tenants().await
    }

    /// Counts or compares one collection again. If the job `switches` an alias, it first repeats the searches and
    /// `--verify`, unless this attempt has made them.
    async fn check_collection_again(
        &self,
        job: &Job,
        member: &M,
        facts: &mut M::Facts,
        switches: bool,
    ) -> Result<()> {
        let target = member.target();
        self.record_deleted_tenants(member, facts).await?;
        if switches {
            let stage = if facts.common_facts().has_old_verification(target.attempt) {
                Stage::Verify
            } else {
                Stage::MakeSearchable
            };
            Box::pin(self.run_collection_stage(stage, job, member, facts)).await?;
        }
        self.announce_restarting_check(M::LAST_CHECK, target)?;
        member.run_last_check(job, facts).await?;
        facts.common_facts_mut().checked_by = Some(target.attempt);
        if job.stages.iter().any(|it| it == Stage::Settle.name()) {
            // The checks leave tenants active that the finished stage has deactivated.
            self.set_final_tenant_states(member, facts).await?;
            target.record_final_schema_and_tenants().await?;
        }
        Ok(())
    }

    /// Tells the user, once in a resumed attempt, if `stage` is a check that cannot continue where an earlier attempt
    /// has stopped. A job whose attempts are too short for that check never ends.
    pub(super) fn announce_restarting_check(
        &self,
        stage: Stage,
        target: &Target<'_>,
    ) -> Result<()> {
        let switches = AliasSwitch::job_switches_any_alias(&*self.folder.cached_state()?);
        let note = match stage {
            Stage::MakeSearchable | Stage::Count | Stage::Compare | Stage::Verify if switches => {
                "the checks before the switch of the alias start again after each interruption"
            }
            Stage::Compare => "the comparison of the ids starts again after each interruption",
            _ => return Ok(()),
        };
        if target.is_resumed && !self.has_announced_restart.swap(true, Ordering::Relaxed) {
            self.session.emit_note(note);
        }
        Ok(())
    }

    /// Says for each collection whether applications already reach its target. They reach a target without an alias
    /// through references, as soon as any alias of the group has moved.
    pub async fn find_switched_targets(&self, group: &[(&M, &mut M::Facts)]) -> Result<Vec<bool>> {
        let policy = self.session.context().policy;
        let mut own = Vec::new();
        for (member, _) in group {
            let target = member.target();
            own.push(match target.recorded_alias_switch()? {
                Some(_) => Some(target.is_alias_switched(&policy).await?),
                None => None,
            });
        }
        let has_begun = own.contains(&Some(true));
        Ok(own.iter().map(|it| it.unwrap_or(has_begun)).collect())
    }

    /// Points the aliases of `--switch-alias` at their targets if the last check finds every target complete, and
    /// otherwise moves none. Records for each alias whether it leads to its target.
    pub async fn switch_aliases(&self, job: &Job, group: &mut [(&M, &mut M::Facts)]) -> Result<()> {
        // The checks between the tries are no progress, or a switch that always fails would be retried for ever.
        let policy = self.session.context().policy.apart();
        let mut tries = None;
        let switched = loop {
            let in_use = self.find_switched_targets(group).await?;
            let check = Box::pin(self.check_before_switch(job, group, &in_use));
            let Some(proof) = ReadyForSwitch::after(check).await? else {
                break in_use;
            };
            if in_use.contains(&true) {
                proof.mark_as_begun();
            }
            match self
                .switch_pending_aliases(group, &in_use, &proof, tries.is_none())
                .await
            {
                Ok(()) => break vec![true; group.len()],
                Err(error) => {
                    let tries = tries.get_or_insert_with(|| policy.tries("switch the alias"));
                    let is_halfway = proof.has_begun() && proof.may_have_switched();
                    match tries.pause(error).await {
                        // A stop ends every new check, so this proof serves the rest of the group.
                        Err(error) if error.kind() == Kind::Interrupted && is_halfway => {
                            for (member, _) in &*group {
                                let target = member.target();
                                target.switch_alias_with_retries(&proof, &policy).await?;
                            }
                            break vec![true; group.len()];
                        }
                        paused => paused?,
                    }
                }
            }
        };
        for ((member, facts), is_switched) in group.iter_mut().zip(switched) {
            if member.target().recorded_alias_switch()?.is_some() {
                facts.record_alias_switch(is_switched);
            }
        }
        Ok(())
    }

    /// Makes the last checks of the targets that are not `in_use` yet, and returns whether every target is complete.
    async fn check_before_switch(
        &self,
        job: &Job,
        group: &mut [(&M, &mut M::Facts)],
        in_use: &[bool],
    ) -> Result<Verdict> {
        Box::pin(self.repeat_outdated_checks(job, group)).await?;
        for ((member, facts), is_in_use) in group.iter_mut().zip(in_use) {
            if !is_in_use && self.has_passed_checks(job, member, facts)? {
                self.record_deleted_tenants(member, facts).await?;
                member.check_right_before_switch(job, facts).await?;
                // That check may take long, and looks at the inactive tenants first.
                self.record_deleted_tenants(member, facts).await?;
            }
            if !self.has_passed_checks(job, member, facts)? {
                return Ok(Verdict::Incomplete);
            }
        }
        Ok(Verdict::Complete)
    }

    fn has_passed_checks(&self, job: &Job, member: &M, facts: &M::Facts) -> Result<bool> {
        let verdict = member.verdict_on_checks(job, facts, &self.members)?;
        Ok(verdict == Verdict::Complete && member.target().has_passed_search_check()?)
    }

    async fn switch_pending_aliases(
        &self,
        group: &[(&M, &mut M::Facts)],
        in_use: &[bool],
        proof: &ReadyForSwitch,
        is_first_try: bool,
    ) -> Result<()> {
        for ((member, _), is_in_use) in group.iter().zip(in_use) {
            // Before the job's first try, only somebody else can have moved the alias.
            if !is_in_use || is_first_try && !member.target().is_resumed {
                member.prepare_for_applications().await?;
            }
        }
        // The checks may have taken long, so nobody must have pointed an alias at a third collection meanwhile.
        self.find_switched_targets(group).await?;
        for (member, _) in group {
            member.target().switch_alias(proof).await?;
        }
        Ok(())
    }
}

impl Target<'_> {
    /// Tells the user that the result for this target rests on the checks of an earlier attempt.
    fn note_unchecked_use(&self) {
        let note = format!(
            "an alias already brings applications to `{}`, so it is not checked again",
            self.name
        );
        self.session.emit_note(&note);
    }
}

/// True if the end of the job needs a check of this collection that only an earlier attempt has made. `switches` is true
/// if the job switches an alias.
fn is_outdated<M: Supplier>(member: &M, facts: &M::Facts, switches: bool) -> bool {
    let target = member.target();
    let facts = facts.common_facts();
    let is_count_old = facts.checked_by != Some(target.attempt);
    if !member.has_last_check() {
        return false;
    }
    if !switches {
        return is_count_old && !facts.is_released;
    }
    is_count_old
        || facts.has_old_verification(target.attempt)
        || member.has_objects() && !target.has_run_search_stage()
}

/// The report's note on the inactive tenants that only an earlier attempt has checked; `None` if there are none.
pub(crate) fn earlier_checks_note(tenants: usize) -> Option<String> {
    let tenants = (tenants > 0).then(|| counted(tenants as u64, "inactive tenant"))?;
    Some(format!(
        "checked by an earlier attempt, and not again: {tenants}"
    ))
}
