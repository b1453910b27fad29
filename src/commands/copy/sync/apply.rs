//! Changes a standby as the scan has found necessary: properties and tenants, then objects, at last the states of
//! tenants and aliases.
//!
//! Each object is read from both ends once more. It is written only if its contents differ, and only if the standby
//! still has the version that a sync has left.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::Synced;
use crate::commands::copy::job_settings::CHANGES_STANDBYS;
use crate::commands::copy::migration::batch::Copier;
use crate::commands::copy::sync::activation::{
    ActivatedNames, Window, divide_into_windows, tenant_names,
};
use crate::commands::copy::sync::record;
use crate::commands::copy::sync::scan::{Scan, read_key_batch};
use crate::commands::copy::sync::searchable::SyncedObjects;
use crate::commands::copy::sync::standby::Standby;
use crate::commands::copy::sync::tenants::{TenantPair, Treatment};
use crate::commands::listing::versions::{Version, VersionReader};
use crate::commands::live::identity::replicas;
use crate::commands::live::source::Inactive;
use crate::commands::live::tenants::inactive::TENANTS_CREATED_AT_ONCE;
use crate::commands::receiver::{Contents, DanglingReferenceFinder, empty_blob_hashes_warning};
use crate::count::{counted, some_of};
use crate::error::{Kind, Result};
use crate::event::Event;
use crate::job::Verdict;
use crate::model::{CollectionName, Key, Renames, Tenant};
use crate::pipe::{Page, Reject, Selection};
use crate::sync::Mutex;
use crate::weaviate::{Effect, TenantState, TenantStatus};

/// Applies the differences that a scan has found to one standby, so that it equals its source.
pub(super) struct StandbyUpdater<'a> {
    member: &'a CollectionCopy<'a>,
    standby: Standby<'a>,
    scan: Scan,
    copier: Copier,

    /// The objects that could not be copied, with the reasons.
    rejected: Mutex<BTreeMap<Key, String>>,
    /// The objects that lack only references to objects that the source does not have either. Each sync checks them
    /// again.
    dangling: Mutex<BTreeSet<Key>>,
    /// The number of changed objects that the source has deleted since the scan.
    vanished: AtomicU64,
    done: Mutex<&'a mut Synced>,
}

/// Copies the changed objects to all standbys, and deletes the objects that their sources no longer have. The objects
/// of one tenant are handled in all standbys together, because they may refer to each other.
pub(super) async fn sync_objects(group: &mut [StandbyUpdater<'_>]) -> Result<()> {
    let tenants = group.iter().flat_map(|it| &it.scan.tenants).cloned();
    let wakes = |tenant: &Tenant| {
        let mut pairs = group.iter().filter_map(|it| it.standby.tenants.get(tenant));
        pairs.any(|it| it.needs_source_activation() || it.is_inactive_in_standby())
    };
    for window in divide_into_windows(tenants.collect(), wakes) {
        while let Err(error) = activate_and_sync_window(group, &window).await {
            let mut has_lost = false;
            for follower in &mut *group {
                has_lost |= follower
                    .standby
                    .exclude_unavailable_source_tenants(&error)
                    .await?;
                follower
                    .rejected
                    .lock()
                    .retain(|key, _| follower.standby.syncs_tenant(&key.tenant));
            }
            if !has_lost {
                return Err(error);
            }
        }
    }
    Ok(())
}

async fn activate_and_sync_window(group: &[StandbyUpdater<'_>], window: &Window) -> Result<()> {
    let has_references = group.iter().any(|it| it.copier.writes_references());
    let mut activated: Vec<ActivatedNames> =
        group.iter().map(|_| ActivatedNames::default()).collect();
    let outcome = async {
        for (follower, done) in group.iter().zip(&mut activated) {
            follower
                .activate_window_tenants(window, has_references, done)
                .await?;
        }
        sync_objects_in_window(group, window).await?;
        for follower in group {
            follower.make_searchable(window).await?;
            let (standby, changed) = (&follower.standby, &follower.scan.tenants);
            let woken = standby.filter_tenants_of_window(window, |tenant, it| {
                changed.contains(tenant) && it.needs_source_activation()
            });
            Box::pin(
                follower
                    .member
                    .train_standby_compression(&standby.now.target, woken),
            )
            .await?;
        }
        Ok(())
    };
    let mut outcome = outcome.await;
    for (follower, done) in group.iter().zip(activated) {
        outcome = outcome.and(follower.standby.deactivate_at_both_ends(done).await);
    }
    outcome
}

async fn sync_objects_in_window(group: &[StandbyUpdater<'_>], window: &Window) -> Result<()> {
    // Standbys with centroid vectors come last, because a centroid is computed from the vectors that the standby has at
    // that moment.
    let mut ordered = Vec::from_iter(group);
    ordered.sort_by_key(|it| it.has_centroid_vectors());
    for follower in ordered {
        follower.apply_window_changes(window).await?;
    }
    // An object may refer to one that was copied after it, and tenants refuse a reference to a missing object.
    let mut before = usize::MAX;
    loop {
        let rejected: Vec<Vec<Key>> = group.iter().map(|it| it.rejected_keys_in(window)).collect();
        let count = rejected.iter().map(Vec::len).sum();
        if count >= std::mem::replace(&mut before, count) {
            return Ok(());
        }
        for (follower, keys) in group.iter().zip(rejected) {
            for some in keys.chunks(follower.batch_size()) {
                follower.copy_differing_objects(some).await?;
            }
        }
    }
}

impl<'a> StandbyUpdater<'a> {
    /// Records that the sync begins to change a standby, and gives the standby the properties and the tenants of its
    /// source. Returns the updater that then copies and deletes its objects.
    pub async fn start_syncing_schema_and_tenants(
        member: &'a CollectionCopy<'a>,
        mut standby: Standby<'a>,
        mut scan: Scan,
        done: &'a mut Synced,
    ) -> Result<Self> {
        let doing = format!("copy what was changed in `{}`", member.request.collection);
        member
            .session
            .reporter
            .event(&Event::Stage { doing: &doing });
        let created = standby.tenants_to_create();
        let deleted = standby.tenants_where(|it| it.treatment == Treatment::Delete);
        let about = &mut standby.record.about;
        about.tenants.extend(created.iter().cloned());
        about.last_created = about.last_created.max(scan.counts.last_created);
        about.deleted_tenants = deleted.iter().cloned().collect();
        standby.save_addresses_and_source_schema()?;
        let target = &member.target;
        target
            .folder
            .update_state(|state| CHANGES_STANDBYS.set(state))?;
        if let count @ 1.. = scan.counts.losses.overwritten {
            let (count, name) = (counted(count, "object"), &target.name);
            member.session.warn(&format!(
                "the sync overwrites {count} of which `{name}` may have the later version"
            ));
        }
        let new = standby.properties_missing_in_standby()?;
        if !new.is_empty() {
            standby.now.target = member.add_properties_to_target(&new).await?;
        }
        // The schema no longer identifies the standby, because the server adds new members of nested objects to it by
        // itself.
        target
            .guard
            .update_and_save_marks(|marks| marks.definition = None)?;
        delete_and_create_tenants(member, &standby, &deleted, &created).await?;
        for tenant in &deleted {
            standby.tenants.remove(tenant);
        }
        for tenant in &created {
            let pair = standby.tenants.entry(tenant.clone());
            pair.and_modify(|it| it.standby = Some(TenantStatus::Hot));
        }
        if member.target.must_search_for_earlier_writes()? {
            scan.tenants
                .extend(standby.tenants_where(|it| it.treatment == Treatment::Follow));
        }
        done.deleted += scan.counts.losses.in_deleted_tenants;
        done.tenants_created += created.len() as u64;
        done.tenants_deleted += deleted.len() as u64;
        Ok(StandbyUpdater {
            copier: Copier::new(member, &standby.now, standby.build_comparison(&[])?)?,

            rejected: Mutex::default(),
            dangling: Mutex::default(),
            vanished: AtomicU64::new(0),
            done: Mutex::new(done),
            member,
            standby,
            scan,
        })
    }

    /// Checks that searches find the objects that this sync has copied in a window, and repairs the indexes if not.
    /// After an interrupted sync and with `--verify`, it checks all objects of the window.
    async fn make_searchable(&self, window: &Window) -> Result<()> {
        let (target, standby) = (&self.member.target, &self.standby);
        let tenants = standby
            .filter_tenants_of_window(window, |tenant, _| self.scan.tenants.contains(tenant));
        let has_written = self.done.lock().copied > 0 || !self.rejected.lock().is_empty();
        if tenants.is_empty() || !has_written && !target.must_search_for_earlier_writes()? {
            return Ok(());
        }
        let keys = if target.must_search_for_earlier_writes()? {
            &standby.record.standby
        } else {
            &self.scan.changed
        };
        let synced = SyncedObjects {
            standby,
            comparison: &self.copier.comparison,
            keys,
        };
        target
            .make_searchable_in_active_tenants(&synced, &BTreeSet::from_iter(tenants))
            .await
    }

    fn batch_size(&self) -> usize {
        let asked = self.member.session.tuning.batch_size;
        (asked.unwrap_or(u32::MAX) as usize).clamp(1, self.copier.comparison.objects_per_request())
    }

    /// Activates the window's inactive tenants that have changes, in source and standby. With `has_references` it
    /// activates all of them, because a reference can be written only while the tenant is active in the collection that
    /// it points to.
    async fn activate_window_tenants(
        &self,
        window: &Window,
        has_references: bool,
        done: &mut ActivatedNames,
    ) -> Result<()> {
        let (standby, changed) = (&self.standby, &self.scan.tenants);
        let source = standby.filter_tenants_of_window(window, |tenant, it| {
            (has_references || changed.contains(tenant)) && it.needs_source_activation()
        });
        let inactive = standby.filter_tenants_of_window(window, |tenant, it| {
            (has_references || changed.contains(tenant)) && it.is_inactive_in_standby()
        });
        standby
            .activate_at_both_ends(&source, &inactive, done)
            .await
    }

    async fn apply_window_changes(&self, window: &Window) -> Result<()> {
        let (after, until) = (&window.after, &window.until);
        let mut deleted = self
            .scan
            .deleted
            .reader_for_range(after.clone(), until.clone());
        while let Some(keys) = self.next_key_batch(&mut deleted).await? {
            self.delete_objects_from_standby(&keys).await?;
        }
        let mut changed = self
            .scan
            .changed
            .reader_for_range(after.clone(), until.clone());
        while let Some(keys) = self.next_key_batch(&mut changed).await? {
            // The standby has an outdated version of an object that the source has deleted since the scan.
            let vanished = self.copy_differing_objects(&keys).await?;
            if !vanished.is_empty() {
                let more = vanished.len() as u64;
                let all = self.vanished.fetch_add(more, Ordering::Relaxed) + more;
                self.standby
                    .check_max_deletes(&self.scan.counts.losses, all)?;
                self.delete_objects_from_standby(&vanished).await?;
            }
        }
        Ok(())
    }

    async fn next_key_batch(&self, keys: &mut VersionReader<'_>) -> Result<Option<Vec<Key>>> {
        while let Some(mut batch) = read_key_batch(keys, self.batch_size()).await? {
            batch.retain(|key| self.standby.syncs_tenant(&key.tenant));
            if !batch.is_empty() {
                return Ok(Some(batch));
            }
        }
        Ok(None)
    }

    fn rejected_keys_in(&self, window: &Window) -> Vec<Key> {
        let is_inside = |key: &&Key| window.tenants.binary_search(&key.tenant).is_ok();
        self.rejected
            .lock()
            .keys()
            .filter(is_inside)
            .cloned()
            .collect()
    }

    /// Deletes from the standby those of these objects that the source still lacks, and records that. The others are
    /// copied instead.
    async fn delete_objects_from_standby(&self, keys: &[Key]) -> Result<()> {
        self.member.session.stop.check()?;
        let (standby, comparison) = (&self.standby, &self.copier.comparison);
        let found = standby
            .read_hashes_refusing_foreign_changes(comparison, keys)
            .await?;
        let record = &standby.record;
        record.record_intents(
            keys.iter()
                .map(|key| (key.clone(), Version::Uncertain))
                .collect(),
        )?;
        let deleted = self
            .copier
            .delete_if_gone_from_source(self.member, keys)
            .await?;
        self.done.lock().deleted +=
            deleted.iter().filter(|key| found.contains_key(key)).count() as u64;
        record
            .source
            .set_version_of_keys(&deleted, Version::Deleted)?;
        let mut kept = keys.to_vec();
        kept.retain(|key| deleted.binary_search(key).is_err());
        record.record_versions_and_clear_intents(
            deleted
                .into_iter()
                .map(|key| (key, Version::Deleted))
                .collect(),
        )?;
        // An object that was not deleted is back in the source, or the standby cannot delete it.
        if !kept.is_empty() {
            let stuck = self.copy_differing_objects(&kept).await?.into_iter();
            let reason = "it was deleted from the source, and the standby does not delete it";
            self.rejected
                .lock()
                .extend(stuck.map(|key| (key, reason.to_owned())));
        }
        Ok(())
    }

    /// Copies those of these objects that differ between source and standby, and records their versions. Returns the
    /// keys of those that only the standby has.
    async fn copy_differing_objects(&self, keys: &[Key]) -> Result<Vec<Key>> {
        let (standby, comparison) = (&self.standby, &self.copier.comparison);
        self.member.session.stop.check()?;
        let page = comparison
            .source
            .read_objects_tolerating_unreadable(keys)
            .await?;
        let mut ours = standby.hash_page(&comparison.source, &page)?;
        let theirs = standby
            .read_hashes_refusing_foreign_changes(comparison, keys)
            .await?;
        let dangling = self.record_dangling_reference_keys(&ours, &theirs).await?;
        ours.retain(|key, _| !dangling.contains(key));
        let mut rejects = page.unreadable.clone();
        rejects.extend(self.write_differing_objects(page, &ours, &theirs).await?);
        let failed: BTreeMap<Key, String> =
            rejects.into_iter().map(|it| (it.key, it.reason)).collect();
        // Mark the failed objects as uncertain, or the next sync would trust the version that an earlier one has
        // recorded.
        if !failed.is_empty() {
            standby
                .record
                .source
                .set_version_of_keys(&Vec::from_iter(failed.keys().cloned()), Version::Uncertain)?;
        }
        // While a replica is down, no version is recorded, so that a later sync brings the objects to that replica.
        if self.member.target.client.degraded().is_none() {
            let complete = ours.iter().filter(|(key, _)| !failed.contains_key(key));
            let version = |updated| Version::from_update_time(updated, standby.source_time);
            let versions = complete.map(|(key, it)| (key.clone(), version(it.times.updated)));
            standby.record.source.add(versions)?;
        }
        let is_in_source = |key: &Key| {
            ours.contains_key(key) || failed.contains_key(key) || dangling.contains(key)
        };
        // An object that neither the source nor the standby has any more is not missing.
        let is_settled = |key: &Key| is_in_source(key) || !theirs.contains_key(key);
        let (settled, extra): (Vec<Key>, _) = keys.iter().cloned().partition(is_settled);
        {
            let mut rejected = self.rejected.lock();
            settled.iter().for_each(|key| drop(rejected.remove(key)));
            rejected.extend(failed);
        }
        Ok(extra)
    }

    /// Returns the keys of the objects that the standby has in full, except for references to objects that the source
    /// does not have either. It also records them for the next sync.
    async fn record_dangling_reference_keys(
        &self,
        ours: &Contents,
        theirs: &Contents,
    ) -> Result<Vec<Key>> {
        let policy = &self.copier.comparison.policy;
        let mut dangling = DanglingReferenceFinder::new(
            &self.member.source,
            policy,
            Renames::default(),
            &|_, _| true,
        );
        let found = dangling
            .objects_lacking_only_dangling_references(ours, theirs)
            .await?;
        self.standby
            .record
            .source
            .set_version_of_keys(&found, Version::Uncertain)?;
        self.dangling.lock().extend(found.iter().cloned());
        Ok(found)
    }

    fn has_centroid_vectors(&self) -> bool {
        let shape = &self.copier.comparison.target.shape;
        !shape.centroids.vectors.is_empty()
    }

    /// Returns those of these objects whose centroid vectors an interrupted sync may have left out of the index. They
    /// must be written again in full, because the server would undo a change of the vector alone.
    fn possibly_unindexed_centroid_keys(&self, keys: &[Key]) -> Result<BTreeSet<Key>> {
        let mut doubted = BTreeSet::new();
        if !self.has_centroid_vectors() {
            return Ok(doubted);
        }
        let mut versions = self.standby.record.source.reader_for_keys(keys);
        for key in keys {
            if versions.version_of_key(key)? == Some(Version::Uncertain) {
                doubted.insert(key.clone());
            }
        }
        Ok(doubted)
    }

    /// Writes the objects of the page that differ, and records the versions that the standby gives them. Returns the
    /// rejected ones.
    async fn write_differing_objects(
        &self,
        page: Page,
        ours: &Contents,
        theirs: &Contents,
    ) -> Result<Vec<Reject>> {
        let target = &self.member.target;
        let (mut differing, mut equal, mut intents) = (BTreeSet::new(), Vec::new(), Vec::new());
        let doubted = self.possibly_unindexed_centroid_keys(&page.keys)?;
        for (key, content) in ours {
            if doubted.contains(key)
                || theirs
                    .get(key)
                    .is_none_or(|it| !content.equals_existing_object(it))
            {
                differing.insert(key.clone());
            } else if target.has_replicas() {
                // An equal object is still sent to the replicas, because an earlier sync may have ended before every
                // replica had it.
                equal.push(key.clone());
            } else {
                continue;
            }
            intents.push((
                key.clone(),
                Version::Updated(content.checksum_without_references()),
            ));
        }
        if intents.is_empty() {
            return Ok(Vec::new());
        }
        let mut sorted: Vec<Key> = intents.iter().map(|(key, _)| key.clone()).collect();
        sorted.sort();
        let record = &self.standby.record;
        if record.about.source_shards.is_empty() {
            let replaced = theirs.iter().filter(|(key, _)| differing.contains(*key));
            record.replaced.add(replaced.map(|(key, it)| {
                (
                    key.clone(),
                    Version::Updated(it.checksum_without_references()),
                )
            }))?;
        }
        record.record_intents(intents)?;
        let mut rejects = Vec::new();
        if !differing.is_empty() {
            let selection = Arc::new(Selection {
                objects: Some(differing),
                ..Selection::default()
            });
            let copied = self
                .copier
                .write_page(self.member, selection.of(page)?)
                .await?;
            self.done.lock().copied += copied.written.len() as u64;
            rejects = [copied.refused, copied.unlinked].concat();
        }
        if !equal.is_empty() {
            target.ensure_replicas_agree(equal, Effect::Written).await?;
        }
        let stored = self
            .standby
            .read_content_hashes(&self.copier.comparison, &sorted)
            .await?;
        let version = |key: Key| {
            let time = stored.get(&key).map(|it| it.times.updated);
            (key, time.map_or(Version::Deleted, Version::Updated))
        };
        self.standby
            .record
            .record_versions_and_clear_intents(sorted.into_iter().map(version).collect())?;
        Ok(rejects)
    }

    /// Ends the sync of one standby: sets the states of its tenants, creates its aliases, and saves its record and the
    /// result.
    pub async fn finish_and_save_record(mut self) -> Result<()> {
        let member = self.member;
        member.source_guard.require_same_collection().await?;
        member.target.guard.require_same_collection().await?;
        self.sync_tenant_states().await?;
        let is_active =
            |it: TenantPair| it.treatment == Treatment::Follow && !it.needs_source_activation();
        let active = self.standby.tenants_where(is_active);
        Box::pin(member.train_standby_compression(&self.standby.now.target, active)).await?;
        replicas::record_missing_replicas(member.session, &member.source, &member.target.folder)?;
        replicas::record_missing_replicas(
            member.session,
            &member.target.client,
            &member.target.folder,
        )?;
        member
            .source_assurance_recorder()
            .record_and_warn_if_unproven(self.scan.assurance)?;
        let mut left_out = self.sync_aliases().await?;
        left_out.extend(empty_blob_hashes_warning(&self.standby.now.target)?);
        let is_wanted = |it: TenantPair| {
            it.source == Some(TenantStatus::Cold) && member.request.inactive == Inactive::Skip
        };
        let skipped = self
            .standby
            .tenants_where(|it| it.treatment == Treatment::Skip && is_wanted(it));
        let unread = self
            .standby
            .tenants_where(|it| it.treatment == Treatment::Skip && !is_wanted(it));
        left_out.extend(unsynced_tenants_note(
            &unread,
            "inactive or offloaded tenant",
            "cannot be read",
        ));
        let hidden = self
            .standby
            .tenants_where(|it| it.treatment == Treatment::Hidden);
        left_out.extend(unsynced_tenants_note(
            &hidden,
            "tenant",
            "the key may not see in the source",
        ));
        let rejected = std::mem::take(&mut *self.rejected.lock());
        let searches = member.target.search_verdict_with_notes(&mut Vec::new())?;
        if rejected.is_empty() && left_out.is_empty() && searches == Verdict::Complete {
            self.standby.record.about.synced = Some(self.standby.started);
        }
        self.standby.record.about.is_promoted = false;
        self.standby.record.save()?;
        let mut done = self.done.lock();
        done.dangling = self.dangling.lock().len() as u64;
        done.rejects = rejected
            .into_iter()
            .map(|(key, reason)| Reject { key, reason })
            .collect();
        (done.left_out, done.tenants_skipped) = (left_out, skipped.len() as u64);
        Ok(())
    }

    /// True if the standby still has a tenant that the source deleted during this pass.
    pub fn has_source_deleted_tenant(&self) -> bool {
        self.standby.has_stale_tenant
    }

    /// Activates each tenant of the standby that is active in the source, and deactivates the others.
    async fn sync_tenant_states(&self) -> Result<()> {
        let is_active = |status: Option<TenantStatus>| status == Some(TenantStatus::Hot);
        for status in [TenantStatus::Hot, TenantStatus::Cold] {
            let wanted = is_active(Some(status));
            let differing = self.standby.tenants_where(|it| {
                matches!(it.treatment, Treatment::Follow | Treatment::Skip)
                    && it.standby.is_some()
                    && is_active(it.source) == wanted
                    && is_active(it.standby) != wanted
            });
            self.standby
                .set_tenant_status(&tenant_names(&differing), status)
                .await?;
        }
        Ok(())
    }

    /// Gives the standby the aliases of its source, if both have the same name. Returns one sentence for each reason
    /// why some are missing.
    async fn sync_aliases(&self) -> Result<Vec<String>> {
        let (member, name) = (self.member, &self.member.request.collection);
        if *name != member.request.name {
            return Ok(Vec::new());
        }
        let policy = member.session.context().policy;
        let (aliases, unlisted) = member
            .session
            .server_handle(&member.source)
            .visible_aliases(name)
            .await?;

        let make = || member.target.create_missing_aliases(&aliases);
        let mut left = policy.run("create aliases", make).await?;
        for alias in std::mem::take(&mut left.taken) {
            match policy
                .run("move an alias", || self.take_alias_from_standby(&alias))
                .await
            {
                Ok(true) => {}
                Err(error) if error.kind() != Kind::Unauthorised => return Err(error),
                _ => left.taken.push(alias),
            }
        }
        let mut missing = left.describe_for_report();
        missing.extend(unlisted.map(|why| format!("the aliases were not copied: {why}")));
        Ok(missing)
    }

    /// Points an alias at this standby if it leads to another standby of the same source server. Returns false if the
    /// name belongs to anything else.
    async fn take_alias_from_standby(&self, alias: &str) -> Result<bool> {
        let (member, target) = (self.member, &self.member.target);
        let Some(old) = target
            .client
            .alias_target(&CollectionName::parse(alias)?)
            .await?
        else {
            return Ok(false);
        };
        if !record::is_recorded_standby(member.session, &old, [&member.source, &target.client])? {
            return Ok(false);
        }
        target.client.point_alias(alias, &target.name).await?;
        let note = format!(
            "alias `{alias}` now leads to `{}`, as in the source",
            target.name
        );
        member.session.reporter.event(&Event::Note(&note));
        Ok(true)
    }
}

/// Builds the sentence that names the tenants which could not be synced; `None` if there are none. `which` is the
/// reason, such as "cannot be read".
fn unsynced_tenants_note(tenants: &[Tenant], noun: &str, which: &str) -> Option<String> {
    let names: Vec<&str> = tenants.iter().map(Tenant::as_str).collect();
    let count = counted(names.len() as u64, noun);
    (!names.is_empty()).then(|| format!("not synced: {count}, which {which}: {}", some_of(&names)))
}

/// Deletes the tenants in `deleted` from the standby, after checking that no other program has written to them, and
/// creates the tenants in `created`.
async fn delete_and_create_tenants(
    member: &CollectionCopy<'_>,
    standby: &Standby<'_>,
    deleted: &[Tenant],
    created: &[Tenant],
) -> Result<()> {
    let target = &member.target;
    if !deleted.is_empty() {
        // Check the source's identity, because every tenant would look deleted if the source were gone or replaced.
        member.source_guard.require_same_collection().await?;
        target.guard.require_same_collection().await?;
        Box::pin(standby.refuse_foreign_tenant_changes(deleted)).await?;
        let deleted = tenant_names(deleted);
        member
            .session
            .server_handle(&target.client)
            .delete_tenants(&target.name, &deleted)
            .await?;
    }
    let active = |name| TenantState {
        name,
        status: TenantStatus::Hot,
    };
    let created: Vec<TenantState> = tenant_names(created).into_iter().map(active).collect();
    for some in created.chunks(TENANTS_CREATED_AT_ONCE) {
        member
            .session
            .server_handle(&target.client)
            .create_tenants(&target.name, some)
            .await?;
    }
    Ok(())
}
