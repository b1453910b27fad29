//! Variables that protect or report hold for every command that has their flag.

use elysiactl::sandbox::{Activity, sample_definition};
use serde_json::json;
use support::program::{Ended, Exit, World, start};

fn run_with(world: &World, words: &str, name: &str, value: &str) -> Ended {
    let mut command = world.command(words);
    command.env(format!("ELYSIACTL_{name}"), value);
    start(command).wait()
}

#[test]
#[ignore = "thorough"]
fn a_rekey_keeps_to_the_dry_run_and_the_cluster_label() {
    let world = World::with_objects(3);
    let [old, new] = ["old", "new"].map(|it| world.run(&format!("key new {it}")).succeeds().stdout);
    let archives = ["staging", "production"].map(|label| {
        let words = format!("col backup Article --cluster-label {label} --encrypt-to {old}");
        world.run(words.trim()).succeeds().path()
    });
    let opened = || {
        archives.each_ref().map(|path| {
            let words = format!("col verify {} --decrypt-with new", path.display());
            world.run(&words).code == Some(0)
        })
    };
    let rekey = format!("backups rekey --decrypt-with old --encrypt-to {new}");
    run_with(&world, rekey.trim(), "DRY_RUN", "1").succeeds();
    assert_eq!(opened(), [false, false]);
    run_with(&world, rekey.trim(), "CLUSTER_LABEL", "staging").succeeds();
    assert_eq!(opened(), [true, false]);
}

#[test]
fn a_failing_finish_or_drill_runs_the_hook() {
    for words in ["jobs finish --run-id a --checkpoint jobs", "backups drill"] {
        let world = World::with_objects(0);
        run_with(&world, words, "ON_FAILURE", "/bin/sh -c :>failed").exits(Exit::NotFound);
        assert!(world.path().join("failed").exists(), "{words}");
    }
}

#[test]
fn a_drill_keeps_to_the_dry_run() {
    let world = World::with_objects(3);
    world.run("col backup Article").succeeds();
    run_with(&world, "backups drill --same-cluster", "DRY_RUN", "1").succeeds();
    assert_eq!(world.writes(), [""; 0]);
}

#[test]
fn the_cluster_label_narrows_the_choice_of_a_restore_and_allows_a_named_archive() {
    let world = World::with_objects(3);
    let backup = world.run("col backup Article --cluster-label production");
    let named = backup.succeeds().path().display().to_string();
    for (archive, code) in [
        ("--from backups --latest Article", Exit::NotFound),
        (&named, Exit::Done),
    ] {
        let words = format!("col restore {archive} --name New");
        run_with(&world, &words, "CLUSTER_LABEL", "staging").exits(code);
    }
}

/// `Shop` has two tenants, and an archive in `backups`.
fn shop() -> World {
    let world = World::with_objects(0);
    let mut definition = sample_definition("Shop");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    world.store().create(&definition).unwrap();
    for tenant in ["amber", "blue"] {
        world.store().add_tenant("Shop", tenant, Activity::Hot);
    }
    world.store().fill("Shop", 6, 4, 1);
    world.run("col backup Shop").succeeds();
    world
}

#[test]
fn an_empty_limit_is_refused_by_a_command_that_deletes_or_overwrites() {
    let world = shop();
    let restore = "col restore --from backups --latest Shop --force";
    for (words, name) in [
        ("col clear Shop --force", "TENANT"),
        ("col clear Shop --force", "WHERE"),
        ("col clear Shop --force --tenant amber", "IDS"),
        ("col clear Shop --dry-run", "BACKUP_TO"),
        (&format!("{restore} --merge"), "TENANT"),
        (&format!("{restore} --replace"), "BACKUP_TO"),
        ("col copy Shop Other --merge --force", "WHERE"),
        ("col copy Shop Other --sync", "TENANT"),
    ] {
        let refused = run_with(&world, words, name, "").exits(Exit::Usage);
        refused.assert_says(&format!("`ELYSIACTL_{name}` is empty"));
    }
    assert_eq!(world.writes(), [""; 0]);
}

#[test]
fn an_empty_limit_counts_as_unset_if_the_flag_is_typed_or_nothing_is_overwritten() {
    let world = shop();
    for (words, name) in [
        ("col backup Shop", "TENANT"),
        (
            "col restore --from backups --latest Shop --name New",
            "TENANT",
        ),
        (
            "col restore --from backups --latest Shop --merge --force",
            "BACKUP_TO",
        ),
        (
            "col restore --from backups --latest Shop --merge --on-conflict skip --force",
            "TENANT",
        ),
        ("col clear New --force", "WORKERS"),
        ("col clear Shop --force --tenant amber", "TENANT"),
    ] {
        run_with(&world, words, name, "").succeeds();
    }
    assert_eq!(world.store().count("Shop"), 3);
}

#[test]
fn an_empty_variable_for_encryption_is_refused_if_the_archive_would_be_plain() {
    let world = World::with_objects(3);
    for (words, name) in [
        ("col backup Article -o out", "ENCRYPT_TO"),
        ("col backup Article -o -", "PASSPHRASE_FILE"),
        ("col clear Article --force --backup-to out", "ENCRYPT_TO"),
    ] {
        let refused = run_with(&world, words, name, "").exits(Exit::Usage);
        refused.assert_says("would not be encrypted");
    }
    assert!(!world.path().join("out").exists());

    let public = world.run("key new key").succeeds().stdout;
    let encrypted = format!("col backup Article --encrypt-to {public}");
    run_with(&world, &encrypted, "PASSPHRASE_FILE", "").succeeds();
    run_with(&world, "col clear Article --force", "ENCRYPT_TO", "").succeeds();
}
