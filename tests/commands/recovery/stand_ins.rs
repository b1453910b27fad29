//! No older archive stands in for a lost one with exit code 0, and nothing else counts as lost.

use std::fs::{read_dir, remove_dir_all, remove_file};

use support::program::{Exit, Moment, World};

use super::shop::{
    archives, counts, damage, flip, follow, follow_hint, lines, new_machine, newest, plain,
    problems, saved, tenanted,
};

/// The ways to lose the newest archive of `A`.
const LOSSES: [fn(&World); 4] = [
    |world| remove_dir_all(newest(world, "A")).unwrap(),
    |world| remove_file(newest(world, "A").join("manifest.json")).unwrap(),
    |world| flip(&newest(world, "A").join("manifest.json")),
    |world| mark_damaged(world, "A"),
];

fn mark_damaged(world: &World, name: &str) {
    damage(world, name);
    let verify = format!("col verify {}", newest(world, name).display());
    world.run(&verify).exits(Exit::Difference);
}

/// A server whose collection `A` has grown from 10 to 40 objects between two runs, which also save the `others`.
fn grown(others: &[&str]) -> World {
    let world = saved(plain(&[&["A"], others].concat()), "format = 'jsonl'");
    world.store().fill("A", 30, 4, 2);
    world.run("col backup").succeeds();
    world
}

/// The same server without the folder of the second archive of `A`.
fn with_lost_archive(others: &[&str]) -> World {
    let world = grown(others);
    LOSSES[0](&world);
    world
}

/// Requires that no command finds the newest archive of `A` lost.
#[track_caller]
fn assert_nothing_is_lost(world: &World) {
    world.run("col verify latest:A --from out").succeeds();
    let new = new_machine(world);
    new.run("col restore --latest A --from out").succeeds();
    new.run("col restore --latest A --from out --merge --force")
        .succeeds();
    assert!(!world.run("status").has("older state"));
}

#[test]
fn a_lost_archive_fails_the_checks_and_makes_a_restore_incomplete_until_the_next_backup() {
    let world = with_lost_archive(&[]);
    let verify = "col verify latest:A --from out";
    world
        .run(verify)
        .exits(Exit::Difference)
        .assert_says("is missing");
    let restore = "col restore --latest A --name B --verify -q";
    world
        .run(restore)
        .exits(Exit::Incomplete)
        .assert_has("is missing");
    world
        .run("col restore --latest A --merge --force")
        .exits(Exit::Incompatible);
    assert_eq!(counts(&world), "A=40 B=10");

    world.run("col backup A").succeeds();
    world.run(verify).succeeds();
}

#[test]
#[ignore = "thorough"]
fn every_form_of_restore_brings_back_the_older_state_and_is_incomplete() {
    for lose in LOSSES {
        let world = grown(&[]);
        lose(&world);
        for form in [
            "--latest A",
            "--all",
            "latest",
            "latest:A",
            "--all --at 2999-01-01T00:00:00Z",
        ] {
            let new = new_machine(&world);
            // The repeated command does not turn the result into a success.
            for _ in 0..2 {
                let ended = new.run(&format!("col restore {form} --from out --verify --resume"));
                ended.exits(Exit::Incomplete);
                assert_eq!(counts(&new), "A=10", "{form}");
            }
        }
        // On an empty server, a merge overwrites nothing.
        new_machine(&world)
            .run("col restore --all --from out --merge")
            .exits(Exit::Incomplete);
        let new = new_machine(&world);
        new.run("col restore --latest A --from out --skip-data")
            .exits(Exit::Incomplete);
        new.run("col create latest:A --from out --name B")
            .exits(Exit::Incomplete);
        world
            .run("col verify latest --from out")
            .exits(Exit::Difference);
    }
}

#[test]
#[ignore = "thorough"]
fn an_older_archive_overwrites_nothing_and_gets_no_alias_unless_it_is_named() {
    let world = with_lost_archive(&[]);
    world.store().add_alias("Live", "A");
    let older = &archives(&world, "A")[0];
    let choice = format!("--use-archive {older}");
    for form in ["--latest A", "--all", "latest:A"] {
        for mode in [
            "--merge",
            "--merge --dry-run",
            "--merge --on-conflict newer",
            "--name B --switch-alias Live",
        ] {
            let ended = world.run(&format!("col restore {form} --from out {mode} --force"));
            ended.exits(Exit::Incompatible).assert_says(&choice);
        }
    }
    assert_eq!(counts(&world), "A=40");

    let merge = "col restore --latest A --merge --force";
    world
        .run(&format!("{merge} --on-conflict skip"))
        .exits(Exit::Incomplete);
    world
        .run(&format!("{merge} --use-archive latest:A"))
        .exits(Exit::Incompatible);
    world.run(&format!("{merge} {choice}")).succeeds();
    world
        .run(&format!("col restore out/{older} --name B"))
        .succeeds();
    world.run(&format!("col verify out/{older}")).succeeds();
    world.run(&format!("col diff out/{older} B")).succeeds();
    world
        .run("col diff latest:A B --from out")
        .exits(Exit::Incomplete);
}

#[test]
#[ignore = "thorough"]
fn a_merge_of_an_older_tenant_is_refused_only_if_the_server_has_that_tenant() {
    let world = saved(tenanted(&["a", "b"]), "format = 'jsonl'");
    world.run("col backup").succeeds();
    remove_dir_all(newest(&world, "Doc")).unwrap();
    world.store().remove_tenant("Doc", "b");
    let merge = "col restore --latest Doc --merge --force --tenant";
    world.run(&format!("{merge} a")).exits(Exit::Incompatible);
    world.run(&format!("{merge} b")).exits(Exit::Incomplete);
    assert_eq!(counts(&world), "Doc=20");
}

#[test]
#[ignore = "thorough"]
fn a_killed_restore_of_an_older_archive_is_incomplete_however_it_is_resumed() {
    let world = with_lost_archive(&[]);
    for form in ["--latest A", "--all", "latest:A", "--latest A --merge"] {
        for is_by_id in [false, true] {
            let new = new_machine(&world);
            let restore = format!("col restore {form} --from out --batch-size 2 --workers 1");
            new.run_killed(&restore, 3, ("POST", "/v1/batch/objects"), Moment::Before);
            let resume = if is_by_id {
                format!("jobs resume {}", new.unfinished().unwrap())
            } else {
                format!("{restore} --resume")
            };
            new.run(&resume).exits(Exit::Incomplete);
            assert_eq!(counts(&new), "A=10");
        }
    }
}

#[test]
#[ignore = "thorough"]
fn a_restore_that_has_found_the_damage_itself_is_incomplete_when_it_is_repeated() {
    for form in ["--latest A", "--all"] {
        let world = grown(&[]);
        damage(&world, "A");
        let new = new_machine(&world);
        let restore = format!("col restore {form} --from out --resume --batch-size 2 --workers 1");
        new.run(&restore).exits(Exit::Difference);
        new.run_killed(&restore, 3, ("POST", "/v1/batch/objects"), Moment::Before);
        let resume = format!("jobs resume {}", new.unfinished().unwrap());
        new.run(&resume).exits(Exit::Incomplete);
        new.run(&restore).exits(Exit::Incomplete);
        assert_eq!(counts(&new), "A=10");
    }
}

#[test]
#[ignore = "thorough"]
fn a_drill_fails_for_a_lost_archive_unless_a_later_backup_found_its_collection_deleted() {
    let world = with_lost_archive(&["B"]);
    let spare = new_machine(&world);
    let drill = "backups drill --from out";
    let results = lines(&spare, drill, "drill", Exit::Difference);
    let results = Vec::from_iter(
        results
            .iter()
            .map(|it| (it["collection"].as_str(), it["result"].as_str())),
    );
    assert_eq!(
        results,
        [(Some("A"), Some("failed")), (Some("B"), Some("passed"))]
    );
    let older = format!("out/{}", archives(&world, "A")[0]);
    spare.run(&format!("backups drill {older}")).succeeds();

    world.run("col rm A --force").succeeds();
    world.store().fill("B", 90, 4, 2);
    world.run("col backup").succeeds();
    spare.run(drill).succeeds();
    spare.run(&format!("{drill} A")).exits(Exit::Difference);
    world.run("status").succeeds().assert_has("is missing");
    flip(&newest(&world, "A").join("manifest.json"));
    spare.run(drill).succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_drill_fails_if_the_only_archive_of_a_collection_is_missing() {
    let world = saved(plain(&["A", "B"]), "format = 'jsonl'");
    LOSSES[0](&world);
    let ended = new_machine(&world).run("backups drill --from out");
    ended
        .exits(Exit::Difference)
        .assert_says("no older archive is left");

    let new = new_machine(&world);
    let restore = "col restore --latest --from out";
    new.run(restore).exits(Exit::Difference);
    new.run(&format!("{restore} --exclude A --resume"))
        .succeeds();
    assert_eq!(counts(&new), "B=10");
}

#[test]
#[ignore = "thorough"]
fn a_drill_that_has_lost_its_only_archive_says_how_to_end_the_stopped_job() {
    for lose in LOSSES {
        let world = saved(plain(&["A"]), "format = 'jsonl'");
        let new = new_machine(&world);
        let drill = "backups drill A --from out";
        new.run_killed(drill, 1, ("POST", "/v1/batch/objects"), Moment::After);
        let cancel = format!("jobs cancel {}", new.unfinished().unwrap());
        lose(&world);

        let ended = new.run(&format!("{drill} --resume"));
        let ended = ended.exits(Exit::Difference);
        assert_eq!(ended.stderr.matches(&cancel).count(), 1, "{ended:#?}");
        new.run(&format!("{cancel} --force")).succeeds();
        assert_eq!((counts(&new), new.unfinished()), (String::new(), None));
    }
}

#[test]
#[ignore = "thorough"]
fn the_hint_for_a_damaged_only_archive_lifts_the_mark_from_a_good_copy() {
    let world = saved(plain(&["A"]), "format = 'jsonl'");
    mark_damaged(&world, "A");
    let latest = "col verify latest:A --from out";
    let ended = world.run(latest).exits(Exit::Difference);

    // The same bit flips back.
    damage(&world, "A");
    world.run(latest).exits(Exit::Difference);
    follow_hint(&world, &ended).succeeds();
    world.run(latest).succeeds();
}

#[test]
#[ignore = "thorough"]
fn status_reports_a_lost_archive_and_says_that_its_remedy_restores_an_older_state() {
    for lose in LOSSES {
        // A backup of one collection has no run, which would show that its archive is gone.
        let world = saved(plain(&["A"]), "format = 'jsonl'");
        world.run("col backup A").succeeds();
        lose(&world);
        let found = problems(&world);
        assert!(
            found[0]["message"]
                .as_str()
                .unwrap()
                .contains("older state"),
            "{found:?}"
        );
        new_machine(&world)
            .run("backups drill --from out")
            .exits(Exit::Difference);
        follow(&world, found[0]["remedy"].as_str().unwrap(), 0, "").succeeds();
        world.run("status").succeeds();
    }

    let world = with_lost_archive(&["B"]);
    world.run("col clear A --force").succeeds();
    let found = problems(&world);
    let remedy = found[0]["remedy"].as_str().unwrap();
    assert!(
        remedy.contains("col restore") && remedy.contains("an older state of A"),
        "{remedy}"
    );
}

#[test]
#[ignore = "thorough"]
fn the_checks_of_a_collection_fail_if_its_only_archive_is_lost() {
    for lose in LOSSES {
        let world = saved(plain(&["A", "B"]), "format = 'jsonl'");
        lose(&world);
        let spare = new_machine(&world);
        for check in ["col verify latest:A", "backups drill A"] {
            spare
                .run(&format!("{check} --from out"))
                .exits(Exit::Difference);
        }
        spare
            .run("col verify latest:C --from out")
            .exits(Exit::NotFound);
    }
}

#[test]
#[ignore = "thorough"]
fn an_archive_that_rm_has_deleted_is_not_lost() {
    for is_finished in [false, true] {
        let world = grown(&["B"]);
        let path = newest(&world, "A");
        let file = path.file_name().unwrap().to_str().unwrap();
        mark_damaged(&world, "A");
        world.run(&format!("backups rm {file} --force")).succeeds();
        if is_finished {
            let mark = r#"{"version":1,"time":"2020-01-01T00:00:00Z"}"#;
            std::fs::write(world.at(&format!("out/.{file}.deleted")), mark).unwrap();
            world.run("backups prune --keep-last 9 --force").succeeds();
        }
        assert_eq!(path.exists(), !is_finished);
        assert_nothing_is_lost(&world);
    }
}

#[test]
#[ignore = "thorough"]
fn an_archive_is_not_lost_if_a_prune_finishes_a_deletion_that_has_marked_no_run() {
    let world = grown(&["B"]);
    let path = newest(&world, "A");
    let file = path.file_name().unwrap().to_str().unwrap();
    // This is what `backups rm` of 0.1.13 leaves.
    remove_file(path.join("manifest.json")).unwrap();
    let mark = r#"{"version":1,"time":"2020-01-01T00:00:00Z"}"#;
    std::fs::write(world.at(&format!("out/.{file}.deleted")), mark).unwrap();

    world.run("backups prune --keep-last 9 --force").succeeds();
    assert!(!path.exists());
    assert_nothing_is_lost(&world);
}

#[test]
#[ignore = "thorough"]
fn an_encrypted_archive_of_a_part_that_is_moved_away_is_not_lost() {
    for (flags, exit) in [("--skip-vectors", Exit::Done), ("", Exit::Difference)] {
        let world = plain(&["A"]);
        let key = world.run("key new k").succeeds().stdout;
        let backup = format!("col backup A -o out --encrypt-to {}", key.trim());
        world.run(&backup).succeeds();
        world.run(format!("{backup} {flags}").trim()).succeeds();
        LOSSES[0](&world);
        world
            .run("col verify latest:A --from out --decrypt-with k")
            .exits(exit);
    }
}

#[test]
#[ignore = "thorough"]
fn a_moved_archive_of_a_part_is_not_lost_although_its_report_has_no_selection() {
    for (flags, has_catalogue, exit) in [
        ("--property title", false, Exit::Done),
        ("--where views>0", false, Exit::Done),
        ("--skip-vectors", true, Exit::Done),
        ("", true, Exit::Difference),
    ] {
        let world = saved(plain(&["A"]), "format = 'jsonl'");
        world.run(format!("col backup A {flags}").trim()).succeeds();

        // This is the report as 0.1.13 writes it.
        let file = archives(&world, "A").pop().unwrap();
        let path = world.at(&format!("out/.{file}.report.json"));
        let text = std::fs::read_to_string(&path).unwrap();
        let mut report: serde_json::Value = serde_json::from_str(&text).unwrap();
        report.as_object_mut().unwrap().remove("selection");
        std::fs::write(&path, report.to_string()).unwrap();

        LOSSES[0](&world);
        if !has_catalogue {
            remove_file(world.at("out/.backup_catalog.json")).unwrap();
        }
        world.run("col verify latest:A --from out").exits(exit);
    }
}

#[test]
#[ignore = "thorough"]
fn an_ordinary_prune_marks_no_run() {
    let world = saved(plain(&["A", "B"]), "format = 'jsonl'\nkeep_last = 1");
    world.run("col backup A").succeeds();
    world.run("col backup").succeeds();
    for file in read_dir(world.at("out/.runs")).unwrap() {
        assert!(
            file.unwrap()
                .path()
                .extension()
                .is_some_and(|it| it == "json")
        );
    }
    assert_nothing_is_lost(&world);
}

#[test]
#[ignore = "thorough"]
fn an_archive_of_a_part_and_a_renamed_archive_are_not_lost() {
    for lose in LOSSES {
        let world = saved(plain(&["A"]), "format = 'jsonl'");
        world.run("col backup A --skip-vectors").succeeds();
        lose(&world);
        assert_nothing_is_lost(&world);
    }
    let world = grown(&[]);
    std::fs::rename(newest(&world, "A"), world.at("out/golden")).unwrap();
    assert_nothing_is_lost(&world);
}

#[test]
#[ignore = "thorough"]
fn a_collection_that_follows_a_lost_one_to_an_older_run_overwrites_nothing() {
    let world = super::shop::shop();
    for _ in 0..2 {
        world.run(super::shop::NIGHT).succeeds();
    }
    remove_dir_all(newest(&world, "Customer")).unwrap();
    world.run("col rm Customer --force").succeeds();
    world
        .run("col restore --all --from out --exclude Note --merge --force")
        .exits(Exit::Incompatible)
        .assert_says("objects of `Order` would be overwritten");
}

#[test]
#[ignore = "thorough"]
fn a_lost_archive_behind_a_moved_alias_is_noticed() {
    let world = plain(&["V1", "V2", "B"]);
    let backup = "col backup Shop B -o out --format jsonl";
    for name in ["V1", "V2"] {
        world.store().add_alias("Shop", name);
        world.run(backup).succeeds();
    }
    remove_dir_all(newest(&world, "V2")).unwrap();
    let ended = new_machine(&world).run("col restore --latest Shop --from out");
    ended.exits(Exit::Incomplete);
}
