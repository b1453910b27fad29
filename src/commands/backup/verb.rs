//! The stages of a backup, and the source and sink that copy its objects.

use crate::commands::backup::FILLER;
use crate::commands::backup::completeness::{
    describe_changes_during_backup, describe_why_aliases_missing,
};
use crate::commands::backup::facts::{BackupFacts, Stage};
use crate::commands::backup::job::Backup;
use crate::commands::backup::stream::StreamSink;
use crate::compare::verify::stage;
use crate::engine::{Ends, Verb};
use crate::error::Result;
use crate::event::Notice;
use crate::job::{Job, Pass, Summary, Tally, Verdict};
use crate::live::identity::replicas;
use crate::live::quantizers;
use crate::model::Tenant;
use crate::printed;

impl Verb for Backup<'_> {
    type Stage = Stage;
    type Facts = BackupFacts;

    fn before(&self, _: &BackupFacts) -> Result<Vec<Stage>> {
        Ok(vec![Stage::Create])
    }

    fn after(&self, _: &BackupFacts) -> Result<Vec<Stage>> {
        let mut stages = vec![
            Stage::LookAgain,
            Stage::Seal,
            Stage::Compare,
            Stage::SealAgain,
            Stage::Publish,
        ];
        if stage::WANTED.is_in(&self.folder.state()?) {
            stages.push(Stage::Verify);
        }
        if self.request.delivery.is_some() {
            stages.push(Stage::Deliver);
        }
        Ok(stages)
    }

    async fn run(&self, stage: Stage, job: &Job, mut facts: BackupFacts) -> Result<BackupFacts> {
        match stage {
            Stage::Create => {
                Box::pin(self.add_inactive_tenant_witnesses()).await?;
                self.await_replica_repair().await?;
                Box::pin(self.record_recent_objects()).await?;
                if !self.request.schema_only {
                    let live = &self.seen.live;
                    let tenants = &self.seen.chosen;
                    Box::pin(quantizers::record_training_states(
                        live,
                        &self.folder,
                        tenants,
                    ))
                    .await?;
                }
                if self.request.block_writes.is_some() {
                    self.write_block_handle()
                        .warn_of_foreign_block(&self.session.context().policy)
                        .await?;
                }
                self.block_writes_if_requested().await?;
                Box::pin(self.compare_with_base_once()).await?;
                let mut created = self.create_archive()?;
                if self.request.block_writes.is_some() {
                    // The objects are counted again, because applications may have written until the block began.
                    let active: Vec<Tenant> = self.seen.active_tenants().cloned().collect();
                    let name = &self.request.collection;
                    created.counted = self.client.counts().total_of(name, &active).await?;
                }
                facts.set_created_archive(created);
            }
            Stage::LookAgain => facts
                .set_final_inspection(self.inspect_collection_after_reading(job, &facts).await?),
            // This seal only lets the comparison of the ids read the archive.
            Stage::Seal
                if self.counts_prove_completeness(job, &facts)? && !self.is_replicated() => {}
            Stage::Seal => self.seal_archive(job, &facts, None)?,
            Stage::Compare => {
                facts.set_id_comparison(self.compare_ids_if_needed(job, &facts).await?);
                facts.tenants = self.decide_archived_tenant_states(job).await?;
                facts.distinct_ids = self.count_requested_ids_found(job, &facts).await?;
            }
            Stage::SealAgain => {
                self.seal_archive(job, &facts, Some(facts.recorded_id_comparison()?.census))?
            }
            Stage::Publish => self.publish_archive(&facts)?,
            Stage::Verify => {
                facts.set_verification(self.verify_finished_archive(job, &facts).await?);
                Box::pin(self.mark_tenants_used_since_seal(&facts)).await?;
            }
            Stage::Deliver => self.send_ending_to_pipe(job, &facts).await?,
        }
        Ok(facts)
    }

    async fn ends(&self, _: Pass, job: &Job, facts: &BackupFacts) -> Result<Ends> {
        replicas::record_missing_replicas(self.session, &self.client, &self.folder)?;
        // Writes are blocked here, too, because an earlier attempt may have run the stage that creates the archive.
        self.block_writes_if_requested().await?;
        if let Some(survey) = self.change_counts_if_differential()? {
            self.record_whether_replicas_compared(false)?;
            let unfinished = self.open_unfinished_archive(facts)?;
            let sink = unfinished.reopen(&job.receipts_in_order(), self.sink_options())?;
            let source = self.wrap_with_block_watch(self.changed_objects_source()?);
            let ends = Ends::new(source, sink).expecting(Some(survey.wanted));
            return Ok(ends.with_lanes(self.plan_lanes_for_shares().await?));
        }
        self.reset_stale_replica_tracking(job.receipts.is_empty())?;
        let tenants = if !self.request.schema_only {
            self.seen.chosen.clone()
        } else {
            Vec::new()
        };
        let source = self.tenant_activating_source(tenants, self.seen.fields, &self.seen.counts);
        let source = source.with_unselected_object_counter(self.unselected.clone());
        let source = source.with_counts_from_receipts(&job.receipts_in_order(), &self.selection);
        let source = self.wrap_with_block_watch(source);
        let unfinished = self.open_unfinished_archive(facts)?;
        let sink = unfinished.reopen(&job.receipts_in_order(), self.sink_options())?;
        let watch = source.watch.clone();
        let ends = match self.open_pipe_stream(unfinished.header()) {
            Some(stream) => Ends::new(
                source,
                StreamSink::new(stream, sink, self.request.verify, watch)?,
            ),
            None => Ends::new(source, sink),
        };
        let ends = ends.expecting(Some(facts.created_archive()?.counted));
        Ok(ends.with_lanes(self.plan_lanes_for_shares().await?))
    }

    fn summary(&self, job: &Job, facts: &BackupFacts) -> Result<Summary> {
        let compared = facts.recorded_id_comparison()?;
        let is_filtered = !self.selection.filters.is_empty();
        let mut notes = describe_changes_during_backup(job, facts, compared.census, is_filtered);
        let tenants = facts
            .tenants
            .clone()
            .unwrap_or_else(|| self.tenant_states_at_start());
        let missing_tenants = self.describe_missing_tenants(&tenants, &mut notes);

        let changes = self.change_counts_if_differential()?;
        let unchanged = changes.map_or(0, |it| it.unchanged);
        self.session.reporter.notice(Notice::Unchanged(unchanged));
        let whole = Tally {
            accepted: job.tally.accepted + unchanged,
            ..job.tally
        };
        notes.extend(
            self.request
                .subset
                .describe_selection_for_report(whole.accepted),
        );

        let mut left_out = self.incompleteness_reasons(facts)?;
        left_out.extend(
            self.request
                .subset
                .missing_ids_sentence(whole, facts.distinct_ids),
        );
        left_out.extend(missing_tenants);
        let is_whole = job.tally.rejected == 0
            && left_out.is_empty()
            && describe_why_aliases_missing(facts).is_none()
            && facts.recorded_final_inspection()?.interrupted.is_none();
        notes.extend(left_out);
        if let Some(job) = FILLER.of(&self.state)? {
            notes.push(format!(
                "finish that job with `{}`, or give it up with `{}`; then back up again",
                printed::jobs_resume(&job),
                printed::jobs_cancel(&job)
            ));
        }
        notes.extend(self.assurance_record_handle().unproven_read_notes()?);

        let mut verdict = match (compared.census.lost, is_whole) {
            (0, true) => Verdict::Complete,
            (0, false) => Verdict::Incomplete,
            _ => Verdict::Different,
        };
        if stage::WANTED.is_in(&self.folder.state()?) {
            let found = facts.recorded_verification()?;
            notes.extend(found.findings.iter().cloned());
            verdict = verdict.max(found.verdict);
            if verdict == Verdict::Complete
                && let Some(damage) = self.mark_verified_or_find_damage(facts)?
            {
                notes.push(damage.to_string());
                verdict = Verdict::Different;
            }
        }

        notes.extend(self.describe_differential_outcome(job)?);
        if self.request.schema_only {
            self.session.reporter.notice(Notice::SchemaOnly);
        }
        Ok(Summary {
            verdict: self.verdict_with_read_assurance(verdict)?,
            tally: job.tally,
            notes,
        })
    }
}
