//! What a copy does about replicas: it copies what a stale replica of the source did not list, and makes its writes reach
//! every replica of the target.

use crate::commands::copy::changes::{Change, Comparison};
use crate::commands::copy::collection_copy::{CollectionCopy, Definitions};
use crate::commands::copy::facts::MemberFacts;
use crate::commands::copy::migration::batch::Copier;
use crate::commands::listing::keys::Keys;
use crate::commands::live::assurance::AssuranceRecord;
use crate::commands::live::handle::Fields;
use crate::error::Result;
use crate::event::Event;
use crate::job::Job;
use crate::model::Key;

impl CollectionCopy<'_> {
    pub(super) fn assurance(&self) -> AssuranceRecord<'_> {
        AssuranceRecord {
            session: self.session,
            client: &self.source,
            name: &self.request.collection,
            folder: &self.target.folder,
            member: self.number,
        }
    }

    /// Returns once every replica of the target has what the first passes wrote.
    pub(super) async fn spread_written(&self, job: &Job, facts: &MemberFacts) -> Result<()> {
        let versions = self.versions()?;
        // Unlike a listing, the versions include objects that were deleted from the source since.
        self.target
            .ensure_replicas_have_all_written_objects(versions.between(None, None))
            .await?;
        if versions.count().await? >= job.tally_of(self.number).accepted {
            return Ok(());
        }

        let source = self
            .source(&self.copied(facts)?, Fields::Keys)
            .without_count_checks();
        let policy = self.session.context().policy;
        self.target
            .ensure_replicas_have_all_written_objects(Keys::of(&policy, &source))
            .await
    }

    /// True if objects that only the source has are copied now. A cluster leaves objects out of a listing without an
    /// error, if a replica is stale or the node of a shard restarts. Their times do not tell them from new objects,
    /// because the clocks of nodes differ.
    pub(super) async fn may_copy_missing(&self) -> Result<bool> {
        let may_have_hidden = self.source.checks_replicas(&self.request.collection)
            || self.source.may_be_cluster().await?;
        Ok(may_have_hidden && !self.alias_leads_to_target().await?)
    }

    /// Copies the objects that only the source has, and returns their number.
    pub(super) async fn copy_missing(
        &self,
        now: &Definitions,
        comparison: Comparison,
    ) -> Result<u64> {
        let doing = "copy the objects that were not listed before";
        self.session.reporter.event(&Event::Stage { doing });
        let copier = Copier::new(self, now, comparison)?;
        let (mut differences, mut copied) = (copier.comparison.differences(), 0);
        while let Some(found) = differences.next().await? {
            let missing = found.changed.into_iter();
            let missing =
                missing.filter(|(_, change)| matches!(change, Change::Added | Change::Lost));
            let missing: Vec<Key> = missing.map(|(key, _)| key).collect();
            if !missing.is_empty() {
                self.session.stop.check()?;
                copied += copier.copy(self, &missing).await?.written.len() as u64;
            }
        }
        Ok(copied)
    }
}
