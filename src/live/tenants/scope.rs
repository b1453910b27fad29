//! Activates inactive tenants for the duration of one piece of work, and deactivates them afterwards.
//!
//! `temporary_activation` records the tenants before they are activated, so that a crash cannot leave them active for
//! good. This module adds the retries: every request is retried.

use crate::error::Result;
use crate::journal::JobFolder;
use crate::live::server::ServerHandle;
use crate::live::tenants::temporary_activation;
use crate::model::CollectionName;
use crate::retry::Policy;
use crate::weaviate::{Client, TenantStatus};

/// Activates tenants of one collection for a piece of work and deactivates them afterwards, with retries. The
/// activations are recorded in the job's folder.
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

    /// Does `work` while `tenants` are active. Whether the work succeeds or fails, it then deactivates those tenants
    /// that this attempt or an interrupted one has activated.
    pub async fn with_tenants_active<T>(
        &self,
        tenants: &[String],
        work: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        // A tenant that the job has created may be active because it identifies the collection.
        let (created, mut own) = temporary_activation::split_off_created_tenants(
            self.folder,
            self.client,
            self.name,
            tenants,
        )?;
        if !created.is_empty() {
            let states = ServerHandle::new(self.policy, self.client).states_of(self.name, &created);
            let inactive = states
                .await?
                .into_iter()
                .filter(|it| it.status == TenantStatus::Cold);
            own.extend(inactive.map(|it| it.name));
        }
        self.activate_tenants(&own).await?;
        let outcome = work.await;
        self.undo_tenant_activations(&own).await?;
        outcome
    }

    /// Records and activates those of `tenants` that are inactive, with retries. This is the first half of
    /// `with_tenants_active`, for work that is not a single call.
    pub async fn activate_tenants(&self, tenants: &[String]) -> Result<()> {
        if tenants.is_empty() {
            return Ok(());
        }
        let activate = || {
            Box::pin(temporary_activation::record_and_activate_tenants(
                self.folder,
                self.client,
                self.name,
                tenants,
            ))
        };
        self.policy.run("activate tenants", activate).await
    }

    /// Deactivates those of `tenants` that the job has activated, with retries. This is the second half of
    /// `with_tenants_active`.
    pub async fn undo_tenant_activations(&self, tenants: &[String]) -> Result<()> {
        if tenants.is_empty() {
            return Ok(());
        }
        let deactivate = || {
            Box::pin(temporary_activation::undo_tenant_activations(
                self.folder,
                self.client,
                self.name,
                tenants,
            ))
        };
        self.policy.run("deactivate tenants", deactivate).await
    }
}
