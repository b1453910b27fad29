//! Checks the server's address before the identity of a collection: at another address, equal marks prove nothing.

use super::refused;
use crate::commands::live::server::ServerHandle;
use crate::commands::session::Session;
use crate::error::{Error, Result};
use crate::job::JobKind;
use crate::journal::State;
use crate::retry::Policy;
use crate::weaviate::Client;

/// Refuses an address other than the job's, unless `--moved` is given.
pub(crate) fn check_address(session: &Session, state: &State, client: &Client) -> Result<()> {
    let here = client.address();
    match state.address.as_deref() {
        Some(began) if began != here && session.is_moved => {
            session.warn(&format!(
                "the job started at {began} and continues at {here}, because of --moved"
            ));
            Ok(())
        }
        Some(began) if began != here => Err(elsewhere(state, began, here)),
        _ => Ok(()),
    }
}

/// True if the servers are proven to be different clusters: both name their nodes, and they have none in common. Only
/// this tells a collection from its copy on a server that was restored from a physical backup.
pub(crate) async fn are_different_clusters(
    policy: &Policy,
    one: &Client,
    two: &Client,
) -> Result<bool> {
    let one = ServerHandle::new(policy, one).node_addresses().await?;
    let two = ServerHandle::new(policy, two).node_addresses().await?;
    Ok(!one.is_empty() && !two.is_empty() && one.is_disjoint(&two))
}

/// The error for a job that belongs to another server.
fn elsewhere(state: &State, began: &str, here: &str) -> Error {
    refused(
        state,
        &format!(
            "it belongs to `{}` at {began}, and this command connects to {here}",
            subject(state)
        ),
    )
    .with_hint(match state.spec.identity.kind {
        JobKind::Copy => format!(
            "name the server at {began}; pass --moved only if the same server now has the address {here}"
        ),
        _ => format!(
            "pass --url {began}; pass --moved only if the same server now has the address {here}"
        ),
    })
}

fn subject(state: &State) -> &str {
    let identity = &state.spec.identity;
    match identity.kind {
        JobKind::Restore | JobKind::Copy => &identity.target,
        _ => &identity.source,
    }
}
