//! Decides which collections a destination is expected to have. `col restore --all` and `--latest`, `col verify`,
//! `backups check` and the drill all take [`Choice::expected_collections`].
//!
//! A collection is expected if it has an archive, if the report of a missing archive is left, or if a run was to save
//! it. One without a usable archive has a *gap*, and the command fails for it. A collection without archives is no longer
//! expected once a later run has found it deleted, or `backups prune --retire` has given it up.

use std::collections::BTreeSet;

use super::{Choice, CollectionChoice};
use crate::catalog::entry::Entry;
use crate::catalog::history_key::counts_for_cluster;
use crate::catalog::runs::{RunMember, RunRecord, runs_not_superseded};
use crate::error::Result;
use crate::model::{Selector, is_meant};
use crate::storage::Storage;

/// A collection that a destination should be able to restore.
pub(crate) struct Expected<'c, 'a> {
    /// The name by which its backups know it, which may be an alias.
    pub name: &'a str,
    pub chosen: &'c CollectionChoice<'a>,
    pub gap: Option<Gap<'a>>,
}

/// Why an expected collection has no usable archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Gap<'a> {
    /// Its archives are damaged, incomplete or unreadable.
    Unusable,
    /// Its last archive, which had this name, is gone.
    Missing(&'a str),
    /// The run with this index was to save it, and has not done so.
    NotSaved(usize),
}

impl<'a> Choice<'a> {
    /// The selected collections that have an archive or a gap, sorted by name.
    pub fn expected_collections(&self, selector: &Selector) -> Vec<Expected<'_, 'a>> {
        let selected = self.selected_collections(selector).into_iter();
        let judged = selected.map(|(name, chosen)| Expected {
            name,
            chosen,
            gap: self.gap_of(chosen),
        });
        judged
            .filter(|it| it.gap.is_some() || !it.chosen.archives.is_empty())
            .collect()
    }

    /// Why this collection lacks the usable archive that it should have; `None` if it has one, or needs none.
    pub(super) fn gap_of<'g>(&self, chosen: &CollectionChoice<'g>) -> Option<Gap<'g>>
    where
        'a: 'g,
    {
        if chosen.archive.is_some() || !chosen.is_included_in_restore() {
            return None;
        }
        let was_tried = |at: &usize| self.holdings.archives[*at].is_unfiltered_backup();
        if chosen.archives.iter().any(was_tried) {
            return Some(Gap::Unusable);
        }
        let reported = chosen.reported_loss.map(Gap::Missing);
        reported.or_else(|| self.gap_in_runs(chosen))
    }

    /// The gap that the records of the latest runs show for a collection without a usable archive.
    fn gap_in_runs(&self, chosen: &CollectionChoice<'_>) -> Option<Gap<'a>> {
        let name = chosen.collection;
        let holdings = self.holdings;
        let rank = *chosen.meant_by.last()?;
        let run = &holdings.runs[rank];
        let member = run.find_collection(name)?;
        if run.is_retired(member) {
            return None;
        }

        let mut later = self
            .unfiltered_backup_runs_of_server()
            .filter(|(other, run)| *other > rank && run.end.is_some());
        let excludes = |run: &RunRecord| run.selector.exclude.iter().any(|it| is_meant(it, name));
        match &member.archive {
            // Releases up to 0.2.0 retire a collection without a mark, so only the last run shows a loss by itself.
            Some(saved) => later.next().is_none().then_some(Gap::Missing(&saved.file)),
            None => {
                let is_wanted = member.existed_on_server() && !later.any(|(_, run)| excludes(run));
                is_wanted.then_some(Gap::NotSaved(rank))
            }
        }
    }

    /// True if the `gap` is that of a failed run, and the collection `name` has usable archives, none of which is older
    /// than that run. The server may have got a label or another address since, and then no backup would close the gap.
    ///
    /// With older archives, the run may be a second cluster's. After a prune, nothing tells that from a stray run.
    pub fn is_taken_over(&self, name: &str, gap: Gap<'_>) -> bool {
        let Gap::NotSaved(run) = gap else {
            return false;
        };
        let holdings = self.holdings;
        let archives = holdings.archives.iter().enumerate();
        let (older, later): (Vec<_>, Vec<_>) = archives
            .filter(|(_, it)| it.entry.collection == name && it.is_usable_for_restore())
            .partition(|(at, _)| holdings.timeline.is_archive_older_than_run(*at, run));
        older.is_empty() && !later.is_empty()
    }

    /// Adds the collections of whose last archive only the report is left, unless a later run has found them deleted.
    pub(super) fn note_reported_losses(&mut self) {
        let holdings = self.holdings;
        for entry in &holdings.reported {
            if !counts_for_cluster(&entry.cluster, self.server) {
                continue;
            }
            let maker = self.run_member_that_made(entry);
            let name = maker.map_or(&entry.collection, |(_, member)| &member.name);
            let is_later = |rank: usize, run: &RunRecord| match maker {
                Some((own, _)) => rank > own,
                None => run.started > entry.timestamp,
            };
            let is_deleted = self.unfiltered_backup_runs_of_server().any(|(rank, run)| {
                run.end.is_some()
                    && is_later(rank, run)
                    && run.has_found_deleted(self.server, entry)
            });
            let behind = self.collection_by_name_or_alias(name);
            if !is_deleted && behind.is_none_or(|it| it.newest.is_none()) {
                self.get_or_add_collection(name).reported_loss = Some(entry.file.as_str());
            }
        }
    }

    /// The index of the run whose record names the archive of `entry`, with that part of the record.
    fn run_member_that_made(&self, entry: &Entry) -> Option<(usize, &'a RunMember)> {
        let is_maker = |member: &&RunMember| {
            let saved = member.archive.as_ref();
            saved.is_some_and(|it| it.file == entry.file)
        };
        self.unfiltered_backup_runs_of_server()
            .find_map(|(rank, run)| Some((rank, run.collections.iter().find(is_maker)?)))
    }

    /// Notes for each collection which runs were to save it. Also adds the collections that a current run was to save,
    /// but that have no archive.
    pub(super) fn note_expecting_runs(&mut self) {
        let counting = runs_not_superseded(
            self.unfiltered_backup_runs_of_server()
                .rev()
                .map(|(_, run)| run),
            |_| true,
        );
        let counting = BTreeSet::from_iter(counting.iter().map(|run| &run.id));
        for (rank, run) in self
            .unfiltered_backup_runs_of_server()
            .filter(|(_, run)| counting.contains(&run.id))
        {
            for member in &run.collections {
                if self
                    .collection_by_name_or_alias(&member.name)
                    .is_none_or(|it| it.archives.is_empty())
                    && !run.is_retired(member)
                {
                    self.get_or_add_collection(&member.name).expected_by = Some(rank);
                }
            }
        }
        for (rank, run) in self.unfiltered_backup_runs_of_server() {
            for member in &run.collections {
                let behind = member
                    .archive
                    .is_none()
                    .then(|| self.collection_by_name_or_alias(&member.name));
                let behind = behind.flatten().map(|it| it.collection);
                for name in member.requested_and_saved_names().chain(behind) {
                    if let Some(chosen) = self.collections.get_mut(name)
                        && chosen.meant_by.last() != Some(&rank)
                    {
                        chosen.meant_by.push(rank);
                    }
                }
            }
        }
    }
}

impl RunRecord {
    /// True if `backups prune --retire` has given up this collection of the run.
    pub fn is_retired(&self, member: &RunMember) -> bool {
        self.has_mark(&retirement_mark_kind(member))
    }

    /// Records that this collection of the run is given up, so that the run no longer makes it expected.
    pub fn mark_retired(&self, storage: &dyn Storage, member: &RunMember) -> Result<()> {
        self.write_mark(storage, &retirement_mark_kind(member))
    }
}

/// The kind of the run's mark which says that this collection is retired.
fn retirement_mark_kind(member: &RunMember) -> String {
    let hash = blake3::hash(member.name.as_bytes()).to_hex();
    format!("retired-{:.16}", hash.as_str())
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::catalog::choice::choose_archives_to_restore;
    use crate::catalog::entry::tests::entry;
    use crate::catalog::holdings::{CatalogArchive, Condition, Holdings};
    use crate::catalog::runs::RunEnd;

    fn time(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    /// An ended run of all collections but the `excluded` ones, in which each of the `failed` ones has left no archive.
    fn run(second: i64, excluded: &[&str], failed: &[&str]) -> RunRecord {
        let selector = Selector {
            all: true,
            exclude: excluded.iter().map(|it| (*it).to_owned()).collect(),
            ..Selector::default()
        };
        let mut run = RunRecord::new(&second.to_string(), time(second), "x", selector);
        run.collections.extend(failed.iter().map(|name| RunMember {
            name: (*name).to_owned(),
            exit_code: Some(6),
            archive: None,
        }));
        run.end = Some(RunEnd {
            time: time(second),
            exit_code: 0,
        });
        run
    }

    /// The gaps of the server `x`, which has a good archive of `A`.
    fn gaps(reported: Option<Entry>, runs: Vec<RunRecord>) -> String {
        let good = CatalogArchive::new(entry("A", "x", 900), Condition::Good);
        let mut holdings = Holdings::new(vec![good], runs, time(1_000));
        holdings.reported.extend(reported);
        let all = Selector {
            all: true,
            ..Selector::default()
        };
        let choice = choose_archives_to_restore(&holdings, "x");
        let expected = choice.expected_collections(&all);
        let gaps = expected.iter().filter_map(|it| Some((it.name, it.gap?)));
        gaps.map(|(name, gap)| format!("{name} {gap:?}")).collect()
    }

    #[test]
    fn a_report_makes_its_collection_expected_until_a_later_run_finds_it_deleted() {
        let missing = r#"B Missing("B_full_200.json")"#;
        let report = || Some(entry("B", "x", 200));
        assert_eq!(gaps(report(), vec![]), missing);
        assert_eq!(gaps(report(), vec![run(100, &[], &[])]), missing);
        assert_eq!(gaps(report(), vec![run(300, &["B"], &[])]), missing);
        assert_eq!(gaps(report(), vec![run(300, &[], &[])]), "");
        assert_eq!(gaps(Some(entry("B", "y", 200)), vec![]), "");
        assert_eq!(gaps(Some(entry("A", "x", 200)), vec![]), "");
    }

    #[test]
    fn a_failed_run_makes_its_collection_expected_until_a_later_one_leaves_it_out() {
        let failed = || run(100, &[], &["B"]);
        assert_eq!(gaps(None, vec![failed()]), "B NotSaved(0)");
        assert_eq!(gaps(None, vec![failed(), run(300, &["B"], &[])]), "");
        assert_eq!(gaps(None, vec![failed(), run(300, &[], &[])]), "");
    }
}
