//! No plain archive follows an encrypted one.

use support::program::{Exit, World};

use super::{STATUS, encryption_flag, follow};

fn with_encrypted_archive() -> (World, String) {
    let world = World::with_objects(3);
    let encrypt = encryption_flag(&world);
    let backup = format!("col backup Article -o n {encrypt}");
    world.run(&backup).succeeds();
    (world, encrypt)
}

#[test]
fn a_plain_archive_is_refused_with_any_selection() {
    let (world, encrypt) = with_encrypted_archive();
    for command in [
        "col backup Article -o n",
        "col backup Article -o n --dry-run",
        "col backup Article -o n --property title",
        "col backup Article -o n --schema-only",
        "col clear Article --backup-to n --force",
    ] {
        let refused = world.run(command).exits(Exit::Usage);
        refused.assert_has_words("hint: pass --encrypt-to");
        // The encrypted archive is the only backup.
        assert!(!refused.has("backups rm"), "{command}");
    }
    assert_eq!(world.archives("n").len(), 1);
    assert_eq!(world.store().count("Article"), 3);
    let remove = format!("backups rm {} --from n --force", world.archives("n")[0]);
    world.run(&remove).exits(Exit::Usage);

    let backup = format!("col backup Article -o n {encrypt}");
    world.run(&backup).succeeds();
}

#[test]
fn other_folders_clusters_and_collections_are_still_saved() {
    let (world, _) = with_encrypted_archive();
    world.run("col backup Article -o other").succeeds();
    world.store().fill("Note", 3, 4, 1);
    world.store().enable_roles();
    world.run("col backup --all -o n").exits(Exit::Usage);
    assert!(world.archives("n")[1].starts_with("Note_"));
    let mut runs = std::fs::read_dir(world.at("n/.runs")).unwrap();
    assert!(!runs.any(|it| {
        it.unwrap()
            .path()
            .to_string_lossy()
            .ends_with("access.json")
    }));
    world
        .run("col backup Article -o n --cluster-label staging")
        .succeeds();
}

#[test]
fn only_a_whole_archive_demands_encryption_and_a_label_does_not_hide_it() {
    let world = World::with_objects(3);
    let backup = format!("col backup Article -o n {}", encryption_flag(&world));
    world.run(&format!("{backup} --property title")).succeeds();
    world.run("col backup Article -o n").succeeds();
    world
        .run(&format!("{backup} --cluster-label prod"))
        .succeeds();
    let clear = "col clear Article --backup-to n --force";
    world.run(clear).exits(Exit::Usage);
}

#[test]
fn the_hint_removes_a_stray_encrypted_archive() {
    let world = World::with_objects(3);
    let night = "col backup --all -o n --verify";
    world.run(night).succeeds();
    let stray = format!("{night} {}", encryption_flag(&world));
    world.run(&stray).succeeds();
    let refused = world.run(night).exits(Exit::Usage);
    follow(&world, &refused, "backups rm", "--force").succeeds();
    world.run(night).succeeds();
    world.run(STATUS).succeeds();
}

#[test]
fn a_profile_for_encrypted_archives_must_encrypt() {
    let (world, encrypt) = with_encrypted_archive();
    let init = "config init --output n";
    let refused = world.run(init).exits(Exit::Usage);
    refused.assert_has_words("pass --encrypt-to");
    assert!(!world.path().join("config/elysiactl/config.toml").exists());
    world.run(&format!("{init} {encrypt}")).succeeds();
    world.run("col backup").succeeds();
}
