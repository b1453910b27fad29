//! Describes what a destination holds: its archives with what the files beside them say, and the records of its backup
//! runs.
//!
//! `inventory` reads the destination and builds a [`Holdings`]. Every decision about which archive is
//! restored or kept starts from that value, and needs no further reading. The order of the archives and the losses of
//! objects between them are computed once, when it is built.

pub(super) mod histories;

use std::collections::BTreeSet;

use jiff::Timestamp;

pub(crate) use super::catalog_archive::{AliasesAndReferences, CatalogArchive, Condition};
use super::entry::Entry;
use super::history_key::HistoryKey;
use super::losses::{ArchiveInHistory, Losses, OpenLoss};
use super::point::{ArchiveRef, PointSize, is_half_or_more_lost};
use super::runs::RunRecord;
use super::timeline::{DatedArchive, Timeline};

/// Everything that a destination holds: its archives, the records of its backup runs, and what follows from them. The
/// rest of `catalog` identifies an archive or a run by its index in `archives` or `runs`.
pub(crate) struct Holdings {
    pub archives: Vec<CatalogArchive>,
    /// The records of the backup runs at the destination, oldest first.
    pub runs: Vec<RunRecord>,
    /// The order in which the archives and the runs were made.
    pub timeline: Timeline,
    /// The drops to half of a collection's objects or less that nobody has accepted.
    pub losses: Losses,
    /// The unaccepted losses that raise no alarm, but for which retention keeps archives. The first show if each archive
    /// counts only the tenants that it has read itself. The second show in the estimated sizes of encrypted restore
    /// points. There are none if no archive has left out a tenant.
    pub possible_losses: [Losses; 2],
    /// The last archives of the collections that have lost theirs, as far as a report beside them is left. Only the
    /// commands that choose archives look for these.
    pub reported: Vec<Entry>,
    /// The size of each archive's restore point.
    sizes: Vec<PointSize>,
    pub(super) now: Timestamp,
}

impl Holdings {
    /// Puts the archives and runs of a destination in order of time, and finds the losses of objects between the
    /// archives.
    ///
    /// `runs` must be oldest first. Archives of one collection from the same second must be in the order of the numbers
    /// in their names.
    pub fn new(archives: Vec<CatalogArchive>, runs: Vec<RunRecord>, now: Timestamp) -> Self {
        let dated = Vec::from_iter(archives.iter().map(|archive| DatedArchive {
            entry: &archive.entry,
            finished: archive.finished,
        }));
        let timeline = Timeline::new(&dated, &runs, now);
        let mut places = Vec::from_iter(0..archives.len());
        places.retain(|at| archives[*at].could_be_opened() && !timeline.is_dated_in_future(*at));
        places.retain(|at| !archives[*at].is_spared);
        timeline.sort_oldest_first(&mut places);
        let sizes = histories::measure_restore_points(&archives, &timeline);
        let steps = places.iter().map(|&place| ArchiveInHistory {
            place,
            archive: &archives[place],
            size: sizes[place],
        });
        let losses = Losses::find_in_archives(steps.clone(), ArchiveInHistory::is_point_halved);
        let mut possible_losses = <[Losses; 2]>::default();
        if archives.iter().any(|it| it.entry.has_left_out_tenants()) {
            let own = steps.clone().map(|step| ArchiveInHistory {
                size: PointSize::exactly(step.archive.entry.object_count),
                ..step
            });
            possible_losses = [
                Losses::find_in_archives(own, ArchiveInHistory::is_read_halved),
                Losses::find_in_archives(steps, ArchiveInHistory::is_estimate_halved),
            ];
        }
        Holdings {
            archives,
            runs,
            timeline,
            losses,
            possible_losses,
            reported: Vec::new(),
            sizes,
            now,
        }
    }

    /// What the destination held at `time`, by the clocks of the backups: the archives that were finished and the runs
    /// that had started. A run that ended later appears as not ended.
    pub fn snapshot_at_earlier_time(&self, time: Timestamp) -> Self {
        let mut archives = self.archives.clone();
        let mut runs = self.runs.clone();
        archives.retain(|it| it.finished < time);
        runs.retain(|run| run.started < time);
        runs.sort_by_key(|run| run.started);
        for run in &mut runs {
            run.end.take_if(|end| end.time > time);
        }
        Holdings::new(archives, runs, self.now)
    }

    /// The first full second at which the archive at index `place` and its run had ended, so that `--at` chooses them.
    pub fn time_that_selects_archive(&self, place: usize) -> Option<Timestamp> {
        let run = self.timeline.run_that_made_archive(place);
        let end = run.and_then(|at| self.runs[at].end).map(|it| it.time);
        let last = end.max(Some(self.archives[place].finished))?;
        Timestamp::from_second(last.as_second().checked_add(1)?).ok()
    }

    /// The usable archive of `collection` that goes with the archive at index `place`: that of the same run, or else the
    /// one of the same server that is nearest in time. Of two that are equally near, it is the older one.
    pub fn companion_of_archive(&self, place: usize, collection: &str) -> Option<&Entry> {
        let own = self.entry_of_archive(place);
        let run = self.timeline.run_that_made_archive(place);
        let candidates = (0..self.archives.len()).filter(|at| {
            let entry = self.entry_of_archive(*at);
            entry.collection == collection
                && entry.cluster == own.cluster
                && self.archives[*at].is_usable_for_restore()
        });
        let nearest = candidates.min_by_key(|at| {
            let is_of_same_run = run.is_some() && self.timeline.run_that_made_archive(*at) == run;
            let started = self.entry_of_archive(*at).timestamp;
            let distance = started.as_second().abs_diff(own.timestamp.as_second());
            let order = self.timeline.chronological_sort_key_of_archive(*at);
            (!is_of_same_run, distance, order)
        });
        nearest.map(|at| self.entry_of_archive(at))
    }

    /// The entry of the archive with the index `place`.
    pub fn entry_of_archive(&self, place: usize) -> &Entry {
        &self.archives[place].entry
    }

    /// The index of the archive that `named` refers to, if it is at the destination. Of several copies, a good one with
    /// its given name is preferred.
    pub fn find_named(&self, named: &ArchiveRef) -> Option<usize> {
        let copies = (0..self.archives.len()).filter(|at| named.names(self.entry_of_archive(*at)));
        copies.max_by_key(|at| {
            let copy = &self.archives[*at];
            (
                copy.condition == Condition::Good,
                copy.entry.has_given_name(),
            )
        })
    }

    /// The archive from which a merge brings back what was lost after the archive at index `place`. Encryption can hide
    /// the sizes of later restore points, so that only an older one proves the loss. The last one that is probably still
    /// whole has the newer objects. A point is not whole if its counts or its estimate show the loss already.
    pub fn last_point_before_loss(&self, place: usize) -> usize {
        let order = |at: usize| self.timeline.chronological_sort_key_of_archive(at);
        let proven = self.losses.losses_protected_from_prune().into_iter();
        let Some(proof) = proven
            .filter(|it| it.before == place)
            .map(|it| order(it.proof))
            .min()
        else {
            return place;
        };
        let own = HistoryKey::of(self.entry_of_archive(place));
        let estimated = self.estimated_losses().into_iter().map(|it| it.before);
        let between = estimated.filter(|at| {
            let then = self.sizes[place];
            let later = self.sizes[*at];
            own.includes(self.entry_of_archive(*at))
                && order(*at) < proof
                && then.halving(&later).is_none()
                && !is_half_or_more_lost(then.estimate, later.estimate)
        });
        between
            .chain([place])
            .max_by_key(|at| order(*at))
            .unwrap_or(place)
    }

    /// True if the archive at index `place` is the last one before a proven or an estimated loss that nobody has accepted.
    pub fn precedes_loss(&self, place: usize) -> bool {
        let all = &self.losses.losses_protected_from_prune() | &self.estimated_losses();
        all.iter().any(|it| it.before == place)
    }

    /// The unaccepted losses that only the estimated sizes of encrypted restore points show.
    fn estimated_losses(&self) -> BTreeSet<OpenLoss> {
        let [_, estimated] = &self.possible_losses;
        estimated.losses_protected_from_prune()
    }

    /// The size of the restore point of the archive with the index `place`.
    pub fn point_size(&self, place: usize) -> PointSize {
        self.sizes[place]
    }

    /// The least number of objects that a restore of the point of the archive at index `place` writes. Those of a holder
    /// that is gone or damaged do not count.
    pub fn restorable_objects(&self, place: usize) -> u64 {
        let shares = self.archives[place]
            .summary
            .iter()
            .flat_map(|it| &it.holders);
        let lost = shares.filter(|share| {
            let holder = self.find_named(&share.archive);
            holder.is_none_or(|at| self.archives[at].condition != Condition::Good)
        });
        let all = self.point_size(place).at_least;
        lost.filter_map(|it| it.objects)
            .fold(all, u64::saturating_sub)
    }

    /// A copy of the entry of an archive, whose object count is that of the archive's whole restore point, as far as
    /// that is known.
    pub fn restore_point_entry(&self, place: usize) -> Entry {
        Entry {
            object_count: self.point_size(place).at_least,
            ..self.entry_of_archive(place).clone()
        }
    }

    /// The labels or addresses of the servers that have archives at the destination, sorted. If no archive names its
    /// server, they are taken from the records of the runs. Without those, the only server is the empty string.
    pub fn servers(&self) -> Vec<&str> {
        let mut all = BTreeSet::from_iter(self.archives.iter().map(|it| it.entry.cluster.as_str()));
        all.remove("");
        if all.is_empty() {
            all.extend(self.runs.iter().map(|run| run.cluster.as_str()));
        }
        if all.is_empty() {
            all.insert("");
        }
        Vec::from_iter(all)
    }
}
