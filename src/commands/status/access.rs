//! The findings of `status` about roles and users that were backed up and have all vanished from the server.

use super::context::StatusContext;
use super::finding::Finding;
use super::recovery::run_with_access;
use crate::catalog::RunRecord;
use crate::commands::access::{self, losses, stored};
use crate::commands::inventory::describe;
use crate::commands::inventory::points::restore_of_archive;
use crate::commands::session::Session;
use crate::model::AccessRules;
use crate::printed::{Flag, PrintedCommand};
use crate::weaviate::Client;

impl StatusContext<'_> {
    /// One problem for each run of whose roles and users the server has none, unless that was accepted. A server without
    /// collections, or with an unfinished restore, has a problem of its own, whose remedy brings them too.
    pub async fn vanished_access_findings(
        &self,
        session: &Session,
        client: &Client,
    ) -> Vec<Finding> {
        let Some((overview, server)) = self.overview.zip(self.server) else {
            return Vec::new();
        };
        let is_recovering = server.collections.is_empty() || !self.unfinished_targets.is_empty();
        if self.request.is_narrowed || is_recovering {
            return Vec::new();
        }
        let (storage, last) = (&*overview.stock.storage, run_with_access(self.choice));
        let watched = self.choice.holdings.runs.iter().filter(|run| {
            let is_last = last.is_some_and(|it| it.id == run.id) && !run.is_access_settled();
            is_last || run.cluster == self.choice.server && run.has_vanished_access()
        });
        let saved = watched.filter_map(|run| Some((run, stored::summary(run, storage)?)));
        let saved = Vec::from_iter(saved.filter(|it| !it.1.is_empty()));
        if saved.is_empty() {
            return Vec::new();
        }
        let mut findings = Vec::new();
        let present = access::read_rules(session, client).await;
        if let Err(error) = &present {
            findings.push(Finding::neutral_note(
                "roles",
                format!("not checked: {error}"),
            ));
        }
        for (run, summary) in saved {
            let is_gone = |present: &AccessRules| summary.has_vanished_from(present);
            if present.as_ref().map_or(run.has_vanished_access(), is_gone) {
                let message = format!(
                    "all roles and users have vanished from the server: {} has {summary}",
                    describe(run)
                );
                let accept = losses::accept_loss_command(run, storage);
                let remedy = match self.restore_of_access(run) {
                    Some(restore) => {
                        format!("`{restore}`; or, if the loss is intended, `{accept}`")
                    }
                    None => format!(
                        "bring back an archive of that run; or, if the loss is intended, `{accept}`"
                    ),
                };
                findings.push(Finding::problem("roles", message, remedy));
            }
        }
        findings
    }

    /// The command that adds only the roles and users of `run`. It needs an archive of the run, and takes the one whose merge
    /// without objects adds least to the server: that of an existing collection, and one without tenants if possible.
    fn restore_of_access(&self, run: &RunRecord) -> Option<PrintedCommand> {
        let (stock, server) = (&self.overview?.stock, self.server?);
        let all = stock.holdings.archives.iter().map(|it| &it.entry);
        let mut own = Vec::from_iter(all.filter(|it| run.has_archive_with_seal(&it.seal)));
        own.sort_by_key(|it| {
            let name = &it.collection;
            (
                !server.collections.contains(name),
                server.tenants.contains_key(name),
            )
        });
        let archive = own.into_iter().find_map(|it| stock.open(it).ok())?;
        let restore = restore_of_archive(&archive, &archive.path())
            .with([Flag::Merge, Flag::SkipData])
            .with(losses::restoring_flags(run, &*stock.storage));
        Some(restore)
    }
}
