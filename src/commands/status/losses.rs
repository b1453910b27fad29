//! Detects the data that the server has lost, and suggests how to get it back or how to accept the loss.
//!
//! A collection has a loss if half of its objects or more are gone, or if it is gone itself. Losses since the last
//! backup are found by comparing the server with the newest archives. Earlier losses show between two archives;
//! `catalog` finds those, and they are reported until somebody accepts them.
//!
//! The remedies take into account the objects that `col restore --replace` has deleted on purpose.

mod onset;

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::context::StatusContext;
use super::finding::{Finding, join_first_few_names};
use super::server::ServerState;
use crate::catalog::{
    Absence, CollectionChoice, Obstacle, OpenLoss, PointSize, is_half_or_more_lost,
};
use crate::commands::inventory::{Shrinkage, accept_loss_command};
use crate::count::{counted, grouped};
use crate::printed::PrintedCommand;
use crate::storage::Storage;

/// A collection that has a usable archive, together with the newest such archive.
struct ArchivedCollection<'a> {
    /// The name by which the collection is backed up: its own name or an alias.
    name: &'a str,
    /// The collection's archives, and which of them a restore would take.
    chosen: &'a CollectionChoice<'a>,
    /// The index of the collection's newest usable archive in the destination's `Holdings`.
    place: usize,
    /// The size of the restore point of the collection's newest usable archive.
    size: PointSize,
}

impl ArchivedCollection<'_> {
    /// The number of objects that the collection has on the `server`, if it was counted.
    fn object_count_on_server(&self, server: &ServerState) -> Option<u64> {
        *server.counts.get(self.name)?.as_ref().ok()?
    }
}

impl<'a> StatusContext<'a> {
    /// The selected collections that have a usable archive, except those that an unfinished job writes to.
    fn selected_collections_with_usable_archive(&self) -> Vec<ArchivedCollection<'a>> {
        let with_archive = |(name, chosen): (&'a str, &'a CollectionChoice<'a>)| {
            let place = chosen.newest?;
            Some(ArchivedCollection {
                name,
                chosen,
                place,
                size: self.choice.holdings.point_size(place),
            })
        };
        let all = self
            .choice
            .selected_collections(&self.request.selector)
            .into_iter();
        let all = all.filter(|it| {
            !self.is_unfinished_job_target(it.0) && !self.is_unfinished_job_target(it.1.collection)
        });
        all.filter_map(with_archive).collect()
    }

    /// True if the archives of the collection show a loss of half of its objects or more, which nobody has accepted.
    fn archives_show_unaccepted_loss(&self, chosen: &CollectionChoice<'_>) -> bool {
        matches!(
            self.choice.obstacle_to_restore(chosen),
            Some(Obstacle::Shrunk { .. })
        )
    }

    /// Compares the server with the newest archives, and reports the collections that are missing or have lost half of
    /// their objects or more. Also returns the names of the collections that must be restored before the next backup.
    pub fn find_losses_since_backup(&self) -> (Vec<Finding>, BTreeSet<String>) {
        let Some(server) = self.server else {
            return Default::default();
        };
        let all = self.selected_collections_with_usable_archive();
        let named = self.explicitly_named_collections();
        let (there, mut missing): (Vec<_>, Vec<_>) = all
            .iter()
            .partition(|it| server.has_collection_or_alias(it.name));
        missing.retain(|it| !matches!(it.chosen.absence, Some(Absence::Replaced { .. })));
        let lost = Vec::from_iter(
            missing
                .iter()
                .copied()
                .filter(|it| it.chosen.absence.is_none()),
        );
        if self.is_server_wiped(server, &there, &lost) {
            let names = Vec::from_iter(lost.iter().chain(&there).map(|it| it.name));
            let finding = self.wiped_server_problem(server, &names, there.is_empty());
            return (
                vec![finding],
                names.into_iter().map(str::to_owned).collect(),
            );
        }
        let is_large = there.is_empty() || self.is_server_half_lost(server, &there, &lost);
        // A collection that had shrunk before it disappeared gets its commands in the finding about that earlier loss.
        missing.retain(|it| !self.archives_show_unaccepted_loss(it.chosen));
        // Applications delete collections routinely. That is a problem only if the request names the collection, or if
        // half of all objects are gone.
        let (wanted, routine): (Vec<_>, Vec<_>) = missing
            .into_iter()
            .partition(|it| named.contains(it.name) || is_large && it.chosen.absence.is_none());
        let [wanted, routine] =
            [wanted, routine].map(|all| Vec::from_iter(all.iter().map(|it| it.name)));
        let message = |names: &[&str]| {
            format!(
                "archived, but not on the server: {}",
                join_first_few_names(names)
            )
        };
        let mut findings = Vec::new();
        if !wanted.is_empty() {
            let restore = self.commands_to_restore_missing(&wanted);
            let is_named = wanted.iter().any(|it| named.contains(*it));
            findings.push(self.build_finding_advising_backup(|backup| {
                let otherwise = if is_named {
                    "take it out of the backups"
                } else {
                    backup
                };
                let remedy = format!("{restore}; or, if the deletion is intended, {otherwise}");
                Finding::problem("shrunk", message(&wanted), remedy).with_collections(&wanted)
            }));
        }
        if !routine.is_empty() {
            findings.push(
                Finding::neutral_note("backups", message(&routine)).with_collections(&routine),
            );
        }
        let mut to_restore = BTreeSet::from_iter(wanted.into_iter().map(str::to_owned));
        for it in there {
            let name = it.name;
            if let Some(Err(error)) = server.counts.get(name) {
                findings.push(
                    Finding::neutral_note("shrunk", format!("`{name}` was not counted: {error}"))
                        .with_collections(&[name]),
                );
            } else if let Some(halving) = server.halvings.get(name) {
                let message = format!(
                    "`{name}` has {}, and its last archive {}",
                    counted(halving.after, halving.noun),
                    grouped(halving.before)
                );
                let loss = self.count_loss_by_cause(
                    it.place,
                    it.object_count_on_server(server),
                    Timestamp::MAX,
                );
                findings.push(self.build_finding_advising_backup(|backup| {
                    self.shrunk_collection_problem(name, &loss, message.clone(), backup)
                }));
                to_restore.insert(name.to_owned());
            }
        }
        (findings, to_restore)
    }

    /// True if the server looks new or wiped, so that one restore of everything is the remedy. `there` are the archived
    /// collections that the server has, all of which must be empty, and `lost` are those that it lacks.
    fn is_server_wiped(
        &self,
        server: &ServerState,
        there: &[&ArchivedCollection<'_>],
        lost: &[&ArchivedCollection<'_>],
    ) -> bool {
        let counted_here = BTreeSet::from_iter(there.iter().map(|it| it.chosen.collection));
        let is_in_the_way = |it: &&CollectionChoice<'_>| {
            it.archive.is_some()
                && server.has_collection_or_alias(it.collection)
                && !counted_here.contains(it.collection)
        };
        self.unfinished_targets.is_empty()
            && !self.request.is_narrowed
            && !self
                .collections_to_check_for_restore()
                .iter()
                .any(is_in_the_way)
            && there
                .iter()
                .all(|it| it.object_count_on_server(server) == Some(0))
            && (!lost.is_empty() || there.len() > 1)
            && (there.is_empty() || there.iter().chain(lost).any(|it| it.size.at_most > 0))
    }

    /// The problem of a wiped server, on which the collections with these `names` are missing or empty.
    fn wiped_server_problem(
        &self,
        server: &ServerState,
        names: &[&str],
        are_all_missing: bool,
    ) -> Finding {
        let how = if are_all_missing {
            "not on"
        } else {
            "empty or not on"
        };
        let message = format!(
            "archived, but {how} the server: {}",
            join_first_few_names(names)
        );
        let restore = self.recovery.suggested_restore_all_command();
        self.build_finding_advising_backup(|backup| {
            let mut remedy = restore.clone();
            if !are_all_missing || !server.collections.is_empty() {
                remedy += &format!("; or, if the loss is intended, {backup}");
            }
            Finding::problem("shrunk", &message, remedy).with_collections(names)
        })
    }

    /// True if half of the archived objects or more are gone, counted over the collections that are still `there` and
    /// those that are `lost`.
    fn is_server_half_lost(
        &self,
        server: &ServerState,
        there: &[&ArchivedCollection<'_>],
        lost: &[&ArchivedCollection<'_>],
    ) -> bool {
        let sum = |all: &[&ArchivedCollection<'_>]| {
            all.iter()
                .map(|it| {
                    self.choice
                        .last_archive_before_loss(it.chosen)
                        .map_or(0, |at| self.choice.holdings.point_size(at).estimate)
                        .max(it.size.estimate)
                })
                .fold(0, u64::saturating_add)
        };
        let left = there.iter().map(|it| {
            it.object_count_on_server(server)
                .unwrap_or(u64::MAX)
                .min(it.size.estimate)
        });
        let left = left.fold(0, u64::saturating_add);
        is_half_or_more_lost(sum(there).saturating_add(sum(lost)), left)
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
            backup => backup,
        }
    }

    /// The number of objects that a collection still had in the archive that shows the `loss`; `None` if that is
    /// unknown. The growth of one tenant does not make up for the loss in another.
    fn object_count_after_loss(&self, loss: OpenLoss) -> Option<u64> {
        let (stock, earlier) = (&self.overview?.stock, self.catalog_entry_at(loss.before));
        // The tenant counts of one archive say nothing about the tenants that it has left to older archives.
        let by_tenant = || {
            let then = stock
                .read_archive_tenants(loss.before)
                .ok()
                .filter(|_| !earlier.has_left_out_tenants())?;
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
        let problem = |loss: &ArchivedLoss| match loss.is_on_server {
            true => self.loss_between_archives_problem(storage, loss, &losses),
            false => self.shrunk_then_deleted_problem(storage, loss),
        };
        losses.iter().map(problem).collect()
    }

    /// The unaccepted losses in the archives of the checked collections, except in collections that an unfinished job
    /// writes to.
    fn unaccepted_losses_between_archives(&self) -> Vec<ArchivedLoss> {
        let holdings = self.choice.holdings;
        let restored = self.collections_to_check_for_restore();
        let counting = BTreeSet::from_iter(
            restored
                .iter()
                .filter(|it| it.is_included_in_restore() || self.archives_show_unaccepted_loss(it))
                .map(|it| it.collection),
        );
        let (mut found, mut seen) = (Vec::new(), BTreeSet::new());
        for loss in holdings.losses.losses_protected_from_prune() {
            let shrinkage = Shrinkage::from_loss(holdings, loss);
            let later = &shrinkage.later;
            let name = later.alias_used_for_backup().unwrap_or(&later.collection);
            let chosen = self.choice.collection_by_name_or_alias(name);
            let is_checked = chosen.is_some_and(|it| counting.contains(it.collection))
                || counting.contains(later.collection.as_str());
            if !["", self.choice.server].contains(&later.cluster.as_str())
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
        let (name, shrinkage) = (loss.name.as_str(), &loss.shrinkage);
        let newest = loss.newest.map(|at| self.catalog_entry_at(at));
        let accept = accept_loss_command(storage, [&shrinkage.earlier].into_iter().chain(newest));
        let mut remedy = self.recovery.suggested_restore_command_for(&[name])
            + " brings it back as it was last saved";
        if loss.objects.deleted == 0 && shrinkage.earlier.collection == shrinkage.later.collection {
            remedy += &format!(
                ", and then {} adds the objects that it had lost",
                self.merge_command_for_archive(loss.objects.before)
            );
        }
        remedy += &format!("; or, to do without it, run `{accept}`");
        let message = format!("{shrinkage}; now it is not on the server");
        Finding::problem("shrunk", message, remedy).with_collections(&[name])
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
        let linked = match loss.is_repairable_by_merge() {
            true => Vec::from_iter(all.iter().filter(is_linked)),
            false => vec![loss],
        };
        let problem = |steps: &str| {
            let (name, objects) = (&loss.name, &loss.objects);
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
        let needs_backup = linked.iter().any(|it| {
            let is_small = |at| size(it.objects.before).halving(&size(at)).is_some();
            it.objects.unexplained > 0 && it.newest.is_some_and(is_small)
        });
        match needs_backup {
            true => self.build_finding_advising_backup(|backup| {
                problem(&format!("{backup}, and {accept}"))
            }),
            false => problem(&accept),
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
        let now = *server.counts.get(name)?.as_ref().ok()?.as_ref()?;
        let behind = server.aliases.get(name).map_or(name, String::as_str);
        let is_back = now >= self.choice.holdings.point_size(loss.before).at_most
            && behind == self.catalog_entry_at(loss.before).collection
            && loss.unexplained > 0;
        is_back.then(|| {
            let message = format!("`{name}` has its size again: {}", counted(now, "object"));
            let remedy = format!(
                "to end this alarm, run {accept}; if the lost objects are not among these, \
                 first run {}",
                self.merge_command_for_archive(loss.before)
            );
            Finding::problem("shrunk", message, remedy).with_collections(&[name])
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
            let Some(Obstacle::Deleted(last)) = self
                .choice
                .obstacle_to_restore(chosen)
                .filter(|_| !reported.contains(chosen.collection))
            else {
                continue;
            };
            let names = Vec::from_iter(
                self.choice
                    .archives_of_collections_deleted_together(last)
                    .into_iter()
                    .map(|at| self.catalog_entry_at(at).collection.as_str()),
            );
            reported.extend(names.iter().copied());
            let mut gone = names.clone();
            gone.retain(|it| {
                self.server
                    .is_none_or(|server| !server.has_collection_or_alias(it))
            });
            if gone.is_empty() || names.iter().any(|it| self.is_unfinished_job_target(it)) {
                // The collections are back or are being restored, which the next backup will record.
                continue;
            }
            let restore = self.commands_to_restore_missing(&gone);
            let accept = accept_loss_command(storage, [self.catalog_entry_at(last)]);
            let message = format!(
                "half of the server's objects or more were lost with {}",
                join_first_few_names(&names)
            );
            let remedy = format!("{restore}; or, if the deletion is intended, `{accept}`");
            findings.push(Finding::problem("shrunk", message, remedy).with_collections(&names));
        }
        findings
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
        let (size, left) = (self.choice.holdings.point_size(before), left.unwrap_or(0));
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
        let remedy = if loss.unexplained == 0 {
            format!("a restore with --replace has removed these objects; run {accept}")
        } else if let Some(other) = behind.filter(|it| *it != before.collection) {
            format!(
                "the alias has moved from `{}` to `{other}`; if that is intended, run {accept}",
                before.collection
            )
        } else {
            loss.merge_or_accept_remedy(&self.merge_command_for_archive(loss.before), accept)
        };
        Finding::problem("shrunk", message, remedy).with_collections(&[name])
    }
}

/// Removes the backup command from the remedies of all findings in `losses` that advise a backup, except from the last
/// one. An earlier backup would save the collections that the other remedies have not repaired yet.
pub(super) fn keep_only_last_backup_advice(losses: &mut [Finding]) {
    let advising = losses
        .iter_mut()
        .filter(|it| it.remedy_without_backup.is_some());
    for finding in advising.rev().skip(1) {
        finding.remedy = finding.remedy_without_backup.take();
    }
}

/// A loss of half of a collection's objects or more between two of its archives, which nobody has accepted.
struct ArchivedLoss {
    /// The name by which the collection is backed up: its own name or an alias.
    name: String,
    shrinkage: Shrinkage,
    objects: LossBreakdown,
    /// The index of the collection's newest usable archive.
    newest: Option<usize>,
    /// False if the server is known to lack the collection.
    is_on_server: bool,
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
    fn merge_or_accept_remedy(&self, merge: &str, accept: &str) -> String {
        let afterwards = format!(
            "after it has exited with 0, or with 3 for tenants that you have then dealt with, or if \
             the loss is intended, clear this problem with {accept}"
        );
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
