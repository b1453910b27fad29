//! Backups that other programs have made, and files that arrive in parts, through a pipe or at another path.

use std::fs;
use std::path::Path;

use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

use super::{in_shell, printed};

/// A folder with the files of the Python layout's Parquet backup in `herbs`.
fn python_backup() -> World {
    let world = World::with_objects(3);
    let data =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/python-folder/Herb_2024-02-01");
    fs::create_dir(world.at("herbs")).unwrap();
    for name in ["metadata.json", "schema.json", "objects.parquet"] {
        fs::write(
            world.at(&format!("herbs/{name}")),
            fs::read(data.join(name)).unwrap(),
        )
        .unwrap();
    }
    world
}

fn schema(class: &str) -> Value {
    json!({"class": class, "vectorizer": "none", "properties": [{"name": "text", "dataType": ["text"]}]})
}

fn object(class: &str, number: u128) -> Value {
    let id = uuid::Uuid::from_u128(number).to_string();
    json!({"class": class, "id": id, "properties": {"text": id}, "vector": [number as f32, 1.0]})
}

fn write(world: &World, name: &str, value: &Value) {
    fs::write(world.at(name), format!("{value}\n")).unwrap();
}

#[test]
fn a_python_folder_restores_with_either_of_its_schemas() {
    for (missing, flags) in [
        (None, ""),
        (Some("schema"), ""),
        (Some("metadata"), ""),
        (None, "--schema herbs/schema.json"),
    ] {
        let world = python_backup();
        if let Some(name) = missing {
            fs::remove_file(world.at(&format!("herbs/{name}.json"))).unwrap();
        }
        let said = world
            .run(&format!("col restore herbs --verify {flags}"))
            .succeeds()
            .stderr;
        assert!(!said.contains("left out"), "{said}");
        assert_eq!(world.store().count("Herb"), 3);
        assert_eq!(
            world.store().definition("Herb").unwrap()["properties"][1]["dataType"],
            json!(["int"])
        );
    }
}

#[test]
fn a_folder_that_lacks_objects_or_its_manifest_is_no_success() {
    let world = python_backup();
    let mut described: Value =
        serde_json::from_slice(&fs::read(world.at("herbs/metadata.json")).unwrap()).unwrap();
    described["metadata"]["object_count"] = json!(4);
    write(&world, "herbs/metadata.json", &described);
    world
        .run("col restore herbs --name Short")
        .exits(Exit::Incomplete)
        .assert_has("says that it has 4");
    fs::remove_file(world.at("herbs/objects.parquet")).unwrap();
    world.run("col restore herbs").exits(Exit::Difference);
    described["metadata"]["options"]["include_data"] = json!(false);
    write(&world, "herbs/metadata.json", &described);
    world
        .run("col restore herbs")
        .succeeds()
        .assert_has("schema only");

    let ours = world
        .run("col backup Article --format parquet")
        .succeeds()
        .path();
    for (name, code) in [
        ("manifest.json", Exit::Difference),
        ("metadata.json", Exit::Incompatible),
    ] {
        fs::remove_file(world.path().join(&ours).join(name)).unwrap();
        world
            .run(&format!("col restore {} --name Copy", ours.display()))
            .exits(code);
    }
}

#[test]
fn replace_is_advised_only_where_it_is_accepted() {
    let world = World::with_objects(3);
    write(
        &world,
        "a.json",
        &json!({"schema": schema("Article"), "objects": [object("Article", 1)]}),
    );
    world.run("col backup Article -o whole").succeeds();
    world
        .run("col backup Article -o bare --skip-vectors")
        .succeeds();
    for (words, is_accepted) in [
        ("a.json", false),
        ("bare/*.json", false),
        ("whole/*.json --skip-references", false),
        ("whole/*.json", true),
    ] {
        let said = world
            .run(&format!("col restore {words}"))
            .exits(Exit::TargetRefused)
            .assert_has("--merge")
            .stderr
            .clone();
        assert_eq!(said.contains("--replace"), is_accepted, "{said}");
        let tried = world.run(&format!("col restore {words} --replace --dry-run"));
        assert_eq!(tried.code == Some(0), is_accepted, "{tried:#?}");
    }
}

#[test]
fn the_hint_for_parts_makes_one_job() {
    for words in ["parts", "parts/*.json", "parts/*.json --name Herb"] {
        let world = World::with_objects(0);
        write(&world, "schema.json", &schema("Herb"));
        fs::create_dir(world.at("parts")).unwrap();
        for number in 1..=3 {
            write(
                &world,
                &format!("parts/{number}.json"),
                &object("Herb", number),
            );
        }
        let said = world
            .run(&format!("col restore {words} --schema schema.json"))
            .stderr;
        let hinted = said
            .split('`')
            .find(|it| it.starts_with("cat "))
            .expect(&said);
        let line = format!("{hinted} --schema schema.json");
        support::program::start(in_shell(&world, &line))
            .wait()
            .succeeds();
        assert_eq!((world.store().count("Herb"), world.jobs().len()), (3, 1));
    }
}

#[test]
fn a_name_selects_among_the_classes_of_one_list() {
    let world = World::with_objects(0);
    let objects = [object("Herb", 1), object("Tool", 2), object("Tool", 3)];
    write(
        &world,
        "reply.json",
        &json!({"objects": objects, "totalResults": 3}),
    );
    write(
        &world,
        "both.json",
        &json!({"classes": [schema("Herb"), schema("Tool")]}),
    );
    write(&world, "tool.json", &schema("Tool"));
    for (flags, target) in [
        ("both.json --name Tool", "Tool"),
        ("tool.json --name Tool=Kit", "Kit"),
    ] {
        let ended = world.run(&format!("col restore reply.json --verify --schema {flags}"));
        ended
            .succeeds()
            .assert_has("left out: `Herb`")
            .assert_has("verified");
        assert_eq!(world.store().count(target), 2);
    }
    assert_eq!(world.store().definition("Herb"), None);

    // This file is about one collection, so the name only renames it.
    write(
        &world,
        "stray.json",
        &json!({"schema": schema("Tool"), "objects": objects}),
    );
    world
        .run("col restore stray.json --name Tool=Box")
        .exits(Exit::Incomplete)
        .assert_has("not restored: 1 object");
}

#[test]
fn a_pipe_that_is_named_like_a_file_leads_to_standard_input() {
    let world = World::with_objects(0);
    for verb in ["restore", "verify"] {
        let line = format!("echo '[]' | elysiactl col {verb} /dev/stdin");
        support::program::start(in_shell(&world, &line))
            .wait()
            .exits(Exit::Failed)
            .assert_has("pass `-`");
    }
}

#[test]
#[ignore = "thorough"]
fn a_restore_continues_with_an_archive_that_has_moved() {
    for is_ours in [true, false] {
        let world = World::with_objects(30);
        if is_ours {
            world.run("col backup Article -o usb").succeeds();
        } else {
            let objects = Vec::from_iter((1..=30).map(|it| object("Herb", it)));
            fs::create_dir(world.at("usb")).unwrap();
            write(
                &world,
                "usb/a.json",
                &json!({"schema": schema("Herb"), "objects": objects}),
            );
        }
        let name = world.archives("usb").remove(0);
        let restore = |folder| {
            format!("col restore {folder}/{name} --name Back --batch-size 5 --verify --resume")
        };
        world.run_killed(
            &restore("usb"),
            4,
            ("POST", "/v1/batch/objects"),
            Moment::Before,
        );
        fs::rename(world.at("usb"), world.at("usb1")).unwrap();

        let said = world
            .run(&restore("usb1"))
            .exits(Exit::TargetRefused)
            .assert_has("--use-archive")
            .stderr
            .clone();
        let said = world
            .run(&printed(&said, "jobs resume"))
            .exits(Exit::NotFound)
            .stderr;
        let hinted = printed(said.split_once("has moved").expect(&said).1, "jobs resume");
        if !is_ours {
            write(
                &world,
                "a.json",
                &json!({"schema": schema("Herb"), "objects": [object("Herb", 1)]}),
            );
            world
                .run(&hinted.replace("<FILE>", "a.json"))
                .exits(Exit::Mismatch);
        }
        world
            .run(&hinted.replace("<FILE>", &format!("usb1/{name}")))
            .succeeds()
            .assert_has("verified");
        assert_eq!(world.store().count("Back"), 30);
        world
            .run("jobs resume --help")
            .succeeds()
            .assert_has("has moved");
    }
}
