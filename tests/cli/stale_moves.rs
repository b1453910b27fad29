//! A move that is continued or repeated later, when others have changed its alias, its target or its source.

use std::time::Duration;

use elysiactl::sandbox::{Activity, Object};
use support::program::{Exit, Moment, World};

use crate::copies::empty;

const SHARDS: (&str, &str) = ("PUT", "/v1/schema/Article/shards/");
const ALIAS: (&str, &str) = ("PUT", "/v1/aliases/");
const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const PATCH: (&str, &str) = ("PATCH", "/v1/objects/Copy/");
const COPY: &str = "col copy Article Copy --batch-size 10 --workers 1 --resume";

#[test]
#[ignore = "thorough"]
fn an_alias_that_another_move_has_switched_is_not_taken_back() {
    for flag in ["--block-writes", "--catch-up"] {
        let world = World::with_objects(30);
        let store = world.store().clone();
        store.fill("Third", 5, 4, 1);
        store.add_alias("Current", "Article");
        world.at_request(2, BATCH, move || store.add_alias("Current", "Third"));
        world
            .run(&format!("{COPY} {flag} --switch-alias Current"))
            .exits(Exit::Mismatch);
        assert!(world.store().read_only_shards("Article").is_empty());
        let job = world.unfinished().unwrap();
        let writes = world.writes();
        let ended = world
            .run(&format!("jobs resume {job}"))
            .exits(Exit::Mismatch);
        assert!(ended.stderr.contains("now leads to `Third`"), "{ended:#?}");
        assert_eq!(world.writes(), writes);
        world.run(&format!("jobs cancel {job}")).succeeds();
        assert_eq!(world.store().aliases()["Current"], "Third");
    }
}

#[test]
#[ignore = "thorough"]
fn a_move_writes_nothing_once_somebody_else_has_switched_its_alias() {
    for flag in ["--block-writes", "--catch-up"] {
        let world = World::with_objects(30);
        let words = format!("{COPY} {flag} --switch-alias Current");
        world.run_killed(&words, 2, BATCH, Moment::After);
        world.store().add_alias("Current", "Copy");
        let before = world.store().dump("Copy");
        let ended = world.run(&words).exits(Exit::Mismatch);
        assert!(
            ended.stderr.contains("`Copy` was not changed"),
            "{ended:#?}"
        );
        assert!(
            ended.stderr.contains("point the alias back to `Article`"),
            "{ended:#?}"
        );
        assert!(world.store().dump("Copy") == before);

        world.store().add_alias("Current", "Article");
        world.run(&words).succeeds();
        world.assert_equal("Article", "Copy");
    }
}

#[test]
#[ignore = "thorough"]
fn writes_to_the_target_of_an_interrupted_move_are_undone_only_on_request() {
    let world = World::with_objects(30);
    let words = format!("{COPY} --block-writes");
    // A long pause alone does not stop the second run.
    for (number, kind) in [(2, BATCH), (1, SHARDS)] {
        let ended = world.run_killed(&words, number, kind, Moment::After);
        assert!(ended.signal.is_some(), "{ended:#?}");
        world.store().advance_clock(Duration::from_hours(1));
    }
    world.store().fill("Copy", 3, 4, 9);
    for flag in ["--dry-run", "", ""] {
        let ended = world.run(&format!("{words} {flag}")).exits(Exit::Mismatch);
        assert!(
            ended.stderr.contains("others have written 3 objects"),
            "{ended:#?}"
        );
        assert_eq!(world.store().count("Copy"), 33);
    }
    world.run(&format!("{words} --moved")).succeeds();
    world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn a_nudge_that_is_undone_after_a_long_pause_is_no_write_of_others() {
    for flag in ["--catch-up", "--sync"] {
        for has_other_writer in [false, true] {
            let world = World::with_objects(30);
            let words = format!("{COPY} {flag}");
            // The second attempt sends the interrupted batch with nudged vectors.
            for number in [3, 1] {
                world.run_killed(&words, number, BATCH, Moment::After);
            }
            let source = world.store().dump("Article");
            assert!(
                world
                    .store()
                    .dump("Copy")
                    .iter()
                    .any(|object| !source.contains(object))
            );
            world.store().advance_clock(Duration::from_hours(1));
            if has_other_writer {
                world.store().fill("Copy", 1, 4, 9);
                let before = world.store().dump("Copy");
                for _ in 0..2 {
                    world
                        .run(&words)
                        .exits(Exit::Mismatch)
                        .assert_says("others have written");
                }
                assert!(world.store().dump("Copy") == before);
                let job = world.unfinished().unwrap();
                world.run(&format!("jobs cancel {job} --force")).succeeds();
                let mut left = world.store().dump("Copy");
                left.retain(|object| !source.contains(object));
                assert_eq!(left.len(), 1, "only the other writer's object differs");
            } else {
                world.run(&words).succeeds();
                world.assert_equal("Article", "Copy");
            }
        }
    }
}

#[test]
fn a_killed_or_refused_attempt_after_a_nudge_causes_no_false_alarm() {
    for (flag, is_killed) in [
        ("--sync", true),
        ("--catch-up", true),
        ("--catch-up", false),
    ] {
        let world = World::with_objects(30);
        let words = format!("{COPY} {flag}");
        for number in [3, 1] {
            world.run_killed(&words, number, BATCH, Moment::After);
        }
        world.store().advance_clock(Duration::from_hours(1));
        if is_killed {
            let ended = world.run_killed(&words, 1, PATCH, Moment::After);
            assert!(ended.signal.is_some(), "{ended:#?}");
        } else {
            world
                .run(&format!("{words} --switch-alias Article"))
                .exits(Exit::TargetRefused);
        }
        world.store().advance_clock(Duration::from_hours(1));
        world.run(&words).succeeds();
        world.assert_equal("Article", "Copy");
    }
}

#[test]
fn an_attempt_that_dies_while_it_undoes_nudges_hides_no_new_object_of_others() {
    let world = World::with_objects(30);
    let words = format!("{COPY} --catch-up");
    for number in [3, 1] {
        world.run_killed(&words, number, BATCH, Moment::After);
    }
    world.store().advance_clock(Duration::from_hours(1));
    let ended = world.run_killed(&words, 1, PATCH, Moment::After);
    assert!(ended.signal.is_some(), "{ended:#?}");
    world.store().fill("Copy", 1, 4, 9);
    let before = world.store().dump("Copy");
    let ended = world.run(&words).exits(Exit::Mismatch);
    ended.assert_says("others have written 1 object");
    assert!(world.store().dump("Copy") == before);
}

#[test]
fn a_later_change_of_a_nudged_object_is_a_write_of_others() {
    let world = World::with_objects(30);
    let store = world.store();
    let words = format!("{COPY} --catch-up");
    for number in [3, 1] {
        world.run_killed(&words, number, BATCH, Moment::After);
    }
    let source = store.dump("Article");
    let mut nudged = store.dump("Copy");
    nudged.retain(|object| !source.contains(object));
    let id = nudged[0].id;
    store.advance_clock(Duration::from_hours(1));
    let ended = world.run_killed(&words, 1, PATCH, Moment::After);
    assert!(ended.signal.is_some(), "{ended:#?}");

    store.advance_clock(Duration::from_hours(1));
    let mut object = Object::clone(&store.object("Copy", "", id).unwrap());
    object.updated += 3_600_000;
    store.put("Copy", "", id, Some(object));
    let ended = world.run(&words).exits(Exit::Mismatch);
    ended.assert_says("others have written 1 object");
}

#[test]
fn a_refused_attempt_hides_no_later_write_of_others() {
    let world = World::with_objects(30);
    let words = format!("{COPY} --catch-up");
    for number in [3, 1] {
        world.run_killed(&words, number, BATCH, Moment::After);
    }
    world.store().advance_clock(Duration::from_hours(1));
    world
        .run(&format!("{words} --switch-alias Article"))
        .exits(Exit::TargetRefused);
    world.store().fill("Copy", 1, 4, 9);
    let written = world.store().count("Copy");
    world
        .run(&words)
        .exits(Exit::Mismatch)
        .assert_says("others have written");
    assert_eq!(world.store().count("Copy"), written);
}

#[test]
#[ignore = "thorough"]
fn a_job_that_has_left_its_source_blocked_is_kept_and_succeeds_again_only_while_the_block_lasts() {
    let world = World::with_objects(10);
    let words = format!("{COPY} --block-writes --leave-blocked");
    world.run(&words).succeeds();
    world
        .run("jobs prune --older-than 0s")
        .exits(Exit::Mismatch);
    world.run(&words).succeeds();
    let other = world
        .run("col backup Article --block-writes --state-dir other")
        .succeeds();
    assert!(
        other.stderr.contains("already has read-only shards"),
        "{other:#?}"
    );
    world
        .run(&format!("jobs cancel {}", world.jobs()[0].job))
        .succeeds();
    world.run(&words).exits(Exit::Mismatch);
    world.run("jobs prune --older-than 0s").succeeds();
}

#[test]
#[ignore = "thorough"]
fn cancel_allows_writes_to_every_source_even_if_it_cannot_record_that() {
    let world = World::with_objects(10);
    world.store().fill("Author", 10, 4, 1);
    world
        .run("col copy Article Author --to : --name-suffix Next --block-writes --leave-blocked")
        .succeeds();
    let job = world.jobs()[0].job.to_string();
    let folder = world.state_dir().join("jobs").join(&job);
    std::fs::create_dir(folder.join("obligations.json.tmp")).unwrap();
    let ended = world.run(&format!("jobs cancel {job}")).exits(Exit::Failed);
    assert!(
        ended.stderr.contains("writes are allowed again"),
        "{ended:#?}"
    );
    for name in ["Article", "Author"] {
        assert!(world.store().read_only_shards(name).is_empty(), "{name}");
    }
}

#[test]
fn an_alias_is_not_switched_if_selected_ids_are_missing() {
    for flag in ["--block-writes", "--catch-up"] {
        let world = World::with_objects(10);
        world.store().add_alias("Current", "Article");
        let ids = format!(
            "{}\n{}\n",
            world.store().dump("Article")[0].id,
            uuid::Uuid::from_u128(7)
        );
        std::fs::write(world.path().join("ids"), ids).unwrap();
        let ended = world
            .run(&format!("{COPY} {flag} --switch-alias Current --ids @ids"))
            .exits(Exit::Incomplete);
        assert!(
            ended.stderr.contains("the alias was not changed"),
            "{ended:#?}"
        );
        assert_eq!(world.store().aliases()["Current"], "Article");
    }
}

#[test]
#[ignore = "thorough"]
fn a_block_that_is_lost_after_the_switch_makes_the_move_incomplete() {
    let words = format!("{COPY} --block-writes --switch-alias Current --drain 1ms");
    for (killed, code) in [
        (None, Exit::Incomplete),
        (Some(Moment::After), Exit::Incomplete),
        (Some(Moment::Before), Exit::Done),
    ] {
        let world = World::with_objects(10);
        let store = world.store().clone();
        store.add_alias("Current", "Article");
        let restart = move || store.set_read_only("Article", false);
        match killed {
            Some(moment) => {
                world.run_killed(&words, 1, ALIAS, moment);
                restart();
            }
            None => world.at_request(1, ALIAS, restart),
        }
        let ended = world.run(&words).exits(code);
        assert_eq!(
            ended.stderr.contains("may be only in the source"),
            code == Exit::Incomplete,
            "{ended:#?}"
        );
        assert_eq!(world.store().aliases()["Current"], "Copy");
    }
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_is_created_or_deactivated_after_the_switch_makes_the_move_incomplete() {
    for tenant in ["new", "amber"] {
        let world = crate::blocked::with_tenants();
        let store = world.store().clone();
        store.add_alias("Current", "Article");
        world.at_request(1, ALIAS, move || match tenant {
            "new" => store.add_tenant("Article", tenant, Activity::Hot),
            _ => store.set_activity("Article", tenant, Activity::Cold),
        });
        let ended = world
            .run(&format!(
                "{COPY} --block-writes --switch-alias Current --drain 1ms"
            ))
            .exits(Exit::Incomplete);
        assert!(
            ended.stderr.contains(&format!("tenant `{tenant}`")),
            "{ended:#?}"
        );
    }
}

#[test]
#[ignore = "thorough"]
fn cancel_says_whether_applications_use_the_target() {
    for (moment, words) in [
        (Moment::Before, "partly copied"),
        (Moment::After, "`Copy` is kept and in use"),
    ] {
        let world = World::with_objects(10);
        world.store().add_alias("Current", "Article");
        world.run_killed(
            &format!("{COPY} --block-writes --switch-alias Current --drain 1ms"),
            1,
            ALIAS,
            moment,
        );
        let ended = world
            .run(&format!("jobs cancel {}", world.unfinished().unwrap()))
            .succeeds();
        assert!(ended.stderr.contains(words), "{ended:#?}");
    }
}

#[test]
#[ignore = "thorough"]
fn an_interrupted_move_stops_at_once_if_somebody_has_pointed_an_alias_at_its_target() {
    let world = World::with_objects(30);
    let words = format!("{COPY} --block-writes");
    world.run_killed(&words, 2, BATCH, Moment::After);
    world.store().add_alias("ByHand", "Copy");
    world.store().fill("Copy", 3, 4, 9);
    let before = world.store().dump("Copy");
    let ended = world.run(&words).exits(Exit::Mismatch);
    assert!(ended.stderr.contains("alias `ByHand`"), "{ended:#?}");
    assert!(world.store().dump("Copy") == before);
    world.run(&format!("{words} --moved")).succeeds();
    world.assert_equal("Article", "Copy");
}

#[test]
#[ignore = "thorough"]
fn an_alias_with_the_name_of_one_of_the_source_stops_a_move_unless_the_job_has_copied_it() {
    for is_by_hand in [true, false] {
        let world = World::with_objects(30);
        let other = empty();
        world.store().add_alias("News", "Article");
        let words = format!(
            "col copy Article Article --target-url {} --batch-size 10 --workers 1 --block-writes --resume",
            other.sandbox.url()
        );
        let (number, request) = if is_by_hand {
            (2, BATCH)
        } else {
            (1, ("POST", "/v1/aliases"))
        };
        let ended = other.kill_command(world.command(&words), number, request, Moment::After);
        assert!(ended.signal.is_some(), "{ended:#?}");
        if is_by_hand {
            other.store().add_alias("News", "Article");
        }
        assert_eq!(other.store().aliases()["News"], "Article");
        world.run(&words).exits(if is_by_hand {
            Exit::Mismatch
        } else {
            Exit::Done
        });
    }
}
