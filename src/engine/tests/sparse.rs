//! A source of which almost nothing is selected: the position is committed although no batch has objects.

use tokio::sync::Notify;

use super::*;
use crate::error::{Error, Kind};
use crate::job::Tally;

/// Five pages without a selected object. The fourth one fails while `is_broken`.
struct Sparse {
    is_broken: bool,
    /// If set, the second page comes only after this notification.
    awaited: Option<Arc<Notify>>,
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
        if let (2, Some(awaited)) = (next, &self.awaited) {
            awaited.notified().await;
        }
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

/// A listener that notifies a waiting source of each intent.
struct IntentListener(Arc<Notify>);

impl Reporter for IntentListener {
    fn event(&self, event: &Event<'_>) {
        if matches!(event, Event::Intended { .. }) {
            self.0.notify_one();
        }
    }
}

/// What the source does in an attempt.
#[derive(Clone, Copy, PartialEq)]
enum Behaviour {
    Sound,
    FailsAtFourthPage,
    /// The second page comes only once the lane has begun to commit the first one.
    StallsAfterFirstPage,
}

/// A job over [`Sparse`].
struct SparseJob {
    dir: StateDir,
    id: JobId,
    _state: tempfile::TempDir,
}

impl SparseJob {
    fn new() -> Self {
        let state = tempfile::tempdir().unwrap();
        let spec = Spec {
            identity: Identity::of(JobKind::Backup, "A", "/a"),
            tuning: Tuning::default(),
        };
        let dir = StateDir::open(state.path()).unwrap();
        let id = dir.create(&spec, StoreKind::File).unwrap().id().clone();
        SparseJob {
            dir,
            id,
            _state: state,
        }
    }

    /// Runs an attempt after this many `resumes`. Returns its tally, and the cursor of its first request.
    async fn run_attempt(&self, behaviour: Behaviour, resumes: u32) -> (Result<Tally>, Cursor) {
        let asked = Arc::new(Mutex::new(Vec::new()));
        let intents = Arc::new(Notify::new());
        let stop = Stop::new(Duration::from_secs(1));
        let reporter = Arc::new(IntentListener(intents.clone()));
        let context = Context::new(reporter, Policy::default(), stop, Tuning::default());
        let folder = Arc::new(self.dir.open_job(&self.id).unwrap());
        let opened = folder.open_store().unwrap();
        let shared = asked.clone();
        let search = Search(move || Sparse {
            is_broken: behaviour == Behaviour::FailsAtFourthPage,
            awaited: (behaviour == Behaviour::StallsAfterFirstPage).then(|| intents.clone()),
            asked: shared.clone(),
        });
        let outcome =
            engine::run_job_or_share(&search, folder, opened, &context, None, resumes).await;
        let first = asked.lock()[0].clone();
        (outcome.map(|summary| summary.unwrap().tally), first)
    }
}

#[tokio::test]
async fn a_resumed_job_does_not_read_again_what_is_not_selected() {
    // A job that is resumed for the second time commits each of its first pages.
    for (resumes, committed) in [(0, 2), (1, 2), (2, 3)] {
        let job = SparseJob::new();
        let (failed, first) = job.run_attempt(Behaviour::FailsAtFourthPage, resumes).await;
        assert_eq!(failed.unwrap_err().kind(), Kind::SourceRefused);
        assert_eq!(first, Cursor::Start);
        let (tally, first) = job.run_attempt(Behaviour::Sound, resumes + 1).await;
        assert_eq!(tally.unwrap().accepted, 0);
        assert_eq!(first, Cursor::After(key(committed)), "{resumes}");
    }
}

#[tokio::test]
#[ignore = "thorough"]
async fn a_batch_that_is_overdue_between_two_pages_gets_an_empty_page() {
    let job = SparseJob::new();
    let (tally, _) = job.run_attempt(Behaviour::StallsAfterFirstPage, 0).await;
    assert_eq!(tally.unwrap().accepted, 0);
}
