//! A server that is too slow for large requests. They must become smaller, in the same run and after a resume.

use std::time::Duration;

use elysiactl::api::Transport;
use elysiactl::error::Kind;
use elysiactl::model::CollectionName;
use elysiactl::sandbox::{Activity, Fault, When};
use elysiactl::testing::weaviate::{Client, Role, ShardStatus};
use support::api::clear;
use support::{Fixture, clear_request};

use crate::network::calls::{BATCHES, CALLS, PAGES, SEARCHES};

/// Requests with more objects than this get no reply.
const MOST: usize = 25;
const DELETIONS: (&str, &str) = ("DELETE", "/v1/batch/objects");

async fn slow(objects: usize, batch_size: u32) -> Fixture {
    let mut fixture = Fixture::with_objects(objects).start().await;
    fixture.batch_size = batch_size;
    fixture.timeout = Duration::from_millis(400);
    fixture
}

/// Ends the run at the first time-out.
fn lower_patience(fixture: &mut Fixture) {
    fixture.patience = Duration::from_millis(100);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_batch_that_times_out_is_sent_in_parts_and_committed_once() {
    for (over_grpc, place) in [(false, BATCHES), (true, CALLS)] {
        let mut fixture = slow(90, 90).await;
        if over_grpc {
            fixture.transport = Transport::Grpc;
        }
        let archive = fixture.archive().await;
        let committed = fixture.recorder.committed();
        fixture.fault(place, When::Always, Fault::Overload(MOST));
        let back = fixture.restore(&archive, "Copy").await.unwrap();
        let end = (back.exit_code, back.tally.accepted, back.tally.rejected);
        assert_eq!(end, (0, 90, 0), "{back:?}");
        assert_eq!(fixture.recorder.committed() - committed, 1, "one receipt");
        fixture.assert_equal("Copy", &[], "in parts");
        assert!(
            fixture.sandbox.faults().overloads() >= 4,
            "90 and 45, twice each"
        );
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn later_batches_of_the_run_start_with_the_smaller_size() {
    let fixture = slow(900, 90).await;
    let archive = fixture.archive().await;
    fixture.fault(BATCHES, When::Always, Fault::Overload(MOST));
    let back = fixture.restore(&archive, "Copy").await.unwrap();
    assert_eq!((back.exit_code, back.tally.accepted), (0, 900), "{back:?}");
    let overloads = fixture.sandbox.faults().overloads();
    // Four to learn the size, and two each time that larger requests are tried. Without learning there would be at
    // least 40.
    assert!((4..=16).contains(&overloads), "{overloads}");
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_resumed_restore_can_finish_an_intended_batch_that_timed_out() {
    for over_grpc in [false, true] {
        let mut fixture = slow(90, 90).await;
        if over_grpc {
            fixture.transport = Transport::Grpc;
        }
        let archive = fixture.archive().await;
        for place in [BATCHES, CALLS] {
            fixture.fault(place, When::Always, Fault::Overload(MOST));
        }
        let patience = fixture.patience;
        lower_patience(&mut fixture);
        let error = fixture.restore(&archive, "Copy").await.unwrap_err();
        assert_eq!(error.kind(), Kind::Exhausted, "{error:?}");
        // A new batch size has no effect on a batch that was already intended.
        fixture.patience = patience;
        fixture.batch_size = 10;
        let back = fixture.restore(&archive, "Copy").await.unwrap();
        assert_eq!((back.exit_code, back.tally.accepted), (0, 90), "{back:?}");
        fixture.assert_equal("Copy", &[], "resumed");
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_page_that_times_out_is_requested_in_halves() {
    for (over_grpc, place) in [
        (false, ("GET", "/v1/objects?class=Article&limit=")),
        (true, SEARCHES),
    ] {
        let mut fixture = slow(300, 90).await;
        if over_grpc {
            fixture.transport = Transport::Grpc;
        }
        fixture.fault(place, When::Always, Fault::Overload(MOST));
        let saved = fixture.back_up().await.unwrap();
        assert_eq!(
            (saved.exit_code, saved.tally.accepted),
            (0, 300),
            "{saved:?}"
        );
        let overloads = fixture.sandbox.faults().overloads();
        assert!((4..=20).contains(&overloads), "{overloads}");
        fixture.assert_archived(&saved, &[], "in halves").await;
        fixture.sandbox.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_single_time_out_does_not_reduce_the_request_size() {
    let fixture = slow(100, 50).await;
    let rule = fixture.fault(PAGES, When::Nth(2..=2), Fault::Stall(None));
    let saved = fixture.back_up().await.unwrap();
    assert_eq!((saved.exit_code, fixture.struck(rule)), (0, 1));
    assert_eq!(
        fixture
            .sandbox
            .count("GET", "/v1/objects?class=Article&limit=25"),
        0
    );
    fixture.sandbox.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn a_clear_by_id_that_times_out_deletes_in_parts_even_after_a_resume() {
    for is_resumed in [false, true] {
        let fixture = slow(200, 90).await;
        fixture.fault(DELETIONS, When::Always, Fault::Overload(MOST));
        let mut request = clear_request(&fixture.connection(), "Article");
        request.method = elysiactl::api::ClearMethod::ById;
        let run = async |patience: Duration| {
            let mut session = fixture.session("clear");
            session.policy.patience = Some(patience);
            clear(&session, &request, true).await
        };
        if is_resumed {
            let error = run(Duration::from_millis(100)).await.unwrap_err();
            assert_eq!(error.kind(), Kind::Exhausted, "{error:?}");
        }
        let cleared = run(Duration::from_secs(20)).await.unwrap();
        assert_eq!(cleared.exit_code, 0, "{cleared:?}");
        assert_eq!(fixture.sandbox.store().count("Article"), 0);
        fixture.sandbox.stop().await;
    }
}

/// A cluster waits for the shards of inactive tenants.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_late_list_of_shards_is_replaced_by_one_for_each_active_tenant() {
    let tenants = [
        ("a", Activity::Hot),
        ("b", Activity::Cold),
        ("c", Activity::Hot),
    ];
    let fixture = Fixture::with_objects(3).tenants(&tenants).start().await;
    let name = CollectionName::parse(support::COLLECTION).unwrap();
    let client = Client::new(&fixture.connection(), Role::Source).unwrap();
    client
        .shards()
        .set_statuses(&name, &["c".to_owned()], true)
        .await
        .unwrap();
    let list = format!("/v1/schema/{name}/shards");
    fixture.fault(("GET", &list), When::Nth(1..=1), Fault::Stall(None));
    let shards = client.shards().states(&name).await.unwrap();
    let found: Vec<_> = shards.iter().map(|it| (&*it.name, it.status)).collect();
    let expected = [
        ("a", ShardStatus::Ready),
        ("b", ShardStatus::Inactive),
        ("c", ShardStatus::ReadOnly),
    ];
    assert_eq!(found, expected);

    // From now on it asks only for the two active tenants.
    let asked = fixture.fault(
        ("GET", &list),
        When::Always,
        Fault::Stall(Some(std::time::Duration::from_millis(1))),
    );
    assert_eq!(client.shards().states(&name).await.unwrap(), shards);
    assert_eq!(fixture.struck(asked), 2);
}
