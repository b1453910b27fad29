//! A job that deletes objects of an inactive tenant searches for the others after it has deactivated that tenant.
//!
//! The sandbox has no graph that a deletion could break, so `tests/scripts/deletions.py` shows the fault itself.

use std::time::Duration;

use elysiactl::sandbox::{Activity, Rule, When, sample_id};
use serde_json::json;
use support::program::{Exit, Moment, World};

use super::{back_up, import, with_tenants};

const SET_STATES: &str = "PUT /v1/schema/Article/tenants";

fn deactivate_all(world: &World) {
    for tenant in ["a", "b", "c"] {
        world
            .store()
            .set_activity("Article", tenant, Activity::Cold);
    }
}

/// A check waits until a missed object is too old to belong to a running batch of another program.
fn let_writes_age(world: &World) {
    world.store().advance_clock(Duration::from_mins(2));
}

fn assert_all_inactive(world: &World) {
    let states = world.store().tenants("Article");
    assert!(
        states.values().all(|it| *it == Activity::Cold),
        "{states:?}"
    );
}

/// Inactive tenants, of which `a` and `b` each have an object that searches miss. Returns the command that deletes
/// another object of `a`.
fn with_missed_objects() -> (World, String) {
    let world = with_tenants();
    for (tenant, at) in [("a", 3), ("b", 1)] {
        let ids = [sample_id("Article", 1, at)];
        world.store().unindex("Article", tenant, &ids, None);
    }
    deactivate_all(&world);
    let_writes_age(&world);
    let ids = world.at("ids.txt");
    std::fs::write(&ids, sample_id("Article", 1, 0).to_string()).unwrap();
    let clear = "col clear Article --ids @ids.txt --activate-tenants --force";
    (world, clear.to_owned())
}

#[test]
fn a_replace_loads_a_thinned_tenant_again_before_it_searches() {
    let world = with_tenants();
    let restore = back_up(&world, "");
    import(&world, "a", &[100, 101], &json!({"title": "later"}));
    deactivate_all(&world);
    world
        .run(&format!("{restore} --replace --force"))
        .succeeds();

    let writes = world.writes();
    let is_deletion = |it: &String| it.starts_with("DELETE");
    let deleted = writes.iter().position(is_deletion).unwrap();
    assert_eq!(writes[deleted + 1..deleted + 3], [SET_STATES; 2]);
    assert_eq!(world.store().count("Article"), 30);
    assert_all_inactive(&world);
}

/// Asserts that the job has deactivated and activated a tenant of `name` right after the flush of its last repair.
#[track_caller]
pub(super) fn assert_reloaded_after_repair(world: &World, name: &str) {
    let requests = world.sandbox.requests();
    let repaired = requests.iter().rposition(|it| it.method == "PATCH");
    let states = format!("/v1/schema/{name}/tenants");
    let later = requests[repaired.unwrap()..].iter();
    // Without the reload, the next round of searches would come first.
    let before_reload = later
        .skip_while(|it| !it.matches("DELETE", "/v1/batch/objects"))
        .take_while(|it| !it.matches("PUT", &states));
    let searches = before_reload.filter(|it| it.matches("POST", "/v1/graphql"));
    assert_eq!(searches.count(), 0, "{requests:#?}");
}

#[test]
#[ignore = "thorough"]
fn a_replace_loads_a_thinned_tenant_again_after_a_repair() {
    let world = with_tenants();
    let restore = back_up(&world, "");
    import(&world, "a", &[100, 101], &json!({"title": "later"}));
    let missed = [sample_id("Article", 1, 3)];
    world.store().unindex("Article", "a", &missed, None);
    deactivate_all(&world);
    let_writes_age(&world);
    world
        .run(&format!("{restore} --replace --force"))
        .succeeds();
    assert_reloaded_after_repair(&world, "Article");
    assert_eq!(world.store().unfindable("Article"), []);
    assert_all_inactive(&world);
}

#[test]
fn a_filtered_clear_repairs_only_the_inactive_tenants_that_it_has_thinned() {
    let (world, clear) = with_missed_objects();
    world.run(&clear).succeeds();
    let untouched = ("b".to_owned(), sample_id("Article", 1, 1));
    assert_eq!(world.store().unfindable("Article"), [untouched]);
    assert_eq!(world.store().count("Article"), 29);
    assert_all_inactive(&world);
}

#[test]
fn a_clear_that_cannot_repair_is_incomplete() {
    let (world, clear) = with_missed_objects();
    let forbidden = Rule::new("PATCH", "/v1/objects", When::Always, support::status(403));
    world.sandbox.faults().add(forbidden);
    let ended = world.run(&clear).exits(Exit::Incomplete);
    ended.assert_has_words("vector searches may miss the remaining objects");
    assert_all_inactive(&world);
}

#[test]
#[ignore = "thorough"]
fn a_clear_that_is_killed_in_its_repair_leaves_every_vector_exact() {
    for is_resumed in [true, false] {
        let (world, clear) = with_missed_objects();
        let mut expected = world.store().dump("Article");
        expected.retain(|it| it.id != sample_id("Article", 1, 0));
        world.run_killed(&clear, 1, ("PATCH", "/v1/objects"), Moment::After);
        let job = world.unfinished().unwrap();
        let_writes_age(&world);
        if is_resumed {
            world.run(&format!("jobs resume {job}")).succeeds();
            let missed = world.store().unfindable("Article");
            assert!(missed.iter().all(|(tenant, _)| tenant != "a"), "{missed:?}");
        } else {
            world.run(&format!("jobs cancel {job} --force")).succeeds();
        }
        assert!(world.store().dump("Article") == expected);
        assert_all_inactive(&world);
    }
}

const SYNC: &str = "col copy Article Standby --sync --activate-tenants";

/// A standby whose tenants `a` and `b` have this `activity`, and each an object that searches miss. The source has since
/// lost another object of `a`, and its tenants are inactive.
fn with_outdated_standby(activity: Activity) -> World {
    let world = with_tenants();
    let_writes_age(&world);
    world.run(SYNC).succeeds();
    let store = world.store();
    for (tenant, at) in [("a", 3), ("b", 1)] {
        store.unindex("Standby", tenant, &[sample_id("Article", 1, at)], None);
        store.set_activity("Standby", tenant, activity);
    }
    store.put("Article", "a", sample_id("Article", 1, 0), None);
    deactivate_all(&world);
    let_writes_age(&world);
    world
}

/// How often the program has activated or deactivated tenants of the standby so far.
fn state_changes(world: &World) -> usize {
    let is_change = |it: &&String| *it == "PUT /v1/schema/Standby/tenants";
    world.writes().iter().filter(is_change).count()
}

fn assert_standby_is_inactive(world: &World) {
    let states = world.store().tenants("Standby");
    assert!(
        states.values().all(|it| *it == Activity::Cold),
        "{states:?}"
    );
}

#[test]
#[ignore = "thorough"]
fn a_sync_repairs_only_the_tenants_that_it_thins_and_deactivates() {
    for activity in [Activity::Cold, Activity::Hot] {
        let world = with_outdated_standby(activity);
        world.run(SYNC).succeeds();
        let untouched = ("b".to_owned(), sample_id("Article", 1, 1));
        assert_eq!(world.store().unfindable("Standby"), [untouched]);
        assert_eq!(world.store().count("Standby"), 29);
        assert_standby_is_inactive(&world);
        // The new update time of the repaired object is no foreign change.
        world.run(SYNC).succeeds();
    }
}

#[test]
#[ignore = "thorough"]
fn a_sync_neither_reloads_nor_repairs_a_tenant_that_stays_active() {
    let world = with_outdated_standby(Activity::Hot);
    for tenant in ["a", "b", "c"] {
        world.store().set_activity("Article", tenant, Activity::Hot);
    }
    let before = state_changes(&world);
    world.run(SYNC).succeeds();
    assert_eq!(world.store().count("Standby"), 29);
    assert_eq!(state_changes(&world), before);
    assert_eq!(world.store().unfindable("Standby").len(), 2);
}

#[test]
#[ignore = "thorough"]
fn the_sync_after_a_killed_one_repairs_the_thinned_tenant() {
    for (activity, request) in [
        (Activity::Hot, ("DELETE", "/v1/")),
        (Activity::Cold, ("PATCH", "/v1/objects")),
    ] {
        let world = with_outdated_standby(activity);
        let mut expected = world.store().dump("Standby");
        expected.retain(|it| it.id != sample_id("Article", 1, 0));
        world.run_killed(SYNC, 1, request, Moment::After);
        let_writes_age(&world);
        world.run(SYNC).succeeds();
        assert!(world.store().unfindable("Standby").is_empty());
        assert!(world.store().dump("Standby") == expected);
        assert_standby_is_inactive(&world);
        world.run(SYNC).succeeds();
    }
}

#[test]
#[ignore = "thorough"]
fn a_sync_loads_a_thinned_tenant_again_after_a_repair() {
    let world = with_outdated_standby(Activity::Cold);
    world.run(SYNC).succeeds();
    assert_reloaded_after_repair(&world, "Standby");
}

#[test]
#[ignore = "thorough"]
fn a_trap_that_a_repair_leaves_is_repaired_too() {
    for name in ["Article", "Standby"] {
        let (world, words) = match name {
            "Article" => with_missed_objects(),
            _ => (with_outdated_standby(Activity::Cold), SYNC.to_owned()),
        };
        let store = world.store().clone();
        // The wide search of a check starts from another object, and reaches these two.
        let trapped = [9, 12].map(|at| sample_id("Article", 1, at));
        world.at_request(2, ("PATCH", "/v1/objects"), move || {
            store.trap(name, "a", &trapped);
        });
        world.run(&words).succeeds();
        for id in trapped {
            let path = format!("/v1/objects/{name}/{id}");
            assert_eq!(world.sandbox.count("PATCH", &path), 2, "{name}");
        }
        assert_reloaded_after_repair(&world, name);
    }
}

#[test]
#[ignore = "thorough"]
fn the_inserts_of_an_application_are_not_taken_for_a_trap() {
    let (world, clear) = with_missed_objects();
    let model = world
        .store()
        .object("Article", "a", sample_id("Article", 1, 6));
    let model = model.unwrap();
    // The application adds an object at each search.
    for number in 1..200 {
        let store = world.store().clone();
        let object = (*model).clone();
        world.at_request(number, ("POST", "/v1/graphql"), move || {
            if store.unfindable("Article").len() == 1 {
                let id = sample_id("Later", 1, number as usize);
                let vector = Some([number as f32, 1.0, 2.0, 3.0].into());
                let mut object = object;
                object.vector = vector;
                store.put("Article", "a", id, Some(object));
            }
        });
    }
    world.run(&clear).succeeds();
    assert!(world.store().count("Article") > 29 + 10);
    assert_eq!(world.sandbox.count("PATCH", "/v1/objects"), 2);
}
