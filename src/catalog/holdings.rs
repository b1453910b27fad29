//! What a destination holds: its archives with their marks, and the records of its runs. Every decision about them
//! starts here, and needs no further reading.

pub(super) mod histories;

use std::collections::BTreeSet;
use std::sync::Arc;

use jiff::Timestamp;

use super::entry::Entry;
use super::losses::{Losses, Step};
use super::runs::RunRecord;
use super::tenants::{TenantHash, Tenants};
use super::timeline::{Dated, Timeline};

/// Whether an archive can be relied on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Condition {
    Good,
    /// It lacks objects, or differed from its collection.
    Incomplete,
    /// A verification has found damage.
    Damaged,
    /// It is damaged so that only its name is known.
    Unreadable,
    /// Only its name is known, and it may be intact: the store refuses it, or a later release wrote it.
    Refused,
}

/// How the collection of an archive is tied to others.
#[derive(Clone, Debug, Default)]
pub(crate) struct Links {
    pub aliases: Vec<String>,
    /// The collections that its properties refer to.
    pub references: Vec<String>,
}

/// One archive.
#[derive(Clone, Debug)]
pub(crate) struct Holding {
    pub entry: Entry,
    pub condition: Condition,
    pub finished: Timestamp,
    /// What identifies its source; empty if nothing does.
    pub traits: Vec<String>,
    /// True if somebody has accepted the loss of what only this archive holds.
    pub is_accepted: bool,
    pub is_verified: bool,
    pub tenants: Arc<Tenants>,
    /// The tenants that it does not list, and that were restored from older archives afterwards.
    pub restored: BTreeSet<TenantHash>,
    /// `None` until an archive of version 2.0 is opened with its key.
    pub links: Option<Links>,
}

impl Holding {
    pub fn new(entry: Entry, condition: Condition) -> Self {
        Holding {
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

    pub fn is_opened(&self) -> bool {
        !matches!(self.condition, Condition::Unreadable | Condition::Refused)
    }

    /// True if it restores its collection with all objects.
    pub fn is_whole(&self) -> bool {
        self.condition == Condition::Good && self.entry.is_of_everything()
    }

    /// True if it was made to hold everything that a backup can read without activating a tenant.
    pub fn is_of_collection(&self) -> bool {
        self.entry.contents == "full" && self.entry.chosen_part().is_empty()
    }

    pub fn is_usable(&self) -> bool {
        self.condition == Condition::Good && self.is_of_collection()
    }

    /// The aliases that led to its collection, as far as they are known.
    pub fn aliases(&self) -> impl Iterator<Item = &str> {
        let listed = self.links.iter().flat_map(|it| &it.aliases);
        let tagged = self.entry.alias().filter(|_| self.links.is_none());
        listed.map(String::as_str).chain(tagged)
    }

    pub fn references(&self) -> impl Iterator<Item = &str> {
        let all = self.links.iter().flat_map(|it| &it.references);
        all.map(String::as_str)
    }
}

/// Archives and runs are named by their places in these lists.
pub(crate) struct Holdings {
    pub archives: Vec<Holding>,
    /// Oldest first.
    pub runs: Vec<RunRecord>,
    pub timeline: Timeline,
    pub losses: Losses,
    /// The losses that show if the holders of left-out tenants are not counted. Empty if no archive has left any out.
    pub losses_in_read_tenants: Losses,
    /// For each archive: the number of objects in its restore point, if the counts of its holders are visible.
    point_objects: Vec<Option<u64>>,
    now: Timestamp,
}

impl Holdings {
    /// Archives of one collection from the same second must be in the order of their numbers.
    pub fn new(archives: Vec<Holding>, runs: Vec<RunRecord>, now: Timestamp) -> Self {
        let dated = Vec::from_iter(archives.iter().map(|it| Dated {
            entry: &it.entry,
            finished: it.finished,
        }));
        let timeline = Timeline::of(&dated, &runs, now);
        let mut places = Vec::from_iter(0..archives.len());
        places.retain(|at| archives[*at].is_opened() && !timeline.is_misdated(*at));
        places.sort_by_key(|at| timeline.order(*at));
        let point_objects = histories::objects_in_points(&archives, &timeline);
        let step = |&place: &usize| Step {
            place,
            entry: &archives[place].entry,
            traits: &archives[place].traits,
            tenants: &archives[place].tenants,
            point_objects: point_objects[place],
            is_good: archives[place].condition == Condition::Good,
            is_accepted: archives[place].is_accepted,
        };
        let losses = Losses::among(places.iter().map(step));
        let mut losses_in_read_tenants = Losses::default();
        if archives.iter().any(|it| it.entry.lacks_tenants()) {
            losses_in_read_tenants = Losses::among(places.iter().map(|place| Step {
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

    /// What the destination held at this time, by the clocks of the backups.
    pub fn as_of(&self, time: Timestamp) -> Self {
        let (mut archives, mut runs) = (self.archives.clone(), self.runs.clone());
        archives.retain(|it| it.finished < time);
        runs.retain(|run| run.started < time);
        runs.sort_by_key(|run| run.started);
        for run in &mut runs {
            run.end.take_if(|end| end.time > time);
        }
        Holdings::new(archives, runs, self.now)
    }

    pub fn entry(&self, place: usize) -> &Entry {
        &self.archives[place].entry
    }

    /// The number of objects in the restore point of an archive. If its holders hide their counts, only its own count.
    pub fn objects(&self, place: usize) -> u64 {
        self.point_objects[place].unwrap_or(self.entry(place).object_count)
    }

    /// False if [`Holdings::objects`] lacks the objects in the holders of this archive.
    pub fn knows_objects(&self, place: usize) -> bool {
        self.point_objects[place].is_some()
    }

    /// The entry of an archive, with the number of objects in its restore point.
    pub fn entry_of_point(&self, place: usize) -> Entry {
        Entry {
            object_count: self.objects(place),
            ..self.entry(place).clone()
        }
    }

    /// The labels or addresses of the servers that have archives. If no archive names its server, that is "".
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
