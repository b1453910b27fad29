//! Restores into a collection that lacks properties of the archive: they are added as the archive defines them, or
//! nothing is written. The server's auto-schema never decides their types.

use std::path::PathBuf;
use std::time::Duration;

use elysiactl::api::Outcome;
use elysiactl::error::{Error, Kind};
use elysiactl::sandbox::{Fault, Rule, Sandbox, Settings, When};
use elysiactl::testing::recorded::list_jobs;
use elysiactl::testing::session::Session;
use serde_json::{Value, json};
use support::api::{self, restore};
use support::{folder_and_session, rest, restore_request, unavailable};

/// A server with a collection, a document to restore, and a session.
struct Scene {
    sandbox: Sandbox,
    session: Session,
    folder: tempfile::TempDir,
    document: PathBuf,
    force: bool,
}

fn title() -> Value {
    json!({"name": "title", "dataType": ["text"]})
}

/// Two objects with these properties.
fn objects(properties: &Value) -> Value {
    let object = |number: u32| {
        let id = format!("00000000-0000-4000-8000-00000000000{number}");
        json!({"id": id, "properties": properties, "vector": [0.1, 0.2, number]})
    };
    json!([object(1), object(2)])
}

impl Scene {
    /// The collection has the properties `there`; the document defines `archived` and has objects with `values`.
    async fn of(there: Value, archived: Value, values: Value) -> Scene {
        let sandbox = Sandbox::start(Settings::default()).await.unwrap();
        let class = |properties: &Value| json!({"class": "Article", "vectorizer": "none", "properties": properties});
        sandbox.store().create(&class(&there)).unwrap();
        let (folder, session) = folder_and_session();
        let document = folder.path().join("document.json");
        let text = json!({"schema": class(&archived), "objects": objects(&values)});
        std::fs::write(&document, text.to_string()).unwrap();
        Scene {
            sandbox,
            session,
            folder,
            document,
            force: true,
        }
    }

    async fn merge(&self) -> Result<Outcome, Error> {
        self.merge_over(&self.sandbox.connection()).await
    }

    async fn merge_over(&self, connection: &elysiactl::api::Connection) -> Result<Outcome, Error> {
        let mut request = restore_request(connection, &self.document, None);
        request.merge = true;
        request.force_schema = self.force;
        restore(&self.session, &request).await
    }

    fn property(&self, name: &str) -> Value {
        let definition = self.sandbox.store().definition("Article").unwrap();
        let list = definition["properties"].as_array().unwrap().clone();
        let mut named = list.into_iter().filter(|property| property["name"] == name);
        named.next().unwrap_or(Value::Null)
    }

    fn jobs(&self) -> usize {
        let jobs = list_jobs(&self.session.state).unwrap();
        let open = jobs
            .iter()
            .filter(|job| !job.state.as_ref().unwrap().is_done);
        open.count()
    }

    /// Requires that nothing was written, the definition is unchanged, no job is left, and the error contains `words`.
    fn assert_untouched(&self, outcome: Result<Outcome, Error>, before: &Value, words: &str) {
        let error = outcome.unwrap_err();
        assert_eq!(error.kind(), Kind::Incompatible, "{error}");
        assert!(error.message().contains(words), "{error}");
        assert_eq!(self.sandbox.store().count("Article"), 0);
        let after = self.sandbox.store().definition("Article").unwrap();
        assert_eq!(&after, before);
        assert_eq!(self.jobs(), 0);
    }

    fn definition(&self) -> Value {
        self.sandbox.store().definition("Article").unwrap()
    }
}

/// Types that auto-schema would guess wrong: an integer, a text that looks like a date, and an object with both.
fn archived() -> Value {
    json!([title(),
        {"name": "n", "dataType": ["int"]},
        {"name": "extra", "dataType": ["text"], "tokenization": "field", "indexFilterable": false},
        {"name": "meta", "dataType": ["object"], "nestedProperties": [
            {"name": "day", "dataType": ["text"]}, {"name": "deep", "dataType": ["object"], "nestedProperties": [{"name": "n", "dataType": ["int"]}]}]}])
}

fn values() -> Value {
    json!({"title": "x", "n": 1, "extra": "2024-01-01T00:00:00Z", "meta": {"day": "2024-01-01T00:00:00Z", "deep": {"n": 7}}})
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn missing_properties_are_added_as_the_archive_defines_them() {
    for is_grpc in [true, false] {
        let scene = Scene::of(json!([title()]), archived(), values()).await;
        let connection = if is_grpc {
            scene.sandbox.connection()
        } else {
            rest(&scene.sandbox)
        };
        let outcome = scene.merge_over(&connection).await.unwrap();
        assert_eq!(
            (outcome.exit_code, outcome.tally.accepted),
            (0, 2),
            "{outcome:?}"
        );
        assert_eq!(scene.property("n")["dataType"], json!(["int"]));
        let extra = scene.property("extra");
        assert_eq!(
            (
                &extra["dataType"],
                &extra["tokenization"],
                &extra["indexFilterable"]
            ),
            (&json!(["text"]), &json!("field"), &json!(false))
        );
        let nested = &scene.property("meta")["nestedProperties"];
        assert_eq!(nested[0]["dataType"], json!(["text"]));
        assert_eq!(nested[1]["nestedProperties"][0]["dataType"], json!(["int"]));
        let again = scene.merge_over(&connection).await.unwrap();
        assert_eq!(again.exit_code, 0, "a finished job answers again");
        scene.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_force_schema_missing_properties_are_named_and_nothing_is_written() {
    let mut scene = Scene::of(json!([title()]), archived(), values()).await;
    scene.force = false;
    let before = scene.definition();
    let words = "lacks properties of the archive: `n` (int), `extra` (text), `meta` (object)";
    scene.assert_untouched(scene.merge().await, &before, words);
    scene.session.is_dry_run = true;
    scene.assert_untouched(scene.merge().await, &before, words);
    scene.sandbox.stop().await;
}

/// Neither definition has these properties: the first value would decide their types permanently, so no flag allows it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn values_that_no_definition_declares_are_refused_with_their_names_and_counts() {
    let object = json!({"name": "meta", "dataType": ["object"], "nestedProperties": [{"name": "known", "dataType": ["text"]}]});
    let list = json!({"name": "meta", "dataType": ["object[]"], "nestedProperties": [{"name": "known", "dataType": ["text"]}]});
    for (declared, values, words) in [
        (
            title(),
            json!({"title": "x", "zz": "2024-01-01T00:00:00Z"}),
            "objects have the property `zz`, which the schema lacks: 2 (",
        ),
        (
            object.clone(),
            json!({"meta": {"known": "a", "other": "b", "id": "z"}}),
            "objects have the property `meta.id`, which the schema lacks: 2 (",
        ),
        (
            object.clone(),
            json!({"meta": {"known": "a", "other": "b"}}),
            "property `meta.other`",
        ),
        (
            list,
            json!({"meta": [{"known": "a"}, {"other": 1}]}),
            "property `meta.other`",
        ),
    ] {
        let scene = Scene::of(json!([declared]), json!([declared]), values).await;
        let before = scene.definition();
        scene.assert_untouched(scene.merge().await, &before, words);
        scene.sandbox.stop().await;
    }
    // The archive declares the member, but an existing property cannot get new members.
    let wider = json!({"name": "meta", "dataType": ["object"], "nestedProperties": [
        {"name": "known", "dataType": ["text"]},
        {"name": "other", "dataType": ["int"]},
    ]});
    let values = json!({"meta": {"known": "a", "other": 1}});
    let scene = Scene::of(json!([object]), json!([wider]), values).await;
    let before = scene.definition();
    scene.assert_untouched(scene.merge().await, &before, "property `meta.other`");
    scene.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn undeclared_members_are_refused_in_a_new_collection() {
    let object = json!({"name": "meta", "dataType": ["object"], "nestedProperties": [{"name": "known", "dataType": ["text"]}]});
    let values = json!({"meta": {"known": "a", "other": "b"}});
    let scene = Scene::of(json!([title()]), json!([object]), values).await;
    let mut request = restore_request(&scene.sandbox.connection(), &scene.document, Some("Copy"));
    request.force_schema = true;
    let error = restore(&scene.session, &request).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Incompatible);
    assert!(error.message().contains("property `meta.other`"), "{error}");
    assert!(scene.sandbox.store().definition("Copy").is_none());
    scene.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn values_that_only_the_collection_declares_are_written_with_force_schema() {
    let there = json!([title(), {"name": "n", "dataType": ["int"]}]);
    let scene = Scene::of(there, json!([title()]), json!({"title": "x", "n": 1})).await;
    let outcome = scene.merge().await.unwrap();
    assert_eq!(
        (outcome.exit_code, outcome.tally.accepted),
        (0, 2),
        "{outcome:?}"
    );
    scene.sandbox.stop().await;
}

/// The server fails from request `from` on, for each `from`; the next run finishes the work.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn adding_properties_can_be_interrupted_between_any_two_requests() {
    let mut ended_early = 0;
    let faults = [unavailable(), Fault::ResetBefore, Fault::ResetAfter];
    for (row, fault) in faults.into_iter().enumerate() {
        for from in support::sample::of_row(row, 3, 4..=60) {
            let mut scene = Scene::of(json!([title()]), archived(), values()).await;
            let strike = Rule {
                method: None,
                ..Rule::new("GET", "/v1/", When::Nth(from..=10_000), fault.clone())
            };
            scene.sandbox.faults().add(strike);
            scene.session.policy.patience = Some(Duration::from_millis(20));
            let outcome = scene.merge_over(&rest(&scene.sandbox)).await;
            if outcome.is_ok() {
                scene.sandbox.stop().await;
                break;
            }
            ended_early += 1;
            scene.sandbox.faults().clear();
            scene.session.policy.patience = Some(Duration::from_secs(20));
            let outcome = scene.merge_over(&rest(&scene.sandbox)).await;
            let outcome =
                outcome.unwrap_or_else(|error| panic!("{fault:?} from {from}: {error:?}"));
            assert_eq!(
                (outcome.exit_code, outcome.tally.accepted),
                (0, 2),
                "{outcome:?}"
            );
            assert_eq!(scene.property("extra")["dataType"], json!(["text"]));
            assert_eq!(scene.property("n")["dataType"], json!(["int"]));
            assert_eq!(scene.jobs(), 0);
            scene.sandbox.stop().await;
        }
    }
    // The failures covered all requests, from the first one for the version to the last one for the collection.
    assert!(ended_early > support::sample::size(13, 40), "{ended_early}");
}

/// Another program adds the property during the run: with the same type the job continues, with another one it stops.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_property_that_another_program_adds_is_accepted_only_with_the_same_type() {
    for (data_type, is_done) in [("int", true), ("number", false)] {
        let scene = Scene::of(json!([title()]), archived(), values()).await;
        let address = scene.sandbox.addr();
        let body = json!({"name": "n", "dataType": [data_type]}).to_string();
        let is_first = std::sync::atomic::AtomicBool::new(true);
        scene.sandbox.on_request(move |request| {
            let is_addition = request.method == "POST" && request.path.ends_with("/properties");
            if is_addition && is_first.swap(false, std::sync::atomic::Ordering::SeqCst) {
                let path = "/v1/schema/Article/properties";
                // This thread also runs the server. Without `block_in_place`, the server could wait for it forever.
                let reply = tokio::task::block_in_place(|| support::post(address, path, &body));
                assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
            }
        });
        let outcome = scene.merge_over(&rest(&scene.sandbox)).await;
        if is_done {
            assert_eq!(outcome.unwrap().exit_code, 0)
        } else {
            let error = outcome.unwrap_err();
            assert_eq!(error.kind(), Kind::TargetRefused, "{error}");
            let words = "got property `n` with type number instead of int";
            assert!(error.message().contains(words), "{error}");
            assert_eq!(scene.sandbox.store().count("Article"), 0);
        }
        scene.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn archives_without_tenants_are_never_merged_into_collections_with_tenants() {
    let scene = Scene::of(json!([title()]), json!([title()]), json!({"title": "x"})).await;
    let text = std::fs::read_to_string(&scene.document).unwrap();
    let mut document: Value = serde_json::from_str(&text).unwrap_or_default();
    document["schema"]["multiTenancyConfig"] = json!({"enabled": true});
    for object in document["objects"].as_array_mut().unwrap() {
        object["tenant"] = json!("a");
    }
    std::fs::write(&scene.document, document.to_string()).unwrap();
    let before = scene.definition();
    let words = "the archive has tenants and collection `Article` has none";
    scene.assert_untouched(scene.merge().await, &before, words);
    let _ = &scene.folder;
    scene.sandbox.stop().await;
}

/// Four lanes start at once. Three of them wait for the first batch, and send nothing if it is rejected.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn waiting_lanes_send_nothing_if_the_first_batch_is_rejected() {
    let source = support::sandbox_with("Article", 2_000).await;
    let (folder, session) = folder_and_session();
    // With one worker all parts have the same size.
    let mut alone = session.clone();
    alone.tuning.workers = Some(1);
    let mut saved =
        support::backup_request(&source.connection(), "Article", &folder.path().join("out"));
    saved.format = elysiactl::api::Format::Jsonl;
    let saved = api::backup(&alone, &saved).await.unwrap();
    let mut definition = source.store().definition("Article").unwrap();
    definition["class"] = json!("Other");
    for property in definition["properties"].as_array_mut().unwrap() {
        if property["name"] == "title" {
            *property = json!({"name": "title", "dataType": ["int"]});
        }
    }
    source.store().create(&definition).unwrap();
    let mut request = restore_request(&rest(&source), &saved.archive.unwrap(), Some("Other"));
    request.merge = true;
    request.force_schema = true;
    let error = restore(&session, &request).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Incompatible, "{error}");
    assert!(error.message().contains("property 'title'"), "{error}");
    assert_eq!(source.store().count("Other"), 0);
    assert_eq!(source.count("POST", "/v1/batch/objects"), 1);
    source.stop().await;
}
