//! An interrupted insertion can leave an island in a graph. Searches that end there miss objects of any batch.

use std::collections::BTreeSet;
use std::time::Duration;

use elysiactl::sandbox::{Rule, Settings, When, sample_definition};
use serde_json::json;
use support::program::{Ended, Exit, World};
use uuid::Uuid;

use super::{back_up, world_with};

const FLUSH: (&str, &str) = ("DELETE", "/v1/batch/objects");
const UNCHECKED: &str = "not checked for islands";
const OBJECTS: usize = 120;

/// A server with `Article` and its ids. With fewer `results` than objects, no search lists the whole graph.
fn world_with_limit(results: usize) -> (World, Vec<Uuid>) {
    let world = World::new(Settings {
        query_maximum_results: results,
        ..Settings::default()
    });
    world.store().fill("Article", OBJECTS, 8, 1);
    let ids = Vec::from_iter(world.store().dump("Article").iter().map(|it| it.id));
    (world, ids)
}

/// Lets the first batch fail once, and splits the graph of `Copy` after the last one.
fn disturb(world: &World, ids: &[Uuid], hidden: std::ops::Range<usize>, has_hole: bool) {
    let once = When::Nth(1..=1);
    let failure = Rule::new("POST", "/v1/batch/objects", once, support::unavailable());
    world.sandbox.faults().add(failure);
    let store = world.store().clone();
    let ids = ids.to_vec();
    world.at_request(1, FLUSH, move || {
        store.split_graph("Copy", "", &ids[110..], &ids[hidden]);
        store.unindex("Copy", "", &ids[105..105 + usize::from(has_hole)], None);
    });
}

/// Requires that a search for the vector of each object finds it, and gets as many results as it asks for.
pub(super) fn assert_has_no_island(world: &World, name: &str, ids: &[Uuid]) {
    for id in ids {
        let object = world.store().object(name, "", *id).unwrap();
        let near = format!("nearVector:{{vector:{}}}", json!(object.vector.as_deref()));
        let query = format!("{{Get{{{name}({near},limit:30){{_additional{{id}}}}}}}}");
        let body = json!({"query": query}).to_string();
        let reply = support::post(world.sandbox.addr(), "/v1/graphql", &body);
        assert!(reply.contains(&id.to_string()), "{id} is not in {reply}");
        assert_eq!(reply.matches("_additional").count(), 30, "{reply}");
    }
}

/// Requires that the result counts the objects that the server was asked to patch, which are more than the missed ones.
#[track_caller]
fn assert_counts_rewrites(world: &World, ended: &Ended) {
    let requests = world.sandbox.requests();
    let patches = requests.iter().filter(|it| it.method == "PATCH");
    let count = BTreeSet::from_iter(patches.map(|it| &it.path)).len();
    assert!(count > 5, "{count}");
    ended.assert_has(&format!(
        "{count} objects were written again, so their update times have changed"
    ));
}

#[test]
fn a_disturbed_restore_repairs_an_island_that_hides_objects_of_earlier_batches() {
    let (world, ids) = world_with_limit(10_000);
    let restore = back_up(&world, "");
    disturb(&world, &ids, 20..25, false);
    let ended = world.run(&format!("{restore} --batch-size 10")).succeeds();
    assert_has_no_island(&world, "Copy", &ids);
    ended.assert_has("the server's index lacked 5 objects;");
    let repeated = ["indexed again", "written again", "of the search"];
    let counts = repeated.map(|it| ended.stderr.matches(it).count());
    assert_eq!(counts, [0, 1, 0], "{ended:#?}");
    assert_counts_rewrites(&world, &ended);
    assert!(!ended.has(UNCHECKED), "{ended:#?}");
    world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn an_island_in_a_large_graph_is_found_by_a_sample_or_after_a_lost_write() {
    for (hidden, has_hole) in [(98..103, false), (20..25, true)] {
        let (world, ids) = world_with_limit(100);
        let restore = back_up(&world, "--batch-size 10");
        disturb(&world, &ids, hidden, has_hole);
        world.run(&format!("{restore} --batch-size 10")).succeeds();
        assert_has_no_island(&world, "Copy", &ids);
    }
}

#[test]
#[ignore = "thorough"]
fn a_check_counts_the_objects_that_an_island_hides_and_repairs_the_island() {
    let (world, ids) = world_with_limit(10_000);
    let store = world.store();
    store.split_graph("Article", "", &ids[110..], &ids[20..25]);
    store.advance_clock(Duration::from_mins(2));
    let ended = world.run("col check Article").exits(Exit::Difference);
    ended.assert_has("not reached by a search: 5 objects");
    let ended = world
        .run("col check Article --repair --force -v")
        .succeeds();
    ended.assert_has("round 1 of the search in `Article`: 5 objects missed, 0 still missed");
    ended.assert_has("round 2 of the search in `Article`: no object missed");
    assert_counts_rewrites(&world, &ended);
    assert_has_no_island(&world, "Article", &ids);
}

#[test]
#[ignore = "thorough"]
fn a_merge_counts_the_neighbours_that_it_writes_again() {
    let (world, ids) = world_with_limit(10_000);
    let restore = back_up(&world, "");
    world.run(&restore).succeeds();
    world.store().unindex("Copy", "", &ids[..2], None);
    world.store().cut_off("Copy", "", &ids[2..8]);
    let merge = format!("{restore} --merge --on-conflict skip --force");
    assert_counts_rewrites(&world, &world.run(&merge).succeeds());
}

#[test]
fn a_check_says_why_a_graph_gets_no_check_for_islands() {
    for (kind, index, why) in [
        ("hnsw", json!({}), None),
        ("flat", json!({"distance": "dot"}), None),
        ("hnsw", json!({"distance": "dot"}), Some("`dot`")),
        ("hnsw", json!({"bq": {"enabled": true}}), Some("quantized")),
        (
            "hnsw",
            json!({"maxConnections": 8}),
            Some("`maxConnections`"),
        ),
        (
            "hnsw",
            json!({"flatSearchCutoff": 0}),
            Some("`flatSearchCutoff`"),
        ),
    ] {
        let world = world_with(&json!({"vectorIndexType": kind, "vectorIndexConfig": index}));
        world.store().fill("Article", 3, 4, 1);
        let ended = world.run("col check Article").succeeds();
        assert_eq!(ended.has(UNCHECKED), why.is_some(), "{ended:#?}");
        assert!(why.is_none_or(|why| ended.has(why)), "{ended:#?}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_job_names_an_unchecked_graph_only_after_an_outage() {
    for (settings, why, is_flushed_or_sampled) in [
        (
            json!({"vectorIndexConfig": {"distance": "dot"}}),
            "`dot`",
            true,
        ),
        (
            json!({"shardingConfig": {"desiredCount": 2}}),
            "several shards",
            false,
        ),
        (json!({}), "objects or more", true),
    ] {
        let world = World::new(Settings {
            query_maximum_results: 100,
            ..Settings::default()
        });
        let mut definition = sample_definition("Article");
        definition
            .as_object_mut()
            .unwrap()
            .extend(settings.as_object().unwrap().clone());
        world.store().create(&definition).unwrap();
        world.store().fill("Article", OBJECTS, 4, 1);
        world.run("col check Article").succeeds().assert_has(why);
        let restore = back_up(&world, "--batch-size 60");
        let calm = world.run(&format!("{restore}Calm --verify")).succeeds();
        assert!(!calm.has(UNCHECKED), "{calm:#?}");
        let outage = Rule::new(
            "POST",
            "/v1/batch/objects",
            When::Nth(1..=1),
            support::unavailable(),
        );
        world.sandbox.faults().add(outage);
        let ended = world.run(&restore).succeeds();
        assert_eq!(ended.has(UNCHECKED), !is_flushed_or_sampled, "{ended:#?}");
    }
}

#[test]
fn one_note_names_the_vectors_that_were_only_partly_checked() {
    let world = World::new(elysiactl::sandbox::Settings::default());
    let vector = json!({"vectorizer": {"none": {}}, "vectorIndexType": "hnsw", "vectorIndexConfig": {"distance": "dot"}});
    let schema = json!({"class": "Article", "vectorConfig": {"a": vector, "b": vector}});
    world.store().create(&schema).unwrap();
    let object = json!({"class": "Article", "vectors": {"a": [1, 2], "b": [3, 4]}});
    support::send(
        world.sandbox.addr(),
        "POST",
        "/v1/objects",
        &object.to_string(),
    );

    let ended = world.run("col check Article").succeeds();
    ended
        .assert_has("searches by `a` and `b` were only partly checked")
        .assert_has("restore the collection again");
    assert_eq!(ended.words().matches(UNCHECKED).count(), 1, "{ended:#?}");
}
