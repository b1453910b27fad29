//! Kills a sync before and after each of its requests to the standby. The next one must end with an equal standby.
#![allow(
    clippy::print_stdout,
    reason = "the number of crash points is the result"
)]

use std::path::Path;

use elysiactl::sandbox::Activity;
use serde_json::json;
use support::program::Moment;
use support::sample;

use crate::sync::sites::{Sites, add_property, delete, update};

const FLAGS: &str = "--activate-tenants --max-deletes 100% --batch-size 4 --workers 1";
/// Without `ELYSIACTL_TEST_WHOLE`, one of this many crash points is tried, and the one after each batch.
const EVERY: usize = 29;

fn copy_folder(from: &Path, to: &Path) {
    let _ = std::fs::remove_dir_all(to);
    std::fs::create_dir_all(to).unwrap();
    for entry in std::fs::read_dir(from).into_iter().flatten().flatten() {
        let target = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy_folder(&entry.path(), &target);
        } else {
            std::fs::copy(entry.path(), target).unwrap();
        }
    }
}

fn kill_at_every_request(sites: &Sites, what: &str) {
    let source = sites.source.store();
    let standby = sites.standby.store();
    let state = sites.standby.state_dir();
    let saved = sites.standby.path().join("saved");
    let servers = [source.snapshot(), standby.snapshot()];
    copy_folder(&state, &saved);

    let before = sites.standby.sandbox.requests().len();
    sites.sync(FLAGS).succeeds();
    let log = sites.standby.sandbox.requests().split_off(before);
    let requests = log.len() as u64;
    let batches = (1..)
        .zip(&log)
        .filter(|(_, it)| it.method == "POST" && it.path.starts_with("/v1/batch/objects"));

    let points = |row, moment| sample::of_row(row, EVERY, 1..=requests).map(move |it| (it, moment));
    let mut points: Vec<_> = points(0, Moment::Before)
        .chain(points(EVERY / 2, Moment::After))
        .collect();
    if !sample::is_whole() {
        points.extend(batches.map(|(number, _)| (number, Moment::After)));
    }

    for &(number, moment) in &points {
        source.restore(&servers[0]);
        standby.restore(&servers[1]);
        copy_folder(&saved, &state);
        let states = source.tenants("Article");
        sites
            .standby
            .run_killed(&sites.words("Article", FLAGS), number, ("", "/"), moment);
        sites.source.wait_until_idle();

        // What the killed run has written is outdated now.
        for object in source.dump("Article").iter().skip(1).step_by(2) {
            update(source, object, &json!({"title": "later"}), 7);
        }

        let moment = format!("{what}, {moment:?} request {number}");
        let ended = sites.sync(FLAGS);
        assert_eq!(ended.code, Some(0), "{moment}: {ended:#?}");
        sites.assert_equal("Article", &moment);
        assert_eq!(source.tenants("Article"), states, "{moment}");
        assert_eq!(sites.standby.unfinished(), None, "{moment}");
    }

    println!("{what}: {} of {} crash points", points.len(), requests * 2);
    assert!(requests > 20, "{requests}");
}

#[test]
#[ignore = "thorough"]
fn the_first_sync_survives_a_kill() {
    kill_at_every_request(&Sites::with(12, &[]), "first sync");
}

#[test]
#[ignore = "thorough"]
fn the_first_sync_of_tenants_survives_a_kill() {
    let sites = Sites::with(9, &["a", "b", "c"]);
    sites
        .source
        .store()
        .set_activity("Article", "c", Activity::Cold);
    kill_at_every_request(&sites, "first sync of tenants");
}

#[test]
#[ignore = "thorough"]
fn a_later_sync_survives_a_kill() {
    let sites = Sites::synced(12, &["a", "b", "c"]);
    let source = sites.source.store();
    source.set_activity("Article", "b", Activity::Cold);
    sites.sync(FLAGS).succeeds();
    add_property(&sites.source, "rank");
    source.remove_tenant("Article", "c");
    source.add_tenant("Article", "d", Activity::Hot);
    let objects = source.dump("Article");
    delete(source, &objects[1]);
    delete(source, &objects[6]);
    update(source, &objects[2], &json!({"rank": 1}), 1);
    update(source, &objects[5], &json!({"rank": 2}), 1);
    source.fill("Article", 3, 4, 2);
    kill_at_every_request(&sites, "later sync");
}
