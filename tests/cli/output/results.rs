//! Results and errors say only what is true, and nothing that reads like a loss.

use std::time::Duration;

use elysiactl::sandbox::{Rule, When};
use support::program::{Exit, World};

#[test]
fn a_differential_has_the_count_of_its_collection() {
    let world = World::with_objects(7);
    world.store().fill("Other", 4, 4, 1);
    world.store().advance_clock(Duration::from_secs(5));
    let night = "col backup Article Other --differential";
    world.run(night).succeeds();
    let ended = world.run(night).succeeds();
    for part in [
        "0 objects stored",
        "done: backup of `Article`: 7 objects",
        "total: 2 jobs done, 11 objects",
    ] {
        assert!(ended.stderr.contains(part), "{part}: {ended:#?}");
    }
    for job in world.jobs().iter().filter(|it| it.tally.accepted == 0) {
        let shown = world.run(&format!("jobs show {}", job.job)).stdout;
        assert!(!shown.contains("  0 objects"), "{shown}");
    }
    let listed = world.run("jobs ls").stdout;
    let counts = listed.lines().filter(|it| it.contains(" backup "));
    let mut counts = Vec::from_iter(counts.filter_map(|it| it.split_whitespace().nth(4)));
    counts.sort_unstable();
    assert_eq!(counts, ["4", "4", "7", "7"], "{listed}");
}

#[test]
fn only_the_result_of_a_backup_has_a_size() {
    let world = World::with_objects(7);
    world.store().fill("Other", 4, 4, 1);
    let has_size = |text: &str| text.contains("B, ");
    assert!(has_size(&world.run("col backup --all").succeeds().stderr));
    for words in [
        "col restore --latest --name-suffix Back",
        "col copy Article Copy",
    ] {
        let said = world.run(words).succeeds().stderr;
        assert!(said.contains(" objects, ") && !has_size(&said), "{said}");
    }
    let jobs = world.jobs();
    let copy = jobs.iter().find(|it| it.spec.identity.target == "Copy");
    let shown = world.run(&format!("jobs show {}", copy.unwrap().job));
    assert!(!has_size(&shown.stdout), "{shown:#?}");
}

#[test]
fn the_end_of_a_job_has_a_time_in_a_log_and_counts_retries() {
    let world = World::with_objects(3);
    let said = world.run("col backup Article").succeeds().stderr;
    assert!(said.contains("Z done: "), "{said}");
    let said = world.run("col backup Missing").exits(Exit::NotFound).stderr;
    assert!(said.starts_with("error: "), "{said}");

    let always = When::Nth(1..=u64::MAX);
    let rule = Rule::new("POST", "/v1/batch/objects", always, support::unavailable());
    world.sandbox.faults().add(rule);
    let restore = "col restore latest --name Copy --retry-for 1ms";
    let said = world.run(restore).exits(Exit::Exhausted).stderr;
    let (_, error) = said.split_once("Z error: ").expect(&said);
    let line = error.lines().next().unwrap();
    assert!(
        line.contains(" retr") && !line.contains("attempt"),
        "{said}"
    );
}

#[test]
fn a_verification_shows_its_frames_only_with_verbose() {
    let world = World::with_objects(3);
    world.run("col backup Article").succeeds();
    for (flag, is_shown) in [("", false), ("-v", true)] {
        let ended = world.run(&format!("col verify latest {flag}")).succeeds();
        assert_eq!(ended.stdout.contains("frames"), is_shown, "{ended:#?}");
    }
    let lines = world.run("col verify latest --json").succeeds().json();
    assert!(lines[0]["checked_blocks"].is_u64(), "{lines:?}");
}

#[test]
fn only_labels_are_called_clusters() {
    let one = World::with_objects(3);
    let other = World::with_objects(3);
    for (noun, labels) in [
        ("addresses", ["", ""]),
        ("clusters", ["--cluster-label a", "--cluster-label b"]),
    ] {
        let folder = one.at(noun);
        for (world, label) in [&one, &other].into_iter().zip(labels) {
            let backup = format!("col backup Article -o {folder} {label}");
            world.run(&backup).succeeds();
        }
        for choice in ["--latest Article --name Copy", "--all"] {
            let restore = format!("col restore --from {folder} {choice}");
            let said = one.run(&restore).exits(Exit::Usage).stderr;
            assert!(said.contains(&format!("from several {noun}: ")), "{said}");
        }
    }
}

#[test]
fn the_result_of_many_collections_has_their_number_and_json_keeps_its_subject() {
    let world = World::with_objects(0);
    for name in ["B", "C", "D"] {
        world.store().fill(name, 2, 4, 1);
    }
    world.run("col backup --all").succeeds();
    let ended = world
        .run("col restore --all --name-suffix 2 --json")
        .succeeds();
    ended.assert_says("done: restore of 4 collections: 6 objects");
    assert!(ended.stdout.contains("Article2`, … `D2"), "{ended:#?}");
}
