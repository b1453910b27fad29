//! Distinguishes a collection from a later one with the same name, because a collection can be deleted and created
//! again at any time.

use serde::{Deserialize, Serialize};

use futures_util::future::BoxFuture;
use tokio::sync::RwLock;

use crate::error::{Kind, Reaction, Result};
use crate::model::{CollectionName, Definition, Key};
use crate::weaviate::client::Client;

/// The properties of a collection that never change, but are different after it is re-created.
///
/// Shard names are random each time a collection is created. In a collection with tenants, the shards are named after
/// the tenants and prove nothing. Then only the definition is compared, as well as when the key may not list shards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Incarnation {
    /// The shard names, sorted; empty if they prove nothing.
    pub shards: Vec<String>,
}

impl Incarnation {
    /// The incarnation of an existing collection. If a shard is on a node that is down, the result is a transient
    /// error.
    pub async fn of(
        client: &Client,
        name: &CollectionName,
        definition: &Definition,
    ) -> Result<Self> {
        let replicas = definition.replicas()?;
        let listed = if definition.has_tenants()? {
            None
        } else {
            match client.available_shards(name, replicas).await {
                // The key may not have permission to list shards.
                Err(error) if error.kind() == Kind::Unauthorised => None,
                // The server returns 404 while it creates or deletes a definition and its shards.
                Err(error)
                    if error.reaction() == Reaction::Permanent && error.unloaded().is_none() =>
                {
                    return Err(error.with_reaction(Reaction::Suspect));
                }
                shards => Some(shards?),
            }
        };
        if listed.is_none() {
            client
                .require_nodes_up_if_replicated(name, replicas)
                .await?;
        }
        let shards = listed.unwrap_or_default();
        client
            .find_added_replicas(name, definition, &shards)
            .await?;
        let shards = shards.into_iter().map(|shard| shard.name).collect();
        Ok(Incarnation { shards })
    }

    /// Writes the incarnation as one line of text.
    pub fn to_text(&self) -> String {
        self.shards.join(",")
    }

    /// Parses the line that [`Incarnation::to_text`] wrote.
    pub fn from_text(text: &str) -> Self {
        Incarnation {
            shards: text
                .split(',')
                .filter(|name| !name.is_empty())
                .map(str::to_owned)
                .collect(),
        }
    }
}

/// Recognises the collection that a job writes to. It checks that the collection was not replaced by another one.
pub trait Recognise: Send + Sync {
    /// Fails if the collection was replaced, or if nothing identifies it. Does nothing if the last check was a moment
    /// ago.
    fn check_if_stale(&self) -> BoxFuture<'_, Result<()>>;

    /// Called after a failed request: the next check really asks the server.
    fn distrust(&self);

    /// True if objects written by the job would help to recognise the collection later.
    fn wants_written(&self) -> bool;

    /// True if one of these objects is used to recognise the collection. Writing it changes what it is recognised by.
    fn knows_any(&self, keys: &mut dyn Iterator<Item = &Key>) -> bool;

    /// A writer holds this lock shared from its first request until [`Recognise::wrote`] returns, and starts no check
    /// in that time. A check that holds it exclusively cannot mistake the job's own writes for those of others.
    fn writes(&self) -> &RwLock<()>;

    /// Reports objects that the job has just written.
    fn wrote(&self, keys: Vec<Key>) -> BoxFuture<'_, Result<()>>;
}
