//! gRPC belongs to another server than REST. This must be detected, and nothing on that server may be read, changed
//! or deleted.

use std::net::SocketAddr;
use std::time::Duration;

use elysiactl::api::{ClearMethod, Inactive, Outcome, Transport};
use elysiactl::error::{Kind, Result};
use elysiactl::sandbox::{Activity, Dumped, Sandbox, Settings, Store, sample_definition};
use elysiactl::testing::compare::verify;
use serde_json::{Value, json};
use support::api::{backup, restore};
use support::{ClearRequest, Fixture, clear_request, post};
use uuid::Uuid;

use crate::network::calls::shown;

const BOTH: [Transport; 2] = [Transport::Auto, Transport::Grpc];

/// A fixture whose gRPC address leads to another server.
async fn misled(objects: usize, other: Store) -> (Fixture, Sandbox) {
    let mut fixture = Fixture::with_objects(objects).start().await;
    let other = Sandbox::start_with(Settings::default(), other)
        .await
        .unwrap();
    fixture.grpc_url = other.grpc_url();
    (fixture, other)
}

/// Another server with a collection of the same name.
fn stranger() -> Store {
    let store = Store::new();
    store.fill("Article", 80, 4, 2);
    store
}

/// A copy of the server.
fn copy_of(fixture: &Fixture) -> Store {
    let store = Store::new();
    store.restore(&fixture.sandbox.store().snapshot());
    store
}

fn is_noticed(fixture: &Fixture) -> bool {
    let warnings = fixture.recorder.warnings();
    warnings
        .iter()
        .any(|it| it.contains("using REST for objects"))
}

async fn clear(fixture: &Fixture) -> Result<Outcome> {
    let request = ClearRequest {
        method: ClearMethod::ById,
        ..clear_request(&fixture.connection(), "Article")
    };
    fixture.clear(&request).await
}

/// All data including times, which reveal even a repeated write.
fn all_of(sandbox: &Sandbox) -> (Vec<String>, Vec<Dumped>, usize) {
    let store = sandbox.store();
    let writes = sandbox.count_calls("Batch") + sandbox.count("POST", "/v1/batch");
    (store.collections(), store.dump("Article"), writes)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_does_not_read_another_server() {
    for other in [stranger(), Store::new()] {
        let (mut fixture, other) = misled(120, other).await;
        fixture.transport = Transport::Auto;
        let saved = fixture.back_up().await.unwrap();
        assert_eq!((saved.exit_code, saved.tally.accepted), (0, 120));
        assert!(is_noticed(&fixture), "{:?}", fixture.recorder.warnings());
        fixture.assert_archived(&saved, &[], "misled").await;
        fixture.transport = Transport::Grpc;
        let mut request = fixture.backup_request();
        request.destination = fixture.path().join("refused");
        let error = backup(&fixture.session("refused"), &request)
            .await
            .unwrap_err();
        assert_eq!(error.kind(), Kind::SourceRefused, "{}", shown(&error));
        other.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_does_not_create_the_collection_on_another_server() {
    for transport in BOTH {
        let (mut fixture, other) = misled(120, stranger()).await;
        let archive = fixture.archive().await;
        let before = all_of(&other);
        fixture.transport = transport;
        let back = fixture.restore(&archive, "Copy").await;
        match transport {
            Transport::Grpc => {
                let error = back.unwrap_err();
                assert_eq!(error.kind(), Kind::TargetRefused, "{}", shown(&error));
            }
            _ => {
                assert_eq!(back.unwrap().exit_code, 0);
                assert!(is_noticed(&fixture));
                fixture.assert_equal("Copy", &[], "over REST");
            }
        }
        assert_eq!(all_of(&other), before);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_restore_detects_another_server_with_its_first_object() {
    for (transport, workers) in [
        (Transport::Auto, 1),
        (Transport::Auto, 4),
        (Transport::Grpc, 4),
    ] {
        let empty = Store::new();
        empty.create(&sample_definition("Copy")).unwrap();
        let (mut fixture, other) = misled(400, empty).await;
        fixture.batch_size = 20;
        let archive = fixture.archive().await;
        fixture.transport = transport;
        fixture.workers = workers;
        let error = fixture.restore(&archive, "Copy").await.unwrap_err();
        assert_eq!(error.kind(), Kind::TargetRefused, "{}", shown(&error));
        assert!(
            error.message().contains("belongs to another server"),
            "{error}"
        );
        // One object was stored over REST for the check, and deleted again.
        assert_eq!(other.store().count("Copy"), 0);
        assert_eq!(other.count_calls("Batch"), 0);
        assert_eq!(fixture.sandbox.store().count("Copy"), 0);
        fixture.transport = Transport::Rest;
        let back = fixture.restore(&archive, "Copy").await.unwrap();
        assert_eq!((back.exit_code, back.tally.accepted), (0, 400));
        assert_eq!(other.store().count("Copy"), 0);
        fixture.assert_equal("Copy", &[], "over REST");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_merge_detects_a_copied_server_with_the_first_different_object() {
    let (mut fixture, _) = misled(120, Store::new()).await;
    let archive = fixture.archive().await;
    // The objects have other contents than in the archive, on the copy too.
    fixture.sandbox.store().restore(&Store::new().snapshot());
    fixture.sandbox.store().fill("Article", 120, 4, 1);
    fixture.sandbox.store().fill("Article", 60, 0, 1);
    let other = copy_of(&fixture);
    let other = Sandbox::start_with(Settings::default(), other)
        .await
        .unwrap();
    fixture.grpc_url = other.grpc_url();
    fixture.transport = Transport::Auto;
    let before = fixture.sandbox.store().dump("Article");
    let theirs = other.store().dump("Article");
    let mut request = fixture.restore_request(&archive, "Article");
    request.merge = true;
    let error = restore(&fixture.session("merge"), &request)
        .await
        .unwrap_err();
    assert!(
        error.message().contains("belongs to another server"),
        "{}",
        shown(&error)
    );
    assert!(other.store().dump("Article") == theirs);
    // The user agreed to the merge, so one object was replaced by that of the archive.
    let now = fixture.sandbox.store().dump("Article");
    let changed = now.iter().zip(&before).filter(|(one, two)| one != two);
    assert!(changed.count() <= 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clear_deletes_nothing_on_another_server() {
    for transport in BOTH {
        let (mut fixture, other) = misled(120, stranger()).await;
        fixture.transport = transport;
        let before = all_of(&other);
        match (transport, clear(&fixture).await) {
            (Transport::Grpc, Err(error)) => {
                assert_eq!(error.kind(), Kind::TargetRefused, "{}", shown(&error));
                assert_eq!(fixture.sandbox.store().count("Article"), 120);
            }
            (_, cleared) => {
                assert_eq!(cleared.unwrap().exit_code, 0);
                assert!(is_noticed(&fixture));
                assert_eq!(fixture.sandbox.store().count("Article"), 0);
            }
        }
        assert_eq!(all_of(&other), before);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_clear_deletes_all_objects_on_the_right_server_and_none_on_a_copy() {
    for more in [0, 30] {
        let (mut fixture, _) = misled(120, Store::new()).await;
        let other = copy_of(&fixture);
        let other = Sandbox::start_with(Settings::default(), other)
            .await
            .unwrap();
        fixture.grpc_url = other.grpc_url();
        fixture.transport = Transport::Grpc;
        // The copy does not have these objects.
        fixture.sandbox.store().fill("Article", more, 4, 7);
        let before = all_of(&other);
        let cleared = clear(&fixture).await.unwrap();
        assert_eq!(
            (cleared.exit_code, fixture.sandbox.store().count("Article")),
            (0, 0)
        );
        assert_eq!(all_of(&other), before);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_of_an_incomplete_copy_is_not_a_success() {
    let (mut fixture, _) = misled(120, Store::new()).await;
    let other = copy_of(&fixture);
    let other = Sandbox::start_with(Settings::default(), other)
        .await
        .unwrap();
    fixture.grpc_url = other.grpc_url();
    fixture.transport = Transport::Grpc;
    fixture.sandbox.store().fill("Article", 30, 4, 7);
    // The server's clock has a resolution of one second, so the objects must be older than the backup.
    fixture
        .sandbox
        .store()
        .advance_clock(Duration::from_secs(2));
    let saved = fixture.back_up().await.unwrap();
    assert_eq!(
        (saved.exit_code, saved.tally.accepted),
        (13, 120),
        "{saved:?}"
    );
    assert!(
        saved.notes[0].contains("30 objects that existed before the backup"),
        "{saved:?}"
    );
    let archive = saved.archive.as_ref().unwrap();
    assert_eq!(verify(archive).unwrap().lost, 30);
    fixture.transport = Transport::Rest;
    let back = fixture.restore(archive, "Copy").await.unwrap();
    assert_eq!((back.exit_code, back.tally.accepted), (3, 120), "{back:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn activated_tenants_are_not_counted_on_another_server() {
    let (mut fixture, _) = misled(0, Store::new()).await;
    let store = fixture.sandbox.store().clone();
    store.restore(&Store::new().snapshot());
    let mut definition = sample_definition("Article");
    definition["multiTenancyConfig"] = json!({"enabled": true});
    store.create(&definition).unwrap();
    for tenant in ["amber", "blue"] {
        store.add_tenant("Article", tenant, Activity::Hot);
    }
    store.fill("Article", 40, 4, 1);
    // On the other server both tenants are active, and one lacks an object.
    let other = Sandbox::start_with(Settings::default(), copy_of(&fixture));
    let other = other.await.unwrap();
    let one = json!({"class": "Article", "tenant": "blue", "id": Uuid::from_u128(7)});
    let address = fixture.sandbox.addr();
    let body = json!({"objects": [one]}).to_string();
    let stored = tokio::task::spawn_blocking(move || post(address, "/v1/batch/objects", &body));
    assert!(stored.await.unwrap().contains("SUCCESS"));
    store.set_activity("Article", "blue", Activity::Cold);
    fixture.grpc_url = other.grpc_url();
    fixture.transport = Transport::Grpc;
    // The server's clock has a resolution of one second, so the objects must be older than the backup.
    fixture
        .sandbox
        .store()
        .advance_clock(Duration::from_secs(2));
    let mut request = fixture.backup_request();
    request.inactive = Inactive::Activate;
    let saved = backup(&fixture.session("backup"), &request).await.unwrap();
    let end = (saved.exit_code, saved.tally.accepted);
    assert_eq!(end, (13, 40), "{saved:?}");
}

/// gRPC hides expired objects, so what was stored over REST tells nothing.
async fn send(address: SocketAddr, path: &'static str, body: &Value) -> String {
    let body = body.to_string();
    let reply = tokio::task::spawn_blocking(move || post(address, path, &body))
        .await
        .unwrap();
    assert!(reply.starts_with("HTTP/1.1 200"), "{reply}");
    reply
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn no_object_of_a_collection_that_expires_goes_to_another_server() {
    for is_expired in [true, false] {
        let settings = Settings {
            ttl_schedule: true,
            ..Settings::default()
        };
        let mut definition = sample_definition("Article");
        definition["properties"] = json!([{"name": "until", "dataType": ["date"]}]);
        definition["objectTtlConfig"] = json!({
            "enabled": true, "deleteOn": "until", "defaultTtl": 60, "filterExpiredObjects": true,
        });
        let mut fixture = Fixture::with_store(Store::new())
            .settings(settings.clone())
            .start()
            .await;
        let until = if is_expired {
            "2001-01-01T00:00:00Z"
        } else {
            "2999-01-01T00:00:00Z"
        };
        let object = |n: u128| json!({"class": "Article", "id": Uuid::from_u128(n), "properties": {"until": until}});
        let objects: Vec<_> = (1..=40).map(object).collect();
        let address = fixture.sandbox.addr();
        send(address, "/v1/schema", &definition).await;
        let stored = send(address, "/v1/batch/objects", &json!({"objects": objects})).await;
        assert!(stored.contains("SUCCESS"));
        let archive = fixture.archive().await;

        let other = Sandbox::start_with(settings, Store::new()).await.unwrap();
        definition["class"] = json!("Copy");
        send(other.addr(), "/v1/schema", &definition).await;
        fixture.grpc_url = other.grpc_url();
        fixture.transport = Transport::Auto;

        let back = fixture.restore(&archive, "Copy").await.unwrap();
        assert_eq!((back.exit_code, back.tally.accepted), (0, 40), "{back:?}");
        assert_eq!(fixture.sandbox.store().count("Copy"), 40);
        assert_eq!(
            (other.store().count("Copy"), other.count_calls("Batch")),
            (0, 0)
        );

        // At the right server they go over gRPC, unless it shows none of them.
        fixture.grpc_url = fixture.sandbox.grpc_url();
        let before = fixture.sandbox.count_calls("Batch");
        let looks_before = fixture.sandbox.count("GET", "/v1/cluster/statistics");
        let back = fixture.restore(&archive, "Again").await.unwrap();
        assert_eq!((back.exit_code, back.tally.accepted), (0, 40), "{back:?}");
        assert_eq!(fixture.sandbox.count_calls("Batch") == before, is_expired);
        // With either protocol, the uptime is read before the first batch and after each flush.
        let looks = fixture.sandbox.count("GET", "/v1/cluster/statistics") - looks_before;
        assert!(looks >= 2, "{looks}");
    }
}
