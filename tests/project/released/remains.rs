//! Archives, marks, a standby, a finished job and an encrypted checkpoint that commands of `7ffc802b` have left.
//! `3aae6228` has left a run, a copy and a restarted backup that were only unmeasured.

use std::path::Path;
use std::time::Duration;

use serde_json::Value;
use support::program::{Exit, World};

use crate::released::jobs::replacements;
use crate::released::states::ROOT_LENGTH;
use crate::released::{Collection, entries, read, released, server, unpack};

fn recorded(name: &str) -> World {
    recorded_by("7ffc802b", name)
}

pub fn recorded_by(release: &str, name: &str) -> World {
    let folder = released(release).join("remains").join(name);
    let world = server(&folder.join("server.json"));
    let replacements = replacements(&world, &Collection::all_in(&folder.join("server.json")));
    unpack(&folder.join("files"), world.path(), &replacements);
    world
}

#[test]
fn a_released_unmeasured_archive_counts_for_retention_but_its_restore_is_incomplete() {
    let world = recorded("unmeasured");
    world
        .run("backups prune --from vault --keep-last 1 --force")
        .succeeds();
    // The second archive began seconds after the first, and so is its retry.
    assert_eq!(world.archives("vault").len(), 2);
    world
        .run("backups prune --from vault --keep-daily 1 --force")
        .succeeds();
    assert_eq!(world.archives("vault").len(), 1);
    world
        .run("col restore --from vault --latest Article --name Copy --replication-factor 1")
        .exits(Exit::Incomplete)
        .assert_says("the archive may lack objects");
    assert_eq!(world.store().dump("Copy"), world.store().dump("Article"));
}

#[test]
fn a_released_run_that_was_only_unmeasured_is_not_continued() {
    let world = recorded_by("3aae6228", "unmeasured-run");
    let backup = "col backup --all -o vault --cluster-label example --resume";
    // A command knows its run by hashes of an address and a path. Another state directory supplies those of this world.
    world.run(&format!("{backup} --state-dir other")).succeeds();
    let only_run = |state: &Path| {
        let folders = entries(&state.join("runs")).into_iter();
        let mut files = folders.map(|it| it.join("run.json"));
        let file = files.find(|it| it.exists()).unwrap();
        let run: Value = serde_json::from_str(&read(&file)).unwrap();
        (file, run)
    };
    let (_, other) = only_run(&world.path().join("other"));
    let (file, mut run) = only_run(&world.state_dir());
    for hash in ["key", "options"] {
        run[hash] = other[hash].clone();
    }
    std::fs::write(file, run.to_string()).unwrap();

    let before = world.archives("vault").len();
    world.run(backup).succeeds();
    assert_eq!(world.archives("vault").len(), before + 2);
}

#[test]
fn the_nodes_prove_a_released_copy_that_was_only_unmeasured() {
    let world = recorded_by("3aae6228", "unmeasured-copy");
    let copy = "col copy Article Copy --replication-factor 1 --resume";
    world.run(copy).exits(Exit::Incomplete);
    world
        .run(&format!("{copy} --node-url {}", world.sandbox.url()))
        .succeeds()
        .assert_says("already copied `Article`");
}

/// The third of three backups was a restart of the second.
#[test]
fn a_released_unmeasured_backup_and_its_restart_count_once_for_retention() {
    let world = recorded_by("3aae6228", "restarted");
    world
        .run("backups prune --from vault --keep-last 2 --force")
        .succeeds();
    assert_eq!(world.archives("vault").len(), 3);
}

/// Six of the sixteen objects had expired, and the server no longer has the collection that referred to them.
#[test]
fn a_released_archive_of_a_collection_that_was_referred_to_keeps_its_expired_objects() {
    let world = recorded("referred");
    world
        .run("col restore --from vault --latest Memo")
        .succeeds();
    assert_eq!(world.store().count("Memo"), 16);
}

/// A run's mark says that the newest archive of `Article` was deleted. The plain report of the missing, encrypted one of
/// `Author` says that it had only a selection.
#[test]
fn a_released_archive_that_was_deleted_or_held_only_a_part_is_not_lost() {
    let world = recorded("deleted");
    for name in ["Article", "Author"] {
        let restore = format!("col restore --from vault --latest {name} --name {name}Copy");
        world.run(&restore).succeeds();
        world.assert_equal(name, &format!("{name}Copy"));
    }
}

/// The source's time to live was shortened from fifty years to an hour.
#[test]
fn a_released_standby_does_not_follow_a_shortened_time_to_live() {
    let world = recorded("shortened");
    world.store().advance_clock(Duration::from_hours(2));
    let sync = "col copy Memo Copy --sync";
    world
        .run(sync)
        .exits(Exit::Declined)
        .assert_says("would delete 20 of 20");
    assert_eq!(world.store().count("Copy"), 20);
    world
        .run(&format!("{sync} --max-deletes 20"))
        .exits(Exit::Incomplete)
        .assert_says("is 3600 in the source");
}

#[test]
fn a_released_copy_remembers_its_kept_object_and_its_retry_after_a_rate_limit() {
    let world = recorded("kept");
    let before = world.store().dump("Copy");
    assert_ne!(before, world.store().dump("Article"));
    world
        .run("col copy Article Copy --resume")
        .succeeds()
        .assert_says("already copied `Article`");
    assert_eq!(world.store().dump("Copy"), before);

    let shown = world.run("jobs show 5046707a --json").succeeds().json();
    assert_eq!(shown[0]["retries"], 1);
}

#[test]
fn the_key_of_an_archive_opens_the_released_checkpoint_of_its_restore() {
    let world = World::with_objects(0);
    let root = format!("{:_<ROOT_LENGTH$}", world.at("_"));
    let files = released("7ffc802b/remains/encrypted/files");
    let replacements = [("{root}".to_owned(), root.clone())];
    unpack(&files, Path::new(&root), &replacements);
    let list = format!("jobs ls --checkpoint {root}/shared --json");
    world.run(&list).assert_says("it is encrypted");

    let key = released("91d56b5f/differentials/test.key");
    std::fs::copy(key, format!("{root}/test.key")).unwrap();
    let listed = world.run(&list).succeeds().json();
    assert_eq!(listed[0]["target"], "Copy");
    assert_eq!(listed[0]["status"], "unfinished");
    assert_eq!(listed[0]["objects_done"], 4);
}
