//! A link that never carries a request of the usual size.

use elysiactl::api::Transport;
use support::{Fixture, api};

use crate::network::calls::CALLS;
use crate::network::relay::Relay;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "thorough"]
async fn pages_and_batches_shrink_until_they_pass_between_two_cuts() {
    for transport in [Transport::Rest, Transport::Grpc] {
        let mut fixture = Fixture::empty().transport(transport).start().await;
        fixture.store().fill("Article", 120, 512, 1);
        fixture.batch_size = 120;
        let archive = fixture.archive().await;
        let rest = Relay::to(&fixture.sandbox.url(), 200_000).url;
        fixture.grpc_url = Relay::to(&fixture.sandbox.grpc_url(), 200_000).url;

        let mut request = fixture.backup_request();
        request.connection.url.clone_from(&rest);
        let saved = api::backup(&fixture.session("cut"), &request)
            .await
            .unwrap();
        assert_eq!((saved.exit_code, saved.tally.accepted), (0, 120));

        let mut request = fixture.restore_request(&archive, "Copy");
        request.connection.url = rest;
        let back = api::restore(&fixture.session("cut"), &request)
            .await
            .unwrap();
        assert_eq!(back.exit_code, 0, "{back:?}");
        fixture.assert_equal("Copy", &[], "between cuts");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_large_first_batch_begins_with_a_small_request() {
    let mut fixture = Fixture::empty().transport(Transport::Grpc).start().await;
    fixture.store().fill("Article", 100, 2_048, 1);
    fixture.batch_size = 100;
    let archive = fixture.archive().await;
    let committed = fixture.recorder.committed();
    assert_eq!(
        fixture.restore(&archive, "Copy").await.unwrap().exit_code,
        0
    );
    let batches = fixture.recorder.committed() - committed;
    assert!(fixture.sandbox.count(CALLS.0, CALLS.1) > batches as usize);
    fixture.assert_equal("Copy", &[], "after a probe");
}
