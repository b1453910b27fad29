//! A window: the few inactive tenants that one lane activates together in order to read them.
//!
//! Opening a window records, activates and counts its tenants and checks their replicas, and closing it deactivates
//! them. `activation` decides which tenants may form a window. The window takes the first few of them, and then more for
//! as long as the counts show that its tenants are small.

use std::collections::BTreeMap;

use crate::error::Result;
use crate::journal::JobFolder;
use crate::live::handle::{CollectionHandle, Fields};
use crate::live::quantizers;
use crate::live::tenants::visits::WindowVisitor;
use crate::live::tenants::window_size::WindowSize;
use crate::live::tenants::{TENANTS_PER_WINDOW, temporary_activation};
use crate::model::Tenant;

/// The smallest number of tenants by which a window grows. Smaller steps are not worthwhile, because each step takes
/// three round trips.
const MIN_GROWTH: usize = TENANTS_PER_WINDOW / 2;

/// The few inactive tenants that one lane activates together in order to read them.
pub(super) struct TenantWindow {
    /// The tenants that are activated together, sorted.
    pub tenants: Vec<Tenant>,
    /// The number of objects in each tenant of the window right after its activation. A tenant that could not be
    /// counted has no entry.
    pub counts: BTreeMap<Tenant, u64>,
    /// The next inactive tenants after those of the window, sorted. The window takes some of them if its own tenants
    /// turn out to be small.
    candidates: Vec<Tenant>,
    size: WindowSize,
    /// The total number of objects in its tenants at which the window takes no further tenants.
    enough_objects: u64,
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
    /// Creates a window of exactly these tenants, which never grows. The tenants are not activated yet.
    pub fn new(tenants: Vec<Tenant>) -> Self {
        TenantWindow {
            tenants,
            counts: BTreeMap::new(),
            candidates: Vec::new(),
            size: WindowSize::default(),
            enough_objects: 0,
            is_active: false,
            is_unseen: true,
            is_checked: false,
        }
    }

    /// Creates a window of as many of the first `tenants` as `size` allows. On activation, the window takes more of the
    /// remaining tenants for as long as its own turn out to be small, until they hold `enough_objects`.
    pub fn new_growable(mut tenants: Vec<Tenant>, size: WindowSize, enough_objects: u64) -> Self {
        TenantWindow {
            candidates: tenants.split_off(size.count_fitting_tenants(&tenants)),
            size,
            enough_objects,
            ..TenantWindow::new(tenants)
        }
    }

    /// Activates the tenants of the window, unless they are known to be active. The first successful call also hands
    /// the tenants to the `visitor`, checks their replicas, and records whether their vector compression is trained.
    pub async fn activate_and_check_replicas(
        &mut self,
        live: &CollectionHandle,
        folder: &JobFolder,
        visitor: Option<&WindowVisitor>,
    ) -> Result<()> {
        if !self.is_active {
            Box::pin(self.activate_and_fill(live, folder)).await?;
            self.is_active = true;
        }
        if !self.is_checked {
            if let Some(visitor) = visitor {
                visitor.send_and_await_check(self.tenants.clone()).await?;
            }
            live.new_object_source(Fields::KeysOverRest, self.tenants.clone())
                .check_replica_is_complete()
                .await?;
            Box::pin(quantizers::record_activated_tenants_training(
                live,
                folder,
                &self.tenants,
            ))
            .await?;
            self.is_checked = true;
        }
        Ok(())
    }

    /// Activates the tenants of the window and counts their objects. For as long as the counts leave room, adds further
    /// candidates to the window and activates them too.
    async fn activate_and_fill(
        &mut self,
        live: &CollectionHandle,
        folder: &JobFolder,
    ) -> Result<()> {
        // After a failure, the window does not grow any more.
        let mut candidates = std::mem::take(&mut self.candidates);
        let mut active = 0;
        loop {
            let names = self.tenant_names().split_off(active);
            let counts = temporary_activation::activate_and_count_objects(
                folder,
                &live.client,
                &live.name,
                &names,
            )
            .await?;
            self.size.mark_small_tenants(&counts);
            self.counts.extend(counts);
            active = self.tenants.len();
            let fitting = self
                .size
                .count_fitting_tenants(self.tenants.iter().chain(&candidates));
            let more = fitting.saturating_sub(active);
            if more < MIN_GROWTH || self.counts.values().sum::<u64>() >= self.enough_objects {
                return Ok(());
            }
            self.tenants.extend(candidates.drain(..more));
        }
    }

    /// Deactivates those tenants of the window that the job has activated.
    pub async fn deactivate(&self, live: &CollectionHandle, folder: &JobFolder) -> Result<()> {
        temporary_activation::undo_tenant_activations(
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
