//! The alias that `--switch-alias` points at the target. Once it leads there, applications write to the target.

use crate::commands::earlier::Earlier;
use crate::commands::live::server::ServerHandle;
use crate::commands::receiver::Target;
use crate::commands::session::Session;
use crate::error::{Error, Kind, Result};
use crate::event::Event;
use crate::job::{Pass, Phase};
use crate::model::{CollectionName, Definition};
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

/// The error for a job that would overwrite or delete a target that is in use.
pub(in crate::commands) fn alias_in_use(alias: &str, target: &CollectionName) -> Error {
    Error::new(
        Kind::Mismatch,
        format!(
            "alias `{alias}` already leads to `{target}`, so applications may have written to it"
        ),
    )
    .with_kept(format!("`{target}` was not changed"))
    .with_hint(
        "another copy would undo their changes; if you want that, point the alias elsewhere first",
    )
}

/// For an alias that leads to the target: refuses to continue a job that has passes left, because they overwrite without
/// looking. A job switches the alias only after them, so somebody else has done it.
pub(in crate::commands) fn check_not_switched_early(
    earlier: &Earlier,
    alias: &str,
    previous: Option<&str>,
    (target, definition): (&CollectionName, &Definition),
) -> Result<()> {
    if !earlier.continues() {
        return Ok(());
    }
    let job = earlier.folder.open_store()?.job;
    let has_passes_left = match job.phase {
        Phase::Planned | Phase::Preparing => true,
        // The phase stays until the first of the last stages has ended.
        Phase::Moving(pass) => {
            job.open_lanes().next().is_some()
                || pass == Pass::Objects && !definition.references()?.is_empty()
        }
        Phase::Finishing | Phase::Done(_) => false,
    };
    if !has_passes_left {
        return Ok(());
    }
    let place = previous.map_or("elsewhere".to_owned(), |it| format!("back to `{it}`"));
    Err(alias_in_use(alias, target).with_hint(format!(
        "the {} is incomplete, so point the alias {place}; a resume may then undo what applications have written to `{target}`, so back that up first",
        earlier.state.spec.identity.noun()
    )))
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
