//! Commands that a schedule or an operator repeats after an interruption.

use elysiactl::sandbox::Activity::Cold;
use serde_json::Value;
use support::program::{Exit, Moment, World};

use super::shop::{archives, counts, follow, new_machine, plain, saved, shop, tenanted};

const WRITES: (&str, &str) = ("POST", "/v1/batch/objects");

#[test]
#[ignore = "thorough"]
fn a_merge_after_a_lost_job_is_incomplete_while_references_are_missing() {
    let world = saved(shop(), "activate_tenants = true");
    let new = new_machine(&world);
    let all = "col restore --all --from out --verify --resume";
    new.run_killed(all, 1, ("POST", "/v1/batch/references"), Moment::Before);
    std::fs::remove_dir_all(new.state_dir()).unwrap();
    let merge =
        "col restore --latest Order --from out --merge --on-conflict newer --verify --force";
    let merged = new.run(merge).exits(Exit::Incomplete);
    let hint = merged
        .stderr
        .split_once("or an application may have")
        .unwrap()
        .1;
    for number in 0..2 {
        follow(&new, hint, number, "--force").succeeds();
    }
    assert_eq!(new.store().dump("Order"), world.store().dump("Order"));
}

#[test]
#[ignore = "thorough"]
fn a_new_job_starts_if_the_target_of_the_killed_one_is_gone() {
    for (command, sees_new_objects) in [
        ("col restore --latest A --name Copy", true),
        ("col copy A Copy", true),
        ("col restore ARCHIVE --name Copy", false),
    ] {
        let world = saved(plain(&["A"]), "");
        let command = command.replace("ARCHIVE", &archives(&world, "A")[0]);
        let command = format!("{command} --resume --batch-size 2 --workers 1");
        world.run_killed(&command, 3, WRITES, Moment::After);
        world.store().fill("A", 3, 4, 2);
        world.run("col backup A").succeeds();
        world.run("col rm Copy --force").succeeds();
        world
            .run(&command)
            .succeeds()
            .assert_says("a new job starts");
        let expected = if sees_new_objects { 13 } else { 10 };
        assert_eq!(world.store().count("Copy"), expected, "{command}");
        assert_eq!(world.unfinished(), None);
    }
}

#[test]
#[ignore = "thorough"]
fn a_job_is_refused_while_one_of_its_targets_is_left() {
    let world = saved(plain(&["A", "B"]), "");
    let restore = "col restore --latest A B --name-suffix 2 --resume --batch-size 2 --workers 1";
    world.run_killed(restore, 3, WRITES, Moment::After);
    world.run("col rm A2 --force").succeeds();
    world.run(restore).exits(Exit::Mismatch);
    assert!(world.unfinished().is_some());
}

fn let_the_job_rest(world: &World, days: i64) {
    let job = world
        .state_dir()
        .join("jobs")
        .join(world.unfinished().unwrap());
    let file = job.join("state.json");
    let mut state: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    let then = jiff::Timestamp::now() - jiff::SignedDuration::from_hours(24 * days);
    state["updated"] = then.to_string().into();
    std::fs::write(file, state.to_string()).unwrap();
}

#[test]
fn a_replace_that_has_rested_for_weeks_is_continued_only_by_its_id() {
    let world = saved(plain(&["A"]), "");
    let replace = "col restore --latest A --replace --force";
    world.store().fill("A", 2, 4, 2);
    world.run("col backup -o later").succeeds();
    world.store().fill("A", 3, 4, 3);
    world.run_killed(replace, 1, ("DELETE", "/v1/batch/objects"), Moment::Before);
    let newer = world.archives("later").remove(0);
    let name = newer.replace(".json", "_9.json");
    std::fs::rename(
        world.at(&format!("later/{newer}")),
        world.at(&format!("out/{name}")),
    )
    .unwrap();
    let_the_job_rest(&world, 20);
    let refused = world
        .run(&format!("{replace} --resume"))
        .exits(Exit::Mismatch);
    refused.assert_says("elysiactl jobs resume");
    assert_eq!(counts(&world), "A=15");
    world.run(&format!("{replace} --restart")).succeeds();
    assert_eq!(
        (counts(&world), world.unfinished()),
        ("A=12".to_owned(), None)
    );
}

#[test]
fn an_hourly_backup_saves_the_healthy_collections_while_another_is_refused() {
    for (names, code) in [("A Gone", Exit::NotFound), ("A Doc", Exit::SourceRefused)] {
        let world = tenanted(&["a"]);
        world.store().set_activity("Doc", "a", Cold);
        world.store().fill("A", 3, 4, 1);
        for _ in 0..2 {
            world
                .run(&format!("col backup {names} -o out --resume"))
                .exits(code);
            world.pass_hours(1);
        }
        assert_eq!(archives(&world, "A").len(), 2, "{names}");
    }
}
