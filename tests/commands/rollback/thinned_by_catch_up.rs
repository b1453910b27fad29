//! A copy that follows deletions in its source searches for the other objects of a tenant that it deactivates.
//!
//! The sandbox has no graph that a deletion could break, so `tests/scripts/deletions.py` shows the fault itself.

use std::sync::{Arc, Once};
use std::time::Duration;

use elysiactl::sandbox::{Activity, Store, sample_id};
use support::program::{Moment, World};

use super::with_tenants;

const COPY: &str = "col copy Article Copy --activate-tenants --force";
const TENANTS: [&str; 3] = ["a", "b", "c"];

/// Runs `action` once, at the first look at the source's tenants at which the target has this many objects.
fn when_target_has(world: &World, objects: usize, action: fn(&Store)) {
    let once = Arc::new(Once::new());
    for number in 1..200 {
        let store = world.store().clone();
        let once = once.clone();
        world.at_request(number, ("GET", "/v1/schema/Article/tenants"), move || {
            if store.count("Copy") == objects {
                once.call_once(|| action(&store));
            }
        });
    }
}

/// Lets searches miss an object in each tenant of the target, and deletes another one from `a` and `c` in the source.
/// The first of those tenants stays active in the target to identify it.
fn hide_and_delete(store: &Store) {
    for (at, tenant) in TENANTS.into_iter().enumerate() {
        store.unindex("Copy", tenant, &[sample_id("Article", 1, at + 3)], None);
    }
    store.put("Article", "a", sample_id("Article", 1, 0), None);
    store.put("Article", "c", sample_id("Article", 1, 2), None);
    store.advance_clock(Duration::from_mins(2));
}

/// A source whose tenants have this `activity`, and which loses objects as soon as they are copied.
fn with_shrinking_source(activity: Activity) -> World {
    let world = with_tenants();
    for tenant in TENANTS {
        world.store().set_activity("Article", tenant, activity);
    }
    world.store().advance_clock(Duration::from_mins(2));
    when_target_has(&world, 30, hide_and_delete);
    world
}

fn tenants_with_missed_objects(world: &World) -> Vec<String> {
    let missed = world.store().unfindable("Copy").into_iter();
    missed.map(|(tenant, _)| tenant).collect()
}

fn assert_target_follows_source(world: &World) {
    let store = world.store();
    assert_eq!(store.count("Copy"), 28);
    assert!(store.dump("Copy") == store.dump("Article"));
    assert_eq!(store.tenants("Copy"), store.tenants("Article"));
}

#[test]
#[ignore = "thorough"]
fn a_copy_repairs_only_the_inactive_tenants_that_it_has_thinned() {
    for flag in ["--catch-up", "--block-writes"] {
        let world = with_shrinking_source(Activity::Cold);
        world.run(&format!("{COPY} {flag}")).succeeds();
        assert_eq!(tenants_with_missed_objects(&world), ["b"], "{flag}");
        super::thinned::assert_reloaded_after_repair(&world, "Copy");
        assert_target_follows_source(&world);
    }
}

#[test]
#[ignore = "thorough"]
fn a_copy_neither_reloads_nor_repairs_a_tenant_that_stays_active() {
    for flag in ["--catch-up", "--block-writes"] {
        let world = with_shrinking_source(Activity::Hot);
        world.run(&format!("{COPY} {flag}")).succeeds();
        assert_eq!(tenants_with_missed_objects(&world), TENANTS, "{flag}");
        assert_eq!(world.sandbox.count("PUT", "/v1/schema/Copy/tenants"), 0);
        assert_target_follows_source(&world);
    }
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_falls_asleep_under_the_block_is_repaired_after_it() {
    let world = with_shrinking_source(Activity::Hot);
    let store = world.store().clone();
    world.at_request(1, ("PUT", "/v1/schema/Article/shards"), move || {
        store.set_activity("Article", "c", Activity::Cold);
    });
    world.run(&format!("{COPY} --block-writes")).succeeds();
    assert_eq!(tenants_with_missed_objects(&world), ["a", "b"]);

    let writes = world.writes();
    let unblocked = writes.iter().rposition(|it| it.contains("/shards/"));
    let repaired = writes.iter().position(|it| it.starts_with("PATCH"));
    assert!(unblocked < repaired, "{writes:#?}");
}

#[test]
#[ignore = "thorough"]
fn a_copy_that_is_killed_in_its_repair_ends_exact_and_searchable() {
    for flag in ["--catch-up", "--block-writes"] {
        let world = with_shrinking_source(Activity::Cold);
        let copy = format!("{COPY} {flag}");
        world.run_killed(&copy, 1, ("PATCH", "/v1/objects"), Moment::After);
        let job = world.unfinished().unwrap();
        world.store().advance_clock(Duration::from_mins(2));
        world.run(&format!("jobs resume {job}")).succeeds();
        assert!(tenants_with_missed_objects(&world).is_empty(), "{flag}");
        assert_target_follows_source(&world);
    }
}
