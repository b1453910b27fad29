//! A model behind a vectorizer that is busy, in the words of each module.

use elysiactl::sandbox::{ObjectFault, sample_id};
use support::program::{Exit, World};

const WAITING: &str = "cannot compute the vectors";
const GROUP_NOTE: &str = "can fail its whole group";

const BUSY: [&str; 8] = [
    "text2vec-weaviate module: Weaviate embed API error: 429 too many requests",
    "failed to parse vectorization response (status 502): invalid character '<' looking for beginning of value",
    "unmarshal response body. Got: <html><head><title>502 Bad Gateway</title></head></html>: invalid character '<'",
    "failed with status: 503 error: Model x is currently loading estimated time: 20",
    "failed to vectorize batch of objects: connection to Ollama API failed with error: server busy, please try again.",
    "connection to: Databricks Foundation Model API failed with error code: REQUEST_LIMIT_EXCEEDED message: x",
    "amazon: invoke model: couldn't invoke x model: operation error Bedrock Runtime: InvokeModel, https response error StatusCode: 429",
    "request rate limit exceeded and will not refresh in time",
];

/// A server with 20 objects that refuses a copy of the first ones, each with one of these `texts`.
fn refusing(texts: &[&'static str]) -> World {
    let world = World::with_objects(20);
    for (position, text) in texts.iter().enumerate() {
        let id = sample_id("Article", 1, position);
        let faults = world.sandbox.faults();
        faults.fail_object(id, ObjectFault::Says(text));
    }
    world
}

#[test]
fn a_busy_model_is_waited_for_whatever_its_module_calls_that() {
    // Over REST, all objects are in the first request.
    let world = refusing(&BUSY).over_rest();
    let running = world.start("col copy Article Copy --workers 1 -v");
    let said = running.says(" now: ");
    let all_wait = format!("{WAITING} of {} objects", BUSY.len());
    assert!(said.contains(&all_wait), "{said}");
    for position in 0..BUSY.len() {
        let id = sample_id("Article", 1, position);
        world.sandbox.faults().clear_object(id);
    }
    running.wait().succeeds();
    world.assert_equal("Article", "Copy");
}

#[test]
fn a_wrong_key_or_address_and_a_missing_model_are_not_waited_for() {
    let wrong = [
        "text2vec-weaviate module: Weaviate embed API error: 401 invalid token",
        "amazon: invoke model: couldn't invoke x model: https response error StatusCode: 403",
        "failed to parse vectorization response (status 404): invalid character '<'",
        "failed to parse vectorization response (status 500): invalid character 'I'",
        "unmarshal response body. Got: <html><title>404 Not Found</title></html>",
        "connection to Ollama API failed with error: model \"x\" not found, try pulling it first",
        "invalid date property 'd' on class 'A': the given value is 'failed with status: 503'",
    ];
    let world = refusing(&wrong);
    let ended = world
        .run("col copy Article Copy --retry-for 1s -v")
        .exits(Exit::Incomplete);
    assert!(!ended.has(WAITING), "{ended:#?}");
    assert_eq!(world.store().count("Copy"), 20 - wrong.len());
}

#[test]
#[ignore = "thorough"]
fn a_refused_text_gets_the_note_about_groups_and_a_missing_model_does_not() {
    for (text, has_note) in [
        (
            "text2vec-weaviate module: Weaviate embed API error: 400 too long",
            true,
        ),
        (
            "connection to Ollama API failed with error: model \"x\" not found, try pulling it first",
            false,
        ),
    ] {
        let ended = refusing(&[text; 3])
            .run("col copy Article Copy")
            .exits(Exit::Incomplete);
        assert_eq!(ended.has(GROUP_NOTE), has_note, "{ended:#?}");
    }
}
