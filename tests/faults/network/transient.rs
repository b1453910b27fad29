//! Problems that disappear after some time: refused connections, requested delays, a shard that is temporarily
//! read-only.

use std::time::Duration;

use elysiactl::api::Transport;
use elysiactl::sandbox::{Activity, Fault, When};
use support::{Fixture, status};

use crate::network::calls::{BATCHES, PAGES, with_everything};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refused_connections_are_tried_until_the_server_is_back() {
    let mut fixture = Fixture::with_objects(120).start().await;
    let archive = fixture.archive().await;
    let (saved, _) = tokio::join!(fixture.back_up(), away_until_missed(&fixture));
    let saved = saved.unwrap();
    assert_eq!((saved.exit_code, saved.tally.accepted), (0, 120));
    fixture.recorder = Default::default();
    let (back, _) = tokio::join!(
        fixture.restore(&archive, "Copy"),
        away_until_missed(&fixture)
    );
    let back = back.unwrap();
    assert_eq!((back.exit_code, back.tally.accepted), (0, 120));
    fixture.assert_equal("Copy", &[], "after refused connections");
    fixture.sandbox.stop().await;
}

/// The server is unavailable from the first call, and available again after another attempt to reach it.
fn away_until_missed(fixture: &Fixture) -> impl Future<Output = ()> {
    fixture.sandbox.restart(Duration::from_secs(3600));
    let told = fixture.recorder.clone();
    async move {
        told.wait_for_retry("cannot reach Weaviate").await;
        fixture.sandbox.refuse_connections(Duration::ZERO);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_delay_requested_by_the_server_is_respected() {
    let mut fixture = Fixture::with_objects(120).start().await;
    let wait = |seconds| Fault::Status {
        status: 429,
        retry_after: Some(seconds),
        body: "{}".to_owned(),
    };
    let rule = fixture.fault(PAGES, When::Nth(2..=2), wait(1));
    let began = std::time::Instant::now();
    let saved = fixture.back_up().await.unwrap();
    assert_eq!((saved.exit_code, fixture.struck(rule)), (0, 1));
    assert!(began.elapsed() >= Duration::from_secs(1));
    // The delay exceeds the retry limit, so one more attempt happens when the limit is reached.
    fixture.sandbox.faults().clear();
    fixture.patience = Duration::from_millis(500);
    let rule = fixture.fault(PAGES, When::Nth(2..=2), wait(3_000));
    let saved = fixture.back_up().await.unwrap();
    assert_eq!((saved.exit_code, fixture.struck(rule)), (0, 1));
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_restore_waits_for_a_read_only_shard_and_rejects_nothing() {
    let fixture = Fixture::with_objects(120).start().await;
    let archive = fixture.archive().await;
    let store = fixture.sandbox.store().clone();
    let batches = std::sync::atomic::AtomicU64::new(0);
    fixture.sandbox.on_request(move |request| {
        if (request.method.as_str(), request.path.as_str()) != BATCHES || request.status.is_some() {
            return;
        }
        match batches.fetch_add(1, std::sync::atomic::Ordering::Relaxed) {
            1 => store.set_read_only("Copy", true),
            4 => store.set_read_only("Copy", false),
            _ => {}
        }
    });
    let back = fixture.restore(&archive, "Copy").await.unwrap();
    let end = (back.exit_code, back.tally.accepted, back.tally.rejected);
    assert_eq!(end, (0, 120, 0));
    let retries = fixture.recorder.retries();
    assert_eq!(retries.len(), 3, "{retries:?}");
    assert!(
        retries
            .iter()
            .all(|(_, why)| why.contains("store is read-only"))
    );
    fixture.assert_equal("Copy", &[], "after a read-only shard");
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failing_search_for_a_split_point_does_not_stop_the_job() {
    let fixture = Fixture::with_objects(400).workers(4).start().await;
    let probes = ("GET", "/v1/objects?class=Article&limit=1&");
    let rule = fixture.fault(probes, When::Always, status(500));
    let saved = fixture.back_up().await.unwrap();
    assert_eq!((saved.exit_code, saved.tally.accepted), (0, 400));
    assert!(fixture.struck(rule) > 0);
    fixture.assert_archived(&saved, &[], "without splits").await;
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_empty_tenants_are_read_although_every_third_request_fails() {
    let fixture = with_everything(Transport::Rest).await;
    for number in 0..40 {
        let name = format!("empty{number}");
        fixture
            .sandbox
            .store()
            .add_tenant("Article", &name, Activity::Hot);
    }
    let rule = fixture.fault(("GET", "/v1/objects?"), When::Every(3), Fault::ResetBefore);
    let saved = fixture.back_up().await.unwrap();
    assert_eq!((saved.exit_code, saved.tally.accepted), (0, 24));
    assert!(fixture.struck(rule) > 10);
    fixture.assert_archived(&saved, &[], "with tenants").await;
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_report_of_a_backup_counts_all_retries_including_those_of_its_stages() {
    let fixture = Fixture::with_objects(120).start().await;
    let store = fixture.sandbox.store().clone();
    let counted = std::sync::atomic::AtomicBool::new(false);
    // Another client writes after the objects were counted, so the ids are compared at the end.
    fixture.sandbox.on_request(move |request| {
        let is_page = request.path.starts_with(PAGES.1);
        if is_page && !counted.swap(true, std::sync::atomic::Ordering::SeqCst) {
            store.fill("Article", 5, 4, 77);
        }
    });
    for (kind, when) in [
        (PAGES, When::Nth(2..=2)),
        (("GET", "/v1/aliases"), When::Nth(1..=1)),
        (
            ("GET", "/v1/objects?class=Article&limit=1000"),
            When::Nth(1..=2),
        ),
    ] {
        fixture.fault(kind, when, status(503));
    }
    let saved = fixture.back_up().await.unwrap();
    assert_eq!(saved.exit_code, 0, "{saved:?}");
    let archive = saved.archive.unwrap();
    let name = archive.file_name().unwrap().to_str().unwrap();
    let report = archive.with_file_name(format!(".{name}.report.json"));
    let report = std::fs::read(report).unwrap();
    let report: serde_json::Value = serde_json::from_slice(&report).unwrap();
    assert_eq!(
        (fixture.recorder.retries().len(), &report["retries"]),
        (4, &4.into())
    );
}
