//! A group of requests that meets a limit or a breaking link gives way, and keeps the replies that have arrived.

use std::time::Duration;

use elysiactl::sandbox::{Fault, RequestInfo, Rule, Settings, When};
use serde_json::json;
use support::program::World;
use support::status;

use super::{Crowd, GROUPED, MERGE, assert_archived, make_copy, world_of_small, world_with};
use crate::network::relay::{Relay, Surplus};

const LISTINGS: &str = "/v1/objects?class=Article&";
/// A backup whose first page already has a whole group.
const BACKUP: &str = "col backup Article --workers 1 --batch-size 1000";
const RESTORE: &str = "col restore --from backups --latest Article --name Copy --workers 1";

/// Gives the objects of the tenants whose names start with `prefix` a text of this many bytes.
fn enlarge(world: &World, prefix: &str, bytes: usize) {
    let store = world.store();
    for object in store.dump("Article") {
        if object.tenant.starts_with(prefix) {
            let mut large = (*store.object("Article", &object.tenant, object.id).unwrap()).clone();
            let properties = json!({"body": "x".repeat(bytes), "views": 1});
            large.properties = properties.to_string().into();
            store.put("Article", &object.tenant, object.id, Some(large));
        }
    }
}

/// The number in the name of the tenant that a request is about.
fn tenant_number(request: &RequestInfo) -> Option<usize> {
    let (_, rest) = request.path.split_once("tenant=t")?;
    rest.get(..3)?.parse().ok()
}

/// Like [`Crowd::of`], for the tenants from the number `first` on.
fn crowd_from(world: &World, method: &'static str, path: &'static str, first: usize) -> Crowd {
    let late = Fault::Stall(Some(Duration::from_millis(60)));
    let faults = world.sandbox.faults();
    faults.add(Rule::new(method, path, When::Always, late));
    let crowd = Crowd::default();
    let shared = crowd.clone();
    world.sandbox.on_request(move |request| {
        if request.matches(method, path) && tenant_number(request) >= Some(first) {
            shared.note(request);
        }
    });
    crowd
}

/// The server's refusal of a query beyond `MAXIMUM_CONCURRENT_GET_REQUESTS`, over gRPC.
fn too_many_queries() -> Fault {
    Fault::Status {
        status: 500,
        retry_after: None,
        body: "429 Too many requests".to_owned(),
    }
}

/// The refusal of nginx's `limit_conn`.
fn limit_of_gateway() -> Fault {
    Fault::Proxy {
        status: 503,
        body: "<html><title>503 Service Temporarily Unavailable</title></html>".to_owned(),
    }
}

/// A remote server, and the flags for a link to its REST port that breaks before the replies of a group are whole.
fn behind_breaking_link() -> (World, String) {
    let world = world_of_small(32);
    enlarge(&world, "t", 1_000);
    world.move_far_away();
    let link = Relay::breaking(&world.sandbox.url(), 200_000, 80_000);
    (world, format!("--retry-for 5s --url {}", link.url))
}

#[test]
#[ignore = "thorough"]
fn a_backup_gets_through_a_link_that_keeps_breaking() {
    let (world, link) = behind_breaking_link();
    world
        .run(&format!("{BACKUP} --transport rest {link}"))
        .succeeds();
    let grouped = world.sandbox.count("GET", GROUPED);
    assert!((2..=32).contains(&grouped), "{grouped}");
    assert_archived(&world);
}

#[test]
#[ignore = "thorough"]
fn the_listing_that_checks_a_backup_gets_through_a_link_that_keeps_breaking() {
    let (world, link) = behind_breaking_link();
    // A backup lists the ids only if the counts have changed.
    let store = world.store().clone();
    let first = store.dump("Article").remove(0);
    world.at_request(1, ("GET", GROUPED), move || {
        store.put("Article", &first.tenant, first.id, None)
    });
    world.run(&format!("{BACKUP} {link}")).succeeds();
    assert_archived(&world);
}

#[test]
#[ignore = "thorough"]
fn a_filtered_clear_gets_through_a_link_that_keeps_breaking() {
    let (world, link) = behind_breaking_link();
    let store = world.store();
    let first = store.dump("Article").remove(0);
    let mut chosen = (*store.object("Article", &first.tenant, first.id).unwrap()).clone();
    chosen.properties = json!({"views": -1}).to_string().into();
    store.put("Article", &first.tenant, first.id, Some(chosen));

    let clear = format!("col clear Article --where views<0 --force --transport rest {link}");
    world.run(&clear).succeeds();
    assert!(store.object("Article", &first.tenant, first.id).is_none());
    assert_eq!(store.count("Article"), 319);
}

#[test]
#[ignore = "thorough"]
fn a_limit_on_connections_meets_only_one_group() {
    for surplus in [Surplus::IsClosed, Surplus::Waits] {
        let world = world_of_small(48).far_away();
        let relay = Relay::limited(&world.sandbox.grpc_url(), 4, surplus);
        let backup = format!("{BACKUP} --timeout 2s --grpc-url {}", relay.url);
        world.run(&backup).succeeds();
        let grouped = world.sandbox.count("GET", GROUPED);
        assert!((2..=32).contains(&grouped), "{surplus:?}: {grouped}");
        assert_archived(&world);
    }
}

#[test]
#[ignore = "thorough"]
fn the_look_before_a_batch_leaves_a_connection_for_the_write() {
    let world = world_of_small(30);
    world.run("col backup Article --batch-size 100").succeeds();
    world.move_far_away();
    // The look before the first batch uses REST, because only a write confirms gRPC.
    let looks = crowd_from(&world, "GET", "/v1/objects?class=Copy&limit=1&", 20);
    let relay = Relay::limited(&world.sandbox.grpc_url(), 4, Surplus::IsClosed);

    let restore = format!("{RESTORE} --batch-size 100 --grpc-url {}", relay.url);
    let ended = world.run(&restore).succeeds();
    assert!(looks.most_requests() > 4, "{}", looks.most_requests());
    assert!(relay.connections() <= 4, "{ended:#?}");
    world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn the_limit_of_the_server_on_queries_costs_no_reply_and_is_no_outage() {
    let world = world_of_small(32).far_away();
    let refusal = Rule::new("GET", GROUPED, When::Nth(1..=4), too_many_queries());
    world.sandbox.faults().add(refusal);
    let ended = world.run(BACKUP).succeeds();
    assert_eq!(world.sandbox.count("GET", GROUPED), 32 + 4);
    assert!(ended.has("4 retries") && !ended.has("outage"), "{ended:#?}");
    assert_archived(&world);
}

#[test]
#[ignore = "thorough"]
fn the_limit_of_the_server_on_queries_is_not_blamed_on_an_object() {
    let world = world_of_small(1).far_away();
    let reads = "/v1/objects?class=Article&limit=100&";
    let faults = world.sandbox.faults().clone();
    // The refusals begin with the first whole page.
    world.at_request(1, ("GET", reads), move || {
        faults.add(Rule::new(
            "GET",
            LISTINGS,
            When::Nth(1..=3),
            too_many_queries(),
        ));
    });
    let ended = world.run("col check Article").succeeds();
    assert_eq!(world.sandbox.faults().struck(0), 3);
    // The search for an unreadable object would halve the page.
    let halved = "/v1/objects?class=Article&limit=50&";
    assert_eq!(world.sandbox.count("GET", halved), 0);
    assert!(!ended.has("cannot return"), "{ended:#?}");
    ended.assert_has("10 objects");
}

#[test]
#[ignore = "thorough"]
fn requests_that_a_gateway_refuses_once_are_retries_and_no_outage() {
    let world = world_of_small(20).far_away().over_rest();
    let refusal = Rule::new("GET", GROUPED, When::Nth(11..=20), limit_of_gateway());
    world.sandbox.faults().add(refusal);
    let ended = world.run(BACKUP).succeeds();
    assert!(
        ended.has("10 retries") && !ended.has("outage"),
        "{ended:#?}"
    );
    assert_archived(&world);
}

#[test]
fn the_third_refusal_of_one_request_is_an_outage() {
    let world = World::with_objects(30);
    let pages = "/v1/objects?class=Article&limit=20&";
    let refusal = Rule::new("GET", pages, When::Nth(1..=3), limit_of_gateway());
    world.sandbox.faults().add(refusal);
    let ended = world.run("col backup Article --workers 1 --batch-size 20");
    ended.succeeds().assert_has("1 outage");
}

#[test]
#[ignore = "thorough"]
fn only_the_tenant_whose_reply_was_too_large_is_read_again() {
    let world = world_of_small(12).far_away();
    enlarge(&world, "t003", 50_000);
    world.run(BACKUP).succeeds();
    let mut listings = [0; 12];
    for request in world.sandbox.requests() {
        if request.matches("GET", LISTINGS) && request.path.contains("vector") {
            listings[tenant_number(&request).unwrap()] += 1;
        }
    }
    assert_eq!(listings[3..], [2, 1, 1, 1, 1, 1, 1, 1, 1]);
    assert_archived(&world);
}

#[test]
#[ignore = "thorough"]
fn pages_and_groups_grow_again_after_time_outs() {
    let world = world_with(Settings::default(), 200, 4)
        .far_away()
        .over_rest();
    let faults = world.sandbox.faults().clone();
    let grouped = "/v1/objects?class=Article&limit=8&after=&";
    world.at_request(1, ("GET", grouped), move || {
        faults.add(Rule::new("GET", LISTINGS, When::Nth(1..=8), status(504)));
    });
    let last = "/v1/objects?class=Article&limit=8&after=&include=vector&tenant=t19";
    let pages = Crowd::of(&world, "GET", last);

    world
        .run("col backup Article --workers 1 --batch-size 32")
        .succeeds()
        .assert_has("800 objects");
    // A halved page has room for two tenants.
    assert!(pages.most_requests() > 2, "{}", pages.most_requests());
}

/// Cuts the first request of this kind in a job on `Copy`, and returns how many of them the server has at the same time
/// for the tenants from the number `first` on.
fn most_at_once_after_a_cut(
    world: &World,
    words: &str,
    method: &'static str,
    path: &'static str,
    first: usize,
) -> usize {
    world.move_far_away();
    let cut = Rule::new(method, path, When::Nth(1..=1), Fault::Truncate(1));
    world.sandbox.faults().add(cut);
    let crowd = crowd_from(world, method, path, first);
    world.run(words).succeeds();
    world.assert_equal("Article", "Copy");
    crowd.most_requests()
}

#[test]
#[ignore = "thorough"]
fn after_a_lost_reply_a_merge_looks_up_one_tenant_after_the_other() {
    let world = world_of_small(20);
    make_copy(&world);
    let merge = format!("{MERGE} --workers 1");
    let lookups = "/v1/objects?class=Copy&limit=74&";
    assert_eq!(
        most_at_once_after_a_cut(&world, &merge, "GET", lookups, 12),
        1
    );
}

#[test]
#[ignore = "thorough"]
fn after_a_lost_reply_a_restore_flushes_eight_tenants_at_once() {
    let world = world_of_small(52);
    world.run("col backup Article").succeeds();
    let most = most_at_once_after_a_cut(&world, RESTORE, "DELETE", "/v1/batch/objects", 36);
    assert!((2..=8).contains(&most), "{most}");
}

#[test]
#[ignore = "thorough"]
fn after_a_lost_reply_the_look_before_a_batch_asks_one_tenant_after_the_other() {
    let world = world_of_small(30);
    world.run("col backup Article --batch-size 100").succeeds();
    let restore = format!("{RESTORE} --batch-size 100");
    let looks = "/v1/objects?class=Copy&limit=1&";
    assert_eq!(
        most_at_once_after_a_cut(&world, &restore, "GET", looks, 20),
        1
    );
}
