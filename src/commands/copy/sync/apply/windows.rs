//! Syncs the objects of all standbys by windows, which are groups of tenants that are active together.
//!
//! This module activates a window's tenants, has its objects copied, and checks that searches find them.

use std::collections::BTreeSet;

use super::StandbyUpdater;
use super::order::sync_objects_in_window;
use crate::commands::copy::sync::activation::{ActivatedNames, Window, divide_into_windows};
use crate::commands::copy::sync::searchable::SyncedObjects;
use crate::error::Result;
use crate::listing::key_merge::KeyStream;
use crate::listing::versions::{Versions, key_before_tenant};
use crate::model::{Key, Tenant};
use crate::receiver::IndexStageJob;
use crate::recorded::notes::{REPLACES_A_JOB, RESUME_COUNT};
use crate::weaviate::CollectionIndexSettings;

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
            Box::pin(follower.make_searchable(window)).await?;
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

impl StandbyUpdater<'_> {
    /// Checks that searches find the objects that this sync has copied in a window, and repairs the indexes if not.
    /// In thinned tenants, after an interrupted sync and with `--verify`, it checks all objects.
    async fn make_searchable(&self, window: &Window) -> Result<()> {
        let target = &self.member.target;
        let standby = &self.standby;
        let thinned = self.thinned_tenants(window).await?;
        if !thinned.is_empty() {
            let remaining = SyncedObjects {
                standby,
                comparison: &self.copier.comparison,
                keys: &standby.record.standby,
                are_remaining: true,
            };
            // Searches pass through the deleted nodes of a graph only until its tenant is loaded again. So the check
            // must see these tenants as applications will.
            remaining.reload_thinned_tenants(&thinned).await?;
            target
                .make_searchable_in_active_tenants(&remaining, &thinned)
                .await?;
        }

        let tenants = standby.filter_tenants_of_window(window, |tenant, _| {
            self.scan.tenants.contains(tenant) && !thinned.contains(tenant)
        });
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
            are_remaining: false,
        };
        target
            .make_searchable_in_active_tenants(&synced, &BTreeSet::from_iter(tenants))
            .await
    }

    /// The tenants of a window that the sync is going to deactivate, and whose graph indexes may have lost some objects,
    /// but not all, since they were loaded.
    async fn thinned_tenants(&self, window: &Window) -> Result<BTreeSet<Tenant>> {
        let standby = &self.standby;
        let mut thinned = BTreeSet::new();
        let indexes = CollectionIndexSettings::of(&standby.now.target);
        if !indexes.is_ok_and(|all| all.vectors.iter().any(|it| it.is_graph)) {
            return Ok(thinned);
        }
        let state = self.member.target.folder.state()?;
        let follows_another = RESUME_COUNT.is_in(&state) || REPLACES_A_JOB.is_in(&state);
        for tenant in &window.tenants {
            let Some(pair) = standby.tenants.get(tenant) else {
                continue;
            };
            let is_borrowed = pair.is_inactive_in_standby();
            if !self.scan.tenants.contains(tenant)
                || !is_borrowed && !pair.needs_source_activation()
            {
                continue;
            }
            // An interrupted sync may have deleted objects. Only a borrowed tenant has been loaded again since.
            let may_have_lost =
                follows_another && !is_borrowed || has_key_in(&self.scan.deleted, tenant).await?;
            if may_have_lost && has_key_in(&standby.record.standby, tenant).await? {
                thinned.insert(tenant.clone());
            }
        }
        Ok(thinned)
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
}

/// True if `versions` has an object of this tenant.
async fn has_key_in(versions: &Versions, tenant: &Tenant) -> Result<bool> {
    let mut keys = versions.reader_for_range(key_before_tenant(tenant), Some(Key::last_in(tenant)));
    while let Some((key, _)) = keys.next().await? {
        if key.tenant == *tenant {
            return Ok(true);
        }
    }
    Ok(false)
}
