//! Finds the rejected objects of a copy that lack only dangling references, which point to objects that the source does
//! not have either.

use std::collections::BTreeSet;

use crate::commands::copy::changes::{Comparison, End};
use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::MemberFacts;
use crate::error::Result;
use crate::live::tenants::presence::TenantObstacle;
use crate::live::tenants::temporary_activation::{
    record_and_activate_tenants, undo_tenant_activations,
};
use crate::model::{Key, Renames};
use crate::receiver::{ContentHasher, DanglingReferenceFinder, Supplier};

impl CollectionCopy<'_> {
    /// Returns the keys of this collection's rejected objects that lack only dangling references. `group` has all
    /// collections of the job.
    pub(super) async fn find_dangling_reference_rejects(
        &self,
        facts: &MemberFacts,
        group: &[CollectionCopy<'_>],
    ) -> Result<BTreeSet<Key>> {
        let mut found = BTreeSet::new();
        let target = &self.target;
        if !self.has_references()
            || !target.definition.has_tenants()?
            || self.is_live_migration()?
        {
            return Ok(found);
        }
        let mut rejected = Vec::from_iter(self.rejected_keys(facts)?);
        if rejected.is_empty() || self.request.moved_source_tenant().is_some() {
            return Ok(found);
        }

        self.seen
            .presence
            .refresh_deactivations_and_deletions()
            .await?;
        let deleted = &facts.shared.deleted_tenants;
        rejected.retain(|key| {
            !self.seen.presence.is_deleted_or_unreadable(&key.tenant)
                && !deleted.contains(&key.tenant)
        });

        let comparison = self.build_comparison(&self.read_both_schemas().await?, &[])?;
        let runs = Vec::from_iter(rejected.chunk_by(|one, two| one.tenant == two.tenant));
        for keys in runs {
            self.session.stop.check()?;

            let tenant = [keys[0].tenant.clone()];
            let mut inactive = Vec::new();
            let names = [tenant[0].to_string()];
            for other in group {
                let is_needed = other.number == self.number || target.refers_to(&other.target.name);
                if is_needed
                    && other.seen.presence.obstacle_to_reading_tenant(&tenant[0])
                        == Some(TenantObstacle::Inactive)
                {
                    record_and_activate_tenants(
                        &target.folder,
                        &self.source,
                        &other.request.collection,
                        &names,
                    )
                    .await?;
                    inactive.push(&other.request.collection);
                }
            }

            // If both ends are on one server, the source refers to the same collections outside of the job as the
            // target. So this activates the tenant for both.
            let _in_use = target
                .activate_tenants_in_collections(&target.referred, &tenant)
                .await?;
            found.extend(
                target
                    .with_tenants_active_until_done(
                        &tenant,
                        self.keys_with_dangling_references(&comparison, keys),
                    )
                    .await?,
            );

            for name in inactive {
                undo_tenant_activations(&target.folder, &self.source, name, &names).await?;
            }
        }
        Ok(found)
    }

    /// Returns those of `keys` whose objects in the target lack only dangling references. Their tenant must be active
    /// in source and target.
    async fn keys_with_dangling_references(
        &self,
        comparison: &Comparison,
        keys: &[Key],
    ) -> Result<Vec<Key>> {
        let hasher = |end: &End| ContentHasher {
            references: comparison.references.clone(),
            computed: comparison.computed.clone(),
            ..ContentHasher::ignoring_properties(end.shape.clone(), BTreeSet::new())
        };
        let source = &comparison.source;
        let target = &comparison.target;
        let mut dangling = DanglingReferenceFinder::new(
            &self.source,
            &comparison.policy,
            Renames::default(),
            &|_, _| true,
        );
        let mut found = Vec::new();
        for keys in keys.chunks(comparison.objects_per_request()) {
            let ours = source.read_objects_tolerating_unreadable(keys).await?;
            let theirs = target.read_objects_tolerating_unreadable(keys).await?;
            let ours = hasher(source).hash_objects(&*ours.objects)?;
            let theirs = hasher(target).hash_objects(&*theirs.objects)?;
            found.extend(
                dangling
                    .objects_lacking_only_dangling_references(&ours, &theirs)
                    .await?,
            );
        }
        Ok(found)
    }
}
