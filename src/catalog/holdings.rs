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

use super::entry::Entry;
use super::losses::{ArchiveInHistory, Losses};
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
#[derive(Clone, Debug, Default)]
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
    pub tenants: Arc<TenantsOfArchive>,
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
            restored: BTreeSet::new(),
            links: None,
        }
    }

    /// True if the archive could be opened, so that more than its name is known.
    pub fn could_be_opened(&self) -> bool {
        !matches!(self.condition, Condition::Unreadable | Condition::Refused)
    }

    /// True if the archive is in good condition and holds all objects of its collection, with no tenant left out.
    pub fn is_good_and_has_all_objects(&self) -> bool {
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
    /// For each archive, the number of objects in its restore point. It is `None` if a holder hides its counts.
    point_objects: Vec<Option<u64>>,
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
        let point_objects = histories::count_objects_in_restore_points(&archives, &timeline);
        let step = |&place: &usize| ArchiveInHistory {
            place,
            entry: &archives[place].entry,
            traits: &archives[place].traits,
            tenants: &archives[place].tenants,
            point_objects: point_objects[place],
            is_good: archives[place].condition == Condition::Good,
            is_accepted: archives[place].is_accepted,
        };
        let losses = Losses::find_in_archives(places.iter().map(step));
        let mut losses_in_read_tenants = Losses::default();
        if archives.iter().any(|it| it.entry.has_left_out_tenants()) {
            losses_in_read_tenants =
                Losses::find_in_archives(places.iter().map(|place| ArchiveInHistory {
                    point_objects: None,
                    ..step(place)
                }));
        }
        Holdings {
            archives,
            runs,
            timeline,
            losses,
            losses_in_read_tenants,
            point_objects,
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

    /// The number of objects in the restore point of the archive with the index `place`. If its holders hide their
    /// counts, only the archive's own objects are counted.
    pub fn object_count_of_restore_point(&self, place: usize) -> u64 {
        self.point_objects[place].unwrap_or(self.entry_of_archive(place).object_count)
    }

    /// True if the number of objects in the whole restore point of an archive is known. If not,
    /// `object_count_of_restore_point` lacks the objects in the archive's holders.
    pub fn is_restore_point_count_known(&self, place: usize) -> bool {
        self.point_objects[place].is_some()
    }

    /// A copy of the entry of an archive, whose object count is that of the archive's whole restore point.
    pub fn entry_with_restore_point_object_count(&self, place: usize) -> Entry {
        Entry {
            object_count: self.object_count_of_restore_point(place),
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
