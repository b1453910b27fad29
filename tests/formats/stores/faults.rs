//! An object store that fails in every way that real ones do, and a program that is killed at each of its writes.

use std::collections::HashSet;
use std::sync::Mutex;

use axum::http::Method;
use support::program::{Ended, Exit};

use crate::stores::desk::Desk;
use crate::stores::object_store::StoreFault;

const BACKUP: &str = "col backup Article -o s3://backups/a --batch-size 40 --resume";

fn is_write(method: &Method) -> bool {
    matches!(method.as_str(), "PUT" | "POST" | "DELETE")
}

#[test]
#[ignore = "thorough"]
fn a_backup_killed_at_each_write_to_the_store_is_resumed_and_leaves_nothing_over() {
    for number in support::sample::one_in(4, 0..) {
        let desk = Desk::with(130);
        if let Some(ended) = desk.run_among_faults(BACKUP, number, is_write, |_, _| None) {
            ended.succeeds();
            assert!(number > 10, "only {number} writes");
            return;
        }
        let ended = desk.run(BACKUP).succeeds();
        desk.assert_whole(ended.path().to_str().unwrap());
    }
}

/// One request in ten fails, drawn from a seed, and an object that was just put is not found at first. Time-outs are
/// rarer, because each takes a second.
fn failing(seed: u64) -> impl Fn(&Method, &str) -> Option<StoreFault> {
    const FAULTS: [StoreFault; 5] = [
        StoreFault::SlowDown,
        StoreFault::ResetBefore,
        StoreFault::ResetAfter,
        StoreFault::HalfABody,
        StoreFault::WrongTag,
    ];
    let state = Mutex::new((fastrand::Rng::with_seed(seed), HashSet::new()));
    move |method, path| {
        let (draws, new) = &mut *state.lock().unwrap();
        if method == Method::PUT {
            new.insert(path.to_owned());
        }
        if matches!(*method, Method::GET | Method::HEAD) && new.remove(path) && draws.bool() {
            return Some(StoreFault::NotFound);
        }
        if draws.u8(..100) == 0 {
            return Some(StoreFault::Silence);
        }
        let fault = FAULTS[draws.usize(..FAULTS.len())];
        // An answer without a body has no half.
        let fits = fault != StoreFault::HalfABody || method == Method::GET;
        (draws.u8(..10) == 0 && fits).then_some(fault)
    }
}

/// Runs a command until it succeeds: twice it may be killed at any request to the store.
#[track_caller]
fn complete(desk: &Desk, words: &str, draws: &mut fastrand::Rng) -> Ended {
    for _ in 0..2 {
        let number = draws.usize(..60);
        let seed = draws.u64(..);
        if let Some(ended) = desk.run_among_faults(words, number, |_| true, failing(seed)) {
            return ended.succeeds();
        }
    }
    let never = |_: &Method| false;
    let ended = desk.run_among_faults(words, 0, never, failing(draws.u64(..)));
    ended.expect("nobody killed it").succeeds()
}

/// The number of seeds is that of `ELYSIACTL_TEST_SEEDS`.
#[test]
#[ignore = "thorough"]
fn a_backup_and_a_restore_complete_while_the_store_fails_and_they_are_killed() {
    let seeds = std::env::var("ELYSIACTL_TEST_SEEDS")
        .map_or(support::sample::size(2, 3), |seeds| seeds.parse().unwrap());
    for seed in 0..seeds {
        let mut desk = Desk::with(230);
        let mut draws = fastrand::Rng::with_seed(seed);
        desk.variables
            .push(("AWS_TIMEOUT".to_owned(), "1s".to_owned()));
        let format = ["jsonl", "parquet"][seed as usize % 2];
        let backup = format!("{BACKUP} --format {format}");
        let archive = complete(&desk, &backup, &mut draws).path();
        let archive = archive.to_str().unwrap();
        let restore = format!("col restore {archive} --name Copy --resume");
        complete(&desk, &restore, &mut draws);
        desk.world.assert_equal("Article", "Copy");
        desk.assert_whole(archive);
    }
}

#[test]
fn the_manifest_is_written_after_all_other_files_of_an_archive() {
    let desk = Desk::with(130);
    let archive = desk.run(BACKUP).succeeds().path();
    let folder = archive.to_str().unwrap().replace("s3://", "/") + "/";
    let requests = desk.store.requests();
    let put = requests.iter().filter(|(method, _)| *method == Method::PUT);
    let names: Vec<&str> = put
        .filter_map(|(_, path)| path.strip_prefix(&folder))
        .collect();
    assert_eq!(names.first(), Some(&"_UNFINISHED"));
    assert_eq!(names.last(), Some(&"manifest.json"));
}

#[test]
fn a_store_that_never_answers_is_a_time_out_that_is_tried_again() {
    let desk = Desk::with(30);
    let seen = std::sync::atomic::AtomicU32::new(0);
    desk.store.fail(move |method, _| {
        // The reason is announced from the second failure on.
        let is_silent =
            method.as_str() == "PUT" && seen.fetch_add(1, std::sync::atomic::Ordering::SeqCst) < 2;
        is_silent.then_some(StoreFault::Silence)
    });
    let mut command = desk.command(BACKUP);
    command.env("AWS_TIMEOUT", "1s");
    let ended = support::program::start(command).wait().succeeds();
    assert!(
        ended.stderr.contains("outage: cannot write "),
        "{}",
        ended.stderr
    );
}

#[test]
fn a_part_that_the_store_lost_is_noticed_before_the_archive_is_published() {
    let desk = Desk::with(130);
    // The answer says that it is there, and it is not.
    let lost = desk.store.file("a");
    let is_first = std::sync::atomic::AtomicBool::new(true);
    desk.store.fail(move |method, path| {
        if method.as_str() == "GET"
            && path.ends_with("/backups")
            && is_first.load(std::sync::atomic::Ordering::SeqCst)
            && remove_a_part(&lost)
        {
            is_first.store(false, std::sync::atomic::Ordering::SeqCst);
        }
        None
    });
    let ended = desk.run(BACKUP).exits(Exit::Mismatch);
    assert!(
        ended
            .stderr
            .contains("is missing in the unfinished archive"),
        "{}",
        ended.stderr
    );
}

/// Removes one part of an archive in the folder; false if there is none yet.
fn remove_a_part(folder: &std::path::Path) -> bool {
    let Ok(archives) = std::fs::read_dir(folder) else {
        return false;
    };
    let parts = archives
        .filter_map(|archive| std::fs::read_dir(archive.unwrap().path().join("objects")).ok());
    let part = parts.flatten().next();
    part.is_some_and(|part| std::fs::remove_file(part.unwrap().path()).is_ok())
}

#[test]
fn wrong_credentials_are_refused_with_the_variables_to_set() {
    let desk = Desk::with(3);
    let mut command = desk.command(BACKUP);
    command.env("AWS_SECRET_ACCESS_KEY", "wrong");
    let ended = support::program::start(command)
        .wait()
        .exits(Exit::Unauthorised);
    assert!(
        ended.stderr.contains("AWS_SECRET_ACCESS_KEY"),
        "{}",
        ended.stderr
    );
}

#[test]
fn a_lease_that_is_deleted_while_it_is_read_does_not_stop_a_backup() {
    let desk = Desk::with(5);
    let name = ".Article.0123abcd.lease";
    let lease = desk.store.file(name);
    std::fs::write(&lease, "{}").unwrap();
    desk.store.fail(move |method, path| {
        if method == Method::GET && path.ends_with(name) && lease.exists() {
            std::fs::remove_file(&lease).unwrap();
        }
        None
    });
    desk.run("col backup Article -o s3://backups").succeeds();
    assert!(!desk.store.file(name).exists());
}

#[test]
fn a_misspelled_bucket_is_named_as_the_reason() {
    let desk = Desk::with(1);
    desk.store.fail(|_, _| Some(StoreFault::NoSuchBucket));
    for words in ["col backup Article -o", "backups ls --from"] {
        let ended = desk.run(&format!("{words} s3://bakcups/a"));
        assert_ne!(ended.code, Some(0), "{ended:#?}");
        assert!(
            ended.stderr.contains("the bucket does not exist"),
            "{ended:#?}"
        );
    }
}
