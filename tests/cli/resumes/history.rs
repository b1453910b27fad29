//! Every view of a job tells the same history.

use elysiactl::sandbox::{Rule, When};
use serde_json::{Value, json};
use support::program::{Exit, World};

use super::restores::{RESTORE, WRITES, killed};

fn fail_writes(world: &World, count: u64) {
    world.sandbox.faults().clear();
    world.sandbox.faults().add(Rule::new(
        WRITES.0,
        WRITES.1,
        When::Nth(1..=count),
        support::unavailable(),
    ));
}

#[test]
fn all_views_have_the_attempts_the_outages_and_the_verification() {
    let (world, job) = killed(&format!("{RESTORE} --verify"));
    fail_writes(&world, u64::MAX);
    let running = world.start("col restore --resume -v");
    running.says("; retry 2 in");
    running.signal(rustix::process::Signal::INT);
    let retries = running
        .wait()
        .exits(Exit::Interrupted)
        .stderr
        .matches("retry:")
        .count()
        + 2;
    fail_writes(&world, 2);
    let said = world
        .run("col restore --resume --verify --report html")
        .succeeds()
        .stderr;
    assert_eq!(
        ["Z outage:", "Z recovered:", "retry:"].map(|it| said.matches(it).count()),
        [1, 1, 0],
        "{said}"
    );
    let remarks = format!("3 attempts, 2 outages, {retries} retries, verified");
    assert!(said.contains(&remarks), "{said}");
    assert!(
        world
            .run(&format!("jobs watch {job}"))
            .stdout
            .contains(&remarks)
    );

    let shown = world
        .run(&format!("jobs show {job} --json"))
        .json()
        .remove(0);
    let codes = shown["attempts"]
        .as_array()
        .unwrap()
        .iter()
        .map(|it| &it["exit_code"]);
    assert_eq!(
        json!([
            Vec::from_iter(codes),
            shown["retries"],
            shown["is_verified"]
        ]),
        json!([[null, 4, 0], retries, true])
    );
    let read = |name| {
        std::fs::read_to_string(world.state_dir().join("jobs").join(&job).join(name)).unwrap()
    };
    let report: Value = serde_json::from_str(&read("report.json")).unwrap();
    for member in ["attempts", "outages", "stages", "retries", "is_verified"] {
        assert_eq!(report[member], shown[member]);
    }
    assert!(read("report.html").contains(&format!(
        "<dt>attempts</dt><dd>3</dd></div><div><dt>retries</dt><dd>{retries}</dd>"
    )));
}

#[test]
fn a_history_that_cannot_be_written_fails_no_job() {
    let (world, job) = killed(RESTORE);
    let file = world.state_dir().join(format!("jobs/{job}/history.json"));
    std::fs::remove_file(&file).unwrap();
    std::fs::create_dir(&file).unwrap();
    let said = world.run(RESTORE).succeeds().stderr;
    assert!(
        said.contains("2 attempts") && !said.contains("verified"),
        "{said}"
    );
    world.run(&format!("jobs show {job}")).succeeds();
}

#[test]
fn a_refused_command_is_no_attempt() {
    let (world, job) = killed(RESTORE);
    world
        .run(&RESTORE.replace(" --resume", ""))
        .exits(Exit::Mismatch);
    world
        .run(&format!("{RESTORE} --skip-vectors"))
        .exits(Exit::Mismatch);
    let said = world.run(RESTORE).succeeds().stderr;
    assert!(said.contains(", 2 attempts"), "{said}");
    let shown = world.run(&format!("jobs show {job} --json")).json();
    assert_eq!(shown[0]["attempts"].as_array().unwrap().len(), 2);
}
