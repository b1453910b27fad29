//! Objects with members that their schema does not declare: what a backup has verified, a restore accepts.

use elysiactl::sandbox::{Object, Settings, sample_definition};
use serde_json::{Value, json};
use support::program::{Exit, World};

/// `Article` has 40 objects and a nested property, so it is read over REST.
fn world() -> World {
    let world = World::new(Settings::default());
    let mut definition = sample_definition("Article");
    let nested = json!([{"name": "source", "dataType": ["text"]}]);
    let meta = json!({"name": "meta", "dataType": ["object"], "nestedProperties": nested});
    definition["properties"].as_array_mut().unwrap().push(meta);
    definition["invertedIndexConfig"] = json!({"indexTimestamps": true});
    world.store().create(&definition).unwrap();
    world.store().fill("Article", 40, 4, 1);
    world
}

/// Changes the first objects behind the back of the server, which keeps their times.
fn change(world: &World, objects: usize, change: impl Fn(&mut Object)) {
    for found in world.store().dump("Article").iter().take(objects) {
        let mut object = Object::clone(&world.store().object("Article", "", found.id).unwrap());
        change(&mut object);
        world.store().put("Article", "", found.id, Some(object));
    }
}

fn add_members(world: &World, objects: usize, members: &Value) {
    change(world, objects, |object| {
        let mut properties: Value = serde_json::from_str(&object.properties).unwrap();
        for (name, value) in members.as_object().unwrap() {
            properties[name] = value.clone();
        }
        object.properties = properties.to_string().into();
    });
}

fn properties(world: &World, collection: &str) -> Vec<String> {
    let objects = world.store().dump(collection).into_iter();
    objects.map(|it| it.properties).collect()
}

fn assert_same_schema(world: &World, copy: &str) {
    let of = |name| world.store().definition(name).unwrap()["properties"].clone();
    assert_eq!(of(copy), of("Article"));
}

#[test]
fn time_stamps_that_the_server_has_stored_are_no_properties() {
    let world = world();
    let clean = properties(&world, "Article");
    let stamps = json!({"_creationTimeUnix": 1, "_lastUpdateTimeUnix": 2});
    add_members(&world, 3, &stamps);
    let saved = world.run("col backup Article -o out --verify").succeeds();
    assert!(!saved.stderr.contains("warning"), "{saved:#?}");
    let archive = saved.path().display().to_string();
    world
        .run(&format!("col restore {archive} --name Restored --verify"))
        .succeeds();
    world.run("col copy Article Copied --verify").succeeds();
    for copy in ["Restored", "Copied"] {
        assert_eq!(properties(&world, copy), clean);
        assert_same_schema(&world, copy);
        world.run(&format!("col diff Article {copy}")).succeeds();
    }
}

#[test]
fn time_stamps_in_a_stored_archive_are_no_properties_and_keep_their_checksums() {
    let world = world();
    let clean = properties(&world, "Article");
    let saved = world.run("col backup Article -o out --format json");
    let path = world.path().join(saved.succeeds().path());
    let text = std::fs::read_to_string(&path).unwrap();
    let stamped = text.replace(r#""body":"#, r#""_creationTimeUnix":1,"body":"#);
    assert_ne!(stamped, text);
    std::fs::write(&path, stamped).unwrap();
    let archive = path.display();
    world
        .run(&format!("col verify {archive} --reseal"))
        .succeeds();
    world.run(&format!("col verify {archive}")).succeeds();
    world
        .run(&format!("col restore {archive} --name Copy --verify"))
        .succeeds();
    assert_eq!(properties(&world, "Copy"), clean);
    assert_same_schema(&world, "Copy");
}

#[test]
fn a_declared_property_with_the_name_of_a_time_stamp_is_data() {
    let world = World::new(Settings::default());
    let mut definition = sample_definition("Article");
    let own = json!({"name": "_creationTimeUnix", "dataType": ["int"]});
    definition["properties"].as_array_mut().unwrap().push(own);
    world.store().create(&definition).unwrap();
    world.store().fill("Article", 5, 4, 1);
    add_members(&world, 5, &json!({"_creationTimeUnix": 7}));
    world.run("col backup Article -o out").succeeds();
    world
        .run("col restore latest --from out --name Copy")
        .succeeds();
    assert_eq!(properties(&world, "Copy"), properties(&world, "Article"));
}

#[test]
fn other_undeclared_members_are_announced_and_then_left_out() {
    for (format, reshape) in [("json", ""), ("jsonl", "--shards 1"), ("parquet", "")] {
        let world = world();
        add_members(&world, 3, &json!({"meta": {"source": "a"}}));
        let clean = properties(&world, "Article");
        add_members(&world, 3, &json!({"meta": {"source": "a", "lost": 1}}));
        add_members(&world, 2, &json!({"ghost": "x"}));
        let saved = world.run(&format!(
            "col backup Article -o out --verify --format {format}"
        ));
        let saved = saved.succeeds();
        for words in ["does not declare", "`ghost`", "`meta.lost`"] {
            assert!(saved.stderr.contains(words), "{saved:#?}");
        }
        let restore = format!("col restore latest --from out --name Copy --verify {reshape}");
        let restored = world.run(&restore).exits(Exit::Incomplete);
        for words in [
            "`ghost` is not in the schema: left out of 2 objects",
            "`meta.lost` is not in the schema: left out of 3 objects",
        ] {
            assert!(restored.stderr.contains(words), "{restored:#?}");
        }
        assert_eq!(properties(&world, "Copy"), clean, "{format}");
        assert_same_schema(&world, "Copy");
    }
}

#[test]
fn a_backup_announces_vectors_that_a_restore_rejects() {
    let world = world();
    change(&world, 1, |it| it.vector = Some([1.0, 2.0].into()));
    let saved = world.run("col backup Article -o out").succeeds();
    assert!(
        saved.stderr.contains("differ in the dimensions"),
        "{saved:#?}"
    );
    world
        .run("col restore latest --from out --name Copy")
        .exits(Exit::Incomplete);
    assert_eq!(world.store().count("Copy"), 39);
}
