//! A note or a hint names the true cause and a step that works, and is absent where it does not apply.

use elysiactl::sandbox::{Activity, sample_definition, sample_id};
use rustix::process::Signal;
use serde_json::{Value, json};
use support::object_store::{ObjectStore, StoreFault};
use support::program::{Exit, World, start};

use super::{create_with_tenants, filled, in_shell, printed, send, shop};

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
    world.run("col backup Lamps --verify").succeeds();
    let mut schema = sample_definition("Lamps");
    schema.as_object_mut().unwrap().remove("vectorizer");
    schema["vectorConfig"] =
        json!({"glow": {"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"}});
    world.store().restore(&shop().store().snapshot());
    world.store().create(&schema).unwrap();
    let status = world.run("status").exits(Exit::Difference).stdout;
    let write = quoted(&status, "echo");
    let merge = quoted(&status, "elysiactl col restore");
    for (flags, code) in [
        ("--force", Exit::Incompatible),
        ("--force-schema --dry-run", Exit::Done),
    ] {
        let ended = world.run(&format!("col restore --latest Lamps --merge {flags}"));
        ended
            .exits(code)
            .assert_has(write)
            .assert_has("--schema-patch glow-vector.json");
    }
    let merged = start(in_shell(&world, &format!("{write} && {merge} --force")));
    merged.wait().succeeds().assert_has("verified");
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
    // A copy takes an object of the second in which it starts for a later change.
    world
        .store()
        .advance_clock(std::time::Duration::from_secs(5));
    world.run("col backup Log").succeeds();

    for (verb, name, other_way) in [
        ("restore --latest Log --name", "Restored", "--name <NEW>"),
        ("copy Log", "Copied", "name another target"),
    ] {
        world.store().create(&schema(name, "date", "uuid")).unwrap();
        let merge = format!("col {verb} {name} --merge --force-schema --verify --force");
        let ended = world.run(&merge).exits(Exit::Difference);
        ended
            .assert_has("the server respells")
            .assert_has(other_way);
        std::fs::write(
            world.at("types.json"),
            quoted(&ended.words(), "{\"properties"),
        )
        .unwrap();
        let patched = world.run(&format!("{merge} --schema-patch types.json"));
        assert!(!patched.succeeds().has("respells"));
    }
}

#[test]
fn only_a_clear_of_most_objects_but_not_all_names_the_repair() {
    for (index, deleted, is_noted) in [
        ("hnsw", 5, false),
        ("hnsw", 6, true),
        ("hnsw", 10, false),
        ("flat", 6, false),
    ] {
        let world = shop();
        let mut schema = sample_definition("Lamps");
        schema["vectorIndexType"] = json!(index);
        world.store().create(&schema).unwrap();
        world.store().fill("Lamps", 10, 4, 1);
        let ids = Vec::from_iter((0..deleted).map(|nth| sample_id("Lamps", 1, nth).to_string()));
        std::fs::write(world.at("ids"), ids.join("\n")).unwrap();
        let ended = world.run("col clear Lamps --ids @ids --force").succeeds();
        assert_eq!(ended.has("col check Lamps --repair"), is_noted, "{ended:?}");
    }
}

#[test]
fn the_repair_after_a_clear_reaches_its_inactive_tenant() {
    let world = shop();
    create_with_tenants(&world, "Shop", &["north", "south"]);
    world.store().set_activity("Shop", "north", Activity::Cold);
    let ids = [0, 1].map(|nth| sample_id("Shop", 1, nth).to_string());
    std::fs::write(world.at("ids"), ids.join("\n")).unwrap();
    let ended =
        world.run("col clear Shop --ids @ids --tenant north,south --activate-tenants --force");
    let repair = printed(
        &ended.succeeds().words(),
        "col check Shop --repair --tenant 'north,south' --activate-tenants",
    );
    world.run(&format!("{repair} --force")).succeeds();
}

#[test]
fn an_id_that_cannot_be_derived_is_not_answered_with_derive_ids() {
    let world = shop();
    std::fs::write(
        world.at("schema.json"),
        sample_definition("Hive").to_string(),
    )
    .unwrap();
    for id in [json!({"$oid": "65a0"}), json!([1, 2])] {
        std::fs::write(
            world.at("hives.jsonl"),
            format!("{}\n", json!({"_id": id, "title": "roof"})),
        )
        .unwrap();
        let ended = world.run(
            "col restore hives.jsonl --schema schema.json --flat --id-column _id --derive-ids",
        );
        ended.assert_says("an id must be a text or a number");
        assert!(!ended.exits(Exit::Incompatible).has("pass --derive-ids"));
    }
}

#[test]
#[ignore = "thorough"]
fn a_signal_during_a_slow_download_does_not_blame_the_store() {
    let world = filled(&["Lamps"]);
    let store = ObjectStore::start();
    let start_with_store = |words: &str| {
        let mut command = world.command(words);
        command.envs(store.environment());
        start(command)
    };
    start_with_store("col backup Lamps --format jsonl -o s3://bucket/a")
        .wait()
        .succeeds();
    let (arrived, arrival) = std::sync::mpsc::channel();
    store.fail(move |method, path| {
        let is_download = method.as_str() == "GET" && path.contains("/objects/part-");
        (is_download && arrived.send(()).is_ok()).then_some(StoreFault::Silence)
    });
    let running = start_with_store("col restore --latest Lamps --name Back --from s3://bucket/a");
    arrival
        .recv_timeout(std::time::Duration::from_secs(60))
        .unwrap();
    running.signal(Signal::INT);
    running
        .wait()
        .exits(Exit::Interrupted)
        .assert_says("interrupted while waiting for the object store");
}

#[test]
fn only_a_backup_of_typed_names_notes_the_referenced_collections_that_it_leaves_out() {
    let world = filled(&["Author"]);
    let properties = [("by", "Author"), ("editor", "Author"), ("next", "Book")]
        .map(|(name, target)| json!({"name": name, "dataType": [target]}));
    world
        .store()
        .create(&json!({"class": "Book", "properties": properties}))
        .unwrap();
    let profile = format!(
        "[profile.default]\nurl = \"{}\"\n[profile.default.backup]\noutput = \"~/b\"\ncollections = [\"Book\"]",
        world.sandbox.url()
    );
    std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
    std::fs::write(world.at("config/elysiactl/config.toml"), profile).unwrap();
    for (words, notes) in [
        ("backup book", 1),
        ("backup Book --dry-run", 1),
        ("backup", 0),
        ("backup Book,author --dry-run", 0),
        ("backup Book --with-references --dry-run", 0),
        ("backup Book --exclude Author --dry-run", 0),
        ("backup B* --dry-run", 0),
        ("backup --all --dry-run", 0),
        ("clear Book --backup-to safe --force", 0),
    ] {
        let said = world.run(&format!("col {words}")).succeeds().stderr;
        let found = said.matches("note: `Book` refers to `Author`, which");
        assert_eq!(found.count(), notes, "{words}: {said}");
    }
}

#[test]
fn a_resumed_clear_says_that_it_checks_its_archive_from_the_start() {
    let world = World::with_objects(30);
    let clear = "col clear Article --method by-id --backup-to safe --force --resume";
    let running = world.start_held(clear, 1, ("DELETE", "/v1/batch/objects"));
    running.signal(Signal::KILL);
    running.wait();
    world.sandbox.faults().clear();
    world
        .run(clear)
        .succeeds()
        .assert_says("note: checking `")
        .assert_says("` from its start\n");
}
