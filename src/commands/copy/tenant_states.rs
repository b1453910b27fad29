//! Decides which tenants of a live migration's target end up active.
//!
//! Until applications may use the target, its tenants follow those of the source, apart from the job's own activations.
//! From then on the states belong to the applications: the job only borrows a tenant, and leaves it active after a
//! write. A merge deactivates no tenant that was active before it.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::MemberFacts;
use crate::error::Result;
use crate::live::tenants::borrowed::IS_LEFT_TO_APPLICATIONS;
use crate::live::tenants::change::pair_tenants_with_status;
use crate::live::tenants::presence::TenantStateTracker;
use crate::live::tenants::temporary_activation::tenants_active_only_for_job;
use crate::model::Tenant;
use crate::receiver::{Supplier, TargetFacts};
use crate::weaviate::{TenantState, TenantStatus};

impl CollectionCopy<'_> {
    /// True if the target has the tenants of the source, and gets the states that they have at the end of the job.
    fn follows_tenant_states(&self) -> Result<bool> {
        Ok(self.request.moved.is_none()
            && self.source_definition.has_tenants()?
            && self.is_live_migration()?)
    }

    /// Lets the job deactivate those of these tenants in the target that it has created, whenever they are idle.
    pub(super) fn allow_deactivation(&self, facts: &MemberFacts, tenants: &[Tenant]) -> Result<()> {
        if !self.follows_tenant_states()? {
            return Ok(());
        }
        let made = facts.result_of_create_stage()?;
        let inactive = &self.target.inactive;
        let existed = |it: &Tenant| made.active.contains(it) || made.inactive.contains(it);
        let own = tenants
            .iter()
            .filter(|it| !existed(it) || inactive.manages_tenant(it));
        inactive.record_created_tenants_to_deactivate(own.cloned().collect())
    }

    /// Activates in the target the tenants that applications have active in the source, and returns the others.
    async fn activate_tenants_in_use(&self, facts: &MemberFacts) -> Result<Vec<Tenant>> {
        let folder = &self.target.folder;
        let name = &self.request.collection;
        let own = tenants_active_only_for_job(folder, &self.source, name).await?;
        let now = self
            .compare_tenants(facts, &facts.followed_tenant_changes())
            .await?;
        let is_own = |it: &Tenant| own.iter().any(|own| own == it.as_str());
        let (mut unused, mut in_use): (Vec<_>, Vec<_>) = now.active.into_iter().partition(is_own);
        if self.request.merge && !self.moves_applications()? {
            in_use.retain(|it| !self.target.inactive.is_borrowed_tenant(it));
        }
        self.target.inactive.activate_for_good(&in_use).await?;
        unused.extend(now.inactive);
        unused.extend(now.closed.iter().map(|it| Tenant::named(it)));
        // A tenant that the source has deleted keeps the state that it was copied with.
        let copied = facts.full_create_stage_result()?.tenants.iter();
        let gone =
            copied.filter(|it| it.status == TenantStatus::Cold && now.deleted.contains(&it.name));
        unused.extend(gone.map(|it| Tenant::named(&it.name)));
        Ok(unused)
    }

    /// Returns the states that the end of the job must still give to tenants of the target. It first makes the thinned
    /// ones searchable that are to be inactive.
    pub(super) async fn remaining_tenant_states(
        &self,
        facts: &MemberFacts,
    ) -> Result<Vec<TenantState>> {
        if self.is_left_to_applications()? {
            return Ok(Vec::new());
        }
        // An earlier release may have switched the alias, and the source then no longer shows what applications use.
        if !self.follows_tenant_states()? || facts.is_alias_switched() == Some(true) {
            return self.tenants_to_create(facts);
        }
        let unused = self.activate_tenants_in_use(facts).await?;
        // A thinned tenant may have fallen asleep in the source since the last pass.
        let mut thinned = Vec::from_iter(self.target.thinned_tenants()?);
        thinned.retain(|it| unused.contains(it));
        self.allow_deactivation(facts, &thinned)?;
        self.target.make_thinned_tenants_searchable().await?;
        Ok(pair_tenants_with_status(unused, TenantStatus::Cold))
    }

    /// Gives the target's tenants the states of the source for the last time. Call this after the job's last write,
    /// right before applications may use the target.
    pub(super) async fn leave_tenants_to_applications(&self, facts: &MemberFacts) -> Result<()> {
        if !self.follows_tenant_states()? {
            return Ok(());
        }
        self.allow_deactivation(facts, &self.activate_tenants_in_use(facts).await?)?;
        let inactive = &self.target.inactive;
        let filled = self.tenants_with_objects(facts)?;
        inactive.deactivate_all_idle_tenants().await?;
        inactive.treat_created_as_existing(filled).await?;
        self.set_left_to_applications(true)
    }

    fn is_left_to_applications(&self) -> Result<bool> {
        let note = IS_LEFT_TO_APPLICATIONS.of_member(self.number);
        Ok(note.of(&*self.target.folder.cached_state()?)? == Some(true))
    }

    /// Records whether the target's tenants belong to the applications. They do not while the job copies changes.
    pub(super) fn set_left_to_applications(&self, is_left: bool) -> Result<()> {
        if self.is_left_to_applications()? != is_left {
            let note = IS_LEFT_TO_APPLICATIONS.of_member(self.number);
            self.target
                .folder
                .update_state(|state| note.set(state, &is_left))?;
        }
        Ok(())
    }

    /// Returns a tracker of these tenants in the target, with which `--verify` reads them in any state; `None` unless
    /// applications may deactivate them there, and the job may activate them.
    pub(super) async fn track_target_tenants(
        &self,
        tenants: &[Tenant],
    ) -> Result<Option<Arc<TenantStateTracker>>> {
        if !self.is_left_to_applications()? || !self.seen.presence.may_activate {
            return Ok(None);
        }
        let live = self.target.collection_handle(&self.target.definition);
        let states = TenantStateTracker::new(&live, tenants, &BTreeSet::new(), true);
        states.refresh_deactivations_and_deletions().await?;
        Ok(Some(states))
    }
}
