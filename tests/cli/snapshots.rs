//! What `col copy --block-writes` says about the source that it leaves behind, and about the objects that have arrived.

use elysiactl::sandbox::{Settings, sample_id};
use support::program::{Exit, World};

const SHARDS: (&str, &str) = ("PUT", "/v1/schema/Article/shards/");
const TAKES_WRITES: &str = "takes writes again";

/// A source with 20 objects, an empty target, and the words of a copy between them.
fn servers() -> (World, World, String) {
    let target = World::new(Settings::default());
    let url = target.sandbox.url();
    let copy = format!("col copy Article Article --target-url {url} --block-writes");
    (World::with_objects(20), target, copy)
}

#[test]
fn a_snapshot_says_that_the_source_takes_writes_again() {
    let (source, _target, copy) = servers();
    let plan = source.run(&format!("{copy} --dry-run")).succeeds();
    plan.assert_has_words(TAKES_WRITES)
        .assert_has("--leave-blocked");

    // The second request ends the block.
    let store = source.store().clone();
    source.at_request(2, SHARDS, move || store.fill("Article", 3, 4, 7));
    let ended = source.run(&format!("{copy} --verify")).succeeds();
    ended
        .assert_says(TAKES_WRITES)
        .assert_says("--leave-blocked")
        .assert_says("later writes to the source that are missing in the target: 3");
}

#[test]
fn a_move_counts_its_catch_up_and_names_the_profile_of_the_backups() {
    let (source, target, copy) = servers();
    let copy = format!("{copy} --leave-blocked --resume");
    let plan = source.run(&format!("{copy} --dry-run")).succeeds();
    assert!(!plan.words().contains(TAKES_WRITES), "{plan:#?}");

    let store = source.store().clone();
    source.at_request(1, SHARDS, move || {
        store.fill("Article", 3, 4, 7);
        store.put("Article", "", sample_id("Article", 1, 0), None);
    });
    let ended = source.run(&copy).succeeds();
    assert_eq!(target.store().count("Article"), 22);
    ended
        .assert_says("copy of `Article`: 22 objects")
        .assert_says(&format!(
            "profile of your backups to {}",
            target.sandbox.url()
        ));
    assert!(!ended.has(TAKES_WRITES), "{ended:#?}");

    source.store().set_read_only("Article", false);
    source
        .run(&copy)
        .exits(Exit::Mismatch)
        .assert_says("may be outdated");
}
