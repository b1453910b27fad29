//! Findings that need one exact order of events, which a plan cannot give.

use std::sync::Mutex;
use std::time::Duration;

use elysiactl::sandbox::{
    Activity, Fault, Rule, Settings, Store, When, sample_definition, sample_id,
};
use serde_json::json;
use support::program::{Exit, Moment, World};

const NAME: &str = "Article";
const ACTIVATION: (&str, &str) = ("PUT", "/v1/schema/Article/tenants");

/// Creates the collection with an active tenant and an inactive one.
fn create_with_tenants(store: &Store, objects: usize, seed: u64) {
    let mut definition = sample_definition(NAME);
    definition["multiTenancyConfig"] = json!({"enabled": true});
    store.create(&definition).unwrap();
    store.add_tenant(NAME, "a", Activity::Hot);
    store.add_tenant(NAME, "b", Activity::Cold);
    store.fill(NAME, objects, 4, seed);
}

/// Refuses the key as soon as the folder `b` has an archive and this tenant is active.
fn fail_once_published(world: &World, tenant: &'static str) {
    let store = world.store().clone();
    let faults = world.sandbox.faults().clone();
    let destination = world.path().join("b");
    let has_failed = std::sync::Once::new();
    world.sandbox.on_request(move |_| {
        let mut files = std::fs::read_dir(&destination)
            .into_iter()
            .flatten()
            .flatten();
        let is_published = files.any(|it| it.file_name().to_string_lossy().starts_with(NAME));
        if is_published && store.tenants(NAME).get(tenant) == Some(&Activity::Hot) {
            has_failed.call_once(|| _ = faults.add(Rule::any(When::Always, support::status(401))));
        }
    });
}

/// Three nodes, each with the ten objects of the collection.
fn cluster() -> Store {
    cluster_with("TimeBasedResolution")
}

fn cluster_with(deletion_strategy: &str) -> Store {
    let cluster = Store::cluster(3);
    let mut definition = sample_definition(NAME);
    definition["replicationConfig"] = json!({"factor": 3, "deletionStrategy": deletion_strategy});
    cluster.create(&definition).unwrap();
    cluster.fill(NAME, 10, 4, 1);
    cluster
}

/// Two nodes keep one deleted object each, so the majority counts one too many.
fn miss_two_deletions(cluster: &Store, tenant: &str) {
    for node in [1, 3] {
        cluster.set_down(node, true);
        cluster.put(NAME, tenant, sample_id(NAME, 1, node), None);
        cluster.set_down(node, false);
    }
}

/// An address for each node, and the flags that name them.
fn nodes_of(cluster: &Store) -> ([World; 3], String) {
    let nodes = [1, 2, 3].map(|it| World::over(Settings::default(), cluster.node(it)));
    let flag = |node: &World| format!("--node-url {}", node.sandbox.url());
    let flags = nodes.each_ref().map(flag).join(" ");
    (nodes, flags)
}

/// A cluster with an eleventh object, which node 3 lacks.
fn cluster_with_a_stale_node() -> Store {
    let cluster = cluster();
    cluster.set_down(3, true);
    cluster.fill(NAME, 1, 4, 2);
    cluster.set_down(3, false);
    cluster.advance_clock(Duration::from_hours(1));
    cluster
}

#[test]
fn a_deletion_and_an_insertion_during_the_comparison_of_ids_are_no_unlisted_object() {
    let world = World::with_objects(10);
    let store = world.store().clone();
    let objects = world.store().dump(NAME);
    let early = objects[0].id;
    let late = objects[1].id;
    let inserted = store.object(NAME, "", late).map(|it| (*it).clone());
    // Each change waits for the next request of its kind: a count, a listing, a count.
    let changes = Mutex::new(vec![
        ("POST", late, inserted),
        ("GET", late, None),
        ("POST", early, None),
    ]);
    let has_read = std::sync::OnceLock::new();
    world.sandbox.on_request(move |request| {
        let is_listing = request.path.starts_with("/v1/objects?");
        if is_listing && request.path.contains("vector") {
            has_read.get_or_init(|| ());
        } else if has_read.get().is_some()
            && request.status.is_none()
            && (is_listing || request.path == "/v1/graphql")
            && let Some((_, id, object)) = changes
                .lock()
                .unwrap()
                .pop_if(|(method, ..)| *method == request.method)
        {
            store.put(NAME, "", id, object);
        }
    });
    let ended = world.run("col backup Article -o b").succeeds();
    assert!(ended.stderr.contains("2 objects deleted"), "{ended:#?}");
    assert_eq!(world.store().count(NAME), 9);
}

/// A backup has failed while tenant `b` was active for it, and the collection was then created again.
fn replaced_during_verification() -> World {
    let world = World::new(Settings::default());
    create_with_tenants(world.store(), 20, 1);
    fail_once_published(&world, "b");
    world
        .run("col backup Article -o b --activate-tenants --verify")
        .exits(Exit::Unauthorised);
    world.sandbox.faults().clear();
    support::send(world.sandbox.addr(), "DELETE", "/v1/schema/Article", "");
    create_with_tenants(world.store(), 20, 2);
    world
}

#[test]
#[ignore = "thorough"]
fn a_look_at_another_collection_leaves_its_tenant_inactive() {
    let world = replaced_during_verification();
    let ended = world.run(&format!("jobs resume {}", world.unfinished().unwrap()));
    assert!(
        ended
            .exits(Exit::Incomplete)
            .stderr
            .contains("cannot be identified")
    );
    assert_eq!(world.store().tenants(NAME)["b"], Activity::Cold);
}

#[test]
#[ignore = "thorough"]
fn a_finished_backup_ends_its_lease_although_it_cannot_deactivate_a_tenant() {
    let world = replaced_during_verification();
    world.store().set_activity(NAME, "b", Activity::Hot);
    let ended = world.run(&format!("jobs resume {}", world.unfinished().unwrap()));
    assert!(ended.exits(Exit::Mismatch).stderr.contains("cannot undo"));
    assert_eq!(world.hidden("b"), [""; 0]);
}

#[test]
#[ignore = "thorough"]
fn a_clear_of_an_empty_collection_with_tenants_continues() {
    for (method, is_by_id) in [
        ("by-id", false),
        ("by-id", true),
        ("recreate", false),
        ("recreate", true),
    ] {
        let world = World::new(Settings::default());
        create_with_tenants(world.store(), 0, 1);
        let typed =
            format!("col clear Article --force --method {method} --activate-tenants --resume");
        world.run_killed(&typed, 1, ACTIVATION, Moment::After);
        let by_id = format!("jobs resume {}", world.unfinished().unwrap());
        let resume = if is_by_id { by_id } else { typed };
        world.run(&resume).succeeds();
        assert_eq!(world.store().tenants(NAME)["b"], Activity::Cold);
        assert_eq!(world.unfinished(), None);
    }
}

#[test]
#[ignore = "thorough"]
fn a_merge_into_an_empty_collection_with_tenants_continues_by_its_id() {
    let world = World::new(Settings::default());
    create_with_tenants(world.store(), 20, 1);
    world.store().set_activity(NAME, "b", Activity::Hot);
    let objects = world.store().dump(NAME);
    let archive = world.run("col backup Article -o b").succeeds().path();
    world.run("col clear Article --force").succeeds();
    let merge = format!("col restore {} --merge --force", archive.display());
    world.run_killed(&merge, 1, ("POST", "/v1/batch/objects"), Moment::Before);
    let resume = format!("jobs resume {}", world.unfinished().unwrap());
    world.run(&resume).succeeds();
    assert_eq!(world.store().dump(NAME), objects);
}

#[test]
#[ignore = "thorough"]
fn a_clear_continues_after_a_kill_while_it_counted_an_inactive_tenant() {
    for is_by_id in [false, true] {
        let world = World::new(Settings::default());
        create_with_tenants(world.store(), 20, 1);
        let typed = "col clear Article --force --activate-tenants --resume";
        world.run_killed(typed, 1, ACTIVATION, Moment::After);
        let by_id = format!("jobs resume {}", world.unfinished().unwrap());
        world.run(if is_by_id { &by_id } else { typed }).succeeds();
        assert_eq!(world.store().tenants(NAME)["b"], Activity::Cold);
        assert_eq!(world.store().count(NAME), 0);
    }
}

#[test]
#[ignore = "thorough"]
fn the_id_of_the_backup_before_a_clear_does_not_clear_another_collection() {
    let clear = "col clear Article --force --backup-to b --skip-inactive --batch-size 7";
    for is_published in [false, true] {
        let world = World::new(Settings::default());
        create_with_tenants(world.store(), 20, 1);
        if is_published {
            fail_once_published(&world, "a");
            world.run(clear).exits(Exit::Unauthorised);
            world.sandbox.faults().clear();
        } else {
            world.run_killed(
                clear,
                1,
                ("GET", "/v1/objects?class=Article&limit=7"),
                Moment::Before,
            );
        }
        support::send(world.sandbox.addr(), "DELETE", "/v1/schema/Article", "");
        create_with_tenants(world.store(), 20, 2);
        let ended = world.run(&format!("jobs resume {}", world.unfinished().unwrap()));
        assert!(
            ended
                .exits(Exit::Mismatch)
                .stderr
                .contains("see and confirm the plan")
        );
        assert_eq!(world.store().count(NAME), 20);
    }
}

#[test]
#[ignore = "thorough"]
fn a_collection_without_objects_in_active_tenants_is_backed_up_in_shares() {
    let world = World::new(Settings::default());
    create_with_tenants(world.store(), 20, 1);
    world.store().set_activity(NAME, "a", Activity::Cold);
    let task = "col backup Article -o b --activate-tenants --checkpoint c --run-id one --partition";
    world.run(&format!("{task} 0/2")).succeeds();
    let archive = world.run(&format!("{task} 1/2")).succeeds().path();
    let verdict = elysiactl::testing::archive::verify(&world.path().join(archive));
    assert_eq!(verdict.unwrap().object_count, 20);
    assert!(
        world
            .store()
            .tenants(NAME)
            .values()
            .all(|it| *it == Activity::Cold)
    );
}

#[test]
#[ignore = "thorough"]
fn a_share_does_not_write_to_a_collection_of_somebody_else() {
    let world = World::new(Settings::default());
    create_with_tenants(world.store(), 20, 1);
    let archive = world
        .run("col backup Article -o b --activate-tenants")
        .succeeds()
        .path();
    let delete = || support::send(world.sandbox.addr(), "DELETE", "/v1/schema/Article", "");
    delete();
    let task = format!(
        "col restore {} --checkpoint c --run-id one --partition",
        archive.display()
    );
    world.run(&format!("{task} 0/2")).succeeds();
    delete();
    create_with_tenants(world.store(), 6, 2);
    let foreign = world.store().dump(NAME);
    let ended = world.run(&format!("{task} 1/2")).exits(Exit::Mismatch);
    assert!(
        ended.stderr.contains("do not belong to the job"),
        "{ended:#?}"
    );
    assert_eq!(world.store().dump(NAME), foreign);
}

#[test]
#[ignore = "thorough"]
fn a_cancellation_and_a_restart_deactivate_the_tenants_that_a_replace_has_created() {
    for is_cancelled in [false, true] {
        let world = World::new(Settings::default());
        create_with_tenants(world.store(), 20, 1);
        let archive = world
            .run("col backup Article -o b --activate-tenants")
            .succeeds()
            .path();
        world.store().remove_tenant(NAME, "b");
        let replace = format!("col restore {} --replace --force", archive.display());
        world.run_killed(&replace, 1, ("POST", "/v1/batch/objects"), Moment::After);
        assert_eq!(world.store().tenants(NAME)["b"], Activity::Hot);
        let cancel = format!("jobs cancel {}", world.unfinished().unwrap());
        world
            .run(&if is_cancelled {
                cancel
            } else {
                replace + " --restart"
            })
            .succeeds();
        assert_eq!(
            Vec::from_iter(world.store().tenants(NAME).into_values()),
            [Activity::Hot, Activity::Cold]
        );
    }
}

#[test]
#[ignore = "thorough"]
fn a_cancellation_after_the_switch_of_a_move_deactivates_tenants_as_in_the_source() {
    let world = World::new(Settings::default());
    create_with_tenants(world.store(), 20, 1);
    world.store().add_alias("Live", NAME);
    let copy =
        "col copy Article Copy --activate-tenants --block-writes --switch-alias Live --drain 1ms";
    world.run_killed(copy, 1, ("PUT", "/v1/aliases"), Moment::After);
    world
        .run(&format!("jobs cancel {}", world.unfinished().unwrap()))
        .succeeds();
    assert_eq!(world.store().tenants("Copy"), world.store().tenants(NAME));
}

#[test]
fn a_merge_keeps_an_object_that_was_created_while_its_node_was_down() {
    let cluster = cluster();
    let id = sample_id(NAME, 1, 0);
    let world = World::over(Settings::default(), cluster.node(3));
    let archive = world.run("col backup Article -o b").succeeds().path();
    let mut later = (*cluster.object(NAME, "", id).unwrap()).clone();
    cluster.put(NAME, "", id, None);
    cluster.advance_clock(Duration::from_mins(2));
    later.updated += 60_000;
    later.properties = json!({"title": "later"}).to_string().into();
    cluster.set_down(3, true);
    cluster.put(NAME, "", id, Some(later));
    cluster.set_down(3, false);
    let merge = format!(
        "col restore {} --merge --on-conflict newer --force",
        archive.display()
    );
    world.run(&merge).succeeds();
    assert!(
        cluster
            .object(NAME, "", id)
            .unwrap()
            .properties
            .contains("later")
    );
}

#[test]
fn an_insertion_and_a_deletion_do_not_hide_an_object_that_a_replica_lacks() {
    let cluster = cluster_with_a_stale_node();
    let deleted = sample_id(NAME, 1, 0);
    let world = World::over(Settings::default(), cluster.node(3));
    let page = ("GET", "/v1/objects?class=Article&limit=50");
    let store = cluster.clone();
    world.at_request(1, page, move || store.fill(NAME, 1, 4, 3));
    world.at_request(2, page, move || cluster.put(NAME, "", deleted, None));
    let ended = world.run("col backup Article -o b --batch-size 50 --retry-for 1ms");
    assert!(ended.exits(Exit::Exhausted).stderr.contains("is stale"));
}

#[test]
fn one_lost_reply_of_a_node_does_not_make_a_comparison_incomplete() {
    let (nodes, flags) = nodes_of(&cluster());
    let archive = nodes[0].run("col backup Article -o b").succeeds().path();
    let lost = Rule::new("GET", "/v1/objects?", When::Nth(1..=1), Fault::ResetAfter);
    let rule = nodes[2].sandbox.faults().add(lost);
    let words = format!("col verify {} --live Article {flags}", archive.display());
    nodes[0].run(&words).succeeds();
    assert_eq!(nodes[2].sandbox.faults().struck(rule), 1);
}

#[test]
fn a_clear_by_id_that_resumes_in_its_last_stage_keeps_the_objects_of_a_new_collection() {
    let world = World::new(Settings::default());
    create_with_tenants(world.store(), 6, 1);
    let clear = "col clear Article --force --method by-id --skip-inactive";
    world.run_killed(clear, 1, ("DELETE", "/v1/objects/"), Moment::Before);
    world.store().advance_clock(Duration::from_secs(2));
    support::send(world.sandbox.addr(), "DELETE", "/v1/schema/Article", "");
    create_with_tenants(world.store(), 20, 2);
    world
        .run(&format!("jobs resume {}", world.unfinished().unwrap()))
        .exits(Exit::Incomplete);
    assert_eq!(world.store().count(NAME), 20);
}

#[test]
fn a_missed_object_that_is_rewritten_before_the_second_listing_leaves_the_backup_unproven() {
    let cluster = cluster_with_a_stale_node();
    let world = World::over(Settings::default(), cluster.node(3)).over_rest();
    let page = ("GET", "/v1/objects?class=Article&limit=50");
    world.at_request(2, page, move || cluster.fill(NAME, 1, 4, 2));
    let ended = world
        .run("col backup Article -o b --batch-size 50 --retry-for 1ms")
        .succeeds();
    assert!(ended.stderr.contains("replicas: unproven"), "{ended:#?}");
}

#[test]
#[ignore = "thorough"]
fn an_activated_tenant_of_another_collection_does_not_identify_the_source() {
    for command in ["backup Article -o b", "copy Article Copy"] {
        let world = World::new(Settings::default());
        let other = Store::new();
        create_with_tenants(world.store(), 20, 1);
        create_with_tenants(&other, 20, 2);
        let store = world.store().clone();
        world.at_request(1, ACTIVATION, move || {
            for (of, is_new) in [(&store, false), (&other, true)] {
                for it in of.dump(NAME) {
                    let object = if is_new {
                        of.object(NAME, &it.tenant, it.id)
                    } else {
                        None
                    };
                    store.put(NAME, &it.tenant, it.id, object.map(|it| (*it).clone()));
                }
            }
        });
        let ended = world.run(&format!("col {command} --activate-tenants --workers 1"));
        assert!(
            ended
                .exits(Exit::Mismatch)
                .stderr
                .contains("cannot be identified")
        );
        assert_eq!(world.archives("b"), [""; 0]);
    }
}

#[test]
#[ignore = "thorough"]
fn a_resumed_blocked_backup_is_proven_although_the_count_is_too_high() {
    let cluster = cluster_with("NoAutomatedResolution");
    miss_two_deletions(&cluster, "");
    let (_nodes, flags) = nodes_of(&cluster);
    let world = World::over(Settings::default(), cluster.node(2));
    let backup = format!("col backup Article -o b --block-writes --batch-size 3 --resume {flags}");
    let page = ("GET", "/v1/objects?class=Article&limit=3");
    world.run_killed(&backup, 2, page, Moment::Before);
    let ended = world.run(&backup).succeeds();
    assert!(!ended.stderr.contains("read again"), "{ended:#?}");
    let verdict = elysiactl::testing::archive::verify(&world.path().join(ended.path()));
    assert_eq!(verdict.unwrap().object_count, 8);
}

#[test]
fn a_property_that_is_added_during_a_block_is_named() {
    let world = World::with_objects(20);
    let address = world.sandbox.addr();
    let backup = "col backup Article -o b --block-writes --batch-size 7";
    let running = world.start_held(backup, 1, ("GET", "/v1/objects?class=Article&limit=7"));
    let property = json!({"name": "late", "dataType": ["text"]}).to_string();
    support::send(address, "POST", "/v1/schema/Article/properties", &property);
    world.sandbox.faults().clear();
    let ended = running.wait().exits(Exit::Incomplete);
    assert!(ended.stderr.contains("without an index: property `late`"));
}

#[test]
#[ignore = "thorough"]
fn missed_deletions_in_an_activated_tenant_do_not_make_a_copy_incomplete() {
    let cluster = Store::cluster(3);
    let mut definition = sample_definition(NAME);
    definition["multiTenancyConfig"] = json!({"enabled": true});
    definition["replicationConfig"] =
        json!({"factor": 3, "deletionStrategy": "NoAutomatedResolution"});
    cluster.create(&definition).unwrap();
    cluster.add_tenant(NAME, "b", Activity::Cold);
    cluster.fill(NAME, 10, 4, 1);
    miss_two_deletions(&cluster, "b");
    let (nodes, flags) = nodes_of(&cluster);
    nodes[0]
        .run(&format!("col copy Article Copy --activate-tenants {flags}"))
        .succeeds();
    assert_eq!(cluster.dump("Copy"), cluster.dump(NAME));
}
