//! Objects that do not fit their collection.

use std::path::{Path, PathBuf};

use elysiactl::sandbox::Settings;
use elysiactl::testing::recorded::list_jobs;
use serde_json::{Value, json};
use support::api::restore;
use support::{rest, restore_request};

use super::{Scene, object, plain, with_tenants};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn objects_whose_tenants_do_not_fit_the_collection_are_refused_before_it_is_created() {
    for (schema, objects, words, help) in [
        // The same id in two tenants, but a collection without tenants.
        (
            plain(),
            json!([object(1, Some("a")), object(1, Some("b"))]),
            "objects of the archive have tenants, such as `a`",
            ["multiTenancyConfig", "remove `tenant`"],
        ),
        (
            plain(),
            json!([object(1, Some("a")), object(2, None)]),
            "objects of the archive have tenants",
            ["--schema-patch", "remove `tenant`"],
        ),
        (
            with_tenants(),
            json!([object(1, None), object(2, None)]),
            "no object of the archive has one",
            ["member `tenant`", "multiTenancyConfig"],
        ),
        (
            with_tenants(),
            json!([object(1, Some("a b"))]),
            "`a b` is invalid",
            ["letters", "64"],
        ),
    ] {
        let scene = Scene::of(Settings::default(), schema, objects).await;
        let outcome = scene.restore().await;
        scene.assert_nothing_left(outcome, words, &help);
        assert_eq!(scene.sandbox.count("POST", "/v1/schema"), 0, "{words}");
        scene.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn objects_of_a_tenant_with_an_invalid_name_are_rejected_and_the_others_restored() {
    let long = "a".repeat(65);
    let objects = json!([
        object(1, Some("a b")),
        object(2, Some("ok")),
        object(3, Some(&long)),
        object(4, None)
    ]);
    for is_grpc in [true, false] {
        let scene = Scene::of(Settings::default(), with_tenants(), objects.clone()).await;
        let connection = if is_grpc {
            scene.sandbox.connection()
        } else {
            rest(&scene.sandbox)
        };
        let request = restore_request(&connection, &scene.document, None);
        let outcome = restore(&scene.session, &request).await.unwrap();
        let end = (
            outcome.exit_code,
            outcome.tally.accepted,
            outcome.tally.rejected,
        );
        assert_eq!(end, (3, 1, 3), "{outcome:?}");
        assert_eq!(scene.sandbox.store().tenants("TryArt").len(), 1);
        let said = |words: &str| outcome.notes.iter().any(|note| note.contains(words));
        assert!(said("`a b` is not a valid tenant name"), "{outcome:?}");
        scene.sandbox.stop().await;
    }
}

/// Objects with a date in the format that Python's `str` produces, which the server rejects.
fn undated(count: u32) -> Vec<Value> {
    let bad = |number: u32| {
        let mut object = object(number, None);
        object["properties"]["when"] = json!(format!("2024-01-01 10:00:{:02}", number % 60));
        object
    };
    (1..=count).map(bad).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_first_batch_rejected_entirely_because_of_the_definition_stops_the_job() {
    for count in [1, 9, 3_000] {
        for is_grpc in [true, false] {
            let scene = Scene::of(Settings::default(), plain(), json!(undated(count))).await;
            let connection = if is_grpc {
                scene.sandbox.connection()
            } else {
                rest(&scene.sandbox)
            };
            let request = restore_request(&connection, &scene.document, None);
            let outcome = restore(&scene.session, &request).await;
            scene.assert_nothing_left(
                outcome,
                "RFC3339",
                &["2024-01-01T00:00:00Z", "--schema-patch"],
            );
            let sent = scene.sandbox.count("POST", "/v1/batch/objects");
            // Over gRPC a few objects are sent over REST first, to prove that both addresses lead to one server.
            let most = if is_grpc { 6 } else { 1 };
            assert!(sent <= most, "{count}: {sent} batches");
            scene.sandbox.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_partly_stored_batch_or_one_rejected_for_several_reasons_does_not_stop_the_job() {
    let mut one_is_good = undated(300);
    one_is_good[50] = object(51, None);
    let mut two_reasons = undated(300);
    for object in &mut two_reasons[20..] {
        object["properties"] = json!({"n": "none"});
    }
    for (objects, accepted, kinds) in [(one_is_good, 1, 1), (two_reasons, 0, 2)] {
        let scene = Scene::of(Settings::default(), plain(), json!(objects)).await;
        let outcome = scene.restore().await.unwrap();
        assert_eq!(
            (outcome.exit_code, outcome.tally.accepted),
            (3, accepted),
            "{outcome:?}"
        );
        let hints = outcome.notes.iter().filter(|note| note.contains("(hint:"));
        assert_eq!(hints.count(), kinds, "{outcome:?}");
        let said = format!(
            "{} objects, such as",
            300 - accepted - if kinds == 2 { 20 } else { 0 }
        );
        assert!(
            outcome.notes.iter().any(|note| note.starts_with(&said)),
            "{said}: {outcome:?}"
        );
        let job = &list_jobs(&scene.session.state).unwrap()[0];
        let report =
            std::fs::read_to_string(job_folder(&scene.folder, job.id.as_str()).join("report.json"));
        let report: Value = serde_json::from_str(&report.unwrap()).unwrap();
        let by_reason = report["rejects"]["by_reason"].as_array().unwrap();
        assert_eq!(by_reason.len(), kinds);
        assert!(by_reason[0]["hint"].is_string() && by_reason[0]["such_as"].is_string());
        scene.sandbox.stop().await;
    }
}

fn job_folder(folder: &tempfile::TempDir, id: &str) -> PathBuf {
    Path::new(folder.path()).join("state/jobs").join(id)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_objects_with_the_same_id_the_last_one_is_restored_without_a_loss() {
    let mut last = object(1, None);
    last["properties"]["title"] = json!("last");
    for (objects, accepted, stored, note) in [
        (
            vec![object(1, None), object(2, None), last.clone()],
            3,
            2,
            "is in the archive 2 times",
        ),
        (
            vec![object(1, None), object(1, None), last.clone()],
            3,
            1,
            "is in the archive 3 times",
        ),
        (
            vec![
                object(1, None),
                object(2, None),
                object(2, None),
                last.clone(),
            ],
            4,
            2,
            "2 ids are in the archive more than once",
        ),
    ] {
        let scene = Scene::of(Settings::default(), plain(), json!(objects)).await;
        let outcome = scene.restore().await.unwrap();
        assert_eq!(
            (outcome.exit_code, outcome.tally.accepted),
            (3, accepted),
            "{outcome:?}"
        );
        assert_eq!(outcome.notes.len(), 1, "{outcome:?}");
        assert!(outcome.notes[0].contains(note), "{outcome:?}");
        let dump = scene.sandbox.store().dump("TryArt");
        assert_eq!(dump.len(), stored);
        assert!(dump[0].properties.contains("last"), "{dump:?}");
        scene.sandbox.stop().await;
    }
}
