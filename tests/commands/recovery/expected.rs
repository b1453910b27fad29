//! The commands that take every collection fail for one that has no archive, and handle the others.

use std::fs::remove_dir_all;

use elysiactl::sandbox::Activity;
use support::program::{Ended, Exit, World};

use super::shop::{counts, follow, new_machine, newest, plain, problems, tenanted, write_profiles};

const ALL: &str = "col restore --all --from out";
const LATEST: &str = "col restore --latest --from out";
const VERIFY: &str = "col verify --from out";
const CHECK: &str = "backups check --from out";
const DRILL: &str = "backups drill --from out";
const COMMANDS: [&str; 5] = [ALL, LATEST, VERIFY, CHECK, DRILL];
const NIGHT: &str = "col backup --all -o out --format jsonl";

/// A server whose collections `A` and `Doc` were saved by one command each, and which has lost the archive of `Doc`.
fn with_lost_archive(flags: &str) -> World {
    let world = plain(&["A", "Doc"]);
    world.run("col backup A -o out").succeeds();
    let backup = format!("col backup Doc -o out --format jsonl {flags}");
    world.run(backup.trim()).succeeds();
    remove_dir_all(newest(&world, "Doc")).unwrap();
    world
}

/// A server whose only run has saved `A`, and has failed for an inactive tenant of `Doc`.
fn with_failed_backup() -> World {
    let world = tenanted(&["a"]);
    world.store().fill("A", 10, 4, 1);
    world.store().set_activity("Doc", "a", Activity::Cold);
    world.run(NIGHT).exits(Exit::SourceRefused);
    world
}

#[track_caller]
fn assert_all_pass(world: &World) {
    for command in COMMANDS {
        new_machine(world).run(command).succeeds();
    }
}

/// Runs the command of the error's hint that has these words.
#[track_caller]
fn follow_hint_with_words(world: &World, failed: &Ended, words: &str, flags: &str) -> Ended {
    let (_, hint) = failed.stderr.rsplit_once("hint: ").unwrap();
    let mut commands = hint.split("`elysiactl ").skip(1);
    let number = commands.position(|it| it.split('`').next().unwrap().contains(words));
    follow(world, hint, number.unwrap(), flags)
}

#[test]
fn a_collection_whose_only_archive_is_gone_fails_until_it_is_retired() {
    let world = with_lost_archive("");
    let new = new_machine(&world);
    let failed = new.run(ALL).exits(Exit::NotFound);
    assert_eq!(counts(&new), "A=10");
    new.run(VERIFY).exits(Exit::Difference);

    follow_hint_with_words(&new, &failed, "--retire", "--dry-run").succeeds();
    new.run(CHECK).exits(Exit::Difference);
    follow_hint_with_words(&new, &failed, "--retire", "").succeeds();
    new.run(ALL).succeeds();
}

#[test]
fn a_verification_forgets_a_failed_run_from_before_the_server_got_a_label() {
    let world = with_failed_backup();
    world.run(VERIFY).exits(Exit::Difference);
    world
        .run(&format!("{NIGHT} --activate-tenants --cluster-label prod"))
        .succeeds();
    world.run(VERIFY).succeeds().assert_has("Doc_full_");
}

#[test]
fn an_exclusion_under_another_label_excuses_no_collection_without_an_archive() {
    let world = with_failed_backup();
    world
        .run(&format!("{NIGHT} --exclude Doc --cluster-label prod"))
        .succeeds();
    let failed = world.run(VERIFY).exits(Exit::Difference);
    follow_hint_with_words(&world, &failed, "--retire", "").succeeds();
    world.run(VERIFY).succeeds();
}

#[test]
fn a_failed_run_of_a_second_cluster_is_named_and_counts_until_it_is_retired() {
    let world = tenanted(&["a"]);
    world.store().fill("A", 10, 4, 1);
    world.store().set_activity("Doc", "a", Activity::Cold);
    let good = format!("{NIGHT} --activate-tenants --cluster-label prod");
    world.run(&good).succeeds();
    world
        .run(&format!("{NIGHT} --cluster-label staging"))
        .exits(Exit::SourceRefused);
    world.run(&good).succeeds();

    let failed = world.run(VERIFY).exits(Exit::Difference);
    assert!(failed.stderr.contains("no archive from `staging`"));
    assert!(failed.stderr.contains("backups no longer use `staging`"));
    follow_hint_with_words(&world, &failed, "--retire", "").succeeds();
    world.run(VERIFY).succeeds().assert_has("Doc_full_");
}

#[test]
fn a_check_offers_no_exclusion_of_its_only_collection() {
    let world = with_lost_archive("");
    let of_both = world.run(CHECK).exits(Exit::Difference);
    of_both.assert_says("--exclude Doc");

    let of_one = world
        .run("backups check --from out --exclude A")
        .exits(Exit::Difference);
    of_one.assert_says("--retire");
    assert!(!of_one.stderr.contains("--exclude"), "{of_one:#?}");
}

#[test]
#[ignore = "thorough"]
fn each_command_fails_for_a_missing_collection_and_prints_what_ends_that() {
    let lost: fn() -> World = || with_lost_archive("");
    for (site, of_latest) in [
        (lost, Exit::Difference),
        (with_failed_backup, Exit::NotFound),
    ] {
        for command in COMMANDS {
            let world = site();
            let new = new_machine(&world);
            let failed = new.run(command).exits(match command {
                ALL => Exit::NotFound,
                LATEST => of_latest,
                _ => Exit::Difference,
            });
            failed.assert_says("`Doc`");
            if [ALL, LATEST].contains(&command) {
                assert_eq!(counts(&new), "A=10");
            } else {
                assert!(failed.stdout.contains("A_full_"), "{failed:#?}");
            }

            if command != VERIFY {
                follow_hint_with_words(&new, &failed, "--exclude", "").succeeds();
            }
            follow_hint_with_words(&new, &failed, "--retire", "").succeeds();
            new_machine(&world).run(command).succeeds();
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_new_archive_or_a_run_that_finds_the_collection_deleted_ends_the_alarm() {
    for is_deleted in [false, true] {
        for world in [with_lost_archive(""), with_failed_backup()] {
            if is_deleted {
                world.run("col rm Doc --force").succeeds();
            }
            world.run(&format!("{NIGHT} --activate-tenants")).succeeds();
            assert_all_pass(&world);
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_retired_collection_is_not_expected_although_the_last_run_has_saved_it() {
    let world = plain(&["A", "Doc"]);
    world.run(NIGHT).succeeds();
    // The report of this archive outlasts the prune of the other one.
    remove_dir_all(newest(&world, "Doc")).unwrap();
    world.run(NIGHT).succeeds();
    world
        .run("backups prune Doc --from out --retire --force")
        .succeeds();
    assert_all_pass(&world);
    world
        .run("backups prune Dok --from out --retire --force")
        .exits(Exit::NotFound);
}

#[test]
#[ignore = "thorough"]
fn a_missing_archive_of_a_part_or_of_another_server_makes_no_collection_expected() {
    assert_all_pass(&with_lost_archive("--skip-vectors"));

    let world = plain(&["A"]);
    world.run("col backup A -o out").succeeds();
    let staging = new_machine(&world);
    staging.store().fill("Doc", 3, 4, 1);
    staging
        .run("col backup Doc -o out --format jsonl")
        .succeeds();
    remove_dir_all(newest(&world, "Doc")).unwrap();
    assert_all_pass(&world);
}

#[test]
#[ignore = "thorough"]
fn a_run_that_has_not_come_to_a_new_collection_fails_neither_a_verification_nor_a_drill() {
    let world = plain(&["A", "Doc"]);
    world.run("col backup A -o out").succeeds();
    let running = world.start_held(NIGHT, 1, ("GET", "/v1/objects?class=Doc"));
    for command in [VERIFY, DRILL] {
        new_machine(&world).run(command).succeeds();
    }
    new_machine(&world).run(LATEST).exits(Exit::NotFound);
    world.sandbox.faults().clear();
    running.wait().succeeds();
}

#[test]
#[ignore = "thorough"]
fn status_reports_a_deleted_collection_whose_only_archive_is_gone() {
    let world = with_lost_archive("");
    world.run("col rm Doc --force").succeeds();
    write_profiles(&world, &[("default", &world, "collections = ['A']")]);
    world.run("col backup").succeeds();
    let found = problems(&world);
    follow(&world, found[0]["remedy"].as_str().unwrap(), 0, "").succeeds();
    world.run("status").succeeds();
    assert_all_pass(&world);
}
