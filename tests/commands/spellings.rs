//! The server's filter finds an id only as its writer spelled it. That causes no false repair and no slow clear.

use elysiactl::sandbox::{Rule, Settings, When, sample_id};
use serde_json::json;
use support::program::World;
use uuid::Uuid;

const OBJECTS: usize = 24;
/// The number of spellings for which a filter asks.
pub const COMMON_SPELLINGS: usize = 4;

/// One of seven spellings of an id, of which the common ones come first.
pub fn spelled(id: Uuid, spelling: usize) -> String {
    match spelling {
        0 => id.to_string(),
        1 => id.to_string().to_uppercase(),
        2 => id.simple().to_string(),
        3 => id.simple().to_string().to_uppercase(),
        4 => id.braced().to_string(),
        5 => id.urn().to_string(),
        _ => id.to_string().replace('a', "A").replace('b', "B"),
    }
}

/// The collection `Doc` with ids in the common spellings.
fn scene(has_vectors: bool) -> World {
    let world = World::new(Settings::default());
    let schema = json!({"class": "Doc", "vectorizer": "none", "properties": [{"name": "title", "dataType": ["text"]}]});
    world.store().create(&schema).unwrap();
    let object = |at| {
        let id = spelled(sample_id("Doc", 1, at), at % COMMON_SPELLINGS);
        let vector = has_vectors.then_some([10, at]);
        json!({"class": "Doc", "id": id, "properties": {"title": "text"}, "vector": vector})
    };
    let body = json!({"objects": Vec::from_iter((0..OBJECTS).map(object))});
    support::post(world.sandbox.addr(), "/v1/batch/objects", &body.to_string());
    assert_eq!(world.store().count("Doc"), OBJECTS);
    world
        .store()
        .advance_clock(std::time::Duration::from_mins(1));
    world
}

#[test]
fn checks_and_merges_find_every_common_spelling_and_write_nothing() {
    for world in [scene(true), scene(false).over_rest()] {
        world.run("col check Doc").succeeds();
        world.run("col backup Doc").succeeds();
        for flags in ["--merge --on-conflict skip", "--replace"] {
            world
                .run(&format!("col restore latest {flags} --force"))
                .succeeds();
        }
        assert_eq!(world.sandbox.count("PATCH", ""), 0);
        assert_eq!(world.sandbox.count("POST", "/v1/batch/objects"), 1);
    }
}

#[test]
fn a_clear_deletes_every_common_spelling_in_batches() {
    let world = scene(true);
    world.run("col clear Doc --method by-id --force").succeeds();
    assert_eq!(world.store().count("Doc"), 0);
    assert_eq!(world.sandbox.count("DELETE", "/v1/objects/"), 0);
}

#[test]
fn a_clear_divides_a_filter_that_is_too_large_for_a_gateway() {
    let world = scene(true);
    let refusal = Rule::new(
        "DELETE",
        "/v1/batch/objects",
        When::Nth(1..=2),
        support::status(413),
    );
    world.sandbox.faults().add(refusal);
    world.run("col clear Doc --method by-id --force").succeeds();
    assert_eq!(world.store().count("Doc"), 0);
}
