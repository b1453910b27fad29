//! Vectors that are omitted, that have the wrong length, or that a module would compute.

use std::path::{Path, PathBuf};

use elysiactl::error::Kind;
use elysiactl::sandbox::{Sandbox, Settings};
use elysiactl::testing::recorded::list_jobs;
use serde_json::{Value, json};
use support::api::{backup, restore, restore_declining_costs};
use support::{backup_request, folder_and_session, post, restore_request, sandbox_with};
use uuid::Uuid;

fn document(folder: &Path, schema: Value, objects: Vec<Value>) -> PathBuf {
    let path = folder.join("document.json");
    let text = json!({"metadata": {}, "schema": schema, "objects": objects}).to_string();
    std::fs::write(&path, text).unwrap();
    path
}

fn id(number: u128) -> Uuid {
    Uuid::from_u128(number)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_can_omit_vectors() {
    let sandbox = sandbox_with("Article", 150).await;
    let (folder, session) = folder_and_session();
    let request = backup_request(&sandbox.connection(), "Article", &folder.path().join("out"));
    let archive = backup(&session, &request).await.unwrap().archive.unwrap();
    let mut back = restore_request(&sandbox.connection(), &archive, Some("Copy"));
    back.skip_vectors = true;
    let outcome = restore(&session, &back).await.unwrap();
    assert_eq!(
        (outcome.exit_code, outcome.tally.accepted),
        (0, 150),
        "{outcome:?}"
    );
    let mut expected = sandbox.store().dump("Article");
    expected.iter_mut().for_each(|object| object.vector.clear());
    assert!(sandbox.store().dump("Copy") == expected);
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_objects_with_vectors_of_another_length_are_rejected() {
    let sandbox = Sandbox::start(Settings::default()).await.unwrap();
    let (folder, session) = folder_and_session();
    let objects = (0..250).map(|number| {
        let vector = if number % 100 == 7 {
            vec![1, 2]
        } else {
            vec![1, 2, 3]
        };
        json!({"id": id(number), "properties": {}, "vector": vector})
    });
    let schema = json!({"class": "Mixed", "vectorizer": "none"});
    let archive = document(folder.path(), schema, objects.collect());
    let outcome = restore(
        &session,
        &restore_request(&sandbox.connection(), &archive, None),
    )
    .await
    .unwrap();
    let end = (
        outcome.exit_code,
        outcome.tally.accepted,
        outcome.tally.rejected,
    );
    assert_eq!(end, (3, 247, 3), "{outcome:?}");
    assert_eq!(sandbox.store().count("Mixed"), 247);
    let job = list_jobs(&session.state).unwrap().remove(0).id;
    let rejects =
        std::fs::read_to_string(session.state.folder(&job).join("rejects.jsonl")).unwrap();
    assert!(
        rejects.contains(&id(107).to_string()) && rejects.contains("has 2 dimensions"),
        "{rejects}"
    );
    sandbox.stop().await;
}

/// One object for each pair of a tenant and a length of its vector.
fn of_tenants(lengths: &[(&str, usize)], first: u128) -> Vec<Value> {
    let objects = lengths.iter().zip(first..).map(|((tenant, length), number)| {
        json!({"id": id(number), "tenant": tenant, "properties": {}, "vector": vec![1; *length]})
    });
    objects.collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_tenant_may_have_vectors_of_its_own_length() {
    let sandbox = Sandbox::start(Settings::default()).await.unwrap();
    let (folder, session) = folder_and_session();
    let schema =
        json!({"class": "Mixed", "vectorizer": "none", "multiTenancyConfig": {"enabled": true}});
    let objects = of_tenants(&[("a", 3), ("b", 4), ("a", 3), ("b", 4), ("b", 2)], 0);
    let archive = document(folder.path(), schema, objects);
    let request = restore_request(&sandbox.connection(), &archive, None);
    let outcome = restore(&session, &request).await.unwrap();
    let tally = outcome.tally;
    assert_eq!(
        (outcome.exit_code, tally.accepted, tally.rejected),
        (3, 4, 1)
    );
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn merged_objects_must_have_vectors_as_long_as_those_in_the_collection() {
    let sandbox = Sandbox::start(Settings::default()).await.unwrap();
    let (folder, session) = folder_and_session();
    let schema =
        json!({"class": "There", "vectorizer": "none", "multiTenancyConfig": {"enabled": true}});
    let there = of_tenants(&[("a", 3), ("b", 4)], 0);
    let request = |archive: &Path| restore_request(&sandbox.connection(), archive, None);
    let archive = document(folder.path(), schema.clone(), there);
    assert_eq!(
        restore(&session, &request(&archive))
            .await
            .unwrap()
            .exit_code,
        0
    );

    // Two objects of tenant `b` agree on a length, but the collection already has another one.
    let some = of_tenants(&[("a", 3), ("b", 3), ("b", 3), ("c", 5)], 10);
    let archive = document(folder.path(), schema.clone(), some);
    let mut merge = request(&archive);
    merge.merge = true;
    let outcome = restore(&session, &merge).await.unwrap();
    let tally = outcome.tally;
    assert_eq!(
        (outcome.exit_code, tally.accepted, tally.rejected),
        (3, 2, 2)
    );
    assert_eq!(sandbox.store().count("There"), 4);

    let none = of_tenants(&[("a", 2), ("b", 2)], 20);
    let archive = document(folder.path(), schema, none);
    let mut merge = request(&archive);
    merge.merge = true;
    let error = restore(&session, &merge).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Incompatible, "{error}");
    assert!(error.message().contains(&id(20).to_string()), "{error}");
    assert_eq!(sandbox.store().count("There"), 4);
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_vector_whose_index_was_dropped_is_omitted() {
    let sandbox = Sandbox::start(Settings::default()).await.unwrap();
    let (folder, session) = folder_and_session();
    let schema = json!({"class": "Dropped", "vectorConfig": {
        "kept": {"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"},
        "gone": {"vectorizer": {"none": {}}, "vectorIndexType": "none"}}});
    let objects =
        (0..30).map(|number| json!({"id": id(number), "vectors": {"kept": [1, 2], "gone": [3]}}));
    let archive = document(folder.path(), schema, objects.collect());
    let outcome = restore(
        &session,
        &restore_request(&sandbox.connection(), &archive, None),
    )
    .await
    .unwrap();
    assert_eq!(
        (outcome.exit_code, outcome.tally.accepted),
        (0, 30),
        "{outcome:?}"
    );
    let named: Vec<String> = sandbox.store().dump("Dropped")[0]
        .vectors
        .keys()
        .map(|name| name.to_string())
        .collect();
    assert_eq!(named, ["kept"]);
    sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn objects_without_vectors_need_consent_if_a_module_would_compute_them() {
    let settings = Settings {
        modules: vec!["text2vec-costly".into()],
        ..Settings::default()
    };
    let sandbox = Sandbox::start(settings).await.unwrap();
    let schema = json!({"class": "Costly", "vectorizer": "text2vec-costly"});
    let address = sandbox.addr();
    let body = schema.to_string();
    let reply = tokio::task::spawn_blocking(move || post(address, "/v1/schema", &body));
    assert!(reply.await.unwrap().starts_with("HTTP/1.1 200"));
    let (folder, session) = folder_and_session();
    let objects = (0..30).map(|number| match number % 3 {
        0 => json!({"id": id(number)}),
        _ => json!({"id": id(number), "vector": [1, 2]}),
    });
    let archive = document(folder.path(), schema, objects.collect());
    let mut request = restore_request(&sandbox.connection(), &archive, Some("Copy"));
    let (outcome, costs) = restore_declining_costs(&session, &request).await;
    assert_eq!(
        costs,
        ["`text2vec-costly` would compute the vectors of 10 objects"]
    );
    let error = outcome.unwrap_err();
    assert_eq!(error.kind(), Kind::Declined, "{error}");
    assert_eq!(sandbox.store().collections(), ["Costly"]);
    request.revectorize = true;
    let outcome = restore(&session, &request).await.unwrap();
    assert_eq!(
        (outcome.exit_code, outcome.tally.accepted),
        (0, 30),
        "{outcome:?}"
    );
    sandbox.stop().await;
}
