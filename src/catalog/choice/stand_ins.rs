//! Decides whether a chosen archive is a *stand-in*: an older archive in the place of a lost one, or one that may come
//! from another cluster with the same name. Every command that chooses an archive for the user asks this module.
//!
//! An archive is *lost* if its backup of the whole collection has finished, and it is damaged, missing or incomplete. An
//! archive that holds only a part is never lost, nor is one that a prune or `backups rm` has deleted. An incomplete
//! archive of a half-filled collection is not lost either, because the older one is the better state.

use std::collections::BTreeSet;

use jiff::Timestamp;

use super::{Absence, Choice, CollectionChoice};
use crate::catalog::entry::{Entry, is_far_in_future, split_collection_from_archive_name};
use crate::catalog::history_key::counts_for_cluster;
use crate::catalog::holdings::{CatalogArchive, Condition};
use crate::catalog::runs::RunMember;
use crate::catalog::sources::ArchivesBySource;

/// What the names at a destination show about the archives of one collection, beyond the holdings.
pub(crate) struct Traces<'a> {
    /// The archives that have left a report, but are not in the holdings.
    pub reported: Vec<&'a str>,
    /// True for an archive whose deletion a prune has begun.
    pub is_being_deleted: &'a dyn Fn(&str) -> bool,
    /// True for a differential whose base is missing or damaged.
    pub lacks_base: &'a dyn Fn(&str) -> bool,
}

/// What has become of a lost archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum LossCause {
    Damaged,
    /// The archive is so damaged that only its name is known.
    Unreadable,
    WithoutBase,
    Missing,
    /// The archive can be read, but lacks objects or has differed from its collection.
    Incomplete,
}

/// An archive that would be taken if it were intact.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Lost<'a> {
    pub file: &'a str,
    pub cause: LossCause,
}

/// An archive of another cluster that has the same name as the cluster of the chosen archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Namesake {
    /// The index of the other cluster's archive.
    pub place: usize,
    /// True if it directly precedes the chosen archive, so that nothing shows which cluster is meant.
    pub is_previous: bool,
}

/// The start time and the number within that second, which order the archives of a collection by their names alone.
pub(crate) fn order_in_archive_name(file: &str) -> Option<(Timestamp, u32)> {
    let started = Entry::from_archive_name(file)?.timestamp;
    let (_, rest) = split_collection_from_archive_name(file)?;
    let number = match rest.split('.').next()?.get(15..)? {
        "" => 1,
        ending => ending.strip_prefix('_')?.parse().ok()?,
    };
    Some((started, number))
}

/// Like [`order_in_archive_name`]. A renamed archive counts as the last one of its second.
fn order_of_entry(entry: &Entry) -> (Timestamp, u32) {
    match order_in_archive_name(&entry.file) {
        Some(order) if entry.has_given_name() => order,
        _ => (entry.timestamp, u32::MAX),
    }
}

impl<'a> Choice<'a> {
    /// The lost archives for which the archive at index `taken` stands in. `until` is the time of `--at`, if the holdings
    /// are those of that time. The report of an archive that cannot be opened may still show that it was unusable.
    pub fn lost_archives_after<'t>(
        &self,
        chosen: &CollectionChoice<'_>,
        taken: usize,
        traces: &Traces<'t>,
        until: Option<Timestamp>,
    ) -> Vec<Lost<'t>>
    where
        'a: 't,
    {
        // A loss that a usable archive has followed changes no choice.
        let timeline = &self.holdings.timeline;
        let usable = chosen.newest.into_iter().chain([taken]);
        let last = usable.max_by_key(|at| timeline.chronological_sort_key_of_archive(*at));
        let last = last.unwrap_or(taken);

        let mut all: Vec<Lost<'t>> = self.damaged_archives_after(chosen, last, traces);
        // At an earlier time, the holdings also lack the archives of a run that had not ended.
        if until.is_none() {
            all.extend(self.recorded_archives_lost_after(chosen, last));
        }
        all.extend(self.reported_archives_lost_after(last, traces, until));

        all.retain(|it| !(traces.is_being_deleted)(it.file) || it.cause != LossCause::Missing);
        all.retain(|it| !self.do_runs_show_no_loss(it, last));
        all
    }

    /// True if a backup run after the `lost` archive has found its collection deleted.
    pub fn is_deleted_after(&self, chosen: &CollectionChoice<'_>, lost: &Lost<'_>) -> bool {
        let Some(Absence::Deleted { run, .. }) = chosen.absence else {
            return false;
        };
        let found_gone = self.holdings.runs[run].started;
        order_in_archive_name(lost.file).is_none_or(|(started, _)| started <= found_gone)
    }

    /// The alias by which the archive at index `last` was saved, if it still means that archive's collection.
    fn current_alias_of(&self, last: usize) -> Option<&'a str> {
        let entry = self.holdings.entry_of_archive(last);
        entry.alias_used_for_backup().filter(|alias| {
            let behind = self.collection_by_name_or_alias(alias);
            behind.is_some_and(|it| it.collection == entry.collection)
        })
    }

    /// The archives after the one at index `last` that are at the destination and cannot be chosen, newest first.
    fn damaged_archives_after(
        &self,
        chosen: &CollectionChoice<'_>,
        last: usize,
        traces: &Traces<'_>,
    ) -> Vec<Lost<'a>> {
        let holdings = self.holdings;
        let own = order_of_entry(holdings.entry_of_archive(last));
        let has_alias = self.current_alias_of(last).is_some();
        // The timeline cannot order an archive that it only knows by name among others of the same second.
        let follows = |file: &str| {
            order_in_archive_name(file)
                .is_some_and(|(started, number)| started != own.0 || (started, number) > own)
        };
        let judge = |at: usize| {
            let archive = &holdings.archives[at];
            let entry = &archive.entry;
            let is_half_filled = entry.job_still_filling_collection().is_some();
            let cause = match archive.condition {
                Condition::Unreadable if follows(&entry.file) => LossCause::Unreadable,
                Condition::Damaged if entry.is_complete => LossCause::Damaged,
                _ if (traces.lacks_base)(&entry.file) => LossCause::WithoutBase,
                Condition::Damaged if !is_half_filled => LossCause::Damaged,
                Condition::Incomplete if !is_half_filled => LossCause::Incomplete,
                _ => return None,
            };
            let counts = archive.is_unfiltered_backup()
                && !holdings.timeline.is_dated_in_future(at)
                && (has_alias || entry.collection == chosen.collection);
            counts.then_some(Lost {
                file: &entry.file,
                cause,
            })
        };
        let newer = self.newer_archives_passed_over(chosen, Some(last));
        newer.into_iter().filter_map(judge).collect()
    }

    /// The archives that the runs after the archive at index `last` have made of its collection or its alias, and that
    /// are missing or cannot be opened, newest first.
    fn recorded_archives_lost_after(
        &self,
        chosen: &CollectionChoice<'_>,
        last: usize,
    ) -> Vec<Lost<'a>> {
        let holdings = self.holdings;
        let alias = self.current_alias_of(last);
        let later = self.unfiltered_backup_runs_of_server().filter(|(rank, _)| {
            holdings.timeline.is_archive_older_than_run(last, *rank)
                && (alias.is_some() || chosen.meant_by.contains(rank))
        });
        let is_own = |member: &&RunMember| {
            let mut names = member.requested_and_saved_names();
            names.any(|name| name == chosen.collection || Some(name) == alias)
        };
        let members = later.rev().flat_map(|(_, run)| &run.collections);

        let mut lost = Vec::new();
        for saved in members.filter(is_own).flat_map(|it| &it.archive) {
            let copies = holdings.archives.iter();
            let copies =
                copies.filter(|it| it.entry.seal == saved.seal || it.entry.file == saved.file);
            let conditions = Vec::from_iter(copies.map(|it| it.condition));
            let cause = match conditions[..] {
                [] => LossCause::Missing,
                [Condition::Unreadable] => LossCause::Unreadable,
                _ => continue,
            };
            lost.push(Lost {
                file: &saved.file,
                cause,
            });
        }
        lost
    }

    /// The archives between the one at index `last` and the time `until` of which only the report is left, newest first.
    /// A backup of one collection leaves no other trace.
    fn reported_archives_lost_after<'t>(
        &self,
        last: usize,
        traces: &Traces<'t>,
        until: Option<Timestamp>,
    ) -> Vec<Lost<'t>> {
        let holdings = self.holdings;
        let entry = holdings.entry_of_archive(last);
        // The report stays behind if somebody renames an archive.
        let is_renamed = |started: Timestamp| {
            let mut all = holdings.archives.iter().map(|it| &it.entry);
            all.any(|it| {
                it.timestamp == started && it.collection == entry.collection && !it.has_given_name()
            })
        };
        // No later backup could end the alarm about an archive that a wrong clock has dated in the future.
        let is_misdated = |started| {
            is_far_in_future(started, holdings.now)
                && !is_far_in_future(entry.timestamp, holdings.now)
        };

        let reported = traces.reported.iter();
        let mut later =
            Vec::from_iter(reported.filter_map(|it| Some((order_in_archive_name(it)?, *it))));
        later.retain(|&((started, number), _)| {
            (started, number) > order_of_entry(entry)
                && until.is_none_or(|end| started.as_second() < end.as_second())
                && !is_misdated(started)
                && !is_renamed(started)
        });
        later.sort_unstable();
        let cause = LossCause::Missing;
        let newest_first = later.into_iter().rev();
        newest_first.map(|(_, file)| Lost { file, cause }).collect()
    }

    /// True if the run that has made the `lost` archive shows that it would not be taken in place of the one at index
    /// `last`, or that it was deleted on purpose.
    fn do_runs_show_no_loss(&self, lost: &Lost<'_>, last: usize) -> bool {
        let holdings = self.holdings;
        let own_run = holdings.timeline.run_that_made_archive(last);
        let made = holdings
            .runs
            .iter()
            .enumerate()
            .rev()
            .find_map(|(rank, run)| {
                let mut members = run.collections.iter();
                members.find_map(|member| {
                    let saved = member.archive.as_ref().filter(|it| it.file == lost.file)?;
                    Some((rank, run, saved))
                })
            });
        let Some((rank, run, saved)) = made else {
            return false;
        };
        let is_missing = lost.cause == LossCause::Missing;
        run.is_partial
            || !counts_for_cluster(&run.cluster, self.server)
            || own_run.is_some_and(|own| rank < own)
            || is_missing && run.is_deleted_on_purpose(saved)
    }

    /// An archive of another cluster, if the archives of the `chosen` collection alternate between clusters that have the
    /// name of the one whose archive at index `taken` is used. Sources that only follow each other are one collection
    /// that was created again.
    pub fn namesake_of(&self, chosen: &CollectionChoice<'_>, taken: usize) -> Option<Namesake> {
        let holdings = self.holdings;
        let own = holdings.entry_of_archive(taken);
        let mut seals = BTreeSet::from([own.seal.as_str()]);
        let mut places = chosen.archives.clone();
        places.retain(|at| {
            let archive = &holdings.archives[*at];
            let counts = archive.could_be_opened()
                && archive.is_unfiltered_backup()
                && archive.entry.cluster == own.cluster
                && !holdings.timeline.is_dated_in_future(*at);
            *at == taken || counts && seals.insert(&archive.entry.seal)
        });
        let position = places.iter().position(|at| *at == taken)?;

        let archives = Vec::from_iter(places.iter().map(|at| &holdings.archives[*at]));
        let traits = archives.iter().map(|it| traits_unless_accepted(it));
        let sources = ArchivesBySource::group_by_shared_shard_names(traits.enumerate());
        let histories = sources.lists_of_interchangeable_archives(|_| None);
        let others = histories.iter().filter(|it| !it.contains(&position));
        let other = *others.filter_map(|it| it.last()).max()?;

        let same_source = sources.archives_with_same_source(position);
        // A collection with tenants is known by their names, which a restore brings back. So a source that interrupts it
        // only once may be the same collection, which was deleted, created again and then restored.
        let surrounds_own = |last: usize| {
            let all = sources.archives_with_same_source(last);
            let is_inside = |at: &usize| all.first() < Some(at) && *at < last;
            all != same_source && same_source.iter().any(is_inside)
        };
        let mut ends = sources.newest_archive_of_each_source().into_iter();
        if archives[position].summary.is_some() && !ends.any(surrounds_own) {
            return None;
        }

        let previous = (0..position).rfind(|at| archives[*at].is_usable_for_restore());
        let previous = previous.filter(|at| !same_source.contains(at));
        Some(Namesake {
            place: places[previous.unwrap_or(other)],
            is_previous: previous.is_some(),
        })
    }
}

/// The traits of an archive. One whose loss is accepted has none, because the user has said that its cluster is gone.
fn traits_unless_accepted(archive: &CatalogArchive) -> &[String] {
    if archive.is_accepted {
        &[]
    } else {
        &archive.traits
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::catalog::choice::choose_archives_to_restore;
    use crate::catalog::entry::tests::entry;
    use crate::catalog::holdings::Holdings;

    const NOW: i64 = 1_000_000;

    fn name(second: u32, ending: &str) -> String {
        let started = Timestamp::from_second(second.into()).unwrap();
        format!("A_full{}{ending}", started.strftime("_%Y%m%d_%H%M%S"))
    }

    fn archive(second: u32, ending: &str, condition: Condition) -> CatalogArchive {
        let mut entry = entry("A", "x", second);
        entry.file = name(second, ending);
        entry.seal.clone_from(&entry.file);
        CatalogArchive::new(entry, condition)
    }

    fn holdings(archives: Vec<CatalogArchive>) -> Holdings {
        Holdings::new(archives, Vec::new(), Timestamp::from_second(NOW).unwrap())
    }

    /// The causes of the losses after the good archive of second 10, which is the second one of that second.
    fn causes(
        other: Option<CatalogArchive>,
        reported: &[String],
        is_pruned: bool,
    ) -> Vec<LossCause> {
        let good = archive(10, "_2", Condition::Good);
        let holdings = holdings([good].into_iter().chain(other).collect());
        let choice = choose_archives_to_restore(&holdings, "x");
        let traces = Traces {
            reported: reported.iter().map(String::as_str).collect(),
            is_being_deleted: &|_| is_pruned,
            lacks_base: &|_| false,
        };
        let lost = choice.lost_archives_after(&choice.collections["A"], 0, &traces, None);
        lost.iter().map(|it| it.cause).collect()
    }

    #[test]
    fn only_a_later_archive_that_would_be_taken_is_lost() {
        let of = |archive| causes(Some(archive), &[], false);
        assert_eq!(
            of(archive(20, "", Condition::Damaged)),
            [LossCause::Damaged]
        );
        assert_eq!(
            of(archive(10, "_10", Condition::Unreadable)),
            [LossCause::Unreadable]
        );
        assert_eq!(of(archive(10, "", Condition::Unreadable)), []);
        assert_eq!(of(archive(5, "", Condition::Damaged)), []);
        assert_eq!(of(archive(2_000_000, "", Condition::Damaged)), []);
        let mut part = archive(20, "", Condition::Damaged);
        part.entry.selection = "tenants a".to_owned();
        assert_eq!(of(part), []);
    }

    #[test]
    fn a_later_incomplete_archive_is_lost_unless_its_collection_was_half_filled() {
        let of = |archive| causes(Some(archive), &[], false);
        let mut later = archive(20, "", Condition::Incomplete);
        later.entry.is_complete = false;
        assert_eq!(of(later.clone()), [LossCause::Incomplete]);
        assert_eq!(of(archive(5, "", Condition::Incomplete)), []);

        let mut damaged = later.clone();
        damaged.condition = Condition::Damaged;
        assert_eq!(of(damaged.clone()), [LossCause::Damaged]);
        for mut half in [later, damaged] {
            half.entry.tags.push("half-filled-by:7f3c9a01".to_owned());
            assert_eq!(of(half), []);
        }
    }

    #[test]
    fn a_report_shows_a_loss_unless_its_archive_was_pruned_misdated_or_followed() {
        let later = [name(20, "")];
        assert_eq!(causes(None, &later, false), [LossCause::Missing]);
        assert_eq!(causes(None, &later, true), []);
        assert_eq!(
            causes(None, &[name(10, ""), name(2_000_000, "")], false),
            []
        );
        assert_eq!(
            causes(Some(archive(30, "", Condition::Good)), &later, false),
            []
        );
    }

    #[test]
    fn clusters_share_a_name_only_if_their_archives_alternate() {
        for (sources, expected) in [
            ("ppp", None),
            ("ppss", None),
            ("psps", Some((2, true))),
            ("psp", Some((1, true))),
            ("pspp", Some((1, false))),
        ] {
            let of_source = |(second, source): (u32, char)| CatalogArchive {
                traits: vec![source.to_string()],
                ..archive(second, "", Condition::Good)
            };
            let holdings = holdings((1..).zip(sources.chars()).map(of_source).collect());
            let choice = choose_archives_to_restore(&holdings, "x");
            let found = choice.namesake_of(&choice.collections["A"], sources.len() - 1);
            assert_eq!(
                found.map(|it| (it.place, it.is_previous)),
                expected,
                "{sources}"
            );
        }
    }
}
