//! The order in which archives and runs were made, also if a clock was wrong.
//!
//! The records of runs know their order. An archive takes the place of its run. One without a run has only its date.

use std::collections::HashMap;

use jiff::Timestamp;

use super::entry::{Entry, is_in_future};
use super::runs::RunRecord;

/// Runs that start at about the same time may record their order the other way round.
const TOLERATED_SECONDS: i64 = 60;

/// A second, and the number of runs with a wrong clock before it. Such a run has the second of what it follows.
type Moment = (i64, u32);

/// Before everything else.
const UNKNOWN: Moment = (i64::MIN, 0);

pub(super) struct Dated<'a> {
    pub entry: &'a Entry,
    pub finished: Timestamp,
}

pub(crate) struct Timeline {
    archives: Vec<Placed>,
    runs: Vec<Moment>,
}

struct Placed {
    moment: Moment,
    finished: Timestamp,
    run: Option<usize>,
    /// Its run, or else the last one that had started by its second.
    follows: Option<usize>,
}

/// The runs of one server so far.
#[derive(Default)]
struct Clock {
    starts: Vec<(Moment, usize)>,
    /// Their latest start or archive.
    latest: i64,
}

impl Timeline {
    pub(super) fn of(archives: &[Dated<'_>], runs: &[RunRecord], now: Timestamp) -> Self {
        // If everything lies in the future, the clock of this machine is the wrong one.
        let has_present = archives
            .iter()
            .any(|it| !is_in_future(it.entry.timestamp, now));
        let is_ahead = |time| has_present && is_in_future(time, now);
        let mut placed = Vec::from_iter(archives.iter().zip(runs_of(archives, runs)).map(
            |(it, run)| Placed {
                moment: UNKNOWN,
                finished: it.finished,
                run,
                follows: run,
            },
        ));
        let mut made = vec![Vec::new(); runs.len()];
        for (place, it) in placed.iter().enumerate() {
            it.run.inspect(|run| made[*run].push(place));
        }
        let (mut clocks, mut starts) = (HashMap::<&str, Clock>::new(), Vec::new());
        for (run, made) in runs.iter().zip(made) {
            let clock = clocks.entry(&run.cluster).or_default();
            let (previous, wrong) = clock.starts.last().map_or((0, 0), |it| it.0);
            let claimed = run.started.as_second();
            let is_wrong = is_ahead(run.started) || claimed + TOLERATED_SECONDS < previous;
            let start = match is_wrong {
                true => (clock.latest, wrong + 1),
                false => (claimed.max(previous), wrong),
            };
            clock.latest = clock.latest.max(start.0);
            for place in made {
                let own = archives[place].entry.timestamp;
                let second = match is_wrong || is_ahead(own) {
                    true => start.0,
                    false => own.as_second().max(start.0),
                };
                placed[place].moment = (second, start.1);
                clock.latest = clock.latest.max(second);
            }
            clock.starts.push((start, starts.len()));
            starts.push(start);
        }
        for (Dated { entry, .. }, it) in archives.iter().zip(&mut placed) {
            if it.run.is_none() && !is_ahead(entry.timestamp) {
                let second = entry.timestamp.as_second();
                let clock = clocks.get(entry.cluster.as_str());
                let starts = clock.map_or(&[][..], |it| &it.starts);
                let before = &starts[..starts.partition_point(|it| it.0.0 <= second)];
                it.moment = (second, before.last().map_or(0, |it| it.0.1));
                it.follows = before.last().map(|it| it.1);
            }
        }
        Timeline {
            archives: placed,
            runs: starts,
        }
    }

    /// Sorts the archives of one collection, oldest first.
    pub fn order(&self, archive: usize) -> impl Ord + Copy + use<> {
        let it = &self.archives[archive];
        (it.moment, it.follows, archive)
    }

    /// Sorts archives of different collections.
    pub fn order_across(&self, archive: usize) -> impl Ord + Copy + use<> {
        let it = &self.archives[archive];
        (it.moment, it.follows, it.finished, archive)
    }

    /// How long `later` was made after `earlier`.
    pub fn seconds_between(&self, earlier: usize, later: usize) -> i64 {
        let second = |at: usize| self.archives[at].moment.0;
        second(later).saturating_sub(second(earlier))
    }

    /// True if it is dated in the future and no run says when it was made. It counts as the oldest one; otherwise it
    /// would hide every new archive until its time has come.
    pub fn is_misdated(&self, archive: usize) -> bool {
        self.archives[archive].moment == UNKNOWN
    }

    pub fn run_of(&self, archive: usize) -> Option<usize> {
        self.archives[archive].run
    }

    /// True if the archive is known to be older than the run, and not made for it.
    pub fn is_before(&self, archive: usize, run: usize) -> bool {
        let (it, start) = (&self.archives[archive], self.runs[run]);
        match it.run {
            Some(own) => own < run && it.moment.0 <= start.0.saturating_add(TOLERATED_SECONDS),
            None => it.moment != UNKNOWN && it.moment < start,
        }
    }
}

/// The run that has made each archive. Its seal finds a renamed one, and its name one that cannot be opened.
fn runs_of(archives: &[Dated<'_>], runs: &[RunRecord]) -> Vec<Option<usize>> {
    let mut made = HashMap::new();
    for (rank, run) in runs.iter().enumerate() {
        for saved in run.collections.iter().flat_map(|it| &it.archive) {
            made.extend([(saved.seal.as_str(), rank), (saved.file.as_str(), rank)]);
        }
    }
    let run_of = |Dated { entry, .. }: &Dated<'_>| match entry.seal.as_str() {
        "" => made.get(entry.file.as_str()).copied(),
        seal => made.get(seal).copied(),
    };
    archives.iter().map(run_of).collect()
}
