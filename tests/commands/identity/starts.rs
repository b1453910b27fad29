//! Two runs of the same job that start at the same time: one runs, the other exits with 11 and changes nothing.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use elysiactl::api::{Outcome, Unfinished};
use elysiactl::error::{Kind, Result};
use elysiactl::sandbox::RequestInfo;
use elysiactl::testing::session::Session;
use support::api;
use support::rest;

use crate::identity::restores::archived;
use crate::identity::world::{Kind as Collection, NAME, OBJECTS, Verb, World};

/// The second run starts while the first one waits for its first request.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn two_simultaneous_backups_run_once() {
    let world = World::new(Collection::Plain).await;
    let one = world.session(Unfinished::Resume);
    let two = world.session(Unfinished::Resume);
    let request = world.backup(&rest(&world.here));
    let (one, two) = tokio::join!(api::backup(&one, &request), api::backup(&two, &request));
    let (won, lost) = match one {
        Ok(won) => (won, two),
        Err(error) => (two.unwrap(), Err(error)),
    };
    assert_eq!((won.exit_code, won.tally.accepted), (0, OBJECTS as u64));
    match lost {
        Err(error) => assert_eq!(error.kind(), Kind::Locked, "{error}"),
        // It started after the other one had finished, and made its own backup.
        Ok(next) => assert_ne!(next.archive, won.archive),
    }
    let jobs =
        elysiactl::testing::recorded::list_jobs(&world.session(Unfinished::Resume).state).unwrap();
    assert!(jobs.iter().all(|job| job.state.as_ref().unwrap().is_done));
    let hidden = std::fs::read_dir(world.path().join("out")).unwrap();
    let names: BTreeSet<String> = hidden
        .map(|entry| entry.unwrap().file_name().into_string().unwrap())
        .filter(|name| name.ends_with(".partial") || name.ends_with(".lease"))
        .collect();
    assert_eq!(names, BTreeSet::new());
}

/// Runs the verb like the command line, with an answer to its question.
async fn run(world: &World, session: &Session, verb: Verb) -> Result<Outcome> {
    let server = rest(&world.here);
    match verb {
        Verb::Backup => api::backup(session, &world.backup(&server)).await,
        Verb::Restore => api::restore(session, &world.restore(&server)).await,
        _ => api::clear(session, &world.clear(&server, verb), true).await,
    }
}

/// Starts a second run when the first one makes the request that `is_it` accepts, and lets the first one wait for the
/// end of the second one. The second one must exit with 11 and change nothing.
async fn refused(
    world: &World,
    verb: Verb,
    is_it: impl Fn(&RequestInfo) -> bool + Send + Sync + 'static,
) {
    let first = world.session(Unfinished::Resume);
    let second = world.session(Unfinished::Resume);
    let (tell, mut told) = tokio::sync::mpsc::unbounded_channel();
    let (answer, answered) = std::sync::mpsc::channel::<()>();
    let answered = std::sync::Mutex::new(answered);
    world.here.on_request(move |request: &RequestInfo| {
        if request.status.is_none() && is_it(request) {
            let _ = tell.send(());
            // Later requests find the channel closed.
            let _ = tokio::task::block_in_place(|| answered.lock().unwrap().recv());
        }
    });
    let other = async {
        told.recv().await.unwrap();
        let refused = run(world, &second, verb).await;
        drop(answer);
        refused
    };
    let (ran, refused) = tokio::join!(run(world, &first, verb), other);
    let refused = refused.expect_err("both ran");
    assert_eq!(refused.kind(), Kind::Locked, "{verb:?}: {refused}");
    assert_eq!(ran.unwrap().exit_code, 0, "{verb:?}");
    let is_cleared = matches!(verb, Verb::ClearById | Verb::ClearByCreation);
    let left = if is_cleared { 0 } else { OBJECTS };
    assert_eq!(world.here.store().count(NAME), left, "{verb:?}");
}

const VERBS: [Verb; 4] = [
    Verb::Backup,
    Verb::Restore,
    Verb::ClearById,
    Verb::ClearByCreation,
];

async fn world_for(verb: Verb) -> World {
    match verb {
        Verb::Restore => archived(Collection::Plain).await,
        _ => World::new(Collection::Plain).await,
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_second_run_exits_with_11_and_changes_nothing() {
    for verb in VERBS {
        let world = world_for(verb).await;
        let jobs = world.session(Unfinished::Resume).state;
        let before = elysiactl::testing::recorded::list_jobs(&jobs)
            .unwrap()
            .len();
        refused(&world, verb, |request| {
            let path = &request.path;
            match request.method.as_str() {
                "GET" => path.starts_with("/v1/objects?class=Article&limit=20"),
                _ => path.starts_with("/v1/batch/objects") || path.starts_with("/v1/schema"),
            }
        })
        .await;
        assert_eq!(
            elysiactl::testing::recorded::list_jobs(&jobs)
                .unwrap()
                .len(),
            before + 1,
            "{verb:?}"
        );
    }
}

/// Two runs that start in the same instant find no job of the other one.
#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
#[ignore = "thorough"]
async fn a_second_run_exits_with_11_before_the_job_of_the_first_one_exists() {
    for verb in VERBS {
        // A run of its own counts the requests before the job is created.
        let world = world_for(verb).await;
        let jobs = world.session(Unfinished::Resume).state;
        let count = Arc::new(AtomicUsize::new(0));
        let before = elysiactl::testing::recorded::list_jobs(&jobs)
            .unwrap()
            .len();
        let counted = count.clone();
        world.here.on_request(move |request: &RequestInfo| {
            if request.status.is_none()
                && elysiactl::testing::recorded::list_jobs(&jobs)
                    .unwrap()
                    .len()
                    == before
            {
                counted.fetch_add(1, Ordering::SeqCst);
            }
        });
        let session = world.session(Unfinished::Resume);
        run(&world, &session, verb).await.unwrap();
        let last = count.load(Ordering::SeqCst);
        let seen = AtomicUsize::new(0);
        let world = world_for(verb).await;
        refused(&world, verb, move |_| {
            seen.fetch_add(1, Ordering::SeqCst) + 1 == last
        })
        .await;
    }
}
