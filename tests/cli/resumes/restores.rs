//! Which job and which archive a restore takes if the command does not name them.

use std::os::unix::fs::PermissionsExt as _;

use serde_json::Value;
use support::program::{Exit, Moment, World};

pub const WRITES: (&str, &str) = ("POST", "/v1/batch/objects");
pub const RESTORE: &str = "col restore --latest Article --batch-size 10 --resume --name Copy";

/// A world in which this restore was killed, and the id of its job.
pub fn killed(words: &str) -> (World, String) {
    let world = World::with_objects(50);
    world.run("col backup Art*").succeeds();
    kill(&world, words);
    let job = world.unfinished().unwrap();
    (world, job)
}

fn kill(world: &World, words: &str) {
    world.run_killed(words, 4, WRITES, Moment::Before);
    world.sandbox.faults().clear();
}

#[track_caller]
fn assert_only_listed(world: &World, words: &str, parts: &[&str]) {
    let before = world.writes();
    let said = world.run(words).exits(Exit::Usage).stderr;
    assert!(parts.iter().all(|it| said.contains(it)), "{said}");
    assert_eq!(world.writes(), before);
}

#[test]
fn resume_alone_continues_the_only_restore_to_this_server() {
    let (world, job) = killed(RESTORE);
    let other = World::with_objects(0);
    let command = format!("jobs resume {job}");
    for flags in [
        "--dry-run",
        "--name Other",
        &format!("--url {}", other.sandbox.url()),
    ] {
        assert_only_listed(
            &world,
            &format!("col restore --resume {flags}"),
            &[&command],
        );
    }
    let said = world
        .run("-v col restore --workers 2 --resume")
        .succeeds()
        .stderr;
    assert!(
        said.starts_with(&format!("note: continuing job {job}")),
        "{said}"
    );
    world.assert_equal("Article", "Copy");
    assert_only_listed(&world, "col restore --resume", &["no unfinished restore"]);
}

#[test]
#[ignore = "thorough"]
fn a_job_that_is_foreign_or_old_or_one_of_several_is_only_listed() {
    let (world, job) = killed(RESTORE);
    let folder = world.state_dir().join("jobs").join(&job);
    std::fs::set_permissions(&folder, std::fs::Permissions::from_mode(0o777)).unwrap();
    assert_only_listed(&world, "col restore --resume", &[&job, "another user"]);
    std::fs::set_permissions(&folder, std::fs::Permissions::from_mode(0o700)).unwrap();

    let file = folder.join("state.json");
    let mut state: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    state["updated"] = (jiff::Timestamp::now() - jiff::SignedDuration::from_hours(169))
        .to_string()
        .into();
    std::fs::write(file, state.to_string()).unwrap();
    assert_only_listed(&world, "col restore --resume", &[&job, "over a week ago"]);

    kill(&world, &RESTORE.replace("Copy", "Second"));
    for words in ["col restore --resume", "jobs resume", "jobs show"] {
        assert_only_listed(&world, words, &[&job, "`Copy`", "`Second`"]);
    }
}

#[test]
#[ignore = "thorough"]
fn the_same_selection_keeps_its_archive_and_another_one_never_continues_the_job() {
    for selection in ["--latest Article", "latest:Article", "--run latest"] {
        let with = |selection: &str| RESTORE.replace("--latest Article", selection);
        let (world, job) = killed(&with(selection));
        kill(&world, "col restore --resume");
        let newer = world.run("col backup Art*").succeeds().path();
        for other in ["--at 2999-01-01", newer.to_str().unwrap()] {
            world.run(&with(other)).exits(Exit::TargetRefused);
        }
        let said = world.run(&with(selection)).succeeds().stderr;
        let newer = format!("the newer `{}`", newer.file_name().unwrap().display());
        assert!(said.contains(&job) && said.contains(&newer), "{said}");
        assert_eq!(world.unfinished(), None);
        world.assert_equal("Article", "Copy");
    }
}

#[test]
fn the_minute_of_a_backup_gets_a_warning_with_the_time_that_takes_it() {
    let world = World::with_objects(1);
    let archive = world.run("col backup Article").succeeds().path();
    let listed = world.run("backups ls").succeeds().stdout;
    let row = Vec::from_iter(listed.lines().last().unwrap().split_whitespace());
    let restore = |time: &str| world.run(&format!("col restore Article --name Copy --at {time}"));
    let said = restore(&row[2..4].join("T")).stderr;
    let time = said
        .lines()
        .find_map(|it| it.split_once("to use it, pass --at "))
        .expect(&said)
        .1;
    let said = restore(time).succeeds().stderr;
    let named = format!(
        "{}`, the backup of {}",
        archive.file_name().unwrap().display(),
        row[2..4].join(" ")
    );
    assert!(
        said.contains(&named) && said.contains(" UTC") && !said.contains("warning"),
        "{said}"
    );
}
