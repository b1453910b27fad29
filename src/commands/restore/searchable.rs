//! Gives the stage `MakeSearchable` what it needs from a restore: the written keys, the training state of the archived
//! collection's vector compression, and a way to write single objects again.

use std::collections::BTreeSet;

use tokio::sync::OnceCell;

use crate::archive::QuantizerTrainingStates;
use crate::commands::restore::archive_pages::archive_pages;
use crate::commands::restore::collection_restore::CollectionRestore;
use crate::commands::restore::facts::MemberFacts;
use crate::compare::diff::Comparison;
use crate::error::{Error, Kind, Restart, Result};
use crate::job::Job;
use crate::listing::versions::{Version, Versions};
use crate::live::identity::replicas;
use crate::live::tenants::visits::WindowVisitor;
use crate::model::{Key, Tenant};
use crate::pipe::Sink;
use crate::receiver::{IndexStageJob, Supplier, TargetFacts};
use crate::session::OperationFuture;
use crate::sync::erased;
use crate::weaviate::TrainableQuantizers;

/// The name of the note that holds how many objects the target had when an attempt last looked for missing objects.
const LAST_COUNT: &str = "count";

impl CollectionRestore<'_> {
    /// Whether the vector compression of the archived collection was trained, as far as that applies to the target.
    fn archived_compression_training(&self) -> Result<QuantizerTrainingStates> {
        let archive = &self.archive;
        let is_selection = self.target.rules.is_selection;
        let likeness = self
            .target
            .compare_quantizers_with_source(archive.last_definition(), is_selection)?;
        let recorded = archive
            .trailer()
            .map(|it| QuantizerTrainingStates::from_notes(&it.notes));
        let mut recorded = recorded.unwrap_or_default();
        if let Some(moved) = archive.tenant_move() {
            let state = recorded.is_trained(&moved.from);
            recorded = QuantizerTrainingStates::of([(moved.to.clone(), state)].into());
        }
        Ok(likeness.applicable_training_state(recorded))
    }

    /// A note which says that the target's vectors are not compressed like those of the archived collection. It applies
    /// only to a target that an application has created, because a restore trains only the collections that it creates.
    pub(super) fn describe_untrained_compression(
        &self,
        facts: &MemberFacts,
    ) -> Result<Option<String>> {
        if !self.request.fills || TrainableQuantizers::of(&self.target.definition)?.is_none() {
            return Ok(None);
        }
        let source = self.archived_compression_training()?;
        let mut tenants = self.tenants_with_objects(facts)?;
        tenants.insert(Tenant::NONE);
        let was_trained = tenants
            .iter()
            .any(|it| source.is_trained(it) != Some(false));
        Ok(was_trained.then(|| {
            "the vectors are not compressed as in the archive, because a restore trains only \
             collections that it creates; to change that, delete the collection and restore it \
             again"
                .to_owned()
        }))
    }

    pub(super) fn open_first_pass_sink(
        &self,
        job: &Job,
        facts: &MemberFacts,
    ) -> Result<impl Sink + use<>> {
        let sinks = self.sink_factory(facts)?;
        let totals = facts.expected_counts_by_tenant()?;
        let part = facts.selected_archive_part()?;
        let sink = sinks.first_pass_sink(job, Some(part.expected), self.has_references())?;
        if part.tenants.is_empty() {
            sink.expect_objects([(Tenant::NONE, part.expected)]);
        } else {
            sink.expect_objects(part.tenants.iter().cloned());
        }
        let sink = sink.recording_accepted_keys_in(self.open_written_keys_file()?);
        let source = self.archived_compression_training()?;
        let source = Box::new(move || Ok(source.clone()));
        Ok(self
            .target
            .build_activating_training_sink(sink, job, sinks.made, source, totals)?
            .with_expected_object_counts(totals))
    }

    /// Runs the stage `MakeSearchable` for this collection. Returns once every replica has the restored objects, and
    /// searches find them.
    pub(super) async fn make_searchable(&self, job: &Job, facts: &MemberFacts) -> Result<()> {
        if !self.has_objects() || self.target.has_run_search_stage() {
            return Ok(());
        }
        erased(self.recover_kept_keys(job, facts)).await?;
        let target = &self.target;
        target
            .inactive
            .set_expected_object_counts(facts.expected_counts_by_tenant()?);
        let restored = RestoredObjects {
            member: self,
            facts,
            accepted: job.tally_of(self.number).accepted,
            keys: OnceCell::new(),
        };
        if target.has_replicas() {
            target.guard.require_same_collection().await?;
            replicas::record_missing_replicas(self.session, &target.client, &target.folder)?;
            let progress = target.open_stage_progress(
                "spread",
                restored.accepted,
                facts.selected_archive_part()?.tenants.len(),
            );
            let written = restored.written_keys().await?.reader_for_range(None, None);
            // The replicas of an inactive tenant are checked when it is activated for its indexes.
            target
                .replicate_all_written_objects(written, progress.await?, false)
                .await?;
        }
        let tenants = match &self.request.retry {
            Some(retry) => retry.objects.iter().map(|key| key.tenant.clone()).collect(),
            None => BTreeSet::from_iter(
                self.tenants_to_create(facts)?
                    .iter()
                    .map(|it| Tenant::named(&it.name)),
            ),
        };
        target.make_searchable(&restored, Some(tenants)).await
    }

    /// Finds and records the objects that are missing, if the target has fewer objects than the rejects and the known
    /// losses explain.
    pub(super) async fn find_and_record_missing_objects(
        &self,
        job: &Job,
        facts: &MemberFacts,
    ) -> Result<()> {
        let tally = job.tally_of(self.number);
        let absent = self.target.objects_recorded_as_missing()?.count;
        let in_tenants: u64 = facts.shortfalls.iter().map(|(_, missing)| *missing).sum();
        let is_short = in_tenants > tally.rejected + absent
            || facts.final_object_count()? + facts.selected_archive_part()?.repeated + absent
                < tally.accepted;
        if !is_short || !self.has_objects() {
            return Ok(());
        }
        let restored = RestoredObjects {
            member: self,
            facts,
            accepted: tally.accepted,
            keys: OnceCell::new(),
        };
        let made = &facts.result_of_create_stage()?.definition;
        let written = restored.written_keys().await?;
        let tenants = facts.selected_archive_part()?.tenants.len();
        let progress = self
            .target
            .open_stage_progress("list missing", tally.accepted, tenants);
        let progress = progress.await?;
        let count = facts.final_object_count()?;
        // If the count has fallen since the last attempt, further objects may be missing from the part that is listed.
        let earlier: Option<u64> = progress.last_note(LAST_COUNT)?;
        if earlier.is_some_and(|earlier| count < earlier) {
            progress.start_over()?;
        }
        progress.record_note(LAST_COUNT, &count)?;
        self.target
            .find_and_record_missing_objects(made, written, &progress)
            .await
    }
}

struct RestoredObjects<'a> {
    member: &'a CollectionRestore<'a>,
    facts: &'a MemberFacts,
    accepted: u64,
    keys: OnceCell<Versions>,
}

impl RestoredObjects<'_> {
    /// The keys that the job has written. The archive is read once more only if the stored list lacks some of them.
    async fn load_or_rebuild_keys(&self) -> Result<Versions> {
        let member = self.member;
        let policy = self.member.session.context().policy;
        let rejected = member.rejected_keys()?;
        let keys = member.open_written_keys_file()?;
        let taken = self.facts.selected_archive_part()?;
        if keys.count().await? + taken.repeated >= self.accepted {
            return Ok(keys);
        }
        let source = member
            .archive
            .source()
            .only(member.archive_selection(self.facts)?);
        let mut pages = archive_pages(&policy, &source);
        while let Some(mut page) = pages.next().await? {
            member.session.stop.check()?;
            page.keys.retain(|key| !rejected.contains(key));
            keys.set_version_of_keys(&page.keys, Version::Uncertain)?;
        }
        Ok(keys)
    }
}

impl IndexStageJob for RestoredObjects<'_> {
    fn written_keys(&self) -> OperationFuture<'_, &Versions> {
        Box::pin(self.keys.get_or_try_init(|| self.load_or_rebuild_keys()))
    }

    fn source_training_state(&self) -> Result<Option<QuantizerTrainingStates>> {
        self.member.archived_compression_training().map(Some)
    }

    fn reload_thinned_tenants<'s>(
        &'s self,
        tenants: &'s BTreeSet<Tenant>,
    ) -> OperationFuture<'s, BTreeSet<Tenant>> {
        if !self.member.request.replace {
            return Box::pin(async { Ok(BTreeSet::new()) });
        }
        self.member.target.reload_activated_tenants(tenants)
    }

    fn also_checks_replicas_and_counts(&self) -> bool {
        true
    }

    fn source_comparison_to_run_alongside(
        &self,
        visitor: WindowVisitor,
    ) -> Result<Option<OperationFuture<'_, Comparison>>> {
        let member = self.member;
        // A merge looks for deleted tenants before it compares, and the repair of a reference activates other tenants.
        if member.request.merge || member.has_references() || !member.is_to_be_verified()? {
            return Ok(None);
        }
        // The comparison excuses the objects that are recorded as missing, so it waits until that record is renewed.
        if self.facts.shared.verification.is_some()
            || member.target.objects_recorded_as_missing()?.count > 0
        {
            return Ok(None);
        }
        Ok(Some(Box::pin(
            member.run_verify_comparison_early(self.facts, visitor),
        )))
    }

    fn write_again_from_source<'s>(&'s self, keys: &'s [Key]) -> OperationFuture<'s, ()> {
        Box::pin(async move {
            let member = self.member;
            let policy = self.member.session.context().policy;
            let source = member.source_of_objects(self.facts, keys.iter().cloned().collect())?;
            let sinks = member.sink_factory(self.facts)?;
            let objects = sinks.object_sink_without_references()?;
            let references = sinks.reference_sink()?;
            // All objects come first, because they may refer to each other.
            let mut passes = vec![None];
            passes.extend(member.has_references().then_some(Some(&references)));
            for references in passes {
                let mut pages = archive_pages(&policy, &source);
                while let Some(page) = pages.next().await? {
                    if page.keys.is_empty() {
                        continue;
                    }
                    let left = member
                        .target
                        .write_objects_and_references(&policy, &objects, references, &page)
                        .await?;
                    if let Some(reject) = left.refused.iter().chain(&left.unlinked).next() {
                        // An object without its references is deleted, so that the next attempt finds it missing and
                        // does not take it for complete.
                        for it in &left.unlinked {
                            member
                                .target
                                .client
                                .indexes()
                                .delete_on_all_replicas(&member.target.name, &it.key)
                                .await?;
                        }
                        let message = format!(
                            "cannot write object {} again: {}",
                            reject.key, reject.reason
                        );
                        return Err(Error::new(Kind::Difference, message)
                            .with_restart_hint(Restart::start_over()));
                    }
                }
            }
            Ok(())
        })
    }
}
