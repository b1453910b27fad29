//! Errors that end a run: refusals, a replaced collection, the retry limit. All progress must be kept, and a resume
//! must finish the job.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use elysiactl::api::Connection;
use elysiactl::error::Kind;
use elysiactl::sandbox::{Fault, Rule, Sandbox, Settings, UsageLimits, When, sample_definition};
use elysiactl::testing::weaviate::{Client, Role};
use serde_json::json;
use support::api::restore;
use support::{Fixture, status};

use crate::network::calls::{BATCHES, PAGES, shown};
use crate::network::passing::Wire;

/// Calls `act` when the n-th request of this kind arrives.
fn at_request(
    sandbox: &Sandbox,
    kind: (&'static str, &'static str),
    number: u64,
    act: impl Fn() + Send + Sync + 'static,
) {
    let arrived = AtomicU64::new(0);
    sandbox.on_request(move |request| {
        let is_one = request.status.is_none()
            && request.method == kind.0
            && request.path.starts_with(kind.1);
        if is_one && arrived.fetch_add(1, Ordering::Relaxed) + 1 == number {
            act();
        }
    });
}

/// After some progress, `break_down` makes all further requests fail.
pub async fn ends_exhausted_and_is_resumed(
    mut fixture: Fixture,
    wire: Wire,
    break_down: impl Fn(&Fixture, (&'static str, &'static str), &str),
) {
    let archive = fixture.archive().await;
    fixture.patience = Duration::from_millis(250);
    for (kind, name) in wire.kinds().into_iter().zip(["backup", "Copy"]) {
        let began = fixture.recorder.committed();
        break_down(&fixture, kind, name);
        let run = async || match name {
            "backup" => fixture.back_up().await,
            _ => fixture.restore(&archive, "Copy").await,
        };
        let error = run().await.unwrap_err();
        assert_eq!(error.kind(), Kind::Exhausted, "{}", shown(&error));
        let hint = error.hint().unwrap();
        assert!(hint.contains("jobs resume"), "{}", shown(&error));
        assert!(
            fixture.recorder.committed() > began,
            "{name}: nothing was kept"
        );
        assert!(fixture.rejects(name).is_empty(), "{name}");
        fixture.sandbox.faults().clear();
        let finished = run().await.unwrap();
        let end = (finished.exit_code, finished.tally.accepted);
        assert_eq!(end, (0, 250), "{name}");
        if name == "backup" {
            fixture.assert_archived(&finished, &[], "resumed").await;
        }
    }
    fixture.assert_equal("Copy", &[], "resumed");
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_broken_server_ends_both_verbs_as_exhausted_and_a_resume_finishes() {
    for workers in [1, 4] {
        let broken = |fixture: &Fixture, kind, name: &str| {
            let faults = fixture.sandbox.faults().clone();
            let number = if name == "backup" { 4 } else { 3 };
            at_request(&fixture.sandbox, kind, number, move || {
                faults.add(Rule::any(When::Always, status(500)));
            });
        };
        let fixture = Fixture::with_objects(250).workers(workers).start().await;
        ends_exhausted_and_is_resumed(fixture, Wire::Rest, broken).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_unreachable_server_ends_as_exhausted() {
    let mut fixture = Fixture::with_objects(10).start().await;
    let archive = fixture.archive().await;
    fixture.patience = Duration::from_millis(50);
    fixture.sandbox.restart(Duration::from_secs(3600));
    for error in [
        fixture.back_up().await.unwrap_err(),
        fixture.restore(&archive, "Copy").await.unwrap_err(),
    ] {
        assert_eq!(error.kind(), Kind::Exhausted);
        assert!(
            error
                .message()
                .starts_with("cannot reach Weaviate at http://127.0.0.1"),
            "{error}"
        );
    }
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_key_that_is_revoked_during_a_run_stops_it_without_losing_progress() {
    // The first page over gRPC is for the comparison with REST, and one search probes the ids.
    for (wire, numbers) in [(Wire::Rest, [3, 3]), (Wire::Grpc, [5, 3])] {
        let settings = Settings {
            api_key: Some("sesame".to_owned()),
            ..Settings::default()
        };
        let fixture = Fixture::empty()
            .settings(settings)
            .transport(wire.transport())
            .start()
            .await;
        fixture.sandbox.store().fill("Article", 250, 4, 1);
        let archive = fixture.archive().await;
        let [reads, writes] = wire.kinds();
        let strike = |kind, nth| fixture.fault(kind, When::Nth(nth..=nth), status(401));
        let rules = [strike(reads, numbers[0]), strike(writes, numbers[1])];
        for error in [
            fixture.back_up().await.unwrap_err(),
            fixture.restore(&archive, "Copy").await.unwrap_err(),
        ] {
            assert_eq!(error.kind(), Kind::Unauthorised, "{}", shown(&error));
            let kept = error.kept().unwrap();
            assert!(kept.starts_with("100 of 250"), "{}", shown(&error));
            assert!(!shown(&error).contains("sesame"));
        }
        assert_eq!(rules.map(|rule| fixture.struck(rule)), [1, 1]);
        assert_eq!(
            fixture.recorder.retries(),
            [],
            "a refused key is not tried again"
        );
        let saved = fixture.back_up().await.unwrap();
        let back = fixture.restore(&archive, "Copy").await.unwrap();
        assert_eq!((saved.tally.accepted, back.tally.accepted), (250, 250));
        fixture.assert_equal("Copy", &[], "with the key again");
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_usage_limit_is_not_retried() {
    let settings = Settings {
        usage_limits: UsageLimits {
            objects: Some(350),
            ..UsageLimits::default()
        },
        ..Settings::default()
    };
    let fixture = Fixture::empty().settings(settings).start().await;
    fixture.sandbox.store().fill("Article", 250, 4, 1);
    let archive = fixture.archive().await;
    let error = fixture.restore(&archive, "Copy").await.unwrap_err();
    assert_eq!(error.kind(), Kind::TargetRefused, "{}", shown(&error));
    assert!(error.message().contains("usage limit"), "{error}");
    assert_eq!(fixture.recorder.retries(), []);
    assert_eq!(
        fixture.sandbox.count(BATCHES.0, BATCHES.1),
        3,
        "two were taken, one was refused"
    );
    assert!(fixture.rejects("Copy").is_empty());
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_target_that_is_deleted_during_a_restore_is_not_silently_created_again() {
    for (again, workers) in [(false, 1), (false, 4), (true, 1), (true, 4)] {
        let fixture = Fixture::with_objects(250).workers(workers).start().await;
        let archive = fixture.archive().await;
        let store = fixture.sandbox.store().clone();
        let without = fixture.sandbox.store().snapshot();
        at_request(&fixture.sandbox, BATCHES, 3, move || {
            store.restore(&without);
            if again {
                store.create(&sample_definition("Copy")).unwrap();
            }
        });
        let error = fixture.restore(&archive, "Copy").await.unwrap_err();
        assert_eq!(
            error.kind(),
            Kind::TargetRefused,
            "{again} {workers}: {}",
            shown(&error)
        );
        assert!(
            error.message().contains("after the start of the job"),
            "{}",
            shown(&error)
        );
        let error = fixture.restore(&archive, "Copy").await.unwrap_err();
        assert_eq!(error.kind(), Kind::Mismatch, "resumed: {}", shown(&error));
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_backup_fails_if_its_source_is_dropped_or_recreated() {
    for (again, workers) in [(false, 1), (false, 4), (true, 1), (true, 4)] {
        let fixture = Fixture::with_objects(250).workers(workers).start().await;
        let store = fixture.sandbox.store().clone();
        let nothing = elysiactl::sandbox::Store::new().snapshot();
        at_request(&fixture.sandbox, PAGES, 3, move || {
            store.restore(&nothing);
            if again {
                store.fill("Article", 250, 4, 1);
            }
        });
        let error = fixture.back_up().await.unwrap_err();
        assert_eq!(
            error.kind(),
            Kind::SourceRefused,
            "{again} {workers}: {}",
            shown(&error)
        );
        let path = fixture.path().join("out");
        let seen: Vec<_> = std::fs::read_dir(path)
            .unwrap()
            .map(|entry| entry.unwrap().file_name())
            .collect();
        assert!(
            seen.iter()
                .all(|name| name.to_str().unwrap().starts_with('.')),
            "no archive has its final name: {seen:?}"
        );
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_definition_in_two_requests_is_completed_although_the_second_fails_at_first() {
    for fault in [
        Fault::ResetBefore,
        Fault::ResetAfter,
        Fault::EmptyBefore,
        Fault::EmptyAfter,
        status(503),
    ] {
        let fixture = Fixture::with_objects(30).start().await;
        let client = Client::new(&Connection::to(fixture.sandbox.url()), Role::Target).unwrap();
        let mut definition = fixture.sandbox.store().definition("Article").unwrap();
        definition["vectorConfig"] =
            json!({"named": {"vectorizer": {"none": {}}, "vectorIndexType": "hnsw"}});
        let name = fixture.backup_request().collection;
        client.update(&name, &definition).await.unwrap();
        let archive = fixture.archive().await;
        let rule = fixture.fault(("PUT", "/v1/schema/Copy"), When::Nth(1..=1), fault.clone());
        let request = fixture.restore_request(&archive, "Copy");
        let back = restore(&fixture.session("restore"), &request).await;
        let back = back.unwrap_or_else(|error| panic!("{fault:?}: {}", shown(&error)));
        assert_eq!((back.exit_code, fixture.struck(rule)), (0, 1), "{fault:?}");
        let made = fixture.sandbox.store().definition("Copy").unwrap();
        assert!(made["vectorConfig"]["named"].is_object(), "{fault:?}");
        fixture.assert_equal("Copy", &[], "legacy and named");
        fixture.sandbox.stop().await;
    }
}
