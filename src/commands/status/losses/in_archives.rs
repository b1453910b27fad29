//! Reports the losses that the archives and runs show, until somebody accepts them. `catalog` finds these losses.

use std::collections::BTreeSet;

use super::LossBreakdown;
use crate::catalog::{Obstacle, OpenLoss, counts_for_cluster};
use crate::commands::status::context::StatusContext;
use crate::commands::status::finding::{Finding, join_first_few_names};
use crate::count::counted;
use crate::inventory::{Shrinkage, accept_loss_command};
use crate::storage::Storage;

/// A loss of half of a collection's objects or more between two of its archives, which nobody has accepted.
pub(super) struct ArchivedLoss {
    /// The name by which the collection is backed up: its own name or an alias.
    name: String,
    shrinkage: Shrinkage,
    pub objects: LossBreakdown,
    /// The index of the collection's newest usable archive.
    newest: Option<usize>,
    /// False if the server is known to lack the collection.
    pub is_on_server: bool,
}

impl ArchivedLoss {
    /// True if a merge is the first thing to do, because the collection exists and no job explains the loss.
    fn is_repairable_by_merge(&self) -> bool {
        let Shrinkage { earlier, later, .. } = &self.shrinkage;
        self.is_on_server
            && self.objects.deleted == 0
            && self.objects.unexplained > 0
            && earlier.collection == later.collection
    }
}

impl StatusContext<'_> {
    /// The number of objects that a collection still had in the archive that shows the `loss`; `None` if that is
    /// unknown. The growth of one tenant does not make up for the loss in another.
    fn object_count_after_loss(&self, loss: OpenLoss) -> Option<u64> {
        let stock = &self.overview?.stock;
        let earlier = self.catalog_entry_at(loss.before);
        // The tenant counts of one archive say nothing about the tenants that it has left to older archives.
        let by_tenant = || {
            let then = stock.read_archive_tenants(loss.before).ok()?;
            if earlier.has_left_out_tenants() {
                return None;
            }
            let lost =
                then.objects_lost_in_later_archive(&*stock.read_archive_tenants(loss.proof).ok()?)?;
            Some(earlier.object_count.saturating_sub(lost))
        };
        by_tenant().or(stock.holdings.point_size(loss.proof).exact())
    }

    /// The problems about collections that lost half of their objects or more between two archives, where nobody has
    /// accepted the loss.
    pub fn loss_between_archives_problems(&self) -> Vec<Finding> {
        let Some(storage) = self.overview.map(|it| &*it.stock.storage) else {
            return Vec::new();
        };
        let losses = self.unaccepted_losses_between_archives();
        let problem = |loss: &ArchivedLoss| {
            if loss.is_on_server {
                self.loss_between_archives_problem(storage, loss, &losses)
            } else {
                self.shrunk_then_deleted_problem(storage, loss)
            }
        };
        losses.iter().map(problem).collect()
    }

    /// The unaccepted losses in the archives of the checked collections, except in collections that an unfinished job
    /// writes to.
    pub(super) fn unaccepted_losses_between_archives(&self) -> Vec<ArchivedLoss> {
        let holdings = self.choice.holdings;
        let restored = self.collections_to_check_for_restore();
        let counting = BTreeSet::from_iter(
            restored
                .iter()
                .filter(|it| it.is_included_in_restore() || self.archives_show_unaccepted_loss(it))
                .map(|it| it.collection),
        );

        let mut found = Vec::new();
        let mut seen = BTreeSet::new();
        for loss in holdings.losses.losses_protected_from_prune() {
            let shrinkage = Shrinkage::from_loss(holdings, loss);
            let later = &shrinkage.later;
            let name = later.alias_used_for_backup().unwrap_or(&later.collection);
            let chosen = self.choice.collection_by_name_or_alias(name);
            let is_checked = chosen.is_some_and(|it| counting.contains(it.collection))
                || counting.contains(later.collection.as_str());
            if !counts_for_cluster(&later.cluster, self.choice.server)
                || !is_checked
                || self.is_unfinished_job_target(name)
                || !seen.insert(loss.before)
            {
                continue;
            }

            let until = holdings.archives[loss.proof].finished;
            let is_on_server = self.server.is_none_or(|it| {
                it.has_collection_or_alias(name) || it.has_collection_or_alias(&later.collection)
            });
            found.push(ArchivedLoss {
                name: name.to_owned(),
                objects: self.count_loss_by_cause(
                    loss.before,
                    self.object_count_after_loss(loss),
                    until,
                ),
                newest: chosen.and_then(|it| it.newest),
                is_on_server,
                shrinkage,
            });
        }
        found
    }

    /// The problem for a `loss` in a collection that has since disappeared from the server.
    fn shrunk_then_deleted_problem(&self, storage: &dyn Storage, loss: &ArchivedLoss) -> Finding {
        let name = loss.name.as_str();
        let shrinkage = &loss.shrinkage;
        let newest = loss.newest.map(|at| self.catalog_entry_at(at));
        let accept = accept_loss_command(storage, [&shrinkage.earlier].into_iter().chain(newest));
        let message = format!("{shrinkage}; now it is not on the server");
        let is_recoverable =
            loss.objects.deleted == 0 && shrinkage.earlier.collection == shrinkage.later.collection;

        let mut remedy = self.recovery.suggested_restore_command_for(&[name])
            + " brings it back as it was last saved";
        let mut explanation = None;
        if is_recoverable {
            let merge = match self.merge_for_loss(loss.objects.before) {
                Ok(merge) => merge,
                Err(conflict) => return conflict.problem(message, &[name]),
            };
            if let Some(restore) = self.restore_of_earlier_schema(loss.objects.before) {
                remedy = restore.commands + " brings it back as it was before the loss";
                explanation = restore.explanation;
            } else {
                remedy += &format!(
                    "; then {} adds the objects that it had lost",
                    merge.commands
                );
                explanation = merge.explanation;
            }
        }
        remedy += &format!("; or, to do without it, run `{accept}`");
        Finding::problem("shrunk", message, remedy)
            .with_explanation(explanation)
            .with_collections(&[name])
    }

    /// Builds the problem for one `loss` between two archives of a collection that is still on the server. `all` are
    /// all such losses. Losses that one merge repairs are accepted together, in the fix for the last of them, because
    /// the merge treats the tenants of a collection differently once its loss is accepted.
    fn loss_between_archives_problem(
        &self,
        storage: &dyn Storage,
        loss: &ArchivedLoss,
        all: &[ArchivedLoss],
    ) -> Finding {
        let merged = self.archives_to_merge_together(loss.objects.before);
        let is_linked = |it: &&ArchivedLoss| {
            it.is_repairable_by_merge()
                && merged.contains(&it.objects.before)
                && self
                    .archives_to_merge_together(it.objects.before)
                    .contains(&loss.objects.before)
        };
        let linked = if loss.is_repairable_by_merge() {
            Vec::from_iter(all.iter().filter(is_linked))
        } else {
            vec![loss]
        };

        let problem = |steps: &str| {
            let name = &loss.name;
            let objects = &loss.objects;
            self.regrown_after_loss_problem(name, objects, steps)
                .unwrap_or_else(|| {
                    self.shrunk_collection_problem(name, objects, loss.shrinkage.to_string(), steps)
                })
        };
        if let Some(last) = linked
            .last()
            .filter(|it| it.objects.before != loss.objects.before)
        {
            return problem(&format!("the rest of the fix for `{}`", last.name));
        }

        let accept = accept_loss_command(storage, linked.iter().map(|it| &it.shrinkage.earlier));
        let archives = if linked.len() > 1 {
            "those archives"
        } else {
            "that archive"
        };
        let accept = format!("`{accept}`, which lets retention delete {archives}");

        // Once a loss is accepted, a restore takes the newest archive without a warning. If that archive is still small,
        // a new backup must come first.
        let size = |at: usize| self.choice.holdings.point_size(at);
        let needs_backup = linked.iter().any(|loss| {
            let is_small = |at| size(loss.objects.before).halving(&size(at)).is_some();
            loss.objects.unexplained > 0 && loss.newest.is_some_and(is_small)
        });
        if needs_backup {
            self.build_finding_advising_backup(|backup| {
                problem(&format!("{backup} and then {accept}"))
            })
        } else {
            problem(&accept)
        }
    }

    /// The problem for an unaccepted loss whose collection again has at least as many objects as before it;
    /// otherwise `None`. Only the number of objects is known, not whether they are the lost ones. So the remedy still
    /// offers the merge, after the commands in `accept` that end the alarm.
    fn regrown_after_loss_problem(
        &self,
        name: &str,
        loss: &LossBreakdown,
        accept: &str,
    ) -> Option<Finding> {
        let server = self.server?;
        let now = server.object_count(name)?;
        let behind = server.resolve_alias(name);
        let is_back = now >= self.choice.holdings.point_size(loss.before).at_most
            && behind == self.catalog_entry_at(loss.before).collection
            && loss.unexplained > 0;
        is_back.then(|| {
            let message = format!("`{name}` has its size again: {}", counted(now, "object"));
            let merge = match self.merge_for_loss(loss.before) {
                Ok(merge) => merge,
                Err(conflict) => {
                    let file = &self.catalog_entry_at(loss.before).file;
                    let way = format!(
                        "if the new schema is intended, that section says how to accept the loss after `{file}`"
                    );
                    return conflict.problem(message, &[name]).with_explanation(Some(way));
                }
            };
            let remedy = format!(
                "to end this alarm, run {accept}; if the lost objects are not among these, \
                 first run {}",
                merge.commands
            );
            Finding::problem("shrunk", message, remedy)
                .with_explanation(merge.explanation)
                .with_collections(&[name])
        })
    }

    /// The problems about deleted collections with which half of the server's objects or more were lost, as a backup
    /// run has found. Collections that disappeared together share one finding.
    pub fn deleted_collection_problems(&self) -> Vec<Finding> {
        let Some(storage) = self.overview.map(|it| &*it.stock.storage) else {
            return Vec::new();
        };

        let mut findings = Vec::new();
        let mut reported = BTreeSet::new();
        for chosen in self.collections_to_check_for_restore() {
            let Some(Obstacle::Deleted(last)) = self.choice.obstacle_to_restore(chosen) else {
                continue;
            };
            if reported.contains(chosen.collection) {
                continue;
            }
            let names = Vec::from_iter(
                self.choice
                    .archives_of_collections_deleted_together(last)
                    .into_iter()
                    .map(|at| self.collection_at(at)),
            );
            reported.extend(names.iter().copied());
            let mut gone = names.clone();
            gone.retain(|name| {
                self.server
                    .is_none_or(|server| !server.has_collection_or_alias(name))
            });
            if gone.is_empty() || names.iter().any(|it| self.is_unfinished_job_target(it)) {
                // The collections are back or are being restored, which the next backup will record.
                continue;
            }

            let message = format!(
                "the last backup lacks {}, and the server has lost half of its objects or more",
                join_first_few_names(&names)
            );
            let restore = match self.commands_to_restore_missing(&gone) {
                Ok(restore) => restore,
                Err(conflict) => {
                    findings.push(conflict.problem(message, &names));
                    continue;
                }
            };
            let accept = accept_loss_command(storage, [self.catalog_entry_at(last)]);
            let remedy = format!(
                "{}; or, if the deletion is intended, `{accept}`",
                restore.commands
            );
            let problem = Finding::problem("shrunk", message, remedy);
            findings.push(
                problem
                    .with_explanation(restore.explanation)
                    .with_collections(&names),
            );
        }
        findings
    }
}
