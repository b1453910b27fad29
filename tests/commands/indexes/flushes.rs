//! Where no search can find the islands of a graph, a batch counts as done only after a flush of the index.

use elysiactl::sandbox::{Fault, Rule, Settings, Store, When, sample_definition};
use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

use super::islands::assert_has_no_island;
use super::{back_up, fail_always, hold_election, world_with};

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const FLUSH: (&str, &str) = ("DELETE", "/v1/batch/objects");
const NODES: (&str, &str) = ("GET", "/v1/cluster/statistics");
const SMALL_BATCHES: &str = "--batch-size 10 --workers 1 --resume";
const PARTLY_CHECKED: &str = "only partly checked";

/// `Article` with 40 objects in an index with these settings.
fn world_with_index(index: &Value) -> World {
    let world = world_with(&json!({"vectorIndexConfig": index})).over_rest();
    world.store().fill("Article", 40, 8, 1);
    world
}

fn dot_world() -> World {
    world_with_index(&json!({"distance": "dot"}))
}

fn command(world: &World, verb: &str) -> String {
    match verb {
        "restore" => format!("{} {SMALL_BATCHES}", back_up(world, "")),
        _ => format!("col copy Article Copy {SMALL_BATCHES}"),
    }
}

/// The batches (`B`) and flushes (`f`) so far, in order.
fn batches_and_flushes(world: &World) -> String {
    let requests = world.sandbox.requests();
    let letters = requests.iter().filter_map(|request| {
        let kinds = [(BATCH, 'B'), (FLUSH, 'f')].into_iter();
        let mut matching = kinds.filter(|((method, path), _)| request.matches(method, path));
        matching.next().map(|(_, letter)| letter)
    });
    letters.collect()
}

fn crash_at(world: &World, number: u64, request: (&str, &str)) {
    let store = world.store().clone();
    world.at_request(number, request, move || store.crash(1));
}

fn cut_once(world: &World, (method, path): (&str, &str)) {
    let rule = Rule::new(method, path, When::Nth(2..=2), Fault::ResetBefore);
    world.sandbox.faults().add(rule);
}

#[test]
fn a_crash_before_the_flush_leaves_no_island() {
    for (verb, index) in [
        ("restore", json!({"rq": {"enabled": true}})),
        (
            "copy",
            json!({"distance": "l2-squared", "maxConnections": 8}),
        ),
    ] {
        let world = world_with_index(&index);
        let words = command(&world, verb);
        let ids = Vec::from_iter(world.store().dump("Article").iter().map(|it| it.id));
        let store = world.store().clone();
        let first_batch = ids[..10].to_vec();
        world.at_request(1, FLUSH, move || {
            store.crash(1);
            store.split_graph("Copy", "", &first_batch[..3], &first_batch[3..6]);
        });
        world.run(&words).succeeds();
        assert_has_no_island(&world, "Copy", &ids);
        world.assert_equal("Article", "Copy");
    }
}

#[test]
#[ignore = "thorough"]
fn only_a_graph_without_a_check_is_flushed_after_each_batch() {
    for (settings, is_flushed) in [
        (json!({"vectorIndexConfig": {"distance": "dot"}}), true),
        (json!({"vectorIndexConfig": {"flatSearchCutoff": 0}}), true),
        (json!({}), false),
        (json!({"shardingConfig": {"desiredCount": 2}}), false),
        (
            json!({"vectorIndexType": "flat", "vectorIndexConfig": {"distance": "dot"}}),
            false,
        ),
    ] {
        let world = world_with(&settings).over_rest();
        world.store().fill("Article", 30, 4, 1);
        let words = command(&world, "restore");
        let before = world.sandbox.count(NODES.0, NODES.1);
        world.run(&words).succeeds();
        let expected = if is_flushed { "BfBfBff" } else { "BBBf" };
        assert_eq!(batches_and_flushes(&world), expected, "{settings}");
        let looks = world.sandbox.count(NODES.0, NODES.1) - before;
        assert_eq!(looks, if is_flushed { 4 } else { 0 }, "{settings}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_large_graph_in_several_shards_is_flushed_after_each_batch() {
    let world = world_with(&json!({"shardingConfig": {"desiredCount": 2}})).over_rest();
    world.store().fill("Article", 9_000, 2, 1);
    world.run_killed(&command(&world, "copy"), 3, BATCH, Moment::Before);
    assert!(batches_and_flushes(&world).starts_with("BfBf"));
}

#[test]
#[ignore = "thorough"]
fn a_lost_flush_repeats_its_batch_only_if_the_server_may_have_restarted() {
    for (shows_nodes, expected) in [(true, "BfBffBfBff"), (false, "BfBfBBfBfBff")] {
        let world = dot_world();
        let words = command(&world, "restore");
        if !shows_nodes {
            fail_always(&world, NODES, 403);
        }
        cut_once(&world, FLUSH);
        let ended = world.run(&words).succeeds();
        assert_eq!(batches_and_flushes(&world), expected);
        assert!(!ended.has(PARTLY_CHECKED), "{ended:#?}");
        world.assert_equal("Article", "Copy");
    }
}

#[test]
#[ignore = "thorough"]
fn a_restart_without_flushes_makes_the_job_incomplete() {
    for verb in ["restore", "copy"] {
        for is_killed in [false, true] {
            let world = dot_world();
            let words = command(&world, verb);
            fail_always(&world, FLUSH, 403);
            crash_at(&world, 2, BATCH);
            if is_killed {
                // This also allows the flush again, which comes too late.
                world.run_killed(&words, 3, BATCH, Moment::Before);
            }
            let ended = world.run(&words).exits(Exit::Incomplete);
            ended.assert_has_words(&format!("delete the collection and {verb} it again"));
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_job_without_flushes_succeeds_unless_a_restart_is_proven() {
    for case in [
        "calm",
        "resume",
        "lost link",
        "hidden nodes",
        "early restart",
    ] {
        let world = dot_world();
        let words = command(&world, "restore");
        fail_always(&world, FLUSH, 403);
        match case {
            "resume" => drop(world.run_killed(&words, 2, BATCH, Moment::After)),
            "lost link" => cut_once(&world, BATCH),
            "hidden nodes" => {
                fail_always(&world, NODES, 403);
                cut_once(&world, BATCH);
            }
            "early restart" => world.store().crash(1),
            _ => {}
        }
        // `run_killed` clears the faults.
        fail_always(&world, FLUSH, 403);
        let ended = world.run(&words).succeeds();
        let is_disturbed = !matches!(case, "calm" | "early restart");
        assert_eq!(
            ended.has(PARTLY_CHECKED),
            is_disturbed,
            "{case}: {ended:#?}"
        );
    }
}

#[test]
#[ignore = "thorough"]
fn a_flush_does_not_vouch_for_a_graph_that_a_queue_fills() {
    for has_queue in [false, true] {
        let world = dot_world();
        let words = command(&world, "restore");
        if has_queue {
            world.store().queue_vectors(40);
        }
        cut_once(&world, BATCH);
        let ended = world.run(&words).succeeds();
        assert_eq!(ended.has(PARTLY_CHECKED), has_queue, "{ended:#?}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_restart_without_flushes_harms_no_collection_without_vectors() {
    let world = world_with(&json!({"vectorIndexConfig": {"distance": "dot"}})).over_rest();
    world.store().fill("Article", 30, 0, 1);
    fail_always(&world, FLUSH, 403);
    crash_at(&world, 2, BATCH);
    world.run(&command(&world, "copy")).succeeds();
}

#[test]
#[ignore = "thorough"]
fn an_election_in_a_cluster_is_no_restart() {
    for may_flush in [true, false] {
        let store = Store::cluster(3);
        let mut definition = sample_definition("Article");
        definition["vectorIndexConfig"] = json!({"distance": "dot"});
        store.create(&definition).unwrap();
        store.fill("Article", 30, 4, 1);
        let world = World::over(Settings::default(), store).over_rest();
        let words = command(&world, "restore");
        if !may_flush {
            fail_always(&world, FLUSH, 403);
        }
        hold_election(&world, 2, BATCH);
        world.run(&words).succeeds();
        assert_eq!(batches_and_flushes(&world), "BfBfBff");
    }
}
