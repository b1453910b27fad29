//! Interrupts a job of two passes with different types at every event, and resumes it.

mod failures;
mod sparse;
mod splits;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::engine::{self, Context, Ends, Learned, Stop, Verb};
use crate::error::Result;
use crate::event::{Event, Reporter};
use crate::job::{
    Bounds, Conflicts, Cursor, Identity, Intent, Job, JobId, JobKind, Lane, Pass, Phase, Receipt,
    Spec, Summary, Tuning, Verdict, Written,
};
use crate::journal::{JobFolder, Opened, StateDir, StoreKind};
use crate::model::{Key, ObjectId};
use crate::pipe::{Appetite, Applied, Budget, Nothing, Page, Sink, Source};
use crate::retry::Policy;
use crate::sync::Mutex;

const OBJECTS: u128 = 20;
const PAGE: usize = 3;

/// The simulated target that the test job writes to.
#[derive(Clone, Debug, Default, PartialEq)]
struct World {
    objects: BTreeSet<Key>,
    references: BTreeSet<Key>,
}

fn key(number: u128) -> Key {
    Key::of(ObjectId::from_u128(number))
}

/// A source of the keys 1 to [`OBJECTS`], in two lanes.
struct Numbers;

impl Numbers {
    fn page(keys: Vec<Key>, end: Cursor, is_last: bool) -> Page {
        Page {
            bytes: keys.len(),
            keys,
            objects: Arc::new(Nothing),
            unreadable: Vec::new(),
            unselected: Vec::new(),
            end,
            is_last,
        }
    }
}

impl Source for Numbers {
    fn lanes(&self) -> Vec<Bounds> {
        let half = Some(key(OBJECTS / 2));
        let after = half.clone();
        let until = half;
        let first = Bounds::Keys { after: None, until };
        vec![first, Bounds::Keys { after, until: None }]
    }

    async fn fetch(&self, lane: &Lane, cursor: &Cursor, _: Budget) -> Result<Page> {
        let Bounds::Keys { after, until } = &lane.bounds else {
            unreachable!("{lane:?}");
        };
        let after = match cursor {
            Cursor::After(key) => Some(key),
            _ => after.as_ref(),
        };
        let rest = (1..=OBJECTS).map(key).filter(|key| {
            after.is_none_or(|after| key > after) && until.as_ref().is_none_or(|until| key <= until)
        });
        let rest: Vec<Key> = rest.collect();
        let keys: Vec<Key> = rest.iter().take(PAGE).cloned().collect();
        let end = keys.last().cloned().map_or(cursor.clone(), Cursor::After);
        Ok(Numbers::page(keys, end, rest.len() <= PAGE))
    }

    async fn again(&self, _: &Lane, intent: &Intent, keys: &[Key]) -> Result<Page> {
        Ok(Numbers::page(keys.to_vec(), intent.end.clone(), false))
    }

    async fn split_point(&self, _: &Lane, _: &Page) -> Result<Option<Cursor>> {
        Ok(None)
    }

    async fn skip_unreadable(&self, _: &Lane, _: &Cursor, _: &str) -> Result<Option<Page>> {
        Ok(None)
    }
}

fn applied(lane: &Lane, keys: &[Key]) -> Applied {
    let count = keys.len() as u32;
    let receipt = Receipt {
        lane: lane.id,
        seq: lane.seq,
        place: None,
        count,
        bytes: 0,
        span: None,
        hash: [0; 32],
        accepted: count,
        rejected: 0,
        rejects_length: 0,
        conflicts: Conflicts::default(),
        tenants: Vec::new(),
        written: Written::default(),
    };
    Applied {
        receipt,
        rejects: Vec::new(),
        left: Vec::new(),
    }
}

/// The sink of the first pass.
struct Objects(Arc<Mutex<World>>);

impl Sink for Objects {
    /// The keys are `None` until the batch has a page.
    type Batch = (Lane, Option<Vec<Key>>);
    const NEEDS_INTENT: bool = true;

    fn begin(&self, lane: &Lane) -> Self::Batch {
        (lane.clone(), None)
    }

    fn append(&self, batch: &mut Self::Batch, page: &Page) -> Result<Appetite> {
        let keys = batch.1.get_or_insert_default();
        keys.extend(page.keys.iter().cloned());
        Ok(Appetite::Full)
    }

    async fn apply(&self, (lane, keys): &mut Self::Batch) -> Result<Applied> {
        let keys = keys.as_ref().expect("every batch has a page");
        self.0.lock().objects.extend(keys.iter().cloned());
        Ok(applied(lane, keys))
    }

    fn barrier(&self) -> Result<()> {
        Ok(())
    }
}

/// The sink of the second pass; its batches have another type.
struct References(Arc<Mutex<World>>);

struct ReferenceBatch {
    lane: Lane,
    keys: Vec<Key>,
}

impl Sink for References {
    type Batch = ReferenceBatch;
    const NEEDS_INTENT: bool = true;

    fn begin(&self, lane: &Lane) -> ReferenceBatch {
        ReferenceBatch {
            lane: lane.clone(),
            keys: Vec::new(),
        }
    }

    fn append(&self, batch: &mut ReferenceBatch, page: &Page) -> Result<Appetite> {
        batch.keys.extend(page.keys.iter().cloned());
        Ok(Appetite::Full)
    }

    async fn apply(&self, batch: &mut ReferenceBatch) -> Result<Applied> {
        let mut world = self.0.lock();
        assert_eq!(
            world.objects.len() as u128,
            OBJECTS,
            "every object is there"
        );
        world.references.extend(batch.keys.iter().cloned());
        Ok(applied(&batch.lane, &batch.keys))
    }

    fn barrier(&self) -> Result<()> {
        Ok(())
    }
}

#[derive(Clone, Copy)]
enum Stage {
    Begin,
    End,
}

/// Runs a whole job, which is no share of a partitioned one.
async fn run_whole_job<V: Verb>(
    verb: &V,
    folder: Arc<JobFolder>,
    opened: Opened,
    context: &Context,
) -> Result<Summary> {
    let summary = engine::run_job_or_share(verb, folder, opened, context, None, 0).await?;
    Ok(summary.expect("the end of the job"))
}

impl engine::Stage for Stage {
    fn name(self) -> &'static str {
        match self {
            Stage::Begin => "begin",
            Stage::End => "end",
        }
    }
}

#[derive(Clone, Default, Serialize, Deserialize)]
struct Facts {
    begun: bool,
    ended: bool,
}

impl Learned for Facts {
    const VERSION: u32 = 1;
}

struct Two {
    world: Arc<Mutex<World>>,
    camera: Arc<Camera>,
}

impl Verb for Two {
    type Stage = Stage;
    type Facts = Facts;

    fn before(&self, _: &Facts) -> Result<Vec<Stage>> {
        Ok(vec![Stage::Begin])
    }

    fn after(&self, _: &Facts) -> Result<Vec<Stage>> {
        Ok(vec![Stage::End])
    }

    fn passes(&self) -> Vec<Pass> {
        vec![Pass::Objects, Pass::References]
    }

    async fn run(&self, stage: Stage, _: &Job, mut facts: Facts) -> Result<Facts> {
        match stage {
            Stage::Begin => facts.begun = true,
            Stage::End => facts.ended = facts.begun,
        }
        Ok(facts)
    }

    async fn ends(&self, pass: Pass, _: &Job, facts: &Facts) -> Result<Ends> {
        assert!(facts.begun && !facts.ended);
        // The job must also survive a crash between the passes.
        self.camera.take_picture();
        let world = self.world.clone();
        Ok(match pass {
            Pass::Objects => Ends::new(Numbers, Objects(world)),
            Pass::References => Ends::new(Numbers, References(world)),
        })
    }

    fn summary(&self, job: &Job, facts: &Facts) -> Result<Summary> {
        assert!(facts.ended);
        assert_eq!(job.references[&0].accepted, job.tally.accepted);
        Ok(Summary {
            verdict: Verdict::Complete,
            tally: job.tally,
            notes: Vec::new(),
        })
    }
}

/// A copy of the state directory and the target at one moment.
struct Picture {
    state: tempfile::TempDir,
    world: World,
}

/// Copies the state directory and the target after every intent, write and commit. Only one lane is active, so nothing
/// changes during the copy.
struct Camera {
    state: std::path::PathBuf,
    world: Arc<Mutex<World>>,
    pictures: Mutex<Vec<Picture>>,
    is_on: bool,
    /// The number of active workers, as it was reported last.
    workers: Mutex<Option<u64>>,
}

impl Camera {
    fn take_picture(&self) {
        if !self.is_on {
            return;
        }
        let state = tempfile::tempdir().unwrap();
        copy_all(&self.state, state.path());
        let world = self.world.lock().clone();
        self.pictures.lock().push(Picture { state, world });
    }
}

impl Reporter for Camera {
    fn event(&self, event: &Event<'_>) {
        if let Event::Load(load) = event {
            *self.workers.lock() = Some(load.workers);
        }
        if matches!(
            event,
            Event::Intended { .. } | Event::Applied { .. } | Event::Committed { .. }
        ) {
            self.take_picture();
        }
    }
}

fn copy_all(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_all(&entry.path(), &to)
        } else {
            std::fs::copy(entry.path(), to).unwrap();
        }
    }
}

/// Runs the job to its end. Returns the number of repeated batches, and the copies of its state at each event.
async fn run(
    state: &Path,
    id: &JobId,
    world: &Arc<Mutex<World>>,
    is_on: bool,
) -> (u64, Arc<Camera>) {
    let camera = Arc::new(Camera {
        state: state.to_owned(),
        world: world.clone(),
        pictures: Mutex::default(),
        is_on,
        workers: Mutex::default(),
    });
    let verb = Two {
        world: world.clone(),
        camera: camera.clone(),
    };
    let tuning = Tuning {
        workers: Some(1),
        ..Tuning::default()
    };
    let stop = Stop::new(Duration::from_secs(1));
    let context = Context::new(camera.clone(), Policy::default(), stop, tuning);
    let folder = Arc::new(StateDir::open(state).unwrap().open_job(id).unwrap());
    let opened = folder.open_store().unwrap();
    let summary = run_whole_job(&verb, folder, opened, &context)
        .await
        .unwrap();
    assert_eq!(summary.tally.accepted as u128, OBJECTS);
    (context.repeats.load(Ordering::Relaxed), camera)
}

#[tokio::test]
async fn a_job_of_two_passes_can_be_resumed_from_every_moment() {
    let state = tempfile::tempdir().unwrap();
    let spec = Spec {
        identity: Identity::of(JobKind::Restore, "/a", "A"),
        tuning: Tuning::default(),
    };
    let dir = StateDir::open(state.path()).unwrap();
    let id = dir.create(&spec, StoreKind::File).unwrap().id().clone();
    let world = Arc::new(Mutex::new(World::default()));
    let (_, camera) = run(state.path(), &id, &world, true).await;
    let end = world.lock().clone();
    assert_eq!(end.references, end.objects);
    assert_eq!(*camera.workers.lock(), Some(1));
    assert_eq!(dir.job(&id).unwrap().state.unwrap().stage, "done");

    let pictures = std::mem::take(&mut *camera.pictures.lock());
    let mut moments = [0, 0, 0];
    for Picture { state, world } in pictures {
        let folder = StateDir::open(state.path()).unwrap().open_job(&id).unwrap();
        let job = folder.open_store().unwrap().job;
        let is_between = job.open_lanes().next().is_none();
        moments[match job.phase {
            Phase::Moving(Pass::Objects) if is_between => 1,
            Phase::Moving(Pass::References) => 2,
            _ => 0,
        }] += 1;
        drop(folder);
        let world = Arc::new(Mutex::new(world));
        let (repeats, _) = run(state.path(), &id, &world, false).await;
        assert!(repeats <= 1, "{repeats} batches were done again");
        assert_eq!(*world.lock(), end);
    }
    let [objects, between, references] = moments;
    assert!(
        objects > 10 && between == 1 && references > 10,
        "{moments:?}"
    );
}
