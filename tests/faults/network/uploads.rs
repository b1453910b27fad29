//! An upload that takes longer than the time-out, and never stands still.

use std::time::Duration;

use axum::body::Body;
use elysiactl::api::Connection;
use elysiactl::testing::weaviate::{Client, GrpcMethod, Role};
use futures_util::StreamExt as _;

use crate::network::middleman::{bytes, framed};

#[tokio::test]
#[ignore = "thorough"]
async fn an_upload_that_moves_does_not_time_out() {
    let four_megabytes_a_second = async |body: Body| {
        let mut pieces = body.into_data_stream();
        while let Some(Ok(piece)) = pieces.next().await {
            tokio::time::sleep(Duration::from_micros(piece.len() as u64 / 4)).await;
        }
        // The status "serving".
        bytes(framed(&[8, 1]), true)
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let router = axum::Router::new().fallback(four_megabytes_a_second);
    tokio::spawn(async move { axum::serve(listener, router).await });
    let connection = Connection {
        grpc_url: Some(url.clone()),
        write_timeout: Duration::from_secs(6),
        ..Connection::to(url)
    };
    let client = Client::new(&connection, Role::Target).unwrap();
    client.reach_grpc(None).await.unwrap();
    let sent = client.call_raw(GrpcMethod::BatchObjects, vec![0; 25_000_000].into());
    sent.await.unwrap();
}
