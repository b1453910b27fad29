//! Works out the order in which the archives and backup runs at a destination were made, even if a clock was wrong.
//!
//! The records of runs store their order, so an archive is sorted with the run that made it. An archive without a run
//! has only its date. If that date lies in the future, the archive counts as the oldest one, so that it cannot hide
//! newer backups.

use std::collections::HashMap;

use jiff::Timestamp;

use super::entry::{Entry, is_far_in_future};
use super::runs::RunRecord;

/// By how many seconds a run may be dated before its predecessor without its clock counting as wrong. Runs that start
/// at about the same time may record their order the other way round.
const TOLERATED_SECONDS: i64 = 60;

/// A sortable position in time: a Unix second, and the number of the server's runs so far whose clock was wrong. A run
/// with a wrong clock gets the second of the run or archive that it follows.
type Moment = (i64, u32);

/// The position in time of an archive whose true date is unknown. It sorts before every other position.
const UNKNOWN_MOMENT: Moment = (i64::MIN, 0);

/// The input of the timeline for one archive: its entry, and the time at which its backup finished.
pub(super) struct DatedArchive<'a> {
    pub entry: &'a Entry,
    pub finished: Timestamp,
}

/// The order in which the archives and runs of a destination were made, corrected for wrong clocks. Archives and runs
/// have the same indexes as in `Holdings`.
pub(crate) struct Timeline {
    archives: Vec<ArchivePosition>,
    runs: Vec<Moment>,
}

/// The position of one archive in the timeline.
struct ArchivePosition {
    moment: Moment,
    finished: Timestamp,
    /// The index of the run that made the archive, if a record names it.
    run: Option<usize>,
    /// The index of the run that made the archive, or else of the server's last run that had started by the archive's
    /// date. It orders archives of the same second.
    follows: Option<usize>,
}

/// The backup runs of one server that have been put on the timeline so far.
#[derive(Default)]
struct ServerRunTimes {
    /// The corrected start and the index of each run, oldest first.
    starts: Vec<(Moment, usize)>,
    /// The latest Unix second at which one of the server's runs started or began an archive.
    latest: i64,
}

impl Timeline {
    /// Puts archives and runs in order of time. `runs` must be oldest first. A run's clock counts as wrong if its start
    /// lies in the future, or well before that of the server's previous run.
    pub(super) fn new(archives: &[DatedArchive<'_>], runs: &[RunRecord], now: Timestamp) -> Self {
        // If all archives are dated in the future, it is the local clock that is wrong.
        let has_present = archives
            .iter()
            .any(|it| !is_far_in_future(it.entry.timestamp, now));
        let is_ahead = |time| has_present && is_far_in_future(time, now);

        let mut placed = Vec::from_iter(
            archives
                .iter()
                .zip(run_of_each_archive(archives, runs))
                .map(|(it, run)| ArchivePosition {
                    moment: UNKNOWN_MOMENT,
                    finished: it.finished,
                    run,
                    follows: run,
                }),
        );
        let mut made = vec![Vec::new(); runs.len()];
        for (place, it) in placed.iter().enumerate() {
            it.run.inspect(|run| made[*run].push(place));
        }

        let mut clocks = HashMap::<&str, ServerRunTimes>::new();
        let mut starts = Vec::new();
        for (run, made) in runs.iter().zip(made) {
            let clock = clocks.entry(&run.cluster).or_default();
            let (previous, wrong) = clock.starts.last().map_or((0, 0), |(start, _)| *start);
            let claimed = run.started.as_second();
            let is_wrong = is_ahead(run.started) || claimed + TOLERATED_SECONDS < previous;
            let start = if is_wrong {
                (clock.latest, wrong + 1)
            } else {
                (claimed.max(previous), wrong)
            };
            clock.latest = clock.latest.max(start.0);
            for place in made {
                let own = archives[place].entry.timestamp;
                let second = if is_wrong || is_ahead(own) {
                    start.0
                } else {
                    own.as_second().max(start.0)
                };
                placed[place].moment = (second, start.1);
                clock.latest = clock.latest.max(second);
            }
            clock.starts.push((start, starts.len()));
            starts.push(start);
        }

        for (DatedArchive { entry, .. }, it) in archives.iter().zip(&mut placed) {
            if it.run.is_none() && !is_ahead(entry.timestamp) {
                let second = entry.timestamp.as_second();
                let clock = clocks.get(entry.cluster.as_str());
                let starts = clock.map_or(&[][..], |it| &it.starts);
                let before =
                    &starts[..starts.partition_point(|&((started, _), _)| started <= second)];
                it.moment = (second, before.last().map_or(0, |&((_, wrong), _)| wrong));
                it.follows = before.last().map(|(_, run)| *run);
            }
        }

        Timeline {
            archives: placed,
            runs: starts,
        }
    }

    /// A key that sorts the archives of one collection, oldest first.
    pub fn chronological_sort_key_of_archive(&self, archive: usize) -> impl Ord + Copy + use<> {
        let it = &self.archives[archive];
        (it.moment, it.follows, archive)
    }

    /// Sorts the indexes of archives of one collection, oldest first.
    pub fn sort_oldest_first(&self, archives: &mut [usize]) {
        archives.sort_by_key(|at| self.chronological_sort_key_of_archive(*at));
    }

    /// Sorts the indexes of archives of one collection, newest first.
    pub fn sort_newest_first(&self, archives: &mut [usize]) {
        self.sort_oldest_first(archives);
        archives.reverse();
    }

    /// A key that sorts archives of different collections, oldest first. Within one second and run, the end of the
    /// backup decides.
    pub fn sort_key_across_collections(&self, archive: usize) -> impl Ord + Copy + use<> {
        let it = &self.archives[archive];
        (it.moment, it.follows, it.finished, archive)
    }

    /// The number of seconds between the starts of the archives `earlier` and `later`, corrected for wrong clocks.
    pub fn seconds_between_archive_starts(&self, earlier: usize, later: usize) -> i64 {
        let second = |at: usize| self.archives[at].moment.0;
        second(later).saturating_sub(second(earlier))
    }

    /// True if the archive is dated in the future and no run says when it was made. Such an archive counts as the
    /// oldest one; otherwise it would hide every new archive until its date has come.
    pub fn is_dated_in_future(&self, archive: usize) -> bool {
        self.archives[archive].moment == UNKNOWN_MOMENT
    }

    /// The index of the run that made the archive, if the record of a run names it.
    pub fn run_that_made_archive(&self, archive: usize) -> Option<usize> {
        self.archives[archive].run
    }

    /// True if the archive is known to be older than the run, and was not made for that run.
    pub fn is_archive_older_than_run(&self, archive: usize, run: usize) -> bool {
        let it = &self.archives[archive];
        let start = self.runs[run];
        match it.run {
            Some(own) => own < run && it.moment.0 <= start.0.saturating_add(TOLERATED_SECONDS),
            None => it.moment != UNKNOWN_MOMENT && it.moment < start,
        }
    }
}

/// For each archive, the index of the run that has made it. An archive is matched by its seal, which also finds a
/// renamed one, or by its name if it cannot be opened.
fn run_of_each_archive(archives: &[DatedArchive<'_>], runs: &[RunRecord]) -> Vec<Option<usize>> {
    let mut made = HashMap::new();
    for (rank, run) in runs.iter().enumerate() {
        for saved in run.archives() {
            made.extend([(saved.seal.as_str(), rank), (saved.file.as_str(), rank)]);
        }
    }
    let run_of = |DatedArchive { entry, .. }: &DatedArchive<'_>| match entry.seal.as_str() {
        "" => made.get(entry.file.as_str()).copied(),
        seal => made.get(seal).copied(),
    };
    archives.iter().map(run_of).collect()
}
