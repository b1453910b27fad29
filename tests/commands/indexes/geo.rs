//! A job writes coordinates to three replicas, and has the address of only one.

use std::time::Duration;

use elysiactl::sandbox::{Object, Settings, Store, sample_definition};
use rustix::process::Signal;
use serde_json::json;
use support::program::{Exit, Moment, World};

use super::back_up;

const WAIT: &str = "until every replica has cleaned up its geo index";

/// `Article` on three nodes of this version, with a property `place` of this type that no object has yet.
fn cluster(version: &str, data_type: &str, objects: usize) -> World {
    let store = Store::cluster(3);
    let mut definition = sample_definition("Article");
    definition["replicationConfig"] = json!({"factor": 3});
    let properties = definition["properties"].as_array_mut().unwrap();
    properties.push(json!({"name": "place", "dataType": [data_type]}));
    store.create(&definition).unwrap();
    store.fill("Article", objects, 4, 1);
    let settings = Settings {
        version: version.into(),
        ..Settings::default()
    };
    World::over(settings, store)
}

#[test]
#[ignore = "thorough"]
fn only_a_collection_with_coordinates_gets_one_batch_at_a_time() {
    for (data_type, is_serial) in [("geoCoordinates", true), ("text", false)] {
        for is_copy in [false, true] {
            let world = cluster("1.39.0", data_type, 600);
            let restore = back_up(&world, "--batch-size 10 --workers 1");
            let job = if is_copy {
                "col copy Article Copy"
            } else {
                &restore
            };
            let words = format!("{job} --batch-size 10 --workers 3");
            world.run_killed(&words, 20, ("POST", "/v1/batch/objects"), Moment::Before);
            // A single lane writes in the order of the ids.
            let [source, target] = ["Article", "Copy"].map(|it| world.store().dump(it));
            assert_eq!(source.starts_with(&target), is_serial, "{words}");
        }
    }
}

/// A cluster on which searches miss an object of `Copy` that has coordinates, and the merge that meets this object.
fn damaged_cluster(version: &str) -> (World, String) {
    let world = cluster(version, "geoCoordinates", 3);
    let store = world.store();
    let id = store.dump("Article")[0].id;
    let mut object = Object::clone(&store.object("Article", "", id).unwrap());
    object.properties = json!({"place": {"latitude": 1, "longitude": 2}})
        .to_string()
        .into();
    store.put("Article", "", id, Some(object));
    let restore = back_up(&world, "");
    assert!(!world.run(&restore).succeeds().has(WAIT));
    store.unindex("Copy", "", &[id], None);
    (world, format!("{restore} --merge --force --resume -v"))
}

#[test]
#[ignore = "thorough"]
fn after_a_repair_by_coordinates_every_attempt_waits_for_the_cleanup() {
    let (world, merge) = damaged_cluster("1.39.0");
    let first = world.start(&merge);
    first.says(WAIT);
    first.signal(Signal::INT);
    first.wait().exits(Exit::Interrupted);
    assert_eq!(world.store().unfindable("Copy"), []);
    let second = world.start(&merge);
    second.says(WAIT);
    world.store().advance_clock(Duration::from_mins(6));
    second.wait().succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_server_that_keeps_replaced_coordinates_needs_no_cleanup() {
    let (world, merge) = damaged_cluster("1.40.0");
    assert!(!world.run(&merge).succeeds().has(WAIT));
    assert_eq!(world.store().unfindable("Copy"), []);
}
