//! Other commands on a collection that an unfinished job still writes to.

use support::program::{Exit, Moment, World};

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const COPY: &str = "col copy Article Copy --batch-size 20 --workers 1";
const MERGE: &str = "col copy Other Copy --merge --force";

#[test]
#[ignore = "thorough"]
fn a_merge_into_the_target_of_an_unfinished_job_is_refused_until_that_is_cancelled() {
    for flags in ["", "--merge --force"] {
        let world = World::with_objects(120);
        world.store().fill("Other", 10, 4, 2);
        let first = format!("{COPY} {flags}");
        world.run_killed(&first, 3, BATCH, Moment::Before);
        // The job that is restarted is no other job.
        let again = format!("{} --restart --force", first.replace("--force", ""));
        world.run_killed(&again, 3, BATCH, Moment::Before);
        let job = world.unfinished().unwrap();
        let before = world.store().count("Copy");
        let url = world.sandbox.url();
        for url in [url.clone(), url.replace("127.0.0.1", "localhost")] {
            let ended = world
                .run(&format!("{MERGE} --target-url {url}"))
                .exits(Exit::Mismatch);
            assert!(ended.stderr.contains(&job.to_string()), "{ended:#?}");
        }
        assert_eq!(world.store().count("Copy"), before);
        world.run(&format!("jobs cancel {job}")).succeeds();
        world.run(MERGE).succeeds();
    }
}

#[test]
#[ignore = "thorough"]
fn a_merge_beside_an_unfinished_merge_is_allowed_with_a_warning() {
    let world = World::with_objects(120);
    world.store().fill("Other", 10, 4, 2);
    world.store().fill("Copy", 5, 4, 3);
    world.run_killed(&format!("{COPY} --merge --force"), 3, BATCH, Moment::Before);
    let job = world.unfinished().unwrap();
    let warning = format!("job {job} is unfinished and merges `Article` into `Copy`");
    let ended = world.run(MERGE).succeeds();
    assert_eq!(ended.stderr.matches(&warning).count(), 1, "{ended:#?}");
    let ended = world.run(&format!("jobs resume {job}")).succeeds();
    assert!(!ended.stderr.contains(&warning), "{ended:#?}");
}

#[test]
fn an_unfinished_job_does_not_protect_another_collection_with_the_name_of_its_target() {
    let world = World::with_objects(120);
    world.store().fill("Other", 10, 4, 2);
    world.run_killed(COPY, 3, BATCH, Moment::Before);
    world.run("col rm Copy --force").succeeds();
    world.store().fill("Copy", 5, 4, 3);
    let ended = world.run(MERGE).succeeds();
    assert!(!ended.stderr.contains("is unfinished and"), "{ended:#?}");
}

#[test]
#[ignore = "thorough"]
fn reading_a_half_filled_collection_gives_a_warning() {
    let world = World::with_objects(120);
    world.run_killed(COPY, 3, BATCH, Moment::Before);
    let job = world.unfinished().unwrap();
    let warns = |words: &str, code| {
        let ended = world.run(words).exits(code);
        let warning = format!("may be incomplete: job {job} is unfinished");
        ended.stderr.contains(&warning)
    };
    assert!(warns("col backup Copy -o out", Exit::Incomplete));
    assert!(warns("col copy Copy Second", Exit::Done));
    assert!(!warns("col backup Article -o out", Exit::Done));
    world.run(&format!("jobs resume {job}")).succeeds();
    assert!(!warns("col copy Copy Third", Exit::Done));
}
