//! Describes what a destination holds: its archives with what the files beside them say, and the records of its backup
//! runs.
//!
//! `commands::inventory` reads the destination and builds a [`Holdings`]. Every decision about which archive is
//! restored or kept starts from that value, and needs no further reading. The order of the archives and the losses of
//! objects between them are computed once, when it is built.

pub(super) mod histories;

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;
use serde::{Deserialize, Serialize};

use super::entry::Entry;
use super::losses::{ArchiveInHistory, Losses};
use super::point::{ArchiveRef, PointSize, PointSummary};
use super::runs::RunRecord;
use super::tenants::{TenantHash, TenantsOfArchive};
use super::timeline::{DatedArchive, Timeline};

/// Whether an archive is sound enough to be restored, and if not, what is wrong with it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    /// The archive is complete, and no damage is known.
    Good,
    /// The archive lacks objects, or differed from its collection when the backup verified it.
    Incomplete,
    /// A verification has found damage in the archive.
    Damaged,
    /// The archive is so damaged that it cannot be opened, and only its name is known.
    Unreadable,
    /// The archive cannot be opened but may be intact: the store refuses access to it, or a later release wrote it.
    /// Only its name is known.
    Refused,
}

/// The aliases of an archived collection, and the other collections that it refers to.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct AliasesAndReferences {
    /// The aliases that pointed to the collection at the time of the backup.
    pub aliases: Vec<String>,
    /// The collections that the reference properties of the archived collection point to.
    pub references: Vec<String>,
}

/// One archive at a destination, with all that the rules for restore and retention need to know about it.
#[derive(Clone, Debug)]
pub(crate) struct CatalogArchive {
    pub entry: Entry,
    pub condition: Condition,
    /// The time at which the backup finished, or its start if the archive does not say.
    pub finished: Timestamp,
    /// The shard names of the archived collection, or hashes for a collection with tenants. They tell apart different
    /// collections of the same name. The list is empty if the archive records none.
    pub traits: Vec<String>,
    /// True if somebody has accepted the loss of the objects that only this archive still holds.
    pub is_accepted: bool,
    /// True if the last verification of the archive was successful.
    pub is_verified: bool,
    /// The tenants of an archive that has no summary. Those of other archives are unknown here, and are read only when a
    /// rule needs them.
    pub tenants: Arc<TenantsOfArchive>,
    /// The summary of the archive's restore point. Archives of earlier releases have none, and neither have those of a
    /// collection without tenants.
    pub summary: Option<Arc<PointSummary>>,
    /// The tenants that this archive does not list, and that a restore brought back from older archives after it was
    /// made.
    pub restored: BTreeSet<TenantHash>,
    /// The aliases and references of the archived collection. They are `None` until an encrypted archive of format
    /// version 2.0 is opened with its key.
    pub links: Option<AliasesAndReferences>,
}

impl CatalogArchive {
    /// Describes an archive of which only the entry and the condition are known so far.
    pub fn new(entry: Entry, condition: Condition) -> Self {
        CatalogArchive {
            finished: entry.timestamp,
            entry,
            condition,
            traits: Vec::new(),
            is_accepted: false,
            is_verified: false,
            tenants: Arc::default(),
            summary: None,
            restored: BTreeSet::new(),
            links: None,
        }
    }

    /// True if the archive could be opened, so that more than its name is known.
    pub fn could_be_opened(&self) -> bool {
        !matches!(self.condition, Condition::Unreadable | Condition::Refused)
    }

    /// True if the archive is in good condition and holds all objects of its collection, with no tenant left out.
    pub fn is_good_and_whole(&self) -> bool {
        self.condition == Condition::Good && self.entry.is_of_everything()
    }

    /// True if the archive was made to hold everything that a backup can read without activating a tenant: it has
    /// objects, and the user has not limited it to a selection.
    pub fn is_unfiltered_backup(&self) -> bool {
        self.entry.contents == "full" && self.entry.selection_by_user().is_empty()
    }

    /// True if a restore of the collection may choose this archive: it is in good condition, has objects, and is not
    /// limited to a selection. It may have left out inactive tenants.
    pub fn is_usable_for_restore(&self) -> bool {
        self.condition == Condition::Good && self.is_unfiltered_backup()
    }

    /// The aliases that pointed to the archived collection. If the archive hides them, only the alias by which the
    /// backup was made is known.
    pub fn aliases(&self) -> impl Iterator<Item = &str> {
        let listed = self.links.iter().flat_map(|it| &it.aliases);
        let tagged = self
            .entry
            .alias_used_for_backup()
            .filter(|_| self.links.is_none());
        listed.map(String::as_str).chain(tagged)
    }

    /// The collections that the archived collection refers to. There are none if the archive hides them.
    pub fn references(&self) -> impl Iterator<Item = &str> {
        let all = self.links.iter().flat_map(|it| &it.references);
        all.map(String::as_str)
    }
}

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
    /// The unaccepted losses that show if each archive counts only the tenants that it has read itself, without those
    /// in its holders. There are none if no archive has left out a tenant.
    pub losses_in_read_tenants: Losses,
    /// The size of each archive's restore point.
    sizes: Vec<PointSize>,
    now: Timestamp,
}

impl Holdings {
    /// Puts the archives and runs of a destination in order of time, and finds the losses of objects between the
    /// archives.
    ///
    /// `runs` must be oldest first. Archives of one collection from the same second must be in the order of the numbers
    /// in their names.
    pub fn new(archives: Vec<CatalogArchive>, runs: Vec<RunRecord>, now: Timestamp) -> Self {
        let dated = Vec::from_iter(archives.iter().map(|it| DatedArchive {
            entry: &it.entry,
            finished: it.finished,
        }));
        let timeline = Timeline::new(&dated, &runs, now);
        let mut places = Vec::from_iter(0..archives.len());
        places.retain(|at| archives[*at].could_be_opened() && !timeline.is_dated_in_future(*at));
        places.sort_by_key(|at| timeline.chronological_sort_key_of_archive(*at));
        let sizes = histories::measure_restore_points(&archives, &timeline);
        let steps = places.iter().map(|&place| ArchiveInHistory {
            place,
            archive: &archives[place],
            size: sizes[place],
        });
        let losses = Losses::find_in_archives(steps.clone(), ArchiveInHistory::is_point_halved);
        let mut losses_in_read_tenants = Losses::default();
        if archives.iter().any(|it| it.entry.has_left_out_tenants()) {
            let own = steps.map(|step| ArchiveInHistory {
                size: PointSize::exactly(step.archive.entry.object_count),
                ..step
            });
            losses_in_read_tenants =
                Losses::find_in_archives(own, ArchiveInHistory::is_read_halved);
        }
        Holdings {
            archives,
            runs,
            timeline,
            losses,
            losses_in_read_tenants,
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

    /// The size of the restore point of the archive with the index `place`.
    pub fn point_size(&self, place: usize) -> PointSize {
        self.sizes[place]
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
