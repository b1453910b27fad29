//! One tenant becomes a collection, or gets another name.

use std::time::Duration;

use elysiactl::sandbox::Activity;
use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

use super::{BATCH, VERBS, id, patched, property, put, refused, values, world, write};

fn plant(number: u128, crop: &str, tenant: &str) -> Value {
    json!({"id": id(number).to_string(), "properties": {"crop": crop}, "vector": [1, 0], "tenant": tenant})
}

fn plots() -> World {
    let tenancy = json!({"enabled": true, "autoTenantCreation": true});
    let schema = json!({"multiTenancyConfig": tenancy, "properties": [property("crop", "text")]});
    let objects = [
        (1, "leek", "east"),
        (2, "kale", "east"),
        (1, "corn", "west"),
        (3, "bean", "above"),
    ];
    world(
        schema,
        objects
            .map(|(number, crop, tenant)| plant(number, crop, tenant))
            .into_iter()
            .collect(),
    )
}

fn single() -> Value {
    json!({"multiTenancyConfig": {"enabled": false}})
}

/// Each object as `tenant:crop`.
fn crops(world: &World, collection: &str) -> String {
    let objects = world.store().dump(collection);
    let crops = values(world, collection, "crop");
    let each = objects.iter().zip(crops.as_array().unwrap());
    Vec::from_iter(each.map(|(it, crop)| format!("{}:{}", it.tenant, crop.as_str().unwrap())))
        .join(" ")
}

#[test]
#[ignore = "thorough"]
fn one_tenant_becomes_a_collection_and_two_are_refused() {
    let world = plots();
    for verb in VERBS {
        patched(&world, &format!("{verb} --tenant east --verify"), &single()).succeeds();
        assert_eq!(crops(&world, "New"), ":leek :kale");
        assert_eq!(
            world.store().definition("New").unwrap()["multiTenancyConfig"]["enabled"],
            false
        );
        refused(
            &world,
            verb,
            &single(),
            Exit::Incompatible,
            "name exactly one tenant with --tenant",
        );
        patched(
            &world,
            &format!("{verb} --tenant east --tenant west"),
            &single(),
        );
        assert_eq!(world.store().definition("New"), None);
        assert_ne!(
            patched(&world, &format!("{verb} --tenant eats"), &single()).code,
            Some(0)
        );
        assert_eq!(world.store().definition("New"), None);
    }
}

#[test]
#[ignore = "thorough"]
fn a_tenant_gets_another_name_and_the_others_stay_as_they_are() {
    for verb in &VERBS[1..] {
        let world = plots();
        let words = verb.replace("New", "Old");
        world
            .run(&format!(
                "{words} --tenant east --tenant-for-all north --merge --force --verify"
            ))
            .succeeds();
        assert_eq!(
            crops(&world, "Old"),
            "above:bean east:leek east:kale north:leek north:kale west:corn"
        );
    }
    let world = plots();
    world
        .run("col copy Old New --tenant east --tenant-for-all west --verify")
        .succeeds();
    world
        .run("col copy Old New --tenant west --tenant-for-all east --merge --force --verify")
        .succeeds();
    assert_eq!(crops(&world, "New"), "east:corn west:leek west:kale");
    let ended = world.run("col copy Old Old --tenant east --tenant-for-all north --merge --force");
    ended
        .exits(Exit::Usage)
        .assert_has("restore it with --tenant, --tenant-for-all and --merge");
}

#[test]
fn an_inactive_tenant_is_moved_also_after_a_kill_and_stays_inactive() {
    let world = plots();
    world.store().set_activity("Old", "east", Activity::Cold);
    let words = "col copy Old New --tenant east --tenant-for-all north --activate-tenants --verify --batch-size 1";
    assert!(
        world
            .run_killed(words, 2, BATCH, Moment::After)
            .signal
            .is_some()
    );
    world.run(&format!("{words} --resume")).succeeds();
    assert_eq!(crops(&world, "New"), "north:leek north:kale");
    assert_eq!(world.store().tenants("Old")["east"], Activity::Cold);
}

#[test]
#[ignore = "thorough"]
fn a_live_migration_of_one_tenant_follows_its_changes_and_no_others() {
    let world = plots();
    write(&world, "patch.json", &single());
    let words = "col copy Old New --tenant east --schema-patch patch.json --block-writes --verify";
    let running = world.start_held(words, 1, BATCH);
    world.store().advance_clock(Duration::from_mins(10));
    world.store().put("Old", "east", id(1), None);
    put(world.sandbox.addr(), plant(5, "pea", "east"));
    put(world.sandbox.addr(), plant(6, "rye", "west"));
    world.sandbox.faults().release();
    running.wait().succeeds();
    assert_eq!(crops(&world, "New"), ":kale :pea");
}
