//! The wait for the server's indexing queue.

use elysiactl::sandbox::{Rule, When};
use serde_json::json;

use super::{assert_says, back_up, world_with};

#[test]
#[ignore = "thorough"]
fn the_wait_for_the_queue_ends_although_every_other_poll_fails() {
    for (indexed_per_poll, code) in [(0, 5), (2, 0)] {
        let world = world_with(&json!({}));
        world.store().fill("Article", 6, 4, 1);
        let restore = back_up(&world, "");
        world.store().queue_vectors(indexed_per_poll);
        let failure = support::status(502);
        let polls = Rule::new("GET", "/v1/nodes/Copy", When::Every(2), failure);
        world.sandbox.faults().add(polls);
        let ended = world.run(&format!("{restore} --retry-for 2s")).with(code);
        if code != 0 {
            assert_says(&ended, "the server does not finish the index of `Copy`");
        }
    }
}
