//! Lost connections, lost servers and recreated collections during a comparison.

use elysiactl::error::Kind;
use elysiactl::sandbox::{Fault, Rule, Store, When};

use crate::diff::fixture::*;

/// `One` with 3,000 objects in several pages, which a test compares with itself.
async fn large() -> DiffFixture {
    let store = Store::new();
    store.fill("One", 3_000, 16, 1);
    DiffFixture::around(store).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn lost_connections_do_not_change_the_result() {
    let fixture = large().await;
    let faults = fixture.sandbox.faults();
    let mut rules = Vec::new();
    for (every, fault) in [
        (3, Fault::ResetAfter),
        (4, Fault::Truncate(2_000)),
        (5, Fault::ResetBefore),
        (7, Fault::EmptyAfter),
    ] {
        rules.push(faults.add(Rule::new("GET", "/v1/objects", When::Every(every), fault)));
    }
    let found = fixture
        .diff(fixture.live("One"), fixture.live("One"))
        .await
        .unwrap();
    assert_identical(&found, 3_000);
    assert!(rules.into_iter().all(|rule| faults.struck(rule) > 0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_server_that_stops_answering_is_an_error_and_not_a_difference() {
    let fixture = large().await;
    fixture.sandbox.faults().add(Rule::new(
        "GET",
        "/v1/objects",
        When::Nth(4..=u64::MAX),
        Fault::ResetBefore,
    ));
    let mut session = fixture.session();
    session.policy.patience = Some(std::time::Duration::from_millis(50));
    let request = request(fixture.live("One"), fixture.live("One"));
    let error = support::compare::diff(&session, &request)
        .await
        .unwrap_err();
    assert_eq!(error.kind(), Kind::Exhausted);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_collection_that_is_recreated_while_it_is_read_is_not_compared() {
    let fixture = large().await;
    let store = fixture.store().clone();
    let is_done = std::sync::Mutex::new(false);
    fixture.sandbox.on_request(move |request| {
        let mut is_done = is_done.lock().unwrap();
        if request.status.is_none() && request.path.starts_with("/v1/objects") && !*is_done {
            *is_done = true;
            let snapshot = store.snapshot();
            let other = Store::new();
            other.fill("One", 3_000, 16, 1);
            drop(snapshot);
            store.restore(&other.snapshot());
        }
    });
    let error = fixture
        .diff(fixture.live("One"), fixture.live("One"))
        .await
        .unwrap_err();
    assert_eq!(error.kind(), Kind::SourceRefused, "{error:?}");
}
