//! Copies the changed objects to the standbys of a sync, and deletes those that their sources no longer have.
//!
//! Each object is read from both ends once more. It is written only if its contents differ, and only if the standby still
//! has the version that a sync has left. `order` decides which objects of a window come first.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::StandbyUpdater;
use crate::commands::copy::migration::batch::ReferredObjects;
use crate::commands::copy::sync::activation::Window;
use crate::error::Result;
use crate::listing::key_merge::KeyStream;
use crate::listing::versions::{Version, VersionReader};
use crate::model::{Key, Renames};
use crate::pipe::{Page, Reject, Selection};
use crate::receiver::{Contents, DanglingReferenceFinder, HashedContent};
use crate::weaviate::ObjectChangeKind;

/// What holds for an object at the point of a window at which it is copied.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Turn {
    /// The targets of its references may follow. If one is missing, the object is postponed.
    Early,
    /// It is written without references, only so that others can refer to it. Its centroid must wait for other vectors.
    Provisional,
    /// It is written with all its lists, whatever is missing.
    Final,
}

/// A part of the changed objects.
#[derive(Clone, Copy)]
pub(super) enum Chosen {
    All,
    /// Those that the standby did not have before the sync.
    New,
    /// Those that it had.
    Existing,
}

impl Chosen {
    /// True if the part has the object of which the standby had this version.
    fn includes(self, version: Version) -> bool {
        match self {
            Chosen::All => true,
            Chosen::New => version == Version::Uncertain,
            Chosen::Existing => version != Version::Uncertain,
        }
    }
}

impl StandbyUpdater<'_> {
    pub(super) fn batch_size(&self) -> usize {
        let asked = self.member.session.tuning.batch_size;
        (asked.unwrap_or(u32::MAX) as usize).clamp(1, self.copier.comparison.objects_per_request())
    }

    /// Deletes the objects of a window that only the standby has.
    pub(super) async fn delete_extra_objects(&self, window: &Window, turn: Turn) -> Result<()> {
        let mut deleted = window.reader_of(&self.scan.deleted);
        while let Some(keys) = self.next_key_batch(&mut deleted, Chosen::All).await? {
            self.delete_objects_from_standby(&keys, turn).await?;
        }
        Ok(())
    }

    /// Copies the `chosen` ones among the changed objects of a window, in the order of their keys.
    pub(super) async fn copy_changes(
        &self,
        window: &Window,
        chosen: Chosen,
        turn: Turn,
    ) -> Result<()> {
        let changed = window.reader_of(&self.scan.changed);
        self.copy_listed_objects(changed, chosen, turn).await
    }

    /// Copies the objects of a window that could not be completed in their early turn.
    pub(super) async fn copy_postponed_objects(&self, window: &Window) -> Result<()> {
        let postponed = window.reader_of(&self.postponed);
        self.copy_listed_objects(postponed, Chosen::All, Turn::Final)
            .await
    }

    async fn copy_listed_objects(
        &self,
        mut listed: VersionReader<'_>,
        chosen: Chosen,
        turn: Turn,
    ) -> Result<()> {
        while let Some(keys) = self.next_key_batch(&mut listed, chosen).await? {
            self.copy_or_delete(&keys, turn).await?;
        }
        Ok(())
    }

    /// Copies these objects, and deletes from the standby those that the source has deleted since the scan.
    pub(super) async fn copy_or_delete(&self, keys: &[Key], turn: Turn) -> Result<()> {
        let vanished = self.copy_differing_objects(keys, turn).await?;
        if vanished.is_empty() {
            return Ok(());
        }
        self.check_further_deletions(&vanished)?;
        self.delete_objects_from_standby(&vanished, turn).await
    }

    /// Fails if deleting these objects, too, would exceed `--max-deletes`. Each object counts once, and only if the
    /// standby had it before the sync.
    fn check_further_deletions(&self, keys: &[Key]) -> Result<()> {
        let counted = self.scan.deleted.keys_with_version(keys)?;
        let mut changed = self.scan.changed.reader_for_keys(keys);
        let mut lost = Vec::new();
        for key in keys.iter().filter(|key| !counted.contains(key)) {
            let version = changed.version_of_key(key)?;
            if version.is_some_and(|it| Chosen::Existing.includes(it)) {
                lost.push(key.clone());
            }
        }
        self.scan
            .deleted
            .set_version_of_keys(&lost, Version::Uncertain)?;

        let more = lost.len() as u64;
        let all = self.vanished.fetch_add(more, Ordering::Relaxed) + more;
        self.standby
            .check_max_deletes(&self.scan.counts.losses, all)
    }

    pub(super) async fn next_key_batch(
        &self,
        keys: &mut VersionReader<'_>,
        chosen: Chosen,
    ) -> Result<Option<Vec<Key>>> {
        let size = self.batch_size();
        let mut batch = Vec::new();
        while batch.len() < size
            && let Some((key, version)) = keys.next().await?
        {
            if chosen.includes(version) && self.standby.syncs_tenant(&key.tenant) {
                batch.push(key);
            }
        }
        Ok((!batch.is_empty()).then_some(batch))
    }

    /// Copies these rejected objects once more, after the objects to which they may refer.
    pub(super) async fn copy_again(&self, keys: &[Key]) -> Result<()> {
        for some in keys.chunks(self.batch_size()) {
            self.copy_or_delete(some, Turn::Final).await?;
        }
        Ok(())
    }

    pub(super) fn rejected_keys_in(&self, window: &Window) -> Vec<Key> {
        let is_inside = |key: &&Key| window.tenants.binary_search(&key.tenant).is_ok();
        self.rejected
            .lock()
            .keys()
            .filter(is_inside)
            .cloned()
            .collect()
    }

    /// Deletes from the standby those of these objects that the source still lacks, and records that. The others are
    /// copied instead, in their final turn.
    async fn delete_objects_from_standby(&self, keys: &[Key], turn: Turn) -> Result<()> {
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
        for key in &deleted {
            self.rejected.lock().remove(key);
        }
        record.record_versions_and_clear_intents(
            deleted
                .into_iter()
                .map(|key| (key, Version::Deleted))
                .collect(),
        )?;

        // An object that was not deleted is back in the source, or the standby cannot delete it.
        if kept.is_empty() {
            return Ok(());
        }
        if turn != Turn::Final {
            let with_version = |key: Key| {
                let time = found.get(&key).map(|it| it.times.updated);
                (key, time.map_or(Version::Uncertain, Version::Updated))
            };
            return self.scan.changed.add(kept.into_iter().map(with_version));
        }
        let stuck = self.copy_differing_objects(&kept, turn).await?.into_iter();
        let reason = "it was deleted from the source, and the standby does not delete it";
        self.rejected
            .lock()
            .extend(stuck.map(|key| (key, reason.to_owned())));
        Ok(())
    }

    /// Copies those of these objects that differ between source and standby, and records their versions. Returns the
    /// keys of those that only the standby has.
    async fn copy_differing_objects(&self, keys: &[Key], turn: Turn) -> Result<Vec<Key>> {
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
            self.write_differing_objects(page, &ours, &theirs, turn)
                .await?,
        );
        let failed: BTreeMap<Key, String> =
            rejects.into_iter().map(|it| (it.key, it.reason)).collect();

        // Mark the failed objects as uncertain, or the next sync would trust the version that an earlier one has
        // recorded.
        let failed_keys = Vec::from_iter(failed.keys().cloned());
        standby
            .record
            .source
            .set_version_of_keys(&failed_keys, Version::Uncertain)?;
        // While a replica is down, no version is recorded, so that a later sync brings the objects to that replica.
        // A provisional object stays uncertain too, so that it is completed even after a kill.
        if self.member.target.client.degraded().is_none() && turn != Turn::Provisional {
            let complete = ours.iter().filter(|(key, _)| !failed.contains_key(key));
            let versions = complete.map(|(key, it)| (key.clone(), self.copied_version(it)));
            standby.record.source.add(versions)?;
        }

        let is_in_source = |key: &Key| {
            ours.contains_key(key) || failed.contains_key(key) || dangling.contains(key)
        };
        // An object that neither the source nor the standby has any more is not missing.
        let is_settled = |key: &Key| is_in_source(key) || !theirs.contains_key(key);
        let (settled, extra): (Vec<Key>, _) = keys.iter().cloned().partition(is_settled);
        let mut rejected = self.rejected.lock();
        settled.iter().for_each(|key| drop(rejected.remove(key)));
        if turn == Turn::Early {
            self.postponed
                .set_version_of_keys(&failed_keys, Version::Uncertain)?;
        } else {
            rejected.extend(failed);
        }
        Ok(extra)
    }

    /// Returns the version to record for an object of the source that the standby has in full.
    fn copied_version(&self, content: &HashedContent) -> Version {
        match Version::from_update_time(content.times.updated, self.standby.source_time) {
            // The next sync also compares an object without a version, but does not doubt that its centroid is indexed.
            Version::Uncertain if self.copier.has_centroid_vectors() => Version::Deleted,
            version => version,
        }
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

    /// Returns those of these objects whose centroid vectors an interrupted sync may have left out of the index. They
    /// must be written again in full, because the server would undo a change of the vector alone.
    fn possibly_unindexed_centroid_keys(&self, keys: &[Key]) -> Result<BTreeSet<Key>> {
        let mut doubted = BTreeSet::new();
        if !self.copier.has_centroid_vectors() {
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
        turn: Turn,
    ) -> Result<Vec<Reject>> {
        let target = &self.member.target;

        let mut differing = BTreeSet::new();
        let mut existing = BTreeSet::new();
        let mut equal = Vec::new();
        let mut intents = Vec::new();
        let doubted = self.possibly_unindexed_centroid_keys(&page.keys)?;
        for (key, content) in ours {
            let stored = theirs.get(key);
            if turn == Turn::Provisional && stored.is_some() {
                continue;
            }
            // The same references would give the same centroid, so the server must see the object without them.
            let needs_reindexing = doubted.contains(key)
                && stored.is_some_and(|it| content.equals_ignoring_computed_vectors(it));
            if needs_reindexing || stored.is_none_or(|it| !content.equals_existing_object(it)) {
                differing.insert(key.clone());
                if stored.is_some() && content.has_references() && !needs_reindexing {
                    existing.insert(key.clone());
                }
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
            rejects = self
                .write_page(selection.of(page)?, &existing, turn)
                .await?;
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

    /// Writes objects as their `turn` allows, and counts the complete ones. Returns the rejected ones. The `existing`
    /// objects are overwritten together with their references.
    async fn write_page(
        &self,
        page: Page,
        existing: &BTreeSet<Key>,
        turn: Turn,
    ) -> Result<Vec<Reject>> {
        let copier = &self.copier;
        let referred = match turn {
            Turn::Provisional => return copier.write_without_references(self.member, &page).await,
            Turn::Early => ReferredObjects::MayFollow,
            Turn::Final => ReferredObjects::AreWritten,
        };
        let copied = copier
            .write_page_keeping_references(self.member, page, existing, referred)
            .await?;
        self.done.lock().copied += copied.written.len() as u64;
        Ok([copied.refused, copied.unlinked].concat())
    }
}
