//! A process that was suspended for longer than it retries.

use std::time::Duration;

use rustix::process::Signal;
use support::program::World;

#[test]
#[ignore = "thorough"]
fn a_request_that_a_suspend_has_lost_is_tried_again() {
    let world = World::with_objects(30);
    let words =
        "col backup Article -o out --transport rest --batch-size 10 --timeout 8s --retry-for 8s";
    let running = world.start_held(words, 2, ("GET", "/v1/objects?class=Article&limit=10&"));
    running.signal(Signal::STOP);
    std::thread::sleep(Duration::from_secs(9));
    running.signal(Signal::CONT);
    running.wait().succeeds();
}
