//! With `activate_every`, one nightly command reads the inactive tenants that may have changed, and no others.

use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use elysiactl::sandbox::Activity::{Cold, Hot};
use elysiactl::sandbox::sample_definition;
use support::budget;
use support::program::{Exit, Moment, World};

use super::points::{ALL, night, objects_in, write};
use super::shop::{
    contents, fix, follow, new_machine, newest, problems, saved, shop, tenanted, write_profiles,
};

const EVERY_WEEK: &str = "activate_every = '7d'\nformat = 'jsonl'";
const SKIPPING: &str = "skip_inactive = true\nformat = 'jsonl'";

/// A server whose tenants have ten objects each, and whose profile has these keys.
fn site(tenants: &[&str], keys: &str) -> World {
    let world = tenanted(tenants);
    write_profiles(&world, &[("default", &world, keys)]);
    world
}

/// Backs the server up while exactly the tenants with these initials are `active`, and returns how many objects the new
/// archive has.
fn objects_read(world: &World, active: &str) -> u64 {
    night(world, active);
    objects_in_newest(world)
}

fn objects_in_newest(world: &World) -> u64 {
    let manifest = std::fs::read(newest(world, "Doc").join("manifest.json")).unwrap();
    let manifest: serde_json::Value = serde_json::from_slice(&manifest).unwrap();
    let outline = manifest.get("outline").unwrap_or(&manifest);
    outline["object_count"].as_u64().unwrap()
}

fn assert_recovers(world: &World) {
    let new = new_machine(world);
    new.run(ALL).succeeds();
    assert_eq!(contents(&new), contents(world));
}

fn hidden_with_suffix(world: &World, suffix: &str) -> usize {
    let names = std::fs::read_dir(world.at("out")).unwrap();
    let names = names.map(|it| it.unwrap().file_name().into_string().unwrap());
    names.filter(|it| it.ends_with(suffix)).count()
}

#[test]
fn a_tenant_is_read_in_the_night_after_it_has_become_inactive_and_then_rests() {
    let world = site(&["a", "b", "c"], &format!("{EVERY_WEEK}\nkeep_last = 1"));
    assert_eq!(objects_read(&world, "ab"), 30);
    write(&world, "b", 1);
    assert_eq!(objects_read(&world, "a"), 21);
    assert_eq!(objects_read(&world, "a"), 10);
    world.store().add_tenant("Doc", "new", Cold);
    write(&world, "new", 2);
    assert_eq!(objects_read(&world, "a"), 11);
    world.run("status").succeeds();
    assert_recovers(&world);
}

#[test]
fn a_tenant_that_the_backup_has_left_active_is_due_although_it_sleeps_at_the_end() {
    let world = site(&["a", "b", "x"], EVERY_WEEK);
    world.store().set_activity("Doc", "x", Cold);
    let backup = world.start_held("col backup", 1, ("PUT", "/v1/schema/Doc/tenants"));
    let store = world.store().clone();
    let model = world.store().dump("Doc").pop().unwrap();
    let object = (*store.object("Doc", "x", model.id).unwrap()).clone();
    let mut changed = object.clone();
    changed.updated = jiff::Timestamp::now().as_millisecond() + 1_000;
    store.put("Doc", "x", model.id, Some(changed));
    world.at_request(1, ("GET", "/v1/aliases"), move || {
        // No later activation sees the write again.
        store.put("Doc", "x", model.id, Some(object));
        store.set_activity("Doc", "x", Cold);
    });
    world.sandbox.faults().clear();
    backup.wait().succeeds();
    assert_eq!(world.store().tenants("Doc")["x"], Cold);
    assert_eq!(objects_read(&world, "ab"), 30);
    assert_eq!(objects_read(&world, "ab"), 20);
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_changes_before_its_verification_is_due() {
    for (is_encrypted, stays_active) in [(false, false), (true, false), (false, true)] {
        let world = site(&["a", "x", "y"], EVERY_WEEK);
        let mut backup = "col backup".to_owned();
        if is_encrypted {
            backup += &format!(" --encrypt-to {}", world.run("key new k").succeeds().stdout);
        }
        let store = world.store().clone();
        let out = world.at("out");
        let deleted = store.dump("Doc").pop().unwrap().id;
        let sleep = || {
            ["x", "y"]
                .into_iter()
                .for_each(|it| world.store().set_activity("Doc", it, Cold))
        };
        sleep();

        // The first request for the schema after the archive has appeared begins the verification.
        let is_done = Arc::new(AtomicBool::new(false));
        for number in 1..100 {
            let store = store.clone();
            let out = out.clone();
            let is_done = is_done.clone();
            world.at_request(number, ("GET", "/v1/schema/Doc"), move || {
                let mut names = std::fs::read_dir(&out).into_iter().flatten().flatten();
                if names.any(|it| it.file_name().to_string_lossy().starts_with("Doc_"))
                    && !is_done.swap(true, Ordering::SeqCst)
                {
                    if stays_active {
                        store.set_activity("Doc", "y", Hot)
                    } else {
                        store.put("Doc", "y", deleted, None)
                    }
                }
            });
        }

        let read = [(); 3].map(|()| {
            world.run(&backup).succeeds();
            sleep();
            objects_in_newest(&world)
        });
        let again = if stays_active { 20 } else { 19 };
        assert_eq!(read, [30, again, 10], "{is_encrypted}, {stays_active}");
        assert_eq!(hidden_with_suffix(&world, ".restored"), 0);
    }
}

#[test]
fn a_tenant_whose_holder_is_gone_or_too_old_is_read_again() {
    let world = site(&["a", "b"], EVERY_WEEK);
    assert_eq!(objects_read(&world, "a"), 20);
    let holder = newest(&world, "Doc");
    assert_eq!(objects_read(&world, "a"), 10);
    std::fs::remove_dir_all(holder).unwrap();
    assert_eq!(objects_read(&world, "a"), 20);
    write(&world, "b", 1);
    write_profiles(
        &world,
        &[(
            "default",
            &world,
            "activate_every = '1ms'\nformat = 'jsonl'",
        )],
    );
    assert_eq!(objects_read(&world, "a"), 21);
    assert_recovers(&world);
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_a_lost_archive_may_have_read_is_read_again() {
    let world = site(&["a", "b"], EVERY_WEEK);
    assert_eq!(objects_read(&world, "a"), 20);
    write(&world, "b", 1);
    assert_eq!(objects_read(&world, "ab"), 21);
    std::fs::remove_dir_all(newest(&world, "Doc")).unwrap();
    assert_eq!(objects_read(&world, "a"), 21);
    assert_recovers(&world);
}

#[test]
#[ignore = "thorough"]
fn encrypted_tenants_rest_without_the_key_until_the_recipients_change() {
    let world = site(&["alpha", "beta"], EVERY_WEEK);
    world.store().set_activity("Doc", "beta", Cold);
    for name in ["old", "new"] {
        let key = world.run(&format!("key new {name}")).succeeds().stdout;
        let read = [(); 2].map(|()| {
            world
                .run(&format!("col backup --encrypt-to {key}"))
                .succeeds();
            objects_in_newest(&world)
        });
        assert_eq!(read, [20, 10], "{name}");
    }
    let manifest = std::fs::read_to_string(newest(&world, "Doc").join("manifest.json")).unwrap();
    assert!(manifest.contains("restore point") && !manifest.contains("beta"));
    let new = new_machine(&world);
    new.run(&format!("{ALL} --decrypt-with {}", world.at("new")))
        .succeeds();
    assert_eq!(contents(&new), contents(&world));
}

/// A bad import into `b` is saved, `b` becomes inactive, and a restore takes it back to the first night.
fn tenant_taken_back(keys: &str) -> World {
    let world = site(&["a", "b"], keys);
    night(&world, "ab");
    let good = newest(&world, "Doc");
    write(&world, "b", 1);
    ["ab", "a"].iter().for_each(|it| night(&world, it));
    let undo = "--tenant b --replace --force";
    world
        .run(&format!("col restore {} {undo}", good.display()))
        .succeeds();
    assert_eq!(objects_in(&world, "b"), 10);
    world
}

#[test]
#[ignore = "thorough"]
fn a_tenant_that_a_restore_has_changed_is_read_once_and_its_mark_goes() {
    let world = tenant_taken_back(EVERY_WEEK);
    assert_eq!(hidden_with_suffix(&world, ".restored"), 1);
    assert_eq!(objects_read(&world, "a"), 20);
    assert_eq!(objects_read(&world, "a"), 10);
    assert_eq!(hidden_with_suffix(&world, ".restored"), 0);
    assert_recovers(&world);
}

#[test]
fn a_changed_tenant_that_backups_skip_gives_3_until_the_fix_of_status_has_read_it() {
    budget::raise_to(14);
    let world = tenant_taken_back(SKIPPING);
    let message = problems(&world)[0]["message"].to_string();
    assert!(
        message.contains("no backup has read them since: b"),
        "{message}"
    );
    assert_eq!(objects_read(&world, "a"), 10);
    new_machine(&world)
        .run(ALL)
        .exits(Exit::Incomplete)
        .assert_says(": b");
    fix(&world, "");
    world.run("status").succeeds();
    assert_recovers(&world);
}

#[test]
fn a_backup_replaces_a_stopped_one_that_treats_inactive_tenants_differently() {
    let world = site(&["a", "b", "c"], SKIPPING);
    ["abc", "a"].iter().for_each(|it| night(&world, it));
    let states = world.store().tenants("Doc");
    let activation = ("PUT", "/v1/schema/Doc/tenants");
    world.run_killed(
        "col backup --activate-tenants",
        1,
        activation,
        Moment::After,
    );
    assert_ne!(world.store().tenants("Doc"), states);
    world.run("col backup").succeeds();
    assert_eq!(world.store().tenants("Doc"), states);
    let message = problems(&world)[0]["message"].to_string();
    assert!(message.contains("was to activate tenants"), "{message}");
    fix(&world, "");
    world.run("status").succeeds();
    assert_eq!(hidden_with_suffix(&world, ".dropped"), 0);
}

#[test]
#[ignore = "thorough"]
fn the_summary_file_of_a_large_archive_hides_no_damage() {
    let world = site(&["a"], SKIPPING);
    (0..1_001).for_each(|nth| world.store().add_tenant("Doc", &format!("t{nth}"), Cold));
    night(&world, "a");
    assert_eq!(hidden_with_suffix(&world, ".summary.json"), 1);
    let listing = || world.run("backups ls").stdout;
    let intact = listing();
    let archive = newest(&world, "Doc");
    let name = archive.file_name().unwrap().to_str().unwrap();
    let summary = Path::new(&world.at("out")).join(format!(".{name}.summary.json"));
    let stored = std::fs::read(&summary).unwrap();
    std::fs::write(&summary, &stored[..stored.len() / 2]).unwrap();
    assert_eq!(listing().lines().count(), intact.lines().count());
    assert_eq!(intact.lines().count(), 2, "{intact}");
    std::fs::write(&summary, stored).unwrap();
    std::fs::write(archive.join("manifest.json"), "{").unwrap();
    let damaged = world.run("backups ls");
    damaged.assert_says(name);
    assert_eq!(damaged.stdout.lines().count(), 1, "{damaged:#?}");
}

/// The collection is lost after two nights, and an application creates it again with one object in the tenant `c`.
/// Also returns the number of objects before the loss.
fn created_again() -> (World, usize) {
    let world = site(&["a", "b", "c", "d", "e", "f"], EVERY_WEEK);
    (0..2).for_each(|_| night(&world, "ab"));
    let store = world.store();
    let before = store.count("Doc");
    let model = store.dump("Doc").pop().unwrap();
    let object = store.object("Doc", &model.tenant, model.id).unwrap();
    let mut definition = sample_definition("Doc");
    definition["multiTenancyConfig"] = serde_json::json!({"enabled": true});
    world.run("col rm Doc --force").succeeds();
    store.create(&definition).unwrap();
    store.add_tenant("Doc", "c", Hot);
    store.put(
        "Doc",
        "c",
        uuid::Uuid::from_u128(1),
        Some((*object).clone()),
    );
    (world, before)
}

#[test]
#[ignore = "thorough"]
fn the_merge_after_a_loss_names_a_tenant_that_was_created_again_while_it_rested() {
    let (world, before) = created_again();
    night(&world, "");
    let remedy = problems(&world)[0]["remedy"].as_str().unwrap().to_owned();
    let merged = follow(&world, &remedy, 0, "--force").exits(Exit::Incomplete);
    merged.assert_says("fewer objects than their older archives: c");
    follow(&world, &merged.stderr, 0, "--force").succeeds();
    assert_eq!(world.store().count("Doc"), before + 1);
}

#[test]
#[ignore = "thorough"]
fn a_refused_recovery_prints_no_command_that_brings_back_only_a_part() {
    let (world, before) = created_again();
    let refused = world.run(ALL).exits(Exit::TargetRefused);
    refused.assert_says("lacks tenants that older archives hold: d, e, f;");
    follow(&world, &refused.stderr, 0, "--force").exits(Exit::Incomplete);
    fix(&world, "--force");
    assert_eq!(world.store().count("Doc"), before + 1);
}

#[test]
#[ignore = "thorough"]
fn tenants_that_were_all_created_again_are_awaited_after_the_merge_of_the_runbook() {
    let (world, before) = created_again();
    for tenant in ["a", "b", "d", "e", "f"] {
        world.store().add_tenant("Doc", tenant, Hot);
    }
    for tenant in ["c", "d", "e", "f"] {
        world.store().set_activity("Doc", tenant, Cold);
    }
    follow(
        &world,
        &world.run(ALL).exits(Exit::TargetRefused).stderr,
        0,
        "--force",
    )
    .exits(Exit::Incomplete);
    fix(&world, "--force");
    assert_eq!(world.store().count("Doc"), before + 1);
}

#[test]
#[ignore = "thorough"]
fn a_recovery_that_is_given_up_leaves_all_its_tenants_awaited() {
    let world = site(&["a", "b", "c"], EVERY_WEEK);
    (0..2).for_each(|_| night(&world, "ab"));
    let before = world.store().dump("Doc");
    world.run("col rm Doc --force").succeeds();
    let slow = "--batch-size 4 --workers 1";
    let writes = ("POST", "/v1/batch/objects");
    world.run_killed(&format!("{ALL} {slow}"), 2, writes, Moment::After);
    std::fs::remove_dir_all(world.state_dir()).unwrap();
    fix(&world, "--force");
    assert_eq!(world.store().dump("Doc"), before);
}

#[test]
#[ignore = "thorough"]
fn a_lost_collection_returns_together_with_the_shrunk_one_that_it_refers_to() {
    for asks_status in [true, false] {
        let world = saved(shop(), EVERY_WEEK);
        let store = world.store();
        let before = store.dump("Order");
        let customer = store.dump("Customer").remove(0);
        let object = store.object("Customer", &customer.tenant, customer.id);
        world.run("col rm Order --force").succeeds();
        for tenant in ["east", "west"] {
            store.remove_tenant("Customer", tenant);
        }
        store.add_tenant("Customer", &customer.tenant, Hot);
        let object = (*object.unwrap()).clone();
        store.put("Customer", &customer.tenant, customer.id, Some(object));
        if asks_status {
            fix(&world, "--force");
        } else {
            let refused = world.run(&format!("{ALL} --exclude Note"));
            follow(&world, &refused.stderr, 0, "--force").succeeds();
        }
        assert_eq!(store.dump("Order"), before, "{asks_status}");
    }
}

#[test]
#[ignore = "thorough"]
fn backups_of_single_collections_after_a_restore_are_not_given_up_for_the_run_before() {
    let world = saved(shop(), EVERY_WEEK);
    let good = newest(&world, "Customer");
    let before = world.store().dump("Customer");
    let spoiled = (*world
        .store()
        .object("Customer", &before[0].tenant, before[0].id)
        .unwrap())
    .clone();
    world
        .store()
        .put("Customer", "east", uuid::Uuid::from_u128(1), Some(spoiled));
    world.run("col backup").succeeds();
    world
        .run(&format!("col restore {} --replace --force", good.display()))
        .succeeds();
    for name in ["Customer", "Order"] {
        world.run(&format!("col backup {name}")).succeeds();
    }
    let new = new_machine(&world);
    new.run(ALL).succeeds();
    assert_eq!(new.store().dump("Customer"), before);
}
