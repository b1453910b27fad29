//! `--on-conflict skip` and `newer` excuse what a merge keeps and what applications write, but not the job's own writes.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use elysiactl::sandbox::{Fault, Object, Rule, Settings, Store, When};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;
use support::program::{Exit, Moment, World};
use uuid::Uuid;

const WRITE: (&str, &str) = ("POST", "/v1/batch/objects");
const RESTORE: &str = "col restore --from out --latest Doc --name Copy";
const COPY: &str = "col copy Doc Copy";
const FLAGS: &str = "--merge --force --workers 1 --batch-size 3 --transport rest";
/// The object that the target has in a newer version, and the first of those that it lacks.
const KEPT: u128 = 1;
const ADDED: u128 = 2;

fn write(world: &World, collection: &str, id: u128, properties: &serde_json::Value) {
    let object = json!({"class": collection, "id": Uuid::from_u128(id), "properties": properties, "vector": [1, id as u32]});
    let body = json!({"objects": [object]}).to_string();
    let reply = support::post(world.sandbox.addr(), WRITE.1, &body);
    assert!(reply.contains("SUCCESS"), "{reply}");
    world.store().advance_clock(Duration::from_hours(1));
}

/// `Doc` with six objects and a backup, and `Copy` with [`KEPT`].
fn scene(has_references: bool) -> World {
    let world = World::new(Settings::default());
    let mut values = json!({"title": "source"});
    let mut properties = vec![json!({"name": "title", "dataType": ["text"]})];
    for name in ["User", "Doc", "Copy"] {
        let definition = json!({"class": name, "vectorizer": "none", "properties": properties});
        world.store().create(&definition).unwrap();
        if has_references && name == "User" {
            write(&world, name, 9, &values);
            properties.push(json!({"name": "by", "dataType": ["User"]}));
            let beacon = format!("weaviate://localhost/User/{}", Uuid::from_u128(9));
            values["by"] = json!([{"beacon": beacon}]);
        }
    }
    (1..=6).for_each(|id| write(&world, "Doc", id, &values));
    write(&world, "Copy", KEPT, &json!({"title": "kept"}));
    world.run("col backup Doc -o out --workers 1").succeeds();
    world
}

fn stored(store: &Store, id: u128) -> Option<Object> {
    let object = store.object("Copy", "", Uuid::from_u128(id))?;
    Some(Object::clone(&object))
}

/// Gives [`ADDED`] another title, and times that are `later` by these milliseconds.
fn change_added_object(store: &Store, later: i64) {
    let mut object = stored(store, ADDED).unwrap();
    object.properties = object.properties.replace("source", "other").into();
    (object.created, object.updated) = (object.created + later, object.updated + later);
    store.put("Copy", "", Uuid::from_u128(ADDED), Some(object));
}

/// Returns the exit code of a verified merge in which [`ADDED`] changes once all objects are complete.
fn verify_after_change(command: &str, policy: &str, has_references: bool, later: i64) -> i32 {
    let world = scene(has_references);
    let store = world.store().clone();
    let is_done = AtomicBool::new(false);
    let is_complete = move |it: Object| it.properties.contains("beacon") == has_references;
    world.sandbox.on_request(move |_| {
        if store.count("Copy") == 6 && !stored(&store, ADDED).is_some_and(is_complete) {
            // The references come long after the objects.
            store.advance_clock(Duration::from_secs(2));
        }
        if stored(&store, 6).is_some_and(is_complete) && !is_done.swap(true, Relaxed) {
            change_added_object(&store, later);
        }
    });
    let ended = world.run(&format!(
        "{command} {FLAGS} --on-conflict {policy} --verify"
    ));
    let kept = if later == 0 { 1 } else { 2 };
    ended.assert_has_words(&format!("differ and were kept: {kept}"));
    assert_eq!(ended.has("only these objects with --ids"), later == 0);
    ended.code.unwrap()
}

#[test]
fn an_object_that_the_server_has_stored_wrongly_is_not_called_kept() {
    assert_eq!(verify_after_change(RESTORE, "skip", false, 0), 13);
}

#[test]
#[ignore = "thorough"]
fn verification_tells_the_writes_of_the_job_from_those_of_applications() {
    for command in [RESTORE, COPY] {
        for (policy, has_references) in [("skip", true), ("newer", true), ("newer", false)] {
            let codes =
                [0, 600_000].map(|it| verify_after_change(command, policy, has_references, it));
            assert_eq!(codes, [13, 0], "{command} {policy} {has_references}");
        }
    }
}

/// Changes [`ADDED`] before the request that follows its write.
fn change_right_after_write(world: &World, later: i64) {
    let store = world.store().clone();
    let is_done = AtomicBool::new(false);
    world.sandbox.on_request(move |_| {
        if stored(&store, ADDED).is_some() && !is_done.swap(true, Relaxed) {
            change_added_object(&store, later);
        }
    });
}

#[test]
#[ignore = "thorough"]
fn an_upsert_one_millisecond_after_the_write_of_the_job_is_kept() {
    for command in [RESTORE, COPY] {
        for (later, code) in [(0, Exit::Difference), (1, Exit::Done)] {
            let world = scene(false);
            change_right_after_write(&world, later);
            let flags = FLAGS.replace("size 3", "size 6");
            world
                .run(&format!("{command} {flags} --on-conflict skip --verify"))
                .exits(code);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_node_whose_clock_is_ahead_of_the_replies_hides_no_wrong_object() {
    let world = scene(false);
    let store = world.store().clone();
    let is_done = AtomicBool::new(false);
    world.sandbox.on_request(move |_| {
        if stored(&store, 6).is_some() && !is_done.swap(true, Relaxed) {
            for id in ADDED..=6 {
                let mut object = stored(&store, id).unwrap();
                object.created += 600_000;
                object.updated += 600_000;
                store.put("Copy", "", Uuid::from_u128(id), Some(object));
            }
            change_added_object(&store, 0);
        }
    });
    let flags = FLAGS.replace("size 3", "size 6");
    world
        .run(&format!("{RESTORE} {flags} --on-conflict skip --verify"))
        .exits(Exit::Difference);
}

#[test]
#[ignore = "thorough"]
fn a_repeated_id_does_not_turn_a_wrongly_stored_object_into_a_kept_one() {
    let world = scene(false);
    let line = |id| {
        json!({"id": Uuid::from_u128(id), "properties": {"title": "source"}, "vector": [1, id as u32]}).to_string()
    };
    let lines = [ADDED, 3, 4, 5, 6, ADDED].map(line).join("\n");
    std::fs::write(world.at("twice.jsonl"), lines).unwrap();
    change_right_after_write(&world, 0);
    let merge = format!("col restore twice.jsonl --name Copy {FLAGS} --on-conflict skip --verify");
    world.run(&merge).exits(Exit::Difference);
}

#[test]
#[ignore = "thorough"]
fn a_lost_reply_does_not_turn_a_wrongly_stored_object_into_a_kept_one() {
    let world = scene(false);
    let lost = Rule::new(WRITE.0, WRITE.1, When::Nth(1..=1), Fault::ResetAfter);
    world.sandbox.faults().add(lost);
    change_right_after_write(&world, 0);
    let merge = format!("{RESTORE} {FLAGS} --verify --on-conflict");
    let ended = world.run(&format!("{merge} skip")).exits(Exit::Difference);
    ended.assert_has_words("with --ids, --merge and --on-conflict overwrite");
    let repair = format!("{merge} overwrite --ids {}", Uuid::from_u128(ADDED));
    world.run(&repair).succeeds();
    for (id, title) in [(ADDED, "source"), (KEPT, "kept")] {
        assert!(
            stored(world.store(), id)
                .unwrap()
                .properties
                .contains(title)
        );
    }
}

#[test]
#[ignore = "thorough"]
fn a_kill_does_not_turn_the_indexing_of_a_wrong_object_into_the_write_of_an_application() {
    let world = scene(false);
    let lost = Rule::new(WRITE.0, WRITE.1, When::Nth(1..=1), Fault::ResetAfter);
    world.sandbox.faults().add(lost);
    change_right_after_write(&world, 0);
    let merge = format!("{RESTORE} {FLAGS} --verify --on-conflict skip --resume");
    // Two PATCHes index the object, and the job is killed at the read that follows them.
    let pid = Arc::new(OnceLock::new());
    let patches = AtomicUsize::new(0);
    let victim = pid.clone();
    world.sandbox.on_request(move |request| {
        if request.method == "PATCH" && request.status.is_none() {
            patches.fetch_add(1, Relaxed);
        } else if request.path.starts_with("/v1/objects?")
            && patches.compare_exchange(2, 3, Relaxed, Relaxed).is_ok()
        {
            kill_process(*victim.wait(), Signal::KILL).unwrap();
        }
    });
    let running = world.start(&merge);
    pid.set(Pid::from_raw(running.pid()).unwrap()).unwrap();
    let killed = running.wait();
    assert_eq!(killed.signal, Some(9), "{killed:#?}");
    let wrong = stored(world.store(), ADDED).unwrap();
    assert!(wrong.updated > wrong.created && wrong.properties.contains("other"));
    world.run(&merge).exits(Exit::Difference);
}

#[test]
#[ignore = "thorough"]
fn a_resumed_copy_does_not_pass_off_its_outdated_write_as_kept() {
    for has_records in [true, false] {
        for (changed, id, code) in [
            ("Doc", ADDED, Exit::Incomplete),
            ("Doc", KEPT, Exit::Done),
            ("Copy", ADDED, Exit::Done),
        ] {
            let world = scene(false);
            let merge = format!("{COPY} {FLAGS} --on-conflict skip --resume");
            let killed = world.run_killed(&merge, 1, WRITE, Moment::After);
            assert_eq!(killed.signal, Some(9), "{killed:#?}");
            assert!(stored(world.store(), ADDED).is_some());
            write(&world, changed, id, &json!({"title": "later"}));
            if !has_records {
                let job = world
                    .state_dir()
                    .join("jobs")
                    .join(world.unfinished().unwrap());
                std::fs::remove_dir_all(job.join("versions")).unwrap();
            }
            let ended = world.run(&merge).exits(code);
            assert_eq!(
                ended.has("not up to date in the target: 1 object"),
                code == Exit::Incomplete
            );
        }
    }
}
