//! A restarted server answers before its collections are loaded. A collection that is not found then still exists.

use axum::body::Body;
use axum::http::Response;
use elysiactl::api::{ClearMethod, Transport};
use elysiactl::sandbox::{Fault, Rule, When};
use support::api::clear_after;
use support::{Fixture, clear_request, status};

use crate::network::calls::{CALLS, PAGES, SEARCHES, shown};
use crate::network::middleman::put_between;

const READY: (&str, &str) = ("GET", "/v1/.well-known/ready");

fn unknown_class() -> Response<Body> {
    Response::builder()
        .header("content-type", "application/grpc")
        .header("grpc-status", 2)
        .header("grpc-message", "could not find class Article in schema")
        .body(Body::empty())
        .unwrap()
}

/// Not found, without a message.
fn not_found() -> Fault {
    Fault::Status {
        status: 404,
        retry_after: None,
        body: String::new(),
    }
}

fn assert_waited(fixture: &Fixture) {
    let retries = fixture.recorder.retries();
    let has_waited = retries.iter().any(|(_, why)| why.contains("is not ready"));
    assert!(has_waited, "{retries:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn requests_over_grpc_are_repeated_until_the_server_is_ready() {
    for path in [SEARCHES.1, CALLS.1] {
        let mut fixture = Fixture::with_objects(300)
            .transport(Transport::Grpc)
            .start()
            .await;
        let archive = fixture.archive().await;
        let faults = fixture.sandbox.faults().clone();
        put_between(&mut fixture, path, move |number| {
            (number == 3).then(|| {
                let (method, path) = READY;
                faults.add(Rule::new(method, path, When::Nth(1..=3), status(503)));
                unknown_class()
            })
        })
        .await;
        if path == SEARCHES.1 {
            let saved = fixture.back_up().await.unwrap();
            fixture.grpc_url = fixture.sandbox.grpc_url();
            fixture.assert_archived(&saved, &[], path).await;
        } else {
            let back = fixture.restore(&archive, "Copy").await;
            let back = back.unwrap_or_else(|error| panic!("{}", shown(&error)));
            assert_eq!((back.exit_code, back.tally.accepted), (0, 300));
            fixture.assert_equal("Copy", &[], path);
        }
        assert_waited(&fixture);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn requests_over_rest_are_repeated_until_the_server_is_ready() {
    for kind in [PAGES, ("GET", "/v1/schema/Article")] {
        let fixture = Fixture::with_objects(300).start().await;
        fixture.fault(kind, When::Nth(2..=2), not_found());
        // The first request is sent at the start of the run.
        fixture.fault(READY, When::Nth(2..=4), status(503));
        let saved = fixture.back_up().await.unwrap();
        fixture.assert_archived(&saved, &[], kind.1).await;
        assert_waited(&fixture);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_collection_that_is_not_loaded_yet_is_not_considered_replaced() {
    let fixture = Fixture::with_objects(300).start().await;
    let mut request = clear_request(&fixture.connection(), "Article");
    request.method = ClearMethod::ById;
    let session = fixture.session("clear");
    let faults = fixture.sandbox.faults().clone();
    let restart = move || {
        faults.add(Rule::new(
            "GET",
            "/v1/schema/Article",
            When::Nth(1..=1),
            not_found(),
        ));
        let (method, path) = READY;
        faults.add(Rule::new(method, path, When::Nth(1..=3), status(503)));
    };
    let cleared = clear_after(&session, &request, restart).await;
    let cleared = cleared.unwrap_or_else(|error| panic!("{}", shown(&error)));
    assert_eq!(cleared.exit_code, 0, "{cleared:?}");
    assert!(fixture.sandbox.store().dump("Article").is_empty());
    assert_waited(&fixture);
}

/// The state that the nodes of a cluster report. The first node asks the second one.
fn nodes(second: &str) -> Fault {
    let first = r#"{"name":"node1","status":"UNHEALTHY","ready":true,"dbLoaded":true}"#;
    Fault::Status {
        status: 200,
        retry_after: None,
        body: format!(r#"{{"statistics":[{first},{second}],"synchronized":false}}"#),
    }
}

const STATISTICS: (&str, &str) = ("GET", "/v1/cluster/statistics");

/// For example because a member of the cluster is down, or a module does not respond.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_server_that_is_never_ready_can_be_used_after_it_has_loaded_everything() {
    let fixture = Fixture::with_objects(300).start().await;
    fixture.fault(READY, When::Always, status(503));
    let away = r#"{"name":"node2","status":"UNAVAILABLE"}"#;
    let asked = fixture.fault(STATISTICS, When::Always, nodes(away));
    // A refusal counts too: the job does not wait for the collection that it will create.
    let saved = fixture.back_up().await.unwrap();
    let archive = saved.archive.clone().unwrap();
    let back = fixture.restore(&archive, "Copy").await;
    let back = back.unwrap_or_else(|error| panic!("{}", shown(&error)));
    assert_eq!((back.exit_code, back.tally.accepted), (0, 300));
    assert!(fixture.struck(asked) > 0);
    assert_eq!(fixture.recorder.retries(), []);
    fixture.assert_archived(&saved, &[], "never ready").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_job_waits_for_a_node_that_is_still_loading() {
    let mut fixture = Fixture::with_objects(300).start().await;
    fixture.patience = std::time::Duration::from_millis(50);
    fixture.fault(READY, When::Always, status(503));
    for loading in [
        r#"{"name":"node2","status":"HEALTHY"}"#,
        r#"{"name":"node2","status":"HEALTHY","dbLoaded":true}"#,
    ] {
        fixture.fault(STATISTICS, When::Always, nodes(loading));
        let error = fixture.back_up().await.unwrap_err();
        assert_eq!(error.kind(), elysiactl::error::Kind::Exhausted, "{error}");
        assert!(error.message().contains("is not ready"), "{error}");
    }
}
