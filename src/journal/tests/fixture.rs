//! A sample job for the tests of this module: its commits, the state after each, and the ids that must exist.

use std::path::Path;

use crate::error::Result;
use crate::job::{
    Bounds, Conflicts, Cursor, Facts, Identity, Intent, Job, JobKind, LaneId, Pass, Receipt, Spec,
    Step, Summary, Tuning, Verdict, Written,
};
use crate::journal::store::retained_ids::KeptBatch;
use crate::journal::store::retained_ids::RETAINED_BATCHES;
use crate::journal::{Entry, JobFolder, Opened, StateDir, StoreKind};
use crate::model::{Key, ObjectId, Tenant};

pub(in crate::journal) const LANES: u32 = 3;

pub(in crate::journal) fn spec(kind: JobKind) -> Spec {
    Spec {
        identity: Identity::of(kind, "Article", "/backups"),
        tuning: Tuning::default(),
    }
}

/// A state directory with one new job in it.
pub(in crate::journal) struct Fixture {
    pub(in crate::journal) _temp: tempfile::TempDir,
    pub(in crate::journal) _dir: StateDir,
    pub(in crate::journal) folder: JobFolder,
}

pub(in crate::journal) fn fixture(kind: StoreKind) -> Fixture {
    let temp = tempfile::tempdir().unwrap();
    let dir = StateDir::open(temp.path()).unwrap();
    let folder = dir.create(&spec(JobKind::Restore), kind).unwrap();
    Fixture {
        _temp: temp,
        _dir: dir,
        folder,
    }
}

/// Distinct keys in ascending order. They are spread over tenants with long names and sort after the keys of earlier
/// rounds.
pub(in crate::journal) fn keys(lane: LaneId, round: u64, count: u64) -> Vec<Key> {
    let key = |number| Key {
        tenant: Tenant::named(&format!("tenant-{:04}-{}", round, number / 7)),
        id: ObjectId::from_u128(u128::from(lane) << 100 | u128::from(round) << 64 | number),
    };
    let mut keys: Vec<Key> = (0..u128::from(count)).map(key).collect();
    keys.sort();
    keys
}

pub(in crate::journal) fn intended(lane: LaneId, seq: u64, keys: Vec<Key>) -> Entry {
    let intent = Intent {
        seq,
        end: Cursor::After(keys.last().unwrap().clone()),
        count: keys.len() as u32,
        hash: [seq as u8; 32],
    };
    Entry {
        step: Step::Intended(lane, intent),
        keys,
    }
}

pub(in crate::journal) fn committed(lane: LaneId, seq: u64, keys: Vec<Key>) -> Entry {
    let receipt = Receipt {
        lane,
        seq,
        place: None,
        count: keys.len() as u32,
        bytes: 1_000,
        span: None,
        hash: [seq as u8; 32],
        accepted: keys.len() as u32,
        rejected: 0,
        rejects_length: 0,
        conflicts: Conflicts::default(),
        tenants: Vec::new(),
        written: Written::all(keys.len() as u32),
    };
    let cursor = Cursor::After(keys.last().unwrap().clone());
    Entry {
        step: Step::Committed(lane, Box::new(receipt), cursor),
        keys,
    }
}

pub(in crate::journal) fn beginning() -> Vec<Entry> {
    beginning_with(130_000)
}

fn beginning_with(facts_bytes: usize) -> Vec<Entry> {
    let open = Bounds::Keys {
        after: None,
        until: None,
    };
    let lanes = vec![(0, open); LANES as usize];
    let stage = "create".to_owned();
    let facts = Facts::Inline(vec![7; facts_bytes]);
    vec![
        Step::Planned.into(),
        Step::Staged { stage, facts }.into(),
        Step::Opened {
            pass: Pass::Objects,
            lanes,
            expected: None,
        }
        .into(),
    ]
}

/// The commits of a whole job. In each round all lanes intend a batch, then each commits it.
pub(in crate::journal) fn job_commits(rounds: u64) -> Vec<Vec<Entry>> {
    commits_of(rounds, 4_500, 130_000)
}

/// Like [`job_commits`], with small records only.
pub(in crate::journal) fn small_job_commits(rounds: u64) -> Vec<Vec<Entry>> {
    commits_of(rounds, 45, 10)
}

fn commits_of(rounds: u64, most: u64, facts_bytes: usize) -> Vec<Vec<Entry>> {
    let size = |lane: u32, round: u64| match (lane, round) {
        (1, 3) => most,
        _ => 1 + (u64::from(lane) * 7 + round * 5) % 23,
    };
    let mut commits = vec![beginning_with(facts_bytes)];
    for round in 0..rounds {
        let batch = |lane| keys(lane, round, size(lane, round));
        commits.push(
            (0..LANES)
                .map(|lane| intended(lane, round, batch(lane)))
                .collect(),
        );
        for lane in 0..LANES {
            commits.push(vec![committed(lane, round, batch(lane))]);
        }
    }
    commits.push(ending());
    commits
}

fn ending() -> Vec<Entry> {
    let summary = Summary {
        verdict: Verdict::Complete,
        tally: Default::default(),
        notes: vec!["all".into()],
    };
    let drained = (0..LANES).map(Step::Drained);
    let rest = [
        Step::Staged {
            stage: "count".to_owned(),
            facts: Facts::default(),
        },
        Step::Done(summary),
    ];
    drained.chain(rest).map(Entry::from).collect()
}

/// The state of the job before the first commit and after each commit.
pub(in crate::journal) fn jobs(commits: &[Vec<Entry>]) -> Vec<Job> {
    let mut jobs = vec![Job::default()];
    for commit in commits {
        let steps = commit.iter().map(|entry| entry.step.clone());
        let job = steps.fold(jobs[jobs.len() - 1].clone(), |job, step| {
            job.next(step).unwrap()
        });
        jobs.push(job);
    }
    jobs
}

/// Opens a copy of the job folder, as another process would after a crash.
pub(in crate::journal) fn open_copy(of: &JobFolder, change: impl FnOnce(&Path)) -> Result<Opened> {
    let temp = tempfile::tempdir().unwrap();
    let dir = StateDir::open(temp.path()).unwrap();
    copy_all(of.path(), &dir.folder(of.id()));
    change(&dir.folder(of.id()));
    dir.open_job(of.id())?.open_store()
}

/// Copies a folder. An open sled renames and deletes its snapshots in the background, so the copy starts again if a file
/// vanishes.
pub(in crate::journal) fn copy_all(from: &Path, to: &Path) {
    while let Err(error) = try_copy_all(from, to) {
        assert!(
            error.kind() == std::io::ErrorKind::NotFound && from.exists(),
            "{error}"
        );
        std::fs::remove_dir_all(to).unwrap();
    }
}

fn try_copy_all(from: &Path, to: &Path) -> std::io::Result<()> {
    std::fs::create_dir_all(to)?;
    for entry in std::fs::read_dir(from)? {
        let entry = entry?;
        let to = to.join(entry.file_name());
        if entry.file_type()?.is_dir() {
            try_copy_all(&entry.path(), &to)?
        } else {
            std::fs::copy(entry.path(), to)?;
        }
    }
    Ok(())
}

/// Checks that every lane has exactly the ids that it must have after `commits`.
pub(in crate::journal) fn check_ids(opened: &Opened, commits: &[Vec<Entry>]) {
    let entries: Vec<&Entry> = commits.iter().flatten().collect();
    for lane in &opened.job.lanes {
        let mut batches: Vec<KeptBatch> = entries.iter().filter_map(|e| kept(e, lane.id)).collect();
        let surplus = batches.len().saturating_sub(RETAINED_BATCHES);
        batches.drain(..surplus);
        if lane.is_drained {
            batches.clear();
        }
        assert_eq!(
            opened.ids.watermark(lane.id),
            batches.first().map(|batch| batch.seq)
        );
        assert_eq!(opened.ids.batches(lane.id).unwrap(), batches);
        let pending = opened.ids.pending(lane.id).unwrap();
        let intent = lane.intent.as_ref();
        assert_eq!(
            pending.as_ref().map(|batch| batch.seq),
            intent.map(|intent| intent.seq)
        );
        let again = pending.map(|batch| batch.keys);
        let said = intent.map(|_| last_intended(&entries, lane.id));
        assert_eq!(again, said);
    }
}

fn kept(entry: &Entry, of: LaneId) -> Option<KeptBatch> {
    match &entry.step {
        Step::Committed(lane, receipt, cursor) if *lane == of => Some(KeptBatch {
            seq: receipt.seq,
            cursor: cursor.clone(),
            keys: entry.keys.clone(),
        }),
        _ => None,
    }
}

fn last_intended(entries: &[&Entry], of: LaneId) -> Vec<Key> {
    let is_of = |entry: &&&Entry| matches!(&entry.step, Step::Intended(lane, _) if *lane == of);
    entries.iter().rev().find(is_of).unwrap().keys.clone()
}
