//! The faults that the campaigns have found, each at its own call.

use crate::power::campaign::Recovery;
use crate::power::disk::Loss;
use crate::power::recording::{Fault, Moment};
use crate::power::scenario::{Scenario, Trial};
use crate::power::{CLEAR_BY_ID, DOCUMENT, KEEP_LAST, MOVE};

fn cut_after(scenario: Scenario, call: &str, loss: Loss, how: Recovery) {
    let mut trial = Trial::of(scenario);
    let (_, recording) = trial.run(Fault::None);
    let state = recording.cut(recording.after(call), loss);
    trial.recover(&state, how).unwrap();
}

/// The fault hits the first sync after the call.
fn fail_after(scenario: Scenario, call: &str, fault: fn(usize) -> Fault) {
    let mut trial = Trial::of(scenario);
    let (_, recording) = trial.run(Fault::None);
    trial
        .survive(fault(recording.after(call).syncs + 1))
        .unwrap();
}

#[test]
#[ignore = "thorough"]
fn a_journal_opens_although_sled_does_not_sync_its_settings() {
    cut_after(DOCUMENT, ".partial: write", Loss::CONTENT, Recovery::ById);
}

#[test]
#[ignore = "thorough"]
fn the_name_of_a_destination_that_a_killed_run_has_created_is_synced() {
    fail_after(DOCUMENT, "b: create", Fault::Killed);
}

#[test]
fn a_clear_is_not_done_while_its_tenants_are_active() {
    cut_after(
        CLEAR_BY_ID,
        "report.json.tmp: create",
        Loss::ALL,
        Recovery::SameCommand,
    );
}

#[test]
#[ignore = "thorough"]
fn a_clear_that_failed_in_its_last_stage_activates_its_tenants_again() {
    let mut trial = Trial::of(CLEAR_BY_ID);
    let (_, recording) = trial.run(Fault::None);
    // The record that the objects which identify the collection are deleted next.
    let is_last = |it: &&Moment| {
        recording
            .disk
            .describe(it.calls - 1)
            .ends_with("identity.json.tmp: sync")
    };
    let moment = recording.moments.iter().rev().find(is_last).unwrap();
    trial.survive(Fault::SyncFails(moment.syncs)).unwrap();
}

#[test]
#[ignore = "thorough"]
fn no_hint_says_to_resume_a_job_that_is_done() {
    fail_after(MOVE, "report.json.tmp: create", Fault::SyncFails);
}

#[test]
#[ignore = "thorough"]
fn a_prune_on_a_full_disk_leaves_no_manifest_without_its_files() {
    let mut trial = Trial::of(KEEP_LAST);
    let (_, recording) = trial.run(Fault::None);
    let (_, recording) = trial.run(Fault::DiskFull(recording.after("/.prune-").writes));
    let moment = recording.after(".jsonl.zst: delete");
    for seed in 0..8 {
        let loss = Loss {
            names: 50,
            seed,
            ..Loss::NOTHING
        };
        trial.check_safe(&recording.cut(moment, loss)).unwrap();
    }
}
