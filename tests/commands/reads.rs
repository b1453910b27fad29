//! Reads and writes keep the rate, and a read of a live collection is split if the server finds it too large.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use elysiactl::sandbox::{Settings, Store, sample_id};
use support::program::World;

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");

/// Adds copies of the first object, with the ids of this seed.
fn add_objects(store: &Store, seed: u64, count: usize) {
    let first = store.object("Article", "", store.dump("Article")[0].id);
    let mut object = first.as_deref().unwrap().clone();
    object.created = jiff::Timestamp::now().as_millisecond();
    object.updated = object.created;
    for at in 0..count {
        store.put(
            "Article",
            "",
            sample_id("Article", seed, at),
            Some(object.clone()),
        );
    }
}

/// A busy machine only makes the command take longer.
fn takes_at_least(world: &World, words: &str, seconds: u64) {
    let began = Instant::now();
    world.run(words).succeeds();
    assert!(began.elapsed() >= Duration::from_secs(seconds), "{words}");
}

#[test]
#[ignore = "thorough"]
fn a_verification_keeps_the_rate() {
    takes_at_least(
        &World::with_objects(30),
        "col backup Article --verify --rate 10/s",
        6,
    );
}

#[test]
fn a_catch_up_keeps_the_rate() {
    let world = World::with_objects(2);
    let store = world.store().clone();
    world.at_request(1, ("DELETE", "/v1/batch/objects"), move || {
        add_objects(&store, 7, 40)
    });
    takes_at_least(
        &world,
        "col copy Article Copy --block-writes --rate 10/s",
        4,
    );
    world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn a_move_that_cannot_follow_at_the_rate_warns_and_ends() {
    let world = World::with_objects(2);
    let round = Arc::new(AtomicUsize::new(0));
    // After the object with this id, the first pass cannot meet the new ones.
    let first = world
        .store()
        .object("Article", "", world.store().dump("Article")[0].id);
    let last_id = uuid::Uuid::from_u128(u128::MAX - 1);
    world
        .store()
        .put("Article", "", last_id, first.as_deref().cloned());
    let grow = || {
        let store = world.store().clone();
        let round = round.clone();
        move || {
            let round = round.fetch_add(1, Ordering::Relaxed) + 1;
            add_objects(&store, 7 + round as u64, 60 * round);
        }
    };
    for batch in 1..=4 {
        world.at_request(batch, BATCH, grow());
    }
    let ended = world
        .run("col copy Article Copy --catch-up --workers 1 --rate 500/s")
        .succeeds();
    assert!(
        ended.stderr.contains("catching up at full speed"),
        "{ended:#?}"
    );
    world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn a_sync_splits_a_read_that_the_server_refuses() {
    let few_results = Settings {
        query_maximum_results: 200,
        ..Settings::default()
    };
    let small_replies = Settings {
        grpc_max_message_size: 100_000,
        ..Settings::default()
    };
    for settings in [few_results, small_replies] {
        let world = World::new(settings);
        world.store().fill("Article", 2, 256, 1);
        world
            .run("col copy Article Copy --sync --transport grpc")
            .succeeds();
        add_objects(world.store(), 7, 300);
        world
            .run("col copy Article Copy --sync --transport grpc")
            .succeeds();
        world.assert_equal("Article", "Copy");
    }
}

#[test]
fn a_batch_is_worth_half_a_second_at_most() {
    let world = World::with_objects(100);
    world.run("col backup Article").succeeds();
    world
        .run("col restore latest --name Copy --rate 50/s")
        .succeeds();
    let restore = world
        .jobs()
        .into_iter()
        .find(|it| it.collection() == "Copy");
    let batches = restore.unwrap().tally.batches;
    assert!(batches >= 4, "{batches}");
    world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn the_rate_holds_after_a_server_has_stalled() {
    const RATE: usize = 20;
    for words in ["col restore latest --name Copy", "col copy Article Copy"] {
        let world = World::with_objects(240);
        world.run("col backup Article").succeeds();
        let running = world.start_held(&format!("{words} --rate {RATE}/s --workers 4"), 1, BATCH);
        // Meanwhile the job reads ahead.
        assert!(!running.ends_within(Duration::from_secs(4)));
        world.sandbox.faults().release();
        // Each count was taken between its two times.
        let mut samples: Vec<(Instant, usize, Instant)> = Vec::new();
        while samples.last().is_none_or(|(_, count, _)| *count < 240) {
            samples.push((Instant::now(), world.store().count("Copy"), Instant::now()));
            assert!(
                !running.ends_within(Duration::from_millis(50))
                    || world.store().count("Copy") == 240
            );
        }
        for (at, (from, before, _)) in samples.iter().enumerate() {
            let window = samples[at..]
                .iter()
                .take_while(|(_, _, until)| *until - *from <= Duration::from_secs(10));
            let written = window.last().map_or(0, |(_, count, _)| count - before);
            assert!(written <= 10 * RATE, "{words}: {written}");
        }
        running.wait().succeeds();
    }
}
