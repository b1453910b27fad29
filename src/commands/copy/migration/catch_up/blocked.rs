//! Follows the tenants of a source whose writes are blocked.
//!
//! A block does not keep applications from activating and deactivating tenants, and an activated tenant accepts writes.
//! Such a tenant is blocked again and compared alone, because the others cannot have changed.

use super::{CatchUp, KeyRange};
use crate::commands::copy::changes::{Changes, ChangesByTenant, Comparison};
use crate::error::Result;
use crate::live::obligations::block_limit::BlockLimit;
use crate::live::tenants::scope::TenantScope;
use crate::model::{Key, Tenant};
use crate::retry::Policy;

impl CatchUp<'_> {
    /// Blocks writes to the source. The next pass compares each tenant that has accepted writes until now.
    pub async fn block_writes(&mut self, policy: &Policy, limit: &BlockLimit) -> Result<()> {
        let block = self.member.source_write_blocker();
        let writable = block.block_writable_shards(policy, Some(limit)).await?;
        self.finished.retain(|it| !writable.contains(it.as_str()));
        Ok(())
    }

    /// Lets later passes skip the tenants of the last one, if it has left no object to do.
    pub fn finish_compared_tenants(&mut self) {
        if self.left.differing_object_count() == 0
            && self.rejected.is_empty()
            && self.unproven.is_none()
        {
            self.finished.extend(
                self.compared
                    .iter()
                    .filter(|it| **it != Tenant::NONE)
                    .cloned(),
            );
        }
    }

    /// Makes the next pass compare every active tenant. Call this when writes are allowed again.
    pub fn forget_block(&mut self) {
        self.finished.clear();
    }

    /// True if the last pass with blocked writes still holds: no shard accepts writes, no tenant has changed its state,
    /// and another pass could cover no further tenant.
    pub async fn is_source_unchanged(&mut self, policy: &Policy) -> Result<bool> {
        let member = self.member;
        let block = self.member.source_write_blocker();
        let writable = policy
            .run("check the shards", || block.fetch_writable_shard_names())
            .await?;
        if let Some(shard) = writable.first() {
            member.session.warn(&format!(
                "shard `{shard}` of `{}` accepted writes in the meantime, for example because \
                 the server was restarted or a tenant was activated; writes are blocked again and \
                 the last changes are copied once more",
                member.request.collection
            ));
            for shard in &writable {
                self.finished.remove(&Tenant::named(shard));
            }
            return Ok(false);
        }
        let mut now = self.look_at_tenants(policy).await?;
        let due = self.due_tenants(&now);
        now.closed.extend(due.iter().map(Tenant::to_string));
        let has_work = !due.is_empty() && self.fits_into_remainder(&due)?
            || now.new.iter().any(|it| member.can_read(it.status))
            || !now.deleted.is_empty() && !member.request.merge;
        Ok(!has_work && now == self.tenants)
    }

    /// Finds the writes to these active tenants of the source that no pass has copied. It goes by the recorded versions,
    /// because applications may have changed the target since.
    pub async fn find_uncopied_writes(&mut self, tenants: &[Tenant]) -> Result<ChangesByTenant> {
        let member = self.member;
        let target = &self.member.target;
        self.compared = tenants.to_vec();
        let comparison = member.build_comparison(&member.read_both_schemas().await?, tenants)?;
        let all = KeyRange {
            after: None,
            until: None,
        };
        let listed = self.list_changed_and_deleted_keys(&comparison, all).await?;
        let mut keys = [listed.changed, listed.deleted].concat();
        keys.sort();
        // A recorded version may be uncertain or lost, so an object that is equal at both ends does not count.
        let scope = TenantScope::new(
            &comparison.policy,
            &target.folder,
            &target.client,
            &target.name,
        );
        let mut found = ChangesByTenant::new();
        let by_tenant = Vec::from_iter(keys.chunk_by(|one, two| one.tenant == two.tenant));
        for keys in by_tenant {
            let tenant = &keys[0].tenant;
            let names = Vec::from_iter(tenant.name().map(str::to_owned));
            let changes = scope
                .with_tenants_active(&names, count_differences(&comparison, keys))
                .await?;
            if !changes.is_empty() {
                found.insert(member.request.tenant_in_source(tenant).clone(), changes);
            }
        }
        Ok(found)
    }
}

async fn count_differences(comparison: &Comparison, keys: &[Key]) -> Result<Changes> {
    let mut changes = Changes::default();
    for some in keys.chunks(comparison.objects_per_request()) {
        changes.add_object_counts(comparison.count_differences_among(some).await?);
    }
    Ok(changes)
}
