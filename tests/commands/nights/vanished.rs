//! A collection is deleted during the night.

use elysiactl::sandbox::Settings;
use support::program::{Ended, Exit, World};

/// Backs up `which`, and deletes `Two` at the second request for this path.
fn night(which: &str, path: &str) -> (World, Ended) {
    let world = World::new(Settings::default());
    let store = world.store().clone();
    store.fill("One", 30, 4, 1);
    store.fill("Zero", 30, 4, 1);
    let without = store.snapshot();
    store.fill("Two", 30, 4, 1);
    world.at_request(2, ("GET", path), move || store.restore(&without));
    let words = format!(
        "col backup {which} -o b --format jsonl --resume --verify --keep-last 7 --batch-size 10 --workers 1"
    );
    let ended = world.run(&words);
    (world, ended)
}

#[test]
#[ignore = "thorough"]
fn the_run_continues_without_a_collection_that_a_pattern_has_matched() {
    for path in [
        "/v1/objects?class=One",
        "/v1/objects?class=Two",
        "/v1/schema/Two",
    ] {
        let (world, ended) = night("--all", path);
        assert!(ended.succeeds().stderr.contains("`Two` was deleted while"));
        assert_eq!((world.unfinished(), world.hidden("b")), (None, vec![]));
        world.run("backups check --from b --max-age 1h").succeeds();
        let spare = World::new(Settings::default());
        spare
            .run(&format!(
                "col restore --from {} --run latest",
                world.at("b")
            ))
            .succeeds();
        assert_eq!(spare.store().collections(), ["One", "Zero"]);
    }
}

#[test]
fn a_named_collection_fails_and_so_does_the_only_one() {
    for which in ["One Two", "T*"] {
        night(which, "/v1/objects?class=Two")
            .1
            .exits(Exit::SourceRefused);
    }
}
