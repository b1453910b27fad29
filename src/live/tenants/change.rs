//! Sends the requests that activate and deactivate tenants on the server.
//!
//! Nothing is recorded here: a caller that changes a state only for a while must record the tenant first, so that the
//! change can be undone after a crash. No call retries, and each may be repeated.

use std::collections::HashSet;

use crate::error::Result;
use crate::live::tenants::presence::fetch_tenants_with_status;
use crate::model::CollectionName;
use crate::weaviate::{Client, TenantState, TenantStatus};

/// The most tenants whose states are set without first listing their present states. For so few tenants, the listing
/// would save no request.
const STATES_SET_UNSEEN: usize = 200;

/// Sets the states of tenants on the server, and fails if one of the tenants is deleted. Each state must be the
/// tenant's final one, unless the caller has recorded the tenant so that the change can be undone.
pub(crate) async fn set_tenant_states(
    client: &Client,
    name: &CollectionName,
    states: &[TenantState],
) -> Result<()> {
    client.tenants().set_states(name, states).await
}

/// Sets the states of tenants like [`set_tenant_states`], when most tenants may have the wanted state already. If the
/// list is long, only the tenants whose state differs are changed, because a request changes at most 100 tenants and
/// the whole cluster must agree on each request.
pub(crate) async fn set_differing_tenant_states(
    client: &Client,
    name: &CollectionName,
    mut states: Vec<TenantState>,
) -> Result<()> {
    if states.len() > STATES_SET_UNSEEN {
        let now: HashSet<TenantState> =
            client.tenants().list_all(name).await?.into_iter().collect();
        states.retain(|it| !now.contains(it));
    }
    set_tenant_states(client, name, &states).await
}

/// Deactivates those of `tenants` that are active, no matter who has activated them.
pub(super) async fn deactivate_if_active(
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<()> {
    let active = fetch_tenants_with_status(client, name, tenants, TenantStatus::Hot).await?;
    change_status_skipping_deleted_tenants(
        client,
        name,
        active,
        TenantStatus::Hot,
        TenantStatus::Cold,
    )
    .await
}

/// Changes the status of tenants that applications may delete meanwhile. If the server refuses the request and some of
/// the tenants are gone or no longer have the status `from`, the request is repeated without those.
pub(super) async fn change_status_skipping_deleted_tenants(
    client: &Client,
    name: &CollectionName,
    mut tenants: Vec<String>,
    from: TenantStatus,
    to: TenantStatus,
) -> Result<()> {
    loop {
        let error =
            match set_tenant_states(client, name, &pair_tenants_with_status(&tenants, to)).await {
                Err(error) if error.kind() == client.role().refused() => error,
                done => return done,
            };
        match fetch_tenants_with_status(client, name, &tenants, from).await {
            Ok(left) if left.len() < tenants.len() => tenants = left,
            _ => return Err(error),
        }
    }
}

/// Pairs the name of each tenant with the same `status`, as the requests that create or change tenants need it.
pub(crate) fn pair_tenants_with_status(
    tenants: impl IntoIterator<Item = impl ToString>,
    status: TenantStatus,
) -> Vec<TenantState> {
    let names = tenants.into_iter().map(|it| it.to_string());
    names.map(|name| TenantState { name, status }).collect()
}
