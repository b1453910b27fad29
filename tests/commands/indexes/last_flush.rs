//! A job's last flush names stored ids for every shard, so a later crash of the server takes nothing out of the indexes.

use elysiactl::sandbox::{Activity, Fault, Rule, Settings, Store, When, sample_definition};
use serde_json::{Value, json};
use support::program::{Moment, World};

use super::back_up;

const BATCH: (&str, &str) = ("POST", "/v1/batch/objects");
const FLUSH: (&str, &str) = ("DELETE", "/v1/batch/objects");
const COPY: &str = "col copy Article Copy";
const NOT_FLUSHED: &str = "the indexes were not flushed";
const TENANTS: [&str; 6] = ["a", "b", "c", "d", "e", "f"];

/// An empty `Article` with these members, on a server whose crash loses what is not flushed.
fn world_on(settings: Settings, members: &Value) -> World {
    let store = Store::cluster(3);
    let mut definition = sample_definition("Article");
    for (name, value) in members.as_object().unwrap() {
        definition[name] = value.clone();
    }
    store.create(&definition).unwrap();
    World::over(settings, store).over_rest()
}

fn with_shards(settings: Settings, shards: u32, objects: usize) -> World {
    let sharding = json!({"shardingConfig": {"desiredCount": shards}});
    let world = world_on(settings, &sharding);
    world.store().fill("Article", objects, 4, 1);
    world
}

fn with_tenants() -> World {
    let tenancy = json!({"multiTenancyConfig": {"enabled": true}});
    let world = world_on(Settings::default(), &tenancy);
    for tenant in TENANTS {
        world.store().add_tenant("Article", tenant, Activity::Hot);
    }
    world.store().fill("Article", 30, 4, 1);
    world
}

#[track_caller]
fn assert_survives_a_crash(world: &World, words: &str) {
    let ended = world.run(words).succeeds();
    assert!(!ended.has(NOT_FLUSHED), "{ended:#?}");
    world.store().crash(1);
    assert_eq!(world.store().unfindable("Copy"), [], "{words}");
}

/// The number of listings between the last batch and the last flush.
fn listings_for_flushes(world: &World) -> usize {
    let requests = world.sandbox.requests();
    requests
        .iter()
        .rev()
        .skip_while(|it| !it.matches(FLUSH.0, FLUSH.1))
        .take_while(|it| !it.matches(BATCH.0, BATCH.1))
        .filter(|it| it.matches("GET", "/v1/objects?"))
        .count()
}

#[test]
fn restored_tenants_survive_a_crash_and_cost_no_listing() {
    let world = with_tenants();
    assert_survives_a_crash(&world, &back_up(&world, ""));
    assert_eq!(world.sandbox.count(FLUSH.0, FLUSH.1), TENANTS.len());
    assert_eq!(listings_for_flushes(&world), 0);
}

#[test]
#[ignore = "thorough"]
fn tenants_of_an_earlier_attempt_survive_a_crash_and_cost_no_listing() {
    for is_copy in [false, true] {
        let world = with_tenants();
        let words = if is_copy {
            COPY.to_owned()
        } else {
            back_up(&world, "")
        };
        let words = format!("{words} --batch-size 5 --workers 1 --resume");
        world.run_killed(&words, 6, BATCH, Moment::Before);
        assert_survives_a_crash(&world, &words);
        // One listing may serve to recognise the collection.
        assert!(listings_for_flushes(&world) <= 1);
    }
}

#[test]
#[ignore = "thorough"]
fn every_shard_survives_a_crash() {
    for (version, limit, shards, objects) in [
        ("1.41.3", 10_000, 1, 20),
        ("1.41.3", 10_000, 3, 100),
        // The collection has fewer objects than a flush would name.
        ("1.41.3", 10_000, 3, 7),
        // One deletion takes fewer objects than a flush names.
        ("1.41.3", 20, 16, 300),
        // One page has fewer objects than a flush needs, and the job knows too few.
        ("1.41.3", 20, 4, 50),
        ("1.38.11", 10_000, 3, 100),
    ] {
        let settings = Settings {
            version: version.to_owned(),
            query_maximum_results: limit,
            ..Settings::default()
        };
        assert_survives_a_crash(&with_shards(settings, shards, objects), COPY);
    }
}

#[test]
#[ignore = "thorough"]
fn a_merge_into_ids_in_upper_case_is_flushed_at_once() {
    let world = world_on(Settings::default(), &json!({}));
    world.store().create(&sample_definition("Copy")).unwrap();
    let id = "abcdefab-0000-4000-8000-00000000000a";
    for (class, id, title) in [
        ("Article", id.to_owned(), "new"),
        ("Copy", id.to_uppercase(), "old"),
    ] {
        let object =
            json!({"class": class, "id": id, "properties": {"title": title}, "vector": [1, 2]});
        let body = json!({"objects": [object]}).to_string();
        support::post(world.sandbox.addr(), BATCH.1, &body);
    }
    assert_survives_a_crash(&world, &format!("{COPY} --merge --force"));
    assert_eq!(world.sandbox.count(FLUSH.0, FLUSH.1), 1);
}

#[test]
fn other_ids_are_listed_if_a_written_one_does_not_match() {
    let world = with_shards(Settings::default(), 1, 20);
    let store = world.store().clone();
    let first = store.dump("Article")[0].id;
    world.at_request(1, FLUSH, move || store.unindex_ids("Copy", "", &[first]));
    let words = format!("{} --workers 1", back_up(&world, ""));
    let ended = world.run(&words).succeeds();
    assert!(!ended.has(NOT_FLUSHED), "{ended:#?}");
    assert_eq!(world.sandbox.count(FLUSH.0, FLUSH.1), 2);
    world.store().crash(1);
    assert_eq!(world.store().unfindable("Copy"), [(String::new(), first)]);
}

#[test]
fn a_flush_that_matches_too_few_objects_counts_as_refused() {
    let world = with_shards(Settings::default(), 3, 100);
    let objects = vec![json!({"id": "any", "status": "DRYRUN"}); 41];
    let results = json!({"matches": 41, "limit": 10_000, "failed": 0, "objects": objects});
    let reply = Fault::Status {
        status: 200,
        retry_after: None,
        body: json!({"results": results}).to_string(),
    };
    let rule = Rule::new(FLUSH.0, FLUSH.1, When::Always, reply);
    world.sandbox.faults().add(rule);
    world.run(COPY).succeeds().assert_has_words(NOT_FLUSHED);
    assert_eq!(world.sandbox.count(FLUSH.0, FLUSH.1), 2);
}

#[test]
#[ignore = "thorough"]
fn a_flush_after_a_repair_makes_up_for_one_that_matched_nothing() {
    let world = with_shards(Settings::default(), 1, 5);
    let store = world.store().clone();
    let ids = Vec::from_iter(store.dump("Article").iter().map(|it| it.id));
    world.at_request(1, FLUSH, move || store.unindex_ids("Copy", "", &ids));
    assert_survives_a_crash(&world, &format!("{COPY} --verify"));
}

#[test]
fn a_flush_of_a_read_only_shard_counts_as_refused() {
    let world = with_shards(Settings::default(), 1, 5);
    let store = world.store().clone();
    world.at_request(1, FLUSH, move || store.set_read_only("Copy", true));
    world.run(COPY).succeeds().assert_has_words(NOT_FLUSHED);
}

#[test]
#[ignore = "thorough"]
fn a_batch_that_a_crash_has_taken_out_of_the_index_of_ids_is_written_again() {
    let dot = json!({"vectorIndexConfig": {"distance": "dot"}});
    let world = super::world_with(&dot).over_rest();
    world.store().fill("Article", 5, 4, 1);
    let store = world.store().clone();
    let ids = Vec::from_iter(store.dump("Article").iter().map(|it| it.id));
    world.at_request(1, FLUSH, move || {
        store.crash(1);
        store.unindex_ids("Copy", "", &ids);
    });
    assert_survives_a_crash(&world, COPY);
}
