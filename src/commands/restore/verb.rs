//! The stages of a restore, and the source and sink of each pass.

use std::sync::Arc;

use serde_json::{Value, json};
use tokio::sync::OnceCell;

use crate::commands::live::tenants::sink::ActivatingSink;
use crate::commands::receiver::{
    Finished, FoundConflicts, dependents, is_needed_later, with_complete,
};
use crate::commands::restore::dangling::find_dangling;
use crate::commands::restore::facts::{DAMAGED, MemberFacts, RestoreFacts, Stage};
use crate::commands::restore::member::Member;
use crate::commands::restore::replace::deletion::delete_surplus;
use crate::commands::restore::second_pass;
use crate::commands::session::add_to_report;
use crate::commands::session::notes::SERVER_TIME;
use crate::commands::session::report::{self, TIMES_NOT_RESTORED};
use crate::commands::session::shares::lanes_to_plan;
use crate::engine::{Ends, FarSource, Verb};
use crate::error::{Error, Result};
use crate::event::Event;
use crate::job;
use crate::job::{ConflictPolicy, Job, Pass, Summary, Verdict};
use crate::journal::JobFolder;
use crate::pipe::Group;
use crate::sync::Mutex;

/// The collections that one job restores.
pub(super) struct Restore<'a> {
    pub members: Vec<Member<'a>>,
    pub folder: Arc<JobFolder>,
    /// The results for each collection, for the report.
    pub judged: Mutex<Vec<Value>>,
    /// The collections that are handed over to the user.
    pub finished: Mutex<Vec<Finished>>,
    /// The collections whose archives have failed their check in this run.
    pub damaged: Mutex<Vec<job::Member>>,
    /// Set once this run has deleted the surplus early: true if there was any.
    pub has_made_room: OnceCell<bool>,
}

impl<'a> Restore<'a> {
    /// True if some collections are complete, which is told apart only where others are not.
    pub fn has_complete(&self) -> bool {
        !self.finished.lock().is_empty()
    }

    fn is_to_be_verified(&self) -> Result<bool> {
        self.members.iter().try_fold(
            false,
            |some, member| Ok(some || member.is_to_be_verified()?),
        )
    }

    /// The members that have something left to do in this run, with their results.
    fn open<'b>(
        &'b self,
        job: &'b Job,
        facts: &'b RestoreFacts,
    ) -> impl Iterator<Item = (&'b Member<'a>, &'b MemberFacts)> {
        let all = self.members.iter().zip(&facts.members);
        all.filter(move |(member, facts)| {
            !facts.is_released && !job.set_aside.contains_key(&member.number)
        })
    }

    /// Checks every archive before the first collection is created. Collections that refer to each other are created in
    /// two steps.
    async fn create(&self, job: &Job, facts: &mut RestoreFacts) -> Result<()> {
        self.note_time().await?;
        let (mut all, mut expected) = (Vec::new(), 0);
        for (member, facts) in self.members.iter().zip(&mut facts.members) {
            if facts.made().is_ok() {
                expected += facts.taken()?.expected;
            } else if !job.set_aside.contains_key(&member.number) {
                let taken = member.inspect().await;
                self.note_damage(member, taken.as_ref().err())?;
                let taken = taken.map_err(|error| of(member, error))?;
                expected += taken.expected;
                all.push((member, facts, taken));
            }
        }
        self.folder
            .update_state(|state| state.total = Some(expected))?;
        for (member, ..) in &all {
            let made = member.target.make_without_references().await;
            made.map_err(|error| of(member, error))?;
        }
        // Those without references first: the others exist by now, and their last properties may refer to these.
        all.sort_by_key(|(member, ..)| member.refers_to_any().unwrap_or(true));
        for (member, facts, taken) in all {
            let made = member.target.make().await;
            facts.create(taken, made.map_err(|error| of(member, error))?);
        }
        Ok(())
    }

    /// Records whether the check of an archive has found damage: the job may then take another archive.
    fn note_damage(&self, member: &Member<'_>, error: Option<&Error>) -> Result<()> {
        let note = DAMAGED.of_member(member.number);
        let is_damaged = error.is_some_and(Error::can_be_salvaged);
        if is_damaged {
            self.damaged.lock().push(member.number);
        }
        if is_damaged || error.is_none() && note.is_in(&self.folder.state()?) {
            self.folder
                .update_state(|state| note.set(state, &is_damaged))?;
        }
        Ok(())
    }

    /// Records the server's time before a merge. If its rejects are sent again, it tells which objects were changed since.
    async fn note_time(&self) -> Result<()> {
        let Some(member) = self.members.first().filter(|member| member.request.merge) else {
            return Ok(());
        };
        if !SERVER_TIME.is_in(&self.folder.state()?)
            && let Some(time) = member.target.client.server_time().await?
        {
            self.folder
                .update_state(|state| SERVER_TIME.set(state, &time))?;
        }
        Ok(())
    }

    /// Judges the collections that were not set aside, and makes the entries of all for the report.
    fn judge(&self, job: &Job, facts: &RestoreFacts) -> Result<()> {
        let (mut finished, mut judged) = (Vec::new(), Vec::new());
        for (member, facts) in self.members.iter().zip(&facts.members) {
            let (name, tally) = (member.target.name.clone(), job.tally_of(member.number));
            let references = job
                .references
                .get(&member.number)
                .copied()
                .unwrap_or_default();
            let error = job
                .set_aside
                .get(&member.number)
                .filter(|_| !facts.is_released);
            let mut notes = Vec::from_iter(error.cloned());
            let conflicts = FoundConflicts::of(job, member.number);
            let verdict = error
                .is_none()
                .then(|| member.judge((tally, references), conflicts, facts, &mut notes))
                .transpose()?;
            judged.push(json!({
                "collection": name.as_str(),
                "archive": member.request.archive.display().to_string(),
                "seal": member.archive.hash(),
                "exit_code": verdict.map(Verdict::exit_code),
                "accepted": tally.accepted,
                "rejected": tally.rejected,
                "references_rejected": references.rejected,
                "digests": facts.verification().ok().map(|found| &found.digests),
                "notes": notes,
            }));
            finished.extend(verdict.map(|verdict| Finished {
                name,
                verdict,
                notes,
            }));
        }
        *self.finished.lock() = finished;
        *self.judged.lock() = judged;
        Ok(())
    }

    /// Moves all aliases or none. A collection that has failed leaves the decision to a later run.
    async fn switch_aliases(&self, job: &Job, facts: &mut RestoreFacts) -> Result<()> {
        if !job.set_aside.is_empty() {
            return Ok(());
        }
        self.judge(job, facts)?;
        // Until the aliases have moved, no error may call a collection complete.
        let finished = std::mem::take(&mut *self.finished.lock());
        let mut is_due = finished.iter().all(|it| it.verdict == Verdict::Complete);
        let mut has_begun = false;
        for member in &self.members {
            is_due &= member.target.is_searchable()?;
            has_begun |= member.is_switched().await?;
        }
        if is_due && !has_begun {
            for member in &self.members {
                member.target.guard.check().await?;
                member.activate_used_tenants().await?;
            }
        }
        for (member, facts) in self.members.iter().zip(&mut facts.members) {
            if let Some(alias) = &member.request.switch_alias {
                if is_due {
                    member
                        .target
                        .switch_alias(&member.session.context().policy, alias)
                        .await?;
                }
                facts.is_switched = Some(is_due || member.is_switched().await?);
            }
        }
        Ok(())
    }

    /// Writes the report of a run in which only some collections were finished.
    pub fn report_failure(&self, error: &Error) -> Result<()> {
        let mut judged = self.judged.lock().clone();
        for failed in judged.iter_mut().filter(|it| it["exit_code"].is_null()) {
            failed["exit_code"] = error.kind().exit_code().into();
        }
        report::write_unfinished(&self.folder, error, judged.into())
    }

    /// Adds the results for the archives and their collections to the report.
    pub fn complete_report(&self, summary: &Summary) -> Result<()> {
        if let [member] = &self.members[..] {
            return member.complete_report(&summary.notes);
        }
        let judged = self.judged.lock().clone();
        add_to_report(&self.folder, "not_restored", json!([TIMES_NOT_RESTORED]))?;
        add_to_report(&self.folder, "collections", judged.into())
    }

    /// Adds to an error which collections are complete and how to restore the others.
    pub fn explain(&self, error: Error) -> Error {
        let finished = self.finished.lock();
        with_complete(
            error,
            (&finished, self.members.len()),
            ("restore", &self.folder),
        )
    }
}

/// In a group, an error about one collection stops only those that refer to it.
fn of(member: &Member<'_>, error: Error) -> Error {
    error.of_member(member.number)
}

async fn run_one(
    member: &Member<'_>,
    stage: Stage,
    job: &Job,
    facts: &mut MemberFacts,
    is_needed_later: bool,
) -> Result<()> {
    match stage {
        Stage::Delete if member.request.replace => {
            facts.deleted = Box::pin(delete_surplus(
                &member.target,
                &facts.made()?.definition,
                member.number,
            ))
            .await?;
        }
        Stage::Create | Stage::Delete | Stage::Switch => {}
        Stage::CheckConflicts => member.refuse_conflicts(facts).await?,
        Stage::CreateTenants => {
            member
                .target
                .prepare_tenants(facts.made()?, member.tenants(facts)?)
                .await?;
        }
        Stage::MakeSearchable => Box::pin(member.make_searchable(job, facts)).await?,
        Stage::Count => {
            member.count(facts).await?;
            Box::pin(member.explain_shortfall(job, facts)).await?;
        }
        Stage::Verify if member.is_to_be_verified()? => {
            if member.target.doubts_earlier_writes()? {
                Box::pin(member.make_searchable(job, facts)).await?;
            }
            facts.verify(member.verify(facts).await?);
        }
        Stage::Verify => {}
        Stage::Settle => member.settle(facts, is_needed_later).await?,
        Stage::Release => {
            member.target.hand_over(facts.is_kept_active).await?;
            facts.is_released = true;
        }
    }
    Ok(())
}

impl Verb for Restore<'_> {
    type Stage = Stage;
    type Facts = RestoreFacts;

    fn before(&self, _: &RestoreFacts) -> Result<Vec<Stage>> {
        let fails = |member: &Member<'_>| {
            member.request.merge && member.request.on_conflict == ConflictPolicy::Fail
        };
        Ok(match self.members.iter().any(fails) {
            true => vec![Stage::Create, Stage::CheckConflicts, Stage::CreateTenants],
            false => vec![Stage::Create, Stage::CreateTenants],
        })
    }

    fn after(&self, _: &RestoreFacts) -> Result<Vec<Stage>> {
        let mut stages = vec![
            Stage::MakeSearchable,
            Stage::Count,
            Stage::Settle,
            Stage::Release,
        ];
        if self.is_to_be_verified()? {
            // Also if a later run is the first to ask for it, after all other stages.
            stages.insert(2, Stage::Verify);
        }
        if self.members.iter().any(|it| it.request.replace) {
            stages.insert(0, Stage::Delete);
        }
        if self
            .members
            .iter()
            .any(|it| it.request.switch_alias.is_some())
        {
            stages.push(Stage::Switch);
        }
        Ok(stages)
    }

    fn passes(&self) -> Vec<Pass> {
        // An unreadable definition was refused earlier.
        let has_references = |member: &Member<'_>| member.has_references().unwrap_or(true);
        match self.members.iter().any(has_references) {
            true => vec![Pass::Objects, Pass::References],
            false => vec![Pass::Objects],
        }
    }

    fn members(&self) -> u32 {
        self.members.len() as u32
    }

    fn dependents(&self, member: job::Member) -> Vec<job::Member> {
        let group = self.members.iter().map(|it| (it.number, &it.target));
        dependents(&group.collect::<Vec<_>>(), member)
    }

    async fn run(&self, stage: Stage, job: &Job, facts: RestoreFacts) -> Result<RestoreFacts> {
        let mut facts = facts.of_members(self.members.len());
        if matches!(stage, Stage::Create) {
            self.create(job, &mut facts).await?;
            return Ok(facts);
        }
        if matches!(stage, Stage::Switch) {
            Box::pin(self.switch_aliases(job, &mut facts)).await?;
            return Ok(facts);
        }
        if matches!(stage, Stage::Count) {
            Box::pin(find_dangling(&self.members, job, &mut facts.members)).await?;
        }
        for (member, facts) in self.members.iter().zip(&mut facts.members) {
            // A later run may be the first to ask for the comparison. What was compared belongs to the user since.
            let is_late = match stage {
                Stage::Verify => facts.verification().is_err(),
                Stage::Settle => facts.is_kept_active,
                _ => false,
            };
            let is_over = facts.is_released && !is_late;
            if !job.set_aside.contains_key(&member.number) && !is_over {
                let group = self.members.iter().map(|it| (it.number, &it.target));
                let is_needed = is_needed_later(group, job, &member.target.name);
                let outcome = run_one(member, stage, job, facts, is_needed).await;
                outcome.map_err(|error| of(member, error))?;
            }
        }
        if matches!(stage, Stage::Release) {
            self.judge(job, &facts)?;
        }
        Ok(facts)
    }

    async fn ends(&self, pass: Pass, job: &Job, facts: &RestoreFacts) -> Result<Ends> {
        let (mut expected, mut sources, mut sinks) = (0, Vec::new(), Vec::new());
        if pass == Pass::References {
            if let Some(member) = self.members.first() {
                let doing = "write the references";
                member.session.reporter.event(&Event::Stage { doing });
            }
            return second_pass::ends(&self.members, self.open(job, facts).collect(), job).await;
        }
        let (state, mut of_shares) = (self.folder.state()?, None::<Vec<_>>);
        for (member, facts) in self.open(job, facts) {
            let source = member.source(facts).await;
            let (source, objects) = (
                source.map_err(|it| of(member, it))?,
                facts.taken()?.expected,
            );
            if let Some((lanes, _)) = lanes_to_plan(&state, &member.session.tuning, objects)? {
                let lanes = source.even_lanes(lanes).into_iter();
                let lanes = lanes.map(|range| (member.number, range));
                of_shares.get_or_insert_default().extend(lanes);
            }
            sources.push((member.number, source));
            let sink = member.sink(job, facts)?;
            let sink = member.training(sink, job, facts)?;
            let sink = ActivatingSink::new(sink, vec![member.target.inactive.clone()]);
            sinks.push((member.number, sink.expecting(facts.objects_by_tenant()?)));
            expected += objects;
        }
        let ends = Ends::new(Group::of(sources), Group::of(sinks));
        let is_far = self.members.iter().any(|it| it.target.client.is_far());
        let units = self.members.iter().map(|it| it.archive.bytes_per_lane());
        let ends = ends.across(
            is_far,
            FarSource {
                bytes_per_lane: units.max().unwrap_or(0),
                is_decimal: self
                    .members
                    .iter()
                    .all(|it| it.archive.has_decimal_vectors()),
            },
        );
        Ok(ends.expecting(Some(expected)).with_lanes(of_shares))
    }

    async fn make_room(&self, job: &Job, facts: &RestoreFacts) -> Result<bool> {
        let delete = Box::pin(async {
            let mut gone = 0;
            let open = Vec::from_iter(self.open(job, facts));
            for (member, facts) in open {
                if member.request.replace {
                    let made = &facts.made()?.definition;
                    gone += delete_surplus(&member.target, made, member.number)
                        .await?
                        .gone;
                }
            }
            Ok::<_, Error>(gone > 0)
        });
        self.has_made_room.get_or_try_init(|| delete).await.copied()
    }

    fn summary(&self, job: &Job, facts: &RestoreFacts) -> Result<Summary> {
        self.judge(job, facts)?;
        let (mut verdict, mut notes) = (Verdict::Complete, Vec::new());
        for one in &*self.finished.lock() {
            verdict = verdict.max(one.verdict);
            notes.extend(one.notes.iter().map(|note| match self.members.len() {
                1 => note.clone(),
                _ => format!("`{}`: {note}", one.name),
            }));
        }
        Ok(Summary {
            verdict,
            tally: job.tally,
            notes,
        })
    }
}
