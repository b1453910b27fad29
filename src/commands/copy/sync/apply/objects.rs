//! Copies the changed objects to the standbys of a sync, and deletes those that their sources no longer have.
//!
//! The work proceeds by windows, which are groups of tenants that are active together. Each object is read from both
//! ends once more. It is written only if its contents differ, and only if the standby still has the version that a
//! sync has left.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::StandbyUpdater;
use crate::commands::copy::migration::batch::ReferredObjects;
use crate::commands::copy::sync::activation::{ActivatedNames, Window, divide_into_windows};
use crate::commands::copy::sync::scan::read_key_batch;
use crate::commands::copy::sync::searchable::SyncedObjects;
use crate::commands::listing::versions::{Version, VersionReader};
use crate::commands::receiver::{Contents, DanglingReferenceFinder};
use crate::error::Result;
use crate::model::{Key, Renames, Tenant};
use crate::pipe::{Page, Reject, Selection};
use crate::weaviate::ObjectChangeKind;

/// Copies the changed objects to all standbys, and deletes the objects that their sources no longer have. The objects
/// of one tenant are handled in all standbys together, because they may refer to each other.
pub(in crate::commands::copy::sync) async fn sync_objects(
    group: &mut [StandbyUpdater<'_>],
) -> Result<()> {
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
            let standby = &follower.standby;
            let changed = &follower.scan.tenants;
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
    for follower in group.iter().filter(|it| it.copier.postpones_references()) {
        follower
            .copy_again(&follower.rejected_keys_in(window))
            .await?;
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
            follower.copy_again(&keys).await?;
        }
    }
}

impl StandbyUpdater<'_> {
    /// Checks that searches find the objects that this sync has copied in a window, and repairs the indexes if not.
    /// After an interrupted sync and with `--verify`, it checks all objects of the window.
    async fn make_searchable(&self, window: &Window) -> Result<()> {
        let target = &self.member.target;
        let standby = &self.standby;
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
        let standby = &self.standby;
        let changed = &self.scan.tenants;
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
        let after = &window.after;
        let until = &window.until;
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
            let vanished = self
                .copy_differing_objects(&keys, ReferredObjects::MayFollow)
                .await?;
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

    /// Copies these rejected objects once more, after all other objects of their window.
    async fn copy_again(&self, keys: &[Key]) -> Result<()> {
        for some in keys.chunks(self.batch_size()) {
            self.copy_differing_objects(some, ReferredObjects::AreWritten)
                .await?;
        }
        Ok(())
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
        let standby = &self.standby;
        let comparison = &self.copier.comparison;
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
            let stuck = self
                .copy_differing_objects(&kept, ReferredObjects::MayFollow)
                .await?
                .into_iter();
            let reason = "it was deleted from the source, and the standby does not delete it";
            self.rejected
                .lock()
                .extend(stuck.map(|key| (key, reason.to_owned())));
        }
        Ok(())
    }

    /// Copies those of these objects that differ between source and standby, and records their versions. Returns the
    /// keys of those that only the standby has.
    async fn copy_differing_objects(
        &self,
        keys: &[Key],
        referred: ReferredObjects,
    ) -> Result<Vec<Key>> {
        let standby = &self.standby;
        let comparison = &self.copier.comparison;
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
        rejects.extend(
            self.write_differing_objects(page, &ours, &theirs, referred)
                .await?,
        );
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
        referred: ReferredObjects,
    ) -> Result<Vec<Reject>> {
        let target = &self.member.target;

        let mut differing = BTreeSet::new();
        let mut equal = Vec::new();
        let mut intents = Vec::new();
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
        // Without shard names, a later sync recognises a restored source by the contents that were overwritten here.
        if record.about.source_shards.is_empty() {
            let replaced = theirs.iter().filter(|(key, _)| differing.contains(*key));
            record.replaced.add(replaced.map(|(key, it)| {
                (
                    key.clone(),
                    Version::Updated(it.checksum_without_references()),
                )
            }))?;
        }
        // The intents precede the writes, so that the sync after a kill does not take these writes for those of others.
        record.record_intents(intents)?;

        let mut rejects = Vec::new();
        if !differing.is_empty() {
            let selection = Arc::new(Selection {
                objects: Some(differing),
                ..Selection::default()
            });
            let copied = self
                .copier
                .write_page_referring_to(self.member, selection.of(page)?, referred)
                .await?;
            self.done.lock().copied += copied.written.len() as u64;
            rejects = [copied.refused, copied.unlinked].concat();
        }
        if !equal.is_empty() {
            target
                .ensure_replicas_agree(equal, ObjectChangeKind::Written)
                .await?;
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
}
