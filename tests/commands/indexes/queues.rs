//! The wait for the server's indexing queue.

use std::time::Duration;

use elysiactl::sandbox::{Rule, When};
use serde_json::json;
use support::program::Exit;

use super::{back_up, world_with};

#[test]
#[ignore = "thorough"]
fn the_wait_for_the_queue_ends_although_every_other_poll_fails() {
    for (indexed_per_poll, code) in [(0, Exit::Exhausted), (2, Exit::Done)] {
        let world = world_with(&json!({}));
        world.store().fill("Article", 6, 4, 1);
        let restore = back_up(&world, "");
        world.store().queue_vectors(indexed_per_poll);
        let failure = support::status(502);
        let polls = Rule::new("GET", "/v1/nodes/Copy", When::Every(2), failure);
        world.sandbox.faults().add(polls);
        let ended = world.run(&format!("{restore} --retry-for 2s")).exits(code);
        if code != Exit::Done {
            ended.assert_has("the server does not finish the index of `Copy`");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_queue_that_stands_still_excuses_only_the_writes_during_a_check() {
    for (has_older_miss, code, words) in [
        (
            false,
            Exit::Done,
            "objects that were written during the check were not checked",
        ),
        (
            true,
            Exit::Exhausted,
            "the server does not finish the index of `Article`",
        ),
    ] {
        let world = world_with(&json!({}));
        let store = world.store();
        store.fill("Article", 6, 4, 1);
        if has_older_miss {
            store.unindex("Article", "", &[store.dump("Article")[0].id], None);
        }
        store.queue_vectors(0);
        let address = world.sandbox.addr();
        let write = move |first: u32| {
            let id = "00000000-0000-4000-8000-000000000001";
            let object = json!({"class": "Article", "id": id, "vector": [first, 2, 3, 4]});
            support::post(
                address,
                "/v1/batch/objects",
                &json!({"objects": [object]}).to_string(),
            );
        };
        write(1);
        let check = world.start("col check Article --retry-for 8s -v");
        check.says("until the server has indexed");
        store.advance_clock(Duration::from_mins(2));
        write(2);
        check.wait().exits(code).assert_has(words);
    }
}
