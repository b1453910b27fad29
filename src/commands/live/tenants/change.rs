//! Changes the states of tenants on the server. Nothing is recorded here, no call retries, and each may be repeated.

use crate::commands::live::tenants::presence::with_status;
use crate::error::Result;
use crate::model::CollectionName;
use crate::weaviate::{Client, TenantState, TenantStatus};

/// Fails if one of the tenants is deleted. Each state must be final, or the caller has recorded the tenant.
pub(crate) async fn set(
    client: &Client,
    name: &CollectionName,
    states: &[TenantState],
) -> Result<()> {
    client.set_tenants(name, states).await
}

/// Deactivates those of these tenants that are active, whoever has activated them.
pub(super) async fn deactivate(
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<()> {
    let active = with_status(client, name, tenants, TenantStatus::Hot).await?;
    switch(client, name, active, TenantStatus::Hot, TenantStatus::Cold).await
}

/// Like [`set`], for tenants that applications may delete. The server then refuses the request, and it is repeated for the
/// others.
pub(super) async fn switch(
    client: &Client,
    name: &CollectionName,
    mut tenants: Vec<String>,
    from: TenantStatus,
    to: TenantStatus,
) -> Result<()> {
    loop {
        let error = match set(client, name, &states(&tenants, to)).await {
            Err(error) if error.kind() == client.role().refused() => error,
            done => return done,
        };
        match with_status(client, name, &tenants, from).await {
            Ok(left) if left.len() < tenants.len() => tenants = left,
            _ => return Err(error),
        }
    }
}

/// These tenants, all with the same status.
pub(crate) fn states(
    tenants: impl IntoIterator<Item = impl ToString>,
    status: TenantStatus,
) -> Vec<TenantState> {
    let names = tenants.into_iter().map(|it| it.to_string());
    names.map(|name| TenantState { name, status }).collect()
}
