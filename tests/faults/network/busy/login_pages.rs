//! A gateway that answers in place of the server: with a page for a login or for maintenance, or as a firewall.

use elysiactl::sandbox::{Fault, Rule, When};
use support::program::{Exit, World};

const COPY: &str = "col copy Article Copy --batch-size 10 --workers 1 -v";
const BATCHES: (&str, &str) = ("POST", "/v1/batch/objects");

fn page(status: u16) -> Fault {
    let body = "<html><title>Not now</title></html>".to_owned();
    Fault::Proxy { status, body }
}

/// Copies 30 objects, while the gateway answers twelve requests after the second batch with this status.
fn copy_through_outage(world: &World, status: u16) {
    let faults = world.sandbox.faults().clone();
    world.at_request(2, BATCHES, move || {
        faults.add(Rule::any(When::Nth(1..=12), page(status)));
    });
    world.run(COPY).succeeds().assert_says(&status.to_string());
    world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn a_login_page_or_a_redirect_in_the_middle_of_a_job_is_an_outage() {
    for status in [511, 302] {
        copy_through_outage(&World::with_objects(30).over_rest(), status);
        copy_through_outage(&World::with_objects(30), status);
    }
}

#[test]
fn one_diverted_request_is_sent_again() {
    let world = World::with_objects(30).over_rest();
    let (method, path) = BATCHES;
    let faults = world.sandbox.faults();
    let rule = faults.add(Rule::new(method, path, When::Nth(2..=2), page(511)));
    world.run(COPY).succeeds();
    assert_eq!(faults.struck(rule), 1);
    world.assert_equal("Article", "Copy");
}

#[test]
fn a_login_page_or_a_redirect_at_the_first_contact_ends_the_job() {
    for status in [511, 302] {
        let world = World::with_objects(3);
        let faults = world.sandbox.faults();
        faults.add(Rule::any(When::Always, page(status)));
        world
            .run("col backup Article --retry-for 1s")
            .exits(Exit::SourceRefused);
    }
}

#[test]
fn a_route_that_is_always_redirected_is_no_outage() {
    for ((method, path), exit) in [
        (("GET", "/v1/cluster"), Exit::Done),
        (BATCHES, Exit::TargetRefused),
    ] {
        let world = World::with_objects(3).over_rest();
        let faults = world.sandbox.faults();
        faults.add(Rule::new(method, path, When::Always, page(302)));
        world.run(&format!("{COPY} --retry-for 1s")).exits(exit);
    }
}

#[test]
fn the_403_of_a_firewall_ends_the_job_and_does_not_blame_the_key() {
    for world in [World::with_objects(3).over_rest(), World::with_objects(3)] {
        let (method, path) = BATCHES;
        let faults = world.sandbox.faults();
        faults.add(Rule::new(method, path, When::Always, page(403)));
        let ended = world.run(COPY).exits(Exit::Unauthorised);
        ended.assert_has_words("a firewall may refuse a request for its content or its size");
        assert!(!ended.has("no key was sent"), "{ended:#?}");
    }
}

#[test]
fn the_403_of_the_server_still_blames_the_key() {
    for world in [World::with_objects(3).over_rest(), World::with_objects(3)] {
        let (method, path) = BATCHES;
        let faults = world.sandbox.faults();
        faults.add(Rule::new(method, path, When::Always, support::status(403)));
        let ended = world.run(COPY).exits(Exit::Unauthorised);
        ended.assert_has_words("no key was sent");
        assert!(!ended.has("firewall"), "{ended:#?}");
    }
}
