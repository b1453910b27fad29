//! An incomplete newest archive counts as lost, because the older one lacks what it holds.

use elysiactl::sandbox::sample_id;
use support::program::{Exit, World};

use super::shop::{archives, counts, follow, new_machine, plain, problems, saved};

/// A server whose collection `Doc` had 20 objects at its first backup, and 40 at the second, which could not read one.
fn with_incomplete_archive() -> World {
    let world = plain(&[]);
    world.store().fill("Doc", 20, 4, 1);
    let world = saved(world, "format = 'jsonl'");
    world.store().fill("Doc", 20, 4, 2);
    let faults = world.sandbox.faults();
    faults.make_unreadable(sample_id("Doc", 2, 0));
    world.run("col backup Doc").exits(Exit::Incomplete);
    faults.clear();
    world
}

#[test]
fn an_incomplete_archive_keeps_the_older_one_from_overwriting_until_the_next_backup() {
    let world = with_incomplete_archive();
    let replace = "col restore --latest Doc --replace --force";
    let refused = world.run(replace).exits(Exit::Incompatible);
    for file in archives(&world, "Doc") {
        refused.assert_says(&format!("`--use-archive {file}`"));
    }
    assert_eq!(counts(&world), "Doc=40");

    world.run("col backup").succeeds();
    world.run(replace).succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_restore_that_passes_over_an_incomplete_archive_offers_both() {
    let world = with_incomplete_archive();
    let older = &archives(&world, "Doc")[0];
    let choice = format!("--use-archive {older}");
    for form in ["--latest Doc", "--all", "latest:Doc"] {
        let restore = format!("col restore {form} --from out");
        let new = new_machine(&world);
        let ended = new.run(&restore).exits(Exit::Incomplete);
        ended.assert_says(&choice);
        assert_eq!(counts(&new), "Doc=20");
        let (_, offer) = ended.stderr.split_once("to add what the newer").unwrap();
        follow(&new, offer, 0, "--force").succeeds();
        assert_eq!(counts(&new), "Doc=39");

        new_machine(&world)
            .run(&format!("{restore} {choice}"))
            .succeeds();
    }

    let new = new_machine(&world);
    let all = "col restore --all --from out --resume";
    for _ in 0..2 {
        new.run(all).exits(Exit::Incomplete);
    }
    new.run(&format!("{all} {choice}")).succeeds();
    world
        .run(&format!(
            "col restore --latest Doc --replace --force {choice}"
        ))
        .succeeds();
    assert_eq!(counts(&world), "Doc=20");
}

#[test]
#[ignore = "thorough"]
fn the_checks_fail_for_an_incomplete_archive_until_the_backup_that_status_prints() {
    let world = with_incomplete_archive();
    let spare = new_machine(&world);
    let checks = ["col verify --from out", "backups drill --from out"];
    for check in checks {
        let failed = spare.run(check).exits(Exit::Difference);
        let (_, offer) = failed.stderr.split_once(" up again").unwrap();
        follow(&spare, offer, 0, "").succeeds();
    }

    let found = problems(&world);
    follow(&world, found[0]["remedy"].as_str().unwrap(), 0, "").succeeds();
    world.run("status").succeeds();
    for check in checks {
        spare.run(check).succeeds();
    }
}
