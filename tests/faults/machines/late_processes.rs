//! Two processes for the same work: the first is suspended, the second finishes, and then the first continues.
//!
//! A successor waits for some seconds before it writes to the server, and for half a minute for a process that plans or
//! finishes. So the cases of a sweep run at the same time, each at a site of its own.

use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use support::program::Exit;

use super::partitions::{FINISH, archive_of, task};
use super::site::{ARCHIVES, CHECKPOINT, Site};
use super::*;

/// Calls `case` with the number of each request, until it says that the program has ended before.
fn sweep(name: &str, step: usize, case: impl Fn(usize) -> bool + Sync) {
    let points = Mutex::new(points(step, step / 2));
    let is_over = AtomicBool::new(false);
    let done = AtomicUsize::new(0);
    std::thread::scope(|scope| {
        for _ in 0..support::sample::size(4, 12) {
            scope.spawn(|| {
                while !is_over.load(Ordering::Relaxed) {
                    let request = points.lock().unwrap().next().unwrap();
                    if case(request) {
                        done.fetch_add(1, Ordering::Relaxed);
                    } else {
                        is_over.store(true, Ordering::Relaxed)
                    }
                }
            });
        }
    });
    let done = done.into_inner();
    println!("{done} of {done} suspensions: {name}");
    assert!(done >= 2);
}

/// It has noticed its successor, or had nothing left to do that the successor does.
#[track_caller]
fn assert_has_yielded(late: &Ended, request: usize) {
    let is_finished = late.code == Some(8) && late.stderr.contains("and is finished");
    assert!(
        matches!(late.code, Some(0 | 11)) || is_finished,
        "request {request}: {late:#?}"
    );
}

#[test]
#[ignore = "thorough"]
fn a_late_task_of_a_backup_changes_nothing_in_the_archive() {
    let expected = Site::of(World::with_objects(24)).expected_digest();
    let words = format!("col backup Article -o {ARCHIVES} --batch-size 6");
    sweep("a task of a backup", 83, |request| {
        let site = Site::of(World::with_objects(24));
        let words = task(&words, 0, 1);
        let Ok(late) = site.suspend_at(&words, request) else {
            return false;
        };
        // Its pages end elsewhere, so it writes other parts.
        let second = site.run(&words.replace("size 6", "size 5"));
        assert_has_yielded(&second, request);
        site.run(FINISH).succeeds();
        assert_has_yielded(&late.continue_to_its_end(), request);
        let [archive] = &site.archives()[..] else {
            panic!("request {request}: {:#?}", site.store.keys());
        };
        assert_eq!(site.digest(archive, ""), expected, "request {request}");
        true
    });
}

#[test]
#[ignore = "thorough"]
fn a_late_task_of_a_restore_changes_nothing_in_the_collection() {
    let source = shop(18);
    let words = format!("col restore {} --timeout 5s", archive_of(&source));
    sweep("a task of a restore", 61, |request| {
        let site = Site::of(World::new(Settings::default()));
        let words = task(&words, 0, 1);
        let Ok(late) = site.suspend_at(&words, request) else {
            return false;
        };
        // The successor verifies, and cannot read a tenant that the first process has deactivated already.
        let second = site.run(&words);
        let finish = site.run(FINISH);
        let is_unsure = |it: &Ended| {
            it.code == Some(3) && it.stderr.contains("not compared: 1 inactive tenant")
        };
        assert!(finish.code == Some(0) || is_unsure(&finish), "{finish:#?}");
        for ended in [second, late.continue_to_its_end()] {
            if !is_unsure(&ended) {
                assert_has_yielded(&ended, request);
            }
        }
        let store = site.world.store();
        assert!(
            store.dump(ARTICLE) == source.store().dump(ARTICLE),
            "request {request}"
        );
        assert_eq!(store.tenants(ARTICLE), source.store().tenants(ARTICLE));
        true
    });
}

#[test]
#[ignore = "thorough"]
fn only_a_command_that_continues_the_job_takes_it_from_a_living_process() {
    let site = Site::of(World::with_objects(300));
    let words = format!("col backup Article -o {ARCHIVES} --batch-size 5 {CHECKPOINT}");
    let Ok(first) = site.suspend_at(&words, 120) else {
        panic!("it has ended");
    };
    // The uploads that the suspended process has already sent end while the store answers this listing.
    assert!(site.unfinished().is_some());
    let before = site.bucket();
    site.run(&words)
        .exits(Exit::Locked)
        .assert_says("is in use by process");
    site.run(&format!("{words} --resume --skip-vectors"))
        .exits(Exit::Mismatch);
    site.run(&format!("{words} --resume --url http://localhost:1"))
        .exits(Exit::Mismatch);
    assert!(site.bucket() == before);
    site.run(&format!("{words} --resume"))
        .succeeds()
        .assert_says("taking the job over");
    first
        .continue_to_its_end()
        .exits(Exit::Locked)
        .assert_says("has taken the job over");
    let [archive] = &site.archives()[..] else {
        panic!()
    };
    assert_eq!(site.digest(archive, ""), site.expected_digest());
}
