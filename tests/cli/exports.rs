//! What other tools export: definitions of the Python client, several collections in one document, data sets in folders.

use elysiactl::sandbox::Settings;
use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

fn id(number: u32) -> String {
    format!("00000000-0000-4000-8000-{number:012}")
}

fn world_with(files: &[(&str, String)]) -> World {
    let world = World::new(Settings::default());
    for (name, text) in files {
        let path = world.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }
    world
}

fn class(name: &str, data_type: &str) -> Value {
    json!({"class": name, "properties": [{"name": "size", "dataType": [data_type]}]})
}

fn ids(world: &World, name: &str) -> Vec<String> {
    world
        .store()
        .dump(name)
        .iter()
        .map(|it| it.id.to_string())
        .collect()
}

fn with_named_vector(index: &Value) -> Value {
    let mut definition = class("Herb", "int");
    definition["vectorConfig"] = json!({"default": {"vectorizer": {"none": {}}, "vectorIndexType": "hnsw", "vectorIndexConfig": index}});
    definition
}

#[test]
fn a_definition_of_the_python_client_keeps_its_distance() {
    let mut definition = with_named_vector(&json!({"distanceMetric": "dot"}));
    definition["invertedIndexConfig"] =
        json!({"indexNullState": false, "indexPropertyLength": false, "indexTimestamps": false});
    let document = json!({"schema": definition, "objects": []});
    for line in ["col create d.json", "col restore a.json --verify"] {
        let world = world_with(&[
            ("d.json", definition.to_string()),
            ("a.json", document.to_string()),
        ]);
        world.run(line).succeeds();
        let made = world.store().definition("Herb").unwrap();
        assert_eq!(
            made["vectorConfig"]["default"]["vectorIndexConfig"]["distance"],
            "dot"
        );
    }
}

#[test]
fn a_setting_that_the_server_drops_is_no_success() {
    let mut definition = class("Herb", "int");
    definition["vectorIndexConfig"] = json!({"metric": "dot"});
    let world = world_with(&[("d.json", definition.to_string())]);
    world
        .run("col create d.json")
        .exits(Exit::Incompatible)
        .assert_says("/vectorIndexConfig/metric");
}

/// Two herbs and a grass, whose property has another type.
fn plants() -> ([Value; 3], Value) {
    let object = |class: &str, number, size: Value| json!({"class": class, "id": id(number), "properties": {"size": size}});
    let objects = [
        object("Herb", 1, json!(1)),
        object("Herb", 2, json!(2)),
        object("Grass", 3, json!("tall")),
    ];
    (
        objects,
        json!({"classes": [class("Herb", "int"), class("Grass", "text")]}),
    )
}

#[test]
fn the_class_of_objects_counts_before_the_name_of_their_list() {
    let ([moss, fern, reed], schema) = plants();
    for (document, restored, code, words) in [
        (
            json!({"herbs": [moss, fern], "grasses": [reed]}),
            2,
            Exit::Done,
            "left out: `Grass`",
        ),
        (
            json!({"objects": [moss], "deleted": [fern]}),
            1,
            Exit::Incomplete,
            "not restored: `deleted`",
        ),
    ] {
        let world = world_with(&[
            ("a.json", document.to_string()),
            ("s.json", schema.to_string()),
        ]);
        world
            .run("col restore a.json --schema s.json --name Herb")
            .exits(code)
            .assert_says(words);
        assert_eq!(ids(&world, "Herb"), [id(1), id(2)][..restored]);
    }
}

#[test]
#[ignore = "thorough"]
fn a_document_with_several_collections_is_restored_whole() {
    let ([moss, fern, reed], schema) = plants();
    let bare = |it: &Value| json!({"id": it["id"], "properties": it["properties"]});
    for (document, flags) in [
        (
            json!({"herbs": [moss, fern], "grasses": [reed]}),
            "--schema s.json",
        ),
        (json!([moss, reed, fern]), "--schema s.json"),
        (
            json!({"schema": schema, "object_count": 3, "objects": [moss, reed, fern]}),
            "",
        ),
        (
            json!({"schema": schema, "collections": {"Herb": [bare(&moss), bare(&fern)], "Grass": [bare(&reed)]}}),
            "",
        ),
    ] {
        let world = world_with(&[
            ("a.json", document.to_string()),
            ("s.json", schema.to_string()),
        ]);
        let line = format!("col restore a.json {flags} --verify --batch-size 1 --workers 1");
        world.run(&line).succeeds();
        world.run_killed(
            &format!("{line} --name-suffix 2"),
            3,
            ("POST", "/v1/batch/objects"),
            Moment::Before,
        );
        world
            .run(&format!("jobs resume {}", world.unfinished().unwrap()))
            .succeeds();
        for suffix in ["", "2"] {
            assert_eq!(ids(&world, &format!("Herb{suffix}")), [id(1), id(2)]);
            assert_eq!(ids(&world, &format!("Grass{suffix}")), [id(3)]);
        }
    }
}

#[test]
fn an_object_without_a_known_collection_is_not_passed_over() {
    let ([moss, mut fern, reed], schema) = plants();
    for (class, code, words) in [
        (json!("Tree"), Exit::Incomplete, "`Tree` (1)"),
        (Value::Null, Exit::Incompatible, "several collections"),
    ] {
        fern["class"] = class;
        let world = world_with(&[(
            "a.json",
            json!({"schema": schema, "objects": [moss, fern, reed]}).to_string(),
        )]);
        world
            .run("col restore a.json")
            .exits(code)
            .assert_says(words);
    }
}

#[test]
#[ignore = "thorough"]
fn a_vector_that_is_given_twice_is_stored_once() {
    let vectors = json!({"default": [1.0, 0.0]});
    for definition in [with_named_vector(&json!({})), class("Herb", "int")] {
        let once = json!([{"id": id(1), "properties": {"size": 1}, "vector": vectors}]);
        let flat = json!([{"uuid": id(1), "size": 1, "vector": [1, 0], "vectors": vectors}]);
        let nested =
            json!([{"id": id(1), "properties": {"size": 1}, "vector": [1, 0], "vectors": vectors}]);
        let other = json!([{"uuid": id(1), "size": 1, "vector": [0, 1], "vectors": vectors}]);
        let stored = [(once, 0), (flat, 0), (nested, 0), (other, 14)].map(|(document, code)| {
            let world = world_with(&[
                ("a.json", document.to_string()),
                ("s.json", definition.to_string()),
            ]);
            world
                .run("col restore a.json --schema s.json --flat --verify")
                .exits_with_code(code);
            (code == 0).then(|| world.store().dump("Herb"))
        });
        assert!(stored[0] == stored[1] && stored[0] == stored[2]);
    }
}

#[test]
fn the_data_folder_of_a_server_is_named() {
    let world = world_with(
        &[
            "data/schema.db",
            "data/raft/raft.db",
            "data/herb/x/indexcount",
        ]
        .map(|it| (it, String::new())),
    );
    for command in ["restore", "verify"] {
        world
            .run(&format!("col {command} ./data"))
            .exits(Exit::Incompatible)
            .assert_says("the data folder of a Weaviate server");
    }
}

#[test]
fn tables_in_subfolders_beside_metadata_are_restored() {
    for (metadata, second, code) in [
        ("set/metadata.json", "set/b/c/1.csv", Exit::Done),
        ("set/VDF_META.json", "set/a/2.csv", Exit::Done),
        ("set/README.md", "set/old/objects/1.csv", Exit::Incompatible),
        (
            "set/README.md",
            "set/a/_delta_log/1.csv",
            Exit::Incompatible,
        ),
    ] {
        let table = |number| format!("id,size\n{},{number}\n", id(number));
        let world = world_with(&[
            (
                metadata,
                json!({"name": "herbs", "dimensions": 4}).to_string(),
            ),
            ("set/a/1.csv", table(1)),
            (second, table(2)),
            ("s.json", class("Herb", "int").to_string()),
        ]);
        world
            .run("col restore ./set --schema s.json --verify")
            .exits(code);
        if code == Exit::Done {
            assert_eq!(ids(&world, "Herb"), [id(1), id(2)]);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn cells_that_are_read_as_empty_are_counted() {
    let rows = (1..)
        .zip(["7", "n/a", "", "NaN"])
        .map(|(number, cell)| format!("{},{cell}\n", id(number)));
    let table = format!("id,size\n{}", Vec::from_iter(rows).concat());
    for data_type in ["int", "text"] {
        let world = world_with(&[
            ("a.csv", table.clone()),
            ("s.json", class("Herb", data_type).to_string()),
        ]);
        for flags in ["--schema s.json", "--name Herb --merge --force"] {
            let ended = world.run(&format!("col restore a.csv {flags}")).succeeds();
            let is_noted = ended
                .stderr
                .contains("2 cells read as empty, such as `n/a` in line 3: `size` (2)");
            assert_eq!(is_noted, data_type == "int", "{ended:#?}");
        }
    }
}
