//! Activates inactive tenants for a while.

use crate::commands::live::tenants::record::TenantRecord;
use crate::error::Result;
use crate::journal::{JobFolder, Obligation};
use crate::model::CollectionName;
use crate::weaviate::{Client, Role, TenantState, TenantStatus};

/// Activates tenants. The job records them first, so that the next run or `jobs cancel` deactivates them after a crash. May be
/// repeated.
pub(crate) async fn activate(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<Obligation> {
    let owed = Obligation::WokenTenants {
        url: client.address().to_owned(),
        collection: name.to_string(),
        tenants: tenants.to_vec(),
    };
    if tenants.is_empty() {
        return Ok(owed);
    }
    // A job has a record of its own for the tenants that it keeps inactive in a target.
    if client.role() == Role::Source || TenantRecord::read(folder, name)?.tenants.is_empty() {
        folder.save_obligation(&owed)?;
    }
    let active = tenants.iter().map(|name| TenantState {
        name: name.clone(),
        status: TenantStatus::Hot,
    });
    let active: Vec<TenantState> = active.collect();
    client.set_tenants(name, &active).await?;
    Ok(owed)
}

/// Deactivates tenants that a job has activated. Skips those that are not active: somebody may have changed them since.
pub(crate) async fn deactivate(
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<usize> {
    let states = client.states_of(name, tenants).await?;
    let active: Vec<TenantState> = states
        .into_iter()
        .filter(|tenant| tenant.status == TenantStatus::Hot)
        .map(|tenant| TenantState {
            status: TenantStatus::Cold,
            ..tenant
        })
        .collect();
    client.set_tenants(name, &active).await?;
    Ok(active.len())
}
