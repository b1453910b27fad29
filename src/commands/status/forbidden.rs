//! The problem of `status` about archived collections that the API key may no longer read.
//!
//! The server leaves them out of its list, so they would look deleted. No backup can save them any more.

use super::context::StatusContext;
use super::finding::{Finding, join_first_few_names};
use super::server::ServerState;
use crate::error::Result;
use crate::live::permissions;
use crate::model::CollectionName;
use crate::printed::{Flag, PrintedCommand, Verb};
use crate::session::Session;
use crate::weaviate::Client;

impl ServerState {
    /// Records in `forbidden` those of the `archived` collections that the server does not list, and that the key may not
    /// read.
    pub async fn record_forbidden_collections(
        &mut self,
        session: &Session,
        client: &Client,
        mut archived: Vec<CollectionName>,
    ) -> Result<()> {
        archived.retain(|it| !self.has_collection_or_alias(it.as_str()));
        let is_empty = self.schemas.is_empty();
        if !archived.is_empty()
            && permissions::may_have_unlisted_collections(session, client, is_empty).await?
        {
            let forbidden = permissions::forbidden_collections(session, client, archived).await?;
            self.forbidden = forbidden.iter().map(ToString::to_string).collect();
        }
        Ok(())
    }
}

impl StatusContext<'_> {
    /// The problem, if there is one, about the selected collections that the key may no longer read.
    pub fn forbidden_collections_problem(&self) -> Option<Finding> {
        let names = Vec::from_iter(self.server?.forbidden.iter().map(String::as_str));
        if names.is_empty() {
            return None;
        }
        let message = format!(
            "archived, but the key may no longer read: {}",
            join_first_few_names(&names)
        );
        let flags = &self.request.remedy_flags;
        let retire = PrintedCommand::new(Verb::Prune)
            .operands(&names)
            .with([Flag::Retire])
            .with(flags.from.clone())
            .with(flags.label.clone());
        let remedy = format!(
            "give the key its permissions back; or, if no more backups are wanted, {}, or delete \
             the archives with `{retire}`",
            self.advice_to_exclude(&names)
        );
        Some(Finding::problem("backups", message, remedy).with_collections(&names))
    }
}
