//! Creates the tenants of a target collection, counts its objects, and hands it over to the user.
//!
//! Tenants are active while the job writes to them, and get the states that they have in the source at the end. A
//! tenant that was active before the job stays active, because applications may be using it.

use std::collections::BTreeSet;

use crate::count::some_of;
use crate::error::{Error, Result};
use crate::live::obligations::definition::active_tenants_among;
use crate::live::tenants::inactive::TENANTS_CREATED_AT_ONCE;
use crate::live::tenants::{change, presence};
use crate::live::{lookup, obligations};
use crate::model::{Definition, Tenant};
use crate::receiver::{PreparedCollection, Target};
use crate::recorded::notes::CATCH_UP;
use crate::session;
use crate::sync::erased;
use crate::weaviate::{Collection, Incarnation, TenantState, TenantStatus};

impl Target<'_> {
    /// Creates the target's tenants before the objects are written. If many of them are to end up inactive, those are
    /// created and activated only when they are needed.
    pub async fn create_or_defer_tenants(
        &self,
        made: &PreparedCollection,
        mut tenants: Vec<TenantState>,
    ) -> Result<()> {
        let inactive = tenants.iter().filter(|it| it.status == TenantStatus::Cold);
        let inactive = inactive.map(|it| Tenant::named(&it.name));
        let unused = inactive
            .filter(|it| !self.was_tenant_already_active(made, it))
            .collect();
        // The target of a live migration is meant for applications, also after a cancellation.
        let is_in_use = self.rules.merge || CATCH_UP.is_in(&self.folder.state()?);
        self.inactive
            .record_tenants_to_create(unused, is_in_use)
            .await?;
        tenants.retain(|it| !self.inactive.manages_tenant(&Tenant::named(&it.name)));
        self.create_active_tenants(tenants).await
    }

    /// True if the tenant was already active before the job, so that applications may be using it. A tenant does not
    /// count if it was active only because of a job that this one has replaced.
    fn was_tenant_already_active(&self, made: &PreparedCollection, tenant: &Tenant) -> bool {
        made.active.contains(tenant) && !self.inactive.is_created_by_job(tenant)
    }

    /// Creates these tenants in the target as active ones; they get their final states at the end of the job. If the
    /// server refuses them, a new and still empty target is deleted again.
    pub async fn create_active_tenants(&self, tenants: Vec<TenantState>) -> Result<()> {
        let active = |tenant: TenantState| TenantState {
            status: TenantStatus::Hot,
            ..tenant
        };
        let tenants: Vec<TenantState> = tenants.into_iter().map(active).collect();
        for some in tenants.chunks(TENANTS_CREATED_AT_ONCE) {
            match self.client.tenants().create(&self.name, some).await {
                Err(error) if session::is_permanent_refusal(&error) && !self.rules.merge => {
                    return Err(self.delete_if_own_and_empty(error).await?);
                }
                outcome => outcome?,
            }
        }
        Ok(())
    }

    /// Deletes the target collection after the server has refused its tenants, provided that it is proven to be the
    /// job's and is empty. Returns the server's refusal, `error`, for the caller to report.
    async fn delete_if_own_and_empty(&self, error: Error) -> Result<Error> {
        if let Collection::Found(found) = self.client.collection(&self.name).await?
            && self.was_created_by_job(&found).await?
            && self.count_objects_in_active_tenants(&found).await? == 0
        {
            self.delete_after_refusal().await?;
        }
        Ok(error)
    }

    /// Deactivates those of these tenants that the job has created and that are inactive in the source, and creates the
    /// inactive ones that are still missing. Warns of such tenants that stay active because they were active before the
    /// job. Also restores the settings for automatic tenant handling that a job of an earlier release has turned off.
    pub(in crate::receiver) async fn set_final_tenant_states(
        &self,
        made: &PreparedCollection,
        mut tenants: Vec<TenantState>,
    ) -> Result<()> {
        let is_borrowed =
            |it: Tenant| made.inactive.contains(&it) && !self.inactive.is_created_by_job(&it);
        tenants
            .retain(|it| it.status == TenantStatus::Cold && !is_borrowed(Tenant::named(&it.name)));
        let was_active = |tenant: &TenantState| {
            self.was_tenant_already_active(made, &Tenant::named(&tenant.name))
        };
        let (in_use, others): (Vec<_>, Vec<_>) = tenants.into_iter().partition(was_active);
        if !in_use.is_empty() {
            let names: Vec<&str> = in_use.iter().map(|tenant| tenant.name.as_str()).collect();
            self.session.warn(&format!(
                "these tenants of `{}` stay active, although they are inactive in {}: {}",
                self.name,
                self.rules.words.origin,
                some_of(&names)
            ));
        }
        self.inactive.create_missing_tenants().await?;
        change::set_differing_tenant_states(&self.client, &self.name, others).await?;
        obligations::undo_changes_without_identity_check(
            self.session,
            &self.folder,
            &self.client,
            &self.name,
        )
        .await
    }

    /// Hands the target collection over to the user, so that a restart no longer deletes it. Its final schema and
    /// tenants are recorded first.
    pub(in crate::receiver) async fn hand_over_to_user(&self) -> Result<()> {
        self.record_final_schema_and_tenants().await?;
        self.inactive.clear_created_tenants_record()?;
        self.forget_obligations_for_collection()
    }

    /// True if the target may have existing inactive tenants that the job must activate, as in a merge or a resumed
    /// job. Otherwise all tenants are the job's own, and nobody has had the time to deactivate one.
    pub(in crate::receiver) fn may_borrow_tenants(&self) -> Result<bool> {
        Ok((self.rules.merge || self.is_resumed) && self.definition.has_tenants()?)
    }

    /// Finds those of the job's `tenants` that another program has deleted from the target. Inactive tenants that the
    /// job has not created yet are created first.
    pub async fn find_deleted_tenants(
        &self,
        tenants: Vec<TenantState>,
    ) -> Result<BTreeSet<Tenant>> {
        let names = |all: Vec<TenantState>| {
            BTreeSet::from_iter(all.iter().map(|it| Tenant::named(&it.name)))
        };
        let mut unlisted = names(tenants);
        if unlisted.is_empty() {
            return Ok(unlisted);
        }
        self.inactive.create_missing_tenants().await?;
        unlisted = &unlisted - &names(self.client.tenants().list(&self.name).await?);
        presence::find_deleted_tenants(&self.client, &self.name, &Vec::from_iter(unlisted)).await
    }

    /// Counts the objects of the target in all its active tenants together, or in the whole collection if it has no
    /// tenants.
    pub async fn count_objects_in_active_tenants(&self, definition: &Definition) -> Result<u64> {
        let counts = self.object_counts_by_tenant(definition).await?;
        lookup::warn_if_counting_by_listing(self.session, &self.client);
        Ok(counts.iter().map(|(_, count)| count).sum())
    }

    /// Counts the objects in each active tenant of the target. A collection without tenants has one count, under
    /// `Tenant::NONE`.
    pub async fn object_counts_by_tenant(
        &self,
        definition: &Definition,
    ) -> Result<Vec<(Tenant, u64)>> {
        if !definition.has_tenants()? {
            // If a node is down, the count would be too low; reading the shards detects that.
            let shards = Incarnation::of(&self.client, &self.name, definition);
            // GraphQL first: gRPC may reach another server if no object has shown that it is the same one.
            let none = [Tenant::NONE];
            let counts = self.client.counts().of_tenants(&self.name, &none);
            let (_, counts) =
                Box::pin(self.client.run_concurrently_if_high_latency(shards, counts)).await?;
            return Ok(none.into_iter().zip(counts).collect());
        }
        let active = active_tenants_among(&self.client.tenants().list(&self.name).await?);
        match self.client.counts().of_tenants(&self.name, &active).await {
            // An application may have deactivated a tenant since the listing.
            Err(error) if session::is_permanent_refusal(&error) => {
                let live = self.collection_handle(definition);
                let states =
                    presence::TenantStateTracker::new(&live, &active, &BTreeSet::new(), false);
                erased(states.active_tenant_object_counts(&active)).await
            }
            counts => Ok(active.into_iter().zip(counts?).collect()),
        }
    }

    /// Checks that the gRPC address reaches the same server as the REST address, by comparing both in an active tenant
    /// of the target. Call this before anything is sent over gRPC.
    pub async fn confirm_same_grpc_server(&self) -> Result<()> {
        let tenants = self
            .collection_handle(&self.definition)
            .fetch_active_tenants()
            .await?;
        let Some(tenant) = tenants.first() else {
            return Ok(());
        };
        lookup::check_grpc_is_same_server(self.session, &self.client, &self.name, tenant).await
    }
}
