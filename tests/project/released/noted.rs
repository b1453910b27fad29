//! Killed jobs of `85151deb` and `e12ee846` with notes that decide their exit code, or what they undo.

use elysiactl::sandbox::Activity;
use support::program::{Ended, Exit};

use crate::released::jobs::KilledJob;
use crate::released::released;
use crate::released::remains::recorded_by;

fn recorded(name: &str) -> KilledJob {
    KilledJob::of(&released("85151deb/findings").join(name))
}

fn resume(job: &KilledJob) -> Ended {
    job.world.run(&format!("jobs resume {}", job.id))
}

fn is_source_blocked(job: &KilledJob) -> bool {
    !job.world.store().read_only_shards("Article").is_empty()
}

#[test]
#[ignore = "thorough"]
fn a_released_migration_still_leaves_its_source_blocked() {
    let job = recorded("left-blocked");
    resume(&job).succeeds();
    assert!(is_source_blocked(&job));
    job.world.assert_equal("Article", "Copy");
}

#[test]
fn a_released_migration_with_a_late_write_stays_incomplete() {
    let job = recorded("late-writes");
    resume(&job)
        .exits(Exit::Incomplete)
        .assert_says("after the last pass")
        .assert_says("`Next` is a new alias");
    assert!(is_source_blocked(&job));
}

#[test]
#[ignore = "thorough"]
fn released_backups_keep_their_doubts() {
    for (name, doubt) in [
        ("unblocked", "not an exact point in time"),
        ("filling", "was still filling the collection"),
        ("degraded", "some replicas were missing"),
    ] {
        let job = recorded(name);
        resume(&job).exits(Exit::Incomplete).assert_says(doubt);
        job.assert_nothing_is_left();
    }
}

#[test]
#[ignore = "thorough"]
fn released_restores_and_copies_keep_their_findings() {
    for (name, exit, finding) in [
        ("drained", Exit::Incomplete, "without an index"),
        ("unflushed", Exit::Incomplete, "indexes were not flushed"),
        ("unfindable", Exit::Difference, "lists them"),
    ] {
        let job = recorded(name);
        resume(&job).exits(exit).assert_says(finding);
        job.assert_is_finished();
    }
}

#[test]
#[ignore = "thorough"]
fn released_jobs_with_other_notes_reach_the_end_of_their_release() {
    for name in [
        "islands",
        "found-active",
        "rolled-back",
        "forced",
        "extra-vector",
        "drilled",
        "abandoned",
    ] {
        let job = recorded(name);
        resume(&job).succeeds();
        job.assert_is_finished();
    }
}

/// The resume would be refused if it computed another hash for the same tenants.
#[test]
#[ignore = "thorough"]
fn a_released_backup_keeps_its_selection_of_tenants() {
    let job = recorded("selected");
    job.world.store().add_tenant("Note", "added", Activity::Hot);
    resume(&job)
        .succeeds()
        .assert_says("not in the archive: added");
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_others_used_during_a_released_backup_stays_due() {
    let job = recorded("used");
    let world = &job.world;
    world.store().set_activity("Note", "cold", Activity::Cold);
    resume(&job).succeeds();
    let before = world.writes().len();
    world
        .run("col backup Note -o out --activate-every 30d --cluster-label example")
        .succeeds();
    assert!(world.writes().len() > before, "no tenant was activated");
}

#[test]
#[ignore = "thorough"]
fn a_released_backup_that_has_lost_a_tenant_reads_all_objects_again() {
    for name in ["cut-short", "repeating"] {
        let job = recorded(name);
        resume(&job)
            .succeeds()
            .assert_says("a tenant was deactivated while it was read");
        job.assert_nothing_is_left();
    }
    let job = recorded("repeated");
    resume(&job).succeeds();
    job.assert_nothing_is_left();
}

#[test]
#[ignore = "thorough"]
fn a_released_differential_is_finished_and_encrypts_its_report() {
    let job = recorded("differential");
    let world = &job.world;
    resume(&job).succeeds();
    let key = released("91d56b5f/differentials/test.key");
    std::fs::copy(key, world.at("test.key")).unwrap();
    world
        .run("col restore --from out --latest Article --name Copy --decrypt-with test.key")
        .succeeds();
    world.assert_equal("Article", "Copy");

    let newest = world
        .archives("out")
        .into_iter()
        .find(|it| it.contains("_diff_"));
    let report = format!("out/.{}.report.json.age", newest.unwrap());
    assert!(world.path().join(report).exists());
}

#[test]
#[ignore = "thorough"]
fn a_released_restore_of_a_damaged_archive_continues_with_another() {
    let world = recorded_by("85151deb", "damaged");
    let job = world.unfinished().unwrap();
    let older = &world.archives("vault")[0];
    world
        .run(&format!("jobs resume {job} --use-archive vault/{older}"))
        .succeeds();
    assert_eq!(world.store().count("Article"), 14);
}

/// The merge is the killed job, and the restore before it is finished.
#[test]
#[ignore = "thorough"]
fn a_merge_still_recognises_the_objects_of_a_released_restore() {
    for is_restarted in [false, true] {
        let job = KilledJob::of(&released("e12ee846/findings/restored"));
        let ended = if is_restarted {
            job.world.run(&format!("{} --restart", job.words))
        } else {
            resume(&job)
        };
        ended
            .exits(Exit::Incomplete)
            .assert_says("that of a restore from an older archive");
        job.assert_is_finished();
    }
}
