//! What a server or an application does between the plan of a job and its end.

use elysiactl::sandbox::{Settings, Store};
use support::program::{Exit, World};

const FIRST_WRITE: (&str, &str) = ("POST", "/v1/batch/objects");

/// Lets an application create the collection `Live` while the next job writes.
fn take_the_name_of_the_alias(world: &World) {
    let store = world.store().clone();
    world.at_request(1, FIRST_WRITE, move || store.fill("Live", 1, 4, 1));
}

#[test]
fn an_alias_whose_name_a_collection_has_taken_is_reported_without_a_retry() {
    let world = World::with_objects(5);
    let empty = Store::new().snapshot();
    world.store().add_alias("Live", "Article");
    let archive = world.run("col backup Article -o b").succeeds().path();
    world.store().restore(&empty);
    take_the_name_of_the_alias(&world);
    let ended = world.run(&format!("col restore {} --retry-for 1s", archive.display()));
    assert!(
        ended
            .exits(Exit::TargetRefused)
            .stderr
            .contains("col rm Live")
    );
    assert_eq!(world.sandbox.count("POST", "/v1/aliases"), 1);
    assert_eq!(
        ["Article", "Live"].map(|it| world.store().count(it)),
        [5, 1]
    );
}

#[test]
#[ignore = "thorough"]
fn a_switch_to_the_name_of_a_collection_is_refused_until_that_is_deleted() {
    let world = World::with_objects(5);
    take_the_name_of_the_alias(&world);
    let copy = "col copy Article Next --switch-alias Live --resume --retry-for 1s";
    world.run(copy).exits(Exit::TargetRefused);
    world.run("col rm Live --force").succeeds();
    world.run(copy).succeeds();
    assert_eq!(world.store().aliases()["Live"], "Next");
}

#[test]
fn a_copy_reads_again_what_a_cluster_without_replicas_has_left_out_of_a_listing() {
    let world = World::over(Settings::default(), Store::cluster(3));
    let store = world.store().clone();
    store.fill("Article", 9, 4, 1);
    let first = store.dump("Article")[0].id;
    let object = store.object("Article", "", first).unwrap();
    let hiding = store.clone();
    world.at_request(1, ("POST", "/v1/schema"), move || {
        hiding.put("Article", "", first, None)
    });
    world.at_request(1, FIRST_WRITE, move || {
        store.put("Article", "", first, Some((*object).clone()))
    });
    world.run("col copy Article Next").succeeds();
    assert_eq!(world.store().count("Next"), 9);
    world.assert_equal("Article", "Next");
}
