//! Finds missing permissions before the first effect. The table is in docs/reference/permissions.md.

use crate::commands::session::Session;
use crate::error::{Error, Kind, Result};
use crate::weaviate::Client;

/// A step that a job takes with or after its first change on the server.
#[derive(Clone, Copy)]
pub(crate) enum Step {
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

impl Step {
    fn actions(self) -> &'static [&'static str] {
        match self {
            Step::CreateCollection => &["create_collections"],
            Step::DeleteCollection => &["delete_collections"],
            Step::CreateTenants => &["create_tenants"],
            Step::WriteObjects => &["create_data", "update_data"],
            Step::UpdateObjects => &["update_data"],
            Step::ActivateTenants => &["update_tenants"],
            Step::DeleteObjects => &["delete_data"],
            // Shards count as tenants.
            Step::BlockWrites => &["read_tenants", "update_tenants"],
            Step::ListShards => &["read_tenants"],
            Step::CreateAlias => &["create_aliases"],
            Step::SwitchAlias => &["update_aliases"],
        }
    }
}

/// Refuses a key that may not take one of the steps on the collection `name`; a dry run only warns. `None` stands for a
/// step that the job does not take.
pub(crate) async fn check(
    session: &Session,
    client: &Client,
    name: &str,
    steps: &[Option<Step>],
) -> Result<()> {
    let steps = steps.iter().flatten();
    let actions: Vec<_> = steps.flat_map(|step| step.actions()).copied().collect();
    if actions.is_empty() {
        return Ok(());
    }
    let lacking = session.at(client).lacking_actions(name, &actions).await?;
    if lacking.is_empty() {
        return Ok(());
    }
    let (address, lacking) = (client.address(), lacking.join(", "));
    let message = format!("the key for {address} lacks these permissions on `{name}`: {lacking}");
    if session.is_dry_run {
        session.warn(&message);
        return Ok(());
    }
    Err(Error::new(Kind::Unauthorised, message)
        .with_hint("grant the key the permissions listed in docs/reference/permissions.md"))
}

/// Warns if a list of collections may lack some, because the key may not read all.
pub(crate) async fn warn_of_hidden_collections(session: &Session, client: &Client) -> Result<()> {
    if session.at(client).may_hide_collections().await? {
        session.warn(&format!(
            "the key may read only some collections of {}; any others are left out",
            client.address()
        ));
    }
    Ok(())
}
