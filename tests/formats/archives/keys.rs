//! Added key files, drills as proof of a key, and checkpoints beside encrypted or append-only archives.

use std::os::unix::fs::PermissionsExt as _;

use support::object_store::ObjectStore;
use support::program::{Moment, start};

use super::encryption::{assert_hidden, secret_world};
use super::*;

const BACKUP: &str = "col backup Article -o b --encrypt-to @a.pub";

#[test]
#[ignore = "thorough"]
fn a_key_file_of_a_rekey_has_the_mode_of_its_archive_and_is_verified() {
    let world = secret_world(3);
    new_key(&world, "new");
    let archive = world
        .run(&format!("{BACKUP} --group-readable"))
        .succeeds()
        .path();
    let rekey = "backups rekey --from b --decrypt-with a.key --encrypt-to @new.pub";
    let verify = format!("col verify {}", archive.display());
    world.run(rekey).succeeds();
    world.run(&verify).succeeds();
    let files = files_below(&world.path().join("b"));
    for file in &files {
        assert_eq!(
            file.metadata().unwrap().permissions().mode() & 0o777,
            0o640,
            "{file:?}"
        );
    }
    flip(
        files
            .iter()
            .find(|it| name_of(it).starts_with("key-"))
            .unwrap(),
        200,
    );
    let with_key = format!("{verify} --decrypt-with new.key");
    for words in [&verify, &with_key] {
        world
            .run(words)
            .exits(Exit::Difference)
            .assert_says(".age` is damaged");
    }
    world.run(rekey).succeeds();
    world.run(&with_key).succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_passed_drill_counts_as_a_decryption() {
    let world = secret_world(3);
    world
        .run("col backup Article -o b --format jsonl")
        .succeeds();
    world.run(BACKUP).succeeds();
    let drill = "backups drill --from b --decrypt-with a.key";
    // The archive still tells its own cluster, also under another address.
    let url = world.sandbox.url().replace("127.0.0.1", "localhost");
    world
        .run(&format!("{drill} --url {url}"))
        .assert_says("--same-cluster");
    world.run(&format!("{drill} --same-cluster")).succeeds();
    world
        .run("backups prune --from b --keep-last 1 --force")
        .succeeds();
    assert_eq!(listed(&world).len(), 1);
}

#[test]
#[ignore = "thorough"]
fn a_checkpoint_is_encrypted_with_the_index_key() {
    // The index of this many objects does not fit into a record.
    let world = secret_world(1_500);
    new_key(&world, "index");
    let words = format!("{BACKUP} --differential --checkpoint b/.jobs --batch-size 300 --verify");
    let with_key = format!("{words} --index-key index.key");
    let page = ("GET", "/v1/objects?class=Article&limit=300");
    assert_eq!(
        world.run_killed(&with_key, 3, page, Moment::Before).code,
        None
    );
    let shows_nothing = || {
        for file in files_below(&world.path().join("b")) {
            assert!(
                memchr::memmem::find(&std::fs::read(&file).unwrap(), b"SECRET").is_none(),
                "{file:?}"
            );
        }
    };
    shows_nothing();
    // The checkpoint names the file of its key.
    let job = line(
        &world.run("jobs ls --checkpoint b/.jobs --json").succeeds(),
        "job",
    );
    let resume = format!(
        "jobs resume {} --checkpoint b/.jobs",
        job["job"].as_str().unwrap()
    );
    std::fs::rename(world.at("index.key"), world.at("moved.key")).unwrap();
    world
        .run(&resume)
        .exits(Exit::Unauthorised)
        .assert_says("pass --index-key");
    world
        .run(&format!("{words} --resume"))
        .exits(Exit::Unauthorised);
    world
        .run(&format!("{resume} --index-key moved.key"))
        .succeeds();
    shows_nothing();
}

#[test]
#[ignore = "thorough"]
fn finished_jobs_of_a_lost_index_key_stop_no_backup_with_or_without_a_key() {
    let world = secret_world(3);
    let words = format!("{BACKUP} --checkpoint b/.jobs");
    for _ in 0..2 {
        new_key(&world, "index");
        let made = world
            .run(&format!("{words} --index-key index.key"))
            .succeeds();
        assert!(!made.stderr.contains("warning"), "{made:#?}");
        assert_hidden(&world);
        std::fs::remove_file(world.at("index.key")).unwrap();
    }
    world.run(&words).succeeds();
    assert_hidden(&world);
}

#[test]
#[ignore = "thorough"]
fn a_job_records_no_value_of_an_object_that_differs() {
    let world = secret_world(9);
    let store = world.store().clone();
    let old = world.store().dump(ARTICLE).remove(3);
    // It differs in every attempt.
    world.sandbox.on_request(move |request| {
        if request.status.is_none() {
            rewrite(
                &store,
                &old,
                &format!("confidential {}", fastrand::u64(..)),
                0,
            );
        }
    });
    let failed = world.run("col backup Article -o b --verify --checkpoint jobs");
    failed.exits(Exit::Difference).assert_says("`title`");
    for file in files_below(&world.path().join("jobs")) {
        assert!(
            memchr::memmem::find(&std::fs::read(&file).unwrap(), b"confidential").is_none(),
            "{file:?}"
        );
    }
}

#[test]
#[ignore = "thorough"]
fn an_append_only_backup_deletes_nothing_of_a_checkpoint_in_its_bucket() {
    let world = World::with_objects(9);
    let store = ObjectStore::start();
    for flags in ["", "", "--partition 0/1 --run-id night"] {
        let mut command = world.command(&format!(
            "col backup Article -o s3://backups/b --append-only --checkpoint s3://backups/jobs {flags}"
        ));
        command.envs(store.environment());
        start(command).wait().succeeds();
    }
    let mut requests = store.requests();
    requests.retain(|(method, _)| !["GET", "HEAD", "PUT"].contains(&method.as_str()));
    assert_eq!(requests, []);
}

#[test]
fn a_rekey_warns_while_the_profile_has_the_old_key() {
    let world = secret_world(3);
    new_key(&world, "new");
    world.run(BACKUP).succeeds();
    std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
    for (key, warns) in [("a.pub", true), ("new.pub", false)] {
        let profile = format!("[profile.default]\nencrypt_to = ['@{}']", world.at(key));
        std::fs::write(world.at("config/elysiactl/config.toml"), profile).unwrap();
        let ended = world.run("backups rekey --from b --decrypt-with a.key --encrypt-to @new.pub");
        assert_eq!(ended.succeeds().stderr.contains("still encrypted"), warns);
    }
}
