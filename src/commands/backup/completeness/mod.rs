//! Checks that the archive holds every selected object that is older than the backup.

mod census;

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::atomic::Ordering;

use crate::archive::ReplicaReadGuarantee;
use crate::commands::backup::FILLER;
use crate::commands::backup::facts::{BackupFacts, Compared, FinalInspection, IdDifferences};
use crate::commands::backup::job::Backup;
use crate::count::counted;
use crate::error::Result;
use crate::event::Event;
use crate::job::Job;
use crate::journal::StageProgress;
use crate::listing::key_merge::KeyStream as _;
use crate::listing::keys::Keys;
use crate::listing::reconcile;
use crate::live::assurance::StaleReplicaCheck;
use crate::live::identity::{IsSameCollection, identify_existing_collection, replicas};
use crate::live::lookup;
use crate::live::progress::ListedObjects;
use crate::live::tenants::presence::TenantObstacle;
use crate::model::{Definition, Tenant};
use crate::recorded::notes::{UNCOUNTED_TENANTS, job_start_millis};
use crate::weaviate::definitions_match;

/// How many times a tenant's ids are listed before the backup believes that the server counts more objects than it
/// lists. An insertion behind the cursor and a deletion ahead of it look like an unlisted object, but not so many times
/// in a row.
const LISTINGS: usize = 3;

/// The name of the progress note that holds the object counts of the active tenants, taken before their ids are listed.
const COUNTS_BEFORE: &str = "counts before";

/// For each tenant that lists fewer objects than the server counts: that count, and the number of listed objects.
type Shortfalls = BTreeMap<Tenant, (u64, u64)>;

impl Backup<'_> {
    /// Inspects the collection again after all objects were read, and ends a write block. Returns the object count, the
    /// aliases, and the schema if it has changed.
    pub(super) async fn inspect_collection_after_reading(
        &self,
        job: &Job,
        facts: &BackupFacts,
    ) -> Result<FinalInspection> {
        let name = &self.request.collection;
        let found =
            lookup::read_required_schema(self.session, &self.client, name, self.version.clone())
                .await?;
        replicas::record_missing_replicas(self.session, &self.client, &self.folder)?;
        self.refresh_tenant_states().await?;
        self.require_unchanged_identity(&found.definition).await?;
        let presence = &self.seen.presence;
        let counted = presence
            .active_tenant_object_counts(&self.seen.chosen)
            .await?
            .iter()
            .map(|(_, count)| *count)
            .sum();
        let uncounted = UNCOUNTED_TENANTS.of(&self.folder.state()?)?.unwrap_or(0)
            + presence.state_change_count();
        let is_still = uncounted == 0 && facts.created_archive()?.counted == counted;
        self.record_read_assurance(is_still.then_some(counted), self.count_objects_read(job)?)
            .await?;
        let at_start = self.definition_at_start()?;
        let now = self
            .request
            .subset
            .schema_with_selected_properties(found.definition)?;
        self.warn_of_unrestorable_parts(job, &now)?;
        let is_changed = !definitions_match(&at_start, &now)?.is_empty();
        let (aliases, unlisted_aliases) = self.client.aliases().visible_of(name).await?;
        Ok(FinalInspection {
            counted,
            uncounted,
            definition: is_changed.then_some(now),
            aliases,
            unlisted_aliases,
            interrupted: self.unblock_writes_after_reading().await?,
        })
    }

    /// Returns the reasons why the archive may lack objects, one sentence each. Any reason marks the archive as
    /// incomplete and gives exit code 3.
    pub(super) fn incompleteness_reasons(&self, facts: &BackupFacts) -> Result<Vec<String>> {
        let mut doubts = Vec::from_iter(describe_counted_but_unlisted(
            facts.recorded_id_comparison()?,
        ));
        doubts.extend(self.describe_unproven_read()?);
        replicas::verdict_on_missing_replicas(&self.folder, &mut doubts)?;
        doubts.extend(facts.tenants.as_ref().and_then(|it| it.doubt.clone()));
        let filler = FILLER.of(&self.state)?;
        doubts.extend(filler.map(|job| {
            format!("the archive is incomplete: job {job} was still filling the collection")
        }));
        Ok(doubts)
    }

    /// Fails unless the collection, whose schema is `found`, is still the one with which the job began. All objects of
    /// an archive must come from the same collection.
    async fn require_unchanged_identity(&self, found: &Definition) -> Result<()> {
        let marks = self.guard.current_identity_marks();
        if !marks.relies_on_witnesses() {
            let same =
                identify_existing_collection(&self.client, &self.request.collection, found, &marks)
                    .await?;
            return self.guard.accept_identity_or_fail(same);
        }
        let same = self.ask_whether_same_collection().await?;
        self.guard.accept_identity_or_fail(same)
    }

    /// Asks the server whether the collection is still the one that the backup has read. If all its witnesses were
    /// rewritten meanwhile and the job may be repeated, fails with an error that makes another backup follow.
    pub(super) async fn ask_whether_same_collection(&self) -> Result<IsSameCollection> {
        let look = || Box::pin(self.guard.identify_with_writes_paused());
        let same = self
            .seen
            .live
            .policy
            .run("check the collection", look)
            .await?;
        if self.guard.witness_renewal_count() > 0 {
            let name = &self.request.collection;
            self.abort_for_repeat_if_allowed(format!(
                "`{name}` was imported again or re-created during the backup"
            ))?;
        }
        Ok(same)
    }

    /// The time at which the job started, in Unix milliseconds by the server's clock.
    pub(super) fn server_millis_at_start(&self) -> Result<i64> {
        job_start_millis(&self.state)
    }

    pub(super) fn is_replicated(&self) -> bool {
        self.client.replication(&self.request.collection).is_some()
    }

    /// True if the backup has read a whole collection without tenants, and the server's counts before and after equal
    /// the number of objects read. Every attempt of the job gets the same answer.
    pub(super) fn counts_prove_completeness(&self, job: &Job, facts: &BackupFacts) -> Result<bool> {
        let read = self.count_objects_read(job)?;
        let at_end = facts.recorded_final_inspection()?;
        Ok(!self.selection.selects_objects()
            && !self.seen.live.definition.has_tenants()?
            && at_end.uncounted == 0
            && [facts.created_archive()?.counted, at_end.counted] == [read; 2])
    }

    /// Compares the ids in the archive with those in the collection, unless the counts prove that the archive is
    /// complete. A live object that is missing in the archive and older than the backup is a loss; all other
    /// differences are changes during the backup.
    pub(super) async fn compare_ids_if_needed(
        &self,
        job: &Job,
        facts: &BackupFacts,
    ) -> Result<Compared> {
        let at_end = facts.recorded_final_inspection()?;
        let counts = [
            self.count_objects_read(job)?,
            facts.created_archive()?.counted,
            at_end.counted,
        ];
        let is_complete = at_end.uncounted == 0 && counts.iter().all(|count| *count == counts[0]);
        let name = &self.request.collection;
        let record = self.assurance_record_handle();
        let is_open =
            self.client.replication(name).is_some() && record.recorded_read_assurance()?.is_none();
        if self.request.schema_only || is_complete && !is_open {
            return Ok(Compared::default());
        }

        let has_changed = counts[1] != counts[2] || !self.selection.selects_objects();
        let why = if is_open {
            "because the counts do not prove that the replica was complete"
        } else if has_changed && self.request.block_writes.is_none() {
            "because the collection changed while it was read"
        } else {
            "to check that every selected object is in the archive"
        };
        let doing = &format!("compare ids of `{name}`, {why}");
        self.session.reporter.event(&Event::Stage { doing });

        let all = &self.seen.chosen;
        let presence = &self.seen.presence;
        let progress = self
            .open_stage_progress("compare ids")
            .with_basis(&is_open)?;
        if !is_open {
            return Box::pin(self.compare_ids_and_counts(job, facts, &progress)).await;
        }

        let waiting = self.session.context().policy.apart();
        let mut check =
            StaleReplicaCheck::new(self.session, &waiting, &self.client, name, all.clone())
                .with_tenant_tracker(presence)
                .with_recorded_read_start(progress.clone());
        let is_in_use = counts[1] != counts[2];
        if is_in_use && self.knows_tenants_to_measure(counts[0]) {
            Box::pin(check.measure_after_earlier_read()).await?;
        }
        if is_in_use || !self.client.counts_by_replica_majority(name) {
            check.await_replica_repair_round().await?;
        }

        loop {
            self.refresh_tenant_states().await?;
            check.record_counts_before_read().await?;
            let census = Box::pin(self.compare_all_ids(job, facts, &progress))
                .await?
                .census;

            if let ControlFlow::Break(assurance) = check.decide_whether_to_reread().await? {
                self.repeat_if_objects_lost(census.lost)?;
                // An object that was rewritten during the backup counts as added. So an added object may have
                // existed before, and have been missing on the replica that was read.
                let may_lack = census.lost > 0 || census.added > 0 && !self.client.has_node_urls();
                record.record(assurance.map(|it| match it {
                    ReplicaReadGuarantee::Proven if may_lack => ReplicaReadGuarantee::Unproven,
                    other => other,
                }))?;
                return Ok(Compared {
                    census,
                    unlisted: 0,
                });
            }
            progress.start_over()?;
        }
    }

    /// The number of objects that were read in active tenants, selected or not. The unselected objects of earlier
    /// attempts are not counted, so a resumed job compares the ids instead of relying on this number.
    fn count_objects_read(&self, job: &Job) -> Result<u64> {
        if let Some(survey) = self.change_counts_if_differential()? {
            return Ok(survey.listed);
        }
        let unselected = self.unselected.load(Ordering::Relaxed);
        Ok(
            job.tally.accepted + job.tally.rejected - self.activated_tenants_object_count(job)
                + unselected,
        )
    }

    /// Asks the server for the object count of each active tenant among `tenants`. Returns `None` if only some objects
    /// are selected, or if the read compares replicas, which has its own check.
    async fn fetch_comparable_object_counts(
        &self,
        tenants: &[Tenant],
    ) -> Result<Option<BTreeMap<Tenant, u64>>> {
        if self.client.checks_replicas(&self.request.collection) || self.selection.selects_objects()
        {
            return Ok(None);
        }
        Ok(Some(BTreeMap::from_iter(
            self.seen
                .presence
                .active_tenant_object_counts(tenants)
                .await?,
        )))
    }

    /// Lists the ids in all chosen tenants and compares them with the archive. Also compares the number of listed ids
    /// in each tenant with the server's count.
    async fn compare_ids_and_counts(
        &self,
        job: &Job,
        facts: &BackupFacts,
        progress: &StageProgress,
    ) -> Result<Compared> {
        let before = match progress.last_note(COUNTS_BEFORE)? {
            Some(before) => before,
            None => {
                let before = self
                    .fetch_comparable_object_counts(&self.seen.chosen)
                    .await?;
                progress
                    .record_note(COUNTS_BEFORE, &before)
                    .map(|()| before)?
            }
        };
        let found = self.compare_all_ids(job, facts, progress).await?;
        self.repeat_if_objects_lost(found.census.lost)?;
        // An attempt that ends within a window has not counted the tenants of that window.
        let is_uncounted = |it: &&Tenant| {
            let obstacle = self.seen.presence.obstacle_to_reading_tenant(it);
            obstacle == Some(TenantObstacle::Inactive) && !found.counted.contains_key(*it)
        };
        let mut uncounted = Vec::from_iter(self.seen.chosen.iter().filter(is_uncounted).cloned());
        uncounted.retain(|_| found.is_resumed && before.is_some());
        let mut short = self
            .find_underlisted_tenants(before, &found.listed, found.counted)
            .await?;
        short.extend(self.relist_to_find_shortfalls(uncounted).await?);
        Ok(Compared {
            census: found.census,
            unlisted: self.count_unlisted_objects(short).await?,
        })
    }

    /// Returns the tenants in which fewer objects were `listed` than the server counts. A count is used only if it is
    /// still the same as `before` the listing, or if it was taken while the listing had `activated` the tenant.
    async fn find_underlisted_tenants(
        &self,
        before: Option<BTreeMap<Tenant, u64>>,
        listed: &ListedObjects,
        activated: BTreeMap<Tenant, u64>,
    ) -> Result<Shortfalls> {
        let Some(mut before) = before else {
            return Ok(Shortfalls::new());
        };
        before.retain(|tenant, count| *count > listed.count_in_tenant(tenant));
        let short = Vec::from_iter(before.keys().cloned());
        let mut counts = self
            .seen
            .presence
            .active_tenant_object_counts(&short)
            .await?;
        counts.retain(|(tenant, count)| before.get(tenant) == Some(count));
        counts.extend(activated);
        let shortfall = |(tenant, count)| {
            let listed = listed.count_in_tenant(&tenant);
            (listed < count).then_some((tenant, (count, listed)))
        };
        Ok(counts.into_iter().filter_map(shortfall).collect())
    }

    /// Lists the ids in `tenants` once more, and returns the tenants in which the server lists fewer objects than it
    /// counts.
    async fn relist_to_find_shortfalls(&self, tenants: Vec<Tenant>) -> Result<Shortfalls> {
        if tenants.is_empty() {
            return Ok(Shortfalls::new());
        }
        let before = self.fetch_comparable_object_counts(&tenants).await?;
        let listing = self.id_listing_source(tenants);
        let mut keys = Keys::of(&self.seen.live.policy, &listing);
        while keys.next().await?.is_some() {}
        let listed = ListedObjects::from_counts_and_evidence(
            keys.take_counts_by_tenant(),
            &self.client,
            &self.request.collection,
        );
        self.find_underlisted_tenants(before, &listed, listing.take_server_counts())
            .await
    }

    /// Returns the number of objects that the server counts but does not list in the `short` tenants. The tenants are
    /// listed again to confirm the gap, and a tenant whose count changes meanwhile is left out.
    async fn count_unlisted_objects(&self, mut short: Shortfalls) -> Result<u64> {
        for _ in 1..LISTINGS {
            let again = self
                .relist_to_find_shortfalls(short.keys().cloned().collect())
                .await?;
            short.retain(|tenant, (count, _)| {
                again
                    .get(tenant)
                    .is_some_and(|(relisted, _)| *relisted == *count)
            });
        }
        Ok(short.values().map(|(count, listed)| count - listed).sum())
    }

    /// The number of objects that the job has archived from the tenants that it had to activate. Those objects were
    /// counted while their tenants were active.
    fn activated_tenants_object_count(&self, job: &Job) -> u64 {
        let tallies = job.receipts.iter().flat_map(|receipt| &receipt.tenants);
        tallies
            .filter(|tally| self.seen.to_activate.contains(&tally.tenant))
            .map(|tally| tally.count)
            .sum()
    }

    /// Counts how many of the ids that `--ids` selects were found in at least one tenant. Returns `None` if no ids must
    /// exist, or if the collection has no tenants.
    pub(super) async fn count_requested_ids_found(
        &self,
        job: &Job,
        facts: &BackupFacts,
    ) -> Result<Option<u64>> {
        if self.request.subset.ids_that_must_exist().is_none() || self.seen.tenants.is_empty() {
            return Ok(None);
        }
        let mut ids = if self.lineage.needs_archive_version_2() {
            let entries = self.archive_index_entries(job)?;
            entries.map(|it| Ok(it?.key.id)).collect::<Result<_>>()?
        } else {
            let archive = self.open_unfinished_archive(facts)?.sealed()?;
            reconcile::distinct_ids(&self.session.context().policy, &archive.source()).await?
        };
        let unreadable = reconcile::read_rejected_keys(&self.folder, 0)?;
        ids.extend(unreadable.iter().map(|key| key.id));
        Ok(Some(ids.len() as u64))
    }
}

/// A sentence about the objects that the server counts and does not list, if there are any. The archive may then be
/// incomplete.
fn describe_counted_but_unlisted(compared: &Compared) -> Option<String> {
    (compared.unlisted > 0).then(|| {
        format!(
            "not in the archive: {} that the server counts but does not list",
            counted(compared.unlisted, "object")
        )
    })
}

/// A sentence that says why the aliases are not in the archive; `None` if they are.
pub(super) fn describe_why_aliases_missing(facts: &BackupFacts) -> Option<String> {
    let why = facts
        .recorded_final_inspection()
        .ok()?
        .unlisted_aliases
        .as_ref()?;
    Some(format!("the aliases are not in the archive: {why}"))
}

/// The sentences for the archive and the report on what was unreadable, lost or changed during the backup. With a
/// filter (`is_filtered`), an object that seems added or deleted may only have changed whether it matches.
pub(super) fn describe_changes_during_backup(
    job: &Job,
    facts: &BackupFacts,
    census: IdDifferences,
    is_filtered: bool,
) -> Vec<String> {
    let (added, deleted) = if is_filtered {
        ("added or changed", "deleted or changed")
    } else {
        ("added", "deleted")
    };

    let mut notes = Vec::new();
    if job.tally.rejected > 0 {
        notes.push(format!(
            "{} could not be read; see rejects.jsonl",
            counted(job.tally.rejected, "object")
        ));
    }
    if census.lost > 0 {
        notes.push(format!(
            "missing from the archive: {} that existed before the backup",
            counted(census.lost, "object")
        ));
    }
    if census.added > 0 {
        notes.push(format!(
            "not in the archive: {} {added} while the backup ran",
            counted(census.added, "object")
        ));
    }
    if census.removed > 0 {
        notes.push(format!(
            "still in the archive: {} {deleted} while the backup ran",
            counted(census.removed, "object")
        ));
    }

    notes.extend(facts.tenants.iter().flat_map(|it| it.notes.clone()));
    notes.extend(describe_why_aliases_missing(facts));
    notes.extend(
        facts
            .recorded_final_inspection()
            .ok()
            .and_then(|at_end| at_end.interrupted.clone()),
    );
    if facts
        .recorded_final_inspection()
        .is_ok_and(|at_end| at_end.definition.is_some())
    {
        notes.push(
            "the schema changed while the backup ran; the archive holds both versions".to_owned(),
        );
    }
    notes
}
