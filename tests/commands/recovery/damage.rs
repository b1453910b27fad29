//! A restore that finds damage is finished by the one command that it prints.

use support::program::{Exit, Moment, World};

use crate::recovery::shop::{
    NIGHT, column, contents, counts, damage, flip, follow, follow_hint, lines, listed_runs,
    new_machine, newest, plain, shop,
};

const RESTORE: &str = "col restore --from out --run latest --verify";

fn after_two_nights(world: World) -> World {
    world.run(NIGHT).succeeds();
    world.run(NIGHT).succeeds();
    world
}

fn statuses(world: &World, name: &str) -> String {
    column(
        &lines(
            world,
            &format!("backups ls {name} --from out"),
            "backup",
            Exit::Done,
        ),
        "status",
    )
}

#[test]
#[ignore = "thorough"]
fn the_printed_command_finishes_the_job_whichever_archives_are_damaged() {
    for damaged in [&["Order"][..], &["Customer"], &["Note", "Order"]] {
        let world = after_two_nights(shop());
        damaged.iter().for_each(|name| damage(&world, name));
        let new = new_machine(&world);
        let failed = new.run(RESTORE).exits(Exit::Difference);
        for name in damaged {
            assert_eq!(statuses(&world, name), "verified damaged");
        }
        assert_eq!(column(&listed_runs(&world), "status"), "complete damaged");
        follow_hint(&new, &failed).succeeds();
        assert_eq!(contents(&new), contents(&world), "{damaged:?}");
        assert_eq!((new.jobs().len(), new.unfinished()), (1, None));
        assert_eq!(world.hidden("out"), [""; 0]);
    }
}

#[test]
#[ignore = "thorough"]
fn the_same_command_with_resume_takes_the_older_archive_too() {
    let world = after_two_nights(shop());
    damage(&world, "Order");
    for point in ["--latest", "--run latest"] {
        let new = new_machine(&world);
        let words = format!("col restore --from out {point}");
        new.run(&words).exits(Exit::Difference);
        assert_eq!(
            new.store().tenants("Customer"),
            world.store().tenants("Customer")
        );
        match point {
            "--latest" => new
                .run(&format!("{words} --resume"))
                .exits(Exit::Incomplete),
            _ => follow_hint(&new, &new.run(&words).exits(Exit::Difference)).succeeds(),
        };
        assert_eq!(contents(&new), contents(&world), "{point}");
        let mark = format!(
            "out/.{}.verified.json",
            newest(&world, "Order").file_name().unwrap().display()
        );
        std::fs::remove_file(world.path().join(mark)).unwrap();
    }
}

#[test]
fn a_merge_is_finished_by_its_printed_command() {
    let world = after_two_nights(plain(&["A"]));
    let before = contents(&world);
    damage(&world, "A");
    let failed = world
        .run("col restore A --from out --latest --merge --force")
        .exits(Exit::Difference);
    follow_hint(&world, &failed).succeeds();
    assert_eq!((contents(&world), world.unfinished()), (before, None));
}

#[test]
#[ignore = "thorough"]
fn an_archive_that_cannot_be_opened_is_no_longer_listed_as_verified() {
    let world = after_two_nights(plain(&["A", "B"]));
    flip(&newest(&world, "B").join("manifest.json"));
    assert_eq!(statuses(&world, "B"), "verified");
    let by_path = format!(
        "col restore {} {}",
        newest(&world, "A").display(),
        newest(&world, "B").display()
    );
    for words in [RESTORE, &by_path] {
        let new = new_machine(&world);
        let failed = new.run(words).exits(Exit::Difference);
        assert_eq!(statuses(&world, "B"), "verified");
        follow_hint(&new, &failed).succeeds();
        assert_eq!(counts(&new), "A=10 B=10");
    }
    let ended = new_machine(&world)
        .run("col restore --from out --latest")
        .exits(Exit::Incomplete);
    ended.assert_says("is used, because the newer");
}

#[test]
#[ignore = "thorough"]
fn objects_of_two_archives_are_never_mixed() {
    let world = plain(&["A"]);
    world.run(NIGHT).succeeds();
    let older = newest(&world, "A");
    world.store().fill("A", 20, 4, 2);
    world.run(NIGHT).succeeds();
    let new = new_machine(&world);
    let words = format!("{RESTORE} --batch-size 5 --workers 1");
    new.run_killed(&words, 4, ("POST", "/v1/batch/objects"), Moment::Before);
    let resume = format!("jobs resume {}", new.unfinished().unwrap());
    new.run(&format!("{resume} --use-archive {}", older.display()))
        .exits(Exit::Mismatch);
    damage(&world, "A");
    let failed = new.run(&resume).exits(Exit::Difference);
    // The older archive is much smaller, so the first command lists the others.
    follow(&new, &failed.stderr, 1, "").exits(Exit::Declined);
    new.run(&resume).exits(Exit::Mismatch);
    new.run(&format!(
        "{resume} --use-archive {} --restart --force",
        older.display()
    ))
    .succeeds();
    assert_eq!(counts(&new), "A=10");
}

#[test]
#[ignore = "thorough"]
fn a_damaged_base_is_replaced_together_with_its_differentials() {
    let world = plain(&["A", "B"]);
    world.run(NIGHT).succeeds();
    let differential = format!("{NIGHT} --differential");
    world.run(&differential).succeeds();
    let base = newest(&world, "B");
    world.run(&differential).succeeds();
    world.run(&differential).succeeds();
    assert_eq!(newest(&world, "B"), base, "the others are named `B_diff_`");
    damage(&world, "B");
    let new = new_machine(&world);
    let failed = new.run(RESTORE).exits(Exit::Difference);
    assert_eq!(
        statuses(&world, "B"),
        "verified damaged incomplete incomplete"
    );
    follow_hint(&new, &failed).succeeds();
    assert_eq!(contents(&new), contents(&world));
    // Without its base, a differential cannot even be opened.
    std::fs::remove_dir_all(base).unwrap();
    let new = new_machine(&world);
    follow_hint(&new, &new.run(RESTORE).exits(Exit::Difference)).succeeds();
    assert_eq!(contents(&new), contents(&world));
}
