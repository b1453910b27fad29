//! How replies are evaluated: requested delays, pages of proxies, incomplete requests, busy modules.

use std::time::Duration;

use elysiactl::api::Transport;
use elysiactl::error::Kind;
use elysiactl::sandbox::{Fault, ObjectFault, When};
use support::Fixture;

use crate::network::calls::{BATCHES, CALLS, PAGES, SEARCHES, sample};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn no_value_of_retry_after_ends_a_job_after_one_attempt() {
    for asked in [
        "",
        "-5",
        "soon",
        "3600",
        "99999999999999999999999",
        "Sun, 06 Nov 1994 08:49:37 GMT",
        "Fri, 01 Jan 2100 00:00:00 GMT",
    ] {
        let mut fixture = Fixture::with_objects(120).start().await;
        fixture.patience = Duration::from_millis(700);
        let wait = Fault::AskToWait {
            status: 429,
            retry_after: asked.to_owned(),
        };
        let rule = fixture.fault(PAGES, When::Nth(2..=2), wait);
        let saved = fixture.back_up().await;
        let saved = saved.unwrap_or_else(|error| panic!("`{asked}`: {error:?}"));
        assert_eq!((saved.exit_code, fixture.struck(rule)), (0, 1), "`{asked}`");
        let told = fixture.recorder.retries();
        let is_long = [
            "3600",
            "99999999999999999999999",
            "Fri, 01 Jan 2100 00:00:00 GMT",
        ];
        let is_said = told
            .iter()
            .any(|(_, why)| why.contains("retrying after 5m"));
        assert_eq!(is_said, is_long.contains(&asked), "`{asked}`: {told:?}");
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_login_page_instead_of_weaviate_is_reported_at_once() {
    let fixture = Fixture::with_objects(3).start().await;
    let page = Fault::Proxy {
        status: 200,
        body: "<!DOCTYPE html><html><head><title>Sign in to Acme</title></head></html>".to_owned(),
    };
    fixture.fault(("GET", "/v1/"), When::Always, page);
    let error = fixture.back_up().await.unwrap_err();
    assert_eq!(error.kind(), Kind::SourceRefused, "{error:?}");
    assert!(
        error
            .message()
            .contains("a login page titled `Sign in to Acme`"),
        "{error}"
    );
    assert!(error.hint().is_some_and(|hint| hint.contains("--url")));
    assert_eq!(fixture.recorder.retries(), []);
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_page_of_a_proxy_during_a_job_is_retried() {
    let fixture = Fixture::with_objects(120).start().await;
    let page = Fault::Proxy {
        status: 200,
        body: "<html><title>Maintenance</title></html>".to_owned(),
    };
    let rule = fixture.fault(PAGES, When::Nth(2..=2), page);
    let saved = fixture.back_up().await.unwrap();
    assert_eq!((saved.exit_code, fixture.struck(rule)), (0, 1));
    fixture.assert_archived(&saved, &[], "after a page").await;
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_incomplete_request_does_not_reject_objects() {
    let fixture = Fixture::with_objects(120).start().await;
    let archive = fixture.archive().await;
    let cut = Fault::Status {
        status: 400,
        retry_after: None,
        body: r#"{"code":400,"message":"parsing body body from \"\" failed, because read tcp 10.0.0.1:8080: read: connection reset by peer"}"#.to_owned(),
    };
    let rule = fixture.fault(BATCHES, When::Nth(1..=1), cut);
    let back = fixture.restore(&archive, "Copy").await.unwrap();
    let end = (back.exit_code, back.tally.accepted, back.tally.rejected);
    assert_eq!((end, fixture.struck(rule)), ((0, 120, 0), 1));
    assert!(
        fixture
            .recorder
            .retries()
            .iter()
            .any(|(_, why)| why.contains("connection reset"))
    );
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn errors_of_cloudflare_about_an_unavailable_server_are_retried() {
    for status in [520, 521, 522, 523, 524, 530] {
        for (over_grpc, page, batch) in [(false, PAGES, BATCHES), (true, SEARCHES, CALLS)] {
            let mut fixture = Fixture::with_objects(120).start().await;
            if over_grpc {
                fixture.transport = Transport::Grpc;
            }
            let answer = Fault::Proxy {
                status,
                body: "<html><title>Cloudflare</title></html>".to_owned(),
            };
            let archive = fixture.archive().await;
            let rules =
                [page, batch].map(|place| fixture.fault(place, When::Nth(3..=3), answer.clone()));
            let saved = fixture.back_up().await.unwrap();
            let back = fixture.restore(&archive, "Copy").await.unwrap();
            assert_eq!((saved.exit_code, back.exit_code), (0, 0), "{status}");
            assert_eq!(rules.map(|rule| fixture.struck(rule)), [1, 1], "{status}");
            fixture.sandbox.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_only_shard_is_reported_with_the_call_that_makes_it_writable() {
    for over_grpc in [false, true] {
        let mut fixture = Fixture::with_objects(120).start().await;
        if over_grpc {
            fixture.transport = Transport::Grpc;
        }
        let archive = fixture.archive().await;
        fixture.patience = Duration::from_millis(300);
        let store = fixture.sandbox.store().clone();
        fixture.sandbox.on_request(move |request| {
            let is_batch = request.path.contains("atch") && request.status.is_none();
            if is_batch && request.path.to_lowercase().contains("objects") {
                store.set_read_only("Copy", true);
            }
        });
        let error = fixture.restore(&archive, "Copy").await.unwrap_err();
        assert_eq!(error.kind(), Kind::Exhausted, "{error:?}");
        assert!(
            error.message().contains("of `Copy` is read-only"),
            "{error:?}"
        );
        assert!(error.message().contains("store is read-only"), "{error:?}");
        let hint = error.hint().unwrap_or_default();
        assert!(hint.contains("/v1/schema/Copy/shards/"), "{hint}");
        assert_eq!(fixture.rejects("Copy"), []);
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn objects_without_vectors_because_of_a_busy_module_are_sent_again() {
    let busy = [
        "connection to Cohere failed with status: 429 error: rate limited",
        "update vector: connection to: Cohere API failed with status: 503 error: overloaded",
        "update vector: send POST request: Post \"http://t2v\": context deadline exceeded (Client.Timeout exceeded while awaiting headers)",
    ];
    for over_grpc in [false, true] {
        for said in busy {
            let mut fixture = Fixture::with_objects(120).start().await;
            if over_grpc {
                fixture.transport = Transport::Grpc;
            }
            let archive = fixture.archive().await;
            let faults = fixture.sandbox.faults().clone();
            for position in [3, 70, 110] {
                faults.fail_object(sample(position), ObjectFault::Says(said));
            }
            let back = {
                let restoring = fixture.restore(&archive, "Copy");
                tokio::pin!(restoring);
                tokio::select! {
                    back = &mut restoring => panic!("{said}: not sent again: {back:?}"),
                    () = fixture.recorder.wait_for_retry("cannot compute the vectors") => {}
                }
                for position in [3, 70, 110] {
                    faults.clear_object(sample(position));
                }
                restoring.await.unwrap()
            };
            let end = (back.exit_code, back.tally.accepted, back.tally.rejected);
            assert_eq!(end, (0, 120, 0), "{said}: {back:?}");
            fixture.assert_equal("Copy", &[], said);
            fixture.sandbox.stop().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn objects_whose_vectors_are_refused_permanently_are_rejected_at_once() {
    let fixture = Fixture::with_objects(120).start().await;
    let archive = fixture.archive().await;
    let said =
        "update vector: connection to: Cohere API failed with status: 401 error: invalid api token";
    fixture
        .sandbox
        .faults()
        .fail_object(sample(3), ObjectFault::Says(said));
    let back = fixture.restore(&archive, "Copy").await.unwrap();
    let end = (back.exit_code, back.tally.accepted, back.tally.rejected);
    assert_eq!((end, fixture.recorder.retries()), ((3, 119, 1), vec![]));
    fixture.sandbox.stop().await;
}
