//! Activates the inactive tenants of a source and its standby, a few at a time.

use std::collections::BTreeSet;

use crate::commands::copy::sync::standby::Standby;
use crate::commands::copy::sync::tenants::TenantPair;
use crate::error::Result;
use crate::listing::versions::{VersionReader, Versions};
use crate::live::tenants::scope::TenantScope;
use crate::live::tenants::{TENANTS_PER_WINDOW, change};
use crate::model::{Key, Tenant};
use crate::weaviate::TenantStatus;

/// The most tenants in a window, active ones included. The limit keeps it cheap to read a window again when one of its
/// tenants is deleted or deactivated.
const MAX_TENANTS: usize = 64;

/// Consecutive tenants that are handled together. The windows of a collection cover all keys.
#[derive(Default)]
pub(super) struct Window {
    pub tenants: Vec<Tenant>,
    pub after: Option<Key>,
    pub until: Option<Key>,
}

impl Window {
    /// Returns a reader of those `versions` that belong to this window.
    pub fn reader_of<'a>(&self, versions: &'a Versions) -> VersionReader<'a> {
        versions.reader_for_range(self.after.clone(), self.until.clone())
    }
}

/// Divides tenants into consecutive windows, each with only a few tenants that need to be activated.
pub(super) fn divide_into_windows(
    tenants: BTreeSet<Tenant>,
    needs_activation: impl Fn(&Tenant) -> bool,
) -> Vec<Window> {
    let mut windows = Vec::new();
    let mut window = Window::default();
    let mut activated = 0;
    for tenant in tenants {
        activated += usize::from(needs_activation(&tenant));
        let end = Key::last_in(&tenant);
        window.tenants.push(tenant);
        if activated == TENANTS_PER_WINDOW || window.tenants.len() == MAX_TENANTS {
            window.until = Some(end.clone());
            windows.push(std::mem::take(&mut window));
            window.after = Some(end);
            activated = 0;
        }
    }
    windows.push(window);
    windows
}

/// The names of the tenants that a sync has activated for one window, in the source and in the standby.
#[derive(Default)]
pub(super) struct ActivatedNames {
    pub source: Vec<String>,
    pub standby: Vec<String>,
}

impl Standby<'_> {
    /// Returns the tenants of a window for which the condition `holds` is true.
    pub fn filter_tenants_of_window(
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

    /// Activates the given tenants in the source and in the standby, and stores their names in `done`. Call
    /// [`Standby::deactivate_at_both_ends`] afterwards, also after an error. The job records the tenants, so
    /// that `jobs cancel` deactivates them after a kill.
    pub async fn activate_at_both_ends(
        &self,
        source: &[Tenant],
        standby: &[Tenant],
        done: &mut ActivatedNames,
    ) -> Result<()> {
        let Some(folder) = self.folder else {
            return Ok(());
        };
        done.source = tenant_names(source);
        done.standby = tenant_names(standby);
        let policy = self.session.context().policy;
        let name = &self.request.collection;
        TenantScope::new(&policy, folder, self.source, name)
            .activate_tenants(&done.source)
            .await?;
        TenantScope::new(&policy, folder, self.target, &self.request.name)
            .activate_tenants(&done.standby)
            .await
    }

    pub async fn deactivate_at_both_ends(&self, done: ActivatedNames) -> Result<()> {
        if let Some(folder) = self.folder {
            let policy = self.session.context().policy;
            let name = &self.request.collection;
            TenantScope::new(&policy, folder, self.source, name)
                .undo_tenant_activations(&done.source)
                .await?;
            TenantScope::new(&policy, folder, self.target, &self.request.name)
                .undo_tenant_activations(&done.standby)
                .await?;
        }
        // Deactivate the tenants even if others have used them meanwhile, because the standby must have the tenant
        // states of the source.
        self.set_tenant_status(&done.standby, TenantStatus::Cold)
            .await
    }

    /// Sets the status of tenants of the standby.
    pub async fn set_tenant_status(&self, tenants: &[String], status: TenantStatus) -> Result<()> {
        let states = change::pair_tenants_with_status(tenants, status);
        let policy = self.session.context().policy;
        let name = &self.request.name;
        let set = || change::set_tenant_states(self.target, name, &states);
        policy.run("set the status of tenants", set).await
    }
}

pub(super) fn tenant_names<'a>(tenants: impl IntoIterator<Item = &'a Tenant>) -> Vec<String> {
    tenants.into_iter().map(Tenant::to_string).collect()
}
