//! Explains why a collection accepts no writes: a shard is read-only. The error names the shard and how to make it
//! writable again.
//!
//! The server makes its shards read-only when its disk is nearly full, and does not reset them.

use crate::error::{Error, Result};
use crate::model::CollectionName;
use crate::weaviate::api::shards::ShardCalls;
use crate::weaviate::api::shards::ShardStatus;
use crate::weaviate::http::text::is_read_only;

/// The maximum number of shards that a message names.
const MAX_SHARDS_IN_MESSAGE: usize = 3;

impl ShardCalls<'_> {
    /// Returns the outcome of a write. If it failed because of a read-only shard, the error names the shard and what
    /// to do.
    pub(in crate::weaviate) async fn explain_read_only(
        self,
        name: &CollectionName,
        outcome: Result<()>,
    ) -> Result<()> {
        match outcome {
            Err(error) if is_read_only(error.message()) => {
                Err(self.add_read_only_shard_names(name, error).await)
            }
            outcome => outcome,
        }
    }

    async fn add_read_only_shard_names(self, name: &CollectionName, error: Error) -> Error {
        // If the key may not list shards, the hint does not contain their names.
        let found = self.read_only(name).await.unwrap_or_default();
        let remedy = |shard: &str| {
            format!(
                "free space on the server's disk if it is full; then set the shard ready: PUT {}/v1/schema/{name}/shards/{shard} {{\"status\":\"READY\"}}",
                self.client.address()
            )
        };
        let [first, ..] = &found[..] else {
            return error.with_hint(remedy("<SHARD>"));
        };
        let named: Vec<String> = found
            .iter()
            .take(MAX_SHARDS_IN_MESSAGE)
            .map(|shard| format!("`{shard}`"))
            .collect();
        let more = match found.len().saturating_sub(MAX_SHARDS_IN_MESSAGE) {
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let (noun, verb) = if found.len() == 1 {
            ("shard", "is")
        } else {
            ("shards", "are")
        };
        let list = named.join(", ");
        let hint = remedy(first);
        error
            .within(format!("{noun} {list}{more} of `{name}` {verb} read-only"))
            .with_hint(hint)
    }

    pub(crate) async fn read_only(self, name: &CollectionName) -> Result<Vec<String>> {
        let shards = self.states(name).await?.into_iter();
        let read_only = shards.filter(|shard| shard.status == ShardStatus::ReadOnly);
        Ok(read_only.map(|shard| shard.name).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sandbox::{Sandbox, Settings};
    use crate::weaviate::Role;
    use crate::weaviate::client::Client;

    #[tokio::test]
    async fn a_read_only_shard_is_named_with_the_call_that_sets_it_ready() {
        let sandbox = Sandbox::start(Settings::default()).await.unwrap();
        sandbox.store().fill("Article", 3, 2, 1);
        let client = Client::new(&sandbox.connection(), Role::Target).unwrap();
        let name = CollectionName::parse("Article").unwrap();
        let failed = || {
            Err(Error::transient(
                "cannot store: store is read-only due to: disk",
            ))
        };
        let hint = |error: &Error| error.hint().unwrap_or_default().to_owned();
        // The shard is writable again, but the hint is still given.
        let error = client
            .shards()
            .explain_read_only(&name, failed())
            .await
            .unwrap_err();
        assert!(hint(&error).contains("shards/<SHARD>"), "{error:?}");
        sandbox.store().set_read_only("Article", true);
        let shard = client.shards().read_only(&name).await.unwrap().remove(0);
        let error = client
            .shards()
            .explain_read_only(&name, failed())
            .await
            .unwrap_err();
        let words = format!("shard `{shard}` of `Article` is read-only: cannot store");
        assert!(error.message().starts_with(&words), "{error:?}");
        let call = format!("PUT {}/v1/schema/Article/shards/{shard}", client.address());
        assert!(hint(&error).contains(&call), "{error:?}");
        assert!(error.is_transient());
        let other = client
            .shards()
            .explain_read_only(&name, Err(Error::transient("busy")))
            .await;
        assert_eq!(other.unwrap_err().message(), "busy");
        sandbox.stop().await;
    }
}
