//! A slow batch gets its time before the backup and is stored after the read.

use elysiactl::sandbox::{Fault, Rule, Store, When};
use support::program::{Exit, World};
use uuid::Uuid;

const NAME: &str = "Article";
const NIGHT: &str = "col backup Article -o b --resume --verify --batch-size 40 --workers 1";
const PAGES: (&str, &str) = ("GET", "/v1/objects?class=Article&limit=40&");
/// The first page of each listing and comparison.
const CHECKS: (&str, &str) = ("GET", "/v1/objects?class=Article&limit=100&");

/// Objects 101 to 160, each a minute old.
fn world() -> World {
    let world = World::with_objects(1);
    let first = world.store().dump(NAME).remove(0);
    (101..=160).for_each(|id| land(world.store(), id, 60));
    world.store().put(NAME, "", first.id, None);
    world
}

/// Stores an object whose time is this number of seconds ago.
fn land(store: &Store, id: u128, age: i64) {
    let any = store.dump(NAME).remove(0);
    let mut object = (*store.object(NAME, "", any.id).unwrap()).clone();
    object.created = jiff::Timestamp::now().as_millisecond() - age * 1_000;
    object.updated = object.created;
    object.properties = format!(r#"{{"title":"{age}"}}"#).into();
    store.put(NAME, "", Uuid::from_u128(id), Some(object));
}

fn land_at(world: &World, number: u64, kind: (&str, &str), id: u128, age: i64) {
    let store = world.store().clone();
    world.at_request(number, kind, move || land(&store, id, age));
}

#[track_caller]
fn assert_verified(world: &World, is_repeated: bool) {
    let ended = world.run(NIGHT).succeeds();
    assert_eq!(
        ended.stderr.contains("read again"),
        is_repeated,
        "{ended:#?}"
    );
    assert_eq!((world.archives("b").len(), world.hidden("b")), (1, vec![]));
    assert!(
        world
            .run("backups ls --from b")
            .stdout
            .contains(" verified")
    );
}

#[test]
#[ignore = "thorough"]
fn counts_and_versions_show_that_a_write_was_late() {
    for (number, kind, id) in [(2, PAGES, 1), (1, CHECKS, 1), (1, CHECKS, 101)] {
        let world = world();
        land_at(&world, number, kind, id, 300);
        assert_verified(&world, false);
    }
}

#[test]
fn the_second_attempt_has_evidence_although_writes_spoil_the_counts() {
    let world = world();
    // Each attempt has three pages, and one write lands on either side of its cursor.
    for (page, id) in [(2, 1), (2, 201), (5, 2), (5, 202)] {
        land_at(&world, page, PAGES, id, 300);
    }
    assert_verified(&world, true);
}

#[test]
fn an_archive_that_differs_without_an_explanation_is_replaced() {
    let world = world();
    land_at(&world, 1, CHECKS, 1, 3_600);
    assert_verified(&world, true);
}

#[test]
fn recent_objects_that_are_missed_twice_do_not_pass_for_late_ones() {
    let world = world();
    world.sandbox.faults().add(Rule::new(
        PAGES.0,
        PAGES.1,
        When::Every(2),
        Fault::ShortPage(0),
    ));
    let ended = world.run(NIGHT).exits(Exit::Difference);
    assert!(
        ended.stderr.contains("20 objects that existed before"),
        "{ended:#?}"
    );
}
