//! A server with a long round trip.

use std::time::{Duration, Instant};

use elysiactl::sandbox::{Fault, Rule, Settings, When, sample_definition};
use support::program::{Exit, World};

use crate::network::calls::CALLS;
use crate::network::relay::Relay;

#[test]
#[ignore = "thorough"]
fn a_restore_keeps_eight_batches_in_flight() {
    let world = World::with_objects(0);
    world.store().fill("Wide", 5_000, 2, 1);
    let far = Relay::far_from(&world.sandbox.url(), Duration::from_millis(20)).url;
    let server = format!(
        "--transport grpc --url {far} --grpc-url {}",
        world.sandbox.grpc_url()
    );
    let archive = world
        .run(&format!("col backup Wide -o out --batch-size 100 {server}"))
        .succeeds()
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
    running.wait().succeeds();
    world.assert_equal("Wide", "Copy");
}

#[test]
fn a_collection_that_exists_or_is_replaced_meanwhile_is_refused() {
    let world = World::with_objects(30);
    let far = Relay::far_from(&world.sandbox.url(), Duration::from_millis(20)).url;
    world.run("col backup Article").succeeds();
    let restore =
        format!("col restore latest --from backups --url {far} --batch-size 10 --workers 1");
    let refused = world.run(&restore);
    assert!(refused.stderr.contains("already exists"), "{refused:#?}");

    let store = world.store().clone();
    let before = world.store().snapshot();
    world.at_request(3, ("POST", "/v1/batch/objects"), move || {
        store.restore(&before);
        store.create(&sample_definition("Copy")).unwrap();
    });
    let ended = world
        .run(&format!("{restore} --name Copy"))
        .exits(Exit::TargetRefused);
    assert!(
        ended.stderr.contains("deleted and re-created"),
        "{ended:#?}"
    );
}

/// The flag for the server of this world, far away.
fn far_url(world: &World) -> String {
    format!(
        "--url {}",
        Relay::far_from(&world.sandbox.url(), Duration::from_millis(20)).url
    )
}

#[test]
#[ignore = "thorough"]
fn a_collection_that_another_client_creates_first_is_never_taken_over() {
    for is_far in [false, true] {
        let world = World::with_objects(30);
        world.run("col backup Article").succeeds();
        let store = world.store().clone();
        world.at_request(1, ("POST", "/v1/schema"), move || {
            store.create(&sample_definition("Copy")).unwrap();
        });
        let url = if is_far {
            far_url(&world)
        } else {
            String::new()
        };
        for again in ["", "--resume"] {
            let ended = world
                .run(&format!(
                    "col restore latest --from backups --name Copy {url} {again}"
                ))
                .exits(Exit::TargetRefused);
            assert!(ended.stderr.contains("already exists"), "{ended:#?}");
            assert_eq!(world.store().count("Copy"), 0);
        }
    }
}

#[test]
fn a_collection_that_is_created_twice_is_known_by_its_last_shards() {
    let source = World::with_objects(30);
    source.run("col backup Article").succeeds();
    let target = World::new(Settings {
        default_quantization: Some("rq"),
        ..Settings::default()
    });
    source
        .run(&format!(
            "col restore latest --from backups --name Copy {}",
            far_url(&target)
        ))
        .succeeds();
    assert_eq!(target.sandbox.count("DELETE", "/v1/schema/Copy"), 1);
    assert_eq!(target.store().count("Copy"), 30);
}

#[test]
fn a_key_that_may_not_read_is_refused_before_anything_is_created() {
    let world = World::with_objects(30);
    world.run("col backup Article").succeeds();
    let forbidden = Rule::new(
        "GET",
        "/v1/objects",
        When::Always,
        Fault::Proxy {
            status: 403,
            body: String::new(),
        },
    );
    world.sandbox.faults().add(forbidden);
    world
        .run(&format!(
            "col restore latest --from backups --name Copy {}",
            far_url(&world)
        ))
        .exits(Exit::Unauthorised);
    assert_eq!(world.sandbox.count("POST", "/v1/schema"), 0);
}

#[test]
#[ignore = "thorough"]
fn a_large_job_checks_the_health_of_grpc_only_once() {
    let world = World::with_objects(0);
    world.store().fill("Wide", 20_000, 2, 1);
    let grpc = format!("--transport grpc --grpc-url {}", world.sandbox.grpc_url());
    world.run(&format!("col backup Wide {grpc}")).succeeds();
    let faults = world.sandbox.faults();
    let more = Rule::new(
        "POST",
        "/grpc.health.v1.Health/Check",
        When::Nth(2..=9),
        Fault::Stall(None),
    );
    let more = faults.add(more);
    let far = far_url(&world);
    world
        .run(&format!(
            "col restore latest --from backups --name Copy {grpc} {far}"
        ))
        .succeeds();
    assert_eq!(faults.struck(more), 0);
    assert_eq!(world.store().count("Copy"), 20_000);
}
