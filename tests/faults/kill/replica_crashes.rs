//! A replica crashes during a job that has one address, so that no search of the job can see its indexes.

use std::time::Duration;

use elysiactl::sandbox::{Fault, Rule, Settings, Store, When, sample_definition};
use serde_json::json;
use support::program::{Moment, World};

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const FLUSH: (&str, &str) = ("DELETE", "/v1/batch/objects");
const QUEUE: (&str, &str) = ("GET", "/v1/nodes/Copy");
const RESTORE: &str =
    "col restore latest --from backups --name Copy --batch-size 10 --workers 1 --resume";
const COPY: &str = "col copy Article Copy --batch-size 10 --workers 1";
const ALL_AGAIN: &str = "every written object is indexed again";

/// `Article` with 30 objects on three nodes, and its archive.
fn cluster(index: &str) -> World {
    let store = Store::cluster(3);
    let mut definition = sample_definition("Article");
    definition["replicationConfig"] = json!({"factor": 3});
    definition["vectorIndexType"] = index.into();
    store.create(&definition).unwrap();
    store.fill("Article", 30, 4, 1);
    let world = World::over(Settings::default(), store);
    world.run("col backup Article").succeeds();
    world
}

fn crash_at(world: &World, number: u64, request: (&str, &str)) {
    let store = world.store().clone();
    world.at_request(number, request, move || store.crash(3));
}

fn batches(world: &World) -> Vec<String> {
    let mut writes = world.writes();
    writes.retain(|it| it.starts_with("POST /v1/batch/objects"));
    writes
}

/// Runs the job. True if it has indexed everything again.
#[track_caller]
fn finish(world: &World, words: &str) -> bool {
    let ended = world.run(words).succeeds();
    assert_eq!(world.store().dump("Copy"), world.store().dump("Article"));
    assert_eq!(world.store().unfindable("Copy"), [], "{ended:#?}");
    ended.stderr.contains(ALL_AGAIN)
}

#[test]
#[ignore = "thorough"]
fn only_the_batch_in_flight_is_written_again() {
    for words in [RESTORE, COPY, &format!("{COPY} --sync")] {
        for (number, request) in [(3, BATCH), (1, FLUSH), (3, FLUSH)] {
            let world = cluster("hnsw");
            crash_at(&world, number, request);
            assert!(!finish(&world, words));
            // The first request stores one object, to check where gRPC leads.
            assert_eq!(batches(&world).len(), 1 + 3 + 2, "{words}");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_crash_between_two_attempts_loses_nothing() {
    let world = cluster("hnsw").over_rest();
    world.run_killed(RESTORE, 3, BATCH, Moment::Before);
    world.store().crash(3);
    let before = batches(&world).len();
    assert!(!finish(&world, RESTORE));
    assert_eq!(batches(&world).len() - before, 2);
}

#[test]
#[ignore = "thorough"]
fn a_second_crash_of_a_node_is_noticed_too() {
    let world = cluster("hnsw");
    crash_at(&world, 1, FLUSH);
    crash_at(&world, 3, FLUSH);
    assert!(!finish(&world, RESTORE));
}

#[test]
fn batches_are_sent_at_level_all() {
    let world = cluster("hnsw").over_rest();
    finish(&world, RESTORE);
    assert_eq!(
        batches(&world),
        ["POST /v1/batch/objects?consistency_level=ALL"; 3]
    );
}

#[test]
#[ignore = "thorough"]
fn everything_is_indexed_again_only_if_the_queue_does_not_flush() {
    for index in ["flat", "hnsw"] {
        let world = cluster(index);
        world.store().queue_vectors(2);
        world.run_killed(RESTORE, 2, QUEUE, Moment::Before);
        world.store().crash(3);
        assert_eq!(finish(&world, RESTORE), index == "flat");
    }
}

#[test]
#[ignore = "thorough"]
fn a_key_that_may_not_flush_indexes_everything_again_after_a_crash() {
    for crashes in [false, true] {
        let world = cluster("hnsw");
        let refusal = Fault::Status {
            status: 403,
            retry_after: None,
            body: "{}".into(),
        };
        world
            .sandbox
            .faults()
            .add(Rule::new(FLUSH.0, FLUSH.1, When::Always, refusal));
        if crashes {
            crash_at(&world, 2, BATCH);
        }
        assert_eq!(finish(&world, RESTORE), crashes);
    }
}

#[test]
#[ignore = "thorough"]
fn a_resumed_merge_mends_a_batch_whose_objects_are_all_equal() {
    for transport in ["rest", "grpc"] {
        let world = cluster("hnsw");
        let merge = format!("{RESTORE} --merge --force --transport {transport}");
        world.run_killed(&merge, 1, FLUSH, Moment::Before);
        world.store().crash(3);
        assert_ne!(world.store().unfindable("Copy"), []);
        assert!(!finish(&world, &merge));
    }
}

#[test]
#[ignore = "thorough"]
fn a_merge_indexes_only_the_objects_again_that_it_has_written() {
    let world = cluster("flat");
    finish(&world, RESTORE);
    for lost in &world.store().dump("Copy")[..4] {
        world.store().put("Copy", "", lost.id, None);
    }
    world.store().advance_clock(Duration::from_secs(60));
    world.store().queue_vectors(1);
    crash_at(&world, 1, QUEUE);
    assert!(finish(&world, &format!("{RESTORE} --merge --force")));
    let mut patches = world.writes();
    patches.retain(|it| it.starts_with("PATCH"));
    assert_eq!(patches.len(), 2 * 4);
}
