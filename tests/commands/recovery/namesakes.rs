//! Two clusters that are reached at one address: the archive of one overwrites nothing of the other.

use support::program::{Exit, World};

use super::shop::{column, counts, follow, lines, new_machine, plain, tenanted};

/// Backs up production (`p`, 12 objects) and staging (`s`, 10) in this order. The server is production afterwards.
fn after_nights(order: &str) -> World {
    let [production, staging] = [12, 10].map(|objects| {
        let world = plain(&[]);
        world.store().fill("A", objects, 4, objects as u64);
        world.store().add_alias("Live", "A");
        world.store().snapshot()
    });
    let world = plain(&[]);
    for cluster in order.chars() {
        world.store().restore(if cluster == 'p' {
            &production
        } else {
            &staging
        });
        world.run("col backup A -o out").succeeds();
    }
    world.store().restore(&production);
    world
}

#[test]
fn a_merge_is_refused_until_the_archive_is_named() {
    let world = after_nights("psps");
    let refused = world
        .run("col restore --latest A --from out --merge --force")
        .exits(Exit::Usage);
    assert_eq!(counts(&world), "A=12");
    let ids = column(
        &lines(&world, "backups ls --from out", "backup", Exit::Done),
        "id",
    );
    for id in ids.split(' ').skip(2) {
        refused.assert_says(id);
    }
    follow(
        &world,
        refused.stderr.rsplit_once("hint: ").unwrap().1,
        1,
        "",
    )
    .succeeds();
    assert_eq!(counts(&world), "A=12");
}

#[test]
#[ignore = "thorough"]
fn only_what_overwrites_is_refused_and_only_a_doubt_makes_a_restore_incomplete() {
    for (order, exit, restored) in [
        ("psps", Exit::Incomplete, "A=10"),
        ("psp", Exit::Incomplete, "A=12"),
        ("pspp", Exit::Done, "A=12"),
    ] {
        let world = after_nights(order);
        for form in ["--latest A", "--all", "latest", "--at 2999-01-01T00:00:00Z"] {
            let restore = format!("col restore {form} --from out --force");
            for mode in ["--merge", "--replace", "--name B --switch-alias Live"] {
                world
                    .run(&format!("{restore} {mode}"))
                    .exits(Exit::Usage)
                    .assert_says("two clusters");
            }
            for mode in ["", "--merge", "--replace"] {
                let new = new_machine(&world);
                new.run(&format!("{restore} {mode}")).exits(exit);
                assert_eq!(counts(&new), restored);
            }
        }
        assert_eq!(counts(&world), "A=12");
        world
            .run("col restore --latest A --from out --merge --on-conflict skip --force")
            .exits(exit);
    }
}

#[test]
#[ignore = "thorough"]
fn tenants_that_come_back_show_two_clusters_only_if_the_others_come_back_too() {
    for (order, exit) in [("psp", Exit::Done), ("spsp", Exit::Usage)] {
        let production = tenanted(&["a", "b"]).store().snapshot();
        let other = tenanted(&["c", "d"]).store().snapshot();
        let world = plain(&[]);
        for cluster in order.chars() {
            let volume = if cluster == 'p' { &production } else { &other };
            world.store().restore(volume);
            world.run("col backup Doc -o out").succeeds();
        }
        world
            .run("col restore --latest Doc --from out --merge --force")
            .exits(exit);
    }
}

#[test]
#[ignore = "thorough"]
fn a_collection_that_was_created_again_is_merged() {
    after_nights("ssp")
        .run("col restore --latest A --from out --merge --force")
        .succeeds();
}
