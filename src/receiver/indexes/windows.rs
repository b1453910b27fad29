//! Takes the stage `MakeSearchable` through the windows of a target's tenants, and keeps what the later stages can use.
//!
//! Activating a tenant costs the server more than any check of a small one. So a restore does everything in one
//! activation: it checks the replicas and the indexes of a window, counts its objects, and with `--verify` compares
//! them. The comparison then activates the windows, and this stage visits each before it is read. The stages `Count`
//! and `Verify` take over those results unless the job has written again or the server may have restarted.

use std::collections::BTreeSet;

use crate::compare::diff::Comparison;
use crate::error::Result;
use crate::job::Verdict;
use crate::listing::key_merge::KeyStream;
use crate::live::indexes::SmallTenants;
use crate::live::tenants::TENANTS_PER_WINDOW;
use crate::live::tenants::visits::WindowVisitor;
use crate::live::tenants::window_size::are_nearly_all_small;
use crate::model::Tenant;
use crate::receiver::Target;
use crate::receiver::indexes::searchable::MakeSearchableStage;
use crate::receiver::indexes::written_keys::WrittenKeysToSearchFor;
use crate::receiver::last_check::earlier_checks_note;
use crate::receiver::writing::replicas::OBJECTS_PER_REPLICA_CHECK;
use crate::weaviate::{ObjectChangeKind, TrainableQuantizers};

/// The number of groups in which the active tenants are checked if the stage records its progress.
const GROUPS_OF_ACTIVE_TENANTS: usize = 16;

impl Target<'_> {
    /// Removes and returns the comparison of target and source that was made during the stage `MakeSearchable`. `None`
    /// if there is none, or if the server may have restarted.
    pub async fn take_search_stage_comparison(&self) -> Result<Option<Comparison>> {
        let comparison = self.indexing.early.lock().comparison.take();
        if comparison.is_none() || self.server_may_have_restarted().await? {
            return Ok(None);
        }
        Ok(comparison)
    }

    /// Counts the objects in each of these sorted inactive tenants. Activates only those that neither the stage
    /// `MakeSearchable` nor an earlier attempt has counted, and those that a resume has found active.
    pub async fn inactive_tenant_object_counts(
        &self,
        tenants: &[Tenant],
    ) -> Result<Vec<(Tenant, u64)>> {
        if tenants.is_empty() {
            return Ok(Vec::new());
        }
        let mut counts = std::mem::take(&mut self.indexing.early.lock().counts);
        let counted_now = if self.is_resumed {
            BTreeSet::from_iter(counts.keys().cloned())
        } else {
            BTreeSet::new()
        };
        if self.server_may_have_restarted().await? {
            counts.clear();
        }
        if tenants.iter().any(|it| !counts.contains_key(it)) {
            let progress = self.open_count_progress(tenants.len()).await?;
            let mut recorded = progress.recorded_tenant_counts()?;
            let doubted = self.tenants_found_active()?;
            recorded.retain(|(tenant, _)| !doubted.contains(tenant));
            counts.extend(recorded);
            let is_earlier = |it: &&Tenant| counts.contains_key(it) && !counted_now.contains(it);
            if self.is_resumed {
                self.indexing.early.lock().counted_earlier =
                    tenants.iter().filter(is_earlier).count();
            }
            let open = tenants.iter().filter(|it| !counts.contains_key(it));
            let windows = self.windows_of_inactive_tenants(open);
            for window in windows {
                let count = Box::pin(progress.count_and_record_objects(self, &window));
                counts.extend(self.with_tenants_active_until_done(&window, count).await?);
            }
        }
        Ok(Vec::from_iter(
            tenants.iter().filter_map(|it| counts.remove_entry(it)),
        ))
    }

    /// The report's note on the inactive tenants whose count this attempt has taken from an earlier one.
    pub fn earlier_counts_note(&self) -> Option<String> {
        earlier_checks_note(self.indexing.early.lock().counted_earlier)
    }
}

impl MakeSearchableStage<'_> {
    /// Makes the written objects searchable in all tenants of the target, or `only` in some, one window after the
    /// other. Skips the tenants that an earlier attempt has finished.
    pub(super) async fn check_all_tenant_windows(
        &mut self,
        only: Option<&BTreeSet<Tenant>>,
    ) -> Result<()> {
        let target = self.target;
        let (mut active, mut inactive) = target.deactivate_idle_and_partition_tenants().await?;
        let is_wanted =
            |it: &Tenant| *it == Tenant::NONE || only.is_none_or(|only| only.contains(it));
        active.retain(is_wanted);
        inactive.retain(is_wanted);
        if self.recent.is_none() {
            Box::pin(self.load_earlier_progress(&active, &inactive)).await?;
        }
        active.retain(|it| !self.searched.was_tenant_finished_earlier(it));
        inactive.retain(|it| !self.searched.was_tenant_finished_earlier(it));
        // One request trains the quantizers of all active tenants.
        let trains = TrainableQuantizers::of(&self.check.live.definition)?.is_some();
        let groups = if self.searched.is_recording_enabled() && !trains {
            GROUPS_OF_ACTIVE_TENANTS
        } else {
            1
        };
        for group in active.chunks(active.len().div_ceil(groups).max(TENANTS_PER_WINDOW)) {
            target
                .with_tenants_active_until_done(
                    group,
                    Box::pin(self.run_checks_on_window(group, false)),
                )
                .await?;
        }
        if !inactive.is_empty() && !trains && self.recent.is_none() {
            Box::pin(self.check_windows_during_comparison(&mut inactive)).await?;
        }
        for window in target.windows_of_inactive_tenants(inactive.iter()) {
            target
                .with_tenants_active_until_done(
                    &window,
                    Box::pin(self.run_checks_on_window(&window, true)),
                )
                .await?;
        }
        Ok(())
    }

    /// Lets the job compare the target with its source, if it wants to, and checks each window that the comparison
    /// activates. Removes the checked tenants from `unchecked`.
    async fn check_windows_during_comparison(
        &mut self,
        unchecked: &mut BTreeSet<Tenant>,
    ) -> Result<()> {
        let target = self.target;
        let writer = self.writer;
        let (visitor, mut visits) = WindowVisitor::new(target.inactive.window_size());
        let Some(comparison) = writer.source_comparison_to_run_alongside(visitor)? else {
            return Ok(());
        };
        self.check.set_progress_hidden(true);
        let checks = async {
            while let Some(visit) = visits.recv().await {
                let window =
                    Vec::from_iter(visit.tenants.iter().filter_map(|it| unchecked.take(it)));
                if !window.is_empty() {
                    let policy = &self.check.live.policy;
                    policy
                        .run("check the collection", || {
                            target.guard.check_identity_if_due()
                        })
                        .await?;
                    Box::pin(self.run_checks_on_window(&window, true)).await?;
                }
                visit.end();
            }
            Ok(())
        };
        let (comparison, ()) = futures_util::future::try_join(comparison, checks).await?;
        self.check.set_progress_hidden(false);
        if comparison.verdict_for_verify_flag() == Verdict::Complete {
            target.indexing.early.lock().comparison = Some(comparison);
        }
        // A repair may have activated tenants that the comparison has deactivated since.
        target
            .deactivate_and_list_inactive_tenants()
            .await
            .map(drop)
    }

    /// Makes the written objects searchable in one window of sorted tenants, which are active now, and records the
    /// window as finished if a search has found no fault. `are_activated` is true if the tenants are active only for
    /// this window; their replicas are then checked and their objects counted too, if the job asks for that.
    async fn run_checks_on_window(&mut self, window: &[Tenant], are_activated: bool) -> Result<()> {
        let target = self.target;
        let tenants = BTreeSet::from_iter(window.iter().cloned());
        let does_all_checks = are_activated && self.writer.also_checks_replicas_and_counts();
        if does_all_checks && target.has_replicas() {
            Box::pin(self.replicate_written_objects(&tenants)).await?;
        }
        let before = self.result.clone();
        let is_searched = target.needs_search_check()?;
        let done = self.done;
        // The server flushes a tenant when it is deactivated. But a borrowed tenant may have stayed active, and the
        // check of the replicas may have written.
        let is_flushed = are_activated
            && !target.has_replicas()
            && window
                .iter()
                .all(|it| target.inactive.is_created_by_job(it));
        self.check.small_tenants = Box::pin(self.small_tenants_in(window, are_activated)).await;
        self.make_tenants_searchable(&tenants, is_flushed).await?;
        if does_all_checks && let Some(progress) = &self.counting {
            let counts = progress.count_and_record_objects(target, window).await?;
            target.indexing.early.lock().counts.extend(counts);
        }
        // A later attempt must see the findings of a window again, in order to report them.
        let gaps = self.check.describe_unchecked_parts();
        if is_searched
            && self.result == before
            && self.result.untrained.is_none()
            && gaps.failures.is_empty()
            && gaps.refusals.is_empty()
        {
            self.searched
                .record_finished_window(window, self.done - done, gaps)?;
        }
        Ok(())
    }

    /// Why more of the tenants in `window` than usual may be flushed and searched at a time; `None` if they may not.
    async fn small_tenants_in(
        &self,
        window: &[Tenant],
        are_activated: bool,
    ) -> Option<SmallTenants> {
        if window.len() <= TENANTS_PER_WINDOW {
            return None;
        }
        if are_activated {
            return Some(SmallTenants::Activated);
        }
        let target = self.target;
        let sizes = target
            .client
            .counts()
            .tenant_sizes_if_remote(&target.name, window)
            .await;
        are_nearly_all_small(window, &sizes).then_some(SmallTenants::Remote)
    }

    /// Makes sure that every replica has the written objects of these active tenants.
    async fn replicate_written_objects(&self, tenants: &BTreeSet<Tenant>) -> Result<()> {
        let mut written = WrittenKeysToSearchFor::new(self.writer.written_keys().await?, tenants);
        let mut keys = Vec::new();
        while let Some((key, ())) = written.next().await? {
            keys.push(key);
            if keys.len() == OBJECTS_PER_REPLICA_CHECK {
                let some = std::mem::take(&mut keys);
                self.target
                    .ensure_replicas_agree(some, ObjectChangeKind::Written)
                    .await?;
            }
        }
        self.target
            .ensure_replicas_agree(keys, ObjectChangeKind::Written)
            .await
    }

    /// Loads how far earlier attempts have come with searching and counting in these tenants. If the job must search
    /// for its objects, also counts the written keys for the progress display.
    async fn load_earlier_progress(
        &mut self,
        active: &[Tenant],
        inactive: &BTreeSet<Tenant>,
    ) -> Result<()> {
        let target = self.target;
        if target.needs_search_check()? {
            let total = self.writer.written_keys().await?.count().await?;
            self.searched
                .load_and_start_recording(total, active.len() + inactive.len())
                .await?;
            self.done = self.searched.objects_in_finished_tenants();
            self.total = Some(total);
        }
        if self.writer.also_checks_replicas_and_counts() && !inactive.is_empty() {
            self.counting = Some(target.open_count_progress(inactive.len()).await?);
        }
        Ok(())
    }
}
