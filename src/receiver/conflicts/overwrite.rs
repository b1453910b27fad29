//! Overwrites the existing objects of a merge together with their references, in the second pass, after the first pass
//! has created the missing objects.
//!
//! The server refuses an object that refers to a missing one. Such objects are written a few at a time: their
//! references are recorded, the objects are written without them, and then the references are added. No call of the
//! server writes a reference into an inactive tenant, so an object with such a reference is rejected and stays as it
//! is.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use super::between_passes::WithoutVectors;
use super::decision::PassScope;
use super::pending_references::PendingReferences;
use super::{ConflictBatch, ConflictSink};
use crate::error::{Error, Kind, Result};
use crate::job::Lane;
use crate::model::Key;
use crate::pipe::{Appetite, Applied, Masked, Page, Sink};
use crate::receiver::conflicts::content_hashes::ContentHasher;
use crate::receiver::conflicts::policy::ConflictDecision;
use crate::receiver::writing::sinks::SinkFactory;
use crate::weaviate::{ReferenceRenamer, ReferenceSink, is_inactive_tenant_message};

/// The maximum number of objects of one batch that are overwritten without their references at the same time.
const MAX_UNLINKED_AT_ONCE: usize = 32;

/// The sink of a merge's second pass for the objects that already existed in the target during the first pass. It
/// overwrites them together with their references, as the conflict policy allows.
pub(crate) struct OverwriteSink {
    /// Writes objects together with their references.
    whole: ConflictSink,
    /// Writes objects without their references, after the server has refused them with references.
    without_references: ConflictSink,
    references: ReferenceSink,
    renaming: ReferenceRenamer,
    hasher: ContentHasher,
    pending_references: PendingReferences,
}

impl SinkFactory<'_> {
    /// Builds the sink with which the second pass overwrites the existing objects that the first pass did not write.
    pub(in crate::receiver) fn overwrite_sink(&self) -> Result<OverwriteSink> {
        let target = self.target;
        let resolver = self.conflict_resolver_if_merging(PassScope::Existing)?;
        let renaming = ReferenceRenamer::new(self.made, target.renames.clone())?;
        let whole = self.sink_omitting_given_properties(
            &self.references - &target.definition.reference_names()?,
        )?;
        Ok(OverwriteSink {
            whole: ConflictSink::new(whole.with_references(renaming.clone()), resolver.clone()),
            without_references: ConflictSink::new(self.object_sink_without_references()?, resolver),
            references: self.second_pass_reference_sink()?,
            renaming,
            hasher: ContentHasher::with_separate_reference_lists(self.made)?,
            pending_references: PendingReferences::open(&target.folder, &target.name)?,
        })
    }
}

/// One page of existing objects for an [`OverwriteSink`], with the steps that remain. A retry continues with the step
/// that has failed.
pub(crate) struct OverwriteBatch {
    lane: Lane,
    page: Option<Page>,
    /// The write steps that the batch still needs, in the order in which they run.
    steps: VecDeque<OverwriteStep>,
    /// The combined result of the finished steps; `None` before the first one has ended.
    applied: Option<Applied>,
    /// How much work the finished steps have done, in the unit in which `Sink::done` reports progress.
    done: usize,
}

/// One step in the sequence that overwrites a batch of existing objects.
enum OverwriteStep {
    /// Waits for a list with a missing target that an earlier attempt may have been appending.
    AwaitAppends(<ReferenceSink as Sink>::Batch),
    /// Writes the objects together with their references.
    Whole(ConflictBatch),
    /// Writes a few objects that the server has refused again, without their references.
    WithoutReferences(Page, ConflictBatch),
    /// Adds the references to objects that lack them.
    References(Page, <ReferenceSink as Sink>::Batch),
}

impl OverwriteSink {
    /// Plans the steps that follow the write of whole objects: objects that lack only references get them, and refused
    /// objects are written again without references. The objects that get this second try are removed from the rejects
    /// in `applied`.
    fn plan_references_and_retries(
        &self,
        batch: &ConflictBatch,
        page: &Page,
        applied: &mut Applied,
    ) -> Result<Vec<OverwriteStep>> {
        let decided = batch
            .decisions
            .as_ref()
            .map(|it| it.current_decisions())
            .unwrap_or_default();
        let was_sent = |key: &Key| {
            decided
                .get(key)
                .is_none_or(|it| *it == ConflictDecision::Overwrite)
        };

        let mut refused = BTreeSet::new();
        let receipt = &mut applied.receipt;
        applied.rejects.retain(|reject| {
            if !was_sent(&reject.key) {
                return true;
            }
            let overwritten = &mut receipt.conflicts.overwritten;
            *overwritten = overwritten.saturating_sub(decided.contains_key(&reject.key).into());
            if is_inactive_tenant_message(&reject.reason) {
                return true;
            }
            receipt.rejected -= 1;
            receipt.accepted += 1;
            refused.insert(reject.key.clone());
            false
        });

        let lacks_references = |key: &Key| {
            matches!(
                decided.get(key),
                Some(ConflictDecision::Adopt | ConflictDecision::AddReferences)
            )
        };
        let mut steps = vec![self.build_reference_step(&batch.lane, page.only(lacks_references))?];
        for keys in Vec::from_iter(refused).chunks(MAX_UNLINKED_AT_ONCE) {
            let part = page.only(|key| keys.binary_search(key).is_ok());
            let mut next = self.without_references.begin(&batch.lane);
            self.without_references.append(&mut next, &part)?;
            steps.push(OverwriteStep::WithoutReferences(part, next));
        }
        Ok(steps)
    }

    /// Prepares the step that writes the references of the objects in `page`.
    fn build_reference_step(&self, lane: &Lane, page: Page) -> Result<OverwriteStep> {
        let mut batch = self.references.begin(lane);
        self.references.append(&mut batch, &page)?;
        // The step `AwaitAppends` has waited for the whole batch.
        batch.end_append_wait();
        Ok(OverwriteStep::References(page, batch))
    }

    /// Saves the references of the page's objects in the job's folder, before the objects are overwritten without them.
    fn record_pending_references(&self, page: &Page) -> Result<()> {
        let objects = Arc::new(Masked(page.objects.clone(), WithoutVectors));
        let mut contents = self
            .hasher
            .hash_objects(&*self.renaming.apply_to(objects))?;
        contents.retain(|_, it| it.has_references());
        self.pending_references.add(contents)
    }
}

/// Adds the result of a later step to the batch's result `sum`, which has so far counted the objects of that step as
/// accepted.
fn add_step_result(sum: &mut Applied, later: Applied) {
    let receipt = &mut sum.receipt;
    let conflicts = later.receipt.conflicts;
    receipt.accepted = receipt.accepted.saturating_sub(later.receipt.rejected);
    receipt.rejected = receipt.count - receipt.accepted;
    receipt.conflicts.equal += conflicts.equal;
    receipt.conflicts.overwritten += conflicts.overwritten;
    receipt.conflicts.kept += conflicts.kept;
    sum.rejects.extend(later.rejects);
}

impl Sink for OverwriteSink {
    type Batch = OverwriteBatch;
    const NEEDS_INTENT: bool = true;
    const WORKERS: u32 = ConflictSink::WORKERS;
    const MAX_PAGE_OBJECTS: u32 = ConflictSink::MAX_PAGE_OBJECTS;
    const PAGES_PER_LANE: usize = ConflictSink::PAGES_PER_LANE;

    fn begin(&self, lane: &Lane) -> OverwriteBatch {
        OverwriteBatch {
            lane: lane.clone(),
            page: None,
            steps: VecDeque::new(),
            applied: None,
            done: 0,
        }
    }

    fn append(&self, batch: &mut OverwriteBatch, page: &Page) -> Result<Appetite> {
        if batch.lane.intent.is_some() {
            let mut lists = self.references.begin(&batch.lane);
            self.references.append(&mut lists, page)?;
            batch.steps.push_back(OverwriteStep::AwaitAppends(lists));
        }
        let mut whole = self.whole.begin(&batch.lane);
        self.whole.append(&mut whole, page)?;
        batch.steps.push_back(OverwriteStep::Whole(whole));
        batch.page = Some(page.clone());
        Ok(Appetite::Full)
    }

    async fn apply(&self, batch: &mut OverwriteBatch) -> Result<Applied> {
        let unprepared = || Error::new(Kind::Failed, "a batch has no page");
        let page = batch.page.as_ref().ok_or_else(unprepared)?;

        while let Some(step) = batch.steps.front_mut() {
            let (applied, next) = match step {
                OverwriteStep::AwaitAppends(lists) => {
                    Box::pin(self.references.wait_for_lost_appends(lists)).await?;
                    (None, Vec::new())
                }
                OverwriteStep::Whole(whole) => {
                    let mut applied = Box::pin(self.whole.apply(whole)).await?;
                    let next = self.plan_references_and_retries(whole, page, &mut applied)?;
                    (Some(applied), next)
                }
                OverwriteStep::WithoutReferences(part, objects) => {
                    self.record_pending_references(part)?;
                    let applied = Box::pin(self.without_references.apply(objects)).await?;
                    let rejected = applied.rejects.iter().map(|it| &it.key);
                    let unwritten = BTreeSet::from_iter(rejected.chain(&applied.left));
                    let written = part.only(|key| !unwritten.contains(key));
                    (
                        Some(applied),
                        vec![self.build_reference_step(&batch.lane, written)?],
                    )
                }
                OverwriteStep::References(part, references) => {
                    let applied = Box::pin(self.references.apply(references)).await?;
                    self.pending_references.remove(&part.keys)?;
                    (Some(applied), Vec::new())
                }
            };

            batch.done += batch
                .steps
                .pop_front()
                .as_ref()
                .map_or(0, progress_count_of_step)
                + 1;
            next.into_iter()
                .rev()
                .for_each(|it| batch.steps.push_front(it));
            match (&mut batch.applied, applied) {
                (Some(sum), Some(applied)) => add_step_result(sum, applied),
                (None, applied) => batch.applied = applied,
                (Some(_), None) => {}
            }
        }

        self.pending_references.remove(&page.keys)?;
        batch.applied.take().ok_or_else(unprepared)
    }

    fn done(batch: &OverwriteBatch) -> usize {
        batch.done + batch.steps.front().map_or(0, progress_count_of_step)
    }

    fn barrier(&self) -> Result<()> {
        self.whole.barrier()
    }
}

/// How much work one step of an overwrite has done so far, in the unit in which `Sink::done` reports progress.
fn progress_count_of_step(step: &OverwriteStep) -> usize {
    match step {
        OverwriteStep::Whole(batch) | OverwriteStep::WithoutReferences(_, batch) => {
            ConflictSink::done(batch)
        }
        OverwriteStep::AwaitAppends(batch) | OverwriteStep::References(_, batch) => {
            ReferenceSink::done(batch)
        }
    }
}
