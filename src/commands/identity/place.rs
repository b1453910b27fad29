//! Checks the server's address before the identity of a collection: at another address, equal marks prove nothing.

use super::refused;
use crate::commands::session::Session;
use crate::error::{Error, Result};
use crate::job::JobKind;
use crate::journal::State;
use crate::retry::Policy;
use crate::weaviate::Client;

/// Refuses an address other than the job's, unless `--moved` is given.
pub(in crate::commands) fn check_address(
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
        Some(began) if began != here => Err(elsewhere(state, began, here)),
        _ => Ok(()),
    }
}

/// True if both clients connect to the same address. All names of this machine's loopback address count as equal.
pub(in crate::commands) fn is_same_address(one: &Client, two: &Client) -> bool {
    with_localhost(one.address()) == with_localhost(two.address())
}

/// True if the servers are proven to be different clusters: both name their nodes, and they have none in common. Only
/// this tells a collection from its copy on a server that was restored from a physical backup.
pub(in crate::commands) async fn are_different_clusters(
    policy: &Policy,
    one: &Client,
    two: &Client,
) -> Result<bool> {
    let one = policy
        .run("list the nodes", || one.node_addresses())
        .await?;
    let two = policy
        .run("list the nodes", || two.node_addresses())
        .await?;
    Ok(!one.is_empty() && !two.is_empty() && one.is_disjoint(&two))
}

/// The address with `localhost` instead of a loopback address. Other names are not resolved, because different servers
/// behind one proxy share an IP address.
fn with_localhost(address: &str) -> String {
    for host in ["127.0.0.1", "[::1]"] {
        if let Some((scheme, rest)) = address.split_once("://")
            && let Some(rest) = rest.strip_prefix(host)
            && (rest.is_empty() || rest.starts_with([':', '/']))
        {
            return format!("{scheme}://localhost{rest}");
        }
    }
    address.to_owned()
}

/// The error for a job that belongs to another server.
fn elsewhere(state: &State, began: &str, here: &str) -> Error {
    refused(
        state,
        &format!(
            "it belongs to `{}` at {began}, and this run connects to {here}",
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_addresses_become_localhost() {
        for (address, expected) in [
            ("http://127.0.0.1:8080", "http://localhost:8080"),
            ("https://[::1]/one", "https://localhost/one"),
            ("http://127.0.0.1", "http://localhost"),
            ("http://127.0.0.10:8080", "http://127.0.0.10:8080"),
            ("http://127.0.0.1.example", "http://127.0.0.1.example"),
        ] {
            assert_eq!(with_localhost(address), expected);
        }
    }
}
