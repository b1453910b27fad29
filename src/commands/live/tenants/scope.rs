//! Does some work with inactive tenants active. They are recorded first, and every request is retried.

use crate::commands::live::server::ServerHandle;
use crate::commands::live::tenants::owed;
use crate::error::Result;
use crate::journal::JobFolder;
use crate::model::CollectionName;
use crate::retry::Policy;
use crate::weaviate::{Client, TenantStatus};

/// The tenants of one collection, and the job that must deactivate those that it activates.
pub(crate) struct TenantScope<'a> {
    policy: &'a Policy,
    folder: &'a JobFolder,
    client: &'a Client,
    name: &'a CollectionName,
}

impl<'a> TenantScope<'a> {
    pub fn new(
        policy: &'a Policy,
        folder: &'a JobFolder,
        client: &'a Client,
        name: &'a CollectionName,
    ) -> Self {
        TenantScope {
            policy,
            folder,
            client,
            name,
        }
    }

    /// Does `work` while these tenants are active. However it ends, deactivates those of them that this run or an
    /// interrupted one has activated.
    pub async fn with_active<T>(
        &self,
        tenants: &[String],
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        // A tenant that the job has created may be active because it identifies the collection.
        let (created, mut own) = owed::split_created(self.folder, self.client, self.name, tenants)?;
        if !created.is_empty() {
            let states = ServerHandle::new(self.policy, self.client).states_of(self.name, &created);
            let inactive = states
                .await?
                .into_iter()
                .filter(|it| it.status == TenantStatus::Cold);
            own.extend(inactive.map(|it| it.name));
        }
        self.enter(&own).await?;
        let outcome = work.await;
        self.leave(&own).await?;
        outcome
    }

    /// The first half of [`TenantScope::with_active`], for work that is not one call.
    pub async fn enter(&self, tenants: &[String]) -> Result<()> {
        if tenants.is_empty() {
            return Ok(());
        }
        let activate = || Box::pin(owed::activate(self.folder, self.client, self.name, tenants));
        self.policy.run("activate tenants", activate).await
    }

    /// The second half.
    pub async fn leave(&self, tenants: &[String]) -> Result<()> {
        if tenants.is_empty() {
            return Ok(());
        }
        let deactivate = || {
            Box::pin(owed::deactivate_own(
                self.folder,
                self.client,
                self.name,
                tenants,
            ))
        };
        self.policy.run("deactivate tenants", deactivate).await
    }
}
