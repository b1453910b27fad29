//! Without an index key, a checkpoint still shows nothing that encrypted archives hide.

use std::io::Write as _;
use std::path::Path;
use std::process::Command;

use elysiactl::sandbox::sample_definition;
use support::program::{Ended, Exit, Moment, World, start};

const BACKUP: &str = "col backup Shop -o out --encrypt-to @public --batch-size 2 --workers 1";
const CHECKPOINT: &str = "--checkpoint shared";
const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const PAGE: (&str, &str) = ("GET", "/v1/objects?class=Shop&limit=2");

/// A collection whose schema contains `SECRET`, and the key pair `key` and `public`.
fn world() -> World {
    let world = World::with_objects(0).over_rest();
    let mut definition = sample_definition("Shop");
    definition["description"] = "SECRET".into();
    world.store().create(&definition).unwrap();
    world.store().fill("Shop", 10, 4, 1);
    let public = world.run("key new key").succeeds().stdout;
    std::fs::write(world.at("public"), public).unwrap();
    world
}

/// True if a file below `path` shows the schema or the command.
fn is_readable(path: &Path) -> bool {
    if let Ok(entries) = std::fs::read_dir(path) {
        return entries
            .into_iter()
            .any(|it| is_readable(&it.unwrap().path()));
    }
    let bytes = std::fs::read(path).unwrap_or_default();
    let text = String::from_utf8_lossy(&bytes);
    text.contains("SECRET") || text.contains("request.json")
}

#[track_caller]
fn assert_hidden(world: &World) {
    assert!(!is_readable(&world.path().join("shared")));
}

#[test]
fn a_new_backup_keeps_its_job_in_the_state_directory() {
    let world = world();
    world.run_killed(&format!("{BACKUP} {CHECKPOINT}"), 2, PAGE, Moment::Before);
    assert_hidden(&world);
    let mut resume = world.command(&format!("jobs resume {}", world.unfinished().unwrap()));
    resume.env("ELYSIACTL_CHECKPOINT", "shared");
    start(resume).wait().succeeds();
    assert_hidden(&world);
    assert_eq!(world.archives("out").len(), 1);

    world
        .run(&format!("col backup Shop {CHECKPOINT}"))
        .succeeds();
    assert!(is_readable(&world.path().join("shared")));
}

#[test]
fn a_resume_without_names_finds_the_backup_in_the_state_directory() {
    let world = world();
    world.run_killed(&format!("{BACKUP} {CHECKPOINT}"), 2, PAGE, Moment::Before);
    let mut resume = world.command("col backup --resume");
    resume.env("ELYSIACTL_CHECKPOINT", "shared");
    start(resume).wait().succeeds();
    assert_hidden(&world);
    assert_eq!(world.archives("out").len(), 1);
}

#[test]
fn a_backup_that_needs_its_checkpoint_needs_an_index_key() {
    let world = world();
    world.run("key new index").succeeds();
    for flags in ["--block-writes", "--partition 0/1 --run-id night"] {
        let words = format!("{BACKUP} {CHECKPOINT} {flags}");
        world
            .run(&words)
            .exits(Exit::Usage)
            .assert_says("--index-key");
        world.run(&format!("{words} --index-key index")).succeeds();
        assert_hidden(&world);
    }
}

#[test]
fn a_backup_that_has_begun_keeps_its_checkpoint_and_a_new_one_beside_it_stores_nothing() {
    let world = world();
    world.run("key new index").succeeds();
    let words = format!("{BACKUP} {CHECKPOINT} --resume");
    world.run_killed(
        &format!("{words} --index-key index"),
        2,
        PAGE,
        Moment::Before,
    );
    let other = format!("col backup --all -o other --encrypt-to @public {CHECKPOINT}");
    world.run(&other).succeeds();
    assert_hidden(&world);

    let listed = world
        .run(&format!("jobs ls --json {CHECKPOINT}"))
        .succeeds()
        .json();
    let jobs = Vec::from_iter(listed.iter().filter(|it| it["type"] == "job"));
    assert_eq!(jobs.len(), 1, "{jobs:?}");
    let id = jobs[0]["job"].as_str().unwrap();
    world
        .run(&format!("jobs resume {id} {CHECKPOINT}"))
        .succeeds();
    assert_hidden(&world);
    assert_eq!(world.archives("out").len(), 1);
}

/// Restores the archive that `backup` makes with the secret in the file `key`, which moves while the job is stopped.
fn restore_is_hidden_and_resumes(world: &World, backup: &str) {
    let archive = world.run(backup).succeeds().path();
    let restore = format!(
        "col restore {} --name Copy --decrypt-with key --batch-size 2 --workers 1 {CHECKPOINT}",
        archive.display()
    );
    world.run_killed(&restore, 2, BATCH, Moment::Before);
    assert_hidden(world);
    let listed = world
        .run(&format!("jobs ls --json {CHECKPOINT}"))
        .succeeds()
        .json();
    let resume = format!(
        "jobs resume {} {CHECKPOINT}",
        listed[0]["job"].as_str().unwrap()
    );

    std::fs::rename(world.at("key"), world.at("moved")).unwrap();
    world
        .run(&resume)
        .exits(Exit::Unauthorised)
        .assert_says("--decrypt-with");
    world
        .run(&format!("{resume} --decrypt-with moved"))
        .succeeds();
    world.assert_equal("Shop", "Copy");
    assert_hidden(world);
}

#[test]
fn a_restore_encrypts_its_checkpoint_for_the_key_of_its_archive() {
    restore_is_hidden_and_resumes(&world(), BACKUP);
}

#[test]
#[ignore = "thorough"]
fn a_restore_encrypts_its_checkpoint_for_the_passphrase_of_its_archive() {
    let world = world();
    std::fs::write(world.at("key"), "four words or so").unwrap();
    restore_is_hidden_and_resumes(&world, "col backup Shop -o out --passphrase-file key");
}

/// The command with these `words`, whose standard input is a pipe with the text of the file `key`.
fn with_piped_key(world: &World, words: &str) -> Command {
    let (reader, mut writer) = std::io::pipe().unwrap();
    let key = std::fs::read(world.at("key")).unwrap();
    writer.write_all(&key).unwrap();
    let mut command = world.command(words);
    command.stdin(reader);
    command
}

fn run_with_piped_key(world: &World, words: &str) -> Ended {
    start(with_piped_key(world, words)).wait()
}

/// Kills a restore that has read its key from a pipe, and returns the id of its job.
fn kill_restore_with_piped_key(world: &World) -> String {
    let archive = world.run(BACKUP).succeeds().path();
    let restore = format!(
        "col restore {} --name Copy --decrypt-with /dev/stdin --batch-size 2 --workers 1 {CHECKPOINT}",
        archive.display()
    );
    world.kill_command(with_piped_key(world, &restore), 2, BATCH, Moment::Before);
    let list = format!("jobs ls --json --index-key key {CHECKPOINT}");
    let listed = world.run(&list).succeeds().json();
    listed[0]["job"].as_str().unwrap().to_owned()
}

#[test]
#[ignore = "thorough"]
fn a_resume_reads_the_key_of_its_checkpoint_from_a_pipe() {
    for words in [
        "col restore --resume",
        "col restore --resume --decrypt-with /dev/stdin",
        "jobs resume ID",
    ] {
        let world = world();
        let words = words.replace("ID", &kill_restore_with_piped_key(&world));
        run_with_piped_key(&world, &format!("{words} {CHECKPOINT}")).succeeds();
        world.assert_equal("Shop", "Copy");
        assert_hidden(&world);
    }
}

#[test]
#[ignore = "thorough"]
fn a_restore_is_cancelled_with_its_key_at_another_path() {
    for key in ["key", "/dev/stdin"] {
        let world = world();
        let id = kill_restore_with_piped_key(&world);
        let cancel = format!("jobs cancel {id} {CHECKPOINT}");
        world
            .run(&cancel)
            .exits(Exit::Unauthorised)
            .assert_says("--decrypt-with");
        run_with_piped_key(&world, &format!("{cancel} --decrypt-with {key}")).succeeds();
        let list = format!("jobs ls --unfinished --json --index-key key {CHECKPOINT}");
        assert!(!world.run(&list).succeeds().stdout.contains(&id));
        assert_hidden(&world);
    }
}

#[test]
#[ignore = "thorough"]
fn a_rekey_does_not_take_the_old_passphrase_from_a_pipe_for_the_new_one() {
    let world = world();
    std::fs::write(world.at("key"), "four words or so").unwrap();
    let backup = "col backup Shop -o out --passphrase-file key";
    world.run(backup).succeeds();
    let rekey = "backups rekey --from out --decrypt-with /dev/stdin --passphrase-file /dev/stdin";
    run_with_piped_key(&world, rekey)
        .exits(Exit::Usage)
        .assert_says("is empty");
}

#[test]
#[ignore = "thorough"]
fn a_list_of_jobs_reads_a_key_file_of_the_profile_but_no_pipe() {
    let world = world();
    let id = kill_restore_with_piped_key(&world);
    std::fs::create_dir_all(world.at("config/elysiactl")).unwrap();
    for (key, is_read) in [("/dev/stdin", false), ("~/key", true)] {
        let profile = format!("[profile.default]\ndecrypt_with = '{key}'\n");
        std::fs::write(world.at("config/elysiactl/config.toml"), profile).unwrap();
        let ended = run_with_piped_key(&world, &format!("jobs ls --json {CHECKPOINT}"));
        assert_eq!(ended.stdout.contains(&id), is_read, "{ended:#?}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_backup_resumes_without_names_beside_a_restore_whose_key_is_missing() {
    let world = world();
    kill_restore_with_piped_key(&world);
    let backup = format!("col backup Shop -o plain --batch-size 2 --workers 1 {CHECKPOINT}");
    world.run_killed(&backup, 2, PAGE, Moment::Before);
    let resume = format!("col backup --resume {CHECKPOINT}");
    world.run(&resume).succeeds();
    assert_eq!(world.archives("plain").len(), 1);
}

#[test]
#[ignore = "thorough"]
fn a_resume_does_not_wait_for_the_pipe_of_a_finished_restore() {
    let world = world();
    let id = kill_restore_with_piped_key(&world);
    run_with_piped_key(&world, &format!("jobs resume {id} {CHECKPOINT}")).succeeds();
    let (reader, _silent_writer) = std::io::pipe().unwrap();
    let mut resume = world.command(&format!("jobs resume 00000000 {CHECKPOINT}"));
    resume.stdin(reader);
    start(resume).wait().exits(Exit::Unauthorised);
}

#[test]
fn a_job_that_needs_no_key_is_cancelled_although_a_variable_names_a_missing_one() {
    let world = world();
    let backup = "col backup Shop -o out --batch-size 2 --workers 1";
    world.run_killed(backup, 2, PAGE, Moment::Before);
    let mut cancel = world.command(&format!("jobs cancel {}", world.unfinished().unwrap()));
    cancel.env("ELYSIACTL_DECRYPT_WITH", "missing");
    start(cancel).wait().succeeds();
}

#[test]
fn status_needs_no_key_of_a_finished_restore() {
    let world = world();
    world.run(&format!("{BACKUP} --verify")).succeeds();
    let restore = "col restore --from out --latest Shop --name Copy --decrypt-with key";
    world.run(&format!("{restore} {CHECKPOINT}")).succeeds();
    std::fs::remove_file(world.at("key")).unwrap();
    let status = world.run(&format!("status Shop --from out {CHECKPOINT}"));
    assert!(!status.has("it is encrypted"), "{status:#?}");
}

#[test]
fn a_clear_needs_the_key_of_its_archive_for_its_checkpoint() {
    let world = world();
    world.run("key new other").succeeds();
    let clear = format!("col clear Shop --force --backup-to out --encrypt-to @public {CHECKPOINT}");
    world
        .run(&format!("{clear} --decrypt-with other"))
        .exits(Exit::Usage);
    assert_eq!(world.store().count("Shop"), 10);
    world.run(&format!("{clear} --decrypt-with key")).succeeds();
    assert_eq!(world.store().count("Shop"), 0);
    assert_hidden(&world);
}
