//! A server with a long round trip.

use std::time::{Duration, Instant};

use elysiactl::sandbox::{Fault, Rule, When, sample_definition};
use support::program::World;

use crate::network::calls::CALLS;
use crate::network::relay::Relay;

#[test]
fn a_restore_keeps_eight_batches_in_flight() {
    let world = World::with(0);
    world.store().fill("Wide", 5_000, 2, 1);
    let far = Relay::far_from(&world.sandbox.url(), Duration::from_millis(20)).url;
    let server = format!(
        "--transport grpc --url {far} --grpc-url {}",
        world.sandbox.grpc_url()
    );
    let archive = world
        .run(&format!("col backup Wide -o out --batch-size 100 {server}"))
        .with(0)
        .path();
    let faults = world.sandbox.faults();
    let rule = faults.add(Rule::new(
        CALLS.0,
        CALLS.1,
        When::Nth(1..=8),
        Fault::Stall(None),
    ));
    let running = world.start(&format!(
        "col restore {} --name Copy --timeout 600s {server}",
        archive.display()
    ));
    let began = Instant::now();
    while faults.struck(rule) < 8 {
        // After the time-out, fewer workers would send their batches again.
        assert!(began.elapsed() < Duration::from_secs(300) && !running.has_ended());
        std::thread::sleep(Duration::from_millis(10));
    }
    faults.clear();
    running.wait().with(0);
    world.assert_equal("Wide", "Copy");
}

#[test]
fn a_collection_that_exists_or_is_replaced_meanwhile_is_refused() {
    let world = World::with(30);
    let far = Relay::far_from(&world.sandbox.url(), Duration::from_millis(20)).url;
    world.run("col backup Article").with(0);
    let restore =
        format!("col restore latest --from backups --url {far} --batch-size 10 --workers 1");
    let refused = world.run(&restore);
    assert!(refused.stderr.contains("already exists"), "{refused:#?}");

    let (store, before) = (world.store().clone(), world.store().snapshot());
    world.at_request(3, ("POST", "/v1/batch/objects"), move || {
        store.restore(&before);
        store.create(&sample_definition("Copy")).unwrap();
    });
    let ended = world.run(&format!("{restore} --name Copy")).with(7);
    assert!(
        ended.stderr.contains("deleted and re-created"),
        "{ended:#?}"
    );
}
