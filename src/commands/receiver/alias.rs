//! The alias that `--switch-alias` points at the target.

use crate::commands::live::server::ServerHandle;
use crate::commands::receiver::Target;
use crate::commands::session::Session;
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::model::CollectionName;
use crate::retry::Policy;
use crate::weaviate::{Client, Collection};

/// The collection that an alias leads to, if the alias exists. Refuses the name of a collection.
pub(in crate::commands) async fn look_up_alias(
    session: &Session,
    client: &Client,
    alias: &str,
) -> Result<Option<CollectionName>> {
    let alias = CollectionName::parse(alias)?;
    if let Collection::Found(_) = session.at(client).collection(&alias).await? {
        let message = format!(
            "`{alias}` at {} is a collection and cannot become an alias",
            client.address()
        );
        return Err(Error::new(Kind::TargetRefused, message)
            .with_kept("nothing was changed")
            .with_hint("pass another name to --switch-alias"));
    }
    session.at(client).alias_target(&alias).await
}

impl Target<'_> {
    /// Points the alias at the target, in one step for applications.
    pub async fn switch_alias(&self, policy: &Policy, alias: &str) -> Result<()> {
        self.guard.check().await?;
        let (client, name) = (&self.client, &self.name);
        if let Err(error) = ServerHandle::new(policy, client)
            .point_alias(alias, name)
            .await
        {
            // Only the reply may be lost.
            let found = client.alias_target(&CollectionName::parse(alias)?).await;
            if !found.is_ok_and(|it| it.as_ref() == Some(name)) {
                return Err(error);
            }
        }
        let note = format!("alias `{alias}` now leads to `{name}`");
        self.session.reporter.event(&Event::Note(&note));
        Ok(())
    }
}
