//! A note or a hint names the true cause and a step that works, and is absent where it does not apply.

use elysiactl::sandbox::sample_definition;
use serde_json::{Value, json};
use support::program::start;

use super::{filled, in_shell, send, shop};

/// The first text between backticks that begins with `start`.
#[track_caller]
fn quoted<'a>(text: &'a str, start: &str) -> &'a str {
    text.split('`')
        .find(|it| it.starts_with(start))
        .expect(text)
}

#[test]
fn the_patch_for_any_vector_in_the_place_of_the_unnamed_one_is_named_and_works() {
    let world = filled(&["Lamps"]);
    world.run("col backup Lamps --verify").with(0);
    let mut schema = sample_definition("Lamps");
    schema.as_object_mut().unwrap().remove("vectorizer");
    schema["vectorConfig"] =
        json!({"glow": {"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"}});
    world.store().restore(&shop().store().snapshot());
    world.store().create(&schema).unwrap();
    let status = world.run("status").with(13).stdout;
    let (write, merge) = (
        quoted(&status, "echo"),
        quoted(&status, "elysiactl col restore"),
    );
    for (flags, code) in [("--force", 14), ("--force-schema --dry-run", 0)] {
        let ended = world.run(&format!("col restore --latest Lamps --merge {flags}"));
        ended
            .with(code)
            .assert_has(write)
            .assert_has("--schema-patch glow-vector.json");
    }
    let merged = start(in_shell(&world, &format!("{write} && {merge} --force")));
    merged.wait().with(0).assert_has("verified");
    assert_eq!(world.store().count("Lamps"), 10);
}

#[test]
fn a_merge_whose_texts_the_server_respells_names_a_patch_that_verifies() {
    let schema = |name: &str, time: &str, key: &str| -> Value {
        json!({"class": name, "vectorizer": "none", "properties": [
            {"name": "time", "dataType": [time]},
            {"name": "box", "dataType": ["object"], "nestedProperties": [{"name": "key", "dataType": [key]}]},
        ]})
    };
    let world = shop();
    world
        .store()
        .create(&schema("Log", "text", "text"))
        .unwrap();
    let properties = json!({"time": "2024-01-01T10:00:00.110Z", "box": {"key": "ab".repeat(16)}});
    send(
        &world,
        "POST",
        "objects",
        &json!({"class": "Log", "properties": properties}),
    );
    world.run("col backup Log").with(0);
    for (verb, name, other_way) in [
        ("restore --latest Log --name", "Restored", "--name <NEW>"),
        ("copy Log", "Copied", "name another target"),
    ] {
        world.store().create(&schema(name, "date", "uuid")).unwrap();
        let merge = format!("col {verb} {name} --merge --force-schema --verify --force");
        let ended = world.run(&merge).with(13);
        ended
            .assert_has("the server respells")
            .assert_has(other_way);
        std::fs::write(
            world.at("types.json"),
            quoted(&ended.words(), "{\"properties"),
        )
        .unwrap();
        let patched = world.run(&format!("{merge} --schema-patch types.json"));
        assert!(!patched.with(0).has("respells"));
    }
}
