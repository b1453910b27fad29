//! Damage and recall are different findings.

use std::time::Duration;

use elysiactl::sandbox::{Object, Store};
use serde_json::json;
use support::program::{Exit, World};
use uuid::Uuid;

use super::{back_up, world_with};

const FLUSH: (&str, &str) = ("DELETE", "/v1/batch/objects");
const UNREACHED: &str = "indexed, but not reached by a search";

/// Gives the first objects of `Article` these vectors. Returns the ids of all objects.
fn set_vectors(store: &Store, count: usize, vector: fn(usize) -> [f32; 4]) -> Vec<Uuid> {
    let ids = Vec::from_iter(store.dump("Article").iter().map(|it| it.id));
    for (at, id) in ids[..count].iter().enumerate() {
        let mut object = Object::clone(&store.object("Article", "", *id).unwrap());
        object.vector = Some(vector(at).into());
        store.put("Article", "", *id, Some(object));
    }
    ids
}

fn rewrites(world: &World) -> usize {
    world.sandbox.count("PATCH", "/v1/objects/") / 2
}

#[test]
#[ignore = "thorough"]
fn near_duplicates_in_hfresh_are_no_damage_and_hide_none() {
    let index = json!({"rq": {"enabled": true, "rescoreLimit": 40}});
    let world = world_with(&json!({"vectorIndexType": "hfresh", "vectorIndexConfig": index}));
    world.store().fill("Article", 120, 4, 1);
    let ids = set_vectors(world.store(), 60, |at| [1.0, at as f32 / 2e3, 0.0, 0.0]);
    let restore = back_up(&world, "") + " --verify --switch-alias Live";
    world.store().add_alias("Live", "Article");
    let ended = world.run(&format!("{restore} --force")).succeeds();
    ended.assert_has("could not be checked, because near-duplicates");
    assert_ne!(world.store().aliases()["Live"], "Article");
    assert_eq!(rewrites(&world), 0);

    world.store().unindex("Article", "", &ids[110..], None);
    world.store().advance_clock(Duration::from_mins(2));
    let ended = world.run("col check Article").exits(Exit::Difference);
    ended.assert_has("missing from the index: 10 objects by vector");
}

#[test]
#[ignore = "thorough"]
fn objects_that_duplicates_cut_off_are_rewritten_once_and_fail_no_restore() {
    for (duplicates, tries) in [(40, 1), (0, 3)] {
        let world = World::with_objects(60);
        let ids = set_vectors(world.store(), duplicates, |_| [1.0, 0.0, 0.0, 0.0]);
        let restore = back_up(&world, "");
        let store = world.store().clone();
        world.at_request(1, FLUSH, move || store.cut_off("Copy", "", &ids[58..]));
        let ended = world.run(&format!("{restore} --verify")).succeeds();
        ended.assert_has(&format!("{UNREACHED}: 2 objects"));
        let cause = "40 objects have the same vector";
        assert_eq!(ended.has(cause), duplicates > 0, "{ended:#?}");
        assert_eq!(rewrites(&world), 2 * tries);

        world.store().advance_clock(Duration::from_mins(2));
        let ended = world.run("col check Copy").exits(Exit::Difference);
        ended.assert_has(&format!("{UNREACHED}: 2 objects by vector"));
        assert_eq!(ended.has(cause), duplicates > 0, "{ended:#?}");
        assert_eq!(ended.has("--repair"), duplicates == 0, "{ended:#?}");
        let lines = world
            .run("col check Copy --json")
            .exits(Exit::Difference)
            .json();
        assert_eq!(
            lines.iter().filter(|it| it["is_indexed"] == true).count(),
            2
        );
        assert!(lines.iter().any(|it| it["objects_missing_from_index"] == 0));

        // The check would wait until the rewritten objects are no longer new.
        let store = world.store().clone();
        world.at_request(1, FLUSH, move || {
            store.advance_clock(Duration::from_mins(2))
        });
        let ended = world
            .run("col check Copy --repair --force")
            .exits(Exit::Difference);
        assert_eq!(ended.has(cause), duplicates > 0, "{ended:#?}");
        assert_eq!(rewrites(&world), 4 * tries);
    }
}

#[test]
#[ignore = "thorough"]
fn a_drill_calls_low_recall_no_difference() {
    let world = World::with_objects(60);
    back_up(&world, "");
    let store = world.store().clone();
    world.at_request(1, FLUSH, move || {
        let ids = Vec::from_iter(store.dump("Article").iter().step_by(3).map(|it| it.id));
        let scratch = store.collections().into_iter().find(|it| it != "Article");
        store.cut_off(&scratch.unwrap(), "", &ids);
    });
    let ended = world.run("backups drill --from out --same-cluster --min-recall 0.9");
    let ended = ended.exits(Exit::Difference);
    ended.assert_has("failed: drill");
    ended.assert_has(&format!("the missed neighbours are {UNREACHED}"));
    assert!(!ended.has("difference"), "{ended:#?}");
}

#[test]
fn the_plan_says_that_the_order_by_time_changes() {
    for is_indexed in [false, true] {
        let world = world_with(&json!({"invertedIndexConfig": {"indexTimestamps": is_indexed}}));
        world.store().fill("Article", 3, 4, 1);
        for words in [back_up(&world, ""), "col copy Article Copy".to_owned()] {
            let ended = world.run(&format!("{words} --dry-run")).succeeds();
            assert_eq!(ended.has("`indexTimestamps`"), is_indexed, "{ended:#?}");
        }
        let ended = world
            .run("backups drill --from out --same-cluster")
            .succeeds();
        assert!(!ended.has("`indexTimestamps`"), "{ended:#?}");
    }
}
