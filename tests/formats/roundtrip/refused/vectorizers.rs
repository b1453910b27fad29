//! Vectorizer modules that the server has, lacks, or would use without being asked.

use elysiactl::api::Reshape;
use elysiactl::error::Kind;
use elysiactl::sandbox::Settings;
use serde_json::{Value, json};
use support::api::{self, restore};
use support::restore_request;

use super::{Scene, object, plain};

fn with_modules(default: bool) -> Settings {
    Settings {
        modules: vec!["text2vec-openai".to_owned()],
        default_vectorizer: default.then(|| "text2vec-openai".to_owned()),
        // Newer servers have no default vectorizer.
        version: "1.39.18".to_owned(),
        ..Settings::default()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_definition_without_vectorizer_does_not_get_the_default_one_of_the_server() {
    let schema = |vectorizer: Value| {
        let mut schema =
            json!({"class": "TryArt", "properties": [{"name": "title", "dataType": ["text"]}]});
        if !vectorizer.is_null() {
            schema["vectorizer"] = vectorizer;
        }
        schema
    };
    let without =
        json!({"id": "00000000-0000-4000-8000-000000000001", "properties": {"title": "t1"}});
    for (vectorizer, object) in [
        (json!(null), without.clone()),
        (json!(null), object(1, None)),
        (json!(""), without),
    ] {
        let object =
            json!([{"id": object["id"], "properties": {"title": "t"}, "vector": object["vector"]}]);
        let scene = Scene::of(with_modules(true), schema(vectorizer), object).await;
        let outcome = scene.restore().await.unwrap();
        assert_eq!(
            (outcome.exit_code, outcome.tally.accepted),
            (0, 1),
            "{outcome:?}"
        );
        let made = scene.sandbox.store().definition("TryArt").unwrap();
        assert_eq!(made["vectorizer"], "none");
        scene.sandbox.stop().await;
    }
}

/// The collection to merge into has the server's vectorizer: the definitions differ, and computing vectors costs money.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_merge_into_a_collection_with_a_vectorizer_needs_consent_to_the_difference_and_the_costs()
{
    let mut schema = plain();
    schema.as_object_mut().unwrap().remove("vectorizer");
    let mut without = object(1, None);
    without.as_object_mut().unwrap().remove("vector");
    let scene = Scene::of(with_modules(true), schema.clone(), json!([without])).await;
    schema["vectorizer"] = json!("text2vec-openai");
    scene.sandbox.store().create(&schema).unwrap_or_default();
    support::post(scene.sandbox.addr(), "/v1/schema", &schema.to_string());
    let mut request = restore_request(&scene.sandbox.connection(), &scene.document, None);
    request.merge = true;
    request.revectorize = true;
    let error = restore(&scene.session, &request).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Incompatible, "{error}");
    assert!(error.message().contains("/vectorizer"), "{error}");
    request.force_schema = true;
    request.revectorize = false;
    let (outcome, costs) = api::restore_declining_costs(&scene.session, &request).await;
    let error = outcome.unwrap_err();
    assert_eq!(error.kind(), Kind::Declined, "{error}");
    assert!(costs[0].contains("`text2vec-openai`"), "{costs:?}");
    assert_eq!(scene.sandbox.store().count("TryArt"), 0);
    request.revectorize = true;
    assert_eq!(
        restore(&scene.session, &request)
            .await
            .unwrap()
            .tally
            .accepted,
        1
    );
    scene.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_error_about_a_missing_module_names_the_flag_that_removes_it() {
    let skip = json!({"text2vec-contextionary": {"skip": false, "vectorizePropertyName": false}});
    let mut own = plain();
    own["vectorizer"] = json!("text2vec-contextionary");
    own["moduleConfig"] =
        json!({"text2vec-contextionary": {"vectorizeClassName": true}, "generative-cohere2": {}});
    own["properties"][0]["moduleConfig"] = skip;
    let mut named = plain();
    named.as_object_mut().unwrap().remove("vectorizer");
    named["vectorConfig"] =
        json!({"a": {"vectorizer": {"text2vec-contextionary": {}}, "vectorIndexType": "hnsw"}});
    for schema in [own, named] {
        let scene = Scene::of(with_modules(false), schema, json!([object(1, None)])).await;
        let outcome = scene.restore().await;
        scene.assert_nothing_left(outcome, "`text2vec-contextionary`", &["--vectorizer none"]);
        let mut request = restore_request(&scene.sandbox.connection(), &scene.document, None);
        request.reshape = Reshape {
            without_vectorizers: true,
            ..Reshape::default()
        };
        let outcome = restore(&scene.session, &request).await.unwrap();
        assert_eq!(
            (outcome.exit_code, outcome.tally.accepted),
            (0, 1),
            "{outcome:?}"
        );
        scene.sandbox.stop().await;
    }
}
