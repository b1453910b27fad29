//! `status`: each problem is found, and its printed command solves it.

use std::time::Duration;

use elysiactl::sandbox::{Activity, sample_definition, sample_id};
use serde_json::{Value, json};
use support::program::{Exit, Moment, World};

fn safe_world() -> World {
    let world = World::with_objects(6);
    world.run("col backup --all --verify").succeeds();
    world
}

#[track_caller]
fn problem(world: &World, flags: &str, topic: &str) -> Value {
    let lines = world
        .run(&format!("status --json {flags}"))
        .exits(Exit::Difference)
        .json();
    let found = lines
        .iter()
        .find(|it| it["topic"] == topic && it["is_problem"] == true);
    found.unwrap_or_else(|| panic!("{lines:#?}")).clone()
}

/// The last command of the remedy.
fn remedy(problem: &Value) -> &str {
    let mut spans = problem["remedy"].as_str().unwrap().rsplit('`');
    spans.find_map(|it| it.strip_prefix("elysiactl ")).unwrap()
}

#[test]
#[ignore = "thorough"]
fn a_restore_whose_collection_was_deleted_is_to_be_cancelled() {
    let world = safe_world();
    let restore =
        "col restore --from backups --latest Article --name Copy --batch-size 1 --workers 1";
    world.run_killed(restore, 3, ("POST", "/v1/batch/objects"), Moment::After);
    assert!(remedy(&problem(&world, "", "jobs")).starts_with("jobs resume"));
    world.run("col rm Copy --force").succeeds();
    world.run(remedy(&problem(&world, "", "jobs"))).succeeds();
    world.run("status").succeeds();
}

#[test]
#[ignore = "thorough"]
fn an_interrupted_drill_is_not_called_a_restore() {
    let world = safe_world();
    let drill = "backups drill --same-cluster --batch-size 1 --workers 1";
    world.run_killed(drill, 2, ("POST", "/v1/batch/objects"), Moment::After);
    let found = problem(&world, "", "jobs");
    assert!(
        found["message"].as_str().unwrap().starts_with("drill "),
        "{found}"
    );
    world.run(remedy(&found)).succeeds();
    world.run("status").succeeds();
}

#[test]
fn a_misspelt_name_gets_a_remedy_that_works() {
    let world = World::with_objects(6);
    let found = problem(&world, "Articel", "backups");
    assert_eq!(
        found["message"],
        "not on the server, and no complete archive: Articel"
    );
    assert!(
        world
            .run(remedy(&found))
            .succeeds()
            .stdout
            .contains("Article")
    );
}

#[test]
#[ignore = "thorough"]
fn missing_unverified_old_and_shrunken_backups_are_problems() {
    let world = World::with_objects(6);
    assert_eq!(
        problem(&world, "", "backups")["message"],
        "no complete archive: Article"
    );
    world.run("col backup Article").succeeds();
    world
        .run(remedy(&problem(&world, "", "backups")))
        .succeeds();
    world.run("status").succeeds();
    problem(&world, "--max-age 1ns", "backups");
    problem(&world, "--max-drill-age 8d", "drill");
    world
        .run("col clear Article --method by-id --force")
        .succeeds();
    let emptied = problem(&world, "", "shrunk");
    assert_eq!(
        emptied["message"],
        "`Article` has 0 objects, and its last archive 6"
    );
    world.run(remedy(&emptied)).succeeds();
    world.run(remedy(&problem(&world, "", "shrunk"))).succeeds();
    world.run("status").succeeds();
    world.run("col rm Article --force").succeeds();
    world.run(remedy(&problem(&world, "", "shrunk"))).succeeds();
    world.run("status").succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_thousand_collections_fit_on_one_screen_with_problems_first() {
    let world = safe_world();
    for name in (0..1000).map(|number| format!("C{number}")) {
        world.store().create(&sample_definition(&name)).unwrap();
        world.store().set_read_only(&name, true);
    }
    let before = world.sandbox.requests().len();
    let text = world.run("status").exits(Exit::Difference).stdout;
    assert!(world.sandbox.requests().len() - before < 20);
    assert!(
        text.lines().count() < 20 && text.contains("and 997 more") && text.contains("shards (998)"),
        "{text}"
    );
    assert!(text.rfind("PROBLEM") < text.find("\nok "), "{text}");
}

#[test]
fn without_the_server_the_archives_are_still_shown() {
    let world = safe_world();
    world.sandbox.refuse_connections(Duration::from_secs(3600));
    let text = world
        .run("status --wait-for-server 1ms")
        .exits(Exit::Difference)
        .stdout;
    assert!(
        text.starts_with("PROBLEM  server") && text.contains("can restore Article: 6 objects"),
        "{text}"
    );
}

#[test]
fn a_killed_backup_shows_as_a_job_with_tenants_left_active() {
    let world = safe_world();
    let store = world.store();
    let mut definition = sample_definition("Tenanted");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    store.create(&definition).unwrap();
    store.add_tenant("Tenanted", "cold", Activity::Hot);
    store.fill("Tenanted", 3, 4, 1);
    store.set_activity("Tenanted", "cold", Activity::Cold);
    world.run_killed(
        "col backup --all --activate-tenants --verify",
        1,
        ("PUT", "/v1/schema/Tenanted/tenants"),
        Moment::After,
    );
    problem(&world, "", "jobs");
    world
        .run(remedy(&problem(&world, "", "tenants")))
        .succeeds();
    world.run("status").succeeds();
}

#[test]
#[ignore = "thorough"]
fn a_standby_may_lag_only_so_far() {
    let world = safe_world();
    world.run("col copy Article Spare --sync").succeeds();
    assert!(
        world
            .run("status Article")
            .succeeds()
            .stdout
            .contains("behind")
    );
    world
        .run(remedy(&problem(
            &world,
            "Article --max-lag 1ns",
            "standbys",
        )))
        .succeeds();
}

#[test]
fn status_and_health_name_read_only_shards() {
    let world = safe_world();
    world.store().set_read_only("Article", true);
    assert_eq!(
        problem(&world, "", "shards")["collections"],
        json!(["Article"])
    );
    assert!(
        world
            .run("health")
            .succeeds()
            .stdout
            .contains("1 shard of Article")
    );
}

#[test]
#[ignore = "thorough"]
fn a_promoted_standby_is_a_problem_until_a_sync_passes() {
    let world = safe_world();
    let sync = "col copy Article Spare --sync --resume";
    world.run(sync).succeeds();
    world.store().fill("Spare", 1, 4, 2);
    world
        .run(&format!("{sync} --dry-run"))
        .exits(Exit::Mismatch);
    world.run("status Article").succeeds();
    world.run(sync).exits(Exit::Mismatch);
    let found = problem(&world, "Article", "standbys");
    assert!(found["message"].to_string().contains("no longer a standby"));
    world
        .store()
        .put("Spare", "", sample_id("Spare", 2, 0), None);
    world.run(sync).succeeds();
    world.run("status Article").succeeds();
}

#[test]
fn a_node_that_the_server_no_longer_lists_is_a_problem() {
    let world = World::over(Default::default(), elysiactl::sandbox::Store::cluster(3));
    world.run("status").succeeds();
    world.store().set_down(3, true);
    let message = "nodes that are not healthy: node3";
    assert_eq!(problem(&world, "", "server")["message"], message);
}

#[test]
fn the_tenants_that_a_killed_restore_has_left_active_are_named() {
    let world = World::with_objects(0);
    let mut definition = sample_definition("Shop");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    world.store().create(&definition).unwrap();
    world.store().add_tenant("Shop", "amber", Activity::Hot);
    world.store().fill("Shop", 6, 4, 1);
    world.run("col backup --all --verify").succeeds();
    world.store().fill("Shop", 6, 0, 1);
    world.store().set_activity("Shop", "amber", Activity::Cold);
    let restore = "col restore --latest Shop --merge --force --batch-size 1 --workers 1";
    world.run_killed(restore, 2, ("POST", "/v1/batch/objects"), Moment::Before);
    let found = problem(&world, "", "tenants");
    assert!(
        found["message"]
            .as_str()
            .unwrap()
            .ends_with("of `Shop` active: amber"),
        "{found}"
    );
    world.run(remedy(&found)).succeeds();
}

#[test]
fn the_active_window_of_a_killed_restore_into_a_new_collection_is_named() {
    let world = World::with_objects(0);
    let mut definition = sample_definition("Shop");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    let store = world.store();
    store.create(&definition).unwrap();
    ('a'..='l').for_each(|it| store.add_tenant("Shop", &it.to_string(), Activity::Hot));
    store.fill("Shop", 12, 4, 1);
    ('b'..='l').for_each(|it| store.set_activity("Shop", &it.to_string(), Activity::Cold));
    world
        .run("col backup --all --verify --activate-tenants")
        .succeeds();
    let restore = "col restore --latest Shop --name Copy --batch-size 1 --workers 1";
    world.run_killed(restore, 5, ("POST", "/v1/batch/objects"), Moment::Before);
    let mut active = store.tenants("Copy");
    active.retain(|name, it| name != "a" && *it == Activity::Hot);
    let names = format!("of `Copy` active: {}", active.keys().next().unwrap());
    let found = problem(&world, "", "tenants");
    assert!(
        found["message"].as_str().unwrap().contains(&names),
        "{found}"
    );
}
