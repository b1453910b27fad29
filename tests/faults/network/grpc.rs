//! Problems that exist only with gRPC: it is unavailable, messages are too large, replies are invalid.

use std::time::Duration;

use axum::body::Body;
use axum::http::{Response, StatusCode};
use bytes::Bytes;
use elysiactl::api::Transport;
use elysiactl::error::Kind;
use elysiactl::sandbox::{Fault, ObjectFault, Settings, When};
use support::{Fixture, api, status};
use uuid::Uuid;

use crate::network::calls::{BATCHES, CALLS, PAGES, SEARCHES, sample, shown};
use crate::network::ends::ends_exhausted_and_is_resumed;
use crate::network::middleman::{bytes, endless, framed, put_between, with_status};
use crate::network::passing::Wire;
use crate::network::tunnel::Tunnel;

/// Long enough for a normal reply, and short enough to wait for a missing one.
pub const SHORT: Duration = Duration::from_millis(400);

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn grpc_that_is_gone_in_the_middle_ends_both_verbs_as_exhausted_and_a_resume_finishes() {
    for (workers, fault) in [(1, status(503)), (4, Fault::ResetBefore)] {
        let fixture = Fixture::with_objects(250)
            .workers(workers)
            .transport(Transport::Grpc)
            .start()
            .await;
        let gone = |fixture: &Fixture, kind, _: &str| {
            fixture.fault(kind, When::Nth(4..=u64::MAX), fault.clone());
        };
        ends_exhausted_and_is_resumed(fixture, Wire::Grpc, gone).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn after_a_time_out_the_next_call_uses_another_connection() {
    let mut fixture = Fixture::with_objects(400)
        .transport(Transport::Grpc)
        .start()
        .await;
    let archive = fixture.archive().await;
    let server = fixture.sandbox.grpc_url();
    let server = server.trim_start_matches("http://").parse().unwrap();
    fixture.timeout = SHORT;
    for is_backup in [true, false] {
        // The limit allows the first calls but not all objects. Reads and writes use separate connections.
        let tunnel = Tunnel::to(server, 12_000, 2).await;
        fixture.grpc_url = format!("http://{}", tunnel.address);
        if is_backup {
            let saved = fixture.back_up().await.unwrap();
            fixture.grpc_url = fixture.sandbox.grpc_url();
            fixture.assert_archived(&saved, &[], "silence").await;
        } else {
            let back = fixture.restore(&archive, "Copy").await.unwrap();
            assert_eq!(back.exit_code, 0, "{back:?}");
            fixture.assert_equal("Copy", &[], "silence");
        }
        assert_ne!(tunnel.silenced(), 0, "nothing fell silent");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn without_grpc_the_run_uses_rest_with_a_warning_or_fails_if_grpc_was_required() {
    let mut fixture = Fixture::with_objects(120).start().await;
    let archive = fixture.archive().await;
    // A port that is free again.
    let nobody = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    fixture.grpc_url = format!("http://{}", nobody.local_addr().unwrap());
    drop(nobody);
    fixture.transport = Transport::Auto;
    let saved = fixture.back_up().await.unwrap();
    let back = fixture.restore(&archive, "Copy").await.unwrap();
    assert_eq!((saved.tally.accepted, back.tally.accepted), (120, 120));
    let warnings = fixture.recorder.warnings();
    assert_eq!(warnings.len(), 2, "{warnings:?}");
    assert!(
        warnings
            .iter()
            .all(|it| it.contains("using REST for objects")),
        "{warnings:?}"
    );
    fixture.transport = Transport::Grpc;
    fixture.patience = Duration::from_millis(50);
    let mut bare = fixture.restore_request(&archive, "Other");
    bare.connection.transport = Transport::Grpc;
    let session = fixture.session("other");
    let error = api::restore(&session, &bare).await.unwrap_err();
    assert_eq!(error.kind(), Kind::Exhausted, "{}", shown(&error));
    assert!(fixture.sandbox.store().definition("Other").is_none());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_short_failure_at_the_start_is_retried_if_grpc_is_required() {
    let fixture = Fixture::with_objects(120)
        .transport(Transport::Grpc)
        .start()
        .await;
    let health = ("POST", "/grpc.health.v1.Health/Check");
    let rule = fixture.fault(health, When::Nth(1..=2), status(503));
    let saved = fixture.back_up().await.unwrap();
    assert_eq!((saved.exit_code, fixture.struck(rule)), (0, 2));
    assert_eq!(fixture.sandbox.count(PAGES.0, PAGES.1), 0);
}

/// A maximum message size that fits about six of the objects.
fn narrow() -> Settings {
    Settings {
        grpc_max_message_size: 2_500,
        ..Settings::default()
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_server_with_a_small_maximum_page_size_can_be_read_and_compared() {
    let few = Settings {
        query_maximum_results: 3,
        ..Settings::default()
    };
    let fixture = Fixture::empty()
        .settings(few)
        .workers(2)
        .transport(Transport::Grpc)
        .start()
        .await;
    fixture.sandbox.store().fill("Article", 120, 4, 1);
    let mut request = fixture.backup_request();
    request.verify = true;
    let saved = api::backup(&fixture.session("few"), &request)
        .await
        .unwrap();
    assert_eq!((saved.exit_code, saved.tally.accepted), (0, 120));
    fixture.assert_archived(&saved, &[], "few").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn pages_and_batches_that_exceed_the_message_size_are_halved() {
    let fixture = Fixture::empty()
        .settings(narrow())
        .transport(Transport::Grpc)
        .start()
        .await;
    fixture.sandbox.store().fill("Article", 120, 4, 1);
    let saved = fixture.back_up().await.unwrap();
    assert_eq!((saved.exit_code, saved.tally.accepted), (0, 120));
    assert_eq!(fixture.sandbox.count(PAGES.0, PAGES.1), 0);
    let archive = fixture.archive().await;
    let back = fixture.restore(&archive, "Copy").await.unwrap();
    assert_eq!((back.exit_code, back.tally.accepted), (0, 120));
    // The first object is sent over REST, to check that both addresses belong to one server.
    assert_eq!(fixture.sandbox.count(BATCHES.0, BATCHES.1), 1);
    fixture.assert_equal("Copy", &[], "halved");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn an_object_larger_than_a_message_is_sent_over_rest() {
    let fixture = Fixture::empty()
        .settings(narrow())
        .transport(Transport::Grpc)
        .start()
        .await;
    fixture.sandbox.store().fill("Article", 60, 4, 1);
    let large = serde_json::json!({"objects": [
        {"class": "Article", "id": sample(70), "properties": {"title": "x".repeat(5_000)}},
    ]});
    let address = fixture.sandbox.addr();
    let post = move || support::post(address, BATCHES.1, &large.to_string());
    assert!(
        tokio::task::spawn_blocking(post)
            .await
            .unwrap()
            .contains("SUCCESS")
    );
    let saved = fixture.back_up().await.unwrap();
    assert_eq!(
        (saved.exit_code, saved.tally.accepted),
        (0, 61),
        "{saved:?}"
    );
    let back = fixture
        .restore(&saved.archive.unwrap(), "Copy")
        .await
        .unwrap();
    assert_eq!((back.exit_code, back.tally.accepted), (0, 61), "{back:?}");
    fixture.assert_equal("Copy", &[], "one of them over REST");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn objects_refused_over_grpc_and_rest_are_reported_and_the_others_stored() {
    for workers in [1, 4] {
        let fixture = Fixture::with_objects(250)
            .workers(workers)
            .transport(Transport::Grpc)
            .start()
            .await;
        let archive = fixture.archive().await;
        let ids = fixture.ids();
        let refused: Vec<Uuid> = [0, 49, 50, 130].map(|index: usize| ids[index]).to_vec();
        for id in &refused {
            fixture
                .sandbox
                .faults()
                .fail_object(*id, ObjectFault::Refused);
        }
        fixture
            .sandbox
            .faults()
            .fail_object(ids[249], ObjectFault::Stored);
        let back = fixture.restore(&archive, "Copy").await.unwrap();
        let end = (back.exit_code, back.tally.accepted, back.tally.rejected);
        assert_eq!(end, (3, 245, 5), "{back:?}");
        let named = fixture.rejects("Copy");
        assert!(
            named.iter().all(|(_, why)| why.contains(ObjectFault::TEXT)),
            "{named:?}"
        );
        let mut found: Vec<Uuid> = named.iter().map(|(id, _)| id.parse().unwrap()).collect();
        found.sort();
        let mut expected = [&refused[..], &[ids[249]]].concat();
        expected.sort();
        assert_eq!(found, expected);
        let store = fixture.sandbox.store();
        let mut stored = store.dump("Article");
        stored.retain(|it| !refused.contains(&it.id));
        assert!(store.dump("Copy") == stored);
        // It is among the reported ones.
        assert_eq!(store.unfindable("Copy"), [(String::new(), ids[249])]);
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn unreadable_objects_are_skipped_and_reported_over_grpc() {
    let back_up = async |workers| {
        let fixture = Fixture::with_objects(250)
            .workers(workers)
            .transport(Transport::Grpc)
            .start()
            .await;
        let ids = fixture.ids();
        let unreadable = vec![ids[0], ids[49], ids[120], ids[121], ids[249]];
        for id in &unreadable {
            fixture.sandbox.faults().make_unreadable(*id);
        }
        // The first page is also used for the comparison with REST, which fails.
        let mut fixture = fixture;
        fixture.transport = Transport::Auto;
        let saved = fixture.back_up().await.unwrap();
        let end = (saved.exit_code, saved.tally.accepted, saved.tally.rejected);
        assert_eq!(end, (3, 245, 5), "{saved:?}");
        let mut named = fixture.rejects("backup");
        named.sort();
        let found: Vec<Uuid> = named.iter().map(|(id, _)| id.parse().unwrap()).collect();
        let mut expected = unreadable.clone();
        expected.sort();
        assert_eq!(found, expected);
        fixture
            .assert_archived(&saved, &unreadable, "unreadable")
            .await;
        fixture.sandbox.stop().await;
    };
    tokio::join!(back_up(1), back_up(4));
}

type Lie = fn() -> Response<Body>;

fn lies() -> Vec<(&'static str, Lie)> {
    vec![
        ("no protobuf", || bytes(framed(&[0xff; 40]), true)),
        ("a length beyond its message", || {
            bytes(framed(&[0x12, 100, 1]), true)
        }),
        ("an object without an id", || {
            bytes(framed(&[0x12, 2, 0x12, 0]), true)
        }),
        ("a head that says more than comes", || {
            bytes(vec![0, 0, 0, 1, 0, 7], true)
        }),
        ("a head that says four gigabytes", || {
            bytes(vec![0, 255, 255, 255, 255, 7], true)
        }),
        ("half a head", || bytes(vec![0, 0], true)),
        ("compressed without notice", || {
            bytes(vec![1, 0, 0, 0, 1, 7], true)
        }),
        ("no status", || bytes(framed(&[]), false)),
        ("HTML", || {
            with_status(StatusCode::OK, "text/html", "<html>hello</html>")
        }),
        ("HTML that calls itself gRPC", || {
            with_status(StatusCode::OK, "application/grpc", "<html>hello</html>")
        }),
        ("a redirect", || {
            with_status(StatusCode::FOUND, "text/html", "")
        }),
        ("an endless message", || {
            endless(Bytes::from_static(&[0; 65_536]))
        }),
    ]
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn an_invalid_page_never_leads_to_a_complete_archive() {
    for (what, lie) in lies() {
        let mut fixture = Fixture::empty()
            .settings(narrow())
            .transport(Transport::Grpc)
            .start()
            .await;
        fixture.sandbox.store().fill("Article", 60, 4, 1);
        fixture.patience = Duration::from_millis(60);
        fixture.batch_size = 6;
        put_between(&mut fixture, SEARCHES.1, move |number| {
            (number > 2).then(lie)
        })
        .await;
        match fixture.back_up().await {
            // REST may be able to return what gRPC cannot.
            Ok(saved) => {
                let end = (saved.exit_code, saved.tally.accepted);
                assert_eq!(end, (0, 60), "{what}: {saved:?}");
                fixture.grpc_url = fixture.sandbox.grpc_url();
                fixture.assert_archived(&saved, &[], what).await;
            }
            Err(error) => {
                let is_expected = matches!(error.kind(), Kind::Exhausted | Kind::SourceRefused);
                assert!(is_expected, "{what}: {}", shown(&error));
                assert!(
                    error.message().len() < 2_000,
                    "{what}: {:.300}",
                    error.message()
                );
                assert!(fixture.has_no_archive(), "{what}");
            }
        }
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn an_invalid_reply_to_a_batch_is_not_a_success() {
    for (what, lie) in lies() {
        let mut fixture = Fixture::empty()
            .settings(narrow())
            .transport(Transport::Grpc)
            .start()
            .await;
        fixture.sandbox.store().fill("Article", 60, 4, 1);
        fixture.patience = Duration::from_millis(60);
        fixture.batch_size = 6;
        let archive = fixture.archive().await;
        put_between(&mut fixture, CALLS.1, move |number| (number > 2).then(lie)).await;
        match fixture.restore(&archive, "Copy").await {
            Ok(back) => {
                // Wrong replies with a valid format are detected by the final count.
                match back.exit_code {
                    0 => fixture.assert_equal("Copy", &[], what),
                    // Objects that are acknowledged and then missing look like those that a user has deleted.
                    code => {
                        let lost = 60 - fixture.sandbox.store().count("Copy");
                        let named = format!("deleted them: {lost} objects");
                        assert_eq!(code, 3, "{what}: {back:?}");
                        assert!(back.notes.concat().contains(&named), "{what}: {back:?}");
                    }
                }
            }
            Err(error) => {
                let is_expected = matches!(error.kind(), Kind::Exhausted | Kind::TargetRefused);
                assert!(is_expected, "{what}: {}", shown(&error));
            }
        }
        fixture.sandbox.stop().await;
    }
}
