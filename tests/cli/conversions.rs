//! Copies whose target does not simply get what the source lists.

use elysiactl::sandbox::Settings;
use serde_json::{Value, json};
use support::post;
use support::program::World;

const MOVE: &str = "col copy Old New --block-writes --switch-alias Current --drain 1ms --verify";

/// A server with the collection `Old`, which has one object for each of `objects`, and the alias `Current`.
fn world(definition: &Value, objects: &[Value]) -> World {
    let world = World::new(Settings {
        ttl_schedule: true,
        ..Settings::default()
    });
    post(world.sandbox.addr(), "/v1/schema", &definition.to_string());
    for properties in objects {
        let object = json!({"class": "Old", "properties": properties, "vector": [0.5, 1]});
        post(world.sandbox.addr(), "/v1/objects", &object.to_string());
    }
    assert_eq!(world.store().count("Old"), objects.len());
    world.store().add_alias("Current", "Old");
    world
}

fn property(name: &str, kind: &str) -> Value {
    json!({"name": name, "dataType": [kind]})
}

#[test]
fn a_move_into_other_types_and_a_named_vector_switches_the_alias() {
    let world = world(
        &json!({"class": "Old", "properties": [property("doc", "uuid"), property("chunk", "number")]}),
        &[json!({"doc": "3f2b8c1e-5a47-4d09-9b6e-0c1d2e3f4a5b", "chunk": 1})],
    );
    let patch = json!({
        "properties": [property("doc", "text"), property("chunk", "int")],
        "vectorConfig": {"default": {"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"}},
        "vectorizer": null, "vectorIndexType": null, "vectorIndexConfig": null,
    });
    std::fs::write(world.at("patch.json"), patch.to_string()).unwrap();
    world
        .run(&format!("{MOVE} --schema-patch patch.json"))
        .with(0);
    assert_eq!(world.store().count("New"), 1);
    assert_eq!(world.store().aliases()["Current"], "New");
}

#[test]
fn a_copy_leaves_out_expired_objects_and_counts_them() {
    let lifetime =
        json!({"enabled": true, "deleteOn": "ends", "defaultTtl": 0, "filterExpiredObjects": true});
    let definition = json!({"class": "Old", "properties": [property("ends", "date")], "objectTtlConfig": lifetime});
    let ends = |year: u32| json!({"ends": format!("{year}-01-01T00:00:00Z")});
    for words in ["col copy Old New --verify", MOVE] {
        let world = world(
            &definition,
            &[ends(2001), ends(2002), ends(2999), json!({})],
        );
        let ended = world.run(words).with(0);
        assert!(ended.stderr.contains("2 expired objects"), "{ended:#?}");
        assert!(!ended.stderr.contains("warning"), "{ended:#?}");
        assert_eq!(world.store().count("New"), 2);
    }
}
