//! Counts the differences between both ends of a copy, a window of tenants at a time, from where an earlier attempt has
//! stopped.

use serde::{Deserialize, Serialize};

use crate::commands::copy::changes::{Changes, Comparison};
use crate::commands::copy::collection_copy::CollectionCopy;
use crate::error::Result;
use crate::journal::{KeyWalk, StageProgress};
use crate::live::progress::ListedObjects;
use crate::live::tenants::inactive::group_tenants_into_windows;
use crate::model::{Key, Tenant};

/// A function that builds the comparison of source and target for the given tenants of the source.
pub(super) type ComparisonOf<'a> = &'a (dyn Fn(&[Tenant]) -> Result<Comparison> + Sync);

/// The recorded findings for one finished range of keys: the differences between source and target, and the numbers of
/// objects that the source has listed in that range.
#[derive(Serialize, Deserialize)]
struct CountedStep {
    changes: Changes,
    listed: ListedObjects,
}

/// A running count of the differences between source and target. Its position is a key with the tenant's name in the
/// target.
pub(super) struct ChangeCount {
    pub changes: Changes,
    walk: KeyWalk,
}

impl ChangeCount {
    /// Counts the differences in what is left of a window of tenants, and records the progress. `last` is the window's
    /// last tenant, by its name in the target.
    async fn count_differences_in_window(
        &mut self,
        comparison: &Comparison,
        last: &Tenant,
    ) -> Result<()> {
        let mut differences = comparison.difference_reader_after_key(self.walk.cursor().cloned());
        let source = &comparison.source.live;
        let mut changes = Changes::default();
        loop {
            let group = differences
                .next_group_tracking_progress(Some(&mut self.walk))
                .await?;
            for (_, change) in group.iter().flat_map(|it| &it.changed) {
                changes.count_change(*change);
            }
            let end = match &group {
                Some(group) => group.ends_step.clone(),
                None => Some(Key::last_in(last)),
            };
            if let Some(end) = end {
                let step = CountedStep {
                    changes: std::mem::take(&mut changes),
                    listed: ListedObjects::from_counts_and_evidence(
                        differences.take_listed_object_counts(),
                        &source.client,
                        &source.name,
                    ),
                };
                self.walk.record_keys_done_through(Some(&end), &step)?;
                self.changes.add_object_counts(step.changes);
            }
            if group.is_none() {
                return Ok(());
            }
        }
    }
}

impl CollectionCopy<'_> {
    /// Starts to count the differences in these tenants of the source, from the position and the sums that earlier
    /// attempts have recorded in `progress`.
    pub(super) fn load_difference_count_progress(
        &self,
        progress: &StageProgress,
        tenants: &[Tenant],
    ) -> Result<ChangeCount> {
        progress.record_tenants_of_attempt(&self.request.tenants_in_target(tenants))?;
        let mut changes = Changes::default();
        let mut listed = ListedObjects::default();
        let walk = progress.resume_key_walk(|step: CountedStep| {
            changes.add_object_counts(step.changes);
            listed.merge_later_listing(step.listed);
        })?;
        listed.copy_evidence_to_client(&self.source, &self.request.collection);
        Ok(ChangeCount { changes, walk })
    }

    /// True if `count` has not yet compared all keys of these tenants of the source.
    pub(super) fn has_uncounted_tenants(&self, count: &ChangeCount, tenants: &[Tenant]) -> bool {
        let is_left = |tenant| {
            count
                .walk
                .has_keys_left_in(&self.request.tenant_in_target(tenant))
        };
        tenants.iter().any(is_left)
    }

    /// Divides tenants of the source into windows, each with only a few tenants that must be activated in the target.
    /// Returns each window with its tenants' names in the source and in the target.
    pub(super) fn divide_tenants_into_windows(
        &self,
        tenants: &[Tenant],
    ) -> Vec<(Vec<Tenant>, Vec<Tenant>)> {
        let is_borrowed = |it: &Tenant| self.target.inactive.is_borrowed_tenant(it);
        let windows = group_tenants_into_windows(tenants.iter(), is_borrowed).into_iter();
        windows
            .map(|window| {
                (
                    window.clone(),
                    Vec::from_iter(self.request.tenants_in_target(&window)),
                )
            })
            .collect()
    }

    /// Adds the differences in these tenants of the source to `count`, one window at a time. The tenants must sort
    /// after those of earlier calls.
    pub(super) async fn count_differences_by_window(
        &self,
        count: &mut ChangeCount,
        tenants: &[Tenant],
        comparison: ComparisonOf<'_>,
    ) -> Result<()> {
        for (window, in_target) in self.divide_tenants_into_windows(tenants) {
            if let Some(last) = in_target.last()
                && self.has_uncounted_tenants(count, &window)
            {
                let comparison = comparison(&window)?;
                let counted = Box::pin(count.count_differences_in_window(&comparison, last));
                self.target
                    .with_tenants_active_until_done(&in_target, counted)
                    .await?;
            }
        }
        Ok(())
    }
}
