//! A key that may see no indexing queue waits by searching, and one that may not train a compression does not succeed.

use std::sync::mpsc;

use serde_json::{Value, json};
use support::program::{Exit, World};
use uuid::Uuid;

use super::{back_up, fail_always, world_with};

const SEARCH: (&str, &str) = ("POST", "/v1/graphql");
const SHARDS: (&str, &str) = ("GET", "/v1/schema/Copy/shards");
const UPDATE: (&str, &str) = ("PUT", "/v1/schema/Copy");
const WAIT: &str = "until the server has indexed";

/// `Article` with these settings and 30 objects.
fn source(settings: &Value) -> World {
    let world = world_with(settings).over_rest();
    world.store().fill("Article", 30, 4, 1);
    world
}

fn compressed_source(is_trained: bool) -> World {
    let world =
        source(&json!({"vectorIndexConfig": {"sq": {"enabled": true, "trainingLimit": 20}}}));
    if is_trained {
        world.store().train("Article");
    }
    world
}

/// Refuses the requests that need `read_nodes` or `read_tenants`.
fn hide_queue(world: &World) {
    for request in [("GET", "/v1/nodes"), SHARDS] {
        fail_always(world, request, 403);
    }
}

/// Gives the server a queue that indexes 10 objects at every second search, from search number `first` on.
fn index_slowly(world: &World, first: u64) {
    world.store().queue_vectors(10);
    for step in 0..20 {
        let store = world.store().clone();
        world.at_request(first + 2 * step, SEARCH, move || store.drain_queues("Copy"));
    }
}

fn repairs(world: &World) -> usize {
    world.sandbox.count("PATCH", "/v1/objects")
}

#[test]
fn the_alias_moves_once_searches_find_the_objects_and_nothing_is_repaired() {
    for words in ["restore", "restore --verify", "copy"] {
        let world = source(&json!({}));
        let command = match words.strip_prefix("restore") {
            Some(flags) => back_up(&world, "") + flags,
            None => "col copy Article Copy".to_owned(),
        };
        world.store().add_alias("Live", "Article");
        hide_queue(&world);
        index_slowly(&world, 12);
        let store = world.store().clone();
        let (tell, told) = mpsc::channel();
        world.at_request(1, ("PUT", "/v1/aliases"), move || {
            tell.send(store.unfindable("Copy")).unwrap();
        });

        let ended = world.run(&format!("{command} --switch-alias Live --force"));
        assert!(!ended.succeeds().has("not checked whether"), "{words}");
        assert_eq!(told.try_recv().unwrap(), [], "{words}");
        assert_eq!(repairs(&world), 0, "{words}");
    }
}

#[test]
#[ignore = "thorough"]
fn the_wait_finds_the_last_vectors_before_many_objects_without_one() {
    for with_vector in [0, 5] {
        let world = world_with(&json!({})).over_rest();
        let object = |at: u128| {
            let vector = (at < with_vector).then_some([1, at]);
            json!({"class": "Article", "id": Uuid::from_u128(at + 1), "vector": vector})
        };
        let body = json!({"objects": Vec::from_iter((0..100).map(object))}).to_string();
        support::post(world.sandbox.addr(), "/v1/batch/objects", &body);
        let restore = back_up(&world, "");
        hide_queue(&world);
        index_slowly(&world, 12);

        let ended = world.run(&format!("{restore} --batch-size 5 --workers 1 -v"));
        assert_eq!(ended.succeeds().has(WAIT), with_vector > 0);
        assert_eq!(world.store().unfindable("Copy"), []);
    }
}

#[test]
#[ignore = "thorough"]
fn a_job_does_not_wait_without_a_queue_or_against_the_users_wish() {
    for flags in ["", "--no-wait-for-index"] {
        let world = source(&json!({}));
        let restore = back_up(&world, "");
        hide_queue(&world);
        if !flags.is_empty() {
            world.store().queue_vectors(0);
        }
        let ended = world.run(&format!("{restore} {flags} -v")).succeeds();
        assert!(!ended.has(WAIT), "{ended:#?}");
        assert_eq!(ended.has("not checked whether"), !flags.is_empty());
    }
}

#[test]
#[ignore = "thorough"]
fn lost_and_unreachable_objects_are_not_awaited_for_ever() {
    for is_lost in [true, false] {
        let world = source(&json!({}));
        let restore = back_up(&world, "");
        hide_queue(&world);
        let store = world.store().clone();
        let last = [store.dump("Article")[29].id];
        world.at_request(1, ("GET", "/v1/nodes/Copy"), move || {
            if is_lost {
                store.unindex("Copy", "", &last, None);
            } else {
                store.cut_off("Copy", "", &last);
            }
        });
        // With a rate limit, the server may restart unnoticed.
        let flags = if is_lost { "--rate 100000/s" } else { "" };
        let ended = world.run(&format!("{restore} {flags} --retry-for 300ms"));
        assert_eq!(ended.succeeds().has("index lacked 1 object"), is_lost);
        assert_eq!(world.store().unfindable("Copy"), []);
    }
}

#[test]
#[ignore = "thorough"]
fn a_few_objects_that_no_repair_gets_into_the_index_are_a_difference() {
    let world = world_with(&json!({})).over_rest();
    world.store().fill("Article", 3, 4, 1);
    let restore = back_up(&world, "");
    hide_queue(&world);
    world.store().queue_vectors(0);
    let ended = world.run(&format!("{restore} --retry-for 300ms"));
    ended.exits(Exit::Difference);
}

#[test]
fn a_refused_training_of_a_trained_source_is_incomplete() {
    let world = compressed_source(true);
    let restore = back_up(&world, "");
    world.store().add_alias("Live", "Article");
    hide_queue(&world);
    fail_always(&world, UPDATE, 403);
    world
        .run(&format!("{restore} --switch-alias Live --force"))
        .exits(Exit::Incomplete)
        .assert_has_words("lacks the permission update_collections");
    assert_eq!(world.store().aliases()["Live"], "Article");
    world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn a_copy_and_a_later_sync_are_incomplete_too() {
    let world = compressed_source(true);
    fail_always(&world, UPDATE, 403);
    world.run("col copy Article Copy").exits(Exit::Incomplete);

    let world = compressed_source(false);
    let sync = "col copy Article Copy --sync";
    world.run(sync).succeeds();
    world.store().train("Article");
    fail_always(&world, UPDATE, 403);
    world.run(sync).exits(Exit::Incomplete);
    world.sandbox.faults().clear();
    world.run(sync).succeeds();
    assert!(!world.store().compressed_shards("Copy").is_empty());
}

#[test]
#[ignore = "thorough"]
fn a_refused_training_is_no_fault_if_none_is_known_to_be_needed() {
    for case in ["untrained", "unknown", "slow queue", "fast queue"] {
        let world = compressed_source(case != "untrained");
        if case == "unknown" {
            hide_queue(&world);
        }
        let restore = back_up(&world, "");
        hide_queue(&world);
        fail_always(&world, UPDATE, 403);
        if case == "slow queue" {
            index_slowly(&world, 12);
        } else if case == "fast queue" {
            // The queue is empty before each wait, so only a search right after a write can show it.
            world.store().queue_vectors(30);
            for number in 1..=20 {
                let store = world.store().clone();
                world.at_request(number, SHARDS, move || store.drain_queues("Copy"));
            }
        }
        world.run(&restore).succeeds();
        assert_eq!(repairs(&world) > 0, case == "fast queue", "{case}");
        assert_eq!(world.store().unfindable("Copy"), [], "{case}");
    }
}
