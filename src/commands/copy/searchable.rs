//! Gives the stage that checks the target's indexes what it needs from a copy: the keys of the copied objects, and a
//! way to copy single objects again.

use std::collections::BTreeSet;
use std::sync::Arc;

use tokio::sync::OnceCell;

use crate::archive::QuantizerTrainingStates;
use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::MemberFacts;
use crate::commands::copy::first_sync_writes::SentObjects;
use crate::commands::copy::job_settings::recorded_write_block_settings;
use crate::commands::copy::migration::batch::Copier;
use crate::error::{Error, Kind, Restart, Result};
use crate::job::{Bounds, Job};
use crate::listing::pages::Pages;
use crate::listing::versions::{Version, Versions};
use crate::live::handle::Fields;
use crate::model::Key;
use crate::pipe::{Budget, Page, Reject, Selection};
use crate::receiver::{IndexStageJob, Supplier, TargetFacts};
use crate::recorded::notes::CATCH_UP;
use crate::session::OperationFuture;

const PAGE: Budget = Budget::of(1_000, 4 << 20);
/// The number of objects that are read by their ids at once.
const BY_ID: usize = 100;

impl CollectionCopy<'_> {
    /// Makes sure that searches in the target find the objects that were copied so far, and those that the job's
    /// deletions have left in inactive tenants.
    pub(super) async fn make_searchable(&self, job: &Job, facts: &MemberFacts) -> Result<()> {
        self.make_copied_objects_searchable(job, facts).await?;
        self.target.make_thinned_tenants_searchable().await
    }

    /// Waits until searches in the target find the objects that were copied so far, and has missed objects indexed
    /// again.
    pub(super) async fn make_copied_objects_searchable(
        &self,
        job: &Job,
        facts: &MemberFacts,
    ) -> Result<()> {
        let state = self.target.folder.state()?;
        let copied = CopiedObjects {
            catches_up: CATCH_UP.is_in(&state) || recorded_write_block_settings(&state)?.is_some(),
            member: self,
            facts,
            accepted: job.tally_of(self.number).accepted,
            keys: OnceCell::new(),
            read_keys: OnceCell::new(),
        };
        let tenants = self.tenants_with_objects(facts)?;
        self.target
            .make_searchable(&copied, self.request.merge.then_some(tenants))
            .await
    }
}

struct CopiedObjects<'a> {
    member: &'a CollectionCopy<'a>,
    facts: &'a MemberFacts,
    accepted: u64,
    catches_up: bool,
    keys: OnceCell<Versions>,
    /// The keys in the order in which the job has read them from the source.
    read_keys: OnceCell<Versions>,
}

impl CopiedObjects<'_> {
    /// Collects the keys of the objects that the job has written, without the rejected ones. If the recorded keys are
    /// too few, as after a power failure or on another machine, the source is listed too.
    async fn collect_written_keys(&self) -> Result<Versions> {
        let member = self.member;
        let versions = self.member.open_source_versions_file()?;
        let keys = member.target.open_emptied_keys_file("written")?;
        keys.add_versions_from_file(&versions)?;
        if keys.count().await? < self.accepted {
            let now = member
                .compare_and_activate_tenants(self.facts, &self.facts.followed_tenant_changes())
                .await?;
            let mut tenants = member.copied_tenants(self.facts)?;
            tenants.retain(|it| {
                now.active.binary_search(it).is_ok() || member.seen.to_activate.contains(it)
            });
            let source = member
                .open_source(&tenants, Fields::Keys)
                .without_count_checks();
            let policy = member.session.context().policy;
            let mut pages = Pages::new(&policy, "list ids", &source, vec![Bounds::ALL_KEYS], PAGE);
            while let Some(page) = pages.next().await? {
                keys.set_version_of_keys(&page.keys, Version::Uncertain)?;
            }
        }
        keys.set_version_of_keys(
            &Vec::from_iter(member.rejected_keys(self.facts)?),
            Version::Deleted,
        )?;
        Ok(keys)
    }

    /// Copies the objects with these keys once more, if the source still has them. Returns the objects that the target
    /// has rejected.
    async fn recopy_and_return_rejects(&self, keys: &[Key]) -> Result<Vec<Reject>> {
        let member = self.member;
        let now = self.member.read_both_schemas().await?;
        let mut results = Vec::new();
        let copier = Copier::new(member, &now, member.build_comparison(&now, &[])?)?;

        let active = member
            .compare_and_activate_tenants(self.facts, &self.facts.followed_tenant_changes())
            .await?
            .active;
        let mut readable = keys.to_vec();
        let in_source = |key: &Key| member.request.tenant_in_source(&key.tenant).clone();
        readable.retain(|key| active.binary_search(&in_source(key)).is_ok());

        let sent = SentObjects::open(&member.target.folder, member.number, &copier.comparison)?;
        let intend = |page: Page| {
            sent.as_ref()
                .map_or(Ok(()), |it| it.record_hashes_before_write(&page))
                .map(|()| page)
        };
        for some in readable.chunks(BY_ID) {
            let page = intend(copier.comparison.source.read_objects(some).await?)?;
            results.push(Box::pin(copier.write_page(member, page)).await?);
        }

        let tenants = BTreeSet::from_iter(keys.iter().map(in_source));
        let inactive = Vec::from_iter(&tenants & &member.seen.to_activate);
        if !inactive.is_empty() {
            let wanted = Arc::new(Selection {
                objects: Some(keys.iter().cloned().collect()),
                ..Selection::default()
            });
            let source = member
                .open_source(&inactive, member.seen.fields)
                .without_count_checks();
            let mut pages =
                member
                    .seen
                    .live
                    .page_reader_for_ranges(&source, vec![Bounds::ALL_KEYS], PAGE);
            while let Some(page) = pages.next().await? {
                results.push(Box::pin(copier.write_page(member, intend(wanted.of(page)?)?)).await?);
            }
        }

        Ok(results
            .into_iter()
            .flat_map(|it| [it.refused, it.unlinked])
            .flatten()
            .collect())
    }
}

impl IndexStageJob for CopiedObjects<'_> {
    fn written_keys(&self) -> OperationFuture<'_, &Versions> {
        Box::pin(self.keys.get_or_try_init(|| self.collect_written_keys()))
    }

    fn keys_in_order_of_writes(&self) -> OperationFuture<'_, &Versions> {
        let open = || std::future::ready(self.member.open_source_versions_file());
        Box::pin(self.read_keys.get_or_try_init(open))
    }

    fn is_only_writer_of_target(&self) -> bool {
        self.facts.cut_over_result().is_none() && self.facts.is_alias_switched().is_none()
    }

    fn source_training_state(&self) -> Result<Option<QuantizerTrainingStates>> {
        if !self.is_only_writer_of_target() {
            return Ok(None);
        }
        self.member.source_training_state_reader(self.facts)?().map(Some)
    }

    fn copies_missing_objects_itself(&self) -> bool {
        self.catches_up
    }

    fn write_again_from_source<'s>(&'s self, keys: &'s [Key]) -> OperationFuture<'s, ()> {
        Box::pin(async move {
            // Rejected objects get a second try, because the objects that they refer to may have been written in the
            // first.
            if self.recopy_and_return_rejects(keys).await?.is_empty() {
                return Ok(());
            }
            let Some(Reject { key, reason }) = self.recopy_and_return_rejects(keys).await?.pop()
            else {
                return Ok(());
            };
            self.member
                .open_source_versions_file()?
                .set_version_of_keys(keys, Version::Uncertain)?;
            let message = format!("cannot write object {key} again: {reason}");
            Err(Error::new(Kind::Difference, message).with_restart_hint(Restart::start_over()))
        })
    }
}
