//! Creates the aliases of a source for its target.
//!
//! An alias that leads to another collection is reported and not changed; moving an alias is the task of the `switch`
//! module.

use serde::{Deserialize, Serialize};

use crate::error::{Error, Kind, Result};
use crate::model::CollectionName;
use crate::printed::{PrintedCommand, Verb};
use crate::receiver::{RestoreOrCopyWording, Target};
use crate::session::Session;
use crate::weaviate::{Capability, Client, Collection, version_numbers};

/// True if Weaviate servers of this version support aliases.
pub(crate) fn version_supports_aliases(version: &str) -> bool {
    Capability::Aliases.is_in(version_numbers(version))
}

/// Fails if a collection has the name `alias`, which is meant to become an alias of the collection `name`. On an empty
/// server, an application that uses the alias creates such a collection. `other_server` is the address of the
/// server, if the connection flags of the running command lead to another one.
pub(crate) async fn refuse_collection_named_like_alias(
    session: &Session,
    client: &Client,
    alias: &str,
    name: &CollectionName,
    other_server: Option<&str>,
) -> Result<()> {
    let alias = CollectionName::parse(alias)?;
    let Collection::Found(_) = session.server_handle(client).collection(&alias).await? else {
        return Ok(());
    };
    let message = format!("a collection has the name of alias `{alias}` of `{name}`");
    let removal = PrintedCommand::of(Verb::Remove, &alias);
    let removal = other_server
        .into_iter()
        .fold(removal, PrintedCommand::on_server);
    let hint = format!(
        "if an application has created it and it holds nothing that you need, delete it with \
         `{removal}`, and run this command again"
    );
    Err(Error::new(Kind::TargetRefused, message).with_hint(hint))
}

/// The aliases of the source that a job could not create for its target, grouped by the reason.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SkippedAliases {
    /// The aliases that were not created because they already lead to another collection.
    pub taken: Vec<String>,
    /// The aliases that were not created because the server does not support aliases.
    pub unknown: Vec<String>,
}

impl SkippedAliases {
    /// Sentences for the report that name the aliases which were not created, one sentence for each reason.
    pub fn describe_for_report(&self) -> Vec<String> {
        let SkippedAliases { taken, unknown } = self;
        let mut sentences = Vec::new();
        if !taken.is_empty() {
            sentences.push(format!(
                "these aliases belong to other collections and were not changed: {}",
                taken.join(", ")
            ));
        }
        if !unknown.is_empty() {
            sentences.push(format!(
                "this server does not support aliases; these were not created: {}",
                unknown.join(", ")
            ));
        }
        sentences
    }
}

impl Target<'_> {
    /// Creates those of these aliases for the target that do not exist yet, and tells the user. Returns the aliases
    /// that cannot be created.
    pub async fn create_missing_aliases(&self, aliases: &[String]) -> Result<SkippedAliases> {
        let mut left = SkippedAliases::default();
        if !version_supports_aliases(&self.version) {
            left.unknown = aliases.to_vec();
            return Ok(left);
        }
        for alias in aliases {
            self.record_expected_alias(alias)?;
            if self.client.aliases().of(&self.name).await?.contains(alias) {
                continue;
            }
            if self.client.aliases().create(alias, &self.name).await? {
                self.session
                    .emit_note(&format!("created alias `{alias}` for `{}`", self.name));
            } else {
                refuse_collection_named_like_alias(
                    self.session,
                    &self.client,
                    alias,
                    &self.name,
                    self.server_address_if_copy(),
                )
                .await?;
                left.taken.push(alias.clone());
            }
        }
        Ok(left)
    }

    /// The address of the target's server if the job is a copy; `None` for a restore. A command that a copy prints
    /// needs this address, because the copy's connection flags lead to its source.
    fn server_address_if_copy(&self) -> Option<&str> {
        let is_copy = self.rules.words.verb == RestoreOrCopyWording::COPY.verb;
        is_copy.then(|| self.client.address())
    }
}
