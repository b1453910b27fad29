//! Lets a stage work on every tenant of the target, although few of those that end inactive are active at a time.

use std::collections::BTreeSet;
use std::sync::Arc;

use crate::commands::live::obligations::definition::active;
use crate::commands::live::tenants::WINDOW;
use crate::commands::live::tenants::activation::TenantsToActivate;
use crate::commands::live::tenants::inactive::{InactiveTenants, TenantsInUse};
use crate::commands::receiver::Target;
use crate::error::Result;
use crate::model::Tenant;

impl Target<'_> {
    /// The tenants for [`Target::with_active`]: first all that are active anyway, then the job's inactive ones, a few in
    /// each window. Each window is sorted, and none is empty.
    pub async fn windows(&self) -> Result<Vec<Vec<Tenant>>> {
        if !self.definition.has_tenants()? {
            return Ok(vec![vec![Tenant::NONE]]);
        }
        let inactive = Vec::from_iter(self.inactive_tenants().await?);
        let mut first = active(&self.session.at(&self.client).tenants(&self.name).await?);
        first.retain(|tenant| inactive.binary_search(tenant).is_err());
        first.sort();
        let mut windows = Vec::from_iter((!first.is_empty()).then_some(first));
        windows.extend(inactive.chunks(WINDOW).map(<[Tenant]>::to_vec));
        Ok(windows)
    }

    /// Does `work` while these tenants are active. Calls must not be nested. After an error the tenants stay active until
    /// the job continues or is cancelled.
    pub async fn with_active<T>(
        &self,
        tenants: &[Tenant],
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        if self.inactive.is_empty() {
            return work.await;
        }
        self.session.stop.check()?;
        let policy = self.session.context().policy;
        let activate = || Box::pin(self.inactive.activate(tenants));
        let in_use = policy.run("activate tenants", activate).await?;
        let done = work.await?;
        drop(in_use);
        let deactivate = || self.inactive.deactivate(tenants);
        policy.run("deactivate tenants", deactivate).await?;
        Ok(done)
    }

    /// The tenants that a reader of the whole target must activate.
    pub async fn to_activate(&self) -> Result<TenantsToActivate> {
        Ok(TenantsToActivate {
            tenants: self.inactive_tenants().await?,
            folder: self.folder.clone(),
        })
    }

    /// The job's tenants that are inactive between two stages.
    pub async fn inactive_tenants(&self) -> Result<BTreeSet<Tenant>> {
        let policy = self.session.context().policy;
        let deactivate = || Box::pin(self.inactive.deactivate_all());
        policy.run("deactivate tenants", deactivate).await
    }

    /// The number of objects in each of these inactive tenants.
    pub async fn count_inactive(&self, tenants: &[Tenant]) -> Result<Vec<(Tenant, u64)>> {
        let mut counts = Vec::new();
        for window in tenants.chunks(WINDOW) {
            let count = self.session.at(&self.client).counts_of(&self.name, window);
            counts.extend(self.with_active(window, count).await?);
        }
        Ok(tenants.iter().cloned().zip(counts).collect())
    }

    /// Activates tenants in these collections, at least until the result is dropped.
    pub async fn activate(
        &self,
        collections: &[Arc<InactiveTenants>],
        tenants: &[Tenant],
    ) -> Result<Vec<TenantsInUse>> {
        let (policy, mut in_use) = (self.session.context().policy, Vec::new());
        for inactive in collections {
            let activate = || Box::pin(inactive.activate(tenants));
            in_use.extend(policy.run("activate tenants", activate).await?);
        }
        Ok(in_use)
    }
}
