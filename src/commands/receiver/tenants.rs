//! Tenants and aliases of the target collection.

use serde::{Deserialize, Serialize};

use crate::commands::live::obligations::definition::active;
use crate::commands::live::tenants::change;
use crate::commands::live::tenants::inactive::CREATED_AT_ONCE;
use crate::commands::live::{lookup, obligations};
use crate::commands::receiver::{Made, Target};
use crate::commands::session;
use crate::count::some_of;
use crate::error::{Error, Result};
use crate::model::{Definition, Tenant};
use crate::weaviate::{
    Capability, Collection, Incarnation, TenantState, TenantStatus, version_numbers,
};

/// True if servers of this version have aliases.
pub(in crate::commands) fn has_aliases(version: &str) -> bool {
    Capability::Aliases.is_in(version_numbers(version))
}

/// Aliases that were not created.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(in crate::commands) struct Aliases {
    /// They belong to another collection.
    pub taken: Vec<String>,
    /// The server does not support aliases.
    pub unknown: Vec<String>,
}

impl Aliases {
    /// One sentence for each reason.
    pub fn sentences(&self) -> Vec<String> {
        let Aliases { taken, unknown } = self;
        let mut sentences = Vec::new();
        if !taken.is_empty() {
            sentences.push(format!(
                "these aliases belong to other collections and were not changed: {}",
                taken.join(", ")
            ));
        }
        if !unknown.is_empty() {
            sentences.push(format!(
                "this server does not support aliases; these were not created: {}",
                unknown.join(", ")
            ));
        }
        sentences
    }
}

impl Target<'_> {
    /// Creates the tenants before the data is written. If many end inactive, these are created and activated when they
    /// are needed.
    pub async fn prepare_tenants(&self, made: &Made, mut tenants: Vec<TenantState>) -> Result<()> {
        let inactive = tenants.iter().filter(|it| it.status == TenantStatus::Cold);
        let inactive = inactive.map(|it| Tenant::named(&it.name));
        let unused = inactive.filter(|it| !self.was_in_use(made, it)).collect();
        self.inactive.adopt(unused, self.rules.merge).await?;
        tenants.retain(|it| !self.inactive.has(&Tenant::named(&it.name)));
        self.make_tenants(tenants).await
    }

    /// True if the tenant was active before the job, and not because of a job that this one has replaced.
    fn was_in_use(&self, made: &Made, tenant: &Tenant) -> bool {
        made.active.contains(tenant) && !self.inactive.has(tenant)
    }

    /// Creates the tenants as active; they get their final states at the end.
    pub async fn make_tenants(&self, tenants: Vec<TenantState>) -> Result<()> {
        let active = |tenant: TenantState| TenantState {
            status: TenantStatus::Hot,
            ..tenant
        };
        let tenants: Vec<TenantState> = tenants.into_iter().map(active).collect();
        for some in tenants.chunks(CREATED_AT_ONCE) {
            match self.client.create_tenants(&self.name, some).await {
                Err(error) if session::is_refusal(&error) && !self.rules.merge => {
                    return Err(self.unmake(error).await?);
                }
                outcome => outcome?,
            }
        }
        Ok(())
    }

    /// Removes the collection if the server refuses its tenants, as long as it is proven to be ours and empty.
    async fn unmake(&self, error: Error) -> Result<Error> {
        if let Collection::Found(found) = self.client.collection(&self.name).await?
            && self.is_ours(&found).await?
            && self.count_all(&found).await? == 0
        {
            self.client.delete(&self.name).await?;
        }
        Ok(error)
    }

    /// Sets tenant states and aliases after the data is written, and the automation flags that a job of an earlier release
    /// has turned off.
    pub async fn settle(
        &self,
        made: &Made,
        tenants: Vec<TenantState>,
        aliases: &[String],
        server: (u32, u32),
    ) -> Result<Aliases> {
        self.deactivate(made, tenants).await?;
        obligations::settle(self.session, &self.folder, &self.client, &self.name).await?;
        self.make_aliases(aliases, server).await
    }

    /// Creates the aliases that are missing. Returns those that cannot be created.
    pub async fn make_aliases(&self, aliases: &[String], server: (u32, u32)) -> Result<Aliases> {
        let mut left = Aliases::default();
        if !Capability::Aliases.is_in(server) {
            left.unknown = aliases.to_vec();
            return Ok(left);
        }
        for alias in aliases {
            if !self.client.make_alias(alias, &self.name).await? {
                left.taken.push(alias.clone());
            }
        }
        Ok(left)
    }

    /// Deactivates those of these tenants that are to be inactive, unless they were active before the job.
    async fn deactivate(&self, made: &Made, mut tenants: Vec<TenantState>) -> Result<()> {
        tenants.retain(|tenant| tenant.status == TenantStatus::Cold);
        let was_active = |tenant: &TenantState| self.was_in_use(made, &Tenant::named(&tenant.name));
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
        self.inactive.create_all().await?;
        change::set(&self.client, &self.name, &others).await
    }

    /// True if these tenants cannot get their final states yet, because a collection that has failed refers to them. Its
    /// references can only be written to active tenants.
    pub fn keeps_active(&self, tenants: &[TenantState], is_needed_later: bool) -> bool {
        if !is_needed_later || tenants.iter().all(|it| it.status != TenantStatus::Cold) {
            return false;
        }
        let which = if self.inactive.is_empty() {
            "all"
        } else {
            "some"
        };
        self.session.warn(&format!(
            "{which} tenants of `{}` stay active until the job is finished, because a collection that has failed refers to them",
            self.name
        ));
        true
    }

    /// Gives the tenants their final states after the collection was handed over with active ones.
    pub async fn settle_late(
        &self,
        made: &Made,
        tenants: Vec<TenantState>,
        stays_active: bool,
    ) -> Result<()> {
        self.guard.check().await?;
        self.deactivate(made, tenants).await?;
        if !stays_active {
            self.inactive.forget()?;
        }
        self.remember_what_is_left().await
    }

    /// Hands the collection over to the user: a restart must not delete it any more.
    pub async fn hand_over(&self, is_kept_active: bool) -> Result<()> {
        self.remember_what_is_left().await?;
        if !is_kept_active {
            self.inactive.forget()?;
        }
        self.release()
    }

    pub async fn count_all(&self, definition: &Definition) -> Result<u64> {
        let count = self.count(definition).await;
        lookup::warn_of_slow_counts(self.session, &self.client);
        count
    }

    async fn count(&self, definition: &Definition) -> Result<u64> {
        let counts = self.counts(definition).await?;
        Ok(counts.iter().map(|(_, count)| count).sum())
    }

    /// The number of objects in each active tenant.
    pub async fn counts(&self, definition: &Definition) -> Result<Vec<(Tenant, u64)>> {
        if !definition.has_tenants()? {
            // Without a node that is down, the count would be too low; reading the shards detects that.
            let shards = Incarnation::of(&self.client, &self.name, definition);
            // GraphQL first: gRPC may reach another server if no object has shown that it is the same one.
            let none = [Tenant::NONE];
            let counts = self.client.counts_of(&self.name, &none);
            let (_, counts) = Box::pin(self.client.ask_both(shards, counts)).await?;
            return Ok(none.into_iter().zip(counts).collect());
        }
        let active = active(&self.client.tenants(&self.name).await?);
        let counts = self.client.counts_of(&self.name, &active).await?;
        Ok(active.into_iter().zip(counts).collect())
    }

    /// Compares gRPC with REST in an active tenant before anything is sent over gRPC.
    pub async fn confirm_grpc(&self) -> Result<()> {
        let tenant = match self.definition.has_tenants()? {
            true => {
                let tenants = self.client.tenants(&self.name).await?;
                active(&tenants).into_iter().next()
            }
            false => Some(Tenant::NONE),
        };
        match tenant {
            Some(tenant) => {
                lookup::confirm_grpc(self.session, &self.client, &self.name, &tenant).await
            }
            None => Ok(()),
        }
    }
}
