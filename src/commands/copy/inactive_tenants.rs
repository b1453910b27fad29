//! Decides which inactive tenants the end of a copy compares with the source, and compares them.
//!
//! A live migration compares all of them, and again each one that has not [rested](super::tenant_watch) since. A plain
//! copy compares only those that an earlier attempt has read and that were active in the target, or all if `--verify`
//! has seen the source change.

use std::collections::BTreeSet;

use crate::commands::copy::changes::ChangesByTenant;
use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::MemberFacts;
use crate::error::{Error, Kind, Result};
use crate::job::{Cursor, Job, Lane, Pass};
use crate::live::tenants::TENANTS_PER_WINDOW;
use crate::live::tenants::scope::TenantScope;
use crate::live::tenants::temporary_activation::undo_activations_listing_untouched;
use crate::model::{Key, Tenant};
use crate::receiver::earlier_checks_note;
use crate::session::OperationFuture;

/// The most rounds in a row in which a job compares the tenants that others have activated or deactivated.
pub(super) const MAX_TENANT_ROUNDS: usize = 5;

impl CollectionCopy<'_> {
    /// Notes the tenants that the objects pass of this attempt reads from their beginning to their end.
    pub(super) fn note_tenants_read_by_pass(&self, job: &Job) {
        let is_own = |it: &&Lane| it.member == self.number && it.pass == Pass::Objects;
        let lanes = Vec::from_iter(job.lanes.iter().filter(is_own));
        self.unread.lock().retain(|tenant| {
            let tenant = self.request.tenant_in_target(tenant);
            lanes.iter().any(|it| has_read_part_of(it, &tenant))
        });
    }

    /// Runs the comparison `compare` while a `window` of the source's tenants is active, and notes its differences in
    /// the watch. Returns the tenants for which the result holds, because nobody else has activated, changed or
    /// deactivated them meanwhile.
    pub(super) fn compare_in_window<'s>(
        &'s self,
        window: &'s [Tenant],
        compare: OperationFuture<'s, ChangesByTenant>,
    ) -> OperationFuture<'s, Vec<Tenant>> {
        Box::pin(async move {
            let live = &self.seen.live;
            let folder = &self.target.folder;
            let names = Vec::from_iter(window.iter().map(Tenant::to_string));
            let scope = TenantScope::new(&live.policy, folder, &live.client, &live.name);
            scope.activate_tenants(&names).await?;
            let compared = async {
                let before = self.count_if_replicated(window).await?;
                self.watch.note_differences(window, compare.await?);
                Ok::<_, Error>(before)
            };
            let compared = compared.await;
            let end = async {
                let outcome = async { Ok(compared? == self.count_if_replicated(window).await?) };
                let outcome: Result<bool> = outcome.await;
                let undo =
                    || undo_activations_listing_untouched(folder, &live.client, &live.name, &names);
                Ok((outcome, live.policy.run("deactivate tenants", undo).await?))
            };
            let (outcome, untouched) = self.end_window(&names, Box::pin(end)).await?;
            // A tenant that falls asleep makes the server refuse a request. A live migration then has another round.
            let may_repeat = untouched.len() < window.len() && self.is_live_migration()?;
            let holds = match outcome {
                Err(error) if error.kind() == Kind::SourceRefused && may_repeat => false,
                outcome => outcome?,
            };
            if !holds {
                return Ok(Vec::new());
            }
            if self.watch.differences_in(window).is_empty() {
                let in_target = Vec::from_iter(self.request.tenants_in_target(window));
                self.target.forget_found_active(&in_target)?;
                let mut unread = self.unread.lock();
                window.iter().for_each(|it| _ = unread.remove(it));
            }
            Ok(Vec::from_iter(untouched.iter().map(|it| Tenant::named(it))))
        })
    }

    /// Counts the objects in these tenants of a replicated source, where the end of an activation notices no deletion.
    async fn count_if_replicated(&self, tenants: &[Tenant]) -> Result<Vec<u64>> {
        let name = &self.request.collection;
        if self.source.replication(name).is_none() {
            return Ok(Vec::new());
        }
        self.session
            .server_handle(&self.source)
            .counts_of(name, tenants)
            .await
    }

    /// Compares those inactive tenants with the source that the end of the job cannot take on trust. The watch gets
    /// their differences.
    pub(super) async fn compare_inactive_tenants(&self, facts: &MemberFacts) -> Result<()> {
        let due = self.choose_inactive_tenants(facts).await?;
        if due.is_empty() {
            return Ok(());
        }
        let now = self.read_both_schemas().await?;
        let comparison = self.comparison_with_copied_versions(facts, &now)?;
        for window in due.chunks(TENANTS_PER_WINDOW) {
            self.session.stop.check()?;
            let comparison = comparison(window)?;
            let count = async {
                let mut found = ChangesByTenant::new();
                let mut differences = comparison.difference_reader();
                while let Some(group) = differences.next().await? {
                    for (key, change) in group.changed {
                        let tenant = self.request.tenant_in_source(&key.tenant);
                        found
                            .entry(tenant.clone())
                            .or_default()
                            .count_change(change);
                    }
                }
                Ok(found)
            };
            let count = self
                .target
                .with_tenants_active_until_done(&comparison.tenants, count);
            let untouched = self.compare_in_window(window, Box::pin(count)).await?;
            if self.is_live_migration()? {
                self.watch.mark_resting(untouched);
            }
        }
        Ok(())
    }

    /// Returns those of the source's `inactive` tenants that do not rest. Those that the target has lost are left out,
    /// because they are reported as such.
    pub(super) fn due_tenants(&self, facts: &MemberFacts, inactive: &[Tenant]) -> Vec<Tenant> {
        let mut due = self.watch.due_among(inactive);
        let lost = &facts.shared.deleted_tenants;
        due.retain(|it| !lost.contains(&self.request.tenant_in_target(it)));
        due
    }

    /// Returns the sorted tenants that are inactive in the source and must be compared.
    async fn choose_inactive_tenants(&self, facts: &MemberFacts) -> Result<Vec<Tenant>> {
        let needs_all = facts.saw_source_change || self.is_live_migration()?;
        let mut doubted = BTreeSet::from_iter(self.copied_tenants(facts)?);
        doubted.retain(|it| needs_all || self.unread.lock().contains(it));
        if doubted.is_empty() || !self.seen.presence.may_activate {
            return Ok(Vec::new());
        }
        let now = self
            .compare_tenants(facts, &facts.followed_tenant_changes())
            .await?;
        let mut due = self.due_tenants(facts, &now.inactive);
        due.retain(|it| doubted.contains(it));
        if due.is_empty() || needs_all {
            return Ok(due);
        }
        let mut active = self.target.tenants_found_active()?;
        active.extend(self.target.deactivate_idle_and_partition_tenants().await?.0);
        due.retain(|it| active.contains(&self.request.tenant_in_target(it)));
        Ok(due)
    }

    /// The report's note on the inactive tenants that only an earlier attempt has read.
    pub(super) fn unread_tenants_note(&self, facts: &MemberFacts) -> Result<Option<String>> {
        let copied = self.copied_tenants(facts)?;
        let unread = self.unread.lock();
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
