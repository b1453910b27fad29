//! Tests what copies of files cannot show: everything that a commit depends on is synced before it, and all files are
//! closed after the run.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Condvar, Mutex};
use std::time::Duration;

use elysiactl::api::{Codec, Format, Transport};
use elysiactl::error::Result;
use elysiactl::event::{Event, Reporter, Silent};
use elysiactl::job::LaneId;
use elysiactl::testing::job::Step;
use elysiactl::testing::journal::{Entry, Store, StoreKind};
use elysiactl::testing::storage::{Call, Hooked};
use support::api::{backup, restore};
use support::sandbox_with;

use crate::crash::pictures::archive_of;
use crate::crash::scene::{COLLECTION, Deed, Scene, empty_server};

type Watch = dyn Fn(&[Entry]) + Send + Sync;

/// A journal that reports every commit before it is made, and when it was closed.
struct Watched {
    inner: Option<Box<dyn Store>>,
    watch: Arc<Watch>,
    is_closed: Arc<AtomicBool>,
}

impl Store for Watched {
    fn append(&mut self, entries: &[Entry]) -> Result<()> {
        (self.watch)(entries);
        self.inner.as_mut().unwrap().append(entries)
    }

    fn last_number(&self) -> u64 {
        self.inner.as_ref().unwrap().last_number()
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        // Simulates a disk that is slow to close, so that a caller that does not wait fails the test.
        std::thread::sleep(Duration::from_millis(20));
        self.inner = None;
        self.is_closed.store(true, Ordering::SeqCst);
    }
}

fn watching(
    scene: &Scene,
    reporter: Arc<dyn Reporter>,
    watch: impl Fn(&[Entry]) + Send + Sync + 'static,
) -> (elysiactl::testing::session::Session, Arc<AtomicBool>) {
    let mut session = scene.session(reporter);
    let is_closed = Arc::new(AtomicBool::new(false));
    let watch: Arc<Watch> = Arc::new(watch);
    let closed = is_closed.clone();
    session.state = session.state.wrapping(move |inner| {
        Box::new(Watched {
            inner: Some(inner),
            watch: watch.clone(),
            is_closed: closed.clone(),
        })
    });
    (session, is_closed)
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_committed_before_the_archive_is_synced() {
    for deed in [
        Deed::Backup(Format::Json, Codec::Gzip),
        Deed::Backup(Format::Jsonl, Codec::Zstd),
    ] {
        let scene = Scene::new(deed, StoreKind::File, 1);
        let sandbox = sandbox_with(COLLECTION, 200).await;
        let dirty: Arc<Mutex<BTreeSet<String>>> = Arc::default();
        let written = dirty.clone();
        let writes = Arc::new(AtomicBool::new(false));
        let has_written = writes.clone();
        let listener = move |call: &Call| {
            let mut dirty = written.lock().unwrap();
            match call {
                Call::Write { key, .. } | Call::Truncate { key, .. } => {
                    dirty.insert(key.clone());
                    writes.store(true, Ordering::SeqCst);
                }
                Call::Sync(key) => {
                    dirty.remove(key);
                }
                _ => {}
            }
            Ok(())
        };
        let commits = Arc::new(Mutex::new(0));
        let counted = commits.clone();
        let (mut session, _) = watching(&scene, Arc::new(Silent), move |entries| {
            if entries.iter().any(counts_on_the_archive) {
                *counted.lock().unwrap() += 1;
                let dirty = dirty.lock().unwrap();
                assert!(dirty.is_empty(), "not synced: {dirty:?}");
            }
        });
        session.wrap_destination = Some(Arc::new(move |storage| {
            Arc::new(Hooked::new(storage, listener.clone()))
        }));
        let request = scene.backup_request(&sandbox.connection());
        backup(&session, &request).await.unwrap();
        assert!(has_written.load(Ordering::SeqCst));
        assert!(*commits.lock().unwrap() > 8);
    }
}

fn counts_on_the_archive(entry: &Entry) -> bool {
    matches!(entry.step, Step::Committed(..) | Step::Staged { .. })
}

#[tokio::test(flavor = "multi_thread")]
async fn a_batch_is_sent_after_its_intent_and_committed_after_its_reply() {
    for transport in [Transport::Grpc, Transport::Rest] {
        each_batch_is_sent_between_intent_and_commit(transport).await;
    }
}

async fn each_batch_is_sent_between_intent_and_commit(transport: Transport) {
    let (_folder, archive, _) = archive_of(200, Format::Json, 25).await;
    let scene = Scene::new(Deed::Restore(archive), StoreKind::Sled, 1).over(transport);
    let sandbox = empty_server().await;
    let store = sandbox.store().clone();
    let seen = Arc::new(Mutex::new((0, 0, 0)));
    let steps = seen.clone();
    let (session, _) = watching(&scene, Arc::new(Silent), move |entries| {
        let (intended, committed, batches) = &mut *steps.lock().unwrap();
        let there = store.count(COLLECTION) as u32;
        for entry in entries {
            match &entry.step {
                Step::Intended(_, intent) => {
                    assert_eq!(there, *committed, "sent before its intent is durable");
                    *intended += intent.count;
                }
                Step::Committed(_, receipt, _) => {
                    *committed += receipt.count;
                    *batches += 1;
                    assert_eq!(there, *committed, "committed before it is stored");
                    assert_eq!(intended, committed);
                }
                _ => {}
            }
        }
    });
    let request = scene.restore_request(&sandbox.connection());
    restore(&session, &request).await.unwrap();
    assert_eq!(*seen.lock().unwrap(), (200, 200, 8));
}

/// Records the batches that are reported as committed, and whether all files were closed when the job was reported as
/// finished.
struct Listener {
    told: Mutex<Vec<(LaneId, u64)>>,
    is_closed: Mutex<Option<Arc<AtomicBool>>>,
    was_closed: AtomicBool,
}

impl Reporter for Listener {
    fn event(&self, event: &Event<'_>) {
        match event {
            Event::Committed { lane, seq, .. } => self.told.lock().unwrap().push((*lane, *seq)),
            Event::Finished { .. } => {
                let is_closed = self.is_closed.lock().unwrap();
                let is_closed = is_closed.as_ref().unwrap().load(Ordering::SeqCst);
                self.was_closed.store(is_closed, Ordering::SeqCst);
            }
            _ => {}
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_journal_is_closed_before_it_is_deleted() {
    let scene = Scene::backup(StoreKind::Sled);
    let sandbox = sandbox_with(COLLECTION, 100).await;
    let listener = Arc::new(Listener {
        told: Mutex::default(),
        is_closed: Mutex::default(),
        was_closed: AtomicBool::new(false),
    });
    let (session, is_closed) = watching(&scene, listener.clone(), |_| {});
    *listener.is_closed.lock().unwrap() = Some(is_closed);
    let request = scene.backup_request(&sandbox.connection());
    backup(&session, &request).await.unwrap();
    assert!(listener.was_closed.load(Ordering::SeqCst));
    assert_eq!(listener.told.lock().unwrap().len(), 4);
}

/// Delays one batch between writing it to the file and committing it, until a later one was committed. Since that
/// must never happen, the batch continues after a moment.
#[derive(Default)]
struct HoldsBack {
    story: Mutex<Story>,
    changed: Condvar,
}

#[derive(Default)]
struct Story {
    is_cut: bool,
    held: Option<LaneId>,
    later: BTreeSet<(LaneId, u64)>,
    is_overtaken: bool,
}

impl Reporter for HoldsBack {
    fn event(&self, event: &Event<'_>) {
        let mut story = self.story.lock().unwrap();
        match event {
            Event::Split { .. } => story.is_cut = true,
            Event::Applied { lane, .. } if story.is_cut && story.held.is_none() => {
                story.held = Some(*lane);
                let moment = Duration::from_millis(300);
                tokio::task::block_in_place(|| {
                    drop(
                        self.changed
                            .wait_timeout_while(story, moment, |it| !it.is_overtaken),
                    );
                });
            }
            Event::Applied { lane, seq, .. } if story.held.is_some() => {
                story.later.insert((*lane, *seq));
            }
            Event::Committed { lane, seq, .. } if story.later.contains(&(*lane, *seq)) => {
                story.is_overtaken = true;
                self.changed.notify_all();
            }
            _ => {}
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn batches_of_a_document_are_committed_in_the_order_of_their_places() {
    let mut scene = Scene::new(Deed::Backup(Format::Json, Codec::None), StoreKind::File, 4);
    scene.batch = 10;
    let sandbox = sandbox_with(COLLECTION, 800).await;
    let end = Arc::new(Mutex::new((None, BTreeSet::new())));
    let places = end.clone();
    let (session, _) = watching(&scene, Arc::new(HoldsBack::default()), move |entries| {
        for entry in entries {
            if let Step::Committed(lane, receipt, _) = &entry.step {
                let place = receipt.place.unwrap();
                let (end, lanes) = &mut *places.lock().unwrap();
                assert!(
                    end.is_none_or(|end| end == place.offset),
                    "a gap or an overlap"
                );
                *end = Some(place.offset + place.length);
                lanes.insert(*lane);
            }
        }
    });
    let request = scene.backup_request(&sandbox.connection());
    backup(&session, &request).await.unwrap();
    assert!(end.lock().unwrap().1.len() > 1, "one lane cannot show it");
}

/// The state directory has free space for a limited number of checks, and none afterwards.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "thorough"]
async fn a_full_state_directory_stops_the_run_before_the_next_commit_and_a_resume_finishes() {
    use std::sync::atomic::AtomicUsize;
    let sandbox = sandbox_with(COLLECTION, 200).await;
    let mut fewest = 0;
    for store in [StoreKind::Sled, StoreKind::File] {
        for answers in [4, 6, 8] {
            let scene = Scene::backup(store);
            let asked = Arc::new(AtomicUsize::new(0));
            let commits = Arc::new(AtomicUsize::new(0));
            let counted = commits.clone();
            let (mut session, is_closed) = watching(&scene, Arc::new(Silent), move |_| {
                counted.fetch_add(1, Ordering::SeqCst);
            });
            let asking = asked.clone();
            session.state = session.state.measuring(move || {
                if asking.fetch_add(1, Ordering::SeqCst) < answers {
                    1 << 40
                } else {
                    (64 << 20) - 1
                }
            });
            let request = scene.backup_request(&sandbox.connection());
            let outcome = backup(&session, &request).await;
            let error = outcome.unwrap_err();
            assert_eq!(error.kind(), elysiactl::error::Kind::Exhausted, "{error}");
            assert!(error.message().contains("63 MB are free"), "{error}");
            // Each commit checked the space first, and the last one was not attempted.
            assert_eq!(commits.load(Ordering::SeqCst), answers);
            assert!(is_closed.load(Ordering::SeqCst));
            fewest = fewest.max(answers);
            scene.run_silently(&sandbox.connection()).await.unwrap();
            assert_eq!(scene.archives().len(), 1);
        }
    }
    assert_eq!(fewest, 8);
}
