//! Merges of files that lack properties or vectors, or whose texts were edited.

use elysiactl::sandbox::Settings;
use serde_json::{Value, json};
use support::program::{Exit, World};

use super::scene::id;

const MODULE: &str = "text2vec-ollama";

/// A server without collections, and `birds.json` with one object.
fn birds(vectorizer: &str, vector: &Value) -> World {
    let world = World::new(Settings {
        modules: vec![MODULE.to_owned()],
        ..Settings::default()
    });
    let properties = ["name", "state"].map(|name| json!({"name": name, "dataType": ["text"]}));
    let schema = json!({"class": "Bird", "vectorizer": vectorizer, "properties": properties});
    let object =
        json!({"id": id(1), "properties": {"name": "wren", "state": "seen"}, "vector": vector});
    std::fs::write(
        world.at("birds.json"),
        json!({"schema": schema, "objects": [object]}).to_string(),
    )
    .unwrap();
    world
}

#[test]
fn some_columns_of_a_table_erase_no_others() {
    let world = birds("none", &json!([1, 0]));
    world.run("col restore birds.json").succeeds();
    let before = world.store().dump("Bird");
    for (number, code) in [(1, Exit::Incompatible), (2, Exit::Done)] {
        std::fs::write(
            world.at("states.csv"),
            format!("id,state\n{},ringed\n", id(number)),
        )
        .unwrap();
        world
            .run("col restore states.csv --name Bird --merge --property state --force --verify")
            .exits(code);
        assert_eq!(world.store().dump("Bird")[0], before[0]);
        assert_eq!(world.store().count("Bird"), number as usize);
    }
}

#[test]
fn an_edited_text_does_not_keep_its_vector_in_silence() {
    let world = birds(MODULE, &json!([1, 0]));
    world.run("col restore birds.json").succeeds();
    let archive = world
        .path()
        .join(world.run("col backup Bird -o out").succeeds().path());
    std::fs::write(
        world.at("e.json"),
        std::fs::read_to_string(archive)
            .unwrap()
            .replace("wren", "rook"),
    )
    .unwrap();
    world.run("col verify e.json --reseal").succeeds();
    let merge = "col restore e.json --merge --force";
    let old = world.store().dump("Bird");
    world
        .run(&format!("{merge} --dry-run"))
        .succeeds()
        .assert_has_words("the archive was edited");
    world.run(&format!("{merge} --revectorize")).succeeds();
    assert_ne!(world.store().dump("Bird")[0].vector, old[0].vector);
    world
        .run(&format!("{merge} --revectorize --skip-vectors"))
        .succeeds()
        .assert_has_words("no vectors were computed for 1 equal object");
}

#[test]
fn an_empty_collection_loses_no_vectors() {
    for vectorizer in ["none", MODULE] {
        let world = birds(vectorizer, &Value::Null);
        world.run("col restore birds.json --skip-data").succeeds();
        let ended = world
            .run("col restore birds.json --merge --revectorize --force")
            .succeeds();
        assert!(!ended.stderr.contains("lose their"), "{ended:#?}");
    }
}
