//! Pauses tenants: deactivates active tenants of a target for a moment, so that the training of a vector compression
//! leaves them out.
//!
//! The tenants are recorded first, so that the next attempt or `jobs cancel` activates them after a crash. No call
//! retries, and each may be repeated.

use crate::commands::live::tenants::change::{deactivate, switch};
use crate::commands::live::tenants::presence::with_status;
use crate::error::Result;
use crate::journal::JobFolder;
use crate::model::CollectionName;
use crate::weaviate::{Client, TenantStatus};

/// Records these tenants as paused, and deactivates them until [`end`] is called. Any earlier pause in the collection
/// must have ended, because its record is overwritten.
pub(crate) async fn begin(
    folder: &JobFolder,
    client: &Client,
    name: &CollectionName,
    tenants: &[String],
) -> Result<()> {
    if tenants.is_empty() {
        return Ok(());
    }
    folder.save(&file_of(name), tenants.join("\n").as_bytes())?;
    deactivate(client, name, tenants).await
}

/// Activates the tenants of a collection that any attempt of the job has paused (deactivated for a moment), and empties
/// their record.
pub(crate) async fn end(folder: &JobFolder, client: &Client, name: &CollectionName) -> Result<()> {
    let tenants = recorded(folder, name)?;
    if tenants.is_empty() {
        return Ok(());
    }
    let (from, to) = (TenantStatus::Cold, TenantStatus::Hot);
    let inactive = with_status(client, name, &tenants, from).await?;
    switch(client, name, inactive, from, to).await?;
    folder.save(&file_of(name), b"")
}

/// The tenants of a collection that the job has paused (deactivated for a moment) and must still activate.
pub(crate) fn recorded(folder: &JobFolder, name: &CollectionName) -> Result<Vec<String>> {
    let text = folder.text(&file_of(name))?.unwrap_or_default();
    Ok(text.lines().map(str::to_owned).collect())
}

/// The name of the file in the job's folder that lists the paused tenants of a collection.
fn file_of(name: &CollectionName) -> String {
    JobFolder::file_about("paused", name.as_str())
}
