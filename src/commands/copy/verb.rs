//! The stages of a copy, and the source and sink of each pass.

use std::sync::{Arc, OnceLock};

use serde_json::json;

use crate::commands::compare::verify::stage;
use crate::commands::copy::facts::{CopyFacts, MemberFacts, Stage};
use crate::commands::copy::member::Member;
use crate::commands::copy::migration::{self, Participant};
use crate::commands::copy::report::Judged;
use crate::commands::copy::request::{CATCH_UP, block_writes, switches_aliases};
use crate::commands::copy::sync;
use crate::commands::live::tenants::sink::ActivatingSink;
use crate::commands::receiver::{Finished, dependents, is_needed_later, second_pass_ends};
use crate::commands::session::rejects::{self, SameReason};
use crate::commands::session::{Session, add_to_report};
use crate::engine::{Ends, FarSource, Stage as _, Verb};
use crate::error::Result;
use crate::event::Event;
use crate::job::{self, ConflictPolicy, Job, Pass, Summary, Tally, Verdict};
use crate::journal::JobFolder;
use crate::pipe::Group;
use crate::sync::Mutex;

/// The collections that one job copies.
pub(super) struct Copy<'a> {
    pub session: &'a Session,
    pub members: Vec<Member<'a>>,
    pub folder: Arc<JobFolder>,
    /// True if applications move to the targets at the end. Then no collection is finished without the others.
    pub moves_together: bool,
    /// The results for each collection, for the report.
    pub judged: OnceLock<Vec<Judged>>,
    /// The collections that are handed over to the user.
    pub finished: Mutex<Vec<Finished>>,
}

/// True if a collection has something left to do in this run.
fn is_open(job: &Job, member: &Member<'_>, facts: &MemberFacts) -> bool {
    !facts.is_released && !job.set_aside.contains_key(&member.number)
}

impl Copy<'_> {
    pub fn is_sync(&self) -> bool {
        self.members.iter().any(|it| it.request.sync.is_some())
    }

    async fn run_stage(&self, stage: Stage, job: &Job, facts: &mut CopyFacts) -> Result<()> {
        let mut group: Vec<Participant<'_>> = self.members.iter().zip(&mut facts.members).collect();
        group.retain(|(member, facts)| {
            let is_late = match stage {
                // A later run may be the first to ask for the comparison.
                Stage::Verify => facts.is_released && facts.verification().is_err(),
                Stage::Settle => facts.is_released && facts.is_kept_active,
                _ => false,
            };
            let is_for_all = matches!(stage, Stage::Sync | Stage::CheckStandbys);
            !facts.is_source_deleted && (is_late || is_for_all || is_open(job, member, facts))
        });
        match stage {
            Stage::Create => create(group).await?,
            Stage::CheckStandbys => sync::check_standbys(&group).await?,
            Stage::Sync => sync::sync(&mut group).await?,
            Stage::CatchUp => {
                // The long wait comes first, so that little changes after the last pass.
                for (member, facts) in &group {
                    let outcome = member.make_searchable(job, facts).await;
                    outcome.map_err(|error| error.of_member(member.number))?;
                }
                migration::catch_up(&mut group).await?;
            }
            Stage::CutOver => migration::cut_over(job, &mut group).await?,
            Stage::SwitchAlias => migration::switch_aliases(job, &mut group).await?,
            _ => {
                for (member, facts) in group {
                    let outcome = run_one(stage, job, member, facts, &self.members).await;
                    outcome.map_err(|error| error.of_member(member.number))?;
                }
            }
        }
        Ok(())
    }

    fn note_finished(&self, job: &Job, facts: &CopyFacts) -> Result<()> {
        let mut finished = Vec::new();
        for (member, facts) in self
            .members
            .iter()
            .zip(&facts.members)
            .filter(|(_, facts)| facts.is_released)
        {
            let Summary { verdict, notes, .. } = member.judge(job, facts)?.summary;
            finished.push(Finished {
                name: member.target.name.clone(),
                verdict,
                notes,
            });
        }
        *self.finished.lock() = finished;
        Ok(())
    }

    /// Adds the result of each collection, the rejected objects by reason, and the result of the comparison.
    pub fn complete_report(&self) -> Result<()> {
        let folder = &self.folder;
        if let Some(judged) = self.judged.get() {
            let mut file = folder.rejects()?;
            // Objects that a later pass has copied are no longer rejected.
            file.truncate(0)?;
            for (member, judged) in (0..).zip(judged) {
                file.append(judged.rejects.iter().map(|reject| reject.line(member)))?;
            }
            file.sync()?;
            let reports = judged.iter().map(|judged| judged.report.clone());
            add_to_report(folder, "collections", reports.collect())?;
        }
        if self.members.len() == 1 {
            stage::complete_report(folder)?;
        }
        let reasons = rejects::by_reason(folder, None)?;
        let reasons: Vec<_> = reasons.iter().map(SameReason::value).collect();
        add_to_report(folder, "rejects", json!({"by_reason": reasons}))
    }
}

/// Collections that refer to each other are created in two steps.
async fn create(mut group: Vec<Participant<'_>>) -> Result<()> {
    for (member, facts) in &mut group {
        facts.is_released = member.is_standby;
    }
    group.retain(|(_, facts)| !facts.is_released && facts.created().is_err());
    for (member, _) in &group {
        let made = member.target.make_without_references().await;
        made.map_err(|error| error.of_member(member.number))?;
    }
    // Those without references first: the others exist by now, and their last properties may refer to these.
    group.sort_by_key(|(member, _)| member.has_references().unwrap_or(true));
    for (member, facts) in group {
        let created = member.create().await;
        facts.create(created.map_err(|error| error.of_member(member.number))?);
    }
    Ok(())
}

/// Runs a stage in which the collections do not depend on each other.
async fn run_one(
    stage: Stage,
    job: &Job,
    member: &Member<'_>,
    facts: &mut MemberFacts,
    group: &[Member<'_>],
) -> Result<()> {
    match stage {
        Stage::CheckConflicts if job.lanes.iter().all(|lane| lane.member != member.number) => {
            member.refuse_conflicts(facts).await?;
        }
        Stage::CreateTenants => {
            let tenants = facts.created()?.tenants.clone();
            member
                .target
                .prepare_tenants(&facts.created()?.made, tenants)
                .await?;
        }
        Stage::FindIds if member.may_repeat_ids() => {
            facts.distinct_ids = Some(member.count_distinct_ids(facts).await?)
        }
        Stage::CheckReplicas if member.target.has_replicas() => {
            member.spread_written(job, facts).await?
        }
        // Only a sync may change a standby that has its record.
        Stage::MakeSearchable
            if !job
                .stages
                .iter()
                .any(|it| it == Stage::RecordStandby.name()) =>
        {
            member.make_searchable(job, facts).await?;
        }
        Stage::Compare => {
            facts.compare(member.compare(job, facts).await?);
            // The comparison copies what a stale replica had not listed.
            member.make_searchable(job, facts).await?;
            facts.dangling = Box::pin(member.find_dangling(facts, group)).await?;
        }
        Stage::Verify => {
            member.make_searchable(job, facts).await?;
            facts.verify(member.verify(facts).await?);
        }
        Stage::RecordStandby => sync::record_standby(member, job, facts).await?,
        Stage::Settle => {
            let group = group.iter().map(|it| (it.number, &it.target));
            let is_needed = is_needed_later(group, job, &member.target.name);
            member.settle(facts, is_needed).await?;
        }
        Stage::Release => {
            member.target.hand_over(facts.is_kept_active).await?;
            facts.is_released = true;
        }
        _ => {}
    }
    Ok(())
}

impl Verb for Copy<'_> {
    type Stage = Stage;
    type Facts = CopyFacts;

    fn before(&self, _: &CopyFacts) -> Result<Vec<Stage>> {
        let mut requests = self.members.iter().map(|member| &member.request);
        let fails = requests.any(|it| it.merge && it.on_conflict == ConflictPolicy::Fail);
        let creates_any = self.members.iter().any(|it| !it.is_standby);
        let checks = creates_any && self.members.iter().any(|it| it.is_standby);
        let mut stages = Vec::from_iter(checks.then_some(Stage::CheckStandbys));
        stages.push(Stage::Create);
        stages.extend(fails.then_some(Stage::CheckConflicts));
        stages.push(Stage::CreateTenants);
        if self.members.iter().any(Member::may_repeat_ids) {
            stages.push(Stage::FindIds);
        }
        Ok(stages)
    }

    fn after(&self, facts: &CopyFacts) -> Result<Vec<Stage>> {
        let state = self.folder.state()?;
        // Once an alias was switched, applications write to the target, and nothing may be copied any more.
        let may_block =
            |facts: &MemberFacts| facts.is_switched().is_none() || facts.cut_over_done().is_some();
        let is_blocking = block_writes(&state)?.is_some() && facts.members.iter().all(may_block);
        let is_switched = facts
            .members
            .iter()
            .any(|it| it.is_switched() == Some(true));
        let is_sync = self.is_sync();
        let stages = [
            (
                Stage::CheckReplicas,
                self.members.iter().any(|it| it.target.has_replicas()),
            ),
            (
                Stage::CatchUp,
                CATCH_UP.is_in(&state) && !is_blocking && !is_switched,
            ),
            (Stage::CutOver, is_blocking),
            (Stage::MakeSearchable, true),
            (Stage::Compare, !is_blocking && !is_sync),
            (Stage::Verify, stage::WANTED.is_in(&state) && !is_sync),
            (Stage::RecordStandby, is_sync),
            (Stage::Settle, true),
            (Stage::SwitchAlias, switches_aliases(&state) && !is_blocking),
            (Stage::Release, true),
            (Stage::Sync, is_sync),
        ];
        let wanted = stages.into_iter().filter(|(_, is_wanted)| *is_wanted);
        Ok(wanted.map(|(stage, _)| stage).collect())
    }

    fn passes(&self) -> Vec<Pass> {
        // An unreadable definition was refused earlier.
        match self
            .members
            .iter()
            .any(|it| !it.is_standby && it.has_references().unwrap_or(true))
        {
            true => vec![Pass::Objects, Pass::References],
            false => vec![Pass::Objects],
        }
    }

    fn members(&self) -> u32 {
        self.members.len() as u32
    }

    fn dependents(&self, member: job::Member) -> Vec<job::Member> {
        let group = self.members.iter().map(|it| (it.number, &it.target));
        match self.moves_together {
            true => (0..self.members())
                .filter(|other| *other != member)
                .collect(),
            false => dependents(&group.collect::<Vec<_>>(), member),
        }
    }

    async fn run(&self, stage: Stage, job: &Job, mut facts: CopyFacts) -> Result<CopyFacts> {
        facts
            .members
            .resize_with(self.members.len(), MemberFacts::default);
        while let Err(error) = Box::pin(self.run_stage(stage, job, &mut facts)).await {
            let mut has_lost = false;
            for (member, facts) in self.members.iter().zip(&mut facts.members) {
                if !facts.is_source_deleted && member.matched()?.is_deleted(&error).await {
                    member.leave_deleted(facts).await?;
                    has_lost = true;
                }
            }
            if !has_lost {
                return Err(error);
            }
        }
        if matches!(stage, Stage::Release) && !self.is_sync() {
            self.note_finished(job, &facts)?;
        }
        Ok(facts)
    }

    async fn ends(&self, pass: Pass, job: &Job, facts: &CopyFacts) -> Result<Ends> {
        let mut open: Vec<_> = self.members.iter().zip(&facts.members).collect();
        open.retain(|(member, facts)| is_open(job, member, facts));
        if pass == Pass::Objects {
            let mut ends = Vec::new();
            for (member, facts) in &open {
                let opened = member.object_ends(job, facts).await;
                let (source, sink) = opened.map_err(|error| error.of_member(member.number))?;
                let sink = member.training(sink, job, facts)?;
                let sink = ActivatingSink::new(sink, vec![member.target.inactive.clone()]);
                ends.push((member.number, (source, sink)));
            }
            let (sources, sinks) = Group::of(ends).unzip();
            let expected = open.iter().map(|(member, _)| member.expected()).sum();
            let is_far = open.iter().any(|(member, _)| member.target.client.is_far());
            return Ok(Ends::new(sources, sinks)
                .expecting(expected)
                .across(is_far, FarSource::PAGES));
        }
        sync::sync_referenced(&self.members).await?;
        let doing = "write the references";
        self.session.reporter.event(&Event::Stage { doing });
        let mut all = Vec::new();
        for (member, facts) in open {
            if member.has_references()? {
                all.push(member.second_pass(facts).await?);
            }
        }
        let group: Vec<_> = self.members.iter().map(|it| &it.target).collect();
        second_pass_ends(&group, all)
    }

    fn summary(&self, job: &Job, facts: &CopyFacts) -> Result<Summary> {
        let (mut verdict, mut notes, mut all) = (Verdict::Complete, Vec::new(), Vec::new());
        let mut tally = Tally {
            accepted: 0,
            rejected: 0,
            ..job.tally
        };
        for (member, facts) in self.members.iter().zip(&facts.members) {
            let judged = member.judge(job, facts)?;
            let (own, name) = (&judged.summary, &member.target.name);
            verdict = verdict.max(own.verdict);
            tally.accepted += own.tally.accepted;
            tally.rejected += own.tally.rejected;
            notes.extend(own.notes.iter().map(|note| match self.members.len() {
                1 => note.clone(),
                _ => format!("`{name}`: {note}"),
            }));
            all.push(judged);
        }
        // The result is the same each time it is computed.
        let _ = self.judged.set(all);
        Ok(Summary {
            verdict,
            tally,
            notes,
        })
    }
}
