//! One wrong answer of a store, or a backup that never finished, does not make `latest` mean an older archive.

use std::sync::atomic::{AtomicUsize, Ordering};

use support::object_store::{ObjectStore, StoreFault};
use support::program::{Ended, Exit, Moment, World, start};

use super::shop::{counts, plain};

const BACKUP: &str = "col backup A -o s3://backups/a";
const RESTORE: &str = "col restore --from s3://backups/a --latest A --verify";

fn run(world: &World, bucket: &ObjectStore, words: &str) -> Ended {
    let mut command = world.command(words);
    command.envs(bucket.environment());
    start(command).wait()
}

/// A bucket with archives of 10 and 40 objects, made with these `flags`, and their server.
fn two_nights(flags: &str) -> (World, ObjectStore) {
    let world = plain(&["A"]);
    let bucket = ObjectStore::start();
    run(&world, &bucket, &format!("{BACKUP} {flags}")).succeeds();
    world.store().fill("A", 30, 4, 2);
    run(&world, &bucket, &format!("{BACKUP} {flags}")).succeeds();
    (world, bucket)
}

/// Restores once for each request whose path `is_meant`, which then gets the `fault`. Each restore must be whole.
fn strike_each_request(bucket: &ObjectStore, fault: StoreFault, is_meant: fn(&str) -> bool) {
    bucket.requests();
    run(&plain(&[]), bucket, RESTORE).succeeds();
    let count = bucket
        .requests()
        .iter()
        .filter(|(_, path)| is_meant(path))
        .count();
    assert!(count > 0);
    for struck in 0..count {
        let seen = AtomicUsize::new(0);
        bucket.fail(move |_, path| {
            (is_meant(path) && seen.fetch_add(1, Ordering::SeqCst) == struck).then_some(fault)
        });
        let new = plain(&[]);
        run(&new, bucket, RESTORE).succeeds();
        assert_eq!(counts(&new), "A=40", "request {struck}");
    }
}

#[test]
#[ignore = "thorough"]
fn a_file_that_is_not_found_once_is_read_again() {
    let (_world, bucket) = two_nights("");
    strike_each_request(&bucket, StoreFault::NotFound, |path| {
        path.starts_with("/backups/a/A_") && (path.ends_with(".json") || path.contains("/objects/"))
    });
}

#[test]
#[ignore = "thorough"]
fn a_file_that_is_really_gone_is_not_waited_for() {
    let (_world, bucket) = two_nights("");
    let manifest = bucket
        .keys()
        .into_iter()
        .rfind(|it| it.ends_with("/manifest.json"));
    std::fs::remove_file(bucket.file(&manifest.unwrap())).unwrap();
    let new = plain(&[]);
    run(&new, &bucket, &format!("{RESTORE} --retry-for 0")).exits(Exit::Incomplete);
    assert_eq!(counts(&new), "A=10");
}

#[test]
#[ignore = "thorough"]
fn an_error_with_status_200_is_no_empty_listing() {
    let (_world, bucket) = two_nights("");
    let error = StoreFault::Answer(200, "<Error><Code>InternalError</Code></Error>");
    strike_each_request(&bucket, error, |path| {
        path.trim_end_matches('/') == "/backups"
    });
}

#[test]
fn a_store_may_ignore_a_range_that_covers_the_whole_object() {
    let (world, bucket) = two_nights("");
    bucket.fail(|_, _| Some(StoreFault::IgnoresWholeRange));
    run(&world, &bucket, "col verify latest:A --from s3://backups/a").succeeds();
    run(&world, &bucket, &format!("{RESTORE} --name B")).succeeds();
    assert_eq!(counts(&world), "A=40 B=40");
}

#[test]
#[ignore = "thorough"]
fn a_backup_that_never_finished_is_not_lost() {
    for flags in ["", "--append-only"] {
        let (world, bucket) = two_nights(flags);
        let mut command = world.command(&format!("{BACKUP} {flags} --batch-size 7 --workers 1"));
        command.envs(bucket.environment());
        let page = ("GET", "/v1/objects?class=A&limit=7");
        assert_eq!(
            world.kill_command(command, 3, page, Moment::After).code,
            None
        );
        let begun = bucket
            .keys()
            .into_iter()
            .filter(|it| it.ends_with("/metadata.json"));
        assert_eq!(begun.count(), 3);

        run(&world, &bucket, "col verify latest:A --from s3://backups/a").succeeds();
        let new = plain(&[]);
        for mode in ["", "--replace --force"] {
            run(&new, &bucket, &format!("{RESTORE} {mode}")).succeeds();
        }
        assert_eq!(counts(&new), "A=40");
    }
}
