//! Aliases: other names of collections, which applications can use.

use std::collections::BTreeMap;

use reqwest::StatusCode;
use serde::Deserialize;
use serde_json::json;

use crate::error::{Error, Kind, Reaction, Result};
use crate::model::CollectionName;
use crate::weaviate::api::calls::Collection;
use crate::weaviate::capabilities::Capability;
use crate::weaviate::http::client::Client;

#[derive(Deserialize)]
struct Alias {
    alias: String,
    class: String,
}

#[derive(Deserialize)]
struct Aliases {
    aliases: Option<Vec<Alias>>,
}

impl Client {
    /// False if the server's version has no aliases, and so neither their routes nor their permissions.
    pub(in crate::weaviate) async fn has_aliases(&self) -> Result<bool> {
        if self.version().version().is_none() {
            self.meta().await?;
        }
        Ok(Capability::Aliases.is_in(self.version()))
    }

    /// Every alias that the key may read, with its collection.
    pub(crate) async fn all_aliases(&self) -> Result<BTreeMap<String, String>> {
        let all = self.list_aliases("aliases").await?.into_iter();
        Ok(all.map(|it| (it.alias, it.class)).collect())
    }

    /// Lists the aliases at `path`. A server that has aliases always has their list, so "not found" means that a
    /// gateway hides it.
    async fn list_aliases(&self, path: &str) -> Result<Vec<Alias>> {
        let reply = self.get(path).await?;
        if reply.status != StatusCode::NOT_FOUND {
            let Aliases { aliases } = self.parse("list aliases", &reply)?;
            return Ok(aliases.unwrap_or_default());
        }
        if !self.has_aliases().await? {
            return Ok(Vec::new());
        }
        let message = format!(
            "{} does not allow listing aliases: {}",
            self.address(),
            reply.status
        );
        Err(Error::new(Kind::Unauthorised, message)
            .with_reaction(Reaction::Forbidden)
            .with_hint("let the gateway in front of the server pass on `/v1/aliases`"))
    }

    /// The aliases of the collection that this key sees, and the reason if some may be missing.
    pub(crate) async fn visible_aliases(
        &self,
        name: &CollectionName,
    ) -> Result<(Vec<String>, Option<String>)> {
        match self.aliases(name).await {
            Ok(aliases) => {
                let sees_all = self.sees_aliases(name).await?;
                let why = || format!("the key lacks the permission read_aliases for `{name}`");
                Ok((aliases, (!sees_all).then(why)))
            }
            Err(error) if error.is_transient() => Err(error),
            // The key may have no permission to list them.
            Err(error) => Ok((Vec::new(), Some(error.to_string()))),
        }
    }

    /// The aliases of a collection, sorted. Servers before 1.32 do not have aliases.
    pub async fn aliases(&self, name: &CollectionName) -> Result<Vec<String>> {
        let all = self.list_aliases(&format!("aliases?class={name}")).await?;
        let ours = all.into_iter().filter(|alias| alias.class == name.as_str());
        let mut names: Vec<String> = ours.map(|alias| alias.alias).collect();
        names.sort();
        Ok(names)
    }

    /// The collection that an alias leads to, even if that is deleted; `None` if there is no such alias.
    pub async fn alias_target(&self, alias: &CollectionName) -> Result<Option<CollectionName>> {
        let reply = self.get(&format!("aliases/{alias}")).await?;
        if reply.status == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        let found: Alias = self.parse("show an alias", &reply)?;
        CollectionName::parse(&found.class).map(Some)
    }

    /// Creates an alias. True if it now refers to this collection, false if the name is taken.
    pub async fn make_alias(&self, alias: &str, name: &CollectionName) -> Result<bool> {
        if self
            .aliases(name)
            .await?
            .iter()
            .any(|existing| existing == alias)
        {
            return Ok(true);
        }
        self.create_alias(alias, name).await
    }

    /// Creates an alias that the collection does not have yet. False if the name is taken.
    pub(crate) async fn create_alias(&self, alias: &str, name: &CollectionName) -> Result<bool> {
        let body = json!({"alias": alias, "class": name.as_str()});
        let reply = self.post("aliases", &body).await;
        match reply.and_then(|reply| self.expect_json("create an alias", &reply)) {
            // The status is 422 if an alias has the name, and 500 if a collection has it.
            Err(error) if error.message().contains("already exists") => Ok(false),
            created => created.map(|()| true),
        }
    }

    /// Points an alias at a collection, in one step for applications that use it. Creates it if it is missing.
    pub async fn point_alias(&self, alias: &str, name: &CollectionName) -> Result<()> {
        let path = format!("aliases/{alias}");
        let reply = self.put(&path, &json!({"class": name.as_str()})).await?;
        if reply.status != StatusCode::NOT_FOUND {
            return self.expect_json("change an alias", &reply);
        }
        if self.make_alias(alias, name).await? {
            return Ok(());
        }
        if let Collection::Found(_) = self.collection(&CollectionName::parse(alias)?).await? {
            let message = format!("a collection has the name of alias `{alias}` of `{name}`");
            return Err(self.refusal_error(message).with_hint(
                "if an application has created it and it holds nothing that you need, delete it, and run this command again with --resume",
            ));
        }
        // Another program has created the alias in this moment; the next attempt changes it.
        Err(Error::transient(format!(
            "alias `{alias}` was just created"
        )))
    }
}
