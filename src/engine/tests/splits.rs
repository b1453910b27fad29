//! Lanes are split for idle workers only.

use tokio::sync::Barrier;

use super::sparse::Search;
use super::*;
use crate::job::LaneId;

/// [`Numbers`], whose two lanes find a place to split at the same moment, after their first pages.
struct Together(Barrier, Arc<Mutex<BTreeSet<LaneId>>>);

impl Source for Together {
    fn lanes(&self) -> Vec<Bounds> {
        Numbers.lanes()
    }

    async fn fetch(&self, lane: &Lane, cursor: &Cursor, budget: Budget) -> Result<Page> {
        self.1.lock().insert(lane.id);
        Numbers.fetch(lane, cursor, budget).await
    }

    async fn again(&self, _: &Lane, _: &Intent, _: &[Key]) -> Result<Page> {
        unreachable!("every batch is committed")
    }

    async fn split_point(&self, _: &Lane, page: &Page) -> Result<Option<Cursor>> {
        let first = page.keys[0].id.to_u128();
        if first % (OBJECTS / 2) != 1 {
            return Ok(None);
        }
        self.0.wait().await;
        Ok(Some(Cursor::After(key(first + 5))))
    }

    async fn skip_unreadable(&self, _: &Lane, _: &Cursor, _: &str) -> Result<Option<Page>> {
        Ok(None)
    }
}

#[tokio::test]
async fn one_idle_worker_gets_one_lane() {
    let state = tempfile::tempdir().unwrap();
    let tuning = Tuning {
        workers: Some(3),
        ..Tuning::default()
    };
    let spec = Spec {
        identity: Identity::of(JobKind::Backup, "A", "/a"),
        tuning,
    };
    let dir = StateDir::open(state.path()).unwrap();
    let folder = Arc::new(dir.create(&spec, StoreKind::File).unwrap());
    let opened = folder.open_store().unwrap();
    let stop = Stop::new(Duration::from_secs(1));
    let reporter = Arc::new(crate::event::Silent);
    let context = Context::new(reporter, Policy::default(), stop, spec.tuning);
    let lanes = Arc::new(Mutex::new(BTreeSet::new()));
    let seen = lanes.clone();
    let search = Search(move || Together(Barrier::new(2), seen.clone()));
    let summary = run_whole_job(&search, folder, opened, &context)
        .await
        .unwrap();
    assert_eq!((summary.tally.accepted, lanes.lock().len()), (20, 3));
}
