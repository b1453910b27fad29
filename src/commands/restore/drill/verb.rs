//! The stages that a drill adds to those of a restore, and its verdict.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::archive::Archive;
use crate::catalog::DrillMark;
use crate::commands::restore::dangling_references::count_provably_dangling_rejects;
use crate::commands::restore::drill::recall::{self, Recall};
use crate::commands::restore::drill::unproven_settings::describe_schema_changes;
use crate::commands::restore::drill::{ABANDONED, RECORDED, RESULTS, seconds_in_all_attempts};
use crate::commands::restore::facts::RestoreFacts;
use crate::commands::restore::scratch;
use crate::commands::restore::verb::Restore;
use crate::engine::{self, Ends, Verb};
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::inventory::record;
use crate::job::{Job, Pass, Summary, Verdict};
use crate::live::indexes::UNREACHED_BY_SEARCH;
use crate::model::{CollectionName, Tenant};
use crate::printed;
use crate::proof::{IntactArchive, announce_check_from_start};
use crate::receiver::{self, TargetFacts};
use crate::session::facts::require_stage_result;
use crate::session::{Session, add_to_report};
use crate::sync::erased;
use crate::weaviate::Client;

#[derive(Clone, Copy, Debug)]
pub(super) enum Stage {
    Restore(receiver::Stage),
    /// Records how long the restore has taken, now that every vector is in its index.
    Index,
    /// Looks for the targets of refused references, and measures the recall of each vector index.
    Search,
    /// Stores the results in the job's folder, and as marks beside the archives.
    Record,
    /// Deletes the scratch collections.
    Remove,
}

impl engine::Stage for Stage {
    fn name(self) -> &'static str {
        match self {
            Stage::Restore(stage) => stage.name(),
            Stage::Index => "index",
            Stage::Search => "search",
            Stage::Record => "record",
            Stage::Remove => "remove",
        }
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(super) struct DrillFacts {
    restore: RestoreFacts,
    restore_seconds: Option<f64>,
    /// For each collection, the recall of each of its vector indexes; `None` until it is measured.
    recalls: Option<Vec<Vec<Recall>>>,
}

impl engine::Learned for DrillFacts {
    const VERSION: u32 = 1;
}

/// What a drill has found out about one collection.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct DrillResult {
    #[serde(flatten)]
    pub mark: DrillMark,
    pub objects: u64,
    pub vectors: Vec<Recall>,
}

pub(super) struct Drill<'a> {
    pub session: &'a Session,
    pub client: Arc<Client>,
    pub min_recall: Option<f64>,
    pub is_resumed: bool,
    /// True once this attempt has checked the archives and recorded the results.
    pub is_recorded: AtomicBool,
    pub restore: Restore<'a>,
}

impl Drill<'_> {
    /// The seconds that the drill has worked so far, in this attempt and all earlier ones.
    fn seconds_worked(&self) -> Result<f64> {
        seconds_in_all_attempts(
            &self.restore.receiver.folder.state()?,
            Some(Timestamp::now()),
        )
    }

    async fn measure_recalls(&self, job: &Job, facts: &RestoreFacts) -> Result<Vec<Vec<Recall>>> {
        let receiver = &self.restore.receiver;
        let all = Vec::from_iter(receiver.members.iter().zip(&facts.members));
        let recalls = receiver.read_each_collection(job, all, |member, facts| {
            erased(async move {
                let name = &member.archive.header().collection;
                let doing = &format!("measure the recall of `{name}`");
                member.session.reporter.event(&Event::Stage { doing });
                recall::measure_recall(member, facts).await
            })
        });
        recalls.await
    }

    /// The result of the drill for each collection, and the summary of the whole job.
    fn build_results_and_summary(
        &self,
        job: &Job,
        facts: &DrillFacts,
    ) -> Result<(Vec<DrillResult>, Summary)> {
        let mut summary = self.restore.summary(job, &facts.restore)?;
        summary.notes.clear();
        let recalls = require_stage_result(Stage::Search, facts.recalls.as_ref())?;
        let finished = self.restore.receiver.finished.lock();

        let mut results = Vec::new();
        let members = self.restore.receiver.members.iter().zip(&*finished);
        for (((member, restored), vectors), own) in members.zip(recalls).zip(&facts.restore.members)
        {
            let mut verdict = restored.verdict;
            let mut notes = restored.notes.clone();
            let tally = job.tally_of(member.number);
            let references = job.references.get(&member.number);

            // Refused objects and a lost archive make a restore merely incomplete, but they make a drill fail.
            if tally.rejected > 0
                || references.is_some_and(|it| it.rejected > own.dangling)
                || member.request.superseded_by.is_some()
            {
                verdict = Verdict::Different;
            }
            for found in vectors {
                if let Some(least) = self.min_recall.filter(|least| found.recall < *least) {
                    let mut note = format!("{found}, below --min-recall {least}");
                    if restored.verdict == Verdict::Complete {
                        note += &format!(
                            "; no object differs, and the missed neighbours are {UNREACHED_BY_SEARCH}"
                        );
                    }
                    notes.push(note);
                    verdict = Verdict::Different;
                }
            }

            let asked = &member.target.definition;
            let made = &own.result_of_create_stage()?.definition;
            notes.extend(describe_schema_changes(
                member.archive.last_definition(),
                asked,
                made,
            )?);

            let mark = DrillMark {
                restore_seconds: facts.restore_seconds,
                recall: vectors.iter().map(|it| it.recall).reduce(f64::min),
                ..new_drill_mark(&member.archive, verdict)
            };
            let named = |note: String| format!("`{}`: {note}", mark.collection);
            summary.notes.extend(notes.into_iter().map(named));
            summary.verdict = summary.verdict.max(verdict);
            results.push(DrillResult {
                mark,
                objects: tally.accepted,
                vectors: vectors.clone(),
            });
        }

        Ok((results, summary))
    }

    fn record_results(&self, job: &Job, facts: &DrillFacts) -> Result<()> {
        let (results, _) = self.build_results_and_summary(job, facts)?;
        let folder = &self.restore.receiver.folder;
        for (member, result) in self.restore.receiver.members.iter().zip(&results) {
            let archive = &member.archive;
            let mark = &result.mark;
            // The fault is not that of the older archive, and the next backup ends it.
            if member.request.superseded_by.is_some() {
                continue;
            }
            if !mark.is_passed() {
                self.save_drill_mark(archive, mark);
                continue;
            }
            if self.is_resumed {
                announce_check_from_start(self.session, &archive.path());
            }
            record::check_stored_bytes(archive, || self.session.stop.check())
                .and_then(|proof| self.mark_as_passed(archive, &proof, mark))
                .map_err(|error| error.of_member(member.number))?;
        }
        RESULTS.in_folder(folder).save(&results)?;
        self.is_recorded.store(true, Ordering::Relaxed);
        folder.update_state(|state| RECORDED.set(state)).map(drop)
    }

    /// Marks an archive as verified, and stores the `mark` of the drill that it has passed.
    fn mark_as_passed(
        &self,
        archive: &Archive,
        proof: &IntactArchive,
        mark: &DrillMark,
    ) -> Result<()> {
        record::mark_verified_or_warn(self.session, archive, proof, archive.is_encrypted())?;
        self.save_drill_mark(archive, mark);
        Ok(())
    }

    /// Stores the `mark` of the drill beside the archive. A failure is only a warning, because the destination may be
    /// read-only or take each file only once.
    fn save_drill_mark(&self, archive: &Archive, mark: &DrillMark) {
        let (storage, name) = archive.place();
        match mark.save(&**storage) {
            // A failure is ignored: an outdated mark does no harm, and the credentials may not allow a deletion.
            Ok(()) => drop(mark.remove_marks_of_deleted_archives(&**storage)),
            Err(error) => self.session.warn(&format!(
                "the drill is not recorded beside `{name}`: {error}"
            )),
        }
    }

    pub fn add_results_to_report(&self, summary: &Summary) -> Result<()> {
        self.restore.add_results_to_report(summary)?;
        let folder = &self.restore.receiver.folder;
        let results = RESULTS.in_folder(folder).read()?;
        results.map_or(Ok(()), |it| add_to_report(folder, "drill", json!(it)))
    }

    /// Deletes the scratch collections after `error`, and returns the error with a remark on what is left. If the
    /// server cannot be reached they stay, and a resume continues with them.
    pub async fn clean_up_after_error(&self, error: Error) -> Error {
        for member in &self.restore.receiver.members {
            let archive = &member.archive;
            let is_blamed =
                error.kind() == Kind::Difference && error.member() == Some(member.number);
            if is_blamed || archive.is_found_damaged() {
                self.save_drill_mark(archive, &new_drill_mark(archive, Verdict::Different));
            }
            if (is_blamed && error.can_be_salvaged() || archive.is_found_damaged())
                && let Err(failed) = record::mark_damaged(archive)
            {
                let why = format!("the damage is not recorded beside the archive: {failed}");
                self.session.warn(&why);
            }
        }
        if self.client.is_ready().await {
            match self.delete_scratches_and_close(&error).await {
                Ok(()) => return error.with_kept("the scratch collections are deleted"),
                Err(failed) => self.session.warn(&failed.to_string()),
            }
        }
        let job = self.restore.receiver.folder.id();
        error.with_kept(format!(
            "the scratch collections still exist; `{}` deletes them",
            printed::jobs_cancel(&job)
        ))
    }

    /// Deletes the scratch collections. Also closes the job if a resume cannot help with `error`, so that the job does
    /// not stop the next drill.
    async fn delete_scratches_and_close(&self, error: &Error) -> Result<()> {
        let folder = &self.restore.receiver.folder;
        folder.update_state(|state| ABANDONED.set(state))?;
        scratch::delete_job_scratches(self.session, &self.client, folder).await?;
        if matches!(error.kind(), Kind::Interrupted | Kind::Exhausted) {
            return Ok(());
        }
        folder.close_after_failure(error.kind())
    }
}

/// The mark of a drill of `archive` with this `verdict`, still without the duration and the recall.
fn new_drill_mark(archive: &Archive, verdict: Verdict) -> DrillMark {
    let header = archive.header();
    DrillMark {
        version: DrillMark::VERSION,
        collection: header.collection.to_string(),
        cluster: header.options.cluster.clone(),
        archive: archive.place().1.to_owned(),
        seal: archive.hash().to_owned(),
        time: Timestamp::now(),
        exit_code: verdict.exit_code(),
        restore_seconds: None,
        recall: None,
    }
}

impl Verb for Drill<'_> {
    type Stage = Stage;
    type Facts = DrillFacts;

    fn before(&self, facts: &DrillFacts) -> Result<Vec<Stage>> {
        let stages = self.restore.before(&facts.restore)?;
        Ok(stages.into_iter().map(Stage::Restore).collect())
    }

    /// The stages that follow the passes of a drill. The duration of the restore is measured before the comparison,
    /// because a real restore need not compare. Tenants are searched before they are deactivated. Nothing is released,
    /// because the collections never belong to the user.
    fn after(&self, _: &DrillFacts) -> Result<Vec<Stage>> {
        Ok(vec![
            Stage::Restore(receiver::Stage::MakeSearchable),
            Stage::Restore(receiver::Stage::Count),
            Stage::Index,
            Stage::Restore(receiver::Stage::Verify),
            Stage::Search,
            Stage::Restore(receiver::Stage::Settle),
            Stage::Record,
            Stage::Remove,
        ])
    }

    fn passes(&self) -> Vec<Pass> {
        self.restore.passes()
    }

    async fn run(&self, stage: Stage, job: &Job, mut facts: DrillFacts) -> Result<DrillFacts> {
        match stage {
            // A job of an earlier release may be deleting its collections already.
            Stage::Restore(_) if RECORDED.is_in(&self.restore.receiver.folder.state()?) => {}
            Stage::Restore(stage) => {
                facts.restore = self.restore.run(stage, job, facts.restore).await?;
            }
            Stage::Index => {
                facts.restore_seconds = Some((self.seconds_worked()? * 1e3).round() / 1e3);
            }
            Stage::Search => {
                let members = &self.restore.receiver.members;
                let skipped = members
                    .iter()
                    .map(|it| (&it.target.name, it.archive.skipped_tenants()));
                let skipped = Vec::from_iter(skipped);
                let is_whole = |name: &CollectionName, tenant: &Tenant| {
                    !skipped.iter().any(|(collection, tenants)| {
                        *collection == name && tenants.contains(&tenant.to_string())
                    })
                };
                for (member, own) in members.iter().zip(&mut facts.restore.members) {
                    own.dangling =
                        Box::pin(count_provably_dangling_rejects(member, own, &is_whole)).await?;
                }
                facts.recalls = Some(self.measure_recalls(job, &facts.restore).await?);
            }
            Stage::Record => self.record_results(job, &facts)?,
            Stage::Remove => {
                scratch::delete_job_scratches(
                    self.session,
                    &self.client,
                    &self.restore.receiver.folder,
                )
                .await?;
            }
        }
        Ok(facts)
    }

    async fn ends(&self, pass: Pass, job: &Job, facts: &DrillFacts) -> Result<Ends> {
        self.restore.ends(pass, job, &facts.restore).await
    }

    fn summary(&self, job: &Job, facts: &DrillFacts) -> Result<Summary> {
        // The archives may have been damaged since an earlier attempt has recorded the results.
        if !self.is_recorded.load(Ordering::Relaxed) {
            self.record_results(job, facts)?;
        }
        self.build_results_and_summary(job, facts)
            .map(|(_, summary)| summary)
    }
}
