//! Identifies a collection whose witnesses are all in inactive tenants: activates a few of them and deactivates them
//! again.
//!
//! Only for a job that may activate tenants anyway. The tenants are recorded before they are activated.

use super::{Doubt, Marks, Same, look};
use crate::commands::live::obligations;
use crate::error::Result;
use crate::journal::JobFolder;
use crate::model::CollectionName;
use crate::retry::Policy;
use crate::weaviate::{Client, TenantStatus};

/// The maximum number of tenants that are activated at the same time.
const MAX_ACTIVATED: usize = 8;

/// Identifies the collection. Activates the tenants of the oldest witnesses only if no other witness can be checked.
pub(crate) async fn ask_activating(
    policy: &Policy,
    client: &Client,
    name: &CollectionName,
    marks: &Marks,
    folder: &JobFolder,
) -> Result<Same> {
    let ask = || look(client, name, marks);
    let same = policy.run("check the collection", ask).await?;
    if !matches!(same, Same::Unknown(Doubt::Inactive(_))) {
        return Ok(same);
    }
    let mut tenants: Vec<String> = Vec::new();
    for tenant in marks.witnesses.iter().filter_map(|it| it.key.tenant.name()) {
        if tenants.len() < MAX_ACTIVATED && !tenants.iter().any(|known| known == tenant) {
            tenants.push(tenant.to_owned());
        }
    }
    let states = policy.run("check tenants", || client.states_of(name, &tenants));
    let inactive: Vec<String> = states
        .await?
        .into_iter()
        .filter(|tenant| tenant.status == TenantStatus::Cold)
        .map(|tenant| tenant.name)
        .collect();
    if inactive.is_empty() {
        return Ok(same);
    }
    let activate = || obligations::activate(folder, client, name, &inactive);
    let owed = policy.run("activate tenants", activate).await?;
    let same = policy.run("check the collection", ask).await;
    let put_back = || obligations::deactivate(client, name, &inactive);
    policy.run("deactivate tenants", put_back).await?;
    folder.discharge(&owed)?;
    same
}
