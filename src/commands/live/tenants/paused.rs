//! Deactivates active tenants of a target for a moment. They are recorded first, so that the next run or `jobs cancel`
//! activates them after a crash. No call retries, and each may be repeated.

use crate::commands::live::tenants::change::{deactivate, switch};
use crate::commands::live::tenants::presence::with_status;
use crate::error::Result;
use crate::journal::JobFolder;
use crate::model::CollectionName;
use crate::weaviate::{Client, TenantStatus};

/// Deactivates these tenants until [`end`] is called. No earlier pause may be open.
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

/// Activates the tenants that any run of the job has paused.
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

/// The tenants that the job must still activate.
pub(crate) fn recorded(folder: &JobFolder, name: &CollectionName) -> Result<Vec<String>> {
    let text = folder.text(&file_of(name))?.unwrap_or_default();
    Ok(text.lines().map(str::to_owned).collect())
}

fn file_of(name: &CollectionName) -> String {
    JobFolder::file_about("paused", name.as_str())
}
