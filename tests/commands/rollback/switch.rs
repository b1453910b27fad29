//! `--switch-alias` shows applications the old collection or the whole new one.

use elysiactl::sandbox::{Activity, ObjectFault, sample_id};
use support::program::{Exit, Moment, World};

use super::{WRITE, back_up, run_curl, with_tenants};

fn switch(world: &World) -> String {
    world.store().add_alias("Live", "Article");
    back_up(world, "--activate-tenants") + " --name Back --switch-alias Live"
}

fn aliased(world: &World) -> String {
    world.store().aliases()["Live"].clone()
}

#[test]
#[ignore = "thorough"]
fn the_alias_moves_after_a_question_and_the_printed_request_returns() {
    let world = with_tenants();
    world.store().set_activity("Article", "b", Activity::Cold);
    let expected = world.store().dump("Article");
    let restore = switch(&world);
    world.store().set_activity("Article", "b", Activity::Hot);
    world.store().fill("Article", 5, 4, 2);
    world
        .run(&restore)
        .exits(Exit::Declined)
        .assert_has_words("later writes, and references from other collections, stay with it");
    world.run(&format!("{restore} --dry-run")).succeeds();
    assert_eq!(world.store().collections(), ["Article"]);

    let restore = restore + " --force --resume";
    let ended = world.run(&restore).succeeds();
    assert!(aliased(&world) == "Back" && world.store().dump("Back") == expected);
    assert_eq!(world.store().tenants("Back")["b"], Activity::Hot);
    assert_eq!(world.store().count("Article"), 35);
    world.run(&restore).succeeds();
    world
        .run("col restore --from out --latest --replace --force")
        .exits(Exit::Usage)
        .assert_has_words("now leads to `Back`");

    run_curl(&world, &ended);
    assert_eq!(aliased(&world), "Article");
    world.run(&restore).exits(Exit::Mismatch);
}

#[test]
#[ignore = "thorough"]
fn no_alias_moves_if_one_collection_is_incomplete() {
    let world = World::with_objects(10);
    world.store().fill("Author", 5, 4, 1);
    world.store().add_alias("Live", "Article");
    world.store().add_alias("Writer", "Author");
    world.run("col backup --all -o out").succeeds();
    let restore = "col restore --from out --latest --force --switch-alias Live=Article,Writer=Author --name-suffix";
    world.sandbox.faults().fail_object(
        sample_id("Author", 1, 2),
        ObjectFault::Says("invalid object"),
    );
    world
        .run(&format!("{restore} 1"))
        .exits(Exit::Incomplete)
        .assert_has_words("alias `Live` was not changed");
    assert!(world.store().aliases().values().eq(["Article", "Author"]));
    world.sandbox.faults().clear();
    world.run(&format!("{restore} 2")).succeeds();
    assert!(world.store().aliases().values().eq(["Article2", "Author2"]));
}

#[test]
fn an_alias_that_somebody_has_moved_is_left_alone() {
    let world = World::with_objects(10);
    let restore = switch(&world);
    let store = world.store().clone();
    store.fill("Third", 1, 4, 1);
    world.at_request(1, WRITE, move || store.add_alias("Live", "Third"));
    world
        .run(&format!("{restore} --force"))
        .exits(Exit::Mismatch);
    assert_eq!(aliased(&world), "Third");
}

#[test]
#[ignore = "thorough"]
fn a_restart_does_not_delete_what_applications_use() {
    let world = World::with_objects(10);
    let restore = switch(&world) + " --force";
    world.run_killed(&restore, 1, ("PUT", "/v1/aliases"), Moment::After);
    world.store().fill("Back", 5, 4, 2);
    world
        .run(&format!("{restore} --restart"))
        .exits(Exit::TargetRefused);
    world.run(&format!("{restore} --resume")).succeeds();
    assert_eq!(world.store().count("Live"), 15);
}

#[test]
#[ignore = "thorough"]
fn a_collection_that_somebody_has_put_behind_the_alias_is_neither_overwritten_nor_deleted() {
    let world = World::with_objects(30);
    let restore = switch(&world) + " --force --batch-size 10";
    world.run_killed(&restore, 2, WRITE, Moment::After);
    world.store().add_alias("Live", "Back");
    let before = world.store().dump("Back");
    let writes = world.writes();
    for flags in ["--resume", "--resume --dry-run"] {
        let ended = world
            .run(&format!("{restore} {flags}"))
            .exits(Exit::Mismatch);
        ended.assert_has_words("point the alias back to `Article`");
    }
    let ended = world
        .run(&format!("{restore} --restart"))
        .exits(Exit::Mismatch);
    ended.assert_has_words("a restart would delete it");
    assert!(world.store().dump("Back") == before && world.writes() == writes);

    world.store().add_alias("Live", "Article");
    world.run(&format!("{restore} --resume")).succeeds();
    world.assert_equal("Article", "Back");
    assert_eq!(aliased(&world), "Back");
}

#[test]
#[ignore = "thorough"]
fn what_would_show_a_partial_result_is_refused() {
    let world = with_tenants();
    let restore = switch(&world) + " --force";
    for flags in [
        "--skip-data",
        "--skip-vectors",
        "--where views>5",
        "--tenant a",
        "--no-wait-for-index",
        "--merge",
        "--replace",
    ] {
        world.run(&format!("{restore} {flags}")).exits(Exit::Usage);
    }
    world
        .run(&restore.replace("Live", "Liv"))
        .exits(Exit::NotFound)
        .assert_has_words("are: Live");
    assert!(
        !world
            .run(&restore.replace("Back", "Article"))
            .exits(Exit::TargetRefused)
            .stderr
            .contains("--merge")
    );
    world.store().add_alias("Live", "Back");
    world.run(&restore).exits(Exit::Usage);
    assert_eq!(world.store().collections(), ["Article"]);
}

#[test]
#[ignore = "thorough"]
fn the_tenants_in_use_are_activated_also_if_somebody_else_moves_the_alias_first() {
    let world = with_tenants();
    let store = world.store().clone();
    store.set_activity("Article", "b", Activity::Cold);
    let restore = switch(&world) + " --force";
    store.set_activity("Article", "b", Activity::Hot);
    world.at_request(1, WRITE, move || store.add_alias("Live", "Back"));
    world.run(&restore).succeeds();
    assert_eq!(world.store().tenants("Back")["b"], Activity::Hot);
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_applications_deactivate_after_the_switch_stays_inactive() {
    let world = with_tenants();
    let restore = switch(&world) + " --force --resume";
    world.run_killed(&restore, 1, ("PUT", "/v1/aliases"), Moment::After);
    assert!(aliased(&world) == "Back" && world.unfinished().is_some());
    world.store().set_activity("Back", "c", Activity::Cold);
    world.run(&restore).succeeds();
    assert_eq!(world.store().tenants("Back")["c"], Activity::Cold);
}

#[test]
#[ignore = "thorough"]
fn nobody_can_vouch_for_a_foreign_target_with_an_inactive_tenant() {
    let world = with_tenants();
    let restore = switch(&world) + " --force --resume";
    world.run_killed(&restore, 1, WRITE, Moment::Before);
    world.store().fill("Back", 3, 4, 2);
    for tenant in ["a", "b", "c"] {
        world.store().set_activity("Back", tenant, Activity::Cold);
    }
    let foreign = world.store().dump("Back");
    let refused = world
        .run(&format!("{restore} --moved"))
        .exits(Exit::Mismatch);
    refused.assert_has_words("holds objects that do not belong to the job");
    let states = world.store().tenants("Back");
    assert!(states.values().all(|it| *it == Activity::Cold));
    assert!(world.store().dump("Back") == foreign);
}
