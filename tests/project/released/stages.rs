//! Restores, merges, replaces and copies that `089ecc31` left unfinished in each of their stages, and later releases
//! in some. `1d5e8d88` has also left a backup in its verification. The jobs of `5044785b` have the progress of a stage, or
//! a safety archive, and those of `23556f45` also its seal. `fc21ec75` has left copies after their catch-up, a repair, and
//! a clear of inactive tenants. `0f863d32` has left merges with the times of their writes, one of an unsorted file.
//! `cb1ed369` has left merges of a shuffled file and with references. `3e9ad42e` has left a merge that appended
//! references, and a sync that undid its nudges. `17170989` has left a sync that had emptied lists to wait for a target.
//! `7ffc802b` has left jobs that had kept an application's object, a merge with the server's uptime, and a clear that had
//! thinned a tenant.
//!
//! A recording is named `JOB.STAGE`. Its collection has an active and an inactive tenant, references and an alias.

use std::panic::catch_unwind;
use std::path::Path;

use elysiactl::sandbox::Activity;
use support::program::Exit;
use support::{assert_findable, budget, sample};

use crate::released::jobs::KilledJob;
use crate::released::{entries, released};

/// A quick test takes one in this many stages of `089ecc31`. The thorough tests continue and cancel all of them.
const STEP: usize = 4;

/// Runs the check on the recordings whose name starts with `prefix`, and names those that fail. The sample has one in
/// `step` ordinary stages of `089ecc31`, and all recordings of the later releases, which have other files.
fn for_each_stage(prefix: &str, step: usize, check: fn(&KilledJob)) {
    let mut folders = [
        "089ecc31", "9f697fac", "1d5e8d88", "5044785b", "23556f45", "fc21ec75", "0f863d32",
        "cb1ed369", "3e9ad42e", "17170989", "7ffc802b",
    ]
    .map(|it| entries(&released(it).join("jobs")))
    .concat();
    folders.retain(|folder| {
        folder
            .file_name()
            .unwrap()
            .to_string_lossy()
            .starts_with(prefix)
    });
    assert!(!folders.is_empty(), "no recording starts with `{prefix}`");
    let (ordinary, mut folders): (Vec<_>, Vec<_>) = folders
        .into_iter()
        .partition(|it| it.starts_with(released("089ecc31")) && !is_unidentified(it));
    folders.extend(ordinary.into_iter().step_by(sample::size(step, 1)));
    budget::raise_to(3 * folders.len());
    folders.retain(|folder| catch_unwind(|| check(&KilledJob::of(folder))).is_err());
    assert!(folders.is_empty(), "failed: {folders:#?}");
}

/// These merges had not yet recorded which collection they write to, so their plan must be confirmed again.
fn is_unidentified(folder: &Path) -> bool {
    folder.ends_with("merge.create") || folder.ends_with("copy-merge.create")
}

fn finish(job: &KilledJob, words: &str) {
    let ended = job.world.run(words).succeeds();
    // As in the release, a new job replaces such a merge, and a sync whose standby exists.
    let has_standby = ["standby.sync", "standby-postponing"].map(|it| job.folder.ends_with(it));
    if !is_unidentified(&job.folder) && !has_standby.contains(&true) {
        job.assert_was_continued(&ended);
    }
    job.assert_is_finished();
    for name in job.world.store().collections() {
        assert_findable(job.world.store(), &name, words);
    }
}

fn resume_by_id(job: &KilledJob) {
    let words = format!("jobs resume {} --json", job.id);
    if !is_unidentified(&job.folder) {
        return finish(job, &words);
    }
    let writes = job.world.writes();
    let refused = job.world.run(&words).exits(Exit::Mismatch);
    assert!(refused.stderr.contains("pass --moved"), "{refused:#?}");
    assert_eq!(job.world.writes(), writes);
    finish(job, &format!("{words} --moved"));
}

#[test]
fn a_restore_is_continued_from_each_stage() {
    for_each_stage("restore", STEP, resume_by_id);
}

#[test]
fn a_backup_is_continued_from_its_verification() {
    for_each_stage("backup", STEP, resume_by_id);
}

#[test]
fn a_clear_is_continued_with_its_safety_archive_or_its_inactive_tenants() {
    for_each_stage("clear", STEP, resume_by_id);
}

#[test]
fn a_repair_is_continued_after_its_writes() {
    for_each_stage("repair", STEP, resume_by_id);
}

#[test]
fn a_merge_is_continued_from_each_stage() {
    for_each_stage("merge", STEP, resume_by_id);
}

#[test]
fn a_replace_is_continued_from_each_stage() {
    for_each_stage("replace", STEP, resume_by_id);
}

#[test]
fn a_restore_that_switches_an_alias_is_continued_from_each_stage() {
    for_each_stage("switch", STEP, resume_by_id);
}

#[test]
fn a_copy_is_continued_from_each_stage() {
    for_each_stage("copy", STEP, resume_by_id);
}

#[test]
fn a_live_migration_is_continued_from_each_stage() {
    for_each_stage("migration", STEP, resume_by_id);
}

#[test]
fn a_sync_is_continued_from_each_stage() {
    for_each_stage("standby", STEP, resume_by_id);
}

#[test]
#[ignore = "thorough"]
fn every_job_is_continued_by_its_command_from_each_stage() {
    for_each_stage("", 1, |job| {
        finish(job, &format!("{} --resume --json", job.words))
    });
}

#[test]
#[ignore = "thorough"]
fn every_job_is_cancelled_in_each_stage_without_a_loss() {
    for_each_stage("", 1, |job| {
        let store = job.world.store();
        let contents = || {
            Vec::from_iter(
                store
                    .collections()
                    .into_iter()
                    .map(|name| (store.dump(&name), name)),
            )
        };
        let mut before = (contents(), store.aliases());
        if job.folder.ends_with("standby-undoing") {
            // Cancelling gives the nudged objects the vectors of the source.
            let source = store.dump("Note");
            let (copied, _) = before
                .0
                .iter_mut()
                .find(|(_, name)| name == "Copy")
                .unwrap();
            assert!(copied.iter().any(|it| !source.contains(it)));
            for object in copied {
                object.clone_from(source.iter().find(|it| it.id == object.id).unwrap());
            }
        }
        job.world
            .run(&format!("jobs cancel {} --force", job.id))
            .succeeds();
        job.assert_nothing_is_left();
        assert_eq!((contents(), store.aliases()), before);
        if job.words.starts_with("col copy Note") {
            assert_eq!(store.tenants("Note")["cold"], Activity::Cold);
        }
    });
}
