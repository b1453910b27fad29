//! `col restore --retry-rejects`: the rejected objects of an earlier restore are sent again, and nothing else.

use elysiactl::job::JobKind;
use elysiactl::sandbox::{ObjectFault, sample_id};
use serde_json::json;
use support::program::{Exit, Moment, World};

use crate::groups;

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");

/// The id of the last restore that ended with this code.
fn restored(world: &World, code: u8) -> String {
    let jobs = world.jobs().into_iter();
    let restores = jobs.filter(|job| job.spec.identity.kind == JobKind::Restore);
    let mut ended = restores.filter(|job| job.exit_code == Some(code));
    ended.next_back().unwrap().job.to_string()
}

/// Restores `Article` as `Copy` without the first `count` objects, which the server rejects. Returns the job.
fn rejected(world: &World, count: usize) -> String {
    let archive = world.run("col backup Article -o out").succeeds().path();
    for position in 0..count {
        let faults = world.sandbox.faults();
        faults.fail_object(sample_id("Article", 1, position), ObjectFault::Refused);
    }
    let words = format!("col restore {} --name Copy", archive.display());
    world.run(&words).exits(Exit::Incomplete);
    world.sandbox.faults().clear();
    assert_eq!(
        world.store().count("Copy"),
        world.store().count("Article") - count
    );
    restored(world, 3)
}

#[test]
#[ignore = "thorough"]
fn rejects_are_sent_again_once_and_nothing_else() {
    let world = World::with_objects(120);
    let job = rejected(&world, 3);
    let before = world.writes().len();
    let words = format!("col restore --retry-rejects {job}");
    let plan = world.run(&format!("{words} --dry-run")).succeeds();
    assert!(format!("{plan:?}").contains("new: 3"), "{plan:#?}");
    assert_eq!(world.writes().len(), before);
    world.run(&words).succeeds();
    world.assert_equal("Article", "Copy");
    let mut sent = world.writes().split_off(before);
    let flush = "DELETE /v1/batch/objects";
    assert_eq!(sent.pop().unwrap(), flush);
    assert!(!sent.is_empty());
    assert!(
        sent.iter()
            .all(|it| it.starts_with("POST /v1/batch/objects")),
        "{sent:?}"
    );
    let before = world.writes().len();
    world.run(&words).succeeds();
    assert_eq!(world.writes()[before..], [flush], "they are equal by now");
}

#[test]
#[ignore = "thorough"]
fn an_object_that_another_program_has_written_since_is_kept_and_counted() {
    for merge in ["", "--merge --force"] {
        let world = World::with_objects(60);
        let archive = world.run("col backup Article -o out").succeeds().path();
        let id = sample_id("Article", 1, 0);
        let faults = world.sandbox.faults();
        faults.fail_object(id, ObjectFault::Refused);
        faults.fail_object(sample_id("Article", 1, 1), ObjectFault::Refused);
        if !merge.is_empty() {
            let definition = format!("col restore {} --name Copy --skip-data", archive.display());
            world.run(&definition).succeeds();
        }
        let words = format!("col restore {} --name Copy {merge}", archive.display());
        world.run(&words).exits(Exit::Incomplete);
        let job = restored(&world, 3);
        world.sandbox.faults().clear();
        let object = json!({"id": id, "properties": {"title": "mended by hand"}});
        let document = json!({"schema": world.store().definition("Copy"), "objects": [object]});
        std::fs::write(world.path().join("one.json"), document.to_string()).unwrap();
        world
            .run("col restore ./one.json --merge --force")
            .succeeds();
        let ended = world
            .run(&format!("col restore --retry-rejects {job}"))
            .exits(Exit::Incomplete);
        let note = "not sent again, because others have written them since: 1 rejected object";
        assert!(ended.stderr.contains(note), "{}", ended.stderr);
        assert_eq!(world.store().count("Copy"), 60);
        let kept = world.store().object("Copy", "", id).unwrap();
        assert!(format!("{kept:?}").contains("mended by hand"));
    }
}

#[test]
#[ignore = "thorough"]
fn a_killed_retry_continues() {
    for moment in [Moment::Before, Moment::After] {
        let world = World::with_objects(100);
        let job = rejected(&world, 60);
        let words = format!("col restore --retry-rejects {job} --batch-size 20 --workers 1");
        world.run_killed(&words, 2, BATCH, moment);
        let retry = world.unfinished().unwrap();
        world.run(&words).exits(Exit::Mismatch);
        // The new job needs the earlier one no longer.
        let earlier = world.state_dir().join("jobs").join(&job);
        std::fs::remove_dir_all(earlier).unwrap();
        world.run(&format!("jobs resume {retry}")).succeeds();
        world.assert_equal("Article", "Copy");
    }
}

#[test]
#[ignore = "thorough"]
fn rejects_are_sent_to_no_other_collection() {
    let world = World::with_objects(60);
    let other = World::with_objects(60);
    let job = rejected(&world, 5);
    let words = format!("col restore --retry-rejects {job}");
    let url = other.sandbox.url();
    world
        .run(&format!("{words} --url {url}"))
        .exits(Exit::Mismatch);
    assert_eq!(other.writes(), [""; 0]);
    world.run("col rm Copy --force").succeeds();
    world.run(&words).exits(Exit::Mismatch);
    world
        .run("col restore out/*.json --name Copy --skip-data")
        .succeeds();
    let before = world.writes().len();
    let ended = world.run(&words).exits(Exit::Mismatch);
    assert!(
        ended.stderr.contains("was deleted and re-created"),
        "{ended:#?}"
    );
    assert_eq!(world.writes().len(), before);
}

#[test]
#[ignore = "thorough"]
fn references_of_rejected_objects_lead_to_the_new_collections() {
    let world = groups::world();
    world.run("col backup Article Author -o out").succeeds();
    for name in ["Article", "Author"] {
        let faults = world.sandbox.faults();
        faults.fail_object(sample_id(name, 1, 7), ObjectFault::Refused);
    }
    world
        .run("col restore out/*.json --name-suffix 2")
        .exits(Exit::Incomplete);
    let job = restored(&world, 3);
    world.sandbox.faults().clear();
    world
        .run(&format!("col restore --retry-rejects {job}"))
        .succeeds();
    for (name, target) in [("Article2", "/Author2/"), ("Author2", "/City/")] {
        let objects = world.store().dump(name);
        assert_eq!(objects.len(), 25);
        let mut objects = objects.iter();
        assert!(
            objects.all(|object| object.properties.contains(target)),
            "{name}"
        );
    }
}

#[test]
fn wrong_uses_are_refused() {
    let world = World::with_objects(20);
    let archive = world.run("col backup Article -o out").succeeds().path();
    let backup = world.jobs().pop().unwrap().job.to_string();
    let job = rejected(&world, 1);
    world
        .run(&format!("col restore {} --name Whole", archive.display()))
        .succeeds();
    let whole = restored(&world, 0);
    std::fs::remove_dir_all(world.path().join("out")).unwrap();
    for (words, code, expected) in [
        (
            "00000000".to_owned(),
            Exit::NotFound,
            "there is no job `00000000`",
        ),
        (
            backup,
            Exit::Usage,
            "is a backup; --retry-rejects needs the job of a restore",
        ),
        (whole, Exit::Usage, "has no rejected objects"),
        (job.clone(), Exit::NotFound, "there is no archive"),
        (format!("{job} --merge"), Exit::Usage, "--merge"),
    ] {
        let ended = world
            .run(&format!("col restore --retry-rejects {words}"))
            .exits(code);
        assert!(ended.stderr.contains(expected), "{words}: {ended:#?}");
    }
}

#[test]
#[ignore = "thorough"]
fn an_unreadable_object_among_the_first_does_not_stop_a_backup_over_grpc() {
    for at in [0, 7] {
        let world = World::with_objects(60);
        let id = world.store().dump("Article")[at].id;
        world.sandbox.faults().make_unreadable(id);
        let ended = world
            .run("col backup Article -o out --retry-for 20s")
            .exits(Exit::Incomplete);
        assert!(
            ended.stderr.contains("59 objects, 1 rejected"),
            "{ended:#?}"
        );
    }
}
