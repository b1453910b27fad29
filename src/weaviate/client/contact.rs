//! Creates the client of a comparison, and lets the comparisons of one stage share their first contact with the server.
//!
//! A comparison has a client of its own, which opens connections and asks for the server's version and health. Several
//! comparisons at once would each do that, and a limit on connections would refuse them. So they use the connections of
//! the job's client, and only the first asks. After a failed request, each asks for the version and the readiness again.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use tokio::sync::OnceCell;

use super::Client;
use crate::error::Result;
use crate::sync::{Mutex, erased};

/// While comparisons share their contact, the client that has made it for all of them.
#[derive(Default)]
pub(super) struct ContactSlot(Mutex<Option<Arc<OnceCell<Client>>>>);

/// Makes the comparisons of one client share their first contact, until it is dropped.
pub(crate) struct SharedContact<'a>(&'a ContactSlot);

impl<'a> SharedContact<'a> {
    /// Sends nothing: the first comparison makes the contact.
    pub fn begin(client: &'a Client) -> Self {
        *client.contact.0.lock() = Some(Arc::default());
        SharedContact(&client.contact)
    }
}

impl Drop for SharedContact<'_> {
    fn drop(&mut self) {
        *self.0.0.lock() = None;
    }
}

/// A new client for the server of `client`, which may continue while replicas are missing.
pub(crate) fn new_client_for_comparison(client: &Client) -> BoxFuture<'_, Result<Client>> {
    erased(async move {
        let shared = client.contact.0.lock().clone();
        let Some(shared) = shared else {
            return client.new_allowing_degraded(client.is_successor.then_some(client));
        };
        let first = shared.get_or_try_init(|| make_contact(client)).await?;
        let mut new = client.new_allowing_degraded(Some(first))?;
        new.http.use_connections_of(&client.http);
        new.earlier_grpc.clone_from(&first.earlier_grpc);
        Ok(new)
    })
}

/// Asks for the server's version and health over the connections of `client`, and returns the client that has the answers.
async fn make_contact(client: &Client) -> Result<Client> {
    let mut first = client.new_allowing_degraded(None)?;
    first.http.use_connections_of(&client.http);
    first.meta().await?;
    first.check_ready().await?;
    // If gRPC fails, each comparison connects by itself, and uses REST if that fails too.
    if let Some(grpc) = client.grpc.get()
        && first.check_grpc(grpc).await.is_ok()
    {
        first.earlier_grpc = Some(grpc.clone());
    }
    Ok(first)
}
