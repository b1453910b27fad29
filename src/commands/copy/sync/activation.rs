//! Activates the inactive tenants of a source and its standby, a few at a time.

use std::collections::BTreeSet;

use crate::commands::copy::sync::standby::Standby;
use crate::commands::copy::sync::tenants::TenantPair;
use crate::commands::live::tenants::scope::TenantScope;
use crate::commands::live::tenants::{TENANTS_PER_WINDOW, change};
use crate::error::Result;
use crate::model::{Key, ObjectId, Tenant};
use crate::weaviate::TenantStatus;

/// The maximum number of all tenants in a window. It is read again if one of them is deleted or deactivated meanwhile.
const MAX_TENANTS: usize = 64;

/// Consecutive tenants that are handled together. The windows of a collection cover all keys.
#[derive(Default)]
pub(super) struct Window {
    pub tenants: Vec<Tenant>,
    pub after: Option<Key>,
    pub until: Option<Key>,
}

/// Divides tenants so that few of each window need an activation.
pub(super) fn windows(
    tenants: BTreeSet<Tenant>,
    needs_activation: impl Fn(&Tenant) -> bool,
) -> Vec<Window> {
    let (mut windows, mut window, mut activated) = (Vec::new(), Window::default(), 0);
    for tenant in tenants {
        activated += usize::from(needs_activation(&tenant));
        let end = Key::of(ObjectId::MAX).in_tenant(&tenant);
        window.tenants.push(tenant);
        if activated == TENANTS_PER_WINDOW || window.tenants.len() == MAX_TENANTS {
            window.until = Some(end.clone());
            windows.push(std::mem::take(&mut window));
            (window.after, activated) = (Some(end), 0);
        }
    }
    windows.push(window);
    windows
}

/// Tenants that are active for a while.
#[derive(Default)]
pub(super) struct Activated {
    pub source: Vec<String>,
    pub standby: Vec<String>,
}

impl Standby<'_> {
    /// The tenants of a window for which this holds.
    pub fn tenants_in(
        &self,
        window: &Window,
        holds: impl Fn(&Tenant, TenantPair) -> bool,
    ) -> Vec<Tenant> {
        let is_wanted = |tenant: &&Tenant| {
            self.tenants
                .get(*tenant)
                .is_some_and(|it| holds(tenant, *it))
        };
        window.tenants.iter().filter(is_wanted).cloned().collect()
    }

    /// Activates tenants at both ends. Call [`Standby::deactivate`] afterwards, also after an error. The job records them, so
    /// that `jobs cancel` deactivates them after a kill.
    pub async fn activate(
        &self,
        source: &[Tenant],
        standby: &[Tenant],
        done: &mut Activated,
    ) -> Result<()> {
        let Some(folder) = self.folder else {
            return Ok(());
        };
        (done.source, done.standby) = (names(source), names(standby));
        let (policy, name) = (self.session.context().policy, &self.request.collection);
        TenantScope::new(&policy, folder, self.source, name)
            .activate_tenants(&done.source)
            .await?;
        TenantScope::new(&policy, folder, self.target, &self.request.name)
            .activate_tenants(&done.standby)
            .await
    }

    pub async fn deactivate(&self, done: Activated) -> Result<()> {
        if let Some(folder) = self.folder {
            let (policy, name) = (self.session.context().policy, &self.request.collection);
            TenantScope::new(&policy, folder, self.source, name)
                .deactivate_tenants_activated_by_job(&done.source)
                .await?;
            TenantScope::new(&policy, folder, self.target, &self.request.name)
                .deactivate_tenants_activated_by_job(&done.standby)
                .await?;
        }
        // The standby has the states of the source, whoever has activated its tenants or written to them.
        self.set_status(&done.standby, TenantStatus::Cold).await
    }

    /// Sets the status of tenants of the standby.
    pub async fn set_status(&self, tenants: &[String], status: TenantStatus) -> Result<()> {
        let states = change::pair_tenant_names_with_status(tenants, status);
        let (policy, name) = (self.session.context().policy, &self.request.name);
        let set = || change::set_tenant_states(self.target, name, &states);
        policy.run("set the status of tenants", set).await
    }
}

pub(super) fn names<'a>(tenants: impl IntoIterator<Item = &'a Tenant>) -> Vec<String> {
    tenants.into_iter().map(Tenant::to_string).collect()
}
