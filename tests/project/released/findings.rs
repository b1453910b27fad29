//! Killed jobs of `7ffc802b` that have recorded something which decides their result. A resume cannot find it out again.

use support::program::{Ended, Exit};

use crate::released::jobs::KilledJob;
use crate::released::{entries, id, read, released};

fn recorded(name: &str) -> KilledJob {
    KilledJob::of(&released("7ffc802b").join(name))
}

fn resume(job: &KilledJob) -> Ended {
    job.world.run(&format!("jobs resume {}", job.id))
}

#[test]
fn a_released_restore_still_leaves_out_the_objects_that_had_expired() {
    let job = recorded("findings/expired");
    let ended = resume(&job).succeeds();
    ended.assert_says("left out: 6 objects that had expired");
    job.assert_is_finished();
    assert_eq!(job.world.store().count("Copy"), 10);
}

/// By the time in the archive's header, no object had expired.
#[test]
fn the_servers_time_in_a_released_archive_tells_its_expired_objects() {
    let world = recorded("findings/expired").world;
    world
        .run("col restore in/Memo.json.zst --name New --verify")
        .succeeds();
    let restored = world.store().dump("New").into_iter().map(|it| it.id);
    assert_eq!(Vec::from_iter(restored), Vec::from_iter((7..=16).map(id)));
}

#[test]
fn a_released_backup_remembers_that_its_collection_was_referred_to() {
    let job = recorded("findings/referred");
    let world = &job.world;
    support::send(world.sandbox.addr(), "DELETE", "/v1/schema/Review", "");
    let archive = resume(&job).succeeds().path();
    let text = read(&world.path().join(archive));
    assert!(text.contains("expiring objects may be referred to"));
    world
        .run("col restore --from out --latest Memo --name Copy")
        .succeeds();
    world.assert_equal("Memo", "Copy");
}

/// An application has written the missing object since.
#[test]
fn a_released_restore_that_has_outdated_an_index_stays_incomplete() {
    let job = recorded("findings/outdated");
    resume(&job)
        .exits(Exit::Incomplete)
        .assert_says(&format!("reference to a missing object: {}", id(2)));
    job.assert_is_finished();
}

#[test]
fn a_released_restore_still_names_the_writes_that_a_restart_has_undone() {
    let job = recorded("findings/undone");
    resume(&job)
        .exits(Exit::Difference)
        .assert_says("lost confirmed writes in a restart: 1 object")
        .assert_says("undone-1-active.ids");
    job.assert_is_finished();
}

#[test]
fn a_released_restore_still_names_the_missing_targets_of_its_references() {
    let job = recorded("findings/unlinked");
    resume(&job)
        .exits(Exit::Incomplete)
        .assert_says("`Author` lacks objects that these references point to")
        .assert_says("missing-targets-0-0.txt");
    job.assert_is_finished();
}

#[test]
fn a_released_restore_of_an_archive_that_may_be_another_clusters_stays_incomplete() {
    let job = recorded("findings/doubtful");
    resume(&job)
        .exits(Exit::Incomplete)
        .assert_says("the archive may be that of another cluster");
    job.assert_is_finished();
}

#[test]
fn a_released_drill_of_an_archive_whose_successor_is_lost_still_fails() {
    let job = recorded("findings/superseded");
    // Without the reports and the catalogue, only the job knows of the lost archive.
    for path in entries(&job.world.path().join("vault")) {
        if path.file_name().unwrap().to_string_lossy().starts_with('.') {
            std::fs::remove_file(path).unwrap();
        }
    }
    resume(&job)
        .exits(Exit::Difference)
        .assert_says("what a later backup has saved is not restored");
    job.assert_is_finished();
}

#[test]
fn a_tenant_that_a_released_job_has_thinned_is_made_searchable() {
    for (name, collection) in [("jobs/clear-thinned", "Note"), ("findings/thinned", "Copy")] {
        let job = recorded(name);
        let store = job.world.store();
        store.unindex(collection, "cold", &[id(14)], None);
        assert_eq!(store.unfindable(collection).len(), 1, "{name}");
        resume(&job).succeeds();
        support::assert_findable(store, collection, name);
        job.assert_is_finished();
    }
}
