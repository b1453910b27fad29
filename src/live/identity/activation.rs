//! Identifies a collection by its witnesses in inactive tenants: activates a few of those tenants, checks the
//! witnesses, and deactivates the tenants again.
//!
//! This is only for a job that may activate tenants anyway. The tenants are recorded in the job's folder before they
//! are activated, so that a later attempt can deactivate them.

use super::{IdentityDoubt, IdentityMarks, IsSameCollection, identify_collection};
use crate::error::Result;
use crate::journal::JobFolder;
use crate::live::tenants::TENANTS_PER_WINDOW;
use crate::live::tenants::presence::fetch_tenants_with_status;
use crate::live::tenants::scope::TenantScope;
use crate::model::CollectionName;
use crate::retry::Policy;
use crate::weaviate::{Client, TenantStatus};

/// Decides whether the collection `name` is the one that a job has recorded in `marks`, with retries. If no witness in
/// an active tenant proves it, activates a few inactive tenants with witnesses for the time of a second check.
pub(crate) async fn identify_collection_activating_tenants(
    policy: &Policy,
    client: &Client,
    name: &CollectionName,
    marks: &IdentityMarks,
    folder: &JobFolder,
) -> Result<IsSameCollection> {
    let ask = || identify_collection(policy, client, name, marks);
    let same = ask().await?;
    if !matches!(
        same,
        IsSameCollection::Unknown(IdentityDoubt::Inactive(_) | IdentityDoubt::NotFound(..))
    ) {
        return Ok(same);
    }
    let tenants = marks.witness_tenant_names();
    let find = || fetch_tenants_with_status(client, name, &tenants, TenantStatus::Cold);
    let mut inactive = match policy.run("check tenants", find).await {
        // The collection that is there now may have no tenants.
        Err(error) if error.kind() == client.role().refused() => return Ok(same),
        inactive => inactive?,
    };
    inactive.truncate(TENANTS_PER_WINDOW);
    if inactive.is_empty() {
        return Ok(same);
    }
    let scope = TenantScope::new(policy, folder, client, name);
    scope.with_tenants_active(&inactive, ask()).await
}
