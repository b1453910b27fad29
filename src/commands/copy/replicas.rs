//! What a copy does about replicas: it copies what a stale replica of the source did not list, and makes its writes reach
//! every replica of the target.

use crate::commands::copy::change_count::ComparisonOf;
use crate::commands::copy::changes::Change;
use crate::commands::copy::collection_copy::{CollectionCopy, Definitions};
use crate::commands::copy::facts::MemberFacts;
use crate::commands::copy::migration::batch::Copier;
use crate::error::Result;
use crate::event::Event;
use crate::job::Job;
use crate::journal::{KeyWalk, StageProgress};
use crate::listing::keys::Keys;
use crate::live::assurance::AssuranceRecord;
use crate::live::handle::Fields;
use crate::model::{Key, Tenant};

/// The name of the note that is set once a comparison has begun to copy what only the source has.
const COPIES_LATE: &str = "copies late";

impl CollectionCopy<'_> {
    /// Returns the handle that stores and reads how certain it is that the read of the source saw every object.
    pub(super) fn source_assurance_recorder(&self) -> AssuranceRecord<'_> {
        AssuranceRecord {
            client: &self.source,
            name: &self.request.collection,
            folder: &self.target.folder,
            member: self.number,
        }
    }

    /// Waits until every replica of the target has the objects that the objects and references passes have written.
    pub(super) async fn replicate_copied_objects(
        &self,
        job: &Job,
        facts: &MemberFacts,
    ) -> Result<()> {
        let versions = self.open_source_versions_file()?;
        let progress = self.open_stage_progress("spread", facts).await?;
        // Unlike a listing, the versions include objects that were deleted from the source since.
        self.target
            .replicate_all_written_objects(
                versions.reader_for_range(None, None),
                progress.clone(),
                true,
            )
            .await?;
        if versions.count().await? >= job.tally_of(self.number).accepted {
            return Ok(());
        }

        let source = self
            .open_source(&self.copied_tenants(facts)?, Fields::Keys)
            .without_count_checks();
        let policy = self.session.context().policy;
        self.target
            .replicate_all_written_objects(
                Keys::of(&policy, &source),
                progress.with_basis(&"listed")?,
                true,
            )
            .await
    }

    /// True if the comparison may copy the objects that only the source has. That needs a source that may be a cluster,
    /// and a target that applications do not use yet. A cluster leaves objects out of a listing without an error if a
    /// replica is stale or a node restarts. Their times do not tell them from new objects, because the clocks of nodes
    /// differ.
    pub(super) async fn may_copy_missing_objects(&self) -> Result<bool> {
        let may_have_hidden = self.source.checks_replicas(&self.request.collection)
            || self.source.may_be_cluster().await?;
        Ok(may_have_hidden && !self.alias_leads_to_target().await?)
    }

    /// Finishes [`CollectionCopy::copy_missing_objects`] if an earlier attempt has begun it, because a job does that
    /// only once. Returns the number of copied objects, or `None` if there is nothing to finish.
    pub(super) async fn resume_copying_missing_objects(
        &self,
        stage: &StageProgress,
        now: &Definitions,
        tenants: &[Tenant],
        comparison: ComparisonOf<'_>,
    ) -> Result<Option<u64>> {
        if stage.last_note(COPIES_LATE)? != Some(true) || self.alias_leads_to_target().await? {
            return Ok(None);
        }
        let copied = self.copy_missing_objects(stage, now, tenants, comparison);
        copied.await.map(Some)
    }

    /// Copies the objects of these tenants that only the source has, and returns their number in all attempts.
    pub(super) async fn copy_missing_objects(
        &self,
        stage: &StageProgress,
        now: &Definitions,
        tenants: &[Tenant],
        comparison: ComparisonOf<'_>,
    ) -> Result<u64> {
        let doing = "copy the objects that were not listed before";
        self.session.reporter.event(&Event::Stage { doing });
        stage.record_note(COPIES_LATE, &true)?;
        let progress = stage
            .with_basis(&COPIES_LATE)?
            .with_steps_surviving_writes();
        let mut copied = 0;
        let mut walk = progress.resume_key_walk(|step: u64| copied += step)?;
        for (window, in_target) in self.divide_tenants_into_windows(tenants) {
            if let Some(last) = in_target.last().filter(|it| walk.has_keys_left_in(it)) {
                let copier = Copier::new(self, now, comparison(&window)?)?;
                let copy = Box::pin(self.copy_missing_in_window(&copier, &mut walk, last));
                copied += self
                    .target
                    .with_tenants_active_until_done(&in_target, copy)
                    .await?;
            }
        }
        Ok(copied)
    }

    /// Copies the objects that only the source has, from the position of `walk` to the end of a window of tenants, and
    /// returns their number. `last` is the window's last tenant, by its name in the target.
    async fn copy_missing_in_window(
        &self,
        copier: &Copier,
        walk: &mut KeyWalk,
        last: &Tenant,
    ) -> Result<u64> {
        let mut differences = copier
            .comparison
            .difference_reader_after_key(walk.cursor().cloned());
        let mut copied = 0;
        let mut recorded = 0;
        while let Some(found) = differences.next_group_tracking_progress(Some(walk)).await? {
            let missing = found.changed.into_iter();
            let missing =
                missing.filter(|(_, change)| matches!(change, Change::Added | Change::Lost));
            let missing: Vec<Key> = missing.map(|(key, _)| key).collect();
            if !missing.is_empty() {
                self.session.stop.check()?;
                copied += copier.copy_objects(self, &missing).await?.written.len() as u64;
            }
            if let Some(end) = &found.ends_step {
                walk.record_keys_done_through(Some(end), &(copied - recorded))?;
                recorded = copied;
            }
        }
        let end = Key::last_in(last);
        walk.record_keys_done_through(Some(&end), &(copied - recorded))?;
        Ok(copied)
    }
}
