//! Runs one attempt of a job: its stages and passes in order, starting at the state in the journal.

use std::sync::Arc;

use crate::engine::Context;
use crate::engine::batch_limit::needs_short_first_batches;
use crate::engine::committer::Committer;
use crate::engine::ends::Ends;
use crate::engine::verb::{Stage, Verb, decode_facts, encode_facts};
use crate::error::{Error, Kind, Reaction, Result};
use crate::event::{Event, Notice};
use crate::job::{Job, Lane, LaneId, Pass, Phase, Step, Summary};
use crate::journal::{JobFolder, KeptIds, Opened};

/// A function that says, for the number of a lane, whether this process works on that lane.
type LaneFilter<'a> = &'a (dyn Fn(LaneId) -> bool + Sync);

/// Runs a job to its end or until an error, or one share of a partitioned job.
///
/// Everything that was reported as done is durable on return. After an error the job can be resumed, unless the kind
/// of the error says otherwise. The caller tells the user what is kept, from the state of the job.
///
/// With `own`, this process works only on the chosen lanes
/// of the objects pass and splits none of them. It returns `None` instead of a summary when those lanes are finished.
/// `resumes` is the number of times that the job was resumed, including this attempt.
pub(crate) async fn run_job_or_share<V: Verb>(
    verb: &V,
    folder: Arc<JobFolder>,
    opened: Opened,
    context: &Context,
    own: Option<LaneFilter<'_>>,
    resumes: u32,
) -> Result<Option<Summary>> {
    let Opened {
        store,
        job,
        ids,
        rollback,
    } = opened;
    if let Some(rollback) = rollback {
        context
            .reporter
            .event(&Event::Warning(&rollback.to_string()));
    }
    let mut committer = Committer::start(
        store,
        job,
        folder.clone(),
        context.reporter.clone(),
        context.policy.progress.clone(),
        context.repeats.clone(),
    )?;
    committer.may_split = own.is_none();
    let mut run = Run {
        verb,
        own,
        resumes,
        context,
        folder: &folder,
        committer: &committer,
        ids: Arc::new(ids),
        ends: None,
        set_aside: None,
    };
    let outcome = run.run_until_done().await;
    committer.close(outcome.as_ref().err()).await;
    outcome
}

struct Run<'a, V: Verb> {
    verb: &'a V,
    own: Option<LaneFilter<'a>>,
    resumes: u32,
    context: &'a Context,
    folder: &'a JobFolder,
    committer: &'a Committer,
    ids: Arc<KeptIds>,
    /// The source and sink of the current pass, once they are open.
    ends: Option<(Pass, Ends)>,
    /// The first error that made the attempt continue without one of its collections. The attempt returns it at the
    /// end.
    set_aside: Option<Error>,
}

impl<V: Verb> Run<'_, V> {
    async fn run_until_done(&mut self) -> Result<Option<Summary>> {
        if !self.committer.committed_job().await?.set_aside.is_empty() {
            self.committer.commit(Step::Reopened.into()).await?;
        }
        let mut tries = self.context.policy.tries("store a batch");
        loop {
            let mut job = self.committer.committed_job().await?;
            if let Phase::Done(summary) = &job.phase {
                return Ok(Some(summary.clone()));
            }
            if let (Some(is_own), Phase::Moving(_)) = (self.own, &job.phase) {
                for lane in &mut Arc::make_mut(&mut job).lanes {
                    lane.is_drained |= !is_own(lane.id);
                }
                if job.open_lanes().next().is_none() {
                    return Ok(None);
                }
            }
            self.context.stop.check()?;
            let facts = decode_facts(self.folder, &job)?;
            match self.run_next_step(&job, facts).await {
                Ok(Some(step)) => {
                    drop(job);
                    self.committer.commit(step.into()).await?;
                }
                Ok(None) => {}
                Err(error)
                    if error.is_object_limit()
                        && self.make_room_under_object_limit(&job).await? =>
                {
                    let transient = Reaction::Transient { after: None };
                    let hint = "raise the usage limit of the server";
                    tries
                        .pause(error.with_reaction(transient).with_hint(hint))
                        .await?;
                }
                Err(error) => self.set_failed_collection_aside(&job, error).await?,
            }
        }
    }

    async fn make_room_under_object_limit(&self, job: &Job) -> Result<bool> {
        if self.own.is_some() || !matches!(job.phase, Phase::Moving(_)) {
            return Ok(false);
        }
        let facts = decode_facts(self.folder, job)?;
        let make_room = || Box::pin(self.verb.make_room(job, &facts));
        self.context.policy.run("make room", make_room).await
    }

    /// Records that the job continues without the collection that has failed with `error`, and without those that refer
    /// to it. Returns the error instead if it concerns the whole job, or if no collection would be left.
    async fn set_failed_collection_aside(&mut self, job: &Job, error: Error) -> Result<()> {
        let is_separable = self.own.is_none() && is_single_collection_error(&error);
        if !is_separable {
            return Err(error);
        }
        let Some(member) = error.member() else {
            return Err(error);
        };
        let mut gone = vec![member];
        gone.extend(self.verb.dependents(member));
        gone.retain(|member| !job.set_aside.contains_key(member));
        if gone.is_empty() || job.set_aside.len() + gone.len() >= self.verb.members() as usize {
            return Err(error);
        }
        self.context
            .reporter
            .event(&Event::Warning(&format!("{error}; the others continue")));
        for member in gone {
            let message = error.message().to_owned();
            let step = Step::SetAside { member, message };
            self.committer.commit(step.into()).await?;
        }
        self.set_aside.get_or_insert(error);
        Ok(())
    }

    /// Runs the next stage or pass of the job, and returns the step to commit; `None` if the lanes have committed their
    /// own steps.
    async fn run_next_step(&mut self, job: &Job, facts: V::Facts) -> Result<Option<Step>> {
        match &job.phase {
            Phase::Planned => Ok(Some(Step::Planned)),
            Phase::Preparing => match first_unfinished_stage(job, self.verb.before(&facts)?) {
                Some(stage) => self.run_stage("prepare", stage, job, facts).await.map(Some),
                None => self
                    .build_pass_opening_step(self.next_pass(None), job, &facts)
                    .await
                    .map(Some),
            },
            Phase::Moving(pass) if job.open_lanes().next().is_some() => {
                let context = self.context;
                let committer = self.committer;
                let ids = self.ids.clone();
                let commits_early = needs_short_first_batches(self.resumes);
                let ends = self.open_source_and_sink(*pass, job, &facts).await?;
                if *pass == Pass::Objects {
                    context.reporter.notice(Notice::Moving);
                }
                ends.run_lanes(context, committer, &ids, job, commits_early)
                    .await?;
                Ok(None)
            }
            Phase::Moving(pass) => match self.next_pass(Some(*pass)) {
                Some(next) => self
                    .build_pass_opening_step(Some(next), job, &facts)
                    .await
                    .map(Some),
                None => self.run_final_stage_or_finish(job, facts).await.map(Some),
            },
            Phase::Finishing => self.run_final_stage_or_finish(job, facts).await.map(Some),
            Phase::Done(_) => Ok(None),
        }
    }

    /// Returns the verb's pass that follows `pass`, or its first pass for `None`.
    fn next_pass(&self, pass: Option<Pass>) -> Option<Pass> {
        let mut passes = self.verb.passes().into_iter();
        match pass {
            None => passes.next(),
            Some(pass) => passes.find(|next| *next > pass),
        }
    }

    /// Opens the source and the sink of `pass`, or of the objects pass for `None`, and returns the step that starts its
    /// lanes. Collections that are set aside or already have lanes in that pass get no new ones.
    async fn build_pass_opening_step(
        &mut self,
        pass: Option<Pass>,
        job: &Job,
        facts: &V::Facts,
    ) -> Result<Step> {
        let pass = pass.unwrap_or(Pass::Objects);
        let ends = self.open_source_and_sink(pass, job, facts).await?;
        let mut lanes = ends.initial_lanes();
        let expected = ends.expected_object_count();
        // An earlier attempt may have opened lanes already; they are not opened twice.
        lanes.retain(|(member, _)| {
            let is_it = |lane: &Lane| lane.pass == pass && lane.member == *member;
            !job.set_aside.contains_key(member) && !job.lanes.iter().any(is_it)
        });
        Ok(Step::Opened {
            pass,
            lanes,
            expected,
        })
    }

    /// Runs the next unfinished stage after the passes, and returns the step to commit. If no stage is left, returns
    /// the step that ends the job, or the error of a collection that was set aside.
    async fn run_final_stage_or_finish(&mut self, job: &Job, facts: V::Facts) -> Result<Step> {
        // Source and sink hold buffers and counts for each tenant, which the final stages do not need.
        if self.ends.take().is_some() {
            self.committer.release_sink();
        }
        match first_unfinished_stage(job, self.verb.after(&facts)?) {
            Some(stage) => self.run_stage("finish", stage, job, facts).await,
            None => match self.set_aside.take() {
                Some(error) => Err(error),
                None => Ok(Step::Done(self.verb.summary(job, &facts)?)),
            },
        }
    }

    async fn run_stage(
        &self,
        doing: &str,
        stage: V::Stage,
        job: &Job,
        facts: V::Facts,
    ) -> Result<Step> {
        self.context
            .reporter
            .notice(Notice::Activity(stage.activity()));
        // The facts can list every tenant, so a retry reads them from the journal instead of keeping a copy.
        let mut unused = Some(facts);
        let run = || {
            let facts = unused.take();
            Box::pin(async move {
                let facts = facts.map_or_else(|| decode_facts(self.folder, job), Ok)?;
                self.verb.run(stage, job, facts).await
            })
        };
        let facts = self.context.policy.run(doing, run).await?;
        Ok(Step::Staged {
            stage: stage.name().to_owned(),
            facts: encode_facts(self.folder, &facts)?,
        })
    }

    async fn open_source_and_sink(
        &mut self,
        pass: Pass,
        job: &Job,
        facts: &V::Facts,
    ) -> Result<&Ends> {
        let open = match self.ends.take() {
            Some((of, ends)) if of == pass => ends,
            _ => {
                let open = || Box::pin(self.verb.ends(pass, job, facts));
                let ends = self
                    .context
                    .policy
                    .run("open source and target", open)
                    .await?;
                ends.register_sink(self.committer);
                ends
            }
        };
        Ok(&self.ends.insert((pass, open)).1)
    }
}

/// True for errors that concern one collection only. An unreachable server or a full disk concerns all.
fn is_single_collection_error(error: &Error) -> bool {
    matches!(
        error.kind(),
        Kind::SourceRefused
            | Kind::TargetRefused
            | Kind::Mismatch
            | Kind::NotFound
            | Kind::Difference
            | Kind::Incompatible
    ) || error.unloaded().is_some()
}

/// Returns the first of these stages that the job has not finished.
fn first_unfinished_stage<S: Stage>(job: &Job, stages: Vec<S>) -> Option<S> {
    let is_done = |stage: &S| job.stages.iter().any(|done| done == stage.name());
    stages.into_iter().find(|stage| !is_done(stage))
}
