//! Objects that come without vectors: either the server computes them, or the user learns that no search finds them.

use std::sync::mpsc::channel;
use std::time::Duration;

use elysiactl::sandbox::{Fault, Rule, Settings, When, sample_id};
use serde_json::{Value, json};
use support::program::{Exit, World};
use uuid::Uuid;

use super::back_up;

const MODULE: &str = "text2vec-ollama";
const RESTORE: &str = "col restore herbs.json --schema schema.json";
const NO_VECTOR: &str = "no object has a vector";

/// Writes a schema with these settings, and a reply of the server in which only the last objects have vectors.
fn herbs(mut schema: Value, without_vector: u128, with_vector: u128) -> World {
    let world = World::new(Settings {
        modules: vec![MODULE.to_owned()],
        ..Settings::default()
    });
    schema["class"] = json!("Herb");
    schema["properties"] = json!([{"name": "text", "dataType": ["text"]}]);
    let objects = Vec::from_iter((1..=without_vector + with_vector).map(|at| {
        let mut object =
            json!({"class": "Herb", "id": Uuid::from_u128(at), "properties": {"text": "herb"}});
        if at > without_vector {
            object["vector"] = json!([1, 0]);
        }
        object
    }));
    std::fs::write(world.at("schema.json"), schema.to_string()).unwrap();
    std::fs::write(
        world.at("herbs.json"),
        json!({"objects": objects}).to_string(),
    )
    .unwrap();
    world
}

#[test]
fn a_restore_warns_if_a_vector_index_stays_empty() {
    for (schema, with_vector, warns) in [
        (json!({"vectorizer": "none"}), 0, true),
        (json!({"vectorizer": "none"}), 1, false),
        (json!({"vectorIndexConfig": {"skip": true}}), 0, false),
    ] {
        let world = herbs(schema, 4, with_vector);
        let plan = world.run(&format!("{RESTORE} --dry-run")).succeeds();
        assert_eq!(plan.stdout.contains(NO_VECTOR), warns, "{plan:#?}");
        let ended = world.run(RESTORE).succeeds();
        assert_eq!(
            ended.has(&format!("warning: {NO_VECTOR}")),
            warns,
            "{ended:#?}"
        );
    }
}

#[test]
fn a_restore_warns_of_an_archive_that_was_made_without_vectors() {
    for flags in ["--skip-vectors", ""] {
        let world = World::with_objects(3);
        let ended = world.run(&back_up(&world, flags)).succeeds();
        assert_eq!(ended.has(NO_VECTOR), !flags.is_empty(), "{ended:#?}");
    }
}

#[test]
fn a_check_counts_the_objects_without_a_vector() {
    for with_vector in [0, 2] {
        let world = herbs(json!({"vectorizer": "none"}), 4, with_vector);
        world.run(RESTORE).succeeds();
        for flags in ["", "--json"] {
            let ended = world.run(&format!("col check Herb {flags}")).succeeds();
            ended.assert_has("4 objects have no vector");
            assert!(!ended.has("none is missed"), "{ended:#?}");
        }
    }
}

#[test]
fn a_short_restore_begins_with_a_small_write_if_the_server_computes_vectors() {
    // Over gRPC, the first object is sent alone.
    let world = herbs(json!({"vectorizer": MODULE}), 150, 0).over_rest();
    let (sender, stored) = channel();
    let store = world.store().clone();
    world.at_request(2, ("POST", "/v1/batch/objects"), move || {
        sender.send(store.count("Herb")).unwrap();
    });
    let ended = world.run(&format!("{RESTORE} --revectorize")).succeeds();
    assert_eq!(stored.try_recv(), Ok(100));
    assert_eq!(world.store().count("Herb"), 150);
    assert!(!ended.has(NO_VECTOR), "{ended:#?}");
}

#[test]
fn a_search_that_meets_vectors_of_two_lengths_is_not_retried() {
    for (lengths, code) in [("6 vs 4", Exit::Incomplete), ("0 vs 4", Exit::Done)] {
        let world = World::with_objects(12).over_rest();
        world.store().advance_clock(Duration::from_mins(2));
        world.run("col check Article").succeeds();
        let last_search = world.sandbox.count("POST", "/v1/graphql") as u64;
        let words = format!("vector search: {lengths}: vector lengths don't match");
        let failure = Fault::Status {
            status: 200,
            retry_after: None,
            body: json!({"errors": [{"message": words}]}).to_string(),
        };
        let once = When::Nth(last_search..=last_search);
        let faults = world.sandbox.faults();
        let rule = faults.add(Rule::new("POST", "/v1/graphql", once, failure));
        world.run("col check Article").exits(code);
        assert_eq!(faults.struck(rule), 1);
    }
}

#[test]
fn a_repair_reports_a_vector_of_another_length_and_ends() {
    for words in [
        "new node has a vector with length 6. Existing nodes have vectors with length 4",
        "new node has a multi vector with length 6 at position 0",
        "insert called with a vector of the wrong size: 6. Saved length: 4",
    ] {
        let world = World::with_objects(12);
        let store = world.store();
        let [too_long, repairable] = [0, 1].map(|at| sample_id("Article", 1, at));
        store.unindex("Article", "", &[too_long, repairable], None);
        store.advance_clock(Duration::from_mins(2));
        let before = store.dump("Article");
        let refusal = Fault::Status {
            status: 500,
            retry_after: None,
            body: json!({"error": [{"message": words}]}).to_string(),
        };
        let path = format!("/v1/objects/Article/{too_long}");
        world
            .sandbox
            .faults()
            .add(Rule::new("PATCH", &path, When::Always, refusal));

        let ended = world
            .run("col check Article --repair --force --retry-for 2s")
            .exits(Exit::Difference);
        ended.assert_has_words("1 object could not be repaired; the vectors differ in length");
        assert_eq!(store.unfindable("Article"), [(String::new(), too_long)]);
        assert_eq!(world.unfinished(), None);
        assert!(store.dump("Article") == before);
    }
}

#[test]
fn a_repair_does_not_count_an_object_whose_search_has_failed() {
    let world = World::with_objects(12).over_rest();
    let store = world.store();
    let [too_long, repairable] = [0, 1].map(|at| sample_id("Article", 1, at));
    store.unindex("Article", "", &[too_long, repairable], None);
    store.advance_clock(Duration::from_mins(2));
    let answer = |status, body: serde_json::Value| Fault::Status {
        status,
        retry_after: None,
        body: body.to_string(),
    };
    let words = "new node has a vector with length 6. Existing nodes have vectors with length 4";
    let refusal = answer(500, json!({"error": [{"message": words}]}));
    let words = "vector search: 6 vs 4: vector lengths don't match";
    let failure = answer(200, json!({"errors": [{"message": words}]}));
    let path = format!("/v1/objects/Article/{too_long}");
    let faults = world.sandbox.faults().clone();
    faults.add(Rule::new("PATCH", &path, When::Always, refusal));
    world.at_request(1, ("PATCH", &path), move || {
        faults.add(Rule::new("POST", "/v1/graphql", When::Nth(1..=1), failure));
    });

    let ended = world
        .run("col check Article --repair --force")
        .exits(Exit::Difference);
    ended.assert_has_words("this attempt has repaired 1 object");
    ended.assert_has_words("1 object could not be repaired");
    assert_eq!(store.unfindable("Article"), [(String::new(), too_long)]);
}
