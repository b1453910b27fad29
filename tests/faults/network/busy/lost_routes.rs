//! A gateway that answers 404 in place of an object store, and a store that reports a conflict of writes.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use support::object_store::{DENIED, ObjectStore, StoreFault};
use support::program::{Ended, Exit, World, start};

const BACKUP: &str = "col backup Article -o s3://backups/a --part-size 1kB --batch-size 10";
const RESTORE: &str = "col restore --from s3://backups/a --latest Article --name Copy";
const PAGE: StoreFault = StoreFault::Answer(404, "<html><title>Not now</title></html>");

fn run(world: &World, store: &ObjectStore, words: &str) -> Ended {
    let mut command = world.command(words);
    command.envs(store.environment());
    start(command).wait()
}

fn is_part(path: &str) -> bool {
    path.contains("/objects/part-")
}

fn is_listing(path: &str) -> bool {
    path.trim_matches('/') == "backups"
}

/// Gives the `fault` to `length` requests in a row, from the first one that `begins` selects by its number and its path.
/// Returns the count of the requests from that one on.
fn outage(
    store: &ObjectStore,
    fault: StoreFault,
    length: usize,
    begins: impl Fn(usize, &str) -> bool + Send + Sync + 'static,
) -> Arc<AtomicUsize> {
    let seen = AtomicUsize::new(0);
    let since = Arc::new(AtomicUsize::new(0));
    let count = since.clone();
    store.fail(move |_, path| {
        let number = seen.fetch_add(1, Ordering::SeqCst);
        let has_begun = begins(number, path) || since.load(Ordering::SeqCst) > 0;
        (has_begun && since.fetch_add(1, Ordering::SeqCst) < length).then_some(fault)
    });
    count
}

#[test]
fn a_backup_and_a_restore_wait_for_a_gateway_that_has_lost_its_route() {
    let world = World::with_objects(30);
    let store = ObjectStore::start();
    for words in [BACKUP, RESTORE] {
        let count = outage(&store, PAGE, 8, |_, path| is_part(path));
        run(&world, &store, words).succeeds();
        assert!(count.load(Ordering::SeqCst) > 8);
    }
    world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn a_lost_route_at_any_request_of_a_backup_only_costs_time() {
    // The first requests show whether the address is right. An outage of one request is over before it is confirmed.
    for length in [1, 5] {
        for first in support::sample::one_in(12, 6..) {
            let world = World::with_objects(30);
            let store = ObjectStore::start();
            let count = outage(&store, PAGE, length, move |number, _| number == first);
            run(&world, &store, BACKUP).succeeds();
            if count.load(Ordering::SeqCst) == 0 {
                break;
            }
            store.heal();
            run(&world, &store, RESTORE).succeeds();
            world.assert_equal("Article", "Copy");
        }
    }
}

#[test]
fn a_route_that_stays_lost_leaves_a_job_that_can_be_resumed() {
    let world = World::with_objects(30);
    let store = ObjectStore::start();
    run(&world, &store, BACKUP).succeeds();
    outage(&store, PAGE, usize::MAX, |_, path| is_part(path));
    run(&world, &store, &format!("{RESTORE} --retry-for 50ms"))
        .exits(Exit::Exhausted)
        .assert_has_words("a gateway answered with status 404 in place of the store");

    store.heal();
    run(&world, &store, &format!("{RESTORE} --resume")).succeeds();
    world.assert_equal("Article", "Copy");
}

#[test]
fn the_own_page_of_a_proxy_for_absent_files_is_no_outage() {
    let world = World::with_objects(30);
    let store = ObjectStore::start();
    let bucket = store.file("");
    store.fail(move |method, path| {
        let is_read = method == "GET" || method == "HEAD";
        let key = path.strip_prefix("/backups/")?;
        (is_read && !key.is_empty() && !bucket.join(key).is_file()).then_some(PAGE)
    });
    for words in [BACKUP, RESTORE] {
        run(&world, &store, &format!("{words} --retry-for 1s")).succeeds();
    }
    world.assert_equal("Article", "Copy");
}

#[test]
fn a_store_that_refuses_the_listing_has_not_lost_its_route() {
    let world = World::with_objects(30);
    let store = ObjectStore::start();
    run(&world, &store, BACKUP).succeeds();
    let parts = AtomicUsize::new(0);
    store.fail(move |_, path| {
        if is_part(path) {
            parts.fetch_add(1, Ordering::SeqCst);
            return Some(PAGE);
        }
        (is_listing(path) && parts.load(Ordering::SeqCst) > 0).then_some(DENIED)
    });
    let ended = run(&world, &store, &format!("{RESTORE} --retry-for 1s"));
    assert!(!ended.has("a gateway answered"), "{ended:#?}");
    ended.exits(Exit::NotFound);
}

#[test]
fn an_address_without_a_store_is_not_waited_for() {
    let world = World::with_objects(3);
    let store = ObjectStore::start();
    store.fail(|_, _| Some(PAGE));
    for (words, exit) in [(BACKUP, Exit::TargetRefused), (RESTORE, Exit::NotFound)] {
        run(&world, &store, &format!("{words} --retry-for 1s")).exits(exit);
    }
}

#[test]
fn a_write_that_conflicts_with_another_is_sent_again() {
    let world = World::with_objects(3);
    let store = ObjectStore::start();
    let conflict = "<Error><Code>ConditionalRequestConflict</Code></Error>";
    let conflict = StoreFault::Answer(409, conflict);
    let count = outage(&store, conflict, 1, |_, path| is_part(path));
    run(&world, &store, BACKUP).succeeds();
    assert!(count.load(Ordering::SeqCst) > 1);
}
