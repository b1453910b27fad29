//! A proxy that limits the size of requests.

use elysiactl::sandbox::{Fault, When};
use support::Fixture;

use crate::network::passing::Wire;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_size_that_was_refused_is_not_sent_again() {
    for wire in [Wire::Rest, Wire::Grpc] {
        let fixture = Fixture::with_objects(200)
            .transport(wire.transport())
            .start()
            .await;
        let archive = fixture.archive().await;
        let batches = wire.kinds()[1];
        let body = "<html>too large</html>".to_owned();
        fixture.fault(
            batches,
            When::Nth(1..=1),
            Fault::Proxy { status: 413, body },
        );
        let back = fixture.restore(&archive, "Copy").await.unwrap();
        assert_eq!(back.exit_code, 0, "{back:?}");
        fixture.assert_equal("Copy", &[], "in halves");
        let sent = fixture.sandbox.count(batches.0, batches.1);
        assert_eq!(
            sent,
            1 + 4 * 2,
            "{wire:?}: one refusal, and four batches in halves"
        );
    }
}
