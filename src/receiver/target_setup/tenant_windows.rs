//! Lets a stage work on every tenant of a target, although the tenants that end up inactive are activated only a few at
//! a time.
//!
//! A window is a group of tenants that are active together. A stage goes through the windows, and each is activated for
//! the work and deactivated afterwards. Changing and recording the states of the tenants is left to `live::tenants`.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::error::Result;
use crate::live::obligations::definition::active_tenants_among;
use crate::live::tenants::activation::TenantsToActivate;
use crate::live::tenants::inactive::{InactiveTenants, TenantsInUse};
use crate::model::Tenant;
use crate::receiver::Target;

impl Target<'_> {
    /// Divides the target's tenants into windows, the groups that a stage works on together with
    /// `with_tenants_active_until_done`. The first window has all tenants that are active anyway, if there are any; each
    /// of the others has a few of the job's inactive tenants. Each window is sorted, and none is empty.
    pub async fn divide_tenants_into_windows(&self) -> Result<Vec<Vec<Tenant>>> {
        let (active, inactive) = self.deactivate_idle_and_partition_tenants().await?;
        let mut windows = vec![active];
        windows.extend(self.windows_of_inactive_tenants(inactive.iter()));
        windows.retain(|it| !it.is_empty());
        Ok(windows)
    }

    /// Sorts these inactive `tenants` and divides them into windows, of which none is empty.
    pub fn windows_of_inactive_tenants<'t>(
        &self,
        tenants: impl Iterator<Item = &'t Tenant>,
    ) -> Vec<Vec<Tenant>> {
        let mut windows = self
            .inactive
            .window_size()
            .divide_into_windows(tenants, |_| true);
        windows.retain(|it| !it.is_empty());
        windows
    }

    /// Returns two groups of the target's tenants: the sorted ones that are active anyway, and those that the job keeps
    /// inactive. Tenants of the second group that are still active are deactivated first.
    pub async fn deactivate_idle_and_partition_tenants(
        &self,
    ) -> Result<(Vec<Tenant>, BTreeSet<Tenant>)> {
        if !self.definition.has_tenants()? {
            return Ok((vec![Tenant::NONE], BTreeSet::new()));
        }
        let inactive = self.deactivate_and_list_inactive_tenants().await?;
        let listed = self.session.server_handle(&self.client).tenants(&self.name);
        let mut active = active_tenants_among(&listed.await?);
        active.retain(|tenant| !inactive.contains(tenant));
        active.sort();
        Ok((active, inactive))
    }

    /// Activates those of these tenants that the job keeps inactive, does `work`, and deactivates them again. Calls
    /// must not be nested. After an error the tenants stay active until the job continues or is cancelled.
    pub async fn with_tenants_active_until_done<T>(
        &self,
        tenants: &[Tenant],
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        if self.inactive.manages_no_tenants() {
            return work.await;
        }
        self.session.stop.check()?;
        let policy = self.session.context().policy;
        let activate = || Box::pin(self.inactive.activate_and_hold_tenants(tenants));
        let in_use = policy.run("activate tenants", activate).await?;
        let done = work.await?;
        drop(in_use);
        let deactivate = || self.inactive.deactivate_idle_tenants_among(tenants);
        policy.run("deactivate tenants", deactivate).await?;
        Ok(done)
    }

    /// The inactive tenants that a reader of the whole target must activate, with the job folder in which the reader
    /// records that. Those that are still active are deactivated first.
    pub async fn deactivate_and_plan_reactivation(&self) -> Result<TenantsToActivate> {
        Ok(TenantsToActivate {
            tenants: self.deactivate_and_list_inactive_tenants().await?,
            folder: self.folder.clone(),
            visitor: None,
        })
    }

    /// Deactivates the tenants that the job keeps inactive between two stages, if any are still active. Returns those
    /// of them that the job writes objects to.
    pub async fn deactivate_and_list_inactive_tenants(&self) -> Result<BTreeSet<Tenant>> {
        let policy = self.session.context().policy;
        let deactivate = || Box::pin(self.inactive.deactivate_all_idle_tenants());
        policy.run("deactivate tenants", deactivate).await
    }

    /// Activates these tenants in each of `collections`. The tenants stay active at least until the result is dropped.
    pub async fn activate_tenants_in_collections(
        &self,
        collections: &[Arc<InactiveTenants>],
        tenants: &[Tenant],
    ) -> Result<Vec<TenantsInUse>> {
        let policy = self.session.context().policy;
        let mut in_use = Vec::new();
        for inactive in collections {
            let activate = || Box::pin(inactive.activate_and_hold_tenants(tenants));
            in_use.extend(policy.run("activate tenants", activate).await?);
        }
        Ok(in_use)
    }
}
