//! Decides what a sync does with each tenant of a source and its standby.

use std::collections::BTreeMap;

use crate::commands::copy::CopyOptions;
use crate::live::source::Inactive;
use crate::model::Tenant;
use crate::weaviate::TenantStatus;

/// What a sync does with a tenant.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Treatment {
    /// The standby gets the objects that the source has in this tenant.
    Follow,
    /// The source no longer has the tenant, so it is deleted from the standby.
    Delete,
    /// The tenant is inactive, and its objects stay as they are.
    Skip,
    /// The tenant is not selected, or was created or deleted during the sync.
    Ignore,
    /// The API key may not see the tenant in the source, so it stays as it is.
    Hidden,
}

/// The states of one tenant in source and standby, and what the sync does with it.
#[derive(Clone, Copy, Debug)]
pub(super) struct TenantPair {
    pub source: Option<TenantStatus>,
    pub standby: Option<TenantStatus>,
    pub treatment: Treatment,
    /// True if the tenant's objects in the standby are listed and checked for writes of other programs.
    pub lists_standby: bool,
}

impl TenantPair {
    pub fn new(
        request: &CopyOptions,
        tenant: &Tenant,
        [source, standby]: [Option<TenantStatus>; 2],
        may_activate: bool,
    ) -> Self {
        let wakes = may_activate && request.inactive == Inactive::Activate;
        let is_listable = may_activate || standby.is_none_or(|it| it == TenantStatus::Hot);
        let treatment = match source {
            _ if !request.selects_tenant(tenant.as_str()) => Treatment::Ignore,
            None => Treatment::Delete,
            Some(TenantStatus::Hot) if is_listable => Treatment::Follow,
            Some(TenantStatus::Cold) if wakes => Treatment::Follow,
            Some(_) => Treatment::Skip,
        };
        let lists_standby = match treatment {
            Treatment::Follow | Treatment::Delete => standby.is_some() && is_listable,
            Treatment::Skip => standby == Some(TenantStatus::Hot),
            Treatment::Ignore | Treatment::Hidden => false,
        };
        TenantPair {
            source,
            standby,
            treatment,
            lists_standby,
        }
    }

    /// True if the sync must activate the tenant in the source to read it.
    pub fn needs_source_activation(self) -> bool {
        self.treatment == Treatment::Follow && self.source != Some(TenantStatus::Hot)
    }

    pub fn is_inactive_in_standby(self) -> bool {
        self.standby
            .is_some_and(|status| status != TenantStatus::Hot)
    }
}

/// Pairs the tenants of source and standby by name, and decides what the sync does with each. Unless it `may_activate`,
/// it skips those that would have to be activated.
pub(super) fn pair_tenants_by_name(
    request: &CopyOptions,
    [source, standby]: [BTreeMap<Tenant, TenantStatus>; 2],
    may_activate: bool,
) -> BTreeMap<Tenant, TenantPair> {
    let pair = |tenant: &Tenant| {
        let states = [source.get(tenant).copied(), standby.get(tenant).copied()];
        (
            tenant.clone(),
            TenantPair::new(request, tenant, states, may_activate),
        )
    };
    source.keys().chain(standby.keys()).map(pair).collect()
}
