use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use futures_util::FutureExt;
use tokio::sync::Notify;
use tokio::task::yield_now;

use super::*;
use crate::engine::Stop;
use crate::error::{Error, Kind, Result};
use crate::event::{Event, Reporter};
use crate::journal::StateDir;
use crate::sync::Mutex;
use crate::sync::turns::{run_alone_to_write, wait_for_flush_turn};

#[derive(Default)]
struct Shown(Mutex<Vec<String>>);

impl Reporter for Shown {
    fn event(&self, event: &Event<'_>) {
        if let Event::Note(text) | Event::Warning(text) = event {
            self.0.lock().push((*text).to_owned());
        }
    }
}

/// A session without a server, and a record of what its steps have done.
struct Scene {
    session: Session,
    pause: GroupPause,
    shown: Arc<Shown>,
    running: Mutex<Vec<usize>>,
    /// For each step that has begun, the collections that were running then, including its own as the last.
    beginnings: Mutex<Vec<Vec<usize>>>,
    _folder: tempfile::TempDir,
}

/// Counts a collection as running until it is dropped.
struct Running<'a>(&'a Scene, usize);

impl Drop for Running<'_> {
    fn drop(&mut self) {
        self.0.running.lock().retain(|it| *it != self.1);
    }
}

impl Scene {
    fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let shown = Arc::<Shown>::default();
        Scene {
            session: Session::new(
                StateDir::open(folder.path()).unwrap(),
                Arc::new(InOrderOfCollections(shown.clone())),
                Stop::new(Duration::ZERO),
            ),
            pause: GroupPause::default(),
            shown,
            running: Mutex::default(),
            beginnings: Mutex::default(),
            _folder: folder,
        }
    }

    async fn run<'a, F>(
        &'a self,
        are_small: &[bool],
        step: impl Fn(usize) -> F + Send + Sync + 'a,
    ) -> Result<Vec<usize>>
    where
        F: Future<Output = Result<()>> + Send + 'a,
    {
        let group = CollectionGroup::new(&self.session, vec![&self.pause], 8, are_small.to_vec());
        let recorded = move |number| {
            let work = step(number);
            erased(async move {
                self.running.lock().push(number);
                let _running = Running(self, number);
                let running = self.running.lock().clone();
                self.beginnings.lock().push(running);
                work.await.map(|()| number)
            })
        };
        let numbers = Vec::from_iter(0..are_small.len());
        group.run(numbers, recorded).await
    }

    fn shown(&self) -> Vec<String> {
        self.shown.0.lock().clone()
    }

    fn beginnings_of(&self, number: usize) -> Vec<Vec<usize>> {
        let mut all = self.beginnings.lock().clone();
        all.retain(|it| it.last() == Some(&number));
        all
    }
}

/// Lets the other steps run, so that a later one of twenty collections ends sooner.
async fn read(number: usize) {
    for _ in number..20 {
        yield_now().await;
    }
}

fn numbers(count: usize) -> Vec<String> {
    (0..count).map(|it| it.to_string()).collect()
}

#[test]
fn rate_memory_and_workers_limit_the_collections_at_a_time() {
    let with = |change: fn(&mut Tuning)| {
        let mut tuning = Tuning::default();
        change(&mut tuning);
        most_at_once(&tuning)
    };
    assert_eq!(with(|_| {}), 8);
    assert_eq!(with(|it| it.max_memory = 1 << 40), 8);
    assert_eq!(with(|it| it.max_memory = 100 << 20), 3);
    assert_eq!(with(|it| it.max_memory = 1 << 20), 1);
    assert_eq!(with(|it| it.workers = Some(2)), 2);
    assert_eq!(with(|it| it.objects_per_second = Some(1e6)), 1);
    assert_eq!(with(|it| it.bytes_per_second = Some(1e9)), 1);
}

#[tokio::test]
async fn eight_small_collections_run_together_and_a_large_one_alone() {
    let scene = &Scene::new();
    let are_small = Vec::from_iter((0..20).map(|it| it != 10));
    let results = scene.run(&are_small, |number| async move {
        read(number).await;
        scene.session.emit_note(&number.to_string());
        Ok(())
    });
    assert_eq!(results.await.unwrap(), Vec::from_iter(0..20));
    assert_eq!(scene.shown(), numbers(20));

    let beginnings = scene.beginnings.lock();
    assert_eq!(beginnings.iter().map(Vec::len).max(), Some(8));
    let with_large = Vec::from_iter(beginnings.iter().filter(|it| it.contains(&10)));
    assert_eq!(with_large, [&[10]]);
}

#[tokio::test]
async fn flushes_keep_their_order_and_make_nobody_give_way() {
    let scene = &Scene::new();
    let flushes = &Mutex::new(Vec::new());
    let results = scene.run(&[true; 12], |number| async move {
        read(number).await;
        let _turn = wait_for_flush_turn().await;
        for _ in 0..2 {
            run_alone_to_write().await;
            flushes.lock().push(number);
            yield_now().await;
        }
        Ok(())
    });
    results.await.unwrap();
    let expected = Vec::from_iter((0..12).flat_map(|it| [it, it]));
    assert_eq!(*flushes.lock(), expected);
    assert_eq!(scene.beginnings.lock().len(), 12);
}

#[tokio::test]
async fn a_collection_that_must_write_starts_again_alone_and_repeats_no_message() {
    let scene = &Scene::new();
    let writes = &Mutex::new(Vec::new());
    let results = scene.run(&[true; 20], |number| async move {
        scene.session.emit_note(&number.to_string());
        read(number).await;
        if [2, 5].contains(&number) {
            run_alone_to_write().await;
            writes.lock().push(scene.running.lock().clone());
        }
        Ok(())
    });
    results.await.unwrap();
    assert_eq!(*writes.lock(), [[2], [5]]);
    assert_eq!(scene.beginnings_of(5).len(), 2);
    assert_eq!(scene.shown(), numbers(20));
    let is_late_group = |running: &Vec<usize>| running.len() > 1 && running[0] > 7;
    assert!(scene.beginnings.lock().iter().any(is_late_group));
    assert_eq!(scene.session.policy.progress.retries(), 0);
}

#[tokio::test]
async fn a_collection_that_must_write_just_as_the_first_one_ends_does_not_hang() {
    let scene = &Scene::new();
    let has_read = &Notify::new();
    let results = scene.run(&[true; 2], |number| async move {
        if number == 0 {
            has_read.notified().await;
        } else {
            has_read.notify_one();
            run_alone_to_write().await;
            assert_eq!(*scene.running.lock(), [1]);
        }
        Ok(())
    });
    let mut results = pin!(results);
    // No step waits for anything outside the group, so a few polls are enough.
    let ended = (0..10).find_map(|_| results.as_mut().now_or_never());
    assert_eq!(ended.expect("the steps hang").unwrap(), [0, 1]);
}

#[tokio::test]
async fn after_a_failed_request_one_collection_runs_at_a_time_and_a_retry_is_counted() {
    let scene = &Scene::new();
    let results = scene.run(&[true; 10], |number| async move {
        read(number).await;
        if number == 7 && scene.beginnings_of(7).len() == 1 {
            scene.pause.note_failure();
            return Err(Error::transient("no reply"));
        }
        Ok(())
    });
    assert_eq!(results.await.unwrap(), Vec::from_iter(0..10));
    let alone = Vec::from_iter((1..10).map(|it| vec![it]));
    assert_eq!(scene.beginnings.lock()[8..], alone);
    assert!(scene.session.policy.progress.retries() > 0);
}

#[tokio::test]
async fn the_first_error_in_order_ends_the_step_and_later_collections_only_warn() {
    let scene = &Scene::new();
    let results = scene.run(&[true; 5], |number| async move {
        scene.session.emit_note(&number.to_string());
        read(number).await;
        match number {
            1 | 3 => Err(Error::new(Kind::TargetRefused, number.to_string())),
            4 => {
                scene.session.warn("a warning");
                Ok(())
            }
            _ => Ok(()),
        }
    });
    assert_eq!(results.await.unwrap_err().message(), "1");
    assert_eq!(scene.shown(), ["0", "1", "a warning"]);
}
