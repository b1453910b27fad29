//! Kills every verb at selected requests, before or right after their effect, and resumes it. The selection uses a
//! seed.
#![allow(
    clippy::print_stdout,
    reason = "the tally of kills is shown with --nocapture"
)]

use std::path::{Path, PathBuf};

use elysiactl::sandbox::Snapshot;
use support::program::{Ended, Moment, World, start};

/// Any request.
const ANY: (&str, &str) = ("", "/");
const OBJECTS: usize = 230;

/// The command to run and the check of its result.
struct Case {
    words: String,
    check: fn(&World, &Ended),
}

impl Case {
    fn backup(flags: &str) -> Case {
        Case {
            words: format!("col backup Article -o out --batch-size 40 {flags}"),
            check: check_backup,
        }
    }

    fn restore(archive: &Path, workers: u32) -> Case {
        let archive = archive.display();
        Case {
            words: format!("col restore {archive} --name Copy --batch-size 40 --workers {workers}"),
            check: |world, _| world.assert_equal("Article", "Copy"),
        }
    }

    fn clear(flags: &str) -> Case {
        Case {
            words: format!("col clear Article --force --batch-size 40 {flags}"),
            check: check_clear,
        }
    }
}

fn check_backup(world: &World, ended: &Ended) {
    let [archive] = world.archives("out").try_into().unwrap();
    assert_eq!(world.hidden("out"), [""; 0], "nothing unfinished is left");
    assert_eq!(
        ended.path().file_name().unwrap().to_str().unwrap(),
        archive,
        "the archive's path alone is on stdout"
    );
    world.run(&format!("col verify out/{archive}")).succeeds();
    world
        .run(&format!("col restore out/{archive} --name Copy"))
        .succeeds();
    world.assert_equal("Article", "Copy");
}

fn check_clear(world: &World, _: &Ended) {
    let fresh = World::with_objects(0);
    assert_eq!(world.store().count("Article"), 0);
    assert_eq!(
        world.store().definition("Article"),
        fresh.store().definition("Article")
    );
    assert_eq!(
        world.store().collections(),
        ["Article"],
        "no scratch collection is left"
    );
}

/// The number of requests in an undisturbed run.
fn requests_of(case: &Case, snapshot: &Snapshot) -> u64 {
    let world = World::like(snapshot);
    let ended = world.run(&format!("{} --resume", case.words)).succeeds();
    let requests = world.sandbox.requests().len() as u64;
    (case.check)(&world, &ended);
    requests
}

/// Kills one run at this request and lets a second one finish.
fn kill_and_resume(case: &Case, snapshot: &Snapshot, number: u64, moment: Moment, by_id: bool) {
    let told = format!("`{}` killed at request {number}, {moment:?}", case.words);
    let world = World::like(snapshot);
    let words = format!("{} --resume", case.words);
    let ended = world.run_killed(&words, number, ANY, moment);
    assert_eq!(ended.signal, Some(9), "{told}: {ended:#?}");
    let ended = match world.unfinished() {
        // The job has stored its settings, so a resume needs no flags.
        Some(job) if by_id => world.run(&format!("jobs resume {job}")),
        _ => world.run(&words),
    };
    assert_eq!(ended.code, Some(0), "{told}: {ended:#?}");
    (case.check)(&world, &ended);
    assert_eq!(world.unfinished(), None, "{told}: a job is left");
}

/// Kills the run at this number of randomly selected requests. With several workers, the last requests differ from
/// run to run.
fn survive(case: &Case, snapshot: &Snapshot, kills: u64, seed: u64) {
    let requests = requests_of(case, snapshot);
    assert!(requests > 5, "{requests}");
    let mut random = fastrand::Rng::with_seed(seed);
    let kills = support::sample::size(3, kills);
    for kill in 0..kills {
        let number = random.u64(1..=requests * 9 / 10);
        let moment = if kill % 2 == 0 {
            Moment::Before
        } else {
            Moment::After
        };
        kill_and_resume(case, snapshot, number, moment, kill % 4 < 2);
    }
    println!("{kills} of {kills} kills: `{}`", case.words);
}

/// Kills the run at each request of a sample.
fn survive_all(case: &Case, snapshot: &Snapshot) {
    let requests = requests_of(case, snapshot);
    let numbers = support::sample::one_in(2, 1..=requests);
    for (number, moments) in support::sample::table(2, numbers, [Moment::Before, Moment::After]) {
        for moment in moments {
            kill_and_resume(case, snapshot, number, moment, number % 2 == 0);
        }
    }
    println!("kills among {requests} requests: `{}`", case.words);
}

fn collection() -> Snapshot {
    World::with_objects(OBJECTS).store().snapshot()
}

/// An archive of the collection in a separate folder.
fn archive(snapshot: &Snapshot) -> (tempfile::TempDir, PathBuf) {
    let folder = tempfile::tempdir().unwrap();
    let world = World::like(snapshot);
    let output = folder.path().display();
    let ended = world
        .run(&format!("col backup Article -z -o {output}"))
        .succeeds();
    (folder, ended.path())
}

#[test]
#[ignore = "thorough"]
fn a_backup_to_a_plain_document_survives_every_kill() {
    survive(&Case::backup("--workers 1"), &collection(), 6, 1);
    survive(&Case::backup("--workers 4"), &collection(), 6, 2);
}

#[test]
#[ignore = "thorough"]
fn a_backup_to_a_compressed_document_survives_every_kill() {
    survive(
        &Case::backup("--compression zstd --workers 1"),
        &collection(),
        5,
        3,
    );
    survive(
        &Case::backup("--compression zstd --workers 4"),
        &collection(),
        5,
        4,
    );
}

#[test]
#[ignore = "thorough"]
fn a_backup_to_a_folder_survives_every_kill() {
    survive(
        &Case::backup("--format jsonl --workers 1"),
        &collection(),
        5,
        5,
    );
    survive(
        &Case::backup("--format jsonl --workers 4"),
        &collection(),
        5,
        6,
    );
}

#[test]
#[ignore = "thorough"]
fn a_restore_survives_every_kill() {
    let snapshot = collection();
    let (_folder, archive) = archive(&snapshot);
    survive(&Case::restore(&archive, 1), &snapshot, 7, 7);
    survive(&Case::restore(&archive, 4), &snapshot, 7, 8);
}

#[test]
#[ignore = "thorough"]
fn a_clear_by_recreation_survives_a_kill_at_each_of_its_requests() {
    survive_all(&Case::clear(""), &collection());
}

#[test]
#[ignore = "thorough"]
fn a_clear_by_id_survives_every_kill() {
    survive(
        &Case::clear("--method by-id --workers 1"),
        &collection(),
        5,
        9,
    );
    survive(
        &Case::clear("--method by-id --workers 4"),
        &collection(),
        5,
        10,
    );
}

#[test]
#[ignore = "thorough"]
fn a_clear_that_deletes_the_definition_too_survives_a_kill_at_each_of_its_requests() {
    let case = Case {
        words: "col clear Article --force --delete-schema".to_owned(),
        check: |world, _| assert_eq!(world.store().collections(), [""; 0]),
    };
    survive_all(&case, &collection());
}

#[test]
fn a_resume_creates_a_collection_that_was_deleted_before_a_kill() {
    let snapshot = collection();
    for (number, moment) in [(2, Moment::Before), (2, Moment::After)] {
        let world = World::like(&snapshot);
        // The first creation is that of the scratch collection.
        let kind = ("POST", "/v1/schema");
        let ended = world.run_killed("col clear Article --force", number, kind, moment);
        assert_eq!(ended.signal, Some(9), "{ended:#?}");
        let expected: &[&str] = match moment {
            Moment::Before => &[],
            Moment::After => &["Article"],
        };
        assert_eq!(world.store().collections(), expected, "{moment:?}");
        let job = world.unfinished().unwrap();
        let ended = world.run(&format!("jobs resume {job}")).succeeds();
        check_clear(&world, &ended);
    }
}

#[test]
#[ignore = "thorough"]
fn a_job_that_is_killed_repeatedly_finishes_in_the_end() {
    let snapshot = World::with_objects(4 * OBJECTS).store().snapshot();
    let (_folder, archive) = archive(&snapshot);
    let mut clear = Case::clear("--method by-id --workers 2");
    clear.words = clear.words.replace("--batch-size 40", "--batch-size 10");
    // A run that is killed at this request has committed something, unless nothing was left to do. A clear first asks for
    // the update times of the objects of its last batches, one by one, and confirms each absence.
    // The last stage of a restore must run in one piece.
    for (case, request, kind) in [
        (Case::backup("--workers 2"), 20, ANY),
        (Case::restore(&archive, 2), 9, ("POST", "/v1/batch/objects")),
        (clear, 100, ANY),
    ] {
        let world = World::like(&snapshot);
        let words = format!("{} --resume", case.words);
        let mut kills = 0;
        let ended = loop {
            let ended = world.run_killed(&words, request, kind, Moment::After);
            if ended.signal != Some(9) {
                break ended.succeeds();
            }
            kills += 1;
            assert!(kills < 40, "`{words}` gets nowhere");
        };
        assert!(kills > 0, "`{words}` was never killed");
        (case.check)(&world, &ended);
        println!(
            "{kills} of {kills} kills, one after the other: `{}`",
            case.words
        );
    }
}

/// The two runs start in different folders.
#[test]
fn a_job_is_resumed_from_any_folder() {
    let world = World::with_objects(OBJECTS);
    let words = "col backup Article -o out --batch-size 40 --verify";
    let pages = ("GET", "/v1/objects?class=Article&limit=40");
    world.run_killed(words, 3, pages, Moment::Before);
    let elsewhere = world.path().join("elsewhere");
    std::fs::create_dir(&elsewhere).unwrap();
    let job = world.unfinished().unwrap();
    let mut command = world.command(&format!("jobs resume {job}"));
    command.current_dir(&elsewhere);
    let path = start(command).wait().succeeds().path();
    let [archive] = world.archives("out").try_into().unwrap();
    assert_eq!(path, world.path().join("out").join(archive));
}
