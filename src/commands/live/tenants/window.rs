//! A window: the few inactive tenants that one lane activates together in order to read them.
//!
//! Opening a window records and activates its tenants and checks their replicas, and closing it deactivates them.
//! `activation` decides which tenants form a window.

use crate::commands::live::handle::{CollectionHandle, Fields};
use crate::commands::live::quantizers;
use crate::commands::live::tenants::temporary_activation;
use crate::error::Result;
use crate::journal::JobFolder;
use crate::model::Tenant;

/// The few inactive tenants that one lane activates together in order to read them.
pub(super) struct TenantWindow {
    /// The tenants that are activated together, sorted.
    pub tenants: Vec<Tenant>,
    /// True if the tenants of the window are known to be active. It is reset after a failed read, because the job or an
    /// application may have deactivated them.
    pub is_active: bool,
    /// True until the first page with objects has been read from the tenants of the window.
    pub is_unseen: bool,
    /// True once a check has found no stale replica among the tenants of the window. The server repairs replicas only
    /// while their tenants are active.
    is_checked: bool,
}

impl TenantWindow {
    pub fn new(tenants: Vec<Tenant>) -> Self {
        TenantWindow {
            tenants,
            is_active: false,
            is_unseen: true,
            is_checked: false,
        }
    }

    /// Activates the tenants of the window, unless they are known to be active. Until it has succeeded once, it also
    /// checks their replicas and records whether their vector compression is trained.
    pub async fn activate_tenants_and_check_replicas(
        &mut self,
        live: &CollectionHandle,
        folder: &JobFolder,
    ) -> Result<()> {
        if !self.is_active {
            temporary_activation::record_and_activate_tenants(
                folder,
                &live.client,
                &live.name,
                &self.tenant_names(),
            )
            .await?;
            self.is_active = true;
        }
        if !self.is_checked {
            live.new_object_source(Fields::KeysOverRest, self.tenants.clone())
                .check_replica()
                .await?;
            Box::pin(quantizers::record_training_of_activated_tenants(
                live,
                folder,
                &self.tenants,
            ))
            .await?;
            self.is_checked = true;
        }
        Ok(())
    }

    /// Deactivates those tenants of the window that the job has activated.
    pub async fn deactivate(&self, live: &CollectionHandle, folder: &JobFolder) -> Result<()> {
        temporary_activation::undo_tenant_activations_of_job(
            folder,
            &live.client,
            &live.name,
            &self.tenant_names(),
        )
        .await
    }

    fn tenant_names(&self) -> Vec<String> {
        self.tenants.iter().map(Tenant::to_string).collect()
    }
}
