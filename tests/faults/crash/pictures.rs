//! Resumes a job from every moment of a clean run. The result must always be the same, and at most one batch per lane
//! may be repeated.
#![allow(
    clippy::print_stdout,
    reason = "the number of crash points is the result"
)]

use std::path::PathBuf;
use std::sync::Arc;

use elysiactl::api::{Codec, Format, Outcome, Transport};
use elysiactl::sandbox::{Dumped, ObjectFault, Sandbox, sample_id};
use elysiactl::testing::compare::verify;
use elysiactl::testing::format::Digest;
use elysiactl::testing::journal::StoreKind;
use elysiactl::testing::recorded::list_jobs;
use support::api::restore;
use support::{sandbox_with, session};

use crate::crash::camera::{Picture, sample};
use crate::crash::scene::{COLLECTION, Deed, Ear, Scene, empty_server, entries};

/// Small batches give as many pictures as large ones, in less time.
const BATCH: u32 = 5;
const OBJECTS: usize = 16 * BATCH as usize;
/// The minimum number of pictures of each clean run.
const LEAST_PICTURES: usize = 60;

/// The result that every resumed run must have.
#[derive(Default)]
struct End {
    exit_code: u8,
    objects: Vec<Dumped>,
    /// The objects that the server refuses.
    failing: Vec<uuid::Uuid>,
    /// The digest of the archive, for a backup.
    digest: Option<Digest>,
}

async fn backups_have_the_same_result(
    format: Format,
    codec: Codec,
    store: StoreKind,
    workers: u32,
    transport: Transport,
) {
    let sandbox = sandbox_with(COLLECTION, OBJECTS).await;
    let scene = Scene::new(Deed::Backup(format, codec), store, workers)
        .over(transport)
        .in_batches_of(BATCH);
    let (outcome, pictures) = scene.photographed(&sandbox).await;
    let outcome = outcome.unwrap();
    assert_eq!((outcome.exit_code, scene.leftovers()), (0, Vec::new()));
    // The digest of the clean run's archive represents its content. A restore of that archive equals the original.
    let digest = verify(&outcome.archive.unwrap()).unwrap().digest;
    let elsewhere = empty_server().await;
    let another = session(&scene.live().join("restored"));
    let request = scene.restore_request(&elsewhere.connection());
    let restored = restore(&another, &request).await;
    assert_eq!(restored.unwrap().exit_code, 0);
    let objects = sandbox.store().dump(COLLECTION);
    assert!(elsewhere.store().dump(COLLECTION) == objects);
    let end = End {
        objects,
        digest: Some(digest),
        ..End::default()
    };
    resume_all(&scene, &pictures, &end).await;
}

async fn restores_have_the_same_result(
    format: Format,
    frame: u32,
    store: StoreKind,
    workers: u32,
    transport: Transport,
) {
    let (_folder, archive, objects) = archive_of(OBJECTS, format, frame).await;
    let scene = Scene::new(Deed::Restore(archive), store, workers)
        .over(transport)
        .in_batches_of(BATCH);
    let sandbox = empty_server().await;
    let (outcome, pictures) = scene.photographed(&sandbox).await;
    assert_eq!(outcome.unwrap().exit_code, 0);
    let end = End {
        objects,
        ..End::default()
    };
    resume_all(&scene, &pictures, &end).await;
}

async fn copies_have_the_same_result(store: StoreKind, workers: u32, transport: Transport) {
    let sandbox = sandbox_with(COLLECTION, OBJECTS).await;
    let scene = Scene::new(Deed::Copy, store, workers)
        .over(transport)
        .in_batches_of(BATCH);
    let (outcome, pictures) = scene.photographed(&sandbox).await;
    assert_eq!(outcome.unwrap().exit_code, 0);
    let end = End {
        objects: sandbox.store().dump(COLLECTION),
        ..End::default()
    };
    resume_all(&scene, &pictures, &end).await;
}

/// An archive with a limited number of objects in each frame, and its source.
pub async fn archive_of(
    objects: usize,
    format: Format,
    frame: u32,
) -> (tempfile::TempDir, PathBuf, Vec<Dumped>) {
    let folder = support::memory_folder();
    let sandbox = sandbox_with(COLLECTION, objects).await;
    let mut scene = Scene::new(Deed::Backup(format, Codec::Zstd), StoreKind::File, 1);
    scene.batch = frame;
    let made = scene.run_silently(&sandbox.connection()).await.unwrap();
    let made = made.archive.unwrap();
    let archive = folder.path().join(made.file_name().unwrap());
    std::fs::rename(&made, &archive).unwrap();
    (folder, archive, sandbox.store().dump(COLLECTION))
}

async fn resume_all(scene: &Scene, pictures: &[Picture], end: &End) {
    let mut sound = 0;
    for (number, picture) in sample(pictures) {
        let sandbox = scene.put_back(picture).await;
        for id in &end.failing {
            sandbox.faults().fail_object(*id, ObjectFault::Refused);
        }
        let ear = Arc::new(Ear::default());
        let outcome = scene.run(&sandbox.connection(), ear.clone()).await;
        let moment = format!("picture {number}, {}", picture.moment);
        let outcome = outcome.unwrap_or_else(|error| panic!("{moment}: {error}"));
        check_outcome(&outcome, end, &moment);
        check_batches(scene, picture, &ear, &moment);
        check_places(scene, picture, &sandbox, end, &moment);
        sound += 1;
    }
    let verb = match scene.deed {
        Deed::Backup(format, _) => format!("backup to {}", format.name()),
        Deed::Restore(_) | Deed::Rollback(_) => "restore".to_owned(),
        Deed::Clear(method) => format!("clear {}", method.name()),
        Deed::Group(_) => "restore of a group".to_owned(),
        Deed::Copy | Deed::Migration | Deed::GroupMigration(_) => "copy".to_owned(),
    };
    println!(
        "{verb} over {:?}, {} lanes, {} store: {sound} of {} crash points",
        scene.transport,
        scene.workers,
        scene.store,
        pictures.len()
    );
    assert!(pictures.len() >= LEAST_PICTURES, "{}", pictures.len());
}

fn check_outcome(outcome: &Outcome, end: &End, moment: &str) {
    let found = (
        outcome.exit_code,
        outcome.tally.accepted,
        outcome.tally.rejected,
    );
    let rejected = end.failing.len() as u64;
    let expected = (end.exit_code, OBJECTS as u64 - rejected, rejected);
    assert_eq!(found, expected, "{moment}: {outcome:?}");
}

/// No batch that was reported as committed is repeated, and at most one applied batch per lane is.
pub fn check_batches(scene: &Scene, picture: &Picture, ear: &Ear, moment: &str) {
    let before = &picture.told;
    let now = ear.told.lock().unwrap();
    if before.is_finished {
        return;
    }
    let undone: Vec<_> = now.applied.intersection(&before.committed).collect();
    assert!(undone.is_empty(), "{moment}: {undone:?} were committed");
    let repeated: Vec<_> = now.applied.intersection(&before.applied).collect();
    let is_one_per_lane = repeated.windows(2).all(|pair| pair[0].0 != pair[1].0);
    assert!(is_one_per_lane, "{moment}: {repeated:?} are done again");
    assert!(
        repeated.len() <= scene.workers as usize,
        "{moment}: {repeated:?}"
    );
    assert_eq!(now.applications, now.applied.len(), "{moment}");
    let there = match scene.deed {
        Deed::Restore(_) => stored_in(picture, COLLECTION),
        Deed::Copy | Deed::Migration => stored_in(picture, "Copy"),
        Deed::Backup(..)
        | Deed::Rollback(_)
        | Deed::Clear(_)
        | Deed::Group(_)
        | Deed::GroupMigration(_) => 0,
    };
    let most = ear.kept.lock().unwrap().accepted + u64::from(scene.workers * scene.batch);
    assert!(there <= most, "{moment}: {there} of {most} were there");
}

fn stored_in(picture: &Picture, collection: &str) -> u64 {
    let store = elysiactl::sandbox::Store::new();
    store.restore(&picture.server);
    store.count(collection) as u64
}

/// There is one complete archive or one equal collection, nothing is left over, and every job is listed with its real
/// state.
fn check_places(scene: &Scene, picture: &Picture, sandbox: &Sandbox, end: &End, moment: &str) {
    assert!(
        sandbox.store().dump(COLLECTION) == end.objects,
        "{moment}: the collection differs"
    );
    for name in [COLLECTION, "Copy"] {
        support::assert_findable(sandbox.store(), name, moment);
    }
    if let Deed::Copy = scene.deed {
        assert!(
            sandbox.store().dump("Copy") == end.objects,
            "{moment}: the copy differs"
        );
    }
    for job in scene.jobs() {
        assert!(!job.is_running && job.state.unwrap().is_done, "{moment}");
    }
    check_rejects(scene, end, moment);
    let Some(digest) = end.digest else {
        return;
    };
    assert_eq!(scene.leftovers(), Vec::<PathBuf>::new(), "{moment}");
    let archives = scene.archives();
    assert!(
        archives.len() == 1 || picture.is_done(),
        "{moment}: {archives:?}"
    );
    for archive in archives {
        let verdict = verify(&archive).unwrap_or_else(|error| panic!("{moment}: {error}"));
        assert_eq!(verdict.object_count, OBJECTS as u64, "{moment}");
        assert!(verdict.digest == digest, "{moment}: the archive differs");
    }
}

fn check_rejects(scene: &Scene, end: &End, moment: &str) {
    let refused = |path: PathBuf| std::fs::read_to_string(path.join("rejects.jsonl")).unwrap();
    for lines in entries(&scene.state().join("jobs"))
        .into_iter()
        .map(refused)
    {
        assert_eq!(
            lines.lines().count(),
            end.failing.len(),
            "{moment}: {lines}"
        );
        for id in &end.failing {
            assert_eq!(
                lines.matches(&id.to_string()).count(),
                1,
                "{moment}: {lines}"
            );
        }
    }
}

impl Picture {
    /// True if the summary of the job says that it is finished. Another backup then starts a new job.
    fn is_done(&self) -> bool {
        let state =
            elysiactl::testing::journal::StateDir::open(&self.folder.join("state")).unwrap();
        let jobs = list_jobs(&state).unwrap();
        jobs.iter()
            .any(|job| job.state.as_ref().is_ok_and(|state| state.is_done))
    }
}

macro_rules! every_crash_of_a {
    ($($(#[$mark:meta])* $name:ident: $run:expr;)*) => {
        $(#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        $(#[$mark])*
        async fn $name() { $run.await })*
    };
}

use Codec::{None as Plain, Zstd};
use Format::{Json, Jsonl};
use StoreKind::{File, Sled};
use Transport::{Grpc, Rest};

every_crash_of_a! {
    #[ignore = "thorough"]
    backup_of_one_lane_with_sled_comes_to_the_same_end: backups_have_the_same_result(Json, Zstd, Sled, 1, Grpc);
    #[ignore = "thorough"]
    backup_of_one_lane_with_a_file_comes_to_the_same_end: backups_have_the_same_result(Jsonl, Plain, File, 1, Grpc);
    #[ignore = "thorough"]
    backup_of_four_lanes_with_sled_comes_to_the_same_end: backups_have_the_same_result(Jsonl, Zstd, Sled, 4, Grpc);
    #[ignore = "thorough"]
    backup_of_four_lanes_with_a_file_comes_to_the_same_end: backups_have_the_same_result(Json, Plain, File, 4, Grpc);
    #[ignore = "thorough"]
    restore_of_one_lane_with_sled_comes_to_the_same_end: restores_have_the_same_result(Json, 8 * BATCH, Sled, 1, Grpc);
    #[ignore = "thorough"]
    restore_of_one_lane_with_a_file_comes_to_the_same_end: restores_have_the_same_result(Jsonl, 8 * BATCH, File, 1, Grpc);
    #[ignore = "thorough"]
    restore_of_four_lanes_with_sled_comes_to_the_same_end: restores_have_the_same_result(Jsonl, BATCH, Sled, 4, Grpc);
    #[ignore = "thorough"]
    restore_of_four_lanes_with_a_file_comes_to_the_same_end: restores_have_the_same_result(Json, BATCH, File, 4, Grpc);
    #[ignore = "thorough"]
    backup_of_one_lane_over_rest_comes_to_the_same_end: backups_have_the_same_result(Json, Zstd, File, 1, Rest);
    #[ignore = "thorough"]
    backup_of_four_lanes_over_rest_comes_to_the_same_end: backups_have_the_same_result(Jsonl, Plain, File, 4, Rest);
    #[ignore = "thorough"]
    restore_of_one_lane_over_rest_comes_to_the_same_end: restores_have_the_same_result(Jsonl, 8 * BATCH, File, 1, Rest);
    #[ignore = "thorough"]
    restore_of_four_lanes_over_rest_comes_to_the_same_end: restores_have_the_same_result(Json, BATCH, File, 4, Rest);
    #[ignore = "thorough"]
    copy_of_one_lane_with_sled_comes_to_the_same_end: copies_have_the_same_result(Sled, 1, Grpc);
    #[ignore = "thorough"]
    copy_of_one_lane_over_rest_comes_to_the_same_end: copies_have_the_same_result(File, 1, Rest);
    #[ignore = "thorough"]
    copy_of_four_lanes_with_sled_comes_to_the_same_end: copies_have_the_same_result(Sled, 4, Rest);
    #[ignore = "thorough"]
    copy_of_four_lanes_with_a_file_comes_to_the_same_end: copies_have_the_same_result(File, 4, Grpc);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn every_object_refused_over_grpc_is_listed_once_whenever_a_restore_is_resumed() {
    every_refused_object_is_listed_once(Grpc).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn every_object_refused_over_rest_is_listed_once_whenever_a_restore_is_resumed() {
    every_refused_object_is_listed_once(Rest).await;
}

async fn every_refused_object_is_listed_once(transport: Transport) {
    let (_folder, archive, mut objects) = archive_of(OBJECTS, Json, BATCH).await;
    let failing: Vec<uuid::Uuid> = (0..OBJECTS)
        .step_by(6)
        .map(|at| sample_id(COLLECTION, 1, at))
        .collect();
    objects.retain(|object| !failing.contains(&object.id));
    let scene = Scene::new(Deed::Restore(archive), File, 4)
        .over(transport)
        .in_batches_of(BATCH);
    let sandbox = empty_server().await;
    for id in &failing {
        sandbox.faults().fail_object(*id, ObjectFault::Refused);
    }
    let (outcome, pictures) = scene.photographed(&sandbox).await;
    assert_eq!(outcome.unwrap().exit_code, 3);
    let end = End {
        exit_code: 3,
        objects,
        failing,
        ..End::default()
    };
    resume_all(&scene, &pictures, &end).await;
}
