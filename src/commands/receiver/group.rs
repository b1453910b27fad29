//! Takes the targets of one job through its stages and passes. One that fails stops only those that refer to it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::commands::live::tenants::undo;
use crate::commands::receiver::creation::Made;
use crate::commands::receiver::stage::{Stage, TargetFacts};
use crate::commands::receiver::{Rules, Target};
use crate::commands::session::{Running, Session, is_forbidden, is_refusal};
use crate::count::some_of;
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::job::{ConflictPolicy, Job, Member, Pass, Summary, Tally, Verdict};
use crate::journal::JobFolder;
use crate::model::{CollectionName, Tenant};
use crate::sync::Mutex;
use crate::weaviate::TenantState;

/// One collection of a restore or a copy: a target, and what its source knows.
pub(in crate::commands) trait Supplier: Send + Sync + Sized {
    type Facts: TargetFacts;

    fn target(&self) -> &Target<'_>;

    /// False if the passes of the job bring it no objects.
    fn has_objects(&self) -> bool;

    /// The tenants to create, with their final states.
    fn tenants(&self, facts: &Self::Facts) -> Result<Vec<TenantState>>;

    /// The tenants that get objects.
    fn filled(&self, facts: &Self::Facts) -> Result<BTreeSet<Tenant>>;

    /// The command that merges the same source into the target again, for one tenant or for all.
    fn merge_command(&self, tenant: &Tenant) -> String;

    /// Does the part of a stage that needs the source.
    fn run<'s>(
        &'s self,
        stage: Stage,
        job: &'s Job,
        facts: &'s mut Self::Facts,
        group: &'s [Self],
    ) -> Running<'s, ()>;

    /// True if references must be written after all objects.
    fn has_references(&self) -> bool {
        self.has_objects() && self.target().has_references()
    }
}

/// The names of a group for progress and summary. Whoever shows them puts them in backticks.
pub(in crate::commands) fn subject_of(names: &[&str]) -> String {
    match names {
        [first, _, _, .., last] => format!("{first}`, … `{last}"),
        _ => names.join("`, `"),
    }
}

/// A collection of a group that is finished, with its verdict and notes.
pub(in crate::commands) struct Finished {
    pub name: CollectionName,
    pub verdict: Verdict,
    pub notes: Vec<String>,
}

/// The collections that one job writes.
pub(in crate::commands) struct Receiver<'a, M> {
    pub session: &'a Session,
    pub folder: Arc<JobFolder>,
    pub members: Vec<M>,
    /// The collections that are handed over to the user.
    pub finished: Mutex<Vec<Finished>>,
    /// True once this attempt has looked for inactive tenants.
    knows_tenants: AtomicBool,
}

impl<'a, M: Supplier> Receiver<'a, M> {
    pub fn new(session: &'a Session, folder: Arc<JobFolder>, members: Vec<M>) -> Self {
        Receiver {
            session,
            folder,
            members,
            finished: Mutex::default(),
            knows_tenants: AtomicBool::new(false),
        }
    }

    pub fn targets(&self) -> impl Iterator<Item = &Target<'_>> {
        self.members.iter().map(M::target)
    }

    /// The stages before the passes and those after them. `own` says which of its own stages the verb needs.
    pub fn stages(&self, own: &[(Stage, bool)]) -> (Vec<Stage>, Vec<Stage>) {
        let fails = |it: Rules| it.merge && it.on_conflict == ConflictPolicy::Fail;
        let checks = self.targets().any(|it| fails(it.rules));
        let mut all = BTreeSet::from([Stage::Create, Stage::CreateTenants]);
        all.extend([Stage::MakeSearchable, Stage::Settle, Stage::Release]);
        all.extend(checks.then_some(Stage::CheckConflicts));
        all.extend(own.iter().filter(|it| it.1).map(|it| it.0));
        all.into_iter().partition(|it| *it <= Stage::FindIds)
    }

    pub fn passes(&self) -> Vec<Pass> {
        let has_references = self.members.iter().any(M::has_references);
        let second = has_references.then_some(Pass::References);
        [Pass::Objects].into_iter().chain(second).collect()
    }

    /// The collections that refer to `member`, directly or through others.
    pub fn dependents(&self, member: Member) -> Vec<Member> {
        let mut found = Vec::from_iter(self.targets().filter(|it| it.member == member));
        let mut at = 0;
        while let Some(target) = found.get(at).copied() {
            at += 1;
            for other in self.targets().filter(|it| it.refers_to(&target.name)) {
                if found.iter().all(|known| known.member != other.member) {
                    found.push(other);
                }
            }
        }
        found.iter().skip(1).map(|it| it.member).collect()
    }

    /// The members that this attempt still writes to.
    pub fn open<'s>(&'s self, job: &Job, facts: &'s [M::Facts]) -> Vec<(&'s M, &'s M::Facts)> {
        let mut all = Vec::from_iter(self.members.iter().zip(facts));
        all.retain(|(it, facts)| !facts.shared().is_released && !it.target().has_failed(job));
        all
    }

    /// Learns which tenants the job must borrow, in its targets and in the collections that they refer to.
    async fn find_inactive_tenants(&self, job: &Job, facts: &[M::Facts]) -> Result<()> {
        let mut known = BTreeSet::from_iter(self.targets().map(|it| &it.name));
        for (member, facts) in self.members.iter().zip(facts) {
            let target = member.target();
            if facts.made().is_ok() && !target.has_failed(job) && target.may_borrow()? {
                let found = target.inactive.look(member.filled(facts)?).await;
                found.map_err(|error| error.of_member(target.member))?;
            }
            for other in &target.referred {
                if known.insert(&other.name) {
                    other.look(BTreeSet::new()).await?;
                }
            }
        }
        self.knows_tenants.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Returns the members that take part in the pass.
    pub async fn begin_pass<'s>(
        &'s self,
        pass: Pass,
        job: &Job,
        facts: &'s [M::Facts],
    ) -> Result<Vec<(&'s M, &'s M::Facts)>> {
        Box::pin(self.find_inactive_tenants(job, facts)).await?;
        let mut open = self.open(job, facts);
        for (member, _) in &open {
            member.target().note_uptime().await?;
        }
        if pass == Pass::References {
            let doing = "write the references";
            self.session.reporter.event(&Event::Stage { doing });
            open.retain(|(member, _)| member.has_references());
        }
        Ok(open)
    }

    /// Returns the members that take part in the stage.
    pub async fn begin_stage<'s>(
        &'s self,
        stage: Stage,
        job: &Job,
        facts: &'s mut [M::Facts],
    ) -> Result<Vec<(&'s M, &'s mut M::Facts)>> {
        if stage > Stage::Create && !self.knows_tenants.load(Ordering::Relaxed) {
            Box::pin(self.find_inactive_tenants(job, facts)).await?;
        }
        let mut due = Vec::from_iter(self.members.iter().zip(facts));
        due.retain(|(it, facts)| facts.shared().is_due(stage) && !it.target().has_failed(job));
        Ok(due)
    }

    /// Runs a stage in which the collections do not depend on each other.
    pub async fn run_each(
        &self,
        stage: Stage,
        job: &Job,
        due: Vec<(&M, &mut M::Facts)>,
    ) -> Result<()> {
        for (member, facts) in due {
            let outcome = Box::pin(self.run_one(stage, job, member, facts)).await;
            outcome.map_err(|error| error.of_member(member.target().member))?;
        }
        if stage >= Stage::Verify {
            self.give_back().await?;
        }
        Ok(())
    }

    async fn run_one(
        &self,
        stage: Stage,
        job: &Job,
        member: &M,
        facts: &mut M::Facts,
    ) -> Result<()> {
        let (target, group) = (member.target(), &self.members[..]);
        if matches!(stage, Stage::Count | Stage::Compare | Stage::Verify) && target.rules.merge {
            let (tenants, filled) = (member.tenants(facts)?, member.filled(facts)?);
            facts.shared_mut().deleted_tenants = target.deleted_tenants(tenants, filled).await?;
        }
        match stage {
            // After a failure of another collection, this one may already have objects of the job.
            Stage::CheckConflicts if target.has_begun(job) => return Ok(()),
            Stage::CreateTenants => {
                let tenants = member.tenants(facts)?;
                target.prepare_tenants(facts.made()?, tenants).await?;
            }
            Stage::Verify => member.run(Stage::MakeSearchable, job, facts, group).await?,
            Stage::Settle if facts.shared().is_released => {
                target.guard.check().await?;
                target.settle(facts.made()?, member.tenants(facts)?).await?;
                facts.shared_mut().is_kept_active = false;
                return target.hand_over().await;
            }
            Stage::Settle => {
                let command = |tenant: &Tenant| member.merge_command(tenant);
                target.warn_of_unlinked(facts.made()?, &command).await?;
                target.settle(facts.made()?, member.tenants(facts)?).await?;
            }
            Stage::Release => {
                target.hand_over().await?;
                facts.shared_mut().is_released = true;
            }
            _ => {}
        }
        member.run(stage, job, facts, group).await
    }

    /// Deactivates the tenants that the job has borrowed.
    pub async fn give_back(&self) -> Result<()> {
        let Some(client) = self.members.first().map(|it| &it.target().client) else {
            return Ok(());
        };
        Box::pin(undo::give_back(self.session, client, &self.folder)).await
    }

    /// The result of the job, from those of its [finished](Receiver::finished) collections.
    pub fn summary(&self, tally: Tally) -> Summary {
        let (mut verdict, mut notes) = (Verdict::Complete, Vec::new());
        for one in &*self.finished.lock() {
            verdict = verdict.max(one.verdict);
            notes.extend(one.notes.iter().map(|note| match self.members.len() {
                1 => note.clone(),
                _ => format!("`{}`: {note}", one.name),
            }));
        }
        Summary {
            verdict,
            tally,
            notes,
        }
    }

    /// Tidies up after a failed attempt. After a refusal, it deletes the created collections that are still empty. A further
    /// failure is only a warning, because the key may be allowed to create a collection and not to delete it.
    pub async fn tidy_up(&self, error: &Error) {
        if error.kind() != Kind::Locked
            && let Err(failed) = self.give_back().await
        {
            self.session.warn(&format!(
                "tenants stay active until the job is resumed or cancelled: {failed}"
            ));
        }
        if (is_refusal(error) || is_forbidden(error)) && self.finished.lock().is_empty() {
            for member in &self.members {
                if let Err(failed) = member.target().withdraw(error).await {
                    let why = format!("the new collection could not be deleted: {failed}");
                    self.session.warn(&why);
                }
            }
        }
    }

    /// Ends a failed attempt. The error then says which collections are complete. A job that has changed nothing is deleted.
    pub async fn give_up(self, error: Error) -> Error {
        self.tidy_up(&error).await;
        let finished = std::mem::take(&mut *self.finished.lock());
        let all = self.members.len();
        if finished.is_empty() {
            drop(self.members);
            return self
                .session
                .forget_refused(self.folder, error, |folder, _| folder.remove());
        }
        // A job that is done cannot be resumed.
        let Some(state) = self.folder.state().ok().filter(|it| !it.is_done) else {
            return error;
        };
        let (verb, job) = (state.spec.identity.noun(), &state.job);
        let (complete, others): (Vec<_>, Vec<_>) = finished
            .iter()
            .partition(|it| it.verdict == Verdict::Complete);
        let names: Vec<&str> = complete.iter().map(|it| it.name.as_str()).collect();
        let mut hint = error
            .hint()
            .map_or_else(String::new, |it| format!("{it}; "));
        hint += &format!(
            "to {verb} the others, correct the cause and run `elysiactl jobs resume {job}`"
        );
        let mut kept = format!("{} of {all} collections are complete", names.len());
        if !names.is_empty() {
            kept += &format!(": {}", some_of(&names));
        }
        for Finished { name, notes, .. } in others {
            kept += &format!("; `{name}` is incomplete ({})", notes.join("; "));
        }
        error.with_kept(kept).with_hint(hint)
    }
}

/// Creates the targets, or checks those to merge into. Each comes with the tenants that get objects. Collections that refer
/// to each other are created in two steps. The results have the order of the targets.
pub(in crate::commands) async fn create_all(
    mut all: Vec<(&Target<'_>, BTreeSet<Tenant>)>,
) -> Result<Vec<Made>> {
    for (target, _) in &all {
        let made = target.make_without_references().await;
        made.map_err(|error| error.of_member(target.member))?;
    }
    // Those without references come first: the others exist by now, and their last properties may refer to these.
    all.sort_by_key(|(target, _)| target.has_references());
    let mut results = BTreeMap::new();
    for (target, filled) in all {
        let made = target.make(filled).await;
        results.insert(
            target.member,
            made.map_err(|it| it.of_member(target.member))?,
        );
    }
    Ok(results.into_values().collect())
}
