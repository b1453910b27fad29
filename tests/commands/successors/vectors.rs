//! A dropped vector is a loss for backups and standbys.

use elysiactl::sandbox::{Settings, sample_id};
use serde_json::{Value, json};
use support::program::{Exit, World};

use super::{STATUS, encryption_flag, follow, send};

const NIGHT: &str = "col backup Doc -o n --verify --keep-last 1";

/// Creates the collection `Doc` with three objects and these named vectors.
fn create(world: &World, names: &[&str]) {
    let each = |value: Value| Value::from_iter(names.iter().map(|name| (*name, value.clone())));
    let vectors = each(json!({"vectorizer": {"none": {}}}));
    send(
        world,
        "POST",
        "schema",
        &json!({"class": "Doc", "vectorConfig": vectors}),
    );
    let object = |at| json!({"class": "Doc", "id": sample_id("Doc", 1, at), "vectors": each(json!([1, at]))});
    let objects = json!({"objects": Vec::from_iter((0..3).map(object))});
    send(world, "POST", "batch/objects", &objects);
}

fn with_two_vectors() -> World {
    let world = World::new(Settings::default());
    create(&world, &["kept", "old"]);
    world
}

fn drop_old_vector(world: &World, collection: &str) {
    let path = format!("schema/{collection}/vectors/old/index");
    send(world, "DELETE", &path, &json!({}));
}

fn has_old_vector(world: &World, collection: &str) -> bool {
    world.store().dump(collection)[0]
        .vectors
        .contains_key("old")
}

#[test]
fn the_archive_before_a_drop_is_reported_and_kept_until_that_is_accepted() {
    let world = with_two_vectors();
    world.run(NIGHT).succeeds();
    let before = world.archives("n").remove(0);
    drop_old_vector(&world, "Doc");
    let message = "`Doc` has lost 1 named vector (old)";
    world
        .run(STATUS)
        .exits(Exit::Difference)
        .assert_has_words(message);
    world.run(NIGHT).succeeds();
    world.run(NIGHT).succeeds();
    assert_eq!(world.archives("n").len(), 2);
    let status = world.run(STATUS).exits(Exit::Difference);
    status.assert_has_words(message).assert_has(&before);

    world
        .run("col restore --all --from n --name Newest")
        .succeeds();
    assert!(!has_old_vector(&world, "Newest"));
    follow(&world, &status, "col restore", "").succeeds();
    let mut restored = world.store().collections().into_iter();
    assert!(has_old_vector(
        &world,
        &restored.find(|it| it.starts_with("Doc_")).unwrap()
    ));

    follow(&world, &status, "backups prune", "").succeeds();
    world.run(&format!("{STATUS} Doc")).succeeds();
    world.run(NIGHT).succeeds();
    assert_eq!(world.archives("n").len(), 1);
}

#[test]
fn encrypted_archives_show_a_drop_and_no_name() {
    let world = with_two_vectors();
    let night = format!("{NIGHT} {} --decrypt-with k", encryption_flag(&world));
    world.run(&night).succeeds();
    drop_old_vector(&world, "Doc");
    world.run(&night).succeeds();
    let status = world.run(STATUS).exits(Exit::Difference);
    status.assert_has_words("`Doc` has lost 1 named vector since");

    let manifest = world.at(&format!("n/{}/manifest.json", world.archives("n")[0]));
    assert!(!std::fs::read_to_string(manifest).unwrap().contains("kept"));
    follow(&world, &status, "backups prune", "").succeeds();
    world.run(STATUS).succeeds();
}

#[test]
fn a_new_collection_and_a_backup_without_vectors_have_dropped_nothing() {
    let world = with_two_vectors();
    world.run(NIGHT).succeeds();
    world.run(&format!("{NIGHT} --skip-vectors")).succeeds();
    world.run(STATUS).succeeds();
    send(&world, "DELETE", "schema/Doc", &json!({}));
    create(&world, &["other"]);
    world.run(STATUS).succeeds();
    world.run(NIGHT).succeeds();
    world.run(STATUS).succeeds();
}

#[test]
fn a_sync_leaves_out_a_standby_that_still_indexes_the_vector() {
    let source = with_two_vectors();
    source.store().fill("Note", 3, 4, 1);
    let standby = World::new(Settings::default());
    let sync = format!("col copy Doc Note --sync --to {}", standby.sandbox.url());
    source.run(&sync).succeeds();
    drop_old_vector(&source, "Doc");
    source.store().fill("Note", 2, 4, 2);

    let refused = source.run(&sync).exits(Exit::Incompatible);
    let url = format!("{}/v1/schema/Doc/vectors/old/index", standby.sandbox.url());
    refused
        .assert_has(&url)
        .assert_has_words("for a new standby");
    assert!(has_old_vector(&standby, "Doc"));
    assert_eq!(standby.store().count("Note"), 5);

    drop_old_vector(&standby, "Doc");
    source.run(&sync).succeeds();
}
