//! Decides which inactive tenants the end of a copy compares with the source, and compares them.
//!
//! A tenant that this attempt has read needs no comparison. Of the others, a pending switch needs all, and a job without
//! an alias only those that were active in the target. If `--verify` has seen the source change, all are compared,
//! and so are all before the switch to a collection with references.

use std::collections::BTreeSet;

use crate::commands::copy::changes::Changes;
use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::MemberFacts;
use crate::commands::copy::job_settings::switches_aliases;
use crate::commands::live::tenants::TENANTS_PER_WINDOW;
use crate::commands::live::tenants::scope::TenantScope;
use crate::commands::receiver::earlier_checks_note;
use crate::error::Result;
use crate::job::{Cursor, Job, Lane, Pass};
use crate::journal::StageProgress;
use crate::model::{Key, Tenant};

impl CollectionCopy<'_> {
    /// Notes the tenants that the objects pass of this attempt reads from their beginning to their end.
    pub(super) fn note_tenants_read_by_pass(&self, job: &Job) {
        if self.compares_all_tenants {
            return;
        }
        let is_own = |it: &&Lane| it.member == self.number && it.pass == Pass::Objects;
        let lanes = Vec::from_iter(job.lanes.iter().filter(is_own));
        self.unread.lock().retain(|tenant| {
            let tenant = self.request.tenant_in_target(tenant);
            lanes.iter().any(|it| has_read_part_of(it, &tenant))
        });
    }

    /// Compares those inactive tenants with the source that the end of the job cannot take on trust, and returns their
    /// differences.
    pub(super) async fn count_inactive_differences(&self, facts: &MemberFacts) -> Result<Changes> {
        let (mut changes, due) = (
            Changes::default(),
            self.choose_inactive_tenants(facts).await?,
        );
        if due.is_empty() {
            return Ok(changes);
        }
        let now = self.read_both_schemas().await?;
        let comparison = self.comparison_with_copied_versions(facts, &now)?;
        let live = &self.seen.live;
        let scope = TenantScope::new(&live.policy, &self.target.folder, &live.client, &live.name);
        for window in due.chunks(TENANTS_PER_WINDOW) {
            let names = Vec::from_iter(window.iter().map(Tenant::to_string));
            let mut count =
                self.load_difference_count_progress(&StageProgress::unrecorded(), window)?;
            let counted = self.count_differences_by_window(&mut count, window, &comparison);
            scope.with_tenants_active(&names, Box::pin(counted)).await?;
            changes.add_object_counts(count.changes);
            if count.changes.is_empty() {
                let in_target = Vec::from_iter(self.request.tenants_in_target(window));
                self.target.forget_found_active(&in_target)?;
                let mut unread = self.unread.lock();
                window.iter().for_each(|it| _ = unread.remove(it));
            }
        }
        Ok(changes)
    }

    /// Returns the sorted tenants that are inactive in the source and must be compared.
    async fn choose_inactive_tenants(&self, facts: &MemberFacts) -> Result<Vec<Tenant>> {
        let mut due = self.copied_tenants(facts)?;
        due.retain(|it| {
            *it != Tenant::NONE && (facts.saw_source_change || self.unread.lock().contains(it))
        });
        if due.is_empty() {
            return Ok(due);
        }
        let now = self
            .compare_tenants(facts, &facts.followed_tenant_changes())
            .await?;
        // The tenants that were deactivated or deleted during the job are reported as such.
        let reported = BTreeSet::from_iter(now.closed.into_iter().chain(now.deleted));
        due.retain(|it| {
            now.active.binary_search(it).is_err()
                && !reported.contains(it.as_str())
                && !(facts.shared.deleted_tenants).contains(&self.request.tenant_in_target(it))
        });
        if due.is_empty()
            || facts.saw_source_change
            || switches_aliases(&self.target.folder.state()?)
        {
            return Ok(due);
        }
        let mut active = self.target.tenants_found_active()?;
        active.extend(self.target.deactivate_idle_and_partition_tenants().await?.0);
        due.retain(|it| active.contains(&self.request.tenant_in_target(it)));
        Ok(due)
    }

    /// The report's note on the inactive tenants that only an earlier attempt has read.
    pub(super) fn unread_tenants_note(&self, facts: &MemberFacts) -> Result<Option<String>> {
        let (copied, unread) = (self.copied_tenants(facts)?, self.unread.lock());
        let is_resting = |it: &&Tenant| unread.contains(it) && self.seen.to_activate.contains(it);
        Ok(earlier_checks_note(
            copied.iter().filter(is_resting).count(),
        ))
    }
}

/// True if the lane has committed any of the tenant's keys, or has passed over them.
fn has_read_part_of(lane: &Lane, tenant: &Tenant) -> bool {
    let has_reached = |key: &Key| key.tenant >= *tenant;
    lane.bounds.has_keys_left_in_tenant(tenant)
        && (lane.is_drained || matches!(&lane.cursor, Cursor::After(key) if has_reached(key)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::Bounds;
    use crate::model::ObjectId;

    #[test]
    fn a_lane_has_read_the_tenants_from_its_start_to_its_cursor() {
        let key = |tenant, id| Key::of(id).in_tenant(&Tenant::named(tenant));
        let bounds = Bounds::Keys {
            after: Some(key("b", ObjectId::MAX)),
            until: Some(key("e", ObjectId::MAX)),
        };
        let read = |lane: &Lane| {
            let all = ["a", "b", "c", "d", "e", "f"].into_iter();
            String::from_iter(all.filter(|it| has_read_part_of(lane, &Tenant::named(it))))
        };
        let mut lane = Lane::new(0, Pass::Objects, (0, bounds));
        assert_eq!(read(&lane), "");
        lane.cursor = Cursor::After(key("d", ObjectId::from_u128(7)));
        assert_eq!(read(&lane), "cd");
        lane.is_drained = true;
        assert_eq!(read(&lane), "cde");
    }
}
