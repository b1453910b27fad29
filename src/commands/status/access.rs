//! The findings of `status` about roles or users that were backed up and have all vanished from the server.

use super::context::StatusContext;
use super::finding::Finding;
use super::recovery::last_run_with_roles;
use crate::catalog::RunRecord;
use crate::commands::access::{self, losses, stored};
use crate::model::AccessRules;
use crate::session::Session;
use crate::storage::Storage;
use crate::weaviate::Client;

impl StatusContext<'_> {
    /// Returns a problem for each backup run whose saved roles, or users, have all vanished from the server, unless that
    /// loss was accepted. Returns nothing for a server without collections or with an unfinished restore: such a server
    /// has a problem of its own, whose remedy also restores the roles and users.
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

        let storage = &*overview.stock.storage;
        let last = last_run_with_roles(self.choice);
        let runs = &self.choice.holdings.runs;
        let overlooked = last.and_then(|it| losses::run_with_overlooked_roles(runs, it, storage));
        let watched = runs.iter().filter(|run| {
            let is_last = last.iter().chain(&overlooked).any(|it| it.id == run.id);
            is_last && !run.is_access_settled()
                || run.cluster == self.choice.server && run.has_vanished_access()
        });
        let saved = watched.map(|run| (run, stored::access_summary_of_run(run, storage)));
        let saved = Vec::from_iter(
            saved.filter(|(_, summary)| summary.as_ref().is_none_or(|it| !it.is_empty())),
        );
        if saved.is_empty() {
            return Vec::new();
        }

        let mut findings = Vec::new();
        let present = access::check_version_and_read_rules(session, client).await;
        if let Err(error) = &present {
            findings.push(Finding::neutral_note(
                "roles",
                format!("not checked: {error}"),
            ));
        }
        for (run, summary) in saved {
            let summary = summary.as_ref();
            let is_gone =
                |present: &AccessRules| losses::has_server_lost_access(run, summary, present);
            if present.as_ref().map_or(run.has_vanished_access(), is_gone) {
                let message = losses::describe_access_loss(run, summary, present.as_ref().ok());
                findings.push(Finding::problem(
                    "roles",
                    message,
                    remedy_for_vanished_roles(run, storage, summary.is_some()),
                ));
            } else if summary.is_none() && present.is_ok() {
                findings.push(Finding::neutral_note(
                    "roles",
                    losses::describe_unreadable_access(run),
                ));
            }
        }
        findings
    }
}

/// The remedy for the vanished roles and users of the backup `run`: one command that restores them, and one that
/// accepts their loss. If the saved roles and users are not readable, `status` cannot see that they are back, so only
/// the second command ends the problem.
fn remedy_for_vanished_roles(run: &RunRecord, storage: &dyn Storage, is_readable: bool) -> String {
    let restore =
        losses::access_restore_command(run, storage, losses::flags_to_restore_access(run, storage));
    let accept = run.accept_loss_command(storage);
    if is_readable {
        return format!("`{restore}`; or, if the loss is intended, `{accept}`");
    }
    format!(
        "`{restore}` with the key of the archives (--decrypt-with or --passphrase-file); once it \
         exits with 0, or if the loss is intended, run `{accept}`"
    )
}
