//! The tenants of the source, which applications create, delete, activate and deactivate during a copy.

use std::collections::BTreeMap;

use crate::commands::copy::changes::Changes;
use crate::commands::copy::collection_copy::CollectionCopy;
use crate::commands::copy::facts::{FollowedTenants, MemberFacts};
use crate::count::some_of;
use crate::error::{Error, Kind, Result};
use crate::journal::{Note, NoteName};
use crate::live::obligations::definition::active_tenants_among;
use crate::live::source::Inactive;
use crate::live::tenants::presence;
use crate::model::Tenant;
use crate::weaviate::{TenantState, TenantStatus};

/// The note that names some tenants of the source which the last comparison of a live migration has not covered.
pub(super) const UNCOMPARED: Note<String> = Note::new(NoteName::UNCOMPARED_TENANTS);

/// How often a refused read is repeated although all its tenants are active, because one may have slept for a moment.
const MAX_UNEXPLAINED_REPEATS: u64 = 2;

/// The current tenants of the source, compared with those of the target.
#[derive(Default, PartialEq)]
pub(super) struct SourceTenants {
    /// The active tenants of the source that the target has too, sorted; only [`Tenant::NONE`] for a collection without
    /// tenants.
    pub active: Vec<Tenant>,
    /// Selected tenants that the target lacks.
    pub new: Vec<TenantState>,
    /// The copied tenants that are inactive, and that the job may activate to compare them, sorted.
    pub inactive: Vec<Tenant>,
    /// Copied tenants that were deactivated or offloaded during the job, and that it does not compare.
    pub closed: Vec<String>,
    /// Copied tenants that no longer exist.
    pub deleted: Vec<String>,
}

impl SourceTenants {
    /// Leaves the active tenants that are not among the sorted `earlier` ones to the next round. A read that starts again
    /// would otherwise never end if it takes longer than tenants stay awake.
    pub fn postpone_activated_since(&mut self, earlier: &[Tenant]) {
        self.active.retain(|it| earlier.binary_search(it).is_ok());
    }

    /// True if a read of the tenants `read` may have failed with `error` because one of them was deactivated or deleted.
    /// The read has had this many `repeats`.
    pub fn may_explain(&self, error: &Error, read: &[Tenant], repeats: u64) -> bool {
        read.iter().any(|it| self.active.binary_search(it).is_err())
            || read != [Tenant::NONE]
                && error.kind() == Kind::SourceRefused
                && repeats < MAX_UNEXPLAINED_REPEATS
    }

    /// Sets in `changes` the numbers of new, deactivated and deleted tenants, whose objects cannot be compared.
    pub fn store_changed_tenant_counts(&self, changes: &mut Changes) {
        changes.new_tenants = self.new.len() as u64;
        changes.closed_tenants = self.closed.len() as u64;
        changes.deleted_tenants = self.deleted.len() as u64;
    }
}

impl CollectionCopy<'_> {
    /// True if the job can read a tenant of the source that has this status.
    pub(super) fn can_read(&self, status: TenantStatus) -> bool {
        status == TenantStatus::Hot
            || status == TenantStatus::Cold && self.seen.presence.may_activate
    }

    /// Records the names of the new and the closed `tenants` for the report.
    pub(super) fn record_uncompared_tenants(&self, tenants: &SourceTenants) -> Result<()> {
        let names = tenants.new.iter().map(|it| &it.name).chain(&tenants.closed);
        let names = some_of(&Vec::from_iter(names.map(String::as_str)));
        let folder = &self.target.folder;
        let note = UNCOMPARED.of_member(self.number);
        if note.of(&folder.state()?)?.unwrap_or_default() != names {
            folder.update_state(|state| note.set(state, &names))?;
        }
        Ok(())
    }

    /// Returns the rule for whether a copied tenant that is not active counts as `inactive`, and not as `closed`. The
    /// rule gets the tenant's status, and whether it was active when it was copied.
    fn rule_for_inactive_tenants(&self) -> Result<impl Fn(TenantStatus, bool) -> bool + Send + '_> {
        let is_move = self.is_live_migration()?;
        Ok(move |status, was_active: bool| {
            if is_move {
                self.can_read(status)
            } else {
                !was_active
            }
        })
    }

    /// Returns the current state of the single tenant that is copied under another name. Fails if it was deleted from
    /// the source.
    async fn fetch_moved_tenant_state(&self, tenant: &Tenant) -> Result<SourceTenants> {
        let name = &self.request.collection;
        let mut found = SourceTenants::default();
        let all = self.watch.look(&self.source, name).await?;
        let is_inactive = self.rule_for_inactive_tenants()?;
        match all
            .iter()
            .find(|it| it.name == tenant.as_str())
            .map(|it| it.status)
        {
            Some(TenantStatus::Hot) => found.active.push(tenant.clone()),
            Some(status) if is_inactive(status, !self.seen.to_activate.contains(tenant)) => {
                found.inactive.push(tenant.clone())
            }
            Some(_) => found.closed.push(tenant.to_string()),
            None => {
                let message = format!("tenant `{tenant}` of `{name}` was deleted during the copy");
                return Err(Error::new(Kind::SourceRefused, message));
            }
        }
        Ok(found)
    }

    /// True if one of these tenants of the source has objects, or is inactive and not left out by `--skip-inactive`.
    pub(super) async fn may_have_objects(&self, tenants: &[TenantState]) -> Result<bool> {
        let active = active_tenants_among(tenants);
        if active.len() < tenants.len() && self.request.inactive != Inactive::Skip {
            return Ok(true);
        }
        if active.is_empty() {
            return Ok(false);
        }
        let counts = self
            .source
            .counts()
            .of_tenants(&self.request.collection, &active);
        Ok(counts.await?.iter().any(|it| *it > 0))
    }

    /// Compares the source's current tenants with the target's, and activates in the target those that are active in
    /// the source, so that they can be compared. Borrowed tenants stay active only in a live migration, which may write
    /// to any of them while writes are blocked.
    pub(super) async fn compare_and_activate_tenants(
        &self,
        facts: &MemberFacts,
        followed: &FollowedTenants,
    ) -> Result<SourceTenants> {
        let found = self.compare_tenants(facts, followed).await?;
        let inactive = &self.target.inactive;
        let mut needed = self.request.tenants_in_target(&found.active);
        let is_move = self.is_live_migration()?;
        needed.retain(|it| is_move || !inactive.is_borrowed_tenant(it));
        inactive
            .activate_until_job_ends(&Vec::from_iter(needed))
            .await?;
        Ok(found)
    }

    pub(super) async fn compare_tenants(
        &self,
        facts: &MemberFacts,
        followed: &FollowedTenants,
    ) -> Result<SourceTenants> {
        if !self.source_definition.has_tenants()? {
            return Ok(SourceTenants {
                active: vec![Tenant::NONE],
                ..SourceTenants::default()
            });
        }
        if let Some(tenant) = self.request.moved_source_tenant() {
            return self.fetch_moved_tenant_state(tenant).await;
        }

        let created = facts.full_create_stage_result()?;
        // Each copied tenant, with whether it was active when it was copied.
        let mut copied: BTreeMap<&str, bool> = BTreeMap::new();
        for tenant in &created.tenants {
            if followed.target_has_tenant(&tenant.name, true) {
                copied.insert(&tenant.name, tenant.status == TenantStatus::Hot);
            }
        }
        copied.extend(followed.created.iter().map(|name| (name.as_str(), true)));

        let mut found = SourceTenants::default();
        let is_inactive = self.rule_for_inactive_tenants()?;
        for tenant in self
            .watch
            .look(&self.source, &self.request.collection)
            .await?
        {
            let name = tenant.name.as_str();
            let is_left_out = || {
                let was_there = created.known.contains(name) && !followed.deleted.contains(name);
                was_there || !self.request.selects_tenant(name)
            };
            match (copied.remove(name), tenant.status) {
                (Some(_), TenantStatus::Hot) => found.active.push(Tenant::named(name)),
                (Some(was_active), status) if is_inactive(status, was_active) => {
                    found.inactive.push(Tenant::named(name))
                }
                (Some(_), _) => found.closed.push(tenant.name),
                (None, _) if is_left_out() => {}
                (None, _) => found.new.push(tenant),
            }
        }

        // Ask for the unlisted tenants by name, because the list leaves out those that the API key may not see.
        let unlisted = Vec::from_iter(copied.into_keys().map(Tenant::named));
        let deleted =
            presence::find_deleted_tenants(&self.source, &self.request.collection, &unlisted)
                .await?;
        if deleted.len() < unlisted.len() {
            return Err(Error::transient(
                "the list of tenants lacks one that exists",
            ));
        }
        found.deleted = deleted.iter().map(Tenant::to_string).collect();

        found.active.sort();
        found.inactive.sort();
        Ok(found)
    }
}
