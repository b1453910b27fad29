//! `status` predicts the restore of everything, and its fixes do no harm.

use elysiactl::sandbox::sample_id;
use support::program::{Exit, Moment, World};

use super::shop::{
    NIGHT, column, contents, counts, fix, follow, new_machine, plain, problems, saved, shop,
};

#[test]
#[ignore = "thorough"]
fn emptied_tenants_are_a_loss_also_beside_inactive_ones() {
    let world = saved(shop(), "activate_tenants = true");
    world.run("status").succeeds();
    for at in [0, 2, 4, 6] {
        world
            .store()
            .put("Order", "east", sample_id("Order", 1, at), None);
    }
    assert_eq!(
        column(&problems(&world), "message"),
        "`Order`: its 1 active tenant has 0 objects, and had 4"
    );
}

#[test]
#[ignore = "thorough"]
fn only_the_deletion_of_half_the_objects_is_a_problem() {
    let world = plain(&["A", "B"]);
    world.store().fill("Big", 200, 4, 1);
    let world = saved(world, "");
    world.run("col rm A --force").succeeds();
    world.run("status").succeeds();
    world.run("col backup").succeeds();
    for is_backed_up in [false, true] {
        world.run("col rm Big --force").succeeds();
        if is_backed_up {
            world.run("col backup").succeeds();
        }
        fix(&world, "");
        assert_eq!(counts(&world), "B=10 Big=200");
    }
    fix(&world, "");
    world.run("status").succeeds();
    let new = new_machine(&world);
    new.run("col restore --all --from out").succeeds();
    assert_eq!(counts(&new), "B=10 Big=200");
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_the_profile_has_always_skipped_is_a_note_and_its_restore_is_incomplete() {
    let world = saved(shop(), "skip_inactive = true");
    let status = world.run("status").succeeds().stdout;
    assert!(status.contains("will exit with 3"), "{status}");
    world.run("backups check").succeeds();
    let new = new_machine(&world);
    new.run("col restore --all --from out")
        .exits(Exit::Incomplete);
    assert_eq!(counts(&new), "Customer=4 Note=10 Order=4");
}

#[test]
#[ignore = "thorough"]
fn a_reference_to_an_unsaved_collection_is_a_problem() {
    let world = saved(shop(), "activate_tenants = true\ncollections = ['Order']");
    fix(&world, "");
    world.run("status").succeeds();
    new_machine(&world)
        .run("col restore --all --from out")
        .succeeds();
}

#[test]
fn a_profile_that_saves_an_abandoned_collection_is_a_problem() {
    let world = plain(&["V1"]);
    world.store().add_alias("Shop", "V1");
    let world = saved(world, "collections = ['V1']\nkeep_last = 1");
    world
        .run("col restore --latest V1 --name V2 --switch-alias Shop --force")
        .succeeds();
    world.run("col backup").succeeds();
    assert!(column(&problems(&world), "message").contains("alias `Shop` leads to `V2`"));
    saved(world, "collections = ['Shop']")
        .run("status")
        .succeeds();
}

#[test]
#[ignore = "thorough"]
fn after_a_killed_restore_the_only_problem_is_the_job() {
    let world = saved(plain(&["A", "B", "C"]), "");
    let before = contents(&world);
    world.run("col rm A B C --force").succeeds();
    world.run_killed(
        "col restore --all --batch-size 2",
        1,
        ("POST", "/v1/batch/objects"),
        Moment::After,
    );
    assert_eq!(column(&problems(&world), "topic"), "jobs");
    fix(&world, "");
    assert_eq!(contents(&world), before);
    world.run("status").succeeds();
}

#[test]
#[ignore = "thorough"]
fn no_fix_brings_back_the_import_that_a_replace_has_undone() {
    let world = saved(plain(&["Leaf"]), "");
    let good = world.archives("out").remove(0);
    world.store().fill("Leaf", 30, 4, 2);
    world.run("col backup").succeeds();
    world
        .run(&format!("col restore {good} --replace --force"))
        .succeeds();
    fix(&world, "");
    fix(&world, "");
    world.run("status").succeeds();
    assert_eq!(counts(&world), "Leaf=10");
}

#[test]
#[ignore = "thorough"]
fn on_an_empty_server_the_fix_restores_the_last_state() {
    let world = plain(&["Other", "V1", "V2"]);
    world.store().add_alias("Shop", "V1");
    let world = saved(world, "");
    world.store().add_alias("Shop", "V2");
    world.run("col rm V1 --force").succeeds();
    world.run(NIGHT).succeeds();
    let before = contents(&world);
    world.run("col rm Other V2 --force").succeeds();
    fix(&world, "");
    assert_eq!(contents(&world), before);
    world.run("status").succeeds();
}

/// Runs every printed command of every problem, in order.
fn follow_all(world: &World) {
    for problem in problems(world) {
        let remedy = problem["remedy"].as_str().unwrap();
        for (number, command) in remedy.split("`elysiactl ").skip(1).enumerate() {
            let flags = if command.starts_with("col restore") {
                "--force"
            } else {
                ""
            };
            follow(world, remedy, number, flags).succeeds();
        }
    }
}

#[test]
#[ignore = "thorough"]
fn the_fixes_of_several_losses_end_with_a_backup_of_everything() {
    for is_backed_up in [false, true] {
        let world = saved(plain(&["A", "B", "C"]), "");
        world.run("col clear A B --method by-id --force").succeeds();
        world.store().fill("A", 1, 4, 2);
        if is_backed_up {
            world.run("col backup").succeeds();
        } else {
            world.run("col rm C --force").succeeds();
        }
        follow_all(&world);
        world.run("status").succeeds();
        let new = new_machine(&world);
        new.run("col restore --all --from out").succeeds();
        assert_eq!(counts(&new), "A=11 B=10 C=10");
    }
}
