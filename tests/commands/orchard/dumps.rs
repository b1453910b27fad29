//! Files that export scripts write: one for each collection, with ids as references.

use elysiactl::sandbox::Settings;
use serde_json::{Value, json};
use support::program::{Exit, World};

use super::{file, orchard, properties};

const GROWER: &str = "00000000-0000-4000-8000-000000000001";

#[test]
fn files_that_are_named_after_several_collections_are_not_mixed() {
    let world = World::new(Settings::default());
    let dump = file("dump");
    let schema = file("fruit.schema.json");
    for name in ["", "--name Pear"] {
        let refused = world.run(&format!("col restore {dump} --schema {schema} {name}"));
        refused
            .exits(Exit::Incompatible)
            .assert_has_words("pass each file");
        assert_eq!(world.store().collections(), [""; 0]);
    }
    let each =
        format!("col restore {dump}/Pear.jsonl {dump}/Plum.jsonl --schema {schema} --verify");
    world.run(&each).succeeds();
    assert_eq!(properties(&world, "Pear"), [r#"{"name":"bosc"}"#]);
    assert_eq!(properties(&world, "Plum"), [r#"{"name":"damson"}"#]);
}

#[track_caller]
fn assert_first_refers_to_grower(world: &World, name: &str) {
    let first: Value = properties(world, name)[0].parse().unwrap();
    let beacon = format!("weaviate://localhost/Grower/{GROWER}");
    assert_eq!(first["grower"][0]["beacon"], beacon, "{first}");
}

#[test]
fn an_id_is_a_reference_if_its_property_has_one_target() {
    let world = orchard("growers");
    let trees = file("trees.csv");
    let schema = file("tree.schema.json");
    world
        .run(&format!("col restore {trees} --schema {schema} --verify"))
        .succeeds();
    assert_first_refers_to_grower(&world, "Tree");

    let schema = |targets| json!({"class": "Bush", "properties": [{"name": "name", "dataType": ["text"]}, {"name": "grower", "dataType": targets}]});
    std::fs::write(
        world.at("two.json"),
        schema(json!(["Grower", "Tree"])).to_string(),
    )
    .unwrap();
    let refused = world.run(&format!("col restore {trees} --schema two.json"));
    refused
        .exits(Exit::Incompatible)
        .assert_has_words(r#"[{"beacon": "weaviate://localhost/Grower/UUID"}]"#);

    let objects = json!([{"id": GROWER, "properties": {"grower": [GROWER]}}]);
    let document = json!({"schema": schema(json!(["Grower"])), "objects": objects});
    std::fs::write(world.at("bushes.json"), document.to_string()).unwrap();
    world.run("col restore bushes.json --verify").succeeds();
    assert_first_refers_to_grower(&world, "Bush");
}
