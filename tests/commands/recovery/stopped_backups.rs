//! While a backup is stopped, its collection is restored or lost, or its destination goes away.

use std::fs;

use elysiactl::sandbox::sample_definition;
use rustix::process::Signal;
use serde_json::json;
use support::api;
use support::program::{Ended, Exit, Pty, Running, World, start};

use super::points::{ALL, write};
use super::shop::{
    archives, contents, follow, new_machine, plain, saved, tenanted, write_profiles,
};

const SLOWLY: &str = "--batch-size 2 --workers 1";
const GO_BACK: &str = "col restore --latest A --replace --force";

/// Starts a backup and holds it at the fifth page of the collection `name`.
fn held(world: &World, backup: &str, name: &str) -> Running {
    let pages = format!("/v1/objects?class={name}&limit=2");
    world.start_held(&format!("{backup} {SLOWLY}"), 5, ("GET", &pages))
}

/// Interrupts a backup in the middle of the collection `name`, and returns the id of its job.
fn stop(world: &World, backup: &str, name: &str) -> String {
    let running = held(world, backup, name);
    running.signal(Signal::INT);
    running.says("stopping");
    world.sandbox.faults().clear();
    running.wait().exits(Exit::Interrupted);
    world.unfinished().unwrap()
}

/// A server with one good backup, after which an import has added 30 objects to `A`.
fn spoilt() -> World {
    let world = plain(&["A"]);
    world.store().fill("B", 40, 4, 1);
    let world = saved(world, "keep_last = 1");
    world.store().fill("A", 30, 4, 2);
    world
}

#[track_caller]
fn assert_recovers(world: &World) {
    // The archive with the import is larger than the next one, which `--all` would report as a loss.
    let new = new_machine(world);
    let names = world.store().collections().join(" ");
    new.run(&format!("col restore --from out --latest {names}"))
        .succeeds();
    assert_eq!(contents(&new), contents(world));
}

#[test]
fn a_new_backup_follows_one_that_was_stopped_before_a_restore() {
    let world = spoilt();
    stop(&world, "col backup A", "A");
    world.run(GO_BACK).succeeds();
    world.run("col backup A").succeeds();
    assert_recovers(&world);
}

#[test]
#[ignore = "thorough"]
fn a_new_backup_follows_one_that_ran_during_a_restore() {
    let world = spoilt();
    let running = held(&world, "col backup A", "A");
    world.run(GO_BACK).succeeds();
    world.sandbox.faults().clear();
    running.wait().succeeds();
    assert_recovers(&world);
}

#[test]
#[ignore = "thorough"]
fn an_import_during_a_backup_needs_no_second_one_and_lets_it_prune() {
    for (world, name, tenant, flags) in [
        (plain(&["A"]), "A", "", ""),
        (tenanted(&["a", "b", "c", "d"]), "Doc", "d", ""),
        (
            tenanted(&["a", "b", "c", "d"]),
            "Doc",
            "d",
            "--state-dir elsewhere",
        ),
    ] {
        let world = saved(world, "keep_last = 1");
        let before = archives(&world, name);
        let count = world.store().count(name);
        let mut line = json!({"id": "00000000-0000-4000-8000-000000000001", "properties": {}});
        if !tenant.is_empty() {
            line["tenant"] = tenant.into();
        }
        fs::write(world.at("feed.jsonl"), line.to_string()).unwrap();
        let running = held(&world, &format!("col backup {name}"), name);
        let import = format!("col restore feed.jsonl --name {name} --merge --force {flags}");
        world.run(&import).succeeds();
        world.sandbox.faults().clear();
        let ended = running.wait().succeeds();
        let after = archives(&world, name);
        assert_eq!(world.store().count(name), count + 1);
        assert!(!ended.stderr.contains("before a restore"), "{ended:#?}");
        assert!(after.len() == 1 && after != before, "{after:?}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_backup_of_the_python_program_is_no_import() {
    let world = saved(plain(&["A"]), "keep_last = 1");
    let backup = json!({
        "metadata": {"version": "1.0", "timestamp": "2025-09-01T10:00:00", "collection": "A"},
        "schema": world.store().definition("A"),
        "objects": [{"id": "00000000-0000-4000-8000-000000000001", "properties": {}}],
    });
    fs::write(world.at("old.json"), backup.to_string()).unwrap();
    stop(&world, "col backup A", "A");
    world.run("col restore old.json --merge --force").succeeds();
    let ended = world.run("col backup A").succeeds();
    ended.assert_says("began before a restore into `A`");
}

#[test]
#[ignore = "thorough"]
fn the_library_also_saves_a_restored_collection_again() {
    let world = spoilt();
    let job = elysiactl::job::JobId::parse(&stop(&world, "col backup A", "A")).unwrap();
    world.run(GO_BACK).succeeds();
    let session = support::session(&world.state_dir());
    let server = world.sandbox.connection();
    let resume = api::resume_job(&session, &job, &server);
    let outcome = tokio::runtime::Runtime::new().unwrap().block_on(resume);
    assert_eq!(outcome.unwrap().exit_code, 0);
    assert_recovers(&world);
}

#[test]
#[ignore = "thorough"]
fn a_restored_collection_is_saved_again_however_its_backup_is_resumed() {
    const RUN: &str = "col backup --parallel-collections 1";
    for (backup, stopped, resume) in [
        (RUN, "B", "col backup"),
        (RUN, "B", "jobs resume ID"),
        (RUN, "A", "jobs resume ID"),
        ("col backup A", "A", "jobs resume ID"),
        ("col backup A", "A", "col backup --resume"),
    ] {
        let world = spoilt();
        let good = archives(&world, "A").remove(0);
        let job = stop(&world, backup, stopped);
        world
            .run(&format!("{GO_BACK} --use-archive {good}"))
            .succeeds();
        if resume.ends_with("--resume") {
            // With the settings for backups, this would be the whole command.
            let profile = format!("[profile.default]\nurl = '{}'", world.sandbox.url());
            fs::write(world.at("config/elysiactl/config.toml"), profile).unwrap();
        }
        let ended = world.run(&resume.replace("ID", &job)).succeeds();
        ended.assert_says("began before a restore into `A`");
        assert_recovers(&world);
    }
}

#[test]
#[ignore = "thorough"]
fn no_new_backup_follows_an_old_job_that_is_resumed_by_its_id() {
    let world = World::with_objects(40);
    let job = stop(&world, "col backup Article -o out", "Article");
    world.pass_hours(13);
    world.run(&format!("jobs resume {job}")).succeeds();
    assert_eq!(world.archives("out").len(), 1);
}

#[test]
#[ignore = "thorough"]
fn the_mark_of_a_restore_from_another_machine_makes_a_new_backup_follow() {
    let world = saved(tenanted(&["a", "b", "c", "d"]), "");
    write(&world, "a", 1);
    stop(&world, "col backup", "Doc");
    world
        .run("col restore --all --tenant a --replace --force --state-dir elsewhere")
        .succeeds();
    world.run("col backup").succeeds();
    assert_recovers(&world);
}

#[test]
#[ignore = "thorough"]
fn a_backup_that_cannot_identify_its_restored_collection_starts_over_unless_it_is_named() {
    for (world, name) in [
        (tenanted(&["a", "b", "c", "d"]), "Doc"),
        (World::with_objects(40), "Article"),
    ] {
        let world = saved(world, "");
        let with_data = contents(&world);
        let job = stop(&world, "col backup", name);
        world.run(&format!("col rm {name} --force")).succeeds();
        world.run(ALL).succeeds();
        assert_eq!(contents(&world), with_data);
        world
            .run(&format!("jobs resume {job}"))
            .exits(Exit::Mismatch);
        assert_eq!(world.unfinished(), Some(job));
        world
            .run("col backup")
            .succeeds()
            .assert_says("the backup starts over");
        assert_recovers(&world);
    }
}

#[test]
#[ignore = "thorough"]
fn a_bare_resume_starts_over_if_a_restore_or_an_import_has_filled_the_collection_again() {
    for (file, flags) in [
        ("--from out --latest Article", ""),
        ("./feed.json", ""),
        ("./feed.json", "--env-file vars"),
    ] {
        let world = World::with_objects(40);
        fs::write(world.at("vars"), "SITE=north\n").unwrap();
        world.run("col backup Article -o out").succeeds();
        stop(
            &world,
            &format!("col backup Article -o out {flags}"),
            "Article",
        );
        world.run("col rm Article --force").succeeds();
        let object = json!({"id": "00000000-0000-4000-8000-000000000001", "properties": {}});
        let feed = json!({"schema": sample_definition("Article"), "objects": [object]});
        fs::write(world.at("feed.json"), feed.to_string()).unwrap();
        world.run(&format!("col restore {file}")).succeeds();
        let ended = world.run("col backup --resume").succeeds();
        ended.assert_says("the backup starts over");
        assert_eq!(ended.stderr.matches("note: continuing").count(), 1);
        assert_eq!((world.unfinished(), world.archives("out").len()), (None, 2));
    }
}

#[test]
#[ignore = "thorough"]
fn the_env_file_of_a_job_does_not_change_which_job_a_bare_resume_takes() {
    let world = World::with_objects(40);
    fs::write(world.at("vars"), "ELYSIACTL_NO_INPUT=true\n").unwrap();
    stop(
        &world,
        "col backup Article -o out --env-file vars",
        "Article",
    );
    let terminal = Pty::open();
    let mut command = world.command("jobs resume");
    command.stdin(terminal.end());
    start(command).wait().succeeds();
    assert_eq!((world.unfinished(), world.archives("out").len()), (None, 1));
}

/// Runs the printed `--salvage`, and requires that it saves objects.
#[track_caller]
fn assert_salvages(world: &World, ended: &Ended) {
    let advice = ended.stderr.split_once("to save its objects");
    follow(
        world,
        advice.unwrap_or_else(|| panic!("{ended:#?}")).1,
        0,
        "",
    )
    .exits(Exit::Incomplete);
    let archive = world.archives("<DEST>").remove(0);
    world
        .run(&format!("col restore <DEST>/{archive} --name Saved"))
        .exits(Exit::Incomplete);
    assert!(world.store().count("Saved") > 0);
}

#[test]
#[ignore = "thorough"]
fn an_unfinished_archive_stays_only_if_it_is_the_only_copy_of_a_lost_collection() {
    for (format, has_archive, is_lost, has_job) in [
        ("json", false, true, true),
        ("parquet", false, true, true),
        ("jsonl", false, true, false),
        ("json", true, true, true),
        ("json", false, false, true),
        ("json", false, false, false),
    ] {
        let world = World::with_objects(40);
        let backup = format!("col backup Article -o out --resume --format {format}");
        if has_archive {
            world.run(&backup).succeeds();
        }
        let job = stop(&world, &backup, "Article");
        if is_lost {
            world.run("col rm Article --force").succeeds();
            world.store().create(&sample_definition("Article")).unwrap();
        }
        world.pass_hours(25);
        if !has_job {
            fs::remove_dir_all(world.state_dir()).unwrap();
            let file = world.at(&format!("out/.Article.{job}.lease"));
            let mut lease: serde_json::Value =
                serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
            lease["heartbeat"] = "2020-01-01T00:00:00Z".into();
            fs::write(file, lease.to_string()).unwrap();
        }
        let ended = world.run(&format!("{backup} -q")).succeeds();
        if is_lost && !has_archive {
            world.run(&backup).succeeds();
            ended.assert_says("to remove it, run `rm -r ");
            assert_salvages(&world, &ended);
        } else {
            assert_eq!((ended.stderr.as_str(), world.hidden("out").len()), ("", 0));
        }
    }
}

#[test]
fn commands_that_find_no_archive_name_the_unfinished_one() {
    let world = World::with_objects(40);
    let job = stop(&world, "col backup Article -o out", "Article");
    let hidden = world
        .hidden("out")
        .into_iter()
        .find(|it| it.ends_with(".partial"));
    let path = format!("out/{}", hidden.unwrap());
    world
        .run("backups ls --from out")
        .succeeds()
        .assert_says(&path);
    world.run(ALL).exits(Exit::NotFound).assert_says(&path);
    assert!(
        world
            .run(&format!("jobs show {job}"))
            .succeeds()
            .stdout
            .contains(&path)
    );
    assert_salvages(
        &world,
        &world
            .run("col restore --latest Article --from out")
            .exits(Exit::NotFound),
    );
}

#[test]
#[ignore = "thorough"]
fn a_resume_waits_for_a_destination_that_is_gone() {
    for backup in [
        "col backup Article -o out",
        "col backup --all -o out",
        "col backup",
    ] {
        let world = World::with_objects(40);
        write_profiles(&world, &[("default", &world, "")]);
        let job = stop(&world, backup, "Article");
        fs::rename(world.at("out"), world.at("away")).unwrap();
        for words in [backup, &format!("jobs resume {job}")] {
            world
                .run(words)
                .exits(Exit::NotFound)
                .assert_says("mount the disk");
            assert!(!world.path().join("out").exists());
        }
        let status = world.run("status").exits(Exit::Difference).stdout;
        assert!(status.contains("mount the disk"), "{status}");
        fs::rename(world.at("away"), world.at("out")).unwrap();
        world.run(backup).succeeds();
        assert_eq!(
            Vec::from_iter(world.jobs().iter().map(|it| it.job.to_string())),
            [job]
        );
    }
}

#[test]
fn only_its_own_output_or_a_new_folder_starts_an_old_backup_without_a_destination_over() {
    for is_created in [false, true] {
        let world = World::with_objects(40);
        write_profiles(&world, &[("default", &world, "")]);
        let resume = format!(
            "jobs resume {}",
            stop(&world, "col backup Article", "Article")
        );
        fs::remove_dir_all(world.at("out")).unwrap();
        world.pass_hours(25);
        world.run(&resume).exits(Exit::NotFound);
        world.run("col backup Article").exits(Exit::NotFound);
        if is_created {
            fs::create_dir(world.at("out")).unwrap();
            world.run(&resume).succeeds();
        } else {
            world
                .run("col backup Article -o out -q")
                .succeeds()
                .assert_says("is created again");
        }
        assert_eq!((world.unfinished(), world.archives("out").len()), (None, 1));
    }
}

#[test]
#[ignore = "thorough"]
fn a_run_does_not_create_a_destination_again_that_goes_away_under_it() {
    let world = spoilt();
    let running = held(&world, "col backup --parallel-collections 1", "A");
    fs::rename(world.at("out"), world.at("away")).unwrap();
    world.sandbox.faults().clear();
    assert_ne!(running.wait().code, Some(0));
    assert!(!world.path().join("out").exists());
    fs::rename(world.at("away"), world.at("out")).unwrap();
    world.run("col backup").succeeds();
    assert_recovers(&world);
}

#[test]
fn the_advice_and_the_cancellation_are_true_while_the_destination_is_gone() {
    let world = spoilt();
    let job = stop(&world, "col backup A", "A");
    fs::rename(world.at("out"), world.at("away")).unwrap();
    world
        .run("col backup")
        .exits(Exit::NotFound)
        .assert_says("create the folder and run");
    let cancelled = world.run(&format!("jobs cancel {job} --force")).succeeds();
    cancelled.assert_says("its unfinished archive is not");
    assert!(!world.path().join("out").exists());
}
