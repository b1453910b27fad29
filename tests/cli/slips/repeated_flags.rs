//! A printed restore shapes its target as the running command does, and the program accepts it.

use serde_json::json;
use support::program::{Exit, World};

use super::{create_with_tenants, printed, shop};

/// A server whose tenant `x` of `Doc` is only in the older of two backups in `n`.
fn with_tenant_in_older_archive() -> World {
    let world = shop();
    create_with_tenants(&world, "Doc", &["x", "y"]);
    world.run("col backup --all -o n").succeeds();
    world.store().remove_tenant("Doc", "x");
    world.run("col backup --all -o n").succeeds();
    world
}

/// The hint of a restore of that tenant with these flags.
fn hint_for(world: &World, flags: &str) -> String {
    let refused = world.run(&format!(
        "col restore --from n --latest Doc --tenant x {flags}"
    ));
    printed(
        &refused.exits(Exit::NotFound).stderr,
        "col restore --latest",
    )
}

#[test]
fn the_restore_from_an_older_archive_creates_the_collection_that_was_asked_for() {
    let world = with_tenant_in_older_archive();
    let mut schema = world.store().definition("Doc").unwrap();
    schema["description"] = json!("from the schema");
    std::fs::write(world.at("s.json"), schema.to_string()).unwrap();
    let patch = json!({"invertedIndexConfig": {"indexNullState": true}});
    std::fs::write(world.at("p.json"), patch.to_string()).unwrap();
    let flags = "--name New --schema s.json --schema-patch p.json";
    world.run(&hint_for(&world, flags)).succeeds();
    let made = world.store().definition("New").unwrap();
    assert_eq!(made["description"], "from the schema");
    assert_eq!(made["invertedIndexConfig"]["indexNullState"], true);
    assert_eq!(world.store().count("New"), 3);
    let hint = hint_for(&world, "--coerce-dates --replication-factor 3 --shards 2");
    assert!(
        hint.ends_with("--merge --coerce-dates --replication-factor 3 --shards 2"),
        "{hint}"
    );
}

#[test]
fn a_printed_restore_has_no_flags_that_exclude_each_other() {
    let world = with_tenant_in_older_archive();
    for (name, flags) in [
        ("A", "--vectorizer none"),
        ("B", "--skip-references --verify"),
    ] {
        world
            .run(&hint_for(&world, &format!("--name {name} {flags}")))
            .succeeds();
        assert_eq!(world.store().count(name), 3);
    }
}

#[test]
fn the_backup_before_a_printed_replacement_stays_encrypted() {
    let world = with_tenant_in_older_archive();
    let key = world.run("key new k").succeeds().stdout;
    let recipient = format!("--encrypt-to {}", key.trim());
    let flags = format!("--replace --backup-to b --append-only {recipient} --decrypt-with k");
    let hint = hint_for(&world, &flags);
    assert!(
        hint.contains(&recipient) && hint.contains("--append-only"),
        "{hint}"
    );
}

#[test]
fn the_merge_for_a_renamed_collection_leaves_the_original_alone() {
    let world = shop();
    create_with_tenants(&world, "Doc", &["x", "y"]);
    world.run("col backup --all -o n").succeeds();
    world.store().remove_tenant("Doc", "x");
    create_with_tenants(&world, "Doc2", &["z"]);
    let refused = world
        .run("col restore --all --from n --name-suffix 2")
        .exits(Exit::TargetRefused);
    world
        .run(&format!(
            "{} --force",
            printed(&refused.stderr, "col restore")
        ))
        .succeeds();
    assert_eq!(["Doc", "Doc2"].map(|it| world.store().count(it)), [3, 9]);
}
