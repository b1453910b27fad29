//! Detects the data that the server has lost, and suggests how to get it back or how to accept the loss.
//!
//! A collection has a loss if half of its objects or more are gone, or if it is gone itself. `since_backup` finds the
//! losses that only the server shows, and `in_archives` reports the earlier ones.
//!
//! This module has the remedies that both share. They take into account the objects that `col restore --replace` has
//! deleted on purpose.

mod in_archives;
mod onset;
mod since_backup;

use jiff::Timestamp;

use super::context::StatusContext;
use super::finding::Finding;
use super::server::ServerState;
use crate::catalog::{CollectionChoice, Obstacle};
use crate::count::grouped;
use crate::printed::{Flag, PrintedCommand};

impl StatusContext<'_> {
    /// True if the archives of the collection show a loss of half of its objects or more, which nobody has accepted.
    fn archives_show_unaccepted_loss(&self, chosen: &CollectionChoice<'_>) -> bool {
        matches!(
            self.choice.obstacle_to_restore(chosen),
            Some(Obstacle::Shrunk { .. })
        )
    }

    /// Builds a finding whose remedy advises a backup. `build` is called twice: with the backup command, which gives
    /// the finding, and with a phrase that postpones the backup, which gives its `remedy_without_backup`.
    fn build_finding_advising_backup(&self, build: impl Fn(&str) -> Finding) -> Finding {
        let mut finding = build(&format!("`{}`", self.backup_command_after_repair()));
        let deferred = build("a backup once the other losses are solved");
        if deferred.remedy != finding.remedy {
            finding.remedy_without_backup = deferred.remedy;
        }
        finding
    }

    /// The `col backup` command that the user should run after repairing a loss. If the profile skips inactive tenants,
    /// the command gets flags to read the inactive tenants that a merge has changed.
    fn backup_command_after_repair(&self) -> PrintedCommand {
        let has_tenants = self.server.is_none_or(|it| !it.tenants.is_empty());
        match self.suggested_backup_command() {
            backup if self.request.skips_inactive && has_tenants => {
                self.make_backup_read_due_tenants(backup)
            }
            // A command with another flag for tenants would discard an unfinished backup.
            backup if self.has_no_tenants() && !self.has_unfinished_backup => {
                backup.without(&Flag::ActivateTenants)
            }
            backup => backup,
        }
    }

    /// True if no collection of the server has tenants, and no restore can bring back one that has.
    fn has_no_tenants(&self) -> bool {
        self.server.is_some_and(|server| {
            let mut archived = self.choice.collections.keys();
            let mut schemas = server.schemas.values();
            archived.all(|it| server.has_collection_or_alias(it))
                && schemas.all(|it| matches!(it.has_tenants(), Ok(false)))
        })
    }

    /// Works out how many objects were lost since the archive at index `before`, and how many of those were deleted by
    /// restores with `--replace`. `left` is the number of objects that remained at the time `until`; `None` counts as
    /// zero.
    fn count_loss_by_cause(
        &self,
        before: usize,
        left: Option<u64>,
        until: Timestamp,
    ) -> LossBreakdown {
        let point = self.choice.holdings.restore_point_entry(before);
        // There is a loss, even if encrypted archives hide its size.
        let size = self.choice.holdings.point_size(before);
        let left = left.unwrap_or(0);
        let gone = size.estimate.saturating_sub(left).max(1);
        let deleted = self
            .history
            .objects_deleted_by_replace(&point, until)
            .min(gone);
        LossBreakdown {
            before,
            left,
            deleted,
            unexplained: gone - deleted,
        }
    }

    /// Builds the problem for a collection that has lost objects, and chooses its remedy. `accept` has the commands for
    /// a loss that is intended. No merge is offered if it would only bring back what the operator has removed with
    /// `--replace`, or if it would write to a collection from which the alias has moved away.
    fn shrunk_collection_problem(
        &self,
        name: &str,
        loss: &LossBreakdown,
        message: String,
        accept: &str,
    ) -> Finding {
        let before = self.catalog_entry_at(loss.before);
        let behind = self
            .server
            .and_then(|it| it.aliases.get(name).map(String::as_str));
        let behind = behind.or_else(|| {
            self.choice
                .collection_by_name_or_alias(name)
                .map(|it| it.collection)
        });
        let mut explanation = None;
        let remedy = if loss.unexplained == 0 {
            format!("a restore with --replace has removed these objects; run {accept}")
        } else if let Some(other) = behind.filter(|it| *it != before.collection) {
            format!(
                "the alias has moved from `{}` to `{other}`; if that is intended, run {accept}",
                before.collection
            )
        } else {
            let has_tenants = self.archives_of_merge(loss.before).into_iter().any(|at| {
                let entry = self.catalog_entry_at(at);
                let is_listed = |it: &ServerState| it.tenants.contains_key(&entry.collection);
                entry.has_left_out_tenants() || self.server.is_some_and(is_listed)
            });
            let merge = match self.merge_for_loss(loss.before) {
                Ok(merge) => merge,
                Err(conflict) => return conflict.problem(message, &[name]),
            };
            explanation = merge.explanation;
            loss.merge_or_accept_remedy(&merge.commands, accept, has_tenants)
        };
        Finding::problem("shrunk", message, remedy)
            .with_explanation(explanation)
            .with_collections(&[name])
    }
}

/// Removes the backup command from the remedies of all findings in `losses` that advise a backup, except from the last
/// one. An earlier backup would save the collections that the other remedies have not repaired yet. If the runbook must
/// repair one of the losses, it has the only backup.
pub(super) fn keep_only_last_backup_advice(losses: &mut [Finding]) {
    let kept = usize::from(!losses.iter().any(|it| it.postpones_backups));
    let advising = losses
        .iter_mut()
        .filter(|it| it.remedy_without_backup.is_some());
    for finding in advising.rev().skip(kept) {
        finding.remedy = finding.remedy_without_backup.take();
    }
}

/// What has become of the objects of an archive after a loss: how many remain, how many were deleted on purpose, and
/// how many are gone without an explanation.
struct LossBreakdown {
    /// The index of the last archive before the loss, in the destination's `Holdings`.
    before: usize,
    /// The number of objects that remained in the collection after the loss.
    left: u64,
    /// The number of lost objects whose deletion restores with `--replace` have recorded.
    deleted: u64,
    /// The number of lost objects whose deletion no job has recorded.
    unexplained: u64,
}

impl LossBreakdown {
    /// The remedy for a loss, which offers two choices and says what each does: the `merge` command that brings the
    /// objects back, and the `accept` command that gives them up. The merge comes first, unless it would mostly undo a
    /// `--replace`.
    fn merge_or_accept_remedy(&self, merge: &str, accept: &str, has_tenants: bool) -> String {
        let or_3 = if has_tenants {
            " or 3 for tenants that you have dealt with,"
        } else {
            ""
        };
        let afterwards =
            format!("once it exits with 0,{or_3} or if the loss is intended, run {accept}");
        if self.deleted == 0 {
            return format!("{merge} brings the objects back; {afterwards}");
        }
        let deleted = grouped(self.deleted);
        let others = grouped(self.unexplained);
        let facts = format!(
            "a restore with --replace has removed {deleted} of these objects, and no job \
             explains the other {others}"
        );
        let merge = format!("{merge} brings all of them back, also the {deleted}");
        if self.unexplained >= self.deleted.min(self.left) {
            format!("{facts}; {merge}; {afterwards}")
        } else {
            format!("{facts}; to do without all of them, run {accept}; or else {merge}")
        }
    }
}
