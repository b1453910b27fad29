//! A job does not ask for `--moved` because of its own writes and activations, and still refuses another collection.

use elysiactl::sandbox::{Activity, ObjectFault, sample_id};
use serde_json::json;
use support::program::{Exit, Moment, World};
use support::sample;

use super::{create_with_tenants, send, shop, write_titles};

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const REPLACE: &str = "col restore --all --from n --replace --force --resume --workers 1";

/// Deletes `Doc`, and creates it again with the same ids in its inactive tenant `x`.
fn create_again(world: &World) {
    world.run("col rm Doc --force").succeeds();
    create_with_tenants(world, "Doc", &["x"]);
    world.store().set_activity("Doc", "x", Activity::Cold);
}

/// Merges into the inactive tenant `x` while the server refuses one object. Returns the server, and the
/// command that sends it again.
fn with_rejects_in_inactive_tenant() -> (World, String) {
    let world = shop();
    create_with_tenants(&world, "Doc", &["x"]);
    world.run("col backup --all -o n").succeeds();
    write_titles(&world, "Doc", &["x"], "spoilt");
    // A retry keeps an object that was written just before the merge, so the refused one does not exist.
    let refused = format!("objects/Doc/{}?tenant=x", sample_id("Doc", 1, 0));
    send(&world, "DELETE", &refused, &json!({}));
    world.store().set_activity("Doc", "x", Activity::Cold);
    world
        .sandbox
        .faults()
        .fail_object(sample_id("Doc", 1, 0), ObjectFault::Refused);
    let merged = world
        .run("col restore --all --from n --merge --force")
        .exits(Exit::Incomplete);
    world.sandbox.faults().clear();
    let folder = merged.stderr.split_once("/rejects.jsonl").unwrap().0;
    let job = folder.rsplit_once('/').unwrap().1;
    (world, format!("col restore --retry-rejects {job}"))
}

fn titles_are(world: &World, name: &str, title: &str) -> bool {
    world
        .store()
        .dump(name)
        .iter()
        .all(|it| it.properties.contains(title))
}

#[test]
fn rejects_are_sent_again_to_an_inactive_tenant() {
    let (world, retry) = with_rejects_in_inactive_tenant();
    world.run(&format!("{retry} --dry-run")).succeeds();
    world.run(&retry).succeeds();
    assert_eq!(world.store().count("Doc"), 3);
    assert!(titles_are(&world, "Doc", "saved"));
    assert_eq!(world.store().tenants("Doc")["x"], Activity::Cold);
}

#[test]
#[ignore = "thorough"]
fn a_retry_that_is_killed_while_it_identifies_its_target_continues() {
    let (world, retry) = with_rejects_in_inactive_tenant();
    world.run_killed(&retry, 1, ("PUT", "/v1/schema/Doc/tenants"), Moment::After);
    world
        .run(&format!("jobs resume {}", world.unfinished().unwrap()))
        .succeeds();
    assert_eq!(world.store().count("Doc"), 3);
    assert!(titles_are(&world, "Doc", "saved"));
    assert_eq!(world.store().tenants("Doc")["x"], Activity::Cold);
}

#[test]
#[ignore = "thorough"]
fn rejects_are_not_sent_to_a_collection_that_was_created_again() {
    for is_killed in [false, true] {
        let (world, retry) = with_rejects_in_inactive_tenant();
        create_again(&world);
        let before = world.store().dump("Doc");
        if is_killed {
            world.run_killed(&retry, 1, ("PUT", "/v1/schema/Doc/tenants"), Moment::After);
        }
        world
            .run(&format!("{retry} --resume"))
            .exits(Exit::Mismatch)
            .assert_has("cannot be identified");
        assert!(world.store().dump("Doc") == before);
        if !is_killed {
            assert_eq!(world.store().tenants("Doc")["x"], Activity::Cold);
            assert_eq!(world.unfinished(), None);
        }
    }
}

/// A server with these tenants in each of these collections, whose objects all differ from the backup in `n`.
fn with_spoilt_tenants(names: &[&str], tenants: &[&str]) -> World {
    let world = shop().over_rest();
    for name in names {
        create_with_tenants(&world, name, tenants);
    }
    world.run("col backup --all -o n").succeeds();
    for name in names {
        write_titles(&world, name, tenants, "spoilt");
    }
    world
}

#[test]
#[ignore = "thorough"]
fn a_killed_replacement_that_has_overwritten_all_witnesses_continues() {
    for request in sample::one_in(3, 2..=4) {
        let world = with_spoilt_tenants(&["Doc", "User"], &["x"]);
        world.run_killed(REPLACE, request, BATCH, Moment::After);
        world.run(REPLACE).succeeds();
        assert!(titles_are(&world, "Doc", "saved") && titles_are(&world, "User", "saved"));
    }
}

#[test]
fn a_killed_replacement_of_inactive_tenants_continues() {
    for request in [2, 3] {
        let world = with_spoilt_tenants(&["Doc"], &["x", "y"]);
        for tenant in ["x", "y"] {
            world.store().set_activity("Doc", tenant, Activity::Cold);
        }
        let replace = format!("{REPLACE} --batch-size 3");
        world.run_killed(&replace, request, BATCH, Moment::After);
        world.run(&replace).succeeds();
        assert!(titles_are(&world, "Doc", "saved"));
    }
}
