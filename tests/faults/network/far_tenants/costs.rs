//! A sync, a count and a merge wait for few replies one after another, and download little that they do not need.

use std::sync::Once;
use std::time::Duration;

use elysiactl::sandbox::{RequestInfo, Settings};
use serde_json::json;
use support::program::World;

use super::{Crowd, ends_proven_in_groups, world_of_small, world_with};

const SYNC: &str = "col copy Article Copy --sync";
const MERGE: &str =
    "col restore --from backups --latest Article --merge --on-conflict skip --force";
const COUNT_CALL: &str = "/weaviate.v1.Weaviate/Aggregate";
/// The call that reads objects by their ids.
const READ_BY_IDS: &str = "/v1/graphql#/weaviate.v1.Weaviate/Search";

/// A local server on which `Copy` is the standby of this many small tenants, whose update times a sync trusts.
fn world_with_standby(tenants: usize) -> World {
    let world = world_of_small(tenants);
    world.store().advance_clock(Duration::from_hours(1));
    world.run(SYNC).succeeds();
    world
}

/// Gives the last object of `Article` another title, and leaves its update time as it is.
fn change_last_object_silently(world: &World) {
    let store = world.store();
    let last = store.dump("Article").pop().unwrap();
    let mut changed = (*store.object("Article", &last.tenant, last.id).unwrap()).clone();
    changed.properties = json!({"title": "changed"}).to_string().into();
    store.put("Article", &last.tenant, last.id, Some(changed));
}

/// The number of whole objects that a request asks for, if it reads a page of them.
fn whole_objects_asked(request: &RequestInfo) -> Option<usize> {
    let rest = request
        .path
        .strip_prefix("/v1/objects?class=Article&limit=")?;
    let (limit, rest) = rest.split_once("&after=")?;
    rest.contains("include=vector")
        .then(|| limit.parse().unwrap())
}

#[test]
#[ignore = "thorough"]
fn a_later_sync_lists_and_samples_the_small_tenants_of_a_remote_server_together() {
    let world = world_with_standby(12).far_away();
    let ends = || ["Article", "Copy"].map(|name| ends_proven_in_groups(&world, name));
    let before = ends();
    let sample = Crowd::of(&world, "POST", READ_BY_IDS);
    world.run(SYNC).succeeds();

    for (before, after) in before.into_iter().zip(ends()) {
        assert!(after - before >= 10, "{before}, {after}");
    }
    let most = sample.most_requests();
    assert!((2..=8).contains(&most), "{most}");
}

#[test]
#[ignore = "thorough"]
fn the_sample_of_a_remote_sync_finds_a_change_without_a_new_update_time() {
    let world = world_with_standby(10).far_away();
    change_last_object_silently(&world);
    world
        .run(SYNC)
        .succeeds()
        .assert_has("without a new update time");
    world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn without_graphql_a_remote_server_counts_up_to_32_tenants_at_once() {
    let settings = Settings {
        graphql: false,
        ..Settings::default()
    };
    // GraphQL would need three requests, of which two run in parallel.
    let world = world_with(settings, 240, 1).far_away();
    let counts = Crowd::of(&world, "POST", COUNT_CALL);
    world
        .run("col backup Article")
        .succeeds()
        .assert_has("240 objects");
    let most = counts.most_requests();
    assert!((9..=32).contains(&most), "{most}");
}

#[test]
fn a_merge_reads_one_whole_object_beyond_those_that_it_compares() {
    let world = world_with(Settings::default(), 2, 1);
    world.run("col backup Article").succeeds();
    world.store().fill("Article", 20, 4, 2);
    let before = world.sandbox.requests().len();

    world.run(MERGE).succeeds();
    let requests = world.sandbox.requests();
    let asked = requests[before..].iter().filter_map(whole_objects_asked);
    assert_eq!(asked.max(), Some(2));
}

#[test]
fn a_merge_keeps_the_last_object_of_a_range_that_grows_after_its_listing() {
    let world = world_with(Settings::default(), 1, 5);
    world.run("col backup Article").succeeds();
    change_last_object_silently(&world);
    let last = world.store().dump("Article").pop().unwrap();
    let store = world.store().clone();
    let growth = Once::new();
    world.sandbox.on_request(move |request| {
        if whole_objects_asked(request).is_some() && !request.path.contains("after=&") {
            growth.call_once(|| store.fill("Article", 50, 4, 2));
        }
    });

    world.run(MERGE).succeeds();
    let all = world.store().dump("Article");
    assert_eq!(all.len(), 55);
    assert!(all.contains(&last));
}
