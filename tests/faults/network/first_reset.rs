//! A connection that breaks at the first call of gRPC.

use elysiactl::api::Transport;
use elysiactl::sandbox::{Fault, When};
use support::Fixture;

use crate::network::calls::{CALLS, PAGES, SEARCHES};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_reset_at_the_start_does_not_mean_rest_for_the_whole_run() {
    let fixture = Fixture::with_objects(60)
        .transport(Transport::Auto)
        .start()
        .await;
    let rule = fixture.fault(
        ("POST", "/grpc.health"),
        When::Nth(1..=1),
        Fault::ResetBefore,
    );
    let saved = fixture.back_up().await.unwrap();
    assert_eq!((saved.exit_code, fixture.struck(rule)), (0, 1));
    assert_eq!(fixture.sandbox.count(PAGES.0, PAGES.1), 0);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn grpc_that_returns_during_a_job_is_used() {
    let mut fixture = Fixture::empty().transport(Transport::Auto).start().await;
    fixture.store().fill("Article", 300, 512, 1);
    fixture.batch_size = 20;
    let is_away_at_first = || {
        fixture.fault(
            ("POST", "/grpc.health"),
            When::Nth(1..=3),
            Fault::ResetBefore,
        )
    };
    is_away_at_first();
    let archive = fixture.back_up().await.unwrap().archive.unwrap();
    assert!(fixture.sandbox.count(SEARCHES.0, SEARCHES.1) > 4);
    is_away_at_first();
    assert_eq!(
        fixture.restore(&archive, "Copy").await.unwrap().exit_code,
        0
    );
    assert!((1..15).contains(&fixture.sandbox.count(CALLS.0, CALLS.1)));
    fixture.assert_equal("Copy", &[], "over both protocols");
}
