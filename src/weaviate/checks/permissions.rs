//! Checks the permissions of a key. A server with roles silently omits from its lists what the key may not read. A
//! request for a single name is refused, whether the thing exists or not.

use std::sync::atomic::Ordering::Relaxed;

use reqwest::StatusCode;
use serde::Deserialize;

use crate::error::{AdvisedOption, Error, Kind, Reaction, Result};
use crate::model::{CollectionName, Definition, matches_glob};
use crate::weaviate::Capability;
use crate::weaviate::client::Client;

/// A tenant name that is unlikely to match any pattern in a permission.
const UNMATCHED_TENANT_NAME: &str = "ELYSIACTL_no_such_tenant";

/// A collection name that is unlikely to match any pattern in a permission.
const UNMATCHED_COLLECTION_NAME: &str = "ELYSIACTL_no_such_collection";

const READ_COLLECTIONS: &str = "read_collections";

/// The checks of what the key may see and do.
#[derive(Clone, Copy)]
pub struct PermissionChecks<'a> {
    pub(in crate::weaviate) client: &'a Client,
}

impl PermissionChecks<'_> {
    /// Like [`Client::collections`], for callers that would take an empty list for an empty server. Fails if the server
    /// hides its collections because no key was sent.
    pub(crate) async fn collections_unless_hidden(self) -> Result<Vec<Definition>> {
        let listed = self.client.collections().await;
        let may_hide = match &listed {
            Ok(all) => all.is_empty(),
            // Weaviate 1.28 sends an empty reply in the place of the list.
            Err(error) => error.reaction() == Reaction::Suspect,
        };
        if may_hide && !self.client.http.sends_key() {
            match self
                .client
                .get(&format!("schema/{UNMATCHED_COLLECTION_NAME}"))
                .await
            {
                Err(error) if error.kind() == Kind::Unauthorised => {
                    let address = self.client.address();
                    let message =
                        format!("{address} hides its collections from callers without a key");
                    return Err(Error::new(Kind::Unauthorised, message).with_hint_of(&error));
                }
                asked => drop(asked?),
            }
        }
        listed
    }

    /// Refuses a key without permission to read all tenants, because its list of tenants may be incomplete or empty.
    pub async fn check_sees_tenants(self, name: &CollectionName) -> Result<()> {
        // The tenant does not exist, or the server does not support the request (1.27, which has no roles either).
        let asked = self
            .client
            .get(&format!("schema/{name}/tenants/{UNMATCHED_TENANT_NAME}"))
            .await;
        asked.map(drop).map_err(|error| match error.kind() {
            Kind::Unauthorised => Error::new(
                Kind::Unauthorised,
                format!("the key has no permission to see all tenants of `{name}`: {error}"),
            )
            .with_hint(
                self.client
                    .http
                    .hint_to_grant("read_tenants on all tenants, or select tenants with --tenant"),
            )
            .advising(&[AdvisedOption::Tenant]),
            _ => error,
        })
    }

    /// Refuses a key without permission to read the objects of a collection, whether the collection exists or not.
    pub async fn check_reads_objects(self, name: &CollectionName) -> Result<()> {
        let path = format!("objects?class={name}&limit=0");
        self.client.get(&path).await.map(drop)
    }

    /// True if the key may read every alias of the collection, as far as the server reports its permissions.
    pub async fn sees_aliases(self, name: &CollectionName) -> Result<bool> {
        Ok(self
            .collections_with_hidden_aliases(&[name])
            .await?
            .is_empty())
    }

    /// Those of the collections of which the key may not read every alias, as far as the server reports its permissions.
    pub(crate) async fn collections_with_hidden_aliases(
        self,
        names: &[&CollectionName],
    ) -> Result<Vec<CollectionName>> {
        if names.is_empty() || !self.client.aliases().are_supported().await? {
            return Ok(Vec::new());
        }
        let known = &self.client.answers;
        if self.client.is_successor
            && known.has_no_roles.load(Relaxed)
            && !known.are_doubted.load(Relaxed)
        {
            return Ok(Vec::new());
        }
        let rights = self.permissions_of_key().await?;
        known.has_no_roles.store(rights.is_empty(), Relaxed);
        let is_hidden = |name: &&CollectionName| {
            !rights.is_empty() && !rights.iter().any(|right| right.reads_aliases_of(name))
        };
        Ok(names.iter().copied().filter(is_hidden).cloned().collect())
    }

    /// True if the server reports that the key may read only some collections.
    pub(crate) async fn may_hide_collections(self) -> Result<bool> {
        if self.client.http.key().is_none() {
            return Ok(false);
        }
        let rights = self.permissions_of_key().await?;
        let mut reads = rights.iter().filter(|it| it.action == READ_COLLECTIONS);
        Ok(reads.clone().next().is_some() && !reads.any(|it| is_wildcard(it.collection())))
    }

    /// The actions that the server's report of the key's permissions rules out for a collection. Empty in case of doubt.
    pub(crate) async fn actions_denied_to_key(
        self,
        name: &str,
        actions: &[&'static str],
    ) -> Result<Vec<&'static str>> {
        if self.client.http.key().is_none()
            || !Capability::CurrentPermissions.is_in(self.client.version())
        {
            return Ok(Vec::new());
        }
        let rights = self.permissions_of_key().await?;
        // The key has read a definition, so a report without this action is not complete.
        if !rights.iter().any(|it| it.action == READ_COLLECTIONS) {
            return Ok(Vec::new());
        }
        let lacks = |action: &&str| !rights.iter().any(|it| it.may_allow(action, name));
        Ok(actions.iter().copied().filter(lacks).collect())
    }

    /// The permissions of all roles of the key; none on a server without roles.
    async fn permissions_of_key(self) -> Result<Vec<Right>> {
        let reply = match self.client.get("users/own-info").await {
            Ok(reply) if reply.status == StatusCode::OK => reply,
            Err(error) if error.is_transient() => return Err(error),
            _ => return Ok(Vec::new()),
        };
        let own_info = serde_json::from_slice::<OwnInfo>(&reply.body).unwrap_or_default();
        let roles = own_info.roles.into_iter().flatten();
        Ok(roles.flat_map(|role| role.permissions).collect())
    }
}

/// The server's information about a key.
#[derive(Default, Deserialize)]
struct OwnInfo {
    roles: Option<Vec<Role>>,
}

#[derive(Deserialize)]
struct Role {
    #[serde(default)]
    permissions: Vec<Right>,
}

#[derive(Deserialize)]
struct Right {
    action: String,
    #[serde(
        alias = "aliases",
        alias = "collections",
        alias = "data",
        alias = "tenants"
    )]
    scope: Option<Scope>,
}

/// Patterns for what a permission applies to.
#[derive(Deserialize)]
struct Scope {
    alias: Option<String>,
    collection: Option<String>,
}

fn is_wildcard(pattern: &str) -> bool {
    matches!(pattern, "*" | ".*")
}

impl Right {
    fn collection(&self) -> &str {
        let pattern = self.scope.as_ref().and_then(|it| it.collection.as_deref());
        pattern.unwrap_or("*")
    }

    /// True if this permission may allow `action` on the collection `name`. False only if it certainly does not: the
    /// server reads a pattern as a regular expression.
    fn may_allow(&self, action: &str, name: &str) -> bool {
        let pattern = self.collection().replace(".*", "*").to_lowercase();
        let is_glob = |letter: char| letter.is_ascii_alphanumeric() || "_*".contains(letter);
        self.action == action
            && (!pattern.chars().all(is_glob) || matches_glob(&pattern, &name.to_lowercase()))
    }

    fn reads_aliases_of(&self, name: &CollectionName) -> bool {
        let has_every_alias = |scope: &Scope| scope.alias.as_deref().is_none_or(is_wildcard);
        self.action == "read_aliases"
            && self.scope.as_ref().is_some_and(has_every_alias)
            && matches_glob(&self.collection().replace(".*", "*"), name.as_str())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permission_is_needed_for_every_alias_of_the_collection() {
        let right = |text: &str| serde_json::from_str::<Right>(text).unwrap();
        let name = CollectionName::parse("Customer").unwrap();
        for (text, is_enough) in [
            (
                r#"{"action":"read_aliases","aliases":{"alias":"*","collection":"*"}}"#,
                true,
            ),
            (
                r#"{"action":"read_aliases","aliases":{"alias":"*","collection":"Cust.*"}}"#,
                true,
            ),
            (
                r#"{"action":"read_aliases","aliases":{"collection":"Customer"}}"#,
                true,
            ),
            (
                r#"{"action":"read_aliases","aliases":{"alias":"*","collection":"Order"}}"#,
                false,
            ),
            (
                r#"{"action":"read_aliases","aliases":{"alias":"News","collection":"*"}}"#,
                false,
            ),
            (
                r#"{"action":"create_aliases","aliases":{"alias":"*","collection":"*"}}"#,
                false,
            ),
            (
                r#"{"action":"read_collections","collections":{"collection":"*"}}"#,
                false,
            ),
        ] {
            assert_eq!(right(text).reads_aliases_of(&name), is_enough, "{text}");
        }
    }
}
