//! A source of which almost nothing is selected: the position is committed although no batch has objects.

use super::*;
use crate::error::{Error, Kind};

/// Five pages without a selected object. The fourth one fails while `is_broken`.
struct Sparse {
    is_broken: bool,
    asked: Arc<Mutex<Vec<Cursor>>>,
}

impl Source for Sparse {
    fn lanes(&self) -> Vec<Bounds> {
        vec![Bounds::ALL_KEYS]
    }

    async fn fetch(&self, _: &Lane, cursor: &Cursor, _: Budget) -> Result<Page> {
        self.asked.lock().push(cursor.clone());
        let next = match cursor {
            Cursor::After(last) => last.id.to_u128() + 1,
            _ => 1,
        };
        if next == 4 && self.is_broken {
            return Err(Error::new(Kind::SourceRefused, "no more"));
        }
        Ok(Page {
            unselected: vec![key(next); 60_000],
            ..Numbers::page(Vec::new(), Cursor::After(key(next)), next == 5)
        })
    }

    async fn again(&self, _: &Lane, _: &Intent, _: &[Key]) -> Result<Page> {
        unreachable!("every batch is committed")
    }

    async fn split_point(&self, _: &Lane, _: &Page) -> Result<Option<Cursor>> {
        Ok(None)
    }

    async fn skip_unreadable(&self, _: &Lane, _: &Cursor, _: &str) -> Result<Option<Page>> {
        Ok(None)
    }
}

/// A verb with one pass, over the source that the function creates.
pub(super) struct Search<F>(pub F);

impl<S: Source, F: Fn() -> S + Send + Sync + 'static> Verb for Search<F> {
    type Stage = Stage;
    type Facts = Facts;

    fn before(&self, _: &Facts) -> Result<Vec<Stage>> {
        Ok(Vec::new())
    }

    fn after(&self, _: &Facts) -> Result<Vec<Stage>> {
        Ok(vec![Stage::End])
    }

    async fn run(&self, _: Stage, _: &Job, facts: Facts) -> Result<Facts> {
        Ok(facts)
    }

    async fn ends(&self, _: Pass, _: &Job, _: &Facts) -> Result<Ends> {
        Ok(Ends::new(self.0(), Objects(Arc::default())))
    }

    fn summary(&self, job: &Job, _: &Facts) -> Result<Summary> {
        Ok(Summary {
            verdict: Verdict::Complete,
            tally: job.tally,
            notes: Vec::new(),
        })
    }
}

#[tokio::test]
async fn a_resumed_job_does_not_read_again_what_is_not_selected() {
    let state = tempfile::tempdir().unwrap();
    let spec = Spec {
        identity: Identity::of(JobKind::Backup, "A", "/a"),
        tuning: Tuning::default(),
    };
    let dir = StateDir::open(state.path()).unwrap();
    let id = dir.create(&spec, StoreKind::File).unwrap().id().clone();
    let run = async |is_broken| {
        let asked = Arc::new(Mutex::new(Vec::new()));
        let stop = Stop::new(Duration::from_secs(1));
        let reporter = Arc::new(crate::event::Silent);
        let context = Context::new(reporter, Policy::default(), stop, Tuning::default());
        let folder = Arc::new(dir.open_job(&id).unwrap());
        let opened = folder.open_store().unwrap();
        let shared = asked.clone();
        let search = Search(move || Sparse {
            is_broken,
            asked: shared.clone(),
        });
        let outcome = engine::run(&search, folder, opened, &context).await;
        let first = asked.lock().first().cloned();
        (outcome.map(|summary| summary.tally.accepted), first)
    };
    let (failed, first) = run(true).await;
    assert_eq!(failed.unwrap_err().kind(), Kind::SourceRefused);
    assert_eq!(first, Some(Cursor::Start));
    let (found, first) = run(false).await;
    assert_eq!((found.unwrap(), first), (0, Some(Cursor::After(key(2)))));
}
