//! A connection that breaks at the first call of gRPC.

use elysiactl::sandbox::{Fault, When};
use elysiactl::weaviate::Transport;
use support::Fixture;

use crate::network::calls::PAGES;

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
