//! Checks that a resumed job talks to the server on which it has started, and tells two clusters apart.
//!
//! The address is checked before the identity of a collection. At another address, equal shard names and witnesses
//! prove nothing, because a server that was restored from a physical backup has them too.

use super::cannot_continue_error;
use crate::error::{Error, Result};
use crate::journal::State;
use crate::live::server::ServerHandle;
use crate::recorded::RecordedJob;
use crate::retry::Policy;
use crate::session::Session;
use crate::weaviate::Client;

/// Refuses to continue a job at another server address than the one it has recorded. With `--moved`, only warns.
pub(crate) fn check_server_address_unchanged(
    session: &Session,
    state: &State,
    client: &Client,
) -> Result<()> {
    let here = client.address();
    match state.address.as_deref() {
        Some(began) if began != here && session.is_moved => {
            session.warn(&format!(
                "the job started at {began} and continues at {here}, because of --moved"
            ));
            Ok(())
        }
        Some(began) if began != here => Err(other_server_error(state, began, here)),
        _ => Ok(()),
    }
}

/// True if two servers are proven to be different clusters: both report the addresses of their nodes, and they have
/// none in common. Only this check tells a collection from its copy on a server that was restored from a physical
/// backup.
pub(crate) async fn are_different_clusters(
    policy: &Policy,
    one: &Client,
    two: &Client,
) -> Result<bool> {
    let one = ServerHandle::new(policy, one).node_addresses().await?;
    let two = ServerHandle::new(policy, two).node_addresses().await?;
    Ok(!one.is_empty() && !two.is_empty() && one.is_disjoint(&two))
}

/// The error for a job that has started at the server address `began`, when the command connects to the address `here`.
fn other_server_error(state: &State, began: &str, here: &str) -> Error {
    cannot_continue_error(
        state,
        &format!(
            "it belongs to `{}` at {began}, and this command connects to {here}",
            state.collection()
        ),
    )
    .with_hint(if RecordedJob::of(state).kind().has_source_server() {
        format!(
            "name the server at {began}; pass --moved only if the same server now has the \
             address {here}"
        )
    } else {
        format!(
            "pass --url {began}; pass --moved only if the same server now has the address {here}"
        )
    })
}
