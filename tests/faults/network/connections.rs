//! How many connections gRPC uses.

use bytes::Bytes;
use elysiactl::api::Transport;
use elysiactl::sandbox::{Fault, When};
use elysiactl::testing::weaviate::{Client, GrpcMethod, Role};
use futures_util::future::try_join_all;
use support::Fixture;

use crate::network::relay::Relay;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_calls_at_the_same_time_get_further_connections() {
    let mut fixture = Fixture::empty().transport(Transport::Grpc).start().await;
    let relay = Relay::to(&fixture.sandbox.grpc_url(), usize::MAX);
    fixture.grpc_url.clone_from(&relay.url);
    let client = Client::new(&fixture.connection(), Role::Source).unwrap();
    client.reach_grpc(None).await.unwrap();
    let call = || client.call_raw(GrpcMethod::Health, Bytes::new());
    call().await.unwrap();
    assert_eq!(relay.connections(), 1);

    let stall = fixture.fault(("POST", "/grpc.health"), When::Always, Fault::Stall(None));
    let release = async {
        while fixture.struck(stall) < 4 {
            tokio::time::sleep(std::time::Duration::from_millis(1)).await;
        }
        fixture.sandbox.faults().release();
        Ok(())
    };
    tokio::try_join!(try_join_all((0..4).map(|_| call())), release).unwrap();
    assert_eq!(relay.connections(), 4);
}
