//! Seeded histories of backups with changing keys, roles, sources, vectors, retries and rules, each followed by a prune.
//!
//! The destination exists only in memory. The judge works on its own record of every backup that was ever made.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use fastrand::Rng;
use jiff::{SignedDuration, Timestamp};
use serde_json::json;

use super::plan::plan_prune_with_policy;
use super::{Fate, PruneRequest};
use crate::archive::FeatureOutline;
use crate::catalog::{ACCEPTED, Entry, Policy, RELEASED, RunRecord, SPARED};
use crate::engine::Stop;
use crate::event::Silent;
use crate::inventory::description::{Origin, PartsOfArchive};
use crate::inventory::{Archived, DestinationContents, Listing, Scope};
use crate::journal::StateDir;
use crate::session::Session;
use crate::storage::Local;

const SEEDS: u64 = 6;
const BACKUPS: usize = 30;
const VECTORS: [&str; 2] = ["v", "w"];

/// One backup of the collection `A`, in a run of its own.
#[derive(Clone, Debug)]
struct Backup {
    started: Timestamp,
    /// The number of the collection that was read. It rises when the collection is created again.
    source: u32,
    key: Option<u8>,
    vectors: BTreeSet<&'static str>,
    has_roles: bool,
    is_unmeasured: bool,
    is_complete: bool,
    is_tagged: bool,
    /// The number of the scheduled backup, which its retries share.
    night: usize,
    /// True once the loss of this archive is accepted.
    is_accepted: bool,
    is_deleted: bool,
}

impl Backup {
    fn file(&self) -> String {
        format!("A_full_{}", self.started.strftime("%Y%m%d_%H%M%S"))
    }

    fn ended(&self) -> Timestamp {
        self.started + SignedDuration::from_mins(1)
    }

    /// The next backup: a retry if this one was unmeasured and chance says so, or else that of the next night.
    fn next(&self, random: &mut Rng) -> Backup {
        let mut next = Backup {
            is_accepted: false,
            is_deleted: false,
            ..self.clone()
        };
        if self.is_unmeasured && self.is_complete && random.u8(..4) > 0 {
            next.started += SignedDuration::from_mins(20);
            return next;
        }
        next.started += SignedDuration::from_hours(24);
        next.night += 1;
        next.is_complete = random.u8(..8) > 0;
        next.is_tagged = random.u8(..20) == 0;
        match random.u8(..10) {
            0 | 1 => next.source += 1,
            2 => next.key = random.bool().then(|| random.u8(..2)),
            3 => next.has_roles = !self.has_roles,
            4 => next.is_unmeasured = !self.is_unmeasured,
            5..=7 => next.vectors = &self.vectors ^ &BTreeSet::from([VECTORS[random.usize(..2)]]),
            _ => {}
        }
        next
    }

    fn entry(&self) -> Entry {
        Entry {
            id: self.file(),
            seal: self.file(),
            object_count: 10,
            cluster: "x".to_owned(),
            is_complete: self.is_complete,
            tags: Vec::from_iter(self.is_tagged.then(|| "keep".to_owned())),
            ..Entry::from_archive_name(&self.file()).unwrap()
        }
    }

    fn origin(&self) -> Origin {
        Origin {
            collection: "A".to_owned(),
            traits: vec![format!("shard{}", self.source)],
            vectors: Some(self.vectors.iter().map(|it| (*it).to_owned()).collect()),
            is_unmeasured: self.is_unmeasured,
            parts: PartsOfArchive {
                are_many: false,
                largest: None,
                second_largest: None,
            },
            finished: Some(self.ended()),
            tenants: Arc::default(),
            summary: None,
            is_large: false,
            is_of_run: true,
            links: None,
            opened: None,
        }
    }

    fn outline(&self) -> Option<FeatureOutline> {
        let encryption = json!({"key": "own", "recipients": [format!("key{}", self.key?)]});
        let mut outline = FeatureOutline::default();
        outline.features.encryption = Some(serde_json::from_value(encryption).unwrap());
        Some(outline)
    }

    fn run(&self) -> RunRecord {
        let exit_code = if self.is_unmeasured || !self.is_complete {
            3
        } else {
            0
        };
        let archive = json!({"file": self.file(), "seal": self.file(), "objects": 10});
        let mut record = json!(RunRecord::new(
            &self.file(),
            self.started,
            "x",
            Default::default()
        ));
        record["collections"] = json!([{"name": "A", "exit_code": exit_code, "archive": archive}]);
        record["end"] = json!({"time": self.ended(), "exit_code": exit_code});
        if self.has_roles {
            record["attachments"] = json!({"access.json": {"file": "roles", "blake3": ""}});
        }
        serde_json::from_value(record).unwrap()
    }
}

/// All backups that were ever made, and the hidden files that prunes and the user have written.
struct History<'a> {
    folder: &'a Path,
    backups: Vec<Backup>,
    marks: BTreeSet<String>,
}

impl History<'_> {
    fn contents(&self) -> DestinationContents {
        let mut listing = Listing::default();
        let mut runs = Vec::new();
        listing
            .names
            .extend(self.marks.iter().map(|it| (it.clone(), 0)));
        for backup in self.backups.iter().filter(|it| !it.is_deleted) {
            listing.names.insert(backup.file(), 0);
            listing.origins.insert(backup.file(), backup.origin());
            listing
                .outlines
                .extend(backup.outline().map(|it| (backup.file(), it)));
            listing.archives.push(Archived {
                entry: backup.entry(),
                verification: None,
            });
            runs.push(backup.run());
        }
        DestinationContents::from_listing(Arc::new(Local::at(self.folder)), listing, runs).unwrap()
    }

    fn prune(&mut self, session: &Session, policy: &Policy) {
        let request = PruneRequest {
            from: self.folder.to_owned(),
            scope: Scope::default(),
            groups_of: Vec::new(),
            policy: policy.clone(),
        };
        let now = self.backups.last().unwrap().ended();
        let plan = plan_prune_with_policy(session, &request, Some(policy), self.contents(), now);
        let present = self.backups.iter_mut().filter(|it| !it.is_deleted);
        for (backup, verdict) in present.zip(plan.unwrap().verdicts) {
            backup.is_deleted = verdict.fate == Fate::Deleted;
            self.marks.extend(verdict.new_marks);
        }
    }

    /// Accepts the loss of the archive with this number among those that are left.
    fn accept(&mut self, place: usize) {
        let holdings = self.contents().holdings;
        let file = |at: usize| &holdings.entry_of_archive(at).file;
        let released = holdings.archives_released_with(place).into_iter();
        self.marks
            .extend(released.map(|at| RELEASED.name(file(at))));
        self.marks.insert(ACCEPTED.name(file(place)));
        let named = self.backups.iter_mut().find(|it| it.file() == *file(place));
        named.unwrap().is_accepted = true;
    }

    /// The backups that no prune may have deleted, each with the reason.
    fn protected(&self, policy: &Policy, nights: usize) -> Vec<(&Backup, &'static str)> {
        let good = Vec::from_iter(self.backups.iter().filter(|it| it.is_complete));
        let last_by = |key: &dyn Fn(&Backup) -> usize| {
            let by_key = BTreeMap::from_iter(good.iter().map(|it| (key(it), *it)));
            Vec::from_iter(by_key.into_values().rev())
        };
        let mut all = Vec::new();
        let mut add = |backup, why| all.push((backup, why));

        for backup in last_by(&|it| it.night).into_iter().take(nights) {
            add(
                backup,
                "the last attempt of a night that --keep-last counts",
            );
        }
        for backup in last_by(&|it| it.key.map_or(0, |key| usize::from(key) + 1)) {
            add(backup, "the last one for its key, or without one");
        }
        for backup in &self.backups {
            if backup.is_tagged && !policy.tags.is_empty() {
                add(backup, "tagged");
            }
        }
        if let Some(backup) = self.backups.iter().rfind(|it| it.has_roles) {
            add(backup, "the last one with roles");
        }

        let newest_source = self.backups.last().unwrap().source;
        let ends = last_by(&|it| it.source as usize).into_iter();
        for backup in ends.filter(|it| it.source != newest_source).take(3) {
            if !backup.is_accepted {
                add(backup, "the last one of a previous source");
            }
        }
        for vector in VECTORS {
            let drops = good.windows(2).filter(|pair| {
                pair[0].source == pair[1].source
                    && pair[0].vectors.contains(vector)
                    && !pair[1].vectors.contains(vector)
            });
            let last_of_source = BTreeMap::from_iter(drops.map(|pair| (pair[0].source, pair[0])));
            for backup in last_of_source.into_values().filter(|it| !it.is_accepted) {
                add(backup, "the last one with a dropped vector");
            }
        }
        all
    }

    /// The greatest number of complete archives that a prune with this policy may leave.
    fn bound(&self, policy: &Policy) -> usize {
        // Of a night with retries, the first and the last attempt stay, and so do the newest attempts.
        let by_policy = 3 * policy.last + policy.daily + policy.weekly + 1;
        let tagged = self.backups.iter().filter(|it| it.is_tagged).count();
        let keys = 3;
        let roles = 1;
        let sources = 3;
        let drops = self.contents().holdings.open_vector_drops().len();
        by_policy as usize + tagged + keys + roles + sources + 2 * drops
    }
}

fn quiet_session(folder: &Path) -> Session {
    let stop = Stop::new(Duration::ZERO);
    Session::new(
        StateDir::look(&folder.join("state")),
        Arc::new(Silent),
        stop,
    )
}

fn new_history(folder: &Path) -> History<'_> {
    let first = Backup {
        started: "2020-01-01T02:00:00Z".parse().unwrap(),
        source: 0,
        key: None,
        vectors: VECTORS.into(),
        has_roles: true,
        is_unmeasured: false,
        is_complete: true,
        is_tagged: false,
        night: 0,
        is_accepted: false,
        is_deleted: false,
    };
    History {
        folder,
        backups: vec![first],
        marks: BTreeSet::new(),
    }
}

#[test]
fn no_prune_deletes_a_protected_archive_and_what_stays_is_bounded() {
    let folder = tempfile::tempdir().unwrap();
    let session = quiet_session(folder.path());
    for seed in 0..SEEDS {
        let mut random = Rng::with_seed(seed);
        let mut history = new_history(folder.path());
        let mut policy = Policy {
            tags: Vec::from_iter(random.bool().then(|| "keep".to_owned())),
            ..Policy::default()
        };
        // A rule that is raised cannot bring back the nights that a lower one has deleted.
        let mut nights = 0;
        for step in 0..BACKUPS {
            let last = history.backups.last().unwrap();
            let next = last.next(&mut random);
            if step % 10 == 0 {
                policy.last = random.u32(1..5);
                policy.daily = random.u32(..3);
                policy.weekly = random.u32(..2);
            }
            let is_new_night = next.night != last.night && next.is_complete;
            nights = (nights + usize::from(is_new_night)).min(policy.last as usize);
            history.backups.push(next);
            history.prune(&session, &policy);

            let context = format!("seed {seed}, step {step}, {policy:?}");
            for (backup, why) in history.protected(&policy, nights) {
                assert!(!backup.is_deleted, "{context}: {why}: {backup:?}");
            }
            let left = Vec::from_iter(history.backups.iter().filter(|it| !it.is_deleted));
            let complete = left.iter().filter(|it| it.is_complete).count();
            assert!(complete <= history.bound(&policy), "{context}: {left:#?}");
            if random.u8(..8) == 0 {
                let place = random.usize(..left.len());
                history.accept(place);
            }
        }

        // Once every loss is accepted, no archive takes the place of an accepted one.
        let left = history.backups.iter().filter(|it| !it.is_deleted).count();
        (0..left).for_each(|place| history.accept(place));
        history.prune(&session, &policy);
        assert_eq!(
            history.contents().holdings.open_vector_drops(),
            [],
            "seed {seed}"
        );
    }
}

#[test]
fn a_frequent_schedule_keeps_the_first_and_the_last_archive_of_its_last_days() {
    let folder = tempfile::tempdir().unwrap();
    let session = quiet_session(folder.path());
    let mut history = new_history(folder.path());
    history.backups[0].is_unmeasured = true;
    let policy = Policy {
        last: 2,
        ..Policy::default()
    };
    for _ in 0..3 * 48 + 5 {
        let mut next = history.backups.last().unwrap().clone();
        next.started += SignedDuration::from_mins(30);
        history.backups.push(next);
        history.prune(&session, &policy);
    }
    let left = (0..).zip(&history.backups).filter(|(_, it)| !it.is_deleted);
    let left: Vec<usize> = left.map(|(nth, _)| nth).collect();
    assert_eq!(left, [96, 143, 144, 148, 149]);
}

#[test]
fn an_accepted_archive_is_not_replaced_by_an_earlier_one_of_its_source() {
    let folder = tempfile::tempdir().unwrap();
    let session = quiet_session(folder.path());
    let mut history = new_history(folder.path());
    for (source, vectors) in [(0, 2), (0, 1), (0, 1), (1, 1)] {
        let mut next = history.backups.last().unwrap().clone();
        next.started += SignedDuration::from_hours(24);
        next.source = source;
        next.vectors = VECTORS.into_iter().take(vectors).collect();
        history.backups.push(next);
    }
    let left_after_accepting = |history: &mut History<'_>, place| {
        history.accept(place);
        history.prune(&session, &Policy::default());
        Vec::from_iter(history.backups.iter().map(|it| !it.is_deleted))
    };

    // The end of the source is accepted. The drop before it stays open, and needs its proof.
    let left = left_after_accepting(&mut history, 3);
    assert_eq!(left, [false, true, false, true, true]);
    assert!(
        history
            .marks
            .contains(&SPARED.name(&history.backups[1].file()))
    );
    let left = left_after_accepting(&mut history, 0);
    assert_eq!(left, [false, false, false, false, true]);
}
