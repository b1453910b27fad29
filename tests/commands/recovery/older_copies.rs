//! Retention keeps an older copy while it may be the last one, and `--replace` takes it only if the command chooses it.

use support::program::{Exit, World};

use super::points::{ALL, night, objects_in};
use super::shop::{archives, counts, damage, new_machine, newest, plain, saved, tenanted};

#[test]
#[ignore = "thorough"]
fn the_last_copy_of_a_sleeping_tenant_outlasts_a_backup_of_an_empty_server() {
    let world = saved(
        tenanted(&["a", "b", "c", "x"]),
        "skip_inactive = true\nkeep_last = 1",
    );
    night(&world, "abx");
    let holder = newest(&world, "Doc");
    night(&world, "ab");
    let volume = world.store().snapshot();
    world.run("col rm Doc --force").succeeds();
    world.run("col backup").exits(Exit::NotFound);
    world.store().restore(&volume);
    for _ in 0..2 {
        night(&world, "abc");
    }
    assert!(holder.exists());
    let new = new_machine(&world);
    new.run(ALL).exits(Exit::Incomplete);
    assert_eq!(objects_in(&new, "x"), 0);
    night(&world, "abx");
    assert!(!holder.exists());
}

#[test]
#[ignore = "thorough"]
fn ordinary_deletions_keep_no_archives() {
    let world = saved(
        tenanted(&["a", "b", "x"]),
        "activate_every = '30d'\nkeep_last = 1",
    );
    night(&world, "ab");
    let delete = |count: usize| {
        let objects = world.store().dump("Doc").into_iter();
        for object in objects.filter(|it| it.tenant == "a").take(count) {
            world.store().put("Doc", "a", object.id, None);
        }
        night(&world, "ab");
        archives(&world, "Doc").len()
    };
    assert_eq!([1, 1, 2].map(delete), [2, 2, 3]);
}

#[test]
#[ignore = "thorough"]
fn a_merge_overwrites_no_tenant_with_the_copy_before_its_lost_holder() {
    let keys = "format = 'jsonl'\nskip_inactive = true";
    let world = saved(tenanted(&["a", "x"]), keys);
    night(&world, "ax");
    let holder = newest(&world, "Doc");
    night(&world, "a");
    std::fs::remove_dir_all(holder).unwrap();
    let active = elysiactl::sandbox::Activity::Hot;
    world.store().set_activity("Doc", "x", active);

    let merge = "col restore --latest Doc --tenant x --merge --force";
    world
        .run(merge)
        .exits(Exit::Incompatible)
        .assert_says("--on-conflict skip");
    world
        .run(&format!("{merge} --on-conflict skip"))
        .exits(Exit::Incomplete);
}

/// A server whose collection `A` has grown from 10 to 40 objects between its two backups.
fn grown() -> World {
    let world = saved(plain(&["A"]), "format = 'jsonl'");
    world.store().fill("A", 30, 4, 2);
    world.run("col backup").succeeds();
    world
}

#[test]
fn a_repeated_replace_takes_the_archive_before_a_damaged_one_only_if_it_is_chosen() {
    let world = grown();
    let replace = "col restore --latest A --replace --force --resume";
    damage(&world, "A");
    world
        .run(replace)
        .exits(Exit::Difference)
        .assert_says("deletes all later changes");
    let choice = format!("--use-archive {}", archives(&world, "A")[0]);
    world
        .run(replace)
        .exits(Exit::Incompatible)
        .assert_says(&choice);
    assert_eq!(counts(&world), "A=40");
    world.run(&format!("{replace} {choice}")).succeeds();
    assert_eq!(counts(&world), "A=10");
}

#[test]
#[ignore = "thorough"]
fn no_form_of_replace_passes_over_a_lost_archive() {
    for is_missing in [false, true] {
        let world = grown();
        if is_missing {
            std::fs::remove_dir_all(newest(&world, "A")).unwrap();
        } else {
            damage(&world, "A");
            world
                .run("col verify latest --from out")
                .exits(Exit::Difference);
        }
        for form in [
            "--latest A",
            "--all",
            "latest",
            "latest:A",
            "--all --at 2999-01-01T00:00:00Z",
        ] {
            let ended = world.run(&format!("col restore {form} --from out --replace --force"));
            ended
                .exits(Exit::Incompatible)
                .assert_says("would be replaced with an older copy");
        }
        world
            .run("col restore --latest A --name B")
            .exits(Exit::Incomplete);
        assert_eq!(counts(&world), "A=40 B=10");
    }
}

#[test]
#[ignore = "thorough"]
fn a_replace_misses_only_the_archives_of_its_own_server_in_a_shared_folder() {
    for (saved_by_other, is_own_lost) in [("B", true), ("A", true), ("A", false)] {
        let world = plain(&["A"]);
        let backup = "col backup A -o out --cluster-label own";
        world.run(backup).succeeds();
        let other = new_machine(&world);
        other.store().fill(saved_by_other, 10, 4, 1);
        let other_backup = format!("col backup {saved_by_other} -o out --cluster-label other");
        other.run(&other_backup).succeeds();
        world.store().fill("A", 30, 4, 2);
        let lost = if is_own_lost {
            world.run(backup)
        } else {
            other.run(&other_backup)
        };
        let lost = lost.succeeds();
        std::fs::remove_file(world.path().join(lost.stdout.trim())).unwrap();
        let (code, left) = if is_own_lost {
            (14, "A=40")
        } else {
            (0, "A=10")
        };
        world
            .run("col restore --from out --cluster-label own --latest A --replace --force")
            .exits_with_code(code);
        assert_eq!(counts(&world), left);
    }
}

#[test]
#[ignore = "thorough"]
fn a_replace_notices_a_missing_encrypted_archive_in_a_shared_folder() {
    let world = plain(&["A"]);
    let key = world.run("key new k").succeeds().stdout;
    let backup = format!(
        "col backup A -o out --encrypt-to {} --cluster-label",
        key.trim()
    );
    world.run(&format!("{backup} own")).succeeds();
    let other = new_machine(&world);
    other.store().fill("A", 10, 4, 1);
    other.run(&format!("{backup} other")).succeeds();
    world.store().fill("A", 30, 4, 2);
    let lost = world.run(&format!("{backup} own")).succeeds();
    let lost = world.path().join(lost.stdout.trim());
    std::fs::rename(lost, world.path().join("elsewhere")).unwrap();
    world
        .run("col restore --from out --cluster-label own --latest A --replace --force --decrypt-with k")
        .exits(Exit::Incompatible);
    assert_eq!(counts(&world), "A=40");
}
