//! Finds the permissions that an API key lacks before a job makes its first change on the server.
//!
//! So a job is refused at its start, and does not stop halfway. Each command lists the steps that it will take, and
//! this module knows which Weaviate permissions each step needs. The table for users is in
//! `docs/permissions.md`.

use crate::error::{Error, Kind, Reaction, Result};
use crate::model::CollectionName;
use crate::session::Session;
use crate::weaviate::Client;

/// A step that needs permissions on the server, and that a job takes with or after its first change there.
#[derive(Clone, Copy)]
pub(crate) enum StepNeedingPermission {
    CreateCollection,
    DeleteCollection,
    CreateTenants,
    WriteObjects,
    UpdateObjects,
    DeleteObjects,
    ActivateTenants,
    BlockWrites,
    ListShards,
    CreateAlias,
    SwitchAlias,
}

impl StepNeedingPermission {
    /// The names of the Weaviate permissions (RBAC actions) that an API key needs for this step.
    fn required_permissions(self) -> &'static [&'static str] {
        match self {
            StepNeedingPermission::CreateCollection => &["create_collections"],
            StepNeedingPermission::DeleteCollection => &["delete_collections"],
            StepNeedingPermission::CreateTenants => &["create_tenants"],
            StepNeedingPermission::WriteObjects => &["create_data", "update_data"],
            StepNeedingPermission::UpdateObjects => &["update_data"],
            StepNeedingPermission::ActivateTenants => &["update_tenants"],
            StepNeedingPermission::DeleteObjects => &["delete_data"],
            // Weaviate's permissions treat shards as tenants.
            StepNeedingPermission::BlockWrites => &["read_tenants", "update_tenants"],
            StepNeedingPermission::ListShards => &["read_tenants"],
            StepNeedingPermission::CreateAlias => &["create_aliases"],
            StepNeedingPermission::SwitchAlias => &["update_aliases"],
        }
    }
}

/// Fails if the API key lacks a permission for one of the `steps` on the collection `name`; a dry run only warns.
/// `None` in the list stands for a step that the job does not take.
pub(crate) async fn check_api_key_permissions(
    session: &Session,
    client: &Client,
    name: &str,
    steps: &[Option<StepNeedingPermission>],
) -> Result<()> {
    let steps = steps.iter().flatten();
    let actions: Vec<_> = steps
        .flat_map(|step| step.required_permissions())
        .copied()
        .collect();
    if actions.is_empty() {
        return Ok(());
    }
    let lacking = session
        .server_handle(client)
        .actions_denied_to_key(name, &actions)
        .await?;
    if lacking.is_empty() {
        return Ok(());
    }
    let address = client.address();
    let lacking = lacking.join(", ");
    let message = format!("the key for {address} lacks these permissions on `{name}`: {lacking}");
    if session.is_dry_run {
        session.warn(&message);
        return Ok(());
    }
    Err(Error::new(Kind::Unauthorised, message)
        .with_hint("grant the key the permissions listed in `elysiactl help -k permissions`"))
}

/// Warns if the server's list of collections may be incomplete, because the API key may read only some collections.
pub(crate) async fn warn_of_hidden_collections(session: &Session, client: &Client) -> Result<()> {
    if session.server_handle(client).may_hide_collections().await? {
        session.warn(&format!(
            "the key may read only some collections of {}; any others are left out",
            client.address()
        ));
    }
    Ok(())
}

/// True if the server may have collections that its list leaves out. A key that has lost its last permission reports
/// none, so a list that `is_empty` is doubted too.
pub(crate) async fn may_have_unlisted_collections(
    session: &Session,
    client: &Client,
    is_empty: bool,
) -> Result<bool> {
    if is_empty {
        return Ok(true);
    }
    session.server_handle(client).may_hide_collections().await
}

/// Returns those of the `unlisted` collections that the key may not read. The server does not say whether they exist.
pub(crate) async fn forbidden_collections(
    session: &Session,
    client: &Client,
    unlisted: Vec<CollectionName>,
) -> Result<Vec<CollectionName>> {
    let mut forbidden = Vec::new();
    for name in unlisted {
        match session.server_handle(client).collection(&name).await {
            Ok(_) => {}
            Err(error) if error.reaction() == Reaction::Forbidden => forbidden.push(name),
            Err(error) => return Err(error),
        }
    }
    Ok(forbidden)
}
