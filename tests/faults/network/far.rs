//! A server with a long round trip.

use std::time::{Duration, Instant};

use elysiactl::sandbox::{Fault, Rule, When};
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
