//! A server that limits the number of its objects, and counts overwrites as new ones.

use elysiactl::sandbox::{Settings, UsageLimits};
use serde_json::json;
use support::program::{Exit, Moment, World};

use super::{WRITE, back_up, has_title, import};

/// `Article` with 20 objects, on a server with room for `limit`.
fn limited(limit: usize) -> World {
    let usage_limits = UsageLimits {
        objects: Some(limit),
        ..UsageLimits::default()
    };
    let store = World::with_objects(20).store().clone();
    World::over(
        Settings {
            usage_limits,
            ..Settings::default()
        },
        store,
    )
}

fn spoil(world: &World, numbers: std::ops::Range<usize>) {
    numbers.for_each(|at| import(world, "", &[at], &json!({"title": "spoilt"})));
}

#[test]
#[ignore = "thorough"]
fn a_replace_makes_room_with_the_objects_that_its_plan_has_counted() {
    for transport in ["rest", "grpc"] {
        let world = limited(25);
        let expected = world.store().dump("Article");
        let restore = back_up(&world, "");
        spoil(&world, 8..25);
        let ended = world.run(&format!(
            "{restore} --replace --force --transport {transport}"
        ));
        ended.succeeds().assert_has_words("deleted: 5 objects");
        assert!(world.store().dump("Article") == expected);
        support::assert_findable(world.store(), "Article", "the replacement");
    }
}

#[test]
#[ignore = "thorough"]
fn a_replace_at_the_limit_keeps_an_object_that_is_newer_than_its_plan() {
    let world = limited(25);
    let restore = back_up(&world, "") + " --replace --force --resume";
    spoil(&world, 8..24);
    world.run_killed(&restore, 1, WRITE, Moment::Before);
    import(&world, "", &[99], &json!({"title": "later"}));
    world
        .run(&restore)
        .exits(Exit::Incomplete)
        .assert_has_words("not deleted: 1 object");
    assert!(has_title(world.store(), 99, "later") && world.store().count("Article") == 21);
}

#[test]
fn a_merge_that_meets_the_limit_within_its_first_batch_does_not_deny_its_writes() {
    let world = limited(24);
    let restore = back_up(&world, "--workers 1");
    world.run("col clear Article --force").succeeds();
    spoil(&world, 100..112);
    let ended = world
        .run(&format!("{restore} --merge --force --workers 1"))
        .exits(Exit::TargetRefused);
    assert!(world.store().count("Article") > 12);
    assert!(!ended.stderr.contains("nothing was written"), "{ended:#?}");
    assert!(world.unfinished().is_some());
}
