//! A server that has no memory mappings left for another active tenant.

use std::time::{Duration, Instant};

use elysiactl::sandbox::{Activity, Fault, Rule, When, sample_definition};
use support::program::{Exit, World};

/// The words of Weaviate 1.39.0.
const NO_ROOM: &str = r#"{"error":[{"message":"updating db: TYPE_UPDATE_TENANT: memory pressure: cannot init shard: not enough memory mappings"}]}"#;

/// A server on which each of these collections has one inactive tenant with three objects.
fn world_with(collections: &[&str]) -> World {
    let world = World::with_objects(0);
    for name in collections {
        let store = world.store();
        let mut definition = sample_definition(name);
        definition["multiTenancyConfig"] = serde_json::json!({"enabled": true});
        store.create(&definition).unwrap();
        store.add_tenant(name, "a", Activity::Hot);
        store.fill(name, 3, 4, 1);
        store.set_activity(name, "a", Activity::Cold);
    }
    world
}

fn refuse(world: &World, method: &str, path: &str, when: When) -> usize {
    let refusal = Fault::Status {
        status: 422,
        retry_after: None,
        body: NO_ROOM.to_owned(),
    };
    world
        .sandbox
        .faults()
        .add(Rule::new(method, path, when, refusal))
}

#[test]
fn a_refused_activation_is_waited_for() {
    let world = world_with(&["Doc"]);
    let rules = [
        ("PUT", "/v1/schema/Doc/tenants"),
        ("POST", "/v1/schema/Copy/tenants"),
    ];
    let rules = rules.map(|(method, path)| refuse(&world, method, path, When::Nth(1..=2)));
    world
        .run("col backup Doc -o out --activate-tenants")
        .succeeds();
    world
        .run("col restore latest --from out --name Copy")
        .succeeds();
    assert_eq!(rules.map(|it| world.sandbox.faults().struck(it)), [2, 2]);
    assert_eq!(world.store().count("Copy"), 3);
    assert_eq!(world.store().tenants("Copy"), world.store().tenants("Doc"));
}

#[test]
#[ignore = "thorough"]
fn a_refusal_slows_the_command_down_and_a_lasting_one_names_the_setting() {
    let world = world_with(&["Doc", "Note"]);
    let backup = "col backup Doc Note -o out --activate-tenants";
    refuse(&world, "PUT", "/v1/schema/", When::Nth(1..=1));
    let start = Instant::now();
    world.run(backup).succeeds();
    assert!(start.elapsed() > Duration::from_millis(1_900));

    refuse(&world, "PUT", "/v1/schema/", When::Always);
    let ended = world
        .run("col backup Doc -o out --activate-tenants --retry-for 1s")
        .exits(Exit::Exhausted);
    assert!(ended.stderr.contains("vm.max_map_count"), "{ended:#?}");
}
