//! The server's filter finds an id only as its writer spelled it. That causes no false repair and no slow clear, and
//! a target gets the spelling that the ids of its source share.

use std::ops::Range;

use elysiactl::sandbox::{Activity, Fault, Rule, Settings, When, sample_id};
use serde_json::{Value, json};
use support::program::{Moment, World};
use uuid::Uuid;

const OBJECTS: usize = 24;
/// The number of spellings for which a filter asks.
pub const COMMON_SPELLINGS: usize = 4;

/// One of seven spellings of an id, of which the common ones come first.
pub fn spelled(id: Uuid, spelling: usize) -> String {
    match spelling {
        0 => id.to_string(),
        1 => id.to_string().to_uppercase(),
        2 => id.simple().to_string(),
        3 => id.simple().to_string().to_uppercase(),
        4 => id.braced().to_string(),
        5 => id.urn().to_string(),
        _ => id.to_string().replace('a', "A").replace('b', "B"),
    }
}

/// The collection `Doc` with ids in the common spellings.
fn scene(has_vectors: bool) -> World {
    let world = World::new(Settings::default());
    let schema = json!({"class": "Doc", "vectorizer": "none", "properties": [{"name": "title", "dataType": ["text"]}]});
    world.store().create(&schema).unwrap();
    let object = |at| {
        let id = spelled(sample_id("Doc", 1, at), at % COMMON_SPELLINGS);
        let vector = has_vectors.then_some([10, at]);
        json!({"class": "Doc", "id": id, "properties": {"title": "text"}, "vector": vector})
    };
    let body = json!({"objects": Vec::from_iter((0..OBJECTS).map(object))});
    support::post(world.sandbox.addr(), "/v1/batch/objects", &body.to_string());
    assert_eq!(world.store().count("Doc"), OBJECTS);
    world
        .store()
        .advance_clock(std::time::Duration::from_mins(1));
    world
}

#[test]
fn checks_and_merges_find_every_common_spelling_and_write_nothing() {
    for world in [scene(true), scene(false).over_rest()] {
        world.run("col check Doc").succeeds();
        world.run("col backup Doc").succeeds();
        for flags in ["--merge --on-conflict skip", "--replace"] {
            world
                .run(&format!("col restore latest {flags} --force"))
                .succeeds();
        }
        assert_eq!(world.sandbox.count("PATCH", ""), 0);
        assert_eq!(world.sandbox.count("POST", "/v1/batch/objects"), 1);
    }
}

#[test]
fn a_clear_deletes_every_common_spelling_in_batches() {
    let world = scene(true);
    world.run("col clear Doc --method by-id --force").succeeds();
    assert_eq!(world.store().count("Doc"), 0);
    assert_eq!(world.sandbox.count("DELETE", "/v1/objects/"), 0);
}

#[test]
fn a_clear_divides_a_filter_that_is_too_large_for_a_gateway() {
    let world = scene(true);
    let refusal = Rule::new(
        "DELETE",
        "/v1/batch/objects",
        When::Nth(1..=2),
        support::status(413),
    );
    world.sandbox.faults().add(refusal);
    world.run("col clear Doc --method by-id --force").succeeds();
    assert_eq!(world.store().count("Doc"), 0);
}

/// Writes the objects with these numbers to `Doc`, each in the spelling that `spelling_of` gives its number.
fn write_docs(
    world: &World,
    tenant: &str,
    numbers: Range<usize>,
    spelling_of: impl Fn(usize) -> usize,
) {
    let object = |at| {
        let id = spelled(sample_id("Doc", 1, at), spelling_of(at));
        let mut object =
            json!({"class": "Doc", "id": id, "properties": {"title": "text"}, "vector": [10, at]});
        if !tenant.is_empty() {
            object["tenant"] = tenant.into();
        }
        object
    };
    let body = json!({"objects": Vec::from_iter(numbers.map(object))});
    support::post(world.sandbox.addr(), "/v1/batch/objects", &body.to_string());
}

fn empty_docs(has_tenants: bool) -> World {
    let world = World::new(Settings::default());
    let schema = json!({
        "class": "Doc", "vectorizer": "none", "multiTenancyConfig": {"enabled": has_tenants},
        "properties": [{"name": "title", "dataType": ["text"]}],
    });
    world.store().create(&schema).unwrap();
    world
}

/// The number of objects in `name` that a filter finds by this spelling of their ids.
fn found(world: &World, name: &str, tenant: &str, spelling: usize) -> usize {
    let ids = Value::from_iter((0..OBJECTS).map(|at| spelled(sample_id("Doc", 1, at), spelling)));
    let filter = json!({"path": ["id"], "operator": "ContainsAny", "valueTextArray": ids});
    let body =
        json!({"dryRun": true, "output": "verbose", "match": {"class": name, "where": filter}});
    let path = match tenant {
        "" => "/v1/batch/objects".to_owned(),
        tenant => format!("/v1/batch/objects?tenant={tenant}"),
    };
    let reply = support::send(world.sandbox.addr(), "DELETE", &path, &body.to_string());
    reply.matches("DRYRUN").count()
}

#[test]
fn a_restore_a_copy_and_a_sync_write_the_spelling_that_all_ids_share() {
    for (spelling, world) in [(1, empty_docs(false)), (2, empty_docs(false).over_rest())] {
        write_docs(&world, "", 0..OBJECTS - 1, |_| spelling);
        world.run("col copy Doc Standby --sync").succeeds();
        write_docs(&world, "", OBJECTS - 1..OBJECTS, |_| spelling);
        for words in [
            "col copy Doc Standby --sync",
            "col copy Doc Copy --verify",
            "col backup Doc",
            "col restore latest --name Restored --verify",
        ] {
            world.run(words).succeeds();
        }
        for name in ["Standby", "Copy", "Restored"] {
            assert_eq!(found(&world, name, "", spelling), OBJECTS, "{name}");
        }
    }
}

#[test]
fn a_merge_keeps_the_usual_spelling_of_its_target() {
    for (spelling, world) in [(1, empty_docs(false)), (2, empty_docs(false).over_rest())] {
        write_docs(&world, "", 0..OBJECTS / 2, |_| 0);
        world.run("col copy Doc Copy").succeeds();
        world.run("col copy Doc Restored").succeeds();
        world.run("col clear Doc --force").succeeds();
        write_docs(&world, "", 0..OBJECTS, |_| spelling);
        for words in [
            "col copy Doc Copy --merge --force --batch-size 4",
            "col backup Doc",
            "col restore latest --name Restored --merge --force",
        ] {
            world.run(words).succeeds();
        }
        for name in ["Copy", "Restored"] {
            assert_eq!(found(&world, name, "", 0), OBJECTS, "{name}");
        }
    }
}

#[test]
fn a_mixture_and_a_refused_probe_give_the_usual_spelling() {
    let mixed = empty_docs(false);
    write_docs(&mixed, "", 0..OBJECTS, |at| usize::from(at > 0));
    let refusing = empty_docs(false).over_rest();
    write_docs(&refusing, "", 0..OBJECTS, |_| 1);
    let refusal = Rule::new("POST", "/v1/graphql", When::Always, support::status(403));
    refusing.sandbox.faults().add(refusal);
    for world in [mixed, refusing] {
        world.run("col copy Doc Copy --batch-size 2").succeeds();
        assert_eq!(found(&world, "Copy", "", 0), OBJECTS);
    }
}

#[test]
fn one_tenant_does_not_give_its_spelling_to_another() {
    for second in [0, 1] {
        let world = empty_docs(true);
        for (tenant, spelling) in [("a", 1), ("b", second)] {
            world.store().add_tenant("Doc", tenant, Activity::Hot);
            write_docs(&world, tenant, 0..OBJECTS, |_| spelling);
        }
        for words in [
            "col copy Doc Copy --workers 1 --batch-size 8 --verify",
            "col backup Doc --workers 1",
            "col restore latest --name Restored",
        ] {
            world.run(words).succeeds();
        }
        for name in ["Copy", "Restored"] {
            for tenant in ["a", "b"] {
                let found = found(&world, name, tenant, second);
                assert_eq!(found, OBJECTS, "{name} {tenant}");
            }
        }
    }
}

#[test]
fn an_inactive_tenant_is_asked_for_its_spelling_when_it_is_read() {
    let world = empty_docs(true);
    for (tenant, spelling) in [("a", 1), ("b", 0)] {
        world.store().add_tenant("Doc", tenant, Activity::Hot);
        write_docs(&world, tenant, 0..OBJECTS, |_| spelling);
    }
    world.store().set_activity("Doc", "b", Activity::Cold);
    world
        .run("col copy Doc Copy --activate-tenants --workers 1 --batch-size 8")
        .succeeds();
    world.store().set_activity("Copy", "b", Activity::Hot);
    assert_eq!(found(&world, "Copy", "b", 0), OBJECTS);
}

#[test]
fn a_tenant_that_gives_no_answer_does_not_cost_the_others_their_spelling() {
    let world = empty_docs(true).over_rest();
    for tenant in ["a", "b"] {
        world.store().add_tenant("Doc", tenant, Activity::Hot);
        write_docs(&world, tenant, 0..OBJECTS, |_| 1);
    }
    let first_ids = "/v1/objects?class=Doc&limit=100&after=&tenant=b";
    let refusal = Rule::new("GET", first_ids, When::Always, support::status(422));
    world.sandbox.faults().add(refusal);
    world
        .run("col copy Doc Copy --workers 1 --batch-size 8")
        .succeeds();
    assert_eq!(world.sandbox.count("GET", first_ids), 1);
    for tenant in ["a", "b"] {
        assert_eq!(found(&world, "Copy", tenant, 1), OBJECTS, "{tenant}");
    }
}

#[test]
fn an_object_that_is_gone_after_the_listing_is_no_sign_of_another_spelling() {
    let world = empty_docs(true).over_rest();
    for tenant in ["a", "b"] {
        world.store().add_tenant("Doc", tenant, Activity::Hot);
        write_docs(&world, tenant, 0..OBJECTS, |_| 1);
    }
    let first_ids = "/v1/objects?class=Doc&limit=100&after=&tenant=b";
    let gone = json!({
        "class": "Doc", "id": sample_id("Doc", 1, OBJECTS), "tenant": "b", "properties": {},
        "creationTimeUnix": 1, "lastUpdateTimeUnix": 1,
    });
    let listing = Fault::Status {
        status: 200,
        retry_after: None,
        body: json!({"objects": [gone], "totalResults": 1}).to_string(),
    };
    let stale = Rule::new("GET", first_ids, When::Always, listing);
    world.sandbox.faults().add(stale);
    world
        .run("col copy Doc Copy --workers 1 --batch-size 8")
        .succeeds();
    assert_eq!(world.sandbox.count("GET", first_ids), 1);
    for tenant in ["a", "b"] {
        assert_eq!(found(&world, "Copy", tenant, 1), OBJECTS, "{tenant}");
    }
}

#[test]
fn a_resumed_backup_remembers_that_an_earlier_tenant_has_the_usual_spelling() {
    let world = empty_docs(true).over_rest();
    for (tenant, count, spelling) in [("a", 8, 0), ("b", 3 * OBJECTS, 1)] {
        world.store().add_tenant("Doc", tenant, Activity::Hot);
        write_docs(&world, tenant, 0..count, |_| spelling);
    }
    let backup = "col backup Doc --workers 1 --batch-size 8 --resume";
    world.run_killed(backup, 8, ("GET", "/v1/objects?"), Moment::Before);
    // Now only the job's record shows the spelling that it has read.
    write_docs(&world, "a", 0..8, |_| 1);
    world.run(backup).succeeds();
    world.run("col restore latest --name Restored").succeeds();
    assert_eq!(found(&world, "Restored", "a", 0), 8);
}

#[test]
fn a_probe_that_fails_is_repeated_and_fails_no_backup() {
    for (when, spelling) in [(When::Nth(1..=1), 1), (When::Always, 0)] {
        let world = empty_docs(false);
        write_docs(&world, "", 0..OBJECTS, |_| 1);
        let search = "/v1/graphql#/weaviate.v1.Weaviate/Search";
        let failure = Rule::new("POST", search, when, support::unavailable());
        world.sandbox.faults().add(failure);
        world.run("col backup Doc --retry-for 1s").succeeds();
        world.sandbox.faults().clear();
        world.run("col restore latest --name Restored").succeeds();
        assert_eq!(found(&world, "Restored", "", spelling), OBJECTS);
    }
}

#[test]
#[ignore = "thorough"]
fn the_spelling_outlasts_a_kill_inactive_tenants_and_a_restore_point() {
    let world = empty_docs(true);
    world.store().add_tenant("Doc", "a", Activity::Hot);
    write_docs(&world, "a", 0..OBJECTS, |_| 3);
    world.store().set_activity("Doc", "a", Activity::Cold);
    world
        .run("col backup Doc -o b --activate-tenants")
        .succeeds();
    world.store().add_tenant("Doc", "b", Activity::Hot);
    world.run("col backup Doc -o b --skip-inactive").succeeds();

    for (name, words) in [
        (
            "Restored",
            "col restore --from b --latest Doc --name Restored",
        ),
        ("Copy", "col copy Doc Copy --activate-tenants"),
    ] {
        let words = format!("{words} --batch-size 4 --workers 1 --resume");
        world.run_killed(&words, 3, ("POST", "/v1/batch/objects"), Moment::After);
        world.run(&words).succeeds();
        world.store().set_activity(name, "a", Activity::Hot);
        assert_eq!(found(&world, name, "a", 3), OBJECTS, "{name}");
    }
}
