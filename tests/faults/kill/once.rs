//! One kill and one resume of each kind of job, for the quick tier. The thorough tier tries many moments.

use support::program::{Moment, World};

const WRITE: (&str, &str) = ("POST", "/v1/batch/objects");

/// Kills the job at its third request of this kind, and requires that the same job then finishes.
fn kill_and_resume(world: &World, words: &str, kind: (&str, &str)) {
    let words = format!("{words} --batch-size 10 --workers 1 --resume --json");
    let killed = world.run_killed(&words, 3, kind, Moment::After);
    assert_eq!(killed.signal, Some(9), "{killed:#?}");
    let job = world.unfinished().expect("an unfinished job");
    let summary = world.run(&words).succeeds().json().pop().unwrap();
    assert_eq!(summary["jobs"][0]["job"], job.as_str());
    assert_eq!(world.unfinished(), None);
}

#[test]
fn a_backup_and_its_restore_continue_after_a_kill() {
    let world = World::with_objects(60);
    let page = ("GET", "/v1/objects?class=Article&limit=10");
    kill_and_resume(&world, "col backup Article -o b", page);
    kill_and_resume(
        &world,
        "col restore --from b --latest Article --name Copy",
        WRITE,
    );
    world.assert_equal("Article", "Copy");
}

#[test]
fn a_copy_continues_after_a_kill() {
    let world = World::with_objects(60);
    kill_and_resume(&world, "col copy Article Copy", WRITE);
    world.assert_equal("Article", "Copy");
}

#[test]
fn a_clear_continues_after_a_kill() {
    let world = World::with_objects(60);
    let deletion = ("DELETE", "/v1/batch/objects");
    kill_and_resume(&world, "col clear Article --force --method by-id", deletion);
    assert_eq!(world.store().collections(), ["Article"]);
    assert_eq!(world.store().count("Article"), 0);
}
