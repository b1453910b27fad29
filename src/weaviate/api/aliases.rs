//! Aliases: other names of collections, which applications can use.

use std::collections::BTreeMap;

use reqwest::StatusCode;
use serde::Deserialize;
use serde_json::json;

use crate::error::{Error, Kind, Reaction, Result};
use crate::model::CollectionName;
use crate::weaviate::api::calls::Collection;
use crate::weaviate::capabilities::Capability;
use crate::weaviate::client::Client;

#[derive(Deserialize)]
struct Alias {
    alias: String,
    class: String,
}

#[derive(Deserialize)]
struct AliasList {
    aliases: Option<Vec<Alias>>,
}

/// The calls that read, create and move aliases.
#[derive(Clone, Copy)]
pub struct AliasCalls<'a> {
    pub(in crate::weaviate) client: &'a Client,
}

impl AliasCalls<'_> {
    /// False if the server's version has no aliases, and so neither their routes nor their permissions.
    pub(in crate::weaviate) async fn are_supported(self) -> Result<bool> {
        if self.client.version().version().is_none() {
            self.client.meta().await?;
        }
        Ok(Capability::Aliases.is_in(self.client.version()))
    }

    /// Every alias that the key may read, with its collection.
    pub(crate) async fn all(self) -> Result<BTreeMap<String, String>> {
        let all = self.list_at("aliases").await?.into_iter();
        Ok(all.map(|it| (it.alias, it.class)).collect())
    }

    /// Lists the aliases at `path`. A server that has aliases always has their list, so "not found" means that a
    /// gateway hides it.
    async fn list_at(self, path: &str) -> Result<Vec<Alias>> {
        let reply = self.client.get(path).await?;
        if reply.status != StatusCode::NOT_FOUND {
            let AliasList { aliases } = self.client.parse("list aliases", &reply)?;
            return Ok(aliases.unwrap_or_default());
        }
        if !self.are_supported().await? {
            return Ok(Vec::new());
        }
        let message = format!(
            "{} does not allow listing aliases: {}",
            self.client.address(),
            reply.status
        );
        Err(Error::new(Kind::Unauthorised, message)
            .with_reaction(Reaction::Forbidden)
            .with_hint("let the gateway in front of the server pass on `/v1/aliases`"))
    }

    /// The aliases of the collection that this key sees, and the reason if some may be missing.
    pub(crate) async fn visible_of(
        self,
        name: &CollectionName,
    ) -> Result<(Vec<String>, Option<String>)> {
        match self.of(name).await {
            Ok(aliases) => {
                let sees_all = self.client.permissions().sees_aliases(name).await?;
                let why = || format!("the key lacks the permission read_aliases for `{name}`");
                Ok((aliases, (!sees_all).then(why)))
            }
            Err(error) if error.is_transient() => Err(error),
            // The key may have no permission to list them.
            Err(error) => Ok((Vec::new(), Some(error.to_string()))),
        }
    }

    /// True if an alias leads to the collection, so that applications may use it, or if the key cannot rule that out.
    pub(crate) async fn may_lead_to(self, name: &CollectionName) -> Result<bool> {
        let (aliases, unlisted) = self.visible_of(name).await?;
        Ok(!aliases.is_empty() || unlisted.is_some())
    }

    /// The aliases of a collection, sorted. Servers before 1.32 do not have aliases.
    pub async fn of(self, name: &CollectionName) -> Result<Vec<String>> {
        let all = self.list_at(&format!("aliases?class={name}")).await?;
        let ours = all.into_iter().filter(|alias| alias.class == name.as_str());
        let mut names: Vec<String> = ours.map(|alias| alias.alias).collect();
        names.sort();
        Ok(names)
    }

    /// The collection that an alias leads to, even if that is deleted; `None` if there is no such alias.
    pub async fn target_of(self, alias: &CollectionName) -> Result<Option<CollectionName>> {
        let reply = self.client.get(&format!("aliases/{alias}")).await?;
        if reply.status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        let found: Alias = self.client.parse("show an alias", &reply)?;
        CollectionName::parse(&found.class).map(Some)
    }

    /// Creates an alias. True if it now refers to this collection, false if the name is taken.
    pub async fn create_if_missing(self, alias: &str, name: &CollectionName) -> Result<bool> {
        if self
            .of(name)
            .await?
            .iter()
            .any(|existing| existing == alias)
        {
            return Ok(true);
        }
        self.create(alias, name).await
    }

    /// Creates an alias that the collection does not have yet. False if the name is taken.
    pub(crate) async fn create(self, alias: &str, name: &CollectionName) -> Result<bool> {
        let body = json!({"alias": alias, "class": name.as_str()});
        let reply = self.client.post("aliases", &body).await;
        match reply.and_then(|reply| self.client.expect_json("create an alias", &reply)) {
            // The status is 422 if an alias has the name, and 500 if a collection has it.
            Err(error) if error.message().contains("already exists") => Ok(false),
            created => created.map(|()| true),
        }
    }

    /// Points an alias at a collection, in one step for applications that use it. Creates it if it is missing.
    pub async fn point(self, alias: &str, name: &CollectionName) -> Result<()> {
        let path = format!("aliases/{alias}");
        let reply = self
            .client
            .put(&path, &json!({"class": name.as_str()}))
            .await?;
        if reply.status != StatusCode::NOT_FOUND {
            return self.client.expect_json("change an alias", &reply);
        }
        if self.create_if_missing(alias, name).await? {
            return Ok(());
        }
        if let Collection::Found(_) = self
            .client
            .collection(&CollectionName::parse(alias)?)
            .await?
        {
            let message = format!("a collection has the name of alias `{alias}` of `{name}`");
            return Err(self.client.http.refusal_error(message).with_hint(
                "if an application has created it and it holds nothing that you need, delete it, and run this command again with --resume",
            ));
        }
        // Another program has created the alias in this moment; the next attempt changes it.
        Err(Error::transient(format!(
            "alias `{alias}` was just created"
        )))
    }
}
