//! Tenants that backups leave out, because they are inactive or offloaded.

use elysiactl::sandbox::Activity::{Cold, Frozen, Hot};

use support::program::{Exit, Moment};

use super::shop::{
    archives, contents, counts, fix, lines, new_machine, recover_by_status, saved, shop, tenanted,
    write_profiles,
};

const ALL: &str = "col restore --all --from out --verify --resume";

#[test]
#[ignore = "thorough"]
fn an_offloaded_tenant_is_restored_from_the_last_archive_that_holds_it() {
    let world = saved(
        shop(),
        "activate_tenants = true\nskip_inactive = true\nkeep_last = 1",
    );
    for name in ["Customer", "Order"] {
        world.store().set_activity(name, "west", Frozen);
    }
    for _ in 0..3 {
        world.run("col backup").succeeds();
    }
    assert_eq!(archives(&world, "Order").len(), 2);
    assert_eq!(counts(&recover_by_status(&world)), counts(&world));
    world.run("col rm Order Customer Note --force").succeeds();
    world
        .run(ALL)
        .succeeds()
        .assert_says("restored 1 inactive tenant from 1 older archive");
    assert_eq!(counts(&world), "Customer=8 Note=10 Order=8");
    world.run(ALL).succeeds();
    world.run("status").succeeds();
}

#[test]
fn an_offloaded_tenant_that_is_not_skipped_leaves_backup_and_restore_incomplete() {
    let world = tenanted(&["a", "b", "c"]);
    world.store().set_activity("Doc", "a", Frozen);
    world.store().set_activity("Doc", "b", Cold);
    write_profiles(&world, &[("default", &world, "activate_tenants = true")]);
    world
        .run("col backup")
        .exits(Exit::Incomplete)
        .assert_says("--skip-inactive");
    let restore = || {
        let new = new_machine(&world);
        new.run(ALL)
            .exits(Exit::Incomplete)
            .assert_says("in no archive and are not restored: a");
        assert_eq!(counts(&new), "Doc=20");
    };
    restore();
    fix(&world, "");
    let status = world.run("status").succeeds().stdout;
    assert!(status.contains("will exit with 3"), "{status}");
    restore();
}

#[test]
#[ignore = "thorough"]
fn the_first_backup_without_some_tenants_is_completed_by_the_one_before_it() {
    let world = saved(
        tenanted(&["a", "b", "c"]),
        "skip_inactive = true\nkeep_last = 1",
    );
    for tenant in ["a", "b"] {
        world.store().set_activity("Doc", tenant, Cold);
    }
    world.store().put(
        "Doc",
        "c",
        world.store().dump("Doc").last().unwrap().id,
        None,
    );
    world.run("col backup").succeeds();
    world.run("status").succeeds();
    world.run("backups check").succeeds();
    let new = new_machine(&world);
    new.run(ALL)
        .succeeds()
        .assert_says("restored 2 inactive tenants");
    assert_eq!(contents(&new), contents(&world));
}

#[test]
#[ignore = "thorough"]
fn retention_works_while_other_tenants_are_skipped_each_night() {
    for flags in ["", "--encrypt-to KEY"] {
        let world = tenanted(&["a", "b", "c", "d", "e", "f"]);
        let flags = flags.replace("KEY", &world.run("key new key").succeeds().stdout);
        for skipped in ["a", "b", "cf", "df", "ef", "af"] {
            for name in world.store().tenants("Doc").into_keys() {
                let state = if skipped.contains(&name) { Cold } else { Hot };
                world.store().set_activity("Doc", &name, state);
            }
            world
                .run(&format!(
                    "col backup --all -o out --skip-inactive --verify --keep-last 1 {flags}"
                ))
                .succeeds();
        }
        // The last archive, and the last ones with `a` and with `f`.
        let kept = lines(&world, "backups ls --from out", "backup", Exit::Done);
        assert_eq!(kept.len(), 3, "{kept:#?}");
        let new = new_machine(&world);
        new.run(&format!("{ALL} --decrypt-with {}", world.at("key")))
            .succeeds();
        assert_eq!(new.store().dump("Doc"), world.store().dump("Doc"));
    }
}

#[test]
#[ignore = "thorough"]
fn a_new_tenant_is_restored_beside_one_that_was_left_out() {
    let world = saved(tenanted(&["a", "b"]), "skip_inactive = true");
    world.store().set_activity("Doc", "a", Cold);
    world.store().add_tenant("Doc", "new", Hot);
    world.store().fill("Doc", 3, 4, 2);
    world.run("col backup").succeeds();
    // One of the three objects went into `a`, which no backup has read since.
    assert_eq!(counts(&recover_by_status(&world)), "Doc=22");
}

#[test]
#[ignore = "thorough"]
fn references_lead_to_a_tenant_from_an_older_archive() {
    let world = saved(shop(), "activate_tenants = true\nskip_inactive = true");
    world.store().set_activity("Customer", "west", Frozen);
    world.run("col backup").succeeds();
    world.run("col backup").succeeds();
    let new = new_machine(&world);
    new.run(ALL).succeeds();
    assert_eq!(new.store().dump("Order"), world.store().dump("Order"));
}

#[test]
#[ignore = "thorough"]
fn an_unfinished_replace_of_one_tenant_spoils_no_backup_of_another() {
    let world = saved(tenanted(&["a", "b"]), "");
    world.store().fill("Doc", 4, 4, 2);
    let replace = "col restore --latest Doc --tenant a --replace --force";
    world.run_killed(replace, 1, ("DELETE", "/v1/batch/objects"), Moment::Before);
    for (flags, code) in [
        ("--tenant b", Exit::Done),
        ("--tenant a", Exit::Incomplete),
        ("", Exit::Incomplete),
    ] {
        world.run(&format!("col backup Doc {flags}")).exits(code);
    }
}
