//! A restore leaves out the expired objects that its source hid when the backup began, and no others.

use std::time::Duration;

use elysiactl::sandbox::{Activity, Settings, sample_definition, sample_id};
use serde_json::{Value, json};
use support::program::{Ended, Exit, Moment, World};

use super::{WRITE, back_up};

const HOUR: u64 = 3_600;
const LEFT_OUT: &str = "left out: 6 objects that had expired when the backup began";

fn hiding_schema() -> Value {
    let mut schema = sample_definition("Article");
    schema["objectTtlConfig"] = json!({"enabled": true, "deleteOn": "_lastUpdateTimeUnix",
        "defaultTtl": HOUR, "filterExpiredObjects": true});
    schema
}

fn create(world: &World, schema: &Value) {
    let reply = support::post(world.sandbox.addr(), "/v1/schema", &schema.to_string());
    assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
}

fn empty_server() -> World {
    World::new(Settings {
        ttl_schedule: true,
        ..Settings::default()
    })
}

fn pass_hours(world: &World, hours: u64) {
    world
        .store()
        .advance_clock(Duration::from_secs(hours * HOUR));
}

/// `Article` with six expired objects of seed 1, and four others of seed 2.
fn with_expired(schema: &Value) -> World {
    let world = empty_server();
    create(&world, schema);
    world.store().fill("Article", 6, 4, 1);
    pass_hours(&world, 2);
    world.store().fill("Article", 4, 4, 2);
    world
}

fn drop_collection(world: &World, name: &str) {
    let path = format!("/v1/schema/{name}");
    support::send(world.sandbox.addr(), "DELETE", &path, "");
}

#[track_caller]
fn assert_has_only_unexpired(world: &World, name: &str) {
    let mut expected = Vec::from_iter((0..4).map(|at| sample_id("Article", 2, at)));
    expected.sort();
    let found = world.store().dump(name).into_iter().map(|it| it.id);
    assert_eq!(Vec::from_iter(found), expected);
}

#[track_caller]
fn assert_has_all(world: &World, ended: Ended, name: &str) {
    assert!(!ended.succeeds().has("left out"));
    assert_eq!(world.store().count(name), 10);
}

#[test]
fn hidden_objects_stay_out_and_are_counted() {
    let world = with_expired(&hiding_schema());
    let restore = back_up(&world, "");
    // What has expired since the backup is restored.
    pass_hours(&world, 5);
    drop_collection(&world, "Article");

    let dry_run = world.run(&format!("{restore} --dry-run"));
    dry_run.succeeds().assert_has_words(LEFT_OUT);
    let words = format!("{restore} --verify --resume");
    world.run(&words).succeeds().assert_has_words(LEFT_OUT);
    assert_has_only_unexpired(&world, "Article");

    let writes = world.writes();
    world.run(&words).succeeds();
    assert_eq!(world.writes(), writes);
    let verify = restore.replace("col restore", "col verify") + " --live Article";
    world.run(&verify).succeeds();
    let id = sample_id("Article", 2, 0);
    world.store().put("Article", "", id, None);
    world.run(&verify).exits(Exit::Difference);
}

#[test]
fn a_replace_and_a_merge_revive_no_hidden_object() {
    let world = with_expired(&hiding_schema());
    let restore = back_up(&world, "");
    for flag in ["--replace", "--merge"] {
        let ended = world.run(&format!("{restore} {flag} --verify --force"));
        ended.succeeds().assert_has_words(LEFT_OUT);
        assert_has_only_unexpired(&world, "Article");
    }
}

#[test]
fn the_id_of_a_hidden_object_is_not_missing() {
    let world = with_expired(&hiding_schema());
    let restore = back_up(&world, "");
    let [hidden, alive, unknown] = [1, 2, 3].map(|seed| sample_id("Article", seed, 0));
    for (name, ids, exit) in [
        ("Some", format!("{hidden}\n{alive}"), Exit::Done),
        (
            "More",
            format!("{hidden}\n{alive}\n{unknown}"),
            Exit::Incomplete,
        ),
    ] {
        std::fs::write(world.at("ids.txt"), ids).unwrap();
        let ended = world.run(&format!("{restore} --name {name} --ids @ids.txt"));
        ended
            .exits(exit)
            .assert_has_words("left out: 1 object that");
        assert_eq!(world.store().count(name), 1);
    }
}

#[test]
fn objects_that_the_source_showed_are_restored() {
    let mut schema = hiding_schema();
    schema["objectTtlConfig"]["filterExpiredObjects"] = json!(false);
    let world = with_expired(&schema);
    let restore = back_up(&world, "");
    assert_has_all(&world, world.run(&format!("{restore} --name New")), "New");
}

#[test]
fn a_target_that_would_keep_the_objects_gets_them() {
    let world = with_expired(&hiding_schema());
    let restore = back_up(&world, "");
    let longer = json!({"defaultTtl": 3 * HOUR});
    for (name, settings) in [("Lasting", Value::Null), ("Longer", longer)] {
        let patch = json!({"objectTtlConfig": settings});
        std::fs::write(world.at("patch.json"), patch.to_string()).unwrap();
        let ended = world.run(&format!(
            "{restore} --name {name} --schema-patch patch.json"
        ));
        assert_has_all(&world, ended, name);
    }
}

#[test]
fn a_collection_that_is_referred_to_keeps_its_hidden_objects() {
    let referring = json!({"class": "Review", "vectorizer": "none", "properties": [{"name": "of", "dataType": ["Article"]}]});
    for is_referred_in_source in [true, false] {
        let world = with_expired(&hiding_schema());
        if is_referred_in_source {
            create(&world, &referring);
        }
        let restore = back_up(&world, "");
        if is_referred_in_source {
            drop_collection(&world, "Review");
        } else {
            create(&world, &referring);
        }
        drop_collection(&world, "Article");
        assert_has_all(&world, world.run(&restore), "Article");
    }
}

#[test]
#[ignore = "thorough"]
fn a_resumed_job_leaves_out_the_same_objects() {
    let world = with_expired(&hiding_schema());
    let restore = back_up(&world, "") + " --name New --batch-size 2 --workers 1 --verify";
    world.run_killed(&restore, 2, WRITE, Moment::Before);
    // A new job would now restore every object.
    let referring = json!({"class": "Review", "vectorizer": "none", "properties": [{"name": "of", "dataType": ["New"]}]});
    create(&world, &referring);
    let ended = world.run(&format!("{restore} --resume")).succeeds();
    ended.assert_has_words(LEFT_OUT);
    assert_has_only_unexpired(&world, "New");
}

#[test]
#[ignore = "thorough"]
fn a_drill_restores_every_object_and_a_recovery_only_the_unexpired() {
    let world = with_expired(&hiding_schema());
    back_up(&world, "");
    let drill = world
        .run("backups drill --from out --same-cluster")
        .succeeds();
    assert!(
        drill.has("10 objects") && !drill.has("had expired"),
        "{drill:#?}"
    );

    drop_collection(&world, "Article");
    for _ in 0..2 {
        world
            .run("col restore --from out --all --verify")
            .succeeds();
        assert_has_only_unexpired(&world, "Article");
    }
}

#[test]
#[ignore = "thorough"]
fn an_object_that_was_written_again_after_the_base_has_not_expired() {
    let world = empty_server();
    create(&world, &hiding_schema());
    world.store().fill("Article", 16, 4, 1);
    world.store().fill("Article", 4, 4, 2);
    back_up(&world, "--differential");
    pass_hours(&world, 2);
    // Only the times change.
    world.store().fill("Article", 4, 4, 2);
    let restore = back_up(&world, "--differential");
    assert!(restore.contains("_diff_"), "{restore}");

    let ended = world.run(&format!("{restore} --name New --verify"));
    ended.succeeds().assert_has_words("left out: 16 objects");
    assert_has_only_unexpired(&world, "New");
}

#[test]
#[ignore = "thorough"]
fn a_tenant_from_an_older_archive_is_judged_at_the_time_of_that_backup() {
    let world = empty_server();
    let store = world.store();
    let mut schema = hiding_schema();
    schema["multiTenancyConfig"] = json!({"enabled": true});
    create(&world, &schema);
    for tenant in ["a", "b"] {
        store.add_tenant("Article", tenant, Activity::Hot);
    }
    store.fill("Article", 4, 4, 1);
    pass_hours(&world, 2);
    store.fill("Article", 8, 4, 2);
    back_up(&world, "--skip-inactive");
    store.set_activity("Article", "b", Activity::Cold);
    pass_hours(&world, 2);
    back_up(&world, "--skip-inactive");

    drop_collection(&world, "Article");
    let ended = world.run("col restore --from out --latest Article --verify");
    ended.succeeds().assert_has_words("left out: 8 objects");
    let tenants = store.dump("Article").into_iter().map(|it| it.tenant);
    assert_eq!(Vec::from_iter(tenants), ["b"; 4]);
}
