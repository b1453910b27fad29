//! However a drill ends, no scratch collection stays.

use elysiactl::sandbox::{RequestInfo, Rule, When};
use rustix::process::Signal;
use support::program::{Exit, Moment, World};

use crate::drill::fixture::{assert_clean, back_up, library, lines, spare};

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");

/// Every stage begins with a request of another kind than the one before it. The sample has half of these requests,
/// and `ELYSIACTL_TEST_WHOLE` takes every request.
#[test]
#[ignore = "thorough"]
fn a_drill_that_is_killed_at_any_stage_leaves_nothing_after_a_resume_or_a_cancel() {
    let source = library(2);
    for name in ["Book", "Shop"] {
        let (clean, drill) = spare(&source);
        let drill = format!("{drill} {name} --workers 1");
        clean.run(&drill).succeeds();
        let requests = clean.sandbox.requests();
        let kind = |it: &RequestInfo| {
            let path = it.path.split('?').next().unwrap();
            let last = path.rsplit('/').next().unwrap().len().min(20);
            (it.method.clone(), last)
        };
        let is_whole = support::sample::is_whole();
        let mut seen = Vec::new();
        let mut numbers = Vec::new();
        let mut with_scratch = 0;
        for (number, pair) in (2..).zip(requests.windows(2)) {
            let step = (kind(&pair[0]), kind(&pair[1]));
            if seen.contains(&step) && !is_whole {
                continue;
            }
            seen.push(step);
            numbers.push(number);
        }
        let numbers = support::sample::one_in(2, 0..numbers.len()).map(|at| numbers[at]);
        for (number, verbs) in support::sample::table(2, numbers, ["resume", "cancel"]) {
            for verb in verbs {
                let (world, _) = spare(&source);
                world.run_killed(&drill, number, ("", "/v1"), Moment::After);
                with_scratch += usize::from(!world.store().collections().is_empty());
                if let Some(job) = world.unfinished() {
                    let ended = world.run(&format!("jobs {verb} {job}")).succeeds();
                    assert_eq!(ended.stdout.contains("passed"), verb == "resume");
                }
                assert_clean(&world);
            }
        }
        assert!(
            with_scratch >= support::sample::size(4, 20),
            "{with_scratch} kills of {name}"
        );
    }
}

#[test]
#[ignore = "thorough"]
fn a_resume_continues_the_restore_and_then_drills_the_other_groups() {
    let source = library(6);
    let (world, drill) = spare(&source);
    let drill = format!("{drill} --workers 1 --batch-size 2");
    world.run_killed(&drill, 3, BATCH, Moment::After);
    let job = world.unfinished().unwrap();
    world
        .run(&format!("{drill} Book"))
        .exits(Exit::Mismatch)
        .assert_says("earlier drill");
    let ended = world.run(&format!("jobs resume {job} --json")).succeeds();
    assert_eq!(lines(&ended, "drill").len(), 3);
    assert_eq!(world.sandbox.count("DELETE", "/v1/schema"), 3);
    assert_clean(&world);
}

#[test]
#[ignore = "thorough"]
fn the_next_drill_replaces_an_unfinished_one_of_older_archives() {
    let source = World::with_objects(4);
    back_up(&source);
    let (world, drill) = spare(&source);
    world.run_killed(&drill, 1, BATCH, Moment::After);
    source.store().fill("Article", 3, 4, 2);
    back_up(&source);
    let ended = world.run(&format!("{drill} --resume --json")).succeeds();
    assert_eq!(lines(&ended, "drill")[0]["objects"], 7);
    assert_clean(&world);
}

#[test]
fn what_a_lost_job_has_left_is_not_backed_up_and_needs_a_restart() {
    let source = World::with_objects(4);
    back_up(&source);
    let (world, drill) = spare(&source);
    world.run_killed(&drill, 1, BATCH, Moment::After);
    std::fs::remove_dir_all(world.state_dir()).unwrap();
    world.run("col backup --all").exits(Exit::NotFound);
    world
        .run(&format!("{drill} --resume"))
        .exits(Exit::Mismatch)
        .assert_says("--restart");
    assert_eq!(world.store().collections().len(), 1);
    world.run(&format!("{drill} --restart")).succeeds();
    assert_clean(&world);
}

#[test]
#[ignore = "thorough"]
fn a_signal_or_a_refusal_deletes_the_scratch_collections_at_once() {
    let source = library(2);
    let (world, drill) = spare(&source);
    let drill = format!("{drill} Book");
    let running = world.start_held(&drill, 1, BATCH);
    running.signal(Signal::TERM);
    running.says("stopping");
    world.sandbox.faults().release();
    running.wait().exits(Exit::Interrupted);
    assert_eq!(world.store().collections(), [""; 0]);
    let job = world.unfinished().unwrap();
    world.run(&format!("jobs resume {job}")).succeeds();
    assert_clean(&world);

    let refusal = support::status(501);
    let rule = Rule::new(BATCH.0, BATCH.1, When::Always, refusal);
    world.sandbox.faults().add(rule);
    world.run(&drill).exits(Exit::TargetRefused);
    assert_clean(&world);
}
