//! A target gets the vectors that its source has: none for a collection without a vector, and not one that is being
//! dropped. An index that the target's server refuses gets a patch that works.

use elysiactl::sandbox::{Activity, Settings, sample_id};
use serde_json::{Value, json};
use support::program::{Ended, Exit, World};

const NOTE: &str = "vector `old` is left out, because it was dropped in the source";

fn server(version: &str) -> World {
    World::new(Settings {
        version: version.to_owned(),
        ..Settings::default()
    })
}

fn send(world: &World, method: &str, path: &str, body: &Value) {
    let path = format!("/v1/{path}");
    let reply = support::send(world.sandbox.addr(), method, &path, &body.to_string());
    assert!(
        reply.starts_with("HTTP/1.1 200") && !reply.contains("FAILED"),
        "{reply}"
    );
}

fn write(world: &World, name: &str, content: &Value) {
    std::fs::write(world.path().join(name), content.to_string()).unwrap();
}

/// Backs up `Doc`, and moves the archive to `doc.json`.
fn back_up(world: &World) {
    world.run("col backup Doc --activate-tenants").succeeds();
    let archive = world
        .path()
        .join("backups")
        .join(&world.archives("backups")[0]);
    std::fs::rename(archive, world.path().join("doc.json")).unwrap();
}

fn bare_schema() -> Value {
    json!({"class": "Doc", "properties": [{"name": "title", "dataType": ["text"]}]})
}

/// The collection `Doc` with three objects and without a vector index.
fn without_vector() -> World {
    let world = World::new(Settings::default());
    send(&world, "POST", "schema", &bare_schema());
    let object =
        |at| json!({"class": "Doc", "id": sample_id("Doc", 1, at), "properties": {"title": "a"}});
    let objects = json!({"objects": Vec::from_iter((0..3).map(object))});
    send(&world, "POST", "batch/objects", &objects);
    assert!(!has_unnamed_index(&world, "Doc"));
    world
}

fn has_unnamed_index(world: &World, name: &str) -> bool {
    world.store().definition(name).unwrap()["vectorIndexType"].is_string()
}

#[test]
fn a_collection_without_a_vector_gets_none() {
    let world = without_vector();
    back_up(&world);
    for (name, command) in [
        ("Restored", "col restore doc.json --name Restored --verify"),
        ("Created", "col create doc.json --name Created"),
        ("Copied", "col copy Doc Copied --verify"),
        ("Standby", "col copy Doc Standby --sync"),
        ("Standby", "col copy Doc Standby --sync"),
    ] {
        assert!(!world.run(command).succeeds().has("warning"), "{command}");
        assert!(!has_unnamed_index(&world, name), "{command}");
    }
    world.run("col diff Doc Restored").succeeds();
}

#[test]
fn a_clear_recreates_a_collection_without_a_vector() {
    let world = without_vector();
    world
        .run("col clear Doc --method recreate --force")
        .succeeds();
    assert_eq!(world.store().count("Doc"), 0);
    assert!(!has_unnamed_index(&world, "Doc"));
}

#[test]
fn a_bare_schema_that_no_job_has_read_from_a_server_gets_an_index() {
    let world = without_vector();
    back_up(&world);
    write(&world, "schema.json", &bare_schema());
    let objects = [json!({"id": sample_id("Doc", 1, 0), "vector": [1, 2]})];
    let foreign = json!({"schema": bare_schema(), "objects": objects});
    write(&world, "foreign.json", &foreign);
    for (name, command) in [
        ("Foreign", "col restore foreign.json"),
        ("Given", "col restore doc.json --schema schema.json"),
        ("Created", "col create schema.json"),
        ("FromForeign", "col create foreign.json"),
    ] {
        world.run(&format!("{command} --name {name}")).succeeds();
        assert!(has_unnamed_index(&world, name), "{command}");
    }
}

#[test]
fn an_older_server_does_not_give_its_default_vectorizer_to_a_collection_without_a_vector() {
    let world = without_vector();
    back_up(&world);
    let old = World::new(Settings {
        version: "1.39.18".to_owned(),
        modules: vec!["text2vec-costly".to_owned()],
        default_vectorizer: Some("text2vec-costly".to_owned()),
        ..Settings::default()
    });
    for (name, verb) in [("Restored", "restore"), ("Created", "create")] {
        let archive = world.at("doc.json");
        old.run(&format!("col {verb} {archive} --name {name}"))
            .succeeds();
        assert_eq!(old.store().definition(name).unwrap()["vectorizer"], "none");
    }
}

/// The collection `Doc` with these named vectors, and with three objects in an active and in an inactive tenant.
fn with_vectors(names: &[&str]) -> World {
    let world = World::new(Settings::default());
    let each = |value: Value| Value::from_iter(names.iter().map(|name| (*name, value.clone())));
    let mut schema = bare_schema();
    schema["multiTenancyConfig"] = json!({"enabled": true});
    schema["vectorConfig"] = each(json!({"vectorizer": {"none": {}}}));
    send(&world, "POST", "schema", &schema);
    for tenant in ["awake", "asleep"] {
        world.store().add_tenant("Doc", tenant, Activity::Hot);
        let object = |at| json!({"class": "Doc", "tenant": tenant, "id": sample_id("Doc", 1, at), "vectors": each(json!([1, at]))});
        let objects = json!({"objects": Vec::from_iter((0..3).map(object))});
        send(&world, "POST", "batch/objects", &objects);
    }
    world.store().set_activity("Doc", "asleep", Activity::Cold);
    world.pass_minutes(1);
    world
}

/// Begins the drop of the vector `old`, which the sandbox never finishes.
fn drop_old_vector(world: &World) {
    send(world, "DELETE", "schema/Doc/vectors/old/index", &json!({}));
}

fn assert_vectors(world: &World, name: &str, expected: &[&str]) {
    let objects = world.store().dump(name);
    assert_eq!(objects.len(), 6, "{name}");
    for object in objects {
        assert_eq!(Vec::from_iter(object.vectors.keys()), expected, "{name}");
    }
}

#[test]
fn a_vector_that_is_being_dropped_is_left_out_with_a_note() {
    let world = with_vectors(&["kept", "old"]);
    drop_old_vector(&world);
    back_up(&world);
    for (name, command) in [
        ("Restored", "restore doc.json --name Restored --verify"),
        ("Copied", "copy Doc Copied --activate-tenants --verify"),
        ("Standby", "copy Doc Standby --activate-tenants --sync"),
        ("Standby", "copy Doc Standby --activate-tenants --sync"),
    ] {
        let ended = world.run(&format!("col {command}")).succeeds();
        ended.assert_has(NOTE);
        assert!(!ended.has("warning"), "{}", ended.words());
        assert_vectors(&world, name, &["kept"]);
    }
}

#[test]
#[ignore = "thorough"]
fn a_live_migration_leaves_out_a_vector_that_is_being_dropped() {
    let world = with_vectors(&["kept", "old"]);
    drop_old_vector(&world);
    world.store().add_alias("Live", "Doc");
    world
        .run("col copy Doc New --activate-tenants --block-writes --switch-alias Live --force")
        .succeeds()
        .assert_has(NOTE);
    assert_vectors(&world, "New", &["kept"]);
    assert_eq!(world.store().aliases()["Live"], "New");
}

#[test]
fn a_collection_whose_only_vector_is_being_dropped_gets_none() {
    let world = with_vectors(&["old"]);
    drop_old_vector(&world);
    world
        .run("col copy Doc Copied --activate-tenants --verify")
        .succeeds();
    assert_vectors(&world, "Copied", &[]);
    assert!(!has_unnamed_index(&world, "Copied"));
}

#[test]
fn a_target_with_an_index_for_a_dropped_vector_still_gets_the_vector() {
    let world = with_vectors(&["kept", "old"]);
    drop_old_vector(&world);
    let index = json!({"vectorConfig": {"old": {"vectorIndexType": "hnsw"}}});
    write(&world, "patch.json", &index);
    let command = "col copy Doc Saved --activate-tenants --schema-patch patch.json";
    assert!(!world.run(command).succeeds().has(NOTE));
    assert_vectors(&world, "Saved", &["kept", "old"]);
}

#[test]
fn a_vector_that_only_the_users_schema_marks_as_dropped_is_a_loss() {
    let world = with_vectors(&["kept", "old"]);
    back_up(&world);
    drop_old_vector(&world);
    let schema = world.store().definition("Doc").unwrap();
    write(&world, "schema.json", &schema);
    world
        .run("col restore doc.json --name Restored --schema schema.json")
        .exits(Exit::Incomplete)
        .assert_has("`old`");
}

fn patch_in_hint(ended: &Ended) -> Value {
    ended.assert_has("--schema-patch");
    let words = ended.words();
    let (_, rest) = words.split_once("a file that holds ").unwrap();
    rest.split(' ').next().unwrap().parse().unwrap()
}

#[test]
fn an_index_that_the_server_refuses_gets_a_patch_that_works() {
    let strategy = json!({"filterStrategy": "pathseer"});
    let quantized = json!({"distance": "hamming", "rq": {"enabled": true}});
    for (index, from, to) in [
        (strategy, "1.41.3", "1.38.11"),
        (quantized, "1.38.11", "1.41.3"),
    ] {
        // The named vector needs a second request, and the patch must cover it too.
        let source = server(from);
        let mut schema = json!({"class": "Doc", "vectorIndexConfig": index});
        send(&source, "POST", "schema", &schema);
        schema["vectorConfig"] =
            json!({"more": {"vectorizer": {"none": {}}, "vectorIndexConfig": index}});
        send(&source, "PUT", "schema/Doc", &schema);
        back_up(&source);
        source.run("col restore doc.json --name Same").succeeds();

        let target = server(to);
        let archive = source.at("doc.json");
        let [created, restored] = ["create", "restore"].map(|verb| {
            let ended = target.run(&format!("col {verb} {archive}"));
            patch_in_hint(&ended.exits(Exit::Incompatible))
        });
        assert_eq!(created, restored);
        assert_eq!(target.store().collections(), [""; 0]);
        write(&target, "patch.json", &restored);
        target
            .run(&format!("col restore {archive} --schema-patch patch.json"))
            .succeeds();
    }
}
