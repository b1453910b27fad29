//! `--on-conflict`: what happens to objects that the target already has.

use std::time::Duration;

use elysiactl::sandbox::{Dumped, sample_id};
use serde_json::json;
use support::program::{Exit, World};

const OBJECTS: usize = 60;
const CHANGED: usize = 4;

/// Changes some objects as an application would.
fn change(world: &World) {
    // Later than the first version by more than the resolution of times.
    world.store().advance_clock(Duration::from_secs(1));
    let objects: Vec<_> = (0..CHANGED)
        .map(|at| {
            let id = sample_id("Article", 1, at);
            json!({"class": "Article", "id": id, "properties": {"title": "changed"}, "vector": [1, 2, 3, 4]})
        })
        .collect();
    let body = json!({"objects": objects}).to_string();
    let address = world.sandbox.url().replace("http://", "");
    let reply = support::post(address.parse().unwrap(), "/v1/batch/objects", &body);
    assert!(reply.contains("SUCCESS"), "{reply}");
}

/// The target with changed objects and others of its own, and the words that write `Article` into it.
fn restore_and_copy() -> [(World, World, String); 2] {
    let archived = World::with_objects(OBJECTS);
    archived.run("col backup Article -o out").succeeds();
    let archive = archived.archives("out").remove(0);
    let path = archived.at(&format!("out/{archive}"));
    let target = || {
        let target = World::like(&archived.store().snapshot());
        change(&target);
        target.store().fill("Article", 5, 4, 9);
        target
    };
    let source = World::like(&archived.store().snapshot());
    let restored = target();
    let copied = target();
    let url = source.sandbox.url();
    let copy = format!(
        "col copy Article Article --url {url} --target-url {}",
        copied.sandbox.url()
    );
    [
        (restored, archived, format!("col restore {path}")),
        (copied, source, copy),
    ]
}

fn changed(objects: &[Dumped]) -> usize {
    let is_changed = |object: &&Dumped| object.properties.contains("changed");
    objects.iter().filter(is_changed).count()
}

#[test]
#[ignore = "thorough"]
fn existing_objects_are_overwritten_kept_or_refused_and_counted_by_kind() {
    // The changes in the target are newer than the source.
    for (policy, left, words) in [
        (
            "overwrite",
            0,
            "56 equal (not written again), 4 overwritten, 0 kept",
        ),
        (
            "skip",
            CHANGED,
            "56 equal (not written again), 0 overwritten, 4 kept",
        ),
        (
            "newer",
            CHANGED,
            "56 equal (not written again), 0 overwritten, 4 kept",
        ),
    ] {
        for (target, _source, command) in restore_and_copy() {
            let command = format!("{command} --merge --force --on-conflict {policy}");
            let ended = target.run(&command).succeeds();
            assert!(ended.stderr.contains(words), "{policy}: {ended:#?}");
            let objects = target.store().dump("Article");
            assert_eq!(
                (objects.len(), changed(&objects)),
                (OBJECTS + 5, left),
                "{policy}"
            );
            let verified = target
                .run(&format!("{command} --verify --restart"))
                .succeeds();
            assert!(verified.stderr.contains("equal"), "{verified:#?}");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_conflict_stops_the_job_before_anything_is_written() {
    for (target, _source, command) in restore_and_copy() {
        let command = format!("{command} --merge --force --on-conflict fail");
        let before = target.store().dump("Article");
        for words in [format!("{command} --dry-run"), command.clone()] {
            let ended = target.run(&words).exits(Exit::TargetRefused);
            assert!(ended.stderr.contains("differ"), "{ended:#?}");
        }
        assert!(target.store().dump("Article") == before);
        assert!(target.unfinished().is_none());
    }
}

#[test]
#[ignore = "thorough"]
fn equal_objects_are_no_conflict() {
    for (_, source, _) in restore_and_copy() {
        let target = World::like(&source.store().snapshot());
        let urls = (source.sandbox.url(), target.sandbox.url());
        let command = format!(
            "col copy Article Article --url {} --target-url {} --merge --force --on-conflict fail",
            urls.0, urls.1
        );
        target.run(&command).succeeds();
        let batches = |path: &String| path.contains("/objects");
        let writes: Vec<String> = target.writes().into_iter().filter(batches).collect();
        // The flush is the dry run of a deletion.
        assert_eq!(writes, ["DELETE /v1/batch/objects"]);
        assert_eq!(
            target.store().dump("Article"),
            source.store().dump("Article")
        );
    }
}

#[test]
fn the_policy_needs_a_merge() {
    let world = World::with_objects(10);
    let ended = world
        .run("col copy Article Copy --on-conflict skip")
        .exits(Exit::Usage);
    assert!(ended.stderr.contains("--merge"), "{ended:#?}");
}
