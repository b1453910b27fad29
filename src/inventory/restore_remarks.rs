//! What every form of a restore says about the archives that it takes: newer ones, losses, and what is left out.

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;

use crate::catalog::{Absence, Choice, CollectionChoice, MAX_FALLBACK_SECONDS, OpenLoss};
use crate::catalog::{choose_archives_for_each_server, counts_for_cluster};
use crate::count::{counted, grouped, some_of};
use crate::inventory::chooser::{Chooser, ChosenArchives};
use crate::inventory::format_to_minute;
use crate::inventory::loss::{Shrinkage, warn_of_unaccepted_losses};
use crate::inventory::newer_archives::skipped_newer_archive_warnings;
use crate::inventory::points::restore_command_for_points;
use crate::inventory::stand_ins::OlderCopy;
use crate::printed::{self, Flag, PrintedCommand, Verb};

/// The maximum number of separate warnings about newer archives that a restore passes over. Any further ones are only
/// counted.
const MOST_NAMED: usize = 10;

impl Chooser<'_> {
    /// Warns about the chosen archives, and adds their losses, stand-ins and moved aliases to `result`. An alias that has moved to
    /// another collection is not restored if that collection is restored, too. With `is_everything`, and for a deleted
    /// collection, a moved alias is never restored, unless the user has named the archive.
    pub(super) fn report_on_chosen_archives(
        &self,
        result: &mut ChosenArchives,
        is_everything: bool,
    ) {
        let holdings = self.holdings;
        let paths = BTreeSet::from_iter(&result.paths);
        let files = BTreeSet::from_iter(paths.iter().filter_map(|it| it.file_name()?.to_str()));
        let mut taken = BTreeMap::new();
        for (place, it) in holdings.archives.iter().enumerate() {
            if files.contains(it.entry.file.as_str()) && paths.contains(&self.archive_path(place)) {
                taken.insert(it.entry.collection.as_str(), place);
            }
        }

        let later = self
            .until
            .map(|_| choose_archives_for_each_server(&self.stock.holdings));
        let present = later.as_deref().unwrap_or(&self.choices);

        let mut passed = Vec::new();
        for (&name, &place) in &taken {
            let entry = holdings.entry_of_archive(place);
            let path = self.archive_path(place);
            let own = self
                .choices
                .iter()
                .find(|it| counts_for_cluster(&entry.cluster, it.server));
            let Some((choice, chosen)) = own.and_then(|it| Some((it, it.collections.get(name)?)))
            else {
                continue;
            };

            let older = self.stock.older_copy(choice, chosen, place, self.until);
            passed.extend(older.as_ref().and_then(OlderCopy::missing_archive_warning));
            passed.extend(skipped_newer_archive_warnings(
                choice,
                chosen,
                place,
                |it| taken.contains_key(it),
            ));
            warn_of_unaccepted_losses(self.session, &*self.stock.storage, holdings, place);

            let is_typed = self.replacements.iter().any(|it| it.path == path);
            if let Some(intact) = holdings.losses.last_archive_before_loss(place)
                && holdings.point_size(place).at_most == 0
            {
                let loss = OpenLoss {
                    before: intact,
                    proof: place,
                };
                result.emptied.push(Shrinkage::from_loss(holdings, loss));
            }
            if !is_typed {
                let stand_ins = &mut result.stand_ins;
                let mut older =
                    older.filter(|it| !(it.is_deleted_since && self.is_drilled_unnamed(name)));
                if older.is_none() && is_everything && chosen.newest != Some(place) {
                    older = self.older_copy_beside_stand_in(choice, chosen, place);
                }
                stand_ins
                    .older_copies
                    .extend(older.map(|it| (path.clone(), it)));
                let now = present.iter().find(|it| it.server == choice.server);
                let shared = now.and_then(|it| {
                    self.stock
                        .shared_name(it, it.collections.get(name)?, &entry.file)
                });
                stand_ins
                    .shared_names
                    .extend(shared.map(|it| (path.clone(), it)));
            }

            let mut moved = choice.aliases_moved_since_archive(place);
            let is_outdated = !is_typed && (is_everything || chosen.absence.is_some());
            moved.retain(|&(_, owner)| is_outdated || taken.contains_key(owner));
            for (alias, owner) in &moved {
                self.emit_note(&format!(
                    "`{name}` does not get alias `{alias}`, which has moved to `{owner}`"
                ));
            }
            let moved = moved.into_iter().map(|(alias, _)| alias.to_owned());
            result.moved_aliases.insert(path, moved.collect());
        }

        passed
            .iter()
            .take(MOST_NAMED)
            .for_each(|it| self.session.warn(it));
        if let Some(more @ 1..) = passed.len().checked_sub(MOST_NAMED) {
            let more = grouped(more as u64);
            self.session.warn(&format!(
                "newer archives of {more} more collections are passed over"
            ));
        }

        self.warn_of_references_across_runs(&taken);
        if is_everything {
            self.warn_of_old_archives(&taken);
            self.warn_of_unrecorded_runs(&taken);
        }
    }

    /// Describes the archive at index `place`, which is taken instead of a newer one to keep references consistent, if
    /// the cause is that another collection of its run has lost its newest archive.
    fn older_copy_beside_stand_in(
        &self,
        choice: &Choice<'_>,
        chosen: &CollectionChoice<'_>,
        place: usize,
    ) -> Option<OlderCopy> {
        let holdings = self.holdings;
        let timeline = &holdings.timeline;
        let run = timeline.run_that_made_archive(place)?;
        let cause = choice.collections.values().find_map(|other| {
            let last = other.newest?;
            if timeline.run_that_made_archive(last) != Some(run) || other.absence.is_some() {
                return None;
            }
            let older = self.stock.older_copy(choice, other, last, self.until)?;
            // Who names the incomplete archive has not chosen to go back to the earlier run.
            let mut named = self.replacements.iter();
            let is_accepted = named
                .any(|it| it.is_for_collection(other.collection) && it.entry.file != older.lost);
            (!is_accepted).then_some(older)
        })?;
        let newest = cause.newer.as_ref().and(chosen.newest);
        Some(OlderCopy {
            taken: holdings.entry_of_archive(place).clone(),
            newer: newest.map(|at| holdings.entry_of_archive(at).file.clone()),
            ..cause
        })
    }

    /// Warns of the `taken` archives that are much older than the last backup of their server.
    fn warn_of_old_archives(&self, taken: &BTreeMap<&str, usize>) {
        let last = self.choices.first().and_then(Choice::newest_chosen_archive);
        let old = Vec::from_iter(taken.iter().filter_map(|(name, place)| {
            let behind = self
                .holdings
                .timeline
                .seconds_between_archive_starts(*place, last?);
            let time = self.holdings.entry_of_archive(*place).timestamp;
            let hours = u64::try_from(Timestamp::now().duration_since(time).as_hours()).ok()?;
            let age = counted((hours + 12) / 24, "day");
            (behind > MAX_FALLBACK_SECONDS)
                .then(|| format!("`{name}` of {} ({age} old)", format_to_minute(time)))
        }));
        if !old.is_empty() {
            let old = some_of(&Vec::from_iter(old.iter().map(String::as_str)));
            self.session.warn(&format!(
                "restored from archives that are older than the last backup: {old}"
            ));
        }
    }

    /// Warns if the archives were made by runs whose records are missing. Only those records tell that a collection was
    /// deleted, and `cp folder/*` leaves them behind.
    fn warn_of_unrecorded_runs(&self, taken: &BTreeMap<&str, usize>) {
        let origins = &self.stock.listing.origins;
        let mut origins = taken
            .values()
            .filter_map(|at| origins.get(&self.holdings.entry_of_archive(*at).file));
        if self.stock.holdings.runs.is_empty() && origins.any(|it| it.is_of_run) {
            self.session.warn(&format!(
                "`{}` has no records of runs, so collections that were deleted come back, too; \
                 if it is a copy, also copy the hidden files and the folder `.runs`",
                self.stock.storage.path("").display()
            ));
        }
    }

    fn warn_of_references_across_runs(&self, taken: &BTreeMap<&str, usize>) {
        let holdings = self.holdings;
        let mut mixed = BTreeSet::new();
        for (&name, &place) in taken {
            let run = holdings.timeline.run_that_made_archive(place);
            for target in holdings.archives[place]
                .references()
                .filter(|it| *it != name)
            {
                let other = taken
                    .get(target)
                    .map(|at| holdings.timeline.run_that_made_archive(*at));
                if other.is_some_and(|other| run.is_none() || other != run) {
                    mixed.extend([name, target]);
                }
            }
        }
        if !mixed.is_empty() {
            self.session.warn(&format!(
                "these collections refer to each other, and their archives are not from one run, so a reference may lead to a missing object: {}",
                some_of(&Vec::from_iter(mixed))
            ));
        }
    }

    /// The warning for collections that are left out for one reason, with the command that brings them back.
    pub(super) fn not_restored_warning(
        &self,
        choice: &Choice<'_>,
        all: &[&CollectionChoice<'_>],
        why: &str,
    ) -> Option<String> {
        let all = Vec::from_iter(all.iter().filter_map(|it| Some((*it, it.archive?))));
        let described = Vec::from_iter(all.iter().map(|(chosen, at)| {
            let objects = self.holdings.point_size(*at);
            format!("`{}` ({objects})", chosen.collection)
        }));

        let is_latest = |(chosen, at): &(&CollectionChoice<'_>, usize)| {
            let named = choice.collection_by_name_or_alias(chosen.collection);
            self.until.is_none() && named.and_then(|it| it.newest) == Some(*at)
        };
        let restore = PrintedCommand::new(Verb::Restore);
        let restore = if all.iter().all(is_latest) {
            let names = all.iter().map(|(chosen, _)| chosen.collection.to_owned());
            let from = printed::absolute(&self.stock.storage.path(""));
            let label = (self.holdings.servers().len() > 1).then(|| choice.server.to_owned());
            restore
                .with([Flag::Latest(names.collect()), Flag::From(from)])
                .with(label.map(Flag::ClusterLabel))
        } else if all
            .iter()
            .any(|(_, at)| self.holdings.entry_of_archive(*at).has_left_out_tenants())
        {
            let paths = Vec::from_iter(all.iter().map(|(_, at)| self.archive_path(*at)));
            let points = all.iter().zip(&paths);
            let points = points.map(|((chosen, _), path)| (chosen.collection, path.as_path()));
            restore_command_for_points(&Vec::from_iter(points))
        } else {
            restore.operands(
                all.iter()
                    .map(|(_, at)| printed::absolute(&self.archive_path(*at))),
            )
        };
        let restore = restore.with(self.flags_for_left_out.to_vec());

        let is_loss = |(chosen, at): &(&CollectionChoice<'_>, usize)| {
            matches!(chosen.absence, Some(Absence::Deleted { is_loss: true, .. }))
                && !self.holdings.archives[*at].is_accepted
        };
        let loss = if all.iter().any(is_loss) {
            "; half of the server's objects or more were lost, and nobody has accepted this loss"
        } else {
            ""
        };

        let described = Vec::from_iter(described.iter().map(String::as_str));
        let them = if all.len() == 1 { "it" } else { "them" };
        (!all.is_empty()).then(|| {
            format!(
                "not restored, because {why}: {}{loss}; to restore {them}, too, run `{restore}`",
                some_of(&described)
            )
        })
    }
}
