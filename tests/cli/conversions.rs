//! Copies whose target does not simply get what the source lists.

use std::time::Duration;

use elysiactl::sandbox::{Activity, Dumped, Settings, sample_id};
use serde_json::{Value, json};
use support::post;
use support::program::{Exit, Moment, World};

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const MOVE: &str = "col copy Old New --block-writes --switch-alias Current --drain 1ms --verify";

/// A server with the collection `Old`, which has one object for each of `objects`, and the alias `Current`.
fn world(definition: &Value, objects: &[Value]) -> World {
    let world = World::new(Settings {
        ttl_schedule: true,
        ..Settings::default()
    });
    post(world.sandbox.addr(), "/v1/schema", &definition.to_string());
    for properties in objects {
        let object = json!({"class": "Old", "properties": properties, "vector": [0.5, 1]});
        post(world.sandbox.addr(), "/v1/objects", &object.to_string());
    }
    assert_eq!(world.store().count("Old"), objects.len());
    world.store().add_alias("Current", "Old");
    world
}

fn property(name: &str, kind: &str) -> Value {
    json!({"name": name, "dataType": [kind]})
}

#[test]
#[ignore = "thorough"]
fn a_move_into_other_types_and_a_named_vector_switches_the_alias() {
    let world = world(
        &json!({"class": "Old", "vectorizer": "none", "properties": [property("doc", "uuid"), property("chunk", "number")]}),
        &[json!({"doc": "3f2b8c1e-5a47-4d09-9b6e-0c1d2e3f4a5b", "chunk": 1})],
    );
    let patch = json!({
        "properties": [property("doc", "text"), property("chunk", "int")],
        "vectorConfig": {"default": {"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"}},
        "vectorizer": null, "vectorIndexType": null, "vectorIndexConfig": null,
    });
    std::fs::write(world.at("patch.json"), patch.to_string()).unwrap();
    world
        .run(&format!("{MOVE} --schema-patch patch.json"))
        .succeeds();
    assert_eq!(world.store().count("New"), 1);
    assert_eq!(world.store().aliases()["Current"], "New");
}

#[test]
#[ignore = "thorough"]
fn a_copy_leaves_out_expired_objects_and_counts_them() {
    let lifetime =
        json!({"enabled": true, "deleteOn": "ends", "defaultTtl": 0, "filterExpiredObjects": true});
    let definition = json!({"class": "Old", "vectorizer": "none", "properties": [property("ends", "date")], "objectTtlConfig": lifetime});
    let ends = |year: u32| json!({"ends": format!("{year}-01-01T00:00:00Z")});
    for words in ["col copy Old New --verify", MOVE] {
        let world = world(
            &definition,
            &[ends(2001), ends(2002), ends(2999), json!({})],
        );
        let ended = world.run(words).succeeds();
        assert!(ended.stderr.contains("2 expired objects"), "{ended:#?}");
        assert!(!ended.stderr.contains("warning"), "{ended:#?}");
        assert_eq!(world.store().count("New"), 2);
    }
}

/// Requires that a tenant of `Shops` has exactly the objects of a collection.
#[track_caller]
fn assert_is_tenant(world: &World, collection: &str, tenant: &str) {
    let mut found = world.store().dump("Shops");
    found.retain(|object| object.tenant == tenant);
    let moved = |object| Dumped {
        tenant: tenant.to_owned(),
        ..object
    };
    let expected = world.store().dump(collection).into_iter().map(moved);
    assert!(found == expected.collect::<Vec<_>>(), "{tenant} differs");
}

#[test]
#[ignore = "thorough"]
fn collections_and_archives_become_tenants_also_after_a_kill() {
    let world = World::with_objects(120);
    world.store().fill("Other", 50, 4, 2);
    for format in ["json", "parquet"] {
        let backup = format!("col backup Other -o {format} --format {format} --batch-size 10");
        world.run(&backup).succeeds();
    }
    for (words, collection, tenant) in [
        ("copy Article Shops --workers 4", "Article", "a"),
        ("copy Other Shops --merge", "Other", "b"),
        (
            "restore --from json latest --name Shops --merge",
            "Other",
            "c",
        ),
        (
            "restore --from parquet latest --name Shops --merge",
            "Other",
            "d",
        ),
    ] {
        let words =
            format!("col {words} --tenant-for-all {tenant} --force --verify --batch-size 10");
        world.run(&format!("{words} --dry-run")).succeeds();
        let killed = world.run_killed(&words, 3, BATCH, Moment::After);
        assert!(killed.signal.is_some(), "{killed:#?}");
        let job = world.unfinished().unwrap();
        let ended = world.run(&format!("jobs resume {job}")).succeeds();
        assert!(!ended.stderr.contains("added to"), "{ended:#?}");
        assert_is_tenant(&world, collection, tenant);
    }
    assert_eq!(world.store().count("Shops"), 270);
    let words = "col restore --from json latest --name New --tenant-for-all e --verify";
    world.run(words).succeeds();
    assert_eq!(world.store().tenants("New")["e"], Activity::Hot);
    assert_eq!(world.store().count("New"), 50);
}

#[test]
#[ignore = "thorough"]
fn a_move_into_a_new_tenant_follows_every_change_and_leaves_other_tenants_alone() {
    let world = World::with_objects(60);
    world.store().fill("Other", 20, 4, 2);
    world
        .run("col copy Other Shops --tenant-for-all other")
        .succeeds();
    let store = world.store().clone();
    store.advance_clock(Duration::from_mins(10));
    world.at_request(1, ("PUT", "/v1/schema/Article/shards/"), move || {
        for position in 0..20 {
            store.put("Article", "", sample_id("Article", 1, position), None);
        }
        store.fill("Article", 9, 4, 3);
    });
    let words = "col copy Article Shops --tenant-for-all new --merge --force --block-writes --verify \
        --switch-alias Current --drain 1ms";
    world.run(words).succeeds();
    assert_eq!(world.store().count("Shops"), 69);
    assert_is_tenant(&world, "Article", "new");
    assert_is_tenant(&world, "Other", "other");
    assert_eq!(world.store().aliases()["Current"], "Shops");

    // The tenant exists now, so the job cannot tell whose objects it holds.
    let kept = sample_id("Article", 3, 0);
    world.store().put("Article", "", kept, None);
    let again = "col copy Article Shops --tenant-for-all new --merge --force --catch-up";
    world.run(again).exits(Exit::Incomplete);
    assert!(world.store().object("Shops", "new", kept).is_some());
}

#[test]
fn objects_and_definitions_that_disagree_about_tenants_are_refused_before_any_write() {
    let world = crate::blocked::with_tenants();
    world.store().fill("Plain", 5, 4, 1);
    world.run("col backup Article -o out").succeeds();
    for (name, is_enabled) in [("on.json", true), ("off.json", false)] {
        let patch = json!({"multiTenancyConfig": {"enabled": is_enabled}});
        std::fs::write(world.at(name), patch.to_string()).unwrap();
    }
    for (words, code, message) in [
        (
            "copy Plain New --schema-patch on.json",
            Exit::Incompatible,
            "--tenant-for-all",
        ),
        (
            "copy Article New --schema-patch off.json",
            Exit::Incompatible,
            "no tenants",
        ),
        (
            "copy Plain New --tenant-for-all a/b",
            Exit::Usage,
            "not a valid",
        ),
        (
            "copy Article New --tenant-for-all a",
            Exit::Usage,
            "has tenants",
        ),
        (
            "restore --from out latest --name New --tenant-for-all a",
            Exit::Usage,
            "has tenants",
        ),
    ] {
        let ended = world.run(&format!("col {words}")).exits(code);
        assert!(ended.stderr.contains(message), "{ended:#?}");
    }
    assert_eq!(world.writes(), [""; 0]);
}
