//! What commands say about archives and losses is true and works as printed, with and without the key of the archives.

use std::time::Duration;

use elysiactl::sandbox::{Activity, Settings, sample_id};
use serde_json::{Value, json};
use support::program::{Exit, World, start};

use super::deleted::{delete_product, write_product};
use super::shop::{
    NIGHT, archives, column, contents, counts, follow, lines, new_machine, plain, saved, shop,
    tenanted,
};

const ALL: &str = "col restore --all --from out --verify --resume";
const STATUS: &str = "status --from out";

/// Backs the server up to `out`, encrypted for the new key in the file `key`.
fn encrypted(world: World) -> World {
    let key = world.run("key new key").succeeds().stdout;
    world
        .run(&format!("{NIGHT} --encrypt-to {}", key.trim()))
        .succeeds();
    world
}

/// The remedies of the findings of `status` about this topic.
#[track_caller]
fn remedies(world: &World, flags: &str, topic: &str, code: Exit) -> String {
    let mut found = lines(world, &format!("{STATUS} {flags}"), "finding", code);
    found.retain(|it| it["topic"] == topic && it["remedy"].is_string());
    column(&found, "remedy")
}

#[test]
fn status_never_forces_a_schema_that_it_cannot_see() {
    let world = plain(&[]);
    let stock = json!({"name": "stock", "dataType": ["int"]});
    let schema = json!({"class": "Product", "properties": [stock]});
    world.store().create(&schema).unwrap();
    (0..4).for_each(|nth| write_product(&world, nth, "saved"));
    let world = encrypted(world);
    world.run("key new other").succeeds();
    delete_product(&world);
    write_product(&world, 99, "added");

    for flags in ["", "--decrypt-with other"] {
        let blind = remedies(&world, flags, "shrunk", Exit::Difference);
        assert!(!blind.contains("--force-schema"), "{blind}");
        assert!(blind.contains("cannot compare the schema"), "{blind}");
    }
    let blind = remedies(&world, "", "shrunk", Exit::Difference);
    follow(&world, &blind, 0, "--decrypt-with key --force").exits(Exit::Incompatible);

    let seen = remedies(&world, "--decrypt-with key", "shrunk", Exit::Difference);
    assert!(
        seen.starts_with("follow `elysiactl help -k recover#"),
        "{seen}"
    );
}

#[test]
fn status_names_a_deleted_tenant_with_the_key_and_forces_nothing_without_it() {
    let world = encrypted(tenanted(&["east", "west", "north"]));
    world.store().remove_tenant("Doc", "west");

    let blind = remedies(&world, "", "tenants", Exit::Done);
    assert!(blind.contains("--tenant <NAME>"), "{blind}");
    assert!(!blind.contains("--force-schema"), "{blind}");

    let seen = remedies(&world, "--decrypt-with key", "tenants", Exit::Done);
    assert!(seen.contains("--tenant west"), "{seen}");
    follow(&world, &seen, 0, "--force").succeeds();
    assert_eq!(counts(&world), "Doc=30");
}

#[test]
fn a_flag_a_variable_and_a_profile_all_give_the_key() {
    let world = encrypted(tenanted(&["east"]));
    let show = "backups show latest --from out -v";
    let blind = world.run(show).succeeds();
    blind.assert_says("pass --decrypt-with");
    assert!(!blind.has("east"), "{blind:#?}");

    let typed = world.run(&format!("{show} --decrypt-with key"));
    typed.succeeds().assert_has("tenant east");

    let mut command = world.command(show);
    command.env("ELYSIACTL_DECRYPT_WITH", world.at("key"));
    start(command).wait().succeeds().assert_has("tenant east");

    std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
    let profile = format!("[profile.default]\ndecrypt_with = '{}'\n", world.at("key"));
    std::fs::write(world.at("config/elysiactl/config.toml"), profile).unwrap();
    world.run(show).succeeds().assert_has("tenant east");
}

#[test]
fn only_a_typed_key_must_exist_for_status_and_no_key_must_fit() {
    let world = encrypted(plain(&["Note"]));
    world.run("key new other").succeeds();
    for file in ["missing", "other"] {
        let mut command = world.command(STATUS);
        command.env("ELYSIACTL_DECRYPT_WITH", world.at(file));
        let ended = start(command).wait().succeeds();
        ended.assert_has("with the key of the archives");
    }
    let typed = world.run(&format!("{STATUS} --decrypt-with missing"));
    typed.exits(Exit::Usage).assert_says("cannot be read");
}

#[test]
fn status_only_notes_a_holder_that_needs_an_earlier_key() {
    let world = encrypted(tenanted(&["east", "west"]));
    world.store().set_activity("Doc", "west", Activity::Cold);
    let key = world.run("key new later").succeeds().stdout;
    let night = "col backup --all -o out --skip-inactive --encrypt-to";
    world.run(&format!("{night} {}", key.trim())).succeeds();

    let status = format!("{STATUS} --decrypt-with later");
    let note = "only the key of the archives shows";
    world.run(&status).succeeds().assert_has_words(note);
    let with_both = world
        .run(&format!("{status} --decrypt-with key"))
        .succeeds();
    assert!(!with_both.words().contains(note), "{with_both:#?}");

    let restore = format!("{ALL} --decrypt-with {}", world.at("later"));
    new_machine(&world).run(&restore).exits(Exit::Incomplete);
}

#[test]
fn an_alias_finds_its_encrypted_archive_with_the_key() {
    let old = plain(&["Note"]);
    old.store().add_alias("Live", "Note");
    let old = encrypted(old);
    let new = new_machine(&old);
    for words in [
        "backups ls Live",
        "backups show latest:Live",
        "col restore --latest Live",
    ] {
        let blind = new.run(&format!("{words} --from out"));
        blind
            .exits(Exit::NotFound)
            .assert_says("hide their aliases");
        new.run(&format!(
            "{words} --from out --decrypt-with {}",
            old.at("key")
        ))
        .succeeds();
    }
    assert_eq!(contents(&new), contents(&old));
}

#[test]
fn a_backup_says_once_that_it_verifies_without_the_private_key() {
    let world = plain(&["A", "B"]);
    let key = world.run("key new key").succeeds().stdout;
    let ended = world.run(&format!("{NIGHT} --encrypt-to {}", key.trim()));
    let said = ended.succeeds().stderr;
    assert_eq!(said.matches("without the private key").count(), 1, "{said}");
}

#[test]
#[ignore = "thorough"]
fn the_first_hint_after_a_backup_of_a_broken_server_restores_everything() {
    let old = plain(&["Chunk", "Document", "Other"]);
    old.run(NIGHT).succeeds();
    // `--at` names a full second between the two backups.
    std::thread::sleep(Duration::from_secs(2));
    old.run("col rm Chunk --force").succeeds();
    old.run("col clear Document --force").succeeds();
    old.store().fill("Other", 1, 4, 2);
    old.run(NIGHT).succeeds();

    let new = new_machine(&old);
    let stopped = new.run(ALL).exits(Exit::Declined);
    stopped.assert_says("the last backup lacks Chunk");
    let (_, hint) = stopped.stderr.split_once("hint: ").unwrap();
    assert!(hint.split(';').next().unwrap().contains(" --at "), "{hint}");
    follow(&new, hint, 0, "").succeeds();
    assert_eq!(counts(&new), "Chunk=10 Document=10 Other=11");
}

#[test]
fn the_command_for_a_disaster_needs_no_profile() {
    let old = saved(plain(&["Note"]), "");
    let printed = old.run("status").succeeds().stdout;
    let new = World::new(Settings::default());
    follow(&new, &printed, 0, "").succeeds();
    assert_eq!(counts(&new), "Note=10");
}

#[test]
fn a_prune_without_a_rule_names_the_default() {
    let world = plain(&["Note"]);
    for _ in 0..6 {
        world.run("col backup Note -o out").succeeds();
    }
    let prune = "backups prune --from out";
    for (flags, code) in [("", Exit::Declined), ("--dry-run", Exit::Done)] {
        let ended = world.run(&format!("{prune} {flags}")).exits(code);
        ended.assert_has_words("keep the last 5 of each collection");
    }
    let typed = world.run(&format!("{prune} --keep-last 5 --force"));
    assert!(!typed.succeeds().has("keep the last"));
    assert_eq!(archives(&world, "Note").len(), 5);
}

#[test]
fn a_backup_by_another_address_warns_and_its_hint_ends_the_ambiguity() {
    let world = plain(&["A", "B"]);
    for _ in 0..2 {
        assert!(!world.run(NIGHT).succeeds().has("--cluster-label"));
    }
    let tunnel = World::over(Settings::default(), world.store().clone());
    std::os::unix::fs::symlink(world.at("out"), tunnel.at("out")).unwrap();
    let warned = tunnel.run(NIGHT).succeeds();
    let label = format!("--cluster-label {}", world.sandbox.url());
    warned.assert_says(&label);

    let labelled = tunnel.run(&format!("{NIGHT} {label}")).succeeds();
    assert!(!labelled.has("--cluster-label"), "{labelled:#?}");
    follow(&tunnel, &warned.stderr, 0, "--force").succeeds();
    new_machine(&world).run(ALL).succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_replacement_of_linked_collections_prints_its_undo_and_no_false_warning() {
    for selection in ["", "--tenant east"] {
        let world = shop();
        world.run(NIGHT).succeeds();
        let object = json!({"class": "Customer", "tenant": "east", "properties": {"title": "new"}});
        post(&world, "objects", &object);
        let before = contents(&world);

        let replace = |names: &str, flags: &str| {
            world.run(&format!(
                "col restore --from out --latest {names} {selection} --replace {flags}"
            ))
        };
        let dangling = "will point to missing objects";
        let alone = replace("Customer", "").exits(Exit::Declined);
        alone.assert_has_words(dangling);
        let both = replace("Customer Order", "").exits(Exit::Declined);
        assert!(!both.words().contains(dangling), "{both:#?}");

        let done = replace("Customer Order", "--backup-to saved --force").succeeds();
        assert_eq!(world.store().count("Customer"), 8);
        let (_, undo) = done.stderr.split_once("to undo").unwrap();
        follow(&world, undo, 0, "--force").succeeds();
        assert_eq!(contents(&world), before);
    }
}

fn post(world: &World, path: &str, body: &Value) {
    let path = format!("/v1/{path}");
    let reply = support::send(world.sandbox.addr(), "POST", &path, &body.to_string());
    assert!(reply.starts_with("HTTP/1.1 20"), "{reply}");
}

#[test]
fn a_restore_does_not_warn_of_vectors_that_its_source_never_had() {
    let world = plain(&[]);
    let schema = json!({"class": "Document", "vectorizer": "none", "vectorIndexType": "hnsw"});
    post(&world, "schema", &schema);
    let id = sample_id("Document", 1, 0);
    post(&world, "objects", &json!({"class": "Document", "id": id}));
    world.run(NIGHT).succeeds();
    let restored = new_machine(&world).run(ALL).succeeds();
    assert!(!restored.has("no object has a vector"), "{restored:#?}");
}
