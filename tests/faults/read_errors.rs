//! A read that the system or the store fails is no damage, and no older archive is taken for it. `read_errors.c` stands
//! in for the disk.
#![cfg(all(target_os = "linux", target_env = "gnu"))]

use std::process::Command;
use std::sync::atomic::{AtomicUsize, Ordering};

use elysiactl::sandbox::{Activity, Settings, Store, sample_definition};
use serde_json::json;
use support::object_store::{ObjectStore, StoreFault};
use support::program::{Ended, Exit, World, start};

const RESTORE_ALL: &str = "col restore --all --from out";

/// Adds objects to `Article`, and returns the name of a new archive.
fn grow_and_back_up(world: &World, flags: &str) -> String {
    let seed = world.store().count("Article") as u64 + 2;
    world.store().fill("Article", 2, 4, seed);
    back_up(world, flags)
}

fn back_up(world: &World, flags: &str) -> String {
    let path = world
        .run(&format!("col backup Article -o out {flags}"))
        .succeeds()
        .path();
    path.file_name().unwrap().to_str().unwrap().to_owned()
}

/// Runs the command on an empty server, once for each read of the files with `path` in their paths, and fails that read.
fn fail_each_read(world: &World, path: &str, words: &str) {
    std::fs::write(world.at("disk.c"), include_str!("read_errors.c")).unwrap();
    let mut compiler = Command::new("cc");
    compiler.args(["-shared", "-fPIC", "-o", "disk.so", "disk.c"]);
    assert!(
        compiler
            .current_dir(world.path())
            .status()
            .unwrap()
            .success()
    );
    let before = world.store().snapshot();
    let objects = world.store().count("Article");
    for read in 1.. {
        world.store().restore(&Store::new().snapshot());
        let state = support::memory_folder();
        let mut command = world.command(words);
        command
            .env("LD_PRELOAD", world.at("disk.so"))
            .env("XDG_STATE_HOME", state.path());
        command
            .env("FAILING_PATH", path)
            .env("FAILING_READ", read.to_string());
        let ended = start(command).wait();
        assert_blames_no_archive(&ended);
        if ended.code == Some(0) && words.contains("restore") {
            assert_eq!(
                world.store().count("Article"),
                objects,
                "{read}: {ended:#?}"
            );
        }
        if !ended.stderr.contains("injected EIO") {
            assert!(read > 1 && ended.code == Some(0), "{ended:#?}");
            break;
        }
    }
    world.store().restore(&before);
}

#[track_caller]
fn assert_blames_no_archive(ended: &Ended) {
    let is_reported = ended.code == Some(1) && ended.stderr.contains("cannot read");
    assert!(is_reported || ended.code == Some(0), "{ended:#?}");
    assert!(!ended.stderr.contains("damaged"), "{ended:#?}");
}

#[test]
#[ignore = "thorough"]
fn a_failed_read_of_a_document_is_no_damage() {
    let world = World::with_objects(1);
    let only = back_up(&world, "--format json");
    fail_each_read(&world, &only, "col restore latest --from out");
    let newer = grow_and_back_up(&world, "--format json -z");
    fail_each_read(&world, &newer, &format!("col verify out/{newer}"));
    fail_each_read(&world, &newer, RESTORE_ALL);
}

#[test]
#[ignore = "thorough"]
fn a_failed_read_of_a_base_does_not_condemn_its_differential() {
    let world = World::with_objects(30);
    let base = back_up(&world, "--differential");
    assert!(grow_and_back_up(&world, "--differential").contains("_diff_"));
    fail_each_read(&world, &format!("{base}/manifest"), RESTORE_ALL);
}

#[test]
#[ignore = "thorough"]
fn a_failed_read_of_a_holder_chooses_no_older_copy_of_its_tenant() {
    let world = World::new(Settings::default());
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    world.store().create(&definition).unwrap();
    for tenant in ["a", "b"] {
        world.store().add_tenant("Article", tenant, Activity::Hot);
    }
    grow_and_back_up(&world, "");
    let holder = grow_and_back_up(&world, "--format jsonl");
    world.store().set_activity("Article", "b", Activity::Cold);
    back_up(&world, "--skip-inactive");
    fail_each_read(&world, &format!("{holder}/manifest"), RESTORE_ALL);
}

#[test]
#[ignore = "thorough"]
fn a_failed_read_of_an_export_is_no_damage() {
    let world = World::with_objects(0);
    let export = concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/tests/data/export-1.40/nightly"
    );
    std::os::unix::fs::symlink(export, world.at("export")).unwrap();
    for files in ["ExAuthor_", "_status.json"] {
        fail_each_read(&world, files, "col verify export/ExAuthor");
    }
}

#[test]
#[ignore = "thorough"]
fn a_failed_download_is_no_damage() {
    let world = World::with_objects(2);
    let store = ObjectStore::start();
    let name = back_up(&world, "--format json");
    std::fs::copy(world.at(&format!("out/{name}")), store.file("a.json")).unwrap();
    for failing in 0..3 {
        let downloads = AtomicUsize::new(0);
        store.fail(move |method, path| {
            let is_download = method == "GET" && path.ends_with("/a.json");
            (is_download && downloads.fetch_add(1, Ordering::Relaxed) == failing).then_some(
                StoreFault::Answer(409, "<Error><Code>DiskFailure</Code></Error>"),
            )
        });
        let mut command = world.command("col verify s3://backups/a.json");
        command.envs(store.environment());
        assert_blames_no_archive(&start(command).wait().exits(Exit::Failed));
    }
}
