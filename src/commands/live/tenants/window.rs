//! The inactive tenants that one lane has activated to read them.

use crate::commands::live::handle::{Fields, Handle};
use crate::commands::live::quantizers;
use crate::commands::live::tenants::owed;
use crate::error::Result;
use crate::journal::JobFolder;
use crate::model::Tenant;

pub(super) struct Window {
    /// Sorted.
    pub tenants: Vec<Tenant>,
    /// False after a failure: the job or an application may have deactivated them.
    pub is_active: bool,
    /// True until a page of the window was read.
    pub is_unseen: bool,
    /// True once no replica of its tenants is seen to be stale. They are repaired only while they are active.
    is_checked: bool,
}

impl Window {
    pub fn of(tenants: Vec<Tenant>) -> Self {
        Window {
            tenants,
            is_active: false,
            is_unseen: true,
            is_checked: false,
        }
    }

    pub async fn open(&mut self, live: &Handle, folder: &JobFolder) -> Result<()> {
        if !self.is_active {
            owed::activate(folder, &live.client, &live.name, &self.names()).await?;
            self.is_active = true;
        }
        if !self.is_checked {
            live.source(Fields::ListedKeys, self.tenants.clone())
                .check_replica()
                .await?;
            Box::pin(quantizers::add_activated(live, folder, &self.tenants)).await?;
            self.is_checked = true;
        }
        Ok(())
    }

    pub async fn close(&self, live: &Handle, folder: &JobFolder) -> Result<()> {
        owed::deactivate_own(folder, &live.client, &live.name, &self.names()).await
    }

    fn names(&self) -> Vec<String> {
        self.tenants.iter().map(Tenant::to_string).collect()
    }
}
