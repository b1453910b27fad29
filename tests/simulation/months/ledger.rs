//! Every state that each tenant has had, and which of these states a recovery from each backup may return.
//!
//! The ledger knows what the server held and when backups ran. It applies the promises of the manual to that, and knows
//! nothing of holders, records or marks.

use std::collections::{BTreeMap, BTreeSet};

use elysiactl::sandbox::Activity;

use super::server::{COLLECTIONS, Contents, Objects, Place};

pub const HOUR: i64 = 3_600;
pub const DAY: i64 = 24 * HOUR;

/// A backup may continue a killed one that is younger than this, and then keeps what that one has read, unless a
/// restore has changed the collection since.
const RESUMED_WITHIN: i64 = DAY + HOUR;

/// How a backup treats inactive tenants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Treatment {
    Activate,
    Skip,
    /// `--activate-every` with this many seconds.
    Every(i64),
}

/// A state of a tenant, and the time in seconds from which it had that state.
struct Version {
    since: i64,
    /// `None` while the tenant does not exist.
    objects: Option<Objects>,
}

/// Positions in the versions of one tenant.
#[derive(Clone, Copy, Debug, Default)]
struct Span {
    /// The oldest version that a recovery may return.
    oldest: usize,
    /// The version at the start of the backup's first attempt.
    start: usize,
    end: usize,
}

/// One attempt to back up one collection. Also a killed attempt may have finished an archive.
pub struct Point {
    pub collection: &'static str,
    pub time: i64,
    pub is_finished: bool,
    spans: BTreeMap<char, Span>,
    /// The activities that the attempt found.
    activities: BTreeMap<Place, Activity>,
}

impl Point {
    fn span(&self, tenant: char) -> Span {
        self.spans.get(&tenant).copied().unwrap_or_default()
    }
}

/// What is known about one process of a backup.
pub struct Attempt<'a> {
    pub time: i64,
    pub treatment: Treatment,
    pub is_finished: bool,
    pub before: &'a BTreeMap<Place, Activity>,
    pub after: &'a BTreeMap<Place, Activity>,
}

#[derive(Default)]
pub struct Ledger {
    /// The first version of each tenant is its absence.
    versions: BTreeMap<Place, Vec<Version>>,
    /// The last version of each tenant that a restore has made.
    restored: BTreeMap<Place, usize>,
    /// The last version of each tenant that a finished backup had to read.
    read: BTreeMap<Place, usize>,
    /// The tenants that a restore has made different from that version, and that no backup had to read since.
    unread: BTreeSet<Place>,
    points: Vec<Point>,
}

impl Ledger {
    /// Records the state of a tenant. True if it has changed.
    pub fn record(&mut self, time: i64, place: Place, objects: Option<Objects>) -> bool {
        let absent = || {
            vec![Version {
                since: i64::MIN,
                objects: None,
            }]
        };
        let versions = self.versions.entry(place).or_insert_with(absent);
        let is_changed = versions.last().unwrap().objects != objects;
        if is_changed {
            versions.push(Version {
                since: time,
                objects,
            });
        }
        is_changed
    }

    /// Records the state of all tenants, and returns those that have changed.
    pub fn record_all(&mut self, time: i64, contents: &Contents) -> BTreeSet<Place> {
        let mut places = BTreeSet::from_iter(self.versions.keys().chain(contents.keys()).copied());
        places.retain(|place| self.record(time, *place, contents.get(place).cloned()));
        places
    }

    /// Records the state of all tenants after a restore. One that `has_failed` cannot say that a tenant which it has
    /// changed equals its archive.
    pub fn record_restore(&mut self, time: i64, contents: &Contents, has_failed: bool) {
        for place in self.record_all(time, contents) {
            let versions = &self.versions[&place];
            let last = versions.len() - 1;
            self.restored.insert(place, last);
            let read = self.read.get(&place).copied().unwrap_or(0);
            if has_failed || versions[read].objects != versions[last].objects {
                self.unread.insert(place);
            }
        }
    }

    /// Records that a restore has tried in vain to write references in this `tenant`. It cannot say that nothing has changed.
    pub fn record_refused_references(&mut self, tenant: char) {
        self.unread.insert(("Doc", tenant));
    }

    /// True if a restore has changed a tenant that is inactive according to `activities`, and that is not saved since.
    pub fn has_unsaved_repair(&self, activities: &BTreeMap<Place, Activity>) -> bool {
        let mut states = self.unread.iter().filter_map(|it| activities.get(it));
        states.any(|it| *it != Activity::Hot)
    }

    /// Notes the tenants of a collection that a finished backup had to read.
    fn record_readings(&mut self, collection: &str, attempt: &Attempt<'_>) {
        for (place, versions) in self
            .versions
            .iter()
            .filter(|((name, _), _)| *name == collection)
        {
            let is_read = match (attempt.after.get(place), attempt.treatment) {
                (None | Some(Activity::Hot), _) => true,
                (Some(Activity::Cold), Treatment::Activate) => true,
                (Some(Activity::Cold), Treatment::Every(_)) => self.unread.contains(place),
                _ => false,
            };
            if is_read {
                self.read.insert(*place, versions.len() - 1);
                self.unread.remove(place);
            }
        }
    }

    /// What the server holds now.
    pub fn contents(&self) -> Contents {
        let now = |(place, versions): (&Place, &Vec<Version>)| {
            Some((*place, versions.last()?.objects.clone()?))
        };
        self.versions.iter().filter_map(now).collect()
    }

    pub fn record_backup(&mut self, collection: &'static str, attempt: &Attempt<'_>) {
        let places = self.versions.keys().filter(|(name, _)| *name == collection);
        let spans = places
            .map(|place| (place.1, self.span_of(*place, attempt)))
            .collect();
        // A tenant that only a killed backup had activated is inactive again afterwards, and was not found active.
        let mut activities = attempt.before.clone();
        for (place, activity) in &mut activities {
            if *activity == Activity::Hot {
                *activity = attempt.after.get(place).copied().unwrap_or(Activity::Hot);
            }
        }
        if attempt.is_finished {
            self.record_readings(collection, attempt);
        }
        self.points.push(Point {
            collection,
            time: attempt.time,
            is_finished: attempt.is_finished,
            spans,
            activities,
        });
    }

    /// The last finished backup of a collection, if there is one, and all later attempts.
    pub fn latest_points(&self, collection: &str) -> Vec<&Point> {
        let mut points = self.points_of(collection);
        let last_finished = points.iter().rposition(|it| it.is_finished);
        points.split_off(last_finished.unwrap_or(0))
    }

    pub fn points_of(&self, collection: &str) -> Vec<&Point> {
        self.points
            .iter()
            .filter(|it| it.collection == collection)
            .collect()
    }

    /// True if a restore has changed the collection of a backup after that attempt.
    fn is_restored_since(&self, point: &Point) -> bool {
        let mut own = self
            .restored
            .iter()
            .filter(|((name, _), _)| *name == point.collection);
        own.any(|(place, version)| *version > point.span(place.1).end)
    }

    /// Applies the promises of a backup to one tenant.
    fn span_of(&self, place: Place, attempt: &Attempt<'_>) -> Span {
        let versions = &self.versions[&place];
        let end = versions.len() - 1;
        let latest = self.latest_points(place.0);
        let previous = latest.first().filter(|it| it.is_finished);
        let killed = Vec::from_iter(latest.iter().filter(|it| !it.is_finished));
        let resumed =
            Vec::from_iter(killed.iter().filter(|it| {
                attempt.time - it.time < RESUMED_WITHIN && !self.is_restored_since(it)
            }));
        let start = resumed.first().map_or(end, |it| it.span(place.1).end);
        let started = resumed.first().map_or(attempt.time, |it| it.time);
        let earlier = previous.map_or(0, |it| it.span(place.1).oldest);
        let seen = resumed.iter().map(|it| &it.activities);
        let seen = Vec::from_iter(
            seen.chain([attempt.before, attempt.after])
                .map(|it| it.get(&place)),
        );

        let restored = self.restored.get(&place).copied().unwrap_or(0);
        let promised = match attempt.treatment {
            _ if !attempt.is_finished => 0,
            _ if versions[start].objects.is_none() => start,
            _ if seen.iter().all(|it| *it == Some(&Activity::Hot)) => start,
            _ if seen.contains(&Some(&Activity::Frozen)) => restored,
            Treatment::Activate => start,
            Treatment::Skip => restored,
            Treatment::Every(time) => {
                let overdue = versions.iter().rposition(|it| it.since < started - time);
                // A killed attempt may have finished an archive, which then has made the reading that was due.
                let next_reading = killed.first().map_or(start, |it| it.span(place.1).end);
                let was_inactive = previous.is_some_and(|point| {
                    point
                        .activities
                        .get(&place)
                        .is_some_and(|it| *it != Activity::Hot)
                });
                let is_saved = |span: Span| {
                    versions[span.oldest..=span.end]
                        .iter()
                        .any(|it| it.objects == versions[restored].objects)
                };
                let is_marked =
                    restored > earlier && !previous.is_some_and(|it| is_saved(it.span(place.1)));
                let is_due = is_marked || !was_inactive;
                overdue
                    .unwrap_or(0)
                    .max(restored)
                    .max(if is_due { next_reading } else { 0 })
            }
        };
        Span {
            oldest: earlier.max(promised),
            start,
            end,
        }
    }

    /// The objects that every state has which a recovery may return now.
    pub fn saved_objects(&self) -> Contents {
        let saved = |(place, versions): (&Place, &Vec<Version>)| {
            let points = self.latest_points(place.0);
            let mut oldest = points.first()?.span(place.1).oldest;
            // What a restore has written into an existing tenant is not saved until a backup reads it.
            let read = self
                .read
                .get(place)
                .filter(|at| versions[**at].objects.is_some());
            if let Some(read) = read
                && self.unread.contains(place)
            {
                oldest = oldest.min(*read);
            }
            let later = &versions[oldest..=points.last()?.span(place.1).end];
            let mut objects = versions[oldest].objects.clone()?;
            objects.retain(|number, object| {
                later.iter().all(|version| {
                    version.objects.as_ref().and_then(|it| it.get(number)) == Some(object)
                })
            });
            Some((*place, objects))
        };
        self.versions.iter().filter_map(saved).collect()
    }

    /// The tenants that exist at the last backup, although no backup had to read them in both collections.
    pub fn unsaved_tenants(&self) -> BTreeSet<char> {
        let unsaved = self.versions.iter().filter(|(place, versions)| {
            self.latest_points(place.0).iter().any(|point| {
                let span = point.span(place.1);
                versions[span.oldest].objects.is_none() && versions[span.end].objects.is_some()
            })
        });
        unsaved.map(|((_, tenant), _)| *tenant).collect()
    }

    /// True if the tenant had exactly these objects before its present state.
    pub fn had_before(&self, place: Place, objects: &Objects) -> bool {
        let mut earlier = self.versions[&place].iter().rev().skip(1);
        earlier.any(|it| it.objects.as_ref() == Some(objects))
    }

    /// Says how `recovered` differs from the nearest of `points`, for each collection that matches none of them.
    pub fn differences(
        &self,
        points: &[&Point],
        recovered: &Contents,
        ignored: &BTreeSet<char>,
    ) -> Vec<String> {
        let places = BTreeSet::from_iter(self.versions.keys().chain(recovered.keys()));
        let of_point = |point: &&Point| {
            let places = places
                .iter()
                .filter(|(name, tenant)| *name == point.collection && !ignored.contains(tenant));
            let differences =
                places.filter_map(|it| self.difference(point, **it, recovered, points));
            Vec::from_iter(differences)
        };
        let nearest = |name: &str| {
            let own = points.iter().rev().filter(|it| it.collection == name);
            own.map(of_point).min_by_key(Vec::len).unwrap_or_default()
        };
        COLLECTIONS.into_iter().flat_map(nearest).collect()
    }

    fn difference(
        &self,
        point: &Point,
        place: Place,
        recovered: &Contents,
        all: &[&Point],
    ) -> Option<String> {
        let Some(versions) = self.versions.get(&place) else {
            return Some(format!("{place:?} has never existed"));
        };

        let span = point.span(place.1);
        let mut listed = versions[span.start..=span.end].iter();
        let Some(found) = recovered.get(&place) else {
            return listed
                .all(|it| it.objects.is_some())
                .then(|| format!("{place:?} is missing"));
        };
        if listed.all(|it| it.objects.is_none()) {
            return Some(format!("{place:?} is back, although it was deleted"));
        }

        // A reference may be missing only if the server itself lacked its target at one of the backups.
        let users = ("User", place.1);
        let is_dangling = |number: &u32| {
            let lacks =
                |objects: Option<&Objects>| objects.is_none_or(|it| !it.contains_key(number));
            let at_backup = |point: &&Point| {
                let span = point.span(place.1);
                self.versions[&users][span.start..=span.end]
                    .iter()
                    .any(|it| lacks(it.objects.as_ref()))
            };
            lacks(recovered.get(&users))
                && all
                    .iter()
                    .filter(|it| it.collection == "User")
                    .any(at_backup)
        };
        let matches = |saved: &Objects| {
            saved.len() == found.len()
                && saved
                    .iter()
                    .zip(found)
                    .all(|((number, saved), (same, found))| {
                        let has_references =
                            saved.has_reference == found.has_reference || is_dangling(number);
                        number == same && saved.title == found.title && has_references
                    })
        };

        let allowed = Vec::from_iter(
            versions[span.oldest..=span.end]
                .iter()
                .flat_map(|it| &it.objects),
        );
        if allowed.iter().any(|it| matches(it)) {
            return None;
        }
        let allowed = Vec::from_iter(allowed.into_iter().map(shown)).join(" or ");
        Some(format!(
            "{place:?} has {}, and must have {allowed}",
            shown(found)
        ))
    }
}

/// The titles of the objects, each with `>` if it has its reference.
pub fn shown(objects: &Objects) -> String {
    let titles = objects
        .values()
        .map(|it| format!("{}{}", it.title, if it.has_reference { ">" } else { "" }));
    format!("[{}]", Vec::from_iter(titles).join(" "))
}
