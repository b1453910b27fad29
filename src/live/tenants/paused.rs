//! Pauses tenants: deactivates active tenants of a target for a moment, so that the training of a vector compression
//! leaves them out.
//!
//! The tenants are recorded first, so that the next attempt or `jobs cancel` activates them after a crash. No call
//! retries, and each may be repeated.

use crate::error::Result;
use crate::journal::{Encoding, FilePerCollection, JobFolder, JobRecord, OnDamage, OnRestart};
use crate::live::tenants::change::{change_status_skipping_deleted_tenants, deactivate_if_active};
use crate::live::tenants::presence::fetch_tenants_with_status;
use crate::model::CollectionName;
use crate::weaviate::{Client, TenantStatus};

/// The record of the tenants of one collection that the job has deactivated for a moment and must activate again.
const PAUSED_TENANTS: JobRecord<FilePerCollection, Vec<String>> = JobRecord {
    file: FilePerCollection::Topic("paused"),
    encoding: Encoding::LINES,
    on_restart: OnRestart::Dropped,
    on_damage: OnDamage::Delete {
        consequence: Some("some tenants may then stay inactive"),
    },
};

/// Records these tenants as paused, and deactivates them until [`activate_paused_tenants`] is called. Any earlier pause
/// in the collection must have ended, because its record is overwritten.
pub(crate) async fn pause_tenants(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<()> {
    if tenants.is_empty() {
        return Ok(());
    }
    let record = PAUSED_TENANTS.in_folder(folder, name.as_str());
    record.save(&tenants.to_vec())?;
    deactivate_if_active(client, name, tenants).await
}

/// Activates the tenants of a collection that any attempt of the job has paused (deactivated for a moment), and empties
/// their record.
pub(crate) async fn activate_paused_tenants(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
) -> Result<()> {
    let tenants = paused_tenants(folder, name)?;
    if tenants.is_empty() {
        return Ok(());
    }
    let from = TenantStatus::Cold;
    let to = TenantStatus::Hot;
    let inactive = fetch_tenants_with_status(client, name, &tenants, from).await?;
    change_status_skipping_deleted_tenants(client, name, inactive, from, to).await?;
    PAUSED_TENANTS.in_folder(folder, name.as_str()).clear()
}

/// The tenants of a collection that the job has paused (deactivated for a moment) and must still activate.
pub(crate) fn paused_tenants(folder: &JobFolder, name: &CollectionName) -> Result<Vec<String>> {
    let tenants = PAUSED_TENANTS.in_folder(folder, name.as_str()).read()?;
    Ok(tenants.unwrap_or_default())
}
