//! The stage `MakeSearchable` of a restore or a copy, which makes sure that applications find every written object.
//!
//! The stage waits for the server's indexing queues, searches for the written objects if some may be missing from the
//! indexes, and has the missed ones indexed or written again. The indexes are flushed first, so that a later crash of
//! the server takes nothing away from what the check has seen. The stage can run several times in a job; after its
//! first run in an attempt, it checks only what was written since. The searches themselves are in `live::indexes`, the
//! repairs in `repair`, the last step in `training`, the order of the tenants in `windows`, and the verdict in
//! `findability`.

mod repair;
mod training;

use std::collections::BTreeSet;
use std::sync::OnceLock;

use crate::archive::QuantizerTrainingStates;
use crate::compare::diff::Comparison;
use crate::error::Result;
use crate::listing::versions::Versions;
use crate::live::indexes::{
    GraphDoubt, IndexCheck, RepairRounds, SearchWaitEnd, UNREACHED_BY_SEARCH,
    UNSTABLE_INDEX_MESSAGE,
};
use crate::live::lookup;
use crate::live::tenants::paused;
use crate::live::tenants::visits::WindowVisitor;
use crate::model::{Key, Tenant};
use crate::receiver::Target;
use crate::receiver::indexes::findability::SearchCheckResult;
use crate::receiver::indexes::search_progress::{CountProgress, SearchProgress};
use crate::receiver::indexes::state::RecentWrites;
use crate::receiver::indexes::written_keys::WrittenKeysToSearchFor;
use crate::recorded::notes::SKIPS_INDEX_WAIT;
use crate::session::OperationFuture;
use crate::sync::turns;

/// What the stage `MakeSearchable` needs from the restore or the copy that has written the objects: their keys, and a
/// way to write them again.
pub(crate) trait IndexStageJob: Sync {
    /// The keys of all objects that the job has written to the target. The stage asks for them only if it checks or
    /// reindexes the objects.
    fn written_keys(&self) -> OperationFuture<'_, &Versions>;

    /// The written keys, with each batch as one group, in the order of the batches. After an interruption, some may be
    /// missing.
    fn keys_in_order_of_writes(&self) -> OperationFuture<'_, &Versions> {
        self.written_keys()
    }

    /// True while only the job uses the target. False once applications may use the collection, even if no alias leads
    /// to it.
    fn is_only_writer_of_target(&self) -> bool {
        true
    }

    /// How far the quantizers (vector compression) of the source are trained; `None` if the stage must not train those
    /// of the target.
    fn source_training_state(&self) -> Result<Option<QuantizerTrainingStates>> {
        Ok(None)
    }

    /// True if the job itself later copies the objects that the target lacks, so that the stage ignores missing
    /// objects. The job's written keys then include deleted and refused objects.
    fn copies_missing_objects_itself(&self) -> bool {
        false
    }

    /// True if the job's deletions may have cut objects off in the graph indexes, so that the stage must search for them.
    fn has_thinned_graphs(&self) -> bool {
        false
    }

    /// Has the server load those of these tenants again that the job may have thinned, and is going to deactivate.
    /// Returns them. The stage calls this between its rounds: a repair leaves deleted nodes too, and searches pass
    /// through those only until the next load.
    fn reload_thinned_tenants<'s>(
        &'s self,
        _: &'s BTreeSet<Tenant>,
    ) -> OperationFuture<'s, BTreeSet<Tenant>> {
        Box::pin(async { Ok(BTreeSet::new()) })
    }

    /// True if the stage `MakeSearchable` also checks the replicas of each tenant that it activates, and counts its
    /// objects.
    fn also_checks_replicas_and_counts(&self) -> bool {
        false
    }

    /// Returns a future that compares the target with its source; `None` if the job has no comparison that may run
    /// during the stage `MakeSearchable`. The comparison must hand each window of inactive tenants to the visitor.
    fn source_comparison_to_run_alongside(
        &self,
        _: WindowVisitor,
    ) -> Result<Option<OperationFuture<'_, Comparison>>> {
        Ok(None)
    }

    /// Tells the job that these objects are about to be indexed again, which gives them new update times. The keys are
    /// sorted.
    fn notify_of_upcoming_reindexing<'s>(&'s self, _: &'s [Key]) -> OperationFuture<'s, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Writes the objects with these sorted keys to the target again, from the job's source.
    fn write_again_from_source<'s>(&'s self, _: &'s [Key]) -> OperationFuture<'s, ()> {
        Box::pin(async { Ok(()) })
    }
}

impl Target<'_> {
    /// Makes sure that searches find the written objects, in all tenants of the target or `only` in some, and records
    /// the result in the job's state. A later call in the same attempt checks only the objects that were written since.
    pub fn make_searchable<'s>(
        &'s self,
        writer: &'s dyn IndexStageJob,
        only: Option<BTreeSet<Tenant>>,
    ) -> OperationFuture<'s, ()> {
        Box::pin(async move {
            let recent = self.indexing.recent.lock().clone();
            let (only, keys) = match recent {
                None => (only, None),
                Some(RecentWrites { keys: None, .. }) => return Ok(()),
                Some(RecentWrites { tenants, keys }) => (Some(tenants), keys),
            };
            let mut stage = self
                .build_make_searchable_stage(writer, keys.as_deref())
                .await?;
            if keys.is_none() {
                let untrained = std::mem::take(&mut stage.result).untrained;
                if !self.is_created_but_unreleased()? {
                    // This run does not request the training again.
                    stage.result.untrained = untrained;
                }
                let end_pause = || {
                    Box::pin(paused::activate_paused_tenants(
                        &self.folder,
                        &self.client,
                        &self.name,
                    ))
                };
                stage
                    .check
                    .live
                    .policy
                    .run("activate tenants", end_pause)
                    .await?;
            }
            Box::pin(stage.check_all_tenant_windows(only.as_ref())).await?;
            if keys.is_none() {
                Box::pin(stage.await_geo_cleanup()).await?;
            }
            stage.save_findings()?;
            self.indexing.reindexer.forget_outages()?;
            *self.indexing.recent.lock() = Some(RecentWrites::default());
            Ok(())
        })
    }

    /// Makes sure that searches find the written objects in these tenants, which the caller keeps active. Adds the
    /// findings to those that the job has recorded.
    pub fn make_searchable_in_active_tenants<'s>(
        &'s self,
        writer: &'s dyn IndexStageJob,
        tenants: &'s BTreeSet<Tenant>,
    ) -> OperationFuture<'s, ()> {
        Box::pin(async move {
            let mut stage = self.build_make_searchable_stage(writer, None).await?;
            stage.make_tenants_searchable(tenants, false).await?;
            stage.save_findings()
        })
    }

    /// Checks that the target is still the job's collection, and prepares a run of the stage `MakeSearchable` with its
    /// current schema. If `recent` is given, that run checks only these keys.
    async fn build_make_searchable_stage<'s>(
        &'s self,
        writer: &'s dyn IndexStageJob,
        recent: Option<&'s Versions>,
    ) -> Result<MakeSearchableStage<'s>> {
        let policy = self.session.context().policy;
        let look = async || {
            let (same, definition) = tokio::join!(
                self.guard.require_same_collection(),
                self.fetch_current_schema()
            );
            same.and(definition)
        };
        let definition = policy.run("check the collection", look).await?;
        self.indexing.reindexer.update_indexes_from(&definition)?;
        let mut check = IndexCheck::new(self.session, self.client.clone(), definition)?;
        check.are_batches_flushed = self.are_all_batches_flushed()?;
        check.flush_ids = self.indexing.reindexer.flush_ids.clone();
        check.no_queue = self.indexing.no_queue.clone();
        check.hidden_queue.is_ignored =
            SKIPS_INDEX_WAIT.of(&*self.folder.cached_state()?)? == Some(true);
        check.rewritten = Some(self.rewritten_objects().clone());
        if recent.is_some() {
            // The writes of applications may be blocked by now, so the check ignores the rate limit.
            check.live.rate.remove_limits();
        }
        Ok(MakeSearchableStage {
            check,
            result: self.read_search_check_result()?,
            searched: SearchProgress::new(self),
            counting: None,
            source_training: OnceLock::new(),
            done: 0,
            total: None,
            refilled: 0,
            target: self,
            writer,
            recent,
        })
    }
}

/// One run of the stage `MakeSearchable` for one target: it searches for the written objects, repairs the indexes and
/// collects the findings.
pub(super) struct MakeSearchableStage<'a> {
    pub target: &'a Target<'a>,
    pub writer: &'a dyn IndexStageJob,
    /// If set, the keys that were written since the stage last ran. Only these are checked, and not all written
    /// objects.
    pub recent: Option<&'a Versions>,
    pub check: IndexCheck<'a>,
    pub result: SearchCheckResult,
    pub searched: SearchProgress<'a>,
    /// The number of written objects in the tenants that are already checked.
    pub done: u64,
    /// The number of objects to check in all tenants, if they were counted.
    pub total: Option<u64>,
    /// The record of the number of objects in each inactive tenant, if this run of the stage counts these objects.
    pub counting: Option<CountProgress>,
    /// A cache of how far the quantizers (vector compression) of the source are trained. It is filled on first use.
    source_training: OnceLock<Option<QuantizerTrainingStates>>,
    /// The number of objects that were missing from an index and have been repaired.
    refilled: u64,
}

impl<'a> MakeSearchableStage<'a> {
    /// Makes the written objects of these active tenants searchable. Resolves the doubts and waits for the indexing
    /// queues; then searches and repairs in rounds, until a round repairs nothing or the rounds stop converging.
    /// `is_flushed` is true if the server has flushed the indexes of the tenants since the job last wrote to them.
    pub async fn make_tenants_searchable(
        &mut self,
        tenants: &BTreeSet<Tenant>,
        is_flushed: bool,
    ) -> Result<()> {
        let target = self.target;
        let reindexer = &self.target.indexing.reindexer;
        let mut doubted = reindexer.keys_needing_repair();
        doubted.retain(|key| tenants.contains(&key.tenant));
        if !doubted.is_empty() {
            turns::run_alone_to_write().await;
            self.searched.reset_for_tenants(tenants)?;
            self.announce_reindexing_and_activate_tenants(&doubted)
                .await?;
            Box::pin(self.check.repair_interrupted_writes(reindexer, &doubted)).await?;
        }

        if target.needs_search_check()? {
            // The search needs these keys anyway, and they include what earlier attempts have written or found equal.
            let mut keys = WrittenKeysToSearchFor::new(self.keys_to_check().await?, tenants);
            Box::pin(self.check.learn_ids_for_flushes(tenants, &mut keys)).await?;
        }

        let flush_turn = turns::wait_for_flush_turn().await;
        if self.check.hidden_queue.is_ignored {
            self.check.flush_indexes(tenants).await?;
            if let Some(queued) = self.check.queued_vector_count(tenants).await? {
                *self.result.queued.get_or_insert(0) += queued;
                return Ok(());
            }
        }

        Box::pin(self.await_replicas_or_reindex(tenants, is_flushed && doubted.is_empty())).await?;
        drop(flush_turn);
        let has_seen_gaps = Box::pin(self.await_hidden_queue(tenants)).await?;
        if reindexer.replica_outage_count() > Some(0) {
            self.searched.reset_for_tenants(tenants)?;
        }
        if self.recent.is_none() {
            // In a later run of the stage, writes may be blocked, and the job only repeats those of applications.
            self.check.delay_next_search();
        }

        let before = self.result.clone();
        let progress = &target.session.policy.progress;
        let mut may_repeat = true;
        let mut rounds = RepairRounds::default();
        let mut reloaded = BTreeSet::new();
        let done = self.done;

        // A repair can make other objects unreachable in a graph index, so only a round without repairs counts.
        for round in 0.. {
            let retries = progress.retries();
            let mended = self.result.mended;
            let refilled = self.refilled;

            self.result.unfindable.clone_from(&before.unfindable);
            self.result.cut_off = before.cut_off;
            self.done = done;
            self.result.absent.clone_from(&before.absent);
            self.check.forget_reachable_ids();
            self.check.graph_doubt = match target.graph_doubt()? {
                // Writes may be blocked by now, so large graphs get no further searches.
                GraphDoubt::Interrupted | GraphDoubt::Damaged if self.recent.is_some() => {
                    GraphDoubt::Unknown
                }
                doubt => doubt,
            };
            if self.check.are_batches_flushed && self.check.graph_doubt != GraphDoubt::None {
                // A queue adds the vectors to the graph after the flush of their batch.
                self.check.are_batches_flushed = self.check.indexes_synchronously().await?;
            }

            let split = self.check.split_tenant_count();
            let mut is_changed = Box::pin(self.reindex_unreachable_objects(tenants)).await?;
            let mut repaired = BTreeSet::new();
            if has_seen_gaps || self.writer.has_thinned_graphs() || target.needs_search_check()? {
                is_changed |= Box::pin(self.search_and_repair_once(tenants, round == 0)).await?;
                repaired = self.check.take_repaired_tenants();
                is_changed |= Box::pin(self.repair_traps(&(&reloaded - &repaired))).await?;
                repaired.append(&mut self.check.take_repaired_tenants());
                let left = self.result.still_missed() - before.still_missed();
                rounds.show(
                    target.session,
                    &target.name,
                    self.result.mended - mended,
                    left,
                );
            }

            let is_stable = self.result.mended == mended;
            let is_last = self.check.split_tenant_count() == split
                && (is_stable
                    || !rounds.record_round_and_should_continue(self.result.mended - mended));
            if is_last {
                is_changed |= Box::pin(self.train_quantizers(tenants)).await?;
            }
            if is_changed {
                self.check.flush_indexes(tenants).await?;
            }
            if is_last && !is_stable && self.refilled > refilled {
                self.result
                    .gaps
                    .failures
                    .insert(UNSTABLE_INDEX_MESSAGE.to_owned());
            } else if is_last && !is_stable {
                let note = format!("after each repair, other objects are {UNREACHED_BY_SEARCH}");
                self.check.record_unchecked_part(note);
            }

            // A crash of the server between a change and its flush may undo the change.
            let may_be_undone = is_stable && is_changed && progress.retries() > retries;
            if is_last && !(may_be_undone && std::mem::take(&mut may_repeat)) {
                break;
            }
            self.searched.reset_for_tenants(tenants)?;
            repaired.retain(|it| tenants.contains(it));
            reloaded = self.writer.reload_thinned_tenants(&repaired).await?;
        }
        Ok(())
    }

    /// Waits until the indexing queues of all replicas are empty. A node that is down reports no queue, so the wait is
    /// repeated until it passes without an outage. If an outage may have left gaps in a replica that cannot be
    /// searched, all written objects are indexed again. If the indexes `were_flushed` after the last write, a server
    /// without a queue is not asked to flush them again.
    async fn await_replicas_or_reindex(
        &self,
        tenants: &BTreeSet<Tenant>,
        mut were_flushed: bool,
    ) -> Result<()> {
        let check = &self.check;
        let reindexer = &self.target.indexing.reindexer;
        let Some(tenant) = tenants.first() else {
            return Ok(());
        };
        let look = || {
            check
                .live
                .policy
                .run("check the nodes", || reindexer.check_for_outages(tenant))
        };
        let mut outages = look().await?;
        let mut mended = 0;
        loop {
            let is_idle =
                std::mem::take(&mut were_flushed) && check.server_confirms_no_queue().await?;
            let is_flushed = is_idle || check.await_queue_and_flush(tenants).await?;
            let now = look().await?;
            if std::mem::replace(&mut outages, now) != now {
                continue;
            }
            let is_unseen = outages > mended && check.has_unchecked_replicas();
            if !is_unseen || is_flushed && !check.can_crash_lose_queued_vectors(tenants).await? {
                return Ok(());
            }
            self.reindex_all_written_objects(tenants).await?;
            mended = outages;
        }
    }

    /// Waits until searches find the last written objects of these tenants, if the API key sees no indexing queue.
    /// Returns true if searches still miss some that an index may have lost or refused.
    async fn await_hidden_queue(&self, tenants: &BTreeSet<Tenant>) -> Result<bool> {
        let check = &self.check;
        if !check.hidden_queue.needs_searches() {
            return Ok(false);
        }
        let written = match self.recent {
            Some(recent) => recent,
            None => self.writer.keys_in_order_of_writes().await?,
        };
        let may_have_gaps = self.target.may_have_index_gaps()?
            || self.writer.has_thinned_graphs()
            || !self.writer.is_only_writer_of_target();
        let end = check
            .wait_for_last_objects(written, tenants, may_have_gaps)
            .await?;
        if end != SearchWaitEnd::FoundAtOnce {
            check.flush_indexes(tenants).await?;
        }
        let may_be_missing = may_have_gaps || check.hidden_queue.has_given_up();
        Ok(may_be_missing && end == SearchWaitEnd::Standstill)
    }

    /// The keys that this run of the stage checks: those written since its last run, or all that the job has written.
    async fn keys_to_check(&self) -> Result<&'a Versions> {
        match self.recent {
            Some(recent) => Ok(recent),
            None => self.writer.written_keys().await,
        }
    }

    /// Searches once for every written object of these tenants that has not been found yet, and repairs those that are
    /// missed. `is_first` is true in the first round. Returns true if any object needed a repair.
    async fn search_and_repair_once(
        &mut self,
        tenants: &BTreeSet<Tenant>,
        is_first: bool,
    ) -> Result<bool> {
        let target = self.target;
        let written = self.keys_to_check().await?;
        if !target.client.has_grpc() {
            let active = Vec::from_iter(tenants.iter().cloned());
            lookup::check_grpc_server_via_tenants(
                target.session,
                &target.client,
                &target.name,
                &active,
            )
            .await?;
        }

        let mut keys = WrittenKeysToSearchFor::new(written, tenants);
        let mut is_changed = false;
        keys.found = self.searched.last_found_keys(tenants);
        self.check.set_displayed_progress(
            self.done + keys.count_skipped_keys(written).await?,
            self.total,
        );

        loop {
            let check = &self.check;
            let searched = &mut self.searched;
            let mut on_found = |keys: &[Key]| {
                let gaps = check.describe_unchecked_parts();
                if is_changed || !gaps.failures.is_empty() || !gaps.refusals.is_empty() {
                    return Ok(());
                }
                searched.record_found_keys(keys, gaps)
            };
            let Some(found) =
                Box::pin(check.find_next_missed_objects(&mut keys, &mut on_found)).await?
            else {
                break;
            };

            self.searched.reset_for_tenants(tenants)?;
            Box::pin(self.repair_missed_objects(found, is_first)).await?;
            is_changed = true;
        }

        self.done += keys.seen;
        Ok(is_changed)
    }

    /// Saves the findings of this run of the stage in the job's state, with the notes on what could not be checked.
    fn save_findings(mut self) -> Result<()> {
        self.result
            .gaps
            .merge(self.check.describe_unchecked_parts());
        self.result
            .gaps
            .merge(std::mem::take(&mut self.searched.gaps));
        self.result.unmended = self.target.indexing.reindexer.not_reindexed_count();
        self.target.save_search_check_result(&self.result)
    }
}
