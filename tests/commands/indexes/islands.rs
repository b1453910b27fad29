//! An interrupted insertion can leave an island in a graph. Searches that end there miss objects of any batch.

use std::time::Duration;

use elysiactl::sandbox::{Rule, Settings, When};
use serde_json::json;
use support::program::World;
use uuid::Uuid;

use super::{assert_says, back_up};

const FLUSH: (&str, &str) = ("DELETE", "/v1/batch/objects");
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
    let (store, ids) = (world.store().clone(), ids.to_vec());
    world.at_request(1, FLUSH, move || {
        store.split_graph("Copy", "", &ids[110..], &ids[hidden]);
        store.unindex("Copy", "", &ids[105..105 + usize::from(has_hole)], None);
    });
}

/// Requires that a search for the vector of each object finds it, and gets as many results as it asks for.
fn assert_has_no_island(world: &World, name: &str, ids: &[Uuid]) {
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

#[test]
fn a_disturbed_restore_repairs_an_island_that_hides_objects_of_earlier_batches() {
    let (world, ids) = world_with_limit(10_000);
    let restore = back_up(&world, "");
    disturb(&world, &ids, 20..25, false);
    let ended = world.run(&format!("{restore} --batch-size 10")).with(0);
    assert_has_no_island(&world, "Copy", &ids);
    assert_says(&ended, "because searches did not find them: 5 objects");
    world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn an_island_in_a_large_graph_is_found_by_a_sample_or_after_a_lost_write() {
    for (hidden, has_hole) in [(98..103, false), (20..25, true)] {
        let (world, ids) = world_with_limit(100);
        let restore = back_up(&world, "--batch-size 10");
        disturb(&world, &ids, hidden, has_hole);
        world.run(&format!("{restore} --batch-size 10")).with(0);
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
    let ended = world.run("col check Article").with(13);
    assert_says(&ended, "not reached by a search: 5 objects");
    world.run("col check Article --repair --force").with(0);
    assert_has_no_island(&world, "Article", &ids);
}
