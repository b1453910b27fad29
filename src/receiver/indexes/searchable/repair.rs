//! Repairs the indexes of a target in the stage `MakeSearchable`, after searches have missed objects or an outage may
//! have left gaps.
//!
//! The usual remedy is to have the server index an object again. Only in a collection that the job has created, and
//! that no application uses, is an object deleted and written again from the source.

use std::collections::BTreeSet;

use super::MakeSearchableStage;
use crate::error::{Reaction, Result};
use crate::listing::key_merge::KeyStream;
use crate::listing::versions::Version;
use crate::live::indexes::{Findings, GraphDoubt, MAX_MENDS, Miss, OtherWriters, keys_of_misses};
use crate::model::{Key, Tenant};
use crate::receiver::indexes::written_keys::WrittenKeysToSearchFor;
use crate::session::OperationFuture;
use crate::sync::turns;
use crate::weaviate::{Index, Recognise};

/// How many objects the job reindexes before it checks again that the target is still its own collection.
const OBJECTS_PER_REINDEX_GROUP: usize = 4_000;

impl MakeSearchableStage<'_> {
    /// Has every object that the job has written to these tenants indexed again. This is the remedy if any of them may
    /// be missing from the indexes of a replica that cannot be searched. In a merge, or in a collection that is not the
    /// job's own, only objects that were updated since the job began to watch for outages count as written.
    pub(super) async fn reindex_all_written_objects(
        &self,
        tenants: &BTreeSet<Tenant>,
    ) -> Result<()> {
        let target = self.target;
        let policy = &self.check.live.policy;
        target.session.emit_note(&format!(
            "a node may have restarted before its indexes of `{}` were flushed, so every written \
             object is indexed again; with the address of each node (--node-url; --target-node-url \
             for a copy), only the missing ones would be",
            target.name
        ));
        let mut keys = WrittenKeysToSearchFor::new(self.keys_to_check().await?, tenants);
        loop {
            let mut some = Vec::new();
            while some.len() < OBJECTS_PER_REINDEX_GROUP
                && let Some((key, ())) = keys.next().await?
            {
                some.push(key);
            }
            if some.is_empty() {
                return Ok(());
            }
            policy
                .run("check the collection", || {
                    target.guard.require_same_collection()
                })
                .await?;
            if target.rules.merge || !target.is_created_but_unreleased()? {
                // Objects that the job has found equal stay untouched.
                some = Box::pin(self.check.fetch_keys_updated_since(
                    &some,
                    target.indexing.reindexer.replica_writes_began_at(),
                ))
                .await?;
            }
            self.announce_reindexing_and_activate_tenants(&some).await?;
            self.check
                .reindex_objects_without_checking(&target.indexing.reindexer, &some)
                .await?;
        }
    }

    /// Prepares for indexing these objects again, which rewrites them with their references: records the writes,
    /// activates their tenants in the referenced collections, and tells the job. Those tenants stay active until others
    /// must be activated in their place.
    pub(super) async fn announce_reindexing_and_activate_tenants(
        &self,
        keys: &[Key],
    ) -> Result<()> {
        self.target.record_writes_outside_passes(keys)?;
        let tenants = Vec::from_iter(keys.iter().map(|it| it.tenant.clone()));
        self.target
            .activate_tenants_in_collections(&self.target.referred, &tenants)
            .await?;
        self.writer.notify_of_upcoming_reindexing(keys).await
    }

    /// True if the job has created the target collection, and nothing shows that applications use it.
    async fn is_unused_by_applications(&self) -> Result<bool> {
        let target = self.target;
        let server = self.check.live.server_handle();
        Ok(self.writer.is_only_writer_of_target()
            && target.is_created_but_unreleased()?
            && !server.may_have_alias(&target.name).await?)
    }

    /// Checks the objects that were indexed again, because that can leave an object unreachable in a graph index, and
    /// has the unreachable ones indexed once more. Returns true if there were any.
    pub(super) async fn reindex_unreachable_objects(
        &mut self,
        tenants: &BTreeSet<Tenant>,
    ) -> Result<bool> {
        let check = &self.check;
        let reindexer = &self.target.indexing.reindexer;
        let mut is_changed = false;
        let mut keys = reindexer.reindexed_keys(tenants);
        for attempt in 0..MAX_MENDS {
            let mut misses = check.find_unreachable_objects(&keys).await?;
            misses.retain(|it| attempt == 0 || it.is_worth_rewriting_again());
            keys = keys_of_misses(&misses);
            if keys.is_empty() {
                break;
            }
            self.searched.reset_for_tenants(tenants)?;
            self.announce_reindexing_and_activate_tenants(&keys).await?;
            check
                .reindex_objects_without_checking(reindexer, &keys)
                .await?;
            check.wait_for_indexing_queue(tenants).await?;
            is_changed = true;
        }
        reindexer.forget_reindexed_keys(tenants);
        Ok(is_changed)
    }

    /// Has the objects in the traps of these tenants indexed again. The tenants must have been loaded again after their
    /// last repair. Returns true if there were any.
    pub(super) async fn repair_traps(&mut self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        let target = self.target;
        let check = &self.check;
        let keys = check.find_trapped_objects(tenants).await?;
        if keys.is_empty() {
            return Ok(false);
        }
        let same = || target.guard.require_same_collection();
        check.live.policy.run("check the collection", same).await?;

        self.searched.reset_for_tenants(tenants)?;
        self.announce_reindexing_and_activate_tenants(&keys).await?;
        let reindexer = &target.indexing.reindexer;
        let count = check
            .reindex_objects_without_checking(reindexer, &keys)
            .await?;
        check.wait_for_indexing_queue(tenants).await?;
        self.result.mended += count as u64;
        Ok(true)
    }

    /// Repairs the objects that one search has missed or found absent, and adds the outcome to the result. Missed
    /// objects are indexed again. If the job has created the target and no application uses it, objects that stay
    /// missed, or that a restart of the server may have lost, are written again from the source.
    pub(super) async fn repair_missed_objects(
        &mut self,
        found: Findings,
        is_first: bool,
    ) -> Result<()> {
        // This comes before any record of the repair, which a step that gives way would leave behind.
        turns::run_alone_to_write().await;
        let target = self.target;
        let check = &self.check;
        let reindexer = &self.target.indexing.reindexer;
        let policy = target.session.context().policy;

        let mut misses = check
            .confirm_misses(found.misses, OtherWriters::default())
            .await?;
        self.record_geo_damage(&misses)?;
        let holes = |misses: &[Miss]| misses.iter().filter(|it| !it.is_cut_off).count();
        let holes_before = holes(&misses);
        let missed = keys_of_misses(&misses);
        let mut lost = found.absent;
        lost.retain(|_| !self.writer.copies_missing_objects_itself());

        policy
            .run("check the collection", || {
                target.guard.require_same_collection()
            })
            .await?;
        if !missed.is_empty() {
            if holes_before > 0 && target.server_may_have_restarted().await? {
                target.record_damaged_graphs()?;
            }
            misses = Box::pin(self.repair_own_islands(misses)).await?;
            let mut around = found.around;
            around.retain(|key| missed.binary_search(key).is_err());
            around.sort();
            // Another replica has other gaps in the same batches. Any update can make an object unreachable, above all
            // in a geo index.
            let has_holes = misses
                .iter()
                .any(|it| !it.is_cut_off && !matches!(it.index, Index::Geo(_)));
            if !(has_holes && check.has_unchecked_replicas()) {
                let mut cut_off = check.find_unreachable_objects(&around).await?;
                cut_off.retain(|it| is_first || it.is_worth_rewriting_again());
                around = keys_of_misses(&Box::pin(self.repair_own_islands(cut_off)).await?);
            }
            self.announce_reindexing_and_activate_tenants(&missed)
                .await?;
            self.announce_reindexing_and_activate_tenants(&around)
                .await?;
            check
                .reindex_objects_without_checking(reindexer, &around)
                .await?;
            misses = check
                .reindex_until_found(reindexer, misses, is_first)
                .await?;
        }

        let mut cut_off: Vec<Miss> = misses.extract_if(.., |it| it.is_cut_off).collect();
        let is_open = !(misses.is_empty() && lost.is_empty());
        let may_write = is_open
            && !target.rules.merge
            && !target.has_foreign_objects()?
            && self.is_unused_by_applications().await?;
        if !(may_write && target.server_may_have_restarted().await?) {
            // Another program may have deleted the missing objects.
            target
                .open_missing_keys_file()?
                .set_version_of_keys(&lost, Version::Uncertain)?;
            self.result
                .absent
                .count_and_sample_keys(&std::mem::take(&mut lost));
        }
        if may_write && !(misses.is_empty() && lost.is_empty()) {
            self.result.lost += lost.len() as u64;
            lost.extend(keys_of_misses(&misses));
            lost.sort();
            misses = self.rewrite_unfindable_objects(&lost, &misses).await?;
        }

        cut_off.extend(misses.extract_if(.., |it| it.is_cut_off));
        let duplicates = cut_off.iter().map(|it| it.duplicates);
        self.result.duplicates = duplicates.fold(self.result.duplicates, usize::max);
        self.refilled += holes_before.saturating_sub(holes(&misses)) as u64;
        let cut_off = keys_of_misses(&cut_off).len();
        self.result.cut_off += cut_off as u64;
        self.result.mended += missed
            .len()
            .saturating_sub(keys_of_misses(&misses).len() + cut_off)
            as u64;
        self.result.unfindable.count_and_sample_misses(&misses);
        Ok(())
    }

    /// Repairs the islands that hide the objects of these `misses`, and returns the misses that remain. An island may
    /// have any object of the target, so it is left alone unless the job has written all of them.
    async fn repair_own_islands(&self, misses: Vec<Miss>) -> Result<Vec<Miss>> {
        let target = self.target;
        let check = &self.check;
        let may_have_islands =
            check.graph_doubt != GraphDoubt::None && misses.iter().any(|it| it.is_cut_off);
        if !may_have_islands || target.rules.merge || !self.is_unused_by_applications().await? {
            return Ok(misses);
        }
        let announce = |keys: Vec<Key>| -> OperationFuture<'_, ()> {
            Box::pin(async move {
                target.record_damaged_graphs()?;
                self.announce_reindexing_and_activate_tenants(&keys).await
            })
        };
        check
            .repair_islands(&target.indexing.reindexer, misses, &announce)
            .await
    }

    /// Deletes the `stuck` objects, which searches still miss after a repair, unless the API key may not delete. Then
    /// writes all of `keys` again from the source. Returns what searches miss afterwards.
    async fn rewrite_unfindable_objects(&self, keys: &[Key], stuck: &[Miss]) -> Result<Vec<Miss>> {
        let target = self.target;
        let stuck = keys_of_misses(stuck);
        if target.guard.knows_any(&mut stuck.iter()) {
            let is_kept = |key: &Key| stuck.binary_search(key).is_err();
            target
                .guard
                .update_and_save_marks(|marks| marks.witnesses.retain(|it| is_kept(&it.key)))?;
        }
        for key in &stuck {
            let server = self.check.live.server_handle();
            match server.delete_on_all_replicas(&target.name, key).await {
                Err(error) if error.reaction() == Reaction::Forbidden => break,
                deleted => deleted?,
            }
        }
        self.writer.write_again_from_source(keys).await?;
        self.check.delay_next_search();
        self.check.wait_for_doubtful_objects(keys).await?;
        self.check.search_again_after_indexing(keys).await
    }
}
