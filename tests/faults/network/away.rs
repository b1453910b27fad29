//! A node of the cluster is down, and the other nodes silently leave its objects out of pages and counts.

use std::time::Duration;

use elysiactl::api::{ClearMethod, Outcome, Unfinished};
use elysiactl::error::{Kind, Result};
use elysiactl::model::CollectionName;
use elysiactl::sandbox::{Activity, Fault, Settings, When, sample_definition};
use elysiactl::testing::compare::{DiffRequest, End};
use serde_json::json;
use support::{ClearRequest, Fixture, api, clear_request, post};

use crate::network::calls::{PAGES, shown};

async fn without_a_node() -> Fixture {
    let away = Settings {
        is_node_away: true,
        ..Settings::default()
    };
    let mut fixture = Fixture::empty().settings(away).workers(2).start().await;
    fixture.sandbox.store().fill("Article", 120, 4, 1);
    fixture.patience = Duration::from_millis(50);
    fixture
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_incomplete_collection_is_not_backed_up_compared_or_cleared() {
    let fixture = without_a_node().await;
    let saved = fixture.back_up().await.unwrap_err();
    assert_eq!(saved.kind(), Kind::Exhausted, "{}", shown(&saved));
    assert!(saved.message().contains("shard"), "{}", shown(&saved));
    let mut request = clear_request(&fixture.connection(), "Article");
    request.method = ClearMethod::ById;
    let cleared = api::plan_clear(&fixture.session("clear"), &request).await;
    assert_eq!(cleared.err().unwrap().kind(), Kind::Exhausted);
    let compared = support::compare::diff(&fixture.session("diff"), &with_itself(&fixture)).await;
    assert_eq!(compared.err().unwrap().kind(), Kind::Exhausted);
    assert_eq!(fixture.sandbox.store().count("Article"), 120);
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_reason_for_waiting_is_reported_when_the_wait_starts() {
    let fixture = without_a_node().await;
    let compared = support::compare::diff(&fixture.session("diff"), &with_itself(&fixture)).await;
    let shard = &fixture.sandbox.store().shards("Article")[0];
    assert!(compared.is_err());
    let warnings = fixture.recorder.warnings();
    let says = |warning: &&String| warning.contains(shard) && warning.contains("--retry-for");
    assert_eq!(warnings.iter().filter(says).count(), 1, "{warnings:?}");
    fixture.sandbox.stop().await;
}

fn with_itself(fixture: &Fixture) -> DiffRequest {
    let end = || End::Collection {
        connection: Box::new(fixture.connection()),
        name: CollectionName::parse("Article").unwrap(),
    };
    DiffRequest {
        one: end(),
        two: end(),
        limit: 5,
        skip_inactive: false,
    }
}

/// A collection whose shards are on two nodes each, with one of the nodes down.
async fn with_a_replica_away(with_tenants: bool) -> Fixture {
    let settings = Settings {
        lost_nodes: 1,
        ..Settings::default()
    };
    let mut fixture = Fixture::empty().settings(settings).workers(2).start().await;
    fixture.patience = Duration::from_millis(50);
    let mut definition = sample_definition("Article");
    definition["replicationConfig"] = json!({"factor": 2});
    definition["multiTenancyConfig"] = json!({"enabled": with_tenants});
    let address = fixture.sandbox.addr();
    let made = post(address, "/v1/schema", &definition.to_string());
    assert!(made.starts_with("HTTP/1.1 200"), "{made}");
    let store = fixture.sandbox.store();
    if with_tenants {
        for tenant in ["amber", "blue"] {
            store.add_tenant("Article", tenant, Activity::Hot);
        }
    }
    store.fill("Article", 120, 4, 1);
    fixture
}

/// Runs a backup with `--resume`, with or without `--allow-degraded`.
async fn backed_up(fixture: &Fixture, allowed: bool) -> Result<Outcome> {
    let mut request = fixture.backup_request();
    request.connection.allow_degraded = allowed;
    let mut session = fixture.session("backup");
    session.unfinished = Unfinished::Resume;
    api::backup(&session, &request).await
}

async fn restored(fixture: &Fixture, saved: &Outcome, allowed: bool) -> Result<Outcome> {
    let archive = saved.archive.as_ref().unwrap();
    let mut request = fixture.restore_request(archive, "Copy");
    request.connection.allow_degraded = allowed;
    let mut session = fixture.session("restore");
    session.unfinished = Unfinished::Resume;
    api::restore(&session, &request).await
}

async fn cleared(fixture: &Fixture, allowed: bool) -> Result<Outcome> {
    let mut connection = fixture.connection();
    connection.allow_degraded = allowed;
    let request = ClearRequest {
        method: ClearMethod::ById,
        ..clear_request(&connection, "Article")
    };
    fixture.clear(&request).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn missing_replicas_are_accepted_only_with_allow_degraded() {
    for with_tenants in [false, true] {
        let fixture = with_a_replica_away(with_tenants).await;
        let refused = |outcome: Result<Outcome>| {
            let error = outcome.unwrap_err();
            assert_eq!(error.kind(), Kind::Exhausted, "{}", shown(&error));
            assert!(error.message().contains("`node2` is down"), "{error}");
            assert!(error.hint().unwrap().contains("--allow-degraded"));
        };
        let not_shown_complete = |outcome: &Outcome| {
            assert_eq!(outcome.exit_code, 3, "{:?}", outcome.notes);
            let note = |note: &String| note.contains("`node2` is down");
            assert!(outcome.notes.iter().any(note), "{:?}", outcome.notes);
        };
        refused(backed_up(&fixture, false).await);
        let saved = backed_up(&fixture, true).await.unwrap();
        not_shown_complete(&saved);
        refused(restored(&fixture, &saved, false).await);
        not_shown_complete(&restored(&fixture, &saved, true).await.unwrap());
        fixture.assert_equal("Copy", &[], "restored");
        refused(cleared(&fixture, false).await);
        assert_eq!(
            fixture.sandbox.store().count("Article"),
            fixture.sandbox.store().count("Copy")
        );
        not_shown_complete(&cleared(&fixture, true).await.unwrap());
        assert_eq!(fixture.sandbox.store().count("Article"), 0);
        let warnings = fixture.recorder.warnings();
        let says = |warning: &String| warning.contains("continuing without it");
        assert!(warnings.iter().any(says), "{warnings:?}");
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_comparison_with_a_missing_replica_is_not_complete() {
    let fixture = with_a_replica_away(false).await;
    let found = support::compare::diff(&fixture.session("diff"), &with_itself(&fixture)).await;
    let found = found.unwrap();
    assert_eq!(found.exit_code(), 3);
    assert_eq!(found.left_out.len(), 1, "{:?}", found.left_out);
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn objects_missing_for_a_moment_are_read_again_before_the_archive_is_made() {
    let fixture = Fixture::with_objects(240).start().await;
    // The server's clock has a resolution of one second, so the objects must be older than the backup.
    fixture
        .sandbox
        .store()
        .advance_clock(Duration::from_secs(2));
    fixture.fault(PAGES, When::Nth(3..=3), Fault::ShortPage(0));
    let saved = backed_up(&fixture, false).await.unwrap();
    let warnings = fixture.recorder.warnings();
    let says = |warning: &String| warning.contains("140 existing objects");
    assert!(warnings.iter().any(says), "{warnings:?}");
    assert_eq!(
        (saved.exit_code, saved.tally.accepted),
        (0, 240),
        "{saved:?}"
    );
    fixture.assert_archived(&saved, &[], "read again").await;
    fixture.sandbox.stop().await;
}
