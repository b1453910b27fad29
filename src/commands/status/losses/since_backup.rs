//! Finds the losses since the last backup, by comparing the server with the newest archives.

use std::collections::BTreeSet;

use jiff::Timestamp;

use crate::catalog::{
    Absence, CollectionChoice, Halving, Obstacle, PointSize, is_half_or_more_lost,
};
use crate::commands::status::context::StatusContext;
use crate::commands::status::finding::{Finding, join_first_few_names};
use crate::commands::status::server::ServerState;
use crate::count::{counted, grouped};

/// A collection that has a usable archive, together with the newest such archive.
pub(in crate::commands::status) struct ArchivedCollection<'a> {
    /// The name by which the collection is backed up: its own name or an alias.
    pub name: &'a str,
    /// The collection's archives, and which of them a restore would take.
    chosen: &'a CollectionChoice<'a>,
    /// The index of the collection's newest usable archive in the destination's `Holdings`.
    pub place: usize,
    /// The size of the restore point of the collection's newest usable archive.
    size: PointSize,
}

/// The message about the archived collections with these `names`, which the server lacks.
fn missing_collections_message(names: &[&str]) -> String {
    format!(
        "archived, but not on the server: {}",
        join_first_few_names(names)
    )
}

impl<'a> StatusContext<'a> {
    /// The selected collections that have a usable archive, except those that an unfinished job writes to.
    pub(in crate::commands::status) fn selected_collections_with_usable_archive(
        &self,
    ) -> Vec<ArchivedCollection<'a>> {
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
        let all = all.filter(|(name, chosen)| {
            !self.is_unfinished_job_target(name)
                && !self.is_unfinished_job_target(chosen.collection)
        });
        all.filter_map(with_archive).collect()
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
        missing.retain(|it| {
            !matches!(it.chosen.absence, Some(Absence::Replaced { .. }))
                && !server.forbidden.contains(it.chosen.collection)
        });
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
        // Applications delete collections routinely. That is a problem only if something still asks for the collection,
        // or if half of all objects are gone.
        let is_asked_for = |it: &ArchivedCollection<'_>| {
            named.contains(it.name) || self.is_unaccepted_target(server, it)
        };
        let (wanted, routine): (Vec<_>, Vec<_>) = missing
            .into_iter()
            .partition(|it| is_asked_for(it) || is_large && it.chosen.absence.is_none());
        let outlasts_backups = wanted.iter().any(|it| is_asked_for(it));
        let wanted = Vec::from_iter(wanted.iter().map(|it| it.name));
        let mut findings = Vec::new();
        if !wanted.is_empty() {
            findings.push(self.missing_collections_problem(&wanted, outlasts_backups));
        }
        if !routine.is_empty() {
            findings.push(self.missing_collections_note(&routine));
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
                findings.push(self.halved_collection_problem(server, it, halving));
                to_restore.insert(name.to_owned());
            }
        }
        (findings, to_restore)
    }

    /// The problem about the `archived` collection, which has this `halving` on the server. If inactive or new tenants
    /// would blur the numbers, the message has those of the active tenants.
    fn halved_collection_problem(
        &self,
        server: &ServerState,
        archived: &ArchivedCollection<'_>,
        halving: &Halving,
    ) -> Finding {
        let name = archived.name;
        let mut message = format!(
            "`{name}` has {}, and its last archive {}",
            counted(halving.after, halving.noun),
            grouped(halving.before)
        );
        let mut left = server.object_count(name);
        let is_counted_whole = left == Some(halving.after) && !server.has_inactive_tenants(name);
        if !is_counted_whole
            && let Some(active) = server.active_tenants_of(name)
            && active.is_halved()
        {
            message = active.describe(name);
            left = left.or(archived.size.estimate.checked_sub(active.lost_objects()));
        }
        let loss = self.count_loss_by_cause(archived.place, left, Timestamp::MAX);
        self.build_finding_advising_backup(|backup| {
            self.shrunk_collection_problem(name, &loss, message.clone(), backup)
        })
    }

    /// True if an alias or a reference property on the server leads to the `missing` collection. False if the user has
    /// accepted its loss, or if a backup has found that loss, which is then a problem of its own.
    fn is_unaccepted_target(&self, server: &ServerState, missing: &ArchivedCollection<'_>) -> bool {
        let is_accepted = self.choice.holdings.archives[missing.place].is_accepted;
        let obstacle = self.choice.obstacle_to_restore(missing.chosen);
        server.leads_to(missing.chosen.collection)
            && !is_accepted
            && !matches!(obstacle, Some(Obstacle::Deleted(_)))
    }

    /// The problem about the missing collections with these `names`. `outlasts_backups` is true if a backup would not end
    /// it.
    fn missing_collections_problem(&self, names: &[&str], outlasts_backups: bool) -> Finding {
        let message = missing_collections_message(names);
        let restore = match self.commands_to_restore_missing(names) {
            Ok(restore) => restore,
            Err(conflict) => return conflict.problem(message, names),
        };
        self.build_finding_advising_backup(|backup| {
            let exclusion = self.advice_to_exclude(names);
            let otherwise = if outlasts_backups {
                exclusion
            } else {
                format!("{backup}, or {exclusion}")
            };
            let remedy = format!(
                "{}; or, if the deletion is intended, {otherwise}",
                restore.commands
            );
            Finding::problem("shrunk", &message, remedy)
                .with_explanation(restore.explanation.clone())
                .with_collections(names)
        })
    }

    /// The note about `missing` collections whose deletion is no problem. It offers a restore of those that no backup has
    /// found deleted yet, and names them first.
    fn missing_collections_note(&self, missing: &[&ArchivedCollection<'_>]) -> Finding {
        let (recent, earlier): (Vec<&ArchivedCollection<'_>>, Vec<_>) = missing
            .iter()
            .copied()
            .partition(|it| it.chosen.absence.is_none());
        let names = Vec::from_iter(recent.iter().chain(&earlier).map(|it| it.name));
        let note = Finding::neutral_note("backups", missing_collections_message(&names))
            .with_collections(&names);
        if recent.is_empty() {
            return note;
        }

        let recent = &names[..recent.len()];
        let restore = match self.commands_to_restore_missing(recent) {
            Ok(restore) => restore,
            Err(conflict) => {
                let remedy = conflict.remedy();
                return note.with_remedy(format!("only if that was not intended, first {remedy}"));
            }
        };
        let remedy = format!(
            "only if that was not intended, bring {} back with {}",
            join_first_few_names(recent),
            restore.commands
        );
        note.with_remedy(remedy)
            .with_explanation(restore.explanation)
    }

    /// True if the server looks new or wiped, so that one restore of everything is the remedy. `there` are the archived
    /// collections that the server has, all of which must be empty, and `lost` are those that it lacks. That restore
    /// would refuse a collection whose schema has changed with its loss.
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
        let emptied = there
            .iter()
            .filter(|it| server.halvings.contains_key(it.name));
        self.unfinished_targets.is_empty()
            && server.forbidden.is_empty()
            && !self.request.is_narrowed
            && !self
                .collections_to_check_for_restore()
                .iter()
                .any(is_in_the_way)
            && there
                .iter()
                .all(|it| server.object_count(it.name) == Some(0))
            && (!lost.is_empty() || there.len() > 1)
            && (there.is_empty() || there.iter().chain(lost).any(|it| it.size.at_most > 0))
            && self
                .conflict_with_live_schemas(emptied.map(|it| it.place), None)
                .is_none()
            && self.restores_of_earlier_schemas().is_empty()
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
                .map(|shrunk| {
                    self.choice
                        .last_archive_before_loss(shrunk.chosen)
                        .map_or(0, |at| self.choice.holdings.point_size(at).estimate)
                        .max(shrunk.size.estimate)
                })
                .fold(0, u64::saturating_add)
        };
        let left = there.iter().map(|shrunk| {
            server
                .object_count(shrunk.name)
                .unwrap_or(u64::MAX)
                .min(shrunk.size.estimate)
        });
        let left = left.fold(0, u64::saturating_add);
        is_half_or_more_lost(sum(there).saturating_add(sum(lost)), left)
    }
}
