//! A live migration allows writes again soon after `--block-writes-at-most`, and trusts no shard that is not listed.

use std::time::Duration;

use elysiactl::sandbox::Activity::{Cold, Hot};
use elysiactl::sandbox::{Fault, Rule, When};
use serde_json::json;
use support::program::{Exit, Moment, World};

use crate::sleeping_tenants::{
    BLOCK, COPY, MOVE, NODES, SWITCH, assert_migrates, at, copy, with_inactive,
};

/// On a real server, this request can hold up the end of a block.
const SHARDS: (&str, &str) = ("GET", "/v1/schema/Article/shards");

fn nodes_answer(when: When, status: u16, body: String) -> Rule {
    let fault = Fault::Status {
        status,
        retry_after: None,
        body,
    };
    Rule::new(NODES.0, NODES.1, when, fault)
}

fn node_times_out(when: When) -> Rule {
    let body = json!({"nodes": [{"name": "node1", "status": "TIMEOUT", "shards": null}]});
    nodes_answer(when, 200, body.to_string())
}

#[track_caller]
fn assert_gave_up(world: &World) {
    assert_eq!(world.store().read_only_shards("Article"), [""; 0]);
    assert_eq!(world.store().aliases()["Live"], "Article");
}

#[test]
fn a_migration_lists_the_shards_only_if_it_cannot_list_the_nodes() {
    for refusal in [None, Some(403), Some(504)] {
        let world = with_inactive(1);
        if let Some(status) = refusal {
            let refusal = nodes_answer(When::Always, status, "{}".to_owned());
            world.sandbox.faults().add(refusal);
        }
        world.run_killed(&format!("{COPY} {MOVE}"), 1, BLOCK, Moment::After);
        assert_migrates(&world, MOVE);
        assert_eq!(world.store().read_only_shards("Article"), [""; 0]);
        let lists = world.sandbox.count(SHARDS.0, SHARDS.1);
        assert_eq!(lists > 0, refusal.is_some());
    }
}

#[test]
#[ignore = "thorough"]
fn a_list_of_nodes_that_is_always_slow_does_not_prolong_the_block() {
    let world = with_inactive(1);
    let slow = Fault::Stall(Some(Duration::from_secs(3)));
    world
        .sandbox
        .faults()
        .add(Rule::new(NODES.0, NODES.1, When::Always, slow));
    assert_migrates(&world, MOVE);
    assert!(world.sandbox.count(SHARDS.0, SHARDS.1) > 0);
}

#[test]
#[ignore = "thorough"]
fn the_error_names_the_time_that_is_held_back() {
    let world = with_inactive(1);
    let slow = Fault::Stall(Some(Duration::from_secs(3)));
    world
        .sandbox
        .faults()
        .add(Rule::new(BLOCK.0, BLOCK.1, When::Nth(1..=1), slow));
    let ended = copy(&world, &format!("{MOVE} --block-writes-at-most 4s")).exits(Exit::Exhausted);
    ended.assert_says("are held back for allowing writes again");
    assert_gave_up(&world);
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_falls_asleep_during_the_drain_gets_no_request() {
    let world = with_inactive(1);
    world.run_killed(&format!("{COPY} {MOVE}"), 1, SWITCH, Moment::After);
    let store = world.store().clone();
    let lists = std::sync::atomic::AtomicUsize::new(0);
    // The first list precedes the drain, and the second follows it.
    world.sandbox.on_request(move |request| {
        let is_list = request.status.is_none() && request.matches(NODES.0, NODES.1);
        if is_list && lists.fetch_add(1, std::sync::atomic::Ordering::SeqCst) == 1 {
            store.set_activity("Article", "x", Cold);
        }
    });
    let before = world.sandbox.count(BLOCK.0, BLOCK.1);
    let job = world.unfinished().unwrap();
    world.run(&format!("jobs cancel {job}")).succeeds();
    assert_eq!(world.sandbox.count(BLOCK.0, BLOCK.1), before);
    assert_eq!(world.store().read_only_shards("Article"), [""; 0]);
}

#[test]
#[ignore = "thorough"]
fn a_shard_that_a_node_leaves_out_proves_no_block() {
    for (when, code) in [
        (When::Nth(1..=7), Exit::Done),
        (When::Always, Exit::Exhausted),
    ] {
        let world = with_inactive(1);
        let faults = world.sandbox.faults().clone();
        at(&world, BLOCK, move |_| _ = faults.add(node_times_out(when)));
        if code == Exit::Done {
            assert_migrates(&world, MOVE);
        } else {
            let flags = format!("{MOVE} --block-writes-at-most 1s --retry-for 500ms");
            copy(&world, &flags).exits(code);
            assert_gave_up(&world);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_shard_that_a_node_leaves_out_is_unblocked_and_its_obligation_kept() {
    let world = with_inactive(1);
    world.run_killed(&format!("{COPY} {MOVE}"), 1, BLOCK, Moment::After);
    world.sandbox.faults().add(node_times_out(When::Always));
    let ended = copy(&world, &format!("{MOVE} --retry-for 500ms")).exits(Exit::Exhausted);
    ended.assert_says("not every node shows");
    assert_gave_up(&world);

    // The node has missed the request.
    world.sandbox.faults().clear();
    let body = json!({"status": "READONLY"}).to_string();
    support::send(world.sandbox.addr(), BLOCK.0, BLOCK.1, &body);
    let job = world.unfinished().unwrap();
    world.run(&format!("jobs cancel {job}")).succeeds();
    assert_gave_up(&world);
}

#[test]
#[ignore = "thorough"]
fn the_limit_also_ends_a_check_that_follows_the_last_pass() {
    let world = with_inactive(1);
    let faults = world.sandbox.faults().clone();
    // The first list proves the block, and the second follows the pass.
    let stall = Rule::new(NODES.0, NODES.1, When::Nth(2..=2), Fault::Stall(None));
    at(&world, BLOCK, move |_| _ = faults.add(stall));
    let ended = copy(&world, &format!("{MOVE} --block-writes-at-most 2s")).exits(Exit::Exhausted);
    ended.assert_says("--block-writes-at-most does not allow that");
    assert_gave_up(&world);
    assert_migrates(&world, MOVE);
}

#[test]
#[ignore = "thorough"]
fn a_migration_that_cannot_follow_the_tenants_gives_up_and_says_why() {
    let world = with_inactive(1);
    let store = world.store().clone();
    // Whenever a pass reads the target's schema, the application puts `x` to sleep and wakes it, which ends its block.
    world.sandbox.on_request(move |request| {
        let is_pass = request.matches("GET", "/v1/schema/Copy");
        if is_pass && store.read_only_shards("Article").contains(&"x".to_owned()) {
            store.set_activity("Article", "x", Cold);
            store.set_activity("Article", "x", Hot);
        }
    });
    let ended = copy(&world, &format!("{MOVE} --block-writes-at-most 4s")).exits(Exit::Exhausted);
    ended.assert_says("because tenants were activated or deactivated");
    assert_gave_up(&world);
}
